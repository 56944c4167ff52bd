//! Sending a replica's state whole, and receiving it.
//!
//! A follower that needs entries which its leader no longer has gets the leader's rows instead, as
//! of one applied index. They travel over the bulk link in numbered chunks; a few are under way at
//! once, and after a broken link the stream goes on with the first chunk that was not acknowledged.
//!
//! The receiver writes the rows under fresh data ids, where nobody looks for them. When the last
//! chunk has come and the hash over all rows agrees, it *flips*: the descriptor points at the new
//! ids, and the applied index is the snapshot's. Both are one row, and only when a flush has made it
//! durable is Raft told, whose log then starts again, and the last chunk acknowledged. A crash before
//! the flush leaves the old state, and garbage that compaction drops; a crash after it leaves rows
//! ahead of the log, and the next start begins the log where the rows are.
//!
//! Until the flip the disk holds the old rows and the new ones. So the first chunk says how large they
//! are, and the receiver refuses a snapshot that would fill its disk. If the disk fills up on the way, the
//! rows that have come are garbage. The leader tries again, and a replica that stays behind is
//! [replaced](crate::control::full_replicas). A snapshot of the map is small, and is always taken.
//!
//! The rows of a `log` shard refer to segment files. Its receiver fetches the blocks that it lacks
//! before it flips, and meanwhile repeats its last acknowledgement so that the sender keeps waiting.
//!
//! Format of a chunk: format, whether it is the last, then in the first chunk the `LogStart` of
//! the state, in the last one the hash, in all of them rows: space, key, row. The first one ends
//! with the size of the whole snapshot.

mod chunk;
mod receive;
mod send;

pub use chunk::rewrite_chunk;
pub(crate) use receive::{ChunkMessage, Context, Receiver};
pub(crate) use send::Sender;

/// What a receiver acknowledges to refuse a stream.
const REFUSED: u64 = u64::MAX;
