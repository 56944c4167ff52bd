//! Finds the version of a key that a snapshot sees in the shards.
//!
//! If the newest version is too new, the right one is the first that was replaced after the
//! snapshot. It was moved aside no later than it was replaced, so the reads need not be atomic.

use crate::client::node::{Client, Pin, snapshot_lost};
use crate::client::tail::Value;
use crate::layout::undo::{Replaced, UndoReader};
use crate::layout::{BUCKET, Field, Undo, Version};
use crate::{KEY_BYTES_MAX, Result, layout, locked};
use bytes::Bytes;
use futures_util::future::try_join_all;
use handle::Pending;
use handle::db::{Database, Range};
use std::sync::Arc;

/// How often a key is read again because the version that was found has been rolled back.
const ROLLBACKS_MET_MAX: usize = 2;
/// How many searches for an older version run at once.
const SEARCHES_AT_ONCE: usize = 16;

/// The newest versions of keys.
pub async fn newest(db: &Database, keys: &[Bytes]) -> Result<Vec<Option<Version>>> {
    // A key that is too long to be written does not exist, and neither does its prefix.
    let data_key = |key: &Bytes| layout::data_key(&key[..key.len().min(KEY_BYTES_MAX + 1)]);
    fetch(db, keys.iter().map(data_key).collect()).await
}

/// The values of keys at a snapshot, given their newest versions.
pub async fn resolve(
    client: &Client,
    keys: &[Bytes],
    mut versions: Vec<Option<Version>>,
    pin: &Pin,
) -> Result<Vec<Value>> {
    let timestamp = pin.snapshot.timestamp;
    if versions.iter().flatten().any(|version| version.timestamp > timestamp) {
        go_back(client, keys, &mut versions, timestamp).await?;
    }
    let value = |Version { timestamp, value, .. }| Value { timestamp, bytes: value };
    Ok(versions.into_iter().map(|version| version.map(value).unwrap_or_default()).collect())
}

fn go_back<'a>(
    client: &'a Client,
    keys: &'a [Bytes],
    versions: &'a mut [Option<Version>],
    timestamp: u64,
) -> Pending<'a, Result<()>> {
    Box::pin(async move {
        let db = &client.db;
        // Most keys were replaced only once, and one request fetches all of those.
        for _ in 0..=ROLLBACKS_MET_MAX {
            let (late, mut rolled_back) = (too_new(versions, timestamp, Undo::Key), Vec::new());
            let undo_keys =
                late.iter().map(|(index, at)| layout::undo_key(&keys[*index], *at)).collect();
            for ((index, _), previous) in late.into_iter().zip(fetch(db, undo_keys).await?) {
                match previous {
                    Some(previous) => versions[index] = Some(previous),
                    None => rolled_back.push(index),
                }
            }
            if rolled_back.is_empty() {
                break;
            }
            let keys = Vec::from_iter(rolled_back.iter().map(|index| keys[*index].clone()));
            for (index, version) in rolled_back.into_iter().zip(newest(db, &keys).await?) {
                versions[index] = version;
            }
        }
        follow_blocks(client, keys, versions, timestamp).await?;
        for late in too_new(versions, timestamp, Undo::Key).chunks(SEARCHES_AT_ONCE) {
            let searches = late.iter().map(|(index, _)| search(db, &keys[*index], timestamp));
            for ((index, _), found) in late.iter().zip(try_join_all(searches).await?) {
                versions[*index] = Some(found);
            }
        }
        // The search has passed all undo keys, and only large transactions can have come before them.
        follow_blocks(client, keys, versions, timestamp).await?;
        if too_new(versions, timestamp, Undo::Key).is_empty() {
            Ok(())
        } else {
            Err(snapshot_lost())
        }
    })
}

/// Replaces the versions of large transactions that are too new.
async fn follow_blocks(
    client: &Client,
    keys: &[Bytes],
    versions: &mut [Option<Version>],
    timestamp: u64,
) -> Result<()> {
    loop {
        let mut late = too_new(versions, timestamp, Undo::Block);
        if late.is_empty() {
            return Ok(());
        }
        late.sort_by_key(|(index, at)| (*at, &keys[*index]));
        for late in late.chunk_by(|one, other| one.1 == other.1) {
            let (mut reader, mut block) = (UndoReader::new(&client.db, late[0].1), Arc::default());
            for &(index, at) in late {
                let key = &keys[index];
                let in_block = |block: &Arc<[Replaced]>| Replaced::find(block, key).cloned();
                let mut found = in_block(&block).or_else(|| locked(&client.tail).undo.get(at, key));
                if found.is_none() {
                    block = reader.block_of(key).await?.ok_or_else(snapshot_lost)?.into();
                    locked(&client.tail).undo.insert(at, Arc::clone(&block));
                    found = in_block(&block);
                }
                versions[index] = Some(Version::decode(found.ok_or_else(snapshot_lost)?)?);
            }
        }
    }
}

/// Forgets the versions of keys that did not exist yet. Returns the index and timestamp of the others
/// that are too new, and whose predecessors lie in this place.
fn too_new(versions: &mut [Option<Version>], timestamp: u64, undo: Undo) -> Vec<(usize, u64)> {
    let mut late = Vec::new();
    for (index, slot) in versions.iter_mut().enumerate() {
        match slot.as_ref().filter(|version| version.timestamp > timestamp) {
            Some(version) if version.undo == undo => late.push((index, version.timestamp)),
            Some(Version { undo: Undo::None, .. }) => *slot = None,
            _ => {}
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

fn fetch(db: &Database, keys: Vec<Bytes>) -> Pending<'_, Result<Vec<Option<Version>>>> {
    Box::pin(async move {
        let stored = layout::read_many(db, &keys).await?.into_iter();
        stored.map(|stored| Ok(stored.map(Version::decode).transpose()?)).collect()
    })
}
