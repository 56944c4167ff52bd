//! Publishes the rows that exist when a changefeed begins.
//!
//! The statement that creates the changefeed does this, and stores the changefeed only afterwards.
//! If it fails, the topic has a part of the rows. So in a topic that has records, each table begins
//! with the record that says that its earlier rows are gone.

use super::envelope::Envelope;
use super::publisher::{self, Progress, ROUND_BYTES};
use super::{Changefeeds, Start, topic_error};
use crate::binlog::shape::Shape;
use crate::binlog::table::{damaged, is_logged, table_map};
use crate::source::Position;
use crate::{Identity, database_error, is_transient};
use sql_query::StoredRow;
use sql_query::schema::Table;
use sql_types::{Error, Result};
use std::collections::BTreeMap;
use std::sync::Arc;
use topics::{Record, Topic};

/// How often an append is tried.
const ATTEMPTS: u32 = 30;

/// The first records of a changefeed that is being created.
pub struct Snapshot<'a> {
    feeds: &'a Changefeeds,
    name: &'a str,
    topic: Arc<Topic>,
    identity: Identity,
    at: sql_store::Snapshot,
    time_ms: i64,
    has_earlier_records: bool,
    progress: Progress,
    sequences: BTreeMap<u32, u32>,
    /// How many rows have been published.
    count: u64,
}

impl<'a> Snapshot<'a> {
    /// `at` is the state in which the rows are read.
    pub async fn begin(
        feeds: &'a Changefeeds,
        name: &'a str,
        tables: &[(String, Option<String>)],
        at: sql_store::Snapshot,
    ) -> Result<Snapshot<'a>> {
        let (topic, mut progress) = (feeds.prepare_topic(name, tables).await?, Progress::default());
        progress.renew_producer(feeds, &topic);
        let mut has_earlier_records = false;
        for partition in feeds.topics.partitions(&topic) {
            has_earlier_records |= partition.bounds().await.map_err(topic_error)?.end > 0;
        }
        Ok(Snapshot {
            identity: Identity::load(&feeds.store).await?,
            time_ms: feeds.db.time().await.map_err(database_error)?.as_millis() as i64,
            sequences: BTreeMap::new(),
            count: 0,
            feeds,
            name,
            topic,
            at,
            has_earlier_records,
            progress,
        })
    }

    /// Publishes the next rows of a table. `are_first` says that it has had none before.
    pub async fn add(&mut self, table: &Table, rows: &[StoredRow], are_first: bool) -> Result<()> {
        let envelope = Envelope {
            name: self.name,
            shape: &Shape::from_event(&table_map(table), true).map_err(damaged)?,
            identity: &self.identity,
            transaction: self.at.feed_sequence,
            position: Position::of(self.at.feed_bytes),
            time_ms: self.time_ms,
        };
        let mut records = Vec::new();
        records.extend((are_first && self.has_earlier_records).then(|| envelope.truncation()));
        for (number, row) in (self.count..).zip(rows) {
            let logged = table.columns.iter().zip(&row.values).filter(|it| is_logged(it.0));
            records.push(envelope.read(&Vec::from_iter(logged.map(|it| it.1.clone())), number));
        }
        self.count += rows.len() as u64;
        let (mut round, mut bytes) = (Vec::new(), 0);
        for record in records {
            if bytes + record.memory_bytes() > ROUND_BYTES {
                self.append(&std::mem::take(&mut round)).await?;
                bytes = 0;
            }
            bytes += record.memory_bytes();
            round.push(record);
        }
        self.append(&round).await
    }

    /// How many rows have been published.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Creates the changefeed, which goes on with the first transaction after the snapshot.
    pub async fn finish(self, tables: Vec<(String, Option<String>)>) -> Result<()> {
        self.feeds.create(self.name, tables, Start::At(self.at.feed_sequence + 1)).await
    }

    /// A partition that already has its batch ignores the same one again.
    async fn append(&mut self, records: &[Record]) -> Result<()> {
        let (feeds, mut attempt) = (self.feeds, 1);
        loop {
            let mut next = self.sequences.clone();
            match publisher::append(feeds, &self.progress, &self.topic, records.to_vec(), &mut next)
                .await
            {
                Ok(true) => {
                    self.sequences = next;
                    return Ok(());
                }
                Ok(false) => return Err(Error::new(1210, "The topic was replaced meanwhile")),
                Err(error) if is_transient(&error) && attempt < ATTEMPTS => attempt += 1,
                Err(error) => return Err(error),
            }
            feeds.db.sleep(super::POLL).await;
        }
    }
}
