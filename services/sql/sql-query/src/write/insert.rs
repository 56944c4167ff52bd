//! Runs INSERT and REPLACE.

use std::sync::Arc;

use bytes::Bytes;
use sql_types::{Error, Result, Value};

use super::editor::{Change, Editor, Image, keys_without};
use super::ids::Ids;
use super::messages::{Messages, check_field, convert_for, trim_fields};
use super::values::{Place, forgive, is_identical};
use super::{Assignment, BATCH_ROWS, OWN, OnDuplicate, TableWriter, Target};
use crate::bind::{Bindings, bulk_rows};
use crate::errors::store_error;
use crate::exec::Run;
use crate::ir::{Expr, Limit, Rows, Slot};
use crate::layout::row_id_counter;
use crate::programs::{Timing, TriggerEvent};
use crate::schema::TableKind;
use crate::session::Outcome;
use crate::syntax::bulk::BulkRows;

pub(crate) struct InsertPlan {
    pub writer: TableWriter,
    /// The positions of the columns that get values.
    pub columns: Vec<usize>,
    pub rows: NewRows,
    pub on_duplicate: OnDuplicate,
    pub upsert: Option<Upsert>,
}

pub(crate) enum NewRows {
    /// `None` stands for DEFAULT. If values read the row's other columns, it is built in the slots
    /// from `row_slot` on.
    Values {
        rows: Vec<Vec<Option<Expr>>>,
        /// Further rows, which are bound while the statement runs.
        bulk: Option<Arc<BulkRows>>,
        row_slot: Option<Slot>,
    },
    Query {
        rows: Box<Rows>,
        /// With SQL_CALC_FOUND_ROWS the limit is applied last, so that all rows can be counted.
        counted: Option<Option<Limit>>,
    },
}

/// ON DUPLICATE KEY UPDATE.
pub(crate) struct Upsert {
    /// The first slots of the existing row, and of the row that was to be inserted.
    pub existing_slot: Slot,
    pub new_slot: Slot,
    pub assignments: Vec<Assignment>,
    /// The slots of the SELECT that the assignments read. Their values follow its columns.
    pub carried: Vec<Slot>,
}

impl InsertPlan {
    pub async fn execute(&self, run: &mut Run<'_>) -> Result<Outcome> {
        let mut inserter = Inserter::new(&self.writer, self.on_duplicate, self.upsert.as_ref());
        let mut found_rows = None;
        let fed = match &self.rows {
            NewRows::Values { rows, bulk: None, row_slot } => {
                inserter.row_count = Some(rows.len() as u64);
                self.feed_values(&mut inserter, rows, 1, *row_slot, run).await
            }
            NewRows::Values { rows, bulk: Some(bulk), .. } => {
                Box::pin(self.feed_bulk(&mut inserter, rows, bulk, run)).await
            }
            NewRows::Query { rows, counted } => {
                let limit = counted.as_ref().and_then(Option::as_ref);
                let fed = Box::pin(self.feed_query(&mut inserter, (&**rows, limit), run)).await;
                fed.map(|found| found_rows = Some(found))
            }
        };
        let mut outcome = Outcome { found_rows, ..inserter.finish(fed, run).await? };
        if matches!(&self.rows, NewRows::Values { rows, .. } if rows.len() == 1) {
            outcome.info.clear();
        }
        // MySQL reports no explicit id for INSERT … SELECT with an upsert or with triggers.
        let hides_id = self.upsert.is_some() || self.writer.fires(TriggerEvent::Insert);
        if matches!(self.rows, NewRows::Query { .. }) && hides_id {
            outcome.insert_id = outcome.generated_id.unwrap_or(0);
        }
        Ok(outcome)
    }

