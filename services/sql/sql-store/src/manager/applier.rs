//! Brings the shards up to date with the tail, in the rounds that the [core](super::core) plans.
//!
//! Up to the plan's floor, a round writes only the last version of each key, as a plain put or delete.
//! Beyond that it keeps the versions that it replaces under undo keys. Each shard gets one sorted write:
//!
//! 1. It stores the floor, and the ranges that it is about to write. That also confirms its epoch.
//! 2. It writes the shards, each behind a [fence](super::fences).
//! 3. It stores how far each range has come, and only then tells the core.
//! 4. It deletes the redo records that no range needs any more.

use super::core::{Input, Plan, Redo};
use super::driver::Manager;
use super::fences::Fences;
use crate::layout::batch::{Batch, replaced_versions};
use crate::layout::{self, Applied, BATCHES, BUCKET, Field, KeyWrite, Undo, Version, slots};
use crate::{Error, Result};
use base::KeyRange;
use bytes::Bytes;
use futures_util::future::join_all;
use handle::db::{self, Database, Range};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

/// The most versions or redo records in one write.
const KEYS_IN_WRITE: usize = 1_000;

/// The versions for one shard, by key and then by timestamp.
struct Share {
    keys: KeyRange,
    rows: Vec<KeyWrite>,
    timestamps: Vec<u64>,
}

/// `writing` has the ranges that earlier managers may still be writing.
pub async fn run(
    manager: Arc<Manager>,
    mut plans: UnboundedReceiver<Plan>,
    writing: Vec<KeyRange>,
) {
    let (db, tick) = (&manager.db, manager.options.tick());
    let mut fences = Fences::new(db.with_timeout(tick), writing);
    while let Some(plan) = plans.recv().await {
        let written = write_plan(&manager, &mut fences, plan).await;
        let deleted = delete_redo(&manager).await;
        let count = *deleted.as_ref().unwrap_or(&0);
        if let Err(error) = deleted.and(written) {
            if let Error::Internal(why) = error {
                tracing::error!("committed SQL rows cannot be written to their shards yet: {why}");
                db.sleep(manager.options.client_timeout).await;
            }
            db.sleep(tick / 10).await;
        }
        manager.step(Input::RoundEnded(count));
    }
}

/// Fails if any part of it has.
async fn write_plan(manager: &Manager, fences: &mut Fences, plan: Plan) -> Result<()> {
    if plan.target == plan.applied {
        return Ok(());
    }
    let shares = shares(&manager.db, &plan).await?;
    let ranges = Vec::from_iter(shares.iter().map(|share| &share.keys));
    let held = fences.take(&ranges).await;
    let (floor, positions) = (plan.floor, plan.applied.clone());
    let writing = fences.in_doubt().iter().chain(ranges).cloned().collect();
    let mut stored = Applied { floor, positions, writing };
    if !shares.is_empty() {
        manager.change_tenure(|tenure| tenure.applier = Some(stored.clone())).await?;
    }
    let writes = shares
        .iter()
        .zip(held)
        .map(|(share, fence)| async move { write_share(manager, share, floor, fence?).await });
    let (mut reached, mut failed, mut result) = (plan.target, Vec::new(), Ok(()));
    for (share, written) in shares.iter().zip(join_all(Vec::from_iter(writes)).await) {
        fences.give_back(&share.keys, &written);
        if let Err(error) = written {
            reached = reached.without(&share.keys);
            failed.push(share.keys.clone());
            result = Err(error.into());
        }
    }
    (stored.positions, stored.writing) = (reached.max(&plan.applied), fences.in_doubt().to_vec());
    manager.change_tenure(|tenure| tenure.applier = Some(stored.clone())).await?;
    manager.step(Input::Applied { reached, attempted: plan.general, failed });
    result
}

