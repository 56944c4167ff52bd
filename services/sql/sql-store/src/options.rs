//! The store's timeouts and sizes.

use kit::Live;
use kit::resources::Resources;
use std::path::PathBuf;
use std::time::Duration;

/// How a store behaves. All nodes must have the same `lease` and `client_timeout`.
#[derive(Clone, Debug)]
pub struct Options {
    /// The longest that a manager answers from memory after it has seen that it is still the
    /// manager. Its successor waits this long unless it knows better. Default 1 s.
    pub lease: Duration,
    /// How long the locks of a silent node are kept. Nodes send ten heartbeats in
    /// this time. Default 10 s, which outlasts a busy node's pauses.
    pub client_timeout: Duration,
    /// How long a call looks for a manager. Default 30 s, which is several elections.
    pub call_timeout: Duration,
    /// How long a commit without an answer asks for its outcome, and how much longer than its locks
    /// the snapshots and outcomes of a silent node are kept. Default 2 minutes.
    pub resolve_timeout: Duration,
    /// A transaction of more bytes is staged in the bucket, and applied in steps. Default 2.5 MiB,
    /// which holds the rows and the events of a dump's statement.
    pub small_bytes: usize,
    /// The size of such a step, and half that of a staged chunk. Default 512 KiB, which keeps calls
    /// and log entries short.
    pub step_bytes: usize,
    /// The most rows in such a step. Other writes to its shard wait for a step. Default 8,192.
    pub step_rows: usize,
    /// Times the square of its chunks, this is how many batches can commit while a large transaction
    /// is applied. Further ones wait for it. Default 4,096.
    pub timestamps_ahead: u64,
    /// One batch may be in flight for each such time that a write takes. Default 0.5 ms: a write costs
    /// each replica about 0.1 ms of processor time, and a commit waits for half of this on average.
    pub batch_spacing: Duration,
    /// How long entries stay in the change feed. Default 7 days.
    pub feed_retention: Live<Duration>,
    /// The memory for values that have been read by key. Default 64 MiB.
    pub cache_bytes: usize,
    /// The memory for ranges that snapshots have read. Default 64 MiB.
    pub range_cache_bytes: usize,
    /// The memory for the replaced rows that old snapshots have read. Default 16 MiB.
    pub undo_cache_bytes: usize,
    /// Commits wait while the rows that the shards do not have yet take more memory. Default 64 MiB.
    pub tail_bytes: usize,
    /// The memory budget that those rows count against.
    pub resources: Resources,
    /// The most rows that a scan reads at once. Default 4,096, which is one request to a shard.
    pub page_rows_max: usize,
    /// Where large transactions keep their temporary files. By default they stay in memory.
    pub spill_directory: Option<PathBuf>,
    /// The memory for the writes and events of one transaction. Default 8 MiB.
    pub buffer_bytes: usize,
    /// The locks on keys that one transaction keeps in memory, here and at the manager, have at
    /// most about this size. Default 512 KiB, which the manager drops in a few milliseconds.
    pub key_lock_bytes: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            lease: Options::LEASE,
            client_timeout: Duration::from_secs(10),
            call_timeout: Duration::from_secs(30),
            resolve_timeout: Duration::from_secs(120),
            small_bytes: 5 << 19,
            step_bytes: 512 << 10,
            step_rows: 8_192,
            timestamps_ahead: 4_096,
            batch_spacing: Duration::from_micros(500),
            feed_retention: Duration::from_secs(7 * 86_400).into(),
            cache_bytes: 64 << 20,
            range_cache_bytes: 64 << 20,
            undo_cache_bytes: 16 << 20,
            tail_bytes: 64 << 20,
            resources: Resources::default(),
            page_rows_max: 4_096,
            spill_directory: None,
            buffer_bytes: 8 << 20,
            key_lock_bytes: 512 << 10,
        }
    }
}

impl Options {
    /// The lease of every server.
    pub(crate) const LEASE: Duration = Duration::from_secs(1);

    /// The lease that a manager uses, and promises to its successor.
    pub(crate) fn promised_lease(&self) -> Duration {
        self.lease * 3 / 10
    }

    /// The size of the keys and values in a staged chunk.
    pub(crate) fn chunk_bytes(&self) -> usize {
        2 * self.step_bytes
    }

    /// The time between heartbeats, and the longest that the manager keeps a call waiting.
    pub(crate) fn tick(&self) -> Duration {
        self.client_timeout / 10
    }

    /// How long a node relies on the manager's promise to keep a snapshot. The rest of
    /// `client_timeout` is a margin for clocks that run at different rates.
    pub(crate) fn pin_lasts(&self) -> Duration {
        self.client_timeout * 9 / 10
    }
}
