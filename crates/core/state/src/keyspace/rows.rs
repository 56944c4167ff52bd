//! What a command may read: the rows of its shard, and a few facts about the leader that runs it.
//!
//! The node implements [`Rows`] on its storage engine. A read never waits: a row that is not in memory
//! is reported as missing, and the node runs the command again once it has fetched the row.

use super::Bucket;
use super::events::Events;
use super::listing::{ListRequest, Listed};
use crate::changes::{RowKey, Space};
use base::codec::DecodeError;
use base::{Bytes, Stamp};
use std::any::Any;

/// The rows a command declared, as they are when it is applied.
pub trait Rows {
    /// The row at `key`, or `None` if there is none. Asking for a key that was not declared is a
    /// bug of the service, and implementations panic on it where they can tell.
    fn get(&self, key: &RowKey) -> Option<Bytes>;

    /// These rows are about to be read, so whoever has to bring them may do so at once. Only what
    /// runs at the leader asks: see [`Batch::computed`](super::Batch::computed).
    fn ask(&self, _: &[RowKey]) {}

    /// The keys that a script's `SCAN` or `KEYS` may find. While a listing is pending, the script
    /// [lacks rows](Rows::lacks_rows).
    fn list(&self, _: &ListRequest) -> Listed {
        Listed::Unavailable
    }

    /// Whether a row that was asked for is still to come, so that whatever this comes to is thrown away
    /// and begun again.
    fn lacks_rows(&self) -> bool {
        false
    }

    /// When a batch ran first, if it lacked rows then. A script that names a key by the time must name the same
    /// one again, or it would lack a row for ever.
    fn first_run(&self) -> Option<Stamp> {
        None
    }

    /// Whether the batch was blocked and has been woken.
    fn has_waited(&self) -> bool {
        false
    }

    /// What time it is for a key, where keys are of several shards, each with a time of its own.
    fn time_of(&self, _: Bucket, _key: &[u8]) -> Option<Stamp> {
        None
    }

    /// When the leader that runs a computed batch began to lead, by the shard's time.
    fn led_since(&self) -> Stamp {
        Stamp(0)
    }

    /// Which keyspace notifications to publish. Only the node that proposed the command publishes any.
    fn events(&self) -> Events {
        Events::default()
    }

    /// Whether a key that begins with this may have been written or deleted after `since`: yes, unless
    /// whoever keeps the rows knows better.
    fn changed(&self, _space: Space, _prefix: &[u8], _since: Stamp) -> bool {
        true
    }

    /// The node's [`CollectionCache`](crate::kv::CollectionCache), whose type belongs to a higher
    /// layer. Without it, pages are decoded for each batch and journals get no edits.
    fn collection_cache(&self) -> Option<&dyn Any> {
        None
    }

    /// How many clients of the cluster subscribe to a channel, or to a pattern that matches it.
    fn subscribers(&self, _sharded: bool, _channel: &Bytes) -> u64 {
        0
    }

    /// Whether a bucket is a cache that is over its limit and has nothing to evict.
    fn is_full(&self, _: Bucket) -> bool {
        false
    }

    /// Whether the disks that hold a bucket have no room for more data.
    fn is_disk_full(&self, _: Bucket) -> bool {
        false
    }

    /// Whether somebody waits at this leader until the row is written.
    fn is_awaited(&self, _: &RowKey) -> bool {
        true
    }
}

/// The row at `at` as `decode` reads it. One that can't be read stops the replica, as with
/// [`Row::of_table`].
pub(crate) fn read<T>(
    rows: &dyn Rows,
    at: &RowKey,
    decode: impl FnOnce(Bytes) -> Result<T, DecodeError>,
) -> Option<T> {
    let row = decode(rows.get(at)?);
    Some(row.unwrap_or_else(|error| panic!("row {:?} of space {}: {error}", at.key, at.space.0)))
}
