//! Ids of entries, as they are written: `1526919030474-55`.

use crate::executor::CommandError;
use crate::keyspace::Answer;
use base::codec::{DecodeError, Reader, Writer};
use std::fmt;

const INVALID_ID: CommandError =
    CommandError::of("ERR Invalid stream ID specified as stream command argument");

/// An entry's id: milliseconds, and a number among those of one millisecond.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id(pub(super) u64, pub(super) u64);

impl Id {
    pub(super) const MAX: Id = Id(u64::MAX, u64::MAX);

    pub(super) fn name(self) -> [u8; 16] {
        (u128::from(self.0) << 64 | u128::from(self.1)).to_be_bytes()
    }

    pub(super) fn of_name(name: &[u8]) -> Id {
        let bits = name.iter().fold(0u128, |all, byte| all << 8 | u128::from(*byte));
        Id((bits >> 64) as u64, bits as u64)
    }

    pub(super) fn next(self) -> Option<Id> {
        match self {
            Id(ms, u64::MAX) => Some(Id(ms.checked_add(1)?, 0)),
            Id(ms, number) => Some(Id(ms, number + 1)),
        }
    }

    pub(super) fn before(self) -> Option<Id> {
        match self {
            Id(ms, 0) => Some(Id(ms.checked_sub(1)?, u64::MAX)),
            Id(ms, number) => Some(Id(ms, number - 1)),
        }
    }

    /// `ms` or `ms-number`.
    pub(super) fn parse(arg: &[u8], number: u64) -> Result<Id, CommandError> {
        let digits = |text: &[u8]| -> Result<u64, CommandError> {
            let text = std::str::from_utf8(text).ok().filter(|text| !text.starts_with('+'));
            text.and_then(|text| text.parse().ok()).ok_or(INVALID_ID)
        };
        match arg.iter().position(|byte| *byte == b'-') {
            Some(at) => Ok(Id(digits(&arg[..at])?, digits(&arg[at + 1..])?)),
            None => Ok(Id(digits(arg)?, number)),
        }
    }

    /// The same, or `-` and `+` for the least and the greatest.
    pub(super) fn parse_any(arg: &[u8], number: u64) -> Result<Id, CommandError> {
        match arg {
            b"-" => Ok(Id(0, 0)),
            b"+" => Ok(Id::MAX),
            arg => Id::parse(arg, number),
        }
    }

    /// The start of a range; `(` leaves the id itself out.
    pub(super) fn start(arg: &[u8]) -> Result<Id, CommandError> {
        match arg {
            [b'(', arg @ ..] => {
                Id::parse(arg, 0)?.next().ok_or("ERR invalid start ID for the interval".into())
            }
            arg => Id::parse_any(arg, 0),
        }
    }

    pub(super) fn end(arg: &[u8]) -> Result<Id, CommandError> {
        match arg {
            [b'(', arg @ ..] => Id::parse(arg, u64::MAX)?
                .before()
                .ok_or("ERR invalid end ID for the interval".into()),
            arg => Id::parse_any(arg, u64::MAX),
        }
    }

    pub(super) fn to_answer(self) -> Answer {
        Answer::Bytes(self.to_string().into())
    }

    pub(super) fn write(self, out: &mut Writer) {
        out.u64(self.0);
        out.u64(self.1);
    }

    pub(super) fn read(reader: &mut Reader) -> Result<Id, DecodeError> {
        Ok(Id(reader.u64()?, reader.u64()?))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}", self.0, self.1)
    }
}
