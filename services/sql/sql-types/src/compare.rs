//! Comparing values of any two types, with MySQL's coercions.

use crate::decimal::Small;
use crate::error::excerpt;
use crate::types::common_collation;
use crate::work::{Meter, spend};
use crate::{Coercibility, Collation, Context, Decimal, Error, Json, Kind, Result, Type, Value};
use crate::{FLOATING, key, number};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::cmp::Ordering;

/// Strings up to this length are compared without reporting the work.
const SHORT_BYTES: usize = 64;

/// How the values of two expressions are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparator(pub(crate) Domain);

/// What both sides are converted to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Domain {
    Exact,
    Double,
    /// Doubles that are first rounded to the digits that they show.
    Rounded {
        scale: u8,
    },
    String(Collation),
    /// `literal` says that a string which is not a date is an error.
    DateTime {
        literal: Option<Kind>,
    },
    /// A literal is first rounded to the `digits` of the column.
    Time {
        digits: u8,
    },
    /// `booleans` says that the side which is not JSON is a condition.
    Json {
        booleans: bool,
    },
}

impl Comparator {
    /// The comparator for values of the types `a` and `b`.
    pub fn new(a: &Type, b: &Type) -> Result<Comparator> {
        Comparator::for_operation(a, b, "=")
    }

    /// The comparator for two values of one type.
    pub fn of(ty: &Type) -> Comparator {
        Comparator(match ty.kind {
            Kind::Float | Kind::Double => Domain::Double,
            Kind::Time => Domain::Time { digits: 6 },
            Kind::Json => Domain::Json { booleans: false },
            _ if ty.has_date() => Domain::DateTime { literal: None },
            _ if ty.is_string() => Domain::String(ty.collation),
            _ => Domain::Exact,
        })
    }

    pub(crate) fn for_operation(a: &Type, b: &Type, operation: &str) -> Result<Comparator> {
        if a.kind == Kind::Null || b.kind == Kind::Null {
            return Ok(Comparator::of(if a.kind == Kind::Null { b } else { a }));
        }
        if a.is_string() && b.is_string() {
            let (collation, source) = common_collation(&[a, b], a.collation, operation)?;
            if source == Coercibility::None {
                let (a, b) = (a.collation.name(), b.collation.name());
                let sides = format!("({a},IMPLICIT) and ({b},IMPLICIT)");
                let message =
                    format!("Illegal mix of collations {sides} for operation '{operation}'");
                return Err(Error::new(1267, message));
            }
            return Ok(Comparator(Domain::String(collation)));
        }
        Ok(Comparator(special(a, b).or_else(|| special(b, a)).unwrap_or_else(|| numbers(a, b))))
    }

    /// The order of two values, or `None` if one is NULL.
    pub fn compare(&self, a: &Value, b: &Value, cx: &Context) -> Result<Option<Ordering>> {
        if let (Domain::Exact, Value::Int(a), Value::Int(b)) = (self.0, a, b) {
            return Ok(Some(a.cmp(b)));
        }
        spend(20 + a.string_bytes() + b.string_bytes())?;
        Ok(Some(match (self.0, a, b) {
            (_, Value::Null, _) | (_, _, Value::Null) => return Ok(None),
            (Domain::Exact, ..) => exact(a, cx)?.cmp(&exact(b, cx)?),
            (Domain::Double, ..) => (a.to_f64(cx)? + 0.0).total_cmp(&(b.to_f64(cx)? + 0.0)),
            (Domain::Rounded { scale }, ..) => {
                rounded(a, scale, cx)?.total_cmp(&rounded(b, scale, cx)?)
            }
            (Domain::String(collation), ..) => {
                collation.try_compare(&a.to_bytes(cx), &b.to_bytes(cx))?
            }
            (Domain::DateTime { .. }, Value::Timestamp(a), Value::Timestamp(b)) => {
                a.packed().cmp(&b.packed())
            }
            (Domain::DateTime { literal }, ..) => date(a, literal, cx)?.cmp(&date(b, literal, cx)?),
            (Domain::Time { digits }, ..) => time(a, digits, cx)?.cmp(&time(b, digits, cx)?),
            (Domain::Json { booleans }, ..) => {
                json(a, booleans, cx).compare(&json(b, booleans, cx))?
            }
        }))
    }

    /// The order of two short values that need no conversion, or `None` for all others.
    #[inline]
    pub(crate) fn compare_plain(&self, a: &Value, b: &Value) -> Option<Ordering> {
        match (self.0, a, b) {
            (Domain::Exact, Value::Int(a), Value::Int(b)) => Some(a.cmp(b)),
            (Domain::Exact, ..) => Small::of(a)?.compare(Small::of(b)?),
            (Domain::Double, Value::Double(a), Value::Double(b)) => {
                Some((a + 0.0).total_cmp(&(b + 0.0)))
            }
            (
                Domain::DateTime { .. },
                Value::Date(a) | Value::DateTime(a),
                Value::Date(b) | Value::DateTime(b),
            )
            | (Domain::DateTime { .. }, Value::Timestamp(a), Value::Timestamp(b)) => {
                Some(a.packed().cmp(&b.packed()))
            }
            (Domain::String(collation), ..) => {
                let (a, b) = (a.as_bytes()?, b.as_bytes()?);
                (a.len().max(b.len()) <= SHORT_BYTES).then(|| collation.compare(a, b))
            }
            _ => None,
        }
    }

