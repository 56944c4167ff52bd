//! Storing a value into a column. What does not fit is an error in a strict statement, and is
//! adjusted with a warning otherwise.

use crate::convert::{FLOAT_MAX, bits};
use crate::error::excerpt;
use crate::time::parse::full_year;
use crate::{Charset, Collation, Context, DateTime, Decimal, Error, FLOATING, Json, Kind, Level};
use crate::{Result, SqlMode, Time, Type, Value, number, work};
use bytes::Bytes;

/// Converts `value` for `column` of type `to`. `row` counts from 1 and appears in messages.
/// NULL passes through.
pub fn store(value: Value, to: &Type, column: &str, row: u64, cx: &Context) -> Result<Value> {
    if value.is_null() {
        return Ok(value);
    }
    work::spend(20 + value.string_bytes())?;
    if let Some(spatial) = to.spatial {
        let bytes = value.to_bytes(cx);
        return spatial.check(&bytes, column).map(|()| Value::Binary(bytes));
    }
    let target = Target { ty: to, column, row, cx };
    match to.kind {
        Kind::Null => Ok(Value::Null),
        Kind::TinyInt | Kind::SmallInt | Kind::MediumInt | Kind::Int | Kind::BigInt => {
            target.integer(&value)
        }
        Kind::Decimal => target.decimal(&value),
        Kind::Float | Kind::Double => target.real(&value),
        Kind::Bit => target.bit(&value),
        Kind::Year => target.year(&value),
        Kind::Date | Kind::DateTime | Kind::Timestamp => target.datetime(&value),
        Kind::Time => target.time(&value),
        Kind::Enum => target.label(&labelled(value, cx)),
        Kind::Set => target.set(&labelled(value, cx)),
        Kind::Json => target.json(value),
        Kind::Char | Kind::VarChar => target.string(&value),
        Kind::TinyText | Kind::Text | Kind::MediumText | Kind::LongText => target.string(&value),
    }
}

/// Whether a column's date goes into another column without a check, so that a day such as
/// `2020-02-31` stays. MySQL does that between equal types, unless the mode forbids zeros.
pub fn copies_date(from: &Type, to: &Type, cx: &Context) -> bool {
    matches!(to.kind, Kind::Date | Kind::DateTime)
        && (from.kind, from.scale) == (to.kind, to.scale)
        && cx.replicates.is_none()
        && !cx.mode.has(SqlMode::NO_ZERO_DATE)
        && !cx.mode.has(SqlMode::NO_ZERO_IN_DATE)
}

/// For ENUM and SET, dates, times and JSON are labels, and not numbers.
fn labelled(value: Value, cx: &Context) -> Value {
    match value {
        Value::Date(_)
        | Value::DateTime(_)
        | Value::Timestamp(_)
        | Value::Time(_)
        | Value::Json(_) => value.to_text(cx).into(),
        other => other,
    }
}

struct Target<'a> {
    ty: &'a Type,
    column: &'a str,
    row: u64,
    cx: &'a Context,
}

