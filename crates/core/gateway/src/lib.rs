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
//! | the folders of the Redis protocol, and the path of one request | `resp/mod.rs` |
//! | the command table, and how to add a command | `resp/table/rows.rs` |
//! | commands about connections, the server and the cluster | `resp/commands/` |
//! | checking and running a request | `resp/dispatch/request.rs`, `resp/dispatch/execute.rs` |
//! | the order of a connection's requests and replies | `resp/conn/pipeline.rs` |
//! | `MULTI` and `WATCH`; `EXEC` | `resp/commands/transaction.rs`, `resp/dispatch/exec.rs` |
//! | `UNDERPIN.ONCE` and `LOCK.FENCED` | `resp/dispatch/wrappers.rs` |
//! | `SCAN`, `KEYS` and `DBSIZE` | `resp/commands/scan.rs` |
//! | pub/sub and client-side caching | `resp/conn/subscriber.rs`, `resp/conn/tracking.rs` |
//! | unread replies, and the limit on clients' memory | `resp/reply/output.rs`, `resp/server/connections.rs` |
//! | answers as replies, and failures as Redis errors | `resp/reply/format.rs`, `resp/reply/errors.rs` |
//! | slow commands | `resp/server/slowlog.rs`, `resp/server/latency.rs` |
//! | snapshots for backups | `resp/commands/snapshot.rs` |
//! | ZooKeeper connections and four-letter words | `zookeeper/conn.rs`, `zookeeper/words.rs` |
//! | the quotas of users | `quota.rs`, `resp/server/quota.rs` |
//! | permission checks | `resp/server/access.rs`, `zookeeper/access.rs` |
//! | passwords, users and the audit log | `guard.rs`, `book.rs`, `audit.rs`, `audit_backlog.rs` |
//! | the cluster's settings, and `CONFIG` | `settings.rs`, `resp/commands/config.rs` |
//! | the delay after failed logins | `throttle.rs` |

pub mod accounts;
pub mod audit;
pub mod audit_backlog;
pub mod book;
pub mod guard;
pub mod quota;
pub mod resp;
mod sampler;
pub mod settings;
pub mod throttle;
pub mod zookeeper;
