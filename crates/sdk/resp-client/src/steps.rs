//! The commands with which a transaction reads and commits.
//!
//! They are generic over [`Ask`], so that the async and the blocking client send the same commands.
//! Programs do not need this module.

use crate::command::Command;
use crate::error::{Error, Failure};
use base::KeyRange;
use bytes::Bytes;
use handle::Range;
use std::collections::BTreeMap;
use wire::resp::Value;

/// Keys that one request asks for.
const KEYS_AT_ONCE: usize = 1_000;

/// Each command's answer, or its refusal.
pub type Answers = Vec<Result<Value, Error>>;

/// Keys with their values. `None` means that the key does not exist.
pub type Values = BTreeMap<Bytes, Option<Bytes>>;

/// One try of a transaction, on one connection.
pub trait Ask {
    /// Sends commands that only read, all at once.
    fn ask(&mut self, commands: &[Command]) -> impl Future<Output = Result<Answers, Error>> + Send;
    /// What [`get`] has found so far.
    fn known(&mut self) -> &mut Values;
    /// Marks the attempt for a retry because a key changed while it was read. Returns the error for
    /// the transaction's closure.
    fn overtaken(&mut self) -> Error;
}

/// How a try ended.
#[derive(Debug)]
pub enum End {
    /// Its writes took effect.
    Done,
    /// Its writes took effect, except for one that failed. As in Redis, that does not undo the
    /// others.
    Partly(Error),
    /// Something that it read has changed; nothing was written.
    Conflict,
}

/// A key's value, on which the transaction depends from now on.
///
/// For `WATCH`, a key that was created and deleted again has not changed. So a value that is read
/// after `WATCH` might not be protected by it. Reading the same version before and after `WATCH`
/// rules that out.
pub async fn get(on: &mut impl Ask, key: Bytes) -> Result<Option<Bytes>, Error> {
    if let Some(value) = on.known().get(&key) {
        return Ok(value.clone());
    }
    let of_key = |verb| of_keys(verb, std::slice::from_ref(&key));
    let answers = on.ask(&["UNDERPIN.GET", "WATCH", "UNDERPIN.GET"].map(of_key)).await?;
    let value = match &answers[..] {
        [Ok(before), Ok(_), Ok(after)] if before != after => return Err(on.overtaken()),
        [Ok(_), Ok(_), Ok(after)] => after.items().and_then(<[Value]>::last).and_then(string),
        // The user may be allowed only `GET`. Any other error will recur here.
        _ => string(&last(on, &["WATCH", "GET"].map(of_key)).await?),
    };
    on.known().insert(key, value.clone());
    Ok(value)
}

/// The strings of a range, in order. If `guarded`, the transaction depends on them, and on there being
/// no others.
pub async fn range(
    on: &mut impl Ask,
    range: &Range,
    guarded: bool,
) -> Result<Vec<(Bytes, Bytes)>, Error> {
    let limit = if range.is_reverse() { usize::MAX } else { range.entries_max() };
    let (mut all, mut keys) = (Vec::new(), range.keys().clone());
    if guarded {
        last(on, &[guard(range.common_prefix())]).await?;
    }
    while all.len() < limit && !keys.is_empty() {
        let (names, next) = page(on, &keys, range.common_prefix(), limit - all.len()).await?;
        let mut names = &names[..];
        while all.len() < limit && !names.is_empty() {
            let (some, rest) = names.split_at(names.len().min(limit - all.len()).min(KEYS_AT_ONCE));
            all.extend(strings(on, some, guarded).await?);
            names = rest;
        }
        let Some(next) = next else { break };
        keys.start = next;
    }
    Ok(range.select(all.into_iter()))
}

/// The keys of any type with this prefix, in order. The transaction depends on them, and on there
/// being no others.
pub async fn keys(on: &mut impl Ask, prefix: Bytes) -> Result<Vec<Bytes>, Error> {
    let names = sorted(&last(on, &[guard(&prefix), walk(&prefix)]).await?);
    let mut keys = Vec::with_capacity(names.len());
    for some in names.chunks(KEYS_AT_ONCE) {
        let there = last(on, &[of_keys("WATCH", some), of_keys("EXISTS", some)]).await?;
        if there == Value::Integer(some.len() as i64) {
            keys.extend_from_slice(some);
            continue;
        }
        // `KEYS` may briefly list a key that has expired.
        let each: Vec<Command> = some.chunks(1).map(|key| of_keys("EXISTS", key)).collect();
        for (key, there) in some.iter().zip(on.ask(&each).await?) {
            if there? == Value::Integer(1) {
                keys.push(key.clone());
            }
        }
    }
    Ok(keys)
}

