//! The Redis commands on a key of a leaderless bucket, as operations on its concurrent writes.

use super::value::{Holds, Part, ended, parts};
use crate::executor::CommandError;
use crate::keyspace::{Answer, Expiry, ExpiryWhen, Op, When};
use crate::redis::args::is;
use crate::redis::errors::{NOT_AN_INTEGER, WRONG_TYPE, arity, invalid_expire};
use algorithms::versions::{Clock, Dot, Versions};
use base::checksum::hash64;
use base::codec::{Reader, Writer};
use base::{Bytes, base64};
use std::collections::{BTreeMap, BTreeSet};

type CommandResult = Result<Answer, CommandError>;

/// The commands that `state::redis` has no operation of its own for.
const READS: [&str; 12] = [
    "smembers",
    "sismember",
    "smismember",
    "scard",
    "hget",
    "hmget",
    "hgetall",
    "hkeys",
    "hvals",
    "hlen",
    "hexists",
    "underpin.versions",
];
const WRITES: [&str; 8] =
    ["sadd", "srem", "hset", "hmset", "hdel", "underpin.put", "underpin.remove", "underpin.renew"];

/// Whether an operation on one key can be carried out without a leader.
pub(super) fn knows(op: &Op) -> bool {
    match op {
        Op::Get(_)
        | Op::Set { when: When::Always, .. }
        | Op::GetDelete(_)
        | Op::Length(_)
        | Op::GetRange { .. }
        | Op::Add(..)
        | Op::Delete(_)
        | Op::Exists(_)
        | Op::Type(_)
        | Op::TimeToLive(_)
        | Op::ExpiresAt(_) => true,
        Op::Expire(_, _, when) => *when == ExpiryWhen::default(),
        Op::Command(args) => {
            let mut names = READS.iter().chain(&WRITES);
            args.first().is_some_and(|name| names.any(|known| is(name, known)))
        }
        _ => false,
    }
}

// ---- reading

fn count(number: usize) -> Answer {
    Answer::Integer(number as i64)
}

fn value_or_nil(value: Option<Bytes>) -> Answer {
    value.map_or(Answer::Nil, Answer::Bytes)
}

/// A string, and when it ends.
fn text(holds: Holds) -> Result<Option<(Bytes, Option<u64>)>, CommandError> {
    match holds {
        Holds::Nothing => Ok(None),
        // The newest by the clocks of their nodes; `UNDERPIN.VERSIONS` shows them all.
        Holds::Texts(mut all) => Ok(all.pop()),
        Holds::Number(number, end) => Ok(Some((number.to_string().into(), end))),
        Holds::Set(_) | Holds::Hash(_) => Err(WRONG_TYPE),
    }
}

fn set(holds: Holds) -> Result<BTreeSet<Bytes>, CommandError> {
    match holds {
        Holds::Nothing => Ok(BTreeSet::new()),
        Holds::Set(members) => Ok(members),
        _ => Err(WRONG_TYPE),
    }
}

fn hash(holds: Holds) -> Result<BTreeMap<Bytes, Bytes>, CommandError> {
    match holds {
        Holds::Nothing => Ok(BTreeMap::new()),
        Holds::Hash(fields) => Ok(fields),
        _ => Err(WRONG_TYPE),
    }
}

pub(super) fn read(op: &Op, versions: &Versions, now_ms: u64) -> CommandResult {
    let holds = Holds::of(versions, now_ms);
    Ok(match op {
        Op::Get(_) => value_or_nil(text(holds)?.map(|(value, _)| value)),
        Op::Length(_) => count(text(holds)?.map_or(0, |(value, _)| value.len())),
        Op::GetRange { start, end, .. } => {
            let value = text(holds)?.map(|(value, _)| value).unwrap_or_default();
            let (first, length) = crate::redis::args::places(value.len() as u64, *start, *end);
            Answer::Bytes(value.slice(first as usize..(first + length) as usize))
        }
        Op::Exists(_) => count(usize::from(holds != Holds::Nothing)),
        Op::Type(_) => Answer::Text(holds.name()),
        Op::TimeToLive(_) | Op::ExpiresAt(_) => Answer::Integer(match (op, text(holds)) {
            (_, Ok(None)) => -2,
            (Op::ExpiresAt(_), Ok(Some((_, Some(end))))) => end as i64,
            (_, Ok(Some((_, Some(end))))) => end.saturating_sub(now_ms) as i64,
            _ => -1,
        }),
        Op::Command(args) => return read_command(args, holds, versions, now_ms),
        _ => return Err("ERR this is not a read".into()),
    })
}

