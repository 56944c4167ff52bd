//! `cjson`: JSON as Redis' scripts know it, with every habit that programs came to rely on.
//!
//! An empty table becomes `{}`, since nothing tells whether it was meant as a list; a list with
//! gaps is filled with `null` up to a point and refused beyond; numbers have 14 digits; `null` is
//! read as a value of its own, `cjson.null`, because a table can't hold `nil`.

use crate::item::{Arguments, BYTES, Fault, Item, Items, VALUES};
use crate::number;

/// What a script may set. Each run starts with Redis' own settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Settings {
    /// Lists with too many gaps become objects instead of failures.
    sparse_convert: bool,
    /// A list may be this many times longer than what is in it; 0 allows everything.
    sparse_ratio: i64,
    /// Lists up to this length may have any gaps.
    sparse_safe: i64,
    /// How deep tables may lie in each other.
    pub encode_depth: i64,
    decode_depth: i64,
    digits: i64,
    encode_invalid: Invalid,
    decode_invalid: bool,
    keep_buffer: bool,
}

/// What becomes of numbers that JSON can't write.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Invalid {
    Refuse,
    Write,
    Null,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            sparse_convert: false,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_depth: 1000,
            decode_depth: 1000,
            digits: 14,
            encode_invalid: Invalid::Refuse,
            decode_invalid: true,
            keep_buffer: true,
        }
    }
}

impl Settings {
    /// Whether they could make `encode` or `decode` give another result than the defaults do.
    pub fn are_changed(&self) -> bool {
        *self != Settings { keep_buffer: self.keep_buffer, ..Settings::default() }
    }
}

/// The error for a script that changes the settings for the sake of other scripts.
pub const NOT_KEPT: &str = "ERR This script only changes cjson's settings, which last for one run. \
                            Change them in each script that needs them.";

/// Whether a script neither converts JSON nor calls a command.
pub fn only_sets(source: &[u8]) -> bool {
    let mut words = source.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    !words.any(|word| matches!(word, b"encode" | b"decode" | b"call" | b"pcall"))
}

// Settings: each function takes new values where there are any, and answers the present ones.

/// `cjson.encode_sparse_array(convert, ratio, safe)`
pub fn encode_sparse_array(settings: &mut Settings, arguments: Arguments) -> Items {
    at_most(arguments, 3)?;
    flag(arguments, 1, &mut settings.sparse_convert)?;
    whole(arguments, 2, &mut settings.sparse_ratio, 0, i64::from(i32::MAX))?;
    whole(arguments, 3, &mut settings.sparse_safe, 0, i64::from(i32::MAX))?;
    Ok(vec![
        Item::Boolean(settings.sparse_convert),
        Item::Number(settings.sparse_ratio as f64),
        Item::Number(settings.sparse_safe as f64),
    ])
}

/// `cjson.encode_max_depth(depth)`
pub fn encode_max_depth(settings: &mut Settings, arguments: Arguments) -> Items {
    setting(arguments, &mut settings.encode_depth, 1, i64::from(i32::MAX))
}

/// `cjson.decode_max_depth(depth)`
pub fn decode_max_depth(settings: &mut Settings, arguments: Arguments) -> Items {
    setting(arguments, &mut settings.decode_depth, 1, i64::from(i32::MAX))
}

/// `cjson.encode_number_precision(digits)`
pub fn encode_number_precision(settings: &mut Settings, arguments: Arguments) -> Items {
    setting(arguments, &mut settings.digits, 1, 14)
}

/// `cjson.encode_keep_buffer(flag)`: changes nothing that a script could see.
pub fn encode_keep_buffer(settings: &mut Settings, arguments: Arguments) -> Items {
    at_most(arguments, 1)?;
    flag(arguments, 1, &mut settings.keep_buffer)?;
    Ok(vec![Item::Boolean(settings.keep_buffer)])
}

/// `cjson.decode_invalid_numbers(flag)`
pub fn decode_invalid_numbers(settings: &mut Settings, arguments: Arguments) -> Items {
    at_most(arguments, 1)?;
    flag(arguments, 1, &mut settings.decode_invalid)?;
    Ok(vec![Item::Boolean(settings.decode_invalid)])
}

