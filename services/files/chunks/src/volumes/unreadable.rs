//! What becomes of records and volumes that cannot be read.
//!
//! No failed read proves that bytes are gone, since the disk may only be away. Such a record is
//! therefore set aside. It counts as missing, so that repair replaces it, but its volume is not
//! removed until it can be read again, the node has an intact copy, or a sweep finds it unwanted.

use super::{Index, Volumes};
use crate::blob::FragmentId;
use crate::locked;
use crate::volume::{self, Location, VolumeId};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::Ordering::SeqCst;

/// The most inspections from one try to the next. Reading a bad sector can take seconds.
const ROUNDS_MAX: u64 = 64;

impl Volumes {
    /// Sets aside the fragments whose volume is gone or has become too short, and notes the volumes
    /// that have appeared or grown. It must not run at the same time as compaction.
    pub fn find_vanished(&self) -> io::Result<()> {
        // Sizes are counted after the write, so a later listing shows at least as much.
        let expected = locked(&self.index).usage.clone();
        let files = BTreeMap::from_iter(self.disk.list()?);
        self.note_unread(&files);
        for (volume, usage) in expected {
            let size = files.get(&volume.file()).copied().unwrap_or(0);
            if size >= usage.size {
                continue;
            }
            let mut tail = locked(&self.tail);
            if tail.open.as_ref().is_some_and(|(open, _)| open.id == volume) {
                self.seal(&mut tail);
            }
            drop(tail);
            let mut lost = self.records_in(volume);
            lost.retain(|(_, at)| at.end() > size);
            let mut index = locked(&self.index);
            lost.retain(|(id, at)| index.set_aside(*id, *at));
            // A record that is indexed later is looked at next time.
            if !index.unsynced.contains_key(&volume) {
                index.usage.entry(volume).or_default().size = size;
            }
            if let (file, fragments @ 1..) = (volume.file(), lost.len() as u64) {
                self.damaged.fetch_add(fragments, SeqCst);
                tracing::warn!(file, fragments, "a volume is missing or cut short; repair follows");
            }
        }
        Ok(())
    }

    fn note_unread(&self, files: &BTreeMap<String, u64>) {
        // While the tail is locked, all that this node has written is counted in `usage`.
        let tail = locked(&self.tail);
        let open = tail.open.as_ref().map(|(volume, _)| volume.id);
        let mut index = locked(&self.index);
        for (name, size) in files {
            let Some(id) = VolumeId::of_file(name).filter(|id| Some(*id) != open) else { continue };
            if index.usage.get(&id).is_none_or(|usage| usage.size < *size) {
                index.unread.entry(id).or_default();
                index.settling.insert(id, 0);
            }
        }
        index.unread.retain(|id, _| files.contains_key(&id.file()));
    }

    /// Gives up the records that have been replaced, and reads others again, each less and less
    /// often. Returns whether any is back. It must not run beside a sweep or compaction.
    pub fn retry_unreadable(&self, is_replaced: impl Fn(FragmentId) -> bool) -> bool {
        let (records, volumes) = {
            let mut index = locked(&self.index);
            index.settle();
            (next_round(&mut index.aside), next_round(&mut index.unread))
        };
        let mut is_any_back = false;
        for ((id, at), is_due) in records {
            if is_replaced(id) {
                locked(&self.index).aside.remove(&(id, at));
            } else if is_due && matches!(volume::read(&*self.disk, at), Ok(Some(it)) if it.id == id)
            {
                is_any_back |= locked(&self.index).take_back(id, at);
            }
        }
        let files = LazyCell::new(|| BTreeMap::from_iter(self.disk.list().unwrap_or_default()));
        for (id, _) in volumes.into_iter().filter(|(_, is_due)| *is_due) {
            is_any_back |= self.open_late(id, &files);
        }
        is_any_back
    }

    /// Keeps all volumes for a while, since any may be a copy in progress that has yet to grow.
    pub fn postpone_compaction(&self) {
        locked(&self.index).rounds_postponed = ROUNDS_MAX;
    }

    /// Has the volumes that were copied in read again soon, as their originals may be gone.
    pub fn reread_settling(&self) {
        let mut index = locked(&self.index);
        for id in Vec::from_iter(index.settling.keys().copied()) {
            index.reread(id);
        }
    }

    /// Whether it keeps bytes that cannot be read, and may be the only copy.
    pub fn has_unreadable(&self) -> bool {
        let index = locked(&self.index);
        !index.aside.is_empty() || !index.unread.is_empty()
    }
}

impl Index {
    /// Sets a fragment aside if it is still at this location, and returns whether it was.
    pub(super) fn set_aside(&mut self, id: FragmentId, at: Location) -> bool {
        let is_there = self.remove_at(id, at);
        self.aside.extend(is_there.then_some(((id, at), 0)));
        is_there
    }

    /// The volumes that must stay because of records that are set aside, or unread or coming bytes.
    pub(super) fn kept_volumes(&self) -> BTreeSet<VolumeId> {
        let pending = self.unread.keys().chain(self.settling.keys()).copied();
        self.aside.keys().map(|(_, at)| at.volume).chain(pending).collect()
    }

    /// Has the volumes that have stopped growing read again as a whole. Their records may have been
    /// forgotten as duplicates of an original that has been removed since.
    fn settle(&mut self) {
        next_round(&mut self.settling);
        self.rounds_postponed = self.rounds_postponed.saturating_sub(1);
        let settled = self.settling.extract_if(.., |_, rounds| *rounds >= ROUNDS_MAX);
        for (id, _) in Vec::from_iter(settled) {
            self.reread(id);
        }
    }

    fn reread(&mut self, id: VolumeId) {
        self.gaps.remove(&id);
        self.unread.insert(id, 0);
    }

    /// Uses a record again, unless another has taken its place. Returns whether it does.
    fn take_back(&mut self, id: FragmentId, at: Location) -> bool {
        let is_wanted = !self.fragments.contains_key(&id) && self.aside.remove(&(id, at)).is_some();
        if is_wanted {
            self.insert(id, at);
            let usage = self.usage.entry(at.volume).or_default();
            usage.size = usage.size.max(at.end());
        }
        is_wanted
    }
}

/// Counts an inspection for each entry, and returns them with whether it is time for another try.
fn next_round<K: Copy>(entries: &mut BTreeMap<K, u64>) -> Vec<(K, bool)> {
    let count = |(key, rounds): (&K, &mut u64)| {
        *rounds += 1;
        (*key, rounds.is_power_of_two() || rounds.is_multiple_of(ROUNDS_MAX))
    };
    entries.iter_mut().map(count).collect()
}
