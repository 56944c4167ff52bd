//! One deterministic node: hosts shards, routes requests, orders them through the shards' logs,
//! applies what was committed and answers.
//!
//! A node is a core like the protocols in it: inputs in, effects out, time as an argument. Whoever
//! drives it (the runtime with real sockets and disks, the simulator with seeded ones) follows one
//! cycle, a *turn*:
//!
//! 1. [`Node::step`] with every input that is ready (bytes from peers first, then clients);
//! 2. [`Node::turn`] once: queued client work in round-robin up to a budget, slices of scans,
//!    proposals, applies; everything that must be written is gathered into one [`Effect::Log`];
//! 3. carry out the effects: peer messages and the log write in parallel, answers to the gateways;
//! 4. sleep until the next input or [`Node::deadline`].
//!
//! Waiting happens at three seams: peer messages, log syncs ([`Effect::Log`] →
//! [`Input::Logged`]) and rows that are not in memory ([`Effect::Fetch`] → [`Input::Fetched`]).
//!
//! # The parts
//!
//! Each folder uses only the folders above it, and `cargo xtask tidy` checks that. A part owns its
//! state and is called with a context of the parts above it. Only `node/` sees them all.
//!
//! | folder | what it is about |
//! | --- | --- |
//! | `core/` | what all parts share: time, the storage engine, peers, and a turn's output |
//! | `machine/` | what each kind of shard does besides changing rows; a new kind plugs into `Driver` |
//! | `replica/` | Raft, the log, reads, snapshots and flushes; `replica/mod.rs` lists a replica's parts |
//! | `cluster/` | what this node knows about the other nodes and their shards, with its cache of the index |
//! | `router/` | requests in flight: routing by `Call::describe`, forwarding and retries |
//! | `tasks/` | work with several steps: transactions, scans, watches, splits, leaderless buckets; a task acts through a `Context` (`tasks/context.rs`) |
//! | `control/` | membership, placement and shutdown |
//! | `node/` | [`Node`], which connects the parts |

mod cluster;
mod control;
mod core;
mod machine;
mod node;
mod replica;
mod router;
mod tasks;

pub use crate::core::effect::{Boot, Effect, Fetch, FetchId, Fetched, Input, Link, Room};
pub use crate::core::heartbeats::Heartbeats;
pub use crate::core::options::Options;
pub use crate::core::peer::{describe_message, is_heartbeat, rewrite_message, step_in_message};
pub use crate::core::range_read::{RangeRead, Walked};
pub use crate::core::shard_ids::{KV, META, TREE, is_local};
pub use crate::core::work::Work;
/// Which machines hold which shards, for whoever shows it.
pub use algorithms::placement as planning;
/// How ids are made, for whoever lets clients choose.
pub use algorithms::{ring, snowflake};
pub use node::Node;
pub use node::direct_read::{AdmittedRead, DirectRead};
pub use replica::disk_space::RoomCounts;
pub use replica::snapshot::rewrite_chunk;
pub use replica::{Observed, ReadCounts};
pub use storage::directory::Identity;
pub use tasks::pubsub::Channels;
