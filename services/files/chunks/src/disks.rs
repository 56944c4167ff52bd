//! The fragments of one node, on all its disks.
//!
//! Rows name only nodes, so a fragment may be on any disk, and moves between them without a
//! transaction. A disk that has failed takes no writes, and its fragments count as missing, so
//! repair stores them again. It is still read for as long as it can be listed.
//!
//! Reads and writes may come from any thread. Everything else that changes something, which is the
//! inspection, sweeps, compaction and moves, must come from one task.

mod balance;

use crate::blob::{BlobId, Fragment, FragmentId};
use crate::disk::Disk;
use crate::generation::Generations;
use crate::label::{LABEL_FILE, Labelled};
use crate::locked;
use crate::message::DiskStatus;
use crate::store::Options;
use crate::volume::VolumeId;
use crate::volumes::Volumes;
use base::Random;
use bytes::Bytes;
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};

/// A file that is written to find out whether a disk works.
const PROBE_FILE: &str = "probe";

/// One of a node's disks, as its configuration names it.
#[derive(Clone)]
pub struct DiskOptions {
    /// What logs and the status call it.
    pub name: String,
    /// Its files.
    pub disk: Arc<dyn Disk>,
    /// Whether it must have a [label](crate::LABEL_FILE), as all but the data directory must.
    pub is_labelled: bool,
    /// Whether its fragments are to move to the other disks.
    pub is_draining: bool,
}

/// All disks of a node.
pub struct Disks {
    configured: Vec<DiskOptions>,
    /// The name of this node in labels.
    owner: String,
    pub generations: Generations,
    options: Options,
    /// One for each of `configured`. A lookup holds the lock while it asks all disks, and a move
    /// while it forgets the original, so no lookup misses a fragment that is moving.
    states: Mutex<Vec<State>>,
    /// The locks on the labels of the disks that are open.
    locks: Mutex<BTreeMap<usize, File>>,
    random: Mutex<Random>,
    /// How often a disk has failed, or a disk or fragments have returned.
    changes: AtomicU64,
    /// The damage that was found in volumes that have been closed since.
    past_damage: AtomicU64,
    /// Whether a disk has been opened since duplicates were last looked for.
    may_have_duplicates: AtomicBool,
    /// Whether moves may have left garbage that ordinary compaction would keep.
    has_leftovers: AtomicBool,
    /// The volume that is being moved to another disk, which compaction leaves alone.
    moving: Mutex<Option<VolumeId>>,
}

#[derive(Clone, Default)]
struct State {
    /// Only a disk with a fault has none.
    volumes: Option<Arc<Volumes>>,
    label: Option<String>,
    fault: Option<String>,
    /// Whether it has had an error since its last inspection.
    is_suspect: bool,
    /// Whether it has had no write since it last got a generation.
    is_unchanged: bool,
}

impl Disks {
    /// Reads the indexes of all disks that work.
    pub fn open(
        configured: Vec<DiskOptions>,
        (owner, generations): (String, Generations),
        options: Options,
        seed: u64,
    ) -> Disks {
        let disks = Disks {
            states: Mutex::new(vec![State::default(); configured.len()]),
            configured,
            owner,
            generations,
            options,
            locks: Mutex::default(),
            random: Mutex::new(Random::new(seed)),
            changes: 0.into(),
            past_damage: 0.into(),
            may_have_duplicates: false.into(),
            has_leftovers: false.into(),
            moving: Mutex::default(),
        };
        (0..disks.configured.len()).for_each(|disk| disks.reopen(disk, false));
        disks
    }

