//! The batches in which a rebuild goes through its table and through its change log.

use super::find;
use crate::alter;
use crate::batch_size::{BATCH_ROWS_FIRST, next_written_batch};
use crate::copy::{Converter, as_alter_error};
use crate::operation::Operation;
use crate::retry::{RETRY_PAUSE, is_transient};
use crate::switch::Findings;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_engine::binlog::generated;
use sql_engine::catalog::stored::{self, Rebuild, RowWork, progress_key};
use sql_query::partition::Partitioner;
use sql_query::schema::Table;
use sql_query::{StoredRow, TableWriter, layout, store_error};
use sql_store::{Direction, Isolation, KeyRange, Mode, Transaction, View, Wait};
use sql_types::{Error, Result};
use std::sync::Arc;
use std::time::Duration;

/// How long a batch waits for another builder's batch, or for FLUSH TABLES WITH READ LOCK.
const LOCK_WAIT: Wait = Wait::For(Duration::from_secs(10));
/// Writers may be made to wait once a pass through the log has met no more rows than this.
const FEW_ROWS: u64 = 100;

/// The error of a statement whose rebuild another session has ended.
pub const TAKEN_OVER: u16 = 1412;

/// How far a rebuild has come.
#[derive(Default, Serialize, Deserialize)]
pub struct Progress {
    /// The key of the last row that the pass through the table has read.
    after: Option<Vec<u8>>,
    has_read_table: bool,
    /// How many rows that pass has read.
    pub rows: u64,
    pub findings: Findings,
}

/// Handles the rows of one rebuild.
pub struct Worker<'a> {
    old: &'a Arc<Table>,
    rebuild: &'a Rebuild,
    reader: TableWriter,
    /// The positions of the stored generated columns that may turn out to be stale.
    generated: Vec<usize>,
    /// For the new CHECK constraints, unless converting a row checks it anyway.
    checker: Option<TableWriter>,
    copier: Option<Copier>,
    /// The partitions whose rows are not copied.
    emptied: Option<Partitioner>,
    size: usize,
}

enum Copier {
    AsTheyAre(TableWriter),
    Converting(Converter),
}

/// What a batch reads.
#[derive(Clone)]
enum Source {
    Table,
    /// A range of the change log, and what to do about rows that are being written.
    Log(KeyRange, Wait),
}

impl<'a> Worker<'a> {
    pub fn new(op: &mut Operation, old: &'a Arc<Table>, rebuild: &'a Rebuild) -> Result<Self> {
        let new = &rebuild.alteration.new.table;
        op.session.tables.overlay = Some(Arc::clone(new));
        let copier = match rebuild.rows {
            RowWork::Check => None,
            RowWork::Copy => Some(Copier::AsTheyAre(unrelated_writer(op, Table::clone(new))?)),
            RowWork::Convert => Some(Copier::Converting(Converter::new(op, old, new)?)),
        };
        let (source, unchecked) = match rebuild.rows {
            RowWork::Convert => (Table::clone(old), None),
            _ => (Table { id: old.id, ..Table::clone(new) }, alter::unchecked(old, new, false)),
        };
        let generated = generated::may_be_stale(old, new).into_iter();
        let generated = generated.filter(|_| rebuild.checks_generated);
        let emptied = Some(&rebuild.alteration.emptied_partitions).filter(|it| !it.is_empty());
        Ok(Worker {
            emptied: emptied.map(|names| Partitioner::selecting(old, names)).transpose()?,
            generated: generated.map(|at| source.position(old.columns[at].id)).collect(),
            checker: unchecked.map(|table| unrelated_writer(op, table)).transpose()?,
            reader: unrelated_writer(op, source)?,
            size: BATCH_ROWS_FIRST,
            old,
            rebuild,
            copier,
        })
    }

    /// Handles the rows of the table that have not been read yet.
    pub async fn read_table(&mut self, op: &mut Operation<'_>) -> Result<()> {
        while self.retry_batch(op, Source::Table).await?.is_some() {}
        Ok(())
    }

    /// Goes through the log until it is short, or until writers fill it as fast as it is emptied.
    pub async fn catch_up(&mut self, op: &mut Operation<'_>) -> Result<()> {
        let mut before = u64::MAX;
        loop {
            let (mut rest, mut count) = (self.log(), 0);
            // A pass must end even if rows with ever greater keys arrive.
            match self.last_logged(op).await {
                Ok(Some(last)) => rest.end = Some(successor(&last)),
                Ok(None) => return Ok(()),
                Err(error) if is_transient(&error) => {}
                Err(error) => return Err(error),
            }
            // A batch that waited for a writer could make it the victim of a deadlock.
            while let Some((last, rows)) =
                self.retry_batch(op, Source::Log(rest.clone(), Wait::Skip)).await?
            {
                (rest.start, count) = (successor(&last), count + rows);
            }
            if count <= FEW_ROWS || count >= std::mem::replace(&mut before, count) {
                return Ok(());
            }
        }
    }

    /// Handles the whole log. Nobody may write the table.
    pub async fn empty_log(&mut self, op: &mut Operation<'_>) -> Result<()> {
        let mut rest = self.log();
        while let Some((last, _)) = self.batch(op, Source::Log(rest.clone(), LOCK_WAIT)).await? {
            rest.start = successor(&last);
        }
        Ok(())
    }

    fn log(&self) -> KeyRange {
        layout::index_range(self.rebuild.id, layout::CHANGE_LOG)
    }

    async fn last_logged(&self, op: &mut Operation<'_>) -> Result<Option<Bytes>> {
        let txn = op.session.store().begin(Isolation::ReadCommitted);
        let mut scan = txn.scan(self.log(), Direction::Backward, View::Newest).expecting(1);
        Ok(scan.next().await.map_err(store_error)?.map(|(key, _)| key))
    }

