//! Restores the procedures, functions, triggers and events of a database, or a table's triggers.

use super::{Extraction, definition, unreadable};
use crate::text::{quote_name, quote_string};
use kit::cli::report::{Failed, say};
use mysql::prelude::Queryable;

/// Copies the routines, which views may need. `objects` are the database's tables and views.
pub(super) fn routines(it: &mut Extraction, objects: &mut Vec<String>) -> Result<(), Failed> {
    if it.from.table.is_some() {
        return Ok(());
    }
    let database = quote_string(&it.from.database);
    let query = format!(
        "SELECT ROUTINE_TYPE, ROUTINE_NAME FROM information_schema.ROUTINES \
         WHERE ROUTINE_SCHEMA = {database}"
    );
    let all: Vec<(String, String)> = it.saved.query(query).map_err(unreadable)?;
    objects.extend(all.iter().map(|(_, name)| name.clone()));
    all.iter().try_for_each(|(kind, name)| copy(it, kind, name, objects))
}

/// Copies the triggers and the events. Call it after the rows, for which no trigger must fire.
pub(super) fn triggers_and_events(it: &mut Extraction, objects: &[String]) -> Result<(), Failed> {
    let database = quote_string(&it.from.database);
    let table = it.from.table.as_deref().map(quote_string);
    let table = table.map(|name| format!("AND EVENT_OBJECT_TABLE = {name}")).unwrap_or_default();
    let query = format!(
        "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = {database} \
         {table} ORDER BY ACTION_ORDER"
    );
    let triggers: Vec<String> = it.saved.query(query).map_err(unreadable)?;
    if it.from.table.is_some() && it.to != it.from {
        if !triggers.is_empty() {
            say("warning: a table under a new name is restored without its triggers");
        }
        return Ok(());
    }
    triggers.iter().try_for_each(|name| copy(it, "TRIGGER", name, objects))?;
    if it.from.table.is_some() {
        return Ok(());
    }
    let query =
        format!("SELECT EVENT_NAME FROM information_schema.EVENTS WHERE EVENT_SCHEMA = {database}");
    let events: Vec<String> = it.saved.query(query).map_err(unreadable)?;
    if it.to != it.from && !events.is_empty() {
        say("warning: the events of a database under a new name are restored disabled");
    }
    events.iter().try_for_each(|name| copy(it, "EVENT", name, objects))
}

fn copy(it: &mut Extraction, kind: &str, name: &str, objects: &[String]) -> Result<(), Failed> {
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
    let drop = format!("DROP {kind} IF EXISTS {};", quote_name(name));
    let drop = if it.request.overwrites { &drop } else { "" };
    let created = it.live.run(&format!(
        "USE {}; {drop} SET sql_mode = {mode}, collation_connection = {collation}, \
         time_zone = {zone}; {text}",
        quote_name(&it.to.database)
    ));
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
