//! Writes the batches of the [core](super::core), and reports their outcomes in order.
//!
//! A batch is one write to its [slot](crate::layout::slots), with its events and its redo record.
//! Messages and the ranges to destroy go to their own keys in the same write. So do the rows of a
//! store's first commit, after which the applier is started.
//!
//! Each batch is sent as soon as it comes, so they reach their shard's log in order unless something
//! fails. One whose outcome is in doubt is settled after all before it.

use super::core::{BatchFailure, BatchWrite, Input, Proposal};
use super::driver::Manager;
use super::writer::read_clock;
use crate::layout::batch::{Batch, replaced_versions};
use crate::layout::slots::{self, SLOTS, Slot};
use crate::layout::{self, BATCHES, BUCKET, Field, TENURE, Tenure};
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use handle::db::{self, Database, Version};
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::yield_now;

enum Failure {
    Replaced,
    /// The batch will never be written.
    NotWritten(db::Error),
}

/// A batch, and the result of the first attempt to write it.
struct Sent {
    write: Box<BatchWrite>,
    result: Result<Version, db::Error>,
}

/// Runs until the manager has been replaced.
pub async fn run(manager: Arc<Manager>, proposals: UnboundedReceiver<Proposal>) {
    let manager = &*manager;
    let writes = encode(&manager.db, proposals).map(|write| async move {
        let result = attempt(manager, &write).await;
        Sent { write, result }
    });
    let (mut sent, mut has_last_failed) = (pin!(writes.buffered(SLOTS as usize)), false);
    while let Some(Sent { write, result }) = sent.next().await {
        let outcome = match result {
            Ok(version) => Ok(version),
            Err(error) => Box::pin(settle(manager, &write, error, has_last_failed)).await,
        };
        has_last_failed = outcome.is_err();
        match outcome {
            Ok(version) => report_written(manager, write, version),
            Err(Failure::NotWritten(error)) => report_failed(manager, write.proposal, &error),
            Err(Failure::Replaced) => return,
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

/// Gives the batches their times, which never go back.
fn encode(
    db: &Database,
    proposals: UnboundedReceiver<Proposal>,
) -> impl Stream<Item = Box<BatchWrite>> {
    stream::unfold((proposals, 0), move |(mut proposals, last_ms)| async move {
        let proposal = proposals.recv().await?;
        let time_ms = read_clock(db).await.max(last_ms);
        Some((Box::new(proposal.encode(time_ms)), (proposals, time_ms)))
    })
}

fn report_written(manager: &Manager, mut write: Box<BatchWrite>, version: Version) {
    let rows = if write.proposal.defers_rows { 0 } else { write.rows.len() };
    manager.metrics.written_batches.add(1);
    manager.metrics.pipelined_batches.add(write.proposal.gates.needs_own.into());
    manager.metrics.keys.add((write.batch.writes.len() + rows) as u64);
    // This frees the copies of its rows before the core's lock is taken.
    let (Batch { queues, .. }, _) =
        (std::mem::take(&mut write.batch), std::mem::take(&mut write.rows));
    manager.step(Input::BatchWritten(write, version));
    manager.filled.add(queues);
}

fn report_failed(manager: &Manager, proposal: Proposal, error: &db::Error) {
    let failure = match error {
        db::Error::Refused(_) => BatchFailure::TooLarge,
        _ if error.is_disk_full() || manager.db.is_cut_off() => {
            BatchFailure::Lasting(error.to_string())
        }
        _ => BatchFailure::Passing(error.to_string()),
    };
    manager.metrics.fenced.add(1);
    manager.step(Input::BatchFailed(proposal, failure));
}

/// Returns the new version of the batch's slot. Of all attempts, at most one succeeds.
async fn attempt(manager: &Manager, write: &BatchWrite) -> Result<Version, db::Error> {
    let expected = write.proposal.conditions();
    match write.proposal.defers_rows {
        true => manager.db.commit_if(&BUCKET, &expected, |txn| write.batch.write_into(txn)).await,
        false => Box::pin(write_with_rows(manager, write, expected)).await,
    }
}

/// Goes on after an attempt has failed, until the batch is written or is certain never to be.
async fn settle(
    manager: &Manager,
    write: &BatchWrite,
    mut error: db::Error,
    has_last_failed: bool,
) -> Result<Version, Failure> {
    // Its gate was closed when it arrived, or will never open. Those behind it share its fate, so
    // sending it again at once would only make the next batches overtake those.
    if write.proposal.gates.needs_own && (has_last_failed || error == db::Error::Conflict) {
        let why = "the batch of commits before this one was not stored in time";
        return Err(Failure::NotWritten(db::Error::NotDone(why.into())));
    }
    let mut in_doubt = false;
    loop {
        match error {
            db::Error::Conflict => {
                if let Some(version) = read_back(manager, &write.slot).await? {
                    return Ok(version);
                }
            }
            db::Error::Unknown(_) => in_doubt = true,
            error if !in_doubt => return Err(Failure::NotWritten(error)),
            _ => {}
        }
        manager.db.sleep(manager.options.tick() / 50).await;
        error = match attempt(manager, write).await {
            Ok(version) => return Ok(version),
            Err(error) => error,
        };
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
