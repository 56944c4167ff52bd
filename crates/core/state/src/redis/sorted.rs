//! Sorted sets: members with scores, in the order of their scores, then of their bytes.
//!
//! An element's name in the first tree is its score, as eight bytes that order as numbers do, and the
//! member: so a rank is a place, and a range of scores, or of members with one score, is a range of
//! names. A large set has the scores by member in the second tree.

use super::args::{at_least, double, double_or, integer, is, places, timeout};
use super::collection::Side::{First, Second};
use super::collection::score_of;
use super::errors::{SYNTAX, WRONG_TYPE};
use super::list::{how_many, many};
use super::{Call, CommandResult, integer as count, number, random};
use crate::executor::CommandError;
use crate::executor::collection::Collection;
use crate::keyspace::row::Kind;
use crate::keyspace::{Answer, Double};
use base::Bytes;
use std::collections::BTreeMap;

/// Members, and bytes of one, up to which Redis keeps a sorted set compact.
const COMPACT_COUNT_MAX: u64 = 128;
const COMPACT_BYTES_MAX: usize = 64;

/// A score as bytes that order as numbers do.
pub(super) fn bytes_of(score: f64) -> [u8; 8] {
    let bits = (score + 0.0).to_bits(); // Minus zero is zero.
    let negative = bits >> 63 != 0;
    (if negative { !bits } else { bits | 1 << 63 }).to_be_bytes()
}

fn name_of(score: f64, member: &[u8]) -> Bytes {
    [&bytes_of(score)[..], member].concat().into()
}

fn score_answer(score: f64) -> Answer {
    Answer::Double(Double::of(score))
}

impl Call<'_, '_> {
    pub(super) fn sorted(&mut self, key: &[u8]) -> Result<Collection, CommandError> {
        self.open(key, Kind::SortedSet)
    }
}

impl Collection {
    pub(super) fn score(
        &mut self,
        on: &mut Call,
        member: &[u8],
    ) -> Result<Option<f64>, CommandError> {
        if self.is_small() {
            return Ok(self.names().find(|name| &name[8..] == member).map(score_of));
        }
        Ok(self.locate(on, Second, member)?.1.map(|score| score_of(&score)))
    }

    /// Looks at the pages in which a member lies, and would with another score.
    fn visit(
        &mut self,
        on: &mut Call,
        member: &[u8],
        score: Option<f64>,
    ) -> Result<(), CommandError> {
        let new = score.map(|score| self.find(on, First, &name_of(score, member)));
        if let Some(score) = self.score(on, member)? {
            self.find(on, First, &name_of(score, member))?;
        }
        new.transpose().map(drop)
    }

    /// Gives a member a score, in place of the one it has.
    pub(super) fn rate(
        &mut self,
        on: &mut Call,
        member: &Bytes,
        before: Option<f64>,
        score: f64,
    ) -> Result<(), CommandError> {
        if let Some(before) = before {
            let at = self.find(on, First, &name_of(before, member))?.0;
            self.remove(on, First, at)?;
        }
        self.wide |= member.len() > COMPACT_BYTES_MAX;
        let (name, was_large) = (name_of(score, member), !self.is_small());
        let at = self.find(on, First, &name)?.0;
        self.insert(on, First, at, (name, Bytes::new()))?;
        if was_large {
            self.keep(on, Second, member, Bytes::copy_from_slice(&bytes_of(score)))?;
        }
        self.wide |= self.len() > COMPACT_COUNT_MAX;
        Ok(())
    }

    fn unrate(&mut self, on: &mut Call, member: &[u8], score: f64) -> Result<(), CommandError> {
        let at = self.find(on, First, &name_of(score, member))?.0;
        self.remove(on, First, at)?;
        if !self.is_small() {
            self.forget(on, Second, member)?;
        }
        Ok(())
    }

    /// Members with their scores, from a place on.
    pub(super) fn rated(
        &mut self,
        on: &mut Call,
        from: u64,
        count: u64,
    ) -> Result<Vec<(Bytes, f64)>, CommandError> {
        let found = self.range(on, First, from, count)?;
        Ok(found.into_iter().map(|(name, _)| (name.slice(8..), score_of(&name))).collect())
    }

