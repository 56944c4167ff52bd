//! What is known about the contents of a table.
//!
//! The catalog stores the statistics with their table. They affect no result, so a reader needs only
//! the fields that every release has stored.

use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::distribution::Distribution;
use super::{Column, IndexId};

/// What the planner knows about the contents of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statistics {
    /// The number of rows.
    pub rows: u64,
    /// For each index, the number of distinct values of its first part, its first two, and so on.
    pub distinct: Vec<(IndexId, Vec<u64>)>,
    /// The number of rows of each partition, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<(String, u64)>,
    /// The number of rows when the sample was taken. `rows` may have been corrected since.
    #[serde(default)]
    pub rows_at_sample: u64,
    /// When the sample was taken, since the Unix epoch. It is 0 if an earlier release took it.
    #[serde(default)]
    pub sampled_micros: i64,
    /// The average size of a row with its key.
    #[serde(default)]
    pub row_bytes: u64,
    /// For each secondary index, the average size of what it stores for one row.
    #[serde(default)]
    pub entry_bytes: Vec<(IndexId, u64)>,
    /// The columns, in the order of their ids. Those of a very wide table are not all there.
    #[serde(default, serialize_with = "serialize_all", deserialize_with = "deserialize_all")]
    pub columns: Arc<[Distribution]>,
}

impl Statistics {
    /// Returns the distribution of a column, unless its type has changed since the sample.
    pub fn column(&self, column: &Column) -> Option<&Distribution> {
        let at = self.columns.binary_search_by_key(&column.id, |it| it.column).ok()?;
        Some(&self.columns[at]).filter(|it| it.describes(&column.ty))
    }

    /// Returns the number of distinct values of the first `parts` parts of an index.
    pub fn distinct_prefixes(&self, index: IndexId, parts: usize) -> Option<u64> {
        let (_, counts) = self.distinct.iter().find(|(id, _)| *id == index)?;
        Some(self.scaled(*counts.get(parts.checked_sub(1)?)?))
    }

    /// Brings a number of distinct values up to date. One that was near the number of rows is
    /// assumed to have changed with it.
    pub(crate) fn scaled(&self, distinct: u64) -> u64 {
        let follows = self.rows_at_sample > 0 && distinct > self.rows_at_sample / 10;
        let factor = if follows { self.rows as f64 / self.rows_at_sample as f64 } else { 1.0 };
        ((distinct as f64 * factor).round() as u64).min(self.rows)
    }

    /// Returns whether plans that are made with `newer` could be notably better.
    pub fn differs_from(&self, newer: &Statistics) -> bool {
        let is_far = |old: u64, new: u64, parts: u64| old.abs_diff(new) > old.max(new) / parts;
        let shape = |it: &Statistics| {
            let indexes = Vec::from_iter(it.distinct.iter().map(|(id, _)| *id));
            let partitions = Vec::from_iter(it.partitions.iter().map(|(name, _)| name.clone()));
            (indexes, partitions, it.columns.len())
        };
        let counts = |it: &Statistics| {
            let distinct = it.distinct.iter().flat_map(|(_, counts)| counts.iter().copied());
            Vec::from_iter(distinct.chain(it.partitions.iter().map(|(_, rows)| *rows)))
        };
        shape(self) != shape(newer)
            || is_far(self.rows, newer.rows, 20)
            || is_far(self.row_bytes, newer.row_bytes, 5)
            || counts(self).into_iter().zip(counts(newer)).any(|(old, new)| is_far(old, new, 2))
            || self.columns.iter().zip(&*newer.columns).any(|(old, new)| old.differs_from(new))
    }
}

fn serialize_all<S: Serializer>(all: &Arc<[Distribution]>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(all.iter())
}

fn deserialize_all<'de, D: Deserializer<'de>>(from: D) -> Result<Arc<[Distribution]>, D::Error> {
    Vec::deserialize(from).map(Arc::from)
}
