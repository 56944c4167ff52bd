//! The tokens of a statement.

use std::ops::Range;

/// The `quote_style` of a word that names a user variable.
pub(super) const USER_VARIABLE: char = '@';
/// The `quote_style` of a word that names a system variable or its scope.
pub(super) const SYSTEM_VARIABLE: char = '$';

/// A word, a literal or a sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token {
    /// A keyword, a name or a variable.
    Word(Word),
    /// A number without a sign, as it was typed.
    Number(String),
    /// The content of a string that is UTF-8, whichever quotes it had.
    SingleQuotedString(String),
    /// The content of any other string.
    ByteString(Vec<u8>),
    /// The digits of `x'…'` or `0x…`. Their number is even.
    HexStringLiteral(String),
    /// The digits of `b'…'` or `0b…`.
    BitStringLiteral(String),
    /// `?`, numbered from 0.
    Placeholder(usize),
    /// `,`
    Comma,
    /// `(`
    LParen,
    /// `)`
    RParen,
    /// `{`
    LBrace,
    /// `}`
    RBrace,
    /// `.`
    Period,
    /// `=`
    Eq,
    /// `<>` or `!=`
    Neq,
    /// `<=>`
    Spaceship,
    /// `<`
    Lt,
    /// `<=`
    LtEq,
    /// `>`
    Gt,
    /// `>=`
    GtEq,
    /// `->`
    Arrow,
    /// `->>`
    LongArrow,
    /// `<<`
    ShiftLeft,
    /// `>>`
    ShiftRight,
    /// `&`
    Ampersand,
    /// `&&`
    DoubleAmpersand,
    /// `|`
    Pipe,
    /// `||`
    DoublePipe,
    /// `:=`
    Assignment,
    /// `+`
    Plus,
    /// `-`
    Minus,
    /// `*`
    Mul,
    /// `/`
    Div,
    /// `%`
    Mod,
    /// `^`
    Caret,
    /// `~`
    Tilde,
    /// `!`
    ExclamationMark,
    /// `;`
    SemiColon,
    /// `:`
    Colon,
    /// What a parser sees after the last token. The lexer does not return it.
    EOF,
}

/// A keyword, a name or a variable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    /// The text without quotes.
    pub value: String,
    /// A backtick for a word that is quoted or follows a period, and so is no keyword. It is `@`
    /// for `@name`, and `$` for `@@name`.
    pub quote_style: Option<char>,
}

/// A token with its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenWithSpan {
    /// The token.
    pub token: Token,
    pub(super) span: Span,
}

/// The offsets of a part of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub start: usize,
    pub end: usize,
}

/// Returns where a token stands in the statement.
pub fn byte_range(token: &TokenWithSpan) -> Range<usize> {
    token.span.start..token.span.end
}

/// Returns the bytes of a string literal.
pub fn string_bytes(token: &Token) -> Option<Vec<u8>> {
    match token {
        Token::SingleQuotedString(text) => Some(text.clone().into_bytes()),
        Token::ByteString(bytes) => Some(bytes.clone()),
        _ => None,
    }
}

/// Returns the text of a word without quotes.
pub(super) fn bare_word(token: &Token) -> Option<&str> {
    match token {
        Token::Word(Word { value, quote_style: None }) => Some(value),
        _ => None,
    }
}

/// Returns whether `token` is this keyword, without quotes.
pub(super) fn is_word(token: &Token, keyword: &str) -> bool {
    bare_word(token).is_some_and(|word| word.eq_ignore_ascii_case(keyword))
}
