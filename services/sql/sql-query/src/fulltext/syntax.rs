//! Parses the text after AGAINST for an index of words.
//!
//! ```text
//! query  =  { [ + | - | > | < | ~ ] ( term [*] | "phrase" [@n] | ( query ) ) }
//! ```
//!
//! Natural language mode has only terms and phrases.

use sql_types::{Error, Result};

use super::ngram_syntax;
use super::query::{Operand, Operator, Query, Step, check_depth};
use super::words::{TOKEN_MAX, TOKEN_MIN, Tokenizer};
use crate::schema::TextParser;
use crate::syntax::tree::SearchMode;

const SIGNS: &str = "*()+-<>~@";

#[derive(Clone, Copy, PartialEq)]
enum Token<'a> {
    Sign(char),
    Term(&'a str),
    Phrase(&'a str),
    End,
}

struct Parser<'a> {
    rest: &'a str,
    next: Token<'a>,
    is_boolean: bool,
    tokenizer: &'a Tokenizer,
    query: Query,
}

pub(crate) fn parse(text: &str, mode: SearchMode, tokenizer: &Tokenizer) -> Result<Query> {
    let is_boolean = mode == SearchMode::Boolean;
    if tokenizer.parser == TextParser::Ngram {
        return ngram_syntax::parse(text, is_boolean, tokenizer);
    }
    let (next, query) = (Token::End, Query::default());
    let mut parser = Parser { rest: text, next, is_boolean, tokenizer, query };
    parser.advance();
    parser.query.steps = parser.list(0)?;
    if parser.next == Token::End { Ok(parser.query) } else { Err(parser.error()) }
}

impl<'a> Parser<'a> {
    /// Returns the steps in the order in which InnoDB applies them.
    fn list(&mut self, depth: usize) -> Result<Vec<Step>> {
        check_depth(depth)?;
        let (mut steps, mut deferred) = (Vec::new(), Vec::new());
        while !matches!(self.next, Token::End | Token::Sign(')')) {
            sql_types::work::spend(100)?;
            let written =
                if let Token::Sign(it) = self.next { Operator::written(it) } else { None };
            if written.is_some() {
                self.advance();
            }
            if self.next == Token::Sign('(') {
                // All that precedes a group is applied before it, also `+` and `-`.
                append_sorted(&mut steps, &mut deferred);
            }
            let (operator, operands) =
                (written.unwrap_or(Operator::Optional), self.operands(depth)?);
            // The words of a term such as `a.b` do not wait for their operator's pass.
            let waits = operator.pass() > 0 && operands.len() == 1;
            let list = if waits { &mut deferred } else { &mut steps };
            list.extend(operands.into_iter().map(|operand| (operator, operand)));
        }
        append_sorted(&mut steps, &mut deferred);
        Ok(steps)
    }

    fn operands(&mut self, depth: usize) -> Result<Vec<Operand>> {
        if self.take('(') {
            let steps = self.list(depth + 1)?;
            if !self.take(')') {
                return Err(self.error());
            }
            return Ok(Vec::from_iter((!steps.is_empty()).then_some(Operand::Group(steps))));
        }
        if let Token::Phrase(text) = self.next {
            self.advance();
            let (distance, tokenizer) = (self.distance()?, self.tokenizer);
            let counts = |token: &str| tokenizer.is_indexed(token, &tokenizer.key(token));
            let phrase = self.query.phrase(tokenizer.words(text), distance, tokenizer, counts)?;
            return Ok(Vec::from_iter((!text.is_empty()).then_some(phrase)));
        }
        while self.take('*') {}
        let Token::Term(text) = self.next else { return Err(self.error()) };
        self.advance();
        let is_prefix = self.take('*');
        self.term(text, is_prefix)
    }

    /// Short words are skipped unless they come first.
    fn term(&mut self, text: &str, is_prefix: bool) -> Result<Vec<Operand>> {
        let (tokenizer, mut is_first) = (self.tokenizer, true);
        let kept = tokenizer.words(text).filter(|word| {
            let size = word.chars().count();
            size <= TOKEN_MAX && (std::mem::take(&mut is_first) || size >= TOKEN_MIN)
        });
        let (mut kept, mut operands) = (kept.peekable(), Vec::new());
        while let Some(word) = kept.next() {
            operands.push(Operand::Word(match is_prefix && kept.peek().is_none() {
                true => self.query.prefix(word, tokenizer)?,
                false => self.query.word(word, tokenizer)?,
            }));
        }
        Ok(operands)
    }

    fn distance(&mut self) -> Result<Option<usize>> {
        if !self.take('@') {
            return Ok(None);
        }
        match self.next {
            Token::Term(digits) if digits.bytes().all(|byte| byte.is_ascii_digit()) => {
                self.advance();
                Ok(Some(digits.parse().unwrap_or(usize::MAX)).filter(|distance| *distance > 0))
            }
            _ => Err(self.error()),
        }
    }

    fn take(&mut self, sign: char) -> bool {
        let found = self.next == Token::Sign(sign);
        if found {
            self.advance();
        }
        found
    }

    fn advance(&mut self) {
        self.next = loop {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '%']);
            let Some(quoted) = self.rest.strip_prefix('"') else { break self.unquoted() };
            self.rest = quoted;
            // A quote that is not closed on its line is skipped.
            if let Some(end) = quoted.find(['"', '\n']).filter(|&at| quoted[at..].starts_with('"'))
            {
                self.rest = &quoted[end + 1..];
                break Token::Phrase(&quoted[..end]);
            }
        };
    }

    fn unquoted(&mut self) -> Token<'a> {
        let Some(first) = self.rest.chars().next() else { return Token::End };
        let ends = |it: char| " \n%\"".contains(it) || self.is_boolean && SIGNS.contains(it);
        let length = self.rest.find(ends).unwrap_or(self.rest.len()).max(1);
        let (text, rest) = self.rest.split_at(length);
        let is_sign = ends(first) || text == "*";
        self.rest = rest;
        if is_sign { Token::Sign(first) } else { Token::Term(text) }
    }

    fn error(&self) -> Error {
        let seen = match self.next {
            Token::Sign(sign) => format!("'{sign}'"),
            Token::Term(text) | Token::Phrase(text) => format!("'{text:.40}'"),
            Token::End => "end".to_owned(),
        };
        let advice = "an operator needs one word, phrase or group after it";
        Error::new(1064, format!("syntax error, unexpected {seen} in a full-text query; {advice}"))
    }
}

fn append_sorted(steps: &mut Vec<Step>, deferred: &mut Vec<Step>) {
    deferred.sort_by_key(|(operator, _)| operator.pass());
    steps.append(deferred);
}
