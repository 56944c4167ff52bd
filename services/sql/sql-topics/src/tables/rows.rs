//! Converts between the rows of a topic's table and its records.

use super::definition::OWN_COLUMNS;
use super::errors::{refused, schema_error};
use super::fields;
use base::base64;
use bytes::Bytes;
use schemas::{DecodeError, Decoded, Decoder, Field};
use serde_json::{Map, Value as Document};
use sql_query::topics::{OFFSET, PARTITION, TIMESTAMP};
use sql_types::{Context, DateTime, Error, Json, Level, Result, Value};
use std::collections::BTreeMap;
use topics::Record;

const KEY: usize = 3;
const VALUE: usize = 4;
const HEADERS: usize = 5;
/// How MySQL's JSON begins a binary string. The number of its type and a colon follow.
const BINARY: &str = "base64:type";
/// Confluent's serializers can name the schema in this header, and leave the frame out.
const SCHEMA_HEADER: &str = "__value_schema_id";
/// The end of the year 9999.
const TIMESTAMP_MS_END: i64 = 253_402_300_800_000;
/// A query remembers its fields in so many schemas, and as many frames.
const SCHEMAS_MAX: usize = 64;

type Header = (Bytes, Option<Bytes>);

/// The schema of a table, with those of its fields that are columns.
pub struct Shape {
    decoder: Decoder,
    schema: Option<u32>,
    fields: Vec<Field>,
    /// Those fields as records have them, by the id of the schema as which a record is decoded.
    written: BTreeMap<u32, Vec<Field>>,
    /// The last headers that have named a schema, each with its frame.
    frames: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Shape {
    pub fn new(decoder: Decoder, schema: Option<u32>, fields: Vec<Field>) -> Shape {
        Shape { decoder, schema, fields, written: BTreeMap::new(), frames: BTreeMap::new() }
    }

    /// The record of a new row, and its partition if the row names one.
    pub async fn record(
        &self,
        row: &[Option<Value>],
        now_ms: i64,
        cx: &mut Context,
    ) -> Result<(Record, Option<i64>)> {
        let given = |at: usize| row[at].as_ref().filter(|value| !value.is_null());
        if given(OFFSET).is_some() {
            let why = "The value specified for generated column '_offset' is not allowed.";
            return Err(Error::new(3105, why));
        }
        let timestamp_ms = match given(TIMESTAMP) {
            Some(Value::Timestamp(time)) if !time.is_zero() => time.unix_micros() / 1_000,
            Some(_) => return Err(refused("_timestamp is not a valid time")),
            None => now_ms,
        };
        let value = match (self.schema, self.document(row, cx)?) {
            (Some(id), Some(document)) => {
                Some(self.decoder.encode(id, &document).await.map_err(schema_error)?.into())
            }
            _ => given(VALUE).map(|value| value.to_bytes(cx)),
        };
        let headers =
            given(HEADERS).map(|it| fields::document(it, cx, &header_text)).transpose()?;
        let mut headers = headers.as_ref().map(parse_headers).transpose()?.unwrap_or_default();
        if given(VALUE).is_none() && value.is_some() {
            // The value has a frame, and consumers would prefer a header that was copied along.
            headers.retain(|(name, _)| name != SCHEMA_HEADER);
        }
        let key = given(KEY).map(|key| key.to_bytes(cx));
        let partition = given(PARTITION).map(|it| it.to_i64(cx)).transpose()?;
        Ok((Record { offset: 0, timestamp_ms, key, value, headers }, partition))
    }

    /// The row of a record. Columns that are not `wanted` may be NULL.
    pub async fn row(
        &mut self,
        (partition, record): (u32, Record),
        wanted: &[bool],
        cx: &mut Context,
    ) -> Result<Vec<Value>> {
        let (mut row, offset) = (vec![Value::Null; wanted.len()], record.offset);
        row[PARTITION] = Value::Int(partition.into());
        row[OFFSET] = Value::Int(offset.cast_signed());
        if (0..TIMESTAMP_MS_END).contains(&record.timestamp_ms) {
            let time = DateTime::from_unix_micros(record.timestamp_ms * 1_000);
            row[TIMESTAMP] = Value::Timestamp(DateTime { digits: 3, ..time });
        }
        if wanted[HEADERS] {
            row[HEADERS] = fields::json(&show_headers(&record.headers))?;
        }
        let (own, wanted) = (OWN_COLUMNS.len(), &wanted[OWN_COLUMNS.len()..]);
        if let Some(value) = record.value.as_ref().filter(|_| wanted.contains(&true)) {
            let decoded = self.decode(value, &record.headers).await;
            let incorrect = |why: String| {
                let place = format!("Incorrect value in partition {partition} at offset {offset}");
                Error::new(1366, format!("{place}: {why}"))
            };
            match decoded {
                Ok(Decoded { id, json, other_units }) => {
                    for (at, field) in self.fields.iter().enumerate().filter(|it| wanted[it.0]) {
                        let (name, written) = (&field.name, &self.written[&id][at]);
                        match fields::read(field, written, &json) {
                            _ if fields::is_missing(written, &json) => {
                                cx.record(Level::Warning, incorrect(format!("it lacks {name}")));
                            }
                            _ if other_units.contains(name) => {
                                let why = "has another scale or unit than in the newest schema";
                                cx.warn(incorrect(format!("its field {name} {why}")))?
                            }
                            Some(value) => row[own + at] = value,
                            None => {
                                cx.warn(incorrect(format!("the column {name} cannot hold it")))?
                            }
                        }
                    }
                }
                Err(DecodeError::Invalid(why)) => cx.record(Level::Warning, incorrect(why)),
                Err(unavailable) => return Err(schema_error(unavailable)),
            }
        }
        row[KEY] = record.key.map_or(Value::Null, Value::Binary);
        row[VALUE] = record.value.map_or(Value::Null, Value::Binary);
        Ok(row)
    }

    /// Decodes a value, and makes sure that `written` has its schema.
    async fn decode(
        &mut self,
        value: &Bytes,
        headers: &[Header],
    ) -> std::result::Result<Decoded, DecodeError> {
        let mut value = value.clone();
        if let Some((_, Some(header))) = headers.iter().rfind(|it| it.0 == SCHEMA_HEADER) {
            value = [self.frame(header).await?, &value[..]].concat().into();
        }
        let decoded = match self.schema {
            Some(reader) => self.decoder.decode_as(reader, &value).await?,
            None => self.decoder.decode(&value).await?,
        };
        if !self.written.contains_key(&decoded.id) {
            let written = self.decoder.fields(decoded.id).await?;
            if self.written.len() >= SCHEMAS_MAX {
                self.written.clear();
            }
            let written = self.fields.iter().map(|field| fields::as_in(&written, field));
            self.written.insert(decoded.id, written.collect());
        }
        Ok(decoded)
    }

    async fn frame(&mut self, header: &[u8]) -> std::result::Result<&[u8], DecodeError> {
        if !self.frames.contains_key(header) {
            let frame = self.decoder.frame_of(header).await?;
            if self.frames.len() >= SCHEMAS_MAX {
                self.frames.clear();
            }
            self.frames.insert(header.to_vec(), frame);
        }
        Ok(&self.frames[header])
    }

    /// The fields of a row, unless `_value` is its value.
    fn document(&self, row: &[Option<Value>], cx: &Context) -> Result<Option<Document>> {
        let columns = &row[OWN_COLUMNS.len()..];
        // Some ORMs send JSON's null for an attribute that was not set.
        let is_null = |value: &Value| match value {
            Value::Json(json) => **json == Json::Null,
            other => other.is_null(),
        };
        let has_values = !columns.iter().flatten().all(is_null);
        match &row[VALUE] {
            Some(value) if has_values && !value.is_null() => {
                return Err(refused(
                    "it has both _value and fields of the schema; give one of them",
                ));
            }
            Some(_) if !has_values => return Ok(None),
            None if columns.is_empty() => return Ok(None),
            _ => {}
        }
        let mut object = Map::new();
        for (field, value) in self.fields.iter().zip(columns) {
            // A required field that takes null may have no default.
            let needs_value = field.is_required && field.default.is_none();
            let value = value.as_ref().or(needs_value.then_some(&Value::Null));
            let value = value.map(|value| if is_null(value) { &Value::Null } else { value });
            let written = value.map(|value| fields::write(field, value, cx)).transpose()?;
            object.extend(written.flatten().map(|it| (field.name.clone(), it)));
        }
        Ok(Some(object.into()))
    }
}

/// An object with a string for each header, or an array if its name appears several times.
fn show_headers(headers: &[Header]) -> Document {
    let mut object = Map::new();
    for (name, value) in headers {
        let shown = value.as_ref().map(|value| match str::from_utf8(value) {
            Ok(text) if coded_part(text).is_none() => text.to_owned(),
            _ => binary_text(value),
        });
        let name = String::from_utf8_lossy(name).into_owned();
        match object.get_mut(&name) {
            Some(Document::Array(earlier)) => earlier.push(shown.into()),
            Some(first) => *first = Document::Array(vec![first.take(), shown.into()]),
            None => drop(object.insert(name, shown.into())),
        }
    }
    object.into()
}

fn binary_text(bytes: &[u8]) -> String {
    format!("{BINARY}15:{}", base64::encode(bytes))
}

/// A binary string, or a number with all its digits. A whole number has no fraction.
fn header_text(json: &Json) -> Result<Document> {
    Ok(Document::String(match json {
        Json::Opaque(_, bytes) => binary_text(bytes),
        number => {
            let text = number.to_string();
            let whole = text.split_once('.').filter(|(_, rest)| rest.bytes().all(|it| it == b'0'));
            whole.map_or(&*text, |(digits, _)| digits).to_owned()
        }
    }))
}

/// The base64 in the text of a binary string.
fn coded_part(text: &str) -> Option<&str> {
    let (code, coded) = text.strip_prefix(BINARY)?.split_once(':')?;
    code.parse::<u8>().is_ok().then_some(coded)
}

fn parse_headers(document: &Document) -> Result<Vec<Header>> {
    let expected = || refused(r#"_headers must be an object such as {"name": "text"}"#);
    let mut headers = Vec::new();
    if document.is_null() {
        return Ok(headers);
    }
    for (name, values) in document.as_object().ok_or_else(expected)? {
        for value in values.as_array().map_or(std::slice::from_ref(values), Vec::as_slice) {
            let bytes = match value {
                Document::Null => None,
                Document::String(text) => Some(match coded_part(text) {
                    Some(coded) => base64::decode(&coded.replace('\n', "")).ok_or_else(expected)?,
                    None => text.clone().into_bytes(),
                }),
                Document::Bool(_) | Document::Number(_) => Some(value.to_string().into_bytes()),
                Document::Array(_) | Document::Object(_) => return Err(expected()),
            };
            headers.push((name.clone().into(), bytes.map(Bytes::from)));
        }
    }
    Ok(headers)
}