    async fn feed_bulk(
        &self,
        inserter: &mut Inserter<'_>,
        first: &[Vec<Option<Expr>>],
        bulk: &BulkRows,
        run: &mut Run<'_>,
    ) -> Result<()> {
        inserter.row_count = Some((first.len() + bulk.count) as u64);
        self.feed_values(inserter, first, 1, None, run).await?;
        let (table, mut number) = (&self.writer.own().layout.table, 1 + first.len() as u64);
        for chunk in bulk.chunks() {
            let bindings = &mut Bindings::default();
            let (rows, _charge) =
                bulk_rows(chunk, bulk.mode, table, &self.columns, run.cx, bindings)?;
            self.feed_values(inserter, &rows, number, None, run).await?;
            number += rows.len() as u64;
        }
        Ok(())
    }

    /// `first_number` is the number of the first of these rows in the statement.
    async fn feed_values(
        &self,
        inserter: &mut Inserter<'_>,
        rows: &[Vec<Option<Expr>>],
        first_number: u64,
        row_slot: Option<Slot>,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let target = self.writer.own();
        let width = target.table().columns.len();
        let refuses_null =
            inserter.row_count == Some(1) && self.on_duplicate != OnDuplicate::Ignore;
        for (number, row) in (first_number..).zip(rows) {
            let (place, mut given) = (Place { number, refuses_null }, vec![None; width]);
            if let Some(first) = row_slot {
                let defaults = target.table().columns.iter().enumerate().map(|(at, column)| {
                    let default = target.constant_default(at, run);
                    default
                        .filter(|v| column.ty.nullable || !v.is_null())
                        .unwrap_or_else(|| column.ty.zero())
                });
                run.fill(first, defaults.collect::<Vec<_>>());
            }
            for (value, &at) in row.iter().zip(&self.columns) {
                let Some(value) = value else { continue };
                let evaluated = run.evaluate(value).await?;
                check_field(target.table(), at, &evaluated)?;
                let value = convert_for((target.table(), &[at]), run, |run| {
                    target.convert_from(at, (evaluated, value), place, run)
                });
                let value = given[at].insert(value?);
                if let Some(first) = row_slot {
                    run.slots[first + at] = value.clone();
                }
            }
            trim_fields(
                target.table(),
                &self.columns[..row.len().min(self.columns.len())],
                &mut given,
            );
            inserter.push(given, Vec::new(), place, run).await?;
        }
        Ok(())
    }
}

/// Collects rows into batches and writes them.
pub(super) struct Inserter<'w> {
    editor: Editor<'w>,
    on_duplicate: OnDuplicate,
    upsert: Option<&'w Upsert>,
    pub ids: Option<Ids>,
    /// How many rows the statement has, if that is known.
    pub row_count: Option<u64>,
    /// Whether the statement has further rows beyond that count.
    pub is_partial: bool,
    /// The positions of the columns that take a query's dates without a check.
    pub copied: Vec<usize>,
    pending: Vec<Pending>,
    /// The rows for a topic, in place of `pending`.
    messages: Messages,
    records: u64,
    duplicates: u64,
    /// Whether any row was inserted or changed.
    wrote: bool,
    /// Whether any row was not inserted.
    has_skipped: bool,
    outcome: Outcome,
}

struct Pending {
    values: Vec<Value>,
    carried: Vec<Value>,
    place: Place,
    generated_id: bool,
}

