//! The parser's position in a statement, and what it has counted so far.
//!
//! The parser takes tokens from the lexer as it needs them. It looks a few tokens ahead and never
//! goes back, so its time is linear and it keeps nothing but the tree.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use resources::compute;
use resources::memory::{self, Charge};
use sql_types::work::spend;
use sql_types::{Error, Result, SqlMode};

use super::statement::IntoTarget;
use super::token::{Span, Token, TokenWithSpan, Word, bare_word, is_word};
use super::tree::{Expr, Ident, Literal, Path};
use super::{DEPTH_MAX, Grammar, Tokens, is_reserved, syntax_error, tokens, too_deep};

/// The longest sequence that decides anything is `database.table.*`.
const LOOKAHEAD: usize = 5;
/// The memory for one token in the syntax tree and the plan.
const TOKEN_BYTES: usize = 400;
const TOKEN_WORK: usize = 100;
/// After so many tokens, their memory is charged and the parser can be interrupted.
const TOKEN_BATCH: usize = 256;
/// How many copies of a long literal there are at once.
const LITERAL_COPIES: usize = 3;
/// Enough to drop the deepest tree, in a build without optimisation.
const STACK_BYTES_MIN: usize = 512 << 10;
const STACK_BYTES: usize = 4 << 20;

/// What a statement contains, wherever it stands.
#[derive(Default)]
pub(crate) struct Found {
    /// The variables of `SELECT … INTO`.
    pub into: Vec<IntoTarget>,
    pub parameter_count: usize,
    /// Whether it contains `:=`, so that user variables may change while it runs.
    pub assigns: bool,
    pub time_limit: Option<Duration>,
    pub is_template: bool,
    /// In a template: the place of each literal of the outline, and whether it may vary.
    pub literals: Vec<(Range<usize>, bool)>,
    /// The memory of the tree, once that is complete.
    pub charge: Option<Charge>,
}

/// What bounds the size and the depth of the tree.
#[derive(Default)]
pub(super) struct Counts {
    /// The open parentheses and braces.
    pub parentheses: usize,
    /// How many expressions are being parsed.
    pub expressions: usize,
    /// The height of the tallest finished operand of the expression being parsed.
    pub height: usize,
    /// How many subqueries, derived tables and common table expressions are being parsed.
    pub subqueries: usize,
    /// The SELECTs outside of those.
    pub outer_selects: usize,
    pub joins: usize,
    pub set_operators: usize,
    /// The references to the common table expressions so far, by name.
    pub references: BTreeMap<String, Arc<AtomicUsize>>,
    tokens: usize,
}

/// Reads tokens from left to right. Keywords are given in upper case, and several keywords that
/// must follow each other are separated by spaces.
pub(super) struct Parser<'a> {
    pub sql: &'a [u8],
    pub mode: SqlMode,
    pub grammar: Grammar,
    pub found: Found,
    pub counts: Counts,
    /// Where the last token that was consumed ends.
    pub end: usize,
    source: Tokens<'a>,
    skipped: Range<usize>,
    ahead: VecDeque<TokenWithSpan>,
    /// Why the tokens have ended early. It replaces the result of the parse.
    failure: Option<Error>,
    charge: Charge,
}

/// Parses all of `sql` but the `skipped` bytes, which begin at the end of a token.
pub(super) fn parse_all<T>(
    sql: &[u8],
    skipped: Range<usize>,
    (mode, grammar): (SqlMode, Grammar),
    parse: impl FnOnce(&mut Parser) -> Result<T>,
) -> Result<(T, Found)> {
    let text_bytes = sql.len() - skipped.len();
    let mut parser = Parser {
        sql,
        mode,
        grammar,
        found: Found::default(),
        counts: Counts::default(),
        end: 0,
        source: tokens(sql, mode),
        skipped,
        ahead: VecDeque::with_capacity(LOOKAHEAD),
        failure: None,
        charge: memory::charge(LITERAL_COPIES * text_bytes)?,
    };
    let whole = || {
        parser.fill();
        let parsed = parse(&mut parser)?;
        while parser.take_token(&Token::SemiColon) {}
        parser.expect_token(&Token::EOF).map(|()| parsed)
    };
    // With room to spare, the levels of an ordinary statement need no other stack.
    let parsed = compute::run(text_bytes, || {
        stacker::maybe_grow(STACK_BYTES_MIN + STACK_BYTES_MIN / 2, STACK_BYTES, whole)
    })?;
    let parsed = parser.failure.map_or(parsed, Err)?;
    parser.charge.shrink(text_bytes);
    parser.charge.grow(TOKEN_BYTES * (parser.counts.tokens % TOKEN_BATCH))?;
    Ok((parsed, Found { charge: Some(parser.charge), ..parser.found }))
}

