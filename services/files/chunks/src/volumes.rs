//! The fragments on one disk: an index in memory over append-only volume files.
//!
//! All methods but the lookups block on the disk. One volume is open for appending, and concurrent
//! writers share its syncs. A volume is never appended to after an error or a restart, so a torn
//! record can only be at its end.
//!
//! Someone may delete, replace or truncate a file under a running node. A write therefore counts
//! only if the volume's name still leads to all its bytes after the sync.
//!
//! Forgetting a fragment changes only the index. After a restart the fragment is back until the
//! next sweep forgets it again, so volumes need no tombstones.

mod recovery;
mod reserve;
mod unknown_bytes;
mod unreadable;

use crate::blob::{BlobId, Fragment, FragmentId};
use crate::disk::{Appender, Disk};
use crate::disks::is_shortage;
use crate::locked;
use crate::volume::{self, Location, Records, VolumeId};
use base::Random;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use unknown_bytes::Gaps;

/// One disk's fragments.
pub struct Volumes {
    disk: Arc<dyn Disk>,
    volume_bytes: u64,
    /// Locked before `index` when both are needed.
    tail: Mutex<Tail>,
    index: Mutex<Index>,
    /// How many damaged fragments have been found since the start.
    damaged: AtomicU64,
    sync_error: Option<String>,
}

struct Tail {
    open: Option<(Arc<OpenVolume>, Records)>,
    random: Random,
}

struct OpenVolume {
    id: VolumeId,
    file: Arc<dyn Appender>,
    appended: AtomicU64,
    /// How many bytes are durable. `None` after a failed sync, since a later one proves nothing.
    synced: Mutex<Option<u64>>,
}

#[derive(Default)]
struct Index {
    fragments: BTreeMap<FragmentId, Location>,
    usage: BTreeMap<VolumeId, Usage>,
    /// The records that are [set aside](unreadable), and for how many inspections they have been.
    aside: BTreeMap<(FragmentId, Location), u64>,
    /// The same for volumes with bytes that have yet to be read. Some have no `usage`.
    unread: BTreeMap<VolumeId, u64>,
    /// The volumes that may still be being copied in, and the inspections since they last grew.
    settling: BTreeMap<VolumeId, u64>,
    /// For how many more inspections no volume is compacted.
    rounds_postponed: u64,
    /// The gaps of each volume in `usage` but the open one.
    gaps: BTreeMap<VolumeId, Gaps>,
    /// How many records of each volume wait for their sync. They are indexed only after it.
    unsynced: BTreeMap<VolumeId, usize>,
    /// While a sweep reads rows: the blobs that were written or claimed since it began.
    claimed: Option<BTreeSet<BlobId>>,
}

/// The bytes of volume files, and how many of them the index refers to.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub size: u64,
    pub live: u64,
}

/// How much of a volume must be garbage for compaction to copy the rest.
#[derive(Clone, Copy, Debug)]
pub enum Garbage {
    /// A third.
    Much,
    /// A twentieth.
    Some,
}

impl Volumes {
    /// Stores a fragment durably.
    pub fn put(&self, fragment: &Fragment) -> io::Result<()> {
        match self.put_once(fragment) {
            // The open volume was changed from outside, and the next write begins a new one.
            Err(error) if error.kind() == io::ErrorKind::StaleNetworkFileHandle => {
                self.put_once(fragment)
            }
            result => result,
        }
    }

    fn put_once(&self, fragment: &Fragment) -> io::Result<()> {
        let (volume, at) = {
            let mut tail = locked(&self.tail);
            let (volume, at) = self.append(&mut tail, fragment)?;
            // Counted before the tail is unlocked, so that compaction cannot overlook the record.
            *locked(&self.index).unsynced.entry(volume.id).or_default() += 1;
            (volume, at)
        };
        let synced = volume.sync_to(at.end());
        let mut index = locked(&self.index);
        let unsynced = index.unsynced.entry(volume.id).or_default();
        assert!(*unsynced > 0, "a record lost its protection from compaction before its sync");
        *unsynced -= 1;
        index.unsynced.retain(|_, count| *count > 0);
        synced?;
        index.insert(fragment.id, at);
        index.claim(fragment.id.blob);
        Ok(())
    }

