//! A statement's text without its numbers and strings, by which its tree and its plan are found again.
//!
//! One pass over the bytes finds what looks like a literal. It does not know the grammar, so it may
//! take a part of a comment for one. That is harmless: a literal may differ between two texts of one
//! template only if the parser has met it, at the same place, as a whole operand.

use std::ops::Range;

use sql_types::{SqlMode, Value};

use super::lexer::{is_name_byte, string_at};

/// Longer statements are rarely repeated, and their plans are large.
const TEXT_BYTES_MAX: usize = 8 << 10;
/// A longer number stays in the key.
const DECIMAL_BYTES_MAX: usize = 30;
/// What stands for a literal in a key. UTF-8 has none of these bytes.
const INTEGER: u8 = 0xFF;
const DECIMAL: u8 = 0xFE;
const STRING: u8 = 0xFD;

/// A text that is divided into its literals and the rest.
pub struct Outline<'a> {
    /// The text, with only the kind of each literal in its place.
    pub key: Vec<u8>,
    /// The literals. They are the parameters of the template's plan.
    pub values: Vec<Value>,
    pub(crate) text: &'a [u8],
    pub(crate) places: Vec<Range<usize>>,
}

impl<'a> Outline<'a> {
    /// Returns `None` for a text that is long, is not UTF-8, or ends within a string.
    pub fn of(text: &'a [u8], mode: SqlMode) -> Option<Outline<'a>> {
        if text.len() > TEXT_BYTES_MAX {
            return None;
        }
        let characters = str::from_utf8(text).ok()?;
        let (mut key, mut values, mut places) =
            (Vec::with_capacity(text.len()), Vec::new(), Vec::new());
        let (mut at, mut copied) = (0, 0);
        while let Some(&byte) = text.get(at) {
            let start = at;
            let literal = match byte {
                b'\'' => {
                    let (content, end) = string_at(text, start, mode)?;
                    at = end;
                    Some((STRING, Value::Text(content.into())))
                }
                b'`' | b'"' => {
                    at = end_of(text, start + 1, |it| it != byte) + 1;
                    None
                }
                b'0'..=b'9' => {
                    at = end_of(text, start, |it| is_name_byte(it) || it == b'.');
                    number(&characters[start..at])
                }
                _ if is_name_byte(byte) => {
                    at = end_of(text, start, is_name_byte);
                    None
                }
                _ => {
                    at += 1;
                    None
                }
            };
            if let Some((kind, value)) = literal {
                key.extend_from_slice(&text[copied..start]);
                key.push(kind);
                values.push(value);
                places.push(start..at);
                copied = at;
            }
        }
        key.extend_from_slice(&text[copied..]);
        Some(Outline { key, values, text, places })
    }

    /// Returns a literal as it was typed.
    pub(crate) fn typed(&self, at: usize) -> &[u8] {
        &self.text[self.places[at].clone()]
    }
}

/// Returns the offset of the first byte from `start` on that fails a test.
fn end_of(text: &[u8], start: usize, test: impl Fn(u8) -> bool) -> usize {
    start + text[start..].iter().take_while(|byte| test(**byte)).count()
}

fn number(word: &str) -> Option<(u8, Value)> {
    let are_digits = |it: &str| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_digit());
    if let Ok(integer) = word.parse() {
        return Some((INTEGER, Value::Int(integer)));
    }
    let (whole, fraction) = word.split_once('.').filter(|_| word.len() <= DECIMAL_BYTES_MAX)?;
    let is_decimal = are_digits(whole) && are_digits(fraction);
    Some((DECIMAL, is_decimal.then(|| Value::number(word))?.ok()?))
}
