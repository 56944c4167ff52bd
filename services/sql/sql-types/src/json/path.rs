//! Paths into JSON documents, such as `$.items[0].name`.

use super::{Json, find, quote};
use crate::work::{Meter, spend};
use crate::{Error, Result};
use std::collections::BTreeSet;

/// A parsed path.
#[derive(Clone, Debug)]
pub struct JsonPath {
    pub(crate) legs: Vec<Leg>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Leg {
    Member(String),
    Item(Step),
    /// `.*`
    Members,
    /// `[*]`
    Items,
    /// `[1 to last]`
    Range(Step, Step),
    /// `**`
    Descendants,
}

/// A position in an array.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Step {
    FromStart(u32),
    FromLast(u32),
}

impl Step {
    /// The index in an array of `length` items. It may lie outside the array.
    pub fn index(self, length: usize) -> i64 {
        match self {
            Step::FromStart(index) => index.into(),
            Step::FromLast(back) => length as i64 - 1 - i64::from(back),
        }
    }

    pub fn within(self, length: usize) -> Option<usize> {
        usize::try_from(self.index(length)).ok().filter(|&index| index < length)
    }
}

impl JsonPath {
    /// Parses a path.
    pub fn parse(text: &str) -> Result<JsonPath> {
        let mut rest = text;
        parse_legs(&mut rest).map(|legs| JsonPath { legs }).ok_or_else(|| {
            let at = text.len() - rest.len();
            let place = format!("The error is around character position {at}.");
            Error::new(3143, format!("Invalid JSON path expression. {place}"))
        })
    }

    /// Whether it can match more than one value.
    pub fn is_multiple(&self) -> bool {
        !self.legs.iter().all(|leg| matches!(leg, Leg::Member(_) | Leg::Item(_)))
    }

    /// The values that it matches, each once. Fails if the statement must end.
    pub fn find<'a>(&self, document: &'a Json) -> Result<Vec<&'a Json>> {
        let (mut found, meter, mut may_repeat) = (vec![document], Meter::default(), false);
        for leg in &self.legs {
            may_repeat |= matches!(leg, Leg::Descendants);
            let seen = may_repeat.then(BTreeSet::new);
            let mut next = Matches { found: Vec::new(), seen, meter: &meter };
            found.into_iter().try_for_each(|json| next.follow(leg, json))?;
            found = next.found;
        }
        Ok(found)
    }

    /// The text of the leg that leads to the member `name`.
    pub(crate) fn member_text(name: &str) -> String {
        if is_identifier(name) { format!(".{name}") } else { format!(".{}", quote(name)) }
    }
}

impl Json {
    /// The value that `legs` without wildcards lead to.
    pub(crate) fn find_mut(&mut self, legs: &[Leg]) -> Option<&mut Json> {
        legs.iter().try_fold(self, |json, leg| match (leg, json) {
            (Leg::Member(name), Json::Object(members)) => {
                find(members, name).ok().map(|at| &mut members[at].1)
            }
            (Leg::Item(step), Json::Array(items)) => {
                step.within(items.len()).map(|at| &mut items[at])
            }
            (Leg::Item(step), other) => step.within(1).map(|_| other),
            _ => None,
        })
    }
}

/// The values that one leg leads to.
struct Matches<'a, 'm> {
    found: Vec<&'a Json>,
    /// Only after `**` can a value be reached in two ways.
    seen: Option<BTreeSet<*const Json>>,
    meter: &'m Meter,
}

impl<'a> Matches<'a, '_> {
    fn follow(&mut self, leg: &Leg, json: &'a Json) -> Result<()> {
        // A value that is not an array counts as an array of itself.
        let items = if let Json::Array(items) = json { items } else { std::slice::from_ref(json) };
        spend(if let Leg::Member(name) = leg { 20 + name.len() / 8 } else { 20 })?;
        match (leg, json) {
            (Leg::Member(name), _) => self.extend(json.get(name)),
            (Leg::Item(step), _) => self.extend(step.within(items.len()).map(|at| &items[at])),
            (Leg::Members, Json::Object(_)) | (Leg::Items, Json::Array(_)) => {
                self.extend(json.children())
            }
            (Leg::Members | Leg::Items, _) => Ok(()),
            (Leg::Range(from, to), _) => {
                let (from, to) = (from.index(items.len()), to.index(items.len()) + 1);
                self.extend(items.iter().take(to.max(0) as usize).skip(from.max(0) as usize))
            }
            (Leg::Descendants, _) if self.add(json)? => {
                json.children().try_for_each(|child| self.follow(leg, child))
            }
            (Leg::Descendants, _) => Ok(()),
        }
    }

    fn extend(&mut self, values: impl IntoIterator<Item = &'a Json>) -> Result<()> {
        values.into_iter().try_for_each(|json| self.add(json).map(drop))
    }

    /// Returns whether the value is new.
    fn add(&mut self, json: &'a Json) -> Result<bool> {
        spend(if self.seen.is_some() { 100 } else { 5 })?;
        let is_new = self.seen.as_mut().is_none_or(|seen| seen.insert(json));
        self.found.extend(is_new.then_some(json));
        self.meter.hold(4 * size_of_val(&self.found[..])).map(|()| is_new)
    }
}

fn parse_legs(rest: &mut &str) -> Option<Vec<Leg>> {
    eat(rest, "$").then_some(())?;
    let mut legs = Vec::new();
    while !rest.trim_start().is_empty() {
        legs.push(if eat(rest, ".") {
            if eat(rest, "*") { Leg::Members } else { Leg::Member(parse_name(rest)?) }
        } else if eat(rest, "[") {
            let leg = if eat(rest, "*") { Leg::Items } else { parse_range(rest)? };
            eat(rest, "]").then_some(leg)?
        } else {
            (eat(rest, "**") && rest.trim_start().starts_with(['.', '[']))
                .then_some(Leg::Descendants)?
        });
    }
    Some(legs)
}

fn parse_range(rest: &mut &str) -> Option<Leg> {
    let from = parse_step(rest)?;
    if !eat(rest, "to") {
        return Some(Leg::Item(from));
    }
    match (from, parse_step(rest)?) {
        (Step::FromStart(from), Step::FromStart(to)) if from > to => None,
        (_, to) => Some(Leg::Range(from, to)),
    }
}

fn parse_step(rest: &mut &str) -> Option<Step> {
    let last = eat(rest, "last");
    if last && !eat(rest, "-") {
        return Some(Step::FromLast(0));
    }
    let number = take_while(rest, |c| c.is_ascii_digit()).parse().ok()?;
    Some(if last { Step::FromLast(number) } else { Step::FromStart(number) })
}

fn parse_name(rest: &mut &str) -> Option<String> {
    if !rest.trim_start().starts_with('"') {
        let name = take_while(rest, |c| !c.is_whitespace() && !".[*".contains(c));
        return is_identifier(name).then(|| name.to_owned());
    }
    let mut strings = serde_json::Deserializer::from_str(rest).into_iter();
    let name = strings.next()?.ok()?;
    *rest = &rest[strings.byte_offset()..];
    Some(name)
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_alphanumeric() || c == '_' || c == '$')
}

fn eat(rest: &mut &str, token: &str) -> bool {
    rest.trim_start().strip_prefix(token).map(|after| *rest = after).is_some()
}

fn take_while<'a>(rest: &mut &'a str, test: fn(char) -> bool) -> &'a str {
    let text = rest.trim_start();
    let (taken, after) = text.split_at(text.find(|c| !test(c)).unwrap_or(text.len()));
    *rest = after;
    taken
}
