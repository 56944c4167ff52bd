//! Reads the events of a large transaction a few at a time, from the relay log or from where they
//! are kept for a prepared XA transaction.

use super::pieces::Pieces;
use super::xa;
use crate::binlog::event::{Event, Splitter};
use crate::binlog::table::damaged;
use base::codec::DecodeError;
use handle::db::Database;
use sql_store::Transaction;
use sql_types::Result;

#[derive(Clone)]
pub struct EventStream<'a> {
    /// The events before and after the stored ones, until they have been returned.
    first: &'a [Event],
    last: &'a [Event],
    stored: Stored<'a>,
    /// The number of the next stored chunk, unless all have been read.
    next: Option<u64>,
    splitter: Splitter,
}

#[derive(Clone, Copy)]
enum Stored<'a> {
    Relayed { db: &'a Database, segment: (u64, u64), pieces: Pieces },
    Prepared { txn: &'a Transaction, id: &'a str },
}

impl<'a> EventStream<'a> {
    /// The `events` of a segment's transaction with its pieces. They lack its first `done` events.
    pub fn relayed(
        db: &'a Database,
        (segment, pieces): ((u64, u64), Pieces),
        events: &'a [Event],
        done: usize,
    ) -> Result<EventStream<'a>> {
        let split = pieces.at.checked_sub(done).and_then(|at| events.split_at_checked(at));
        let misplaced = || damaged(DecodeError::Invalid("relay log: pieces have no place"));
        let (first, last) = split.ok_or_else(misplaced)?;
        let stored = Stored::Relayed { db, segment, pieces };
        Ok(EventStream { first, last, stored, next: Some(0), splitter: Splitter::default() })
    }

    pub fn prepared(txn: &'a Transaction, id: &'a str) -> EventStream<'a> {
        let (stored, splitter) = (Stored::Prepared { txn, id }, Splitter::default());
        EventStream { first: &[], last: &[], stored, next: Some(0), splitter }
    }

    /// Whether some of its changes may be taken back by later events.
    pub fn may_roll_back(&self) -> bool {
        match self.stored {
            Stored::Relayed { pieces, .. } => pieces.has_rollback,
            Stored::Prepared { .. } => true,
        }
    }

    /// The next events, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<Event>>> {
        if !self.first.is_empty() {
            return Ok(Some(std::mem::take(&mut self.first).to_vec()));
        }
        while let Some(index) = self.next {
            let (chunk, marks) = match self.stored {
                Stored::Relayed { db, segment, pieces } => {
                    (pieces.chunk(db, segment, index).await?, pieces.marks)
                }
                Stored::Prepared { txn, id } => (xa::chunk(txn, id, index).await?, 0),
            };
            self.next = chunk.is_some().then_some(index + 1);
            let mut events = self.splitter.add(&chunk.unwrap_or_default()).map_err(damaged)?;
            if !events.is_empty() {
                events.iter_mut().for_each(|event| event.flags |= marks);
                return Ok(Some(events));
            }
        }
        self.splitter.end().map_err(damaged)?;
        Ok(Some(std::mem::take(&mut self.last).to_vec()).filter(|last| !last.is_empty()))
    }
}
