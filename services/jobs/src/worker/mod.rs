//! A process that leases tasks and runs them: `underpin worker`, and `underpin job run` too.
//!
//! One thread asks for tasks while a slot is free, each attempt has a thread, and one more thread
//! sends the heartbeats.

mod shuffle;
mod tasks;

use crate::client::{Client, is_passing};
use crate::engine::Control;
use crate::job::{Phase, Report};
use crate::messages::{Assignment, Heartbeat, LeaseRequest};
use kit::cli::report::{Failed, say};
use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const HEARTBEAT: Duration = Duration::from_secs(1);
/// How long one request for a task waits. A worker that is asked to stop waits for its end.
const LEASE_WAIT_MS: u64 = 2_000;
/// For how long a worker of one job outlasts an unavailable cluster. Others wait for ever.
const OUTAGE_MAX: Duration = Duration::from_secs(120);

#[derive(Clone, Debug)]
pub struct Options {
    pub name: String,
    /// How many tasks run at once.
    pub slots: usize,
    pub memory_bytes: usize,
    pub temporary_directory: PathBuf,
    /// Whether it prints a line for each attempt.
    pub verbose: bool,
}

pub struct Worker {
    client: Client,
    options: Options,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// By job and attempt.
    running: BTreeMap<(u64, u32), Running>,
    stopping: bool,
    closed: bool,
}

struct Running {
    control: Arc<Control>,
    /// Its activity, and since when that is unchanged.
    activity: (u64, Instant),
}

impl Worker {
    pub fn new(client: Client, options: Options) -> Worker {
        Worker { client, options, state: Mutex::default(), changed: Condvar::new() }
    }

    /// Runs `work` while a thread renews the leases of this worker's attempts.
    pub fn with_heartbeats<T>(&self, work: impl FnOnce() -> T) -> T {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !self.wait(HEARTBEAT, |state| state.closed).closed {
                    self.send_heartbeats();
                }
            });
            let result = catch_unwind(AssertUnwindSafe(work));
            self.state().closed = true;
            self.changed.notify_all();
            result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Runs tasks until it is [stopped](Worker::stop), or until the job that it names has finished.
    pub fn serve(&self, job: Option<u64>) -> Result<(), Failed> {
        let request =
            LeaseRequest { worker: self.options.name.clone(), job, wait_ms: LEASE_WAIT_MS };
        let has_room = |state: &State| state.stopping || state.running.len() < self.options.slots;
        let mut outage: Option<Instant> = None;
        std::thread::scope(|scope| {
            while !self.wait(Duration::MAX, has_room).stopping {
                let answer = match self.client.lease(&request) {
                    Ok(answer) => answer,
                    Err(failed) => {
                        if self.options.verbose && outage.is_none() && is_passing(&failed) {
                            say(&format!("warning: {}; trying again", failed.what));
                        }
                        let lasted = outage.get_or_insert_with(Instant::now).elapsed();
                        if !is_passing(&failed) || job.is_some() && lasted > OUTAGE_MAX {
                            self.stop();
                            return Err(failed);
                        }
                        drop(self.wait(Duration::from_millis(200), |state| state.stopping));
                        continue;
                    }
                };
                outage = None;
                if let Some(assignment) = answer.assignment {
                    let control = self.begin(&assignment);
                    scope.spawn(move || self.run_task(&assignment, &control));
                } else if answer.finished {
                    self.stop();
                }
            }
            Ok(())
        })
    }

    /// Takes no more tasks, and gives the running ones back.
    pub fn stop(&self) {
        self.state().stopping = true;
        self.interrupt("the worker was stopped");
        self.changed.notify_all();
    }

    /// Stops the attempts that are running now.
    pub fn interrupt(&self, why: &str) {
        self.state().running.values().for_each(|running| running.control.stop(why));
    }

    /// Renews an attempt's lease from now on.
    pub fn begin(&self, assignment: &Assignment) -> Arc<Control> {
        let (control, mut state) = (Arc::<Control>::default(), self.state());
        if state.stopping {
            control.stop("the worker was stopped");
        }
        let running = Running { control: Arc::clone(&control), activity: (0, Instant::now()) };
        state.running.insert((assignment.job, assignment.attempt.number), running);
        control
    }

    /// Reports the end of an attempt, and deletes what it wrote if that is not wanted.
    pub fn end(&self, assignment: &Assignment, control: &Control, result: io::Result<Report>) {
        let Assignment { job, attempt, .. } = assignment;
        let mut report = result.unwrap_or_else(|error| Report {
            error: Some(error.to_string()),
            abandoned: self.state().stopping,
            ..Report::default()
        });
        (report.stderr, report.counters) = (control.stderr(), control.counters());
        let won = self.client.finish(*job, attempt.number, &report);
        // Without an answer it may have won. The job's cleanup deletes the object otherwise.
        if let Ok(false) = won {
            let _ = match attempt.phase {
                Phase::Map | Phase::Reduce | Phase::Publish => {
                    self.client.files.delete(&assignment.own_location())
                }
                Phase::Setup => tasks::clean_up(&self.client.files, assignment),
                Phase::Cleanup => Ok(()),
            };
        }
        if self.options.verbose {
            let end = match (won, report.error) {
                (Ok(true), _) => "done".to_owned(),
                (Ok(false), error) => error.unwrap_or_else(|| "not needed any more".into()),
                (Err(failed), _) => format!("cannot report its end: {}", failed.what),
            };
            say(&format!("job {job}, {} task {}: {end}", attempt.phase.name(), attempt.task));
        }
        self.state().running.remove(&(*job, attempt.number));
        self.changed.notify_all();
    }

    fn run_task(&self, assignment: &Assignment, control: &Control) {
        let run = || tasks::run(&self.client.files, assignment, control, &self.options);
        let bytes = catch_unwind(AssertUnwindSafe(run));
        let bytes = bytes.unwrap_or_else(|_| Err(io::Error::other("the task panicked")));
        self.end(assignment, control, bytes.map(|bytes| Report { bytes, ..Report::default() }));
    }

    fn send_heartbeats(&self) {
        let mut by_job: BTreeMap<u64, Vec<Heartbeat>> = BTreeMap::new();
        for (&(job, attempt), Running { control, activity }) in &mut self.state().running {
            if control.activity() != activity.0 {
                *activity = (control.activity(), Instant::now());
            }
            control.stop_if_silent(activity.1.elapsed());
            let heartbeat =
                Heartbeat { attempt, percent: control.percent(), status: control.status() };
            by_job.entry(job).or_default().push(heartbeat);
        }
        for (job, heartbeats) in by_job {
            // If no heartbeat gets through, the leases run out and others repeat the tasks.
            for attempt in self.client.renew(job, &heartbeats).unwrap_or_default() {
                if let Some(running) = self.state().running.get(&(job, attempt)) {
                    running.control.stop("the job does not need this attempt any more");
                }
            }
        }
    }

    fn wait(&self, time: Duration, until: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        let waited = self.changed.wait_timeout_while(self.state(), time, |state| !until(state));
        waited.unwrap_or_else(PoisonError::into_inner).0
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
