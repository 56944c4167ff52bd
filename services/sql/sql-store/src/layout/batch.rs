//! One write of the bucket in the making: versions, the ones that they replace, and records.

use crate::layout::slots::Summary;
use crate::layout::{
    self, BUCKET, BatchRecord, DESTROYED, Decoded, Field, KeyWrite, Undo, Version, queue,
};
use crate::{Committed, KeyRange, Options, Snapshot};
use bytes::Bytes;
use handle::db::{Database, Transaction};
use std::collections::BTreeSet;

/// A batch takes further commits until it has this many times `step_bytes`.
pub const STEPS_IN_BATCH: usize = 2;
/// The versions that one write replaces may have this many times `step_bytes`, unless it is one.
const STEPS_REPLACED: usize = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Batch {
    pub writes: Vec<KeyWrite>,
    pub record: BatchRecord,
    /// The queues that get messages.
    pub queues: BTreeSet<Bytes>,
    destroyed: u64,
}

impl Batch {
    pub fn set(&mut self, key: Bytes, value: &impl Field) {
        self.writes.push((key, Some(value.encode())));
    }

    /// Adds new versions of rows, and moves the `stored` ones that they replace aside. Messages
    /// among them must be those of one transaction that has the timestamp to itself.
    pub fn add_rows(
        &mut self,
        rows: &[KeyWrite],
        stored: Vec<Option<Bytes>>,
        timestamp: u64,
    ) -> Decoded<()> {
        assert_eq!(rows.len(), stored.len(), "each row needs its stored version");
        for (write, stored) in rows.iter().zip(stored) {
            if !self.add_message(write, timestamp, 0) {
                self.add_version(write, stored, timestamp)?;
            }
        }
        Ok(())
    }

    /// The same for one row. Returns what is stored for it afterwards.
    pub fn add_version(
        &mut self,
        (key, value): &KeyWrite,
        stored: Option<Bytes>,
        timestamp: u64,
    ) -> Decoded<Option<Bytes>> {
        let old = stored.clone().map(Version::decode).transpose()?;
        let is_applied = old.as_ref().is_some_and(|old| old.timestamp >= timestamp);
        if is_applied || (value.is_none() && old.is_none_or(|old| old.value.is_none())) {
            return Ok(stored);
        }
        let (data_key, has_previous) = (layout::data_key(key), stored.is_some());
        let undo = if has_previous { Undo::Key } else { Undo::None };
        let version = Version { timestamp, undo, value: value.clone() }.encode();
        self.writes.push((data_key, Some(version.clone())));
        if has_previous {
            self.writes.push((layout::undo_key(key, timestamp), stored));
            self.record.replaced.push((key.clone(), value.is_none()));
        }
        Ok(Some(version))
    }

    pub fn add_destroys(&mut self, ranges: &[KeyRange], timestamp: u64) {
        for range in ranges {
            self.destroyed += 1;
            let key = layout::numbered(DESTROYED, &[timestamp, self.destroyed]);
            self.set(key, range);
        }
    }

    /// Records a commit at the timestamp of `applied`, and moves the rest of `applied` past it.
    pub fn add_outcome(&mut self, commit: &Summary, applied: &mut Snapshot) -> Committed {
        let committed = commit.apply(applied);
        self.record.outcomes.push((commit.holder, committed));
        committed
    }

    /// Adds its record under a key, unless the record is empty.
    pub fn seal(&mut self, key: Bytes) {
        if self.record != BatchRecord::default() {
            self.writes.push((key, Some(self.record.encode())));
        }
    }

    pub fn write_into(&self, txn: &Transaction) {
        for (key, value) in &self.writes {
            match value {
                Some(value) => txn.set(&BUCKET, key, value),
                None => txn.delete(&BUCKET, key),
            }
        }
    }

    /// Adds a write if it is a message, and returns whether it is. `commit` is the place of its
    /// transaction in the batch.
    pub fn add_message(&mut self, (key, value): &KeyWrite, timestamp: u64, commit: u64) -> bool {
        let Some((queue, key)) = queue::place(key, timestamp, commit) else { return false };
        self.queues.insert(queue);
        self.writes.push((key, value.clone()));
        true
    }
}

/// The stored versions of as many of the first rows as fit one write. Usually that is all of them.
pub async fn replaced_versions(
    db: &Database,
    options: &Options,
    rows: &[KeyWrite],
) -> Result<Vec<Option<Bytes>>, handle::db::Error> {
    let mut count = rows.len();
    let found = loop {
        let keys = Vec::from_iter(rows[..count].iter().map(|(key, _)| layout::data_key(key)));
        match db.get_many(&BUCKET, keys).await {
            // The values are too large for one reply.
            Err(handle::db::Error::Refused(_)) if count > 1 => count /= 2,
            found => break found?,
        }
    };
    let (mut stored, mut bytes) = (Vec::new(), 0);
    for version in found.into_iter().map(|it| it.map(|it| it.value)) {
        bytes += version.as_ref().map_or(0, Bytes::len);
        if !stored.is_empty() && bytes > STEPS_REPLACED * options.step_bytes {
            break;
        }
        stored.push(version);
    }
    Ok(stored)
}
