//! Plans the derived tables, views and set operations that could not be merged.
//!
//! Conditions on their columns are copied into them first, so that `SELECT … FROM totals WHERE
//! customer = 7` groups the rows of one customer, and can find them through an index. ORDER BY with
//! LIMIT is copied into the branches of UNION ALL in the same way.

use std::ops::Range;

use sql_types::Value;

use super::keyed::{self, Equality};
use super::plain::{only_tests, restated, tested, unwidened};
use super::sets::plan_set;
use super::simplify::{filter_before_grouping, simplify};
use super::{Slots, initializers, plan_block};
use crate::ir::{Block, Expr, Joined, Limit, Member, Node, Op, Slot, SortKey, Source, SourceKind};
use crate::stack::with_stack;
use crate::syntax::DEPTH_MAX;

/// A copied condition may not grow beyond this many terms.
const SIZE_MAX: usize = 1000;

/// The copies of all conditions in all branches of one table may have this many terms.
const COPIED_SIZE_MAX: usize = 200_000;

/// The order and the limit of a query that returns some of the rows of its only table.
type Top<'a> = (&'a [SortKey], &'a Limit);

/// Simplifies the conditions of a query, and plans the queries in its FROM clause.
pub(super) fn plan_derived(block: &mut Block, slots: &mut Slots) {
    filter_before_grouping(block, slots);
    simplify(&mut block.from, &[], slots);
    let only_sorts = block.from.members.len() == 1 && !block.order.is_empty() && block.only_sorts();
    let top = block.limit.as_ref().filter(|_| only_sorts).map(|limit| (&block.order[..], limit));
    plan_members(&mut block.from, top, slots);
}

fn plan_members(joined: &mut Joined, top: Option<Top>, slots: &mut Slots) {
    let pushes = slots.switches.derived_condition_pushdown;
    let conditions = if pushes { &joined.conditions[..] } else { &[] };
    let equalities =
        Vec::from_iter(joined.members.iter().map(|it| keyed::equalities(it, joined, slots)));
    for (member, equalities) in joined.members.iter_mut().zip(equalities) {
        match member {
            Member::Outer { inner, .. } => plan_members(inner, None, slots),
            Member::Source(source) => {
                plan_source(source, conditions, equalities, top.filter(|_| pushes), slots)
            }
        }
    }
}

fn plan_source(
    source: &mut Source,
    conditions: &[Expr],
    equalities: Vec<Vec<Equality>>,
    top: Option<Top>,
    slots: &mut Slots,
) {
    if !matches!(source.kind, SourceKind::Derived(_) | SourceKind::Set(_)) {
        return;
    }
    let (own, breadth) = (source.slots.clone(), breadth(source));
    let mut room = COPIED_SIZE_MAX / breadth;
    let fits = |condition| {
        let is_own = !Expr::reads(condition, |slot| !own.contains(&slot));
        let left = is_own.then(|| room.checked_sub(weight(condition)))??;
        room = left;
        Some(condition)
    };
    let conditions: Vec<Option<&Expr>> = conditions.iter().map(fits).collect();
    let planned = SourceKind::Planned { node: Node::single(), stable: true, keyed: Vec::new() };
    source.kind = match std::mem::replace(&mut source.kind, planned) {
        SourceKind::Derived(mut block) => {
            let is_set = |it: &&Source| matches!(it.kind, SourceKind::Set(_));
            let top = top.filter(|_| block.from.sources().iter().any(is_set));
            push(conditions.into_iter(), top, &own, &mut block);
            let copies = keyed::plan_copies(&block, own.start, equalities, slots);
            let assigns = initializers::assigns(&block);
            let rows = with_stack(|| plan_block(*block, !source.outer.is_empty(), slots));
            let node = rows.node.project(own.zip(rows.outputs).collect());
            let node = if assigns { initializers::completed(node, source, slots) } else { node };
            SourceKind::Planned { keyed: keyed::worthwhile(copies, &node), node, stable: true }
        }
        SourceKind::Set(mut set) => {
            // Where equal rows are merged or cancel out, a condition must not tell them apart.
            let appends = set.only_appends();
            let safe = conditions.into_iter().map(|it| it.filter(|it| appends || only_tests(it)));
            let safe: Vec<Option<&Expr>> = safe.collect();
            let top = top.filter(|_| appends && safe.iter().all(Option::is_some));
            let safe = Vec::from_iter(safe.into_iter().filter(Option::is_some));
            for branch in &mut set.branches {
                // Any other condition could fail for a row that the branch's join drops.
                let joins = branch.block.from.sources().len() > 1;
                let safe = safe.iter().map(|it| it.filter(|it| !joins || only_tests(it)));
                push(safe, top, &own, &mut branch.block);
            }
            let assigns = set.branches.iter().any(|it| initializers::assigns(&it.block));
            let node = plan_set(*set, own.start, slots);
            let node = if assigns { initializers::completed(node, source, slots) } else { node };
            SourceKind::Planned { node, stable: false, keyed: Vec::new() }
        }
        other => other,
    };
}

