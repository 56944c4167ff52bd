//! MariaDB's JSON, which is a text, as a value of a JSON column.
//!
//! Replicated definitions make such a column LONGTEXT. It is JSON only if an earlier version or an
//! operator has defined it.

use sql_types::{Context, Decimal, Error, Json, Result, Value};

/// A decimal holds every number of this many digits. Longer ones cannot be compared.
const DIGITS_MAX: usize = 64;

/// Fails if the document would lose a character, a digit, or a member with a repeated name.
pub fn read(bytes: &[u8], column: &str) -> Result<Value> {
    let text = &*String::from_utf8_lossy(bytes);
    let (document, given) = (Json::parse(text)?, contents(text));
    let is_known = text.as_bytes() == bytes && !given.1.contains(&None);
    let mut kept = (0, Vec::new());
    add_contents(&document, &mut kept);
    kept.1.sort();
    if !is_known || given != kept {
        return Err(Error::new(
            1677,
            format!(
                "column '{column}' is JSON here and text on the source, and JSON cannot hold all \
                 of {text:.80}; make it LONGTEXT COLLATE utf8mb4_bin"
            ),
        ));
    }
    Ok(document.into())
}

/// The number of members in a valid document, and its numbers in ascending order.
fn contents(text: &str) -> (usize, Vec<Option<Decimal>>) {
    let (mut rest, mut members, mut numbers) = (text.as_bytes(), 0, Vec::new());
    while let Some(first) = rest.first() {
        let length = match first {
            b'"' => string_length(rest),
            b'-' | b'0'..=b'9' => {
                let is_part = |it: &&u8| it.is_ascii_digit() || b"+-.eE".contains(it);
                let (start, length) =
                    (text.len() - rest.len(), rest.iter().take_while(is_part).count());
                numbers.push(&text[start..start + length]);
                length
            }
            _ => 1,
        };
        members += usize::from(*first == b':');
        rest = rest.get(length..).unwrap_or_default();
    }
    let mut numbers = Vec::from_iter(numbers.into_iter().map(exact));
    numbers.sort();
    (members, numbers)
}

/// The length of the string at the start of a text, with its quotes.
fn string_length(text: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = text.get(at).filter(|it| **it != b'"') {
        at += 1 + usize::from(*byte == b'\\');
    }
    at + 1
}

/// Adds the same for a parsed document, without printing more than its numbers.
fn add_contents(json: &Json, found: &mut (usize, Vec<Option<Decimal>>)) {
    match json {
        Json::Array(items) => items.iter().for_each(|it| add_contents(it, found)),
        Json::Object(members) => {
            found.0 += members.len();
            members.iter().for_each(|(_, it)| add_contents(it, found));
        }
        Json::Int(_) | Json::UInt(_) | Json::Double(_) => found.1.push(exact(&json.to_string())),
        _ => {}
    }
}

fn exact(number: &str) -> Option<Decimal> {
    let exponent = number.split_once(['e', 'E']).map_or(Ok(0), |it| it.1.parse::<isize>());
    let fits = number.len() + exponent.ok()?.unsigned_abs() <= DIGITS_MAX;
    Value::from(number).to_decimal(&Context::default()).ok().filter(|_| fits)
}

#[cfg(test)]
#[test]
fn only_the_form_of_a_document_may_change() {
    let kept = r#"{"b":1.10,"a\\":[1e2, -0.5, "x\":1", true], "c":18446744073709551615}"#;
    assert!(read(kept.as_bytes(), "c").is_ok());
    for lossy in
        ["[123456789012345678901234567890]", "0.12345678901234567890", r#"{"a":"","a":""}"#]
    {
        assert_eq!(read(lossy.as_bytes(), "c").unwrap_err().code, 1677, "{lossy}");
    }
}
