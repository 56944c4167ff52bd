//! Refuses to forward a statement that would reach the wrong session on the source.
//!
//! The values of the client's session are put into the statement itself, and its privileges are
//! checked here. Neither holds for the views, triggers and routines that it reaches: on the source,
//! they run in the session of `SOURCE_USER`. Bodies are searched for names, which errs on the side
//! of finding too much.

use crate::catalog::Object;
use crate::session::Session;
use crate::session::replication::source_link::LOCK_FUNCTIONS;
use crate::syntax::program::Kind;
use crate::syntax::varying::{is_call, is_user_variable, is_word};
use sql_query::schema::TableName;
use sql_query::syntax::{Token, TokenWithSpan, tokenize};
use sql_query::{Plan, Privilege};
use sql_types::{Error, Result, SqlMode};
use std::collections::BTreeSet;

/// The functions without arguments whose results are about the client.
const CLIENT_FUNCTIONS: [&str; 4] = ["connection_id", "session_user", "system_user", "user"];

/// `used` are the tables, views and functions of the statement's plan.
pub fn check(
    session: &Session,
    plan: &Plan,
    used: &[(Privilege, TableName, Option<String>)],
) -> Result<()> {
    let catalog = session.catalog();
    for (privilege, name, _) in used {
        if *privilege != Privilege::Execute && !catalog.objects.contains_key(name) {
            return Err(refusal(name, "is no replicated table"));
        }
    }
    let written =
        plan.tables().iter().filter(|it| it.1).map(|(table, _)| (table.name.clone(), true));
    let mut pending = Vec::from_iter(used.iter().map(|it| (it.1.clone(), false)).chain(written));
    let mut seen = BTreeSet::new();
    while let Some((name, may_be_written)) = pending.pop() {
        if !seen.insert((name.clone(), may_be_written)) {
            continue;
        }
        let routines = [Kind::Function, Kind::Procedure].map(|it| catalog.programs.get(it, &name));
        let triggers = catalog.programs.triggers_of(&name).iter().filter(|_| may_be_written);
        for program in routines.into_iter().flatten().chain(triggers) {
            if program.routine().is_some_and(|it| it.runs_as_invoker) {
                return Err(refusal(&program.name, "has SQL SECURITY INVOKER"));
            }
            let tokens = tokenize(program.body.as_bytes(), program.sql_mode())?;
            check_text(&program.name, &tokens)?;
            pending.extend(names(&tokens, &program.name.database).map(|it| (it, true)));
        }
        if let Some(Object::View(stored)) = catalog.objects.get(&name) {
            let (view, tokens) =
                (&stored.view, tokenize(stored.view.query.as_bytes(), SqlMode::default())?);
            if view.definer.is_none() && tokens.iter().any(|it| is_word(it, "CURRENT_USER")) {
                return Err(refusal(&name, "asks for its invoker"));
            }
            check_text(&name, &tokens)?;
            let database = view.default_database.as_deref().unwrap_or(&name.database);
            pending.extend(names(&tokens, database).map(|it| (it, may_be_written)));
        }
    }
    Ok(())
}

fn check_text(owner: &TableName, tokens: &[TokenWithSpan]) -> Result<()> {
    let calls = |name: &str, at: usize| is_call(&tokens[at..], name);
    for (at, token) in tokens.iter().enumerate() {
        let is_bare = tokens.get(at + 2).is_some_and(|it| it.token == Token::RParen);
        if is_user_variable(token) {
            return Err(refusal(owner, "uses a user variable"));
        } else if is_bare && CLIENT_FUNCTIONS.iter().any(|it| calls(it, at)) {
            return Err(refusal(owner, "asks for the client's name or connection"));
        } else if LOCK_FUNCTIONS.iter().any(|it| calls(it, at)) {
            return Err(refusal(owner, "uses named locks"));
        }
    }
    Ok(())
}

/// Each word as a name, with the database before it or else with this one.
fn names(tokens: &[TokenWithSpan], database: &str) -> impl Iterator<Item = TableName> {
    let word = move |at: usize| match &tokens[at].token {
        Token::Word(word) => Some(word.value.clone()),
        _ => None,
    };
    (0..tokens.len()).filter_map(move |at| {
        let qualifier = (at >= 2 && tokens[at - 1].token == Token::Period).then(|| word(at - 2));
        Some(TableName {
            database: qualifier.flatten().unwrap_or_else(|| database.into()),
            name: word(at)?,
        })
    })
}

fn refusal(TableName { database, name }: &TableName, why: &str) -> Error {
    Error::unsupported(format!(
        "forwarding a statement that reaches {database}.{name}, which {why}; send it to the source"
    ))
}
