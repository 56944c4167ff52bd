//! Where the rows of a `kv` shard are stored.
//!
//! ```text
//! key              Space(1 + bucket): 01 | slot(key) u64 BE | key
//!   its value      format 1 | flags, with the type in the upper four bits | stamp u64 | [expiry ms u64] | value
//! expiry index     Space::SHARD:      02 | expiry in ms u64 BE | bucket u16 BE | key, empty
//! session          Space::SHARD:      03 | session u64 BE
//! session's answer Space::SHARD:      04 | session u64 BE | number u64 BE
//! session index    Space::SHARD:      05 | due in ms u64 BE | session u64 BE, empty
//! page of a value  Space(1 + bucket): 06 | value ID: slot u64 BE, number u64 BE | page u32 BE
//! page tombstone   Space::SHARD:      07 | bucket u16 BE | value ID | page u32 BE, empty
//! orphan check     Space::SHARD:      08 | when in ms u64 BE | bucket u16 BE | value ID | key, empty
//! field expiries   Space::SHARD:      09 | first expiry in ms u64 BE | bucket u16 BE | key, empty
//! journal index    Space::SHARD:      0A | bucket u16 BE | value ID | key, empty
//! ```
//!
//! For example, `SET k v` at stamp 5 in bucket 0 stores the row `01 00 0500000000000000 76` at `01 .. 6b`
//! in space 1.
//!
//! A key is *live* until the shard's time reaches its expiry. After that it counts as absent, but takes
//! space until the sweep (`machine/sweep.rs`) finds it in the expiry index. That index gets a row for every
//! expiry that a key is given, so a row there may be stale until it is pruned (`redis/prune.rs`): it only
//! says when to check the key.
//!
//! A collection that is too large for its row has pages. Deleting it writes *page tombstones* for its two
//! root pages, and the sweep deletes the trees below them bit by bit. `SET` does not read what it
//! overwrites, so it writes no tombstones. Instead, every large value has a periodic *orphan check*, which
//! writes them if the key has another value by then.

pub(crate) mod journal;
mod large;
pub(crate) mod trailer;
mod value;

pub use large::ValueId;
pub(crate) use large::{LARGE, LargeValue, ORPHAN_CHECK_MS};
pub(crate) use value::MAY_HAVE_JOURNAL;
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
/// The first byte of a page tombstone.
pub(crate) const TAG_PAGE_TOMBSTONE: u8 = 7;
/// The first byte of an orphan check.
pub(crate) const TAG_ORPHAN_CHECK: u8 = 8;
/// The first byte of a row that says when a field of a hash may have expired.
pub(crate) const TAG_FIELD_EXPIRY: u8 = 9;
/// The first byte of a row that says that a large value has a journal.
pub(crate) const TAG_JOURNAL: u8 = 10;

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
    let [a, b, c, d, e, f, g, h] = slot.to_be_bytes();
    out.extend_from_slice(&[TAG_KEY, a, b, c, d, e, f, g, h]);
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
    Value(Bucket, ValueId),
    /// Neither.
    Shard,
}

/// What the row at `at` belongs to.
pub fn owner(at: &RowKey) -> Owner {
    let of = |bucket: Bucket| match *at.key.first()? {
        TAG_KEY => Some(Owner::Key(bucket, key_of_place(&at.key).ok()?.1)),
        TAG_PAGE => Some(Owner::Value(bucket, value_of_page(&at.key)?)),
        _ => None,
    };
    let owner = match (at.space, at.key.first()) {
        (Space::SHARD, Some(&TAG_EXPIRY)) => {
            of_expiry_index(&at.key).ok().map(|(_, bucket, key)| Owner::Key(bucket, key))
        }
        (Space::SHARD, Some(&TAG_FIELD_EXPIRY)) => {
            of_field_expiry_index(&at.key).map(|(_, bucket, key)| Owner::Key(bucket, key))
        }
        (Space::SHARD, Some(&TAG_PAGE_TOMBSTONE)) => of_page_tombstone(&at.key)
            .ok()
            .map(|(bucket, value_id, _)| Owner::Value(bucket, value_id)),
        (Space::SHARD, Some(&TAG_ORPHAN_CHECK)) => {
            of_orphan_check(&at.key).ok().map(|(_, bucket, _, key)| Owner::Key(bucket, key))
        }
        (Space::SHARD, Some(&TAG_JOURNAL)) => {
            journal::of_index(&at.key).map(|(bucket, _, key)| Owner::Key(bucket, key))
        }
        (space, _) => bucket_of(space).and_then(of),
    };
    owner.unwrap_or(Owner::Shard)
}

