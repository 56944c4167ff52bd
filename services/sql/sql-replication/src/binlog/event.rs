//! The frame of an event, and the events that carry no rows.

use super::{Decoded, WriteExt};
use crate::gtid::Uuid;
use base::codec::{DecodeError, Reader, Writer};
use bytes::{Bytes, BytesMut};

pub const QUERY: u8 = 2;
pub const STOP: u8 = 3;
pub const ROTATE: u8 = 4;
pub const INTVAR: u8 = 5;
pub const RAND: u8 = 13;
pub const USER_VARIABLE: u8 = 14;
pub const FORMAT_DESCRIPTION: u8 = 15;
pub const XID: u8 = 16;
pub const TABLE_MAP: u8 = 19;
pub const WRITE_ROWS_V1: u8 = 23;
pub const DELETE_ROWS_V1: u8 = 25;
pub const HEARTBEAT: u8 = 27;
/// It has no meaning to MySQL. Here it wraps an event that is only for changefeeds, or an assertion.
pub const WRAPPER: u8 = 28;
pub const ROWS_QUERY: u8 = 29;
pub const WRITE_ROWS: u8 = 30;
pub const UPDATE_ROWS: u8 = 31;
pub const DELETE_ROWS: u8 = 32;
pub const GTID: u8 = 33;
pub const ANONYMOUS_GTID: u8 = 34;
pub const PREVIOUS_GTIDS: u8 = 35;
pub const XA_PREPARE: u8 = 38;
pub const PARTIAL_UPDATE_ROWS: u8 = 39;
pub const TRANSACTION_PAYLOAD: u8 = 40;
pub const HEARTBEAT_V2: u8 = 41;
pub const TAGGED_GTID: u8 = 42;
pub const MARIADB_ANNOTATE_ROWS: u8 = 160;
pub const MARIADB_CHECKPOINT: u8 = 161;
pub const MARIADB_GTID: u8 = 162;
pub const MARIADB_GTID_LIST: u8 = 163;
pub const MARIADB_COMPRESSED_FIRST: u8 = 165;
pub const MARIADB_COMPRESSED_LAST: u8 = 171;

/// The event is not in any file.
pub const ARTIFICIAL: u16 = 0x20;
/// A reader that does not know the event may skip it.
pub const IGNORABLE: u16 = 0x80;
/// The statement has used a temporary table or its connection's id.
pub const THREAD_SPECIFIC: u16 = 0x04;
/// The replica need not have the default database of the statement.
pub const SUPPRESS_USE: u16 = 0x08;
/// Only in the relay log: the event's transaction has changed no table that has transactions.
pub const NO_TRANSACTIONS: u16 = 0x8000;
/// Only in the relay log: the event's statement follows a BEGIN.
pub const INSIDE_TRANSACTION: u16 = 0x2000;
/// Only in the relay log: MariaDB has shown the statement of the event's rows, and it is no REPLACE.
pub const NO_REPLACE: u16 = 0x1000;
/// Only in the relay log: a cluster has sent the event.
pub const FROM_CLUSTER: u16 = 0x0800;

pub const HEADER_BYTES: usize = 19;
pub const CHECKSUM_BYTES: usize = 4;
/// Where the format description at the start of a file ends.
pub const FILE_HEADER_BYTES: u64 = 127;
pub const SERVER_VERSION: &str = "8.4.0-Underpin";

/// An event without its checksum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Event {
    /// Seconds since the Unix epoch.
    pub time: u32,
    pub kind: u8,
    pub server_id: u32,
    /// Where it ends in its file, or 0.
    pub end: u32,
    pub flags: u16,
    pub body: Bytes,
}

/// Finds the events in bytes that come in parts, which may end within an event.
#[derive(Clone, Default)]
pub struct Splitter {
    rest: BytesMut,
}

impl Splitter {
    /// Returns the events that end in this part.
    pub fn add(&mut self, part: &[u8]) -> Decoded<Vec<Event>> {
        self.rest.extend_from_slice(part);
        let mut events = Vec::new();
        while let Some(size) = Event::size_in(&self.rest).filter(|size| *size <= self.rest.len()) {
            events.push(Event::read(&mut Reader::new(self.rest.split_to(size).freeze()), true)?);
        }
        Ok(events)
    }

    /// Fails if the last event is incomplete.
    pub fn end(&self) -> Decoded<()> {
        if self.rest.is_empty() { Ok(()) } else { Err(DecodeError::Invalid("event size")) }
    }
}

impl Event {
    pub fn new(kind: u8, write: impl FnOnce(&mut Writer)) -> Event {
        let mut out = Writer::new();
        write(&mut out);
        Event { kind, body: out.finish(), ..Event::default() }
    }

    /// Its length in a file.
    pub fn size(&self) -> usize {
        HEADER_BYTES + self.body.len() + CHECKSUM_BYTES
    }

    /// The length of the event with which these bytes begin, if they have enough of its header.
    pub fn size_in(bytes: &[u8]) -> Option<usize> {
        Some(u32::from_le_bytes(*bytes.get(9..)?.first_chunk()?) as usize)
    }

