//! A table's definition while the clauses of a statement are applied to it.

use sql_engine::catalog::StoredTable;
use sql_engine::syntax::change::Change;
use sql_query::schema::{ColumnId, IndexId, Table, same_name};
use sql_types::{Collation, Context, Error, Level, Result};
use std::sync::Arc;

/// A definition that is being changed.
pub(crate) struct Draft<'a> {
    pub table: Table,
    pub explicit_collations: Vec<ColumnId>,
    pub implicit_indexes: Vec<IndexId>,
    /// The definition before the statement.
    pub old: &'a StoredTable,
    pub cx: &'a Context,
}

impl<'a> Draft<'a> {
    pub fn new(old: &'a StoredTable, cx: &'a Context) -> Draft<'a> {
        Draft {
            table: Table::clone(&old.table),
            explicit_collations: old.explicit_collations.clone(),
            implicit_indexes: old.implicit_indexes.clone(),
            old,
            cx,
        }
    }

    pub fn into_stored(self) -> StoredTable {
        let Draft { table, explicit_collations, implicit_indexes, old, .. } = self;
        StoredTable { table: Arc::new(table), explicit_collations, implicit_indexes, ..old.clone() }
    }

    /// The default collation of new columns.
    pub fn collation(&self) -> Result<Collation> {
        Collation::from_name(&self.table.collation)
    }

    pub(super) fn apply_options(&mut self, changes: &[Change]) -> Result<Vec<(String, String)>> {
        let (mut options, mut has_collation) = (self.old.options.clone(), false);
        for change in changes {
            match change {
                // CHARACTER SET alone does not undo an earlier COLLATE or CONVERT TO.
                Change::Collation(text) if has_collation && text.collation.is_none() => {}
                Change::Collation(text) | Change::Convert(text) => {
                    has_collation = true;
                    self.table.collation = text.resolve()?.unwrap_or_default().name().to_owned();
                }
                Change::Comment(comment) => self.table.comment.clone_from(comment),
                Change::Engine(engine) => self.check_engine(engine)?,
                Change::StorageOption(option, value) => {
                    options.retain(|(known, _)| known != option);
                    if value != "DEFAULT" {
                        options.push(((*option).to_owned(), value.clone()));
                    }
                }
                _ => {}
            }
        }
        Ok(options)
    }

    fn check_engine(&self, engine: &str) -> Result<()> {
        match &*engine.to_lowercase() {
            "innodb" => {}
            "myisam" | "memory" | "heap" => {
                let table = &self.table.name.name;
                let message = format!("Using storage engine InnoDB for table '{table}'");
                self.cx.record(Level::Warning, Error::new(1266, message));
            }
            _ => return Err(Error::new(1286, format!("Unknown storage engine '{engine}'"))),
        }
        Ok(())
    }
}

/// Whether the ENGINE option names another engine than InnoDB, if the changes have one.
pub fn names_other_engine(changes: &[Change]) -> Option<bool> {
    changes.iter().rev().find_map(|change| match change {
        Change::Engine(engine) => Some(!engine.eq_ignore_ascii_case("InnoDB")),
        _ => None,
    })
}

/// The error for dropping a column or a key that does not exist.
pub(crate) fn cannot_drop(name: &str) -> Error {
    Error::new(1091, format!("Can't DROP '{name}'; check that column/key exists"))
}

/// Fails with `code` unless a name can be that of a `kind`, such as a column.
pub fn check_name(name: &str, code: u16, kind: &str) -> Result<()> {
    if name.is_empty() || name.ends_with(' ') || name.contains('\0') {
        return Err(Error::new(code, format!("Incorrect {kind} name '{name}'")));
    }
    Ok(())
}

/// Whether a table has a foreign key or a check of this name.
pub(crate) fn has_constraint(table: &Table, name: &str) -> bool {
    table.foreign_keys.iter().any(|key| same_name(&key.name, name))
        || table.checks.iter().any(|check| same_name(&check.name, name))
}
