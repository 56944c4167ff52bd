//! Writes the small commits, one batch at a time.
//!
//! The commits that arrive during one write form the next batch. They share a timestamp, since their
//! locks keep their keys apart. A batch is one write to its [slot](crate::layout::slots), with its events and
//! a *redo record* of its rows. Once that is durable the batch is published: its rows join the
//! [tail](super::redo), its locks are released and its callers get their answers.
//!
//! Messages and the ranges to destroy go to their own keys in the same write. So do the rows of a
//! store's first commit, after which the [applier](super::applier) is started.

use super::redo::Redo;
use super::{Manager, State, applier};
use crate::Options;
use crate::layout::batch::{Batch, STEPS_IN_BATCH, replaced_versions};
use crate::layout::slots::{self, COMMITS_IN_BATCH, SLOTS, Slot};
use crate::layout::{self, BATCHES, BUCKET, Field, KeyWrite, TENURE, Tenure};
use crate::message::{CommitRequest, Reply, Submission};
use bytes::Bytes;
use handle::db::{self, Version};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The head is written once it is so many batches behind, before the slots are used up.
const BATCHES_BEHIND: usize = SLOTS as usize * 3 / 4;

/// What the journal shares with the rest of the manager.
#[derive(Default)]
pub struct Journal {
    pub queue: VecDeque<Queued>,
    /// The timestamps of large transactions that are not published.
    pub reserved: BTreeSet<u64>,
    /// The batches that are published, and that the stored head has not passed.
    pub unstored: Vec<Slot>,
    /// The counters that the next batch must carry.
    pub changed_counters: BTreeSet<Bytes>,
}

/// A commit whose locks have been checked.
pub struct Queued {
    pub submission: Submission,
    /// What was published when it arrived.
    pub after: u64,
    /// It fails if its write has not begun by then.
    pub deadline: Duration,
}

enum Failure {
    Replaced,
    /// The batch will never be written.
    NotWritten(db::Error),
}

/// A batch with a timestamp.
struct Attempt {
    slot: Slot,
    /// Its writes, apart from those for its rows.
    batch: Batch,
    rows: Vec<KeyWrite>,
    redo: Redo,
    defers_rows: bool,
}

impl Journal {
    pub fn is_head_due(&self) -> bool {
        self.unstored.len() >= BATCHES_BEHIND
    }
}

/// Runs until the manager has been replaced. `versions` are those of the slots' keys.
pub async fn run(manager: Arc<Manager>, mut versions: Vec<Version>) {
    loop {
        manager.journal_due.notified().await;
        while !manager.state().journal.queue.is_empty() {
            start_applier(&manager).await;
            let time_ms = manager.read_time().await;
            let turn = manager.publishing.lock().await;
            let Some((commits, attempt)) = begin(&manager, time_ms) else {
                drop(turn);
                manager.db.within(manager.options.tick(), manager.journal_due.notified()).await;
                manager.expire_commits();
                continue;
            };
            let version = &mut versions[slots::of(attempt.slot.timestamp)];
            match write(&manager, &attempt, *version).await {
                Ok(new) => {
                    *version = new;
                    publish(&manager, commits, attempt);
                }
                Err(Failure::NotWritten(error)) => retry(&manager, commits, attempt, error),
                Err(Failure::Replaced) => return,
            }
        }
    }
}

/// The first commit of a store leaves no redo record. It may be all that a reader has written, and a
/// [restore](crate::restore) must still be able to replace such a store.
async fn start_applier(manager: &Manager) {
    let is_due = {
        let state = manager.state();
        !state.applier.is_started && state.applied.timestamp > 0
    };
    if is_due {
        // After an error, the next batch tries again.
        let _ = Box::pin(applier::start(manager)).await;
    }
}

/// Takes the next batch, unless that must wait for the head, the applier or a large transaction.
fn begin(manager: &Manager, time_ms: u64) -> Option<(Vec<Queued>, Attempt)> {
    let (mut state, Options { step_bytes, tail_bytes, .. }) = (manager.state(), &manager.options);
    let State { journal, applied, redo, applier, counters, .. } = &mut *state;
    let timestamp = applied.timestamp + 1;
    if journal.unstored.len() == SLOTS as usize
        || journal.reserved.contains(&timestamp)
        || redo.pending_bytes() >= *tail_bytes
    {
        return None;
    }
    let (mut commits, mut held_back, mut bytes) = (Vec::new(), VecDeque::new(), 0);
    while bytes < STEPS_IN_BATCH * step_bytes
        && commits.len() < COMMITS_IN_BATCH
        && let Some(next) = journal.queue.pop_front()
    {
        if applier.holds_back(&next.submission.commit) {
            held_back.push_front(next);
        } else {
            bytes += next.submission.commit.bytes();
            commits.push(next);
        }
    }
    held_back.into_iter().for_each(|queued| journal.queue.push_front(queued));
    commits.first()?;
    let changed = std::mem::take(&mut journal.changed_counters).into_iter();
    let counters = changed.map(|name| (name.clone(), counters[&name])).collect();
    let defers_rows = applier.is_started;
    drop(state);

    let mut batch = Batch::default();
    let requests = commits.iter().map(|queued| &queued.submission.commit);
    let (rows, summaries) = CommitRequest::add_all(&mut batch, requests, timestamp);
    let slot = Slot { timestamp, time_ms, commits: summaries, counters };
    let redo = Redo::new(timestamp, &rows);
    batch.set(slots::key(timestamp), &slot);
    if defers_rows {
        batch.writes.push((slots::redo_key(timestamp), Some(redo.rows.clone())));
    }
    Some((commits, Attempt { slot, batch, rows, redo, defers_rows }))
}