    /// Reads and verifies a fragment. A damaged one is set aside, so that repair replaces it.
    pub fn get(&self, id: FragmentId) -> io::Result<Option<Fragment>> {
        loop {
            let Some(at) = self.locate(id) else { return Ok(None) };
            match volume::read(&*self.disk, at) {
                Ok(Some(fragment)) if fragment.id == id => return Ok(Some(fragment)),
                // Compaction has moved it.
                Err(_) if self.locate(id) != Some(at) => continue,
                Err(error) if !concerns_record(&error) => return Err(error),
                _ => {}
            }
            // If the index has another location by now, compaction has moved the fragment.
            if locked(&self.index).set_aside(id, at) {
                self.damaged.fetch_add(1, SeqCst);
                let (file, offset) = (at.volume.file(), at.offset);
                tracing::warn!(file, offset, "a fragment is damaged, and is left to repair");
            }
        }
    }

    /// Reads a fragment's record without verifying its bytes. After a failure, [`Volumes::get`]
    /// finds the cause and acts on it.
    pub fn unverified_record(&self, id: FragmentId) -> Option<Bytes> {
        volume::read_unverified(&*self.disk, self.locate(id)?).ok()?
    }

    pub fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    pub fn has(&self, id: FragmentId) -> bool {
        self.locate(id).is_some()
    }

    /// Forgets a fragment that another disk has too.
    pub fn forget(&self, id: FragmentId) {
        let mut index = locked(&self.index);
        if let Some(at) = index.fragments.get(&id).copied() {
            index.remove_at(id, at);
        }
    }

