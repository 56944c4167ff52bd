//! Runs a batch over rows.
//!
//! `run.rs` has the reads and writes that every operation is made of, and `ops.rs` the operations on
//! strings and keys. Collections are B+ trees (`btree.rs`) of pages (`page.rs`). The executor knows no
//! Redis command: its caller gives it the function that runs them.

pub(crate) mod btree;
pub(crate) mod collection;
mod error;
mod lcs;
mod ops;
pub(crate) mod page;
mod run;

pub use error::{CommandError, quotable};
pub use ops::Budget;
pub(crate) use run::{Executor, Mode};
