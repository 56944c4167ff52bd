//! Marks a database that has its restored tables, but not yet all of its programs and views.
//!
//! The mark is an empty table, whose name tells the saved database and its point. It is created just
//! before the copies get their names, and counts once no copy is left. Clients may write to the tables
//! by then, so a repeated restore leaves these alone.

use super::live::Live;
use super::staging::{STAGED, digest};
use super::{Extraction, Name, unreadable};
use kit::cli::report::Failed;
use mysql::prelude::Queryable;
use std::collections::BTreeSet;

/// How the names of all marks begin. No table has the empty name.
fn prefix() -> String {
    format!("{STAGED}{}_", digest(""))
}

/// Whether a whole database is named, and has a mark.
pub fn exists(live: &mut Live, name: &Name) -> Result<bool, Failed> {
    let condition = format!("{} AND LOCATE('{}', TABLE_NAME) = 1", name.condition(), prefix());
    Ok(live.value(&format!("SELECT COUNT(*) FROM information_schema.TABLES WHERE {condition}"))?
        != "0")
}

impl Extraction {
    /// Whether an interrupted run has restored these tables. Other ones stay unless they are to be
    /// overwritten. Each comes with its type.
    pub(super) fn finds_tables(&mut self, tables: &[(String, String)]) -> Result<bool, Failed> {
        if self.request.overwrites || self.live.value(&self.to.count())? == "0" {
            return Ok(false);
        }
        let (mark, existing) = (self.mark()?, self.live_tables()?);
        let mut needed = tables.iter().map(|table| &table.0).chain([&mark]);
        let has_copies =
            existing.iter().any(|it| it.starts_with(STAGED) && !it.starts_with(&prefix()));
        match self.to.table.is_none() && !has_copies && needed.all(|it| existing.contains(it)) {
            true => Ok(true),
            false => Err(self.request.taken(self.to.kind())),
        }
    }

    pub(super) fn mark_unfinished(&mut self) -> Result<(), Failed> {
        if self.to.table.is_some() {
            return Ok(());
        }
        let mark = self.mark().map(|mark| self.to.quote(&mark))?;
        self.live.run(&format!("CREATE TABLE IF NOT EXISTS {mark} (id INT PRIMARY KEY)")).map(drop)
    }

    pub(super) fn mark_finished(&mut self) -> Result<(), Failed> {
        let existing = if self.to.table.is_some() { Vec::new() } else { self.live_tables()? };
        for mark in existing.iter().filter(|name| name.starts_with(&prefix())) {
            self.live.run(&format!("DROP TABLE IF EXISTS {}", self.to.quote(mark)))?;
        }
        Ok(())
    }

    fn mark(&mut self) -> Result<String, Failed> {
        let query = "SELECT @@GLOBAL.gtid_executed, @@GLOBAL.server_uuid";
        let found: Option<(String, String)> = self.saved.query_first(query).map_err(unreadable)?;
        let (gtids, own) = found.unwrap_or_default();
        // Each temporary node has another UUID, by which the set is also ordered.
        let point = BTreeSet::from_iter(gtids.split(',').map(|it| it.trim().replace(&own, "")));
        let point = Vec::from_iter(point).join(",");
        Ok(prefix() + &digest(&format!("{point} {}", self.from.database)))
    }
}
