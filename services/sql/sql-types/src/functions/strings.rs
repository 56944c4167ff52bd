//! String functions. Positions count characters from 1, or bytes in binary strings.

use super::call::{Binding, Call, integer};
use super::{Definition, MANY, bit_pattern, define};
use crate::work::{each_piece, spend};
use crate::{Coercibility, Collation, Kind, Result, Type, Value};
use bytes::Bytes;
use memchr::memmem;

pub(super) const FUNCTIONS: &[Definition] = &[
    define("length,octet_length", (1, 1), integer, |c| count(c.encoded(0).len())),
    define("bit_length", (1, 1), integer, |c| count(c.encoded(0).len() * 8)),
    define("char_length,character_length", (1, 1), search_type, |c| {
        count(c.site.collation.count(&c.bytes(0)))
    }),
    define("ascii", (1, 1), integer, |c| count(c.encoded(0).first().map_or(0, |&b| b.into()))),
    define("ord", (1, 1), search_type, |c| {
        let (collation, text) = (c.site.collation, c.bytes(0));
        let first = collation.charset().encode(&text[..collation.offset(&text, 1)]);
        count(first.iter().fold(0, |number, &byte| number << 8 | usize::from(byte)))
    }),
    define("concat", (1, MANY), joined_type, |c| join(c, 0..c.count(), b"")).joining_from(0),
    define("concat_ws", (2, MANY), joined_type, |c| match c[0] {
        Value::Null => Ok(Value::Null),
        _ => join(c, 1..c.count(), &c.bytes(0)),
    })
    .taking_null()
    .joining_from(1),
    define("upper,ucase", (1, 1), same_type, |c| map_case(c, Collation::to_upper)),
    define("lower,lcase", (1, 1), same_type, |c| map_case(c, Collation::to_lower)),
    define("reverse", (1, 1), same_type, |c| {
        let text = c.bytes(0);
        let (mut out, mut end) = (vec![0; text.len()], text.len());
        for character in c.site.collation.characters(&text) {
            spend(5)?;
            out[end - character.len()..end].copy_from_slice(character);
            end -= character.len();
        }
        c.string(out)
    }),
    define("left", (2, 2), |b| part_type(b, 1), |c| c.string(slice(c, 0, c.integer(1)?))),
    define(
        "right",
        (2, 2),
        |b| part_type(b, 1),
        |c| {
            let skipped = length(c) - c.integer(1)?.clamp(0, length(c));
            c.string(slice(c, skipped, i64::MAX))
        },
    ),
    define("substring,substr,mid", (2, 3), |b| part_type(b, 2), substring),
    define("substring_index", (3, 3), same_type, substring_index),
    define("trim", (1, 2), same_type, |c| trim(c, true, true)),
    define("ltrim", (1, 2), same_type, |c| trim(c, true, false)),
    define("rtrim", (1, 2), same_type, |c| trim(c, false, true)),
    define("lpad", (3, 3), padded_type, |c| pad(c, true)),
    define("rpad", (3, 3), padded_type, |c| pad(c, false)),
    define(
        "repeat",
        (2, 2),
        |b| b.string(..1, b.characters(0).saturating_mul(size(b, 1))),
        |c| repeat(c, &c.bytes(0), c.integer(1)?),
    ),
    define("space", (1, 1), |b| b.text(size(b, 0)), |c| repeat(c, b" ", c.integer(0)?)),
    define("replace", (3, 3), |b| b.string(..1, b.characters(0) * b.characters(2).max(1)), replace),
    define("insert", (4, 4), |b| b.string(..1, b.characters(0) + b.characters(3)), insert),
    define(
        "locate,position",
        (2, 3),
        |b| b.collate(1..2).and(integer(b)),
        |c| locate(c, &c.bytes(1), &c.bytes(0), c.integer_or(2, 1)?),
    ),
    define(
        "instr",
        (2, 2),
        |b| b.collate(..1).and(integer(b)),
        |c| locate(c, &c.bytes(0), &c.bytes(1), 1),
    ),
    define("find_in_set", (2, 2), search_type, |c| {
        let (wanted, list) = (c.bytes(0), c.bytes(1));
        // For a SET column, MySQL gives the position in its definition, whatever the collation.
        if let (Value::Enum(mask, _), [_, set]) = (&c[1], &c.site.types[..])
            && set.kind == Kind::Set
        {
            let found =
                set.labels().iter().position(|it| it.as_bytes().eq_ignore_ascii_case(&wanted));
            return count(found.filter(|at| mask >> at & 1 == 1).map_or(0, |at| at + 1));
        }
        for (at, item) in list.split(|&byte| byte == b',').enumerate() {
            if !list.is_empty() && c.site.collation.try_compare(item, &wanted)?.is_eq() {
                return count(at + 1);
            }
        }
        count(0)
    }),
    define("elt", (2, MANY), chosen_type, |c| match usize::try_from(c.integer(0)?) {
        Ok(at @ 1..) if at < c.count() && !c[at].is_null() => c.string(c.bytes(at)),
        _ => Ok(Value::Null),
    })
    .taking_null(),
    define("make_set", (2, MANY), joined_type, |c| {
        let bits = bit_pattern(&c[0], c.cx)?;
        let chosen = (1..c.count().min(65)).filter(|at| bits >> (at - 1) & 1 == 1);
        if c[0].is_null() { Ok(Value::Null) } else { join(c, chosen, b",") }
    })
    .taking_null(),
    define(
        "export_set",
        (3, 5),
        |b| b.string(1..3, 64 * (b.characters(1) + b.characters(2))),
        |c| {
            let bits = bit_pattern(&c[0], c.cx)?;
            let chosen =
                (0..(c.integer_or(4, 64)? as u64).min(64)).map(|at| 2 - (bits >> at & 1) as usize);
            join(c, chosen, &if c.count() > 3 { c.bytes(3) } else { ",".into() })
        },
    ),
    define("char", (1, MANY), |b| b.binary(b.arguments.len() as u64 * 4), characters).taking_null(),
    define(
        "char using utf16",
        (1, MANY),
        |b| Ok(b.text(b.arguments.len() as u64 * 2)?.with_nullable(true)),
        from_utf16,
    )
    .taking_null(),
    define("quote", (1, 1), |b| b.string(.., b.characters(0) * 2 + 4), quote).taking_null(),
    define("soundex", (1, 1), |b| b.string(.., b.characters(0).max(4)), soundex),
    define(
        "weight_string",
        (1, 1),
        |b| b.collate(..).map(|_| Type::string(b.characters(0) * 16, Collation::Binary)),
        |c| c.growing(|out| c.site.types[0].collation.put_weights(&c.bytes(0), |it| out.push(it))),
    ),
    define("charset", (1, 1), name_type, |c| Ok(c.site.types[0].charset().name().into()))
        .taking_null(),
    define("collation", (1, 1), name_type, |c| Ok(c.site.types[0].collation.name().into()))
        .taking_null(),
    define("coercibility", (1, 1), integer, |c| match &c.site.types[0] {
        ty if ty.is_string() || ty.coercibility == Coercibility::Null => {
            count(ty.coercibility as usize)
        }
        _ => count(Coercibility::Numeric as usize),
    })
    .taking_null(),
];

