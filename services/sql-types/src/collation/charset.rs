//! Character sets, and conversion between them and UTF-8.

use super::Collation;
use super::chinese::{Chinese, GB18030, GBK};
use crate::{Error, Kind, Result, Type, Value};
use bytes::Bytes;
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
    /// Chinese in one or two bytes.
    Gbk,
    /// gbk, and the rest of Unicode in four bytes.
    Gb18030,
}

/// The characters of the bytes 0x80 to 0x9F in `latin1`. All other bytes are their own code point.
const LATIN1_HIGH: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

impl Charset {
    /// All supported character sets.
    pub const ALL: &[Charset] = &[
        Charset::Ascii,
        Charset::Binary,
        Charset::Gb18030,
        Charset::Gbk,
        Charset::Latin1,
        Charset::Utf8mb3,
        Charset::Utf8mb4,
    ];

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
            Charset::Gbk => "gbk",
            Charset::Gb18030 => "gb18030",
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
            Charset::Gbk => Collation::GbkChineseCi,
            Charset::Gb18030 => Collation::Gb18030ChineseCi,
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
            Charset::Gbk => Collation::GbkBin,
            Charset::Gb18030 => Collation::Gb18030Bin,
        }
    }

    /// The length of its longest character.
    pub fn max_bytes(self) -> u32 {
        match self {
            Charset::Binary | Charset::Ascii | Charset::Latin1 => 1,
            Charset::Gbk => 2,
            Charset::Utf8mb3 => 3,
            Charset::Utf8mb4 | Charset::Gb18030 => 4,
        }
    }

    /// Whether its bytes differ from the UTF-8 in which text is held.
    pub fn is_recoded(self) -> bool {
        matches!(self, Charset::Latin1 | Charset::Gbk | Charset::Gb18030)
    }

    /// Whether a later byte of a character may look like ASCII, such as a backslash.
    pub fn hides_ascii(self) -> bool {
        self.chinese().is_some()
    }

    /// How many bytes a scanner that looks for ASCII must skip at the beginning of `bytes`.
    pub fn step(self, bytes: &[u8]) -> usize {
        self.chinese().map_or(1, |chinese| chinese.first_length(bytes))
    }

    /// The number of bytes that a text takes in this set.
    pub(crate) fn length(self, utf8: &[u8]) -> usize {
        if self.is_recoded() { self.encode(utf8).len() } else { utf8.len() }
    }

    /// The length of the longest beginning of a text that takes at most `room` bytes in this set.
    pub(crate) fn fitting(self, utf8: &[u8], room: usize) -> usize {
        if self.max_bytes() == 1 {
            return self.default_collation().offset(utf8, room);
        }
        let text = utf8.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let Some(chinese) = self.chinese() else { return text.floor_char_boundary(room) };
        let mut taken = 0;
        let overflows = |character| {
            taken += chinese.bytes(character).map_or(1, |bytes| bytes.len());
            taken > room
        };
        text.find(overflows).unwrap_or(text.len())
    }

    /// The text that these bytes are, or the same bytes as a binary string if they are invalid.
    pub fn value(self, bytes: Bytes) -> Value {
        match self.decode(&bytes) {
            Cow::Owned(text) if str::from_utf8(&text).is_ok() => Value::Text(text.into()),
            Cow::Owned(_) => Value::Binary(bytes),
            Cow::Borrowed(_) => Value::string(bytes),
        }
    }

    pub(super) fn chinese(self) -> Option<&'static Chinese> {
        match self {
            Charset::Gbk => Some(&GBK),
            Charset::Gb18030 => Some(&GB18030),
            _ => None,
        }
    }

    /// Converts from UTF-8. Characters that the set lacks become `?`.
    pub fn encode(self, utf8: &[u8]) -> Cow<'_, [u8]> {
        if !self.is_recoded() || utf8.is_ascii() {
            return self.restrict(utf8);
        }
        let text = String::from_utf8_lossy(utf8);
        let Some(chinese) = self.chinese() else {
            return text.chars().map(|c| latin1_byte(c).unwrap_or(b'?')).collect();
        };
        text.chars()
            .filter_map(|c| chinese.bytes(c).or_else(|| chinese.bytes('?')))
            .flatten()
            .collect()
    }

    /// Converts to UTF-8. Invalid bytes give invalid UTF-8, which is refused when it is stored as text.
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, [u8]> {
        if !self.is_recoded() || bytes.is_ascii() {
            return Cow::Borrowed(bytes);
        }
        if let Some(chinese) = self.chinese() {
            let (mut text, mut rest) = (Vec::with_capacity(bytes.len() * 3 / 2), bytes);
            while let Some(code) = rest.split_off(..chinese.first_length(rest)) {
                match chinese.character(code) {
                    Some(character) => text.extend(character.encode_utf8(&mut [0; 4]).bytes()),
                    None => text.push(0xFF),
                }
            }
            return Cow::Owned(text);
        }
        let high = |byte: u8| LATIN1_HIGH.get(usize::from(byte.wrapping_sub(0x80))).copied();
        let text: String = bytes.iter().map(|&byte| high(byte).unwrap_or(byte.into())).collect();
        Cow::Owned(text.into_bytes())
    }

    /// Replaces the characters that the set lacks with `?`. The result is still UTF-8.
    pub(crate) fn restrict(self, utf8: &[u8]) -> Cow<'_, [u8]> {
        if matches!(self, Charset::Binary | Charset::Utf8mb4 | Charset::Gb18030) || utf8.is_ascii()
        {
            return Cow::Borrowed(utf8);
        }
        let text = String::from_utf8_lossy(utf8);
        let text: String = text.chars().map(|c| if self.contains(c) { c } else { '?' }).collect();
        Cow::Owned(text.into_bytes())
    }

    /// Returns whether the set has this character.
    pub fn contains(self, character: char) -> bool {
        match self {
            Charset::Binary | Charset::Utf8mb4 | Charset::Gb18030 => true,
            Charset::Gbk => GBK.bytes(character).is_some(),
            Charset::Ascii => character.is_ascii(),
            Charset::Latin1 => latin1_byte(character).is_some(),
            Charset::Utf8mb3 => character <= '\u{FFFF}',
        }
    }
}

