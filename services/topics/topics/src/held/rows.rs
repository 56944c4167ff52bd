//! The rows of the bucket `_held`. A key is one letter and big-endian numbers.
//!
//! | key | value |
//! | --- | --- |
//! | `w`, `h` or `p`, topic, id | a delayed, half or parked message |
//! | `d`, topic, id | its decision, until that expires |
//! | `b`, topic, id, piece | a piece of its record, which is stored as a batch of one |
//! | `t`, time, id, topic | a timer: release this message |
//! | `c`, time, id, topic | a timer: check this message |
//! | `r`, topic, partition | the release that is under way in a partition |
//! | `n`, topic, partition | the next ids for the messages of SQL |
//! | `~restore`, topic | a mark: the topic's timers wait for a restore |

use super::{Decision, Outcome, State, Waiting};
use crate::Result;
use crate::catalog::{decode_row, encode_row, text};
use crate::records::{Batch, Record};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use handle::db::{Bucket, Database, Transaction, Write};
use kit::restore::{UNFINISHED, UNFINISHED_MESSAGE};
use std::time::Duration;

pub const BUCKET: Bucket = Bucket::system("_held");
pub const RELEASE: u8 = b'r';
pub const NEXT_IDS: u8 = b'n';
const DECIDED: u8 = b'd';
pub const BODY: u8 = b'b';
pub const TAGS_BY_TOPIC: [u8; 7] = [b'w', b'h', b'p', DECIDED, BODY, RELEASE, NEXT_IDS];
pub const STATES: [State; 3] = [State::Delayed, State::Half, State::Parked];
/// A record can be larger than a value.
const PIECE_BYTES: usize = 1 << 20;
const HALF_REMEMBERED: Duration = Duration::from_secs(24 * 3_600);
/// Long enough for a producer's retries.
const DELAYED_REMEMBERED: Duration = Duration::from_secs(3_600);

/// The two kinds of timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    Release = b't' as isize,
    Check = b'c' as isize,
}

/// All that is needed to release a message. A committed message has only this and its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timer {
    pub due_ms: u64,
    pub id: u128,
    pub topic: u128,
    pub partition: u32,
    pub bytes: u32,
}

impl State {
    pub(super) fn tag(self) -> u8 {
        match self {
            State::Delayed => b'w',
            State::Half => b'h',
            State::Parked => b'p',
        }
    }

    /// The position of its key among [`keys_of`].
    pub(super) fn index(self) -> usize {
        STATES.iter().position(|state| *state == self).expect("every state is listed")
    }

    fn clock(self) -> Option<Clock> {
        match self {
            State::Delayed => Some(Clock::Release),
            State::Half => Some(Clock::Check),
            State::Parked => None,
        }
    }
}

impl Clock {
    /// The first key of the timers that are due at this time.
    pub fn key_at(self, time_ms: u64) -> Vec<u8> {
        [&[self as u8][..], &time_ms.to_be_bytes()].concat()
    }
}

impl Waiting {
    fn encode(&self) -> Bytes {
        encode_row(|row| {
            row.u128(self.id);
            row.u32(self.partition);
            row.u64(self.stored_ms);
            row.u64(self.due_ms);
            row.u32(self.checks);
            row.blob(self.check_url.as_bytes());
            row.u32(self.bytes);
        })
    }

    pub(super) fn decode(state: State, row: Bytes) -> Result<Waiting> {
        decode_row("a held message", row, |row| {
            let (id, partition, stored_ms, due_ms) =
                (row.u128()?, row.u32()?, row.u64()?, row.u64()?);
            let (checks, check_url, bytes) = (row.u32()?, text(row)?, row.u32()?);
            Ok(Waiting { id, state, partition, stored_ms, due_ms, checks, check_url, bytes })
        })
    }
}

impl Timer {
    pub fn of(topic: u128, waiting: &Waiting) -> Timer {
        let Waiting { due_ms, id, partition, bytes, .. } = *waiting;
        Timer { due_ms, id, topic, partition, bytes }
    }

    pub fn key(&self, clock: Clock) -> Bytes {
        let ids = [self.id.to_be_bytes(), self.topic.to_be_bytes()];
        [&clock.key_at(self.due_ms), ids.as_flattened()].concat().into()
    }

    pub fn set(&self, txn: &Transaction, clock: Clock) {
        txn.set(&BUCKET, self.key(clock), encode_row(|row| self.write(row)));
    }

    pub fn write(&self, row: &mut Writer) {
        row.u64(self.due_ms);
        row.u128(self.id);
        row.u128(self.topic);
        row.u32(self.partition);
        row.u32(self.bytes);
    }

