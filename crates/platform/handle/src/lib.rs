//! The cluster as a transactional database for async code.
//!
//! A service keeps its state in a [`Database`](db::Database) and calls its instances on other nodes
//! through [`Peers`](peers::Peers). It takes time, tasks and randomness from a [`World`], so the same
//! code runs in a node's process, in a unit test and in the simulator.
//!
//! All requests here are typed, and this crate knows no wire protocol. The client that speaks RESP
//! is part of the SDK (`crates/sdk/resp-client`), and runs in a [`World`] too.
//!
//! | module | what it is about |
//! | --- | --- |
//! | [`db`] | keys, ranges, transactions, watches, logs and leader election |
//! | [`peers`] | calls between the instances of a service |
//! | `world` | the trait that supplies time, tasks, randomness and connections |
//! | `task` | spawned tasks and their results |
//! | `live` | an option that may change while its user runs |
//! | `backoff` | the pauses between the attempts of a call |
//! | `range`, `word` | ranges of keys, and the conversion of arguments to bytes |

mod backoff;
pub mod db;
mod live;
pub mod peers;
mod range;
mod task;
mod word;
mod world;

pub use backoff::Tries;
pub use bytes::Bytes;
pub use live::Live;
pub use range::Range;
pub use task::{Task, locked};
pub use word::Word;
pub use world::{Later, Line, Pending, World, until};
