//! Searches for the cheapest order of a join.
//!
//! A greedy search from the most promising first members gives a bound. For few members, dynamic
//! programming over their subsets then finds the best order. A query that wants an order or has a
//! limit is searched twice: once to be sorted afterwards, and once from the first members that give
//! that order, for only as many of their rows as the limit needs.

use sql_types::Value;
use sql_types::work::spend;

use super::Slots;
use super::access::SORT_COST;
use super::graph::{Graph, Members, Vertex};
use super::steps::{Addition, Method, Way};
use crate::ir::{Expr, Limit, SortKey};

/// With more members than this, the search is only greedy, from a few first members.
const EXHAUSTIVE_MAX: usize = 10;
const STARTS_MAX: usize = 4;
/// How often a correlated subquery is assumed to run.
const OPENS_ASSUMED: f64 = 10.0;
/// The cost of passing a row on to the next member.
const ROW_COST: f64 = 0.5;
/// Rows are rarely spread evenly, so a limit is assumed to need more of them than the average.
pub(super) const LIMIT_RISK: f64 = 2.0;
/// Keeps the estimates of large cross joins finite.
const ROWS_MAX: f64 = 1e30;
const STEP_WORK: usize = 30;

/// What is asked of a join.
#[derive(Clone, Copy)]
pub(super) struct Want<'a> {
    /// The order that saves a sort.
    pub order: &'a [SortKey],
    /// The limit that applies if that order is kept, and the rows that it is estimated to take.
    pub limit: Option<&'a Limit>,
    pub rows: Option<f64>,
    /// If the limit counts groups of rows: how many groups there are at most.
    pub groups: Option<f64>,
    /// Whether the join may be opened more than once, and how often it is estimated to be.
    pub repeated: bool,
    pub opens: f64,
}

impl<'a> Want<'a> {
    /// All rows, once, in any order.
    pub const ALL: Want<'static> =
        Want { order: &[], limit: None, rows: None, groups: None, repeated: false, opens: 1.0 };

    pub fn new(
        order: &'a [SortKey],
        limit: Option<&'a Limit>,
        repeated: bool,
        slots: &Slots,
    ) -> Self {
        let (rows, opens) =
            (limit.map(|limit| limit.estimate(slots)), if repeated { OPENS_ASSUMED } else { 1.0 });
        Want { order, limit, rows, groups: None, repeated, opens }
    }

    /// What is asked of the inner side of another join.
    pub fn inner(rows: Option<f64>, opens: f64) -> Want<'static> {
        Want { rows, repeated: true, opens, ..Want::ALL }
    }

    /// The same without the order and the limit.
    pub fn unordered(self) -> Want<'static> {
        Want { repeated: self.repeated, opens: self.opens, ..Want::ALL }
    }
}

impl Limit {
    pub fn one() -> Limit {
        Limit { count: Expr::integer(1), offset: None }
    }

    /// Estimates the rows that it takes. A number that is not known is assumed to be small.
    pub fn estimate(&self, slots: &Slots) -> f64 {
        let number = |expr: &Expr| match slots.known.value(expr) {
            Some(Value::UInt(count)) => count as f64,
            Some(Value::Int(count)) => count as f64,
            _ => 20.0,
        };
        (number(&self.count) + self.offset.as_ref().map_or(0.0, number)).max(1.0)
    }
}

pub(super) struct Order {
    pub steps: Vec<Step>,
    pub state: State,
    /// The rows of the whole join, without the limit.
    pub rows: f64,
    /// If the first member is read in the wanted order: the share of its rows that the limit takes.
    pub share: Option<f64>,
}

#[derive(Clone, Copy)]
pub(super) struct Step {
    pub at: usize,
    pub method: Method,
    /// The rows that it makes of each row before it.
    pub rows: f64,
}

/// The estimate for the members so far.
#[derive(Clone, Copy)]
pub(super) struct State {
    pub rows: f64,
    /// The cost once in the statement, and each time that the join is opened.
    pub once: f64,
    pub each: f64,
}

impl Graph {
    pub fn search(&self, want: Want, slots: &Slots) -> Order {
        let search = Search { graph: self, want, slots };
        let mut sorted = search.best(None).expect("the members can be joined as they are written");
        sorted.rows = sorted.state.rows;
        if want.order.is_empty() && want.rows.is_none() {
            return sorted;
        }
        let risk = if self.members.len() > 1 { LIMIT_RISK } else { 1.0 };
        let counted = want.groups.map_or(sorted.rows, |groups| groups.min(sorted.rows));
        let share = want.rows.map_or(1.0, |wanted| (risk * wanted / counted).min(1.0));
        let sorting = want.opens * sorted.rows * SORT_COST;
        let is_better = |ordered: &Order| {
            want.order.is_empty()
                || search.total(ordered.state) <= search.total(sorted.state) + sorting
        };
        match search.best(Some(share)).filter(is_better) {
            Some(ordered) => Order { rows: sorted.rows, share: Some(share), ..ordered },
            None => sorted,
        }
    }

    /// Returns what is asked of member `at` if it comes first.
    pub fn first_want<'a>(
        &self,
        (at, share): (usize, Option<f64>),
        want: Want<'a>,
        slots: &Slots,
    ) -> Want<'a> {
        match (share, want.rows) {
            (None, _) => want.unordered(),
            (Some(share), Some(_)) if self.members.len() > 1 => {
                Want { rows: Some((share * self.addition(at, 0, slots).rows).max(1.0)), ..want }
            }
            _ => want,
        }
    }
}

struct Search<'a> {
    graph: &'a Graph,
    want: Want<'a>,
    slots: &'a Slots,
}

