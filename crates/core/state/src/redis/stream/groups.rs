//! Groups of consumers: who has which entry, and since when.

use super::{Group, Id, Pending, Stream, entry, no_group, of_pending, parts, unknown_group};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::redis::args::{at_least, integer, is};
use crate::redis::collection::Side::Second;
use crate::redis::errors::SYNTAX;
use crate::redis::{Call, CommandResult, integer as count};
use base::Bytes;

/// A stream with its group, which must be there.
fn grouped(on: &mut Call, key: &Bytes, group: &Bytes) -> Result<(Stream, Group), CommandError> {
    let mut stream = on.stream(key)?;
    match stream.group(on, group)? {
        Some(found) => Ok((stream, found)),
        None => Err(no_group(key, group, "")),
    }
}

/// The same for subcommands, which name what is missing in another way.
fn managed(on: &mut Call) -> Result<(Stream, Option<Group>), CommandError> {
    let mut stream = on.stream(&on.args[2])?;
    if !stream.exists {
        return Err(
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you \
                    may want to use the MKSTREAM option to create an empty stream automatically."
                .into(),
        );
    }
    let group = stream.group(on, &on.args[3])?;
    Ok((stream, group))
}

/// `[MKSTREAM] [ENTRIESREAD count]`
fn group_options(on: &Call) -> Result<(bool, Option<u64>), CommandError> {
    let (mut make, mut entries_read) = (false, None);
    let mut rest = on.args[5..].iter();
    while let Some(option) = rest.next() {
        if on.name == "xgroup|create" && is(option, "mkstream") {
            make = true;
            continue;
        }
        match rest.next() {
            Some(value) if is(option, "entriesread") => {
                entries_read = match integer(value)? {
                    -1 => None,
                    read @ 0.. => Some(read as u64),
                    _ => return Err("ERR value for ENTRIESREAD must be positive or -1".into()),
                };
            }
            _ => {
                return Err(CommandError::quoting(
                    "ERR unknown subcommand or wrong number of arguments for '",
                    &on.args[1],
                    "'. Try XGROUP HELP.",
                ));
            }
        }
    }
    Ok((make, entries_read))
}

/// XGROUP CREATE key group id|$ [MKSTREAM] [ENTRIESREAD count]
pub(in crate::redis) fn xgroup_create(on: &mut Call) -> CommandResult {
    let (make, read) = group_options(on)?;
    let (mut stream, before) = match make {
        true => {
            let mut stream = on.stream(&on.args[2])?;
            let group = stream.group(on, &on.args[3])?;
            (stream, group)
        }
        false => managed(on)?,
    };
    let last = if on.args[4] == "$" { stream.last } else { Id::parse(&on.args[4], 0)? };
    if before.is_some() {
        return Err("BUSYGROUP Consumer Group name already exists".into());
    }
    stream.keep_group(on, &on.args[3], Group { last, read })?;
    on.keep_stream(&on.args[2], stream);
    Ok(Answer::Done)
}

/// XGROUP SETID key group id|$ [ENTRIESREAD count]
pub(in crate::redis) fn xgroup_setid(on: &mut Call) -> CommandResult {
    let (_, read) = group_options(on)?;
    let (mut stream, group) = managed(on)?;
    if group.is_none() {
        return Err(unknown_group(on));
    }
    let last = if on.args[4] == "$" { stream.last } else { Id::parse_any(&on.args[4], 0)? };
    stream.keep_group(on, &on.args[3], Group { last, read })?;
    on.keep_stream(&on.args[2], stream);
    Ok(Answer::Done)
}

pub(in crate::redis) fn xgroup_destroy(on: &mut Call) -> CommandResult {
    let (mut stream, group) = managed(on)?;
    if group.is_none() {
        return Ok(Answer::Integer(0));
    }
    let name = &on.args[3];
    stream.forget(on, &parts(b'G', &[], name))?;
    for letter in *b"CPQ" {
        let (from, count) = stream.all(on, &parts(letter, &[name], b""))?;
        stream.of.remove_range(on, Second, from, count)?;
    }
    on.keep_stream(&on.args[2], stream);
    Ok(Answer::Integer(1))
}

