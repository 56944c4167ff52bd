//! Why a request did not succeed. Each API maps these to its own status codes.

use std::fmt;

/// The result of a request to the coordinator.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a request did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The request is malformed. The message names the field.
    Invalid(String),
    /// The request names an address that the coordinator may not call.
    Forbidden(String),
    /// The transaction or topic does not exist.
    NotFound(String),
    /// The transaction's state rules the request out, or the transaction was rolled back.
    Conflict(String),
    /// The caller asked for the result, and the transaction has not finished yet.
    Ongoing(String),
    /// The request may or may not have taken effect. Sending it again is safe.
    Unavailable(String),
    /// The caller is not logged in, or lacks a permission.
    Denied(kit::Denied),
}

impl Error {
    /// A malformed request, with the field that is at fault.
    pub fn invalid(field: &str, problem: impl fmt::Display) -> Error {
        Error::Invalid(format!("{field}: {problem}"))
    }

    /// Malformed JSON in the field `name`, with the path to the part that is at fault.
    pub fn at_path(name: &str, error: &serde_path_to_error::Error<serde_json::Error>) -> Error {
        let field = match error.path().to_string() {
            path if path == "." || path == "?" => name.to_owned(),
            path if path.starts_with('[') => format!("{name}{path}"),
            path => format!("{name}.{path}"),
        };
        Error::invalid(&field, error.inner())
    }

    /// No transaction has this gid.
    pub fn unknown_gid(gid: &str) -> Error {
        Error::NotFound(format!(
            "there is no transaction {gid:?}; it was never prepared, or it has expired"
        ))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Invalid(message)
            | Error::Forbidden(message)
            | Error::NotFound(message)
            | Error::Conflict(message)
            | Error::Ongoing(message)
            | Error::Unavailable(message) => f.write_str(message),
            Error::Denied(denied) => denied.fmt(f),
        }
    }
}

impl std::error::Error for Error {}

impl From<kit::Denied> for Error {
    fn from(denied: kit::Denied) -> Error {
        Error::Denied(denied)
    }
}
