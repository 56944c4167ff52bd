//! Records, and the batches in which they are stored.
//!
//! A partition stores batches in Kafka's format 2, as its producers sent them unless the topic names
//! another codec. Other protocols build the same batches, so that every client can read every
//! topic.

mod batch;
mod compression;
#[cfg(test)]
mod tests;

pub use batch::{Batch, Producer, Records};
pub use compression::{Compression, DECOMPRESSED_BYTES_MAX};

use bytes::{Buf, BufMut, Bytes};
use kit::resources::Interrupt;
use prost::encoding::{decode_varint, encode_varint};
use std::fmt;

/// The most headers that one record may have. A header takes two bytes in a batch and 64 in memory.
const HEADERS_MAX: usize = 10_000;

/// One message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// Its position in its partition. It is ignored when the record is produced.
    pub offset: u64,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// What chooses its partition, and what compaction goes by.
    pub key: Option<Bytes>,
    /// Its body. In a compacted topic, `None` deletes the key.
    pub value: Option<Bytes>,
    /// Names and values, in order. A name may appear several times.
    pub headers: Vec<(Bytes, Option<Bytes>)>,
}

/// Why bytes are not an acceptable batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BatchError {
    /// The length is impossible or the checksum is wrong, so the bytes were damaged on their way.
    Corrupt(String),
    /// The batch is cut short, or its content breaks a rule of the format.
    Invalid(String),
    /// The record at this position breaks a rule of its topic.
    Record(u64, String),
    /// The timestamp of the record at this position is further from the cluster's time than its
    /// topic allows.
    Timestamp(u64, String),
    /// It decompresses to more than [`DECOMPRESSED_BYTES_MAX`].
    TooLarge,
    /// The node has no memory to decompress it now. The batch may be intact.
    Interrupted(Interrupt),
}

impl fmt::Display for BatchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BatchError::Corrupt(why) => write!(f, "the record batch is corrupt: {why}"),
            BatchError::Invalid(why)
            | BatchError::Record(_, why)
            | BatchError::Timestamp(_, why) => {
                write!(f, "the record batch is invalid: {why}")
            }
            BatchError::Interrupted(why) => why.fmt(f),
            BatchError::TooLarge => write!(
                f,
                "the record batch decompresses to more than {DECOMPRESSED_BYTES_MAX} bytes; \
                 send smaller batches"
            ),
        }
    }
}

impl std::error::Error for BatchError {}

impl Record {
    /// The value of the last header with this name.
    pub fn header(&self, name: &str) -> Option<&Bytes> {
        self.headers.iter().rev().find(|(key, _)| key == name.as_bytes())?.1.as_ref()
    }

    /// About how much memory it takes.
    pub fn memory_bytes(&self) -> usize {
        let length = |field: &Option<Bytes>| field.as_ref().map_or(0, Bytes::len);
        let headers = self.headers.iter().map(|(name, value)| 64 + name.len() + length(value));
        size_of::<Record>() + length(&self.key) + length(&self.value) + headers.sum::<usize>()
    }

    /// Estimates the memory that showing it as JSON takes.
    pub fn json_bytes(&self) -> usize {
        const RECORD_BYTES: usize = 1_000;
        const HEADER_BYTES: usize = 128;
        let headers = self.headers.iter().flat_map(|(name, value)| [Some(name), value.as_ref()]);
        let fields = [self.key.as_ref(), self.value.as_ref()].into_iter().chain(headers);
        let fields = Vec::from_iter(fields.flatten().map(|field| &field[..]));
        RECORD_BYTES + HEADER_BYTES * self.headers.len() + kit::http::json_bytes(&fields)
    }

    /// Appends the record to the body of a batch.
    fn encode(&self, offset_delta: u64, base_timestamp_ms: i64, out: &mut Vec<u8>) {
        let mut body = vec![0];
        put_varint(&mut body, self.timestamp_ms.wrapping_sub(base_timestamp_ms));
        put_varint(&mut body, offset_delta as i64);
        put_field(&mut body, self.key.as_deref());
        put_field(&mut body, self.value.as_deref());
        put_varint(&mut body, self.headers.len() as i64);
        for (name, value) in &self.headers {
            put_field(&mut body, Some(name));
            put_field(&mut body, value.as_deref());
        }
        put_field(out, Some(&body));
    }

    /// Takes one record from the body of a batch. Its offset and timestamp are still relative.
    fn decode(from: &mut Bytes) -> Option<Record> {
        let body = &mut take_field(from)??;
        body.try_get_u8().ok()?;
        let timestamp_ms = take_varint(body)?;
        let offset = u32::try_from(take_varint(body)?).ok()?.into();
        let (key, value) = (take_field(body)?, take_field(body)?);
        let count = usize::try_from(take_varint(body)?).ok().filter(|n| *n <= HEADERS_MAX)?;
        let mut headers = Vec::new();
        for _ in 0..count {
            headers.push((take_field(body)??, take_field(body)?));
        }
        body.is_empty().then_some(Record { offset, timestamp_ms, key, value, headers })
    }
}

fn put_varint(out: &mut Vec<u8>, value: i64) {
    encode_varint(((value << 1) ^ (value >> 63)) as u64, out);
}

fn take_varint(from: &mut Bytes) -> Option<i64> {
    let zigzag = decode_varint(from).ok()?;
    Some((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
}

fn put_field(out: &mut Vec<u8>, field: Option<&[u8]>) {
    put_varint(out, field.map_or(-1, |bytes| bytes.len() as i64));
    out.put_slice(field.unwrap_or_default());
}

/// Returns `None` if the field is malformed, and `Some(None)` if it is null.
fn take_field(from: &mut Bytes) -> Option<Option<Bytes>> {
    let length = take_varint(from)?;
    if length == -1 {
        return Some(None);
    }
    let length = usize::try_from(length).ok().filter(|length| *length <= from.len())?;
    Some(Some(from.split_to(length)))
}
