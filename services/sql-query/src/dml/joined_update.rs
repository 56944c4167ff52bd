//! Finds the parts of an UPDATE of a join whose results depend on the order of the tables.
//!
//! MySQL may change the first table of a join while it still reads the others, which it changes
//! afterwards. So an expression sees new values of the first table, and old ones of the others.

use crate::ir::{Expr, Joined, Member, Slot};
use crate::schema::Table;
use crate::syntax::Call;
use crate::write::Assignment;

/// A table that is updated, with the slot of its first column and its assignments.
pub(super) type Updated<'a> = (&'a Table, Slot, &'a [Assignment]);

pub(super) fn hazards<'a>(from: &Joined, updated: impl Iterator<Item = Updated<'a>>) -> Vec<Call> {
    let (updated, mut found) = (Vec::from_iter(updated), Vec::new());
    for &(table, first, assignments) in &updated {
        let others = Vec::from_iter(updated.iter().filter(|other| other.1 != first));
        for (at, Assignment { column, value }) in assignments.iter().enumerate() {
            let is_changed = |slot| {
                changes((table, first, &assignments[..at]), slot)
                    || others.iter().any(|other| changes(**other, slot))
            };
            let is_assigned_twice = others.iter().any(|(other, _, theirs)| {
                other.id == table.id && theirs.iter().any(|it| it.column == *column)
            });
            if is_assigned_twice || value.as_ref().is_some_and(|value| value.reads(is_changed)) {
                found.push(Call::AssignedValue);
            }
        }
        if !others.is_empty() && assigns_condition(from, (table, first, assignments), &|_| false) {
            found.push(Call::AssignedCondition);
        }
    }
    found
}

/// Whether the assignments to a table change a column that selects the rows of another, in a
/// condition that is not exempt.
pub(super) fn assigns_condition(
    from: &Joined,
    updated: Updated<'_>,
    is_exempt: &dyn Fn(&Expr) -> bool,
) -> bool {
    let (table, first, _) = updated;
    let slots = first..=first + table.columns.len();
    has_condition(from, false, &|condition, is_outer| {
        condition.reads(|slot| changes(updated, slot))
            && (is_outer || condition.reads(|slot| !slots.contains(&slot)))
            && !is_exempt(condition)
    })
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
