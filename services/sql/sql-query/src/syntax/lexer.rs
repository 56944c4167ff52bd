//! Turns the bytes of a statement into tokens.

use resources::memory::Charge;
use sql_types::work::{report, spend};
use sql_types::{Result, SqlMode};

use super::syntax_error;
use super::token::{SYSTEM_VARIABLE, Span, Token, TokenWithSpan, USER_VARIABLE, Word};

/// Comments such as `/*!80400 … */` are code up to this version.
pub const VERSION: u32 = 80499;

const TOKEN_WORK: usize = 50;
const TOKEN_BATCH: usize = 8192;

/// Longer operators come before their prefixes.
static OPERATORS: [(&str, Token); 33] = [
    (",", Token::Comma),
    ("(", Token::LParen),
    (")", Token::RParen),
    (".", Token::Period),
    ("=", Token::Eq),
    ("<=>", Token::Spaceship),
    ("->>", Token::LongArrow),
    ("->", Token::Arrow),
    ("<=", Token::LtEq),
    (">=", Token::GtEq),
    ("<>", Token::Neq),
    ("!=", Token::Neq),
    ("<<", Token::ShiftLeft),
    (">>", Token::ShiftRight),
    ("&&", Token::DoubleAmpersand),
    ("||", Token::DoublePipe),
    (":=", Token::Assignment),
    ("<", Token::Lt),
    (">", Token::Gt),
    ("+", Token::Plus),
    ("-", Token::Minus),
    ("*", Token::Mul),
    ("/", Token::Div),
    ("%", Token::Mod),
    ("&", Token::Ampersand),
    ("|", Token::Pipe),
    ("^", Token::Caret),
    ("~", Token::Tilde),
    ("!", Token::ExclamationMark),
    (";", Token::SemiColon),
    (":", Token::Colon),
    ("{", Token::LBrace),
    ("}", Token::RBrace),
];

/// Splits `sql` into tokens, without whitespace and comments.
/// If they are many, that can be interrupted and must fit the node's budget.
pub fn tokenize(sql: &[u8], mode: SqlMode) -> Result<Vec<TokenWithSpan>> {
    let (mut all, mut charge) = (Vec::new(), None::<Charge>);
    for token in tokens(sql, mode) {
        all.push(token?);
        if all.len() % TOKEN_BATCH == 0 {
            spend(0)?;
            charge.get_or_insert_default().grow(TOKEN_BATCH * 2 * size_of::<TokenWithSpan>())?;
        }
    }
    Ok(all)
}

/// The same tokens one at a time, which takes no memory. Only a syntax error can end them early.
pub fn tokens(sql: &[u8], mode: SqlMode) -> Tokens<'_> {
    let lexer = Lexer { sql, mode, at: 0, in_code_comment: false, parameters: 0, comments: None };
    Tokens { lexer, previous: Previous::Other }
}

/// The offsets at which comments of the form `/* … */` begin, also those that hold code.
pub fn comment_starts(sql: &[u8], mode: SqlMode) -> Result<Vec<usize>> {
    let mut tokens = tokens(sql, mode);
    tokens.lexer.comments = Some(Vec::new());
    while tokens.read()?.is_some() {}
    Ok(tokens.lexer.comments.unwrap_or_default())
}

/// The content and the end of the string whose quote stands at `start`.
pub(super) fn string_at(sql: &[u8], start: usize, mode: SqlMode) -> Option<(Vec<u8>, usize)> {
    let mut lexer = Lexer { at: start, ..tokens(sql, mode).lexer };
    Some((lexer.string().ok()?, lexer.at))
}

/// The result of [`tokens`].
pub struct Tokens<'a> {
    lexer: Lexer<'a>,
    previous: Previous,
}

/// The token before, as far as it matters for one that follows without a space.
#[derive(Clone, Copy, PartialEq)]
enum Previous {
    Period,
    Name,
    Other,
}

impl Tokens<'_> {
    /// Whether the last token lies in `/*! … */`.
    pub(super) fn is_in_code_comment(&self) -> bool {
        self.lexer.in_code_comment
    }

    /// Goes on at an offset between two tokens that are not in a comment.
    pub(super) fn skip_to(&mut self, offset: usize) {
        (self.lexer.at, self.previous) = (offset, Previous::Other);
    }

    fn read(&mut self) -> Result<Option<TokenWithSpan>> {
        let (end_of_previous, lexer) = (self.lexer.at, &mut self.lexer);
        if !lexer.skip_space()? {
            let is_open = lexer.in_code_comment;
            return if is_open { Err(syntax_error(lexer.sql, lexer.at)) } else { Ok(None) };
        }
        let start = lexer.at;
        let token =
            lexer.token(if start == end_of_previous { self.previous } else { Previous::Other })?;
        report(TOKEN_WORK + 2 * (lexer.at - end_of_previous));
        self.previous = match &token {
            Token::Period => Previous::Period,
            Token::Word(word)
                if lexer.rest().starts_with(b".")
                    && (word.quote_style.is_some() || !super::is_reserved(&word.value)) =>
            {
                Previous::Name
            }
            _ => Previous::Other,
        };
        Ok(Some(TokenWithSpan { token, span: Span { start, end: lexer.at } }))
    }
}

