//! Restores the procedures, functions, triggers and events of a database, or a table's triggers.

use super::staging::Table;
use super::{Extraction, definition, unreadable};
use crate::cli::{cell, items};
use crate::text::{quote_name, quote_string};
use kit::cli::report::{Failed, say};
use mysql::prelude::Queryable;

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

fn saved_triggers(it: &mut Extraction, table: &str) -> Result<Vec<String>, Failed> {
    it.saved.query(triggers_query(&it.from.database, table)).map_err(unreadable)
}

/// The names of the triggers of a table in the cluster.
pub(super) fn live_triggers(it: &mut Extraction, table: &str) -> Result<Vec<String>, Failed> {
    let found = it.live.run(&triggers_query(&it.to.database, table))?;
    Ok(items(&found["rows"]).iter().map(|row| cell(&row[0])).collect())
}

/// The statements that give a saved table's triggers to the table `on`, each with its delimiter.
pub(super) fn trigger_statements(
    it: &mut Extraction,
    (table, on): (&str, &str),
    objects: &[String],
) -> Result<String, Failed> {
    let names = if it.is_copy() { Vec::new() } else { saved_triggers(it, table)? };
    let clause = |name: String| format!(" ON {name} FOR EACH ROW ");
    let spellings = [quote_name(table), format!("\"{}\"", table.replace('"', "\"\""))].map(clause);
    let mut all = String::new();
    for name in names {
        let text = statements(it, "TRIGGER", &name, objects)?;
        let found = spellings.iter().filter_map(|old| Some((text.find(old.as_str())?, old))).min();
        let Some((_, old)) = found else { break };
        all += &text.replacen(old.as_str(), &clause(quote_name(on)), 1);
        all += "\n; ";
    }
    Ok(all)
}

/// Copies the events, and the triggers that the restored tables have not got with their names.
pub(super) fn triggers_and_events(
    it: &mut Extraction,
    tables: &[Table],
    objects: &[String],
) -> Result<(), Failed> {
    for table in tables {
        let saved = saved_triggers(it, &table.saved)?;
        if saved.is_empty() {
            continue;
        } else if it.is_copy() {
            say("warning: a table under a new name is restored without its triggers");
            continue;
        }
        let present = live_triggers(it, &table.name)?;
        for name in saved.iter().filter(|name| !present.contains(name)) {
            copy(it, "TRIGGER", name, objects)?;
        }
    }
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
    let created = it.live.run(&text);
    match created {
        // A table that was renamed out of the way has taken its triggers along.
        Err(failed) if kind == "TRIGGER" && failed.what.starts_with("1359 ") => Err(failed
            .line("trigger", name)
            .line("note", "all tables were restored")
            .help("drop the trigger of the other table, and repeat the restore with --overwrite")),
        Err(failed) => Err(failed.line("program", name).line("note", "all tables were restored")),
        Ok(_) => Ok(()),
    }
}
