//! Computes arithmetic on literals in a condition once, instead of once for each row.

use sql_types::{Context, Kind, Value};

use crate::ir::{Comparison, Expr, Op};

/// These cost little, and depend on no setting but `sql_mode`.
const FOLDED: [&str; 5] = ["+", "-", "*", "date_add", "date_sub"];

/// Folds the operands of a comparison. What warns or fails is left for the statement's run.
pub(super) fn fold_operands(condition: Expr, cx: &Context) -> Expr {
    let is_folded = |part: &Expr| part.as_call().is_some_and(|(name, _)| FOLDED.contains(&name));
    let compares = |name| name == "between" || Comparison::named(name).is_some();
    if !condition.as_call().is_some_and(|(name, args)| compares(name) && args.iter().any(is_folded))
    {
        return condition;
    }
    let fold = |operand: &Expr| {
        let quiet = cx.quiet();
        let is_number_or_date = operand.ty.is_numeric() || operand.ty.has_date();
        let value =
            value_of(operand, &quiet).filter(|_| is_number_or_date && quiet.warning_count() == 0);
        value.map_or_else(|| operand.clone(), |value| Expr::constant(value, operand.ty.clone()))
    };
    let args = condition.args.iter().map(fold).collect();
    Expr::with_volatility(condition.op.clone(), args, condition.ty.clone(), condition.volatile)
}

fn value_of(expr: &Expr, cx: &Context) -> Option<Value> {
    match &expr.op {
        Op::Constant(value) => Some(value.clone()),
        // A TIME would take the current date.
        Op::Call(name, function)
            if FOLDED.contains(&&**name)
                && !expr.args.iter().any(|it| it.ty.kind == Kind::Time) =>
        {
            let values = expr.args.iter().map(|arg| value_of(arg, cx));
            function.call(&values.collect::<Option<Vec<_>>>()?, cx).ok()
        }
        _ => None,
    }
}
