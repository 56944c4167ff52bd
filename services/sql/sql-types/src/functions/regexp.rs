//! Regular expressions. The `regex` crate matches most of them in linear time. It lacks look-around
//! and back-references, which MySQL's ICU has, so those are refused.

use super::call::{Binding, Call, boolean, nullable_integer};
use super::output::Output;
use super::regexp_pattern::Pattern;
use super::regexp_syntax::Flags;
use super::{Definition, Memory, define};
use crate::work::spend;
use crate::{Charset, Collation, Error, Result, Type, Value};
use std::borrow::Cow;
use std::sync::{Arc, PoisonError};

pub(super) const FUNCTIONS: &[Definition] = &[
    define(
        "regexp,rlike,regexp_like",
        (2, 3),
        |b| bind(b).and(boolean(b)),
        |c| {
            let text = characters(c, 0);
            Ok(compile(c, 2)?.for_text(&text)?.is_match(&text)?.into())
        },
    ),
    define("regexp_instr", (2, 6), |b| bind(b).and(nullable_integer(b)), position),
    define(
        "regexp_substr",
        (2, 5),
        |b| bind(b).and(b.string(..2, b.characters(0))),
        |c| {
            let (text, pattern) = (characters(c, 0), compile(c, 4)?);
            let found =
                pattern.for_text(&text)?.find(&text, start(c, &text, 2)?, occurrence(c)?)?;
            found.map_or(Ok(Value::Null), |groups| {
                c.string(bytes(c, &text[groups[0].clone()]).into_owned())
            })
        },
    ),
    define("regexp_replace", (3, 6), |b| bind(b).and(b.string(..2, u32::MAX.into())), replace),
];

fn bind(b: &mut Binding) -> Result<Type> {
    let (text, pattern) = (b.ty(0), b.ty(1));
    if text.is_string() && pattern.is_string() && text.is_text() != pattern.is_text() {
        let (first, second, name) = (text.collation.name(), pattern.collation.name(), b.site.name);
        let message = format!(
            "Character set '{first}' cannot be used in conjunction with '{second}' \
             in call to {name}."
        );
        return Err(Error::new(3995, message));
    }
    b.string(..2, 0)
}

/// An argument as text. As in MySQL, each byte of a binary string is a character of latin1.
fn characters(c: &Call, at: usize) -> String {
    match c.site.collation {
        Collation::Binary => {
            let decoded = Charset::Latin1.decode(&c.bytes(at)).into_owned();
            String::from_utf8(decoded).expect("latin1 decodes to UTF-8")
        }
        _ => c.text(at),
    }
}

/// The reverse of [`characters`], for a result.
fn bytes<'a>(c: &Call, text: &'a str) -> Cow<'a, [u8]> {
    match c.site.collation {
        Collation::Binary => Charset::Latin1.encode(text.as_bytes()),
        _ => text.as_bytes().into(),
    }
}

fn compile(c: &Call, flags_at: usize) -> Result<Arc<Pattern>> {
    let (pattern, flags) = (characters(c, 1), c.arguments.get(flags_at).map(|f| f.to_text(c.cx)));
    let key = (pattern, flags);
    let (pattern, flags) = &key;
    let memory = || c.site.memory.lock().unwrap_or_else(PoisonError::into_inner);
    if let Memory::Pattern(known, compiled) = &*memory()
        && *known == key
    {
        return Ok(compiled.clone());
    }
    if pattern.is_empty() {
        return Err(Error::new(3685, "Illegal argument to a regular expression."));
    }
    let letters = flags.as_deref().unwrap_or_default();
    let ignores_case = c.site.collation.name().ends_with("_ci");
    let mut flags = Flags { ignores_case, ..Flags::default() };
    for letter in letters.chars() {
        match letter {
            'c' | 'i' => flags.ignores_case = letter == 'i',
            'm' => flags.multi_line = true,
            'n' => flags.dot_matches_all = true,
            'u' => flags.unix_lines = true,
            _ => return Err(Error::wrong_arguments(c.site.name)),
        }
    }
    let compiled = Arc::new(Pattern::new(pattern.clone(), flags)?);
    *memory() = Memory::Pattern(key, compiled.clone());
    Ok(compiled)
}

fn out_of_bounds() -> Error {
    Error::new(3686, "Index out of bounds in regular expression search.")
}

