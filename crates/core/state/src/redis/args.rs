//! Reading arguments.

pub use crate::keyspace::spec::is;

use super::errors::{DB_RANGE, INT_RANGE, NOT_A_NUMBER, NOT_AN_INTEGER, invalid_expire};
use crate::executor::CommandError;
use crate::keyspace::number::parse_integer;
use crate::keyspace::{BUCKETS, Bucket, Expiry, glob};

/// What a command's meaning may depend on.
#[derive(Clone, Copy, Debug)]
pub struct Context {
    /// Milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// The database that is selected.
    pub db: Bucket,
    /// The command's name, as the table has it.
    pub name: &'static str,
}

/// Whether a word of ours matches a glob, in letters of any case.
pub fn matches(pattern: &[u8], word: &str) -> bool {
    glob::matches(&pattern.to_ascii_lowercase(), word.to_ascii_lowercase().as_bytes())
}

/// A 64-bit integer.
pub fn integer(arg: &[u8]) -> Result<i64, CommandError> {
    parse_integer(arg).ok_or(NOT_AN_INTEGER)
}

/// A number that is not negative.
pub fn natural(arg: &[u8]) -> Result<u64, CommandError> {
    // Decimal, or hexadecimal as incarnations are shown.
    let text = std::str::from_utf8(arg).map_err(|_| NOT_AN_INTEGER)?;
    text.parse().map_err(|_| NOT_AN_INTEGER)
}

/// The number of a database.
pub fn database(arg: &[u8]) -> Result<Bucket, CommandError> {
    let number = integer(arg)?;
    if i32::try_from(number).is_err() {
        return Err(INT_RANGE);
    }
    match u16::try_from(number) {
        Ok(number) if number < BUCKETS => Ok(Bucket(number)),
        _ => Err(DB_RANGE),
    }
}

/// How an option gives an expiry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// EX: seconds from now.
    Seconds,
    /// PX: milliseconds from now.
    Millis,
    /// EXAT: seconds since the Unix epoch.
    AtSeconds,
    /// PXAT: milliseconds since the Unix epoch.
    AtMillis,
}

impl Unit {
    /// The unit that the option `arg` of SET and GETEX names.
    pub fn of_option(arg: &[u8]) -> Option<Unit> {
        [
            ("ex", Unit::Seconds),
            ("px", Unit::Millis),
            ("exat", Unit::AtSeconds),
            ("pxat", Unit::AtMillis),
        ]
        .into_iter()
        .find_map(|(word, unit)| is(arg, word).then_some(unit))
    }

    /// An expiry that lies `number` of these away; anything that fits 64 bits of milliseconds.
    pub fn expiry(self, number: i64, context: &Context) -> Result<Expiry, CommandError> {
        let invalid = || invalid_expire(context.name);
        let ms = match self {
            Unit::Seconds | Unit::AtSeconds => number.checked_mul(1000).ok_or_else(invalid)?,
            Unit::Millis | Unit::AtMillis => number,
        };
        match self {
            Unit::AtSeconds | Unit::AtMillis => Ok(Expiry::AtMs(ms)),
            Unit::Seconds | Unit::Millis => {
                if ms > 0 {
                    context.now_ms.checked_add(ms).ok_or_else(invalid)?;
                }
                Ok(Expiry::InMs(ms))
            }
        }
    }

    /// The same for a value that is being stored: it must lie ahead.
    pub fn positive(self, arg: &[u8], context: &Context) -> Result<Expiry, CommandError> {
        match integer(arg)? {
            number if number <= 0 => Err(invalid_expire(context.name)),
            number => self.expiry(number, context),
        }
    }
}

/// How long a command waits, in milliseconds; 0: for ever. Given in seconds, perhaps with a fraction.
pub fn timeout(arg: &[u8]) -> Result<u64, CommandError> {
    match double_or(arg, "ERR timeout is not a float or out of range")? {
        seconds if seconds < 0.0 => Err("ERR timeout is negative".into()),
        seconds if seconds * 1000.0 >= i64::MAX as f64 => Err("ERR timeout is out of range".into()),
        seconds => Ok((seconds * 1000.0).ceil() as u64),
    }
}

/// An integer that is not less than `least`, or else this error.
pub fn at_least(arg: &[u8], least: i64, wrong: &'static str) -> Result<i64, CommandError> {
    parse_integer(arg).filter(|number| *number >= least).ok_or(wrong.into())
}

/// How many of something: an integer whose negative is one too.
pub fn signed_count(arg: &[u8]) -> Result<i64, CommandError> {
    match integer(arg)? {
        i64::MIN => Err(format!(
            "ERR value is out of range, value must between {} and {}",
            -i64::MAX,
            i64::MAX
        )
        .into()),
        count => Ok(count),
    }
}

/// A floating-point number, or else this error.
pub fn double_or(arg: &[u8], wrong: impl Into<CommandError>) -> Result<f64, CommandError> {
    super::number::parse(arg).ok_or_else(|| wrong.into())
}

/// A floating-point number.
pub fn double(arg: &[u8]) -> Result<f64, CommandError> {
    double_or(arg, NOT_A_NUMBER)
}

/// Places from `start` to `end`, both included and negative from the end, of `length` elements: the
/// first one and how many.
pub fn places(length: u64, start: i64, end: i64) -> (u64, u64) {
    let length = length as i64;
    let from_end = |at: i64| if at < 0 { at.saturating_add(length) } else { at };
    let (start, end) = (from_end(start).max(0), from_end(end).min(length - 1));
    if start > end { (0, 0) } else { (start as u64, (end - start) as u64 + 1) }
}