/// XGROUP CREATECONSUMER and DELCONSUMER: key group consumer
pub(in crate::redis) fn xgroup_consumer(on: &mut Call) -> CommandResult {
    let (mut stream, group) = managed(on)?;
    if group.is_none() {
        return Err(unknown_group(on));
    }
    let (group, consumer) = (&on.args[3], &on.args[4]);
    if on.name == "xgroup|createconsumer" {
        if stream.consumer(on, group, consumer)?.is_some() {
            return Ok(Answer::Integer(0));
        }
        stream.see(on, group, consumer, false)?;
        on.keep_stream(&on.args[2], stream);
        return Ok(Answer::Integer(1));
    }
    let pending = stream.records(on, &parts(b'Q', &[group, consumer], b""))?;
    stream.foresee_pending(on, group, pending.iter().map(|(id, _)| Id::of_name(id)));
    for (id, _) in &pending {
        stream.acknowledge(on, group, Id::of_name(id))?;
    }
    stream.forget(on, &parts(b'C', &[group], consumer))?;
    on.keep_stream(&on.args[2], stream);
    Ok(count(pending.len()))
}

/// XACK key group id [id ...]
pub(in crate::redis) fn xack(on: &mut Call) -> CommandResult {
    let mut stream = on.stream(&on.args[1])?;
    if stream.group(on, &on.args[2])?.is_none() {
        return Ok(Answer::Integer(0));
    }
    let ids = on.args[3..].iter().map(|id| Id::parse(id, 0)).collect::<Result<Vec<_>, _>>()?;
    stream.foresee_pending(on, &on.args[2], ids.iter().copied());
    let mut gone = 0;
    for id in ids {
        gone += usize::from(stream.acknowledge(on, &on.args[2], id)?);
    }
    on.keep_stream(&on.args[1], stream);
    Ok(count(gone))
}

/// XPENDING key group [[IDLE ms] start end count [consumer]]
pub(in crate::redis) fn xpending(on: &mut Call) -> CommandResult {
    let args = &on.args[3..];
    if args.is_empty() {
        return pending_summary(on);
    }
    if !(3..=6).contains(&args.len()) {
        return Err(SYNTAX);
    }
    let (idle_ms, args) = match args {
        [word, ms, rest @ ..] if is(word, "idle") => {
            let ms = integer(ms)?;
            if rest.len() < 3 {
                return Err(SYNTAX);
            }
            (ms.max(0) as u64, rest)
        }
        args => (0, args),
    };
    let most = integer(&args[2])?.max(0) as usize;
    let (start, end) = (Id::start(&args[0])?, Id::end(&args[1])?);
    let (mut stream, _) = grouped(on, &on.args[1], &on.args[2])?;
    let group = &on.args[2];
    let prefix = match args.get(3) {
        Some(consumer) => parts(b'Q', &[group, consumer], b""),
        None => parts(b'P', &[group], b""),
    };
    let (first, all) = stream.all(on, &prefix)?;
    let mut at = stream.of.find(on, Second, &[&prefix[..], &start.name()].concat())?.0;
    if on.executor.runs_again() {
        let count = (first + all).saturating_sub(at).min(most as u64);
        let names = stream.of.range(on, Second, at, count)?;
        let ids = names.iter().map(|(name, _)| Id::of_name(&name[prefix.len()..]));
        stream.foresee_pending(on, group, ids.take_while(|id| *id <= end));
    }
    let (mut answers, now) = (Vec::new(), on.now());
    while answers.len() < most && at < first + all {
        let (name, _) = stream.of.get(on, Second, at)?;
        let id = Id::of_name(&name[prefix.len()..]);
        at += 1;
        if id > end {
            break;
        }
        let Some(pending) = stream.pending(on, group, id)? else { continue };
        let idle = now.saturating_sub(pending.at_ms);
        if idle >= idle_ms {
            answers.push(Answer::List(vec![
                id.to_answer(),
                Answer::Bytes(pending.consumer),
                Answer::Integer(idle as i64),
                Answer::Integer(pending.times as i64),
            ]));
        }
    }
    Ok(Answer::List(answers))
}

