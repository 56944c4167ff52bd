//! XREAD and XREADGROUP: what is new, for everybody or for a consumer of a group.

use super::{Id, Pending, Stream, entry, no_group, parts};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::keyspace::row::Kind;
use crate::redis::args::{integer, is};
use crate::redis::collection::Side::{First, Second};
use crate::redis::errors::SYNTAX;
use crate::redis::{Call, CommandResult};
use base::Bytes;

/// What XREAD and XREADGROUP are told.
struct Reading<'a> {
    group: Option<(&'a Bytes, &'a Bytes)>,
    keys: &'a [Bytes],
    ids: &'a [Bytes],
    most: u64,
    block_ms: Option<u64>,
    no_ack: bool,
}

impl<'a> Reading<'a> {
    /// `[GROUP group consumer] [COUNT count] [BLOCK ms] [NOACK] STREAMS key [key ...] id [id ...]`
    fn read(on: &Call<'a, '_>) -> Result<Reading<'a>, CommandError> {
        let grouped = on.name == "xreadgroup";
        let mut reading = Reading {
            group: None,
            keys: &[],
            ids: &[],
            most: u64::MAX,
            block_ms: None,
            no_ack: false,
        };
        let mut rest = &on.args[1..];
        loop {
            rest = match rest {
                [word, ms, behind @ ..] if is(word, "block") => {
                    reading.block_ms = match integer(ms) {
                        Ok(ms @ 0..) => Some(ms as u64),
                        Ok(_) => return Err("ERR timeout is negative".into()),
                        Err(_) => {
                            return Err("ERR timeout is not an integer or out of range".into());
                        }
                    };
                    behind
                }
                [word, most, behind @ ..] if is(word, "count") => {
                    reading.most = match integer(most)? {
                        most @ 1.. => most as u64,
                        _ => u64::MAX,
                    };
                    behind
                }
                [word, streams @ ..] if is(word, "streams") && !streams.is_empty() => {
                    if !streams.len().is_multiple_of(2) {
                        return Err(
                            "ERR Unbalanced XREAD list of streams: for each stream key an ID \
                                    or '$' must be specified."
                                .into(),
                        );
                    }
                    (reading.keys, reading.ids) = streams.split_at(streams.len() / 2);
                    break;
                }
                [word, _, _, ..] if !grouped && is(word, "group") => {
                    return Err(
                        "ERR The GROUP option is only supported by XREADGROUP. You called \
                                XREAD instead."
                            .into(),
                    );
                }
                [word, group, consumer, behind @ ..] if is(word, "group") => {
                    reading.group = Some((group, consumer));
                    behind
                }
                [word, ..] if !grouped && is(word, "noack") => {
                    return Err(
                        "ERR The NOACK option is only supported by XREADGROUP. You called \
                                XREAD instead."
                            .into(),
                    );
                }
                [word, behind @ ..] if is(word, "noack") => {
                    reading.no_ack = true;
                    behind
                }
                _ => return Err(SYNTAX),
            };
        }
        if grouped && reading.group.is_none() {
            return Err("ERR Missing GROUP option for XREADGROUP".into());
        }
        Ok(reading)
    }
}

/// XREAD: see [`Reading::read`].
pub(in crate::redis) fn xread(on: &mut Call) -> CommandResult {
    let reading = Reading::read(on)?;
    let mut after = Vec::new();
    for (key, id) in reading.keys.iter().zip(reading.ids) {
        let stream = match on.waits_despite(key, Kind::Stream) {
            true => None,
            false => Some(on.stream(key)?),
        };
        after.push(match &id[..] {
            b"$" => stream.map_or(Id::default(), |stream| stream.last),
            // The last entry is read, so everything after the one before it.
            b"+" => match stream {
                Some(stream) if stream.len() == 0 => stream.last,
                Some(mut stream) if stream.len() > 1 => {
                    let length = stream.len();
                    Id::of_name(&stream.of.get(on, First, length - 2)?.0)
                }
                _ => Id::default(),
            },
            b">" => {
                return Err(
                    "ERR The > ID can be specified only when calling XREADGROUP using the \
                            GROUP <group> <consumer> option."
                        .into(),
                );
            }
            id => Id::parse(id, 0)?,
        });
    }
    let mut answers = Vec::new();
    for (key, after) in reading.keys.iter().zip(&after) {
        let Some(start) = after.next() else { continue };
        if on.waits_despite(key, Kind::Stream) {
            continue;
        }
        let found = on.stream(key)?.range(on, start, Id::MAX, reading.most, false)?;
        if !found.is_empty() {
            let found = found.into_iter().map(|(id, value)| entry(id, value)).collect();
            answers.extend([Answer::Bytes(key.clone()), Answer::List(found)]);
        }
    }
    if !answers.is_empty() {
        return Ok(Answer::PairsOrMap(answers));
    }
    let Some(block_ms) = reading.block_ms else { return Ok(Answer::NilList) };
    // `$` is what is last now, not when it is looked at again.
    let mut instead = on.args[..on.args.len() - after.len()].to_vec();
    instead.extend(after.iter().map(|id| Bytes::from(id.to_string())));
    on.wait_as(reading.keys, block_ms, Answer::NilList, instead)
}

