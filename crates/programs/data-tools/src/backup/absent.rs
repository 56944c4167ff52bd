//! Stores keys without replacing any, for a restore without `--merge`.
//!
//! The cluster was empty when the restore began, so a key that exists is a client's. Each write is
//! conditional, and travels in the same pipeline as an unconditional one would. A write whose answer
//! was lost may be sent again and find its own key, so a refused write is followed by a comparison.

use super::file::{DUMP, Key, STRING};
use super::keys::{self, RESTARTS_MAX, client_of};
use super::remainder::Remainder;
use super::{Writing, leaderless, once};
use crate::redis::ordered::{Complaints, Ordered};
use crate::redis::pieces::{Words, of_whole};
use axum::http::{HeaderValue, Request, Response, header};
use base::Bytes;
use client::{Client, Command, Error, Value};
use kit::cli::report::{Exit, Failed};
use kit::cli::{HttpAccess, Session};
use state::redis::rdb::{self, Field};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Asks a service that stores its rows itself to replace none. It answers 409 if it has kept some.
pub struct IfNoneMatch<'a>(pub &'a dyn Session);

impl Session for IfNoneMatch<'_> {
    fn send(
        &self,
        mut request: Request<Bytes>,
        extra_time: Duration,
    ) -> Result<Response<Bytes>, Failed> {
        request.headers_mut().insert(header::IF_NONE_MATCH, HeaderValue::from_static("*"));
        self.0.send(request, extra_time)
    }

    fn access(&self) -> Result<HttpAccess, Failed> {
        self.0.access()
    }
}

/// Returns the keys that clients have written.
pub fn load(writing: &mut Writing, database: u32, rows: Vec<Key>) -> Result<Vec<Bytes>, Failed> {
    let (large, rows): (Vec<Key>, Vec<Key>) = rows.into_iter().partition(keys::is_large);
    let mut taken = Vec::new();
    for row in large {
        if !load_large(writing, database, &row)? {
            taken.push(row.key);
        }
    }
    let is_leaderless = writing.buckets.get(&database).is_some_and(|it| it.kind == "leaderless");
    let client = client_of(writing, database)?;
    if is_leaderless {
        // Such a bucket has no conditional writes.
        let found = client.pipeline(&Vec::from_iter(rows.iter().map(exists)));
        let mut absent = Vec::new();
        for (row, answer) in rows.into_iter().zip(found) {
            match answer.map_err(Failed::call)?.integer() {
                Some(0) => absent.push(row),
                _ if leaderless::has_value(client, &row)? => {}
                _ => taken.push(row.key),
            }
        }
        taken.extend(leaderless::load(client, absent)?);
        return Ok(taken);
    }
    let writes = rows.chunks(1).map(|one| Ok((create(&one[0])?, one)));
    let answers = once::send(writing, database, writes.collect::<Result<_, Failed>>()?)?;
    let (client, mut refused) = (client_of(writing, database)?, Vec::new());
    for (row, answer) in rows.into_iter().zip(answers) {
        match answer {
            Ok(Value::Null) => refused.push(row),
            Err(Error::Refused { code, .. }) if code == "BUSYKEY" => refused.push(row),
            answer => drop(answer.map_err(Failed::call)?),
        }
    }
    if !refused.is_empty() {
        let dumps = refused.iter().map(|row| Command::read(["DUMP"]).word(&row.key));
        for (row, own) in refused.iter().zip(client.pipeline(&Vec::from_iter(dumps))) {
            if !has_value(row, own)? {
                taken.push(row.key.clone());
            }
        }
    }
    Ok(taken)
}

fn exists(row: &Key) -> Command {
    Command::read(["EXISTS"]).word(&row.key)
}

fn create(row: &Key) -> Result<Command, Failed> {
    match row.kind {
        STRING => Ok(keys::store(row.clone())?.word("NX")),
        DUMP => {
            let command = Command::repeatable(["RESTORE"]).word(&row.key);
            let end = row.ends_at_ms.unwrap_or(0).to_string();
            Ok(command.word(end).word(&row.value).word("ABSTTL"))
        }
        _ => keys::store(row.clone()),
    }
}

