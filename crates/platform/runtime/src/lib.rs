//! The real world: sockets, threads, timers, files.
//!
//! [`start`] runs one node: it opens the data directory, and lives on one thread that owns the node
//! and its sockets, with helper threads for what waits on a disk. The module `driver` is
//! that thread, `helpers` the others; [`clock`] and [`metrics`] are what their names say.
//!
//! ```text
//!   clients, peers      driver                    helpers
//!   ==============      ================          ==================
//!   socket  <-------->  gateway | links
//!                         |  inputs
//!                         v
//!                       Node::step, turn --Log--> log: one write, one sync
//!                         |     ^-------Logged----'
//!                         |------------Fetch----> fetch: rows from tables
//!                         |------------Flush----> upkeep: memtables out, merging
//!                         '--> answers, messages
//! ```
//!
//! The runtime knows no client protocol: whoever starts a node brings the gateway. HTTP and other
//! async code reach the node through a [`Cluster`], layers through [`Cluster::handle`].
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | I/O threads for clients' sockets | `driver/io_threads/mod.rs` |
//! | TLS between nodes | `driver/links/transport.rs` |
//! | tunnels around a broken link | `driver/links/routes.rs`, `driver/links/tunnel.rs` |
//! | heartbeats that continue while a long script runs | `driver/links/heartbeats.rs` |
//! | how HTTP requests reach a gateway | `driver/local_conns.rs` |
//! | how clients with TLS reach a gateway | `streams.rs`, `pipe.rs` |
//! | the handle inside a node's process | `in_process.rs` |
//! | services' reads that need no request | `shared_node.rs` |
//! | calls between the services of different nodes | `service_calls/mod.rs` |
//! | supported file systems | `filesystem.rs` |

pub mod clock;
mod cluster;
mod driver;
mod filesystem;
mod helpers;
mod in_process;
mod key_estimates;
pub mod metrics;
mod open;
mod options;
mod peer_tls;
mod pipe;
mod queue;
mod server;
mod service_calls;
mod shared_node;
mod socket;
mod streams;
pub mod usage;
mod version;

pub use clock::ClockTest;
pub use cluster::{Cluster, LinkStatus};
pub use key_estimates::key_estimates;
pub use metrics::Metrics;
pub use open::{DiskOptions, Opened, format};
pub use options::{Bind, Limits, Proxies, ServerOptions};
pub use peer_tls::{PeerKeys, PeerTls};
pub use server::{Exit, Gateway, GatewaySetup, Server, StartError, start, start_opened};
pub use service_calls::ServiceCalls;
pub use socket::prepare_socket;
pub use wire::peer::{LinkKind, Secret};

/// What [`Cluster::exchange`] calls too large if the node's memory for requests has no room for it.
pub const BEYOND_BUDGET: &str = "answer beyond the budget";
