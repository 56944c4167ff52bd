//! The registry's three schema languages, and Thrift. Nothing here does I/O: a schema can refer
//! only to the texts that its caller passes in, never to a file or a URL.

mod avro;
pub mod exact;
mod footprint;
mod json;
mod position;
mod protobuf;
#[cfg(test)]
mod tests;
pub mod thrift;

pub use footprint::Footprint;

use kit::resources::compute;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The longest schema.
pub const SCHEMA_BYTES_MAX: usize = 1 << 20;
/// How deeply types and records may be nested.
const DEPTH_MAX: usize = 100;
/// The most reasons that a compatibility check reports.
const PROBLEMS_MAX: usize = 20;
/// The memory and the work that parsing takes for each byte of text.
const PARSED_BYTES: usize = 32;
const PARSING_WORK: usize = 100;

/// A schema language.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    #[default]
    Avro,
    Protobuf,
    Json,
}

/// A schema that another one refers to.
#[derive(Clone, Debug)]
pub struct Import {
    /// The name of an Avro type, the path of an imported file, or the target of a `$ref`.
    pub name: String,
    /// The schema.
    pub text: String,
}

/// A valid schema, together with everything that it refers to.
#[derive(Debug)]
pub enum Schema {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json(json::Schema),
}

impl Schema {
    /// Parses a schema. Each import must come after those that it needs itself.
    pub fn parse(format: Format, text: &str, imports: &[Import]) -> Result<Schema, String> {
        let schema = Schema::parse_within(format, text, imports, &mut Footprint::default())?;
        schema.check_new()?;
        Ok(schema)
    }

    /// Fails for a flaw that is tolerated only in imported schemas.
    pub fn check_new(&self) -> Result<(), String> {
        match self {
            Schema::Avro(avro::Schema { wrong_default: Some(why), .. }) => Err(why.clone()),
            Schema::Protobuf(schema) => schema.check_new(),
            Schema::Avro(_) | Schema::Json(_) => Ok(()),
        }
    }

    /// Parses a schema that may have been imported, and accounts for its memory.
    pub fn parse_within(
        format: Format,
        text: &str,
        imports: &[Import],
        size: &mut Footprint,
    ) -> Result<Schema, String> {
        let text = checked(text)?;
        let bytes = text.len() + imports.iter().map(|it| it.text.len()).sum::<usize>();
        size.grow(bytes * PARSED_BYTES)?;
        let parsed = compute::run(bytes * PARSING_WORK, || match format {
            Format::Avro => avro::Schema::parse(text, imports, size).map(Schema::Avro),
            Format::Protobuf => protobuf::Schema::parse(text, imports, size).map(Schema::Protobuf),
            Format::Json => json::Schema::parse(text, imports, size).map(Schema::Json),
        });
        parsed.map_err(|why| size.stop(why))?
    }

    pub fn format(&self) -> Format {
        match self {
            Schema::Avro(_) => Format::Avro,
            Schema::Protobuf(_) => Format::Protobuf,
            Schema::Json(_) => Format::Json,
        }
    }

    /// The top-level fields of its records. There are none if those are no objects.
    pub fn fields(&self) -> Vec<crate::Field> {
        match self {
            Schema::Avro(schema) => schema.fields(),
            Schema::Protobuf(schema) => schema.fields(),
            Schema::Json(schema) => schema.fields().to_vec(),
        }
    }

    /// Encodes the fields of a table's row after Confluent's header. Absent ones get their defaults.
    pub fn encode_row(&self, record: &Value, id: u32) -> Result<Vec<u8>, String> {
        let filled = match self {
            Schema::Avro(schema) => {
                let mut out = frame(id);
                return avro::encode_row(schema, record, &mut out).map(|()| out);
            }
            Schema::Protobuf(_) => None,
            Schema::Json(schema) => schema.with_defaults(record),
        };
        self.encode(filled.as_ref().unwrap_or(record), None, Some(id))
    }

    /// The text that clients get.
    pub fn text(&self) -> &str {
        match self {
            Schema::Avro(schema) => &schema.text,
            Schema::Protobuf(schema) => &schema.text,
            Schema::Json(schema) => &schema.text,
        }
    }

    /// The same for `format=serialized`, which makes a difference only for Protobuf.
    pub fn serialized(&self) -> String {
        match self {
            Schema::Protobuf(schema) => schema.serialized(),
            Schema::Avro(_) | Schema::Json(_) => self.text().to_owned(),
        }
    }

    /// The text in lines, for people and for diffs.
    pub fn pretty(&self) -> String {
        match self {
            Schema::Protobuf(_) => self.text().to_owned(),
            Schema::Avro(_) | Schema::Json(_) => position::reformat(self.text(), true),
        }
    }

    /// A text that is equal for schemas that differ only in spelling. Stored ids are found by its
    /// hash, so it must not change between releases.
    pub fn canonical(&self) -> String {
        match self {
            Schema::Avro(schema) => schema.text.clone(),
            Schema::Protobuf(schema) => schema.canonical(),
            Schema::Json(schema) => schema.canonical(),
        }
    }

    /// Why this schema cannot read all data of `writer`. It is empty if it can.
    pub fn problems_reading(&self, writer: &Schema) -> Vec<String> {
        let mut problems = match (self, writer) {
            (Schema::Avro(reader), Schema::Avro(writer)) => avro::problems(reader, writer),
            (Schema::Protobuf(reader), Schema::Protobuf(writer)) => {
                protobuf::problems(reader, writer)
            }
            (Schema::Json(reader), Schema::Json(writer)) => json::problems(reader, writer),
            _ => vec![format!("{:?} cannot read {:?}", self.format(), writer.format())],
        };
        problems.truncate(PROBLEMS_MAX);
        problems
    }