    /// Some of the fragments that follow `after`.
    pub fn fragments(&self, after: Option<FragmentId>) -> Vec<FragmentId> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        locked(&self.index).fragments.range(range).take(4096).map(|(id, _)| *id).collect()
    }

    /// The volume with the least live data, of those that have any.
    pub fn least_used(&self) -> Option<VolumeId> {
        let index = locked(&self.index);
        let used = index.usage.iter().filter(|(_, usage)| usage.live > 0);
        used.min_by_key(|(_, usage)| usage.live).map(|(id, _)| *id)
    }

    /// Protects a blob from a sweep that has already read its row.
    pub fn claim(&self, blob: BlobId) {
        locked(&self.index).claim(blob);
    }

    /// The first `limit` blobs after `after` that have fragments here, readable or not.
    pub fn blobs(&self, mut after: Option<BlobId>, limit: usize) -> Vec<BlobId> {
        let index = locked(&self.index);
        let next = || {
            let start = after.map_or(Bound::Unbounded, |blob| Bound::Excluded(last_of(blob)));
            let live = index.fragments.range((start, Bound::Unbounded)).next();
            let start = start.map(|id| (id, Location::LAST));
            let aside = index.aside.range((start, Bound::Unbounded)).next();
            let blobs = live.map(|(id, _)| id.blob).into_iter();
            after = Some(blobs.chain(aside.map(|((id, _), _)| id.blob)).min()?);
            after
        };
        std::iter::from_fn(next).take(limit).collect()
    }

    /// Call this before reading the rows that [`Volumes::finish_sweep`] acts on.
    pub fn begin_sweep(&self) {
        locked(&self.index).claimed = Some(BTreeSet::new());
    }

    /// Forgets all fragments of each blob but those of the slot given with it. Returns the blobs
    /// that it skipped because they were written or claimed during the sweep.
    pub fn finish_sweep(&self, keep: Vec<(BlobId, Option<u8>)>) -> Vec<BlobId> {
        let mut index = locked(&self.index);
        let claimed = index.claimed.take().expect("a sweep has begun");
        let mut skipped = Vec::new();
        for (blob, slot) in keep {
            let (first, last) = (FragmentId { blob, slot: 0, chunk: 0 }, last_of(blob));
            let live = index.fragments.range(first..=last).map(|(id, at)| (*id, *at));
            let aside = index.aside.range((first, Location::FIRST)..=(last, Location::LAST));
            let all = live.chain(aside.map(|(record, _)| *record));
            let unwanted: Records = all.filter(|(id, _)| Some(id.slot) != slot).collect();
            if claimed.contains(&blob) && !unwanted.is_empty() {
                skipped.push(blob);
                continue;
            }
            for (id, at) in unwanted {
                index.aside.remove(&(id, at));
                index.remove_at(id, at);
            }
        }
        skipped
    }

    /// Removes the volume with the least live data, of those with enough garbage, after copying
    /// that data to the open volume. Returns how many bytes it copied, if there was one. The copy
    /// never takes more than half of the disk's free space, which the rest of the node needs too.
    /// A volume stays if a record of it is set aside, or its gaps may hold one.
    pub fn compact(&self, garbage: Garbage, spared: Option<VolumeId>) -> io::Result<Option<u64>> {
        let Some((id, usage)) = self.most_wasteful(garbage, spared) else { return Ok(None) };
        if usage.live > self.disk.space()?.0 / 2 {
            return Ok(None);
        }
        {
            let mut tail = locked(&self.tail);
            if locked(&self.index).unsynced.contains_key(&id) {
                return Ok(None);
            }
            if tail.open.as_ref().is_some_and(|(volume, _)| volume.id == id) {
                self.seal(&mut tail);
            }
        }
        let mut copies = Vec::new();
        for (fragment, from) in self.records_in(id) {
            let Some(fragment) = self.get(fragment)? else { continue };
            let (volume, to) = self.append(&mut locked(&self.tail), &fragment)?;
            copies.push((fragment.id, from, to, volume));
        }
        for (fragment, from, to, volume) in copies {
            volume.sync_to(to.end())?;
            let mut index = locked(&self.index);
            if index.fragments.get(&fragment) == Some(&from) {
                index.insert(fragment, to);
            }
        }
        let left = locked(&self.index).usage.get(&id).map_or(0, |usage| usage.live);
        assert_eq!(left, 0, "{} is removed with live records", id.file());
        if locked(&self.index).kept_volumes().contains(&id) {
            return Ok(Some(usage.live));
        }
        self.remove_if_accounted_for(id)?;
        Ok(Some(usage.live))
    }

    /// All volumes.
    pub fn ids(&self) -> Vec<VolumeId> {
        locked(&self.index).usage.keys().copied().collect()
    }

    /// The live records of a volume, in the order of the file.
    pub fn records_in(&self, volume: VolumeId) -> Records {
        let (mut records, mut start) = (Records::new(), Bound::Unbounded);
        // The index is unlocked between batches, so that reads and writes go on.
        loop {
            let index = locked(&self.index);
            let mut batch = index.fragments.range((start, Bound::Unbounded)).take(4096).peekable();
            if batch.peek().is_none() || index.usage.get(&volume).is_none_or(|it| it.live == 0) {
                break;
            }
            for (id, at) in batch {
                records.extend((at.volume == volume).then_some((*id, *at)));
                start = Bound::Excluded(*id);
            }
        }
        records.sort_by_key(|(_, at)| at.offset);
        records
    }

    /// The sum over all volumes.
    pub fn usage(&self) -> Usage {
        let add = |sum: Usage, one: &Usage| Usage {
            size: sum.size + one.size,
            live: sum.live + one.live,
        };
        locked(&self.index).usage.values().fold(Usage::default(), add)
    }

    pub fn damaged(&self) -> u64 {
        self.damaged.load(SeqCst)
    }

    fn locate(&self, id: FragmentId) -> Option<Location> {
        locked(&self.index).fragments.get(&id).copied()
    }

    fn most_wasteful(
        &self,
        garbage: Garbage,
        spared: Option<VolumeId>,
    ) -> Option<(VolumeId, Usage)> {
        let index = locked(&self.index);
        if index.rounds_postponed > 0 {
            return None;
        }
        let parts = match garbage {
            Garbage::Much => 3,
            Garbage::Some => 20,
        };
        let mut kept = index.kept_volumes();
        kept.extend(index.unsynced.keys());
        let settled = index.usage.iter().filter(|(id, _)| !kept.contains(id));
        let wasteful = settled.filter(|(id, usage)| {
            Some(**id) != spared && usage.live * parts <= usage.size * (parts - 1)
        });
        wasteful.min_by_key(|(_, usage)| usage.live).map(|(id, usage)| (*id, *usage))
    }

    fn append(
        &self,
        tail: &mut Tail,
        fragment: &Fragment,
    ) -> io::Result<(Arc<OpenVolume>, Location)> {
        let is_finished = |(volume, _): &(Arc<OpenVolume>, Records)| {
            let has_failed = volume.synced.try_lock().is_ok_and(|synced| synced.is_none());
            let appended = volume.appended.load(SeqCst);
            has_failed
                || appended >= self.volume_bytes
                || volume.ensure_size(|it| it == appended).is_err()
        };
        if tail.open.as_ref().is_some_and(is_finished) {
            self.seal(tail);
        }
        let (volume, records) = match &mut tail.open {
            Some(open) => open,
            none => {
                let id = VolumeId(tail.random.u64());
                let (file, synced) = (self.disk.append_to(&id.file())?, Mutex::new(Some(0)));
                let volume = OpenVolume { id, file, appended: 0.into(), synced };
                none.insert((Arc::new(volume), Records::new()))
            }
        };
        let offset = volume.appended.load(SeqCst) as u32;
        let at = Location { volume: volume.id, offset, length: fragment.bytes.len() as u32 };
        let written = volume.file.append(&volume::header(fragment, at));
        let written = written.and_then(|()| volume.file.append(&fragment.bytes));
        // In a file of another size, the record is not where its location says.
        let end = u64::from(offset) + at.record_bytes();
        let written = written.and_then(|()| volume.ensure_size(|size| size == end));
        locked(&self.index).usage.entry(volume.id).or_default().size += at.record_bytes();
        if let Err(error) = written {
            self.seal(tail);
            return Err(error);
        }
        volume.appended.fetch_add(at.record_bytes(), SeqCst);
        records.push((fragment.id, at));
        Ok((Arc::clone(volume), at))
    }

    /// Stops appending to the open volume.
    fn seal(&self, tail: &mut Tail) {
        let Some((volume, records)) = tail.open.take() else { return };
        locked(&self.index).gaps.insert(volume.id, Gaps::default().without(&records));
        // Writers learn of a failed sync from their own call, and the index file is only a cache.
        if volume.sync_to(volume.appended.load(SeqCst)).is_ok() {
            drop(volume::write_index(&*self.disk, volume.id, &records));
        }
    }
}

