//! The calls to the manager. A call on the manager's own node is never encoded.

pub mod nodes;

use crate::layout::batch::Batch;
use crate::layout::positions::Positions;
use crate::layout::slots::{self, Summary};
use crate::layout::{HolderId, KeyWrite, Staged, Unused, fields, variants};
use crate::lock::Target;
use crate::lock::listing::Listed;
use crate::lock::spilled::Outline;
use crate::{Committed, Mode, Snapshot};
use base::KeyRange;
use bytes::Bytes;
use kit::restore::UNFINISHED_MESSAGE;

/// The manager's receipt for a holder. A holder that was dropped and created again gets another
/// one, so a request with a ticket succeeds only if no lock was lost since the ticket was issued.
/// A holder keeps its ticket when the next manager takes it over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket {
    pub epoch: u64,
    pub serial: u64,
}

/// The number of a client, and that of one of its sessions.
pub type SessionId = (u64, u64);

/// Who asks. Without a ticket, the request creates the holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Claim {
    pub holder: HolderId,
    pub session: u64,
    pub label: u64,
    pub ticket: Option<Ticket>,
}

/// What a request does about a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OnConflict {
    Queue { left_ms: u64 },
    Fail,
    Skip,
}

/// Sending it again continues the same wait.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LockRequest {
    pub claim: Claim,
    /// Grows with each request of the holder.
    pub number: u64,
    pub targets: Vec<Target>,
    pub mode: Mode,
    pub on_conflict: OnConflict,
    pub unused: Unused,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockOutcome {
    /// All targets are locked, except for those at these indexes.
    Granted { skipped: Vec<u64> },
    /// The request is still queued.
    Waiting,
    /// The request would have had to wait, or to wait longer.
    Refused,
    /// Waiting would have closed a cycle. The holder must be released.
    Deadlock,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterChange {
    Add(u64),
    Raise(u64),
    Set(u64),
}

/// The writes and events of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Body {
    Inline { writes: Vec<KeyWrite>, events: Bytes },
    Staged(Staged),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommitRequest {
    pub claim: Claim,
    /// Other holders that must still exist.
    pub requires: Vec<Claim>,
    pub body: Body,
    pub changes_catalog: bool,
    pub destroys: Vec<KeyRange>,
    pub branch: Option<BranchStep>,
}

/// A commit for the manager to write. Sending it again continues the same wait.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Submission {
    pub commit: CommitRequest,
    /// The exclusive locks to take first, without a wait.
    pub locks: Vec<Target>,
    /// All its rows lie in these keys.
    pub keys: KeyRange,
    /// Whether the shards must have its rows before it is answered.
    pub writes_through: bool,
    /// The keys whose earlier versions nobody reads.
    pub unread: Vec<KeyRange>,
}

/// A node that asks for what its [tail](crate::client::tail) lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NodeState {
    pub client: u64,
    /// The sequence number of its last heartbeat, which knows nothing of the answer.
    pub heartbeat: u64,
    /// The end of its tail.
    pub since: u64,
}

/// A request after which its node reads the newest state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reading {
    pub reader: NodeState,
    pub locks: Option<DeferredLocks>,
    pub request: Request,
}

/// Shared locks that travel with their holder's next request. That is answered with
/// [`Reply::Conflict`] if they would have to wait, or if the catalog is newer than this version.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeferredLocks {
    pub claim: Claim,
    pub targets: Vec<Target>,
    pub catalog_version: u64,
}

/// The part of the tail after one timestamp and up to another.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Update {
    /// What is published. A long tail takes several updates to get there.
    pub snapshot: Snapshot,
    pub after: u64,
    pub until: u64,
    /// Up to this timestamp, it leaves out some versions that the shards have.
    pub complete_after: u64,
    /// The timestamp and the encoded rows of each batch.
    pub batches: Vec<(u64, Bytes)>,
    pub applied: Positions,
}

/// What a commit does to the prepared branch of a name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BranchStep {
    /// The branch takes over the holder's locks.
    Prepare(Bytes),
    /// The branch's locks are released.
    Finish(Bytes),
}

