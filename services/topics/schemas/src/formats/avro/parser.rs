//! Checks an Avro schema, and writes its normal form on the way.

use super::{Field, Logical, Named, PRIMITIVES, Schema, Shape, Type, codec, split_name};
use crate::formats::position::{self, Fault};
use crate::formats::{Footprint, Import, excerpt};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

type Object = Map<String, Value>;

impl Schema {
    /// Avro's libraries did not check defaults before release 1.9, so registries hold schemas with
    /// wrong ones. These are parsed, and have a [`Schema::wrong_default`].
    pub fn parse(text: &str, imports: &[Import], size: &mut Footprint) -> Result<Schema, String> {
        match Schema::read(text, imports, size, true) {
            Err(why) if size.interrupt.is_none() => {
                let lenient = Schema::read(text, imports, size, false);
                lenient.map(|schema| Schema { wrong_default: Some(why), ..schema })
            }
            result => result,
        }
    }

    fn read(
        text: &str,
        imports: &[Import],
        size: &mut Footprint,
        is_strict: bool,
    ) -> Result<Schema, String> {
        let (root, root_logical, named) = (Type::Null, Logical::None, Vec::new());
        let schema = Schema { text: String::new(), wrong_default: None, root, root_logical, named };
        let (indexes, budget) = (BTreeMap::new(), codec::BUDGET);
        let mut parser = Parser { schema, indexes, budget, is_strict: false, size };
        for import in imports {
            parser.document(&import.text).map_err(|why| format!("{}: {why}", import.name))?;
        }
        parser.is_strict = is_strict;
        parser.document(text)?;
        Ok(parser.schema)
    }
}

struct Parser<'a> {
    schema: Schema,
    /// The place of each full name in `schema.named`.
    indexes: BTreeMap<String, usize>,
    /// The work that is left for checking defaults.
    budget: usize,
    /// Whether a wrong default is an error.
    is_strict: bool,
    size: &'a mut Footprint,
}

