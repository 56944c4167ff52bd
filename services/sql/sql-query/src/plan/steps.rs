//! Estimates the rows and the cost of adding one member to a join.
//!
//! Costs are in rows of a sequential scan. An equality between two tables leaves one in `n` pairs
//! of rows, where `n` is the greater of the numbers of distinct values on its two sides.

use std::collections::HashMap;

use super::access::{Access, Request};
use super::graph::{Graph, Members, Vertex};
use super::order::{Order, Want};
use super::selectivity::{Estimator, guessed_share};
use super::semi::{Driver, Semi};
use super::{Slots, keyed, topic};
use crate::ir::{Expr, Source, SourceKind, Stored, slots_of};
use crate::stack::with_stack;

pub(super) const VIRTUAL_ROWS: f64 = 100.0;
/// The cost of keeping a row in a hash table, and of looking a key up in one.
pub(super) const BUILD_COST: f64 = 2.0;
pub(super) const PROBE_COST: f64 = 1.0;
/// The cost of running a correlated subquery.
const SUBQUERY_COST: f64 = 30.0;
/// If there are fewer outer rows than estimated, a hash table wastes a whole scan. If there are
/// more, lookups cost a few times too much. So a hash table must promise more to replace an index.
const HASH_RISK: f64 = 1.5;
/// A small table may have grown since it was sampled, so a cross join is charged for this size.
const CROSSED_ROWS_MIN: f64 = 100.0;
/// No anti-join is assumed to leave less than this share of its rows.
const UNMATCHED_SHARE_MIN: f64 = 0.2;
/// As many outer rows as make any hash table worth building.
const OPENS_MANY: f64 = 1e12;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Method {
    /// The member is opened for each outer row.
    Direct,
    /// Its rows are read once into a hash table. A semi-join is then represented by its driver.
    Hashed,
}

/// One way to add a member, with what it costs.
#[derive(Clone, Copy)]
pub(super) struct Way {
    pub method: Method,
    /// Once in the statement.
    pub once: f64,
    /// Each time that the whole join is opened.
    pub opened: f64,
    /// For each row of the members before it.
    pub each: f64,
}

/// The ways to add a member, and how many rows it makes of each row before it.
#[derive(Clone, Copy)]
pub(super) struct Addition {
    pub ways: [Option<Way>; 3],
    pub rows: f64,
}

/// What has been estimated for one join so far.
#[derive(Default)]
pub(super) struct Estimates {
    /// For each member, those that share a condition with it or that it needs.
    neighbours: Vec<Members>,
    /// By the member and its neighbours before it.
    additions: HashMap<(usize, Members), Addition>,
    /// The cost and the rows of reading each member by itself.
    alone: HashMap<usize, (f64, f64)>,
}

impl Way {
    fn direct(each: f64) -> Way {
        Way { method: Method::Direct, once: 0.0, opened: 0.0, each }
    }

    fn of_inner(order: &Order) -> Way {
        Way { once: order.state.once, ..Way::direct(order.state.each) }
    }
}

/// Returns whether a condition runs a subquery for each row.
pub(super) fn is_costly(condition: &Expr) -> bool {
    condition.waits
        && (condition.op.subquery().is_some_and(|subquery| !subquery.outer.is_empty())
            || condition.args.iter().any(is_costly))
}

pub(super) fn choose_access(
    (source, table): (&Source, &Stored),
    conditions: &[&Expr],
    want: Want,
    slots: &Slots,
) -> Access {
    let (own, order, wanted) = (source.slots.clone(), want.order, want.rows);
    Request { table, own, conditions, slots, order, wanted }.choose()
}

