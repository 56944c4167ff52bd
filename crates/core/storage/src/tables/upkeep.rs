//! Decides when the tables are flushed, merged and scrubbed, and what happens on a full disk.
//!
//! A thread of the runtime, or the simulator, drives an [`Upkeep`]. The driver supplies the time,
//! calls [`Upkeep::work`], and runs the [tasks](Upkeep::take_tasks) on other threads. A flush waits
//! for those tasks only when the merges are so far behind that writers have stopped too.
//!
//! # A full disk
//!
//! The disk is full when a flush does not fit, or when it lacks the [headroom](super::space). The
//! node then refuses writes that need space. Flushes and merges take turns on the driver's thread,
//! and borrow missing space from the reserve. The disk has room again once the reserve and the
//! headroom are restored.
//!
//! A flush needs little lasting space, because the log then frees the segments with the same rows.
//! So space for one memtable is enough for any number of flushes in a row. However, the log itself
//! may block first, and the flush that would free it waits until the log is durable. The reserve
//! therefore also has space for one segment, which the log borrows.

use super::planner::{self, Job, Situation, Urgency};
use super::scrub::{Check, Scrubber};
use super::space::Space;
use super::{Retention, Store, Tables, TablesError, TablesStats};
use crate::disk::Room;
use crate::engine::FlushJob;
use base::Mono;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How often the free space is looked at, and a flush that did not fit is tried again.
const CHECK_PERIOD: Duration = Duration::from_millis(500);
/// The pause between two steps of refilling the reserve in the background, and before the free
/// space is checked again.
const REFILL_PAUSE: Duration = Duration::from_millis(20);
/// The tables are idle when nothing has been flushed for this long.
const IDLE_AFTER: Duration = Duration::from_secs(10);
/// How long a write that did not fit limits the size of jobs. A quota may allow less than the file
/// system reports as free.
const FAILURE_MEMORY: Duration = Duration::from_secs(30);

/// An event that the upkeep reports to its driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// A memtable is in the tables.
    Flushed {
        /// The job's id.
        id: u64,
        /// The first generation that contains it.
        generation: u64,
        /// How long it took.
        took: Duration,
    },
    /// A memtable did not fit, or did so only into the reserve.
    FlushDidNotFit,
    /// A merge has ended.
    Merged {
        /// Whether there was room for it.
        fits: bool,
        /// How long it took.
        took: Duration,
    },
    /// This many bytes of the reserve were lent.
    Lent(u64),
    /// The room that the tables have has changed.
    Room(Room),
    /// The merges' backlog, from 0 to 100, has changed. At 100, writers must wait.
    Debt(u8),
    /// The report has changed.
    Report(Arc<Report>),
}

/// The state of the tables, for their node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Statistics of the tables.
    pub stats: TablesStats,
    /// About the bytes that each data id would take without its garbage.
    pub live_bytes: BTreeMap<u64, u64>,
    /// How many bytes of new data fit before the disk counts as full.
    pub spare_bytes: u64,
    /// What the scrubber has found, and what to do about it.
    pub damage: Option<String>,
}

/// Work for another thread.
pub struct Task(Kind);

enum Kind {
    Merge(Arc<Job>),
    Scrub(Check),
}

/// The outcome of a [`Task`].
pub struct Finished {
    task: Task,
    result: Result<(), TablesError>,
    took: Duration,
}

impl Task {
    /// Runs the task. Pass the outcome to [`Upkeep::finished`].
    pub fn run(self, tables: &dyn Tables, clock: &dyn Fn() -> Mono) -> Finished {
        let started = clock();
        let result = match &self.0 {
            Kind::Merge(job) => tables.merge(job),
            Kind::Scrub(check) => check.run(),
        };
        Finished { task: self, result, took: Duration::from_nanos(clock().since(started)) }
    }
}

/// One step of [`Upkeep::work`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Flush,
    /// Lends space to the blocked log.
    Lend,
    /// Asks the planner for a job.
    Plan,
    /// Looks at the free space, refills the reserve, reports and scrubs.
    Check,
}

/// The state of a purge; see [`Upkeep::request_purge`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purge {
    None,
    AfterNextFlush,
    /// It may still read this many bytes. Without this bound, new deletes could keep it going.
    Running(u64),
}

/// Schedules the background work of one node's tables.
pub struct Upkeep {
    /// How many merges may run at a time.
    threads: usize,
    flushes: VecDeque<FlushJob>,
    /// The newest one, if the tables do not know it yet.
    retention: Option<Retention>,
    running: Vec<Arc<Job>>,
    tasks: Vec<Task>,
    /// Something has changed since the planner last found no job.
    may_plan: bool,
    planned_with: Urgency,
    purge: Purge,
    scrubber: Scrubber,
    /// The bytes that the blocked log needs, and whether they have been lent.
    log_needs: u64,
    log_has: bool,
    is_full: bool,
    /// Set after a merge or the reserve did not fit: the most space that a job may use, and until
    /// when.
    failure: Option<(u64, Mono)>,
    flushed_at: Mono,
    flush_at: Mono,
    check_at: Mono,
    /// The room, backlog and report that were last sent to the driver.
    told: (Room, u8, Option<Arc<Report>>),
    done: Vec<Done>,
}

