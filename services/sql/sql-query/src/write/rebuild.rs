//! Keeps the copy of a table that is rebuilt while it is written.
//!
//! A writer of the original notes the key of each changed row in the change log, in its own
//! transaction and under a lock. Only the rebuild writes the copy, one batch at a time. It keeps
//! this true: **a row that has been read and is not in the change log has a current copy.**
//!
//! So when two copies have the same unique value, the log tells whether their originals do. If the
//! row that is in the way is in the log, its copy is removed, and is made again later.
//!
//! A copy usually has the key of its original. Where it does not, both keys are recorded.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use sql_store::{Direction, KeyRange, Locked, Mode, View, Wait};
use sql_types::Result;

use super::editor::{Change, Editor, Image, duplicate_entry};
use super::values::Place;
use super::{OWN, StoredRow, TableWriter};
use crate::errors::store_error;
use crate::exec::reads::{newest, take};
use crate::exec::{self, Run};
use crate::layout::{CHANGE_LOG, COPY_KEYS, ORIGINAL_KEYS, moved_key, row_id_counter};
use crate::schema::{IndexId, TableId};
use crate::session::Environment;

/// A batch of a change log.
#[derive(Default)]
pub struct ChangedRows {
    /// The last key of the log that was looked at, unless the range had none.
    pub last: Option<Bytes>,
    /// The keys of the rows that were taken out of the log.
    pub keys: Vec<Bytes>,
    /// The newest versions of those of them that exist.
    pub rows: Vec<StoredRow>,
}

