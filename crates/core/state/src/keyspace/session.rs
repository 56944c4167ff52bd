//! Sessions, with which a retried request takes effect only once.
//!
//! A client whose connection broke does not know whether its last request was executed. If it has a
//! session and numbers its requests, it sends the request again under the same number and gets the
//! original answer (`kv/once.rs`).
//!
//! A session's row has its TTL, its last use, the highest number seen and the *floor*. Each answer is a
//! row of its own. The last [`WINDOW`] numbers are remembered, and may arrive in any order. A higher
//! number raises the floor, and the answers below it are deleted.
//!
//! ```text
//! once 7: SET k v     runs, answer kept
//! once 7: SET k v     the answer kept
//! once 7: DEL k       NumberReused: it is another request
//! once 300: ..        runs; the floor is 45 now
//! once 7: SET k v     NumberForgotten: whether it ran can no longer be told
//! ```
//!
//! An answer longer than [`ANSWER_BYTES_MAX`] is not stored. A retried read then runs again, and a retried
//! write is refused with `AnswerForgotten`, which tells the client that it did run.
//!
//! A session ends when it is closed, or when it has been idle for its TTL by the stamps of the log. Each
//! session has one row in an index by time, where the sweep finds it. Using a session does not update
//! that row; the sweep moves it if the session is still alive.

use super::Rows;
use super::row::{self, TAG_ANSWER, TAG_SESSION, TAG_SESSION_DUE};
use super::rows::read;
use crate::changes::{Change, Changes, RowKey, Space};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Refusal, Stamp};

/// How many request numbers a session remembers.
pub const WINDOW: u64 = 256;
/// Longest encoded answer that is kept.
pub const ANSWER_BYTES_MAX: usize = 1 << 10;
/// Shortest time without use, in milliseconds, that a session may ask for.
pub const TTL_MS_MIN: u64 = 100;
/// Longest time without use, in milliseconds, that a session may ask for: 30 days.
pub const TTL_MS_MAX: u64 = 30 * 24 * 3600 * 1000;

pub(crate) const FORMAT: u8 = 1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    ttl_ms: u64,
    /// Numbers below it are forgotten.
    pub(crate) floor: u64,
    /// The highest number used.
    highest: u64,
    used: Stamp,
}

impl Session {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(33);
        out.u8(FORMAT);
        out.u64(self.ttl_ms);
        out.u64(self.floor);
        out.u64(self.highest);
        out.u64(self.used.0);
        out.finish()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Session, DecodeError> {
        let mut reader = Reader::new(bytes);
        format(&mut reader)?;
        let session = Session {
            ttl_ms: reader.u64()?,
            floor: reader.u64()?,
            highest: reader.u64()?,
            used: Stamp(reader.u64()?),
        };
        reader.end()?;
        Ok(session)
    }

    /// The first millisecond at which it is over, unless it is used before.
    fn due_ms(&self) -> u64 {
        self.used.millis() + self.ttl_ms
    }

    pub(crate) fn live(&self, stamp: Stamp) -> bool {
        stamp.millis() < self.due_ms()
    }

    /// Numbers of which an answer may be kept.
    fn numbers(&self) -> std::ops::RangeInclusive<u64> {
        self.floor.max(self.highest.saturating_sub(WINDOW - 1))..=self.highest
    }

    /// Takes note of a use of `number` at `stamp`; returns the numbers whose answers go.
    pub(crate) fn touch(&mut self, number: u64, stamp: Stamp) -> std::ops::Range<u64> {
        let kept = self.numbers();
        self.used = stamp;
        self.highest = self.highest.max(number);
        self.floor = self.floor.max(self.highest.saturating_sub(WINDOW - 1));
        *kept.start()..self.floor.min(kept.end().saturating_add(1))
    }
}

pub(crate) fn format(reader: &mut Reader) -> Result<(), DecodeError> {
    match reader.u8()? {
        FORMAT => Ok(()),
        seen => Err(DecodeError::unknown("session row format", seen)),
    }
}

