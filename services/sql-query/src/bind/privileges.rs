//! The checks that must come before a name is looked up, so that no error tells a user which tables
//! or columns exist, and the checks of locking reads.

use std::ops::Range;

use sql_types::{Error, Result};

use super::Binder;
use crate::expr::{Expr, Slot};
use crate::schema::{Table, TableName};
use crate::session::Privilege;
use crate::syntax::statement::{Action, Change};
use crate::syntax::tree::{Factor, LockClause};

/// What is known of the tables of an UPDATE or DELETE.
#[derive(Default)]
pub(super) struct Changed {
    /// What each of them needs in any case.
    needed: Option<Privilege>,
    /// Those of which no column has been read so far.
    unread: Vec<(TableName, Range<Slot>)>,
}

/// The locking clauses of one SELECT.
#[derive(Default)]
pub(super) struct Locking<'a> {
    pub clauses: &'a [LockClause],
    /// The slots of the tables and views that the user may lock.
    checked: Vec<Range<Slot>>,
}

impl Changed {
    pub fn of(change: &Change) -> Changed {
        let is_single = matches!(&change.from[..], [only]
            if only.joins.is_empty() && matches!(only.first, Factor::Table(_)));
        let needed = match (&change.action, is_single) {
            (Action::Update(_), true) => Privilege::Update,
            (Action::Update(_), false) => Privilege::SelectOrUpdate,
            (Action::Delete(_), true) => Privilege::Delete,
            (Action::Delete(_), false) => Privilege::SelectOrDelete,
        };
        Changed { needed: Some(needed), unread: Vec::new() }
    }
}

impl Locking<'_> {
    fn is_exclusive(&self, alias: &str) -> bool {
        self.clauses.iter().any(|clause| clause.exclusive && clause.applies_to(alias))
    }
}

impl Binder<'_> {
    /// Checks a table before it is looked up. `is_written` says that it is one of those that a
    /// write names, which need SELECT only if they are read.
    pub(super) fn check_named(
        &mut self,
        name: &TableName,
        alias: &str,
        is_written: bool,
    ) -> Result<()> {
        let needed = if is_written { self.changed.needed } else { Some(Privilege::Select) };
        if let Some(privilege) = needed {
            self.check_privilege(privilege, name)?;
        }
        if self.scope().locking.is_exclusive(alias) {
            self.check_privilege(Privilege::LockRows, name)?;
        }
        Ok(())
    }

    /// Notes the slots that such a table has got.
    pub(super) fn note_named(
        &mut self,
        name: &TableName,
        alias: &str,
        is_written: bool,
        slots: Range<Slot>,
    ) {
        if is_written && self.changed.needed.is_some() {
            self.changed.unread.push((name.clone(), slots));
        } else if self.scope().locking.is_exclusive(alias) {
            self.scope().locking.checked.push(slots);
        }
    }

    /// Checks FOR UPDATE on a stored table that the query does not name, or under another alias.
    pub(super) fn check_locked(&mut self, table: &Table, slot: Slot) -> Result<()> {
        let checked = self.scopes.last().map_or(&[][..], |scope| &scope.locking.checked);
        if checked.iter().any(|slots| slots.contains(&slot)) {
            return Ok(());
        }
        self.check_privilege(Privilege::LockRows, &table.name)
    }

    /// Checks that an UPDATE or DELETE may read a column. One that does not exist has no `value`,
    /// and is refused in the same way.
    pub(super) fn check_read(&mut self, path: &[&str], value: Option<&Expr>) -> Result<()> {
        let is_read = |(_, slots): &(TableName, Range<Slot>)| {
            value.is_none_or(|value| value.reads(|slot| slots.contains(&slot)))
        };
        while let Some(at) = self.changed.unread.iter().position(is_read) {
            let (name, _) = self.changed.unread.remove(at);
            self.check_column(Privilege::Select, &name, path.last().unwrap_or(&""))?;
        }
        Ok(())
    }

    /// Checks a privilege on a table, but names a column in the error, as MySQL does.
    pub(super) fn check_column(
        &mut self,
        privilege: Privilege,
        table: &TableName,
        column: &str,
    ) -> Result<()> {
        self.check_privilege(privilege, table).map_err(|error| {
            match error.message.split_once(" for table ").filter(|_| error.code == 1142) {
                Some((who, table)) => {
                    Error::new(1143, format!("{who} for column '{column}' in table {table}"))
                }
                None => error,
            }
        })
    }
}
