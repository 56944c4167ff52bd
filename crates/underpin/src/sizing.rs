//! The sizes of a node's caches, derived from the memory that it may use.

use std::path::Path;

const MIB: u64 = 1 << 20;
/// What is assumed where the system does not tell.
const UNKNOWN_BYTES: u64 = 512 * MIB;

/// Sizes in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// Of the row cache.
    pub row_cache: u64,
    /// Of the block cache.
    pub block_cache: u64,
    /// Of a memtable.
    pub memtable: u64,
}

impl Sizes {
    /// For a node with this much memory. Most of it is left to the system's page cache, which holds
    /// the tables, topics and files.
    pub fn of(memory: u64) -> Sizes {
        Sizes {
            row_cache: memory / 8,
            block_cache: (memory / 16).min(512 * MIB),
            // The disk keeps as much in reserve.
            memtable: (memory / 128).clamp(32 * MIB, 128 * MIB),
        }
    }
}

/// The machine's memory, or the limit of this process's control group if that is lower.
pub fn available_bytes() -> u64 {
    available_in(&|path| std::fs::read_to_string(path).ok())
}

fn available_in(read: &dyn Fn(&Path) -> Option<String>) -> u64 {
    let machine = read(Path::new("/proc/meminfo")).and_then(|text| {
        let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        Some(total.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
    });
    let mut least = machine.unwrap_or(UNKNOWN_BYTES);
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let (root, file, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        // The limit of any enclosing group applies too. A container sees its own group as the root.
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        let limits = groups.filter_map(|group| read(&Path::new(root).join(group).join(file)));
        least = limits.filter_map(|limit| limit.trim().parse().ok()).fold(least, u64::min);
    }
    least
}

#[cfg(test)]
mod tests {
    use super::*;

    fn available(files: &[(&str, &str)]) -> u64 {
        let machine = [("/proc/meminfo", "MemTotal:        8388608 kB\nMemFree: 1 kB\n")];
        let all = || files.iter().chain(&machine);
        available_in(&|path| all().find(|it| Path::new(it.0) == path).map(|it| it.1.into())) / MIB
    }

    #[test]
    fn the_lowest_limit_counts() {
        assert_eq!(available(&[]), 8192);
        let service = ("/proc/self/cgroup", "0::/system.slice/underpin.service\n");
        let own = ("/sys/fs/cgroup/system.slice/underpin.service/memory.max", "max\n");
        assert_eq!(available(&[service, own]), 8192);
        let slice = ("/sys/fs/cgroup/system.slice/memory.max", "1073741824\n");
        assert_eq!(available(&[service, own, slice]), 1024);
        let container = ("/proc/self/cgroup", "5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n");
        let limit = "/sys/fs/cgroup/memory/memory.limit_in_bytes";
        assert_eq!(available(&[container, (limit, "268435456\n")]), 256);
        assert_eq!(available(&[container, (limit, "9223372036854771712\n")]), 8192);
        assert_eq!(available_in(&|_| None), UNKNOWN_BYTES);
    }
}
