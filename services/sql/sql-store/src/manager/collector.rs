//! Deletes what no snapshot can need any more: replaced versions, tombstones and destroyed ranges.
//! Less often it also deletes old feed entries and marks of gaps, and the chunks of transactions
//! that never committed.
//!
//! The [core](super::core) chooses the horizon. That is stored before anything below it is deleted.

use super::core::Input;
use super::driver::Manager;
use crate::layout::slots::{self, Traces};
use crate::layout::{
    self, BATCHES, BUCKET, BatchRecord, DESTROYED, Field, HolderId, STAGED, UNDO_BLOCKS, Version,
    delete_keys, feed, undo,
};
use crate::message::nodes::{self, NodeRequest};
use crate::{Error, Result};
use base::KeyRange;
use bytes::Bytes;
use handle::db::{Database, Range};
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

/// The most keys that one write deletes. Commits to their shard wait for it.
const KEYS_IN_WRITE: usize = 250;
/// Garbage is deleted as soon as so many keys of it are known.
const KEYS_IN_MEMORY: usize = 20 * KEYS_IN_WRITE;
/// How many undo blocks are read at once.
const BLOCKS_IN_PAGE: usize = 32;
/// The feed and the staged chunks are looked at once in so many ticks.
const TICKS_BETWEEN_SWEEPS: u64 = 60;

/// If it `awaits_nodes` that have not reported, it first gives them time to ask for the outcomes of
/// their commits.
pub async fn run(
    manager: Arc<Manager>,
    mut rounds: UnboundedReceiver<Option<u64>>,
    awaits_nodes: bool,
) {
    if awaits_nodes {
        await_nodes(&manager).await;
    }
    let (mut collected, mut gaps_from) = (None, 0);
    for tick in 1u64.. {
        manager.step(Input::CollectorIdle(collected));
        let Some(horizon) = rounds.recv().await else { return };
        let round = async {
            if let Some(horizon) = horizon
                && collect(&manager, horizon).await?
            {
                collected = Some(horizon);
            }
            if tick % TICKS_BETWEEN_SWEEPS == 0 {
                manager.confirm().await?;
                delete_abandoned_chunks(&manager).await?;
                let last = manager.state().stored.feed_sequence;
                feed::expire(&manager.db, last, manager.options.feed_retention.get()).await?;
                let start = feed::start(&manager.db).await?;
                gaps_from = feed::gaps::collect(&manager.db, start, gaps_from).await?;
            }
            Ok(())
        };
        // After any error, the next round tries again.
        if let Err(Error::Internal(why)) = round.await {
            tracing::warn!("old SQL data was not collected: {why}");
        }
    }
}

/// Waits until all nodes answer, or for `resolve_timeout`.
async fn await_nodes(manager: &Manager) {
    let (db, options, tick) = (&manager.db, &manager.options, manager.options.tick());
    let deadline = db.now() + options.resolve_timeout;
    while let Some(peers) = manager.peers.as_ref().filter(|_| db.now() < deadline) {
        db.sleep(tick).await;
        let answers = nodes::ask_all::<u64>(peers, NodeRequest::Identify, tick).await;
        if answers.iter().all(|(_, client)| client.is_some()) {
            return manager.step(Input::NodesAnswered);
        }
    }
}

/// Returns whether all garbage up to the horizon is gone.
async fn collect(manager: &Manager, horizon: u64) -> Result<bool> {
    let db = &manager.db;
    manager.change_tenure(|tenure| tenure.horizon = tenure.horizon.max(horizon)).await?;
    let mut batches = layout::numbered_range(BATCHES, 0, horizon + 1).limit(64);
    loop {
        let page = db.range(&BUCKET, &batches).await?;
        let Some((last, _)) = page.last() else { break };
        batches = batches.after(last.clone());
        manager.metrics.keys.add(collect_batches(db, page).await?);
    }
    collect_blocks(manager, horizon).await?;
    // A large table takes many rounds, so that versions are collected in between.
    let (until, mut is_complete) = (db.now() + manager.options.client_timeout, true);
    for (key, range) in
        db.range(&BUCKET, &layout::numbered_range(DESTROYED, 0, horizon + 1)).await?
    {
        let range = KeyRange::decode(range)?;
        // The applier would bring deleted keys back.
        if manager.state().redo.applied().least_in(&range) < layout::number_in(&key, 0)? {
            is_complete = false;
            continue;
        }
        let mut keys = layout::data_range(&range);
        while let Some(rest) = db.drop_part(&BUCKET, keys, manager.options.step_rows).await? {
            keys = rest;
            if db.now() > until {
                db.set(&BUCKET, key, layout::plain_range(&keys).encode()).await?;
                return Ok(false);
            }
        }
        db.delete(&BUCKET, key).await?;
    }
    Ok(is_complete)
}

