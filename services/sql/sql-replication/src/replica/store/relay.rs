//! The relay log: whole transactions that have been received and not yet applied.
//!
//! A *segment* is what the receiver writes at once. It is stored in chunks, and it exists once the
//! end of the log has moved past it. The applier deletes it afterwards. Most events of a large
//! transaction lie outside of its segment, in [pieces].

use super::pieces::{self, Pieces};
use super::state::{BUCKET, CONFIG, Config, Failure, RECEIVED, Received};
use crate::binlog::event::Event;
use crate::binlog::table::damaged;
use crate::binlog::{Decoded, text};
use crate::database_error;
use crate::gtid::Uuid;
use crate::replica::client::position::Coordinates;
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use handle::db::{Database, Range};
use sql_types::{Error, Result};

const CHUNK_BYTES: usize = 1 << 20;
const PREFIX: &[u8] = b"relay/";
/// Begins a transaction that has pieces. It is no kind of GTID.
const HAS_PIECES: u8 = 3;

/// One transaction of the source. Without events, it only moves the position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Relayed {
    pub gtid: Gtid,
    pub server_id: u32,
    /// The file and the position at which it ends.
    pub file: String,
    pub offset: u64,
    /// Without those that begin and end it.
    pub events: Vec<Event>,
    /// Where the others are, if `events` has only the first and the last ones. Such a transaction
    /// is the first of its segment.
    pub pieces: Option<Pieces>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Gtid {
    #[default]
    None,
    MySql(Uuid, u64),
    MariaDb {
        domain: u32,
        number: u64,
    },
}

impl Relayed {
    /// Moves coordinates past it.
    pub fn advance(&self, coordinates: &mut Coordinates) {
        coordinates.file.clone_from(&self.file);
        coordinates.offset = self.offset;
        match self.gtid {
            Gtid::None => {}
            Gtid::MySql(uuid, number) => coordinates.gtids.add(uuid, number, number),
            Gtid::MariaDb { domain, number } => {
                coordinates.domains.insert(domain, (self.server_id, number));
            }
        }
    }

    /// How messages name it.
    pub fn describe(&self) -> String {
        let gtid = match self.gtid {
            Gtid::None => String::new(),
            Gtid::MySql(uuid, number) => format!(" {uuid}:{number}"),
            Gtid::MariaDb { domain, number } => format!(" {domain}-{}-{number}", self.server_id),
        };
        format!("transaction{gtid} that ends at {}:{}", self.file, self.offset)
    }

    fn write(&self, out: &mut Writer) {
        if let Some(pieces) = &self.pieces {
            out.u8(HAS_PIECES);
            pieces.write(out);
        }
        match self.gtid {
            Gtid::None => out.u8(0),
            Gtid::MySql(uuid, number) => {
                out.u8(1);
                out.raw(&uuid.0);
                out.u64(number);
            }
            Gtid::MariaDb { domain, number } => {
                out.u8(2);
                out.u32(domain);
                out.u64(number);
            }
        }
        out.u32(self.server_id);
        out.blob(self.file.as_bytes());
        out.varint(self.offset);
        out.varint(self.events.len() as u64);
        self.events.iter().for_each(|event| out.raw(&event.encode()));
    }

    fn read(input: &mut Reader) -> Decoded<Relayed> {
        let (pieces, kind) = match input.u8()? {
            HAS_PIECES => (Some(Pieces::read(input)?), input.u8()?),
            kind => (None, kind),
        };
        let gtid = match kind {
            0 => Gtid::None,
            1 => Gtid::MySql(Uuid::read(input)?, input.u64()?),
            2 => Gtid::MariaDb { domain: input.u32()?, number: input.u64()? },
            other => return Err(DecodeError::unknown("kind of GTID", other)),
        };
        let (server_id, file, offset) = (input.u32()?, text(&input.blob()?), input.varint()?);
        let events =
            (0..input.varint()?).map(|_| Event::read(input, true)).collect::<Decoded<_>>()?;
        Ok(Relayed { gtid, server_id, file, offset, events, pieces })
    }
}

/// Appends a segment, and returns the new end. It fails if the receiver has been stopped, or if
/// another one has written meanwhile.
pub async fn append(
    db: &Database,
    run: Option<u64>,
    end: &Received,
    transactions: &[Relayed],
) -> Result<Received> {
    let mut next = end.clone();
    transactions.iter().for_each(|transaction| transaction.advance(&mut next.coordinates));
    next.next_segment += 1;
    let mut rows = rows((end.epoch, end.next_segment), db.random(), transactions);
    let (segment, first) = rows.pop().expect("a segment has a first chunk");
    for (key, chunk) in rows {
        db.set(&BUCKET, key, chunk).await.map_err(database_error)?;
    }
    let (segment, first, new_end) = (&segment, &first, &crate::encode(&next));
    let written = db.transact(|txn| async move {
        let attempt = check_guards(&txn.get_many(&BUCKET, guards(end)).await?, run, end)?;
        if transactions.iter().filter_map(|it| it.pieces).any(|it| it.attempt != attempt) {
            return Err(Failure(Error::deadlock()));
        }
        txn.set(&BUCKET, segment, first);
        txn.set(&BUCKET, RECEIVED, new_end);
        Ok(())
    });
    written.await.map(|()| next).map_err(|Failure(error)| error)
}

