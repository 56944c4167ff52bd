//! Chooses the order and the method of joins.
//!
//! The search is greedy: from each possible first table it keeps adding the table that is cheapest
//! next, and takes the cheapest of those orders. The inner sides of outer joins come last, since
//! they never remove rows.

use sql_types::Comparator;

use super::access::{Access, Request, SORT_COST};
use super::logical::{Joined, Member, Source, SourceKind, Stored};
use super::{JoinKey, Limit, Lookup, Node, Operator, Scan, Slots, SortKey, topic};
use crate::expr::{CacheId, Expr, Slot};
use crate::layout::{Decoder, PRIMARY};
use crate::schema::TableKind;

/// With more members than this, only one first table is tried.
const STARTS_MAX: usize = 10;
const VIRTUAL_ROWS: f64 = 100.0;

/// What the query would like of its joins.
#[derive(Clone, Copy, Default)]
pub(super) struct Goal<'a> {
    /// The order that saves a sort.
    pub order: &'a [SortKey],
    /// The limit that applies if that order is kept.
    pub limit: Option<&'a Limit>,
    /// Whether the operators are opened many times, as in a correlated subquery.
    pub repeated: bool,
}

/// A set of members, one bit for each.
type Members = u64;

/// Plans the joins. Also returns whether the rows come in the order of the goal.
pub(super) fn plan_joins(mut joined: Joined, goal: Goal, slots: &Slots) -> (Node, bool) {
    simplify_outer_joins(&mut joined, slots);
    topic::separate_topics(&mut joined.members);
    let Joined { members, conditions, straight } = joined;
    if members.is_empty() {
        return (Node::single().filter(conditions), true);
    }
    let all = Members::MAX >> (64 - members.len());
    let (mut guards, mut placed_conditions) = (Vec::new(), Vec::new());
    for condition in conditions {
        match members_read(&members, |visit| condition.visit_slots(visit)) {
            _ if condition.volatile => placed_conditions.push((condition, all)),
            0 => guards.push(condition),
            needed => placed_conditions.push((condition, needed)),
        }
    }
    let needs = members.iter().enumerate().map(|(at, member)| {
        members_read(&members, |visit| member.visit_inputs(visit)) & !(1 << at)
    });
    let needs = needs.collect();
    let search = Search { members, needs, conditions: placed_conditions, straight, goal, slots };
    let order = search.best_order();
    let (node, ordered) = search.build(&order);
    match Expr::all(guards) {
        Some(condition) => (node.wrap(|input| Operator::Guard { input, condition }), ordered),
        None => (node, ordered),
    }
}

/// Turns an outer join into an inner join if the conditions drop its padded rows anyway.
fn simplify_outer_joins(joined: &mut Joined, slots: &Slots) {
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

fn members_read(members: &[Member], visit: impl FnOnce(&mut dyn FnMut(Slot))) -> Members {
    let mut read = 0;
    visit(&mut |slot| {
        read |= members.iter().position(|member| member.owns(slot)).map_or(0, |at| 1 << at);
    });
    read
}

struct Search<'a> {
    members: Vec<Member>,
    /// For each member, those that must come before it.
    needs: Vec<Members>,
    /// Each condition with the members that it reads.
    conditions: Vec<(Expr, Members)>,
    straight: bool,
    goal: Goal<'a>,
    slots: &'a Slots,
}

/// The estimate for adding one member to a join.
struct Step {
    cost: f64,
    /// The rows for each row of the join so far.
    rows: f64,
    ordered: bool,
}

