//! Bits of strings: bit 0 is the highest of the first byte.
//!
//! BITFIELD sees the same bits as integers of any width at any place.

use super::args::{integer, is};
use super::errors::{SYNTAX, too_large};
use super::{Call, CommandResult, integer as count};
use crate::executor::CommandError;
use crate::keyspace::Answer;
use crate::keyspace::number::parse_integer;
use base::Bytes;
use std::ops::Range;

const OFFSET: CommandError = CommandError::of("ERR bit offset is not an integer or out of range");
/// Bits that Redis' longest string has.
const BITS_MAX: i64 = 1 << 32;

/// The place of a bit; `#3` is the third field of so many bits.
fn offset(arg: &[u8], field_bits: Option<u32>) -> Result<usize, CommandError> {
    let (text, size) = match (arg, field_bits) {
        ([b'#', text @ ..], Some(bits)) => (text, i64::from(bits)),
        _ => (arg, 1),
    };
    match parse_integer(text).and_then(|offset| offset.checked_mul(size)) {
        Some(offset @ 0..BITS_MAX) => Ok(offset as usize),
        _ => Err(OFFSET),
    }
}

/// The value with room for so many bits.
fn with_room(on: &Call, value: &[u8], bits: usize) -> Result<Vec<u8>, CommandError> {
    let (bytes, most) =
        (value.len().max(bits.div_ceil(8)), on.executor.string_bytes_max(on.bucket));
    if bytes > most {
        return Err(too_large("value", bytes as u64, most as u64));
    }
    let mut value = value.to_vec();
    value.resize(bytes, 0);
    Ok(value)
}

fn bit(value: &[u8], at: usize) -> u8 {
    value.get(at / 8).copied().unwrap_or(0) >> (7 - at % 8) & 1
}

pub(super) fn getbit(on: &mut Call) -> CommandResult {
    let at = offset(&on.args[2], None)?;
    Ok(count(bit(&on.string(&on.args[1])?.unwrap_or_default(), at).into()))
}

pub(super) fn setbit(on: &mut Call) -> CommandResult {
    let at = offset(&on.args[2], None)?;
    let new = match &on.args[3][..] {
        b"0" => 0,
        b"1" => 1,
        _ => return Err("ERR bit is not an integer or out of range".into()),
    };
    let before = on.string(&on.args[1])?.unwrap_or_default();
    let mut value = with_room(on, &before, at + 1)?;
    let before = bit(&value, at);
    value[at / 8] = value[at / 8] & !(1 << (7 - at % 8)) | new << (7 - at % 8);
    on.keep_string(&on.args[1], value);
    Ok(count(before.into()))
}

/// The bits that `start`, `end` and BIT or BYTE name.
fn span(value: &[u8], start: i64, end: Option<i64>, in_bits: bool) -> Range<usize> {
    let (size, length) =
        if in_bits { (1, value.len() as i64 * 8) } else { (8, value.len() as i64) };
    let from_end = |at: i64| if at < 0 { at.saturating_add(length).max(0) } else { at };
    let (start, end) = (from_end(start), end.map_or(length - 1, from_end).min(length - 1));
    if start > end { 0..0 } else { start as usize * size..(end as usize + 1) * size }
}

/// Whether places are bits: BIT, BYTE or nothing.
fn in_bits(unit: Option<&Bytes>) -> Result<bool, CommandError> {
    match unit {
        None => Ok(false),
        Some(word) if is(word, "bit") => Ok(true),
        Some(word) if is(word, "byte") => Ok(false),
        Some(_) => Err(SYNTAX),
    }
}

/// BITCOUNT key [start end [BYTE|BIT]]
pub(super) fn bitcount(on: &mut Call) -> CommandResult {
    let Some(value) = on.string(&on.args[1])? else { return Ok(Answer::Integer(0)) };
    let span = match &on.args[2..] {
        [] => 0..value.len() * 8,
        [start, end, unit @ ..] if unit.len() < 2 => {
            let (start, end) = (integer(start)?, integer(end)?);
            if start < 0 && end < 0 && start > end {
                return Ok(Answer::Integer(0));
            }
            span(&value, start, Some(end), in_bits(unit.first())?)
        }
        _ => return Err(SYNTAX),
    };
    // Whole bytes at once, the ends bit by bit.
    let whole = span.start.div_ceil(8)..(span.end / 8).max(span.start.div_ceil(8));
    if whole.is_empty() {
        return Ok(count(span.filter(|at| bit(&value, *at) == 1).count()));
    }
    let ends = (span.start..whole.start * 8).chain(whole.end * 8..span.end);
    let ends = ends.filter(|at| bit(&value, *at) == 1).count();
    let inside: u32 = value[whole].iter().map(|byte| byte.count_ones()).sum();
    Ok(count(ends + inside as usize))
}

