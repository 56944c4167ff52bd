//! JSON as text: parsing, layout, and the line and column of a value.

use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use std::fmt;

/// Something that is wrong with one value of a document.
#[derive(Debug)]
pub struct Fault {
    pub what: String,
    /// The keys and indexes that lead to the value, innermost first.
    path: Vec<String>,
}

impl<T: Into<String>> From<T> for Fault {
    fn from(what: T) -> Fault {
        Fault { what: what.into(), path: Vec::new() }
    }
}

impl Fault {
    /// The same fault, seen from the enclosing object or array.
    pub fn inside(mut self, key: impl ToString) -> Fault {
        self.path.push(key.to_string());
        self
    }

    /// The message, with the value's line and column in `text`.
    pub fn located(&self, text: &str) -> String {
        let found = Seek(&self.path).deserialize(&mut serde_json::Deserializer::from_str(text));
        let (line, column) = found.err().map_or((1, 1), |stop| (stop.line(), stop.column()));
        format!("line {line}, column {}: {}", column.max(1), self.what)
    }

    /// The message, with the value's JSON pointer.
    pub fn pointed(&self) -> String {
        let keys: Vec<&str> = self.path.iter().rev().map(String::as_str).collect();
        format!("at /{}: {}", keys.join("/"), self.what)
    }
}

pub fn parse(text: &[u8]) -> Result<Value, String> {
    super::exact::parse(text).map_err(|error| not_json(&error))
}

/// The same for the normal forms of schemas, whose hashes are stored. A number with more than 15
/// digits can be off by one unit in the last place.
pub fn parse_for_hash(text: &[u8]) -> Result<Value, String> {
    serde_json::from_slice(text).map_err(|error| not_json(&error))
}

fn not_json(error: &serde_json::Error) -> String {
    let (message, line, column) = (error.to_string(), error.line(), error.column());
    let what = message.rsplit_once(" at line ").map_or(&*message, |(what, _)| what);
    format!("line {line}, column {column}: this is not JSON: {what}")
}

/// Valid JSON without white space, or indented. Keys keep their order and numbers their digits.
pub fn reformat(json: &str, indented: bool) -> String {
    let (mut out, mut depth, mut quoted, mut escaped) = (String::new(), 0, false, false);
    let mut line_break = false;
    for next in json.chars() {
        if quoted {
            (quoted, escaped) = (escaped || next != '"', !escaped && next == '\\');
            out.push(next);
        } else if !next.is_whitespace() {
            let closes = matches!(next, '}' | ']');
            depth -= usize::from(closes);
            if indented && line_break != closes {
                out.push('\n');
                out.push_str(&"  ".repeat(depth));
            }
            out.push(next);
            if indented && next == ':' {
                out.push(' ');
            }
            depth += usize::from(matches!(next, '{' | '['));
            (quoted, line_break) = (next == '"', matches!(next, '{' | '[' | ','));
        }
    }
    out
}

/// Reads up to the value at a path and fails there, so that the parser reports its position.
struct Seek<'a>(&'a [String]);

impl<'de> DeserializeSeed<'de> for Seek<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seek<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let (wanted, rest) = self.0.split_last().ok_or_else(|| A::Error::custom("found"))?;
        while let Some(key) = map.next_key::<String>()? {
            if key == *wanted {
                return map.next_value_seed(Seek(rest));
            }
            map.next_value::<IgnoredAny>()?;
        }
        Err(A::Error::custom("missing"))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let (wanted, rest) = self.0.split_last().ok_or_else(|| A::Error::custom("found"))?;
        for _ in 0..wanted.parse().unwrap_or(0) {
            items.next_element::<IgnoredAny>()?;
        }
        items.next_element_seed(Seek(rest)).map(drop)
    }
}