impl Search<'_> {
    fn best_order(&self) -> Vec<usize> {
        if self.members.len() == 1 {
            return vec![0];
        }
        let mut starts = self.candidates(0);
        if self.members.len() > STARTS_MAX {
            starts = vec![self.cheapest(0, 1.0).0];
        }
        let orders = starts.into_iter().map(|first| self.order_from(first));
        orders.min_by(|a, b| a.1.total_cmp(&b.1)).expect("some member needs no other").0
    }

    /// Returns the members that may come next.
    fn candidates(&self, placed: Members) -> Vec<usize> {
        let open = (0..self.members.len()).filter(|at| placed & (1 << at) == 0);
        let ready: Vec<usize> = open.filter(|&at| self.needs[at] & !placed == 0).collect();
        let is_inner = |at: &usize| matches!(self.members[*at], Member::Source(_));
        if self.straight || !ready.iter().any(is_inner) {
            return ready[..1].to_vec();
        }
        ready.into_iter().filter(is_inner).collect()
    }

    fn cheapest(&self, placed: Members, rows: f64) -> (usize, Step) {
        let steps = self.candidates(placed).into_iter().map(|at| (at, self.step(at, placed, rows)));
        let total = |step: &Step| step.cost + rows * step.rows;
        steps.min_by(|a, b| total(&a.1).total_cmp(&total(&b.1))).expect("a member is left")
    }

    fn order_from(&self, first: usize) -> (Vec<usize>, f64) {
        let start = self.step(first, 0, 1.0);
        let wanted = self.goal.limit.filter(|_| start.ordered).map(estimate_limit);
        let mut rows = start.rows.min(wanted.map_or(f64::MAX, |wanted| 4.0 * wanted));
        let (mut order, mut placed, mut cost) = (vec![first], 1 << first, start.cost);
        while order.len() < self.members.len() {
            let (next, step) = self.cheapest(placed, rows);
            order.push(next);
            placed |= 1 << next;
            rows *= step.rows;
            cost += step.cost + rows;
        }
        (order, cost + if start.ordered { 0.0 } else { rows * SORT_COST })
    }

    /// Returns the conditions that can first be checked when member `at` is added.
    fn ready(&self, at: usize, placed: Members) -> Vec<&Expr> {
        let ready = self
            .conditions
            .iter()
            .filter(|(_, needed)| needed & (1 << at) != 0 && needed & !(placed | 1 << at) == 0);
        ready.map(|(condition, _)| condition).collect()
    }

    fn goal_at(&self, placed: Members) -> Goal<'_> {
        if placed == 0 { self.goal } else { Goal { repeated: true, ..Goal::default() } }
    }

    fn step(&self, at: usize, placed: Members, outer_rows: f64) -> Step {
        // Any plan will do for a statement that has been interrupted.
        let goes_on = sql_types::work::spend(100 + 5 * self.conditions.len()).is_ok();
        let (Member::Source(source), true) = (&self.members[at], goes_on) else {
            return Step { cost: outer_rows, rows: 1.0, ordered: false };
        };
        let (conditions, goal) = (self.ready(at, placed), self.goal_at(placed));
        let (cost, rows, ordered) = match &source.kind {
            SourceKind::Stored(table) => {
                let access = choose_access(source, table, &conditions, goal, self.slots);
                let ordered = access.backward.is_some();
                if access.is_correlated() {
                    return Step { cost: outer_rows * access.cost, rows: access.rows, ordered };
                }
                (access.cost, access.rows, ordered)
            }
            SourceKind::Virtual(_) | SourceKind::Derived(_) => (VIRTUAL_ROWS, VIRTUAL_ROWS, false),
            SourceKind::Planned { node, stable: true } => (node.rows, node.rows, false),
            SourceKind::Planned { node, .. } => (outer_rows * node.rows, node.rows, false),
        };
        let keyed = conditions.iter().any(|condition| join_key(source, condition).is_some());
        // The rows of a hash table are copied and kept, so the smaller table should be the one.
        let cost = if placed == 0 { cost } else { cost + 2.0 * rows };
        Step { cost, rows: if keyed { rows.min(2.0) } else { rows }, ordered }
    }

    fn build(mut self, order: &[usize]) -> (Node, bool) {
        let mut members: Vec<_> = std::mem::take(&mut self.members).into_iter().map(Some).collect();
        let (mut placed, mut left_slots) = (0, Vec::new());
        let mut joined: Option<(Node, bool)> = None;
        for &at in order {
            let member = members[at].take().expect("an order names each member once");
            let mut own = Vec::new();
            member.visit_slots(&mut |slot| own.extend(self.slots.is_used(slot).then_some(slot)));
            let (conditions, goal) = (self.ready(at, placed), self.goal_at(placed));
            let (right, ordered, after) = match member {
                Member::Source(source) => {
                    let (node, ordered) = plan_source(*source, &conditions, goal, self.slots);
                    (node, ordered, Vec::new())
                }
                Member::Outer { inner, matched } => {
                    let goal = Goal { repeated: goal.repeated, ..Goal::default() };
                    let input = Box::new(plan_joins(inner, goal, self.slots).0);
                    let rows = input.rows.max(1.0);
                    let outer = Operator::Outer { input, slots: own.clone(), matched };
                    (Node::new(outer, rows), false, conditions.into_iter().cloned().collect())
                }
            };
            joined = Some(match joined {
                None => (right.filter(after), ordered || self.goal.order.is_empty()),
                Some((left, ordered)) => {
                    let rows = left.rows * right.rows;
                    let batch = can_batch(&right).then(|| left_slots.clone());
                    let join = Operator::Join { left: left.into(), right: right.into(), batch };
                    (Node::new(join, rows).filter(after), ordered)
                }
            });
            left_slots.extend(own);
            placed |= 1 << at;
        }
        joined.expect("there is a member")
    }
}

