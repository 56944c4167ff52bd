//! Writes the heads of the [core](super::core), and what a large transaction needs before its own.

use super::core::{HeadWrite, Input, WriterJob};
use super::driver::Manager;
use super::inherited;
use crate::layout::{BUCKET, Field, HEAD, Head, HolderId, Staged};
use crate::message::Body;
use crate::staging::Stager;
use crate::{Error, Options};
use handle::db::{Database, Transaction};
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedReceiver;

pub enum Failure {
    Replaced,
    /// Nothing was written, and the same write would fail again.
    Refused(String),
}

/// Runs until the manager has been replaced.
pub async fn run(manager: Arc<Manager>, mut jobs: UnboundedReceiver<WriterJob>) {
    let Manager { db, options, metrics, .. } = &*manager;
    while let Some(job) = jobs.recv().await {
        match job {
            WriterJob::Write { write, publishes } => match write_head(db, options, &write).await {
                Ok(()) => {
                    metrics.keys.add(write.batch.writes.len() as u64);
                    manager.step(Input::HeadWritten);
                    // Nobody notes the queues of a large transaction.
                    if publishes {
                        manager.filled.add_unknown();
                    }
                }
                Err(Failure::Refused(why)) => manager.step(Input::HeadRefused(why)),
                Err(Failure::Replaced) => return,
            },
            WriterJob::Stage { holder, body, locks } => {
                let time_ms = read_clock(db).await;
                let staged = stage(db, options, holder, body).await.map_err(|why| why.to_string());
                if let (Ok(_), Some(locks)) = (&staged, locks) {
                    inherited::store(db, &locks).await;
                }
                manager.step(Input::Staged(staged, time_ms));
            }
            WriterJob::ReadClock => manager.step(Input::ClockRead(read_clock(db).await)),
        }
    }
}

/// Writes exactly once, if the stored head still has the same epoch.
pub async fn write_head(
    db: &Database,
    options: &Options,
    write: &HeadWrite,
) -> Result<(), Failure> {
    let attempt = |txn: Transaction| async move {
        let stored = txn.get(&BUCKET, HEAD).await?.map(Head::decode).transpose()?;
        let Some(stored) = stored.filter(|it| it.epoch == write.head.epoch) else {
            return Ok(false);
        };
        // An attempt with an unknown outcome has either happened by now, or it will conflict
        // with this one on the head.
        if stored.serial < write.head.serial {
            write.batch.write_into(&txn);
        }
        Ok(true)
    };
    let mut in_doubt = false;
    loop {
        match db.transact(attempt).await {
            Ok(true) => return Ok(()),
            Ok(false) => return Err(Failure::Replaced),
            // Only a new epoch makes sure that the earlier attempt cannot happen any more.
            Err(Error::Internal(_)) if in_doubt => return Err(Failure::Replaced),
            Err(Error::Internal(why)) => return Err(Failure::Refused(why)),
            Err(_) => in_doubt = true,
        }
        db.sleep(options.tick() / 10).await;
    }
}

/// The cluster's time in milliseconds, or 0 if it cannot be read.
pub async fn read_clock(db: &Database) -> u64 {
    db.time().await.map_or(0, |time| time.as_millis() as u64)
}

async fn stage(
    db: &Database,
    options: &Options,
    holder: HolderId,
    body: Body,
) -> crate::Result<Staged> {
    match body {
        Body::Staged(staged) => Ok(staged),
        Body::Inline { writes, events } => {
            let mut stager = Stager::new(db, options, holder);
            stager.add_writes(writes).await?;
            stager.add_event(&events).await?;
            stager.into_staged().await
        }
    }
}

impl<E: Into<Error>> From<E> for Failure {
    fn from(error: E) -> Failure {
        Failure::Refused(error.into().to_string())
    }
}