/// `cjson.encode_invalid_numbers(flag)`, where `"null"` is a third answer.
pub fn encode_invalid_numbers(settings: &mut Settings, arguments: Arguments) -> Items {
    at_most(arguments, 1)?;
    if let Some(Item::Text(text)) = arguments.get(1)
        && **text == *b"null"
    {
        settings.encode_invalid = Invalid::Null;
    } else {
        let mut write = settings.encode_invalid == Invalid::Write;
        if arguments.get(1).is_some_and(|item| *item != Item::Nil) {
            flag(arguments, 1, &mut write)?;
            settings.encode_invalid = if write { Invalid::Write } else { Invalid::Refuse };
        }
    }
    Ok(vec![match settings.encode_invalid {
        Invalid::Refuse => Item::Boolean(false),
        Invalid::Write => Item::Boolean(true),
        Invalid::Null => Item::text("null"),
    }])
}

fn setting(arguments: Arguments, value: &mut i64, least: i64, most: i64) -> Items {
    at_most(arguments, 1)?;
    whole(arguments, 1, value, least, most)?;
    Ok(vec![Item::Number(*value as f64)])
}

fn at_most(arguments: Arguments, count: usize) -> Result<(), Fault> {
    if arguments.0.len() <= count {
        return Ok(());
    }
    Err(Fault::Argument(count as i32 + 1, "found too many arguments".into()))
}

fn whole(
    arguments: Arguments,
    place: usize,
    value: &mut i64,
    least: i64,
    most: i64,
) -> Result<(), Fault> {
    let wanted = arguments.integer_or(place, *value)?;
    if !(least..=most).contains(&wanted) {
        let text = format!("expected integer between {least} and {most}");
        return Err(Fault::Argument(place as i32, text));
    }
    *value = wanted;
    Ok(())
}

fn flag(arguments: Arguments, place: usize, value: &mut bool) -> Result<(), Fault> {
    match arguments.get(place) {
        None | Some(Item::Nil) => {}
        Some(Item::Boolean(wanted)) => *value = *wanted,
        Some(Item::Text(text)) if **text == *b"on" => *value = true,
        Some(Item::Text(text)) if **text == *b"off" => *value = false,
        Some(Item::Text(text)) => {
            let text = format!("invalid option '{}'", String::from_utf8_lossy(text));
            return Err(Fault::Argument(place as i32, text));
        }
        Some(_) => return Err(arguments.mistyped(place, "string")),
    }
    Ok(())
}

// Writing.

/// That tables lie deeper in each other than allowed.
pub fn too_deep(depth: i64) -> Fault {
    Fault::Error(format!("Cannot serialise, excessive nesting ({depth})"))
}

/// `cjson.encode(value)`
pub fn encode(settings: &mut Settings, arguments: Arguments) -> Items {
    let [item] = arguments.0 else {
        return Err(Fault::Argument(1, "expected 1 argument".into()));
    };
    let mut writer = Writer { settings, out: Vec::new() };
    writer.value(item, 0)?;
    Ok(vec![Item::text(writer.out)])
}

struct Writer<'s> {
    settings: &'s Settings,
    out: Vec<u8>,
}

