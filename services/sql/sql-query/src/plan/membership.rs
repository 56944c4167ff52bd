//! Plans IN as a search for one value, for the places where it cannot become a join: under OR, among
//! the selected columns, or with a UNION.
//!
//! Collecting all values of the subquery pays only if many are asked for, and the planner cannot
//! know how many that will be. So the executor looks up one value at a time, until it has spent
//! about as much as collecting them would cost.

use sql_types::Type;

use super::Slots;
use super::copy::copy;
use super::graph::Graph;
use super::order::Want;
use super::plain::{are_alike, call, unwidened};
use super::semi::{self, exists};
use crate::ir::{Block, Expr, Joinable, Joined, Member, Membership, Op, Slot, SourceKind};
use crate::syntax::tree::SetOperator;

const BRANCHES_MAX: usize = 8;
/// The subqueries within these copies keep the plans that they have.
const DEPTH: usize = semi::DEPTH_MAX;
/// What a lookup costs beyond its estimate, since the query waits for each one.
const WAIT_COST: f64 = 50.0;

impl Membership {
    /// `ty` is the type of the value, and `outer` are the slots of enclosing queries that are read.
    pub fn of(block: &Block, ty: &Type, outer: &[Slot], slots: &mut Slots) -> Option<Membership> {
        let branches = branches(block)?;
        let is_indexed = |(from, item): &(Joined, Expr)| {
            are_alike(ty, &item.ty) && item.as_slot().is_some_and(|slot| from.leads_index(slot))
        };
        if !slots.switches.semijoin || !branches.iter().all(is_indexed) {
            return None;
        }
        let slot = slots.allocate_used();
        let value = Expr::slot(slot, ty.clone().with_nullable(true));
        let (mut whole_cost, mut lookup_cost) = (0.0, 0.0);
        let (mut found, mut has_null, mut has_row) = (Vec::new(), Vec::new(), Vec::new());
        for (from, item) in branches {
            let with = |condition: Option<Expr>| {
                let mut joined = copy(&from)?;
                joined.conditions.extend(condition);
                Some(joined)
            };
            let equal = call("=", vec![item.clone(), value.clone()])?;
            whole_cost += cost(with(None)?, Want::ALL, slots);
            let first_row = Want::inner(Some(1.0), 1.0);
            lookup_cost += WAIT_COST + cost(with(Some(equal.clone()))?, first_row, slots);
            let mut search = |condition, outer| Some(exists(with(condition)?, outer, DEPTH, slots));
            found.push(search(Some(equal), [outer, &[slot]].concat())?);
            has_row.push(search(None, outer.to_vec())?);
            if item.ty.nullable {
                has_null.push(search(Some(call("isnull", vec![item])?), outer.to_vec())?);
            }
        }
        // Without an equal row, the result is NULL if any row cannot be compared with the value.
        let is_null = call("isnull", vec![value])?;
        has_null.push(Expr::logical(Op::And, vec![is_null, Expr::logical(Op::Or, has_row)]));
        found.push(Expr::logical(Op::And, vec![Expr::null(), Expr::logical(Op::Or, has_null)]));
        let uses_max = (whole_cost / lookup_cost) as u64;
        (uses_max > 0).then(|| Membership { slot, result: Expr::logical(Op::Or, found), uses_max })
    }
}

fn cost(joined: Joined, want: Want, slots: &mut Slots) -> f64 {
    let state = Graph::new(joined, DEPTH, slots).search(want, slots).state;
    state.once + state.each
}

/// Returns the joins whose rows make up a query of one column, each with that column.
fn branches(block: &Block) -> Option<Vec<(Joined, Expr)>> {
    let branch = |block: &Block| {
        let Joinable { from, items } = Joinable::of(block, false)?;
        let [item] = &items[..] else { return None };
        Some((from, unwidened(item).clone()))
    };
    let [Member::Source(source)] = &block.from.members[..] else {
        return Some(vec![branch(block)?]);
    };
    let SourceKind::Set(set) = &source.kind else { return Some(vec![branch(block)?]) };
    let is_whole = block.only_projects()
        && block.from.conditions.is_empty()
        && matches!(&block.items[..], [item] if item.expr.as_slot() == Some(source.slots.start))
        && set.branches.len() <= BRANCHES_MAX
        && set.branches.iter().all(|it| it.operator == SetOperator::Union);
    is_whole.then(|| set.branches.iter().map(|it| branch(&it.block)).collect())?
}
