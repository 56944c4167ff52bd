//! Shows a message with the values that a consumer's program reads from it.
//!
//! Unlike Protobuf's JSON mapping, this has the fields with a zero or a declared default, writes
//! every integer as a number, and has a form for every value. A well-known type for which the mapping
//! has none appears as an ordinary message, and an `Any` of an unknown type has its bytes in base64.

use super::codec::{ANY, spend, unpack_any};
use super::fields::declared_default;
use crate::formats::{number, short_number};
use base::base64;
use prost_reflect::{
    DynamicMessage, Kind, MapKey, ReflectMessage, SerializeOptions, Value as Proto,
};
use serde_json::{Map, Value, json};

/// How much one record may cost, roughly in bytes of memory. An empty message stands for all its
/// fields, so the input's size is no limit.
const BUDGET: usize = 64 << 20;
const VALUE_COST: usize = 32;

/// The caller has checked how deeply the message is nested.
pub fn show(message: &DynamicMessage) -> Result<Value, String> {
    Shown { budget: BUDGET, tries_mapping: true }.message(message)
}

struct Shown {
    budget: usize,
    /// It is off within a value for which the mapping has failed, so that none is tried again.
    tries_mapping: bool,
}

impl Shown {
    fn spend(&mut self, bytes: usize) -> Result<(), String> {
        let too_large = || format!("the record expands to more than {BUDGET} bytes");
        self.budget = self.budget.checked_sub(VALUE_COST + bytes).ok_or_else(too_large)?;
        spend(bytes)
    }

    fn message(&mut self, message: &DynamicMessage) -> Result<Value, String> {
        if message.descriptor().full_name() == ANY {
            return self.any(message);
        } else if !self.tries_mapping || !has_own_form(message) {
            return self.fields(message).map(Value::Object);
        } else if message.descriptor().name() == "FloatValue" {
            return Ok(self.fields(message)?.remove("value").unwrap_or_default());
        }
        let options = SerializeOptions::new().stringify_64_bit_integers(false);
        message.serialize_with_options(serde_json::value::Serializer, &options).or_else(|_| {
            self.tries_mapping = false;
            let fields = self.fields(message);
            self.tries_mapping = true;
            fields.map(Value::Object)
        })
    }

    fn fields(&mut self, message: &DynamicMessage) -> Result<Map<String, Value>, String> {
        let (descriptor, mut object) = (message.descriptor(), Map::new());
        for field in descriptor.fields() {
            let value = if message.has_field(&field) || !field.supports_presence() {
                self.value(&message.get_field(&field), &field.kind())?
            } else if let Some(default) = declared_default(&field) {
                self.spend(default.as_str().map_or(0, str::len))?;
                default
            } else {
                spend(0)?;
                continue;
            };
            self.spend(field.name().len())?;
            object.insert(field.name().to_owned(), value);
        }
        for (extension, value) in message.extensions() {
            self.spend(extension.json_name().len())?;
            object.insert(extension.json_name().to_owned(), self.value(value, &extension.kind())?);
        }
        Ok(object)
    }

    fn any(&mut self, any: &DynamicMessage) -> Result<Value, String> {
        let mut own = self.fields(any)?;
        let (url, bytes) = (own.remove("type_url"), own.remove("value"));
        let mut shown = match unpack_any(any) {
            Some(packed) if has_own_form(&packed) => json!({"value": self.message(&packed)?}),
            Some(packed) => Value::Object(self.fields(&packed)?),
            None => json!({"value": bytes}),
        };
        shown["@type"] = url.unwrap_or_default();
        Ok(shown)
    }

    fn value(&mut self, value: &Proto, kind: &Kind) -> Result<Value, String> {
        let shown = match value {
            Proto::Bool(truth) => (*truth).into(),
            Proto::I32(integer) => (*integer).into(),
            Proto::I64(integer) => (*integer).into(),
            Proto::U32(integer) => (*integer).into(),
            Proto::U64(integer) => (*integer).into(),
            Proto::F32(float) => short_number(*float),
            Proto::F64(float) => number(*float),
            Proto::String(text) => text.as_str().into(),
            Proto::Bytes(bytes) => base64::encode(bytes).into(),
            Proto::EnumNumber(code) => symbol(kind, *code),
            Proto::Message(inner) => self.message(inner)?,
            Proto::List(items) => {
                items.iter().map(|item| self.value(item, kind)).collect::<Result<Value, _>>()?
            }
            Proto::Map(entries) => {
                let entry = kind.as_message().ok_or("a map has no type")?;
                let (kind, mut object) = (entry.map_entry_value_field().kind(), Map::new());
                for (key, item) in entries {
                    object.insert(key_text(key), self.value(item, &kind)?);
                }
                Value::Object(object)
            }
        };
        self.spend(shown.as_str().map_or(0, str::len))?;
        Ok(shown)
    }
}

/// Whether the JSON mapping has a special form for a message.
fn has_own_form(message: &DynamicMessage) -> bool {
    let descriptor = message.descriptor();
    let name = descriptor.full_name().strip_prefix("google.protobuf.").unwrap_or_default();
    let wrapped = ["", "List", "Bool", "String", "Bytes", "Float", "Double"];
    let integers = ["Int32", "Int64", "UInt32", "UInt64"];
    ["Any", "Timestamp", "Duration", "Struct", "FieldMask", "Empty"].contains(&name)
        || name
            .strip_suffix("Value")
            .is_some_and(|it| wrapped.contains(&it) || integers.contains(&it))
}

/// The name of an enum's value, or its number if the schema has none.
fn symbol(kind: &Kind, code: i32) -> Value {
    match kind.as_enum() {
        Some(symbols) if symbols.full_name() == "google.protobuf.NullValue" => Value::Null,
        symbols => {
            symbols.and_then(|it| it.get_value(code)).map_or(code.into(), |it| it.name().into())
        }
    }
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(truth) => truth.to_string(),
        MapKey::I32(integer) => integer.to_string(),
        MapKey::I64(integer) => integer.to_string(),
        MapKey::U32(integer) => integer.to_string(),
        MapKey::U64(integer) => integer.to_string(),
        MapKey::String(text) => text.clone(),
    }
}
