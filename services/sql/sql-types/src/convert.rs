//! Widening a value to the common type of CASE, COALESCE or UNION.

use crate::{Collation, Context, DateTime, Json, Kind, Result, Time, Type, Value};
use bytes::Bytes;

/// Converts `value` to a type that [`Type::unify`] made from its own and others.
pub fn convert(value: Value, to: &Type, cx: &Context) -> Result<Value> {
    let digits = to.scale.min(6);
    Ok(match (to.kind, &value) {
        (_, Value::Null)
        | (Kind::Null, _)
        | (Kind::Json, Value::Json(_))
        | (Kind::Enum | Kind::Set, Value::Enum(..)) => value,
        (Kind::TinyInt | Kind::SmallInt | Kind::MediumInt | Kind::Int | Kind::BigInt, _) => {
            if to.unsigned { value.to_u64(cx)?.into() } else { value.to_i64(cx)?.into() }
        }
        (Kind::Year, _) => value.to_u64(cx)?.into(),
        (Kind::Bit, _) => bits(value.to_u64(cx)?, to),
        (Kind::Decimal, _) => value.to_decimal(cx)?.showing(to.scale).into(),
        (Kind::Float, _) => Value::Float(value.to_f64(cx)?.clamp(-FLOAT_MAX, FLOAT_MAX) as f32),
        (Kind::Double, _) => value.to_f64(cx)?.into(),
        (Kind::Date, _) => value.to_datetime(cx)?.map(|d| Value::Date(d.midnight())).into(),
        (Kind::Timestamp, Value::Timestamp(utc)) => Value::Timestamp(DateTime { digits, ..*utc }),
        (Kind::Timestamp, _) => {
            let utc = value.to_datetime(cx)?.map(|local| cx.zone.to_utc(local));
            utc.map(|utc| Value::Timestamp(DateTime { digits, ..utc })).into()
        }
        (Kind::DateTime, _) => {
            value.to_datetime(cx)?.map(|time| Value::DateTime(DateTime { digits, ..time })).into()
        }
        (Kind::Time, _) => value.to_time(cx)?.map(|t| Value::Time(Time { digits, ..t })).into(),
        (Kind::Json, _) => Json::from_value(&value, cx).into(),
        (_, Value::Binary(_) | Value::Bits(_)) if to.is_text() => value.to_text(cx).into(),
        _ => string(value.to_bytes(cx), to.collation),
    })
}

pub(crate) const FLOAT_MAX: f64 = f32::MAX as f64;

/// A string of the kind that `collation` asks for.
pub(crate) fn string(bytes: Bytes, collation: Collation) -> Value {
    if collation == Collation::Binary { Value::Binary(bytes) } else { Value::Text(bytes) }
}

/// A value of the BIT type `ty`.
pub(crate) fn bits(number: u64, ty: &Type) -> Value {
    let length = ty.length.div_ceil(8).min(8) as usize;
    Value::Bits(Bytes::copy_from_slice(&number.to_be_bytes()[8 - length..]))
}
