//! Records in Confluent's framing, for services that display or validate messages.

use crate::Field;
use crate::error::{Code, Error};
use crate::formats::split_frame;
use crate::registry::Registry;
use handle::db::Database;
use kit::resources::compute;
use serde_json::Value;
use std::fmt;

/// Decodes records by the schemas in the registry. Keep one: it caches the schemas that it has
/// read. It checks no permissions.
#[derive(Clone, Debug)]
pub struct Decoder(Registry);

/// A record that fits its schema.
#[derive(Clone, Debug, PartialEq)]
pub struct Decoded {
    /// The id of its schema.
    pub id: u32,
    /// Its content.
    pub json: Value,
    /// The top-level fields with a decimal or a time that was written in another scale or unit than
    /// that schema has. Their values are not converted.
    pub other_units: Vec<String>,
}

/// Why a record was not decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// It has no frame, names an unknown schema, or does not fit its schema.
    Invalid(String),
    /// The registry could not be read. The record may be valid.
    Unavailable(String),
}

impl Decoder {
    /// A decoder on a cluster. It reads nothing until it meets a framed record.
    pub fn new(db: Database) -> Decoder {
        Decoder(Registry::new(db))
    }

    /// Decodes a record that begins with a zero byte and its schema's id.
    pub async fn decode(&self, record: &[u8]) -> Result<Decoded, DecodeError> {
        let (id, rest) = split_frame(record).map_err(DecodeError::Invalid)?;
        let json = self.0.schema(id).await?.decode_framed(rest);
        compute::spend(0).map_err(Error::from)?;
        Ok(Decoded { id, json: json.map_err(|why| misfit(id, &why))?, other_units: Vec::new() })
    }

    /// Decodes such a record as a consumer with the schema `reader` does, and returns that id. A
    /// record of another format keeps its own schema.
    pub async fn decode_as(&self, reader: u32, record: &[u8]) -> Result<Decoded, DecodeError> {
        let (id, rest) = split_frame(record).map_err(DecodeError::Invalid)?;
        let (written, read) = (self.0.schema(id).await?, self.0.schema(reader).await?);
        let mut other_units = Vec::new();
        let (json, shown_as) = match written.decode_framed_as(&read, rest, &mut other_units) {
            Some(json) => (json, reader),
            None => (written.decode_framed(rest), id),
        };
        compute::spend(0).map_err(Error::from)?;
        Ok(Decoded { id: shown_as, json: json.map_err(|why| misfit(id, &why))?, other_units })
    }

    /// Checks that such a record certainly fits its schema, and returns the schema's id.
    pub async fn validate(&self, record: &[u8]) -> Result<u32, DecodeError> {
        let (id, rest) = split_frame(record).map_err(DecodeError::Invalid)?;
        let checked = self.0.schema(id).await?.validate_framed(rest);
        compute::spend(0).map_err(Error::from)?;
        checked.map(|()| id).map_err(|why| misfit(id, &why))
    }

    /// The frame that a record lacks if a header names its schema by a GUID or an id.
    pub async fn frame_of(&self, header: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let Some((guid, rest)) = header.strip_prefix(&[1]).and_then(<[u8]>::split_first_chunk)
        else {
            return split_frame(header).map(|_| header.to_vec()).map_err(DecodeError::Invalid);
        };
        let hex = format!("{:032x}", u128::from_be_bytes(*guid));
        let guid = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &hex[part]).join("-");
        Ok([&[0][..], &self.0.id_of(&guid).await?.to_be_bytes(), rest].concat())
    }

    /// The id of the newest version of a subject, if it has one.
    pub async fn newest(&self, subject: &str) -> Result<Option<u32>, DecodeError> {
        Ok(self.0.subject(subject).await?.visible(false).next_back().map(|version| version.id))
    }

    /// The top-level fields of a schema's records.
    pub async fn fields(&self, id: u32) -> Result<Vec<Field>, DecodeError> {
        Ok(self.0.schema(id).await?.fields())
    }

    /// The inverse of [`Decoder::decode_as`]. A top-level field that is absent gets its default.
    pub async fn encode(&self, id: u32, record: &Value) -> Result<Vec<u8>, DecodeError> {
        let schema = self.0.schema(id).await?;
        let encoded = schema.encode_row(record, id);
        compute::spend(0).map_err(Error::from)?;
        encoded.map_err(|why| misfit(id, &why))
    }

    /// Whether a schema is a version of a subject, such as `orders-value`.
    pub async fn belongs_to(&self, id: u32, subject: &str) -> Result<bool, DecodeError> {
        Ok(self.0.subject(subject).await?.visible(false).any(|version| version.id == id))
    }
}

fn misfit(id: u32, why: &str) -> DecodeError {
    DecodeError::Invalid(format!("it does not fit schema {id}: {why}"))
}

impl From<Error> for DecodeError {
    fn from(error: Error) -> DecodeError {
        match error.code {
            Code::Store | Code::Unavailable => DecodeError::Unavailable(error.message),
            _ => DecodeError::Invalid(error.message),
        }
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (DecodeError::Invalid(why) | DecodeError::Unavailable(why)) = self;
        f.write_str(why)
    }
}

impl std::error::Error for DecodeError {}