/// Whether an answer to `DUMP` is what is left of the row's value after expiry. The cluster refuses
/// to dump a huge value.
pub fn has_value(row: &Key, dump: Result<Value, Error>) -> Result<bool, Failed> {
    let own = match dump {
        Err(Error::Refused { .. }) => return Ok(false),
        dump => dump.map_err(Failed::call)?.bytes().map(Bytes::copy_from_slice),
    };
    let Some(own) = own else { return Ok(!keys::is_large(row)) };
    let saved = match row.kind {
        STRING => rdb::Value::String(row.value.clone()),
        _ => keys::value_of(row)?,
    };
    Ok(match (rdb::Value::restore(own), saved) {
        (Ok(rdb::Value::Hash(own)), rdb::Value::ExpiringHash(saved)) => {
            is_left_of(own.into_iter().map(|(field, value)| (field, value, None)).collect(), saved)
        }
        (Ok(rdb::Value::ExpiringHash(own)), rdb::Value::ExpiringHash(saved)) => {
            is_left_of(own, saved)
        }
        (own, saved) => own.is_ok_and(|own| own == saved),
    })
}

/// Whether a hash differs from the saved one only by the lack of fields that expire.
fn is_left_of(own: Vec<Field>, saved: Vec<Field>) -> bool {
    let mut own = BTreeSet::from_iter(own);
    saved.iter().all(|field| own.remove(field) || field.2.is_some()) && own.is_empty()
}

/// Builds a collection that is too large for one command, and returns whether no client has written
/// to it. Its commands only add to what a client may store meanwhile.
fn load_large(writing: &mut Writing, database: u32, row: &Key) -> Result<bool, Failed> {
    let value = keys::value_of(row)?;
    let (verb, expected) = length_of(&value);
    let length = Command::read([verb]).word(&row.key);
    let place = (database, &row.key);
    let is_sent = match Remainder::find(writing, place, &length)? {
        Some(mut it) => {
            send(writing, place, &length, of_whole(&row.key, value), (&mut it, &mut 0))?
        }
        None => false,
    };
    if !is_sent {
        let dump = Command::read(["DUMP"]).word(&row.key);
        return has_value(row, client_of(writing, database)?.call(&dump));
    }
    finish(writing, database, row, &length, &expected)
}

/// Sends commands that add to a collection, which has `stored` elements so far. Returns `false` if
/// a client's value is in the way.
pub fn send(
    writing: &mut Writing,
    (database, key): (u32, &Bytes),
    length: &Command,
    commands: Vec<Words>,
    (remainder, stored): (&mut Remainder, &mut usize),
) -> Result<bool, Failed> {
    let commands = commands.into_iter().map(without_replacing);
    let needed = remainder.of(client_of(writing, database)?, commands, stored)?;
    let Some(commands) = needed.map(Vec::into_iter) else { return Ok(false) };
    let refusal = match u8::try_from(database) {
        Ok(bucket) => send_once(&mut Ordered::new(writing.options.clone()), bucket, commands)?,
        Err(_) => send_counting(client_of(writing, database)?, length, commands, stored)?,
    };
    match refusal {
        // The key has another type, or the stream has a later entry.
        Some(why) if why.contains("WRONGTYPE") || why.contains("smaller than") => Ok(false),
        Some(why) => {
            let what = format!("`{}` can't be stored: {why}", String::from_utf8_lossy(key));
            Err(Failed::new(Exit::Usage, what))
        }
        None => Ok(true),
    }
}

/// Gives a collection its expiry, and returns whether it has the expected length.
pub fn finish(
    writing: &mut Writing,
    database: u32,
    row: &Key,
    length: &Command,
    expected: &RangeInclusive<usize>,
) -> Result<bool, Failed> {
    let client = client_of(writing, database)?;
    let is_whole = count(client, length)?.is_some_and(|found| expected.contains(&found));
    if let Some(end) = row.ends_at_ms.filter(|_| is_whole) {
        let expire = Command::repeatable(["PEXPIREAT"]).word(&row.key).word(end.to_string());
        client.call(&expire).map_err(Failed::call)?;
    }
    Ok(is_whole)
}

