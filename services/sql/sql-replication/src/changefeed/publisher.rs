//! Appends a changefeed's records to its topic, each exactly once.
//!
//! The publisher stores its [sender](topics::sender) with the stretch of the stream of records that
//! the next round has. Whoever continues after a failure makes the same batches from that stretch.
//! The row is replaced only by compare-and-set, so two publishers cannot begin different rounds.
//!
//! Where a schema change has not logged a table's rows, it publishes a [snapshot](super::snapshot)
//! of that table between two rounds. The stream then lacks the table's changes up to that snapshot.

use super::envelope::is_truncation;
use super::reader::{Place, Reader};
use super::snapshot::{ReadTables, Snapshot};
use super::{BUCKET, Changefeed, Changefeeds, Covered, POLL, check_keys, restored, topic_error};
use crate::{Identity, database_error, is_transient};
use handle::db::log::{LogId, Rejection};
use handle::db::{self, Version, Write};
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_types::{Error, Result};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use topics::sender::{Admission, Sender};
use topics::{Record, Topic};

/// A round takes records up to this size, and at least one.
pub const ROUND_BYTES: usize = 512 << 10;
/// Each attempt at a snapshot may add a whole table to the topic.
const SNAPSHOT_RETRY_PAUSE: Duration = Duration::from_secs(60);

/// The last round that was begun.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Where it begins. All records before this place are in the topic.
    pub done: Place,
    until: Place,
    #[serde(flatten)]
    pub sender: Sender,
    /// The topic's id, and the number of partitions that the round's records are spread over.
    topic: (String, u32),
}

struct Publisher<'a> {
    feeds: &'a Changefeeds,
    feed: Changefeed,
    version: Version,
    tables: &'a dyn ReadTables,
    is_in_snapshot: bool,
}

impl Progress {
    pub fn at(transaction: u64) -> Progress {
        let start = Place { transaction, record: 0 };
        Progress { done: start, until: start, ..Progress::default() }
    }

    /// That of a changefeed's snapshot with this number. Its first record goes to every partition,
    /// which then refuses the records of earlier snapshots whose publishers are still alive.
    pub fn of_snapshot(feed: &Changefeed, topic: &Topic) -> Progress {
        let sender = Sender::of_series(feed.id, feed.snapshots_begun);
        Progress { sender, topic: describe(topic), ..Progress::default() }
    }

    /// Goes on as a producer that the topic does not know yet.
    pub fn renew_producer(&mut self, feeds: &Changefeeds, topic: &Topic) {
        // A round that some partitions have must keep its spread.
        if self.sender.has_restored() && self.topic.0 == describe(topic).0 {
            self.sender.renew(&feeds.db);
        } else {
            (self.sender, self.topic) = (Sender::new(&feeds.db), describe(topic));
        }
    }
}

/// Publishes until the changefeed has been removed.
pub async fn run(
    feeds: &Changefeeds,
    known: &Changefeed,
    identity: &Identity,
    tables: &dyn ReadTables,
) {
    loop {
        let mut pause = POLL;
        if let Ok(stored) = feeds.db.get(&BUCKET, &known.topic).await {
            let read = |row: db::Versioned| Some((crate::decode(&row.value).ok()?, row.version));
            let found: Option<(Changefeed, _)> = stored.and_then(read);
            let Some((feed, version)) = found.filter(|(it, _)| it.id == known.id) else { return };
            let mut publisher = Publisher { feeds, feed, version, tables, is_in_snapshot: false };
            match publisher.publish(identity).await {
                // It has finished a snapshot, and reads the stream without what that covers.
                Ok(()) => continue,
                Err(error) if is_transient(&error) => {}
                Err(error) => {
                    pause = if publisher.is_in_snapshot { SNAPSHOT_RETRY_PAUSE } else { POLL };
                    publisher.report(error).await;
                }
            }
        }
        feeds.db.sleep(pause).await;
    }
}

