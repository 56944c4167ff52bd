//! A service's blocks in an archive. Each block is a frame, and each series a stream.

use super::catalog::{Catalog, Name, PROVISIONAL, Segment, Stream};
use super::packs::{Class, Frames, Packs};
use base::Bytes;
use cmdline::progress::Progress;
use kit::backup::Blocks;
use kit::cli::report::Failed;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A segment takes no more blocks once it has this size, because it can only be dropped whole.
const SEGMENT_BYTES: u64 = 8 << 20;

/// Takes the blocks of one service for one point.
pub struct SeriesWriter<'a, 'b> {
    kind: u8,
    catalog: &'a mut Catalog,
    packs: &'a mut Packs<'b>,
    progress: &'a mut Progress,
    /// The names of the series that the service has opened.
    pub opened: BTreeSet<Bytes>,
    name: Bytes,
    /// The open series, once it is being changed.
    segments: Option<Vec<Segment>>,
    /// Whether the last of those segments is of this point.
    is_last_new: bool,
    provisional: Segment,
}

impl<'a, 'b> SeriesWriter<'a, 'b> {
    pub fn new(
        kind: u8,
        catalog: &'a mut Catalog,
        packs: &'a mut Packs<'b>,
        progress: &'a mut Progress,
    ) -> SeriesWriter<'a, 'b> {
        let (opened, name, segments, is_last_new, provisional) = Default::default();
        SeriesWriter {
            kind,
            catalog,
            packs,
            progress,
            opened,
            name,
            segments,
            is_last_new,
            provisional,
        }
    }

    fn name(&self) -> Name {
        Name::Series { kind: self.kind, name: self.name.clone() }
    }

    fn segments(&mut self) -> &mut Vec<Segment> {
        let known = self.catalog.get(&self.name());
        self.segments.get_or_insert_with(|| known.map(|it| it.segments.clone()).unwrap_or_default())
    }
}

impl Blocks for SeriesWriter<'_, '_> {
    fn open(&mut self, series: &[u8]) -> Option<Bytes> {
        self.name = Bytes::copy_from_slice(series);
        self.opened.insert(self.name.clone());
        (self.segments, self.is_last_new, self.provisional) = Default::default();
        self.catalog.get(&self.name()).map(|stream| stream.note.clone())
    }

    fn rewind(&mut self, position: u64) {
        self.segments().retain(|segment| segment.end != PROVISIONAL && segment.end > position);
        (self.is_last_new, self.provisional) = Default::default();
    }

    fn put(&mut self, block: Bytes) -> Result<(), Failed> {
        self.progress.add(0, block.len() as u64);
        self.packs.put(Class::Series(self.kind), &block, &mut self.provisional)
    }

    fn settle(&mut self, end: u64) {
        let new = std::mem::take(&mut self.provisional);
        let is_last_new = std::mem::replace(&mut self.is_last_new, true);
        let segments = self.segments();
        match segments.last_mut().filter(|last| is_last_new && last.bytes < SEGMENT_BYTES) {
            Some(last) => {
                new.extents.into_iter().for_each(|extent| last.add(extent, 0));
                (last.end, last.bytes) = (end, last.bytes + new.bytes);
            }
            None => segments.push(Segment { end, ..new }),
        }
    }

    fn close(&mut self, note: Bytes) {
        let rest = Segment { end: PROVISIONAL, ..std::mem::take(&mut self.provisional) };
        let mut segments = std::mem::take(self.segments());
        segments.extend((!rest.extents.is_empty()).then_some(rest));
        self.catalog.insert(self.name(), Arc::new(Stream { note, segments }));
    }
}

/// Writes consecutive segments as one.
pub fn join(packs: &mut Packs, kind: u8, segments: &[Segment]) -> Result<Segment, Failed> {
    let mut frames = Frames::new(packs.archive, segments.iter().flat_map(|it| it.extents.clone()));
    let mut joined = Segment { end: segments.last().map_or(0, |it| it.end), ..Segment::default() };
    while let Some(block) = frames.next()? {
        packs.put(Class::Series(kind), &block, &mut joined)?;
    }
    Ok(joined)
}
