//! Logs a write as its text, for a session that has set `binlog_format` to `STATEMENT`.
//!
//! pt-table-checksum needs that: a replica must compute the checksums from its own rows. A write that
//! could have another effect on an equal replica is refused. Changefeeds still get the rows.

use super::{known, repeatable};
use crate::catalog::Object;
use crate::session::Session;
use crate::syntax::varying::{is_call, is_word, varying_part};
use replication::source::Recorder;
use sql_query::schema::{Column, ColumnDefault, TableName};
use sql_query::syntax::{Token, tokenize};
use sql_query::{Call, Outcome, Plan, Privilege, Statement};
use sql_store::{Isolation, Transaction};
use sql_types::{Context, Error, Result};

/// A privilege that a plan needs on a table, or on one of its columns.
type Used = (Privilege, TableName, Option<String>);

/// Call this before a write runs. What it finds fails the write only if that is going to be logged.
pub async fn prepare(session: &mut Session, statement: &Statement, text: &[u8]) -> Result<()> {
    session.refresh().await?;
    let found = dependency(session, statement).unwrap_or_else(|error| Some(error.message));
    session.replication.statement_dependency = found;
    session.replication.statement = Some(bytes::Bytes::copy_from_slice(text));
    Ok(())
}

fn dependency(session: &mut Session, statement: &Statement) -> Result<Option<String>> {
    let (ungrouped, cx) =
        (repeatable::ungrouped_column(session, statement)?, session.new_context());
    let calls = statement.calls(session, &cx)?;
    Ok(ungrouped.or(repeatable::differing_call(&calls, false)).or(known::other_call(&calls)))
}

/// Call this after a plan has run. `used` are the tables and views that it names.
pub fn record(
    session: &Session,
    cx: &Context,
    txn: &Transaction,
    (plan, used): (&Plan, &[Used]),
    outcome: &Outcome,
) -> Result<()> {
    let writes_stored = plan.tables().iter().any(|(table, written)| *written && !table.temporary);
    if !session.variables.logs_statements || !super::records_rows(session) || !writes_stored {
        return Ok(());
    }
    let Some(text) = &session.replication.statement else {
        return Err(refusal("is prepared, or is part of another statement"));
    };
    let is_table = |name: &TableName| {
        !session.temporary.contains_key(name)
            && matches!(session.catalog.objects.get(name), Some(Object::Table(_)))
    };
    let why = match () {
        () if plan.may_run_programs() || session.programs.is_running() => {
            "involves a stored program"
        }
        () if txn.isolation() == Isolation::ReadCommitted => "runs under READ COMMITTED",
        () if !used.iter().all(|(_, name, _)| is_table(name)) => "uses a view or a temporary table",
        () if let Some(why) = obstacle(session, plan) => why,
        () => {
            check_text(text, cx, plan, outcome)?;
            if let Some(part) = &session.replication.statement_dependency {
                return Err(refusal(&format!("depends on {part}")));
            }
            let query = super::query(session, cx, session.database.clone(), text.clone());
            return Recorder::statement(txn, &query);
        }
    };
    Err(refusal(why))
}

fn obstacle(session: &Session, plan: &Plan) -> Option<&'static str> {
    let written = Vec::from_iter(plan.tables().iter().filter(|(_, written)| *written));
    let [(table, _)] = &written[..] else { return Some("changes several tables") };
    let varies = |column: &Column| {
        column.auto_increment.is_some()
            || matches!(column.default, Some(ColumnDefault::Expression(_)))
    };
    let calls = [Call::Division, Call::Week, Call::GroupConcat, Call::JsonArrayAgg];
    match () {
        () if table.columns.iter().any(varies) => Some("may generate ids or default values"),
        () if session.catalog.cascades_from(&table.name) => Some("may cascade"),
        () if calls.iter().any(|it| plan.has_call(*it)) => {
            Some("depends on the replica's settings")
        }
        () => None,
    }
}

fn check_text(text: &[u8], cx: &Context, plan: &Plan, outcome: &Outcome) -> Result<()> {
    let tokens = tokenize(text, cx.mode)?;
    let has = |word: &str| tokens.iter().any(|it| is_word(it, word));
    let part = varying_part(&tokens)
        .or_else(|| repeatable::differing_part(&tokens))
        .or_else(|| repeatable::differing_key(&tokens, plan))
        .or_else(|| known::other_keyword(&tokens));
    if let Some(part) = part {
        return Err(refusal(&format!("depends on {part}")));
    }
    let calls_id = (0..tokens.len()).any(|at| is_call(&tokens[at..], "LAST_INSERT_ID"));
    if calls_id || tokens.iter().any(crate::syntax::varying::is_user_variable) {
        return Err(refusal("depends on a value of the session"));
    }
    // With several rows, their order may decide which of them wins or is skipped.
    let is_single = ["Records: 0 ", "Records: 1 "].iter().any(|it| outcome.info.starts_with(it));
    let mut tables = tokens.iter().take_while(|it| !is_word(it, "SET"));
    let is_update = tokens.first().is_some_and(|it| is_word(it, "UPDATE"));
    let joins = has("JOIN")
        || has("STRAIGHT_JOIN")
        || is_update && tables.any(|it| it.token == Token::Comma);
    if (has("SELECT") || has("TABLE") || has("IGNORE") || joins) && !is_single {
        return Err(refusal("may depend on the order of rows"));
    }
    Ok(())
}

pub fn refusal(why: &str) -> Error {
    Error::unsupported(format!(
        "binlog_format=STATEMENT for a write that {why}; set binlog_format to ROW"
    ))
}
