//! Why a call failed, and what the client may conclude from that.
//!
//! gRPC libraries and proxies retry `UNAVAILABLE` on their own, so a call gets that code only if
//! sending it again is safe: it did not happen, or it is idempotent. A write that may have happened
//! and has no request id gets `UNKNOWN`, which nothing retries by default.

use crate::proto::Method;
use kit::Denied;
use resp_client::{ErrorCode, Value};
use tonic::Code;

/// The result of a call.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed call. Thrift uses gRPC's codes too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub code: Code,
    pub outcome: Outcome,
    pub message: String,
}

/// Whether a failed call took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    NotDone = 1,
    Unknown = 2,
    Done = 3,
}

impl Outcome {
    /// The value of the trailer `underpin-outcome`.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::NotDone => "not-done",
            Outcome::Unknown => "unknown",
            Outcome::Done => "done",
        }
    }
}

impl Error {
    /// A failure that changed nothing.
    pub fn not_done(code: Code, message: impl Into<String>) -> Error {
        Error { code, outcome: Outcome::NotDone, message: message.into() }
    }

    /// A failure after which the call may have taken effect.
    pub fn unknown(code: Code, message: impl Into<String>) -> Error {
        Error { code, outcome: Outcome::Unknown, message: message.into() }
    }

    /// A request that can never succeed.
    pub fn invalid(message: impl Into<String>) -> Error {
        Error::not_done(Code::InvalidArgument, message)
    }

    /// A temporary failure that changed nothing.
    pub fn unavailable(message: impl Into<String>) -> Error {
        Error::not_done(Code::Unavailable, message)
    }

    /// A write was sent, and nobody can tell what became of it.
    pub fn outcome_unknown() -> Error {
        let message = "the write may or may not have taken effect; read the data before you write \
                       again";
        Error::unknown(Code::Unknown, message)
    }

    /// The call's deadline passed while it ran.
    pub fn deadline_exceeded(method: &Method) -> Error {
        let outcome = if method.read_only { Outcome::NotDone } else { Outcome::Unknown };
        let message = "the deadline passed before the call finished".into();
        Error { code: Code::DeadlineExceeded, outcome, message }
    }

    /// The gateway's reply did not have the documented shape.
    pub fn unexpected_reply() -> Error {
        Error::unknown(Code::Internal, "the node's reply has an unexpected form; this is a bug")
    }

    /// Translates an error reply of the Redis gateway.
    pub fn from_reply(text: &str) -> Error {
        let (word, message) = resp_client::error::split(text);
        let code = match ErrorCode::of(word) {
            ErrorCode::TryAgain | ErrorCode::ClusterDown | ErrorCode::Loading | ErrorCode::Busy => {
                Code::Unavailable
            }
            ErrorCode::NoAuth | ErrorCode::WrongPass => Code::Unauthenticated,
            ErrorCode::NoPerm => Code::PermissionDenied,
            ErrorCode::Oom => Code::ResourceExhausted,
            ErrorCode::WrongType => Code::FailedPrecondition,
            ErrorCode::NoNamespace => Code::NotFound,
            ErrorCode::Unknown => return Error::outcome_unknown(),
            _ => Code::InvalidArgument,
        };
        Error::not_done(code, message)
    }

    /// Adjusts the code for a call that changes nothing.
    pub fn of_read(self) -> Error {
        match self.code {
            Code::Unknown => Error::unavailable("the node got no answer in time; try again"),
            _ => self,
        }
    }

    /// Adjusts the code for a call that is safe to repeat, whatever became of this attempt.
    pub fn repeatable(self) -> Error {
        match self.code {
            Code::Unknown => Error::unknown(
                Code::Unavailable,
                "the call may or may not have taken effect; it is safe to send it again unchanged",
            ),
            _ => self,
        }
    }
}

impl From<Denied> for Error {
    fn from(denied: Denied) -> Error {
        let code = match denied {
            Denied::Login | Denied::NoVerifier => Code::Unauthenticated,
            Denied::Permission { .. } => Code::PermissionDenied,
            Denied::Unavailable => Code::Unavailable,
        };
        Error::not_done(code, denied.to_string())
    }
}

impl From<kit::quota::Exceeded> for Error {
    fn from(exceeded: kit::quota::Exceeded) -> Error {
        Error::not_done(Code::ResourceExhausted, exceeded.to_string())
    }
}

/// Turns an error reply into an error.
pub fn check(reply: Value) -> Result<Value> {
    match reply {
        Value::Error(text) => Err(Error::from_reply(&text)),
        reply => Ok(reply),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_may_have_happened_is_not_retried_unless_it_is_idempotent() {
        let unknown = Error::from_reply("UNKNOWN whether this was done can't be told");
        assert_eq!((unknown.code, unknown.outcome), (Code::Unknown, Outcome::Unknown));
        let repeatable = unknown.repeatable();
        assert_eq!((repeatable.code, repeatable.outcome), (Code::Unavailable, Outcome::Unknown));
        let not_done = Error::from_reply("CLUSTERDOWN no leader");
        assert_eq!((not_done.code, not_done.outcome), (Code::Unavailable, Outcome::NotDone));
    }
}
