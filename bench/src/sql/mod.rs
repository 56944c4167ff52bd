//! SQL's commits, beside Galera and MySQL.
//!
//! | module | what it measures |
//! | --- | --- |
//! | [`sysbench`] | sysbench on a table of many shards |
//! | [`orders`] | a load like TPC-C, with its consistency conditions |
//! | [`large`] | large statements on one node, and small commits beside them |
//! | [`scale`] | each node's processor time for a commit, on 3, 5 and 9 nodes |

mod client;
pub mod large;
pub mod options;
pub mod orders;
pub mod paced;
pub mod scale;
mod shards;
pub mod subject;
pub mod sysbench;
pub mod workloads;

pub use client::{connect, execute, expect, insert};

/// Gives Underpin as much cache as the benchmarks give MySQL and Galera.
pub const CACHE: &str = "\n[storage]\nrow_cache_bytes = \"512 MiB\"\n";
