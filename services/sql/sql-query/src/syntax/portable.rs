//! Rewrites SQL text that is stored, so that its meaning does not depend on `sql_mode`.

use sql_types::{Error, Result, SqlMode};

use super::token::{Token, is_word};
use super::{byte_range, tokenize};

/// Returns text that means in the default mode what `sql` means in `mode`. The expressions of
/// tables and the queries of views are parsed in the default mode.
pub fn portable(sql: &[u8], mode: SqlMode) -> Result<String> {
    let (mut text, mut copied) = (Vec::new(), 0);
    for token in tokenize(sql, mode)? {
        let range = byte_range(&token);
        let replacement = match &token.token {
            Token::DoublePipe if mode.has(SqlMode::PIPES_AS_CONCAT) => {
                return Err(Error::unsupported("|| in a definition under PIPES_AS_CONCAT"));
            }
            not if is_word(not, "NOT") && mode.has(SqlMode::HIGH_NOT_PRECEDENCE) => {
                return Err(Error::unsupported("NOT in a definition under HIGH_NOT_PRECEDENCE"));
            }
            Token::Word(word) if sql[range.start] == b'"' => {
                format!("`{}`", word.value.replace('`', "``"))
            }
            Token::SingleQuotedString(string) if mode.has(SqlMode::NO_BACKSLASH_ESCAPES) => {
                format!("'{}'", string.replace('\\', "\\\\").replace('\'', "''"))
            }
            Token::ByteString(bytes) => {
                format!(" x'{}'", hex_simd::encode_to_string(bytes, hex_simd::AsciiCase::Lower))
            }
            _ => continue,
        };
        text.extend_from_slice(&sql[copied..range.start]);
        text.extend_from_slice(replacement.as_bytes());
        copied = range.end;
    }
    text.extend_from_slice(&sql[copied..]);
    // Only comments can still have other bytes.
    Ok(String::from_utf8_lossy(&text).into_owned())
}

#[test]
fn quotes_and_backslashes_keep_their_meaning() {
    let mode = SqlMode::parse("ANSI_QUOTES,NO_BACKSLASH_ESCAPES").unwrap();
    let text = portable(b"SELECT \"a`b\",  'c\\', '\xff'", mode).unwrap();
    assert_eq!(text, r"SELECT `a``b`,  'c\\',  x'ff'");
}
