//! From Thrift to JSON. As in generated code, a field is skipped if the IDL lacks its id or gives
//! it another type.

use super::{BUDGET, Budget, Fault, Idl, Kind, Shape, Struct};
use crate::formats::number;
use serde_json::{Map, Value};
use thrift::{Cursor, Protocol, Read, Stop, Type};

impl Idl {
    /// Decodes the struct with this name, or else the file's first.
    pub fn decode(
        &self,
        protocol: Protocol,
        bytes: &[u8],
        name: Option<&str>,
    ) -> Result<Value, String> {
        let cursor = Cursor { protocol, rest: bytes, size_max: BUDGET };
        let mut decoder = Decoder { idl: self, cursor, budget: Budget(BUDGET) };
        let record = decoder.read(&self.root(name)?, 0).map_err(|fault| fault.pointed())?;
        match decoder.cursor.rest.len() {
            0 => Ok(record),
            extra => Err(format!("{extra} bytes follow the end of the record")),
        }
    }
}

struct Decoder<'a> {
    idl: &'a Idl,
    cursor: Cursor<'a>,
    budget: Budget,
}

impl Decoder<'_> {
    fn read(&mut self, kind: &Kind, depth: usize) -> Result<Value, Fault> {
        self.budget.spend(0, depth)?;
        let depth = depth + 1;
        Ok(match self.idl.shape(kind) {
            Shape::String => self.string()?.into(),
            Shape::Scalar(scalar) => piece(self.scalar(scalar))?,
            Shape::Enum(values) => {
                let number = piece(self.cursor.i32())?;
                let name = values.names.get(&number);
                self.budget.spend(name.map_or(0, String::len), depth)?;
                name.map_or(number.into(), |name| name.as_str().into())
            }
            Shape::Items(_, kind) => {
                let (wire, size) = piece(self.cursor.list())?;
                self.check_items(kind, wire, size)?;
                let item = |index| self.read(kind, depth).map_err(|fault| fault.inside(index));
                (0..size).map(item).collect::<Result<_, _>>()?
            }
            Shape::Map(kinds) => self.map(kinds, depth)?,
            Shape::Struct(structure) => self.structure(structure, depth)?.into(),
        })
    }

    fn string(&mut self) -> Result<String, Fault> {
        let text = str::from_utf8(piece(self.cursor.binary())?);
        Ok(text.or(Err("a string is not UTF-8; declare it as binary"))?.to_owned())
    }

    fn scalar(&mut self, scalar: Type) -> Read<Value> {
        let cursor = &mut self.cursor;
        Ok(match scalar {
            Type::Bool => cursor.bool()?.into(),
            Type::I8 => cursor.take(1)?[0].cast_signed().into(),
            Type::I16 => cursor.i16()?.into(),
            Type::I32 => cursor.i32()?.into(),
            Type::I64 => cursor.i64()?.into(),
            Type::Double => number(cursor.double()?),
            Type::Binary => base::base64::encode(cursor.binary()?).into(),
            Type::Uuid => {
                let mut hex = kit::hex(cursor.take(16)?);
                [8, 13, 18, 23].into_iter().for_each(|at| hex.insert(at, '-'));
                hex.into()
            }
            Type::List | Type::Set | Type::Map | Type::Struct => unreachable!("it is a scalar"),
        })
    }

    fn map(&mut self, [key, value]: &[Kind; 2], depth: usize) -> Result<Value, Fault> {
        let (wire, size) = piece(self.cursor.map())?;
        self.check_items(key, wire[0], size)?;
        self.check_items(value, wire[1], size)?;
        if !self.idl.is_string(key) {
            let mut pair = || Ok(Value::from([self.read(key, depth)?, self.read(value, depth)?]));
            return (0..size).map(|index| pair().map_err(|it: Fault| it.inside(index))).collect();
        }
        let mut entries = Map::new();
        for _ in 0..size {
            let key = self.string()?;
            self.budget.spend(key.len(), depth)?;
            let item = self.read(value, depth).map_err(|fault| fault.inside(&key))?;
            entries.insert(key, item);
        }
        Ok(entries.into())
    }

    fn structure(
        &mut self,
        Struct { fields, is_union }: &Struct,
        depth: usize,
    ) -> Result<Map<String, Value>, Fault> {
        let (mut object, mut previous) = (Map::new(), 0);
        while let Some(header) = piece(self.cursor.field(previous))? {
            previous = header.id;
            let field = fields.binary_search_by_key(&header.id, |it| it.id).map(|at| &fields[at]);
            match field.ok().filter(|field| self.idl.wire_type(&field.kind) == header.kind) {
                Some(field) => {
                    self.budget.spend(field.name.len(), depth)?;
                    let value = match header.value {
                        Some(truth) => truth.into(),
                        None => {
                            self.read(&field.kind, depth).map_err(|it| it.inside(&field.name))?
                        }
                    };
                    object.insert(field.name.clone(), value);
                }
                None if header.value.is_some() => {}
                None => self.skip(header.kind, depth)?,
            }
        }
        // An empty struct takes one byte, and its object a node of a tree.
        self.budget.spend(fields.len() + 512, depth)?;
        for field in fields.iter().filter(|_| !is_union) {
            match &field.default {
                _ if object.contains_key(&field.name) => {}
                Some((default, cost)) => {
                    self.budget.spend(field.name.len() + cost, depth)?;
                    object.insert(field.name.clone(), default.clone());
                }
                None if field.is_required => {
                    return Err(format!("the required field {} is missing", field.name).into());
                }
                None => {}
            }
        }
        Ok(object)
    }

    fn check_items(&self, kind: &Kind, wire: Type, size: usize) -> Result<(), Fault> {
        match self.idl.wire_type(kind) {
            expected if expected == wire || size == 0 => Ok(()),
            expected => Err(format!("got items of type {wire:?}, expected {expected:?}").into()),
        }
    }

    fn skip(&mut self, wire: Type, depth: usize) -> Result<(), Fault> {
        self.budget.spend(0, depth)?;
        match wire {
            Type::Struct => {
                while let Some(header) = piece(self.cursor.field(0))? {
                    if header.value.is_none() {
                        self.skip(header.kind, depth + 1)?;
                    }
                }
                Ok(())
            }
            Type::List | Type::Set => {
                let (item, size) = piece(self.cursor.list())?;
                (0..size).try_for_each(|_| self.skip(item, depth + 1))
            }
            Type::Map => {
                let (kinds, size) = piece(self.cursor.map())?;
                (0..2 * size).try_for_each(|index| self.skip(kinds[index % 2], depth + 1))
            }
            Type::Binary => piece(self.cursor.binary()).map(drop),
            scalar => piece(self.scalar(scalar)).map(drop),
        }
    }
}

fn piece<T>(read: Read<T>) -> Result<T, Fault> {
    read.map_err(|stop| match stop {
        Stop::Incomplete => "the record is cut off, or is in the other protocol".into(),
        Stop::Malformed(why) => why.into(),
    })
}
