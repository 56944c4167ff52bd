//! The units of INTERVAL, EXTRACT and TIMESTAMPDIFF.

use super::{DAY, DateTime, HOUR, MINUTE, SECOND, days_in_month};
use crate::number::integer;
use crate::{Context, Error, Result, Value};

/// A field of a date, from the largest to the smallest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Field {
    Year,
    Quarter,
    Month,
    Week,
    Day,
    Hour,
    Minute,
    Second,
    Microsecond,
}

const FIELDS: [(&str, Field); 9] = [
    ("YEAR", Field::Year),
    ("QUARTER", Field::Quarter),
    ("MONTH", Field::Month),
    ("WEEK", Field::Week),
    ("DAY", Field::Day),
    ("HOUR", Field::Hour),
    ("MINUTE", Field::Minute),
    ("SECOND", Field::Second),
    ("MICROSECOND", Field::Microsecond),
];

impl Field {
    /// The length of one of these.
    pub fn length(self) -> Interval {
        match self {
            Field::Year => Interval::Months(12),
            Field::Quarter => Interval::Months(3),
            Field::Month => Interval::Months(1),
            Field::Week => Interval::Micros((7 * DAY).into()),
            Field::Day => Interval::Micros(DAY.into()),
            Field::Hour => Interval::Micros(HOUR.into()),
            Field::Minute => Interval::Micros(MINUTE.into()),
            Field::Second => Interval::Micros(SECOND.into()),
            Field::Microsecond => Interval::Micros(1),
        }
    }
}

/// A unit such as `DAY` or `HOUR_SECOND`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unit {
    pub first: Field,
    pub last: Field,
}

impl Unit {
    pub fn parse(name: &str) -> Result<Unit> {
        let bare = name.strip_prefix("SQL_TSI_").unwrap_or(name);
        let (first, last) = bare.split_once('_').unwrap_or((bare, bare));
        let find = |name: &str| FIELDS.iter().find(|(n, _)| n.eq_ignore_ascii_case(name));
        match (find(first), find(last)) {
            (Some(&(_, first)), Some(&(_, last)))
                if first == last
                    || (first, last) == (Field::Year, Field::Month)
                    || Field::Day <= first && first < last =>
            {
                Ok(Unit { first, last })
            }
            _ => Err(Error::syntax(format!("'{name:.64}' is not a unit of time"))),
        }
    }

    /// The fields that the unit spans.
    pub fn fields(self) -> Vec<Field> {
        let spanned = |f: &Field| *f == self.first || self.first < *f && *f <= self.last;
        let fields = FIELDS.iter().map(|(_, field)| *field).filter(spanned);
        fields.filter(|field| *field != Field::Quarter || self.first == Field::Quarter).collect()
    }
}

/// An amount of time. Months have no fixed length.
#[derive(Clone, Copy)]
pub(crate) enum Interval {
    Months(i128),
    Micros(i128),
}

impl Interval {
    /// `INTERVAL amount unit`, or `None` if the amount has too many parts.
    pub fn new(amount: &Value, unit: Unit, cx: &Context) -> Result<Option<Interval>> {
        // Larger amounts overflow every date, and smaller ones cannot overflow the arithmetic.
        let limit = |count: i128| count.clamp(i64::MIN.into(), i64::MAX.into());
        if (unit.first, unit.last) == (Field::Second, Field::Second) {
            let micros = amount.to_decimal(cx)?.times(&SECOND.into()).truncate(0);
            return Ok(Some(Interval::Micros(limit(micros.to_i128()))));
        }
        if unit.first == unit.last {
            return Ok(Some(unit.first.length().times(amount.to_i64(cx)?.into())));
        }
        let text = amount.to_bytes(cx);
        let fields = unit.fields();
        let parts = text.split(|byte| !byte.is_ascii_digit()).filter(|part| !part.is_empty());
        let parts: Vec<&[u8]> = parts.take(fields.len() + 1).collect();
        if parts.len() > fields.len() {
            return Ok(None);
        }
        // Missing parts are the leftmost ones.
        let mut total = 0;
        for (part, field) in parts.iter().rev().zip(fields.iter().rev()) {
            let missing = if *field == Field::Microsecond { 6 - part.len().min(6) } else { 0 };
            let (Interval::Months(each) | Interval::Micros(each)) = field.length();
            total += limit(integer(part)) * 10_i128.pow(missing as u32) * each;
        }
        let smallest =
            if unit.first == Field::Year { Interval::Months(1) } else { Interval::Micros(1) };
        Ok(Some(smallest.times(if text.trim_ascii().starts_with(b"-") { -total } else { total })))
    }

    pub fn times(self, factor: i128) -> Interval {
        match self {
            Interval::Months(months) => Interval::Months(months * factor),
            Interval::Micros(micros) => Interval::Micros(micros * factor),
        }
    }

    /// The date that much later, or `None` beyond the calendar.
    pub fn after(self, date: DateTime) -> Option<DateTime> {
        match self {
            Interval::Micros(micros) => {
                let total = i64::try_from(micros + i128::from(date.total_micros())).ok()?;
                // MySQL has no day arithmetic in the year 0.
                let found = match total {
                    0..DAY => DateTime::default().at(total, date.digits),
                    _ => DateTime::from_micros(total, date.digits)?,
                };
                Some(if found.year == 0 { DateTime { month: 0, day: 0, ..found } } else { found })
            }
            Interval::Months(months) => {
                let total = i128::from(date.year) * 12 + i128::from(date.month) - 1 + months;
                let (year, month) = (0..120_000)
                    .contains(&total)
                    .then(|| ((total / 12) as u16, (total % 12 + 1) as u8))?;
                let day = date.day.min(days_in_month(year, month));
                Some(DateTime { year, month, day, ..date })
            }
        }
    }
}
