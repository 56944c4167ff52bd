//! What a `kv` shard stores, and the types in which requests about it are written.
//!
//! | topic | files |
//! | --- | --- |
//! | buckets, and the order of their keys | `bucket.rs`, `sharded.rs`, `cursor.rs` |
//! | the rows of keys, locks and sessions | `row/`, `lock.rs`, `session.rs` |
//! | operations, their conditions and their limits | `op.rs`, `guarded.rs`, `limits.rs`, `spec.rs` |
//! | what a command reads | `rows.rs`, `listing.rs`, `undeclared.rs` |
//! | what a command produces | `computed.rs`, `events.rs`, `channel.rs`, `denials.rs` |
//! | Redis' globs and numbers | `glob.rs`, `number.rs` |

pub mod bucket;
pub mod cache;
pub mod channel;
pub mod computed;
pub mod cursor;
pub mod denials;
pub mod events;
pub mod glob;
pub mod guarded;
pub(crate) mod limits;
pub mod listing;
pub mod lock;
pub mod number;
mod op;
pub mod row;
pub(crate) mod rows;
pub mod session;
pub mod sharded;
pub mod spec;
pub mod undeclared;

pub use bucket::{BUCKETS, Bucket, BucketKind};
pub use op::{
    Answer, Batch, Condition, Double, Expiry, ExpiryWhen, LcsWant, Op, Outcome, Wait, When,
};
pub use rows::Rows;
