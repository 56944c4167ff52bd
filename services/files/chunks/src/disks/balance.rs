//! Moves fragments between the disks of a node, and returns the space that moves leave behind.
//!
//! A fragment is synced on its new disk before the old one forgets it. Forgetting is not durable,
//! so after a restart both have it, until one of them forgets it again.

use super::Disks;
use crate::blob::FragmentId;
use crate::locked;
use crate::placement::Load;
use crate::volumes::{Garbage, Volumes};
use std::io;
use std::sync::atomic::Ordering::SeqCst;

/// The room that each disk keeps for a compaction.
const RESERVE_BYTES: u64 = 64 << 20;
/// What moving a small fragment counts as, because it needs a sync of its own.
const MOVE_BYTES_MIN: u64 = 128 << 10;

impl Disks {
    /// Moves about `budget` bytes from a draining or the fullest disk to the emptiest one. Returns
    /// how much of a budget that took, which is zero if the disks are balanced.
    pub fn rebalance(&self, budget: u64) -> io::Result<u64> {
        let (disks, statuses) = (self.working(), self.statuses());
        let load = |disk: usize| Load::of(&statuses[disk]);
        let with_room = disks.iter().filter(|(disk, _)| statuses[*disk].free_bytes > 0);
        let target = with_room.min_by(|a, b| load(a.0).compare(load(b.0)));
        let used = disks.iter().filter(|(disk, _)| statuses[*disk].live_bytes > 0);
        let source = used.max_by(|a, b| load(a.0).compare(load(b.0)));
        *locked(&self.moving) = None;
        let (Some((from, source)), Some((to, target))) = (source, target) else { return Ok(0) };
        let (mut giver, mut taker, mut spent) = (load(*from), load(*to), 0);
        let is_worthwhile = from != to && giver.exceeds(taker);
        let Some(volume) = source.least_used().filter(|_| is_worthwhile) else { return Ok(0) };
        for (id, at) in source.records_in(volume) {
            let bytes = at.record_bytes();
            if spent >= budget || bytes > self.room(*to, target) || !giver.give(&mut taker, bytes) {
                break;
            }
            spent += bytes.max(MOVE_BYTES_MIN);
            let Some(fragment) = source.get(id)? else { continue };
            self.put_on(*to, target, &fragment)?;
            self.forget_duplicate(id, source, target);
            *locked(&self.moving) = Some(volume);
        }
        Ok(spent)
    }

    /// Keeps one intact copy of each fragment that several disks have.
    pub fn deduplicate(&self) {
        if !self.may_have_duplicates.swap(false, SeqCst) {
            return;
        }
        let mut disks = self.working();
        // Those that come later keep theirs, since fragments usually move to them.
        disks.sort_by_key(|(disk, _)| !self.configured[*disk].is_draining);
        for (at, (_, first)) in disks.iter().enumerate().take(disks.len().saturating_sub(1)) {
            let mut batch = first.fragments(None);
            while let Some(last) = batch.last().copied() {
                for id in batch {
                    let is_intact = |other: &Volumes| matches!(other.get(id), Ok(Some(_)));
                    if let Some((_, other)) = disks[at + 1..].iter().find(|it| is_intact(&it.1)) {
                        self.forget_duplicate(id, first, other);
                    }
                }
                batch = first.fragments(Some(last));
            }
        }
    }

    /// Notes that fragments have moved to other nodes.
    pub fn note_leftovers(&self) {
        self.has_leftovers.store(true, SeqCst);
    }

    /// Compacts one volume of each disk that has a wasteful one. Returns whether any had.
    pub fn compact(&self) -> io::Result<bool> {
        let (moving, mut any, mut result) = (*locked(&self.moving), false, Ok(false));
        for (disk, volumes) in self.working() {
            let copied = volumes.compact(Garbage::Much, moving);
            match copied.and_then(|it| Ok(it.is_some() || volumes.tend_reserve(RESERVE_BYTES)?)) {
                Ok(goes_on) => any |= goes_on,
                Err(error) => {
                    locked(&self.states)[disk].is_suspect = true;
                    result = Err(error);
                }
            }
        }
        if any { Ok(true) } else { result }
    }

    /// Compacts one volume in which moves have left some garbage. Returns how much of a budget that
    /// took, which is zero if there is none.
    pub fn compact_leftovers(&self) -> io::Result<u64> {
        if self.has_leftovers.load(SeqCst) {
            for (_, volumes) in self.working() {
                if let Some(copied) = volumes.compact(Garbage::Some, None)? {
                    return Ok(copied.max(MOVE_BYTES_MIN));
                }
            }
            self.has_leftovers.store(false, SeqCst);
        }
        Ok(0)
    }

    fn forget_duplicate(&self, id: FragmentId, original: &Volumes, other: &Volumes) {
        assert!(!std::ptr::eq(original, other), "a fragment moves to its own disk");
        let states = locked(&self.states);
        let works =
            states.iter().filter_map(|it| it.working()).any(|it| std::ptr::eq(&**it, other));
        assert!(works, "a fragment is left to a disk that has failed");
        // A read may have found the other copy damaged by now.
        if other.has(id) {
            original.forget(id);
            self.note_leftovers();
        }
    }
}
