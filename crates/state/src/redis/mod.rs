//! Redis' commands on keys: what a request or a line of a script asks for, carried out on rows.
//!
//! Two kinds of command stand in one [`table`]:
//!
//! - *Plain* ones (SET, INCR, EXPIRE ...) become an operation of [`kv`](crate::kv), which says
//!   beforehand which rows it reads; the log holds the operation and every replica applies it.
//! - *Data* commands (HSET, ZADD, SORT ...) are functions over rows. The shard's leader runs them
//!   once, on its rows and the outcome of what its log holds already, and the log gets the rows that
//!   changed. So they need not know their rows beforehand, and their code may change.
//!
//! A client's data command is an [`Op::Command`](crate::keyspace::Op::Command); in a batch that has one
//! and writes, everything is run that way. [`Call::call`] runs either kind, for scripts.
//!
//! **A new command** is a row in `table` and a function:
//!
//! ```text
//! row(Hashes, "hstrlen", 3, READ | FAST, KEY, "3.2.0", Data(hash::hstrlen), "Length of a field's value."),
//!
//! pub(super) fn hstrlen(on: &mut Call) -> Said {
//!     let hash = on.hash(&on.args[1])?;
//!     Ok(integer(hash.get(on, &on.args[2])?.map_or(0, |value| value.len())))
//! }
//! ```
//!
//! The arity was checked. A command answers in the forms of [`Answer`], which one place writes for
//! both versions of the protocol, and errs with the text that Redis has ([`Wrong`]); it must not
//! have changed anything then. It is deterministic: time and chance come from the [`Call`].

pub mod args;
mod bits;
mod call;
mod chance;
mod channel;
mod cold;
mod collection;
pub mod errors;
mod function;
mod geo;
pub(crate) mod hash;
mod hll;
mod keys;
mod list;
mod lock;
pub mod number;
mod plain;
mod prefetch;
pub mod rdb;
pub mod replicated;
mod request;
mod scan;
mod script;
mod script_keys;
pub mod session;
mod set;
pub mod shape;
mod sort;
mod sorted;
mod stream;
mod strings;
pub mod table;
mod under;
pub mod users;

pub use crate::executor::Wrong;
pub use args::Context;
pub use call::{Call, Said};
pub use call::{Plan, Run};
pub use hash::FIELD_EXPIRY_MS_MAX;
pub use request::{
    blocks, changes_elements, draws, grows, keys, may_be_kept, only_waits, patience_ms, roams,
    wait_line, writes,
};
pub(crate) use request::{dump, run};
pub use script::time_scripts_by;
pub use shape::Shape;
pub use under::under;

use call::integer;
