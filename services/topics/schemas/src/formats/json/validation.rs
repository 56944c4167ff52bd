//! Checks a record against a JSON Schema. `format` is only an annotation, as the drafts allow.

use super::{Node, STEP_WORK, STEPS_MAX, Schema, entries, is_multiple, items};
use crate::formats::position::Fault;
use crate::formats::{DEPTH_MAX, excerpt};
use kit::resources::compute;
use serde_json::Value;
use std::collections::BTreeSet;

/// What becomes of a record that meets a keyword which cannot be evaluated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unchecked {
    /// It is refused. This is for records that are about to be written.
    Refuse,
    /// The keyword is skipped. This is for records that are only shown.
    Skip,
}

pub fn validate(schema: &Schema, record: &Value, unchecked: Unchecked) -> Result<(), String> {
    let mut validator = Validator::default();
    let result = validator.check(schema.root(), record, 0);
    if let Some(what) = validator.unchecked.filter(|_| unchecked == Unchecked::Refuse) {
        return Err(format!("{what} cannot be checked here; express the rule without it"));
    }
    // A pattern is not evaluated for a request that must end.
    compute::spend(0).map_err(|why| why.to_string())?;
    if validator.steps > STEPS_MAX {
        return Err(format!("checking it takes over {STEPS_MAX} steps or {DEPTH_MAX} levels"));
    }
    result.map_err(|fault| fault.pointed())
}

#[derive(Default)]
pub(super) struct Validator {
    pub steps: usize,
    /// The first keyword that applied and could not be evaluated.
    pub unchecked: Option<String>,
}

impl Validator {
    /// Counts steps. None are left once the request must end.
    pub fn advance(&mut self, steps: usize) {
        let may_go_on = steps >= STEPS_MAX || compute::spend(steps * STEP_WORK).is_ok();
        self.steps += if may_go_on { steps } else { STEPS_MAX };
    }

    pub fn check(&mut self, node: Node, value: &Value, depth: usize) -> Result<(), Fault> {
        self.advance(
            1 + if depth > DEPTH_MAX { STEPS_MAX } else { items(&node.json["enum"]).len() },
        );
        self.steps += node.pattern_steps(value);
        if self.steps > STEPS_MAX || *node.json == false {
            return Err("the schema allows nothing here".into());
        }
        self.unchecked = self.unchecked.take().or_else(|| unchecked_keyword(node, value));
        if let Some(target) = node.target() {
            self.check(target, value, depth + 1)?;
        }
        if let Some(keyword) = violated_keyword(node, value) {
            let rule = excerpt(&node.json[keyword]);
            return Err(format!("{} violates {keyword} ({rule})", excerpt(value)).into());
        }
        match value {
            Value::Array(list) => self.array(node, list, depth + 1)?,
            Value::Object(_) => self.object(node, value, depth + 1)?,
            _ => {}
        }
        self.combinations(node, value, depth + 1)?;
        self.unevaluated(node, value, depth + 1)
    }

    /// Checks the items or properties that no other keyword has described.
    fn unevaluated(&mut self, node: Node, value: &Value, depth: usize) -> Result<(), Fault> {
        let keyword = unevaluated_keyword(value);
        if node.json.get(keyword).is_none() {
            return Ok(());
        }
        let numbered = items(value).iter().enumerate().map(|(at, item)| (at.to_string(), item));
        let members =
            Vec::from_iter(numbered.chain(entries(value).map(|(name, it)| (name.clone(), it))));
        let mut evaluated = vec![false; members.len()];
        self.mark(node, value, &mut evaluated, depth);
        for ((name, member), _) in members.into_iter().zip(evaluated).filter(|(_, done)| !done) {
            self.check(node.child(keyword), member, depth).map_err(|fault| fault.inside(name))?;
        }
        Ok(())
    }

