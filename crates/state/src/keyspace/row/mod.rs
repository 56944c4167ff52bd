//! How a key's value lies in a row, and where the row lies.
//!
//! ```text
//! row of a key     format 1 | flags | stamp u64 | [expiry in ms u64] | value
//!                  the flags' upper four bits: the value's type
//! its place        Space(1 + bucket): 01 | slot(key) u64 BE | key
//! expiry index     Space::SHARD:      02 | expiry in ms u64 BE | bucket u16 BE | key, empty
//! session          Space::SHARD:      03 | session u64 BE
//! session's answer Space::SHARD:      04 | session u64 BE | number u64 BE
//! session index    Space::SHARD:      05 | due in ms u64 BE | session u64 BE, empty
//! page of a value  Space(1 + bucket): 06 | home slot u64 BE | id u64 BE | page u32 BE
//! grave of a page  Space::SHARD:      07 | bucket u16 BE | home slot, id, page as above, empty
//! look at a value  Space::SHARD:      08 | when in ms u64 BE | bucket u16 BE | home slot, id | key, empty
//! field expiries   Space::SHARD:      09 | first expiry in ms u64 BE | bucket u16 BE | key, empty
//! ```
//!
//! Example: `SET k v` under stamp 5 in bucket 0 puts the row `01 00 0500000000000000 76` at
//! `01 .. 6b` in space 1.
//!
//! A row is *live* until the shard's time reaches its expiry; from then on everybody treats it as
//! absent, though it takes space until a sweep removes it. The sweep finds it by the expiry index,
//! in which a row stands for every expiry that a key was ever written with. So an index row may be
//! stale (the key was overwritten, deleted, flushed or persisted meanwhile); it means "look here at
//! this time", never "this key ends then".
//!
//! The values that are too large for a row have [pages](crate::redis) of their own. Whoever deletes
//! such a value writes a *grave* for its first pages, and a sweep deletes them with what is below
//! them, some at a time. A SET does not look at what it overwrites; so every large value is looked at
//! from time to time, and gets its graves if its key has another value by then.

mod large;
pub(crate) mod trailer;
mod value;

pub use large::Home;
pub(crate) use large::{LARGE, LOOK_MS, Large};
pub use value::{Kind, Row};

use self::trailer::Trailer;
use self::value::HAS_EXPIRY;
use super::cursor::slot;
use super::{Bucket, sharded};
use crate::changes::{RowKey, Space};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Key, KeyRange, Stamp};

/// The first byte of a key's place in its bucket's space.
pub(crate) const TAG_KEY: u8 = 1;
/// The first byte of an expiry index row.
pub(crate) const TAG_EXPIRY: u8 = 2;
/// The first byte of a session's row.
pub(crate) const TAG_SESSION: u8 = 3;
/// The first byte of the row of an answer that a session keeps.
pub(crate) const TAG_ANSWER: u8 = 4;
/// The first byte of a session index row.
pub(crate) const TAG_SESSION_DUE: u8 = 5;

/// The first byte of a page's place in its bucket's space.
const TAG_PAGE: u8 = 6;
/// The first byte of the row of a page that is to be deleted with all below it.
pub(crate) const TAG_GRAVE: u8 = 7;
/// The first byte of a row that says when to look whether a large value is still its key's.
pub(crate) const TAG_LOOK: u8 = 8;
/// The first byte of a row that says when a field of a hash may have expired.
pub(crate) const TAG_FIELD_EXPIRY: u8 = 9;

/// When a row's key ends, in milliseconds since the Unix epoch, if it is a key's and that ends.
pub fn ends_ms(at: &RowKey, row: &[u8]) -> Option<u64> {
    let ends = at.space != Space::SHARD
        && at.key.first() == Some(&TAG_KEY)
        && row.get(1).is_some_and(|flags| flags & HAS_EXPIRY != 0);
    let end = row.get(10..18).and_then(|end| end.try_into().ok()).map(u64::from_le_bytes);
    end.filter(|_| ends)
}

/// Whether a row is a key's that has ended when the shard's time is `stamp`.
pub fn has_ended(at: &RowKey, row: &[u8], stamp: Stamp) -> bool {
    ends_ms(at, row).is_some_and(|end| end <= stamp.millis())
}

/// The version that a key's row tells.
pub fn version_of(row: &[u8]) -> Option<Stamp> {
    let stamp = row.get(2..10).and_then(|stamp| stamp.try_into().ok());
    stamp.map(|stamp| Stamp(u64::from_le_bytes(stamp)))
}

