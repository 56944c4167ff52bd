//! What is stored in the bucket `_sql`. Numbers in keys are big-endian, and every value begins
//! with a format byte. Staged chunks and undo blocks may be compressed.
//!
//! | key | value |
//! | --- | --- |
//! | `b` timestamp, index | a piece of the events of a large transaction |
//! | `d` key | the newest [`Version`] of a key that the applier has written |
//! | `e` | the manager's [`Tenure`] |
//! | `f` sequence, index | a [`FeedChunk`], of the entries from before the slots were opened |
//! | `g` timestamp, serial or step | a [`BatchRecord`] |
//! | `h` | the [`Head`] |
//! | `i` sequence | the [run](crate::layout::feed::runs) of the feed that ends with this entry |
//! | `m` length, queue, position | a message of a [queue](crate::layout::queue) |
//! | `n` name | the last id of a counter |
//! | `o` queue | the cursor of its reader |
//! | `q` | present once a queue has been used |
//! | `r` id | how far a reader of the feed has come, in a record of the store's user |
//! | `s` holder, index | a chunk of a large transaction that is not applied yet, or its [`Progress`] |
//! | `t` | the first sequence number of the feed |
//! | `u` length, key, timestamp | the [`Version`] that the commit at this timestamp replaced |
//! | `v` timestamp, last key, number | an [undo block](crate::layout::undo) of a large transaction |
//! | `w` slot, `e`, timestamp | the events of a batch |
//! | `w` slot, `f`, timestamp | its redo record: the rows that the shards get later |
//! | `w` slot, `g`, timestamp | its [`Traces`](crate::layout::slots::Traces), if release 0.2 wrote it |
//! | `w` slot, `h` | the last batch of the [`Slot`](crate::layout::slots::Slot) |
//! | `w` slot, `i` | present while the slot's [gate](crate::layout::slots::gate_key) is closed |
//! | `x` timestamp, index | a range to destroy |

pub mod batch;
mod codec;
pub mod feed;
pub mod positions;
pub mod queue;
mod rows;
pub mod slots;
pub mod undo;

pub use codec::{Decoded, Field, Unused, compress, decompress};
pub(crate) use codec::{fields, variants};
pub use rows::{KeyWrite, Row, VERSION_BYTES, fits, merge, size};

use crate::{Committed, Snapshot};
use base::KeyRange;
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use codec::FORMAT;
use handle::db::{Bucket, Range};
use positions::Positions;

/// The bucket of all rows.
pub const BUCKET: Bucket = Bucket::system("_sql");
pub const TENURE: &str = "e";
pub const HEAD: &str = "h";
pub const FEED_START: &str = "t";
pub const QUEUES_ENABLED: &str = "q";
pub const DATA: u8 = b'd';
pub const MESSAGES: u8 = b'm';
pub const CURSORS: u8 = b'o';
pub const EVENTS: u8 = b'b';
pub const FEED: u8 = b'f';
pub const RUNS: u8 = b'i';
/// Begins the keys under which readers of the feed may note how far they have come.
pub const FEED_READERS: u8 = b'r';
pub const SLOT: u8 = b'w';
pub const BATCHES: u8 = b'g';
pub const STAGED: u8 = b's';
pub const UNDO_BLOCKS: u8 = b'v';
pub const DESTROYED: u8 = b'x';
/// The most keys in one request.
const KEYS_IN_READ: usize = 1_000;

/// Names what holds locks: a transaction, or one named lock of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HolderId {
    /// Drawn by each process, with [`draw_client`].
    pub client: u64,
    pub number: u64,
}

/// The bits of a client's id that are random. Those above them are the low bits of its node's id.
const CLIENT_RANDOM_BITS: u32 = 40;

/// The id of a new process on a node. It is never 0, which stands for the prepared branches.
pub fn draw_client(node: u64, random: u64) -> u64 {
    node << CLIENT_RANDOM_BITS | (random >> (u64::BITS - CLIENT_RANDOM_BITS)).max(1)
}

