//! What each [`Op`] does, for writes and for reads alike.
//!
//! An operation checks everything before it changes anything, so one that is refused has changed
//! nothing. The operations on strings and on keys of any type are all here. [`Op::Command`] goes to the
//! Redis commands.

use super::lcs::lcs;
use super::{Executor, collection};
use crate::keyspace::limits::{APPLY_BYTES_MAX, LCS_CELLS_MAX, READ_BYTES_MAX, fits};
use crate::keyspace::number::{add_decimal, parse_integer};
use crate::keyspace::row::{self, Kind, LargeValue, Row};
use crate::keyspace::sharded::is_bulk_delete;
use crate::keyspace::undeclared::behind_marker;
use crate::keyspace::{
    Answer, BUCKETS, Batch, Bucket, Condition, Expiry, ExpiryWhen, LcsWant, Op, Outcome, When, lock,
};
use base::key::KEY_BYTES_MAX;
use base::{Bytes, Key, Refusal, Stamp};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Most bytes of a key's place: tables hold 65,535, and its end is filed under a few more.
const PLACE_BYTES_MAX: usize = 65_000;
/// What a command answers that panicked.
const BROKEN: Answer = Answer::Error(Bytes::from_static(
    b"ERR this command failed because of a bug, and nothing changed; see the node's log for \
      details",
));

impl Answer {
    /// Whether a bug ended the command.
    pub fn is_broken(&self) -> bool {
        *self == BROKEN
    }
}

/// What a batch may still copy, answer and compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    bytes: usize,
    bytes_max: usize,
    cells: u64,
}

impl Budget {
    /// Of a whole batch that goes into the log.
    pub fn of_writes() -> Budget {
        Budget::of(APPLY_BYTES_MAX)
    }

    /// Of a whole batch of reads.
    pub fn of_reads() -> Budget {
        Budget::of(READ_BYTES_MAX)
    }

    fn of(bytes: usize) -> Budget {
        Budget { bytes, bytes_max: bytes, cells: LCS_CELLS_MAX }
    }
}

