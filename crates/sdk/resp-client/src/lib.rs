//! The part of the Rust SDK that needs no sockets: an async client that speaks RESP.
//!
//! A [`Cluster`] reads ([`get`](Cluster::get), [`range`](Cluster::range)), [watches](Cluster::watch)
//! keys, runs [transactions](Cluster::transact) and [sends](Cluster::call) other Redis commands.
//! Programs import it from `underpin_client`, which re-exports this crate as its module `handle`.
//!
//! The client takes connections, time, tasks and randomness from a [`World`]. A world only carries
//! bytes, so the simulator tests the same pooling, deadlines and retries that programs run.
//!
//! | where it runs | what returns the `Cluster` |
//! | --- | --- |
//! | in any program, over sockets | `underpin_client::connect` |
//! | in a node's process | `underpin_runtime::Cluster::handle` |
//! | in the simulator, under a seed | `underpin_sim::run_layer` |
//!
//! ```
//! use underpin_resp_client::{Cluster, Error, Range};
//!
//! /// Takes one of ten seats, if one is free.
//! async fn sit(cluster: &Cluster, guest: &str) -> Result<bool, Error> {
//!     cluster
//!         .transact(|mut transaction| async move {
//!             let free = transaction.range(&Range::prefix("seat:")).await?.len() < 10;
//!             if free {
//!                 transaction.set(format!("seat:{guest}"), "taken");
//!             }
//!             Ok(free)
//!         })
//!         .await
//! }
//! ```
//!
//! A call was done (`Ok`), may have been done ([`Error::Unknown`]), or was not done (every other
//! [`Error`]). A future may be dropped at any time; if it writes, its outcome is then unknown.
//!
//! Inside a node's process, requests pass the Redis gateway like those of any client, with the same
//! limits and permissions. A service keeps its own state in a [`handle::db::Database`] instead.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `cluster` | the client's methods |
//! | `command` | a command, and whether it may be retried |
//! | [`error`] | the outcomes of a call and of one attempt |
//! | `pool` | connections, failover between endpoints, and retries |
//! | `transaction` | optimistic transactions |
//! | [`steps`] | the commands of a transaction, which the blocking client uses too |
//! | [`watch`] | changes of keys |

mod cluster;
mod command;
pub mod error;
mod pool;
pub mod steps;
mod transaction;
pub mod watch;

pub use base::MetaRefusal;
pub use cluster::Cluster;
pub use command::Command;
pub use error::{Attempt, Error, ErrorCode, ErrorReason};
pub use handle::{Bytes, Later, Line, Pending, Range, Task, Word, World};
pub use pool::Settings;
pub use transaction::Transaction;
pub use watch::{Change, Seen, Watch, Watched};
pub use wire::resp::Value;
