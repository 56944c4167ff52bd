//! Cuts an IDL file into tokens.

/// A position in a file. Comments and white space are skipped.
pub struct Lexer<'a> {
    text: &'a str,
    /// It begins with the next token.
    rest: &'a str,
}

impl<'a> Lexer<'a> {
    pub fn new(text: &'a str) -> Lexer<'a> {
        Lexer { text, rest: skip_space(text) }
    }

    /// The next token: a name, a number, a string with its quotes, or one other character. It is
    /// empty at the end of the file.
    pub fn peek(&self) -> &'a str {
        let mut chars = self.rest.char_indices();
        let Some((_, first)) = chars.next() else { return "" };
        let (is_number, mut previous) = (matches!(first, '0'..='9' | '+' | '-' | '.'), first);
        let end = match first {
            '"' | '\'' => {
                let mut is_escaped = false;
                let closing = chars.find(|(_, next)| {
                    let closes = *next == first && !is_escaped;
                    is_escaped = *next == '\\' && !is_escaped;
                    closes
                });
                Some(closing.map_or(1, |(at, _)| at + 1))
            }
            _ if is_number || first == '_' || first.is_ascii_alphabetic() => {
                let other = chars.find(|(_, next)| {
                    let is_sign = matches!((previous, next), ('e' | 'E', '+' | '-')) && is_number;
                    previous = *next;
                    !(next.is_ascii_alphanumeric() || matches!(next, '_' | '.') || is_sign)
                });
                other.map(|(at, _)| at)
            }
            _ => Some(first.len_utf8()),
        };
        &self.rest[..end.unwrap_or(self.rest.len())]
    }

    pub fn take(&mut self) -> &'a str {
        let token = self.peek();
        self.rest = skip_space(&self.rest[token.len()..]);
        token
    }

    /// Takes the next token if it is this one.
    pub fn accept(&mut self, token: &str) -> bool {
        self.peek() == token && !self.take().is_empty()
    }

    pub fn expect(&mut self, token: &str) -> Result<(), String> {
        if self.accept(token) { Ok(()) } else { Err(self.unexpected(&format!("`{token}`"))) }
    }

    pub fn name(&mut self) -> Result<&'a str, String> {
        match self.peek().starts_with(|first: char| first == '_' || first.is_ascii_alphabetic()) {
            true => Ok(self.take()),
            false => Err(self.unexpected("a name")),
        }
    }

    /// Takes the next token if it is a decimal or a hexadecimal integer.
    pub fn integer(&mut self) -> Option<i64> {
        let token = self.peek();
        let number = match token.split_once("0x") {
            Some((sign @ ("" | "+" | "-"), digits)) => {
                i64::from_str_radix(&format!("{sign}{digits}"), 16)
            }
            _ => token.parse(),
        };
        number.ok().inspect(|_| _ = self.take())
    }

    /// Takes the next token if it is a string, and returns its text.
    pub fn string(&mut self) -> Option<String> {
        let quoted = self.peek().strip_prefix(['"', '\''])?.strip_suffix(['"', '\''])?;
        let (mut chars, mut text) = (quoted.chars(), String::new());
        while let Some(next) = chars.next() {
            text.push(match (next, (next == '\\').then(|| chars.next()).flatten()) {
                (_, Some('n')) => '\n',
                (_, Some('r')) => '\r',
                (_, Some('t')) => '\t',
                (_, Some(other)) | (other, None) => other,
            });
        }
        self.take();
        Some(text)
    }

    /// An error at the next token.
    pub fn unexpected(&self, expected: &str) -> String {
        let got = match self.peek() {
            "" => "the end of the file".to_owned(),
            token => format!("`{}`", token.chars().take(40).collect::<String>().escape_debug()),
        };
        self.located(&format!("got {got}, expected {expected}"))
    }

    pub fn located(&self, what: &str) -> String {
        let before = &self.text[..self.text.len() - self.rest.len()];
        let column = before.chars().rev().take_while(|it| *it != '\n').count() + 1;
        format!("line {}, column {column}: {what}", before.matches('\n').count() + 1)
    }
}

/// A comment that never ends is not skipped, so that it becomes an unexpected token.
fn skip_space(mut text: &str) -> &str {
    loop {
        text = text.trim_start();
        if text.starts_with('#') || text.starts_with("//") {
            text = text.split_once('\n').map_or("", |(_, rest)| rest);
        } else if let Some((_, rest)) = text.strip_prefix("/*").and_then(|it| it.split_once("*/")) {
            text = rest;
        } else {
            return text;
        }
    }
}
