//! What a scan may do to read less than its probes find. None of it changes the query's result.

use super::access::{Request, Route};
use super::cost::FETCH_COST;
use super::key_parts;
use super::restrictions::{FEW_BRANCHES, Restriction, Restrictions, value_count};
use crate::ir::{Comparison, Expr, Op, Probe, ScanOptions, Stored};
use crate::layout::{Layout, PRIMARY};
use crate::schema::TableKind;

const ALTERNATIVES_MAX: usize = 3;
const NARROWINGS_MAX: usize = 4;
/// An alternative has at most this many ranges and keys.
const ALTERNATIVE_SPANS_MAX: f64 = 4_096.0;
/// An alternative may always read this many entries.
pub(crate) const FIRST_TRY_ENTRIES: usize = 200;
/// More rows than this are sorted by an operator, which can use temporary files.
const LEADING_ROWS_MAX: f64 = 4_096.0;
/// The number of keys that an intersection is planned to hold.
const INTERSECTED_ROWS: std::ops::Range<f64> = 100.0..30_000.0;

/// Returns whether an ordinary table is read without locks.
pub(super) fn is_plain_read(table: &Stored) -> bool {
    table.lock.is_none() && table.layout.table.kind == TableKind::Stored
}

/// Returns the route to plan, with its options. The routes are sorted by their cost.
pub(super) fn arrange(
    request: &Request,
    mut routes: Vec<Route>,
    restrictions: &Restrictions,
) -> (Route, ScanOptions) {
    let (mut options, table) = (ScanOptions::default(), request.table);
    let is_short = routes[0].is_unique && routes[0].spans <= FIRST_TRY_ENTRIES as f64;
    if is_short || table.layout.table.kind != TableKind::Stored {
        return (routes.swap_remove(0), options);
    }
    let is_analyzed = request.estimator().is_analyzed();
    let best = match ordered_fallback(request, &routes) {
        Some(at) => {
            let (ordered, leader) = (routes.remove(at), routes.remove(0));
            let expected = if is_analyzed { 2.0 * leader.found } else { 0.0 };
            options.head_start = FIRST_TRY_ENTRIES + (expected + leader.spans * 8.0) as usize;
            options.alternatives.push(leader.probes);
            ordered
        }
        None => routes.remove(0),
    };
    let stops_early = request.wanted.is_some() && best.backward.is_some();
    options.pace = match (stops_early, is_analyzed) {
        (true, _) => 4,
        (false, false) => 8,
        (false, true) => 20,
    };
    routes.retain(|it| it.is_restricted() && it.probes.iter().all(Probe::is_immediate));
    let (same, mut others): (Vec<Route>, Vec<Route>) =
        routes.into_iter().partition(|it| it.index.is_some() && it.index == best.index);
    let few = same.into_iter().map(|it| it.probes).filter(|it| it.len() <= FEW_BRANCHES);
    options.narrowings = few.filter(|it| it.len() > 1).take(NARROWINGS_MAX).collect();
    // A plain read skips rows cheaply, but a locking one may need a request for each.
    if let Some(index) = best.index.filter(|_| table.lock.is_some()) {
        options.narrowings.extend(unused_restrictions(request, index, restrictions));
    }

    others.retain(|it| is_alternative(request, &best, it));
    others.sort_by(|a, b| a.found.total_cmp(&b.found));
    if let Some(index) = best.index.filter(|&index| index != PRIMARY && !best.covering) {
        let checked = request.entry_conditions(index);
        options.entries_decide = checked.len() == request.conditions.len();
        let further = checked.into_iter().filter(|it| !is_searched(request, &best, it));
        options.entry_filter = Expr::all(further.cloned().collect());
        if let Some(other) = others.first().filter(|it| pays_to_intersect(request, &best, it)) {
            let most = FIRST_TRY_ENTRIES + 2 * other.found as usize;
            options.intersection = (!stops_early).then(|| (other.probes.clone(), most));
        }
    }
    let room = ALTERNATIVES_MAX - options.alternatives.len();
    options.alternatives.extend(others.into_iter().take(room).map(|it| it.probes));
    (best, options)
}

