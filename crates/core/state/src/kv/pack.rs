//! The encoding of batches, answers and failures, for the log, for sessions and between nodes.
//!
//! A plain `SET` takes ten bytes more than its key and value.
//!
//! ```text
//! SET k v in bucket 0, as a command:
//! 01        format of the command
//! 00        a batch
//! 00 01     no conditions, one operation
//! 00        bucket
//! 03        Op::Set
//! 00        flags: expiry never, always, without the old value
//! 01 6b     key with its length
//! 01 76     value with its length
//! ```
//!
//! Numbers that are usually small are varints. Tags are part of the log's format, so they are added but
//! never changed. Decoding checks every length against the remaining bytes, and byte strings share the
//! input's memory. An operation of two bytes takes fifty times as much memory, so the number of parts is
//! limited too. Clients' batches meet the same limit before they are sent anywhere.

use super::scan::{Found, SnapshotStep, Walk, WalkReply, WalkRequest};
use crate::keyspace::cursor::Cursor;
use crate::keyspace::limits::{ARGS_OF_COST, COST_MAX};
use crate::keyspace::row::Kind;
use crate::keyspace::{
    Answer, Batch, Bucket, Condition, Double, Expiry, ExpiryWhen, LcsWant, Op, Outcome, When,
};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Failure, Key, KeyRange, NodeId, NotDone, Refusal, ShardId};

/// Lists within lists that an answer within a batch may have.
const DEPTH_MAX: usize = 64;
/// The same for the answer to a batch. A script's answer is cut off at 200 levels.
const OUTCOME_DEPTH_MAX: usize = 256;

/// The words that an [`Answer::Text`] or a [`Refusal`] may hold; a word's place is its encoding, so
/// words are added at the end.
pub const WORDS: &[&str] = &[
    "other",
    "key",
    "value",
    "request",
    "offset",
    "session ttl",
    "bucket",
    "word",
    "string",
    "none",
    "int",
    "embstr",
    "raw",
    "matches",
    "len",
    "OK",
    "PONG",
    "QUEUED",
    "RESET",
    "a copy onto itself",
    "command of another kind of shard",
    "answer",
    "cluster",
    "incarnation",
    "cluster: the node belongs to another one",
    "node: there is no node with that number",
    "incarnation: the node is registered with another one",
    "incarnation: it was replaced and can't come back",
    "apply level: the cluster needs a newer version",
    "that node has no voting replica of the shard",
    "list",
    "set",
    "zset",
    "hash",
    "stream",
    "listpack",
    "quicklist",
    "intset",
    "hashtable",
    "skiplist",
    "not for a node's own shard",
    base::MetaRefusal::BucketExists.text(),
    base::MetaRefusal::UnknownBucket.text(),
    "bucket: a name has a letter first, then letters, digits, '-', '_' and '.', 64 at most",
    "bucket: all numbers are used up",
    "copies: a key has 1 to 9 replicas",
    "quorum: it must be between 1 and the number of replicas",
    base::MetaRefusal::ReplicasMoving.text(),
];

fn word_code(word: &str) -> Option<u64> {
    WORDS.iter().position(|known| *known == word).map(|at| at as u64)
}

/// Whether `word` may stand in an [`Answer::Text`].
pub fn is_word(word: &str) -> bool {
    word_code(word).is_some()
}

fn word(reader: &mut Reader) -> Result<&'static str, DecodeError> {
    let code = reader.varint()?;
    let known = usize::try_from(code).ok().and_then(|code| WORDS.get(code));
    known.copied().ok_or(DecodeError::Unknown { what: "word", seen: code })
}

/// A count of items that take at least one byte each.
fn count(reader: &mut Reader) -> Result<usize, DecodeError> {
    let count = usize::try_from(reader.varint()?).unwrap_or(usize::MAX);
    if count > reader.left() {
        return Err(DecodeError::Short { wanted: count, left: reader.left() });
    }
    Ok(count)
}

/// How many more parts may be read.
struct Parts(usize);

impl Parts {
    /// As many as a batch may have: each costs something.
    fn of_batch() -> Parts {
        Parts(COST_MAX as usize)
    }

    /// As many as there are bytes for.
    fn any() -> Parts {
        Parts(usize::MAX)
    }

    /// A count of parts, taken from what is left.
    fn count(&mut self, reader: &mut Reader) -> Result<usize, DecodeError> {
        let count = count(reader)?;
        self.take(count)?;
        Ok(count)
    }

    fn take(&mut self, count: usize) -> Result<(), DecodeError> {
        let left = self.0.checked_sub(count);
        self.0 = left.ok_or(DecodeError::Invalid("batch: more parts than it may cost"))?;
        Ok(())
    }

