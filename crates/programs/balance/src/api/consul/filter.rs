//! The expressions of Consul's `filter` parameter, evaluated on the JSON of a response's elements.
//!
//! ```text
//! Service.Meta.env == "prod" and not ("canary" in Service.Tags or Service.Port != 80)
//! ```
//!
//! A selector that leads through a list, such as `Checks.Status`, matches if any element does.

use serde_json::Value;
use std::iter::Peekable;
use std::vec::IntoIter;

/// How deeply `not` and parentheses may nest.
const DEPTH_MAX: usize = 32;

/// A parsed expression.
#[derive(Debug)]
pub enum Filter {
    Any(Vec<Filter>),
    All(Vec<Filter>),
    Not(Box<Filter>),
    Match { selector: Vec<String>, test: Test, is_negated: bool },
}

#[derive(Debug)]
pub enum Test {
    Equals(String),
    Contains(String),
    IsEmpty,
}

#[derive(Debug, PartialEq)]
enum Token {
    /// A keyword, an operator, a selector or a value without quotes.
    Word(String),
    Quoted(String),
    Mark(char),
}

impl Filter {
    pub fn parse(text: &str) -> Result<Filter, String> {
        let parse = || {
            let mut parser = Parser(tokens(text)?.into_iter().peekable());
            let filter = parser.any(0)?;
            parser.0.peek().is_none().then_some(filter).ok_or_else(|| parser.expected("and or or"))
        };
        parse().map_err(|why: String| format!("the filter is not valid: {why}"))
    }

    /// Checks that each selector names a field of `example`, where an empty object has any key.
    pub fn check(&self, example: &Value) -> Result<(), String> {
        match self {
            Filter::Any(all) | Filter::All(all) => all.iter().try_for_each(|it| it.check(example)),
            Filter::Not(inner) => inner.check(example),
            Filter::Match { selector, .. } if is_field(example, selector) => Ok(()),
            Filter::Match { selector, .. } => {
                Err(format!("the filter's selector {} names no field here", selector.join(".")))
            }
        }
    }

    pub fn matches(&self, value: &Value) -> bool {
        match self {
            Filter::Any(all) => all.iter().any(|filter| filter.matches(value)),
            Filter::All(all) => all.iter().all(|filter| filter.matches(value)),
            Filter::Not(inner) => !inner.matches(value),
            Filter::Match { selector, test, is_negated } => {
                any_at(value, selector, &|found| test.holds(found) != *is_negated)
            }
        }
    }
}

impl Test {
    fn holds(&self, value: &Value) -> bool {
        match (self, value) {
            (Test::Equals(wanted), Value::String(text)) => text == wanted,
            (Test::Equals(wanted), Value::Number(_) | Value::Bool(_)) => {
                wanted.parse::<Value>().is_ok_and(|wanted| wanted == *value)
            }
            (Test::Contains(wanted), Value::String(text)) => text.contains(wanted),
            (Test::Contains(wanted), Value::Array(items)) => items.iter().any(|it| it == wanted),
            (Test::Contains(wanted), Value::Object(fields)) => fields.contains_key(wanted),
            (Test::IsEmpty, Value::Null) => true,
            (Test::IsEmpty, Value::String(text)) => text.is_empty(),
            (Test::IsEmpty, Value::Array(items)) => items.is_empty(),
            (Test::IsEmpty, Value::Object(fields)) => fields.is_empty(),
            _ => false,
        }
    }
}

fn any_at(value: &Value, selector: &[String], test: &dyn Fn(&Value) -> bool) -> bool {
    match (selector, value) {
        ([], _) | (_, Value::Null) => test(value),
        (_, Value::Array(items)) => items.iter().any(|item| any_at(item, selector, test)),
        ([key, rest @ ..], _) => any_at(&value[key], rest, test),
    }
}

fn is_field(example: &Value, selector: &[String]) -> bool {
    match (selector, example) {
        ([], _) => true,
        (_, Value::Array(items)) => items.iter().any(|item| is_field(item, selector)),
        ([key, rest @ ..], Value::Object(fields)) => {
            fields.is_empty() || fields.get(key).is_some_and(|field| is_field(field, rest))
        }
        _ => false,
    }
}

fn tokens(text: &str) -> Result<Vec<Token>, String> {
    let is_operator = |c: char| "=!".contains(c);
    let ends_word = |c: char| c.is_whitespace() || "()[]\"`".contains(c);
    let (mut tokens, mut rest) = (Vec::new(), text.trim_start());
    while let Some(first) = rest.chars().next() {
        let (token, length) = match first {
            '(' | ')' | '[' | ']' => (Token::Mark(first), 1),
            '`' => {
                let (quoted, _) = rest[1..].split_once('`').ok_or("a ` is not closed")?;
                (Token::Quoted(quoted.to_owned()), quoted.len() + 2)
            }
            '"' => {
                let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
                let quoted = strings.next().and_then(Result::ok).ok_or("a \" is not closed")?;
                (Token::Quoted(quoted), strings.byte_offset())
            }
            _ => {
                let end = rest.find(|c| ends_word(c) || is_operator(c) != is_operator(first));
                let word = &rest[..end.unwrap_or(rest.len())];
                (Token::Word(word.to_owned()), word.len())
            }
        };
        tokens.push(token);
        rest = rest[length..].trim_start();
    }
    Ok(tokens)
}

