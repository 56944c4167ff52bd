//! Lets IF, CASE and ELT deliver the branch that they choose, before it is converted.
//!
//! `IF(c, d, 'none')` is a string. But MySQL does not convert the date `d` until it is known what is
//! needed: `+ 0` gets 20200331, and not the 2020 that its text begins with. In the same way, an ENUM
//! gives its index, a BIT or `0x41` its number, and the DECIMAL 2.5 the integer 3. LEAST, GREATEST
//! and NULLIF pass on a date. The consumer must already be bound, and accept values of any type.
//!
//! COALESCE does convert its value. But its text becomes a number without a warning.

use sql_types::{Cast, Coercibility, Context, DateReading, Function, Kind, Type};

use super::coercion::{Coercion, coercion};
use super::date_coercion::is_null_if_of_date;
use crate::ir::{Expr, Op, PADDED};

/// Makes the arguments of a call deliver what it reads.
pub(super) fn branches_for_call(name: &str, result: &Type, args: Vec<Expr>) -> Vec<Expr> {
    if !args.iter().any(has_branches) {
        return args;
    }
    let read = |(at, arg): (usize, &Expr)| deliver(arg.clone(), coercion(name, at, result, &args));
    args.iter().enumerate().map(read).collect()
}

pub(super) fn for_condition(operand: Expr) -> Expr {
    deliver(operand, Coercion::Number)
}

fn has_branches(operand: &Expr) -> bool {
    operand.chooses()
        || matches!(operand.op, Op::ValidText | Op::Coalesce)
        || matches!(operand.as_call(), Some(("greatest" | "least" | "nullif", _)))
}

pub(super) fn deliver(operand: Expr, coercion: Coercion) -> Expr {
    let is_affected = match coercion {
        Coercion::Converted => false,
        Coercion::Double | Coercion::Operand | Coercion::Number => operand.ty.is_string(),
        Coercion::Integer | Coercion::Decimal | Coercion::Date => may_differ(&operand.ty),
        Coercion::Text => may_differ(&operand.ty) && !operand.ty.is_string(),
    };
    if !is_affected {
        return operand;
    }
    let branches = |is_result: &dyn Fn(usize) -> bool| {
        let args = operand.args.iter().enumerate();
        args.map(|(at, arg)| if is_result(at) { unconverted(arg, coercion) } else { arg.clone() })
            .collect()
    };
    let is_number = matches!(coercion, Coercion::Double | Coercion::Decimal | Coercion::Integer);
    match &operand.op {
        Op::Case => Expr::new(Op::Case, branches(&|at| operand.is_result(at)), operand.ty.clone()),
        Op::Coalesce if (is_number || coercion == Coercion::Number) && operand.ty.is_text() => {
            number_part(operand, coercion)
        }
        // The count of LPAD, for example, never becomes text.
        Op::ValidText if coercion == Coercion::Integer => {
            deliver(operand.args[0].clone(), coercion)
        }
        // For a decimal or a date, ELT parses its text.
        Op::Call(name, function)
            if name == "elt" && !matches!(coercion, Coercion::Decimal | Coercion::Date) =>
        {
            let call = Op::Call(name.clone(), function.unconverted_elt());
            Expr::new(call, branches(&|at| at > 0), operand.ty.clone())
        }
        _ if is_number && operand.ty.is_text() => as_date(operand),
        _ => operand,
    }
}

/// Cuts off what follows the number in a text.
fn number_part(text: Expr, coercion: Coercion) -> Expr {
    let name = if coercion == Coercion::Integer { "integer part" } else { "number part" };
    let function = Function::resolve(name, &[text.ty.clone().into()], &Context::default());
    let Ok(function) = function else { return text };
    let ty = text.ty.clone();
    Expr::new(Op::Call(name.into(), function), vec![text], ty)
}

/// Whether converting a branch to this type can change what is read from it.
fn may_differ(ty: &Type) -> bool {
    ty.is_string() || ty.is_real()
}