    /// Takes members out, from a place on.
    fn take(
        &mut self,
        on: &mut Call,
        from: u64,
        count: u64,
    ) -> Result<Vec<(Bytes, f64)>, CommandError> {
        let taken = self.rated(on, from, count)?;
        if !self.is_small() {
            match taken.len() as u64 == self.len() {
                true => self.remove_range(on, Second, 0, u64::MAX)?,
                false => {
                    self.prefetch_names(on, Second, taken.iter().map(|(member, _)| member))?;
                    for (member, _) in &taken {
                        self.forget(on, Second, member)?;
                    }
                }
            }
        }
        self.remove_range(on, First, from, count)?;
        Ok(taken)
    }
}

/// ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]; ZINCRBY is one with INCR.
pub(super) fn zadd(on: &mut Call) -> CommandResult {
    let (mut nx, mut xx, mut gt, mut lt, mut changed) = (false, false, false, false, false);
    let (mut by, mut pairs) = (on.name == "zincrby", &on.args[2..]);
    while let [option, rest @ ..] = pairs {
        match &option.to_ascii_lowercase()[..] {
            b"nx" => nx = true,
            b"xx" => xx = true,
            b"gt" => gt = true,
            b"lt" => lt = true,
            b"ch" => changed = true,
            b"incr" => by = true,
            _ => break,
        }
        pairs = rest;
    }
    if pairs.is_empty() || !pairs.len().is_multiple_of(2) {
        return Err(SYNTAX);
    }
    if nx && xx {
        return Err("ERR XX and NX options at the same time are not compatible".into());
    }
    if nx && (gt || lt) || gt && lt {
        let text = "ERR GT, LT, and/or NX options at the same time are not compatible";
        return Err(text.into());
    }
    if by && pairs.len() > 2 {
        return Err("ERR INCR option supports a single increment-element pair".into());
    }
    let scores = pairs.iter().step_by(2).map(|score| double(score));
    let scores = scores.collect::<Result<Vec<_>, _>>()?;
    let mut set = on.sorted(&on.args[1])?;
    let rated = pairs.as_chunks::<2>().0.iter().zip(&scores);
    set.prefetch(on, rated, |set, on, (pair, score)| set.visit(on, &pair[1], Some(*score)))?;
    let (mut new, mut moved, mut last) = (0, 0, None);
    for (pair, score) in pairs.as_chunks::<2>().0.iter().zip(scores) {
        let (member, mut score) = (&pair[1], score);
        let before = set.score(on, member)?;
        if before.is_some() && nx || before.is_none() && xx {
            continue;
        }
        if let Some(before) = before {
            if by {
                score += before;
                if score.is_nan() {
                    return Err("ERR resulting score is not a number (NaN)".into());
                }
            }
            if lt && score >= before || gt && score <= before {
                continue;
            }
        }
        last = Some(score);
        if before != Some(score) {
            new += usize::from(before.is_none());
            moved += usize::from(before.is_some());
            set.rate(on, member, before, score)?;
        }
    }
    on.close(&on.args[1], set);
    Ok(match by {
        true => last.map_or(Answer::Nil, score_answer),
        false => count(if changed { new + moved } else { new }),
    })
}

pub(super) fn zrem(on: &mut Call) -> CommandResult {
    let (mut set, mut gone) = (on.sorted(&on.args[1])?, 0);
    set.prefetch(on, &on.args[2..], |set, on, member| set.visit(on, member, None))?;
    for member in &on.args[2..] {
        if let Some(score) = set.score(on, member)? {
            set.unrate(on, member, score)?;
            gone += 1;
        }
    }
    on.close(&on.args[1], set);
    Ok(count(gone))
}

pub(super) fn zcard(on: &mut Call) -> CommandResult {
    Ok(Answer::Integer(on.sorted(&on.args[1])?.len() as i64))
}

pub(super) fn zscore(on: &mut Call) -> CommandResult {
    Ok(on.sorted(&on.args[1])?.score(on, &on.args[2])?.map_or(Answer::Nil, score_answer))
}

pub(super) fn zmscore(on: &mut Call) -> CommandResult {
    let mut set = on.sorted(&on.args[1])?;
    set.prefetch_names(on, Second, &on.args[2..])?;
    let scores =
        on.args[2..].iter().map(|it| Ok(set.score(on, it)?.map_or(Answer::Nil, score_answer)));
    Ok(Answer::List(scores.collect::<Result<_, CommandError>>()?))
}

