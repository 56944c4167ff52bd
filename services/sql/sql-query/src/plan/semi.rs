//! Turns IN, EXISTS and their negations into members of the enclosing join.
//!
//! A semi-join keeps an outer row if the subquery's tables have a match, and an anti-join if they
//! have none. Either can be *probed* for each outer row, which stops at the first match. If only
//! equalities connect a semi-join with the outer tables, it can also be their *driver*: its
//! distinct keys are computed once, and are then joined like a table, in any position.
//!
//! The binder has planned each subquery already, and that plan stays in use wherever nothing here
//! applies. Statements that lock rows or have effects are left as they are, or to `semi_writes`.

use std::sync::Arc;

use sql_types::{Type, Value};

use super::Slots;
use super::copy::copy;
use super::correlation::link_sides;
use super::graph::Graph;
use super::order::Want;
use super::plain::{are_alike, call, tested};
use super::simplify::{simplify, tests_outside};
use crate::ir::{
    Block, Comparison, Expr, Grouping, Item, Joinable, Joined, Limit, Lock, Op, Slot, Source,
    SourceKind, Subquery, slots_of,
};

/// Each level is planned again for the levels above it, so these bound the time of planning.
pub(super) const DEPTH_MAX: usize = 2;
pub(super) const SUBQUERIES_MAX: usize = 16;

impl Joinable {
    /// `is_exists` says that only the existence of a row matters.
    pub fn of(block: &Block, is_exists: bool) -> Option<Joinable> {
        Joinable::with_any_locks(block, is_exists).filter(|it| !it.from.locks())
    }

    /// The same for a subquery of a write, if it has no locking clause of its own.
    pub fn in_write(block: &Block, is_exists: bool) -> Option<Joinable> {
        let is_usual = |source: &Source| {
            let usual = [None, Some(Lock::SOURCE), Some(Lock::SHARED)];
            matches!(&source.kind, SourceKind::Stored(table) if usual.contains(&table.lock))
        };
        let applies = block.is_in_write
            && block.is_deterministic
            && block.from.sources().into_iter().all(is_usual);
        applies.then(|| Joinable::with_any_locks(block, is_exists))?
    }

    fn with_any_locks(block: &Block, is_exists: bool) -> Option<Joinable> {
        let keeps_a_row = |limit: &Limit| {
            let count = limit.count.as_constant();
            is_exists && limit.offset.is_none() && matches!(count, Some(Value::UInt(1..)))
        };
        // Grouping only removes duplicates if nothing but the keys is selected.
        let is_redundant = |grouping: &Grouping| {
            let is_key = |item: &Item| grouping.keys.iter().any(|key| key.is_same(&item.expr));
            grouping.rollup.is_none()
                && !grouping.keys.is_empty()
                && (is_exists || block.items.iter().all(is_key))
        };
        let only_joins = block.grouping.as_ref().is_none_or(is_redundant)
            && block.late.is_empty()
            && block.having.is_none()
            && block.windows.is_empty()
            && block.early.is_empty()
            && block.limit.as_ref().is_none_or(keeps_a_row)
            && !block.from.members.is_empty();
        let items = block.items.iter().filter(|_| !is_exists).map(|item| item.expr.clone());
        Some(Joinable { from: only_joins.then(|| copy(&block.from))??, items: items.collect() })
    }
}

pub(super) struct Semi {
    /// The subquery's tables, with the conditions that connect them with the outer row.
    pub probe: Graph,
    /// The slots of other tables that it reads.
    pub reads: Vec<Slot>,
    /// For an anti-join: the slot that a match sets, and the condition that it is not set.
    pub unmatched: Option<(Slot, Expr)>,
    pub driver: Option<Driver>,
}

pub(super) struct Driver {
    /// The subquery's tables, without the conditions that connect them with the outer row.
    pub tables: Graph,
    /// The keys get slots of their own, since a view may evaluate the same subquery elsewhere.
    pub keys: Vec<(Slot, Expr)>,
    /// The equalities between those slots and the outer tables.
    pub links: Vec<Expr>,
    /// The slots of enclosing queries that it reads.
    pub outer: Vec<Slot>,
}

