//! The stream of a changefeed's records. It is the same whenever it is read.

use super::Changefeed;
use super::envelope::Envelope;
use crate::Identity;
use crate::binlog::event::{self, Event};
use crate::binlog::query::Query;
use crate::binlog::shape::Shape;
use crate::binlog::table::{Rows, damaged};
use crate::source::{Notice, Position, cascaded_tables};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::{FeedEntry, Store};
use sql_types::{Error, Result};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use topics::Record;

const SHAPES_KEPT: usize = 256;

/// A place in the stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    /// The number of its GTID.
    pub transaction: u64,
    /// How many records of the transaction come before it.
    pub record: u64,
}

pub struct Reader<'a> {
    store: &'a Store,
    feed: &'a Changefeed,
    identity: &'a Identity,
    start: Place,
    /// The place after the records that have been decoded.
    decoded: Place,
    /// The transactions from there on. The first has lost the events that have been decoded.
    entries: VecDeque<FeedEntry>,
    /// Records of one transaction, which end at `decoded`.
    ready: VecDeque<Record>,
    /// The table of the next row event.
    shape: Option<Arc<Shape>>,
    /// By the body of the table map.
    shapes: BTreeMap<Bytes, Arc<Shape>>,
    /// The table for whose sake it has failed, if a snapshot of that lets it go on.
    pub unrecorded: Option<TableName>,
}

impl<'a> Reader<'a> {
    pub fn new(
        store: &'a Store,
        feed: &'a Changefeed,
        identity: &'a Identity,
        start: Place,
    ) -> Self {
        let (entries, ready, shape, shapes, unrecorded) = Default::default();
        let decoded = Place { record: 0, ..start };
        Reader { store, feed, identity, start, decoded, entries, ready, shape, shapes, unrecorded }
    }

    /// Where the next record is.
    pub fn place(&self) -> Place {
        Place { record: self.decoded.record - self.ready.len() as u64, ..self.decoded }
            .max(self.start)
    }

    /// The records before a place that the stream has reached earlier.
    pub async fn read_until(&mut self, end: Place) -> Result<Vec<Record>> {
        let mut records = Vec::new();
        while self.place() < end {
            match self.ready.pop_front() {
                Some(record) => records.push(record),
                None if self.entries.is_empty() => self.fetch(super::POLL).await?,
                None => self.decode_next().await?,
            }
        }
        Ok(records)
    }

    /// Waits up to `wait` for transactions, and returns about `bytes_max` of their records.
    pub async fn read_some(&mut self, bytes_max: usize, wait: Duration) -> Result<Vec<Record>> {
        if self.entries.is_empty() {
            self.fetch(wait).await?;
        }
        let (mut records, mut bytes, start) = (Vec::new(), 0, self.place());
        while !self.entries.is_empty() {
            let Some(record) = self.ready.front() else {
                match self.decode_next().await {
                    // What precedes a failure is published first.
                    Err(_) if self.place() > start => break,
                    result => result?,
                }
                continue;
            };
            bytes += record.memory_bytes();
            if bytes > bytes_max && !records.is_empty() {
                break;
            }
            records.extend(self.ready.pop_front());
        }
        Ok(records)
    }

    async fn fetch(&mut self, wait: Duration) -> Result<()> {
        let next = self.decoded.transaction;
        let entries = self.store.read_feed(next, wait).await;
        self.entries = entries.map_err(|error| of_feed(error, next))?.into();
        Ok(())
    }

    /// The same as `decode_event`, unless more of a large transaction must be read first.
    async fn decode_next(&mut self) -> Result<()> {
        match self.entries.front_mut() {
            Some(entry) if entry.has_more() && !Event::is_whole(&entry.events) => entry
                .read_on(self.store.database())
                .await
                .map_err(|error| of_feed(error, entry.sequence)),
            _ => self.decode_event(),
        }
    }