/// Locks are taken one outer row at a time, so that a limit leaves the other rows unlocked.
fn can_batch(right: &Node) -> bool {
    match &right.operator {
        Operator::Scan(scan) => scan.lock.is_none(),
        Operator::Outer { input, .. } => {
            matches!(input.operator, Operator::Scan(_)) && can_batch(input)
        }
        _ => false,
    }
}

/// A limit that is a parameter is assumed to be small.
fn estimate_limit(limit: &Limit) -> f64 {
    let number = |expr: &Expr| match expr.as_constant() {
        Some(sql_types::Value::UInt(count)) => *count as f64,
        _ => 20.0,
    };
    (number(&limit.count) + limit.offset.as_ref().map_or(0.0, number)).max(1.0)
}

fn choose_access(
    source: &Source,
    table: &Stored,
    conditions: &[&Expr],
    goal: Goal,
    slots: &Slots,
) -> Access {
    let wanted = goal.limit.map(estimate_limit);
    Request { table, own: source.slots.clone(), conditions, slots, order: goal.order, wanted }
        .choose()
}

/// Returns the key of a hash join, if `condition` equates the source's values with others.
fn join_key(source: &Source, condition: &Expr) -> Option<JoinKey> {
    let Some(("=", [a, b])) = condition.as_call() else { return None };
    let own = |slot| source.slots.contains(&slot);
    let is_own = |side: &Expr| side.reads(own) && !side.reads(|slot| !own(slot));
    let is_other = |side: &Expr| side.reads(|_| true) && !side.reads(own);
    let (build, probe) = if is_own(a) { (a, b) } else { (b, a) };
    if condition.volatile || !is_own(build) || !is_other(probe) {
        return None;
    }
    let comparator = Comparator::new(&a.ty, &b.ty).ok()?;
    Some(JoinKey { build: build.clone(), probe: probe.clone(), comparator })
}

