//! The background tasks of a node's store.
//!
//! Every node polls the others, looks after its disks, and scrubs. The reachable node with the
//! lowest number also collects, repairs and rebalances. That needs no election: if two nodes do it
//! for a moment, they only duplicate work.

use crate::blob::BlobId;
use crate::catalog::{self, BATCH};
use crate::disks::Disks;
use crate::message::Health;
use crate::placement::{self, Node};
use crate::rebalance::{self, Rebalancer};
use crate::repair::Pass;
use crate::store::Store;
use crate::volumes::Volumes;
use crate::writer::spares;
use crate::{Error, collector, generation, locked};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

/// How often all blobs are swept and checked although nothing has asked for it.
const FULL_PASS_INTERVAL: Duration = Duration::from_secs(3_600);

/// How often a node looks whether its disks work, and its volume files are still there.
const PRESENCE_INTERVAL: Duration = Duration::from_secs(5);

/// Starts all tasks.
pub fn spawn(store: &Store) {
    keep_running(store, "files-polling", poll);
    keep_running(store, "files-collection", collect);
    keep_running(store, "files-repair", repair);
    keep_running(store, "files-rebalancing", rebalance);
    keep_running(store, "files-reclaiming", reclaim);
    keep_running(store, "files-scrubbing", scrub);
}

fn keep_running<F>(store: &Store, name: &'static str, task: fn(Store) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let own = store.clone();
    store.0.db.spawn(resources::tasks::supervise(name, move || task(own.clone())));
}

async fn poll(store: Store) {
    store.poll().await;
    while tick(&store).await {
        spares::discard_outdated(&store, &store.poll().await);
    }
}

async fn collect(store: Store) {
    while tick(&store).await {
        if leads(&store, &store.nodes().await)
            && let Err(error) = collector::collect(&store).await
        {
            tracing::debug!(%error, "collection of chunks was interrupted");
        }
    }
}

/// Runs a pass whenever something has happened that can change a blob's redundancy.
async fn repair(store: Store) {
    let (db, options) = (&store.0.db, &store.0.options);
    let mut down_since: BTreeMap<u64, Duration> = BTreeMap::new();
    let (mut checked, mut earliest, mut latest) = (None, Duration::ZERO, Duration::ZERO);
    let mut retry_after = options.tick;
    while tick(&store).await {
        let (nodes, now) = (store.nodes().await, db.now());
        let down = nodes.iter().filter(|node| node.status.is_none()).map(|node| node.member.id);
        down_since = down.map(|id| (id, down_since.get(&id).copied().unwrap_or(now))).collect();
        if !leads(&store, &nodes) {
            (*locked(&store.0.health), checked) = (None, None);
            continue;
        }
        let rebuild_after = options.rebuild_after.get();
        let lost = down_since.iter().filter(|(_, since)| now - **since >= rebuild_after);
        let lost: BTreeSet<u64> = lost.map(|(id, _)| *id).collect();
        let hash = placement::situation(&nodes);
        let situation = Some((hash, lost.clone()));
        if situation == checked && now < latest {
            continue;
        }
        let (before, _) = locked(&store.0.health).unwrap_or_default();
        *locked(&store.0.health) = Some((Health { checking: true, ..before }, hash));
        if now < earliest {
            continue;
        }
        let pass = Pass { store: &store, nodes, lost };
        let Ok(outcome) = pass.run().await else { continue };
        if outcome.health.unavailable > before.unavailable {
            let blobs = outcome.health.unavailable;
            tracing::warn!(blobs, "some files have too few fragments on reachable nodes");
        }
        *locked(&store.0.health) = Some((outcome.health, hash));
        if situation != checked || outcome.health.checking {
            retry_after = options.tick;
        }
        let is_unfinished = outcome.failed || outcome.health.checking;
        retry_after = if is_unfinished { retry_after * 2 } else { FULL_PASS_INTERVAL };
        retry_after = retry_after.min(FULL_PASS_INTERVAL);
        // Scanning takes at most a fifth of the time, however often a pass is asked for.
        (earliest, latest) = (db.now() + outcome.scan_time * 4, db.now() + retry_after);
        checked = situation;
    }
}

