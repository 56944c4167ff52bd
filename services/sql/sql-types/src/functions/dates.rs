//! Functions that read the clock, take dates apart, build them and format them.

use super::call::{Binding, Call, nullable_integer};
use super::{Definition, define};
use crate::time::interval::{Field, Unit};
use crate::time::parse::full_year;
use crate::time::{DAY, HOUR, MINUTE, SECOND, days_in_month, format};
use crate::types::check_precision;
use crate::work::spend;
use crate::{
    Coercibility, DateTime, Decimal, Error, Kind, Result, Server, SqlMode, Time, Type, Value,
};

const PATTERN_BYTES_MAX: usize = 16 << 10;

pub(super) const FUNCTIONS: &[Definition] = &[
    define("now,current_timestamp,localtime,localtimestamp,sysdate", (0, 1), now_type, now)
        .volatile(),
    define("utc_timestamp", (0, 1), now_type, now).volatile(),
    define("curdate,current_date,utc_date", (0, 0), |b| Ok(date_type(b)?.not_null()), now)
        .volatile(),
    define("curtime,current_time,utc_time", (0, 1), clock_type, now).volatile(),
    Definition { volatile_up_to: Some(0), ..define("unix_timestamp", (0, 1), unix_type, to_unix) },
    define("from_unixtime", (1, 2), from_unix_type, from_unix),
    define("date", (1, 1), date_type, |c| {
        Ok(c.cast_date()?.map(|date| Value::Date(date.midnight())).into())
    }),
    define(
        "time",
        (1, 1),
        |b| Ok(Type::time(b.fraction(0))),
        |c| time_result(c, c[0].to_time(c.cx)?),
    ),
    define("year", (1, 1), year_type, |c| field(c, |date| Value::UInt(date.year.into()))),
    define("quarter", (1, 1), nullable_integer, |c| number(c, |date| date.month.div_ceil(3))),
    define("month", (1, 1), nullable_integer, |c| number(c, |date| date.month)),
    define("day,dayofmonth", (1, 1), nullable_integer, |c| number(c, |date| date.day)),
    define("dayofyear", (1, 1), nullable_integer, |c| calendar(c, |date| date.day_of_year())),
    define("dayofweek", (1, 1), nullable_integer, |c| calendar(c, |d| (d.weekday() + 1) % 7 + 1)),
    define("weekday", (1, 1), nullable_integer, |c| calendar(c, |date| date.weekday())),
    define("weekofyear", (1, 1), nullable_integer, |c| calendar(c, |date| date.week(3).1)),
    define("week", (1, 2), nullable_integer, |c| {
        let mode = c.integer_or(1, 0)?;
        calendar(c, |date| date.week(mode).1)
    })
    .taking_null(),
    define("yearweek", (1, 2), nullable_integer, |c| {
        let mode = c.integer_or(1, 0)? | 2;
        calendar(c, |date| date.week(mode).0 * 100 + date.week(mode).1)
    })
    .taking_null(),
    define("to_days", (1, 1), nullable_integer, |c| calendar(c, |date| date.day_number())),
    define("to_seconds", (1, 1), nullable_integer, |c| calendar(c, |d| d.total_micros() / SECOND)),
    define("hour", (1, 1), nullable_integer, |c| clock(c, |time| time.parts().0.into())),
    define("minute", (1, 1), nullable_integer, |c| clock(c, |time| time.parts().1.into())),
    define("second", (1, 1), nullable_integer, |c| clock(c, |time| time.parts().2.into())),
    define("microsecond", (1, 1), nullable_integer, |c| clock(c, |time| time.parts().3.into())),
    define("time_to_sec", (1, 1), nullable_integer, |c| clock(c, |time| time.micros / SECOND)),
    define("extract", (2, 2), nullable_integer, extract),
    define(
        "dayname",
        (1, 1),
        |b| b.text(9),
        |c| {
            Ok(c.calendar_date(0)?
                .and_then(|date| format::format("%W", Some(date), date.time()))
                .into())
        },
    ),
    define(
        "monthname",
        (1, 1),
        |b| b.text(9),
        |c| {
            let date = c[0].to_partial_datetime(c.cx)?;
            Ok(date.and_then(|date| format::format("%M", Some(date), date.time())).into())
        },
    ),
    define("last_day", (1, 1), date_type, |c| {
        let Some(DateTime { year, month, .. }) = c[0].to_partial_datetime(c.cx)? else {
            return Ok(Value::Null);
        };
        if month == 0 {
            return c.null_with(Error::incorrect("datetime", &c[0].to_bytes(c.cx)));
        }
        Ok(Value::Date(DateTime::date(year, month, days_in_month(year, month))))
    }),
    define("from_days", (1, 1), date_type, from_days),
    define("makedate", (2, 2), date_type, make_date),
    define("maketime", (3, 3), |b| Ok(Type::time(b.ty(2).as_number().scale)), make_time),
    define(
        "sec_to_time",
        (1, 1),
        |b| Ok(Type::time(b.ty(0).as_number().scale)),
        |c| time_result(c, Some(Time { micros: micros(c, 0)?, digits: 6 })),
    ),
    define(
        "date_format",
        (2, 2),
        |b| b.text(b.characters(1) * 10),
        |c| {
            let pattern = pattern(c)?;
            field(c, |date| formatted(&pattern, Some(date), date.time()))
        },
    ),
    define(
        "time_format",
        (2, 2),
        |b| b.text(b.characters(1) * 10),
        |c| {
            let pattern = pattern(c)?;
            Ok(c[0].to_time(c.cx)?.map(|time| formatted(&pattern, None, time)).into())
        },
    ),
    define("str_to_date", (2, 2), scanned_type, str_to_date),
    define("get_format", (2, 2), |b| b.text(17), get_format),
];

