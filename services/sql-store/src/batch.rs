//! One write of the bucket in the making: versions, the ones that they replace, and records.

use crate::lanes::Summary;
use crate::layout::{self, BUCKET, BatchRecord, DESTROYED, Decoded, Field, KeyWrite, Version};
use crate::{Committed, KeyRange, Snapshot, queue};
use bytes::Bytes;
use handle::db::Transaction;
use std::collections::BTreeSet;

/// A batch takes further commits until it has this many times `step_bytes`.
pub const STEPS_IN_BATCH: usize = 2;
/// The versions that one write replaces may have this many times `step_bytes`, unless it is one.
pub const STEPS_REPLACED: usize = 16;

#[derive(Default)]
pub struct Batch {
    pub writes: Vec<KeyWrite>,
    /// The new versions of rows, which are among the writes.
    pub rows: Vec<(Bytes, Bytes)>,
    pub record: BatchRecord,
    /// The keys of new rows, messages and destroyed ranges.
    pub created: Vec<Bytes>,
    /// The queues that get messages.
    pub queues: BTreeSet<Bytes>,
    destroyed: u64,
}

impl Batch {
    pub fn set(&mut self, key: Bytes, value: &impl Field) {
        self.writes.push((key, Some(value.encode())));
    }

    /// Adds a write if it is a message, and returns whether it is. `commit` is the place of its
    /// transaction in the batch.
    pub fn add_message(&mut self, (key, value): &KeyWrite, timestamp: u64, commit: u64) -> bool {
        let Some((queue, key)) = queue::place(key, timestamp, commit) else { return false };
        self.queues.insert(queue);
        self.created.push(key.clone());
        self.writes.push((key, value.clone()));
        true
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
        for (write @ (key, value), stored) in rows.iter().zip(stored) {
            if self.add_message(write, timestamp, 0) {
                continue;
            }
            let old = stored.clone().map(Version::decode).transpose()?;
            let is_applied = old.as_ref().is_some_and(|old| old.timestamp == timestamp);
            if is_applied || (value.is_none() && old.is_none_or(|old| old.value.is_none())) {
                continue;
            }
            let (data_key, has_previous) = (layout::data_key(key), stored.is_some());
            let version = Version { timestamp, has_previous, value: value.clone() }.encode();
            self.rows.push((data_key.clone(), version.clone()));
            self.created.extend((!has_previous).then(|| data_key.clone()));
            self.writes.push((data_key, Some(version)));
            if has_previous {
                self.writes.push((layout::undo_key(key, timestamp), stored));
                self.record.replaced.push((key.clone(), value.is_none()));
            }
        }
        Ok(())
    }

    pub fn add_destroys(&mut self, ranges: &[KeyRange], timestamp: u64) {
        for range in ranges {
            self.destroyed += 1;
            let key = layout::numbered(DESTROYED, &[timestamp, self.destroyed]);
            self.created.push(key.clone());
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
}
