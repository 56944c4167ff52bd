//! Chooses the index through which a stored table is read.
//!
//! Each way to read the table is a [`Route`] with an estimated cost. The cheapest is planned.
//! Estimates can be far off, so the next best go along as alternatives, which the executor tries
//! when the planned route turns out to be long. `scan_options` chooses those.

use std::ops::Range;

use sql_types::Context;

use super::Slots;
pub(super) use super::cost::SORT_COST;
use super::cost::{FETCH_COST, POINT_COST, RANGE_COST, REQUEST_COST, TERMS_PER_ROW};
use super::restrictions::{FEW_BRANCHES, Matcher, Restriction, Restrictions};
use super::scan_options::{self};
use super::selectivity::Estimator;
use crate::ir::{Bound, Choice, Comparison, Expr, Op, Probe, ScanOptions, Slot, SortKey, Stored};
use crate::layout::{PRIMARY, Part};

/// A table that was smaller when it was analyzed may have grown since.
const SCANNED_ROWS_MIN: f64 = 100.0;
/// A smaller table is not scanned where an index could be searched.
const TRUSTED_ROWS_MIN: f64 = 1_000.0;
/// The number of rows that a full-text search is assumed to find.
const SEARCHED_ROWS: f64 = 10.0;
/// The operands of an OR get probes of their own only if those have no more values than this.
const UNION_VALUES_MAX: usize = 1 << 22;
/// The entries of more probes than this are estimated from a sample of them.
const ESTIMATED_PROBES_MAX: usize = 32;
/// A skip scan is considered if the first column of the index has at most this many values.
const SKIPPED_VALUES_MAX: f64 = 256.0;
/// The number of keys that a subquery is assumed to give lies within these.
const SUBQUERY_KEYS_MIN: f64 = 2.0;
const SUBQUERY_KEYS_MAX: f64 = 100.0;
/// No lookup of a join is estimated to find fewer rows.
const JOINED_ROWS_MIN: f64 = 0.01;
/// Reading an entry of a covering index, and what it costs more if it is as wide as its row.
const ENTRY_COST: f64 = 0.8;
const ENTRY_WIDTH_COST: f64 = 0.1;
/// A wider column counts as this many bytes, since values rarely fill it.
const COLUMN_BYTES_MAX: u64 = 100;
/// A locking read fetches rows even through a covering index, which this share only prefers.
const COVERED_FETCH_SHARE: f64 = 0.9;
/// Conditions on entries are assumed to leave at least this share of them.
const FETCHED_SHARE_MIN: f64 = 0.05;
/// Where estimates are equal, the probe that says more wins by this share for each unit of depth.
const DEPTH_DISCOUNT: f64 = 1e-4;
/// The wanted rows are rarely spread evenly. So a scan that stops early is charged `STOP_RISK` times
/// its estimate if it reads more than `FILTERING_RATIO` entries for each row that passes.
const FILTERING_RATIO: f64 = 4.0;
const STOP_RISK: f64 = 4.0;
/// Makes an index that FORCE INDEX does not name the last resort.
const RULED_OUT_FACTOR: f64 = 1e9;

/// What is known when a table is read.
pub(super) struct Request<'a> {
    pub table: &'a Stored,
    pub own: Range<Slot>,
    pub conditions: &'a [&'a Expr],
    pub slots: &'a Slots,
    /// The order that would save a sort.
    pub order: &'a [SortKey],
    /// How many rows are wanted, if that order is kept.
    pub wanted: Option<f64>,
}

#[derive(Default)]
pub(super) struct Access {
    pub probes: Vec<Probe>,
    pub search: Option<Expr>,
    /// The direction, backward if true, in which the scan has the requested order.
    pub backward: Option<bool>,
    /// Whether an order was requested, and the scan has it.
    pub saves_sort: bool,
    pub covering: bool,
    /// How many rows pass the conditions.
    pub rows: f64,
    pub cost: f64,
    pub options: ScanOptions,
}

impl Access {
    /// Returns whether the keys depend on the row of another table.
    pub fn is_correlated(&self) -> bool {
        self.probes.iter().any(Probe::is_correlated)
    }
}

/// One way to read the table.
pub(super) struct Route {
    pub probes: Vec<Probe>,
    /// The index, unless the probes have several.
    pub index: Option<usize>,
    /// The estimated number of entries, and of the ranges and keys that hold them.
    pub found: f64,
    pub spans: f64,
    /// Whether each of those is one key.
    pub is_unique: bool,
    pub backward: Option<bool>,
    pub covering: bool,
    /// The cost of the rows that the query takes, without a sort.
    pub cost: f64,
}

