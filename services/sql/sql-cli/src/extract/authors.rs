//! Gives restored views and programs the [authors](sql_engine::access) that they were saved with.
//!
//! Without them, a program would pass for the work of the administrator who restores it, and its
//! definer would lend it every right.

use super::saved_binlog::UNKNOWN_AUTHOR;
use kit::cli::report::say;
use sql_query::schema::Authors;

/// The statements before and after a definition, each with its delimiter. `saved` is the column
/// `Authors` of SHOW CREATE.
pub fn statements(name: &str, saved: &str) -> (String, &'static str) {
    let authors = serde_json::from_str::<Authors>(saved);
    if authors.as_ref().is_ok_and(Authors::is_empty) {
        return Default::default();
    } else if authors.is_ok_and(|all| all.contains(UNKNOWN_AUTHOR)) {
        say(&format!(
            "warning: the binlog does not say who has defined {name}, so it has no rights outside \
             SQL; create it again if it needs some"
        ));
    }
    // The session may have any `sql_mode`, which decides what a backslash means.
    let digits = hex_simd::encode_to_string(saved.as_bytes(), hex_simd::AsciiCase::Lower);
    let set = format!("SET underpin_authors = CONVERT(X'{digits}' USING utf8mb4); ");
    (set, "SET underpin_authors = ''; ")
}
