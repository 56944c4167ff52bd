//! `underpin restore --only sql:DATABASE[.TABLE]`.
//!
//! A temporary node serves the backup's tables. Each is copied with INSERT into a table of another
//! name, and then all are renamed at once, so clients never see half of them.

mod authors;
mod definition;
mod document;
mod live;
mod moved;
mod programs;
mod publish;
pub mod saved_binlog;
mod staging;
mod swap;
mod unfinished;

use kit::cli::report::{Exit, Failed, say};
use kit::extract::{Kind, Method, Request, TemporaryNode};
use live::Live;
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use sql_engine::restore::replication::is_interim_name;
use sql_engine::text::{quote_name, quote_string};
use sql_types::SqlMode;
use staging::{STAGED, Table};
use std::time::Duration;

const REPORT_AFTER: Duration = Duration::from_secs(5);
/// The settings of both sides, under which every stored value passes unchanged.
const SETTINGS: &str = "SET NAMES utf8mb4; SET time_zone = '+00:00', foreign_key_checks = 0, \
    sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', autocommit = 1, \
    sql_select_limit = 18446744073709551615, max_execution_time = 0, \
    group_concat_max_len = 4294967295";
const RESTORING: &str = "SET underpin_restoring = ON";

/// What `restore --only` does with SQL's databases and tables.
pub const KIND: Kind = Kind {
    name: "sql",
    forms: "DATABASE[.TABLE]",
    buckets: &[sql_store::restore::BUCKET],
    block_kind: None,
    begin,
};

/// A database, or one of its tables.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Name {
    database: String,
    table: Option<String>,
}

struct Extraction {
    request: Request,
    from: Name,
    to: Name,
    saved: Conn,
    live: Live,
    /// The default collation of the database in the cluster, and whether a program has needed another.
    collation: String,
    changes_collation: bool,
    /// The views and programs that the cluster has refused, each with the reason.
    refused: Vec<String>,
    /// Whether an interrupted run has restored the tables, and perhaps some of the rest.
    is_continued: bool,
}

fn begin(request: Request) -> Result<Method, Failed> {
    let (from, to) = (Name::parse(&request.name)?, Name::parse(&request.new_name)?);
    if from.table.is_some() != to.table.is_some() {
        let what = "--only and --as must both name a database, or both a table with its database";
        return Err(Failed::new(Exit::Usage, what));
    }
    let mut live = Live::new(request.cluster.clone());
    if !request.overwrites
        && live.value(&to.count())? != "0"
        && !unfinished::exists(&mut live, &to)?
    {
        return Err(request.taken(to.kind()));
    }
    Ok(Method::Copy(Box::new(move |node| {
        let saved = connect(node).map_err(unreadable)?;
        let (collation, changes_collation, refused, is_continued) = Default::default();
        Extraction {
            request,
            from,
            to,
            saved,
            live,
            collation,
            changes_collation,
            refused,
            is_continued,
        }
        .run()
    })))
}

fn connect(node: &TemporaryNode) -> mysql::Result<Conn> {
    let address = node.address(sql_engine::settings::MYSQL.name);
    let options = OptsBuilder::new().ip_or_hostname(Some(address.ip().to_string()));
    let options = options.tcp_port(address.port()).prefer_socket(false);
    let options = options.user(Some("default")).pass(Some(&node.password));
    let settings = SETTINGS.split("; ").chain([RESTORING]).collect();
    Conn::new(options.max_allowed_packet(Some(1 << 30)).init(settings))
}

fn unreadable(error: mysql::Error) -> Failed {
    Failed::new(Exit::No, format!("the saved tables cannot be read: {error}"))
}

impl Name {
    /// A name with a dot stands in backticks.
    fn parse(text: &str) -> Result<Name, Failed> {
        let (mut parts, mut is_quoted) = (vec![String::new()], false);
        let mut characters = text.chars().peekable();
        while let Some(character) = characters.next() {
            match character {
                '`' if !is_quoted || characters.next_if_eq(&'`').is_none() => is_quoted ^= true,
                '.' if !is_quoted => parts.push(String::new()),
                other => parts.last_mut().expect("there is one").push(other),
            }
        }
        if is_quoted || parts.len() > 2 || parts.iter().any(String::is_empty) {
            let what = format!("got `{text}`, expected DATABASE or DATABASE.TABLE");
            return Err(Failed::new(Exit::Usage, what));
        }
        Ok(Name { database: parts.remove(0), table: parts.pop() })
    }

