//! The shares of conditions that no statistics describe.

use super::{DEPTH_MAX, EQUAL, LOOKED_AT_MAX, NULLS, OTHER, PATTERN};
use crate::ir::{Expr, Op};

/// Returns the share of rows that pass conditions, where no statistics apply.
pub(crate) fn guessed_share(conditions: &[&Expr]) -> f64 {
    conditions.iter().map(|condition| guess(condition, 0)).product::<f64>().clamp(1e-4, 1.0)
}

pub(super) fn guess(condition: &Expr, depth: usize) -> f64 {
    let inner = |expr: &Expr| guess(expr, depth + 1);
    let any_of = |values: usize| (EQUAL * values as f64).min(OTHER);
    match (&condition.op, condition.as_call()) {
        _ if depth > DEPTH_MAX => OTHER,
        (Op::Constant(_), _) => 1.0,
        (Op::And, _) => condition.args.iter().take(LOOKED_AT_MAX).map(inner).product(),
        (Op::Or, _) => either(&condition.args, inner),
        (Op::InList(list), _) => any_of(list.items.len()),
        (_, Some(("not", [test]))) => (1.0 - inner(test)).max(EQUAL),
        (_, Some(("in", [_, values @ ..]))) => any_of(values.len()),
        (_, Some(("=" | "<=>", _))) => EQUAL,
        (_, Some(("<>", _))) => 1.0 - EQUAL,
        (_, Some(("<" | "<=" | ">" | ">=", _))) => 1.0 / 3.0,
        (_, Some(("like" | "between", _))) => PATTERN,
        (_, Some(("isnull", _))) => NULLS,
        _ => OTHER,
    }
}

/// Returns the share of the rows that pass any of some independent conditions.
pub(super) fn either(operands: &[Expr], share: impl Fn(&Expr) -> f64) -> f64 {
    let failing = mean(operands, |operand| (1.0 - share(operand)).max(1e-9).ln());
    1.0 - (failing * operands.len() as f64).exp()
}

/// Returns the mean of a measure over some evenly spread items.
pub(super) fn mean(items: &[Expr], measure: impl Fn(&Expr) -> f64) -> f64 {
    let some = items.iter().step_by(items.len().div_ceil(LOOKED_AT_MAX).max(1));
    let count = some.len().max(1) as f64;
    some.map(measure).sum::<f64>() / count
}
