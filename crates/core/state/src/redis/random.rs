//! Picks random elements for `HRANDFIELD`, `SRANDMEMBER`, `ZRANDMEMBER` and `SPOP`, by drawing positions.

use super::args::{is, signed_count};
use super::collection::Side::First;
use super::errors::SYNTAX;
use super::{Call, CommandResult};
use crate::executor::CommandError;
use crate::executor::collection::Collection;
use crate::executor::page::Entry;
use crate::keyspace::Answer;
use base::{Random, Refusal};
use std::collections::BTreeSet;

/// Elements that one command may draw.
const DRAWN_MAX: u64 = 1 << 20;

/// `key [count [word]]`: how many, and whether with what belongs to them.
pub(super) fn asked(on: &Call, word: &str) -> Result<Option<(i64, bool)>, CommandError> {
    let Some(count) = on.args.get(2) else { return Ok(None) };
    let count = signed_count(count)?;
    let with = match &on.args[3..] {
        [] => false,
        [option] if is(option, word) => true,
        _ => return Err(SYNTAX),
    };
    if with && count.unsigned_abs() > i64::MAX as u64 / 2 {
        return Err("ERR value is out of range".into());
    }
    Ok(Some((count, with)))
}

/// Places of `count` of `length` elements, each once; of as many as `-count`, if that is negative,
/// in which one may come again.
pub(super) fn draw(on: &mut Call, length: u64, count: i64) -> Result<Vec<u64>, CommandError> {
    let mut random = Random::new(on.executor.lot());
    let many = count.unsigned_abs();
    if length == 0 || count >= 0 && many >= length {
        return Ok((0..length).collect());
    }
    if many > DRAWN_MAX {
        return Err(Refusal::TooCostly { seen: many, allowed: DRAWN_MAX }.into());
    }
    if count < 0 {
        return Ok((0..many).map(|_| random.below(length)).collect());
    }
    // Floyd's way: each of the last `many` numbers stands for itself or for one before it.
    let (mut drawn, mut order) = (BTreeSet::new(), Vec::new());
    for last in length - many..length {
        let at = random.below(last + 1);
        let at = if drawn.insert(at) { at } else { last };
        drawn.insert(at);
        order.push(at);
    }
    Ok(order)
}

/// Answers one element, or a list of those that were asked for, perhaps with what belongs to them.
pub(super) fn elements(
    on: &mut Call,
    of: &mut Collection,
    asked: Option<(i64, bool)>,
    value: impl Fn(Entry) -> Answer,
) -> CommandResult {
    let name = |entry: &Entry| Answer::Bytes(entry.0.clone());
    let Some((count, with)) = asked else {
        let drawn = draw(on, of.len(), -1)?;
        return match drawn.first() {
            Some(at) => Ok(name(&of.named(on, First, *at, 1)?[0])),
            None => Ok(Answer::Nil),
        };
    };
    let mut answers = Vec::new();
    if count >= 0 && count as u64 >= of.len() {
        for entry in of.named(on, First, 0, u64::MAX)? {
            answers.push(name(&entry));
            if with {
                answers.push(value(entry));
            }
        }
    } else {
        let places = draw(on, of.len(), count)?;
        of.prefetch_places(on, &places)?;
        for at in places {
            let entry = of.named(on, First, at, 1)?.swap_remove(0);
            answers.push(name(&entry));
            if with {
                answers.push(value(entry));
            }
        }
    }
    Ok(if with { Answer::Pairs(answers) } else { Answer::List(answers) })
}
