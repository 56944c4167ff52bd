//! The `properties` of a JSON Schema.

use super::{Node, Schema, items};
use crate::{Field, FieldKind};

/// How many references in a row are followed.
const REFERENCES_MAX: usize = 16;

impl Schema {
    pub fn fields(&self) -> Vec<Field> {
        let root = resolved(self.root());
        let properties = root.json["properties"].as_object().into_iter().flatten();
        properties.map(|(name, json)| describe(name, resolved(root.with(json)))).collect()
    }
}

fn describe(name: &str, property: Node) -> Field {
    // Confluent's serializers write an optional field as one of null and its type.
    let choices = property.children("oneOf").chain(property.children("anyOf")).map(resolved);
    let mut types = own_types(property);
    if types.is_empty() {
        types = choices
            .flat_map(|it| Some(own_types(it)).filter(|it| !it.is_empty()).unwrap_or(vec!["any"]))
            .collect();
    }
    let is_nullable = types.contains(&"null");
    types.retain(|it| *it != "null");
    let kind = match types[..] {
        ["boolean"] => FieldKind::Boolean,
        ["integer"] => FieldKind::Integer,
        ["number"] => FieldKind::Float,
        ["string"] => FieldKind::Text,
        _ => FieldKind::Other,
    };
    let default = property.json.get("default").cloned();
    Field { name: name.to_owned(), kind, is_nullable, default }
}

fn own_types(node: Node<'_>) -> Vec<&str> {
    let types = &node.json["type"];
    items(types).iter().chain([types]).filter_map(|it| it.as_str()).collect()
}

fn resolved(node: Node<'_>) -> Node<'_> {
    std::iter::successors(Some(node), |it| it.target()).take(REFERENCES_MAX).last().unwrap_or(node)
}