impl OpenVolume {
    fn sync_to(&self, end: u64) -> io::Result<()> {
        let mut synced = locked(&self.synced);
        if synced.ok_or_else(|| io::Error::other("an earlier sync of the volume failed"))? < end {
            let appended = self.appended.load(SeqCst);
            assert!(end <= appended, "byte {end} would count as durable before it is written");
            *synced = None;
            self.file.sync()?;
            *synced = Some(appended);
        }
        self.ensure_size(|size| size >= end)
    }

    fn ensure_size(&self, is_expected: impl FnOnce(u64) -> bool) -> io::Result<()> {
        if self.file.size()?.is_some_and(is_expected) {
            return Ok(());
        }
        let what = format!("{} was deleted, replaced or resized while open", self.id.file());
        Err(io::Error::new(io::ErrorKind::StaleNetworkFileHandle, what))
    }
}

impl Index {
    fn insert(&mut self, id: FragmentId, at: Location) {
        self.usage.entry(at.volume).or_default().live += at.record_bytes();
        if let Some(old) = self.fragments.insert(id, at) {
            self.usage.entry(old.volume).or_default().live -= old.record_bytes();
        }
    }

    /// Removes a fragment if it is still at this location, and returns whether it was.
    fn remove_at(&mut self, id: FragmentId, at: Location) -> bool {
        let is_there = self.fragments.get(&id) == Some(&at);
        if is_there {
            self.fragments.remove(&id);
            self.usage.entry(at.volume).or_default().live -= at.record_bytes();
        }
        is_there
    }

    fn claim(&mut self, blob: BlobId) {
        if let Some(claimed) = &mut self.claimed {
            claimed.insert(blob);
        }
    }
}

/// Whether a failed read counts against the record. A shortage passes, and the inspection finds
/// missing files.
fn concerns_record(error: &io::Error) -> bool {
    error.kind() != io::ErrorKind::NotFound && !is_shortage(error)
}

fn last_of(blob: BlobId) -> FragmentId {
    FragmentId { blob, slot: u8::MAX, chunk: u32::MAX }
}
