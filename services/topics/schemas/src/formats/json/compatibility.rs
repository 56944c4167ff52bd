//! Whether one JSON Schema accepts everything that another does.
//!
//! The question cannot be decided in general, so the check is conservative: where it cannot show
//! that the reader accepts the writer's data, it reports a problem. The exception is `oneOf`, which
//! is compared like `anyOf`, as in Confluent's registry.

use super::validation::Validator;
use super::{Node, STEPS_MAX, Schema, entries, is_multiple, items};
use crate::formats::{DEPTH_MAX, excerpt};
use serde_json::Value;
use std::collections::BTreeSet;

/// Keywords that the reader may drop or keep, but not add or change, by the type that they limit.
const UNCHANGEABLE: [(&str, &[&str]); 4] = [
    ("", &["not", "if", "then", "else", "$dynamicRef", "$recursiveRef"]),
    ("string", &["pattern"]),
    ("array", &["contains", "minContains", "maxContains", "unevaluatedItems"]),
    (
        "object",
        &[
            "propertyNames",
            "dependencies",
            "dependentRequired",
            "dependentSchemas",
            "unevaluatedProperties",
        ],
    ),
];

type Outcome = Result<(), String>;

pub fn problems(reader: &Schema, writer: &Schema) -> Vec<String> {
    let mut check = Check { validator: Validator::default(), open: Vec::new() };
    let outcome = check.covers(reader.root(), writer.root(), "#");
    if check.validator.steps > STEPS_MAX {
        return vec![format!("comparing takes over {STEPS_MAX} steps or {DEPTH_MAX} levels")];
    }
    outcome.err().into_iter().collect()
}

struct Check {
    validator: Validator,
    /// The pairs that are being compared. One that comes up again is a recursive type.
    open: Vec<(*const Value, *const Value)>,
}

impl Check {
    fn covers(&mut self, reader: Node, writer: Node, at: &str) -> Outcome {
        let pair = (std::ptr::from_ref(reader.json), std::ptr::from_ref(writer.json));
        if *reader.json == true || *writer.json == false || self.open.contains(&pair) {
            return Ok(());
        }
        self.validator.advance(if self.open.len() > DEPTH_MAX { STEPS_MAX } else { 10 });
        if *reader.json == false || self.validator.steps > STEPS_MAX {
            return Err(format!("{at}: the reader allows nothing here, but the writer does"));
        }
        self.open.push(pair);
        let outcome = self.compare(reader, writer, at);
        self.open.pop();
        outcome
    }

    fn compare(&mut self, reader: Node, writer: Node, at: &str) -> Outcome {
        let constants = writer.json.get("const").map(std::slice::from_ref);
        if let Some(values) = constants.or(writer.json.get("enum").map(items)) {
            // A value counts as lost unless the reader is known to take it.
            let is_lost = |value: &&Value| {
                self.validator.unchecked = None;
                let fits = self.validator.check(reader, value, 0).is_ok();
                let is_known = self.validator.unchecked.is_none() || reader.json == writer.json;
                !(fits && is_known) && self.validator.check(writer, value, 0).is_ok()
            };
            let lost = values.iter().find(is_lost);
            return lost
                .map_or(Ok(()), |it| Err(format!("{at}: the reader refuses {}", excerpt(it))));
        }
        let outcome = self.whole(reader, writer, at);
        let alternatives: Vec<Node> = alternatives(writer).collect();
        let mut covered = |part: Node| self.covers(reader, part, at);
        match outcome {
            Ok(()) => Ok(()),
            // The writer's data fits each of its parts, and at least one of its alternatives.
            Err(_) if !alternatives.is_empty() => alternatives.into_iter().try_for_each(covered),
            Err(own) => {
                parts(writer).try_fold(own, |_, part| covered(part).err()).map_or(Ok(()), Err)
            }
        }
    }

