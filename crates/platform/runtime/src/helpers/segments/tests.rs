use super::*;
use base::{Random, ReplicaId};
use handle::db::log::Content;
use std::collections::BTreeSet;
use std::sync::Condvar;
use std::sync::atomic::Ordering;
use std::time::Instant;
use storage::disk::{FileId, RealDisk, SimDisk};
use storage::segments::{Batch, Extent, Owner};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// Only a defect makes a test wait this long.
const PATIENCE: Duration = Duration::from_secs(60);

struct Bench {
    queues: Queues,
    threads: Vec<JoinHandle<()>>,
    post: Post,
    reports: UnboundedReceiver<Report>,
}

impl Bench {
    fn start(disk: impl Disk) -> Bench {
        let ((sender, reports), mut threads) = (unbounded_channel(), Vec::new());
        let (metrics, killed, tables_full) = Default::default();
        let spare_bytes = Arc::default();
        let post = Post { reports: sender, metrics, killed, tables_full, spare_bytes };
        let queues = start("test", Box::new(disk), &post, &mut threads).unwrap();
        Bench { queues, threads, post, reports }
    }

    fn write(&self, owner: Owner, offset: u64) {
        self.queues.send(Job::Write(owner, extent(offset), batch(owner, offset)));
    }

    fn report(&mut self) -> Report {
        let started = Instant::now();
        loop {
            if let Ok(report) = self.reports.try_recv() {
                return report;
            }
            assert!(started.elapsed() < PATIENCE, "the threads say nothing");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Whether a batch can be read. No other report may come first.
    fn has(&mut self, owner: Owner, offset: u64) -> bool {
        self.queues.send(Job::Read(offset, owner, vec![extent(offset)]));
        match self.report() {
            Report::Input(Input::Segments(Done::Read(number, read))) if number == offset => {
                read.is_ok_and(|read| read == batch(owner, offset))
            }
            other => panic!("{other:?}"),
        }
    }

    fn synced(&mut self) -> u64 {
        match self.report() {
            Report::Input(Input::Segments(Done::Synced(number))) => number,
            other => panic!("{other:?}"),
        }
    }

    /// Waits for the threads to end, and returns the reports that are left.
    fn end(mut self) -> Vec<Report> {
        drop(self.queues);
        self.threads.into_iter().for_each(|thread| thread.join().unwrap());
        std::iter::from_fn(|| self.reports.try_recv().ok()).collect()
    }
}

/// An owner for each thread.
fn owners() -> [Owner; THREADS] {
    let shard = |index| (1..).map(ShardId).find(|shard| thread_of(*shard) == index).unwrap();
    std::array::from_fn(|index| (shard(index), ReplicaId(1)))
}

fn batch(owner: Owner, offset: u64) -> Vec<Batch> {
    let content = Content::Records(vec![(owner.0.0 + offset) as u8; 971].into());
    vec![Batch { offset, count: 1, time: 0, content }]
}

/// Ten batches fill a segment.
fn extent(offset: u64) -> Extent {
    Extent { segment: offset / 10, position: offset % 10 * 1_000, length: 1_000 }
}

/// A disk on which the syncs of one shard's files wait until they are released.
#[derive(Clone)]
struct SlowDisk {
    disk: SimDisk,
    prefix: String,
    slow: BTreeSet<FileId>,
    entered: Sender<()>,
    released: Arc<(Mutex<bool>, Condvar)>,
}

impl SlowDisk {
    /// The receiver hears when such a sync begins.
    fn new(disk: &SimDisk, (shard, _): Owner) -> (SlowDisk, Receiver<()>) {
        let ((entered, entries), (slow, released)) = (mpsc::channel(), Default::default());
        let prefix = format!("segments/{}-", shard.0);
        (SlowDisk { disk: disk.clone(), prefix, slow, entered, released }, entries)
    }

    fn release(&self) {
        *self.released.0.lock().unwrap() = true;
        self.released.1.notify_all();
    }
}

macro_rules! pass_on {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)*) => {$(
        fn $name(&mut self, $($argument: $kind),*) -> io::Result<$result> {
            self.disk.$name($($argument),*)
        }
    )*};
}

impl Disk for SlowDisk {
    fn new_handle(&self) -> Box<dyn Disk> {
        Box::new(self.clone())
    }

    fn create(&mut self, path: &str) -> io::Result<FileId> {
        let file = self.disk.create(path)?;
        self.slow.extend(path.starts_with(&self.prefix).then_some(file));
        Ok(file)
    }

    fn sync_data(&mut self, file: FileId) -> io::Result<()> {
        if self.slow.contains(&file) {
            let _ = self.entered.send(());
            let (released, changed) = &*self.released;
            drop(changed.wait_while(released.lock().unwrap(), |released| !*released));
        }
        self.disk.sync_data(file)
    }

    fn close(&mut self, file: FileId) {
        self.disk.close(file);
    }

    fn describe(&self, path: &str) -> String {
        self.disk.describe(path)
    }

    pass_on! {
        open(path: &str) -> FileId;
        len(file: FileId) -> u64;
        read(file: FileId, offset: u64, buffer: &mut [u8]) -> ();
        write(file: FileId, offset: u64, bytes: &[u8]) -> ();
        write_zeros(file: FileId, from: u64, to: u64) -> ();
        sync_dir(directory: &str) -> ();
        rename(from: &str, to: &str) -> ();
        remove(path: &str) -> ();
        create_dir(directory: &str) -> ();
        list(directory: &str) -> Vec<String>;
    }
}

