//! Keeps passwords out of the statement texts that others can see.
//!
//! A password can stand in any literal or comment, and can reach its statement through a user
//! variable. So this does not look for the password. It masks all literals and comments of a
//! statement that could hold one. The text may be cut off or malformed, and its `sql_mode` is not
//! known, so whatever could be read in two ways ends the result.

/// Masks a text that mentions passwords, and returns any other as it is.
pub fn without_passwords(text: String) -> String {
    let has =
        |word: &[u8]| text.as_bytes().windows(word.len()).any(|it| it.eq_ignore_ascii_case(word));
    if has(b"identified") || has(b"password") {
        return String::from_utf8_lossy(&masked(text.as_bytes())).into_owned();
    }
    text
}

/// Replaces each literal with `?`, and each comment with a space.
pub fn masked(mut text: &[u8]) -> Vec<u8> {
    let mut shown = Vec::new();
    while !text.is_empty() {
        let Some((length, replacement)) = next_piece(text) else {
            shown.extend(b"...");
            break;
        };
        shown.extend(replacement.map_or(&text[..length], str::as_bytes));
        text = &text[length..];
    }
    shown
}

/// The length of the text's first piece and what replaces it, unless its end is uncertain.
fn next_piece(text: &[u8]) -> Option<(usize, Option<&'static str>)> {
    let is_word = |byte: &&u8| byte.is_ascii_alphanumeric() || b"_$".contains(byte) || **byte > 127;
    let word = text.iter().take_while(is_word).count();
    let line = || text.iter().take_while(|byte| **byte != b'\n').count();
    match text {
        [quote @ (b'\'' | b'"'), rest @ ..] => {
            let end = rest.iter().position(|byte| byte == quote || *byte == b'\\')?;
            (rest[end] == *quote).then_some((end + 2, Some("?")))
        }
        [b'`', rest @ ..] => Some((rest.iter().position(|byte| *byte == b'`')? + 2, None)),
        [b'/', b'*', rest @ ..] => {
            let end = rest.windows(2).position(|pair| pair == b"*/")?;
            // A comment that is executed does not end inside of a string.
            let has_quote = rest[..end].iter().any(|byte| b"'\"`".contains(byte));
            (!(has_quote && rest[0] == b'!')).then_some((end + 4, Some(" ")))
        }
        [b'#', ..] | [b'-', b'-', ..=b' ', ..] => Some((line(), Some(" "))),
        [b'0'..=b'9', ..] => Some((word, Some("?"))),
        _ => Some((word.max(1), None)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_literal_or_comment_is_left() {
        for (text, shown) in [
            (
                "SET @p1 = 'a''b', @q = \"c\", @r = 0x73, @s = 12",
                "SET @p1 = ??, @q = ?, @r = ?, @s = ?",
            ),
            ("DO `it's` /* it's */ + 1 # a\n-- b\n--1", "DO `it's`   + ?  \n \n--?"),
            (r"SET @p = 'a\' secret '", "SET @p = ..."),
            ("SET @p = 'cut off", "SET @p = ..."),
            ("DO /*! 'a */ secret ' */", "DO ..."),
        ] {
            assert_eq!(String::from_utf8(masked(text.as_bytes())).unwrap(), shown);
        }
    }

    #[test]
    fn only_a_text_that_mentions_passwords_is_masked() {
        assert_eq!(without_passwords("SELECT 'a'".into()), "SELECT 'a'");
        assert_eq!(without_passwords("DO 1 /* Identified BY 'a' */".into()), "DO ?  ");
    }
}