/// All that a node has open.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Heartbeat {
    pub client: u64,
    pub sequence: u64,
    pub oldest_snapshot: Option<u64>,
    /// Every holder with a number below this one has ended, unless it is in `holders`.
    pub next_number: u64,
    /// In ascending order.
    pub holders: Vec<u64>,
    /// The holders and numbers of lock requests that nobody waits for any more.
    pub cancelled: Vec<(u64, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Request {
    /// What is published. Nothing keeps that state readable.
    Published(Unused),
    Snapshot(NodeState),
    Reading(Box<Reading>),
    /// A snapshot, as soon as the feed has this entry or a moment has passed.
    AwaitFeed {
        sequence: u64,
        wait_ms: u64,
    },
    Lock(LockRequest),
    /// Answered with `Done` if the holder existed until now.
    Release(Claim),
    NameHolder(Bytes),
    ReadCounter(Bytes),
    ChangeCounter {
        claim: Claim,
        name: Bytes,
        change: CounterChange,
    },
    Submit(Box<Submission>),
    /// Makes sure that a commit can no longer happen, and tells whether it has. It was sent after
    /// the timestamp `since` was applied.
    Resolve {
        holder: HolderId,
        since: u64,
    },
    Heartbeat(Heartbeat),
    /// The first exclusive lock of another session in these ranges.
    FindWriter {
        session: SessionId,
        ranges: Vec<KeyRange>,
        backward: bool,
    },
    ListLocks,
    /// The holder's node has all its locks on keys in files, so the manager may drop them.
    Spill {
        claim: Claim,
        outline: Outline,
    },
    /// The same, if no other session has or awaits a lock in a range of the outline. Its node may
    /// then lock keys in that range on its own. Answered like a lock.
    Lease {
        claim: Claim,
        outline: Outline,
        range: KeyRange,
    },
    /// Takes one id, and locks its [key](Target::numbered) if that needs no wait.
    DrawKey {
        claim: Claim,
        name: Bytes,
        prefix: Bytes,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Reply {
    /// The request was not looked at.
    NotManager,
    /// The request may have had an effect.
    Interrupted,
    /// The holder does not exist, or it has not committed.
    Lost,
    Done,
    Waiting,
    /// The record that would tell the outcome of a commit has been collected.
    Forgotten,
    Snapshot(Snapshot),
    Published {
        applied: Snapshot,
        unused: Unused,
    },
    /// The answer to a `Snapshot`, or to a `Reading` with that to its request.
    Updated {
        update: Update,
        reply: Option<Box<Reply>>,
    },
    /// Locks that travelled with the request were not granted, so it was not looked at.
    Conflict,
    Lock {
        ticket: Ticket,
        applied: Snapshot,
        outcome: LockOutcome,
        unused: Unused,
    },
    Number(Option<u64>),
    Counter {
        ticket: Ticket,
        before: u64,
    },
    Committed(Committed),
    Heartbeat {
        applied: Snapshot,
        horizon: u64,
    },
    /// The request had no effect, for this reason.
    Failed(Bytes),
    Writer {
        timestamp: u64,
        /// The position of a range, and the part of it that is locked.
        first: Option<(u64, KeyRange)>,
    },
    Locks(Listed),
    Drawn {
        ticket: Ticket,
        applied: Snapshot,
        id: u64,
        is_locked: bool,
    },
}

fields!(Ticket: epoch, serial);
fields!(Claim: holder, session, label, ticket);
fields!(LockRequest: claim, number, targets, mode, on_conflict, unused);
fields!(CommitRequest: claim, requires, body, changes_catalog, destroys, branch);
fields!(Heartbeat: client, sequence, oldest_snapshot, next_number, holders, cancelled);
fields!(Submission: commit, locks, keys, writes_through, unread);
fields!(NodeState: client, heartbeat, since);
fields!(Reading: reader, locks, request);
fields!(DeferredLocks: claim, targets, catalog_version);
fields!(Update: snapshot, after, until, complete_after, batches, applied);
variants!(BranchStep: 0 Prepare(name), 1 Finish(name));
variants!(OnConflict: 0 Queue { left_ms }, 1 Fail, 2 Skip);
variants!(LockOutcome: 0 Granted { skipped }, 1 Waiting, 2 Refused, 3 Deadlock);
variants!(CounterChange: 0 Add(count), 1 Raise(last), 2 Set(last));
variants!(Body: 0 Inline { writes, events }, 1 Staged(staged));
variants!(Request:
    0 Published(unused), 1 AwaitFeed { sequence, wait_ms }, 2 Lock(request), 3 Release(claim),
    4 NameHolder(name), 5 ReadCounter(name), 6 ChangeCounter { claim, name, change },
    8 Resolve { holder, since }, 9 Heartbeat(heartbeat),
    11 FindWriter { session, ranges, backward }, 12 ListLocks, 18 Spill { claim, outline },
    19 Snapshot(reader), 20 Reading(reading), 21 Submit(submission),
    22 Lease { claim, outline, range }, 23 DrawKey { claim, name, prefix });
variants!(Reply:
    0 NotManager, 1 Interrupted, 2 Lost, 3 Done, 4 Waiting, 5 Forgotten, 6 Snapshot(snapshot),
    7 Lock { ticket, applied, outcome, unused }, 8 Number(number), 9 Counter { ticket, before },
    10 Committed(committed), 11 Heartbeat { applied, horizon }, 12 Failed(why),
    13 Published { applied, unused }, 15 Writer { timestamp, first }, 16 Locks(listed),
    22 Updated { update, reply }, 23 Conflict, 24 Drawn { ticket, applied, id, is_locked });

impl Request {
    /// Whether it must not be sent again after it may have arrived.
    pub fn is_commit(&self) -> bool {
        matches!(self, Request::Submit(_))
    }
}

impl CommitRequest {
    /// Its writes and events, unless they are staged.
    pub fn inline(&self) -> (&[KeyWrite], &[u8]) {
        match &self.body {
            Body::Inline { writes, events } => (writes, events),
            Body::Staged(_) => (&[], &[]),
        }
    }

    /// The size of those.
    pub fn bytes(&self) -> usize {
        let (writes, events) = self.inline();
        events.len() + writes.iter().map(crate::layout::size).sum::<usize>()
    }

    /// Those of the writes that are not messages.
    pub fn rows(&self) -> impl Iterator<Item = &KeyWrite> {
        self.inline().0.iter().filter(|(key, _)| !crate::layout::queue::is_message(key))
    }

    /// Adds all of some small commits but their rows to a batch. Returns those, and the commits' summaries.
    pub fn add_all<'a>(
        batch: &mut Batch,
        commits: impl Iterator<Item = &'a CommitRequest>,
        timestamp: u64,
    ) -> (Vec<KeyWrite>, Vec<Summary>) {
        let (mut rows, mut events, mut summaries) = (Vec::new(), Vec::new(), Vec::new());
        for (place, commit) in (0..).zip(commits) {
            let (writes, own_events) = commit.inline();
            rows.extend(
                writes.iter().filter(|it| !batch.add_message(it, timestamp, place)).cloned(),
            );
            batch.add_destroys(&commit.destroys, timestamp);
            events.extend_from_slice(own_events);
            summaries.push(commit.summary(own_events.len() as u64));
        }
        if !events.is_empty() {
            batch.set(slots::events_key(timestamp), &Bytes::from(events));
        }
        (rows, summaries)
    }

    pub fn summary(&self, event_bytes: u64) -> Summary {
        Summary { holder: self.claim.holder, event_bytes, changes_catalog: self.changes_catalog }
    }
}

impl CounterChange {
    pub fn apply(self, last: u64) -> u64 {
        match self {
            CounterChange::Add(count) => last.saturating_add(count),
            CounterChange::Raise(to) => last.max(to),
            CounterChange::Set(to) => to,
        }
    }
}

impl Reply {
    pub fn failed(why: impl ToString) -> Reply {
        Reply::Failed(why.to_string().into())
    }

    /// How [`crate::Error::Restoring`] is sent. Nodes recognize it by its text.
    pub fn restoring() -> Reply {
        Reply::failed(UNFINISHED_MESSAGE)
    }

    pub fn is_restoring(&self) -> bool {
        matches!(self, Reply::Failed(why) if why == UNFINISHED_MESSAGE)
    }

    /// The error for a reply that is not the one of success.
    pub fn into_error(self) -> crate::Error {
        match self {
            Reply::Lost => crate::Error::Aborted(
                "the transaction lost its locks, because the transaction manager changed or could \
                 not be reached"
                    .into(),
            ),
            Reply::Conflict => {
                crate::Error::Aborted("a lock that was put off was not granted at once".into())
            }
            Reply::Failed(why) => crate::Error::Unavailable(String::from_utf8_lossy(&why).into()),
            other => crate::Error::Internal(format!("the transaction manager answered {other:?}")),
        }
    }
}
