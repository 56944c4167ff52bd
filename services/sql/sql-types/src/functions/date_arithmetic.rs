//! Adding to dates and times, their differences, and conversion between zones.

use super::call::{Binding, Call, integer, nullable_integer};
use super::dates::{UNIX_MICROS_MAX, time_result};
use super::{Definition, define};
use crate::time::interval::{Field, Interval, Unit};
use crate::time::{SECOND, parse};
use crate::{DateTime, Error, Kind, Result, Time, TimeZone, Type, Value};

pub(super) const FUNCTIONS: &[Definition] = &[
    define("date_add,adddate", (2, 3), |b| sum_type(b, 0, 2), |c| add(c, 0, 2, 1)),
    define("date_sub,subdate", (2, 3), |b| sum_type(b, 0, 2), |c| add(c, 0, 2, -1)),
    define("timestampadd", (3, 3), |b| sum_type(b, 2, 0), |c| add(c, 2, 0, 1)),
    define("addtime", (2, 2), time_sum_type, |c| add_time(c, 1)),
    define("subtime", (2, 2), time_sum_type, |c| add_time(c, -1)),
    define(
        "timestamp",
        (1, 2),
        |b| Ok(Type::datetime(fraction(b))),
        |c| match c.count() {
            1 => Ok(c.cast_date()?.map(|date| date_result(c, date, true)).into()),
            _ => add_time(c, 1),
        },
    ),
    define("datediff", (2, 2), nullable_integer, |c| {
        let dates = c.calendar_date(0)?.zip(c.calendar_date(1)?);
        Ok(dates.map(|(a, b)| a.day_number() - b.day_number()).into())
    }),
    define("timediff", (2, 2), |b| Ok(Type::time(fraction(b))), time_difference),
    define("timestampdiff", (3, 3), nullable_integer, difference),
    define("convert_tz", (3, 3), |b| Ok(Type::datetime(b.fraction(0))), convert_zone),
    define("period_add", (2, 2), integer, add_to_period),
    define("period_diff", (2, 2), integer, |c| {
        c.checked_integer(Some(months(c, 0)? - months(c, 1)?))
    }),
];

fn fraction(b: &Binding) -> u8 {
    (0..b.arguments.len()).map(|at| b.fraction(at)).max().unwrap_or(0)
}

/// The sum of a string and an interval is a string, since only its value shows whether it has a
/// time of day. Without a unit, the amount is in days.
fn sum_type(b: &mut Binding, date: usize, unit: usize) -> Result<Type> {
    let unit = Unit::parse(b.constant(unit).and_then(Value::as_str).unwrap_or("DAY"))?;
    let ty = b.ty(date);
    let digits = ty.scale.max(match (unit.first, unit.last) {
        (_, Field::Microsecond) => 6,
        (Field::Second, _) => b.ty(1).as_number().scale,
        _ => 0,
    });
    Ok(match ty.kind {
        Kind::Date if unit.last <= Field::Day => Type::new(Kind::Date),
        Kind::Time if unit.last > Field::Day => Type::time(digits),
        _ if ty.is_temporal() => Type::datetime(digits),
        _ => Type { kind: Kind::Char, ..b.text(29)? },
    })
}

fn add(c: &Call, date: usize, unit: usize, sign: i128) -> Result<Value> {
    let unit = Unit::parse(c.arguments.get(unit).and_then(Value::as_str).unwrap_or("DAY"))?;
    let overflow = || c.null_with(Error::new(1441, "Datetime function: datetime field overflow"));
    let Some(interval) = Interval::new(&c[1], unit, c.cx)?.map(|each| each.times(sign)) else {
        return overflow();
    };
    if let (Kind::Time, Value::Time(time), Interval::Micros(micros)) =
        (c.ty.kind, &c[date], interval)
    {
        return match micros + i128::from(time.micros) {
            sum if sum.abs() > Time::MICROS_MAX.into() => overflow(),
            sum => time_result(c, Some(Time { micros: sum as i64, digits: 6 })),
        };
    }
    let Some(start) = c.calendar_date(date)? else { return Ok(Value::Null) };
    let has_time =
        unit.last > Field::Day || c[date].read_datetime(c.cx).is_some_and(|parsed| parsed.has_time);
    let Some(sum) = interval.after(start) else { return overflow() };
    if sum.year == 0 {
        c.cx.refuse_if_replicated(sum)?;
    }
    Ok(date_result(c, sum, has_time))
}

fn date_result(c: &Call, date: DateTime, has_time: bool) -> Value {
    match c.ty.kind {
        Kind::Date => Value::Date(date),
        Kind::DateTime => Value::DateTime(date.truncate(c.ty.scale)),
        _ if has_time => date.truncate(if date.micros == 0 { 0 } else { 6 }).to_string().into(),
        _ => date.date_text().into(),
    }
}

/// The argument as a date, where it could also be a time.
pub(super) fn with_date(c: &Call, at: usize) -> Option<DateTime> {
    let parsed = match &c[at] {
        Value::Time(_) => None,
        Value::Date(date) => return Some(*date),
        Value::Text(text) | Value::Binary(text) => parse::full_datetime(text, &c.cx.zone),
        value => value.read_datetime(c.cx).filter(|p| p.has_time || c.site.types[at].has_date()),
    };
    parsed.map(|parsed| parsed.value)
}

