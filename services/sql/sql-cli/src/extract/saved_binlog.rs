//! The binlog in a point of an archive, for `archive list --transactions` and `restore --before`.

pub(super) use sql_replication::replica::replay::UNKNOWN_AUTHOR;

use super::{Name, connect, unreadable};
use bytes::Bytes;
use kit::cli::report::{Exit, Failed, say};
use kit::extract::TemporaryNode;
use kit::handle::db::Bucket;
use mysql::prelude::Queryable;
use sql_ddl::replica_safety::repeat::ROWS_FOLLOW;
use sql_engine::binlog::gaps::Unlogged;
use sql_engine::catalog::stored;
use sql_engine::redaction::without_passwords;
use sql_engine::text::hex;
use sql_replication::replica::replay::{Replay, summarize};
use sql_store::{FeedEntry, Snapshot};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

/// The kind of things that its transactions change.
pub const KIND: &str = super::KIND.name;
/// The bucket that has it.
pub const BUCKET: &Bucket = &sql_store::restore::BUCKET;
/// The bucket of the rows that [`replay`] makes.
pub const REPLAY_BUCKET: &Bucket = &sql_replication::replica::BUCKET;

/// How much of a definition a summary shows.
const STATEMENT_CHARACTERS: usize = 300;
const POLL: Duration = Duration::from_millis(100);

