//! What a restore must know to replace the rows of a store that has only been read.
//!
//! Such a store may have a manager, and the nodes may have cached that keys do not exist. The
//! restore therefore gives the head a new epoch, which replaces the manager, and a timestamp that
//! no node has seen, which empties the caches.

use crate::Options;
use crate::layout::{
    self, BATCHES, Decoded, FEED_START, Field, HEAD, Head, TENURE, Tenure, Version,
};
use base::codec::DecodeError;
use bytes::Bytes;
use kit::backup::{Row, Snapshot};
use kit::cli::report::{Exit, Failed};
use kit::restore::Fence;

pub use crate::layout::BUCKET;

/// Replaces the manager.
pub const FENCE: Fence = Fence {
    keys: &[HEAD, TENURE],
    raise,
    takes: Options::LEASE.saturating_add(Options::LEASE.checked_div(10).unwrap()),
};

/// Whether a row of [`BUCKET`] may exist although the only commit so far has written the key `own`.
pub fn is_bookkeeping(row: &[u8], own: &[u8]) -> bool {
    [HEAD, TENURE, FEED_START].iter().any(|key| key.as_bytes() == row)
        || row == layout::data_key(own)
        || row.starts_with(&layout::numbered(BATCHES, &[1]))
}

/// Returns the row of the key `own` with a new value, if the backup's bookkeeping has that key.
/// `change` gets the old value and the last sequence number of the backup's feed.
pub fn rewrite(
    backup: &[Row],
    own: &[u8],
    change: fn(&[u8], u64) -> Option<Bytes>,
) -> Decoded<Option<Row>> {
    let key = layout::data_key(own);
    let Some(row) = backup.iter().find(|row| row.0 == key) else { return Ok(None) };
    let head: Head = find(backup, HEAD)?.unwrap_or_default();
    let last = head.pending.map_or(head.applied, |pending| pending.target).feed_sequence;
    let version = Version::decode(row.1.clone())?;
    let value = version.value.as_ref().and_then(|value| change(value, last));
    let value = Some(value.ok_or(DecodeError::Invalid("value"))?);
    Ok(Some((key, Version { value, ..version }.encode())))
}

/// Moves the offset of the feed's next entry forward, in the rows that [`FENCE`] has computed.
pub fn skip_feed(rows: &mut [Row], skip: fn(u64) -> u64) -> Decoded<()> {
    for row in rows.iter_mut().filter(|row| row.0 == HEAD) {
        let mut head = Head::decode(row.1.clone())?;
        let end = head.pending.as_mut().map_or(&mut head.applied, |pending| &mut pending.target);
        end.feed_bytes = skip(end.feed_bytes);
        row.1 = head.encode();
    }
    Ok(())
}

/// The newest timestamp that has been published in a backup's snapshot.
pub fn published(snapshot: &mut dyn Snapshot) -> Result<u64, Failed> {
    let head = find::<Head>(&snapshot.scan(&BUCKET, HEAD.as_bytes(), 1)?, HEAD);
    let head = head.map_err(|why| Failed::new(Exit::No, format!("SQL's head record: {why}")))?;
    Ok(head.unwrap_or_default().applied.timestamp)
}

fn raise(cluster: &[Row], backup: &[Row]) -> Decoded<Vec<Row>> {
    let own: Head = find(cluster, HEAD)?.unwrap_or_default();
    let mut head = find(backup, HEAD)?.unwrap_or_else(|| own.clone());
    // A large transaction advances the timestamp before the next manager serves.
    if !backup.is_empty() && head.pending.is_none() && head.reserved.is_empty() {
        head.applied.timestamp = head.applied.timestamp.max(own.applied.timestamp + 1);
    }
    head.epoch = head.epoch.max(own.epoch) + 1;
    let tenure: Tenure = find(backup, TENURE)?.or(find(cluster, TENURE)?).unwrap_or_default();
    let tenure = Tenure { epoch: head.epoch, ..tenure };
    Ok(vec![(HEAD.into(), head.encode()), (TENURE.into(), tenure.encode())])
}

fn find<T: Field>(rows: &[Row], key: &str) -> Decoded<Option<T>> {
    rows.iter().find(|row| row.0 == key).map(|row| T::decode(row.1.clone())).transpose()
}
