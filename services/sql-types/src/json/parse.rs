//! Reading JSON text.

use super::{DEPTH_MAX, Json, too_deep};
use crate::{Error, Result};
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use std::cell::Cell;
use std::fmt;

impl Json {
    /// Parses a document.
    pub fn parse(text: &str) -> Result<Json> {
        Json::parse_in(text.as_bytes(), 3140, "", "")
    }

    /// Parses a document. An error has the number `code`, and names its place `before` or `after`
    /// the reason.
    pub(crate) fn parse_in(text: &[u8], code: u16, before: &str, after: &str) -> Result<Json> {
        let exceeded = Cell::new(false);
        let mut reader = serde_json::Deserializer::from_slice(text);
        let parsed = Level { depth: 1, exceeded: &exceeded }.deserialize(&mut reader);
        parsed.and_then(|json| reader.end().map(|()| json)).map_err(|error| {
            if exceeded.get() {
                return too_deep();
            }
            let lines = text.split_inclusive(|&byte| byte == b'\n');
            let start: usize = lines.take(error.line().saturating_sub(1)).map(<[u8]>::len).sum();
            let at = start + error.column().saturating_sub(1);
            let reason = if text.is_empty() { "The document is empty." } else { "Invalid value." };
            let message =
                format!("Invalid JSON text{before}: \"{reason}\" at position {at}{after}.");
            Error::new(code, message)
        })
    }
}

#[derive(Clone, Copy)]
struct Level<'a> {
    depth: usize,
    exceeded: &'a Cell<bool>,
}

impl<'de> DeserializeSeed<'de> for Level<'_> {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, reader: D) -> Result<Json, D::Error> {
        if self.depth > DEPTH_MAX {
            self.exceeded.set(true);
            return Err(serde::de::Error::custom("too deep"));
        }
        reader.deserialize_any(Level { depth: self.depth + 1, ..self })
    }
}

impl<'de> Visitor<'de> for Level<'_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, truth: bool) -> Result<Json, E> {
        Ok(Json::Bool(truth))
    }

    fn visit_i64<E>(self, integer: i64) -> Result<Json, E> {
        Ok(Json::Int(integer))
    }

    fn visit_u64<E>(self, integer: u64) -> Result<Json, E> {
        Ok(i64::try_from(integer).map_or(Json::UInt(integer), Json::Int))
    }

    fn visit_f64<E>(self, double: f64) -> Result<Json, E> {
        Ok(Json::Double(double))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        Ok(Json::String(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Json, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element_seed(self)? {
            items.push(item);
        }
        Ok(Json::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Json, A::Error> {
        let mut members = Vec::new();
        while let Some(name) = access.next_key()? {
            members.push((name, access.next_value_seed(self)?));
        }
        Ok(Json::object(members))
    }
}
