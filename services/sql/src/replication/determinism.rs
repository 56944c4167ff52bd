//! Whether a statement event is sure to have the same effect here as on the source.
//!
//! This errs on the side of refusing. A source with `binlog_format=MIXED` logs rows for the
//! statements that are refused here.

pub use crate::syntax::varying::{is_word, varying_part};
use replication::Statement;
use replication::replica::{Trigger, Triggers};
use sql_query::schema::{ColumnDefault, Table};
use sql_query::syntax::{TokenWithSpan, tokenize};
use sql_types::{Error, Result, SqlMode};

const ORDER: &str = "the order of a query's rows";

/// `written` are the tables that the statement may change.
pub fn check(statement: &Statement, tokens: &[TokenWithSpan], written: &[&Table]) -> Result<()> {
    let has = |word: &str| tokens.iter().any(|it| is_word(it, word));
    let mut reason = varying_part(tokens);
    let inserts = is_word(&tokens[0], "INSERT") || is_word(&tokens[0], "REPLACE");
    // Which row gets which id, or wins against which, depends on the order of the query's rows.
    let resolves = is_word(&tokens[0], "REPLACE") || has("IGNORE") || has("DUPLICATE");
    let has_source = ["FROM", "EXCEPT", "INTERSECT", "ORDER"].into_iter().any(has);
    let reads_rows = has("SELECT") && has_source && !gives_one_row(tokens) || has("TABLE");
    if inserts && reads_rows && (resolves || statement.insert_id.is_some()) {
        reason = Some(ORDER.into());
    } else if is_word(&tokens[0], "UPDATE") && has("IGNORE") {
        reason = Some("the order in which rows are updated".into());
    }
    for column in
        written.iter().filter(|_| inserts || has("DEFAULT")).flat_map(|table| &table.columns)
    {
        if let Some(ColumnDefault::Expression(sql)) = &column.default {
            reason = reason.or(varying_part(&tokenize(sql.as_bytes(), SqlMode::default())?));
        }
    }
    refuse(reason)
}

/// Whether a statement's only query counts without groups, as those of pt-table-checksum do.
fn gives_one_row(tokens: &[TokenWithSpan]) -> bool {
    const MORE: [&str; 7] = ["SELECT", "GROUP", "OVER", "UNION", "EXCEPT", "INTERSECT", "TABLE"];
    let query =
        tokens.iter().position(|it| is_word(it, "SELECT")).map_or(&[][..], |at| &tokens[at + 1..]);
    let counts = |pair: &[TokenWithSpan]| {
        is_word(&pair[0], "COUNT") && pair[1].token == sql_query::syntax::Token::LParen
    };
    let is_first = !tokens.iter().any(|it| is_word(it, "WITH"));
    is_first
        && query.windows(2).any(counts)
        && !query.iter().any(|it| MORE.iter().any(|word| is_word(it, word)))
}

/// A statement event lacks what the source's triggers did, because a replica is to run its own.
pub fn check_triggers(
    tokens: &[TokenWithSpan],
    written: &[&Table],
    triggers: Triggers,
) -> Result<()> {
    if let Some(Table { name, .. }) = written.iter().find(|it| !triggers.are_shown(&it.name)) {
        return Err(Error::unsupported(format!(
            "statement events on {}.{}, whose triggers the source hides; grant TRIGGER to the \
             replica's user and run STOP REPLICA and START REPLICA, or set binlog_format=ROW",
            name.database, name.name
        )));
    }
    let fires = |Trigger { table, event, .. }: &&Trigger| {
        let is_replaced = is_word(&tokens[0], "REPLACE") && event != "UPDATE";
        written.iter().any(|it| it.name == *table)
            && (is_replaced || tokens.iter().any(|it| is_word(it, event)))
    };
    refuse(triggers.known.iter().find(fires).map(|Trigger { table, event, .. }| {
        format!("the source's {event} trigger on {}.{}", table.database, table.name)
    }))
}

/// The same as [`check`] for a CREATE TABLE that ends with a query.
pub fn check_creation(tokens: &[TokenWithSpan], query: &[TokenWithSpan]) -> Result<()> {
    let is_ordered = |token| {
        ["AUTO_INCREMENT", "SERIAL", "IGNORE", "REPLACE"].iter().any(|it| is_word(token, it))
    };
    let head = &tokens[..tokens.len().saturating_sub(query.len())];
    refuse(varying_part(tokens).or(head.iter().any(is_ordered).then(|| ORDER.into())))
}

pub fn refuse(reason: Option<String>) -> Result<()> {
    let Some(reason) = reason else { return Ok(()) };
    Err(Error::unsupported(format!(
        "statement events that depend on {reason}; set binlog_format=ROW on the source"
    )))
}
