//! Deletes expired keys and sessions, and the pages of large values that are gone.
//!
//! The leader scans the indexes by time for rows that are due, and the page tombstones, and logs their
//! keys as a [`Command::Sweep`]. Every replica then deletes what they point at, if it has expired by the
//! entry's stamp, and deletes the index rows too. This is where page tombstones are collected; those of
//! leaderless buckets are in `leaderless/tombstones.rs`.
//!
//! A sweep may come late, twice or with stale rows, and still never deletes live data. The one exception
//! would be the orphan check of a value that has been renamed, which the leader leaves out.
//!
//! Expired hash fields lie in pages that a sweep cannot name in advance. The leader removes them with a
//! command that only it runs, and logs the changed rows. It folds the journals of large values likewise.

use super::Command;
use crate::changes::{Change, Changes, RowKey, Space};
use crate::executor::page;
use crate::keyspace::row::{
    self, LargeValue, ORPHAN_CHECK_MS, Row, TAG_EXPIRY, TAG_FIELD_EXPIRY, TAG_JOURNAL,
    TAG_ORPHAN_CHECK, TAG_PAGE_TOMBSTONE, TAG_SESSION_DUE,
};
use crate::keyspace::{Batch, Bucket, Op, Rows, events, session};
use crate::redis::hash::PURGE;
use crate::redis::{FOLD, PRUNE};
use crate::two_phase::{Bounds, position};
use base::checksum::hash64;
use base::{Bytes, KeyRange, Stamp};

/// Hash fields that one command removes at most: a few for each of [`crate::SWEEP_ROWS_MAX`]
/// hashes.
const PURGED_FIELDS_MAX: usize = 4096;

/// Where index rows lie that are past due at `now`.
pub(crate) fn spans(now: Stamp) -> Vec<(Space, KeyRange)> {
    let until = |tag: u8| {
        let mut end = vec![tag];
        end.extend((now.millis() + 1).to_be_bytes());
        (Space::SHARD, KeyRange { start: Bytes::from(vec![tag]), end: Some(end.into()) })
    };
    let all = |tag: u8| (Space::SHARD, KeyRange::of_prefix(&[tag]));
    let timed = [TAG_EXPIRY, TAG_SESSION_DUE, TAG_ORPHAN_CHECK].map(until);
    [&timed[..], &[all(TAG_PAGE_TOMBSTONE), until(TAG_FIELD_EXPIRY), all(TAG_JOURNAL)]].concat()
}

/// The commands that deal with these index rows. `bounds` are the shard's.
pub(crate) fn commands(mut index: Vec<Bytes>, bounds: Option<&Bounds>) -> Vec<Command> {
    let journals = index.extract_if(.., |row| row.first() == Some(&TAG_JOURNAL));
    let fold =
        |row: Bytes| Some((row::journal::of_index(&row)?.0, Op::Command(vec![FOLD.into(), row])));
    let ops = Vec::from_iter(journals.filter_map(fold));
    let folds = (!ops.is_empty()).then_some(Command::Kv(Batch { conditions: Vec::new(), ops }));
    deletion(index, bounds).into_iter().chain(folds).collect()
}

/// The command that deletes what these index rows point at, or one kind of them.
fn deletion(index: Vec<Bytes>, bounds: Option<&Bounds>) -> Option<Command> {
    let (mut hashes, mut others) = (Vec::new(), Vec::new());
    for due in index {
        let hash = row::of_field_expiry_index(&due);
        let hash = hash.filter(|(_, bucket, key)| is_own(*bucket, key, bounds));
        match hash {
            Some(hash) => hashes.push(hash),
            None => others.push(due),
        }
    }
    // Neither kind may starve the other. Whichever is chosen, the next choice has another seed.
    let takes_hashes = match (hashes.first(), others.first()) {
        (None, None) => return None,
        (Some((due_ms, ..)), Some(other)) => hash64(other, *due_ms) & 1 == 0,
        (hash, _) => hash.is_some(),
    };
    if !takes_hashes {
        return Some(Command::Sweep { index: others });
    }
    let count = Bytes::from((PURGED_FIELDS_MAX / hashes.len()).to_string());
    let ops = hashes.into_iter().map(|(due_ms, bucket, key)| {
        (bucket, Op::Command(vec![PURGE.into(), key, due_ms.to_string().into(), count.clone()]))
    });
    Some(Command::Kv(Batch { conditions: Vec::new(), ops: ops.collect() }))
}

/// The command that removes the stale ones among these rows of the expiry index.
pub(crate) fn pruning(mut index: Vec<Bytes>, bounds: Option<&Bounds>) -> Option<Command> {
    let of = |row: &Bytes| row::of_expiry_index(row).ok();
    index.retain(|row| of(row).is_some_and(|(_, bucket, key)| is_own(bucket, &key, bounds)));
    let (_, bucket, _) = of(index.first()?)?;
    index.insert(0, PRUNE.into());
    Some(Command::Kv(Batch::one(bucket, Op::Command(index))))
}

