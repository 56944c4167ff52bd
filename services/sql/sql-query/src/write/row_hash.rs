//! The hashes by which a replica finds the rows of a table without a primary key.

use std::hash::{DefaultHasher, Hash, Hasher};

use sql_types::{Context, Json, Value};

use crate::schema::Table;

/// A hash of all that a row stores.
pub fn exact(table: &Table, row: &[Value], cx: &Context) -> u64 {
    let mut hasher = DefaultHasher::new();
    of_text(table, row, cx).hash(&mut hasher);
    for value in stored(table, row) {
        match value {
            Value::Float(number) => number.is_sign_negative().hash(&mut hasher),
            Value::Double(number) => number.is_sign_negative().hash(&mut hasher),
            Value::Enum(number, _) => number.hash(&mut hasher),
            Value::Json(document) => add_types(document, &mut hasher),
            _ => {}
        }
    }
    hasher.finish()
}

/// A hash of a row's text as a dump loads it. That lacks the types in a JSON document, the number of
/// an ENUM or SET, and the sign of a zero.
pub fn of_text(table: &Table, row: &[Value], cx: &Context) -> u64 {
    let mut hasher = DefaultHasher::new();
    for value in stored(table, row) {
        match value {
            // A FLOAT's text has only six digits. The sum makes 0 of -0.
            Value::Float(number) => (number + 0.0).to_bits().hash(&mut hasher),
            Value::Double(number) => (number + 0.0).to_bits().hash(&mut hasher),
            _ => (!value.is_null()).then(|| value.to_bytes(cx)).hash(&mut hasher),
        }
    }
    hasher.finish()
}

fn stored<'a>(table: &'a Table, row: &'a [Value]) -> impl Iterator<Item = &'a Value> {
    table.columns.iter().zip(row).filter(|(column, _)| !column.is_virtual()).map(|(_, value)| value)
}

fn add_types(document: &Json, hasher: &mut DefaultHasher) {
    std::mem::discriminant(document).hash(hasher);
    match document {
        Json::Array(items) => items.iter().for_each(|item| add_types(item, hasher)),
        Json::Object(members) => members.iter().for_each(|(_, item)| add_types(item, hasher)),
        _ => {}
    }
}
