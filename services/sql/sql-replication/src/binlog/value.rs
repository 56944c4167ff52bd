//! A value in a row image. Its bytes depend only on the type of its column.

use super::{Decoded, ReadExt, WriteExt, decimal, json};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use sql_types::{Collation, DateTime, Error, Kind, Time, Type, Value};
use std::sync::Arc;

pub const JSON: u8 = 245;
pub const BLOB: u8 = 252;
pub const STRING: u8 = 254;
pub const GEOMETRY: u8 = 255;
const DATETIME_BIAS: u64 = 1 << 39;

/// How a table map describes a column: the number of its type, and that type's parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Format {
    pub code: u8,
    /// Only the first [`Format::parameter_count`] are used, and the others are 0.
    pub parameters: [u8; 2],
}

impl Format {
    pub fn of(ty: &Type) -> Format {
        let [low, high, ..] = ty.max_bytes().to_le_bytes();
        let (code, parameters) = match ty.kind {
            _ if ty.is_spatial() => (GEOMETRY, [4, 0]),
            Kind::TinyInt => (1, [0, 0]),
            Kind::SmallInt => (2, [0, 0]),
            Kind::Int => (3, [0, 0]),
            Kind::Float => (4, [4, 0]),
            Kind::Double => (5, [8, 0]),
            Kind::Null => (6, [0, 0]),
            Kind::BigInt => (8, [0, 0]),
            Kind::MediumInt => (9, [0, 0]),
            Kind::Date => (10, [0, 0]),
            Kind::Year => (13, [0, 0]),
            Kind::VarChar => (15, [low, high]),
            Kind::Bit => (16, [(ty.length % 8) as u8, (ty.length / 8) as u8]),
            Kind::Timestamp => (17, [ty.scale, 0]),
            Kind::DateTime => (18, [ty.scale, 0]),
            Kind::Time => (19, [ty.scale, 0]),
            Kind::Json => (JSON, [4, 0]),
            Kind::Decimal => (246, [ty.length as u8, ty.scale]),
            Kind::TinyText | Kind::Text | Kind::MediumText | Kind::LongText => {
                (BLOB, [prefix_bytes(ty) as u8, 0])
            }
            // The upper two bits of the length hide in the number of the real type.
            Kind::Char => (STRING, [STRING ^ (high << 4), low]),
            Kind::Enum => (STRING, [247, label_bytes(ty) as u8]),
            Kind::Set => (STRING, [248, label_bytes(ty) as u8]),
        };
        Format { code, parameters }
    }

    pub fn parameter_count(code: u8) -> usize {
        match code {
            15 | 16 | 246..=248 | 253 | STRING => 2,
            4 | 5 | 17..=19 | 242 | 245 | 249..=BLOB | GEOMETRY => 1,
            _ => 0,
        }
    }
}

/// Writes a value that is not NULL, as it is stored in a column of this type.
pub fn write(value: &Value, ty: &Type, out: &mut Writer) -> sql_types::Result<()> {
    let size = ty.max_bytes() as usize;
    match (ty.kind, value) {
        (Kind::Year, Value::UInt(year)) => out.u8(year.saturating_sub(1900) as u8),
        (_, Value::Int(number)) if ty.is_integer() => out.little(*number as u64, size),
        (_, Value::UInt(number)) if ty.is_integer() => out.little(*number, size),
        (Kind::Float, Value::Float(number)) => out.u32(number.to_bits()),
        (Kind::Double, Value::Double(number)) => out.u64(number.to_bits()),
        (Kind::Decimal, Value::Decimal(number)) => {
            decimal::write(number, ty.length as usize, ty.scale.into(), out);
        }
        (Kind::Bit, Value::Bits(bits)) => {
            out.big(bits.iter().fold(0, |sum, it| sum << 8 | u64::from(*it)), size)
        }
        (Kind::Enum | Kind::Set, Value::Enum(number, _)) => out.little(*number, label_bytes(ty)),
        (Kind::Date, Value::Date(DateTime { year, month, day, .. })) => {
            out.little(u64::from(*year) << 9 | u64::from(*month) << 5 | u64::from(*day), 3);
        }
        (Kind::DateTime, Value::DateTime(time)) => {
            out.big(DATETIME_BIAS + pack_datetime(time), 5);
            out.big(u64::from(time.micros) / fraction_unit(ty), size - 5);
        }
        (Kind::Timestamp, Value::Timestamp(time)) => {
            out.big(if time.is_zero() { 0 } else { time.unix_micros() as u64 / 1_000_000 }, 4);
            out.big(u64::from(time.micros) / fraction_unit(ty), size - 4);
        }
        (Kind::Time, Value::Time(time)) => {
            let (clock, micros) = pack_clock(time);
            let magnitude = ((clock << (8 * (size - 3))) | (micros / fraction_unit(ty))) as i64;
            out.big(((1 << (8 * size - 1)) + time.micros.signum() * magnitude) as u64, size);
        }
        (Kind::Json, Value::Json(document)) => out.bytes(&json::encode(document)),
        (_, Value::Text(bytes) | Value::Binary(bytes)) if ty.is_string() => {
            let bytes = ty.collation.charset().encode(bytes);
            let padding = if ty.collation == Collation::Binary { 0 } else { b' ' };
            let is_padding = |byte: &&u8| ty.kind == Kind::Char && **byte == padding;
            let length = bytes.len() - bytes.iter().rev().take_while(is_padding).count();
            out.little(length as u64, prefix_bytes(ty));
            out.raw(&bytes[..length]);
        }
        _ => return Err(Error::internal(format!("a {} column holds {value:?}", ty.name()))),
    }
    Ok(())
}

