//! The documents that users attach to a bucket. Each is checked when it is stored.

mod conditions;
pub mod cors;
pub mod facts;
pub mod grantees;
pub mod lifecycle;
mod pattern;
pub mod policy;
mod policy_actions;

use crate::error::{Code, Error, Result};
use pattern::wildcard_matches;
use s3s::xml::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// A configuration in S3's XML, as a bucket's row holds it.
pub fn to_xml(configuration: &impl Serialize) -> Result<String> {
    let mut bytes = Vec::new();
    configuration.serialize(&mut Serializer::new(&mut bytes)).map_err(unreadable)?;
    if bytes.len() > 64 << 10 {
        return Err(Error::new(Code::InvalidRequest, "A configuration may have at most 64 KiB."));
    }
    String::from_utf8(bytes).map_err(unreadable)
}

/// Reads what [`to_xml`] wrote.
pub fn from_xml<T: for<'xml> Deserialize<'xml>>(xml: &str) -> Result<T> {
    T::deserialize(&mut Deserializer::new(xml.as_bytes())).map_err(unreadable)
}

fn one_or_many(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::new(Code::InternalError, format!("A bucket's configuration is unreadable: {error}"))
}
