//! The text of a body as it is stored and shown.

use crate::syntax::cursor::Cursor;
use sql_query::syntax::VERSION;
use sql_types::{Error, Result};

/// The longest body, in bytes.
const BODY_BYTES_MAX: usize = 4 << 20;

/// The text from `start` up to `end`. With `is_padded` it has the space and the comments around
/// its tokens too.
///
/// As in MySQL, it keeps its comments, but not the marks of those that hold code. A dump puts a
/// whole trigger into such a comment, and they do not nest.
pub fn between(start: &Cursor, end: &Cursor, is_padded: bool) -> Result<String> {
    let (mut cursor, mut text) = (start.clone(), Vec::new());
    while cursor.position() < end.position() {
        if is_padded || cursor.position() > start.position() {
            copy_gap(cursor.gap(), &mut text);
        }
        let before = cursor.clone();
        cursor.advance();
        text.extend(cursor.text_since(&before));
    }
    if is_padded {
        copy_gap(cursor.gap(), &mut text);
    }
    if text.len() > BODY_BYTES_MAX {
        let message = format!("Routine body is too long: the limit is {BODY_BYTES_MAX} bytes");
        return Err(Error::new(1437, message));
    }
    String::from_utf8(text).map_err(|_| {
        let advice = "write the bytes of a stored program's strings as hexadecimal literals";
        Error::new(1300, format!("Invalid utf8mb4 character string; {advice}"))
    })
}

/// Copies what stands between two tokens.
fn copy_gap(mut gap: &[u8], text: &mut Vec<u8>) {
    let mut has_dropped = false;
    let length = text.len();
    while !gap.is_empty() {
        let until = |end: &[u8], from: usize| {
            let found = gap[from..].windows(end.len()).position(|it| it == end);
            found.map_or(gap.len(), |at| from + at + end.len())
        };
        let (count, is_kept) = match gap {
            [b'*', b'/', ..] => (2, false),
            [b'/', b'*', b'U', b'!', ..] => (4, false),
            [b'/', b'*', b'!', code @ ..] => match version(code) {
                (version, digits) if version <= VERSION => (3 + digits, false),
                _ => (until(b"*/", 2), false),
            },
            [b'/', b'*', ..] => (until(b"*/", 2), true),
            [b'#' | b'-', ..] => (until(b"\n", 0), true),
            _ => (1, true),
        };
        text.extend(&gap[..if is_kept { count } else { 0 }]);
        (gap, has_dropped) = (&gap[count..], has_dropped || !is_kept);
    }
    if has_dropped && text.len() == length {
        text.push(b' ');
    }
}

/// The version with which the code in a comment begins, and the number of its digits.
pub(crate) fn version(code: &[u8]) -> (u32, usize) {
    let digits = code.iter().take(6).take_while(|byte| byte.is_ascii_digit()).count();
    let digits = if digits < 5 { 0 } else { digits };
    (code[..digits].iter().fold(0, |number, byte| number * 10 + u32::from(byte - b'0')), digits)
}
