//! What a node's use of its machine means for placement.
//!
//! The disk's size decides how many bytes a node holds. A node that is short of processor time, memory
//! or disk space is given no further replicas, as long as enough others are not.
//!
//! A node's share of the leaders' load follows its processor time by additive increase and
//! multiplicative decrease. It drops quickly while the node is overloaded and another one has time to
//! spare, and recovers slowly. When all nodes are busy nothing changes, since moving would not help.

/// The share of a node that is not overloaded.
pub const FULL_SHARE: u64 = 100;
const LEAST_SHARE: u64 = 10;

/// A node is overloaded from this percentage of processor time on, and has time to spare below that.
const CPU_HIGH: u64 = 85;
const CPU_LOW: u64 = 60;
/// A node is short of memory from this percentage on.
const MEMORY_HIGH: u64 = 90;
/// A node is short of disk space below a twentieth of its disk, or below this many bytes if that is less.
const DISK_FREE_LOW: u64 = 1 << 30;

/// How much of its machine a node uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The percentage of the last few seconds in which the node's thread ran.
    pub cpu_percent: u64,
    /// The memory that its process uses, in percent of what it may use.
    pub memory_percent: u64,
    /// The size of its disk, or the part of it that is configured for this node.
    pub disk_bytes: u64,
    /// The free space on that disk.
    pub disk_free_bytes: u64,
}

impl Usage {
    /// Whether the node should not be given more replicas.
    pub fn is_strained(&self) -> bool {
        self.cpu_percent >= CPU_HIGH
            || self.memory_percent >= MEMORY_HIGH
            || self.disk_free_bytes < DISK_FREE_LOW.min(self.disk_bytes / 20)
    }

    /// The node's next share of the leaders' load, given its present one and the other nodes.
    pub fn next_share<'a>(&self, share: u64, mut others: impl Iterator<Item = &'a Usage>) -> u64 {
        if self.cpu_percent < CPU_LOW {
            (share + 2).min(FULL_SHARE)
        } else if self.cpu_percent >= CPU_HIGH && others.any(|it| it.cpu_percent < CPU_LOW) {
            (share * 3 / 4).max(LEAST_SHARE)
        } else {
            share
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(cpu_percent: u64) -> Usage {
        Usage { cpu_percent, memory_percent: 10, disk_bytes: 100 << 30, disk_free_bytes: 2 << 30 }
    }

    #[test]
    fn a_share_drops_only_while_another_node_has_time_and_rests_between_the_thresholds() {
        assert_eq!(at(95).next_share(100, [at(90), at(30)].iter()), 75);
        assert_eq!(at(95).next_share(100, [at(90), at(70)].iter()), 100);
        assert_eq!(at(70).next_share(75, [at(30)].iter()), 75);
        assert_eq!(at(40).next_share(75, [at(30)].iter()), 77);
        assert_eq!(at(40).next_share(100, [].iter()), 100);
    }

    #[test]
    fn any_scarce_resource_strains_a_node() {
        assert!(!at(50).is_strained() && at(90).is_strained());
        assert!(Usage { memory_percent: 95, ..at(50) }.is_strained());
        assert!(Usage { disk_free_bytes: 500 << 20, ..at(50) }.is_strained());
    }
}