/// Reads a value that is not NULL.
pub fn read(input: &mut Reader, ty: &Type) -> Decoded<Value> {
    let (size, digits) = (ty.max_bytes() as usize, ty.scale);
    let finite =
        |is_finite: bool, value| is_finite.then_some(value).ok_or(DecodeError::Invalid("float"));
    Ok(match ty.kind {
        Kind::Null => Value::Null,
        Kind::TinyInt | Kind::SmallInt | Kind::MediumInt | Kind::Int | Kind::BigInt => {
            let (number, unused) = (input.little(size)?, 64 - 8 * size);
            match ty.unsigned {
                true => Value::UInt(number),
                false => Value::Int((number << unused) as i64 >> unused),
            }
        }
        Kind::Year => {
            Value::UInt(Some(input.little(1)?).filter(|it| *it > 0).map_or(0, |it| it + 1900))
        }
        Kind::Float => {
            let number = f32::from_bits(input.u32()?);
            finite(number.is_finite(), Value::Float(number))?
        }
        Kind::Double => {
            let number = f64::from_bits(input.u64()?);
            finite(number.is_finite(), Value::Double(number))?
        }
        Kind::Decimal => Value::Decimal(decimal::read(input, ty.length as usize, ty.scale.into())?),
        Kind::Bit => Value::Bits(input.raw(size)?),
        Kind::Enum | Kind::Set => labelled(input.little(label_bytes(ty))?, ty)?,
        Kind::Date => {
            let packed = input.little(3)?;
            let days = ((packed >> 9) * 13 + (packed >> 5 & 15)) << 5 | packed & 31;
            Value::Date(unpack_datetime(days << 17, 0, 0)?)
        }
        Kind::DateTime => {
            let packed = input.big(5)?.wrapping_sub(DATETIME_BIAS);
            Value::DateTime(unpack_datetime(
                packed,
                input.big(size - 5)? * fraction_unit(ty),
                digits,
            )?)
        }
        Kind::Timestamp => {
            let micros = input.big(4)? * 1_000_000 + input.big(size - 4)? * fraction_unit(ty);
            let time = (micros > 0).then(|| DateTime::from_unix_micros(micros as i64));
            Value::Timestamp(DateTime { digits, ..time.unwrap_or_default() })
        }
        Kind::Time => {
            let signed = input.big(size)? as i64 - (1 << (8 * size - 1));
            let (magnitude, bits) = (signed.unsigned_abs(), 8 * (size - 3));
            let micros =
                unpack_clock(magnitude >> bits, magnitude % (1 << bits) * fraction_unit(ty))?;
            Value::Time(Time { micros: signed.signum() * micros, digits })
        }
        Kind::Json => Value::Json(Arc::new(json::decode(input.bytes()?)?)),
        Kind::Char
        | Kind::VarChar
        | Kind::TinyText
        | Kind::Text
        | Kind::MediumText
        | Kind::LongText => string(input.prefixed(prefix_bytes(ty))?, ty)?,
    })
}

