//! Writes the head, one write at a time.
//!
//! Once the [lanes](crate::lanes) are open, the head follows the published batches, and a large
//! transaction is the only commit that passes through here. It commits by a write that names its
//! staged chunks in the head. Its rows are written [in steps](crate::steps), and a further write of
//! the head publishes them. If that is interrupted, by a crash or by a backup, the next manager
//! continues it.
//!
//! Until then, the writer also writes the [rows](super::earlier).

use super::inherited::{self, StoredLocks};
use super::large::{self, Large};
use super::sequencer::Sequencer;
use super::{Manager, batches, earlier, recovery};
use crate::Error;
use crate::batch::{Batch, STEPS_IN_BATCH};
use crate::feed::runs::{Part, Run};
use crate::lanes::{self, Lane, Summary};
use crate::layout::{
    self, BATCHES, BUCKET, FEED, FeedChunk, Field, HEAD, Head, HolderId, Progress, Reserved, Staged,
};
use crate::message::{Body, CommitRequest, Reply};
use crate::staging::Stager;
use bytes::Bytes;
use kit::resources::tasks::contain;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::{Notify, oneshot};

/// A commit that waits for the writer.
pub struct Queued {
    pub request: CommitRequest,
    /// Whether its node wants to write the rows of a reserved timestamp.
    pub node_writes: bool,
    pub caller: oneshot::Sender<Reply>,
}

pub struct Writer {
    pub(super) manager: Arc<Manager>,
    /// As it is stored.
    pub(super) head: Head,
    /// The reserved transactions, by timestamp. Each has the later commits of its session, which its
    /// locks do not keep off its rows.
    large: BTreeMap<u64, (CommitRequest, Vec<Queued>)>,
}

pub struct Replaced;

pub(super) enum Failure {
    Replaced,
    /// Nothing was written, and the same write would fail again.
    Refused(String),
}

impl Writer {
    pub fn new(manager: Arc<Manager>, head: Head) -> Writer {
        Writer { manager, head, large: BTreeMap::new() }
    }

    /// Runs until the manager has been replaced.
    pub async fn run(mut self) {
        while self.take_turn().await.is_ok() {}
    }

    /// Finishes the large transactions of earlier managers, up to the last whose locks are gone.
    pub async fn finish_unprotected(
        &mut self,
        stored: &BTreeMap<HolderId, StoredLocks>,
    ) -> Result<(), Replaced> {
        earlier::finish_pending(self).await?;
        while self.head.reserved.iter().any(|it| !stored.contains_key(&it.holder)) {
            large::write_all(&self.manager, self.head.reserved[0]).await?;
            self.publish().await?;
        }
        Ok(())
    }

    /// Continues the others as if they had committed under this manager.
    pub fn inherit(&mut self, mut stored: BTreeMap<HolderId, StoredLocks>) {
        for reserved in self.head.reserved.clone() {
            let record = stored.remove(&reserved.holder).expect("the others are finished");
            let request = CommitRequest {
                claim: record.claim,
                requires: Vec::new(),
                body: Body::Staged(reserved.staged),
                changes_catalog: reserved.changes_catalog,
                destroys: Vec::new(),
                branch: None,
            };
            self.manager.state().holders.inherit(record, self.manager.db.now());
            let node_is_done = self.add_large(reserved, request, None);
            self.write_rest(reserved, Some(node_is_done));
        }
    }

    async fn take_turn(&mut self) -> Result<(), Replaced> {
        let manager = Arc::clone(&self.manager);
        let (opens_lanes, can_publish) = {
            let mut state = manager.state();
            let is_wanted = std::mem::take(&mut state.wants_lanes) && state.sequencer.is_none();
            let can_publish = state.large.values().next().is_some_and(|first| first.is_written);
            (is_wanted && state.can_open_lanes(), can_publish)
        };
        if opens_lanes {
            return self.open_lanes().await;
        } else if can_publish {
            return self.publish().await;
        }
        let batch = self.take_batch();
        if !batch.is_empty() {
            return self.commit(batch).await;
        }
        let (is_behind, is_due) = {
            let state = manager.state();
            let is_due = state.sequencer.as_ref().is_some_and(Sequencer::is_head_due);
            (state.stored != state.applied, is_due || state.wants_head)
        };
        let woken = manager.head_due.notified();
        if !is_behind {
            woken.await;
        } else if is_due || manager.db.within(manager.options.tick(), woken).await.is_none() {
            let (batch, head) = self.next_head();
            // If even this write is refused, the next manager tries it again.
            self.write(batch, head).await.map_err(|_| Replaced)?;
        }
        Ok(())
    }

