//! The results of correlated subqueries, by their outer values.
//!
//! `salary > (SELECT AVG(salary) … WHERE department = e.department)` then computes one average for
//! each department, in whatever order the employees come.

use std::collections::HashMap;

use sql_types::{Result, Value, row};

use super::Run;
use super::memory::{Reservation, row_bytes};
use crate::ir::{CacheId, Subquery};

/// All results together may take this share of the statement's memory.
const MEMORY_DIVISOR: usize = 32;
/// Longer outer values are not worth comparing.
const KEY_BYTES_MAX: usize = 1024;

pub(super) type Key = (CacheId, Vec<u8>);

#[derive(Default)]
pub(super) struct Memo {
    pub rows: HashMap<Key, Option<Vec<Value>>>,
    /// How many values have been looked up one by one in the subquery of each IN.
    pub lookups: HashMap<CacheId, u64>,
    bytes: usize,
    reservation: Option<Reservation>,
}

impl Run<'_> {
    /// Returns the key of the subquery's result for the current outer row, if it may be kept.
    pub(super) fn memo_key(&self, subquery: &Subquery) -> Option<Key> {
        let bytes = || subquery.outer.iter().map(|&slot| self.slots[slot].size()).sum::<usize>();
        (subquery.alternatives.is_memoized && bytes() <= KEY_BYTES_MAX).then(|| {
            let mut key = Vec::new();
            row::encode_values(&self.save(&subquery.outer), &mut key);
            (subquery.id, key)
        })
    }

    /// Keeps a result while there is room.
    pub(super) fn memoize(&mut self, key: Key, row: &Option<Vec<Value>>) -> Result<()> {
        let Memo { rows, bytes, reservation, .. } = &mut self.memo;
        let added = row_bytes(&key.1, row.as_deref().unwrap_or_default());
        if *bytes + added > self.settings.memory_bytes_max / MEMORY_DIVISOR {
            return Ok(());
        }
        *bytes += added;
        let reservation = reservation.get_or_insert_with(|| self.memory.reserve());
        if reservation.require(added, "the results of a subquery").is_err() {
            // Memory is short, and the statement can do without.
            self.memo = Memo { bytes: usize::MAX / 2, ..Memo::default() };
            return self.session.check_cancelled();
        }
        rows.insert(key, row.clone());
        Ok(())
    }
}