/// The answer to the last of `commands`, if none is refused.
pub async fn last(on: &mut impl Ask, commands: &[Command]) -> Result<Value, Error> {
    on.ask(commands).await?.into_iter().try_fold(Value::Null, |_, answer| answer)
}

/// The replies to reads, or `None` if any reply is missing. The reads can then safely be retried.
pub fn answers(attempts: Vec<Result<Value, Failure>>) -> Option<Answers> {
    let answer = |attempt| match attempt {
        Ok(value) => Some(Ok(value)),
        Err(Failure::Final(error)) => Some(Err(error)),
        Err(Failure::Unreachable | Failure::NotDone | Failure::Open { .. }) => None,
    };
    attempts.into_iter().map(answer).collect()
}

/// The outcome of a commit, from the replies to `MULTI`, the writes and `EXEC`.
pub fn end(mut answers: Vec<Result<Value, Failure>>) -> Result<End, Failure> {
    match answers.pop().expect("EXEC was asked") {
        Ok(Value::Null) => Ok(End::Conflict),
        Ok(Value::Array(all)) => {
            let refused = all.iter().find_map(|answer| match answer {
                Value::Error(text) => Some(Error::refused(text)),
                _ => None,
            });
            Ok(refused.map_or(End::Done, End::Partly))
        }
        Ok(other) => Err(Failure::Final(Error::unexpected(&other, "EXEC"))),
        // If a command was not queued, its error explains why `EXEC` failed.
        Err(whole @ Failure::Final(_)) => {
            Err(answers.into_iter().find_map(Result::err).unwrap_or(whole))
        }
        Err(failure) => Err(failure),
    }
}

/// The error of a transaction that conflicted until its timeout.
pub fn conflict() -> Error {
    Error::refused("CONFLICT others changed what it had read, each time")
}

/// The first keys of a range in order, and where it goes on.
async fn page(
    on: &mut impl Ask,
    keys: &KeyRange,
    prefix: &[u8],
    limit: usize,
) -> Result<(Vec<Bytes>, Option<Bytes>), Error> {
    let start = [b"[", &keys.start[..]].concat();
    let end = keys.end.as_ref().map_or(b"+".to_vec(), |end| [b"(", &end[..]].concat());
    let count = limit.min(KEYS_AT_ONCE).to_string();
    let ordered = Command::read(["UNDERPIN.RANGE"]).word(start).word(end).word("COUNT").word(count);
    if let Some(Ok(answer)) = on.ask(&[ordered]).await?.pop() {
        let Some([next, names]) = answer.items() else {
            return Err(Error::unexpected(&answer, "UNDERPIN.RANGE"));
        };
        let next = next.bytes().and_then(|next| next.strip_prefix(b"["));
        return Ok((sorted(names), next.map(Bytes::copy_from_slice)));
    }
    // This bucket is not ordered.
    let mut names = sorted(&last(on, &[walk(prefix)]).await?);
    names.retain(|name| keys.contains(name));
    Ok((names, None))
}

/// Those of `keys` that are strings, with their values.
async fn strings(
    on: &mut impl Ask,
    keys: &[Bytes],
    guarded: bool,
) -> Result<Vec<(Bytes, Bytes)>, Error> {
    // An expiry does not change the guarded range, but it does change the key's own version.
    let watch = guarded.then(|| of_keys("WATCH", keys));
    let commands: Vec<Command> = watch.into_iter().chain([of_keys("MGET", keys)]).collect();
    let values = last(on, &commands).await?;
    let pairs = keys.iter().zip(values.items().unwrap_or_default());
    Ok(pairs.filter_map(|(key, value)| Some((key.clone(), string(value)?))).collect())
}

pub(crate) fn string(value: &Value) -> Option<Bytes> {
    match value {
        Value::Bulk(bytes) => Some(bytes.clone()),
        other => other.bytes().map(Bytes::copy_from_slice),
    }
}

fn sorted(names: &Value) -> Vec<Bytes> {
    let mut names: Vec<Bytes> =
        names.items().unwrap_or_default().iter().filter_map(string).collect();
    names.sort_unstable();
    names
}

fn of_keys(verb: &str, keys: &[Bytes]) -> Command {
    keys.iter().cloned().fold(Command::read([verb]), Command::word)
}

pub(crate) fn guard(prefix: &Bytes) -> Command {
    Command::read(["UNDERPIN.GUARD"]).word(prefix)
}

/// The `KEYS` command for a prefix, with its glob characters escaped.
fn walk(prefix: &[u8]) -> Command {
    let mut pattern = Vec::with_capacity(prefix.len() + 1);
    for byte in prefix {
        if b"*?[]\\".contains(byte) {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern.push(b'*');
    Command::read(["KEYS"]).word(pattern)
}
