//! The replicas on this node: Raft, the log, rows, snapshots and flushes.
//!
//! A [`Replica`] (`instance.rs`) owns the parts in this table and passes events between them. A part may use
//! those above it, and none knows the replica.
//!
//! | part | files | responsibility |
//! | --- | --- | --- |
//! | `Member` | `member`, `timed` | Raft: the role, the leader and the commit index |
//! | `Data` | `data`, `rows`, `fetches`, `history`, `listings`, `sweeper`, `eviction/` | the applied rows, their newest changes, the state machine, expiry and the limits of caches |
//! | `CatchUp` | `catch_up` | the log that is kept for followers that got a snapshot |
//! | `Inbox` | `waiters` | the reads that have just arrived |
//! | `Writer` | `write/`, `kv/` | commands on their way into the log, and key locks |
//! | `Applier` | `apply/`, `multipart` | committed entries become rows and answers |
//! | `Reader` | `read`, `read_order`, `cold_reads`, `inquiry` | reads and scans, and what they wait for |
//!
//! The [`Store`] has all replicas of the node, and what they share:
//!
//! | files | responsibility |
//! | --- | --- |
//! | `store`, `open`, `set`, `status` | the node's replicas, their start, and which of them are idle |
//! | `rotation`, `pacing` | which of many shards propose, wake or campaign in a turn |
//! | `wal_batches`, `flush`, `disk_space` | the write-ahead log, memtables and full disks |
//! | `scan/`, `snapshot/`, `segments/`, `bodies` | long reads, state transfer, and the files of topics |

mod apply;
mod bodies;
mod byte_queue;
mod catch_up;
mod cold_reads;
mod context;
mod data;
pub mod disk_space;
mod eviction;
mod fetches;
mod flush;
mod history;
mod inquiry;
mod instance;
mod kv;
mod listings;
mod member;
mod multipart;
mod open;
mod pacing;
mod read;
mod read_order;
mod rotation;
mod rows;
pub mod scan;
mod segments;
mod set;
pub mod snapshot;
pub mod status;
mod store;
mod sweeper;
mod timed;
mod waiters;
mod wal_batches;
mod write;

pub(crate) use instance::Replica;
pub use read::ReadCounts;
pub(crate) use set::Replicas;
pub use status::Observed;
pub(crate) use store::Store;
pub(crate) use waiters::{Read, Waiter, Walk};
pub(crate) use write::paced::Pacing;
