//! `underpin restore --only sql:DATABASE[.TABLE]`.
//!
//! A temporary node serves the backup's tables. Each is copied with INSERT into a table of another
//! name, counted, and then renamed, so clients never see half of it. Constraints come last, because
//! their names are unique in a database.

mod definition;
mod live;
pub mod saved_binlog;

use crate::text::{quote_name, quote_string};
use definition::{Column, Definition};
use kit::cli::report::{Exit, Failed, say};
use kit::extract::{Kind, Method, Request, TemporaryNode};
use live::Live;
use mysql::prelude::Queryable;
use mysql::{Conn, OptsBuilder};
use std::time::{Duration, Instant};

/// An INSERT takes no more rows once it has this size.
const INSERT_BYTES: usize = 1 << 20;
const REPORT_AFTER: Duration = Duration::from_secs(5);
/// The settings of both sides, under which every stored value passes unchanged.
const SETTINGS: &str = "SET NAMES utf8mb4; SET time_zone = '+00:00', foreign_key_checks = 0, \
    sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', autocommit = 1, \
    sql_select_limit = 18446744073709551615, max_execution_time = 0";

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
}

fn begin(request: Request) -> Result<Method, Failed> {
    let (from, to) = (Name::parse(&request.name)?, Name::parse(&request.new_name)?);
    if from.table.is_some() != to.table.is_some() {
        let what = "--only and --as must both name a database, or both a table with its database";
        return Err(Failed::new(Exit::Usage, what));
    }
    let mut live = Live::new(request.cluster.clone());
    if !request.overwrites && live.value(&to.count())? != "0" {
        return Err(request.taken(to.kind()));
    }
    Ok(Method::Copy(Box::new(move |node| {
        Extraction { request, from, to, saved: connect(node).map_err(unreadable)?, live }.run()
    })))
}

fn connect(node: &TemporaryNode) -> mysql::Result<Conn> {
    let address = node.address(crate::settings::MYSQL.name);
    let options = OptsBuilder::new().ip_or_hostname(Some(address.ip().to_string()));
    let options = options.tcp_port(address.port()).prefer_socket(false);
    let options = options.user(Some("default")).pass(Some(&node.password));
    Conn::new(options.max_allowed_packet(Some(1 << 30)).init(SETTINGS.split("; ").collect()))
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

    /// The query that counts its tables and views.
    fn count(&self) -> String {
        format!("SELECT COUNT(*) FROM information_schema.TABLES WHERE {}", self.condition())
    }
}

impl Extraction {
    fn run(mut self) -> Result<String, Failed> {
        let database = quote_string(&self.from.database);
        let collation: Option<String> = self
            .saved
            .query_first(format!(
                "SELECT DEFAULT_COLLATION_NAME FROM information_schema.SCHEMATA \
             WHERE SCHEMA_NAME = {database}"
            ))
            .map_err(unreadable)?;
        let objects: Vec<(String, String)> = self
            .saved
            .query(format!(
                "SELECT TABLE_NAME, TABLE_TYPE FROM information_schema.TABLES WHERE {}",
                self.from.condition()
            ))
            .map_err(unreadable)?;
        let names = Vec::from_iter(objects.iter().map(|object| object.0.clone()));
        let (views, tables): (Vec<_>, Vec<_>) = objects.into_iter().partition(|it| it.1 == "VIEW");
        let collation = collation.filter(|_| self.from.table.is_none() || !tables.is_empty());
        let collation = collation.ok_or_else(|| self.request.missing(self.from.kind()))?;
        let database = quote_name(&self.to.database);
        self.live.run(&format!("CREATE DATABASE IF NOT EXISTS {database} COLLATE {collation}"))?;
        self.saved.select_db(&self.from.database).map_err(unreadable)?;

        let (mut rows, mut constraints) = (0, Vec::new());
        for (table, _) in &tables {
            let new_name = self.to.table.clone().unwrap_or_else(|| table.clone());
            let mut definition = Definition::parse(&self.show("TABLE", table)?);
            rows += self.copy_table(table, &new_name, &definition)?;
            // A copy beside its original must neither hold back nor follow the parents' deletions.
            let is_copy = self.to.table.is_some() && self.to != self.from;
            if self.to != self.from && definition.remove_keys_to_other_databases() {
                say("warning: a copy is restored without its foreign keys to other databases");
            }
            if is_copy && definition.has_foreign_keys() {
                say("warning: a table under a new name is restored without its foreign keys");
            }
            constraints.extend(definition.constraints(&self.to.quote(&new_name), is_copy));
        }
        for (named, unnamed) in constraints {
            // A table that was renamed out of the way still has the name.
            if let Err(failed) = self.live.run(&format!("USE {database}; {named}")) {
                self.live.run(&format!("USE {database}; {unnamed}"))?;
                say(&format!("warning: a constraint has got another name: {}", failed.what));
            }
        }
        self.copy_views(views.into_iter().map(|view| view.0).collect(), &names)?;
        let new_name = &self.request.new_name;
        Ok(match self.from.table {
            Some(_) => format!("restored the table {new_name} with {rows} rows"),
            None => {
                format!("restored the database {new_name}: {} tables, {rows} rows", tables.len())
            }
        })
    }

