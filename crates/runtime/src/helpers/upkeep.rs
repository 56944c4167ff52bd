//! The upkeep thread flushes memtables, and starts a thread for each compaction so that no flush
//! waits for one. What is done when, and what happens on a full disk, is [`Upkeep`]'s.

use super::{Elapsed, Post, Report, panic_text};
use node::Input;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError};
use std::thread::{self, Scope, ScopedJoinHandle};
use std::time::Duration;
use storage::engine::{FlushJob, FrozenMemtable};
use storage::tables::Tables;
use storage::tables::upkeep::{Done, Merged, TABLE_BYTES, Upkeep};

/// With nothing to do, a look at the queue is due after this; a job ends it sooner.
const IDLE: Duration = Duration::from_secs(60);
/// How often a running compaction is checked for its end.
const COMPACTION_POLL: Duration = Duration::from_millis(5);
/// With this many uncompacted runs, flushes wait for the compaction: each run slows reads down.
const FRESH_RUNS_MAX: usize = 16;

/// What there is to do.
pub(super) enum Job {
    Flush(FlushJob),
    Compact {
        oldest: u64,
        dead: BTreeSet<u64>,
    },
    Discard(Vec<Arc<FrozenMemtable>>),
    /// The log is blocked until there are so many bytes for it; zero says that it goes on.
    LogNeeds(u64),
}

/// Looks after the tables until the node is gone.
pub(super) fn run(tables: &dyn Tables, jobs: &Receiver<Job>, post: &Post) -> Result<(), String> {
    let clock = Elapsed::start();
    thread::scope(|scope| serve(scope, tables, &clock, jobs, post))
}

fn serve<'scope>(
    scope: &'scope Scope<'scope, '_>,
    tables: &'scope dyn Tables,
    clock: &'scope Elapsed,
    jobs: &Receiver<Job>,
    post: &Post,
) -> Result<(), String> {
    let mut upkeep = Upkeep::new(clock.now(), TABLE_BYTES);
    let mut compaction: Option<ScopedJoinHandle<Merged>> = None;
    let name = thread::current().name().unwrap_or_default().replace("upkeep", "compact");
    loop {
        let idle = if compaction.is_some() { COMPACTION_POLL } else { IDLE };
        match jobs.recv_timeout(upkeep.due().map_or(idle, |at| idle.min(clock.until(at)))) {
            Ok(job) => take(&mut upkeep, job),
            Err(RecvTimeoutError::Timeout) => {}
            // The node is gone: what was not done yet is in the log.
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
        loop {
            match jobs.try_recv() {
                Ok(job) => take(&mut upkeep, job),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return Ok(()),
            }
        }
        if post.killed() {
            return Ok(());
        }
        let is_behind = || tables.stats().fresh_runs >= FRESH_RUNS_MAX;
        if let Some(thread) = compaction.take_if(|it| it.is_finished() || is_behind()) {
            let merged = thread.join().map_err(|panic| panic_text(&*panic))?;
            upkeep.merged(merged, clock.now()).map_err(|error| error.to_string())?;
        }
        if let Some(merge) = upkeep.take_merge(clock.now()) {
            let thread = thread::Builder::new().name(name.clone());
            let thread = thread.spawn_scoped(scope, move || merge.run(tables, &|| clock.now()));
            compaction = Some(thread.map_err(|error| format!("starting a thread: {error}"))?);
        }
        let worked = upkeep.work(tables, &|| clock.now());
        upkeep.done().into_iter().for_each(|done| tell(done, post));
        worked.map_err(|error| error.to_string())?;
    }
}

fn take(upkeep: &mut Upkeep, job: Job) {
    match job {
        Job::Flush(job) => upkeep.flush(job),
        Job::Compact { oldest, dead } => upkeep.compact(oldest, dead),
        Job::Discard(tables) => drop(tables),
        Job::LogNeeds(bytes) => upkeep.log_needs(bytes),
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
        Done::Full(full) => {
            post.tables_full.store(full, Ordering::Relaxed);
            post.report(Report::TablesFull(full));
        }
        Done::Unfit | Done::Lent(_) => {}
    }
}
