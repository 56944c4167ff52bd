//! The chunk store: immutable bytes in volume files on several nodes.
//!
//! A *blob* is the body of one upload. It is cut into *chunks*, and each chunk is stored as
//! *fragments* on different nodes: whole copies, or the pieces of an erasure code. The fragments
//! with the same number form a *slot*, and one node stores all fragments of a slot. A row in a
//! system bucket says which node that is. Users of the store keep only a blob's ID and size.
//!
//! Fragments never change, so they need no consensus and bypass the write-ahead log. A blob's life
//! is a series of transactions on its row, and no step depends on a clock:
//!
//! 1. A node pins the blob in its memory and writes the row as *unreferenced*, usually ahead of the
//!    upload. A [`Writer`] then sends fragments until a quorum of each chunk is synced.
//! 2. The caller [publishes](Written::publish) it in the transaction that stores its own manifest.
//!    That fails if the row is gone.
//! 3. [`Store::share`] and [`Store::release`] count references. At zero it is unreferenced again.
//! 4. The collector deletes unreferenced rows that no node has pinned. A [`Reader`] pins first and
//!    then checks that the row is referenced, so the collector cannot miss it.
//! 5. A node forgets fragments that no row assigns to it, and compaction returns their space.
//!
//! | module | what it does |
//! | --- | --- |
//! | `blob` | IDs, redundancy, and the geometry of chunks and fragments |
//! | `catalog` | the rows, and the transactions that count references |
//! | `writer`, `reader`, `erasure` | the paths of the bytes, and the rows that precede uploads |
//! | `transfer` | how a fragment gets from its node to a reader, and who verifies it |
//! | `placement` | chooses nodes by zone and free space |
//! | `locations` | which nodes store a range of bytes |
//! | `store`, `message`, `cluster` | one node's store, and the calls between nodes |
//! | `disks`, `label`, `generation` | one node's disks: which work, and which takes a fragment |
//! | `volumes`, `volume`, `disk` | one disk's fragments, their file format, and the files |
//! | `maintenance` | the background tasks, which start at the first use |
//! | `collector`, `repair`, `rebalance` | the tasks that one node runs for the whole cluster |
//! | `condition` | whether given blobs are degraded or lost |
//! | `safety` | whether a node may stop, and whether it has its fragments after a start |
//! | `backup` | holds, and blobs in pieces for backups and restores |
//! | [`testing`] | a cluster in memory whose disks lose, tear and corrupt writes |

mod backup;
mod blob;
mod catalog;
mod cluster;
mod collector;
mod condition;
mod disk;
mod disks;
mod erasure;
mod generation;
mod label;
mod locations;
mod maintenance;
mod message;
mod placement;
mod reader;
mod rebalance;
mod repair;
mod safety;
mod standby;
mod store;
pub mod testing;
#[cfg(test)]
mod tests;
mod transfer;
mod volume;
mod volumes;
mod writer;

pub use blob::{BlobId, Extent, FRAGMENT_BYTES, Redundancy};
pub use catalog::{BlobInfo, CHUNKS};
pub use cluster::{Cluster, Member};
pub use condition::{Condition, conditions};
pub use disk::{Directory, Disk};
pub use disks::DiskOptions;
pub use label::LABEL_FILE;
pub use locations::bytes_by_node;
pub use message::{DiskStatus, Health, NodeStatus};
pub use reader::{READ_AHEAD, Reader};
pub use safety::{Arrival, endangered_by_stop};
pub use store::{Options, Store};
pub use writer::{Writer, Written};

use handle::locked;
use std::fmt;

/// Why the store could not do something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// Too few nodes have free space.
    Full,
    /// Too few nodes or intact fragments can be reached. Trying again may help.
    Unavailable(String),
    /// The request cannot succeed as it is.
    Refused(String),
    /// A row cannot be read or written.
    Database(handle::db::Error),
    /// A row cannot be decoded. A newer version may have written it.
    Format(base::codec::DecodeError),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Full => f.write_str("too few nodes have free space; delete files or add disks"),
            Error::Unavailable(why) | Error::Refused(why) => f.write_str(why),
            Error::Database(error) => error.fmt(f),
            Error::Format(error) => write!(f, "a row of the chunk store is unreadable: {error}"),
        }
    }
}

impl std::error::Error for Error {}

impl From<handle::db::Error> for Error {
    fn from(error: handle::db::Error) -> Error {
        Error::Database(error)
    }
}

impl From<base::codec::DecodeError> for Error {
    fn from(error: base::codec::DecodeError) -> Error {
        Error::Format(error)
    }
}
