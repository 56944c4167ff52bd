//! The fields of a file's first message.

use super::Schema;
use crate::formats::short_number;
use crate::{Field, FieldKind};
use prost_reflect::{FieldDescriptor, Kind, Value as Proto};
use serde_json::{Value, json};

impl Schema {
    pub fn fields(&self) -> Vec<Field> {
        let message = self.file.messages().next();
        message.map(|it| it.fields().map(|field| describe(&field)).collect()).unwrap_or_default()
    }
}

fn describe(field: &FieldDescriptor) -> Field {
    let (kind, zero) = match field.kind() {
        _ if field.is_map() => (FieldKind::Other, json!({})),
        _ if field.is_list() => (FieldKind::Other, json!([])),
        Kind::Message(_) => (FieldKind::Other, Value::Null),
        Kind::Bool => (FieldKind::Boolean, json!(false)),
        Kind::Double | Kind::Float => (FieldKind::Float, json!(0)),
        Kind::Uint64 | Kind::Fixed64 => (FieldKind::Unsigned, json!(0)),
        Kind::String => (FieldKind::Text, json!("")),
        Kind::Bytes => (FieldKind::Base64Bytes, json!("")),
        Kind::Enum(symbols) => (FieldKind::Text, json!(symbols.default_value().name())),
        _ => (FieldKind::Integer, json!(0)),
    };
    // A field without presence is not encoded while it has its zero value.
    let default = (!field.supports_presence()).then_some(zero).or_else(|| declared_default(field));
    let is_required = field.is_required();
    Field { name: field.name().to_owned(), kind, is_nullable: false, is_required, default }
}

/// The `default` option of proto2. A member of a `oneof` that is not set has no value.
pub(super) fn declared_default(field: &FieldDescriptor) -> Option<Value> {
    if field.field_descriptor_proto().default_value.is_none() || field.containing_oneof().is_some()
    {
        return None;
    }
    Some(match field.default_value() {
        Proto::Bool(truth) => json!(truth),
        Proto::I32(number) => json!(number),
        Proto::I64(number) => json!(number),
        Proto::U32(number) => json!(number),
        Proto::U64(number) => json!(number),
        Proto::F32(number) => short_number(number),
        Proto::F64(number) => json!(number),
        Proto::String(text) => Value::String(text),
        Proto::Bytes(bytes) => Value::String(base::base64::encode(&bytes)),
        Proto::EnumNumber(number) => {
            let symbol = field.kind().as_enum()?.get_value(number)?;
            Value::String(symbol.name().to_owned())
        }
        Proto::Message(_) | Proto::List(_) | Proto::Map(_) => return None,
    })
}