/// ZRANK and ZREVRANK.
pub(super) fn zrank(on: &mut Call) -> CommandResult {
    let with_score = match &on.args[3..] {
        [] => false,
        [word] if is(word, "withscore") => true,
        [_] => return Err(SYNTAX),
        _ => return Err(super::errors::arity(on.name)),
    };
    let mut set = on.sorted(&on.args[1])?;
    let Some(score) = set.score(on, &on.args[2])? else {
        return Ok(if with_score { Answer::NilList } else { Answer::Nil });
    };
    let rank = set.find(on, First, &name_of(score, &on.args[2]))?.0;
    let rank = if on.name == "zrevrank" { set.len() - 1 - rank } else { rank };
    let (rank, score) =
        (Answer::Integer(rank as i64), Answer::Double(crate::keyspace::Double::of(score)));
    Ok(if with_score { Answer::List(vec![rank, score]) } else { rank })
}

/// How a range is given.
#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Name,
}

/// A range as it was given.
enum Range {
    Ranks(i64, i64),
    Scores(Scores),
    Names(Edge, Edge),
}

/// A bound among members.
enum Edge {
    Least,
    Greatest,
    /// A member, and whether it is left out.
    At(Bytes, bool),
}

impl Edge {
    fn of(arg: &Bytes) -> Option<Edge> {
        match arg[..] {
            [b'-'] => Some(Edge::Least),
            [b'+'] => Some(Edge::Greatest),
            [b'[', ..] => Some(Edge::At(arg.slice(1..), false)),
            [b'(', ..] => Some(Edge::At(arg.slice(1..), true)),
            _ => None,
        }
    }
}

impl Range {
    fn of(by: By, min: &Bytes, max: &Bytes) -> Result<Range, CommandError> {
        let score = |arg: &[u8]| match arg {
            [b'(', arg @ ..] => Some((number::parse_bound(arg)?, true)),
            arg => Some((number::parse_bound(arg)?, false)),
        };
        match by {
            By::Rank => Ok(Range::Ranks(integer(min)?, integer(max)?)),
            By::Score => match (score(min), score(max)) {
                (Some(min), Some(max)) => Ok(Range::Scores(Scores { min, max })),
                _ => Err("ERR min or max is not a float".into()),
            },
            By::Name => match (Edge::of(min), Edge::of(max)) {
                (Some(min), Some(max)) => Ok(Range::Names(min, max)),
                _ => Err("ERR min or max not valid string range item".into()),
            },
        }
    }

    /// The first place of it in a set, and how many there are.
    fn places(&self, set: &mut Collection, on: &mut Call) -> Result<(u64, u64), CommandError> {
        let (min, max) = match self {
            Range::Ranks(start, end) => return Ok(places(set.len(), *start, *end)),
            Range::Scores(scores) => return scores.places(set, on),
            Range::Names(..) if set.is_empty() => return Ok((0, 0)),
            Range::Names(min, max) => (min, max),
        };
        let score = set.get(on, First, 0)?.0.slice(..8);
        let last = set.len() - 1;
        if set.get(on, First, last)?.0[..8] != score[..] {
            return by_names(set, on, min, max);
        }
        let mut named = |edge: &Edge, last: bool| match edge {
            Edge::Least => Ok::<u64, CommandError>(0),
            Edge::Greatest => Ok(set.len()),
            Edge::At(member, open) => {
                let behind: &[u8] = if *open != last { &[0] } else { &[] };
                Ok(set.find(on, First, &[&score[..], member, behind].concat())?.0)
            }
        };
        let (from, to) = (named(min, false)?, named(max, true)?);
        Ok((from, to.saturating_sub(from)))
    }
}