    async fn open_lanes(&mut self) -> Result<(), Replaced> {
        let (mut batch, mut head) = self.next_head();
        let timestamp = head.applied.timestamp;
        head.issued = Some(timestamp);
        lanes::keys().for_each(|key| batch.set(key, &Lane::default()));
        self.write(batch, head).await.map_err(|_| Replaced)?;
        let Manager { db, options, epoch, .. } = &*self.manager;
        let versions = recovery::versions(db, *epoch).await.map_err(|_| Replaced)?;
        let (mut sequencer, mut state) =
            (Sequencer::new(timestamp, versions, options.cache_bytes), self.manager.state());
        sequencer.changed_counters.clone_from(&state.changed_counters);
        state.sequencer = Some(sequencer);
        self.manager.head_stored.notify_waiters();
        Ok(())
    }

    /// Inline commits from the front of the queue, or a single staged one.
    fn take_batch(&mut self) -> Vec<Queued> {
        let next = self.head.applied.timestamp + 1;
        if self.head.issued.is_none()
            && self.head.reserved.first().is_some_and(|it| it.timestamp == next)
        {
            return Vec::new();
        }
        let manager = Arc::clone(&self.manager);
        let (commits, mut batch) = (&mut manager.state().commits, Vec::new());
        let mut bytes = 0;
        while let Some(Queued { request, .. }) = commits.front() {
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
        large.find(|(first, _)| session(first) == session(request)).map(|(_, later)| later)
    }

    async fn commit(&mut self, batch: Vec<Queued>) -> Result<(), Replaced> {
        let time_ms = self.manager.read_time().await;
        let requests = Vec::from_iter(batch.iter().map(|queued| &queued.request));
        if let (Body::Inline { .. }, None) = (&requests[0].body, self.head.issued) {
            match earlier::commit_inline(self, &requests, time_ms).await {
                Ok(outcomes) => {
                    for (queued, committed) in batch.into_iter().zip(outcomes) {
                        self.answer(
                            queued.request,
                            Some(queued.caller),
                            Reply::Committed(committed),
                        );
                    }
                    return Ok(());
                }
                Err(Failure::Replaced) => return Err(Replaced),
                // Small writes can replace large values. One by one and in steps, they fit.
                Err(Failure::Refused(_)) => {}
            }
        }
        for queued in batch {
            if let Some(later) = self.behind_own_session(&queued.request) {
                later.push(queued);
                continue;
            }
            let reply = match self.reserve(&queued.request, time_ms).await {
                Ok(reserved) => {
                    self.have_written(reserved, queued);
                    continue;
                }
                Err(Failure::Replaced) => return Err(Replaced),
                Err(Failure::Refused(why)) => Reply::failed(why),
            };
            self.answer(queued.request, Some(queued.caller), reply);
        }
        Ok(())
    }

    /// Commits a large transaction at a later timestamp.
    async fn reserve(
        &mut self,
        request: &CommitRequest,
        time_ms: u64,
    ) -> Result<Reserved, Failure> {
        let staged = self.staged(request).await?;
        inherited::store(&self.manager, request).await;
        let timestamp = {
            let mut state = self.manager.state();
            let last =
                state.sequencer.as_ref().map_or(state.applied.timestamp, Sequencer::last_issued);
            let timestamp =
                large::choose_timestamp(&self.head, last, staged, &self.manager.options);
            state.sequencer.iter_mut().for_each(|it| it.reserve(timestamp));
            timestamp
        };
        let (holder, changes_catalog) = (request.claim.holder, request.changes_catalog);
        let reserved = Reserved { holder, timestamp, staged, changes_catalog, time_ms };
        let (mut batch, mut head) = self.next_head();
        batch.add_destroys(&request.destroys, timestamp);
        batch.set(layout::progress_key(holder), &Progress::default());
        head.reserved.push(reserved);
        head.reserved.sort_by_key(|it| it.timestamp);
        let result = self.write(batch, head).await;
        match result {
            Ok(()) => self.manager.metrics.batches.add(1),
            // After any other failure, it may have been written.
            Err(Failure::Refused(_)) => {
                self.manager.state().sequencer.iter_mut().for_each(|it| it.cancel(timestamp));
                inherited::discard(&self.manager.db, holder);
            }
            Err(Failure::Replaced) => {}
        }
        result.map(|()| reserved)
    }

    /// Has the rows of a reserved transaction written, by its node if that wants to.
    fn have_written(
        &mut self,
        reserved: Reserved,
        Queued { request, node_writes, caller }: Queued,
    ) {
        let mut node = Some(caller);
        let node_is_done = self.add_large(reserved, request, node.take_if(|_| !node_writes));
        let is_told = node.is_some_and(|node| node.send(Reply::Reserved(reserved)).is_ok());
        self.write_rest(reserved, is_told.then_some(node_is_done));
    }

    /// Returns what is notified when the transaction's node has ended its steps.
    fn add_large(
        &mut self,
        reserved: Reserved,
        request: CommitRequest,
        caller: Option<oneshot::Sender<Reply>>,
    ) -> Arc<Notify> {
        let large = Large { caller, ..Large::default() };
        let node_is_done = Arc::clone(&large.node_is_done);
        self.manager.state().large.insert(reserved.timestamp, large);
        self.large.insert(reserved.timestamp, (request, Vec::new()));
        node_is_done
    }

    /// Writes a transaction's remaining steps in the background, after its node if that may write.
    fn write_rest(&self, reserved: Reserved, node_is_done: Option<Arc<Notify>>) {
        let (manager, timestamp) = (Arc::clone(&self.manager), reserved.timestamp);
        self.manager.db.spawn(async move {
            let write = pin!(async {
                if let Some(node_is_done) = &node_is_done {
                    large::await_node(&manager, reserved, node_is_done).await;
                }
                large::write_all(&manager, reserved).await
            });
            match manager.stop.or(contain("sql-large-commit", write)).await {
                Some(Some(Ok(()))) => {
                    manager.state().large.entry(timestamp).and_modify(|it| it.is_written = true);
                }
                _ => manager.stop.set(),
            }
            manager.head_due.notify_one();
        });
    }

    /// Shows the first reserved transaction, all of whose versions are written, and numbers its events.
    async fn publish(&mut self) -> Result<(), Replaced> {
        let manager = Arc::clone(&self.manager);
        let Reserved { holder, timestamp, staged, changes_catalog, time_ms } =
            self.head.reserved[0];
        let time_ms = manager.read_time().await.max(time_ms);
        let time_ms = {
            let mut state = manager.state();
            state.sequencer.iter_mut().for_each(|it| it.pass(timestamp));
            state.time_ms = state.time_ms.max(time_ms);
            state.time_ms
        };
        loop {
            let published = manager.commit_applied.notified();
            if !manager.state().sequencer.as_ref().is_some_and(|it| it.has_issued_before(timestamp))
            {
                break;
            }
            published.await;
        }
        let (mut batch, mut head) = self.next_head();
        let (mut run, chunks) = (Run::after(&head.applied), staged.event_chunks);
        head.reserved.remove(0);
        head.applied.timestamp = timestamp;
        let commit = Summary { holder, event_bytes: staged.event_bytes, changes_catalog };
        let committed = batch.add_outcome(&commit, &mut head.applied);
        match (committed.feed_sequence, head.issued) {
            (None, _) => {}
            (Some(_), Some(_)) => {
                run.parts.push(Part::Large { timestamp, time_ms, chunks });
                run.add_to(&mut batch);
            }
            (Some(sequence), None) => {
                let (offset, events, stored_at) = (run.offset, Bytes::new(), Some(timestamp));
                let pointer = FeedChunk { offset, time_ms, chunks, events, stored_at };
                batch.set(layout::numbered(FEED, &[sequence, 0]), &pointer);
            }
        }
        batch.writes.push((layout::progress_key(holder), None));
        {
            // Nobody has noted which keys it wrote, so the nodes must distrust their whole caches.
            let mut state = manager.state();
            state.recent_writes.miss(timestamp);
            state.sequencer.iter_mut().for_each(|it| it.last_writes.miss(timestamp));
        }
        // If even this write is refused, the next manager tries it again.
        self.write(batch, head).await.map_err(|_| Replaced)?;
        inherited::discard(&manager.db, holder);
        self.note_unknown_queues();
        let caller = manager.state().large.remove(&timestamp).and_then(|large| large.caller);
        if let Some((request, later)) = self.large.remove(&timestamp) {
            self.answer(request, caller, Reply::Committed(committed));
            let commits = &mut manager.state().commits;
            later.into_iter().rev().for_each(|queued| commits.push_front(queued));
        }
        batches::publish(&manager, &mut manager.state());
        Ok(())
    }

    /// A large transaction has been published, and may have had messages.
    pub(super) fn note_unknown_queues(&self) {
        self.manager.state().filled.is_incomplete = true;
        self.manager.queue_filled.notify_one();
    }

    pub(super) async fn staged(&self, request: &CommitRequest) -> crate::Result<Staged> {
        let Manager { db, options, .. } = &*self.manager;
        match &request.body {
            Body::Staged(staged) => Ok(*staged),
            Body::Inline { writes, events } => {
                let mut stager = Stager::new(db, options, request.claim.holder);
                stager.add_writes(writes.clone()).await?;
                stager.add_event(events).await?;
                stager.into_staged().await
            }
        }
    }

    fn answer(&self, request: CommitRequest, caller: Option<oneshot::Sender<Reply>>, reply: Reply) {
        let (holder, now) = (request.claim.holder, self.manager.db.now());
        match reply {
            Reply::Committed(_) => {
                self.manager.state().holders.complete_commit(holder, request.branch, now)
            }
            _ => self.manager.state().holders.fail_commit(holder),
        }
        self.manager.commit_applied.notify_waiters();
        self.manager.metrics.commits.add(u64::from(matches!(reply, Reply::Committed(_))));
        // A caller that is gone finds the outcome in the batch record.
        let _ = caller.map(|caller| caller.send(reply));
    }

    /// The head after all that is published, with the records that go with it.
    pub(super) fn next_head(&self) -> (Batch, Head) {
        let (mut head, mut state) = (self.head.clone(), self.manager.state());
        state.wants_head = false;
        let batch =
            lanes::fold(&mut head, state.sequencer.as_ref().map_or(&[], Sequencer::unstored));
        assert_eq!(head.applied, state.applied, "the head differs from what is published");
        (batch, head)
    }

    /// Writes a head with its batch, and with the counters that have changed.
    pub(super) async fn write(&mut self, mut batch: Batch, mut head: Head) -> Result<(), Failure> {
        let names = {
            let mut state = self.manager.state();
            head.issued = state.sequencer.as_ref().map(Sequencer::last_issued).or(head.issued);
            for name in &state.changed_counters {
                let last = state.counters[name];
                batch.writes.push((layout::counter_key(name), (last > 0).then(|| last.encode())));
            }
            std::mem::take(&mut state.changed_counters)
        };
        let result = self.write_once(batch, head).await;
        if result.is_err() {
            self.manager.state().changed_counters.extend(names);
        }
        self.manager.head_stored.notify_waiters();
        result
    }

    /// Writes exactly once, if this is still the manager.
    async fn write_once(&mut self, mut batch: Batch, mut head: Head) -> Result<(), Failure> {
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
        state.stored = head.applied;
        if state.applied.timestamp <= after {
            state.applied = head.applied;
        }
        state.sequencer.iter_mut().for_each(|sequencer| sequencer.note_stored(after));
        if !batch.queues.is_empty() {
            state.filled.names.extend(batch.queues);
            self.manager.queue_filled.notify_one();
        }
        self.head = head;
        Ok(())
    }
}

impl<E: Into<Error>> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure::Refused(error.into().to_string())
    }
}
