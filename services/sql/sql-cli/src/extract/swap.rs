//! Puts the staged tables in place of the old ones, so that no name is ever without a table.
//!
//! The foreign keys of other tables follow a table that is renamed, and stay with the name of one that
//! is dropped. So they come to the new table in three statements, each of which is atomic:
//!
//! ```text
//! RENAME TABLE t TO aside, staged TO t    they refer to the old table, now named aside
//! DROP TABLE aside                        they refer to that name
//! RENAME TABLE t TO aside, aside TO t     the new table takes them along
//! ```
//!
//! A replica needs nothing but these statements. If a node fails between them, a repeated restore
//! finds the keys under the other name, and the same statements bring them back.

use super::Extraction;
use super::staging::{STAGED, Table, digest};
use crate::{cell, items};
use kit::cli::report::{Failed, say};
use sql_engine::text::{quote_name, quote_string};
use std::collections::{BTreeMap, BTreeSet};

/// A table's name between its replacement and its removal.
fn aside(table: &str) -> String {
    format!("_replaced_{}", digest(table))
}

impl Extraction {
    /// Gives all staged tables their names at once, in place of the `old` ones. If there are
    /// `triggers`, clients of those and of their `children` wait until these statements have run too.
    pub(super) fn swap(
        &mut self,
        tables: &[Table],
        (old, children): (&[&str], &BTreeSet<String>),
        triggers: &str,
    ) -> Result<(), Failed> {
        let Extraction { to, live, .. } = self;
        let step = |from: &str, name: &str| format!("{} TO {}", to.quote(from), to.quote(name));
        let rename = |steps: Vec<String>| format!("RENAME TABLE {}", steps.join(", "));
        let away = old.iter().map(|name| step(name, &aside(name)));
        let exchange =
            rename(away.chain(tables.iter().map(|it| step(&it.staged, &it.name))).collect());
        if old.is_empty() {
            return live.run(&format!("{exchange}; {triggers}DO 0")).map(drop);
        }
        let asides = Vec::from_iter(old.iter().map(|name| to.quote(&aside(name)))).join(", ");
        let removal = format!("DROP TABLE IF EXISTS {asides}");
        // It is also needed without known children, since a user may not see all tables.
        let round = old.iter().flat_map(|it| [step(it, &aside(it)), step(&aside(it), it)]);
        let (first, rest) =
            (format!("{removal}; {exchange}"), format!("{removal}; {}", rename(round.collect())));
        if !triggers.is_empty() {
            let locked = old.iter().map(|name| to.quote(name)).chain(children.iter().cloned());
            let locked = Vec::from_iter(locked).join(" WRITE, ");
            let all =
                format!("LOCK TABLES {locked} WRITE; {first}; {rest}; {triggers}UNLOCK TABLES");
            return live.run(&all).map(drop);
        }
        live.run(&first)?;
        if let Err(failed) = live.run(&rest) {
            say(&format!("warning: the old rows may still be in {asides}: {}", failed.what));
        }
        Ok(())
    }

    /// The quoted names of the tables that stay, and have a foreign key to one of the `old` tables.
    /// It fails if the staged table cannot be their parent, which the swap would notice too late.
    pub(super) fn check_children(
        &mut self,
        table: &Table,
        old: &[&str],
    ) -> Result<BTreeSet<String>, Failed> {
        if !old.contains(&table.name.as_str()) {
            return Ok(BTreeSet::new());
        }
        let database = quote_string(&self.to.database);
        let [own, other] = [&table.name, &aside(&table.name)].map(|name| quote_string(name));
        let found = self.live.run(&format!(
            "SELECT TABLE_SCHEMA, TABLE_NAME, CONSTRAINT_NAME, COLUMN_NAME, REFERENCED_COLUMN_NAME \
             FROM information_schema.KEY_COLUMN_USAGE WHERE REFERENCED_TABLE_SCHEMA = {database} \
             AND REFERENCED_TABLE_NAME IN ({own}, {other}) ORDER BY ORDINAL_POSITION"
        ))?;
        let is_leaving = |name: &str| {
            name.starts_with(STAGED) || old.iter().any(|it| name == *it || name == aside(it))
        };
        let mut keys = BTreeMap::<_, [Vec<String>; 2]>::new();
        for row in items(&found["rows"]) {
            let [database, child, key, column, parent] = [0, 1, 2, 3, 4].map(|at| cell(&row[at]));
            if database != self.to.database || !is_leaving(&child) {
                let child = format!("{}.{}", quote_name(&database), quote_name(&child));
                let [columns, parents] = keys.entry((child, key)).or_default();
                columns.push(quote_name(&column));
                parents.push(quote_name(&parent));
            }
        }
        for ((child, key), columns) in &keys {
            self.try_key(table, child, columns).map_err(|failed| {
                let note = format!("the foreign key {key} of {child} must fit the restored table");
                failed.line("note", note)
            })?;
        }
        Ok(keys.into_keys().map(|(child, _)| child).collect())
    }

    /// Lets an empty table like `child` refer to a staged one.
    fn try_key(
        &mut self,
        table: &Table,
        child: &str,
        [columns, parents]: &[Vec<String>; 2],
    ) -> Result<(), Failed> {
        let trial = format!("{STAGED}{}_child", digest(&table.name));
        let (quoted, parent) = (self.to.quote(&trial), quote_name(&table.staged));
        let removal = format!("DROP TABLE IF EXISTS {quoted}");
        self.live.run(&format!("{removal}; CREATE TABLE {quoted} LIKE {child}"))?;
        let (columns, parents) = (columns.join(", "), parents.join(", "));
        let key = format!("ADD FOREIGN KEY ({columns}) REFERENCES {parent} ({parents})");
        let added = self.alter(&trial, &key);
        added.and(self.live.run(&removal).map(drop))
    }
}