    /// Marks the members of a value that a schema describes, itself or through the schemas that
    /// apply in its place and that the value fits.
    fn mark(&mut self, node: Node, value: &Value, evaluated: &mut [bool], depth: usize) {
        self.steps += evaluated.len();
        let has = |key: &str| node.json.get(key).is_some();
        let (first, _) = node.tuple();
        let has_rest = has(if node.json["items"].is_array() { "additionalItems" } else { "items" });
        for (index, item) in items(value).iter().enumerate() {
            evaluated[index] |= has_rest
                || index < first.len()
                || has("contains") && self.check(node.child("contains"), item, depth).is_ok();
        }
        for (index, (name, _)) in entries(value).enumerate() {
            let mut patterns = entries(&node.json["patternProperties"]);
            evaluated[index] |= has("additionalProperties")
                || node.json["properties"].get(name).is_some()
                || patterns.any(|(pattern, _)| node.schema.matches(pattern, name) != Some(false));
        }
        let mut parts = Vec::from_iter(node.target());
        parts.extend(["allOf", "anyOf", "oneOf"].into_iter().flat_map(|key| node.children(key)));
        let dependent = entries(&node.json["dependentSchemas"]);
        parts.extend(dependent.filter(|it| value.get(it.0).is_some()).map(|it| node.with(it.1)));
        if has("if") {
            let fits = self.check(node.child("if"), value, depth).is_ok();
            parts.extend([node.child("if"), node.child(if fits { "then" } else { "else" })]);
        }
        for part in parts {
            match self.check(part, value, depth) {
                Ok(()) if part.json.get(unevaluated_keyword(value)).is_some() => {
                    evaluated.fill(true)
                }
                Ok(()) if part.json.is_object() => self.mark(part, value, evaluated, depth + 1),
                _ => {}
            }
        }
    }

    fn combinations(&mut self, node: Node, value: &Value, depth: usize) -> Result<(), Fault> {
        node.children("allOf").try_for_each(|part| self.check(part, value, depth))?;
        let has = |key| node.json.get(key).is_some();
        let mut fits = |part: Node| self.check(part, value, depth).is_ok();
        if has("anyOf") && !node.children("anyOf").any(&mut fits) {
            return Err("it fits no schema of anyOf".into());
        }
        if has("oneOf") && node.children("oneOf").filter(|part| fits(*part)).count() != 1 {
            return Err("it must fit exactly one schema of oneOf".into());
        }
        if has("not") && fits(node.child("not")) {
            return Err("it fits the schema of not".into());
        }
        if has("if") {
            let branch = if fits(node.child("if")) { "then" } else { "else" };
            self.check(node.child(branch), value, depth)?;
        }
        Ok(())
    }

    fn array(&mut self, node: Node, list: &[Value], depth: usize) -> Result<(), Fault> {
        let (first, rest) = node.tuple();
        for (index, item) in list.iter().enumerate() {
            let schema = first.get(index).copied().unwrap_or(rest);
            if *schema.json != true {
                self.check(schema, item, depth).map_err(|fault| fault.inside(index))?;
            }
        }
        if node.json.get("contains").is_some() {
            let fits = |item: &&Value| self.check(node.child("contains"), item, depth).is_ok();
            let count = list.iter().filter(fits).count() as u64;
            let limit = |key: &str, default| node.json[key].as_u64().unwrap_or(default);
            if !(limit("minContains", 1)..=limit("maxContains", u64::MAX)).contains(&count) {
                return Err(format!("{count} items fit the schema of contains").into());
            }
        }
        Ok(())
    }

    fn object(&mut self, node: Node, object: &Value, depth: usize) -> Result<(), Fault> {
        let require = |names: &Value| {
            let mut names = items(names).iter().filter_map(Value::as_str);
            match names.find(|name| object.get(name).is_none()) {
                Some(name) => Err(Fault::from(format!("the property {name} is missing"))),
                None => Ok(()),
            }
        };
        require(&node.json["required"])?;
        for (name, value) in entries(object) {
            for schema in node.property(name).into_iter().filter(|it| *it.json != true) {
                self.check(schema, value, depth).map_err(|fault| fault.inside(name))?;
            }
            if node.json.get("propertyNames").is_some() {
                self.check(node.child("propertyNames"), &name.as_str().into(), depth)?;
            }
            for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
                match node.json[keyword].get(name) {
                    Some(names @ Value::Array(_)) => require(names)?,
                    Some(schema) => self.check(node.with(schema), object, depth)?,
                    None => {}
                }
            }
        }
        Ok(())
    }
}

