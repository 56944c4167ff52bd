//! Checks privileges. A table is checked before its name is looked up, so that no error tells a user
//! which tables or columns exist.

use std::ops::Range;

use sql_types::{Error, Result};

use crate::ir::{Expr, Slot};
use crate::schema::{Authors, Table, TableName, View};
use crate::session::{Privilege, Session};
use crate::syntax::tree::LockClause;

/// The session, and the privileges with which a text uses its catalog.
#[derive(Default)]
pub(crate) struct Privileges<'a> {
    /// There is none for the expressions of a table's definition.
    pub(super) session: Option<&'a mut dyn Session>,
    /// The user whose privileges count, if it is not the session's.
    pub(super) definer: Option<String>,
    /// The authors of the enclosing views, up to the one that names that user.
    pub(super) authors: Authors,
    /// While the tables of a write are bound, it is not known which of them it reads or changes. Their
    /// names and slots are collected here.
    deferred: Option<Vec<Named>>,
    /// What each table of an UPDATE or a DELETE needs in any case.
    needed: Option<Privilege>,
    /// Those of them of which no column has been read so far.
    unread: Vec<Named>,
}

/// A table or a view with its slots.
pub(crate) type Named = (TableName, Range<Slot>);
/// The same for one that a view names, with the definer in force.
pub(crate) type NamedInView = (Named, Option<String>);

/// The locking clauses of one SELECT.
#[derive(Default)]
pub(crate) struct Locking<'a> {
    pub clauses: &'a [LockClause],
    /// The slots of the tables and views that the user may lock.
    pub checked: Vec<Range<Slot>>,
}

impl Locking<'_> {
    pub fn is_exclusive(&self, alias: &str) -> bool {
        self.clauses.iter().any(|clause| clause.exclusive && clause.applies_to(alias))
    }
}

impl<'a> Privileges<'a> {
    pub fn new(session: Option<&'a mut dyn Session>) -> Privileges<'a> {
        Privileges { session, ..Privileges::default() }
    }

    /// Returns the privileges that count within a view.
    pub(super) fn within(&mut self, view: &View) -> Privileges<'_> {
        let (definer, authors) = match &view.definer {
            Some(_) => (view.definer.clone(), view.authors.clone()),
            None => (self.definer.clone(), &view.authors | &self.authors),
        };
        let session = self.session.as_deref_mut().map(|session| session as _);
        Privileges { definer, authors, ..Privileges::new(session) }
    }

    /// `what` is the construct that needs the session.
    pub fn session(&mut self, what: &str) -> Result<&mut (dyn Session + 'a)> {
        self.session.as_deref_mut().ok_or_else(|| {
            Error::new(3102, format!("An expression of a table's definition cannot contain {what}"))
        })
    }

    pub fn check(&mut self, privilege: Privilege, name: &TableName) -> Result<()> {
        self.check_as(self.definer.clone(), privilege, name)
    }

    /// Checks a write to the table that has `slot` against each view through which it goes.
    pub fn check_through(
        &mut self,
        views: &[NamedInView],
        it: Privilege,
        slot: Slot,
    ) -> Result<()> {
        let mut passed = views.iter().filter(|((_, slots), _)| slots.contains(&slot));
        passed.try_for_each(|((name, _), definer)| self.check_as(definer.clone(), it, name))
    }

    fn check_as(&mut self, user: Option<String>, it: Privilege, name: &TableName) -> Result<()> {
        let session = self.session("a subquery")?;
        match user {
            Some(definer) => session.check_definer(&definer, it, name),
            None => session.check_privilege(it, name),
        }
    }

    /// Defers SELECT on the tables that a write names, and checks only what each has `needed`.
    pub fn defer(&mut self, needed: Option<Privilege>) {
        (self.deferred, self.needed) = (Some(Vec::new()), needed);
    }

    /// Ends that, and returns those tables.
    pub fn take_deferred(&mut self) -> Vec<Named> {
        self.deferred.take().unwrap_or_default()
    }

    /// Checks a table before it is looked up. `is_outermost` says that no subquery names it.
    pub(super) fn check_named(
        &mut self,
        name: &TableName,
        is_outermost: bool,
        is_locked: bool,
    ) -> Result<()> {
        let is_written = is_outermost && self.deferred.is_some();
        let needed = if is_written { self.needed } else { Some(Privilege::Select) };
        let mut all = needed.into_iter().chain(is_locked.then_some(Privilege::LockRows));
        all.try_for_each(|privilege| self.check(privilege, name))
    }

    /// Notes the slots that such a table has got.
    pub(super) fn note_named(&mut self, named: Named, is_outermost: bool) {
        if let Some(deferred) = self.deferred.as_mut().filter(|_| is_outermost) {
            self.unread.extend(self.needed.map(|_| named.clone()));
            deferred.push(named);
        }
    }

    /// Checks FOR UPDATE on a stored table that the query does not name, or under another alias.
    pub(super) fn check_locked(
        &mut self,
        locking: &Locking,
        table: &Table,
        slot: Slot,
    ) -> Result<()> {
        if locking.checked.iter().any(|slots| slots.contains(&slot)) {
            return Ok(());
        }
        self.check(Privilege::LockRows, &table.name)
    }

    /// Checks that an UPDATE or DELETE may read a column. One that does not exist has no `value`,
    /// and is refused in the same way.
    pub(super) fn check_read(&mut self, path: &[&str], value: Option<&Expr>) -> Result<()> {
        let is_read = |(_, slots): &Named| {
            value.is_none_or(|value| value.reads(|slot| slots.contains(&slot)))
        };
        while let Some(at) = self.unread.iter().position(is_read) {
            let (name, _) = self.unread.remove(at);
            self.check_column(Privilege::Select, &name, path.last().unwrap_or(&""))?;
        }
        Ok(())
    }

    /// Checks a privilege on a table, but names a column in the error, as MySQL does.
    pub fn check_column(
        &mut self,
        privilege: Privilege,
        table: &TableName,
        column: &str,
    ) -> Result<()> {
        self.check(privilege, table).map_err(|error| {
            match error.message.split_once(" for table ").filter(|_| error.code == 1142) {
                Some((who, table)) => {
                    Error::new(1143, format!("{who} for column '{column}' in table {table}"))
                }
                None => error,
            }
        })
    }
}
