//! The two-level index of ranges: Root and Meta.
//!
//! Root is the `meta` shard, whose map every node has. Once the buckets have many shards, their
//! *entries* move to the Meta shards, which are the shards of an ordered system bucket. Root then
//! lists the Meta shards, the topics' logs, and only those entries that have changed recently:
//!
//! ```text
//! Root    _meta: "" s10 | orders: "" (gap), "g" s31, "m" s44, "t" (gap)
//! Meta    orders..c s20 | orders..g s21 | ... | orders..end s29
//! ```
//!
//! Root works like a memtable. A command brings along the entries that it changes, they stay in Root
//! while the shard splits, merges or moves, and the controller then *flushes* them to Meta. Every
//! change thus passes through one log. A node that follows Root sees each of them, so whatever part
//! of the index it caches is exactly as new as its copy of Root.
//!
//! A [`ClusterMap`] is therefore partial. Where it lacks entries it has a *gap*.

use super::pack::encoded;
use super::{
    Answer, ClusterMap, Command, ShardedRecord, SpanRecord, TAG_CHANGED, TAG_FLUSHED_BUCKET,
    TAG_GAP, TAG_INDEX, TAG_RETIRED, TAG_SPAN, place,
};
use crate::changes::{Change, Changes, RowKey};
use crate::keyspace::Bucket;
use crate::keyspace::bucket::END;
use crate::keyspace::sharded::is_ordered;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, NodeId, ShardId};
use std::collections::{BTreeMap, BTreeSet};

/// The apply level from which on the index may have two levels.
pub const INDEX_LEVEL: u32 = 13;
/// The bucket of the Meta shards. No client can name it.
pub const META_BUCKET: Bucket = Bucket(END - 1);
/// Its name in a list of shards.
pub const META_NAME: &str = "_meta";
/// How many replicas a Meta shard has, so that it survives as many failures as Root does.
pub const META_REPLICAS: u8 = 5;

/// A bucket and a position in it.
pub type Boundary = (u16, Bytes);

/// What Root records about the second level.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Index {
    /// Counts the changes of entries. It is 0 while the index has one level.
    pub version: u64,
    /// No entry that changed after this version has left Root.
    pub flushed: u64,
    /// Counts the flushes.
    pub flushes: u64,
    /// The version in which each entry in Root last changed, unless that was before there was Meta.
    pub changed: BTreeMap<ShardId, u64>,
    /// The boundaries that merges have removed and Meta may still list, each with its version.
    pub retired: BTreeMap<Boundary, u64>,
    /// The buckets that have had entries in Meta.
    pub buckets: BTreeMap<u16, FlushedBucket>,
    /// Where the gaps begin.
    pub gaps: BTreeSet<Boundary>,
}

/// What Root must know about a bucket without seeing all its entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlushedBucket {
    /// How many shards it was created with.
    pub created_with: u16,
    /// How many of its entries are not in Root.
    pub entries: u64,
}

/// An entry of the index: a shard, and where its range ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The shard, with its first position and its replicas.
    pub span: SpanRecord,
    /// The first position of the next shard, if there is one.
    pub end: Option<Bytes>,
}

/// What the controller has written to Meta.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Flush {
    /// The version that it wrote. What has changed since stays in Root.
    pub version: u64,
    /// The shards whose entries it wrote.
    pub shards: Vec<ShardId>,
    /// The boundaries that it deleted.
    pub retired: Vec<Boundary>,
    /// A dropped bucket whose entries it has all deleted.
    pub purged: Option<u16>,
}

impl SpanRecord {
    /// Whether this shard's entry may move to Meta. Those of Meta shards and logs never do.
    pub fn belongs_in_meta(&self) -> bool {
        self.bucket < META_BUCKET.0
    }
}

impl Command {
    /// The shard that it splits, merges or moves.
    pub fn shard(&self) -> Option<ShardId> {
        match self {
            Command::SplitSpan { shard, .. }
            | Command::EndSplit { shard }
            | Command::Merge { shard }
            | Command::EndMerge { shard }
            | Command::PlaceSpan { shard, .. }
            | Command::EndMove { shard, .. } => Some(*shard),
            _ => None,
        }
    }
}

impl ClusterMap {
    /// Whether the index has two levels.
    pub fn has_meta_shards(&self) -> bool {
        self.index.version > 0
    }

    /// How many shards a bucket has. Only Root's map can tell.
    pub fn shard_count(&self, bucket: u16) -> u64 {
        let flushed = self.index.buckets.get(&bucket).map_or(0, |it| it.entries);
        self.spans_of(bucket).count() as u64 + flushed
    }

