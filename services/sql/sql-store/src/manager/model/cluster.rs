//! One state of the model: the bucket, each manager's core with its jobs, and the transactions.

use super::bucket::Bucket;
use super::transaction::{Phase, Size, Transaction};
use crate::Committed;
use crate::layout::slots::{self, SlotShards};
use crate::layout::{HolderId, Staged};
use crate::manager::core::{
    BatchFailure, Core, Counters, Effect, Epoch, Errand, Inheritance, Input, Proposal,
    ReclaimRoster, Settings, WriterJob,
};
use crate::manager::locks::{CallId, Holders, StoredLocks};
use crate::message::{Body, NodeState, Reply, Request};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const TICK: Duration = Duration::from_secs(1);
/// Long enough for a round of the applier, and for calls to be sent back.
const WAIT: Duration = Duration::from_secs(4);
/// Longer than a batch lingers, and far shorter than any timeout.
const MOMENT: Duration = Duration::from_millis(10);
const LEASE: Duration = Duration::from_secs(100);
const NEVER: Duration = Duration::from_secs(1_000_000);
const PASSING: BatchFailure = BatchFailure::Passing(String::new());
const SETTINGS: Settings = Settings {
    tick: TICK,
    lease: LEASE,
    client_timeout: NEVER,
    call_timeout: NEVER,
    resolve_timeout: NEVER,
    step_bytes: 1 << 20,
    tail_bytes: 1 << 20,
    timestamps_ahead: 0,
    batch_spacing: Duration::ZERO,
};

