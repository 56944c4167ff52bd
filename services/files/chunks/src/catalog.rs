//! The rows of the chunk store.
//!
//! | key | value |
//! | --- | --- |
//! | `b` blob | the [`Row`] of a referenced blob |
//! | `u` blob | the [`Row`] of a blob that is a spare, is being written or awaits collection |
//! | `r` random | blobs that have each lost a reference, which the collector has yet to count |
//! | `q` random | the same in a standby, where the primary's counts hold until the promotion |
//! | `h` number | a hold: no blob that was published is collected while one exists |
//! | `m` | the marker, which is written before the first blob |
//! | `i` | a random name of the cluster, for the labels of disks |
//! | `g` label | the [generation](crate::generation) of a disk |
//!
//! A blob has at most one of its two rows.

use crate::Error;
use crate::blob::{BlobId, Redundancy};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use handle::db::{Bucket, Database, Transaction, Versioned};

/// The system bucket of the chunk store.
pub const CHUNKS: Bucket = Bucket::system("_chunks");

pub const REFERENCED: u8 = b'b';
pub const UNREFERENCED: u8 = b'u';
pub const RELEASED: u8 = b'r';
pub const RELEASED_BY_PRIMARY: u8 = b'q';
pub const HOLD: u8 = b'h';
pub const GENERATION: u8 = b'g';
pub const MARKER: &[u8] = b"m";
const IDENTITY: &[u8] = b"i";
const FORMAT: u8 = 1;
/// How many rows one request reads.
pub const BATCH: usize = 500;

/// Where a blob is, and how often it is referenced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub references: u64,
    /// Zero until the blob is published.
    pub size: u64,
    pub redundancy: Redundancy,
    /// The node of each slot, if it has one. No node appears twice. A blob that a restore has yet
    /// to bring has no nodes at all.
    pub nodes: Vec<Option<u64>>,
    /// A slot that is being copied to a node, which keeps its fragments for that reason.
    pub moving: Option<(u8, u64)>,
}

/// What a backup records of a blob besides its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlobInfo {
    /// The blob.
    pub id: BlobId,
    /// Its size in bytes.
    pub size: u64,
    /// Its redundancy.
    pub redundancy: Redundancy,
}

impl BlobInfo {
    /// Whether a key of [`CHUNKS`] is that of a referenced blob.
    pub fn is_key(key: &[u8]) -> bool {
        key.first() == Some(&REFERENCED)
    }

    /// Reads an entry of [`CHUNKS`]. Returns `None` unless it is the row of a referenced blob.
    pub fn of_entry(key: &[u8], value: Bytes) -> Result<Option<BlobInfo>, Error> {
        if !BlobInfo::is_key(key) {
            return Ok(None);
        }
        let Row { size, redundancy, .. } = Row::decode(value)?;
        Ok(Some(BlobInfo { id: blob_of(key)?, size, redundancy }))
    }
}

impl Row {
    /// A row without references and nodes.
    pub fn new(redundancy: Redundancy, size: u64) -> Row {
        Row { references: 0, size, redundancy, nodes: vec![None; redundancy.slots()], moving: None }
    }

    pub fn is_placed(&self) -> bool {
        self.nodes.iter().any(Option::is_some)
    }

    pub fn chunks(&self) -> u32 {
        self.size.div_ceil(self.redundancy.chunk_bytes() as u64) as u32
    }

    /// About how many bytes one node stores of it.
    pub fn slot_bytes(&self) -> u64 {
        self.size.div_ceil(self.redundancy.data() as u64)
    }

    /// The slot whose fragments `node` must keep.
    pub fn slot_of(&self, node: u64) -> Option<u8> {
        let held = self.nodes.iter().position(|owner| *owner == Some(node));
        let incoming = self.moving.filter(|(_, target)| *target == node);
        held.map(|slot| slot as u8).or(incoming.map(|(slot, _)| slot))
    }

    /// Everyone who may have fragments.
    pub fn owners(&self) -> impl Iterator<Item = u64> {
        self.nodes.iter().flatten().copied().chain(self.moving.map(|(_, node)| node))
    }

    pub fn encode(&self) -> Bytes {
        assert_eq!(self.nodes.len(), self.redundancy.slots(), "{self:?} could not be read back");
        let mut out = Writer::new();
        out.u8(FORMAT);
        out.varint(self.references);
        out.varint(self.size);
        self.redundancy.encode(&mut out);
        self.nodes.iter().for_each(|node| out.option(*node, Writer::varint));
        out.option(self.moving, |out, (slot, node)| {
            out.u8(slot);
            out.varint(node);
        });
        out.finish()
    }