    fn many<T>(
        &mut self,
        reader: &mut Reader,
        mut read: impl FnMut(&mut Reader, &mut Parts) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let count = self.count(reader)?;
        let mut items = Vec::with_capacity(count.min(64));
        for _ in 0..count {
            items.push(read(reader, self)?);
        }
        Ok(items)
    }

    fn keys(&mut self, reader: &mut Reader) -> Result<Vec<Key>, DecodeError> {
        self.many(reader, |reader, _| reader.blob())
    }
}

fn keys(out: &mut Writer, keys: &[Key]) {
    out.varint(keys.len() as u64);
    keys.iter().for_each(|key| out.blob(key));
}

fn bucket(reader: &mut Reader) -> Result<Bucket, DecodeError> {
    let bucket = reader.varint()?;
    u16::try_from(bucket).map(Bucket).map_err(|_| DecodeError::unknown("bucket", bucket))
}

impl Batch {
    /// Appends the batch to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.varint(self.conditions.len() as u64);
        out.varint(self.ops.len() as u64);
        for condition in &self.conditions {
            out.varint(u64::from(condition.bucket.0));
            out.blob(&condition.key);
            out.u64(condition.version);
        }
        for (bucket, op) in &self.ops {
            out.varint(u64::from(bucket.0));
            encode_op(op, out);
        }
    }

    /// The inverse of [`Batch::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Batch, DecodeError> {
        let mut parts = Parts::of_batch();
        let conditions = parts.count(reader)?;
        let ops = parts.count(reader)?;
        let mut batch = Batch {
            conditions: Vec::with_capacity(conditions.min(64)),
            ops: Vec::with_capacity(ops.min(64)),
        };
        for _ in 0..conditions {
            batch.conditions.push(Condition {
                bucket: bucket(reader)?,
                key: reader.blob()?,
                version: reader.u64()?,
            });
        }
        for _ in 0..ops {
            batch.ops.push((bucket(reader)?, decode_op(reader, &mut parts)?));
        }
        Ok(batch)
    }
}

/// How an expiry begins in a flags byte, two bits.
fn expiry_bits(expiry: Expiry) -> u8 {
    match expiry {
        Expiry::Never => 0,
        Expiry::Keep => 1,
        Expiry::InMs(_) => 2,
        Expiry::AtMs(_) => 3,
    }
}

fn expiry_ms(expiry: Expiry, out: &mut Writer) {
    match expiry {
        Expiry::Never | Expiry::Keep => {}
        Expiry::InMs(ms) | Expiry::AtMs(ms) => out.zigzag(ms),
    }
}

fn encode_expiry(expiry: Expiry, out: &mut Writer) {
    out.u8(expiry_bits(expiry));
    expiry_ms(expiry, out);
}

fn expiry_of(bits: u8, reader: &mut Reader) -> Result<Expiry, DecodeError> {
    Ok(match bits {
        0 => Expiry::Never,
        1 => Expiry::Keep,
        2 => Expiry::InMs(reader.zigzag()?),
        3 => Expiry::AtMs(reader.zigzag()?),
        seen => return Err(DecodeError::unknown("expiry", seen)),
    })
}

fn decode_expiry(reader: &mut Reader) -> Result<Expiry, DecodeError> {
    let bits = reader.u8()?;
    expiry_of(bits, reader)
}

/// Set's flags: two bits of expiry, two bits of condition, one for the old value.
fn encode_set(expiry: Expiry, when: When, old: bool, out: &mut Writer) {
    let when_bits = match when {
        When::Always => 0,
        When::Absent => 1,
        When::Present => 2,
        When::Version(_) => 3,
    };
    out.u8(expiry_bits(expiry) | when_bits << 2 | u8::from(old) << 4);
    expiry_ms(expiry, out);
    if let When::Version(version) = when {
        out.u64(version);
    }
}

fn decode_set(reader: &mut Reader) -> Result<(Expiry, When, bool), DecodeError> {
    let flags = reader.u8()?;
    if flags >= 1 << 5 {
        return Err(DecodeError::unknown("set flags", flags));
    }
    let expiry = expiry_of(flags & 3, reader)?;
    let when = match flags >> 2 & 3 {
        0 => When::Always,
        1 => When::Absent,
        2 => When::Present,
        _ => When::Version(reader.u64()?),
    };
    Ok((expiry, when, flags >> 4 != 0))
}

