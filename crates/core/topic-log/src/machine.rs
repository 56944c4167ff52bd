//! Writes, and the rows that hold the state.
//!
//! A row's key is its table and a number, and its value is a format byte and the encoded struct.
//! The machine keeps all rows in memory.

use crate::blocks::{Block, Blocks, Extent, PLACED_SEGMENTS, Place};
use crate::codec::{Codec, structs};
use crate::frame;
use crate::producers::{Producers, Sent};
use crate::request::*;
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

const ROW_FORMAT: u8 = 1;
/// A block takes no more batches once it has this size. A read loads at most this much in vain.
pub(crate) const BLOCK_BYTES: u64 = 128 << 10;
/// A block takes batches for a tenth of the retention time, and for at most this long.
const BLOCK_MS_MAX: u64 = 3_600_000;
/// The positions of this many of the newest batches are known exactly.
const TAIL_BATCHES: usize = 64;
/// One write deletes at most this many blocks, so that it stays short. Later ones go on.
const EXPIRED_BLOCKS_MAX: usize = 1_024;

/// The state of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    pub(crate) header: Header,
    /// The version of the header's settings. It has a row only if it is not 0.
    pub(crate) config_version: u64,
    pub(crate) blocks: Blocks,
    pub(crate) producers: Producers,
    /// The offsets and extents of the newest batches, so that a consumer at the end of the log
    /// loads no more than it gets. This is only a cache, and has no rows.
    pub(crate) tail: VecDeque<(u64, Extent)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Header {
    config: Config,
    pub start: u64,
    pub end: u64,
    /// How many spans were rewritten.
    pub generation: u64,
    /// The number of the newest segment.
    segments: u64,
    /// The files that take appended batches and rewritten ones.
    appends: Head,
    rewrites: Head,
    /// The greatest id of a producer that was forgotten.
    forgotten: Option<u64>,
}

/// The end of a segment file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Head {
    segment: u64,
    length: u64,
}

structs! {
    Header { config, start, end, generation, segments, appends, rewrites, forgotten }
    Head { segment, length }
}

/// What must be stored after a write.
#[derive(Debug, Default)]
pub struct Effects {
    /// Rows by key, in order. `None` deletes a row.
    pub rows: Vec<(Bytes, Option<Bytes>)>,
    /// Changes of segment files, in order. They must be durable before the rows are.
    pub files: Vec<FileChange>,
}

/// A change of a segment file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileChange {
    /// These batches fill this extent.
    Write(Extent, Vec<Batch>),
    /// This batch fills this extent, where its body lies already.
    WriteHeader(Extent, Batch),
    /// These segments are no longer needed.
    Remove(Range<u64>),
}

/// The first byte of a row's key.
#[derive(Clone, Copy)]
pub(crate) enum Table {
    Header = 0,
    Blocks = 1,
    Producers = 2,
    Aborts = 3,
    ConfigVersion = 4,
    OpenSegment = 5,
}

impl Table {
    const ALL: [Table; 6] = [
        Table::Header,
        Table::Blocks,
        Table::Producers,
        Table::Aborts,
        Table::ConfigVersion,
        Table::OpenSegment,
    ];

    fn key(self, number: u64) -> Bytes {
        [&[self as u8][..], &number.to_be_bytes()].concat().into()
    }

    fn of_key(key: &[u8]) -> Option<(Table, u64)> {
        let (table, number) = key.split_first()?;
        Some((*Table::ALL.get(usize::from(*table))?, u64::from_be_bytes(number.try_into().ok()?)))
    }
}

impl Effects {
    pub(crate) fn put(&mut self, table: Table, number: u64, value: &impl Codec) {
        let mut out = Writer::with_capacity(64);
        out.u8(ROW_FORMAT);
        value.encode(&mut out);
        self.rows.push((table.key(number), Some(out.finish())));
    }

    pub(crate) fn delete(&mut self, table: Table, number: u64) {
        self.rows.push((table.key(number), None));
    }
}

