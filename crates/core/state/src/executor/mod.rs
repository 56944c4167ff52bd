//! Runs a batch over rows.
//!
//! `run.rs` has the reads and writes that every operation is made of, and `ops.rs` the operations on
//! strings and keys. The executor knows no Redis command: its caller gives it the function that runs
//! them.
//!
//! Collections are B+ trees (`btree.rs`) of pages (`page.rs`). A busy one keeps its latest changes in a
//! journal (`journal.rs`). `pages.rs` reads pages through a cache (`cache.rs`), and `fold.rs` writes them.

pub(crate) mod btree;
pub(crate) mod cache;
pub(crate) mod collection;
mod error;
mod fold;
pub(crate) mod journal;
mod lcs;
mod ops;
pub(crate) mod page;
pub(crate) mod pages;
mod run;

pub use error::{CommandError, quotable};
pub use ops::Budget;
pub(crate) use run::{Executor, Mode};