fn same_type(b: &mut Binding) -> Result<Type> {
    b.string(..1, b.characters(0))
}

fn search_type(b: &mut Binding) -> Result<Type> {
    b.collate(..).and(integer(b))
}

fn joined_type(b: &mut Binding) -> Result<Type> {
    let count = b.arguments.len();
    let separators =
        if b.site.name == "concat_ws" { b.characters(0) * (count as u64 - 2) } else { 0 };
    b.string(.., (0..count).map(|at| b.characters(at)).sum::<u64>() + separators)
}

fn chosen_type(b: &mut Binding) -> Result<Type> {
    b.string(1.., (1..b.arguments.len()).map(|at| b.characters(at)).max().unwrap_or(0))
}

fn part_type(b: &mut Binding, length: usize) -> Result<Type> {
    b.string(..1, b.characters(0).min(size(b, length)))
}

fn padded_type(b: &mut Binding) -> Result<Type> {
    b.string(..1, size(b, 1))
}

fn name_type(_: &mut Binding) -> Result<Type> {
    let ty = Type::varchar(64, Collation::Utf8mb3GeneralCi);
    Ok(Type { coercibility: Coercibility::System, ..ty })
}

/// An upper bound for an argument that is a length.
fn size(b: &Binding, at: usize) -> u64 {
    b.constant_integer(at).map_or(u32::MAX.into(), |size| size.max(0) as u64)
}

fn count(number: usize) -> Result<Value> {
    Ok(Value::Int(number as i64))
}

fn length(c: &Call) -> i64 {
    c.site.collation.count(&c.bytes(0)) as i64
}

/// `taken` characters of the first argument after `skipped`.
fn slice(c: &Call, skipped: i64, taken: i64) -> Bytes {
    let text = c.bytes(0);
    let rest = text.slice(c.site.collation.offset(&text, skipped.max(0) as usize)..);
    rest.slice(..c.site.collation.offset(&rest, taken.max(0) as usize))
}

/// Joins those of some arguments that are not NULL.
fn join(c: &Call, which: impl Iterator<Item = usize>, separator: &[u8]) -> Result<Value> {
    let (mut parts, mut length) = (Vec::new(), 0);
    for part in which.filter(|&at| !c[at].is_null()).map(|at| c.bytes(at)) {
        spend(part.len())?;
        length += part.len();
        if length > c.cx.max_allowed_packet {
            return c.too_long();
        }
        parts.push(part);
    }
    concatenate(c, &parts, separator)
}