fn read_command(args: &[Bytes], holds: Holds, versions: &Versions, now_ms: u64) -> CommandResult {
    let name = READS.iter().find(|known| is(&args[0], known)).ok_or("ERR this is not a read")?;
    let has = |set: &BTreeSet<Bytes>, member: &Bytes| count(usize::from(set.contains(member)));
    let texts = |all: BTreeSet<Bytes>| all.into_iter().map(Answer::Bytes).collect();
    Ok(match *name {
        "smembers" => Answer::Set(texts(set(holds)?)),
        "scard" => count(set(holds)?.len()),
        "sismember" => has(&set(holds)?, &args[2]),
        "smismember" => {
            let set = set(holds)?;
            Answer::List(args[2..].iter().map(|member| has(&set, member)).collect())
        }
        "hget" => value_or_nil(hash(holds)?.remove(&args[2])),
        "hmget" => {
            let hash = hash(holds)?;
            let value = |field| value_or_nil(hash.get(field).cloned());
            Answer::List(args[2..].iter().map(value).collect())
        }
        "hlen" => count(hash(holds)?.len()),
        "hexists" => count(usize::from(hash(holds)?.contains_key(&args[2]))),
        "hkeys" => Answer::List(hash(holds)?.into_keys().map(Answer::Bytes).collect()),
        "hvals" => Answer::List(hash(holds)?.into_values().map(Answer::Bytes).collect()),
        "hgetall" => {
            let pair = |(field, value)| [Answer::Bytes(field), Answer::Bytes(value)];
            Answer::Map(hash(holds)?.into_iter().flat_map(pair).collect())
        }
        _ => all_versions(holds, versions, now_ms)?,
    })
}

/// UNDERPIN.VERSIONS key: what was seen, for a later UNDERPIN.PUT or UNDERPIN.REMOVE; each value that no other
/// has seen; and their dots. Of a key that was deleted the first is left.
fn all_versions(holds: Holds, versions: &Versions, now_ms: u64) -> CommandResult {
    if *versions == Versions::default() {
        return Ok(Answer::NilList);
    }
    let values = match holds {
        Holds::Texts(all) => all.into_iter().map(|(value, _)| Answer::Bytes(value)).collect(),
        holds => text(holds)?.map(|(value, _)| Answer::Bytes(value)).into_iter().collect(),
    };
    let dots = parts(versions, now_ms)
        .into_iter()
        .map(|(dot, _)| Answer::Bytes(format!("{:x}@{}", dot.actor, dot.at).into()));
    Ok(Answer::List(vec![
        Answer::Bytes(write_context(versions.clock())),
        Answer::List(values),
        Answer::List(dots.collect()),
    ]))
}

/// What was seen, as clients hand it on: `c`, and the clock with a sum.
pub(super) fn write_context(clock: &Clock) -> Bytes {
    let mut out = Writer::new();
    clock.encode(&mut out);
    let sum = base::checksum::crc32c(out.buffer());
    out.u32(sum);
    Bytes::from(format!("c{}", base64::encode(&out.finish())))
}

fn read_context(text: &[u8]) -> Result<Clock, CommandError> {
    const WRONG: CommandError = CommandError::of(
        "ERR context: pass the one from UNDERPIN.VERSIONS unchanged, or '' if nothing was read",
    );
    if text.is_empty() {
        return Ok(Clock::default());
    }
    let text = std::str::from_utf8(text).ok().and_then(|text| text.trim().strip_prefix('c'));
    let bytes = text.and_then(base64::decode).ok_or(WRONG)?;
    let (clock, sum) = bytes.split_last_chunk::<4>().ok_or(WRONG)?;
    if base::checksum::crc32c(clock) != u32::from_le_bytes(*sum) {
        return Err(WRONG);
    }
    Clock::decode(&mut Reader::new(Bytes::copy_from_slice(clock))).map_err(|_| WRONG)
}

// ---- writing

