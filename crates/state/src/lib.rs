//! What a committed command does. A state machine is deterministic: the same rows, stamp and command
//! give the same changes and the same answers on every replica, today and at every replay.
//!
//! It never reads a clock, never waits and never touches a disk. It is handed the rows that a
//! command declared it would read ([`Rows`]) and pushes what must change onto [`Changes`]; whoever
//! hosts it (the node) turns those into writes of its engine, in one step with the applied index.
//!
//! All state is rows. A shard's rows are divided into [`Space`]s, each of which can be emptied at
//! once; space 0 belongs to the shard itself (sessions), the others to the state machine.
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | operations on strings, and their execution | `kv/op.rs`, `kv/exec.rs` |
//! | scans, and batches of many keys | `kv/walk.rs`, `kv/pieces.rs` |
//! | the format of a row, and the removal of expired keys | `row.rs`, `sweep.rs` |
//! | the Redis commands on keys, for clients and scripts | `redis/table.rs` |
//! | large collections as pages | `redis/collection.rs`, `redis/tree.rs`, `redis/cold.rs` |
//! | what scripts may call; `DUMP`, `RESTORE` and RDB files | `redis/script.rs`, `redis/rdb/` |
//! | deduplication of retried requests | `session.rs` |
//! | keyspace notifications, and messages published by a transaction | `events.rs`, `channel.rs` |
//! | a shard's part in two-phase commit | `legs.rs` |
//! | commands and checksums of leaderless buckets | `copies/` |
//! | the coordination tree: writes, rows, reads and watches | `tree/` |
//! | locks, and the supply of IDs | `lock.rs`, `id.rs` |
//! | the rows of a topic's partition | `log.rs` |
//! | users and their permissions | `users/` |
//! | the cluster's members and the map of shards | `meta/` |

mod changes;
mod executor;
pub mod hash;
pub mod id;
pub mod keyspace;
pub mod kv;
pub mod leaderless;
pub mod log;
pub mod machine;
pub mod meta;
pub mod progress;
pub mod redis;
pub mod tree;
pub mod two_phase;
pub mod users;

pub use changes::{Change, Changes, RowKey, Space};
pub use keyspace::Rows;
pub use machine::{Command, Loader, Machine, Reply, SWEEP_ROWS_MAX};
pub use meta::ShardKind;
