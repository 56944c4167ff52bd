//! The cluster's defaults for topics: the section `[topics]` of its settings.
//!
//! Each topic's row has a copy of the defaults that somebody has set, so the row alone says how the
//! topic behaves, also in a backup. The row `defaults` of the catalog has those that new topics get.
//! When the settings differ from that row, it is replaced, and then every topic is updated. No restore
//! stores that row, so restored topics keep what they had until the defaults change.

use crate::catalog::{CHANGES_NOTICED, FAN_OUT, TOPICS, decode_inherited};
use crate::config::{ConfigKey, default_of};
use crate::inherited::{Inherited, KEY, Values};
use crate::{Error, Result, Topics};
use futures_util::{StreamExt, TryStreamExt, stream};
use handle::Pending;
use handle::db::{self, Version, Write};
use kit::settings::{Alias, Setting};
use kit::{ClusterVersion, Context, Settings};
use std::time::Duration;

/// The section of the settings, which is the service's name.
pub(crate) const SECTION: &str = "topics";
/// How often a node looks for an adoption that another one has not finished.
const PERIOD: Duration = Duration::from_secs(60);
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A setting whose key is that of a topic with underscores for dots.
macro_rules! default {
    ($key:literal, $of_topic:literal, $of_broker:literal, $about:literal) => {
        Setting::text($key, |text| normalize($of_topic, text), default_of($of_topic))
            .aliases(&[Alias::kafka($of_broker)])
            .about(&[concat!("The `", $of_topic, "` of topics without their own:"), $about])
    };
}

pub(crate) const SETTINGS: &[Setting] = &[
    default!(
        "retention_ms",
        "retention.ms",
        "log.retention.ms",
        "how long records are kept, or -1 for ever."
    ),
    default!(
        "retention_bytes",
        "retention.bytes",
        "log.retention.bytes",
        "how many bytes a partition keeps, or -1 for all."
    ),
    default!("segment_bytes", "segment.bytes", "log.segment.bytes", "the size of segment files."),
    default!(
        "segment_ms",
        "segment.ms",
        "log.roll.ms",
        "how long compaction may spare the newest records."
    ),
    default!(
        "delete_retention_ms",
        "delete.retention.ms",
        "log.cleaner.delete.retention.ms",
        "how long compaction keeps a tombstone."
    ),
    default!("max_message_bytes", "max.message.bytes", "message.max.bytes", "the largest batch."),
    default!(
        "compression_type",
        "compression.type",
        "compression.type",
        "the codec of stored batches, or `producer`."
    ),
];

/// Gives all topics the defaults that the cluster's settings have now.
pub fn adopt<'a>(context: &'a Context, topics: &'a Topics) -> Pending<'a, Result<()>> {
    Box::pin(async move {
        let db = topics.database().essential();
        loop {
            let stored = db.get(&TOPICS, KEY).await?;
            let version = stored.as_ref().map_or(Version::ABSENT, |row| row.version);
            let row = decode_inherited(stored.map(|row| row.value))?;
            // After the row, so that older settings never replace those that another node has adopted.
            kit::cluster_settings::refresh(context).await?;
            let values = wanted(context.settings());
            let next = match (values == row.values, row.is_spreading) {
                (true, false) => return Ok(()),
                (true, true) => {
                    spread(topics, &values).await?;
                    Inherited { values, is_spreading: false }
                }
                (false, _) => Inherited { values, is_spreading: true },
            };
            match db.compare_and_set(&TOPICS, KEY, version, Write::set(next.encode())).await {
                Ok(_) | Err(db::Error::Conflict) => {}
                Err(error) => return Err(error.into()),
            }
        }
    })
}

/// Adopts the defaults at the start, whenever the settings change, and from time to time.
pub(crate) async fn follow(context: Context, topics: Topics) {
    let (settings, db) = (context.settings(), context.database());
    loop {
        let values = wanted(settings);
        match adopt_if_first(&context, &topics).await {
            Ok(()) => {
                db.within(PERIOD, settings.until(|settings| wanted(settings) != values)).await;
            }
            Err(error) => {
                tracing::debug!(%error, "the topics did not get the cluster's defaults");
                db.sleep(RETRY_AFTER).await;
            }
        }
    }
}

/// The live node with the lowest number does the work, so that files that differ cannot take turns.
/// The previous release would show the copies as keys of the topics, and not obey them.
async fn adopt_if_first(context: &Context, topics: &Topics) -> Result<()> {
    // A node that has just started knows the cluster's version and nodes once it has read a row.
    topics.database().get(&TOPICS, KEY).await?;
    let first = context.nodes().await.iter().find(|node| node.alive).map(|node| node.id);
    match first == Some(context.node()) && context.cluster_version() >= ClusterVersion::V0_5 {
        true => adopt(context, topics).await,
        false => Ok(()),
    }
}

async fn spread(topics: &Topics, values: &Values) -> Result<()> {
    let all = topics.catalog().list().await?;
    let outdated = all.iter().filter(|topic| topic.config.inherited != *values);
    let update = |name: String| async move {
        match topics.catalog().inherit_defaults(&name).await {
            Ok(_) | Err(Error::NoSuchTopic(_)) => Ok(()),
            Err(error) => Err(error),
        }
    };
    let names = Vec::from_iter(outdated.map(|topic| topic.name.clone()));
    stream::iter(names).map(update).buffer_unordered(FAN_OUT).try_collect::<()>().await?;
    topics.database().sleep(CHANGES_NOTICED).await;
    Ok(())
}

fn wanted(settings: &Settings) -> Values {
    let settings = settings.section(SECTION);
    let set = SETTINGS.iter().filter(|setting| settings.is_set(setting.key));
    set.map(|setting| (setting.key.replace('_', "."), settings.text(setting.key))).collect()
}

fn normalize(key: &str, text: &str) -> std::result::Result<String, String> {
    ConfigKey::named(key).and_then(|key| key.normalize(text)).map_err(|error| error.to_string())
}
