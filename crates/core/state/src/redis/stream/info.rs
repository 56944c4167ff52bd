//! XINFO: what there is to know about a stream.

use super::{Group, Id, Stream, entry, of_consumer, of_group, of_pending, parts, unknown_group};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::redis::args::{integer, is};
use crate::redis::collection::Side::Second;
use crate::redis::errors::NO_SUCH_KEY;
use crate::redis::{Call, CommandResult};
use base::Bytes;

/// Entries that Redis keeps together.
const NODE_ENTRIES: u64 = 100;

fn word(text: &'static str) -> Answer {
    Answer::Bytes(Bytes::from_static(text.as_bytes()))
}

fn number(number: u64) -> Answer {
    Answer::Integer(number as i64)
}

fn map(pairs: Vec<(&'static str, Answer)>) -> Answer {
    Answer::Map(pairs.into_iter().flat_map(|(name, value)| [word(name), value]).collect())
}

impl Stream {
    /// Entries that the group has not read yet, if that can be told.
    fn lag(&mut self, on: &mut Call, group: Group) -> Result<Answer, CommandError> {
        let read = match group.read {
            _ if self.added == 0 => return Ok(number(0)),
            Some(read) if !self.has_gaps_from(on, group.last)? => Some(read),
            _ => self.added_until(on, group.last)?,
        };
        Ok(read.map_or(Answer::Nil, |read| Answer::Integer(self.added as i64 - read as i64)))
    }

    /// What XINFO STREAM tells first.
    fn facts(&mut self, on: &mut Call) -> Result<Vec<(&'static str, Answer)>, CommandError> {
        let nodes = self.len().div_ceil(NODE_ENTRIES);
        Ok(vec![
            ("length", number(self.len())),
            ("radix-tree-keys", number(nodes)),
            ("radix-tree-nodes", number(nodes + 1)),
            ("last-generated-id", self.last.to_answer()),
            ("max-deleted-entry-id", self.deleted.to_answer()),
            ("entries-added", number(self.added)),
            ("recorded-first-entry-id", self.first_id(on)?.to_answer()),
        ])
    }
}

/// XINFO STREAM key [FULL [COUNT count]]
pub(in crate::redis) fn xinfo_stream(on: &mut Call) -> CommandResult {
    let mut stream = on.stream(&on.args[2])?;
    if !stream.exists {
        return Err(NO_SUCH_KEY);
    }
    let most = match &on.args[3..] {
        [] => None,
        [full] if is(full, "full") => Some(10),
        [full, word, most] if is(full, "full") && is(word, "count") => match integer(most)? {
            most @ 1.. => Some(most as u64),
            0 => Some(u64::MAX),
            _ => Some(10),
        },
        _ => {
            return Err(CommandError::quoting(
                "ERR unknown subcommand or wrong number of arguments for '",
                &on.args[1],
                "'. Try XINFO HELP.",
            ));
        }
    };
    let mut facts = stream.facts(on)?;
    let Some(most) = most else {
        let groups = stream.all(on, b"G")?.1;
        let mut edge = |on: &mut Call, last| -> Result<Answer, CommandError> {
            Ok(stream.edge(on, last)?.map_or(Answer::Nil, |(id, value)| entry(id, value)))
        };
        facts.push(("groups", number(groups)));
        facts.push(("first-entry", edge(on, false)?));
        facts.push(("last-entry", edge(on, true)?));
        return Ok(map(facts));
    };
    let entries = stream.range(on, Id::default(), Id::MAX, most, false)?.into_iter();
    facts.push(("entries", Answer::List(entries.map(|(id, value)| entry(id, value)).collect())));
    let mut groups = Vec::new();
    for (name, value) in stream.records(on, b"G")? {
        groups.push(whole_group(on, &mut stream, &name, of_group(value), most)?);
    }
    facts.push(("groups", Answer::List(groups)));
    Ok(map(facts))
}

fn whole_group(
    on: &mut Call,
    stream: &mut Stream,
    name: &Bytes,
    group: Group,
    most: u64,
) -> Result<Answer, CommandError> {
    let prefix = parts(b'P', &[name], b"");
    let (from, pending_count) = stream.all(on, &prefix)?;
    let mut pending = Vec::new();
    for (at, value) in stream.of.range(on, Second, from, pending_count.min(most))? {
        let of = of_pending(value);
        pending.push(Answer::List(vec![
            Id::of_name(&at[prefix.len()..]).to_answer(),
            Answer::Bytes(of.consumer),
            number(of.at_ms),
            number(of.times),
        ]));
    }
    let mut consumers = Vec::new();
    for (consumer, seen) in stream.records(on, &parts(b'C', &[name], b""))? {
        let prefix = parts(b'Q', &[name, &consumer], b"");
        let (from, all) = stream.all(on, &prefix)?;
        let mut pending = Vec::new();
        for (at, _) in stream.of.range(on, Second, from, all.min(most))? {
            let id = Id::of_name(&at[prefix.len()..]);
            if let Some(of) = stream.pending(on, name, id)? {
                pending.push(Answer::List(vec![
                    id.to_answer(),
                    number(of.at_ms),
                    number(of.times),
                ]));
            }
        }
        let times = of_consumer(seen);
        consumers.push(map(vec![
            ("name", Answer::Bytes(consumer)),
            ("seen-time", number(times.seen_ms)),
            ("active-time", times.active_ms.map_or(Answer::Integer(-1), number)),
            ("pel-count", number(all)),
            ("pending", Answer::List(pending)),
        ]));
    }
    Ok(map(vec![
        ("name", Answer::Bytes(name.clone())),
        ("last-delivered-id", group.last.to_answer()),
        ("entries-read", group.read.map_or(Answer::Nil, number)),
        ("lag", stream.lag(on, group)?),
        ("pel-count", number(pending_count)),
        ("pending", Answer::List(pending)),
        ("consumers", Answer::List(consumers)),
    ]))
}

pub(in crate::redis) fn xinfo_groups(on: &mut Call) -> CommandResult {
    let mut stream = on.stream(&on.args[2])?;
    if !stream.exists {
        return Err(NO_SUCH_KEY);
    }
    let mut groups = Vec::new();
    for (name, value) in stream.records(on, b"G")? {
        let group = of_group(value);
        let consumers = stream.all(on, &parts(b'C', &[&name], b""))?.1;
        let pending = stream.all(on, &parts(b'P', &[&name], b""))?.1;
        let lag = stream.lag(on, group)?;
        groups.push(map(vec![
            ("name", Answer::Bytes(name)),
            ("consumers", number(consumers)),
            ("pending", number(pending)),
            ("last-delivered-id", group.last.to_answer()),
            ("entries-read", group.read.map_or(Answer::Nil, number)),
            ("lag", lag),
        ]));
    }
    Ok(Answer::List(groups))
}

pub(in crate::redis) fn xinfo_consumers(on: &mut Call) -> CommandResult {
    let mut stream = on.stream(&on.args[2])?;
    if !stream.exists {
        return Err(NO_SUCH_KEY);
    }
    let group = &on.args[3];
    if stream.group(on, group)?.is_none() {
        return Err(unknown_group(on));
    }
    let mut consumers = Vec::new();
    for (consumer, seen) in stream.records(on, &parts(b'C', &[group], b""))? {
        let pending = stream.all(on, &parts(b'Q', &[group, &consumer], b""))?.1;
        let (times, since) = (of_consumer(seen), |ms| number(on.now().saturating_sub(ms)));
        consumers.push(map(vec![
            ("name", Answer::Bytes(consumer)),
            ("pending", number(pending)),
            ("idle", since(times.seen_ms)),
            ("inactive", times.active_ms.map_or(Answer::Integer(-1), since)),
        ]));
    }
    Ok(Answer::List(consumers))
}
