//! Deletes what deleted topics have left behind: held messages, queues, offsets and checkpoints.
//!
//! The janitor does this some minutes after a deletion. A restore that brings a topic back has it
//! done first. It would otherwise take those rows for newer state, and skip its own.

#[cfg(test)]
mod tests;

use crate::catalog::late;
use crate::catalog::tombstone::Tombstone;
use crate::compaction::CHECKPOINTS;
use crate::{Groups, Result, Topics, held, queue};
use handle::db::Transaction;
use std::collections::BTreeMap;
use std::time::Duration;

/// By this time after a topic's deletion, no node is still creating its logs.
const DELETION_SETTLES_MS: u64 = 120_000;
/// For how long the janitor leaves a purge to the restore that has begun it.
pub const RESERVED: Duration = Duration::from_secs(3_600);
/// The most topics in one request of a restore.
pub const IDS_MAX: usize = 10_000;
/// Requests that were under way have ended or timed out after this time.
const REQUESTS_END: Duration = Duration::from_secs(12);

/// Purges the topics that were deleted long enough ago.
pub async fn settled(topics: &Topics) -> Result<()> {
    let settled_ms = topics.now_ms().await?.saturating_sub(DELETION_SETTLES_MS);
    let deleted = Tombstone::before(topics.database(), settled_ms).await?;
    if deleted.is_empty() { Ok(()) } else { all(topics, &deleted).await }
}

/// Purges those of these topics that do not exist, and returns their number. No other purge of them
/// goes on afterwards, and no earlier request deletes any topic.
pub async fn before_restore(topics: &Topics, ids: &[u128]) -> Result<usize> {
    let (db, mut deleted) = (topics.database(), Vec::new());
    let note = |txn: Transaction| async move {
        late::note_restore(&txn, topics.now_ms().await?);
        Result::Ok(())
    };
    db.transact(note).await?;
    let until_ms = topics.now_ms().await? + RESERVED.as_millis() as u64;
    for id in ids {
        deleted.extend(Tombstone::renew(db, *id, until_ms).await?);
    }
    if !deleted.is_empty() {
        db.sleep(REQUESTS_END).await;
        held::purge::timers(db, &deleted).await?;
        all(topics, &deleted).await?;
    }
    Ok(deleted.len())
}

async fn all(topics: &Topics, deleted: &[Tombstone]) -> Result<()> {
    let by_id = BTreeMap::from_iter(deleted.iter().map(|it| (it.topic, it)));
    for (group, _) in topics.groups().list().await? {
        let logs = Vec::from_iter(topics.groups().offsets(&group).await?.into_keys());
        for logs in Vec::from_iter(logs.chunk_by(|a, b| a.set == b.set)) {
            if let Some(tombstone) = by_id.get(&logs[0].set) {
                tombstone.commit(&|txn| Groups::forget_in(txn, &group, logs)).await?;
            }
        }
    }
    for tombstone in deleted {
        held::purge::messages(tombstone).await?;
        for bucket in [CHECKPOINTS, queue::BUCKET] {
            tombstone.delete_rows(&bucket, &tombstone.topic.to_be_bytes()).await?;
        }
        tombstone.finish().await?;
    }
    Ok(())
}
