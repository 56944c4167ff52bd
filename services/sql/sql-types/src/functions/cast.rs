//! CAST and CONVERT.

use super::call::Call;
use super::portable::Origin;
use super::{Body, Function, define};
use crate::convert::FLOAT_MAX;
use crate::time::parse::full_year;
use crate::types::check_precision;
use crate::value::hex;
use crate::work::each_piece;
use crate::{Charset, Collation, Context, Decimal, Declaration, Error, Kind, Result};
use crate::{Json, SqlMode, Type, Value};
use serde::{Deserialize, Serialize};

/// The target of a CAST.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cast {
    /// SIGNED.
    Signed,
    /// UNSIGNED.
    Unsigned,
    /// DECIMAL with a precision and a scale.
    Decimal(u32, u8),
    /// FLOAT.
    Float,
    /// DOUBLE.
    Double,
    /// CHAR with a length and a character set. This is also `CONVERT(x USING charset)`.
    Char(Option<u32>, Option<Charset>),
    /// BINARY with a length.
    Binary(Option<u32>),
    /// DATE.
    Date,
    /// DATETIME with digits of fraction.
    DateTime(u8),
    /// TIME with digits of fraction.
    Time(u8),
    /// YEAR.
    Year,
    /// JSON.
    Json,
}

impl Function {
    /// The function that casts values of the type `from`.
    pub fn cast(from: &Type, to: Cast, cx: &Context) -> Result<Function> {
        match to {
            _ if !from.is_spatial() => {}
            Cast::Binary(_) | Cast::Char(..) => {}
            Cast::Json => return Err(crate::geometry::no_geojson()),
            _ => return Err(crate::Error::wrong_arguments("cast")),
        }
        let digits = |digits: u8| check_precision("CAST", digits.into(), 6).map(|_| digits);
        let (mut ty, body): (Type, Body) = match to {
            Cast::Signed => (Type::integer(20, false).not_null(), |c| Ok((bits(c)? as i64).into())),
            Cast::Unsigned => (Type::unsigned_bigint().not_null(), |c| Ok(bits(c)?.into())),
            Cast::Decimal(precision, scale) => {
                let (length, scale) = (Some(precision.into()), Some(scale.into()));
                let written = Declaration { kind: Kind::Decimal, length, scale, ..<_>::default() };
                (Type::declare("", written)?.not_null(), decimal)
            }
            Cast::Float => (Type::new(Kind::Float).not_null(), float),
            Cast::Double => (Type::double().not_null(), |c| Ok(c.double(0)?.into())),
            Cast::Binary(None) | Cast::Char(None, Some(Charset::Binary)) => {
                (Type::string(from.characters() * 4, Collation::Binary), |c| c.string(c.encoded(0)))
            }
            Cast::Binary(Some(length)) | Cast::Char(Some(length), Some(Charset::Binary)) => {
                (Type::string(length.into(), Collation::Binary), padded_binary)
            }
            Cast::Char(length, charset) => {
                let collation = charset.map_or(cx.collation, Charset::default_collation);
                match length {
                    Some(length) => (Type::string(length.into(), collation), shortened_text),
                    None => (Type::string(from.characters(), collation), text),
                }
            }
            Cast::Date => (Type::new(Kind::Date), |c| {
                Ok(c.cast_date()?.map(|date| Value::Date(date.midnight())).into())
            }),
            Cast::DateTime(count) => (Type::datetime(digits(count)?), |c| {
                let time = c.cast_date()?;
                Ok(time.and_then(|t| t.round(c.ty.scale, c.cx.mode)).map(Value::DateTime).into())
            }),
            Cast::Time(count) => (Type::time(digits(count)?), |c| {
                let time = c[0].to_time(c.cx)?;
                Ok(time.map(|t| Value::Time(t.round(c.ty.scale, c.cx.mode).clamped())).into())
            }),
            Cast::Year => (Type { zerofill: false, ..Type::new(Kind::Year) }, year),
            Cast::Json => (Type::json(), json),
        };
        let name = if to == Cast::Json { "cast_as_json" } else { "cast" };
        let definition = define("", (1, 1), super::call::integer, body);
        let function =
            Function::bind(name, &definition, Origin::Cast(to), &[from.clone().into()], cx)?;
        ty.nullable |= from.nullable;
        Ok(Function { ty: ty.computed(), ..function })
    }

    /// The same cast as `JSON_VALUE … RETURNING` does it: what does not fit becomes NULL.
    pub fn returning(self) -> Function {
        Function { ty: self.ty.with_nullable(true), null_on_error: true, ..self }
    }
}

pub(super) fn or_null(c: &Call) -> Result<Value> {
    if matches!(&c[0], Value::Json(json) if !is_returned_as(json, c.ty)) {
        return Ok(Value::Null);
    }
    let mut cx = c.cx.quiet();
    cx.mode.0 |= SqlMode::TIME_TRUNCATE_FRACTIONAL.0;
    (cx.strict, cx.max_allowed_packet) = (true, c.cx.max_allowed_packet);
    let result = match (c.site.body)(&Call { cx: &cx, ..*c }) {
        Err(error) if error.is_interruption() => return Err(error),
        result => result.unwrap_or_default(),
    };
    let is_whole = c.ty.is_integer() || c.ty.kind == Kind::Year;
    let has_wrapped = is_whole && result.to_i128(&cx) != c[0].to_i128(&cx);
    Ok(if has_wrapped { Value::Null } else { result })
}

