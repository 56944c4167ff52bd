//! Converts between Avro's binary encoding and JSON.
//!
//! The JSON is that of the specification, with one exception: a union of `null` and one other type
//! is written as the plain value. Other unions are written as `{"type": value}`. Both forms are
//! read.

use super::{Field, Logical, Schema, Shape, Type};
use crate::FieldKind;
use crate::formats::position::Fault;
use crate::formats::{DEPTH_MAX, excerpt, float, number, put_zigzag, short_number, take_zigzag};
use serde_json::{Map, Value};

/// How much one record may cost, roughly in bytes of memory. A few bytes of Avro can stand for
/// billions of nulls, so the input's size is no limit.
pub const BUDGET: usize = 64 << 20;
const VALUE_COST: usize = 32;

pub fn encode(schema: &Schema, record: &Value, out: &mut Vec<u8>) -> Result<(), String> {
    let mut codec = Codec { checks_logical: true, ..Codec::new(schema, BUDGET, false) };
    codec
        .write((&schema.root, &schema.root_logical), record, out, 0)
        .map_err(|fault| fault.pointed())
}

/// The same for the fields of a table's row, whose nested [decimals](super::decimals) are marked.
pub fn encode_row(schema: &Schema, record: &Value, out: &mut Vec<u8>) -> Result<(), String> {
    let mut codec =
        Codec { checks_logical: true, is_row: true, ..Codec::new(schema, BUDGET, false) };
    codec
        .write((&schema.root, &schema.root_logical), record, out, 0)
        .map_err(|fault| fault.pointed())
}

pub fn decode(schema: &Schema, mut input: &[u8]) -> Result<Value, String> {
    let mut codec = Codec::new(schema, BUDGET, false);
    let record = codec.read(&schema.root, &mut input, 0).map_err(|fault| fault.pointed())?;
    match input.len() {
        0 => Ok(record),
        extra => Err(format!("{extra} bytes follow the end of the record")),
    }
}

pub(super) fn check_default(
    schema: &Schema,
    kind: &Type,
    default: &Value,
    budget: &mut usize,
) -> Result<(), Fault> {
    let mut codec = Codec::new(schema, *budget, true);
    let result = codec.write((kind, &Logical::None), default, &mut Vec::new(), 0);
    *budget = codec.budget;
    result
}

/// A field's default in the form that a stored value has. A schema names no branch of a union in
/// it, and may leave out the fields of a record.
pub(super) fn decoded_default(
    schema: &Schema,
    field: &Field,
    budget: &mut usize,
) -> Result<Option<Value>, Fault> {
    let Some(default) = &field.default else { return Ok(None) };
    let (mut codec, mut bytes) = (Codec::new(schema, *budget, true), vec![]);
    let written = codec.write((&field.kind, &Logical::None), default, &mut bytes, 0);
    let value = written.and_then(|()| codec.read(&field.kind, &mut &bytes[..], 0));
    *budget = codec.budget;
    value.map(Some)
}

struct Codec<'a> {
    schema: &'a Schema,
    budget: usize,
    /// A default may have keys that its record lacks, or be of a record that is not complete yet.
    /// It takes the first branch of a union that it fits.
    checks_default: bool,
    /// A default need not fit its logical type.
    checks_logical: bool,
    is_row: bool,
    /// Whether the row's current field is a JSON column.
    has_marks: bool,
}

