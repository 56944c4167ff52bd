//! The top-level fields of a schema's records, for services that show them as columns.

use serde_json::Value;

/// A field of an Avro record, of the first message of a Protobuf file, or of a JSON object.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// Its name, which is its key in a record's JSON.
    pub name: String,
    /// What it holds.
    pub kind: FieldKind,
    /// Whether it can be null, as opposed to absent.
    pub is_nullable: bool,
    /// Whether a reader fails at a record that lacks it, unless it has a default.
    pub is_required: bool,
    /// What it means if a record lacks it.
    pub default: Option<Value>,
}

/// What a field holds, and how a record's JSON has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldKind {
    /// True or false.
    Boolean,
    /// A signed integer of up to 64 bits. Protobuf writes the long ones as strings.
    Integer,
    /// An unsigned integer of 64 bits, likewise.
    Unsigned,
    /// A floating-point number.
    Float,
    /// A string, or the symbol of an enum.
    Text,
    /// Bytes, each as one character of a string.
    Latin1Bytes,
    /// The same for the unscaled value of a decimal, in two's complement.
    Decimal,
    /// Bytes in base64.
    Base64Bytes,
    /// Anything else.
    Other,
}
