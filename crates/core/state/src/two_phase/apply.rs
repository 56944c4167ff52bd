//! What each step does to the rows of a participant.
//!
//! `Prepare` writes a prepare record, and `Commit` writes the coordinator shard's own changes with the
//! commit record. `Resolve` is where a prepare record is resolved: its changes are applied if the
//! transaction committed, and the record is deleted either way. A transaction without a commit
//! record has aborted (presumed abort). The node has checked the transaction's
//! key locks before it calls this (`node/replica/kv/participant.rs`).

use super::bounds::Bounds;
use super::place::{FORMAT, PrepareRecord, TAG_COMMIT, TAG_PREPARE, encode_keys, place};
use super::{Shortage, Step, Vote};
use crate::changes::{Change, Changes, RowKey};
use crate::keyspace::computed::RowChange;
use crate::keyspace::row::{Owner, Row};
use crate::keyspace::{Rows, computed, events, row, rows::read};
use crate::kv::pack::encode_range;
use base::codec::Writer;
use base::{KeyRange, Stamp};

/// Applies a step of a transaction that has the locks it needs.
pub(crate) fn apply(stamp: Stamp, step: &Step, rows: &dyn Rows, changes: &mut Changes) -> Vote {
    let mut vote = Vote::Yes;
    match step {
        Step::Lock { rows: wanted, .. } => {
            let live = |at: &RowKey| match Shortage::bucket_of(at) {
                Some(bucket) => Shortage::row(rows, bucket),
                None => rows.get(at).filter(|row| !row::has_ended(at, row, stamp)),
            };
            vote = Vote::Locked { at: stamp, rows: wanted.iter().map(live).collect() };
        }
        Step::Guard { prefix, after, .. } => {
            let has_changed = rows.changed(row::space(prefix.bucket), &prefix.start, *after);
            vote = Vote::Guarded { at: stamp, has_changed, bounds: rows.get(&Bounds::at()) };
        }
        Step::Prepare { name, coordinator, reads, changes: prepared_ids, takes } => {
            let mut out = Writer::new();
            out.u8(FORMAT);
            out.u64(coordinator.0);
            out.option(takes.as_ref(), |out, takes| encode_range(takes, out));
            encode_keys(reads, &mut out);
            computed::encode(prepared_ids, &mut out);
            changes.push(Change::Put(place(TAG_PREPARE, *name), out.finish()));
        }
        Step::Fill { changes: wanted, .. } => computed::apply(wanted, rows, changes),
        Step::Commit { name, changes: wanted, others, gives, .. } => {
            publish_expiries(stamp, wanted, rows, changes);
            computed::apply(wanted, rows, changes);
            if let Some(gone) = gives {
                let mut bounds =
                    Bounds::read(rows).unwrap_or_else(|| Bounds(vec![KeyRange::all()]));
                bounds.give(gone);
                changes.push(bounds.put());
            }
            if !others.is_empty() {
                let mut out = Writer::new();
                out.u8(FORMAT);
                out.u32(others.len() as u32);
                others.iter().for_each(|shard| out.u64(shard.0));
                changes.push(Change::Put(place(TAG_COMMIT, *name), out.finish()));
            }
        }
        Step::Resolve { name, committed } => {
            let at = place(TAG_PREPARE, *name);
            if let Some(record) = read(rows, &at, PrepareRecord::decode) {
                if *committed {
                    publish_expiries(stamp, &record.changes, rows, changes);
                    computed::apply(&record.changes, rows, changes);
                }
                if let Some(new) = record.takes.filter(|_| *committed) {
                    // One that was never told its bounds, and is given something, began with nothing.
                    let mut bounds = Bounds::read(rows).unwrap_or_default();
                    bounds.take(new);
                    changes.push(bounds.put());
                }
                changes.push(Change::Delete(at));
            }
        }
        Step::Ask { name } => {
            vote = rows.get(&place(TAG_COMMIT, *name)).map_or(Vote::No, |_| Vote::Yes);
        }
        Step::Empty { bucket, range, .. } => match Bounds::read(rows) {
            Some(bounds) if bounds.lie_within(range) => {
                changes.push(Change::Reset(row::space(*bucket)));
            }
            _ => vote = Vote::No,
        },
        Step::Forget { name } => {
            let at = place(TAG_COMMIT, *name);
            if rows.get(&at).is_some() {
                changes.push(Change::Delete(at));
            }
        }
        Step::LockRange { .. } | Step::Check { .. } | Step::Release { .. } => {}
    }
    vote
}

/// Tells of the expired keys that a transaction replaces. Its locks have shown them as missing.
fn publish_expiries(stamp: Stamp, wanted: &[RowChange], rows: &dyn Rows, changes: &mut Changes) {
    for change in wanted.iter().filter(|_| rows.events().any()) {
        // A new row has the stamp of its key's lock.
        if let RowChange::Put(at, new) = change
            && let Owner::Key(bucket, key) = row::owner(at)
            && bucket.is_database()
            && row::is_key(at)
            && let Some(locked_at) = row::version_of(new)
            && let Some(old) = rows.get(at).filter(|old| row::has_ended(at, old, locked_at))
        {
            let old = Row::of_table(at, old);
            events::publish_expiry(rows.events(), stamp, ((bucket, &key), &old), changes);
        }
    }
}