impl Binding<'_> {
    /// The digits of fraction that an argument has as a date or time.
    pub(super) fn fraction(&self, at: usize) -> u8 {
        match self.constant(at).filter(|value| value.as_bytes().is_some()) {
            Some(text) => {
                let date = text.read_datetime(self.cx).map(|parsed| parsed.value.digits);
                date.max(text.read_time(self.cx).map(|(time, _)| time.digits)).unwrap_or(6)
            }
            None if self.ty(at).kind == Kind::Null => 0,
            None => self.ty(at).as_number().scale.min(6),
        }
    }
}

impl Call<'_> {
    /// The argument of a cast to a date. NO_ZERO_DATE makes a zero TIMESTAMP NULL without a warning,
    /// but not a zero of the other types.
    pub(super) fn cast_date(&self) -> Result<Option<DateTime>> {
        let date = self[0].to_datetime(self.cx)?;
        let is_timestamp = matches!(self[0], Value::Timestamp(_));
        // MariaDB applies the mode to every type.
        match date.filter(|date| !date.is_allowed(self.cx.mode)) {
            Some(date) if is_timestamp || self.cx.replicates == Some(Server::MariaDb) => {
                self.cx.refuse_if_replicated(date).map(|()| None)
            }
            _ => Ok(date),
        }
    }

    /// An argument as a date that has a month and a day. Only a date column may lack them without a
    /// warning.
    pub(super) fn calendar_date(&self, at: usize) -> Result<Option<DateTime>> {
        let ty = &self.site.types[at];
        let is_column = ty.has_date() && ty.coercibility == Coercibility::Implicit;
        let date = self[at].to_datetime(self.cx)?;
        if let Some(date) = date.filter(DateTime::is_irregular) {
            self.cx.refuse_if_replicated(date)?;
        }
        match date {
            Some(date) if !date.is_complete() && is_column => Ok(None),
            Some(date) if !date.is_complete() => {
                self.cx.warn(Error::incorrect("datetime", &self.bytes(at))).map(|()| None)
            }
            date => Ok(date),
        }
    }
}

/// A result of the function's TIME type, limited to its range.
pub(super) fn time_result(c: &Call, time: Option<Time>) -> Result<Value> {
    let Some(time) = time.map(|time| time.round(c.ty.scale, c.cx.mode)) else {
        return Ok(Value::Null);
    };
    if time != time.clamped() {
        c.cx.warn(Error::truncated("time", time.to_string().as_bytes()))?;
    }
    Ok(Value::Time(time.clamped()))
}

fn date_type(_: &mut Binding) -> Result<Type> {
    Ok(Type::new(Kind::Date))
}

fn year_type(_: &mut Binding) -> Result<Type> {
    Ok(Type { zerofill: false, ..Type::new(Kind::Year) })
}

fn now_type(b: &mut Binding) -> Result<Type> {
    let digits = check_precision(b.site.name, b.constant_integer(0).unwrap_or(0) as u64, 6)?;
    Ok(Type::datetime(digits as u8).not_null())
}

fn clock_type(b: &mut Binding) -> Result<Type> {
    Ok(Type::time(now_type(b)?.scale).not_null())
}

fn now(c: &Call) -> Result<Value> {
    let now = match c.site.name {
        "sysdate" => c.cx.zone.to_local(DateTime::from_unix_micros(c.cx.clock_micros())),
        name if name.starts_with("utc") => DateTime::from_unix_micros(c.cx.now_micros),
        _ => c.cx.local_now(),
    };
    Ok(match c.ty.kind {
        Kind::Date => Value::Date(now.midnight()),
        Kind::Time => Value::Time(now.truncate(c.ty.scale).time()),
        _ => Value::DateTime(now.truncate(c.ty.scale)),
    })
}