/// A range of names where not all members have the same score. It has a meaning only if the names
/// are in order all the same, which is how they are looked for; and as in Redis there is nothing in it
/// if the last member lies before it, or the first one behind it, unless a large set is to lose it.
fn by_names(
    set: &mut Collection,
    on: &mut Call,
    min: &Edge,
    max: &Edge,
) -> Result<(u64, u64), CommandError> {
    let (len, looks) = (set.len(), !set.wide || on.name != "zremrangebylex");
    let mut is_before = |at: u64, edge: &Edge, last: bool| match edge {
        Edge::Least => Ok::<bool, CommandError>(false),
        Edge::Greatest => Ok(true),
        Edge::At(name, open) => {
            let member = set.get(on, First, at)?.0.slice(8..);
            Ok(if *open != last { member <= *name } else { member < *name })
        }
    };
    if looks && (is_before(len - 1, min, false)? || !is_before(0, max, true)?) {
        return Ok((0, 0));
    }
    let mut find = |edge: &Edge, last: bool| {
        let (mut from, mut to) = (0, len);
        while from < to {
            let middle = from.midpoint(to);
            let before = is_before(middle, edge, last)?;
            (from, to) = if before { (middle + 1, to) } else { (from, middle) };
        }
        Ok::<u64, CommandError>(from)
    };
    let (from, to) = (find(min, false)?, find(max, true)?);
    Ok((from, to.saturating_sub(from)))
}

/// A range of scores: its bounds, and whether they themselves are left out.
pub(super) struct Scores {
    pub(super) min: (f64, bool),
    pub(super) max: (f64, bool),
}

impl Scores {
    /// The first place of it in a set, and how many there are.
    pub(super) fn places(
        &self,
        set: &mut Collection,
        on: &mut Call,
    ) -> Result<(u64, u64), CommandError> {
        // How many members have a score less than this one, or also this one.
        let mut before = |score: f64, too: bool| {
            let bound = u64::from_be_bytes(bytes_of(score)) + u64::from(too);
            Ok::<u64, CommandError>(set.find(on, First, &bound.to_be_bytes())?.0)
        };
        let (from, to) = (before(self.min.0, self.min.1)?, before(self.max.0, !self.max.1)?);
        Ok((from, to.saturating_sub(from)))
    }
}

/// ZCOUNT and ZLEXCOUNT.
pub(super) fn zcount(on: &mut Call) -> CommandResult {
    let by = if on.name == "zcount" { By::Score } else { By::Name };
    let range = Range::of(by, &on.args[2], &on.args[3])?;
    let mut set = on.sorted(&on.args[1])?;
    Ok(Answer::Integer(range.places(&mut set, on)?.1 as i64))
}

/// ZREMRANGEBYRANK, ZREMRANGEBYSCORE, ZREMRANGEBYLEX.
pub(super) fn zremrange(on: &mut Call) -> CommandResult {
    let by = match on.name {
        "zremrangebyrank" => By::Rank,
        "zremrangebyscore" => By::Score,
        _ => By::Name,
    };
    let range = Range::of(by, &on.args[2], &on.args[3])?;
    let mut set = on.sorted(&on.args[1])?;
    let (from, most) = range.places(&mut set, on)?;
    let gone = set.take(on, from, most)?.len();
    on.close(&on.args[1], set);
    Ok(count(gone))
}

fn is_reverse(name: &str) -> bool {
    name.starts_with("zrev")
}