fn time_sum_type(b: &mut Binding) -> Result<Type> {
    Ok(match b.ty(0).kind {
        Kind::Time => Type::time(fraction(b)),
        Kind::Date | Kind::DateTime | Kind::Timestamp => Type::datetime(fraction(b)),
        _ => Type { kind: Kind::Char, ..b.text(29)? },
    })
}

fn add_time(c: &Call, sign: i64) -> Result<Value> {
    // A value of a date's type gives its time of day. A string or a number must have no date.
    let is_time = c.site.types[1].has_date() || with_date(c, 1).is_none();
    let Some(amount) = c[1].to_time(c.cx)?.filter(|_| is_time) else {
        return Ok(Value::Null);
    };
    if c.ty.kind == Kind::DateTime || c.ty.kind != Kind::Time && with_date(c, 0).is_some() {
        let start = match with_date(c, 0) {
            Some(date) if !date.is_complete() => Some(date),
            _ => c.calendar_date(0)?,
        };
        let sum = start.and_then(|date| {
            DateTime::from_micros(date.total_micros() + sign * amount.micros, date.digits)
        });
        // Unlike DATE_ADD, this has no result in the year 0.
        return Ok(sum.filter(|sum| sum.year > 0).map(|sum| date_result(c, sum, true)).into());
    }
    let Some(start) = c[0].to_time(c.cx)? else { return Ok(Value::Null) };
    let micros = start.micros + sign * amount.micros;
    let mut sum = Time { micros, digits: if micros % SECOND == 0 { 0 } else { 6 } };
    if c.ty.kind == Kind::Time {
        return time_result(c, Some(sum));
    }
    if sum != sum.clamped() {
        sum.digits = 0;
        c.cx.warn(Error::truncated("time", sum.to_string().as_bytes()))?;
    }
    Ok(sum.clamped().to_string().into())
}

fn time_difference(c: &Call) -> Result<Value> {
    for text in c.arguments {
        let has_date =
            text.as_bytes().is_some_and(|it| parse::full_datetime(it, &c.cx.zone).is_some());
        if has_date && text.to_partial_datetime(&c.cx.quiet())?.is_none() {
            return c.null_with(Error::truncated("time", &text.to_bytes(c.cx)));
        }
    }
    // Beside a DATE, the other argument must be a date without a time of day.
    let day = |at: usize| Some(c[at].read_datetime(c.cx).filter(|date| !date.has_time)?.value);
    let micros = match (with_date(c, 0), with_date(c, 1)) {
        _ if c.arguments.iter().any(|value| matches!(value, Value::Date(_))) => {
            day(0).zip(day(1)).map(|(a, b)| a.total_micros() - b.total_micros())
        }
        (Some(a), Some(b)) => Some(a.total_micros() - b.total_micros()),
        (None, None) => {
            c[0].to_time(c.cx)?.zip(c[1].to_time(c.cx)?).map(|(a, b)| a.micros - b.micros)
        }
        _ => None,
    };
    time_result(c, micros.map(|micros| Time { micros, digits: 6 }))
}

fn difference(c: &Call) -> Result<Value> {
    let Some((from, to)) = c.calendar_date(1)?.zip(c.calendar_date(2)?) else {
        return Ok(Value::Null);
    };
    Ok(Value::Int(match Unit::parse(&c.text(0))?.first.length() {
        Interval::Micros(each) => (to.total_micros() - from.total_micros()) / each as i64,
        Interval::Months(each) => {
            let month = |date: DateTime| i64::from(date.year) * 12 + i64::from(date.month);
            let within = |date: DateTime| (date.day, date.time().micros);
            let months = month(to) - month(from);
            // The last month counts only if it is complete.
            let is_short = within(to).cmp(&within(from)) as i64 == -months.signum();
            (months - i64::from(is_short) * months.signum()) / each as i64
        }
    }))
}

fn convert_zone(c: &Call) -> Result<Value> {
    let zones = (TimeZone::parse(&c.text(1)), TimeZone::parse(&c.text(2)));
    let ((Ok(from), Ok(to)), Some(local)) = (zones, c.calendar_date(0)?) else {
        return Ok(Value::Null);
    };
    let utc = from.to_utc(local);
    let in_range = (SECOND..=UNIX_MICROS_MAX).contains(&utc.unix_micros());
    Ok(date_result(c, if in_range { to.to_local(utc) } else { local }, true))
}

fn add_to_period(c: &Call) -> Result<Value> {
    let months = months(c, 0)? + c[1].to_i128(c.cx)?.clamp(i64::MIN.into(), u64::MAX.into());
    let year = if months < 1200 { parse::full_year(months / 12) } else { months / 12 };
    match months {
        // MySQL's result overflows here.
        ..0 => Err(Error::wrong_arguments(c.site.name)),
        0 => Ok(Value::Int(0)),
        _ => c.checked_integer(Some(year * 100 + months % 12 + 1)),
    }
}

/// A period, `YYMM` or `YYYYMM`, as a number of months.
fn months(c: &Call, at: usize) -> Result<i128> {
    let period = i128::from(i64::try_from(c[at].to_i128(c.cx)?).unwrap_or(0));
    let (year, month @ 1..=12) = (period / 100, period % 100) else {
        return Err(Error::wrong_arguments(c.site.name));
    };
    Ok(if year < 100 { parse::full_year(year) } else { year } * 12 + month - 1)
}