/// The keys that a receiver reads in a transaction that changes the end of the log.
pub fn guards(end: &Received) -> Vec<Bytes> {
    vec![CONFIG.into(), RECEIVED.into(), pieces::attempts_key((end.epoch, end.next_segment))]
}

/// Takes their values, and returns the number of the last attempt at the next segment, or 0. It
/// fails unless the receiver still runs and the log still has this end.
pub fn check_guards(found: &[Option<Bytes>], run: Option<u64>, end: &Received) -> Result<u64> {
    let config: Option<Config> = found[0].as_deref().map(crate::decode).transpose()?;
    let stored: Option<Received> = found[1].as_deref().map(crate::decode).transpose()?;
    let next_segment = stored.filter(|it| it.epoch == end.epoch).map_or(0, |it| it.next_segment);
    if config.is_none_or(|it| it.receiver.run != run) || next_segment != end.next_segment {
        return Err(Error::deadlock());
    }
    found[2].as_deref().map_or(Ok(0), crate::decode)
}

/// The rows of a segment. Chunks of different attempts have different keys. The first chunk names
/// the right ones, and so it comes last.
pub fn rows((epoch, number): (u64, u64), attempt: u64, all: &[Relayed]) -> Vec<(Bytes, Bytes)> {
    let (mut out, segment) = (Writer::new(), segment_key(epoch, number));
    all.iter().for_each(|transaction| transaction.write(&mut out));
    let bytes = out.finish();
    let chunks: Vec<&[u8]> = bytes.chunks(CHUNK_BYTES).collect();
    let mut first = Writer::new();
    first.u8(crate::FORMAT);
    first
        .u32(all.iter().flat_map(|transaction| &transaction.events).next().map_or(0, |it| it.time));
    first.u64(attempt);
    first.u64(chunks.len() as u64);
    first.raw(chunks[0]);
    let row = |(index, chunk): (usize, &&[u8])| {
        (
            chunk_key(&segment, attempt, index as u64).into(),
            [&[crate::FORMAT], *chunk].concat().into(),
        )
    };
    let mut rows: Vec<(Bytes, Bytes)> = chunks.iter().enumerate().skip(1).map(row).collect();
    rows.push((segment, first.finish()));
    rows
}

/// The transactions of consecutive segments from `first` on: at most `count`, and none if the first
/// does not exist.
pub async fn read(
    db: &Database,
    epoch: u64,
    first: u64,
    count: usize,
) -> Result<Vec<Vec<Relayed>>> {
    let range = Range::between(segment_key(epoch, first), segment_key(epoch, u64::MAX));
    let rows = db.range(&BUCKET, &range.limit(count)).await.map_err(database_error)?;
    let mut segments = Vec::new();
    for (key, value) in rows {
        if key != segment_key(epoch, first + segments.len() as u64) {
            break;
        }
        let (_, mut input) = heading(value)?;
        let (attempt, chunks) = (input.u64().map_err(damaged)?, input.u64().map_err(damaged)?);
        let mut bytes = input.rest().to_vec();
        for index in 1..chunks {
            let chunk = db.get(&BUCKET, chunk_key(&key, attempt, index)).await;
            // Another applier has finished the segment and is deleting it.
            let Some(chunk) = chunk.map_err(database_error)? else { return Ok(segments) };
            bytes.extend(&chunk.value[1..]);
        }
        let (mut input, mut transactions) = (Reader::new(bytes.into()), Vec::new());
        while input.left() > 0 {
            transactions.push(Relayed::read(&mut input).map_err(damaged)?);
        }
        segments.push(transactions);
    }
    Ok(segments)
}

/// When the source wrote the first event of a segment, if that exists and has events.
pub async fn time_of(db: &Database, epoch: u64, segment: u64) -> Result<Option<u32>> {
    let stored = db.get(&BUCKET, segment_key(epoch, segment)).await.map_err(database_error)?;
    let first = stored.map(|stored| heading(stored.value)).transpose()?;
    Ok(first.map(|(time, _)| time).filter(|time| *time > 0))
}

pub async fn exists(db: &Database, (epoch, segment): (u64, u64)) -> Result<bool> {
    Ok(db.get(&BUCKET, segment_key(epoch, segment)).await.map_err(database_error)?.is_some())
}

/// Deletes the segments before one, and all of earlier epochs.
pub async fn delete_before(db: &Database, epoch: u64, segment: u64) -> Result<()> {
    delete(db, Range::between(PREFIX, segment_key(epoch, segment))).await?;
    delete(db, pieces::before((epoch, segment))).await
}

pub async fn delete(db: &Database, range: Range) -> Result<()> {
    // Chunks are large, and a page of them is read in order to be deleted.
    while db.delete_range(&BUCKET, &range.clone().limit(32)).await.map_err(database_error)? == 32 {}
    Ok(())
}

/// The time in a segment's first chunk, and what follows it.
fn heading(chunk: Bytes) -> Result<(u32, Reader)> {
    let mut input = Reader::new(chunk);
    match input.u8().map_err(damaged)? {
        crate::FORMAT => Ok((input.u32().map_err(damaged)?, input)),
        other => Err(damaged(DecodeError::unknown("format", other))),
    }
}

fn segment_key(epoch: u64, segment: u64) -> Bytes {
    [PREFIX, &epoch.to_be_bytes(), &segment.to_be_bytes()].concat().into()
}

fn chunk_key(segment: &[u8], attempt: u64, index: u64) -> Vec<u8> {
    [segment, &attempt.to_be_bytes(), &index.to_be_bytes()].concat()
}