/// `3001-01-18 23:59:59.999999`, the last instant that MySQL converts.
pub(super) const UNIX_MICROS_MAX: i64 = 32_536_771_200 * SECOND - 1;

fn unix_type(b: &mut Binding) -> Result<Type> {
    Ok(match (!b.arguments.is_empty()).then(|| b.fraction(0)) {
        None => Type::bigint().not_null(),
        Some(0) => Type::bigint(),
        Some(digits) => Type::decimal(11 + u32::from(digits), digits),
    })
}

fn to_unix(c: &Call) -> Result<Value> {
    let micros = match c.arguments {
        [] => c.cx.now_micros,
        [Value::Timestamp(utc)] => utc.unix_micros(),
        _ => {
            let local = c.calendar_date(0)?.filter(|date| date.is_allowed(SqlMode::default()));
            local.map_or(0, |local| c.cx.zone.to_utc(local).unix_micros())
        }
    };
    let micros = if (SECOND..=UNIX_MICROS_MAX).contains(&micros) { micros } else { 0 };
    Ok(match c.ty.scale {
        0 => Value::Int(micros / SECOND),
        digits => Decimal::new(micros.into(), 6).truncate(digits.into()).into(),
    })
}

fn from_unix_type(b: &mut Binding) -> Result<Type> {
    match b.arguments {
        [seconds] => Ok(Type::datetime(seconds.ty.as_number().scale)),
        _ => b.text(b.characters(1) * 10),
    }
}

fn from_unix(c: &Call) -> Result<Value> {
    let micros = micros(c, 0)?;
    if !(0..=UNIX_MICROS_MAX).contains(&micros) {
        return Ok(Value::Null);
    }
    let local = c.cx.zone.to_local(DateTime::from_unix_micros(micros));
    Ok(match c.count() {
        1 => Value::DateTime(local.truncate(c.ty.scale)),
        _ => formatted(&pattern(c)?, Some(local), local.time()),
    })
}

/// An argument in seconds, as microseconds.
fn micros(c: &Call, at: usize) -> Result<i64> {
    Value::from(c[at].to_decimal(c.cx)?.times(&SECOND.into())).to_i64(c.cx)
}

/// For the functions that only read fields, the number 0 is the zero date in every `sql_mode`.
fn date_or_zero(c: &Call, at: usize) -> Result<Option<DateTime>> {
    let is_number = c.site.types[at].is_numeric() || matches!(c[at], Value::Int(_));
    let number = is_number.then(|| c[at].read_datetime(c.cx)).flatten();
    match number.map(|parsed| parsed.value).filter(DateTime::is_zero) {
        Some(zero) => Ok(Some(zero)),
        None => c[at].to_partial_datetime(c.cx),
    }
}

fn field(c: &Call, take: impl Fn(DateTime) -> Value) -> Result<Value> {
    Ok(date_or_zero(c, 0)?.map(take).into())
}

fn number(c: &Call, take: fn(DateTime) -> u8) -> Result<Value> {
    field(c, |date| Value::Int(take(date).into()))
}

fn calendar(c: &Call, take: impl Fn(DateTime) -> i64) -> Result<Value> {
    Ok(c.calendar_date(0)?.map(take).into())
}

fn clock(c: &Call, take: fn(Time) -> i64) -> Result<Value> {
    Ok(c[0].to_time(c.cx)?.map(take).into())
}

fn extract(c: &Call) -> Result<Value> {
    let unit = Unit::parse(&c.text(0))?;
    let needs_date = unit.last <= Field::Day || c.site.types[1].has_date();
    let (date, time) = if needs_date {
        let Some(date) = date_or_zero(c, 1)? else { return Ok(Value::Null) };
        (date, date.time())
    } else {
        let Some(time) = c[1].to_time(c.cx)? else { return Ok(Value::Null) };
        (super::date_arithmetic::with_date(c, 1).unwrap_or_default(), time)
    };
    let (hour, minute, second, micros) = time.parts();
    let digits = unit.fields().into_iter().fold(0, |sum, field| match field {
        Field::Year => date.year.into(),
        Field::Quarter => date.month.div_ceil(3).into(),
        Field::Week => date.week(0).1,
        Field::Month => sum * 100 + i64::from(date.month),
        Field::Day => date.day.into(),
        Field::Hour => sum * 100 + i64::from(hour),
        Field::Minute => sum * 100 + i64::from(minute),
        Field::Second => sum * 100 + i64::from(second),
        Field::Microsecond => sum * SECOND + i64::from(micros),
    });
    Ok(Value::Int(if time.micros < 0 { -digits } else { digits }))
}

