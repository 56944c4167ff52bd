//! Character sets, and conversion between them and UTF-8.

use super::Collation;
use crate::{Error, Kind, Result, Type, Value};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// One of MySQL's character sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Charset {
    /// Bytes that are not text.
    Binary,
    /// US ASCII.
    Ascii,
    /// Windows-1252, which MySQL calls `latin1`.
    Latin1,
    /// UTF-8 without the characters that need four bytes.
    Utf8mb3,
    /// UTF-8.
    Utf8mb4,
}

/// The characters of the bytes 0x80 to 0x9F in `latin1`. All other bytes are their own code point.
const LATIN1_HIGH: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

impl Charset {
    /// All supported character sets.
    pub const ALL: &[Charset] =
        &[Charset::Ascii, Charset::Binary, Charset::Latin1, Charset::Utf8mb3, Charset::Utf8mb4];

    /// Finds a character set by name, in any case. `utf8` means `utf8mb3`.
    pub fn from_name(name: &str) -> Result<Charset> {
        let wanted = if name.eq_ignore_ascii_case("utf8") { "utf8mb3" } else { name };
        let found = Charset::ALL.iter().find(|set| set.name().eq_ignore_ascii_case(wanted));
        let is_missing = || MISSING.split(' ').any(|missing| missing.eq_ignore_ascii_case(name));
        found.copied().ok_or_else(|| match is_missing() {
            true => Error::unsupported(format!("the character set {name}")),
            false => Error::new(1115, format!("Unknown character set: '{name}'")),
        })
    }

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Charset::Binary => "binary",
            Charset::Ascii => "ascii",
            Charset::Latin1 => "latin1",
            Charset::Utf8mb3 => "utf8mb3",
            Charset::Utf8mb4 => "utf8mb4",
        }
    }

    /// The collation that applies when only the character set is named.
    pub fn default_collation(self) -> Collation {
        match self {
            Charset::Binary => Collation::Binary,
            Charset::Ascii => Collation::AsciiGeneralCi,
            Charset::Latin1 => Collation::Latin1SwedishCi,
            Charset::Utf8mb3 => Collation::Utf8mb3GeneralCi,
            Charset::Utf8mb4 => Collation::DEFAULT,
        }
    }

    /// The collation that the column attribute `BINARY` chooses.
    pub fn binary_collation(self) -> Collation {
        match self {
            Charset::Binary => Collation::Binary,
            Charset::Ascii => Collation::AsciiBin,
            Charset::Latin1 => Collation::Latin1Bin,
            Charset::Utf8mb3 => Collation::Utf8mb3Bin,
            Charset::Utf8mb4 => Collation::Utf8mb4Bin,
        }
    }

    /// The length of its longest character.
    pub fn max_bytes(self) -> u32 {
        match self {
            Charset::Binary | Charset::Ascii | Charset::Latin1 => 1,
            Charset::Utf8mb3 => 3,
            Charset::Utf8mb4 => 4,
        }
    }

    /// Converts from UTF-8. Characters that the set lacks become `?`.
    pub fn encode(self, utf8: &[u8]) -> Cow<'_, [u8]> {
        if self != Charset::Latin1 || utf8.is_ascii() {
            return self.restrict(utf8);
        }
        String::from_utf8_lossy(utf8).chars().map(|c| latin1_byte(c).unwrap_or(b'?')).collect()
    }

    /// Converts to UTF-8. Invalid UTF-8 is passed on, and is refused when it is stored as text.
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, [u8]> {
        if self != Charset::Latin1 || bytes.is_ascii() {
            return Cow::Borrowed(bytes);
        }
        let high = |byte: u8| LATIN1_HIGH.get(usize::from(byte.wrapping_sub(0x80))).copied();
        let text: String = bytes.iter().map(|&byte| high(byte).unwrap_or(byte.into())).collect();
        Cow::Owned(text.into_bytes())
    }

    /// Replaces the characters that the set lacks with `?`. The result is still UTF-8.
    pub(crate) fn restrict(self, utf8: &[u8]) -> Cow<'_, [u8]> {
        if matches!(self, Charset::Binary | Charset::Utf8mb4) || utf8.is_ascii() {
            return Cow::Borrowed(utf8);
        }
        let text = String::from_utf8_lossy(utf8);
        let text: String = text.chars().map(|c| if self.contains(c) { c } else { '?' }).collect();
        Cow::Owned(text.into_bytes())
    }

    /// Returns whether the set has this character.
    pub fn contains(self, character: char) -> bool {
        match self {
            Charset::Binary | Charset::Utf8mb4 => true,
            Charset::Ascii => character.is_ascii(),
            Charset::Latin1 => latin1_byte(character).is_some(),
            Charset::Utf8mb3 => character <= '\u{FFFF}',
        }
    }
}

/// Prepares a value of type `from` to be stored in or converted to the type `to`. Between text and
/// binary strings, the bytes in the text's own character set are kept. That takes a conversion only
/// for `latin1`, because text is held in UTF-8.
pub fn recode(value: Value, from: &Type, to: &Type) -> Value {
    let takes_bytes = to.is_string() || to.kind == Kind::Bit;
    match (from.charset(), to.charset(), value.as_bytes()) {
        (Charset::Latin1, Charset::Binary, Some(text)) if takes_bytes && !text.is_ascii() => {
            Value::Binary(Charset::Latin1.encode(text).into_owned().into())
        }
        (Charset::Binary, Charset::Latin1, Some(bytes))
            if from.is_string() && !bytes.is_ascii() =>
        {
            Value::Text(Charset::Latin1.decode(bytes).into_owned().into())
        }
        _ => value,
    }
}

/// The same for a literal of a connection in `collation`. After an introducer, it still has the
/// bytes that the client sent.
pub fn recode_literal(
    literal: &Value,
    introducer: Option<Charset>,
    collation: Collation,
    to: &Type,
) -> Value {
    let value = match (introducer, literal.as_bytes()) {
        (Some(Charset::Binary), Some(bytes)) => Value::Binary(bytes.clone()),
        (Some(charset), Some(bytes)) => Value::string(charset.decode(bytes).into_owned()),
        _ => literal.clone(),
    };
    let from = Type::of(&value, introducer.map_or(collation, Charset::default_collation));
    recode(value, &from, to)
}

pub(super) fn latin1_byte(character: char) -> Option<u8> {
    match character as u32 {
        0..0x80 | 0xA0..=0xFF => Some(character as u8),
        _ => LATIN1_HIGH.iter().position(|&c| c == character).map(|at| 0x80 + at as u8),
    }
}

/// MySQL's other character sets.
const MISSING: &str = "armscii8 big5 cp1250 cp1251 cp1256 cp1257 cp850 cp852 cp866 cp932 dec8 \
    eucjpms euckr gb18030 gb2312 gbk geostd8 greek hebrew hp8 keybcs2 koi8r koi8u latin2 latin5 \
    latin7 macce macroman sjis swe7 tis620 ucs2 ujis utf16 utf16le utf32";
