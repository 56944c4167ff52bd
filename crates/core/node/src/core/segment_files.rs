//! The node's side of its segment files: which writes are durable, and which reads are under way.

use crate::core::Origin;
use crate::core::effect::Effect;
use base::{Bytes, NodeId};
use std::collections::{BTreeMap, VecDeque};
use storage::segments::{Job, Owner, Removal};
use topic_log::{Extent, FileChange, PLACED_SEGMENTS, Place, Plan};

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
    removals: Vec<Removal>,
    /// The write-ahead log may need a replica's files of large batches from this number on, and all
    /// of them if it has no number here.
    needed_from: BTreeMap<Owner, u64>,
    /// How many damaged segments were found since the start.
    pub damaged: u64,
    last_read: u64,
    reads: BTreeMap<u64, (Owner, u64, Reader)>,
    reading_bytes: u64,
    queued: VecDeque<(u64, Job)>,
}

impl Files {
    /// Bytes that were written since the last sync of all files.
    pub fn unsynced_bytes(&self) -> u64 {
        self.written - self.synced
    }

    pub fn change(&mut self, owner: Owner, change: FileChange, effects: &mut Vec<Effect>) {
        match change {
            FileChange::Write(extent, batches) => {
                self.written += extent.length;
                effects.push(Effect::Segments(Job::Write(owner, extent, batches)));
            }
            FileChange::WriteHeader(extent, batch) => {
                // Its body was counted, but a sync must follow it too.
                self.written += 1;
                effects.push(Effect::Segments(Job::WriteHeader(owner, extent, batch)));
            }
            FileChange::Remove(segments) => self.remove_later(Removal::of(owner, segments)),
        }
    }

    pub fn write_body(
        &mut self,
        owner: Owner,
        place: Place,
        body: Bytes,
        effects: &mut Vec<Effect>,
    ) {
        self.written += body.len() as u64;
        effects.push(Effect::Segments(Job::WriteBody(owner, place, body)));
    }

    /// Keeps a deletion until the next flush, since the rows on disk may still refer to the files.
    pub fn remove_later(&mut self, removal: Removal) {
        self.removals.push(removal);
    }

    pub fn has_removals(&self) -> bool {
        !self.removals.is_empty()
    }

    pub fn take_removals(&mut self) -> Vec<Removal> {
        std::mem::take(&mut self.removals)
    }

    /// After a crash, no entry that is to be applied will refer to a replica's files below this one.
    pub fn note_needed_from(&mut self, owner: Owner, segment: u64) {
        self.needed_from.insert(owner, segment);
    }

    /// Carries out a deletion whose flush has ended.
    pub fn remove(&mut self, removal: Removal, effects: &mut Vec<Effect>) {
        if removal.segments.end == u64::MAX {
            self.needed_from.remove(&removal.owner);
        }
        effects.push(Effect::Segments(Job::Remove(removal)));
    }

    /// Carries out as much of a deletion as may precede its flush, and returns the rest. Replay
    /// cannot write a large batch again, since its file has the only copy.
    pub fn remove_early(
        &mut self,
        mut removal: Removal,
        effects: &mut Vec<Effect>,
    ) -> Option<Removal> {
        let needed = self.needed_from.get(&removal.owner).copied().unwrap_or(PLACED_SEGMENTS);
        if removal.segments.end <= needed {
            self.remove(removal, effects);
            return None;
        }
        if removal.segments.start < needed {
            self.remove(
                Removal { segments: removal.segments.start..needed, ..removal.clone() },
                effects,
            );
            removal.segments.start = needed;
        }
        Some(removal)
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
