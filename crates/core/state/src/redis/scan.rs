//! HSCAN, SSCAN and ZSCAN: `key cursor [MATCH glob] [COUNT count]`; HSCAN also takes NOVALUES.
//!
//! A cursor is a place in the order of the elements' hashes, as SCAN's is one in that of the keys': it
//! means the same on every node, and an element that stays is never missed. Small values come whole.

use super::args::{integer, is};
use super::collection::{Side, score_of};
use super::errors::SYNTAX;
use super::{Call, CommandResult, number};
use crate::keyspace::row::Kind;
use crate::keyspace::{Answer, glob};
use base::Bytes;

/// The elements of one page of any type.
pub(super) fn scan(on: &mut Call, kind: Kind) -> CommandResult {
    let cursor = match &on.args[2][..] {
        b"" => Some(0), // As C reads it.
        text => std::str::from_utf8(text).ok().and_then(|text| text.parse::<u64>().ok()),
    };
    let cursor = cursor.ok_or("ERR invalid cursor")?;
    let mut of = on.open(&on.args[1], kind)?;
    let page = |next: u64, found| {
        Answer::List(vec![Answer::Bytes(next.to_string().into()), Answer::List(found)])
    };
    if of.is_empty() {
        return Ok(page(0, Vec::new()));
    }
    let (mut matching, mut count, mut with_values) = (None, 10, true);
    let mut rest = on.args[3..].iter();
    while let Some(option) = rest.next() {
        if is(option, "novalues") {
            if kind != Kind::Hash {
                return Err("ERR NOVALUES option can only be used in HSCAN".into());
            }
            with_values = false;
            continue;
        }
        let value = rest.next().ok_or(SYNTAX)?;
        if is(option, "match") {
            matching = Some(value);
        } else if is(option, "count") {
            count = integer(value)?;
            if count < 1 {
                return Err(SYNTAX);
            }
        } else {
            return Err(SYNTAX);
        }
    }
    // A large sorted set is walked by its members.
    let second = kind == Kind::SortedSet && !of.is_small();
    let side = if second { Side::Second } else { Side::First };
    let (next, mut entries) = of.walk(on, side, cursor, count as u64)?;
    if of.trailer.is_some() {
        entries = on.hash(&on.args[1])?.without_expired(on, entries)?;
    }
    let mut found = Vec::new();
    for (name, value) in entries {
        let value = match kind {
            Kind::SortedSet => Some(Bytes::from(number::text(score_of(&value)))),
            Kind::Hash if with_values => Some(value),
            _ => None,
        };
        if matching.is_none_or(|pattern| glob::matches(pattern, &name)) {
            found.push(Answer::Bytes(name));
            found.extend(value.map(Answer::Bytes));
        }
    }
    Ok(page(next, found))
}
