//! The services of this binary, with their commands, and their parts of `backup`, `restore` and
//! `node remove`. The crate `host` runs them.

pub mod commands;
pub mod hooks;

use kit::{Listener, Service};

/// Every service. A new one is added here and to this crate's dependencies.
pub const ALL: &[Service] = &[
    balance::SERVICE,
    rpc::SERVICE,
    lab::SERVICE,
    coordinator::SERVICE,
    outbox::SERVICE,
    schemas::SERVICE,
    topics::SERVICE,
    kafka::SERVICE,
    rocketmq::SERVICE,
    files::SERVICE,
    files_client::SERVICE,
    jobs::SERVICE,
    sql::SERVICE,
    monitor::SERVICE,
];

/// The listeners that services declare, each once.
pub fn listeners() -> Vec<Listener> {
    host::services::listeners(ALL)
}
