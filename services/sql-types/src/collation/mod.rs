//! Collations: which strings are equal, and in which order they sort.
//!
//! A collation maps a string to a sequence of weights, and strings compare as their weights do.
//! The older collations pad: they compare as if endless spaces followed each string.

mod case;
mod charset;
mod chinese;
mod like;
mod search;
mod weights;

pub use charset::{Charset, recode, recode_literal};

use crate::work::Meter;
use crate::{Error, Result};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use weights::Scheme;

/// One of MySQL's collations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Collation {
    /// `utf8mb4_0900_ai_ci`
    #[default]
    Utf8mb4AiCi,
    /// `utf8mb4_0900_as_ci`
    Utf8mb4AsCi,
    /// `utf8mb4_0900_as_cs`
    Utf8mb4AsCs,
    /// `utf8mb4_0900_bin`
    Utf8mb4NoPadBin,
    /// `utf8mb4_bin`
    Utf8mb4Bin,
    /// `utf8mb4_general_ci`
    Utf8mb4GeneralCi,
    /// `utf8mb4_unicode_ci`
    Utf8mb4UnicodeCi,
    /// `utf8mb4_unicode_520_ci`
    Utf8mb4Unicode520Ci,
    /// `utf8mb3_general_ci`
    Utf8mb3GeneralCi,
    /// `utf8mb3_bin`
    Utf8mb3Bin,
    /// `utf8mb3_unicode_ci`
    Utf8mb3UnicodeCi,
    /// `utf8mb3_unicode_520_ci`
    Utf8mb3Unicode520Ci,
    /// `ascii_general_ci`
    AsciiGeneralCi,
    /// `ascii_bin`
    AsciiBin,
    /// `latin1_swedish_ci`
    Latin1SwedishCi,
    /// `latin1_general_ci`
    Latin1GeneralCi,
    /// `latin1_bin`
    Latin1Bin,
    /// `binary`
    Binary,
    /// `gbk_chinese_ci`
    GbkChineseCi,
    /// `gbk_bin`
    GbkBin,
    /// `gb18030_chinese_ci`
    Gb18030ChineseCi,
    /// `gb18030_bin`
    Gb18030Bin,
    /// `gb18030_unicode_520_ci`
    Gb18030Unicode520Ci,
}

/// Id, name, character set and weights, in the order of the variants.
const FACTS: &[(u16, &str, Charset, Scheme)] = &[
    (255, "utf8mb4_0900_ai_ci", Charset::Utf8mb4, Scheme::Uca900(1)),
    (305, "utf8mb4_0900_as_ci", Charset::Utf8mb4, Scheme::Uca900(2)),
    (278, "utf8mb4_0900_as_cs", Charset::Utf8mb4, Scheme::Uca900(3)),
    (309, "utf8mb4_0900_bin", Charset::Utf8mb4, Scheme::Bytes),
    (46, "utf8mb4_bin", Charset::Utf8mb4, Scheme::PaddedBytes),
    (45, "utf8mb4_general_ci", Charset::Utf8mb4, Scheme::General),
    (224, "utf8mb4_unicode_ci", Charset::Utf8mb4, Scheme::Uca400),
    (246, "utf8mb4_unicode_520_ci", Charset::Utf8mb4, Scheme::Uca520),
    (33, "utf8mb3_general_ci", Charset::Utf8mb3, Scheme::General),
    (83, "utf8mb3_bin", Charset::Utf8mb3, Scheme::PaddedBytes),
    (192, "utf8mb3_unicode_ci", Charset::Utf8mb3, Scheme::Uca400),
    (214, "utf8mb3_unicode_520_ci", Charset::Utf8mb3, Scheme::Uca520),
    (11, "ascii_general_ci", Charset::Ascii, Scheme::General),
    (65, "ascii_bin", Charset::Ascii, Scheme::PaddedBytes),
    (8, "latin1_swedish_ci", Charset::Latin1, Scheme::Swedish),
    (48, "latin1_general_ci", Charset::Latin1, Scheme::Latin1General),
    (47, "latin1_bin", Charset::Latin1, Scheme::Latin1Bytes),
    (63, "binary", Charset::Binary, Scheme::Bytes),
    (28, "gbk_chinese_ci", Charset::Gbk, Scheme::Chinese(Charset::Gbk)),
    (87, "gbk_bin", Charset::Gbk, Scheme::ChineseBytes),
    (248, "gb18030_chinese_ci", Charset::Gb18030, Scheme::Chinese(Charset::Gb18030)),
    (249, "gb18030_bin", Charset::Gb18030, Scheme::ChineseBytes),
    (250, "gb18030_unicode_520_ci", Charset::Gb18030, Scheme::Uca520),
];

