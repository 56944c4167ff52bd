//! The way of a commit, from top to bottom.
//!
//! 1. [`CommitJournal::submit`] checks that its transaction still has its locks, and queues it.
//! 2. [`CommitJournal::advance`] makes a batch of the queued commits, once the
//!    [pipeline](super::pipeline) has room. They share a timestamp, since their locks keep their keys apart.
//! 3. A [task](crate::manager::journal) writes the batch to its [slot](crate::layout::slots), with its
//!    events and a *redo record* of its rows.
//! 4. [`CommitJournal::publish`] adds the rows to the [tail](super::redo), releases the locks and answers.
//!
//! The [head](super::head) and the [applier](super::applier) follow later. A large transaction leaves
//! this way after the first step, for the head's queue.

use super::applier::Applier;
use super::calls::{Caller, Wait, Work};
use super::counters::Record;
use super::gathering::Gathering;
use super::head::HeadWriter;
use super::interface::{BatchFailure, Count, Effect, Errand};
use super::pipeline::Pipeline;
use super::records::{BatchWrite, Proposal, Queued};
use super::state::State;
use crate::layout::batch::STEPS_IN_BATCH;
use crate::layout::positions::Positions;
use crate::layout::slots::COMMITS_IN_BATCH;
use crate::manager::locks::Admission;
use crate::message::{Body, CommitRequest, Reply, Request, Submission};
use handle::db::Version;
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommitJournal {
    pub queue: VecDeque<Queued>,
    pub gathering: Gathering,
    pub pipeline: Pipeline,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Idle,
    /// The applier holds back all commits in the queue.
    HeldBack,
    StartingApplier,
    /// That has failed, so the next batch writes its rows itself.
    WithoutApplier,
}

impl CommitJournal {
    pub fn new(versions: Vec<Version>) -> CommitJournal {
        let (queue, gathering) = Default::default();
        CommitJournal { queue, gathering, pipeline: Pipeline::new(versions), phase: Phase::Idle }
    }

    /// The caller is told to ask again if the commit has not ended after a tick.
    pub fn submit(
        &mut self,
        state: &mut State,
        (head, applier): (&mut HeadWriter, &Applier),
        caller: Caller,
        submission: Box<Submission>,
    ) {
        let CommitRequest { claim, requires, branch, body, .. } = &submission.commit;
        let (holder, deadline) = (claim.holder, Some(caller.since + state.settings.tick));
        match state.holders.begin_commit(claim, requires, branch.as_ref()) {
            Admission::Admitted => {
                let session = (holder.client, claim.session);
                let is_large = matches!(body, Body::Staged(_))
                    || (submission.writes_through && applier.is_started());
                let (after, arrived_at) = (state.published.timestamp, state.now);
                let queued = Queued { submission, after, arrived_at };
                if is_large {
                    head.queue.push_back(queued);
                } else {
                    self.queue.push_back(queued);
                    self.gathering.note_commit(
                        session,
                        state.now,
                        state.holders.age(holder, state.now),
                    );
                    if state.holders.is_awaited(holder) {
                        self.gathering.close();
                    }
                    self.look_again();
                }
            }
            Admission::UnderWay => {
                if let Some(earlier) = state.calls.take_committer(holder) {
                    state.reply(earlier, Reply::Interrupted);
                }
            }
            Admission::Postponed => {
                let work = Box::new(Work::new(Request::Submit(submission), None));
                return state.calls.park(caller, Wait::Session(work), deadline);
            }
            Admission::Failed(why) => return state.reply(caller, Reply::Failed(why)),
            Admission::Lost => return state.reply(caller, Reply::Lost),
            Admission::Unknown => return state.reply(caller, Reply::Interrupted),
        }
        state.calls.park(caller, Wait::Commit(holder), deadline);
    }

