//! The format of a segment file: one frame for each batch. Within a block, nothing lies between them.
//!
//! | bytes | field |
//! | --- | --- |
//! | 4 | CRC-32C of the frame's place and of the rest of the frame |
//! | 4 | length of the content |
//! | 1 | format: 1 for records, 2 for a marker |
//! | 8, 4, 8 | first offset, number of offsets, largest timestamp |
//! | | content: the body, or the marker's producer (8), epoch (2), transaction (8) and verdict (1) |
//!
//! The place is the shard, the segment and the position. It is not stored, but it enters the
//! checksum, so a frame that the disk wrote to the wrong place is found to be damaged.

use crate::blocks::{Extent, Place};
use crate::request::{Batch, Content, Marker};
use base::checksum::{crc32c, crc32c_append};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, ShardId};

const HEADER_BYTES: usize = 29;
const MARKER_BYTES: usize = 19;
const RECORDS: u8 = 1;
const MARKER: u8 = 2;

impl Place {
    /// Where the body of its frame begins.
    pub fn body_position(self) -> u64 {
        self.position + HEADER_BYTES as u64
    }
}

/// The bytes that a batch takes in a file.
pub fn length(batch: &Batch) -> u64 {
    (HEADER_BYTES + content_length(batch)) as u64
}

/// The bytes that batches take in a file.
pub fn length_of(batches: &[Batch]) -> u64 {
    batches.iter().map(length).sum()
}

/// The frames of the batches that fill an extent.
pub fn encode(shard: ShardId, extent: Extent, batches: &[Batch]) -> Bytes {
    let mut out = Writer::with_capacity(extent.length as usize);
    for batch in batches {
        let at = out.len();
        begin(&mut out, batch);
        match &batch.content {
            Content::Records(body) => out.raw(body),
            Content::Marker(marker) => {
                out.u64(marker.producer);
                out.u16(marker.epoch);
                out.u64(marker.transaction);
                out.bool(marker.commit);
            }
        }
        let (sum, rest) = out.buffer()[at..].split_at_mut(4);
        sum.copy_from_slice(&checksum(shard, extent, at, rest).to_le_bytes());
    }
    assert_eq!(out.len() as u64, extent.length, "the batches must fill {extent:?}");
    out.finish()
}

/// The header of the frame that fills an extent, whose body of records is in its place already.
pub fn header(shard: ShardId, extent: Extent, batch: &Batch) -> Bytes {
    let Content::Records(body) = &batch.content else { panic!("a marker has no place") };
    let mut out = Writer::with_capacity(HEADER_BYTES);
    begin(&mut out, batch);
    let (sum, rest) = out.buffer().split_at_mut(4);
    sum.copy_from_slice(&crc32c_append(checksum(shard, extent, 0, rest), body).to_le_bytes());
    out.finish()
}

/// The batches in the bytes of an extent. An error means that the bytes are damaged.
pub fn decode(shard: ShardId, extent: Extent, bytes: Bytes) -> Result<Vec<Batch>, DecodeError> {
    let mut batches = Vec::new();
    let mut r = Reader::new(bytes.clone());
    while r.left() > 0 {
        let at = bytes.len() - r.left();
        let (sum, length, format) = (r.raw(4)?, r.u32()? as usize, r.u8()?);
        let (offset, count, time, content) = (r.u64()?, r.u32()?, r.i64()?, r.raw(length)?);
        let rest = &bytes[at + 4..at + HEADER_BYTES + length];
        if sum[..] != checksum(shard, extent, at, rest).to_le_bytes() {
            return Err(DecodeError::Invalid("checksum of a batch"));
        }
        let content = match format {
            RECORDS => Content::Records(content),
            MARKER => {
                let mut r = Reader::new(content);
                let (producer, epoch, transaction) = (r.u64()?, r.u16()?, r.u64()?);
                Content::Marker(Marker { producer, epoch, transaction, commit: r.bool()? })
            }
            seen => return Err(DecodeError::unknown("format of a batch", seen)),
        };
        batches.push(Batch { offset, count, time, content });
    }
    Ok(batches)
}

/// Appends a frame's header, without its checksum.
fn begin(out: &mut Writer, batch: &Batch) {
    out.u32(0);
    out.u32(content_length(batch) as u32);
    out.u8(if matches!(batch.content, Content::Records(_)) { RECORDS } else { MARKER });
    out.u64(batch.offset);
    out.u32(batch.count);
    out.i64(batch.time);
}

fn content_length(batch: &Batch) -> usize {
    match &batch.content {
        Content::Records(body) => body.len(),
        Content::Marker(_) => MARKER_BYTES,
    }
}

fn checksum(shard: ShardId, extent: Extent, at: usize, frame: &[u8]) -> u32 {
    let place = [shard.0, extent.segment, extent.position + at as u64].map(u64::to_le_bytes);
    crc32c_append(crc32c(place.as_flattened()), frame)
}
