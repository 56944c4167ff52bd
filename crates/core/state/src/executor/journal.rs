//! The changes of a large value's elements that its pages do not have yet.
//!
//! A batch that changes many elements of a busy value appends one *segment* to the value's journal,
//! instead of writing every page. A page is its stored row plus its edits in the journal. It is
//! [folded](super::fold), or written with all of them, when they are many or old.
//!
//! ```text
//! head      first segment varint | end varint | hash of the last u64 | time of the last edit in ms u64
//! segment   hash of the previous u64 | sections
//! section   page * 8 + continues * 4 + form varint | blob: [hash of the page's row u64] edits
//! ```
//!
//! A section either continues the page's previous one, or begins with the hash of the row that it
//! applies to. An empty one says that its page was written. Pages that split or join are always
//! written, so the stored pages alone give a tree's structure.
//!
//! The hashes chain the segments. That tells whether those in memory are still the journal's, which
//! they are not if the batch that made them was discarded. It also lets one [`Segments`] serve both the
//! applied rows and those that the leader has computed ahead.

use super::page::{Form, Node, Places};
use crate::id_map::IdMap;
use base::Bytes;
use base::checksum::hash64;
use base::codec::{DecodeError, Reader, Writer};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

const HASH_BYTES: usize = 8;

/// Folded segments that stay in memory, for reads of rows that are a few entries behind.
const SEGMENTS_BEHIND: u64 = 16;

/// Pages whose last sections are listed together. Those of a value are numbered consecutively.
const CHUNK_PAGES: u32 = 64;
/// After so many segments, the chunks of pages that have no edits any more are dropped.
const SEGMENTS_BETWEEN_PRUNING: u64 = 256;

/// Which segments a journal has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) segments: Range<u64>,
    pub(crate) last_hash: u64,
    pub(crate) edited_ms: u64,
}

impl Head {
    pub(crate) fn decode(row: Bytes) -> Result<Head, DecodeError> {
        let mut reader = Reader::new(row);
        let segments = reader.varint()?..reader.varint()?;
        Ok(Head { segments, last_hash: reader.u64()?, edited_ms: reader.u64()? })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(36);
        out.varint(self.segments.start);
        out.varint(self.segments.end);
        out.u64(self.last_hash);
        out.u64(self.edited_ms);
        out.finish()
    }
}

/// A segment that is being written.
pub(crate) struct NewSegment(Writer);

impl NewSegment {
    pub(crate) fn after(previous_hash: u64) -> NewSegment {
        let mut out = Writer::new();
        out.u64(previous_hash);
        NewSegment(out)
    }

    /// Adds edits that apply to a page's stored `row`, or else to the page's earlier edits.
    pub(crate) fn add_edits(&mut self, page: u32, form: Form, row: Option<&[u8]>, edits: &[u8]) {
        self.begin_section(page, form, row.is_none());
        self.0.varint((edits.len() + row.map_or(0, |_| HASH_BYTES)) as u64);
        row.into_iter().for_each(|row| self.0.u64(hash_of(row)));
        self.0.raw(edits);
    }

    /// Says that a page's row has all its edits.
    pub(crate) fn add_written(&mut self, page: u32, form: Form) {
        self.begin_section(page, form, false);
        self.0.blob(&[]);
    }

    fn begin_section(&mut self, page: u32, form: Form, continues: bool) {
        self.0.varint(u64::from(page) << 3 | u64::from(continues) << 2 | form as u64);
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.len() - HASH_BYTES
    }

    pub(crate) fn finish(mut self) -> Bytes {
        self.0.take()
    }
}

pub(crate) fn hash_of(row: &[u8]) -> u64 {
    hash64(row, 0)
}

pub(crate) fn previous_hash(segment: &[u8]) -> u64 {
    u64::from_le_bytes(*segment.first_chunk().expect("a segment begins with a hash"))
}

#[derive(Clone, Debug)]
struct Segment {
    row: Bytes,
    hash: u64,
    sections: Vec<Section>,
    /// The bytes of all segments up to this one, from an arbitrary start.
    bytes_through: usize,
}

