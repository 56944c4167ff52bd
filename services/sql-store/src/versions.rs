//! Finds the version of a key that a snapshot sees.
//!
//! If the newest version is too new, the right one is the first that was replaced after the
//! snapshot. It was moved aside in the same write that replaced it, so the reads need not be atomic.

use crate::client::{Client, Pin, snapshot_lost};
use crate::layout::{self, BUCKET, Field, RESERVED_STRIDE, Version};
use crate::{KEY_BYTES_MAX, Result};
use bytes::Bytes;
use futures_util::future::try_join_all;
use handle::db::{Database, Error, Range};

/// The most keys in one request.
const KEYS_IN_READ: usize = 1_000;
/// How many searches for an older version run at once.
const SEARCHES_AT_ONCE: usize = 16;

/// The newest versions of keys.
pub async fn newest(db: &Database, keys: &[Bytes]) -> Result<Vec<Option<Version>>> {
    // A key that is too long to be written does not exist, and neither does its prefix.
    let data_key = |key: &Bytes| layout::data_key(&key[..key.len().min(KEY_BYTES_MAX + 1)]);
    fetch(db, keys.iter().map(data_key).collect()).await
}

/// Replaces the provisional versions of large transactions by the versions before them. Only a read
/// without a lock meets any.
pub async fn hide_provisional(
    client: &Client,
    keys: &[Bytes],
    versions: &mut [Option<Version>],
) -> Result<()> {
    let may_be_provisional = |it: &Version| {
        it.timestamp.is_multiple_of(RESERVED_STRIDE) && it.timestamp > client.applied()
    };
    if !versions.iter().flatten().any(may_be_provisional) {
        return Ok(());
    }
    client.note_applied(Box::pin(client.snapshots.take()).await?.snapshot.timestamp);
    let (mut indexes, mut undo_keys) = (Vec::new(), Vec::new());
    for (index, slot) in versions.iter_mut().enumerate() {
        if let Some(version) = slot.take_if(|it| may_be_provisional(it))
            && version.has_previous
        {
            indexes.push(index);
            undo_keys.push(layout::undo_key(&keys[index], version.timestamp));
        }
    }
    for (index, previous) in indexes.into_iter().zip(Box::pin(fetch(&client.db, undo_keys)).await?)
    {
        versions[index] = Some(previous.ok_or_else(snapshot_lost)?);
    }
    Ok(())
}

/// The values of keys at a snapshot, or their newest values, given their newest versions.
pub async fn resolve(
    db: &Database,
    keys: &[Bytes],
    mut versions: Vec<Option<Version>>,
    at: Option<&Pin>,
) -> Result<Vec<Option<Bytes>>> {
    if let Some(pin) = at {
        let timestamp = pin.snapshot.timestamp;
        if versions.iter().flatten().any(|version| version.timestamp > timestamp) {
            Box::pin(go_back(db, keys, &mut versions, timestamp)).await?;
        }
        pin.check().await?;
    }
    Ok(versions.into_iter().map(|version| version?.value).collect())
}

async fn go_back(
    db: &Database,
    keys: &[Bytes],
    versions: &mut [Option<Version>],
    timestamp: u64,
) -> Result<()> {
    // Most keys were replaced only once, and one request fetches all of those.
    let late = too_new(versions, timestamp);
    let undo_keys = late.iter().map(|(index, at)| layout::undo_key(&keys[*index], *at)).collect();
    for ((index, _), previous) in late.iter().zip(fetch(db, undo_keys).await?) {
        versions[*index] = Some(previous.ok_or_else(snapshot_lost)?);
    }
    for late in too_new(versions, timestamp).chunks(SEARCHES_AT_ONCE) {
        let searches = late.iter().map(|(index, _)| search(db, &keys[*index], timestamp));
        for ((index, _), found) in late.iter().zip(try_join_all(searches).await?) {
            versions[*index] = Some(found);
        }
    }
    if too_new(versions, timestamp).is_empty() { Ok(()) } else { Err(snapshot_lost()) }
}

/// Forgets the versions of keys that did not exist yet, and returns the index and timestamp of the
/// others that are too new.
fn too_new(versions: &mut [Option<Version>], timestamp: u64) -> Vec<(usize, u64)> {
    let mut late = Vec::new();
    for (index, slot) in versions.iter_mut().enumerate() {
        match slot.as_ref().filter(|version| version.timestamp > timestamp) {
            Some(version) if version.has_previous => late.push((index, version.timestamp)),
            Some(_) => *slot = None,
            None => {}
        }
    }
    late
}

async fn search(db: &Database, key: &[u8], timestamp: u64) -> Result<Version> {
    let later =
        Range::between(layout::undo_key(key, timestamp + 1), layout::undo_key(key, u64::MAX));
    let (_, first) = db.range(&BUCKET, &later.limit(1)).await?.pop().ok_or_else(snapshot_lost)?;
    Ok(Version::decode(first)?)
}

async fn fetch(db: &Database, keys: Vec<Bytes>) -> Result<Vec<Option<Version>>> {
    let (mut versions, mut count) = (Vec::with_capacity(keys.len()), KEYS_IN_READ);
    while versions.len() < keys.len() {
        let piece = &keys[versions.len()..keys.len().min(versions.len() + count)];
        match db.get_many(&BUCKET, piece.iter().cloned()).await {
            // The values are too large for one reply.
            Err(Error::Refused(_)) if piece.len() > 1 => count = piece.len() / 2,
            found => {
                for stored in found? {
                    versions.push(stored.map(|it| Version::decode(it.value)).transpose()?);
                }
            }
        }
    }
    Ok(versions)
}
