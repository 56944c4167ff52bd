//! Keeps a restored topic in step with its tables.
//!
//! A backup keeps the batches of the [round](topics::sender) that its snapshot has begun, and leaves
//! out all later ones.
//! An earlier version did not, so its topic may have changes that the restored tables never had. No
//! later record takes these back, and the changefeed stops.

use super::{BUCKET, Changefeed, topic_error};
use crate::{Identity, Uuid};
use kit::backup::{Producer, Snapshot};
use kit::cli::report::{Exit, Failed};
use sql_types::{Error, Result};
use topics::{Record, Topics};

/// How many offsets at the end of a partition are read. Tombstones and markers have no GTID.
const TAIL: u64 = 16;

/// Where the changefeeds of a snapshot resume.
pub fn producers(snapshot: &mut dyn Snapshot) -> std::result::Result<Vec<Producer>, Failed> {
    let resumption = |(_, row): kit::backup::Row| match crate::decode::<Changefeed>(&row) {
        Ok(feed) => Ok(feed.progress.sender.resumption()),
        Err(error) => Err(Failed::new(Exit::No, error.message)),
    };
    snapshot.scan(&BUCKET, b"", usize::MAX)?.into_iter().map(resumption).collect()
}

/// Fails if a partition of the topic ends with a change that the tables do not have.
pub async fn check(topics: &Topics, name: &str, identity: &Identity, next: u64) -> Result<()> {
    let topic = topics.catalog().cached(name).await.map_err(topic_error)?;
    for index in 0..topic.partitions {
        let partition = topics.partition(&topic, index).map_err(topic_error)?;
        let end = partition.bounds().await.map_err(topic_error)?.stable;
        let mut offset = end.saturating_sub(TAIL);
        while offset < end {
            let fetched = partition.fetch(offset, TAIL as usize, 0).await.map_err(topic_error)?;
            let mut gtids = fetched.records.iter().filter_map(gtid_of);
            if let Some((uuid, number)) = gtids.find(|gtid| identity.has_lost(*gtid)) {
                let message = format!(
                    "The topic has changes of {uuid}:{number}, which was committed during the \
                     backup and is not in the restored tables. Drop the changefeed, delete the \
                     topic, let the consumers read the tables again, and create the changefeed \
                     again FROM {next}"
                );
                return Err(Error::new(1236, message));
            }
            offset = fetched.next.max(offset + 1);
        }
    }
    Ok(())
}

fn gtid_of(record: &Record) -> Option<(Uuid, u64)> {
    let value: serde_json::Value = serde_json::from_slice(record.value.as_ref()?).ok()?;
    let (uuid, number) = value["source"]["gtid"].as_str()?.split_once(':')?;
    Some((Uuid::parse(uuid)?, number.parse().ok()?))
}