impl<'w> Inserter<'w> {
    pub fn new(
        writer: &'w TableWriter,
        on_duplicate: OnDuplicate,
        upsert: Option<&'w Upsert>,
    ) -> Inserter<'w> {
        Inserter {
            editor: Editor::new(writer),
            on_duplicate,
            upsert,
            ids: Ids::new(writer.table()),
            row_count: None,
            is_partial: false,
            copied: Vec::new(),
            pending: Vec::new(),
            messages: Messages::default(),
            records: 0,
            duplicates: 0,
            wrote: false,
            has_skipped: false,
            outcome: Outcome::default(),
        }
    }

    fn target(&self) -> &'w Target {
        self.editor.writer.own()
    }

    fn ignores(&self) -> bool {
        self.on_duplicate == OnDuplicate::Ignore
    }

    /// Whether rows get their ids only when their batch's duplicates are known. MySQL reserves an
    /// id for each row of VALUES, but none for a duplicate that comes from a query or a file.
    fn defers_ids(&self, run: &Run<'_>) -> bool {
        let has_other_key = |ids: &Ids| {
            ids.are_scarce(run) && keys_without(self.target(), ids.column).next().is_some()
        };
        (self.ignores() || self.upsert.is_some())
            && (self.row_count.is_none() || self.is_partial)
            && self.editor.writer.view_checks.is_empty()
            && self.ids.as_ref().is_some_and(has_other_key)
    }

    /// Adds a row from unconverted values for `columns`, which the carried values follow.
    pub async fn push_values(
        &mut self,
        columns: &[usize],
        mut values: Vec<Value>,
        number: u64,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let (target, place) = (self.target(), Place { number, refuses_null: false });
        let carried = values.split_off(columns.len().min(values.len()));
        let mut given = convert_for((target.table(), columns), run, |run| {
            target.convert_row(columns, values, &self.copied, place, run)
        })?;
        trim_fields(target.table(), columns, &mut given);
        self.push(given, carried, place, run).await
    }

    async fn push(
        &mut self,
        mut given: Vec<Option<Value>>,
        carried: Vec<Value>,
        place: Place,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let (target, ignores) = (self.target(), self.ignores());
        if matches!(target.table().kind, TableKind::Topic { .. }) {
            self.records += 1;
            self.outcome.affected_rows += 1;
            return Box::pin(self.messages.push(target.table(), given, run)).await;
        }
        let writer = self.editor.writer;
        if writer.has_trigger(Timing::Before, TriggerEvent::Insert) {
            match Box::pin(writer.before_insert(given, (place, ignores), run)).await? {
                Some(changed) => given = changed,
                None => return Ok(()),
            }
        }
        let mut values = target.complete(given, place, run).await?;
        if target.table().kind == TableKind::Offsets {
            // An upsert reads the existing row, even if it changes nothing.
            run.session.topics()?.authorize_offset(&values)?;
        }
        let checked = target.check(&mut values, run);
        if forgive(checked, ignores, run)?.is_none() {
            return Ok(());
        }
        let (mut generated_id, is_alone) = (false, self.row_count == Some(1));
        let is_deferred = self.defers_ids(run);
        if let Some(ids) = &mut self.ids {
            generated_id = ids.is_wanted(&values, run);
            if generated_id && !is_deferred {
                // MySQL reserves an id for each row of the statement at first.
                let first = self.outcome.generated_id.is_none()
                    && !self.pending.iter().any(|row| row.generated_id);
                let left =
                    self.row_count.map(|count| if first { count } else { count - self.records });
                let locks_in = (is_alone && !ignores).then_some(&target.layout);
                values[ids.column] = ids.expected(left, locks_in, run).await?;
            } else if !is_deferred && !(is_alone && ids.is_reused(&target.layout, &values, run)?) {
                ids.note(&values, run);
            }
        }
        self.records += 1;
        if !self.editor.writer.passes_views(&values, ignores, run).await? {
            return Ok(());
        }
        if let Some(ids) = self.ids.as_mut().filter(|_| generated_id && !is_deferred) {
            ids.promise();
        }
        self.pending.push(Pending { values, carried, place, generated_id });
        // Deferred ids cost each batch a request, so the batch of a load is not divided further.
        let is_full = self.pending.len() >= BATCH_ROWS && !(is_deferred && self.is_partial);
        let is_due = is_full || self.runs_programs();
        if is_due { Box::pin(self.flush(run)).await } else { Ok(()) }
    }

    fn runs_programs(&self) -> bool {
        let writer = self.editor.writer;
        writer.runs_programs(TriggerEvent::Insert)
            || self.upsert.is_some() && writer.fires(TriggerEvent::Update)
            || self.on_duplicate == OnDuplicate::Replace && writer.fires(TriggerEvent::Delete)
    }

    /// Writes the remaining rows. A failure among them comes before that of a later row, `fed`.
    pub async fn finish(&mut self, fed: Result<()>, run: &mut Run<'_>) -> Result<Outcome> {
        if fed.as_ref().is_err_and(|error| matches!(error.code, 1205 | 1213 | 1297 | 1317 | 3024)) {
            self.pending.clear();
            self.messages = Messages::default();
        }
        self.flush(run).await?;
        let table = self.target().table();
        if matches!(table.kind, TableKind::Topic { .. }) {
            Box::pin(self.messages.flush(table, run)).await?;
        }
        fed?;
        // MySQL takes back the effect of a skipped row's id, but these are given out in advance.
        let follows_explicit = self.ids.as_ref().is_some_and(|ids| ids.follows_explicit);
        if run.settings.refuses_ambiguous_updates && self.has_skipped && follows_explicit {
            return Err(Error::unsupported(
                "statement events that skip rows and generate ids after explicit ones; set \
                 binlog_format=ROW on the source",
            ));
        }
        let (records, duplicates, warnings) =
            (self.records, self.duplicates, run.cx.warning_count());
        self.outcome.info =
            format!("Records: {records}  Duplicates: {duplicates}  Warnings: {warnings}");
        if let Some(id) = self.outcome.generated_id {
            self.outcome.insert_id = id;
        } else if !self.wrote {
            self.outcome.insert_id = 0;
        }
        Ok(std::mem::take(&mut self.outcome))
    }

    async fn flush(&mut self, run: &mut Run<'_>) -> Result<()> {
        let (target, mut rows) = (self.target(), std::mem::take(&mut self.pending));
        if rows.is_empty() {
            return Ok(());
        }
        self.editor.clear();
        // That takes a further read, which a bulk load is spared. An upsert changes its duplicates,
        // so it cannot rely on those that it has found beforehand.
        let only_skips = self.ignores() && self.upsert.is_none();
        let shares =
            only_skips && rows.len() < BATCH_ROWS && target.table().kind == TableKind::Stored;
        let is_deferred = self.defers_ids(run);
        if is_deferred {
            Box::pin(self.give_ids(&mut rows, shares, run)).await?;
        }
        let mut row_ids = 0..;
        if target.layout.has_row_ids() {
            let counter = row_id_counter(target.table().id);
            let first = run.transaction.next_ids(&counter, rows.len() as u64).await;
            row_ids.start = first.map_err(store_error)?;
        }
        let images = rows.iter_mut().zip(row_ids).map(|(row, row_id)| {
            let values = std::mem::take(&mut row.values);
            Image::of_values(target, values, &target.layout.row_id_key(row_id), run)
        });
        let images = images.collect::<Result<Vec<Image>>>()?;
        let mut changes: Vec<_> = images.iter().map(Change::insert).collect();
        if let Some(ids) = self.ids.as_ref().filter(|_| rows[0].generated_id) {
            ids.expect_rows(&target.layout, &images[0].row.key, run.transaction).await?;
        }
        if shares {
            // `give_ids` has looked for all duplicates but those of explicit ids.
            if !is_deferred || rows.iter().any(|row| !row.generated_id) {
                Box::pin(self.editor.share_duplicates(&changes, run)).await?;
            }
            self.editor.leave_out_duplicates(&mut changes);
        }
        self.editor.prepare(OWN, &changes, run).await?;
        if self.upsert.is_some() || self.on_duplicate == OnDuplicate::Replace {
            let mut existing = Vec::new();
            for &change in &changes {
                existing.extend(self.editor.duplicate(OWN, change, run).await?.map(|(_, key)| key));
            }
            self.editor.prefetch(&existing, run).await?;
        }
        if let Some(ids) = self.ids.as_mut().filter(|_| run.settings.enclosing.is_some()) {
            // A handler may keep the rows before one that fails.
            ids.flush(run).await?;
        }
        for (row, image) in rows.into_iter().zip(images) {
            self.write(row, image, run).await?;
        }
        let Some(ids) = &mut self.ids else { return Ok(()) };
        ids.release();
        ids.flush(run).await
    }

    /// Gives a batch its ids. A row that is going to be a duplicate has the id of the row after it.
    async fn give_ids(
        &mut self,
        rows: &mut [Pending],
        shares: bool,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let Some(ids) = &mut self.ids else { return Ok(()) };
        let values = Vec::from_iter(rows.iter().map(|row| &row.values[..]));
        let are_new = self.editor.predict_inserts(&values, ids.column, shares, run).await?;
        let mut left =
            rows.iter().zip(&are_new).filter(|(row, new)| row.generated_id && **new).count();
        for (row, is_new) in rows.iter_mut().zip(are_new) {
            if !row.generated_id {
                ids.note(&row.values, run);
                continue;
            }
            let rows_left = self.row_count.map(|_| left.max(1) as u64);
            row.values[ids.column] = ids.expected(rows_left, None, run).await?;
            if is_new {
                ids.promise();
                left -= 1;
            }
        }
        Ok(())
    }

    async fn write(&mut self, row: Pending, mut image: Image, run: &mut Run<'_>) -> Result<()> {
        if let Some(ids) = &self.ids {
            self.outcome.insert_id = ids.of(&image.row.values, run);
        }
        let (is_generated, mut is_prepared) = (row.generated_id, true);
        if let Some(ids) = self.ids.as_mut().filter(|_| is_generated)
            && !ids.is_due(&image.row.values, run)
        {
            let mut values = image.row.values;
            values[ids.column] = ids.due(self.row_count.map(|_| 1), run).await?;
            image = Image::of_values(self.target(), values, &image.row.key, run)?;
            is_prepared = false;
        }
        let change = Change::insert(&image);
        // A row outside the named partitions is refused, whether or not it has a duplicate.
        let may_overwrite = (self.upsert.is_some() || self.on_duplicate == OnDuplicate::Replace)
            && self.target().check_partition(&image.row.values).is_ok();
        let inserted = match self.upsert.filter(|_| may_overwrite) {
            _ if is_prepared && self.editor.insert_prepared(&image, run)? => {
                run.pause().await.map(|()| true)?
            }
            Some(upsert)
                if let Some((_, key)) = self.editor.duplicate(OWN, change, run).await? =>
            {
                Box::pin(self.update(upsert, &key, &image, row, run)).await?;
                false
            }
            None if may_overwrite => Box::pin(self.replace(&image, run)).await.map(|()| true)?,
            _ => {
                let inserted = self.editor.commit_row(change, self.ignores(), run).await?;
                self.duplicates += u64::from(!inserted);
                inserted
            }
        };
        if !inserted && self.target().table().kind == TableKind::Offsets {
            run.session.topics()?.check_offset(run.transaction, &image.row.values).await?;
        }
        if inserted && self.editor.writer.fires(TriggerEvent::Insert) {
            Box::pin(self.editor.fire(Timing::After, change, run)).await?;
        }
        self.outcome.affected_rows += u64::from(inserted);
        self.wrote |= inserted;
        self.has_skipped |= !inserted;
        if let Some(ids) = self.ids.as_mut().filter(|_| inserted) {
            ids.note_inserted(&image.row.values, is_generated, run);
            if is_generated {
                self.outcome.generated_id.get_or_insert(ids.of(&image.row.values, run));
            }
        }
        Ok(())
    }

    /// Writes `new` in place of the rows that it duplicates. Like MySQL, it deletes them, but updates
    /// the duplicate in the last unique key if no trigger and no foreign key can tell the difference.
    async fn replace(&mut self, new: &Image, run: &mut Run<'_>) -> Result<()> {
        let (target, change) = (self.target(), Change::insert(new));
        let may_update =
            target.children.is_empty() && !self.editor.writer.fires(TriggerEvent::Delete);
        while let Some((index, key)) = self.editor.duplicate(OWN, change, run).await? {
            let old = self.existing(&key, run).await?;
            self.editor.writer.check_replaceable(&old.row.values, run).await?;
            let is_last = target.layout.indexes[index + 1..].iter().all(|index| !index.unique);
            if may_update && is_last {
                return self.overwrite(&old, new, run).await;
            }
            let deletion = Change { old: Some(&old), new: None };
            self.editor.before_delete(&old, run).await?;
            self.editor.commit_row(deletion, false, run).await?;
            self.editor.fire(Timing::After, deletion, run).await?;
            self.outcome.affected_rows += 1;
            self.duplicates += 1;
        }
        self.editor.commit_row(change, false, run).await.map(drop)
    }

    /// Updates a row for a REPLACE. An equal row is neither written nor counted as deleted.
    async fn overwrite(&mut self, old: &Image, new: &Image, run: &mut Run<'_>) -> Result<()> {
        let target = self.target();
        let differs = old.row.values.iter().zip(&new.row.values).any(|(a, b)| !is_identical(a, b));
        if target.table().kind == TableKind::Offsets {
            // The old offset may be of an earlier topic with this name, which an update refuses.
            self.editor.commit_row(Change { old: Some(old), new: None }, false, run).await?;
            self.editor.commit_row(Change::insert(new), false, run).await?;
        } else if differs {
            let new = Image::of_values(target, new.row.values.clone(), &old.row.key, run)?;
            let change = Change { old: Some(old), new: Some(&new) };
            self.editor.prepare(OWN, &[change], run).await?;
            self.editor.commit_row(change, false, run).await?;
        }
        self.outcome.affected_rows += u64::from(differs);
        self.duplicates += u64::from(differs);
        Ok(())
    }

    async fn existing(&mut self, key: &Bytes, run: &mut Run<'_>) -> Result<Image> {
        let row = self.editor.load(OWN, key, run).await?;
        row.ok_or_else(|| self.target().layout.corrupt("an index entry has no row"))
    }

    async fn update(
        &mut self,
        upsert: &Upsert,
        key: &Bytes,
        wanted: &Image,
        row: Pending,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let (target, old, ignores) =
            (self.target(), self.existing(key, run).await?, self.ignores());
        if let Some(ids) = &self.ids {
            self.outcome.insert_id = ids.of(&old.row.values, run);
        }
        run.fill(upsert.existing_slot, old.row.values.clone());
        run.fill(upsert.new_slot, wanted.row.values.clone());
        run.restore(&upsert.carried, row.carried);
        let new = target.assign(&upsert.assignments, upsert.existing_slot, row.place, run).await?;
        // MySQL counts one row for a change that a trigger takes back.
        let is_counted = self.editor.writer.has_trigger(Timing::Before, TriggerEvent::Update)
            && target.differs(&old.row.values, &new);
        let new = self.editor.complete_update(
            (&old, new),
            &upsert.assignments,
            (row.place, ignores),
            run,
        );
        let Some(new) = new.await? else { return Ok(()) };
        let Some(new) = new else {
            self.outcome.affected_rows +=
                u64::from(is_counted) + u64::from(run.settings.found_rows);
            self.duplicates += u64::from(run.settings.found_rows);
            self.wrote |= is_counted;
            return Ok(());
        };
        if !self.editor.writer.passes_views(&new, ignores, run).await? {
            return Ok(());
        }
        let new = Image::of_values(target, new, key, run)?;
        let change = Change { old: Some(&old), new: Some(&new) };
        self.editor.prepare(OWN, &[change], run).await?;
        if self.editor.commit_row(change, ignores, run).await? {
            self.editor.fire(Timing::After, change, run).await?;
            self.outcome.affected_rows += 2;
            self.wrote = true;
            if let Some(ids) = &mut self.ids {
                self.outcome.insert_id = ids.of(&new.row.values, run);
                if old.row.values[ids.column] != new.row.values[ids.column] {
                    ids.note(&new.row.values, run);
                }
            }
        }
        self.duplicates += 1;
        Ok(())
    }
}
