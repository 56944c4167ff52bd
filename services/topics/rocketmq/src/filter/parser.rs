//! Parses a SQL92 filter by recursive descent.

use super::{Filter, Operand};
use crate::message::TAG;
use std::cmp::Ordering::{self, Equal, Greater, Less};

const DEPTH_MAX: usize = 32;
const COMPARISONS: [(&str, &[Ordering]); 7] = [
    ("<>", &[Less, Greater]),
    ("!=", &[Less, Greater]),
    ("<=", &[Less, Equal]),
    (">=", &[Greater, Equal]),
    ("<", &[Less]),
    (">", &[Greater]),
    ("=", &[Equal]),
];
type TextTest = fn(&str, &str) -> bool;
const TEXT_TESTS: [(&str, TextTest); 3] = [
    ("CONTAINS", |text, part| text.contains(part)),
    ("STARTSWITH", |text, part| text.starts_with(part)),
    ("ENDSWITH", |text, part| text.ends_with(part)),
];

/// An error says what was expected.
type Parsed<T> = Result<T, &'static str>;

pub fn parse(text: &str) -> Result<Filter, String> {
    let mut parser = Parser { rest: text.trim_start() };
    let filter = parser.any(0);
    let filter = filter.and_then(|it| if parser.rest.is_empty() { Ok(it) } else { Err("the end") });
    filter.map_err(|expected| {
        let place = text[..text.len() - parser.rest.len()].chars().count() + 1;
        format!("at character {place}: expected {expected}")
    })
}

struct Parser<'a> {
    /// It never begins with white space.
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn any(&mut self, depth: usize) -> Parsed<Filter> {
        let mut alternatives = Vec::new();
        while alternatives.is_empty() || self.eat("OR") {
            let mut parts = vec![self.term(depth)?];
            while self.eat("AND") {
                parts.push(self.term(depth)?);
            }
            alternatives.push(Filter::All(parts));
        }
        Ok(Filter::Any(alternatives))
    }

    fn term(&mut self, depth: usize) -> Parsed<Filter> {
        if depth > DEPTH_MAX {
            return Err("at most 32 levels of nesting");
        } else if self.eat("NOT") {
            return Ok(Filter::Not(Box::new(self.term(depth + 1)?)));
        } else if self.eat("(") {
            let inner = self.any(depth + 1)?;
            return self.expect(")").map(|()| inner);
        }
        let left = self.operand()?;
        if let Some((_, wanted)) = COMPARISONS.iter().find(|(sign, _)| self.eat(sign)) {
            return Ok(Filter::Compare(left, wanted, self.operand()?));
        }
        let (is, negated) = (self.eat("IS"), self.eat("NOT"));
        let test = if is {
            self.expect("NULL").map(|()| Filter::IsNull(left))?
        } else if self.eat("BETWEEN") {
            let low = Filter::Compare(left.clone(), &[Greater, Equal], self.operand()?);
            self.expect("AND")?;
            Filter::All(vec![low, Filter::Compare(left, &[Less, Equal], self.operand()?)])
        } else if self.eat("IN") {
            self.expect("(")?;
            let mut choices = Vec::new();
            while choices.is_empty() || self.eat(",") {
                choices.push(Filter::equal(left.clone(), self.operand()?));
            }
            self.expect(")").map(|()| Filter::Any(choices))?
        } else if let Some((_, test)) = TEXT_TESTS.iter().find(|(word, _)| self.eat(word)) {
            Filter::Matches(left, *test, self.text()?)
        } else if negated {
            return Err("BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH");
        } else {
            Filter::equal(left, Operand::Boolean(true))
        };
        Ok(if negated { Filter::Not(Box::new(test)) } else { test })
    }

    fn operand(&mut self) -> Parsed<Operand> {
        if self.rest.starts_with('\'') {
            return self.text().map(Operand::Text);
        }
        let is_number = self.rest.starts_with(|it: char| it.is_ascii_digit() || "+-.".contains(it));
        let word = self.word(|it| is_name(it) || (is_number && "+-".contains(it)));
        let operand = match word.to_ascii_uppercase().as_str() {
            "" | "AND" | "OR" => return Err("a property, a number or a text in single quotes"),
            _ if is_number => {
                word.parse::<f64>().map(|_| Operand::Number(word.into())).or(Err("a number"))?
            }
            "NULL" => Operand::Null,
            "TRUE" => Operand::Boolean(true),
            "FALSE" => Operand::Boolean(false),
            _ if word.len() > 255 => return Err("a name of at most 255 bytes"),
            _ => Operand::Property(if word == "TAGS" { TAG } else { word }.into()),
        };
        self.rest = self.rest[word.len()..].trim_start();
        Ok(operand)
    }

    /// A quote inside a text is doubled.
    fn text(&mut self) -> Parsed<String> {
        let mut pieces = Vec::new();
        while let Some(inside) = self.rest.strip_prefix('\'') {
            let (piece, rest) = inside.split_once('\'').ok_or("a closing quote")?;
            pieces.push(piece);
            self.rest = rest;
        }
        self.rest = self.rest.trim_start();
        if pieces.is_empty() { Err("a text in single quotes") } else { Ok(pieces.join("'")) }
    }

    fn expect(&mut self, token: &'static str) -> Parsed<()> {
        if self.eat(token) { Ok(()) } else { Err(token) }
    }

    fn eat(&mut self, token: &str) -> bool {
        let is_next = match token.starts_with(is_name) {
            true => self.word(is_name).eq_ignore_ascii_case(token),
            false => self.rest.starts_with(token),
        };
        if is_next {
            self.rest = self.rest[token.len()..].trim_start();
        }
        is_next
    }

    fn word(&self, belongs: impl Fn(char) -> bool) -> &'a str {
        self.rest.split(|next| !belongs(next)).next().unwrap_or_default()
    }
}

fn is_name(next: char) -> bool {
    next.is_alphanumeric() || "_$.".contains(next)
}
