//! Brings the shards up to date with the [tail](super::redo), in rounds.
//!
//! A round stays behind the oldest snapshot that a node may read, which is the *floor*. So it writes
//! only the last version of each key, as a plain put or delete, in one sorted write for each shard:
//!
//! 1. It stores the floor, and the ranges that it is about to write. That also confirms its epoch.
//! 2. It writes the shards, each behind a [fence](super::fences).
//! 3. It stores how far each range has come, and only then tells the nodes.
//! 4. It deletes the redo records that no range needs any more.
//!
//! A round passes the floor if the tail is overfull, and for the keys of a large transaction, which
//! writes the shards itself. It then keeps the versions that it replaces under undo keys.
//!
//! A shard that fails stays behind. Once its rows fill their part of the tail, its writers wait.

use super::fences::Fences;
use super::redo::{Redo, RedoLog};
use super::{Manager, State, change_tenure};
use crate::layout::batch::{Batch, replaced_versions};
use crate::layout::positions::Positions;
use crate::layout::{
    self, Applied, BATCHES, BUCKET, Field, KeyWrite, Undo, VERSION_BYTES, Version, slots,
};
use crate::message::CommitRequest;
use crate::{Error, Options, Result};
use base::KeyRange;
use bytes::Bytes;
use futures_util::future::join_all;
use handle::db::{self, Database, Range};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The most versions or redo records in one write.
const KEYS_IN_WRITE: usize = 1_000;
/// A short tail is applied once in so many ticks, which makes the writes larger.
const TICKS_BETWEEN_ROUNDS: u32 = 4;
/// With more ranges at positions of their own, a round levels them. Every update lists them.
const RANGES_MAX: usize = 16;

/// What the applier shares with the rest of the manager.
#[derive(Default)]
pub struct Applier {
    /// Until then, each batch has written its rows itself.
    pub is_started: bool,
    /// No snapshot before this timestamp is promised any more. It is ahead of the stored one.
    pub floor: u64,
    /// Until then, nodes may have snapshots that the manager has not heard of.
    pub floor_stays_until: Duration,
    /// The ranges that have failed, if their rows fill their part of the tail.
    full: Vec<KeyRange>,
}

/// What a round is to do.
struct Plan {
    floor: u64,
    /// The position for all keys, and that with the keys of large transactions.
    general: u64,
    target: Positions,
    applied: Positions,
    batches: Vec<Redo>,
}

/// The versions for one shard, by key and then by timestamp.
struct Share {
    keys: KeyRange,
    rows: Vec<KeyWrite>,
    timestamps: Vec<u64>,
}

impl Applier {
    pub fn holds_back(&self, commit: &CommitRequest) -> bool {
        self.full.iter().any(|range| commit.rows().any(|(key, _)| range.contains(key)))
    }
}

/// Whether a round should not wait for its time.
pub fn is_urgent(redo: &RedoLog, options: &Options) -> bool {
    redo.pending_bytes() > options.tail_bytes / 2
}

/// Makes further batches leave their rows to the applier. No batch may be under way.
pub async fn start(manager: &Manager) -> Result<()> {
    let positions = Positions::everywhere(manager.published());
    let applied = Applied { positions: positions.clone(), ..Applied::default() };
    change_tenure(manager, |tenure| tenure.applier = Some(applied.clone())).await?;
    let (now, mut state) = (manager.db.now(), manager.state());
    state.redo.advance(&positions, positions.least(), manager.options.tail_bytes / 16)?;
    state.applier.is_started = true;
    if manager.epoch > 1 {
        let until = &mut state.applier.floor_stays_until;
        *until = (now + manager.options.client_timeout).max(*until);
    }
    Ok(())
}

/// `writing` has the ranges that earlier managers may still be writing.
pub async fn run(manager: Arc<Manager>, writing: Vec<KeyRange>) {
    let (db, tick) = (&manager.db, manager.options.tick());
    let mut fences = Fences::new(db.with_timeout(tick), writing);
    loop {
        await_round(&manager).await;
        let result = round(&manager, &mut fences).await;
        // The writer also fails the large transactions that have waited for too long.
        manager.head_due.notify_one();
        if let Err(error) = result {
            if let Error::Internal(why) = error {
                tracing::error!("committed SQL rows cannot be written to their shards yet: {why}");
                db.sleep(manager.options.client_timeout).await;
            }
            db.sleep(tick / 10).await;
        }
    }
}

async fn await_round(manager: &Manager) {
    let (db, options, mut since) = (&manager.db, &manager.options, None);
    loop {
        let period = {
            let State { redo, large_queue, applied, .. } = &*manager.state();
            if is_urgent(redo, options) || large_queue.iter().any(|it| !it.is_applied(redo)) {
                return;
            }
            let is_behind = redo.applied().least() < applied.timestamp;
            let is_long = redo.pending_bytes() > options.tail_bytes / 32;
            let has_work = is_behind || !redo.stored.is_empty();
            has_work.then(|| options.tick() * if is_long { 1 } else { TICKS_BETWEEN_ROUNDS })
        };
        match period {
            Some(period) if db.now() >= *since.get_or_insert(db.now()) + period => return,
            Some(_) => drop(db.within(options.tick(), manager.applier_due.notified()).await),
            None => manager.applier_due.notified().await,
        }
    }
}