    pub fn decode(value: Bytes) -> Result<Row, DecodeError> {
        let mut from = begin(value)?;
        let (references, size) = (from.varint()?, from.varint()?);
        let redundancy = Redundancy::decode(&mut from)?;
        let nodes = (0..redundancy.slots()).map(|_| from.option(Reader::varint));
        let nodes = nodes.collect::<Result<_, _>>()?;
        let moving = from.option(|from| Ok((from.u8()?, from.varint()?)))?;
        from.end()?;
        Ok(Row { references, size, redundancy, nodes, moving })
    }
}

pub fn key(kind: u8, blob: BlobId) -> Bytes {
    [&[kind][..], &blob.0.to_be_bytes()].concat().into()
}

pub fn blob_of(key: &[u8]) -> Result<BlobId, DecodeError> {
    let id = key.last_chunk().ok_or(DecodeError::Invalid("key of a blob"))?;
    Ok(BlobId(u128::from_be_bytes(*id)))
}

pub fn encode_released(blobs: &[BlobId]) -> Bytes {
    let mut out = Writer::new();
    out.u8(FORMAT);
    blobs.iter().for_each(|blob| out.u128(blob.0));
    out.finish()
}

pub fn decode_released(value: Bytes) -> Result<Vec<BlobId>, DecodeError> {
    let mut from = begin(value)?;
    (0..from.left().div_ceil(16)).map(|_| from.u128().map(BlobId)).collect()
}

/// The name of the cluster. The first call draws it.
pub async fn identity(db: &Database) -> Result<String, Error> {
    let find = |txn: Transaction| async move {
        if let Some(name) = txn.get(&CHUNKS, IDENTITY).await? {
            return Ok(String::from_utf8_lossy(&name).into_owned());
        }
        let name = format!("{:016x}", db.random());
        txn.set(&CHUNKS, IDENTITY, name.clone());
        Ok(name)
    };
    db.transact(find).await
}

/// The row of each blob, referenced or not. Both keys of a blob are read as of one instant.
pub async fn rows(db: &Database, blobs: &[BlobId]) -> Result<Vec<Option<Row>>, Error> {
    let mut rows = Vec::with_capacity(blobs.len());
    for batch in blobs.chunks(BATCH) {
        rows.extend(decode_pairs(&db.get_many(&CHUNKS, both_keys(batch)).await?)?);
    }
    Ok(rows)
}

/// Like [`rows`] for at most [`BATCH`] blobs, but returns `None` if the same request does not find
/// the marker. Missing rows are then no proof that their blobs were deleted.
pub async fn rows_if_marked(
    db: &Database,
    blobs: &[BlobId],
) -> Result<Option<Vec<Option<Row>>>, Error> {
    let mut found = db.get_many(&CHUNKS, both_keys(blobs).chain([MARKER.into()])).await?;
    found.pop().flatten().map(|_| decode_pairs(&found)).transpose()
}

/// The referenced and the unreferenced key of each blob.
pub fn both_keys(blobs: &[BlobId]) -> impl Iterator<Item = Bytes> {
    blobs.iter().flat_map(|blob| [key(REFERENCED, *blob), key(UNREFERENCED, *blob)])
}

fn decode_pairs(found: &[Option<Versioned>]) -> Result<Vec<Option<Row>>, Error> {
    let rows = found.chunks(2).map(|pair| pair.iter().flatten().next());
    rows.map(|row| Ok(row.map(|row| Row::decode(row.value.clone())).transpose()?)).collect()
}

/// Changes the references of each blob by `change`, once for each time that it is listed. Returns
/// whether all of them were referenced.
pub async fn count(txn: &Transaction, blobs: &[BlobId], change: i64) -> Result<bool, Error> {
    let mut all_found = true;
    for batch in blobs.chunks(BATCH) {
        // One request fetches the batch. The reads below see it, and the transaction's writes.
        txn.get_many(&CHUNKS, batch.iter().map(|blob| key(REFERENCED, *blob)).collect()).await?;
        for blob in batch {
            let Some(value) = txn.get(&CHUNKS, key(REFERENCED, *blob)).await? else {
                all_found = false;
                continue;
            };
            let mut row = Row::decode(value)?;
            row.references = row.references.saturating_add_signed(change);
            if row.references == 0 {
                txn.delete(&CHUNKS, key(REFERENCED, *blob));
                txn.set(&CHUNKS, key(UNREFERENCED, *blob), row.encode());
            } else {
                txn.set(&CHUNKS, key(REFERENCED, *blob), row.encode());
            }
        }
    }
    Ok(all_found)
}

fn begin(value: Bytes) -> Result<Reader, DecodeError> {
    let mut from = Reader::new(value);
    match from.u8()? {
        FORMAT => Ok(from),
        other => Err(DecodeError::unknown("format", other)),
    }
}