impl Target<'_> {
    fn integer(&self, value: &Value) -> Result<Value> {
        let (low, high) = self.ty.range();
        let integer = self.rounded(value, low, high)?;
        let stored = integer.clamp(low, high);
        if stored != integer {
            self.cx.warn(self.out_of_range())?;
        }
        Ok(if self.ty.unsigned { Value::UInt(stored as u64) } else { Value::Int(stored as i64) })
    }

    /// The value as an integer. Garbage after a number is reported only if the number is in range.
    fn rounded(&self, value: &Value, low: i128, high: i128) -> Result<i128> {
        let (Value::Text(text) | Value::Binary(text)) = value else {
            let below = matches!(value, Value::Decimal(decimal) if decimal.is_negative());
            let integer = value.to_i128(self.cx)?;
            return Ok(if below && low == 0 { integer.min(-1) } else { integer });
        };
        let scanned = number::scan(text);
        let integer = scanned.to_decimal().to_i128();
        if scanned.is_empty() {
            self.cx.warn(self.incorrect(1366, "integer", text))?;
        } else if scanned.has_garbage && (low..=high).contains(&integer) {
            self.cx.warn(self.truncated())?;
        }
        Ok(integer)
    }

    fn decimal(&self, value: &Value) -> Result<Value> {
        let exact = match value {
            Value::Text(text) | Value::Binary(text) => {
                let scanned = number::scan(text);
                if scanned.is_empty() || scanned.has_garbage {
                    self.cx.warn(self.incorrect(1366, "decimal", text))?;
                }
                scanned.to_decimal()
            }
            _ => value.to_decimal(self.cx)?,
        };
        if self.ty.unsigned && exact.is_negative() {
            self.cx.warn(self.out_of_range())?;
            return Ok(self.ty.zero());
        }
        let rounded = exact.round(self.ty.scale.into());
        if rounded.integer_digits() + u32::from(self.ty.scale) > self.ty.length {
            self.cx.warn(self.out_of_range())?;
            let largest = Decimal::largest(self.ty.length, self.ty.scale);
            return Ok(if exact.is_negative() { largest.negated() } else { largest }.into());
        }
        if rounded != exact {
            self.cx.record(Level::Note, self.truncated());
        }
        Ok(rounded.into())
    }

    fn real(&self, value: &Value) -> Result<Value> {
        let mut double = match value {
            Value::Text(text) | Value::Binary(text) => {
                let scanned = number::scan(text);
                if scanned.is_empty() || scanned.has_garbage {
                    self.cx.warn(self.truncated())?;
                }
                scanned.to_f64()
            }
            _ => value.to_f64(self.cx)?,
        };
        let mut high = if self.ty.kind == Kind::Float { FLOAT_MAX } else { f64::MAX };
        if self.ty.scale < FLOATING {
            let unit = 10_f64.powi(self.ty.scale.into());
            if double.is_finite() {
                let whole = double.floor();
                double = whole + ((double - whole) * unit).round_ties_even() / unit;
            }
            let whole = self.ty.length.saturating_sub(self.ty.scale.into());
            high = high.min(10_f64.powi(whole as i32) - 1.0 / unit);
        }
        let stored = double.clamp(if self.ty.unsigned { 0.0 } else { -high }, high);
        if stored != double {
            self.cx.warn(self.out_of_range())?;
        }
        Ok(if self.ty.kind == Kind::Float { Value::Float(stored as f32) } else { stored.into() })
    }

    fn bit(&self, value: &Value) -> Result<Value> {
        let number = match value.as_bytes().filter(|_| !matches!(value, Value::Enum(..))) {
            Some(bytes) => {
                bytes.iter().fold(0, |n: i128, &b| (n << 8 | i128::from(b)).min(1 << 64))
            }
            None => match self.truncated_double(value)? {
                negative @ ..0 => (negative as u64).into(),
                number => number,
            },
        };
        let high = (1 << self.ty.length.min(64)) - 1;
        if number > high {
            self.cx.warn(if self.cx.strict { self.too_long() } else { self.out_of_range() })?;
        }
        Ok(bits(number.min(high) as u64, self.ty))
    }

    /// The value as an integer. Only a double loses its fraction instead of being rounded.
    fn truncated_double(&self, value: &Value) -> Result<i128> {
        match value {
            Value::Float(_) | Value::Double(_) => Ok(value.to_f64(self.cx)? as i128),
            _ => value.to_i128(self.cx),
        }
    }

    fn year(&self, value: &Value) -> Result<Value> {
        let year = match value {
            Value::Date(_) | Value::DateTime(_) | Value::Timestamp(_) | Value::Time(_) => {
                value.to_datetime(self.cx)?.map_or(0, |date| date.year.into())
            }
            Value::Float(_) | Value::Double(_) => match value.to_f64(self.cx)? {
                year @ 0.0..=2155.0 => year as i128,
                _ => -1,
            },
            _ => self.rounded(value, 0, 2155)?,
        };
        // The number 0 is the zero year, but the strings '0' and '00' mean 2000.
        let is_short = |text: &[u8]| text.len() != 4 && !number::scan(text).is_empty();
        Ok(Value::UInt(match year {
            0 if !matches!(value, Value::Text(text) | Value::Binary(text) if is_short(text)) => 0,
            0..100 => full_year(year) as u64,
            1901..=2155 => year as u64,
            _ => self.cx.warn(self.out_of_range()).map(|()| 0)?,
        }))
    }

    fn datetime(&self, value: &Value) -> Result<Value> {
        let (ty, cx) = (self.ty, self.cx);
        let name = if ty.kind == Kind::Date { "date" } else { "datetime" };
        let complain = |lenient: Error| {
            cx.warn(if cx.strict {
                self.incorrect(1292, name, &value.to_bytes(cx))
            } else {
                lenient
            })
        };
        let Some(parsed) = value.read_datetime(cx) else {
            return complain(self.truncated()).map(|()| ty.zero());
        };
        let rounded = Some(parsed.value).filter(|date| date.is_allowed(cx.mode));
        let stored =
            rounded.and_then(|date| date.round(ty.scale, cx.mode)).and_then(|date| {
                match (ty.kind, value) {
                    (Kind::Date, _) => Some(Value::Date(date.midnight())),
                    (Kind::DateTime, _) => Some(Value::DateTime(date)),
                    _ if date.is_zero() => Some(Value::Timestamp(date)),
                    (_, Value::Timestamp(utc)) => timestamp(utc.round(ty.scale, cx.mode)?),
                    _ if !date.is_allowed(SqlMode::default()) => None,
                    _ => match parsed.utc {
                        Some(utc) => timestamp(utc.round(ty.scale, cx.mode)?),
                        None => timestamp(cx.zone.to_utc(date)),
                    },
                }
            });
        let Some(stored) = stored else {
            return complain(self.out_of_range()).map(|()| ty.zero());
        };
        if parsed.has_garbage {
            complain(self.truncated())?;
        } else if ty.kind == Kind::Date
            && rounded
                .and_then(|date| date.round(0, cx.mode))
                .is_some_and(|date| date.time().micros != 0)
        {
            cx.record(Level::Note, self.incorrect(1292, name, &value.to_bytes(cx)));
        }
        Ok(stored)
    }

    fn time(&self, value: &Value) -> Result<Value> {
        let cx = self.cx;
        let is_blank = value.as_bytes().is_some_and(|text| text.is_empty());
        let (time, is_bad) = value.read_time(cx).unwrap_or((Time::default(), !is_blank));
        let time = time.round(self.ty.scale, cx.mode);
        if is_bad || time != time.clamped() {
            cx.warn(match (cx.strict, is_bad) {
                (true, _) => self.incorrect(1292, "time", &value.to_bytes(cx)),
                (false, true) => self.truncated(),
                (false, false) => self.out_of_range(),
            })?;
        }
        Ok(Value::Time(time.clamped()))
    }

    fn string(&self, value: &Value) -> Result<Value> {
        let (ty, collation) = (self.ty, self.ty.collation);
        let mut bytes = self.valid_text(value)?;
        let fits = match ty.kind {
            Kind::Char | Kind::VarChar => collation.offset(&bytes, ty.length as usize),
            _ => collation.charset().fitting(&bytes, ty.max_bytes() as usize),
        };
        let surplus = bytes.split_off(fits);
        if surplus.iter().any(|&byte| byte != b' ' || collation == Collation::Binary) {
            self.cx.warn(if self.cx.strict { self.too_long() } else { self.truncated() })?;
        } else if !surplus.is_empty() && ty.kind != Kind::Char {
            self.cx.record(Level::Note, self.truncated());
        }
        Ok(match (ty.kind, collation) {
            (Kind::Char, Collation::Binary) => {
                let mut padded = bytes.to_vec();
                padded.resize(ty.length as usize, 0);
                Value::Binary(padded.into())
            }
            (_, Collation::Binary) => Value::Binary(bytes),
            (Kind::Char, _) => Value::Text(bytes.slice(..without_padding(&bytes).len())),
            _ => Value::Text(bytes),
        })
    }

    /// A number is stored with all the digits that it carries, which may be more than it shows.
    fn text(&self, value: &Value) -> Result<Bytes> {
        Ok(match value {
            Value::Decimal(decimal) => decimal.clone().with_all_digits().to_string().into(),
            Value::Float(_) | Value::Double(_) if !self.ty.is_blob() => {
                let width = self.ty.length as usize;
                let (mut text, fits) = number::fitted_text(value.to_f64(self.cx)?, width);
                if !fits {
                    self.cx.warn(if self.cx.strict {
                        self.too_long()
                    } else {
                        self.truncated()
                    })?;
                    text.truncate(width);
                }
                text.into()
            }
            _ => value.to_bytes(self.cx),
        })
    }

    /// The value as a string of the column's character set.
    fn valid_text(&self, value: &Value) -> Result<Bytes> {
        let charset = self.ty.collation.charset();
        let bytes = self.text(value)?;
        if charset == Charset::Binary || bytes.is_ascii() {
            return Ok(bytes);
        }
        let bytes = match charset.is_recoded() && matches!(value, Value::Binary(_) | Value::Bits(_))
        {
            true => charset.decode(&bytes).into_owned().into(),
            false => bytes,
        };
        let valid = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let bad = valid.find(|character| !charset.contains(character)).unwrap_or(valid.len());
        if bad == bytes.len() {
            return Ok(bytes);
        }
        self.cx.warn(self.incorrect(1366, "string", escaped(&bytes[bad..]).as_bytes()))?;
        Ok(charset.restrict(valid.as_bytes()).into_owned().into())
    }

    fn label(&self, value: &Value) -> Result<Value> {
        // What an invalid value was stored as may be copied, also in strict mode.
        if let Value::Enum(0, _) = value {
            return Ok(value.clone());
        }
        let index = match value.as_bytes() {
            Some(text) => self.find(text)?.map_or_else(|| plain_number(text), |at| Some(at + 1)),
            None => self.whole(value)?,
        };
        let label = index.and_then(|index| self.ty.labels().get(index.checked_sub(1)? as usize));
        match (index, label) {
            (Some(index), Some(label)) => Ok(Value::Enum(index, label.clone().into())),
            _ => self.cx.warn(self.truncated()).map(|()| Value::Enum(0, Bytes::new())),
        }
    }

    fn set(&self, value: &Value) -> Result<Value> {
        let all = u64::MAX >> (64 - self.ty.labels().len().clamp(1, 64));
        let (mut mask, mut is_bad) = (0, false);
        match value.as_bytes() {
            Some(text) if without_padding(text).is_empty() => {}
            Some(text) => {
                for part in text.split(|&byte| byte == b',') {
                    work::spend(10 * self.ty.labels().len())?;
                    match self.find(part)? {
                        Some(at) => mask |= 1 << at,
                        None => is_bad = true,
                    }
                }
                let number = plain_number(text).filter(|n| *n <= all && !text.ends_with(b" "));
                if let (0, Some(number)) = (mask, number) {
                    (mask, is_bad) = (number, false);
                }
            }
            None => mask = self.whole(value)?.unwrap_or(u64::MAX),
        }
        if is_bad || mask > all {
            self.cx.warn(self.truncated())?;
        }
        Ok(Value::Enum(mask & all, self.ty.members(mask).into()))
    }

    fn whole(&self, value: &Value) -> Result<Option<u64>> {
        Ok(value.to_decimal(self.cx)?.truncate(0).to_i128().try_into().ok())
    }

    fn find(&self, text: &[u8]) -> Result<Option<u64>> {
        let (text, labels) = (without_padding(text), self.ty.labels());
        let exact = labels.iter().position(|label| label.as_bytes() == text);
        if let Some(at) = exact {
            return Ok(Some(at as u64));
        }
        for (at, label) in (0..).zip(labels) {
            if self.ty.collation.try_compare(label.as_bytes(), text)?.is_eq() {
                return Ok(Some(at));
            }
        }
        // A character that the column lacks becomes a `?`, as it has in the labels.
        let restricted = self.ty.collation.charset().restrict(text);
        if *restricted == *text || str::from_utf8(text).is_err() {
            return Ok(None);
        }
        self.find(&restricted)
    }

    fn json(&self, value: Value) -> Result<Value> {
        let place = format!("in value for column '{}'", self.column);
        match &value {
            Value::Json(_) => Ok(value),
            Value::Text(text) | Value::Enum(_, text) => {
                self.cx.charged(Json::parse_in(text, 3140, "", &format!(" {place}"))?.into())
            }
            Value::Binary(_) | Value::Bits(_) => Err(Json::binary_error()),
            _ => {
                let reason = "\"not a JSON text, may need CAST\" at position 0";
                Err(Error::new(3140, format!("Invalid JSON text: {reason} {place}.")))
            }
        }
    }

    fn error(&self, code: u16, what: &str) -> Error {
        Error::new(code, format!("{what} for column '{}' at row {}", self.column, self.row))
    }

    fn out_of_range(&self) -> Error {
        self.error(1264, "Out of range value")
    }

    fn truncated(&self) -> Error {
        self.error(1265, "Data truncated")
    }

    fn too_long(&self) -> Error {
        self.error(1406, "Data too long")
    }

    fn incorrect(&self, code: u16, kind: &str, text: &[u8]) -> Error {
        self.error(code, &format!("Incorrect {kind} value: '{}'", excerpt(text)))
    }
}

/// A TIMESTAMP lies between 1970 and 2038.
fn timestamp(utc: DateTime) -> Option<Value> {
    let seconds = utc.unix_micros().div_euclid(1_000_000);
    (1..=i32::MAX.into()).contains(&seconds).then_some(Value::Timestamp(utc))
}

pub(crate) fn without_padding(text: &[u8]) -> &[u8] {
    &text[..text.iter().rposition(|&byte| byte != b' ').map_or(0, |at| at + 1)]
}

fn plain_number(text: &[u8]) -> Option<u64> {
    str::from_utf8(text).ok()?.trim().parse().ok()
}

/// The first bytes of an invalid string, as MySQL's messages show them.
fn escaped(bytes: &[u8]) -> String {
    let show = |&byte: &u8| match byte {
        b' '..=b'~' => char::from(byte).to_string(),
        _ => format!("\\x{byte:02X}"),
    };
    bytes.iter().take(6).map(show).collect::<String>() + if bytes.len() > 6 { "..." } else { "" }
}