/// Takes those conditions out of `joined` that become semi-joins or anti-joins. `depth` counts the
/// subqueries around it that have become such joins.
pub(super) fn extract(joined: &mut Joined, depth: usize, slots: &mut Slots) -> Vec<Semi> {
    let found = joined.conditions.iter().enumerate().filter(|(_, it)| parts(it).is_some());
    let room = SUBQUERIES_MAX.min(64 - joined.members.len());
    let found: Vec<usize> = found.map(|(at, _)| at).take(room).collect();
    if found.is_empty()
        || !slots.switches.semijoin
        || depth >= DEPTH_MAX
        || joined.straight
        || joined.locks()
        || joined.conditions.iter().any(needs_its_place)
    {
        return Vec::new();
    }
    let mut semis = Vec::new();
    for at in found.into_iter().rev() {
        let mut rewrite = Rewrite { outer: joined, depth: depth + 1, slots };
        if let Some((semi, conditions)) = rewrite.condition(&joined.conditions[at]) {
            joined.conditions.splice(at..=at, conditions);
            semis.extend(semi);
        }
    }
    semis.reverse();
    semis
}

/// Returns whether it matters for which rows, or in which order, a condition is evaluated.
pub(super) fn needs_its_place(condition: &Expr) -> bool {
    condition.volatile
        || matches!(condition.op, Op::Stored(_) | Op::Match(_))
        || (condition.waits && condition.args.iter().any(needs_its_place))
}

/// Returns the IN or EXISTS of a condition, its subquery, and whether it is negated.
pub(super) fn subquery_test(condition: &Expr) -> Option<(&Expr, &Subquery, bool)> {
    let (test, is_negated) = match condition.as_call() {
        Some(("not", [test])) => (test, true),
        _ => (condition, false),
    };
    let (Op::Exists(subquery) | Op::Any(subquery, Comparison::Equal, _)) = &test.op else {
        return None;
    };
    Some((test, subquery, is_negated))
}

/// The same for a subquery that can become a join.
fn parts(condition: &Expr) -> Option<(&Expr, &Subquery, &Joinable, bool)> {
    let (test, subquery, is_negated) = subquery_test(condition)?;
    Some((test, subquery, subquery.alternatives.joinable.as_ref()?, is_negated))
}

struct Rewrite<'a> {
    outer: &'a Joined,
    depth: usize,
    slots: &'a mut Slots,
}

