//! Finds out what a table contains, for the planner.
//!
//! `sample` draws rows without reading the whole table, and `summary` turns them into [`Statistics`].

pub(crate) mod sample;
pub(crate) mod summary;

pub use crate::schema::Statistics;
pub use crate::schema::distribution::Distribution;
pub use sample::Effort;
pub use summary::{Analysis, Frequencies};