impl Graph {
    /// Estimates member `at` for the case that it is opened many times.
    pub fn addition(&self, at: usize, placed: Members, slots: &Slots) -> Addition {
        let key = (at, placed & self.neighbours(at));
        if let Some(known) = self.estimates.borrow().additions.get(&key) {
            return *known;
        }
        let ready = self.ready(at, placed);
        let mut addition = with_stack(|| match &self.members[at] {
            Vertex::Source(source) => self.source_addition(at, source, &ready, slots),
            Vertex::Semi(semi) => self.semi_addition((at, placed), semi, &ready, slots),
            Vertex::Outer { inner, .. } => {
                let [few, many] = inner.extremes(None, slots);
                let ways = [Some(Way::of_inner(&few)), Some(Way::of_inner(&many)), None];
                Addition { ways, rows: few.rows.max(1.0) * guessed_share(&ready) }
            }
        });
        let checks = ready.iter().filter(|it| is_costly(it)).count() as f64;
        let checks = checks * SUBQUERY_COST * addition.rows;
        addition.ways.iter_mut().flatten().for_each(|way| way.each += checks);
        self.estimates.borrow_mut().additions.insert(key, addition);
        addition
    }

    /// Estimates the first member. Returns nothing if it does not give the order that is wanted.
    pub fn first_addition(&self, at: usize, want: Want, slots: &Slots) -> Option<Addition> {
        let mut addition = self.addition(at, 0, slots);
        let share = want.rows.map_or(1.0, |wanted| (wanted / addition.rows).min(1.0));
        addition.rows *= share;
        addition.ways.iter_mut().flatten().for_each(|way| way.each *= share);
        let Vertex::Source(source) = &self.members[at] else {
            return want.order.is_empty().then_some(addition);
        };
        let SourceKind::Stored(table) = &source.kind else {
            if !want.repeated {
                addition.ways = [Some(Way::direct(self.alone(at, slots).0)), None, None];
            }
            return want.order.is_empty().then_some(addition);
        };
        let ready = self.ready(at, 0);
        let access = choose_access((source, table), &ready, want, slots);
        let stops_early = access.saves_sort && want.rows.is_some() && !self.locks;
        let is_direct =
            !want.repeated || access.is_correlated() || stops_early || addition.ways[1].is_none();
        let checks = ready.iter().filter(|it| is_costly(it)).count() as f64 * SUBQUERY_COST;
        let direct = is_direct.then(|| Way::direct(access.cost + checks * addition.rows));
        let direct = direct.filter(|_| want.order.is_empty() || access.backward.is_some());
        let may_hash = want.repeated && want.order.is_empty();
        let hashed = addition.ways[1].filter(|_| may_hash);
        addition.ways = [direct, hashed, None];
        (direct.is_some() || hashed.is_some()).then_some(addition)
    }

    /// Returns the best orders for the cases that the join is opened once and very often.
    fn extremes(&self, rows: Option<f64>, slots: &Slots) -> [Order; 2] {
        [1.0, OPENS_MANY].map(|opens| self.search(Want::inner(rows, opens), slots))
    }

    fn neighbours(&self, at: usize) -> Members {
        let known = &mut self.estimates.borrow_mut().neighbours;
        if known.is_empty() {
            known.extend(self.needs.iter().enumerate().map(|(at, needs)| {
                let own = self.conditions.iter().filter(|it| it.members & (1 << at) != 0);
                own.fold(*needs, |all, condition| all | condition.members)
            }));
        }
        known[at]
    }

    fn is_local(&self, at: usize, condition: &Expr) -> bool {
        !condition.volatile && self.reads_only(at, condition)
    }

    fn local_conditions(&self, at: usize) -> Vec<&Expr> {
        self.ready(at, 0).into_iter().filter(|it| self.is_local(at, it)).collect()
    }

