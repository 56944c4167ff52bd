//! Merges the concurrent writes of a key into the value that clients see.
//!
//! Each write is one of four kinds of part. The newest write decides the key's type, and parts of other
//! types are ignored.

use algorithms::versions::{Dot, Versions};
use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use base::time::MILLISECOND;
use std::collections::{BTreeMap, BTreeSet};

/// One value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// All of it, and when it ends, in milliseconds since the Unix epoch.
    Whole(Bytes, Option<u64>),
    /// What one node has added.
    Count(i64),
    /// A member of a set.
    Member(Bytes),
    /// A field of a hash.
    Field(Bytes, Bytes),
}

impl Part {
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        match self {
            Part::Whole(value, None) => {
                out.u8(0);
                out.raw(value);
            }
            Part::Whole(value, Some(until_ms)) => {
                out.u8(1);
                out.u64(*until_ms);
                out.raw(value);
            }
            Part::Count(count) => {
                out.u8(2);
                out.zigzag(*count);
            }
            Part::Member(member) => {
                out.u8(3);
                out.raw(member);
            }
            Part::Field(field, value) => {
                out.u8(4);
                out.blob(field);
                out.raw(value);
            }
        }
        out.finish()
    }

    pub fn decode(bytes: Bytes) -> Result<Part, DecodeError> {
        let mut r = Reader::new(bytes);
        Ok(match r.u8()? {
            0 => Part::Whole(r.rest(), None),
            1 => {
                let until_ms = r.u64()?;
                Part::Whole(r.rest(), Some(until_ms))
            }
            2 => Part::Count(r.zigzag()?),
            3 => Part::Member(r.rest()),
            4 => {
                let field = r.blob()?;
                Part::Field(field, r.rest())
            }
            seen => return Err(DecodeError::unknown("part of a value", seen)),
        })
    }

    /// Whether a new part leaves this one alone: of one type, and another name.
    pub fn stands_beside(&self, new: &Part) -> bool {
        match (self, new) {
            (Part::Member(name), Part::Member(other))
            | (Part::Field(name, _), Part::Field(other, _)) => name != other,
            _ => false,
        }
    }
}

/// What a key holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holds {
    /// Nothing.
    Nothing,
    /// Values that have not seen each other, oldest first, each with its end.
    Texts(Vec<(Bytes, Option<u64>)>),
    /// A number that several nodes add to, and its end.
    Number(i64, Option<u64>),
    /// A set.
    Set(BTreeSet<Bytes>),
    /// A hash.
    Hash(BTreeMap<Bytes, Bytes>),
}

impl Holds {
    /// What these versions mean at a time.
    pub fn of(versions: &Versions, now_ms: u64) -> Holds {
        let parts = parts(versions, now_ms);
        let Some((_, newest)) = parts.last() else { return Holds::Nothing };
        match newest {
            Part::Member(_) => Holds::Set(members(parts)),
            Part::Field(..) => Holds::Hash(fields(parts)),
            Part::Whole(..) | Part::Count(_) => texts(parts),
        }
    }

    /// The type's name, as Redis has it.
    pub fn name(&self) -> &'static str {
        match self {
            Holds::Nothing => "none",
            Holds::Texts(_) | Holds::Number(..) => "string",
            Holds::Set(_) => "set",
            Holds::Hash(_) => "hash",
        }
    }
}

/// When nothing is left of a key, in milliseconds since the Unix epoch, if nobody writes it: 0 if that is so
/// now, `None` if it never is.
pub(super) fn ends_ms(versions: &Versions) -> Option<u64> {
    let mut ends = with_ends(versions).into_iter().map(|(.., end)| end);
    ends.try_fold(0, |last: u64, end| Some(last.max(end?)))
}

/// All parts, oldest first, and when each ends. What was added to a string before its end ends with it.
fn with_ends(versions: &Versions) -> Vec<(Dot, Option<Part>, Option<u64>)> {
    let parts = versions.values().map(|(dot, value)| (dot, Part::decode(value.clone()).ok()));
    let parts: Vec<(Dot, Option<Part>)> = parts.collect();
    let newest = parts.iter().rev().find_map(|(_, part)| match part {
        Some(Part::Whole(_, end)) => Some(*end),
        _ => None,
    });
    let with_end = |(dot, part): (Dot, Option<Part>)| {
        let end = match part {
            Some(Part::Whole(_, end)) => end,
            Some(Part::Count(_)) => newest.flatten().filter(|end| dot.at / MILLISECOND < *end),
            _ => None,
        };
        (dot, part, end)
    };
    parts.into_iter().map(with_end).collect()
}

/// The writes that count no more.
pub(super) fn ended(versions: &Versions, now_ms: u64) -> BTreeSet<Dot> {
    let over =
        with_ends(versions).into_iter().filter(|(.., end)| end.is_some_and(|it| it <= now_ms));
    over.map(|(dot, ..)| dot).collect()
}

/// The parts that count, oldest first.
pub(super) fn parts(versions: &Versions, now_ms: u64) -> Vec<(Dot, Part)> {
    let live = with_ends(versions).into_iter().filter(|(.., end)| end.is_none_or(|it| it > now_ms));
    live.filter_map(|(dot, part, _)| Some((dot, part?))).collect()
}

fn members(parts: Vec<(Dot, Part)>) -> BTreeSet<Bytes> {
    let member = |part| if let Part::Member(member) = part { Some(member) } else { None };
    parts.into_iter().filter_map(|(_, part)| member(part)).collect()
}

/// Of a field that several have written the newest value counts.
fn fields(parts: Vec<(Dot, Part)>) -> BTreeMap<Bytes, Bytes> {
    let field = |part| match part {
        Part::Field(field, value) => Some((field, value)),
        _ => None,
    };
    parts.into_iter().filter_map(|(_, part)| field(part)).collect()
}

fn texts(parts: Vec<(Dot, Part)>) -> Holds {
    let counts = parts.iter().filter_map(|(_, part)| match part {
        Part::Count(count) => Some(*count),
        _ => None,
    });
    let counts: Vec<i64> = counts.collect();
    let whole = parts.iter().filter_map(|(_, part)| match part {
        Part::Whole(value, end) => Some((value.clone(), *end)),
        _ => None,
    });
    let whole: Vec<(Bytes, Option<u64>)> = whole.collect();
    if counts.is_empty() {
        return Holds::Texts(whole);
    }
    // A text that is no number says nothing of the sum: whoever added had not seen it.
    let base = whole.last().and_then(|(value, _)| crate::keyspace::number::parse_integer(value));
    let sum = counts.into_iter().fold(base.unwrap_or(0), i64::saturating_add);
    Holds::Number(sum, whole.last().and_then(|(_, end)| *end))
}
