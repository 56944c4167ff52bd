//! Converts between the values of columns and the fields of a record's JSON.

use super::errors::refused;
use base::base64;
use schemas::{Field, FieldKind};
use serde_json::Value as Document;
use sql_types::{Collation, Context, Json, Kind, Result, Type, Value};
use std::sync::Arc;

/// Below this, a floating-point number holds every integer.
const EXACT_END: f64 = (1_u64 << 53) as f64;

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

/// The kind that a field has in the records of a schema, which may be of another format.
pub fn kind_in(written: &[Field], field: &Field) -> FieldKind {
    // A JSON object may have properties that its schema does not list.
    written.iter().find(|it| it.name == field.name).unwrap_or(field).kind
}

/// The value of a field, which a record has as `kind`. Returns `None` if the column cannot hold it.
pub fn read(field: &Field, kind: FieldKind, record: &Document) -> Option<Value> {
    let written = record.get(&field.name).map(|it| (kind, it));
    let found = written.or(field.default.as_ref().map(|it| (field.kind, it)));
    let Some((kind, found)) = found.filter(|it| !it.1.is_null()) else { return Some(Value::Null) };
    let text = found.as_str();
    // JSON Schema counts 2.0 as an integer.
    let whole = || found.as_f64().filter(|it| it.fract() == 0.0 && it.abs() < EXACT_END);
    Some(match field.kind {
        FieldKind::Boolean => Value::Int(found.as_bool()?.into()),
        FieldKind::Integer => {
            let number = found.as_i64().or_else(|| text?.parse().ok());
            Value::Int(number.or_else(|| whole().map(|it| it as i64))?)
        }
        FieldKind::Unsigned => Value::UInt(found.as_u64().or_else(|| text?.parse().ok())?),
        FieldKind::Float => Value::Double(found.as_f64()?),
        FieldKind::Text => Value::Text(match text {
            Some(text) => String::from_utf8(bytes(kind, text)?).ok()?.into(),
            // Protobuf has the number of a symbol that its schema lacks.
            None => found.to_string().into(),
        }),
        FieldKind::Latin1Bytes | FieldKind::Base64Bytes => {
            Value::Binary(bytes(kind, text?)?.into())
        }
        FieldKind::Other => json(found).ok()?,
    })
}

/// The encoded bytes of a string or of bytes. A new version may read the one as the other.
fn bytes(kind: FieldKind, text: &str) -> Option<Vec<u8>> {
    match kind {
        FieldKind::Latin1Bytes => text.chars().map(|it| u8::try_from(it).ok()).collect(),
        FieldKind::Base64Bytes => base64::decode(text),
        _ => Some(text.into()),
    }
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
