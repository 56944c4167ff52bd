//! Lists.

use super::args::{at_least, integer, is, places, timeout};
use super::collection::Side::First;
use super::errors::{NO_SUCH_KEY, SYNTAX, arity};
use super::{Call, CommandResult, integer as count};
use crate::executor::CommandError;
use crate::executor::btree::MISSING;
use crate::executor::collection::Collection;
use crate::keyspace::Answer;
use crate::keyspace::limits::SEARCH_BYTES_MAX;
use crate::keyspace::row::Kind;
use base::Bytes;

/// An end of a list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Left,
    Right,
}

impl End {
    fn of(arg: &[u8]) -> Result<End, CommandError> {
        match arg {
            arg if is(arg, "left") => Ok(End::Left),
            arg if is(arg, "right") => Ok(End::Right),
            _ => Err(SYNTAX),
        }
    }
}

impl Call<'_, '_> {
    fn list(&mut self, key: &[u8]) -> Result<Collection, CommandError> {
        self.open(key, Kind::List)
    }
}

impl Collection {
    fn push(&mut self, on: &mut Call, end: End, element: &Bytes) -> Result<(), CommandError> {
        let at = if end == End::Left { 0 } else { self.len() };
        self.insert(on, First, at, (Bytes::new(), element.clone()))
    }

    /// Takes up to `most` elements from an end, the outermost first.
    fn pop(&mut self, on: &mut Call, end: End, most: u64) -> Result<Vec<Answer>, CommandError> {
        let most = most.min(self.len());
        let length = self.len();
        let from_end =
            |skipped: u64| if end == End::Left { skipped } else { length - most - skipped };
        if on.executor.lacks_rows() {
            // This run is discarded, so it asks for the pages that this pop will need in the next.
            let skipped = on.executor.popped.min(length - most);
            on.executor.popped += most;
            return self.range(on, First, from_end(skipped), most).and(Err(MISSING));
        }
        let from = from_end(0);
        let taken = self.range(on, First, from, most);
        on.executor.popped += most;
        let taken = taken?;
        self.remove_range(on, First, from, most)?;
        let mut taken: Vec<Answer> = taken.into_iter().map(|(_, it)| Answer::Bytes(it)).collect();
        if end == End::Right {
            taken.reverse();
        }
        Ok(taken)
    }
}

fn push(on: &mut Call, end: End, only_present: bool) -> CommandResult {
    let (key, elements) = (&on.args[1], &on.args[2..]);
    let mut list = on.list(key)?;
    if only_present && list.is_empty() {
        return Ok(Answer::Integer(0));
    }
    for element in elements {
        list.push(on, end, element)?;
    }
    let length = list.len();
    on.close(key, list);
    Ok(Answer::Integer(length as i64))
}

pub(super) fn lpush(on: &mut Call) -> CommandResult {
    push(on, End::Left, false)
}

pub(super) fn rpush(on: &mut Call) -> CommandResult {
    push(on, End::Right, false)
}

pub(super) fn lpushx(on: &mut Call) -> CommandResult {
    push(on, End::Left, true)
}

pub(super) fn rpushx(on: &mut Call) -> CommandResult {
    push(on, End::Right, true)
}

/// LPOP and RPOP: key [count]
fn pop(on: &mut Call, end: End) -> CommandResult {
    let most = match &on.args[2..] {
        [] => None,
        [most] => Some(at_least(most, 0, "ERR value is out of range, must be positive")?),
        _ => return Err(arity(on.name)),
    };
    let key = &on.args[1];
    let mut list = on.list(key)?;
    if list.is_empty() {
        return Ok(if most.is_some() { Answer::NilList } else { Answer::Nil });
    }
    let mut taken = list.pop(on, end, most.unwrap_or(1) as u64)?;
    on.close(key, list);
    Ok(match most {
        Some(_) => Answer::List(taken),
        None => taken.swap_remove(0),
    })
}

pub(super) fn lpop(on: &mut Call) -> CommandResult {
    pop(on, End::Left)
}

pub(super) fn rpop(on: &mut Call) -> CommandResult {
    pop(on, End::Right)
}

