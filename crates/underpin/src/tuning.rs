//! Turns the settings that only a start reads into the options of a node's parts.

use crate::config::Config;
use base::time::MILLISECOND;
use host::local::Tuning;
use host::sizing::{self, Sharing, Sizes};
use kit::settings::{Configured, Value};
use std::time::Duration;

/// What a configuration says, for a node that has its process to itself.
pub fn of(config: &Config) -> Tuning {
    among(config, 1)
}

/// The same for one of `nodes` nodes in a process.
pub fn among(config: &Config, nodes: u64) -> Tuning {
    let size = |name| usize::try_from(config.number(name)).unwrap_or(usize::MAX);
    let ns = |name| config.number(name) * MILLISECOND;
    let mut tuning = Tuning::default();
    let Tuning { node, limits, disk, .. } = &mut tuning;
    limits.connections_max = size("limits.connections_max");
    limits.client_bytes_max = size("limits.client_bytes_max");
    limits.keepalive_s = config.number("limits.keepalive_s");
    disk.wal.segment_bytes = config.number("log.segment_bytes");
    node.raft.retain_bytes_max = size("log.retention_bytes");
    node.catch_up_bytes_max = size("log.catch_up_bytes");
    disk.tables.scrub_period = Duration::from_millis(config.number("storage.scrub_interval_ms"));
    disk.tables.compresses = config.compresses_tables;
    node.liveness.support_ns = ns("raft.support_ms");
    node.raft.lease_reads = config.lease_reads;
    node.raft.election_ns_min = ns("raft.election_ms");
    node.raft.election_ns_max = node.raft.election_ns_min * 5 / 2;
    let set = |name: &str| config.numbers.get(name).copied();
    limits.capacity_bytes = set("storage.capacity_bytes");
    let sharing = Sharing::of(config.node, &config.peers, nodes);
    let io_threads = set(sizing::IO_THREADS);
    limits.io_threads = io_threads.unwrap_or_else(|| sizing::io_threads(sharing)) as usize;
    tuning.sized(Sizes::configured(set, sharing))
}

/// A node's settings, with the sizes that follow from its memory unless they are set.
pub fn settings(config: &Config, nodes: u64) -> Configured {
    let available = || sizing::available_bytes(Sharing::of(config.node, &config.peers, nodes));
    let memory = config.numbers.get(sizing::MEMORY).copied().unwrap_or_else(available);
    let mut all = config.settings.clone();
    for (name, bytes) in sql::cache_sizes(memory) {
        let given = all.get_mut(name).expect("the size is a setting");
        given.value.get_or_insert(Value::Number(bytes));
    }
    all
}