/// Each is in what surrounds the core. The zoo has those that are in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Bug {
    SuccessorDoesNotFenceTheSlots,
    SuccessorIgnoresTheSlots,
    SuccessorDoesNotAwaitTheLease,
    SuccessorForgetsTheStoredLocks,
    BatchIsReportedBeforeItLands,
    BatchIgnoresItsGate,
    GatesAreTrustedAfterAFailure,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Cluster {
    now: Duration,
    bucket: Bucket,
    stored_locks: BTreeMap<HolderId, StoredLocks>,
    /// The last one is current. One that has stopped is `None`.
    managers: Vec<Option<Arc<Manager>>>,
    /// Whether the current one still waits for its predecessor's lease.
    is_starting: bool,
    /// The batches that were given up because one before them had failed. They may still arrive.
    late: Vec<Proposal>,
    transactions: Vec<Transaction>,
    faults_left: u8,
    bug: Option<Bug>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Manager {
    core: Core,
    /// What its tasks are doing, by the kind of task.
    jobs: BTreeMap<Task, Job>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Task {
    Turns,
    /// With its timestamp.
    Batch(u64),
    Writer,
    Applier,
    Steps(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Job {
    Begun(Effect),
    /// Its write has landed or failed, and the core does not know yet.
    Landed(Input),
}

/// Managers and transactions go by their numbers.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Send {
        transaction: usize,
        manager: usize,
    },
    Work(usize, Task),
    /// A batch has lingered for long enough.
    Linger(usize),
    Serve,
    /// A node stops waiting for a manager that has been replaced.
    TurnAway(usize),
    TakeOver,
    /// Time passes, whatever is under way.
    Wait,
    LoseAnswer(usize),
    FailBatch(usize, Task, BatchFailure),
    /// A batch that was given up arrives.
    LandLate(usize),
}

impl Manager {
    fn batches(&self) -> impl Iterator<Item = (&Task, &Job)> {
        self.jobs.range(Task::Batch(0)..=Task::Batch(u64::MAX))
    }

    /// Batches land in any order, and their outcomes are reported in that of their timestamps.
    fn awaits_earlier(&self, task: Task) -> bool {
        self.batches().skip(1).any(|(other, job)| *other == task && matches!(job, Job::Landed(_)))
    }
}

impl Cluster {
    pub fn new(transactions: &[(u8, Size)], faults: u8, bug: Option<Bug>) -> Cluster {
        let new =
            |(number, (key, size)): (usize, &(u8, Size))| Transaction::new(number, *key, *size);
        let mut cluster = Cluster {
            now: Duration::ZERO,
            bucket: Bucket::new(),
            stored_locks: BTreeMap::new(),
            managers: Vec::new(),
            is_starting: false,
            late: Vec::new(),
            transactions: transactions.iter().enumerate().map(new).collect(),
            faults_left: faults,
            bug: None,
        };
        cluster.take_over();
        cluster.take(Step::Serve);
        cluster.manager(0).core.assume_closed_gates();
        Cluster { bug, ..cluster }
    }

    /// What can happen without a fault.
    pub fn steps(&self) -> Vec<Step> {
        let (mut steps, current) = (Vec::new(), self.managers.len() - 1);
        for (transaction, it) in self.transactions.iter().enumerate() {
            match it.call {
                Some((_, at)) => steps.extend(
                    (at < current && !self.is_starting).then_some(Step::TurnAway(transaction)),
                ),
                None if matches!(it.phase, Phase::Ended(_)) => {}
                None => {
                    let last = self.serving().last().map(|(manager, _)| manager);
                    steps.extend(last.map(|manager| Step::Send { transaction, manager }));
                }
            }
        }
        for (number, manager) in self.serving() {
            let tasks = manager.jobs.keys().filter(|task| !manager.awaits_earlier(**task));
            steps.extend(tasks.map(|task| Step::Work(number, *task)));
            let is_soon = |deadline| self.now < deadline && deadline <= self.now + MOMENT;
            steps.extend(
                manager.core.deadline().is_some_and(is_soon).then_some(Step::Linger(number)),
            );
        }
        steps.extend(self.is_starting.then_some(Step::Serve));
        let late = (0..self.late.len()).filter(|index| self.bucket.admits(&self.late[*index]));
        steps.extend(late.map(Step::LandLate));
        steps
    }

    pub fn faults(&self) -> Vec<Step> {
        if self.faults_left == 0 || self.is_starting {
            return Vec::new();
        }
        let mut steps = vec![Step::TakeOver, Step::Wait];
        let waiting = self.transactions.iter().enumerate().filter(|(_, it)| it.call.is_some());
        steps.extend(waiting.map(|(transaction, _)| Step::LoseAnswer(transaction)));
        for (number, manager) in self.serving() {
            for (task, _) in manager.batches().filter(|(_, job)| matches!(job, Job::Begun(_))) {
                let failures =
                    [BatchFailure::TooLarge, PASSING, BatchFailure::Lasting(String::new())];
                steps.extend(failures.map(|failure| Step::FailBatch(number, *task, failure)));
            }
        }
        steps
    }

    pub fn take(&mut self, step: Step) {
        let is_fault =
            matches!(step, Step::TakeOver | Step::Wait | Step::LoseAnswer(_) | Step::FailBatch(..));
        self.faults_left -= u8::from(is_fault);
        match step {
            Step::Send { transaction, manager } => {
                let (id, request) = self.transactions[transaction].send(manager);
                self.step(manager, Input::Call(id, request));
            }
            Step::Work(manager, task) => self.work(manager, task),
            Step::Linger(manager) => {
                self.now = self.manager(manager).core.deadline().expect("it was just seen");
                self.step(manager, Input::Tick);
            }
            Step::Serve => {
                if self.bug != Some(Bug::SuccessorDoesNotAwaitTheLease) {
                    self.now += LEASE;
                }
                self.is_starting = false;
                let shards = SlotShards::new(&[], self.bucket.head.applied.timestamp);
                self.step(self.managers.len() - 1, Input::ShardsSeen(shards));
                self.step(self.managers.len() - 1, Input::Tick);
            }
            Step::TurnAway(transaction) | Step::LoseAnswer(transaction) => {
                let (id, manager) = self.transactions[transaction].call.expect("it waits");
                self.transactions[transaction].receive(Reply::Interrupted, |_| 0);
                self.step(manager, Input::Hangup(id));
            }
            Step::TakeOver => self.take_over(),
            Step::Wait => {
                self.now += WAIT;
                self.step(self.managers.len() - 1, Input::Tick);
            }
            Step::FailBatch(manager, task, failure) => {
                let job = self.manager(manager).jobs.get_mut(&task).expect("it has a job");
                let Job::Begun(Effect::WriteBatch(proposal)) = job else {
                    panic!("{job:?} is no batch");
                };
                *job = Job::Landed(Input::BatchFailed(proposal.clone(), failure));
                if !self.manager(manager).awaits_earlier(task) {
                    self.work(manager, task);
                }
            }
            Step::LandLate(index) => {
                _ = self.bucket.write_batch(&self.late.remove(index).encode(0))
            }
        }
    }

    pub fn check(&self) -> Result<(), &'static str> {
        self.bucket.check()?;
        for Transaction { claim, phase, .. } in &self.transactions {
            let durable = self.bucket.history.iter().filter(|(holder, ..)| *holder == claim.holder);
            let durable = Vec::from_iter(durable.map(|(_, committed, _)| *committed));
            let told = match phase {
                Phase::Ended(told) => Vec::from_iter(*told),
                Phase::Releasing => Vec::new(),
                _ => durable.iter().copied().take(1).collect(),
            };
            if durable != told {
                return Err("an answer differs from what is durable");
            }
        }
        self.serving().try_for_each(|(_, manager)| self.check_snapshot(&manager.core))
    }

    pub fn has_ended(&self) -> bool {
        self.transactions.iter().all(|it| matches!(it.phase, Phase::Ended(_)))
    }

    /// Whether a second batch has landed before the manager has learned of the first.
    pub fn has_pipelined(&self) -> bool {
        let is_written = |(_, job): &(_, &Job)| matches!(job, Job::Landed(Input::BatchWritten(..)));
        self.serving().any(|(_, manager)| manager.batches().filter(is_written).count() > 1)
    }

    pub fn has_taken_over(&self) -> bool {
        self.managers.len() > 1
    }

    /// Those that have been acknowledged.
    pub fn commits(&self) -> Vec<Committed> {
        let told = |it: &Transaction| if let Phase::Ended(told) = it.phase { told } else { None };
        self.transactions.iter().filter_map(told).collect()
    }

    /// Asks a copy of a core for a snapshot, and reads all keys at it.
    fn check_snapshot(&self, core: &Core) -> Result<(), &'static str> {
        let (reader, mut effects) = (NodeState { client: 99, heartbeat: 0, since: 0 }, Vec::new());
        core.clone().step(
            self.now,
            Input::Call(CallId(0), Request::Snapshot(reader)),
            &mut effects,
        );
        for effect in effects {
            let Effect::Reply(_, Reply::Updated { update, .. }) = effect else { continue };
            let timestamp = update.snapshot.timestamp;
            if self.commits().iter().any(|it| it.timestamp > timestamp) {
                return Err("a snapshot lacks an acknowledged commit");
            }
            let shown = self.bucket.history.iter().filter(|(_, it, _)| it.timestamp <= timestamp);
            if shown.count() as u64 != update.snapshot.feed_sequence {
                return Err("a snapshot's feed differs from what is durable");
            }
            let is_right = |Transaction { key, .. }: &Transaction| {
                self.bucket.read(key, &update) == self.bucket.increments(key, timestamp)
            };
            if !self.transactions.iter().all(is_right) {
                return Err("a snapshot's rows differ from what is durable");
            }
        }
        Ok(())
    }

    /// No node reports its locks in time.
    fn take_over(&mut self) {
        self.bucket.head.epoch += 1;
        if self.bug != Some(Bug::SuccessorDoesNotFenceTheSlots) {
            self.bucket.fence_slots();
        }
        if self.bug != Some(Bug::SuccessorIgnoresTheSlots) {
            self.bucket.recover_slots();
        }
        let (head, epoch) = (self.bucket.head.clone(), self.bucket.head.epoch);
        let stored = head.reserved.iter().map(|it| self.stored_locks[&it.holder].clone());
        let mut unpublished = Vec::from_iter(stored);
        if self.bug == Some(Bug::SuccessorForgetsTheStoredLocks) {
            unpublished.iter_mut().for_each(|record| record.locks.clear());
        }
        let inheritance = Inheritance {
            head,
            tenure: self.bucket.tenure(),
            roster: ReclaimRoster::inherit(None, epoch),
            redo: self.bucket.recover_redo(),
            versions: self.bucket.versions(),
            holders: Holders::new(epoch),
            counters: Counters::default(),
            unpublished,
            time_ms: 0,
            awaits_nodes: false,
        };
        let core = Core::new(SETTINGS, inheritance, self.now);
        self.managers.push(Some(Arc::new(Manager { core, jobs: BTreeMap::new() })));
        self.is_starting = true;
    }

    /// Gives a core an input. The jobs that only read are done at once.
    fn step(&mut self, number: usize, input: Input) {
        if self.managers[number].is_none() {
            return;
        }
        let (now, mut effects, mut inputs) = (self.now, Vec::new(), Vec::new());
        self.manager(number).core.step(now, input, &mut effects);
        let is_current = number + 1 == self.managers.len();
        for effect in effects {
            let task = match &effect {
                Effect::Yield => Task::Turns,
                Effect::WriteBatch(proposal) => Task::Batch(proposal.timestamp),
                Effect::Writer(WriterJob::Write { .. } | WriterJob::Stage { .. }) => Task::Writer,
                Effect::Apply(_) => Task::Applier,
                Effect::Errand(Errand::WriteSteps(reserved, _)) => Task::Steps(reserved.timestamp),
                Effect::Stop => return self.stop(number),
                _ => {
                    inputs.extend(self.do_at_once(number, is_current, effect));
                    continue;
                }
            };
            let other = self.manager(number).jobs.insert(task, Job::Begun(effect));
            assert!(other.is_none(), "{task:?} has two jobs");
        }
        inputs.into_iter().for_each(|input| self.step(number, input));
    }

    fn do_at_once(&mut self, number: usize, is_current: bool, effect: Effect) -> Option<Input> {
        match effect {
            Effect::Reply(id, reply) => {
                let state = self.managers[number].as_ref()?.core.state();
                let read = |key: &_| self.bucket.read(key, &state.redo.update(0, state.published));
                let mut all = self.transactions.iter_mut();
                all.find(|it| it.call == Some((id, number)))
                    .expect("it waits")
                    .receive(reply, read);
                None
            }
            Effect::Writer(WriterJob::ReadClock) => Some(Input::ClockRead(0)),
            Effect::Errand(Errand::ReadEpoch) => {
                Some(Input::EpochRead(if is_current { Epoch::Own } else { Epoch::Replaced }))
            }
            Effect::Errand(Errand::FindOutcome { call, holder, since, until }) => {
                let missing = if is_current { Reply::Lost } else { Reply::NotManager };
                let found = self.bucket.outcome(holder, since, until);
                Some(Input::OutcomeFound(call, found.map_or(missing, Reply::Committed)))
            }
            Effect::Errand(Errand::DiscardLocks(holder)) => {
                self.stored_locks.remove(&holder).and(None)
            }
            Effect::Count(_) => None,
            other => panic!("the model has no cause for {other:?}"),
        }
    }

    /// Takes the next step of a task. One that finds its manager replaced stops it.
    fn work(&mut self, number: usize, task: Task) {
        let is_current = number + 1 == self.managers.len();
        let effect = match self.manager(number).jobs.remove(&task).expect("it has a job") {
            Job::Landed(input) => return self.report(number, input),
            Job::Begun(effect) => effect,
        };
        let landed = match effect {
            Effect::Yield => return self.step(number, Input::Yielded),
            Effect::WriteBatch(proposal) => self.write_batch(proposal),
            Effect::Writer(WriterJob::Write { write, .. }) => {
                self.bucket.write_head(&write).then_some(Input::HeadWritten)
            }
            Effect::Writer(WriterJob::Stage {
                holder,
                body: Body::Inline { writes, .. },
                locks,
            }) => {
                self.bucket.staged.insert(holder, writes[0].clone());
                self.stored_locks.extend(locks.map(|locks| (holder, *locks)));
                let staged = Staged { write_chunks: 1, event_chunks: 1, event_bytes: 1 };
                return self.step(number, Input::Staged(Ok(staged), 0));
            }
            Effect::Errand(Errand::WriteSteps(reserved, _)) if is_current => {
                self.bucket.write_steps(reserved.holder, reserved.timestamp);
                return self.step(number, Input::StepsWritten(reserved.timestamp));
            }
            Effect::Apply(plan) if is_current => {
                self.bucket.apply(&plan);
                Some(Input::Applied {
                    reached: plan.target,
                    attempted: plan.general,
                    failed: Vec::new(),
                })
            }
            Effect::Errand(Errand::WriteSteps(..)) | Effect::Apply(_) => None,
            other => panic!("no task does {other:?}"),
        };
        match landed {
            Some(input) => _ = self.manager(number).jobs.insert(task, Job::Landed(input)),
            None => self.stop(number),
        }
    }

    fn report(&mut self, number: usize, input: Input) {
        if let Input::BatchFailed(..) = input {
            self.give_up_batches(number);
        }
        let ends_round = matches!(input, Input::Applied { .. });
        self.step(number, input);
        if let Some(manager) = self.managers[number].as_ref().filter(|_| ends_round) {
            let obsolete = Vec::from_iter(manager.core.state().redo.obsolete());
            self.bucket.delete_redo(&obsolete);
            self.step(number, Input::RoundEnded(obsolete.len()));
        }
    }

    /// A batch has failed, so its task stops waiting for those behind it.
    fn give_up_batches(&mut self, number: usize) {
        let (bug, manager, mut late) = (self.bug, self.manager(number), Vec::new());
        for job in manager.jobs.values_mut() {
            if let Job::Begun(Effect::WriteBatch(proposal)) = job {
                late.push(proposal.clone());
                *job = Job::Landed(Input::BatchFailed(proposal.clone(), PASSING));
            }
        }
        if bug == Some(Bug::GatesAreTrustedAfterAFailure) {
            manager.core.assume_closed_gates();
        }
        self.late.extend(late);
    }

    /// Returns `None` if the manager finds that it has been replaced.
    fn write_batch(&mut self, mut proposal: Proposal) -> Option<Input> {
        proposal.gates.needs_own &= self.bug != Some(Bug::BatchIgnoresItsGate);
        if !self.bucket.admits(&proposal) {
            return proposal.gates.needs_own.then(|| Input::BatchFailed(proposal, PASSING));
        }
        let write = Box::new(proposal.encode(0));
        let version = match self.bug {
            Some(Bug::BatchIsReportedBeforeItLands) => {
                self.bucket.version(slots::of(write.slot.timestamp))
            }
            _ => self.bucket.write_batch(&write),
        };
        Some(Input::BatchWritten(write, version))
    }

    fn stop(&mut self, number: usize) {
        assert!(
            number + 1 < self.managers.len() || self.bug.is_some(),
            "the current manager stops"
        );
        self.managers[number] = None;
    }

    fn manager(&mut self, number: usize) -> &mut Manager {
        Arc::make_mut(self.managers[number].as_mut().expect("it runs"))
    }

    /// The managers that have begun to serve and have not stopped, with their numbers.
    fn serving(&self) -> impl Iterator<Item = (usize, &Manager)> {
        let started = &self.managers[..self.managers.len() - usize::from(self.is_starting)];
        started.iter().enumerate().filter_map(|(number, it)| Some((number, &**it.as_ref()?)))
    }
}