/// Fails if any part of it has.
async fn round(manager: &Manager, fences: &mut Fences) -> Result<()> {
    let Some(plan) = plan(manager)? else { return Ok(()) };
    let (mut reached, mut failed, mut result) = (plan.target.clone(), Vec::new(), Ok(()));
    if plan.target != plan.applied {
        let shares = shares(&manager.db, &plan).await?;
        let ranges = Vec::from_iter(shares.iter().map(|share| &share.keys));
        let held = fences.take(&ranges).await;
        let (floor, positions) = (plan.floor, plan.applied.clone());
        let writing = fences.in_doubt().iter().chain(ranges).cloned().collect();
        let mut stored = Applied { floor, positions, writing };
        if !shares.is_empty() {
            change_tenure(manager, |tenure| tenure.applier = Some(stored.clone())).await?;
        }
        let writes = shares
            .iter()
            .zip(held)
            .map(|(share, fence)| async move { write_share(manager, share, floor, fence?).await });
        for (share, written) in shares.iter().zip(join_all(Vec::from_iter(writes)).await) {
            fences.give_back(&share.keys, &written);
            if let Err(error) = written {
                reached = reached.without(&share.keys);
                failed.push(share);
                result = Err(error.into());
            }
        }
        (stored.positions, stored.writing) =
            (reached.max(&plan.applied), fences.in_doubt().to_vec());
        change_tenure(manager, |tenure| tenure.applier = Some(stored.clone())).await?;
        let (tail_bytes, mut state) = (manager.options.tail_bytes, manager.state());
        state.redo.advance(&reached, plan.general, tail_bytes / 16)?;
        let is_full =
            !failed.is_empty() && unapplied_bytes(&state.redo, plan.general)? >= tail_bytes / 4;
        state.applier.full = failed.iter().filter(|_| is_full).map(|it| it.keys.clone()).collect();
    }
    // Commits and large transactions may be waiting for this round.
    manager.journal_due.notify_one();
    manager.head_due.notify_one();
    delete_redo(manager).await.and(result)
}

fn plan(manager: &Manager) -> Result<Option<Plan>> {
    let (now, tail_bytes, mut state) =
        (manager.db.now(), manager.options.tail_bytes, manager.state());
    let State { redo, applier, holders, large_queue, applied, .. } = &mut *state;
    let published = applied.timestamp;
    if !applier.is_started {
        redo.advance(&Positions::everywhere(published), published, tail_bytes / 16)?;
        return Ok(None);
    }
    if now >= applier.floor_stays_until {
        let oldest = holders.oldest_snapshot().map_or(published, |oldest| oldest.min(published));
        applier.floor = applier.floor.max(oldest);
    }
    let mut general = applier.floor.max(redo.attempted());
    if is_urgent(redo, &manager.options) {
        general = general.max(redo.leaving(tail_bytes / 4));
    }
    if redo.applied().ranges() > RANGES_MAX {
        general = general.max(redo.applied().greatest());
    }
    let (applied, floor) = (redo.applied().clone(), applier.floor);
    let mut target = applied.max(&Positions::everywhere(general));
    for large in &*large_queue {
        target = target.raised(&large.submission.keys, large.after);
    }
    assert!(target.greatest() <= published, "the applier would pass timestamp {published}");
    let batches = redo.between(applied.least(), target.greatest()).cloned().collect();
    Ok(Some(Plan { floor, general, target, applied, batches }))
}

/// The versions that a round writes, by their shards. Of those up to the floor, each key keeps one.
async fn shares(db: &Database, plan: &Plan) -> Result<Vec<Share>> {
    let mut due = Vec::new();
    for redo @ Redo { timestamp, .. } in &plan.batches {
        let is_due =
            |key: &Bytes| (plan.applied.of(key) + 1..=plan.target.of(key)).contains(timestamp);
        let rows = redo.decode()?.into_iter().filter(|(key, _)| is_due(key));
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

/// The weight of the versions up to a timestamp that the shards do not have.
fn unapplied_bytes(redo: &RedoLog, until: u64) -> Result<usize> {
    let mut bytes = 0;
    for batch in redo.between(redo.applied().least(), until) {
        let rows = batch.decode()?.into_iter();
        let rows = rows.filter(|(key, _)| redo.applied().of(key) < batch.timestamp);
        bytes += rows.map(|row| VERSION_BYTES + layout::size(&row)).sum::<usize>();
    }
    Ok(bytes)
}

/// Deletes the redo records whose rows all shards have, with writes that each stay in one shard.
async fn delete_redo(manager: &Manager) -> Result<()> {
    let mut keys = {
        let redo = &manager.state().redo;
        let applied = redo.stored.iter().take_while(|it| **it <= redo.applied().least());
        Vec::from_iter(applied.map(|timestamp| slots::redo_key(*timestamp)))
    };
    keys.sort_unstable();
    let Some((first, last)) = keys.first().zip(keys.last()) else { return Ok(()) };
    let (db, mut rest) = (&manager.db, &keys[..]);
    for shard in db.shards(&BUCKET, &Range::between(first, [&last[..], &[0]].concat())).await? {
        let count = rest.partition_point(|key| shard.keys.contains(key));
        for piece in rest.split_off(..count).unwrap_or_default().chunks(KEYS_IN_WRITE) {
            layout::delete_keys(db, piece).await?;
        }
    }
    manager.metrics.keys.add(keys.len() as u64);
    manager.state().redo.stored.drain(..keys.len());
    Ok(())
}
