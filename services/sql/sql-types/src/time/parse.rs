//! The many ways in which MySQL accepts a date or time as a string or a number.

use super::zone::{parse_offset, shift};
use super::{DateTime, HOUR, MINUTE, SECOND, Time, TimeZone};
use crate::number::{digits, integer};
use crate::{Decimal, SqlMode};

/// A date whose fields are in range. Whether the day exists is for `DateTime::is_allowed`.
pub(crate) struct Parsed {
    pub value: DateTime,
    pub has_time: bool,
    pub has_garbage: bool,
    /// Whether a sign follows the time, but no offset that MySQL accepts: `+0200`, `+02` or `-00:00`.
    pub has_bad_offset: bool,
    /// The time in UTC if the text has an offset. In the repeated hour, `value` does not tell it.
    pub utc: Option<DateTime>,
}

/// Reads `2020-01-31 10:00:00.5+01:00`, `20/1/31`, `20200131100000` and the like.
pub(crate) fn datetime(text: &[u8], zone: &TimeZone) -> Option<Parsed> {
    let mut rest = text.trim_ascii();
    let run = rest.iter().take_while(|&&byte| byte.is_ascii_digit() || byte == b'T').count();
    let compact = run > 4 && matches!(rest.get(run), None | Some(b'.'));
    let mut fields = [0; 6];
    let (mut count, mut year_digits) = (0, 0);
    while count < 6 {
        let mut field = digits(rest).0;
        if compact {
            let width = if count == 0 && (run == 8 || run >= 14) { 4 } else { 2 };
            field = &field[..field.len().min(width)];
        }
        if field.is_empty() {
            break;
        }
        if count == 0 {
            year_digits = field.len();
        }
        fields[count] = integer(field);
        rest = &rest[field.len()..];
        count += 1;
        if let (3, [b'T', after @ ..]) = (count, rest) {
            rest = after;
        } else if count < 6 {
            let is_separator = |b: &&u8| b.is_ascii_punctuation() || b.is_ascii_whitespace();
            let (separator, after) = rest.split_at(rest.iter().take_while(is_separator).count());
            if count != 3 && separator.iter().any(u8::is_ascii_whitespace) {
                return None;
            }
            rest = after;
        }
    }
    if count < 3 {
        return None;
    }
    let (micros, shown, rest) = if count == 6 { fraction(rest) } else { (0, 0, rest) };
    if year_digits == 2 && (fields != [0; 6] || micros != 0) {
        fields[0] = full_year(fields[0]);
    }
    let mut value = add_fraction(from_fields(fields)?, micros, shown);
    let offset = parse_offset(rest).filter(|_| value.is_allowed(SqlMode::default()));
    let utc = offset.map(|offset| shift(value, -offset));
    value = utc.map_or(value, |utc| zone.to_local(utc));
    // A fraction that rounds up beyond the calendar is lost.
    let overflows = micros == SECOND && fields == [9999, 12, 31, 23, 59, 59];
    let has_garbage = overflows || (offset.is_none() && !rest.is_empty());
    let has_bad_offset = count == 6 && matches!(rest, [b'+' | b'-', ..]) && !is_offset(rest);
    Some(Parsed { value, has_time: count > 3, has_garbage, has_bad_offset, utc })
}

/// Returns a date and time such as `2020-01-31T10:00:00+01:00` without its offset, if it has one.
pub fn without_offset(text: &[u8]) -> Option<&[u8]> {
    let (local, offset) = text.trim_ascii_end().split_last_chunk::<6>()?;
    (is_offset(offset) && datetime(text, &TimeZone::default())?.utc.is_some()).then_some(local)
}

fn is_offset(text: &[u8]) -> bool {
    matches!(text, [_, _, _, b':', _, _]) && text != b"-00:00" && parse_offset(text).is_some()
}

/// Reads `YYMMDD`, `YYYYMMDD`, `YYMMDDhhmmss` or `YYYYMMDDhhmmss`.
pub(crate) fn datetime_from_number(number: &Decimal) -> Option<Parsed> {
    let (whole, micros) = split(number);
    let (full, has_time) = match whole {
        _ if number.is_negative() => return None,
        0 => (0, false),
        101..=691_231 => ((whole + 20_000_000) * 1_000_000, false),
        700_101..=991_231 => ((whole + 19_000_000) * 1_000_000, false),
        991_232..=99_991_231 => (whole * 1_000_000, false),
        101_000_000..=691_231_235_959 => (whole + 20_000_000_000_000, true),
        700_101_000_000..=991_231_235_959 => (whole + 19_000_000_000_000, true),
        991_231_235_960..=99_999_999_999_999 => (whole, true),
        _ => return None,
    };
    let pair = |place: u32| full / 100_i128.pow(place) % 100;
    let mut value =
        from_fields([full / 10_000_000_000, pair(4), pair(3), pair(2), pair(1), pair(0)])?;
    if has_time {
        value = add_fraction(value, micros, number.scale().min(6));
    }
    Some(Parsed { value, has_time, has_garbage: false, has_bad_offset: false, utc: None })
}

