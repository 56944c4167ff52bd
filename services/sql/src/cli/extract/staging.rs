//! Copies a table's rows into a table of another name, and then gives that its place.
//!
//! The staged table stays after any failure. A repeated restore adds the rows that it lacks, and
//! then compares it with the saved one, because it may be from another point.

use super::definition::{Column, Definition};
use super::{Extraction, Name, REPORT_AFTER, programs, unreadable};
use crate::cli::{cell, items};
use crate::text::{hex, quote_string};
use kit::cli::report::{Exit, Failed, say};
use mysql::prelude::Queryable;
use std::time::Instant;

/// An INSERT takes no more rows once it has this size.
const INSERT_BYTES: usize = 1 << 20;
/// How the names of staged tables begin.
pub const STAGED: &str = "_restoring_";
/// The same for a table between its replacement and its removal.
const REPLACED: &str = "_replaced_";

/// A table that is being restored.
pub struct Table {
    /// Its names in the backup, in the cluster, and until it is complete.
    pub saved: String,
    pub name: String,
    pub staged: String,
    pub definition: Definition,
}

impl Table {
    /// `text` is the answer to SHOW CREATE TABLE.
    pub fn new(saved: String, name: String, text: &str) -> Table {
        let staged = format!("{STAGED}{}_{}", digest(&name), digest(text));
        Table { saved, name, staged, definition: Definition::parse(text) }
    }
}

fn digest(text: &str) -> String {
    hex(&ring::digest::digest(&ring::digest::SHA256, text.as_bytes()).as_ref()[..8]).split_off(2)
}

impl Extraction {
    /// The names of the cluster's tables in the database, without its views.
    pub(super) fn live_tables(&mut self) -> Result<Vec<String>, Failed> {
        let found = self.live.run(&format!(
            "SELECT TABLE_NAME FROM information_schema.TABLES \
             WHERE TABLE_SCHEMA = {} AND TABLE_TYPE <> 'VIEW'",
            quote_string(&self.to.database)
        ))?;
        Ok(items(&found["rows"]).iter().map(|row| cell(&row[0])).collect())
    }

    /// Fills the staged table, and returns the number of its rows. `existing` has the live tables.
    pub(super) fn stage(&mut self, table: &Table, existing: &[String]) -> Result<u64, Failed> {
        let (staged, columns) = (self.to.quote(&table.staged), self.columns(&table.saved)?);
        if existing.contains(&table.staged) {
            match self.resume(table, &columns) {
                Ok(Some(rows)) => return Ok(rows),
                Err(failed) if failed.exit != Exit::No => return Err(failed),
                // A duplicate key also shows that it has other rows.
                _ => say(&format!(
                    "{}: the rows differ from the backup's; starting again",
                    table.name
                )),
            }
        }
        let prefix = format!("{STAGED}{}", digest(&table.name));
        for left in existing.iter().filter(|name| name.starts_with(&prefix)) {
            self.live.run(&format!("DROP TABLE IF EXISTS {}", self.to.quote(left)))?;
        }
        self.live.run(&table.definition.create(&staged))?;
        let (count, found) = (self.copy_rows(table, &columns, 0)?, self.count(table)?);
        if found != count {
            let what = format!("the copy of {} has {found} rows, expected {count}", table.saved);
            return Err(Failed::new(Exit::Conflict, what).help("repeat the restore"));
        }
        Ok(count)
    }

    /// Completes what an interrupted restore has left. Returns `None` if it then has other rows.
    fn resume(&mut self, table: &Table, columns: &[Column]) -> Result<Option<u64>, Failed> {
        for trigger in programs::live_triggers(self, &table.staged)? {
            self.live.run(&format!("DROP TRIGGER {}", self.to.quote(&trigger)))?;
        }
        let stored = self.count(table)?;
        say(&format!("{}: continuing after {stored} rows", table.name));
        let count = self.copy_rows(table, columns, stored)?;
        let digests = columns.iter().map(|it| format!("IFNULL(MD5({}), '-')", it.expression()));
        let row = format!("MD5(CONCAT({}))", Vec::from_iter(digests).join(", "));
        let sum = |table: String| {
            let number = format!("CAST(CONV(LEFT({row}, 15), 16, 10) AS UNSIGNED)");
            format!("SELECT CONCAT(COUNT(*), ' ', IFNULL(SUM({number}), 0)) FROM {table}")
        };
        let saved: Option<String> =
            self.saved.query_first(sum(self.from.quote(&table.saved))).map_err(unreadable)?;
        let found = self.live.value(&sum(self.to.quote(&table.staged)))?;
        Ok((saved == Some(found)).then_some(count))
    }

    fn count(&mut self, table: &Table) -> Result<u64, Failed> {
        let query = format!("SELECT COUNT(*) FROM {}", self.to.quote(&table.staged));
        Ok(self.live.value(&query)?.parse().unwrap_or(0))
    }

