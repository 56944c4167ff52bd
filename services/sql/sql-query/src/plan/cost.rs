//! What reading costs. The unit is one row of a sequential scan.

/// A request to the store for which the query waits.
pub(super) const REQUEST_COST: f64 = 50.0;
/// One range among many that are opened together.
pub(crate) const RANGE_COST: f64 = 8.0;
/// One key among many that are looked up together.
pub(super) const POINT_COST: f64 = 2.0;
/// Finding a row by its index entry.
pub(crate) const FETCH_COST: f64 = 4.0;
/// Sorting one row.
pub(super) const SORT_COST: f64 = 1.0;
/// Checking this many terms of a condition costs as much as reading a row.
pub(super) const TERMS_PER_ROW: usize = 64;
