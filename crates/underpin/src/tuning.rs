//! Turns the settings of a configuration into the options of a node's parts.

use crate::config::Config;
use base::time::MILLISECOND;
use host::local::Tuning;
use host::sizing::{self, Sharing, Sizes};
use std::collections::BTreeMap;
use std::time::Duration;

/// What a configuration says, for a node that has its process to itself.
pub fn of(config: &Config) -> Tuning {
    among(config, 1)
}

/// The same for one of `nodes` nodes in a process.
pub fn among(config: &Config, nodes: u64) -> Tuning {
    let size = |name| usize::try_from(config.number(name)).unwrap_or(usize::MAX);
    let ns = |name| config.number(name) * MILLISECOND;
    let mut tuning = Tuning { discovery: config.discovery.clone(), ..Tuning::default() };
    let Tuning { node, limits, disk, timeout, drain, traced_one_in, .. } = &mut tuning;
    *traced_one_in = config.number("traces.one_in");
    node.limits.value_bytes_max = size("limits.value_bytes_max");
    node.multicast_channels =
        config.multicast_channels.iter().map(|it| it.clone().into()).collect();
    node.requests_max = size("limits.requests_max");
    limits.connections_max = size("limits.connections_max");
    limits.client_bytes_max = size("limits.client_bytes_max");
    limits.keepalive_s = config.number("limits.keepalive_s");
    *timeout = Duration::from_secs(config.number("limits.timeout_s"));
    *drain = Duration::from_secs(config.number("limits.drain_s"));
    disk.wal.segment_bytes = config.number("log.segment_bytes");
    node.raft.retain_bytes_max = size("log.retention_bytes");
    node.catch_up_bytes_max = size("log.catch_up_bytes");
    node.flush_log_bytes = config.number("storage.flush_log_bytes");
    disk.tables.scrub_period = Duration::from_millis(config.number("storage.scrub_interval_ms"));
    disk.tables.compresses = config.compresses_tables;
    node.liveness.support_ns = ns("raft.support_ms");
    node.finalize_after = node.finalize_after.filter(|_| !config.holds_upgrade);
    node.raft.lease_reads = config.lease_reads;
    node.raft.election_ns_min = ns("raft.election_ms");
    node.raft.election_ns_max = node.raft.election_ns_min * 5 / 2;
    let set = |name: &str| config.numbers.get(name).copied();
    let merge_after = Duration::from_secs(config.number("storage.merge_after_s"));
    node.merge_after = Some(merge_after).filter(|it| !it.is_zero());
    node.move_bytes_per_second = config.number("storage.move_bytes_per_s");
    node.root_ranges_max = size("storage.root_shards");
    limits.capacity_bytes = set("storage.capacity_bytes");
    let sharing = Sharing::of(config.node, &config.peers, nodes);
    let io_threads = set(sizing::IO_THREADS);
    limits.io_threads = io_threads.unwrap_or_else(|| sizing::io_threads(sharing)) as usize;
    tuning.sized(Sizes::configured(set, sharing))
}

/// The settings of the services, with the sizes that follow from the node's memory unless they are set.
pub fn services(config: &Config, nodes: u64) -> BTreeMap<&'static str, kit::Settings> {
    let available = || sizing::available_bytes(Sharing::of(config.node, &config.peers, nodes));
    let memory = config.numbers.get(sizing::MEMORY).copied().unwrap_or_else(available);
    let mut all = config.services.clone();
    for (name, bytes) in sql::cache_sizes(memory) {
        let (service, key) = name.split_once('.').expect("a full name has a section");
        all.entry(service).or_default().numbers.entry(key).or_insert(bytes);
    }
    all
}
