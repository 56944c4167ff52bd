//! Plans the reading of a topic: which conditions narrow it, and which columns are decoded.

use std::ops::Range;
use std::sync::Arc;

use sql_types::Type;

use super::Slots;
use crate::ir::{Expr, Member, Node, Op, Operator, Slot, SourceKind, TopicScan};
use crate::schema::{Table, TableKind};
use crate::topics::{MAY_USE_GROUP, Narrowing, OFFSET, TIMESTAMP};

/// Nothing is known about the size of a topic.
const TOPIC_ROWS: f64 = 100.0;

/// The binder takes a topic for a stored table, so that it can be the target of an INSERT.
pub(super) fn separate_topics(members: &mut [Member]) {
    for member in members {
        if let Member::Source(source) = member
            && let SourceKind::Stored(stored) = &source.kind
            && matches!(stored.layout.table.kind, TableKind::Topic { .. })
        {
            source.kind = SourceKind::Virtual(Arc::clone(&stored.layout.table));
        }
    }
}

/// Whether the rows of other tables say at which offsets to read. The topic is then read for each
/// of them, and not once as a whole.
pub(super) fn is_looked_up(kind: &SourceKind, own: &Range<Slot>, conditions: &[&Expr]) -> bool {
    let is_correlated = |(column, narrowing): (usize, Narrowing<Expr>)| {
        let begins = !matches!(narrowing, Narrowing::AtMost(_));
        column == OFFSET && begins && narrowing.values().iter().any(|it| it.reads(|_| true))
    };
    matches!(kind, SourceKind::Virtual(table) if matches!(table.kind, TableKind::Topic { .. }))
        && conditions.iter().flat_map(|it| narrowings(own, it)).any(is_correlated)
}

pub(super) fn scan(
    (table, alias): (Arc<Table>, String),
    own: &Range<Slot>,
    conditions: &[&Expr],
    slots: &Slots,
) -> Node {
    let scan = TopicScan {
        wanted: (0..table.columns.len()).map(|at| slots.is_used(own.start + at)).collect(),
        narrowings: conditions.iter().flat_map(|it| narrowings(own, it)).collect(),
        first: own.start,
        table,
        alias,
    };
    Node::new(Operator::Topic(Box::new(scan)), TOPIC_ROWS)
}

fn narrowings(own: &Range<Slot>, condition: &Expr) -> Vec<(usize, Narrowing<Expr>)> {
    let column = |side: &Expr| side.as_slot()?.checked_sub(own.start).filter(|it| *it <= TIMESTAMP);
    let (operand, found) = match (&condition.op, condition.as_call()) {
        (Op::InList(list), _) if condition.args.len() == 1 => {
            (&condition.args[0], vec![Narrowing::OneOf(list.items.clone())])
        }
        (_, Some(("in", [operand, items @ ..]))) => {
            (operand, vec![Narrowing::OneOf(items.to_vec())])
        }
        (_, Some(("between", [operand, low, high]))) => {
            (operand, vec![Narrowing::AtLeast(low.clone()), Narrowing::AtMost(high.clone())])
        }
        (_, Some((name @ ("=" | "<" | "<=" | ">" | ">="), [a, b]))) => {
            let is_mirrored = column(a).is_none();
            let (operand, value) = if is_mirrored { (b, a.clone()) } else { (a, b.clone()) };
            let narrowing = match name {
                "=" => Narrowing::OneOf(vec![value]),
                _ if name.starts_with('>') != is_mirrored => Narrowing::AtLeast(value),
                _ => Narrowing::AtMost(value),
            };
            (operand, vec![narrowing])
        }
        _ => return Vec::new(),
    };
    let is_known = |value: &Expr| !value.volatile && !value.reads(|slot| own.contains(&slot));
    let usable = found.into_iter().filter(|it| it.values().iter().all(is_known));
    usable.filter_map(|it| Some((column(operand)?, it))).collect()
}

/// The condition that hides the offsets of the groups that the user may not use.
pub(super) fn visible_offsets(table: &Table, first: Slot) -> Option<Expr> {
    (table.kind == TableKind::Offsets).then(|| {
        let group = Expr::slot(first, table.columns[0].ty.clone());
        Expr::new(Op::Session(MAY_USE_GROUP.into()), vec![group], Type::boolean().not_null())
    })
}

/// A filter that is evaluated only for visible rows. Its warnings, errors and assignments would
/// show the values of the others.
pub(super) fn guarded(visible: Option<Expr>, filter: Option<Expr>) -> Option<Expr> {
    match (visible, filter) {
        (Some(visible), Some(filter)) => Some(Expr::logical(Op::And, vec![visible, filter])),
        (visible, filter) => visible.or(filter),
    }
}
