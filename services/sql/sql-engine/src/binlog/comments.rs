//! Comments that hold code, such as `/*!80403 … */`, which only some servers execute.
//!
//! MySQL and MariaDB log a comment that they have skipped without its `!`, so those that are left
//! have been executed. `/*U! … */` is code only for Underpin, and `/*M! … */` only for MariaDB.

use crate::syntax::program::text;
use sql_query::syntax::{VERSION, comment_starts};
use sql_types::{Error, Result, SqlMode};

/// Every release of MySQL 8.4 executes the comments up to this version.
const FIRST_VERSION: u32 = 80400;

/// The text with its comments in a form that a MySQL replica reads as this server has.
pub(crate) fn settle(text: &[u8], mode: SqlMode) -> Result<Vec<u8>> {
    let mut settled = text.to_vec();
    for at in comment_starts(text, mode)?.into_iter().map(|start| start + 2) {
        match version(&text[at..]) {
            Some((number, _)) if number > VERSION => settled[at] = b' ',
            Some((number, digits)) if number > FIRST_VERSION => {
                settled[at + 1..=at + digits].fill(b' ');
            }
            _ if is_own_code(&text[at..]) => settled[at..at + 2].copy_from_slice(b"! "),
            _ => {}
        }
    }
    Ok(settled)
}

/// Fails if the source has read a comment of a statement otherwise than it is read here.
pub fn check(text: &[u8], mode: SqlMode, is_mariadb: bool) -> Result<()> {
    if !text.windows(2).any(|pair| pair == b"/*") {
        return Ok(());
    }
    for body in comment_starts(text, mode).unwrap_or_default().iter().map(|at| &text[at + 2..]) {
        let server = match version(body) {
            Some((_, 6)) if is_mariadb => "MariaDB",
            Some((number, 5)) if number > VERSION => "a later version of MySQL",
            _ if is_mariadb && body.starts_with(b"M!") => "MariaDB",
            _ if is_own_code(body) => "Underpin",
            _ => continue,
        };
        return Err(Error::unsupported(format!(
            "statements with a comment that only {server} executes; run the statement here as \
             the source has read it, and skip it"
        )));
    }
    Ok(())
}

/// The version with which the body of a comment begins, and the number of its digits.
fn version(body: &[u8]) -> Option<(u32, usize)> {
    Some(text::version(body.strip_prefix(b"!")?)).filter(|(_, digits)| *digits > 0)
}

/// Whether a comment has code for Underpin other than the keyword that MySQL is meant to ignore.
fn is_own_code(body: &[u8]) -> bool {
    body.strip_prefix(b"U!").is_some_and(|code| {
        let code = code.split(|byte| *byte == b'*').next().unwrap_or_default();
        !code.trim_ascii().eq_ignore_ascii_case(b"SNOWFLAKE")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_logged_comment_is_code_for_every_replica_or_for_none() {
        let mode = SqlMode::default();
        let text = b"/*!80400 a*/ /*!80403 b*/ /*!80500 c*/ /*U!d*/ /*U! SNOWFLAKE */ '/*U!e*/'";
        let same = b"/*!80400 a*/ /*!      b*/ /* 80500 c*/ /*! d*/ /*U! SNOWFLAKE */ '/*U!e*/'";
        assert_eq!(settle(text, mode).unwrap(), same);
        assert_eq!([false, true].map(|it| check(same, mode, it).is_ok()), [true; 2]);
        for text in ["/*!90000 a */", "/*U! a */", "/*M! a */", "/*!100100 a */"] {
            assert!(check(text.as_bytes(), mode, true).is_err(), "{text}");
        }
    }
}