/// Reads `-1 10:00:00.5`, `10:00`, `100000` or the time of a full date. The result may be beyond
/// the range of TIME. The flag says whether garbage followed.
pub(crate) fn time(text: &[u8], zone: &TimeZone) -> Option<(Time, bool)> {
    let text = text.trim_ascii();
    if let Some(parsed) = full_datetime(text, zone) {
        let exists = parsed.value.is_allowed(crate::SqlMode(0));
        return exists.then(|| (parsed.value.time(), parsed.has_garbage));
    }
    let (sign, text) = text.strip_prefix(b"-").map_or((1, text), |rest| (-1, rest));
    let (first, mut rest) = digits(text);
    let number = integer(first);
    if number > u32::MAX.into() || first.is_empty() && !rest.starts_with(b".") {
        return None;
    }
    let mut fields = [number, 0, 0];
    if let [b' ', b'0'..=b'9', _, ..] = rest {
        let (hours, after) = digits(&rest[1..]);
        (fields[0], rest) = (number * 24 + integer(hours), after);
    } else if !matches!(rest, [b':', b'0'..=b'9', ..]) {
        fields = [number / 10_000, number / 100 % 100, number % 100];
    }
    for field in &mut fields[1..] {
        if let [b':', b'0'..=b'9', ..] = rest {
            let (value, after) = digits(&rest[1..]);
            (*field, rest) = (integer(value), after);
        }
    }
    let (micros, digits, rest) = fraction(rest);
    Some((Time { micros: sign * (duration(fields)? + micros), digits }, !rest.is_empty()))
}

/// Reads a string that has both a date and a time, where a time alone is also possible.
pub(crate) fn full_datetime(text: &[u8], zone: &TimeZone) -> Option<Parsed> {
    let is_compact = digits(text).0.len() >= 12;
    let is_split = text.iter().any(|byte| matches!(byte, b' ' | b'T'));
    let parsed = (text.len() >= 12 && (is_compact || is_split)).then(|| datetime(text, zone))?;
    parsed.filter(|parsed| parsed.has_time)
}

/// Reads `hhmmss`, or the time of `YYYYMMDDhhmmss`. The result may be beyond the range of TIME.
pub(crate) fn time_from_number(number: &Decimal) -> Option<Time> {
    let (whole, micros) = split(&number.abs());
    if whole >= 10_000_000_000
        && let Some(parsed) = datetime_from_number(number)
    {
        return Some(parsed.value.time());
    }
    let total = match whole {
        8_385_960.. => Time::MICROS_MAX + SECOND,
        _ => duration([whole / 10_000, whole / 100 % 100, whole % 100])? + micros,
    };
    let sign = if number.is_negative() { -1 } else { 1 };
    Some(Time { micros: sign * total, digits: number.scale().min(6) })
}

/// The year that two digits stand for: 1970 to 2069.
pub(crate) fn full_year(year: i128) -> i128 {
    year + if year < 70 { 2000 } else { 1900 }
}

fn from_fields([year, month, day, hour, minute, second]: [i128; 6]) -> Option<DateTime> {
    let time = duration([hour, minute, second])?;
    (year <= 9999 && month <= 12 && day <= 31 && hour <= 23)
        .then(|| DateTime::date(year as u16, month as u8, day as u8).at(time, 0))
}

fn duration([hours, minutes, seconds]: [i128; 3]) -> Option<i64> {
    (minutes < 60 && seconds < 60).then(|| {
        hours.min(10_000) as i64 * HOUR + minutes as i64 * MINUTE + seconds as i64 * SECOND
    })
}

/// `micros` is a whole second if a seventh digit rounded it up.
fn add_fraction(value: DateTime, micros: i64, digits: u8) -> DateTime {
    match micros {
        SECOND => DateTime { digits, ..shift(value, SECOND) },
        _ => DateTime { micros: micros as u32, digits, ..value },
    }
}

/// Reads `.5` as microseconds and a number of digits, and returns what follows.
fn fraction(text: &[u8]) -> (i64, u8, &[u8]) {
    let [b'.', rest @ ..] = text else { return (0, 0, text) };
    let (all, rest) = digits(rest);
    let kept = &all[..all.len().min(7)];
    let tenths = integer(kept) as i64 * 10_i64.pow(7 - kept.len() as u32);
    ((tenths + 5) / 10, kept.len().min(6) as u8, rest)
}

/// The whole part of a number, and its fraction in microseconds.
fn split(number: &Decimal) -> (i128, i64) {
    let whole = number.truncate(0);
    let micros = number.plus(&whole.negated()).times(&SECOND.into()).to_i128();
    (whole.to_i128(), micros as i64)
}
