//! The patterns of DATE_FORMAT and STR_TO_DATE, and the numbering of weeks.

use super::parse::{Parsed, full_year};
use super::{DAY, DateTime, Time};
use crate::number::{digits, integer};

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const WEEKDAYS: [&str; 7] =
    ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

impl DateTime {
    pub(crate) fn day_of_year(&self) -> i64 {
        self.day_number() - DateTime::date(self.year, 1, 1).day_number() + 1
    }

    /// The year and the week under a mode of WEEK. Bit 0 says that weeks begin on Monday, and bit 1
    /// that the first days of a year may belong to the last week of the year before.
    pub(crate) fn week(&self, mode: i64) -> (i64, i64) {
        let (day, year) = (self.day_number(), self.year);
        let start = |year| first_week(year, mode);
        if self.month == 0 && day < start(year) {
            // MySQL's count of days wraps around, as if the date lay at the end of the year.
            let is_shared = start(year + 1) <= DateTime::date(year + 1, 1, 1).day_number();
            return match mode & 2 != 0 && is_shared {
                true => (i64::from(year) + 1, 1),
                false => (year.into(), i64::from((day - start(year)) as u32 / 7 + 1)),
            };
        }
        let year = match mode & 2 {
            0 if day < start(year) => return (year.into(), 0),
            0 => year,
            _ if day < start(year) => year.saturating_sub(1),
            _ if day >= start(year + 1) => year + 1,
            _ => year,
        };
        (year.into(), (day - start(year)) / 7 + 1)
    }
}

/// The day on which week 1 begins: the first week that lies wholly, or in some modes mostly, in the
/// year.
fn first_week(year: u16, mode: i64) -> i64 {
    let first = DateTime::date(year, 1, 1);
    let from_monday = mode & 1 == 1;
    let into_week = (first.weekday() + i64::from(!from_monday)) % 7;
    let counts = if from_monday == (mode & 4 == 0) { into_week < 4 } else { into_week == 0 };
    first.day_number() - into_week + if counts { 0 } else { 7 }
}

/// Formats a date and a time, or a time alone. `None` if the pattern needs a part that is missing.
pub(crate) fn format(pattern: &str, date: Option<DateTime>, time: Time) -> Option<String> {
    let (hour, minute, second, micros) = time.parts();
    let (clock, half) = ((hour + 11) % 12 + 1, if hour % 24 < 12 { "AM" } else { "PM" });
    let DateTime { year, month, day, .. } = date.unwrap_or_default();
    let month_name = || MONTHS.get(usize::from(month).checked_sub(1)?);
    let weekday = || date.filter(|_| year != 0 || month != 0).map(|date| date.weekday() as usize);
    let week = |mode| date.map(|date| date.week(mode));
    let mut out = String::from(if time.micros < 0 { "-" } else { "" });
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        if character != '%' {
            out.push(character);
            continue;
        }
        out += &match characters.next().unwrap_or('%') {
            'Y' => format!("{year:04}"),
            'y' => format!("{:02}", year % 100),
            'M' => (*month_name()?).to_owned(),
            'b' => month_name()?[..3].to_owned(),
            'm' => format!("{month:02}"),
            'c' => month.to_string(),
            'D' => match (date?.day % 10, day / 10) {
                (unit @ 1..=3, 0 | 2 | 3) => {
                    format!("{day}{}", ["st", "nd", "rd"][unit as usize - 1])
                }
                _ => format!("{day}th"),
            },
            'd' => format!("{day:02}"),
            'e' => day.to_string(),
            'j' => format!("{:03}", date?.day_of_year()),
            'W' => WEEKDAYS[weekday()?].to_owned(),
            'a' => WEEKDAYS[weekday()?][..3].to_owned(),
            'w' => ((weekday()? + 1) % 7).to_string(),
            'U' => format!("{:02}", week(0)?.1),
            'u' => format!("{:02}", week(1)?.1),
            'V' => format!("{:02}", week(2)?.1),
            'v' => format!("{:02}", week(3)?.1),
            'X' => format!("{:04}", week(2)?.0),
            'x' => format!("{:04}", week(3)?.0),
            'H' => format!("{hour:02}"),
            'k' => hour.to_string(),
            'h' | 'I' => format!("{clock:02}"),
            'l' => clock.to_string(),
            'i' => format!("{minute:02}"),
            'S' | 's' => format!("{second:02}"),
            'f' => format!("{micros:06}"),
            'p' => half.to_owned(),
            'r' => format!("{clock:02}:{minute:02}:{second:02} {half}"),
            'T' => format!("{hour:02}:{minute:02}:{second:02}"),
            other => other.to_string(),
        };
    }
    Some(out)
}

/// Whether `pattern` has one of the specifiers `letters`.
pub(crate) fn mentions(pattern: &str, letters: &str) -> bool {
    let pattern = pattern.replace("%%", "");
    pattern.split('%').skip(1).any(|rest| rest.starts_with(|c| letters.contains(c)))
}