impl Partition {
    /// Takes in one of the rows that [`Partition::apply`] has produced.
    pub fn load(&mut self, key: &[u8], row: Bytes) -> Result<(), DecodeError> {
        let (table, number) = Table::of_key(key).ok_or(DecodeError::Invalid("key of a log"))?;
        let mut r = Reader::new(row);
        match (r.u8()?, table) {
            (ROW_FORMAT, Table::Header) => self.header = Codec::decode(&mut r)?,
            (ROW_FORMAT, Table::Blocks) => self.blocks.load(Codec::decode(&mut r)?),
            (ROW_FORMAT, Table::Producers) => self.producers.load(number, Codec::decode(&mut r)?),
            (ROW_FORMAT, Table::Aborts) => self.producers.load_abort(Codec::decode(&mut r)?),
            (ROW_FORMAT, Table::ConfigVersion) => self.config_version = Codec::decode(&mut r)?,
            (ROW_FORMAT, Table::OpenSegment) => self.blocks.open = Some(Codec::decode(&mut r)?),
            (seen, _) => return Err(DecodeError::unknown("row format of a log", seen)),
        }
        r.end()
    }

    /// Applies a committed write at the cluster's time `now_ms`. If its entry names a place, the body
    /// that it appends lies there.
    pub fn apply(
        &mut self,
        now_ms: u64,
        write: &Write,
        place: Option<Place>,
        effects: &mut Effects,
    ) -> Answer {
        let before = self.header.clone();
        if let Some(place) = place {
            let end = write.body().map(|body| place.body_position() + body.len() as u64);
            self.blocks.open_until(Place { position: end.unwrap_or(0), ..place }, effects);
        }
        let outcome = write.check().and_then(|()| self.change(now_ms, write, place, effects));
        self.expire(now_ms, effects);
        if self.header != before {
            let Header { start, end, .. } = self.header;
            assert!(
                before.start <= start && before.end <= end,
                "{before:?} fell to {start}..{end}"
            );
            effects.put(Table::Header, 0, &self.header);
        }
        match outcome {
            Ok(Some(Sent { offset, time, .. })) => {
                Answer::Appended(Appended { offset, time, start: self.header.start })
            }
            Ok(None) => Answer::Bounds(self.bounds()),
            Err(rejection) => Answer::Rejected(rejection),
        }
    }

    /// The offsets and the size.
    pub fn bounds(&self) -> Bounds {
        let Header { start, end, .. } = self.header;
        let stable = self.producers.first_open().unwrap_or(end).max(start);
        Bounds { start, stable, end, bytes: self.blocks.bytes() }
    }

