//! What all connections of a node share: the set of connections, users, statistics and logs.
//!
//! `Server` (`shared`) owns these parts. The checks and logs that apply to every command are here
//! too: `access`, `audit`, `monitor` and `revocation`.

pub mod access;
pub mod acl_log;
pub mod audit;
pub mod connections;
pub mod discovery;
pub mod latency;
pub mod login;
pub mod monitor;
pub mod pause;
pub mod quota;
pub mod revocation;
pub mod sentinel_access;
pub mod sentinel_events;
pub mod shared;
pub mod slowlog;
pub mod stats;
