//! Converts a statement from the client's character set to UTF-8, which the lexer reads.

use std::borrow::Cow;

use sql_types::{Charset, SqlMode};

use super::token::{Token, Word, is_word};
use super::{byte_range, multibyte, tokens};

/// Converts one statement of a client in `charset`. Strings that MySQL takes as bytes stay as they
/// are: those after an introducer such as `_binary`, passwords, the ids of XA, the file name and
/// the separators of LOAD DATA, and all of them if the connection's character set `is_binary`.
pub fn transcode(sql: &[u8], charset: Charset, is_binary: bool, mode: SqlMode) -> Cow<'_, [u8]> {
    if !charset.is_recoded() || sql.is_ascii() {
        return Cow::Borrowed(sql);
    }
    // A statement that has an invalid token fails when it is parsed.
    let outline = ascii_outline(sql, charset, mode);
    let has_passwords = sets_passwords(&outline, mode);
    let mut tokens = tokens(&outline, mode).map_while(Result::ok).peekable();
    let mut begins_with = |word| tokens.peek().is_some_and(|first| is_word(&first.token, word));
    let (keeps_all, is_load) = (is_binary || begins_with("XA"), begins_with("LOAD"));
    let (mut text, mut copied, mut keeps_next) = (Vec::new(), 0, false);
    let mut follows_string = false;
    for token in tokens {
        let (range, is_string) =
            (byte_range(&token), matches!(token.token, Token::SingleQuotedString(_)));
        // A variable or the host of an account may be quoted as a string is.
        let quote = sql[range.clone()].iter().take(2).position(|byte| b"'\"".contains(byte));
        let quote = quote.filter(|_| is_string || sql[range.start] == b'@');
        if !is_string {
            keeps_next = is_introducer(&token.token)
                || has_passwords && precedes_password(&token.token)
                || is_load && (is_word(&token.token, "BY") || is_word(&token.token, "INFILE"));
        }
        let keeps = is_string && (keeps_all || keeps_next);
        if let Some(quote) =
            quote.filter(|_| charset.hides_ascii() && !sql[range.clone()].is_ascii())
        {
            let start = range.start + quote;
            text.extend_from_slice(&charset.decode(&sql[copied..start]));
            copied = range.end;
            let may_introduce = quote == 0 && !follows_string;
            multibyte::put_string(
                &mut text,
                &sql[start..copied],
                (charset, mode),
                keeps,
                may_introduce,
            );
        } else if keeps {
            text.extend_from_slice(&charset.decode(&sql[copied..range.start]));
            copied = range.end;
            text.extend_from_slice(&sql[range]);
        }
        follows_string = is_string;
    }
    text.extend_from_slice(&charset.decode(&sql[copied..]));
    Cow::Owned(text)
}

/// Replaces each byte of a character that is not ASCII with a letter. The tokens of the result
/// stand where those of `sql` do.
pub fn ascii_outline(sql: &[u8], charset: Charset, mode: SqlMode) -> Vec<u8> {
    if charset.hides_ascii() {
        return multibyte::outline(sql, charset, mode);
    }
    sql.iter().map(|&byte| if byte.is_ascii() { byte } else { b'q' }).collect()
}

fn sets_passwords(outline: &[u8], mode: SqlMode) -> bool {
    let head = Vec::from_iter(tokens(outline, mode).map_while(Result::ok).take(2));
    let [first, second] = &head[..] else { return false };
    [("CREATE", "USER"), ("ALTER", "USER"), ("SET", "PASSWORD")]
        .iter()
        .any(|(verb, noun)| is_word(&first.token, verb) && is_word(&second.token, noun))
}

fn precedes_password(token: &Token) -> bool {
    matches!(token, Token::Eq) || is_word(token, "BY") || is_word(token, "REPLACE")
}

fn is_introducer(token: &Token) -> bool {
    let Token::Word(Word { value, quote_style: None }) = token else { return false };
    value.strip_prefix('_').is_some_and(|name| Charset::from_name(name).is_ok())
}
