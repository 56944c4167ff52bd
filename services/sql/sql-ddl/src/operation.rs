//! One attempt at a statement that changes definitions: its metadata locks, and the edit of the
//! catalog that makes its effect public.

use crate::view_columns;
use sql_engine::binlog;
use sql_engine::catalog::{Catalog, Edit, StoredTable, metadata_lock};
use sql_engine::process::Progress;
use sql_engine::session::Session;
use sql_engine::session::lock_order::LockOrder;
use sql_engine::session::replication::protection;
use sql_engine::syntax::change::Change;
use sql_query::schema::{Table, TableId, TableName};
use sql_query::{Environment, Outcome, store_error};
use sql_store::{Isolation, Mode, Transaction, Wait};
use sql_types::{Context, Error, Level, Result};
use std::collections::BTreeSet;
use std::time::Duration;

/// How often a statement looks whether an index build on its table has ended.
const BUILD_POLL: Duration = Duration::from_millis(200);

/// One attempt at a statement.
pub struct Operation<'a> {
    pub session: &'a mut Session,
    pub cx: &'a mut Context,
    /// Holds the metadata locks, and carries the edit of the catalog.
    pub txn: Transaction,
    /// The statement as the client sent it.
    pub text: &'a [u8],
    pub order: LockOrder,
}