    /// Whether these bytes begin with a whole event.
    pub fn is_whole(bytes: &[u8]) -> bool {
        Event::size_in(bytes).is_some_and(|size| size <= bytes.len())
    }

    pub fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(self.size());
        out.u32(self.time);
        out.u8(self.kind);
        out.u32(self.server_id);
        out.u32(self.size() as u32);
        out.u32(self.end);
        out.u16(self.flags);
        out.raw(&self.body);
        let checksum = crc32fast::hash(out.buffer());
        out.u32(checksum);
        out.finish()
    }

    /// Reads the next event, and verifies its checksum if events have one.
    pub fn read(input: &mut Reader, has_checksum: bool) -> Decoded<Event> {
        let mut whole = input.clone();
        let (time, kind, server_id) = (input.u32()?, input.u8()?, input.u32()?);
        let (size, end, flags) = (input.u32()? as usize, input.u32()?, input.u16()?);
        let frame = HEADER_BYTES + if has_checksum { CHECKSUM_BYTES } else { 0 };
        let body = input.raw(size.checked_sub(frame).ok_or(DecodeError::Invalid("event size"))?)?;
        if has_checksum && input.u32()? != crc32fast::hash(&whole.raw(size - CHECKSUM_BYTES)?) {
            return Err(DecodeError::Invalid("checksum"));
        }
        Ok(Event { time, kind, server_id, end, flags, body })
    }

    pub fn reader(&self) -> Reader {
        Reader::new(self.body.clone())
    }

    /// The event in a form that replicas skip.
    pub fn wrap(&self) -> Event {
        Event { kind: WRAPPER, flags: IGNORABLE, body: self.encode(), ..Event::default() }
    }

    /// The inverse of [`Event::wrap`]. Other events stay as they are.
    pub fn unwrapped(self) -> Decoded<Event> {
        if self.kind == WRAPPER { Event::read(&mut self.reader(), true) } else { Ok(self) }
    }

    /// The statement that this event wraps, if any. It is padded with spaces to the same size, so
    /// that it can take this event's place in a file.
    pub fn assertion(&self) -> Option<Event> {
        const KIND_OFFSET: usize = 4;
        if self.kind != WRAPPER || self.body.get(KIND_OFFSET) != Some(&QUERY) {
            return None;
        }
        let statement = self.clone().unwrapped().ok()?;
        let body = [&statement.body[..], &[b' '; HEADER_BYTES + CHECKSUM_BYTES]].concat().into();
        Some(Event { body, ..statement })
    }

    pub fn rotate(file: &str, position: u64) -> Event {
        Event::new(ROTATE, |out| {
            out.u64(position);
            out.raw(file.as_bytes());
        })
    }

    pub fn format_description() -> Event {
        /// The length of the fixed part of each kind of event, as MySQL 8.4 has them.
        const LENGTHS: [u8; 42] = [
            0, 13, 0, 8, 0, 0, 0, 0, 4, 0, 4, 0, 0, 0, 99, 0, 4, 26, 8, 0, 0, 0, 8, 8, 8, 2, 0, 0,
            0, 10, 10, 10, 42, 42, 0, 18, 52, 0, 10, 40, 0, 0,
        ];
        const CRC32: u8 = 1;
        Event::new(FORMAT_DESCRIPTION, |out| {
            out.u16(4);
            out.raw(format!("{SERVER_VERSION:\0<50}").as_bytes());
            out.u32(0);
            out.u8(HEADER_BYTES as u8);
            out.raw(&LENGTHS);
            out.u8(CRC32);
        })
    }

    /// The start of a transaction that depends on the one before it. `bytes` is its whole length.
    /// MySQL needs `sequence` to grow, also where the UUID changes.
    pub fn gtid((uuid, number): (Uuid, u64), sequence: u64, micros: u64, bytes: u64) -> Event {
        const LOGICAL_CLOCK: u8 = 2;
        // Without this flag, a MySQL replica assumes that no statement follows.
        const MAY_HAVE_STATEMENTS: u8 = 1;
        Event::new(GTID, |out| {
            out.u8(MAY_HAVE_STATEMENTS);
            out.raw(&uuid.0);
            out.u64(number);
            out.u8(LOGICAL_CLOCK);
            out.u64(sequence - 1);
            out.u64(sequence);
            out.little(micros, 7);
            // The longest form of a length-encoded integer, so that the event has a fixed size.
            out.u8(0xfe);
            out.u64(bytes);
            out.u32(80400);
        })
    }

    pub fn xid(number: u64) -> Event {
        Event::new(XID, |out| out.u64(number))
    }
}

#[cfg(test)]
#[test]
fn events_are_found_wherever_their_parts_end() {
    let events = [Event::xid(1), Event::format_description(), Event::rotate("bin.000002", 4)];
    let bytes = events.each_ref().map(Event::encode).concat();
    for part_bytes in 1..=bytes.len() {
        let mut splitter = Splitter::default();
        let found = bytes.chunks(part_bytes).flat_map(|part| splitter.add(part).unwrap());
        assert_eq!(Vec::from_iter(found), events);
        assert_eq!((splitter.end(), splitter.add(&bytes[..20])), (Ok(()), Ok(Vec::new())));
        assert!(splitter.end().is_err());
    }
}
