//! Which of Kafka's codes a failure gets. The code decides whether the client tries again.

use crate::wire::Code;
use handle::db::{self, log::Rejection};
use kit::UserError;
use topics::Error;
use topics::records::BatchError;

/// A longer text loses its middle. It may quote a name from the request, and an answer repeats it for
/// each partition.
const MESSAGE_BYTES_MAX: usize = 400;

/// An error code with a text, for the APIs that have room for one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refusal {
    pub error: Code,
    pub message: Option<String>,
}

impl Refusal {
    pub fn new(error: Code, message: impl ToString) -> Refusal {
        let text = message.to_string();
        let message = match text.len() {
            ..=MESSAGE_BYTES_MAX => text,
            length => {
                let head = text.floor_char_boundary(MESSAGE_BYTES_MAX / 2);
                let tail = text.ceil_char_boundary(length - MESSAGE_BYTES_MAX / 2);
                [&text[..head], "…", &text[tail..]].concat()
            }
        };
        Refusal { error, message: Some(message) }
    }

    pub fn invalid(message: impl ToString) -> Refusal {
        Refusal::new(Code::INVALID_REQUEST, message)
    }

    /// The code for an API that reads partitions. Not every client retries a timeout there.
    pub fn for_reader(self) -> Code {
        match self.error {
            Code::REQUEST_TIMED_OUT | Code::KAFKA_STORAGE_ERROR => Code::NOT_LEADER_OR_FOLLOWER,
            error => error,
        }
    }

    /// What a result puts into a response.
    pub fn of<T>(result: Result<T, Refusal>) -> Refusal {
        result.err().unwrap_or_default()
    }
}

impl From<Code> for Refusal {
    fn from(error: Code) -> Refusal {
        Refusal { error, message: None }
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        Refusal::new(code(&error), error)
    }
}

impl From<UserError> for Refusal {
    fn from(error: UserError) -> Refusal {
        let code = match error {
            UserError::Denied => Code::CLUSTER_AUTHORIZATION_FAILED,
            UserError::Refused(_) => Code::INVALID_REQUEST,
            UserError::Unavailable(_) => Code::REQUEST_TIMED_OUT,
        };
        Refusal::new(code, error)
    }
}

/// The code of a failure in an API that changes topics.
fn code(error: &Error) -> Code {
    match error {
        Error::NoSuchTopic(_) | Error::NoSuchPartition(..) => Code::UNKNOWN_TOPIC_OR_PARTITION,
        Error::TopicExists(_) => Code::TOPIC_ALREADY_EXISTS,
        Error::InvalidName(_) => Code::INVALID_TOPIC,
        Error::InvalidPartitions(_) => Code::INVALID_PARTITIONS,
        Error::InvalidConfig(_) => Code::INVALID_CONFIG,
        Error::TooLarge(..) | Error::Batch(BatchError::TooLarge) => Code::MESSAGE_TOO_LARGE,
        // Producers send such a batch again.
        Error::Batch(BatchError::Corrupt(_) | BatchError::Interrupted(_)) => Code::CORRUPT_MESSAGE,
        Error::Batch(BatchError::Invalid(_) | BatchError::Record(..)) => Code::INVALID_RECORD,
        Error::Batch(BatchError::Timestamp(..)) => Code::INVALID_TIMESTAMP,
        Error::OnlyCompacted(_) | Error::BeingImported(_) | Error::QuotaExceeded { .. } => {
            Code::POLICY_VIOLATION
        }
        Error::Denied(_) => Code::TOPIC_AUTHORIZATION_FAILED,
        Error::FilterInUse(_) => Code::INVALID_REQUEST,
        Error::Rejected(rejection) => match rejection {
            Rejection::NoSuchLog => Code::NOT_LEADER_OR_FOLLOWER,
            Rejection::OutOfRange(_) => Code::OFFSET_OUT_OF_RANGE,
            Rejection::TooLarge => Code::MESSAGE_TOO_LARGE,
            Rejection::Malformed | Rejection::Stale | Rejection::Superseded { .. } => {
                Code::INVALID_RECORD
            }
            Rejection::Fenced => Code::INVALID_PRODUCER_EPOCH,
            Rejection::OutOfSequence { .. } => Code::OUT_OF_ORDER_SEQUENCE_NUMBER,
            Rejection::TransactionEnded | Rejection::TransactionOpen => Code::INVALID_TXN_STATE,
        },
        Error::NoSuchGroup(_) => Code::GROUP_ID_NOT_FOUND,
        Error::GroupInUse(_) => Code::NON_EMPTY_GROUP,
        Error::Unreadable(_) => Code::UNKNOWN_SERVER_ERROR,
        Error::Failed(db::Error::Refused(_)) => Code::KAFKA_STORAGE_ERROR,
        Error::Failed(db::Error::NotDone(_) | db::Error::Unknown(_) | db::Error::Conflict) => {
            Code::REQUEST_TIMED_OUT
        }
    }
}

/// The code of a failure in a coordinator. Clients look for the coordinator again and retry.
impl From<Error> for Code {
    fn from(error: Error) -> Code {
        match error {
            Error::Failed(_) | Error::Rejected(_) => Code::COORDINATOR_NOT_AVAILABLE,
            Error::InvalidName(_) => Code::INVALID_GROUP_ID,
            error => code(&error),
        }
    }
}

impl From<db::Error> for Code {
    fn from(error: db::Error) -> Code {
        Error::Failed(error).into()
    }
}

/// The code of a refusal in a coordinator.
impl From<Refusal> for Code {
    fn from(refusal: Refusal) -> Code {
        match refusal.error {
            Code::REQUEST_TIMED_OUT | Code::KAFKA_STORAGE_ERROR => Code::COORDINATOR_NOT_AVAILABLE,
            error => error,
        }
    }
}
