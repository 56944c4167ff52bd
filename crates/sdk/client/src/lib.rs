//! The Rust SDK: a small RESP client that reports when the outcome of a request is unknown.
//!
//! Ordinary Redis clients work with Underpin; this one adds what they lack. A request has three
//! outcomes, not two: it was **done** (there is an answer), it was **not done** or refused, or the
//! outcome is **unknown**, because the connection was lost after the request had left or the
//! cluster itself lost track of it. [`Error`] tells them apart, so that a caller never has to guess
//! whether it may send a write again.
//!
//! ```no_run
//! use underpin_client::{Client, Command, Error, Options};
//!
//! let options = Options::new(["127.0.0.1:6379", "127.0.0.1:6380", "127.0.0.1:6381"]);
//! let mut client = Client::new(options);
//!
//! match client.call(&Command::write(["INCR", "visits"])) {
//!     Ok(value) => println!("done: {value:?}"),
//!     Err(Error::Unknown { .. }) => println!("it may have been counted; look before sending again"),
//!     Err(error) => println!("it was not counted: {error}"),
//! }
//!
//! // In a session, each write has a number, and the cluster executes each number only once. The
//! // client can then retry a write whose outcome is unknown, and gets the original reply.
//! client.open_session(std::time::Duration::from_secs(60))?;
//! client.call(&Command::write(["INCR", "visits"]))?;
//! # Ok::<(), Error>(())
//! ```
//!
//! What happens to a call, in order:
//!
//! 1. Without a connection, the endpoints are tried in turn, starting with the one after the last
//!    failure. An error lists the last failure of each endpoint. The client gives up on an endpoint
//!    that accepts connections but does not answer after twice `connect_timeout`.
//! 2. `-TRYAGAIN`, `-CLUSTERDOWN` and a connection that is lost *before* the whole request was sent
//!    mean that nothing happened. The call is retried after a short pause, until its deadline.
//! 3. A connection that is lost *after* that, or `-UNKNOWN`, leaves the outcome unknown. The client
//!    then retries a [read](Command::read), a write that is marked as
//!    [repeatable](Command::repeatable), and any write of a session, under its old number. Any
//!    other write returns [`Error::Unknown`].
//! 4. Once an attempt at a write has had an unknown outcome, the call ends with a reply or with
//!    [`Error::Unknown`], because a later "not done" applies only to its own attempt. A read
//!    without a reply counts as not done.
//!
//! The client is one connection used by one thread; it blocks, and it has no background work. Async
//! programs call [`connect`], whose [`Cluster`] many tasks share.
//!
//! [`Ids`] generates unique ids in the program itself, without a request for each.
//!
//! ```no_run
//! use underpin_client::{Ids, Options};
//!
//! let mut ids = Ids::new(Options::new(["127.0.0.1:6379"]), "default");
//! let order = ids.next_id()?;
//! # Ok::<(), underpin_client::Error>(())
//! ```
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | the async handle over sockets | `sockets.rs` |
//! | blocking transactions | `client/transaction.rs` |
//! | watching keys | `watch.rs` |
//! | generating IDs locally | `ids.rs` |

mod channel;
mod claim;
mod client;
mod connection;
mod ids;
mod level;
mod lock;
mod options;
mod silent;
mod sockets;
mod stream;
pub mod tcp;
pub mod tree;
mod watch;

/// The layout of ids, for decoding them without a request.
pub use algorithms::snowflake;
pub use channel::Channel;
pub use claim::{Claim, Grant, WAIT_MAX};
pub use client::{Client, Transaction};
pub use ids::Ids;
pub use level::Level;
pub use lock::{Lock, LockOptions};
pub use options::Options;
pub use resp_client::{
    Attempt, Change, Cluster, Command, Error, ErrorCode, ErrorReason, MetaRefusal, Range, Seen,
    Watched, Word,
};
pub use silent::is_known as is_known_silent;
pub use sockets::connect;
pub use stream::{Stream, secure, tls_config};
pub use watch::Watcher;
pub use wire::resp::Value;

/// The async client with all its types, and the typed database that services use.
pub mod handle {
    pub use ::handle::{db, peers};
    pub use resp_client::*;
}
