//! Transactions from a saved binlog: what they have changed, and how to apply them again.
//!
//! They become the relay log of a replica without a source, whose applier is started. Its position
//! is the sequence number of the last transaction that it has applied.

use super::assembler::Assembler;
use super::relay::{self, Relayed};
use super::state::{CONFIG, Config, Role};
use crate::binlog::event::{self, Event};
use crate::binlog::query::Query;
use crate::binlog::shape::Shape;
use crate::binlog::table::{Rows, damaged};
use crate::binlog::text;
use base::codec::Reader;
use bytes::Bytes;
use sql_store::FeedEntry;
use sql_types::Result;
use std::collections::BTreeMap;

/// No replica has come this far, so the saved position of an applier does not count.
pub(super) const EPOCH: u64 = 1 << 62;
/// A segment takes further transactions until they have this size.
const SEGMENT_BYTES: usize = 256 << 10;
const FILE: &str = "saved";

/// Makes the rows of the replica's [bucket](super::BUCKET).
#[derive(Default)]
pub struct Replay {
    segment: u64,
    transactions: Vec<Relayed>,
    bytes: usize,
}

impl Replay {
    /// Takes the next transaction, and returns the rows that are complete.
    pub fn add(&mut self, entry: &FeedEntry) -> Result<Vec<(Bytes, Bytes)>> {
        let mut assembler = Assembler::new(true, FILE.into(), 0);
        let mut relayed = Relayed { file: FILE.into(), ..Relayed::default() };
        for mut event in events(entry)? {
            if event.kind == event::GTID {
                event.kind = event::ANONYMOUS_GTID;
            }
            if event.time == 0 {
                event.time = entry.time.as_secs() as u32;
            }
            let ended = assembler.take(event.encode()).map_err(damaged)?;
            relayed.events.extend(ended.into_iter().flat_map(|ended| ended.events));
        }
        self.transactions.push(Relayed { offset: entry.sequence, ..relayed });
        self.bytes += entry.events.len();
        Ok(if self.bytes < SEGMENT_BYTES { Vec::new() } else { self.end_segment() })
    }

    /// The remaining rows. The last one starts the applier.
    pub fn finish(mut self) -> Vec<(Bytes, Bytes)> {
        let mut rows = if self.transactions.is_empty() { Vec::new() } else { self.end_segment() };
        let applier = Role { run: Some(1), fault: None };
        let config = Config { epoch: EPOCH, applier, ..Config::default() };
        rows.push((CONFIG.into(), crate::encode(&config)));
        rows
    }

    fn end_segment(&mut self) -> Vec<(Bytes, Bytes)> {
        let rows = relay::rows((EPOCH, self.segment), 0, &self.transactions);
        *self = Replay { segment: self.segment + 1, ..Replay::default() };
        rows
    }
}

/// A transaction's definition with its default database, if it has one, and for each table a text
/// such as `shop.orders: 2 inserted, 1 deleted`.
pub fn summarize(entry: &FeedEntry) -> Result<(Option<String>, Vec<String>)> {
    let (mut definition, mut shape) = (None, None);
    let mut counts = BTreeMap::<String, [u64; 3]>::new();
    for event in events(entry)? {
        // The rows of a cascade count too.
        let event = event.unwrapped().map_err(damaged)?;
        if event.kind == event::TABLE_MAP {
            shape = Some(Shape::from_event(&event, false).map_err(damaged)?);
        } else if let Some(shape) = shape.as_ref().filter(|_| Rows::is_rows(event.kind)) {
            let name = format!("{}.{}", shape.name.database, shape.name.name);
            let [inserted, updated, deleted] = counts.entry(name).or_default();
            for change in Rows::from_event(&event).map_err(damaged)?.decode_as(shape)? {
                match (change.before, change.after) {
                    (None, _) => *inserted += 1,
                    (_, None) => *deleted += 1,
                    _ => *updated += 1,
                }
            }
        } else if event.kind == event::QUERY {
            let (query, _) = Query::from_event(&event, false).map_err(damaged)?;
            if query.text != "BEGIN" && !query.text.starts_with(b"SAVEPOINT ") {
                let database = query.used_database().map(|name| format!("USE {name}; "));
                definition = Some(database.unwrap_or_default() + &text(&query.text));
            }
        }
    }
    let describe = |(table, counts): (String, [u64; 3])| {
        let kinds = counts.into_iter().zip(["inserted", "updated", "deleted"]);
        let kinds = kinds.filter(|it| it.0 > 0).map(|(count, kind)| format!("{count} {kind}"));
        format!("{table}: {}", Vec::from_iter(kinds).join(", "))
    };
    Ok((definition, counts.into_iter().map(describe).collect()))
}

fn events(entry: &FeedEntry) -> Result<Vec<Event>> {
    let (mut input, mut events) = (Reader::new(entry.events.clone()), Vec::new());
    while input.left() > 0 {
        events.push(Event::read(&mut input, true).map_err(damaged)?);
    }
    Ok(events)
}
