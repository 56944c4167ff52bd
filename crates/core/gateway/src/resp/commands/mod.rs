//! The commands that the gateway implements, one module for each family. Commands on keys are in
//! `state::redis`.
//!
//! A command is a function that takes its arguments and only the parts of the connection or server
//! that it uses. It writes its reply, or returns a `Plan`: a call to the node and the format of the
//! reply. It never sends anything itself. `table/rows.rs` explains how to add one.

pub mod acl;
pub mod admin;
pub mod buckets;
pub mod caches;
pub mod client;
pub mod cluster;
pub mod command;
pub mod config;
pub mod connection;
pub mod consistency;
pub mod filtered_scan;
pub mod ids;
pub mod info;
pub mod latency;
pub mod members;
pub mod pause;
pub mod pubsub;
pub mod recover;
pub mod scan;
pub mod sentinel;
pub mod session;
pub mod shards;
pub mod slowlog;
pub mod snapshot;
pub mod status;
pub mod system_buckets;
pub mod trace;
pub mod tracking;
pub mod transaction;
pub mod watch;
