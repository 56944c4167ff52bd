//! The errors of locks, grouped by what the caller should do.

use std::fmt;

/// Why an operation on a lock failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// No server answered in time. Trying again may help.
    Unreachable(String),
    /// The request is invalid or not allowed, so retrying does not help.
    Refused(String),
    /// The owner has lost the lock, and must release it before acquiring it again.
    Lost,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Unreachable(why) => write!(f, "no server answered in time: {why}"),
            Error::Refused(why) => write!(f, "refused: {why}"),
            Error::Lost => f.write_str(
                "the lock was lost while it was held: release it, and acquire it again if need be",
            ),
        }
    }
}

impl std::error::Error for Error {}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Error {
        match error {
            client::Error::NotDone { .. } | client::Error::Unknown { .. } => {
                Error::Unreachable(error.to_string())
            }
            client::Error::Refused { .. } | client::Error::Denied { .. } => {
                Error::Refused(error.to_string())
            }
        }
    }
}
