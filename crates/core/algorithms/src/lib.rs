//! Pure algorithms: Raft, store liveness, shard time; no I/O, no clock, no threads.
//!
//! Every core here has the same two verbs. `step(now, input, &mut effects)` takes in what happened
//! and says what must follow; `deadline()` says when to call it with a tick if nothing else happens
//! first. State is `Clone + Eq + Hash`, with timers as data, so that a test can fork a whole cluster
//! and a model checker can tell two states apart.
//!
//! * [`liveness`]: which nodes vouch for which, by heartbeats per pair of nodes.
//! * [`clock`]: the time that a shard's log entries carry.
//! * [`raft`]: one replica of one shard; leans on the other two.
//! * [`snowflake`]: ids that workers make by themselves.
//! * [`paxos`]: one value that nodes agree on without a leader.
//! * [`ring`]: where keys live when nobody keeps a list of them.
//! * [`versions`]: what a key holds where any node may write it.
//! * [`placement`]: which machines hold which shards, and what moves next.
//! * [`balance`]: which of a service's servers gets the next request.
//! * [`multicast`]: one message to all nodes, over a tree that repairs itself.
//! * [`byzantine`]: agreement among parties of which some lie.
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | elections, votes and pre-votes | `raft/election.rs` |
//! | leader leases, and the node heartbeats behind them | `raft/lease.rs`, `liveness.rs` |
//! | changing a shard's members | `raft/membership.rs` |
//! | when a lagging follower needs a snapshot | `raft/snapshot.rs` |
//! | shard time | `clock.rs` |
//! | CASPaxos | `paxos.rs` |
//! | version vectors | `versions.rs` |
//! | hash rings | `ring.rs` |
//! | which nodes hold which shards, and what moves when that changes | `placement/` |
//! | generating IDs, and the supply that a node or a program keeps | `snowflake/` |
//! | load-balancing algorithms, and their comparison | `balance/` |

pub mod balance;
pub mod byzantine;
pub mod clock;
pub mod liveness;
pub mod multicast;
pub mod paxos;
pub mod placement;
pub mod raft;
pub mod ring;
pub mod snowflake;
pub mod versions;