/// The command that tells a value's length, and the answers that it can give.
pub fn length_of(value: &rdb::Value) -> (&'static str, RangeInclusive<usize>) {
    let (verb, length) = match value {
        rdb::Value::String(text) => ("STRLEN", text.len()),
        rdb::Value::List(all) => ("LLEN", all.len()),
        rdb::Value::Set(all) => ("SCARD", all.len()),
        rdb::Value::SortedSet(all) => ("ZCARD", all.len()),
        rdb::Value::Hash(all) => ("HLEN", all.len()),
        rdb::Value::Stream(stream) => ("XLEN", stream.entries.len()),
        rdb::Value::ExpiringHash(all) => {
            let lasting = all.iter().filter(|(_, _, expiry_ms)| expiry_ms.is_none()).count();
            return ("HLEN", lasting..=all.len());
        }
    };
    (verb, length..=length)
}

/// `None` if the key has another type.
pub fn count(client: &mut Client, length: &Command) -> Result<Option<usize>, Failed> {
    match client.call(length) {
        Err(Error::Refused { code, .. }) if code == "WRONGTYPE" => Ok(None),
        answer => Ok(answer.map_err(Failed::call)?.integer().map(|count| count as usize)),
    }
}

/// The same command, which leaves a client's elements as they are.
fn without_replacing(mut words: Words) -> Words {
    match &words[0][..] {
        b"SET" => words.push("NX".into()),
        b"ZADD" => words.insert(2, "NX".into()),
        b"HSET" => {
            let fields = (words.len() / 2 - 1).to_string();
            words[0] = "HSETEX".into();
            words.splice(2..2, ["FNX".into(), "FIELDS".into(), fields.into()]);
        }
        _ => {}
    }
    words
}

/// Sends commands to a database, and returns the first refusal.
fn send_once(
    ordered: &mut Ordered,
    database: u8,
    commands: impl Iterator<Item = Words>,
) -> Result<Option<String>, Failed> {
    let mut complaints = Complaints::default();
    for words in commands {
        ordered.put(database, words, &mut complaints)?;
        if complaints.count > 0 {
            return Ok(complaints.first.into_iter().next());
        }
    }
    ordered.flush(&mut complaints)?;
    Ok(complaints.first.into_iter().next())
}

/// The same in a bucket, where requests have no numbers. If an answer is lost, the length tells
/// whether elements were appended. The other commands can be repeated.
fn send_counting(
    client: &mut Client,
    length: &Command,
    commands: impl Iterator<Item = Words>,
    stored: &mut usize,
) -> Result<Option<String>, Failed> {
    for words in commands {
        let appended = match &words[0][..] {
            b"RPUSH" => words.len() - 2,
            b"XADD" => 1,
            _ => 0,
        };
        let command = Command::write(words);
        for repeats in 0.. {
            match client.call(&command) {
                Err(Error::Unknown { .. }) if repeats < RESTARTS_MAX => {
                    if appended == 0 || count(client, length)? == Some(*stored) {
                        continue;
                    }
                }
                Err(Error::Refused { code, .. }) if repeats > 0 && code == "BUSYGROUP" => {}
                Err(Error::Refused { code, message }) => {
                    return Ok(Some(format!("{code} {message}")));
                }
                answer => drop(answer.map_err(Failed::call)?),
            }
            break;
        }
        *stored += appended;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_that_has_expired_is_not_taken_for_a_clients_change() {
        let field = |name: &'static str, expiry_ms| (Bytes::from(name), Bytes::new(), expiry_ms);
        let saved = || vec![field("lasting", None), field("expiring", Some(1))];
        assert!(is_left_of(saved(), saved()) && is_left_of(vec![field("lasting", None)], saved()));
        assert!(!is_left_of(vec![field("expiring", Some(1))], saved()));
        assert!(!is_left_of(vec![field("lasting", None), field("new", None)], saved()));
    }
}