impl Writer<'_> {
    fn value(&mut self, item: &Item, depth: i64) -> Result<(), Fault> {
        match item {
            Item::Nil | Item::Null => self.out.extend(b"null"),
            Item::Boolean(value) => self.out.extend(value.to_string().bytes()),
            Item::Number(number) => self.number(*number)?,
            Item::Text(text) => self.text(text)?,
            Item::Table(pairs) => {
                if depth + 1 > self.settings.encode_depth {
                    return Err(too_deep(depth + 1));
                }
                match self.length(pairs)? {
                    Some(length) => self.list(pairs, length, depth + 1)?,
                    None => self.object(pairs, depth + 1)?,
                }
            }
            Item::List(_) | Item::Other(_) => {
                return Err(unsupported(item, "type not supported"));
            }
        }
        Ok(())
    }

    fn number(&mut self, number: f64) -> Result<(), Fault> {
        if !number.is_finite() {
            match self.settings.encode_invalid {
                Invalid::Refuse => {
                    return Err(unsupported(&Item::Number(number), "must not be NaN or Inf"));
                }
                Invalid::Null => {
                    self.out.extend(b"null");
                    return Ok(());
                }
                Invalid::Write => {}
            }
        }
        self.out.extend(number::general(number, self.settings.digits as usize).bytes());
        Ok(())
    }

    fn text(&mut self, text: &[u8]) -> Result<(), Fault> {
        if self.out.len() + text.len() > BYTES {
            return Err(Fault::too_much());
        }
        self.out.push(b'"');
        for byte in text {
            let escaped = match byte {
                b'"' => b'"',
                b'\\' => b'\\',
                b'/' => b'/',
                8 => b'b',
                9 => b't',
                10 => b'n',
                12 => b'f',
                13 => b'r',
                0..32 | 127 => {
                    self.out.extend(format!("\\u{byte:04x}").bytes());
                    continue;
                }
                _ => {
                    self.out.push(*byte);
                    continue;
                }
            };
            self.out.extend([b'\\', escaped]);
        }
        self.out.push(b'"');
        Ok(())
    }

    /// How long a table is as a list, if it is one.
    fn length(&self, pairs: &[(Item, Item)]) -> Result<Option<usize>, Fault> {
        let mut longest = 0.0f64;
        for (key, _) in pairs {
            match key {
                Item::Number(number) if *number >= 1.0 && number.fract() == 0.0 => {
                    longest = longest.max(*number);
                }
                _ => return Ok(None),
            }
        }
        let Settings { sparse_ratio, sparse_safe, sparse_convert, .. } = *self.settings;
        let sparse = sparse_ratio > 0
            && longest > pairs.len() as f64 * sparse_ratio as f64
            && longest > sparse_safe as f64;
        if sparse && !sparse_convert {
            return Err(Fault::Error("Cannot serialise table: excessively sparse array".into()));
        }
        // Without a limit on gaps one entry could ask for any length.
        if longest > 2.0 * VALUES as f64 {
            return Err(Fault::too_much());
        }
        Ok((!sparse && longest > 0.0).then_some(longest as usize))
    }

    fn list(&mut self, pairs: &[(Item, Item)], length: usize, depth: i64) -> Result<(), Fault> {
        let mut places = vec![&Item::Nil; length];
        for (key, value) in pairs {
            if let Item::Number(number) = key {
                places[*number as usize - 1] = value;
            }
        }
        self.out.push(b'[');
        for (place, value) in places.into_iter().enumerate() {
            if place > 0 {
                self.out.push(b',');
            }
            self.value(value, depth)?;
        }
        self.out.push(b']');
        Ok(())
    }

    fn object(&mut self, pairs: &[(Item, Item)], depth: i64) -> Result<(), Fault> {
        self.out.push(b'{');
        for (place, (key, value)) in pairs.iter().enumerate() {
            if place > 0 {
                self.out.push(b',');
            }
            match key {
                Item::Number(number) => {
                    self.out.push(b'"');
                    self.number(*number)?;
                    self.out.push(b'"');
                }
                Item::Text(text) => self.text(text)?,
                _ => return Err(unsupported(key, "table key must be a number or string")),
            }
            self.out.push(b':');
            self.value(value, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }
}

fn unsupported(item: &Item, why: &str) -> Fault {
    Fault::Error(format!("Cannot serialise {}: {why}", item.type_name()))
}

// Reading.

/// `cjson.decode(text)`
pub fn decode(settings: &mut Settings, arguments: Arguments) -> Items {
    if arguments.0.len() != 1 {
        return Err(Fault::Argument(1, "expected 1 argument".into()));
    }
    let text = arguments.bytes(1)?;
    if text.len() >= 2 && (text[0] == 0 || text[1] == 0) {
        return Err(Fault::Error("JSON parser does not support UTF-16 or UTF-32".into()));
    }
    let mut reader = Reader { settings, text: &text, at: 0, room: VALUES };
    let (token, start) = reader.token();
    let item = reader.value(token, start, 0)?;
    match reader.token() {
        (Token::End, _) => Ok(vec![item]),
        (token, start) => Err(reader.unexpected("the end", &token, start)),
    }
}

/// A piece of the text; one that is wrong says how.
enum Token {
    ObjectBegin,
    ObjectEnd,
    ListBegin,
    ListEnd,
    Colon,
    Comma,
    End,
    Text(Vec<u8>),
    Number(f64),
    Boolean(bool),
    Null,
    Wrong(&'static str),
}

struct Reader<'t> {
    settings: &'t Settings,
    text: &'t [u8],
    at: usize,
    /// How many more values may come.
    room: usize,
}

impl Reader<'_> {
    /// The byte here; the text ends like C's, with a zero.
    fn peek(&self, ahead: usize) -> u8 {
        self.text.get(self.at + ahead).copied().unwrap_or(0)
    }

    /// The next token, and where it starts.
    fn token(&mut self) -> (Token, usize) {
        while matches!(self.peek(0), b' ' | b'\t' | b'\n' | b'\r') {
            self.at += 1;
        }
        let start = self.at;
        let single = match self.peek(0) {
            b'{' => Token::ObjectBegin,
            b'}' => Token::ObjectEnd,
            b'[' => Token::ListBegin,
            b']' => Token::ListEnd,
            b':' => Token::Colon,
            b',' => Token::Comma,
            0 => return (Token::End, start),
            b'"' => return self.string(),
            b'-' | b'0'..=b'9' => {
                if !self.settings.decode_invalid && self.is_invalid_number() {
                    return (Token::Wrong("invalid number"), start);
                }
                return (self.number(), start);
            }
            _ => return (self.word(), start),
        };
        self.at += 1;
        (single, start)
    }

    fn word(&mut self) -> Token {
        let rest = &self.text[self.at..];
        for (word, token) in [
            (&b"true"[..], Token::Boolean(true)),
            (b"false", Token::Boolean(false)),
            (b"null", Token::Null),
        ] {
            if rest.starts_with(word) {
                self.at += word.len();
                return token;
            }
        }
        if self.settings.decode_invalid && self.is_invalid_number() {
            return self.number();
        }
        Token::Wrong("invalid token")
    }

    fn number(&mut self) -> Token {
        match number::prefix(&self.text[self.at..]) {
            Some((number, length)) => {
                self.at += length;
                Token::Number(number)
            }
            None => Token::Wrong("invalid number"),
        }
    }

    /// Whether this looks like a number that C knows and JSON does not.
    fn is_invalid_number(&self) -> bool {
        if self.peek(0) == b'+' {
            return true;
        }
        let sign = usize::from(self.peek(0) == b'-');
        match self.peek(sign) {
            b'0' => matches!(self.peek(sign + 1), b'x' | b'X' | b'0'..=b'9'),
            ..=b'9' => false,
            _ => {
                let word = self.text.get(self.at + sign..self.at + sign + 3).unwrap_or_default();
                word.eq_ignore_ascii_case(b"inf") || word.eq_ignore_ascii_case(b"nan")
            }
        }
    }

    fn string(&mut self) -> (Token, usize) {
        let start = self.at;
        let mut text = Vec::new();
        self.at += 1;
        loop {
            let byte = self.peek(0);
            match byte {
                b'"' => break,
                0 => return (Token::Wrong("unexpected end of string"), self.at),
                b'\\' => {
                    let plain = match self.peek(1) {
                        b'"' | b'\\' | b'/' => self.peek(1),
                        b'b' => 8,
                        b't' => 9,
                        b'n' => 10,
                        b'f' => 12,
                        b'r' => 13,
                        b'u' => match self.unicode() {
                            Some((letter, length)) => {
                                text.extend(letter.encode_utf8(&mut [0; 4]).bytes());
                                self.at += length;
                                continue;
                            }
                            None => return (Token::Wrong("invalid unicode escape code"), self.at),
                        },
                        _ => return (Token::Wrong("invalid escape code"), self.at),
                    };
                    text.push(plain);
                    self.at += 2;
                }
                _ => {
                    text.push(byte);
                    self.at += 1;
                }
            }
        }
        self.at += 1;
        (Token::Text(text), start)
    }

    /// The letter that an escape stands for, which may take two of them, and its length.
    fn unicode(&self) -> Option<(char, usize)> {
        let first = self.hexadecimal(2)?;
        if first & 0xf800 != 0xd800 {
            return Some((char::from_u32(first)?, 6));
        }
        if first & 0x400 != 0 || self.peek(6) != b'\\' || self.peek(7) != b'u' {
            return None;
        }
        let second = self.hexadecimal(8)?;
        if second & 0xfc00 != 0xdc00 {
            return None;
        }
        let letter = 0x10000 + ((first & 0x3ff) << 10) + (second & 0x3ff);
        Some((char::from_u32(letter)?, 12))
    }

    fn hexadecimal(&self, ahead: usize) -> Option<u32> {
        (ahead..ahead + 4)
            .try_fold(0, |sum, place| Some(sum * 16 + char::from(self.peek(place)).to_digit(16)?))
    }

    fn value(&mut self, token: Token, start: usize, depth: i64) -> Result<Item<'static>, Fault> {
        self.room = self.room.checked_sub(1).ok_or_else(Fault::too_much)?;
        Ok(match token {
            Token::Text(text) => Item::text(text),
            Token::Number(number) => Item::Number(number),
            Token::Boolean(value) => Item::Boolean(value),
            Token::Null => Item::Null,
            Token::ObjectBegin => self.object(depth + 1)?,
            Token::ListBegin => self.list(depth + 1)?,
            token => return Err(self.unexpected("value", &token, start)),
        })
    }

    fn descend(&self, depth: i64) -> Result<(), Fault> {
        // Beyond that our own stack would be at stake, whatever the script set.
        if depth <= self.settings.decode_depth.min(1000) {
            return Ok(());
        }
        let at = self.at;
        let text = format!("Found too many nested data structures ({depth}) at character {at}");
        Err(Fault::Error(text))
    }

    fn object(&mut self, depth: i64) -> Result<Item<'static>, Fault> {
        self.descend(depth)?;
        let mut pairs = Vec::new();
        let (mut token, mut start) = self.token();
        if matches!(token, Token::ObjectEnd) {
            return Ok(Item::Table(pairs));
        }
        loop {
            let Token::Text(key) = token else {
                return Err(self.unexpected("object key string", &token, start));
            };
            (token, start) = self.token();
            if !matches!(token, Token::Colon) {
                return Err(self.unexpected("colon", &token, start));
            }
            (token, start) = self.token();
            pairs.push((Item::text(key), self.value(token, start, depth)?));
            (token, start) = self.token();
            match token {
                Token::ObjectEnd => return Ok(Item::Table(pairs)),
                Token::Comma => (token, start) = self.token(),
                _ => return Err(self.unexpected("comma or object end", &token, start)),
            }
        }
    }

    fn list(&mut self, depth: i64) -> Result<Item<'static>, Fault> {
        self.descend(depth)?;
        let mut items = Vec::new();
        let (mut token, mut start) = self.token();
        if matches!(token, Token::ListEnd) {
            return Ok(Item::List(items));
        }
        loop {
            items.push(self.value(token, start, depth)?);
            (token, start) = self.token();
            match token {
                Token::ListEnd => return Ok(Item::List(items)),
                Token::Comma => (token, start) = self.token(),
                _ => return Err(self.unexpected("comma or array end", &token, start)),
            }
        }
    }

    fn unexpected(&self, wanted: &str, seen: &Token, start: usize) -> Fault {
        let seen = match seen {
            Token::ObjectBegin => "T_OBJ_BEGIN",
            Token::ObjectEnd => "T_OBJ_END",
            Token::ListBegin => "T_ARR_BEGIN",
            Token::ListEnd => "T_ARR_END",
            Token::Colon => "T_COLON",
            Token::Comma => "T_COMMA",
            Token::End => "T_END",
            Token::Text(_) => "T_STRING",
            Token::Number(_) => "T_NUMBER",
            Token::Boolean(_) => "T_BOOLEAN",
            Token::Null => "T_NULL",
            Token::Wrong(why) => why,
        };
        Fault::Error(format!("Expected {wanted} but found {seen} at character {}", start + 1))
    }
}