/// What a range command found, and whether scores are wanted.
fn found(
    on: &mut Call,
    args: &[Bytes],
    store: bool,
) -> Result<(Vec<(Bytes, f64)>, bool), CommandError> {
    let name = on.name;
    let any = matches!(name, "zrange" | "zrangestore");
    let mut reverse = is_reverse(name);
    let mut by = match name {
        "zrangebyscore" | "zrevrangebyscore" => By::Score,
        "zrangebylex" | "zrevrangebylex" => By::Name,
        _ => By::Rank,
    };
    let (mut scores, mut offset, mut most, mut set_by) = (false, 0, -1, !any);
    let mut rest = &args[3..];
    while let [option, behind @ ..] = rest {
        rest = behind;
        if !store && is(option, "withscores") {
            scores = true;
        } else if is(option, "limit") && behind.len() >= 2 {
            (offset, most) = (integer(&behind[0])?, integer(&behind[1])?);
            rest = &behind[2..];
        } else if any && !reverse && is(option, "rev") {
            reverse = true;
        } else if !set_by && name != "zrevrange" && is(option, "bylex") {
            (by, set_by) = (By::Name, true);
        } else if !set_by && name != "zrevrange" && is(option, "byscore") {
            (by, set_by) = (By::Score, true);
        } else {
            return Err(SYNTAX);
        }
    }
    if most != -1 && by == By::Rank {
        return Err(
            "ERR syntax error, LIMIT is only supported in combination with either BYSCORE \
                    or BYLEX"
                .into(),
        );
    }
    if scores && by == By::Name {
        let text = "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
        return Err(text.into());
    }
    let (min, max) = match reverse && by != By::Rank {
        true => (&args[2], &args[1]),
        false => (&args[1], &args[2]),
    };
    let range = Range::of(by, min, max)?;
    let mut set = on.sorted(&args[0])?;
    let (mut from, mut count) = range.places(&mut set, on)?;
    if reverse && by == By::Rank && count > 0 {
        from = set.len() - from - count;
    }
    if by != By::Rank {
        let skipped = u64::try_from(offset).unwrap_or(u64::MAX).min(count);
        let kept = u64::try_from(most).unwrap_or(u64::MAX).min(count - skipped);
        from = if reverse { from + count - skipped - kept } else { from + skipped };
        count = kept;
    }
    let mut found = set.rated(on, from, count)?;
    if reverse {
        found.reverse();
    }
    Ok((found, scores))
}

/// Members, with their scores behind them if those are wanted.
fn members(found: Vec<(Bytes, f64)>, scores: bool) -> Answer {
    match scores {
        false => Answer::List(found.into_iter().map(|(member, _)| Answer::Bytes(member)).collect()),
        true => Answer::Pairs(flat(found)),
    }
}

fn flat(found: Vec<(Bytes, f64)>) -> Vec<Answer> {
    found
        .into_iter()
        .flat_map(|(member, score)| [Answer::Bytes(member), score_answer(score)])
        .collect()
}

/// ZRANGE and all that answer a range: key min max [BYSCORE|BYLEX] [REV] [LIMIT offset count]
/// [WITHSCORES]
pub(super) fn zrange(on: &mut Call) -> CommandResult {
    let (found, scores) = found(on, &on.args[1..], false)?;
    Ok(members(found, scores))
}

/// ZRANGESTORE target, and the same
pub(super) fn zrangestore(on: &mut Call) -> CommandResult {
    let (found, _) = found(on, &on.args[2..], true)?;
    store(on, &on.args[1], found)
}

/// The key is this sorted set now.
pub(super) fn store(on: &mut Call, target: &Bytes, found: Vec<(Bytes, f64)>) -> CommandResult {
    on.remove_key(target);
    let mut set = on.sorted(target)?;
    for (member, score) in &found {
        set.rate(on, member, None, *score)?;
    }
    on.close(target, set);
    Ok(count(found.len()))
}

/// An end of a sorted set.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Min,
    Max,
}

impl End {
    fn of_name(name: &str) -> End {
        if name.ends_with("max") { End::Max } else { End::Min }
    }
}

impl Collection {
    fn pop_rated(
        &mut self,
        on: &mut Call,
        end: End,
        most: u64,
    ) -> Result<Vec<(Bytes, f64)>, CommandError> {
        let most = most.min(self.len());
        let from = if end == End::Min { 0 } else { self.len() - most };
        let mut taken = self.take(on, from, most)?;
        if end == End::Max {
            taken.reverse();
        }
        Ok(taken)
    }
}

/// ZPOPMIN and ZPOPMAX: key [count]
pub(super) fn zpop(on: &mut Call) -> CommandResult {
    let most = match &on.args[2..] {
        [] => None,
        [most] => Some(at_least(most, 0, "ERR value is out of range, must be positive")? as u64),
        _ => return Err(SYNTAX),
    };
    let mut set = on.sorted(&on.args[1])?;
    let taken = set.pop_rated(on, End::of_name(on.name), most.unwrap_or(1))?;
    on.close(&on.args[1], set);
    Ok(if most.is_some() { Answer::Pairs(flat(taken)) } else { Answer::List(flat(taken)) })
}

