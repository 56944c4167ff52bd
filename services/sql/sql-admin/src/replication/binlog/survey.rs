//! Finds the binlog's readers, and how close each is to losing transactions.

use super::nodes;
use super::room::Room;
use handle::db::{Database, Range};
use sql_engine::engine::Engine;
use sql_engine::settings::{BINLOG_BYTES_MAX, BINLOG_RETENTION};
use sql_query::store_error;
use sql_replication::Identity;
use sql_replication::source::{Extent, replicas};
use sql_store::FeedPlace;
use sql_types::Result;
use std::fmt;
use std::time::Duration;

/// A reader that is less far behind is at no risk, also if a large transaction has just committed.
const LAG_MIN: Duration = Duration::from_secs(60);
/// From this risk on, the status warns.
const WARNING_PERCENT: u64 = 50;

/// The binlog, its limits and its readers at one moment.
pub struct Survey {
    /// The cluster's time.
    pub now: Duration,
    pub extent: Extent,
    pub retention: Duration,
    pub bytes_max: Option<u64>,
    pub room: Option<Room>,
    pub readers: Vec<Reader>,
    /// The replicas of the cluster that this one was restored from.
    pub former_replicas: Vec<u32>,
}

/// Something that needs the binlog from a transaction on.
pub struct Reader {
    pub who: Who,
    /// The sequence number of that transaction.
    pub next: u64,
    /// Where it begins, unless the binlog has dropped it.
    pub place: Option<FeedPlace>,
}

pub enum Who {
    Replica(replicas::Record),
    /// With the name of its topic.
    Changefeed(String),
    /// A restore can stop before a transaction only if some point of the archive has its events.
    Archive,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Safe,
    AtRisk,
    /// The binlog has dropped what it needs.
    Lost,
}

impl Survey {
    /// It is `None` if the binlog never had a transaction. That starts no manager.
    pub async fn take_if_used(engine: &Engine) -> Result<Option<Survey>> {
        match engine.store.newest().await.map_err(store_error)?.feed_sequence {
            0 => Ok(None),
            _ => Survey::take(engine).await.map(Some),
        }
    }

    pub async fn take(engine: &Engine) -> Result<Survey> {
        let (store, settings) = (&engine.store, engine.context.settings());
        let (db, identity) = (store.database(), Identity::find(store).await?);
        let (mut wanted, mut former_replicas) = (Vec::new(), Vec::new());
        for record in replicas::list(db).await? {
            match identity.as_ref().is_some_and(|it| it.server_id == record.source_id) {
                true => wanted.push((record.next, Who::Replica(record))),
                false => former_replicas.push(record.server_id),
            }
        }
        for feed in engine.replication.changefeeds.list().await? {
            wanted.push((feed.next_transaction(), Who::Changefeed(feed.topic)));
        }
        if let Some(time) = archived_until(db).await.map_err(|it| store_error(it.into()))? {
            let next = store.find_in_feed(|it| it.is_since(time)).await.map_err(store_error)?;
            wanted.push((next.sequence, Who::Archive));
        }
        let (extent, mut readers) = (Extent::read(store, identity.as_ref()).await?, Vec::new());
        for (next, who) in wanted {
            readers.push(Reader { who, next, place: extent.place(store, next).await? });
        }
        Ok(Survey {
            now: db.time().await.map_err(|it| store_error(it.into()))?,
            extent,
            retention: Duration::from_secs(3600 * settings.number(BINLOG_RETENTION)),
            bytes_max: Some(settings.number(BINLOG_BYTES_MAX)).filter(|it| *it > 0),
            room: nodes::room(&engine.context).await,
            readers,
            former_replicas,
        })
    }

    /// The size from which on transactions are dropped, for the limit or for the disks.
    pub fn capacity(&self) -> Option<u64> {
        let of_disks = self.room.map(|room| room.capacity(self.extent.bytes()));
        self.bytes_max.into_iter().chain(of_disks).min()
    }

    /// How long ago the transaction at a place has committed.
    pub fn age(&self, place: &FeedPlace) -> Duration {
        place.time.map_or(Duration::ZERO, |time| self.now.saturating_sub(time))
    }

    /// How much of the binlog's retention or capacity a reader's backlog takes, whichever is more.
    pub fn risk_percent(&self, reader: &Reader) -> u64 {
        let Some(place) = &reader.place else { return 100 };
        let (age, bytes) = (self.age(place), self.extent.bytes_from(place));
        let of_time = 100 * age.as_secs() / self.retention.as_secs().max(1);
        let of_size = self.capacity().map_or(0, |capacity| 100 * bytes / capacity.max(1));
        if age < LAG_MIN { 0 } else { of_time.max(of_size).min(99) }
    }

    pub fn state(&self, reader: &Reader) -> State {
        match self.risk_percent(reader) {
            ..WARNING_PERCENT => State::Safe,
            100 => State::Lost,
            _ => State::AtRisk,
        }
    }

    /// The readers that can still go on.
    pub fn intact_readers(&self) -> impl Iterator<Item = &Reader> {
        self.readers.iter().filter(|it| it.place.is_some())
    }

    /// Those that lose transactions if the binlog is to begin with this one.
    pub fn losers(&self, first: u64) -> impl Iterator<Item = &Who> {
        let first = first.min(self.extent.end.sequence);
        self.intact_readers().filter(move |it| it.next < first).map(|it| &it.who)
    }
}

impl Who {
    pub fn kind(&self) -> &'static str {
        match self {
            Who::Replica(_) => "replica",
            Who::Changefeed(_) => "changefeed",
            Who::Archive => "archive",
        }
    }

    pub fn name(&self) -> String {
        match self {
            Who::Replica(record) => record.server_id.to_string(),
            Who::Changefeed(topic) => topic.clone(),
            Who::Archive => String::new(),
        }
    }
}

impl fmt::Display for Who {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Who::Replica(it) => write!(f, "the replica {} at {}", it.server_id, it.host),
            Who::Changefeed(topic) => write!(f, "the changefeed '{topic}'"),
            Who::Archive => f.write_str("the archive"),
        }
    }
}

/// The time before which the most current archive has everything.
async fn archived_until(db: &Database) -> Result<Option<Duration>, handle::db::Error> {
    let rows = db.range(&kit::standby::BUCKET, &Range::prefix("progress/")).await?;
    let time =
        |row: &[u8]| serde_json::from_slice::<serde_json::Value>(row).ok()?["current_ms"].as_u64();
    Ok(rows.iter().filter_map(|(_, row)| time(row)).max().map(Duration::from_millis))
}
