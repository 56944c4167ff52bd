//! Converts rows to a new definition, and reads all rows of a locked table to copy or check them.

use super::batch_size::{BATCH_ROWS_FIRST, next_batch, next_written_batch};
use super::operation::Operation;
use super::switch::Findings;
use super::{conversion, dates, numbering};
use sql_query::schema::{Column, ColumnDefault, ColumnId, IndexId, Table};
use sql_query::{OnDuplicate, StoredRow, TableWriter, layout, store_error};
use sql_store::{Isolation, Mode, Transaction, Wait};
use sql_types::{Error, Kind, Result, SqlMode, Type, Value, alter, store};
use std::sync::Arc;

/// Turns rows of one definition into values for another.
pub struct Converter {
    old: Arc<Table>,
    new: Arc<Table>,
    /// The positions in `old` and in `new` of the columns whose values are copied.
    sources: Vec<usize>,
    pub targets: Vec<usize>,
    /// The positions in `old` and in `new` of the generated columns that may get other values.
    recomputed: (Vec<usize>, Vec<usize>),
    /// Writes `new`, and fills its other columns.
    pub writer: TableWriter,
}

impl Converter {
    /// This gives the statement the mode in which the rows are to be written.
    pub fn new(op: &mut Operation, old: &Arc<Table>, new: &Arc<Table>) -> Result<Converter> {
        let mut target = Table { foreign_keys: Vec::new(), ..Table::clone(new) };
        let keeps_dates = dates::are_kept(op, old, new);
        if keeps_dates {
            dates::keep_generated(op, old, &mut target);
        }
        let (sources, targets) = pairs(old, &target, |column| column.generated.is_none());
        for column in target.columns.iter_mut().filter(|it| it.id.0 >= old.next_column_id) {
            let has_none = column.ty.is_spatial() && !column.ty.nullable;
            if column.auto_increment.is_none() && column.generated.is_none() && !has_none {
                column.default.get_or_insert(ColumnDefault::Value(column.absent_value.clone()));
            }
        }
        if keeps_counter(old, new) {
            op.cx.mode = SqlMode::parse(&format!("{},NO_AUTO_VALUE_ON_ZERO", op.cx.mode))?;
        }
        op.session.tables.overlay = Some(Arc::clone(new));
        let mut writer = TableWriter::new(Arc::new(target), op.session, op.cx)?;
        if keeps_dates {
            let dated = targets.iter().copied().filter(|at| new.columns[*at].ty.has_date());
            writer.skip_conversion(dated.collect());
        }
        let recomputed = pairs(old, new, |column| conversion::is_affected(old, new, column));
        let (old, new) = (Arc::clone(old), Arc::clone(new));
        Ok(Converter { old, new, sources, targets, recomputed, writer })
    }

    /// Replaces the values of rows with those for the columns `targets`.
    pub fn convert(
        &self,
        op: &mut Operation,
        txn: &Transaction,
        rows: &mut [StoredRow],
        first_row: u64,
        findings: &mut Findings,
    ) -> Result<()> {
        op.cx.strict = op.cx.mode.is_strict();
        let quiet = op.cx.quiet();
        for at in dates::at_risk(op.cx.mode, &self.old, &self.new) {
            let is_cleared =
                |row: &StoredRow| dates::is_cleared(&row.values[at], &self.old.columns[at], &quiet);
            findings.has_invalid_date |= rows.iter().any(is_cleared);
        }
        for (number, row) in (first_row..).zip(rows) {
            let cx = &*op.cx;
            let value = |(&from, &to): (&usize, &usize)| {
                let (value, to) = (std::mem::take(&mut row.values[from]), &self.new.columns[to]);
                match value {
                    // The text of a SET does not show whether an empty member is among them.
                    Value::Enum(mask, _) if keeps_members(&self.old.columns[from].ty, &to.ty) => {
                        Ok(Value::UInt(mask))
                    }
                    _ => alter(value, &self.old.columns[from].ty, &to.ty, &to.name, number, cx),
                }
            };
            let values: Result<Vec<Value>> =
                self.sources.iter().zip(&self.targets).map(value).collect();
            let before = std::mem::replace(&mut row.values, values?);
            findings.has_other_values =
                findings.has_other_values || self.differs(op, txn, &before, &row.values);
        }
        Ok(())
    }

    /// Whether the converted values of a row give other generated values than it had `before`.
    fn differs(
        &self,
        op: &mut Operation,
        txn: &Transaction,
        before: &[Value],
        converted: &[Value],
    ) -> bool {
        let (from, to) = &self.recomputed;
        if to.is_empty() {
            return false;
        }
        let mut row = Vec::from_iter(self.new.columns.iter().map(|it| it.absent_value.clone()));
        let quiet = op.cx.quiet();
        for (&at, value) in self.targets.iter().zip(converted) {
            let Column { ty, name, .. } = &self.new.columns[at];
            let Ok(stored) = store(value.clone(), ty, name, 1, &quiet) else { return true };
            row[at] = stored;
        }
        for (&from, &to) in from.iter().zip(to) {
            row[to] = before[from].clone();
        }
        self.writer.first_stale(op.environment(txn), &row, to).is_some()
    }
}

fn keeps_members(from: &Type, to: &Type) -> bool {
    [from.kind, to.kind] == [Kind::Set; 2] && to.labels() == from.labels()
}

