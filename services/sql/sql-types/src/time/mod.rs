//! Dates and times, including the zero dates that calendar libraries cannot hold.

pub(crate) mod format;
pub(crate) mod interval;
pub(crate) mod parse;
mod reading;
mod zone;

pub use reading::DateReading;
pub use zone::TimeZone;

use crate::{Decimal, SqlMode};
use std::fmt;

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;
/// `TO_DAYS('1970-01-01')`.
const UNIX_EPOCH_DAY: i64 = 719_528;
/// `TO_DAYS('9999-12-31')`.
const LAST_DAY: i64 = 3_652_424;

/// A date with a time of day, without a zone. The default is `0000-00-00 00:00:00`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DateTime {
    /// 0 to 9999.
    pub year: u16,
    /// 0 to 12.
    pub month: u8,
    /// 0 to 31.
    pub day: u8,
    /// 0 to 23.
    pub hour: u8,
    /// 0 to 59.
    pub minute: u8,
    /// 0 to 59.
    pub second: u8,
    /// The fraction of the second.
    pub micros: u32,
    /// How many digits of the fraction are shown, 0 to 6.
    pub digits: u8,
}

/// A time of day or a duration of less than 839 hours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Time {
    /// The duration, which may be negative.
    pub micros: i64,
    /// How many digits of the fraction are shown, 0 to 6.
    pub digits: u8,
}

impl DateTime {
    /// The time in UTC, or the zero date beyond the year 9999.
    pub fn from_unix_micros(micros: i64) -> DateTime {
        DateTime::from_micros(micros.saturating_add(UNIX_EPOCH_DAY * DAY), 6).unwrap_or_default()
    }

    /// The time since the Unix epoch, if `self` is in UTC.
    pub fn unix_micros(&self) -> i64 {
        self.total_micros() - UNIX_EPOCH_DAY * DAY
    }

    /// Whether it is the zero date.
    pub fn is_zero(&self) -> bool {
        self.packed() == 0
    }

    /// The inverse of `total_micros`, within the years 0 to 9999.
    pub(crate) fn from_micros(micros: i64, digits: u8) -> Option<DateTime> {
        let number = micros.div_euclid(DAY);
        if !(1..=LAST_DAY).contains(&number) {
            return None;
        }
        let mut year = (number * 400 / 146_097 + 1) as u16;
        while DateTime::date(year, 1, 1).day_number() > number {
            year -= 1;
        }
        let (mut month, mut day) = (1, number - DateTime::date(year, 1, 1).day_number() + 1);
        while day > days_in_month(year, month).into() {
            day -= i64::from(days_in_month(year, month));
            month += 1;
        }
        Some(DateTime::date(year, month, day as u8).at(micros.rem_euclid(DAY), digits))
    }

    pub(crate) fn date(year: u16, month: u8, day: u8) -> DateTime {
        DateTime { year, month, day, ..DateTime::default() }
    }

    /// The same date at another time of day.
    pub(crate) fn at(self, micros: i64, digits: u8) -> DateTime {
        let (hour, minute, second, micros) = Time { micros, digits }.parts();
        DateTime { hour: hour as u8, minute, second, micros, digits, ..self }
    }

    pub(crate) fn midnight(self) -> DateTime {
        DateTime::date(self.year, self.month, self.day)
    }

    #[inline]
    pub(crate) fn time(&self) -> Time {
        let seconds = i64::from(self.hour) * 3600 + i64::from(self.minute) * 60;
        let micros = (seconds + i64::from(self.second)) * SECOND + i64::from(self.micros);
        Time { micros, digits: self.digits }
    }

    /// The result of TO_DAYS. In MySQL's calendar the year 0 is not a leap year.
    pub(crate) fn day_number(&self) -> i64 {
        let before = i64::from(self.year.saturating_sub(1));
        let years = i64::from(self.year) * 365 + before / 4 - before / 100 + before / 400;
        let months: i64 = (1..self.month).map(|m| i64::from(days_in_month(self.year, m))).sum();
        match (self.year, self.month) {
            (0, 0) => 0,
            // The month 0 has 31 days and lies before January.
            (_, 0) => years - 31 + i64::from(self.day),
            _ => years + months + i64::from(self.day),
        }
    }

    pub(crate) fn total_micros(&self) -> i64 {
        self.day_number() * DAY + self.time().micros
    }

    /// 0 for Monday to 6 for Sunday.
    pub(crate) fn weekday(&self) -> i64 {
        (self.day_number() + 5) % 7
    }

    /// A number that sorts as the dates do, zero dates included. Rows and keys store it.
    #[inline]
    pub(crate) fn packed(&self) -> u64 {
        let days = (i64::from(self.year) * 13 + i64::from(self.month)) * 32 + i64::from(self.day);
        (days * DAY + self.time().micros) as u64
    }

