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
    if !is_known || given != contents(&document.to_string()) {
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
    let unescaped = text.replace("\\\\", "").replace("\\\"", "");
    let outside_strings = String::from_iter(unescaped.split('"').step_by(2));
    let words = outside_strings.split(|it: char| it.is_whitespace() || "[]{}:,".contains(it));
    let numbers = words.filter(|word| word.ends_with(|it: char| it.is_ascii_digit()));
    let cx = Context::default();
    let exact = |word: &str| {
        let exponent = word.split_once(['e', 'E']).map_or(Ok(0), |it| it.1.parse::<isize>());
        let fits = word.len() + exponent.ok()?.unsigned_abs() <= DIGITS_MAX;
        Value::from(word).to_decimal(&cx).ok().filter(|_| fits)
    };
    let mut numbers = Vec::from_iter(numbers.map(exact));
    numbers.sort();
    (outside_strings.matches(':').count(), numbers)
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
