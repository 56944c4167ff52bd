//! Refuses a replicated statement whose query could give another result if it read its rows in
//! another order, or that reads a view whose result may differ from run to run.

use super::determinism::{is_word, refuse, varying_part};
use crate::catalog::Object;
use crate::session::{Planning, Session};
use sql_query::Statement;
use sql_query::schema::{Table, same_name};
use sql_query::syntax::tokenize;
use sql_types::{Kind, Result, SqlMode};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::sync::Arc;

/// The functions that choose among rows that tie, or that round after each row.
const FUNCTIONS: &[&str] = &[
    "ANY_VALUE",
    "FIRST_VALUE",
    "JSON_OBJECTAGG",
    "LAG",
    "LAST_VALUE",
    "LEAD",
    "NTH_VALUE",
    "NTILE",
    "ROW_NUMBER",
    "STD",
    "STDDEV",
    "STDDEV_POP",
    "STDDEV_SAMP",
    "VARIANCE",
    "VAR_POP",
    "VAR_SAMP",
];
/// The errors of `ONLY_FULL_GROUP_BY`.
const UNGROUPED: [u16; 2] = [1055, 1140];

/// Checks a statement that can be planned. `tokens` are those of its text.
pub fn check(session: &mut Session, statement: &Statement, tokens: &[TokenWithSpan]) -> Result<()> {
    if !tokens
        .iter()
        .any(|it| ["SELECT", "UPDATE", "DELETE", "TABLE"].iter().any(|word| is_word(it, word)))
    {
        return Ok(());
    }
    let mut cx = session.new_context();
    cx.mode.0 |= SqlMode::ONLY_FULL_GROUP_BY.0;
    session.planning = Planning::default();
    let plan = match statement.plan(session, &cx, &[]) {
        Err(error) if UNGROUPED.contains(&error.code) => {
            return refuse(Some("the row that a group takes an ungrouped column from".into()));
        }
        plan => plan?,
    };
    let mut reason = ordered_part(tokens, plan.tables());
    for (_, name, _) in &session.planning.privileges {
        if let Some(Object::View(stored)) = session.catalog.objects.get(name) {
            let tokens = tokenize(stored.view.query.as_bytes(), SqlMode::default())?;
            reason = reason.or(varying_part(&tokens)).or(ordered_part(&tokens, plan.tables()));
        }
    }
    refuse(reason)
}

fn ordered_part(tokens: &[TokenWithSpan], tables: &[(Arc<Table>, bool)]) -> Option<String> {
    let is_float = |token: &TokenWithSpan| {
        let Token::Word(word) = &token.token else { return false };
        let mut columns = tables.iter().flat_map(|(table, _)| &table.columns);
        columns.any(|it| {
            matches!(it.ty.kind, Kind::Float | Kind::Double) && same_name(&it.name, &word.value)
        })
    };
    let has_window = tokens.iter().any(|it| is_word(it, "OVER"));
    tokens.iter().enumerate().find_map(|(at, token)| {
        if has_window && is_word(token, "ROWS") {
            return Some("the order of rows in a window's frame".into());
        }
        let arguments = parenthesized(&tokens[at + 1..])?;
        let sum =
            ["SUM", "AVG"].iter().find(|it| is_word(token, it) && arguments.iter().any(is_float));
        let name = sum.or(FUNCTIONS.iter().find(|it| is_word(token, it)))?;
        Some(format!("the order of rows in {name}()"))
    })
}

/// The tokens up to the parenthesis that closes the first, if the first opens one.
fn parenthesized(tokens: &[TokenWithSpan]) -> Option<&[TokenWithSpan]> {
    let mut depth = 0;
    let end = tokens.iter().position(|it| {
        depth += i32::from(it.token == Token::LParen) - i32::from(it.token == Token::RParen);
        depth <= 0
    })?;
    (end > 0).then(|| &tokens[..end])
}
