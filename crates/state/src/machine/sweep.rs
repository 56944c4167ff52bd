//! Removing what is past due, and the pages of large values that are gone.
//!
//! Nothing goes by itself: the leader looks at the beginning of the indexes by time (keys with an
//! expiry, sessions, large values to look at), which hold only rows past due, and at the graves of
//! pages, and logs their keys as a
//! [`Command::Sweep`](super::Command::Sweep). Every replica then removes what the index rows point
//! at, if it is past due by the entry's stamp, and the index rows with it. A sweep may come late,
//! twice, or with rows that are stale by now: it never removes what is still alive. But a look at a
//! large value must still be there when its sweep is applied, which the leader sees to.
//!
//! Hash fields that have expired lie in pages, which a sweep cannot name beforehand. The leader
//! removes them with a command that only it runs, and the log gets the rows that changed.

use super::Command;
use crate::changes::{Change, Changes, RowKey, Space};
use crate::executor::page;
use crate::keyspace::row::trailer::Trailer;
use crate::keyspace::row::{
    self, LOOK_MS, Large, Row, TAG_EXPIRY, TAG_FIELD_EXPIRY, TAG_GRAVE, TAG_LOOK, TAG_SESSION_DUE,
};
use crate::keyspace::{Batch, Op, Rows, channel, session};
use crate::redis::hash::PURGE;
use crate::two_phase::{Bounds, position};
use base::checksum::hash64;
use base::key::prefix_end;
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
    let graves = KeyRange { start: Bytes::from(vec![TAG_GRAVE]), end: prefix_end(&[TAG_GRAVE]) };
    let (graves, fields) = ((Space::SHARD, graves), until(TAG_FIELD_EXPIRY));
    vec![until(TAG_EXPIRY), until(TAG_SESSION_DUE), until(TAG_LOOK), graves, fields]
}

/// The command that deals with these index rows, or with one kind of them. `bounds` are the
/// shard's.
pub(crate) fn command(index: Vec<Bytes>, bounds: Option<&Bounds>) -> Option<Command> {
    let (mut hashes, mut others) = (Vec::new(), Vec::new());
    for due in index {
        let hash = row::of_field_expiry_index(&due).filter(|(_, bucket, key)| {
            // What a split has left behind is only deleted, by a plain sweep.
            let position = position(&row::place(*bucket, key));
            position.zip(bounds).is_none_or(|(at, bounds)| bounds.around(&at).is_some())
        });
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

/// The row that an index row points at.
pub(crate) fn reads(index: &Bytes) -> Option<RowKey> {
    match index.first() {
        Some(&TAG_SESSION_DUE) => session::sweep_reads(index),
        Some(&TAG_GRAVE) => {
            row::of_grave(index).ok().map(|(bucket, home, page)| row::page(bucket, home, page))
        }
        Some(&TAG_LOOK) => {
            row::of_look(index).ok().map(|(_, bucket, _, key)| row::place(bucket, &key))
        }
        Some(&TAG_FIELD_EXPIRY) => None,
        _ => row::of_expiry_index(index).ok().map(|(_, bucket, key)| row::place(bucket, &key)),
    }
}

/// Removes the index row and what it points at, as far as they are past due.
pub(crate) fn apply(stamp: Stamp, index: &Bytes, rows: &dyn Rows, changes: &mut Changes) {
    match index.first() {
        Some(&TAG_SESSION_DUE) => return session::sweep(stamp, index, rows, changes),
        Some(&TAG_GRAVE) => return sweep_grave(index, rows, changes),
        Some(&TAG_LOOK) => return look(stamp, index, rows, changes),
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
        changes.push(Change::Delete(at));
        let by_fields = Trailer::of(row.kind, &row.value).is_some_and(|it| it.key_ms != Some(end));
        let names: &[_] =
            if by_fields { &[(b'h', "hexpired"), (b'g', "del")] } else { &[(b'x', "expired")] };
        let told =
            |(letter, name): &(u8, &'static str)| rows.events().told(*letter, name, (bucket, &key));
        for (channel, text) in names.iter().flat_map(told) {
            let place = channel::place(stamp, changes.len() as u64, false, &channel);
            changes.push(Change::Put(place, text));
        }
        if let Some(Large { home, .. }) = Large::of(&row) {
            changes.extend([0, 1].map(|root| put(row::grave(bucket, home, root))));
        }
    }
}

fn put(at: RowKey) -> Change {
    Change::Put(at, Bytes::new())
}

/// Deletes a page and, if they are leaves, those below it; others get graves of their own.
fn sweep_grave(grave: &Bytes, rows: &dyn Rows, changes: &mut Changes) {
    let Ok((bucket, home, page)) = row::of_grave(grave) else { return };
    changes.push(Change::Delete(RowKey { space: Space::SHARD, key: grave.clone() }));
    let at = row::page(bucket, home, page);
    let Some(page) = rows.get(&at) else { return };
    changes.push(Change::Delete(at));
    let Some((below, leaves)) = page::below(page) else { return };
    changes.extend(below.into_iter().map(|page| match leaves {
        true => Change::Delete(row::page(bucket, home, page)),
        false => put(row::grave(bucket, home, page)),
    }));
}

/// Looks whether a key still has its large value: if so, again later; if not, that is deleted.
fn look(stamp: Stamp, index: &Bytes, rows: &dyn Rows, changes: &mut Changes) {
    let Ok((when_ms, bucket, home, key)) = row::of_look(index) else { return };
    if when_ms > stamp.millis() {
        return;
    }
    changes.push(Change::Delete(RowKey { space: Space::SHARD, key: index.clone() }));
    let at = row::place(bucket, &key);
    let row = rows.get(&at).map(|bytes| Row::of_table(&at, bytes));
    // One that has ended goes by its expiry, perhaps in this very sweep.
    let row = row.filter(|row| row.live(stamp));
    match row.filter(|row| Large::of(row).is_some_and(|large| large.home == home)) {
        Some(row) => {
            let again_ms = stamp.millis() + LOOK_MS;
            changes.push(Change::Put(at, Large::look_at(&row, again_ms).encode()));
            changes.push(put(row::look(again_ms, bucket, home, &key)));
        }
        None => changes.extend([0, 1].map(|root| put(row::grave(bucket, home, root)))),
    }
}
