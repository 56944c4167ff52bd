//! A table file: its rows, and what the planner knows of them.

use super::summary::Summary;
use super::{DATA_ID_BYTES, Direction, TablesError, row_bytes};
use base::{Key, KeyRange};
use bytes::Bytes;
use std::ops::Range;
use std::sync::Arc;

/// A row of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub key: Key,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Newer rows have higher numbers. The order of the runs, not this number, decides between files.
    pub sequence: u64,
}

impl Row {
    /// Its approximate size in an uncompressed file.
    pub fn bytes(&self) -> u64 {
        row_bytes(&self.key, self.value.as_deref().unwrap_or_default())
    }
}

/// Rows in the order in which they are read.
pub(super) type Rows<'a> = Box<dyn Iterator<Item = Result<Row, TablesError>> + 'a>;

/// Reads a file. A file of an earlier release can have several rows of one key. Every read returns the
/// newest of them first.
pub(super) trait Content: Send + Sync {
    /// The row of a key, whose hash for the Bloom filters is `hash`.
    fn get(&self, key: &[u8], hash: u64) -> Result<Option<Row>, TablesError>;

    /// The rows of a range, through the block cache.
    fn range(&self, range: &KeyRange, direction: Direction) -> Rows<'_>;

    /// The approximate share of the file's bytes, from 0 to 1, that lies before a key.
    fn share_before(&self, key: &[u8]) -> Result<f64, TablesError>;

    /// All rows in ascending order, bypassing the block cache.
    fn scan(&self) -> Rows<'_> {
        self.range(&KeyRange::all(), Direction::Forward)
    }

    /// Compares all bytes with the file's checksum.
    fn verify(&self) -> Result<(), TablesError> {
        Ok(())
    }
}

/// Replaces the content of a file that no reader needs any more. Every read of it fails.
pub(super) struct Released(pub u64);

impl Content for Released {
    fn get(&self, _: &[u8], _: u64) -> Result<Option<Row>, TablesError> {
        Err(TablesError::Released { file: self.0 })
    }

    fn range(&self, _: &KeyRange, _: Direction) -> Rows<'_> {
        Box::new(std::iter::once(Err(TablesError::Released { file: self.0 })))
    }

    fn share_before(&self, _: &[u8]) -> Result<f64, TablesError> {
        Err(TablesError::Released { file: self.0 })
    }
}

/// A file as the manifest lists it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Listed {
    pub id: u64,
    pub checksum: u128,
    /// It is added to the sequence number of each row in the file.
    pub sequence: u64,
}

/// A file, which has at least one row and never changes.
#[derive(Clone)]
pub(super) struct File {
    pub listed: Listed,
    pub first: Key,
    pub last: Key,
    /// Its size on the disk, with its index and its filter.
    pub bytes: u64,
    /// Tombstones count as rows too.
    pub rows: u64,
    pub tombstones: u64,
    /// The highest sequence number of a row.
    pub last_sequence: u64,
    pub summary: Summary,
    /// The file stays on the disk while anything else refers to this.
    pub content: Arc<dyn Content>,
}

impl File {
    pub fn id(&self) -> u64 {
        self.listed.id
    }

    /// The keys from its first to its last.
    pub fn extent(&self) -> KeyRange {
        KeyRange {
            start: self.first.clone(),
            end: Some(Direction::Backward.boundary_before(&self.last)),
        }
    }

    pub fn is_inside(&self, range: &KeyRange) -> bool {
        range.start <= self.first && range.end.as_ref().is_none_or(|end| self.last < *end)
    }

    /// The positions of its parts that may have keys of a range.
    pub fn parts_in(&self, range: &KeyRange) -> Range<usize> {
        let (parts, first) = (&self.summary.parts, id_of(&range.start));
        let end = range.end.as_ref().map_or(parts.len(), |end| {
            let last = id_of(end);
            parts.partition_point(|part| part.id < last || part.id == last && !begins_id(end))
        });
        parts.partition_point(|part| part.id < first).min(end)..end
    }

    /// Whether it may have a row in a range that its extent overlaps.
    pub fn may_have_some(&self, range: &KeyRange) -> bool {
        self.summary.is_guess || !self.parts_in(range).is_empty()
    }

    /// Whether it may have a key that lies within its extent.
    pub fn may_have(&self, key: &[u8]) -> bool {
        let (parts, id) = (&self.summary.parts, id_of(key));
        self.summary.is_guess || parts.binary_search_by_key(&id, |part| part.id).is_ok()
    }
}

/// The data id of a key. A key that is too short for one is filled up with zeros.
pub(super) fn id_of(key: &[u8]) -> u64 {
    let mut id = [0; DATA_ID_BYTES];
    let length = key.len().min(DATA_ID_BYTES);
    id[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(id)
}

/// The lowest key of a data id.
pub(super) fn start_of(id: u64) -> Key {
    let length = DATA_ID_BYTES - id.trailing_zeros() as usize / 8;
    Bytes::copy_from_slice(&id.to_be_bytes()[..length])
}

/// Whether no lower key has the same data id.
fn begins_id(key: &[u8]) -> bool {
    key.len() <= DATA_ID_BYTES && key.last() != Some(&0)
}
