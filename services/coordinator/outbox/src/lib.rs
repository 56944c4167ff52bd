//! `underpin outbox`: the relay of the local message table.
//!
//! A service inserts a row into its outbox table in the same local transaction as its change. The
//! relay delivers each row at least once, and then deletes it. It runs as a process of its own
//! beside the database, and needs no cluster.
//!
//! - **No row is lost.** Ids are not committed in order, so the relay keeps no position. It selects
//!   the rows that are still there.
//! - **Each key's rows arrive in order.** A row is sent only after the one before it was accepted or
//!   set aside. A lease lets one relay work on a table, and the others stand by.
//! - **One bad row does not stop the others.** While it waits for a retry, only its key waits.
//!
//! | module | what it does |
//! | --- | --- |
//! | `cli` | the commands |
//! | `relay` | the loop: select, deliver, settle, wait |
//! | `lease` | the lock that lets one relay work on a table |
//! | `table` | the schema, and the statements that read and change rows |
//! | `database` | connections |
//! | `tls` | the TLS options of a database's URL |
//! | `destination` | HTTP endpoints and Redis streams |

mod cli;
mod database;
mod destination;
mod lease;
mod relay;
mod table;
mod tls;

/// The declaration. It adds a command, and nothing to a node.
pub const SERVICE: kit::Service =
    kit::Service { name: "outbox", commands: &[cli::OUTBOX], ..kit::Service::EMPTY };
