//! The second plans of subqueries and derived tables, and what the planner needs to make them.

use super::{CacheId, Expr, Joined, Lookup, Node, Slot};

/// What may take the place of a subquery's own plan.
#[derive(Default)]
pub(crate) struct Alternatives {
    pub joinable: Option<Joinable>,
    /// The same in a statement that changes rows.
    pub joinable_in_write: Option<Joinable>,
    pub membership: Option<Membership>,
    /// Whether an index may be searched for the rows of an IN that has several columns.
    pub gives_tuples: bool,
    /// If the planner has made this IN: the condition that decides if its rows raise anything.
    pub fallback: Option<Expr>,
    /// Whether its results are kept for other outer values than the last.
    pub is_memoized: bool,
    /// Whether not even the last result is kept. A function may have effects although it is declared
    /// DETERMINISTIC, and MySQL runs a correlated subquery for each row.
    pub runs_for_each_row: bool,
}

/// The tables, conditions and columns of a subquery that only joins and filters.
pub(crate) struct Joinable {
    pub from: Joined,
    pub items: Vec<Expr>,
}

/// Another way to compute `value IN (subquery)`.
pub(crate) struct Membership {
    /// It takes the value.
    pub slot: Slot,
    /// The result: true, false or NULL.
    pub result: Expr,
    /// After this many values, it is cheaper to collect those of the subquery.
    pub uses_max: u64,
}

/// Each of the three plans puts the results into the slots of the calls.
pub(crate) struct Decorrelated {
    /// The aggregate for the current outer row.
    pub each: Node,
    pub groups: Lookup,
    /// The aggregate of no rows.
    pub empty: Node,
    /// The estimated cost of one run of `each`, and what all runs together may cost.
    pub cost: f64,
    pub budget: f64,
}

pub(crate) struct Keyed {
    pub id: CacheId,
    pub input: Node,
    /// The slots of the key.
    pub outer: Vec<Slot>,
    pub work: Work,
    /// What all keys together may cost. Until the join is built, it is the cost of the whole table.
    pub budget: f64,
    /// Whether the keys are expected to stay within the budget.
    pub is_expected: bool,
    /// The conditions of the join on which it relies.
    pub equalities: Vec<Expr>,
}

/// Costs are in rows of a sequential scan. Subqueries in expressions are not counted.
#[derive(Clone, Copy, Default)]
pub(crate) struct Work {
    /// Once in the statement.
    pub once: f64,
    /// Each time that the operators are opened.
    pub each: f64,
    /// Whether an index is searched for the values of another table's row.
    pub searches: bool,
}