impl TableWriter {
    /// Takes up to `limit` rows of this table out of a range of its change log. They cannot change
    /// until the transaction ends.
    pub fn take_changed<'a>(
        &'a self,
        environment: Environment<'a>,
        range: KeyRange,
        limit: usize,
        wait: Wait,
    ) -> BoxFuture<'a, Result<ChangedRows>> {
        Box::pin(async move {
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            let transaction = run.transaction;
            let mut scan =
                transaction.scan(range, Direction::Forward, View::Newest).expecting(limit);
            let noted =
                Vec::from_iter(take(&mut scan, limit).await?.into_iter().map(|(key, _)| key));
            let mut changed = ChangedRows { last: noted.last().cloned(), ..ChangedRows::default() };
            let locked = transaction.lock_and_get(&noted, Mode::Exclusive, wait).await;
            for (key, locked) in noted.into_iter().zip(locked.map_err(store_error)?) {
                if let Locked::Value(Some(_)) = locked {
                    changed.keys.push(moved_key(&key, target.table().id, IndexId::PRIMARY));
                    transaction.delete(key).map_err(store_error)?;
                }
            }
            for (key, data) in newest(transaction, changed.keys.clone()).await? {
                changed.rows.push(target.decode(key, &data, run)?);
            }
            Ok(changed)
        })
    }

    /// Makes whole and valid rows from values for `columns`, as [`TableWriter::insert`] does, but
    /// generates no ids.
    pub fn complete_rows<'a>(
        &'a self,
        environment: Environment<'a>,
        columns: &'a [usize],
        rows: &'a mut [StoredRow],
        first_row: u64,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            for (number, row) in (first_row..).zip(rows) {
                let place = Place { number, refuses_null: false };
                let given = target.convert_row(
                    columns,
                    std::mem::take(&mut row.values),
                    &[],
                    place,
                    run,
                )?;
                row.values = target.complete(given, place, run).await?;
                target.check(&mut row.values, run)?;
                run.pause().await?;
            }
            Ok(())
        })
    }

    /// Adds whole rows to this table, which is a copy. They have the keys of their originals, which
    /// are row ids if `has_row_ids`.
    pub fn add_copies<'a>(
        &'a self,
        environment: Environment<'a>,
        rows: Vec<StoredRow>,
        has_row_ids: bool,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            let (id, mut new_ids) = (target.table().id, None);
            if target.layout.has_row_ids() && !has_row_ids && !rows.is_empty() {
                let first = run.transaction.next_ids(&row_id_counter(id), rows.len() as u64).await;
                new_ids = Some(first.map_err(store_error)?..);
            }
            let mut copies = Vec::with_capacity(rows.len());
            for StoredRow { key, values } in rows {
                let same_key = moved_key(&key, id, IndexId::PRIMARY);
                let new_id = new_ids.as_mut().and_then(Iterator::next);
                let row_id_key = new_id.map(|it| target.layout.row_id_key(it));
                let image = Image::of_values(
                    target,
                    values,
                    row_id_key.as_ref().unwrap_or(&same_key),
                    run,
                )?;
                copies.push((same_key, image));
            }
            let changes = copies.iter().map(|(_, new)| Change::insert(new));
            let mut editor = Editor::new(self);
            editor.prepare(OWN, &Vec::from_iter(changes), run).await?;
            for (original, copy) in &copies {
                let change = Change::insert(copy);
                if editor.insert_prepared(copy, run)? {
                    run.pause().await?;
                } else {
                    while let Some((index, other)) = editor.duplicate(OWN, change, run).await? {
                        if !self.remove_if_stale(&mut editor, &other, run).await? {
                            return Err(duplicate_entry(target, index, &copy.row.values, run));
                        }
                    }
                    editor.commit_row(change, false, run).await?;
                }
                if copy.row.key != *original {
                    let [forth, back] = key_records(id, original, &copy.row.key);
                    run.transaction.put(forth, copy.row.key.clone()).map_err(store_error)?;
                    run.transaction.put(back, original.clone()).map_err(store_error)?;
                }
            }
            Ok(())
        })
    }

    /// Removes from this table the copies that the rows with these keys have.
    pub fn remove_copies<'a>(
        &'a self,
        environment: Environment<'a>,
        originals: &'a [Bytes],
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (run, id) = (&mut exec::start(environment, &[], 0), self.table().id);
            let records =
                Vec::from_iter(originals.iter().flat_map(|key| key_records(id, key, key)));
            let records = run.transaction.get_many(&records, View::Newest).await;
            let (records, mut pairs) = (records.map_err(store_error)?, Vec::new());
            for (original, records) in originals.iter().zip(records.as_chunks().0) {
                let original = moved_key(original, id, IndexId::PRIMARY);
                match records {
                    [Some(copy), _] => pairs.push((original, copy.clone())),
                    [None, None] => pairs.push((original.clone(), original)),
                    // The row has no copy, and that of another row has its key.
                    [None, Some(_)] => {}
                }
            }
            let mut editor = Editor::new(self);
            editor
                .prefetch(&Vec::from_iter(pairs.iter().map(|(_, copy)| copy.clone())), run)
                .await?;
            for (original, copy) in &pairs {
                self.remove_copy(&mut editor, original, copy, run).await?;
            }
            Ok(())
        })
    }

    /// Removes a copy if its original has changed since, and returns whether it did.
    async fn remove_if_stale(
        &self,
        editor: &mut Editor<'_>,
        copy: &Bytes,
        run: &mut Run<'_>,
    ) -> Result<bool> {
        let (transaction, id) = (run.transaction, self.table().id);
        let original = transaction.get(&moved_key(copy, id, ORIGINAL_KEYS), View::Newest).await;
        let original = original.map_err(store_error)?.unwrap_or_else(|| copy.clone());
        let noted = transaction.get(&moved_key(&original, id, CHANGE_LOG), View::Newest).await;
        Ok(noted.map_err(store_error)?.is_some()
            && self.remove_copy(editor, &original, copy, run).await?)
    }

    /// Returns whether the copy existed.
    async fn remove_copy(
        &self,
        editor: &mut Editor<'_>,
        original: &Bytes,
        copy: &Bytes,
        run: &mut Run<'_>,
    ) -> Result<bool> {
        let Some(old) = editor.load(OWN, copy, run).await? else { return Ok(false) };
        editor.commit_row(Change { old: Some(&old), new: None }, false, run).await?;
        if copy != original {
            for key in key_records(self.table().id, original, copy) {
                run.transaction.delete(key).map_err(store_error)?;
            }
        }
        Ok(true)
    }
}

/// Where the key of a row's copy is recorded, and where that of a copy's original.
fn key_records(table: TableId, original: &[u8], copy: &[u8]) -> [Bytes; 2] {
    [moved_key(original, table, COPY_KEYS), moved_key(copy, table, ORIGINAL_KEYS)]
}
