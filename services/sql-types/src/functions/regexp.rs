//! Regular expressions. Matching takes linear time, so look-around and back-references, which
//! MySQL's ICU has, are refused.

use super::call::{Binding, Call, boolean, nullable_integer};
use super::{Definition, Memory, define};
use crate::{Collation, Error, Result, Type, Value};
use regex::{Captures, Regex, RegexBuilder};
use std::sync::{Arc, PoisonError};

pub(super) const FUNCTIONS: &[Definition] = &[
    define(
        "regexp,rlike,regexp_like",
        (2, 3),
        |b| bind(b).and(boolean(b)),
        |c| Ok(compile(c, 2)?.is_match(&c.text(0)).into()),
    ),
    define("regexp_instr", (2, 6), |b| bind(b).and(nullable_integer(b)), position),
    define(
        "regexp_substr",
        (2, 5),
        |b| bind(b).and(b.string(..2, b.characters(0))),
        |c| {
            let (text, regex) = (c.text(0), compile(c, 4)?);
            let found = regex.find_iter(&text[start(c, &text, 2)?..]).nth(occurrence(c)?);
            found.map_or(Ok(Value::Null), |found| c.string(found.as_str().to_owned()))
        },
    ),
    define("regexp_replace", (3, 6), |b| bind(b).and(b.string(..2, u32::MAX.into())), replace),
];

/// The most memory of a compiled pattern.
const PATTERN_BYTES_MAX: usize = 4 << 20;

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

fn compile(c: &Call, flags_at: usize) -> Result<Arc<Regex>> {
    let (pattern, flags) = (c.text(1), c.arguments.get(flags_at).map(|f| f.to_text(c.cx)));
    let key = format!("{flags:?}{pattern}");
    let mut memory = c.site.memory.lock().unwrap_or_else(PoisonError::into_inner);
    if let Memory::Pattern(known, regex) = &*memory
        && *known == key
    {
        return Ok(regex.clone());
    }
    if pattern.is_empty() {
        return Err(Error::new(3685, "Illegal argument to a regular expression."));
    }
    let mut builder = RegexBuilder::new(&translate(&pattern));
    builder
        .size_limit(PATTERN_BYTES_MAX)
        .case_insensitive(c.site.collation.name().ends_with("_ci"));
    for flag in flags.unwrap_or_default().chars() {
        match flag {
            'c' | 'i' => builder.case_insensitive(flag == 'i'),
            'm' => builder.multi_line(true),
            'n' => builder.dot_matches_new_line(true),
            'u' => continue,
            _ => return Err(Error::wrong_arguments(c.site.name)),
        };
    }
    let regex = Arc::new(builder.build().map_err(|error| refusal(&error.to_string()))?);
    *memory = Memory::Pattern(key, regex.clone());
    Ok(regex)
}

/// ICU's POSIX classes cover all of Unicode, and its `\<` and `\>` are plain characters.
fn translate(pattern: &str) -> String {
    let differences = [
        ("[:alpha:]", r"\p{Alphabetic}"),
        ("[:alnum:]", r"\p{Alphabetic}\d"),
        ("[:upper:]", r"\p{Uppercase}"),
        ("[:lower:]", r"\p{Lowercase}"),
        (r"\<", "<"),
        (r"\>", ">"),
    ];
    let part = |part: &str| differences.iter().fold(part.to_owned(), |p, (a, b)| p.replace(a, b));
    pattern.split(r"\\").map(part).collect::<Vec<_>>().join(r"\\")
}

fn refusal(error: &str) -> Error {
    let reason = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
    match reason {
        _ if reason.contains("not supported") => {
            Error::unsupported("look-around and back-references in regular expressions")
        }
        _ if reason.contains("group") => {
            Error::new(3691, "Mismatched parenthesis in regular expression.")
        }
        "unclosed character class" => {
            Error::new(3696, "The regular expression contains an unclosed bracket expression.")
        }
        _ => Error::new(3688, format!("Syntax error in regular expression: {reason}")),
    }
}

/// The offset at which the search begins.
fn start(c: &Call, text: &str, at: usize) -> Result<usize> {
    let position = c.integer_or(at, 1)?;
    if !(1..=text.chars().count() as i64 + 1).contains(&position) {
        return Err(Error::new(3686, "Index out of bounds in regular expression search."));
    }
    Ok(Collation::DEFAULT.offset(text.as_bytes(), position as usize - 1))
}

fn occurrence(c: &Call) -> Result<usize> {
    Ok(c.integer_or(3, 1)?.max(1) as usize - 1)
}

fn position(c: &Call) -> Result<Value> {
    let (text, regex) = (c.text(0), compile(c, 5)?);
    let (start, wants_end @ (0 | 1)) = (start(c, &text, 2)?, c.integer_or(4, 0)?) else {
        return Err(Error::wrong_arguments("regexp_instr: return_option must be 1 or 0."));
    };
    let found = regex.find_iter(&text[start..]).nth(occurrence(c)?);
    let offset =
        found.map(|found| start + if wants_end == 1 { found.end() } else { found.start() });
    Ok(Value::Int(offset.map_or(0, |offset| text[..offset].chars().count() as i64 + 1)))
}

fn replace(c: &Call) -> Result<Value> {
    let (text, regex, replacement) = (c.text(0), compile(c, 5)?, c.text(2));
    let (before, rest) = text.split_at(start(c, &text, 3)?);
    let (skipped, taken) = match c.integer_or(4, 0)? {
        0 => (0, usize::MAX),
        nth => (nth.max(1) as usize - 1, 1),
    };
    let (mut out, mut done, limit) = (before.to_owned(), 0, c.cx.max_allowed_packet);
    for captures in regex.captures_iter(rest).skip(skipped).take(taken) {
        let whole = captures.get_match();
        out += &rest[done..whole.start()];
        expand(&replacement, &captures, limit, &mut out)?;
        done = whole.end();
    }
    out += &rest[done..];
    c.bounded(out.len(), || out.into_bytes())
}

/// Appends a replacement, in which `$1` is a group and a backslash quotes. Stops beyond `limit`.
fn expand(replacement: &str, captures: &Captures, limit: usize, out: &mut String) -> Result<()> {
    let mut characters = replacement.chars();
    while let Some(character) = characters.next().filter(|_| out.len() <= limit) {
        match character {
            '\\' => out.extend(characters.next()),
            '$' => match characters.next().and_then(|digit| digit.to_digit(10)) {
                Some(group) if (group as usize) < captures.len() => {
                    out.push_str(captures.get(group as usize).map_or("", |found| found.as_str()));
                }
                Some(_) => {
                    return Err(Error::new(
                        3686,
                        "Index out of bounds in regular expression search.",
                    ));
                }
                None => return Err(Error::new(3887, "A capture group has an invalid name.")),
            },
            _ => out.push(character),
        }
    }
    Ok(())
}
