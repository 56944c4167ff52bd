//! How much of the binlog the disks can hold.

use kit::usage::DiskSpace;
use std::time::Duration;

/// How long the nodes get to free the space of dropped transactions, before more are dropped instead.
const SETTLE: Duration = Duration::from_secs(60);

/// The room on the node that has the least. Sizes are in bytes of the binlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    pub node: u64,
    /// By how much the binlog may still grow. It is negative if the disk is about to be full.
    spare: i64,
    /// How much more than the shortage is dropped, so that the next cut is not due at once.
    slack: u64,
    /// A binlog of this size is not what fills the disk, so it is left alone.
    pub harmless: u64,
    /// Whether so many disks are so nearly full that writes are about to fail.
    pub is_critical: bool,
}

/// Remembers the cuts whose space is not free yet, since that takes a flush and a merge.
#[derive(Debug, Default)]
pub struct Cuts {
    pending: u64,
    since: Duration,
    last_shortage: u64,
    /// The offset at which the binlog ended at that time.
    last_end: u64,
}

impl Room {
    /// `disks` has the space of the nodes that have answered, out of so many `members`.
    pub fn of(disks: &[(u64, DiskSpace)], members: usize) -> Option<Room> {
        let spare = |disk: &DiskSpace| disk.free as i64 - floor(disk) as i64;
        let (node, fullest) = disks.iter().min_by_key(|(_, disk)| spare(disk))?;
        // With three replicas, each node of a large cluster has only a part of the binlog.
        let spread = members.max(3) as i64;
        // The cluster goes on without one node, unless there are no others.
        let critical = disks.iter().filter(|(_, disk)| disk.free < floor(disk) / 4 * 3).count();
        let has_no_spare_node = members < 3 || disks.len() < members;
        Some(Room {
            node: *node,
            spare: spare(fullest).saturating_mul(spread) / 3,
            slack: floor(fullest) / 16,
            harmless: fullest.size / 100,
            is_critical: critical > usize::from(!has_no_spare_node),
        })
    }

    /// The size from which on a binlog that has so many bytes now is shortened.
    pub fn capacity(&self, bytes: u64) -> u64 {
        bytes.saturating_add_signed(self.spare).max(self.harmless)
    }
}

/// A disk with less free space is about to be full. A node refuses writes below 768 MiB, or below half
/// the size of its tables, which is less than a third of a small disk.
fn floor(disk: &DiskSpace) -> u64 {
    (disk.size / 20).clamp(3 << 29, 8 << 30).min(disk.size / 2)
}

impl Cuts {
    /// How many more bytes must go, now that the binlog ends at an offset.
    pub fn due(&mut self, room: &Room, end: u64, now: Duration) -> u64 {
        let shortage = room.spare.min(0).unsigned_abs();
        // New transactions take freed space at once, so the shortage alone would not show it.
        let freed =
            (self.last_shortage + end.saturating_sub(self.last_end)).saturating_sub(shortage);
        (self.last_shortage, self.last_end) = (shortage, end);
        self.pending = self.pending.saturating_sub(freed);
        if shortage == 0 || self.pending == 0 || now >= self.since + SETTLE {
            (self.pending, self.since) = (0, now);
        }
        if shortage > self.pending { shortage + room.slack - self.pending } else { 0 }
    }

    /// Notes that so many have gone.
    pub fn note(&mut self, bytes: u64) {
        self.pending += bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Three disks of 20 GiB, or as many of them as answer, with so many MiB free.
    fn room(free: &[u64]) -> Room {
        let disk = |free: &u64| DiskSpace { free: free * MIB, size: 20 << 30 };
        Room::of(&Vec::from_iter((1..).zip(free.iter().map(disk))), 3).unwrap()
    }

    #[test]
    fn only_disks_that_would_cost_a_quorum_are_critical() {
        assert_eq!((room(&[9_000, 1_000, 9_000]).node, room(&[2_000; 3]).spare), (2, 464 << 20));
        assert!(!room(&[9_000, 1_000, 9_000]).is_critical && !room(&[1_400; 3]).is_critical);
        assert!(room(&[9_000, 1_000, 1_000]).is_critical && room(&[9_000, 1_000]).is_critical);
        assert_eq!(room(&[0; 3]).capacity(300 * MIB), (20 << 30) / 100);
    }

    #[test]
    fn a_shortage_is_answered_once_while_its_space_is_being_freed() {
        let mut cuts = Cuts::default();
        let mut cut = |free, end: u64, seconds| {
            let bytes = cuts.due(&room(&[free; 3]), end * MIB, Duration::from_secs(seconds));
            cuts.note(bytes);
            bytes / MIB
        };
        assert_eq!([cut(1_536, 0, 0), cut(1_500, 36, 5), cut(1_500, 36, 10)], [0, 36 + 96, 0]);
        // Writes go on, and then the space stays in use for a minute.
        let later = [cut(1_300, 236, 15), cut(1_300, 236, 20), cut(1_300, 236, 65)];
        assert_eq!(later, [200, 0, 236 + 96]);
        // The space is freed, and new transactions take it.
        assert_eq!(cut(1_300, 536, 70), 300);
        assert_eq!([cut(1_700, 536, 75), cut(1_530, 706, 80)], [0, 6 + 96]);
    }
}