impl Rewrite<'_> {
    /// Returns a join and further conditions that together hold exactly when `condition` does.
    fn condition(&mut self, condition: &Expr) -> Option<(Option<Semi>, Vec<Expr>)> {
        let (test, subquery, joinable, is_anti) = parts(condition)?;
        let is_connected = test.reads(|slot| self.outer.owns(slot));
        if !is_connected && (is_anti || test.args.is_empty()) {
            return None;
        }
        let mut inner = copy(&joinable.from)?;
        for (value, item) in test.args.iter().zip(&joinable.items) {
            // A column of an enclosing query may be NULL in a row of totals, whatever its type.
            let is_unsure = |side: &Expr, of: &Joined| is_anti && side.reads(|it| !of.owns(it));
            let is_unsure = is_unsure(value, self.outer) || is_unsure(item, &inner);
            if value.waits || item.waits || is_unsure || !are_alike(&value.ty, &item.ty) {
                return None;
            }
            inner.conditions.push(call("=", vec![item.clone(), value.clone()])?);
        }
        let reads = slots_of([test]);
        if !is_connected {
            return Some((None, vec![exists(inner, reads, self.depth, self.slots)]));
        }
        let (mut conditions, mut unmatched) = (Vec::new(), None);
        if is_anti {
            conditions =
                without_nulls(&test.args, joinable, &subquery.outer, self.depth, self.slots)?;
            let slot = self.slots.allocate_used();
            unmatched = Some((slot, call("isnull", vec![Expr::slot(slot, Type::bigint())])?));
        } else {
            // The `b = 1` of `(a, b) IN (SELECT k, 1 …)` is a condition on the outer tables alone.
            let is_outer = |it: &mut Expr| {
                matches!(it.as_call(), Some(("=", [a, b])) if are_alike(&a.ty, &b.ty))
                    && tested(it).is_some_and(|it| it.reads(|slot| self.outer.owns(slot)))
            };
            conditions.extend(inner.conditions.extract_if(.., is_outer));
        }
        let known = tests_outside(&inner, self.outer.conditions.iter());
        simplify(&mut inner, &known, self.slots);
        let driver = if is_anti { None } else { self.driver(&inner) };
        let probe = Graph::new(inner, self.depth, self.slots);
        Some((Some(Semi { probe, reads, unmatched, driver }), conditions))
    }

    /// The two sides of each key are alike, so an outer row equals at most one distinct row.
    fn driver(&mut self, inner: &Joined) -> Option<Driver> {
        let (outer, mut alone) = (self.outer, copy(inner)?);
        let (connecting, own): (Vec<Expr>, _) = std::mem::take(&mut alone.conditions)
            .into_iter()
            .partition(|condition| condition.reads(|slot| outer.owns(slot)));
        alone.conditions = own;
        let mut inputs = slots_of(&alone.conditions);
        alone.members.iter().for_each(|it| it.visit_inputs(&mut |slot| inputs.push(slot)));
        inputs.retain(|&slot| !inner.owns(slot));
        if connecting.is_empty() || inputs.iter().any(|&slot| outer.owns(slot)) {
            return None;
        }
        let (mut keys, mut links) = (Vec::new(), Vec::new());
        for condition in &connecting {
            let (key, value) = link_sides(condition, inner)?;
            let slot = self.slots.allocate_used();
            links.push(call("=", vec![Expr::slot(slot, key.ty.clone()), value.clone()])?);
            keys.push((slot, key.clone()));
        }
        let tables = Graph::new(alone, self.depth, self.slots);
        Some(Driver { tables, keys, links, outer: inputs })
    }
}

/// Returns what NOT IN requires besides the lack of an equal row: that the subquery has no
/// NULL, and that it is empty if the value is NULL.
pub(super) fn without_nulls(
    values: &[Expr],
    joinable: &Joinable,
    outer: &[Slot],
    depth: usize,
    slots: &mut Slots,
) -> Option<Vec<Expr>> {
    let Joinable { from, items } = joinable;
    if !values.iter().chain(items).any(|it| it.ty.nullable) {
        return Some(Vec::new());
    }
    let ([value], [item]) = (values, &items[..]) else { return None };
    let mut conditions = Vec::new();
    if item.ty.nullable {
        // Without an index, one pass that collects the values is cheaper than two.
        let mut nulls = from.leads_index(item.as_slot()?).then(|| copy(from))??;
        nulls.conditions.push(call("isnull", vec![item.clone()])?);
        conditions.push(call("not", vec![exists(nulls, outer.to_vec(), depth, slots)])?);
    }
    if value.ty.nullable {
        let is_empty = call("not", vec![exists(copy(from)?, outer.to_vec(), depth, slots)])?;
        let is_present = Expr::logical(Op::Present, vec![value.clone()]);
        conditions.push(Expr::logical(Op::Or, vec![is_present, is_empty]));
    }
    Some(conditions)
}

/// Plans EXISTS of a join that reads the slots `outer` of enclosing queries.
pub(super) fn exists(mut inner: Joined, outer: Vec<Slot>, depth: usize, slots: &mut Slots) -> Expr {
    simplify(&mut inner, &[], slots);
    let limit = Limit::one();
    let want = Want::new(&[], Some(&limit), !outer.is_empty(), slots);
    let node = Graph::new(inner, depth, slots).build(want, slots).0;
    let subquery = Subquery::derived(node, Vec::new(), outer);
    Expr::new(Op::Exists(Arc::new(subquery)), Vec::new(), Type::boolean().not_null())
}
