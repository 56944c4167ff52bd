//! Character sets, and conversion between them and UTF-8.

use super::Collation;
use super::coded::Coded;
use crate::{Error, Kind, Result, Type, Value};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

macro_rules! charsets {
    ($($variant:ident = $name:literal, $default:ident, $binary:ident, $bytes:literal $(, $coded:ident)?;)*) => {
        /// One of MySQL's character sets.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        pub enum Charset {
            $(#[doc = $name] $variant,)*
        }

        const FACTS: &[(&str, Collation, Collation, u32)] =
            &[$(($name, Collation::$default, Collation::$binary, $bytes)),*];

        impl Charset {
            /// All supported character sets.
            pub const ALL: &[Charset] = &[$(Charset::$variant),*];

            pub(super) fn coded(self) -> Option<&'static Coded> {
                match self {
                    $($(Charset::$variant => {
                        const FILE: &[u8] = include_bytes!(concat!("../../tables/coded/", $name, ".bin"));
                        static TABLES: $coded = $coded::new(Charset::$variant, FILE);
                        Some(&TABLES)
                    })?)*
                    _ => None,
                }
            }
        }
    };
}

// Each has its default collation, its binary one, and the length of its longest character. `latin1`
// is Windows-1252.
charsets! {
    Binary = "binary", Binary, Binary, 1;
    Ascii = "ascii", AsciiGeneralCi, AsciiBin, 1;
    Latin1 = "latin1", Latin1SwedishCi, Latin1Bin, 1;
    Utf8mb3 = "utf8mb3", Utf8mb3GeneralCi, Utf8mb3Bin, 3;
    Utf8mb4 = "utf8mb4", Utf8mb4AiCi, Utf8mb4Bin, 4;
    Gbk = "gbk", GbkChineseCi, GbkBin, 2, Coded;
    Gb18030 = "gb18030", Gb18030ChineseCi, Gb18030Bin, 4, Coded;
    Big5 = "big5", Big5ChineseCi, Big5Bin, 2, Coded;
    Cp850 = "cp850", Cp850GeneralCi, Cp850Bin, 1, Coded;
    Cp852 = "cp852", Cp852GeneralCi, Cp852Bin, 1, Coded;
    Cp866 = "cp866", Cp866GeneralCi, Cp866Bin, 1, Coded;
    Cp932 = "cp932", Cp932JapaneseCi, Cp932Bin, 2, Coded;
    Cp1250 = "cp1250", Cp1250GeneralCi, Cp1250Bin, 1, Coded;
    Cp1251 = "cp1251", Cp1251GeneralCi, Cp1251Bin, 1, Coded;
    Cp1256 = "cp1256", Cp1256GeneralCi, Cp1256Bin, 1, Coded;
    Cp1257 = "cp1257", Cp1257GeneralCi, Cp1257Bin, 1, Coded;
    Euckr = "euckr", EuckrKoreanCi, EuckrBin, 2, Coded;
    Gb2312 = "gb2312", Gb2312ChineseCi, Gb2312Bin, 2, Coded;
    Greek = "greek", GreekGeneralCi, GreekBin, 1, Coded;
    Hebrew = "hebrew", HebrewGeneralCi, HebrewBin, 1, Coded;
    Koi8r = "koi8r", Koi8rGeneralCi, Koi8rBin, 1, Coded;
    Koi8u = "koi8u", Koi8uGeneralCi, Koi8uBin, 1, Coded;
    Latin2 = "latin2", Latin2GeneralCi, Latin2Bin, 1, Coded;
    Latin5 = "latin5", Latin5TurkishCi, Latin5Bin, 1, Coded;
}

/// The characters of the bytes 0x80 to 0x9F in `latin1`. All other bytes are their own code point.
const LATIN1_HIGH: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}',
    '\u{90}', '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

impl Charset {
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
        FACTS[self as usize].0
    }

    /// The collation that applies when only the character set is named.
    pub fn default_collation(self) -> Collation {
        FACTS[self as usize].1
    }

    /// The collation that the column attribute `BINARY` chooses.
    pub fn binary_collation(self) -> Collation {
        FACTS[self as usize].2
    }

    /// The length of its longest character.
    pub fn max_bytes(self) -> u32 {
        FACTS[self as usize].3
    }

    /// Whether its bytes differ from the UTF-8 in which text is held.
    pub fn is_recoded(self) -> bool {
        !matches!(self, Charset::Binary | Charset::Ascii | Charset::Utf8mb3 | Charset::Utf8mb4)
    }

    /// Whether a later byte of a character may look like ASCII, such as a backslash.
    pub fn hides_ascii(self) -> bool {
        self.is_recoded() && self.max_bytes() > 1
    }

    /// How many bytes a scanner that looks for ASCII must skip at the beginning of `bytes`.
    pub fn step(self, bytes: &[u8]) -> usize {
        self.coded().map_or(1, |coded| coded.first_length(bytes))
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
        let Some(coded) = self.coded() else { return text.floor_char_boundary(room) };
        let mut taken = 0;
        let overflows = |character| {
            taken += coded.bytes(character).map_or(1, |bytes| bytes.len());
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

    /// Converts from UTF-8. Characters that the set lacks become `?`.
    pub fn encode(self, utf8: &[u8]) -> Cow<'_, [u8]> {
        if !self.is_recoded() || utf8.is_ascii() {
            return self.restrict(utf8);
        }
        let text = String::from_utf8_lossy(utf8);
        let Some(coded) = self.coded() else {
            return text.chars().map(|c| latin1_byte(c).unwrap_or(b'?')).collect();
        };
        text.chars().filter_map(|c| coded.bytes(c).or_else(|| coded.bytes('?'))).flatten().collect()
    }

    /// Converts to UTF-8. Invalid bytes give invalid UTF-8, which is refused when it is stored as text.
    pub fn decode(self, bytes: &[u8]) -> Cow<'_, [u8]> {
        if !self.is_recoded() || bytes.is_ascii() {
            return Cow::Borrowed(bytes);
        }
        if let Some(coded) = self.coded() {
            let (mut text, mut rest) = (Vec::with_capacity(bytes.len() * 3 / 2), bytes);
            while let Some(code) = rest.split_off(..coded.first_length(rest)) {
                match coded.character(code) {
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
            Charset::Ascii => character.is_ascii(),
            Charset::Latin1 => latin1_byte(character).is_some(),
            Charset::Utf8mb3 => character <= '\u{FFFF}',
            _ => self.coded().is_some_and(|it| it.bytes(character).is_some()),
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
const MISSING: &str = "armscii8 dec8 eucjpms geostd8 hp8 keybcs2 latin7 macce macroman sjis swe7 \
    tis620 ucs2 ujis utf16 utf16le utf32";