/// The offset at which the search begins.
fn start(c: &Call, text: &str, at: usize) -> Result<usize> {
    let position = c.integer_or(at, 1)?;
    if !(1..=text.chars().count() as i64 + 1).contains(&position) {
        return Err(out_of_bounds());
    }
    Ok(Collation::DEFAULT.offset(text.as_bytes(), position as usize - 1))
}

fn occurrence(c: &Call) -> Result<usize> {
    Ok(c.integer_or(3, 1)?.max(1) as usize - 1)
}

fn position(c: &Call) -> Result<Value> {
    let (text, pattern) = (characters(c, 0), compile(c, 5)?);
    let (start, wants_end @ (0 | 1)) = (start(c, &text, 2)?, c.integer_or(4, 0)?) else {
        return Err(Error::wrong_arguments("regexp_instr: return_option must be 1 or 0."));
    };
    let found = pattern.for_text(&text)?.find(&text[start..], 0, occurrence(c)?)?;
    let offset =
        found.map(|groups| start + if wants_end == 1 { groups[0].end } else { groups[0].start });
    Ok(Value::Int(offset.map_or(0, |offset| text[..offset].chars().count() as i64 + 1)))
}

fn replace(c: &Call) -> Result<Value> {
    let (text, pattern, replacement) = (characters(c, 0), compile(c, 5)?, characters(c, 2));
    let start = start(c, &text, 3)?;
    let (skipped, taken) = match c.integer_or(4, 0)? {
        _ if text.is_empty() => (0, 0),
        0 => (0, usize::MAX),
        nth => (nth.max(1) as usize - 1, 1),
    };
    let matches = pattern.for_text(&text)?.matches(&text, start);
    c.growing(|out| {
        let mut done = 0;
        for (number, groups) in matches.take(skipped.saturating_add(taken)).enumerate() {
            let groups = groups?;
            if number < skipped {
                continue;
            }
            out.push(&bytes(c, &text[done..groups[0].start]))?;
            done = groups[0].end;
            let groups: Vec<&str> = groups.into_iter().map(|range| &text[range]).collect();
            expand(c, &replacement, &groups, out)?;
        }
        out.push(&bytes(c, &text[done..]))
    })
}

/// Appends a replacement, in which `$1` is a group.
fn expand(c: &Call, replacement: &str, groups: &[&str], out: &mut Output) -> Result<()> {
    let digit = |character: &char| character.to_digit(10).map(|digit| digit as usize);
    let (mut characters, mut buffer) = (replacement.chars().peekable(), [0; 4]);
    while let Some(character) = characters.next() {
        let part = match character {
            '\\' => unescape(&mut characters).map_or("", |it| it.encode_utf8(&mut buffer)),
            '$' => {
                let invalid = || Error::new(3887, "A capture group has an invalid name.");
                let mut number = characters.next().as_ref().and_then(digit).ok_or_else(invalid)?;
                // Further digits belong to the number as long as there is such a group.
                while let Some(last) = characters.peek().and_then(digit)
                    && number * 10 + last < groups.len()
                {
                    spend(5)?;
                    number = number * 10 + last;
                    characters.next();
                }
                groups.get(number).ok_or_else(out_of_bounds)?
            }
            _ => &*character.encode_utf8(&mut buffer),
        };
        out.push(&bytes(c, part))?;
    }
    Ok(())
}

/// Reads what follows a backslash in a replacement: `u0041`, `U00000041` or any one character.
fn unescape(characters: &mut (impl Iterator<Item = char> + Clone)) -> Option<char> {
    let (first, mut ahead) = (characters.next()?, characters.clone());
    let code = match first {
        'u' => hexadecimal(&mut ahead, 4),
        'U' => hexadecimal(&mut ahead, 8),
        _ => None,
    };
    let character = code.and_then(|code| {
        char::from_u32(code).or_else(|| {
            // Two escapes may be the surrogates of one character.
            let low =
                ahead.by_ref().take(2).eq(['\\', 'u']).then(|| hexadecimal(&mut ahead, 4))??;
            char::decode_utf16([code.try_into().ok()?, low as u16]).next()?.ok()
        })
    });
    if character.is_some() {
        *characters = ahead;
    }
    character.or(Some(first))
}

fn hexadecimal(characters: &mut impl Iterator<Item = char>, digits: usize) -> Option<u32> {
    (0..digits).try_fold(0, |code, _| Some(code << 4 | characters.next()?.to_digit(16)?))
}
