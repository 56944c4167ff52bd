//! What a restore must know to replace the rows of a store that has only been read.
//!
//! Such a store may have a manager, and the nodes may have cached that keys do not exist. The
//! restore therefore gives the head a new epoch, which replaces the manager, and a timestamp that
//! no node has seen, which empties the caches. It also advances the head over the batches that are
//! committed in the backup's slots, so that the restored feed ends at a known place.

use crate::Options;
use crate::layout::slots::{self, Recovered, SLOTS, Slot};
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
        || slots::is_key(row)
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
    let mut head: Head = find(backup, HEAD)?.unwrap_or_default();
    recover(&mut head, backup)?;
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
    let unreadable = |why| Failed::new(Exit::No, format!("SQL's head record: {why}"));
    let head = find::<Head>(&snapshot.scan(&BUCKET, HEAD.as_bytes(), 1)?, HEAD);
    let Head { applied, issued, .. } = head.map_err(unreadable)?.unwrap_or_default();
    let mut last = applied.timestamp;
    while issued.is_some()
        && let Some((_, slot)) = snapshot.scan(&BUCKET, &slots::key(last + 1), 1)?.pop()
        && Slot::decode(slot).map_err(unreadable)?.timestamp == last + 1
    {
        last += 1;
    }
    Ok(last)
}

fn raise(cluster: &[Row], backup: &[Row]) -> Decoded<Vec<Row>> {
    let own: Head = find(cluster, HEAD)?.unwrap_or_default();
    let saved = find(backup, HEAD)?;
    let mut head = saved.clone().unwrap_or_else(|| own.clone());
    let Recovered { batch, abandoned } =
        if saved.is_some() { recover(&mut head, backup)? } else { Recovered::default() };
    // A large transaction advances the timestamp before the next manager serves, and batches must
    // stay behind their gap until it has rolled them back.
    let is_finished = head.pending.is_none() && head.reserved.is_empty() && abandoned.is_empty();
    if !backup.is_empty() && is_finished {
        head.applied.timestamp = head.applied.timestamp.max(own.applied.timestamp + SLOTS + 1);
    }
    head.epoch = head.epoch.max(own.epoch) + 1;
    let tenure: Tenure = find(backup, TENURE)?.or(find(cluster, TENURE)?).unwrap_or_default();
    let tenure = Tenure { epoch: head.epoch, ..tenure };
    let records = batch.writes.into_iter().filter_map(|(key, value)| Some((key, value?)));
    Ok([(HEAD.into(), head.encode()), (TENURE.into(), tenure.encode())]
        .into_iter()
        .chain(records)
        .collect())
}

fn recover(head: &mut Head, backup: &[Row]) -> Decoded<Recovered> {
    let stored = backup.iter().filter(|row| slots::is_key(&row.0));
    let stored = stored.map(|row| Slot::decode(row.1.clone())).collect::<Decoded<_>>()?;
    Ok(slots::recover(head, stored))
}

fn find<T: Field>(rows: &[Row], key: &str) -> Decoded<Option<T>> {
    rows.iter().find(|row| row.0 == key).map(|row| T::decode(row.1.clone())).transpose()
}