    /// Returns the cost and the rows of reading a table or a driver by itself.
    fn alone(&self, at: usize, slots: &Slots) -> (f64, f64) {
        if let Some(known) = self.estimates.borrow().alone.get(&at) {
            return *known;
        }
        let local = self.local_conditions(at);
        let unindexed = |rows: f64| (rows, (rows * guessed_share(&local)).max(1.0));
        let alone = match &self.members[at] {
            Vertex::Source(source) => match &source.kind {
                SourceKind::Stored(table) => {
                    let access = choose_access((source, table), &local, Want::ALL, slots);
                    // `access` assumes a least size of the table, which would multiply the rows.
                    let estimator = Estimator::new(table, source.slots.start, slots);
                    let rows = access.rows.min(estimator.rows() * estimator.share(&local));
                    (access.cost, rows.max(1.0))
                }
                SourceKind::Planned { node, keyed, .. } => {
                    let (cost, rows) = unindexed(node.rows);
                    (keyed.first().map_or(cost, |plan| plan.budget), rows)
                }
                _ => unindexed(VIRTUAL_ROWS),
            },
            Vertex::Semi(semi) => semi.driver.as_ref().map_or((0.0, 1.0), |it| it.estimate(slots)),
            Vertex::Outer { .. } => (0.0, 1.0),
        };
        self.estimates.borrow_mut().alone.insert(at, alone);
        alone
    }

    /// The first way is the direct one, and the second the hashed one.
    fn source_addition(
        &self,
        at: usize,
        source: &Source,
        ready: &[&Expr],
        slots: &Slots,
    ) -> Addition {
        let (cost, own_rows) = self.alone(at, slots);
        let (by_keys, by_others) = self.shares(at, ready, slots);
        let growth = match &source.kind {
            SourceKind::Stored(table) => {
                CROSSED_ROWS_MIN / Estimator::new(table, source.slots.start, slots).rows()
            }
            _ => 1.0,
        };
        let each = PROBE_COST + own_rows * by_keys.unwrap_or(growth.max(1.0));
        let once = cost + BUILD_COST * own_rows;
        let hashed = Way { method: Method::Hashed, once, opened: 0.0, each };
        let ways = match &source.kind {
            SourceKind::Stored(table) => {
                let connects = ready.iter().any(|it| !self.is_local(at, it));
                let access =
                    connects.then(|| choose_access((source, table), ready, Want::ALL, slots));
                match access.filter(Access::is_correlated) {
                    None => [None, Some(hashed), None],
                    Some(access) => {
                        // A scan would lock more rows, and without statistics its size is a guess.
                        let may_scan = slots.switches.hash_join
                            && by_keys.is_some()
                            && !(self.locks || table.forced)
                            && Estimator::new(table, source.slots.start, slots).is_analyzed();
                        let hashed = Way { once: once * HASH_RISK, ..hashed };
                        [Some(Way::direct(access.cost)), may_scan.then_some(hashed), None]
                    }
                }
            }
            SourceKind::Planned { stable: false, .. } => [Some(Way::direct(cost)), None, None],
            SourceKind::Planned { keyed: plans, .. }
                if let Some(at) = keyed::usable(plans, ready) =>
            {
                let work = plans[at].work;
                [Some(Way { once: work.once, ..Way::direct(work.each) }), Some(hashed), None]
            }
            kind if topic::is_looked_up(kind, &source.slots, ready) => {
                [Some(Way::direct(SUBQUERY_COST)), None, None]
            }
            // A lateral table is computed again whenever the row that it reads changes.
            _ if self.needs[at] != 0 => [None, Some(Way { once: 0.0, each: once, ..hashed }), None],
            _ => [None, Some(hashed), None],
        };
        Addition { ways, rows: own_rows * by_keys.unwrap_or(1.0) * by_others }
    }

