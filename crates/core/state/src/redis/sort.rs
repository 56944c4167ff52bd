//! SORT: the elements of a list, set or sorted set, ordered by themselves or by other keys' values.

use super::args::{integer, is};
use super::collection::Side::First;
use super::errors::{SYNTAX, WRONG_TYPE};
use super::{Call, CommandResult, integer as count, number};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::keyspace::row::Kind;
use base::Bytes;
use std::cmp::Ordering;

/// What an element is ordered by.
enum Weight {
    Number(f64),
    Text(Option<Bytes>),
}

impl Call<'_, '_> {
    /// The value that a pattern names for an element: `#` is itself, `a*` the string at `a` and the
    /// element, `a*->f` a field of the hash there.
    fn by_pattern(
        &mut self,
        pattern: &Bytes,
        element: &Bytes,
    ) -> Result<Option<Bytes>, CommandError> {
        if pattern == "#" {
            return Ok(Some(element.clone()));
        }
        let Some(star) = pattern.iter().position(|byte| *byte == b'*') else { return Ok(None) };
        let behind = pattern.slice(star + 1..);
        let arrow = behind.windows(2).position(|two| two == b"->");
        let arrow = arrow.filter(|at| at + 2 < behind.len());
        let key = [&pattern[..star], element, &behind[..arrow.unwrap_or(behind.len())]].concat();
        let kind = self.executor.find(self.bucket, &key).map(|row| row.kind);
        match (kind, arrow) {
            (Some(Kind::String), None) => self.string(&key),
            (Some(Kind::Hash), Some(at)) => {
                let found = self.field(&key, &behind[at + 2..]);
                // A run that misses a page goes on, so that it asks for those of all hashes.
                if self.executor.lacks_rows() { Ok(None) } else { found }
            }
            _ => Ok(None),
        }
    }
}

/// SORT and SORT_RO: key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA]
/// [STORE target]
pub(super) fn sort(on: &mut Call) -> CommandResult {
    let (mut descending, mut by_text, mut limit, mut by) = (false, false, (0, -1), None);
    let (mut target, mut gets) = (None, Vec::new());
    let mut rest = &on.args[2..];
    while !rest.is_empty() {
        rest = match rest {
            [word, behind @ ..] if is(word, "asc") || is(word, "desc") => {
                descending = is(word, "desc");
                behind
            }
            [word, behind @ ..] if is(word, "alpha") => {
                by_text = true;
                behind
            }
            [word, offset, most, behind @ ..] if is(word, "limit") => {
                limit = (integer(offset)?, integer(most)?);
                behind
            }
            [word, key, behind @ ..] if on.name == "sort" && is(word, "store") => {
                target = Some(key);
                behind
            }
            [word, pattern, behind @ ..] if is(word, "by") => {
                by = Some(pattern);
                behind
            }
            [word, pattern, behind @ ..] if is(word, "get") => {
                gets.push(pattern);
                behind
            }
            _ => return Err(SYNTAX),
        };
    }
    let key = &on.args[1];
    let kind = on.executor.find(on.bucket, key).map(|row| row.kind);
    let mut elements: Vec<Bytes> = match kind {
        None => Vec::new(),
        Some(Kind::List) => {
            let all = on.open(key, Kind::List)?.range(on, First, 0, u64::MAX)?;
            all.into_iter().map(|(_, element)| element).collect()
        }
        Some(kind @ (Kind::Set | Kind::SortedSet)) => {
            let all = on.open(key, kind)?.named(on, First, 0, u64::MAX)?;
            all.into_iter().map(|(element, _)| element).collect()
        }
        Some(_) => return Err(WRONG_TYPE),
    };
    // A pattern without a star is the same for all: their own order stays.
    let mut unsorted = by.is_some_and(|pattern| !pattern.contains(&b'*'));
    if unsorted && kind == Some(Kind::Set) && target.is_some() {
        (unsorted, by_text, by) = (false, true, None);
    }
    if unsorted {
        if descending && kind != Some(Kind::Set) {
            elements.reverse();
        }
    } else {
        elements = in_order(on, elements, by, by_text, descending)?;
    }
    let start = limit.0.clamp(0, elements.len() as i64) as usize;
    let most = if limit.1 < 0 { usize::MAX } else { limit.1 as usize };
    let elements = elements.into_iter().skip(start).take(most);
    let mut found = Vec::new();
    for element in elements {
        if gets.is_empty() {
            found.push(Some(element));
            continue;
        }
        for pattern in &gets {
            found.push(on.by_pattern(pattern, &element)?);
        }
    }
    let Some(target) = target else {
        let answer = |it: Option<Bytes>| it.map_or(Answer::Nil, Answer::Bytes);
        return Ok(Answer::List(found.into_iter().map(answer).collect()));
    };
    on.remove_key(target);
    let (mut list, length) = (on.open(target, Kind::List)?, found.len());
    for (at, element) in found.into_iter().enumerate() {
        list.insert(on, First, at as u64, (Bytes::new(), element.unwrap_or_default()))?;
    }
    on.close(target, list);
    Ok(count(length))
}

fn in_order(
    on: &mut Call,
    elements: Vec<Bytes>,
    by: Option<&Bytes>,
    by_text: bool,
    descending: bool,
) -> Result<Vec<Bytes>, CommandError> {
    let mut weighed = Vec::with_capacity(elements.len());
    for element in elements {
        let value = match by {
            Some(pattern) => on.by_pattern(pattern, &element)?,
            None => Some(element.clone()),
        };
        let weight = match (by_text, value) {
            (true, value) => Weight::Text(value),
            (false, None) => Weight::Number(0.0),
            (false, Some(value)) => Weight::Number(
                number::parse_weight(&value)
                    .ok_or("ERR One or more scores can't be converted into double")?,
            ),
        };
        weighed.push((weight, element));
    }
    weighed.sort_by(|(a, one), (b, other)| {
        crate::progress::note();
        let order = match (a, b) {
            (Weight::Number(a), Weight::Number(b)) => a.total_cmp(b).then_with(|| one.cmp(other)),
            (Weight::Text(a), Weight::Text(b)) => a.cmp(b),
            _ => Ordering::Equal,
        };
        if descending { order.reverse() } else { order }
    });
    Ok(weighed.into_iter().map(|(_, element)| element).collect())
}
