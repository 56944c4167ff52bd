//! Disks that are away or read-only for a while, under the only copy of each fragment.

use super::{bytes, options};
use crate::blob::{Fragment, FragmentId};
use crate::disk::{Appender, Disk};
use crate::disks::Disks;
use crate::testing::MemoryDisk;
use crate::{BlobId, DiskOptions, locked};
use rustix::io::Errno;
use std::io;
use std::sync::{Arc, Mutex};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Reads(Errno),
    ShortReads,
    /// The volumes are neither listed nor found.
    Absent,
    ReadOnly,
}

const PASSING: [Fault; 6] = [
    Fault::Reads(Errno::NOENT),
    Fault::Reads(Errno::IO),
    Fault::Reads(Errno::ACCESS),
    Fault::Reads(Errno::MFILE),
    Fault::ShortReads,
    Fault::Absent,
];

#[derive(Default)]
struct Flaky(MemoryDisk, Mutex<Option<Fault>>);

impl Flaky {
    fn set(&self, fault: Option<Fault>) {
        *locked(&self.1) = fault;
    }

    fn unless_read_only(&self) -> io::Result<&MemoryDisk> {
        if *locked(&self.1) == Some(Fault::ReadOnly) {
            Err(Errno::ROFS.into())
        } else {
            Ok(&self.0)
        }
    }
}

impl Disk for Flaky {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        if *locked(&self.1) == Some(Fault::Absent) { Ok(Vec::new()) } else { self.0.list() }
    }

    fn append_to(&self, name: &str) -> io::Result<Arc<dyn Appender>> {
        self.unless_read_only()?.append_to(name)
    }

    fn read(&self, name: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        match locked(&self.1).filter(|_| name.ends_with(".volume")) {
            Some(Fault::Reads(errno)) => Err(errno.into()),
            Some(Fault::Absent) => Err(Errno::NOENT.into()),
            Some(Fault::ShortReads) => self.0.read(name, offset, 100),
            _ => self.0.read(name, offset, length),
        }
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.unless_read_only()?.remove(name)
    }

    fn space(&self) -> io::Result<(u64, u64)> {
        self.0.space()
    }

    fn blocks(&self) -> bool {
        false
    }
}

fn fragment(blob: u8) -> Fragment {
    let id = FragmentId { blob: BlobId(blob.into()), slot: 0, chunk: 0 };
    Fragment::new(id, bytes(blob.into(), 1_000).into())
}

/// Of two disks, the first is draining.
fn open(disks: &[&Arc<Flaky>], seed: u64) -> Disks {
    let describe = |(number, disk): (usize, &&Arc<Flaky>)| DiskOptions {
        name: number.to_string(),
        disk: Arc::<Flaky>::clone(disk),
        is_labelled: false,
        is_draining: number + 1 < disks.len(),
    };
    let configured = disks.iter().enumerate().map(describe).collect();
    Disks::open(configured, Default::default(), options(), seed)
}

/// A disk with the blobs 0 to 5 in a volume that has no index file.
fn filled() -> Arc<Flaky> {
    let disk = Arc::default();
    let disks = open(&[&disk], 1);
    (0..6).for_each(|blob| disks.put(&fragment(blob)).unwrap());
    disk
}

fn sweep(disks: &Disks, is_unwanted: impl Fn(BlobId) -> bool) {
    for (_, volumes) in disks.working() {
        volumes.begin_sweep();
        let unwanted = volumes.blobs(None, 100).into_iter().filter(|blob| is_unwanted(*blob));
        volumes.finish_sweep(unwanted.map(|blob| (blob, None)).collect());
    }
}

fn maintain(disks: &Disks) {
    for _ in 0..160 {
        disks.inspect();
        disks.deduplicate();
        drop((disks.compact(), disks.rebalance(u64::MAX), disks.compact_leftovers()));
    }
}

fn readable(disks: &Disks) -> Vec<u8> {
    let is_readable = |it: Fragment| disks.get(it.id).is_ok_and(|found| found == Some(it));
    (0..6).filter(|blob| is_readable(fragment(*blob))).collect()
}

#[test]
fn no_passing_fault_costs_a_fragment() {
    for fault in PASSING {
        for during in ["reads", "compaction", "a move", "everything", "the start"] {
            let (old, new) = (filled(), Arc::default());
            // The files of the data directory are never absent at the start, since the rows are too.
            old.set(Some(fault).filter(|it| during == "the start" && *it != Fault::Absent));
            let disks = open(&[&old, &new], 2);
            sweep(&disks, |blob| blob < BlobId(3));
            old.set(Some(fault));
            match during {
                "reads" => assert_eq!(readable(&disks), [0_u8; 0]),
                "compaction" => drop(disks.compact()),
                "a move" => drop(disks.rebalance(u64::MAX)),
                _ => maintain(&disks),
            }
            let status = &disks.statuses()[0];
            assert!(status.live_bytes > 0 || status.fault.is_some(), "{fault:?} in {during}");
            old.set(None);
            drop(disks.compact());
            maintain(&disks);
            assert_eq!(old.0.used(), 0, "{fault:?} in {during}");
            assert!(readable(&open(&[&new], 3)).ends_with(&[3, 4, 5]), "{fault:?} in {during}");
        }
    }
}

