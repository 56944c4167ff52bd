//! Keys: bytes that sort as the values do, for indexes, ORDER BY and GROUP BY.
//!
//! No key is a prefix of another, so the keys of several columns can be concatenated, and inverting
//! all bits reverses the order. A key cannot be decoded, because text is stored as its weights.
//!
//! NULL is the byte 0. Integers, and the dates, times and labels that are stored as integers, begin
//! with a byte for their sign and length. Everything else begins with the byte 1. Keys do not
//! depend on the width of an integer or the scale of a DECIMAL, so widening a column keeps them.

use crate::compare::{Domain, exact};
use crate::decimal::Small;
use crate::work::Meter;
use crate::{
    Collation, Comparator, Context, DateTime, Decimal, Kind, Result, Type, Value, convert,
};

/// Appends the key of `value`, which has the type `ty`. `prefix` limits a string to that many
/// characters. NULL sorts first, or last if `descending`.
pub fn encode(value: &Value, ty: &Type, descending: bool, prefix: Option<u32>, out: &mut Vec<u8>) {
    Meter::lenient(|meter| put(value, ty, descending, prefix, out, meter));
}

/// The same for a computed value, which may be long. Fails if the statement must end, or if `out`
/// becomes too long.
pub fn try_encode(value: &Value, ty: &Type, descending: bool, out: &mut Vec<u8>) -> Result<()> {
    put(value, ty, descending, None, out, &Meter::holding(out.len())?)
}

