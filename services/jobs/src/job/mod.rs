//! A job's state, and the scheduling of its tasks. There is no I/O here, and time is an argument.
//!
//! ```text
//! setup -> map -> reduce -> publish -> cleanup -> succeeded
//!   any failure, or a cancellation before publish -> cleanup -> failed or cancelled
//! ```
//!
//! Each phase has tasks, and each run of a task is an *attempt* with a number that is unique in its
//! job. An attempt writes under its own number, and the first that finishes wins its task. The
//! job's row holds only what is in progress; an attempt that has ended becomes a row of its own.

#[cfg(test)]
mod tests;

use crate::locality::{Locations, Nearness};
use files_client::Url;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The most map tasks and the most reducers: all parts and `_SUCCESS` are published by one rename.
pub const TASKS_MAX: u32 = files_client::client::RENAMES_MAX as u32 - 1;
/// How much of an attempt's standard error is kept.
pub const STDERR_BYTES_MAX: usize = 4096;
const COUNTERS_MAX: usize = 120;
/// How often a task may lose its worker. A task that kills every worker must end its job.
const LOSSES_MAX: u32 = 10;
/// An attempt gets a backup once it has run this long, and twice as long as its phase's average.
const BACKUP_AFTER_MS: u64 = 5_000;
/// A worker chooses among so many tasks, counted from the first that was never started.
const CHOICES_MAX: u32 = 128;

/// Counters by `GROUP.NAME`.
pub type Counters = BTreeMap<String, i64>;

/// Adds to a counter. Names beyond the limit are dropped, except those of the group `job`.
pub fn add_counter(counters: &mut Counters, name: &str, amount: i64) {
    let name: String = name.chars().take(100).collect();
    let room = if name.starts_with("job.") { COUNTERS_MAX + 20 } else { COUNTERS_MAX };
    if counters.len() < room || counters.contains_key(&name) {
        let counter = counters.entry(name).or_default();
        *counter = counter.saturating_add(amount);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The submitter stores the plan. Nobody else can do this.
    Setup,
    Map,
    Reduce,
    Publish,
    Cleanup,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Succeeded,
    Failed,
    Cancelled,
}

/// What a submitter says about its job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// A description for people.
    pub name: String,
    /// The folder that receives the parts.
    pub output: Url,
    /// Random letters. They name the temporary folder, and make a repeated submission harmless.
    pub token: String,
    /// How many attempts of a task may fail.
    pub attempts_max: u32,
    /// The submitter's name as a worker.
    pub worker: String,
}

/// What the setup has found out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shape {
    pub maps: u32,
    pub reducers: u32,
    /// Parts that the setup has written itself, through another engine. There are no tasks then.
    pub ready_parts: u32,
    /// The SHA-256 of the plan. Whoever may write objects must not be able to change the commands.
    pub plan_digest: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    pub number: u32,
    pub phase: Phase,
    pub task: u32,
    pub worker: String,
    pub started_ms: u64,
    pub renewed_ms: u64,
    /// How much of its input it has read.
    pub percent: u8,
    /// What its command reported last.
    pub status: String,
}

/// How a worker says that an attempt has ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Why it failed.
    pub error: Option<String>,
    /// Whether it was interrupted through no fault of the task.
    pub abandoned: bool,
    pub stderr: String,
    /// The size of the object that it wrote.
    pub bytes: u64,
    pub counters: Counters,
    /// The result of the setup.
    pub shape: Option<Shape>,
    pub locations: Locations,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// It won its task.
    Done,
    Failed,
    /// Its worker stopped or disappeared.
    Lost,
    /// Another attempt won, or the job is ending.
    Superseded,
}

/// An attempt that has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    #[serde(flatten)]
    pub attempt: Attempt,
    pub end: End,
    pub ended_ms: u64,
    pub error: String,
    pub stderr: String,
    pub bytes: u64,
}

/// A task that was started and is not done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct OpenTask {
    task: u32,
    failures: u32,
    losses: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    pub id: u64,
    pub owner: String,
    pub submission: Submission,
    pub shape: Shape,
    pub phase: Phase,
    /// It is decided when the cleanup begins.
    pub outcome: Option<Outcome>,
    pub error: String,
    /// The standard error of the attempt that failed the job.
    pub stderr: String,
    pub counters: Counters,
    pub created_ms: u64,
    pub finished_ms: Option<u64>,
    pub running: Vec<Attempt>,
    pub maps_done: u32,
    pub reducers_done: u32,
    attempts: u32,
    /// The first task of this phase that was never started.
    next_task: u32,
    /// Later tasks that were started, because they were nearer to a worker.
    #[serde(default)]
    started_ahead: Vec<u32>,
    open: Vec<OpenTask>,
    /// How long the winners of this phase took together.
    phase_busy_ms: u64,
}

