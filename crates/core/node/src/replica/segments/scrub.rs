//! Reads all segment files slowly in the background, so that damage is found and repaired while
//! other replicas still have the batches. Consumers only ever read the leader's files.

use crate::core::Core;
use crate::core::segment_files::Reader;
use crate::replica::Replicas;
use base::{Mono, ShardId};
use std::time::Duration;

/// A step checks this many blocks. With four steps a second, that is about 2 MiB/s.
const BLOCKS_PER_STEP: usize = 4;
/// The first pass begins this long after the node's start, at the latest.
const FIRST_PASS: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Scrubber {
    /// The shard and the offset at which the next step begins.
    cursor: (ShardId, u64),
    /// Where that log ended when its check began. A growing log must not hold the scrubber for ever.
    end: u64,
    resumes_at: Mono,
    is_reading: bool,
}

impl Scrubber {
    pub fn new(core: &Core) -> Scrubber {
        let resumes_at =
            core.now.mono + FIRST_PASS.min(Duration::from_nanos(core.options.scrub_ns));
        Scrubber { cursor: (ShardId(0), 0), end: 0, resumes_at, is_reading: false }
    }

    pub fn step(&mut self, core: &mut Core, shards: &Replicas) {
        if self.is_reading || core.now.mono < self.resumes_at {
            return;
        }
        for (id, shard) in shards.range(self.cursor.0..) {
            let Some(partition) = shard.data.partition() else { continue };
            let offset = if *id == self.cursor.0 { self.cursor.1 } else { 0 };
            if offset == 0 {
                self.end = partition.bounds().end;
            }
            let blocks: Vec<_> = partition.blocks_from(offset).take(BLOCKS_PER_STEP).collect();
            let Some(&(_, until)) = blocks.last() else { continue };
            self.cursor = if until < self.end { (*id, until) } else { (ShardId(id.0 + 1), 0) };
            self.is_reading = true;
            let extents = blocks.iter().map(|(extent, _)| *extent).collect();
            return core.files.read(
                shard.data.owner(),
                extents,
                Reader::Scrubber,
                &mut core.effects,
            );
        }
        self.cursor = (ShardId(0), 0);
        self.resumes_at = core.now.mono + Duration::from_nanos(core.options.scrub_ns);
    }

    pub fn read_ended(&mut self) {
        self.is_reading = false;
    }
}
