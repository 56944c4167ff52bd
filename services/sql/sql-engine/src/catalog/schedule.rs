//! The times at which an event runs.
//!
//! Intervals of days and months follow the calendar of the event's time zone, so a daily event
//! keeps its hour when the clocks change. Shorter ones count seconds.

use super::programs::{Event, Interval, Schedule};
use sql_types::{DateTime, TimeZone};

const DAY: i64 = 86_400;
const MICROS: i64 = 1_000_000;
/// The parts of units, each with its length in seconds or months.
const PARTS: [(&str, i64); 8] = [
    ("YEAR", 12),
    ("QUARTER", 3),
    ("MONTH", 1),
    ("WEEK", 7 * DAY),
    ("DAY", DAY),
    ("HOUR", 3600),
    ("MINUTE", 60),
    ("SECOND", 1),
];

impl Interval {
    /// Whether a unit is counted in months rather than seconds.
    pub fn counts_months(unit: &str) -> bool {
        unit.starts_with("YEAR") || matches!(unit, "QUARTER" | "MONTH")
    }

    /// What stands before the unit, such as `2` or `'1:30'`.
    pub fn amount(&self) -> String {
        let place = |name: &str| PARTS.iter().position(|(part, _)| *part == name).unwrap_or(0);
        let Some((first, last)) = self.unit.split_once('_') else {
            return (self.length / PARTS[place(&self.unit)].1).to_string();
        };
        let (mut text, mut left) = (String::from("'"), self.length);
        for (name, length) in
            PARTS[place(first)..=place(last)].iter().filter(|it| it.0 != "QUARTER")
        {
            let separator = match *name {
                _ if *name == last => "'",
                "YEAR" => "-",
                "DAY" => " ",
                _ => ":",
            };
            text += &format!("{}{separator}", left / length);
            left %= length;
        }
        text
    }
}

impl Event {
    /// The zone of its schedule.
    pub fn zone(&self) -> TimeZone {
        TimeZone::parse(&self.time_zone).unwrap_or_default()
    }

    /// A time in the event's zone.
    pub fn local(&self, seconds: i64) -> DateTime {
        local(seconds, &self.zone())
    }
}

impl Schedule {
    /// The last time to run that is not after `now`, and the first that is.
    pub fn around(&self, now: i64, zone: &TimeZone) -> (Option<i64>, Option<i64>) {
        let (ends, Some(interval)) = (self.ends.unwrap_or(i64::MAX), &self.interval) else {
            return if now < self.starts {
                (None, Some(self.starts))
            } else {
                (Some(self.starts), None)
            };
        };
        if now < self.starts {
            return (None, Some(self.starts));
        }
        // No month is longer than this, and the clocks change by less than a day.
        let longest =
            interval.length * if Interval::counts_months(&interval.unit) { 31 * DAY } else { 1 };
        let is_exact = !Interval::counts_months(&interval.unit) && longest % DAY != 0;
        let elapsed = now.min(ends) - self.starts - if is_exact { 0 } else { DAY };
        let mut count = elapsed.max(0) / longest;
        while self.nth(count + 1, interval, zone) <= now.min(ends) {
            count += 1;
        }
        let next = self.nth(count + 1, interval, zone);
        (
            Some(self.nth(count, interval, zone)),
            Some(next).filter(|it| *it <= ends && *it < i64::MAX),
        )
    }

    /// The time after `count` intervals, or `i64::MAX` beyond the year 9999.
    fn nth(&self, count: i64, interval: &Interval, zone: &TimeZone) -> i64 {
        let (length, start) = (count * interval.length, local(self.starts, zone));
        let time = if Interval::counts_months(&interval.unit) {
            add_months(start, length)
        } else if interval.length % DAY == 0 {
            DateTime::from_unix_micros(start.unix_micros() + length * MICROS)
        } else {
            return self.starts + length;
        };
        if time.is_zero() { i64::MAX } else { zone.to_utc(time).unix_micros() / MICROS }
    }
}

fn local(seconds: i64, zone: &TimeZone) -> DateTime {
    DateTime { digits: 0, ..zone.to_local(DateTime::from_unix_micros(seconds * MICROS)) }
}

/// A day that the month lacks becomes its last.
fn add_months(time: DateTime, count: i64) -> DateTime {
    let months = i64::from(time.year) * 12 + i64::from(time.month) - 1 + count;
    let (year, month) = (months / 12, (months % 12 + 1) as u8);
    let days = match month {
        2 => 28 + u8::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    };
    match year {
        ..=9999 => DateTime { year: year as u16, month, day: time.day.min(days), ..time },
        _ => DateTime::default(),
    }
}

#[cfg(test)]
#[test]
fn days_and_months_follow_the_calendar_of_the_zone() {
    let zone = TimeZone::parse("Europe/Berlin").unwrap();
    let at = |month, day, hour| {
        let local = DateTime { year: 2024, month, day, hour, ..DateTime::default() };
        zone.to_utc(local).unix_micros() / MICROS
    };
    let every = |length, unit: &str, ends| {
        let interval = Some(Interval { unit: unit.into(), length });
        Schedule { starts: at(1, 31, 6), ends, interval }
    };
    let (now, both) = (at(3, 30, 12), |last, next| (Some(last), Some(next)));
    assert_eq!(every(1, "MONTH", None).around(now, &zone), both(at(2, 29, 6), at(3, 31, 6)));
    assert_eq!(every(DAY, "DAY", None).around(now, &zone), both(at(3, 30, 6), at(3, 31, 6)));
    assert_eq!(every(7, "SECOND", None).around(at(1, 31, 6) + 7, &zone).1, Some(at(1, 31, 6) + 14));
    assert_eq!(every(DAY, "DAY", Some(at(2, 2, 6))).around(now, &zone), (Some(at(2, 2, 6)), None));
}
