//! The pieces of a large transaction in the relay log.
//!
//! The segment of such a transaction has only its first and its last events. The receiver stores
//! those in between as they arrive, under the number that the segment will have. They have no effect
//! until it exists, and they are deleted after it.
//!
//! A transaction may be received several times, so each *attempt* has keys of its own. A new attempt
//! takes the next number and deletes the pieces of lower ones, and only the last can add the segment.

use super::relay;
use super::state::{BUCKET, Failure, Received};
use crate::binlog::Decoded;
use crate::binlog::event::Event;
use crate::binlog::table::damaged;
use crate::database_error;
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use handle::db::{Database, Range};
use sql_types::{Error, Result};

/// A piece takes further events until it has this size.
pub const PIECE_BYTES: usize = 512 << 10;
/// A piece with a long event takes several rows.
const CHUNK_BYTES: usize = 1 << 20;
const PREFIX: &[u8] = b"relay-pieces/";

/// What a segment says about the pieces of its transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pieces {
    /// How many of the transaction's events come before them.
    pub at: usize,
    /// The flags that the transaction's end has added to all of its events.
    pub marks: u16,
    /// Whether the transaction takes some of its changes back.
    pub has_rollback: bool,
    pub attempt: u64,
    pub chunks: u64,
}

/// Stores the pieces of one attempt.
pub struct PieceWriter {
    /// The epoch and the number of the segment.
    segment: (u64, u64),
    attempt: u64,
    chunks: u64,
}

impl Pieces {
    pub fn write(&self, out: &mut Writer) {
        out.varint(self.at as u64);
        out.u16(self.marks);
        out.u8(self.has_rollback.into());
        out.varint(self.attempt);
        out.varint(self.chunks);
    }

    pub fn read(input: &mut Reader) -> Decoded<Pieces> {
        let (at, marks, has_rollback) = (input.varint()? as usize, input.u16()?, input.u8()? != 0);
        Ok(Pieces { at, marks, has_rollback, attempt: input.varint()?, chunks: input.varint()? })
    }

    /// Some bytes of their events, or `None` after the last chunk.
    pub async fn chunk(
        &self,
        db: &Database,
        segment: (u64, u64),
        index: u64,
    ) -> Result<Option<Bytes>> {
        if index == self.chunks {
            return Ok(None);
        }
        let stored = db.get(&BUCKET, chunk_key(segment, self.attempt, index)).await;
        match stored.map_err(database_error)? {
            Some(it) if it.value.first() == Some(&crate::FORMAT) => Ok(Some(it.value.slice(1..))),
            // Another applier has finished the segment, or the relay log has been discarded.
            None if !relay::exists(db, segment).await? => Err(Error::deadlock()),
            _ => Err(damaged(DecodeError::Invalid("relay log: a transaction lacks a piece"))),
        }
    }
}

impl PieceWriter {
    /// For a relay log that nobody else writes.
    pub fn new(segment: (u64, u64)) -> PieceWriter {
        PieceWriter { segment, attempt: 0, chunks: 0 }
    }

    /// Begins an attempt at the next segment. It fails as [`relay::append`] does.
    pub async fn begin(db: &Database, run: Option<u64>, end: &Received) -> Result<PieceWriter> {
        let segment = (end.epoch, end.next_segment);
        let key = &attempts_key(segment);
        let taken = db.transact(|txn| async move {
            let found = txn.get_many(&BUCKET, relay::guards(end)).await?;
            let attempt = relay::check_guards(&found, run, end)? + 1;
            txn.set(&BUCKET, key, crate::encode(&attempt));
            Ok::<u64, Failure>(attempt)
        });
        let attempt = taken.await.map_err(|Failure(error)| error)?;
        let earlier = Range::between(chunk_key(segment, 0, 0), chunk_key(segment, attempt, 0));
        relay::delete(db, earlier).await?;
        Ok(PieceWriter { segment, attempt, chunks: 0 })
    }

    /// The rows of the next piece.
    pub fn rows(&mut self, events: &[Event]) -> Vec<(Bytes, Bytes)> {
        let (bytes, mut rows) = (Vec::from_iter(events.iter().map(Event::encode)).concat(), vec![]);
        for chunk in bytes.chunks(CHUNK_BYTES) {
            let key = chunk_key(self.segment, self.attempt, self.chunks);
            rows.push((key, Bytes::from([&[crate::FORMAT], chunk].concat())));
            self.chunks += 1;
        }
        rows
    }

    /// Notes where the pieces are.
    pub fn finish(self, pieces: &mut Pieces) {
        (pieces.attempt, pieces.chunks) = (self.attempt, self.chunks);
    }
}

/// All that belongs to the segments before one.
pub fn before(segment: (u64, u64)) -> Range {
    Range::between(PREFIX, attempts_key(segment))
}

/// The key of the number of a segment's last attempt.
pub fn attempts_key((epoch, number): (u64, u64)) -> Bytes {
    [PREFIX, &epoch.to_be_bytes(), &number.to_be_bytes()].concat().into()
}

fn chunk_key(segment: (u64, u64), attempt: u64, index: u64) -> Bytes {
    [&attempts_key(segment)[..], &attempt.to_be_bytes(), &index.to_be_bytes()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binlog::event::WRITE_ROWS;
    use crate::replica::store::relay::Relayed;
    use crate::replica::store::state::{CONFIG, Config};

    /// Stores one piece, and returns its transaction.
    async fn receive(db: &Database, end: &Received, byte: u8) -> Relayed {
        let (mut writer, mut pieces) =
            (PieceWriter::begin(db, None, end).await.unwrap(), Pieces::default());
        for (key, chunk) in writer.rows(&[Event::new(WRITE_ROWS, |out| out.u8(byte))]) {
            db.set(&BUCKET, key, chunk).await.unwrap();
        }
        writer.finish(&mut pieces);
        Relayed { pieces: Some(pieces), ..Relayed::default() }
    }

    #[test]
    fn only_the_last_attempt_has_pieces_and_adds_the_segment() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.unwrap().block_on(async {
            let db = &kit::testing::database();
            let count = async || db.range(&BUCKET, &Range::prefix(PREFIX)).await.unwrap().len();
            db.set(&BUCKET, CONFIG, crate::encode(&Config::default())).await.unwrap();
            let end = &Received { epoch: 0, next_segment: 0, coordinates: <_>::default() };
            let (replaced, last) = ([receive(db, end, 1).await], [receive(db, end, 2).await]);
            assert_eq!(count().await, 2, "the number of the attempt and its piece");
            assert!(relay::append(db, None, end, &replaced).await.is_err());
            relay::append(db, None, end, &last).await.unwrap();
            assert!(PieceWriter::begin(db, None, end).await.is_err());

            assert_eq!(relay::read(db, 0, 0, 1).await.unwrap(), [&last]);
            let chunk = last[0].pieces.unwrap().chunk(db, (0, 0), 0).await.unwrap().unwrap();
            assert_eq!(Event::read(&mut Reader::new(chunk), true).unwrap().body, [2][..]);
            relay::delete_before(db, 0, 1).await.unwrap();
            assert_eq!(count().await, 0);
        });
    }
}
