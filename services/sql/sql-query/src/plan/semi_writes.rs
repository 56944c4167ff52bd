//! Chooses which side of IN and EXISTS is read first in an UPDATE or a DELETE.
//!
//! A subquery that is read first becomes an uncorrelated IN, whose rows are the keys that the outer
//! table is searched for. One that is read last becomes EXISTS. Both are still conditions, and not
//! members of the join. So each row is found once and in the order of an index, its lock shares a
//! request with others, and ORDER BY and LIMIT apply as they do to any other condition.

use std::sync::Arc;

use sql_types::{Comparator, Type};

use super::Slots;
use super::copy::copy;
use super::correlation::Correlation;
use super::cost::REQUEST_COST;
use super::graph::Graph;
use super::order::{LIMIT_RISK, Order, Want};
use super::plain::{are_keys, call};
use super::semi::{self, SUBQUERIES_MAX, exists, needs_its_place, without_nulls};
use super::simplify::simplify;
use super::steps::BUILD_COST;
use crate::ir::{Block, Comparison, Expr, Joinable, Joined, Op, Subquery, slots_of};

/// The subqueries within these copies keep the plans that they have.
const DEPTH: usize = semi::DEPTH_MAX;
/// A subquery without statistics is assumed to give at most this many keys. Its table is often a
/// list that was made for this statement, and a larger table soon has statistics.
const UNSAMPLED_KEYS_MAX: f64 = 500.0;

/// Rewrites the conditions of a write. It must find all its rows before it changes any, and nothing
/// may depend on the order in which it finds them. With `keeps_keys`, an IN that can give keys stays.
pub(crate) fn choose_sides(block: &mut Block, keeps_keys: bool, slots: &mut Slots) {
    let switches = slots.switches;
    if !(switches.semijoin && switches.semijoin_in_writes)
        || block.from.conditions.iter().any(needs_its_place)
    {
        return;
    }
    for (at, conditions) in replacements(block, keeps_keys, slots).into_iter().flatten().rev() {
        block.from.conditions.splice(at..=at, conditions);
    }
}

/// Returns the positions of some conditions in ascending order, each with those that take its place.
fn replacements(
    block: &Block,
    keeps_keys: bool,
    slots: &mut Slots,
) -> Option<Vec<(usize, Vec<Expr>)>> {
    let conditions = block.from.conditions.iter().enumerate();
    let tests = conditions.filter_map(|(at, condition)| Test::of(at, condition));
    let tests = Vec::from_iter(tests.take(SUBQUERIES_MAX));
    let mut rest = tests.first().and_then(|_| copy(&block.from))?;
    for test in tests.iter().rev() {
        rest.conditions.remove(test.at);
    }
    let probes = tests.iter().map(|test| test.probe(slots)).collect::<Option<Vec<Probing>>>()?;

    // A limit is reached the later, the fewer rows have a match.
    let share = probes.iter().map(|probe| probe.share).product::<f64>();
    let want = Want::new(&block.order, block.limit.as_ref(), false, slots);
    let want = Want { rows: want.rows.map(|rows| LIMIT_RISK * rows / share), ..want };
    let outer = estimate(&rest, want, slots)?;
    let (outer_cost, outer_rows) = (outer.state.once + outer.state.each, outer.state.rows);
    let leaders = tests.iter().zip(&probes).filter_map(|(test, probe)| {
        let leader = test.lead(&rest, outer_cost, slots)?;
        (leader.cost < outer_cost + probe.cost(outer_rows)).then_some(leader)
    });
    let mut leader = leaders.min_by(|a, b| a.cost.total_cmp(&b.cost));

    let rows = leader.as_ref().map_or(outer_rows, |leader| leader.rows);
    let replaced = tests.iter().zip(&probes).filter_map(|(test, probe)| {
        let conditions = match leader.take_if(|leader| leader.at == test.at) {
            Some(leader) => test.as_keys(leader.correlation, slots),
            None if keeps_keys && test.is_uncorrelated_in() && !test.is_negated => None,
            None => test.as_exists(probe.cost(rows), slots),
        };
        Some((test.at, conditions?))
    });
    Some(replaced.collect())
}

/// An IN or EXISTS that a row must pass or fail.
struct Test<'a> {
    /// The position of its condition.
    at: usize,
    expr: &'a Expr,
    subquery: &'a Subquery,
    joinable: &'a Joinable,
    is_negated: bool,
    /// The subquery's tables, with the equalities that IN stands for.
    inner: Joined,
}

/// The estimate for running a subquery for each outer row.
struct Probing {
    once: f64,
    each: f64,
    /// The share of the outer rows that pass.
    share: f64,
}

impl Probing {
    fn cost(&self, rows: f64) -> f64 {
        self.once + rows.max(1.0) * self.each
    }
}

/// The estimate for reading a subquery first, and then the outer rows that it names.
struct Leader {
    at: usize,
    correlation: Correlation,
    cost: f64,
    rows: f64,
}