/// Prepares a value of type `from` to be stored in or converted to the type `to`. Between text and
/// binary strings, the bytes in the text's own character set are kept. That takes a conversion only
/// for [some character sets](Charset::is_recoded), because text is held in UTF-8.
///
/// A FLOAT or a DOUBLE becomes a string on its way to a TEXT or a BLOB, whose digits depend on `from`.
pub fn recode(value: Value, from: &Type, to: &Type) -> Value {
    if to.is_blob() && from.is_real() {
        // Only a column keeps the zeros of its (M, D).
        let is_column = from.coercibility == crate::Coercibility::Implicit;
        let scale = if is_column { from.scale } else { crate::FLOATING };
        return value.real_string(&Type { scale, ..from.clone() }).map_or(value, Value::from);
    }
    let takes_bytes = to.is_string() || to.kind == Kind::Bit;
    // What is invalid in its character set has kept its bytes.
    let is_bytes = from.charset().hides_ascii() && matches!(value, Value::Binary(_));
    match (from.charset(), to.charset(), value.as_bytes()) {
        (own, Charset::Binary, Some(text))
            if own.is_recoded() && takes_bytes && !text.is_ascii() && !is_bytes =>
        {
            Value::Binary(own.encode(text).into_owned().into())
        }
        (Charset::Binary, own, Some(bytes))
            if own.is_recoded() && from.is_string() && !bytes.is_ascii() =>
        {
            own.value(bytes.clone())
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
        (Some(charset), Some(bytes)) => charset.value(bytes.clone()),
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
    eucjpms euckr gb2312 geostd8 greek hebrew hp8 keybcs2 koi8r koi8u latin2 latin5 \
    latin7 macce macroman sjis swe7 tis620 ucs2 ujis utf16 utf16le utf32";