fn encode_expiry_when(when: &ExpiryWhen, out: &mut Writer) {
    out.u8(u8::from(when.none)
        | u8::from(when.some) << 1
        | u8::from(when.later) << 2
        | u8::from(when.earlier) << 3);
}

fn decode_expiry_when(reader: &mut Reader) -> Result<ExpiryWhen, DecodeError> {
    let flags = reader.u8()?;
    if flags >= 1 << 4 {
        return Err(DecodeError::unknown("expiry condition", flags));
    }
    let is = |bit: u8| flags >> bit & 1 != 0;
    Ok(ExpiryWhen { none: is(0), some: is(1), later: is(2), earlier: is(3) })
}

fn encode_op(op: &Op, out: &mut Writer) {
    match op {
        Op::Get(key) => {
            out.u8(0);
            out.blob(key);
        }
        Op::GetMany(many) => {
            out.u8(1);
            keys(out, many);
        }
        Op::GetVersioned(key) => {
            out.u8(2);
            out.blob(key);
        }
        Op::Set { key, value, expiry, when, old } => {
            out.u8(3);
            encode_set(*expiry, *when, *old, out);
            out.blob(key);
            out.blob(value);
        }
        Op::CompareAndSet { key, version, value, expiry } => {
            out.u8(4);
            out.blob(key);
            out.u64(*version);
            out.option(value.as_ref(), |out, value| out.blob(value));
            encode_expiry(*expiry, out);
        }
        Op::SetMany { pairs, absent } => {
            out.u8(5);
            out.bool(*absent);
            out.varint(pairs.len() as u64);
            for (key, value) in pairs {
                out.blob(key);
                out.blob(value);
            }
        }
        Op::GetDelete(key) => {
            out.u8(6);
            out.blob(key);
        }
        Op::GetExpire(key, expiry) => {
            out.u8(7);
            out.blob(key);
            encode_expiry(*expiry, out);
        }
        Op::Append(key, value) => {
            out.u8(8);
            out.blob(key);
            out.blob(value);
        }
        Op::Length(key) => {
            out.u8(9);
            out.blob(key);
        }
        Op::GetRange { key, start, end } => {
            out.u8(10);
            out.blob(key);
            out.zigzag(*start);
            out.zigzag(*end);
        }
        Op::SetRange { key, offset, value } => {
            out.u8(11);
            out.blob(key);
            out.zigzag(*offset);
            out.blob(value);
        }
        Op::Add(key, by) => {
            out.u8(12);
            out.blob(key);
            out.zigzag(*by);
        }
        Op::AddDecimal(key, by) => {
            out.u8(13);
            out.blob(key);
            out.blob(by);
        }
        Op::Lcs { a, b, want } => {
            out.u8(14);
            out.blob(a);
            out.blob(b);
            encode_want(want, out);
        }
        Op::Delete(many) => {
            out.u8(15);
            keys(out, many);
        }
        Op::Exists(many) => {
            out.u8(16);
            keys(out, many);
        }
        Op::Type(key) => {
            out.u8(17);
            out.blob(key);
        }
        Op::TimeToLive(key) => {
            out.u8(18);
            out.blob(key);
        }
        Op::ExpiresAt(key) => {
            out.u8(19);
            out.blob(key);
        }
        Op::Expire(key, expiry, when) => {
            out.u8(20);
            out.blob(key);
            encode_expiry(*expiry, out);
            encode_expiry_when(when, out);
        }
        Op::Rename { from, to, absent } => {
            out.u8(21);
            out.bool(*absent);
            out.blob(from);
            out.blob(to);
        }
        Op::Copy { from, bucket, to, replace } => {
            out.u8(22);
            out.bool(*replace);
            out.varint(u64::from(bucket.0));
            out.blob(from);
            out.blob(to);
        }
        Op::Versions(many) => {
            out.u8(23);
            keys(out, many);
        }
        Op::IdleTime(key) => {
            out.u8(24);
            out.blob(key);
        }
        Op::Encoding(key) => {
            out.u8(25);
            out.blob(key);
        }
        Op::Flush => out.u8(26),
        Op::FlushAll => out.u8(27),
        Op::Say(answer) => {
            out.u8(28);
            encode_answer(answer, out);
        }
        Op::Command(args) => {
            out.u8(29);
            keys(out, args);
        }
    }
}

