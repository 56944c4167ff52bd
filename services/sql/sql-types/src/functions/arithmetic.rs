//! Arithmetic and bit operators.

use super::call::{Binding, Call, unsigned};
use super::{Definition, define};
use crate::decimal::{DIGITS_MAX, SCALE_MAX};
use crate::{Context, Decimal, Error, FLOATING, Kind, Result, SqlMode, Type, Value};

pub(super) const FUNCTIONS: &[Definition] = &[
    define("+", (1, 2), sum_type, |c| match c.arguments {
        [only] => Ok(only.clone()),
        _ => compute(c, i128::checked_add, Decimal::plus, |a, b| a + b),
    }),
    define("-", (1, 2), difference_type, |c| match c.arguments {
        [_] => negate(c),
        _ => compute(c, i128::checked_sub, |a, b| a.plus(&b.negated()), |a, b| a - b),
    }),
    define("*", (2, 2), product_type, |c| {
        compute(c, i128::checked_mul, Decimal::times, |a, b| a * b)
    }),
    define("/", (2, 2), quotient_type, divide),
    define("div", (2, 2), |b| Ok(Type::bigint().with_unsigned(any_unsigned(b))), divide_whole),
    define("%,mod", (2, 2), remainder_type, remainder),
    define("&", (2, 2), bits_type, |c| bitwise(c, |a, b| a & b)),
    define("|", (2, 2), bits_type, |c| bitwise(c, |a, b| a | b)),
    define("^", (2, 2), bits_type, |c| bitwise(c, |a, b| a ^ b)),
    define("~", (1, 1), bits_type, |c| bitwise(c, |a, _| !a)),
    define("<<", (2, 2), shift_type, |c| bitwise(c, |a, by| if by < 64 { a << by } else { 0 })),
    define(">>", (2, 2), shift_type, |c| bitwise(c, |a, by| if by < 64 { a >> by } else { 0 })),
    define("bit_count", (1, 1), super::call::integer, |c| {
        Ok(Value::Int(match &c[0] {
            Value::Binary(bytes) => bytes.iter().map(|byte| i64::from(byte.count_ones())).sum(),
            other => bit_pattern(other, c.cx)?.count_ones().into(),
        }))
    }),
];

/// The type of a result with so many digits before and after the point.
fn result_type(b: &Binding, digits: impl Fn(u32, u32) -> u32, scale: fn(u8, u8) -> u8) -> Type {
    let (x, y) = (b.ty(0).as_number(), b.ty(1).as_number());
    let digits = digits(x.whole_digits(), y.whole_digits());
    let ty = match x.kind.max(y.kind) {
        Kind::Double => Type { scale: x.scale.max(y.scale), ..Type::double() },
        Kind::Decimal => {
            let scale = scale(x.scale, y.scale).min(SCALE_MAX);
            Type::decimal(digits + u32::from(scale), scale)
        }
        _ => Type::integer(digits, any_unsigned(b)),
    };
    ty.not_null()
}

fn any_unsigned(b: &Binding) -> bool {
    b.arguments.iter().any(|argument| argument.ty.unsigned)
}

fn sum_type(b: &mut Binding) -> Result<Type> {
    Ok(match b.arguments {
        [only] => only.ty.clone(),
        _ => result_type(b, |x, y| x.max(y) + 1, u8::max),
    })
}

fn difference_type(b: &mut Binding) -> Result<Type> {
    if let [only] = b.arguments {
        let number = only.ty.as_number();
        let overflows = match only.constant {
            Some(Value::Int(integer)) => integer < 0,
            Some(Value::UInt(integer)) => integer > 1 << 63,
            _ => false,
        };
        return Ok(match number.kind {
            Kind::BigInt if overflows => Type::decimal(number.whole_digits(), 0).not_null(),
            Kind::BigInt => Type::integer(number.whole_digits(), false).not_null(),
            _ => number,
        });
    }
    let mut ty = sum_type(b)?;
    ty.unsigned &= !b.cx.mode.has(SqlMode::NO_UNSIGNED_SUBTRACTION);
    Ok(ty)
}

fn product_type(b: &mut Binding) -> Result<Type> {
    Ok(result_type(b, |x, y| x + y, |x, y| x + y))
}

fn quotient_type(b: &mut Binding) -> Result<Type> {
    let (x, y) = (b.ty(0).as_number(), b.ty(1).as_number());
    let increment = b.cx.div_precision_increment;
    if x.kind.max(y.kind) == Kind::Double {
        let scale = x.scale.max(y.scale).saturating_add(increment).min(FLOATING);
        return Ok(Type { scale, ..Type::double() });
    }
    let scale = x.scale.saturating_add(increment).min(SCALE_MAX);
    Ok(Type::decimal(x.whole_digits() + u32::from(y.scale + scale), scale))
}

fn remainder_type(b: &mut Binding) -> Result<Type> {
    let ty = result_type(b, u32::max, u8::max);
    Ok(Type { unsigned: ty.is_integer() && b.ty(0).unsigned, nullable: true, ..ty })
}

