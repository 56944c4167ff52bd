//! Writes commits into the bucket, one batch at a time.
//!
//! All commits that queued up during one write form the next batch. They share a timestamp, since
//! their locks keep their keys apart. A batch is one transaction of the handle: the new versions,
//! the replaced ones, the feed entries, the counters and the head.
//!
//! A large transaction commits by a write that names its staged chunks in the head. Its rows are
//! written [beside the batches](super::large), and a further write of the head publishes them.
//! While some node is of an earlier version, the writer applies the chunks itself before any other
//! commit. If either is interrupted, by a crash or by a backup, the next manager continues it.

use super::batch::{Batch, STEPS_REPLACED};
use super::{Manager, large};
use crate::cache::RecentWrites;
use crate::commit::stage;
use crate::feed::CHUNK_BYTES;
use crate::layout::{
    self, BATCHES, BUCKET, FEED, FeedChunk, Field, HEAD, Head, KeyWrite, Pending, Progress,
    Reserved, Staged,
};
use crate::message::{Body, CommitRequest, Reply};
use crate::{Committed, Error, Snapshot};
use bytes::Bytes;
use kit::resources::tasks::contain;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::oneshot;

/// A batch takes further commits until it has this many times `step_bytes`.
const STEPS_IN_BATCH: usize = 2;

type Queued = (CommitRequest, oneshot::Sender<Reply>);

pub struct Writer {
    manager: Arc<Manager>,
    /// As it is stored.
    head: Head,
    time_ms: u64,
    /// The callers of the reserved transactions, by timestamp. Each has the later commits of its
    /// session, which its locks do not keep off its rows.
    large: BTreeMap<u64, (Queued, Vec<Queued>)>,
}

pub struct Replaced;

enum Failure {
    Replaced,
    /// Nothing was written, and the same write would fail again.
    Refused(String),
}

impl Writer {
    pub fn new(manager: Arc<Manager>, head: Head) -> Writer {
        Writer { manager, head, time_ms: 0, large: BTreeMap::new() }
    }

    /// Runs until the manager has been replaced.
    pub async fn run(mut self) {
        loop {
            let first = self.head.reserved.first().map(|it| it.timestamp);
            let result = if first.is_some_and(|it| self.manager.state().written.remove(&it)) {
                self.publish().await
            } else if let batch = self.take_batch()
                && !batch.is_empty()
            {
                self.commit(batch).await
            } else {
                self.manager.commit_queued.notified().await;
                Ok(())
            };
            if result.is_err() {
                return;
            }
        }
    }

    /// Finishes the large transactions of earlier managers, whose locks are gone.
    pub async fn finish_inherited(&mut self) -> Result<(), Replaced> {
        self.finish_pending().await?;
        while let Some(reserved) = self.head.reserved.first() {
            large::write_all(&self.manager, *reserved).await?;
            self.publish().await?;
        }
        Ok(())
    }

    /// Inline commits from the front of the queue, or a single staged one.
    fn take_batch(&mut self) -> Vec<Queued> {
        let next = self.head.applied.timestamp + 1;
        if self.head.reserved.first().is_some_and(|first| first.timestamp == next) {
            return Vec::new();
        }
        let manager = Arc::clone(&self.manager);
        let (commits, mut batch) = (&mut manager.state().commits, Vec::new());
        let mut bytes = 0;
        while let Some((request, _)) = commits.front() {
            if let Some(later) = self.behind_own_session(request) {
                later.extend(commits.pop_front());
                continue;
            }
            let Body::Inline { writes, events } = &request.body else {
                batch.extend(batch.is_empty().then(|| commits.pop_front()).flatten());
                break;
            };
            bytes += events.len() + writes.iter().map(crate::buffer::size).sum::<usize>();
            batch.extend(commits.pop_front());
            if bytes >= STEPS_IN_BATCH * self.manager.options.step_bytes {
                break;
            }
        }
        batch
    }

