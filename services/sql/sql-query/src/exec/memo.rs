//! The results of correlated subqueries, by their outer values.
//!
//! `salary > (SELECT AVG(salary) … WHERE department = e.department)` then computes one average for
//! each department, in whatever order the employees come.

use std::collections::HashMap;

use sql_types::Value;

use super::memory::Reservation;
use crate::ir::CacheId;

pub(super) type Key = (CacheId, Vec<u8>);

#[derive(Default)]
pub(super) struct Memo {
    pub rows: HashMap<Key, Option<Vec<Value>>>,
    /// How many values have been looked up one by one in the subquery of each IN.
    pub lookups: HashMap<CacheId, u64>,
    pub bytes: usize,
    pub reservation: Option<Reservation>,
}