    /// Compares everything that the reader demands with the writer as it stands.
    fn whole(&mut self, reader: Node, writer: Node, at: &str) -> Outcome {
        parts(reader).try_for_each(|part| self.covers(part, writer, at))?;
        let offered: Vec<Node> = alternatives(writer).collect();
        for keyword in ["anyOf", "oneOf"].into_iter().filter(|it| reader.json.get(it).is_some()) {
            let mut fits =
                |writer| reader.children(keyword).any(|it| self.covers(it, writer, at).is_ok());
            let fits_each = !offered.is_empty() && offered.iter().all(|it| fits(*it));
            if !fits_each && !fits(writer) {
                return Err(format!("{at}: no schema of the reader's {keyword} fits the writer's"));
            }
        }
        if reader.json.get("enum").or(reader.json.get("const")).is_some() {
            return Err(format!("{at}: the reader allows only certain values"));
        }
        unchanged(reader, writer, "", at)?;
        let allowed = reader.types();
        for kind in writer.types() {
            if !allowed.contains(&kind) && (kind != "integer" || !allowed.contains(&"number")) {
                return Err(format!("{at}: the reader does not allow the type {kind}"));
            }
            unchanged(reader, writer, kind, at)?;
            match kind {
                "integer" | "number" => numbers(reader, writer, at)?,
                "string" => sizes(reader, writer, "Length", at)?,
                "array" => self.arrays(reader, writer, at)?,
                "object" => self.objects(reader, writer, at)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn arrays(&mut self, reader: Node, writer: Node, at: &str) -> Outcome {
        sizes(reader, writer, "Items", at)?;
        if reader.json["uniqueItems"] == true && writer.json["uniqueItems"] != true {
            return Err(format!("{at}: only the reader has uniqueItems"));
        }
        let ((read, read_rest), (written, written_rest)) = (reader.tuple(), writer.tuple());
        (0..=read.len().max(written.len())).try_for_each(|index| {
            let read = read.get(index).copied().unwrap_or(read_rest);
            self.covers(
                read,
                written.get(index).copied().unwrap_or(written_rest),
                &format!("{at}/items"),
            )
        })
    }

    fn objects(&mut self, reader: Node, writer: Node, at: &str) -> Outcome {
        sizes(reader, writer, "Properties", at)?;
        for json in [reader.json, writer.json] {
            self.validator.steps +=
                items(&json["required"]).len() + entries(&json["properties"]).count();
        }
        let required = |node: Node| -> BTreeSet<String> {
            items(&node.json["required"])
                .iter()
                .filter_map(|it| Some(it.as_str()?.into()))
                .collect()
        };
        // Like Confluent's registry, this counts on the reader to fill in a default.
        let has_no_default =
            |name: &&String| reader.json["properties"][name].get("default").is_none();
        if let Some(name) = required(reader).difference(&required(writer)).find(has_no_default) {
            return Err(format!("{at}: the reader requires {name}, but the writer does not"));
        }
        let declared =
            entries(&reader.json["properties"]).chain(entries(&writer.json["properties"]));
        for name in declared.map(|(name, _)| name).collect::<BTreeSet<_>>() {
            let written = writer.property(name)[0];
            let at = format!("{at}/properties/{name}");
            let outcome =
                reader.property(name).into_iter().try_for_each(|it| self.covers(it, written, &at));
            if outcome.is_err() && writer.json["properties"].get(name).is_none() {
                return Err(format!(
                    "{at}: the writer's object is open, so its data may have this property with \
                     any type; only an object with additionalProperties: false can gain properties"
                ));
            }
            outcome?;
        }
        let (read, written) =
            (reader.child("patternProperties"), writer.child("patternProperties"));
        let rest = "additionalProperties";
        for (pattern, _) in entries(read.json).chain(entries(written.json)) {
            let [read, written] = [reader, writer].map(|node| {
                node.json["patternProperties"]
                    .get(pattern)
                    .map_or(node.child(rest), |it| node.with(it))
            });
            self.covers(read, written, &format!("{at}/patternProperties/{pattern}"))?;
        }
        self.covers(reader.child(rest), writer.child(rest), &format!("{at}/{rest}"))
    }
}

/// The schemas that data must fit in addition.
fn parts(node: Node<'_>) -> impl Iterator<Item = Node<'_>> {
    node.target().into_iter().chain(node.children("allOf"))
}

fn alternatives(node: Node<'_>) -> impl Iterator<Item = Node<'_>> {
    node.children(if node.json.get("oneOf").is_some() { "oneOf" } else { "anyOf" })
}

fn unchanged(reader: Node, writer: Node, kind: &str, at: &str) -> Outcome {
    let mut keywords = UNCHANGEABLE.iter().filter(|it| it.0 == kind).flat_map(|it| it.1);
    let changed =
        keywords.find(|key| reader.json.get(key).is_some_and(|it| *it != writer.json[key]));
    changed.map_or(Ok(()), |keyword| Err(format!("{at}: the reader adds or changes {keyword}")))
}

fn numbers(reader: Node, writer: Node, at: &str) -> Outcome {
    for (upper, name) in [(false, "minimum"), (true, "maximum")] {
        if reader.bound(upper) > writer.bound(upper) {
            return Err(format!("{at}: the reader's {name} is stricter"));
        }
    }
    let [read, written] = [reader, writer].map(|node| node.json["multipleOf"].as_f64());
    if read.is_some_and(|read| !written.is_some_and(|written| is_multiple(written, read))) {
        return Err(format!("{at}: the reader's multipleOf is stricter"));
    }
    Ok(())
}

fn sizes(reader: Node, writer: Node, of: &str, at: &str) -> Outcome {
    for (side, sign, default) in [("min", 1.0, 0.0), ("max", -1.0, f64::INFINITY)] {
        let key = format!("{side}{of}");
        let strictness = |node: Node| node.json[&key].as_f64().unwrap_or(default) * sign;
        if strictness(reader) > strictness(writer) {
            return Err(format!("{at}: the reader's {key} is stricter"));
        }
    }
    Ok(())
}