/// A probe that looks a column up uses only one of its restrictions. Returns a narrowing for each of
/// the others, so that `x.a = 2 AND x.a = t.a` reads nothing unless `t.a` is 2.
fn unused_restrictions(request: &Request, index: usize, all: &Restrictions) -> Vec<Vec<Probe>> {
    let values = |restriction: &Restriction| match restriction {
        Restriction::Equal(choice) => Some(value_count(choice)),
        Restriction::Bound(_) => None,
    };
    let (matcher, mut narrowings) = (request.matcher(), Vec::new());
    let equal = matcher.probe(index, &[all]).equal;
    // Equal strings can have different prefixes, so a prefix index may miss the rows of a narrowing.
    if key_parts(&request.table.layout, index).any(|part| part.prefix.is_some()) {
        return narrowings;
    }
    for (at, part) in key_parts(&request.table.layout, index).take(equal.len()).enumerate() {
        let mut own = Vec::from_iter(all.iter().filter(|(column, _)| *column == part.column));
        let used = own.iter().position(|(_, it)| values(it) == Some(value_count(&equal[at])));
        own.remove(used.expect("the probe has the first of the shortest lists"));
        // A narrowing is computed again for each outer row.
        own.retain(|(_, it)| values(it).is_none_or(|count| count <= FEW_BRANCHES));
        for unused in own.into_iter().take(NARROWINGS_MAX - narrowings.len()) {
            let start = Probe { index, equal: equal[..at].to_vec(), bounds: Vec::new() };
            let probe = matcher.continued(start, &[&vec![unused.clone()]]);
            if probe.is_immediate() {
                narrowings.push(vec![probe]);
            }
        }
    }
    narrowings
}

/// If the cheapest route needs a sort for a LIMIT, returns one that has the order. That is planned
/// instead, with the cheapest as its leading alternative, in case the latter finds far more than
/// expected.
fn ordered_fallback(request: &Request, routes: &[Route]) -> Option<usize> {
    let (best, table) = (&routes[0], request.table);
    let applies = request.wanted.is_some()
        && request.slots.switches.prefer_ordering_index
        && is_plain_read(table)
        && best.backward.is_none()
        && best.is_restricted()
        && !best.is_unique
        && best.found <= LEADING_ROWS_MAX
        && best.spans <= ALTERNATIVE_SPANS_MAX
        && best.probes.iter().all(|probe| probe.is_immediate() && !probe.is_correlated());
    let is_fit = |route: &Route| {
        route.backward.is_some()
            && !route.probes.iter().any(Probe::is_correlated)
            && route.index.is_some_and(|at| table.usable[at] && has_known_order(&table.layout, at))
    };
    routes.iter().position(|route| applies && is_fit(route))
}

/// Returns whether the place of a row in an index follows from its stored columns.
fn has_known_order(layout: &Layout, index: usize) -> bool {
    let own = &layout.indexes[index];
    let is_virtual = |column: usize| layout.table.columns[column].is_virtual();
    index == PRIMARY || !(own.is_outdated || own.parts.iter().any(|part| is_virtual(part.column)))
}

fn is_alternative(request: &Request, best: &Route, other: &Route) -> bool {
    let layout = &request.table.layout;
    let keeps_order = match request.table.lock {
        // A locking read takes the alternative's place in the plan, and so its order.
        Some(_) => best.backward.is_none() || other.backward == best.backward,
        None => best.index.is_none_or(|index| has_known_order(layout, index)),
    };
    let says_more = match (&best.probes[..], &other.probes[..]) {
        ([best], [other]) => searches_more(layout, other, best),
        _ => true,
    };
    keeps_order && says_more && other.spans <= ALTERNATIVE_SPANS_MAX
}

/// Returns whether one probe restricts a column that another does not.
pub(super) fn searches_more(layout: &Layout, one: &Probe, other: &Probe) -> bool {
    searched(layout, one).any(|column| !searched(layout, other).any(|it| it == column))
}

/// Returns the columns that a probe restricts.
fn searched(layout: &Layout, probe: &Probe) -> impl Iterator<Item = usize> {
    key_parts(layout, probe.index).take(probe.part_count()).map(|part| part.column)
}

/// Returns whether a condition only compares a column that the route searches anyway.
fn is_searched(request: &Request, route: &Route, condition: &Expr) -> bool {
    let name = condition.as_call().map_or("", |(name, _)| name);
    let compares = Comparison::named(name).is_some()
        || matches!(name, "in" | "between" | "isnull")
        || matches!(condition.op, Op::InList(_) | Op::Present);
    let is_other = |slot| {
        let mut columns = searched(&request.table.layout, &route.probes[0]);
        request.own.contains(&slot) && !columns.any(|column| request.own.start + column == slot)
    };
    compares && condition.args.iter().any(|it| it.as_slot().is_some()) && !condition.reads(is_other)
}

fn pays_to_intersect(request: &Request, best: &Route, other: &Route) -> bool {
    let (switches, estimator) = (&request.slots.switches, request.estimator());
    let saved = FETCH_COST * best.found * (1.0 - other.found / estimator.rows());
    switches.index_merge
        && switches.index_merge_intersection
        && is_plain_read(request.table)
        && estimator.is_analyzed()
        && other.index.is_some_and(|index| index != PRIMARY)
        && !best.probes.iter().chain(&other.probes).any(Probe::is_correlated)
        && INTERSECTED_ROWS.contains(&other.found)
        && saved > 2.0 * other.found
}
