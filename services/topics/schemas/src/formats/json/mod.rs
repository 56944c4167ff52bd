//! JSON Schema, drafts 4 to 2020-12.

mod compatibility;
mod fields;
mod validation;

pub use compatibility::problems;
pub use validation::{Unchecked, validate};

use super::position::{self, Fault};
use super::{Footprint, Import, excerpt};
use kit::resources::compute;
use regex_lite::{Regex, RegexBuilder};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::OnceLock;

const TYPES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];
/// The most schemas that one comparison or validation visits.
const STEPS_MAX: usize = 2_000_000;
const PATTERNS_MAX: usize = 1_000;
/// The sizes to which a compiled pattern is rounded up. The last one is the limit.
const PATTERN_SIZES: [usize; 9] =
    [512, 1 << 10, 2 << 10, 4 << 10, 8 << 10, 16 << 10, 32 << 10, 64 << 10, 128 << 10];
/// The work of a step, in the units of [`compute::spend`].
const STEP_WORK: usize = 1_000;

#[derive(Debug)]
pub struct Schema {
    pub text: String,
    /// The imports with their names, and the schema itself last.
    documents: Vec<(String, Value)>,
    index: Index,
    fields: OnceLock<Vec<crate::Field>>,
}

/// What is collected while the documents are checked.
#[derive(Debug, Default)]
struct Index {
    /// The JSON pointer of each `$id` and `#anchor`, by document.
    ids: BTreeMap<(usize, String), String>,
    /// `None` for a pattern that uses more than regular expressions can do in linear time.
    patterns: BTreeMap<String, Option<Pattern>>,
}

#[derive(Debug)]
struct Pattern {
    regex: Regex,
    bytes: usize,
}

/// A schema inside one of the documents.
#[derive(Clone, Copy)]
struct Node<'a> {
    schema: &'a Schema,
    document: usize,
    json: &'a Value,
}

impl Schema {
    pub fn parse(text: &str, imports: &[Import], size: &mut Footprint) -> Result<Schema, String> {
        let mut schema = Schema {
            text: String::new(),
            documents: Vec::new(),
            index: Index::default(),
            fields: OnceLock::new(),
        };
        let texts = imports.iter().map(|import| (import.name.as_str(), import.text.as_str()));
        for (document, (name, text)) in texts.chain([("", text)]).enumerate() {
            let json = position::parse(text.as_bytes())?;
            let mut collect = |json: &Value, at: &str| schema.index.add(document, json, at, size);
            walk(&json, "", &mut collect).map_err(|fault| fault.located(text))?;
            schema.documents.push((name.to_owned(), json));
        }
        let root = schema.root();
        walk(root.json, "", &mut |json, _| match json["$ref"].as_str() {
            Some(target) if root.resolve(target).is_none() => Err(Fault::from(format!(
                "{target:?} is neither in this schema nor the name of one of its references; \
                 the registry does not fetch schemas"
            ))
            .inside("$ref")),
            _ => Ok(()),
        })
        .map_err(|fault| fault.located(text))?;
        Ok(Schema { text: position::reformat(text, false), ..schema })
    }

    pub fn canonical(&self) -> String {
        let mut json = position::parse_for_hash(self.text.as_bytes()).unwrap_or_default();
        json.sort_all_objects();
        json.to_string()
    }

    fn root(&self) -> Node<'_> {
        let document = self.documents.len() - 1;
        Node { schema: self, document, json: &self.documents[document].1 }
    }

    /// Whether a pattern matches, or `None` if it cannot be evaluated.
    fn matches(&self, pattern: &str, text: &str) -> Option<bool> {
        let pattern = self.index.patterns.get(pattern)?.as_ref()?;
        compute::run(pattern.work(text.len()), || pattern.regex.is_match(text)).ok()
    }
}

impl Pattern {
    fn compile(text: &str) -> Option<Pattern> {
        PATTERN_SIZES.into_iter().find_map(|bytes| {
            Some(Pattern { regex: RegexBuilder::new(text).size_limit(bytes).build().ok()?, bytes })
        })
    }

    /// At worst, every state of the automaton is visited for every byte of the text.
    fn work(&self, text_bytes: usize) -> usize {
        self.bytes / 8 * text_bytes
    }
}