fn unconverted(branch: &Expr, coercion: Coercion) -> Expr {
    let is_unwrapped = |own: &Expr| match coercion {
        // A computed FLOAT shows the digits of a DOUBLE.
        Coercion::Text if own.ty.kind == Kind::Float && own.as_call().is_none() => {
            own.as_slot().is_some() && own.ty.coercibility == Coercibility::Implicit
        }
        // The text of a BIT is its bytes.
        Coercion::Text => own.ty.is_numeric(),
        // An ENUM has lost its index if it comes from a subquery or from ANY_VALUE.
        _ if own.ty.labels.is_some() => !matches!(own.op, Op::Scalar(..) | Op::AnyValue),
        _ => !own.ty.is_string() || own.as_constant().is_some() || has_branches(own),
    };
    let own = match (&branch.op, &branch.args[..]) {
        (Op::Convert, [own]) if own.is_padded() => own,
        (Op::Convert, [own]) if own.ty.kind == Kind::Json => match coercion {
            Coercion::Converted | Coercion::Date | Coercion::Text => branch,
            Coercion::Number => return own.clone().converted(&Type::double()),
            _ => own,
        },
        (Op::Convert, [own]) if is_unwrapped(own) => own,
        _ => branch,
    };
    match coercion {
        // The string of a column may be longer than that of the conditional's type.
        Coercion::Text if own.ty.is_real() && own.ty.coercibility == Coercibility::Implicit => {
            written(own.clone())
        }
        Coercion::Text if !matches!(own.op, Op::Convert) => as_text(own.clone()),
        _ => deliver(if own.is_padded() { own.args[0].clone() } else { own.clone() }, coercion),
    }
}

/// Prepares a value that becomes text. A number keeps the digits that its column shows.
pub(super) fn as_text(value: Expr) -> Expr {
    let value = deliver(value, Coercion::Text);
    if value.ty.pads_numbers() { written(value) } else { value }
}

/// A number as the text that its own type gives it.
fn written(value: Expr) -> Expr {
    let cast = Function::cast(&value.ty, Cast::Char(None, None), &Context::default());
    let Ok(function) = cast else { return value };
    let ty = function.ty.clone();
    Expr::new(Op::Call(PADDED.into(), function), vec![value], ty)
}

/// A key of GROUP BY that a later clause reads from MySQL's temporary table, where it is converted.
pub(super) fn as_kept(key: Expr) -> Expr {
    let is_date = key.ty.has_date() && (key.passes_dates() || key.is_extreme_date());
    let is_kept = is_date || key.chooses() && may_differ(&key.ty);
    if is_kept { key.wrapped(Op::Retype) } else { key }
}

/// The reverse of [`as_kept`].
pub(super) fn as_key(alias: Expr) -> Expr {
    match (&alias.op, &alias.args[..]) {
        (Op::Retype, [key]) if key.ty == alias.ty => key.clone(),
        _ => alias,
    }
}

/// Makes LEAST, GREATEST or NULLIF deliver a date instead of its text.
fn as_date(operand: Expr) -> Expr {
    let dated = match operand.as_call() {
        Some(("greatest" | "least", args)) => args,
        Some(("nullif", args)) => &args[..1],
        _ => return operand,
    };
    let kinds = dated.iter().filter(|arg| arg.ty.has_date()).map(|arg| arg.ty.kind);
    let ty = match kinds.map(|kind| kind != Kind::Date).max() {
        Some(true) => Type::datetime(6),
        Some(false) => Type::new(Kind::Date),
        None => return extreme_number(&operand).unwrap_or(operand),
    };
    let date = if is_null_if_of_date(&operand) {
        operand.wrapped(Op::ReadDate(DateReading::TextAsDate))
    } else {
        operand
    };
    Expr::new(Op::Convert, vec![date], ty)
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

/// Prepares one of the values that have the common type `to`.
pub(super) fn shown(arg: Expr, to: &Type) -> Expr {
    if to.is_string() { as_text(arg) } else { arg }
}