#[test]
fn a_slow_sync_holds_up_its_answer_but_not_the_other_threads() {
    let (disk, [first, others @ ..]) = (SimDisk::new(), owners());
    let (slow, entries) = SlowDisk::new(&disk, first);
    let mut bench = Bench::start(slow.clone());
    owners().into_iter().for_each(|owner| bench.write(owner, 0));
    bench.queues.send(Job::Sync(1));
    entries.recv_timeout(PATIENCE).unwrap();
    for offset in 1..20 {
        for owner in others {
            bench.write(owner, offset);
            assert!(bench.has(owner, offset));
        }
    }
    slow.release();
    assert_eq!(bench.synced(), 1);
    assert!(bench.end().is_empty());
}

#[test]
fn every_write_before_an_answered_sync_survives_a_power_cut() {
    for seed in 0..20 {
        let disk = SimDisk::new();
        let mut bench = Bench::start(disk.clone());
        for offset in 0..30 {
            owners().into_iter().for_each(|owner| bench.write(owner, offset));
            bench.queues.send(Job::Sync(offset + 1));
        }
        let mut synced = 0;
        while synced <= seed {
            let before = std::mem::replace(&mut synced, bench.synced());
            assert!(before < synced);
        }
        let mut after = Bench::start(disk.after_crash(&mut Random::new(seed)));
        assert!(owners().into_iter().all(|owner| (0..synced).all(|at| after.has(owner, at))));
        bench.end();
        after.end();
    }
}

#[test]
fn real_files_see_writes_reads_and_deletions_in_their_order() {
    let root = std::env::temp_dir().join(format!("underpin-segments-{}", std::process::id()));
    let mut bench = Bench::start(RealDisk::new(&root));
    // All threads find the directory missing.
    (0..35).for_each(|offset| owners().into_iter().for_each(|owner| bench.write(owner, offset)));
    for owner in owners() {
        assert!((0..35).all(|offset| bench.has(owner, offset)) && !bench.has(owner, 35));
        bench.queues.send(Job::Remove(Removal::of(owner, 0..1)));
        bench.write(owner, 1);
        bench.queues.send(Job::Remove(Removal { owner, segments: 0..3, kept: [0, 2].into() }));
        let found = [0, 1, 10, 20, 30].map(|offset| bench.has(owner, offset));
        assert_eq!(found, [false, true, false, true, true]);
    }
    assert!(bench.end().is_empty());

    let mut bench = Bench::start(RealDisk::new(&root));
    bench.queues.send(Job::RetainOwners([owners()[2]].into()));
    assert_eq!(owners().map(|owner| bench.has(owner, 20)), [false, false, true, false]);
    assert!(bench.end().is_empty());
    assert_eq!(RealDisk::new(&root).list("segments").unwrap().len(), 3);
    std::fs::remove_dir_all(root).unwrap();
}

#[test]
fn the_disk_is_full_and_no_sync_ends_while_any_thread_has_writes_waiting() {
    let (disk, [first, second, ..]) = (SimDisk::new(), owners());
    let mut bench = Bench::start(disk.clone());
    disk.set_capacity(Some(0));
    bench.write(first, 0);
    assert!(matches!(bench.report(), Report::SegmentsFull(true)));
    bench.write(second, 0);
    bench.queues.send(Job::Sync(1));
    // After this many jobs, a thread has noted whether it is full.
    assert!((0..JOBS_IN_A_ROW + 2).all(|_| bench.has(second, 0)));
    bench.queues.send(Job::Remove(Removal::of(first, 0..1)));
    assert!((0..JOBS_IN_A_ROW + 2).all(|_| !bench.has(first, 0)));
    disk.set_capacity(None);
    assert!(matches!(bench.report(), Report::SegmentsFull(false)));
    assert_eq!(bench.synced(), 1);
    assert!(bench.has(second, 0) && bench.end().is_empty());
}

#[test]
fn a_failed_sync_on_one_thread_is_fatal_and_never_answered() {
    let disk = SimDisk::new();
    let mut bench = Bench::start(disk.clone());
    disk.fail_next_sync("segments/");
    owners().into_iter().for_each(|owner| bench.write(owner, 0));
    bench.queues.send(Job::Sync(1));
    assert!(matches!(bench.report(), Report::Fatal(text) if text.starts_with("segment files")));
    bench.queues.send(Job::Sync(2));
    assert!(bench.end().is_empty());
}

#[test]
fn a_killed_node_writes_nothing_more() {
    let disk = SimDisk::new();
    let bench = Bench::start(disk.clone());
    bench.post.killed.store(true, Ordering::Relaxed);
    owners().into_iter().for_each(|owner| bench.write(owner, 0));
    assert!(bench.end().is_empty() && disk.paths().is_empty());
}

#[test]
fn shards_at_regular_distances_use_all_threads() {
    for step in 1..=8 {
        let used = BTreeSet::from_iter((0..12).map(|at| thread_of(ShardId(100 + at * step))));
        assert_eq!(used.len(), THREADS, "every {step}th shard");
    }
}
