//! Adding entries, deleting them, and looking at them.

use super::references::References;
use super::{Id, Stream, entry};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::redis::args::{integer, is};
use crate::redis::collection::Side::First;
use crate::redis::errors::{NO_SUCH_KEY, SYNTAX, arity};
use crate::redis::{Call, CommandResult, integer as count};
use base::Bytes;
use base::codec::Writer;

/// Entries that Redis keeps together: approximate trimming removes no fewer.
const NODE_ENTRIES: u64 = 100;

/// What trimming leaves.
enum Keep {
    Most(u64),
    From(Id),
}

struct Trim {
    keep: Keep,
    /// Only as much as is cheap, and no more than `most`.
    about: bool,
    most: u64,
    references: References,
}

impl Stream {
    fn trim(&mut self, on: &mut Call, trim: &Trim) -> Result<u64, CommandError> {
        let too_many = match trim.keep {
            Keep::Most(most) => self.len().saturating_sub(most),
            Keep::From(id) => self.place(on, id)?,
        };
        let gone = match trim.about {
            true if too_many == self.len() && too_many <= trim.most => too_many,
            true => too_many.min(trim.most) / NODE_ENTRIES * NODE_ENTRIES,
            false => too_many,
        };
        if trim.references == References::Keep {
            self.of.remove_range(on, First, 0, gone)?;
            return Ok(gone);
        }
        // Entries that must stay do not count, so a length may be reached with later ones.
        let mut candidates = if matches!(trim.keep, Keep::Most(_)) { self.len() } else { gone };
        let (mut at, mut removed) = (0, 0);
        while removed < gone && candidates > 0 {
            for (name, _) in self.of.range(on, First, at, candidates.min(gone - removed))? {
                candidates -= 1;
                if self.release(on, Id::of_name(&name), trim.references)? {
                    self.of.remove(on, First, at)?;
                    removed += 1;
                } else {
                    at += 1;
                }
            }
        }
        Ok(removed)
    }
}

/// `[MAXLEN|MINID [=|~] threshold [LIMIT count]]`, and for XADD `[NOMKSTREAM]` and its id: the rest of
/// the arguments.
fn trimming<'a>(
    on: &Call<'a, '_>,
    add: bool,
) -> Result<(Option<Trim>, bool, &'a [Bytes]), CommandError> {
    let (mut trim, mut limit, mut make) = (None::<Trim>, None, true);
    let (mut rest, mut references) = (&on.args[2..], None);
    while let [option, behind @ ..] = rest {
        if add && option == "*" {
            break;
        }
        let by_length = is(option, "maxlen");
        if (by_length || is(option, "minid")) && !behind.is_empty() {
            if trim.is_some() {
                return Err("ERR syntax error, MAXLEN and MINID options at the same time are not \
                            compatible"
                    .into());
            }
            let sign = behind.len() >= 2 && (behind[0] == "~" || behind[0] == "=");
            let about = sign && behind[0] == "~";
            let behind = if sign { &behind[1..] } else { behind };
            let keep = match by_length {
                true => match integer(&behind[0])? {
                    most @ 0.. => Keep::Most(most as u64),
                    _ => return Err("ERR The MAXLEN argument must be >= 0.".into()),
                },
                false => Keep::From(Id::parse(&behind[0], 0)?),
            };
            trim =
                Some(Trim { keep, about, most: 100 * NODE_ENTRIES, references: References::Keep });
            rest = &behind[1..];
        } else if is(option, "limit") && !behind.is_empty() {
            limit = match integer(&behind[0])? {
                limit @ 0.. => Some(limit as u64),
                _ => return Err("ERR The LIMIT argument must be >= 0.".into()),
            };
            rest = &behind[1..];
        } else if let (None, Some(how)) = (references, References::of_option(option)) {
            (references, rest) = (Some(how), behind);
        } else if add && is(option, "nomkstream") {
            make = false;
            rest = behind;
        } else if add {
            break;
        } else {
            return Err(SYNTAX);
        }
    }
    // An id that can't be read is found before options that don't fit together.
    if let (true, [id, ..]) = (add, rest)
        && id != "*"
    {
        Id::parse(id.strip_suffix(b"-*").unwrap_or(id), 0)?;
    }
    match (&mut trim, limit) {
        (None, Some(1..)) => {
            return Err("ERR syntax error, LIMIT cannot be used without specifying a trimming \
                        strategy"
                .into());
        }
        (None, _) if !add => {
            let text = "ERR syntax error, XTRIM must be called with a trimming strategy";
            return Err(text.into());
        }
        (Some(Trim { about: false, .. }), Some(_)) => {
            let text = "ERR syntax error, LIMIT cannot be used without the special ~ option";
            return Err(text.into());
        }
        (Some(trim), Some(limit)) => trim.most = if limit == 0 { u64::MAX } else { limit },
        _ => {}
    }
    let references = references.unwrap_or_default();
    Ok((trim.map(|trim| Trim { references, ..trim }), make, rest))
}