impl Search<'_> {
    fn total(&self, state: State) -> f64 {
        state.once + self.want.opens * state.each
    }

    /// With a `share`, only first members that give the wanted order are tried.
    fn best(&self, share: Option<f64>) -> Option<Order> {
        let Search { graph, want, slots } = *self;
        let empty = State { rows: 1.0, once: 0.0, each: 0.0 };
        let start = |at| {
            let want = graph.first_want((at, share), want, slots);
            Some(self.extend(empty, at, graph.first_addition(at, want, slots)?))
        };
        let mut starts = Vec::from_iter(members(self.candidates(0)).filter_map(start));
        let count = graph.members.len();
        if count > EXHAUSTIVE_MAX {
            starts.sort_by(|a, b| self.promise(a.1).total_cmp(&self.promise(b.1)));
            starts.truncate(STARTS_MAX);
        }
        let orders = starts.iter().map(|start| self.greedy(*start));
        let greedy = orders.min_by(|a, b| self.total(a.state).total_cmp(&self.total(b.state)))?;
        // The search must not take longer than the join.
        let bound = self.total(greedy.state);
        let is_worthwhile =
            (3..=EXHAUSTIVE_MAX).contains(&count) && bound > (count << count) as f64;
        Some(is_worthwhile.then(|| self.exhaustive(&starts, bound)).flatten().unwrap_or(greedy))
    }

    /// Returns the members that may come next.
    fn candidates(&self, placed: Members) -> Members {
        let graph = self.graph;
        let (mut ready, mut tables, mut drivers) = (0 as Members, 0, 0);
        for at in members(graph.all() & !placed) {
            let is_ready = Members::from(graph.needs[at] & !placed == 0) << at;
            ready |= is_ready;
            match &graph.members[at] {
                Vertex::Source(_) => tables |= is_ready,
                Vertex::Semi(semi) if semi.driver.is_some() => drivers |= 1 << at,
                _ => {}
            }
        }
        match placed {
            _ if graph.straight || (graph.locks && tables == 0) => ready.isolate_lowest_one(),
            // A write relies on its optional tables coming last.
            _ if graph.locks => tables,
            0 if tables != 0 => tables | drivers,
            _ => ready | drivers,
        }
    }

    /// Adds a member in its cheapest way.
    fn extend(&self, before: State, at: usize, addition: Addition) -> (Step, State) {
        let rows = (before.rows * addition.rows).clamp(1.0 / ROWS_MAX, ROWS_MAX);
        let after = |way: Way| {
            let each = way.opened + before.rows.max(1.0) * way.each + rows * ROW_COST;
            let state = State { rows, once: before.once + way.once, each: before.each + each };
            (Step { at, method: way.method, rows: addition.rows }, state)
        };
        let ways = addition.ways.into_iter().flatten().map(after);
        ways.min_by(|a, b| self.total(a.1).total_cmp(&self.total(b.1))).expect("there is a way")
    }

    /// The cost so far, and a guess at what the rows will cost in later steps.
    fn promise(&self, state: State) -> f64 {
        self.total(State { each: state.each + 4.0 * state.rows, ..state })
    }

    fn next(&self, placed: Members, state: State) -> impl Iterator<Item = (Step, State)> {
        // Any order will do for a statement that has been interrupted.
        let candidates = self.candidates(placed);
        let goes_on = spend(STEP_WORK * candidates.count_ones() as usize).is_ok();
        let candidates = members(candidates).take(if goes_on { usize::MAX } else { 1 });
        candidates
            .map(move |at| self.extend(state, at, self.graph.addition(at, placed, self.slots)))
    }

    fn greedy(&self, (first, mut state): (Step, State)) -> Order {
        let (mut steps, mut placed): (_, Members) = (vec![first], 1 << first.at);
        while placed != self.graph.all() {
            // A member's own fixed cost is paid wherever it stands, so it must not delay it.
            let rank = |(step, after): &(Step, State)| {
                let ways = self.graph.addition(step.at, placed, self.slots).ways;
                let fixed = ways.iter().flatten().map(|way| way.once).fold(f64::MAX, f64::min);
                self.promise(*after) - if step.rows <= 1.0 { fixed } else { 0.0 }
            };
            let next = self.next(placed, state).map(|next| (rank(&next), next));
            let (_, (step, after)) =
                next.min_by(|a, b| a.0.total_cmp(&b.0)).expect("some member needs no other");
            steps.push(step);
            (placed, state) = (placed | 1 << step.at, after);
        }
        Order { steps, state, rows: state.rows, share: None }
    }

    /// Returns the best order, if it costs less than `bound`.
    fn exhaustive(&self, starts: &[(Step, State)], bound: f64) -> Option<Order> {
        let all = self.graph.all() as usize;
        // For each subset of the members, the last step of its best order.
        let mut best: Vec<Option<(Step, State)>> = vec![None; all + 1];
        starts.iter().for_each(|start| best[1 << start.0.at] = Some(*start));
        for placed in 1..all {
            let Some((_, state)) = best[placed] else { continue };
            for (step, after) in self.next(placed as Members, state) {
                let known = &mut best[placed | 1 << step.at];
                if self.total(after) < known.map_or(bound, |(_, known)| self.total(known)) {
                    *known = Some((step, after));
                }
            }
        }
        let (mut steps, mut left, state) = (Vec::new(), all, best[all]?.1);
        while left != 0 {
            let (step, _) = best[left]?;
            steps.push(step);
            left &= !(1 << step.at);
        }
        steps.reverse();
        Some(Order { steps, state, rows: state.rows, share: None })
    }
}

/// Returns the positions in a set, in ascending order.
fn members(mut set: Members) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let at = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(at)
    })
}
