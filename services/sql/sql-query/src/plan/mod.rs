//! The planner turns a bound query into a tree of operators.
//!
//! Every join is a nested loop whose inner side is opened again for each outer row. The inner side
//! is either a `Scan` that looks the outer row up in an index, or a `Lookup` in a hash table
//! that is built once. `simplify` derives conditions, `derived` copies them into derived tables
//! and unions, and `semi` turns subqueries into joins. `order` searches the `graph` of a join with
//! the estimates of `steps`, `access` chooses an index for each table, and `join` builds the
//! operators. `block` adds grouping, windows, sorting and the limit.
//!
//! `semi_writes` chooses the side of a subquery that an UPDATE or a DELETE reads first. `keyed` and
//! `decorrelate` give derived tables and correlated aggregates a second plan, to which the executor
//! can change. `work` estimates both plans.
//!
//! An index only narrows what is read. Every condition is still checked on each row, so a range
//! that is too wide costs time but cannot change a result. The exceptions are in `ir/residual.rs` and,
//! as in MySQL, in `json_numbers`.

mod access;
pub(crate) mod assumptions;
mod block;
mod constants;
mod copy;
mod correlation;
pub(crate) mod cost;
mod decorrelate;
mod derived;
mod extremes;
mod graph;
mod initializers;
mod join;
mod json_keys;
mod json_numbers;
mod keyed;
mod membership;
mod order;
mod plain;
mod restrictions;
pub(crate) mod scan_options;
pub(crate) mod selectivity;
mod semi;
mod semi_writes;
mod sets;
mod simplify;
mod steps;
mod topic;
mod work;

use std::ops::Range;

use crate::ir::Slot;
use crate::settings::Switches;

pub(crate) use block::plan_block;
pub(crate) use restrictions::{is_false, key_parts};
pub(crate) use semi_writes::choose_sides;
pub(crate) use sets::append;

/// The slots of a statement, and which of them an expression reads.
#[derive(Default)]
pub(crate) struct Slots {
    used: Vec<bool>,
    assumptions: assumptions::Assumptions,
    /// The kinds of plans that the session allows.
    pub switches: Switches,
    /// The values for which the plan is estimated.
    pub known: selectivity::Known,
}

impl Slots {
    pub fn allocate(&mut self, count: usize) -> Range<Slot> {
        let first = self.used.len();
        self.used.resize(first + count, false);
        first..first + count
    }

    /// Allocates one slot that is certainly read.
    pub fn allocate_used(&mut self) -> Slot {
        self.used.push(true);
        self.used.len() - 1
    }

    pub fn count(&self) -> usize {
        self.used.len()
    }

    pub fn mark_used(&mut self, slot: Slot) {
        self.used[slot] = true;
    }

    pub fn is_used(&self, slot: Slot) -> bool {
        self.used[slot]
    }

    pub fn used_in(&self, slots: Range<Slot>) -> impl Iterator<Item = Slot> {
        slots.filter(|&slot| self.used[slot])
    }
}