    pub(crate) fn unpack(packed: u64, digits: u8) -> DateTime {
        DateTime::unpack_days(packed / DAY as u64).at((packed % DAY as u64) as i64, digits.min(6))
    }

    #[inline]
    pub(crate) fn unpack_days(days: u64) -> DateTime {
        DateTime::date((days / 32 / 13) as u16, (days / 32 % 13) as u8, days as u8 % 32)
    }

    /// Whether it has a month and a day, so that calendar arithmetic is possible.
    pub(crate) fn is_complete(&self) -> bool {
        self.month != 0 && self.day != 0
    }

    /// Whether `mode` accepts this date.
    pub(crate) fn is_allowed(&self, mode: SqlMode) -> bool {
        if self.is_zero() {
            !mode.has(SqlMode::NO_ZERO_DATE)
        } else if !self.is_complete() {
            !mode.has(SqlMode::NO_ZERO_IN_DATE)
        } else {
            self.day <= days_in_month(self.year, self.month)
                || mode.has(SqlMode::ALLOW_INVALID_DATES)
        }
    }

    pub(crate) fn truncate(self, digits: u8) -> DateTime {
        DateTime { micros: self.micros - self.micros % unit(digits) as u32, digits, ..self }
    }

    /// Rounds the fraction. `None` if that leads beyond the calendar.
    pub(crate) fn round(self, digits: u8, mode: SqlMode) -> Option<DateTime> {
        let micros = self.time().round(digits, mode).micros;
        if micros < DAY {
            return Some(self.at(micros, digits));
        }
        let next = DateTime::from_micros((self.day_number() + 1) * DAY, digits);
        next.filter(|_| self.is_complete())
    }

    /// `YYYYMMDD`.
    pub(crate) fn date_number(&self) -> i64 {
        i64::from(self.year) * 10_000 + i64::from(self.month) * 100 + i64::from(self.day)
    }

    /// `YYYYMMDDhhmmss.ffffff`.
    pub(crate) fn number(&self) -> Decimal {
        Decimal::from(self.date_number() * 1_000_000).plus(&self.time().number())
    }

    pub(crate) fn date_text(&self) -> String {
        format!("{:04}-{:02}-{:02}", self.year, self.month, self.day)
    }
}

impl Time {
    /// `838:59:59`.
    pub(crate) const MICROS_MAX: i64 = 839 * HOUR - SECOND;

    /// Hours, minutes, seconds and microseconds, without the sign.
    pub fn parts(&self) -> (u32, u8, u8, u32) {
        let micros = self.micros.saturating_abs();
        let (minute, second) = ((micros / MINUTE % 60) as u8, (micros / SECOND % 60) as u8);
        ((micros / HOUR) as u32, minute, second, (micros % SECOND) as u32)
    }

    /// The nearest time within the range of TIME.
    pub(crate) fn clamped(self) -> Time {
        Time { micros: self.micros.clamp(-Time::MICROS_MAX, Time::MICROS_MAX), ..self }
    }

    pub(crate) fn round(self, digits: u8, mode: SqlMode) -> Time {
        let unit = unit(digits);
        let half = if mode.has(SqlMode::TIME_TRUNCATE_FRACTIONAL) { 0 } else { unit / 2 };
        let micros = self.micros.saturating_add(half * self.micros.signum()) / unit * unit;
        Time { micros, digits }
    }

    /// `hhmmss.ffffff`.
    pub(crate) fn number(&self) -> Decimal {
        let (hour, minute, second, micros) = self.parts();
        let whole = i128::from(hour) * 10_000 + i128::from(minute) * 100 + i128::from(second);
        let mantissa = (whole * 1_000_000 + i128::from(micros)) * i128::from(self.micros.signum());
        Decimal::new(mantissa, 6).truncate(self.digits.into())
    }
}

/// The microseconds in the last of `digits` digits.
fn unit(digits: u8) -> i64 {
    10_i64.pow(6 - u32::from(digits.min(6)))
}

pub(crate) fn days_in_month(year: u16, month: u8) -> u8 {
    let every = |years| year.is_multiple_of(years);
    match month {
        2 => 28 + u8::from(year != 0 && every(4) && (!every(100) || every(400))),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

impl fmt::Display for DateTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.date_text(), self.time())
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (hour, minute, second, micros) = self.parts();
        let sign = if self.micros < 0 { "-" } else { "" };
        write!(f, "{sign}{hour:02}:{minute:02}:{second:02}")?;
        match usize::from(self.digits.min(6)) {
            0 => Ok(()),
            width => write!(f, ".{:0width$}", i64::from(micros) / unit(self.digits)),
        }
    }
}
