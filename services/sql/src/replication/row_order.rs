//! Refuses a replicated statement whose query could give another result if it read its rows in
//! another order, or that reads a view which a statement could not contain.

use super::determinism::{is_word, refuse, varying_part};
use super::{mariadb, settings};
use crate::binlog::{known, repeatable};
use crate::catalog::Object;
use crate::session::Session;
use replication::Query;
use sql_query::syntax::{TokenWithSpan, tokenize};
use sql_query::{BoundCall, Statement};
use sql_types::{Result, SqlMode};

/// A statement without any of these reads no rows. IGNORE skips those that fail a view's check.
const READING: [&str; 5] = ["SELECT", "UPDATE", "DELETE", "TABLE", "IGNORE"];

/// Checks a statement that can be planned, with the tokens of its text and with its calls.
/// `stores_all` says that it stores all of its query's columns.
pub fn check(
    session: &mut Session,
    query: &Query,
    (statement, tokens, calls): (&Statement, &[TokenWithSpan], &[BoundCall]),
    stores_all: bool,
) -> Result<()> {
    if tokens.iter().any(|it| READING.iter().any(|word| is_word(it, word))) {
        refuse(repeatable::ungrouped_column(session, statement)?)?;
        refuse(known::other_table(session))?;
        for (_, name, _) in &session.planning.privileges {
            if let Some(Object::View(stored)) = session.catalog.objects.get(name) {
                check_view(query, stored.view.query.as_bytes(), calls)?;
            }
        }
    }
    refuse(repeatable::differing_part(tokens))?;
    refuse(repeatable::differing_call(calls, stores_all))?;
    // The list for MariaDB is shorter, and its reason names the types.
    refuse(mariadb::differing_call(calls).filter(|_| query.is_mariadb))?;
    refuse(known::other_call(calls).or_else(|| known::other_keyword(tokens)))
}

fn check_view(query: &Query, text: &[u8], calls: &[BoundCall]) -> Result<()> {
    let tokens = tokenize(text, SqlMode::default())?;
    refuse(varying_part(&tokens).or_else(|| repeatable::differing_part(&tokens)))?;
    refuse(mariadb::string_as_number(text, &tokens, calls).filter(|_| query.is_mariadb))?;
    refuse(known::other_keyword(&tokens))?;
    settings::check_expressions(query, &tokens)
}
