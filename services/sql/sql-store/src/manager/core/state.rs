//! What all parts of the core work on: the published state, the locks, and the calls that wait.

use super::calls::{Caller, Calls, Event};
use super::counters::Counters;
use super::interface::{Count, Effect, Errand};
use super::lease::Lease;
use super::records::Queued;
use super::redo::RedoLog;
use super::settings::Settings;
use crate::manager::locks::Holders;
use crate::message::{CommitRequest, NodeState, Reply, Update};
use crate::{Committed, Snapshot};
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    pub settings: Settings,
    /// The time of the current step, and what that step has asked for so far.
    pub now: Duration,
    pub effects: Vec<Effect>,
    /// Every commit up to this is durable. Snapshots and answers show nothing else.
    pub published: Snapshot,
    /// What the stored head has of that.
    pub stored: Snapshot,
    /// The time of the last commit.
    pub time_ms: u64,
    pub redo: RedoLog,
    pub holders: Holders,
    pub counters: Counters,
    pub lease: Lease,
    pub calls: Calls,
}

impl State {
    pub fn reply(&mut self, caller: Caller, mut reply: Reply) {
        if let Some(reader) = caller.reader {
            // Many of its requests may be under way, so each gets only what none before it has got.
            let update = self.update(reader, |sent_until| reader.since.max(sent_until));
            reply = Reply::Updated { update, reply: Some(Box::new(reply)) };
        }
        self.effects.push(Effect::Reply(caller.id, reply));
    }

    /// Answers a request for nothing but a snapshot, which fills any gap in its node's tail.
    pub fn reply_snapshot(&mut self, caller: Caller, reader: NodeState) {
        let update = self.update(reader, |_| reader.since);
        self.effects.push(Effect::Reply(caller.id, Reply::Updated { update, reply: None }));
    }

    /// Ends a commit. One that has failed keeps its locks until its node knows that.
    pub fn end_commit(&mut self, commit: CommitRequest, outcome: Result<Committed, &str>) {
        let holder = commit.claim.holder;
        let reply = match outcome {
            Ok(committed) => {
                self.holders.complete_commit(holder, commit.branch, self.now);
                self.count(Count::Commit);
                Reply::Committed(committed)
            }
            Err(why) => {
                self.holders.fail_commit(holder, why.to_owned().into());
                Reply::failed(why)
            }
        };
        // A caller that is gone finds the outcome in the records.
        if let Some(caller) = self.calls.take_committer(holder) {
            self.reply(caller, reply);
        }
        self.calls.wake(Event::CommitEnded);
    }

    /// A commit fails if its write has not begun by then.
    pub fn deadline_of(&self, queued: &Queued) -> Duration {
        queued.arrived_at + self.settings.call_timeout
    }

    /// Fails the commits of a queue that have waited for too long.
    pub fn expire_commits(&mut self, queue: &mut VecDeque<Queued>) {
        while let Some(queued) = queue.pop_front_if(|it| self.deadline_of(it) <= self.now) {
            let why = "the shards have not stored earlier commits in time";
            self.end_commit(queued.submission.commit, Err(why));
        }
    }

    /// Whether the shards have every earlier version of a commit's rows.
    pub fn has_applied_before(&self, queued: &Queued) -> bool {
        self.redo.applied().least_in(&queued.submission.keys) >= queued.after
    }

    pub fn renew_lease(&mut self) {
        self.lease.renew(self.now, &mut self.effects);
    }

    pub fn start(&mut self, errand: Errand) {
        self.effects.push(Effect::Errand(errand));
    }

    pub fn count(&mut self, count: Count) {
        self.effects.push(Effect::Count(count));
    }

    /// Gives a node a snapshot. `after` gets how far it has been sent the tail, and says where to go on.
    fn update(&mut self, reader: NodeState, after: impl FnOnce(u64) -> u64) -> Update {
        let sent_until = self.holders.note_snapshot(reader, self.published.timestamp, self.now);
        let update = self.redo.update(after(*sent_until), self.published);
        *sent_until = update.until.max(*sent_until);
        update
    }
}
