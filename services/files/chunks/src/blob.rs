//! Blobs, and how they are cut into chunks and fragments.

use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use std::fmt;
use std::str::FromStr;

/// The size of a full fragment. It is part of the stored format.
pub const FRAGMENT_BYTES: usize = 1 << 20;

/// The name of a blob. No two blobs with different bytes ever have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlobId(pub u128);

impl fmt::Display for BlobId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// A whole blob, as a manifest names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The blob.
    pub blob: BlobId,
    /// Its size in bytes.
    pub size: u64,
}

/// How a chunk is protected against the loss of nodes. It is written `3` or `4+2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Redundancy {
    /// How many fragments are needed to read a chunk. With one, every fragment is a copy.
    data: u8,
    /// How many more there are.
    parity: u8,
}

impl Redundancy {
    pub(crate) const THREE_COPIES: Redundancy = Redundancy { data: 1, parity: 2 };

    /// How many fragments are needed to read a chunk.
    pub fn data(self) -> usize {
        self.data.into()
    }

    /// How many fragments a chunk has.
    pub fn slots(self) -> usize {
        usize::from(self.data) + usize::from(self.parity)
    }

    /// Whether it is an erasure code, which needs a node for each slot.
    pub fn is_erasure_code(self) -> bool {
        self.data > 1
    }

    /// How many slots a cluster of this size should fill.
    pub(crate) fn slots_wanted(self, nodes: usize) -> usize {
        if self.is_erasure_code() { self.slots() } else { self.slots().min(nodes) }
    }

    /// How many fragments of each chunk must be synced before a write is acknowledged.
    pub(crate) fn quorum(self, nodes: usize) -> usize {
        if self.is_erasure_code() { self.data() + 1 } else { self.slots_wanted(nodes) / 2 + 1 }
    }

    /// The size of a full chunk.
    pub(crate) fn chunk_bytes(self) -> usize {
        self.data() * FRAGMENT_BYTES
    }

    /// The size of each fragment of a chunk. The erasure code needs an even one.
    pub(crate) fn fragment_bytes(self, chunk_bytes: usize) -> usize {
        if !self.is_erasure_code() {
            return chunk_bytes;
        }
        chunk_bytes.div_ceil(self.data()).next_multiple_of(2)
    }

    /// Appends it to a row.
    pub fn encode(self, out: &mut Writer) {
        out.raw(&[self.data, self.parity]);
    }

    /// Reads it from a row.
    pub fn decode(from: &mut Reader) -> Result<Redundancy, DecodeError> {
        Redundancy::new(from.u8()?, from.u8()?).ok_or(DecodeError::Invalid("redundancy"))
    }

    fn new(data: u8, parity: u8) -> Option<Redundancy> {
        matches!((data, parity), (1, 0..=4) | (2..=8, 1..=4)).then_some(Redundancy { data, parity })
    }
}

impl FromStr for Redundancy {
    type Err = String;

    fn from_str(text: &str) -> Result<Redundancy, String> {
        let parse = || match text.split_once('+') {
            Some((data, parity)) => Redundancy::new(data.parse().ok()?, parity.parse().ok()?),
            None => Redundancy::new(1, text.parse::<u8>().ok()?.checked_sub(1)?),
        };
        parse().ok_or_else(|| {
            format!(
                "the redundancy is {text:?}; expected 1 to 5 copies, or an erasure code such as \
                 4+2 with 2 to 8 data fragments and 1 to 4 parity fragments"
            )
        })
    }
}

impl fmt::Display for Redundancy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.data {
            1 => write!(f, "{}", self.slots()),
            data => write!(f, "{data}+{}", self.parity),
        }
    }
}

/// The name of a fragment. Those of one slot sort next to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FragmentId {
    pub blob: BlobId,
    pub slot: u8,
    pub chunk: u32,
}

impl FragmentId {
    pub fn encode(self, out: &mut Writer) {
        out.u128(self.blob.0);
        out.u8(self.slot);
        out.u32(self.chunk);
    }

    pub fn decode(from: &mut Reader) -> Result<FragmentId, DecodeError> {
        Ok(FragmentId { blob: BlobId(from.u128()?), slot: from.u8()?, chunk: from.u32()? })
    }
}

/// A fragment's bytes, with the checksum that its writer computed. The checksum covers the ID too,
/// and travels with the bytes to the disk and back to the reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fragment {
    pub id: FragmentId,
    pub checksum: u32,
    pub bytes: Bytes,
}

impl Fragment {
    pub fn new(id: FragmentId, bytes: Bytes) -> Fragment {
        Fragment { id, checksum: checksum(id, &bytes), bytes }
    }

    pub fn is_intact(&self) -> bool {
        self.checksum == checksum(self.id, &self.bytes)
    }
}

fn checksum(id: FragmentId, bytes: &[u8]) -> u32 {
    let mut name = Writer::new();
    id.encode(&mut name);
    // This is CRC-32C, with vector instructions that make it faster for large inputs.
    let mut crc = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
    crc.update(&name.finish());
    crc.update(bytes);
    crc.finalize() as u32
}