/// BITPOS key bit [start [end [BYTE|BIT]]]
pub(super) fn bitpos(on: &mut Call) -> CommandResult {
    let wanted = match integer(&on.args[2])? {
        wanted @ (0 | 1) => wanted as u8,
        _ => return Err("ERR The bit argument must be 1 or 0.".into()),
    };
    let Some(value) = on.string(&on.args[1])? else {
        return Ok(Answer::Integer(if wanted == 1 { -1 } else { 0 }));
    };
    let (span, open) = match &on.args[3..] {
        [] => (0..value.len() * 8, true),
        [start] => (span(&value, integer(start)?, None, false), true),
        [start, end, unit @ ..] if unit.len() < 2 => {
            let start = integer(start)?;
            let in_bits = in_bits(unit.first())?;
            (span(&value, start, Some(integer(end)?), in_bits), false)
        }
        _ => return Err(SYNTAX),
    };
    if span.is_empty() {
        return Ok(Answer::Integer(-1));
    }
    let (end, none) = (span.end, if wanted == 1 { 0 } else { 0xff });
    let mut at = span.start;
    while at < end {
        if at % 8 == 0 && value[at / 8] == none {
            at += 8;
        } else if bit(&value, at) == wanted {
            return Ok(count(at));
        } else {
            at += 1;
        }
    }
    // Behind a value there are zeros, if the range has no end.
    Ok(if wanted == 0 && open { count(end) } else { Answer::Integer(-1) })
}

/// BITOP AND|OR|XOR|NOT target key [key ...]
pub(super) fn bitop(on: &mut Call) -> CommandResult {
    let combine: fn(u8, u8) -> u8 = match &on.args[1].to_ascii_lowercase()[..] {
        b"and" => |a, b| a & b,
        b"or" => |a, b| a | b,
        b"xor" => |a, b| a ^ b,
        b"diff" | b"diff1" | b"andor" if on.args.len() < 5 => {
            let name = String::from_utf8_lossy(&on.args[1]).to_ascii_uppercase();
            return Err(
                format!("ERR BITOP {name} must be called with at least two source keys.").into()
            );
        }
        b"diff" | b"diff1" | b"andor" | b"one" => return bitop_of_redis_8(on),
        b"not" if on.args.len() != 4 => {
            return Err("ERR BITOP NOT must be called with a single source key.".into());
        }
        b"not" => |a, _| !a,
        _ => return Err(SYNTAX),
    };
    let mut values = Vec::new();
    for key in &on.args[3..] {
        values.push(on.string(key)?.unwrap_or_default());
    }
    let length = values.iter().map(Bytes::len).max().unwrap_or(0);
    let mut result = with_room(on, &values[0], length * 8)?;
    if is(&on.args[1], "not") {
        result.iter_mut().for_each(|byte| *byte = combine(*byte, *byte));
    }
    for value in &values[1..] {
        for (at, byte) in result.iter_mut().enumerate() {
            *byte = combine(*byte, value.get(at).copied().unwrap_or(0));
        }
    }
    on.remove_key(&on.args[2]);
    if length > 0 {
        on.keep_string(&on.args[2], result);
    }
    Ok(count(length))
}

/// BITOP DIFF|DIFF1|ANDOR|ONE target key [key ...]. The first three compare the first value with
/// the union of the others.
fn bitop_of_redis_8(on: &mut Call) -> CommandResult {
    let values = on.args[3..].iter().map(|key| Ok(on.string(key)?.unwrap_or_default()));
    let values = values.collect::<Result<Vec<Bytes>, CommandError>>()?;
    let length = values.iter().map(Bytes::len).max().unwrap_or(0);
    // Bits that are set in any of the others, and in more than one of them.
    let (mut any, mut several) = (vec![0; length], vec![0; length]);
    for value in &values[1..] {
        for (at, byte) in value.iter().enumerate() {
            several[at] |= any[at] & byte;
            any[at] |= byte;
        }
    }
    let combine: fn(u8, u8, u8) -> u8 = match &on.args[1].to_ascii_lowercase()[..] {
        b"diff" => |first, any, _| first & !any,
        b"diff1" => |first, any, _| !first & any,
        b"andor" => |first, any, _| first & any,
        _ => |first, any, several| (first ^ any) & !several,
    };
    let byte = |at: usize| combine(values[0].get(at).copied().unwrap_or(0), any[at], several[at]);
    on.remove_key(&on.args[2]);
    if length > 0 {
        on.keep_string(&on.args[2], (0..length).map(byte).collect::<Vec<u8>>());
    }
    Ok(count(length))
}

/// What happens to a number that its field can't hold.
#[derive(Clone, Copy)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

/// An integer within a string.
#[derive(Clone, Copy)]
struct Field {
    signed: bool,
    bits: u32,
    at: usize,
}

impl Field {
    fn of(kind: &[u8], at: &[u8]) -> Result<Field, CommandError> {
        let signed = match kind.first() {
            Some(b'i' | b'I') => Some(true),
            Some(b'u' | b'U') => Some(false),
            _ => None,
        };
        let bits = kind.get(1..).and_then(parse_integer);
        match (signed, bits) {
            (Some(signed), Some(bits @ 1..=64)) if signed || bits < 64 => {
                let bits = bits as u32;
                Ok(Field { signed, bits, at: offset(at, Some(bits))? })
            }
            _ => Err("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not \
                      supported but i64 is."
                .into()),
        }
    }