/// Moves slots while the nodes are unevenly full, all of them answer, and repair is idle.
async fn rebalance(store: Store) {
    let (db, options) = (&store.0.db, &store.0.options);
    let (mut rebalancer, mut retry_after) = (Rebalancer::default(), options.tick);
    // The situation in which no slot could move, and when to look again all the same.
    let mut stuck: Option<(u64, Duration)> = None;
    let mut goes_on = false;
    while goes_on || tick(&store).await {
        if options.rebalance_bytes_per_second.get() == 0 {
            store.0.is_moving_slots.store(false, SeqCst);
            goes_on = false;
            continue;
        }
        let nodes = store.nodes().await;
        let hash = placement::situation(&nodes);
        let is_due = leads(&store, &nodes)
            && nodes.iter().all(|node| node.status.is_some())
            && rebalance::is_unbalanced(&nodes)
            && stuck.is_none_or(|(known, until)| known != hash || db.now() >= until);
        store.0.is_moving_slots.store(is_due, SeqCst);
        let health = *locked(&store.0.health);
        let is_repaired = health.is_some_and(|(it, checked)| !it.checking && checked == hash);
        goes_on = false;
        if !is_due || !is_repaired {
            continue;
        }
        let moved = store.moved_bytes();
        match rebalancer.step(&store, nodes).await {
            Ok(true) => goes_on = !store.0.stopped.load(SeqCst),
            Ok(false) => {
                retry_after = (retry_after * 4).min(FULL_PASS_INTERVAL);
                stuck = Some((hash, db.now() + retry_after));
            }
            Err(error) => {
                tracing::debug!(%error, "a slot was not moved");
                // Repair finishes the move.
                store.0.repair_token.fetch_add(1, SeqCst);
            }
        }
        if store.moved_bytes() > moved {
            retry_after = options.tick;
        }
    }
}

/// Inspects this node's disks, forgets the fragments that rows no longer assign to it, returns
/// their space, and moves fragments between the disks. None of these may run beside another.
async fn reclaim(store: Store) {
    let (mut next_full_sweep, mut was_failing) = (Duration::ZERO, false);
    let (mut next_inspection, mut next_move) = (Duration::ZERO, Duration::ZERO);
    while tick(&store).await {
        let Ok(disks) = store.disks().await else { continue };
        let now = store.0.db.now();
        if now >= next_inspection {
            let inspect = |disks: &Disks| {
                let has_changed = disks.inspect();
                disks.deduplicate();
                Ok(has_changed)
            };
            if store.on_disks(inspect).await.unwrap_or(true) {
                next_full_sweep = now;
            }
            generation::advance(&store, disks).await;
            next_inspection = now + PRESENCE_INTERVAL;
        }
        let requested = Vec::from_iter(std::mem::take(&mut *locked(&store.0.to_sweep)));
        let mut is_swept = now >= next_full_sweep;
        for (_, volumes) in disks.working() {
            is_swept = is_swept && sweep_all(&store, &volumes).await.is_ok();
            for blobs in requested.chunks(BATCH) {
                if sweep(&store, &volumes, blobs).await.is_err() {
                    locked(&store.0.to_sweep).extend(blobs);
                }
            }
        }
        if is_swept {
            next_full_sweep = now + FULL_PASS_INTERVAL;
        }
        let mut result = compact(&store).await;
        if store.0.db.now() >= next_move {
            let began = store.0.db.now();
            result = result.and(move_fragments(&store).await.map(|time| next_move = began + time));
        }
        if let (Err(error), false) = (&result, was_failing) {
            tracing::warn!(%error, "volumes cannot be compacted or moved");
        }
        was_failing = result.is_err();
    }
}

