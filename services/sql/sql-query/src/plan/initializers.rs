//! Computes derived tables such as `(SELECT @rank := 0)` before the other tables of their query.
//!
//! MySQL reads a table of one row first, and programs rely on that to set a variable for the rest of
//! the query. The other tables then see its columns as they would those of an enclosing query.
//! A larger table that assigns a variable is computed whole before its first row is read.

use sql_types::Value;

use super::Slots;
use super::restrictions::value_count;
use crate::ir::{Block, Expr, Joined, Lookup, Member, Node, Op, Operator, Source, SourceKind};

/// Takes such tables out of a join that has others too. Each is computed once in the statement.
pub(super) fn take(joined: &mut Joined, slots: &Slots) -> Vec<Node> {
    if joined.members.iter().all(is_initializer) {
        return Vec::new();
    }
    let taken = joined.members.extract_if(.., |member| is_initializer(member));
    let kept = taken.filter_map(|member| {
        let Member::Source(source) = member else { return None };
        let Source { slots: own, kind: SourceKind::Planned { node, .. }, .. } = *source else {
            return None;
        };
        let lookup = Lookup::materializing(node, slots.used_in(own).collect(), Vec::new());
        Some(Node::new(Operator::Lookup(Box::new(lookup)), 1.0))
    });
    kept.collect()
}

/// Joins them, in their order, before `rest`. That keeps the order of its rows.
pub(super) fn put_before(initializers: Vec<Node>, rest: Node) -> Node {
    let join = |right: Node, left: Node| {
        right.wrap(|right| Operator::Join { left: Box::new(left), right, batch: None })
    };
    initializers.into_iter().rev().fold(rest, join)
}

/// Whether a query assigns a variable in its items or its conditions.
pub(super) fn assigns(block: &Block) -> bool {
    block.items.iter().map(|item| &item.expr).chain(&block.from.conditions).any(has_assignment)
}

fn has_assignment(expr: &Expr) -> bool {
    expr.volatile && (matches!(expr.op, Op::Assign(_)) || expr.args.iter().any(has_assignment))
}

/// Stores the rows of a derived table, so that its query sees the variables' final values.
pub(super) fn completed(input: Node, source: &Source, slots: &Slots) -> Node {
    if has_one_volatile_row(&input) {
        return input;
    }
    let (saved, outer) = (slots.used_in(source.slots.clone()).collect(), source.outer.clone());
    input.wrap(|input| Operator::Lookup(Box::new(Lookup::materializing(*input, saved, outer))))
}

fn is_initializer(member: &Member) -> bool {
    let Member::Source(source) = member else { return false };
    let SourceKind::Planned { node, .. } = &source.kind else { return false };
    source.outer.is_empty() && has_one_volatile_row(node)
}

fn has_one_volatile_row(mut node: &Node) -> bool {
    let (mut is_volatile, mut has_one_row) = (false, false);
    loop {
        node = match &node.operator {
            Operator::Project { input, outputs } => {
                is_volatile |= outputs.iter().any(|(_, expr)| expr.volatile);
                input
            }
            Operator::Shared { query, .. } => {
                is_volatile |= query.volatile;
                &query.rows.node
            }
            Operator::Limit { input, limit } => {
                has_one_row |= matches!(limit.count.as_constant(), Some(Value::UInt(..=1)));
                input
            }
            Operator::Filter { input, .. } | Operator::Guard { input, .. } => input,
            Operator::Sort(sort) => &sort.input,
            source => return is_volatile && (has_one_row || has_at_most_one_row(source)),
        };
    }
}

fn has_at_most_one_row(source: &Operator) -> bool {
    match source {
        Operator::Values { rows, .. } => rows.len() == 1,
        Operator::Aggregate(it) => it.grouping.keys.is_empty(),
        Operator::Scan(scan) => matches!(&scan.probes[..], [probe]
            if probe.is_unique(&scan.layout) && probe.equal.iter().all(|it| value_count(it) == 1)),
        _ => false,
    }
}

impl Node {
    /// Returns whether it reads such a table.
    pub fn is_initializer(&self) -> bool {
        matches!(&self.operator, Operator::Lookup(it) if has_one_volatile_row(&it.input))
    }
}
