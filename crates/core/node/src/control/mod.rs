//! What a node does on its own account, so that the cluster becomes what the map says.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `registration` | the node's own record in the map, including the version that it supports |
//! | `hosting` | which replicas this node creates and drops |
//! | `membership`, `voters` | the changes of members that a shard's leader makes |
//! | `full_replicas` | replicas that have no room to catch up |
//! | `controller`, `merges` | placement and merges, planned by the leader of `meta` |
//! | `reports` | what a leader tells other nodes about its shards |
//! | `shutdown` | stopping in good order |

mod controller;
pub mod full_replicas;
pub mod hosting;
pub mod membership;
mod merges;
pub mod registration;
pub mod reports;
mod shutdown;
mod voters;

/// The parts of this folder that have state.
#[derive(Debug, Default)]
pub(crate) struct Control {
    pub hosting: hosting::Hosting,
    pub controller: controller::Controller,
    pub reports: reports::Reports,
    pub shutdown: shutdown::Shutdown,
}
