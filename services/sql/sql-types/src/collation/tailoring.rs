//! The collations for single languages.
//!
//! Each is another collation in which some texts have other weights. Such a text is one character,
//! or a *contraction* of several that sort as one letter, like `ch` in Czech. At each place the
//! longest one counts.

use super::Charset;
use super::weights::Scheme;
use std::collections::{HashMap, HashSet};
use std::sync::OnceLock;

/// Letters, accents, case, and the kind of kana.
const LEVELS: usize = 4;

/// What one language changes.
pub(super) struct Tailoring {
    pub base: Scheme,
    /// The README of the folder `tables` describes it.
    file: &'static [u8],
    table: OnceLock<Box<Table>>,
}

struct Table {
    weights: HashMap<&'static [u8], [Vec<u16>; LEVELS]>,
    /// For each character with which contractions begin, the length of the longest in bytes.
    starters: HashMap<&'static [u8], usize>,
    /// The weight of each ASCII character that always has exactly one.
    ascii: [[Option<u16>; 128]; LEVELS],
    /// The first-level weights of the characters at which a contraction departs from its parts.
    unsteady: HashSet<Vec<u16>>,
}

impl PartialEq for Tailoring {
    fn eq(&self, other: &Tailoring) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Tailoring {
    pub fn has_contractions(&self) -> bool {
        !self.table().starters.is_empty()
    }

    pub fn ascii(&self, level: usize) -> &[Option<u16>; 128] {
        &self.table().ascii[level]
    }

    /// Whether no contraction changes the weights of a character, or of one that equals it.
    pub fn is_steady(&self, character: &[u8]) -> bool {
        !self.table().unsteady.contains(&self.weights(character, 0, Charset::Utf8mb4))
    }

    /// The length of the character or the contraction with which a text begins.
    pub fn first_length(&self, text: &[u8]) -> usize {
        self.table().first_length(text)
    }

    pub fn weights(&self, text: &[u8], level: usize, charset: Charset) -> Vec<u16> {
        self.table().weights(self.base, text, level, charset)
    }

    fn table(&self) -> &Table {
        self.table.get_or_init(|| Box::new(Table::load(self.file, self.base)))
    }
}

impl Table {
    fn load(mut file: &'static [u8], base: Scheme) -> Table {
        let (weights, starters, unsteady) = Default::default();
        let mut table = Table { weights, starters, unsteady, ascii: [[None; 128]; LEVELS] };
        let mut field = || {
            let length = *file.split_off_first()?;
            file.split_off(..usize::from(length))
        };
        while let Some(text) = field() {
            let levels = std::array::from_fn(|_| {
                let pairs = field().unwrap_or_default().as_chunks().0;
                pairs.iter().copied().map(u16::from_be_bytes).collect()
            });
            table.weights.insert(text, levels);
            if let Some(first) = characters(text).next().filter(|it| it.len() < text.len()) {
                let longest = table.starters.entry(first).or_default();
                *longest = text.len().max(*longest);
            }
        }
        let weigh = |text: &[u8], level| table.weights(base, text, level, Charset::Utf8mb4);
        let departure = |(text, levels): (&&[u8], &[Vec<u16>; LEVELS])| {
            let mut rest = &levels[0][..];
            let mut parts = characters(text).map(|it| weigh(it, 0));
            parts.find(|own| rest.strip_prefix(&own[..]).map(|after| rest = after).is_none())
        };
        let only = |byte: u8, level| match weigh(&[byte], level)[..] {
            [weight] if !table.starters.contains_key(&[byte][..]) => Some(weight),
            _ => None,
        };
        let unsteady = table.weights.iter().filter_map(departure).collect();
        let ascii = std::array::from_fn(|level| std::array::from_fn(|at| only(at as u8, level)));
        Table { unsteady, ascii, ..table }
    }

    fn first_length(&self, text: &[u8]) -> usize {
        let first = characters(text).next().unwrap_or_default();
        let longest = self.starters.get(first).map_or(0, |longest| text.len().min(*longest));
        let mut lengths = (first.len() + 1..=longest).rev();
        lengths.find(|it| self.weights.contains_key(&text[..*it])).unwrap_or(first.len())
    }

    fn weights(&self, base: Scheme, mut text: &[u8], level: usize, charset: Charset) -> Vec<u16> {
        let mut out = Vec::with_capacity(text.len());
        while let Some(unit) = text.split_off(..self.first_length(text)).filter(|it| !it.is_empty())
        {
            match self.weights.get(unit) {
                Some(levels) => out.extend_from_slice(&levels[level]),
                None if level < base.levels() => base.put_weights(unit, level, charset, &mut out),
                None => {}
            }
        }
        out
    }
}

fn characters(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    super::Collation::DEFAULT.characters(text)
}

macro_rules! tailorings {
    ($base:expr; $($own:ident $name:literal),*) => {$(
        pub(super) static $own: Tailoring = Tailoring {
            base: $base,
            file: include_bytes!(concat!("../../tables/tailored/", $name, ".bin")),
            table: OnceLock::new(),
        };
    )*};
}

tailorings! {
    Scheme::Uca900(3);
    CS "cs", DA "da", DE_PB "de_pb", EO "eo", ES "es", ES_TRAD "es_trad", ET "et", HR "hr", HU "hu",
    IS "is", JA "ja", LA "la", LT "lt", LV "lv", NB "nb", PL "pl", RO "ro", RU "ru", SK "sk",
    SL "sl", SV "sv", TR "tr", VI "vi"
}
tailorings! {
    Scheme::Uca400;
    CROATIAN "croatian", CZECH "czech", DANISH "danish", ESPERANTO "esperanto", ESTONIAN "estonian",
    GERMAN2 "german2", HUNGARIAN "hungarian", ICELANDIC "icelandic", LATVIAN "latvian",
    LITHUANIAN "lithuanian", PERSIAN "persian", POLISH "polish", ROMAN "roman", ROMANIAN "romanian",
    SINHALA "sinhala", SLOVAK "slovak", SLOVENIAN "slovenian", SPANISH "spanish",
    SPANISH2 "spanish2", SWEDISH "swedish", TURKISH "turkish", VIETNAMESE "vietnamese"
}
tailorings! {
    Scheme::General;
    MYSQL500 "mysql500", TOLOWER "tolower"
}
tailorings! {
    Scheme::Swedish;
    LATIN1_DANISH_CI "latin1_danish_ci", LATIN1_GENERAL_CS "latin1_general_cs",
    LATIN1_GERMAN1_CI "latin1_german1_ci", LATIN1_GERMAN2_CI "latin1_german2_ci",
    LATIN1_SPANISH_CI "latin1_spanish_ci"
}
