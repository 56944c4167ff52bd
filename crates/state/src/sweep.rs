//! Removing what is past due, and the pages of large values that are gone.
//!
//! Nothing goes by itself: the leader looks at the beginning of the indexes by time (keys with an
//! expiry, sessions, large values to look at), which hold only rows past due, and at the graves of
//! pages, and logs their keys as a
//! [`Command::Sweep`](crate::Command::Sweep). Every replica then removes what the index rows point
//! at, if it is past due by the entry's stamp, and the index rows with it. A sweep may come late,
//! twice, or with rows that are stale by now: it never removes what is still alive. But a look at a
//! large value must still be there when its sweep is applied, which the leader sees to.

use crate::redis::collection::{LOOK_MS, Large};
use crate::redis::page;
use crate::row::{self, Row, TAG_EXPIRY, TAG_GRAVE, TAG_LOOK, TAG_SESSION_DUE};
use crate::{Change, Changes, RowKey, Rows, Space, channel, session};
use base::key::prefix_end;
use base::{Bytes, KeyRange, Stamp};

/// Where index rows lie that are past due at `now`.
pub(crate) fn spans(now: Stamp) -> Vec<(Space, KeyRange)> {
    let until = |tag: u8| {
        let mut end = vec![tag];
        end.extend((now.millis() + 1).to_be_bytes());
        (Space::SHARD, KeyRange { start: Bytes::from(vec![tag]), end: Some(end.into()) })
    };
    let graves = KeyRange { start: Bytes::from(vec![TAG_GRAVE]), end: prefix_end(&[TAG_GRAVE]) };
    vec![until(TAG_EXPIRY), until(TAG_SESSION_DUE), until(TAG_LOOK), (Space::SHARD, graves)]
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
        _ => row::of_expiry_index(index).ok().map(|(_, bucket, key)| row::place(bucket, &key)),
    }
}

/// Removes the index row and what it points at, as far as they are past due.
pub(crate) fn apply(stamp: Stamp, index: &Bytes, rows: &dyn Rows, changes: &mut Changes) {
    match index.first() {
        Some(&TAG_SESSION_DUE) => return session::sweep(stamp, index, rows, changes),
        Some(&TAG_GRAVE) => return sweep_grave(index, rows, changes),
        Some(&TAG_LOOK) => return look(stamp, index, rows, changes),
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
        for (channel, text) in rows.events().told(b'x', "expired", (bucket, &key)) {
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