impl<'a> Operation<'a> {
    pub fn new(session: &'a mut Session, cx: &'a mut Context, text: &'a [u8]) -> Operation<'a> {
        let txn = session.store().begin(Isolation::ReadCommitted);
        Operation { session, cx, txn, text, order: LockOrder::default() }
    }

    /// Locks the tables that `wanted` names, and brings the session's catalog up to date. It waits
    /// for index builds, rebuilds and repetitions of rows on them to end.
    pub async fn lock(&mut self, wanted: impl Fn(&Catalog) -> BTreeSet<TableName>) -> Result<()> {
        self.lock_during(None, &wanted).await?;
        let names = wanted(self.session.catalog());
        names.iter().try_for_each(|name| protection::check(self.session, &name.database))
    }

    /// The same for a statement that does not wait for its own rebuild.
    pub async fn lock_during(
        &mut self,
        own: Option<TableId>,
        wanted: impl Fn(&Catalog) -> BTreeSet<TableName>,
    ) -> Result<()> {
        let awaited = |stored: &StoredTable| match &stored.rebuild {
            Some(rebuild) => (Some(rebuild.id) != own).then_some("Waiting for a table rebuild"),
            None if stored.repeats_rows => Some("Waiting for rows to be logged"),
            None => stored.build.is_some().then_some("Waiting for an index build"),
        };
        let (mut held, mut waited) = (BTreeSet::new(), Duration::ZERO);
        loop {
            let names = wanted(self.session.catalog());
            let catalog = self.session.catalog();
            if let Some(state) = names.iter().find_map(|name| awaited(catalog.table(name)?)) {
                let is_rebuilt = |name| catalog.table(name).is_some_and(|it| it.rebuild.is_some());
                if own.is_none() && self.session.locks.has_tables() && names.iter().any(is_rebuilt)
                {
                    // The rebuild cannot end before this session's UNLOCK TABLES.
                    let message = "The table is being altered by another session, which waits for \
                                   this one's locks; run UNLOCK TABLES, and try again";
                    return Err(Error::new(1192, message));
                } else if waited > self.session.variables.metadata_lock_wait() {
                    return Err(store_error(sql_store::Error::LockTimeout));
                }
                waited += BUILD_POLL;
                self.session.process().set_state(state);
                // The build needs these locks to finish.
                self.restart().await;
                held.clear();
                self.session.process().interruptible(tokio::time::sleep(BUILD_POLL)).await?;
                self.session.refresh().await?;
            } else if names.is_subset(&held) {
                return Ok(());
            } else {
                for name in self.order.sort(names.difference(&held)) {
                    self.lock_table(name).await?;
                }
                held.extend(names);
                self.session.catch_up(self.txn.catalog_version()).await?;
            }
        }
    }

    pub async fn lock_table(&mut self, name: &TableName) -> Result<()> {
        let (process, lock) = (self.session.process(), metadata_lock(name));
        let wait = Wait::For(self.session.variables.metadata_lock_wait());
        process.set_state("Waiting for table metadata lock");
        let locked = process.interruptible(self.txn.lock_name(&lock, Mode::Exclusive, wait)).await;
        process.set_state("executing");
        locked?.map_err(|error| self.order.note(name, error))
    }

    /// Releases the locks, and goes on in a new transaction.
    pub async fn restart(&mut self) {
        self.txn.rollback().await;
        self.txn = self.session.store().begin(Isolation::ReadCommitted);
    }

    pub async fn edit(&mut self) -> Result<Edit> {
        let engine = self.session.engine();
        // A statement that has been killed still cleans up, so only a long wait can be interrupted.
        let brief = Duration::from_secs(1);
        let begin = |wait| Edit::begin_within(wait, &engine.store, &engine.catalog, &self.txn);
        let mut edit = match begin(brief).await {
            Err(error) if error.code == 1205 => {
                let rest = self.session.variables.metadata_lock_wait().saturating_sub(brief);
                self.session.process().interruptible(Box::pin(begin(rest))).await??
            }
            begun => begun?,
        };
        view_columns::expand_stored(self.session, &mut edit).map(|()| edit)
    }

    /// Commits the edit that makes the statement's effect public.
    pub async fn publish(&mut self, edit: Edit) -> Result<()> {
        self.publish_text(edit, self.text).await
    }

    /// The same, with the text that the binlog is to have.
    pub async fn publish_text(&mut self, edit: Edit, text: &[u8]) -> Result<()> {
        self.session.locks.fence(edit.transaction());
        self.publish_as(edit, self.session.database.clone(), text).await
    }

    /// The same for a statement about a database, whose name a replica's filters look at.
    pub async fn publish_database(&mut self, edit: Edit, name: &str) -> Result<()> {
        self.session.locks.fence(edit.transaction());
        self.publish_as(edit, Some(name.to_owned()), self.text).await
    }

    /// The same, with the default database too.
    pub async fn publish_as(
        &mut self,
        edit: Edit,
        database: Option<String>,
        text: &[u8],
    ) -> Result<()> {
        edit.changed_databases().try_for_each(|name| protection::check(self.session, name))?;
        binlog::definition(self.session, self.cx, edit.transaction(), (database, text)).await?;
        if !self.session.variables.logs_changes {
            edit.changed()
                .try_for_each(|it| binlog::gaps::note_definition(edit.transaction(), it))?;
        }
        edit.commit().await?;
        // The statement has succeeded, and the next one catches up if this fails.
        let _ = self.session.refresh().await;
        Ok(())
    }

    /// Shows how far a pass through a table has come. The total is the planner's estimate.
    pub fn show_progress(&self, stage: &'static str, table: &Table, rows_done: u64) {
        let stored = self.session.catalog().entry_of(table);
        let known = stored.map(|it| self.session.engine().write_counts.rows(it, 0));
        let rows_estimated = known.filter(|rows| *rows > 0).map(|rows| rows.max(rows_done));
        let progress = Progress { stage: stage.into(), rows_done, rows_estimated };
        self.session.process().set_progress(progress);
    }

    pub async fn new_table_id(&self) -> Result<TableId> {
        self.txn.next_ids(b"catalog: table ids", 1).await.map(TableId).map_err(store_error)
    }

    pub fn environment<'b>(&'b mut self, transaction: &'b Transaction) -> Environment<'b> {
        Environment { session: self.session, transaction, context: self.cx }
    }

    /// Turns an error into a note if the statement said IF EXISTS or IF NOT EXISTS.
    pub fn tolerate(&self, tolerated: bool, error: Error) -> Result<()> {
        if !tolerated {
            return Err(error);
        }
        self.cx.record(Level::Note, error);
        Ok(())
    }
}

/// Changes something about a table that is not part of its definition, and is not logged.
pub async fn amend(
    session: &mut Session,
    table: &Table,
    change: impl FnOnce(&mut StoredTable),
) -> Result<()> {
    let mut edit = session.edit_catalog().await?;
    let found = edit.catalog().entry_of(table);
    let Some(mut stored) = found.map(|it| StoredTable::clone(it)) else { return Ok(()) };
    change(&mut stored);
    edit.put_table(stored)?;
    edit.commit().await?;
    session.refresh().await
}

/// The answer of the statements that copy rows.
pub fn records(count: u64, cx: &Context) -> Outcome {
    let info = format!("Records: {count}  Duplicates: 0  Warnings: {}", cx.warning_count());
    Outcome { affected_rows: count, info, ..Outcome::default() }
}

/// The number of the AUTO_INCREMENT option, if the changes have one.
pub fn next_id(changes: &[Change]) -> Option<u64> {
    changes.iter().rev().find_map(|change| match change {
        Change::AutoIncrement(next) => Some(*next),
        _ => None,
    })
}