    /// The command in a form that Root can apply without having the entries that it changes.
    /// Returns `None` if this map may lack them too.
    pub fn with_entries(&self, command: Command) -> Option<Command> {
        if !self.has_meta_shards() || command.shard().is_none() {
            return Some(command);
        }
        if self.lacks_entries_for(&command) {
            return None;
        }
        let entries = self.changed_by(&command).into_iter().filter_map(|it| self.entry(it));
        let (version, entries) = (self.index.version, entries.collect());
        Some(Command::WithEntries { version, entries, command: Box::new(command) })
    }

    /// The shards whose entries a command may change.
    fn changed_by(&self, command: &Command) -> Vec<ShardId> {
        let Some(span) = command.shard().and_then(|it| self.spans.get(&it)) else {
            return Vec::new();
        };
        let neighbor = match command {
            Command::EndSplit { .. } => span.from,
            Command::Merge { .. } | Command::EndMerge { .. } => self.shard_before(span),
            _ => None,
        };
        [span.shard].into_iter().chain(neighbor).collect()
    }

    fn lacks_entries_for(&self, command: &Command) -> bool {
        let shards = self.changed_by(command);
        let is_unknown = command.shard().is_some() && shards.is_empty();
        self.has_gaps() && (is_unknown || shards.iter().any(|it| !self.spans.contains_key(it)))
    }

    /// Applies a command, with the entries that it has brought, and notes which entries it changes.
    pub fn apply(&mut self, command: &Command, changes: &mut Changes) -> Answer {
        let command = match command {
            Command::WithEntries { version, .. } if *version < self.index.flushed => {
                return Answer::Stale;
            }
            Command::WithEntries { entries, command, .. } => {
                entries.iter().for_each(|entry| self.load_entry(entry, changes));
                &**command
            }
            command if self.lacks_entries_for(command) => return Answer::Stale,
            command => command,
        };
        let shards = self.changed_by(command);
        let answer = self.execute(command, changes);
        if answer == Answer::Done {
            shards.into_iter().for_each(|shard| self.note_change(shard, changes));
        }
        answer
    }

    /// Creates the first Meta shard. A repeat changes nothing.
    pub(super) fn create_meta(
        &mut self,
        split_bytes: u64,
        nodes: &[NodeId],
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        if self.apply_level < INDEX_LEVEL {
            return Err(Answer::Invalid("apply level: the cluster needs a newer version"));
        }
        if self.sharded.contains_key(&META_BUCKET.0) {
            return Ok(());
        }
        self.check_hosts(nodes)?;
        let shard = ShardId(self.give());
        let copies = self.replicas_on(nodes)?;
        self.put_span(SpanRecord::new(shard, META_BUCKET.0, Bytes::new(), copies), changes);
        self.put_given(changes);
        let (number, name, copies) = (META_BUCKET.0, META_NAME.to_owned(), META_REPLICAS);
        self.put_sharded(ShardedRecord { number, name, copies, split_bytes }, changes);
        self.next_version(changes);
        Ok(())
    }

    /// Removes from Root what Meta has now.
    pub(super) fn end_flush(&mut self, flush: &Flush, changes: &mut Changes) {
        for boundary in &flush.retired {
            if self.index.retired.get(boundary).is_some_and(|it| *it <= flush.version) {
                self.index.retired.remove(boundary);
                changes.push(Change::Delete(boundary_row(TAG_RETIRED, boundary)));
            }
        }
        for shard in &flush.shards {
            if self.index.changed.get(shard).is_none_or(|it| *it <= flush.version) {
                self.evict_entry(*shard, changes);
            }
        }
        if let Some(bucket) = flush.purged {
            self.index.buckets.remove(&bucket);
            changes.push(Change::Delete(place(TAG_FLUSHED_BUCKET, &[bucket.into()])));
        }
        self.index.flushed = self.index.flushed.max(flush.version);
        self.index.flushes += 1;
        self.put_index(changes);
    }

    fn load_entry(&mut self, entry: &Entry, changes: &mut Changes) {
        if self.fill_gap(entry) {
            self.put_span(entry.span.clone(), changes);
            self.put_gaps_around(entry, changes);
            self.count_flushed(entry.span.bucket, -1, changes);
        }
    }

    fn evict_entry(&mut self, shard: ShardId, changes: &mut Changes) {
        let Some(entry) = self.entry(shard).filter(|_| !self.is_resizing(shard)) else { return };
        self.count_flushed(entry.span.bucket, 1, changes);
        self.leave_gap(shard);
        self.forget_change(shard, changes);
        changes.push(Change::Delete(place(TAG_SPAN, &[shard.0])));
        self.put_gaps_around(&entry, changes);
    }

