//! Splits a text into statements, one at a time, because each may change how quotes are read.

use crate::syntax;
use sql_query::syntax::ascii_outline;
use sql_types::SqlMode;

/// The statements of a text that have not run yet.
pub struct Script<'a> {
    /// In reverse order.
    statements: Vec<&'a [u8]>,
    /// The text from the next statement on.
    rest: &'a [u8],
    /// How quotes were read when the text was split, or `None` before that.
    split_with: Option<[bool; 2]>,
    may_split: bool,
}

impl<'a> Script<'a> {
    /// Unless `may_split` is set, the whole text is one statement.
    pub fn new(text: &'a [u8], may_split: bool) -> Script<'a> {
        let rest = syntax::trim(text);
        Script { statements: vec![rest], rest, split_with: None, may_split }
    }

    /// The next statement. The one before it may have changed `mode`, and so where strings end.
    pub fn next(&mut self, mode: SqlMode) -> Option<&'a [u8]> {
        let quoting = [SqlMode::NO_BACKSLASH_ESCAPES, SqlMode::ANSI_QUOTES].map(|it| mode.has(it));
        if self.may_split && !self.is_done() && self.split_with.replace(quoting) != Some(quoting) {
            let places = match std::str::from_utf8(self.rest) {
                Ok(_) => syntax::split(self.rest, mode),
                Err(_) => syntax::split(&ascii_outline(self.rest), mode),
            };
            self.statements = places.into_iter().rev().map(|place| &self.rest[place]).collect();
        }
        let statement = self.statements.pop()?;
        self.rest = self.rest.get(statement.len() + 1..).unwrap_or_default();
        Some(statement.trim_ascii_start())
    }

    pub fn is_done(&self) -> bool {
        self.statements.is_empty()
    }
}
