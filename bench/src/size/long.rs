//! One large store: a load, overwrites beside a reader and a backup, a kill and a restart.

use super::keys::{Keys, PATIENCE, VALUE_BYTES, get};
use super::node::Node;
use super::options::{Options, Scenario};
use super::page::{Page, mib};
use super::watch::{beside, joined, peaks, until_idle};
use crate::histogram::Histogram;
use crate::machine;
use crate::op::Random;
use crate::pace::Schedule;
use std::process::Stdio;
use std::time::{Duration, Instant};
use std::{io, thread};
use underpin_e2e::cluster::Cluster;
use underpin_e2e::resp::{self, Outcome, Reply};
use underpin_e2e::{place, wait};

const READS_PER_SECOND: f64 = 200.0;
/// The time between two samples of the memory and the directory, which has many files.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

/// Fails unless the disk has 1.6 times the run's data free.
pub fn check_room(options: &Options) -> io::Result<()> {
    let folder = place::target();
    let disk = rustix::fs::statvfs(&folder)?;
    let free = disk.f_bavail * disk.f_frsize / 1_000_000;
    let needed = (options.megabytes as u64).saturating_mul(16) / 10;
    if free >= needed {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{} has {free} MB free, and the long run needs {needed} MB; free some, or lower --megabytes",
        folder.display()
    )))
}

/// Adds the figures of each phase to the page as soon as it is over.
pub fn measure(options: &Options, page: &mut Page) -> io::Result<()> {
    let mut node = Node::start();
    // A panic on this thread would keep the node's folder, which is too large for that.
    thread::scope(|scope| joined(scope.spawn(|| phases(options, &mut node, page))))
}

fn phases(options: &Options, node: &mut Node, page: &mut Page) -> io::Result<()> {
    let column = format!("{} MB", options.megabytes);
    let note = |page: &mut Page, row: &str, value: f64| page.long.add(row, &column, Some(value));
    let mut keys = Keys::new(node.address(), options.megabytes as u64 * 1_000_000 / VALUE_BYTES);
    // Long enough for such keys to reach the lower levels, and shorter than the load.
    let ttl = Duration::from_secs(1 + options.megabytes as u64 / 200);
    keys.ttl = Some(ttl);

    let ((), before_kill) = peaks(SAMPLE_INTERVAL, sampler(node), || {
        let started = Instant::now();
        let loaded = keys.load()?;
        note(page, "keys loaded a second", keys.count() as f64 / started.elapsed().as_secs_f64());
        let (backup, started) = (node.start_backup(Stdio::null())?, Instant::now());
        let count = keys.count() / 4;
        let (writes, (reads, failed)) = beside(|it| read(&keys, it), || keys.overwrite(count))?;
        let writes = writes.and(loaded);
        for (row, value) in [
            ("overwrites a second", count as f64 / started.elapsed().as_secs_f64()),
            ("writes refused with `TRYAGAIN`", writes.refused as f64),
            ("writes answered with `UNKNOWN`", writes.unknown as f64),
            ("the longest wait of a write, s", writes.longest.as_secs_f64()),
            ("reads during the overwrites", reads.count() as f64),
            ("reads that got an error", failed as f64),
            ("p99 of the reads, ms", reads.percentile(99.0) as f64 / 1e3),
            ("the longest read, ms", reads.percentile(100.0) as f64 / 1e3),
        ] {
            note(page, row, value);
        }
        page.note_failure(Scenario::Long, backup.finish());
        // The backup may have outlasted the overwrites, and the kill should meet a busy node.
        keys.overwrite(keys.count() / 100).map(drop)
    })?;

    let last_write = Instant::now();
    node.servers.kill(0);
    let started = Instant::now();
    node.servers.start(0);
    let ((), after_kill) = peaks(SAMPLE_INTERVAL, sampler(node), || {
        wait::until("a read after the restart", PATIENCE, || {
            resp::ask(node.address(), &get(0)).ok().filter(|it| matches!(it, Reply::Bulk(_)))
        });
        note(page, "from the start to the first read, s", started.elapsed().as_secs_f64());
        thread::sleep((ttl + Duration::from_secs(1)).saturating_sub(last_write.elapsed()));
        until_idle(node.process(), options.quiet()).map(drop)
    })?;
    let [memory, disk] = [0, 1].map(|at| mib(before_kill[at].max(after_kill[at])));
    note(page, "resident anonymous memory at its peak, MiB", memory);
    note(page, "the data directory at its peak, MiB", disk);
    note(page, "the data directory afterwards, MiB", mib(node.disk_bytes()));
    keys.check()
}

fn sampler(node: &Node) -> impl Fn() -> [u64; 2] + Send {
    || [machine::anonymous_memory(node.process()), node.disk_bytes()]
}

/// Reads random keys at a fixed rate. Returns their latencies, counted from when each was due, and
/// the number of errors.
fn read(keys: &Keys, is_over: &dyn Fn(Duration) -> bool) -> io::Result<(Histogram, u64)> {
    let (mut conn, mut random) = (keys.connect()?, Random::new(3));
    let (mut latencies, mut failed) = (Histogram::default(), 0);
    let mut schedule = Schedule::new(Instant::now(), None, Some(READS_PER_SECOND));
    while !is_over(schedule.pause(Instant::now()).unwrap_or_default()) {
        // All that are due go out together, so that the reader catches up after a stall.
        let (now, mut sent) = (Instant::now(), Vec::new());
        while let Some(due) = schedule.due(now) {
            schedule.take();
            conn.send(&get(random.below(keys.count())))?;
            sent.push(due);
        }
        for due in sent {
            failed += u64::from(!matches!(Outcome::of(conn.receive()?), Outcome::Done(_)));
            latencies.add(due.elapsed());
        }
    }
    Ok((latencies, failed))
}
