//! Splits a text into statements, one at a time, because each may change how quotes are read.

use crate::syntax::cursor::Cursor;
use crate::syntax::varying::is_word;
use crate::syntax::{self, program};
use kit::resources::Request;
use kit::resources::memory::Charge;
use sql_query::syntax::{Token, ascii_outline, byte_range, tokens};
use sql_types::{Charset, SqlMode};
use std::borrow::Cow;

/// A longer text is read as a part of its session's request, so that the work can leave the thread.
const SHORT_BYTES: usize = 32 << 10;
/// The kind of a stored program is among this many tokens of its definition.
const HEADER_TOKENS: usize = 10;
const FIRST_TOKENS: usize = 512;
const TOKEN_BYTES: usize = 100;

/// The statements of a text that have not run yet.
pub struct Script<'a> {
    text: &'a [u8],
    /// Where the statement that was returned last begins.
    latest: usize,
    /// Where the next statement begins, or `None` after the last.
    start: Option<usize>,
    /// The text in a form that has tokens, once that was needed.
    readable: Option<Cow<'a, [u8]>>,
    /// The client's character set and its `sql_mode`, if they decide where a character ends.
    multibyte: Option<(Charset, SqlMode)>,
    may_split: bool,
}

impl<'a> Script<'a> {
    /// Unless `may_split` is set, the whole text is one statement.
    pub fn new(text: &'a [u8], may_split: bool) -> Script<'a> {
        Script {
            text: syntax::trim(text),
            latest: 0,
            start: Some(0),
            readable: None,
            multibyte: None,
            may_split,
        }
    }

    /// The next statement. The one before it may have changed `mode`, and so where strings end.
    pub fn next(&mut self, mode: SqlMode) -> Option<&'a [u8]> {
        let start = self.start?;
        let semicolon = self.next_semicolon(start, mode);
        self.start = semicolon.map(|at| at + 1);
        let end = semicolon.unwrap_or(self.text.len());
        let statement = self.text[start..end].trim_ascii_start();
        self.latest = end - statement.len();
        Some(statement)
    }

    /// The line on which the statement that was returned last begins, with its leading comments.
    pub(crate) fn first_line(&self) -> u64 {
        self.line_at(self.latest)
    }

    /// The line of that statement's first word.
    pub(crate) fn line_of_verb(&self, mode: SqlMode) -> u64 {
        let text = self.readable.as_deref().unwrap_or(self.text);
        let verb = tokens(&text[self.latest..], mode).map_while(Result::ok).next();
        self.line_at(self.latest + verb.map_or(0, |it| byte_range(&it).start))
    }

    fn line_at(&self, offset: usize) -> u64 {
        self.text[..offset].split(|byte| *byte == b'\n').count() as u64
    }

    /// The same for a client's text, which may be long. `decode` converts the statement.
    pub(crate) fn next_within(
        &mut self,
        account: &Request,
        (charset, mode): (Charset, SqlMode),
        decode: impl FnOnce(&'a [u8]) -> Cow<'a, [u8]>,
    ) -> Option<Cow<'a, [u8]>> {
        let (start, length) = (self.start?, self.text.len());
        let multibyte = charset.hides_ascii().then_some((charset, mode));
        let has_changed = std::mem::replace(&mut self.multibyte, multibyte) != multibyte;
        self.readable.take_if(|_| has_changed);
        let next = || self.next(mode).map(decode);
        // The lexer reports its own work. The first call also passes over the whole text.
        let work = if start == 0 || has_changed { length } else { 0 };
        if length > SHORT_BYTES { account.compute(work, next) } else { next() }
    }

    pub fn is_done(&self) -> bool {
        self.start.is_none()
    }

    /// After an invalid token there is none, so the rest fails with its syntax error.
    fn next_semicolon(&mut self, start: usize, mode: SqlMode) -> Option<usize> {
        let text = self.text;
        if !self.may_split || !text[start..].contains(&b';') {
            return None;
        }
        let readable = self.readable.get_or_insert_with(|| match self.multibyte {
            Some((charset, _)) => {
                [&text[..start], &ascii_outline(&text[start..], charset, mode)].concat().into()
            }
            None if str::from_utf8(text).is_ok() => text.into(),
            None => ascii_outline(text, Charset::Binary, mode).into(),
        });
        let rest = &readable[start..];
        let mut valid = tokens(rest, mode).map_while(Result::ok).peekable();
        let is_verb = |verb| valid.peek().is_some_and(|it| is_word(it, verb));
        if ["CREATE", "ALTER"].into_iter().any(is_verb) && defines_program(rest, mode) {
            return end_of_program(rest, mode).map(|end| start + end);
        }
        valid.find(|it| it.token == Token::SemiColon).map(|it| start + byte_range(&it).start)
    }
}

fn defines_program(text: &[u8], mode: SqlMode) -> bool {
    let first = Vec::from_iter(tokens(text, mode).map_while(Result::ok).take(HEADER_TOKENS));
    matches!(program::header(&mut Cursor::new(text, &first)), Ok(Some(_)))
}

/// A body has semicolons of its own, so only its syntax tells its end. It is read from ever longer
/// beginnings of the text, which keeps the cost of a script in proportion to its length.
fn end_of_program(text: &[u8], mode: SqlMode) -> Option<usize> {
    let (mut source, mut read) = (tokens(text, mode).map_while(Result::ok), Vec::new());
    let mut charge = Charge::default();
    loop {
        let (before, wanted) = (read.len(), read.len().max(FIRST_TOKENS));
        charge.grow(wanted * TOKEN_BYTES).ok()?;
        read.extend(source.by_ref().take(wanted));
        let mut cursor = Cursor::new(text, &read);
        if program::parse(&mut cursor, mode).is_ok() && cursor.peek() == &Token::SemiColon {
            return Some(byte_range(&read[cursor.position()]).start);
        } else if read.len() < before + wanted {
            return None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kit::resources::compute::spent;

    #[test]
    fn a_statement_is_found_without_reading_those_after_it() {
        let text = format!("DO ';'{}DO 2", ";".repeat(1_000_000));
        let (mut script, before) = (Script::new(text.as_bytes(), true), spent());
        assert_eq!(script.next(SqlMode::default()).unwrap(), b"DO ';'");
        assert!(!script.is_done() && spent() - before < 1_000);
    }

    #[test]
    fn an_invalid_token_fails_only_its_own_statement() {
        let mut script = Script::new(b"DO '\xe9;'; DO 'open; DO 3;", true);
        let all = Vec::from_iter(std::iter::from_fn(|| script.next(SqlMode::default())));
        assert_eq!(all, [&b"DO '\xe9;'"[..], b"DO 'open; DO 3"]);
    }
}
