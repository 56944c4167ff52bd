//! Operands that MySQL does not know yet when it prepares a comparison.
//!
//! MySQL converts a constant to the type of the column beside it, so that `'10:00'` equals the TIME
//! 10:00:00, and 20 the YEAR 2020. It does so before it opens tables, so a program's variable, a
//! stored function and a subquery with a table are *late*. MySQL converts those only to search an
//! index. Where its answer depends on its plan in that way, a value is converted here.
//! A subquery without tables stands for its expression.

use sql_types::{Coercibility, Kind, Type};

use crate::ir::{Expr, Node, Op, Operator};

pub(super) fn is_late(operand: &Expr) -> bool {
    match &operand.op {
        Op::Scalar(..) => bare_expression(operand).is_none_or(|it| it.waits && is_late(it)),
        Op::Local(_) => true,
        Op::Stored(_) | Op::Session(_) | Op::Match(_) | Op::Exists(_) | Op::Any(..) => true,
        _ => operand.args.iter().any(is_late),
    }
}

/// Returns whether the operand is a column, perhaps as all that a subquery without tables selects.
pub(super) fn is_column(operand: &Expr) -> bool {
    bare_expression(operand).unwrap_or(operand).as_slot().is_some()
}

/// Returns whether a constant beside this operand is read as a date or a time.
pub(super) fn lends_type(operand: &Expr) -> bool {
    operand.ty.is_temporal() && operand.ty.coercibility == Coercibility::Implicit
}

/// Returns whether the operand is a correlated subquery. MySQL materializes a view that selects one,
/// so it may stand for a column.
pub(super) fn is_correlated(operand: &Expr) -> bool {
    matches!(&operand.op, Op::Scalar(subquery, _) if !subquery.outer.is_empty())
}

/// Keeps a string from being read as a time if `other` is a TIME from an uncorrelated subquery.
/// MySQL compares their texts in every plan.
pub(super) fn unconverted_if_late(value: &Expr, other: &Expr) -> Expr {
    let is_subquery = matches!(other.op, Op::Scalar(..)) && !is_correlated(other);
    match is_subquery && value.ty.is_string() && is_late(other) {
        true => unconverted(value, other),
        false => value.clone(),
    }
}

/// Keeps `value` from being read as the date or time that `other` is. A string beside a date is a
/// date in any case.
pub(super) fn unconverted(value: &Expr, other: &Expr) -> Expr {
    let coercibility = match &value.ty {
        _ if matches!(value.op, Op::Parameter(_)) => None,
        ty if ty.coercibility != Coercibility::Literal || !lends_type(other) => None,
        ty if ty.is_numeric() => Some(Coercibility::Numeric),
        ty => (ty.is_string() && other.ty.kind == Kind::Time).then_some(Coercibility::Implicit),
    };
    let Some(coercibility) = coercibility else { return value.clone() };
    Expr::new(Op::Retype, vec![value.clone()], Type { coercibility, ..value.ty.clone() })
}

/// The only expression of a scalar subquery without tables.
fn bare_expression(operand: &Expr) -> Option<&Expr> {
    let Op::Scalar(subquery, _) = &operand.op else { return None };
    let [only] = &subquery.rows.outputs[..] else { return None };
    let reads_own_row = || only.reads(|slot| !subquery.outer.contains(&slot));
    (has_no_table(&subquery.rows.node) && !reads_own_row()).then_some(only)
}

fn has_no_table(node: &Node) -> bool {
    match &node.operator {
        Operator::Values { .. } => true,
        Operator::Filter { input, .. }
        | Operator::Guard { input, .. }
        | Operator::Distinct { input, .. }
        | Operator::Limit { input, .. } => has_no_table(input),
        _ => false,
    }
}