/// Whether two clients are processes of one node.
pub fn share_node(client: u64, other: u64) -> bool {
    let node = client >> CLIENT_RANDOM_BITS;
    node != 0 && node == other >> CLIENT_RANDOM_BITS
}

/// Where the version lies that another has replaced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Undo {
    /// There was none, or no snapshot needs it.
    #[default]
    None,
    Key,
    Block,
}

/// One version of a key. The default is a tombstone that every snapshot sees.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    pub timestamp: u64,
    pub undo: Undo,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
}

impl Version {
    /// The timestamp of an encoded version, and where its value begins unless it is a tombstone.
    /// Unlike `decode`, this touches no reference count.
    pub fn peek(encoded: &[u8]) -> Option<(u64, Option<usize>)> {
        let mut rest = encoded.strip_prefix(&[FORMAT])?;
        let timestamp = peek_varint(&mut rest)?;
        match rest {
            [0..=2, 0] => Some((timestamp, None)),
            [0..=2, 1, value @ ..] => {
                let mut value = value;
                let is_whole = peek_varint(&mut value)? == value.len() as u64;
                is_whole.then(|| (timestamp, Some(encoded.len() - value.len())))
            }
            _ => None,
        }
    }
}

fn peek_varint(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..63).step_by(7) {
        let byte = *input.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// How far commits are applied, apart from those in the slots. The manager's writes are conditional
/// on its epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Head {
    pub epoch: u64,
    /// Counts the writes, so that the manager can tell whether its last one happened.
    pub serial: u64,
    pub applied: Snapshot,
    pub pending: Option<Pending>,
    /// In the order of their timestamps.
    pub reserved: Vec<Reserved>,
    /// Present once the slots are open. The counters in the slots up to this timestamp are older than
    /// the stored ones.
    pub issued: Option<u64>,
}

/// A large transaction that has committed, and whose versions are provisional.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Reserved {
    pub holder: HolderId,
    pub timestamp: u64,
    pub staged: Staged,
    pub changes_catalog: bool,
    pub time_ms: u64,
}

/// The first chunk of a [`Reserved`] transaction that may not be written yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub chunk: u64,
    pub unused: Unused,
}

/// A large transaction of release 0.1 that has committed, and is applied before any other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pending {
    pub holder: HolderId,
    pub staged: Staged,
    /// The chunks before this one are applied.
    pub next_chunk: u64,
    pub time_ms: u64,
    /// What is applied once all chunks are.
    pub target: Snapshot,
}

/// The chunks of a large transaction: first its writes, then its events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Staged {
    pub write_chunks: u64,
    pub event_chunks: u64,
    pub event_bytes: u64,
}

/// What changes seldom, so that reading it does not wait for commits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Tenure {
    pub epoch: u64,
    /// Snapshots before this timestamp may have lost versions, and commits their records.
    pub horizon: u64,
    /// Present once commits leave their rows to the applier.
    pub applier: Option<Applied>,
}

/// How far the applier has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Applied {
    /// Versions up to this timestamp are written without undo keys, so older snapshots are lost.
    pub floor: u64,
    pub positions: Positions,
    /// The ranges of keys to which a write may be under way.
    pub writing: Vec<KeyRange>,
}

impl Tenure {
    /// The oldest snapshot that can still be read.
    pub fn oldest_snapshot(&self) -> u64 {
        self.horizon.max(self.applier.as_ref().map_or(0, |applier| applier.floor))
    }
}

/// What one write of the head or one step committed, and what garbage it left.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct BatchRecord {
    pub outcomes: Vec<(HolderId, Committed)>,
    /// The keys whose version it replaced, and whether by a tombstone.
    pub replaced: Vec<(Bytes, bool)>,
    /// The timestamps of the batches of 0.2 that it passed, whose garbage is listed in their slots.
    pub slots: Vec<u64>,
}

/// A piece of a feed entry.
#[derive(Debug, PartialEq, Eq)]
pub struct FeedChunk {
    pub offset: u64,
    pub time_ms: u64,
    /// How many pieces the entry has.
    pub chunks: u64,
    pub events: Bytes,
    /// The timestamp of a large transaction. Its pieces lie under that, and this is the only chunk.
    pub stored_at: Option<u64>,
}

