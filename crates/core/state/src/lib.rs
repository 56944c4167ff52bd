//! What a committed command does. A state machine is deterministic: the same rows, stamp and command
//! give the same changes and the same answers on every replica, and at every replay.
//!
//! It never reads a clock, waits or touches a disk. It receives the rows that a command needs
//! ([`Rows`]) and returns what must change ([`Changes`]). The node writes those changes to its storage
//! engine, together with the applied index.
//!
//! # Where things are
//!
//! A module may use only those above it in this table, which `cargo xtask tidy` enforces.
//!
//! | module | responsibility |
//! | --- | --- |
//! | `progress`, `changes`, `hash` | rows, their changes and their hash, for every kind of shard |
//! | `id_map` | a map by the numbers of pages or connections |
//! | `keyspace` | what a `kv` shard stores: buckets, keys, locks and sessions; the operations on them |
//! | `users` | users, their permissions and their quotas |
//! | `executor` | runs a batch of operations over rows; collections as B+ trees |
//! | `redis` | the Redis commands on keys, scripts, and RDB files |
//! | `kv` | the state machine of keys: checks, encodes and applies batches, and scans |
//! | `leaderless` | one replica of a key in a leaderless bucket, its tombstones and Merkle tree |
//! | `two_phase` | a shard's part in two-phase commit |
//! | `id` | the state machine of ID namespaces |
//! | `meta` | the state machine of the cluster's members and shards |
//! | `tree` | the state machine of the coordination tree |
//! | `log` | the rows of a topic's partition, whose state machine is the crate `topic-log` |
//! | `machine` | passes a committed command to its state machine; removes expired keys and the pages of deleted collections (`machine/sweep.rs`) |

mod changes;
mod executor;
pub mod hash;
pub mod id;
mod id_map;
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
pub use id_map::IdMap;
pub use keyspace::Rows;
pub use machine::{Command, Loader, Machine, Reply, SWEEP_ROWS_MAX};
pub use meta::ShardKind;