    fn kind(&self) -> &'static str {
        if self.table.is_some() { "table" } else { "database" }
    }

    /// One of the database's tables, as SQL.
    fn quote(&self, table: &str) -> String {
        format!("{}.{}", quote_name(&self.database), quote_name(table))
    }

    /// The condition that finds it in `information_schema`.
    fn condition(&self) -> String {
        let table = self.table.as_deref().map(quote_string);
        let table = table.map(|table| format!(" AND TABLE_NAME = {table}")).unwrap_or_default();
        format!("TABLE_SCHEMA = {}{table}", quote_string(&self.database))
    }

    /// The query for the default collation of its database.
    fn collation(&self) -> String {
        format!(
            "SELECT DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = {}",
            quote_string(&self.database)
        )
    }

    /// The statement that sets it.
    fn set_collation(&self, collation: &str) -> String {
        format!("ALTER DATABASE {} COLLATE {collation}", quote_name(&self.database))
    }

    /// The query that counts its tables and views, except for those that a restore has left.
    fn count(&self) -> String {
        let condition = format!("{} AND LOCATE('{STAGED}', TABLE_NAME) <> 1", self.condition());
        format!("SELECT COUNT(*) FROM information_schema.TABLES WHERE {condition}")
    }
}

impl Extraction {
    fn run(mut self) -> Result<String, Failed> {
        let done = self.announce().and_then(|()| self.copy());
        if self.changes_collation {
            // A statement that has failed may have left another one.
            self.live.run(&self.to.set_collation(&self.collation))?;
        }
        let add = |failed: Failed, it: &String| failed.line("lacks", it);
        match done {
            Ok(done) if self.refused.is_empty() => Ok(done),
            Ok(done) => {
                let what =
                    format!("{done}; the cluster has refused {} objects", self.refused.len());
                Err(self
                    .refused
                    .iter()
                    .fold(Failed::new(Exit::Conflict, what), add)
                    .help("remove the causes, and create them with these statements"))
            }
            Err(failed) => Err(self.refused.iter().fold(failed, add)),
        }
    }

    /// Notes that the cluster has refused a view or a program. Other failures end the restore.
    fn note_refusal(&mut self, what: &str, text: &str, failed: Failed) -> Result<(), Failed> {
        if matches!(failed.exit, Exit::Unavailable | Exit::Unknown) {
            return Err(failed.line("at", what));
        }
        // These say that the view, the routine or the event exists.
        if self.is_continued
            && ["1050 ", "1304 ", "1537 "].iter().any(|it| failed.what.starts_with(it))
        {
            return Ok(());
        }
        self.refused.push(format!("{what}: {}\n{text}", failed.what));
        Ok(())
    }

    /// Creates the database unless it exists. A whole one gets the saved collation in either case.
    fn open_database(&mut self, collation: &str) -> Result<(), Failed> {
        let database = quote_name(&self.to.database);
        self.live.run(&format!("CREATE DATABASE IF NOT EXISTS {database} COLLATE {collation}"))?;
        self.collation = self.live.value(&self.to.collation())?;
        if self.to.table.is_none() && self.collation != collation {
            self.live.run(&self.to.set_collation(collation))?;
            self.collation = collation.to_owned();
        }
        self.saved.select_db(&self.from.database).map_err(unreadable)
    }

    /// Has the cluster accept saved definitions that MySQL would refuse.
    fn announce(&mut self) -> Result<(), Failed> {
        match self.live.run(RESTORING) {
            // A user who may not set it gets an error for each of them.
            Err(failed) if !failed.what.starts_with("1227 ") => Err(failed),
            _ => Ok(()),
        }
    }

    fn copy(&mut self) -> Result<String, Failed> {
        let collation: Option<String> =
            self.saved.query_first(self.from.collation()).map_err(unreadable)?;
        let mut objects: Vec<(String, String)> = self
            .saved
            .query(format!(
                "SELECT TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES WHERE {}",
                self.from.condition()
            ))
            .map_err(unreadable)?;
        objects.retain(|it| self.from.table.is_some() || !is_interim_name(&it.0));
        let mut names = Vec::from_iter(objects.iter().map(|object| object.0.clone()));
        let collation = collation.filter(|_| self.from.table.is_none() || !names.is_empty());
        let collation = collation.ok_or_else(|| self.request.missing(self.from.kind()))?;
        let (views, tables): (Vec<_>, Vec<_>) = objects.into_iter().partition(|it| it.1 == "VIEW");
        if self.is_copy() && tables.is_empty() {
            let what = format!("{} is a view, which cannot get another name", self.request.name);
            return Err(Failed::new(Exit::Usage, what).help("leave --as out, or name its database"));
        }
        self.is_continued = self.finds_tables(&tables)?;
        self.open_database(&collation)?;

        let tables = tables.into_iter().map(|(table, _)| self.plan(table));
        let tables = tables.collect::<Result<Vec<_>, _>>()?;
        let routines = programs::saved_routines(self)?;
        names.extend(routines.iter().map(|(_, name)| name.clone()));
        let is_done = tables.is_empty() || self.is_continued;
        let rows = if is_done { 0 } else { self.copy_tables(&tables, &names)? };
        // Views may need them.
        for (kind, name) in &routines {
            programs::copy(self, kind, name, &names)?;
        }
        self.copy_views(views.into_iter().map(|view| view.0).collect(), &names)?;
        programs::copy_events(self, &names)?;
        self.mark_finished()?;
        let new_name = &self.request.new_name;
        Ok(match self.from.table {
            Some(_) if tables.is_empty() => format!("restored the view {new_name}"),
            Some(_) => format!("restored the table {new_name} with {rows} rows"),
            None if self.is_continued => {
                format!(
                    "restored the rest of the database {new_name}, which had its tables already"
                )
            }
            None => {
                format!("restored the database {new_name}: {} tables, {rows} rows", tables.len())
            }
        })
    }