fn concatenate(c: &Call, parts: &[Bytes], separator: &[u8]) -> Result<Value> {
    let separators = separator.len() * parts.len().saturating_sub(1);
    c.bounded(parts.iter().map(Bytes::len).sum::<usize>() + separators, |out| {
        for (at, part) in parts.iter().enumerate() {
            out.extend_from_slice(if at > 0 { separator } else { b"" });
            out.extend_from_slice(part);
        }
        Ok(())
    })
}

fn map_case(c: &Call, map: fn(Collation, char) -> char) -> Result<Value> {
    let (text, collation) = (c.bytes(0), c.ty.collation);
    if collation == Collation::Binary {
        return c.string(text);
    }
    let mut out = String::with_capacity(text.len());
    each_piece(&text, 20, |piece| {
        out.extend(String::from_utf8_lossy(piece).chars().map(|it| map(collation, it)));
    })?;
    c.string(out)
}

fn substring(c: &Call) -> Result<Value> {
    let skipped = match c.integer(1)? {
        from @ 1.. => from - 1,
        from => length(c) + from,
    };
    c.string(slice(c, skipped, if skipped < 0 { 0 } else { c.integer_or(2, i64::MAX)? }))
}

/// The offsets at which `needle`, which is not empty, occurs without overlap.
fn occurrences(text: &[u8], needle: &[u8]) -> impl Iterator<Item = Result<usize>> {
    memmem::find_iter(text, needle).map(|at| spend(20 + needle.len()).map(|()| at))
}

fn count_occurrences(text: &[u8], needle: &[u8]) -> Result<usize> {
    occurrences(text, needle).try_fold(0, |count, at| at.map(|_| count + 1))
}

fn substring_index(c: &Call) -> Result<Value> {
    let (text, delimiter, wanted) = (c.bytes(0), c.bytes(1), c.integer(2)?);
    if wanted == 0 || delimiter.is_empty() {
        return c.string("");
    }
    // Occurrences may overlap, and only with one byte a character does MySQL count from the end.
    if wanted < 0 && c.ty.charset().max_bytes() == 1 {
        for (number, at) in (wanted..0).rev().zip(memmem::rfind_iter(&text, &delimiter)) {
            spend(20 + delimiter.len())?;
            if number == wanted {
                return c.string(text.slice(at + delimiter.len()..));
            }
        }
        return c.string(text);
    }
    let skipped = match wanted {
        1.. => wanted - 1,
        _ => count_occurrences(&text, &delimiter)? as i64 + wanted,
    };
    for (number, at) in (0..=skipped).zip(occurrences(&text, &delimiter)) {
        match at? {
            _ if number < skipped => {}
            at if wanted > 0 => return c.string(text.slice(..at)),
            at => return c.string(text.slice(at + delimiter.len()..)),
        }
    }
    c.string(text)
}

fn replace(c: &Call) -> Result<Value> {
    let (text, old, new) = (c.bytes(0), c.bytes(1), c.bytes(2));
    let count = if old.is_empty() { 0 } else { count_occurrences(&text, &old)? };
    if count == 0 {
        return c.string(text);
    }
    c.bounded(text.len() - count * old.len() + count * new.len(), |out| {
        let mut done = 0;
        for at in occurrences(&text, &old).take(count) {
            let at = at?;
            out.extend_from_slice(&text[done..at]);
            out.extend_from_slice(&new);
            done = at + old.len();
        }
        out.extend_from_slice(&text[done..]);
        Ok(())
    })
}

fn trim(c: &Call, leading: bool, trailing: bool) -> Result<Value> {
    let (text, unwanted) = (c.bytes(0), if c.count() > 1 { c.bytes(1) } else { " ".into() });
    let mut rest = &text[..];
    while leading && !unwanted.is_empty() && rest.starts_with(&unwanted) {
        spend(5)?;
        rest = &rest[unwanted.len()..];
    }
    while trailing && !unwanted.is_empty() && rest.ends_with(&unwanted) {
        spend(5)?;
        rest = &rest[..rest.len() - unwanted.len()];
    }
    c.string(text.slice_ref(rest))
}

fn pad(c: &Call, left: bool) -> Result<Value> {
    let (text, wanted, filler, length) = (c.bytes(0), c.integer(1)?, c.bytes(2), length(c));
    if wanted <= length {
        return if wanted < 0 { Ok(Value::Null) } else { c.string(slice(c, 0, wanted)) };
    }
    let (missing, each) = ((wanted - length) as usize, c.site.collation.count(&filler));
    if each == 0 {
        return c.string("");
    }
    let rest = c.site.collation.offset(&filler, missing % each);
    let padding = filler.len().saturating_mul(missing / each).saturating_add(rest);
    c.bounded(padding.saturating_add(text.len()), |out| {
        out.extend_from_slice(if left { b"" } else { &text });
        append_repeated(&filler, padding, out)?;
        out.extend_from_slice(if left { &text } else { b"" });
        Ok(())
    })
}

