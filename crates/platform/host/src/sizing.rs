//! The sizes of a node's caches and of its budget for requests, derived from the memory that it may use,
//! and the number of its I/O threads, derived from its cores.

use crate::Address;
use base::NodeId;
use std::collections::BTreeMap;
use std::path::Path;

const MIB: u64 = 1 << 20;
/// The setting from which the others are derived.
pub const MEMORY: &str = "storage.memory_bytes";
/// The derived setting that is not in the section of the others.
pub const REQUESTS: &str = "limits.request_memory_bytes";
/// The setting that is derived from the cores.
pub const IO_THREADS: &str = "limits.io_threads";
/// The least that `storage.memory_bytes` may be set to.
const MEMORY_MIN: u64 = 64 * MIB;

/// Sizes in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// Of the row cache.
    pub row_cache: u64,
    /// Of the block cache.
    pub block_cache: u64,
    /// Of a memtable.
    pub memtable: u64,
    /// Of the budget for the services' requests.
    pub requests: u64,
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
            // The largest packet of MySQL must fit a few times.
            requests: (memory / 3).max(256 * MIB),
        }
    }

    /// The sizes that hold when `set` returns the settings that are configured.
    pub fn configured(set: impl Fn(&str) -> Option<u64>, sharing: Sharing) -> Sizes {
        let usual = Sizes::of(set(MEMORY).unwrap_or_else(|| available_bytes(sharing)));
        let [row_cache, block_cache, memtable, requests] =
            usual.settings().map(|(name, usual)| set(name).unwrap_or(usual));
        Sizes { row_cache, block_cache, memtable, requests }
    }

    /// Each size with the name of its setting.
    pub fn settings(self) -> [(&'static str, u64); 4] {
        [
            ("storage.row_cache_bytes", self.row_cache),
            ("storage.block_cache_bytes", self.block_cache),
            ("storage.memtable_bytes", self.memtable),
            (REQUESTS, self.requests),
        ]
    }
}

/// How many nodes share the memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sharing {
    /// The nodes on this machine, in whichever process.
    pub on_machine: u64,
    /// The nodes in this process, which also share the limit of its control group.
    pub in_process: u64,
}

impl Sharing {
    /// For the node `own` of a cluster with these peer addresses, in a process with so many nodes.
    pub fn of(own: NodeId, peers: &BTreeMap<NodeId, Address>, in_process: u64) -> Sharing {
        let is_here = |peer: &&Address| peers.get(&own).is_some_and(|own| own.shares_host(peer));
        let on_machine = peers.values().filter(is_here).count() as u64;
        Sharing { on_machine: on_machine.max(in_process), in_process }
    }
}

/// A node's share of the machine's memory, or of the limit of its control group if that is lower.
pub fn available_bytes(sharing: Sharing) -> u64 {
    // A sandbox may hide /proc/meminfo, as the unit of the Debian package does.
    let kernel = rustix::system::sysinfo();
    let physical = u128::from(kernel.totalram) * u128::from(kernel.mem_unit);
    let physical = u64::try_from(physical).unwrap_or(u64::MAX);
    available_in(sharing, physical, &|path| std::fs::read_to_string(path).ok())
}

/// The I/O threads of a node for which none are configured.
pub fn io_threads(sharing: Sharing) -> u64 {
    // This respects the process's affinity and the quota of its control group.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    io_threads_for(cores as u64 / sharing.on_machine)
}

/// The main thread and the log need a core each. Beyond four I/O threads, the main thread is the limit.
fn io_threads_for(cores: u64) -> u64 {
    if cores < 4 { 0 } else { (cores / 2).min(4) }
}

fn available_in(sharing: Sharing, physical: u64, read: &dyn Fn(&Path) -> Option<String>) -> u64 {
    // In an LXC container, only this file has the container's limit.
    let shown = read(Path::new("/proc/meminfo")).and_then(|text| {
        let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
        Some(total.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
    });
    let mut least = u64::MAX;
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
    let machine = shown.unwrap_or(physical);
    (machine / sharing.on_machine).min(least / sharing.in_process).max(MEMORY_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALONE: Sharing = Sharing { on_machine: 1, in_process: 1 };

    fn available(files: &[(&str, &str)]) -> u64 {
        share(ALONE, files)
    }

    fn share(sharing: Sharing, files: &[(&str, &str)]) -> u64 {
        let machine = [("/proc/meminfo", "MemTotal:        8388608 kB\nMemFree: 1 kB\n")];
        let all = || files.iter().chain(&machine);
        available_in(sharing, 16_384 * MIB, &|path| {
            all().find(|it| Path::new(it.0) == path).map(|it| it.1.into())
        }) / MIB
    }

    #[test]
    fn io_threads_need_free_cores() {
        assert_eq!([0, 2, 3, 4, 6, 8, 64].map(io_threads_for), [0, 0, 0, 2, 3, 4, 4]);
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
        assert_eq!(available_in(ALONE, 16_384 * MIB, &|_| None), 16_384 * MIB);
    }

    #[test]
    fn the_machine_is_divided_by_its_nodes_and_a_limit_by_those_of_the_process() {
        let sharing = |on_machine, in_process| Sharing { on_machine, in_process };
        assert_eq!(share(sharing(4, 1), &[]), 2048);
        let limit =
            [("/proc/self/cgroup", "0::/\n"), ("/sys/fs/cgroup/memory.max", "1073741824\n")];
        assert_eq!(share(sharing(4, 1), &limit), 1024);
        assert_eq!(share(sharing(4, 4), &limit), 256);
    }

    #[test]
    fn nodes_with_the_same_peer_host_are_on_one_machine() {
        let on_machine = |addresses: &[&str], in_process| {
            let peers =
                (1..).map(NodeId).zip(addresses.iter().map(|it| Address::parse(it).unwrap()));
            Sharing::of(NodeId(1), &peers.collect(), in_process).on_machine
        };
        assert_eq!(on_machine(&["db1:1", "db2:1", "DB1:2"], 1), 2);
        assert_eq!(on_machine(&["localhost:1", "127.0.0.2:1", "[::1]:2"], 1), 3);
        assert_eq!(on_machine(&["a:1", "b:1", "c:1"], 2), 2);
    }
}