    /// The statement that creates a saved table or view.
    fn show(&mut self, kind: &str, name: &str) -> Result<String, Failed> {
        let query = format!("SHOW CREATE {kind} {}", quote_name(name));
        let row: Option<mysql::Row> = self.saved.query_first(query).map_err(unreadable)?;
        let text: Vec<u8> = row.and_then(|row| row.get(1)).unwrap_or_default();
        String::from_utf8(text).map_err(|_| {
            Failed::new(Exit::No, format!("the definition of {name} is not valid UTF-8"))
        })
    }

    /// Returns the number of rows.
    fn copy_table(&mut self, table: &str, name: &str, saved: &Definition) -> Result<u64, Failed> {
        let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
        // A repeated restore finds what an interrupted one has left.
        let staged = format!("_restoring_{}", &crate::text::hex(&digest.as_ref()[..8])[2..]);
        let (staged, target) = (self.to.quote(&staged), self.to.quote(name));
        self.live.run(&format!("DROP TABLE IF EXISTS {staged}; {}", saved.create(&staged)))?;
        let copied = self.copy_rows(table, &staged).and_then(|rows| {
            let drop = format!("DROP TABLE IF EXISTS {target}; ");
            let drop = if self.request.overwrites { &drop } else { "" };
            self.live.run(&format!("{drop}RENAME TABLE {staged} TO {target}")).map(|_| rows)
        });
        if copied.is_err() {
            let _ = self.live.run(&format!("DROP TABLE IF EXISTS {staged}"));
        }
        copied
    }

    fn copy_rows(&mut self, table: &str, target: &str) -> Result<u64, Failed> {
        let name = Name { table: Some(table.to_owned()), ..self.from.clone() };
        let query = format!(
            "SELECT COLUMN_NAME, DATA_TYPE FROM information_schema.COLUMNS WHERE {} \
             AND COALESCE(GENERATION_EXPRESSION, '') = '' ORDER BY ORDINAL_POSITION",
            name.condition()
        );
        let columns = self.saved.query_map(query, Column::new).map_err(unreadable)?;
        let list =
            |part: fn(&Column) -> String| Vec::from_iter(columns.iter().map(part)).join(", ");
        let head = format!("INSERT INTO {target} ({}) VALUES ", list(Column::name));
        let query = format!("SELECT {} FROM {}", list(Column::expression), name.quote(table));
        let (mut values, mut count, mut reported) = (String::new(), 0, Instant::now());
        let mut rows = self.saved.query_iter(query).map_err(unreadable)?.peekable();
        while let Some(row) = rows.next() {
            let row = row.map_err(unreadable)?.unwrap();
            let literals = columns.iter().zip(&row).map(|(column, value)| column.literal(value));
            let separator = if values.is_empty() { "" } else { "," };
            values += &format!("{separator}({})", Vec::from_iter(literals).join(","));
            count += 1;
            if values.len() >= INSERT_BYTES || rows.peek().is_none() {
                self.live.run(&(head.clone() + &std::mem::take(&mut values)))?;
            }
            if reported.elapsed() > REPORT_AFTER {
                say(&format!("{table}: {count} rows so far"));
                reported = Instant::now();
            }
        }
        let found = self.live.value(&format!("SELECT COUNT(*) FROM {target}"))?;
        if found != count.to_string() {
            let what = format!("the copy of {table} has {found} rows, expected {count}");
            return Err(Failed::new(Exit::Conflict, what).help("repeat the restore"));
        }
        Ok(count)
    }

    /// A view may need another, so those that fail are tried again while any succeeds.
    fn copy_views(&mut self, mut views: Vec<String>, objects: &[String]) -> Result<(), Failed> {
        let database = quote_name(&self.to.database);
        let replace = if self.request.overwrites { "CREATE OR REPLACE" } else { "CREATE" };
        while !views.is_empty() {
            let (before, mut failure) = (views.len(), None);
            for view in std::mem::take(&mut views) {
                let create = self.show("VIEW", &view)?.replacen("CREATE", replace, 1);
                let create =
                    definition::moved(&create, (&self.from.database, &self.to.database), objects);
                if let Err(failed) = self.live.run(&format!("USE {database}; {create}")) {
                    failure = Some(failed.line("view", &view));
                    views.push(view);
                }
            }
            if let Some(failed) = failure.filter(|_| views.len() == before) {
                return Err(failed.line("note", "all tables were restored"));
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
