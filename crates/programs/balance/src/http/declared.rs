//! What an answer's head declares of its body.
//!
//! A transfer coding belongs to one connection, and we ask servers for none (RFC 9110, 10.1.4). An
//! answer in `gzip, chunked` is therefore refused: without that header its body would be nonsense, and
//! clients of HTTP/1.0 or HTTP/2 can't be sent the header. `Content-Encoding` passes untouched.

use hyper::HeaderMap;
use hyper::header::{CONTENT_LENGTH, TE, TRANSFER_ENCODING};

/// The transfer codings that leave a body as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coding {
    Chunked,
    /// The body ends with the connection.
    Identity,
}

/// The headers so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Declared {
    length: Option<u64>,
    pub coding: Option<Coding>,
}

impl Declared {
    /// Takes in a `Transfer-Encoding`.
    pub fn add_coding(&mut self, value: &[u8]) -> Result<(), &'static str> {
        self.coding = Some(match self.coding {
            None if value.eq_ignore_ascii_case(b"chunked") => Coding::Chunked,
            None if value.eq_ignore_ascii_case(b"identity") => Coding::Identity,
            _ => return Err("its answer has a transfer coding other than chunked"),
        });
        Ok(())
    }

    /// Takes in a `Content-Length`, which may say the same several times (RFC 9110, 8.6).
    pub fn add_length(&mut self, value: &[u8]) -> Result<(), &'static str> {
        for digits in value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii) {
            let length = number(digits, 10).filter(|length| i64::try_from(*length).is_ok());
            let length = length.ok_or("its response has a Content-Length that is not a number")?;
            if self.length.replace(length).is_some_and(|before| before != length) {
                return Err("its answer has two lengths");
            }
        }
        Ok(())
    }

    /// The length, unless a coding overrides it (RFC 9112, 6.3).
    pub fn length(&self) -> Option<u64> {
        self.length.filter(|_| self.coding.is_none())
    }
}

/// Leaves an answer that hyper read with its true length or none, or says why it can't be passed on.
pub fn settle(headers: &mut HeaderMap) -> Result<(), &'static str> {
    let mut declared = Declared::default();
    for value in headers.get_all(TRANSFER_ENCODING) {
        declared.add_coding(value.as_bytes())?;
    }
    for value in headers.get_all(CONTENT_LENGTH) {
        declared.add_length(value.as_bytes())?;
    }
    match declared.length() {
        Some(length) => headers.insert(CONTENT_LENGTH, length.into()),
        None => headers.remove(CONTENT_LENGTH),
    };
    // Only requests have a use for it.
    headers.remove(TE);
    Ok(())
}

/// The length that a request declares, which is left in one header. HTTP/2 frames a body without
/// that header, so a false one must not reach an HTTP/1 server.
pub fn request_length(
    headers: &mut HeaderMap,
    has_body: bool,
) -> Result<Option<u64>, &'static str> {
    const WRONG: &str = "the Content-Length does not match the body\n";
    let mut declared = Declared::default();
    for value in headers.get_all(CONTENT_LENGTH) {
        declared.add_length(value.as_bytes()).map_err(|_| WRONG)?;
    }
    match declared.length {
        Some(1..) if !has_body => return Err(WRONG),
        Some(length) => drop(headers.insert(CONTENT_LENGTH, length.into())),
        None => {}
    }
    Ok(declared.length)
}

/// Digits and nothing else: no sign, no space.
pub fn number(digits: &[u8], radix: u32) -> Option<u64> {
    let next = |sum: u64, digit: &u8| {
        sum.checked_mul(radix.into())?.checked_add(char::from(*digit).to_digit(radix)?.into())
    };
    digits.iter().try_fold(0, next).filter(|_| !digits.is_empty())
}