impl Upkeep {
    /// Creates the upkeep for newly opened tables. Up to `threads` merges may run at a time.
    pub fn new(now: Mono, threads: usize) -> Upkeep {
        Upkeep {
            threads,
            flushes: VecDeque::new(),
            retention: None,
            running: Vec::new(),
            tasks: Vec::new(),
            may_plan: true,
            planned_with: Urgency::Busy,
            purge: Purge::None,
            scrubber: Scrubber::new(now),
            log_needs: 0,
            log_has: false,
            is_full: false,
            failure: None,
            flushed_at: now,
            flush_at: now,
            check_at: now,
            told: (Room::Ample, 0, None),
            done: Vec::new(),
        }
    }

    /// Queues a memtable for flushing.
    pub fn flush(&mut self, job: FlushJob) {
        self.flushes.push_back(job);
    }

    /// Sets which generations and keys the node still reads.
    pub fn retain(&mut self, retention: Retention) {
        (self.retention, self.may_plan) = (Some(retention), true);
    }

    /// Starts a purge after the next flush. A purge merges files even for small amounts of garbage.
    pub fn request_purge(&mut self) {
        self.purge = Purge::AfterNextFlush;
    }

    /// Reports that the log is blocked until it gets `bytes` of space. Zero means that it is not
    /// blocked.
    pub fn log_needs(&mut self, bytes: u64) {
        (self.log_needs, self.log_has) = (bytes, false);
    }

    /// Takes the tasks that the driver must run on other threads.
    pub fn take_tasks(&mut self) -> Vec<Task> {
        std::mem::take(&mut self.tasks)
    }

    /// Takes the events since the last call.
    pub fn done(&mut self) -> Vec<Done> {
        std::mem::take(&mut self.done)
    }

    /// Records the outcome of a task. A merge that did not fit does not make the disk count as
    /// full; the next merge is smaller instead.
    pub fn finished(&mut self, finished: Finished, now: Mono) -> Result<(), TablesError> {
        let Finished { task, result, took } = finished;
        let job = match task.0 {
            Kind::Scrub(check) => {
                self.scrubber.checked(&check, result, now);
                self.check_at = self.check_at.min(self.scrubber.due().unwrap_or(self.check_at));
                return Ok(());
            }
            Kind::Merge(job) => job,
        };
        self.running.retain(|running| !Arc::ptr_eq(running, &job));
        self.may_plan = true;
        let fits = result != Err(TablesError::Full);
        self.done.push(Done::Merged { fits, took });
        if !fits {
            self.failure = Some((job.need() / 2, now + FAILURE_MEMORY));
            self.may_plan = job.need() > 0;
            return Ok(());
        }
        if let Purge::Running(left) = self.purge {
            self.purge = left.checked_sub(job.cost).map_or(Purge::None, Purge::Running);
        }
        result
    }

    /// When [`Upkeep::work`] must be called next, unless new input arrives first.
    pub fn due(&self) -> Mono {
        let times = self.agenda().into_iter().flatten().map(|(_, at)| at);
        times.min().expect("a check is always due")
    }

    /// Does one step that is due. It reads `clock` again after slow operations.
    pub fn work(
        &mut self,
        tables: &dyn Tables,
        clock: &dyn Fn() -> Mono,
    ) -> Result<(), TablesError> {
        let (store, now) = (tables.store(), clock());
        match self.retention.take() {
            Some(retention) => tables.retain(&retention),
            None => store.sweep(),
        }
        let due = self.agenda().into_iter().flatten().find(|(_, at)| *at <= now);
        match due.map(|(work, _)| work) {
            Some(Work::Flush) => self.write_out(tables, clock)?,
            Some(Work::Lend) => {
                self.lend(store, self.log_needs)?;
                self.log_has = true;
            }
            Some(Work::Plan) => self.plan(tables, clock)?,
            Some(Work::Check) => self.check(store, now)?,
            None => {}
        }
        self.tell_changes(store);
        Ok(())
    }

