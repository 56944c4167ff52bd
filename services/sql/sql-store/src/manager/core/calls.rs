//! The calls that have no answer yet, and what each of them waits for.

use crate::layout::HolderId;
use crate::manager::locks::{Answers, CallId};
use crate::message::{DeferredLocks, NodeState, Request, Ticket};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Calls {
    parked: BTreeMap<CallId, (Caller, Wait, Option<Duration>)>,
    deadlines: BTreeSet<(Duration, CallId)>,
    by_event: BTreeSet<(Event, CallId)>,
    by_commit: BTreeMap<HolderId, CallId>,
    /// Those whose event has happened.
    woken: VecDeque<CallId>,
}

/// Where an answer goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Caller {
    pub id: CallId,
    /// Present if the answer must bring its node's tail up to date.
    pub reader: Option<NodeState>,
    /// When the call arrived. Once the lease covers that, it is when the call was first served.
    pub since: Duration,
}

/// What is left to do for a call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Work {
    /// The locks to take first.
    pub locks: Option<DeferredLocks>,
    pub request: Request,
    /// What is known of the spilled locks that it may meet next.
    pub answers: Answers,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Wait {
    /// The manager must see that it has not been replaced.
    Lease(Box<Work>),
    /// A node is asked for its spilled locks.
    Conflicts(Box<Work>),
    /// Its counter is being read.
    Counter(Box<Work>),
    /// Another commit of its session must end first.
    Session(Box<Work>),
    /// It is in the lock table's queue. If it `gives_up`, it leaves that at its deadline.
    Lock { holder: HolderId, number: u64, ticket: Ticket, gives_up: bool },
    /// Its commit is queued, or is being written.
    Commit(HolderId),
    /// The feed does not have this entry yet.
    Feed(u64),
    /// The stored head must reach a timestamp.
    Head(u64, Lookup),
    /// It asks for the outcome of a commit that has not ended.
    Undecided,
    /// The records of commits are being searched.
    Outcome,
}

/// What a call is going to look up in the records that are stored with the head.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lookup {
    Feed,
    Outcome { holder: HolderId, since: u64 },
}

/// What any number of calls may wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Event {
    EpochRead,
    CommitEnded,
    HeadStored,
}

impl Calls {
    pub fn park(&mut self, caller: Caller, wait: Wait, deadline: Option<Duration>) {
        let id = caller.id;
        self.deadlines.extend(deadline.map(|deadline| (deadline, id)));
        self.by_event.extend(wait.event().map(|event| (event, id)));
        if let Wait::Commit(holder) = wait {
            let other = self.by_commit.insert(holder, id);
            assert!(other.is_none(), "two calls wait for the commit of {holder:?}");
        }
        assert!(self.parked.insert(id, (caller, wait, deadline)).is_none(), "{id:?} waits twice");
    }

    /// Returns `None` if the call has been answered, or its caller has hung up.
    pub fn take(&mut self, id: CallId) -> Option<(Caller, Wait)> {
        let (caller, wait, deadline) = self.parked.remove(&id)?;
        if let Some(deadline) = deadline {
            self.deadlines.remove(&(deadline, id));
        }
        if let Some(event) = wait.event() {
            self.by_event.remove(&(event, id));
        }
        if let Wait::Commit(holder) = wait {
            self.by_commit.remove(&holder);
        }
        Some((caller, wait))
    }

    /// The call that waits for a holder's commit.
    pub fn take_committer(&mut self, holder: HolderId) -> Option<Caller> {
        self.take(*self.by_commit.get(&holder)?).map(|(caller, _)| caller)
    }

    pub fn wake(&mut self, event: Event) {
        let all = (event, CallId(0))..=(event, CallId(u64::MAX));
        self.woken.extend(self.by_event.extract_if(all, |_| true).map(|(_, id)| id));
    }

    pub fn next_woken(&mut self) -> Option<(Caller, Wait)> {
        let id = self.woken.pop_front()?;
        self.take(id).or_else(|| self.next_woken())
    }

    pub fn next_late(&mut self, now: Duration) -> Option<(Caller, Wait)> {
        self.take(self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?.1)
    }

    pub fn deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }
}

impl Work {
    pub fn new(request: Request, locks: Option<DeferredLocks>) -> Work {
        Work { locks, request, answers: Answers::new() }
    }
}

impl Wait {
    fn event(&self) -> Option<Event> {
        match self {
            Wait::Lease(_) => Some(Event::EpochRead),
            Wait::Session(_) | Wait::Feed(_) | Wait::Undecided => Some(Event::CommitEnded),
            Wait::Head(..) => Some(Event::HeadStored),
            Wait::Conflicts(_) | Wait::Counter(_) | Wait::Outcome => None,
            Wait::Lock { .. } | Wait::Commit(_) => None,
        }
    }
}