/// Deletes the undo blocks of large transactions, and the tombstones that those have left.
async fn collect_blocks(manager: &Manager, horizon: u64) -> Result<()> {
    let mut blocks = layout::numbered_range(UNDO_BLOCKS, 0, horizon + 1).limit(BLOCKS_IN_PAGE);
    loop {
        let (mut keys, mut tombstones) = (Vec::new(), Vec::new());
        for (key, block) in manager.db.range(&BUCKET, &blocks).await? {
            let timestamp = layout::number_in(&key, 0)?;
            let deleted = undo::decode(block)?.into_iter().filter(|it| it.is_deleted);
            tombstones.extend(deleted.map(|it| (layout::data_key(&it.key), timestamp)));
            keys.push(key);
        }
        let Some(last) = keys.last() else { return Ok(()) };
        blocks = blocks.after(last);
        delete_tombstones(&manager.db, &tombstones, manager.options.step_rows).await?;
        delete_keys(&manager.db, &keys).await?;
        manager.metrics.keys.add((keys.len() + tombstones.len()) as u64);
    }
}

/// Returns the number of keys that it has deleted.
async fn collect_batches(db: &Database, records: Vec<(Bytes, Bytes)>) -> Result<u64> {
    let mut garbage = Garbage::default();
    for (record_key, record) in records {
        let BatchRecord { replaced, slots, .. } = BatchRecord::decode(record)?;
        let keys = Vec::from_iter(slots.iter().map(|timestamp| slots::traces_key(*timestamp)));
        let traces = layout::read_many(db, &keys).await?;
        for ((timestamp, key), traces) in slots.into_iter().zip(keys).zip(traces) {
            let Some(traces) = traces else { continue };
            garbage.add(db, key, timestamp, Traces::decode(traces)?.replaced).await?;
        }
        let timestamp = layout::number_in(&record_key, 0)?;
        garbage.add(db, record_key, timestamp, replaced).await?;
    }
    garbage.delete(db).await.map(|()| garbage.deleted)
}

#[derive(Default)]
struct Garbage {
    /// A record comes after all that it lists.
    keys: Vec<Bytes>,
    tombstones: Vec<(Bytes, u64)>,
    deleted: u64,
}

impl Garbage {
    /// Adds a record, and the versions that it lists as replaced at a timestamp.
    async fn add(
        &mut self,
        db: &Database,
        record: Bytes,
        timestamp: u64,
        replaced: Vec<(Bytes, bool)>,
    ) -> Result<()> {
        for (key, is_tombstone) in replaced {
            self.keys.push(layout::undo_key(&key, timestamp));
            self.tombstones.extend(is_tombstone.then(|| (layout::data_key(&key), timestamp)));
        }
        self.keys.push(record);
        if self.keys.len() >= KEYS_IN_MEMORY { self.delete(db).await } else { Ok(()) }
    }

    async fn delete(&mut self, db: &Database) -> Result<()> {
        let Garbage { keys, tombstones, deleted } = std::mem::take(self);
        self.deleted = deleted + (keys.len() + tombstones.len()) as u64;
        delete_tombstones(db, &tombstones, KEYS_IN_WRITE).await?;
        for piece in keys.chunks(KEYS_IN_WRITE) {
            delete_keys(db, piece).await?;
        }
        Ok(())
    }
}

/// Deletes the keys that still have the tombstone of the given timestamp, so many in one write.
async fn delete_tombstones(db: &Database, tombstones: &[(Bytes, u64)], count: usize) -> Result<()> {
    let mut pieces = Vec::from_iter(tombstones.chunks(count).rev());
    while let Some(piece) = pieces.pop() {
        let delete = |txn: handle::db::Transaction| async move {
            let keys = piece.iter().map(|(key, _)| key.clone()).collect();
            for ((key, timestamp), stored) in piece.iter().zip(txn.get_many(&BUCKET, keys).await?) {
                let stored = stored.map(Version::decode).transpose()?;
                if stored.is_some_and(|it| it.timestamp == *timestamp) {
                    txn.delete(&BUCKET, key);
                }
            }
            Ok(())
        };
        match db.transact(delete).await {
            // Some keys have been written again: too often, or with values that do not fit one read.
            Err(_) if piece.len() > KEYS_IN_WRITE => pieces.extend(piece.chunks(KEYS_IN_WRITE)),
            Err(Error::Internal(_)) if piece.len() > 1 => pieces.extend(piece.chunks(1)),
            result => result?,
        }
    }
    Ok(())
}

/// Chunks are staged only by a holder that exists. Once it is gone, they cannot commit.
async fn delete_abandoned_chunks(manager: &Manager) -> Result<()> {
    let (db, mut rest) = (&manager.db, Range::prefix(vec![STAGED]).limit(1));
    while let Some((key, _)) = db.range(&BUCKET, &rest).await?.pop() {
        let (client, number) = (layout::number_in(&key, 0)?, layout::number_in(&key, 1)?);
        let holder = HolderId { client, number };
        manager.confirm().await?;
        if !manager.state().holders.exists(holder) {
            let mut chunks = KeyRange::of_prefix(&layout::numbered(STAGED, &[client, number]));
            while let Some(rest) = db.drop_part(&BUCKET, chunks, KEYS_IN_WRITE).await? {
                chunks = rest;
            }
        }
        rest = rest.after(layout::staged_key(holder, u64::MAX));
    }
    Ok(())
}