    /// Encodes a record, after Confluent's header if `id` is given. `message` names a Protobuf
    /// message; the default is the file's first one.
    pub fn encode(
        &self,
        record: &Value,
        message: Option<&str>,
        id: Option<u32>,
    ) -> Result<Vec<u8>, String> {
        let mut out = id.map(frame).unwrap_or_default();
        match self {
            Schema::Avro(schema) => avro::encode(schema, record, &mut out)?,
            Schema::Protobuf(schema) => schema.encode(record, message, id.is_some(), &mut out)?,
            Schema::Json(schema) => {
                json::validate(schema, record, json::Unchecked::Refuse)?;
                out.extend(record.to_string().bytes());
            }
        }
        Ok(out)
    }

    /// Decodes a record that has no header.
    pub fn decode(&self, bytes: &[u8], message: Option<&str>) -> Result<Value, String> {
        match self {
            Schema::Avro(schema) => avro::decode(schema, bytes),
            Schema::Protobuf(schema) => schema.decode(bytes, message),
            Schema::Json(schema) => {
                let record = position::parse(bytes)?;
                json::validate(schema, &record, json::Unchecked::Skip).map(|()| record)
            }
        }
    }

    /// Checks what follows the schema's id in Confluent's framing. Unlike decoding, it refuses a
    /// record that it cannot check completely.
    pub fn validate_framed(&self, bytes: &[u8]) -> Result<(), String> {
        match self {
            Schema::Json(schema) => {
                json::validate(schema, &position::parse(bytes)?, json::Unchecked::Refuse)
            }
            Schema::Avro(_) | Schema::Protobuf(_) => self.decode_framed(bytes).map(drop),
        }
    }

    /// Decodes what follows the schema's id in Confluent's framing.
    pub fn decode_framed(&self, bytes: &[u8]) -> Result<Value, String> {
        match self {
            Schema::Protobuf(schema) => schema.decode_indexed(bytes),
            Schema::Avro(_) | Schema::Json(_) => self.decode(bytes, None),
        }
    }

    /// The same as the readers of another schema see it, unless that has another format. It adds
    /// to `other_units` as [`Decoded`](crate::Decoded) describes.
    pub fn decode_framed_as(
        &self,
        reader: &Schema,
        bytes: &[u8],
        other_units: &mut Vec<String>,
    ) -> Option<Result<Value, String>> {
        Some(match (self, reader) {
            (Schema::Avro(own), Schema::Avro(reader)) => {
                let mut record = match std::ptr::eq(own, reader) {
                    true => avro::decode(own, bytes),
                    false => avro::decode_as((reader, own), bytes, other_units),
                };
                record.iter_mut().for_each(|record| reader.mark_decimals(record));
                record
            }
            (Schema::Protobuf(own), Schema::Protobuf(reader)) => own.decode_as(reader, bytes),
            // Consumers need not validate, and validators differ in patterns and between drafts.
            (Schema::Json(_), Schema::Json(_)) => position::parse(bytes).and_then(|record| {
                let why = format!("got {}, expected an object", excerpt(&record));
                if record.is_object() { Ok(record) } else { Err(why) }
            }),
            _ => return None,
        })
    }
}

fn frame(id: u32) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..]].concat()
}

/// Splits a record in Confluent's framing into its schema's id and the rest.
pub fn split_frame(record: &[u8]) -> Result<(u32, &[u8]), String> {
    match record {
        [0, a, b, c, d, rest @ ..] => Ok((u32::from_be_bytes([*a, *b, *c, *d]), rest)),
        _ => Err("it does not begin with a zero byte and a schema id of four bytes".into()),
    }
}

/// A schema's text without a byte order mark, unless it is too long.
fn checked(text: &str) -> Result<&str, String> {
    match text.len() {
        ..=SCHEMA_BYTES_MAX => Ok(text.trim_start_matches('\u{feff}')),
        size => Err(format!("it has {size} bytes, and the limit is {SCHEMA_BYTES_MAX}")),
    }
}

/// Appends a zigzag varint, as Avro and Confluent's message indexes use them.
fn put_zigzag(number: i64, out: &mut Vec<u8>) {
    prost::encoding::encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

fn take_zigzag(input: &mut &[u8]) -> Result<i64, String> {
    let raw = prost::encoding::decode_varint(input).map_err(|_| "a number is cut off")?;
    Ok((raw >> 1).cast_signed() ^ -(raw & 1).cast_signed())
}

/// The beginning of a value, for an error message.
fn excerpt(value: &Value) -> String {
    let text = match value {
        Value::Array(items) if !items.is_empty() => return "an array".into(),
        Value::Object(entries) if !entries.is_empty() => return "an object".into(),
        Value::String(text) => Value::from(text.chars().take(60).collect::<String>()).to_string(),
        other => other.to_string(),
    };
    text.replace(char::is_control, " ")
}

/// JSON has no numbers for these three, so they are strings.
const SPECIAL_FLOATS: [(&str, f64); 3] =
    [("NaN", f64::NAN), ("Infinity", f64::INFINITY), ("-Infinity", f64::NEG_INFINITY)];

fn float(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| Some(SPECIAL_FLOATS.iter().find(|(name, _)| value == name)?.1))
}

/// By way of its shortest text, so that 0.1 does not become 0.10000000149.
fn short_number(float: f32) -> Value {
    number(float.to_string().parse().unwrap_or(0.0))
}

fn number(float: f64) -> Value {
    let special = SPECIAL_FLOATS.iter().find(|(_, it)| *it == float || float.is_nan());
    special.map_or(float.into(), |(name, _)| (*name).into())
}
