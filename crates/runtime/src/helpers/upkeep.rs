//! The upkeep thread flushes memtables, and starts a thread for each compaction so that no flush
//! waits for one. What is done when, and what happens on a full disk, is [`Upkeep`]'s.

use super::{Elapsed, Post, Report, panic_text};
use node::{Input, Room};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender};
use std::thread::{self, Scope};
use std::time::Duration;
use storage::engine::{FlushJob, FrozenMemtable};
use storage::tables::Tables;
use storage::tables::upkeep::{Done, Merged, TABLE_BYTES, Upkeep};

/// With nothing to do, a look at the queue is due after this; a job ends it sooner.
const IDLE: Duration = Duration::from_secs(60);
/// With this many uncompacted runs, flushes wait for the compaction: each run slows reads down.
pub(super) const FRESH_RUNS_MAX: usize = 16;

/// What there is to do.
pub(super) enum Job {
    Flush(FlushJob),
    Compact {
        oldest: u64,
        dead: BTreeSet<u64>,
    },
    RequestPurge,
    Discard(Vec<Arc<FrozenMemtable>>),
    /// The log is blocked until there are so many bytes for it; zero says that it goes on.
    LogNeeds(u64),
    /// The compaction thread has ended, or has panicked with this message.
    Merged(Result<Merged, String>),
    /// The node is gone. What was not done yet is in the log.
    Stop,
}

/// Looks after the tables until the node is gone. Compaction threads report to `jobs` through `queue`.
pub(super) fn run(
    tables: &dyn Tables,
    (queue, jobs): (&Sender<Job>, &Receiver<Job>),
    post: &Post,
) -> Result<(), String> {
    let clock = Elapsed::start();
    thread::scope(|scope| serve(scope, tables, &clock, (queue, jobs), post))
}

fn serve<'scope>(
    scope: &'scope Scope<'scope, '_>,
    tables: &'scope dyn Tables,
    clock: &'scope Elapsed,
    (queue, jobs): (&'scope Sender<Job>, &Receiver<Job>),
    post: &Post,
) -> Result<(), String> {
    let mut upkeep = Upkeep::new(clock.now(), TABLE_BYTES);
    let (mut is_compacting, mut is_behind) = (false, false);
    let name = thread::current().name().unwrap_or_default().replace("upkeep", "compact");
    loop {
        let due = upkeep.due().filter(|_| !is_behind);
        let first = jobs.recv_timeout(due.map_or(IDLE, |at| IDLE.min(clock.until(at))));
        for job in first.into_iter().chain(jobs.try_iter()) {
            match job {
                Job::Flush(job) => upkeep.flush(job),
                Job::Compact { oldest, dead } => upkeep.compact(oldest, dead),
                Job::RequestPurge => tables.request_purge(),
                Job::Discard(tables) => drop(tables),
                Job::LogNeeds(bytes) => upkeep.log_needs(bytes),
                Job::Merged(merged) => {
                    is_compacting = false;
                    upkeep.merged(merged?, clock.now()).map_err(|error| error.to_string())?;
                }
                Job::Stop => return Ok(()),
            }
        }
        if post.killed() {
            return Ok(());
        }
        is_behind = is_compacting && tables.stats().fresh_runs >= FRESH_RUNS_MAX;
        if is_behind {
            continue;
        }
        if let Some(merge) = upkeep.take_merge(clock.now()) {
            let compact = move || {
                let merged = catch_unwind(AssertUnwindSafe(|| merge.run(tables, &|| clock.now())));
                // If the upkeep thread has stopped, nobody needs the outcome.
                let _ = queue.send(Job::Merged(merged.map_err(|panic| panic_text(&*panic))));
            };
            let thread = thread::Builder::new().name(name.clone()).spawn_scoped(scope, compact);
            thread.map_err(|error| format!("starting a thread: {error}"))?;
            is_compacting = true;
        }
        let worked = upkeep.work(tables, &|| clock.now());
        upkeep.done().into_iter().for_each(|done| tell(done, post));
        worked.map_err(|error| error.to_string())?;
    }
}

fn tell(done: Done, post: &Post) {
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
        Done::Unfit | Done::Lent(_) => {}
    }
}
