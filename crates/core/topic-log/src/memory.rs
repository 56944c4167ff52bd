//! A log whose files are in memory, for tests.

use crate::machine::{Effects, FileChange, Partition};
use crate::request::{Answer, Query, Write};
use crate::{Extent, Place, frame};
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
        self.write_at(now_ms, write, None)
    }

    /// The same for a write whose entry may name a place.
    pub(crate) fn write_at(&mut self, now_ms: u64, write: &Write, place: Option<Place>) -> Answer {
        if let Some((place, body)) = place.zip(write.body()) {
            self.put(place.segment, place.body_position(), body);
        }
        let mut effects = Effects::default();
        let answer = self.partition.apply(now_ms, write, place, &mut effects);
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
                FileChange::WriteHeader(extent, batch) => {
                    self.put(
                        extent.segment,
                        extent.position,
                        &frame::header(SHARD, extent, &batch),
                    );
                }
                FileChange::Remove(segments) => self.files.retain(|it, _| !segments.contains(it)),
            }
        }
        answer
    }

    fn put(&mut self, segment: u64, position: u64, bytes: &[u8]) {
        let (file, at) = (self.files.entry(segment).or_default(), position as usize);
        file.resize(file.len().max(at + bytes.len()), 0);
        file[at..at + bytes.len()].copy_from_slice(bytes);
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
