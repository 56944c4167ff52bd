//! Load balancing: one registry of services, and every classic way to bring requests to their servers.
//!
//! ```text
//!  configuration ─┐                 ┌─ http     reverse proxy, redirects, PAC files
//!  HTTP API ──────┼─▶  registry  ───┼─ tcp      any protocol
//!  health checks ─┘  who, how well, ├─ dns      names to addresses
//!                    whose turn     └─ packets  the kernel's, by NAT or direct routing
//! ```
//!
//! [`Balance`] runs it all in one process, without a cluster. Nobody but the registry knows which
//! servers there are and how they are, so that draining one drains it everywhere, at once. The
//! algorithms are `::algorithms::balance`; [`config`] is what users write.
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | the servers, their health checks, and the choice of one | `registry/` |
//! | the configuration, and reloading it | `config/`, `run.rs` |
//! | an HTTP request through hyper, and the fast path without it | `http/proxy.rs`, `http/plain/` |
//! | where a request ends, which prevents smuggling | `net/framing.rs` |
//! | WebSockets, and TLS to servers | `http/upgrade.rs`, `net/dial.rs` |
//! | the floating IP, and state shared between balancers | `address/`, `shared.rs` |
//! | DNS, nftables rules and Consul's API | `dns.rs`, `packets/plan.rs`, `api/consul.rs` |
//! | `underpin balance` and `underpin service`, and the link to a cluster | `cli/`, `cli/cluster.rs` |

mod address;
mod api;
mod cli;
pub mod cluster;
pub mod config;
mod dns;
mod forward;
mod http;
mod net;
mod packets;
pub mod registry;
mod run;
mod shared;
pub mod source;
mod tcp;

pub use ::algorithms::balance as algorithms;
pub use address::plan as address_plan;
pub use packets::{Accepting, rules as packet_rules};
pub use run::{Balance, check};

/// What the balancer adds to the binary. It runs in a process of its own, so a node only serves its
/// tab, which shows what balancers share through the cluster.
pub const SERVICE: kit::Service = kit::Service {
    name: "balance",
    tab: Some(kit::Tab {
        id: "services",
        title: "Services",
        files: &[("services.js", include_str!("../page/services.js"))],
    }),
    commands: cli::COMMANDS,
    ..kit::Service::EMPTY
};
