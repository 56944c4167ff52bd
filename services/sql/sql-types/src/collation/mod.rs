//! Collations: which strings are equal, and in which order they sort.
//!
//! A collation maps a string to a sequence of weights, and strings compare as their weights do.
//! The older collations pad: they compare as if endless spaces followed each string.

mod case;
mod charset;
mod coded;
mod like;
mod list;
mod search;
mod tailoring;
mod weights;

pub use charset::{Charset, recode, recode_literal};
pub use list::Collation;

use crate::work::Meter;
use crate::{Error, Result};
use list::FACTS;
use std::cmp::Ordering;
use weights::Scheme;

impl Default for Collation {
    fn default() -> Collation {
        Collation::DEFAULT
    }
}

impl Collation {
    /// The default of the server.
    pub const DEFAULT: Collation = Collation::Utf8mb4AiCi;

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
            Scheme::Bytes | Scheme::PaddedBytes | Scheme::Latin1Bytes | Scheme::CodedBytes
        )
    }

    /// Whether each printable ASCII character has one weight of its own, above that of a space.
    pub fn has_plain_ascii(self) -> bool {
        !matches!(self.scheme(), Scheme::Coded(_) | Scheme::Tailored(..) | Scheme::Uca900(2..))
    }

    /// Whether it has further levels of weights, or letters of several characters. Texts whose keys
    /// begin alike may then begin with different characters.
    pub fn blurs_beginnings(self) -> bool {
        self.scheme().levels() > 1 || self.scheme().contractions().is_some()
    }

    /// The beginning of a text whose weights are the same whatever follows it, also if its characters
    /// are replaced with equal ones. In Czech that ends before a `c`, since `ch` sorts after `h`.
    pub fn steady_beginning(self, text: &[u8]) -> &[u8] {
        let Some(tailoring) = self.scheme().contractions() else { return text };
        let steady = self.characters(text).take_while(|it| tailoring.is_steady(it));
        &text[..steady.map(<[u8]>::len).sum()]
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

/// The collations of Unicode that would change the weights of most characters.
const MISSING: [&str; 2] = ["utf8mb4_da_0900_as_cs", "utf8mb4_zh_0900_as_cs"];

/// Whether a name that is unknown here has the form of one of MySQL's collations.
fn is_of_mysql(name: &str) -> bool {
    match name.split_once('_').map(|(charset, _)| Charset::from_name(charset)) {
        Some(Ok(charset)) => MISSING.contains(&name) || charset.coded().is_some(),
        Some(Err(error)) => error.code == 1235,
        None => false,
    }
}