impl Executor<'_> {
    pub(crate) fn run_within(&mut self, batch: &Batch, budget: &mut Budget) -> Outcome {
        (self.bytes_left, self.bytes_max) = (budget.bytes, budget.bytes_max);
        self.cells_left = budget.cells;
        let outcome = self.run(batch);
        (budget.bytes, budget.cells) = (self.bytes_left, self.cells_left);
        outcome
    }

    pub(crate) fn run(&mut self, batch: &Batch) -> Outcome {
        for Condition { bucket, key, version } in &batch.conditions {
            let holds = match *bucket {
                lock::BUCKET => self.fenced(key, *version),
                bucket => match bucket.of_range() {
                    Some(of) => !self.rows.changed(row::space(of), key, Stamp(*version)),
                    None => self.version(bucket, key) == *version,
                },
            };
            if !holds {
                return Outcome::Aborted;
            }
        }
        let mut answers = Vec::with_capacity(batch.ops.len());
        for (bucket, op) in &batch.ops {
            answers.push(self.op(*bucket, op).unwrap_or_else(Answer::Refused));
        }
        if let Some(error) = self.aborted.take() {
            return self.fail(batch, &error);
        }
        if self.computed {
            // Scripts, locks and functions make keys that nobody has looked at before.
            if let Some(seen) = self.place_longer_than(PLACE_BYTES_MAX) {
                let (seen, allowed) = (seen as u64, KEY_BYTES_MAX as u64);
                let refusal = Refusal::TooLarge { what: "key", seen, allowed };
                return self.fail(batch, &Answer::Refused(refusal));
            }
            self.conclude();
        }
        match self.waits.take() {
            Some(wait) => Outcome::Wait(Box::new(wait)),
            None => Outcome::Answers(answers),
        }
    }

    /// The outcome of a batch of which nothing takes place. Its denials are still reported.
    fn fail(&self, batch: &Batch, error: &Answer) -> Outcome {
        let answer = |op: &Op| self.denials.answer(op).unwrap_or_else(|| error.clone());
        Outcome::Answers(batch.ops.iter().map(|(_, op)| answer(op)).collect())
    }

    pub(crate) fn op(&mut self, bucket: Bucket, op: &Op) -> Result<Answer, Refusal> {
        crate::progress::note();
        if !self.open.values.is_empty() && !matches!(op, Op::Command(_)) {
            self.store_collections();
        }
        let result = self.carry_out(bucket, op);
        if !self.touched.is_empty() {
            self.notify_op(op);
        }
        result
    }

    fn carry_out(&mut self, bucket: Bucket, op: &Op) -> Result<Answer, Refusal> {
        match op {
            Op::Get(key) => self.get(bucket, key),
            Op::GetMany(keys) => self.get_many(bucket, keys),
            Op::GetVersioned(key) => self.get_versioned(bucket, key),
            Op::Set { key, value, expiry, when, old } => {
                self.set(bucket, key, value, *expiry, *when, *old)
            }
            Op::CompareAndSet { key, version, value, expiry } => {
                self.compare_and_set(bucket, key, *version, value.as_ref(), *expiry)
            }
            Op::SetMany { pairs, absent } => self.set_many(bucket, pairs, *absent),
            Op::GetDelete(key) => self.get_delete(bucket, key),
            Op::GetExpire(key, expiry) => self.get_expire(bucket, key, *expiry),
            Op::Append(key, part) => self.append(bucket, key, part),
            Op::Length(key) => {
                Ok(integer(self.string(bucket, key)?.map_or(0, |row| row.value.len())))
            }
            Op::GetRange { key, start, end } => self.get_range(bucket, key, *start, *end),
            Op::SetRange { key, offset, value } => self.set_range(bucket, key, *offset, value),
            Op::Add(key, by) => self.add(bucket, key, *by),
            Op::AddDecimal(key, by) => self.add_decimal(bucket, key, by),
            Op::Lcs { a, b, want } => self.lcs(bucket, a, b, want),
            Op::Delete(keys) => self.delete_many(bucket, keys),
            Op::Exists(keys) => {
                let exist = keys.iter().filter(|key| self.find(bucket, key).is_some()).count();
                Ok(integer(exist))
            }
            Op::Type(key) => Ok(Answer::Text(match self.find(bucket, key) {
                Some(row) => row.kind.name(),
                None => "none",
            })),
            Op::TimeToLive(key) => {
                let now = self.now_ms_of(bucket, key);
                Ok(self.ends(bucket, key, |end| end.saturating_sub(now)))
            }
            Op::ExpiresAt(key) => Ok(self.ends(bucket, key, |end| end)),
            Op::Expire(key, expiry, when) => self.expire(bucket, key, *expiry, *when),
            Op::Rename { from, to, absent } => self.rename(bucket, from, to, *absent),
            Op::Copy { from, bucket: other, to, replace } => {
                self.copy((bucket, from), (*other, to), *replace)
            }
            Op::Versions(keys) => {
                let version = |key: &Key| Answer::Integer(self.version(bucket, key) as i64);
                Ok(Answer::List(keys.iter().map(version).collect()))
            }
            Op::IdleTime(key) => Ok(match self.find(bucket, key) {
                Some(row) => Answer::Integer(
                    self.now_ms_of(bucket, key).saturating_sub(row.stamp.millis()) as i64,
                ),
                None => Answer::Nil,
            }),
            Op::Encoding(key) => Ok(match self.find(bucket, key) {
                Some(row) if row.kind == Kind::String => Answer::Text(encoding(&row.value)),
                Some(row) => Answer::Text(collection::encoding(&row)),
                None => Answer::Nil,
            }),
            Op::Flush => {
                self.reset(row::space(bucket));
                Ok(Answer::Done)
            }
            Op::FlushAll => {
                (0..BUCKETS).for_each(|bucket| self.reset(row::space(Bucket(bucket))));
                Ok(Answer::Done)
            }
            Op::Say(answer) => Ok(match &self.undeclared {
                Some(keys) if behind_marker(answer).is_some() => keys.answer(),
                _ => self.denials.answer(op).unwrap_or_else(|| (**answer).clone()),
            }),
            Op::Command(args) => Ok(self.command(bucket, args)),
        }
    }

    /// Runs a command. One that panics is a bug of ours, which ends its batch and not the node: only
    /// this leader runs it, and nothing of it has been written.
    fn command(&mut self, bucket: Bucket, args: &[Bytes]) -> Answer {
        let answer = catch_unwind(AssertUnwindSafe(|| (self.run_command)(self, bucket, args)));
        answer.unwrap_or_else(|_| {
            self.aborted = Some(BROKEN);
            BROKEN
        })
    }

    fn get(&mut self, bucket: Bucket, key: &[u8]) -> Result<Answer, Refusal> {
        match self.string(bucket, key)? {
            Some(row) => {
                self.spend(row.value.len())?;
                Ok(Answer::Bytes(row.value))
            }
            None => Ok(Answer::Nil),
        }
    }

    fn get_many(&mut self, bucket: Bucket, keys: &[Key]) -> Result<Answer, Refusal> {
        let answers = keys.iter().map(|key| match self.get(bucket, key) {
            Err(Refusal::WrongType) => Ok(Answer::Nil),
            answer => answer,
        });
        Ok(Answer::List(answers.collect::<Result<_, _>>()?))
    }

    fn get_versioned(&mut self, bucket: Bucket, key: &[u8]) -> Result<Answer, Refusal> {
        let Some(row) = self.string(bucket, key)? else { return Ok(Answer::Nil) };
        self.spend(row.value.len())?;
        Ok(Answer::List(vec![
            Answer::Integer(row.stamp.0 as i64),
            Answer::Integer(row.expires_at_ms.map_or(-1, |end| end as i64)),
            Answer::Bytes(row.value),
        ]))
    }

    fn set(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        value: &Bytes,
        expiry: Expiry,
        when: When,
        old: bool,
    ) -> Result<Answer, Refusal> {
        let blind = when == When::Always && expiry != Expiry::Keep && !old;
        let before = if blind { None } else { self.find(bucket, key) };
        if old && before.as_ref().is_some_and(|row| row.kind != Kind::String) {
            return Err(Refusal::WrongType);
        }
        let end =
            self.end_of_value((bucket, key), expiry, before.as_ref().and_then(Row::key_expiry))?;
        let holds = match when {
            When::Always => true,
            When::Absent => before.is_none(),
            When::Present => before.is_some(),
            When::Version(version) => before.as_ref().map_or(0, |row| row.stamp.0) == version,
        };
        if old {
            self.spend(before.as_ref().map_or(0, |row| row.value.len()))?;
        }
        if holds {
            self.put(bucket, key, value.clone(), end);
        }
        Ok(match (old, before) {
            (true, Some(row)) => Answer::Bytes(row.value),
            (true, None) => Answer::Nil,
            (false, _) => done_or(holds, Answer::Nil),
        })
    }

    fn compare_and_set(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        version: u64,
        value: Option<&Bytes>,
        expiry: Expiry,
    ) -> Result<Answer, Refusal> {
        let before = self.find(bucket, key);
        let end =
            self.end_of_value((bucket, key), expiry, before.as_ref().and_then(Row::key_expiry))?;
        let seen = before.map_or(0, |row| row.stamp.0);
        if seen != version {
            return Ok(Answer::Conflict(seen));
        }
        Ok(Answer::Integer(match value {
            Some(value) => self.put(bucket, key, value.clone(), end) as i64,
            None => {
                if seen != 0 {
                    self.delete(bucket, key);
                }
                0
            }
        }))
    }

    fn set_many(
        &mut self,
        bucket: Bucket,
        pairs: &[(Key, Bytes)],
        absent: bool,
    ) -> Result<Answer, Refusal> {
        if absent && pairs.iter().any(|(key, _)| self.find(bucket, key).is_some()) {
            return Ok(Answer::Integer(0));
        }
        for (key, value) in pairs {
            self.put(bucket, key, value.clone(), None);
        }
        Ok(if absent { Answer::Integer(1) } else { Answer::Done })
    }

    fn get_delete(&mut self, bucket: Bucket, key: &[u8]) -> Result<Answer, Refusal> {
        let answer = self.get(bucket, key)?;
        if answer != Answer::Nil {
            self.delete(bucket, key);
        }
        Ok(answer)
    }

    fn get_expire(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        expiry: Expiry,
    ) -> Result<Answer, Refusal> {
        let Some(row) = self.string(bucket, key)? else { return Ok(Answer::Nil) };
        let end = self.end_of_value((bucket, key), expiry, row.expires_at_ms)?;
        self.spend(row.value.len())?;
        if end != row.expires_at_ms {
            self.put(bucket, key, row.value.clone(), end);
        }
        Ok(Answer::Bytes(row.value))
    }

    fn append(&mut self, bucket: Bucket, key: &[u8], part: &[u8]) -> Result<Answer, Refusal> {
        let (before, end) = self.string(bucket, key)?.map_or_else(Default::default, value_and_end);
        let bytes = before.len() + part.len();
        fits("value", bytes, self.string_bytes_max(bucket))?;
        self.spend(bytes)?;
        self.put(bucket, key, [&before[..], part].concat().into(), end);
        Ok(integer(bytes))
    }

    fn get_range(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        start: i64,
        end: i64,
    ) -> Result<Answer, Refusal> {
        let Some(row) = self.string(bucket, key)? else { return Ok(Answer::Bytes(Bytes::new())) };
        let part = range_of(row.value.len(), start, end);
        self.spend(part.len())?;
        Ok(Answer::Bytes(row.value.slice(part)))
    }

    fn set_range(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        offset: i64,
        part: &[u8],
    ) -> Result<Answer, Refusal> {
        let offset = usize::try_from(offset).map_err(|_| Refusal::OutOfRange("offset"))?;
        let (before, end) = self.string(bucket, key)?.map_or_else(Default::default, value_and_end);
        if part.is_empty() {
            return Ok(integer(before.len()));
        }
        let part_end = offset.saturating_add(part.len());
        fits("value", part_end, self.string_bytes_max(bucket))?;
        let bytes = before.len().max(part_end);
        self.spend(bytes)?;
        let mut value = before.to_vec();
        value.resize(bytes, 0);
        value[offset..part_end].copy_from_slice(part);
        self.put(bucket, key, value.into(), end);
        Ok(integer(bytes))
    }

    fn add(&mut self, bucket: Bucket, key: &[u8], by: i64) -> Result<Answer, Refusal> {
        let (value, end) = match self.string(bucket, key)? {
            Some(row) => {
                (parse_integer(&row.value).ok_or(Refusal::NotAnInteger)?, row.expires_at_ms)
            }
            None => (0, None),
        };
        let value = value.checked_add(by).ok_or(Refusal::Overflow)?;
        self.put(bucket, key, value.to_string().into(), end);
        Ok(Answer::Integer(value))
    }

    fn add_decimal(&mut self, bucket: Bucket, key: &[u8], by: &[u8]) -> Result<Answer, Refusal> {
        let (value, end) = match self.string(bucket, key)? {
            Some(row) => value_and_end(row),
            None => (Bytes::from_static(b"0"), None),
        };
        let value = Bytes::from(add_decimal(&value, by)?);
        self.put(bucket, key, value.clone(), end);
        Ok(Answer::Bytes(value))
    }

    fn lcs(
        &mut self,
        bucket: Bucket,
        a: &[u8],
        b: &[u8],
        want: &LcsWant,
    ) -> Result<Answer, Refusal> {
        let mut value =
            |key| Ok(self.string(bucket, key)?.map_or_else(Bytes::new, |row| row.value));
        let (a, b) = (value(a)?, value(b)?);
        let cells = a.len() as u64 * b.len() as u64;
        self.cells_left = self.cells_left.checked_sub(cells).ok_or(Refusal::TooCostly {
            seen: LCS_CELLS_MAX - self.cells_left + cells,
            allowed: LCS_CELLS_MAX,
        })?;
        Ok(lcs(&a, &b, want))
    }

    fn delete_many(&mut self, bucket: Bucket, keys: &[Key]) -> Result<Answer, Refusal> {
        if is_bulk_delete(bucket, keys) {
            keys.iter().for_each(|key| self.erase(bucket, key));
            return Ok(integer(keys.len()));
        }
        let mut gone = 0;
        for key in keys {
            if self.find(bucket, key).is_some() {
                self.delete(bucket, key);
                gone += 1;
            }
        }
        Ok(Answer::Integer(gone))
    }

    fn ends(&mut self, bucket: Bucket, key: &[u8], say: impl FnOnce(u64) -> u64) -> Answer {
        Answer::Integer(match self.find(bucket, key).map(|row| row.key_expiry()) {
            None => -2,
            Some(None) => -1,
            Some(Some(end)) => i64::try_from(say(end)).unwrap_or(i64::MAX),
        })
    }

    fn expire(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        expiry: Expiry,
        when: ExpiryWhen,
    ) -> Result<Answer, Refusal> {
        let new = self.end((bucket, key), expiry, None)?;
        let Some(row) = self.find(bucket, key) else { return Ok(Answer::Integer(0)) };
        let old = row.key_expiry();
        let changes = match expiry {
            Expiry::Keep => false,
            Expiry::Never => old.is_some(),
            Expiry::InMs(_) | Expiry::AtMs(_) => expiry_holds(when, old, new.unwrap_or(u64::MAX)),
        };
        if changes {
            self.spend(row.value.len())?;
            match new {
                Some(end) if end <= self.stamp_of((bucket, key)).millis() => {
                    self.delete(bucket, key)
                }
                _ => {
                    let (value, end) = row.with_key_expiry(new);
                    self.put_value(bucket, key, value, end);
                }
            }
        }
        Ok(Answer::Integer(i64::from(changes)))
    }

    fn rename(
        &mut self,
        bucket: Bucket,
        from: &Key,
        to: &Key,
        absent: bool,
    ) -> Result<Answer, Refusal> {
        let Some(row) = self.find(bucket, from) else { return Err(Refusal::NoSuchKey) };
        if absent && self.find(bucket, to).is_some() {
            return Ok(Answer::Integer(0));
        }
        if from != to {
            self.spend(row.value.len())?;
            self.release_pages(bucket, &row::place(bucket, to), None);
            if let Some(LargeValue { check_ms, value_id, .. }) = LargeValue::of(&row) {
                self.put_other(row::orphan_check(check_ms, bucket, value_id, from), None);
                self.put_other(
                    row::orphan_check(check_ms, bucket, value_id, to),
                    Some(Bytes::new()),
                );
                if row.may_have_journal() {
                    self.put_other(row::journal::index(bucket, value_id, from), None);
                    self.put_other(row::journal::index(bucket, value_id, to), Some(Bytes::new()));
                }
            }
            self.erase(bucket, from);
            self.put_value(bucket, to, (row.kind, row.value), row.expires_at_ms);
        }
        Ok(if absent { Answer::Integer(1) } else { Answer::Done })
    }

    fn copy(
        &mut self,
        from: (Bucket, &Key),
        to: (Bucket, &Key),
        replace: bool,
    ) -> Result<Answer, Refusal> {
        if from == to {
            return Err(Refusal::Invalid("a copy onto itself"));
        }
        let Some(row) = self.find(from.0, from.1) else { return Ok(Answer::Integer(0)) };
        if !replace && self.find(to.0, to.1).is_some() {
            return Ok(Answer::Integer(0));
        }
        self.spend(row.value.len())?;
        self.put_value(to.0, to.1, (row.kind, row.value), row.expires_at_ms);
        Ok(Answer::Integer(1))
    }
}