    /// Where a commit waits if its session has an unpublished one.
    fn behind_own_session(&mut self, request: &CommitRequest) -> Option<&mut Vec<Queued>> {
        let session = |it: &CommitRequest| (it.claim.holder.client, it.claim.session);
        let mut large = self.large.values_mut();
        large.find(|((first, _), _)| session(first) == session(request)).map(|(_, later)| later)
    }

    async fn read_time(&mut self) {
        if let Ok(time) = self.manager.db.time().await {
            self.time_ms = self.time_ms.max(time.as_millis() as u64);
        }
    }

    async fn commit(&mut self, batch: Vec<Queued>) -> Result<(), Replaced> {
        self.read_time().await;
        let requests: Vec<&CommitRequest> = batch.iter().map(|(request, _)| request).collect();
        if let Body::Inline { .. } = requests[0].body {
            match self.commit_inline(&requests).await {
                Ok(outcomes) => {
                    let replies = outcomes.into_iter().map(Reply::Committed);
                    batch.into_iter().zip(replies).for_each(|(it, reply)| self.answer(it, reply));
                    return Ok(());
                }
                Err(Failure::Replaced) => return Err(Replaced),
                // Small writes can replace large values. One by one and in steps, they fit.
                Err(Failure::Refused(_)) => {}
            }
        }
        for queued in batch {
            if let Some(later) = self.behind_own_session(&queued.0) {
                later.push(queued);
                continue;
            }
            let is_upgraded = self.manager.state().is_upgraded;
            let result = match is_upgraded {
                true => match self.reserve(&queued.0).await {
                    Ok(timestamp) => {
                        self.large.insert(timestamp, (queued, Vec::new()));
                        continue;
                    }
                    Err(failure) => Err(failure),
                },
                false => self.commit_alone(&queued.0).await,
            };
            let reply = match result {
                Ok(committed) => Reply::Committed(committed),
                Err(Failure::Replaced) => return Err(Replaced),
                Err(Failure::Refused(why)) => Reply::failed(why),
            };
            self.answer(queued, reply);
        }
        Ok(())
    }

    /// Commits a large transaction at a later timestamp, and has its rows written.
    async fn reserve(&mut self, request: &CommitRequest) -> Result<u64, Failure> {
        let (manager, staged) = (Arc::clone(&self.manager), self.staged(request).await?);
        let timestamp = large::choose_timestamp(&self.head, staged, &manager.options);
        let (holder, changes_catalog) = (request.claim.holder, request.changes_catalog);
        let reserved =
            Reserved { holder, timestamp, staged, changes_catalog, time_ms: self.time_ms };
        let (mut batch, mut head) = (Batch::default(), self.head.clone());
        batch.add_destroys(&request.destroys, timestamp);
        batch.set(layout::progress_key(holder), &Progress::default());
        head.reserved.push(reserved);
        head.reserved.sort_by_key(|it| it.timestamp);
        self.write_commits(batch, head).await?;
        self.manager.db.spawn(async move {
            let write = pin!(large::write_all(&manager, reserved));
            match manager.stop.or(contain("sql-large-commit", write)).await {
                Some(Some(Ok(()))) => _ = manager.state().written.insert(timestamp),
                _ => manager.stop.set(),
            }
            manager.commit_queued.notify_one();
        });
        Ok(timestamp)
    }

    /// Shows the first reserved transaction, all of whose versions are written, and numbers its events.
    async fn publish(&mut self) -> Result<(), Replaced> {
        let (mut batch, mut head) = (Batch::default(), self.head.clone());
        let Reserved { holder, timestamp, staged, changes_catalog, time_ms } =
            head.reserved.remove(0);
        self.read_time().await;
        self.time_ms = self.time_ms.max(time_ms);
        let offset = head.applied.feed_bytes;
        head.applied.timestamp = timestamp;
        let committed =
            batch.add_outcome(holder, changes_catalog, staged.event_bytes, &mut head.applied);
        if let Some(sequence) = committed.feed_sequence {
            let (time_ms, chunks, events) = (self.time_ms, staged.event_chunks, Bytes::new());
            let pointer = FeedChunk { offset, time_ms, chunks, events, stored_at: Some(timestamp) };
            batch.set(layout::numbered(FEED, &[sequence, 0]), &pointer);
        }
        batch.writes.push((layout::progress_key(holder), None));
        // Nobody has noted which keys it wrote, so the nodes must distrust their whole caches.
        self.manager.state().recent_writes = RecentWrites::after(timestamp);
        // If even this write is refused, the next manager tries it again.
        self.write(batch, head).await.map_err(|_| Replaced)?;
        self.note_unknown_queues();
        if let Some((queued, later)) = self.large.remove(&timestamp) {
            self.answer(queued, Reply::Committed(committed));
            let commits = &mut self.manager.state().commits;
            later.into_iter().rev().for_each(|queued| commits.push_front(queued));
        }
        Ok(())
    }

