//! Avro schemas, by the Avro specification 1.12.
//!
//! The crate `apache-avro` is not used because its compatibility check follows neither references
//! to named types nor their aliases, and its errors have no position.

mod codec;
mod decimals;
mod evolution;
mod fields;
mod logical;
mod parser;
mod resolution;

pub use codec::{decode, encode, encode_row};
pub use evolution::decode_as;
pub use resolution::problems;

use logical::Logical;
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Debug)]
pub struct Schema {
    /// The normal form: no white space, attributes in a fixed order, no redundant namespace. Unlike
    /// the specification's Parsing Canonical Form, it keeps defaults, docs and other attributes.
    pub text: String,
    /// Why a default does not fit its field, if one does not. Such a field counts as having none.
    pub wrong_default: Option<String>,
    root: Type,
    root_logical: Logical,
    /// The named types, including those of the imports.
    named: Vec<Named>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Type {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    /// An index into [`Schema::named`].
    Named(usize),
}

const PRIMITIVES: [(&str, Type); 8] = [
    ("null", Type::Null),
    ("boolean", Type::Boolean),
    ("int", Type::Int),
    ("long", Type::Long),
    ("float", Type::Float),
    ("double", Type::Double),
    ("bytes", Type::Bytes),
    ("string", Type::String),
];

#[derive(Debug)]
struct Named {
    full_name: String,
    /// Full names.
    aliases: Vec<String>,
    shape: Shape,
    logical: Logical,
}

#[derive(Debug)]
enum Shape {
    Record(Vec<Field>),
    Enum { symbols: Vec<String>, indexes: BTreeMap<String, usize>, has_default: bool },
    Fixed(usize),
}

#[derive(Debug)]
struct Field {
    name: String,
    aliases: Vec<String>,
    kind: Type,
    logical: Logical,
    default: Option<Value>,
}

impl Schema {
    /// The fields of a type that is a record.
    fn fields_of(&self, kind: &Type) -> Option<&[Field]> {
        let Type::Named(index) = kind else { return None };
        let Shape::Record(fields) = &self.named[*index].shape else { return None };
        Some(fields)
    }

    /// The name that stands for a type in messages and in the JSON encoding of a union.
    fn name_of(&self, kind: &Type) -> &str {
        match kind {
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Named(index) => &self.named[*index].full_name,
            _ => PRIMITIVES.iter().find(|(_, known)| known == kind).map_or("", |(name, _)| name),
        }
    }
}

/// The namespace and the name in a full name.
fn split_name(full_name: &str) -> (&str, &str) {
    full_name.rsplit_once('.').unwrap_or(("", full_name))
}