fn repeat(c: &Call, text: &[u8], times: i64) -> Result<Value> {
    let times = if text.is_empty() { 0 } else { times.max(0) as usize };
    let length = text.len().saturating_mul(times);
    c.bounded(length, |out| append_repeated(text, length, out))
}

/// Appends the first `length` bytes of an endless repetition of `text`.
fn append_repeated(text: &[u8], length: usize, out: &mut Vec<u8>) -> Result<()> {
    let start = out.len();
    out.extend_from_slice(&text[..text.len().min(length)]);
    while let missing @ 1.. = start + length - out.len() {
        let doubled = missing.min(out.len() - start);
        spend(doubled)?;
        out.extend_from_within(start..start + doubled);
    }
    Ok(())
}

fn insert(c: &Call) -> Result<Value> {
    let (from, replaced) = (c.integer(1)?, c.integer(2)?);
    // MySQL compares the position with the length in bytes, so it appends to a multibyte text.
    let is_multibyte = || c.site.collation.charset().encode(&c.bytes(0)).len() as i64 >= from;
    let count = length(c);
    if !((1..=count).contains(&from) || from == count + 1 && is_multibyte()) {
        return c.string(c.bytes(0));
    }
    let end = if replaced < 0 { i64::MAX } else { (from - 1).saturating_add(replaced) };
    let parts = [slice(c, 0, from - 1), c.bytes(3), slice(c, end, i64::MAX)];
    concatenate(c, &parts, b"")
}

fn locate(c: &Call, text: &[u8], needle: &[u8], from: i64) -> Result<Value> {
    let collation = c.site.collation;
    if !(1..=collation.count(text) as i64 + 1).contains(&from) {
        return count(0);
    }
    let rest = &text[collation.offset(text, from as usize - 1)..];
    let found = collation.find(rest, needle)?;
    count(found.map_or(0, |at| from as usize + collation.count(&rest[..at])))
}

fn characters(c: &Call) -> Result<Value> {
    let mut out = Vec::new();
    for value in c.arguments.iter().filter(|value| !value.is_null()) {
        let number = bit_pattern(value, c.cx)? as u32;
        out.extend_from_slice(
            &number.to_be_bytes()[(number.leading_zeros() as usize / 8).min(3)..],
        );
    }
    c.string(out)
}

/// Columns cannot have this character set, but Django makes characters with it.
fn from_utf16(c: &Call) -> Result<Value> {
    let mut units = Vec::new();
    for value in c.arguments.iter().filter(|value| !value.is_null()) {
        let number = bit_pattern(value, c.cx)? as u32;
        units.extend(Some((number >> 16) as u16).filter(|high| *high != 0));
        units.push(number as u16);
    }
    Ok(String::from_utf16(&units).ok().into())
}

fn quote(c: &Call) -> Result<Value> {
    if c[0].is_null() {
        return c.string("NULL");
    }
    let text = c.bytes(0);
    let escaped = text.iter().filter(|byte| matches!(byte, 0 | 0x1A | b'\\' | b'\'')).count();
    c.bounded(text.len() + escaped + 2, |out| {
        out.push(b'\'');
        each_piece(&text, 3, |piece| {
            for &byte in piece {
                match byte {
                    0 => out.extend(b"\\0"),
                    0x1A => out.extend(b"\\Z"),
                    b'\\' | b'\'' => out.extend([b'\\', byte]),
                    _ => out.push(byte),
                }
            }
        })?;
        out.push(b'\'');
        Ok(())
    })
}

fn soundex(c: &Call) -> Result<Value> {
    let code = |letter: char| match letter.to_ascii_uppercase() {
        letter @ 'A'..='Z' => {
            char::from(b"01230120022455012623010202"[letter as usize - 'A' as usize])
        }
        _ => '0',
    };
    let (mut out, mut last) = (String::new(), None);
    each_piece(c.text(0).as_bytes(), 5, |piece| {
        let piece = String::from_utf8_lossy(piece);
        for letter in piece.chars().filter(|&x| x.is_ascii_alphabetic() || x >= '\u{C0}') {
            match (last, code(letter)) {
                (None, _) => out.push(letter.to_ascii_uppercase()),
                (Some(last), digit) if digit != '0' && digit != last => out.push(digit),
                _ => continue,
            }
            last = Some(code(letter));
        }
    })?;
    let missing = if out.is_empty() { 0 } else { 4 - out.chars().take(4).count() };
    c.string(out + &"000"[..missing])
}
