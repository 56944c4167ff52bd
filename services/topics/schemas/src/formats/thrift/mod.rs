//! Thrift's IDL, and the conversion of its structs to and from JSON.
//!
//! | Thrift | JSON |
//! | --- | --- |
//! | struct, union, exception | an object, by the names of the fields |
//! | enum | the name, or the number if the IDL has no name for it |
//! | binary, uuid | base 64, and the usual text |
//! | list, set | an array |
//! | map | an object if the keys are strings, and otherwise an array of pairs |

mod decode;
mod defaults;
mod encode;
mod lexer;
mod parser;
#[cfg(test)]
mod tests;

use super::DEPTH_MAX;
use super::position::Fault;
use serde_json::Value;
use std::collections::BTreeMap;
use thrift::Type;

/// How much one record may cost, roughly in bytes of memory. Defaults and the names of fields make
/// it larger than its input.
const BUDGET: usize = 256 << 20;
const VALUE_COST: usize = 32;

/// The types of a file and of those that it includes.
#[derive(Debug, Default)]
pub struct Idl {
    definitions: Vec<Definition>,
    /// The index of each definition. Those of an included file have its name and a dot in front.
    names: BTreeMap<String, usize>,
    first_struct: Option<usize>,
}

#[derive(Debug)]
enum Definition {
    /// A name that has been used. None is left in a parsed file.
    Missing,
    Alias(Kind),
    Enum(Enum),
    Struct(Struct),
}

#[derive(Clone, Debug, PartialEq)]
enum Kind {
    String,
    /// Any other type that has no parts.
    Scalar(Type),
    /// A list or a set.
    Items(Type, Box<Kind>),
    Map(Box<[Kind; 2]>),
    Named(usize),
}

#[derive(Debug, Default)]
struct Enum {
    numbers: BTreeMap<String, i32>,
    names: BTreeMap<i32, String>,
}

#[derive(Debug)]
struct Struct {
    /// In the order of their ids.
    fields: Vec<Field>,
    is_union: bool,
}

#[derive(Debug)]
struct Field {
    id: i16,
    name: String,
    kind: Kind,
    is_required: bool,
    /// With what it costs to copy it.
    default: Option<(Value, usize)>,
}

/// A type without its aliases.
#[derive(Clone, Copy)]
enum Shape<'a> {
    String,
    Scalar(Type),
    Items(Type, &'a Kind),
    Map(&'a [Kind; 2]),
    Enum(&'a Enum),
    Struct(&'a Struct),
}

/// What is left of [`BUDGET`].
struct Budget(usize);

impl Idl {
    /// The struct with this name, or else the file's first.
    fn root(&self, name: Option<&str>) -> Result<Kind, String> {
        let Some(name) = name else {
            return Ok(Kind::Named(self.first_struct.ok_or("the schema has no struct")?));
        };
        let found = self.names.get(name).map(|index| Kind::Named(*index));
        let found = found.filter(|kind| matches!(self.shape(kind), Shape::Struct(_)));
        found.ok_or_else(|| format!("the schema has no struct named {name}"))
    }

    fn shape<'a>(&'a self, kind: &'a Kind) -> Shape<'a> {
        match kind {
            Kind::String => Shape::String,
            Kind::Scalar(scalar) => Shape::Scalar(*scalar),
            Kind::Items(collection, item) => Shape::Items(*collection, item),
            Kind::Map(kinds) => Shape::Map(kinds),
            Kind::Named(index) => match &self.definitions[*index] {
                Definition::Alias(kind) => self.shape(kind),
                Definition::Enum(values) => Shape::Enum(values),
                Definition::Struct(fields) => Shape::Struct(fields),
                Definition::Missing => unreachable!("the parser refuses undefined types"),
            },
        }
    }

    fn wire_type(&self, kind: &Kind) -> Type {
        match self.shape(kind) {
            Shape::String => Type::Binary,
            Shape::Scalar(wire) | Shape::Items(wire, _) => wire,
            Shape::Map(_) => Type::Map,
            Shape::Enum(_) => Type::I32,
            Shape::Struct(_) => Type::Struct,
        }
    }

    /// Whether a map with such keys is a JSON object.
    fn is_string(&self, kind: &Kind) -> bool {
        matches!(self.shape(kind), Shape::String)
    }
}

impl Budget {
    fn spend(&mut self, bytes: usize, depth: usize) -> Result<(), Fault> {
        if depth > DEPTH_MAX {
            return Err(format!("it is nested more than {DEPTH_MAX} levels deep").into());
        }
        let too_large = || format!("it expands to more than {BUDGET} bytes");
        self.0 = self.0.checked_sub(VALUE_COST + bytes).ok_or_else(too_large)?;
        Ok(())
    }
}
