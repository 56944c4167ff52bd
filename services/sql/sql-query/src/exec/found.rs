//! A row or an index entry that a scan has found.

use bytes::Bytes;
use sql_store::{Transaction, View};
use sql_types::{Result, Value};

use super::run::Run;
use crate::errors::store_error;
use crate::ir::Scan;
use crate::layout::PRIMARY;

#[derive(Clone)]
pub(super) struct Found {
    pub key: Bytes,
    /// The stored row, or the columns in its index entry.
    pub data: Bytes,
    /// The secondary index and the key under which it was found.
    pub entry: Option<(usize, Bytes)>,
    /// Whether `data` is the stored row.
    pub whole: bool,
}

impl Found {
    /// Makes a row of a key and a value of an index.
    pub fn new(scan: &Scan, index: usize, key: Bytes, data: Bytes) -> Result<Found> {
        if index == PRIMARY {
            return Ok(Found { key, data, entry: None, whole: true });
        }
        let (row_key, data) = scan.layout.decode_entry(&data)?;
        Ok(Found { key: row_key, data, entry: Some((index, key)), whole: false })
    }

    /// Returns the key under which it was found.
    pub fn position(&self) -> &Bytes {
        self.entry.as_ref().map_or(&self.key, |(_, key)| key)
    }

    /// Reads a locked row again. Returns false if it is gone.
    pub async fn reload(&mut self, transaction: &Transaction) -> Result<bool> {
        let stored = transaction.get_many(std::slice::from_ref(&self.key), View::Newest).await;
        let Some(data) = stored.map_err(store_error)?.pop().flatten() else { return Ok(false) };
        self.data = data;
        Ok(true)
    }

    /// Puts it into the slots.
    pub fn load(&self, scan: &Scan, run: &mut Run<'_>) -> Result<()> {
        let Scan { first, decoder, computed, layout, .. } = scan;
        let columns = *first..first + layout.table.columns.len();
        decoder.decode(&self.data, &mut run.slots[columns.clone()])?;
        if self.whole && !computed.is_empty() {
            let mut values = run.slots[columns.clone()].to_vec();
            run.regenerate(&mut values, computed)?;
            run.fill(*first, values);
        }
        if scan.lock.is_some() {
            run.slots[columns.end] = Value::Binary(self.key.clone());
        }
        Ok(())
    }

    /// Returns false if the row is known to fail the scan's filter, and so needs no lock.
    pub async fn may_match(&self, scan: &Scan, run: &mut Run<'_>) -> Result<bool> {
        let filter = scan.filter.as_ref().filter(|filter| self.whole && !filter.volatile);
        let Some(filter) = filter else { return Ok(true) };
        self.load(scan, run)?;
        run.pause().await?;
        let holds = run.holds(filter).await?;
        run.rows_examined += u64::from(!holds);
        Ok(holds)
    }
}

/// Gives each row its stored value, and drops those that have none.
pub(super) fn with_rows(
    rows: Vec<Found>,
    stored: Vec<Option<Bytes>>,
) -> impl Iterator<Item = Found> {
    rows.into_iter()
        .zip(stored)
        .filter_map(|(row, data)| Some(Found { data: data?, whole: true, ..row }))
}
