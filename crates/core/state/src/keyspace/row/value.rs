//! The encoding of the row of a key: its version, expiry, type and value.

use crate::changes::RowKey;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Stamp};

const FORMAT: u8 = 1;
/// The bit of a collection's first byte which says that its last change left a journal. The row's flags
/// repeat it.
pub(crate) const MAY_HAVE_JOURNAL: u8 = 1 << 3;
pub(super) const HAS_EXPIRY: u8 = 1 << 0;
/// The value belongs to a transaction that is not decided yet. No version writes it so far.
const INTENT: u8 = 1 << 1;
/// The upper bits of the flags say which type the value has.
const KIND_SHIFT: u32 = 4;

/// What type a key's value has. Its number is part of the row's format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Bytes.
    #[default]
    String = 0,
    /// A list.
    List = 1,
    /// A set.
    Set = 2,
    /// A sorted set.
    SortedSet = 3,
    /// A hash.
    Hash = 4,
    /// A stream.
    Stream = 5,
}

impl Kind {
    const ALL: [Kind; 6] =
        [Kind::String, Kind::List, Kind::Set, Kind::SortedSet, Kind::Hash, Kind::Stream];

    /// The type of that number.
    pub fn of(number: u8) -> Option<Kind> {
        Kind::ALL.get(usize::from(number)).copied()
    }

    /// The type of that name, in letters of any case.
    pub fn of_name(name: &[u8]) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| name.eq_ignore_ascii_case(kind.name().as_bytes()))
    }

    /// Its name, as TYPE answers it.
    pub fn name(self) -> &'static str {
        match self {
            Kind::String => "string",
            Kind::List => "list",
            Kind::Set => "set",
            Kind::SortedSet => "zset",
            Kind::Hash => "hash",
            Kind::Stream => "stream",
        }
    }
}

/// A key's value with what we know about it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// When it was last written: the key's version.
    pub stamp: Stamp,
    /// When the key ends, in milliseconds since the Unix epoch; `None`: never.
    pub expires_at_ms: Option<u64>,
    /// The value's type.
    pub kind: Kind,
    /// The value.
    pub value: Bytes,
}

impl Row {
    /// Whether the key still exists when the shard's time is `stamp`.
    pub fn live(&self, stamp: Stamp) -> bool {
        self.expires_at_ms.is_none_or(|end| end > stamp.millis())
    }

    pub(crate) fn may_have_journal(&self) -> bool {
        self.kind != Kind::String
            && self.value.first().is_some_and(|form| form & MAY_HAVE_JOURNAL != 0)
    }

    /// The row's bytes.
    pub fn encode(&self) -> Bytes {
        let expiry = if self.expires_at_ms.is_some() { 8 } else { 0 };
        let mut out = Writer::with_capacity(10 + expiry + self.value.len());
        let expires = if self.expires_at_ms.is_some() { HAS_EXPIRY } else { 0 };
        let journal = if self.may_have_journal() { MAY_HAVE_JOURNAL } else { 0 };
        let flags = expires | journal | (self.kind as u8) << KIND_SHIFT;
        let [a, b, c, d, e, f, g, h] = self.stamp.0.to_le_bytes();
        out.raw(&[FORMAT, flags, a, b, c, d, e, f, g, h]);
        if let Some(end) = self.expires_at_ms {
            out.u64(end);
        }
        out.raw(&self.value);
        out.finish()
    }

    /// The inverse of [`Row::encode`]; the value shares the memory of `bytes`.
    pub fn decode(bytes: Bytes) -> Result<Row, DecodeError> {
        let mut reader = Reader::new(bytes);
        let format = reader.u8()?;
        if format != FORMAT {
            return Err(DecodeError::unknown("row format", format));
        }
        let flags = reader.u8()?;
        if flags & INTENT != 0 {
            return Err(DecodeError::Invalid("row: an intent, which this version never writes"));
        }
        let kind = Kind::of(flags >> KIND_SHIFT);
        let (Some(kind), 0) = (kind, flags & 0xf & !(HAS_EXPIRY | MAY_HAVE_JOURNAL)) else {
            return Err(DecodeError::unknown("row flags", flags));
        };
        Ok(Row {
            stamp: Stamp(reader.u64()?),
            expires_at_ms: if flags & HAS_EXPIRY != 0 { Some(reader.u64()?) } else { None },
            kind,
            value: reader.rest(),
        })
    }

    /// The value in a row's bytes, if it is a string that never expires. Most rows are, and this
    /// is much cheaper than [`Row::decode`].
    pub fn lasting_string(bytes: &[u8]) -> Option<&[u8]> {
        bytes.strip_prefix(&[FORMAT, (Kind::String as u8) << KIND_SHIFT])?.get(size_of::<u64>()..)
    }

    /// The row that our own tables hold at `at`. Its bytes passed a checksum on the way here, so
    /// one that can't be read was written by a newer version: going on would be wrong, and the
    /// replica stops.
    pub(crate) fn of_table(at: &RowKey, bytes: Bytes) -> Row {
        match Row::decode(bytes) {
            Ok(row) => row,
            Err(error) => panic!("row {:?} of space {}: {error}", at.key, at.space.0),
        }
    }
}
