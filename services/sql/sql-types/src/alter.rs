//! The values that a column has after ALTER TABLE has changed its type.
//!
//! MySQL does not store them as an INSERT would. It reads each value as an integer, a decimal, a
//! date or a text, depending on the two types, and stores that. So the integer 2 becomes the ENUM
//! label `'2'` and not the second label, and the text `'2'` becomes the BIT value 2 and not 50.
//!
//! Where MySQL loses a value without a warning, as when `'2x'` becomes 2, there is a warning here,
//! and so an error in strict mode. Where it makes up an unrelated value, that is refused.

use crate::error::excerpt;
use crate::store::without_padding;
use crate::time::{DAY, parse};
use crate::{
    Context, DateTime, Error, Json, Kind, Level, Result, Time, Type, Value, number, recode,
};

/// Gives a value of a column of type `from` the form in which [`store`](crate::store) takes it for
/// the type `to`. `column` and `row` appear in messages.
pub fn alter(
    value: Value,
    from: &Type,
    to: &Type,
    column: &str,
    row: u64,
    cx: &Context,
) -> Result<Value> {
    if value.is_null() && to.is_spatial() && !to.nullable {
        return Err(Error::new(1138, "Invalid use of NULL value"));
    } else if value.is_null() && to.kind == Kind::Timestamp && !to.nullable {
        cx.warn(Error::new(1138, "Invalid use of NULL value"))?;
        return Ok(Value::Timestamp(DateTime::from_unix_micros(cx.now_micros).truncate(to.scale)));
    } else if value.is_null() || from.kind == to.kind {
        // MySQL keeps the further digits unless it copies the table, so they fail no statement.
        if to.scale < from.scale && decimal_places(&value, from) > usize::from(to.scale) {
            let message = format!("Data truncated for column '{column}' at row {row}");
            cx.record(Level::Warning, Error::new(1265, message));
        }
        return Ok(recode(value, from, to));
    }
    let source = Source { value: &value, ty: from, column, row, cx };
    if source.is_misread(to) {
        return Err(source.refusal(to));
    }
    let takes_integer = to.is_integer() || to.kind == Kind::Year;
    let is_text = matches!(value, Value::Text(_) | Value::Binary(_) | Value::Json(_));
    let is_zero = matches!(&value, Value::Decimal(decimal) if decimal.is_zero());
    let read = match to.kind {
        _ if to.is_blob() || to.kind == Kind::Json => source.text(),
        Kind::Bit => source.integer()?,
        _ if from.kind == Kind::Bit => return source.integer(),
        Kind::Decimal => value,
        _ if takes_integer && !is_text => source.integer()?,
        Kind::Float | Kind::Double if !is_text => value.to_f64(cx)?.into(),
        Kind::Time => source.time(),
        _ if to.is_temporal() && from.is_temporal() => value,
        // MySQL finds the three fields of a date in `0.000`.
        _ if to.is_temporal() && from.scale >= 3 && is_zero => "0000-00-00".into(),
        _ => source.text(),
    };
    Ok(if to.kind == Kind::Bit { read } else { recode(read, from, to) })
}

/// The digits after the point that a FLOAT or DOUBLE needs: those of its shortest text, or those
/// that its column shows. Storing it in that column may have changed its last bits.
fn decimal_places(value: &Value, ty: &Type) -> usize {
    let scale = usize::from(ty.scale);
    let texts = match value {
        Value::Float(number) => [number.to_string(), format!("{number:.scale$}")],
        Value::Double(number) => [number.to_string(), format!("{number:.scale$}")],
        _ => return 0,
    };
    let [shortest, shown] =
        texts.map(|text| text.split_once('.').map_or(0, |it| it.1.trim_end_matches('0').len()));
    if ty.scale == crate::types::FLOATING { shortest } else { shortest.min(shown) }
}

struct Source<'a> {
    value: &'a Value,
    ty: &'a Type,
    column: &'a str,
    row: u64,
    cx: &'a Context,
}

