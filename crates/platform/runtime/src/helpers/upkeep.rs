//! The upkeep thread flushes memtables, and starts a thread for each merge so that no flush waits for
//! one. What is done when, and what happens on a full disk, is [`Upkeep`]'s.

use super::{Elapsed, Post, Report, panic_text};
use node::{Input, Room};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender};
use std::thread::{self, Scope};
use storage::engine::{FlushJob, FrozenMemtable};
use storage::tables::upkeep::{Done, Finished, Upkeep};
use storage::tables::{Retention, Tables};

/// What there is to do.
pub(super) enum Job {
    Flush(FlushJob),
    Retain(Retention),
    RequestPurge,
    Discard(Vec<Arc<FrozenMemtable>>),
    /// The log is blocked until there are so many bytes for it; zero says that it goes on.
    LogNeeds(u64),
    /// The thread of a task has ended, or has panicked with this message.
    Finished(Result<Finished, String>),
    /// The node is gone. What was not done yet is in the log.
    Stop,
}

/// Looks after the tables until the node is gone. The threads of tasks report to `jobs` through `queue`.
pub(super) fn run(
    tables: &dyn Tables,
    (queue, jobs): (&Sender<Job>, &Receiver<Job>),
    post: &Post,
) -> Result<(), String> {
    let clock = Elapsed::start();
    thread::scope(|scope| serve(scope, tables, &clock, (queue, jobs), post))
}

/// How many merges may run at a time: half the cores, and at least a long one and a short one.
fn merge_threads() -> usize {
    thread::available_parallelism().map_or(2, |cores| (cores.get() / 2).clamp(2, 8))
}

fn serve<'scope>(
    scope: &'scope Scope<'scope, '_>,
    tables: &'scope dyn Tables,
    clock: &'scope Elapsed,
    (queue, jobs): (&'scope Sender<Job>, &Receiver<Job>),
    post: &Post,
) -> Result<(), String> {
    let (mut upkeep, mut damage) = (Upkeep::new(clock.now(), merge_threads()), None);
    let name = thread::current().name().unwrap_or_default().replace("upkeep", "compact");
    loop {
        let first = jobs.recv_timeout(clock.until(upkeep.due()));
        for job in first.into_iter().chain(jobs.try_iter()) {
            match job {
                Job::Flush(job) => upkeep.flush(job),
                Job::Retain(retention) => upkeep.retain(retention),
                Job::RequestPurge => upkeep.request_purge(),
                Job::Discard(tables) => drop(tables),
                Job::LogNeeds(bytes) => upkeep.log_needs(bytes),
                Job::Finished(finished) => {
                    upkeep.finished(finished?, clock.now()).map_err(|error| error.to_string())?;
                }
                Job::Stop => return Ok(()),
            }
        }
        if post.killed() {
            return Ok(());
        }
        let worked = upkeep.work(tables, &|| clock.now());
        upkeep.done().into_iter().for_each(|done| tell(done, &mut damage, post));
        worked.map_err(|error| error.to_string())?;
        for task in upkeep.take_tasks() {
            let run = move || {
                let finished = catch_unwind(AssertUnwindSafe(|| task.run(tables, &|| clock.now())));
                // If the upkeep thread has stopped, nobody needs the outcome.
                let _ = queue.send(Job::Finished(finished.map_err(|panic| panic_text(&*panic))));
            };
            let thread = thread::Builder::new().name(name.clone()).spawn_scoped(scope, run);
            thread.map_err(|error| format!("starting a thread: {error}"))?;
        }
    }
}

/// `damage` is what was last logged.
fn tell(done: Done, damage: &mut Option<String>, post: &Post) {
    match done {
        Done::Flushed { id, generation, took } => {
            post.metrics.flushes.one();
            post.metrics.flush.observe(took);
            post.report(Report::Input(Input::Flushed { id, generation }));
        }
        Done::Merged { fits, took } => {
            post.metrics.compactions.one();
            post.metrics.compaction.observe(took);
            if !fits {
                tracing::warn!("compaction was skipped: the disk has no room for it");
            }
        }
        Done::Room(room) => {
            post.tables_full.store(room != Room::Ample, Ordering::Relaxed);
            post.report(Report::TablesRoom(room));
        }
        Done::Debt(debt) => post.report(Report::Input(Input::Debt(debt))),
        Done::Report(report) => {
            if let Some(found) = report.damage.as_ref().filter(|_| report.damage != *damage) {
                tracing::error!("the scrubber has found damage: {found}");
            }
            damage.clone_from(&report.damage);
            post.spare_bytes.store(report.spare_bytes, Ordering::Relaxed);
            post.report(Report::Input(Input::Tables(report)));
        }
        Done::FlushDidNotFit | Done::Lent(_) => {}
    }
}
