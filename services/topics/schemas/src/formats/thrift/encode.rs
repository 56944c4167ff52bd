//! From JSON to Thrift.

use super::{BUDGET, Budget, Fault, Idl, Kind, Shape, Struct};
use crate::formats::{excerpt, float};
use serde_json::{Map, Value};
use thrift::{Protocol, Type, Writer};

impl Idl {
    /// Encodes a record as the struct with this name, or else as the file's first.
    pub fn encode(
        &self,
        protocol: Protocol,
        record: &Value,
        name: Option<&str>,
    ) -> Result<Vec<u8>, String> {
        let mut encoder = Encoder::new(self, protocol);
        encoder.write(&self.root(name)?, record, 0).map_err(|fault| fault.pointed())?;
        Ok(encoder.writer.out)
    }
}

pub struct Encoder<'a> {
    idl: &'a Idl,
    writer: Writer,
    budget: Budget,
}

impl Encoder<'_> {
    pub fn new(idl: &Idl, protocol: Protocol) -> Encoder<'_> {
        Encoder { idl, writer: Writer { protocol, out: Vec::new() }, budget: Budget(BUDGET) }
    }

    pub fn write(&mut self, kind: &Kind, value: &Value, depth: usize) -> Result<(), Fault> {
        self.budget.spend(value.as_str().map_or(0, str::len), depth)?;
        let (idl, depth) = (self.idl, depth + 1);
        let shape = idl.shape(kind);
        let wrong =
            || Fault::from(format!("got {}, expected {}", excerpt(value), expected(idl, shape)));
        match (shape, value) {
            (Shape::String, Value::String(text)) => self.writer.binary(text.as_bytes()),
            (Shape::Scalar(scalar), _) => self.scalar(scalar, value).ok_or_else(wrong)?,
            (Shape::Enum(values), Value::String(name)) => {
                self.writer.i32(*values.numbers.get(name).ok_or_else(wrong)?);
            }
            (Shape::Enum(_), _) => self.scalar(Type::I32, value).ok_or_else(wrong)?,
            (Shape::Items(_, kind), Value::Array(items)) => {
                self.writer.list(idl.wire_type(kind), items.len());
                for (index, item) in items.iter().enumerate() {
                    self.write(kind, item, depth).map_err(|fault| fault.inside(index))?;
                }
            }
            (Shape::Map([key, kind]), Value::Object(entries)) if idl.is_string(key) => {
                self.writer.map([Type::Binary, idl.wire_type(kind)], entries.len());
                for (key, item) in entries {
                    self.budget.spend(key.len(), depth)?;
                    self.writer.binary(key.as_bytes());
                    self.write(kind, item, depth).map_err(|fault| fault.inside(key))?;
                }
            }
            (Shape::Map(kinds), Value::Array(pairs)) => {
                self.writer.map(kinds.each_ref().map(|kind| idl.wire_type(kind)), pairs.len());
                for (index, pair) in pairs.iter().enumerate() {
                    self.pair(kinds, pair, depth).map_err(|fault| fault.inside(index))?;
                }
            }
            (Shape::Struct(it), Value::Object(object)) => self.structure(it, object, depth)?,
            _ => return Err(wrong()),
        }
        Ok(())
    }

    fn scalar(&mut self, scalar: Type, value: &Value) -> Option<()> {
        let writer = &mut self.writer;
        match scalar {
            Type::Bool => writer.bool(value.as_bool()?),
            Type::I8 => writer.out.push(i8::try_from(value.as_i64()?).ok()?.cast_unsigned()),
            Type::I16 => writer.i16(value.as_i64()?.try_into().ok()?),
            Type::I32 => writer.i32(value.as_i64()?.try_into().ok()?),
            Type::I64 => writer.i64(value.as_i64()?),
            Type::Double => writer.double(float(value)?),
            Type::Binary => writer.binary(&base::base64::decode(value.as_str()?)?),
            Type::Uuid => writer.out.extend(uuid(value.as_str()?)?.to_be_bytes()),
            Type::List | Type::Set | Type::Map | Type::Struct => return None,
        }
        Some(())
    }

    fn pair(&mut self, kinds: &[Kind; 2], pair: &Value, depth: usize) -> Result<(), Fault> {
        let Some([key, value]) = pair.as_array().map(Vec::as_slice) else {
            return Err(format!("got {}, expected [KEY, VALUE]", excerpt(pair)).into());
        };
        self.write(&kinds[0], key, depth).map_err(|fault| fault.inside(0))?;
        self.write(&kinds[1], value, depth).map_err(|fault| fault.inside(1))
    }

    /// A field that is absent or null gets its default, or is left out.
    fn structure(
        &mut self,
        Struct { fields, is_union }: &Struct,
        object: &Map<String, Value>,
        depth: usize,
    ) -> Result<(), Fault> {
        self.budget.spend(fields.len(), depth)?;
        if fields.iter().filter(|field| object.contains_key(&field.name)).count() < object.len() {
            let unknown = object.keys().find(|key| fields.iter().all(|field| field.name != **key));
            return Err(format!("the schema has no field {}", unknown.map_or("", |it| it)).into());
        }
        let given = || object.values().filter(|value| !value.is_null()).count();
        if *is_union && given() != 1 {
            return Err(format!("got {} fields of a union, expected one", given()).into());
        }
        let mut previous = 0;
        for field in fields {
            let default = field.default.as_ref().filter(|_| !is_union).map(|(value, _)| value);
            let value = object.get(&field.name).filter(|value| !value.is_null()).or(default);
            match (self.idl.wire_type(&field.kind), value) {
                (_, None) if field.is_required && !is_union => {
                    return Err(format!("the required field {} is missing", field.name).into());
                }
                (_, None) => continue,
                (Type::Bool, Some(Value::Bool(it))) => {
                    self.writer.bool_field(previous, field.id, *it)
                }
                (wire, Some(value)) => {
                    self.writer.field(previous, field.id, wire);
                    self.write(&field.kind, value, depth).map_err(|it| it.inside(&field.name))?;
                }
            }
            previous = field.id;
        }
        self.writer.stop();
        Ok(())
    }
}

fn uuid(text: &str) -> Option<u128> {
    let is_grouped = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) && !text.starts_with('+');
    u128::from_str_radix(&text.replace('-', ""), 16).ok().filter(|_| is_grouped)
}

fn expected(idl: &Idl, shape: Shape) -> String {
    match shape {
        Shape::String => "a string".into(),
        Shape::Scalar(Type::Binary) => "bytes in base 64".into(),
        Shape::Scalar(scalar) => format!("{scalar:?}").to_lowercase(),
        Shape::Items(..) => "an array".into(),
        Shape::Map([key, _]) if !idl.is_string(key) => "an array of [KEY, VALUE]".into(),
        Shape::Map(_) | Shape::Struct(_) => "an object".into(),
        Shape::Enum(_) => "a name or a number of the enum".into(),
    }
}
