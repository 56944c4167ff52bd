//! Gives a derived table or a view a second plan, which computes only the rows of one join key.
//!
//! In `customers c JOIN totals t ON t.customer = c.id`, a copy of the view `totals` gets the
//! condition `customer = c.id`, and so can group the orders of one customer through an index. The
//! join still compares the keys, so the copy may return too many rows, but never too few.
//!
//! The executor runs the copy for each outer row until that has cost a budget. Then it computes the
//! whole table once. So a wrong estimate of the outer rows costs at most that budget.

use super::copy::copy_query;
use super::derived::{keeps_groups_whole, may_skip_rows};
use super::plain::{are_keys, call, equal_columns, unwidened};
use super::steps::Method;
use super::{Slots, plan_block};
use crate::ir::{
    Block, CacheId, Expr, Joined, Keyed, Member, Node, Slot, Source, SourceKind, Work, slots_of,
};
use crate::stack::with_stack;

/// A table gets such plans for its joins with at most this many other tables.
const PLANS_MAX: usize = 2;
/// If the whole table is expected to be needed, this share of its cost is spent on keys first.
const TRIAL_SHARE: f64 = 0.1;

/// An equality between a column of the derived table and one of another table.
pub(super) struct Equality {
    /// The position of the derived table's column.
    column: usize,
    value: Expr,
    condition: Expr,
}

/// Returns the equalities between a member of a join and the others, in one list for each other.
pub(super) fn equalities(member: &Member, joined: &Joined, slots: &Slots) -> Vec<Vec<Equality>> {
    let Member::Source(source) = member else { return Vec::new() };
    let SourceKind::Derived(block) = &source.kind else { return Vec::new() };
    let applies = slots.switches.derived_join_pushdown
        && slots.switches.derived_condition_pushdown
        && block.is_deterministic
        && !block.is_in_write
        && source.outer.is_empty()
        && !block.from.locks();
    let mut lists: Vec<(Option<usize>, Vec<Equality>)> = Vec::new();
    let conditions = if applies { &joined.conditions[..] } else { &[] };
    for equality in conditions.iter().filter_map(|it| Equality::of(it, source)) {
        let owner = joined.members.iter().position(|it| equality.value.reads(|slot| it.owns(slot)));
        match lists.iter_mut().find(|(known, _)| *known == owner) {
            Some((_, list)) => list.push(equality),
            None => lists.push((owner, vec![equality])),
        }
    }
    lists.into_iter().map(|(_, list)| list).collect()
}

impl Equality {
    fn of(condition: &Expr, source: &Source) -> Option<Equality> {
        let is_own = |side: &Expr| side.reads(|slot| source.slots.contains(&slot));
        let [a, b] = equal_columns(condition).filter(|[a, b]| is_own(a) != is_own(b))?;
        let (own, value) = if is_own(a) { (a, b) } else { (b, a) };
        let column = own.as_slot()? - source.slots.start;
        Some(Equality { column, value: value.clone(), condition: condition.clone() })
    }
}

/// Plans a copy of a query for each list of equalities. The query fills the slots from `first` on.
pub(super) fn plan_copies(
    block: &Block,
    first: Slot,
    lists: Vec<Vec<Equality>>,
    slots: &mut Slots,
) -> Vec<Keyed> {
    let plan = |mut list: Vec<Equality>| {
        let mut copy = copy_query(block)?;
        list.retain(|it| restrict(&mut copy, it.column, &it.value));
        if list.is_empty() {
            return None;
        }
        let rows = with_stack(|| plan_block(copy, true, slots));
        let input = rows.node.project((first..).zip(rows.outputs).collect());
        Some(Keyed {
            id: CacheId::new(),
            outer: slots_of(list.iter().map(|it| &it.value)),
            work: Work::of(&input),
            input,
            budget: 0.0,
            is_expected: false,
            equalities: list.into_iter().map(|it| it.condition).collect(),
        })
    };
    lists.into_iter().filter_map(plan).take(PLANS_MAX).collect()
}

/// Keeps the plans that search an index, and that cost less than the `whole` table.
pub(super) fn worthwhile(mut plans: Vec<Keyed>, whole: &Node) -> Vec<Keyed> {
    plans.retain_mut(|plan| {
        plan.budget = Work::of(whole).total();
        plan.work.searches && plan.work.total() < plan.budget
    });
    plans.sort_by(|a, b| a.work.each.total_cmp(&b.work.each));
    plans
}

/// Returns the position of the cheapest plan whose equalities are among the conditions.
pub(super) fn usable(plans: &[Keyed], conditions: &[&Expr]) -> Option<usize> {
    let is_checked = |equality: &Expr| conditions.iter().any(|it| it.is_same(equality));
    plans.iter().position(|plan| plan.equalities.iter().all(is_checked))
}

/// Takes that plan out of a table which is joined by `method`.
pub(super) fn take(source: &mut Source, conditions: &[&Expr], method: Method) -> Option<Keyed> {
    let SourceKind::Planned { keyed, .. } = &mut source.kind else { return None };
    let at = usable(keyed, conditions)?;
    let (plan, is_expected) = (keyed.remove(at), method == Method::Direct);
    let budget = plan.budget * if is_expected { 1.0 } else { TRIAL_SHARE };
    (plan.work.total() < budget).then_some(Keyed { budget, is_expected, ..plan })
}

/// Makes a query leave out rows whose item `at` differs from `value`. Returns false if it cannot.
fn restrict(block: &mut Block, at: usize, value: &Expr) -> bool {
    let item = &block.items[at].expr;
    let column = unwidened(item).clone();
    let is_safe =
        may_skip_rows(block) && keeps_groups_whole(item, block) && are_keys(&column.ty, &value.ty);
    let Some(slot) = column.as_slot().filter(|_| is_safe) else { return false };
    let Some(condition) = call("=", vec![column, value.clone()]) else { return false };
    block.from.conditions.push(condition);
    for member in &mut block.from.members {
        if let Member::Source(source) = member
            && source.slots.contains(&slot)
            && with_stack(|| restrict_source(&mut source.kind, slot - source.slots.start, value))
        {
            source.outer.extend(value.as_slot());
        }
    }
    true
}

fn restrict_source(kind: &mut SourceKind, at: usize, value: &Expr) -> bool {
    match kind {
        SourceKind::Derived(block) => restrict(block, at, value),
        // Rows that are merged or cancel out have equal keys, so each branch may do as it can.
        SourceKind::Set(set) => {
            for branch in &mut set.branches {
                branch.is_correlated |= restrict(&mut branch.block, at, value);
            }
            set.branches.iter().any(|branch| branch.is_correlated)
        }
        _ => false,
    }
}