fn decode_op(reader: &mut Reader, parts: &mut Parts) -> Result<Op, DecodeError> {
    Ok(match reader.u8()? {
        0 => Op::Get(reader.blob()?),
        1 => Op::GetMany(parts.keys(reader)?),
        2 => Op::GetVersioned(reader.blob()?),
        3 => {
            let (expiry, when, old) = decode_set(reader)?;
            Op::Set { key: reader.blob()?, value: reader.blob()?, expiry, when, old }
        }
        4 => Op::CompareAndSet {
            key: reader.blob()?,
            version: reader.u64()?,
            value: reader.option(Reader::blob)?,
            expiry: decode_expiry(reader)?,
        },
        5 => {
            let absent = reader.bool()?;
            let pairs = parts.many(reader, |reader, _| Ok((reader.blob()?, reader.blob()?)))?;
            Op::SetMany { pairs, absent }
        }
        6 => Op::GetDelete(reader.blob()?),
        7 => Op::GetExpire(reader.blob()?, decode_expiry(reader)?),
        8 => Op::Append(reader.blob()?, reader.blob()?),
        9 => Op::Length(reader.blob()?),
        10 => Op::GetRange { key: reader.blob()?, start: reader.zigzag()?, end: reader.zigzag()? },
        11 => Op::SetRange { key: reader.blob()?, offset: reader.zigzag()?, value: reader.blob()? },
        12 => Op::Add(reader.blob()?, reader.zigzag()?),
        13 => Op::AddDecimal(reader.blob()?, reader.blob()?),
        14 => Op::Lcs { a: reader.blob()?, b: reader.blob()?, want: decode_want(reader)? },
        15 => Op::Delete(parts.keys(reader)?),
        16 => Op::Exists(parts.keys(reader)?),
        17 => Op::Type(reader.blob()?),
        18 => Op::TimeToLive(reader.blob()?),
        19 => Op::ExpiresAt(reader.blob()?),
        20 => Op::Expire(reader.blob()?, decode_expiry(reader)?, decode_expiry_when(reader)?),
        21 => {
            let absent = reader.bool()?;
            Op::Rename { from: reader.blob()?, to: reader.blob()?, absent }
        }
        22 => {
            let replace = reader.bool()?;
            let bucket = bucket(reader)?;
            Op::Copy { from: reader.blob()?, bucket, to: reader.blob()?, replace }
        }
        23 => Op::Versions(parts.keys(reader)?),
        24 => Op::IdleTime(reader.blob()?),
        25 => Op::Encoding(reader.blob()?),
        26 => Op::Flush,
        27 => Op::FlushAll,
        28 => Op::Say(Box::new(decode_answer(reader, DEPTH_MAX, parts)?)),
        29 => {
            let count = count(reader)?;
            parts.take(count / ARGS_OF_COST)?;
            Op::Command((0..count).map(|_| reader.blob()).collect::<Result<_, _>>()?)
        }
        seen => return Err(DecodeError::unknown("operation", seen)),
    })
}

fn encode_want(want: &LcsWant, out: &mut Writer) {
    match want {
        LcsWant::Text => out.u8(0),
        LcsWant::Length => out.u8(1),
        LcsWant::Matches { length_min, with_length } => {
            out.u8(2);
            out.zigzag(*length_min);
            out.bool(*with_length);
        }
    }
}

fn decode_want(reader: &mut Reader) -> Result<LcsWant, DecodeError> {
    Ok(match reader.u8()? {
        0 => LcsWant::Text,
        1 => LcsWant::Length,
        2 => LcsWant::Matches { length_min: reader.zigzag()?, with_length: reader.bool()? },
        seen => return Err(DecodeError::unknown("lcs answer", seen)),
    })
}

impl Outcome {
    /// Appends the outcome to `out`.
    pub fn encode(&self, out: &mut Writer) {
        match self {
            Outcome::Answers(answers) => {
                out.u8(0);
                out.varint(answers.len() as u64);
                answers.iter().for_each(|answer| encode_answer(answer, out));
            }
            Outcome::Aborted => out.u8(1),
            Outcome::Wait(_) => unreachable!("who waits does so at the leader, and is not told"),
        }
    }

    /// The inverse of [`Outcome::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Outcome, DecodeError> {
        Ok(match reader.u8()? {
            0 => {
                Outcome::Answers(Parts::any().many(reader, |reader, parts| {
                    decode_answer(reader, OUTCOME_DEPTH_MAX, parts)
                })?)
            }
            1 => Outcome::Aborted,
            seen => return Err(DecodeError::unknown("outcome", seen)),
        })
    }
}

/// An answer that is its tag and others.
fn encode_items(tag: u8, items: &[Answer], out: &mut Writer) {
    out.u8(tag);
    out.varint(items.len() as u64);
    items.iter().for_each(|item| encode_answer(item, out));
}

