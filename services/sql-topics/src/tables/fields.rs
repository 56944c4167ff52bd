//! Converts between the values of columns and the fields of a record's JSON.

use super::errors::refused;
use base::base64;
use schemas::{Field, FieldKind};
use serde_json::Value as Document;
use sql_types::{Collation, Context, Json, Kind, Result, Type, Value};
use std::sync::Arc;

pub fn blob() -> Type {
    Type { collation: Collation::Binary, ..Type::new(Kind::LongText) }
}

pub fn column_type(kind: FieldKind) -> Type {
    match kind {
        FieldKind::Boolean => Type { length: 1, ..Type::new(Kind::TinyInt) },
        FieldKind::Integer => Type::bigint(),
        FieldKind::Unsigned => Type::unsigned_bigint(),
        FieldKind::Float => Type::double(),
        FieldKind::Text => Type::new(Kind::LongText),
        FieldKind::Latin1Bytes | FieldKind::Base64Bytes => blob(),
        FieldKind::Other => Type::json(),
    }
}

/// The value of a field in a record of any version. Returns `None` if the column cannot hold it.
pub fn read(field: &Field, record: &Document) -> Option<Value> {
    let found = record.get(&field.name).or(field.default.as_ref());
    let Some(found) = found.filter(|it| !it.is_null()) else { return Some(Value::Null) };
    let text = found.as_str();
    Some(match field.kind {
        FieldKind::Boolean => Value::Int(found.as_bool()?.into()),
        FieldKind::Integer => Value::Int(found.as_i64().or_else(|| text?.parse().ok())?),
        FieldKind::Unsigned => Value::UInt(found.as_u64().or_else(|| text?.parse().ok())?),
        FieldKind::Float => Value::Double(found.as_f64()?),
        // Protobuf has the number of a symbol that its schema lacks.
        FieldKind::Text => Value::Text(text.map_or_else(|| found.to_string(), String::from).into()),
        FieldKind::Latin1Bytes => {
            let bytes = text?.chars().map(|it| u8::try_from(it).ok());
            Value::Binary(bytes.collect::<Option<Vec<u8>>>()?.into())
        }
        FieldKind::Base64Bytes => Value::Binary(base64::decode(text?)?.into()),
        FieldKind::Other => json(found).ok()?,
    })
}

/// The inverse of [`read`], for a value of the field's column. Returns `None` to leave it out.
pub fn write(field: &Field, value: &Value, cx: &Context) -> Result<Option<Document>> {
    Ok(Some(match (field.kind, value) {
        (_, Value::Null) => return Ok(field.is_nullable.then_some(Document::Null)),
        (FieldKind::Boolean, _) => (value.truth(cx)? == Some(true)).into(),
        (FieldKind::Integer, _) => value.to_i64(cx)?.into(),
        (FieldKind::Unsigned, _) => value.to_u64(cx)?.into(),
        (FieldKind::Float, _) => value.to_f64(cx)?.into(),
        (FieldKind::Text, _) => value.to_text(cx).into(),
        (FieldKind::Latin1Bytes, _) => {
            String::from_iter(value.to_bytes(cx).iter().copied().map(char::from)).into()
        }
        (FieldKind::Base64Bytes, _) => base64::encode(&value.to_bytes(cx)).into(),
        (FieldKind::Other, _) => document(value, cx)?,
    }))
}

pub fn json(document: &Document) -> Result<Value> {
    Ok(Value::Json(Arc::new(Json::parse(&document.to_string())?)))
}

/// The content of a JSON column.
pub fn document(value: &Value, cx: &Context) -> Result<Document> {
    serde_json::from_slice(&value.to_bytes(cx)).map_err(refused)
}
