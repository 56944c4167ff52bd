//! The values of settings, and how they are read from text and from JSON.

use super::declaration::Kind;
use crate::cli::units::parse_size;
use serde_json::Value as Json;
use std::fmt;

/// A setting's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A number or a size.
    Number(u64),
    /// A choice or a text.
    Text(String),
    /// A list.
    List(Vec<String>),
}

impl Kind {
    /// Reads the text of a flag or a command. An error says what was expected.
    pub fn parse(self, text: &str) -> Result<Value, String> {
        match self {
            Kind::Number(min, max) => number(text.parse().ok(), text, min, max).map(Value::Number),
            Kind::Bytes(min, max) => match parse_size(text.trim()) {
                Some(bytes) => number(Some(bytes), text, min, max).map(Value::Number),
                None => Err(format!(
                    "`{text}` is not a size: write a whole number of bytes, or of KB, MB, GB, \
                     KiB, MiB or GiB"
                )),
            },
            Kind::Choice(words) => {
                let known = words.iter().find(|word| word.eq_ignore_ascii_case(text.trim()));
                let unknown = || format!("`{text}` is not one of {}", words.join(", "));
                known.map(|word| Value::from(*word)).ok_or_else(unknown)
            }
            Kind::List(_)
                if ["[\"", "['"].iter().any(|it| text.replace(' ', "").starts_with(it)) =>
            {
                Err("the list has brackets and quotes, which only a file takes; write it as a,b,c"
                    .into())
            }
            Kind::List(check) => {
                list(check, text.split(',').map(str::trim).filter(|it| !it.is_empty()))
            }
            Kind::Text(normalize) => normalize(text).map(Value::Text),
        }
    }

    /// Reads a value of JSON. A string is [parsed](Kind::parse).
    pub fn read(self, json: &Json) -> Result<Value, String> {
        match (self, json) {
            (_, Json::String(text)) => self.parse(text),
            (Kind::List(check), Json::Array(items)) if items.iter().all(Json::is_string) => {
                list(check, items.iter().filter_map(Json::as_str))
            }
            (Kind::List(_), _) => Err(format!("{json} is not a list of texts")),
            _ => self.parse(&json.to_string()),
        }
    }

    /// Whether `value` protects at least as much as `other`. See [`super::Scope::Protective`].
    pub(super) fn is_as_strict(self, value: &Value, other: &Value) -> bool {
        match (self, value, other) {
            (Kind::Choice(words), Value::Text(word), Value::Text(other)) => {
                words.iter().position(|it| it == word) >= words.iter().position(|it| it == other)
            }
            (_, Value::Number(number), Value::Number(other)) => number <= other,
            (_, Value::List(items), Value::List(others)) => {
                items.iter().all(|it| others.contains(it))
            }
            _ => value == other,
        }
    }
}

impl Value {
    /// The value as JSON, which [`Kind::read`] reads back.
    pub fn to_json(&self) -> Json {
        match self {
            Value::Number(number) => (*number).into(),
            Value::Text(text) => text.as_str().into(),
            Value::List(items) => items.as_slice().into(),
        }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.to_owned())
    }
}

/// As a file would have it.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::List(items) => {
                let items = items.iter().map(|item| Json::from(item.as_str()).to_string());
                write!(f, "[{}]", Vec::from_iter(items).join(", "))
            }
            other => write!(f, "{}", other.to_json()),
        }
    }
}

/// Checks the bounds of what was read from `text`.
pub(super) fn number(number: Option<u64>, text: &str, min: u64, max: u64) -> Result<u64, String> {
    match number {
        Some(number) if (min..=max).contains(&number) => Ok(number),
        Some(number) => Err(format!("{number} is not between {min} and {max}")),
        None => Err(format!("`{text}` is not a number between {min} and {max}")),
    }
}

fn list<'a>(
    check: fn(&str) -> Result<(), String>,
    items: impl Iterator<Item = &'a str>,
) -> Result<Value, String> {
    let checked = items.map(|item| check(item).map(|()| item.to_owned()));
    checked.collect::<Result<_, _>>().map(Value::List)
}
