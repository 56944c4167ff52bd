//! Finds the stale and the missing entries of an [outdated](crate::revision) index.
//!
//! Writers add only right entries, so what is right in a snapshot stays right. Only the rows and
//! entries that are wrong in it are locked and read again.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use sql_store::{Direction, Mode, View, Wait};
use sql_types::{Error, Result};

use super::{StoredRow, TableWriter};
use crate::errors::store_error;
use crate::exec::Run;
use crate::layout::index_range;
use crate::schema::IndexId;
use crate::session::Environment;

impl TableWriter {
    /// Looks at up to `limit` entries after the key `after`, and deletes those that no row has.
    /// Returns the key of the last one, or `None` at the end of the index.
    pub fn remove_stale_entries<'a>(
        &'a self,
        environment: Environment<'a>,
        index: IndexId,
        after: Option<&'a [u8]>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async move {
            let run = &mut Run::new(environment, &[], 0);
            let (transaction, mut range) =
                (run.transaction, index_range(self.own().table().id, index));
            if let Some(after) = after {
                range.start = [after, &[0]].concat().into();
            }
            let mut scan =
                transaction.scan(range, Direction::Forward, View::Snapshot).expecting(limit);
            let mut entries = Vec::new();
            while entries.len() < limit
                && let Some(entry) = scan.next().await.map_err(store_error)?
            {
                entries.push(entry);
            }
            let last = entries.last().map(|(key, _)| key.clone());
            let suspects = self.stale_among(index, entries, View::Snapshot, run).await?;
            if suspects.is_empty() {
                return Ok(last);
            }
            // A writer that gives a row one of these keys must lock it too.
            let wait = Wait::For(run.settings.lock_wait);
            transaction.lock(&suspects, Mode::Exclusive, wait).await.map_err(store_error)?;
            let values =
                transaction.get_many(&suspects, View::Newest).await.map_err(store_error)?;
            let entries = suspects.into_iter().zip(values);
            let entries: Vec<_> = entries.filter_map(|(key, value)| Some((key, value?))).collect();
            for key in self.stale_among(index, entries, View::Newest, run).await? {
                transaction.delete(key).map_err(store_error)?;
            }
            Ok(last)
        })
    }

    /// Returns the keys of the entries whose rows are gone or belong under another key.
    async fn stale_among(
        &self,
        index: IndexId,
        entries: Vec<(Bytes, Bytes)>,
        view: View,
        run: &mut Run<'_>,
    ) -> Result<Vec<Bytes>> {
        let (target, index, mut row_keys) = (self.own(), self.position_of(index)?, Vec::new());
        for (_, value) in &entries {
            row_keys.push(target.layout.decode_entry(value)?.0);
        }
        let rows = run.transaction.get_many(&row_keys, view).await.map_err(store_error)?;
        let mut stale = Vec::new();
        for ((key, _), (row_key, data)) in entries.into_iter().zip(row_keys.into_iter().zip(rows)) {
            let row = data.map(|data| target.decode(row_key, &data, run)).transpose()?;
            if target.entries(index, row.as_slice(), run)?.iter().all(|entry| entry.key != key) {
                stale.push(key);
            }
        }
        Ok(stale)
    }

    /// Locks those of the snapshot's `rows` that lack their entry, and returns their newest
    /// versions for [`TableWriter::backfill`].
    pub fn lock_unindexed<'a>(
        &'a self,
        environment: Environment<'a>,
        index: IndexId,
        rows: &'a [StoredRow],
    ) -> BoxFuture<'a, Result<Vec<StoredRow>>> {
        Box::pin(async move {
            let (run, target) = (&mut Run::new(environment, &[], 0), self.own());
            let (transaction, index) = (run.transaction, self.position_of(index)?);
            let (mut keys, mut values) = (Vec::new(), Vec::new());
            for entry in target.entries(index, rows, run)? {
                keys.push(entry.key);
                values.push(Some(entry.value));
            }
            let stored = transaction.get_many(&keys, View::Snapshot).await.map_err(store_error)?;
            let wrong = (0..rows.len()).filter(|&at| stored[at] != values[at]);
            let keys: Vec<Bytes> = wrong.map(|at| rows[at].key.clone()).collect();
            if keys.is_empty() {
                return Ok(Vec::new());
            }
            let wait = Wait::For(run.settings.lock_wait);
            transaction.lock(&keys, Mode::Shared, wait).await.map_err(store_error)?;
            let newest = transaction.get_many(&keys, View::Newest).await.map_err(store_error)?;
            let existing =
                keys.into_iter().zip(newest).filter_map(|(key, data)| Some((key, data?)));
            existing.map(|(key, data)| target.decode(key, &data, run)).collect()
        })
    }

    fn position_of(&self, index: IndexId) -> Result<usize> {
        let position = self.own().layout.indexes.iter().position(|known| known.id == index);
        position.ok_or_else(|| Error::internal("the index to repair is not in its table"))
    }
}