/// JSON_VALUE accepts fewer forms than CAST.
fn is_returned_as(json: &Json, ty: &Type) -> bool {
    let Json::String(text) = json else {
        return !ty.is_temporal()
            || matches!(json, Json::Date(_) | Json::DateTime(_) | Json::Time(_));
    };
    let whole = text.rsplit_once('.').map_or(&**text, |it| it.0);
    let has_time =
        text.trim().contains(' ') || whole.bytes().all(|it| it.is_ascii_digit() || it == b'T');
    match ty.kind {
        Kind::DateTime => has_time,
        Kind::Time => text.contains(':') && !text.contains('T') || has_time && text.len() >= 12,
        Kind::Date | Kind::Decimal | Kind::Json => true,
        _ => !text.ends_with(' '),
    }
}

fn bits(c: &Call) -> Result<u64> {
    match &c[0] {
        Value::Decimal(decimal) if c.ty.unsigned && !decimal.is_negative() => c[0].to_u64(c.cx),
        value => super::bit_pattern(value, c.cx),
    }
}

fn decimal(c: &Call) -> Result<Value> {
    let rounded = c[0].to_decimal(c.cx)?.round(c.ty.scale.into());
    if rounded.integer_digits() <= c.ty.whole_digits() {
        return Ok(rounded.into());
    }
    c.cx.warn(Error::new(1264, "Out of range value for column 'cast' at row 1"))?;
    let largest = Decimal::largest(c.ty.length, c.ty.scale);
    Ok(if rounded.is_negative() { largest.negated() } else { largest }.into())
}

fn float(c: &Call) -> Result<Value> {
    let double = c.double(0)?;
    if double.abs() > FLOAT_MAX {
        Err(c.overflow("DOUBLE"))
    } else {
        Ok(Value::Float(double as f32))
    }
}

fn padded_binary(c: &Call) -> Result<Value> {
    let (bytes, length) = (c.encoded(0), c.ty.length as usize);
    if bytes.len() > length {
        c.cx.warn(Error::truncated(&format!("BINARY({length})"), &bytes))?;
    }
    c.bounded(length, |out| {
        out.extend_from_slice(&bytes[..bytes.len().min(length)]);
        out.resize(length, 0);
        Ok(())
    })
}

fn text(c: &Call) -> Result<Value> {
    let charset = c.ty.charset();
    let bytes = c[0].to_string_of(&c.site.types[0], c.cx);
    if !matches!(c[0], Value::Binary(_) | Value::Bits(_)) {
        let mut text = Vec::with_capacity(bytes.len());
        each_piece(&bytes, 4, |piece| text.extend_from_slice(&charset.restrict(piece)))?;
        return c.string(text);
    }
    let (mut text, mut is_valid) = (Vec::with_capacity(bytes.len()), true);
    let mut add = |piece: &[u8]| {
        let decoded = charset.decode(piece);
        is_valid &=
            str::from_utf8(&decoded).is_ok_and(|it| it.chars().all(|c| charset.contains(c)));
        text.extend_from_slice(&decoded);
    };
    if charset.hides_ascii() {
        // Only a scan from the beginning finds where characters end.
        let mut rest = &bytes[..];
        while let Some(character) = rest.split_off(..charset.step(rest)) {
            crate::work::spend(16)?;
            add(character);
        }
    } else {
        each_piece(&bytes, 8, add)?;
    }
    if is_valid {
        return c.string(text);
    }
    let start = hex(&bytes[..bytes.len().min(3)]).to_uppercase();
    c.null_with(Error::new(1300, format!("Invalid {} character string: '{start}'", charset.name())))
}

fn shortened_text(c: &Call) -> Result<Value> {
    let whole = text(c)?;
    let Some(bytes) = whole.as_bytes() else { return Ok(whole) };
    let end = c.ty.collation.offset(bytes, c.ty.length as usize);
    if end < bytes.len() {
        c.cx.warn(Error::truncated(&format!("CHAR({})", c.ty.length), bytes))?;
    }
    c.string(if end < bytes.len() { bytes[..end].to_vec().into() } else { bytes.clone() })
}

fn year(c: &Call) -> Result<Value> {
    if c.site.types[0].is_temporal() {
        return Ok(c[0].to_datetime(c.cx)?.map(|date| u64::from(date.year)).into());
    }
    let is_string = matches!(c[0], Value::Text(_) | Value::Binary(_));
    let is_number = !is_string || !crate::number::scan(&c.bytes(0)).is_empty();
    match c[0].to_i128(c.cx)? {
        0 if !is_string => Ok(Value::UInt(0)),
        year @ 0..100 if is_number => Ok(Value::UInt(full_year(year) as u64)),
        year @ 1901..=2155 => Ok(Value::UInt(year as u64)),
        _ => c.null_with(Error::truncated("YEAR", &c.bytes(0))),
    }
}

fn json(c: &Call) -> Result<Value> {
    match c[0] {
        Value::Text(_) | Value::Json(_) => c.document(0).map(Value::Json),
        _ => Ok(c.json(0)?.into()),
    }
}