impl Job {
    /// A job whose submitter has the lease on attempt 0, its setup.
    pub fn new(id: u64, owner: String, submission: Submission, now_ms: u64) -> Job {
        let worker = submission.worker.clone();
        let mut job = Job {
            id,
            owner,
            submission,
            shape: Shape::default(),
            phase: Phase::Setup,
            outcome: None,
            error: String::new(),
            stderr: String::new(),
            counters: Counters::new(),
            created_ms: now_ms,
            finished_ms: None,
            running: Vec::new(),
            maps_done: 0,
            reducers_done: 0,
            attempts: 0,
            next_task: 0,
            started_ahead: Vec::new(),
            open: Vec::new(),
            phase_busy_ms: 0,
        };
        job.lease(&worker, &[], now_ms);
        job
    }

    /// Ends the attempts whose leases have run out.
    pub fn expire(&mut self, now_ms: u64, lease_ms: u64) -> Vec<Ended> {
        let late = self.running.iter().filter(|it| it.renewed_ms + lease_ms < now_ms);
        let late: Vec<_> = late.map(|it| (it.number, it.worker.clone())).collect();
        let lose = |(number, worker)| {
            let error = Some(format!("the worker {worker} stopped answering"));
            self.finish(number, Report { error, abandoned: true, ..Report::default() }, now_ms)
        };
        late.into_iter().filter_map(lose).collect()
    }

    /// Starts an attempt on `worker`: a retry, a new task, or else a backup of a slow attempt.
    /// `nearness` is that of each map task to the worker, if it is known.
    pub fn lease(&mut self, worker: &str, nearness: &[Nearness], now_ms: u64) -> Option<Attempt> {
        // The cleanup waits for attempts that may still write.
        if self.finished_ms.is_some() || self.phase == Phase::Cleanup && !self.running.is_empty() {
            return None;
        }
        let mut open = self.open.iter().map(|open| open.task);
        let task = match open.clone().find(|task| self.attempts_of(*task).next().is_none()) {
            Some(retry) => retry,
            None if self.next_task < self.tasks() => self.start_nearest(nearness),
            None => open.find(|task| self.needs_backup(*task, worker, now_ms))?,
        };
        self.running.push(Attempt {
            number: self.attempts,
            phase: self.phase,
            task,
            worker: worker.to_owned(),
            started_ms: now_ms,
            renewed_ms: now_ms,
            percent: 0,
            status: String::new(),
        });
        self.attempts += 1;
        self.running.last().cloned()
    }

    /// Renews an attempt's lease. Returns whether it should go on.
    pub fn renew(&mut self, number: u32, percent: u8, status: &str, now_ms: u64) -> bool {
        let Some(at) = self.running.iter().position(|it| it.number == number && self.wants(it))
        else {
            return false;
        };
        let attempt = &mut self.running[at];
        (attempt.renewed_ms, attempt.percent) = (now_ms, percent.min(100));
        attempt.status = status.chars().take(200).collect();
        true
    }

    /// Ends an attempt, unless it has ended before.
    pub fn finish(&mut self, number: u32, report: Report, now_ms: u64) -> Option<Ended> {
        let attempt = self.running.remove(self.running.iter().position(|it| it.number == number)?);
        let end = match &report.error {
            _ if !self.wants(&attempt) => End::Superseded,
            None => End::Done,
            Some(_) if report.abandoned => End::Lost,
            Some(_) => End::Failed,
        };
        let Report { error, stderr, bytes, counters, shape, .. } = report;
        let error = error.unwrap_or_default();
        let ended = Ended { attempt, end, ended_ms: now_ms, error, stderr, bytes };
        match end {
            End::Done => {
                counters.iter().for_each(|(name, it)| add_counter(&mut self.counters, name, *it));
                if let Some(shape) = shape.filter(|_| self.phase == Phase::Setup) {
                    self.shape = shape;
                }
                self.task_done(&ended);
            }
            End::Failed | End::Lost => self.attempt_failed(&ended),
            End::Superseded => {}
        }
        Some(ended)
    }

    /// Cancels it. Returns whether it will leave no output; a job that publishes cannot be stopped.
    pub fn cancel(&mut self) -> bool {
        if matches!(self.phase, Phase::Setup | Phase::Map | Phase::Reduce) {
            self.conclude(Outcome::Cancelled);
        }
        matches!(self.outcome, Some(Outcome::Cancelled | Outcome::Failed))
    }

    /// The phase whose winners wrote what the tasks of the current phase read, and their number.
    pub fn inputs(&self) -> Option<(Phase, u32)> {
        match self.phase {
            Phase::Publish if self.shape.reducers > 0 => Some((Phase::Reduce, self.shape.reducers)),
            Phase::Reduce | Phase::Publish => Some((Phase::Map, self.shape.maps)),
            Phase::Setup | Phase::Map | Phase::Cleanup => None,
        }
    }

