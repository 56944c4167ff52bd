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
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | the inputs and effects of a node | `effect.rs` |
//! | the node's parts, and what it knows about other nodes | `node/`, `roster.rs` |
//! | a replica: writes, computed commands, key locks, change history | `shard/` |
//! | idle shards and their deadlines | `shards.rs`, `timed.rs` |
//! | requests across shards: routing, transactions, ranges, watches, snapshots | `across/` |
//! | splitting and placing shards | `spans/` |
//! | leaderless and Paxos buckets | `copies/` |
//! | the segment files of topics: syncs, catching up and repair | `logs/` |
//! | the coordination tree's clients | `tree/` |
//! | pub/sub and client-side caching | `channels/` |
//! | reads at weaker consistency levels, and long scans | `levels.rs`, `scan.rs` |
//! | which replicas vote, and disaster recovery | `placement.rs`, `recover.rs` |
//! | sending snapshots, flushing memtables, full disks | `snapshot.rs`, `flush.rs`, `room.rs` |
//! | the node's supply of IDs, and request traces | `ids.rs`, `traces.rs` |

mod across;
mod channels;
mod clients;
mod control;
mod copies;
mod core;
mod descriptor;
mod directory;
mod effect;
mod failover;
mod flush;
mod heartbeats;
mod ids;
mod levels;
mod logs;
mod node;
mod options;
mod outbox;
mod peer;
mod placement;
mod raft_frames;
mod recover;
mod room;
mod roster;
mod scan;
mod shard;
mod shards;
mod snapshot;
mod spans;
mod status;
mod timed;
mod traces;
mod tree;
mod work;

pub use channels::Channels;
pub use copies::is_own;
pub use effect::{Boot, Effect, Fetch, FetchId, Fetched, Input, Room};
pub use heartbeats::Heartbeats;
pub use node::{KV, META, Node, TREE};
pub use options::Options;
pub use peer::{describe_message, is_heartbeat, rewrite_message, step_in_message};
/// Which machines hold which shards, for whoever shows it.
pub use protocols::placement as planning;
/// How ids are made, for whoever lets clients choose.
pub use protocols::{ring, snowflake};
pub use room::RoomCounts;
pub use snapshot::rewrite_chunk;
pub use status::{Observed, ReadCounts};
pub use storage::directory::Identity;
pub use work::Work;
