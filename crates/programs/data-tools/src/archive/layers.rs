//! A shard's keys in an archive: a base, and layers with the keys that have changed since.
//!
//! Each is a segment whose frames are blocks of keys, in the order in which the shard stores them.
//! The newest layer that has a key decides, and may have a tombstone for it. So any number of keys
//! can be merged with one block of each layer in memory.

use super::catalog::{Extent, Pack, Segment};
use super::collections::{self, Collections, Cutter};
use super::packs::{Class, Frames, Packs};
use super::store::Archive;
use crate::backup::file::{Key, Part, SLICE};
use crate::backup::keys::Block;
use crate::backup::snapshot_read::place;
use base::Bytes;
use kit::cli::report::Failed;
use kit::handle::locked;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;

/// How many decoded blocks [`Bookmarks`] keep.
const BLOCKS_KEPT: usize = 32;

/// Writes one layer.
pub struct LayerWriter {
    database: u32,
    block: Block,
    segment: Segment,
    /// The layers before it.
    earlier: Vec<Segment>,
    cutter: Cutter,
    /// The shard's large collections.
    known: Collections,
    /// The frames that the current collection had, and those that it has now.
    current: Option<(collections::Frames, collections::Frames)>,
    /// The frames of the collections that this layer replaces.
    replaced: Vec<Extent>,
}

/// What earlier reads have found, so that a read of a few keys need not begin with a shard's first.
#[derive(Default)]
pub struct Bookmarks {
    /// By the start of a frame, its length and the place of its last key.
    frames: BTreeMap<FrameStart, (u64, Bytes)>,
    blocks: VecDeque<(FrameStart, Vec<(Bytes, Key)>)>,
}

type FrameStart = (Pack, u64);

/// Reads several layers as one.
pub struct Merge<'a> {
    database: u32,
    /// Oldest first.
    layers: Vec<Layer<'a>>,
    /// The size of the frames so far, before compression.
    pub bytes: u64,
    bookmarks: Option<&'a Mutex<Bookmarks>>,
}

struct Layer<'a> {
    frames: Frames<'a>,
    /// The rest of the current block, each with its place.
    keys: VecDeque<(Bytes, Key)>,
}

impl LayerWriter {
    /// A layer on top of these. Without any, it is a base.
    pub fn new(database: u32, earlier: Vec<Segment>, known: Collections) -> LayerWriter {
        let (block, segment, cutter, current, replaced) = Default::default();
        LayerWriter { database, block, segment, earlier, cutter, known, current, replaced }
    }

    pub fn push(&mut self, packs: &mut Packs, key: Key) -> Result<(), Failed> {
        for key in self.cutter.cut(key) {
            if key.kind == SLICE {
                self.add_piece(packs, key)?;
                continue;
            }
            match self.current.take() {
                Some((_, frames)) => drop(self.known.insert(key.key.clone(), frames)),
                None => drop(self.replace(&key.key)),
            }
            self.add(packs, key)?;
        }
        Ok(())
    }

    /// All layers of the shard, and its large collections.
    pub fn finish(mut self, packs: &mut Packs) -> Result<(Vec<Segment>, Collections), Failed> {
        self.end_block(packs)?;
        collections::remove(&mut self.earlier, self.replaced);
        self.earlier.push(self.segment);
        Ok((self.earlier, self.known))
    }

    /// Gives back the large collections of a layer that has got no key.
    pub fn abandon(self) -> Collections {
        self.known
    }

    fn add(&mut self, packs: &mut Packs, key: Key) -> Result<(), Failed> {
        self.block.push(key).map_or(Ok(()), |keys| self.write(packs, keys))
    }

    fn end_block(&mut self, packs: &mut Packs) -> Result<(), Failed> {
        self.block.take().map_or(Ok(()), |keys| self.write(packs, keys))
    }

    /// The frames that a key has in the earlier layers, which lose them.
    fn replace(&mut self, key: &Bytes) -> collections::Frames {
        let old = self.known.remove(key).filter(|it| it.lie_in(&self.earlier)).unwrap_or_default();
        self.replaced.extend(old.extents.values());
        old
    }

    fn add_piece(&mut self, packs: &mut Packs, piece: Key) -> Result<(), Failed> {
        if self.current.is_none() {
            self.end_block(packs)?;
            // A few surviving pieces would otherwise keep ever more packs from being pruned.
            let old = Some(self.replace(&piece.key)).filter(|it| it.rewritten_bytes < it.bytes);
            let old = old.unwrap_or_default();
            let new =
                collections::Frames { rewritten_bytes: old.rewritten_bytes, ..<_>::default() };
            self.current = Some((old, new));
        }
        let (old, new) = self.current.as_mut().expect("it has begun");
        let (body, digest) = frame_of(self.database, piece);
        let (extent, bytes) = match old.extents.get(&digest).or(new.extents.get(&digest)) {
            Some(extent) => (*extent, 0),
            None => {
                let mut alone = Segment::default();
                packs.put(Class::Collections, &body, &mut alone)?;
                new.rewritten_bytes += if old.extents.is_empty() { 0 } else { alone.bytes };
                (alone.extents[0], alone.bytes)
            }
        };
        new.bytes += body.len() as u64;
        new.extents.insert(digest, extent);
        self.segment.add(extent, bytes);
        Ok(())
    }

