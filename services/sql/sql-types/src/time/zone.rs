//! Time zones: `SYSTEM`, fixed offsets, and the names of the IANA database.

use super::{DAY, DateTime, HOUR, MINUTE, SECOND};
use crate::{Error, Result, number};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// A value of `time_zone`. The default, `SYSTEM`, is UTC on every node.
#[derive(Clone, Debug, Default)]
pub struct TimeZone(Rule);

#[derive(Clone, Debug, Default)]
enum Rule {
    #[default]
    System,
    OffsetMicros(i64),
    /// With whether it or a clone has met a local time that occurs twice.
    Named(jiff::tz::TimeZone, Arc<AtomicBool>),
}

impl TimeZone {
    /// Parses `SYSTEM`, `+05:30` or `Europe/Berlin`.
    pub fn parse(text: &str) -> Result<TimeZone> {
        let rule = if text.eq_ignore_ascii_case("SYSTEM") {
            Some(Rule::System)
        } else if let Some(offset) = parse_offset(text.as_bytes()) {
            Some(Rule::OffsetMicros(offset))
        } else {
            let known = jiff::tz::TimeZone::get(text).ok().filter(|zone| !zone.is_unknown());
            known.map(|zone| Rule::Named(zone, Arc::default()))
        };
        let unknown = || Error::new(1298, format!("Unknown or incorrect time zone: '{text:.64}'"));
        rule.map(TimeZone).ok_or_else(unknown)
    }

    /// All zones of the IANA database.
    pub fn all_named() -> impl Iterator<Item = TimeZone> {
        jiff::tz::db().available().filter_map(|name| TimeZone::parse(name.as_str()).ok())
    }

    /// Whether its offset is always 0.
    pub fn is_utc(&self) -> bool {
        match &self.0 {
            Rule::System => true,
            Rule::OffsetMicros(offset) => *offset == 0,
            Rule::Named(zone, _) => matches!(zone.iana_name(), Some("UTC" | "Etc/UTC" | "GMT")),
        }
    }

    /// The local time at the instant `utc`. The zero date stays what it is.
    pub fn to_local(&self, utc: DateTime) -> DateTime {
        shift(utc, self.offset_at(&utc, 0))
    }

    /// The instant of a local time. A time that occurs twice means the first, and a time that the
    /// clocks skip means the end of the gap.
    pub fn to_utc(&self, local: DateTime) -> DateTime {
        let (before, after) = (self.offset_at(&local, -DAY), self.offset_at(&local, DAY));
        let fits = |offset: &i64| self.offset_at(&local, -offset) == *offset;
        if let Some(offset) = [before, after].into_iter().find(fits) {
            if let Rule::Named(_, is_ambiguous) = &self.0
                && offset != after
                && fits(&after)
            {
                is_ambiguous.store(true, Relaxed);
            }
            return shift(local, -offset);
        }
        let (mut low, mut high) = (-after / SECOND, -before / SECOND);
        while low + 1 < high {
            let middle = low.midpoint(high);
            *if self.offset_at(&local, middle * SECOND) == after { &mut high } else { &mut low } =
                middle;
        }
        shift(local, high * SECOND)
    }

    /// Whether it has converted a local time that occurs twice since this was last called.
    pub fn take_ambiguity(&self) -> bool {
        matches!(&self.0, Rule::Named(_, is_ambiguous) if is_ambiguous.swap(false, Relaxed))
    }

    /// Whether the offset changes within a day of `local`.
    pub(crate) fn changes_near(&self, local: &DateTime) -> bool {
        self.offset_at(local, -DAY) != self.offset_at(local, DAY)
    }

    /// The offset from UTC at `later_micros` after the instant `utc`.
    fn offset_at(&self, utc: &DateTime, later_micros: i64) -> i64 {
        match &self.0 {
            Rule::System => 0,
            Rule::OffsetMicros(offset) => *offset,
            Rule::Named(zone, _) => {
                let second = (utc.unix_micros() + later_micros).div_euclid(SECOND);
                let instant = jiff::Timestamp::from_second(second);
                instant.map_or(0, |instant| i64::from(zone.to_offset(instant).seconds()) * SECOND)
            }
        }
    }
}

pub(crate) fn shift(time: DateTime, micros: i64) -> DateTime {
    if micros == 0 || !time.is_complete() {
        return time;
    }
    DateTime::from_micros(time.total_micros() + micros, time.digits).unwrap_or(time)
}

/// Reads `+hh:mm` within MySQL's range, as microseconds.
pub(super) fn parse_offset(text: &[u8]) -> Option<i64> {
    let [sign @ (b'+' | b'-'), rest @ ..] = text else { return None };
    let (hours @ ([_] | [_, _]), [b':', rest @ ..]) = number::digits(rest) else { return None };
    let (minutes @ ([_] | [_, _]), []) = number::digits(rest) else { return None };
    let (hours, minutes) = (number::integer(hours) as i64, number::integer(minutes) as i64);
    let offset = (hours * HOUR + minutes * MINUTE) * if *sign == b'-' { -1 } else { 1 };
    (minutes < 60 && -14 * HOUR < offset && offset <= 14 * HOUR).then_some(offset)
}

impl fmt::Display for TimeZone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Rule::System => f.write_str("SYSTEM"),
            Rule::OffsetMicros(offset) => {
                let (sign, minutes) = (if *offset < 0 { '-' } else { '+' }, offset.abs() / MINUTE);
                write!(f, "{sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
            Rule::Named(zone, _) => f.write_str(zone.iana_name().unwrap_or("UTC")),
        }
    }
}

impl Serialize for TimeZone {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for TimeZone {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TimeZone, D::Error> {
        TimeZone::parse(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}