impl Parser<'_> {
    fn document(&mut self, text: &str) -> Result<(), String> {
        let mut json = position::parse_for_hash(text.as_bytes())?;
        json.sort_all_objects();
        self.schema.text.clear();
        self.schema.root = self.kind(&json, "").map_err(|fault| fault.located(text))?;
        self.schema.root_logical = Logical::of(&json);
        Ok(())
    }

    fn kind(&mut self, json: &Value, namespace: &str) -> Result<Type, Fault> {
        match json {
            Value::String(name) => self.reference(name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(object) => {
                let (known, kind) = (self.schema.named.len(), self.complex(object, namespace)?);
                if kind == Type::Named(known) {
                    self.schema.named[known].logical = Logical::of(json);
                }
                Ok(kind)
            }
            other => Err(format!("got {}, expected a type", excerpt(other)).into()),
        }
    }

    fn reference(&mut self, name: &str, namespace: &str) -> Result<Type, Fault> {
        if let Some((_, primitive)) = PRIMITIVES.iter().find(|(known, _)| *known == name) {
            self.quote(name);
            return Ok(primitive.clone());
        }
        let found = self.indexes.get(&qualify(name, namespace)).or(self.indexes.get(name));
        let index = *found.ok_or_else(|| {
            format!("the type {name:?} is unknown; define it earlier, or add a reference to it")
        })?;
        let full_name = self.schema.named[index].full_name.clone();
        let (its_namespace, short) = split_name(&full_name);
        // Without its dot, a name in the null namespace would mean the enclosing namespace's type.
        let is_hidden =
            self.indexes.get(&qualify(&full_name, namespace)).is_some_and(|it| *it != index);
        match its_namespace == namespace {
            true => self.quote(short),
            false if is_hidden => self.quote(&format!(".{full_name}")),
            false => self.quote(&full_name),
        }
        Ok(Type::Named(index))
    }

    fn union(&mut self, branches: &[Value], namespace: &str) -> Result<Type, Fault> {
        let (mut kinds, mut names) = (Vec::new(), BTreeSet::new());
        self.put("[");
        for (index, branch) in branches.iter().enumerate() {
            self.put(if index == 0 { "" } else { "," });
            let kind = self.kind(branch, namespace).map_err(|fault| fault.inside(index))?;
            let name = self.schema.name_of(&kind).to_owned();
            if matches!(kind, Type::Union(_)) || !names.insert(name.clone()) {
                let what = format!("a union cannot contain another {name}");
                return Err(Fault::from(what).inside(index));
            }
            kinds.push(kind);
        }
        self.put("]");
        Ok(Type::Union(kinds))
    }

    fn complex(&mut self, object: &Object, namespace: &str) -> Result<Type, Fault> {
        let word = text(object, "type")?;
        let in_type = |fault: Fault| fault.inside("type");
        if matches!(word, "record" | "error" | "enum" | "fixed") {
            return self.named(object, word, namespace);
        }
        let inner_key = match word {
            "array" => "items",
            "map" => "values",
            _ if object.len() == 1 => return self.reference(word, namespace).map_err(in_type),
            _ => {
                self.put("{\"type\":");
                let kind = self.reference(word, namespace).map_err(in_type)?;
                self.finish(object, &["type"]);
                return Ok(kind);
            }
        };
        self.put(&format!("{{\"type\":\"{word}\",\"{inner_key}\":"));
        let inner = self.kind(required(object, inner_key)?, namespace);
        let inner = Box::new(inner.map_err(|fault| fault.inside(inner_key))?);
        self.finish(object, &["type", inner_key]);
        Ok(if word == "array" { Type::Array(inner) } else { Type::Map(inner) })
    }

    fn named(&mut self, object: &Object, word: &str, enclosing: &str) -> Result<Type, Fault> {
        let declared = object.get("namespace").and_then(Value::as_str).unwrap_or(enclosing);
        let full_name = qualify(text(object, "name")?, declared);
        let (namespace, name) = split_name(&full_name);
        let index = self.schema.named.len();
        check_name(name).map_err(|fault| fault.inside("name"))?;
        let is_primitive = PRIMITIVES.iter().any(|(known, _)| *known == name);
        if is_primitive || self.indexes.insert(full_name.clone(), index).is_some() {
            return Err(Fault::from(format!("{full_name} is already defined")).inside("name"));
        }
        if full_name.len() > NAME_BYTES_MAX {
            return Err(format!("a full name may have at most {NAME_BYTES_MAX} bytes").into());
        }
        let aliases = texts(object, "aliases")?;
        self.size.grow((3 + aliases.len()) * full_name.len())?;
        let aliases = aliases.iter().map(|it| qualify(it, namespace)).collect();
        let (shape, logical) = (Shape::Record(Vec::new()), Logical::None);
        self.schema.named.push(Named { full_name: full_name.clone(), aliases, shape, logical });

        self.put(&format!("{{\"type\":\"{word}\",\"name\":\"{name}\""));
        if namespace != enclosing {
            self.put(",\"namespace\":");
            self.quote(namespace);
        }
        self.schema.named[index].shape = match word {
            "enum" => enumeration(object)?,
            "fixed" => {
                let size = required(object, "size")?.as_u64().and_then(|n| n.try_into().ok());
                Shape::Fixed(size.ok_or_else(|| Fault::from("expected a size").inside("size"))?)
            }
            _ => Shape::Record(self.fields(required(object, "fields")?, namespace)?),
        };
        self.finish(object, &["type", "name", "namespace", "fields"]);
        Ok(Type::Named(index))
    }

    fn fields(&mut self, list: &Value, namespace: &str) -> Result<Vec<Field>, Fault> {
        let list = list.as_array().ok_or(Fault::from("expected an array").inside("fields"))?;
        let (mut fields, mut names) = (Vec::new(), BTreeSet::new());
        self.put(",\"fields\":[");
        for (index, json) in list.iter().enumerate() {
            let here = |fault: Fault| fault.inside(index).inside("fields");
            self.put(if index == 0 { "" } else { "," });
            let field = self.field(json, namespace).map_err(here)?;
            if !names.insert(field.name.clone()) {
                return Err(here(format!("there are two fields named {}", field.name).into()));
            }
            fields.push(field);
        }
        self.put("]");
        Ok(fields)
    }

    fn field(&mut self, json: &Value, namespace: &str) -> Result<Field, Fault> {
        let object = json.as_object().ok_or("expected a field with a name and a type")?;
        let name = text(object, "name")?;
        check_name(name).map_err(|fault| fault.inside("name"))?;
        self.put(&format!("{{\"name\":\"{name}\",\"type\":"));
        let kind = self.kind(required(object, "type")?, namespace);
        let kind = kind.map_err(|fault| fault.inside("type"))?;
        let mut default = object.get("default").cloned();
        if let Some(value) = &default
            && let Err(why) = codec::check_default(&self.schema, &kind, value, &mut self.budget)
        {
            if self.is_strict {
                let what = format!("the default of {name} is wrong: {}", why.what);
                return Err(Fault::from(what).inside("default"));
            }
            default = None;
        }
        self.finish(object, &["name", "type"]);
        let (aliases, logical) = (texts(object, "aliases")?, Logical::of(&json["type"]));
        Ok(Field { name: name.to_owned(), aliases, kind, logical, default })
    }

    /// Writes the attributes that are not `written` yet, and closes the object.
    fn finish(&mut self, object: &Object, written: &[&str]) {
        for (key, value) in object.iter().filter(|(key, _)| !written.contains(&key.as_str())) {
            self.put(&format!(",{}:{value}", Value::from(key.as_str())));
        }
        self.put("}");
    }

    fn quote(&mut self, text: &str) {
        self.put(&Value::from(text).to_string());
    }

    fn put(&mut self, text: &str) {
        self.schema.text.push_str(text);
    }
}

