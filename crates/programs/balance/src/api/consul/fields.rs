//! A JSON object as Consul reads it: keys in any letter case or in snake_case, `null` as absent,
//! and durations in Go's notation or as nanoseconds.

use crate::config::Span;
use crate::registry::Status;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// The fields that were not read yet, by their folded key, each with its key as written.
pub struct Fields(BTreeMap<String, (String, Value)>);

impl Fields {
    pub fn parse(body: &[u8]) -> Result<Fields, String> {
        let value = serde_json::from_slice(body);
        Fields::of(value.map_err(|error| format!("the body is not JSON: {error}"))?)
    }

    pub fn of(value: Value) -> Result<Fields, String> {
        let Value::Object(object) = value else {
            return Err(format!("expected a JSON object, found {value}"));
        };
        let set = object.into_iter().filter(|(_, value)| !is_unset(value));
        Ok(Fields(set.map(|(key, value)| (fold(&key), (key, value))).collect()))
    }

    /// Whether no field is left.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes a field and returns its value, unless it is unset.
    pub fn take<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>, String> {
        let Some((key, value)) = self.0.remove(&fold(name)) else { return Ok(None) };
        serde_json::from_value(value).map(Some).map_err(|error| format!("{key}: {error}"))
    }

    /// The same for an object.
    pub fn object(&mut self, name: &str) -> Result<Option<Fields>, String> {
        self.take(name)?.map(Fields::of).transpose()
    }

    /// The same for a duration. Zero counts as unset.
    pub fn duration(&mut self, name: &str) -> Result<Option<Duration>, String> {
        let Some(value) = self.take::<Value>(name)? else { return Ok(None) };
        let text = || Some(Span::read(value.as_str()?)?.0);
        match value.as_u64().map(Duration::from_nanos).or_else(text) {
            Some(duration) => Ok(Some(duration).filter(|it| !it.is_zero())),
            None => Err(format!("{name} is {value}; write a duration such as \"10s\"")),
        }
    }

    /// The same for the `Status` of a check.
    pub fn status(&mut self) -> Result<Option<Status>, String> {
        let Some(name) = self.take::<String>("Status")? else { return Ok(None) };
        let wrong = || format!("Status is \"{name}\"; write passing, warning or critical");
        Status::named(&name).map(Some).ok_or_else(wrong)
    }

    /// Refuses the fields of `what` that were not read.
    pub fn finish(self, what: &str) -> Result<(), String> {
        let keys: Vec<String> = self.0.into_values().map(|(key, _)| key).collect();
        match keys.is_empty() {
            true => Ok(()),
            false => Err(format!("not supported in {what}: {}; leave it out", keys.join(", "))),
        }
    }
}

fn fold(key: &str) -> String {
    key.to_ascii_lowercase().replace('_', "")
}

/// Whether it is one of Go's zero values, which Consul cannot tell from an absent field.
fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(set) => !set,
        Value::Number(number) => number.as_u64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}
