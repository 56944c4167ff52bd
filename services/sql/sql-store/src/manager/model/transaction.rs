//! A transaction that locks a key, reads it and commits the next number. Each is on a node of its own.

use super::bucket::FIRST_TIMESTAMP;
use crate::layout::{HolderId, KeyWrite, Unused};
use crate::lock::Target;
use crate::manager::locks::CallId;
use crate::message::{
    Body, Claim, CommitRequest, LockOutcome, LockRequest, OnConflict, Reply, Request, Submission,
};
use crate::{Committed, KeyRange, Mode};
use bytes::Bytes;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Size {
    Small,
    Large,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Transaction {
    pub claim: Claim,
    pub key: Bytes,
    size: Size,
    pub phase: Phase,
    /// The call that has no answer yet, and the number of its manager.
    pub call: Option<(CallId, usize)>,
    /// The lock table may still name such a call after its answer, so each needs a new id.
    lock_calls: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    Locking,
    /// With the number that it has read.
    Committing(u8),
    /// Its commit has had no answer, so it sends that once more.
    Resending(u8),
    Resolving,
    /// It knows that it has not committed, and may still have its lock.
    Releasing,
    Ended(Option<Committed>),
}

impl Transaction {
    pub fn new(number: usize, key: u8, size: Size) -> Transaction {
        let holder = HolderId { client: number as u64 + 1, number: 0 };
        let claim = Claim { holder, session: 0, label: 0, ticket: None };
        let key = vec![b'a' + key].into();
        Transaction { claim, key, size, phase: Phase::Locking, call: None, lock_calls: 0 }
    }

    pub fn send(&mut self, manager: usize) -> (CallId, Request) {
        self.lock_calls = if self.phase == Phase::Locking { self.lock_calls + 1 } else { 0 };
        let (id, claim) = (CallId(self.claim.holder.client << 8 | self.lock_calls), self.claim);
        self.call = Some((id, manager));
        let request = match self.phase {
            Phase::Locking => Request::Lock(LockRequest {
                claim,
                number: 1,
                targets: vec![Target::key(&self.key)],
                mode: Mode::Exclusive,
                on_conflict: OnConflict::Queue { left_ms: u64::MAX },
                unused: Unused,
            }),
            Phase::Committing(read) | Phase::Resending(read) => Request::Submit(Box::new(
                self.submission((self.key.clone(), Some(vec![read + 1].into()))),
            )),
            Phase::Resolving => Request::Resolve { holder: claim.holder, since: FIRST_TIMESTAMP },
            Phase::Releasing => Request::Release(claim),
            Phase::Ended(_) => panic!("it has ended"),
        };
        (id, request)
    }

    /// `read` gives the value of its key at the time of the answer.
    pub fn receive(&mut self, reply: Reply, read: impl FnOnce(&Bytes) -> u8) {
        self.call = None;
        self.phase = match (self.phase, reply) {
            (_, Reply::Committed(committed)) => Phase::Ended(Some(committed)),
            (Phase::Locking, Reply::Lock { ticket, outcome: LockOutcome::Granted { .. }, .. }) => {
                self.claim.ticket = Some(ticket);
                Phase::Committing(read(&self.key))
            }
            (Phase::Locking, Reply::Lock { outcome: LockOutcome::Waiting, .. }) => Phase::Locking,
            (phase, Reply::NotManager | Reply::Waiting) => phase,
            (Phase::Committing(read), Reply::Interrupted) => Phase::Resending(read),
            (Phase::Committing(_), Reply::Failed(_)) => Phase::Releasing,
            (Phase::Resending(_), _) => Phase::Resolving,
            (phase, Reply::Interrupted) => phase,
            (Phase::Resolving, Reply::Lost) | (Phase::Releasing, _) => Phase::Ended(None),
            (phase, reply) => panic!("{reply:?} answers {phase:?}"),
        };
        if let Phase::Ended(_) = self.phase {
            self.claim.ticket = None;
        }
    }

    fn submission(&self, row: KeyWrite) -> Submission {
        let commit = CommitRequest {
            claim: self.claim,
            requires: Vec::new(),
            body: Body::Inline { writes: vec![row], events: Bytes::from_static(b"e") },
            changes_catalog: false,
            destroys: Vec::new(),
            branch: None,
        };
        let (keys, writes_through) = (KeyRange::of_prefix(&self.key), self.size == Size::Large);
        Submission { commit, locks: Vec::new(), keys, writes_through, unread: Vec::new() }
    }
}