pub(super) fn write(op: &Op, versions: &mut Versions, dot: Dot, now_ms: u64) -> CommandResult {
    // What has ended goes: beside a new string, a sum would count again.
    let ended = ended(versions, now_ms);
    versions.remove(|dot, _| ended.contains(&dot));
    let holds = Holds::of(versions, now_ms);
    Ok(match op {
        Op::Set { value, expiry, old, .. } => {
            let before = if *old || *expiry == Expiry::Keep { text(holds)? } else { None };
            let end = end_of(*expiry, before.as_ref().and_then(|(_, end)| *end), now_ms)?;
            versions.write(dot, Part::Whole(value.clone(), end).encode(), |_, _| true);
            match old {
                true => value_or_nil(before.map(|(value, _)| value)),
                false => Answer::Done,
            }
        }
        Op::Delete(_) => {
            versions.remove(|_, _| true);
            count(usize::from(holds != Holds::Nothing))
        }
        Op::GetDelete(_) => {
            let before = text(holds)?;
            versions.remove(|_, _| true);
            value_or_nil(before.map(|(value, _)| value))
        }
        Op::Expire(_, expiry, _) => expire(holds, versions, dot, *expiry, now_ms)?,
        Op::Add(_, by) => add(holds, versions, dot, *by, now_ms)?,
        Op::Command(args) => return write_command(args, holds, versions, dot),
        _ => return Err("ERR this is not a write".into()),
    })
}

/// The newest string is written again with another end. What was added to it stays beside it, where it goes on.
fn expire(
    holds: Holds,
    versions: &mut Versions,
    dot: Dot,
    expiry: Expiry,
    now_ms: u64,
) -> CommandResult {
    let before = text(holds).map_err(|_| "ERR only strings can expire in leaderless buckets")?;
    let end = match expiry {
        Expiry::InMs(ms) => Some(now_ms.saturating_add_signed(ms)),
        Expiry::AtMs(ms) => Some(ms.max(0) as u64),
        _ => None,
    };
    if before.is_none_or(|(_, before)| before.or(end).is_none()) {
        return Ok(Answer::Integer(0));
    }
    let (mut value, mut counts) = (Bytes::from_static(b"0"), BTreeSet::new());
    for (at, part) in parts(versions, now_ms) {
        match part {
            Part::Whole(newer, _) => value = newer,
            Part::Count(_) if end.is_none_or(|end| end > now_ms) => drop(counts.insert(at)),
            _ => {}
        }
    }
    versions.write(dot, Part::Whole(value, end).encode(), |at, _| !counts.contains(&at));
    Ok(Answer::Integer(1))
}

fn end_of(expiry: Expiry, before: Option<u64>, now_ms: u64) -> Result<Option<u64>, CommandError> {
    match expiry {
        Expiry::Never => Ok(None),
        Expiry::Keep => Ok(before),
        Expiry::InMs(ms) if ms > 0 => Ok(Some(now_ms.saturating_add(ms as u64))),
        Expiry::AtMs(ms) if ms > 0 => Ok(Some(ms as u64)),
        _ => Err(invalid_expire("set")),
    }
}

/// Each node has its own part of a sum, so increments that have not seen each other all count.
fn add(holds: Holds, versions: &mut Versions, dot: Dot, by: i64, now_ms: u64) -> CommandResult {
    let before = match holds {
        Holds::Nothing => 0,
        Holds::Number(number, _) => number,
        holds => {
            let text = text(holds)?.map(|(value, _)| value).unwrap_or_default();
            crate::keyspace::number::parse_integer(&text).ok_or(NOT_AN_INTEGER)?
        }
    };
    let after = before.checked_add(by).ok_or("ERR increment or decrement would overflow")?;
    let own = parts(versions, now_ms).into_iter().filter_map(|(at, part)| match part {
        Part::Count(count) if at.actor == dot.actor => Some(count),
        _ => None,
    });
    let own = own.fold(0, i64::saturating_add);
    let part = Part::Count(own.saturating_add(by)).encode();
    versions.write(dot, part, |at, value| match Part::decode(value.clone()) {
        Ok(Part::Count(_)) => at.actor == dot.actor,
        Ok(Part::Whole(..)) | Err(_) => false,
        Ok(_) => true,
    });
    Ok(Answer::Integer(after))
}