impl<'a> Test<'a> {
    fn of(at: usize, condition: &'a Expr) -> Option<Test<'a>> {
        let (expr, subquery, is_negated) = semi::subquery_test(condition)?;
        let joinable = subquery.alternatives.joinable_in_write.as_ref()?;
        let mut inner = copy(&joinable.from).filter(|_| !expr.is_fixed())?;
        for (value, item) in expr.args.iter().zip(&joinable.items) {
            if value.waits || item.waits || !are_keys(&value.ty, &item.ty) {
                return None;
            }
            inner.conditions.push(call("=", vec![item.clone(), value.clone()])?);
        }
        Some(Test { at, expr, subquery, joinable, is_negated, inner })
    }

    fn is_uncorrelated_in(&self) -> bool {
        !self.expr.args.is_empty() && self.subquery.outer.is_empty()
    }

    fn probe(&self, slots: &mut Slots) -> Option<Probing> {
        let order = estimate(&self.inner, Want::inner(Some(1.0), 1.0), slots)?;
        let share = if self.is_negated { 1.0 } else { order.rows.min(1.0) };
        // The statement waits for each run.
        Some(Probing { once: order.state.once, each: REQUEST_COST + order.state.each, share })
    }

    /// Returns nothing unless an index finds the outer rows by the subquery's keys.
    fn lead(&self, rest: &Joined, outer_cost: f64, slots: &mut Slots) -> Option<Leader> {
        let mut correlation = Correlation::of(&self.inner).filter(|_| !self.is_negated)?;
        let count = correlation.links.len();
        correlation.links.retain(|link| link.value.as_slot().is_some());
        correlation.is_complete &= correlation.links.len() == count;
        let (mut collecting, mut keys) = collected(&correlation.alone, slots)?;
        if !correlation.alone.is_analyzed() && keys > UNSAMPLED_KEYS_MAX {
            (collecting, keys) = (collecting * UNSAMPLED_KEYS_MAX / keys, UNSAMPLED_KEYS_MAX);
        }
        let mut outer = copy(rest).filter(|_| !correlation.links.is_empty())?;
        outer.conditions.extend(correlation.links.iter().map(|link| link.condition.clone()));
        let found = estimate(&outer, Want::inner(None, keys), slots)?;
        let (cost, rows) =
            (collecting + found.state.once + keys * found.state.each, keys * found.rows);
        (found.state.once < outer_cost).then_some(Leader { at: self.at, correlation, cost, rows })
    }

    /// Returns conditions that begin with an uncorrelated IN, unless the test is one already.
    fn as_keys(&self, correlation: Correlation, slots: &mut Slots) -> Option<Vec<Expr>> {
        if self.is_uncorrelated_in() {
            return None;
        }
        let Correlation { mut alone, links, is_complete } = correlation;
        let comparators =
            links.iter().map(|link| Comparator::new(&link.value.ty, &link.key.ty).ok());
        let comparators = comparators.collect::<Option<_>>()?;
        let (outputs, values): (Vec<Expr>, Vec<Expr>) =
            links.into_iter().map(|link| (link.key, link.value)).unzip();
        // A row with a NULL matches nothing, but IN would compare it with every other.
        let mut conditions = present(&values);
        alone.conditions.extend(present(&outputs));
        simplify(&mut alone, &[], slots);
        let node = Graph::new(alone, DEPTH, slots).build(Want::ALL, slots).0;
        let mut subquery = Subquery::derived(node, outputs, Vec::new());
        subquery.alternatives.gives_tuples = true;
        subquery.alternatives.fallback = Some(self.expr.clone());
        let any = Op::Any(Arc::new(subquery), Comparison::Equal, comparators);
        conditions.push(Expr::new(any, values, Type::boolean().with_nullable(true)));
        conditions.extend((!is_complete).then(|| self.expr.clone()));
        Some(conditions)
    }

    /// Returns conditions that search the subquery of IN for each outer row, if that is cheaper.
    fn as_exists(&self, probing: f64, slots: &mut Slots) -> Option<Vec<Expr>> {
        if self.expr.args.is_empty()
            || self.is_uncorrelated_in() && collected(&self.joinable.from, slots)?.0 <= probing
        {
            return None;
        }
        let found = exists(copy(&self.inner)?, slots_of([self.expr]), DEPTH, slots);
        if !self.is_negated {
            return Some(vec![found]);
        }
        let (values, outer) = (&self.expr.args, &self.subquery.outer);
        let mut conditions = without_nulls(values, self.joinable, outer, DEPTH, slots)?;
        conditions.push(call("not", vec![found])?);
        Some(conditions)
    }
}

/// Returns the conditions that no column of a tuple is NULL. A single value needs none.
fn present(columns: &[Expr]) -> Vec<Expr> {
    let nullable = columns.iter().filter(|it| columns.len() > 1 && it.ty.nullable);
    nullable.map(|it| Expr::logical(Op::Present, vec![it.clone()])).collect()
}

/// Returns the cost of keeping all rows of a join, and their number.
fn collected(joined: &Joined, slots: &mut Slots) -> Option<(f64, f64)> {
    let Order { state, rows, .. } = estimate(joined, Want::ALL, slots)?;
    Some((state.once + state.each + BUILD_COST * rows, rows.max(1.0)))
}

fn estimate(joined: &Joined, want: Want, slots: &mut Slots) -> Option<Order> {
    Some(Graph::new(copy(joined)?, DEPTH, slots).search(want, slots))
}
