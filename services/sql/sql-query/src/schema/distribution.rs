//! The values of one column: the frequent ones, and an equi-depth histogram of the others.
//!
//! Values are kept as their sort keys, so one comparison of bytes serves all types and collations.

use serde::{Deserialize, Serialize};
use sql_types::{Collation, Kind, Type, Value, key};

use super::ColumnId;

/// Shares are stored as parts of this.
pub(crate) const WHOLE: f64 = 1e6;
/// A longer key is cut here, and gets a hash of the whole.
const KEY_BYTES_MAX: usize = 56;
/// Strings that begin with this many equal characters count as equal.
const CHARACTERS_MAX: u32 = 256;
/// The least share of a range that lies beyond all known values, where new rows tend to arrive.
const BEYOND_ENDS: f64 = 0.002;
/// Two distributions differ if they disagree by this share about the rows below some value.
const DRIFT_MAX: f64 = 0.08;

/// The values of one column.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Distribution {
    pub(crate) column: ColumnId,
    /// With `collation`, it decides how the keys were made.
    pub(crate) kind: Kind,
    pub(crate) collation: u32,
    /// The share of NULLs.
    pub(crate) nulls: u32,
    /// The number of distinct values besides NULL.
    pub(crate) distinct: u64,
    /// The frequent values with their shares, in ascending order.
    pub(crate) frequent: Vec<(Key, u32)>,
    /// The least of the other values, and then the upper ends of buckets with equally many rows.
    pub(crate) bounds: Vec<Key>,
}

/// The sort key of a value that is not NULL. It is stored in hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct Key(pub(crate) Vec<u8>);

/// One end of a range.
#[derive(Clone)]
pub(crate) struct Limit {
    pub key: Key,
    pub inclusive: bool,
}

impl Key {
    pub fn of(value: &Value, ty: &Type) -> Key {
        let mut bytes = Vec::new();
        key::encode(value, ty, false, Some(CHARACTERS_MAX), &mut bytes);
        if bytes.len() > KEY_BYTES_MAX {
            bytes = [&bytes[..KEY_BYTES_MAX], &hash(0, &bytes).to_be_bytes()].concat();
        }
        Key(bytes)
    }

    /// Returns a number that grows evenly with the value, if the type has one.
    fn number(&self, kind: Kind) -> Option<f64> {
        match (kind, &self.0[..]) {
            (Kind::Decimal, [1, 2]) => Some(0.0),
            (Kind::Decimal, [1, 3, digits @ ..]) => magnitude(digits),
            (Kind::Decimal, [1, 1, digits @ ..]) => {
                magnitude(&Vec::from_iter(digits.iter().map(|byte| !byte))).map(|it| -it)
            }
            (Kind::Float | Kind::Double, [1, bits @ ..]) => {
                let bits = u64::from_be_bytes(bits.try_into().ok()?);
                Some(f64::from_bits(if bits >> 63 == 1 { bits ^ (1 << 63) } else { !bits }))
            }
            (_, bytes) => integer(bytes).map(|(number, _)| number),
        }
    }
}

impl From<String> for Key {
    fn from(digits: String) -> Key {
        Key(hex_simd::decode_to_vec(digits).unwrap_or_default())
    }
}

impl From<Key> for String {
    fn from(key: Key) -> String {
        hex_simd::encode_to_string(key.0, hex_simd::AsciiCase::Lower)
    }
}

impl Distribution {
    pub(crate) fn collation_id(collation: Collation) -> u32 {
        u32::from(collation.id())
    }

    /// Returns whether its keys are those that values of a type have.
    pub(crate) fn describes(&self, ty: &Type) -> bool {
        let is_alike = || {
            let old = Type::new(self.kind);
            let is_plain_string = |it: &Type| it.is_string() && !has_labels(it.kind);
            (old.is_integer() && ty.is_integer()) || (is_plain_string(&old) && is_plain_string(ty))
        };
        self.collation == Distribution::collation_id(ty.collation)
            && (self.kind == ty.kind || is_alike())
    }

    pub(crate) fn null_share(&self) -> f64 {
        f64::from(self.nulls) / WHOLE
    }

    /// Returns whether it knows any values, and not only how many there are.
    pub(crate) fn has_values(&self) -> bool {
        !self.frequent.is_empty() || !self.bounds.is_empty()
    }

    /// Returns the share of the rows that have a value. `distinct` is the current number of values.
    pub(crate) fn share_equal(&self, key: &Key, distinct: f64) -> f64 {
        match self.frequent.binary_search_by(|(known, _)| known.cmp(key)) {
            Ok(at) => f64::from(self.frequent[at].1) / WHOLE,
            Err(_) => self.other_share() / (distinct - self.frequent.len() as f64).max(1.0),
        }
    }

