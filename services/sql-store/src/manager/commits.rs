//! Takes commits from the nodes, queues them for the [journal](super::journal) or as
//! [large transactions](super::large), and answers them.

use super::holders::Admission;
use super::journal::Queued;
use super::redo::RedoLog;
use super::{Manager, State};
use crate::Mode;
use crate::layout::HolderId;
use crate::message::{Body, CommitRequest, Reply, Submission};
use std::time::Duration;
use tokio::sync::oneshot;

impl Queued {
    /// Whether the shards have every earlier version of its rows.
    pub fn is_applied(&self, redo: &RedoLog) -> bool {
        redo.applied().least_in(&self.submission.keys) >= self.after
    }
}

impl Manager {
    /// Answers with `Waiting` if the commit has not ended after a tick.
    pub(super) async fn submit(&self, submission: Submission) -> Reply {
        let work = async {
            match self.enqueue(submission).await {
                Ok(answer) => answer.await.unwrap_or(Reply::Interrupted),
                Err(reply) => reply,
            }
        };
        self.db.within(self.options.tick(), work).await.unwrap_or(Reply::Waiting)
    }

    /// Fails the commits that have waited for too long.
    pub(super) fn expire_commits(&self) {
        let (now, mut state) = (self.db.now(), self.state());
        let mut expired = Vec::new();
        let State { journal, large_queue, .. } = &mut *state;
        for queue in [&mut journal.queue, large_queue] {
            expired.extend(std::iter::from_fn(|| queue.pop_front_if(|it| it.deadline <= now)));
        }
        for Queued { submission, .. } in expired {
            let reply = Reply::failed("the shards have not stored earlier commits in time");
            state.answer(submission.commit, reply, now);
            self.commit_applied.notify_waiters();
        }
    }

    async fn enqueue(&self, mut submission: Submission) -> Result<oneshot::Receiver<Reply>, Reply> {
        let (claim, locks) = (submission.commit.claim, std::mem::take(&mut submission.locks));
        let is_open = || self.state().holders.is_open(&claim);
        if !locks.is_empty() && is_open() && !self.try_lock(&claim, &locks, Mode::Exclusive).await {
            // An earlier copy of the request may have committed meanwhile.
            return Err(if is_open() { Reply::Conflict } else { Reply::Interrupted });
        }
        loop {
            let published = self.commit_applied.notified();
            {
                let (now, mut state) = (self.db.now(), self.state());
                let CommitRequest { requires, branch, body, .. } = &submission.commit;
                match state.holders.begin_commit(&claim, requires, branch.as_ref()) {
                    Admission::Admitted => {
                        let is_large = matches!(body, Body::Staged(_))
                            || (submission.writes_through && state.applier.is_started);
                        let (after, deadline) =
                            (state.applied.timestamp, now + self.options.call_timeout);
                        let queued = Queued { submission, after, deadline };
                        if is_large {
                            state.large_queue.push_back(queued);
                            self.applier_due.notify_one();
                            self.head_due.notify_one();
                        } else {
                            state.journal.queue.push_back(queued);
                            self.journal_due.notify_one();
                        }
                        return Ok(state.await_answer(claim.holder));
                    }
                    Admission::UnderWay => return Ok(state.await_answer(claim.holder)),
                    Admission::Postponed => {}
                    Admission::Lost => return Err(Reply::Lost),
                    Admission::Unknown => return Err(Reply::Interrupted),
                }
            }
            published.await;
        }
    }
}

impl State {
    pub(super) fn await_answer(&mut self, holder: HolderId) -> oneshot::Receiver<Reply> {
        let (caller, answer) = oneshot::channel();
        self.callers.insert(holder, caller);
        answer
    }

    /// Ends a commit. One that has failed keeps its locks until its node knows that.
    pub(super) fn answer(&mut self, commit: CommitRequest, reply: Reply, now: Duration) {
        let holder = commit.claim.holder;
        match reply {
            Reply::Committed(_) => self.holders.complete_commit(holder, commit.branch, now),
            _ => self.holders.fail_commit(holder),
        }
        // A caller that is gone finds the outcome in the records.
        let _ = self.callers.remove(&holder).map(|caller| caller.send(reply));
    }
}
