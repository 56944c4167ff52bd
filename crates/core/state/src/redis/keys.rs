//! Commands on keys of any type that replicas can't carry out by themselves.

use super::args::{at_least, database, integer, is};
use super::collection::Side::First;
use super::collection::score_of;
use super::errors::{SAME_OBJECT, SYNTAX, too_large};
use super::rdb::Value;
use super::{Call, CommandResult, integer as count};
use crate::executor::CommandError;
use crate::executor::collection::Collection;
use crate::keyspace::row::{Kind, LargeValue, Row};
use crate::keyspace::{Answer, Bucket};
use base::Bytes;
use base::key::VALUE_BYTES_MAX;

impl Call<'_, '_> {
    /// A key is a copy of a row's value now, its pages included, and ends when that does.
    fn copy_to(&mut self, bucket: Bucket, key: &Bytes, row: &Row) -> Result<(), CommandError> {
        let copy = Collection::copied(self, row, bucket, key)?;
        let value = (row.kind, copy.unwrap_or_else(|| row.value.clone()));
        self.executor.put_value(bucket, key, value, row.expires_at_ms);
        Ok(())
    }
}

/// COPY from to [DB number] [REPLACE]
pub(super) fn copy(on: &mut Call) -> CommandResult {
    let (from, to) = (&on.args[1], &on.args[2]);
    let (mut bucket, mut replace) = (on.bucket, false);
    let mut rest = on.args[3..].iter();
    while let Some(option) = rest.next() {
        if is(option, "replace") {
            replace = true;
        } else if is(option, "db") {
            bucket = database(rest.next().ok_or(SYNTAX)?)?;
        } else {
            return Err(SYNTAX);
        }
    }
    if bucket == on.bucket && from == to {
        return Err(SAME_OBJECT);
    }
    let Some(row) = on.executor.find(on.bucket, from) else { return Ok(count(0)) };
    if on.executor.find(bucket, to).is_some() {
        if !replace {
            return Ok(count(0));
        }
        on.executor.delete(bucket, to);
    }
    on.copy_to(bucket, to, &row)?;
    Ok(count(1))
}

/// MOVE key database
pub(super) fn move_key(on: &mut Call) -> CommandResult {
    let (key, bucket) = (&on.args[1], database(&on.args[2])?);
    if bucket == on.bucket {
        return Err(SAME_OBJECT);
    }
    let Some(row) = on.executor.find(on.bucket, key) else { return Ok(count(0)) };
    if on.executor.find(bucket, key).is_some() {
        return Ok(count(0));
    }
    on.copy_to(bucket, key, &row)?;
    on.remove_key(key);
    Ok(count(1))
}

/// DUMP key: its value as Redis writes it.
pub(super) fn dump(on: &mut Call) -> CommandResult {
    dump_slice(on, (0, u64::MAX))
}

/// The same of so many elements, from a place on; no bytes if that is behind the last.
pub(super) fn dump_slice(on: &mut Call, (from, count): (u64, u64)) -> CommandResult {
    let key = &on.args[1];
    let Some(row) = on.executor.find(on.bucket, key) else { return Ok(Answer::Nil) };
    let value = match row.kind {
        Kind::String => Value::String(row.value),
        Kind::Stream => Value::Stream(Box::new(on.dump_stream(key, (from, count))?)),
        Kind::Hash => on.dump_hash(key, (from, count))?,
        kind => {
            let all = on.open(key, kind)?.named(on, First, from, count)?;
            let names = |all: Vec<(Bytes, Bytes)>| all.into_iter().map(|(name, _)| name).collect();
            match kind {
                Kind::List => Value::List(all.into_iter().map(|(_, element)| element).collect()),
                Kind::Set => Value::Set(names(all)),
                _ => {
                    let scored = |(member, score): (Bytes, Bytes)| (member, score_of(&score));
                    Value::SortedSet(all.into_iter().map(scored).collect())
                }
            }
        }
    };
    let is_over = from > 0 && value.elements() == 0;
    Ok(Answer::Bytes(if is_over { Bytes::new() } else { value.dump() }))
}