fn integer(value: usize) -> Answer {
    Answer::Integer(value as i64)
}

fn done_or(done: bool, otherwise: Answer) -> Answer {
    if done { Answer::Done } else { otherwise }
}

fn value_and_end(row: Row) -> (Bytes, Option<u64>) {
    (row.value, row.expires_at_ms)
}

/// Whether an expiry may change from `old` to `new`.
fn expiry_holds(when: ExpiryWhen, old: Option<u64>, new: u64) -> bool {
    (!when.none || old.is_none())
        && (!when.some || old.is_some())
        && (!when.later || old.is_some_and(|old| new > old))
        && (!when.earlier || old.is_none_or(|old| new < old))
}

/// The bytes from `start` to `end` of a value of `length` bytes. An end before the first byte is
/// the first byte: Redis answers `h` to `GETRANGE hello 0 -100`.
fn range_of(length: usize, start: i64, end: i64) -> std::ops::Range<usize> {
    if length == 0 || (start < 0 && end < 0 && start > end) {
        return 0..0;
    }
    let length = length as i64;
    let from_end = |at: i64| if at < 0 { (length + at).max(0) } else { at };
    let (start, end) = (from_end(start), from_end(end).min(length - 1));
    if start > end { 0..0 } else { start as usize..end as usize + 1 }
}

fn encoding(value: &[u8]) -> &'static str {
    match value.len() {
        _ if parse_integer(value).is_some() => "int",
        0..=44 => "embstr",
        _ => "raw",
    }
}
