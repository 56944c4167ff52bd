//! Restores the procedures, functions, triggers and events of a database, or a table's triggers.

use super::moved::{mentions, moved};
use super::publish::interim_name;
use super::{Extraction, authors, definition, unreadable};
use crate::{cell, items};
use kit::cli::report::{Exit, Failed, say};
use mysql::prelude::Queryable;
use sql_engine::text::{quote_name, quote_string};
use sql_types::SqlMode;

/// The statements that create a saved trigger, without its name and that of its table.
pub(super) struct Trigger {
    pub name: String,
    /// What stands before, between and after these two.
    parts: [String; 3],
    /// What follows the body.
    reset: String,
}

/// The statements that create a program as its own session did.
struct Program {
    /// Those before the CREATE statement, each with its delimiter.
    settings: String,
    text: String,
    /// Those that take back what must not outlast it, each with its delimiter.
    reset: String,
}

impl Trigger {
    /// Creates it on a table under a quoted name. The last statement has its delimiter.
    pub fn statements(&self, name: &str, table: &str) -> String {
        let ([head, event, body], table) = (&self.parts, quote_name(table));
        format!("{head} TRIGGER {name} {event} ON {table} FOR EACH ROW {body}\n; {}", self.reset)
    }

    /// The statements that must follow a failure of those.
    pub fn cleanup(&self) -> String {
        format!("{}DO 0", self.reset)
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
    let trigger = |name: String| {
        let Program { settings, text, reset } = read(it, "TRIGGER", &name, objects)?;
        let parts = split_at_name(&text, " TRIGGER ", &name, " ").and_then(|(head, rest)| {
            let (event, body) = split_at_name(rest, " ON ", table, " FOR EACH ROW ")?;
            Some([format!("{settings}{head}"), event.to_owned(), body.to_owned()])
        });
        let what = format!("the definition of the trigger {name} cannot be understood");
        Ok(Trigger { name, parts: parts.ok_or_else(|| Failed::new(Exit::No, what))?, reset })
    };
    names.into_iter().map(trigger).collect()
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

/// Reads a saved program.
fn read(
    it: &mut Extraction,
    kind: &str,
    name: &str,
    objects: &[String],
) -> Result<Program, Failed> {
    let query = format!("SHOW CREATE {kind} {}", quote_name(name));
    let row: Option<mysql::Row> = it.saved.query_first(query).map_err(unreadable)?;
    let cell = |at: usize| row.as_ref().and_then(|row| row.get_opt::<String, _>(at)?.ok());
    let (zone, place) = if kind == "EVENT" { (cell(2), 3) } else { (None, 2) };
    let text = cell(place).unwrap_or_default();
    let (from, to) = (it.from.database.as_str(), it.to.database.as_str());
    let mode = SqlMode::parse(&cell(1).unwrap_or_default()).unwrap_or_default();
    let mut text = moved(&text, mode, (from, to), objects);
    if from != to && mentions(&text, from) {
        say(&format!("warning: {name} still names the database {from}, and may change its tables"));
    }
    if kind == "EVENT" && it.to != it.from {
        text = definition::disabled(&text, mode);
    }
    let [mode, collation, zone] = [cell(1), cell(place + 2), zone.or(Some("+00:00".into()))]
        .map(|value| quote_string(&value.unwrap_or_default()));
    let mut settings = format!(
        "USE {}; SET sql_mode = {mode}, collation_connection = {collation}, time_zone = {zone}; ",
        quote_name(&it.to.database)
    );
    // Its variables have the collation that its database had when it was created.
    let mut reset = String::new();
    if let Some(own) = cell(place + 3).filter(|own| *own != it.collation) {
        settings += &format!("{}; ", it.to.set_collation(&own));
        (reset, it.changes_collation) = (format!("{}; ", it.to.set_collation(&it.collation)), true);
    }
    let saved = row.as_ref().and_then(|row| row.get_opt::<String, _>("Authors")?.ok());
    let (authors, forget) = authors::statements(name, &saved.unwrap_or_default());
    Ok(Program { settings: settings + &authors, text, reset: reset + forget })
}

/// Copies one program. `objects` are the database's tables, views and routines.
pub(super) fn copy(
    it: &mut Extraction,
    kind: &str,
    name: &str,
    objects: &[String],
) -> Result<(), Failed> {
    let Program { mut settings, text, reset } = read(it, kind, name, objects)?;
    if it.request.overwrites {
        // A routine is tried under another name first, so that a refusal leaves the old one.
        let parts = split_at_name(&text, &format!(" {kind} "), name, "(");
        if let Some((head, rest)) = parts.filter(|_| kind != "EVENT") {
            let interim = interim_name(name);
            settings += &format!("{head} {kind} {interim}({rest}\n; DROP {kind} {interim}; ");
        }
        settings += &format!("DROP {kind} IF EXISTS {}; ", it.to.quote(name));
    }
    let Err(failed) = it.live.run(&format!("{settings}{text}\n; {reset}DO 0")) else {
        return Ok(());
    };
    it.live.run(&format!("{reset}DO 0"))?;
    it.note_refusal(&format!("the {} {name}", kind.to_lowercase()), &text, failed)
}
