//! Dates that have become text, and are then used as numbers.
//!
//! `GREATEST(d, '2020-01-01')` and `IF(c, d, 'none')` are strings. Where a number is needed, MySQL
//! still gives the number of the date, such as 20200331, and not the 2020 that its text begins with.
//! `IF` and `CASE` pass on the number of an ENUM, a SET or a BIT value in the same way.

use std::ops::Range;

use sql_types::{Context, Function, Kind, Type};

use crate::expr::{Expr, Op};

/// The functions that compute with numbers, besides those whose result is a double.
const NUMERIC: [&str; 8] = ["div", "&", "|", "^", "<<", ">>", "~", "sign"];
const COMPARING: [&str; 8] = ["=", "<>", "<", "<=", ">", ">=", "<=>", "between"];

/// Makes the arguments of a call deliver dates instead of their text, if it computes with numbers.
pub(super) fn dates_for_call(name: &str, result: &Type, args: Vec<Expr>) -> Vec<Expr> {
    let takes_numbers = result.kind == Kind::Double
        || name == "in" && args[1..].iter().all(|arg| arg.ty.is_numeric())
        || NUMERIC.contains(&name)
        || COMPARING.contains(&name) && args.iter().any(|arg| arg.ty.is_numeric());
    let read = |(at, arg): (usize, Expr)| match () {
        () if takes_numbers => date_for_number(arg),
        // It counts the bits of a binary string as they are.
        () if name == "bit_count" && arg.ty.is_text() => case_for_number(arg),
        () if number_arguments(name).contains(&at) => case_for_number(arg),
        () => arg,
    };
    args.into_iter().enumerate().map(read).collect()
}

/// The positions of the arguments that another function reads as integers or as truth values.
fn number_arguments(name: &str) -> Range<usize> {
    match name {
        "not" | "xor" | "istrue" | "isfalse" | "char" | "makedate" => 0..usize::MAX,
        "elt" | "make_set" | "export_set" | "space" | "from_days" => 0..1,
        "left" | "right" | "repeat" | "lpad" | "rpad" => 1..2,
        "substring" | "substr" | "mid" | "insert" => 1..3,
        "locate" | "substring_index" => 2..3,
        _ => 0..0,
    }
}

/// Makes IF or CASE deliver the number of its chosen branch, for a condition or an integer.
pub(super) fn case_for_number(operand: Expr) -> Expr {
    if matches!(operand.op, Op::Case) { date_for_number(operand) } else { operand }
}

/// IF or CASE as a key of GROUP BY or DISTINCT, which keeps only its text.
pub(super) fn as_kept_text(key: Expr) -> Expr {
    if case_for_number(key.clone()).is_same(&key) {
        return key;
    }
    let ty = key.ty.clone();
    Expr::new(Op::Convert, vec![key], ty)
}

/// The reverse of [`as_kept_text`].
pub(super) fn as_key(text: Expr) -> Expr {
    let is_kept = matches!(text.op, Op::Convert) && matches!(text.args[0].op, Op::Case);
    if is_kept { text.args[0].clone() } else { text }
}

/// Makes one operand deliver a date instead of its text. Its consumer must already be bound, and
/// read any value as a number.
pub(super) fn date_for_number(operand: Expr) -> Expr {
    if !operand.ty.is_string() || !operand.ty.is_text() && !matches!(operand.op, Op::Case) {
        return operand;
    }
    let dated = match (&operand.op, operand.as_call()) {
        (_, Some(("greatest" | "least", args))) => args,
        (_, Some(("nullif", args))) => &args[..1],
        (Op::Case, _) => {
            let last = operand.args.len() - 1;
            let args = operand.args.iter().enumerate().map(|(at, arg)| match &arg.op {
                _ if at % 2 == 0 && at < last => arg.clone(),
                Op::Convert if has_own_number(&arg.args[0]) => arg.args[0].clone(),
                _ => date_for_number(arg.clone()),
            });
            return Expr::new(Op::Case, args.collect(), operand.ty.clone());
        }
        _ => return operand,
    };
    let kinds = dated.iter().filter(|arg| arg.ty.has_date()).map(|arg| arg.ty.kind);
    let ty = match kinds.map(|kind| kind != Kind::Date).max() {
        Some(true) => Type::datetime(6),
        Some(false) => Type::new(Kind::Date),
        None => return extreme_number(&operand).unwrap_or(operand),
    };
    Expr::new(Op::Convert, vec![operand], ty)
}

/// Whether a value's number is not the one in its text. An ENUM has lost its index if it comes from a
/// subquery or from ANY_VALUE.
fn has_own_number(value: &Expr) -> bool {
    let has_index = value.ty.labels.is_some() && !matches!(value.op, Op::Scalar(..) | Op::AnyValue);
    value.ty.is_temporal() || value.ty.kind == Kind::Bit || has_index
}

/// With a TIME among them, LEAST and GREATEST compare their arguments as the numbers that they are.
fn extreme_number(call: &Expr) -> Option<Expr> {
    let (name @ ("greatest" | "least"), args) = call.as_call()? else { return None };
    args.iter().find(|arg| arg.ty.kind == Kind::Time)?;
    let ty = Type::double().with_nullable(call.ty.nullable);
    let function =
        Function::resolve(name, &vec![ty.clone().into(); args.len()], &Context::default()).ok()?;
    let args = args.iter().map(|arg| arg.clone().converted(&ty)).collect();
    Some(Expr::new(Op::Call(name.to_owned(), function), args, ty))
}