    fn write(&mut self, packs: &mut Packs, keys: Vec<Key>) -> Result<(), Failed> {
        let body = Part::Keys { database: self.database, keys }.encode();
        packs.put(Class::Keys, &body, &mut self.segment)
    }
}

impl<'a> Merge<'a> {
    pub fn new(archive: &'a Archive, database: u32, layers: &[Segment]) -> Merge<'a> {
        let layer = |segment: &Segment| Layer {
            frames: Frames::new(archive, segment.extents.clone()),
            keys: VecDeque::new(),
        };
        Merge { database, layers: layers.iter().map(layer).collect(), bytes: 0, bookmarks: None }
    }

    /// The same, but it may leave out the keys before a place.
    pub fn near(archive: &'a Archive, database: u32, layers: &[Segment], start: &[u8]) -> Self {
        let bookmarks = locked(&archive.bookmarks);
        let layer = |segment: &Segment| {
            let mut extents = VecDeque::from(segment.extents.clone());
            let keys = bookmarks.skip(&mut extents, start);
            Layer { frames: Frames::new(archive, extents), keys }
        };
        let layers = layers.iter().map(layer).collect();
        Merge { database, layers, bytes: 0, bookmarks: Some(&archive.bookmarks) }
    }

    /// The next entry. A collection in slices has several.
    pub fn next(&mut self) -> Result<Option<Key>, Failed> {
        for at in 0..self.layers.len() {
            self.fill(at)?;
        }
        // Of equal places, the first in this order is the newest.
        let heads = self.layers.iter().enumerate().rev();
        let heads = heads.filter_map(|(at, layer)| Some((at, &layer.keys.front()?.0)));
        let Some((newest, _)) = heads.min_by_key(|(_, place)| *place) else { return Ok(None) };
        let (place, key) = self.layers[newest].keys.pop_front().expect("it has a head");
        for older in 0..newest {
            while self.layers[older].keys.front().is_some_and(|head| head.0 == place) {
                self.layers[older].keys.pop_front();
                self.fill(older)?;
            }
        }
        Ok(Some(key))
    }

    fn fill(&mut self, at: usize) -> Result<(), Failed> {
        let (Layer { frames, keys }, bucket) = (&mut self.layers[at], self.database as u16);
        while keys.is_empty()
            && let Some(body) = frames.next()?
        {
            self.bytes += body.len() as u64;
            let Ok(Part::Keys { keys: block, .. }) = Part::decode(body) else {
                return Err(frames.damaged("a frame is not a block of keys"));
            };
            keys.extend(block.into_iter().map(|key| (place(bucket, &key.key), key)));
            if let (Some(bookmarks), Some(frame)) = (self.bookmarks, frames.last) {
                locked(bookmarks).note(frame, keys);
            }
        }
        Ok(())
    }
}

impl Bookmarks {
    fn note(&mut self, frame: Extent, keys: &VecDeque<(Bytes, Key)>) {
        let Some((last, _)) = keys.back() else { return };
        self.frames.insert(frame.start(), (frame.length, Bytes::copy_from_slice(last)));
        self.blocks.truncate(BLOCKS_KEPT - 1);
        self.blocks.push_front((frame.start(), keys.iter().cloned().collect()));
    }

    /// Drops the frames that are known to end before a place. If the next one is in memory, it
    /// drops that too, and returns its keys from there on.
    fn skip(&self, extents: &mut VecDeque<Extent>, start: &[u8]) -> VecDeque<(Bytes, Key)> {
        while let Some(extent) = extents.front_mut()
            && let Some((length, last)) = self.frames.get(&extent.start())
        {
            let block = self.blocks.iter().find(|(at, _)| *at == extent.start());
            if **last >= *start && block.is_none() {
                break;
            }
            (extent.offset, extent.length) = (extent.offset + length, extent.length - length);
            if extent.length == 0 {
                extents.pop_front();
            }
            if let Some((_, keys)) = block.filter(|_| **last >= *start) {
                return keys[keys.partition_point(|it| *it.0 < *start)..].iter().cloned().collect();
            }
        }
        VecDeque::new()
    }
}

/// The body of the frame with one piece, and the first half of its SHA-256.
fn frame_of(database: u32, piece: Key) -> (Bytes, u128) {
    let body = Part::Keys { database, keys: vec![piece] }.encode();
    let digest = ring::digest::digest(&ring::digest::SHA256, &body);
    (body, u128::from_le_bytes(*digest.as_ref().first_chunk().expect("32 bytes")))
}

/// Writes consecutive layers as one. The pieces of the known collections stay where they are.
pub fn merge(
    packs: &mut Packs,
    database: u32,
    layers: &[Segment],
    known: &Collections,
) -> Result<Segment, Failed> {
    let mut from = Merge::new(packs.archive, database, layers);
    let mut to = LayerWriter::new(database, Vec::new(), Collections::new());
    let known = BTreeMap::from_iter(known.iter().filter(|(_, frames)| frames.lie_in(layers)));
    while let Some(key) = from.next()? {
        let frames = known.get(&key.key).filter(|_| key.kind == SLICE);
        match frames.and_then(|it| it.extents.get(&frame_of(database, key.clone()).1)) {
            Some(extent) => to.end_block(packs).map(|()| to.segment.add(*extent, 0))?,
            None => to.add(packs, key)?,
        }
    }
    to.end_block(packs).map(|()| to.segment)
}