/// Writes a batch at most once, and finds out whether it has. Returns the new version of its slot.
async fn write(manager: &Manager, attempt: &Attempt, version: Version) -> Result<Version, Failure> {
    let (db, key, mut in_doubt) = (&manager.db, slots::key(attempt.slot.timestamp), false);
    loop {
        let expected = vec![(key.clone(), version)];
        let result = match attempt.defers_rows {
            true => db.commit_if(&BUCKET, &expected, |txn| attempt.batch.write_into(txn)).await,
            false => Box::pin(write_with_rows(manager, attempt, expected)).await,
        };
        match result {
            Ok(version) => return Ok(version),
            Err(db::Error::Conflict) => {
                if let Some(version) = Box::pin(read_back(manager, &attempt.slot)).await? {
                    return Ok(version);
                }
            }
            Err(db::Error::Unknown(_)) => in_doubt = true,
            Err(error) if !in_doubt => return Err(Failure::NotWritten(error)),
            Err(_) => {}
        }
        db.sleep(manager.options.tick() / 50).await;
    }
}

/// Writes the rows too, with the versions that they replace.
async fn write_with_rows(
    manager: &Manager,
    Attempt { slot, batch, rows, .. }: &Attempt,
    mut expected: Vec<(Bytes, Version)>,
) -> Result<Version, db::Error> {
    let (db, timestamp, mut more) = (&manager.db, slot.timestamp, Batch::default());
    if timestamp == 1 {
        // A restore replaces the manager of an empty store without writing its slots.
        let tenure = db.get(&BUCKET, TENURE).await?.ok_or(db::Error::Conflict)?;
        Tenure::decode(tenure.value)
            .ok()
            .filter(|it| it.epoch == manager.epoch)
            .ok_or(db::Error::Conflict)?;
        expected.push((TENURE.into(), tenure.version));
    }
    let stored = replaced_versions(db, &manager.options, rows).await?;
    if stored.len() < rows.len() {
        return Err(db::Error::Refused("the replaced versions are too large".into()));
    }
    more.add_rows(rows, stored, timestamp).map_err(|why| db::Error::Refused(why.to_string()))?;
    more.seal(layout::numbered(BATCHES, &[timestamp, 0]));
    db.commit_if(&BUCKET, &expected, |txn| [batch, &more].iter().for_each(|it| it.write_into(txn)))
        .await
}

/// The version of a slot, if it is known to have this batch.
async fn read_back(manager: &Manager, slot: &Slot) -> Result<Option<Version>, Failure> {
    let keys = [TENURE.into(), slots::key(slot.timestamp)];
    let Ok(mut found) = manager.db.get_many(&BUCKET, keys).await else { return Ok(None) };
    let (stored, tenure) = (found.pop().flatten(), found.pop().flatten());
    let tenure = tenure.and_then(|it| Tenure::decode(it.value).ok());
    // A version that a successor has left must not be used.
    tenure.filter(|tenure| tenure.epoch == manager.epoch).ok_or(Failure::Replaced)?;
    Ok(stored.filter(|it| it.value == slot.encode()).map(|it| it.version))
}

fn publish(manager: &Manager, commits: Vec<Queued>, attempt: Attempt) {
    let Attempt { slot, batch, rows, redo, defers_rows } = attempt;
    let (now, metrics, mut state) = (manager.db.now(), &manager.metrics, manager.state());
    assert_eq!(slot.timestamp, state.applied.timestamp + 1, "batches are published in order");
    let was_idle = state.redo.pending_bytes() == 0;
    state.applied.timestamp = slot.timestamp;
    state.redo.push(redo);
    state.redo.stored.extend(defers_rows.then_some(slot.timestamp));
    for (summary, Queued { submission, .. }) in slot.commits.iter().zip(commits) {
        let committed = summary.apply(&mut state.applied);
        state.answer(submission.commit, Reply::Committed(committed), now);
    }
    metrics.batches.add(1);
    metrics.written_batches.add(1);
    metrics.commits.add(slot.commits.len() as u64);
    metrics.keys.add((batch.writes.len() + if defers_rows { 0 } else { rows.len() }) as u64);
    if !batch.queues.is_empty() {
        state.filled.names.extend(batch.queues);
        manager.queue_filled.notify_one();
    }
    state.journal.unstored.push(slot);
    if state.journal.unstored.len() == 1 || state.wants_head || state.journal.is_head_due() {
        manager.head_due.notify_one();
    }
    if was_idle || applier::is_urgent(&state.redo, &manager.options) {
        manager.applier_due.notify_one();
    }
    drop(state);
    manager.commit_applied.notify_waiters();
}

fn retry(manager: &Manager, commits: Vec<Queued>, attempt: Attempt, error: db::Error) {
    let (now, mut state) = (manager.db.now(), manager.state());
    manager.metrics.fenced.add(1);
    state.journal.changed_counters.extend(attempt.slot.counters.into_iter().map(|(name, _)| name));
    let may_pass = !error.is_disk_full() && !manager.db.is_cut_off();
    for queued in commits.into_iter().rev() {
        match &error {
            // Small writes can replace large values. In steps, they fit.
            db::Error::Refused(_) => state.large_queue.push_front(queued),
            _ if may_pass && now < queued.deadline => state.journal.queue.push_front(queued),
            _ => state.answer(queued.submission.commit, Reply::failed(&error), now),
        }
    }
    manager.applier_due.notify_one();
    manager.commit_applied.notify_waiters();
}
