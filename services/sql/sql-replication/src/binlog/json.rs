//! MySQL's binary JSON. A container has a count, a size, a table of its keys and a table of its
//! values; small scalars lie in that table, and everything else behind it.

use super::value::{pack_clock, pack_datetime, unpack_clock, unpack_datetime};
use super::{Decoded, ReadExt, WriteExt, decimal};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use sql_types::{DateTime, Json, Time};

const LITERAL: u8 = 4;
const INT16: u8 = 5;
const UINT16: u8 = 6;
const INT32: u8 = 7;
const UINT32: u8 = 8;
const INT64: u8 = 9;
const UINT64: u8 = 10;
const DOUBLE: u8 = 11;
const STRING: u8 = 12;
const OPAQUE: u8 = 15;
/// As in MySQL.
const DEPTH_MAX: usize = 100;
const INVALID: DecodeError = DecodeError::Invalid("JSON");

pub fn encode(json: &Json) -> Vec<u8> {
    let (kind, bytes) = encode_value(json);
    [&[kind], &bytes[..]].concat()
}

pub fn decode(bytes: Bytes) -> Decoded<Json> {
    let Some(kind) = bytes.first() else { return Ok(Json::Null) };
    Decoder { budget: bytes.len() }.value(*kind, bytes.slice(1..), 0)
}

fn encode_value(json: &Json) -> (u8, Bytes) {
    let little = |kind, value: u64, bytes| (kind, value.to_le_bytes()[..bytes].to_vec().into());
    let with_length = |kind, prefix: &[u8], bytes: &[u8]| {
        let mut out = Writer::new();
        out.raw(prefix);
        out.blob(bytes);
        (kind, out.finish())
    };
    let packed = |kind, value: i64| with_length(OPAQUE, &[kind], &value.to_le_bytes());
    let datetime = |it: &DateTime| (pack_datetime(it) << 24 | u64::from(it.micros)) as i64;
    match json {
        Json::Null => little(LITERAL, 0, 1),
        Json::Bool(value) => little(LITERAL, if *value { 1 } else { 2 }, 1),
        Json::Int(value) if i16::try_from(*value).is_ok() => little(INT16, *value as u64, 2),
        Json::Int(value) if i32::try_from(*value).is_ok() => little(INT32, *value as u64, 4),
        Json::Int(value) => little(INT64, *value as u64, 8),
        Json::UInt(value) if u16::try_from(*value).is_ok() => little(UINT16, *value, 2),
        Json::UInt(value) if u32::try_from(*value).is_ok() => little(UINT32, *value, 4),
        Json::UInt(value) => little(UINT64, *value, 8),
        Json::Double(value) => little(DOUBLE, value.to_bits(), 8),
        Json::String(text) => with_length(STRING, &[], text.as_bytes()),
        Json::Opaque(kind, bytes) => with_length(OPAQUE, &[*kind], bytes),
        Json::Date(date) => packed(10, datetime(date)),
        Json::DateTime(time) => packed(12, datetime(time)),
        Json::Time(time) => {
            let (clock, micros) = pack_clock(time);
            packed(11, time.micros.signum() * (clock << 24 | micros) as i64)
        }
        Json::Decimal(number) => {
            let precision = number.to_string().bytes().filter(u8::is_ascii_digit).count();
            let mut out = Writer::new();
            out.raw(&[precision as u8, number.scale()]);
            decimal::write(number, precision, number.scale().into(), &mut out);
            with_length(OPAQUE, &[246], out.buffer())
        }
        Json::Array(items) => container(2, &[], items.iter().map(encode_value).collect()),
        Json::Object(members) => {
            let keys: Vec<&str> = members.iter().map(|(key, _)| key.as_str()).collect();
            container(0, &keys, members.iter().map(|(_, value)| encode_value(value)).collect())
        }
    }
}

/// `small_kind` has offsets of two bytes, and the next kind has four.
fn container(small_kind: u8, keys: &[&str], values: Vec<(u8, Bytes)>) -> (u8, Bytes) {
    let tables = |width: usize| 2 * width + keys.len() * (width + 2) + values.len() * (width + 1);
    let outside = |width| values.iter().filter(move |(kind, _)| !is_inline(*kind, width));
    let size = |width| {
        let key_bytes: usize = keys.iter().map(|key| key.len()).sum();
        tables(width) + key_bytes + outside(width).map(|(_, bytes)| bytes.len()).sum::<usize>()
    };
    let (kind, width) = if size(2) <= 0xffff { (small_kind, 2) } else { (small_kind + 1, 4) };
    let (mut out, mut offset) = (Writer::with_capacity(size(width)), tables(width));
    out.little(values.len() as u64, width);
    out.little(size(width) as u64, width);
    for key in keys {
        out.little(offset as u64, width);
        out.u16(key.len() as u16);
        offset += key.len();
    }
    for (kind, bytes) in &values {
        out.u8(*kind);
        if is_inline(*kind, width) {
            out.raw(bytes);
            out.little(0, width - bytes.len());
        } else {
            out.little(offset as u64, width);
            offset += bytes.len();
        }
    }
    keys.iter().for_each(|key| out.raw(key.as_bytes()));
    outside(width).for_each(|(_, bytes)| out.raw(bytes));
    (kind, out.finish())
}