fn put(
    value: &Value,
    ty: &Type,
    descending: bool,
    prefix: Option<u32>,
    out: &mut Vec<u8>,
    meter: &Meter,
) -> Result<()> {
    let start = out.len();
    match value {
        Value::Null => out.push(0),
        Value::Int(integer) if ty.is_integer() => put_integer((*integer).into(), out),
        Value::UInt(integer) if ty.is_integer() => put_integer((*integer).into(), out),
        Value::Decimal(decimal) if ty.kind == Kind::Decimal => {
            out.push(1);
            put_decimal(&decimal.visible(), out);
        }
        Value::Date(date) | Value::DateTime(date) | Value::Timestamp(date) if ty.has_date() => {
            put_integer(date.packed().into(), out);
        }
        Value::Enum(index, _) if ty.labels.is_some() => put_integer((*index).into(), out),
        Value::Text(text) | Value::Binary(text) if ty.is_string() => {
            put_string(text, ty.collation, prefix, out, meter)?;
        }
        _ => put_converted(value, ty, prefix, out, meter)?,
    }
    if descending {
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
    Ok(())
}

/// Whether the order of an index on `column` is the order in which its values compare with an
/// expression of the type `other`. An ENUM sorts by number but compares as text, so its index
/// serves only equality.
pub fn is_usable(column: &Type, other: &Type) -> bool {
    let Ok(Comparator(domain)) = Comparator::new(column, other) else { return false };
    match domain {
        _ if matches!(column.kind, Kind::Set | Kind::Json) => false,
        Domain::DateTime { .. } => column.has_date(),
        Domain::Time { .. } => column.kind == Kind::Time,
        // Doubles tell all integers of 32 bits apart.
        Domain::Double | Domain::Rounded { .. } if column.is_integer() => {
            column.kind != Kind::BigInt
        }
        _ => domain == Comparator::of(column).0,
    }
}

/// The value to encode when an index on `column` is searched for `value`, given [`is_usable`].
/// `None` if the column's type has no value that compares exactly as `value` does.
pub fn probe(value: &Value, column: &Type, cx: &Context) -> Option<Value> {
    match (value, column.kind) {
        (Value::Null, _) => return None,
        (Value::Int(_), _) if column.is_integer() => return Some(value.clone()),
        (Value::Timestamp(_), Kind::Timestamp) => return Some(value.clone()),
        _ => {}
    }
    let cx = &cx.quiet();
    Some(match Comparator::of(column).0 {
        Domain::Exact if column.kind == Kind::Decimal => {
            let number = exact(value, cx).ok()?;
            let rounded = number.round(column.scale.into());
            (rounded == number).then_some(rounded)?.into()
        }
        Domain::Exact => {
            let number = exact(value, cx).ok()?;
            let integer = (number.round(0) == number).then(|| number.to_i128())?;
            i64::try_from(integer)
                .map(Value::Int)
                .or(u64::try_from(integer).map(Value::UInt))
                .ok()?
        }
        Domain::Double | Domain::Rounded { .. } => value.to_f64(cx).ok()?.into(),
        Domain::String(collation) if column.kind == Kind::Enum => {
            // The empty string is also what an invalid value is stored as.
            let text =
                Some(value.to_bytes(cx)).filter(|text| collation.compare(text, b"").is_ne())?;
            let is_equal = |label: &String| collation.compare(label.as_bytes(), &text).is_eq();
            Value::Enum(column.labels().iter().position(is_equal)? as u64 + 1, text)
        }
        Domain::String(collation) => convert::string(value.to_bytes(cx), collation),
        Domain::DateTime { .. } => datetime_probe(value.to_datetime(cx).ok()??, column, cx)?,
        Domain::Time { .. } => {
            let time = value.to_time(cx).ok()??;
            (time.round(column.scale, cx.mode).micros == time.micros)
                .then_some(Value::Time(time))?
        }
        Domain::Json { .. } => return None,
    })
}

fn datetime_probe(local: DateTime, column: &Type, cx: &Context) -> Option<Value> {
    if column.kind != Kind::Timestamp {
        return Some(Value::DateTime(local));
    }
    // Where clocks change, local times and instants are not in the same order.
    let is_plain = local.is_allowed(crate::SqlMode::default()) && !cx.zone.changes_near(&local);
    is_plain.then(|| Value::Timestamp(cx.zone.to_utc(local)))
}

fn put_converted(
    value: &Value,
    ty: &Type,
    prefix: Option<u32>,
    out: &mut Vec<u8>,
    meter: &Meter,
) -> Result<()> {
    // A lenient context never fails a conversion.
    let cx = &Context::default();
    match Comparator::of(ty).0 {
        Domain::Exact if ty.kind != Kind::Decimal => {
            put_integer(value.to_i128(cx).unwrap_or(0), out);
        }
        Domain::Exact => {
            out.push(1);
            put_decimal(&value.to_decimal(cx).unwrap_or(0_i64.into()).visible(), out);
        }
        Domain::Double | Domain::Rounded { .. } => {
            out.push(1);
            put_double(value.to_f64(cx).unwrap_or(0.0), out);
        }
        Domain::String(collation) => {
            put_string(&value.to_bytes(cx), collation, prefix, out, meter)?
        }
        Domain::DateTime { .. } => {
            put_integer(value.read_datetime(cx).map_or(0, |date| date.value.packed()).into(), out);
        }
        Domain::Time { .. } => {
            put_integer(value.read_time(cx).map_or(0, |t| t.0.micros).into(), out)
        }
        Domain::Json { .. } => {
            out.push(1);
            match value {
                Value::Json(json) => json.sort_key(out, meter)?,
                _ => crate::Json::from_value(value, cx).sort_key(out, meter)?,
            }
        }
    }
    Ok(())
}

fn put_string(
    text: &[u8],
    collation: Collation,
    prefix: Option<u32>,
    out: &mut Vec<u8>,
    meter: &Meter,
) -> Result<()> {
    let length = prefix.map_or(text.len(), |prefix| collation.offset(text, prefix as usize));
    out.push(1);
    collation.put_key(&text[..length], out, meter)
}

pub(crate) fn put_integer(integer: i128, out: &mut Vec<u8>) {
    let magnitude = if integer < 0 { !integer } else { integer };
    let length = 16 - (magnitude.leading_zeros() / 8) as u8;
    out.push(if integer < 0 { 0x7F - length } else { 0x80 + length });
    out.extend_from_slice(&integer.to_be_bytes()[usize::from(16 - length)..]);
}

pub(crate) fn put_double(double: f64, out: &mut Vec<u8>) {
    // Adding zero turns -0 into 0.
    let bits = (double + 0.0).to_bits();
    out.extend(if bits >> 63 == 1 { !bits } else { bits | 1 << 63 }.to_be_bytes());
}

pub(crate) fn put_decimal(decimal: &Decimal, out: &mut Vec<u8>) {
    if let Some(small) = decimal.small() {
        return put_small(small, out);
    }
    let (digits, scale) = decimal.digits();
    put_digits(
        decimal.is_negative(),
        digits.as_bytes(),
        digits.len() as i32 - i32::from(scale),
        out,
    );
}

/// The same key, without an allocation.
pub(crate) fn put_small(Small { mantissa, places }: Small, out: &mut Vec<u8>) {
    let (mut buffer, mut start, mut rest) = ([0; 20], 20, mantissa.unsigned_abs());
    while rest > 0 {
        start -= 1;
        (buffer[start], rest) = (b'0' + (rest % 10) as u8, rest / 10);
    }
    let digits = &buffer[start..];
    put_digits(mantissa < 0, digits, digits.len() as i32 - i32::from(places), out);
}

/// The number `0.digits * 10^exponent`: its sign, its exponent, and its digits in pairs.
pub(crate) fn put_digits(negative: bool, mut digits: &[u8], exponent: i32, out: &mut Vec<u8>) {
    while let [before @ .., b'0'] = digits {
        digits = before;
    }
    if digits.is_empty() {
        return out.push(2);
    }
    out.push(if negative { 1 } else { 3 });
    let start = out.len();
    put_integer(exponent.into(), out);
    for pair in digits.chunks(2) {
        out.push(1 + (pair[0] - b'0') * 10 + pair.get(1).map_or(0, |digit| digit - b'0'));
    }
    out.push(0);
    if negative {
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
}
