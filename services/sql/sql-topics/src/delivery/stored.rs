//! The names of queues, and their messages and cursors. Each value begins with a format byte.
//!
//! | queue | message |
//! | --- | --- |
//! | `p` topic's id, partition | a record, as a batch of one |
//! | `d` topic's id, partition | the same, after the time at which it is due |
//! | `g` | a change of a group's offset |
//!
//! Backups and DeleteRecords need the name and the cursor of a partition's queue too, so those are
//! in [`topics::commits`].

pub use topics::commits::Cursor;

use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use handle::db::log::LogId;
use topics::commits::{self, Admitted};
use topics::records::Batch;
use topics::{Error, Result};

const FORMAT: u8 = 1;

/// Where the messages of a queue go.
#[derive(Clone, Copy, Debug)]
pub enum Destination {
    Partition(LogId),
    /// The delayed messages of a partition.
    Delayed(LogId),
    Offsets,
}

pub struct OffsetChange {
    pub group: String,
    pub log: LogId,
    pub offset: Option<i64>,
}

impl Destination {
    pub fn name(self) -> Bytes {
        match self {
            Destination::Partition(log) => commits::queue_name(log),
            Destination::Delayed(log) => [&b"d"[..], &log.key()[..]].concat().into(),
            Destination::Offsets => Bytes::from_static(b"g"),
        }
    }

    pub fn decode(name: &[u8]) -> Option<Destination> {
        match name {
            [b'd', log @ ..] => LogId::of_key(log).map(Destination::Delayed),
            [b'g'] => Some(Destination::Offsets),
            _ => commits::log_of_queue(name).map(Destination::Partition),
        }
    }
}

impl OffsetChange {
    pub fn encode(&self) -> Bytes {
        encode(|out| {
            out.blob(self.group.as_bytes());
            out.u128(self.log.set);
            out.u32(self.log.partition);
            out.option(self.offset, Writer::i64);
        })
    }

    pub fn decode(message: Bytes) -> Result<OffsetChange> {
        decode("an offset that SQL has committed", message, |from| {
            let group = String::from_utf8_lossy(&from.blob()?).into_owned();
            let log = LogId { set: from.u128()?, partition: from.u32()? };
            Ok(OffsetChange { group, log, offset: from.option(Reader::i64)? })
        })
    }
}

pub fn encode_message(message: &Admitted) -> Bytes {
    encode(|out| {
        out.option(message.due_ms, Writer::u64);
        out.raw(message.batch.bytes());
    })
}

pub fn decode_message(message: Bytes) -> Result<Admitted> {
    let (due_ms, batch) = decode("a message that SQL has committed", message, |from| {
        Ok((from.option(Reader::u64)?, from.rest()))
    })?;
    Ok(Admitted { batch: Batch::parse(batch)?, due_ms })
}

fn encode(write: impl FnOnce(&mut Writer)) -> Bytes {
    let mut out = Writer::new();
    out.u8(FORMAT);
    write(&mut out);
    out.finish()
}

fn decode<T>(
    what: &str,
    bytes: Bytes,
    read: impl FnOnce(&mut Reader) -> std::result::Result<T, DecodeError>,
) -> Result<T> {
    let mut from = Reader::new(bytes);
    let value = (from.u8() == Ok(FORMAT)).then(|| read(&mut from).ok()).flatten();
    value.ok_or_else(|| Error::Unreadable(what.into()))
}