    /// Stores a fragment durably, on the first disk that takes it. The chance of a disk to be asked
    /// first is in proportion to its free space.
    pub fn put(&self, fragment: &Fragment) -> io::Result<()> {
        let mut candidates = Vec::new();
        for (disk, volumes) in self.working() {
            let room = self.room(disk, &volumes);
            if room >= (fragment.bytes.len() as u64).max(1) {
                // The least of such exponential variables is chosen with those chances.
                let uniform =
                    ((locked(&self.random).u64() >> 11) + 1) as f64 / (1_u64 << 53) as f64;
                let draw = (-uniform.ln() / room as f64).abs().to_bits();
                let rank = (locked(&self.states)[disk].is_suspect, !volumes.has(fragment.id), draw);
                candidates.push((rank, disk, volumes));
            }
        }
        candidates.sort_by_key(|(rank, ..)| *rank);
        let mut result = Err(io::ErrorKind::StorageFull.into());
        for (_, disk, volumes) in candidates {
            result = self.put_on(disk, &volumes, fragment);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    /// Reads and verifies a fragment.
    pub fn get(&self, id: FragmentId) -> io::Result<Option<Fragment>> {
        let (mut failed, mut result) = (Vec::new(), Ok(None));
        loop {
            let Some((disk, volumes)) = self.disk_of(id, &failed) else { return result };
            match volumes.get(id) {
                Ok(Some(fragment)) => return Ok(Some(fragment)),
                // It was damaged or has moved, and this disk no longer lists it.
                Ok(None) => {}
                Err(error) => {
                    locked(&self.states)[disk].is_suspect = true;
                    failed.push(disk);
                    result = Err(error);
                }
            }
        }
    }

    /// Reads a fragment's record without verifying its bytes. After a failure, [`Disks::get`] finds
    /// the cause and acts on it.
    pub fn unverified_record(&self, id: FragmentId) -> Option<Bytes> {
        self.disk_of(id, &[])?.1.unverified_record(id)
    }

    /// The chunks below `chunks` whose fragment of this slot is on no disk that works.
    pub fn missing(&self, blob: BlobId, slot: u8, chunks: u32) -> Vec<u32> {
        let states = locked(&self.states);
        let is_here = |id| states.iter().filter_map(State::working).any(|it| it.has(id));
        (0..chunks).filter(|&chunk| !is_here(FragmentId { blob, slot, chunk })).collect()
    }

    /// For each chunk below that of `end`, whether its fragment is on a disk that can be read.
    pub fn present(&self, end: FragmentId) -> Vec<bool> {
        let states = locked(&self.states);
        let is_here = |id| states.iter().flat_map(|it| &it.volumes).any(|it| it.has(id));
        (0..end.chunk).map(|chunk| is_here(FragmentId { chunk, ..end })).collect()
    }

    /// Protects a blob from a sweep that has already read its row.
    pub fn claim(&self, blob: BlobId) {
        self.working().iter().for_each(|(_, volumes)| volumes.claim(blob));
    }

    /// The disks that have no fault, by their numbers.
    pub fn working(&self) -> Vec<(usize, Arc<Volumes>)> {
        let states = locked(&self.states);
        let all = states.iter().enumerate();
        all.filter_map(|(disk, state)| Some((disk, Arc::clone(state.working()?)))).collect()
    }

    /// The added disks that were opened or written since the last call, by their labels.
    pub fn take_changed(&self) -> Vec<(String, Arc<Volumes>)> {
        let take = |state: &mut State| {
            let changed = (state.label.clone()?, Arc::clone(state.working()?));
            (!std::mem::replace(&mut state.is_unchanged, true)).then_some(changed)
        };
        locked(&self.states).iter_mut().filter_map(take).collect()
    }

    /// Has [`Disks::take_changed`] return a disk again, and has it inspected after an error.
    pub fn note_changed(&self, label: &str, had_error: bool) {
        let mut states = locked(&self.states);
        for state in states.iter_mut().filter(|it| it.label.as_deref() == Some(label)) {
            state.is_unchanged = false;
            state.is_suspect |= had_error;
        }
    }

    /// Finds the volumes that have vanished, and the disks that have failed or returned. Returns
    /// whether any disk has, or any fragment that could not be read is back.
    pub fn inspect(&self) -> bool {
        let (before, damaged) = (self.changes.load(SeqCst), self.damaged());
        for disk in 0..self.configured.len() {
            let state = locked(&self.states)[disk].clone();
            let Some(volumes) = state.volumes else {
                self.reopen(disk, true);
                continue;
            };
            match (volumes.find_vanished(), state.fault) {
                (Err(error), _) if is_shortage(&error) => {}
                (Err(error), _) => self.set(disk, State::failed(&error)),
                (Ok(()), Some(_)) if self.probe(volumes.disk()).is_ok() => self.reopen(disk, true),
                (Ok(()), None) if state.is_suspect => match self.probe(volumes.disk()) {
                    Ok(()) => locked(&self.states)[disk].is_suspect = false,
                    Err(error) => {
                        let (volumes, label) = (Some(volumes), state.label);
                        self.set(disk, State { volumes, label, ..State::failed(&error) });
                    }
                },
                (Ok(()), _) => {}
            }
        }
        if self.damaged() != damaged {
            self.working().iter().for_each(|(_, volumes)| volumes.reread_settling());
        }
        self.retry_unreadable();
        self.changes.load(SeqCst) != before
    }

    fn retry_unreadable(&self) {
        let working = self.working();
        let is_replaced = |id| working.iter().any(|(_, it)| matches!(it.get(id), Ok(Some(_))));
        let states = locked(&self.states).clone();
        for volumes in states.iter().flat_map(|state| &state.volumes) {
            if volumes.retry_unreadable(is_replaced) {
                self.may_have_duplicates.store(true, SeqCst);
                self.changes.fetch_add(1, SeqCst);
            }
        }
    }

    /// The state of each disk.
    pub fn statuses(&self) -> Vec<DiskStatus> {
        let states = locked(&self.states).clone();
        let describe = |(disk, state): (usize, &State)| {
            let DiskOptions { name, is_draining, .. } = self.configured[disk].clone();
            let fault = state.fault.clone();
            let status = DiskStatus { name, is_draining, fault, ..DiskStatus::default() };
            let Some(volumes) = state.working() else { return status };
            let (usage, (free, disk_bytes)) = (volumes.usage(), self.space(disk, volumes));
            let free_bytes = if is_draining { 0 } else { free };
            let (volume_bytes, live_bytes) = (usage.size, usage.live);
            if is_draining && live_bytes == 0 && volumes.has_unreadable() {
                // It must not look drained.
                let fault = Some("it still has fragments that cannot be read".into());
                return DiskStatus { fault, ..status };
            }
            DiskStatus { free_bytes, disk_bytes, volume_bytes, live_bytes, ..status }
        };
        states.iter().enumerate().map(describe).collect()
    }

    /// Whether the first disk, which also holds the node's rows, has more room than the reserve.
    pub fn has_room_for_rows(&self) -> bool {
        self.configured[0].disk.space().is_ok_and(|(free, _)| free > self.options.reserve_bytes)
    }

    /// How many disks have a fault.
    pub fn failed(&self) -> u64 {
        locked(&self.states).iter().filter(|state| state.fault.is_some()).count() as u64
    }

    /// How many damaged fragments have been found since the start.
    pub fn damaged(&self) -> u64 {
        let states = locked(&self.states);
        let open = states.iter().flat_map(|state| &state.volumes).map(|it| it.damaged());
        self.past_damage.load(SeqCst) + open.sum::<u64>()
    }

    /// A number that grows whenever repair may have something new to do here.
    pub fn events(&self) -> u64 {
        self.damaged() + self.changes.load(SeqCst)
    }

    /// The best disk that has a fragment, apart from those that have `failed` to read it.
    fn disk_of(&self, id: FragmentId, failed: &[usize]) -> Option<(usize, Arc<Volumes>)> {
        let states = locked(&self.states);
        let others = states.iter().enumerate().filter(|(disk, _)| !failed.contains(disk));
        let disks = others.filter(|(_, it)| it.volumes.as_ref().is_some_and(|v| v.has(id)));
        let (disk, state) = disks.min_by_key(|(_, state)| state.fault.is_some())?;
        Some((disk, state.volumes.clone()?))
    }

    fn put_on(&self, disk: usize, volumes: &Arc<Volumes>, fragment: &Fragment) -> io::Result<()> {
        let result = volumes.put(fragment);
        let state = &mut locked(&self.states)[disk];
        state.is_suspect |= result.is_err();
        state.is_unchanged = false;
        // If the disk was opened again meanwhile, its new index may lack the fragment.
        let is_current = state.working().is_some_and(|current| Arc::ptr_eq(current, volumes));
        result.and(is_current.then_some(()).ok_or(io::Error::other("the disk has failed")))
    }

    /// How many more bytes a disk takes.
    fn room(&self, disk: usize, volumes: &Volumes) -> u64 {
        if self.configured[disk].is_draining { 0 } else { self.space(disk, volumes).0 }
    }

    /// The free bytes beyond the reserve, and all bytes.
    fn space(&self, disk: usize, volumes: &Volumes) -> (u64, u64) {
        let space = volumes.disk().space();
        locked(&self.states)[disk].is_suspect |= space.is_err();
        let (free, total) = space.unwrap_or_default();
        (free.saturating_sub(self.options.reserve_bytes), total)
    }

    /// Reads a disk's files again. After a fault, it must also prove that it takes writes.
    fn reopen(&self, disk: usize, after_fault: bool) {
        let open = || {
            let DiskOptions { disk: files, is_labelled, .. } = self.configured[disk].clone();
            let seed = locked(&self.random).u64();
            let files = Arc::new(match is_labelled {
                true => Labelled::open(files, &self.owner, self.generations.clone(), seed)?,
                false => Labelled::without_label(files),
            });
            let label = files.label.clone();
            if is_labelled {
                let states = locked(&self.states);
                let twin = (0..states.len()).find(|it| *it != disk && states[*it].label == label);
                if let Some(twin) = twin {
                    let name = &self.configured[twin].name;
                    return Err(io::Error::other(format!("it has the same label as {name}")));
                }
                let mut locks = locked(&self.locks);
                locks.remove(&disk);
                locks.extend(self.configured[disk].disk.lock(LABEL_FILE)?.map(|it| (disk, it)));
            }
            let probed = if after_fault { self.probe(&*files) } else { Ok(()) };
            let volumes = Volumes::open(files, self.options.volume_bytes, seed)?;
            if after_fault {
                volumes.postpone_compaction();
            }
            let probed = probed.and(volumes.sync_error().map(io::Error::other).map_or(Ok(()), Err));
            let state = probed.map_or_else(|error| State::failed(&error), |()| State::default());
            Ok(State { volumes: Some(Arc::new(volumes)), label, ..state })
        };
        let state = open().unwrap_or_else(|error| State::failed(&error));
        self.may_have_duplicates.fetch_or(state.fault.is_none(), SeqCst);
        self.set(disk, state);
    }

    fn set(&self, disk: usize, new: State) {
        assert!(new.volumes.is_some() || new.fault.is_some(), "a disk is closed without a fault");
        if new.volumes.is_none() {
            locked(&self.locks).remove(&disk);
        }
        let (mut states, name) = (locked(&self.states), &self.configured[disk].name);
        let is_unique = |label| states.iter().filter(|it| it.label.as_ref() == Some(label)).count();
        let own = usize::from(states[disk].label == new.label);
        assert!(new.label.as_ref().is_none_or(|it| is_unique(it) == own), "{name} is open twice");
        let old = std::mem::replace(&mut states[disk], new.clone());
        let is_kept = |old: &Arc<Volumes>| new.volumes.iter().any(|new| Arc::ptr_eq(old, new));
        let closed = old.volumes.iter().filter(|volumes| !is_kept(volumes));
        self.past_damage.fetch_add(closed.map(|volumes| volumes.damaged()).sum(), SeqCst);
        if (old.fault.is_some(), old.volumes.is_some())
            != (new.fault.is_some(), new.volumes.is_some())
        {
            self.changes.fetch_add(1, SeqCst);
        }
        match &new.fault {
            _ if new.fault == old.fault => {}
            Some(error) => tracing::error!(disk = name, error, "a disk for files cannot be used"),
            None => tracing::info!(disk = name, "a disk for files is in use"),
        }
    }

    /// Fails unless a disk stores a small file, or only lacks the space for it.
    fn probe(&self, disk: &dyn Disk) -> io::Result<()> {
        let bytes = locked(&self.random).u64().to_le_bytes();
        let probe = || {
            disk.space()?;
            disk.remove(PROBE_FILE)?;
            let file = disk.append_to(PROBE_FILE)?;
            file.append(&bytes).and_then(|()| file.sync())?;
            let is_same = disk.read(PROBE_FILE, 0, bytes.len())? == bytes;
            is_same
                .then_some(())
                .ok_or(io::Error::other("it returns other bytes than it was given"))
        };
        match probe().and(disk.remove(PROBE_FILE)) {
            Err(error) if is_shortage(&error) => Ok(()),
            result => result,
        }
    }
}

impl State {
    fn failed(error: &io::Error) -> State {
        State { fault: Some(error.to_string()), ..State::default() }
    }

    fn working(&self) -> Option<&Arc<Volumes>> {
        self.volumes.as_ref().filter(|_| self.fault.is_none())
    }
}

/// Whether an error says that space, memory or descriptors are used up, and not that a disk is bad.
pub fn is_shortage(error: &io::Error) -> bool {
    let shortages = [Errno::NOSPC, Errno::DQUOT, Errno::NOMEM, Errno::MFILE, Errno::NFILE];
    Errno::from_io_error(error).is_some_and(|errno| shortages.contains(&errno))
}
