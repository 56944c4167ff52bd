//! Offsets that a transaction will commit.
//!
//! They wait in a row of their own. The database transaction that decides the Kafka transaction
//! also commits or drops them, so there is no state in memory that a failover could replay
//! differently. [`Groups`] keeps the order between them and other writes of the same offsets.

use crate::stored::{self, KAFKA};
use crate::wire::Code;
use crate::wire::codec::message;
use handle::db::log::LogId;
use handle::db::{Database, Range, Transaction};
use std::collections::BTreeSet;
use topics::{Groups, Offset, Offsets};

message! {
    /// A row. One that an earlier version has stored has only the first field, and no order.
    Staged { offsets: Vec<StagedOffset>, leader_epochs: Vec<i32> }
    StagedOffset { topic: u128, index: i32, offset: i64, metadata: String }
}

/// Adds offsets to those that a producer has staged for a group.
pub async fn add(
    txn: &Transaction,
    group: &str,
    producer: i64,
    offsets: &Offsets,
) -> Result<(), Code> {
    let mut all = read(txn, group, producer, 0).await?;
    all.extend(offsets.clone());
    Groups::stage_in(txn, group, producer, offsets).await?;
    txn.set(&KAFKA, key(group, producer), stored::encode(Staged::new(all)));
    Ok(())
}

/// Commits or drops what a producer has staged for a group.
pub async fn resolve(
    txn: &Transaction,
    group: &str,
    producer: i64,
    commit_at_ms: Option<u64>,
) -> Result<(), Code> {
    let offsets = read(txn, group, producer, commit_at_ms.unwrap_or(0)).await?;
    Groups::resolve_in(txn, group, producer, &offsets, commit_at_ms.is_some()).await?;
    txn.delete(&KAFKA, key(group, producer));
    Ok(())
}

/// The partitions for which any producer has staged an offset of this group.
pub async fn partitions(db: &Database, group: &str) -> Result<BTreeSet<LogId>, Code> {
    let mut logs = BTreeSet::new();
    for (_, row) in db.range(&KAFKA, &Range::prefix(prefix(group))).await? {
        logs.extend(stored::decode::<Vec<StagedOffset>>(row)?.iter().map(StagedOffset::log));
    }
    Ok(logs)
}

/// A producer's staged offsets. Those that an earlier version has staged count as written now.
async fn read(
    txn: &Transaction,
    group: &str,
    producer: i64,
    committed_ms: u64,
) -> Result<Offsets, Code> {
    let Some(row) = txn.get(&KAFKA, key(group, producer)).await? else { return Ok(Offsets::new()) };
    if let Ok(staged) = stored::decode::<Staged>(row.clone()) {
        return Ok(staged.into_offsets(committed_ms));
    }
    let offsets = Staged { offsets: stored::decode(row)?, leader_epochs: Vec::new() };
    let offsets = offsets.into_offsets(committed_ms);
    Groups::stage_in(txn, group, producer, &offsets).await?;
    Ok(offsets)
}

impl Staged {
    fn new(offsets: Offsets) -> Staged {
        let split = |(log, Offset { offset, metadata, leader_epoch, .. }): (LogId, Offset)| {
            let (topic, index) = (log.set, log.partition as i32);
            (StagedOffset { topic, index, offset, metadata }, leader_epoch.unwrap_or(-1))
        };
        let (offsets, leader_epochs) = offsets.into_iter().map(split).unzip();
        Staged { offsets, leader_epochs }
    }

    fn into_offsets(self, committed_ms: u64) -> Offsets {
        let mut epochs = self.leader_epochs.into_iter();
        let join = |staged: StagedOffset| {
            let (log, StagedOffset { offset, metadata, .. }) = (staged.log(), staged);
            let leader_epoch = epochs.next().filter(|epoch| *epoch >= 0);
            (log, Offset { offset, metadata, committed_ms, leader_epoch })
        };
        self.offsets.into_iter().map(join).collect()
    }
}

impl StagedOffset {
    fn log(&self) -> LogId {
        LogId { set: self.topic, partition: self.index as u32 }
    }
}

fn prefix(group: &str) -> Vec<u8> {
    [b"staged/", &(group.len() as u16).to_be_bytes()[..], group.as_bytes()].concat()
}

fn key(group: &str, producer: i64) -> Vec<u8> {
    [prefix(group), producer.to_be_bytes().into()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_offset_that_an_earlier_version_has_staged_is_committed() {
        let (db, staged) =
            (kit::testing::database(), StagedOffset { offset: 7, ..Default::default() });
        db.set(&KAFKA, key("g", 1), stored::encode(vec![staged.clone()])).await.unwrap();
        db.transact(|txn| async move { resolve(&txn, "g", 1, Some(5)).await }).await.unwrap();
        let offsets = topics::Topics::new(&db).groups().offsets("g").await.unwrap();
        assert_eq!(offsets[&staged.log()].offset, 7);
    }
}
