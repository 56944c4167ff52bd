//! The text of queries and changes of rows, as MySQL's clients send it.

use crate::allocation::taken;
use sql_query::parse;
use sql_query::syntax::{Token, tokenize};
use sql_types::SqlMode;

/// The most memory for one byte of a statement. Text such as `-a,` has a node for every byte.
const FACTOR: usize = 256;
const FREE_BYTES: usize = 64 << 10;

/// The modes that change the tokens or the precedence.
const OTHER_MODE: &str = "ANSI_QUOTES,NO_BACKSLASH_ESCAPES,PIPES_AS_CONCAT,HIGH_NOT_PRECEDENCE";

/// Parses the bytes in two modes, and drops the tree.
pub fn body(data: &[u8]) -> bool {
    is_statement(data, SqlMode::parse(OTHER_MODE).expect("these modes exist"));
    is_statement(data, SqlMode::default())
}

fn is_statement(sql: &[u8], mode: SqlMode) -> bool {
    let (parsed, bytes) = taken(|| parse(sql, mode));
    assert!(bytes <= FACTOR * sql.len() + FREE_BYTES, "{bytes} bytes taken for {}", sql.len());
    let statement = match parsed {
        Ok(statement) => statement,
        Err(error) => {
            assert_ne!(error.code, 1105, "{error}");
            return false;
        }
    };
    // The parser has read every token, and stops at one that it does not expect.
    let tokens = tokenize(sql, mode).expect("a statement has valid tokens");
    let parameters = tokens.iter().filter(|it| matches!(it.token, Token::Placeholder(_)));
    assert_eq!(statement.parameter_count(), parameters.count());
    for end in ["\n)", "\n}", "\n,"] {
        assert!(parse(&[sql, end.as_bytes()].concat(), mode).is_err(), "it may end with {end}");
    }
    let explained = parse(&[b"EXPLAIN ", sql].concat(), mode);
    assert_eq!(explained.is_ok(), !statement.explains());
    true
}
