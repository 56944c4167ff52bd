//! Reading JSON text. Strings are left to `serde_json`. Numbers are not, because they must be
//! read either exactly or [as MySQL does](super::number).

use super::{DEPTH_MAX, Json, too_deep};
use crate::number::{digits, scan};
use crate::work::Meter;
use crate::{Error, Result};

impl Json {
    /// Parses a document that a server has printed. Its doubles are those that were printed.
    pub fn parse(text: &str) -> Result<Json> {
        Json::parse_with(nearest_double, text.as_bytes(), 3140, "", "")
    }

    /// Parses a document as SQL does, which may change the last digit of a double, and ends at a NUL.
    pub fn parse_as_sql(text: &str) -> Result<Json> {
        Json::parse_in(text.as_bytes(), 3140, "", "")
    }

    /// The same. An error has the number `code`, and names its place `before` or `after` the reason.
    pub(crate) fn parse_in(text: &[u8], code: u16, before: &str, after: &str) -> Result<Json> {
        // MySQL takes a NUL for the end of the text.
        let text = std::ffi::CStr::from_bytes_until_nul(text).map_or(text, |it| it.to_bytes());
        Json::parse_with(super::number::read, text, code, before, after)
    }

    fn parse_with(
        read_double: ReadDouble,
        text: &[u8],
        code: u16,
        before: &str,
        after: &str,
    ) -> Result<Json> {
        let mut parser = Parser { rest: text, read_double, meter: Meter::default() };
        parser.document().map_err(|failure| match failure {
            Failure::TooDeep => too_deep(),
            Failure::Interrupted(error) => *error,
            Failure::Invalid(reason) => {
                let at = text.len() - parser.rest.len();
                let place = format!("at position {at}{after}");
                Error::new(code, format!("Invalid JSON text{before}: \"{reason}\" {place}."))
            }
        })
    }
}

/// Gives `None` for a number that is too big.
type ReadDouble = fn(&[u8]) -> Option<f64>;

fn nearest_double(text: &[u8]) -> Option<f64> {
    Some(scan(text).to_f64()).filter(|double| double.is_finite())
}

enum Failure {
    TooDeep,
    Invalid(&'static str),
    Interrupted(Box<Error>),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Interrupted(error.into())
    }
}

const INVALID: Failure = Failure::Invalid("Invalid value.");

struct Parser<'a> {
    rest: &'a [u8],
    read_double: ReadDouble,
    meter: Meter,
}

impl Parser<'_> {
    fn document(&mut self) -> Result<Json, Failure> {
        if self.peek().is_none() {
            return Err(Failure::Invalid("The document is empty."));
        }
        let json = self.value(1)?;
        match self.peek() {
            None => Ok(json),
            _ => Err(Failure::Invalid("The document root must not be followed by other values.")),
        }
    }

    fn value(&mut self, depth: usize) -> Result<Json, Failure> {
        self.meter.add(size_of::<Json>())?;
        match self.peek() {
            _ if depth > DEPTH_MAX => Err(Failure::TooDeep),
            Some(b'"') => self.string().map(Json::String),
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ if self.eat("[") => self.array(depth),
            _ if self.eat("{") => self.object(depth),
            _ if self.eat("null") => Ok(Json::Null),
            _ if self.eat("true") => Ok(Json::Bool(true)),
            _ if self.eat("false") => Ok(Json::Bool(false)),
            _ => Err(INVALID),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Json, Failure> {
        let mut items = Vec::new();
        while !self.eat("]") {
            if !items.is_empty() {
                self.expect(",", "Missing a comma or ']' after an array element.")?;
            }
            items.push(self.value(depth + 1)?);
        }
        if self.meter.is_large() {
            items.shrink_to_fit();
        }
        Ok(Json::Array(items))
    }

    fn object(&mut self, depth: usize) -> Result<Json, Failure> {
        let mut members = Vec::new();
        while !self.eat("}") {
            if !members.is_empty() {
                self.expect(",", "Missing a comma or '}' after an object member.")?;
            }
            if self.peek() != Some(b'"') {
                return Err(Failure::Invalid("Missing a name for object member."));
            }
            let name = self.string()?;
            self.expect(":", "Missing a colon after a name of object member.")?;
            members.push((name, self.value(depth + 1)?));
        }
        if self.meter.is_large() {
            members.shrink_to_fit();
        }
        Ok(Json::try_object(members)?)
    }

    fn string(&mut self) -> Result<String, Failure> {
        let mut strings = serde_json::Deserializer::from_slice(self.rest).into_iter();
        let text = strings.next().and_then(Result::ok);
        self.rest = &self.rest[strings.byte_offset()..];
        self.meter.add(size_of::<String>() + strings.byte_offset())?;
        text.ok_or(Failure::Invalid("Invalid encoding in string."))
    }

    fn number(&mut self) -> Result<Json, Failure> {
        let start = self.rest;
        self.skip(b"-");
        if !self.skip(b"0") {
            self.digits()?;
        }
        if self.skip(b".") {
            self.digits()?;
        }
        if self.skip(b"eE") {
            self.skip(b"+-");
            self.digits()?;
        }
        let text = String::from_utf8_lossy(&start[..start.len() - self.rest.len()]);
        let double = || (self.read_double)(text.as_bytes());
        // MySQL takes an integer for unsigned if it needs more than 32 bits.
        let integer = match text.parse::<u64>() {
            Ok(large) if large > u32::MAX.into() => Ok(Json::UInt(large)),
            _ => text.parse().map(Json::Int),
        };
        let number = integer.ok().or_else(|| double().map(Json::Double));
        number.ok_or_else(|| {
            self.rest = start;
            Failure::Invalid("Number too big to be stored in double.")
        })
    }

    fn digits(&mut self) -> Result<(), Failure> {
        let (found, rest) = digits(self.rest);
        self.rest = rest;
        if found.is_empty() { Err(INVALID) } else { Ok(()) }
    }

    /// Takes the next byte if it is one of `bytes`.
    fn skip(&mut self, bytes: &[u8]) -> bool {
        self.rest.first().is_some_and(|byte| bytes.contains(byte))
            && self.rest.split_off_first().is_some()
    }

    fn peek(&mut self) -> Option<u8> {
        while self.skip(b" \t\r\n") {}
        self.rest.first().copied()
    }

    fn eat(&mut self, token: &str) -> bool {
        self.peek();
        self.rest.strip_prefix(token.as_bytes()).map(|rest| self.rest = rest).is_some()
    }

    fn expect(&mut self, token: &str, reason: &'static str) -> Result<(), Failure> {
        if self.eat(token) { Ok(()) } else { Err(Failure::Invalid(reason)) }
    }
}
