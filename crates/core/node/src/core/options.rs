//! What can be set about a node; the simulator draws each from its whole range.

use algorithms::{liveness, raft};
use base::time::MILLISECOND;
use std::time::Duration;

/// Settings of a node. Every field says its default and why.
#[derive(Clone, Debug)]
pub struct Options {
    /// Raft's own settings.
    pub raft: raft::Options,
    /// Heartbeats and support between nodes.
    pub liveness: liveness::Options,
    /// Memtables and row cache.
    pub engine: storage::engine::EngineOptions,
    /// Bounds on keys, values and batches; may be set lower.
    pub limits: state::kv::Limits,
    /// Requests that may wait in this node over all connections. Default 65,536: at 20 us a request
    /// that is more than a second of work; beyond it "busy" is the better answer.
    pub requests_max: usize,
    /// Client requests taken up per turn, counted like `turn_commands`. Default 256: about 1 ms of
    /// work.
    pub turn_requests: usize,
    /// Commands applied per turn and shard, where one with many keys counts as that many and every
    /// KiB as another. Default 256: about 1 ms of work.
    pub turn_commands: usize,
    /// Rows that commands may look at per turn and shard which a leader carries out before they enter
    /// the log. Default 4,096: about 1 ms of work.
    pub turn_computed: usize,
    /// Shards of buckets that propose an entry per turn. Default 6: with 300 busy shards, 4 to 8
    /// took less processor time than 2 or 16.
    pub turn_proposers: usize,
    /// Rows that scans visit per turn. Default 2,000: below 1 ms of work.
    pub turn_rows: usize,
    /// Bytes of large answers to reads per turn; further ones are the next turn's. Default 4 MiB: to
    /// copy them for their clients takes about 1 ms.
    pub turn_answer_bytes: usize,
    /// Walks of clients that go on at a time; others wait for their turn. Default 64: each asks the
    /// tables for one slice at a time, which takes them some milliseconds.
    pub walks_max: usize,
    /// Commands that share one log entry, which is applied in one go. Default 256; fewer only cost
    /// per-entry overhead.
    pub entry_commands_max: usize,
    /// Bytes of commands that share one log entry; a larger command has its own. Default 128 KiB,
    /// so that one entry never delays a heartbeat by more than a fraction of a millisecond.
    pub entry_bytes_max: usize,
    /// Bytes of commands that may be one entry of the log; more go there in parts. Default 4.25 MiB: the
    /// largest element of a collection with its key.
    pub entry_whole_bytes_max: usize,
    /// Bytes of such a part. Default 512 KiB: a millisecond of a turn, and of a fast link.
    pub entry_part_bytes: usize,
    /// Bytes of a topic's batch from which on it is written only to its segment file, and not to the
    /// log too. Default 64 KiB: for less, a second copy is cheaper than a sync of its own.
    pub placed_bytes_min: usize,
    /// How often the leader looks for what is due (expired keys, unused sessions), in ns.
    /// Default 250 ms.
    pub sweep_ns: u64,
    /// A node that was not heard of for so long gives its votes to copies that are ready for them, in ns.
    /// Default 10 s: longer than a restart, and no data has to move for it. A replica that has had no
    /// room to catch up for so long asks to be replaced.
    pub lost_ns: u64,
    /// A memtable is frozen early when a shard's log since the last flush holds so many bytes.
    /// Default 32 MiB: a replica that starts again has no more than that to apply before it serves,
    /// and it may be elected meanwhile; with less, keys that are written again and again cost more
    /// tables than log.
    pub flush_log_bytes: u64,
    /// Bytes of memtables that are in no table yet, from which on this node takes nothing more:
    /// its clients' writes wait, and its leaders' entries are dropped until there is room.
    /// Default 128 MiB, four memtables: a disk that stays so far behind will not catch up by itself.
    pub memtables_bytes_max: usize,
    /// The rate of writes while a disk is halfway behind; it is nine times as high at a tenth, and a ninth
    /// at nine tenths. Default 32 MiB a second, so that the usual disks settle near the middle.
    pub paced_bytes_per_second: u64,
    /// Snapshot chunks in flight. Default 4 of 256 KiB: fills a link without filling memory.
    pub snapshot_chunks: usize,
    /// Bytes of log that all shards together keep for followers that get a snapshot or catch up after
    /// one. Default 256 MiB: a snapshot of a minute succeeds under writes of 4 MiB a second.
    pub catch_up_bytes_max: usize,
    /// How fast this node sends snapshots to the new replicas of shards. Default 32 MiB a second.
    pub move_bytes_per_second: u64,
    /// The pause between two passes that check all segment files. Six hours.
    pub scrub_ns: u64,
    /// Small neighboring shards are merged when both have had few requests for so long. Default one
    /// hour, so that shards which were split ahead of a load are still there when it comes.
    pub merge_after: Option<Duration>,
    /// Whether this node agrees to finalize an upgrade without an operator. Default true.
    pub finalizes: bool,
    /// How long after its start it does so. Default: at once. A server waits a day if it comes from
    /// the previous release.
    pub finalize_after: Duration,
    /// The index gets its second level when the buckets have more shards than this. Default 1,024,
    /// whose entries take each node less than a MiB and need no lookups.
    pub root_ranges_max: usize,
    /// A Meta shard is split when it has more bytes than this. Default 64 MiB: 300,000 entries.
    pub meta_split_bytes: u64,
    /// How many entries of other nodes' shards a node caches, apart from those in use. Default 16,384.
    pub cached_ranges_max: usize,
    /// Globs of the channels whose messages this node publishes over a multicast tree. None: in a
    /// small cluster, sending directly is faster.
    pub multicast_channels: Vec<base::Bytes>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            // A leader's death costs its support's rest and an election timeout; with these, 0.5 to
            // 0.75 s. Shorter would take a node for dead that its disk or its neighbours held up.
            raft: raft::Options {
                election_ns_min: 100 * MILLISECOND,
                election_ns_max: 250 * MILLISECOND,
                ..raft::Options::default()
            },
            liveness: liveness::Options {
                support_ns: 500 * MILLISECOND,
                ..liveness::Options::default()
            },
            engine: storage::engine::EngineOptions::default(),
            limits: state::kv::Limits::default(),
            requests_max: 65_536,
            turn_requests: 256,
            turn_commands: 256,
            turn_computed: 4_096,
            turn_proposers: 6,
            turn_rows: 2_000,
            turn_answer_bytes: 4 << 20,
            walks_max: 64,
            entry_commands_max: 256,
            entry_bytes_max: 128 << 10,
            entry_whole_bytes_max: (4 << 20) + (256 << 10),
            entry_part_bytes: 512 << 10,
            placed_bytes_min: 64 << 10,
            sweep_ns: 250 * MILLISECOND,
            lost_ns: 10_000 * MILLISECOND,
            flush_log_bytes: 32 << 20,
            memtables_bytes_max: 128 << 20,
            paced_bytes_per_second: 32 << 20,
            snapshot_chunks: 4,
            catch_up_bytes_max: 256 << 20,
            move_bytes_per_second: 32 << 20,
            merge_after: Some(Duration::from_secs(3_600)),
            finalizes: true,
            finalize_after: Duration::ZERO,
            root_ranges_max: 1_024,
            meta_split_bytes: 64 << 20,
            cached_ranges_max: 16_384,
            multicast_channels: Vec::new(),
            scrub_ns: 6 * 3_600_000 * MILLISECOND,
        }
    }
}
