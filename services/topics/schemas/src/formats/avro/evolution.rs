//! Shows a record as the readers of another version see it, by the rules of "Schema Resolution".
//!
//! Where those rules find no match, the value stays as it was written, and a field is left out.
//! But a record of the reader must match, or else its defaults would pass for values.
//! Those rules ignore a decimal's scale and a time's unit, so a change of them is reported.

use super::codec::{BUDGET, decode, decoded_default, from_latin1, is_optional, latin1};
use super::resolution::choose;
use super::{Field, Logical, Schema, Type};
use crate::formats::position::Fault;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// Adds the top-level fields to `other_units` in which a value has another unit than the reader's.
pub fn decode_as(
    (reader, writer): (&Schema, &Schema),
    input: &[u8],
    other_units: &mut Vec<String>,
) -> Result<Value, String> {
    let mut conversion = Conversion {
        reader,
        writer,
        budget: BUDGET,
        is_nested: false,
        has_other_unit: false,
        other_units,
    };
    let (read, written) =
        ((&reader.root, &reader.root_logical), (&writer.root, &writer.root_logical));
    conversion.value(read, written, &decode(writer, input)?).map_err(|fault| fault.pointed())
}

/// A type with the logical types within it.
type Annotated<'a> = (&'a Type, &'a Logical);

/// It recurses no deeper than the decoded value, and charges a budget for all that it adds.
struct Conversion<'a> {
    reader: &'a Schema,
    writer: &'a Schema,
    budget: usize,
    is_nested: bool,
    /// Whether the current top-level field belongs in `other_units`.
    has_other_unit: bool,
    other_units: &'a mut Vec<String>,
}

impl Conversion<'_> {
    fn spend(&mut self, cost: usize) -> Result<(), Fault> {
        let too_large = || format!("the record expands to more than {BUDGET} bytes");
        self.budget = self.budget.checked_sub(cost).ok_or_else(too_large)?;
        Ok(())
    }

    fn value(
        &mut self,
        (read, read_as): Annotated<'_>,
        (written, written_as): Annotated<'_>,
        value: &Value,
    ) -> Result<Value, Fault> {
        let (reader, writer) = (self.reader, self.writer);
        self.spend(1 + value.as_str().map_or(0, str::len))?;
        let (read_as, written_as) =
            (logical_of(reader, (read, read_as)), logical_of(writer, (written, written_as)));
        self.has_other_unit |= read_as.differs_in_unit(written_as);
        Ok(match (read, written, value) {
            (_, _, Value::Null) => Value::Null,
            (_, Type::Union(branches), _) => {
                self.spend(branches.len())?;
                let (at, inner) = branch_of(writer, branches, value).ok_or("it has no type")?;
                self.value((read, read_as), (&branches[at], written_as.part(at)), inner)?
            }
            (Type::Union(branches), _, _) => {
                self.as_union((&branches[..], read_as), (written, written_as), value)?
            }
            (Type::Array(read), Type::Array(written), Value::Array(items)) => {
                let (read, written) =
                    ((&**read, read_as.part(0)), (&**written, written_as.part(0)));
                let items = items.iter().map(|item| self.value(read, written, item));
                Value::Array(items.collect::<Result<_, Fault>>()?)
            }
            (Type::Map(read), Type::Map(written), Value::Object(entries)) => {
                let (read, written) =
                    ((&**read, read_as.part(0)), (&**written, written_as.part(0)));
                let mut object = Map::new();
                for (key, item) in entries {
                    object.insert(key.clone(), self.value(read, written, item)?);
                }
                object.into()
            }
            (Type::Float | Type::Double, Type::Int | Type::Long, _) => value.as_f64().into(),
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

    fn as_union(
        &mut self,
        (read, read_as): (&[Type], &Logical),
        written: Annotated<'_>,
        value: &Value,
    ) -> Result<Value, Fault> {
        self.spend(read.len())?;
        let chosen = choose((self.reader, self.writer), read, written.0);
        let Some(at) = read.iter().position(|it| Some(it) == chosen) else {
            self.has_other_unit |= written.1.has_unit();
            return Ok(value.clone());
        };
        let inner = self.value((&read[at], read_as.part(at)), written, value)?;
        let name = self.reader.name_of(&read[at]);
        if is_optional(read) {
            return Ok(inner);
        }
        self.spend(name.len())?;
        Ok(Map::from_iter([(name.to_owned(), inner)]).into())
    }

    fn record(&mut self, read: &[Field], written: &[Field], value: &Value) -> Result<Value, Fault> {
        let written = BTreeMap::from_iter(written.iter().map(|field| (&field.name, field)));
        let is_top = !std::mem::replace(&mut self.is_nested, true);
        let mut object = Map::new();
        for field in read {
            self.spend(field.name.len() + field.aliases.len())?;
            let mut names = std::iter::once(&field.name).chain(&field.aliases);
            let found = match names.find_map(|name| written.get(name)) {
                Some(source) => {
                    let (read, written) =
                        ((&field.kind, &field.logical), (&source.kind, &source.logical));
                    self.value(read, written, &value[&source.name]).map(Some)
                }
                None => decoded_default(self.reader, field, &mut self.budget),
            };
            if let Some(found) = found.map_err(|fault| fault.inside(&field.name))? {
                object.insert(field.name.clone(), found);
            }
            if is_top && std::mem::take(&mut self.has_other_unit) {
                self.other_units.push(field.name.clone());
            }
        }
        Ok(object.into())
    }
}

/// A named type has its own logical type.
fn logical_of<'a>(schema: &'a Schema, (kind, logical): Annotated<'a>) -> &'a Logical {
    if let Type::Named(index) = kind { &schema.named[*index].logical } else { logical }
}

/// The index of the branch and the content of a union's decoded value, which is not null.
fn branch_of<'a>(
    schema: &Schema,
    branches: &[Type],
    value: &'a Value,
) -> Option<(usize, &'a Value)> {
    if is_optional(branches) {
        return Some((branches.iter().position(|it| *it != Type::Null)?, value));
    }
    let (name, inner) = value.as_object()?.iter().next()?;
    Some((branches.iter().position(|it| schema.name_of(it) == name)?, inner))
}
