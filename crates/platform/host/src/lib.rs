//! Hosts a node in a process: its gateways, its services, its users and its listeners with TLS.
//!
//! This is the part of the server that requests pass through. It is a crate of its own so that it is
//! optimised, while the binary's commands and configuration are not. It knows no particular service.
//!
//! | module | what it is about |
//! | --- | --- |
//! | [`local`] | puts storage, node, gateways and runtime together, and starts them |
//! | [`services`] | the node as services see it, and their listeners |
//! | [`tls`] | TLS for clients and between nodes |
//! | [`proxies`] | the proxies in front of each listener |
//! | `secrets` | chooses the key that seals secrets, and keeps the stored ones sealed with it |
//! | [`settings`] | keeps the cluster's settings in force on the node |
//! | [`differences`] | finds the settings in which the nodes differ |
//! | [`users`] | keeps the users current, and hashes their passwords |
//! | [`sizing`], [`descriptors`] | a node's share of the memory, the cores and the file descriptors |
//! | [`memory`] | the allocator of the process |

mod address;
pub mod descriptors;
pub mod differences;
pub mod local;
pub mod memory;
pub mod proxies;
mod secrets;
pub mod services;
pub mod settings;
pub mod sizing;
pub mod tls;
pub mod users;

pub use address::Address;

pub use users::audit::Audit;