impl Iterator for Tokens<'_> {
    type Item = Result<TokenWithSpan>;

    fn next(&mut self) -> Option<Result<TokenWithSpan>> {
        let token = self.read();
        if token.is_err() {
            (self.lexer.at, self.lexer.in_code_comment) = (self.lexer.sql.len(), false);
        }
        token.transpose()
    }
}

fn string_token(bytes: Vec<u8>) -> Token {
    match String::from_utf8(bytes) {
        Ok(text) => Token::SingleQuotedString(text),
        Err(error) => Token::ByteString(error.into_bytes()),
    }
}

fn bare(word: &str) -> Token {
    Token::Word(Word { value: word.to_owned(), quote_style: None })
}

struct Lexer<'a> {
    sql: &'a [u8],
    mode: SqlMode,
    at: usize,
    /// Whether the lexer is inside `/*! … */`.
    in_code_comment: bool,
    parameters: usize,
    /// Where the comments so far have begun, if that is asked for.
    comments: Option<Vec<usize>>,
}

impl<'a> Lexer<'a> {
    fn rest(&self) -> &'a [u8] {
        &self.sql[self.at..]
    }

    /// Returns false at the end of the statement.
    fn skip_space(&mut self) -> Result<bool> {
        loop {
            match self.rest() {
                [] => return Ok(false),
                [b' ' | b'\t'..=b'\r', ..] => self.at += 1,
                [b'#', ..] | [b'-', b'-'] | [b'-', b'-', 0..=b' ', ..] => {
                    self.take_while(|byte| byte != b'\n');
                }
                [b'*', b'/', ..] if self.in_code_comment => {
                    self.in_code_comment = false;
                    self.at += 2;
                }
                [b'/', b'*', body @ ..] => self.comment(body)?,
                _ => return Ok(true),
            }
        }
    }

    fn comment(&mut self, body: &[u8]) -> Result<()> {
        if let Some(starts) = &mut self.comments {
            starts.push(self.at);
        }
        // MySQL ignores a comment of this form, so it can hold what only Underpin knows.
        if body.starts_with(b"U!") {
            self.in_code_comment = true;
            self.at += 4;
            return Ok(());
        } else if let [b'!', code @ ..] = body {
            let digits = code.iter().take(6).take_while(|byte| byte.is_ascii_digit()).count();
            let digits = if digits < 5 { 0 } else { digits };
            let version = code[..digits].iter().fold(0, |n, byte| n * 10 + u32::from(byte - b'0'));
            if version <= VERSION {
                self.in_code_comment = true;
                self.at += 3 + digits;
                return Ok(());
            }
        }
        let end = body.windows(2).position(|pair| pair == b"*/");
        let end = end.ok_or_else(|| syntax_error(self.sql, self.at))?;
        if let [b'+', hints @ ..] = &body[..end] {
            super::hints::check(hints)?;
        }
        self.at += 4 + end;
        Ok(())
    }

    fn token(&mut self, previous: Previous) -> Result<Token> {
        match self.rest() {
            [byte, ..] if previous == Previous::Period && is_name_byte(*byte) => {
                let name = self.take_while(is_name_byte);
                self.quoted_word(name.to_vec(), '`')
            }
            [b'"', ..] if self.mode.has(SqlMode::ANSI_QUOTES) => self.quoted_name('`'),
            [b'\'' | b'"', ..] => self.string().map(string_token),
            [b'`', ..] => self.quoted_name('`'),
            [b'x' | b'X', b'\'', ..] => self.digits(16).map(Token::HexStringLiteral),
            [b'b' | b'B', b'\'', ..] => self.digits(2).map(Token::BitStringLiteral),
            [b'n' | b'N', b'\'', ..] => {
                self.at += 1;
                Ok(bare("_utf8mb3"))
            }
            [b'@', ..] => self.variable(),
            [b'?', ..] => {
                self.at += 1;
                self.parameters += 1;
                Ok(Token::Placeholder(self.parameters - 1))
            }
            [b'0'..=b'9', ..] => self.number_or_word(),
            [b'.', b'0'..=b'9', ..] if previous != Previous::Name => self.number_or_word(),
            [b'$', b'$', ..] => Err(syntax_error(self.sql, self.at)),
            [byte, ..] if is_name_byte(*byte) => self.word(),
            rest => {
                let found = OPERATORS.iter().find(|(text, _)| rest.starts_with(text.as_bytes()));
                let (text, token) = found.ok_or_else(|| syntax_error(self.sql, self.at))?;
                self.at += text.len();
                Ok(token.clone())
            }
        }
    }

    fn take_while(&mut self, test: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = self.rest();
        let length = rest.iter().position(|&byte| !test(byte)).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    fn word(&mut self) -> Result<Token> {
        let start = self.at;
        let word = std::str::from_utf8(self.take_while(is_name_byte));
        Ok(bare(word.map_err(|_| syntax_error(self.sql, start))?))
    }

    fn quoted_word(&self, name: Vec<u8>, style: char) -> Result<Token> {
        let value = String::from_utf8(name).map_err(|_| syntax_error(self.sql, self.at))?;
        Ok(Token::Word(Word { value, quote_style: Some(style) }))
    }

    fn quoted_name(&mut self, style: char) -> Result<Token> {
        let name = self.quoted(false)?;
        self.quoted_word(name, style)
    }

    fn variable(&mut self) -> Result<Token> {
        let system = self.rest().starts_with(b"@@");
        let style = if system { SYSTEM_VARIABLE } else { USER_VARIABLE };
        self.at += 1 + usize::from(system);
        if let [b'\'' | b'"' | b'`', ..] = self.rest() {
            return self.quoted_name(style);
        }
        let name = self.take_while(|byte| is_name_byte(byte) || (byte == b'.' && !system));
        self.quoted_word(name.to_vec(), style)
    }

    fn string(&mut self) -> Result<Vec<u8>> {
        self.quoted(!self.mode.has(SqlMode::NO_BACKSLASH_ESCAPES))
    }

    /// Reads up to the closing quote. A doubled quote stands for itself.
    fn quoted(&mut self, escapes: bool) -> Result<Vec<u8>> {
        let (start, quote) = (self.at, self.sql[self.at]);
        let mut bytes = Vec::new();
        self.at += 1;
        loop {
            bytes.extend(self.take_while(|byte| byte != quote && !(escapes && byte == b'\\')));
            match *self.rest() {
                [b'\\', escaped, ..] => match escaped {
                    b'0' => bytes.push(0),
                    b'b' => bytes.push(8),
                    b'n' => bytes.push(b'\n'),
                    b'r' => bytes.push(b'\r'),
                    b't' => bytes.push(b'\t'),
                    b'Z' => bytes.push(26),
                    // These keep their backslash for the sake of LIKE.
                    b'%' | b'_' => bytes.extend([b'\\', escaped]),
                    other => bytes.push(other),
                },
                [] | [b'\\'] => return Err(syntax_error(self.sql, start)),
                [_, second, ..] if second == quote => bytes.push(quote),
                _ => {
                    self.at += 1;
                    return Ok(bytes);
                }
            }
            self.at += 2;
        }
    }

    /// Reads the digits of `x'…'` or `b'…'`.
    fn digits(&mut self, radix: u32) -> Result<String> {
        let start = self.at;
        self.at += 2;
        let digits = self.take_while(|byte| char::from(byte).is_digit(radix));
        if !self.rest().starts_with(b"'") || (radix == 16 && digits.len() % 2 == 1) {
            return Err(syntax_error(self.sql, start));
        }
        self.at += 1;
        Ok(String::from_utf8_lossy(digits).into_owned())
    }

    /// A name may begin with digits, as `1st` does.
    fn number_or_word(&mut self) -> Result<Token> {
        let start = self.at;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        match self.take_while(is_name_byte) {
            [b'0', b'x', digits @ ..] if all_digits(digits, 16) => {
                let padding = if digits.len() % 2 == 1 { "0" } else { "" };
                return Ok(Token::HexStringLiteral(format!("{padding}{}", text(digits))));
            }
            [b'0', b'b', digits @ ..] if all_digits(digits, 2) => {
                return Ok(Token::BitStringLiteral(text(digits)));
            }
            _ => self.at = start,
        }
        self.take_while(|byte| byte.is_ascii_digit());
        let integer_end = self.at;
        if self.rest().starts_with(b".") {
            self.at += 1;
            self.take_while(|byte| byte.is_ascii_digit());
        }
        if let [b'e' | b'E', b'0'..=b'9', ..] | [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] =
            self.rest()
        {
            self.at += 2;
            self.take_while(|byte| byte.is_ascii_digit());
        }
        if self.at == integer_end && self.rest().first().is_some_and(|&byte| is_name_byte(byte)) {
            self.at = start;
            return self.word();
        }
        Ok(Token::Number(text(&self.sql[start..self.at])))
    }
}

pub(super) fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

fn all_digits(digits: &[u8], radix: u32) -> bool {
    !digits.is_empty() && digits.iter().all(|&byte| char::from(byte).is_digit(radix))
}