/// Whether the shard has a key. What a split has left behind is only deleted, by a plain sweep.
fn is_own(bucket: Bucket, key: &[u8], bounds: Option<&Bounds>) -> bool {
    let position = position(&row::place(bucket, key));
    position.zip(bounds).is_none_or(|(at, bounds)| bounds.around(&at).is_some())
}

/// The row that an index row points at.
pub(crate) fn reads(index: &Bytes) -> Option<RowKey> {
    match index.first() {
        Some(&TAG_SESSION_DUE) => session::sweep_reads(index),
        Some(&TAG_PAGE_TOMBSTONE) => row::of_page_tombstone(index)
            .ok()
            .map(|(bucket, value_id, page)| row::page(bucket, value_id, page)),
        Some(&TAG_ORPHAN_CHECK) => {
            row::of_orphan_check(index).ok().map(|(_, bucket, _, key)| row::place(bucket, &key))
        }
        Some(&TAG_FIELD_EXPIRY) => None,
        _ => row::of_expiry_index(index).ok().map(|(_, bucket, key)| row::place(bucket, &key)),
    }
}

/// Removes the index row and what it points at, as far as they are past due.
pub(crate) fn apply(stamp: Stamp, index: &Bytes, rows: &dyn Rows, changes: &mut Changes) {
    match index.first() {
        Some(&TAG_SESSION_DUE) => return session::sweep(stamp, index, rows, changes),
        Some(&TAG_PAGE_TOMBSTONE) => return sweep_page(index, rows, changes),
        Some(&TAG_ORPHAN_CHECK) => return check_orphan(stamp, index, rows, changes),
        Some(&TAG_FIELD_EXPIRY) => {
            return changes
                .push(Change::Delete(RowKey { space: Space::SHARD, key: index.clone() }));
        }
        _ => {}
    }
    let Ok((end, bucket, key)) = row::of_expiry_index(index) else { return };
    if end > stamp.millis() {
        return;
    }
    changes.push(Change::Delete(RowKey { space: Space::SHARD, key: index.clone() }));
    let at = row::place(bucket, &key);
    let row = rows.get(&at).map(|bytes| Row::of_table(&at, bytes));
    if let Some(row) = row.filter(|row| !row.live(stamp)) {
        // A key that was written several times has several index rows, perhaps in one command.
        let deletion = Change::Delete(at);
        let is_news = rows.events().any() && !changes.contains(&deletion);
        changes.push(deletion);
        if is_news {
            events::publish_expiry(rows.events(), stamp, ((bucket, &key), &row), changes);
        }
        if let Some(LargeValue { value_id, .. }) = LargeValue::of(&row) {
            changes.extend([0, 1].map(|root| put(row::page_tombstone(bucket, value_id, root))));
        }
    }
}

fn put(at: RowKey) -> Change {
    Change::Put(at, Bytes::new())
}

/// Deletes a page and, if they are leaves, those below it; others get tombstones of their own.
fn sweep_page(page_tombstone: &Bytes, rows: &dyn Rows, changes: &mut Changes) {
    let Ok((bucket, value_id, page)) = row::of_page_tombstone(page_tombstone) else { return };
    changes.push(Change::Delete(RowKey { space: Space::SHARD, key: page_tombstone.clone() }));
    let at = row::page(bucket, value_id, page);
    let Some(page) = rows.get(&at) else { return };
    changes.push(Change::Delete(at));
    let Some((below, leaves)) = page::below(page) else { return };
    changes.extend(below.into_iter().map(|page| match leaves {
        true => Change::Delete(row::page(bucket, value_id, page)),
        false => put(row::page_tombstone(bucket, value_id, page)),
    }));
}

/// Looks whether a key still has its large value: if so, again later; if not, that is deleted.
fn check_orphan(stamp: Stamp, index: &Bytes, rows: &dyn Rows, changes: &mut Changes) {
    let Ok((when_ms, bucket, value_id, key)) = row::of_orphan_check(index) else { return };
    if when_ms > stamp.millis() {
        return;
    }
    changes.push(Change::Delete(RowKey { space: Space::SHARD, key: index.clone() }));
    let at = row::place(bucket, &key);
    let row = rows.get(&at).map(|bytes| Row::of_table(&at, bytes));
    // One that has ended goes by its expiry, perhaps in this very sweep.
    let row = row.filter(|row| row.live(stamp));
    match row.filter(|row| LargeValue::of(row).is_some_and(|large| large.value_id == value_id)) {
        Some(row) => {
            let again_ms = stamp.millis() + ORPHAN_CHECK_MS;
            changes.push(Change::Put(at, LargeValue::check_at(&row, again_ms).encode()));
            changes.push(put(row::orphan_check(again_ms, bucket, value_id, &key)));
        }
        None => changes.extend([0, 1].map(|root| put(row::page_tombstone(bucket, value_id, root)))),
    }
}
