//! The node's side of its segment files: which writes are durable, and which reads are under way.

use crate::core::Origin;
use crate::core::effect::Effect;
use base::NodeId;
use std::collections::{BTreeMap, VecDeque};
use storage::segments::{Job, Owner};
use topic_log::{Extent, FileChange, Plan};

/// Further reads wait while this many bytes are being read.
const READING_BYTES_MAX: u64 = 32 << 20;

/// Who wants batches from a file.
#[derive(Debug)]
pub(crate) enum Reader {
    Client(Origin, Box<Plan>),
    /// Another replica lacks this extent.
    Peer(NodeId, Extent),
    /// Only the checksums matter.
    Scrubber,
    /// A read for another replica has failed, and this one shows whether the file is damaged.
    Recheck,
}

#[derive(Debug, Default)]
pub(crate) struct Files {
    /// Bytes that were handed out to be written since the start. A sync is named by this count.
    written: u64,
    synced: u64,
    removals: Vec<Job>,
    /// How many damaged segments were found since the start.
    pub damaged: u64,
    last_read: u64,
    reads: BTreeMap<u64, (Owner, u64, Reader)>,
    reading_bytes: u64,
    queued: VecDeque<(u64, Job)>,
}

impl Files {
    /// Bytes that only the write-ahead log, or nothing on this node, holds durably.
    pub fn unsynced_bytes(&self) -> u64 {
        self.written - self.synced
    }

    pub fn change(&mut self, owner: Owner, change: FileChange, effects: &mut Vec<Effect>) {
        match change {
            FileChange::Write(extent, batches) => {
                self.written += extent.length;
                effects.push(Effect::Segments(Job::Write(owner, extent, batches)));
            }
            FileChange::Remove(segment) => self.remove_later(Job::Remove(owner, segment)),
        }
    }

    /// Keeps a deletion until the next flush, since the rows on disk may still refer to the files.
    pub fn remove_later(&mut self, job: Job) {
        self.removals.push(job);
    }

    pub fn has_removals(&self) -> bool {
        !self.removals.is_empty()
    }

    pub fn take_removals(&mut self) -> Vec<Job> {
        std::mem::take(&mut self.removals)
    }

    /// Has all writes so far synced, and returns the number to ask [`Files::is_synced`] for.
    pub fn sync(&mut self, effects: &mut Vec<Effect>) -> u64 {
        if self.unsynced_bytes() > 0 {
            effects.push(Effect::Segments(Job::Sync(self.written)));
        }
        self.written
    }

    pub fn note_synced(&mut self, number: u64) {
        self.synced = self.synced.max(number);
    }

    pub fn is_synced(&self, number: u64) -> bool {
        number <= self.synced
    }

    pub fn read(
        &mut self,
        owner: Owner,
        extents: Vec<Extent>,
        reader: Reader,
        effects: &mut Vec<Effect>,
    ) {
        self.last_read += 1;
        let bytes = extents.iter().map(|extent| extent.length).sum();
        self.reads.insert(self.last_read, (owner, bytes, reader));
        self.queued.push_back((bytes, Job::Read(self.last_read, owner, extents)));
        self.start_reads(effects);
    }

    /// Returns whose files a read was of, and who wanted it.
    pub fn end_read(&mut self, number: u64, effects: &mut Vec<Effect>) -> (Owner, Reader) {
        let (owner, bytes, reader) = self.reads.remove(&number).expect("a read is answered once");
        self.reading_bytes -= bytes;
        self.start_reads(effects);
        (owner, reader)
    }

    fn start_reads(&mut self, effects: &mut Vec<Effect>) {
        while self.reading_bytes < READING_BYTES_MAX
            && let Some((bytes, job)) = self.queued.pop_front()
        {
            self.reading_bytes += bytes;
            effects.push(Effect::Segments(job));
        }
    }
}