pub fn data_key(key: &[u8]) -> Bytes {
    [&[DATA], key].concat().into()
}

pub fn data_range(range: &KeyRange) -> KeyRange {
    let end = range.end.as_deref().map_or(Bytes::from_static(b"e"), data_key);
    KeyRange { start: data_key(&range.start), end: Some(end) }
}

/// The inverse of [`data_range`].
pub fn plain_range(range: &KeyRange) -> KeyRange {
    let plain = |key: &Bytes| key.starts_with(b"d").then(|| key.slice(1..));
    let (start, end) = (plain(&range.start), range.end.as_ref().and_then(plain));
    KeyRange { start: start.unwrap_or_default(), end }
}

/// The handle's form of [`data_range`].
pub fn stored_range(range: &KeyRange) -> Range {
    let KeyRange { start, end } = data_range(range);
    Range::between(start, end.unwrap_or_default())
}

pub fn undo_key(key: &[u8], replaced_at: u64) -> Bytes {
    [b"u", &(key.len() as u16).to_be_bytes()[..], key, &replaced_at.to_be_bytes()].concat().into()
}

pub fn counter_key(name: &[u8]) -> Bytes {
    [b"n", name].concat().into()
}

/// A key that consists of a kind and numbers.
pub fn numbered(kind: u8, numbers: &[u64]) -> Bytes {
    std::iter::once(kind).chain(numbers.iter().flat_map(|number| number.to_be_bytes())).collect()
}

/// The inverse of [`numbered`], for the number at `index`.
pub fn number_in(key: &[u8], index: usize) -> Decoded<u64> {
    let bytes = key.get(1 + 8 * index..).and_then(<[u8]>::first_chunk);
    Ok(u64::from_be_bytes(*bytes.ok_or(DecodeError::Invalid("key"))?))
}

/// The keys of a kind whose first number lies from `first` to before `end`.
pub fn numbered_range(kind: u8, first: u64, end: u64) -> Range {
    Range::between(numbered(kind, &[first]), numbered(kind, &[end]))
}

pub fn staged_key(holder: HolderId, index: u64) -> Bytes {
    numbered(STAGED, &[holder.client, holder.number, index])
}

pub fn progress_key(holder: HolderId) -> Bytes {
    staged_key(holder, u64::MAX)
}

fields!(HolderId: client, number);
crate::layout::variants!(Undo: 0 None, 1 Key, 2 Block);
fields!(Version: timestamp, undo, value);
fields!(Reserved: holder, timestamp, staged, changes_catalog, time_ms);
fields!(Progress: chunk, unused);
fields!(Pending: holder, staged, next_chunk, time_ms, target);
fields!(Staged: write_chunks, event_chunks, event_bytes);
fields!(Tenure: epoch, horizon; applier: Option<Applied>);
fields!(Applied: floor, positions, writing);
fields!(BatchRecord: outcomes, replaced; slots: Vec<u64>);
fields!(FeedChunk: offset, time_ms, chunks, events; stored_at: Option<u64>);
fields!(Snapshot: timestamp, catalog_version, feed_sequence, feed_bytes);
fields!(Committed: timestamp, feed_sequence);
fields!(KeyRange: start, end);

/// The last two fields were added later, and are left out while they are empty.
impl Field for Head {
    fn put(&self, out: &mut Writer) {
        ((self.epoch, self.serial), self.applied).put(out);
        self.pending.put(out);
        if !self.reserved.is_empty() || self.issued.is_some() {
            self.reserved.put(out);
        }
        self.issued.iter().for_each(|issued| issued.put(out));
    }
    fn take(input: &mut Reader) -> Decoded<Self> {
        let (((epoch, serial), applied), pending) = Field::take(input)?;
        let reserved = if input.left() > 0 { Field::take(input)? } else { Vec::new() };
        let issued = (input.left() > 0).then(|| u64::take(input)).transpose()?;
        Ok(Head { epoch, serial, applied, pending, reserved, issued })
    }
}

