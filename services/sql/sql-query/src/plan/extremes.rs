//! Plans aggregates and DISTINCT that need only a few entries of an index.
//!
//! The aggregation itself stays in the plan. Its input only leaves out rows that cannot matter.

use super::access::Request;
use super::copy::copy;
use super::cost::REQUEST_COST;
use super::join::plan_joins;
use super::order::Want;
use super::scan_options::is_plain_read;
use super::{Slots, key_parts};
use crate::ir::{
    Expr, Grouping, Joined, Limit, Loose, Member, Node, Op, Operator, Scan, Slot, SortKey, Source,
    SourceKind, Stored,
};
use crate::layout::PRIMARY;

/// A query with more calls of MIN and MAX than this reads its rows once.
const SEEKS_MAX: usize = 8;
/// Jumping does not pay if the groups are known to be smaller than this.
const GROUP_ROWS_MIN: f64 = 8.0;

/// For a query whose aggregates are all MIN or MAX, returns the orders that put their answers first.
pub(super) fn extreme_orders(grouping: &Grouping, slots: &Slots) -> Option<Vec<SortKey>> {
    let orders = grouping.calls.iter().map(|call| {
        let ("min" | "max", [operand]) = (call.name.as_str(), &call.args[..]) else { return None };
        // An ENUM is sorted by number, but MIN and MAX compare its text.
        let key = SortKey { expr: operand.clone(), descending: call.name == "max" };
        (operand.as_slot().is_some() && operand.ty.labels.is_none()).then_some(key)
    });
    let applies = slots.switches.min_max_seek && grouping.keys.is_empty();
    orders.collect::<Option<Vec<_>>>().filter(|orders| applies && !orders.is_empty())
}

/// Plans the joins for one MIN or MAX. If they have the order, only the answer's row is read, and
/// true is returned.
pub(super) fn plan_extreme(
    mut from: Joined,
    key: &SortKey,
    repeated: bool,
    slots: &mut Slots,
) -> (Node, bool) {
    let present = Expr::logical(Op::Present, vec![key.expr.clone()]);
    let is_own = |(source, _): (&Source, _)| key.expr.reads(|slot| source.slots.contains(&slot));
    if key.expr.ty.nullable && only_table(&from).is_some_and(is_own) {
        from.conditions.push(present.clone());
    }
    let first = Limit::one();
    let want = Want::new(std::slice::from_ref(key), Some(&first), repeated, slots);
    match plan_joins(from, want, slots) {
        (node, true) => {
            (node.filter(vec![present]).wrap(|input| Operator::Limit { input, limit: first }), true)
        }
        unsorted => unsorted,
    }
}

/// Plans one such search for each of several calls, if an index serves every one of them.
pub(super) fn plan_extremes(
    from: &Joined,
    keys: &[SortKey],
    repeated: bool,
    slots: &mut Slots,
) -> Option<Node> {
    let (source, _) = only_table(from)?;
    let is_own = |key: &SortKey| key.expr.reads(|slot| source.slots.contains(&slot));
    if keys.len() > SEEKS_MAX
        || !keys.iter().all(is_own)
        || from.conditions.iter().any(|it| it.waits)
    {
        return None;
    }
    let mut searches = Vec::new();
    for key in keys {
        let (node, is_sorted) = plan_extreme(copy(from)?, key, repeated, slots);
        searches.push(is_sorted.then_some(node)?);
    }
    Some(Node::new(Operator::Append(searches), keys.len() as f64))
}

/// Returns the table of a query that has one, takes no locks, and has no condition with an effect.
fn only_table(from: &Joined) -> Option<(&Source, &Stored)> {
    let [Member::Source(source)] = &from.members[..] else { return None };
    let SourceKind::Stored(table) = &source.kind else { return None };
    let has_effects = from.conditions.iter().any(|it| it.volatile || it.calls_function());
    (is_plain_read(table) && !has_effects).then_some((&**source, table))
}

/// What a query needs of its rows: each combination of some values, and within each of those the
/// extremes of one more.
#[derive(Default)]
pub(super) struct Groups {
    distinct: Vec<Slot>,
    operand: Option<Slot>,
    needs_min: bool,
    needs_max: bool,
}

