//! `underpin topic` and `underpin group`.

pub mod apply;
mod group;
mod stream;
mod topic;

use clap::CommandFactory;
use kit::cli::Command;
use kit::cli::report::{Exit, Failed};
use serde_json::Value;

/// The commands' declarations.
pub const COMMANDS: &[Command] = &[
    Command { grammar: topic::Topic::command, connects: true, run: topic::run },
    Command { grammar: group::Group::command, connects: true, run: group::run },
];

fn usage(why: impl ToString) -> Failed {
    Failed::new(Exit::Usage, why.to_string())
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A value for a table. A group's name may hold line breaks and escape sequences.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) => text.replace(char::is_control, " "),
        Value::Array(values) => Vec::from_iter(values.iter().map(cell)).join(","),
        other => other.to_string(),
    }
}

/// Reads `NAME=VALUE`.
fn pair(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.into(), value.into()))
}
