//! A plan and a cluster as text.

use super::plan::Step;
use kit::apply::{Items, KeyKind, Section};
use serde_json::Value;

/// A longer list gets a line for each of its values.
const LINE_MAX: usize = 80;

/// An item's name as in the heading of its table.
pub fn title(section: &dyn Section, name: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
    match !name.is_empty() && name.chars().all(is_bare) {
        true => format!("{}.{name}", section.name()),
        false => format!("{}.{}", section.name(), inline(&name.into())),
    }
}

/// A section's items as a part of a file.
pub fn section(section: &dyn Section, items: &Items) -> String {
    let mut text = String::new();
    for (name, settings) in items {
        text += &format!("[{}]\n", title(section, name));
        for (key, kind) in section.keys() {
            let Some(value) = settings.get(key) else { continue };
            let line = format!("{key} = {}\n", inline(value));
            text += &match value {
                _ if kind == KeyKind::Secret => format!("# {key} is set, and stays as it is\n"),
                Value::Array(list) if line.len() > LINE_MAX => {
                    let lines = list.iter().map(|it| format!("  {},\n", inline(it)));
                    format!("{key} = [\n{}]\n", String::from_iter(lines))
                }
                _ => line,
            };
        }
        text.push('\n');
    }
    text
}

/// A step with a line for each value that comes or goes.
pub fn step(step: &Step) -> String {
    let change = &step.change;
    let mut text = match (&change.before, &change.after) {
        (_, None) => return format!("remove {}", step.title()),
        (None, _) => format!("create {}", step.title()),
        _ => format!("change {}", step.title()),
    };
    for (key, kind) in step.section.keys().into_iter().filter(|it| change.changed(it.0).is_some()) {
        let (old, new) = (change.old(key), change.value(key));
        let lines = match (old, new) {
            (Value::Null, _) if kind == KeyKind::Secret => vec![format!("+ {key} (secret)")],
            _ if kind == KeyKind::Secret => vec![format!("~ {key} (secret)")],
            (Value::Array(_), _) | (_, Value::Array(_)) => list_lines(key, old, new),
            (Value::Null, _) => vec![format!("+ {key} = {}", inline(new))],
            (_, Value::Null) => vec![format!("- {key} = {}", inline(old))],
            _ => vec![format!("~ {key} = {} -> {}", inline(old), inline(new))],
        };
        text.extend(lines.iter().map(|line| format!("\n  {line}")));
    }
    text
}

fn list_lines(key: &str, old: &Value, new: &Value) -> Vec<String> {
    let [old, new] = [old, new].map(|list| list.as_array().map_or(&[][..], Vec::as_slice));
    let mut lines = Vec::new();
    for (sign, own, other) in [('-', old, new), ('+', new, old)] {
        let only = own.iter().filter(|value| !other.contains(value));
        lines.extend(only.map(|value| format!("{sign} {key}: {}", inline(value))));
    }
    lines.extend(lines.is_empty().then(|| format!("~ {key} (another order)")));
    lines
}

/// A value in TOML, which lacks only null.
fn inline(value: &Value) -> String {
    toml::Value::try_from(value).map_or_else(|_| value.to_string(), |it| it.to_string())
}
