//! What runs the services of a node. `kit` is their side of it.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `host` | the node as services see it: database, logins, permissions |
//! | `nodes` | the other nodes with their listeners, and calls to them |
//! | `address_book` | keeps those listeners' addresses across a restart |
//! | `surroundings` | gives the Redis gateway those addresses, and figures for `INFO` |
//! | `users` | verifiers, access keys and changes of users |
//! | `running`, `threads` | the listeners, and the threads that serve them |
//! | `port`, `socket` | admit a listener's clients, and watch their streams |
//! | `other_nodes`, `clients`, `caches` | ask the other nodes for their Redis clients and their parts of caches |
//! | `sentinel`, `replica_clients` | the Sentinel port, and the clients that have asked for replicas |
//! | `cut_off` | sends the gRPC port's clients away from a node without a majority |
//! | `slow_commands` | saves the entries of SLOWLOG, and lists those of all nodes |
//! | `traffic` | the metrics of requests to the tree and to the services' HTTP routes |
//! | `usage` | the metrics of memory, connections and panics |

mod address_book;
mod caches;
mod clients;
mod cut_off;
mod host;
mod logins;
mod nodes;
mod other_nodes;
mod port;
mod replica_clients;
mod running;
mod sentinel;
mod slow_commands;
mod socket;
pub(crate) mod standby;
mod surroundings;
mod threads;
mod traffic;
mod usage;
mod users;

pub use host::Access;
pub(crate) use host::wall_clock;
pub use logins::LoginQueues;
pub use nodes::Advertised;
pub use port::{Arrival, Port};
pub use running::{Running, Sockets, Start};
pub use sentinel::SENTINEL;
pub use surroundings::RedisSurroundings;
pub use threads::Threads;
pub use traffic::TreeTraffic;
pub use users::DEV_KEY;

use kit::{Listener, Service};

/// The listeners that these services declare, each once.
pub fn listeners(services: &[Service]) -> Vec<Listener> {
    let mut listeners: Vec<Listener> = Vec::new();
    for listener in services.iter().flat_map(|service| service.listeners) {
        if !listeners.contains(listener) {
            listeners.push(*listener);
        }
    }
    listeners
}