/// The space of a bucket's keys.
pub fn space(bucket: Bucket) -> Space {
    Space(1 + u32::from(bucket.0))
}

/// Where the row of `key` lies.
pub fn place(bucket: Bucket, key: &[u8]) -> RowKey {
    let mut out = Vec::with_capacity(9 + key.len());
    write_place(bucket, key, &mut out);
    RowKey { space: space(bucket), key: out.into() }
}

/// Appends where it lies within its bucket's space.
pub fn write_place(bucket: Bucket, key: &[u8], out: &mut Vec<u8>) {
    let slot = if sharded::is_ordered(bucket) { 0 } else { slot(key) };
    out.push(TAG_KEY);
    out.extend_from_slice(&slot.to_be_bytes());
    out.extend_from_slice(key);
}

/// Where the rows of keys lie that have these positions in a bucket with shards of its own.
pub fn places(bucket: Bucket, positions: &KeyRange) -> KeyRange {
    let of = |position: &Key| match sharded::is_ordered(bucket) {
        true => place(bucket, position).key,
        false => [&[TAG_KEY], &position[..]].concat().into(),
    };
    let end = positions.end.as_ref().map(of).or(KeyRange::of_prefix(&[TAG_KEY]).end);
    KeyRange { start: of(&positions.start), end }
}

/// The bucket that a space is of.
pub fn bucket_of(space: Space) -> Option<Bucket> {
    u16::try_from(space.0.checked_sub(1)?).ok().map(Bucket)
}

/// Whether a row is a key's.
pub fn is_key(at: &RowKey) -> bool {
    at.key.first() == Some(&TAG_KEY) && bucket_of(at.space).is_some()
}

/// What a row belongs to, and lies on the same shard with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owner {
    /// A key, which it is the row of, or tells something about.
    Key(Bucket, Key),
    /// A large value, of which it is a part or tells something about.
    Value(Bucket, Home),
    /// Neither.
    Shard,
}

/// What the row at `at` belongs to.
pub fn owner(at: &RowKey) -> Owner {
    let of = |bucket: Bucket| match *at.key.first()? {
        TAG_KEY => Some(Owner::Key(bucket, key_of_place(&at.key).ok()?.1)),
        TAG_PAGE => {
            let mut reader = Reader::new(at.key.slice(1..));
            let (slot, id) = (big_endian(&mut reader).ok()?, big_endian(&mut reader).ok()?);
            Some(Owner::Value(bucket, Home { slot, id }))
        }
        _ => None,
    };
    let owner = match (at.space, at.key.first()) {
        (Space::SHARD, Some(&TAG_EXPIRY)) => {
            of_expiry_index(&at.key).ok().map(|(_, bucket, key)| Owner::Key(bucket, key))
        }
        (Space::SHARD, Some(&TAG_FIELD_EXPIRY)) => {
            of_field_expiry_index(&at.key).map(|(_, bucket, key)| Owner::Key(bucket, key))
        }
        (Space::SHARD, Some(&TAG_GRAVE)) => {
            of_grave(&at.key).ok().map(|(bucket, home, _)| Owner::Value(bucket, home))
        }
        (Space::SHARD, Some(&TAG_LOOK)) => {
            of_look(&at.key).ok().map(|(_, bucket, _, key)| Owner::Key(bucket, key))
        }
        (space, _) => bucket_of(space).and_then(of),
    };
    owner.unwrap_or(Owner::Shard)
}

/// Whether a row says when to look at a large value.
pub fn is_look(at: &RowKey) -> bool {
    at.space == Space::SHARD && at.key.first() == Some(&TAG_LOOK)
}

/// The rows that lie beside a key's: which say when to look at it.
pub fn beside(at: &RowKey, row: &Bytes) -> Vec<RowKey> {
    let Owner::Key(bucket, key) = owner(at) else { return Vec::new() };
    let ends = ends_ms(at, row).map(|end| expiry_index(end, bucket, &key));
    let row = Row::decode(row.clone()).ok();
    let look = row.as_ref().and_then(Large::of).map(|it| look(it.look_ms, bucket, it.home, &key));
    let trailer = row.and_then(|row| Trailer::of(row.kind, &row.value));
    let fields = trailer.map(|trailer| field_expiry_index(trailer.first_ms, bucket, &key));
    ends.into_iter().chain(look).chain(fields).collect()
}