    fn end(&self) -> usize {
        self.at + self.bits as usize
    }

    fn get(&self, value: &[u8]) -> i64 {
        let bits = (self.at..self.end()).fold(0u64, |all, at| all << 1 | u64::from(bit(value, at)));
        let unused = 64 - self.bits;
        if self.signed { (bits << unused) as i64 >> unused } else { bits as i64 }
    }

    fn set(&self, value: &mut [u8], number: i64) {
        for (from_end, at) in (self.at..self.end()).rev().enumerate() {
            let (byte, place) = (&mut value[at / 8], 7 - at % 8);
            *byte = *byte & !(1 << place) | ((number >> from_end & 1) as u8) << place;
        }
    }

    /// A number that is to be saturated, as Redis takes it: so far below the least that the distance
    /// from the most overflows, it counts as above that.
    fn in_c(&self, number: i64) -> i64 {
        let most = i64::MAX >> (64 - self.bits);
        if self.bits < 64 && most.checked_sub(number).is_none() { i64::MAX } else { number }
    }

    /// The number as the field can hold it.
    fn fit(&self, number: i128, overflow: Overflow) -> Option<i64> {
        let (least, most) = match self.signed {
            true => (-(1i128 << (self.bits - 1)), (1i128 << (self.bits - 1)) - 1),
            false => (0, (1i128 << self.bits) - 1),
        };
        match overflow {
            _ if (least..=most).contains(&number) => Some(number as i64),
            Overflow::Saturate => Some(number.clamp(least, most) as i64),
            Overflow::Fail => None,
            Overflow::Wrap => {
                let unused = 64 - self.bits;
                let bits = (number as u64) << unused;
                Some(if self.signed { bits as i64 >> unused } else { (bits >> unused) as i64 })
            }
        }
    }
}

/// A step of BITFIELD.
enum Step {
    Get(Field),
    Set(Field, i64, Overflow),
    Add(Field, i64, Overflow),
}

/// BITFIELD and BITFIELD_RO: key [GET type at] [OVERFLOW WRAP|SAT|FAIL] [SET type at value]
/// [INCRBY type at by] ...
pub(super) fn bitfield(on: &mut Call) -> CommandResult {
    let (mut steps, mut overflow, mut end) = (Vec::new(), Overflow::Wrap, None);
    let mut rest = &on.args[2..];
    while !rest.is_empty() {
        rest = match rest {
            [word, kind, at, behind @ ..] if is(word, "get") => {
                steps.push(Step::Get(Field::of(kind, at)?));
                behind
            }
            [word, kind, at, value, behind @ ..] if is(word, "set") || is(word, "incrby") => {
                let field = Field::of(kind, at)?;
                end = end.max(Some(field.end()));
                let value = integer(value)?;
                steps.push(match is(word, "set") {
                    true => Step::Set(field, value, overflow),
                    false => Step::Add(field, value, overflow),
                });
                behind
            }
            [word, how, behind @ ..] if is(word, "overflow") => {
                overflow = match &how.to_ascii_lowercase()[..] {
                    b"wrap" => Overflow::Wrap,
                    b"sat" => Overflow::Saturate,
                    b"fail" => Overflow::Fail,
                    _ => return Err("ERR Invalid OVERFLOW type specified".into()),
                };
                behind
            }
            _ => return Err(SYNTAX),
        };
    }
    if end.is_some() && on.name == "bitfield_ro" {
        return Err("ERR BITFIELD_RO only supports the GET subcommand".into());
    }
    let before = on.string(&on.args[1])?.unwrap_or_default();
    let mut value = with_room(on, &before, end.unwrap_or(0))?;
    let mut answers = Vec::new();
    for step in steps {
        answers.push(match step {
            Step::Get(field) => Answer::Integer(field.get(&value)),
            Step::Set(field, number, overflow) => {
                let number = match (field.signed, overflow) {
                    (true, Overflow::Saturate) => field.in_c(number).into(),
                    (true, _) => number.into(),
                    (false, _) => (number as u64).into(),
                };
                let old = field.get(&value);
                match field.fit(number, overflow) {
                    Some(number) => {
                        field.set(&mut value, number);
                        Answer::Integer(old)
                    }
                    None => Answer::Nil,
                }
            }
            Step::Add(field, by, overflow) => {
                match field.fit(i128::from(field.get(&value)) + i128::from(by), overflow) {
                    Some(number) => {
                        field.set(&mut value, number);
                        Answer::Integer(number)
                    }
                    None => Answer::Nil,
                }
            }
        });
    }
    if end.is_some() {
        on.keep_string(&on.args[1], value);
    }
    Ok(Answer::List(answers))
}
