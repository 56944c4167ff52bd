//! Numeric functions.

use super::call::{Binding, Call, integer, nullable_double};
use super::{Definition, Memory, define};
use crate::decimal::SCALE_MAX;
use crate::{Decimal, Error, Kind, Result, Type, Value};
use std::f64::consts::PI;
use std::sync::PoisonError;

pub(super) const FUNCTIONS: &[Definition] = &[
    define(
        "abs",
        (1, 1),
        |b| Ok(b.ty(0).as_number()),
        |c| match c.ty.kind {
            Kind::BigInt => c.checked_integer(c[0].to_i128(c.cx)?.checked_abs()),
            Kind::Decimal => Ok(c[0].to_decimal(c.cx)?.abs().showing(c.ty.scale).into()),
            _ => unary(c, f64::abs),
        },
    ),
    define("sign", (1, 1), integer, |c| {
        Ok(Value::Int((c.double(0)? + 0.0).total_cmp(&0.0) as i64))
    }),
    define("floor", (1, 1), whole_type, |c| whole(c, f64::floor, -1)),
    define("ceil,ceiling", (1, 1), whole_type, |c| whole(c, f64::ceil, 1)),
    define("round", (1, 2), rounded_type, |c| round(c, f64::round_ties_even, Decimal::round)),
    define("truncate", (2, 2), rounded_type, |c| round(c, f64::trunc, Decimal::truncate)),
    define("pi", (0, 0), |_| Ok(Type { scale: 6, ..Type::double().not_null() }), |_| Ok(PI.into())),
    define("pow,power", (2, 2), nullable_double, |c| {
        c.checked_double(c.double(0)?.powf(c.double(1)?))
    }),
    define("exp", (1, 1), nullable_double, |c| unary(c, f64::exp)),
    define("sqrt", (1, 1), nullable_double, |c| unary(c, f64::sqrt)),
    define("ln", (1, 1), nullable_double, |c| logarithm(c, f64::ln)),
    define("log", (1, 2), nullable_double, |c| logarithm(c, f64::ln)),
    define("log2", (1, 1), nullable_double, |c| logarithm(c, f64::log2)),
    define("log10", (1, 1), nullable_double, |c| logarithm(c, f64::log10)),
    define("sin", (1, 1), nullable_double, |c| unary(c, f64::sin)),
    define("cos", (1, 1), nullable_double, |c| unary(c, f64::cos)),
    define("tan", (1, 1), nullable_double, |c| unary(c, f64::tan)),
    define("cot", (1, 1), nullable_double, |c| unary(c, |x| 1.0 / x.tan())),
    define("asin", (1, 1), nullable_double, |c| unary(c, f64::asin)),
    define("acos", (1, 1), nullable_double, |c| unary(c, f64::acos)),
    define("atan,atan2", (1, 2), nullable_double, |c| match c.count() {
        1 => unary(c, f64::atan),
        _ => c.checked_double(c.double(0)?.atan2(c.double(1)?)),
    }),
    // As in MySQL, minus zero becomes zero.
    define("degrees", (1, 1), nullable_double, |c| unary(c, |x| x * (180.0 / PI) + 0.0)),
    define("radians", (1, 1), nullable_double, |c| unary(c, |x| x * (PI / 180.0) + 0.0)),
    define("rand", (0, 1), rand_type, rand).taking_null().volatile(),
    define("conv", (3, 3), |b| b.text(65), |c| Ok(rebase(c, c.integer(1)?, c.integer(2)?))),
    define("bin", (1, 1), |b| b.text(65), |c| Ok(rebase(c, 10, 2))),
    define("oct", (1, 1), |b| b.text(65), |c| Ok(rebase(c, 10, 8))),
    define("format", (2, 3), |b| b.text(b.characters(0) * 2 + 32), format).taking_null(),
];

/// An argument outside the function's domain gives NULL.
fn unary(c: &Call, function: fn(f64) -> f64) -> Result<Value> {
    let result = function(c.double(0)?);
    if result.is_nan() { Ok(Value::Null) } else { c.checked_double(result) }
}

fn logarithm(c: &Call, function: fn(f64) -> f64) -> Result<Value> {
    let base = if c.count() == 2 { function(c.double(0)?) } else { 1.0 };
    match function(c.double(c.count() - 1)?) / base {
        result if result.is_finite() && base.is_finite() => Ok(result.into()),
        _ => c.null_with(Error::new(3020, "Invalid argument for logarithm")),
    }
}

fn whole_type(b: &mut Binding) -> Result<Type> {
    let number = b.ty(0).as_number();
    let digits = number.whole_digits() + u32::from(number.scale > 0);
    Ok(match number.kind {
        Kind::Decimal if digits < 19 => Type::bigint().not_null(),
        Kind::Decimal => Type::decimal(digits, 0).not_null(),
        Kind::Double => Type::double().not_null(),
        _ => number,
    })
}

fn whole(c: &Call, function: fn(f64) -> f64, direction: i64) -> Result<Value> {
    if c.ty.kind == Kind::Double {
        return unary(c, function);
    }
    let exact = c[0].to_decimal(c.cx)?;
    let mut whole = exact.truncate(0);
    if exact.cmp(&whole) as i64 == direction {
        whole = whole.plus(&direction.into());
    }
    exact_result(c, whole)
}

fn exact_result(c: &Call, number: Decimal) -> Result<Value> {
    match c.ty.kind {
        Kind::Decimal => Ok(number.showing(c.ty.scale).into()),
        _ => c.checked_integer(Some(number.to_i128())),
    }
}

