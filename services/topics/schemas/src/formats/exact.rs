//! Parses JSON so that each number becomes the nearest double. `serde_json` can be off by one unit in
//! the last place, so the text of each such number is parsed again.

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Number, Value};
use std::fmt;

pub fn parse(text: &[u8]) -> serde_json::Result<Value> {
    let mut parser = serde_json::Deserializer::from_slice(text);
    let value = Numbers(text).deserialize(&mut parser)?;
    parser.end().map(|()| value)
}

/// The text behind the last number that the parser has reported.
struct Numbers<'a>(&'a [u8]);

impl Numbers<'_> {
    /// The text of the next number.
    fn take(&mut self) -> &[u8] {
        let (mut is_quoted, mut is_escaped) = (false, false);
        let start = self.0.iter().position(|&byte| {
            let was_quoted = is_quoted;
            is_quoted ^= byte == b'"' && !is_escaped;
            is_escaped = !is_escaped && byte == b'\\';
            !was_quoted && matches!(byte, b'-' | b'0'..=b'9')
        });
        let rest = &self.0[start.unwrap_or(self.0.len())..];
        let length = rest.iter().take_while(|it| b"+-.eE0123456789".contains(it)).count();
        self.0 = &rest[length..];
        &rest[..length]
    }
}

impl<'de> DeserializeSeed<'de> for &mut Numbers<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Value, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Numbers<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, truth: bool) -> Result<Value, E> {
        Ok(truth.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        self.take();
        Ok(number.into())
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        self.take();
        Ok(number.into())
    }

    fn visit_f64<E>(self, near: f64) -> Result<Value, E> {
        let nearest = str::from_utf8(self.take()).ok().and_then(|text| text.parse().ok());
        Ok(nearest.and_then(Number::from_f64).map_or(near.into(), Value::Number))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = from.next_element_seed(&mut *self)? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(key) = from.next_key()? {
            object.insert(key, from.next_value_seed(&mut *self)?);
        }
        Ok(Value::Object(object))
    }
}