    pub fn read(row: &mut Reader) -> std::result::Result<Timer, DecodeError> {
        let (due_ms, id, topic) = (row.u64()?, row.u128()?, row.u128()?);
        Ok(Timer { due_ms, id, topic, partition: row.u32()?, bytes: row.u32()? })
    }

    pub fn set_body(&self, txn: &Transaction, batch: &Batch) {
        for (key, piece) in self.body_keys().zip(batch.bytes().chunks(PIECE_BYTES)) {
            txn.set(&BUCKET, key, encode_row(|row| row.raw(piece)));
        }
    }

    pub fn delete_body(&self, txn: &Transaction) {
        self.body_keys().for_each(|key| txn.delete(&BUCKET, key));
    }

    fn body_keys(&self) -> impl Iterator<Item = Vec<u8>> + use<> {
        let (key, count) =
            (key(BODY, self.topic, self.id), self.bytes.div_ceil(PIECE_BYTES as u32));
        (0..count).map(move |piece| [&key[..], &piece.to_be_bytes()].concat())
    }
}

pub fn prefix(tag: u8, topic: u128) -> Vec<u8> {
    [&[tag][..], &topic.to_be_bytes()].concat()
}

pub fn key(tag: u8, topic: u128, id: u128) -> Bytes {
    [&prefix(tag, topic)[..], &id.to_be_bytes()].concat().into()
}

pub fn restore_mark(topic: u128) -> Bytes {
    [UNFINISHED.as_bytes(), &topic.to_be_bytes()].concat().into()
}

/// Fails if a [`restore_mark`] was found.
pub fn check_restored<T>(mark: Option<T>) -> Result<()> {
    mark.map_or(Ok(()), |_| Err(handle::db::Error::NotDone(UNFINISHED_MESSAGE.into()).into()))
}

/// The keys that can say what became of a message. At most one of them exists.
pub fn keys_of(topic: u128, id: u128) -> impl Iterator<Item = Bytes> {
    STATES.map(State::tag).into_iter().chain([DECIDED]).map(move |tag| key(tag, topic, id))
}

/// A message that waits, or else why it does not.
pub async fn find(
    txn: &Transaction,
    topic: u128,
    id: u128,
) -> Result<std::result::Result<Waiting, Outcome>> {
    let rows = txn.get_many(&BUCKET, keys_of(topic, id).collect()).await?;
    let Some((index, row)) = rows.into_iter().enumerate().find_map(|(at, row)| Some((at, row?)))
    else {
        return Ok(Err(Outcome::NotFound));
    };
    if let Some(state) = STATES.get(index) {
        return Waiting::decode(*state, row).map(Ok);
    }
    let committed = decode_row("a decision", row, Reader::bool)?;
    Ok(Err(Outcome::Decided(if committed { Decision::Commit } else { Decision::Rollback })))
}

/// Writes a message's row and its timer.
pub fn insert(txn: &Transaction, topic: u128, waiting: &Waiting) {
    txn.set(&BUCKET, key(waiting.state.tag(), topic, waiting.id), waiting.encode());
    if let Some(clock) = waiting.state.clock() {
        Timer::of(topic, waiting).set(txn, clock);
    }
}

/// Deletes a message's row and its timer.
pub fn remove(txn: &Transaction, topic: u128, waiting: &Waiting) {
    txn.delete(&BUCKET, key(waiting.state.tag(), topic, waiting.id));
    if let Some(clock) = waiting.state.clock() {
        txn.delete(&BUCKET, Timer::of(topic, waiting).key(clock));
    }
}

pub fn remember(txn: &Transaction, topic: u128, waiting: &Waiting, decision: Decision) {
    let ttl = if waiting.state == State::Delayed { DELAYED_REMEMBERED } else { HALF_REMEMBERED };
    let row = encode_row(|row| row.bool(decision == Decision::Commit));
    txn.write(&BUCKET, key(DECIDED, topic, waiting.id), Write::set_with_ttl(row, ttl));
}

/// The records of these messages, or `None` if one of them is gone.
pub async fn records(db: &Database, of: &[Timer]) -> Result<Option<Vec<Record>>> {
    let keys: Vec<Vec<u8>> = of.iter().flat_map(Timer::body_keys).collect();
    let (mut pieces, mut records) = (db.get_many(&BUCKET, keys).await?.into_iter(), Vec::new());
    for timer in of {
        let mut body = Vec::with_capacity(timer.bytes as usize);
        while body.len() < timer.bytes as usize {
            let Some(piece) = pieces.next().flatten() else { return Ok(None) };
            body.extend_from_slice(&decode_row(
                "a held record",
                piece.value,
                |row| Ok(row.rest()),
            )?);
        }
        for record in Batch::parse(body.into())?.records(0)? {
            records.push(record?);
        }
    }
    Ok(Some(records))
}