/// MySQL gives the zero date for a day outside its range, except for the first 75 after 9999.
fn from_days(c: &Call) -> Result<Value> {
    let day @ 366..3_652_500 = c.integer(0)? else { return Ok(Value::Date(DateTime::default())) };
    match DateTime::from_micros(day * DAY, 0) {
        Some(date) => Ok(Value::Date(date)),
        None => c.null_with(Error::new(1441, "Datetime function: from_days field overflow")),
    }
}

fn make_date(c: &Call) -> Result<Value> {
    let (year @ 0..=9999, day @ 1..=3_660_000) = (c.integer(0)?, c.integer(1)?) else {
        return Ok(Value::Null);
    };
    let year = if year < 100 { full_year(year.into()) as u16 } else { year as u16 };
    let number = DateTime::date(year, 1, 1).day_number() + day - 1;
    Ok(DateTime::from_micros(number * DAY, 0).map(Value::Date).into())
}

fn make_time(c: &Call) -> Result<Value> {
    let (hour, minute, micros) = (c.integer(0)?.clamp(-839, 839), c.integer(1)?, micros(c, 2)?);
    let rounds_up = micros == MINUTE && c.double(2)? < 60.0;
    let is_valid = (0..60).contains(&minute) && ((0..MINUTE).contains(&micros) || rounds_up);
    let sign = if hour < 0 { -1 } else { 1 };
    let time = || Time { micros: hour * HOUR + sign * (minute * MINUTE + micros), digits: 6 };
    time_result(c, is_valid.then(time))
}

/// The second argument, as a pattern for writing or reading a date.
fn pattern(c: &Call) -> Result<String> {
    let pattern = c.text(1);
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(Error::capacity(PATTERN_BYTES_MAX, "the format of a date"));
    }
    spend(50 * pattern.len()).map(|()| pattern)
}

fn formatted(pattern: &str, date: Option<DateTime>, time: Time) -> Value {
    format::format(pattern, date, time).filter(|text| !text.is_empty()).into()
}

fn scanned_type(b: &mut Binding) -> Result<Type> {
    let pattern = b.constant(1).and_then(Value::as_str).filter(|it| it.len() <= PATTERN_BYTES_MAX);
    let Some(pattern) = pattern else { return Ok(Type::datetime(6)) };
    let digits = if format::mentions(pattern, "f") { 6 } else { 0 };
    let has_time = format::mentions(pattern, "HISThiklrsf");
    Ok(match (format::mentions(pattern, "MVUXYWabcjmvuxywDde"), has_time) {
        (true, true) => Type::datetime(digits),
        (false, true) => Type::time(digits),
        (_, false) => Type::new(Kind::Date),
    })
}

fn str_to_date(c: &Call) -> Result<Value> {
    let scanned = format::scan(&pattern(c)?, &c.bytes(0));
    let is_time = c.ty.kind == Kind::Time;
    // Only here does NO_ZERO_DATE also refuse a single field that is zero.
    let has_zero = |date: &DateTime| date.year == 0 || !date.is_complete();
    let is_allowed = |date: &DateTime| {
        date.is_allowed(c.cx.mode) && !(c.cx.mode.has(SqlMode::NO_ZERO_DATE) && has_zero(date))
    };
    let Some(parsed) = scanned.filter(|parsed| is_time || is_allowed(&parsed.value)) else {
        return c.invalid("datetime", 0);
    };
    if parsed.has_garbage {
        c.cx.warn(Error::truncated(c.ty.name(), &c.bytes(0)))?;
    }
    let value = parsed.value.truncate(c.ty.scale);
    Ok(match c.ty.kind {
        Kind::Date => Value::Date(value.midnight()),
        Kind::Time => Value::Time(value.time()),
        _ => Value::DateTime(value),
    })
}

fn get_format(c: &Call) -> Result<Value> {
    let [date, time, both] = match c.text(1).to_ascii_uppercase().as_str() {
        "USA" => ["%m.%d.%Y", "%h:%i:%s %p", "%Y-%m-%d %H.%i.%s"],
        "JIS" | "ISO" => ["%Y-%m-%d", "%H:%i:%s", "%Y-%m-%d %H:%i:%s"],
        "EUR" => ["%d.%m.%Y", "%H.%i.%s", "%Y-%m-%d %H.%i.%s"],
        "INTERNAL" => ["%Y%m%d", "%H%i%s", "%Y%m%d%H%i%s"],
        _ => return Ok(Value::Null),
    };
    Ok(Value::from(match c.text(0).to_ascii_uppercase().as_str() {
        "DATE" => date,
        "TIME" => time,
        _ => both,
    }))
}
