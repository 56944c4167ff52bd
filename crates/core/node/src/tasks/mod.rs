//! Work that takes several steps: requests that span shards, splits, leaderless buckets, IDs and more.
//!
//! A task is a struct that owns its state. The node gives it events, each with a [`Context`] through
//! which it sends requests and answers clients. No task knows the node or calls another task.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `context`, `purpose` | what a task can do, and how an answer finds its task |
//! | `transaction` | requests that read or write keys of several shards |
//! | `sums`, `scan`, `watch` | `DBSIZE`, sizes, scans and watches of a sharded bucket |
//! | `snapshot_read`, `changed_keys` | a consistent snapshot of all shards, and which keys have changed since |
//! | `split`, `split_points` | moving keys in a split or a merge, and when and where to split |
//! | `failover` | the outcome of a forwarded write whose answer was lost |
//! | `leaderless` | buckets without a leader |
//! | `index` | lookups and flushes of the Meta shards |
//! | `catalog` | which buckets, shards and logs exist |
//! | `tree`, `pubsub`, `ids` | the coordination tree, channels and unique IDs |
//! | `disaster_recovery` | going on after a majority is lost |

pub mod catalog;
mod changed_keys;
mod context;
pub mod disaster_recovery;
pub mod failover;
pub mod ids;
pub mod index;
pub mod leaderless;
pub mod pubsub;
mod purpose;
mod scan;
pub mod snapshot_read;
mod split;
pub mod split_points;
pub mod sums;
pub mod transaction;
pub mod tree;
pub mod watch;

pub(crate) use context::{Context, Pending};
pub(crate) use purpose::Purpose;

use crate::core::Core;
use base::{Failure, Mono, NotDone, Refusal};

/// All tasks of a node.
#[derive(Debug)]
pub(crate) struct Tasks {
    pub transactions: transaction::Transactions,
    pub recovery: transaction::Recovery,
    pub sums: sums::Sums,
    pub scans: scan::Scans,
    pub watches: watch::Watches,
    pub snapshot_reads: snapshot_read::SnapshotReads,
    pub changed_keys: changed_keys::ChangedKeys,
    pub splits: split::Splits,
    pub split_points: split_points::SplitPoints,
    pub in_doubt: failover::InDoubtWrites,
    pub leaderless: leaderless::Leaderless,
    pub catalog: catalog::Catalog,
    pub index: index::Index,
    pub tree: tree::TreeClients,
    pub pubsub: pubsub::PubSub,
    pub ids: ids::Ids,
}

impl Tasks {
    pub fn new(core: &Core) -> Tasks {
        Tasks {
            transactions: Default::default(),
            recovery: Default::default(),
            sums: Default::default(),
            scans: Default::default(),
            watches: Default::default(),
            snapshot_reads: Default::default(),
            changed_keys: Default::default(),
            splits: Default::default(),
            split_points: Default::default(),
            in_doubt: Default::default(),
            leaderless: Default::default(),
            catalog: Default::default(),
            index: Default::default(),
            tree: tree::TreeClients::new(core.now.mono),
            pubsub: pubsub::PubSub::new(core),
            ids: Default::default(),
        }
    }

    /// When a task next needs a turn, apart from housekeeping and the tree's host.
    pub fn deadline(&self) -> Option<Mono> {
        let deadlines = [
            self.transactions.deadline(),
            self.scans.deadline(),
            self.snapshot_reads.deadline(),
            self.leaderless.deadline(),
            self.pubsub.deadline(),
            self.ids.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }
}

/// The failure when a shard cannot be found because its bucket was dropped.
fn gone() -> Failure {
    Failure::Refused(Refusal::Meta(base::MetaRefusal::BucketDropped))
}

/// The failure when no time is left.
fn late() -> Failure {
    Failure::NotDone(NotDone::Deadline)
}