/// BZPOPMIN and BZPOPMAX: key [key ...] timeout
pub(super) fn bzpop(on: &mut Call) -> CommandResult {
    let (keys, last) = (&on.args[1..on.args.len() - 1], &on.args[on.args.len() - 1]);
    let timeout_ms = timeout(last)?;
    for key in keys {
        let mut set = on.awaited(key, Kind::SortedSet)?;
        if !set.is_empty() {
            let taken = set.pop_rated(on, End::of_name(on.name), 1)?;
            on.close(key, set);
            let mut answer = vec![Answer::Bytes(key.clone())];
            answer.extend(flat(taken));
            return Ok(Answer::List(answer));
        }
    }
    on.wait(keys, timeout_ms, Answer::NilList)
}

fn pop_any(on: &mut Call, args: &[Bytes], seconds: Option<&Bytes>) -> CommandResult {
    let (keys, word) = many(args)?;
    let end = match word {
        word if is(word, "min") => End::Min,
        word if is(word, "max") => End::Max,
        _ => return Err(SYNTAX),
    };
    let most = how_many(&args[keys.len() + 2..])?;
    let timeout_ms = seconds.map(|seconds| timeout(seconds)).transpose()?;
    for key in keys {
        let mut set = on.awaited(key, Kind::SortedSet)?;
        if !set.is_empty() {
            let taken = set.pop_rated(on, end, most)?;
            on.close(key, set);
            let pair =
                |(member, score)| Answer::List(vec![Answer::Bytes(member), score_answer(score)]);
            let taken = Answer::List(taken.into_iter().map(pair).collect());
            return Ok(Answer::List(vec![Answer::Bytes(key.clone()), taken]));
        }
    }
    match timeout_ms {
        Some(timeout_ms) => on.wait(keys, timeout_ms, Answer::NilList),
        None => Ok(Answer::NilList),
    }
}

/// ZMPOP count key [key ...] MIN|MAX [COUNT count]
pub(super) fn zmpop(on: &mut Call) -> CommandResult {
    pop_any(on, &on.args[1..], None)
}

/// BZMPOP timeout, and the same
pub(super) fn bzmpop(on: &mut Call) -> CommandResult {
    pop_any(on, &on.args[2..], Some(&on.args[1]))
}

/// ZRANDMEMBER key [count [WITHSCORES]]
pub(super) fn zrandmember(on: &mut Call) -> CommandResult {
    let asked = random::asked(on, "withscores")?;
    let mut set = on.sorted(&on.args[1])?;
    random::elements(on, &mut set, asked, |(_, score)| score_answer(score_of(&score)))
}

pub(super) fn zscan(on: &mut Call) -> CommandResult {
    super::scan::scan(on, Kind::SortedSet)
}

/// How scores of one member in several sets become one.
#[derive(Clone, Copy)]
enum Aggregate {
    Sum,
    Min,
    Max,
}

impl Aggregate {
    fn of(self, a: f64, b: f64) -> f64 {
        match self {
            Aggregate::Sum => not_nan(a + b),
            // What is no number changes nothing.
            Aggregate::Min => {
                if b < a {
                    b
                } else {
                    a
                }
            }
            Aggregate::Max => {
                if b > a {
                    b
                } else {
                    a
                }
            }
        }
    }
}

fn not_nan(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}

/// What ZUNION, ZINTER and ZDIFF and their kin are told behind the count of keys.
struct Several {
    sets: Vec<(Vec<(Bytes, f64)>, f64)>,
    aggregate: Aggregate,
    scores: bool,
    most: usize,
}

