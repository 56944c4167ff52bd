//! Transactions from a saved binlog: what they have changed, and how to apply them again.
//!
//! They become the relay log of a replica without a source, whose applier is started. Its position
//! is the sequence number of the last transaction that it has applied.

use super::assembler::{Assembled, Assembler};
use crate::binlog::event::{self, Event, Splitter};
use crate::binlog::query::Query;
use crate::binlog::shape::Shape;
use crate::binlog::table::Rows;
use crate::binlog::text;
use crate::replica::store::pieces::PieceWriter;
use crate::replica::store::relay::{self, Relayed};
use crate::replica::store::state::{CONFIG, Config, Role};
use bytes::Bytes;
use kit::cli::report::{Exit, Failed};
use sql_store::FeedEntry;
use std::collections::{BTreeMap, BTreeSet};

/// No replica has come this far, so the saved position of an applier does not count.
pub(crate) const EPOCH: u64 = 1 << 62;
/// A segment takes further transactions until they have this size.
const SEGMENT_BYTES: u64 = 256 << 10;
const FILE: &str = "saved";
/// The author of the views and programs that are defined again, since a binlog names none. No user
/// has this number, so they get no rights outside SQL.
pub const UNKNOWN_AUTHOR: &str = "(unknown) 18446744073709551615";

type Done = Result<(), Failed>;
type TakeRow<'a> = &'a mut dyn FnMut(Bytes, Bytes) -> Done;
/// Passes on the saved rows of the store from one key to before another, in order.
type Scan<'a> = &'a dyn Fn(&[u8], &[u8], TakeRow<'_>) -> Done;

/// Makes the rows of the replica's [bucket](crate::replica::store::state::BUCKET).
#[derive(Default)]
pub struct Replay {
    segment: u64,
    transactions: Vec<Relayed>,
    bytes: u64,
}

impl Replay {
    /// Takes the next transaction of the saved `rows`, and passes on the rows that are complete.
    pub fn add(&mut self, entry: &FeedEntry, rows: Scan<'_>, take: TakeRow<'_>) -> Done {
        let mut assembler = Assembler::new(true, FILE.into(), 0);
        assembler.is_from_cluster = true;
        let mut relayed = Relayed { file: FILE.into(), offset: entry.sequence, ..<_>::default() };
        let mut writer = None;
        each_event(entry, rows, &mut |mut event| {
            if event.kind == event::GTID {
                event.kind = event::ANONYMOUS_GTID;
            }
            if event.time == 0 {
                event.time = entry.time.as_secs() as u32;
            }
            match assembler.take(event.encode()).map_err(damaged)? {
                Some(Assembled::Transaction(ended)) => {
                    relayed.events.extend(ended.events);
                    relayed.pieces = ended.pieces;
                }
                Some(Assembled::Piece(piece)) => {
                    self.end_segment(take)?;
                    let writer = writer.get_or_insert(PieceWriter::new((EPOCH, self.segment)));
                    for (key, chunk) in writer.rows(&piece.events) {
                        take(key, chunk)?;
                    }
                }
                None => {}
            }
            Ok(())
        })?;
        if let Some((writer, pieces)) = writer.zip(relayed.pieces.as_mut()) {
            writer.finish(pieces);
        }
        self.transactions.push(relayed);
        self.bytes += entry.length;
        if self.bytes < SEGMENT_BYTES { Ok(()) } else { self.end_segment(take) }
    }

    /// Passes on the remaining rows. The last one starts the applier, which skips these databases.
    pub fn finish(mut self, skipped: BTreeSet<String>, take: TakeRow<'_>) -> Done {
        self.end_segment(take)?;
        let applier = Role { run: Some(1), fault: None };
        let mut config = Config { epoch: EPOCH, applier, ..Config::default() };
        config.source.authors.insert(UNKNOWN_AUTHOR.into());
        config.source.filter.ignored_databases = skipped;
        take(CONFIG.into(), crate::encode(&config))
    }

    fn end_segment(&mut self, take: TakeRow<'_>) -> Done {
        if self.transactions.is_empty() {
            return Ok(());
        }
        let rows = relay::rows((EPOCH, self.segment), 0, &self.transactions);
        *self = Replay { segment: self.segment + 1, ..Replay::default() };
        rows.into_iter().try_for_each(|(key, value)| take(key, value))
    }
}

/// A transaction's definition with its default database, if it has one, and for each table a text
/// such as `shop.orders: 2 inserted, 1 deleted`.
pub fn summarize(
    entry: &FeedEntry,
    rows: Scan<'_>,
) -> Result<(Option<String>, Vec<String>), Failed> {
    let (mut definition, mut shape) = (None, None);
    let mut counts = BTreeMap::<String, [u64; 3]>::new();
    each_event(entry, rows, &mut |event| {
        if event.assertion().is_some() {
            return Ok(());
        }
        // The rows of a cascade count too.
        let event = event.unwrapped().map_err(damaged)?;
        if event.kind == event::TABLE_MAP {
            shape = Some(Shape::from_event(&event, false).map_err(damaged)?);
        } else if let Some(shape) = shape.as_ref().filter(|_| Rows::is_rows(event.kind)) {
            let name = format!("{}.{}", shape.name.database, shape.name.name);
            let [inserted, updated, deleted] = counts.entry(name).or_default();
            let changes = Rows::from_event(&event).map_err(damaged)?.decode_as(shape);
            for change in changes.map_err(|error| damaged(error.message))? {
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
        Ok(())
    })?;
    let describe = |(table, counts): (String, [u64; 3])| {
        let kinds = counts.into_iter().zip(["inserted", "updated", "deleted"]);
        let kinds = kinds.filter(|it| it.0 > 0).map(|(count, kind)| format!("{count} {kind}"));
        format!("{table}: {}", Vec::from_iter(kinds).join(", "))
    };
    Ok((definition, counts.into_iter().map(describe).collect()))
}

fn each_event(entry: &FeedEntry, rows: Scan<'_>, take: &mut dyn FnMut(Event) -> Done) -> Done {
    let mut splitter = Splitter::default();
    entry.each_saved_part(rows, &mut |part| {
        splitter.add(&part).map_err(damaged)?.into_iter().try_for_each(&mut *take)
    })?;
    splitter.end().map_err(damaged)
}

fn damaged(why: impl std::fmt::Display) -> Failed {
    Failed::new(Exit::No, format!("the saved binlog cannot be read: {why}"))
}
