//! The keys and values of the Meta shards.
//!
//! ```text
//! bucket u16 BE | 00 | end     an entry, with the version as of which it was written
//! bucket u16 BE | 01           the same for the last shard of a bucket
//! 00 00                        the fence: the version of the newest flush
//! ```
//!
//! An entry is stored under the *end* of its range. The entry of a position is then the first one
//! behind that position's key, which one forward scan finds.

use super::FORMAT;
use super::index::Entry;
use super::pack::encoded;
use base::codec::{DecodeError, Reader};
use base::{Bytes, Key, KeyRange};

/// The key that every flush reads and writes, so that an older one never overwrites a newer one.
pub const FENCE: Key = Key::from_static(&[0, 0]);

/// The key of the entry that ends there.
pub fn key(bucket: u16, end: Option<&[u8]>) -> Key {
    [&bucket.to_be_bytes()[..], &[end.is_none().into()], end.unwrap_or_default()].concat().into()
}

/// The keys of the entry that has a position, and of the later entries of its bucket.
pub fn keys_from(bucket: u16, position: &[u8]) -> KeyRange {
    let start = [&key(bucket, Some(position))[..], &[0]].concat().into();
    KeyRange { start, ..keys_of(bucket) }
}

/// The keys of all entries of a bucket.
pub fn keys_of(bucket: u16) -> KeyRange {
    KeyRange::of_prefix(&bucket.to_be_bytes())
}

/// The value of an entry that is true as of a version.
pub fn value(version: u64, entry: &Entry) -> Bytes {
    encoded(|out| {
        out.u64(version);
        entry.encode(out);
    })
}

/// The inverse of [`value`].
pub fn read_value(value: Bytes) -> Result<(u64, Entry), DecodeError> {
    let mut reader = Reader::new(value);
    match reader.u8()? {
        FORMAT => Ok((reader.u64()?, Entry::decode(&mut reader)?)),
        seen => Err(DecodeError::unknown("format of an index entry", seen)),
    }
}