#[derive(Clone, Debug)]
struct Section {
    page: u32,
    form: Form,
    continues: bool,
    edits: Range<u32>,
    /// The page's section before this one.
    previous: Link,
}

/// Where a section is, and the sums of its edits and those that it continues.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    segment: u64,
    index: u32,
    batches: u16,
    bytes: u16,
    /// The segment that has the first of them.
    oldest: u64,
}

impl Section {
    fn read(places: &mut Places) -> Result<Section, DecodeError> {
        let (header, (start, end)) = (places.varint()?, places.blob()?);
        let form = match header & 3 {
            0 => Form::Names,
            1 => Form::Values,
            2 => Form::Both,
            seen => return Err(DecodeError::unknown("form of a page", seen)),
        };
        let (page, continues, previous) = ((header >> 3) as u32, header & 4 != 0, Link::default());
        Ok(Section { page, form, continues, edits: start..end, previous })
    }
}

impl Segment {
    fn memory_bytes(&self) -> usize {
        self.row.len() + self.sections.capacity() * size_of::<Section>()
    }
}

type Chunk = [Link; CHUNK_PAGES as usize];

/// Consecutive segments in memory, with the last section of each page.
#[derive(Clone, Debug, Default)]
pub(crate) struct Segments {
    first: u64,
    all: VecDeque<Segment>,
    last_sections: IdMap<u32, Box<Chunk>>,
    segment_bytes: usize,
}

impl Segments {
    pub(crate) fn memory_bytes(&self) -> usize {
        self.segment_bytes + self.last_sections.len() * size_of::<Chunk>()
    }

    /// Whether it has all of a journal's segments from `first` up to the one with this number and hash.
    pub(crate) fn has_chain(&self, first: u64, last: u64, hash: u64) -> bool {
        self.first <= first
            && self.all.get((last - self.first) as usize).is_some_and(|it| it.hash == hash)
    }

    /// Makes `rows` the last segments of the journal with this head. It must have those before them.
    pub(crate) fn follow(&mut self, head: &Head, rows: impl ExactSizeIterator<Item = Bytes>) {
        let kept_end = head.segments.end - rows.len() as u64;
        while !self.all.is_empty() && self.end() > kept_end {
            self.drop_last();
        }
        let mut rows = rows.peekable();
        let follows = |row: &Bytes| self.all.back().is_some_and(|it| it.hash == previous_hash(row));
        if !rows.peek().is_some_and(follows) {
            *self = Segments { first: kept_end, ..Segments::default() };
        }
        rows.for_each(|row| self.push(row));
        while self.first + SEGMENTS_BEHIND < head.segments.start {
            self.drop_first();
        }
    }

    fn end(&self) -> u64 {
        self.first + self.all.len() as u64
    }

    fn get(&self, number: u64) -> &Segment {
        &self.all[(number - self.first) as usize]
    }

    fn section(&self, link: Link) -> &Section {
        &self.get(link.segment).sections[link.index as usize]
    }

    fn last_section(&mut self, page: u32) -> &mut Link {
        let new = || Box::new([Link::default(); _]);
        let chunk = self.last_sections.entry(page / CHUNK_PAGES).or_insert_with(new);
        &mut chunk[(page % CHUNK_PAGES) as usize]
    }

    fn push(&mut self, row: Bytes) {
        let (number, mut places, mut sections) =
            (self.end(), Places::new(&row, HASH_BYTES), Vec::new());
        while !places.is_at_end() {
            crate::progress::note();
            let section = Section::read(&mut places);
            let section = section.unwrap_or_else(|error| panic!("a journal's segment: {error}"));
            let last = self.last_section(section.page);
            let before =
                if section.continues { *last } else { Link { oldest: number, ..Link::default() } };
            let link = Link {
                segment: number,
                index: sections.len() as u32,
                batches: before.batches + u16::from(!section.edits.is_empty()),
                bytes: before.bytes + section.edits.len() as u16,
                oldest: before.oldest,
            };
            sections.push(Section { previous: std::mem::replace(last, link), ..section });
        }
        sections.shrink_to_fit();
        let bytes_through = self.all.back().map_or(0, |it| it.bytes_through) + row.len();
        let segment = Segment { hash: hash_of(&row), row, sections, bytes_through };
        self.segment_bytes += segment.memory_bytes();
        self.all.push_back(segment);
    }

