//! Requests that are answered from the applied state, and their inbox.
//!
//! Besides reads and scans, these are writes that turned out to change nothing: their answers must wait
//! until everything that they have seen is committed.

use super::scan::Wanted;
use crate::core::receipts::Attempt;
use crate::core::{Core, Origin};
use crate::machine::log::LogQuery;
use api::Consistency;
use api::failover::Inquiry;
use base::{Failure, Index, Mono, Stamp, Term};
use state::kv::Batch;
use state::kv::scan::{self, SnapshotStep, WalkRequest};

/// The waiters that have arrived in this turn, or that wait for their connection's writes.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    pub waiters: Vec<(Waiter, Consistency)>,
    /// Whether some of them have not been looked at.
    pub has_new: bool,
}

impl Inbox {
    /// Adds a waiter, which is handled after the turn's writes are in the log.
    pub fn add(&mut self, waiter: Waiter, consistency: Consistency) {
        self.waiters.push((waiter, consistency));
        self.has_new = true;
    }

    /// Adds the answer of a write that changed nothing.
    pub fn add_unlogged(&mut self, told: Unlogged) {
        self.add(Waiter::Unlogged(Box::new(told)), Consistency::Strong);
    }

    /// Fails the answers that rest on an entry behind `last`, which did not get into the log.
    pub fn fail_behind(&mut self, core: &mut Core, last: Index, failure: &Failure) {
        let is_void = |(waiter, _): &mut (Waiter, Consistency)| waiter.after() > last;
        for (waiter, _) in self.waiters.extract_if(.., is_void) {
            core.reply(waiter.origin(), Err(failure.clone()));
        }
    }
}

/// A read on its way.
#[derive(Debug)]
pub(crate) struct Read {
    pub origin: Origin,
    pub batch: Batch,
    pub consistency: Consistency,
    /// Nobody waits for it any longer than this.
    pub until: Mono,
    /// When it ran first, if it lacked rows then.
    pub first_run: Option<Stamp>,
    /// Its place among the reads that wait for rows.
    pub ticket: Option<u64>,
}

/// Something that waits until the shard has applied an index: a read, or a walk that then begins.
#[derive(Debug)]
pub(crate) enum Waiter {
    Read(Read),
    Walk(Walk),
    /// Wants to know that it is.
    Sync(Origin),
    /// Was carried out, changed nothing, and is answered when what it has seen is committed.
    Unlogged(Box<Unlogged>),
    Inquiry(Box<PendingInquiry>),
    Log(LogQuery),
}

/// The answer of a command that changed nothing.
#[derive(Debug)]
pub(crate) struct Unlogged {
    pub origin: Origin,
    pub reply: state::Reply,
    /// It has seen what everything up to here does.
    pub after: Index,
    /// The leadership under which it has.
    pub term: Term,
}

/// A client's walk that has not begun.
#[derive(Debug)]
pub(crate) struct Walk {
    pub origin: Origin,
    pub request: Wanted,
    /// Nobody waits for it any longer than this.
    pub until: Mono,
}

impl Waiter {
    pub fn origin(&self) -> Origin {
        match self {
            Waiter::Read(read) => read.origin,
            Waiter::Walk(walk) => walk.origin,
            Waiter::Sync(origin) => *origin,
            Waiter::Unlogged(told) => told.origin,
            Waiter::Inquiry(pending) => pending.origin,
            Waiter::Log(query) => query.origin,
        }
    }

    /// Whether it opens a view of a moment.
    pub(super) fn opens(&self) -> bool {
        matches!(self, Waiter::Walk(walk) if walk.opens().is_some())
    }

    /// What it must see applied in any case.
    pub(super) fn after(&self) -> Index {
        match self {
            Waiter::Unlogged(told) => told.after,
            Waiter::Inquiry(pending) => pending.after,
            _ => Index(0),
        }
    }
}

impl Walk {
    /// The snapshot whose view it opens, if any.
    pub fn opens(&self) -> Option<u64> {
        match &self.request {
            Wanted::Walk(WalkRequest {
                walk: scan::Walk::Snapshot { view, step: SnapshotStep::Open { .. } },
                ..
            }) => Some(*view),
            _ => None,
        }
    }
}

/// An inquiry that waits until the log is applied.
#[derive(Debug)]
pub(crate) struct PendingInquiry {
    pub origin: Origin,
    pub after: Index,
    pub term: Term,
    pub inquiry: Inquiry,
    pub attempt: Attempt,
}
