//! Values that take on the type of the column with which they are compared.

use super::call::{Binding, Call};
use super::{Definition, define};
use crate::compare::exact;
use crate::number::fixed_text;
use crate::{Decimal, Kind, Result, SqlMode, Time, Type, Value, store};

pub(super) const FUNCTIONS: &[Definition] = &[
    // The second argument is any value of the column's type, and only that type matters.
    define("as operand", (2, 2), operand_type, operand),
    // The number in a string, with all its digits.
    define("as exact", (1, 1), |_| Ok(Type::decimal(65, 30).not_null()), exact_number),
    // A text with a date and a time, without the offset that may follow them.
    define("without offset", (1, 1), |b| Ok(b.ty(0).clone()), |c| Ok(local_part(c))),
    // The part of a text that is read as a number, or as an integer.
    define("number part", (1, 1), |b| Ok(b.ty(0).clone()), |c| Ok(number_part(c, b""))),
    define("integer part", (1, 1), |b| Ok(b.ty(0).clone()), |c| Ok(number_part(c, b".eE"))),
];

/// A number that is too small for a decimal stays on its side of zero.
fn exact_number(c: &Call) -> Result<Value> {
    let number = exact(&c[0], c.cx)?;
    let double = if number.is_zero() { c[0].to_f64(&c.cx.quiet())? } else { 0.0 };
    if double == 0.0 {
        return Ok(Value::Decimal(number));
    }
    let tiny = crate::number::scan(b"1e-72").to_decimal();
    Ok(Value::Decimal(if double < 0.0 { tiny.negated() } else { tiny }))
}

fn local_part(c: &Call) -> Value {
    match c[0].as_bytes().and_then(|text| crate::without_offset(text)) {
        Some(local) => crate::convert::string(local.to_vec().into(), c.ty.collation),
        None => c[0].clone(),
    }
}

fn number_part(c: &Call, ends: &[u8]) -> Value {
    let text = c[0].to_bytes(c.cx);
    let number = crate::number::scan(&text).text;
    let part = number.split(|byte| ends.contains(byte)).next().unwrap_or_default();
    let part = if part.iter().any(u8::is_ascii_digit) { part } else { b"0" };
    crate::convert::string(part.to_vec().into(), c.ty.collation)
}

fn operand_type(b: &mut Binding) -> Result<Type> {
    Ok(match b.ty(1) {
        ty if ty.kind == Kind::Time => Type::time(6),
        ty if ty.kind == Kind::Date && b.ty(0).is_string() => Type::new(Kind::Date).not_null(),
        ty if ty.kind == Kind::Year || ty.has_date() => Type::decimal(65, 30).not_null(),
        _ => Type::double().not_null(),
    })
}

fn operand(c: &Call) -> Result<Value> {
    match c.site.types[1].kind {
        Kind::Time if c[0].as_bytes().is_some_and(|text| text.is_empty()) => {
            Ok(Value::Time(Time { digits: 6, ..Time::default() }))
        }
        Kind::Time => Ok(c[0].to_time(c.cx)?.map(|t| Value::Time(Time { digits: 6, ..t })).into()),
        Kind::Year => year(c),
        Kind::Date if c.ty.kind == Kind::Date => {
            Ok(Value::Date(c[0].to_datetime(c.cx)?.unwrap_or_default().midnight()))
        }
        Kind::Date | Kind::DateTime | Kind::Timestamp => date(c),
        _ => float(c),
    }
}

/// A date becomes the number that the column has for it, even one such as 20240231, which people
/// write for the end of a month. Any other number stays what it is.
fn date(c: &Call) -> Result<Value> {
    let mut lenient = c.cx.quiet();
    lenient.mode = SqlMode(lenient.mode.0 | SqlMode::ALLOW_INVALID_DATES.0);
    Ok(Value::Decimal(match c[0].to_datetime(&lenient)? {
        Some(date) if c.site.types[1].kind == Kind::Date => {
            let day: Decimal = date.date_number().into();
            match date.packed() == date.midnight().packed() {
                true => day,
                // A later time lies between its day and the next one.
                false => Value::Double(Value::Decimal(day).to_f64(c.cx)? + 0.5).to_decimal(c.cx)?,
            }
        }
        Some(date) => date.number(),
        None => c[0].to_decimal(c.cx)?,
    }))
}

/// Two digits mean the year that storing them gives.
fn year(c: &Call) -> Result<Value> {
    let number = exact(&c[0], c.cx)?;
    if number != Decimal::from(number.to_i128().clamp(0, 99)) {
        return Ok(number.into());
    }
    let stored = store(c[0].clone(), &c.site.types[1], "", 1, &c.cx.quiet())?;
    Ok(stored.to_decimal(c.cx)?.into())
}

/// The number that a FLOAT(M,D) or DOUBLE(M,D) shows stands for the nearby one that it holds.
fn float(c: &Call) -> Result<Value> {
    let (double, column) = (c.double(0)?, &c.site.types[1]);
    let stored = store(double.into(), column, "", 1, &c.cx.quiet())?.to_f64(c.cx)?;
    let is_shown = fixed_text(stored, column.scale.into()).parse() == Ok(double);
    Ok(if is_shown { stored } else { double }.into())
}
