//! The parts of a table's definition that a comparison covers, in a form that all servers share.
//!
//! They are those that decide which rows a table takes after a switchover. Defaults and checks are
//! compared apart from these, because servers print them in many ways.

use std::collections::BTreeSet;

/// `shown` is the answer to SHOW CREATE TABLE, and `columns` that to SHOW FULL COLUMNS.
pub fn parts(shown: &[String], columns: &[Vec<String>]) -> BTreeSet<String> {
    let lines = || shown.iter().flat_map(|it| it.lines());
    let keys = lines().filter_map(foreign_key).chain(lines().filter_map(unique_key));
    keys.chain(columns.iter().filter_map(|row| row.first_chunk()).map(column)).collect()
}

/// Without its name.
fn foreign_key(line: &str) -> Option<String> {
    let (_, key) = line.strip_prefix("  CONSTRAINT ")?.rsplit_once(" FOREIGN KEY ")?;
    let mut key =
        format!("foreign key {}", key.trim_end_matches(',').replace('`', "").to_lowercase());
    for event in ["delete", "update"] {
        for refusal in ["restrict", "no action"] {
            key = key.replace(&format!(" on {event} {refusal}"), "");
        }
    }
    (key.ends_with(" cascade") || key.ends_with(" set null")).then_some(key)
}

/// Without its name and its options. One that has an expression is left out.
fn unique_key(line: &str) -> Option<String> {
    let rest = line.strip_prefix("  UNIQUE KEY").or_else(|| line.strip_prefix("  PRIMARY KEY"))?;
    let mut parts = rest.split_once(" (")?.1.trim_end_matches(',');
    for option in [" USING ", " COMMENT ", " KEY_BLOCK_SIZE", " /*", " IGNORED"] {
        parts = parts.split(option).next().unwrap_or(parts);
    }
    let has_expression = parts.starts_with('(') || parts.contains(",(");
    let parts = parts.replace('`', "").replace(" DESC", "").to_lowercase();
    (!has_expression).then(|| format!("unique key ({parts}"))
}

/// Display widths and labels are left out.
fn column([name, ty, _, nullable, _, _, extra]: &[String; 7]) -> String {
    let word = ty.split(' ').next().unwrap_or_default();
    let kind = word.split('(').next().unwrap_or_default();
    let kind = match kind {
        "char" | "varchar" | "binary" | "varbinary" | "decimal" | "bit" => word,
        "datetime" | "timestamp" | "time" => word,
        "geomcollection" => "geometrycollection",
        kind => kind,
    };
    let notes = [
        (!ty.contains('\'') && ty.contains(" unsigned"), " unsigned"),
        (nullable == "NO", " not null"),
        (extra.contains("auto_increment"), " auto_increment"),
    ];
    let notes = String::from_iter(notes.into_iter().filter(|it| it.0).map(|it| it.1));
    format!("column {} {kind}{notes}", name.to_lowercase())
}