type Done = Result<(), Failed>;
type TakeRow<'a> = &'a mut dyn FnMut(Bytes, Bytes) -> Done;
/// Passes on a point's rows from one key to before another, in order.
type Scan<'a> = &'a dyn Fn(&[u8], &[u8], TakeRow<'_>) -> Done;

/// The number of a point's last transaction, or 0.
pub fn last(rows: Scan<'_>) -> Result<u64, Failed> {
    Ok(Snapshot::of_saved(rows)?.0.feed_sequence)
}

/// Passes on the number, the time in milliseconds and a summary of each of these transactions.
pub fn list(
    rows: Scan<'_>,
    numbers: Range<u64>,
    take: &mut dyn FnMut(u64, u64, String) -> Done,
) -> Done {
    FeedEntry::each_saved(rows, numbers, &mut |entry| {
        let (definition, tables) = summarize(&entry, rows)?;
        let shorten = |text: String| {
            let text = Vec::from_iter(without_passwords(text).split_whitespace()).join(" ");
            String::from_iter(text.chars().take(STATEMENT_CHARACTERS))
        };
        let summary = Vec::from_iter(definition.map(shorten).into_iter().chain(tables)).join("; ");
        let summary = summary.replace(char::is_control, "?");
        take(entry.sequence, entry.time.as_millis() as u64, summary)
    })
}

/// Whether a point has exactly its numbered transactions, and a later binlog goes on from there. One
/// of a cluster that has gone back in between does not.
pub fn is_continued_by(rows: Scan<'_>, later: Scan<'_>) -> Result<bool, Failed> {
    let (state, is_exact) = Snapshot::of_saved(rows)?;
    let (next, mut offset) = (state.feed_sequence + 1, None);
    FeedEntry::each_saved(later, next..next + 1, &mut |entry| {
        offset = Some(entry.offset);
        Ok(())
    })?;
    Ok(offset.ok_or_else(|| expired(next))? == state.feed_bytes && is_exact && !is_altering(rows)?)
}

/// Whether a point has a part of a statement that a restored node would finish by itself, although
/// the later binlog has it too.
fn is_altering(rows: Scan<'_>) -> Result<bool, Failed> {
    Ok(Snapshot::saved_values(rows, stored::ENTRIES)?.iter().any(|it| stored::is_unfinished(it)))
}

/// Names what has changed without the binlog between a point and the end of these transactions, if
/// that may concern the database or the table with this name.
pub fn unlogged(
    (rows, later): (Scan<'_>, Scan<'_>),
    numbers: Range<u64>,
    name: &str,
) -> Result<Vec<String>, Failed> {
    let (wanted, mut changed) = (Name::parse(name)?, gaps((rows, later), numbers.end)?);
    changed.retain(|it| it.database == wanted.database);
    let is_wanted = |Unlogged { object, .. }: &Unlogged| {
        object.is_none() || wanted.table.is_none() || *object == wanted.table
    };
    let (mut found, mut others): (Vec<_>, Vec<_>) = changed.into_iter().partition(is_wanted);
    // A statement such as RENAME TABLE can bring the rows of another table into the wanted one.
    if !others.is_empty() {
        FeedEntry::each_saved(later, numbers, &mut |entry| {
            let text = summarize(&entry, later)?.0.unwrap_or_default();
            let is_named =
                |it: &mut Unlogged| it.object.as_ref().is_some_and(|it| names(&text, it));
            found.extend(others.extract_if(.., is_named));
            Ok(())
        })?;
    }
    let show = |Unlogged { database, object }| match object {
        Some(object) => format!("{database}.{object}"),
        None => format!("the database {database} or one of its stored programs"),
    };
    Ok(found.into_iter().map(show).collect())
}

/// What has changed without the binlog between a point and the transaction with this number.
fn gaps((rows, later): (Scan<'_>, Scan<'_>), before: u64) -> Result<BTreeSet<Unlogged>, Failed> {
    let (since, mut changed) = (Snapshot::of_saved(rows)?.0, BTreeSet::new());
    since.each_later_gap(later, before, &mut |gap| _ = changed.insert(Unlogged::of(&gap)))?;
    Ok(changed)
}

/// Whether a statement has this name as a whole word.
fn names(statement: &str, name: &str) -> bool {
    let is_in_word = |it: char| it.is_alphanumeric() || it == '_' || it == '$';
    statement.match_indices(name).any(|(at, _)| {
        !statement[..at].ends_with(is_in_word)
            && !statement[at + name.len()..].starts_with(is_in_word)
    })
}

/// Passes on the rows that make a node with the first point apply these transactions of the second.
///
/// The node skips the other databases that have changed without the binlog, since their events may
/// not fit their rows. As with any filter, it stops if a foreign key or a statement links one of them
/// with a database that it applies.
pub fn replay(
    (first, rows): (Scan<'_>, Scan<'_>),
    numbers: Range<u64>,
    name: &str,
    take: TakeRow<'_>,
) -> Done {
    check_outside_alter(rows, numbers.clone())?;
    let changed = gaps((first, rows), numbers.end)?;
    let mut skipped = BTreeSet::from_iter(changed.into_iter().map(|it| it.database));
    skipped.remove(&Name::parse(name)?.database);
    let (mut replay, mut next) = (Replay::default(), numbers.start);
    FeedEntry::each_saved(rows, numbers.clone(), &mut |entry| {
        if entry.sequence != next {
            return Err(expired(next));
        }
        next += 1;
        replay.add(&entry, rows, take)
    })?;
    if next != numbers.end {
        return Err(expired(next));
    }
    replay.finish(skipped, take)
}

/// A new column with a default such as `(UUID())` is logged as an ALTER TABLE, updates of the rows,
/// and another ALTER TABLE that sets the default. No client has seen the table in between.
fn check_outside_alter(rows: Scan<'_>, numbers: Range<u64>) -> Done {
    // For each of those statements: its number, and whether it is the first.
    let bounds = |numbers: Range<u64>| {
        let mut found = Vec::new();
        FeedEntry::each_saved(rows, numbers, &mut |entry| {
            let text = summarize(&entry, rows)?.0.unwrap_or_default();
            let is_first = text.as_bytes().ends_with(ROWS_FOLLOW);
            let is_last = text.contains("`.`") && text.contains("` SET DEFAULT (");
            found.extend((is_first || is_last).then_some((entry.sequence, is_first)));
            Ok(())
        })?;
        Ok::<_, Failed>(found)
    };
    if let Some((first, true)) = bounds(numbers.clone())?.pop()
        && let Some((last, false)) = bounds(numbers.end..u64::MAX)?.first()
    {
        let what =
            format!("the transactions {first} to {last} include the parts of one ALTER TABLE");
        return Err(Failed::new(Exit::Usage, what)
            .help(format!("use --before {first} or --before {}", last + 1)));
    }
    Ok(())
}

/// Waits until a node has applied all transactions up to the one with this number.
pub fn await_replay(node: &TemporaryNode, last: u64) -> Done {
    let (mut saved, mut reported) = (connect(node).map_err(unreadable)?, Instant::now());
    // The binlog has a prepared transaction at its commit, and the applier would wait for its locks.
    let prepared: Vec<(u64, usize, usize, Vec<u8>)> =
        saved.query("XA RECOVER").map_err(unreadable)?;
    for (format, length, _, id) in prepared {
        let (global, branch) = id.split_at(length.min(id.len()));
        let [global, branch] = [global, branch].map(|part| hex(part).split_off(2));
        let rollback = format!("XA ROLLBACK X'{global}', X'{branch}', {format}");
        saved.query_drop(rollback).map_err(unreadable)?;
    }
    loop {
        let status: Option<mysql::Row> =
            saved.query_first("SHOW REPLICA STATUS").map_err(unreadable)?;
        let field = |name: &str| {
            status.as_ref().and_then(|row| row.get::<String, _>(name)).unwrap_or_default()
        };
        let applied = field("Exec_Source_Log_Pos");
        if applied == last.to_string() {
            return Ok(());
        } else if field("Replica_SQL_Running") != "Yes" {
            return Err(Failed::new(Exit::No, "the saved binlog cannot be applied")
                .line("cause", field("Last_SQL_Error")));
        } else if reported.elapsed() > super::REPORT_AFTER {
            say(&format!("at transaction {applied} of {last}"));
            reported = Instant::now();
        }
        std::thread::sleep(POLL);
    }
}

fn expired(number: u64) -> Failed {
    Failed::new(Exit::No, format!("the point's binlog no longer has transaction {number}"))
        .help("add --time with a time shortly after the transaction")
}
