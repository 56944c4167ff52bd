//! JSON documents in MySQL's normal form, and their order.

mod number;
mod parse;
mod path;
mod text;

pub use path::JsonPath;
pub(crate) use path::{Leg, Step};
pub(crate) use text::Quoted;
use text::quote;

use crate::work::{self, Meter};
use crate::{Collation, Context, DateTime, Decimal, Error, Result, Time, Value, key};
use std::cmp::Ordering;

/// The deepest nesting of arrays and objects, as in MySQL.
pub(crate) const DEPTH_MAX: usize = 100;
const VISIT_WORK: usize = 5;
/// The work of writing the key or the text of one value.
const WRITE_WORK: usize = 50;

/// A JSON value. As in MySQL, it can also hold SQL's decimals, dates and binary strings.
#[derive(Clone, Debug, PartialEq)]
pub enum Json {
    /// JSON's null, which is not SQL's NULL.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A signed integer.
    Int(i64),
    /// An unsigned integer.
    UInt(u64),
    /// A finite double.
    Double(f64),
    /// A SQL DECIMAL.
    Decimal(Decimal),
    /// A string.
    String(String),
    /// An array.
    Array(Vec<Json>),
    /// An object. Its names are unique, and sorted by length and then by bytes.
    Object(Vec<(String, Json)>),
    /// A SQL DATE.
    Date(DateTime),
    /// A SQL DATETIME.
    DateTime(DateTime),
    /// A SQL TIME.
    Time(Time),
    /// A binary string, with the protocol's number of the type that it came from.
    Opaque(u8, Vec<u8>),
}

