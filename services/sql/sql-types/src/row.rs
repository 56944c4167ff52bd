//! The stored form of rows.
//!
//! A row is a format byte followed by pairs of a column id and a tagged value. A reader skips the
//! ids that it does not know and keeps its defaults for those that are absent, so adding or
//! dropping a column rewrites nothing.

use crate::decimal::Small;
use crate::json::DEPTH_MAX;
use crate::value::{from_digits, hex};
use crate::{DateTime, Decimal, Error, Json, Result, Time, Value};
use bytes::Bytes;
use num_bigint::BigInt;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const FORMAT: u8 = 1;

mod tag {
    pub const NULL: u8 = 0;
    pub const INT: u8 = 1;
    pub const UINT: u8 = 2;
    pub const FLOAT: u8 = 3;
    pub const DOUBLE: u8 = 4;
    pub const DECIMAL: u8 = 5;
    pub const BIG_DECIMAL: u8 = 6;
    pub const TEXT: u8 = 7;
    pub const BINARY: u8 = 8;
    pub const BITS: u8 = 9;
    pub const ENUM: u8 = 10;
    pub const DATE: u8 = 11;
    pub const DATETIME: u8 = 12;
    pub const TIMESTAMP: u8 = 13;
    pub const TIME: u8 = 14;
    /// Followed by a length, so that a document can be skipped without being read.
    pub const JSON: u8 = 15;
    // These occur only inside a document.
    pub const FALSE: u8 = 16;
    pub const TRUE: u8 = 17;
    pub const ARRAY: u8 = 18;
    pub const OBJECT: u8 = 19;
    pub const OPAQUE: u8 = 20;
}

/// Encodes the values of a row with the ids of their columns.
pub fn encode<'a>(columns: impl IntoIterator<Item = (u32, &'a Value)>) -> Vec<u8> {
    let mut out = Vec::with_capacity(128);
    encode_into(columns, &mut out);
    out
}

/// The same at the end of a buffer.
pub fn encode_into<'a>(columns: impl IntoIterator<Item = (u32, &'a Value)>, out: &mut Vec<u8>) {
    out.push(FORMAT);
    for (id, value) in columns {
        put_number(id.into(), out);
        put_value(value, out);
    }
}

/// Decodes the `wanted` columns, whose ids ascend, each into its slot of `out`. Other slots keep
/// their values. It stops when it has found all of them, and returns whether it has.
pub fn decode_listed(bytes: &Bytes, wanted: &[(u32, usize)], out: &mut [Value]) -> Result<bool> {
    let mut reader = Reader::new(bytes);
    reader.listed(wanted, out).ok_or_else(|| reader.damaged())
}

/// Appends values without ids or a format byte, for temporary files.
pub fn encode_values(values: &[Value], out: &mut Vec<u8>) {
    values.iter().for_each(|value| put_value(value, out));
}

/// The inverse of [`encode_values`].
pub fn decode_values(bytes: &Bytes) -> Result<Vec<Value>> {
    let mut reader = Reader::new(bytes);
    let mut values = Vec::new();
    while reader.at < bytes.len() {
        values.push(reader.value().ok_or_else(|| reader.damaged())?);
    }
    Ok(values)
}

fn put_value(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.push(tag::NULL),
        Value::Int(integer) => put_tagged(&[tag::INT], zigzag(*integer), out),
        Value::UInt(integer) => put_tagged(&[tag::UINT], *integer, out),
        // With the bytes swapped, the zeros at the end of a round number take no room.
        Value::Float(float) => put_tagged(&[tag::FLOAT], float.to_bits().swap_bytes().into(), out),
        Value::Double(double) => put_tagged(&[tag::DOUBLE], double.to_bits().swap_bytes(), out),
        Value::Decimal(decimal) => match decimal.parts() {
            (Ok(small), scale) => {
                put_tagged(&[tag::DECIMAL, scale, decimal.scale()], zigzag(small), out);
            }
            (Err(big), scale) => {
                let bytes = big.to_signed_bytes_le();
                put_bytes(&[tag::BIG_DECIMAL, scale, decimal.scale()], &bytes, out);
            }
        },
        Value::Text(bytes) => put_bytes(&[tag::TEXT], bytes, out),
        Value::Binary(bytes) => put_bytes(&[tag::BINARY], bytes, out),
        Value::Bits(bytes) => put_bytes(&[tag::BITS], bytes, out),
        Value::Enum(index, text) => {
            put_tagged(&[tag::ENUM], *index, out);
            put_bytes(&[], text, out);
        }
        Value::Date(date) => put_tagged(&[tag::DATE], date.packed() / DAY, out),
        Value::DateTime(time) => put_tagged(&[tag::DATETIME, time.digits], time.packed(), out),
        Value::Timestamp(time) => put_tagged(&[tag::TIMESTAMP, time.digits], time.packed(), out),
        Value::Time(time) => put_tagged(&[tag::TIME, time.digits], zigzag(time.micros), out),
        Value::Json(json) => {
            let mut document = Vec::new();
            put_json(json, &mut document);
            put_bytes(&[tag::JSON], &document, out);
        }
    }
}