fn write_command(args: &[Bytes], holds: Holds, versions: &mut Versions, dot: Dot) -> CommandResult {
    let name = WRITES.iter().find(|known| is(&args[0], known)).ok_or("ERR this is not a write")?;
    let rest = &args[2..];
    match *name {
        "underpin.put" => {
            let (value, context, end) = match rest {
                [value, context] => (value, context, None),
                [value, context, option, at] if is(option, "pxat") => {
                    let at = crate::redis::args::integer(at)?;
                    let end = u64::try_from(at).ok().filter(|end| *end > 0);
                    (value, context, Some(end.ok_or_else(|| invalid_expire(name))?))
                }
                _ => return Err(arity(name)),
            };
            let seen = read_context(context)?;
            versions.has_seen(&seen);
            versions.write(dot, Part::Whole(value.clone(), end).encode(), |_, _| false);
            // What stands beside it the client has not seen, and its next write must not replace.
            let alone = versions.values().count() == 1;
            Ok(Answer::Bytes(write_context(if alone { versions.clock() } else { &seen })))
        }
        "underpin.renew" => {
            let [old] = rest else { return Err(arity(name)) };
            let old = Versions::decode(old.clone()).map_err(|_| {
                "ERR versions: expected the bytes from a backup of this version or an earlier \
                 one"
            })?;
            renew(versions, &old, dot);
            Ok(Answer::Done)
        }
        "underpin.remove" => {
            let before = versions.values().count();
            versions.has_seen(&read_context(&rest[0])?);
            Ok(count(before - versions.values().count()))
        }
        "sadd" | "srem" => {
            let before = set(holds)?;
            let adds = *name == "sadd";
            let named: BTreeSet<&Bytes> = rest.iter().collect();
            let changed = named.iter().filter(|member| before.contains(**member) != adds).count();
            if adds {
                let parts = named.into_iter().map(|member| Part::Member(member.clone()));
                write_parts(versions, dot, parts.collect());
            } else {
                versions.remove(|_, value| match Part::decode(value.clone()) {
                    Ok(Part::Member(member)) => named.contains(&member),
                    _ => false,
                });
            }
            Ok(count(changed))
        }
        "hdel" => {
            let before = hash(holds)?;
            let named: BTreeSet<&Bytes> = rest.iter().collect();
            versions.remove(|_, value| match Part::decode(value.clone()) {
                Ok(Part::Field(field, _)) => named.contains(&field),
                _ => false,
            });
            Ok(count(named.iter().filter(|field| before.contains_key(**field)).count()))
        }
        _ => {
            if !rest.len().is_multiple_of(2) {
                return Err(arity(name));
            }
            let before = hash(holds)?;
            let pairs =
                rest.as_chunks::<2>().0.iter().map(|pair| (pair[0].clone(), pair[1].clone()));
            let pairs: BTreeMap<Bytes, Bytes> = pairs.collect();
            let new = pairs.keys().filter(|field| !before.contains_key(*field)).count();
            let parts = pairs.into_iter().map(|(field, value)| Part::Field(field, value));
            write_parts(versions, dot, parts.collect());
            Ok(if *name == "hmset" { Answer::Done } else { count(new) })
        }
    }
}

/// What a key held before takes the place of all that it holds. Writes that had not seen each other then still
/// have not, and the newest is the newest.
fn renew(versions: &mut Versions, old: &Versions, dot: Dot) {
    versions.remove(|_, _| true);
    let live = parts(old, dot.at / base::time::MILLISECOND);
    let writes: BTreeSet<Dot> = live.into_iter().map(|(dot, _)| dot).collect();
    for (was, value) in old.values().filter(|(was, _)| writes.contains(was)) {
        let before = writes.iter().filter(|dot| **dot > was).count() as u64;
        let actor = match before {
            0 => dot.actor,
            // Whoever writes under a name has seen all that was written under it.
            _ => hash64(&[dot.at, before].map(u64::to_le_bytes).concat(), dot.actor),
        };
        versions.write(Dot { at: dot.at - before, actor }, value.clone(), |_, _| false);
    }
}

/// Writes members or fields, each in place of those of its name alone; and of all that is of another type.
fn write_parts(versions: &mut Versions, dot: Dot, written: Vec<Part>) {
    let replaced = |value: &Bytes| match Part::decode(value.clone()) {
        Ok(part) => written.iter().all(|new| !part.stands_beside(new)),
        Err(_) => false,
    };
    versions.remove(|_, value| replaced(value));
    written.iter().for_each(|part| versions.write(dot, part.encode(), |_, _| false));
}