    fn semi_addition(
        &self,
        (at, placed): (usize, Members),
        semi: &Semi,
        ready: &[&Expr],
        slots: &Slots,
    ) -> Addition {
        let mut addition = Addition { ways: [None; 3], rows: 1.0 };
        if self.needs[at] & !placed == 0 {
            let [few, many] = semi.probe.extremes(Some(1.0), slots);
            addition.ways = [Some(Way::of_inner(&few)), Some(Way::of_inner(&many)), None];
            addition.rows = match semi.unmatched {
                Some(_) => (1.0 - few.rows).max(UNMATCHED_SHARE_MIN),
                None => few.rows.min(1.0),
            };
        }
        if let Some(driver) = &semi.driver {
            let (cost, rows) = self.alone(at, slots);
            addition.rows = rows * self.shares(at, ready, slots).0.unwrap_or(1.0);
            let cost = cost + BUILD_COST * rows;
            let (once, opened) = if driver.outer.is_empty() { (cost, 0.0) } else { (0.0, cost) };
            let each = PROBE_COST + addition.rows;
            addition.ways[2] = Some(Way { method: Method::Hashed, once, opened, each });
        }
        addition
    }

    /// Returns the shares of a member's rows that are left for one outer row: by the equalities with
    /// other tables, if there are any, and by the other conditions that read them.
    fn shares(&self, at: usize, ready: &[&Expr], slots: &Slots) -> (Option<f64>, f64) {
        let (mut own, mut other, mut rest) = (Vec::<&Expr>::new(), Vec::new(), Vec::new());
        for condition in ready.iter().filter(|it| !self.is_local(at, it)) {
            match self.key_sides(at, condition) {
                Some((key, _)) if own.iter().any(|known| known.is_same(key)) => {}
                Some((key, value)) => {
                    own.push(key);
                    other.push(value);
                }
                None => rest.push(*condition),
            }
        }
        let by_keys = (!own.is_empty()).then(|| {
            let sides = [&own, &other].map(|side| self.distinct(side, slots));
            // Several columns that refer to a unique key have fewer combinations than it seems.
            match [&own, &other].iter().position(|side| own.len() > 1 && self.is_unique(side)) {
                Some(unique) => 1.0 / sides[unique],
                None => 1.0 / sides[0].max(sides[1]),
            }
        });
        (by_keys, guessed_share(&rest))
    }

    fn is_unique(&self, columns: &[&Expr]) -> bool {
        let has = |slot: &usize| columns.iter().any(|column| column.as_slot() == Some(*slot));
        self.members.iter().any(|member| match member {
            Vertex::Source(source) => {
                source.keys.iter().any(|key| key.len() == columns.len() && key.iter().all(has))
            }
            _ => false,
        })
    }

    /// Estimates the distinct combinations of values, from the member that has the most.
    fn distinct(&self, exprs: &[&Expr], slots: &Slots) -> f64 {
        let mut owners = Vec::from_iter(slots_of(exprs.iter().copied()));
        owners = owners.into_iter().filter_map(|slot| self.owner(slot)).collect();
        owners.dedup();
        let counts = owners.into_iter().map(|at| {
            let own = Vec::from_iter(exprs.iter().copied().filter(|it| self.reads_only(at, it)));
            match &self.members[at] {
                _ if own.is_empty() => 1.0,
                Vertex::Source(source) if let SourceKind::Stored(table) = &source.kind => {
                    // Conditions on these very columns leave fewer of their values.
                    let (read, mut local) = (slots_of(own.clone()), self.local_conditions(at));
                    local.retain(|condition| !condition.reads(|slot| !read.contains(&slot)));
                    let estimator = Estimator::new(table, source.slots.start, slots);
                    estimator.distinct_together(&own) * estimator.share(&local)
                }
                _ => self.alone(at, slots).1,
            }
        });
        counts.fold(1.0, f64::max)
    }
}

impl Driver {
    /// Returns the cost of finding the distinct keys, and their number.
    pub fn estimate(&self, slots: &Slots) -> (f64, f64) {
        let order = self.tables.search(Want::ALL, slots);
        let keys = Vec::from_iter(self.keys.iter().map(|(_, key)| key));
        let cost = order.state.once + order.state.each + PROBE_COST * order.rows;
        // One stands for a number that is not known.
        let distinct = Some(self.tables.distinct(&keys, slots)).filter(|count| *count > 1.0);
        (cost, distinct.map_or(order.rows, |count| count.min(order.rows)).max(1.0))
    }
}
