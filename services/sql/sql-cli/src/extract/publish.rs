//! Gives the staged tables their constraints and triggers, and then their names.
//!
//! No write may find a table without its rules, whenever the command fails or is killed. So the
//! staged tables get them first. But the names of constraints and triggers are unique in a database,
//! and the tables that are replaced still have them.
//!
//! - A constraint gets an interim name, which one ALTER TABLE exchanges afterwards.
//! - A trigger cannot be renamed. It is only tried under an interim name, and *guards* that refuse
//!   every write take its place. Clients wait for LOCK TABLES until the guards are gone, so they meet
//!   them only after a failure. A table to which others refer has guards too, until the
//!   [swap](super::swap) has brought it their foreign keys.

use super::Extraction;
use super::definition::{Constraint, Definition};
use super::programs::{self, Trigger};
use super::staging::{STAGED, Table, digest};
use crate::{cell, items};
use kit::cli::report::{Exit, Failed, say};
use sql_engine::text::{quote_name, quote_string};
use std::collections::{BTreeMap, BTreeSet};

const REFUSAL: &str = "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = \
    'The restore of this table was interrupted; repeat it with --overwrite'";

/// What can be done only when the old tables are gone.
#[derive(Default)]
struct Deferred<'a> {
    /// The statements that exchange guards for triggers, each with its delimiter.
    triggers: String,
    /// Each constraint with its table and its interim name.
    constraints: Vec<(&'a Table, &'a Constraint, String)>,
}

/// A quoted name that no other restore has used.
pub(super) fn interim_name(purpose: &str) -> String {
    quote_name(&format!(
        "{STAGED}{}",
        digest(&format!("{purpose} {}", sql_engine::util::now_micros()))
    ))
}

impl Extraction {
    /// `objects` are the database's tables, views and routines.
    pub(super) fn publish(&mut self, tables: &[Table], objects: &[String]) -> Result<(), Failed> {
        let deferred = self.replace(tables, objects).map_err(|it| self.give_up(it, tables))?;
        for (table, constraint, interim) in deferred.constraints {
            let head = format!("{}, ADD", constraint.removal(&interim));
            self.add_named(&table.name, &head, &constraint.name, &constraint.body).map_err(
                |it| it.line("note", format!("it is in force under the name {interim}")),
            )?;
        }
        Ok(())
    }

