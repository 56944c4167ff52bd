//! Compressed events. MySQL compresses a whole transaction, and MariaDB the end of one event.
//!
//! A few bytes can stand for a gigabyte, so the plain bytes are charged as they appear, and the work
//! moves to the compute pool when it turns out to be long.

use super::event::{self, Event};
use super::query::Query;
use super::table::Rows;
use super::{Decoded, ReadExt};
use base::codec::{DecodeError, Reader};
use kit::resources::compute;
use kit::resources::memory::Charge;
use sql_store::KEPT_BYTES_MAX;
use std::io::{Cursor, Read};

/// The fields before the payload of a transaction.
const LAST_FIELD: u64 = 0;
const ALGORITHM_FIELD: u64 = 2;
const ZSTD: u64 = 0;
const UNCOMPRESSED: u64 = 255;
const INVALID: DecodeError = DecodeError::Invalid("compressed event");
/// The event is not at fault, and may be read later.
pub const NO_RESOURCES: DecodeError = DecodeError::Invalid(
    "size: the compressed event does not fit the node's memory budget or compute pool now",
);
const STEP_BYTES: u64 = 256 << 10;
/// The plain bytes are copied once more, into the relay log.
pub const COPIES: usize = 2;

/// The events in one of MySQL's transaction payloads. They all end where it does.
pub struct Payload {
    plain: Box<dyn Read + Send>,
    end: u32,
}

impl Payload {
    pub fn open(event: &Event) -> Decoded<Payload> {
        let (mut input, mut algorithm) = (event.reader(), ZSTD);
        loop {
            match input.packed()? {
                LAST_FIELD => break,
                ALGORITHM_FIELD => algorithm = Reader::new(input.packed_bytes()?).packed()?,
                _ => drop(input.packed_bytes()?),
            }
        }
        let packed = Cursor::new(input.rest());
        let plain: Box<dyn Read + Send> = match algorithm {
            ZSTD => Box::new(zstd::Decoder::with_buffer(packed).map_err(|_| INVALID)?),
            UNCOMPRESSED => Box::new(packed),
            other => return Err(DecodeError::unknown("compression", other)),
        };
        Ok(Payload { plain, end: event.end })
    }

    /// Unpacks only the next event.
    pub fn next_event(&mut self, charge: &mut Charge) -> Decoded<Option<Event>> {
        let mut plain = Vec::new();
        inflate((&mut self.plain).take(event::HEADER_BYTES as u64), &mut plain, charge)?;
        if plain.is_empty() {
            return Ok(None);
        }
        let left = Event::size_in(&plain).ok_or(INVALID)?.saturating_sub(plain.len());
        inflate((&mut self.plain).take(left as u64), &mut plain, charge)?;
        match Event::read(&mut Reader::new(plain.into()), false)? {
            inner if inner.kind == event::TRANSACTION_PAYLOAD => Err(INVALID),
            inner => Ok(Some(Event { end: self.end, ..inner })),
        }
    }
}

/// The plain form of one of MariaDB's compressed events.
pub fn unpack_event(event: Event, charge: &mut Charge) -> Decoded<Event> {
    let kind = match event.kind - event::MARIADB_COMPRESSED_FIRST {
        0 => event::QUERY,
        number @ 1..=3 => event::WRITE_ROWS_V1 + number - 1,
        number => event::WRITE_ROWS + number - 4,
    };
    let event = Event { kind, ..event };
    let tail = match kind {
        event::QUERY => Query::from_event(&event, true)?.0.text.len(),
        _ => Rows::from_event(&event)?.image_bytes(),
    };
    let head = event.body.len() - tail;
    let mut input = Reader::new(event.body.slice(head..));
    // The lowest bits of the first byte say how many bytes the length has.
    let width = input.u8()? & 7;
    let length = input.big(width.into())?;
    let mut plain = event.body[..head].to_vec();
    inflate(flate2::bufread::ZlibDecoder::new(&input.rest()[..]), &mut plain, charge)?;
    if (plain.len() - head) as u64 != length {
        return Err(INVALID);
    }
    Ok(Event { body: plain.into(), ..event })
}

fn inflate(mut decoder: impl Read, plain: &mut Vec<u8>, charge: &mut Charge) -> Decoded<()> {
    loop {
        let count = decoder.by_ref().take(STEP_BYTES).read_to_end(plain).map_err(|_| INVALID)?;
        if count == 0 {
            return Ok(());
        } else if plain.len() > KEPT_BYTES_MAX {
            return Err(DecodeError::Invalid("event: it is larger than 1 GiB"));
        }
        let paid = charge.grow(COPIES * count).and_then(|()| compute::spend(count));
        paid.map_err(|_| NO_RESOURCES)?;
    }
}

#[cfg(test)]
#[test]
fn plain_bytes_count_against_the_memory_budget() {
    let resources = kit::resources::Resources::new(8 << 20, 1);
    let request = resources.client("mysql", ([127, 0, 0, 1], 0).into()).unlisted();
    request.set_user(b"system user");
    let unpack = |bytes: usize| {
        let plain = Event::new(event::WRITE_ROWS, |out| out.raw(&vec![0; bytes])).encode();
        let payload = Event::new(event::TRANSACTION_PAYLOAD, |out| {
            out.u8(LAST_FIELD as u8);
            out.raw(&zstd::encode_all(&plain[..], 1).unwrap());
        });
        let mut charge = request.charge();
        let event = Payload::open(&payload)?.next_event(&mut charge);
        event.map(|event| (event.is_some(), charge.bytes() >> 20))
    };
    assert_eq!(unpack(1 << 20), Ok((true, COPIES)));
    assert_eq!(unpack(16 << 20), Err(NO_RESOURCES));
}