/// An answer that is its tag and bytes.
fn encode_blob(tag: u8, bytes: &[u8], out: &mut Writer) {
    out.u8(tag);
    out.blob(bytes);
}

fn encode_answer(answer: &Answer, out: &mut Writer) {
    match answer {
        Answer::Done => out.u8(0),
        Answer::Nil => out.u8(1),
        Answer::Integer(value) => {
            out.u8(2);
            out.zigzag(*value);
        }
        Answer::Bytes(value) => {
            out.u8(3);
            out.blob(value);
        }
        Answer::Text(text) => {
            out.u8(4);
            out.varint(word_code(text).expect("a text is one of our words; a batch is checked"));
        }
        Answer::List(items) => encode_items(5, items, out),
        Answer::Conflict(version) => {
            out.u8(6);
            out.u64(*version);
        }
        Answer::Refused(refusal) => {
            out.u8(7);
            encode_refusal(refusal, out);
        }
        Answer::Map(items) => encode_items(8, items, out),
        Answer::Set(items) => encode_items(9, items, out),
        Answer::Pairs(items) => encode_items(10, items, out),
        Answer::PairsOrMap(items) => encode_items(11, items, out),
        Answer::NilList => out.u8(12),
        Answer::Status(text) => encode_blob(13, text, out),
        Answer::Error(text) => encode_blob(14, text, out),
        Answer::Double(number) => {
            out.u8(15);
            out.u64(number.get().to_bits());
        }
        Answer::Boolean(truth) => {
            out.u8(16);
            out.bool(*truth);
        }
        Answer::Verbatim(text) => encode_blob(17, text, out),
        Answer::BigNumber(digits) => encode_blob(18, digits, out),
        Answer::Decimal(text) => encode_blob(19, text, out),
    }
}

fn decode_answer(
    reader: &mut Reader,
    depth: usize,
    parts: &mut Parts,
) -> Result<Answer, DecodeError> {
    let tag = reader.u8()?;
    let mut items = |reader: &mut Reader| match depth {
        0 => Err(DecodeError::Invalid("answer: too deep")),
        _ => parts.many(reader, |reader, parts| decode_answer(reader, depth - 1, parts)),
    };
    Ok(match tag {
        0 => Answer::Done,
        1 => Answer::Nil,
        2 => Answer::Integer(reader.zigzag()?),
        3 => Answer::Bytes(reader.blob()?),
        4 => Answer::Text(word(reader)?),
        5 => Answer::List(items(reader)?),
        6 => Answer::Conflict(reader.u64()?),
        7 => Answer::Refused(decode_refusal(reader)?),
        8 => Answer::Map(items(reader)?),
        9 => Answer::Set(items(reader)?),
        10 => Answer::Pairs(items(reader)?),
        11 => Answer::PairsOrMap(items(reader)?),
        12 => Answer::NilList,
        13 => Answer::Status(reader.blob()?),
        14 => Answer::Error(reader.blob()?),
        15 => Answer::Double(Double::of(f64::from_bits(reader.u64()?))),
        16 => Answer::Boolean(reader.bool()?),
        17 => Answer::Verbatim(reader.blob()?),
        18 => Answer::BigNumber(reader.blob()?),
        19 => Answer::Decimal(reader.blob()?),
        seen => return Err(DecodeError::unknown("answer", seen)),
    })
}

/// Whether `answer` can be written and read back: only known words, not too deep.
pub(crate) fn packable(answer: &Answer, depth: usize) -> bool {
    match answer {
        Answer::Text(text) => is_word(text),
        answer => depth > 0 && answer.items().iter().all(|item| packable(item, depth - 1)),
    }
}

/// [`packable`], from the outside.
pub(crate) fn can_say(answer: &Answer) -> bool {
    packable(answer, DEPTH_MAX)
}

/// Appends a refusal to `out`. A text that is not among [`WORDS`] becomes "other".
pub fn encode_refusal(refusal: &Refusal, out: &mut Writer) {
    let text = |out: &mut Writer, tag: u8, text: &str| {
        out.u8(tag);
        out.varint(word_code(text).unwrap_or(0));
    };
    match refusal {
        Refusal::TooLarge { what, seen, allowed } => {
            text(out, 0, what);
            out.varint(*seen);
            out.varint(*allowed);
        }
        Refusal::NotAnInteger => out.u8(1),
        Refusal::NotANumber => out.u8(2),
        Refusal::Overflow => out.u8(3),
        Refusal::OutOfRange(what) => text(out, 4, what),
        Refusal::InvalidExpiry => out.u8(5),
        Refusal::NoSuchKey => out.u8(6),
        Refusal::NoSuchSession => out.u8(7),
        Refusal::NumberForgotten => out.u8(8),
        Refusal::NumberReused => out.u8(9),
        Refusal::TooCostly { seen, allowed } => {
            out.u8(10);
            out.varint(*seen);
            out.varint(*allowed);
        }
        Refusal::Unsupported(what) => text(out, 11, what),
        Refusal::Invalid(what) => text(out, 12, what),
        Refusal::Meta(refusal) => text(out, 12, nearest_word(*refusal).text()),
        Refusal::AnswerForgotten => out.u8(13),
        Refusal::WrongType => out.u8(14),
    }
}

