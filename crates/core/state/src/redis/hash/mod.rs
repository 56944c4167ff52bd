//! Hashes: fields with values. Each field may have an expiry of its own.

mod expiry;
mod fields;

pub use expiry::FIELD_EXPIRY_MS_MAX;
pub(crate) use expiry::PURGE;
pub(super) use expiry::{hexpire, hgetdel, hgetex, hpersist, hsetex, httl, purge};

use super::args::{double_or, integer};
use super::collection::Side::First;
use super::errors::{NOT_A_NUMBER, arity};
use super::{Call, CommandResult, integer as count, random};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::keyspace::number::{add_decimal, parse_integer};
use crate::keyspace::row::Kind;
use base::{Bytes, Refusal};

impl Call<'_, '_> {
    /// One field of a hash that is not changed.
    pub(super) fn field(
        &mut self,
        key: &[u8],
        field: &[u8],
    ) -> Result<Option<Bytes>, CommandError> {
        self.hash(key)?.get(self, field)
    }
}

fn value_or_nil(value: Option<Bytes>) -> Answer {
    value.map_or(Answer::Nil, Answer::Bytes)
}

pub(super) fn hget(on: &mut Call) -> CommandResult {
    on.field(&on.args[1], &on.args[2]).map(value_or_nil)
}

/// HSET and HMSET: key field value [field value ...]
pub(super) fn hset(on: &mut Call) -> CommandResult {
    let (key, pairs) = (&on.args[1], &on.args[2..]);
    if !pairs.len().is_multiple_of(2) {
        return Err(arity(on.name));
    }
    let (mut hash, mut new) = (on.hash(key)?, 0);
    hash.prefetch(on, pairs.iter().step_by(2))?;
    for pair in pairs.as_chunks::<2>().0 {
        new += usize::from(hash.set(on, &pair[0], pair[1].clone())?);
    }
    hash.close(on, key)?;
    Ok(if on.name == "hmset" { Answer::Done } else { count(new) })
}

pub(super) fn hsetnx(on: &mut Call) -> CommandResult {
    let mut hash = on.hash(&on.args[1])?;
    let new = hash.get(on, &on.args[2])?.is_none();
    if new {
        hash.set(on, &on.args[2], on.args[3].clone())?;
    }
    hash.close(on, &on.args[1])?;
    Ok(Answer::Integer(i64::from(new)))
}

pub(super) fn hmget(on: &mut Call) -> CommandResult {
    let mut hash = on.hash(&on.args[1])?;
    hash.prefetch(on, &on.args[2..])?;
    let values = on.args[2..].iter().map(|field| Ok(value_or_nil(hash.get(on, field)?)));
    Ok(Answer::List(values.collect::<Result<_, CommandError>>()?))
}

pub(super) fn hdel(on: &mut Call) -> CommandResult {
    let (mut hash, mut gone) = (on.hash(&on.args[1])?, 0);
    hash.prefetch(on, &on.args[2..])?;
    for field in &on.args[2..] {
        gone += usize::from(hash.remove(on, field)?.is_some());
    }
    hash.close(on, &on.args[1])?;
    Ok(count(gone))
}

pub(super) fn hlen(on: &mut Call) -> CommandResult {
    Ok(Answer::Integer(on.hash(&on.args[1])?.len() as i64))
}

pub(super) fn hstrlen(on: &mut Call) -> CommandResult {
    Ok(count(on.field(&on.args[1], &on.args[2])?.map_or(0, |value| value.len())))
}

pub(super) fn hexists(on: &mut Call) -> CommandResult {
    Ok(count(usize::from(on.field(&on.args[1], &on.args[2])?.is_some())))
}

/// HGETALL, HKEYS and HVALS.
pub(super) fn hgetall(on: &mut Call) -> CommandResult {
    let mut hash = on.hash(&on.args[1])?;
    hash.purge(on, u64::MAX)?;
    let all = hash.of.named(on, First, 0, u64::MAX)?.into_iter();
    Ok(match on.name {
        "hkeys" => Answer::List(all.map(|(field, _)| Answer::Bytes(field)).collect()),
        "hvals" => Answer::List(all.map(|(_, value)| Answer::Bytes(value)).collect()),
        _ => Answer::Map(all.flat_map(|(a, b)| [Answer::Bytes(a), Answer::Bytes(b)]).collect()),
    })
}

pub(super) fn hincrby(on: &mut Call) -> CommandResult {
    let by = integer(&on.args[3])?;
    let mut hash = on.hash(&on.args[1])?;
    let before = match hash.get(on, &on.args[2])? {
        Some(value) => parse_integer(&value).ok_or("ERR hash value is not an integer")?,
        None => 0,
    };
    let value = before.checked_add(by).ok_or("ERR increment or decrement would overflow")?;
    hash.update(on, &on.args[2], value.to_string().into())?;
    hash.close(on, &on.args[1])?;
    Ok(Answer::Integer(value))
}

pub(super) fn hincrbyfloat(on: &mut Call) -> CommandResult {
    if !double_or(&on.args[3], NOT_A_NUMBER)?.is_finite() {
        return Err("ERR value is NaN or Infinity".into());
    }
    let mut hash = on.hash(&on.args[1])?;
    let before = hash.get(on, &on.args[2])?.unwrap_or(Bytes::from_static(b"0"));
    let value = add_decimal(&before, &on.args[3]).map_err(|refused| match refused {
        Refusal::NotANumber => CommandError::of("ERR hash value is not a float"),
        _ => CommandError::of("ERR increment would produce NaN or Infinity"),
    })?;
    let value = Bytes::from(value);
    hash.update(on, &on.args[2], value.clone())?;
    hash.close(on, &on.args[1])?;
    Ok(Answer::Bytes(value))
}

/// HRANDFIELD key [count [WITHVALUES]]
pub(super) fn hrandfield(on: &mut Call) -> CommandResult {
    let asked = random::asked(on, "withvalues")?;
    let mut hash = on.hash(&on.args[1])?;
    hash.purge(on, u64::MAX)?;
    let value = |(_, value)| Answer::Bytes(value);
    random::elements(on, &mut hash.of, asked, value)
}

pub(super) fn hscan(on: &mut Call) -> CommandResult {
    super::scan::scan(on, Kind::Hash)
}
