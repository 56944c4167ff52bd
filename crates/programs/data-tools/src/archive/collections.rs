//! Stores a large collection so that a point writes only the pieces of it that have changed.
//!
//! The collection is cut after elements that their own hash chooses, so a change moves no other cut.
//! Each piece is a [slice](SLICE) in a frame of its own. A layer that has the collection again names
//! the frames of the unchanged pieces once more, and the earlier layers give them up. To a reader it
//! is a collection in slices like any other.

use super::catalog::{Extent, Name, Segment};
use crate::backup::file::{DUMP, Key, SLICE, SLICES_END};
use base::Bytes;
use base::checksum::hash64;
use state::redis::rdb::{Stream, Value};
use std::collections::BTreeMap;

/// A smaller collection is stored whole.
const WHOLE_BYTES_MAX: usize = 128 << 10;
/// The bytes of a piece: at least, about so many more on average, and at most.
const PIECE_BYTES: (usize, u64, usize) = (4 << 10, 24 << 10, 256 << 10);

/// The large collections that this archiver has written, by shard and key.
pub type Known = BTreeMap<Name, Collections>;
pub type Collections = BTreeMap<Bytes, Frames>;

/// Where the pieces of a collection lie. These frames have nothing else.
#[derive(Default)]
pub struct Frames {
    /// By the digest of the frame's body.
    pub extents: BTreeMap<u128, Extent>,
    /// Its size, and how much has been written since it was last written whole.
    pub bytes: u64,
    pub rewritten_bytes: u64,
}

/// Cuts collections into pieces.
#[derive(Default)]
pub struct Cutter {
    is_within: bool,
    /// The elements after the last cut.
    rest: Option<Value>,
}

impl Cutter {
    /// The entries that take the place of one. Only pieces are of the kind [`SLICE`].
    pub fn cut(&mut self, key: Key) -> Vec<Key> {
        let is_large = key.kind == SLICE || key.kind == DUMP && key.value.len() > WHOLE_BYTES_MAX;
        let value = is_large.then(|| Value::restore(key.value.clone()).ok()).flatten();
        let mut pieces = match value {
            Some(value) if key.kind == SLICE || value.elements() > 1 => self.add(value),
            _ if key.kind == SLICES_END => Vec::new(),
            _ => return vec![key],
        };
        if key.kind != SLICE {
            pieces.extend(std::mem::take(self).rest);
        }
        let slice = |piece: Value| Key {
            key: key.key.clone(),
            kind: SLICE,
            ends_at_ms: None,
            value: piece.dump(),
        };
        let end = || match key.kind {
            SLICES_END => key.clone(),
            _ => Key { kind: SLICES_END, value: Bytes::new(), ..key.clone() },
        };
        pieces.into_iter().map(slice).chain((key.kind != SLICE).then(end)).collect()
    }

    fn add(&mut self, mut value: Value) -> Vec<Value> {
        let mut pieces = Vec::new();
        // A stream's first slice has its counters and groups, which change with every command.
        if let (Value::Stream(stream), false) = (&mut value, self.is_within) {
            let entries = stream.entries.split_off(stream.entries.len().min(1));
            let rest = Value::Stream(Box::new(Stream { entries, ..Stream::default() }));
            pieces.push(std::mem::replace(&mut value, rest));
        }
        self.is_within = true;
        if let Some(rest) = self.rest.take() {
            match std::mem::discriminant(&rest) == std::mem::discriminant(&value) {
                true => value = rest.join(value).expect("they are of one type"),
                false => pieces.push(rest),
            }
        }
        let mut parts = match value {
            Value::String(_) => vec![value],
            Value::List(all) => split(all, |it| weigh(it, 0), Value::List),
            Value::Set(all) => split(all, |it| weigh(it, 0), Value::Set),
            Value::SortedSet(all) => split(all, |it| weigh(&it.0, 8), Value::SortedSet),
            Value::Hash(all) => split(all, |it| weigh(&it.0, it.1.len()), Value::Hash),
            Value::ExpiringHash(all) => {
                split(all, |it| weigh(&it.0, it.1.len()), Value::ExpiringHash)
            }
            Value::Stream(stream) => split(
                stream.entries,
                |((ms, number), fields)| {
                    let id = [ms.to_le_bytes(), number.to_le_bytes()];
                    weigh(id.as_flattened(), fields.iter().map(Bytes::len).sum())
                },
                |entries| {
                    let last = entries.last().map(|it| it.0).unwrap_or_default();
                    let added = entries.len() as u64;
                    Value::Stream(Box::new(Stream { entries, last, added, ..Stream::default() }))
                },
            ),
        };
        self.rest = parts.pop().filter(|rest| rest.elements() > 0);
        pieces.extend(parts);
        pieces
    }
}

/// An element's hash and size.
fn weigh(name: &[u8], more: usize) -> (u64, usize) {
    (hash64(name, 0), 1 + name.len() + more)
}

/// The finished pieces, and then the rest, which may be empty.
fn split<T>(
    elements: Vec<T>,
    weigh: impl Fn(&T) -> (u64, usize),
    make: impl Fn(Vec<T>) -> Value,
) -> Vec<Value> {
    let (least, mean, most) = PIECE_BYTES;
    let (mut pieces, mut piece, mut bytes) = (Vec::new(), Vec::new(), 0);
    for element in elements {
        let (hash, size) = weigh(&element);
        piece.push(element);
        bytes += size;
        if bytes >= most || bytes >= least && hash % mean < size as u64 {
            pieces.push(make(std::mem::take(&mut piece)));
            bytes = 0;
        }
    }
    pieces.push(make(piece));
    pieces
}

impl Frames {
    /// Whether these segments have all of them. They do not after an attempt that has failed.
    pub fn lie_in(&self, segments: &[Segment]) -> bool {
        let mut all = Vec::from_iter(segments.iter().flat_map(|it| it.extents.iter().copied()));
        all.sort_unstable();
        self.extents.values().all(|frame| {
            let before = &all[..all.partition_point(|it| it.start() <= frame.start())];
            let mut of_pack = before.iter().rev().take_while(|it| it.pack == frame.pack);
            of_pack.any(|it| frame.end() <= it.end())
        })
    }
}

/// Takes frames out of segments.
pub fn remove(segments: &mut [Segment], mut frames: Vec<Extent>) {
    frames.sort_unstable();
    for segment in segments.iter_mut().filter(|_| !frames.is_empty()) {
        let mut kept = Vec::new();
        for extent in &segment.extents {
            let later = &frames[frames.partition_point(|it| it.start() < extent.start())..];
            let within = |it: &&Extent| it.pack == extent.pack && it.end() <= extent.end();
            let mut offset = extent.offset;
            let holes = later.iter().take_while(within).map(|it| (it.offset, it.end()));
            for (start, end) in holes.chain([(extent.end(), extent.end())]) {
                let length = start.saturating_sub(offset);
                kept.extend((length > 0).then_some(Extent { pack: extent.pack, offset, length }));
                offset = end;
            }
        }
        segment.extents = kept;
    }
}
