//! Plans the clauses that follow the joins of a SELECT.

use super::Slots;
use super::decorrelate::Candidate;
use super::derived::plan_derived;
use super::extremes::{
    Groups, extreme_orders, lone_scan, plan_extreme, plan_extremes, plan_groups,
};
use super::json_numbers::use_json_numbers;
use super::order::Want;
use super::selectivity::Estimator;
use crate::ir::{
    AggregateCall, Aggregation, Block, Expr, Grouping, Item, Joined, Limit, Member, Node, Operator,
    Rows, Slot, Sort, SortKey, SourceKind, Window, WindowCalls, begins_with, slots_of,
};

/// Plans a query. `repeated` says that it will run once for each row of another.
pub(crate) fn plan_block(mut block: Block, repeated: bool, slots: &mut Slots) -> Rows {
    block.order.retain(|key| !key.expr.is_fixed());
    use_json_numbers(&mut block.from, slots);
    plan_derived(&mut block, slots);
    slots.assumptions.note(&block);
    let later = later_slots(&block);
    let from_slots: Vec<Slot> =
        later.iter().copied().filter(|&slot| block.from.owns(slot)).collect();
    let may_group = repeated && from_slots.is_empty();
    let candidate = may_group.then(|| Candidate::of(&block, slots)).flatten();
    let Block {
        from, early, grouping, late, having, windows, distinct, order, limit, items, ..
    } = block;

    // The order of the joins survives DISTINCT, and grouping on the same keys.
    let (mut node, mut ordered) = match grouping {
        None => {
            let is_set = distinct && windows.is_empty() && having.is_none();
            let values =
                items.iter().map(|item| &item.expr).chain(order.iter().map(|key| &key.expr));
            let groups =
                (is_set && early.is_empty() && late.is_empty()).then(|| Groups::of_values(values));
            let order = if windows.is_empty() { &order[..] } else { &[] };
            let direct = windows.is_empty() && having.is_none() && !distinct;
            let want = Want::new(order, limit.as_ref().filter(|_| direct), repeated, slots);
            let values = Vec::from_iter(items.iter().map(|item| &item.expr));
            let want = for_groups(want, limit.as_ref().filter(|_| is_set), &values, &from, slots);
            let (node, ordered) = plan_groups(from, groups.flatten(), want, slots);
            (node.project(early), ordered)
        }
        Some(grouping) => {
            let keys = group_order(&grouping, &order);
            let is_bare = from_slots.is_empty() && early.is_empty();
            let extremes = extreme_orders(&grouping, slots).filter(|_| is_bare);
            let groups = Groups::of_grouping(&grouping).filter(|_| early.is_empty());
            let streams =
                grouping.rollup.is_none() && windows.is_empty() && begins_with(&keys, &order);
            let (want, values) = (Want::new(&keys, None, repeated, slots), grouping.keys.iter());
            let page = limit.as_ref().filter(|_| streams);
            let want = for_groups(want, page, &Vec::from_iter(values), &from, slots);
            let (node, sorted) = match extremes.as_deref() {
                Some([key]) => plan_extreme(from, key, repeated, slots),
                Some(all) if let Some(node) = plan_extremes(&from, all, repeated, slots) => {
                    (node, true)
                }
                _ => plan_groups(from, groups, want, slots),
            };
            let saved = from_slots.into_iter().chain(early.iter().map(|(slot, _)| *slot)).collect();
            let node = node.project(early);
            let keeps_order = keys.is_empty()
                || (sorted && grouping.rollup.is_none() && begins_with(&keys, &order));
            (aggregate(node, grouping, keys, saved, sorted), keeps_order)
        }
    };
    if let Some(candidate) = candidate {
        node = candidate.plan(node, slots);
    }
    node = node.project(late).filter(having.into_iter().collect());
    for calls in windows {
        node = window(node, calls, later.clone());
        ordered = false;
    }

    let mut outputs: Vec<Expr> = items.iter().map(|item| item.expr.clone()).collect();
    if distinct {
        let mut computed = Vec::new();
        for output in outputs.iter_mut().filter(|output| output.as_slot().is_none()) {
            let slot = slots.allocate_used();
            computed.push((slot, std::mem::replace(output, Expr::slot(slot, output.ty.clone()))));
        }
        let saved = slots_of(outputs.iter().chain(order.iter().map(|key| &key.expr)));
        let keys = outputs.clone();
        node = node.project(computed).wrap(|input| Operator::Distinct { input, keys, saved });
    }
    if !ordered && !order.is_empty() {
        node = sort(node, order, slots_of(&outputs), limit.clone());
    }
    if let Some(limit) = limit {
        if let Some(scan) = lone_scan(&mut node).filter(|scan| scan.limit.is_some()) {
            scan.options.skips_offset = scan.options.entries_decide && limit.offset.is_some();
        }
        let rows = node.rows.min(limit.estimate(slots));
        node = Node::new(Operator::Limit { input: Box::new(node), limit }, rows);
    }
    Rows { node, outputs, columns: items.into_iter().map(Item::into_column).collect() }
}