fn plan_source(source: Source, conditions: &[&Expr], goal: Goal, slots: &Slots) -> (Node, bool) {
    let owned = |conditions: &[&Expr]| conditions.iter().copied().cloned().collect::<Vec<_>>();
    let mut keep = goal.repeated;
    if let SourceKind::Stored(table) = &source.kind {
        let access = choose_access(&source, table, conditions, goal, slots);
        if !keep || access.is_correlated() {
            let ordered = access.backward.is_some();
            let limit = goal.limit.filter(|_| ordered).cloned();
            return (scan(&source, table, access, owned(conditions), limit, slots), ordered);
        }
    }
    if let SourceKind::Planned { stable: false, .. } = source.kind {
        keep = false;
    }
    let own = source.slots.clone();
    keep &= !topic::is_looked_up(&source.kind, &own, conditions);
    let (local, others): (Vec<&Expr>, Vec<&Expr>) = conditions.iter().partition(|condition| {
        !keep || !(condition.volatile || condition.reads(|slot| !own.contains(&slot)))
    });
    let keys: Vec<_> = others.iter().filter_map(|condition| join_key(&source, condition)).collect();
    let input = match source.kind {
        SourceKind::Stored(ref table) => {
            let access = choose_access(&source, table, &local, Goal::default(), slots);
            scan(&source, table, access, owned(&local), None, slots)
        }
        SourceKind::Virtual(table) if matches!(table.kind, TableKind::Topic { .. }) => {
            topic::scan((table, source.alias), &own, &local, slots).filter(owned(&local))
        }
        SourceKind::Virtual(table) => {
            let equal =
                local.iter().filter_map(|condition| fixed_column(&own, condition)).collect();
            let read = Operator::Virtual { table, alias: source.alias, first: own.start, equal };
            Node::new(read, VIRTUAL_ROWS).filter(owned(&local))
        }
        SourceKind::Planned { node, .. } => node.filter(owned(&local)),
        SourceKind::Derived(_) => unreachable!("derived tables are planned first"),
    };
    if !keep {
        return (input, false);
    }
    let rows = if keys.is_empty() { input.rows } else { input.rows.min(2.0) };
    let saved = slots.used_in(own).collect();
    let lookup = Lookup { id: CacheId::new(), input, keys, saved, outer: source.outer };
    (Node::new(Operator::Lookup(Box::new(lookup)), rows).filter(owned(&others)), false)
}

/// Returns the column and the value of a condition such as `column = 'text'`.
fn fixed_column(own: &std::ops::Range<Slot>, condition: &Expr) -> Option<(usize, Expr)> {
    let Some(("=" | "in", [a, b])) = condition.as_call() else { return None };
    let (column, value) = if a.is_fixed() { (b, a) } else { (a, b) };
    let slot = column.as_slot().filter(|slot| own.contains(slot) && value.is_fixed())?;
    Some((slot - own.start, value.clone()))
}

fn scan(
    source: &Source,
    table: &Stored,
    access: Access,
    conditions: Vec<Expr>,
    limit: Option<Limit>,
    slots: &Slots,
) -> Node {
    let first = source.slots.start;
    let visible = topic::visible_offsets(&table.layout.table, first);
    let is_filtered = visible.is_some();
    // A lock is taken on the row itself, so the row is read anyway.
    let covering = access.covering && table.lock.is_none();
    // The executor may have to check that an index entry still belongs to its row.
    let secondary = access.probes.iter().filter(|probe| probe.index != PRIMARY);
    let parts = secondary.flat_map(|probe| &table.layout.indexes[probe.index].parts);
    let is_read = |at| slots.is_used(first + at) || parts.clone().any(|part| part.column == at);
    let computes = table.computed.iter().any(|(at, _)| is_read(*at));
    let decoder = Decoder::new(&table.layout.table, |at| computes || is_filtered || is_read(at));
    // MySQL's read is not semi-consistent if its rows are sorted.
    let lock = table.lock.map(|lock| match (lock.conflict, access.backward) {
        (super::OnConflict::WaitIfMatching, None) => {
            super::Lock { conflict: super::OnConflict::Wait, ..lock }
        }
        _ => lock,
    });
    let scan = Scan {
        layout: table.layout.clone(),
        alias: source.alias.clone(),
        first,
        decoder,
        computed: if computes { table.computed.clone() } else { Vec::new() },
        probes: access.probes,
        search: access.search,
        backward: access.backward == Some(true),
        saves_sort: access.saves_sort,
        covering,
        filter: topic::guarded(visible, Expr::all(conditions)),
        lock,
        limit,
    };
    Node::new(Operator::Scan(Box::new(scan)), access.rows)
}
