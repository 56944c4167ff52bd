//! Results as tables of text.

use super::items;
use serde_json::Value;
use sql_engine::text::hex;

/// The widest that padding makes a column.
const WIDTH_MAX: usize = 80;

/// One statement's result. A terminal gets escapes in place of control characters.
pub fn result_text(result: &Value, is_terminal: bool) -> String {
    if result["columns"].is_null() {
        let count = &result["affected_rows"];
        return format!("OK, {count} {} affected", if *count == 1 { "row" } else { "rows" });
    }
    let columns = items(&result["columns"]);
    let shown = |(value, column): (&Value, &Value)| match value.as_str() {
        Some(bytes) if is_binary(&column["type"]) && bytes.contains(char::is_control) => {
            hex(bytes.as_bytes())
        }
        Some(text) if !is_terminal => text.to_owned(),
        _ => cell(value),
    };
    let cells = |row: &Value| items(row).iter().zip(columns).map(shown).collect::<Vec<_>>();
    let mut rows = vec![columns.iter().map(|it| cell(&it["name"])).collect()];
    rows.extend(items(&result["rows"]).iter().map(cells));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths = Vec::from_iter((0..columns.len()).map(|it| width(it).unwrap_or(0).min(WIDTH_MAX)));
    rows.iter().map(|row| line(row, &widths)).collect::<Vec<_>>().join("\n")
}

/// A value for a terminal, without escape sequences.
pub fn cell(value: &Value) -> String {
    let mut shown = String::new();
    for character in value.as_str().unwrap_or("NULL").chars() {
        match character.is_control() && character != '\n' {
            true => shown.extend(character.escape_debug()),
            false => shown.push(character),
        }
    }
    shown
}

fn is_binary(type_name: &Value) -> bool {
    type_name.as_str().is_some_and(sql_engine::http::is_binary)
}

/// Nothing follows the last value, so the spaces at the end of a line are that value's own.
fn line(row: &[String], widths: &[usize]) -> String {
    let Some(last) = row.iter().rposition(|cell| !cell.is_empty()) else { return String::new() };
    let padded = row[..last].iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  "));
    padded.chain([row[last].clone()]).collect()
}
