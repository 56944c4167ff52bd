//! The lexer of all statements, and the parser of queries and changes of rows.
//!
//! `lexer` turns a client's bytes into `token`s. `parser` holds the position among them, and
//! `statement`, `query`, `tables`, `expression` and `calls` descend from there and build the `tree`.
//! The grammar is that of MySQL 8.4. Definitions are stored as text, so theirs also has the forms that
//! MySQL refuses but earlier releases accepted, such as `LIMIT ALL` or a reserved word as a table's
//! name. The parser calls `Parser::outdated` at each of them.
//!
//! Every kind of nesting is bounded, so that no statement can overflow the stack.

pub(crate) mod bulk;
mod calls;
mod expression;
mod hints;
mod lexer;
mod multibyte;
mod outline;
mod parser;
mod portable;
mod query;
mod reserved;
pub(crate) mod rewrite;
pub(crate) mod statement;
mod tables;
mod token;
mod transcode;
pub(crate) mod tree;

use sql_types::Error;

pub use lexer::{Tokens, VERSION, comment_starts, tokenize, tokens};
pub use outline::Outline;
pub use portable::portable;
pub use reserved::is_reserved;
pub use statement::{check_expression, check_query};
pub use token::{Token, TokenWithSpan, Word, byte_range, string_bytes};
pub use transcode::{ascii_outline, transcode};

/// The forms that a text may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grammar {
    /// Only those of MySQL, as a client's new statement.
    MySql,
    /// Also those of earlier releases, as a stored definition.
    Stored,
}

/// How deep parentheses and expressions may nest. Chains of AND or OR count as one level.
pub(crate) const DEPTH_MAX: usize = 256;

/// Returns MySQL's error 1064 for a fault at `offset` in `sql`.
pub fn syntax_error(sql: &[u8], offset: usize) -> Error {
    let (before, after) = sql.split_at(offset.min(sql.len()));
    let line = 1 + before.iter().filter(|&&byte| byte == b'\n').count();
    let near = String::from_utf8_lossy(&after[..after.len().min(320)]);
    let near: String = near.chars().take(80).collect();
    let message = format!(
        "You have an error in your SQL syntax; check the manual that corresponds to your MySQL \
         server version for the right syntax to use near '{near}' at line {line}"
    );
    Error::new(1064, message)
}

/// Returns the error for a statement that exceeds a limit on nesting.
pub(crate) fn too_deep(what: &str, limit: usize) -> Error {
    Error::new(1436, format!("The statement has more than {limit} {what}; simplify it"))
}
