//! What MySQL makes of a zero or invalid date that reaches a function through another one.
//!
//! A function tells its argument which dates it accepts, and a conditional passes that on to its
//! results. Another date counts as NULL there, so `TO_DAYS(COALESCE(d, e))` takes `e` if `d` is zero.

use serde::{Deserialize, Serialize};

use crate::{Context, DateTime, Error, Result, SqlMode, Value};

/// The dates that a function accepts from an argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DateReading {
    /// Also those with zeros, as for YEAR.
    Fields,
    /// The same for a function of strings.
    Text,
    /// Those that `sql_mode` allows, as for comparisons and casts.
    Allowed,
    /// Those with a month and a day, as for arithmetic.
    Calendar,
    /// The text of an [irregular](Value::is_irregular_date) date stands for its number.
    TextAsNumber,
    /// Such a text stands for its date in every mode.
    TextAsDate,
}

impl DateReading {
    /// Reads one result of a conditional. The mode applies only to a TIMESTAMP there.
    pub fn of_result(self, value: Value, cx: &Context) -> Result<Value> {
        match (self, &value) {
            (DateReading::TextAsNumber | DateReading::TextAsDate, _) => self.of_text(value, cx),
            (DateReading::Calendar, _) | (_, Value::Timestamp(_)) => {
                self.checked(value, SqlMode(cx.mode.0 | SqlMode::ALLOW_INVALID_DATES.0), cx)
            }
            _ => Ok(value),
        }
    }

    /// Reads the result of LEAST or GREATEST, to which the mode applies whatever its type.
    pub fn of_extreme(self, value: Value, cx: &Context) -> Result<Value> {
        self.checked(value, cx.mode, cx)
    }

    fn checked(self, value: Value, mode: SqlMode, cx: &Context) -> Result<Value> {
        let Some(date) = value.as_date() else { return Ok(value) };
        let is_accepted = match self {
            DateReading::Calendar => date.is_complete() && date.is_allowed(mode),
            DateReading::Allowed => date.is_allowed(mode),
            _ => !date.is_complete() || date.is_allowed(mode),
        };
        if is_accepted { Ok(value) } else { cx.refuse_if_replicated(date).map(|()| Value::Null) }
    }

    fn of_text(self, text: Value, cx: &Context) -> Result<Value> {
        let Some(parsed) = text.read_datetime(cx).filter(|it| it.value.is_irregular()) else {
            return Ok(text);
        };
        cx.refuse_if_replicated(parsed.value)?;
        let date = if parsed.has_time { Value::DateTime } else { Value::Date }(parsed.value);
        if self == DateReading::TextAsDate { Ok(date) } else { date.to_i64(cx).map(Value::Int) }
    }
}

impl Context {
    /// Fails in a statement event, whose source may have computed something else with this date.
    pub(crate) fn refuse_if_replicated(&self, date: DateTime) -> Result<()> {
        self.replicates.map_or(Ok(()), |_| {
            Err(Error::unsupported(format!(
                "statement events that compute with the date {}; set binlog_format=ROW on the source",
                date.date_text()
            )))
        })
    }
}

impl DateTime {
    pub(crate) fn is_irregular(&self) -> bool {
        self.year == 0 || !self.is_allowed(SqlMode::default())
    }
}

impl Value {
    /// Whether it is a date with a zero year, month or day, or with a day that its month lacks.
    pub fn is_irregular_date(&self) -> bool {
        self.as_date().is_some_and(|date| date.is_irregular())
    }

    fn as_date(&self) -> Option<DateTime> {
        match self {
            Value::Date(date) | Value::DateTime(date) | Value::Timestamp(date) => Some(*date),
            _ => None,
        }
    }
}
