//! Which messages a consumer wants: by their tags, or by a condition on their properties.

mod parser;

use crate::error::Result;
use crate::message::TAG;
use crate::proto::Code;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use topics::Record;

const EXPRESSION_BYTES_MAX: usize = 16 << 10;

/// A filter as a consumer has given it.
#[derive(Debug)]
pub struct Subscription {
    pub filter: Filter,
    /// A text that is equal for filters that differ only in spacing or in the order of tags.
    pub canonical: String,
}

/// A condition. As in SQL, a missing property makes it unknown, and only true accepts a message.
#[derive(Debug)]
pub enum Filter {
    All(Vec<Filter>),
    Any(Vec<Filter>),
    Not(Box<Filter>),
    IsNull(Operand),
    /// True if the first operand's order to the second is one of these.
    Compare(Operand, &'static [Ordering], Operand),
    Matches(Operand, fn(&str, &str) -> bool, String),
}

#[derive(Clone, Debug)]
pub enum Operand {
    Property(String),
    Text(String),
    Number(String),
    Boolean(bool),
    Null,
}

impl Subscription {
    pub fn tags(expression: &str) -> Result<Subscription> {
        let filter = Filter::tags(expression)?;
        let tags = expression.split("||").map(str::trim).filter(|tag| !tag.is_empty());
        let tags = BTreeSet::from_iter(tags.filter(|_| expression.trim() != "*"));
        Ok(Subscription { filter, canonical: format!("tags {}", Vec::from_iter(tags).join("||")) })
    }

    pub fn sql(expression: &str) -> Result<Subscription> {
        let filter = Filter::sql(expression)?;
        // Every second part lies between quotes, where spaces count.
        let squeeze = |(index, part): (usize, &str)| match index % 2 {
            0 => part.split_whitespace().collect(),
            _ => part.to_owned(),
        };
        let parts: Vec<String> = expression.split('\'').enumerate().map(squeeze).collect();
        Ok(Subscription { filter, canonical: format!("sql {}", parts.join("'")) })
    }
}

impl Filter {
    /// Reads `*`, or tags with `||` between them.
    fn tags(expression: &str) -> Result<Filter> {
        let tags = checked(expression)?.split("||").map(str::trim).filter(|tag| !tag.is_empty());
        let is =
            |tag: &str| Filter::equal(Operand::Property(TAG.into()), Operand::Text(tag.into()));
        Ok(match expression.trim() {
            "" | "*" => Filter::All(Vec::new()),
            _ => Filter::Any(tags.map(is).collect()),
        })
    }

    /// Reads RocketMQ's subset of SQL92.
    fn sql(expression: &str) -> Result<Filter> {
        parser::parse(checked(expression)?).map_err(|why| {
            Code::IllegalFilterExpression.because(format!("the filter is wrong {why}"))
        })
    }

    pub fn accepts(&self, record: &Record) -> bool {
        self.truth(record) == Some(true)
    }

    fn equal(left: Operand, right: Operand) -> Filter {
        Filter::Compare(left, &[Ordering::Equal], right)
    }

    fn truth(&self, record: &Record) -> Option<bool> {
        let settled_by = |parts: &[Filter], decisive: bool| {
            let mut result = Some(!decisive);
            for part in parts {
                match part.truth(record) {
                    Some(truth) if truth == decisive => return Some(decisive),
                    Some(_) => {}
                    None => result = None,
                }
            }
            result
        };
        match self {
            Filter::All(parts) => settled_by(parts, false),
            Filter::Any(parts) => settled_by(parts, true),
            Filter::Not(inner) => inner.truth(record).map(|truth| !truth),
            Filter::IsNull(operand) => Some(operand.text(record).is_none()),
            Filter::Compare(left, wanted, right) => {
                Some(wanted.contains(&left.order(right, record)?))
            }
            Filter::Matches(operand, test, part) => Some(test(operand.text(record)?, part)),
        }
    }
}

impl Operand {
    fn text<'a>(&'a self, record: &'a Record) -> Option<&'a str> {
        match self {
            Operand::Property(name) => str::from_utf8(record.header(name)?).ok(),
            Operand::Text(text) | Operand::Number(text) => Some(text),
            Operand::Boolean(truth) => Some(if *truth { "true" } else { "false" }),
            Operand::Null => None,
        }
    }

    /// A property is text, and is converted to the type of the literal that it is compared with.
    fn order(&self, other: &Operand, record: &Record) -> Option<Ordering> {
        let (left, right) = (self.text(record)?, other.text(record)?);
        match (self, other) {
            (Operand::Number(_), _) | (_, Operand::Number(_)) => {
                match (left.parse::<i64>(), right.parse::<i64>()) {
                    (Ok(left), Ok(right)) => Some(left.cmp(&right)),
                    _ => left.parse::<f64>().ok()?.partial_cmp(&right.parse().ok()?),
                }
            }
            (Operand::Boolean(_), _) | (_, Operand::Boolean(_)) => {
                Some(left.to_ascii_lowercase().cmp(&right.to_ascii_lowercase()))
            }
            _ => Some(left.cmp(right)),
        }
    }
}

fn checked(expression: &str) -> Result<&str> {
    let why = || format!("a filter may have at most {EXPRESSION_BYTES_MAX} bytes");
    let fits = Some(expression).filter(|it| it.len() <= EXPRESSION_BYTES_MAX);
    fits.ok_or_else(|| Code::IllegalFilterExpression.because(why()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record() -> Record {
        let headers = [(TAG, "paid"), ("n", "10"), ("city", "O'Hare"), ("vip", "TRUE")];
        let headers = headers.map(|(name, value)| (name.into(), Some(value.into()))).into();
        Record { headers, ..Record::default() }
    }

    #[test]
    fn conditions_have_three_values() {
        for (expression, accepted) in [
            ("TAGS = 'paid' AND n > 9", true),
            ("n < 9 or n between 9.5 and 1e1", true),
            ("n NOT BETWEEN -1 AND 10", false),
            ("n = 1 AND n = 2 OR n = 10", true),
            ("n = 1 AND (n = 2 OR n = 10)", false),
            ("city IN ('Oslo', 'O''Hare') and city not startswith 'X'", true),
            ("vip = true AND vip AND TRUE", true),
            ("gone IS NULL AND n IS NOT NULL", true),
            ("gone <> 1", false),
            ("NOT (gone = 1)", false),
            ("NOT (gone = 1 AND n = 1)", true),
            ("gone NOT IN ('a')", false),
            ("city > 1", false),
        ] {
            assert_eq!(
                Filter::sql(expression).unwrap().accepts(&record()),
                accepted,
                "{expression}"
            );
        }
        for (expression, accepted) in [("*", true), ("new || paid", true), ("pai", false)] {
            assert_eq!(Filter::tags(expression).unwrap().accepts(&record()), accepted);
        }
    }

    #[test]
    fn mistakes_are_refused_with_their_place() {
        assert!(Filter::sql("n = 1 AND").unwrap_err().message.contains("at character 10"));
        for wrong in ["", "n ==", "'open", "n IN ()", "n 1", "é ~", &"(".repeat(9_000)] {
            assert!(Filter::sql(wrong).is_err(), "{wrong}");
        }
    }
}