fn pending_summary(on: &mut Call) -> CommandResult {
    let group = &on.args[2];
    let (mut stream, _) = grouped(on, &on.args[1], group)?;
    let prefix = parts(b'P', &[group], b"");
    let (from, all) = stream.all(on, &prefix)?;
    if all == 0 {
        return Ok(Answer::List(vec![
            Answer::Integer(0),
            Answer::Nil,
            Answer::Nil,
            Answer::NilList,
        ]));
    }
    let mut id = |on: &mut Call, at| -> Result<Answer, CommandError> {
        Ok(Id::of_name(&stream.of.get(on, Second, at)?.0[prefix.len()..]).to_answer())
    };
    let (first, last) = (id(on, from)?, id(on, from + all - 1)?);
    let mut consumers = Vec::new();
    for (consumer, _) in stream.records(on, &parts(b'C', &[group], b""))? {
        let pending = stream.all(on, &parts(b'Q', &[group, &consumer], b""))?.1;
        if pending > 0 {
            let pending = Answer::Bytes(pending.to_string().into());
            consumers.push(Answer::List(vec![Answer::Bytes(consumer), pending]));
        }
    }
    Ok(Answer::List(vec![Answer::Integer(all as i64), first, last, Answer::List(consumers)]))
}

/// XCLAIM key group consumer min-idle-ms id [id ...] [IDLE ms] [TIME ms] [RETRYCOUNT count] [FORCE]
/// [JUSTID] [LASTID id]
pub(in crate::redis) fn xclaim(on: &mut Call) -> CommandResult {
    let (key, name, consumer) = (&on.args[1], &on.args[2], &on.args[3]);
    let (mut stream, mut group) = grouped(on, key, name)?;
    let number = |arg: &[u8], wrong: &str| {
        integer(arg)
            .map_err(|_| CommandError::from(format!("ERR Invalid {wrong} argument for XCLAIM")))
    };
    let idle_ms = number(&on.args[4], "min-idle-time")?.max(0) as u64;
    let ids: Vec<Id> = on.args[5..].iter().map_while(|id| Id::parse(id, 0).ok()).collect();
    let (now, mut at_ms, mut times) = (on.now(), None, None);
    let (mut force, mut only_ids, mut last) = (false, false, Id::default());
    let mut rest = on.args[5 + ids.len()..].iter();
    while let Some(option) = rest.next() {
        if is(option, "force") {
            force = true;
        } else if is(option, "justid") {
            only_ids = true;
        } else {
            let unknown = || CommandError::quoting("ERR Unrecognized XCLAIM option '", option, "'");
            let known = ["idle", "time", "retrycount", "lastid"];
            let word = known.into_iter().find(|word| is(option, word)).ok_or_else(unknown)?;
            let value = rest.next().ok_or_else(unknown)?;
            match word {
                "idle" => at_ms = Some((now as i64).wrapping_sub(number(value, "IDLE option")?)),
                "time" => at_ms = Some(number(value, "TIME option")?),
                "retrycount" => times = Some(number(value, "RETRYCOUNT option")?),
                _ => last = Id::parse(value, 0)?,
            }
        }
    }
    if last > group.last {
        group.last = last;
        stream.keep_group(on, name, group)?;
    }
    let at_ms = at_ms.and_then(|at| u64::try_from(at).ok()).filter(|at| *at <= now).unwrap_or(now);
    stream.foresee_entries(on, ids.iter().copied());
    stream.foresee_pending(on, name, ids.iter().copied());
    let mut answers = Vec::new();
    for id in ids {
        let pending = stream.pending(on, name, id)?;
        let Some(value) = stream.get(on, id)? else {
            stream.acknowledge(on, name, id)?;
            continue;
        };
        let seen = match pending {
            Some(pending) if now.saturating_sub(pending.at_ms) < idle_ms => continue,
            Some(pending) => pending.times,
            None if force => 1,
            None => continue,
        };
        stream.see(on, name, consumer, true)?;
        let times = match times.and_then(|times| u64::try_from(times).ok()) {
            Some(times) => times,
            None => seen + u64::from(!only_ids),
        };
        let pending = Pending { consumer: consumer.clone(), at_ms, times };
        stream.deliver(on, name, id, &pending)?;
        answers.push(if only_ids { id.to_answer() } else { entry(id, value) });
    }
    on.keep_stream(key, stream);
    Ok(Answer::List(answers))
}

