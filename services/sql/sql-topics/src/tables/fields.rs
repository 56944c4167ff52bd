//! Converts between the values of columns and the fields of a record's JSON.

use super::errors::refused;
use base::base64;
use schemas::{Field, FieldKind};
use serde_json::Value as Document;
use sql_query::topics::DECIMAL_FIELD;
use sql_types::{Collation, Context, Decimal, Json, Kind, Result, Type, Value};
use std::sync::Arc;

/// Below this, a floating-point number holds every integer.
const EXACT_END: f64 = (1_u64 << 53) as f64;
/// As deep as JSON is parsed.
const DEPTH_MAX: usize = 128;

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
        FieldKind::Decimal => Type { collation: Collation::Binary, ..Type::new(DECIMAL_FIELD) },
        FieldKind::Other => Type::json(),
    }
}

/// A field as the records of a schema have it, which may be of another format.
pub fn as_in(written: &[Field], field: &Field) -> Field {
    // A JSON object may have properties that its schema does not list.
    let unlisted = || Field { is_required: true, default: None, ..field.clone() };
    written.iter().find(|it| it.name == field.name).cloned().unwrap_or_else(unlisted)
}

/// Whether a record lacks a field for which its readers need a value.
pub fn is_missing(written: &Field, record: &Document) -> bool {
    written.is_required && written.default.is_none() && record.get(&written.name).is_none()
}

/// The value of a field that a record has as `written`. Returns `None` if the column cannot hold it.
pub fn read(field: &Field, written: &Field, record: &Document) -> Option<Value> {
    let (kind, found) = (written.kind, record.get(&field.name).or(written.default.as_ref()));
    let Some(found) = found.filter(|it| !it.is_null()) else { return Some(Value::Null) };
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
        FieldKind::Float => {
            let (double, exact) = (found.as_f64()?, found.as_number()?.as_i128());
            exact
                .is_none_or(|it| stands_for(double, &it.into()))
                .then_some(Value::Double(double))?
        }
        FieldKind::Text => Value::Text(match text {
            Some(text) => String::from_utf8(bytes(kind, text)?).ok()?.into(),
            // Protobuf has the number of a symbol that its schema lacks.
            None => found.to_string().into(),
        }),
        FieldKind::Latin1Bytes | FieldKind::Decimal | FieldKind::Base64Bytes => {
            Value::Binary(bytes(kind, text?)?.into())
        }
        FieldKind::Other => json(found).ok()?,
    })
}

/// Whether a number is a double's exact value or its shortest text, so that no digit is lost.
fn stands_for(double: f64, number: &Decimal) -> bool {
    let is_number = |text: String| text.parse::<Decimal>().is_ok_and(|it| it == *number);
    is_number(double.to_string()) || double.fract() == 0.0 && is_number(format!("{double:.0}"))
}

/// The encoded bytes of a string or of bytes. A new version may read the one as the other.
fn bytes(kind: FieldKind, text: &str) -> Option<Vec<u8>> {
    match kind {
        FieldKind::Latin1Bytes | FieldKind::Decimal => {
            text.chars().map(|it| u8::try_from(it).ok()).collect()
        }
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
        (FieldKind::Latin1Bytes | FieldKind::Decimal, _) => {
            String::from_iter(value.to_bytes(cx).iter().copied().map(char::from)).into()
        }
        (FieldKind::Base64Bytes, _) => base64::encode(&value.to_bytes(cx)).into(),
        (FieldKind::Other, _) => document(value, cx, &|json| nested_scalar(field, json))?,
    }))
}

pub fn json(document: &Document) -> Result<Value> {
    Ok(Value::Json(Arc::new(Json::parse(&document.to_string())?)))
}

/// Converts a number or a binary string, for which JSON's text would not be exact.
type Scalar<'a> = &'a dyn Fn(&Json) -> Result<Document>;

/// The content of a JSON column.
pub fn document(value: &Value, cx: &Context, scalar: Scalar<'_>) -> Result<Document> {
    match value {
        Value::Json(json) => convert(json, scalar, 0),
        other => convert(&Json::parse(&other.to_text(cx))?, scalar, 0),
    }
}

fn convert(json: &Json, scalar: Scalar<'_>, depth: usize) -> Result<Document> {
    if depth > DEPTH_MAX {
        return Err(refused(format!("its JSON is nested more than {DEPTH_MAX} levels deep")));
    }
    sql_types::work::spend(100)?;
    let inner = |json: &Json| convert(json, scalar, depth + 1);
    Ok(match json {
        Json::Null => Document::Null,
        Json::Bool(truth) => (*truth).into(),
        Json::String(text) => text.as_str().into(),
        Json::Date(_) | Json::DateTime(_) | Json::Time(_) => {
            json.to_string().trim_matches('"').into()
        }
        Json::Array(items) => Document::Array(items.iter().map(inner).collect::<Result<_>>()?),
        Json::Object(members) => {
            let members = members.iter().map(|(name, json)| Ok((name.clone(), inner(json)?)));
            Document::Object(members.collect::<Result<_>>()?)
        }
        Json::Int(_) | Json::UInt(_) | Json::Double(_) | Json::Decimal(_) | Json::Opaque(..) => {
            scalar(json)?
        }
    })
}

fn nested_scalar(field: &Field, json: &Json) -> Result<Document> {
    Ok(match json {
        Json::Int(integer) => (*integer).into(),
        Json::UInt(integer) => (*integer).into(),
        Json::Double(double) => (*double).into(),
        Json::Decimal(decimal) => {
            let is_whole = decimal.plus(&decimal.truncate(0).negated()).is_zero();
            let whole = is_whole.then(|| serde_json::Number::from_i128(decimal.to_i128()));
            match (whole.flatten(), decimal.to_f64()) {
                (Some(whole), _) => Document::Number(whole),
                (None, double) if stands_for(double, decimal) => double.into(),
                (None, _) => {
                    return Err(refused(format!(
                        "the field {} has the number {decimal} within its JSON, which has more \
                         digits than a double; round it, or give it as CAST(x AS DOUBLE) or as a \
                         string",
                        field.name
                    )));
                }
            }
        }
        _ => {
            return Err(refused(format!(
                "the field {} has a binary string within its JSON; give text as CONVERT(x USING \
                 utf8mb4), bytes of Protobuf in base64, and bytes of Avro with one character from \
                 U+0000 to U+00FF for each",
                field.name
            )));
        }
    })
}
