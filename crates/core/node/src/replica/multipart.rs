//! Entries that are too large for the log, and are logged in parts.
//!
//! A batch or a script's changes may be larger than a segment of the log, a frame between nodes or the
//! work of a turn. The leader then cuts the entry's data into parts and logs a few at a time, while its
//! other writes wait (`write/upload.rs`).
//!
//! ```text
//! 17: INCR a | 18: part 0 | 19: part 1 | 20: part 2, the last | 21: ...
//! applied to 17 ........................ applied to 20, with the first part's stamp
//! ```
//!
//! A part changes nothing. Replicas pass it, and keep reporting 17 as their applied index to tables,
//! snapshots and clients. After a restart or a snapshot a replica therefore begins before the first part,
//! and finds all of them in the log. Only strong reads need not wait for the passed parts. Once the last
//! part is committed, all of them are applied as one entry.
//!
//! If the leader fails on the way, the parts have no last one. The next command or the next leader's first
//! entry voids them, on every replica at the same place.

use super::member::Member;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Entry, EntryKind, Index, Membership, ShardId, Stamp, Term};
use bytes::BytesMut;

/// Where an entry has the count of its commands, a part has none.
const NONE: u32 = 0;
const FORMAT: u8 = 1;
/// Bytes of a part before its data.
pub(super) const HEAD: usize = 10;
/// A part, as an entry's data has it.
pub(super) struct Part {
    number: u32,
    last: bool,
    data: Bytes,
}

impl Part {
    pub(super) fn encode(number: u32, last: bool, data: &[u8]) -> Bytes {
        let mut out = Writer::with_capacity(HEAD + data.len());
        out.u32(NONE);
        out.u8(FORMAT);
        out.bool(last);
        out.u32(number);
        out.raw(data);
        out.finish()
    }

    fn is(entry: &Entry) -> bool {
        entry.kind == EntryKind::Command && entry.data.starts_with(&NONE.to_le_bytes())
    }

    /// The part that an entry is, if it is one.
    fn of(entry: &Entry) -> Option<Part> {
        Part::is(entry).then(|| {
            Part::decode(&entry.data)
                .unwrap_or_else(|error| panic!("entry {}: {error}", entry.index))
        })
    }

    fn decode(data: &Bytes) -> Result<Part, DecodeError> {
        let mut reader = Reader::new(data.clone());
        reader.u32()?;
        match reader.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("format of an entry's part", seen)),
        }
        let (last, number) = (reader.bool()?, reader.u32()?);
        Ok(Part { number, last, data: data.slice(data.len() - reader.left()..) })
    }
}

/// Parts that this replica has passed by.
#[derive(Debug, Default)]
pub(super) struct Parts {
    /// The last entry that was passed by.
    passed: Index,
    /// The first part, its stamp and its term, and how many there were; unless they are void.
    begun: Option<(Index, Stamp, Term, u32)>,
    /// All of them as one entry.
    whole: Option<Entry>,
    /// What an entry among them said.
    membership: Option<Membership>,
}

impl Parts {
    /// The last entry that was passed.
    pub fn passed(&self) -> Index {
        self.passed
    }

    /// Whether an entry is a part or comes behind one, so that [`Parts::pass`] has to see it.
    pub fn is_among(&self, entry: &Entry, applied: Index) -> bool {
        self.begun.is_some() || self.passed > applied || Part::is(entry)
    }

    /// Passes an entry by, or says what is to be applied now: all parts as one, or what came behind them.
    /// If the entry is ours, its commands are known and the parts need not be joined.
    pub fn pass(&mut self, member: &Member, entry: &Entry, is_ours: bool) -> Option<Entry> {
        if let Some(whole) = &self.whole {
            return Some(whole.clone()); // It waited for rows, or is half applied.
        }
        if let Some(part) = Part::of(entry) {
            let begun = match (part.number, self.begun) {
                (0, _) => (entry.index, entry.stamp, entry.term, 0),
                (number, Some(begun)) if (begun.2, begun.3 + 1) == (entry.term, number) => begun,
                (number, _) => panic!(
                    "{} entry {}: part {number} does not follow what is before it; run \"underpin node \
                     rebuild\"",
                    member.id, entry.index
                ),
            };
            self.begun = Some((begun.0, begun.1, begun.2, part.number));
            if part.last {
                let data = if is_ours { Bytes::new() } else { join(member, begun.0, entry) };
                self.whole = Some(Entry { stamp: begun.1, data, ..entry.clone() });
                return self.whole.clone();
            }
        } else if let Some((.., term, _)) = self.begun
            && (entry.kind, entry.term) == (EntryKind::Membership, term)
        {
            self.membership = Some(membership(member.id, entry));
        } else {
            self.begun = None;
            return Some(entry.clone());
        }
        self.passed = entry.index;
        None
    }

    /// Forgets the parts, which are applied or void. Returns the membership of an entry among them.
    pub fn end(&mut self) -> Option<Membership> {
        std::mem::take(self).membership
    }
}

/// The data of all parts from `first` to the last.
fn join(member: &Member, first: Index, last: &Entry) -> Bytes {
    let entries = member.raft.entries(first.prev(), last.index, usize::MAX);
    let mut whole = BytesMut::with_capacity(entries.iter().map(|entry| entry.data.len()).sum());
    for part in entries.iter().filter_map(Part::of) {
        whole.extend_from_slice(&part.data);
    }
    whole.freeze()
}

/// The membership that an entry sets.
pub(super) fn membership(shard: ShardId, entry: &Entry) -> Membership {
    Membership::decode(&mut Reader::new(entry.data.clone()))
        .unwrap_or_else(|e| panic!("{shard} entry {}: {e}", entry.index))
}
