//! Long INSERT statements whose rows have only literals and simple calls, as dumps have them.
//!
//! A syntax tree and a plan take dozens of times the memory of such a text. So only the
//! first two rows are parsed with the statement. The others stay text, and are parsed and bound a
//! few at a time while the statement runs.

use std::ops::Range;

use resources::memory::{self, Charge};
use sql_types::work::spend;
use sql_types::{Charset, Result, SqlMode};

use super::lexer::{Tokens, tokens};
use super::token::{Token, TokenWithSpan, bare_word, byte_range, is_word};

/// Shorter statements are parsed as a whole.
const STATEMENT_BYTES_MIN: usize = 32 << 10;
const CHUNK_BYTES: usize = 4 << 10;
/// With these, the statement is planned as one of several rows.
const PARSED_ROWS: usize = 2;

/// The functions that such rows may call. They need no session, and have no special syntax.
#[rustfmt::skip]
const FUNCTIONS: [&str; 15] = [
    "CONCAT", "CURDATE", "CURRENT_DATE", "CURRENT_TIMESTAMP", "FROM_BASE64", "FROM_UNIXTIME",
    "JSON_ARRAY", "JSON_OBJECT", "MD5", "NOW", "STR_TO_DATE", "UNHEX", "UTC_TIMESTAMP", "UUID",
    "UUID_TO_BIN",
];
/// Those of them that need no parentheses.
const BARE_FUNCTIONS: [&str; 3] = ["CURRENT_DATE", "CURRENT_TIMESTAMP", "UTC_TIMESTAMP"];
const CALL_DEPTH_MAX: usize = 4;

/// The rows of an INSERT that follow those in its syntax tree. All have as many values as those.
pub(crate) struct BulkRows {
    text: Vec<u8>,
    /// Lists of whole rows.
    chunks: Vec<Range<usize>>,
    /// Where the rows stand in the statement, with the comma before them.
    pub place: Range<usize>,
    pub count: usize,
    pub mode: SqlMode,
    _charge: Charge,
}

impl BulkRows {
    /// Finds them, if the statement has the right form. Its errors are left to the parser.
    pub fn find(sql: &[u8], mode: SqlMode) -> Result<Option<BulkRows>> {
        let mut tokens = tokens(sql, mode);
        if sql.len() < STATEMENT_BYTES_MIN || skip_head(&mut tokens).is_none() {
            return Ok(None);
        }
        let (mut chunks, mut place) = (Vec::<Range<usize>>::new(), 0..0);
        let (mut count, mut first_width) = (0, None);
        loop {
            spend(0)?;
            let Some((row, width)) = simple_row(&mut tokens) else { return Ok(None) };
            if *first_width.get_or_insert(width) != width || tokens.is_in_code_comment() {
                return Ok(None);
            }
            (count, place.end) = (count + 1, row.end);
            match chunks.last_mut() {
                _ if count <= PARSED_ROWS => place.start = row.end,
                Some(chunk) if chunk.len() < CHUNK_BYTES => chunk.end = row.end,
                _ => chunks.push(row),
            }
            if next(&mut tokens) != Some(Token::Comma) {
                break;
            } else if tokens.is_in_code_comment() {
                return Ok(None);
            }
        }
        let Some(count @ 1..) = count.checked_sub(PARSED_ROWS) else { return Ok(None) };
        let _charge = memory::charge(place.end)?;
        Ok(Some(BulkRows { text: sql[..place.end].to_vec(), chunks, place, count, mode, _charge }))
    }

    pub fn chunks(&self) -> impl Iterator<Item = &[u8]> {
        self.chunks.iter().map(|chunk| &self.text[chunk.clone()])
    }
}

fn next(tokens: &mut Tokens) -> Option<Token> {
    Some(tokens.next()?.ok()?.token)
}

/// Reads up to VALUES, if only names and a list of columns stand before that.
fn skip_head(tokens: &mut Tokens) -> Option<()> {
    next(tokens).filter(|first| is_word(first, "INSERT") || is_word(first, "REPLACE"))?;
    let mut is_in_list = false;
    loop {
        match next(tokens)? {
            word if is_word(&word, "VALUES") => return (!is_in_list).then_some(()),
            word if ["SELECT", "SET", "TABLE", "WITH", "VALUE"]
                .iter()
                .any(|it| is_word(&word, it)) =>
            {
                return None;
            }
            Token::LParen if !is_in_list => is_in_list = true,
            Token::RParen => is_in_list = false,
            Token::Word(_) | Token::Period | Token::Comma => {}
            _ => return None,
        }
    }
}

/// Reads values in parentheses, and returns their place and their number.
fn simple_row(tokens: &mut Tokens) -> Option<(Range<usize>, usize)> {
    let open = tokens.next()?.ok().filter(|open| open.token == Token::LParen)?;
    if tokens.is_in_code_comment() {
        return None;
    }
    let (end, width @ 1..) = values(tokens, 0)? else { return None };
    Some((byte_range(&open).start..end, width))
}

/// Reads values and the parenthesis that closes them. Returns its end, and their number.
fn values(tokens: &mut Tokens, depth: usize) -> Option<(usize, usize)> {
    for count in 0.. {
        let first = tokens.next()?.ok()?;
        if count == 0 && first.token == Token::RParen {
            return Some((byte_range(&first).end, 0));
        }
        let after = value(&first.token, tokens, depth)?;
        match after.token {
            Token::Comma => {}
            Token::RParen => return Some((byte_range(&after).end, count + 1)),
            _ => break,
        }
    }
    None
}

/// Reads the rest of a literal or a call, and returns the token after it.
fn value(first: &Token, tokens: &mut Tokens, depth: usize) -> Option<TokenWithSpan> {
    let is_string = |token: &Token| {
        matches!(
            token,
            Token::SingleQuotedString(_)
                | Token::ByteString(_)
                | Token::BitStringLiteral(_)
                | Token::HexStringLiteral(_)
        )
    };
    let is_one_of = |words: &[&str]| words.iter().any(|word| is_word(first, word));
    let is_simple = match first {
        Token::Number(_) => true,
        Token::Minus => matches!(next(tokens)?, Token::Number(_)),
        _ if is_string(first) || is_one_of(&["NULL", "TRUE", "FALSE", "DEFAULT"]) => true,
        _ if is_one_of(&["DATE", "TIME", "TIMESTAMP"]) => {
            matches!(next(tokens)?, Token::SingleQuotedString(_))
        }
        _ if is_one_of(&FUNCTIONS) => {
            let after = tokens.next()?.ok()?;
            if after.token != Token::LParen {
                return is_one_of(&BARE_FUNCTIONS).then_some(after);
            }
            depth < CALL_DEPTH_MAX && values(tokens, depth + 1).is_some()
        }
        _ => {
            let charset = bare_word(first)?.strip_prefix('_')?;
            Charset::from_name(charset).is_ok() && is_string(&next(tokens)?)
        }
    };
    if is_simple { tokens.next()?.ok() } else { None }
}
