//! A position in the tokens of one statement.

use bytes::Bytes;
use sql_query::syntax::{
    Grammar, Token, TokenWithSpan, byte_range, check_expression, check_query, is_reserved,
    string_bytes, syntax_error,
};
use sql_types::{Error, Result, SqlMode, Value};

/// The longest name of a database, table, column, index or constraint, in characters.
pub const NAME_MAX: usize = 64;

/// A table as a statement names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    pub database: Option<String>,
    pub name: String,
}

pub fn check_length(identifier: &str) -> Result<()> {
    match identifier.chars().count() {
        ..=NAME_MAX => Ok(()),
        _ => Err(Error::new(1059, format!("Identifier name '{identifier}' is too long"))),
    }
}

/// Reads tokens from left to right. Keywords are given in upper case, and several keywords that
/// must follow each other are separated by spaces.
#[derive(Clone)]
pub struct Cursor<'a> {
    source: &'a [u8],
    tokens: &'a [TokenWithSpan],
    at: usize,
    /// The mode of a client's new statement. Its queries and expressions are kept as text and later
    /// read like stored ones, so they are checked here.
    new_in: Option<SqlMode>,
}

impl<'a> Cursor<'a> {
    pub fn new(source: &'a [u8], tokens: &'a [TokenWithSpan]) -> Cursor<'a> {
        Cursor { source, tokens, at: 0, new_in: None }
    }

    pub(crate) fn with_grammar(self, grammar: Grammar, mode: SqlMode) -> Cursor<'a> {
        Cursor { new_in: (grammar == Grammar::MySql).then_some(mode), ..self }
    }

    pub(crate) fn grammar(&self) -> Grammar {
        if self.new_in.is_some() { Grammar::MySql } else { Grammar::Stored }
    }

    /// Returns the text of a query, unless it has a form that its statement's grammar lacks.
    pub(crate) fn checked_query(&self, text: Vec<u8>) -> Result<Vec<u8>> {
        self.new_in.map_or(Ok(()), |mode| check_query(&text, mode)).map(|()| text)
    }

    /// The same for an expression.
    pub(crate) fn checked_expression(&self, text: Vec<u8>) -> Result<Vec<u8>> {
        self.new_in.map_or(Ok(()), |mode| check_expression(&text, mode)).map(|()| text)
    }

    pub fn is_done(&self) -> bool {
        self.at == self.tokens.len()
    }

    /// The token that is `ahead` places after the next one.
    pub(crate) fn peek_at(&self, ahead: usize) -> &'a Token {
        self.tokens.get(self.at + ahead).map_or(&Token::EOF, |token| &token.token)
    }

    pub fn peek(&self) -> &'a Token {
        self.peek_at(0)
    }

    pub fn advance(&mut self) {
        self.at = self.tokens.len().min(self.at + 1);
    }

    /// How many tokens lie before it.
    pub fn position(&self) -> usize {
        self.at
    }

    /// The text from an earlier position up to here, without comments.
    pub(crate) fn text_since(&self, start: &Cursor) -> Vec<u8> {
        self.text(start.at, self.at)
    }

    /// The space and the comments between the last token and the next.
    pub(crate) fn gap(&self) -> &'a [u8] {
        let start = self.tokens[..self.at].last().map_or(0, |it| byte_range(it).end);
        let end = self.tokens.get(self.at).map_or(start, |it| byte_range(it).start);
        &self.source[start..end]
    }

    /// A syntax error at the next token.
    pub fn error(&self) -> Error {
        let offset = match self.tokens.get(self.at) {
            Some(token) => byte_range(token).start,
            None => self.tokens.last().map_or(0, |last| byte_range(last).end),
        };
        syntax_error(self.source, offset)
    }

    pub(crate) fn expect_end(&self) -> Result<()> {
        if self.is_done() { Ok(()) } else { Err(self.error()) }
    }

    /// The next token in upper case if it is a word without quotes, and otherwise an empty text.
    pub fn keyword(&self) -> String {
        bare_word(self.peek()).unwrap_or_default().to_ascii_uppercase()
    }

    /// Whether these keywords come next.
    pub fn sees(&self, keywords: &str) -> bool {
        keywords.split(' ').enumerate().all(|(ahead, keyword)| {
            bare_word(self.peek_at(ahead)).is_some_and(|word| word.eq_ignore_ascii_case(keyword))
        })
    }

    /// Skips these keywords if they come next.
    pub fn take(&mut self, keywords: &str) -> bool {
        let found = self.sees(keywords);
        if found {
            self.at += keywords.split(' ').count();
        }
        found
    }

    /// Skips the first of the alternatives that comes next, and returns it.
    pub fn take_any(&mut self, alternatives: &[&'static str]) -> Option<&'static str> {
        alternatives.iter().copied().find(|keywords| self.take(keywords))
    }

    pub fn expect(&mut self, keywords: &str) -> Result<()> {
        if self.take(keywords) { Ok(()) } else { Err(self.error()) }
    }

    pub(crate) fn expect_any(&mut self, alternatives: &[&'static str]) -> Result<&'static str> {
        self.take_any(alternatives).ok_or_else(|| self.error())
    }

    pub(crate) fn take_token(&mut self, token: &Token) -> bool {
        let found = self.peek() == token;
        if found {
            self.advance();
        }
        found
    }

    pub(crate) fn expect_token(&mut self, token: &Token) -> Result<()> {
        if self.take_token(token) { Ok(()) } else { Err(self.error()) }
    }

    /// Skips the optional `=` between an option and its value.
    pub(crate) fn skip_equals(&mut self) -> &mut Self {
        self.take_token(&Token::Eq);
        self
    }

    /// Whether a name comes next: a word in backticks, or one that is not reserved.
    pub(crate) fn sees_identifier(&self) -> bool {
        match self.peek() {
            Token::Word(word) => match word.quote_style {
                None => !is_reserved(&word.value),
                Some(quote) => matches!(quote, '`' | '"'),
            },
            _ => false,
        }
    }

    pub(crate) fn identifier(&mut self) -> Result<String> {
        if self.sees_identifier() { self.word() } else { Err(self.error()) }
    }

    /// A name where reserved words are allowed, as after a period.
    pub fn word(&mut self) -> Result<String> {
        let word = self.long_word()?;
        check_length(&word).map(|()| word)
    }

    fn long_word(&mut self) -> Result<String> {
        match self.peek() {
            Token::Word(word) if !matches!(word.quote_style, Some('@' | '$')) => {
                self.advance();
                Ok(word.value.clone())
            }
            _ => Err(self.error()),
        }
    }

    /// The name of a character set, an engine or a user, which may be written as a string.
    pub(crate) fn word_or_string(&mut self) -> Result<String> {
        if self.sees_string() { self.string() } else { self.word() }
    }

    /// The name after `@` (for `'@'`) or after `@@` (for `'$'`), if that comes next.
    pub(crate) fn take_variable(&mut self, marker: char) -> Option<String> {
        let Token::Word(word) = self.peek() else { return None };
        (word.quote_style == Some(marker)).then(|| {
            self.advance();
            word.value.to_lowercase()
        })
    }

    pub fn name(&mut self) -> Result<Name> {
        let first = self.identifier()?;
        if !self.take_token(&Token::Period) {
            return Ok(Name { database: None, name: first });
        }
        Ok(Name { database: Some(first), name: self.word()? })
    }

    /// The name of a table that may be a topic's, and so longer than an identifier.
    pub(crate) fn long_name(&mut self) -> Result<Name> {
        let first =
            if self.sees_identifier() { self.long_word()? } else { return Err(self.error()) };
        if !self.take_token(&Token::Period) {
            return Ok(Name { database: None, name: first });
        }
        check_length(&first)?;
        Ok(Name { database: Some(first), name: self.long_word()? })
    }

    pub fn sees_string(&self) -> bool {
        is_string(self.peek())
    }

    /// A string, joined with those that follow it.
    pub fn bytes(&mut self) -> Result<Vec<u8>> {
        if !self.sees_string() {
            return Err(self.error());
        }
        let mut bytes = Vec::new();
        while self.sees_string() {
            bytes.extend(string_bytes(self.peek()).unwrap_or_default());
            self.advance();
        }
        Ok(bytes)
    }

    pub(crate) fn string(&mut self) -> Result<String> {
        Ok(String::from_utf8_lossy(&self.bytes()?).into_owned())
    }

    pub fn number(&mut self) -> Result<u64> {
        let Token::Number(digits) = self.peek() else { return Err(self.error()) };
        let number = digits.parse().map_err(|_| self.error())?;
        self.advance();
        Ok(number)
    }

    /// A constant: a number with its sign, a string, NULL, TRUE or FALSE.
    pub fn literal(&mut self) -> Result<Value> {
        let introducer = self.keyword();
        if introducer.starts_with('_')
            || matches!(&*introducer, "N" | "DATE" | "TIME" | "TIMESTAMP")
        {
            self.advance();
        }
        if self.sees_string() {
            return Ok(Value::string(Bytes::from(self.bytes()?)));
        }
        let negative = self.take_token(&Token::Minus);
        if !negative {
            self.take_token(&Token::Plus);
        }
        let value = match self.peek() {
            Token::Number(digits) if negative => Value::number(&format!("-{digits}"))?,
            Token::Number(digits) => Value::number(digits)?,
            _ if negative => return Err(self.error()),
            Token::HexStringLiteral(digits) => Value::hex_literal(digits)?,
            Token::BitStringLiteral(digits) => Value::bit_literal(digits)?,
            _ if self.sees("NULL") => Value::Null,
            _ if self.sees("TRUE") => Value::Int(1),
            _ if self.sees("FALSE") => Value::Int(0),
            _ => return Err(self.error()),
        };
        self.advance();
        Ok(value)
    }

    /// One or more items with commas between them.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take_token(&Token::Comma) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// A [`list`](Self::list) in parentheses.
    pub(crate) fn group<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.expect_token(&Token::LParen)?;
        let items = self.list(item)?;
        self.expect_token(&Token::RParen)?;
        Ok(items)
    }

    /// The text of an expression, which ends before a comma or a closing parenthesis.
    pub fn expression(&mut self) -> Result<Vec<u8>> {
        let text = self.list_item()?;
        self.checked_expression(text)
    }

    /// The text of whatever stands before a comma or a closing parenthesis.
    pub(crate) fn list_item(&mut self) -> Result<Vec<u8>> {
        let (start, mut depth) = (self.at, 0_usize);
        loop {
            match self.peek() {
                Token::EOF | Token::SemiColon => break,
                Token::Comma | Token::RParen if depth == 0 => break,
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                _ => {}
            }
            self.advance();
        }
        if self.at == start { Err(self.error()) } else { Ok(self.text(start, self.at)) }
    }

    /// The text of an expression in parentheses, without them.
    pub(crate) fn parenthesized(&mut self) -> Result<Vec<u8>> {
        self.expect_token(&Token::LParen)?;
        let text = self.expression()?;
        self.expect_token(&Token::RParen)?;
        Ok(text)
    }

    /// The text of all remaining tokens.
    pub fn rest(&mut self) -> Vec<u8> {
        let start = std::mem::replace(&mut self.at, self.tokens.len());
        self.text(start, self.at)
    }

    /// The same without these keywords at the end, if the statement ends with them.
    pub(crate) fn rest_before(&mut self, keywords: &str) -> Option<Vec<u8>> {
        let end = self.tokens.len().checked_sub(keywords.split(' ').count())?;
        (self.at <= end && self.ends_with(keywords)).then(|| {
            let start = std::mem::replace(&mut self.at, self.tokens.len());
            self.text(start, end)
        })
    }

    /// Whether the statement ends with these keywords.
    pub fn ends_with(&self, keywords: &str) -> bool {
        let at = self.tokens.len().saturating_sub(keywords.split(' ').count());
        Cursor { at, ..self.clone() }.sees(keywords)
    }

    /// The text of some tokens. Comments are left out, since a `/*!` may begin or end among them.
    fn text(&self, from: usize, to: usize) -> Vec<u8> {
        let (mut text, mut end) = (Vec::new(), None);
        for range in self.tokens[from..to].iter().map(byte_range) {
            let gap = &self.source[end.unwrap_or(range.start)..range.start];
            text.extend(if gap.trim_ascii().is_empty() { gap } else { b" " });
            end = Some(range.end);
            text.extend(&self.source[range]);
        }
        text
    }
}

/// The word that a token is, unless it has quotes.
pub(crate) fn bare_word(token: &Token) -> Option<&str> {
    match token {
        Token::Word(word) if word.quote_style.is_none() => Some(&word.value),
        _ => None,
    }
}

pub fn is_string(token: &Token) -> bool {
    matches!(token, Token::SingleQuotedString(_) | Token::ByteString(_))
}
