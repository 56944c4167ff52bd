//! The `properties` of a JSON Schema.

use super::{Node, STEP_WORK, Schema, Unchecked, entries, items, validate};
use crate::{Field, FieldKind};
use kit::resources::compute;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// How many parts of one schema are looked at.
const PARTS_MAX: usize = 32;
/// How deeply `oneOf` and `anyOf` are followed to see whether a property takes null.
const CHOICES_DEPTH_MAX: usize = 1;
/// How many parts of all properties together.
const NODES_MAX: usize = 100_000;
/// How many defaults are tried one by one. No table has more columns.
const DEFAULTS_MAX: usize = 1_017;

impl Schema {
    pub fn fields(&self) -> &[Field] {
        self.fields.get_or_init(|| self.find_fields())
    }

    fn find_fields(&self) -> Vec<Field> {
        let (mut properties, mut required) = (BTreeMap::<_, Vec<Node>>::new(), BTreeSet::new());
        let mut known = 0;
        for part in parts(self.root()) {
            required.extend(items(&part.json["required"]).iter().filter_map(Value::as_str));
            for (name, json) in entries(&part.json["properties"]) {
                if known >= NODES_MAX {
                    break;
                }
                let found = parts(part.with(json));
                known += found.len();
                properties.entry(name.as_str()).or_default().extend(found);
            }
        }
        properties
            .iter()
            .map(|(name, parts)| describe(name, parts, required.contains(name)))
            .collect()
    }

    /// A record with the defaults of the properties that it lacks, which consumers do not add. Those
    /// that the schema refuses are left out. It is `None` if it lacks none, or is not valid with them.
    pub fn with_defaults(&self, record: &Value) -> Option<Value> {
        let given = record.as_object()?;
        let lacking = self.fields().iter().filter(|field| !given.contains_key(&field.name));
        let default = |field: &Field| {
            let usable = field.default.clone().filter(|it| field.is_nullable || !it.is_null());
            Some((field.name.clone(), usable?, field.is_required))
        };
        let mut defaults: Vec<_> = lacking.filter_map(default).collect();
        let is_valid = |record: &Value| validate(self, record, Unchecked::Refuse).is_ok();
        let filled = |defaults: &[(String, Value, bool)]| {
            let added = defaults.iter().map(|(name, value, _)| (name.clone(), value.clone()));
            Some(Value::Object(given.clone().into_iter().chain(added).collect())).filter(is_valid)
        };
        defaults.first()?;
        filled(&defaults).or_else(|| {
            let optional: Vec<_> =
                defaults.extract_if(.., |(_, _, is_required)| !*is_required).collect();
            let mut record = filled(&defaults)?;
            for (name, value, _) in optional.into_iter().take(DEFAULTS_MAX) {
                record[&name] = value;
                if !is_valid(&record) {
                    record.as_object_mut()?.remove(&name);
                }
            }
            Some(record)
        })
    }
}

fn describe(name: &str, property: &[Node], is_required: bool) -> Field {
    let mut types = first_types(property);
    if types.is_empty() {
        // Confluent's serializers write an optional field as one of null and its type.
        let choices =
            property.iter().flat_map(|it| it.children("oneOf").chain(it.children("anyOf")));
        let of_choice = |choice| Some(first_types(&parts(choice))).filter(|it| !it.is_empty());
        types =
            choices.take(PARTS_MAX).flat_map(|it| of_choice(it).unwrap_or(vec!["any"])).collect();
    }
    let is_nullable = property.iter().all(|it| takes_null(*it, CHOICES_DEPTH_MAX));
    types.retain(|it| *it != "null");
    let kind = match types[..] {
        ["boolean"] => FieldKind::Boolean,
        ["integer"] => FieldKind::Integer,
        ["number"] => FieldKind::Float,
        ["string"] => FieldKind::Text,
        _ => FieldKind::Other,
    };
    let default = property.iter().find_map(|it| it.json.get("default")).cloned();
    Field { name: name.to_owned(), kind, is_nullable, is_required, default }
}

/// Whether a schema allows null by its own keywords. A `not` without a type counts as no.
fn takes_null(node: Node<'_>, depth: usize) -> bool {
    let (json, types) = (node.json, own_types(node));
    let has_choice = |keyword: &'static str| {
        let allows = |choice| parts(choice).into_iter().all(|it| takes_null(it, depth - 1));
        json.get(keyword).is_none()
            || depth > 0 && node.children(keyword).take(PARTS_MAX).any(allows)
    };
    *json != Value::Bool(false)
        && (types.is_empty() || types.contains(&"null"))
        && json.get("enum").is_none_or(|symbols| items(symbols).contains(&Value::Null))
        && json.get("const").is_none_or(Value::is_null)
        && (json.get("not").is_none() || !types.is_empty())
        && has_choice("oneOf")
        && has_choice("anyOf")
}

fn first_types<'a>(parts: &[Node<'a>]) -> Vec<&'a str> {
    parts.iter().map(|it| own_types(*it)).find(|it| !it.is_empty()).unwrap_or_default()
}

fn own_types(node: Node<'_>) -> Vec<&str> {
    let (types, symbols) = (&node.json["type"], items(&node.json["enum"]));
    if types.is_null() && !symbols.is_empty() && symbols.iter().all(Value::is_string) {
        return vec!["string"];
    }
    items(types).iter().chain([types]).filter_map(|it| it.as_str()).collect()
}

/// A schema, and those that apply with it through `$ref` and `allOf`.
fn parts(node: Node<'_>) -> Vec<Node<'_>> {
    let (mut parts, mut done) = (vec![node], 0);
    while let Some(&part) = parts.get(done) {
        let _ = compute::spend(STEP_WORK);
        let room = PARTS_MAX - parts.len();
        parts.extend(part.target().into_iter().chain(part.children("allOf")).take(room));
        done += 1;
    }
    parts
}