    fn replace<'a>(
        &mut self,
        tables: &'a [Table],
        objects: &[String],
    ) -> Result<Deferred<'a>, Failed> {
        let (existing, names) = (self.live_tables()?, tables.iter().map(|table| &table.name));
        let old = Vec::from_iter(names.filter(|it| existing.contains(it)).map(String::as_str));
        if !old.is_empty() && !self.request.overwrites {
            return Err(self.request.taken(self.to.kind()));
        }
        let (mut deferred, owners) = (Deferred::default(), self.trigger_owners()?);
        let mut children = BTreeSet::new();
        for table in tables {
            let triggers = programs::saved_triggers(self, &table.saved, objects)?;
            let (later, own) = (
                self.add_triggers(table, &triggers, &owners, &old)?,
                self.check_children(table, &old)?,
            );
            if !later.is_empty() || !own.is_empty() {
                deferred.triggers += &(later + &self.add_guards(table)?);
            }
            children.extend(own);
        }
        for table in tables {
            let interim = self.add_constraints(table, tables, !old.is_empty())?;
            deferred.constraints.extend(interim.into_iter().map(|(it, name)| (table, it, name)));
        }
        self.drop_views(tables)?;
        for table in tables.iter().filter(|table| old.contains(&table.name.as_str())) {
            self.keep_counter(table)?;
        }
        self.swap(tables, (&old, &children), &deferred.triggers).map(|()| deferred)
    }

    /// Keeps a staged table from giving out the ids that the table which it replaces has given out.
    fn keep_counter(&mut self, table: &Table) -> Result<(), Failed> {
        let [database, old, staged] =
            [&self.to.database, &table.name, &table.staged].map(|name| quote_string(name));
        let next = self.live.value(&format!(
            "SELECT IF(COUNT(AUTO_INCREMENT) = 2, MAX(AUTO_INCREMENT), 0) FROM \
             information_schema.TABLES WHERE TABLE_SCHEMA = {database} AND TABLE_NAME IN ({old}, {staged})"
        ))?;
        match next.parse::<u64>() {
            Ok(next @ 2..) => self.alter(&table.staged, &format!("AUTO_INCREMENT = {next}")),
            _ => Ok(()),
        }
    }

    /// Drops the views that have the tables' names, if they are to be overwritten.
    fn drop_views(&mut self, tables: &[Table]) -> Result<(), Failed> {
        let views = if self.request.overwrites { self.live_names("= 'VIEW'")? } else { Vec::new() };
        for table in tables.iter().filter(|table| views.contains(&table.name)) {
            self.live.run(&format!("DROP VIEW IF EXISTS {}", self.to.quote(&table.name)))?;
        }
        Ok(())
    }

    /// Says what a failure has left. The copies must not hold back the deletions of their parents.
    fn give_up(&mut self, failed: Failed, tables: &[Table]) -> Failed {
        // A statement that has failed may have left the session's locks.
        let existing = self.live.run("UNLOCK TABLES").and_then(|_| self.live_tables());
        if failed.what.starts_with("1146 ") && failed.what.contains(STAGED) {
            return failed.line("note", "another restore may have taken the copies over");
        } else if existing.is_ok_and(|all| tables.iter().all(|it| !all.contains(&it.staged))) {
            return failed
                .line("note", "the tables have the restored rows, and those that are unfinished refuse writes")
                .help("repeat the restore with --overwrite");
        }
        // A repeated restore does this too.
        let _ = tables.iter().try_for_each(|table| self.strip(table));
        self.staying(failed, tables)
    }

    /// Removes the triggers and constraints of a staged table.
    pub(super) fn strip(&mut self, table: &Table) -> Result<(), Failed> {
        for trigger in programs::live_triggers(self, &table.staged)? {
            self.live.run(&format!("DROP TRIGGER {}", self.to.quote(&trigger)))?;
        }
        let staged = self.to.quote(&table.staged);
        let shown = self.live.run(&format!("SHOW CREATE TABLE {staged}"))?;
        for constraint in Definition::parse(&cell(&shown["rows"][0][1])).constraints {
            let removal = constraint.removal(&constraint.name);
            self.live.run(&format!("ALTER TABLE {staged} {removal}"))?;
        }
        Ok(())
    }

    /// Returns the constraints that have got interim names, with these.
    fn add_constraints<'a>(
        &mut self,
        table: &'a Table,
        all: &[Table],
        replaces: bool,
    ) -> Result<Vec<(&'a Constraint, String)>, Failed> {
        let mut interim = Vec::new();
        for constraint in &table.definition.constraints {
            // A key to an old table would follow that one out of the way.
            let parent = all.iter().find(|it| constraint.refers_to(&it.name));
            let body = parent.map_or(constraint.body.clone(), |it| constraint.to(&it.staged));
            let added = if self.is_copy() && constraint.is_foreign_key() {
                Ok(())
            } else if self.is_copy() {
                self.alter(&table.staged, &format!("ADD {body}"))
            } else if replaces {
                let name = interim_name(&constraint.name);
                interim.push((constraint, name.clone()));
                self.alter(&table.staged, &format!("ADD CONSTRAINT {name} {body}"))
            } else {
                self.add_named(&table.staged, "ADD", &constraint.name, &body)
            };
            added.map_err(|it| it.line("constraint", &constraint.name))?;
        }
        Ok(interim)
    }

    /// Adds a constraint under its name, unless another table has that.
    fn add_named(&mut self, table: &str, head: &str, name: &str, body: &str) -> Result<(), Failed> {
        match self.alter(table, &format!("{head} CONSTRAINT {name} {body}")) {
            Err(failed) if ["1826 ", "3822 "].iter().any(|it| failed.what.starts_with(it)) => {
                say(&format!("warning: a constraint has got another name: {}", failed.what));
                self.alter(table, &format!("{head} {body}"))
            }
            result => result,
        }
    }

    pub(super) fn alter(&mut self, table: &str, changes: &str) -> Result<(), Failed> {
        let (database, table) = (quote_name(&self.to.database), quote_name(table));
        self.live.run(&format!("USE {database}; ALTER TABLE {table} {changes}")).map(drop)
    }

    /// The tables of the database's triggers, by the triggers' names in lower case.
    fn trigger_owners(&mut self) -> Result<BTreeMap<String, String>, Failed> {
        let found = self.live.run(&format!(
            "SELECT TRIGGER_NAME, EVENT_OBJECT_TABLE FROM information_schema.TRIGGERS \
             WHERE TRIGGER_SCHEMA = {}",
            quote_string(&self.to.database)
        ))?;
        let rows = items(&found["rows"]).iter();
        Ok(rows.map(|row| (cell(&row[0]).to_lowercase(), cell(&row[1]))).collect())
    }

    /// Gives a staged table its triggers, or else returns the statements that create them later.
    fn add_triggers(
        &mut self,
        table: &Table,
        triggers: &[Trigger],
        owners: &BTreeMap<String, String>,
        old: &[&str],
    ) -> Result<String, Failed> {
        let owner = |it: &Trigger| owners.get(&it.name.to_lowercase());
        for trigger in triggers {
            // A table that was renamed out of the way has taken its triggers along.
            if let Some(other) = owner(trigger).filter(|it| !old.contains(&it.as_str())) {
                let what = format!("the table {other} has a trigger named {}", trigger.name);
                return Err(Failed::new(Exit::Conflict, what)
                    .help("drop that trigger, and repeat the restore"));
            }
        }
        let (is_deferred, mut later) =
            (triggers.iter().any(|it| owner(it).is_some()), String::new());
        for trigger in triggers {
            let (own, interim) = (quote_name(&trigger.name), interim_name(&trigger.name));
            let text = if is_deferred {
                format!("{}DROP TRIGGER {interim}", trigger.statements(&interim, &table.staged))
            } else {
                trigger.statements(&own, &table.staged) + "DO 0"
            };
            let created = trigger.statements(&own, &table.name);
            match self.live.run(&text) {
                // It names a column that was dropped, so it could only fail.
                Err(failed) if failed.what.starts_with("1054 ") => {
                    self.live.run(&trigger.cleanup())?;
                    self.note_refusal(&format!("the trigger {}", trigger.name), &created, failed)?;
                }
                Err(failed) => return Err(failed.line("trigger", &trigger.name)),
                Ok(_) if is_deferred => later += &created,
                Ok(_) => {}
            }
        }
        Ok(later)
    }

    /// Returns the statements that remove them.
    fn add_guards(&mut self, table: &Table) -> Result<String, Failed> {
        let mut later = String::new();
        for event in ["INSERT", "UPDATE", "DELETE"] {
            let guard = format!("{}.{}", quote_name(&self.to.database), interim_name(event));
            let on = self.to.quote(&table.staged);
            self.live.run(&format!(
                "CREATE TRIGGER {guard} BEFORE {event} ON {on} FOR EACH ROW {REFUSAL}"
            ))?;
            later += &format!("DROP TRIGGER {guard}; ");
        }
        Ok(later)
    }
}