pub(super) fn llen(on: &mut Call) -> CommandResult {
    Ok(Answer::Integer(on.list(&on.args[1])?.len() as i64))
}

/// The place that an index means, negative from the end.
fn place(list: &Collection, index: i64) -> Option<u64> {
    let at = if index < 0 { index.checked_add(list.len() as i64)? } else { index };
    u64::try_from(at).ok().filter(|at| *at < list.len())
}

pub(super) fn lindex(on: &mut Call) -> CommandResult {
    let mut list = on.list(&on.args[1])?;
    if list.is_empty() {
        return Ok(Answer::Nil);
    }
    match place(&list, integer(&on.args[2])?) {
        Some(at) => Ok(Answer::Bytes(list.get(on, First, at)?.1)),
        None => Ok(Answer::Nil),
    }
}

pub(super) fn lset(on: &mut Call) -> CommandResult {
    let mut list = on.list(&on.args[1])?;
    if list.is_empty() {
        return Err(NO_SUCH_KEY);
    }
    let at = place(&list, integer(&on.args[2])?).ok_or("ERR index out of range")?;
    list.replace(on, First, at, (Bytes::new(), on.args[3].clone()))?;
    on.close(&on.args[1], list);
    Ok(Answer::Done)
}

pub(super) fn lrange(on: &mut Call) -> CommandResult {
    let (start, end) = (integer(&on.args[2])?, integer(&on.args[3])?);
    let mut list = on.list(&on.args[1])?;
    let (from, count) = places(list.len(), start, end);
    let found = list.range(on, First, from, count)?;
    Ok(Answer::List(found.into_iter().map(|(_, element)| Answer::Bytes(element)).collect()))
}

pub(super) fn ltrim(on: &mut Call) -> CommandResult {
    let (start, end) = (integer(&on.args[2])?, integer(&on.args[3])?);
    let mut list = on.list(&on.args[1])?;
    let (from, count) = places(list.len(), start, end);
    let behind = from + count;
    list.remove_range(on, First, behind, list.len() - behind)?;
    list.remove_range(on, First, 0, from)?;
    on.close(&on.args[1], list);
    Ok(Answer::Done)
}

/// The elements of a list from one of its ends on, some at a time, each with its place.
struct Looking {
    end: End,
    seen: u64,
    found: std::vec::IntoIter<(u64, Bytes)>,
}

impl Looking {
    fn begin(on: &mut Call, end: End) -> Looking {
        on.executor.allow_search();
        Looking { end, seen: 0, found: Vec::new().into_iter() }
    }

    fn next(
        &mut self,
        list: &mut Collection,
        on: &mut Call,
    ) -> Result<Option<(u64, Bytes)>, CommandError> {
        const AT_ONCE: u64 = 4096;
        if let Some(next) = self.found.next() {
            return Ok(Some(next));
        }
        let count = (list.len() - self.seen).min(AT_ONCE);
        let from = if self.end == End::Left { self.seen } else { list.len() - self.seen - count };
        let found = list.range(on, First, from, count);
        if on.executor.lacks_rows() {
            // This run is discarded. It asks for as much again as it has seen.
            let ahead = (list.len() - self.seen).min(count + self.seen);
            let from = if self.end == End::Left { from } else { from + count - ahead };
            drop(list.range(on, First, from, ahead));
        }
        if on.executor.read_too_much() {
            on.executor.renew(); // This error takes the place of the general one.
            let mib = SEARCH_BYTES_MAX >> 20;
            return Err(format!(
                "ERR this would search more than the {mib} MiB of a list that one command may; \
                 search from the other end, or shorten the list"
            )
            .into());
        }
        let found = found?.into_iter().enumerate();
        let mut found: Vec<_> = found.map(|(at, (_, it))| (from + at as u64, it)).collect();
        if self.end == End::Right {
            found.reverse();
        }
        self.seen += count;
        self.found = found.into_iter();
        Ok(self.found.next())
    }
}