/// The places of a large value's pages, and the rows by which they are deleted.
pub fn pages(bucket: Bucket, home: Home) -> (KeyRange, [RowKey; 2]) {
    let first = page(bucket, home, 0).key;
    (KeyRange::of_prefix(&first[..first.len() - 4]), [0, 1].map(|root| grave(bucket, home, root)))
}

/// Gives a key's large value a home that no shard has seen, derived from `salt`. Returns the new row.
pub fn rehome(row: Bytes, salt: u64) -> Bytes {
    let Ok(decoded) = Row::decode(row.clone()) else { return row };
    match Large::of(&decoded) {
        Some(large) => Large::moved_to(&decoded, large.home.salted(salt)).encode(),
        None => row,
    }
}

/// The place of a page after [`rehome`].
pub fn rehome_page(at: RowKey, salt: u64) -> RowKey {
    let (Owner::Value(bucket, home), Some(number)) = (owner(&at), at.key.last_chunk()) else {
        return at;
    };
    page(bucket, home.salted(salt), u32::from_be_bytes(*number))
}

/// The large value that the row at `at` tells of, if it is a key's that has one.
pub fn home_of_key(at: &RowKey, row: &Bytes) -> Option<Home> {
    let row = if is_key(at) { Row::decode(row.clone()).ok()? } else { return None };
    Large::of(&row).map(|large| large.home)
}

/// The key whose row lies at a place of its bucket's space, if that is where keys lie.
pub fn key_in(place: &[u8]) -> Option<&[u8]> {
    place.strip_prefix(&[TAG_KEY])?.get(8..)
}

/// The slot and the key of a row's place in its bucket's space.
pub fn key_of_place(place: &Bytes) -> Result<(u64, Key), DecodeError> {
    let mut reader = Reader::new(place.clone());
    match reader.u8()? {
        TAG_KEY => {}
        seen => return Err(DecodeError::unknown("row of a bucket", seen)),
    }
    Ok((big_endian(&mut reader)?, reader.rest()))
}

/// The expiry index row of a key that ends at `expires_at_ms`.
pub(crate) fn expiry_index(expires_at_ms: u64, bucket: Bucket, key: &[u8]) -> RowKey {
    index_by_time(TAG_EXPIRY, expires_at_ms, bucket, key)
}

/// The index row of a hash whose first field expires at `expires_at_ms`. Like an expiry index row,
/// it may be stale.
pub(crate) fn field_expiry_index(expires_at_ms: u64, bucket: Bucket, key: &[u8]) -> RowKey {
    index_by_time(TAG_FIELD_EXPIRY, expires_at_ms, bucket, key)
}

/// What such a row says, if it is one.
pub(crate) fn of_field_expiry_index(index: &Bytes) -> Option<(u64, Bucket, Key)> {
    of_index_by_time(TAG_FIELD_EXPIRY, index).ok()
}

fn index_by_time(tag: u8, expires_at_ms: u64, bucket: Bucket, key: &[u8]) -> RowKey {
    let mut out = Writer::with_capacity(11 + key.len());
    out.u8(tag);
    out.raw(&expires_at_ms.to_be_bytes());
    out.raw(&bucket.0.to_be_bytes());
    out.raw(key);
    RowKey { space: Space::SHARD, key: out.finish() }
}

/// What an expiry index row says: when to look, and at which key.
pub(crate) fn of_expiry_index(index: &Bytes) -> Result<(u64, Bucket, Key), DecodeError> {
    of_index_by_time(TAG_EXPIRY, index)
}

fn of_index_by_time(tag: u8, index: &Bytes) -> Result<(u64, Bucket, Key), DecodeError> {
    let mut reader = Reader::new(index.clone());
    match reader.u8()? {
        seen if seen == tag => {}
        seen => return Err(DecodeError::unknown("expiry index row", seen)),
    }
    let end = big_endian(&mut reader)?;
    let bucket = Bucket(reader.u16()?.swap_bytes());
    Ok((end, bucket, reader.rest()))
}

/// Where the page of a large value lies.
pub(crate) fn page(bucket: Bucket, home: Home, page: u32) -> RowKey {
    let mut out = Writer::with_capacity(21);
    out.u8(TAG_PAGE);
    out.raw(&home.slot.to_be_bytes());
    out.raw(&home.id.to_be_bytes());
    out.raw(&page.to_be_bytes());
    RowKey { space: space(bucket), key: out.finish() }
}

