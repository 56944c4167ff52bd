//! The bytes of MySQL's binary log, version 4.
//!
//! `event` has the frame and the kinds of events, `query` those that carry statements, and `table`
//! those that carry rows.

pub mod checksum;
pub mod collations;
pub mod compression;
mod decimal;
pub mod event;
mod json;
pub mod json_edit;
mod json_text;
pub mod metadata;
pub mod query;
pub mod shape;
pub mod statement;
pub mod table;
mod value;

#[cfg(test)]
pub mod fuzz;

use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;

pub type Decoded<T> = Result<T, DecodeError>;

/// The integers of MySQL's protocols that `Writer` does not have.
pub trait WriteExt {
    fn little(&mut self, value: u64, bytes: usize);
    fn big(&mut self, value: u64, bytes: usize);
    /// A length-encoded integer.
    fn packed(&mut self, value: u64);
    fn packed_bytes(&mut self, bytes: &[u8]);
}

pub trait ReadExt {
    fn little(&mut self, bytes: usize) -> Decoded<u64>;
    fn big(&mut self, bytes: usize) -> Decoded<u64>;
    fn packed(&mut self) -> Decoded<u64>;
    fn packed_bytes(&mut self) -> Decoded<Bytes>;
    /// Bytes after a length that takes `prefix` bytes.
    fn prefixed(&mut self, prefix: usize) -> Decoded<Bytes>;
    /// Bytes up to a zero, or to the end.
    fn terminated(&mut self) -> Decoded<Bytes>;
}

impl WriteExt for Writer {
    fn little(&mut self, value: u64, bytes: usize) {
        self.raw(&value.to_le_bytes()[..bytes]);
    }

    fn big(&mut self, value: u64, bytes: usize) {
        self.raw(&value.to_be_bytes()[8 - bytes..]);
    }

    fn packed(&mut self, value: u64) {
        let (marker, bytes) = match value {
            0..251 => (value as u8, 0),
            251..0x1_0000 => (0xfc, 2),
            0x1_0000..0x100_0000 => (0xfd, 3),
            _ => (0xfe, 8),
        };
        self.u8(marker);
        self.little(value, bytes);
    }

    fn packed_bytes(&mut self, bytes: &[u8]) {
        self.packed(bytes.len() as u64);
        self.raw(bytes);
    }
}

impl ReadExt for Reader {
    fn little(&mut self, bytes: usize) -> Decoded<u64> {
        Ok(self.raw(bytes)?.iter().rev().fold(0, |value, byte| value << 8 | u64::from(*byte)))
    }

    fn big(&mut self, bytes: usize) -> Decoded<u64> {
        Ok(self.raw(bytes)?.iter().fold(0, |value, byte| value << 8 | u64::from(*byte)))
    }

    fn packed(&mut self) -> Decoded<u64> {
        match self.u8()? {
            0xfc => self.little(2),
            0xfd => self.little(3),
            0xfe => self.little(8),
            0xfb | 0xff => Err(DecodeError::Invalid("length-encoded integer")),
            small => Ok(small.into()),
        }
    }

    fn packed_bytes(&mut self) -> Decoded<Bytes> {
        let length = self.packed()?;
        self.raw(usize::try_from(length).unwrap_or(usize::MAX))
    }

    fn prefixed(&mut self, prefix: usize) -> Decoded<Bytes> {
        let length = self.little(prefix)?;
        self.raw(length as usize)
    }

    fn terminated(&mut self) -> Decoded<Bytes> {
        let rest = self.clone().rest();
        let bytes = self.raw(rest.iter().position(|byte| *byte == 0).unwrap_or(rest.len()))?;
        self.raw(self.left().min(1)).map(|_| bytes)
    }
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
