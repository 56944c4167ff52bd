//! Keeps a service from working on a unit of rows that is only partly restored.
//!
//! A continued restore would take that work for the cluster's own state, and skip the rest of the
//! unit. So the unit has a mark meanwhile, whose key is [`UNFINISHED`] and its name. A service that
//! heeds such marks says so by giving their keys the role [`Role::Local`].

use super::file::Key;
use super::merge::Kept;
use super::{Hooks, Writing, keys};
use client::Command;
use cmdline::Done;
use kit::cli::report::{Exit, Failed};
use kit::restore::{Conflicts, Role, UNFINISHED};
use std::collections::{BTreeMap, BTreeSet};

/// The units of a backup that may have marks, by the numbers of their buckets.
#[derive(Default)]
pub struct Paused(BTreeMap<u32, BTreeSet<Vec<u8>>>);

impl Paused {
    /// Must see all rows, also those that an interrupted restore has stored. Fails with a conflict
    /// if the backup itself has a unit that was partly restored.
    pub fn note(&mut self, hooks: &Hooks, (database, bucket): (u32, &str), rows: &[Key]) -> Done {
        let Some(Conflicts { what, unit, .. }) = rule(hooks, bucket) else { return Ok(()) };
        let units = rows.iter().filter_map(|row| unit(&row.key)).map(<[u8]>::to_vec);
        self.0.entry(database).or_default().extend(units);
        if rows.iter().any(|row| row.key.starts_with(UNFINISHED.as_bytes())) {
            let what =
                format!("the backup was taken during a restore, and has only a part of {what}");
            return Err(
                Failed::new(Exit::Conflict, what).help("if you need them, use another backup")
            );
        }
        Ok(())
    }

    /// Marks the units of rows that are about to be written.
    pub fn begin(hooks: &Hooks, writing: &mut Writing, database: u32, rows: &[Key]) -> Done {
        let Some(rule) = rule(hooks, &writing.buckets[&database].name) else { return Ok(()) };
        for unit in BTreeSet::from_iter(rows.iter().filter_map(|row| (rule.unit)(&row.key))) {
            let set = Command::repeatable(["SET"]).word(mark(unit)).word("");
            keys::client_of(writing, database)?.call(&set).map_err(Failed::call)?;
        }
        Ok(())
    }

    /// Removes the marks. Returns a conflict if clients have changed a unit that had one.
    pub fn end(&self, writing: &mut Writing, kept: &Kept) -> Result<Option<Failed>, Failed> {
        let mut changed = None;
        for (database, units) in &self.0 {
            for unit in units {
                let delete = Command::repeatable(["DEL"]).word(mark(unit));
                let answer = keys::client_of(writing, *database)?.call(&delete);
                if answer.map_err(Failed::call)?.integer() == Some(1) {
                    changed = changed.or(kept.keeps(&writing.buckets[database].name, unit));
                }
            }
        }
        Ok(changed.map(|what| {
            let what = format!(
                "the backup's state of {what} may be restored only in part, because clients changed \
                 it while the restore was interrupted"
            );
            Failed::new(Exit::Conflict, what).help(super::concurrent::HELP)
        }))
    }
}

/// A bucket's rule, if its service heeds marks.
fn rule(hooks: &Hooks, bucket: &str) -> Option<Conflicts> {
    let role = hooks.role(bucket)?;
    hooks.conflicts(bucket).filter(|_| role(UNFINISHED.as_bytes()) == Role::Local)
}

fn mark(unit: &[u8]) -> Vec<u8> {
    [UNFINISHED.as_bytes(), unit].concat()
}
