//! Marks the arguments whose zero and invalid dates depend on [who reads them](DateReading).
//!
//! The argument itself stays as it is, so that it still matches a key of GROUP BY or of an index.

use sql_types::{DateReading, Function, Kind, Type};

use super::coercion::{compares, text_arguments};
use super::origin::Origin;
use crate::ir::{Expr, Op};
use crate::stack::with_stack;

const OPERATORS: [&str; 7] = ["=", "<>", "<", "<=", ">", ">=", "<=>"];

/// Like [`dates_for_call`]. But in a query, MySQL casts a DATE that it compares with a column of
/// date-times, and no date becomes NULL there.
pub(super) fn dates_for_function(name: &str, args: Vec<Expr>, origin: &Origin) -> Vec<Expr> {
    let is_cast = |date: &Expr, other: &Expr| {
        date.ty.kind == Kind::Date
            && date.is_extreme_date()
            && matches!(other.ty.kind, Kind::DateTime | Kind::Timestamp)
            && !other.is_fixed()
    };
    let is_compared = !origin.is_definition() && OPERATORS.contains(&name);
    match &args[..] {
        [a, b] if is_compared && (is_cast(a, b) || is_cast(b, a)) => {
            dates_without_nulls(name, args)
        }
        _ => dates_for_call(name, args),
    }
}

/// Marks the sides of a comparison in which a refused date is skipped by COALESCE, but otherwise
/// stays what it is.
pub(super) fn dates_without_nulls(name: &str, sides: Vec<Expr>) -> Vec<Expr> {
    let keep = |side: Expr| match may_become_null(&side) {
        true => Expr::new(Op::Coalesce, vec![side.clone(), side.args[0].clone()], side.ty.clone()),
        false => side,
    };
    dates_for_call(name, sides).into_iter().map(keep).collect()
}

/// A volatile conditional does not count, since it must not be evaluated twice.
pub(super) fn may_become_null(mark: &Expr) -> bool {
    matches!(mark.op, Op::ReadDate(_)) && mark.ty.nullable && mark.ty.has_date() && !mark.volatile
}

/// Marks the arguments of a function, an operator or an aggregate.
pub(super) fn dates_for_call(name: &str, mut args: Vec<Expr>) -> Vec<Expr> {
    if !args.iter().any(|it| it.passes_dates() || it.is_extreme_date() || is_null_if_of_date(it)) {
        return args;
    }
    let reading = reading(name, &args);
    if name == "nullif" && is_compared_otherwise(&args) {
        args[0] = read_date(args[0].clone(), DateReading::Text, false);
        return args;
    }
    let is_beside_date = (OPERATORS.contains(&name) || name == "as operand")
        && args.iter().any(|it| it.ty.has_date());
    let mark = |arg: Expr| match reading {
        _ if is_null_if_of_date(&arg) && Function::is_about_dates(name) => {
            arg.wrapped(Op::ReadDate(DateReading::TextAsNumber))
        }
        Some(reading) if arg.ty.has_date() || is_beside_date => {
            read_date(arg, reading, Function::is_about_dates(name))
        }
        _ => arg,
    };
    args.into_iter().map(mark).collect()
}

/// Marks the argument of a cast.
pub(super) fn date_for_cast(value: Expr, to: &Type) -> Expr {
    match () {
        () if is_null_if_of_date(&value) && to.is_temporal() => {
            value.wrapped(Op::ReadDate(DateReading::TextAsNumber))
        }
        () if !value.ty.has_date() => value,
        () if to.has_date() || to.kind == Kind::Json => {
            read_date(value, DateReading::Allowed, to.has_date())
        }
        () if to.is_string() => read_date(value, DateReading::Text, false),
        () => read_date(value, DateReading::Fields, to.is_temporal() || to.kind == Kind::Year),
    }
}

fn reading(name: &str, args: &[Expr]) -> Option<DateReading> {
    let has_number = || args.iter().any(|it| it.ty.is_numeric());
    Some(match name {
        "isnull" | "unix_timestamp" | "count" => return None,
        "dayofyear" | "dayofweek" | "weekday" | "dayname" | "week" | "weekofyear" | "yearweek"
        | "to_days" | "to_seconds" | "date_add" | "date_sub" | "timestampadd" | "datediff"
        | "timestampdiff" | "convert_tz" => DateReading::Calendar,
        "date" | "timestamp" | "min" | "max" if args.len() == 1 => DateReading::Allowed,
        "least" | "greatest" | "as operand" => DateReading::Allowed,
        _ if name.starts_with("json_") => DateReading::Allowed,
        _ if compares(name) && name != "field" && !has_number() => DateReading::Allowed,
        _ if text_arguments(name).is_some() => DateReading::Text,
        _ => DateReading::Fields,
    })
}

/// Whether it is NULLIF of a date, whose type is a string.
pub(super) fn is_null_if_of_date(value: &Expr) -> bool {
    matches!(value.as_call(), Some(("nullif", [date, _])) if date.ty.has_date())
        && value.ty.is_string()
}

/// Whether NULLIF may compare another date than the first argument that it returns.
pub(super) fn is_compared_otherwise(args: &[Expr]) -> bool {
    args[0].ty.has_date() && reading("nullif", args).is_some_and(|it| is_affected(&args[0], it))
}

/// Only a function of dates `sees_null` in an argument whose type is NOT NULL.
fn read_date(value: Expr, reading: DateReading, sees_null: bool) -> Expr {
    if !is_affected(&value, reading) {
        return value;
    }
    let ty = value.ty.clone().with_nullable(value.ty.nullable || sees_null);
    Expr::new(Op::ReadDate(reading), vec![value], ty)
}

/// A function checks by itself a date that it gets directly.
fn is_affected(value: &Expr, reading: DateReading) -> bool {
    (is_conditional(value) || value.is_extreme_date()) && may_change(value, reading)
}

fn is_conditional(value: &Expr) -> bool {
    match value.op {
        Op::Convert | Op::Retype => is_conditional(&value.args[0]),
        _ => value.passes_dates(),
    }
}

fn may_change(value: &Expr, reading: DateReading) -> bool {
    if value.passes_dates() {
        let becomes_text = |it: &Expr| it.ty.has_date() && !value.ty.has_date();
        let mut results =
            (0..value.args.len()).filter(|at| value.is_result(*at)).map(|at| &value.args[at]);
        return results.any(|it| becomes_text(it) || with_stack(|| may_change(it, reading)));
    }
    match reading {
        _ if value.is_extreme_date() => true,
        DateReading::Allowed => value.ty.kind == Kind::Timestamp,
        _ => reading == DateReading::Calendar,
    }
}
