//! What nodes tell each other so that a forwarded write survives a change of leader. No gateway
//! sends or receives these.

use base::{Bytes, ConnId, Index, ShardId, Term};

/// Asks a shard's leader for the outcome of a forwarded write whose answer was lost.
///
/// The leader answers with the write's own answer if it has the receipt, and otherwise with
/// [`Notice::NoReceipt`]. From then on that attempt can no longer enter the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inquiry {
    /// The shard that the write was sent to.
    pub shard: ShardId,
    /// The term of the leader that it was sent to.
    pub term: Term,
    /// Its connection, as it was forwarded.
    pub conn: ConnId,
    /// Its request number, as it was forwarded.
    pub seq: u64,
}

/// A leader's message to the node that a client is connected to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The command is blocked, and must be sent in this form if it is sent again. For example, the
    /// `$` of `XREAD` has been replaced with an ID.
    Blocked(Vec<Bytes>),
    /// The leader has no receipt for the write of an [`Inquiry`].
    NoReceipt {
        /// If the write is in the log, it is at or before this index.
        index: Index,
        /// The leader still has the receipts of all that it applied in this many nanoseconds.
        retained_ns: u64,
    },
}
