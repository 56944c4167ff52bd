//! Upper and lower case, as UPPER and LOWER have them.
//!
//! MySQL maps each character to exactly one, so `ß` stays what it is. Each collation has the pairs
//! of the Unicode version that it was made for. The tables list the letters that got their
//! partners later.

use super::weights::Scheme;
use super::{Charset, Collation};
use std::ops::RangeInclusive;

type Ranges = &'static [RangeInclusive<u32>];

/// For the `0900` collations.
#[rustfmt::skip]
const AFTER_9_0: Ranges = &[
    0x10D0..=0x10FF, 0x1C89..=0x1CBF, 0x2C2F..=0x2C2F, 0x2C5F..=0x2C5F, 0xA7B8..=0xA7F6,
    0xAB6C..=0xAB6D, 0x10570..=0x105BC, 0x10D00..=0x10FFF, 0x16E40..=0x16EFF, 0x1DF40..=0x1DF7F,
];
/// For the `520` collations, besides those above.
#[rustfmt::skip]
const AFTER_5_2: Ranges = &[
    0x37F..=0x37F, 0x526..=0x52F, 0x10C7..=0x1CBF, 0x2CF2..=0x2CF3, 0xA660..=0xA661,
    0xA698..=0xA69B, 0xA78D..=0xABBF, 0x104B0..=0x10FFFF,
];
/// For the other collations of Unicode, besides those above.
#[rustfmt::skip]
const AFTER_3_0: Ranges = &[
    0x220..=0x220, 0x23A..=0x252, 0x370..=0x37F, 0x3CF..=0x3CF, 0x3D7..=0x3D9, 0x3F3..=0x3FF,
    0x48A..=0x48B, 0x4C0..=0x4C0, 0x4C5..=0x4C6, 0x4C9..=0x4CA, 0x4CD..=0x4CF, 0x4F6..=0x4F7,
    0x4FA..=0x52F, 0x10A0..=0x1D8E, 0x1E9E..=0x1E9E, 0x1EFA..=0x1EFF, 0x2132..=0x214E,
    0x2183..=0x2184, 0x2C00..=0xABBF, 0x10000..=0x10FFFF,
];
/// latin1 has only the pairs of ISO 8859-1, so `š` and `œ` stay what they are.
const BEYOND_LATIN1: Ranges = &[RangeInclusive::new(0x100, 0x10FFFF)];

impl Collation {
    /// The character in upper case.
    pub fn to_upper(self, character: char) -> char {
        if let Some(coded) = self.charset().coded() {
            return coded.to_upper(character);
        } else if character == 'i' && self.is_turkish() {
            return 'İ';
        }
        let mut full = character.to_uppercase();
        let partner = match character {
            // The iota below these Greek letters stays there.
            '\u{1F80}'..='\u{1FAF}' => char::from_u32(character as u32 | 8),
            'ᾳ' | 'ῃ' | 'ῳ' => char::from_u32(character as u32 + 9),
            'ϲ' if self.unpaired().contains(&AFTER_3_0) => Some('Σ'),
            _ if full.len() == 1 => full.next(),
            _ => None,
        };
        self.paired(character, partner)
    }

    /// The character in lower case.
    pub fn to_lower(self, character: char) -> char {
        if let Some(coded) = self.charset().coded() {
            return coded.to_lower(character);
        } else if character == 'I' && self.is_turkish() {
            return 'ı';
        }
        self.paired(character, character.to_lowercase().next())
    }

    /// The `0900` collations for Turkish have the usual cases.
    fn is_turkish(self) -> bool {
        matches!(self, Collation::Utf8mb3TurkishCi | Collation::Utf8mb4TurkishCi)
    }

    fn paired(self, character: char, partner: Option<char>) -> char {
        let is_unpaired = |letter: char| {
            let mut ranges = self.unpaired().iter().copied().flatten();
            !letter.is_ascii() && ranges.any(|range| range.contains(&letter.into()))
        };
        let is_known = |&it: &char| it != character && !is_unpaired(it) && !is_unpaired(character);
        partner.filter(is_known).unwrap_or(character)
    }

    fn unpaired(self) -> &'static [Ranges] {
        match (self.charset(), self.scheme().base()) {
            (Charset::Latin1, _) => &[BEYOND_LATIN1],
            (_, Scheme::Uca900(_) | Scheme::Bytes) => &[AFTER_9_0],
            (_, Scheme::Uca520) => &[AFTER_9_0, AFTER_5_2],
            _ => &[AFTER_9_0, AFTER_5_2, AFTER_3_0],
        }
    }
}