    /// Whether a [`Write::Expire`] would delete something now.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.expired(now_ms).is_some()
    }

    /// The segment files that it needs.
    pub fn segments(&self) -> BTreeSet<u64> {
        self.blocks.segments().collect()
    }

    /// The numbers of the segments that are never needed again, unless they are needed now.
    pub fn past_segments(&self) -> [Range<u64>; 2] {
        let open = self.blocks.open.map_or(PLACED_SEGMENTS, |open| open.segment);
        [0..self.header.segments + 1, PLACED_SEGMENTS..open]
    }

    pub(crate) fn segment_bytes(&self) -> u64 {
        self.header.config.segment_bytes
    }

    /// The parts of files that it needs. Each begins at the same position on every replica.
    pub fn extents(&self) -> impl Iterator<Item = Extent> {
        self.blocks_from(0).map(|(extent, _)| extent)
    }

    /// The extents of the blocks from an offset on, each with the offset behind its last batch.
    pub fn blocks_from(&self, offset: u64) -> impl Iterator<Item = (Extent, u64)> {
        self.blocks.starting_at(offset).map(|block| (block.extent, block.until))
    }

    /// Whether an extent lies inside one of its blocks.
    pub fn holds(&self, extent: Extent) -> bool {
        let covers = |it: Extent| it.position <= extent.position && extent.end() <= it.end();
        self.extents().any(|it| it.segment == extent.segment && covers(it))
    }

    fn change(
        &mut self,
        now_ms: u64,
        write: &Write,
        place: Option<Place>,
        effects: &mut Effects,
    ) -> Result<Option<Sent>, Rejection> {
        match write {
            Write::AppendAt(offset, _) if *offset != self.header.end => {
                return Err(Rejection::OutOfRange(self.bounds()));
            }
            Write::Append(append) | Write::AppendAt(_, append) => {
                return self.append(now_ms, append, place, effects).map(Some);
            }
            Write::EndTransaction(marker) => {
                let offset = self.header.end;
                if let Some(marker) = self.producers.end(now_ms, *marker, offset, effects) {
                    let content = Content::Marker(marker);
                    let batch = Batch { offset, count: 1, time: now_ms as i64, content };
                    self.push(now_ms, batch, None, effects);
                }
            }
            Write::Configure(config) => self.configure(0, *config, effects)?,
            Write::ConfigureAt(version, config) => self.configure(*version, *config, effects)?,
            Write::DeleteBefore(offset) if *offset > self.header.end => {
                return Err(Rejection::OutOfRange(self.bounds()));
            }
            Write::DeleteBefore(offset) => self.header.start = self.header.start.max(*offset),
            Write::SkipTo(offset) => self.header.end = self.header.end.max(*offset),
            Write::Rewrite(span) => self.rewrite(span, effects)?,
            Write::Expire => {}
        }
        Ok(None)
    }

    /// A delayed write must not bring back a shorter retention, which would take effect at once.
    fn configure(
        &mut self,
        version: u64,
        config: Config,
        effects: &mut Effects,
    ) -> Result<(), Rejection> {
        if version < self.config_version {
            return Err(Rejection::Superseded { version: self.config_version });
        } else if version > self.config_version {
            self.config_version = version;
            effects.put(Table::ConfigVersion, 0, &version);
        }
        self.header.config = config;
        Ok(())
    }

    fn append(
        &mut self,
        now_ms: u64,
        append: &Append,
        place: Option<Place>,
        effects: &mut Effects,
    ) -> Result<Sent, Rejection> {
        let (offset, count) = (self.header.end, append.count);
        let time = append.time.unwrap_or(now_ms as i64);
        let sequence = append.producer.map_or(0, |producer| producer.sequence);
        let sent = Sent { sequence, count, offset, time };
        if let Some(producer) = &append.producer {
            let may_be_forgotten = Some(producer.id) <= self.header.forgotten;
            if let Some(original) = self.producers.check(producer, count, may_be_forgotten)? {
                return Ok(original);
            }
            self.producers.appended(now_ms, producer, sent, effects);
        }
        let content = Content::Records(append.body.clone());
        self.push(now_ms, Batch { offset, count, time, content }, place, effects);
        Ok(sent)
    }

    /// Stores a batch at the end.
    fn push(&mut self, now_ms: u64, batch: Batch, place: Option<Place>, effects: &mut Effects) {
        let batches = std::slice::from_ref(&batch);
        let extent = match place {
            Some(Place { segment, position }) => {
                Extent { segment, position, length: frame::length(&batch) }
            }
            None => self.allocate(|header| &mut header.appends, batches),
        };
        let mut block = block_of(batches, extent, now_ms, now_ms);
        if self.tail.len() == TAIL_BATCHES {
            self.tail.pop_front();
        }
        self.tail.push_back((block.from, extent));
        let open_ms = self.header.config.retention_ms.map_or(u64::MAX, |ms| ms / 10);
        if let Some(last) = self.blocks.last()
            && (last.extent.segment, last.extent.end()) == (extent.segment, extent.position)
            && last.extent.length < BLOCK_BYTES
            && now_ms < last.first_ms + open_ms.min(BLOCK_MS_MAX)
        {
            (block.from, block.first_ms) = (last.from, last.first_ms);
            block.extent = Extent { length: last.extent.length + extent.length, ..last.extent };
            block.time_max = block.time_max.max(last.time_max);
        }
        self.header.end = block.until;
        self.blocks.put(block, effects);
        effects.files.push(match place {
            Some(_) => FileChange::WriteHeader(extent, batch),
            None => FileChange::Write(extent, vec![batch]),
        });
    }

    /// Finds room for batches. A file from which a block was deleted takes no more, so that it can
    /// itself be deleted one day.
    fn allocate(&mut self, head: fn(&mut Header) -> &mut Head, batches: &[Batch]) -> Extent {
        let Head { mut segment, length: mut position } = *head(&mut self.header);
        let is_whole = position > 0 && self.blocks.live_bytes(segment) == position;
        if !is_whole || position >= self.header.config.segment_bytes {
            self.header.segments += 1;
            (segment, position) = (self.header.segments, 0);
        }
        let extent = Extent { segment, position, length: frame::length_of(batches) };
        *head(&mut self.header) = Head { segment, length: extent.end() };
        extent
    }

    fn rewrite(&mut self, span: &Span, effects: &mut Effects) -> Result<(), Rejection> {
        let old = self.blocks.starting_at(span.from).take_while(|block| block.from < span.until);
        let old: Vec<Block> = old.copied().collect();
        let (Some(first), Some(last)) = (old.first(), old.last()) else {
            return Err(Rejection::Stale);
        };
        if (first.from, last.until) != (span.from, span.until)
            || span.generation != self.header.generation
            || span.until > self.bounds().stable
        {
            return Err(Rejection::Stale);
        }
        self.header.generation += 1;
        old.iter().for_each(|block| self.blocks.remove(block.from, effects));
        let next = self.blocks.starting_at(span.from).next();
        assert!(next.is_none_or(|it| span.until <= it.from), "{next:?} overlaps a rewritten span");
        let kept = |marker| span.batches.binary_search_by_key(&marker, |it| it.offset).is_ok();
        self.producers.forget_aborts(span.from..span.until, kept, effects);
        if !span.batches.is_empty() {
            let extent = self.allocate(|header| &mut header.rewrites, &span.batches);
            self.blocks.put(block_of(&span.batches, extent, first.first_ms, last.last_ms), effects);
            effects.files.push(FileChange::Write(extent, span.batches.clone()));
        }
        Ok(())
    }

    /// The first block, if it is to be deleted.
    fn expired(&self, now_ms: u64) -> Option<Block> {
        let Config { retention_ms, retention_bytes, .. } = self.header.config;
        self.blocks.first().copied().filter(|block| {
            block.until <= self.header.start
                || retention_ms.is_some_and(|ms| block.last_ms.saturating_add(ms) < now_ms)
                || retention_bytes.is_some_and(|it| self.blocks.bytes() - block.extent.length >= it)
        })
    }

    fn expire(&mut self, now_ms: u64, effects: &mut Effects) {
        for _ in 0..EXPIRED_BLOCKS_MAX {
            let Some(block) = self.expired(now_ms) else { break };
            self.header.start = self.header.start.max(block.until);
            self.blocks.remove(block.from, effects);
            self.producers.forget_aborts(0..block.until, |_| false, effects);
        }
        let forgotten = self.producers.forget_idle(now_ms, effects);
        self.header.forgotten = self.header.forgotten.max(forgotten);
    }
}

fn block_of(batches: &[Batch], extent: Extent, first_ms: u64, last_ms: u64) -> Block {
    let records = batches.iter().filter(|batch| matches!(batch.content, Content::Records(_)));
    let (from, until) = (batches[0].offset, batches[batches.len() - 1].end());
    Block { from, until, extent, time_max: records.map(|it| it.time).max(), first_ms, last_ms }
}