    /// A large transaction has been published, and may have had messages.
    fn note_unknown_queues(&self) {
        self.manager.state().filled.is_incomplete = true;
        self.manager.queue_filled.notify_one();
    }

    async fn staged(&self, request: &CommitRequest) -> crate::Result<Staged> {
        let Manager { db, options, .. } = &*self.manager;
        match &request.body {
            Body::Staged(staged) => Ok(*staged),
            Body::Inline { writes, events } => {
                stage(db, options, request.claim.holder, writes, std::slice::from_ref(events)).await
            }
        }
    }

    fn answer(&self, (request, caller): Queued, reply: Reply) {
        let (holder, now) = (request.claim.holder, self.manager.db.now());
        match reply {
            Reply::Committed(_) => {
                let holders = &mut self.manager.state().holders;
                request.branch.into_iter().for_each(|step| holders.step_branch(holder, step, now));
                holders.end_commit(holder);
            }
            _ => self.manager.state().holders.fail_commit(holder),
        }
        self.manager.commit_applied.notify_waiters();
        self.manager.metrics.commits.add(u64::from(matches!(reply, Reply::Committed(_))));
        // A caller that is gone finds the outcome in the batch record.
        let _ = caller.send(reply);
    }

    async fn commit_inline(
        &mut self,
        requests: &[&CommitRequest],
    ) -> Result<Vec<Committed>, Failure> {
        let mut applied = self.head.applied;
        applied.timestamp += 1;
        let (mut batch, mut rows, mut outcomes) = (Batch::default(), BTreeMap::new(), Vec::new());
        for (place, request) in (0..).zip(requests) {
            let Body::Inline { writes, events } = &request.body else { unreachable!("not staged") };
            let is_row = |write: &&KeyWrite| !batch.add_message(write, applied.timestamp, place);
            rows.extend(writes.iter().filter(is_row).cloned());
            let (offset, chunks) = (applied.feed_bytes, events.len().div_ceil(CHUNK_BYTES) as u64);
            outcomes.push(add_commit(&mut batch, request, events.len() as u64, &mut applied));
            for (index, events) in
                events.chunks(CHUNK_BYTES).map(|it| events.slice_ref(it)).enumerate()
            {
                let chunk =
                    FeedChunk { offset, time_ms: self.time_ms, chunks, events, stored_at: None };
                batch.set(layout::numbered(FEED, &[applied.feed_sequence, index as u64]), &chunk);
            }
        }
        self.add_rows(&mut batch, &Vec::from_iter(rows)).await?;
        self.write_commits(batch, Head { applied, ..self.head.clone() }).await?;
        Ok(outcomes)
    }

    async fn commit_alone(&mut self, request: &CommitRequest) -> Result<Committed, Failure> {
        assert!(self.head.reserved.is_empty(), "a cluster is never downgraded");
        let (holder, staged) = (request.claim.holder, self.staged(request).await?);
        let mut target = self.head.applied;
        target.timestamp += 1;
        let mut batch = Batch::default();
        let committed = add_commit(&mut batch, request, staged.event_bytes, &mut target);
        let pending = Pending { holder, staged, next_chunk: 0, time_ms: self.time_ms, target };
        self.write_commits(batch, Head { pending: Some(pending), ..self.head.clone() }).await?;
        self.finish_pending().await.map_err(|Replaced| Failure::Replaced)?;
        Ok(committed)
    }

