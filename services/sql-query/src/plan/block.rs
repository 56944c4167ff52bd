//! Plans the clauses that follow the joins of a SELECT.

use super::derived::plan_derived;
use super::join::{Goal, plan_joins};
use super::logical::{Block, Item};
use super::{
    Aggregation, Grouping, Limit, Node, Operator, Rows, Slots, Sort, SortKey, Window, WindowCalls,
};
use crate::expr::{Expr, Op, Slot, slots_of};

/// Plans a query. `repeated` says that it will run once for each row of another.
pub(crate) fn plan_block(mut block: Block, repeated: bool, slots: &mut Slots) -> Rows {
    block.order.retain(|key| !key.expr.is_fixed());
    plan_derived(&mut block, slots);
    let later = later_slots(&block);
    let from_slots: Vec<Slot> =
        later.iter().copied().filter(|&slot| block.from.owns(slot)).collect();
    let Block { from, early, grouping, late, having, windows, distinct, order, limit, items } =
        block;

    // The order of the joins survives DISTINCT, and grouping on the same keys.
    let (mut node, mut ordered) = match grouping {
        None => {
            let order = if windows.is_empty() { &order[..] } else { &[] };
            let direct = windows.is_empty() && having.is_none() && !distinct;
            let goal = Goal { order, limit: limit.as_ref().filter(|_| direct), repeated };
            let (node, ordered) = plan_joins(from, goal, slots);
            (node.project(early), ordered)
        }
        Some(grouping) => {
            let keys = group_order(&grouping, &order);
            let extreme = extreme_order(&grouping).filter(|_| from_slots.is_empty());
            let first = Limit { count: Expr::integer(1), offset: None };
            let goal = match &extreme {
                Some(key) => {
                    Goal { order: std::slice::from_ref(key), limit: Some(&first), repeated }
                }
                None => Goal { order: &keys, limit: None, repeated },
            };
            let (mut node, sorted) = plan_joins(from, goal, slots);
            if let Some(key) = extreme.filter(|_| sorted) {
                // The first value that is not NULL is the minimum or maximum.
                node = node.filter(vec![Expr::logical(Op::Present, vec![key.expr])]);
                node = node.wrap(|input| Operator::Limit { input, limit: first });
            }
            let saved = from_slots.into_iter().chain(early.iter().map(|(slot, _)| *slot)).collect();
            let node = node.project(early);
            let keeps_order = keys.is_empty()
                || (sorted && grouping.rollup.is_none() && starts_with(&keys, &order));
            (aggregate(node, grouping, keys, saved, sorted), keeps_order)
        }
    };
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
        let rows = node.rows.min(limit.estimate());
        node = Node::new(Operator::Limit { input: Box::new(node), limit }, rows);
    }
    Rows { node, outputs, columns: items.into_iter().map(Item::into_column).collect() }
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

fn starts_with(keys: &[SortKey], prefix: &[SortKey]) -> bool {
    prefix.len() <= keys.len()
        && keys
            .iter()
            .zip(prefix)
            .all(|(a, b)| a.descending == b.descending && a.expr.is_same(&b.expr))
}

/// For a query whose only aggregate is MIN or MAX, returns the order that puts the answer first.
fn extreme_order(grouping: &Grouping) -> Option<SortKey> {
    let ([call], []) = (&grouping.calls[..], &grouping.keys[..]) else { return None };
    let ("min" | "max", [operand]) = (call.name.as_str(), &call.args[..]) else { return None };
    // An ENUM is sorted by number, but MIN and MAX compare its text.
    let key = SortKey { expr: operand.clone(), descending: call.name == "max" };
    (operand.as_slot().is_some() && operand.ty.labels.is_none()).then_some(key)
}

fn aggregate(
    mut input: Node,
    grouping: Grouping,
    keys: Vec<SortKey>,
    saved: Vec<Slot>,
    mut sorted: bool,
) -> Node {
    // Programs expect the groups of GROUP_CONCAT and DISTINCT aggregates in order, as in MySQL.
    let sorts = |call: &super::AggregateCall| call.distinct || call.name == "group_concat";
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