/// Reads `text` by a pattern. Parts that the text lacks are zero.
pub(crate) fn scan(pattern: &str, text: &[u8]) -> Option<Parsed> {
    let pattern = pattern.replace("%r", "%I:%i:%S %p").replace("%T", "%H:%i:%S");
    let mut scanner = Scanner { rest: text, ..Scanner::default() };
    let mut wanted = pattern.bytes().filter(|byte| !byte.is_ascii_whitespace());
    while let Some(byte) = wanted.next() {
        scanner.rest = scanner.rest.trim_ascii_start();
        match byte {
            _ if scanner.rest.is_empty() => break,
            b'%' => scanner.field(wanted.next()?)?,
            _ => scanner.rest = scanner.rest.strip_prefix(&[byte])?,
        }
    }
    let has_garbage = !scanner.rest.trim_ascii().is_empty();
    Some(Parsed {
        value: scanner.finish()?,
        has_time: true,
        has_garbage,
        has_bad_offset: false,
        utc: None,
    })
}

#[derive(Default)]
struct Scanner<'a> {
    rest: &'a [u8],
    value: DateTime,
    /// Whether it is the afternoon, if the hour is that of a 12-hour clock.
    afternoon: Option<bool>,
    day_of_year: Option<i64>,
    /// The number of the week, and its mode.
    week: Option<(i64, i64)>,
    weekday: Option<i64>,
}

impl Scanner<'_> {
    fn field(&mut self, letter: u8) -> Option<()> {
        let before = self.rest.len();
        match letter {
            b'Y' | b'y' | b'X' | b'x' => {
                let year = self.number(if letter == b'y' { 2 } else { 4 })?.into();
                let is_short = before - self.rest.len() <= 2;
                self.value.year = if is_short { full_year(year) } else { year } as u16;
            }
            b'm' | b'c' => self.value.month = self.number(2)? as u8,
            b'M' | b'b' => self.value.month = self.name(&MONTHS)? as u8 + 1,
            b'd' | b'e' => self.value.day = self.number(2)? as u8,
            b'D' => {
                self.value.day = self.number(2)? as u8;
                self.rest = self.rest.get(2..).unwrap_or_default();
            }
            b'H' | b'k' => self.value.hour = self.number(2)? as u8,
            b'h' | b'I' | b'l' => {
                self.value.hour = self.number(2).filter(|hour| (1..=12).contains(hour))? as u8 % 12;
                self.afternoon = Some(false);
            }
            b'i' => self.value.minute = self.number(2)? as u8,
            b's' | b'S' => self.value.second = self.number(2)? as u8,
            b'f' => {
                let fraction = self.number(6)? as u32;
                self.value.micros = fraction * 10_u32.pow(6 - (before - self.rest.len()) as u32);
            }
            b'p' => self.afternoon = Some(self.afternoon.and(self.name(&["AM", "PM"]))? == 1),
            b'j' => self.day_of_year = Some(self.number(3)?),
            b'W' | b'a' => self.weekday = Some(self.name(&WEEKDAYS)? as i64),
            b'w' => self.weekday = Some((self.number(1).filter(|day| *day < 7)? + 6) % 7),
            b'U' | b'V' => self.week = Some((self.number(2)?, 0)),
            b'u' | b'v' => self.week = Some((self.number(2)?, 1)),
            b'.' => self.take(u8::is_ascii_punctuation),
            b'@' => self.take(u8::is_ascii_alphabetic),
            b'#' => self.take(u8::is_ascii_digit),
            _ => return None,
        }
        Some(())
    }

    fn finish(&self) -> Option<DateTime> {
        let mut value = self.value;
        value.hour += 12 * u8::from(self.afternoon == Some(true));
        if value.month > 12
            || value.day > 31
            || value.hour > 23
            || value.minute.max(value.second) > 59
        {
            return None;
        }
        let day = match (self.week, self.weekday, self.day_of_year) {
            (Some((week, mode)), Some(weekday), _) => {
                first_week(value.year, mode) + (week - 1) * 7 + (weekday + 1 - mode) % 7
            }
            (_, _, Some(day @ 1..)) => DateTime::date(value.year, 1, 1).day_number() + day - 1,
            _ => return Some(value),
        };
        DateTime::from_micros(day * DAY + value.time().micros, 0)
    }

    fn number(&mut self, width: usize) -> Option<i64> {
        let found = digits(&self.rest[..width.min(self.rest.len())]).0;
        self.rest = &self.rest[found.len()..];
        (!found.is_empty()).then(|| integer(found) as i64)
    }

    /// The only one of `names` that begins with the next word.
    fn name(&mut self, names: &[&str]) -> Option<usize> {
        let start = self.rest;
        self.take(u8::is_ascii_alphabetic);
        let word = &start[..start.len() - self.rest.len()];
        let begins = |at: &usize| {
            names[*at].as_bytes().get(..word.len()).is_some_and(|n| n.eq_ignore_ascii_case(word))
        };
        let mut found = (0..names.len()).filter(begins);
        found.next().filter(|_| found.next().is_none())
    }

    fn take(&mut self, test: fn(&u8) -> bool) {
        self.rest = &self.rest[self.rest.iter().take_while(|byte| test(byte)).count()..];
    }
}
