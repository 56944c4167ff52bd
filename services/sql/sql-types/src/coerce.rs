//! MySQL's lenient conversions: any value can serve as a number or a date, if need be with a
//! warning.

use crate::time::parse::{self, Parsed};
use crate::{Context, DateTime, Decimal, Error, Json, Result, SqlMode, Time, Value, number};
use std::borrow::Cow;

impl Value {
    /// The value as a condition. `None` for NULL.
    pub fn truth(&self, cx: &Context) -> Result<Option<bool>> {
        Ok(Some(match self {
            Value::Null => return Ok(None),
            Value::Int(integer) => *integer != 0,
            Value::Decimal(decimal) => !decimal.is_zero(),
            // As in MySQL, only a JSON number can be false.
            Value::Json(json) => {
                json.children().next().is_some() || json.compare(&Json::Int(0))?.is_ne()
            }
            _ => self.to_f64(cx)? != 0.0,
        }))
    }

    /// The nearest signed integer.
    pub fn to_i64(&self, cx: &Context) -> Result<i64> {
        Ok(self.to_i128(cx)?.clamp(i64::MIN.into(), i64::MAX.into()) as i64)
    }

    /// The nearest unsigned integer.
    pub fn to_u64(&self, cx: &Context) -> Result<u64> {
        Ok(self.to_i128(cx)?.clamp(0, u64::MAX.into()) as u64)
    }

    /// The value as an integer. Numbers are rounded, but a string ends at its point.
    pub fn to_i128(&self, cx: &Context) -> Result<i128> {
        Ok(match self {
            Value::Null => 0,
            Value::Int(integer) => (*integer).into(),
            Value::UInt(integer) | Value::Enum(integer, _) => (*integer).into(),
            Value::Float(_) | Value::Double(_) => self.to_f64(cx)?.round_ties_even() as i128,
            Value::Bits(bytes) => bytes.iter().fold(0, |n, &byte| n << 8 | u64::from(byte)).into(),
            Value::Text(text) | Value::Binary(text) => {
                let scanned = number::scan(text);
                let whole = scanned.whole_part();
                let integer = whole.clamp(i64::MIN.into(), u64::MAX.into());
                if !scanned.is_integer() || integer != whole {
                    cx.warn(Error::truncated("INTEGER", text))?;
                }
                integer
            }
            Value::Date(date) => date.date_number().into(),
            Value::DateTime(time) => time.round(0, cx.mode).unwrap_or(*time).number().to_i128(),
            Value::Timestamp(utc) => Value::DateTime(cx.zone.to_local(*utc)).to_i128(cx)?,
            Value::Time(time) => time.round(0, cx.mode).number().to_i128(),
            Value::Decimal(decimal) => decimal.to_i128(),
            Value::Json(json) => json_number(json, "INTEGER", cx)?.to_i128(cx)?,
        })
    }

    /// The value as a double.
    pub fn to_f64(&self, cx: &Context) -> Result<f64> {
        Ok(match self {
            Value::Double(double) => *double,
            Value::Float(float) => (*float).into(),
            Value::Text(text) | Value::Binary(text) => {
                let scanned = number::scan(text);
                let double = scanned.to_f64();
                if scanned.has_garbage || double.is_infinite() {
                    cx.warn(Error::truncated("DOUBLE", text))?;
                }
                double.clamp(f64::MIN, f64::MAX)
            }
            Value::Decimal(_) | Value::DateTime(_) | Value::Timestamp(_) | Value::Time(_) => {
                self.to_decimal(cx)?.to_f64()
            }
            Value::Json(json) => json_number(json, "DOUBLE", cx)?.to_f64(cx)?,
            _ => self.to_i128(cx)? as f64,
        })
    }

    /// The value as a decimal.
    pub fn to_decimal(&self, cx: &Context) -> Result<Decimal> {
        Ok(match self {
            Value::Decimal(decimal) => decimal.clone(),
            Value::Float(_) | Value::Double(_) => Decimal::from_f64(self.to_f64(cx)?),
            Value::Text(text) | Value::Binary(text) => {
                let scanned = number::scan(text);
                if scanned.has_garbage || scanned.is_empty() {
                    cx.warn(Error::truncated("DECIMAL", text))?;
                }
                scanned.to_decimal()
            }
            Value::DateTime(time) => time.number(),
            Value::Timestamp(utc) => cx.zone.to_local(*utc).number(),
            Value::Time(time) => time.number(),
            Value::Json(json) => json_number(json, "DECIMAL", cx)?.to_decimal(cx)?,
            _ => self.to_i128(cx)?.into(),
        })
    }

    /// The value as a date in the session's zone. `None` for NULL and for what is not a date.
    pub fn to_datetime(&self, cx: &Context) -> Result<Option<DateTime>> {
        self.to_datetime_under(cx.mode, cx)
    }