    /// Decodes the next event of the first transaction, or moves past that. No record is ready.
    /// After a failure, the reader is where it was.
    fn decode_event(&mut self) -> Result<()> {
        let Some(entry) = self.entries.front_mut().filter(|it| !it.events.is_empty()) else {
            self.entries.pop_front();
            self.decoded = Place { transaction: self.decoded.transaction + 1, record: 0 };
            return Ok(());
        };
        let mut input = base::codec::Reader::new(entry.events.clone());
        let event = Event::read(&mut input, true).and_then(Event::unwrapped).map_err(damaged)?;
        let envelope = |shape| Envelope {
            name: &self.feed.topic,
            shape,
            identity: self.identity,
            transaction: entry.sequence,
            position: Position::of(entry.offset),
            time_ms: entry.time.as_millis() as i64,
        };
        if let event::QUERY | event::WRAPPER = event.kind {
            let emptied = emptied_tables(&event, self.feed, entry.sequence, &mut self.unrecorded)?;
            let emptied = emptied.into_iter().filter(|it| self.feed.publishes(it, entry.sequence));
            let shape = |name| Shape { name, columns: Vec::new(), key: Vec::new() };
            let shapes = Vec::from_iter(emptied.map(shape));
            for shape in &shapes {
                let record = envelope(shape).truncation();
                self.ready.extend((self.decoded >= self.start).then_some(record));
                self.decoded.record += 1;
            }
        } else if event.kind == event::TABLE_MAP {
            if self.shapes.len() >= SHAPES_KEPT {
                self.shapes.clear();
            }
            if !self.shapes.contains_key(&event.body) {
                let shape = Shape::from_event(&event, self.feed.takes_unique_keys);
                let shape = Arc::new(shape.map_err(damaged)?);
                self.shapes.insert(Bytes::copy_from_slice(&event.body), shape);
            }
            self.shape = Some(Arc::clone(&self.shapes[&event.body]));
        } else if Rows::is_rows(event.kind)
            && let Some(shape) = &self.shape
            && self.feed.publishes(&shape.name, entry.sequence)
        {
            let envelope = envelope(shape);
            for change in Rows::from_event(&event).map_err(damaged)?.decode_as(shape)? {
                for record in envelope.records(&change, self.decoded.record) {
                    self.ready.extend((self.decoded >= self.start).then_some(record));
                    self.decoded.record += 1;
                }
            }
        }
        entry.events = input.rest();
        Ok(())
    }
}

fn of_feed(error: sql_store::Error, transaction: u64) -> Error {
    let sql_store::Error::Trimmed { first } = error else { return store_error(error) };
    let message = format!(
        "It needs transaction {transaction}, and the binlog begins with {first}. Create the \
         changefeed again, and consider raising sql.binlog_retention_hours or sql.binlog_bytes_max"
    );
    Error::new(1236, message)
}

/// The tables whose rows a statement or a notice removes. It fails if the changefeed misses rows.
fn emptied_tables(
    event: &Event,
    feed: &Changefeed,
    transaction: u64,
    unrecorded: &mut Option<TableName>,
) -> Result<Vec<TableName>> {
    if event.kind == event::WRAPPER {
        return match crate::decode(&event.body)? {
            Notice::Emptied(table) => Ok(vec![table]),
            Notice::Unrecorded(table)
                if feed.includes(&table) && feed.covered(&table, transaction).is_none() =>
            {
                let TableName { database, name } = unrecorded.insert(table);
                let message = format!(
                    "Transaction {transaction} has changed the rows of {database}.{name}. The \
                     changefeed must publish them again"
                );
                Err(Error::new(1236, message))
            }
            Notice::Unrecorded(_) => Ok(Vec::new()),
        };
    }
    let (query, _) = Query::from_event(event, false).map_err(damaged)?;
    // Nearly all statements are a BEGIN, which is not worth reading.
    let truncated = (query.text != "BEGIN").then(|| query.table_after("TRUNCATE"));
    let emptied = truncated.flatten().into_iter().chain(query.dropped_tables()).collect();
    let missed = cascaded_tables(&query).unwrap_or_default();
    let Some(TableName { database, name }) = missed.iter().find(|it| feed.includes(it)) else {
        return Ok(emptied);
    };
    let message = format!(
        "In transaction {transaction}, a cascading foreign key may have changed {database}.{name}, \
         and the binlog lacks those rows. Let the consumers read the tables again, and create the \
         changefeed again FROM {}",
        transaction + 1
    );
    Err(Error::new(1236, message))
}
