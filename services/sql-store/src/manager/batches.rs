//! The manager's part in the batches that the nodes write. It gives each a timestamp, fences those
//! that are late, and publishes them in order. No row passes through here.

use super::sequencer::{Issued, Sequencer, Stage};
use super::{Manager, State};
use crate::lanes::{self, Lane};
use crate::layout::{BUCKET, Field, TENURE, Tenure};
use crate::message::{Admission, BatchRequest, Grant, Newest, Reply};
use crate::{Error, Result};
use futures_util::future::join_all;
use handle::db::{Version, Write};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// A batch's time is doubled at most so often, for the attempts that have failed before it.
const DOUBLINGS_MAX: u64 = 5;

pub async fn begin(manager: &Manager, request: BatchRequest) -> Reply {
    manager.read_time().await;
    if let Some(reply) = try_to_begin(manager, &request) {
        return reply;
    }
    let wait = async {
        loop {
            let stored = manager.head_stored.notified();
            if let Some(reply) = try_to_begin(manager, &request) {
                return reply;
            }
            stored.await;
        }
    };
    manager.db.within(manager.options.tick(), wait).await.unwrap_or(Reply::Waiting)
}

/// `version` is that of the lane after the batch's write, if that is known to have happened.
pub async fn finish(manager: &Manager, epoch: u64, timestamp: u64, version: Option<u64>) -> Reply {
    let (caller, answer) = oneshot::channel();
    {
        let mut state = manager.state();
        let sequencer = state.sequencer.as_mut().filter(|_| epoch == manager.epoch);
        // The outcomes of a batch that this manager does not have are in the records.
        let Some(batch) = sequencer.and_then(|it| it.get_mut(timestamp)) else {
            return Reply::Lost;
        };
        batch.caller = Some(caller);
        match version {
            Some(version) => end(manager, &mut state, timestamp, Stage::Written, Version(version)),
            None if batch.has_finished() => {}
            None => batch.stage = Stage::InDoubt,
        }
    }
    let wait = async {
        if version.is_none() {
            // After an error, the watch tries again.
            let _ = fence(manager, timestamp).await;
        }
        answer.await.ok()
    };
    manager.db.within(manager.options.tick(), wait).await.flatten().unwrap_or(Reply::Interrupted)
}

/// Fences the batches that are overdue.
pub async fn watch(manager: Arc<Manager>) {
    loop {
        if manager.state().sequencer.as_ref().is_none_or(Sequencer::is_idle) {
            manager.batch_begun.notified().await;
        }
        manager.db.sleep(manager.options.tick() / 20).await;
        let overdue = manager.state().sequencer.as_ref().map(|it| it.overdue(manager.db.now()));
        join_all(overdue.into_iter().flatten().map(|timestamp| fence(&manager, timestamp))).await;
    }
}

/// Publishes the batches that have finished and follow the published state without a gap.
pub fn publish(manager: &Manager, state: &mut State) {
    let State { sequencer: Some(sequencer), applied, holders, filled, wants_head, .. } = state
    else {
        return;
    };
    let (before, was_stored) = (applied.timestamp, sequencer.unstored().is_empty());
    while let Some(batch) = sequencer.take_finished(applied.timestamp + 1) {
        let Issued { mut lane, branches, queues, stage, caller, .. } = batch;
        applied.timestamp = lane.timestamp;
        let reply = if stage == Stage::Fenced {
            lane.commits.drain(..).for_each(|commit| holders.reopen(commit.holder));
            manager.metrics.fenced.add(1);
            Reply::Fenced
        } else {
            for (commit, branch) in lane.commits.iter().zip(branches) {
                holders.complete_commit(commit.holder, branch, manager.db.now());
            }
            if !queues.is_empty() {
                filled.names.extend(queues);
                manager.queue_filled.notify_one();
            }
            manager.metrics.batches.add(1);
            manager.metrics.commits.add(lane.commits.len() as u64);
            Reply::Published(lane.commits.iter().map(|commit| commit.apply(applied)).collect())
        };
        sequencer.note_published(lane);
        // A node that has stopped waiting finds the outcomes in the records.
        let _ = caller.map(|caller| caller.send(reply));
    }
    if applied.timestamp > before {
        manager.commit_applied.notify_waiters();
        if was_stored || *wants_head || sequencer.is_head_due() {
            manager.head_due.notify_one();
        }
    }
}