/// The row of the key whose journal is listed at `at`, if that is a row of their index.
pub fn key_of_journal(at: &RowKey) -> Option<RowKey> {
    let is_listed = at.space == Space::SHARD && at.key.first() == Some(&TAG_JOURNAL);
    let (bucket, _, key) = is_listed.then(|| journal::of_index(&at.key))??;
    Some(place(bucket, &key))
}

/// Whether a row is an orphan check.
pub fn is_orphan_check(at: &RowKey) -> bool {
    at.space == Space::SHARD && at.key.first() == Some(&TAG_ORPHAN_CHECK)
}

/// The rows that lie beside a key's: which say when to look at it.
pub fn beside(at: &RowKey, row: &Bytes) -> Vec<RowKey> {
    let Owner::Key(bucket, key) = owner(at) else { return Vec::new() };
    let ends = ends_ms(at, row).map(|end| expiry_index(end, bucket, &key));
    let row = Row::decode(row.clone()).ok();
    let look = row
        .as_ref()
        .and_then(LargeValue::of)
        .map(|it| orphan_check(it.check_ms, bucket, it.value_id, &key));
    let trailer = row.and_then(|row| Trailer::of(row.kind, &row.value));
    let fields = trailer.map(|trailer| field_expiry_index(trailer.first_ms, bucket, &key));
    ends.into_iter().chain(look).chain(fields).collect()
}

/// The places of a large value's pages, and the rows by which they are deleted.
pub fn pages(bucket: Bucket, value_id: ValueId) -> (KeyRange, [RowKey; 2]) {
    let first = page(bucket, value_id, 0).key;
    (
        KeyRange::of_prefix(&first[..first.len() - 4]),
        [0, 1].map(|root| page_tombstone(bucket, value_id, root)),
    )
}

/// Gives a key's large value an ID that no shard has seen, derived from `salt`. Returns the new row.
pub fn with_new_value_id(row: Bytes, salt: u64) -> Bytes {
    let Ok(decoded) = Row::decode(row.clone()) else { return row };
    match LargeValue::of(&decoded) {
        Some(large) => LargeValue::moved_to(&decoded, large.value_id.salted(salt)).encode(),
        None => row,
    }
}

/// The place of a page after [`with_new_value_id`].
pub fn page_with_new_value_id(at: RowKey, salt: u64) -> RowKey {
    let (Owner::Value(bucket, value_id), Some(number)) = (owner(&at), at.key.last_chunk()) else {
        return at;
    };
    page(bucket, value_id.salted(salt), u32::from_be_bytes(*number))
}

/// The large value that the row at `at` tells of, if it is a key's that has one.
pub fn value_id_of_key(at: &RowKey, row: &Bytes) -> Option<ValueId> {
    let row = if is_key(at) { Row::decode(row.clone()).ok()? } else { return None };
    LargeValue::of(&row).map(|large| large.value_id)
}

/// The large value whose page lies at a place of its bucket's space, if that is where pages lie.
pub fn value_of_page(place: &[u8]) -> Option<ValueId> {
    let (slot, rest) = place.strip_prefix(&[TAG_PAGE])?.split_first_chunk()?;
    Some(ValueId { slot: u64::from_be_bytes(*slot), id: u64::from_be_bytes(*rest.first_chunk()?) })
}

