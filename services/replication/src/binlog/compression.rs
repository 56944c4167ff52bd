//! Compressed events. MySQL compresses a whole transaction, and MariaDB the end of one event.

use super::event::{self, Event};
use super::query::Query;
use super::table::Rows;
use super::{Decoded, ReadExt};
use base::codec::{DecodeError, Reader};
use bytes::Bytes;
use sql_store::TRANSACTION_BYTES_MAX;
use std::io::Read;

/// The fields before the payload of a transaction.
const LAST_FIELD: u64 = 0;
const ALGORITHM_FIELD: u64 = 2;
const ZSTD: u64 = 0;
const UNCOMPRESSED: u64 = 255;
const INVALID: DecodeError = DecodeError::Invalid("compressed event");

/// The events in one of MySQL's transaction payloads. They all end where it does.
pub fn unpack_transaction(event: &Event) -> Decoded<Vec<Event>> {
    let (mut input, mut algorithm) = (event.reader(), ZSTD);
    loop {
        match input.packed()? {
            LAST_FIELD => break,
            ALGORITHM_FIELD => algorithm = Reader::new(input.packed_bytes()?).packed()?,
            _ => drop(input.packed_bytes()?),
        }
    }
    let payload = input.rest();
    let mut input = Reader::new(match algorithm {
        ZSTD => inflate(zstd::Decoder::with_buffer(&payload[..]).map_err(|_| INVALID)?)?,
        UNCOMPRESSED => payload,
        other => return Err(DecodeError::unknown("compression", other)),
    });
    let mut events = Vec::new();
    while input.left() > 0 {
        let inner = Event::read(&mut input, false)?;
        if inner.kind == event::TRANSACTION_PAYLOAD {
            return Err(INVALID);
        }
        events.push(Event { end: event.end, ..inner });
    }
    Ok(events)
}

/// The plain form of one of MariaDB's compressed events.
pub fn unpack_event(event: Event) -> Decoded<Event> {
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
    let plain = inflate(flate2::bufread::ZlibDecoder::new(&input.rest()[..]))?;
    if plain.len() as u64 != length {
        return Err(INVALID);
    }
    Ok(Event { body: [&event.body[..head], &plain].concat().into(), ..event })
}

fn inflate(decoder: impl Read) -> Decoded<Bytes> {
    let mut plain = Vec::new();
    decoder.take(TRANSACTION_BYTES_MAX as u64 + 1).read_to_end(&mut plain).map_err(|_| INVALID)?;
    match plain.len() > TRANSACTION_BYTES_MAX {
        true => Err(DecodeError::Invalid("transaction: it is larger than 1 GiB")),
        false => Ok(plain.into()),
    }
}
