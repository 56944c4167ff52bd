//! Marks the arguments whose zero and invalid dates depend on [who reads them](DateReading).
//!
//! The argument itself stays as it is, so that it still matches a key of GROUP BY or of an index.

use sql_types::{DateReading, Function, Kind, Type};

use super::readings::compares;
use crate::expr::{Expr, Op};

/// Marks the arguments of a function, an operator or an aggregate.
pub(super) fn dates_for_call(name: &str, args: Vec<Expr>) -> Vec<Expr> {
    if !args.iter().any(|it| it.passes_dates() || it.is_extreme_date() || is_null_if_of_date(it)) {
        return args;
    }
    let reading = reading(name, &args);
    if name == "nullif" && is_compared_otherwise(&args) {
        return args;
    }
    let is_beside_date =
        matches!(name, "=" | "<>" | "<" | "<=" | ">" | ">=" | "<=>" | "as operand")
            && args.iter().any(|it| it.ty.has_date());
    let mark = |arg: Expr| match reading {
        _ if is_null_if_of_date(&arg) && Function::is_about_dates(name) => {
            marked(arg, DateReading::TextAsNumber)
        }
        // `<=>` takes a refused date for what it is.
        Some(reading) if name == "<=>" && arg.ty.has_date() && is_affected(&arg, reading) => {
            let ty = arg.ty.clone();
            Expr::new(Op::Coalesce, vec![read_date(arg.clone(), reading, false), arg], ty)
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
            marked(value, DateReading::TextAsNumber)
        }
        () if !value.ty.has_date() => value,
        () if to.has_date() || to.kind == Kind::Json => {
            read_date(value, DateReading::Allowed, to.has_date())
        }
        () => read_date(value, DateReading::Fields, to.is_temporal()),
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
        return results.any(|it| becomes_text(it) || super::with_stack(|| may_change(it, reading)));
    }
    match reading {
        _ if value.is_extreme_date() => true,
        DateReading::Allowed => value.ty.kind == Kind::Timestamp,
        _ => reading == DateReading::Calendar,
    }
}

/// Marks the text that NULLIF makes of a date.
pub(super) fn marked(value: Expr, reading: DateReading) -> Expr {
    let ty = value.ty.clone();
    Expr::new(Op::ReadDate(reading), vec![value], ty)
}