    /// Begins the next batch, unless that must wait for others, the head, the applier or further commits.
    pub fn advance(&mut self, state: &mut State, head: &HeadWriter, applier: &Applier) {
        let (Some(first), Phase::Idle | Phase::WithoutApplier) = (self.queue.front(), self.phase)
        else {
            return;
        };
        let (published, in_flight) = (state.published.timestamp, self.pipeline.in_flight());
        let timestamp = published + in_flight + 1;
        if !self.pipeline.admits(timestamp, &state.settings) {
            return;
        }
        // The first commit of a store leaves no redo record. It may be all that a reader has written,
        // and a restore must still be able to replace such a store.
        if !applier.is_started() && published > 0 && self.phase == Phase::Idle {
            self.phase = Phase::StartingApplier;
            return state.start(Errand::StartApplier(Positions::everywhere(published)));
        }
        if !head.admits_batch(timestamp, in_flight)
            || state.redo.pending_bytes() >= state.settings.tail_bytes
            || !self.gathering.is_over(state, first.arrived_at, in_flight > 0)
        {
            return;
        }
        let commits = self.take_batch(state, applier);
        if commits.is_empty() {
            self.phase = Phase::HeldBack;
            return;
        }
        let requests = commits.iter().map(|queued| &queued.submission.commit);
        let gates = self.pipeline.begin(timestamp, requests, applier.is_started(), state);
        let proposal = Proposal {
            timestamp,
            commits,
            counters: state.counters.take_changed(Record::Batch),
            version: self.pipeline.version(timestamp),
            gates,
            earliest_ms: state.time_ms,
            defers_rows: applier.is_started(),
        };
        state.effects.push(Effect::WriteBatch(proposal));
        self.phase = Phase::Idle;
    }

    /// Shows a batch that is durable.
    pub fn publish(
        &mut self,
        state: &mut State,
        head: &mut HeadWriter,
        BatchWrite { proposal, slot, redo, .. }: BatchWrite,
        version: Version,
    ) {
        let timestamp = slot.timestamp;
        assert_eq!(timestamp, state.published.timestamp + 1, "batches are published in order");
        self.pipeline.written(&proposal, version, state.now);
        (state.published.timestamp, state.time_ms) = (timestamp, slot.time_ms);
        state.redo.push(redo);
        state.redo.stored.extend(proposal.defers_rows.then_some(timestamp));
        // No answer may show a part of the batch.
        let outcomes = Vec::from_iter(slot.commits.iter().map(|it| it.apply(&mut state.published)));
        for (Queued { submission, .. }, committed) in proposal.commits.into_iter().zip(outcomes) {
            state.end_commit(submission.commit, Ok(committed));
        }
        state.count(Count::Batch);
        head.follow(slot);
    }

    /// Queues the commits of a batch again that has not been written, or fails them.
    pub fn retry(
        &mut self,
        state: &mut State,
        head: &mut HeadWriter,
        proposal: Proposal,
        failure: &BatchFailure,
    ) {
        self.pipeline.failed();
        self.look_again();
        state.counters.put_back(Record::Batch, proposal.counters);
        for queued in proposal.commits.into_iter().rev() {
            match failure {
                BatchFailure::TooLarge => head.queue.push_front(queued),
                BatchFailure::Passing(_) if state.now < state.deadline_of(&queued) => {
                    self.queue.push_front(queued);
                }
                BatchFailure::Passing(why) | BatchFailure::Lasting(why) => {
                    state.end_commit(queued.submission.commit, Err(why));
                }
            }
        }
        // The commits of an earlier batch may have come back before these.
        self.queue.make_contiguous().sort_by_key(|queued| queued.arrived_at);
    }

    /// The node's other tasks have had a turn. If they have brought no call, the node is idle.
    pub fn yielded(&mut self) {
        if self.gathering.end_turn() && !self.queue.is_empty() {
            self.gathering.close();
        }
    }

    pub fn applier_started(&mut self, applier: &Applier) {
        self.phase = if applier.is_started() { Phase::Idle } else { Phase::WithoutApplier };
    }

    /// The queue may have a commit that the applier does not hold back.
    pub fn look_again(&mut self) {
        if self.phase == Phase::HeldBack {
            self.phase = Phase::Idle;
        }
    }

    pub fn deadline(&self, state: &State) -> Option<Duration> {
        let expires = state.deadline_of(self.queue.front()?);
        Some(self.gathering.deadline(state.now).map_or(expires, |until| until.min(expires)))
    }

    fn take_batch(&mut self, state: &State, applier: &Applier) -> Vec<Queued> {
        let (mut commits, mut held_back, mut bytes) = (Vec::new(), Vec::new(), 0);
        while bytes < STEPS_IN_BATCH * state.settings.step_bytes
            && commits.len() < COMMITS_IN_BATCH
            && let Some(next) = self.queue.pop_front()
        {
            if applier.holds_back(&next.submission.commit) {
                held_back.push(next);
            } else {
                bytes += next.submission.commit.bytes();
                commits.push(next);
            }
        }
        held_back.into_iter().rev().for_each(|queued| self.queue.push_front(queued));
        commits
    }
}