/// The refusal among [`WORDS`] on which callers act in the same way. A refusal that has no word of
/// its own passes between nodes as text, and this stands in for it where only a word fits.
fn nearest_word(refusal: base::MetaRefusal) -> base::MetaRefusal {
    use base::MetaRefusal::{
        BucketDropped, BucketExists, NodeVotes, ReplicasMoving, UnknownBucket,
    };
    match refusal {
        BucketExists => BucketExists,
        UnknownBucket | BucketDropped => UnknownBucket,
        ReplicasMoving | NodeVotes => ReplicasMoving,
    }
}

/// The inverse of [`encode_refusal`].
pub fn decode_refusal(reader: &mut Reader) -> Result<Refusal, DecodeError> {
    Ok(match reader.u8()? {
        0 => Refusal::TooLarge {
            what: word(reader)?,
            seen: reader.varint()?,
            allowed: reader.varint()?,
        },
        1 => Refusal::NotAnInteger,
        2 => Refusal::NotANumber,
        3 => Refusal::Overflow,
        4 => Refusal::OutOfRange(word(reader)?),
        5 => Refusal::InvalidExpiry,
        6 => Refusal::NoSuchKey,
        7 => Refusal::NoSuchSession,
        8 => Refusal::NumberForgotten,
        9 => Refusal::NumberReused,
        10 => Refusal::TooCostly { seen: reader.varint()?, allowed: reader.varint()? },
        11 => Refusal::Unsupported(word(reader)?),
        12 => Refusal::from_reason(word(reader)?),
        13 => Refusal::AnswerForgotten,
        14 => Refusal::WrongType,
        seen => return Err(DecodeError::unknown("refusal", seen)),
    })
}

/// Appends a failure to `out`.
pub fn encode_failure(failure: &Failure, out: &mut Writer) {
    match failure {
        Failure::Unknown => out.u8(0),
        Failure::Refused(refusal) => {
            out.u8(1);
            encode_refusal(refusal, out);
        }
        Failure::NotDone(NotDone::Busy { retry_after_ms }) => {
            out.u8(2);
            out.varint(*retry_after_ms);
        }
        Failure::NotDone(NotDone::LeaderChanged) => out.u8(3),
        Failure::NotDone(NotDone::NoQuorum) => out.u8(4),
        Failure::NotDone(NotDone::Deadline) => out.u8(5),
        Failure::NotDone(NotDone::DiskFull) => out.u8(6),
        Failure::NotDone(NotDone::Stopping) => out.u8(7),
        Failure::NotDone(NotDone::Moved) => out.u8(8),
    }
}

/// The inverse of [`encode_failure`].
pub fn decode_failure(reader: &mut Reader) -> Result<Failure, DecodeError> {
    Ok(match reader.u8()? {
        0 => Failure::Unknown,
        1 => Failure::Refused(decode_refusal(reader)?),
        2 => Failure::NotDone(NotDone::Busy { retry_after_ms: reader.varint()? }),
        3 => Failure::NotDone(NotDone::LeaderChanged),
        4 => Failure::NotDone(NotDone::NoQuorum),
        5 => Failure::NotDone(NotDone::Deadline),
        6 => Failure::NotDone(NotDone::DiskFull),
        7 => Failure::NotDone(NotDone::Stopping),
        8 => Failure::NotDone(NotDone::Moved),
        seen => return Err(DecodeError::unknown("failure", seen)),
    })
}

