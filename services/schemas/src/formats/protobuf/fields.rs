//! The fields of a file's first message.

use super::Schema;
use crate::{Field, FieldKind};
use prost_reflect::{FieldDescriptor, Kind};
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
    let default = (!field.supports_presence()).then_some(zero);
    Field { name: field.name().to_owned(), kind, is_nullable: false, default }
}
