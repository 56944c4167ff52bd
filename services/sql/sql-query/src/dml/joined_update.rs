//! Finds the parts of an UPDATE of a join whose results depend on the order of the tables.
//!
//! MySQL may change the first table of a join while it still reads the others, which it changes
//! afterwards. So an expression sees new values of the first table, and old ones of the others.

use crate::ir::{Expr, Joined, Member, Slot};
use crate::schema::Table;
use crate::write::Assignment;

/// A table that is updated, with the slot of its first column and its assignments.
pub(super) type Updated<'a> = (&'a Table, Slot, &'a [Assignment]);

/// Whether a value reads or overwrites what another assignment changes. MySQL gives it the old or
/// the new value, depending on the order in which it joins the tables.
pub(super) fn assignments_interfere(updated: &[Updated<'_>]) -> bool {
    updated.iter().any(|&(table, first, assignments)| {
        let others = || updated.iter().filter(|other| other.1 != first);
        assignments.iter().enumerate().any(|(at, Assignment { column, value })| {
            let is_changed = |slot| {
                changes((table, first, &assignments[..at]), slot)
                    || others().any(|other| changes(*other, slot))
            };
            let is_assigned_twice = others().any(|(other, _, theirs)| {
                other.id == table.id && theirs.iter().any(|it| it.column == *column)
            });
            is_assigned_twice || value.as_ref().is_some_and(|value| value.reads(is_changed))
        })
    })
}

/// Whether the assignments to a table change a column that selects the rows of another.
pub(super) fn assigns_condition(from: &Joined, updated: Updated<'_>) -> bool {
    let (table, first, _) = updated;
    let slots = first..=first + table.columns.len();
    has_condition(from, false, &|condition, is_outer| {
        condition.reads(|slot| changes(updated, slot))
            && (is_outer || condition.reads(|slot| !slots.contains(&slot)))
            && !is_lookup(from, first, condition)
    })
}

/// Whether a condition equates a column with the start of an index of a table other than that at
/// `first`. MySQL reads such a column once for its lookup, so it may be assigned at once.
fn is_lookup(from: &Joined, first: Slot, condition: &Expr) -> bool {
    let Some(("=", [a, b])) = condition.as_call() else { return false };
    let (Some(a), Some(b)) = (a.as_slot(), b.as_slot()) else { return false };
    let is_own =
        |slot| from.sources().iter().any(|it| it.slots.start == first && it.slots.contains(&slot));
    [a, b].into_iter().any(|slot| !is_own(slot) && from.leads_index(slot))
}

/// Whether assignments may change the value in a slot.
fn changes((table, first, assignments): Updated<'_>, slot: Slot) -> bool {
    let Some(at) = slot.checked_sub(first).filter(|at| *at < table.columns.len()) else {
        return false;
    };
    let follows = table.columns[at].generated.is_some() || table.columns[at].on_update_now;
    assignments.iter().any(|it| follows || it.column == at)
}

fn has_condition(from: &Joined, is_outer: bool, test: &dyn Fn(&Expr, bool) -> bool) -> bool {
    from.conditions.iter().any(|it| test(it, is_outer))
        || from.members.iter().any(|member| match member {
            Member::Outer { inner, .. } => has_condition(inner, true, test),
            Member::Source(_) => false,
        })
}
