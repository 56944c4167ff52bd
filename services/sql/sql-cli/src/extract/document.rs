//! A JSON document as SQL that keeps the types of its values. Its text alone does not tell a date
//! from a string, or a decimal from a double, and SQL may read a double in it inexactly.

use kit::cli::report::say;
use sql_engine::text::{hex, quote_string};
use sql_types::Json;
use std::sync::Once;

/// The number of the type of a binary string that no column has given its own.
const VARBINARY: u8 = 15;

/// The expression for a document. `text` is the literal of its text.
pub fn expression(document: &Json, text: &str) -> String {
    if let Some(value) = typed(document) {
        return format!("CAST({value} AS JSON)");
    }
    let mut arguments = String::new();
    add_typed(document, "$", &mut arguments);
    if arguments.is_empty() { text.to_owned() } else { format!("JSON_REPLACE({text}{arguments})") }
}

/// Adds the path and the expression of each typed value. Documents are at most 100 levels deep.
fn add_typed(json: &Json, path: &str, arguments: &mut String) {
    match json {
        Json::Array(items) => {
            for (at, item) in items.iter().enumerate() {
                add_typed(item, &format!("{path}[{at}]"), arguments);
            }
        }
        Json::Object(members) => {
            for (name, member) in members {
                add_typed(member, &format!("{path}.{}", Json::String(name.clone())), arguments);
            }
        }
        _ => arguments.extend(typed(json).map(|it| format!(", {}, {it}", quote_string(path)))),
    }
}

/// The expression for a scalar that its text does not describe.
fn typed(json: &Json) -> Option<String> {
    let cast = |ty: &str| format!("CAST('{}' AS {ty})", json.to_string().trim_matches('"'));
    Some(match json {
        Json::Decimal(_) if json.to_string().contains('.') => json.to_string(),
        Json::Decimal(_) => cast("DECIMAL(65, 0)"),
        Json::Double(double)
            if Json::parse_as_sql(&json.to_string()).ok().as_ref() != Some(json) =>
        {
            format!("{double:e}")
        }
        Json::Int(large) if *large > u32::MAX.into() => cast("SIGNED"),
        Json::UInt(_) => cast("UNSIGNED"),
        Json::Date(_) => cast("DATE"),
        Json::DateTime(_) => cast("DATETIME(6)"),
        Json::Time(_) => cast("TIME(6)"),
        Json::Opaque(code, bytes) => {
            static WARNING: Once = Once::new();
            if *code != VARBINARY {
                let what = "a BLOB, BINARY or BIT value inside a JSON document becomes a VARBINARY";
                WARNING.call_once(|| say(&format!("warning: {what}")));
            }
            format!("X'{}'", &hex(bytes)[2..])
        }
        _ => return None,
    })
}