    fn drop_last(&mut self) {
        let Some(segment) = self.all.pop_back() else { return };
        self.segment_bytes -= segment.memory_bytes();
        for section in segment.sections.iter().rev() {
            *self.last_section(section.page) = section.previous;
        }
    }

    fn drop_first(&mut self) {
        self.segment_bytes -= self.all.pop_front().map_or(0, |it| it.memory_bytes());
        self.first += 1;
        if self.first.is_multiple_of(SEGMENTS_BETWEEN_PRUNING) {
            self.last_sections.retain(|_, chunk| chunk.iter().any(|it| it.segment >= self.first));
        }
    }
}

/// A journal as one batch sees it.
#[derive(Clone, Debug)]
pub(crate) struct EditJournal {
    pub(crate) head: Head,
    /// They may begin before the head's, and end after them.
    pub(crate) segments: Arc<Segments>,
}

/// The edits that a page's stored row lacks.
pub(crate) struct Pending<'a> {
    segments: &'a Segments,
    last: Link,
}

impl EditJournal {
    /// The page's edits, if it has any.
    pub(crate) fn pending(&self, page: u32) -> Option<Pending<'_>> {
        let (segments, numbers) = (&*self.segments, &self.head.segments);
        let chunk = segments.last_sections.get(&(page / CHUNK_PAGES))?;
        let mut last = chunk[(page % CHUNK_PAGES) as usize];
        while last.segment >= numbers.end {
            last = segments.section(last).previous;
        }
        (last.batches > 0 && last.segment >= numbers.start).then_some(Pending { segments, last })
    }

    /// The bytes of the segments from this one on.
    pub(crate) fn bytes_from(&self, number: u64) -> usize {
        let (first, last) =
            (self.segments.get(number), self.segments.get(self.head.segments.end - 1));
        last.bytes_through - first.bytes_through + first.row.len()
    }

    /// The pages whose oldest pending edits are in this segment.
    pub(crate) fn oldest_in(&self, number: u64) -> impl Iterator<Item = (u32, Form)> {
        let is_oldest = move |it: &&Section| {
            !it.continues && self.pending(it.page).is_some_and(|it| it.last.oldest == number)
        };
        self.segments.get(number).sections.iter().filter(is_oldest).map(|it| (it.page, it.form))
    }

    /// The number and the row of each segment.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (u64, Bytes)> {
        self.head.segments.clone().map(|number| (number, self.segments.get(number).row.clone()))
    }
}

impl Pending<'_> {
    /// How many batches have made them.
    pub(crate) fn batches(&self) -> usize {
        self.last.batches.into()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.last.bytes.into()
    }

    pub(crate) fn last_segment(&self) -> u64 {
        self.last.segment
    }

    /// Stands for all of them, and for the row that they apply to.
    pub(crate) fn hash(&self) -> u64 {
        self.segments.get(self.last.segment).hash
    }

    pub(crate) fn apply_to(&self, node: &mut Node) -> Result<(), DecodeError> {
        let Pending { segments, last } = *self;
        let Section { continues, edits, previous, .. } = segments.section(last);
        let edits = &segments.get(last.segment).row[edits.start as usize..edits.end as usize];
        if *continues {
            Pending { segments, last: *previous }.apply_to(node)?;
            return node.replay(edits);
        }
        let edits = edits.strip_prefix(&hash_of(node.stored()).to_le_bytes());
        node.replay(edits.ok_or(DecodeError::Invalid("edits: they are those of another row"))?)
    }
}
