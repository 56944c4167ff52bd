//! A node's durable storage, and its recovery after a crash.
//!
//! A write passes through the crate in three steps. Its entry goes to the [`wal`], which all shards
//! of the node share, and is durable after one sync. Once the entry is committed, its rows go to
//! the [`engine`]'s memtable, where the node's thread reads them. A full memtable is frozen, and a
//! helper thread writes it into the [`tables`] on disk as one sorted run. The log may then drop the
//! entry.
//!
//! After a crash, the tables contain only complete runs, each of which includes the applied index
//! of every shard in it. The log contains everything that came later.
//!
//! All files except those of the tables are accessed through [`disk::Disk`], so that the simulator
//! can inject faults. The [`directory`] module records which node the files belong to.
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | the log's format, torn writes and corruption | `wal/format.rs`, `wal/recover.rs` |
//! | memtables, read views and the row cache | `engine/` |
//! | the files that hold the batches of `log` shards | `segments.rs` |
//! | what happens on a full disk | `wal/queue.rs`, `tables/upkeep.rs`, `tables/space.rs` |
//! | what a disk guarantees, and the worst disk that complies | `disk/mod.rs`, `disk/sim.rs` |
//! | recovery from every state that a crash can leave | `../tests/crash/` |

pub mod directory;
pub mod disk;
pub mod engine;
pub mod segments;
pub mod tables;
pub mod wal;
