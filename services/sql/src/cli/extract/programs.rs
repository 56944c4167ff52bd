//! Restores the procedures, functions, triggers and events of a database, or a table's triggers.

use super::{Extraction, definition, unreadable};
use crate::cli::{cell, items};
use crate::text::{quote_name, quote_string};
use kit::cli::report::{Exit, Failed, say};
use mysql::prelude::Queryable;

/// The statements that create a saved trigger, without its name and that of its table.
pub(super) struct Trigger {
    pub name: String,
    /// What stands before, between and after these two.
    parts: [String; 3],
}

impl Trigger {
    /// Creates it on a table under a quoted name. The last statement has its delimiter.
    pub fn statements(&self, name: &str, table: &str) -> String {
        let ([head, event, body], table) = (&self.parts, quote_name(table));
        format!("{head} TRIGGER {name} {event} ON {table} FOR EACH ROW {body}\n; ")
    }
}

/// The kinds and names of the routines that are restored.
pub(super) fn saved_routines(it: &mut Extraction) -> Result<Vec<(String, String)>, Failed> {
    if it.from.table.is_some() {
        return Ok(Vec::new());
    }
    let database = quote_string(&it.from.database);
    let query = format!(
        "SELECT ROUTINE_TYPE, ROUTINE_NAME FROM information_schema.ROUTINES \
         WHERE ROUTINE_SCHEMA = {database}"
    );
    it.saved.query(query).map_err(unreadable)
}

fn triggers_query(database: &str, table: &str) -> String {
    let (database, table) = (quote_string(database), quote_string(table));
    format!(
        "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = {database} \
         AND EVENT_OBJECT_TABLE = {table} ORDER BY ACTION_ORDER"
    )
}

/// The names of the triggers of a table in the cluster.
pub(super) fn live_triggers(it: &mut Extraction, table: &str) -> Result<Vec<String>, Failed> {
    let found = it.live.run(&triggers_query(&it.to.database, table))?;
    Ok(items(&found["rows"]).iter().map(|row| cell(&row[0])).collect())
}

/// Those triggers of a saved table that are restored, in the order in which they run.
pub(super) fn saved_triggers(
    it: &mut Extraction,
    table: &str,
    objects: &[String],
) -> Result<Vec<Trigger>, Failed> {
    let names: Vec<String> =
        it.saved.query(triggers_query(&it.from.database, table)).map_err(unreadable)?;
    if it.is_copy() && !names.is_empty() {
        say("warning: a table under a new name is restored without its triggers");
        return Ok(Vec::new());
    }
    let read = |name: String| {
        let text = statements(it, "TRIGGER", &name, objects)?;
        let parts = split_at_name(&text, " TRIGGER ", &name, " ").and_then(|(head, rest)| {
            let (event, body) = split_at_name(rest, " ON ", table, " FOR EACH ROW ")?;
            Some([head, event, body].map(str::to_owned))
        });
        let what = format!("the definition of the trigger {name} cannot be understood");
        Ok(Trigger { name, parts: parts.ok_or_else(|| Failed::new(Exit::No, what))? })
    };
    names.into_iter().map(read).collect()
}

/// What precedes and follows the first clause with this name, however it is quoted.
fn split_at_name<'a>(
    text: &'a str,
    before: &str,
    name: &str,
    after: &str,
) -> Option<(&'a str, &'a str)> {
    let spellings = [quote_name(name), format!("\"{}\"", name.replace('"', "\"\""))];
    let splits = spellings.iter().filter_map(|it| text.split_once(&format!("{before}{it}{after}")));
    splits.min_by_key(|(head, _)| head.len())
}

/// Copies the events of a database.
pub(super) fn copy_events(it: &mut Extraction, objects: &[String]) -> Result<(), Failed> {
    if it.from.table.is_some() {
        return Ok(());
    }
    let database = quote_string(&it.from.database);
    let query =
        format!("SELECT EVENT_NAME FROM information_schema.EVENTS WHERE EVENT_SCHEMA = {database}");
    let events: Vec<String> = it.saved.query(query).map_err(unreadable)?;
    if it.to != it.from && !events.is_empty() {
        say("warning: the events of a database under a new name are restored disabled");
    }
    events.iter().try_for_each(|name| copy(it, "EVENT", name, objects))
}

/// The statements that create a program as its own session did.
fn statements(
    it: &mut Extraction,
    kind: &str,
    name: &str,
    objects: &[String],
) -> Result<String, Failed> {
    let query = format!("SHOW CREATE {kind} {}", quote_name(name));
    let row: Option<mysql::Row> = it.saved.query_first(query).map_err(unreadable)?;
    let cell = |at: usize| row.as_ref().and_then(|row| row.get_opt::<String, _>(at)?.ok());
    let (zone, place) = if kind == "EVENT" { (cell(2), 3) } else { (None, 2) };
    let text = cell(place).unwrap_or_default();
    let (from, to) = (it.from.database.as_str(), it.to.database.as_str());
    let mut text = definition::moved(&text, &cell(1).unwrap_or_default(), (from, to), objects);
    if from != to && definition::mentions(&text, from) {
        say(&format!("warning: {name} still names the database {from}, and may change its tables"));
    }
    if kind == "EVENT" && it.to != it.from {
        text = definition::disabled(&text);
    }
    let [mode, collation, zone] = [cell(1), cell(place + 2), zone.or(Some("+00:00".into()))]
        .map(|value| quote_string(&value.unwrap_or_default()));
    Ok(format!(
        "USE {}; SET sql_mode = {mode}, collation_connection = {collation}, \
         time_zone = {zone}; {text}",
        quote_name(&it.to.database)
    ))
}

/// Copies one program. `objects` are the database's tables, views and routines.
pub(super) fn copy(
    it: &mut Extraction,
    kind: &str,
    name: &str,
    objects: &[String],
) -> Result<(), Failed> {
    let mut text = statements(it, kind, name, objects)?;
    if it.request.overwrites {
        text = format!("DROP {kind} IF EXISTS {}; {text}", it.to.quote(name));
    }
    let created = it.live.run(&text).map(drop);
    created.map_err(|failed| failed.line("program", name).line("note", "all tables were restored"))
}
