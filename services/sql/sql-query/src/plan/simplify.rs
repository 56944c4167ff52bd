//! Derives conditions that narrow single tables from those on a whole join.
//!
//! Conditions are only added. Each follows from those that the query has, which are still checked.
//! Statements that lock rows get no new conditions, so that they lock what their text names.

use super::Slots;
use super::plain::{equal_columns, equal_sets, only_tests, restated, tested};
use crate::ir::{Block, Expr, Joined, Member, Op};
use crate::stack::with_stack;

/// Nothing is derived once there are this many conditions, or from an OR of this many terms.
pub(super) const CONDITIONS_MAX: usize = 256;
const OR_SIZE_MAX: usize = 2000;

/// `known` are conditions on tables outside of `joined` that hold wherever its rows matter.
pub(super) fn simplify(joined: &mut Joined, known: &[Expr], slots: &Slots) {
    simplify_outer_joins(joined, slots);
    if joined.members.len() == 1 && known.is_empty() {
        return;
    }
    if slots.switches.simplify_conditions && !joined.locks() {
        let ors = joined.conditions.iter().filter(|it| matches!(it.op, Op::Or));
        let ors = ors.filter(|it| it.size <= OR_SIZE_MAX && !it.volatile).take(CONDITIONS_MAX);
        for or in ors.cloned().collect::<Vec<_>>() {
            derive_from_or(&or, joined);
        }
        propagate(joined, known);
    }
    let Joined { members, conditions, .. } = joined;
    for member in members {
        if let Member::Outer { inner, .. } = member {
            let known = tests_outside(inner, known.iter().chain(&*conditions));
            with_stack(|| simplify(inner, &known, slots));
        }
    }
}

/// Returns those of the conditions that test a column which is not one of `inner`.
pub(super) fn tests_outside<'e>(inner: &Joined, all: impl Iterator<Item = &'e Expr>) -> Vec<Expr> {
    let is_outside =
        |it: &&Expr| tested(it).and_then(Expr::as_slot).is_some_and(|slot| !inner.owns(slot));
    all.take(CONDITIONS_MAX).filter(is_outside).cloned().collect()
}

/// Turns an outer join into an inner join if the conditions drop its padded rows anyway.
pub(super) fn simplify_outer_joins(joined: &mut Joined, slots: &Slots) {
    while let Some(at) = joined.members.iter().position(|member| {
        matches!(member, Member::Outer { matched, .. } if !slots.is_used(*matched))
            && joined.conditions.iter().any(|condition| member.is_required_by(condition))
    }) {
        if let Member::Outer { inner, .. } = joined.members.remove(at) {
            joined.members.splice(at..at, inner.members);
            joined.conditions.extend(inner.conditions);
        }
    }
}

/// Copies the conditions of HAVING that test grouping keys to WHERE.
pub(super) fn filter_before_grouping(block: &mut Block, slots: &Slots) {
    let Some(having) = &block.having else { return };
    let has_effects = |expr: &Expr| expr.volatile || expr.calls_function();
    let mut calls = block.grouping.iter().flat_map(|it| &it.calls).flat_map(|call| call.exprs());
    if !slots.switches.simplify_conditions
        || !block.early.is_empty()
        || !block.late.is_empty()
        || has_effects(having)
        || calls.any(has_effects)
        || block.from.locks()
    {
        return;
    }
    let is_key = |slot| match &block.grouping {
        Some(it) => it.rollup.is_none() && it.keys.iter().any(|key| key.as_slot() == Some(slot)),
        None => true,
    };
    let mut conditions = having.conjuncts();
    conditions
        .retain(|it| only_tests(it) && !it.reads(|slot| !is_key(slot) || !block.from.owns(slot)));
    block.from.conditions.extend(conditions);
}

/// From `a.x = b.y AND a.x < 5` follows `b.y < 5`.
fn propagate(joined: &mut Joined, known: &[Expr]) {
    if joined.conditions.len() >= CONDITIONS_MAX {
        return;
    }
    let sets = equal_sets(joined.conditions.iter());
    let tests = known.iter().chain(&joined.conditions).filter(|_| !sets.is_empty());
    for test in tests.cloned().collect::<Vec<_>>() {
        let Some(slot) = tested(&test).and_then(Expr::as_slot) else { continue };
        let set = sets.iter().find(|set| set.iter().any(|it| it.as_slot() == Some(slot)));
        for other in set.into_iter().flatten().filter(|it| it.as_slot() != Some(slot)) {
            if source_of(joined, other).is_some() {
                restated(&test, other).into_iter().for_each(|it| add(joined, it));
            }
        }
    }
}

/// From `(a.x = b.y AND a.z = 1) OR (a.x = b.y AND a.z = 2)` follow `a.x = b.y`, which all operands
/// have, and `a.z = 1 OR a.z = 2`, which is what they say about one table.
fn derive_from_or(or: &Expr, joined: &mut Joined) {
    if source_of(joined, or).is_some() {
        return;
    }
    let mut operands: Vec<Vec<Expr>> = Vec::new();
    for operand in &or.args {
        let mut parts = operand.conjuncts();
        parts.retain(|part| only_tests(part) || equal_columns(part).is_some());
        operands.push(parts);
    }
    for part in operands[0].clone() {
        if operands.iter().all(|parts| parts.iter().any(|it| is_identical(it, &part))) {
            operands.iter_mut().for_each(|parts| parts.retain(|it| !is_identical(it, &part)));
            add(joined, part);
        }
    }
    let mut sources = Vec::from_iter(operands[0].iter().filter_map(|it| source_of(joined, it)));
    sources.sort_unstable();
    sources.dedup();
    for source in sources {
        let is_own = |part: &&Expr| source_of(joined, part) == Some(source);
        let own = |parts: &Vec<Expr>| Expr::all(parts.iter().filter(is_own).cloned().collect());
        if let Some(alternatives) = operands.iter().map(own).collect::<Option<Vec<Expr>>>() {
            add(joined, Expr::logical(Op::Or, alternatives));
        }
    }
}

/// Returns the position of the table that has all the columns of `expr`, unless it is optional.
fn source_of(joined: &Joined, expr: &Expr) -> Option<usize> {
    let mut first = None;
    expr.visit_slots(&mut |slot| first = first.or(Some(slot)));
    let at = joined.members.iter().position(|it| first.is_some_and(|slot| it.owns(slot)))?;
    let member = &joined.members[at];
    (matches!(member, Member::Source(_)) && !expr.reads(|slot| !member.owns(slot))).then_some(at)
}

/// Unlike `is_same`, it tells apart equal constants of different types.
fn is_identical(a: &Expr, b: &Expr) -> bool {
    fn have_same_types(a: &Expr, b: &Expr) -> bool {
        let items = match (&a.op, &b.op) {
            (Op::InList(a), Op::InList(b)) => a.comparators == b.comparators,
            _ => true,
        };
        items && a.ty == b.ty && a.args.iter().zip(&b.args).all(|(a, b)| have_same_types(a, b))
    }
    a.is_same(b) && have_same_types(a, b)
}

fn add(joined: &mut Joined, condition: Expr) {
    let conditions = &mut joined.conditions;
    if conditions.len() < CONDITIONS_MAX && !conditions.iter().any(|it| it.is_same(&condition)) {
        conditions.push(condition);
    }
}
