//! Statements in gbk, cp932 and the like, where a character may end with a backslash or a backtick.
//!
//! As in MySQL, such a byte belongs to its character, and a backslash escapes exactly one byte.
//! Clients rely on both when they escape a string.

use sql_types::{Charset, SqlMode};

/// Replaces each byte of a character that is not ASCII with a letter.
pub(super) fn outline(sql: &[u8], charset: Charset, mode: SqlMode) -> Vec<u8> {
    // The text that ends the present string, name or comment.
    let (mut outline, mut end, mut at) = (sql.to_vec(), &b""[..], 0);
    while at < sql.len() {
        let rest = &sql[at..];
        let mut length = charset.step(rest);
        match (end, rest) {
            (_, [0x80..=0xFF, ..]) => outline[at..at + length].fill(b'q'),
            ([quote], [b'\\', next, ..]) if has_escapes(*quote, mode) => {
                outline[at + 1] = if next.is_ascii() { *next } else { b'q' };
                length = 2;
            }
            ([], [b'\'' | b'"' | b'`', ..]) => end = &rest[..1],
            ([], [b'#', ..] | [b'-', b'-', ..=b' ', ..]) => end = b"\n",
            ([], [b'/', b'*', b'!', ..] | [b'/', b'*', b'U', b'!', ..]) => {}
            ([], [b'/', b'*', ..]) => (end, length) = (b"*/", 2),
            ([_, ..], _) if rest.starts_with(end) => (length, end) = (end.len(), b""),
            _ => {}
        }
        at += length;
    }
    outline
}

/// Appends a quoted string in the form that the lexer needs. Its value stays bytes if `keeps_bytes`
/// or if it is invalid, as the content of a BLOB is. `may_introduce` is false where an introducer
/// cannot stand.
pub(super) fn put_string(
    out: &mut Vec<u8>,
    string: &[u8],
    (charset, mode): (Charset, SqlMode),
    keeps_bytes: bool,
    may_introduce: bool,
) {
    let [quote, body @ .., _] = string else { return };
    let value = unescape(body, *quote, charset, mode);
    let decoded = (!keeps_bytes).then(|| charset.decode(&value));
    let value = match &decoded {
        Some(text) if str::from_utf8(text).is_ok() || !may_introduce => text,
        Some(_) => {
            // The bytes may happen to be UTF-8.
            out.extend(b" _binary");
            &value[..]
        }
        None => &value[..],
    };
    out.push(*quote);
    for &byte in value {
        let is_doubled = byte == *quote || byte == b'\\' && has_escapes(*quote, mode);
        out.extend(is_doubled.then_some(byte).into_iter().chain([byte]));
    }
    out.push(*quote);
}

fn has_escapes(quote: u8, mode: SqlMode) -> bool {
    let is_string = quote == b'\'' || quote == b'"' && !mode.has(SqlMode::ANSI_QUOTES);
    is_string && !mode.has(SqlMode::NO_BACKSLASH_ESCAPES)
}

fn unescape(mut body: &[u8], quote: u8, charset: Charset, mode: SqlMode) -> Vec<u8> {
    let mut value = Vec::with_capacity(body.len());
    while !body.is_empty() {
        let (meaning, length): (&[u8], _) = match body {
            [b'\\', escaped, ..] if has_escapes(quote, mode) => match escaped {
                b'0' => (b"\0", 2),
                b'b' => (b"\x08", 2),
                b'n' => (b"\n", 2),
                b'r' => (b"\r", 2),
                b't' => (b"\t", 2),
                b'Z' => (b"\x1a", 2),
                b'%' | b'_' => (&body[..2], 2),
                _ => (&body[1..2], 2),
            },
            [first, _, ..] if *first == quote => (&body[..1], 2),
            _ => (&body[..charset.step(body)], charset.step(body)),
        };
        value.extend_from_slice(meaning);
        body = &body[length..];
    }
    value
}