    /// What there is to do, the most urgent first, and when it may be done.
    ///
    /// Lending to the log comes after flushes, because a flush frees the log's space without a
    /// loan. Planning is quick, and comes first to keep the other threads busy during a flush. On a
    /// full disk, planning also runs the merge, so it comes last.
    fn agenda(&self) -> [Option<(Work, Mono)>; 5] {
        let waits = self.told.1 >= 100 && !self.running.is_empty();
        let flush = (!self.flushes.is_empty() && !waits).then_some((Work::Flush, self.flush_at));
        let is_blocked = self.log_needs > 0 && !self.log_has && self.flushes.is_empty();
        let lend = is_blocked.then_some((Work::Lend, self.flush_at));
        let threads = if self.is_full { 1 } else { self.threads };
        let plan = (self.may_plan && self.running.len() < threads).then_some((Work::Plan, Mono(0)));
        let (early, late) = if self.is_full { (None, plan) } else { (plan, None) };
        [early, flush, lend, Some((Work::Check, self.check_at)), late]
    }

    fn write_out(
        &mut self,
        tables: &dyn Tables,
        clock: &dyn Fn() -> Mono,
    ) -> Result<(), TablesError> {
        let job = self.flushes.front().expect("a flush is due").clone();
        let (store, started) = (tables.store(), clock());
        let (bytes, promised) = (job.rows.bytes() as u64, self.promised_bytes());
        if promised > 0 && store.space().free < promised + bytes + overhead_bytes(store) {
            // The running merges were planned with that room, and are about to release it.
            self.flush_at = started + REFILL_PAUSE;
            return Ok(());
        }
        if self.is_full {
            self.lend_for(store, bytes)?;
        }
        // `ingest` borrows the iterator for as long as its rows, which the borrow checker allows
        // only without a destructor. The iterator owns nothing, so `ManuallyDrop` leaks nothing.
        let ingest = || tables.ingest(&mut *ManuallyDrop::new(job.rows.rows()));
        let mut written = ingest();
        if written == Err(TablesError::Full) {
            self.done.push(Done::FlushDidNotFit);
            if self.lend(store, u64::MAX)? > 0 {
                written = ingest();
            }
        }
        let now = clock();
        self.may_plan = true;
        if written == Err(TablesError::Full) {
            self.flush_at = now + CHECK_PERIOD;
            return Ok(());
        }
        let took = Duration::from_nanos(now.since(started));
        self.done.push(Done::Flushed { id: job.id, generation: written?, took });
        self.flushes.pop_front();
        self.flushed_at = now;
        if self.purge == Purge::AfterNextFlush && self.flushes.is_empty() {
            self.purge = Purge::Running(2 * store.newest().1.bytes());
        }
        // The next flush may be waiting already.
        self.is_full |= !store.space().has_headroom();
        Ok(())
    }

    /// The space that the running merges may take.
    fn promised_bytes(&self) -> u64 {
        self.running.iter().map(|job| job.need()).sum()
    }

    fn urgency(&self, space: Space, now: Mono) -> Urgency {
        match self.purge {
            _ if self.is_full => Urgency::Full,
            Purge::Running(_) => Urgency::Purge,
            _ if self.flushed_at + IDLE_AFTER <= now || space.spare() < space.headroom => {
                Urgency::Idle
            }
            _ => Urgency::Busy,
        }
    }

    fn plan(&mut self, tables: &dyn Tables, clock: &dyn Fn() -> Mono) -> Result<(), TablesError> {
        let (store, now) = (tables.store(), clock());
        let (space, dead) = (store.space(), store.dead());
        let room = match self.is_full {
            true => space.free.saturating_add(space.reserve).saturating_sub(overhead_bytes(store)),
            // The other half is for the flushes and the log.
            false => (space.free / 2).saturating_sub(self.promised_bytes()),
        };
        self.planned_with = self.urgency(space, now);
        let situation = Situation {
            file_bytes_max: store.options.file_bytes_max,
            urgency: self.planned_with,
            room: self.failure.map_or(room, |(most, _)| room.min(most)),
            is_last_thread: !self.is_full
                && self.threads > 1
                && self.running.len() + 1 == self.threads,
            dead: &dead,
            running: self.running.iter().map(|job| &**job).collect(),
            held: if self.is_full { store.held() } else { BTreeSet::new() },
        };
        let Some(job) = planner::plan(&store.newest().1, &situation).map(Arc::new) else {
            self.may_plan = false;
            if self.running.is_empty() && matches!(self.purge, Purge::Running(_)) {
                self.purge = Purge::None;
            }
            if self.is_full {
                self.check_at = self.check_at.min(now + REFILL_PAUSE);
            }
            return Ok(());
        };
        self.running.push(job.clone());
        if !self.is_full {
            self.tasks.push(Task(Kind::Merge(job)));
            return Ok(());
        }
        self.lend_for(store, job.need())?;
        let mut finished = Task(Kind::Merge(job)).run(tables, clock);
        if finished.result == Err(TablesError::Full) && self.lend(store, u64::MAX)? > 0 {
            finished = finished.task.run(tables, clock);
        }
        self.finished(finished, clock())
    }

