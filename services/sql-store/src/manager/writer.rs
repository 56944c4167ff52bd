//! Writes the head, one write at a time.
//!
//! The head follows the batches that the [journal](super::journal) has published. A large transaction
//! commits here, by a write that names its staged chunks in the head. It first waits until the shards
//! have the earlier versions of its rows. Its rows are written [in steps](super::steps), and a further
//! write of the head publishes them. If that is interrupted, by a crash or by a backup, the next
//! manager continues it.

use super::inherited::{self, StoredLocks};
use super::journal::Queued;
use super::large::{self, Large};
use super::steps::CHUNKS_IN_RECORD;
use super::{Manager, State, pending};
use crate::layout::batch::Batch;
use crate::layout::feed::runs::{Part, Run};
use crate::layout::slots::{self, Slot, Summary};
use crate::layout::{
    self, BATCHES, BUCKET, Field, HEAD, Head, HolderId, Progress, Reserved, Staged,
};
use crate::message::{Body, CommitRequest, Reply};
use crate::staging::Stager;
use crate::{Error, KeyRange};
use kit::resources::tasks::contain;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

pub struct Writer {
    pub(super) manager: Arc<Manager>,
    /// As it is stored.
    pub(super) head: Head,
}

pub struct Replaced;

pub(super) enum Failure {
    Replaced,
    /// Nothing was written, and the same write would fail again.
    Refused(String),
}

impl Writer {
    pub fn new(manager: Arc<Manager>, head: Head) -> Writer {
        Writer { manager, head }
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
        pending::finish(self).await?;
        if self.head.issued.is_none() {
            self.open_slots().await?;
        }
        while self.head.reserved.iter().any(|it| !stored.contains_key(&it.holder)) {
            large::write_all(&self.manager, self.head.reserved[0], Vec::new()).await?;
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
            self.write_steps(reserved, request, Vec::new());
        }
    }

    async fn take_turn(&mut self) -> Result<(), Replaced> {
        let manager = Arc::clone(&self.manager);
        manager.expire_commits();
        if manager.state().large.values().next().is_some_and(|first| first.is_written) {
            return self.publish().await;
        }
        let (ready, is_behind, is_due) = {
            let State { large_queue, redo, stored, applied, journal, wants_head, .. } =
                &mut *manager.state();
            let ready = large_queue.iter().position(|queued| queued.is_applied(redo));
            let ready = ready.and_then(|place| large_queue.remove(place));
            (ready, stored != applied, journal.is_head_due() || *wants_head)
        };
        if let Some(queued) = ready {
            return self.commit(queued).await;
        }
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

    async fn open_slots(&mut self) -> Result<(), Replaced> {
        let (mut batch, mut head) = self.next_head();
        head.issued = Some(head.applied.timestamp);
        slots::keys().for_each(|key| batch.set(key, &Slot::default()));
        self.write(batch, head).await.map_err(|_| Replaced)
    }

    async fn commit(&mut self, queued: Queued) -> Result<(), Replaced> {
        let (request, time_ms) = (queued.submission.commit, self.manager.read_time().await);
        match self.reserve(&request, time_ms).await {
            Ok(reserved) => self.write_steps(reserved, request, queued.submission.unread),
            Err(Failure::Refused(why)) => self.answer(request, Reply::failed(why)),
            Err(Failure::Replaced) => return Err(Replaced),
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
            // The journal may be writing this one.
            let last = state.applied.timestamp + 1;
            let timestamp =
                large::choose_timestamp(&self.head, last, staged, &self.manager.options);
            let is_free = state.journal.reserved.insert(timestamp);
            assert!(is_free && timestamp > last, "timestamp {timestamp} is reserved after {last}");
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
                self.manager.state().journal.reserved.remove(&timestamp);
                inherited::discard(&self.manager.db, holder);
            }
            Err(Failure::Replaced) => {}
        }
        result.map(|()| reserved)
    }

    /// Writes a transaction's remaining steps in the background.
    fn write_steps(&self, reserved: Reserved, request: CommitRequest, unread: Vec<KeyRange>) {
        let (manager, timestamp) = (Arc::clone(&self.manager), reserved.timestamp);
        manager.state().large.insert(timestamp, Large { request, is_written: false });
        self.manager.db.spawn(async move {
            let write = pin!(large::write_all(&manager, reserved, unread));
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
        let _turn = manager.publishing.lock().await;
        let time_ms = manager.read_time().await.max(time_ms);
        manager.state().time_ms = time_ms;
        let (mut batch, mut head) = self.next_head();
        let (mut run, chunks) = (Run::after(&head.applied), staged.event_chunks);
        head.reserved.remove(0);
        assert!(
            head.applied.timestamp < timestamp,
            "reserved timestamp {timestamp} has been passed"
        );
        head.applied.timestamp = timestamp;
        let commit = Summary { holder, event_bytes: staged.event_bytes, changes_catalog };
        let committed = batch.add_outcome(&commit, &mut head.applied);
        run.parts.extend(committed.feed_sequence.map(|_| Part::Large {
            timestamp,
            time_ms,
            chunks,
        }));
        run.add_to(&mut batch);
        let end = staged.write_chunks + chunks;
        let left =
            (end.saturating_sub(CHUNKS_IN_RECORD)..end).map(|it| layout::staged_key(holder, it));
        batch.writes.extend(left.chain([layout::progress_key(holder)]).map(|key| (key, None)));
        manager.state().redo.miss(timestamp);
        // If even this write is refused, the next manager tries it again.
        self.write(batch, head).await.map_err(|_| Replaced)?;
        inherited::discard(&manager.db, holder);
        self.note_unknown_queues();
        manager.state().journal.reserved.remove(&timestamp);
        manager.journal_due.notify_one();
        manager.applier_due.notify_one();
        let large = manager.state().large.remove(&timestamp);
        large.into_iter().for_each(|it| self.answer(it.request, Reply::Committed(committed)));
        Ok(())
    }

    /// A large transaction has been published, and may have had messages.
    pub(super) fn note_unknown_queues(&self) {
        self.manager.state().filled.is_incomplete = true;
        self.manager.queue_filled.notify_one();
    }

    async fn staged(&self, request: &CommitRequest) -> crate::Result<Staged> {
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

    fn answer(&self, request: CommitRequest, reply: Reply) {
        self.manager.metrics.commits.add(u64::from(matches!(reply, Reply::Committed(_))));
        self.manager.state().answer(request, reply, self.manager.db.now());
        self.manager.commit_applied.notify_waiters();
    }

    /// The head after all that is published, with the records that go with it.
    fn next_head(&self) -> (Batch, Head) {
        let (mut head, mut state) = (self.head.clone(), self.manager.state());
        state.wants_head = false;
        let batch = slots::fold(&mut head, &state.journal.unstored);
        assert_eq!(head.applied, state.applied, "the head differs from what is published");
        (batch, head)
    }

    /// Writes a head with its batch, and with the counters that have changed.
    pub(super) async fn write(&mut self, mut batch: Batch, mut head: Head) -> Result<(), Failure> {
        let names = {
            let mut state = self.manager.state();
            head.issued = head.issued.and(Some(head.applied.timestamp));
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
        state.journal.unstored.retain(|slot| slot.timestamp > after);
        self.manager.journal_due.notify_one();
        self.manager.metrics.keys.add(batch.writes.len() as u64);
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