fn rounded_type(b: &mut Binding) -> Result<Type> {
    let number = b.ty(0).as_number();
    let wanted = if b.arguments.len() == 1 { Some(0) } else { b.constant_integer(1) };
    let scale = wanted.map_or(number.scale, |digits| digits.clamp(0, number.scale.into()) as u8);
    Ok(match number.kind {
        Kind::Decimal => {
            Type::decimal(number.whole_digits() + 1 + u32::from(scale), scale).not_null()
        }
        Kind::Double => Type::double().not_null(),
        _ => Type::integer(20, number.unsigned).not_null(),
    })
}

fn round(
    c: &Call,
    doubles: fn(f64) -> f64,
    decimals: fn(&Decimal, i32) -> Decimal,
) -> Result<Value> {
    let digits = c.integer_or(1, 0)?.clamp(-400, 400) as i32;
    if c.ty.kind == Kind::Double {
        return c.checked_double(round_double(c.double(0)?, digits, doubles));
    }
    exact_result(c, decimals(&c[0].to_decimal(c.cx)?, digits.min(c.ty.scale.into())))
}

fn round_double(double: f64, digits: i32, function: fn(f64) -> f64) -> f64 {
    let unit: f64 = format!("1e{}", digits.abs()).parse().unwrap_or(f64::INFINITY);
    match digits {
        ..0 if unit.is_infinite() => 0.0,
        ..0 => function(double / unit) * unit,
        _ if (double * unit).is_finite() => function(double * unit) / unit,
        _ => double,
    }
}

/// A seed that is not constant starts a new sequence for each row.
fn rand_type(b: &mut Binding) -> Result<Type> {
    if b.constant(0).is_some() {
        b.site.memory = Memory::Sequence(None).into();
    }
    Ok(Type::double().not_null())
}

/// With a seed, this is MySQL's generator, so that `ORDER BY RAND(7)` gives the same order.
fn rand(c: &Call) -> Result<Value> {
    const MODULUS: u64 = 0x3FFF_FFFF;
    if c.count() == 0 {
        return Ok(((c.cx.random() >> 11) as f64 / (1_u64 << 53) as f64).into());
    }
    let seed = c.integer(0)? as u32;
    let start =
        [seed.wrapping_mul(0x1_0001).wrapping_add(55_555_555), seed.wrapping_mul(0x1000_0001)];
    let statement = c.cx.now_micros;
    let mut memory = c.site.memory.lock().unwrap_or_else(PoisonError::into_inner);
    let [a, b] = match *memory {
        Memory::Sequence(Some((began, state))) if began == statement => state,
        _ => start.map(|half| u64::from(half) % MODULUS),
    };
    let a = (a * 3 + b) % MODULUS;
    if let Memory::Sequence(state) = &mut *memory {
        *state = Some((statement, [a, (a + b + 33) % MODULUS]));
    }
    Ok((a as f64 / MODULUS as f64).into())
}

/// A negative base means a signed number.
fn rebase(c: &Call, from: i64, to: i64) -> Value {
    let text = c.text(0);
    let (from_base @ 2..=36, to_base @ 2..=36, false) =
        (from.unsigned_abs(), to.unsigned_abs(), text.is_empty())
    else {
        return Value::Null;
    };
    let text = text.trim_start();
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text).trim_start_matches('0');
    // In any base, more digits than these exceed 64 bits.
    let digits = digits.chars().take(65);
    let magnitude =
        digits.map_while(|digit| digit.to_digit(from_base as u32)).fold(0, |sum, digit| {
            (sum * i128::from(from_base) + i128::from(digit)).min(u64::MAX.into())
        });
    let number = if text.starts_with('-') { -magnitude } else { magnitude };
    let bits = match &c[0] {
        Value::Bits(_) => c[0].to_u64(c.cx).unwrap_or(0),
        _ if from < 0 => number.clamp(i64::MIN.into(), i64::MAX.into()) as u64,
        _ => number as u64,
    };
    let is_negative = to < 0 && (bits as i64) < 0;
    let first = if is_negative { bits.wrapping_neg() } else { bits };
    let rests = std::iter::successors(Some(first), |rest| Some(rest / to_base).filter(|r| *r > 0));
    let digits: Vec<char> =
        rests.filter_map(|r| char::from_digit((r % to_base) as u32, 36)).collect();
    let sign = is_negative.then_some('-');
    sign.iter().chain(digits.iter().rev()).collect::<String>().to_uppercase().into()
}

fn format(c: &Call) -> Result<Value> {
    if c[0].is_null() || c[1].is_null() {
        return Ok(Value::Null);
    }
    let locale = c.arguments.get(2).filter(|locale| !locale.is_null());
    let (group, point) = match locale.map(|locale| locale.to_text(c.cx)).as_deref() {
        None | Some("en_US" | "en_GB") => (',', "."),
        Some("de_DE") => ('.', ","),
        Some(other) => return Err(Error::unsupported(format!("FORMAT in the locale {other:.64}"))),
    };
    let digits = c.integer(1)?.clamp(0, SCALE_MAX.into()) as i32;
    let text = match c.site.types[0].as_number().kind {
        Kind::Double => {
            let rounded = round_double(c.double(0)?, digits, f64::round_ties_even);
            crate::number::fixed_text(rounded, digits as usize)
        }
        _ => c[0].to_decimal(c.cx)?.round(digits).to_string(),
    };
    let (whole, fraction) = text.split_at(text.find('.').unwrap_or(text.len()));
    let mut out = String::new();
    for (at, character) in whole.char_indices() {
        if (whole.len() - at) % 3 == 0 && out.ends_with(|c: char| c.is_ascii_digit()) {
            out.push(group);
        }
        out.push(character);
    }
    Ok((out + &fraction.replace('.', point)).into())
}
