//! Writes, builds and checks FULLTEXT indexes.
//!
//! Postings are not locked before the commit. Their keys contain that of their row, which is.

use bytes::Bytes;
use sql_store::{Direction, View};
use sql_types::Result;

use super::{BATCH_ROWS, StoredRow};
use crate::errors::store_error;
use crate::exec::Run;
use crate::fulltext::{Postings, TextIndex};
use crate::layout::index_range;
use crate::schema::IndexState;

/// Calls `set` for each key that differs between two versions of a row.
pub(super) fn change(
    index: &TextIndex,
    old: Option<&StoredRow>,
    new: Option<&StoredRow>,
    mut set: impl FnMut(&Bytes, Option<Bytes>) -> Result<()>,
) -> Result<()> {
    let new = new.filter(|_| index.state != IndexState::DeleteOnly);
    if let (Some(old), Some(new)) = (old, new)
        && old.key == new.key
        && index.has_same_text(&old.values, &new.values)
    {
        return Ok(());
    }
    let postings = |row: Option<&StoredRow>| {
        row.map_or_else(|| Ok(Postings::default()), |row| index.postings(&row.key, &row.values))
    };
    let (old, new) = (postings(old)?, postings(new)?);
    for key in old.entries.keys().filter(|key| !new.entries.contains_key(*key)) {
        set(key, None)?;
    }
    // While the index is built, the old postings may be missing. The build then finds the new row.
    for (key, value) in new.entries.iter().filter(|(key, it)| old.entries.get(*key) != Some(it)) {
        set(key, Some(value.clone()))?;
    }
    Ok(())
}

/// Adds the postings of locked rows.
pub(super) async fn backfill(
    index: &TextIndex,
    rows: &[StoredRow],
    run: &mut Run<'_>,
) -> Result<()> {
    for row in rows {
        for (key, value) in index.postings(&row.key, &row.values)?.entries {
            run.transaction.put(key, value).map_err(store_error)?;
        }
        run.pause().await?;
    }
    Ok(())
}

/// Compares an index with the rows of the snapshot.
pub(super) struct Audit<'a> {
    index: &'a TextIndex,
    expected: usize,
    missing: usize,
}

impl<'a> Audit<'a> {
    pub fn new(index: &'a TextIndex) -> Audit<'a> {
        Audit { index, expected: 0, missing: 0 }
    }

    pub async fn check(&mut self, rows: &[StoredRow], run: &mut Run<'_>) -> Result<()> {
        let mut pending = Vec::new();
        for (number, row) in (1..).zip(rows) {
            pending.extend(self.index.postings(&row.key, &row.values)?.entries);
            if pending.len() < BATCH_ROWS && number < rows.len() {
                continue;
            }
            for entries in std::mem::take(&mut pending).chunks(4 * BATCH_ROWS) {
                let keys = Vec::from_iter(entries.iter().map(|(key, _)| key.clone()));
                let stored = run.transaction.get_many(&keys, View::Snapshot).await;
                let pairs = entries.iter().zip(stored.map_err(store_error)?);
                self.missing += pairs.filter(|(it, stored)| stored.as_ref() != Some(&it.1)).count();
                self.expected += entries.len();
                run.session.check_cancelled()?;
            }
        }
        Ok(())
    }

    /// Returns the fault, once all rows have been checked.
    pub async fn finish(self, run: &mut Run<'_>) -> Result<Option<String>> {
        let Audit { index: TextIndex { table, id, name, .. }, expected, missing } = self;
        if missing > 0 {
            return Ok(Some(format!("Index '{name}' lacks {missing} entries")));
        }
        let scan =
            run.transaction.scan(index_range(*table, *id), Direction::Forward, View::Snapshot);
        let (mut scan, mut count) = (scan.expecting(BATCH_ROWS), 0);
        while scan.next().await.map_err(store_error)?.is_some() {
            count += 1;
            run.pause().await?;
        }
        let fault = || format!("Index '{name}' has {count} entries, and its rows need {expected}");
        Ok((count != expected).then(fault))
    }
}