/// LINSERT key BEFORE|AFTER pivot element
pub(super) fn linsert(on: &mut Call) -> CommandResult {
    let after = match &on.args[2] {
        word if is(word, "after") => 1,
        word if is(word, "before") => 0,
        _ => return Err(SYNTAX),
    };
    let mut list = on.list(&on.args[1])?;
    if list.is_empty() {
        return Ok(Answer::Integer(0));
    }
    let mut looking = Looking::begin(on, End::Left);
    while let Some((at, element)) = looking.next(&mut list, on)? {
        if element == on.args[3] {
            list.insert(on, First, at + after, (Bytes::new(), on.args[4].clone()))?;
            let length = list.len();
            on.close(&on.args[1], list);
            return Ok(Answer::Integer(length as i64));
        }
    }
    Ok(Answer::Integer(-1))
}

/// LREM key count element
pub(super) fn lrem(on: &mut Call) -> CommandResult {
    let most = integer(&on.args[2])?;
    let mut list = on.list(&on.args[1])?;
    let mut looking = Looking::begin(on, if most < 0 { End::Right } else { End::Left });
    let mut gone = Vec::new();
    while let Some((at, element)) = looking.next(&mut list, on)? {
        if element == on.args[3] {
            gone.push(at);
            if gone.len() as u64 == most.unsigned_abs() {
                break;
            }
        }
    }
    gone.sort_unstable();
    for at in gone.iter().rev() {
        list.remove(on, First, *at)?;
    }
    on.close(&on.args[1], list);
    Ok(count(gone.len()))
}

/// LPOS key element [RANK rank] [COUNT count] [MAXLEN length]
pub(super) fn lpos(on: &mut Call) -> CommandResult {
    let (mut rank, mut most, mut looked_most) = (1, None, 0);
    let mut rest = on.args[3..].iter();
    while let Some(option) = rest.next() {
        let value = rest.next().ok_or(SYNTAX)?;
        if is(option, "rank") {
            rank = integer(value)?;
            if rank == 0 {
                return Err("ERR RANK can't be zero: use 1 to start from the first match, 2 from \
                            the second ... or use negative to start from the end of the list"
                    .into());
            }
        } else if is(option, "count") {
            most = Some(at_least(value, 0, "ERR COUNT can't be negative")?);
        } else if is(option, "maxlen") {
            looked_most = at_least(value, 0, "ERR MAXLEN can't be negative")? as u64;
        } else {
            return Err(SYNTAX);
        }
    }
    let mut list = on.list(&on.args[1])?;
    let mut looking = Looking::begin(on, if rank < 0 { End::Right } else { End::Left });
    let (mut skipped, mut looked, mut found) = (1, 0, Vec::new());
    while let Some((at, element)) = looking.next(&mut list, on)? {
        looked += 1;
        if element == on.args[2] {
            if skipped < rank.unsigned_abs() {
                skipped += 1;
            } else {
                found.push(Answer::Integer(at as i64));
                if most.unwrap_or(1) as usize == found.len() {
                    break;
                }
            }
        }
        if looked == looked_most {
            break;
        }
    }
    Ok(match most {
        Some(_) => Answer::List(found),
        None => found.pop().unwrap_or(Answer::Nil),
    })
}

/// Moves an element from one list to another, or turns a list. `None`: there is nothing to move.
fn shift(on: &mut Call, from: End, to: End) -> Result<Option<Answer>, CommandError> {
    let (source, target) = (&on.args[1], &on.args[2]);
    let mut list = on.awaited(source, Kind::List)?;
    if list.is_empty() {
        return Ok(None);
    }
    if source != target {
        on.list(target)?;
    }
    let moved = list.pop(on, from, 1)?.swap_remove(0);
    let Answer::Bytes(element) = &moved else { return Ok(None) };
    if source == target {
        list.push(on, to, element)?;
        on.close(source, list);
    } else {
        on.close(source, list);
        let mut list = on.list(target)?;
        list.push(on, to, element)?;
        on.close(target, list);
    }
    Ok(Some(moved))
}

pub(super) fn rpoplpush(on: &mut Call) -> CommandResult {
    Ok(shift(on, End::Right, End::Left)?.unwrap_or(Answer::Nil))
}

