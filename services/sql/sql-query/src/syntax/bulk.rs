//! Long INSERT statements whose rows have only literals, operators and built-in functions.
//!
//! A syntax tree and a plan take dozens of times the memory of such a text. So only the
//! first two rows are parsed with the statement. The others stay text, and are parsed and bound a
//! few at a time while the statement runs.

use std::ops::Range;

use resources::memory::{self, Charge};
use sql_types::work::spend;
use sql_types::{Aggregate, Charset, Function, Result, SqlMode};

use super::lexer::{Tokens, tokens};
use super::token::{Token, bare_word, byte_range, is_word};

/// Shorter statements are parsed as a whole.
const STATEMENT_BYTES_MIN: usize = 32 << 10;
const CHUNK_BYTES: usize = 4 << 10;
/// With these, the statement is planned as one of several rows.
const PARSED_ROWS: usize = 2;

/// The reserved words that such rows may have, besides those that `Words::accepts` treats itself.
#[rustfmt::skip]
const KEYWORDS: [&str; 26] = [
    "NULL", "TRUE", "FALSE", "CURRENT_TIMESTAMP", "CURRENT_DATE", "CURRENT_TIME", "UTC_TIMESTAMP",
    "UTC_DATE", "UTC_TIME", "LOCALTIME", "LOCALTIMESTAMP", "AND", "OR", "XOR", "NOT", "IS", "IN",
    "LIKE", "BETWEEN", "DIV", "MOD", "BINARY", "WHEN", "THEN", "ELSE", "REGEXP",
];
/// The functions that the parser or the binder implements, and that need no session either.
#[rustfmt::skip]
const SPECIAL_FUNCTIONS: [&str; 9] =
    ["CAST", "CONVERT", "IF", "IFNULL", "COALESCE", "DATE_ADD", "DATE_SUB", "ADDDATE", "SUBDATE"];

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
        let (mut count, mut first_width, mut words) = (0, None, Words::default());
        loop {
            spend(0)?;
            let Some((row, width)) = simple_row(&mut tokens, &mut words) else { return Ok(None) };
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

/// Reads values in parentheses, and returns their place and their number. They must need nothing
/// but their own text: no column, variable, parameter, subquery or session.
fn simple_row(tokens: &mut Tokens, words: &mut Words) -> Option<(Range<usize>, usize)> {
    let open = tokens.next()?.ok().filter(|open| open.token == Token::LParen)?;
    if tokens.is_in_code_comment() {
        return None;
    }
    let mut following = tokens.next()?.ok().filter(|first| first.token != Token::RParen)?;
    let (mut depth, mut width) = (0usize, 1);
    while depth > 0 || following.token != Token::RParen {
        let current = std::mem::replace(&mut following, tokens.next()?.ok()?);
        match current.token {
            Token::LParen => depth += 1,
            Token::RParen => {
                words.in_type.take_if(|at| *at == depth);
                depth -= 1;
            }
            Token::Comma => width += usize::from(depth == 0),
            Token::Placeholder(_) | Token::Period | Token::SemiColon | Token::LBrace => {
                return None;
            }
            ref word @ Token::Word(_) => {
                words.accepts(word, &following.token, depth).then_some(())?
            }
            _ => {}
        }
    }
    let is_complete = words.in_type.is_none() && words.intervals == 0 && words.cases == 0;
    is_complete.then(|| (byte_range(&open).start..byte_range(&following).end, width))
}

/// Tells the keywords in a row from the names of columns.
#[derive(Default)]
struct Words {
    /// The depth of the parentheses in which AS or USING has begun a type or a character set.
    in_type: Option<usize>,
    follows_collate: bool,
    /// How many intervals still lack their unit, and how many CASE their END.
    intervals: usize,
    cases: usize,
}

impl Words {
    fn accepts(&mut self, token: &Token, following: &Token, depth: usize) -> bool {
        let Some(word) = bare_word(token) else { return false };
        let is_one_of = |words: &[&str]| words.iter().any(|it| word.eq_ignore_ascii_case(it));
        let is_call = *following == Token::LParen;
        if self.in_type.is_some() || std::mem::take(&mut self.follows_collate) {
            return true;
        } else if is_one_of(&["AS", "USING"]) {
            self.in_type = Some(depth);
        } else if is_one_of(&["COLLATE"]) {
            self.follows_collate = true;
        } else if is_one_of(&["CASE"]) {
            self.cases += 1;
        } else if is_one_of(&["END"]) && self.cases > 0 {
            self.cases -= 1;
        } else if is_one_of(&["INTERVAL"]) && !is_call {
            self.intervals += 1;
        } else if self.intervals > 0 && !is_call && is_one_of(&super::calls::UNITS) {
            self.intervals -= 1;
        } else if is_call && !is_one_of(&KEYWORDS) {
            return is_one_of(&SPECIAL_FUNCTIONS)
                || Function::exists(word) && !Aggregate::exists(&word.to_ascii_lowercase());
        } else if is_string(following) && !is_one_of(&KEYWORDS) {
            let charset = word.strip_prefix('_').map(Charset::from_name);
            return is_one_of(&["DATE", "TIME", "TIMESTAMP"]) || matches!(charset, Some(Ok(_)));
        } else {
            return is_one_of(&KEYWORDS) || is_one_of(&["DEFAULT"]);
        }
        true
    }
}

fn is_string(token: &Token) -> bool {
    matches!(
        token,
        Token::SingleQuotedString(_)
            | Token::ByteString(_)
            | Token::BitStringLiteral(_)
            | Token::HexStringLiteral(_)
    )
}