fn compute(
    c: &Call,
    integers: fn(i128, i128) -> Option<i128>,
    decimals: fn(&Decimal, &Decimal) -> Decimal,
    doubles: fn(f64, f64) -> f64,
) -> Result<Value> {
    match c.ty.kind {
        Kind::BigInt => c.checked_integer(integers(c[0].to_i128(c.cx)?, c[1].to_i128(c.cx)?)),
        Kind::Decimal => checked(c, decimals(&c[0].to_decimal(c.cx)?, &c[1].to_decimal(c.cx)?)),
        _ => c.checked_double(doubles(c.double(0)?, c.double(1)?)),
    }
}

fn checked(c: &Call, decimal: Decimal) -> Result<Value> {
    if decimal.integer_digits() > DIGITS_MAX {
        return Err(c.overflow("DECIMAL"));
    }
    Ok(decimal.showing(c.ty.scale).into())
}

fn negate(c: &Call) -> Result<Value> {
    match c.ty.kind {
        Kind::BigInt => c.checked_integer(c[0].to_i128(c.cx)?.checked_neg()),
        Kind::Decimal => Ok(c[0].to_decimal(c.cx)?.negated().showing(c.ty.scale).into()),
        _ => Ok((-c.double(0)?).into()),
    }
}

fn divide(c: &Call) -> Result<Value> {
    if c.ty.kind == Kind::Double {
        let (a, b) = (c.double(0)?, c.double(1)?);
        return if b == 0.0 { by_zero(c) } else { c.checked_double(a / b) };
    }
    let (a, b) = (c[0].to_decimal(c.cx)?, c[1].to_decimal(c.cx)?);
    a.divided_by(&b, c.site.div_precision_increment).map_or_else(|| by_zero(c), |q| checked(c, q))
}

fn divide_whole(c: &Call) -> Result<Value> {
    match c[0].to_decimal(c.cx)?.divided_by(&c[1].to_decimal(c.cx)?, 0) {
        Some(quotient) => c.checked_integer(Some(quotient.truncate(0).to_i128())),
        None => by_zero(c),
    }
}

fn remainder(c: &Call) -> Result<Value> {
    let remainder = match c.ty.kind {
        Kind::BigInt => {
            let remainder = c[0].to_i128(c.cx)?.checked_rem(c[1].to_i128(c.cx)?);
            remainder.map(|remainder| c.checked_integer(Some(remainder)))
        }
        Kind::Decimal => {
            c[0].to_decimal(c.cx)?.remainder(&c[1].to_decimal(c.cx)?).map(|r| checked(c, r))
        }
        _ => Some(c.double(0)? % c.double(1)?).filter(|r| !r.is_nan()).map(|r| Ok(r.into())),
    };
    remainder.unwrap_or_else(|| by_zero(c))
}

fn by_zero(c: &Call) -> Result<Value> {
    if c.cx.mode.has(SqlMode::ERROR_FOR_DIVISION_BY_ZERO) {
        return c.null_with(Error::new(1365, "Division by 0"));
    }
    Ok(Value::Null)
}

/// Binary strings are combined byte by byte, unless all are hexadecimal literals.
fn bits_type(b: &mut Binding) -> Result<Type> {
    let types = || b.arguments.iter().map(|argument| &argument.ty);
    if types().all(|ty| ty.is_string() && !ty.is_text()) && types().any(|ty| !ty.unsigned) {
        return b.binary(b.characters(0));
    }
    unsigned(b)
}

fn shift_type(b: &mut Binding) -> Result<Type> {
    let ty = b.ty(0);
    if ty.is_string() && !ty.is_text() && !ty.unsigned {
        return Err(Error::unsupported("shifting a binary string"));
    }
    unsigned(b)
}

fn bitwise(c: &Call, combine: fn(u64, u64) -> u64) -> Result<Value> {
    let last = c.count() - 1;
    if !c.ty.is_string() {
        let first = bit_pattern(&c[0], c.cx)?;
        return Ok(combine(first, if last > 0 { bit_pattern(&c[1], c.cx)? } else { 0 }).into());
    }
    c.string(combine_bytes(&c.bytes(0), &c.bytes(last), combine)?)
}

/// Applies a bit operator to two binary strings.
pub(crate) fn combine_bytes(a: &[u8], b: &[u8], combine: fn(u64, u64) -> u64) -> Result<Vec<u8>> {
    if a.len() != b.len() {
        return Err(Error::new(
            3513,
            "Binary operands of bitwise operators must be of equal length",
        ));
    }
    Ok(a.iter().zip(b).map(|(&a, &b)| combine(a.into(), b.into()) as u8).collect())
}

/// The 64 bits of a value as an integer, in two's complement if it is negative.
pub(crate) fn bit_pattern(value: &Value, cx: &Context) -> Result<u64> {
    let is_signed = match value {
        Value::Json(json) => matches!(**json, crate::Json::Double(_)),
        _ => matches!(value, Value::Float(_) | Value::Double(_) | Value::Decimal(_)),
    };
    let high = if is_signed { i64::MAX.into() } else { u64::MAX.into() };
    let integer = value.to_i128(cx)?;
    let limited = integer.clamp(i64::MIN.into(), high);
    if limited != integer && matches!(value, Value::Decimal(_)) {
        cx.warn(Error::truncated("DECIMAL", &value.to_bytes(cx)))?;
    }
    Ok(limited as u64)
}