    fn columns(&mut self, table: &str) -> Result<Vec<Column>, Failed> {
        let name = Name { table: Some(table.to_owned()), ..self.from.clone() };
        let query = format!(
            "SELECT COLUMN_NAME, DATA_TYPE FROM information_schema.COLUMNS WHERE {} \
             AND COALESCE(GENERATION_EXPRESSION, '') = '' ORDER BY ORDINAL_POSITION",
            name.condition()
        );
        self.saved.query_map(query, Column::new).map_err(unreadable)
    }

    /// Inserts all rows but the first `stored`, and returns how many the saved table has.
    fn copy_rows(&mut self, table: &Table, columns: &[Column], stored: u64) -> Result<u64, Failed> {
        let names = Vec::from_iter(columns.iter().map(Column::name)).join(", ");
        let head = format!("INSERT INTO {} ({names}) VALUES ", self.to.quote(&table.staged));
        let selected = Vec::from_iter(columns.iter().flat_map(Column::selection)).join(", ");
        let query = format!("SELECT {selected} FROM {} t", self.from.quote(&table.saved));
        let (mut values, mut count, mut reported) = (String::new(), 0, Instant::now());
        let mut rows = self.saved.query_iter(query).map_err(unreadable)?.peekable();
        while let Some(row) = rows.next() {
            let mut row = row.map_err(unreadable)?.unwrap().into_iter();
            count += 1;
            if count <= stored {
                continue;
            }
            let literals = columns.iter().map(|column| column.take_literal(&mut row));
            let literals = literals.collect::<Result<Vec<_>, _>>()?;
            let separator = if values.is_empty() { "" } else { "," };
            values += &format!("{separator}({})", literals.join(","));
            if values.len() >= INSERT_BYTES || rows.peek().is_none() {
                self.live.run(&(head.clone() + &std::mem::take(&mut values)))?;
            }
            if reported.elapsed() > REPORT_AFTER {
                say(&format!("{}: {count} rows so far", table.saved));
                reported = Instant::now();
            }
        }
        Ok(count)
    }

    /// Gives all staged tables their names at once, in place of the `old` ones. Clients wait until
    /// the statements in `triggers` have run too.
    pub(super) fn swap(
        &mut self,
        tables: &[Table],
        old: &[&str],
        triggers: &str,
    ) -> Result<(), Failed> {
        let is_referenced = !old.is_empty() && self.is_referenced(old)?;
        let Extraction { to, live, .. } = self;
        let drop = |names: &[String]| format!("DROP TABLE IF EXISTS {}", names.join(", "));
        let renames = tables.iter().map(|it| [&it.staged, &it.name].map(|name| to.quote(name)));
        let mut renames = Vec::from_iter(renames.map(|names| names.join(" TO ")));
        let aside = old.iter().map(|name| to.quote(&format!("{REPLACED}{}", digest(name))));
        let (aside, old) =
            (Vec::from_iter(aside), Vec::from_iter(old.iter().map(|name| to.quote(name))));
        let is_swap = !old.is_empty() && !is_referenced;
        let mut first = String::new();
        if is_swap {
            renames.splice(..0, old.iter().zip(&aside).map(|(old, new)| format!("{old} TO {new}")));
            first = drop(&aside) + "; ";
        } else if is_referenced {
            // The foreign keys of other tables would follow a table that is renamed.
            first = drop(&old) + "; ";
        }
        let rename = format!("{first}RENAME TABLE {}", renames.join(", "));
        if triggers.is_empty() {
            live.run(&rename)?;
        } else {
            let (locked, removal) = (old.join(" WRITE, "), drop(&aside));
            let all =
                format!("LOCK TABLES {locked} WRITE; {rename}; {removal}; {triggers}UNLOCK TABLES");
            if let Err(failed) = live.run(&all) {
                // A trigger that has failed is tried again at the end, which reports it.
                let staged = Name { table: Some(tables[0].staged.clone()), ..to.clone() };
                let left = live.value(&format!(
                    "UNLOCK TABLES; SELECT COUNT(*) FROM information_schema.TABLES WHERE {}",
                    staged.condition()
                ));
                if !left.is_ok_and(|count| count == "0") {
                    return Err(failed);
                }
            }
        }
        if is_swap && let Err(failed) = live.run(&drop(&aside)) {
            say(&format!(
                "warning: the old rows are still in {}: {}",
                aside.join(", "),
                failed.what
            ));
        }
        Ok(())
    }

    /// Whether any other table has a foreign key to one of these.
    fn is_referenced(&mut self, tables: &[&str]) -> Result<bool, Failed> {
        let names = Vec::from_iter(tables.iter().map(|name| quote_string(name))).join(", ");
        let database = quote_string(&self.to.database);
        let count = self.live.value(&format!(
            "SELECT COUNT(*) FROM information_schema.KEY_COLUMN_USAGE \
             WHERE REFERENCED_TABLE_SCHEMA = {database} AND REFERENCED_TABLE_NAME IN ({names}) \
             AND NOT (TABLE_SCHEMA = {database} AND TABLE_NAME IN ({names}))"
        ))?;
        Ok(count != "0")
    }
}
