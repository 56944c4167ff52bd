//! Writes the batches of the [core](super::core), one at a time.
//!
//! A batch is one write to its [slot](crate::layout::slots), with its events and its redo record.
//! Messages and the ranges to destroy go to their own keys in the same write. So do the rows of a
//! store's first commit, after which the applier is started.

use super::core::{BatchFailure, BatchWrite, Input, JournalJob, Proposal};
use super::driver::Manager;
use super::tenure::Replaced;
use super::writer::read_clock;
use crate::layout::batch::{Batch, replaced_versions};
use crate::layout::positions::Positions;
use crate::layout::slots::{self, Slot};
use crate::layout::{self, Applied, BATCHES, BUCKET, Field, TENURE, Tenure};
use bytes::Bytes;
use handle::db::{self, Version};
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::yield_now;

enum Failure {
    Replaced,
    /// The batch will never be written.
    NotWritten(db::Error),
}

/// Runs until the manager has been replaced.
pub async fn run(manager: Arc<Manager>, mut jobs: UnboundedReceiver<JournalJob>) {
    while let Some(job) = jobs.recv().await {
        match job {
            JournalJob::Write(proposal) => {
                if let Err(Replaced) = commit(&manager, proposal).await {
                    return;
                }
            }
            JournalJob::StartApplier(positions) => {
                Box::pin(start_applier(&manager, positions)).await
            }
        }
    }
}

/// Lets the node's other tasks run while a batch is open.
pub async fn give_turns(manager: Arc<Manager>, mut turns: UnboundedReceiver<()>) {
    while turns.recv().await.is_some() {
        // At the first, the runtime finishes its ready tasks and looks at the sockets. At the second,
        // it runs the tasks that those have woken.
        yield_now().await;
        yield_now().await;
        manager.step(Input::Yielded);
    }
}

async fn commit(manager: &Manager, proposal: Proposal) -> Result<(), Replaced> {
    let (db, metrics) = (&manager.db, &manager.metrics);
    let mut attempt = Box::new(proposal.encode(read_clock(db).await));
    match write(manager, &attempt).await {
        Ok(version) => {
            let rows = if attempt.proposal.defers_rows { 0 } else { attempt.rows.len() };
            metrics.written_batches.add(1);
            metrics.keys.add((attempt.batch.writes.len() + rows) as u64);
            // This frees the copies of its rows before the core's lock is taken.
            let (Batch { queues, .. }, _) =
                (std::mem::take(&mut attempt.batch), std::mem::take(&mut attempt.rows));
            manager.step(Input::BatchWritten(attempt, version));
            manager.filled.add(queues);
        }
        Err(Failure::NotWritten(error)) => {
            let failure = match error {
                db::Error::Refused(_) => BatchFailure::TooLarge,
                _ if error.is_disk_full() || db.is_cut_off() => {
                    BatchFailure::Lasting(error.to_string())
                }
                _ => BatchFailure::Passing(error.to_string()),
            };
            metrics.fenced.add(1);
            manager.step(Input::BatchFailed(attempt.proposal, failure));
        }
        Err(Failure::Replaced) => return Err(Replaced),
    }
    Ok(())
}

async fn start_applier(manager: &Manager, positions: Positions) {
    let applied = Applied { positions, ..Applied::default() };
    let stored = manager.change_tenure(|tenure| tenure.applier = Some(applied.clone())).await;
    manager.step(Input::ApplierStarted(stored.ok().map(|()| applied.positions)));
}

/// Writes a batch at most once, and finds out whether it has. Returns the new version of its slot.
async fn write(manager: &Manager, attempt: &BatchWrite) -> Result<Version, Failure> {
    let (db, key, mut in_doubt) = (&manager.db, slots::key(attempt.slot.timestamp), false);
    loop {
        let expected = vec![(key.clone(), attempt.proposal.version)];
        let result = match attempt.proposal.defers_rows {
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
    BatchWrite { slot, batch, rows, .. }: &BatchWrite,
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