fn unevaluated_keyword(value: &Value) -> &'static str {
    if value.is_array() { "unevaluatedItems" } else { "unevaluatedProperties" }
}

/// A keyword that applies to the value and cannot be evaluated.
fn unchecked_keyword(node: Node, value: &Value) -> Option<String> {
    let mut references = ["$dynamicRef", "$recursiveRef"].into_iter();
    if let Some(keyword) = references.find(|keyword| node.json.get(keyword).is_some()) {
        return Some(keyword.into());
    }
    let has_properties = entries(value).next().is_some();
    let of_names = entries(&node.json["patternProperties"]).filter(|_| has_properties);
    let of_text = node.json["pattern"].as_str().filter(|_| value.is_string());
    let mut patterns = of_names.map(|(pattern, _)| pattern.as_str()).chain(of_text);
    let pattern = patterns.find(|pattern| node.schema.matches(pattern, "").is_none())?;
    Some(format!("the pattern {}", excerpt(&pattern.into())))
}

/// The first keyword without a schema inside that the value does not satisfy.
fn violated_keyword(node: Node, value: &Value) -> Option<&'static str> {
    let json = node.json;
    let sized = |size: usize, min: &'static str, max: &'static str| {
        let size = size as f64;
        (json[min].as_f64().is_some_and(|it| size < it).then_some(min))
            .or(json[max].as_f64().is_some_and(|it| size > it).then_some(max))
    };
    let (kind, violated) = match value {
        Value::Null => ("null", None),
        Value::Bool(_) => ("boolean", None),
        Value::Number(number) => {
            let number = number.as_f64().unwrap_or_default();
            (if number.fract() == 0.0 { "integer" } else { "number" }, numeric(node, number))
        }
        Value::String(text) => {
            let matches = json["pattern"].as_str().and_then(|it| node.schema.matches(it, text));
            let length = sized(text.chars().count(), "minLength", "maxLength");
            ("string", length.or((matches == Some(false)).then_some("pattern")))
        }
        Value::Array(list) => {
            let distinct = || list.iter().map(Value::to_string).collect::<BTreeSet<_>>().len();
            let repeats = json["uniqueItems"] == true && distinct() < list.len();
            (
                "array",
                sized(list.len(), "minItems", "maxItems").or(repeats.then_some("uniqueItems")),
            )
        }
        Value::Object(map) => ("object", sized(map.len(), "minProperties", "maxProperties")),
    };
    let same =
        |it: &Value| it == value || (it.is_f64() != value.is_f64() && equal_numbers(it, value));
    if !node.types().iter().any(|it| *it == kind || (*it, kind) == ("number", "integer")) {
        Some("type")
    } else if json.get("enum").is_some_and(|list| !items(list).iter().any(same)) {
        Some("enum")
    } else if json.get("const").is_some_and(|constant| !same(constant)) {
        Some("const")
    } else {
        violated
    }
}

fn equal_numbers(one: &Value, other: &Value) -> bool {
    one.is_number() && one.as_f64() == other.as_f64()
}

fn numeric(node: Node, number: f64) -> Option<&'static str> {
    let sides = [
        (node.bound(false), number, "minimum", "exclusiveMinimum"),
        (node.bound(true), -number, "maximum", "exclusiveMaximum"),
    ];
    for ((bound, exclusive), number, plain, strict) in sides {
        if number < bound || (exclusive && number == bound) {
            return Some(if exclusive { strict } else { plain });
        }
    }
    let step = node.json["multipleOf"].as_f64();
    step.filter(|step| !is_multiple(number, *step)).map(|_| "multipleOf")
}
