//! Offsets that a transaction will commit.
//!
//! They wait in a row of their own. The database transaction that decides the Kafka transaction
//! also commits or drops them, so there is no state in memory that a failover could replay
//! differently.

use crate::stored::{self, KAFKA};
use crate::wire::Code;
use crate::wire::codec::message;
use handle::db::log::LogId;
use handle::db::{Database, Range, Transaction};
use std::collections::BTreeSet;
use topics::{Groups, Offset, Offsets};

message! {
    StagedOffset { topic: u128, index: i32, offset: i64, metadata: String }
}

/// Adds offsets to those that a producer has staged for a group.
pub async fn add(
    txn: &Transaction,
    group: &str,
    producer: i64,
    offsets: &Offsets,
) -> Result<(), Code> {
    let key = key(group, producer);
    let mut all = decode(txn.get(&KAFKA, &key).await?, 0)?;
    all.extend(offsets.clone());
    let staged = |(log, Offset { offset, metadata, .. }): (LogId, Offset)| StagedOffset {
        topic: log.set,
        index: log.partition as i32,
        offset,
        metadata,
    };
    txn.set(&KAFKA, key, stored::encode(Vec::from_iter(all.into_iter().map(staged))));
    Ok(())
}

/// Commits or drops what a producer has staged for a group.
pub async fn resolve(
    txn: &Transaction,
    group: &str,
    producer: i64,
    commit_at_ms: Option<u64>,
) -> Result<(), Code> {
    let key = key(group, producer);
    if let Some(now_ms) = commit_at_ms {
        let offsets = decode(txn.get(&KAFKA, &key).await?, now_ms)?;
        if !offsets.is_empty() {
            Groups::commit_in(txn, group, &offsets).await?;
        }
    }
    txn.delete(&KAFKA, key);
    Ok(())
}

/// The partitions for which any producer has staged an offset of this group.
pub async fn partitions(db: &Database, group: &str) -> Result<BTreeSet<LogId>, Code> {
    let mut logs = BTreeSet::new();
    for (_, row) in db.range(&KAFKA, &Range::prefix(prefix(group))).await? {
        logs.extend(decode(Some(row), 0)?.into_keys());
    }
    Ok(logs)
}

fn decode(row: Option<bytes::Bytes>, committed_ms: u64) -> Result<Offsets, Code> {
    let staged: Vec<StagedOffset> = row.map(stored::decode).transpose()?.unwrap_or_default();
    let offset = |StagedOffset { topic, index, offset, metadata }| {
        (LogId { set: topic, partition: index as u32 }, Offset { offset, metadata, committed_ms })
    };
    Ok(staged.into_iter().map(offset).collect())
}

fn prefix(group: &str) -> Vec<u8> {
    [b"staged/", &(group.len() as u16).to_be_bytes()[..], group.as_bytes()].concat()
}

fn key(group: &str, producer: i64) -> Vec<u8> {
    [prefix(group), producer.to_be_bytes().into()].concat()
}
