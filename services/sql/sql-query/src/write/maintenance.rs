//! What bulk loads, schema changes, replication and checks need of a table.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use sql_store::{Direction, KeyRange, Locked, Mode, View, Wait};
use sql_types::{Context, Error, Json, Kind, Result, Value};

use super::editor::{Change, Editor, Image, duplicate_entry};
use super::ids::Ids;
use super::ids::UnusedIds;
use super::insert::Inserter;
use super::postings::{self, Audit};
use super::values::Place;
use super::{BATCH_ROWS, OWN, OnDuplicate, RowFinder, StoredRow, TableWriter, foreign};
use crate::errors::store_error;
use crate::exec::reads::{Entries, take};
use crate::exec::{self, Run};
use crate::layout::{PRIMARY, index_range, row_id_counter, spanning, successor};
use crate::schema::{IndexId, IndexState};
use crate::session::{Environment, Outcome};

/// `verify` stops after this many faults.
const FAULTS_MAX: usize = 100;

impl TableWriter {
    /// Inserts one batch of a statement's rows, as `INSERT INTO table (columns) VALUES rows` does.
    /// `first_row` is the number of the first row in messages. Values for generated columns are
    /// replaced.
    pub fn insert<'a>(
        &'a self,
        environment: Environment<'a>,
        columns: &'a [usize],
        rows: Vec<Vec<Value>>,
        on_duplicate: OnDuplicate,
        first_row: u64,
        unused: &'a mut UnusedIds,
    ) -> BoxFuture<'a, Result<Outcome>> {
        Box::pin(async move {
            let run = &mut exec::start(environment, &[], self.slot_count);
            run.cx.strict = run.cx.mode.is_strict() && on_duplicate != OnDuplicate::Ignore;
            let mut inserter = Inserter::new(self, on_duplicate, None);
            (inserter.row_count, inserter.is_partial) = (Some(rows.len() as u64), true);
            inserter.ids = unused.0.take().or(inserter.ids.take());
            let mut fed = Ok(());
            for (number, values) in (first_row..).zip(rows) {
                fed = inserter.push_values(columns, values, number, run).await;
                if fed.is_err() {
                    break;
                }
            }
            let outcome = inserter.finish(fed, run).await;
            unused.0 = inserter.ids;
            outcome
        })
    }

    /// Inserts, updates or deletes one whole row, as a replica does. The old row is found by its
    /// primary key, or by all its values if the table has none, and must equal `before` as far as a
    /// dump preserves values.
    pub fn apply_row<'a>(
        &'a self,
        environment: Environment<'a>,
        before: Option<&'a [Value]>,
        after: Option<&'a [Value]>,
        finder: &'a mut RowFinder,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            let mut editor = Editor::new(self);
            let mut old = None;
            if let Some(before) = before {
                let before = self.whole_row(before, run)?;
                if let Some(key) = self.find(&before, finder, run).await? {
                    old = editor.load(OWN, &key, run).await?;
                }
                let message = || format!("Can't find record in '{}'", target.table().name.name);
                let found = &old.as_ref().ok_or_else(|| Error::new(1032, message()))?.row.values;
                // Loading a dump computes generated columns again, perhaps in another time zone.
                let columns = &target.table().columns;
                let differs = |at: &usize| {
                    let (here, there) = (&found[*at], &before[*at]);
                    columns[*at].generated.is_none()
                        && differ(here, there, run.cx)
                        && reloaded(there, run.cx).iter().all(|there| differ(here, there, run.cx))
                };
                if let Some(at) = (0..columns.len()).find(differs) {
                    let name = &columns[at].name;
                    let [here, there] = [found, &before].map(|row| row[at].to_sql(run.cx));
                    let seen = format!("column '{name}' is {here:.80} here, and was {there:.80}");
                    return Err(Error::new(1032, format!("{}: {seen} on the source", message())));
                }
            }
            let mut new = None;
            if let Some(after) = after {
                let mut key = old.as_ref().map(|old| old.row.key.clone()).unwrap_or_default();
                if old.is_none() && target.layout.has_row_ids() {
                    let id = run.transaction.next_ids(&row_id_counter(target.table().id), 1).await;
                    key = target.layout.row_id_key(id.map_err(store_error)?);
                }
                new = Some(Image::of_values(target, self.whole_row(after, run)?, &key, run)?);
            }
            editor.commit_row(Change { old: old.as_ref(), new: new.as_ref() }, false, run).await?;
            if let Some(new) = &new {
                finder.note_written(target.table(), &new.row, run.cx)?;
            }
            if let (Some(mut ids), Some(new)) = (Ids::new(target.table()), &new)
                && old.is_none_or(|old| old.row.values[ids.column] != new.row.values[ids.column])
            {
                ids.note(&new.row.values, run);
                ids.flush(run).await?;
            }
            Ok(())
        })
    }

    /// Computes the generated columns of a row again, and returns the first of `columns` that gets
    /// another value.
    pub fn first_stale(
        &self,
        environment: Environment<'_>,
        row: &[Value],
        columns: &[usize],
    ) -> Option<usize> {
        let (run, mut computed) = (&mut exec::start(environment, &[], 0), row.to_vec());
        let failed = run.regenerate(&mut computed, &self.own().generated).is_err();
        let is_stale = |&at: &usize| match (&computed[at], &row[at]) {
            // Equal decimals in a document can have other digits, such as 0 and 0.00.
            (Value::Json(here), Value::Json(there)) => here.to_string() != there.to_string(),
            (here, there) => differ(here, there, run.cx),
        };
        columns.iter().copied().find(|at| failed || is_stale(at))
    }

    /// Computes some generated columns of a row with their warnings, and returns whether any call
    /// in them gives a zero or invalid date.
    pub fn makes_irregular_date(
        &self,
        environment: Environment<'_>,
        row: &[Value],
        columns: &[usize],
    ) -> Result<bool> {
        let run = &mut exec::start(environment, &[], 0);
        run.saw_irregular_date = Some(false);
        let chosen = self.own().generated.iter().filter(|(at, _)| columns.contains(at));
        run.generate(&mut row.to_vec(), &Vec::from_iter(chosen.cloned()))?;
        Ok(run.saw_irregular_date == Some(true))
    }

    /// Adds the keys that [`TableWriter::apply_row`] is likely to read for a row image.
    pub fn keys_read(&self, row: &[Value], keys: &mut Vec<Bytes>) {
        let layout = &self.own().layout;
        if !layout.has_row_ids() {
            let key = Bytes::from(layout.parts_key(PRIMARY, row));
            let unique = (1..layout.indexes.len()).filter(|&at| layout.indexes[at].unique);
            keys.extend(unique.map(|at| layout.entry(at, &key, row).key));
            keys.push(key);
        }
    }

    fn whole_row(&self, values: &[Value], run: &mut Run<'_>) -> Result<Vec<Value>> {
        let (target, place) = (self.own(), Place { number: 1, refuses_null: true });
        if values.len() != target.table().columns.len() {
            return Err(Error::new(1136, "Column count doesn't match value count at row 1"));
        }
        let row = values.iter().enumerate().map(|(at, value)| match value {
            // Rounding them to the column's digits a second time could change them.
            Value::Float(_) | Value::Double(_) => Ok(value.clone()),
            // The text of a SET does not show whether an empty member is among them.
            Value::Enum(mask, text)
                if let ty = &target.table().columns[at].ty
                    && ty.kind == Kind::Set
                    && ty.members(*mask).as_bytes() == &text[..] =>
            {
                target.convert(at, Value::UInt(*mask), place, run)
            }
            _ => target.convert(at, value.clone(), place, run),
        });
        let mut row = row.collect::<Result<Vec<Value>>>()?;
        if let Some(at) = self.difference(&row, values, run) {
            let (name, value) = (&target.table().columns[at].name, values[at].to_sql(run.cx));
            let message = format!("Column '{name}' cannot hold the source's value {value:.80}");
            return Err(Error::new(1366, message));
        }
        run.regenerate(&mut row, &target.virtuals)?;
        Ok(row)
    }

    /// The first stored column in which two rows differ.
    pub(super) fn difference(&self, a: &[Value], b: &[Value], run: &Run<'_>) -> Option<usize> {
        let columns = &self.table().columns;
        (0..columns.len()).find(|&at| !columns[at].is_virtual() && differ(&a[at], &b[at], run.cx))
    }

    /// Returns up to `limit` rows after the key `after`, in the order of their keys, and fewer only
    /// at the end. With `lock` they are the newest rows under a shared lock; otherwise they are
    /// those of the snapshot.
    pub fn read_rows<'a>(
        &'a self,
        environment: Environment<'a>,
        after: Option<&'a [u8]>,
        limit: usize,
        lock: bool,
    ) -> BoxFuture<'a, Result<Vec<StoredRow>>> {
        Box::pin(async move {
            let run = &mut exec::start(environment, &[], 0);
            let range = self.keys_after(IndexId::PRIMARY, after);
            let (transaction, view) =
                (run.transaction, if lock { View::Newest } else { View::Snapshot });
            let since = transaction.known_timestamp();
            let mut scan = transaction.scan(range, Direction::Forward, view).expecting(limit);
            let mut rows = Vec::new();
            while rows.len() < limit {
                let mut page = take(&mut scan, limit - rows.len()).await?;
                let (Some((first, _)), Some((last, _))) = (page.first(), page.last()) else {
                    break;
                };
                if lock {
                    // One lock on the page's range costs far less than one on each row.
                    let (range, wait) = (spanning(first, last), Wait::For(run.settings.lock_wait));
                    let locked = transaction.lock_range(range.clone(), Mode::Shared, wait);
                    locked.await.map_err(store_error)?;
                    if transaction.may_have_changed(&range, since) {
                        let mut newest =
                            transaction.scan(range, Direction::Forward, view).expecting(limit);
                        page = take(&mut newest, limit - rows.len()).await?;
                    }
                }
                for (key, data) in page {
                    rows.push(self.own().decode(key, &data, run)?);
                }
            }
            Ok(rows)
        })
    }

    /// Returns up to `limit` rows of a table that nobody writes, in the order of a secondary
    /// index. `after` and the keys of the result are those of the index's entries.
    pub fn read_rows_by<'a>(
        &'a self,
        environment: Environment<'a>,
        index: IndexId,
        after: Option<&'a [u8]>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Vec<StoredRow>>> {
        Box::pin(async move {
            let run = &mut exec::start(environment, &[], 0);
            let entries = self.entries_after(index, after, limit, run).await?;
            let rows = self.rows_of(&entries, View::Snapshot, run).await?;
            let with_entry = |((key, _), row): (_, Option<StoredRow>)| {
                let row =
                    row.ok_or_else(|| self.own().layout.corrupt("an index entry has no row"))?;
                Ok(StoredRow { key, ..row })
            };
            entries.into_iter().zip(rows).map(with_entry).collect()
        })
    }

    /// Adds the entries of locked rows to an index that is being built. It may be repeated.
    pub fn backfill<'a>(
        &'a self,
        environment: Environment<'a>,
        index: IndexId,
        rows: &'a [StoredRow],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            let (layout, transaction) = (&target.layout, run.transaction);
            if let Some(index) = layout.text_indexes.iter().find(|known| known.id == index) {
                return postings::backfill(index, rows, run).await;
            }
            let index = self.position_of(index)?;
            let entries = target.entries(index, rows, run)?;
            let unique = entries.iter().filter(|entry| entry.unique).map(|entry| entry.key.clone());
            let (unique, wait) =
                (unique.collect::<Vec<Bytes>>(), Wait::For(run.settings.lock_wait));
            let stored = transaction
                .lock_and_get(&unique, Mode::Exclusive, wait)
                .await
                .map_err(store_error)?;
            let mut stored: std::collections::HashMap<Bytes, Locked> =
                unique.into_iter().zip(stored).collect();
            for (row, entry) in rows.iter().zip(entries) {
                if let Some(known) = stored.get_mut(&entry.key)
                    && let Locked::Value(Some(other)) =
                        std::mem::replace(known, Locked::Value(Some(entry.value.clone())))
                    && layout.decode_entry(&other)?.0 != row.key
                {
                    return Err(duplicate_entry(target, index, &row.values, run));
                }
                transaction.put(entry.key, entry.value).map_err(store_error)?;
            }
            Ok(())
        })
    }

    /// Checks existing rows against the table's partitions and its NOT NULL, CHECK and foreign key
    /// constraints.
    pub fn validate<'a>(
        &'a self,
        environment: Environment<'a>,
        rows: &'a [StoredRow],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            let mut images = Vec::new();
            for mut row in rows.iter().cloned() {
                let mut columns = target.table().columns.iter().zip(&row.values);
                if columns.any(|(column, value)| value.is_null() && !column.ty.nullable) {
                    return Err(Error::new(1138, "Invalid use of NULL value"));
                }
                target.check(&mut row.values, run)?;
                target.check_partition(&row.values)?;
                images.push(Image::new(target, row, run)?);
            }
            if run.settings.foreign_key_checks {
                let changes: Vec<_> = images.iter().map(Change::insert).collect();
                let mut editor = Editor::new(self);
                foreign::find_parents(&mut editor, target, &changes, run).await?;
                for change in changes {
                    foreign::check_parents(&mut editor, target, change, run).await?;
                }
            }
            Ok(())
        })
    }

    /// Compares every public index with the rows of the snapshot, and returns the differences. The
    /// transaction must have no writes.
    pub fn verify<'a>(
        &'a self,
        environment: Environment<'a>,
    ) -> BoxFuture<'a, Result<Vec<String>>> {
        Box::pin(async move {
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            let layout = &target.layout;
            let public = (1..layout.indexes.len())
                .filter(|&at| layout.indexes[at].state == IndexState::Public);
            let (public, mut faults, mut row_count) = (public.collect::<Vec<_>>(), Vec::new(), 0);
            let searched = layout.text_indexes.iter().filter(|it| it.state == IndexState::Public);
            let mut audits = Vec::from_iter(searched.map(Audit::new));
            let mut scan = self.scan_index(PRIMARY, run);
            while faults.len() < FAULTS_MAX {
                run.session.check_cancelled()?;
                let page = scan.next_page().await.map_err(store_error)?;
                if page.is_empty() {
                    break;
                }
                row_count += page.len();
                let rows = page.into_iter().map(|(key, data)| target.decode(key, &data, run));
                let rows = rows.collect::<Result<Vec<_>>>()?;
                for audit in &mut audits {
                    audit.check(&rows, run).await?;
                }
                for &index in &public {
                    let wrong = self.unindexed(index, &rows, run).await?.len();
                    if wrong > 0 {
                        let name = &layout.indexes[index].name;
                        faults.push(format!("Index '{name}' lacks the entries of {wrong} rows"));
                    }
                }
            }
            for index in public.into_iter().filter(|_| faults.is_empty()).collect::<Vec<_>>() {
                let (count, name) =
                    (self.count_entries(index, run).await?, &layout.indexes[index].name);
                if count != row_count as u64 {
                    faults.push(format!("Index '{name}' has {count} entries for {row_count} rows"));
                }
            }
            for audit in
                audits.into_iter().take(if faults.len() < FAULTS_MAX { usize::MAX } else { 0 })
            {
                faults.extend(audit.finish(run).await?);
            }
            let has_faults = !faults.is_empty();
            for index in layout.indexes.iter().filter(|index| index.is_outdated && has_faults) {
                faults.push(format!(
                "Index '{}' is from an earlier version. It is repaired once all nodes are up and \
                 upgraded, unless it is unique and rows have equal values, which the log names",
                index.name
            ));
            }
            Ok(faults)
        })
    }

    /// Returns the keys of an index, or only those after one of them.
    fn keys_after(&self, index: IndexId, after: Option<&[u8]>) -> KeyRange {
        let all = index_range(self.table().id, index);
        KeyRange { start: after.map_or(all.start, successor), end: all.end }
    }

    /// Reads up to `limit` of those keys from the snapshot, with their values.
    pub(super) async fn entries_after(
        &self,
        index: IndexId,
        after: Option<&[u8]>,
        limit: usize,
        run: &mut Run<'_>,
    ) -> Result<Entries> {
        let scan =
            run.transaction.scan(self.keys_after(index, after), Direction::Forward, View::Snapshot);
        take(&mut scan.expecting(limit), limit).await
    }

    /// Reads the row that each entry of a secondary index names.
    pub(super) async fn rows_of(
        &self,
        entries: &Entries,
        view: View,
        run: &mut Run<'_>,
    ) -> Result<Vec<Option<StoredRow>>> {
        let target = self.own();
        let keys = entries.iter().map(|(_, value)| Ok(target.layout.decode_entry(value)?.0));
        let keys = keys.collect::<Result<Vec<Bytes>>>()?;
        let stored = run.transaction.get_many(&keys, view).await.map_err(store_error)?;
        let rows = keys.into_iter().zip(stored);
        rows.map(|(key, data)| data.map(|it| target.decode(key, &it, run)).transpose()).collect()
    }

    /// Returns the keys of those of the snapshot's `rows` that lack their entry in an index.
    pub(super) async fn unindexed(
        &self,
        index: usize,
        rows: &[StoredRow],
        run: &mut Run<'_>,
    ) -> Result<Vec<Bytes>> {
        let entries = self.own().entries(index, rows, run)?.into_iter();
        let (keys, values): (Vec<_>, Vec<_>) = entries.map(|it| (it.key, Some(it.value))).unzip();
        let stored = run.transaction.get_many(&keys, View::Snapshot).await.map_err(store_error)?;
        let wrong = (0..rows.len()).filter(|&at| stored[at] != values[at]);
        Ok(wrong.map(|at| rows[at].key.clone()).collect())
    }

    pub(super) fn position_of(&self, index: IndexId) -> Result<usize> {
        let position = self.own().layout.indexes.iter().position(|known| known.id == index);
        let position = position.filter(|&at| at != PRIMARY);
        position.ok_or_else(|| Error::internal("the secondary index is not in its table"))
    }

    fn scan_index(&self, index: usize, run: &Run<'_>) -> sql_store::Scan {
        let layout = &self.own().layout;
        let range = index_range(layout.table.id, layout.indexes[index].id);
        run.transaction.scan(range, Direction::Forward, View::Snapshot).expecting(BATCH_ROWS)
    }

    async fn count_entries(&self, index: usize, run: &mut Run<'_>) -> Result<u64> {
        let (mut scan, mut count) = (self.scan_index(index, run), 0);
        while let Some((_, entry)) = scan.next().await.map_err(store_error)? {
            self.own().layout.decode_entry(&entry)?;
            count += 1;
            run.pause().await?;
        }
        Ok(count)
    }
}

/// Values with the same text are equal, because a copied JSON document has lost the SQL types of
/// its scalars.
fn differ(a: &Value, b: &Value, cx: &Context) -> bool {
    match (a, b) {
        _ if a == b => false,
        (Value::Null | Value::Float(_) | Value::Timestamp(_), _) | (_, Value::Null) => true,
        _ => a.to_bytes(cx) != b.to_bytes(cx),
    }
}

/// What a value may become when it is dumped and loaded. A dump has six digits of a FLOAT, and the
/// decimals of a JSON document are loaded as doubles. Earlier versions have loaded the nearest ones.
fn reloaded(value: &Value, cx: &Context) -> Vec<Value> {
    let text = value.to_text(cx);
    match value {
        Value::Float(_) => Vec::from_iter(text.parse().map(|it: f64| Value::Float(it as f32))),
        Value::Json(_) => {
            let documents = [Json::parse_as_sql(&text), Json::parse(&text)];
            documents.into_iter().flatten().map(Value::from).collect()
        }
        _ => Vec::new(),
    }
}
