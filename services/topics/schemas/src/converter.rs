//! Converts records between JSON and an encoding, by the text of a schema.

use crate::formats::thrift::Idl;
use crate::formats::{Format, Import, Schema};
use serde_json::Value;
use thrift::Protocol;

/// An encoding of records, which also determines the language of their schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Encoding {
    /// Avro's binary encoding
    Avro,
    /// Protocol Buffers
    Protobuf,
    /// Thrift's binary protocol
    Thrift,
    /// Thrift's compact protocol
    ThriftCompact,
    /// JSON that is checked against a JSON Schema
    Json,
}

/// A parsed schema with its encoding. Its records have no header.
#[derive(Debug)]
pub struct Converter(Language);

#[derive(Debug)]
enum Language {
    OfRegistry(Box<Schema>),
    Thrift(Idl, Protocol),
}

impl Converter {
    /// Parses a schema. Each import must come after those that it needs itself.
    pub fn new(encoding: Encoding, text: &str, imports: &[Import]) -> Result<Converter, String> {
        let schema =
            |format| Ok(Language::OfRegistry(Schema::parse(format, text, imports)?.into()));
        let idl = |protocol| Ok(Language::Thrift(Idl::parse(text, imports)?, protocol));
        let language = match encoding {
            Encoding::Avro => schema(Format::Avro),
            Encoding::Protobuf => schema(Format::Protobuf),
            Encoding::Json => schema(Format::Json),
            Encoding::Thrift => idl(Protocol::Binary),
            Encoding::ThriftCompact => idl(Protocol::Compact),
        };
        language.map(Converter)
    }

    /// Encodes a record. `name` is a Protobuf message or a Thrift struct, by default the first.
    pub fn encode(&self, record: &Value, name: Option<&str>) -> Result<Vec<u8>, String> {
        match &self.0 {
            Language::OfRegistry(schema) => schema.encode(record, name, None),
            Language::Thrift(idl, protocol) => idl.encode(*protocol, record, name),
        }
    }

    /// Decodes a record.
    pub fn decode(&self, bytes: &[u8], name: Option<&str>) -> Result<Value, String> {
        match &self.0 {
            Language::OfRegistry(schema) => schema.decode(bytes, name),
            Language::Thrift(idl, protocol) => idl.decode(*protocol, bytes, name),
        }
    }
}
