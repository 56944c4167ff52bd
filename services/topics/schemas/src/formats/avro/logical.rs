//! The values that Avro's logical types allow. A consumer's library fails at any other, and its
//! partition then stands still.

use super::codec::latin1;
use crate::formats::excerpt;
use serde_json::Value;

/// The days of the years 1 to 9999, counted from 1970.
const FIRST_DAY: i128 = -719_162;
const END_DAY: i128 = 2_932_897;
const DAY_MS: i128 = 86_400_000;
/// A decimal with more bytes is checked only by its length.
const DECIMAL_BYTES_MAX: usize = 16;

/// The logical types within a type, up to the named types in it, which have their own.
#[derive(Debug, Default)]
pub(super) enum Logical {
    #[default]
    None,
    /// A date or a timestamp, in units of which a day has so many.
    Instant(i128),
    /// A time of day, likewise.
    Time(i128),
    Uuid,
    /// A decimal with this precision and scale.
    Decimal(u64, u64),
    /// Those of a union's branches, or the one of an array's items or a map's values.
    Parts(Vec<Logical>),
}

impl Logical {
    /// The specification has readers ignore a logical type that is unknown or on the wrong type.
    pub fn of(json: &Value) -> Logical {
        let parts = |parts: Vec<Logical>| match parts.iter().all(|it| matches!(it, Logical::None)) {
            true => Logical::None,
            false => Logical::Parts(parts),
        };
        if let Value::Array(branches) = json {
            return parts(branches.iter().map(Logical::of).collect());
        }
        let [base, name] =
            ["type", "logicalType"].map(|key| json[key].as_str().unwrap_or_default());
        match (base, name) {
            ("array", _) => parts(vec![Logical::of(&json["items"])]),
            ("map", _) => parts(vec![Logical::of(&json["values"])]),
            ("int", "date") => Logical::Instant(1),
            ("long", "timestamp-millis" | "local-timestamp-millis") => Logical::Instant(DAY_MS),
            ("long", "timestamp-micros" | "local-timestamp-micros") => {
                Logical::Instant(DAY_MS * 1_000)
            }
            ("long", "timestamp-nanos" | "local-timestamp-nanos") => {
                Logical::Instant(DAY_MS * 1_000_000)
            }
            ("int", "time-millis") => Logical::Time(DAY_MS),
            ("long", "time-micros") => Logical::Time(DAY_MS * 1_000),
            ("string", "uuid") => Logical::Uuid,
            ("bytes" | "fixed", "decimal") => {
                let precision = json["precision"].as_u64().filter(|it| *it > 0);
                let scale = json["scale"].as_u64().unwrap_or(0);
                precision.map_or(Logical::None, |precision| Logical::Decimal(precision, scale))
            }
            _ => Logical::None,
        }
    }

    /// That of a branch, or with 0 that of the items.
    pub fn part(&self, index: usize) -> &Logical {
        match self {
            Logical::Parts(parts) => &parts[index],
            _ => &Logical::None,
        }
    }

    /// Whether its values are numbers in some unit.
    pub fn has_unit(&self) -> bool {
        matches!(self, Logical::Instant(_) | Logical::Time(_) | Logical::Decimal(..))
    }

    /// Whether the same bytes stand for another number or time in the other type.
    pub fn differs_in_unit(&self, other: &Logical) -> bool {
        match (self, other) {
            (Logical::Instant(own), Logical::Instant(other))
            | (Logical::Time(own), Logical::Time(other)) => own != other,
            (Logical::Decimal(_, own), Logical::Decimal(_, other)) => own != other,
            _ => self.has_unit() && other.has_unit(),
        }
    }

    /// Checks a value that fits the annotated type.
    pub fn check(&self, value: &Value) -> Result<(), String> {
        let number = || i128::from(value.as_i64().unwrap_or(0));
        let expected = match *self {
            Logical::Instant(day) if !(FIRST_DAY * day..END_DAY * day).contains(&number()) => {
                "a time in the years 1 to 9999, counted from 1970 in the unit of its logical type"
                    .to_owned()
            }
            Logical::Time(day) if !(0..day).contains(&number()) => {
                format!("a time of day from 0 to {}", day - 1)
            }
            Logical::Uuid if !is_uuid(value.as_str().unwrap_or_default()) => "a UUID".to_owned(),
            Logical::Decimal(digits, _) if !fits(&latin1(value).unwrap_or_default(), digits) => {
                format!("a decimal of {digits} digits, as its unscaled value in two's complement")
            }
            _ => return Ok(()),
        };
        Err(format!("got {}, expected {expected}", excerpt(value)))
    }
}

fn is_uuid(text: &str) -> bool {
    let is_right = |(at, byte): (usize, u8)| match at {
        8 | 13 | 18 | 23 => byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    };
    text.len() == 36 && text.bytes().enumerate().all(is_right)
}

/// Whether a big-endian number in two's complement has at most so many decimal digits.
fn fits(mut bytes: &[u8], digits: u64) -> bool {
    while let [0, 0..0x80, ..] | [0xff, 0x80..=0xff, ..] = bytes {
        bytes = &bytes[1..];
    }
    if bytes.len() > DECIMAL_BYTES_MAX {
        // It is at least 2 to this power, and a digit takes less than 3.33 bits.
        return (bytes.len() as u64 * 8 - 9) * 100 < digits.saturating_mul(333);
    }
    let Some((first, rest)) = bytes.split_first() else { return false };
    let number =
        rest.iter().fold(i128::from(first.cast_signed()), |it, low| it << 8 | *low as i128);
    number.unsigned_abs().checked_ilog10().is_none_or(|log| u64::from(log) < digits)
}
