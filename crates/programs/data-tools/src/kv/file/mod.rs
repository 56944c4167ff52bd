//! Files of keys and values, in every form in which people save them.
//!
//! | format | looks like |
//! | --- | --- |
//! | `jsonl` | JSON objects, one a line, over several lines, or as a list |
//! | `csv` | a table whose columns are named `key`, `value` and `ttl_ms`, with any usual separator |
//! | `raw` | key, value and time to live a line, with tabs in between; key and value in base64 |
//!
//! The text may be UTF-8 or UTF-16, with or without a byte order mark, or any encoding that the user
//! names; lines end as they like; empty ones mean nothing, and neither do letter case and order of
//! names. What could mean two things is refused with the line, what is there, and what to write.

mod json;
mod pairs;
mod raw;
mod table;
mod text;

pub use pairs::{NAMES, Pair, key_object};
pub use text::encoding;

use encoding_rs::Encoding;
use std::fmt;
use std::io::Read;
use text::Text;

/// A file's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// JSON objects: key, value, ttl_ms; key_base64 and value_base64 for binary
    #[value(alias = "json")]
    Jsonl,
    /// A table with columns of these names
    #[value(alias = "tsv")]
    Csv,
    /// Key, value and ttl_ms a line with tabs in between, key and value in base64
    Raw,
}

/// Something that can't be read, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// The line, from 1.
    pub line: u64,
    /// What it is or has.
    pub why: String,
    /// What to do.
    pub help: Option<String>,
}

impl ParseError {
    fn new(line: u64, why: impl Into<String>) -> ParseError {
        ParseError { line, why: why.into(), help: None }
    }

    fn help(self, help: impl Into<String>) -> ParseError {
        ParseError { help: Some(help.into()), ..self }
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: the line {}", self.line, self.why)
    }
}

/// The pairs of a file, one after the other.
pub struct Pairs {
    text: Text,
    reader: Reader,
}

enum Reader {
    Json(json::Json),
    Table(table::Table),
    Raw,
}

impl Pairs {
    /// Begins to read. Without a format or an encoding the file's beginning tells.
    pub fn open(
        input: impl Read + 'static,
        format: Option<Format>,
        encoding: Option<&'static Encoding>,
    ) -> Result<Pairs, ParseError> {
        let mut text = Text::open(Box::new(input), encoding)?;
        let format = match format {
            Some(format) => format,
            None => match text.first()? {
                Some(b'{' | b'[') | None => Format::Jsonl,
                Some(_) => Format::Csv,
            },
        };
        let reader = match format {
            Format::Jsonl => Reader::Json(json::Json::default()),
            Format::Csv => Reader::Table(table::Table::open(&mut text)?),
            Format::Raw => Reader::Raw,
        };
        Ok(Pairs { text, reader })
    }

    /// Bytes of the file that were read so far.
    pub fn bytes(&self) -> u64 {
        self.text.bytes()
    }

    /// Lines that were taken for something else than pairs, as a person is to be told.
    pub fn skipped(&self) -> Option<String> {
        match &self.reader {
            Reader::Table(table) => table.skipped(),
            Reader::Json(_) | Reader::Raw => None,
        }
    }
}

impl Iterator for Pairs {
    type Item = Result<Pair, ParseError>;

    fn next(&mut self) -> Option<Result<Pair, ParseError>> {
        match &mut self.reader {
            Reader::Json(json) => json.next(&mut self.text),
            Reader::Table(table) => table.next(&mut self.text),
            Reader::Raw => raw::next(&mut self.text),
        }
        .transpose()
    }
}

#[cfg(test)]
mod tests;