    /// The value as a time. `None` for NULL and for what is not a time.
    pub fn to_time(&self, cx: &Context) -> Result<Option<Time>> {
        if self.is_null() {
            return Ok(None);
        }
        // A string beyond the range is limited to it, but a number is refused.
        let is_string = self.as_bytes().is_some();
        let read = self.read_time(cx).filter(|(time, _)| is_string || *time == time.clamped());
        if read.is_none_or(|(time, has_garbage)| has_garbage || time != time.clamped()) {
            cx.warn(Error::truncated("time", &self.to_bytes(cx)))?;
        }
        Ok(read.map(|(time, _)| time.clamped()))
    }

    /// Like `to_datetime`, but the month or the day may be 0 in every `sql_mode`.
    pub(crate) fn to_partial_datetime(&self, cx: &Context) -> Result<Option<DateTime>> {
        self.to_datetime_under(SqlMode(cx.mode.0 & !SqlMode::NO_ZERO_IN_DATE.0), cx)
    }

    fn to_datetime_under(&self, mode: SqlMode, cx: &Context) -> Result<Option<DateTime>> {
        let parsed = self.read_datetime(cx);
        if matches!(self, Value::Null | Value::Date(_) | Value::DateTime(_) | Value::Timestamp(_)) {
            return Ok(parsed.map(|it| it.value));
        }
        let parsed = parsed.filter(|parsed| parsed.value.is_allowed(mode));
        match &parsed {
            None => cx.warn(Error::incorrect("datetime", &self.to_bytes(cx)))?,
            Some(Parsed { has_garbage: true, has_time, .. }) => {
                let kind = if *has_time { "datetime" } else { "date" };
                cx.warn(Error::truncated(kind, &self.to_bytes(cx)))?;
            }
            Some(_) => {}
        }
        Ok(parsed.map(|it| it.value))
    }

    /// Reads a date without warnings, and without asking whether `sql_mode` allows it.
    pub(crate) fn read_datetime(&self, cx: &Context) -> Option<Parsed> {
        let exact = |value, has_time| {
            Some(Parsed { value, has_time, has_garbage: false, has_bad_offset: false, utc: None })
        };
        match self {
            Value::Null => None,
            Value::Date(date) => exact(*date, false),
            Value::DateTime(time) => exact(*time, true),
            Value::Timestamp(utc) => exact(cx.zone.to_local(*utc), true),
            Value::Time(time) => {
                let micros = cx.local_now().midnight().total_micros() + time.micros;
                exact(DateTime::from_micros(micros, time.digits)?, true)
            }
            Value::Json(json) => json_date(json)?.read_datetime(cx),
            _ => match self.as_bytes() {
                Some(text) => parse::datetime(&microseconds(text, cx), &cx.zone)
                    .filter(|it| !it.has_bad_offset || cx.generates_column),
                None => parse::datetime_from_number(&self.to_decimal(cx).ok()?),
            },
        }
    }

    /// Reads a time without warnings or limits. The flag says whether garbage followed it.
    pub(crate) fn read_time(&self, cx: &Context) -> Option<(Time, bool)> {
        match self {
            Value::Null => None,
            Value::Time(time) => Some((*time, false)),
            Value::Date(_) | Value::DateTime(_) | Value::Timestamp(_) => {
                Some((self.read_datetime(cx)?.value.time(), false))
            }
            Value::Json(json) => json_date(json)?.read_time(cx),
            _ => match self.as_bytes() {
                Some(text) => parse::time(&microseconds(text, cx), &cx.zone),
                None => Some((parse::time_from_number(&self.to_decimal(cx).ok()?)?, false)),
            },
        }
    }
}

/// Under TIME_TRUNCATE_FRACTIONAL, drops the digits that parsing would round into the sixth.
fn microseconds<'a>(text: &'a [u8], cx: &Context) -> Cow<'a, [u8]> {
    if cx.mode.has(SqlMode::TIME_TRUNCATE_FRACTIONAL)
        && let Some(point) = text.iter().rposition(|&byte| byte == b'.')
        && let (fraction, rest) = number::digits(&text[point + 1..])
        && fraction.len() > 6
    {
        return [&text[..point + 7], rest].concat().into();
    }
    text.into()
}

/// A JSON number is not a date or a time, although a number of SQL can be one.
fn json_date(json: &Json) -> Option<Value> {
    let is_number = |value: &Value| {
        matches!(value, Value::Int(_) | Value::UInt(_) | Value::Decimal(_) | Value::Double(_))
    };
    json.to_scalar().filter(|value| !is_number(value))
}

fn json_number(json: &Json, kind: &str, cx: &Context) -> Result<Value> {
    let scalar = json.to_scalar();
    if scalar.is_none() {
        cx.warn(Error::new(3156, format!("Invalid JSON value for CAST to {kind}")))?;
    }
    Ok(scalar.unwrap_or(Value::Int(0)))
}
