//! What a service declares, and what it gets from the node that runs it.
//!
//! A service is a leaf crate with one [`Service`] value. The binary holds a list of these values.
//! From that list it builds the configuration, the command line, the listeners and the web page, and
//! every node calls each service's [`start`](Service::start) function with a [`Context`].
//!
//! The node owns the sockets, TLS, the users and a multi-threaded runtime. A service keeps its state
//! in the [`Database`](handle::db::Database), so any node can serve any of its requests.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `service` | the declaration: settings, listeners, permissions, page tab, commands, hooks |
//! | `context` | what a running service can ask of its node |
//! | [`settings`] | the declaration of a setting, and its value on a node |
//! | [`cluster_settings`] | the values that the cluster stores, and how they are changed |
//! | `hooks` | what a service tells its node: its health, its readiness, and what a stop needs |
//! | [`role`] | work that one elected node does for the cluster |
//! | `caller` | who is at the other end of a connection |
//! | [`proxy`] | learns a client's address and user from a trusted proxy |
//! | [`secrets`] | seals the secrets that a service must store |
//! | `users` | logins by a challenge or an access key, and changes of users |
//! | `audit` | what a service tells its node about logins, and for the audit log |
//! | `mysql_hash` | the hashes of passwords that come from a MySQL server |
//! | `verifier` | the checks of SCRAM and of MySQL's two password methods |
//! | [`resources`] | the compute pool, the memory budget and supervised tasks |
//! | [`http`] | runs HTTP requests within those limits |
//! | [`metrics`] | counters, gauges and histograms for `/metrics` |
//! | [`saved`] | keeps a list in a node's memory over a restart |
//! | [`usage`] | the sizes of what a service stores, for `underpin usage` |
//! | [`quota`] | a user's limits on connections, requests and bytes |
//! | [`backup`] | what a service adds to backups besides its system buckets |
//! | [`restore`] | how a restore treats its rows in a cluster that has some already |
//! | [`paused`] | the work that a restored cluster leaves alone until it is resumed |
//! | [`extract`] | how one of its tables, topics or other things is restored alone |
//! | [`apply`] | its sections in the file of `underpin apply` |
//! | [`cli`] | commands of the `underpin` binary: errors, exit codes, tables, HTTP requests |
//! | [`testing`] | nodes in memory, for a service's own tests |
//!
//! `docs/writing-a-service.md` walks through a complete example.

pub mod apply;
mod audit;
pub mod backup;
mod caller;
pub mod cli;
pub mod cluster_settings;
mod context;
pub mod extract;
mod hooks;
pub mod http;
pub mod metrics;
mod mysql_hash;
pub mod paused;
pub mod proxy;
pub mod quota;
pub mod restore;
pub mod role;
pub mod saved;
mod scram;
pub mod secrets;
mod service;
pub mod settings;
pub mod standby;
pub mod testing;
pub mod usage;
mod users;
mod verifier;

pub use ::handle::db::ClusterVersion;
pub use ::handle::peers::{Address, CallError, Node, Peers};
pub use audit::{AuditEntry, AuditKind, Claim, LoginAttempt, LoginKind};
pub use caller::{Caller, Connection, Credentials, Denied};
pub use context::{Context, Host};
pub use hooks::{Hooks, Objection, Probe, Probed, Problem};
pub use mysql_hash::MysqlHash;
pub use resources;
pub use role::Role;
pub use scram::{SCRAM_ITERATIONS, Scram, ScramCredential};
pub use service::{
    Action, Drain, GRPC, Listener, Preamble, Service, Started, Stream, StreamHandler, Tab,
};
pub use settings::{Live, Setting, Settings};
pub use users::{AccessKey, KeptPassword, ScramChange, User, UserChange, UserError, Users};
pub use verifier::{Verifier, Verifiers};

/// The typed database and calls between nodes, and the RESP client for [`Context::redis`].
pub mod handle {
    pub use ::handle::{db, locked, peers};
    pub use resp_client::*;
}

/// Marks a request that a service sends to an address that a client chose. Every node's HTTP and
/// gRPC listeners refuse such requests, under whichever name or proxy they arrive.
pub const OUTBOUND_HEADER: &str = "underpin-outbound";

/// Bytes as lower-case hexadecimal digits.
pub fn hex(bytes: &[u8]) -> String {
    hex_simd::encode_to_string(bytes, hex_simd::AsciiCase::Lower)
}
