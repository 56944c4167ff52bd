//! The `Condition` of a policy's statement, with the operators of Amazon's IAM.

use super::facts::{Facts, Key, Kind};
use super::pattern::Pattern;
use crate::s3::time;
use ipnet::IpNet;
use serde_json::Value;
use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::net::IpAddr;

/// One key under one operator.
#[derive(Debug)]
pub struct Condition {
    pub key: Key,
    /// A value of the request passes if it meets any of these, or none if `is_negated`.
    tests: Vec<Test>,
    is_negated: bool,
    /// Whether all of the request's values must pass, and not just one.
    needs_all: bool,
    /// The result if the request has no value.
    if_absent: bool,
}

#[derive(Debug)]
enum Test {
    Text(Pattern),
    /// The pattern is in lower case.
    TextInAnyCase(Pattern),
    /// The bound, and how a value may compare to it.
    Number(f64, &'static [Ordering]),
    Date(u64, &'static [Ordering]),
    Network(IpNet),
    Exists,
}

impl Condition {
    /// Reads a whole block, of which all conditions must hold. The error says what is wrong.
    pub fn parse_all(block: &Value) -> Result<Vec<Condition>, String> {
        let mut all = Vec::new();
        for (operator, keys) in block.as_object().ok_or("a Condition is no object")? {
            let keys = keys.as_object().filter(|keys| !keys.is_empty());
            for (key, values) in keys.ok_or(format!("{operator} has no object with a key"))? {
                all.push(Condition::parse(operator, key, values)?);
            }
        }
        Ok(all)
    }

    pub fn holds(&self, facts: &Facts) -> bool {
        let passes = |value: &String| {
            self.tests.iter().any(|test| test.is_met_by(value, facts.user)) != self.is_negated
        };
        match &self.key.values(facts)[..] {
            [] => self.if_absent,
            values if self.needs_all => values.iter().all(passes),
            values => values.iter().any(passes),
        }
    }

    /// Whether only users with a login or clients from limited networks can meet it.
    pub fn excludes_the_public(&self) -> bool {
        let is_narrow = |test: &Test| match test {
            Test::Network(IpNet::V4(network)) => network.prefix_len() >= 8,
            Test::Network(IpNet::V6(network)) => network.prefix_len() >= 32,
            _ => false,
        };
        match self.key {
            Key::SourceIp => !self.is_negated && self.tests.iter().all(is_narrow),
            Key::User => !self.if_absent,
            _ => false,
        }
    }

    fn parse(operator: &str, name: &str, values: &Value) -> Result<Condition, String> {
        let unknown = || format!("the condition key {name} is unknown or not supported");
        let key = Key::parse(name).ok_or_else(unknown)?;
        let text = |value: &Value| match value {
            Value::String(text) => Some(text.clone()),
            Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
            _ => None,
        };
        let invalid = || format!("{values} is not a valid value for {operator}");
        let texts: Option<Vec<String>> = super::one_or_many(values).iter().map(text).collect();
        let texts = texts.filter(|texts| !texts.is_empty()).ok_or_else(invalid)?;
        if operator == "Null" {
            let [text] = &texts[..] else { return Err(invalid()) };
            let is_absent: bool = text.to_ascii_lowercase().parse().map_err(|_| invalid())?;
            let tests = vec![Test::Exists];
            let (is_negated, if_absent) = (is_absent, is_absent);
            return Ok(Condition { key, tests, is_negated, needs_all: false, if_absent });
        }
        let unknown = || format!("the condition operator {operator} is unknown or not supported");
        let (quantifier, base) = operator.split_once(':').unwrap_or(("", operator));
        let (base, is_optional) =
            base.strip_suffix("IfExists").map_or((base, false), |it| (it, true));
        let (kind, is_negated) = describe(base).ok_or_else(unknown)?;
        let needs_all = match quantifier {
            "ForAllValues" => true,
            "ForAnyValue" => false,
            "" => is_negated,
            _ => return Err(unknown()),
        };
        let is_epoch = key == Key::EpochTime && kind == Kind::Date;
        let is_text = kind == Kind::Text && key.kind() != Kind::Address;
        let is_tag = matches!(key, Key::ExistingTag(_) | Key::RequestTag(_));
        if kind != key.kind() && !is_text && !is_epoch && !is_tag {
            return Err(format!("{operator} does not fit the type of {name}"));
        }
        let is_source = matches!(key, Key::UploadHeader("x-amz-copy-source", _));
        let texts = texts.iter().map(|it| if is_source { it.trim_start_matches('/') } else { it });
        let tests: Option<Vec<Test>> = texts.map(|text| Test::parse(base, kind, text)).collect();
        let if_absent = is_optional || needs_all;
        Ok(Condition { key, tests: tests.ok_or_else(invalid)?, is_negated, needs_all, if_absent })
    }
}

impl Test {
    fn parse(operator: &str, kind: Kind, text: &str) -> Option<Test> {
        Some(match kind {
            Kind::Text if operator.ends_with("IgnoreCase") => {
                Test::TextInAnyCase(Pattern::parse(&text.to_lowercase(), false)?)
            }
            Kind::Text => Test::Text(Pattern::parse(text, operator.ends_with("Like"))?),
            Kind::Bool => {
                let wanted: bool = text.to_ascii_lowercase().parse().ok()?;
                Test::TextInAnyCase(Pattern::parse(&wanted.to_string(), false)?)
            }
            Kind::Number => {
                let bound = text.parse().ok().filter(|bound: &f64| bound.is_finite())?;
                Test::Number(bound, orderings(operator.strip_prefix("Numeric")?)?)
            }
            Kind::Date => Test::Date(date_ms(text)?, orderings(operator.strip_prefix("Date")?)?),
            Kind::Address => {
                Test::Network(text.parse().or(text.parse::<IpAddr>().map(IpNet::from)).ok()?)
            }
        })
    }

    fn is_met_by(&self, value: &str, user: Option<&str>) -> bool {
        match self {
            Test::Text(pattern) => pattern.matches(value, user),
            Test::TextInAnyCase(pattern) => {
                pattern.matches(&value.to_lowercase(), user.map(str::to_lowercase).as_deref())
            }
            Test::Number(bound, allowed) => {
                let order = value.parse::<f64>().ok().and_then(|it| it.partial_cmp(bound));
                order.is_some_and(|order| allowed.contains(&order))
            }
            Test::Date(bound, allowed) => {
                date_ms(value).is_some_and(|date| allowed.contains(&date.cmp(bound)))
            }
            Test::Network(network) => value.parse().is_ok_and(|it: IpAddr| network.contains(&it)),
            Test::Exists => true,
        }
    }
}

/// The type that an operator compares, and whether it is a negation.
fn describe(operator: &str) -> Option<(Kind, bool)> {
    let is_ordering = |prefix| operator.strip_prefix(prefix).and_then(orderings).is_some();
    let kind = match operator {
        "StringEquals" | "StringEqualsIgnoreCase" | "StringLike" => Kind::Text,
        "StringNotEquals" | "StringNotEqualsIgnoreCase" | "StringNotLike" => Kind::Text,
        "Bool" => Kind::Bool,
        "IpAddress" | "NotIpAddress" => Kind::Address,
        _ if is_ordering("Numeric") => Kind::Number,
        _ if is_ordering("Date") => Kind::Date,
        _ => return None,
    };
    Some((kind, operator.contains("Not")))
}

fn orderings(comparison: &str) -> Option<&'static [Ordering]> {
    Some(match comparison {
        "Equals" | "NotEquals" => &[Equal],
        "LessThan" => &[Less],
        "LessThanEquals" => &[Less, Equal],
        "GreaterThan" => &[Greater],
        "GreaterThanEquals" => &[Greater, Equal],
        _ => return None,
    })
}

/// Reads seconds since the Unix epoch, or a date of ISO 8601 with or without a time.
fn date_ms(text: &str) -> Option<u64> {
    let seconds = text.parse::<u64>().ok().and_then(|seconds| seconds.checked_mul(1_000));
    let day = || time::parse_iso_date(&format!("{text}T00:00:00Z"));
    seconds.or_else(|| time::parse_iso_date(text)).or_else(day)
}
