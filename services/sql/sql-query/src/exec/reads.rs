//! Reads of the store that several parts of the engine make.

use bytes::Bytes;
use sql_store::{Transaction, View};
use sql_types::Result;

use crate::errors::store_error;

/// Keys with their values.
pub(crate) type Entries = Vec<(Bytes, Bytes)>;

/// Reads up to `limit` keys with their values.
pub(crate) async fn take(scan: &mut sql_store::Scan, limit: usize) -> Result<Entries> {
    let mut page = Vec::new();
    while page.len() < limit
        && let Some(entry) = scan.next().await.map_err(store_error)?
    {
        page.push(entry);
    }
    Ok(page)
}

/// Reads the newest values of those keys that exist.
pub(crate) async fn newest(transaction: &Transaction, keys: Vec<Bytes>) -> Result<Entries> {
    let values = transaction.get_many(&keys, View::Newest).await.map_err(store_error)?;
    Ok(found_points(keys, values))
}

/// Takes a value for each key, and drops the keys that have none.
pub(super) fn found_points(
    keys: Vec<Bytes>,
    values: impl IntoIterator<Item = Option<Bytes>>,
) -> Entries {
    keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))).collect()
}
