//! Runs a batch at most once for each request number of a [session](crate::keyspace::session).
//!
//! The outcome is stored with a hash of the request. A retry gets the stored outcome, and a different
//! request under the same number is refused.

use crate::changes::{Change, Changes, RowKey};
use crate::keyspace::rows::read;
use crate::keyspace::session::{
    ANSWER_BYTES_MAX, FORMAT, Session, answer_place, format, session_place,
};
use crate::keyspace::{Batch, Outcome, Rows};
use base::checksum::hash64;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Refusal, Stamp};

/// The rows that [`apply`] reads.
pub(crate) fn reads(session: u64, number: u64, batch: &Batch) -> Vec<RowKey> {
    let mut rows = super::check::reads(batch);
    rows.extend([session_place(session), answer_place(session, number)]);
    rows
}

/// Applies `batch` if `number` was not used in the session, else answers as the first time.
pub(crate) fn apply(
    stamp: Stamp,
    (id, number): (u64, u64),
    batch: &Batch,
    rows: &dyn Rows,
    changes: &mut Changes,
) -> Result<Outcome, Refusal> {
    let session = read(rows, &session_place(id), Session::decode);
    let Some(mut session) = session.filter(|session| session.live(stamp)) else {
        return Err(Refusal::NoSuchSession);
    };
    if number < session.floor {
        return Err(Refusal::NumberForgotten);
    }
    let request = request_hash(batch);
    let at = answer_place(id, number);
    let kept = read(rows, &at, Stored::decode);
    if kept.as_ref().is_some_and(|kept| kept.request != request) {
        return Err(Refusal::NumberReused);
    }
    for gone in session.touch(number, stamp) {
        changes.push(Change::Delete(answer_place(id, gone)));
    }
    changes.push(Change::Put(session_place(id), session.encode()));
    match kept {
        Some(Stored { outcome: Some(outcome), .. }) => Ok(outcome),
        Some(_) if batch.writes() => Err(Refusal::AnswerForgotten),
        Some(_) => Ok(super::apply::apply(stamp, batch, rows, changes)),
        None => {
            let outcome = super::apply::apply(stamp, batch, rows, changes);
            let kept = Stored { request, outcome: Some(outcome.clone()) };
            changes.push(Change::Put(at, kept.encode()));
            Ok(outcome)
        }
    }
}

/// The row of an answer: a hash of the request, and the answer unless it was too long.
struct Stored {
    request: u64,
    outcome: Option<Outcome>,
}

impl Stored {
    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        if let Some(outcome) = &self.outcome {
            outcome.encode(&mut out);
        }
        let outcome = (self.outcome.is_some() && out.len() <= ANSWER_BYTES_MAX).then_some(out);
        let mut row = Writer::with_capacity(16);
        row.u8(FORMAT);
        row.u64(self.request);
        row.option(outcome, |row, outcome| row.raw(&outcome.finish()));
        row.finish()
    }

    fn decode(bytes: Bytes) -> Result<Stored, DecodeError> {
        let mut reader = Reader::new(bytes);
        format(&mut reader)?;
        let kept = Stored { request: reader.u64()?, outcome: reader.option(Outcome::decode)? };
        reader.end()?;
        Ok(kept)
    }
}

fn request_hash(batch: &Batch) -> u64 {
    let mut out = Writer::with_capacity(batch.bytes());
    batch.encode(&mut out);
    hash64(&out.finish(), 0)
}
