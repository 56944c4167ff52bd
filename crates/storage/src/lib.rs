//! What an Underpin node keeps, and how it comes back after a crash.
//!
//! A write takes this way through the crate: the entry goes to the [`wal`], which all shards of the
//! node share, and is durable after one sync. Once committed, its rows go to the [`engine`]'s
//! memtable, where the node thread reads them. A full memtable is frozen and handed to a helper
//! thread, which writes it as one sorted run into the [`tables`] on disk; after that the log may
//! let the entry go.
//!
//! After a crash the tables hold some whole number of runs, each with the applied index of every
//! shard in it, and the log holds everything after.
//!
//! All files but the tables' go through [`disk::Disk`], so that the simulator can break them. The
//! [`directory`] module says whose files they are.
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | the log's format, torn writes and corruption | `wal/format.rs`, `wal/recover.rs` |
//! | memtables, read views and the row cache | `engine/` |
//! | the files that hold the batches of `log` shards | `segments.rs` |
//! | what happens on a full disk | `wal/queue.rs`, `tables/upkeep.rs`, `tables/reclaim.rs` |
//! | what a disk guarantees, and the worst disk that complies | `disk/mod.rs`, `disk/sim.rs` |
//! | recovery from every state that a crash can leave | `../tests/crash/` |

pub mod directory;
pub mod disk;
pub mod engine;
pub mod segments;
pub mod tables;
pub mod wal;