impl Source<'_> {
    fn text(&self) -> Value {
        match self.value {
            Value::Text(_) | Value::Binary(_) | Value::Bits(_) => self.value.clone(),
            _ => self.value.displayed(self.ty, self.cx),
        }
    }

    /// The value as a BIGINT, which is unsigned only for an exact unsigned number.
    fn integer(&self) -> Result<Value> {
        let integer = match self.value {
            Value::Text(text) | Value::Binary(text) => {
                let scanned = number::scan(text);
                if !scanned.is_integer() {
                    self.cx.warn(Error::truncated("INTEGER", text))?;
                }
                scanned.whole_part()
            }
            value => value.to_i128(self.cx)?,
        };
        let is_unsigned = match self.value {
            Value::Decimal(_) => self.ty.unsigned,
            Value::Json(json) => matches!(**json, Json::UInt(_)),
            value => matches!(value, Value::UInt(_) | Value::Bits(_) | Value::Enum(..)),
        };
        let high = if is_unsigned { u64::MAX.into() } else { i64::MAX.into() };
        let clamped = integer.clamp(i64::MIN.into(), high);
        if clamped != integer {
            self.cx.warn(Error::truncated("INTEGER", &self.value.to_bytes(self.cx)))?;
        }
        Ok(i64::try_from(clamped).map_or(Value::UInt(clamped as u64), Value::Int))
    }

    fn time(&self) -> Value {
        match self.value {
            // Without a year and a month, the day counts 24 hours.
            Value::Date(date) | Value::DateTime(date) if (date.year, date.month) == (0, 0) => {
                let time = date.time();
                Value::Time(Time { micros: time.micros + i64::from(date.day) * DAY, ..time })
            }
            value if self.ty.is_temporal() => value.clone(),
            _ => self.text(),
        }
    }

    /// Whether MySQL makes something of the value that is not reproduced here.
    fn is_misread(&self, to: &Type) -> bool {
        let takes_integer = to.is_integer() || matches!(to.kind, Kind::Year | Kind::Bit);
        let text = || self.text().to_bytes(self.cx);
        match (self.value, to.kind) {
            (Value::Float(float), _) if takes_integer => f64::from(float.abs()) >= 2_f64.powi(63),
            (Value::DateTime(time), _) => takes_integer && time.round(0, self.cx.mode).is_none(),
            (Value::Date(_) | Value::Timestamp(_) | Value::Time(_), _) => false,
            (Value::Bits(bits), _) => to.kind == Kind::Time && bits.len() == 8 && bits[0] >= 0x80,
            (Value::Json(json), Kind::Decimal | Kind::Bit) => match **json {
                Json::UInt(number) => to.kind == Kind::Decimal && i64::try_from(number).is_err(),
                Json::Date(_) | Json::DateTime(_) | Json::Time(_) => true,
                _ => false,
            },
            (_, Kind::Time) => is_odd_time(&text(), self.cx),
            (_, Kind::Date | Kind::DateTime | Kind::Timestamp) => is_odd_date(&text()),
            (_, Kind::Enum) => text().contains(&0),
            (_, Kind::Set) => {
                let text = text();
                let is_number = text.trim_ascii().iter().all(u8::is_ascii_digit);
                let is_label = to.labels().iter().any(|it| it.as_bytes() == without_padding(&text));
                text.contains(&0) || is_number && text.ends_with(b" ") && !is_label
            }
            _ => false,
        }
    }

    fn refusal(&self, to: &Type) -> Error {
        let (value, column, row) = (excerpt(&self.value.to_bytes(self.cx)), self.column, self.row);
        Error::unsupported(format!(
            "converting '{value}' in column '{column}' at row {row} to {}, which MySQL turns into \
             another value; change it with UPDATE first",
            to.sql()
        ))
    }
}

/// MySQL cuts `351.25` into the date 2035-01-25, and finds none in `2020-01-01 10:20 `.
fn is_odd_date(text: &[u8]) -> bool {
    let text = text.trim_ascii_start();
    let runs = || text.split(|byte| !byte.is_ascii_digit()).filter(|run| !run.is_empty());
    let (year, rest) = number::digits(text);
    // The month, the day and so on, if the text is cut into fields of two digits.
    let skipped = 1 + usize::from(year.len() == 4);
    let fields = || runs().flat_map(|run| run.chunks(2)).skip(skipped);
    let is_cut = (1..=4).contains(&year.len())
        && rest.starts_with(b".")
        && fields().count() >= 2
        && (year.len() % 2 == 1 || runs().take(6).skip(1).any(|run| run.len() > 2));
    let exceeds = |(field, high): (&[u8], &str)| field.len() == 2 && field > high.as_bytes();
    // Both servers give the zero date for such a number.
    let is_no_date = runs().count() == 2
        && (runs().flatten().all(|digit| *digit == b'0')
            || fields().zip(["12", "31", "23", "59", "59"]).any(exceeds));
    is_cut && !is_no_date || text.ends_with(b" ") && (4..6).contains(&runs().count())
}

/// MySQL reads 00:20:20 in `2020-01-01T05:06:07`, and has rules of its own for exponents and for
/// what is almost a date with a time.
fn is_odd_time(whole: &[u8], cx: &Context) -> bool {
    let text = whole.trim_ascii();
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    if let Some(parsed) = parse::full_datetime(unsigned, &cx.zone) {
        let is_rounded_up =
            parsed.value.time().micros == 0 && number::digits(text).1.starts_with(b".9");
        return text != unsigned || text.contains(&b'T') || is_odd_date(whole) || is_rounded_up;
    }
    let has_exponent =
        |at: &[u8]| matches!(at, [b'0'..=b'9', b'e' | b'E', b'0'..=b'9' | b'+' | b'-']);
    let (days, rest) = number::digits(unsigned);
    let has_days = !days.is_empty() && matches!(rest, [b' ', b'0'..=b'9', ..]);
    let hours = if has_days { &rest[1..] } else { rest };
    text.windows(3).any(has_exponent)
        || hours.windows(2).any(|at| matches!(at, [b' ', b'0'..=b'9']))
        || has_days && number::digits(hours).0.len() > 9
}
