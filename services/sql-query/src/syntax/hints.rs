//! The optimizer hint MAX_EXECUTION_TIME.

use std::time::Duration;

use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::lexer::{byte_range, is_word};

/// Returns the time limit in the hint that follows the statement's own SELECT.
pub(super) fn time_limit(sql: &[u8], tokens: &[TokenWithSpan]) -> Option<Duration> {
    let has_ctes = is_word(&tokens.first()?.token, "WITH");
    let mut depth = 0;
    let select = tokens.iter().position(|token| {
        depth += i32::from(token.token == Token::LParen) - i32::from(token.token == Token::RParen);
        is_word(&token.token, "SELECT") && (depth == 0 || !has_ctes)
    })?;
    let gap = &sql[byte_range(&tokens[select]).end..byte_range(tokens.get(select + 1)?).start];
    let hints = String::from_utf8_lossy(gap.trim_ascii().strip_prefix(b"/*+")?).to_uppercase();
    let (_, rest) = hints.split("*/").next()?.split_once("MAX_EXECUTION_TIME")?;
    let (digits, _) = rest.trim_start().strip_prefix('(')?.split_once(')')?;
    digits.trim().parse().ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}
