//! Computes the constant parts of a condition, and removes the parts that they rule out.
//!
//! ORMs write one statement for all combinations of filters, such as `(? = '' OR a = ?)` or
//! `a = COALESCE(?, a)`. Either can use an index only once it has become `a = ?`.

use sql_types::{Context, Kind};

use crate::ir::{Comparison, Expr, Op};
use crate::plan::selectivity::Known;

/// These cost little, and depend on no setting but `sql_mode`.
const FOLDED: [&str; 5] = ["+", "-", "*", "date_add", "date_sub"];

/// Appends the terms of a condition, without the parts that are known not to matter.
pub(super) fn add_simplified(condition: Expr, known: &mut Known, terms: &mut Vec<Expr>) {
    simplified(&condition, known).unwrap_or(condition).split_into(terms);
}

/// Returns a condition that holds for the same rows, if there is a simpler one.
fn simplified(condition: &Expr, known: &mut Known) -> Option<Expr> {
    match (&condition.op, condition.as_call()) {
        (Op::And, _) => with_args(condition, |arg| simplified(arg, known)),
        (Op::Or, _) => {
            let possible = condition.args.iter().filter(|it| known.decide(it) != Some(false));
            let possible = match Vec::from_iter(possible.cloned()) {
                all if all.is_empty() || all.len() == condition.args.len() => None,
                mut one if one.len() == 1 => one.pop(),
                some => Some(Expr::logical(Op::Or, some)),
            };
            match possible {
                Some(possible) => simplified(&possible, known).or(Some(possible)),
                None => with_args(condition, |arg| simplified(arg, known)),
            }
        }
        (Op::Case, _) if condition.ty.is_integer() => {
            let result = chosen(condition, known)?;
            let result = if let Op::Convert = result.op { &result.args[0] } else { result };
            result.ty.is_integer().then(|| simplified(result, known).unwrap_or(result.clone()))
        }
        (_, Some((name, _))) if Comparison::named(name).is_some() || name == "between" => {
            with_args(condition, |operand| without_branches(operand, known))
        }
        _ => None,
    }
}

/// Leaves only the branch that is taken. The operator stays, because it decides the type.
fn without_branches(operand: &Expr, known: &mut Known) -> Option<Expr> {
    if let Op::ReadDate(_) = operand.op {
        return with_args(operand, |arg| without_branches(arg, known));
    }
    let result = chosen(operand, known)?.clone();
    Some(Expr::new(operand.op.clone(), vec![result], operand.ty.clone()))
}

/// Returns the argument that gives CASE or COALESCE its result, if that is known.
fn chosen<'e>(expr: &'e Expr, known: &mut Known) -> Option<&'e Expr> {
    let (last, others) = expr.args.split_last()?;
    match expr.op {
        Op::Case => {
            for pair in others.chunks(2) {
                if known.decide(&pair[0])? {
                    return pair.get(1);
                }
            }
        }
        Op::Coalesce => {
            for value in others {
                if known.decide(&Expr::logical(Op::Present, vec![value.clone()]))? {
                    return Some(value);
                }
            }
        }
        _ => return None,
    }
    Some(last)
}

fn with_args(expr: &Expr, change: impl FnMut(&Expr) -> Option<Expr>) -> Option<Expr> {
    expr.with_args(expr.args.iter().map(change).collect())
}

/// Folds the operands of a comparison. What warns or fails is left for the statement's run.
pub(super) fn fold_operands(condition: Expr, cx: &Context) -> Expr {
    let compares = |name| name == "between" || Comparison::named(name).is_some();
    if !condition.as_call().is_some_and(|(name, args)| compares(name) && args.iter().any(is_folded))
    {
        return condition;
    }
    let fold = |operand: &Expr| {
        let quiet = cx.quiet();
        let is_number_or_date = operand.ty.is_numeric() || operand.ty.has_date();
        let value = operand.computed(|call, _| is_folded(call) && !has_time(call), &quiet);
        let value = value.filter(|_| is_number_or_date && quiet.warning_count() == 0);
        value.map(|value| Expr::constant(value, operand.ty.clone()))
    };
    with_args(&condition, fold).unwrap_or(condition)
}

fn is_folded(part: &Expr) -> bool {
    part.as_call().is_some_and(|(name, _)| FOLDED.contains(&name))
}

/// A TIME would take the current date.
fn has_time(call: &Expr) -> bool {
    call.args.iter().any(|it| it.ty.kind == Kind::Time)
}
