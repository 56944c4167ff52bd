//! A client of another server, and what it asks that server.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `options` | how the source is reached |
//! | `filter` | which of the source's tables are replicated |
//! | `connection` | MySQL's protocol |
//! | `login` | TLS and authentication |
//! | `position` | places in the binlog |
//! | `snapshot` | a snapshot at a known position, without stalling the source's writers |
//! | `catalog` | the databases and tables of a server |
//! | `columns` | the columns of a table, and how they differ from ours |
//! | `documents` | JSON documents with the types of their values |
//! | `coverage` | whether the source shows all of its tables, and logs all of their changes |
//! | `environment` | what the source's statements depend on and its binlog does not tell |
//! | `triggers` | the source's triggers, and the user's privileges |
//! | `functions` | the source's stored functions |
//! | `zone` | the source's system time zone |

pub mod catalog;
pub mod columns;
pub mod connection;
pub mod coverage;
pub mod documents;
pub mod environment;
pub mod filter;
pub mod functions;
pub mod login;
pub mod options;
pub mod position;
pub mod snapshot;
pub mod triggers;
pub mod zone;