/// The row which says that a page is to be deleted with all below it.
pub(crate) fn grave(bucket: Bucket, home: Home, page: u32) -> RowKey {
    let mut out = Writer::with_capacity(23);
    out.u8(TAG_GRAVE);
    out.raw(&bucket.0.to_be_bytes());
    out.raw(&home.slot.to_be_bytes());
    out.raw(&home.id.to_be_bytes());
    out.raw(&page.to_be_bytes());
    RowKey { space: Space::SHARD, key: out.finish() }
}

/// What a grave says.
pub(crate) fn of_grave(grave: &Bytes) -> Result<(Bucket, Home, u32), DecodeError> {
    let mut reader = Reader::new(grave.slice(1..));
    let bucket = Bucket(reader.u16()?.swap_bytes());
    let home = Home { slot: big_endian(&mut reader)?, id: big_endian(&mut reader)? };
    Ok((bucket, home, reader.u32()?.swap_bytes()))
}

/// The row which says that a key is to be looked at, whether it still has that value.
pub(crate) fn look(when_ms: u64, bucket: Bucket, home: Home, key: &[u8]) -> RowKey {
    let mut out = Writer::with_capacity(27 + key.len());
    out.u8(TAG_LOOK);
    out.raw(&when_ms.to_be_bytes());
    out.raw(&bucket.0.to_be_bytes());
    out.raw(&home.slot.to_be_bytes());
    out.raw(&home.id.to_be_bytes());
    out.raw(key);
    RowKey { space: Space::SHARD, key: out.finish() }
}

/// What such a row says.
pub(crate) fn of_look(look: &Bytes) -> Result<(u64, Bucket, Home, Key), DecodeError> {
    let mut reader = Reader::new(look.slice(1..));
    let (when_ms, bucket) = (big_endian(&mut reader)?, Bucket(reader.u16()?.swap_bytes()));
    let home = Home { slot: big_endian(&mut reader)?, id: big_endian(&mut reader)? };
    Ok((when_ms, bucket, home, reader.rest()))
}

pub(crate) fn big_endian(reader: &mut Reader) -> Result<u64, DecodeError> {
    Ok(reader.u64()?.swap_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_read_back_and_shares_memory() {
        let value = Bytes::from_static(b"v");
        let plain = Row { stamp: Stamp(5), expires_at_ms: None, kind: Kind::String, value };
        assert_eq!(plain.encode(), &b"\x01\x00\x05\0\0\0\0\0\0\0v"[..]);
        let hash = Row { kind: Kind::Hash, ..plain.clone() };
        for row in [plain.clone(), Row { expires_at_ms: Some(9), ..plain }, hash] {
            let bytes = row.encode();
            let read = Row::decode(bytes.clone()).unwrap();
            assert_eq!(read, row);
            assert_eq!(read.value.as_ptr(), bytes[bytes.len() - 1..].as_ptr());
        }
    }

    #[test]
    fn a_row_of_a_newer_version_is_refused() {
        for wrong in [&b"\x02\x00\x05\0\0\0\0\0\0\0"[..], b"\x01\x02\x05\0\0\0\0\0\0\0", b"\x01"] {
            assert!(Row::decode(Bytes::copy_from_slice(wrong)).is_err());
        }
    }

    #[test]
    fn a_key_ends_when_its_millisecond_begins() {
        let row = Row {
            stamp: Stamp(0),
            expires_at_ms: Some(2),
            kind: Kind::String,
            value: Bytes::new(),
        };
        assert!(row.live(Stamp(1_999_999)));
        assert!(!row.live(Stamp(2_000_000)));
        let (at, bytes) = (place(Bucket(0), b"k"), row.encode());
        assert!(!has_ended(&at, &bytes, Stamp(1_999_999)));
        assert!(has_ended(&at, &bytes, Stamp(2_000_000)));
        let stays = Row { expires_at_ms: None, ..row }.encode();
        assert!(!has_ended(&at, &stays, Stamp(u64::MAX)));
    }

    #[test]
    fn places_are_read_back() {
        let at = place(Bucket(3), b"key");
        assert_eq!(at.space, Space(4));
        let (_, key) = key_of_place(&at.key).unwrap();
        assert_eq!(key, "key");
        let index = expiry_index(77, Bucket(258), b"key").key;
        assert_eq!(of_expiry_index(&index).unwrap(), (77, Bucket(258), Bytes::from_static(b"key")));
    }
}