impl Index {
    fn add(
        &mut self,
        document: usize,
        json: &Value,
        pointer: &str,
        size: &mut Footprint,
    ) -> Result<(), Fault> {
        let ids = ["$id", "id"].into_iter().filter_map(|key| json[key].as_str());
        let anchor = json["$anchor"].as_str().map(|name| format!("#{name}"));
        for id in ids.map(|id| id.trim_end_matches('#').to_owned()).chain(anchor) {
            size.grow(pointer.len())?;
            self.ids.insert((document, id), pointer.to_owned());
        }
        let keys = entries(&json["patternProperties"]).map(|(pattern, _)| pattern.as_str());
        for pattern in keys.chain(json["pattern"].as_str()) {
            if !self.patterns.contains_key(pattern) {
                let compiled = Pattern::compile(pattern);
                // A search takes as much again.
                size.grow(compiled.as_ref().map_or(0, |it| 2 * it.bytes))?;
                self.patterns.insert(pattern.to_owned(), compiled);
            }
            if self.patterns.len() > PATTERNS_MAX {
                return Err(format!("there are more than {PATTERNS_MAX} patterns").into());
            }
        }
        Ok(())
    }
}

impl<'a> Node<'a> {
    fn with(self, json: &'a Value) -> Node<'a> {
        Node { json, ..self }
    }

    /// The schema under a keyword. A missing one accepts everything.
    fn child(self, key: &str) -> Node<'a> {
        self.with(self.json.get(key).unwrap_or(&Value::Bool(true)))
    }

    fn children(self, key: &str) -> impl Iterator<Item = Node<'a>> + use<'a> {
        items(&self.json[key]).iter().map(move |json| self.with(json))
    }

    fn target(self) -> Option<Node<'a>> {
        self.resolve(self.json["$ref"].as_str()?)
    }

    fn resolve(self, target: &str) -> Option<Node<'a>> {
        let (address, fragment) = target.split_once('#').unwrap_or((target, ""));
        let (documents, ids) = (&self.schema.documents, &self.schema.index.ids);
        let id = |document: usize, id: &str| ids.get(&(document, id.to_owned())).cloned();
        // A reference may be relative to the document's `$id`, and the import's name absolute.
        let relative = format!("/{}", address.trim_start_matches("./"));
        let named = |fits: &dyn Fn(&str) -> bool| documents.iter().position(|it| fits(&it.0));
        let (document, base) = match address {
            "" => (self.document, String::new()),
            _ => (named(&|name| name == address).map(|document| (document, String::new())))
                .or_else(|| (0..documents.len()).rev().find_map(|it| Some((it, id(it, address)?))))
                .or_else(|| {
                    let fits = |name: &str| name == &relative[1..] || name.ends_with(&relative);
                    Some((named(&fits)?, String::new()))
                })?,
        };
        let pointer = match fragment.is_empty() || fragment.starts_with('/') {
            true => base + &percent_encoding::percent_decode_str(fragment).decode_utf8().ok()?,
            false => id(document, &format!("#{fragment}"))?,
        };
        Some(Node { document, json: documents[document].1.pointer(&pointer)?, ..self })
    }

    /// The schemas that apply to a property.
    fn property(self, name: &str) -> Vec<Node<'a>> {
        let patterns = entries(&self.json["patternProperties"]);
        let matching = patterns.filter(|(it, _)| self.schema.matches(it, name) == Some(true));
        let declared = self.json["properties"].get(name).into_iter();
        let found: Vec<_> =
            declared.chain(matching.map(|it| it.1)).map(|it| self.with(it)).collect();
        if found.is_empty() { vec![self.child("additionalProperties")] } else { found }
    }

    /// The steps that its own patterns may take on a value.
    fn pattern_steps(self, value: &Value) -> usize {
        let work = |pattern: &str, bytes| {
            self.schema.index.patterns.get(pattern)?.as_ref().map(|it| it.work(bytes))
        };
        let work = match (value, self.json.get("patternProperties")) {
            (Value::String(text), _) => {
                self.json["pattern"].as_str().and_then(|it| work(it, text.len())).unwrap_or(0)
            }
            (Value::Object(members), Some(patterns)) => {
                let bytes = members.keys().map(|name| name.len() + 1).sum();
                entries(patterns).filter_map(|(it, _)| work(it, bytes)).sum()
            }
            _ => 0,
        };
        work / STEP_WORK
    }

    /// The schemas of an array's first items, and the schema of the rest.
    fn tuple(self) -> (Vec<Node<'a>>, Node<'a>) {
        match self.json["items"].is_array() {
            true => (self.children("items").collect(), self.child("additionalItems")),
            false => (self.children("prefixItems").collect(), self.child("items")),
        }
    }

    fn types(self) -> Vec<&'a str> {
        match &self.json["type"] {
            Value::String(one) => vec![one],
            Value::Array(many) => many.iter().filter_map(Value::as_str).collect(),
            _ => TYPES.into(),
        }
    }

    /// The lower bound of numbers, and whether it is exclusive. With `upper`, it is the upper bound
    /// negated, so that a greater result is always a stricter one.
    fn bound(self, upper: bool) -> (f64, bool) {
        let (plain, exclusive, sign) = match upper {
            true => (&self.json["maximum"], &self.json["exclusiveMaximum"], -1.0),
            false => (&self.json["minimum"], &self.json["exclusiveMinimum"], 1.0),
        };
        let read = |json: &Value| json.as_f64().map_or(f64::NEG_INFINITY, |it| it * sign);
        // In draft 4, the exclusive keywords are booleans.
        let (plain, exclusive) = ((read(plain), *exclusive == true), read(exclusive));
        if exclusive.is_finite() && exclusive >= plain.0 { (exclusive, true) } else { plain }
    }
}