impl Json {
    /// What JSON_TYPE returns.
    pub fn type_name(&self) -> &'static str {
        match self {
            Json::Null => "NULL",
            Json::Bool(_) => "BOOLEAN",
            Json::Int(_) => "INTEGER",
            Json::UInt(_) => "UNSIGNED INTEGER",
            Json::Double(_) => "DOUBLE",
            Json::Decimal(_) => "DECIMAL",
            Json::String(_) => "STRING",
            Json::Array(_) => "ARRAY",
            Json::Object(_) => "OBJECT",
            Json::Date(_) => "DATE",
            Json::DateTime(_) => "DATETIME",
            Json::Time(_) => "TIME",
            Json::Opaque(16, _) => "BIT",
            Json::Opaque(..) => "BLOB",
        }
    }

    /// An object in normal form. Of several members with one name, the last wins.
    pub fn object(mut members: Vec<(String, Json)>) -> Json {
        members.reverse();
        members.sort_by(|(a, _), (b, _)| name_order(a, b));
        members.dedup_by(|(a, _), (b, _)| a == b);
        Json::Object(members)
    }

    /// The same for any number of members. Fails if the statement must end.
    pub(crate) fn try_object(mut members: Vec<(String, Json)>) -> Result<Json> {
        members.reverse();
        work::sort_by(&mut members, |(a, _), (b, _)| name_order(a, b))?;
        members.dedup_by(|(a, _), (b, _)| a == b);
        Ok(Json::Object(members))
    }

    /// A clone that can be interrupted, and whose memory is added to `meter`.
    pub(crate) fn copy(&self, meter: &Meter) -> Result<Json> {
        meter.add(self.own_size())?;
        Ok(match self {
            Json::Array(items) => {
                let mut copies = Vec::with_capacity(items.len());
                for item in items {
                    copies.push(item.copy(meter)?);
                }
                Json::Array(copies)
            }
            Json::Object(members) => {
                let mut copies = Vec::with_capacity(members.len());
                for (name, member) in members {
                    copies.push((name.clone(), member.copy(meter)?));
                }
                Json::Object(copies)
            }
            scalar => scalar.clone(),
        })
    }

    /// A SQL value as a JSON value. A string becomes a JSON string and is not parsed.
    pub fn from_value(value: &Value, cx: &Context) -> Json {
        match value {
            Value::Null => Json::Null,
            Value::Int(integer) => Json::Int(*integer),
            Value::UInt(integer) => Json::UInt(*integer),
            Value::Float(float) => Json::Double((*float).into()),
            Value::Double(double) => Json::Double(*double),
            Value::Decimal(decimal) => Json::Decimal(decimal.clone().with_all_digits()),
            Value::Text(_) | Value::Enum(..) => Json::String(value.to_text(cx)),
            Value::Binary(bytes) | Value::Bits(bytes) => Json::Opaque(15, bytes.to_vec()),
            Value::Date(date) => Json::Date(*date),
            Value::DateTime(time) => Json::DateTime(DateTime { digits: 6, ..*time }),
            Value::Timestamp(utc) => {
                Json::DateTime(DateTime { digits: 6, ..cx.zone.to_local(*utc) })
            }
            Value::Time(time) => Json::Time(Time { digits: 6, ..*time }),
            Value::Json(json) => (**json).clone(),
        }
    }

    /// A scalar as a SQL value. `None` for null, arrays, objects and binary strings.
    pub fn to_scalar(&self) -> Option<Value> {
        Some(match self {
            Json::Bool(truth) => (*truth).into(),
            Json::Int(integer) => (*integer).into(),
            Json::UInt(integer) => (*integer).into(),
            Json::Double(double) => (*double).into(),
            Json::Decimal(decimal) => decimal.clone().into(),
            Json::String(text) => text.as_str().into(),
            Json::Date(date) => Value::Date(*date),
            Json::DateTime(time) => Value::DateTime(*time),
            Json::Time(time) => Value::Time(*time),
            Json::Null | Json::Array(_) | Json::Object(_) | Json::Opaque(..) => return None,
        })
    }

    /// The member of an object.
    pub fn get(&self, name: &str) -> Option<&Json> {
        let Json::Object(members) = self else { return None };
        find(members, name).ok().map(|at| &members[at].1)
    }

    /// The items of an array or the values of an object.
    pub(crate) fn children(&self) -> impl Iterator<Item = &Json> {
        let items = if let Json::Array(items) = self { &items[..] } else { &[] };
        let members = if let Json::Object(members) = self { &members[..] } else { &[] };
        items.iter().chain(members.iter().map(|(_, member)| member))
    }

    /// The result of JSON_DEPTH.
    pub(crate) fn depth(&self) -> usize {
        work::report(VISIT_WORK);
        1 + self.children().map(Json::depth).max().unwrap_or(0)
    }

    /// Roughly how many bytes of memory it takes.
    pub(crate) fn size(&self) -> usize {
        work::report(VISIT_WORK);
        self.own_size() + self.children().map(Json::size).sum::<usize>()
    }

    /// The same without its children.
    fn own_size(&self) -> usize {
        size_of::<Json>()
            + match self {
                Json::String(text) => text.len(),
                Json::Opaque(_, bytes) => bytes.len(),
                Json::Object(members) => {
                    members.iter().map(|(name, _)| size_of::<String>() + name.len()).sum()
                }
                _ => 0,
            }
    }

    /// Roughly how long its text is.
    pub(crate) fn text_bytes(&self) -> usize {
        let quoted = |text: &str| text.len() + 5 * text.bytes().filter(|&byte| byte < b' ').count();
        let own = match self {
            Json::String(text) => quoted(text),
            Json::Opaque(_, bytes) => bytes.len() / 3 * 4,
            Json::Object(members) => members.iter().map(|(name, _)| quoted(name) + 4).sum(),
            _ => 0,
        };
        work::report(VISIT_WORK + own / 4);
        2 + own + self.children().map(Json::text_bytes).sum::<usize>()
    }

    /// A computed document as a value, unless it is nested too deeply.
    pub(crate) fn checked(self) -> Result<Value> {
        self.check_depth().map(|()| self.into())
    }

    pub(crate) fn check_depth(&self) -> Result<()> {
        if self.depth() > DEPTH_MAX { Err(too_deep()) } else { Ok(()) }
    }

    pub(crate) fn binary_error() -> Error {
        Error::new(3144, "Cannot create a JSON value from a string with CHARACTER SET 'binary'.")
    }

    pub(crate) fn compare(&self, other: &Json) -> Result<Ordering> {
        let meters = [Meter::default(), Meter::default()];
        Ok(self.key(&meters[0])?.cmp(&other.key(&meters[1])?))
    }

    pub(crate) fn key(&self, meter: &Meter) -> Result<Vec<u8>> {
        let mut key = Vec::new();
        self.sort_key(&mut key, meter).map(|()| key)
    }

    /// Values sort by type first, in MySQL's order. All numbers are one type.
    pub(crate) fn sort_key(&self, out: &mut Vec<u8>, meter: &Meter) -> Result<()> {
        meter.spend(WRITE_WORK)?;
        meter.add(8)?;
        out.push(match self {
            Json::Null => 1,
            Json::Int(_) | Json::UInt(_) | Json::Double(_) | Json::Decimal(_) => 2,
            Json::String(_) => 3,
            Json::Object(_) => 4,
            Json::Array(_) => 5,
            Json::Bool(_) => 6,
            Json::Date(_) => 7,
            Json::Time(_) => 8,
            Json::DateTime(_) => 9,
            Json::Opaque(..) => 10,
        });
        match self {
            Json::Null => {}
            Json::Bool(truth) => out.push((*truth).into()),
            Json::Int(integer) => key::put_decimal(&(*integer).into(), out),
            Json::UInt(integer) => key::put_decimal(&(*integer).into(), out),
            Json::Decimal(decimal) => key::put_decimal(decimal, out),
            Json::Double(double) => {
                let text = crate::number::scientific_text(double.abs()).replace('.', "");
                let (digits, exponent) = text.split_once('e').unwrap_or_default();
                let exponent = exponent.parse().unwrap_or(0) + 1;
                key::put_digits(*double < 0.0, digits.as_bytes(), exponent, out);
            }
            Json::String(text) => Collation::Binary.put_key(text.as_bytes(), out, meter)?,
            Json::Opaque(_, bytes) => Collation::Binary.put_key(bytes, out, meter)?,
            Json::Date(time) | Json::DateTime(time) => key::put_integer(time.packed().into(), out),
            Json::Time(time) => key::put_integer(time.micros.into(), out),
            Json::Array(items) => {
                items.iter().try_for_each(|item| item.sort_key(out, meter))?;
                out.push(0);
            }
            Json::Object(members) => {
                key::put_integer(members.len() as i128, out);
                for (name, member) in members {
                    Collation::Binary.put_key(name.as_bytes(), out, meter)?;
                    member.sort_key(out, meter)?;
                }
            }
        }
        Ok(())
    }
}

/// Where a member is, or where it would be inserted.
pub(crate) fn find(members: &[(String, Json)], name: &str) -> Result<usize, usize> {
    members.binary_search_by(|(other, _)| name_order(other, name))
}

pub(crate) fn name_order(a: &str, b: &str) -> Ordering {
    (a.len(), a).cmp(&(b.len(), b))
}

fn too_deep() -> Error {
    Error::new(3157, "The JSON document exceeds the maximum depth.")
}
