//! Finds the stale and the missing entries of an [outdated](crate::revision) index.
//!
//! Writers add only right entries, so what is right in a snapshot stays right. Only the rows and
//! entries that are wrong in it are locked and read again.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use sql_store::{Mode, View, Wait};
use sql_types::Result;

use super::{StoredRow, TableWriter};
use crate::errors::store_error;
use crate::exec::reads::{Entries, newest};
use crate::exec::{self, Run};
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
            let run = &mut exec::start(environment, &[], 0);
            let entries = self.entries_after(index, after, limit, run).await?;
            let last = entries.last().map(|(key, _)| key.clone());
            let suspects = self.stale_among(index, entries, View::Snapshot, run).await?;
            if suspects.is_empty() {
                return Ok(last);
            }
            // A writer that gives a row one of these keys must lock it too.
            let (transaction, wait) = (run.transaction, Wait::For(run.settings.lock_wait));
            transaction.lock(&suspects, Mode::Exclusive, wait).await.map_err(store_error)?;
            let entries = newest(transaction, suspects).await?;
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
        entries: Entries,
        view: View,
        run: &mut Run<'_>,
    ) -> Result<Vec<Bytes>> {
        let (target, index, mut stale) = (self.own(), self.position_of(index)?, Vec::new());
        let rows = self.rows_of(&entries, view, run).await?;
        for ((key, _), row) in entries.into_iter().zip(rows) {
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
            let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
            let keys = self.unindexed(self.position_of(index)?, rows, run).await?;
            if keys.is_empty() {
                return Ok(Vec::new());
            }
            let (transaction, wait) = (run.transaction, Wait::For(run.settings.lock_wait));
            transaction.lock(&keys, Mode::Shared, wait).await.map_err(store_error)?;
            let existing = newest(transaction, keys).await?;
            existing.into_iter().map(|(key, data)| target.decode(key, &data, run)).collect()
        })
    }
}