    fn count_flushed(&mut self, bucket: u16, more: i64, changes: &mut Changes) {
        let mut record = self.index.buckets.get(&bucket).copied().unwrap_or_else(|| {
            let created_with = if is_ordered(Bucket(bucket)) { 1 } else { self.made_with(bucket) };
            FlushedBucket { created_with: created_with as u16, entries: 0 }
        });
        record.entries = record.entries.saturating_add_signed(more);
        self.index.buckets.insert(bucket, record);
        let row = encoded(|out| record.encode(out));
        changes.push(Change::Put(place(TAG_FLUSHED_BUCKET, &[bucket.into()]), row));
    }

    fn put_gaps_around(&self, entry: &Entry, changes: &mut Changes) {
        for position in [&entry.span.start].into_iter().chain(&entry.end) {
            let boundary = (entry.span.bucket, position.clone());
            changes.push(match self.index.gaps.contains(&boundary) {
                true => Change::Put(boundary_row(TAG_GAP, &boundary), encoded(|_| {})),
                false => Change::Delete(boundary_row(TAG_GAP, &boundary)),
            });
        }
    }

    /// A shard's entry is new or has changed, so it must be written to Meta before it leaves Root.
    pub(super) fn note_change(&mut self, shard: ShardId, changes: &mut Changes) {
        if self.has_meta_shards() && self.spans.get(&shard).is_some_and(SpanRecord::belongs_in_meta)
        {
            let version = self.next_version(changes);
            self.index.changed.insert(shard, version);
            let row = encoded(|out| out.u64(version));
            changes.push(Change::Put(place(TAG_CHANGED, &[shard.0]), row));
        }
    }

    pub(super) fn forget_change(&mut self, shard: ShardId, changes: &mut Changes) {
        if self.index.changed.remove(&shard).is_some() {
            changes.push(Change::Delete(place(TAG_CHANGED, &[shard.0])));
        }
    }

    /// A merge has removed the boundary at which this shard began.
    pub(super) fn retire_boundary(&mut self, span: &SpanRecord, changes: &mut Changes) {
        if self.has_meta_shards() && span.belongs_in_meta() {
            let (boundary, version) =
                ((span.bucket, span.start.clone()), self.next_version(changes));
            let row = encoded(|out| out.u64(version));
            changes.push(Change::Put(boundary_row(TAG_RETIRED, &boundary), row));
            self.index.retired.insert(boundary, version);
        }
    }

    /// A bucket was dropped, so none of its entries is missing any more.
    pub(super) fn drop_gaps(&mut self, bucket: u16, changes: &mut Changes) {
        if !self.has_meta_shards() {
            return;
        }
        for boundary in self.index.gaps.extract_if(.., |(of, _)| *of == bucket) {
            self.starts.remove(&boundary);
            changes.push(Change::Delete(boundary_row(TAG_GAP, &boundary)));
        }
        self.next_version(changes);
    }

    fn next_version(&mut self, changes: &mut Changes) -> u64 {
        self.index.version += 1;
        self.put_index(changes);
        self.index.version
    }

    fn put_index(&self, changes: &mut Changes) {
        let row = encoded(|out| self.index.encode_counters(out));
        changes.push(Change::Put(place(TAG_INDEX, &[]), row));
    }

    /// Reads a row of one of the tags that this file writes.
    pub(super) fn load_index_row(
        &mut self,
        tag: u8,
        key: &mut Reader,
        row: &mut Reader,
    ) -> Result<(), DecodeError> {
        if tag == TAG_INDEX {
            return self.index.decode_counters(row);
        }
        let number = crate::keyspace::row::big_endian(key)?;
        match tag {
            TAG_CHANGED => _ = self.index.changed.insert(ShardId(number), row.u64()?),
            TAG_GAP => self.begin_gap((number as u16, key.rest())),
            TAG_RETIRED => _ = self.index.retired.insert((number as u16, key.rest()), row.u64()?),
            _ => _ = self.index.buckets.insert(number as u16, FlushedBucket::decode(row)?),
        }
        Ok(())
    }
}

fn boundary_row(tag: u8, (bucket, position): &Boundary) -> RowKey {
    let RowKey { space, key } = place(tag, &[u64::from(*bucket)]);
    let mut out = Writer::with_capacity(key.len() + position.len());
    out.raw(&key);
    out.raw(position);
    RowKey { space, key: out.finish() }
}