    fn check(&mut self, store: &Store, now: Mono) -> Result<(), TablesError> {
        self.check_at = now + CHECK_PERIOD;
        self.may_plan |= self.failure.take_if(|(_, until)| *until <= now).is_some();
        let space = store.space();
        // On a full disk, the reserve is refilled only after the merges, which need its space. But
        // merges can go on for minutes, so it is refilled first if the disk has ample room anyway.
        let is_ample = space.spare() >= space.reserve_wanted && self.failure.is_none();
        if !self.log_has && (!self.is_full || !self.may_plan || is_ample) {
            self.refill(store, now)?;
        }
        let stats = store.stats();
        if self.purge == Purge::None && store.passed.load(Ordering::Relaxed) > stats.rows {
            // Passing these tombstones has already cost the reads as much as a purge will.
            store.passed.store(0, Ordering::Relaxed);
            self.purge = Purge::Running(stats.disk_bytes);
        }
        let space = store.space();
        self.may_plan |= self.urgency(space, now) > self.planned_with;
        self.tasks.extend(self.scrubber.next(store, now).map(|check| Task(Kind::Scrub(check))));
        self.report(store, stats, space.spare());
        Ok(())
    }

    fn refill(&mut self, store: &Store, now: Mono) -> Result<(), TablesError> {
        let mut is_whole = store.refill();
        while self.is_full && is_whole == Ok(false) {
            is_whole = store.refill();
        }
        let space = store.space();
        self.is_full = match is_whole {
            Ok(true) => !space.has_headroom(),
            Ok(false) => {
                self.check_at = now + REFILL_PAUSE;
                false
            }
            Err(TablesError::Full) => {
                if space.has_headroom() {
                    self.failure = Some((u64::MAX, now + FAILURE_MEMORY));
                }
                true
            }
            Err(error) => return Err(error),
        };
        Ok(())
    }

    /// Lends as much of the reserve as the disk lacks for new files of `bytes`.
    fn lend_for(&mut self, store: &Store, bytes: u64) -> Result<u64, TablesError> {
        self.lend(store, (bytes + overhead_bytes(store)).saturating_sub(store.space().free))
    }

    /// Lends up to `bytes` of the reserve, marks the disk as full, and returns how much was lent.
    fn lend(&mut self, store: &Store, bytes: u64) -> Result<u64, TablesError> {
        let lent = store.lend(bytes)?;
        self.may_plan |= !std::mem::replace(&mut self.is_full, true);
        if lent > 0 {
            self.done.push(Done::Lent(lent));
        }
        Ok(lent)
    }

    fn report(&mut self, store: &Store, stats: TablesStats, spare_bytes: u64) {
        let damage = self.scrubber.damage();
        let is_known = |told: &Arc<Report>| {
            let is_near = told.spare_bytes.abs_diff(spare_bytes) <= spare_bytes / 32;
            told.stats == stats && told.damage == damage && is_near
        };
        if !self.told.2.as_ref().is_some_and(is_known) {
            let report =
                Arc::new(Report { stats, live_bytes: live_bytes(store), spare_bytes, damage });
            self.told.2 = Some(report.clone());
            self.done.push(Done::Report(report));
        }
    }

    fn tell_changes(&mut self, store: &Store) {
        let room = if self.is_full { store.space().room_when_full() } else { Room::Ample };
        if std::mem::replace(&mut self.told.0, room) != room {
            // It comes first, since the node keeps less of its log after a flush on a full disk.
            self.done.insert(0, Done::Room(room));
        }
        // Slowing the writers helps only while there is a merge that can catch up.
        let debt = match !self.is_full && (self.may_plan || !self.running.is_empty()) {
            true => planner::debt_percent(&store.newest().1, store.options.file_bytes_max),
            false => 0,
        };
        if std::mem::replace(&mut self.told.1, debt) != debt {
            self.done.push(Done::Debt(debt));
        }
    }
}

/// The approximate space that a change needs besides its rows: a manifest, and the last pages of
/// its files.
fn overhead_bytes(store: &Store) -> u64 {
    store.medium.manifest_bytes() + store.options.file_bytes_max / 256
}

fn live_bytes(store: &Store) -> BTreeMap<u64, u64> {
    let mut sums = BTreeMap::<u64, (u64, u64)>::new();
    for part in store.newest().1.files().flat_map(|file| &file.summary.parts) {
        let (bytes, garbage) = sums.entry(part.id).or_default();
        (*bytes, *garbage) = (*bytes + part.bytes, *garbage + part.garbage);
    }
    sums.into_iter().map(|(id, (bytes, garbage))| (id, bytes.saturating_sub(garbage))).collect()
}
