//! What the expressions of a statement depend on or do, besides reading rows.

use std::collections::HashMap;

use sql_types::Type;

use super::BoundCall;

/// It covers all expressions that have been bound so far, also those of views.
#[derive(Default)]
pub(crate) struct Effects {
    /// Whether an aggregate depends on the order of rows.
    pub concatenates_rows: bool,
    /// All calls, if they are wanted.
    pub log: Option<Vec<BoundCall>>,
    /// Whether the plan depends on the values or types of variables.
    pub reads_variables: bool,
    /// Whether it calls a function of the session that may have an effect, such as GET_LOCK.
    pub acts_on_session: bool,
    /// Whether user variables may change while the statement runs.
    pub assigns: bool,
    /// The types of the user variables that the statement has assigned.
    pub(super) assigned: HashMap<String, Type>,
    pub(super) counts: Counts,
}

/// A part of a statement has such an expression if the count grows while it is bound.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub volatile_built_in: usize,
    pub volatile_stored: usize,
    /// The calls of stored functions, deterministic or not.
    pub stored: usize,
}

impl Counts {
    pub fn volatile(self) -> usize {
        self.volatile_built_in + self.volatile_stored
    }
}

impl Effects {
    pub fn new(assigns: bool) -> Effects {
        Effects { assigns, ..Effects::default() }
    }

    pub fn calls_functions(&self) -> bool {
        self.counts.stored > 0
    }
}