/// Does a tick's share of moving between disks. When nothing moves in the whole cluster, it returns
/// the space that moves have left instead. Returns how long that should take at the limited rate.
async fn move_fragments(store: &Store) -> io::Result<Duration> {
    let (rate, tick) = (store.0.options.rebalance_bytes_per_second.get(), store.0.options.tick);
    if rate == 0 {
        store.0.is_moving_fragments.store(false, SeqCst);
        return Ok(Duration::ZERO);
    }
    let budget = (rate as f64 * tick.as_secs_f64()) as u64;
    let moved = store.on_disks(move |disks| disks.rebalance(budget.max(1))).await;
    store.0.is_moving_fragments.store(matches!(moved, Ok(1..)), SeqCst);
    let mut spent = moved?;
    if spent == 0 && !store.statuses().values().any(|status| status.is_rebalancing) {
        spent = store.on_disks(Disks::compact_leftovers).await?;
    }
    Ok(Duration::from_secs_f64(spent as f64 / rate as f64))
}

async fn sweep_all(store: &Store, volumes: &Volumes) -> Result<(), Error> {
    let mut blobs = volumes.blobs(None, BATCH);
    while let Some(last) = blobs.last().copied() {
        sweep(store, volumes, &blobs).await?;
        blobs = volumes.blobs(Some(last), BATCH);
    }
    Ok(())
}

/// A row is written before any of its fragments, so a fragment without a row is garbage. If all
/// rows are missing, even the marker, it is the metadata that is lost, and nothing is deleted.
async fn sweep(store: &Store, volumes: &Volumes, blobs: &[BlobId]) -> Result<(), Error> {
    volumes.begin_sweep();
    let Some(rows) = catalog::rows_if_marked(&store.0.db, blobs).await? else {
        tracing::warn!("the cluster has no record of this node's volume files, so all are kept");
        return Ok(());
    };
    assert_eq!(rows.len(), blobs.len(), "a blob would be swept by the row of another");
    let node = store.0.cluster.node();
    let has_moved = rows.iter().flatten().any(|row| row.slot_of(node).is_none());
    let slots = rows.into_iter().map(|row| row?.slot_of(node));
    let skipped = volumes.finish_sweep(blobs.iter().copied().zip(slots).collect());
    locked(&store.0.to_sweep).extend(skipped);
    if has_moved && let Ok(disks) = store.disks().await {
        disks.note_leftovers();
    }
    Ok(())
}

async fn compact(store: &Store) -> io::Result<()> {
    while store.on_disks(Disks::compact).await? {}
    Ok(())
}

/// Reads every fragment. It starts at a random volume, so that restarts do not starve the others.
async fn scrub(store: Store) {
    let (db, options) = (&store.0.db, &store.0.options);
    while tick(&store).await {
        let Ok(disks) = store.disks().await else { continue };
        let of_disk = |(_, volumes): (usize, Arc<Volumes>)| {
            volumes.ids().into_iter().map(move |id| (Arc::clone(&volumes), id))
        };
        let mut ids = Vec::from_iter(disks.working().into_iter().flat_map(of_disk));
        let first = db.random() as usize % ids.len().max(1);
        ids.rotate_left(first);
        for (volumes, id) in ids {
            let own = Arc::clone(&volumes);
            let records = store.blocking(move || Ok(own.records_in(id))).await;
            for (fragment, at) in records.unwrap_or_default() {
                // A disk that has failed or was opened again is no longer read through these.
                if !disks.working().iter().any(|(_, current)| Arc::ptr_eq(current, &volumes)) {
                    break;
                }
                let own = Arc::clone(&volumes);
                if let Err(error) = store.blocking(move || own.get(fragment)).await {
                    tracing::warn!(file = id.file(), %error, "a volume cannot be scrubbed");
                    break;
                }
                let pause_us = at.record_bytes() * 1_000_000 / options.scrub_bytes_per_second.get();
                db.sleep(Duration::from_micros(pause_us)).await;
            }
        }
        db.sleep_live(&options.scrub_interval).await;
    }
}

/// Waits for the next round, and returns whether the store still runs.
async fn tick(store: &Store) -> bool {
    store.0.db.sleep(store.0.options.tick).await;
    !store.0.stopped.load(SeqCst)
}

fn leads(store: &Store, nodes: &[Node]) -> bool {
    let reachable = nodes.iter().filter(|node| node.status.is_some());
    reachable.map(|node| node.member.id).min() == Some(store.0.cluster.node())
}