/// XAUTOCLAIM key group consumer min-idle-ms start [COUNT count] [JUSTID]
pub(in crate::redis) fn xautoclaim(on: &mut Call) -> CommandResult {
    let (key, name, consumer) = (&on.args[1], &on.args[2], &on.args[3]);
    let idle_ms = integer(&on.args[4])
        .map_err(|_| CommandError::of("ERR Invalid min-idle-time argument for XAUTOCLAIM"))?
        .max(0) as u64;
    let start = Id::start(&on.args[5])?;
    let (mut most, mut only_ids) = (100, false);
    let mut rest = on.args[6..].iter();
    while let Some(option) = rest.next() {
        if is(option, "justid") {
            only_ids = true;
        } else if is(option, "count") {
            most = at_least(rest.next().ok_or(SYNTAX)?, 1, "ERR COUNT must be > 0")? as u64;
        } else {
            return Err(SYNTAX);
        }
    }
    if most > i64::MAX as u64 / 16 {
        return Err("ERR COUNT must be > 0".into());
    }
    let (mut stream, _) = grouped(on, key, name)?;
    let prefix = parts(b'P', &[name], b"");
    let first = stream.of.find(on, Second, &[&prefix[..], &start.name()].concat())?.0;
    let (from, all) = stream.all(on, &prefix)?;
    let left = (from + all).saturating_sub(first);
    // One more, which is where to go on.
    let looked_at = stream.of.range(on, Second, first, left.min((most * 10).saturating_add(1)))?;
    let ids = looked_at.iter().take(most as usize).map(|(at, _)| Id::of_name(&at[prefix.len()..]));
    stream.foresee_entries(on, ids.clone());
    stream.foresee_pending(on, name, ids);
    let (mut answers, mut gone, mut next) = (Vec::new(), Vec::new(), Id::default());
    for (looked, (name_of_id, value)) in looked_at.into_iter().enumerate() {
        let id = Id::of_name(&name_of_id[prefix.len()..]);
        if (answers.len() + gone.len()) as u64 == most || looked as u64 == most * 10 {
            next = id;
            break;
        }
        let before = of_pending(value);
        let Some(value) = stream.get(on, id)? else {
            stream.acknowledge(on, name, id)?;
            gone.push(id.to_answer());
            continue;
        };
        if on.now().saturating_sub(before.at_ms) < idle_ms {
            continue;
        }
        stream.see(on, name, consumer, true)?;
        let times = before.times + u64::from(!only_ids);
        let pending = Pending { consumer: consumer.clone(), at_ms: on.now(), times };
        stream.deliver(on, name, id, &pending)?;
        answers.push(if only_ids { id.to_answer() } else { entry(id, value) });
    }
    on.keep_stream(key, stream);
    Ok(Answer::List(vec![next.to_answer(), Answer::List(answers), Answer::List(gone)]))
}
