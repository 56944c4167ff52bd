//! Reads the tables that have one row for the whole statement before the others, as MySQL does.
//!
//! Only the first table of a join can give it an order. One row before it changes no order, and its
//! columns can bound the range of that table, as the row of a cursor does. The other tables see them as
//! they would those of an enclosing query.

use super::Slots;
use super::graph::Graph;
use super::order::Want;
use super::restrictions::value_count;
use super::scan_options::is_plain_read;
use super::steps::choose_access;
use crate::ir::{Expr, Joined, Member, Node, Source, SourceKind};

/// Takes such tables out of a join whose first rows are wanted in the order of another table.
pub(super) fn take(joined: &mut Joined, want: Want, slots: &mut Slots) -> Vec<Node> {
    let mut taken = Vec::new();
    let wants_page = want.rows.is_some() && !want.order.is_empty();
    let may_move = || slots.switches.join_reordering && !joined.straight && !joined.locks();
    if joined.members.len() < 2 || !wants_page || !may_move() {
        return taken;
    }
    while joined.members.iter().filter(|it| matches!(it, Member::Source(_))).count() > 1 {
        let is_constant = |member: &Member| match member {
            Member::Source(source) => has_one_row(source, &joined.conditions, want, slots),
            Member::Outer { .. } => false,
        };
        let Some(at) = joined.members.iter().position(is_constant) else { break };
        let member = joined.members.remove(at);
        let Member::Source(source) = &member else { unreachable!("it has just been tested") };
        let conditions = joined.conditions.extract_if(.., |it| is_own(it, source)).collect();
        let alone = Joined { members: vec![member], conditions, straight: false };
        taken.push(Graph::new(alone, 0, slots).build(Want::ALL, slots).0);
    }
    taken
}

fn has_one_row(source: &Source, conditions: &[Expr], want: Want, slots: &Slots) -> bool {
    let SourceKind::Stored(table) = &source.kind else { return false };
    let own = Vec::from_iter(conditions.iter().filter(|it| is_own(it, source)));
    let orders = want.order.iter().any(|key| key.expr.reads(|slot| source.slots.contains(&slot)));
    if own.is_empty() || orders || !is_plain_read(table) {
        return false;
    }
    matches!(&choose_access((source, table), &own, Want::ALL, slots).probes[..], [probe]
        if probe.is_unique(&table.layout) && probe.equal.iter().all(|it| value_count(it) == 1))
}

/// Returns whether a condition depends on nothing but the columns of one table.
fn is_own(condition: &Expr, source: &Source) -> bool {
    let is_column = |slot| source.slots.contains(&slot);
    !condition.volatile
        && !condition.waits
        && condition.reads(is_column)
        && !condition.reads(|slot| !is_column(slot))
}
