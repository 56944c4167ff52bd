//! Turns the events of a transaction into what the applier has to do.

use crate::binlog::event::{self, Event};
use crate::binlog::query::{Query, Setting};
use crate::binlog::statement::Statement;
use crate::binlog::table::{Rows, TableMap, damaged};
use crate::binlog::text;
use crate::replica::client::environment::Environment;
use crate::replica::client::filter::{Filter, SYSTEM_DATABASES};
use crate::replica::sql_text::subject::Subject;
use crate::replica::store::relay::{Gtid, Relayed};
use bytes::Bytes;
use sql_query::syntax::{byte_range, tokenize};
use sql_types::{Collation, Error, Result, SqlMode};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// The first words of the statements that change rows.
const VERBS: [&str; 7] = ["INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "SELECT", "DO"];

/// `R` is the rows, before or after they are decoded.
pub enum Action<R> {
    Rows(R),
    Statement(Box<Statement>),
    Savepoint(Vec<u8>),
    /// An empty name stands for the start of the transaction.
    RollbackTo(Vec<u8>),
    /// Keeps the events of the XA transaction with this id until its outcome is known.
    Prepare(String, Vec<Event>),
    /// Removes them.
    Forget(String),
    /// Keeps a table map and a row event until their table has been copied.
    Defer(Vec<Event>),
}

/// Rows with their table map, and the events of both.
pub type Encoded = (Arc<TableMap>, Rows, Vec<Event>);

/// Reads the events of one transaction, which may come in several parts.
#[derive(Default)]
pub struct Reader {
    maps: BTreeMap<u64, (Arc<TableMap>, Event)>,
    /// The events that belong to the next statement.
    context: Vec<Event>,
    /// How often each name has been given to a savepoint.
    savepoints: BTreeMap<Vec<u8>, usize>,
    /// How many events have been read.
    count: u64,
    rollbacks: Rollbacks,
}

/// The events that a transaction takes back, by their numbers.
#[derive(Default)]
struct Rollbacks {
    count: u64,
    savepoints: BTreeMap<Vec<u8>, u64>,
    /// In order, and without overlaps.
    ranges: Vec<Range<u64>>,
}

/// The statement of an event, if it changes a definition.
pub fn definition(relayed: &Relayed, event: &Event, env: &Environment) -> Result<Option<Query>> {
    if event.kind != event::QUERY {
        return Ok(None);
    }
    let mut query = query(relayed, event)?;
    // CREATE TABLE ... SELECT is logged as such a statement, followed by the rows.
    let shown = without_start_transaction(&query.text);
    let may_be_shown = event.flags & event::INSIDE_TRANSACTION != 0
        || query.settings.contains(&Setting::ThreadSpecific);
    if shown.is_some() || may_be_shown && is_shown(&query) {
        query.text = shown.unwrap_or(query.text);
        // The source has written this text itself, but the event has the settings of the session.
        query.client_collation = Collation::Utf8mb4GeneralCi.id();
        query.connection_collation = query.client_collation;
        query.mode.0 &= !SqlMode::NO_BACKSLASH_ESCAPES.0;
    }
    if control(&query.text).is_some() || changes_rows(&query) || query.text.starts_with(b"XA ") {
        return Ok(None);
    }
    env.resolve_temporary(&mut query);
    env.add_settings(&mut query);
    env.resolve_zone(&mut query).map(|()| Some(query))
}

/// MySQL puts these words before the table's options, and a cluster at the end.
fn without_start_transaction(text: &Bytes) -> Option<Bytes> {
    const WORDS: &[u8] = b" START TRANSACTION";
    if !text.starts_with(b"CREATE TABLE ") {
        return None;
    }
    let columns_end = text.windows(2).position(|it| it == b"\n)").map(|at| at + 2);
    let at = columns_end.filter(|at| text[*at..].starts_with(WORDS));
    let at = at.or(text.strip_suffix(WORDS).map(<[u8]>::len))?;
    Some([&text[..at], &text[at + WORDS.len()..]].concat().into())
}

/// Whether a statement has the form of SHOW CREATE TABLE. A source that logs rows writes that for a
/// table that is made from a query or from a temporary table.
fn is_shown(Query { text, mode, .. }: &Query) -> bool {
    let mut lines = text.split(|byte| *byte == b'\n');
    let is_select = |token: &_| text[byte_range(token)].eq_ignore_ascii_case(b"SELECT");
    lines.next().is_some_and(|first| first.starts_with(b"CREATE ") && first.ends_with(b" ("))
        && lines.next_back().is_some_and(|last| last.starts_with(b")"))
        && lines.all(|line| line.starts_with(b"  "))
        && str::from_utf8(text).is_ok()
        && !tokenize(text, *mode).is_ok_and(|tokens| tokens.iter().any(is_select))
}

impl Reader {
    /// If a transaction may have a rollback, pass all of its events here before any is read.
    pub fn look_ahead(&mut self, events: &[Event]) {
        events.iter().for_each(|event| self.rollbacks.note(event));
    }

    /// The actions of the next events, which change no definition.
    pub fn read(
        &mut self,
        relayed: &Relayed,
        events: &[Event],
        env: &Environment,
        filter: &Filter,
    ) -> Result<Vec<Action<Encoded>>> {
        let mut actions = Vec::new();
        for event in events {
            match event.kind {
                event::TABLE_MAP => {
                    // A map outlasts its part of the transaction, and must not keep that in memory.
                    let copy = Event { body: Bytes::copy_from_slice(&event.body), ..*event };
                    let mut map = TableMap::from_event(&copy).map_err(damaged)?;
                    map.is_mariadb = matches!(relayed.gtid, Gtid::MariaDb { .. });
                    self.maps.insert(map.id, (Arc::new(map), copy));
                }
                kind if Rows::is_rows(kind) => actions.extend(self.rows(event, env, filter)?),
                event::INTVAR | event::USER_VARIABLE => self.context.push(event.clone()),
                event::QUERY => actions.extend(self.statement(relayed, event, env, filter)?),
                _ => return Err(unsupported(event)),
            }
            self.count += 1;
        }
        Ok(actions)
    }

    fn rows(
        &self,
        event: &Event,
        env: &Environment,
        filter: &Filter,
    ) -> Result<Option<Action<Encoded>>> {
        let rows = Rows::from_event(event).map_err(damaged)?;
        if rows.is_empty() {
            return Ok(None);
        }
        let no_map = || Error::new(1610, "a row event has no table map");
        let (map, map_event) = self.maps.get(&rows.table_id).ok_or_else(no_map)?;
        if !filter.has_table(&map.name) {
            return filter.check_left_out(&map.name, env).map(|()| None);
        }
        let is_replicated = !SYSTEM_DATABASES.contains(&map.name.database.as_str());
        let events = vec![map_event.clone(), event.clone()];
        Ok(is_replicated.then(|| Action::Rows((Arc::clone(map), rows, events))))
    }

    fn statement(
        &mut self,
        relayed: &Relayed,
        event: &Event,
        env: &Environment,
        filter: &Filter,
    ) -> Result<Option<Action<Encoded>>> {
        let mut query = query(relayed, event)?;
        if let Some(action) = control(&query.text) {
            match &action {
                Action::Savepoint(name) => *self.savepoints.entry(name.clone()).or_default() += 1,
                Action::RollbackTo(name) => check_savepoint(&self.savepoints, name, env)?,
                _ => {}
            }
            return Ok(Some(action));
        } else if query.text.starts_with(b"XA START ") || query.text.starts_with(b"XA END ") {
            return Ok(None);
        } else if !changes_rows(&query) {
            return Err(unsupported(event));
        }
        let context = std::mem::take(&mut self.context);
        if is_filtered(&query, env, filter)? {
            return Ok(None);
        }
        env.resolve_zone(&mut query)?;
        env.add_settings(&mut query);
        if self.rollbacks.contains(self.count) && !query.settings.contains(&Setting::RolledBack) {
            query.settings.push(Setting::RolledBack);
        }
        let statement = Statement::new(query, &Vec::from_iter(&context)).map_err(damaged)?;
        Ok(Some(Action::Statement(Box::new(statement))))
    }
}

impl Rollbacks {
    /// A damaged event is reported when it is read.
    fn note(&mut self, event: &Event) {
        let query = (event.kind == event::QUERY).then(|| Query::from_event(event, false));
        match query.and_then(|query| control(&query.ok()?.0.text)) {
            Some(Action::Savepoint(name)) => self.savepoints.extend([(name, self.count)]),
            Some(Action::RollbackTo(name)) => {
                let mut start = self.savepoints.get(&name).copied().unwrap_or(0);
                while let Some(earlier) = self.ranges.pop_if(|earlier| earlier.end >= start) {
                    start = start.min(earlier.start);
                }
                self.ranges.push(start..self.count);
            }
            _ => {}
        }
        self.count += 1;
    }

    fn contains(&self, number: u64) -> bool {
        let next = self.ranges.partition_point(|range| range.end <= number);
        self.ranges.get(next).is_some_and(|range| range.contains(&number))
    }
}

/// Whether a statement changes only a table that the filter leaves out, or one of the source's own.
fn is_filtered(query: &Query, env: &Environment, filter: &Filter) -> Result<bool> {
    // Most statements are not worth reading.
    let may_name = |name: &&str| {
        query.database.as_deref() == Some(*name)
            || query.text.windows(name.len()).any(|it| it == name.as_bytes())
    };
    let may_be_left_out = !filter.is_empty() || SYSTEM_DATABASES.iter().any(may_name);
    match may_be_left_out.then(|| Subject::of(query)) {
        Some(Subject::Rows(table)) if SYSTEM_DATABASES.contains(&table.database.as_str()) => {
            Ok(true)
        }
        Some(Subject::Rows(table)) if !filter.has_table(&table) => {
            filter.check_left_out(&table, env)?;
            env.check_confined(query, Some(&table)).map(|()| true)
        }
        _ => Ok(false),
    }
}

/// A trigger has savepoints of its own, and the source takes `é` and `e` as one name.
fn check_savepoint(
    names: &BTreeMap<Vec<u8>, usize>,
    wanted: &[u8],
    env: &Environment,
) -> Result<()> {
    let has_scopes = !env.triggers().known.is_empty() || env.functions.may_change_rows();
    let may_be_meant = |name: &[u8]| name == wanted || !name.is_ascii() || !wanted.is_ascii();
    let meant: usize = names.iter().filter(|it| may_be_meant(it.0)).map(|it| it.1).sum();
    let has_others = meant > names.get(wanted).copied().unwrap_or(0);
    if !wanted.is_empty() && meant > 1 && (has_scopes || has_others) {
        return Err(Error::unsupported(
            "a logged ROLLBACK TO that may mean several savepoints; give each a name of its own, \
             in ASCII",
        ));
    }
    Ok(())
}

fn query(relayed: &Relayed, event: &Event) -> Result<Query> {
    let is_mariadb = matches!(relayed.gtid, Gtid::MariaDb { .. });
    let (query, error) = Query::from_event(event, is_mariadb).map_err(damaged)?;
    if error == 0 {
        return Ok(query);
    }
    let statement = text(&query.text);
    let message = format!("'{statement:.200}' failed part way on the source, with error {error}");
    Err(Error::new(13146, message))
}

fn changes_rows(Query { text, mode, .. }: &Query) -> bool {
    let is_verb = |word: &[u8]| VERBS.iter().any(|it| it.as_bytes().eq_ignore_ascii_case(word));
    match text.split(|byte| !byte.is_ascii_alphabetic()).next().unwrap_or_default() {
        // It begins with a comment.
        [] => tokenize(text, *mode)
            .is_ok_and(|tokens| tokens.first().is_some_and(|it| is_verb(&text[byte_range(it)]))),
        word => is_verb(word),
    }
}

fn control(statement: &[u8]) -> Option<Action<Encoded>> {
    let name = |prefix: &[u8]| statement.strip_prefix(prefix).map(<[u8]>::to_ascii_lowercase);
    let rollback = name(b"ROLLBACK TO ").or_else(|| name(b"ROLLBACK").filter(Vec::is_empty));
    name(b"SAVEPOINT ").map(Action::Savepoint).or(rollback.map(Action::RollbackTo))
}

fn unsupported(event: &Event) -> Error {
    let what = match event.kind {
        event::QUERY => "this statement inside a transaction; set binlog_format=ROW on the source",
        event::RAND => "statement events with RAND(); set binlog_format=ROW on the source",
        17 | 18 => "LOAD DATA as a statement event; set binlog_format=ROW on the source",
        26 => "an incident event; the source has lost changes, so copy its data again",
        event::TRANSACTION_PAYLOAD
        | event::MARIADB_COMPRESSED_FIRST..=event::MARIADB_COMPRESSED_LAST => {
            "compressed events that an earlier version has received; run STOP REPLICA, CHANGE \
             REPLICATION SOURCE TO and START REPLICA to receive them again"
        }
        other => return Error::unsupported(format!("binlog events of type {other}")),
    };
    Error::unsupported(what)
}
