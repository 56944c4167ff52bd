//! The budget of disk space for the tables.
//!
//! Deleting rows needs space before it frees any: their tombstones must be flushed, and a merge
//! writes its new files before it deletes the old ones. Two margins make sure that this space
//! exists.
//!
//! - The *headroom* is free space. The disk counts as full when less than this is free, so that
//!   merges can still run while the writes that were already accepted arrive.
//! - The *reserve* is a file, so no other program can take its space. On a full disk it shrinks to
//!   lend space to flushes and merges. It must regain its size before clients may write new data.
//!
//! Every byte of a file counts as used, even if only a reader still keeps the file. The unpublished
//! output of a running change counts as free, since the change is about to release at least as
//! much.

use super::planner::Sizes;
use super::{Store, TablesError};
use crate::disk::Room;
use std::sync::atomic::Ordering;

/// The headroom is half the size of the tables, up to this.
const HEADROOM_BYTES_MAX: u64 = 768 << 20;
/// The reserve grows in steps of at most this size.
const STEP_BYTES: u64 = 4 << 20;

/// The space of a store's disk, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Space {
    pub free: u64,
    pub headroom: u64,
    /// The size that the reserve has, and the size that it should have.
    pub reserve: u64,
    pub reserve_wanted: u64,
}

impl Space {
    /// The free space that would remain after refilling the reserve; `None` if that does not fit.
    fn free_beside_reserve(self) -> Option<u64> {
        self.free.saturating_add(self.reserve).checked_sub(self.reserve_wanted)
    }

    /// How many bytes of new data fit before the disk counts as full.
    pub fn spare(self) -> u64 {
        self.free_beside_reserve().unwrap_or(0).saturating_sub(self.headroom)
    }

    pub fn has_headroom(self) -> bool {
        self.free_beside_reserve().is_some_and(|free| free >= self.headroom)
    }

    /// The [`Room`] that is reported to the node while the disk is full.
    pub fn room_when_full(self) -> Room {
        match self.free_beside_reserve().is_some_and(|free| free >= self.headroom / 2) {
            true => Room::Headroom,
            false => Room::Reserve,
        }
    }
}

impl Store {
    pub(super) fn space(&self) -> Space {
        let bytes = self.newest().1.bytes();
        let unpublished = self.counters.unpublished_bytes.load(Ordering::Relaxed);
        let for_a_merge = Sizes::of(self.options.file_bytes_max, bytes).smallest_merge;
        Space {
            free: self.medium.free_bytes().saturating_add(unpublished),
            headroom: (bytes / 2).min(HEADROOM_BYTES_MAX),
            reserve: self.medium.reserve_bytes(),
            reserve_wanted: match self.options.reserve_bytes {
                0 => 0,
                for_a_flush => for_a_flush.max(for_a_merge),
            },
        }
    }

    /// Shrinks the reserve by up to `bytes`, and returns how many bytes that freed.
    pub(super) fn lend(&self, bytes: u64) -> Result<u64, TablesError> {
        let held = self.medium.reserve_bytes();
        let lent = bytes.min(held);
        if lent > 0 {
            self.medium.resize_reserve(held - lent)?;
        }
        Ok(lent)
    }

    /// Resizes the reserve by one step, and returns whether it has reached its wanted size.
    pub(super) fn refill(&self) -> Result<bool, TablesError> {
        let Space { reserve, reserve_wanted, .. } = self.space();
        let step = STEP_BYTES.min(reserve_wanted.div_ceil(4));
        // The wanted size follows that of the tables, which fluctuates. So a small excess is left
        // alone.
        if reserve < reserve_wanted || reserve > reserve_wanted + reserve_wanted / 2 {
            self.medium.resize_reserve((reserve + step).min(reserve_wanted))?;
        }
        Ok(self.medium.reserve_bytes() >= reserve_wanted)
    }
}