/// RESTORE key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]
pub(super) fn restore(on: &mut Call) -> CommandResult {
    let (key, mut replace, mut absolute) = (&on.args[1], false, false);
    let (mut idle, mut frequency) = (false, false);
    let mut rest = on.args[4..].iter();
    while let Some(option) = rest.next() {
        if is(option, "replace") {
            replace = true;
        } else if is(option, "absttl") {
            absolute = true;
        } else if is(option, "idletime") && !frequency {
            integer(rest.next().ok_or(SYNTAX)?)
                .and_then(|it| if it < 0 { Err("".into()) } else { Ok(it) })
                .map_err(|_| CommandError::of("ERR Invalid IDLETIME value, must be >= 0"))?;
            idle = true;
        } else if is(option, "freq") && !idle {
            let value = integer(rest.next().ok_or(SYNTAX)?)?;
            if !(0..=255).contains(&value) {
                return Err("ERR Invalid FREQ value, must be >= 0 and <= 255".into());
            }
            frequency = true;
        } else {
            return Err(SYNTAX);
        }
    }
    if !replace && on.executor.find(on.bucket, key).is_some() {
        return Err("BUSYKEY Target key name already exists.".into());
    }
    let ttl = integer(&on.args[2])?;
    if ttl < 0 {
        return Err("ERR Invalid TTL value, must be >= 0".into());
    }
    let value = Value::restore(on.args[3].clone()).map_err(|broken| match broken {
        None => CommandError::of("ERR DUMP payload version or checksum are wrong"),
        Some(_) => CommandError::of("ERR Bad data format"),
    })?;
    let longest = value.longest();
    let most = match value {
        Value::String(_) => on.executor.string_bytes_max(on.bucket),
        _ => VALUE_BYTES_MAX,
    };
    if longest > most {
        return Err(too_large("value", longest as u64, most as u64));
    }
    on.remove_key(key);
    on.keep_value(key, value)?;
    if ttl > 0 {
        let end = if absolute {
            ttl
        } else {
            ttl.saturating_add(on.executor.now_ms_of(on.bucket, &on.args[1]) as i64)
        };
        if let Some(row) = on.executor.find(on.bucket, key) {
            let (value, end) = row.with_key_expiry(Some(end as u64));
            on.executor.put_value(on.bucket, key, value, end);
        }
    }
    Ok(Answer::Done)
}

impl Call<'_, '_> {
    /// So many fields of a hash from a place on, for DUMP.
    fn dump_hash(&mut self, key: &[u8], (from, count): (u64, u64)) -> Result<Value, CommandError> {
        let mut hash = self.hash(key)?;
        hash.purge(self, u64::MAX)?;
        let pairs = hash.of.named(self, First, from, count)?;
        if hash.of.second_len() == 0 {
            return Ok(Value::Hash(pairs));
        }
        hash.prefetch(self, pairs.iter().map(|(field, _)| field))?;
        let with_expiry = |(field, value): (Bytes, Bytes)| {
            hash.expiry(self, &field).map(|expiry_ms| (field, value, expiry_ms))
        };
        pairs.into_iter().map(with_expiry).collect::<Result<_, _>>().map(Value::ExpiringHash)
    }

    /// The key, which does not exist, has this value now.
    pub(super) fn keep_value(&mut self, key: &Bytes, value: Value) -> Result<(), CommandError> {
        let most = self.executor.string_bytes_max(self.bucket);
        match value {
            Value::String(text) if text.len() > most => {
                return Err(too_large("value", text.len() as u64, most as u64));
            }
            Value::String(text) => self.keep_string(key, text),
            Value::List(elements) => {
                let mut list = self.open(key, Kind::List)?;
                for (at, element) in elements.into_iter().enumerate() {
                    list.insert(self, First, at as u64, (Bytes::new(), element))?;
                }
                self.close(key, list);
            }
            Value::Set(members) => {
                let mut set = self.open(key, Kind::Set)?;
                for member in members {
                    set.add(self, &member)?;
                }
                self.close(key, set);
            }
            Value::SortedSet(members) => {
                let mut set = self.sorted(key)?;
                for (member, score) in members {
                    let before = set.score(self, &member)?;
                    set.rate(self, &member, before, score)?;
                }
                self.close(key, set);
            }
            Value::Hash(fields) => {
                let mut hash = self.hash(key)?;
                for (field, value) in fields {
                    hash.set(self, &field, value)?;
                }
                hash.close(self, key)?;
            }
            Value::ExpiringHash(fields) => {
                let mut hash = self.hash(key)?;
                for (field, value, expiry_ms) in fields {
                    hash.set(self, &field, value)?;
                    if let Some(expiry_ms) = expiry_ms {
                        hash.expire(self, &field, expiry_ms)?;
                    }
                }
                hash.close(self, key)?;
            }
            Value::Stream(stream) => self.restore_stream(key, *stream)?,
        }
        Ok(())
    }
}

/// MEMORY USAGE key [SAMPLES count]: about how many bytes it takes.
pub(super) fn memory_usage(on: &mut Call) -> CommandResult {
    match &on.args[3..] {
        [] => {}
        [word, samples] if is(word, "samples") => {
            at_least(samples, 0, "ERR value is not an integer or out of range")?;
        }
        _ => return Err(SYNTAX),
    }
    let key = &on.args[2];
    let Some(row) = on.executor.find(on.bucket, key) else { return Ok(Answer::Nil) };
    let pages = LargeValue::of(&row).map_or(0, |large| large.bytes_about());
    Ok(count(64 + key.len() + row.value.len() + pages))
}

/// UNDERPIN.PUT, REMOVE, RENEW and VERSIONS, where a leader sees to it that there is one value.
pub(super) fn leaderless(on: &mut Call) -> CommandResult {
    Err(format!(
        "ERR '{}' works only in leaderless buckets; `underpin bucket` creates one",
        on.name
    )
    .into())
}
