//! Where a node believes the shards to be, and the metrics of the fragments that it sends there.

use crate::locked;
use base::KeyRange;
use kit::metrics::{Counter, Registry};
use std::sync::Mutex;

/// Keys that lie in one shard.
#[derive(Clone, Debug)]
pub struct Shard {
    /// The keys.
    pub keys: KeyRange,
    /// The node that leads it, if that is known.
    pub leader: Option<u64>,
}

/// A node's placement for tests, and its metrics.
pub(crate) struct Fragments {
    pub(super) placement: Mutex<Vec<Shard>>,
    pub(super) answered: Counter,
    pub(super) failed: Counter,
    pub(super) sent_bytes: Counter,
    pub(super) received_bytes: Counter,
}

impl Fragments {
    pub fn new(registry: &Registry) -> Fragments {
        let steps = |outcome| {
            let help = "Steps of queries that this node has asked other nodes to run.";
            registry.counter("underpin_sql_fragments_total", help, &[("outcome", outcome)])
        };
        let bytes = |direction| {
            let help = "Bytes of the steps of queries that this node has asked other nodes to run.";
            registry.counter("underpin_sql_fragment_bytes_total", help, &[("direction", direction)])
        };
        Fragments {
            placement: Mutex::default(),
            answered: steps("answered"),
            failed: steps("failed"),
            sent_bytes: bytes("sent"),
            received_bytes: bytes("received"),
        }
    }

    pub fn place(&self, shards: Vec<Shard>) {
        *locked(&self.placement) = shards;
    }
}
