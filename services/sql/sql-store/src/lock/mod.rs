//! What a lock covers, and the sets of locks that nodes and the manager both keep.

pub mod branch;
pub mod listing;
mod set;
pub mod spilled;

pub use set::LockSet;

use crate::Mode;
use crate::layout::variants;
use crate::range_set::ends_after;
use base::KeyRange;
use bytes::Bytes;

/// How the targets that are names begin.
const NAMES: &[u8] = b"n";

pub type Locks = Vec<(Target, Mode)>;

/// What is locked. Keys and names begin with different bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    Point(Bytes),
    Range(KeyRange),
}

variants!(Mode: 0 Shared, 1 Exclusive);
variants!(Target: 0 Point(key), 1 Range(range));

impl Target {
    pub fn key(key: &[u8]) -> Target {
        Target::Point(crate::layout::data_key(key))
    }

    /// The key of the row whose primary key is this integer. A caller that spells its keys otherwise
    /// still locks them, with a request of their own.
    pub fn numbered(prefix: &[u8], id: u64) -> Target {
        let digits = &id.to_be_bytes()[id.leading_zeros() as usize / 8..];
        Target::key(&[prefix, &[0x80 + digits.len() as u8], digits].concat())
    }

    pub fn range(range: &KeyRange) -> Target {
        Target::Range(crate::layout::data_range(range))
    }

    pub fn name(name: &[u8]) -> Target {
        Target::Point(name_point(name))
    }

    pub fn is_name(&self) -> bool {
        self.point().is_some_and(|point| point.starts_with(NAMES))
    }

    pub fn point(&self) -> Option<&Bytes> {
        if let Target::Point(point) = self { Some(point) } else { None }
    }

    pub fn start(&self) -> &Bytes {
        match self {
            Target::Point(start) | Target::Range(KeyRange { start, .. }) => start,
        }
    }

    /// Whether a key lies in it or before it.
    pub fn reaches(&self, key: &[u8]) -> bool {
        match self {
            Target::Point(point) => key <= &point[..],
            Target::Range(range) => ends_after(&range.end, key),
        }
    }

    pub fn is_empty(&self) -> bool {
        !self.reaches(self.start())
    }

    pub fn overlaps(&self, other: &Target) -> bool {
        let start = self.start().max(other.start());
        self.reaches(start) && other.reaches(start)
    }

    /// About what it takes in a message.
    pub fn size(&self) -> usize {
        let end = if let Target::Range(range) = self { range.end.as_ref() } else { None };
        16 + self.start().len() + end.map_or(0, Bytes::len)
    }
}

pub fn name_point(name: &[u8]) -> Bytes {
    [NAMES, name].concat().into()
}