/// Reads and decodes one record.
pub async fn read<T: Field>(
    db: &handle::db::Database,
    key: impl Into<Bytes>,
) -> crate::Result<Option<T>> {
    let found = db.get(&BUCKET, key.into()).await?;
    Ok(found.map(|found| T::decode(found.value)).transpose()?)
}

/// The last id that is stored for a counter, or 0.
pub async fn read_counter(db: &handle::db::Database, name: &[u8]) -> crate::Result<u64> {
    Ok(read(db, counter_key(name)).await?.unwrap_or(0))
}

/// Sets keys in one write. It may happen more than once.
pub async fn set_all(db: &handle::db::Database, writes: &[(Bytes, Bytes)]) -> crate::Result<()> {
    let write = |txn: handle::db::Transaction| async move {
        writes.iter().for_each(|(key, value)| txn.set(&BUCKET, key, value));
        Ok::<(), handle::db::Error>(())
    };
    for _ in 0..3 {
        match db.transact(write).await {
            Err(handle::db::Error::Unknown(_)) => {}
            result => return Ok(result?),
        }
    }
    Ok(db.transact(write).await?)
}

pub async fn delete_keys(db: &handle::db::Database, keys: &[Bytes]) -> crate::Result<()> {
    db.transact(|txn| async move {
        keys.iter().for_each(|key| txn.delete(&BUCKET, key));
        Ok(())
    })
    .await
}

/// Reads any number of keys, in as many requests as their values need.
pub async fn read_many(
    db: &handle::db::Database,
    keys: &[Bytes],
) -> crate::Result<Vec<Option<Bytes>>> {
    let (mut values, mut count) = (Vec::with_capacity(keys.len()), KEYS_IN_READ);
    while values.len() < keys.len() {
        let piece = &keys[values.len()..keys.len().min(values.len() + count)];
        match db.get_many(&BUCKET, piece.iter().cloned()).await {
            // The values are too large for one reply.
            Err(handle::db::Error::Refused(_)) if piece.len() > 1 => count = piece.len() / 2,
            found => values.extend(found?.into_iter().map(|it| Some(it?.value))),
        }
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_records_keep_their_bytes() {
        let version = Version { timestamp: 300, undo: Undo::Key, value: Some("v".into()) };
        assert_eq!(version.encode(), b"\x01\xac\x02\x01\x01\x01v"[..]);
        assert_eq!(Version::peek(&version.encode()), Some((300, Some(6))));
        assert_eq!(Version::peek(&Version { value: None, ..version }.encode()), Some((300, None)));
        let applied =
            Snapshot { timestamp: 3, catalog_version: 4, feed_sequence: 5, feed_bytes: 6 };
        let mut head = Head { epoch: 1, serial: 2, applied, ..Head::default() };
        assert_eq!(head.encode(), [1, 1, 2, 3, 4, 5, 6, 0][..]);
        assert_eq!(Head::decode(head.encode()), Ok(head.clone()));
        head.issued = Some(7);
        assert_eq!(head.encode(), [1, 1, 2, 3, 4, 5, 6, 0, 0, 7][..]);
        assert_eq!(Head::decode(head.encode()), Ok(head));
        let mut chunk =
            FeedChunk { offset: 2, time_ms: 3, chunks: 4, events: "e".into(), stored_at: None };
        assert_eq!(chunk.encode(), b"\x01\x02\x03\x04\x01e"[..]);
        chunk.stored_at = Some(64);
        assert_eq!(chunk.encode(), b"\x01\x02\x03\x04\x01e\x01\x40"[..]);
        assert_eq!(FeedChunk::decode(chunk.encode()), Ok(chunk));
        assert_eq!(undo_key(b"k", 2), b"u\0\x01k\0\0\0\0\0\0\0\x02"[..]);
        assert!(Version::decode(Bytes::from_static(b"\x02\x01\x00\x00")).is_err());
    }
}