    /// Applies the rest of a large transaction. It has committed, so there is no giving up.
    async fn finish_pending(&mut self) -> Result<(), Replaced> {
        while let Some(pending) = self.head.pending.clone() {
            match self.apply_chunk(pending).await {
                Ok(()) => {}
                Err(Failure::Replaced) => return Err(Replaced),
                Err(Failure::Refused(why)) => {
                    tracing::error!("a committed SQL transaction cannot be applied yet: {why}");
                    self.manager.db.sleep(self.manager.options.client_timeout).await;
                }
            }
        }
        Ok(())
    }

    async fn apply_chunk(&mut self, pending: Pending) -> Result<(), Failure> {
        let Pending { holder, staged, next_chunk, time_ms, target } = pending;
        let Staged { write_chunks, event_chunks, .. } = staged;
        let mut batch = Batch::default();
        if next_chunk == write_chunks + event_chunks {
            let head = Head { applied: target, pending: None, ..self.head.clone() };
            return self.write(batch, head).await.map(|()| self.note_unknown_queues());
        }
        let key = layout::staged_key(holder, next_chunk);
        let Some(chunk) = self.get(vec![key.clone()]).await?.pop().flatten() else {
            self.manager.confirm().await.map_err(|_| Failure::Replaced)?;
            return Err(Failure::Refused(format!("its chunk {next_chunk} is missing")));
        };
        if let Some(index) = next_chunk.checked_sub(write_chunks) {
            let (offset, events) = (self.head.applied.feed_bytes, Bytes::decode(chunk)?);
            let chunk =
                FeedChunk { offset, time_ms, chunks: event_chunks, events, stored_at: None };
            batch.set(layout::numbered(FEED, &[target.feed_sequence, index]), &chunk);
        } else {
            batch = self.apply_all_but_last_piece(&Vec::decode(chunk)?).await?;
        }
        batch.writes.push((key, None));
        let pending = Some(Pending { next_chunk: next_chunk + 1, ..pending });
        self.write(batch, Head { pending, ..self.head.clone() }).await
    }

    /// Splits rows into pieces whose replaced versions fit a write. Usually that is one piece.
    async fn apply_all_but_last_piece(&mut self, mut rows: &[KeyWrite]) -> Result<Batch, Failure> {
        let mut count = rows.len();
        loop {
            let (mut batch, (piece, rest)) =
                (Batch::default(), rows.split_at(count.min(rows.len())));
            match self.add_rows(&mut batch, piece).await {
                Err(Failure::Refused(_)) if count > 1 => count /= 2,
                Err(failure) => return Err(failure),
                Ok(()) if rest.is_empty() => return Ok(batch),
                Ok(()) => {
                    self.write(batch, self.head.clone()).await?;
                    rows = rest;
                }
            }
        }
    }

    /// Adds new versions at the next timestamp, and moves those that they replace aside.
    async fn add_rows(&self, batch: &mut Batch, rows: &[KeyWrite]) -> Result<(), Failure> {
        let timestamp = self.head.applied.timestamp + 1;
        let keys: Vec<Bytes> = rows.iter().map(|(key, _)| layout::data_key(key)).collect();
        let stored = self.newest(&keys).await?;
        let bytes: usize = stored.iter().flatten().map(Bytes::len).sum();
        if rows.len() > 1 && bytes > STEPS_REPLACED * self.manager.options.step_bytes {
            return Err(Failure::Refused("the replaced versions are too large".into()));
        }
        {
            let recent_writes = &mut self.manager.state().recent_writes;
            rows.iter().for_each(|(key, _)| recent_writes.add(key, timestamp));
        }
        Ok(batch.add_rows(rows, stored, timestamp)?)
    }

