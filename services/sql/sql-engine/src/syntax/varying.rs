//! Finds the parts of a text that may have another value each time that it runs.

use super::cursor::bare_word;
use sql_query::syntax::{Token, TokenWithSpan};

/// The functions whose results depend on the server, the session or chance.
const FUNCTIONS: &[&str] = &[
    "GET_LOCK",
    "IS_FREE_LOCK",
    "IS_USED_LOCK",
    "LOAD_FILE",
    "MASTER_POS_WAIT",
    "RAND",
    "RANDOM_BYTES",
    "RELEASE_LOCK",
    "SLEEP",
    "SOURCE_POS_WAIT",
    "SYSDATE",
    "WAIT_FOR_EXECUTED_GTID_SET",
];
/// The others, which take no arguments. So `INSERT INTO user (name)` calls none.
const WITHOUT_ARGUMENTS: &[&str] = &[
    "CONNECTION_ID",
    "CURRENT_ROLE",
    "CURRENT_USER",
    "FOUND_ROWS",
    "RELEASE_ALL_LOCKS",
    "ROW_COUNT",
    "SESSION_USER",
    "SYSTEM_USER",
    "USER",
    "UUID",
    "UUID_SHORT",
    "VERSION",
];

/// Whether a function is one of these.
pub(crate) fn is_varying(name: &str) -> bool {
    FUNCTIONS.iter().chain(WITHOUT_ARGUMENTS).any(|it| it.eq_ignore_ascii_case(name))
}

/// Whether tokens begin with a call of a function, whose name may be quoted.
pub(crate) fn is_call(tokens: &[TokenWithSpan], function: &str) -> bool {
    let [name, next, ..] = tokens else { return false };
    next.token == Token::LParen
        && matches!(&name.token, Token::Word(word) if word.value.eq_ignore_ascii_case(function))
}

/// What in a text may have another value each time.
pub fn varying_part(tokens: &[TokenWithSpan]) -> Option<String> {
    tokens.iter().enumerate().find_map(|(at, token)| {
        let sees = |offset: usize, wanted: Token| {
            tokens.get(at + offset).is_some_and(|it| it.token == wanted)
        };
        match &token.token {
            Token::Word(word) if word.quote_style == Some('$') => Some("a system variable".into()),
            Token::Assignment => Some("the order of assignments to a user variable".into()),
            _ if is_word(token, "LIMIT") => Some("the rows that LIMIT chooses".into()),
            _ if is_word(token, "CURRENT_USER") => Some("CURRENT_USER".into()),
            _ if sees(1, Token::LParen) => {
                let others: &[&str] = if sees(2, Token::RParen) { WITHOUT_ARGUMENTS } else { &[] };
                let mut names = FUNCTIONS.iter().chain(others);
                names.find(|it| is_call(&tokens[at..], it)).map(|it| format!("{it}()"))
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
