//! What a point consists of: named streams of frames, and where those lie.

use crate::backup::file::many;
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The end of a segment that the next point replaces.
pub const PROVISIONAL: u64 = u64::MAX;

/// All streams of a point, in the order of a restore.
pub type Catalog = BTreeMap<Name, Arc<Stream>>;
/// The first half of a SHA-256.
pub type Digest = u128;

/// What a stream holds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Name {
    /// The keys that a shard has of a database or bucket, as [layers](super::layers). The databases
    /// have the shard 0.
    Keys { database: u32, shard: u64 },
    /// One block of keys of a bucket without a leader.
    Leaderless { database: u32, digest: Digest },
    /// A service's [series](super::series).
    Series { kind: u8, name: Bytes },
    /// One part of a backup of another kind, such as nodes of the tree. `kind` is its first byte.
    Part { kind: u8, digest: Digest },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stream {
    /// What its writer needs at the next point.
    pub note: Bytes,
    /// Oldest first.
    pub segments: Vec<Segment>,
}

/// Frames that are kept or dropped together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Segment {
    /// How often its content has been merged.
    pub level: u8,
    /// In a series, the position at which it ends.
    pub end: u64,
    /// The size of its frames before compression.
    pub bytes: u64,
    pub extents: Vec<Extent>,
}

/// Consecutive frames of one pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Extent {
    pub pack: Pack,
    pub offset: u64,
    pub length: u64,
}

/// A file of frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pack {
    /// The number of the point for which it was written.
    pub point: u64,
    pub id: u128,
}

/// How a stream differs from that of the point before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Removed,
    /// It has `kept` of the earlier segments, after the first `dropped`, and then those of `added`.
    Written {
        dropped: usize,
        kept: usize,
        added: Stream,
    },
}

impl Stream {
    pub fn extents(&self) -> impl Iterator<Item = &Extent> {
        self.segments.iter().flat_map(|segment| &segment.extents)
    }

    /// Its size in the archive.
    pub fn stored_bytes(&self) -> u64 {
        self.extents().map(|extent| extent.length).sum()
    }

    /// Its size before compression.
    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }
}

impl Extent {
    pub fn start(&self) -> (Pack, u64) {
        (self.pack, self.offset)
    }

    /// The offset behind it.
    pub fn end(&self) -> u64 {
        self.offset + self.length
    }
}

impl Segment {
    /// Appends frames with this size before compression.
    pub fn add(&mut self, extent: Extent, bytes: u64) {
        self.bytes += bytes;
        match self.extents.last_mut() {
            Some(last)
                if (last.pack, last.offset + last.length) == (extent.pack, extent.offset) =>
            {
                last.length += extent.length;
            }
            _ => self.extents.push(extent),
        }
    }
}

/// The changes that turn one catalog into another.
pub fn difference(old: &Catalog, new: &Catalog) -> Vec<(Name, Change)> {
    let removed = old.keys().filter(|name| !new.contains_key(name));
    let mut changes = Vec::from_iter(removed.map(|name| (name.clone(), Change::Removed)));
    for (name, stream) in new.iter().filter(|(name, stream)| old.get(name) != Some(stream)) {
        let earlier = old.get(name).map_or(&[][..], |old| &old.segments);
        let dropped =
            earlier.iter().position(|it| Some(it) == stream.segments.first()).unwrap_or(0);
        let kept =
            earlier[dropped..].iter().zip(&stream.segments).take_while(|(a, b)| a == b).count();
        let added =
            Stream { note: stream.note.clone(), segments: stream.segments[kept..].to_vec() };
        changes.push((name.clone(), Change::Written { dropped, kept, added }));
    }
    changes
}

/// The inverse of [`difference`].
pub fn apply(catalog: &mut Catalog, changes: &[(Name, Change)]) -> Result<(), DecodeError> {
    for (name, change) in changes {
        let mut stream = Arc::unwrap_or_clone(catalog.remove(name).unwrap_or_default());
        let Change::Written { dropped, kept, added } = change else { continue };
        if dropped.saturating_add(*kept) > stream.segments.len() {
            return Err(DecodeError::Invalid("change: it keeps segments that do not exist"));
        }
        stream.segments.drain(..dropped);
        stream.segments.truncate(*kept);
        stream.segments.extend(added.segments.iter().cloned());
        catalog.insert(name.clone(), Arc::new(Stream { note: added.note.clone(), ..stream }));
    }
    Ok(())
}

impl Name {
    pub fn encode(&self, out: &mut Writer) {
        match self {
            Name::Keys { database, shard } => {
                out.u8(0);
                out.u32(*database);
                out.varint(*shard);
            }
            Name::Leaderless { database, digest } => {
                out.u8(1);
                out.u32(*database);
                out.u128(*digest);
            }
            Name::Series { kind, name } => {
                out.u8(2);
                out.u8(*kind);
                out.blob(name);
            }
            Name::Part { kind, digest } => {
                out.u8(3);
                out.u8(*kind);
                out.u128(*digest);
            }
        }
    }

    pub fn decode(from: &mut Reader) -> Result<Name, DecodeError> {
        Ok(match from.u8()? {
            0 => Name::Keys { database: from.u32()?, shard: from.varint()? },
            1 => Name::Leaderless { database: from.u32()?, digest: from.u128()? },
            2 => Name::Series { kind: from.u8()?, name: owned(from.blob()?) },
            3 => Name::Part { kind: from.u8()?, digest: from.u128()? },
            seen => return Err(DecodeError::unknown("kind of stream", seen)),
        })
    }
}

impl Change {
    pub fn encode(&self, out: &mut Writer) {
        let Change::Written { dropped, kept, added } = self else { return out.u8(0) };
        out.u8(1);
        out.varint(*dropped as u64);
        out.varint(*kept as u64);
        out.blob(&added.note);
        out.varint(added.segments.len() as u64);
        for Segment { level, end, bytes, extents } in &added.segments {
            out.u8(*level);
            [*end, *bytes, extents.len() as u64].iter().for_each(|number| out.varint(*number));
            for Extent { pack, offset, length } in extents {
                out.varint(pack.point);
                out.u128(pack.id);
                out.varint(*offset);
                out.varint(*length);
            }
        }
    }

    pub fn decode(from: &mut Reader) -> Result<Change, DecodeError> {
        if !from.bool()? {
            return Ok(Change::Removed);
        }
        let extent = |from: &mut Reader| {
            let pack = Pack { point: from.varint()?, id: from.u128()? };
            Ok(Extent { pack, offset: from.varint()?, length: from.varint()? })
        };
        let segment = |from: &mut Reader| {
            let (level, end, bytes) = (from.u8()?, from.varint()?, from.varint()?);
            Ok(Segment { level, end, bytes, extents: many(from, extent)? })
        };
        let (dropped, kept) = (from.varint()? as usize, from.varint()? as usize);
        let added = Stream { note: owned(from.blob()?), segments: many(from, segment)? };
        Ok(Change::Written { dropped, kept, added })
    }
}

/// A slice would keep its whole file in memory.
fn owned(bytes: Bytes) -> Bytes {
    Bytes::copy_from_slice(&bytes)
}
