//! The log's thread: whatever batches wait go out together, in one sync.
//!
//! While a sync runs, the node's turns go on and queue more batches; the next sync takes them all.
//! So under load each sync carries more, and its cost is shared by whoever came in between.
//!
//! The [`WriteQueue`] that batches wait in decides when topics get a sync, and what happens on a
//! full disk.

use super::slow_syncs::SlowSyncs;
use super::{Elapsed, Post, Report};
use node::Room;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use storage::wal::queue::{WriteQueue, cost};
use storage::wal::{IoClass, Record, Wal, WalError};

/// Bytes of entries that share a sync: a larger pile would make its first batch wait too long.
const SYNC_BYTES: usize = 4 << 20;
/// How long the log is idle before it does what only idleness allows.
const IDLE: Duration = Duration::from_millis(200);
/// How often a busy log looks for housekeeping. Each look writes to the file, which would add a
/// tenth to the processor time of a small sync.
const HOUSEKEEPING: Duration = Duration::from_millis(10);

/// A turn's records.
pub(super) struct Job {
    pub class: IoClass,
    pub ticket: u64,
    pub records: Vec<Record>,
}

/// Serves the log until the node is gone.
pub(super) fn run(wal: Wal, jobs: &Receiver<Job>, post: &Post) -> Result<(), String> {
    let (queue, clock) = (WriteQueue::default(), Elapsed::start());
    let (syncs, room) = (SlowSyncs::default(), Room::Ample);
    let mut log = Log { wal, post, queue, clock, syncs, room, is_tight: false };
    let mut next = None;
    let (mut pause, mut housekeeping_at) = (Duration::ZERO, Instant::now());
    loop {
        let (turns, bytes) =
            match next.take().map_or_else(|| jobs.recv_timeout(log.patience(pause)), Ok) {
                Ok(job) => log.take_up(job, jobs),
                Err(RecvTimeoutError::Timeout) => (0, usize::MAX),
                // What still waits was promised to nobody.
                Err(RecvTimeoutError::Disconnected) => return log.maintain_at_end(),
            };
        if post.killed() {
            return Ok(());
        }
        let for_others = log.write(bytes)?;
        if !for_others.is_zero() && log.queue.is_empty() {
            next = jobs.try_recv().ok();
            if turns > 1 || next.is_some() {
                std::thread::sleep(for_others);
            }
        }
        let now = Instant::now();
        (pause, housekeeping_at) = match () {
            () if now < housekeeping_at => (HOUSEKEEPING, housekeeping_at),
            () if log.maintain()? => (Duration::ZERO, now),
            () => (IDLE, now + HOUSEKEEPING),
        };
    }
}

struct Log<'a> {
    wal: Wal,
    post: &'a Post,
    queue: WriteQueue,
    clock: Elapsed,
    syncs: SlowSyncs,
    /// As the node was told.
    room: Room,
    /// Whether it takes as little space as it can.
    is_tight: bool,
}

impl Log<'_> {
    /// How long to wait for news before looking after something else.
    fn patience(&self, pause: Duration) -> Duration {
        match self.queue.retry_at() {
            Some(at) => self.clock.until(at),
            None if self.queue.is_empty() => pause,
            None => Duration::ZERO,
        }
    }

    /// Puts a job in line, and those behind it that may share its sync. Returns how many
    /// that were, and their bytes.
    fn take_up(&mut self, job: Job, jobs: &Receiver<Job>) -> (usize, usize) {
        let mut all = (0, 0);
        let (mut bytes, mut last, mut together) = (0, None, Vec::new());
        for Job { class, ticket, mut records } in std::iter::once(job).chain(jobs.try_iter()) {
            let more = cost(&records);
            self.post.metrics.log_bytes.add(more as u64);
            all = (all.0 + 1, all.1 + more);
            if class == IoClass::Topics {
                self.queue.enqueue(class, ticket, records);
                continue;
            }
            (bytes, last) = (bytes + more, Some(ticket));
            together.append(&mut records);
            if bytes >= SYNC_BYTES {
                break;
            }
        }
        if let Some(ticket) = last {
            self.queue.enqueue(IoClass::Normal, ticket, together);
        }
        all
    }

    /// Writes what waits, as far as there is room, and makes it durable. Returns the pause that
    /// [`SlowSyncs`] asks for after these `bytes`.
    fn write(&mut self, bytes: usize) -> Result<Duration, String> {
        let (started, mut pause) = (Instant::now(), Duration::ZERO);
        let written = self.queue.write(&mut self.wal, self.clock.now()).map_err(stopped)?;
        self.tell_room();
        if self.post.killed() {
            return Ok(pause);
        }
        if self.wal.needs_sync() {
            self.wal.sync().map_err(stopped)?;
            self.post.metrics.log_syncs.one();
            let took = started.elapsed();
            self.post.metrics.log_sync.observe(took);
            pause = self.syncs.note(took, bytes);
        }
        for ticket in written.into_iter().flatten() {
            self.post.report(Report::Logged(ticket));
        }
        Ok(pause)
    }

    /// A piece of housekeeping. True: there is more to do.
    fn maintain(&mut self) -> Result<bool, String> {
        // A spare segment must not be what fills the disk, which would be full and free by turns.
        let wanted = self.wal.segment_bytes() * if self.is_tight { 3 } else { 1 };
        self.is_tight = self.post.tables_full.load(Ordering::Relaxed)
            || self.post.spare_bytes.load(Ordering::Relaxed) < wanted;
        let more = self.queue.maintain(&mut self.wal, self.is_tight).map_err(stopped)?;
        self.tell_room();
        Ok(more)
    }

    /// Lets the log vouch for its last batch when the node stops.
    fn maintain_at_end(&mut self) -> Result<(), String> {
        if self.post.killed() { Ok(()) } else { self.maintain().map(drop) }
    }

    fn tell_room(&mut self) {
        let room = self.queue.room();
        if self.room != room {
            self.room = room;
            self.post.metrics.log_full.set(u64::from(room != Room::Ample));
            self.post.report(Report::LogRoom(room));
        }
    }
}

/// Why the node stops, and what to do about it.
fn stopped(error: WalError) -> String {
    match error {
        WalError::Io { .. } => format!(
            "{error}; it is unknown what reached the disk, so this node stops: check the disk, \
             then start the node again. It recovers what is there and gets the rest from the \
             other nodes; if the disk is broken, run \"underpin node replace\" on a new one"
        ),
        error => error.to_string(),
    }
}