/// Runs one level of the recursion, on a new stack if little is left.
pub(super) fn with_stack<T>(parse: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(STACK_BYTES_MIN, STACK_BYTES, parse)
}

impl Parser<'_> {
    pub fn peek(&self) -> &Token {
        self.peek_at(0)
    }

    /// Returns the token that is `ahead` places after the next one.
    pub fn peek_at(&self, ahead: usize) -> &Token {
        self.ahead.get(ahead).map_or(&Token::EOF, |token| &token.token)
    }

    /// Returns where the next token begins.
    pub fn start(&self) -> usize {
        self.ahead.front().map_or(self.sql.len(), |token| token.span.start)
    }

    /// Returns the place of what has been consumed since `start`.
    pub fn span_from(&self, start: usize) -> Span {
        Span { start, end: self.end }
    }

    /// Consumes the next token.
    pub fn advance(&mut self) -> Token {
        let Some(TokenWithSpan { token, span }) = self.ahead.pop_front() else { return Token::EOF };
        self.end = span.end;
        match self.count(&token) {
            Ok(()) => self.fill(),
            Err(error) => self.stop(error),
        }
        token
    }

    /// Returns a syntax error at the next token.
    pub fn error(&self) -> Error {
        syntax_error(self.sql, self.start())
    }

    /// Fails if a form that begins at `start` is one that only a stored definition may have.
    pub fn outdated(&self, start: usize, is_outdated: bool) -> Result<()> {
        match self.grammar {
            Grammar::MySql if is_outdated => Err(syntax_error(self.sql, start)),
            _ => Ok(()),
        }
    }

    /// Parses `item`, for which MySQL takes only one token.
    pub fn one_token<T>(&mut self, item: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let (start, end) = (self.start(), self.ahead.front().map(|token| token.span.end));
        let item = item(self)?;
        self.outdated(start, end != Some(self.end)).map(|()| item)
    }

    /// Returns whether these keywords come next.
    pub fn sees(&self, keywords: &str) -> bool {
        let Some(first) = bare_word(self.peek()) else { return false };
        // Most attempts end at the first letter.
        first.as_bytes()[0].to_ascii_uppercase() == keywords.as_bytes()[0]
            && keywords.split(' ').enumerate().all(|(at, word)| is_word(self.peek_at(at), word))
    }

    pub fn sees_any(&self, alternatives: &[&str]) -> bool {
        alternatives.iter().any(|keywords| self.sees(keywords))
    }

    /// Consumes these keywords if they come next.
    pub fn take(&mut self, keywords: &str) -> bool {
        let found = self.sees(keywords);
        if found {
            keywords.split(' ').for_each(|_| drop(self.advance()));
        }
        found
    }

    /// Consumes the first of the alternatives that comes next, and returns it.
    pub fn take_any(&mut self, alternatives: &[&'static str]) -> Option<&'static str> {
        alternatives.iter().copied().find(|keywords| self.take(keywords))
    }

    /// The same for alternatives that each stand for a value.
    pub fn choose<T: Copy>(&mut self, alternatives: &[(&str, T)]) -> Option<T> {
        alternatives.iter().find(|(keywords, _)| self.take(keywords)).map(|(_, value)| *value)
    }

    /// Fails at the first of these keywords that is missing.
    pub fn expect(&mut self, keywords: &str) -> Result<()> {
        if keywords.split(' ').all(|word| self.take(word)) { Ok(()) } else { Err(self.error()) }
    }

    pub fn take_token(&mut self, token: &Token) -> bool {
        let found = self.peek() == token;
        if found {
            self.advance();
        }
        found
    }

    pub fn expect_token(&mut self, token: &Token) -> Result<()> {
        if self.take_token(token) { Ok(()) } else { Err(self.error()) }
    }

    /// Parses `item` if these keywords come next.
    pub fn after<T>(
        &mut self,
        keywords: &str,
        item: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<Option<T>> {
        if self.take(keywords) { item(self).map(Some) } else { Ok(None) }
    }

    /// Parses one or more items with commas between them.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take_token(&Token::Comma) {
            items.push(item(self)?);
        }
        items.shrink_to_fit();
        Ok(items)
    }

    pub fn in_parentheses<T>(&mut self, item: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect_token(&Token::LParen)?;
        let item = with_stack(|| item(self))?;
        self.expect_token(&Token::RParen).map(|()| item)
    }

    /// Parses a [`list`](Self::list) in parentheses.
    pub fn group<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.in_parentheses(|parser| parser.list(item))
    }

    /// The same for a list that may be empty.
    pub fn group_or_empty<T>(
        &mut self,
        item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.in_parentheses(|parser| match parser.peek() {
            Token::RParen => Ok(Vec::new()),
            _ => parser.list(item),
        })
    }

    /// Returns whether a word comes next that is quoted or not reserved.
    pub fn sees_name(&self) -> bool {
        match self.peek() {
            Token::Word(Word { value, quote_style: None }) => !is_reserved(value),
            Token::Word(word) => word.quote_style == Some('`'),
            _ => false,
        }
    }

    pub fn name(&mut self) -> Result<String> {
        if self.sees_name() { self.word() } else { Err(self.error()) }
    }

    /// Parses a name where nothing else can stand, so that a stored definition may have any word.
    pub fn lone_name(&mut self) -> Result<String> {
        self.outdated(self.start(), !self.sees_name())?;
        self.word()
    }

    /// Parses the name of a collation or the like. It may be a reserved word or a string.
    pub fn word(&mut self) -> Result<String> {
        let start = self.start();
        match self.advance() {
            Token::Word(Word { value, quote_style: None | Some('`') })
            | Token::SingleQuotedString(value) => Ok(value),
            _ => Err(syntax_error(self.sql, start)),
        }
    }

    /// Parses a part of a path, with its place. In MySQL, a word is no keyword if it touches a period
    /// that another word without quotes follows.
    fn ident(&mut self) -> Result<Ident> {
        let start = self.start();
        let is_function = *self.peek_at(1) == Token::LParen;
        if self.grammar == Grammar::MySql && !is_function && !self.sees_name() {
            let is_letter =
                |it: &u8| it.is_ascii_alphanumeric() || matches!(it, b'_' | b'$' | 128..);
            let is_joined = bare_word(self.peek()).is_some_and(|word| {
                let after = self.sql.get(start + word.len()..).unwrap_or_default();
                self.sql[..start].ends_with(b".")
                    || matches!(after, [b'.', it, ..] if is_letter(it))
            });
            self.outdated(start, !is_joined)?;
        }
        Ok(Ident { value: self.word()?, span: self.span_from(start) })
    }

    /// Parses up to three words with periods between them. It ends before `.*`.
    pub fn words(&mut self) -> Result<Path> {
        let mut parts = vec![self.ident()?];
        while parts.len() < 3 && *self.peek_at(1) != Token::Mul && self.take_token(&Token::Period) {
            parts.push(self.ident()?);
        }
        Ok(parts)
    }

    /// The same, if the first word is a name.
    pub fn path(&mut self) -> Result<Path> {
        let is_qualifier = bare_word(self.peek()).is_some() && *self.peek_at(1) == Token::Period;
        if is_qualifier || self.sees_name() { self.words() } else { Err(self.error()) }
    }

    /// Parses a literal or a parameter. Strings that follow each other are one literal.
    pub fn literal(&mut self) -> Result<Literal> {
        let start = self.start();
        Ok(match self.advance() {
            Token::Number(digits) => Literal::Number(digits.into()),
            Token::SingleQuotedString(text) if !self.sees_string() => Literal::Text(text.into()),
            Token::SingleQuotedString(text) => self.rest_of_string(text.into_bytes()),
            Token::ByteString(bytes) => self.rest_of_string(bytes),
            Token::HexStringLiteral(digits) => Literal::Hex(digits.into()),
            Token::BitStringLiteral(digits) => Literal::Bits(digits.into()),
            Token::Placeholder(number) => Literal::Parameter(number),
            word if is_word(&word, "NULL") => Literal::Null,
            word if is_word(&word, "TRUE") => Literal::Boolean(true),
            word if is_word(&word, "FALSE") => Literal::Boolean(false),
            _ => return Err(syntax_error(self.sql, start)),
        })
    }

    /// Parses an operand. If it is nothing but a literal of the outline, that may vary.
    pub fn operand(&mut self, parse: impl FnOnce(&mut Self) -> Result<Expr>) -> Result<Expr> {
        let (start, operand) = (self.start(), parse(self)?);
        let literals = &mut self.found.literals;
        match (&operand, literals.binary_search_by_key(&start, |(place, _)| place.start)) {
            (Expr::Literal(Literal::Number(_) | Literal::Text(_)), Ok(at))
                if literals[at].0.end == self.end =>
            {
                literals[at].1 = true;
                Ok(Expr::Literal(Literal::Varying(at)))
            }
            _ => Ok(operand),
        }
    }

    /// Keeps the literals since `start` from varying, because their text is a part of the tree.
    pub fn fix_literals(&mut self, start: usize) {
        let literals = &mut self.found.literals;
        let first = literals.partition_point(|(place, _)| place.start < start);
        let own = literals[first..].iter_mut().take_while(|(place, _)| place.start < self.end);
        own.for_each(|(_, varies)| *varies = false);
    }

    pub fn sees_string(&self) -> bool {
        matches!(self.peek(), Token::SingleQuotedString(_) | Token::ByteString(_))
    }

    fn rest_of_string(&mut self, mut bytes: Vec<u8>) -> Literal {
        while self.sees_string() {
            bytes.extend(super::string_bytes(&self.advance()).unwrap_or_default());
        }
        match String::from_utf8(bytes) {
            Ok(text) => Literal::Text(text.into()),
            Err(error) => Literal::Bytes(error.into_bytes().into()),
        }
    }

    fn count(&mut self, token: &Token) -> Result<()> {
        let counts = &mut self.counts;
        match token {
            Token::LParen | Token::LBrace if counts.parentheses == DEPTH_MAX => {
                return Err(too_deep("levels of parentheses", DEPTH_MAX));
            }
            Token::LParen | Token::LBrace => counts.parentheses += 1,
            Token::RParen | Token::RBrace => {
                counts.parentheses = counts.parentheses.saturating_sub(1);
            }
            Token::Placeholder(_) => self.found.parameter_count += 1,
            Token::Assignment => self.found.assigns = true,
            _ => {}
        }
        counts.tokens += 1;
        if counts.tokens.is_multiple_of(TOKEN_BATCH) {
            spend(TOKEN_WORK * TOKEN_BATCH)?;
            self.charge.grow(TOKEN_BYTES * TOKEN_BATCH)?;
        }
        Ok(())
    }

    fn fill(&mut self) {
        while self.ahead.len() < LOOKAHEAD && self.failure.is_none() {
            match self.source.next() {
                None => break,
                Some(Err(error)) => self.stop(error),
                Some(Ok(token)) => {
                    if token.span.end == self.skipped.start {
                        self.source.skip_to(self.skipped.end);
                    }
                    self.ahead.push_back(token);
                }
            }
        }
    }

    fn stop(&mut self, error: Error) {
        self.failure = Some(error);
        self.ahead.clear();
    }
}