/// Every type inside a namespace repeats it, so its length is limited.
const NAME_BYTES_MAX: usize = 1_000;

fn enumeration(object: &Object) -> Result<Shape, Fault> {
    required(object, "symbols")?;
    let (symbols, mut indexes) = (texts(object, "symbols")?, BTreeMap::new());
    for (index, symbol) in symbols.iter().enumerate() {
        let here = |fault: Fault| fault.inside(index).inside("symbols");
        check_name(symbol).map_err(here)?;
        if indexes.insert(symbol.clone(), index).is_some() {
            return Err(here(format!("the symbol {symbol} appears twice").into()));
        }
    }
    let has_default = object.contains_key("default");
    if has_default && !indexes.contains_key(text(object, "default")?) {
        return Err(Fault::from("the default is not one of the symbols").inside("default"));
    }
    Ok(Shape::Enum { symbols, indexes, has_default })
}

fn qualify(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        return name.trim_start_matches('.').to_owned();
    }
    format!("{namespace}.{name}")
}

/// Like Avro's Java library, this allows all letters of Unicode.
fn check_name(name: &str) -> Result<(), Fault> {
    let begins_well = name.starts_with(|first: char| first.is_alphabetic() || first == '_');
    if begins_well && name.chars().all(|next| next.is_alphanumeric() || next == '_') {
        return Ok(());
    }
    Err(format!("{name:?} is not a name: use letters, digits and _, and no digit first").into())
}

fn required<'a>(object: &'a Object, key: &str) -> Result<&'a Value, Fault> {
    object.get(key).ok_or_else(|| format!("the attribute {key:?} is missing").into())
}

fn text<'a>(object: &'a Object, key: &str) -> Result<&'a str, Fault> {
    let wrong = || Fault::from(format!("{key:?} must be a string")).inside(key);
    required(object, key)?.as_str().ok_or_else(wrong)
}

fn texts(object: &Object, key: &str) -> Result<Vec<String>, Fault> {
    let Some(list) = object.get(key) else { return Ok(Vec::new()) };
    serde::Deserialize::deserialize(list)
        .map_err(|_| Fault::from(format!("{key:?} must be an array of strings")).inside(key))
}
