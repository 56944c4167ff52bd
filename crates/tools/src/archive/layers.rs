//! A shard's keys in an archive: a base, and layers with the keys that have changed since.
//!
//! Each is a segment whose frames are blocks of keys, in the order in which the shard stores them.
//! The newest layer that has a key decides, and may have a tombstone for it. So any number of keys
//! can be merged with one block of each layer in memory.

use super::catalog::Segment;
use super::packs::{Class, Frames, Packs};
use super::store::Archive;
use crate::backup::file::{Key, Part};
use crate::backup::keys::Block;
use crate::backup::snapshot_read::place;
use base::Bytes;
use kit::cli::report::Failed;
use std::collections::VecDeque;

/// Writes one layer.
pub struct LayerWriter {
    database: u32,
    block: Block,
    segment: Segment,
}

/// Reads several layers as one.
pub struct Merge<'a> {
    database: u32,
    /// Oldest first.
    layers: Vec<Layer<'a>>,
    /// The size of the frames so far, before compression.
    pub bytes: u64,
}

struct Layer<'a> {
    frames: Frames<'a>,
    /// The rest of the current block, each with its place.
    keys: VecDeque<(Bytes, Key)>,
}

impl LayerWriter {
    pub fn new(database: u32) -> LayerWriter {
        LayerWriter { database, block: Block::default(), segment: Segment::default() }
    }

    pub fn push(&mut self, packs: &mut Packs, key: Key) -> Result<(), Failed> {
        self.block.push(key).map_or(Ok(()), |keys| self.write(packs, keys))
    }

    pub fn finish(mut self, packs: &mut Packs) -> Result<Segment, Failed> {
        self.block.take().map_or(Ok(()), |keys| self.write(packs, keys)).map(|()| self.segment)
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
        Merge { database, layers: layers.iter().map(layer).collect(), bytes: 0 }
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
        }
        Ok(())
    }
}

/// Writes consecutive layers as one.
pub fn merge(packs: &mut Packs, database: u32, layers: &[Segment]) -> Result<Segment, Failed> {
    let (mut from, mut to) =
        (Merge::new(packs.archive, database, layers), LayerWriter::new(database));
    while let Some(key) = from.next()? {
        to.push(packs, key)?;
    }
    to.finish(packs)
}