/// Returns `None` if the batch must wait for a write of the head.
fn try_to_begin(manager: &Manager, request: &BatchRequest) -> Option<Reply> {
    let (now, state) = (manager.db.now(), &mut *manager.state());
    let Some(sequencer) = &mut state.sequencer else {
        if !state.can_open_lanes() {
            return Some(Reply::failed("the manager writes all commits"));
        }
        state.wants_lanes = true;
        manager.head_due.notify_one();
        return None;
    };
    if let Some(batch) = sequencer.sent_by(request.sender) {
        // The first answer was lost. A batch that has finished must not be written again.
        let version = sequencer.version(batch.lane.timestamp);
        return Some(match batch.stage {
            Stage::Writing => granted(manager, batch, version, Vec::new()),
            _ => Reply::Waiting,
        });
    }
    let Some(timestamp) = sequencer.available(state.stored.timestamp) else {
        state.wants_head = true;
        manager.head_due.notify_one();
        return None;
    };
    let admissions =
        Vec::from_iter(request.commits.iter().map(|it| state.holders.admit_commit(it)));
    let admitted = request.commits.iter().zip(&admissions);
    let admitted = admitted.filter(|(_, admission)| **admission == Admission::Admitted);
    let (commits, branches): (Vec<_>, _) =
        admitted.map(|(intent, _)| (intent.summary(), intent.branch.clone())).unzip();
    if commits.is_empty() {
        return Some(Reply::Batch { admissions, grant: None });
    }
    let counters = std::mem::take(&mut sequencer.changed_counters).into_iter();
    let counters = counters.map(|name| (name.clone(), state.counters[&name])).collect();
    let batch = Issued {
        lane: Lane { timestamp, time_ms: state.time_ms, commits, counters },
        sender: request.sender,
        admissions,
        branches,
        queues: request.queues.clone(),
        issued_at: now,
        patience: patience(manager, request.failures),
        stage: Stage::Writing,
        caller: None,
    };
    request.written.iter().for_each(|key| state.recent_writes.add(key, timestamp));
    if sequencer.is_idle() {
        manager.batch_begun.notify_one();
    }
    let newest = sequencer.issue(batch, &request.written);
    let batch = sequencer.issued().last().expect("it has just been issued");
    Some(granted(manager, batch, sequencer.version(timestamp), newest))
}

/// A batch that is merely slow gets more time with each attempt, so that it commits in the end.
fn patience(manager: &Manager, failures: u64) -> Duration {
    manager.options.tick() / 4 * (1 << failures.min(DOUBLINGS_MAX))
}

fn granted(manager: &Manager, batch: &Issued, version: Version, newest: Vec<Newest>) -> Reply {
    let Lane { timestamp, time_ms, ref counters, .. } = batch.lane;
    let (epoch, version, counters) = (manager.epoch, version.0, counters.clone());
    let grant = Grant { epoch, timestamp, version, time_ms, counters, newest };
    Reply::Batch { admissions: batch.admissions.clone(), grant: Some(grant) }
}

/// Races a batch for its lane with an empty one, and notes which of them has won.
async fn fence(manager: &Manager, timestamp: u64) -> Result<()> {
    let (expected, empty) = {
        let Some(sequencer) = &mut manager.state().sequencer else { return Ok(()) };
        let version = sequencer.version(timestamp);
        let Some(batch) = sequencer.get_mut(timestamp).filter(|it| !it.has_finished()) else {
            return Ok(());
        };
        (version, Lane { commits: Vec::new(), ..batch.lane.clone() })
    };
    let (db, key) = (&manager.db, lanes::key(timestamp));
    if let Ok(version) =
        db.compare_and_set(&BUCKET, &key, expected, Write::set(empty.encode())).await
    {
        end(manager, &mut manager.state(), timestamp, Stage::Fenced, version);
        return Ok(());
    }
    // A version that a successor has left must not be given to a batch.
    let mut found = db.get_many(&BUCKET, [TENURE.into(), key]).await?;
    let (lane, tenure) = (found.pop().flatten(), found.pop().flatten());
    let tenure = tenure.map(|it| Tenure::decode(it.value)).transpose()?;
    if tenure.is_none_or(|tenure| tenure.epoch != manager.epoch) {
        manager.stop.set();
        return Ok(());
    }
    let stored = lane.ok_or_else(|| Error::Internal("a lane is missing".into()))?;
    let stage = match Lane::decode(stored.value)? {
        lane if lane.timestamp != timestamp => Stage::InDoubt,
        lane if lane.commits.is_empty() => Stage::Fenced,
        _ => Stage::Written,
    };
    end(manager, &mut manager.state(), timestamp, stage, stored.version);
    Ok(())
}

fn end(manager: &Manager, state: &mut State, timestamp: u64, stage: Stage, version: Version) {
    state.sequencer.iter_mut().for_each(|it| it.finish(timestamp, stage, version));
    publish(manager, state);
}
