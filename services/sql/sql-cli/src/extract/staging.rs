//! Copies a table's rows into a table of another name.
//!
//! The staged table stays after any failure. A repeated restore adds the rows that it lacks, and
//! then compares it with the saved one, because it may be from another point.
//!
//! Each run has its own names, and renames the tables that it takes over. If the earlier run still
//! goes on, its next statement thus fails, and it cannot publish what another has changed.

use super::definition::{Column, Definition};
use super::{Extraction, Name, REPORT_AFTER, unreadable};
use crate::{cell, items};
use kit::cli::report::{Exit, Failed, say};
use mysql::prelude::Queryable;
pub use sql_engine::restore::STAGED;
use sql_engine::text::{hex, quote_string};
use std::time::Instant;

/// An INSERT takes no more rows once it has this size.
const INSERT_BYTES: usize = 1 << 20;

/// A table that is being restored.
pub struct Table {
    /// Its names in the backup, in the cluster, and until it is complete.
    pub saved: String,
    pub name: String,
    pub staged: String,
    /// How that name begins in every run that restores this definition.
    stem: String,
    pub definition: Definition,
}

impl Table {
    /// `text` is the answer to SHOW CREATE TABLE.
    pub fn new(saved: String, name: String, text: &str) -> Table {
        let stem = format!("{STAGED}{}_{}", digest(&name), digest(text));
        let run = digest(&format!("{} {}", std::process::id(), sql_engine::util::now_micros()));
        let staged = format!("{stem}_{}", &run[..8]);
        Table { saved, name, staged, stem, definition: Definition::parse(text) }
    }
}

pub fn digest(text: &str) -> String {
    hex(&ring::digest::digest(&ring::digest::SHA256, text.as_bytes()).as_ref()[..8]).split_off(2)
}

impl Extraction {
    /// The names of the cluster's tables in the database, without its views.
    pub(super) fn live_tables(&mut self) -> Result<Vec<String>, Failed> {
        self.live_names("<> 'VIEW'")
    }

    /// The names of the cluster's tables and views in the database whose type passes a comparison.
    pub(super) fn live_names(&mut self, comparison: &str) -> Result<Vec<String>, Failed> {
        let found = self.live.run(&format!(
            "SELECT TABLE_NAME FROM information_schema.TABLES \
             WHERE TABLE_SCHEMA = {} AND TABLE_TYPE {comparison}",
            quote_string(&self.to.database)
        ))?;
        Ok(items(&found["rows"]).iter().map(|row| cell(&row[0])).collect())
    }

    /// Fills the staged table, and returns the number of its rows. `existing` has the live tables.
    pub(super) fn stage(&mut self, table: &Table, existing: &[String]) -> Result<u64, Failed> {
        let stored = self.columns(&table.saved, "EXTRA NOT LIKE '%VIRTUAL GENERATED%'")?;
        let given = self.columns(&table.saved, "COALESCE(GENERATION_EXPRESSION, '') = ''")?;
        if given.len() == stored.len() {
            return self.fill(table, &given, existing);
        }
        // Stored generated values may depend on the time zones of the sessions that wrote them.
        self.live.run("SET underpin_keep_generated = ON")?;
        let rows = self.fill(table, &stored, existing);
        let reset = self.live.run("SET underpin_keep_generated = OFF");
        rows.and_then(|rows| reset.map(|_| rows))
    }

    fn fill(
        &mut self,
        table: &Table,
        columns: &[Column],
        existing: &[String],
    ) -> Result<u64, Failed> {
        let staged = self.to.quote(&table.staged);
        if let Some(left) = existing.iter().find(|name| name.starts_with(&table.stem)) {
            self.live.run(&format!("RENAME TABLE {} TO {staged}", self.to.quote(left)))?;
            match self.resume(table, columns) {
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
        for left in existing.iter().filter(|name| name.starts_with(&prefix)).chain([&table.staged])
        {
            self.live.run(&format!("DROP TABLE IF EXISTS {}", self.to.quote(left)))?;
        }
        self.live.run(&table.definition.create(&staged))?;
        let (count, found) = (self.copy_rows(table, columns, 0)?, self.count(table)?);
        if found != count {
            let what = format!("the copy of {} has {found} rows, expected {count}", table.saved);
            return Err(Failed::new(Exit::Conflict, what).help("repeat the restore"));
        }
        Ok(count)
    }

    /// Completes what an interrupted restore has left. Returns `None` if it then has other rows.
    fn resume(&mut self, table: &Table, columns: &[Column]) -> Result<Option<u64>, Failed> {
        self.strip(table)?;
        let stored = self.count(table)?;
        say(&format!("{}: continuing after {stored} rows", table.name));
        let count = self.copy_rows(table, columns, stored)?;
        Ok(self.has_same(table, columns)?.then_some(count))
    }

    /// Whether the staged table has the saved one's values in these columns.
    fn has_same(&mut self, table: &Table, columns: &[Column]) -> Result<bool, Failed> {
        let digests = columns.iter().map(|it| format!(", IFNULL(MD5({}), '-')", it.expression()));
        let row = format!("MD5(CONCAT(''{}))", String::from_iter(digests));
        let sum = |table: String| {
            let number = format!("CAST(CONV(LEFT({row}, 15), 16, 10) AS UNSIGNED)");
            format!("SELECT CONCAT(COUNT(*), ' ', IFNULL(SUM({number}), 0)) FROM {table}")
        };
        let saved: Option<String> =
            self.saved.query_first(sum(self.from.quote(&table.saved))).map_err(unreadable)?;
        let found = self.live.value(&sum(self.to.quote(&table.staged)))?;
        Ok(saved == Some(found))
    }

    fn count(&mut self, table: &Table) -> Result<u64, Failed> {
        let query = format!("SELECT COUNT(*) FROM {}", self.to.quote(&table.staged));
        Ok(self.live.value(&query)?.parse().unwrap_or(0))
    }

    fn columns(&mut self, table: &str, condition: &str) -> Result<Vec<Column>, Failed> {
        let name = Name { table: Some(table.to_owned()), ..self.from.clone() };
        let query = format!(
            "SELECT COLUMN_NAME, DATA_TYPE FROM information_schema.COLUMNS WHERE {} \
             AND {condition} ORDER BY ORDINAL_POSITION",
            name.condition()
        );
        self.saved.query_map(query, Column::new).map_err(unreadable)
    }

    /// Inserts all rows but the first `stored`, and returns how many the saved table has.
    fn copy_rows(&mut self, table: &Table, columns: &[Column], stored: u64) -> Result<u64, Failed> {
        let names = Vec::from_iter(columns.iter().map(Column::name)).join(", ");
        let head = format!("INSERT INTO {} ({names}) VALUES ", self.to.quote(&table.staged));
        // A table may have nothing but generated columns.
        let selected = columns.iter().flat_map(Column::selection).chain(["0".to_owned()]);
        let selected = Vec::from_iter(selected).join(", ");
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
}
