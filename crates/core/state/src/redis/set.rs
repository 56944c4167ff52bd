//! Sets.

use super::args::{at_least, is};
use super::collection::Side::First;
use super::errors::SYNTAX;
use super::{Call, CommandResult, integer as count, random};
use crate::executor::CommandError;
use crate::executor::collection::Collection;
use crate::keyspace::Answer;
use crate::keyspace::number::parse_integer;
use crate::keyspace::row::Kind;
use base::Bytes;
use std::collections::BTreeSet;

/// Integers up to which Redis keeps a set of them in order.
const INTEGERS_MAX: u64 = 512;

impl Call<'_, '_> {
    fn set(&mut self, key: &[u8]) -> Result<Collection, CommandError> {
        self.open(key, Kind::Set)
    }

    fn members(&mut self, key: &[u8]) -> Result<Vec<Bytes>, CommandError> {
        let all = self.set(key)?.named(self, First, 0, u64::MAX)?;
        Ok(all.into_iter().map(|(member, _)| member).collect())
    }
}

impl Collection {
    /// Adds a member. Whether it is new.
    pub(super) fn add(&mut self, on: &mut Call, member: &Bytes) -> Result<bool, CommandError> {
        let (at, before) = self.locate(on, First, member)?;
        if before.is_some() {
            return Ok(false);
        }
        let number = parse_integer(member);
        self.wide |= number.is_none() || self.len() >= INTEGERS_MAX;
        if self.wide || !self.is_small() {
            self.keep(on, First, member, Bytes::new())?;
            return Ok(true);
        }
        // A set of integers is shown in their order.
        let at = match number {
            Some(_) => self.names().take_while(|name| parse_integer(name) < number).count() as u64,
            None => at,
        };
        self.insert(on, First, at, (member.clone(), Bytes::new()))?;
        Ok(true)
    }

    fn has(&mut self, on: &mut Call, member: &[u8]) -> Result<bool, CommandError> {
        Ok(self.locate(on, First, member)?.1.is_some())
    }
}

fn all(members: impl IntoIterator<Item = Bytes>) -> Vec<Answer> {
    members.into_iter().map(Answer::Bytes).collect()
}

pub(super) fn sadd(on: &mut Call) -> CommandResult {
    let (mut set, mut new) = (on.set(&on.args[1])?, 0);
    set.prefetch_names(on, First, &on.args[2..])?;
    for member in &on.args[2..] {
        new += usize::from(set.add(on, member)?);
    }
    on.close(&on.args[1], set);
    Ok(count(new))
}

pub(super) fn srem(on: &mut Call) -> CommandResult {
    let (mut set, mut gone) = (on.set(&on.args[1])?, 0);
    set.prefetch_names(on, First, &on.args[2..])?;
    for member in &on.args[2..] {
        gone += usize::from(set.forget(on, First, member)?.is_some());
    }
    on.close(&on.args[1], set);
    Ok(count(gone))
}

pub(super) fn smove(on: &mut Call) -> CommandResult {
    let (from, to, member) = (&on.args[1], &on.args[2], &on.args[3]);
    let mut source = on.set(from)?;
    if source.is_empty() {
        return Ok(Answer::Integer(0));
    }
    on.set(to)?;
    if from == to {
        return Ok(count(usize::from(source.has(on, member)?)));
    }
    if source.forget(on, First, member)?.is_none() {
        return Ok(Answer::Integer(0));
    }
    on.close(from, source);
    let mut target = on.set(to)?;
    target.add(on, member)?;
    on.close(to, target);
    Ok(Answer::Integer(1))
}

pub(super) fn scard(on: &mut Call) -> CommandResult {
    Ok(Answer::Integer(on.set(&on.args[1])?.len() as i64))
}

pub(super) fn sismember(on: &mut Call) -> CommandResult {
    Ok(count(usize::from(on.set(&on.args[1])?.has(on, &on.args[2])?)))
}

pub(super) fn smismember(on: &mut Call) -> CommandResult {
    let mut set = on.set(&on.args[1])?;
    set.prefetch_names(on, First, &on.args[2..])?;
    let has = on.args[2..].iter().map(|member| Ok(count(usize::from(set.has(on, member)?))));
    Ok(Answer::List(has.collect::<Result<_, CommandError>>()?))
}

pub(super) fn smembers(on: &mut Call) -> CommandResult {
    Ok(Answer::Set(all(on.members(&on.args[1])?)))
}