impl<'a> Codec<'a> {
    fn new(schema: &'a Schema, budget: usize, checks_default: bool) -> Codec<'a> {
        Codec {
            schema,
            budget,
            checks_default,
            checks_logical: false,
            is_row: false,
            has_marks: false,
        }
    }

    fn spend(&mut self, cost: usize, depth: usize) -> Result<(), Fault> {
        if depth > DEPTH_MAX {
            return Err(format!("the record is nested more than {DEPTH_MAX} levels deep").into());
        }
        let too_large = || format!("the record expands to more than {BUDGET} bytes");
        self.budget = self.budget.checked_sub(cost).ok_or_else(too_large)?;
        Ok(())
    }

    fn write(
        &mut self,
        (kind, logical): (&Type, &Logical),
        value: &Value,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Fault> {
        self.spend(VALUE_COST + value.as_str().map_or(0, str::len), depth)?;
        let schema = self.schema;
        let has_marks = self.has_marks && self.checks_logical;
        let unmarked = if has_marks { schema.unmark((kind, logical), value)? } else { None };
        let value = unmarked.as_ref().unwrap_or(value);
        let wrong = || format!("got {}, expected {}", excerpt(value), schema.name_of(kind));
        match (kind, value) {
            (Type::Null, Value::Null) => {}
            (Type::Boolean, Value::Bool(truth)) => out.push(u8::from(*truth)),
            (Type::Int, _) => {
                let fits = |number: &i64| i32::try_from(*number).is_ok();
                put_zigzag(value.as_i64().filter(fits).ok_or_else(wrong)?, out);
            }
            (Type::Long, _) => put_zigzag(value.as_i64().ok_or_else(wrong)?, out),
            (Type::Float, _) => {
                let overflows = |number: &f64| number.is_finite() && (*number as f32).is_infinite();
                let number = float(value).filter(|it| self.checks_default || !overflows(it));
                out.extend((number.ok_or_else(wrong)? as f32).to_le_bytes());
            }
            (Type::Double, _) => out.extend(float(value).ok_or_else(wrong)?.to_le_bytes()),
            (Type::String, Value::String(text)) => put_bytes(text.as_bytes(), out),
            (Type::Bytes, _) => put_bytes(&latin1(value).ok_or_else(wrong)?, out),
            (Type::Array(kind), Value::Array(items)) => {
                put_count(items.len(), out);
                for (index, item) in items.iter().enumerate() {
                    self.write((&**kind, logical.part(0)), item, out, depth + 1)
                        .map_err(|fault| fault.inside(index))?;
                }
                out.push(0);
            }
            (Type::Map(kind), Value::Object(entries)) => {
                put_count(entries.len(), out);
                for (key, item) in entries {
                    put_bytes(key.as_bytes(), out);
                    self.write((&**kind, logical.part(0)), item, out, depth + 1)
                        .map_err(|fault| fault.inside(key))?;
                }
                out.push(0);
            }
            (Type::Union(branches), _) => {
                self.write_union((&branches[..], logical), value, out, depth)?
            }
            (Type::Named(index), _) => match (&schema.named[*index].shape, value) {
                (Shape::Record(fields), Value::Object(object)) => {
                    self.write_record(fields, object, out, depth)?;
                }
                (Shape::Enum { indexes, .. }, Value::String(symbol)) => {
                    put_zigzag(*indexes.get(symbol).ok_or_else(wrong)? as i64, out);
                }
                (Shape::Fixed(size), _) => {
                    out.extend(latin1(value).filter(|it| it.len() == *size).ok_or_else(wrong)?);
                }
                _ => return Err(wrong().into()),
            },
            _ => return Err(wrong().into()),
        }
        let logical =
            if let Type::Named(index) = kind { &schema.named[*index].logical } else { logical };
        if self.checks_logical { Ok(logical.check(value)?) } else { Ok(()) }
    }

    fn write_record(
        &mut self,
        fields: &[Field],
        object: &Map<String, Value>,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Fault> {
        let mut given = 0;
        for field in fields {
            let is_given = object.contains_key(&field.name);
            let checks = (self.checks_logical, self.checks_default);
            if self.is_row && depth == 0 {
                self.has_marks =
                    self.schema.kind_of(&field.kind, &field.logical) == FieldKind::Other;
            }
            given += usize::from(is_given);
            let value = object.get(&field.name).or(field.default.as_ref());
            let value = value.ok_or_else(|| format!("the field {} is missing", field.name))?;
            self.checks_logical &= is_given;
            self.checks_default |= !is_given;
            let written = self.write((&field.kind, &field.logical), value, out, depth + 1);
            (self.checks_logical, self.checks_default) = checks;
            written.map_err(|fault| fault.inside(&field.name))?;
        }
        if given < object.len() && !self.checks_default {
            let unknown = object.keys().find(|key| fields.iter().all(|field| field.name != **key));
            return Err(format!("the schema has no field {}", unknown.map_or("", |it| it)).into());
        }
        Ok(())
    }

    fn write_union(
        &mut self,
        (branches, logical): (&[Type], &Logical),
        value: &Value,
        out: &mut Vec<u8>,
        depth: usize,
    ) -> Result<(), Fault> {
        let plain = branches.iter().enumerate().map(|(index, _)| (index, value));
        let mut attempts: Vec<(usize, &Value)> = plain.collect();
        self.spend(branches.len(), depth)?;
        if !self.checks_default {
            attempts.sort_by_key(|(index, _)| self.distance(&branches[*index], value));
        }
        if let Some((name, inner)) = value.as_object().filter(|it| it.len() == 1).and_then(first)
            && let Some(index) = branches.iter().position(|it| self.schema.name_of(it) == name)
        {
            let is_last = is_optional(branches) || self.checks_default;
            attempts.insert(if is_last { branches.len() } else { 0 }, (index, inner));
        }
        let start = out.len();
        let mut failure = Fault::from(format!("{} fits no type of the union", excerpt(value)));
        for (index, value) in attempts {
            put_zigzag(index as i64, out);
            match self.write((&branches[index], logical.part(index)), value, out, depth + 1) {
                Ok(()) => return Ok(()),
                Err(fault) if is_optional(branches) && branches[index] != Type::Null => {
                    failure = fault;
                }
                Err(_) => {}
            }
            out.truncate(start);
        }
        Err(failure)
    }

    /// A union prefers the branch of a value's own kind, and then one that does not round it.
    fn distance(&self, branch: &Type, value: &Value) -> u8 {
        match branch {
            Type::Float if value.as_f64().is_some_and(|it| f64::from(it as f32) != it) => 2,
            Type::Float | Type::Double => u8::from(!value.is_f64()),
            Type::Bytes => 1,
            Type::Named(index) => matches!(self.schema.named[*index].shape, Shape::Fixed(_)).into(),
            _ => 0,
        }
    }

    fn read(&mut self, kind: &Type, input: &mut &[u8], depth: usize) -> Result<Value, Fault> {
        self.spend(VALUE_COST, depth)?;
        Ok(match kind {
            Type::Null => Value::Null,
            Type::Boolean => match take_array(input)? {
                [byte @ (0 | 1)] => (byte == 1).into(),
                [other] => return Err(format!("got the byte {other}, expected a boolean").into()),
            },
            Type::Int => i32::try_from(take_zigzag(input)?).or(Err("an int is too large"))?.into(),
            Type::Long => take_zigzag(input)?.into(),
            Type::Float => short_number(f32::from_le_bytes(take_array(input)?)),
            Type::Double => number(f64::from_le_bytes(take_array(input)?)),
            Type::Bytes => from_latin1(take_bytes(input)?),
            Type::String => take_text(input)?.into(),
            Type::Array(kind) => {
                let (mut items, mut left) = (Vec::new(), 0);
                while has_item(input, &mut left)? {
                    let item = self.read(kind, input, depth + 1);
                    items.push(item.map_err(|fault| fault.inside(items.len()))?);
                }
                items.into()
            }
            Type::Map(kind) => {
                let (mut entries, mut left) = (Map::new(), 0);
                while has_item(input, &mut left)? {
                    let key = take_text(input)?;
                    self.read_entry(&mut entries, key, kind, input, depth)?;
                }
                entries.into()
            }
            Type::Union(branches) => {
                let branch = choose(branches, input, "union branch")?;
                if is_optional(branches) || *branch == Type::Null {
                    return self.read(branch, input, depth + 1);
                }
                let mut wrapper = Map::new();
                self.read_entry(&mut wrapper, self.schema.name_of(branch), branch, input, depth)?;
                wrapper.into()
            }
            Type::Named(index) => match &self.schema.named[*index].shape {
                Shape::Record(fields) => {
                    let mut object = Map::new();
                    for field in fields {
                        self.read_entry(&mut object, &field.name, &field.kind, input, depth)?;
                    }
                    object.into()
                }
                Shape::Enum { symbols, .. } => {
                    let symbol = choose(symbols, input, "enum symbol")?;
                    self.spend(symbol.len(), depth)?;
                    symbol.as_str().into()
                }
                Shape::Fixed(size) => from_latin1(take(input, *size)?),
            },
        })
    }

    fn read_entry(
        &mut self,
        object: &mut Map<String, Value>,
        key: &str,
        kind: &Type,
        input: &mut &[u8],
        depth: usize,
    ) -> Result<(), Fault> {
        self.spend(VALUE_COST + key.len(), depth)?;
        let value = self.read(kind, input, depth + 1).map_err(|fault| fault.inside(key))?;
        object.insert(key.to_owned(), value);
        Ok(())
    }
}

pub(super) fn is_optional(branches: &[Type]) -> bool {
    branches.len() == 2 && branches.contains(&Type::Null)
}

fn first(object: &Map<String, Value>) -> Option<(&String, &Value)> {
    object.iter().next()
}

pub(super) fn latin1(value: &Value) -> Option<Vec<u8>> {
    value.as_str()?.chars().map(|next| u8::try_from(next).ok()).collect()
}

pub(super) fn from_latin1(bytes: &[u8]) -> Value {
    bytes.iter().copied().map(char::from).collect::<String>().into()
}

fn put_count(count: usize, out: &mut Vec<u8>) {
    if count > 0 {
        put_zigzag(count as i64, out);
    }
}

fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_zigzag(bytes.len() as i64, out);
    out.extend(bytes);
}

/// Whether an array or a map goes on. `left` counts the items of the current block.
fn has_item(input: &mut &[u8], left: &mut u64) -> Result<bool, Fault> {
    if *left == 0 {
        let count = take_zigzag(input)?;
        // A negative count is followed by the block's size in bytes.
        if count < 0 {
            take_zigzag(input)?;
        }
        *left = count.unsigned_abs();
    }
    Ok(left.checked_sub(1).map(|fewer| *left = fewer).is_some())
}

fn choose<'a, T>(choices: &'a [T], input: &mut &[u8], what: &str) -> Result<&'a T, Fault> {
    let index = take_zigzag(input)?;
    let chosen = usize::try_from(index).ok().and_then(|index| choices.get(index));
    chosen.ok_or_else(|| format!("there is no {what} {index}").into())
}

fn take<'a>(input: &mut &'a [u8], size: usize) -> Result<&'a [u8], Fault> {
    let left = input.len();
    input.split_off(..size).ok_or_else(|| format!("{size} bytes are needed, {left} remain").into())
}

fn take_array<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], Fault> {
    Ok(take(input, N)?.try_into().expect("N bytes were taken"))
}

fn take_bytes<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], Fault> {
    let size = usize::try_from(take_zigzag(input)?).or(Err("a length is negative"))?;
    take(input, size)
}

fn take_text<'a>(input: &mut &'a [u8]) -> Result<&'a str, Fault> {
    Ok(str::from_utf8(take_bytes(input)?).or(Err("a string is not UTF-8"))?)
}