impl Groups {
    /// For SELECT DISTINCT.
    pub fn of_values<'e>(exprs: impl Iterator<Item = &'e Expr>) -> Option<Groups> {
        let distinct = exprs.filter(|expr| expr.waits || !expr.is_fixed()).map(Expr::as_slot);
        Some(Groups { distinct: distinct.collect::<Option<_>>()?, ..Groups::default() })
    }

    pub fn of_grouping(grouping: &Grouping) -> Option<Groups> {
        let mut groups = Groups::of_values(grouping.keys.iter())?;
        for call in &grouping.calls {
            let args: Vec<Slot> = call.args.iter().map(Expr::as_slot).collect::<Option<_>>()?;
            match (call.name.as_str(), &args[..]) {
                ("min" | "max", &[slot]) if call.args[0].ty.labels.is_none() => {
                    if *groups.operand.get_or_insert(slot) != slot {
                        return None;
                    }
                    groups.needs_min |= call.name == "min";
                    groups.needs_max |= call.name == "max";
                }
                ("count" | "sum" | "avg", [_, ..]) if call.distinct => groups.distinct.extend(args),
                _ => return None,
            }
        }
        (grouping.rollup.is_none() && !groups.distinct.is_empty()).then_some(groups)
    }

    /// If jumping through an index is the cheapest way, binds the table to that index.
    fn steer(&self, from: &mut Joined, slots: &Slots) -> Option<(usize, Loose)> {
        let (source, table) = only_table(from).filter(|_| slots.switches.loose_index_scan)?;
        let conditions: Vec<&Expr> = from.conditions.iter().collect();
        let own = source.slots.clone();
        let request =
            Request { table, own, conditions: &conditions, slots, order: &[], wanted: None };
        let estimator = request.estimator();
        let options = request.indexes().filter(|&at| at == PRIMARY || request.is_covering(at));
        let options = options.filter_map(|at| Some((at, self.within(table, source, at)?)));
        let (index, loose) = options.min_by_key(|(_, loose)| loose.parts)?;
        let groups = estimator.distinct_prefixes(index, loose.parts);
        let is_known = estimator.is_analyzed() && estimator.rows() > REQUEST_COST;
        let usual = request.choose();
        if usual.search.is_some() || is_known && groups * GROUP_ROWS_MIN > estimator.rows() {
            return None;
        }
        let is_usual = usual.probes.iter().all(|probe| probe.index == index);
        // A condition that rejects a whole group makes the scan read all of it.
        if !is_usual && usual.probes.iter().all(|probe| probe.is_restricted()) {
            return None;
        }
        // Alternatives are of more use than jumps.
        if !usual.options.alternatives.is_empty() {
            return None;
        }
        if let [Member::Source(source)] = &mut from.members[..]
            && let SourceKind::Stored(table) = &mut source.kind
        {
            table.usable.iter_mut().enumerate().for_each(|(at, usable)| *usable = at == index);
            table.forced = true;
        }
        Some((index, loose))
    }

    /// Returns how an index serves, if the operand follows all other columns in it.
    fn within(&self, table: &Stored, source: &Source, index: usize) -> Option<Loose> {
        let whole = key_parts(&table.layout, index).take_while(|part| part.prefix.is_none());
        let place =
            |slot: Slot| whole.clone().position(|it| source.slots.start + it.column == slot);
        let places: Vec<usize> =
            self.distinct.iter().map(|&it| place(it)).collect::<Option<_>>()?;
        let mut loose = Loose { parts: places.iter().max()? + 1, ..Loose::default() };
        if let Some(operand) = self.operand {
            let at = place(operand).filter(|&at| at >= loose.parts)?;
            let part = whole.clone().nth(at)?;
            (loose.parts, loose.operand) = (at, Some(part.column));
            (loose.needs_first, loose.needs_last) = match part.descending {
                false => (self.needs_min, self.needs_max),
                true => (self.needs_max, self.needs_min),
            };
        }
        // All parts together have a group for each entry.
        (loose.parts < key_parts(&table.layout, index).count()).then_some(loose)
    }
}

/// Plans the joins, with a loose scan if the query needs only `groups` and an index serves them.
pub(super) fn plan_groups(
    mut from: Joined,
    groups: Option<Groups>,
    want: Want,
    slots: &mut Slots,
) -> (Node, bool) {
    let steered = groups.and_then(|groups| groups.steer(&mut from, slots));
    let (mut node, ordered) = plan_joins(from, want, slots);
    if let Some(((index, loose), scan)) = steered.zip(lone_scan(&mut node))
        && !scan.probes.is_empty()
        && scan.probes.iter().all(|probe| probe.index == index)
        && (index == PRIMARY || scan.covering)
    {
        scan.options.loose = Some(loose);
    }
    (node, ordered)
}

/// Returns the scan whose rows are exactly those of `node`.
pub(super) fn lone_scan(node: &mut Node) -> Option<&mut Scan> {
    match &mut node.operator {
        Operator::Scan(scan) => Some(scan),
        Operator::Guard { input, .. } => lone_scan(input),
        _ => None,
    }
}