struct Parser(Peekable<IntoIter<Token>>);

impl Parser {
    fn any(&mut self, depth: usize) -> Result<Filter, String> {
        let mut all = vec![self.all(depth)?];
        while self.word("or") {
            all.push(self.all(depth)?);
        }
        Ok(Filter::Any(all))
    }

    fn all(&mut self, depth: usize) -> Result<Filter, String> {
        let mut all = vec![self.term(depth)?];
        while self.word("and") {
            all.push(self.term(depth)?);
        }
        Ok(Filter::All(all))
    }

    fn term(&mut self, depth: usize) -> Result<Filter, String> {
        if depth > DEPTH_MAX {
            return Err(format!("it is nested more than {DEPTH_MAX} levels deep"));
        }
        if self.word("not") {
            return Ok(Filter::Not(Box::new(self.term(depth + 1)?)));
        }
        if !self.mark('(') {
            return self.comparison();
        }
        let inner = self.any(depth + 1)?;
        if self.mark(')') { Ok(inner) } else { Err(self.expected("and, or or a parenthesis")) }
    }

    fn comparison(&mut self) -> Result<Filter, String> {
        let first = self.value()?;
        let selector = self.selector(&first)?;
        let (selector, test, is_negated) = if self.word("==") {
            (selector, Test::Equals(self.value()?), false)
        } else if self.word("!=") {
            (selector, Test::Equals(self.value()?), true)
        } else if self.word("is") {
            let is_negated = self.word("not");
            if !self.word("empty") {
                return Err(self.expected("empty"));
            }
            (selector, Test::IsEmpty, is_negated)
        } else {
            let is_negated = self.word("not");
            if self.word("contains") {
                (selector, Test::Contains(self.value()?), is_negated)
            } else if self.word("in") {
                let start = self.value()?;
                (self.selector(&start)?, Test::Contains(first), is_negated)
            } else if self.word("matches") {
                return Err("matches is not supported; use ==, in or contains".to_owned());
            } else {
                return Err(self.expected("==, !=, is empty, in or contains"));
            }
        };
        Ok(Filter::Match { selector, test, is_negated })
    }

    /// The selector that begins with `start` and may go on with `["key"]`.
    fn selector(&mut self, start: &str) -> Result<Vec<String>, String> {
        let mut keys: Vec<String> = start.split('.').map(str::to_owned).collect();
        while self.mark('[') {
            keys.push(self.value()?);
            if !self.mark(']') {
                return Err(self.expected("]"));
            }
        }
        Ok(keys)
    }

    fn value(&mut self) -> Result<String, String> {
        match self.0.next_if(|token| !matches!(token, Token::Mark(_))) {
            Some(Token::Word(text) | Token::Quoted(text)) => Ok(text),
            _ => Err(self.expected("a selector or a value")),
        }
    }

    fn word(&mut self, word: &str) -> bool {
        self.0.next_if(|token| matches!(token, Token::Word(it) if it == word)).is_some()
    }

    fn mark(&mut self, mark: char) -> bool {
        self.0.next_if_eq(&Token::Mark(mark)).is_some()
    }

    fn expected(&mut self, what: &str) -> String {
        match self.0.peek() {
            Some(Token::Word(text) | Token::Quoted(text)) => format!("expected {what} at {text:?}"),
            Some(Token::Mark(mark)) => format!("expected {what} at {mark}"),
            None => format!("expected {what} at its end"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn expressions_select_as_in_consul() {
        let entry = json!({
            "Service": { "Port": 80, "Tags": ["a b"], "Meta": { "env": "prod", "x.y": "1" } },
            "Checks": [{ "Status": "passing" }, { "Status": "warning" }],
        });
        for (text, expected) in [
            ("Service.Meta.env == prod", true),
            ("Service.Meta[\"x.y\"]==\"1\" and Service.Port != 81", true),
            ("Service.Meta.none == prod", false),
            ("Service.Meta.none != prod", true),
            ("`a b` in Service.Tags and a not in Service.Tags", true),
            ("Service.Meta contains env and Service.Tags is not empty", true),
            ("Checks.Status == warning", true),
            ("not (Service.Port == 80 or Service.Port == 81)", false),
            ("Service.Port == 80 or Service.Port == 81 and Service.Tags is empty", true),
        ] {
            assert_eq!(Filter::parse(text).expect(text).matches(&entry), expected, "{text}");
        }
        let misspelled = Filter::parse("Service.Prot == 80").expect("valid syntax");
        assert!(misspelled.check(&entry).is_err());
        for text in ["", "a ==", "a = b", "(a == b", "a == \"b", "a matches b", &"(".repeat(9_999)]
        {
            assert!(Filter::parse(text).is_err(), "{text}");
        }
    }
}
