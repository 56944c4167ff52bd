//! Shows a record as the readers of another version see it, by the rules of "Schema Resolution".
//!
//! Where those rules find no match, the value stays as it was written, and a field is left out.
//! But a record of the reader must match, or else its defaults would pass for values.

use super::codec::{BUDGET, decode, decoded_default, from_latin1, is_optional, latin1};
use super::resolution::choose;
use super::{Field, Schema, Type};
use crate::formats::position::Fault;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

pub fn decode_as(reader: &Schema, writer: &Schema, input: &[u8]) -> Result<Value, String> {
    let mut conversion = Conversion { reader, writer, budget: BUDGET };
    let record = conversion.value(&reader.root, &writer.root, &decode(writer, input)?);
    record.map_err(|fault| fault.pointed())
}

/// It recurses no deeper than the decoded value, and charges a budget for all that it adds.
struct Conversion<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    budget: usize,
}

impl Conversion<'_> {
    fn spend(&mut self, cost: usize) -> Result<(), Fault> {
        let too_large = || format!("the record expands to more than {BUDGET} bytes");
        self.budget = self.budget.checked_sub(cost).ok_or_else(too_large)?;
        Ok(())
    }

    fn value(&mut self, read: &Type, written: &Type, value: &Value) -> Result<Value, Fault> {
        let (reader, writer) = (self.reader, self.writer);
        self.spend(1 + value.as_str().map_or(0, str::len))?;
        Ok(match (read, written, value) {
            (_, _, Value::Null) => Value::Null,
            (_, Type::Union(branches), _) => {
                self.spend(branches.len())?;
                let (branch, inner) = branch_of(writer, branches, value).ok_or("it has no type")?;
                self.value(read, branch, inner)?
            }
            (Type::Union(branches), _, _) => self.as_union(branches, written, value)?,
            (Type::Array(read), Type::Array(written), Value::Array(items)) => {
                let items = items.iter().map(|item| self.value(read, written, item));
                Value::Array(items.collect::<Result<_, Fault>>()?)
            }
            (Type::Map(read), Type::Map(written), Value::Object(entries)) => {
                let mut object = Map::new();
                for (key, item) in entries {
                    object.insert(key.clone(), self.value(read, written, item)?);
                }
                object.into()
            }
            (Type::Bytes, Type::String, Value::String(text)) => from_latin1(text.as_bytes()),
            (Type::String, Type::Bytes, _) => {
                let text = latin1(value).and_then(|bytes| String::from_utf8(bytes).ok());
                text.ok_or("a string is not UTF-8")?.into()
            }
            _ => match (reader.fields_of(read), writer.fields_of(written)) {
                (Some(fields), Some(sources))
                    if choose((reader, writer), std::slice::from_ref(read), written).is_some() =>
                {
                    self.record(fields, sources, value)?
                }
                (Some(_), _) => {
                    let (got, expected) = (writer.name_of(written), reader.name_of(read));
                    return Err(format!("got {got}, expected the record {expected}").into());
                }
                _ => value.clone(),
            },
        })
    }

    fn as_union(&mut self, read: &[Type], written: &Type, value: &Value) -> Result<Value, Fault> {
        self.spend(read.len())?;
        let Some(branch) = choose((self.reader, self.writer), read, written) else {
            return Ok(value.clone());
        };
        let (inner, name) = (self.value(branch, written, value)?, self.reader.name_of(branch));
        if is_optional(read) {
            return Ok(inner);
        }
        self.spend(name.len())?;
        Ok(Map::from_iter([(name.to_owned(), inner)]).into())
    }

    fn record(&mut self, read: &[Field], written: &[Field], value: &Value) -> Result<Value, Fault> {
        let written = BTreeMap::from_iter(written.iter().map(|field| (&field.name, &field.kind)));
        let mut object = Map::new();
        for field in read {
            self.spend(field.name.len() + field.aliases.len())?;
            let mut names = std::iter::once(&field.name).chain(&field.aliases);
            let found = match names.find_map(|name| Some((name, *written.get(name)?))) {
                Some((name, kind)) => self.value(&field.kind, kind, &value[name]).map(Some),
                None => decoded_default(self.reader, field, &mut self.budget),
            };
            if let Some(found) = found.map_err(|fault| fault.inside(&field.name))? {
                object.insert(field.name.clone(), found);
            }
        }
        Ok(object.into())
    }
}

/// The branch and the content of a union's decoded value, which is not null.
fn branch_of<'a>(
    schema: &Schema,
    branches: &'a [Type],
    value: &'a Value,
) -> Option<(&'a Type, &'a Value)> {
    if is_optional(branches) {
        return Some((branches.iter().find(|it| **it != Type::Null)?, value));
    }
    let (name, inner) = value.as_object()?.iter().next()?;
    Some((branches.iter().find(|it| schema.name_of(it) == name)?, inner))
}