/// Asks only for the rows of the first groups, if a limit takes those and `keys` include a unique key
/// of a table. Each of its rows then makes a group, so the limit tells how many of them are needed.
fn for_groups<'a>(
    want: Want<'a>,
    limit: Option<&'a Limit>,
    keys: &[&Expr],
    from: &Joined,
    slots: &Slots,
) -> Want<'a> {
    let Some(limit) = limit.filter(|_| !from.locks()) else { return want };
    let is_key = |slot: &Slot| keys.iter().any(|key| key.as_slot() == Some(*slot));
    let sizes = from.members.iter().filter_map(|member| {
        let Member::Source(source) = member else { return None };
        let SourceKind::Stored(table) = &source.kind else { return None };
        let is_grouped = source.keys.iter().any(|key| key.iter().all(is_key));
        is_grouped.then(|| Estimator::new(table, source.slots.start, slots).rows())
    });
    match sizes.reduce(f64::max) {
        Some(groups) => {
            let rows = Some(limit.estimate(slots));
            Want { limit: Some(limit), rows, groups: Some(groups), ..want }
        }
        None => want,
    }
}

/// Returns the slots that are read after grouping.
fn later_slots(block: &Block) -> Vec<Slot> {
    if block.grouping.is_none() && block.windows.is_empty() {
        return Vec::new();
    }
    let items = block.items.iter().map(|item| &item.expr);
    let order = block.order.iter().map(|key| &key.expr);
    let late = block.late.iter().map(|(_, expr)| expr);
    let windows = block.windows.iter().flat_map(WindowCalls::exprs);
    slots_of(items.chain(order).chain(late).chain(&block.having).chain(windows))
}

/// Returns the grouping keys, each in the direction that ORDER BY gives it.
fn group_order(grouping: &Grouping, order: &[SortKey]) -> Vec<SortKey> {
    let keys = grouping.keys.iter().map(|expr| {
        let wanted = order.iter().find(|key| grouping.rollup.is_none() && key.expr.is_same(expr));
        SortKey { expr: expr.clone(), descending: wanted.is_some_and(|key| key.descending) }
    });
    keys.collect()
}

pub(super) fn aggregate(
    mut input: Node,
    grouping: Grouping,
    keys: Vec<SortKey>,
    saved: Vec<Slot>,
    mut sorted: bool,
) -> Node {
    // Programs expect the groups of GROUP_CONCAT and DISTINCT aggregates in order, as in MySQL.
    let sorts = |call: &AggregateCall| call.distinct || call.name == "group_concat";
    sorted |= keys.is_empty();
    if !sorted && (grouping.rollup.is_some() || grouping.calls.iter().any(sorts)) {
        let read = grouping.calls.iter().flat_map(|call| call.exprs()).chain(&grouping.keys);
        let kept = slots_of(read).into_iter().chain(saved.iter().copied()).collect();
        input = sort(input, keys, kept, None);
        sorted = true;
    }
    let rows = if grouping.keys.is_empty() { 1.0 } else { (input.rows / 10.0).max(1.0) };
    Node::new(Operator::Aggregate(Box::new(Aggregation { input, grouping, saved, sorted })), rows)
}

fn window(mut input: Node, calls: WindowCalls, saved: Vec<Slot>) -> Node {
    let partition =
        calls.partition.iter().map(|expr| SortKey { expr: expr.clone(), descending: false });
    let keys: Vec<SortKey> = partition.chain(calls.order.iter().cloned()).collect();
    if !keys.is_empty() {
        input = sort(input, keys, saved.clone(), None);
    }
    input.wrap(|input| Operator::Window(Box::new(Window { input: *input, calls, saved })))
}

fn sort(input: Node, keys: Vec<SortKey>, saved: Vec<Slot>, limit: Option<Limit>) -> Node {
    input.wrap(|input| Operator::Sort(Box::new(Sort { input: *input, keys, saved, limit })))
}
