//! The errors of a call, and what a caller may conclude from each.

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

/// Why a call failed. A variant exists where a caller would act differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// It did not happen; sending it again is safe.
    NotDone {
        /// What was tried, one entry per endpoint that failed.
        tried: Vec<Attempt>,
        /// Whether the call timed out. Otherwise every endpoint failed, and the client gave up
        /// early.
        timeout: bool,
    },
    /// It may have happened. Check its effect, or retry it within a session, under the same number.
    Unknown {
        /// The endpoint it was sent to.
        sent_to: String,
        /// Why its outcome is not known.
        reason: String,
        /// The last failure of each endpoint.
        tried: Vec<Attempt>,
    },
    /// It cannot succeed as asked; nothing was changed.
    Refused {
        /// The first word of the server's text: `ERR`, `WRONGTYPE`, …
        code: String,
        /// The rest of the text.
        message: String,
    },
    /// The login is missing or wrong, or the user lacks a permission.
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
    /// Creates a refusal from an error reply, whose first word is the code.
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
    /// Pairs each endpoint with its failure, and leaves out those without one.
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
        /// The endpoint that it was sent to.
        sent_to: String,
        /// Why the outcome is unknown.
        reason: String,
    },
    /// Retrying would not help.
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
    /// It may have happened.
    Unknown,
    /// The login or a permission is missing.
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
