//! One module per framed client protocol: bytes in to requests, answers to bytes out.
//!
//! A gateway is a state machine without sockets, so that the simulator can push a client's real
//! bytes through whole simulated clusters. It knows what a protocol's commands mean; what they
//! change is the service's business, and who agrees on it the node's.
//!
//! # Where things are
//!
//! | topic | files |
//! | --- | --- |
//! | the Redis commands about connections and servers | `resp/table.rs`, `resp/rows.rs` |
//! | `MULTI` and `WATCH`; `UNDERPIN.ONCE` | `resp/multi.rs`, `resp/once.rs` |
//! | `SCAN`, `KEYS` and `DBSIZE` | `resp/walk.rs` |
//! | pub/sub and client-side caching | `resp/channels.rs`, `resp/tracking.rs` |
//! | unread replies, and the limit on clients' memory | `resp/output.rs`, `resp/memory.rs` |
//! | failures as Redis errors | `resp/errors.rs` |
//! | slow commands | `resp/slowlog.rs`, `resp/latency.rs` |
//! | snapshots for backups | `resp/copy.rs` |
//! | ZooKeeper connections and four-letter words | `zookeeper/conn.rs`, `zookeeper/words.rs` |
//! | permission checks | `resp/access.rs`, `zookeeper/access.rs` |
//! | passwords, users and the audit log | `guard.rs`, `book.rs`, `audit.rs` |

pub mod accounts;
mod audit;
pub mod book;
pub mod guard;
pub mod resp;
mod sampler;
pub mod zookeeper;
