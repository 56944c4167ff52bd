//! Publishes the rows that exist when a changefeed begins, or those of one table later on.
//!
//! The changefeed is stored only afterwards. After a failure, the topic has a part of the rows. So
//! in a topic that has records, each table begins with the record that says that its earlier rows
//! are gone.

use super::envelope::Envelope;
use super::publisher::{self, Progress, ROUND_BYTES};
use super::{Changefeed, Changefeeds, Start, includes, topic_error};
use crate::binlog::collations::Form;
use crate::binlog::shape::Shape;
use crate::binlog::table::{damaged, is_logged, table_map};
use crate::source::Position;
use crate::{Identity, database_error, is_transient};
use futures_util::future::BoxFuture;
use sql_query::StoredRow;
use sql_query::schema::{Table, TableName};
use sql_types::{Error, Result};
use std::sync::Arc;
use topics::{Record, Topic};

/// How often an append is tried.
const ATTEMPTS: u32 = 30;

/// What a publisher needs of the SQL engine.
pub trait ReadTables: Send + Sync {
    /// Calls [`Snapshot::read_at`], and adds the rows of the snapshot's tables in that state.
    fn read<'a>(&'a self, snapshot: &'a mut Snapshot<'_>) -> BoxFuture<'a, Result<()>>;
}

/// The records of the rows that some tables have at one instant.
pub struct Snapshot<'a> {
    feeds: &'a Changefeeds,
    name: &'a str,
    tables: Vec<(String, Option<String>)>,
    takes_unique_keys: bool,
    topic: Arc<Topic>,
    identity: Identity,
    at: sql_store::Snapshot,
    time_ms: i64,
    has_earlier_records: bool,
    progress: Progress,
    /// How many rows have been published.
    count: u64,
}

impl<'a> Snapshot<'a> {
    /// For a changefeed that is being created.
    pub async fn begin(
        feeds: &'a Changefeeds,
        name: &'a str,
        tables: &[(String, Option<String>)],
    ) -> Result<Snapshot<'a>> {
        let topic = feeds.prepare_topic(name, tables).await?;
        let mut snapshot = Snapshot::new(feeds, name, topic, tables.to_vec()).await?;
        snapshot.progress.renew_producer(feeds, &snapshot.topic);
        for partition in feeds.topics.partitions(&snapshot.topic) {
            snapshot.has_earlier_records |= partition.bounds().await.map_err(topic_error)?.end > 0;
        }
        Ok(snapshot)
    }

    /// For one table of a running changefeed.
    pub(super) async fn of_table(
        feeds: &'a Changefeeds,
        feed: &'a Changefeed,
        table: TableName,
    ) -> Result<Snapshot<'a>> {
        let topic = feeds.topics.catalog().get(&feed.topic).await.map_err(topic_error)?;
        let (progress, takes_unique_keys) =
            (Progress::of_snapshot(feed, &topic), feed.takes_unique_keys);
        let tables = vec![(table.database.clone(), Some(table.name.clone()))];
        let new = Snapshot::new(feeds, &feed.topic, topic, tables).await?;
        let mut snapshot = Snapshot { progress, takes_unique_keys, ..new };
        // The table may be gone by now, and an earlier attempt may have published some of its rows.
        snapshot.read_at(feeds.store.newest().await.map_err(sql_query::store_error)?);
        let shape = Shape { name: table, columns: Vec::new(), key: Vec::new() };
        let truncation = snapshot.envelope(&shape).truncation();
        snapshot.append(&[truncation]).await.map(|()| snapshot)
    }

    async fn new(
        feeds: &'a Changefeeds,
        name: &'a str,
        topic: Arc<Topic>,
        tables: Vec<(String, Option<String>)>,
    ) -> Result<Snapshot<'a>> {
        let (at, progress) = Default::default();
        Ok(Snapshot {
            identity: Identity::load(&feeds.store).await?,
            time_ms: feeds.db.time().await.map_err(database_error)?.as_millis() as i64,
            takes_unique_keys: true,
            has_earlier_records: false,
            count: 0,
            feeds,
            name,
            tables,
            topic,
            at,
            progress,
        })
    }

    /// Says in which state the rows are read.
    pub fn read_at(&mut self, at: sql_store::Snapshot) {
        self.at = at;
    }

    /// Whether it is to have the rows of a table.
    pub fn includes(&self, table: &TableName) -> bool {
        includes(&self.tables, table)
    }

    /// The last transaction whose changes it has.
    pub(super) fn last_transaction(&self) -> u64 {
        self.at.feed_sequence
    }

    /// Publishes the next rows of a table. `are_first` says that it has had none before.
    pub async fn add(&mut self, table: &Table, rows: &[StoredRow], are_first: bool) -> Result<()> {
        let shape = Shape::from_event(&table_map(table, Form::AsMySql), self.takes_unique_keys)
            .map_err(damaged)?;
        let envelope = self.envelope(&shape);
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
    pub async fn finish(self) -> Result<()> {
        self.feeds.create(self.name, self.tables, Start::At(self.at.feed_sequence + 1)).await
    }

    fn envelope<'b>(&'b self, shape: &'b Shape) -> Envelope<'b> {
        Envelope {
            name: self.name,
            shape,
            identity: &self.identity,
            transaction: self.at.feed_sequence,
            position: Position::of(self.at.feed_bytes),
            time_ms: self.time_ms,
        }
    }

    /// A partition that already has its batch ignores the same one again.
    async fn append(&mut self, records: &[Record]) -> Result<()> {
        let (feeds, mut attempt) = (self.feeds, 1);
        loop {
            match publisher::append(feeds, &mut self.progress, &self.topic, records.to_vec()).await
            {
                Ok(true) => return Ok(()),
                Ok(false) => return Err(Error::new(1210, "The topic was replaced meanwhile")),
                Err(error) if is_transient(&error) && attempt < ATTEMPTS => attempt += 1,
                Err(error) => return Err(error),
            }
            feeds.db.sleep(super::POLL).await;
        }
    }
}