    /// Returns the share of the rows whose values lie in a range.
    pub(crate) fn share_between(&self, lower: Option<&Limit>, upper: Option<&Limit>) -> f64 {
        let below = lower.map_or(0.0, |it| self.share_below(&it.key, !it.inclusive));
        let within =
            upper.map_or(1.0 - self.null_share(), |it| self.share_below(&it.key, it.inclusive));
        let ends = || {
            let frequent = self.frequent.first().into_iter().chain(self.frequent.last());
            frequent.map(|(key, _)| key).chain(self.bounds.first()).chain(self.bounds.last())
        };
        let is_beyond = lower.is_some_and(|it| ends().all(|end| it.key >= *end))
            || upper.is_some_and(|it| ends().all(|end| it.key <= *end));
        let one_value = self.other_share() / self.distinct.max(1) as f64;
        (within - below).max(if is_beyond { BEYOND_ENDS } else { one_value })
    }

    pub(crate) fn differs_from(&self, newer: &Distribution) -> bool {
        let frequent = self.frequent.iter().chain(&newer.frequent).map(|(key, _)| key);
        let mut keys = frequent.chain(&self.bounds).chain(&newer.bounds);
        let drifts = |key: &Key| {
            (self.share_below(key, true) - newer.share_below(key, true)).abs() > DRIFT_MAX
        };
        (self.column, self.kind, self.collation) != (newer.column, newer.kind, newer.collation)
            || (self.null_share() - newer.null_share()).abs() > DRIFT_MAX
            || keys.any(drifts)
    }

    /// The share of the rows that the histogram describes.
    fn other_share(&self) -> f64 {
        let frequent: f64 = self.frequent.iter().map(|(_, share)| f64::from(*share)).sum();
        (1.0 - self.null_share() - frequent / WHOLE).max(0.0)
    }

    fn share_below(&self, key: &Key, or_equal: bool) -> f64 {
        let is_below = |known: &Key| known < key || (or_equal && known == key);
        let frequent = self.frequent.iter().take_while(|(known, _)| is_below(known));
        let frequent: f64 = frequent.map(|(_, share)| f64::from(*share)).sum();
        let others = match self.bounds.partition_point(is_below) {
            0 => 0.0,
            passed if passed == self.bounds.len() => 1.0,
            passed => {
                let within = self.position(key, &self.bounds[passed - 1], &self.bounds[passed]);
                ((passed - 1) as f64 + within) / (self.bounds.len() - 1) as f64
            }
        };
        frequent / WHOLE + others * self.other_share()
    }

    /// Returns where a key lies in a bucket, from 0 to 1.
    fn position(&self, key: &Key, low: &Key, high: &Key) -> f64 {
        let common = low.0.iter().zip(&high.0).take_while(|(a, b)| a == b).count();
        let [key, low, high] = [key, low, high]
            .map(|it| it.number(self.kind).unwrap_or_else(|| leading(&it.0, common) as f64));
        Some((key - low) / (high - low)).filter(|it| it.is_finite()).unwrap_or(0.5).clamp(0.0, 1.0)
    }
}

fn has_labels(kind: Kind) -> bool {
    matches!(kind, Kind::Enum | Kind::Set)
}

/// Returns the eight bytes after the first `skipped` as a number. Missing ones are zero.
pub(crate) fn leading(bytes: &[u8], skipped: usize) -> u64 {
    let padded = bytes.iter().skip(skipped).copied().chain([0; 8]).take(8);
    padded.fold(0, |number, byte| (number << 8) | u64::from(byte))
}

/// FNV-1a, continued from an earlier hash. Stored keys depend on it.
pub(crate) fn hash(earlier: u64, bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    bytes.iter().fold(earlier ^ 0xcbf2_9ce4_8422_2325, step)
}

/// Reads the key of an integer, and returns the bytes after it too.
fn integer(bytes: &[u8]) -> Option<(f64, &[u8])> {
    let (length, start) = match *bytes.first()? {
        first @ 0x80..=0x90 => (first - 0x80, 0.0),
        first @ 0x6f..=0x7f => (0x7f - first, -1.0),
        _ => return None,
    };
    let (digits, rest) = bytes[1..].split_at_checked(length.into())?;
    Some((digits.iter().fold(start, |number, byte| number * 256.0 + f64::from(*byte)), rest))
}

/// Reads the exponent and the pairs of digits in the key of a DECIMAL.
fn magnitude(bytes: &[u8]) -> Option<f64> {
    let (exponent, pairs) = integer(bytes)?;
    let pairs = pairs.iter().rev().filter(|pair| **pair > 0);
    let fraction = pairs.fold(0.0, |fraction, pair| (fraction + f64::from(pair - 1)) / 100.0);
    Some(fraction * 10_f64.powf(exponent))
}