fn place(tag: u8, numbers: &[u64]) -> RowKey {
    let mut out = Writer::with_capacity(17);
    out.u8(tag);
    numbers.iter().for_each(|number| out.raw(&number.to_be_bytes()));
    RowKey { space: Space::SHARD, key: out.finish() }
}

pub(crate) fn session_place(session: u64) -> RowKey {
    place(TAG_SESSION, &[session])
}

pub(crate) fn answer_place(session: u64, number: u64) -> RowKey {
    place(TAG_ANSWER, &[session, number])
}

fn due_place(due_ms: u64, session: u64) -> RowKey {
    place(TAG_SESSION_DUE, &[due_ms, session])
}

/// Whether a session may live so long without use.
pub fn check_ttl(ttl_ms: u64) -> Result<(), Refusal> {
    let known = (TTL_MS_MIN..=TTL_MS_MAX).contains(&ttl_ms);
    if known { Ok(()) } else { Err(Refusal::OutOfRange("session ttl")) }
}

/// Opens a session under `stamp`, which becomes its id.
pub(crate) fn open(stamp: Stamp, ttl_ms: u64, changes: &mut Changes) -> Result<u64, Refusal> {
    check_ttl(ttl_ms)?;
    changes.extend(new_rows(stamp.0, stamp, ttl_ms).map(|(place, row)| Change::Put(place, row)));
    Ok(stamp.0)
}

/// The rows of a session that is opened at `stamp`.
pub(crate) fn new_rows(id: u64, stamp: Stamp, ttl_ms: u64) -> [(RowKey, Bytes); 2] {
    let session = Session { ttl_ms, floor: 0, highest: 0, used: stamp };
    [(session_place(id), session.encode()), (due_place(session.due_ms(), id), Bytes::new())]
}

/// The rows that [`close`] reads.
pub(crate) fn close_reads(session: u64) -> Vec<RowKey> {
    vec![session_place(session)]
}

/// Ends a session. Its row in the index stays until its time; it is harmless.
pub(crate) fn close(
    stamp: Stamp,
    id: u64,
    rows: &dyn Rows,
    changes: &mut Changes,
) -> Result<(), Refusal> {
    match read(rows, &session_place(id), Session::decode) {
        Some(session) => {
            remove(id, &session, changes);
            if session.live(stamp) { Ok(()) } else { Err(Refusal::NoSuchSession) }
        }
        None => Err(Refusal::NoSuchSession),
    }
}

fn remove(id: u64, session: &Session, changes: &mut Changes) {
    changes.push(Change::Delete(session_place(id)));
    let answers = session.numbers().map(|number| Change::Delete(answer_place(id, number)));
    changes.extend(answers);
}

/// The rows that the sweep of a session index row reads.
pub(crate) fn sweep_reads(index: &Bytes) -> Option<RowKey> {
    of_index(index).ok().map(|(_, session)| session_place(session))
}

/// The session's time came: it goes, or it is looked at again later.
pub(crate) fn sweep(stamp: Stamp, index: &Bytes, rows: &dyn Rows, changes: &mut Changes) {
    let Ok((due_ms, id)) = of_index(index) else { return };
    if due_ms > stamp.millis() {
        return;
    }
    changes.push(Change::Delete(due_place(due_ms, id)));
    let Some(session) = read(rows, &session_place(id), Session::decode) else { return };
    if session.live(stamp) {
        changes.push(Change::Put(due_place(session.due_ms(), id), Bytes::new()));
    } else {
        remove(id, &session, changes);
    }
}

fn of_index(index: &Bytes) -> Result<(u64, u64), DecodeError> {
    let mut reader = Reader::new(index.clone());
    match reader.u8()? {
        TAG_SESSION_DUE => {}
        seen => return Err(DecodeError::unknown("session index row", seen)),
    }
    let parts = (row::big_endian(&mut reader)?, row::big_endian(&mut reader)?);
    reader.end()?;
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_number_can_be_used_twice() {
        let mut session = Session { ttl_ms: 1, floor: 0, highest: 0, used: Stamp(0) };
        session.touch(u64::MAX, Stamp(1));
        assert!(session.touch(u64::MAX, Stamp(2)).is_empty());
    }
}
