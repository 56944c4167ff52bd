//! `archive list --transactions` and `archive restore --before`.
//!
//! A service keeps its recent transactions among its rows, so every point has those of the days
//! before it. A restore begins with an older point, and lets a temporary node apply the rest.

use super::catalog::{Name, Stream};
use super::layers::Merge;
use super::store::{Archive, State};
use super::{shards, show_time};
use crate::backup::file::{Key, STRING};
use crate::backup::keys::{self, Block};
use crate::backup::snapshot_read::place;
use crate::backup::{Writing, buckets};
use base::Bytes;
use client::{Client, Options};
use cmdline::Done;
use kit::cli::report::{Exit, Failed, list as put_line, put, say};
use kit::extract::TemporaryNode;
use kit::handle::db::Bucket;
use std::ops::Range;

/// How far back a list goes by default.
const LISTED_MS: u64 = 3_600_000;
/// How many of the tables whose changes the log lacks are named.
const NAMED_MAX: usize = 20;

/// Takes a key and its value.
pub type TakeRow<'a> = &'a mut dyn FnMut(Bytes, Bytes) -> Done;
/// Passes on the rows that a point has from one key to before another, in order.
pub type Scan<'a> = &'a dyn Fn(&[u8], &[u8], TakeRow<'_>) -> Done;
/// Takes a transaction's number, its time in milliseconds since the Unix epoch, and a summary.
pub type TakeTransaction<'a> = &'a mut dyn FnMut(u64, u64, String) -> Done;
/// Names what has changed without the log between the first point and the end of some transactions of
/// the second, if that may concern the thing with this name.
pub type FindUnlogged = fn((Scan<'_>, Scan<'_>), Range<u64>, &str) -> Result<Vec<String>, Failed>;
/// Passes on the rows that make a node with the first point apply some transactions of the second, at
/// least to the thing with this name.
pub type MakeReplay = fn((Scan<'_>, Scan<'_>), Range<u64>, &str, TakeRow<'_>) -> Done;

/// A service's log of transactions, which are numbered from 1 in the order of their commits.
#[derive(Clone, Copy, Debug)]
pub struct TransactionLog {
    /// The [kind of things](kit::extract::Kind::name) that they change.
    pub kind: &'static str,
    /// The bucket that has the log.
    pub bucket: &'static Bucket,
    /// The number of a point's last transaction, or 0.
    pub last: fn(Scan<'_>) -> Result<u64, Failed>,
    /// Passes on those of some transactions that a point's log has.
    pub list: fn(Scan<'_>, Range<u64>, TakeTransaction<'_>) -> Done,
    /// Whether the first point has exactly the transactions up to its last one, and the log of the
    /// second goes on from there.
    pub is_continued_by: fn(Scan<'_>, Scan<'_>) -> Result<bool, Failed>,
    /// What the log lacks.
    pub unlogged: FindUnlogged,
    /// The bucket of the rows that make a node apply transactions.
    pub replay_bucket: &'static Bucket,
    /// Passes on those rows.
    pub replay: MakeReplay,
    /// Waits until the node has applied them, up to the one with this number.
    pub await_replay: fn(&TemporaryNode, u64) -> Done,
}

/// The transactions that lead from a point to just before another one.
pub struct Replay<'a> {
    archive: &'a Archive,
    log: &'a TransactionLog,
    /// The point whose log has them.
    later: State,
    numbers: Range<u64>,
}

/// Prints the transactions of a point's log since a time, if their summaries have a text.
pub fn list(
    (archive, log): (&Archive, &TransactionLog),
    state: &State,
    since_ms: Option<u64>,
    text: &str,
) -> Done {
    let since_ms = since_ms.unwrap_or(state.point.ended_ms.saturating_sub(LISTED_MS));
    let last = |state: &State| with_rows(archive, state, log.bucket, log.last);
    let first = archive.try_find(since_ms)?.as_ref().map(last).transpose()?.unwrap_or(0) + 1;
    let (numbers, text, mut count) = (first..last(state)? + 1, plain(text), 0);
    let mut show = |number: u64, time_ms: u64, summary: String| {
        if time_ms < since_ms || !mentions(&plain(&summary), &text) {
            return Ok(());
        }
        count += 1;
        put_line(&format!("{number:<9} {}  {summary}", show_time(time_ms)))
    };
    with_rows(archive, state, log.bucket, |rows| (log.list)(rows, numbers, &mut show))?;
    let [since, until] = [since_ms, state.point.ended_ms].map(show_time);
    say(&format!("{count} transactions from {since} to {until}; --since and --time choose others"));
    Ok(())
}

/// A statement may name the table `shop.orders` without its database, or drop all of that.
fn mentions(summary: &str, text: &str) -> bool {
    let words = Vec::from_iter(summary.split([' ', ';', ',', '(']).filter(|it| !it.is_empty()));
    summary.contains(text)
        || text.split_once('.').is_some_and(|(database, table)| {
            let drops = |kind| words.windows(2).any(|pair| pair == ["drop", kind]);
            words.starts_with(&["use", database]) && words[2..].contains(&table)
                || (drops("database") || drops("schema")) && words.last() == Some(&database)
        })
}

/// A text as it is searched. Statements have their names in backticks or without.
fn plain(text: &str) -> String {
    text.to_lowercase().replace('`', "")
}

impl<'a> Replay<'a> {
    /// Finds a transaction in the log of a point. Returns the point to begin with, too.
    pub fn before(
        (archive, log): (&'a Archive, &'a TransactionLog),
        later: State,
        number: u64,
    ) -> Result<(State, Replay<'a>), Failed> {
        let time_ms = find((archive, log), &later, number)?;
        let mut candidate = archive.try_find(time_ms.min(later.point.ended_ms))?;
        while let Some(base) = candidate {
            let first = with_rows(archive, &base, log.bucket, log.last)? + 1;
            let is_continued = |rows: Scan| {
                with_rows(archive, &later, log.bucket, |later| (log.is_continued_by)(rows, later))
            };
            if first <= number && with_rows(archive, &base, log.bucket, is_continued)? {
                return Ok((base, Replay { archive, log, later, numbers: first..number }));
            }
            candidate = archive.try_find(base.point.ended_ms.saturating_sub(1))?;
        }
        Err(Failed::new(Exit::No, format!("the archive has no point before transaction {number}"))
            .line("note", "a point within an index build or a large transaction does not count"))
    }

    /// Fails unless the transactions are all that has happened to the thing with this name since the
    /// first point.
    pub fn check_complete(&self, base: &State, name: &str) -> Done {
        let Replay { archive, log, later, numbers } = self;
        let changed = with_rows(archive, base, log.bucket, |rows| {
            let find = |later: Scan| (log.unlogged)((rows, later), numbers.clone(), name);
            with_rows(archive, later, log.bucket, find)
        })?;
        if changed.is_empty() {
            return Ok(());
        }
        let what = format!(
            "the binlog cannot lead from the point of {} to transaction {}, because it lacks the \
             changes of a session with sql_log_bin = 0",
            show_time(base.point.ended_ms),
            numbers.end
        );
        let add = |failed: Failed, name: &String| failed.line("changed", name);
        let failed = changed.iter().take(NAMED_MAX).fold(Failed::new(Exit::No, what), add);
        Err(self.with_times(base, failed)?)
    }

    /// Adds to a failure the points on both sides of the transaction, which need no log.
    fn with_times(&self, base: &State, failed: Failed) -> Result<Failed, Failed> {
        let Replay { archive, log, later, numbers } = self;
        let (mut before, mut after) = (base.point.ended_ms, later.point.ended_ms);
        for number in base.point.number + 1..later.point.number {
            let next = archive.state(number)?;
            if with_rows(archive, &next, log.bucket, log.last)? >= numbers.end {
                after = next.point.ended_ms;
                break;
            }
            before = next.point.ended_ms;
        }
        let [before, after] = [before, after].map(show_time);
        Ok(failed
            .help(format!(
                "in place of --before, restore the last point before it with --time {before}"
            ))
            .help(format!("or the first point after it with --time {after}")))
    }

    /// Makes a node that has the first point apply the transactions to the thing with this name. The
    /// options lead to the node.
    pub fn run(&self, base: &State, name: &str, node: &TemporaryNode, options: Options) -> Done {
        let Replay { archive, log, later, numbers } = self;
        if numbers.is_empty() {
            return Ok(());
        }
        say(&format!("applying the transactions {} to {}", numbers.start, numbers.end - 1));
        let bucket = buckets::of_service(log.replay_bucket.name());
        buckets::make(&mut Client::new(options.clone()), &bucket)?;
        let (number, mut writing, mut block) =
            (bucket.number, Writing::new(options), Block::default());
        writing.buckets.insert(number, bucket);
        let mut store = |full: Option<Vec<Key>>| {
            full.map_or(Ok(()), |full| keys::load(&mut writing, number, full))
        };
        let mut take = |key: Bytes, value: Bytes| {
            store(block.push(Key { key, kind: STRING, ends_at_ms: None, value }))
        };
        with_rows(archive, base, log.bucket, |rows| {
            let make = |later: Scan| (log.replay)((rows, later), numbers.clone(), name, &mut take);
            with_rows(archive, later, log.bucket, make)
        })?;
        store(block.take())?;
        (log.await_replay)(node, numbers.end - 1).or_else(|it| Err(self.with_times(base, it)?))
    }
}

/// Says which transaction has this number, and returns its time.
fn find(
    (archive, log): (&Archive, &TransactionLog),
    state: &State,
    number: u64,
) -> Result<u64, Failed> {
    let (last, time) =
        (with_rows(archive, state, log.bucket, log.last)?, show_time(state.point.ended_ms));
    if number > last {
        let what = format!("the point of {time} ends with transaction {last}, before {number}");
        return Err(
            Failed::new(Exit::No, what).help("wait for the next point, or leave --time out")
        );
    }
    let mut found = None;
    let mut keep = |_: u64, time_ms: u64, summary: String| {
        found = Some((time_ms, summary));
        Ok(())
    };
    with_rows(archive, state, log.bucket, |rows| (log.list)(rows, number..number + 1, &mut keep))?;
    let (time_ms, summary) = found.ok_or_else(|| {
        Failed::new(Exit::No, format!("transaction {number} had expired at the point of {time}"))
            .help("add --time with a time shortly after it")
    })?;
    put(&format!("stopping before transaction {number} of {}: {summary}", show_time(time_ms)))?;
    Ok(time_ms)
}

fn with_rows<T>(
    archive: &Archive,
    state: &State,
    bucket: &Bucket,
    read: impl FnOnce(Scan<'_>) -> Result<T, Failed>,
) -> Result<T, Failed> {
    let found = state.point.buckets.iter().find(|known| known.name == bucket.name());
    read(&|from: &[u8], until: &[u8], take: TakeRow<'_>| {
        found.map_or(Ok(()), |bucket| scan(archive, state, bucket.number, from..until, take))
    })
}

/// Reads only the shards that have keys in the range. Those of a split may overlap.
fn scan(
    archive: &Archive,
    state: &State,
    database: u32,
    keys: Range<&[u8]>,
    take: TakeRow<'_>,
) -> Done {
    let place = |key: &[u8]| place(database as u16, key);
    let (from, until) = (place(keys.start), place(keys.end));
    let names = Name::Keys { database, shard: 0 }..=Name::Keys { database, shard: u64::MAX };
    let mut waiting = Vec::<(Bytes, &Stream)>::new();
    for (_, stream) in state.catalog.range(names) {
        let hull = shards::hull(stream).filter(|it| *it.start() < until && from <= *it.end());
        waiting.extend(hull.map(|hull| (hull.start().clone(), &**stream)));
    }
    waiting.sort_by(|a, b| b.0.cmp(&a.0));
    let mut open = Vec::<(Key, Merge)>::new();
    loop {
        open.sort_by(|a, b| b.0.key.cmp(&a.0.key));
        let is_next = |start: &Bytes| open.last().is_none_or(|it| *start <= place(&it.0.key));
        let mut merge = if let Some((_, stream)) = waiting.pop_if(|it| is_next(&it.0)) {
            Merge::near(archive, database, &stream.segments, &from)
        } else if let Some((key, merge)) = open.pop().filter(|it| it.0.key[..] < *keys.end) {
            if key.kind == STRING && key.key[..] >= *keys.start {
                take(key.key, key.value)?;
            }
            merge
        } else {
            return Ok(());
        };
        open.extend(merge.next()?.map(|key| (key, merge)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_is_found_in_statements_that_do_not_name_it_in_full() {
        let found = ["use shop; drop table orders", "drop database if exists shop"];
        assert!(found.iter().all(|summary| mentions(summary, "shop.orders")));
        assert!(!mentions("use other; drop table orders", "shop.orders"));
    }
}