/// The large value that is deleted as a whole, if a row is the tombstone of its first root.
pub fn released_value(at: &RowKey) -> Option<(Bucket, ValueId)> {
    let is_tombstone = at.space == Space::SHARD && at.key.first() == Some(&TAG_PAGE_TOMBSTONE);
    let (bucket, value_id, page) = is_tombstone.then(|| of_page_tombstone(&at.key).ok())??;
    (page == 0).then_some((bucket, value_id))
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
pub(crate) fn page(bucket: Bucket, value_id: ValueId, page: u32) -> RowKey {
    let mut out = Writer::with_capacity(21);
    out.u8(TAG_PAGE);
    out.raw(&value_id.slot.to_be_bytes());
    out.raw(&value_id.id.to_be_bytes());
    out.raw(&page.to_be_bytes());
    RowKey { space: space(bucket), key: out.finish() }
}

/// The tombstone of a page, which stands for all pages below it too.
pub(crate) fn page_tombstone(bucket: Bucket, value_id: ValueId, page: u32) -> RowKey {
    let mut out = Writer::with_capacity(23);
    out.u8(TAG_PAGE_TOMBSTONE);
    out.raw(&bucket.0.to_be_bytes());
    out.raw(&value_id.slot.to_be_bytes());
    out.raw(&value_id.id.to_be_bytes());
    out.raw(&page.to_be_bytes());
    RowKey { space: Space::SHARD, key: out.finish() }
}

/// What a page tombstone says.
pub(crate) fn of_page_tombstone(
    page_tombstone: &Bytes,
) -> Result<(Bucket, ValueId, u32), DecodeError> {
    let mut reader = Reader::new(page_tombstone.slice(1..));
    let bucket = Bucket(reader.u16()?.swap_bytes());
    let value_id = ValueId { slot: big_endian(&mut reader)?, id: big_endian(&mut reader)? };
    Ok((bucket, value_id, reader.u32()?.swap_bytes()))
}

/// The row that says when to check whether a key still has a large value.
pub(crate) fn orphan_check(when_ms: u64, bucket: Bucket, value_id: ValueId, key: &[u8]) -> RowKey {
    let mut out = Writer::with_capacity(27 + key.len());
    out.u8(TAG_ORPHAN_CHECK);
    out.raw(&when_ms.to_be_bytes());
    out.raw(&bucket.0.to_be_bytes());
    out.raw(&value_id.slot.to_be_bytes());
    out.raw(&value_id.id.to_be_bytes());
    out.raw(key);
    RowKey { space: Space::SHARD, key: out.finish() }
}

/// What such a row says.
pub(crate) fn of_orphan_check(look: &Bytes) -> Result<(u64, Bucket, ValueId, Key), DecodeError> {
    let mut reader = Reader::new(look.slice(1..));
    let (when_ms, bucket) = (big_endian(&mut reader)?, Bucket(reader.u16()?.swap_bytes()));
    let value_id = ValueId { slot: big_endian(&mut reader)?, id: big_endian(&mut reader)? };
    Ok((when_ms, bucket, value_id, reader.rest()))
}

pub(crate) fn big_endian(reader: &mut Reader) -> Result<u64, DecodeError> {
    Ok(reader.u64()?.swap_bytes())
}

/// The rows of the expiry index whose time lies after `now`.
pub fn expiring_after(now: Stamp) -> (Space, KeyRange) {
    let (space, due) = expiring_between(now, now);
    (space, KeyRange { start: due.start, ..KeyRange::of_prefix(&[TAG_EXPIRY]) })
}

/// The time of a key in the shard's own space, if it is a row of the expiry index.
pub fn expiry_of(index: &[u8]) -> Option<u64> {
    index.strip_prefix(&[TAG_EXPIRY])?.first_chunk().map(|time| u64::from_be_bytes(*time))
}

/// The rows of the expiry index whose time lies after `applied`, and not after `now`.
pub fn expiring_between(applied: Stamp, now: Stamp) -> (Space, KeyRange) {
    let after =
        |at: Stamp| Bytes::from([&[TAG_EXPIRY][..], &(at.millis() + 1).to_be_bytes()].concat());
    (Space::SHARD, KeyRange { start: after(applied), end: Some(after(now)) })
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