    /// `running`, or its outcome once it has finished.
    pub fn state(&self) -> &'static str {
        match self.finished_ms.and(self.outcome) {
            None => "running",
            Some(Outcome::Succeeded) => "succeeded",
            Some(Outcome::Failed) => "failed",
            Some(Outcome::Cancelled) => "cancelled",
        }
    }

    /// How much of a phase's input has been read, in hundredths of a task.
    pub fn hundredths_read(&self, phase: Phase) -> u64 {
        let done = if phase == Phase::Map { self.maps_done } else { self.reducers_done };
        let open = self.open.iter().filter(|_| self.phase == phase);
        let furthest =
            open.filter_map(|open| self.attempts_of(open.task).map(|it| it.percent).max());
        u64::from(done) * 100 + furthest.map(u64::from).sum::<u64>()
    }

    fn tasks(&self) -> u32 {
        match self.phase {
            Phase::Map => self.shape.maps,
            Phase::Reduce => self.shape.reducers,
            Phase::Setup | Phase::Publish | Phase::Cleanup => 1,
        }
    }

    /// A worker never waits for a nearer task: with none near, it takes the first.
    fn start_nearest(&mut self, nearness: &[Nearness]) -> u32 {
        let nearness = if self.phase == Phase::Map { nearness } else { &[] };
        let choices = self.next_task..self.tasks().min(self.next_task + CHOICES_MAX);
        let choices = choices.filter(|task| !self.started_ahead.contains(task));
        let task = choices.min_by_key(|task| Reverse(nearness.get(*task as usize)));
        let task = task.expect("the next task was never started");
        self.open.push(OpenTask { task, ..OpenTask::default() });
        self.started_ahead.push(task);
        while let Some(at) = self.started_ahead.iter().position(|task| *task == self.next_task) {
            self.started_ahead.swap_remove(at);
            self.next_task += 1;
        }
        task
    }

    fn wants(&self, attempt: &Attempt) -> bool {
        attempt.phase == self.phase && self.open.iter().any(|open| open.task == attempt.task)
    }

    fn attempts_of(&self, task: u32) -> impl Iterator<Item = &Attempt> {
        self.running.iter().filter(move |it| it.phase == self.phase && it.task == task)
    }

    fn needs_backup(&self, task: u32, worker: &str, now_ms: u64) -> bool {
        let done = u64::from(self.next_task) - self.open.len() as u64;
        let Some(average_ms) = self.phase_busy_ms.checked_div(done) else { return false };
        let slow_ms = BACKUP_AFTER_MS.max(2 * average_ms);
        let slow = |it: &Attempt| it.worker != worker && it.started_ms + slow_ms < now_ms;
        self.attempts_of(task).count() == 1 && self.attempts_of(task).all(slow)
    }

    fn task_done(&mut self, ended: &Ended) {
        self.open.retain(|open| open.task != ended.attempt.task);
        self.phase_busy_ms += ended.ended_ms.saturating_sub(ended.attempt.started_ms);
        self.maps_done += u32::from(self.phase == Phase::Map);
        self.reducers_done += u32::from(self.phase == Phase::Reduce);
        while self.open.is_empty() && self.next_task == self.tasks() && self.finished_ms.is_none() {
            match self.phase {
                Phase::Setup => self.begin(Phase::Map),
                Phase::Map => self.begin(Phase::Reduce),
                Phase::Reduce => self.begin(Phase::Publish),
                Phase::Publish => self.conclude(Outcome::Succeeded),
                Phase::Cleanup => self.finished_ms = Some(ended.ended_ms),
            }
        }
    }

    fn attempt_failed(&mut self, ended: &Ended) {
        let Attempt { task, phase, .. } = ended.attempt;
        let open = self.open.iter_mut().find(|open| open.task == task).expect("the task is wanted");
        open.failures += u32::from(ended.end == End::Failed);
        open.losses += u32::from(ended.end == End::Lost);
        let may_retry = open.failures < self.submission.attempts_max && open.losses < LOSSES_MAX;
        if may_retry && phase != Phase::Setup {
            return;
        }
        if phase == Phase::Cleanup {
            let separator = if self.error.is_empty() { "" } else { "; " };
            self.error += &format!("{separator}temporary data is left: {}", ended.error);
            self.finished_ms = Some(ended.ended_ms);
        } else {
            self.error = format!("{} task {task} failed: {}", phase.name(), ended.error);
            self.stderr.clone_from(&ended.stderr);
            self.conclude(Outcome::Failed);
        }
    }

    fn conclude(&mut self, outcome: Outcome) {
        self.outcome = Some(outcome);
        self.begin(Phase::Cleanup);
    }

    fn begin(&mut self, phase: Phase) {
        (self.phase, self.next_task, self.phase_busy_ms) = (phase, 0, 0);
        self.open.clear();
        self.started_ahead.clear();
    }
}

impl Phase {
    pub fn name(self) -> &'static str {
        match self {
            Phase::Setup => "setup",
            Phase::Map => "map",
            Phase::Reduce => "reduce",
            Phase::Publish => "publish",
            Phase::Cleanup => "cleanup",
        }
    }
}