/// The versions that a round writes, by their shards. Of those up to the floor, each key keeps one.
async fn shares(db: &Database, plan: &Plan) -> Result<Vec<Share>> {
    let mut due = Vec::new();
    for redo @ Redo { timestamp, .. } in &plan.batches {
        let is_due =
            |key: &Bytes| (plan.applied.of(key) + 1..=plan.target.of(key)).contains(timestamp);
        let rows = redo.decode().into_iter().filter(|(key, _)| is_due(key));
        due.extend(rows.map(|row| (row, *timestamp)));
    }
    // The sort is stable.
    due.sort_by(|(one, _), (other, _)| one.0.cmp(&other.0));
    due.dedup_by(|next, kept| {
        let replaces = next.0.0 == kept.0.0 && next.1 <= plan.floor.max(kept.1);
        if replaces {
            std::mem::swap(next, kept);
        }
        replaces
    });
    let (mut due, mut shares) = (due.into_iter().peekable(), Vec::new());
    for shard in db.shards(&BUCKET, &layout::stored_range(&KeyRange::all())).await? {
        let keys = layout::plain_range(&shard.keys);
        let own = std::iter::from_fn(|| due.next_if(|((key, _), _)| keys.contains(key)));
        let (rows, timestamps): (Vec<_>, _) = own.unzip();
        shares.extend((!rows.is_empty()).then_some(Share { keys, rows, timestamps }));
    }
    assert!(due.peek().is_none(), "the shards leave some keys out");
    Ok(shares)
}

/// Returns the new version of the fence.
async fn write_share(
    manager: &Manager,
    share: &Share,
    floor: u64,
    mut fence: db::Version,
) -> std::result::Result<db::Version, db::Error> {
    let (db, options) = (manager.db.with_timeout(manager.options.tick() * 5), &manager.options);
    let mut done = 0;
    while done < share.rows.len() {
        let mut bytes = 0;
        let fitting = share.rows[done..].iter().take(KEYS_IN_WRITE).take_while(|row| {
            bytes += layout::size(row);
            bytes <= options.step_bytes
        });
        let part = done..done + fitting.count().max(1);
        let (rows, timestamps) = (&share.rows[part.clone()], &share.timestamps[part]);
        let stored = match timestamps.iter().all(|timestamp| *timestamp <= floor) {
            true => vec![None; rows.len()],
            false => replaced_versions(&db, options, rows).await?,
        };
        done += stored.len();
        let batch = versions(rows, timestamps, stored, floor, db.random());
        let batch = batch.map_err(|why| db::Error::Refused(why.to_string()))?;
        fence = Fences::write(&db, &share.keys, fence, &batch).await?;
        manager.metrics.keys.add(batch.writes.len() as u64 + 1);
    }
    Ok(fence)
}

/// The writes for as many versions as there are `stored` ones. Of two writes of a key, the later counts.
fn versions(
    rows: &[KeyWrite],
    timestamps: &[u64],
    stored: Vec<Option<Bytes>>,
    floor: u64,
    serial: u64,
) -> layout::Decoded<Batch> {
    let (mut batch, mut replaced, mut last) = (Batch::default(), BTreeMap::new(), None);
    for ((row @ (key, value), &timestamp), stored) in rows.iter().zip(timestamps).zip(stored) {
        let stored = last.take().filter(|(other, _)| *other == key).map_or(stored, |(_, it)| it);
        let new = if timestamp <= floor {
            let version = Version { timestamp, undo: Undo::None, value: value.clone() };
            let version = value.is_some().then(|| version.encode());
            batch.writes.push((layout::data_key(key), version.clone()));
            version
        } else {
            let new = batch.add_version(row, stored, timestamp)?;
            replaced.entry(timestamp).or_insert_with(Vec::new).append(&mut batch.record.replaced);
            new
        };
        last = Some((key, new));
    }
    for (timestamp, keys) in replaced {
        batch.record.replaced = keys;
        batch.seal(layout::numbered(BATCHES, &[timestamp, u64::MAX, serial]));
    }
    Ok(batch)
}

/// Deletes the redo records whose rows all shards have, with writes that each stay in one shard.
/// Returns their number.
async fn delete_redo(manager: &Manager) -> Result<usize> {
    let mut keys = Vec::from_iter(manager.state().redo.obsolete().map(slots::redo_key));
    keys.sort_unstable();
    let Some((first, last)) = keys.first().zip(keys.last()) else { return Ok(0) };
    let (db, mut rest) = (&manager.db, &keys[..]);
    for shard in db.shards(&BUCKET, &Range::between(first, [&last[..], &[0]].concat())).await? {
        let count = rest.partition_point(|key| shard.keys.contains(key));
        for piece in rest.split_off(..count).unwrap_or_default().chunks(KEYS_IN_WRITE) {
            layout::delete_keys(db, piece).await?;
        }
    }
    manager.metrics.keys.add(keys.len() as u64);
    Ok(keys.len())
}