const DAY: u64 = crate::time::DAY as u64;

fn put_json(json: &Json, out: &mut Vec<u8>) {
    match json {
        Json::Bool(truth) => out.push(if *truth { tag::TRUE } else { tag::FALSE }),
        Json::String(text) => put_bytes(&[tag::TEXT], text.as_bytes(), out),
        Json::Opaque(code, bytes) => put_bytes(&[tag::OPAQUE, *code], bytes, out),
        Json::Array(items) => {
            put_tagged(&[tag::ARRAY], items.len() as u64, out);
            items.iter().for_each(|item| put_json(item, out));
        }
        Json::Object(members) => {
            put_tagged(&[tag::OBJECT], members.len() as u64, out);
            for (name, member) in members {
                put_bytes(&[], name.as_bytes(), out);
                put_json(member, out);
            }
        }
        _ => put_value(&json.to_scalar().unwrap_or_default(), out),
    }
}

fn put_bytes(head: &[u8], bytes: &[u8], out: &mut Vec<u8>) {
    put_tagged(head, bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

fn put_tagged(head: &[u8], number: u64, out: &mut Vec<u8>) {
    out.extend_from_slice(head);
    put_number(number, out);
}

fn put_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn zigzag(integer: i64) -> u64 {
    (integer << 1 ^ integer >> 63) as u64
}

struct Reader<'a> {
    owner: &'a Bytes,
    bytes: &'a [u8],
    at: usize,
}

impl Reader<'_> {
    fn new(owner: &Bytes) -> Reader<'_> {
        Reader { owner, bytes: owner, at: 0 }
    }

    fn listed(&mut self, wanted: &[(u32, usize)], out: &mut [Value]) -> Option<bool> {
        self.byte().filter(|format| *format == FORMAT)?;
        let mut found = 0;
        while let Some(&(next, slot)) = wanted.get(found).filter(|_| self.at < self.bytes.len()) {
            // The ids rise, unless a column has been moved.
            let slot = match self.number()? as u32 {
                id if id == next => Some(slot),
                id if id < next && (found == 0 || id > wanted[found - 1].0) => None,
                id => wanted.binary_search_by_key(&id, |it| it.0).ok().map(|at| wanted[at].1),
            };
            match slot {
                Some(slot) => self.read_into(out.get_mut(slot)?)?,
                None => self.skip()?,
            }
            found += usize::from(slot.is_some());
        }
        Some(found == wanted.len())
    }

    /// Reads the most common values without a call.
    #[inline]
    fn read_into(&mut self, slot: &mut Value) -> Option<()> {
        match self.byte()? {
            tag::INT => *slot = Value::Int(self.signed()?),
            tag::DECIMAL => {
                let (places, shown) = (self.byte()?, self.byte()?);
                *slot = Value::Decimal(Small { mantissa: self.signed()?, places }.showing(shown));
            }
            tag::TEXT => *slot = Value::Text(self.string()?),
            tag::DATE => *slot = Value::Date(DateTime::unpack_days(self.number()?)),
            _ => {
                self.at -= 1;
                *slot = self.value()?;
            }
        }
        Some(())
    }

    fn value(&mut self) -> Option<Value> {
        Some(match self.byte()? {
            tag::NULL => Value::Null,
            tag::INT => Value::Int(self.signed()?),
            tag::UINT => Value::UInt(self.number()?),
            tag::FLOAT => Value::Float(f32::from_bits((self.number()? as u32).swap_bytes())),
            tag::DOUBLE => Value::Double(f64::from_bits(self.number()?.swap_bytes())),
            kind @ (tag::DECIMAL | tag::BIG_DECIMAL) => {
                let (scale, shown) = (self.byte()?, self.byte()?);
                let decimal = match kind {
                    tag::DECIMAL => Decimal::new(self.signed()?.into(), scale),
                    _ => Decimal::from_big(BigInt::from_signed_bytes_le(&self.string()?), scale),
                };
                decimal.showing(shown).into()
            }
            tag::TEXT => Value::Text(self.string()?),
            tag::BINARY => Value::Binary(self.string()?),
            tag::BITS => Value::Bits(self.string()?),
            tag::ENUM => Value::Enum(self.number()?, self.string()?),
            tag::DATE => Value::Date(DateTime::unpack(self.number()?.checked_mul(DAY)?, 0)),
            tag::DATETIME => Value::DateTime(self.datetime()?),
            tag::TIMESTAMP => Value::Timestamp(self.datetime()?),
            tag::TIME => Value::Time(Time { digits: self.byte()?, micros: self.signed()? }),
            tag::JSON => Reader::new(&self.string()?).json(0)?.into(),
            _ => return None,
        })
    }

    #[inline]
    fn skip(&mut self) -> Option<()> {
        let (head_bytes, has_number, has_string) = match self.byte()? {
            tag::NULL => (0, false, false),
            tag::INT | tag::UINT | tag::FLOAT | tag::DOUBLE | tag::DATE => (0, true, false),
            tag::DATETIME | tag::TIMESTAMP | tag::TIME => (1, true, false),
            tag::DECIMAL => (2, true, false),
            tag::BIG_DECIMAL => (2, false, true),
            tag::TEXT | tag::BINARY | tag::BITS | tag::JSON => (0, false, true),
            tag::ENUM => (0, true, true),
            _ => return None,
        };
        self.at += head_bytes;
        while has_number && self.byte()? >= 0x80 {}
        if has_string { self.span().map(drop) } else { Some(()) }
    }

    fn json(&mut self, depth: usize) -> Option<Json> {
        let kind = self.byte().filter(|_| depth <= DEPTH_MAX)?;
        Some(match kind {
            tag::FALSE | tag::TRUE => Json::Bool(kind == tag::TRUE),
            tag::TEXT => Json::String(self.text()?),
            tag::OPAQUE => Json::Opaque(self.byte()?, self.string()?.into()),
            tag::ARRAY => {
                let items = (0..self.number()?).map(|_| self.json(depth + 1));
                Json::Array(items.collect::<Option<_>>()?)
            }
            tag::OBJECT => {
                let members = (0..self.number()?).map(|_| self.text().zip(self.json(depth + 1)));
                Json::Object(members.collect::<Option<_>>()?)
            }
            tag::JSON => return None,
            _ => {
                self.at -= 1;
                Json::from_value(&self.value()?, &crate::Context::default())
            }
        })
    }

    fn datetime(&mut self) -> Option<DateTime> {
        let digits = self.byte()?;
        Some(DateTime::unpack(self.number()?, digits))
    }

    fn text(&mut self) -> Option<String> {
        String::from_utf8(self.bytes[self.span()?].to_vec()).ok()
    }

    fn string(&mut self) -> Option<Bytes> {
        Some(self.owner.slice(self.span()?))
    }

    #[inline]
    fn span(&mut self) -> Option<std::ops::Range<usize>> {
        let length = usize::try_from(self.number()?).ok()?;
        let end = self.at.checked_add(length).filter(|&end| end <= self.bytes.len())?;
        Some(std::mem::replace(&mut self.at, end)..end)
    }

    #[inline]
    fn signed(&mut self) -> Option<i64> {
        self.number().map(|number| (number >> 1) as i64 ^ -((number & 1) as i64))
    }

    #[inline]
    fn number(&mut self) -> Option<u64> {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7F).checked_shl(shift)?;
            if byte < 0x80 {
                return Some(number);
            }
            shift += 7;
        }
    }

    #[inline]
    fn byte(&mut self) -> Option<u8> {
        let byte = *self.bytes.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    fn damaged(&self) -> Error {
        let (at, length) = (self.at, self.bytes.len());
        Error::internal(format!(
            "A stored row is unreadable at byte {at} of {length}; \
             it is damaged or was written by a newer version"
        ))
    }
}

/// A value is serialized as a row of one column, in hexadecimal digits.
impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&hex(&encode([(0, self)])))
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        let bytes = from_digits(String::deserialize(deserializer)?.as_bytes(), 4);
        let mut value = Value::Null;
        decode_listed(&bytes.unwrap_or_default(), &[(0, 0)], std::slice::from_mut(&mut value))
            .map_err(serde::de::Error::custom)?;
        Ok(value)
    }
}