/// SPOP key [count]
pub(super) fn spop(on: &mut Call) -> CommandResult {
    let most = match &on.args[2..] {
        [] => None,
        [most] => Some(at_least(most, 0, "ERR value is out of range, must be positive")?),
        _ => return Err(SYNTAX),
    };
    let mut set = on.set(&on.args[1])?;
    let mut places = match most {
        None if set.is_empty() => return Ok(Answer::Nil),
        None => random::draw(on, set.len(), -1)?,
        Some(most) => random::draw(on, set.len(), most)?,
    };
    places.sort_unstable();
    let mut gone = Vec::new();
    if places.len() as u64 == set.len() {
        gone = set.named(on, First, 0, u64::MAX)?.into_iter().map(|(member, _)| member).collect();
        set.remove_range(on, First, 0, u64::MAX)?;
    } else {
        set.prefetch_places(on, &places)?;
        for at in places.iter().rev() {
            gone.push(set.named(on, First, *at, 1)?.swap_remove(0).0);
            set.remove(on, First, *at)?;
        }
    }
    on.close(&on.args[1], set);
    Ok(match most {
        Some(_) => Answer::Set(all(gone)),
        None => Answer::Bytes(gone.swap_remove(0)),
    })
}

/// SRANDMEMBER key [count]
pub(super) fn srandmember(on: &mut Call) -> CommandResult {
    if on.args.len() > 3 {
        return Err(SYNTAX);
    }
    let asked = random::asked(on, "")?;
    let mut set = on.set(&on.args[1])?;
    random::elements(on, &mut set, asked, |_| Answer::Nil)
}

pub(super) fn sscan(on: &mut Call) -> CommandResult {
    super::scan::scan(on, Kind::Set)
}

/// What several sets come to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Together {
    Inter,
    Union,
    Diff,
}

impl Together {
    fn of(name: &str) -> Together {
        match &name[..5] {
            "sinte" => Together::Inter,
            "sunio" => Together::Union,
            _ => Together::Diff,
        }
    }
}

/// The members of several sets together: at most `most` of them, in the order of the first set.
fn together(
    on: &mut Call,
    keys: &[Bytes],
    how: Together,
    most: usize,
) -> Result<Vec<Bytes>, CommandError> {
    let mut sets = Vec::new();
    for key in keys {
        sets.push(on.set(key)?);
    }
    if how == Together::Union {
        let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
        // All sets are looked at before an error counts, so that one run asks for all their pages.
        for members in keys.iter().map(|key| on.members(key)).collect::<Vec<_>>() {
            let members = members?.into_iter().inspect(|_| crate::progress::note());
            found.extend(members.filter(|member| seen.insert(member.clone())));
        }
        return Ok(found);
    }
    if how == Together::Inter {
        if sets.iter().any(Collection::is_empty) {
            return Ok(Vec::new());
        }
        sets.sort_by_key(Collection::len);
    }
    let (first, others) = sets.split_at_mut(1);
    let (members, mut found) = (first[0].named(on, First, 0, u64::MAX)?, Vec::new());
    let names = || members.iter().map(|(member, _)| member).take(most);
    let foreseen: Vec<_> =
        others.iter_mut().map(|it| it.prefetch_names(on, First, names())).collect();
    foreseen.into_iter().collect::<Result<(), _>>()?;
    for (member, _) in members {
        let mut fits = true;
        for other in others.iter_mut() {
            if other.has(on, &member)? != (how == Together::Inter) {
                fits = false;
                break;
            }
        }
        if fits {
            found.push(member);
            if found.len() >= most {
                break;
            }
        }
    }
    Ok(found)
}

/// SINTER, SUNION, SDIFF: key [key ...]
pub(super) fn combine(on: &mut Call) -> CommandResult {
    Ok(Answer::Set(all(together(on, &on.args[1..], Together::of(on.name), usize::MAX)?)))
}

/// The same, and the outcome is kept: target key [key ...]
pub(super) fn combine_store(on: &mut Call) -> CommandResult {
    let target = &on.args[1];
    let members = together(on, &on.args[2..], Together::of(on.name), usize::MAX)?;
    on.remove_key(target);
    let mut set = on.set(target)?;
    for member in &members {
        set.add(on, member)?;
    }
    on.close(target, set);
    Ok(count(members.len()))
}

/// SINTERCARD count key [key ...] [LIMIT most]
pub(super) fn sintercard(on: &mut Call) -> CommandResult {
    let keys = at_least(&on.args[1], 1, "ERR numkeys should be greater than 0")? as usize;
    if keys > on.args.len() - 2 {
        return Err("ERR Number of keys can't be greater than number of args".into());
    }
    let (keys, mut rest) = on.args[2..].split_at(keys);
    let mut most = 0;
    while let [word, limit, behind @ ..] = rest {
        if !is(word, "limit") {
            return Err(SYNTAX);
        }
        most = at_least(limit, 0, "ERR LIMIT can't be negative")? as usize;
        rest = behind;
    }
    if !rest.is_empty() {
        return Err(SYNTAX);
    }
    let most = if most == 0 { usize::MAX } else { most };
    Ok(count(together(on, keys, Together::Inter, most)?.len()))
}
