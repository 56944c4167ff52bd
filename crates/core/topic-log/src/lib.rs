//! The state machine of a `log` shard, which is one partition of a topic.
//!
//! A log is a sequence of opaque *batches*. Each batch takes as many offsets as it has records. The
//! batches lie in append-only *segment* files, and everything else is a few small rows: the bounds,
//! the producers' sequence numbers, the transactions, and an index with one entry for each *block*
//! of about 128 KiB.
//!
//! [`Partition::apply`] is deterministic, and it decides the file and the position of every batch
//! whose entry names no [`Place`]. All replicas therefore have each batch in the same place, and any
//! of them can supply what another one lacks.
//! The machine does no I/O. A write returns [`Effects`], and a read returns a [`Plan`] that names
//! the parts of files which the caller must load.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `request` | what can be asked of a log, and the answers |
//! | `machine` | writes, and the rows that hold the state |
//! | `producers` | sequence numbers, epochs and transactions |
//! | `blocks` | the index of the segment files |
//! | `place` | large batches, which are written before their entry is committed |
//! | `read` | from a query to parts of files, and from their batches to the answer |
//! | `frame` | the format of a segment file |
//! | `codec` | the encoding of requests and answers |
//! | `memory` | a log without a disk, for tests |

mod blocks;
mod codec;
pub mod frame;
mod machine;
mod memory;
mod place;
mod producers;
mod read;
mod request;

pub use blocks::{Extent, PLACED_SEGMENTS, Place};
pub use codec::Codec;
pub use machine::{Effects, FileChange, Partition};
pub use memory::MemoryLog;
pub use place::Places;
pub use read::Plan;
pub use request::*;

#[cfg(test)]
mod tests;