impl Route {
    pub fn is_restricted(&self) -> bool {
        self.probes.iter().all(Probe::is_restricted)
    }

    fn is_single_row(&self) -> bool {
        self.is_unique && self.spans <= 1.0
    }
}

impl Request<'_> {
    pub fn choose(&self) -> Access {
        let (matcher, mut restrictions) = (self.matcher(), Vec::new());
        self.conditions.iter().for_each(|it| matcher.restrict(it, &mut restrictions));
        let candidates = self.candidates(&restrictions).into_iter();
        let mut routes: Vec<Route> = candidates.map(|it| self.route(it, &restrictions)).collect();
        let rows = self.passing_rows(&routes);
        for route in &mut routes {
            route.cost = self.cost(route, rows);
        }
        self.drop_scans(&mut routes);
        self.drop_risks(&mut routes);
        let sort = if self.order.is_empty() { 0.0 } else { rows * SORT_COST };
        let total = |it: &Route| it.cost + if it.backward.is_none() { sort } else { 0.0 };
        routes.sort_by(|a, b| total(a).total_cmp(&total(b)));

        // As in MySQL, only a lookup of one row is preferred to a full-text index.
        let search = self.conditions.iter().find_map(|condition| self.required_match(condition));
        if let Some(search) = search.filter(|_| !routes[0].is_single_row()) {
            return self.searched(search);
        }
        let is_correlated = routes[0].probes.iter().any(Probe::is_correlated);
        let (cost, sorted_cost) = (routes[0].cost, total(&routes[0]));
        let (best, options) = scan_options::arrange(self, routes, &restrictions);
        let cost = if options.alternative_leads() { sorted_cost } else { cost };
        Access {
            probes: best.probes,
            search: None,
            backward: best.backward,
            saves_sort: !self.order.is_empty() && best.backward.is_some(),
            covering: best.covering,
            rows: rows.max(if is_correlated { JOINED_ROWS_MIN } else { 1.0 }),
            // The lookups of a join share their requests.
            cost: cost + if is_correlated { POINT_COST } else { REQUEST_COST },
            options,
        }
    }

    pub fn estimator(&self) -> Estimator<'_> {
        Estimator::new(self.table, self.own.start, self.slots)
    }

    pub fn matcher(&self) -> Matcher<'_> {
        let extends = self.slots.switches.use_index_extensions;
        Matcher { table: self.table, own: self.own.clone(), extends }
    }

    pub fn indexes(&self) -> impl Iterator<Item = usize> {
        let indexes = &self.table.layout.indexes;
        (0..indexes.len()).filter(|&at| self.table.usable[at] && indexes[at].is_readable)
    }

    /// Returns whether the entries of a secondary index hold all columns that the statement reads.
    pub fn is_covering(&self, index: usize) -> bool {
        let covered = &self.table.layout.indexes[index].covered;
        let mut read = self.slots.used_in(self.own.start..self.own.end - 1);
        index != PRIMARY && read.all(|slot| covered.contains(&(slot - self.own.start)))
    }

    /// Returns the conditions that can be checked on the entries of a secondary index.
    pub fn entry_conditions(&self, index: usize) -> Vec<&Expr> {
        if self.table.lock.is_some() || !self.slots.switches.index_condition_pushdown {
            return Vec::new();
        }
        let covered = &self.table.layout.indexes[index].covered;
        let lacks = |slot| self.own.contains(&slot) && !covered.contains(&(slot - self.own.start));
        let all = self.conditions.iter().copied();
        all.filter(|it| !it.waits && !it.volatile && !it.reads(lacks)).collect()
    }

    /// Returns sets of probes, each of which finds all rows that pass the conditions.
    fn candidates(&self, common: &Restrictions) -> Vec<Vec<Probe>> {
        let matcher = self.matcher();
        let plain: Vec<Probe> = self.indexes().map(|at| matcher.probe(at, &[common])).collect();
        let mut others: Vec<Vec<Probe>> = Vec::new();
        for branches in self.conditions.iter().filter_map(|it| matcher.branches(it)) {
            others.extend(self.unions(&branches, common, &plain));
        }
        // A few probes that each say more replace the one that covers them all.
        let is_replaced = |probe: &Probe| {
            let mut few = others.iter().filter(|union| union.len() <= FEW_BRANCHES);
            few.any(|union| union.iter().all(|it| it.index == probe.index))
        };
        let skips: Vec<Probe> = plain.iter().filter_map(|it| self.skip_scan(it, common)).collect();
        let kept = plain.into_iter().filter(|probe| !is_replaced(probe));
        let mut candidates: Vec<Vec<Probe>> = kept.chain(skips).map(|it| vec![it]).collect();
        if !self.table.usable[PRIMARY] {
            candidates.push(vec![Probe { index: PRIMARY, equal: Vec::new(), bounds: Vec::new() }]);
        }
        candidates.extend(others);
        candidates
    }

    /// Returns the ways to give each branch of an OR a probe that says more than the `plain` one
    /// of its index: all in one index, or each in the index that suits it best.
    fn unions(
        &self,
        branches: &[Restrictions],
        common: &Restrictions,
        plain: &[Probe],
    ) -> Vec<Vec<Probe>> {
        // Each probe has its own copy of the lists in the common restrictions.
        let listed = common.iter().map(|(_, restriction)| match restriction {
            Restriction::Equal(Choice::List(values)) => values.len(),
            _ => 1,
        });
        if branches.is_empty() || listed.sum::<usize>() * branches.len() > UNION_VALUES_MAX {
            return Vec::new();
        }
        let matcher = self.matcher();
        let deeper = |own: &Restrictions, plain: &Probe| {
            Some(matcher.probe(plain.index, &[own, common])).filter(|it| it.depth() > plain.depth())
        };
        let in_one = |plain: &Probe| -> Option<Vec<Probe>> {
            branches.iter().map(|own| deeper(own, plain)).collect()
        };
        let mut unions: Vec<Vec<Probe>> = plain.iter().filter_map(in_one).collect();
        let switches = &self.slots.switches;
        if switches.index_merge
            && switches.index_merge_union
            && (unions.is_empty() || branches.len() <= FEW_BRANCHES)
        {
            let best = |own: &Restrictions| {
                let probes = plain.iter().filter_map(|plain| deeper(own, plain));
                probes.min_by(|a, b| self.found(a).total_cmp(&self.found(b)))
            };
            let merged: Option<Vec<Probe>> = branches.iter().map(best).collect();
            unions.extend(merged.filter(|all| all.iter().any(|it| it.index != all[0].index)));
        }
        unions
    }

    /// Returns a probe that searches the later parts of an index for each value of its first.
    fn skip_scan(&self, plain: &Probe, common: &Restrictions) -> Option<Probe> {
        let [first, _, ..] = self.table.layout.indexes[plain.index].parts[..] else { return None };
        let is_possible = self.slots.switches.skip_scan
            && !common.is_empty()
            && !plain.is_restricted()
            && first.prefix.is_none()
            && scan_options::is_plain_read(self.table)
            && self.estimator().is_analyzed();
        if !is_possible || self.estimator().distinct_prefixes(plain.index, 1) > SKIPPED_VALUES_MAX {
            return None;
        }
        let start = Probe { index: plain.index, equal: vec![Choice::Every], bounds: Vec::new() };
        let probe = self.matcher().continued(start, &[common]);
        let searches_later_part = probe.equal.len() > 1 || !probe.bounds.is_empty();
        (searches_later_part && !probe.is_correlated()).then_some(probe)
    }

    fn route(&self, probes: Vec<Probe>, restrictions: &Restrictions) -> Route {
        let index = Some(probes[0].index).filter(|&at| probes.iter().all(|it| it.index == at));
        let sample = probes.iter().step_by(probes.len().div_ceil(ESTIMATED_PROBES_MAX));
        let scale = probes.len() as f64 / sample.len() as f64;
        Route {
            index,
            found: scale * sample.clone().map(|probe| self.found(probe)).sum::<f64>(),
            spans: scale * sample.map(|probe| self.spans(probe)).sum::<f64>(),
            is_unique: probes.iter().all(|probe| probe.is_unique(&self.table.layout)),
            backward: match index {
                Some(index) => self.direction(index, restrictions),
                None => (self.order.is_empty() && self.table.lock.is_none()).then_some(false),
            },
            covering: index.is_some_and(|index| self.is_covering(index)),
            cost: 0.0,
            probes,
        }
    }

    /// Estimates how many entries a probe finds.
    fn found(&self, probe: &Probe) -> f64 {
        let estimator = self.estimator();
        if !probe.is_restricted() {
            return estimator.rows().max(SCANNED_ROWS_MIN);
        }
        let skips = matches!(probe.equal.first(), Some(Choice::Every));
        let excepts = probe.bounds.iter().any(|bound| matches!(bound, Bound::Except(_)));
        if !skips && !excepts {
            return estimator.found(probe);
        }
        // It finds the rows that pass the conditions on its columns.
        let parts = super::key_parts(&self.table.layout, probe.index).take(probe.part_count());
        let searched: Vec<Slot> = parts.map(|part| self.own.start + part.column).collect();
        let is_other = |slot| self.own.contains(&slot) && !searched.contains(&slot);
        let own = self.conditions.iter().copied().filter(|it| !it.waits && !it.reads(is_other));
        estimator.rows() * estimator.share(&own.collect::<Vec<_>>())
    }

    /// Estimates how many ranges and keys a probe stands for.
    fn spans(&self, probe: &Probe) -> f64 {
        let keys = probe.equal.iter().enumerate().map(|(at, choice)| match choice {
            _ if probe.equal[..at].iter().any(|it| it.is_paired_with(choice)) => 1.0,
            Choice::List(values) => values.len() as f64,
            Choice::NullSafe(_) => 1.0,
            Choice::Subquery(subquery, _) => {
                subquery.rows.node.rows.clamp(SUBQUERY_KEYS_MIN, SUBQUERY_KEYS_MAX)
            }
            // The search for each value is a request of its own.
            Choice::Every => {
                self.estimator().distinct_prefixes(probe.index, 1) * REQUEST_COST / RANGE_COST
            }
        });
        let pieces = probe.bounds.iter().map(|bound| match bound {
            Bound::Except(values) => values.len() as f64,
            _ => 0.0,
        });
        keys.product::<f64>() * (1.0 + pieces.sum::<f64>())
    }

    /// Estimates how many rows pass the conditions.
    fn passing_rows(&self, routes: &[Route]) -> f64 {
        let least = routes.iter().map(|route| route.found).fold(f64::MAX, f64::min);
        if self.conditions.len() == 1 && routes.iter().any(Route::is_single_row) {
            return least;
        }
        let estimator = self.estimator();
        let filtered = estimator.rows().max(SCANNED_ROWS_MIN) * estimator.share(self.conditions);
        filtered.min(least)
    }

    fn cost(&self, route: &Route, rows: f64) -> f64 {
        let reading = match route.index {
            Some(PRIMARY) => route.found,
            Some(index) if route.covering && self.table.lock.is_none() => {
                route.found * (ENTRY_COST + ENTRY_WIDTH_COST * self.width_share(index))
            }
            Some(_) if route.covering => route.found * (1.0 + COVERED_FETCH_SHARE * FETCH_COST),
            Some(index) => route.found + FETCH_COST * self.fetched(route, index),
            None => route.found * (1.0 + FETCH_COST),
        };
        let opening = route.spans * if route.is_unique { POINT_COST } else { RANGE_COST };
        let terms: usize = self.conditions.iter().map(|it| it.size).sum();
        let checking = route.found * (terms / TERMS_PER_ROW) as f64;
        let mut cost = (reading + opening + checking)
            * (1.0 - DEPTH_DISCOUNT * route.probes[0].depth() as f64);
        let may_stop = self.order.is_empty() || self.slots.switches.prefer_ordering_index;
        if let Some(wanted) = self.wanted.filter(|_| route.backward.is_some() && may_stop) {
            let risk = if route.found > FILTERING_RATIO * rows { STOP_RISK } else { 1.0 };
            let first = if route.is_unique { POINT_COST } else { RANGE_COST };
            cost = cost.min(first + cost * risk * wanted / rows.max(1.0));
        }
        let is_ruled_out = self.table.forced && !self.table.usable[route.probes[0].index];
        if is_ruled_out { cost * RULED_OUT_FACTOR } else { cost }
    }

    /// Estimates for how many entries of a secondary index the row is fetched.
    fn fetched(&self, route: &Route, index: usize) -> f64 {
        if route.is_unique || self.conditions.is_empty() {
            return route.found;
        }
        let (estimator, checked) = (self.estimator(), self.entry_conditions(index));
        if checked.is_empty() || !estimator.is_analyzed() {
            return route.found;
        }
        // The conditions may depend on each other, so they are not trusted to drop everything.
        (estimator.rows() * estimator.share(&checked))
            .max(route.found * FETCHED_SHARE_MIN)
            .min(route.found)
    }

    /// Returns how wide the entries of an index are, as a share of a row.
    fn width_share(&self, index: usize) -> f64 {
        let layout = &self.table.layout;
        let bytes =
            |at: usize| layout.table.columns[at].ty.max_bytes().clamp(1, COLUMN_BYTES_MAX) as f64;
        let entry: f64 = layout.indexes[index].parts.iter().map(|part| bytes(part.column)).sum();
        (entry / (0..layout.table.columns.len()).map(bytes).sum::<f64>()).min(1.0)
    }

    /// Rules out reading a whole index where one can be searched, unless the estimates deserve
    /// trust. A locking read never does that, since it would lock the whole table.
    fn drop_scans(&self, routes: &mut Vec<Route>) {
        let estimator = self.estimator();
        let trusts = self.table.lock.is_none()
            && !self.table.forced
            && estimator.is_analyzed()
            && estimator.rows() >= TRUSTED_ROWS_MIN;
        if trusts || !routes.iter().any(|it| it.probes.iter().all(Probe::is_selective)) {
            return;
        }
        let stops_early = !self.order.is_empty() && self.wanted.is_some();
        routes.retain(|it| it.is_restricted() || stops_early && it.backward.is_some());
    }

    /// A route that stops early is cheap only if the matching rows are spread evenly. So it is ruled
    /// out if another has the same order and searches its columns and more.
    fn drop_risks(&self, routes: &mut Vec<Route>) {
        if self.wanted.is_none() {
            return;
        }
        let more = |a: &Route, b: &Route| {
            scan_options::searches_more(&self.table.layout, &a.probes[0], &b.probes[0])
        };
        let is_simple = |it: &Route| it.backward.is_some() && it.spans <= 1.0 && !it.is_unique;
        let is_safer = |safe: &Route, risky: &Route| {
            is_simple(safe)
                && safe.probes[0].is_selective()
                && more(safe, risky)
                && !more(risky, safe)
        };
        let risks =
            routes.iter().map(|it| is_simple(it) && routes.iter().any(|safe| is_safer(safe, it)));
        let mut risks = risks.collect::<Vec<bool>>().into_iter();
        routes.retain(|_| risks.next() == Some(false));
    }

    /// Returns the direction in which an index has the requested order.
    fn direction(&self, index: usize, restrictions: &Restrictions) -> Option<bool> {
        let indexes = &self.table.layout.indexes;
        let is_constant = |column: usize| {
            restrictions.iter().any(|(restricted, restriction)| {
                *restricted == column
                    && match restriction {
                        Restriction::Equal(Choice::List(values)) => values.len() == 1,
                        Restriction::Equal(Choice::NullSafe(_)) => true,
                        _ => false,
                    }
            })
        };
        let is_extended = index != PRIMARY
            && indexes[PRIMARY].is_readable
            && self.slots.switches.use_index_extensions;
        let suffix: &[Part] = if is_extended { &indexes[PRIMARY].parts } else { &[] };
        let parts = indexes[index].parts.iter().chain(suffix);
        let mut parts = parts.filter(|part| !is_constant(part.column));
        let mut backward = None;
        for key in self.order {
            let column = self.matcher().column(&key.expr)?;
            if is_constant(column) {
                continue;
            }
            let Some(part) = parts.next() else {
                // The primary key has ordered the rows completely, but not those joined to each.
                let complete = indexes[PRIMARY].unique && (is_extended || index == PRIMARY);
                let is_own = |key: &SortKey| !key.expr.reads(|slot| !self.own.contains(&slot));
                return (complete && self.order.iter().all(is_own))
                    .then_some(backward.unwrap_or(false));
            };
            let opposite = part.descending != key.descending;
            let whole = part.column == column && part.prefix.is_none();
            if !whole || *backward.get_or_insert(opposite) != opposite {
                return None;
            }
        }
        Some(backward.unwrap_or(false))
    }

    fn searched(&self, search: &Expr) -> Access {
        let (search, backward) = (Some(search.clone()), self.order.is_empty().then_some(false));
        let cost = REQUEST_COST + SEARCHED_ROWS * (1.0 + FETCH_COST);
        Access { search, backward, rows: SEARCHED_ROWS, cost, ..Access::default() }
    }

    /// Returns a MATCH on this table, if `condition` fails for the rows whose relevance is 0.
    fn required_match<'e>(&self, condition: &'e Expr) -> Option<&'e Expr> {
        if let Some((name, [a, b])) = condition.as_call() {
            let comparison = Comparison::named(name)?;
            let (search, comparison, limit) = match b.as_constant() {
                Some(limit) => (a, comparison, limit),
                None => (b, comparison.mirrored(), a.as_constant()?),
            };
            let zero = 0_f64.partial_cmp(&limit.to_f64(&Context::default()).ok()?)?;
            let is_required = matches!(search.op, Op::Match(_)) && !comparison.holds(zero);
            return self.required_match(is_required.then_some(search)?);
        }
        let Op::Match(of) = &condition.op else { return None };
        let first = self.own.start + of.index.columns[0];
        let is_own = of.table.id == self.table.layout.table.id;
        (is_own && condition.args[1].as_slot() == Some(first)).then_some(condition)
    }
}