/// XREADGROUP: see [`Reading::read`].
pub(in crate::redis) fn xreadgroup(on: &mut Call) -> CommandResult {
    let reading = Reading::read(on)?;
    let Some((group, consumer)) = reading.group else { return Err(SYNTAX) };
    let mut after = Vec::new();
    for (key, id) in reading.keys.iter().zip(reading.ids) {
        if on.stream(key)?.group(on, group)?.is_none() {
            return Err(no_group(key, group, " in XREADGROUP with GROUP option"));
        }
        after.push(match &id[..] {
            [sign @ (b'$' | b'+')] => {
                let id = char::from(*sign);
                return Err(format!(
                    "ERR The {id} ID is meaningless in the context of XREADGROUP: you want to read \
                     the history of this consumer by specifying a proper ID, or use the > ID to \
                     get new messages. The {id} ID would just return an empty result set."
                )
                .into());
            }
            b">" => None,
            id => Some(Id::parse(id, 0)?),
        });
    }
    let mut answers = Vec::new();
    for (key, after) in reading.keys.iter().zip(after) {
        let mut stream = on.stream(key)?;
        let found = match after {
            Some(after) => Some(stream.history(on, &reading, after)?),
            None => stream.news(on, &reading)?,
        };
        if let Some(found) = found {
            stream.see(on, group, consumer, after.is_none() && !reading.no_ack)?;
            on.keep_stream(key, stream);
            answers.extend([Answer::Bytes(key.clone()), Answer::List(found)]);
        }
    }
    if !answers.is_empty() {
        return Ok(Answer::PairsOrMap(answers));
    }
    match reading.block_ms {
        Some(block_ms) => on.wait(reading.keys, block_ms, Answer::NilList),
        None => Ok(Answer::NilList),
    }
}

impl Stream {
    /// What the consumer has and did not acknowledge; it is delivered again.
    fn history(
        &mut self,
        on: &mut Call,
        reading: &Reading,
        after: Id,
    ) -> Result<Vec<Answer>, CommandError> {
        let Some((group, consumer)) = reading.group else { return Ok(Vec::new()) };
        let Some(start) = after.next() else { return Ok(Vec::new()) };
        let prefix = parts(b'Q', &[group, consumer], b"");
        let (first, all) = self.all(on, &prefix)?;
        let from = self.of.find(on, Second, &[&prefix[..], &start.name()].concat())?.0;
        let names = self.of.range(on, Second, from, (first + all - from).min(reading.most))?;
        let mut answers = Vec::new();
        let ids = names.iter().map(|(name, _)| Id::of_name(&name[prefix.len()..]));
        self.foresee_entries(on, ids.clone());
        self.foresee_pending(on, group, ids);
        for (name, _) in names {
            let id = Id::of_name(&name[prefix.len()..]);
            match self.get(on, id)? {
                Some(value) => {
                    if let Some(mut pending) = self.pending(on, group, id)? {
                        (pending.at_ms, pending.times) = (on.now(), pending.times + 1);
                        self.deliver(on, group, id, &pending)?;
                    }
                    answers.push(entry(id, value));
                }
                None => answers.push(Answer::List(vec![id.to_answer(), Answer::NilList])),
            }
        }
        Ok(answers)
    }

    /// What no consumer of the group has seen yet; `None` if there is nothing.
    fn news(
        &mut self,
        on: &mut Call,
        reading: &Reading,
    ) -> Result<Option<Vec<Answer>>, CommandError> {
        let Some((name, consumer)) = reading.group else { return Ok(None) };
        let Some(mut group) = self.group(on, name)? else { return Ok(None) };
        let Some(start) = group.last.next() else { return Ok(None) };
        let found = self.range(on, start, Id::MAX, reading.most, false)?;
        if found.is_empty() {
            return Ok(None);
        }
        self.foresee_pending(on, name, found.iter().map(|(id, _)| *id));
        let mut answers = Vec::new();
        for (id, value) in found {
            group.read = match group.read {
                Some(read) if !self.has_gaps_from(on, id)? => Some(read + 1),
                _ => self.added_until(on, id)?,
            };
            group.last = id;
            if !reading.no_ack {
                let pending = Pending { consumer: consumer.clone(), at_ms: on.now(), times: 1 };
                self.deliver(on, name, id, &pending)?;
            }
            answers.push(entry(id, value));
        }
        self.keep_group(on, name, group)?;
        Ok(Some(answers))
    }
}