impl WalkRequest {
    /// Appends the request to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.varint(u64::from(self.bucket.0));
        match &self.walk {
            Walk::Page { cursor, matching, count, values, kind } => {
                match kind {
                    None => out.u8(0),
                    Some(kind) => {
                        out.u8(4);
                        out.u8(*kind as u8);
                    }
                }
                out.u64(cursor.0);
                out.option(matching.as_ref(), |out, glob| out.blob(glob));
                out.varint(*count);
                out.bool(*values);
            }
            Walk::Keys { matching } => {
                out.u8(1);
                out.blob(matching);
            }
            Walk::Count => out.u8(2),
            Walk::Any { from } => {
                out.u8(3);
                out.u64(*from);
            }
            Walk::Copy { view, cursor } => {
                out.u8(5);
                out.u64(*view);
                out.u64(cursor.0);
            }
            Walk::Range { range, count, values, matching, goes_on, kind } => {
                match kind {
                    None => out.u8(6),
                    Some(kind) => out.raw(&[10, *kind as u8]),
                }
                encode_range(range, out);
                out.varint(*count);
                out.bool(*values);
                out.option(matching.as_ref(), |out, glob| out.blob(glob));
                out.bool(*goes_on);
            }
            Walk::Reverse { range, count, goes_on } => {
                out.u8(11);
                encode_range(range, out);
                out.varint(*count);
                out.bool(*goes_on);
            }
            Walk::Rows { range, bytes } => {
                out.u8(7);
                encode_range(range, out);
                out.varint(*bytes);
            }
            Walk::Measure => out.u8(8),
            Walk::Sizes(ranges) => {
                out.u8(12);
                out.u32(ranges.len() as u32);
                ranges.iter().for_each(|range| encode_range(range, out));
            }
            Walk::Snapshot { view, step } => {
                out.u8(9);
                out.u64(*view);
                step.encode(out);
            }
        }
    }

    /// The inverse of [`WalkRequest::encode`].
    pub fn decode(reader: &mut Reader) -> Result<WalkRequest, DecodeError> {
        let bucket = bucket(reader)?;
        let tag = reader.u8()?;
        let kind = match tag {
            4 | 10 => Some(Kind::of(reader.u8()?).ok_or(DecodeError::Invalid("walk: type"))?),
            _ => None,
        };
        let walk = match tag {
            0 | 4 => Walk::Page {
                cursor: Cursor(reader.u64()?),
                matching: reader.option(Reader::blob)?,
                count: reader.varint()?,
                values: reader.bool()?,
                kind,
            },
            1 => Walk::Keys { matching: reader.blob()? },
            2 => Walk::Count,
            3 => Walk::Any { from: reader.u64()? },
            5 => Walk::Copy { view: reader.u64()?, cursor: Cursor(reader.u64()?) },
            6 | 10 => Walk::Range {
                kind,
                range: decode_range(reader)?,
                count: reader.varint()?,
                values: reader.bool()?,
                matching: reader.option(Reader::blob)?,
                goes_on: reader.bool()?,
            },
            7 => Walk::Rows { range: decode_range(reader)?, bytes: reader.varint()? },
            8 => Walk::Measure,
            9 => Walk::Snapshot { view: reader.u64()?, step: SnapshotStep::decode(reader)? },
            11 => Walk::Reverse {
                range: decode_range(reader)?,
                count: reader.varint()?,
                goes_on: reader.bool()?,
            },
            12 => Walk::Sizes(
                (0..reader.count(2)?).map(|_| decode_range(reader)).collect::<Result<_, _>>()?,
            ),
            seen => return Err(DecodeError::unknown("walk", seen)),
        };
        Ok(WalkRequest { bucket, walk })
    }
}

impl SnapshotStep {
    fn encode(&self, out: &mut Writer) {
        match self {
            SnapshotStep::Open { ms } => {
                out.u8(0);
                out.varint(*ms);
            }
            SnapshotStep::Resume => out.u8(1),
            SnapshotStep::Page { shard, from } => {
                out.u8(2);
                out.u64(shard.0);
                out.blob(from);
            }
            SnapshotStep::Value { shard, key, slice } => {
                out.u8(if slice.is_some() { 6 } else { 3 });
                out.u64(shard.0);
                out.blob(key);
                if let Some((from, count)) = slice {
                    out.varint(*from);
                    out.varint(*count);
                }
            }
            SnapshotStep::Done { shard, until } => {
                out.u8(7);
                out.u64(shard.0);
                out.blob(until);
            }
            SnapshotStep::Keep => out.u8(4),
            SnapshotStep::End => out.u8(5),
        }
    }

    fn decode(reader: &mut Reader) -> Result<SnapshotStep, DecodeError> {
        Ok(match reader.u8()? {
            0 => SnapshotStep::Open { ms: reader.varint()? },
            1 => SnapshotStep::Resume,
            2 => SnapshotStep::Page { shard: ShardId(reader.u64()?), from: reader.blob()? },
            tag @ (3 | 6) => {
                let (shard, key) = (ShardId(reader.u64()?), reader.blob()?);
                let slice =
                    if tag == 6 { Some((reader.varint()?, reader.varint()?)) } else { None };
                SnapshotStep::Value { shard, key, slice }
            }
            4 => SnapshotStep::Keep,
            5 => SnapshotStep::End,
            7 => SnapshotStep::Done { shard: ShardId(reader.u64()?), until: reader.blob()? },
            seen => return Err(DecodeError::unknown("step of a moment", seen)),
        })
    }
}

