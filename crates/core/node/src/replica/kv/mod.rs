//! The part of a `kv` shard in requests that span shards.
//!
//! | file | responsibility |
//! | --- | --- |
//! | `participant` | this shard's part in a transaction across shards |
//! | `snapshot_read` | its part in a snapshot of all shards |

pub mod participant;
pub mod snapshot_read;
