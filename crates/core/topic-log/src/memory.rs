//! A log whose files are in memory, for tests.

use crate::machine::{Effects, FileChange, Partition};
use crate::request::{Answer, Query, Write};
use crate::{Extent, frame};
use base::{Bytes, ShardId};
use std::collections::BTreeMap;

const SHARD: ShardId = ShardId(0);

/// A [`Partition`] with its rows and segment files in memory.
#[derive(Clone, Debug, Default)]
pub struct MemoryLog {
    /// The state machine.
    pub partition: Partition,
    pub(crate) rows: BTreeMap<Bytes, Bytes>,
    pub(crate) files: BTreeMap<u64, Vec<u8>>,
}

impl MemoryLog {
    /// Applies a write at this time.
    pub fn write(&mut self, now_ms: u64, write: &Write) -> Answer {
        let mut effects = Effects::default();
        let answer = self.partition.apply(now_ms, write, &mut effects);
        for (key, row) in effects.rows {
            match row {
                Some(row) => self.rows.insert(key, row),
                None => self.rows.remove(&key),
            };
        }
        for change in effects.files {
            match change {
                FileChange::Write(extent, batches) => {
                    let file = self.files.entry(extent.segment).or_default();
                    assert_eq!(file.len() as u64, extent.position, "files are only appended to");
                    file.extend_from_slice(&frame::encode(SHARD, extent, &batches));
                }
                FileChange::Remove(segment) => drop(self.files.remove(&segment)),
            }
        }
        answer
    }

    /// Answers a query without waiting.
    pub fn query(&self, query: &Query) -> Answer {
        let load = |extent: &Extent| {
            let bytes =
                &self.files[&extent.segment][extent.position as usize..extent.end() as usize];
            frame::decode(SHARD, *extent, Bytes::copy_from_slice(bytes))
                .expect("memory is reliable")
        };
        let plan = self.partition.plan(query);
        let batches = plan.extents.iter().flat_map(load).collect();
        plan.finish(batches)
    }
}
