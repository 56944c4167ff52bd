//! Takes over the [slots](crate::layout::slots) of earlier managers.
//!
//! Writing every slot again fences the batches that are still under way. The same write advances
//! the head over those that are committed. Those that 0.2 left behind a gap are rolled back.

use crate::layout::positions::Positions;
use crate::layout::slots::{self, Recovered, Slot, Traces};
use crate::layout::{self, BUCKET, Field, HEAD, Head, TENURE, Tenure};
use crate::manager::core::{Redo, RedoLog};
use crate::manager::tenure::replaced;
use crate::{Error, Result};
use bytes::Bytes;
use futures_util::future::try_join_all;
use handle::db::{Database, Range, Transaction, Version};

/// How many redo records are read at once.
const PAGE_RECORDS: usize = 256;
/// Reads wait for each other. With all slots at once, the last would always time out on a slow network.
const SLOTS_AT_ONCE: usize = 8;

/// Returns the head after all committed batches. Call it after raising the epoch.
pub async fn recover(db: &Database, epoch: u64) -> Result<Head> {
    let (head, abandoned) = db.transact(|txn| fence_all(txn, epoch)).await?;
    for Slot { timestamp, .. } in abandoned {
        db.transact(|txn| roll_back(db, txn, epoch, timestamp)).await?;
    }
    Ok(head)
}

/// The versions of the slots' keys. They are read together with the epoch, since one that a
/// successor has left would not be fenced.
pub async fn versions(db: &Database, epoch: u64) -> Result<Vec<Version>> {
    let mut found = db.get_many(&BUCKET, slots::keys().chain([TENURE.into()])).await?;
    check_epoch(found.pop().flatten().map(|it| it.value), epoch)?;
    found.into_iter().map(|slot| slot.map(|it| it.version).ok_or_else(|| missing("slot"))).collect()
}

/// Reads the redo records. The slots must be fenced. Records and positions lie beyond what is
/// published only if the head or a slot was recovered from an older replica, and are given up.
pub async fn redo_log(db: &Database, published: u64, applied: &Positions) -> Result<RedoLog> {
    let (applied, mut records) = (applied.at_most(published), Vec::new());
    for some in Vec::from_iter(slots::redo_ranges()).chunks(SLOTS_AT_ONCE) {
        let reads = some.iter().cloned().map(|(start, end)| read_slot(db, start, end, &applied));
        records.extend(try_join_all(reads).await?.concat());
    }
    records.sort_unstable_by_key(|(timestamp, _)| *timestamp);
    for (timestamp, _) in records.split_off(records.partition_point(|it| it.0 <= published)) {
        db.delete(&BUCKET, slots::redo_key(timestamp)).await?;
    }
    Ok(RedoLog::recovered(published, applied, records))
}

/// The timestamps of a slot's records, each with the rows that the shards may not have.
async fn read_slot(
    db: &Database,
    start: Bytes,
    end: Bytes,
    applied: &Positions,
) -> Result<Vec<(u64, Option<Redo>)>> {
    let (mut range, mut records) = (Range::between(start, end).limit(PAGE_RECORDS), Vec::new());
    loop {
        let page = db.range(&BUCKET, &range).await?;
        let is_last = page.len() < PAGE_RECORDS;
        for (key, rows) in page {
            let timestamp = slots::redo_timestamp(&key)?;
            records.push((timestamp, Redo::unapplied(timestamp, rows, applied)?));
            range = range.after(key);
        }
        if is_last {
            return Ok(records);
        }
    }
}

async fn fence_all(txn: Transaction, epoch: u64) -> Result<(Head, Vec<Slot>)> {
    let mut found = txn.get_many(&BUCKET, slots::keys().chain([HEAD.into()]).collect()).await?;
    let head = found.pop().flatten().map(Head::decode).transpose()?;
    let mut head = head.filter(|head| head.epoch == epoch).ok_or_else(replaced)?;
    let mut stored = Vec::new();
    for (key, slot) in slots::keys().zip(found) {
        let slot = slot.ok_or_else(|| missing("slot"))?;
        txn.set(&BUCKET, key, &slot);
        stored.push(Slot::decode(slot)?);
    }
    let Recovered { batch, abandoned } = slots::recover(&mut head, stored);
    batch.write_into(&txn);
    txn.set(&BUCKET, HEAD, head.encode());
    Ok((head, abandoned))
}

/// Nobody else has written its rows, because its locks were never released.
async fn roll_back(db: &Database, txn: Transaction, epoch: u64, timestamp: u64) -> Result<()> {
    let keys = vec![TENURE.into(), slots::traces_key(timestamp), slots::key(timestamp)];
    let mut found = txn.get_many(&BUCKET, keys).await?.into_iter();
    check_epoch(found.next().flatten(), epoch)?;
    // A fenced batch has none.
    let traces = found.next().flatten().map(Traces::decode).transpose()?.unwrap_or_default();
    let undo_keys = traces.replaced.iter().map(|(key, _)| layout::undo_key(key, timestamp));
    let undo_keys = Vec::from_iter(undo_keys);
    let previous = layout::read_many(db, &undo_keys).await?;
    for ((key, _), version) in traces.replaced.iter().zip(previous) {
        txn.set(
            &BUCKET,
            layout::data_key(key),
            version.ok_or_else(|| missing("replaced version"))?,
        );
    }
    undo_keys.iter().chain(&traces.created).for_each(|key| txn.delete(&BUCKET, key));
    txn.delete(&BUCKET, slots::traces_key(timestamp));
    txn.set(&BUCKET, slots::key(timestamp), Slot::default().encode());
    Ok(())
}

fn check_epoch(tenure: Option<Bytes>, epoch: u64) -> Result<()> {
    let tenure = tenure.map(Tenure::decode).transpose()?;
    tenure.filter(|tenure| tenure.epoch == epoch).map(drop).ok_or_else(replaced)
}

fn missing(what: &str) -> Error {
    Error::Internal(format!("a {what} is missing from the bucket `_sql`"))
}
