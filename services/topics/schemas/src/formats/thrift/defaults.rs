//! Turns the default values of an IDL file into JSON, once all its types are known.

use super::encode::Encoder;
use super::{BUDGET, Budget, Definition, Enum, Fault, Field, Idl, Kind, Shape, Struct};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use thrift::{Protocol, Type};

/// A value as the IDL writes it. `true` and `false` are integers there.
pub enum Constant {
    Integer(i64),
    Double(f64),
    Text(String),
    /// A constant or an enum's value, as the file with this prefix names it.
    Name {
        prefix: String,
        name: String,
    },
    List(Vec<Constant>),
    Map(Vec<[Constant; 2]>),
}

pub type Constants = BTreeMap<String, Constant>;

/// The default of a field.
pub struct Pending {
    pub structure: usize,
    pub id: i16,
    pub constant: Constant,
}

/// Checks the defaults, and stores them in their fields.
pub fn assign(idl: &mut Idl, constants: &Constants, all: Vec<Pending>) -> Result<(), String> {
    let mut budget = Budget(BUDGET / 4);
    let mut assigned = Vec::new();
    for Pending { structure, id, constant } in all {
        let Definition::Struct(Struct { fields, .. }) = &idl.definitions[structure] else {
            continue;
        };
        let (at, before) = (fields.partition_point(|field| field.id < id), budget.0);
        let mut evaluator = Evaluator { idl, constants, budget: &mut budget };
        let value = evaluator.value(&constant, &fields[at].kind, 0);
        let default = (value.map_err(|it| wrong_default(&fields[at], &it))?, before - budget.0);
        if let Definition::Struct(Struct { fields, .. }) = &mut idl.definitions[structure] {
            fields[at].default = Some(default);
        }
        assigned.push((structure, at));
    }
    // A default may rely on the defaults of its own fields, so they are checked last.
    let mut encoder = Encoder::new(idl, Protocol::Compact);
    for (structure, at) in assigned {
        if let Definition::Struct(Struct { fields, .. }) = &idl.definitions[structure]
            && let field @ Field { kind, default: Some((value, _)), .. } = &fields[at]
        {
            encoder.write(kind, value, 0).map_err(|fault| wrong_default(field, &fault))?;
        }
    }
    Ok(())
}

fn wrong_default(field: &Field, fault: &Fault) -> String {
    format!("the default of {} is wrong: {}", field.name, fault.what)
}

struct Evaluator<'a> {
    idl: &'a Idl,
    constants: &'a Constants,
    budget: &'a mut Budget,
}

impl Evaluator<'_> {
    fn value(&mut self, constant: &Constant, kind: &Kind, depth: usize) -> Result<Value, Fault> {
        let size = match constant {
            Constant::Text(text) | Constant::Name { name: text, .. } => text.len(),
            _ => 0,
        };
        self.budget.spend(size, depth)?;
        let (idl, depth) = (self.idl, depth + 1);
        Ok(match (constant, idl.shape(kind)) {
            (Constant::Name { prefix, name }, _) => {
                let known = self.constants.get(&format!("{prefix}{name}"));
                match known.or_else(|| self.constants.get(name)) {
                    Some(constant) => self.value(constant, kind, depth)?,
                    None => {
                        let number = enum_value(idl, prefix, name, kind);
                        let number = number.ok_or_else(|| format!("{name} is not defined"))?;
                        self.value(&Constant::Integer(number.into()), kind, depth)?
                    }
                }
            }
            (Constant::Integer(number), Shape::Scalar(Type::Bool)) => (*number != 0).into(),
            (Constant::Integer(number), Shape::Scalar(Type::Double)) => (*number as f64).into(),
            (Constant::Integer(number), Shape::Enum(values)) => {
                let name = i32::try_from(*number).ok().and_then(|it| values.names.get(&it));
                self.budget.spend(name.map_or(0, String::len), depth)?;
                name.map_or((*number).into(), |name| name.as_str().into())
            }
            (Constant::Integer(number), _) => (*number).into(),
            (Constant::Double(number), _) => (*number).into(),
            (Constant::Text(text), Shape::Scalar(Type::Binary)) => {
                base::base64::encode(text.as_bytes()).into()
            }
            (Constant::Text(text), _) => text.as_str().into(),
            (Constant::List(items), Shape::Items(_, kind)) => {
                items.iter().map(|it| self.value(it, kind, depth)).collect::<Result<_, _>>()?
            }
            (Constant::Map(pairs), Shape::Map(kinds)) => self.map(pairs, kinds, depth)?,
            (Constant::Map(pairs), Shape::Struct(it)) => self.structure(pairs, it, depth)?,
            (Constant::Map(pairs), Shape::Items(..)) if pairs.is_empty() => {
                Value::Array(Vec::new())
            }
            _ => return Err("its type is not that of the field".into()),
        })
    }

    fn map(
        &mut self,
        pairs: &[[Constant; 2]],
        kinds: &[Kind; 2],
        depth: usize,
    ) -> Result<Value, Fault> {
        let mut entries = Vec::new();
        for [key, value] in pairs {
            entries
                .push([self.value(key, &kinds[0], depth)?, self.value(value, &kinds[1], depth)?]);
        }
        if !self.idl.is_string(&kinds[0]) {
            return Ok(entries.into_iter().collect());
        }
        let entry = |[key, value]: [Value; 2]| match key {
            Value::String(key) => Ok((key, value)),
            _ => Err(Fault::from("a key is not a string")),
        };
        entries.into_iter().map(entry).collect::<Result<Map<_, _>, _>>().map(Value::Object)
    }

    fn structure(
        &mut self,
        pairs: &[[Constant; 2]],
        structure: &Struct,
        depth: usize,
    ) -> Result<Value, Fault> {
        let mut object = Map::new();
        for [key, value] in pairs {
            self.budget.spend(structure.fields.len(), depth)?;
            let key = self.value(key, &Kind::String, depth)?;
            let field = structure.fields.iter().find(|field| key == field.name);
            let field = field.ok_or_else(|| format!("its struct has no field {key}"))?;
            object.insert(field.name.clone(), self.value(value, &field.kind, depth)?);
        }
        Ok(object.into())
    }
}

/// The number of `Enum.VALUE`, or of a plain `VALUE` if an enum is expected.
fn enum_value(idl: &Idl, prefix: &str, name: &str, expected: &Kind) -> Option<i32> {
    let number = |kind: &Kind, value: &str| match idl.shape(kind) {
        Shape::Enum(Enum { numbers, .. }) => numbers.get(value).copied(),
        _ => None,
    };
    let Some((owner, value)) = name.rsplit_once('.') else { return number(expected, name) };
    let index = idl.names.get(&format!("{prefix}{owner}")).or_else(|| idl.names.get(owner))?;
    number(&Kind::Named(*index), value)
}
