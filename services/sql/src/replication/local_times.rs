//! The times of the hour that the clocks repeat.
//!
//! In a named zone, every server takes such a time for the earlier instant. In its system's zone, a
//! source may take either, depending on the season in which it was started.

use super::definitions::{self, columns};
use super::determinism::is_word;
use crate::session::Session;
use crate::syntax::column::{ColumnSpec, DefaultSpec};
use crate::syntax::definition::Definition;
use crate::syntax::{self, Statement};
use replication::Query;
use replication::replica::Probe;
use sql_query::schema::same_name;
use sql_query::syntax::{byte_range, string_bytes, tokenize};
use sql_types::{Context, DateTime, Kind, Result, SqlMode, Type, Value};

/// Stands in for a literal, to find out whose default it is.
const MARKER: &str = "the default in question";

/// Adds the offset to each default of a TIMESTAMP column that is such a time, if the source shows
/// which instant it has taken. The result also goes into this cluster's binlog.
pub async fn with_offsets(
    session: &Session,
    cx: &Context,
    query: &Query,
    mut text: Vec<u8>,
) -> Result<Vec<u8>> {
    if !session.replication.is_in_system_zone {
        return Ok(text);
    }
    let tokens = tokenize(&text, query.mode)?;
    for pair in tokens.windows(2).rev().filter(|pair| is_word(&pair[0], "DEFAULT")) {
        let Some(Ok(local)) = string_bytes(&pair[1].token).map(String::from_utf8) else { continue };
        let earlier = instant(&local, cx);
        let is_repeated = cx.zone.take_ambiguity();
        let Some(earlier) = earlier.filter(|_| is_repeated) else { continue };
        let place = byte_range(&pair[1]);
        let with = |literal: &str| {
            [&text[..place.start], b"'", literal.as_bytes(), b"'", &text[place.end..]].concat()
        };
        let Some(shown) = ask_source(session, query, &with(MARKER)).await else { continue };
        let clock = |utc: DateTime| cx.zone.to_local(utc).unix_micros() / 1_000_000;
        let minutes = (clock(shown) - shown.unix_micros() / 1_000_000) / 60;
        if clock(shown) == clock(earlier) {
            let (sign, minutes) = (if minutes < 0 { '-' } else { '+' }, minutes.abs());
            text = with(&format!("{local}{sign}{:02}:{:02}", minutes / 60, minutes % 60));
        }
    }
    Ok(text)
}

/// The source's default, in UTC, of the TIMESTAMP column that has the marker in a statement.
async fn ask_source(session: &Session, query: &Query, marked: &[u8]) -> Option<DateTime> {
    let own = parse(marked, query.mode)?;
    let column = columns(&own).find(|it| timestamp_default(it) == Some(MARKER))?;
    let table = match &own {
        Definition::CreateTable(table) => session.resolve(&table.name).ok()?,
        Definition::AlterTable(name, _) => session.resolve(name).ok()?,
        _ => return None,
    };
    let probe = Probe::connect(&session.engine.replication.replica, &table).await.ok()?;
    let source = Query { mode: SqlMode::default(), ..query.clone() };
    let shown = definitions::translate(&source, probe.definition().await.ok()?.as_bytes()).ok()?;
    let shown = parse(&shown, source.mode)?;
    let theirs = columns(&shown).find(|it| same_name(&it.name, &column.name))?;
    instant(timestamp_default(theirs)?, &Context::new(0, 0))
}

fn parse(text: &[u8], mode: SqlMode) -> Option<Definition> {
    match syntax::parse(text, mode) {
        Ok(Statement::Definition(definition)) => Some(definition),
        _ => None,
    }
}

fn timestamp_default(column: &ColumnSpec) -> Option<&str> {
    match &column.default {
        Some(DefaultSpec::Literal(value, _)) if column.ty.kind == Kind::Timestamp => value.as_str(),
        _ => None,
    }
}

fn instant(local: &str, cx: &Context) -> Option<DateTime> {
    let ty = Type { scale: 6, ..Type::new(Kind::Timestamp) };
    match sql_types::store(Value::string(local.as_bytes().to_vec()), &ty, "", 1, &cx.quiet()) {
        Ok(Value::Timestamp(utc)) => Some(utc),
        _ => None,
    }
}