    async fn retry_batch(
        &mut self,
        op: &mut Operation<'_>,
        source: Source,
    ) -> Result<Option<(Bytes, u64)>> {
        loop {
            match self.batch(op, source.clone()).await {
                Err(error) if is_transient(&error) => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// Returns the last key that it has read and how many rows it has handled, or `None` at the end.
    async fn batch(
        &mut self,
        op: &mut Operation<'_>,
        source: Source,
    ) -> Result<Option<(Bytes, u64)>> {
        op.session.process().check()?;
        let txn = op.session.store().begin(Isolation::ReadCommitted);
        let result = Box::pin(self.run_batch(op, &txn, source)).await;
        txn.rollback().await;
        result
    }

    async fn run_batch(
        &mut self,
        op: &mut Operation<'_>,
        txn: &Transaction,
        source: Source,
    ) -> Result<Option<(Bytes, u64)>> {
        let mut progress = lock_progress(op, txn, self.old, self.rebuild).await?;
        // One lock on the whole copy spares those on its keys.
        let (data, _) = layout::copy_ranges(self.rebuild.id);
        txn.lock_range(data.clone(), Mode::Exclusive, LOCK_WAIT).await.map_err(store_error)?;
        txn.fill_unread(data);
        let first_row = progress.rows + 1;
        let (last, count, rows) = match source {
            Source::Table if progress.has_read_table => return Ok(None),
            Source::Table => {
                op.show_progress("altering table", self.old, progress.rows);
                let after = progress.after.as_deref();
                let rows = self.reader.read_rows(op.environment(txn), after, self.size, false);
                let rows = rows.await?;
                let Some(last) = rows.last().map(|row| row.key.clone()) else { return Ok(None) };
                (progress.after, progress.has_read_table) =
                    (Some(last.to_vec()), rows.len() < self.size);
                progress.rows += rows.len() as u64;
                (last, rows.len(), rows)
            }
            Source::Log(range, wait) => {
                op.session.process().set_state("altering table: applying concurrent changes");
                let changed = self.reader.take_changed(op.environment(txn), range, self.size, wait);
                let changed = changed.await?;
                let Some(last) = changed.last else { return Ok(None) };
                if let Some(copier) = &self.copier {
                    copier.writer().remove_copies(op.environment(txn), &changed.keys).await?;
                }
                // The pass through the table must not meet rows that come from the log.
                progress.has_read_table = true;
                (last, changed.keys.len(), changed.rows)
            }
        };
        if !rows.is_empty() {
            self.size = next_written_batch(&self.rebuild.alteration.new.table, &rows);
        }
        self.handle(op, txn, rows, first_row, &mut progress.findings).await?;
        txn.put(progress_key(self.rebuild.id), stored::encode(&progress)).map_err(store_error)?;
        txn.commit().await.map_err(store_error)?;
        Ok(Some((last, count as u64)))
    }

    async fn handle(
        &self,
        op: &mut Operation<'_>,
        txn: &Transaction,
        mut rows: Vec<StoredRow>,
        first_row: u64,
        findings: &mut Findings,
    ) -> Result<()> {
        if let Some(emptied) = &self.emptied {
            for row in std::mem::take(&mut rows) {
                match emptied.contains(&row.values)? {
                    true => findings.has_removed = true,
                    false => rows.push(row),
                }
            }
        }
        let is_stale = |row: &StoredRow| {
            self.reader.first_stale(op.environment(txn), &row.values, &self.generated).is_some()
        };
        findings.is_stale =
            findings.is_stale || !self.generated.is_empty() && rows.iter().any(is_stale);
        if let Some(checker) = &self.checker {
            checker.validate(op.environment(txn), &rows).await?;
        }
        let Some(copier) = &self.copier else { return Ok(()) };
        if let Copier::Converting(converter) = copier {
            let (Converter { writer, targets, .. }, warnings) = (converter, op.cx.warning_count());
            converter.convert(op, txn, &mut rows, first_row, findings)?;
            let completed =
                writer.complete_rows(op.environment(txn), targets, &mut rows, first_row);
            completed.await.map_err(as_alter_error)?;
            findings.has_warned |= op.cx.warning_count() > warnings;
        }
        let has_row_ids = self.old.primary_key().is_none();
        copier.writer().add_copies(op.environment(txn), rows, has_row_ids).await
    }
}

impl Copier {
    fn writer(&self) -> &TableWriter {
        match self {
            Copier::AsTheyAre(writer) | Copier::Converting(Converter { writer, .. }) => writer,
        }
    }
}

/// Keeps other builders out, and fails unless the rebuild is still running.
pub async fn lock_progress(
    op: &mut Operation<'_>,
    txn: &Transaction,
    old: &Table,
    rebuild: &Rebuild,
) -> Result<Progress> {
    let key = [progress_key(rebuild.id)];
    let locked = op.session.process().interruptible(txn.lock(&key, Mode::Exclusive, LOCK_WAIT));
    locked.await?.map_err(store_error)?;
    op.session.catch_up(txn.catalog_version()).await?;
    if find(op.session.catalog(), old, rebuild.id).is_none_or(|it| it.has_failed) {
        let message = "ALTER TABLE was taken over by another node, whose log says why it failed";
        return Err(Error::new(TAKEN_OVER, message));
    }
    let found = txn.get(&key[0], View::Newest).await.map_err(store_error)?;
    Ok(found.map(|bytes| stored::decode(&bytes)).transpose()?.unwrap_or_default())
}

/// A writer that follows no foreign key.
fn unrelated_writer(op: &mut Operation, table: Table) -> Result<TableWriter> {
    TableWriter::new(Arc::new(Table { foreign_keys: Vec::new(), ..table }), op.session, op.cx)
}

fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