    /// A column of SHOW CREATE for a saved table or view. Column 1 has the statement.
    fn show(&mut self, kind: &str, name: &str, column: usize) -> Result<String, Failed> {
        let query = format!("SHOW CREATE {kind} {}", quote_name(name));
        let row: Option<mysql::Row> = self.saved.query_first(query).map_err(unreadable)?;
        let text: Vec<u8> = row.and_then(|row| row.get(column)).unwrap_or_default();
        String::from_utf8(text).map_err(|_| {
            Failed::new(Exit::No, format!("the definition of {name} is not valid UTF-8"))
        })
    }

    /// Whether it is one table under another name. Beside its original, such a copy must neither
    /// hold back nor follow the parents' deletions.
    fn is_copy(&self) -> bool {
        self.to.table.is_some() && self.to != self.from
    }

    /// Decides how a saved table is restored.
    fn plan(&mut self, saved: String) -> Result<Table, Failed> {
        let (text, name) = (self.show("TABLE", &saved, 1)?, self.to.table.clone());
        let mut table = Table::new(saved.clone(), name.unwrap_or(saved), &text);
        if self.to != self.from && table.definition.remove_keys_to_other_databases() {
            say("warning: a copy is restored without its foreign keys to other databases");
        }
        if self.is_copy() && table.definition.has_foreign_keys() {
            say("warning: a table under a new name is restored without its foreign keys");
        }
        Ok(table)
    }

    /// Returns the number of rows.
    fn copy_tables(&mut self, tables: &[Table], objects: &[String]) -> Result<u64, Failed> {
        let (existing, mut rows) = (self.live_tables()?, 0);
        for (at, table) in tables.iter().enumerate() {
            rows += self.stage(table, &existing).map_err(|it| self.staying(it, &tables[..=at]))?;
        }
        self.mark_unfinished()?;
        self.publish(tables, objects).map(|()| rows)
    }

    /// Adds to a failure where the rows are.
    fn staying(&self, failed: Failed, tables: &[Table]) -> Failed {
        let add = |failed: Failed, Table { saved, staged, .. }: &Table| {
            failed.line("copy", format!("of {saved} in {}", self.to.quote(staged)))
        };
        let note = "what was copied stays there, and a repeated restore continues with it";
        tables.iter().fold(failed, add).line("note", note)
    }

    /// A view may need another, so those that fail are tried again while any succeeds.
    fn copy_views(&mut self, mut views: Vec<String>, objects: &[String]) -> Result<(), Failed> {
        let database = quote_name(&self.to.database);
        let replace = if self.request.overwrites { "CREATE OR REPLACE" } else { "CREATE" };
        while !views.is_empty() {
            let (before, mut failures) = (views.len(), Vec::new());
            for view in std::mem::take(&mut views) {
                let collation = quote_string(&self.show("VIEW", &view, 3)?);
                let create = self.show("VIEW", &view, 1)?.replacen("CREATE", replace, 1);
                let create = moved::moved(
                    &create,
                    SqlMode::default(),
                    (&self.from.database, &self.to.database),
                    objects,
                );
                let (authors, reset) = authors::statements(&view, &self.show("VIEW", &view, 4)?);
                let created = self.live.run(&format!(
                    "USE {database}; {authors}SET collation_connection = {collation}; {create}"
                ));
                if !reset.is_empty() {
                    self.live.run(&format!("{reset}DO 0"))?;
                }
                if let Err(mut failed) = created {
                    if self.request.overwrites && self.live_tables()?.contains(&view) {
                        failed.what = "a table has its name; rename or drop that table".into();
                    }
                    failures.push((format!("the view {view}"), create, failed));
                    views.push(view);
                }
            }
            if views.len() == before {
                let mut all = failures.into_iter();
                return all.try_for_each(|(what, text, why)| self.note_refusal(&what, &text, why));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_a_database_and_perhaps_a_table() {
        let parse = |text| Name::parse(text).ok().map(|name| (name.database, name.table));
        assert_eq!(parse("shop"), Some(("shop".into(), None)));
        assert_eq!(parse("`a.b`.`c``d`"), Some(("a.b".into(), Some("c`d".into()))));
        assert_eq!(["", "a.", "a.b.c", "`a"].map(parse), [None, None, None, None]);
    }
}