/// Returns how many queries a condition on this table may be copied into.
fn breadth(source: &Source) -> usize {
    let of_block = |block: &Block| block.from.sources().into_iter().map(breadth).max().unwrap_or(1);
    with_stack(|| match &source.kind {
        SourceKind::Derived(block) => of_block(block),
        SourceKind::Set(set) => set.branches.iter().map(|branch| of_block(&branch.block)).sum(),
        _ => 1,
    })
}

/// Counts the terms of a condition. Copies share a long list, but each plan has its own keys.
fn weight(condition: &Expr) -> usize {
    let listed = if let Op::InList(list) = &condition.op { list.items.len() / 8 } else { 0 };
    1 + listed + condition.args.iter().map(weight).sum::<usize>()
}

/// Copies conditions into the query that fills the slots `own`. `None` stands for one that cannot be
/// copied. The limit follows only if all of them are.
fn push<'e>(
    conditions: impl Iterator<Item = Option<&'e Expr>>,
    mut top: Option<Top>,
    own: &Range<Slot>,
    block: &mut Block,
) {
    for condition in conditions {
        match condition.and_then(|condition| inner_condition(condition, own, block)) {
            Some(inner) => block.from.conditions.push(inner),
            None => top = None,
        }
    }
    if let Some((order, limit)) = top.and_then(|top| inner_top(top, own, block)) {
        (block.order, block.limit) = (order, Some(limit));
    }
}

/// Returns whether the block may compute fewer rows without changing the others.
pub(super) fn may_skip_rows(block: &Block) -> bool {
    block.limit.is_none()
        && block.early.is_empty()
        && block.late.is_empty()
        && !block.items.iter().any(|item| item.expr.volatile)
}

/// Returns whether a condition on an item drops only whole groups and partitions of its block.
pub(super) fn keeps_groups_whole(item: &Expr, block: &Block) -> bool {
    let among = |keys: &[Expr]| keys.iter().any(|key| key.is_same(unwidened(item)));
    !item.waits
        && block.grouping.as_ref().is_none_or(|it| it.rollup.is_none() && among(&it.keys))
        && block.windows.iter().all(|window| among(&window.partition))
}

/// Returns `condition` in terms of the block's tables, if it drops only whole rows of the result.
fn inner_condition(condition: &Expr, own: &Range<Slot>, block: &Block) -> Option<Expr> {
    let is_own = |slot| own.contains(&slot);
    if condition.waits
        || condition.volatile
        || condition.reads(|slot| !is_own(slot))
        || !may_skip_rows(block)
    {
        return None;
    }
    let item = |slot: usize| &block.items[slot - own.start].expr;
    if !condition.reads(is_own) || condition.reads(|slot| !keeps_groups_whole(item(slot), block)) {
        return None;
    }
    // An index serves a column, but not its conversion to the type that a union has given it.
    let inner = condition.rewrite(&mut |part| match tested(part).and_then(Expr::as_slot) {
        Some(slot) => restated(part, unwidened(item(slot))),
        None => part.as_slot().map(|slot| item(slot).clone()),
    });
    (inner.height <= DEPTH_MAX && inner.size <= SIZE_MAX).then_some(inner)
}

/// Returns the order and the limit that leave all of the block's rows which can be among the first.
fn inner_top(top: Top, own: &Range<Slot>, block: &Block) -> Option<(Vec<SortKey>, Limit)> {
    let (order, limit) = top;
    let waits = block.items.iter().any(|item| item.expr.waits);
    if waits || !block.order.is_empty() || !may_skip_rows(block) || block.from.locks() {
        return None;
    }
    let key = |key: &SortKey| {
        let slot = key.expr.as_slot().filter(|slot| own.contains(slot))?;
        let expr = unwidened(&block.items[slot - own.start].expr).clone();
        Some(SortKey { expr, descending: key.descending })
    };
    let count = match (limit.count.as_constant(), limit.offset.as_ref().map(Expr::as_constant)) {
        (_, None) => limit.count.clone(),
        (Some(Value::UInt(count)), Some(Some(Value::UInt(offset)))) => {
            Expr::constant(Value::UInt(count.saturating_add(*offset)), limit.count.ty.clone())
        }
        _ => return None,
    };
    Some((order.iter().map(key).collect::<Option<_>>()?, Limit { count, offset: None }))
}
