//! Finds the parts of a text that may have another value each time that it runs.

use super::cursor::bare_word;
use sql_query::syntax::{Token, TokenWithSpan};

/// The functions whose results depend on the server, the session or chance.
const FUNCTIONS: &[&str] = &[
    "CONNECTION_ID",
    "CURRENT_ROLE",
    "FOUND_ROWS",
    "GET_LOCK",
    "IS_FREE_LOCK",
    "IS_USED_LOCK",
    "LOAD_FILE",
    "MASTER_POS_WAIT",
    "RAND",
    "RANDOM_BYTES",
    "RELEASE_ALL_LOCKS",
    "RELEASE_LOCK",
    "ROW_COUNT",
    "SESSION_USER",
    "SLEEP",
    "SOURCE_POS_WAIT",
    "SYSDATE",
    "SYSTEM_USER",
    "USER",
    "UUID",
    "UUID_SHORT",
    "VERSION",
];

/// What in a text may have another value each time.
pub fn varying_part(tokens: &[TokenWithSpan]) -> Option<String> {
    tokens.iter().enumerate().find_map(|(at, token)| {
        let is_call = tokens.get(at + 1).is_some_and(|next| next.token == Token::LParen);
        match &token.token {
            Token::Word(word) if word.quote_style == Some('$') => Some("a system variable".into()),
            Token::Assignment => Some("the order of assignments to a user variable".into()),
            _ if is_word(token, "LIMIT") => Some("the rows that LIMIT chooses".into()),
            _ if is_word(token, "CURRENT_USER") => Some("CURRENT_USER".into()),
            _ if is_call => {
                FUNCTIONS.iter().find(|it| is_word(token, it)).map(|it| format!("{it}()"))
            }
            _ => None,
        }
    })
}

pub fn is_user_variable(token: &TokenWithSpan) -> bool {
    matches!(&token.token, Token::Word(word) if word.quote_style == Some('@'))
}

pub fn is_word(token: &TokenWithSpan, word: &str) -> bool {
    bare_word(&token.token).is_some_and(|it| it.eq_ignore_ascii_case(word))
}
