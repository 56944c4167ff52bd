//! The state machine of keys.
//!
//! The shard's leader [`check`]s a client's [`Batch`] against the limits. If the batch writes, it enters
//! the log, and every replica [`apply`]s it to the rows that it [`reads`]. Otherwise the leader answers it
//! with [`read`].
//!
//! Both run the same code, so a `GET` means the same alone, in a transaction and at a replay. They differ
//! only in time. A write happens at its entry's stamp, and a read at the shard's current time, which no
//! entry carries yet. If a read meets a key that expired after the last applied entry, it returns
//! [`ReadOutcome::Due`], and the leader commits a stamp and reads again. So a key expires at one place in
//! the log, and no later leader can show it again, whatever its clock says.

mod apply;
mod check;
mod chunks;
mod classify;
mod growth;
mod key_filter;
pub(crate) mod once;
pub mod pack;
mod pieces;
pub mod scan;
mod walk;

pub use crate::executor::Budget;
pub use crate::executor::cache::CollectionCache;
pub use crate::keyspace::limits::{APPLY_BYTES_MAX, COST_MAX, LCS_CELLS_MAX, READ_BYTES_MAX};
pub use crate::keyspace::{
    Answer, BUCKETS, Batch, Bucket, BucketKind, Condition, Double, Expiry, ExpiryWhen, LcsWant, Op,
    Outcome, Wait, When,
};
pub use apply::{ReadOutcome, apply, apply_piece, dump, read, read_one, read_piece};
pub use check::{BATCH_BYTES_MAX, Limits, SESSION_COST_MAX, WHOLE_BYTES_MAX};
pub use check::{check, check_op, keys, reads, rows};
pub use growth::Growth;
pub use key_filter::KeyFilter;
pub use pieces::{PIECE_BYTES, PIECE_COST, Pieces};
pub use walk::{CHUNK_KEYS_MAX, PAGE_BYTES_MAX, PAGE_KEYS_MAX, Progress, Walker, copied};