/// XADD key [NOMKSTREAM] [MAXLEN|MINID ...] *|id field value [field value ...]
pub(in crate::redis) fn xadd(on: &mut Call) -> CommandResult {
    let (trim, make, rest) = trimming(on, true)?;
    let [wanted, pairs @ ..] = rest else { return Err(arity(on.name)) };
    if pairs.is_empty() || !pairs.len().is_multiple_of(2) {
        return Err(arity(on.name));
    }
    if wanted != "*" && !wanted.ends_with(b"-*") && Id::parse(wanted, 0)? == Id::default() {
        return Err("ERR The ID specified in XADD must be greater than 0-0".into());
    }
    let mut stream = on.stream(&on.args[1])?;
    if !stream.exists && !make {
        return Ok(Answer::Nil);
    }
    if stream.last == Id::MAX {
        let text = "ERR The stream has exhausted the last possible ID, unable to add more items";
        return Err(text.into());
    }
    let last = stream.last;
    let id = match wanted.strip_suffix(b"-*") {
        _ if wanted == "*" => match on.now() {
            now if now > last.0 => Some(Id(now, 0)),
            _ => last.next(),
        },
        Some(ms) => match Id::parse(ms, 0)?.0 {
            ms if ms == last.0 => last.1.checked_add(1).map(|number| Id(ms, number)),
            ms => Some(Id(ms, 0)),
        },
        None => Some(Id::parse(wanted, 0)?),
    };
    let Some(id) = id.filter(|id| *id > last) else {
        return Err("ERR The ID specified in XADD is equal or smaller than the target stream top \
                    item"
            .into());
    };
    let mut value = Writer::new();
    pairs.iter().for_each(|part| value.blob(part));
    let entry = (Bytes::copy_from_slice(&id.name()), value.finish());
    let length = stream.len();
    stream.of.insert(on, First, length, entry)?;
    (stream.last, stream.added) = (id, stream.added + 1);
    if let Some(trim) = trim
        && stream.trim(on, &trim)? > 0
    {
        on.executor.name_events(&["xadd", "xtrim"]);
    }
    on.keep_stream(&on.args[1], stream);
    Ok(id.to_answer())
}

/// XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]
pub(in crate::redis) fn xtrim(on: &mut Call) -> CommandResult {
    let (Some(trim), ..) = trimming(on, false)? else { return Err(SYNTAX) };
    let mut stream = on.stream(&on.args[1])?;
    if !stream.exists {
        return Ok(Answer::Integer(0));
    }
    let gone = stream.trim(on, &trim)?;
    on.keep_stream(&on.args[1], stream);
    Ok(Answer::Integer(gone as i64))
}

pub(in crate::redis) fn xlen(on: &mut Call) -> CommandResult {
    Ok(Answer::Integer(on.stream(&on.args[1])?.len() as i64))
}

/// XRANGE key start end [COUNT count]; XREVRANGE has the end first.
pub(in crate::redis) fn xrange(on: &mut Call) -> CommandResult {
    let reverse = on.name == "xrevrange";
    let (start, end) = if reverse { (3, 2) } else { (2, 3) };
    let (start, end) = (Id::start(&on.args[start])?, Id::end(&on.args[end])?);
    let mut most = None;
    for option in on.args[4..].chunks(2) {
        most = match option {
            [word, most] if is(word, "count") => Some(integer(most)?.max(0) as u64),
            _ => return Err(SYNTAX),
        };
    }
    let mut stream = on.stream(&on.args[1])?;
    if !stream.exists {
        return Ok(Answer::List(Vec::new()));
    }
    if most == Some(0) {
        return Ok(Answer::NilList);
    }
    let found = stream.range(on, start, end, most.unwrap_or(u64::MAX), reverse)?;
    Ok(Answer::List(found.into_iter().map(|(id, value)| entry(id, value)).collect()))
}

pub(in crate::redis) fn xdel(on: &mut Call) -> CommandResult {
    let mut stream = on.stream(&on.args[1])?;
    if !stream.exists {
        return Ok(Answer::Integer(0));
    }
    let ids = on.args[2..].iter().map(|id| Id::parse(id, 0)).collect::<Result<Vec<_>, _>>()?;
    stream.foresee_entries(on, ids.iter().copied());
    let mut gone = 0;
    for id in ids {
        if let (at, Some(_)) = stream.of.find(on, First, &id.name())? {
            stream.of.remove(on, First, at)?;
            stream.deleted = stream.deleted.max(id);
            gone += 1;
        }
    }
    if gone > 0 {
        on.keep_stream(&on.args[1], stream);
    }
    Ok(count(gone))
}

/// XSETID key id [ENTRIESADDED count] [MAXDELETEDID id]
pub(in crate::redis) fn xsetid(on: &mut Call) -> CommandResult {
    let id = Id::parse(&on.args[2], 0)?;
    let (mut added, mut deleted) = (None, Id::default());
    let mut rest = on.args[3..].iter();
    while let Some(option) = rest.next() {
        let value = rest.next().ok_or(SYNTAX)?;
        if is(option, "entriesadded") {
            added = match integer(value)? {
                added @ 0.. => Some(added as u64),
                _ => return Err("ERR entries_added must be positive".into()),
            };
        } else if is(option, "maxdeletedid") {
            deleted = Id::parse(value, 0)?;
            if id < deleted {
                return Err("ERR The ID specified in XSETID is smaller than the provided \
                            max_deleted_entry_id"
                    .into());
            }
        } else {
            return Err(SYNTAX);
        }
    }
    let mut stream = on.stream(&on.args[1])?;
    if !stream.exists {
        return Err(NO_SUCH_KEY);
    }
    if let Some((top, _)) = stream.edge(on, true)? {
        if id < top {
            return Err(
                "ERR The ID specified in XSETID is smaller than the target stream top item".into(),
            );
        }
        if added.is_some_and(|added| added < stream.len()) {
            return Err("ERR The entries_added specified in XSETID is smaller than the target \
                        stream length"
                .into());
        }
    }
    (stream.last, stream.added) = (id, added.unwrap_or(stream.added));
    if deleted != Id::default() {
        stream.deleted = deleted;
    }
    on.keep_stream(&on.args[1], stream);
    Ok(Answer::Done)
}