/// Checks the shape of every keyword, and calls `visit` with each schema and its JSON pointer.
fn walk(
    json: &Value,
    pointer: &str,
    visit: &mut dyn FnMut(&Value, &str) -> Result<(), Fault>,
) -> Result<(), Fault> {
    if !json.is_object() && !json.is_boolean() {
        return Err(format!("got {}, expected a schema", excerpt(json)).into());
    }
    visit(json, pointer)?;
    for (key, value) in entries(json) {
        check_keyword(key, value).map_err(|fault| fault.inside(key))?;
        let inner: Vec<(String, &Value)> = match key.as_str() {
            "allOf" | "anyOf" | "oneOf" | "prefixItems" | "items" if value.is_array() => {
                items(value).iter().enumerate().map(|(at, it)| (at.to_string(), it)).collect()
            }
            "properties" | "patternProperties" | "definitions" | "$defs" | "dependentSchemas"
            | "dependencies" => {
                let schemas = entries(value).filter(|it| key != "dependencies" || !it.1.is_array());
                schemas.map(|(name, it)| (name.clone(), it)).collect()
            }
            "items"
            | "additionalItems"
            | "additionalProperties"
            | "contains"
            | "not"
            | "if"
            | "then"
            | "else"
            | "propertyNames"
            | "unevaluatedItems"
            | "unevaluatedProperties" => {
                walk(value, &format!("{pointer}/{key}"), visit).map_err(|it| it.inside(key))?;
                continue;
            }
            _ => continue,
        };
        for (name, json) in inner {
            let escaped = name.replace('~', "~0").replace('/', "~1");
            let pointer = format!("{pointer}/{key}/{escaped}");
            if pointer.len() > 4_096 {
                return Err(Fault::from("its path is longer than 4096 bytes").inside(key));
            }
            walk(json, &pointer, visit).map_err(|fault| fault.inside(name).inside(key))?;
        }
    }
    Ok(())
}

fn check_keyword(key: &str, value: &Value) -> Result<(), Fault> {
    let is_type = |json: &Value| TYPES.iter().any(|name| json == name);
    let all = |fits: &dyn Fn(&Value) -> bool| value.is_array() && items(value).iter().all(fits);
    let (fits, expected) = match key {
        "type" => (is_type(value) || all(&is_type), "a type of JSON, or an array of them"),
        "required" => (all(&Value::is_string), "an array of names"),
        "enum" | "allOf" | "anyOf" | "oneOf" | "prefixItems" => (value.is_array(), "an array"),
        "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies"
        | "dependentSchemas" | "dependentRequired" => (value.is_object(), "an object"),
        "$ref" | "pattern" | "format" => (value.is_string(), "a string"),
        "minimum" | "maximum" => (value.is_number(), "a number"),
        "exclusiveMinimum" | "exclusiveMaximum" => {
            (value.is_number() || value.is_boolean(), "a number")
        }
        "multipleOf" => (value.as_f64().is_some_and(|it| it > 0.0), "a positive number"),
        "minLength" | "maxLength" | "minItems" | "maxItems" | "minProperties" | "maxProperties" => {
            (value.as_f64().is_some_and(|it| it >= 0.0 && it.fract() == 0.0), "a count")
        }
        _ => return Ok(()),
    };
    if fits { Ok(()) } else { Err(format!("{key} is {}, not {expected}", excerpt(value)).into()) }
}

fn items(json: &Value) -> &[Value] {
    json.as_array().map_or(&[], Vec::as_slice)
}

fn entries(json: &Value) -> impl Iterator<Item = (&String, &Value)> {
    json.as_object().into_iter().flatten()
}

fn is_multiple(number: f64, step: f64) -> bool {
    let quotient = number / step;
    (quotient - quotient.round()).abs() <= quotient.abs() * f64::EPSILON * 2.0
}