/// LMOVE source target LEFT|RIGHT LEFT|RIGHT
pub(super) fn lmove(on: &mut Call) -> CommandResult {
    let (from, to) = (End::of(&on.args[3])?, End::of(&on.args[4])?);
    Ok(shift(on, from, to)?.unwrap_or(Answer::Nil))
}

/// BRPOPLPUSH source target timeout
pub(super) fn brpoplpush(on: &mut Call) -> CommandResult {
    let timeout_ms = timeout(&on.args[3])?;
    match shift(on, End::Right, End::Left)? {
        Some(moved) => Ok(moved),
        None => on.wait(&on.args[1..2], timeout_ms, Answer::Nil),
    }
}

/// BLMOVE source target LEFT|RIGHT LEFT|RIGHT timeout
pub(super) fn blmove(on: &mut Call) -> CommandResult {
    let (from, to) = (End::of(&on.args[3])?, End::of(&on.args[4])?);
    let timeout_ms = timeout(&on.args[5])?;
    match shift(on, from, to)? {
        Some(moved) => Ok(moved),
        None => on.wait(&on.args[1..2], timeout_ms, Answer::Nil),
    }
}

/// BLPOP and BRPOP: key [key ...] timeout
fn wait_and_pop(on: &mut Call, end: End) -> CommandResult {
    let (keys, last) = (&on.args[1..on.args.len() - 1], &on.args[on.args.len() - 1]);
    let timeout_ms = timeout(last)?;
    for key in keys {
        let mut list = on.awaited(key, Kind::List)?;
        if !list.is_empty() {
            let element = list.pop(on, end, 1)?.swap_remove(0);
            on.close(key, list);
            return Ok(Answer::List(vec![Answer::Bytes(key.clone()), element]));
        }
    }
    on.wait(keys, timeout_ms, Answer::NilList)
}

pub(super) fn blpop(on: &mut Call) -> CommandResult {
    wait_and_pop(on, End::Left)
}

pub(super) fn brpop(on: &mut Call) -> CommandResult {
    wait_and_pop(on, End::Right)
}

/// What LMPOP and ZMPOP are told: which keys, and the word behind them.
pub(super) fn many(args: &[Bytes]) -> Result<(&[Bytes], &Bytes), CommandError> {
    let keys = at_least(&args[0], 1, "ERR numkeys should be greater than 0")? as usize;
    let (Some(word), Some(keys)) = (args.get(keys.saturating_add(1)), args.get(1..=keys)) else {
        return Err(SYNTAX);
    };
    Ok((keys, word))
}

/// [COUNT count] behind them.
pub(super) fn how_many(rest: &[Bytes]) -> Result<u64, CommandError> {
    match rest {
        [] => Ok(1),
        [word, most, rest @ ..] if is(word, "count") => {
            let most = at_least(most, 1, "ERR count should be greater than 0")? as u64;
            if rest.is_empty() { Ok(most) } else { Err(SYNTAX) }
        }
        _ => Err(SYNTAX),
    }
}

/// The first of several lists that has elements: its name and what was taken.
fn pop_any(on: &mut Call, args: &[Bytes], seconds: Option<&Bytes>) -> CommandResult {
    let (keys, word) = many(args)?;
    let end = End::of(word)?;
    let most = how_many(&args[keys.len() + 2..])?;
    let timeout_ms = seconds.map(|seconds| timeout(seconds)).transpose()?;
    for key in keys {
        let mut list = on.awaited(key, Kind::List)?;
        if !list.is_empty() {
            let taken = list.pop(on, end, most)?;
            on.close(key, list);
            return Ok(Answer::List(vec![Answer::Bytes(key.clone()), Answer::List(taken)]));
        }
    }
    match timeout_ms {
        Some(timeout_ms) => on.wait(keys, timeout_ms, Answer::NilList),
        None => Ok(Answer::NilList),
    }
}

/// LMPOP count key [key ...] LEFT|RIGHT [COUNT count]
pub(super) fn lmpop(on: &mut Call) -> CommandResult {
    pop_any(on, &on.args[1..], None)
}

/// BLMPOP timeout, and the same
pub(super) fn blmpop(on: &mut Call) -> CommandResult {
    pop_any(on, &on.args[2..], Some(&on.args[1]))
}