impl Several {
    /// `count key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES] [LIMIT most]`
    fn read(on: &mut Call, args: &[Bytes]) -> Result<Several, CommandError> {
        let keys = integer(&args[0])?;
        if keys < 1 {
            let text = format!("ERR at least 1 input key is needed for '{}' command", on.name);
            return Err(text.into());
        }
        if keys as u64 > args.len() as u64 - 1 {
            return Err(SYNTAX);
        }
        let (keys, mut rest) = args[1..].split_at(keys as usize);
        let mut sets = Vec::new();
        for key in keys {
            sets.push(on.rated(key).map(|set| (set, 1.0)));
        }
        // All sets are looked at before an error counts, so that one run asks for all their pages.
        let sets = sets.into_iter().collect::<Result<_, _>>()?;
        let (diff, card) = (on.name.starts_with("zdiff"), on.name == "zintercard");
        let store = on.name.ends_with("store");
        let mut of = Several { sets, aggregate: Aggregate::Sum, scores: false, most: 0 };
        while let [option, behind @ ..] = rest {
            rest = behind;
            if !diff && !card && behind.len() >= keys.len() && is(option, "weights") {
                for (set, weight) in of.sets.iter_mut().zip(behind) {
                    set.1 = double_or(weight, "ERR weight value is not a float")?;
                }
                rest = &behind[keys.len()..];
            } else if !diff && !card && !behind.is_empty() && is(option, "aggregate") {
                of.aggregate = match &behind[0] {
                    word if is(word, "sum") => Aggregate::Sum,
                    word if is(word, "min") => Aggregate::Min,
                    word if is(word, "max") => Aggregate::Max,
                    _ => return Err(SYNTAX),
                };
                rest = &behind[1..];
            } else if !store && !card && is(option, "withscores") {
                of.scores = true;
            } else if card && !behind.is_empty() && is(option, "limit") {
                of.most = at_least(&behind[0], 0, "ERR LIMIT can't be negative")? as usize;
                rest = &behind[1..];
            } else {
                return Err(SYNTAX);
            }
        }
        Ok(of)
    }

    /// The members that they have together, in the order of their scores.
    fn combine(mut self, name: &str) -> Vec<(Bytes, f64)> {
        if !name.starts_with("zdiff") {
            self.sets.sort_by_key(|(set, _)| set.len()); // As Redis adds the scores up.
        }
        let (sets, mut all) = (self.sets.len(), BTreeMap::<Bytes, (f64, usize)>::new());
        for (number, (set, weight)) in self.sets.into_iter().enumerate() {
            for (member, score) in set {
                crate::progress::note();
                let mut score = score * weight;
                if number == 0 || !name.starts_with("zinter") {
                    score = not_nan(score);
                }
                match all.get_mut(&member) {
                    Some((sum, seen)) => {
                        (*sum, *seen) = (self.aggregate.of(*sum, score), *seen + 1);
                    }
                    None if number == 0 || name.starts_with("zunion") => {
                        all.insert(member, (score, 1));
                    }
                    None => {}
                }
            }
        }
        let wanted = |seen: usize| match &name[..5] {
            "zunio" => true,
            "zinte" => seen == sets,
            _ => seen == 1,
        };
        let all = all.into_iter().filter(|(_, (_, seen))| wanted(*seen));
        let mut all: Vec<_> = all.map(|(member, (score, _))| (member, score)).collect();
        all.sort_by_key(|(_, score)| {
            crate::progress::note();
            bytes_of(*score)
        });
        all
    }
}

impl Call<'_, '_> {
    /// The members of a sorted set, or of a set, each with a score of 1.
    fn rated(&mut self, key: &[u8]) -> Result<Vec<(Bytes, f64)>, CommandError> {
        match self.executor.find(self.bucket, key).map(|row| row.kind) {
            None => Ok(Vec::new()),
            Some(Kind::SortedSet) => self.sorted(key)?.rated(self, 0, u64::MAX),
            Some(Kind::Set) => {
                let members = self.open(key, Kind::Set)?.named(self, First, 0, u64::MAX)?;
                Ok(members.into_iter().map(|(member, _)| (member, 1.0)).collect())
            }
            Some(_) => Err(WRONG_TYPE),
        }
    }
}

/// ZUNION, ZINTER, ZDIFF: see [`Several::read`].
pub(super) fn combine(on: &mut Call) -> CommandResult {
    let several = Several::read(on, &on.args[1..])?;
    let scores = several.scores;
    Ok(members(several.combine(on.name), scores))
}

/// ZUNIONSTORE, ZINTERSTORE, ZDIFFSTORE: target, and the same
pub(super) fn combine_store(on: &mut Call) -> CommandResult {
    let found = Several::read(on, &on.args[2..])?.combine(on.name);
    store(on, &on.args[1], found)
}

pub(super) fn zintercard(on: &mut Call) -> CommandResult {
    let several = Several::read(on, &on.args[1..])?;
    let most = if several.most == 0 { usize::MAX } else { several.most };
    Ok(count(several.combine(on.name).len().min(most)))
}