    /// What a comparison converts a string or a number to, if that is worth keeping.
    pub(crate) fn plain_value(&self, value: &Value, cx: &Context) -> Option<Value> {
        match (self.0, value) {
            (Domain::Exact, Value::Text(_)) => exact(value, cx).ok().map(Value::Decimal),
            (Domain::Double, Value::Text(_) | Value::Int(_) | Value::Decimal(_)) => {
                value.to_f64(cx).ok().map(Value::Double)
            }
            (Domain::DateTime { .. }, Value::Text(_) | Value::Int(_)) => {
                value.to_datetime(cx).ok()?.map(Value::DateTime)
            }
            _ => None,
        }
    }

    /// Appends bytes that are equal exactly when the values compare as equal.
    pub fn hash_key(&self, value: &Value, cx: &Context, out: &mut Vec<u8>) -> Result<()> {
        out.push((!value.is_null()).into());
        match self.0 {
            _ if value.is_null() => {}
            Domain::Exact => match Small::of(value) {
                Some(small) => key::put_small(small, out),
                None => key::put_decimal(&exact(value, cx)?, out),
            },
            Domain::Double => key::put_double(value.to_f64(cx)?, out),
            Domain::Rounded { scale } => key::put_double(rounded(value, scale, cx)?, out),
            Domain::String(collation) => {
                let meter = &Meter::holding(out.len())?;
                match value.as_bytes() {
                    Some(bytes) => collation.put_key(bytes, out, meter)?,
                    None => collation.put_key(&value.to_bytes(cx), out, meter)?,
                }
            }
            Domain::DateTime { literal } => out.extend(date(value, literal, cx)?.to_be_bytes()),
            Domain::Time { digits } => out.extend(time(value, digits, cx)?.to_be_bytes()),
            Domain::Json { booleans } => {
                json(value, booleans, cx).sort_key(out, &Meter::holding(out.len())?)?
            }
        }
        Ok(())
    }
}

/// The rules under which `a` decides the domain.
fn special(a: &Type, b: &Type) -> Option<Domain> {
    let is_literal = b.coercibility == Coercibility::Literal;
    let column_and_literal = a.coercibility == Coercibility::Implicit && is_literal;
    Some(match a.kind {
        Kind::Json => Domain::Json { booleans: b.boolean },
        _ if b.kind == Kind::Json => return None,
        _ if a.has_date() && b.is_string() => {
            Domain::DateTime { literal: is_literal.then_some(a.kind) }
        }
        _ if a.has_date() && (b.is_temporal() || column_and_literal) => {
            Domain::DateTime { literal: None }
        }
        Kind::Time if b.kind == Kind::Time => Domain::Time { digits: 6 },
        Kind::Time if column_and_literal && !b.has_date() => Domain::Time { digits: a.scale },
        Kind::Time if b.is_string() => Domain::String(b.collation),
        // Doubles would not tell large ids apart, which drivers often send as strings.
        _ if (a.is_integer() || a.kind == Kind::Decimal) && column_and_literal && b.is_string() => {
            Domain::Exact
        }
        _ => return None,
    })
}

fn numbers(a: &Type, b: &Type) -> Domain {
    let (x, y) = (a.as_number(), b.as_number());
    // Two columns of one type were rounded alike when they were stored.
    let are_alike = (a.kind, a.scale) == (b.kind, b.scale)
        && [a, b].iter().all(|ty| ty.coercibility == Coercibility::Implicit);
    match x.scale.max(y.scale) {
        _ if x.kind.max(y.kind) != Kind::Double => Domain::Exact,
        scale if scale < FLOATING && !are_alike => Domain::Rounded { scale },
        _ => Domain::Double,
    }
}

fn rounded(value: &Value, scale: u8, cx: &Context) -> Result<f64> {
    let (double, unit) = (value.to_f64(cx)?, 10_f64.powi(scale.into()));
    let has_more_digits = (double * unit).abs() < (1_u64 << f64::MANTISSA_DIGITS) as f64;
    // Adding zero turns -0 into 0.
    Ok(if has_more_digits { (double * unit).round() / unit + 0.0 } else { double + 0.0 })
}

pub(crate) fn exact(value: &Value, cx: &Context) -> Result<Decimal> {
    let (Value::Text(text) | Value::Binary(text)) = value else { return value.to_decimal(cx) };
    let scanned = number::scan(text);
    if scanned.has_garbage {
        cx.warn(Error::truncated("DOUBLE", text))?;
    }
    Ok(scanned.to_decimal())
}

/// What is not a date sorts like the zero date.
fn date(value: &Value, literal: Option<Kind>, cx: &Context) -> Result<u64> {
    // `d = 0` finds the zero dates in every mode, without a warning.
    if let Value::Int(0) | Value::UInt(0) = value {
        return Ok(0);
    }
    let (Some(kind), Some(text)) = (literal, value.as_bytes()) else {
        return Ok(value.to_datetime(cx)?.map_or(0, |date| date.packed()));
    };
    match value.to_datetime(cx)? {
        Some(date) => Ok(date.packed()),
        None => {
            let name = Type::new(kind).name().to_uppercase();
            Err(Error::new(1525, format!("Incorrect {name} value: '{}'", excerpt(text))))
        }
    }
}

fn time(value: &Value, digits: u8, cx: &Context) -> Result<i64> {
    Ok(value.to_time(cx)?.map_or(0, |time| time.round(digits, cx.mode).micros))
}

fn json<'a>(value: &'a Value, booleans: bool, cx: &Context) -> Cow<'a, Json> {
    match value {
        Value::Json(json) => Cow::Borrowed(json),
        Value::Int(integer) if booleans => Cow::Owned(Json::Bool(*integer != 0)),
        _ => Cow::Owned(Json::from_value(value, cx)),
    }
}