/// A date with its time of day, without the fraction.
pub fn pack_datetime(time: &DateTime) -> u64 {
    let [month, day, hour, minute, second] =
        [time.month, time.day, time.hour, time.minute, time.second].map(u64::from);
    (u64::from(time.year) * 13 + month) << 22 | day << 17 | hour << 12 | minute << 6 | second
}

pub fn unpack_datetime(packed: u64, micros: u64, digits: u8) -> Decoded<DateTime> {
    let field = |shift: u32, bits: u32| (packed >> shift & ((1 << bits) - 1)) as u8;
    let (year, month) = ((packed >> 22) / 13, ((packed >> 22) % 13) as u8);
    let (day, hour, minute, second) = (field(17, 5), field(12, 5), field(6, 6), field(0, 6));
    if year > 9999 || hour > 23 || minute > 59 || second > 59 || micros > 999_999 {
        return Err(DecodeError::Invalid("date"));
    }
    Ok(DateTime {
        year: year as u16,
        month,
        day,
        hour,
        minute,
        second,
        micros: micros as u32,
        digits,
    })
}

/// The magnitude of a time: its hours, minutes and seconds, and its microseconds.
pub fn pack_clock(time: &Time) -> (u64, u64) {
    let (hours, minutes, seconds, micros) = time.parts();
    (u64::from(hours) << 12 | u64::from(minutes) << 6 | u64::from(seconds), micros.into())
}

/// The inverse of [`pack_clock`], in microseconds.
pub fn unpack_clock(clock: u64, micros: u64) -> Decoded<i64> {
    let (hours, minutes, seconds) = (clock >> 12, clock >> 6 & 63, clock & 63);
    if hours > 838 || minutes > 59 || seconds > 59 || micros > 999_999 {
        return Err(DecodeError::Invalid("time"));
    }
    Ok(((hours * 3600 + minutes * 60 + seconds) * 1_000_000 + micros) as i64)
}

fn string(bytes: Bytes, ty: &Type) -> Decoded<Value> {
    if ty.collation == Collation::Binary {
        let padding = if ty.kind == Kind::Char { ty.length as usize } else { 0 };
        return Ok(Value::Binary(match padding.checked_sub(bytes.len()) {
            Some(missing @ 1..) => [&bytes[..], &vec![0; missing]].concat().into(),
            _ => bytes,
        }));
    }
    let text = match ty.collation.charset().decode(&bytes) {
        std::borrow::Cow::Borrowed(same) => bytes.slice_ref(same),
        std::borrow::Cow::Owned(converted) => converted.into(),
    };
    str::from_utf8(&text).map_err(|_| DecodeError::Invalid("text for its character set"))?;
    Ok(Value::Text(text))
}

fn labelled(number: u64, ty: &Type) -> Decoded<Value> {
    let labels = ty.labels.as_deref().map_or(&[][..], Vec::as_slice);
    let (text, is_valid) = if ty.kind == Kind::Enum {
        let label = labels.get((number as usize).wrapping_sub(1));
        (label.cloned().unwrap_or_default(), number == 0 || label.is_some())
    } else {
        (ty.members(number), number.checked_shr(labels.len() as u32).unwrap_or(0) == 0)
    };
    is_valid.then(|| Value::Enum(number, text.into())).ok_or(DecodeError::Invalid("ENUM or SET"))
}

/// The microseconds that the last stored digit of a fraction stands for. Digits come in pairs.
fn fraction_unit(ty: &Type) -> u64 {
    100u64.pow(3 - u32::from(ty.scale).div_ceil(2))
}

fn prefix_bytes(ty: &Type) -> usize {
    match ty.kind {
        Kind::LongText => 4,
        Kind::MediumText => 3,
        _ => 1 + usize::from(ty.max_bytes() > 255),
    }
}

fn label_bytes(ty: &Type) -> usize {
    match (ty.kind, ty.labels.as_ref().map_or(0, |labels| labels.len())) {
        (Kind::Enum, count) => 1 + usize::from(count > 255),
        (_, 33..) => 8,
        (_, count) => count.div_ceil(8),
    }
}