impl Publisher<'_> {
    async fn report(&mut self, Error { message, .. }: Error) {
        if self.feed.error.as_ref() != Some(&message) {
            tracing::error!(topic = self.feed.topic, "a changefeed is stuck: {message}");
            let _ = self.store(Changefeed { error: Some(message), ..self.feed.clone() }).await;
        }
    }

    async fn publish(&mut self, identity: &Identity) -> Result<()> {
        let (feeds, feed) = (self.feeds, self.feed.clone());
        // The cached topic may be one of the same name that was just deleted.
        let topic = feeds.topics.catalog().get(&feed.topic).await.map_err(topic_error)?;
        if feed.restores < identity.restores() {
            restored::check(&feeds.topics, &feed.topic, identity, feed.next_transaction()).await?;
            // Restored logs know no producer. Some would accept the old one, and get the round twice.
            let mut restored = Changefeed { restores: identity.restores(), ..feed.clone() };
            let Progress { sender, topic: (_, partitions), .. } = &mut restored.progress;
            let logs = (0..*partitions).map(|partition| LogId { set: topic.id, partition });
            sender.find_restored(&feeds.db, &Vec::from_iter(logs)).await.map_err(topic_error)?;
            restored.progress.renew_producer(feeds, &topic);
            self.store(restored).await?;
        }
        let mut reader = Reader::new(&feeds.store, &feed, identity, feed.progress.done);
        let mut records = reader.read_until(feed.progress.until).await?;
        loop {
            let topic = feeds.topics.catalog().cached(&feed.topic).await.map_err(topic_error)?;
            check_keys(&topic, &feed.tables)?;
            let mut next = self.feed.progress.clone();
            if !append(feeds, &mut next, &topic, records).await? {
                // The topic was created again or restored, and has forgotten the producer.
                next.renew_producer(feeds, &topic);
                return self.continue_with(next, identity).await;
            }
            let read = reader.read_some(ROUND_BYTES, POLL).await;
            (next.done, next.until) = (next.until, reader.place());
            // A round keeps the number of partitions that it began with.
            next.topic.1 = topic.partitions;
            let mut feed = Changefeed { progress: next, error: None, ..self.feed.clone() };
            feed.snapshots.retain(|it| it.last >= feed.progress.done.transaction);
            records = match (read, reader.unrecorded.take()) {
                (Err(_), Some(table)) => {
                    return Box::pin(self.publish_snapshot(feed, table)).await;
                }
                (read, _) => read?,
            };
            self.store(feed).await?;
        }
    }

    /// `feed` has an empty round at the place where the binlog lacks the table's rows.
    async fn publish_snapshot(&mut self, feed: Changefeed, table: TableName) -> Result<()> {
        self.store(Changefeed { snapshots_begun: feed.snapshots_begun + 1, ..feed }).await?;
        let mut feed = self.feed.clone();
        self.is_in_snapshot = true;
        let mut snapshot = Snapshot::of_table(self.feeds, &self.feed, table.clone()).await?;
        self.tables.read(&mut snapshot).await?;
        let (rows, name) = (snapshot.count(), format!("{}.{}", table.database, table.name));
        tracing::info!(
            topic = feed.topic,
            table = name,
            rows,
            "a changefeed has published a table"
        );
        let (first, last) = (feed.next_transaction(), snapshot.last_transaction());
        feed.snapshots.push(Covered { table, first, last });
        self.store(feed).await
    }

    async fn continue_with(&mut self, progress: Progress, identity: &Identity) -> Result<()> {
        self.store(Changefeed { progress, ..self.feed.clone() }).await?;
        Box::pin(self.publish(identity)).await
    }

    async fn store(&mut self, feed: Changefeed) -> Result<()> {
        if feed != self.feed {
            let (db, row) = (&self.feeds.db, Write::set(crate::encode(&feed)));
            self.version = match db.compare_and_set(&BUCKET, &feed.topic, self.version, row).await {
                Err(db::Error::Conflict) => return Err(Error::deadlock()),
                result => result.map_err(database_error)?,
            };
            self.feed = feed;
        }
        Ok(())
    }
}

/// Appends a round, and advances the sender. Returns false if that needs a new producer. A publisher
/// that was replaced gets false too, and then fails to store one.
pub async fn append(
    feeds: &Changefeeds,
    progress: &mut Progress,
    topic: &Arc<Topic>,
    records: Vec<Record>,
) -> Result<bool> {
    let Progress { sender, topic: (id, partitions), .. } = progress;
    if *id != describe(topic).0 {
        return Ok(false);
    }
    let (mut spread, mut batches) = (Topic::clone(topic), BTreeMap::<_, Vec<_>>::new());
    spread.partitions = *partitions;
    for mut record in records {
        // It must lie between the earlier and the later changes of every key.
        if is_truncation(&record) {
            // Only a compacted topic needs a key.
            record.key.take_if(|_| !topic.config.is_compacted());
            (0..*partitions).for_each(|at| batches.entry(at).or_default().push(record.clone()));
            continue;
        }
        // The records of tables without a key stay in order, in the first partition.
        let partition = record.key.as_ref().map_or(0, |key| spread.partition_of(key));
        batches.entry(partition).or_default().push(record);
    }
    let mut round = Vec::new();
    for (index, records) in batches {
        round.push((feeds.topics.partition(topic, index).map_err(topic_error)?, records));
    }
    match sender.send(&round, Admission::Now).await {
        Err(topics::Error::Rejected(Rejection::Fenced)) => Err(Error::deadlock()),
        next => Ok(next.map_err(topic_error)?.map(|next| *sender = next).is_some()),
    }
}

fn describe(topic: &Topic) -> (String, u32) {
    (format!("{:x}", topic.id), topic.partitions)
}

#[cfg(test)]
#[test]
fn progress_has_the_fields_of_earlier_releases() {
    let row = r#"{"done":{"transaction":4,"record":0},"until":{"transaction":6,"record":2},
        "producer":4611686018427387911,"topic":["1f",12],"sequences":{"2":5,"11":9},"restored":[2]}"#;
    for row in [row, &row.replace(r#","restored":[2]"#, "")] {
        let progress: Progress = serde_json::from_str(row).unwrap();
        let fields: serde_json::Value = serde_json::from_str(row).unwrap();
        assert_eq!(serde_json::to_value(progress).unwrap(), fields);
    }
}
