//! Builds the results of functions within `max_allowed_packet` and the node's memory budget.

use super::call::Call;
use crate::work::{Meter, spend};
use crate::{Error, Result, Value};
use bytes::Bytes;
use resources::compute;
use std::fmt;

const TOO_LONG: u16 = 1301;
/// A JSON document may have so much text however low `max_allowed_packet` is, since it may be a
/// part of one that is stored.
pub(super) const DOCUMENT_TEXT_BYTES: usize = 64 << 20;

/// A result whose length is not known in advance.
pub(super) struct Output {
    bytes: Vec<u8>,
    bytes_max: usize,
    meter: Meter,
    /// Why formatting has failed.
    failure: Option<Error>,
}

impl Output {
    pub fn push(&mut self, part: &[u8]) -> Result<()> {
        let length = self.bytes.len() + part.len();
        if length > self.bytes_max {
            return Err(Error::new(TOO_LONG, ""));
        }
        spend(5 + part.len())?;
        self.meter.hold(length).map(|()| self.bytes.extend_from_slice(part))
    }
}

impl fmt::Write for Output {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.failure = self.push(text.as_bytes()).err();
        if self.failure.is_some() { Err(fmt::Error) } else { Ok(()) }
    }
}

impl Call<'_> {
    /// A result of `length` bytes, which is built only if it is within `max_allowed_packet`.
    pub fn bounded(
        &self,
        length: usize,
        build: impl FnOnce(&mut Vec<u8>) -> Result<()>,
    ) -> Result<Value> {
        if length > self.cx.max_allowed_packet {
            return self.too_long();
        }
        let (_meter, mut bytes) = (Meter::holding(length)?, Vec::with_capacity(length));
        compute::run(length, || build(&mut bytes))??;
        self.string(bytes)
    }

    /// A result that is given up as soon as it exceeds `max_allowed_packet`.
    pub fn growing(&self, build: impl FnOnce(&mut Output) -> Result<()>) -> Result<Value> {
        let (bytes_max, meter) = (self.cx.max_allowed_packet, Meter::default());
        let mut out = Output { bytes: Vec::new(), bytes_max, meter, failure: None };
        match build(&mut out) {
            Ok(()) => self.string(out.bytes),
            Err(error) if error.code == TOO_LONG => self.too_long(),
            Err(error) => Err(error),
        }
    }

    /// The same for formatted text.
    pub fn formatted(&self, text: fmt::Arguments) -> Result<Value> {
        self.growing(|out| {
            let _ = fmt::write(out, text);
            out.failure.take().map_or(Ok(()), Err)
        })
    }

    /// NULL with the warning that the result exceeds `max_allowed_packet`.
    pub fn too_long(&self) -> Result<Value> {
        let (name, limit) = (self.site.name, self.cx.max_allowed_packet);
        // MySQL never returns NULL for these.
        if ["hex", "json_quote", "make_set", "regexp_replace"].contains(&name) {
            return Err(Error::capacity(limit, "the result of a function (max_allowed_packet)"));
        }
        let message =
            format!("Result of {name}() was larger than max_allowed_packet ({limit}) - truncated");
        self.null_with(Error::new(TOO_LONG, message))
    }

    /// Prepares a result that may be large to outlive the call.
    pub fn kept(&self, mut result: Value) -> Result<Value> {
        match &mut result {
            Value::Text(bytes) | Value::Binary(bytes) => {
                let mut strings = self.arguments.iter().filter_map(Value::as_bytes);
                match strings.find(|whole| whole.as_ptr_range().contains(&bytes.as_ptr())) {
                    Some(whole) if bytes.len() >= whole.len() / 2 => return Ok(result),
                    // A short part must not keep all of a long string in memory.
                    Some(_) => *bytes = Bytes::copy_from_slice(bytes),
                    None => {}
                }
            }
            Value::Json(json) if self.meter.is_large() => {
                if json.text_bytes() > self.cx.max_allowed_packet.max(DOCUMENT_TEXT_BYTES) {
                    return self.too_long();
                }
            }
            // Every document that a call makes is on its meter.
            _ => return Ok(result),
        }
        self.cx.charged(result)
    }
}
