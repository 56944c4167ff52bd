//! Splits a text into statements, one at a time, because each may change how quotes are read.

use crate::syntax;
use kit::resources::Request;
use sql_query::syntax::{Token, ascii_outline, byte_range, tokens};
use sql_types::{Charset, SqlMode};
use std::borrow::Cow;

/// A longer text is read as a part of its session's request, so that the work can leave the thread.
const SHORT_BYTES: usize = 32 << 10;

/// The statements of a text that have not run yet.
pub struct Script<'a> {
    text: &'a [u8],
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
        Some(self.text[start..semicolon.unwrap_or(self.text.len())].trim_ascii_start())
    }

    /// The same for a client's text, which may be long. `decode` converts the statement.
    pub fn next_within(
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
        let mut valid = tokens(&readable[start..], mode).map_while(Result::ok);
        valid.find(|it| it.token == Token::SemiColon).map(|it| start + byte_range(&it).start)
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
