//! Refuses a literal such as `TIMESTAMP'2021-07-01 12:00:00+00:00'` in a definition outside UTC.
//!
//! MySQL converts it to the session's time zone once, and stores the result. A table or a view here
//! stores the text, and reads it in UTC.

use crate::operation::Operation;
use sql_engine::syntax::cursor::Cursor;
use sql_engine::syntax::definition::Definition;
use sql_query::syntax::tokenize;
use sql_types::{Error, Result};

/// The words that make a string a date or a time. The short ones are those of ODBC's escapes.
const INTRODUCERS: [&str; 6] = ["TIMESTAMP", "DATE", "TIME", "TS", "D", "T"];

pub fn check(op: &Operation, definition: &Definition) -> Result<()> {
    let stores_expressions = matches!(
        definition,
        Definition::CreateTable(_) | Definition::AlterTable(..) | Definition::CreateView(_)
    );
    if !stores_expressions || op.cx.zone.is_utc() {
        return Ok(());
    }
    let tokens = tokenize(op.text, op.cx.mode)?;
    let mut cursor = Cursor::new(op.text, &tokens);
    // The query that fills a table is not stored.
    let has_query = matches!(definition, Definition::CreateTable(_));
    while !(cursor.is_done() || has_query && cursor.sees("SELECT")) {
        let is_typed = INTRODUCERS.contains(&&*cursor.keyword());
        cursor.advance();
        if is_typed && cursor.keyword().starts_with('_') {
            cursor.advance();
        }
        if is_typed && cursor.sees_string() && sql_query::has_offset(&cursor.literal()?) {
            return Err(Error::unsupported(
                "a TIMESTAMP literal with an offset in a definition while time_zone is not UTC; \
                 write the local time without an offset",
            ));
        }
    }
    Ok(())
}
