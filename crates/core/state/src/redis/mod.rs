//! The Redis commands on keys, for clients and for scripts.
//!
//! The [`table`] has two kinds of command:
//!
//! - A *plain* command (`SET`, `INCR`, `EXPIRE`) becomes an [`Op`](crate::keyspace::Op), which names its
//!   rows in advance. The log holds the operation, and every replica applies it.
//! - A *data* command (`HSET`, `ZADD`, `SORT`) is a function over rows. The shard's leader runs it once and
//!   logs the changed rows. It therefore need not name its rows in advance, and its code may change between
//!   versions. If a batch that writes has a data command, all of it is run that way.
//!
//! **To add a command,** write a row in `table.rs` and a function in the file of its type, and list its ACL
//! categories in `users/category.rs`:
//!
//! ```text
//! row(Hashes, "hstrlen", 3, READ | FAST, KEY, "3.2.0", Data(hash::hstrlen), "Length of a field's value."),
//!
//! pub(super) fn hstrlen(on: &mut Call) -> CommandResult {
//!     let hash = on.hash(&on.args[1])?;
//!     Ok(integer(hash.get(on, &on.args[2])?.map_or(0, |value| value.len())))
//! }
//! ```
//!
//! A command that blocks also tells `request.rs` where its timeout is.
//!
//! The arity has been checked when the function runs. It returns an [`Answer`](crate::keyspace::Answer),
//! which the gateway encodes for RESP2 or RESP3, or a [`CommandError`] with Redis' text. A command that
//! fails must not have changed anything. It must be deterministic, so it takes the time and random numbers
//! from the [`Call`].

pub mod args;
mod as_user;
mod bits;
mod call;
mod channel;
mod cold;
mod collection;
pub mod errors;
mod evict;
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
mod prune;
mod random;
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
pub mod users;

pub use crate::executor::CommandError;
pub use args::Context;
pub use as_user::{as_user, has_rules};
pub use call::{Call, CommandResult};
pub use call::{Plan, Run, changes_elements};
pub use channel::check_channel;
pub(crate) use collection::FOLD;
pub use evict::{eviction, victim};
pub use hash::FIELD_EXPIRY_MS_MAX;
pub(crate) use prune::PRUNE;
pub use request::{
    adds_data, blocks, draws, grows, is_on_elements, is_script, keys, may_be_kept, only_waits,
    patience_ms, roams, wait_line, writes,
};
pub(crate) use request::{checks_disk, dump, run};
pub use script::time_scripts_by;
pub use shape::Shape;

use call::integer;
