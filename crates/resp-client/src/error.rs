//! What a caller may conclude when there is no answer.

use std::fmt;
use wire::resp::Value;

pub use wire::resp::{ErrorCode, ErrorReason, split_error as split};

/// One endpoint and how the last attempt there failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The endpoint, as it was given.
    pub endpoint: String,
    /// What went wrong there.
    pub reason: String,
}

/// Why there is no answer. A variant exists where a caller would act differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// It did not happen; sending it again is safe.
    NotDone {
        /// What was tried, one entry per endpoint that failed.
        tried: Vec<Attempt>,
        /// The time given to the call is over (otherwise every endpoint failed and the call was
        /// not to be retried).
        timeout: bool,
    },
    /// It may have happened. Look, or send it again within a session, under the same number.
    Unknown {
        /// The endpoint it was sent to.
        sent_to: String,
        /// Why its outcome is not known.
        reason: String,
        /// What was tried besides.
        tried: Vec<Attempt>,
    },
    /// It cannot succeed as asked; nothing was changed.
    Refused {
        /// The first word of the server's text: `ERR`, `WRONGTYPE`, …
        code: String,
        /// The rest of the text.
        message: String,
    },
    /// The server wants another password, or any.
    Denied {
        /// The endpoint that said so.
        endpoint: String,
        /// The server's text.
        message: String,
    },
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::NotDone { tried, timeout } => {
                f.write_str(if *timeout { "not done in time" } else { "not done" })?;
                write_tried(f, tried)
            }
            Error::Unknown { sent_to, reason, .. } => {
                write!(f, "outcome unknown: sent to {sent_to}, {reason}")
            }
            Error::Refused { code, message } => write!(f, "refused: {code} {message}"),
            Error::Denied { endpoint, message } => write!(f, "denied by {endpoint}: {message}"),
        }
    }
}

fn write_tried(f: &mut fmt::Formatter<'_>, tried: &[Attempt]) -> fmt::Result {
    for (n, attempt) in tried.iter().enumerate() {
        let before = if n == 0 { ": " } else { ", " };
        write!(f, "{before}{} {}", attempt.endpoint, attempt.reason)?;
    }
    Ok(())
}

impl std::error::Error for Error {}

impl Error {
    /// A refusal in these words, the first of which is its code.
    pub fn refused(text: &str) -> Error {
        let (code, message) = split(text);
        Error::Refused { code: code.to_owned(), message: message.to_owned() }
    }

    /// The code of the server's error reply, if the request was refused or denied.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Refused { code, .. } => Some(ErrorCode::of(code)),
            Error::Denied { message, .. } => Some(ErrorCode::of(message)),
            Error::NotDone { .. } | Error::Unknown { .. } => None,
        }
    }

    /// Why the request was refused, if that is one of the reasons that callers act on.
    pub fn reason(&self) -> Option<ErrorReason> {
        let Error::Refused { code, message } = self else { return None };
        ErrorReason::of_message(ErrorCode::of(code), message)
    }

    pub(crate) fn unexpected(answer: &Value, to: &str) -> Error {
        Error::refused(&format!("ERR the server answered {answer:?} to {to}"))
    }
}

impl Attempt {
    /// One for each endpoint that has a failure in its place.
    pub fn all(endpoints: &[String], failures: &[Option<String>]) -> Vec<Attempt> {
        let pairs = endpoints.iter().cloned().zip(failures.iter().cloned());
        pairs.filter_map(|(endpoint, reason)| Some(Attempt { endpoint, reason: reason? })).collect()
    }
}

/// How one attempt failed.
#[derive(Debug)]
pub enum Failure {
    /// The endpoint could not be reached, so it did nothing.
    Unreachable,
    /// It was reached and did nothing.
    NotDone,
    /// It may have done something.
    Open {
        /// Where it went.
        sent_to: String,
        /// Why nobody knows.
        reason: String,
    },
    /// No further attempt would do better.
    Final(Error),
}

impl Failure {
    /// What an endpoint's error reply means.
    pub fn of(endpoint: &str, text: &str) -> Failure {
        let endpoint = endpoint.to_owned();
        match verdict(text) {
            Verdict::NotDone => Failure::NotDone,
            Verdict::Unknown => Failure::Open { sent_to: endpoint, reason: text.to_owned() },
            Verdict::Denied => Failure::Final(Error::Denied { endpoint, message: text.to_owned() }),
            Verdict::Refused => Failure::Final(Error::refused(text)),
        }
    }
}

/// What an error reply says about its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It did not happen.
    NotDone,
    /// It may have.
    Unknown,
    /// This user may not.
    Denied,
    /// It cannot succeed as asked.
    Refused,
}

/// What an error reply says about its request. The first word alone will do.
pub fn verdict(reply: &str) -> Verdict {
    match ErrorCode::of(reply) {
        ErrorCode::TryAgain | ErrorCode::ClusterDown | ErrorCode::Loading | ErrorCode::Busy => {
            Verdict::NotDone
        }
        ErrorCode::Unknown => Verdict::Unknown,
        ErrorCode::NoAuth | ErrorCode::WrongPass | ErrorCode::NoPerm => Verdict::Denied,
        _ => Verdict::Refused,
    }
}
