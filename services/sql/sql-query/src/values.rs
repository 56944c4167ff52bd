//! The conversions of values that both the binder and the executor apply.

use bytes::Bytes;
use sql_types::{Charset, Coercibility, Collation, Context, Error, Kind, Result, Type, Value};
use sql_types::{convert, recode};

use crate::syntax::tree::Literal;

/// The scale of the type of every variable that holds a decimal.
const SCALE: u8 = 30;

/// Returns what a user variable holds after `value` of type `ty` is assigned to it. `before` is the
/// type that it had, which NULL does not change.
pub fn variable_content(
    value: Value,
    ty: &Type,
    before: Option<&Type>,
    cx: &Context,
) -> Result<(Value, Type)> {
    let ty = variable_type(before.filter(|_| ty.kind == Kind::Null).unwrap_or(ty));
    match convert(value, &ty, cx)? {
        Value::Decimal(decimal) => Ok((decimal.with_all_digits().into(), ty)),
        value => Ok((value, ty)),
    }
}

/// Arithmetic on a variable's decimal shows 30 digits after the point, but a variable or a column
/// gets only those that were computed.
pub(crate) fn without_padding(value: Value, ty: &Type) -> Value {
    match value {
        Value::Decimal(decimal)
            if ty.scale == SCALE && ty.coercibility == Coercibility::Numeric =>
        {
            decimal.with_all_digits().into()
        }
        value => value,
    }
}

pub(crate) fn variable_type(ty: &Type) -> Type {
    let text = |collation| Type { collation, ..Type::new(Kind::MediumText) };
    match ty.kind {
        _ if ty.is_integer() => Type::bigint().with_unsigned(ty.unsigned),
        Kind::Year | Kind::Bit => Type::unsigned_bigint(),
        Kind::Decimal => Type { coercibility: Coercibility::Numeric, ..Type::decimal(65, SCALE) },
        Kind::Float | Kind::Double => {
            Type { coercibility: Coercibility::Numeric, ..Type::double() }
        }
        Kind::Null => text(Collation::Binary),
        _ if ty.is_string() => text(ty.collation),
        _ => text(Collation::DEFAULT),
    }
}

/// Fails with the error `code` if `value` has a character that `charset` lacks.
pub(crate) fn check_charset(
    value: &Value,
    charset: Charset,
    code: u16,
    cx: &Context,
) -> Result<()> {
    let Some(lacking) = value.to_text(cx).chars().find(|&it| !charset.contains(it)) else {
        return Ok(());
    };
    let message = format!(
        "Cannot convert '{lacking}' to {}, which is the character set of another operand; \
         convert that one with CONVERT(... USING utf8mb4)",
        charset.name()
    );
    Err(Error::new(code, message))
}

/// Converts a value, and keeps the bytes of a string. Bytes that are not UTF-8 stay a binary
/// string, which is refused if it is stored as text.
pub(crate) fn convert_keeping_bytes(
    value: Value,
    from: &Type,
    to: &Type,
    cx: &Context,
) -> Result<Value> {
    let value = if from.is_real() && to.is_string() { value.displayed(from, cx) } else { value };
    match recode(value, from, to) {
        Value::Binary(bytes) | Value::Bits(bytes) if to.is_text() => Ok(Value::string(bytes)),
        value => convert(value, to, cx),
    }
}

pub(crate) fn literal_value(literal: &Literal) -> Result<Value> {
    Ok(match literal {
        Literal::Null => Value::Null,
        Literal::Boolean(truth) => Value::from(*truth),
        Literal::Number(digits) => Value::number(digits)?,
        Literal::Text(text) => Value::from(&**text),
        Literal::Bytes(bytes) => Value::Binary(Bytes::copy_from_slice(bytes)),
        Literal::Hex(digits) => Value::hex_literal(digits)?,
        Literal::Bits(digits) => Value::bit_literal(digits)?,
        Literal::Parameter(_) | Literal::Varying(_) => {
            return Err(Error::syntax("a parameter (?) is not a literal"));
        }
    })
}