impl Collation {
    /// The default of the server.
    pub const DEFAULT: Collation = Collation::Utf8mb4AiCi;
    /// All supported collations.
    pub const ALL: &[Collation] = &[
        Collation::Utf8mb4AiCi,
        Collation::Utf8mb4AsCi,
        Collation::Utf8mb4AsCs,
        Collation::Utf8mb4NoPadBin,
        Collation::Utf8mb4Bin,
        Collation::Utf8mb4GeneralCi,
        Collation::Utf8mb4UnicodeCi,
        Collation::Utf8mb4Unicode520Ci,
        Collation::Utf8mb3GeneralCi,
        Collation::Utf8mb3Bin,
        Collation::Utf8mb3UnicodeCi,
        Collation::Utf8mb3Unicode520Ci,
        Collation::AsciiGeneralCi,
        Collation::AsciiBin,
        Collation::Latin1SwedishCi,
        Collation::Latin1GeneralCi,
        Collation::Latin1Bin,
        Collation::Binary,
        Collation::GbkChineseCi,
        Collation::GbkBin,
        Collation::Gb18030ChineseCi,
        Collation::Gb18030Bin,
        Collation::Gb18030Unicode520Ci,
    ];

    /// Finds a collation by name, in any case. `utf8` means `utf8mb3`.
    pub fn from_name(name: &str) -> Result<Collation> {
        let wanted = name.to_ascii_lowercase().replace("utf8_", "utf8mb3_");
        let found = Collation::ALL.iter().find(|collation| collation.name() == wanted);
        found.copied().ok_or_else(|| match is_of_mysql(&wanted) {
            true => Error::unsupported(format!("the collation {name}")),
            false => Error::new(1273, format!("Unknown collation: '{name}'")),
        })
    }

    /// Finds a collation by its number on the wire.
    pub fn from_id(id: u16) -> Option<Collation> {
        Collation::ALL.iter().copied().find(|collation| collation.id() == id)
    }

    /// Its number on the wire.
    pub fn id(self) -> u16 {
        FACTS[self as usize].0
    }

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        FACTS[self as usize].1
    }

    /// The character set to which it belongs.
    pub fn charset(self) -> Charset {
        FACTS[self as usize].2
    }

    /// Whether trailing spaces are ignored.
    pub fn pads(self) -> bool {
        self.scheme().space().is_some()
    }

    /// Whether it tells all characters apart.
    pub fn is_exact(self) -> bool {
        matches!(
            self.scheme(),
            Scheme::Bytes | Scheme::PaddedBytes | Scheme::Latin1Bytes | Scheme::ChineseBytes
        )
    }

    /// Compares two short strings, such as labels.
    pub fn compare(self, a: &[u8], b: &[u8]) -> Ordering {
        Meter::lenient(|meter| self.compare_with(a, b, meter))
    }

    /// Compares two strings of any length. Fails if the statement must end.
    pub(crate) fn try_compare(self, a: &[u8], b: &[u8]) -> Result<Ordering> {
        self.compare_with(a, b, &Meter::default())
    }

    /// Appends bytes that sort as `text` does. No such key is a prefix of another.
    pub fn sort_key(self, text: &[u8], out: &mut Vec<u8>) {
        Meter::lenient(|meter| self.put_key(text, out, meter));
    }

    pub(crate) fn put_key(self, text: &[u8], out: &mut Vec<u8>, meter: &Meter) -> Result<()> {
        self.scheme().sort_key(text, self.charset(), out, meter)
    }

    fn compare_with(self, a: &[u8], b: &[u8], meter: &Meter) -> Result<Ordering> {
        if a == b {
            return meter.spend(a.len() / 8).map(|()| Ordering::Equal);
        }
        self.scheme().compare(a, b, self.charset(), meter)
    }

    fn scheme(self) -> Scheme {
        FACTS[self as usize].3
    }
}

/// The languages for which MySQL has collations of their own.
const LANGUAGES: &str = "bg bs croatian cs czech da danish de eo es esperanto estonian et german1 \
    german2 gl hr hu hungarian icelandic is ja la latvian lithuanian lt lv mn nb nn persian pl \
    polish ro roman romanian ru sinhala sk sl slovak slovenian spanish spanish2 sr sv swedish tr \
    turkish vi vietnamese zh";

/// Whether a name that is unknown here has the form of one of MySQL's collations.
fn is_of_mysql(name: &str) -> bool {
    let mut parts = name.split('_');
    match (Charset::from_name(parts.next().unwrap_or_default()), parts.next()) {
        (Ok(_), Some(_)) if name == "latin1_general_cs" => true,
        (Ok(_), Some(language)) => LANGUAGES.split(' ').any(|known| known == language),
        (Err(error), Some(_)) => error.code == 1235,
        (_, None) => false,
    }
}
