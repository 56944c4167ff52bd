//! Errors are RocketMQ's statuses. The first three digits of a code are an HTTP status.

use crate::proto::{Code, Status};
use handle::db::{self, log::Rejection};
use kit::Denied;
use topics::Error;

pub type Result<T> = std::result::Result<T, Status>;

impl Code {
    pub fn because(self, message: impl Into<String>) -> Status {
        Status { code: self.into(), message: message.into() }
    }
}

impl Status {
    pub fn of<T>(result: &Result<T>) -> Option<Status> {
        result.as_ref().err().cloned().or_else(Status::ok)
    }

    pub fn ok() -> Option<Status> {
        Some(Code::Ok.because("OK"))
    }

    /// The status of a request with several entries.
    pub fn overall<'a>(mut entries: impl Iterator<Item = &'a Option<Status>>) -> Option<Status> {
        let Some(first) = entries.next() else { return Status::ok() };
        let code = |status: &Option<Status>| status.as_ref().map(|status| status.code);
        match entries.all(|other| code(other) == code(first)) {
            true => first.clone(),
            false => Some(Code::MultipleResults.because("the entries have different results")),
        }
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Status {
        match &error {
            Error::NoSuchTopic(_) => {
                return Code::TopicNotFound.because(format!("{error}; see underpin topic create"));
            }
            Error::Rejected(Rejection::NoSuchLog) => Code::TopicNotFound,
            Error::QuotaExceeded { .. } | Error::Denied(_) => Code::Forbidden,
            Error::FilterInUse(_) => Code::IllegalFilterExpression,
            Error::InvalidName(_) => Code::IllegalConsumerGroup,
            Error::TooLarge(..) | Error::Rejected(Rejection::TooLarge) => Code::MessageBodyTooLarge,
            Error::Failed(db::Error::NotDone(_) | db::Error::Conflict) => Code::HaNotAvailable,
            Error::Failed(db::Error::Unknown(_)) => Code::MasterPersistenceTimeout,
            Error::Failed(db::Error::Refused(_)) | Error::Unreadable(_) | Error::Rejected(_) => {
                Code::InternalServerError
            }
            _ => Code::BadRequest,
        }
        .because(error.to_string())
    }
}

impl From<Denied> for Status {
    fn from(denied: Denied) -> Status {
        match denied {
            Denied::Permission { .. } => Code::Forbidden,
            Denied::Unavailable => Code::HaNotAvailable,
            _ => Code::Unauthorized,
        }
        .because(denied.to_string())
    }
}

impl From<kit::quota::Exceeded> for Status {
    fn from(exceeded: kit::quota::Exceeded) -> Status {
        Code::TooManyRequests.because(exceeded.to_string())
    }
}