/// Copies the rows of `old` to `new`, and returns their number.
pub async fn rows(
    op: &mut Operation<'_>,
    (old, new): (&Arc<Table>, &Arc<Table>),
    findings: &mut Findings,
) -> Result<u64> {
    let converter = Converter::new(op, old, new)?;
    if keeps_counter(old, new) {
        let [from, to] = [old.id, new.id].map(layout::auto_increment_counter);
        counter(op, &from, &to).await?;
    }
    let mut batches = Batches::new(op, old, "copy to tmp table")?;
    batches.order = numbering::column(old, new).and(numbering::order(old));
    while let Some((txn, mut rows)) = batches.next(op).await? {
        let first_row = batches.count - rows.len() as u64 + 1;
        batches.size = next_written_batch(new, &rows);
        // One lock on the whole copy spares those on its keys.
        let (copy, wait) =
            (layout::table_range(new.id), Wait::For(op.session.variables.settings.lock_wait));
        txn.lock_range(copy.clone(), Mode::Exclusive, wait).await.map_err(store_error)?;
        txn.fill_unread(copy);
        converter.convert(op, &txn, &mut rows, first_row, findings)?;
        let (Converter { writer, targets, .. }, environment) = (&converter, op.environment(&txn));
        let rows = rows.into_iter().map(|row| row.values).collect();
        let ids = &mut sql_query::UnusedIds::default();
        let inserted = writer.insert(environment, targets, rows, OnDuplicate::Fail, first_row, ids);
        inserted.await.map_err(as_alter_error)?;
        txn.commit().await.map_err(store_error)?;
    }
    Ok(batches.count)
}

/// Lets one counter go on where another is.
pub async fn counter(op: &Operation<'_>, from: &[u8], to: &[u8]) -> Result<()> {
    let last = op.session.engine().store.counter(from).await.map_err(store_error)?;
    op.txn.set_counter(to, last).await.map_err(store_error)
}

/// Whether the same column is AUTO_INCREMENT in both definitions.
pub fn keeps_counter(old: &Table, new: &Table) -> bool {
    let counting = |table: &Table| -> Option<ColumnId> {
        Some(table.columns.iter().find(|column| column.auto_increment.is_some())?.id)
    };
    counting(old).is_some() && counting(old) == counting(new)
}

/// ALTER TABLE reports a NULL with another error than INSERT does.
pub fn as_alter_error(error: Error) -> Error {
    if error.code == 1048 { Error::new(1138, "Invalid use of NULL value") } else { error }
}

/// Checks the rows of `table` against the constraints of `unchecked`.
pub async fn validate(op: &mut Operation<'_>, table: &Arc<Table>, unchecked: Table) -> Result<()> {
    op.session.tables.overlay = Some(Arc::clone(table));
    let checker = TableWriter::new(Arc::new(unchecked), op.session, op.cx)?;
    let mut batches = Batches::new(op, table, "checking constraints")?;
    while let Some((txn, rows)) = batches.next(op).await? {
        checker.validate(op.environment(&txn), &rows).await?;
    }
    Ok(())
}

/// The positions in `old` and in `new` of those wanted columns of `new` that both have.
fn pairs(
    old: &Table,
    new: &Table,
    is_wanted: impl Fn(&Column) -> bool,
) -> (Vec<usize>, Vec<usize>) {
    let wanted = new.columns.iter().enumerate().filter(|(_, column)| is_wanted(column));
    let source = |id| old.columns.iter().position(|column| column.id == id);
    wanted.filter_map(|(target, column)| Some((source(column.id)?, target))).unzip()
}

/// The rows of a table in batches, each with a transaction of its own.
pub struct Batches {
    table: Arc<Table>,
    reader: TableWriter,
    state: &'static str,
    /// The index whose order the rows must have.
    order: Option<IndexId>,
    after: Option<bytes::Bytes>,
    size: usize,
    count: u64,
}

impl Batches {
    pub fn new(op: &mut Operation, table: &Arc<Table>, state: &'static str) -> Result<Batches> {
        let table = Arc::new(Table { foreign_keys: Vec::new(), ..Table::clone(table) });
        let reader = TableWriter::new(Arc::clone(&table), op.session, op.cx)?;
        Ok(Batches {
            table,
            reader,
            state,
            order: None,
            after: None,
            size: BATCH_ROWS_FIRST,
            count: 0,
        })
    }

    pub async fn next(
        &mut self,
        op: &mut Operation<'_>,
    ) -> Result<Option<(Transaction, Vec<StoredRow>)>> {
        op.session.process().check()?;
        op.show_progress(self.state, &self.table, self.count);
        let txn = op.session.store().begin(Isolation::ReadCommitted);
        let (environment, after) = (op.environment(&txn), self.after.as_deref());
        let rows = match self.order.filter(|index| *index != IndexId::PRIMARY) {
            Some(index) => self.reader.read_rows_by(environment, index, after, self.size).await?,
            None => self.reader.read_rows(environment, after, self.size, false).await?,
        };
        let Some(last) = rows.last() else { return Ok(None) };
        (self.after, self.size) = (Some(last.key.clone()), next_batch(&rows));
        self.count += rows.len() as u64;
        Ok(Some((txn, rows)))
    }
}
