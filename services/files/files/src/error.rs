//! Failures, with the codes and statuses that S3's clients expect.

use axum::http::StatusCode;
use base::codec::DecodeError;
use handle::db;
use kit::Denied;
use kit::resources::Interrupt;
use s3s::S3Error;
pub use s3s::S3ErrorCode as Code;
use std::borrow::Cow;

/// Why a request failed.
#[derive(Debug)]
pub struct Error(pub S3Error);

pub type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    pub fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Error {
        Error(S3Error::with_message(code, message))
    }

    /// An error whose code the S3 library does not list.
    pub fn custom(status: StatusCode, code: &str, message: impl Into<Cow<'static, str>>) -> Error {
        let mut error = S3Error::with_message(Code::Custom(code.into()), message);
        error.set_status_code(status);
        Error(error)
    }

    pub fn not_implemented(what: &str) -> Error {
        Error::new(Code::NotImplemented, format!("Underpin does not implement {what}."))
    }

    pub fn no_such_key() -> Error {
        Error::new(Code::NoSuchKey, "The key does not exist.")
    }

    pub fn precondition_failed() -> Error {
        Error::new(Code::PreconditionFailed, "A condition of the request does not hold.")
    }
}

/// Fails with `code` unless `condition` holds.
pub fn ensure(condition: bool, code: Code, message: &'static str) -> Result<()> {
    if condition { Ok(()) } else { Err(Error::new(code, message)) }
}

impl From<Error> for S3Error {
    fn from(error: Error) -> S3Error {
        error.0
    }
}

impl From<db::Error> for Error {
    fn from(error: db::Error) -> Error {
        let code = match error {
            db::Error::NotDone(_) | db::Error::Unknown(_) => Code::ServiceUnavailable,
            db::Error::Conflict => Code::SlowDown,
            db::Error::Refused(_) => Code::InvalidRequest,
        };
        Error::new(code, error.to_string())
    }
}

impl From<chunks::Error> for Error {
    fn from(error: chunks::Error) -> Error {
        match error {
            chunks::Error::Full => {
                Error::custom(StatusCode::INSUFFICIENT_STORAGE, "StorageFull", error.to_string())
            }
            chunks::Error::Unavailable(why) => Error::new(Code::ServiceUnavailable, why),
            chunks::Error::Refused(why) => Error::new(Code::InvalidRequest, why),
            chunks::Error::Database(error) => error.into(),
            chunks::Error::Format(error) => error.into(),
        }
    }
}

impl From<Interrupt> for Error {
    fn from(why: Interrupt) -> Error {
        let code = match why {
            Interrupt::OutOfMemory | Interrupt::Overloaded => Code::SlowDown,
            Interrupt::TimedOut | Interrupt::Disconnected => Code::RequestTimeout,
            // Clients retry most codes, but not this one.
            Interrupt::Killed => Code::InvalidRequest,
        };
        Error::new(code, format!("The node has ended the request: {why}."))
    }
}

impl From<DecodeError> for Error {
    fn from(error: DecodeError) -> Error {
        let why =
            format!("A stored row is unreadable ({error}). A newer version may have written it.");
        Error::new(Code::InternalError, why)
    }
}

impl From<Denied> for Error {
    fn from(denied: Denied) -> Error {
        let code = match denied {
            Denied::Login | Denied::NoVerifier | Denied::Permission { .. } => Code::AccessDenied,
            Denied::Unavailable => Code::ServiceUnavailable,
        };
        Error::new(code, denied.to_string())
    }
}

impl From<kit::quota::Exceeded> for Error {
    fn from(exceeded: kit::quota::Exceeded) -> Error {
        Error::new(Code::SlowDown, exceeded.to_string())
    }
}