#[test]
fn an_unreadable_volume_goes_once_its_fragments_are_replaced_or_unwanted() {
    let (old, new) = (filled(), Arc::default());
    let disks = open(&[&old, &new], 2);
    old.set(Some(Fault::Reads(Errno::IO)));
    maintain(&disks);
    (0..5).for_each(|blob| disks.put(&fragment(blob)).unwrap());
    maintain(&disks);
    assert!(old.0.used() > 6_000);
    sweep(&disks, |blob| blob == BlobId(5));
    maintain(&disks);
    assert_eq!((old.0.used(), &disks.statuses()[0].fault), (0, &None));
}

#[test]
fn a_disk_that_is_read_only_at_the_start_is_read_and_counts_as_failed() {
    let (old, new) = (filled(), Arc::default());
    old.set(Some(Fault::ReadOnly));
    let disks = open(&[&old, &new], 2);
    maintain(&disks);
    assert_eq!((readable(&disks).len(), disks.failed()), (6, 1));
    old.set(None);
    maintain(&disks);
    assert_eq!((readable(&disks).len(), disks.failed(), old.0.used()), (6, 0, 0));
}

/// The name and the bytes of a disk's only volume.
fn only_volume(disk: &Flaky) -> (String, Vec<u8>) {
    let (name, size) = disk.0.list().unwrap().remove(0);
    let bytes = disk.0.read(&name, 0, size as usize).unwrap();
    (name, bytes)
}

fn replace(disk: &Flaky, name: &str, bytes: &[u8]) {
    disk.0.remove(name).unwrap();
    disk.0.append_to(name).unwrap().append(bytes).unwrap();
}

#[test]
fn a_volume_that_was_first_seen_as_an_unfinished_copy_loses_nothing() {
    for zeros in [0..0, 2_500..6_222, 1_500..4_000] {
        for next in ["a start", "an inspection", "compaction"] {
            let disk = filled();
            let (name, whole) = only_volume(&disk);
            let mut copy = whole[..if zeros.is_empty() { 2_500 } else { whole.len() }].to_vec();
            copy[zeros.clone()].fill(0);
            replace(&disk, &name, &copy);
            let mut disks = open(&[&disk], 2);
            replace(&disk, &name, &whole);
            match next {
                "a start" => disks = open(&[&disk], 3),
                "an inspection" => _ = disks.inspect(),
                _ => {}
            }
            drop(disks.compact());
            maintain(&disks);
            assert_eq!(readable(&disks).len(), 6, "{zeros:?} before {next}");
            assert_eq!(readable(&open(&[&disk], 4)).len(), 6, "{zeros:?} before {next}");
        }
    }
}

#[test]
fn a_volume_that_is_copied_in_slowly_is_not_removed_under_its_writer() {
    let (disk, (name, whole)) = (Arc::<Flaky>::default(), only_volume(&filled()));
    let disks = open(&[&disk], 2);
    let copy = disk.0.append_to(&name).unwrap();
    for piece in whole.chunks(1_037) {
        copy.append(piece).unwrap();
        disks.inspect();
        sweep(&disks, |blob| blob.0 < 3);
        drop(disks.compact());
    }
    maintain(&disks);
    assert!(readable(&disks).ends_with(&[3, 4, 5]));
}

#[test]
fn a_volume_that_is_being_copied_to_a_returning_disk_is_not_removed_under_its_writer() {
    let (disk, (name, whole)) = (Arc::<Flaky>::default(), only_volume(&filled()));
    disk.0.set_broken(true);
    let disks = open(&[&disk], 2);
    disk.0.set_broken(false);
    let copy = disk.0.append_to(&name).unwrap();
    for piece in whole.chunks(500) {
        copy.append(piece).unwrap();
        disks.inspect();
        drop(disks.compact());
    }
    maintain(&disks);
    assert_eq!(readable(&disks).len(), 6);
}

#[test]
fn a_volume_that_is_moved_by_hand_is_read_at_the_next_inspection() {
    let (target, source) = (Arc::<Flaky>::default(), filled());
    let (disks, (name, whole)) = (open(&[&target, &source], 2), only_volume(&source));
    replace(&target, &name, &whole);
    disks.inspect();
    disks.deduplicate();
    source.0.remove(&name).unwrap();
    disks.inspect();
    assert_eq!(readable(&disks).len(), 6);
}

#[test]
fn a_torn_tail_neither_causes_another_full_scan_nor_keeps_its_volume() {
    let disk = filled();
    let (name, whole) = only_volume(&disk);
    replace(&disk, &name, &whole[..5 * 1_037 + 50]);
    open(&[&disk], 2);
    // Only the tail is short enough to be read.
    disk.set(Some(Fault::ShortReads));
    let disks = open(&[&disk], 3);
    assert!(!disks.working()[0].1.has_unreadable());
    sweep(&disks, |_| true);
    maintain(&disks);
    assert_eq!(disk.0.used(), 0);
}

#[test]
fn a_volume_that_appears_after_the_start_is_read_and_drained() {
    let (old, new) = (filled(), Arc::default());
    old.set(Some(Fault::Absent));
    let disks = open(&[&old, &new], 2);
    old.set(None);
    maintain(&disks);
    assert_eq!((readable(&open(&[&new], 3)).len(), old.0.used()), (6, 0));
}

#[test]
fn a_lasting_read_error_is_reported_by_a_drain() {
    for errno in [Errno::ACCESS, Errno::BADMSG, Errno::UCLEAN] {
        let (old, new) = (filled(), Arc::default());
        let disks = open(&[&old, &new], 2);
        old.set(Some(Fault::Reads(errno)));
        maintain(&disks);
        assert_eq!(disks.missing(BlobId(0), 0, 1), [0], "{errno}");
        assert!(disks.statuses()[0].fault.is_some() && old.0.used() > 6_000, "{errno}");
    }
}
