//! A node's side of a holder: its requests for locks and ids.

use crate::client::Client;
use crate::layout::HolderId;
use crate::message::{
    Claim, CounterChange, LockOutcome, LockRequest, OnConflict, Reply, Request, Target, Ticket,
};
use crate::{Error, Mode, Result, Snapshot, Wait};
use bytes::Bytes;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

/// The most targets in one call. With keys of the greatest length that is 30 MiB.
const TARGETS_IN_CALL: usize = 2_000;

/// When it is dropped, the next heartbeat releases its locks.
pub struct Holder {
    client: Arc<Client>,
    pub id: HolderId,
    session: u64,
    label: u64,
    ticket: OnceLock<Ticket>,
    /// The number of the last lock request. Holding it keeps requests from overlapping.
    requests: tokio::sync::Mutex<u64>,
    /// Whether the manager has dropped it already.
    ended: AtomicBool,
}

pub struct Granted {
    /// The indexes of the targets that were left out, in ascending order.
    pub skipped: Vec<usize>,
    pub applied: Snapshot,
    /// If it was asked for, the newest version of each target that the manager had in memory.
    pub versions: Vec<Option<Bytes>>,
}

/// Takes a request out of the manager's queue if its caller stops waiting.
struct CancelOnDrop<'a>(&'a Holder, u64);

impl Holder {
    pub fn new(client: &Arc<Client>, session: u64, label: u64) -> Holder {
        let id = HolderId { client: client.id, number: client.open_holder() };
        let (ticket, requests, ended) = Default::default();
        Holder { client: Arc::clone(client), id, session, label, ticket, requests, ended }
    }

    pub fn claim(&self) -> Claim {
        let Holder { id, session, label, .. } = *self;
        Claim { holder: id, session, label, ticket: self.ticket.get().copied() }
    }

    /// Without targets, this only checks that the holder exists, or creates it.
    pub async fn lock(&self, targets: &[Target], mode: Mode, wait: Wait) -> Result<Granted> {
        self.lock_and_read(targets, mode, wait, false).await
    }

    /// Succeeds if no lock has been lost, and returns the state that the manager has applied.
    pub async fn check(&self) -> Result<Snapshot> {
        Ok(self.lock(&[], Mode::Shared, Wait::No).await?.applied)
    }

    /// Locks targets. If it `reads`, they must be keys.
    pub async fn lock_and_read(
        &self,
        targets: &[Target],
        mode: Mode,
        wait: Wait,
        reads: bool,
    ) -> Result<Granted> {
        let mut number = self.requests.lock().await;
        let (mut skipped, mut versions, mut done) = (Vec::new(), Vec::new(), 0);
        loop {
            let piece = &targets[done..targets.len().min(done + TARGETS_IN_CALL)];
            *number += 1;
            let granted = self.request(*number, piece, mode, wait, reads).await?;
            skipped.extend(granted.skipped.iter().map(|index| done + index));
            versions.extend(granted.versions);
            done += piece.len();
            if done == targets.len() {
                return Ok(Granted { skipped, applied: granted.applied, versions });
            }
        }
    }

    /// Returns the value that the counter had before.
    pub async fn change_counter(&self, name: &[u8], change: CounterChange) -> Result<u64> {
        let (claim, name) = (self.claim(), Bytes::copy_from_slice(name));
        match self.client.call(Request::ChangeCounter { claim, name, change }).await? {
            Reply::Counter { ticket, before } => self.accept(ticket).map(|()| before),
            other => Err(other.into_error()),
        }
    }

    /// Succeeds if all locks were held until now. They are released in any case.
    pub async fn release(&self) -> Result<()> {
        match self.client.call(Request::Release(self.claim())).await? {
            Reply::Done => {
                self.mark_ended();
                Ok(())
            }
            other => Err(other.into_error()),
        }
    }

    /// Releases the locks, and leaves that to the heartbeats if the manager does not answer soon.
    pub async fn abandon(&self) {
        self.client.db.within(self.client.options.tick() * 3, self.release()).await;
    }

    pub fn mark_ended(&self) {
        self.ended.store(true, Relaxed);
    }

    async fn request(
        &self,
        number: u64,
        targets: &[Target],
        mode: Mode,
        wait: Wait,
        reads: bool,
    ) -> Result<Granted> {
        let (db, cancel) = (&self.client.db, CancelOnDrop(self, number));
        let began = db.now();
        loop {
            let on_conflict = match wait {
                Wait::For(time) => {
                    let left = time.saturating_sub(db.now() - began).as_millis();
                    OnConflict::Queue { left_ms: u64::try_from(left).unwrap_or(u64::MAX) }
                }
                Wait::No => OnConflict::Fail,
                Wait::Skip => OnConflict::Skip,
            };
            let (claim, targets) = (self.claim(), targets.to_vec());
            let request = LockRequest { claim, number, targets, mode, on_conflict, reads };
            let (applied, outcome, versions) =
                match self.client.call(Request::Lock(request)).await? {
                    Reply::Lock { ticket, applied, outcome, versions } => {
                        self.accept(ticket)?;
                        (applied, outcome, versions)
                    }
                    other => return Err(other.into_error()),
                };
            let result = match (outcome, wait) {
                (LockOutcome::Waiting, _) => continue,
                (LockOutcome::Granted { skipped }, _) => Ok(Granted {
                    skipped: skipped.iter().map(|it| *it as usize).collect(),
                    applied,
                    versions,
                }),
                (LockOutcome::Refused, Wait::For(_)) => Err(Error::LockTimeout),
                (LockOutcome::Refused, _) => Err(Error::WouldWait),
                (LockOutcome::Deadlock, _) => Err(Error::Deadlock),
            };
            std::mem::forget(cancel);
            if matches!(result, Err(Error::Deadlock)) {
                Box::pin(self.abandon()).await;
            }
            return result;
        }
    }

    fn accept(&self, ticket: Ticket) -> Result<()> {
        match *self.ticket.get_or_init(|| ticket) == ticket {
            true => Ok(()),
            false => Err(Reply::Lost.into_error()),
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.client.close_holder(self.id.number, self.ended.load(Relaxed));
    }
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.0.client.cancel(self.0.id.number, self.1);
    }
}