fn is_inline(kind: u8, width: usize) -> bool {
    matches!(kind, LITERAL | INT16 | UINT16) || (width == 4 && matches!(kind, INT32 | UINT32))
}

struct Decoder {
    /// Offsets could name the same bytes many times, so the result is bounded by the input's size.
    budget: usize,
}

impl Decoder {
    fn value(&mut self, kind: u8, bytes: Bytes, depth: usize) -> Decoded<Json> {
        self.spend(1)?;
        let mut input = Reader::new(bytes.clone());
        Ok(match kind {
            0..=3 if depth < DEPTH_MAX => self.container(kind, bytes, depth + 1)?,
            LITERAL => match input.u8()? {
                0 => Json::Null,
                literal @ (1 | 2) => Json::Bool(literal == 1),
                _ => return Err(INVALID),
            },
            INT16 => Json::Int((input.u16()? as i16).into()),
            INT32 => Json::Int((input.u32()? as i32).into()),
            INT64 => Json::Int(input.i64()?),
            UINT16 => Json::UInt(input.little(2)?),
            UINT32 => Json::UInt(input.little(4)?),
            UINT64 => Json::UInt(input.u64()?),
            DOUBLE => Some(f64::from_bits(input.u64()?))
                .filter(|double| double.is_finite())
                .map(Json::Double)
                .ok_or(INVALID)?,
            STRING => Json::String(self.string(input.blob()?)?),
            OPAQUE => self.opaque(input.u8()?, input.blob()?)?,
            _ => return Err(INVALID),
        })
    }

    fn container(&mut self, kind: u8, bytes: Bytes, depth: usize) -> Decoded<Json> {
        let (width, is_object) = (if kind & 1 == 0 { 2 } else { 4 }, kind < 2);
        let from = |offset: u64| {
            (offset <= bytes.len() as u64).then(|| bytes.slice(offset as usize..)).ok_or(INVALID)
        };
        let mut input = Reader::new(bytes.clone());
        let (count, _size) = (input.little(width)?, input.little(width)?);
        let (mut keys, mut values) = (Vec::new(), Vec::new());
        for _ in 0..if is_object { count } else { 0 } {
            let key = Reader::new(from(input.little(width)?)?).raw(input.u16()?.into())?;
            self.spend(1)?;
            keys.push(self.string(key)?);
        }
        for _ in 0..count {
            let kind = input.u8()?;
            let value = match is_inline(kind, width) {
                true => input.raw(width)?,
                false => from(input.little(width)?)?,
            };
            values.push(self.value(kind, value, depth)?);
        }
        Ok(match is_object {
            true => Json::object(keys.into_iter().zip(values).collect()),
            false => Json::Array(values),
        })
    }

    fn opaque(&mut self, kind: u8, bytes: Bytes) -> Decoded<Json> {
        self.spend(bytes.len())?;
        let mut input = Reader::new(bytes);
        Ok(match kind {
            7 | 10 | 12 => {
                let (packed, digits) = (input.u64()?, if kind == 10 { 0 } else { 6 });
                let time = unpack_datetime(packed >> 24, packed & 0xff_ffff, digits)?;
                if kind == 10 { Json::Date(time) } else { Json::DateTime(time) }
            }
            11 => {
                let packed = input.i64()?;
                let micros =
                    unpack_clock(packed.unsigned_abs() >> 24, packed.unsigned_abs() & 0xff_ffff)?;
                Json::Time(Time { micros: packed.signum() * micros, digits: 6 })
            }
            246 => {
                let (precision, scale) = (input.u8()?.into(), input.u8()?.into());
                Json::Decimal(decimal::read(&mut input, precision, scale)?)
            }
            _ => Json::Opaque(kind, input.rest().to_vec()),
        })
    }

    fn string(&mut self, bytes: Bytes) -> Decoded<String> {
        self.spend(bytes.len())?;
        String::from_utf8(bytes.to_vec()).map_err(|_| INVALID)
    }

    fn spend(&mut self, bytes: usize) -> Decoded<()> {
        self.budget = self.budget.checked_sub(bytes).ok_or(INVALID)?;
        Ok(())
    }
}