    /// Writes a batch that commits transactions, and with it the counters that they have used.
    async fn write_commits(&mut self, mut batch: Batch, head: Head) -> Result<(), Failure> {
        let names = std::mem::take(&mut self.manager.state().changed_counters);
        for name in &names {
            let last = self.manager.state().counters[name];
            batch.writes.push((layout::counter_key(name), (last > 0).then(|| last.encode())));
        }
        let result = self.write(batch, head).await;
        match result {
            Ok(()) => self.manager.metrics.batches.add(1),
            Err(_) => self.manager.state().changed_counters.extend(names),
        }
        result
    }

    /// Writes a batch exactly once, if this is still the manager.
    async fn write(&mut self, mut batch: Batch, mut head: Head) -> Result<(), Failure> {
        head.serial += 1;
        let (before, after) = (self.head.applied.timestamp, head.applied.timestamp);
        assert!(before <= after, "the timestamp moves back from {before} to {after}");
        let is_ahead = |reserved: &Reserved| reserved.timestamp > after;
        assert!(head.reserved.iter().all(is_ahead), "timestamp {after} shows provisional versions");
        batch.seal(layout::numbered(BATCHES, &[after.max(before + 1), head.serial]));
        batch.set(HEAD.into(), &head);
        let (db, writes, next) = (&self.manager.db, &batch, &head);
        let attempt = |txn: handle::db::Transaction| async move {
            let stored = txn.get(&BUCKET, HEAD).await?.map(Head::decode).transpose()?;
            let Some(stored) = stored.filter(|it| it.epoch == next.epoch) else { return Ok(false) };
            // An attempt with an unknown outcome has either happened by now, or it will conflict
            // with this one on the head.
            if stored.serial < next.serial {
                writes.write_into(&txn);
            }
            Ok(true)
        };
        let mut in_doubt = false;
        loop {
            match db.transact(attempt).await {
                Ok(true) => break,
                Ok(false) => return Err(Failure::Replaced),
                // Only a new epoch makes sure that the earlier attempt cannot happen any more.
                Err(Error::Internal(_)) if in_doubt => return Err(Failure::Replaced),
                Err(Error::Internal(why)) => return Err(Failure::Refused(why)),
                Err(_) => in_doubt = true,
            }
            db.sleep(self.manager.options.tick() / 10).await;
        }
        let mut state = self.manager.state();
        batch.rows.iter().for_each(|(key, version)| state.rows.written(key, version));
        state.applied = head.applied;
        if !batch.queues.is_empty() {
            state.filled.names.extend(batch.queues);
            self.manager.queue_filled.notify_one();
        }
        self.head = head;
        Ok(())
    }

    /// The stored versions of rows, from memory if they are there.
    async fn newest(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, Failure> {
        let known: Vec<_> = {
            let rows = &self.manager.state().rows;
            keys.iter().map(|key| rows.get(key)).collect()
        };
        let missing = keys.iter().zip(&known).filter(|(_, known)| known.is_none());
        let missing: Vec<Bytes> = missing.map(|(key, _)| key.clone()).collect();
        let read = if missing.is_empty() { Vec::new() } else { self.get(missing).await? };
        let mut read = read.into_iter();
        Ok(known.into_iter().map(|known| known.or_else(|| read.next().flatten())).collect())
    }

    /// Reads keys, for as long as it takes.
    async fn get(&self, keys: Vec<Bytes>) -> Result<Vec<Option<Bytes>>, Failure> {
        loop {
            match self.manager.db.get_many(&BUCKET, keys.clone()).await {
                Ok(found) => return Ok(found.into_iter().map(|it| Some(it?.value)).collect()),
                Err(handle::db::Error::Refused(why)) => return Err(Failure::Refused(why)),
                Err(_) => self.manager.db.sleep(self.manager.options.tick() / 10).await,
            }
        }
    }
}

/// Adds all of a commit but its rows and events, and moves `applied` past it.
fn add_commit(
    batch: &mut Batch,
    request: &CommitRequest,
    event_bytes: u64,
    applied: &mut Snapshot,
) -> Committed {
    batch.add_destroys(&request.destroys, applied.timestamp);
    batch.add_outcome(request.claim.holder, request.changes_catalog, event_bytes, applied)
}

impl<E: Into<Error>> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure::Refused(error.into().to_string())
    }
}
