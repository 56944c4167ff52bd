//! Reads the replies of the Redis gateway.

use crate::error::{Error, Result};
use crate::proto::{self, value::Kind};
use bytes::Bytes;
use resp_client::Value;

pub fn integer(reply: &Value) -> Result<i64> {
    reply.integer().ok_or_else(Error::unexpected_reply)
}

pub fn items(reply: &Value) -> Result<&[Value]> {
    reply.items().ok_or_else(Error::unexpected_reply)
}

/// The items of an array of known length.
pub fn tuple<const N: usize>(reply: &Value) -> Result<&[Value; N]> {
    items(reply)?.try_into().map_err(|_| Error::unexpected_reply())
}

pub fn field<'a>(reply: &'a Value, name: &str) -> Result<&'a Value> {
    reply.get(name).ok_or_else(Error::unexpected_reply)
}

/// A string, or nothing for a null.
pub fn optional(reply: &Value) -> Option<Bytes> {
    match reply {
        Value::Bulk(bytes) => Some(bytes.clone()),
        other => other.bytes().map(Bytes::copy_from_slice),
    }
}

pub fn bytes(reply: &Value) -> Result<Bytes> {
    optional(reply).ok_or_else(Error::unexpected_reply)
}

/// A name. Redis clients may have chosen one that is not UTF-8; a null gives an empty one.
pub fn text(reply: &Value) -> String {
    String::from_utf8_lossy(reply.bytes().unwrap_or_default()).into_owned()
}

/// The reply to `UNDERPIN.GET`.
pub fn entry(key: Bytes, reply: &Value) -> Result<Option<proto::Entry>> {
    if *reply == Value::Null {
        return Ok(None);
    }
    let [version, value] = tuple(reply)?;
    Ok(Some(proto::Entry { key, value: bytes(value)?, version: integer(version)? }))
}

/// Any reply as the API's `Value`.
pub fn to_proto(reply: &Value) -> proto::Value {
    let array = |values| Some(Kind::Array(proto::ValueList { values }));
    let kind = match reply {
        Value::Null | Value::Boolean(false) => None,
        Value::Boolean(true) => Some(Kind::Integer(1)),
        Value::Integer(number) => Some(Kind::Integer(*number)),
        Value::Bulk(_) | Value::Simple(_) | Value::Decimal(_) => optional(reply).map(Kind::Data),
        Value::Error(text) => Some(Kind::Error(text.clone())),
        Value::Array(items) => array(items.iter().map(to_proto).collect()),
        Value::Map(pairs) => array(pairs.iter().flat_map(|(k, v)| [k, v].map(to_proto)).collect()),
    };
    proto::Value { kind }
}

/// The inverse of [`to_proto`].
pub fn from_proto(value: proto::Value) -> Value {
    match value.kind {
        None => Value::Null,
        Some(Kind::Data(bytes)) => Value::Bulk(bytes),
        Some(Kind::Integer(number)) => Value::Integer(number),
        Some(Kind::Error(text)) => Value::Error(text),
        Some(Kind::Array(list)) => Value::Array(list.values.into_iter().map(from_proto).collect()),
    }
}
