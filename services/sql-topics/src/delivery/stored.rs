//! The names of queues, and their messages and cursors. Each value begins with a format byte.
//!
//! | queue | message |
//! | --- | --- |
//! | `p` topic's id, partition | a record, as a batch of one |
//! | `d` topic's id, partition | the same, after the time at which it is due |
//! | `g` | a change of a group's offset |
//!
//! A backup reads the names and cursors of partitions' queues too, in [`topics::commits::queued`].

use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use handle::db::log::LogId;
use sql_store::Position;
use topics::commits::Admitted;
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

/// How much of a queue its partition is known to have.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cursor {
    /// The last of those messages.
    pub last: Position,
    /// How many there have ever been.
    pub released: u64,
    /// No batch with a later message lies before this offset.
    pub offset: u64,
    /// The producer as which the log knows the queue.
    pub producer: u64,
    /// How many messages had been released when that producer began.
    pub began: u64,
}

pub struct OffsetChange {
    pub group: String,
    pub log: LogId,
    pub offset: Option<i64>,
}

impl Destination {
    pub fn name(self) -> Bytes {
        match self {
            Destination::Partition(log) => [&b"p"[..], &log.key()[..]].concat().into(),
            Destination::Delayed(log) => [&b"d"[..], &log.key()[..]].concat().into(),
            Destination::Offsets => Bytes::from_static(b"g"),
        }
    }

    pub fn decode(name: &[u8]) -> Option<Destination> {
        match name {
            [b'p', log @ ..] => LogId::of_key(log).map(Destination::Partition),
            [b'd', log @ ..] => LogId::of_key(log).map(Destination::Delayed),
            [b'g'] => Some(Destination::Offsets),
            _ => None,
        }
    }
}

impl Cursor {
    /// The producer's sequence number for the next message.
    pub fn sequence(&self) -> u32 {
        (self.released - self.began) as u32
    }

    /// The cursor behind further messages.
    pub fn after(self, messages: &[(Position, Bytes)]) -> Cursor {
        let last = messages.last().map_or(self.last, |(position, _)| *position);
        Cursor { last, released: self.released + messages.len() as u64, ..self }
    }

    pub fn encode(&self) -> Bytes {
        let Cursor { last, released, offset, producer, began } = *self;
        let numbers = [last.timestamp, last.commit, last.index, released, offset, producer, began];
        encode(|out| numbers.into_iter().for_each(|number| out.varint(number)))
    }

    pub fn decode(row: Bytes) -> Result<Cursor> {
        decode("the cursor of a queue of SQL", row, |from| {
            let (timestamp, commit, index) = (from.varint()?, from.varint()?, from.varint()?);
            let (released, offset) = (from.varint()?, from.varint()?);
            let (producer, began) = (from.varint()?, from.varint()?);
            Ok(Cursor {
                last: Position { timestamp, commit, index },
                released,
                offset,
                producer,
                began,
            })
        })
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