impl WalkReply {
    /// Appends the reply to `out`.
    pub fn encode(&self, out: &mut Writer) {
        match self {
            WalkReply::Page { next, found } => {
                out.u8(0);
                out.u64(next.0);
                encode_found(found, out);
            }
            WalkReply::Copy { view, shard, next, found } => {
                out.u8(2);
                out.u64(*view);
                out.u64(shard.0);
                out.u64(next.0);
                encode_found(found, out);
                found.iter().for_each(|found| out.bool(found.dumped));
            }
            WalkReply::Count(count) => {
                out.u8(1);
                out.varint(*count);
            }
            WalkReply::Range { next, found } => {
                out.u8(3);
                out.option(next.as_ref(), |out, next| out.blob(next));
                encode_found(found, out);
            }
            WalkReply::Measured { bytes, keys, middle, .. } => {
                out.u8(4);
                out.varint(*bytes);
                out.varint(*keys);
                out.option(middle.as_ref(), |out, key| out.blob(key));
            }
            WalkReply::Sizes(sizes) => {
                out.u8(7);
                out.u32(sizes.len() as u32);
                sizes.iter().for_each(|bytes| out.varint(*bytes));
            }
            WalkReply::Opened { node, shards } => {
                out.u8(5);
                out.u64(node.0);
                out.u64(*shards);
            }
            WalkReply::Part { next, found } => {
                out.u8(6);
                out.option(next.as_ref(), |out, next| out.blob(next));
                encode_found(found, out);
                found.iter().for_each(|found| out.bool(found.dumped));
            }
        }
    }

    /// The inverse of [`WalkReply::encode`].
    pub fn decode(reader: &mut Reader) -> Result<WalkReply, DecodeError> {
        Ok(match reader.u8()? {
            0 => WalkReply::Page { next: Cursor(reader.u64()?), found: decode_found(reader)? },
            2 => {
                let (view, shard) = (reader.u64()?, ShardId(reader.u64()?));
                let (next, mut found) = (Cursor(reader.u64()?), decode_found(reader)?);
                for found in &mut found {
                    found.dumped = reader.bool()?;
                }
                WalkReply::Copy { view, shard, next, found }
            }
            1 => WalkReply::Count(reader.varint()?),
            3 => {
                let next = reader.option(Reader::blob)?;
                WalkReply::Range { next, found: decode_found(reader)? }
            }
            4 => WalkReply::Measured {
                bytes: reader.varint()?,
                keys: reader.varint()?,
                middle: reader.option(Reader::blob)?,
                growth: None,
            },
            5 => WalkReply::Opened { node: NodeId(reader.u64()?), shards: reader.u64()? },
            6 => {
                let (next, mut found) = (reader.option(Reader::blob)?, decode_found(reader)?);
                for found in &mut found {
                    found.dumped = reader.bool()?;
                }
                WalkReply::Part { next, found }
            }
            7 => WalkReply::Sizes(
                (0..reader.count(1)?).map(|_| reader.varint()).collect::<Result<_, _>>()?,
            ),
            seen => return Err(DecodeError::unknown("walk reply", seen)),
        })
    }
}

pub(crate) fn encode_range(range: &KeyRange, out: &mut Writer) {
    out.blob(&range.start);
    out.option(range.end.as_ref(), |out, end| out.blob(end));
}

pub(crate) fn decode_range(reader: &mut Reader) -> Result<KeyRange, DecodeError> {
    Ok(KeyRange { start: reader.blob()?, end: reader.option(Reader::blob)? })
}

fn encode_found(found: &[Found], out: &mut Writer) {
    out.varint(found.len() as u64);
    for found in found {
        out.blob(&found.key);
        out.option(found.value.as_ref(), |out, value: &Bytes| out.blob(value));
        out.option(found.expires_at_ms, Writer::u64);
    }
}

fn decode_found(reader: &mut Reader) -> Result<Vec<Found>, DecodeError> {
    Parts::any().many(reader, |reader, _| {
        Ok(Found {
            key: reader.blob()?,
            value: reader.option(Reader::blob)?,
            expires_at_ms: reader.option(Reader::u64)?,
            dumped: false,
        })
    })
}
