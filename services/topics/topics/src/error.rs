//! Why a request about topics or groups did not succeed.

use crate::records::BatchError;
use handle::db::{self, log::LogError, log::Rejection};
use kit::resources::Interrupt;
use std::fmt;

/// The result of a request about topics or groups.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a request did not succeed. Only after [`Error::Failed`] may something have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// There is no topic with this name.
    NoSuchTopic(String),
    /// The topic has no partition with this number.
    NoSuchPartition(String, u32),
    /// A topic with this name exists.
    TopicExists(String),
    /// The name of a topic or a group is not allowed.
    InvalidName(String),
    /// The number of partitions is not allowed.
    InvalidPartitions(String),
    /// A configuration's key or value is not allowed.
    InvalidConfig(String),
    /// A batch has the first size, and its topic allows the second.
    TooLarge(usize, usize),
    /// A topic has no room for a batch or a message.
    QuotaExceeded {
        /// Its name.
        topic: String,
        /// The bytes that it has.
        used: u64,
        /// Its `quota.bytes`.
        quota: u64,
    },
    /// The user may not make this change.
    Denied(kit::Denied),
    /// A batch is malformed, or its topic does not take one of its records.
    Batch(BatchError),
    /// This topic's `cleanup.policy` lacks `delete`, so its records cannot be deleted by offset.
    OnlyCompacted(String),
    /// An import is filling this topic, so it takes no other records.
    BeingImported(String),
    /// The partition's log has rejected the request.
    Rejected(Rejection),
    /// There is no group with this name.
    NoSuchGroup(String),
    /// The group has members, so only they may change its offsets.
    GroupInUse(String),
    /// Another consumer of this group receives with another filter.
    FilterInUse(String),
    /// A stored row cannot be read by this version.
    Unreadable(String),
    /// The cluster gave no answer, or refused the request.
    Failed(db::Error),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::NoSuchTopic(name) => write!(f, "there is no topic {name:?}"),
            Error::NoSuchPartition(name, partition) => {
                write!(f, "the topic {name:?} has no partition {partition}")
            }
            Error::TopicExists(name) => write!(f, "the topic {name:?} already exists"),
            Error::InvalidName(why) | Error::InvalidPartitions(why) | Error::InvalidConfig(why) => {
                f.write_str(why)
            }
            Error::TooLarge(size, limit) => write!(
                f,
                "the batch has {size} bytes, and the topic's max.message.bytes is {limit}"
            ),
            Error::QuotaExceeded { topic, used, quota } => write!(
                f,
                "the topic {topic:?} has {used} bytes, and this would exceed its quota of {quota}; \
                 delete records, or ask an administrator to raise quota.bytes"
            ),
            Error::Denied(denied) => denied.fmt(f),
            Error::Batch(error) => error.fmt(f),
            Error::OnlyCompacted(name) => write!(
                f,
                "the cleanup.policy of {name:?} is compact; add delete to it to delete records"
            ),
            Error::BeingImported(name) => write!(
                f,
                "the topic {name:?} is being imported; let `underpin import` end, or give it up by \
                 deleting the topic's configuration import.source"
            ),
            Error::Rejected(rejection) => rejection.fmt(f),
            Error::NoSuchGroup(name) => write!(f, "there is no group {name:?}"),
            Error::GroupInUse(name) => {
                write!(f, "the group {name:?} has members; stop its consumers first")
            }
            Error::FilterInUse(name) => write!(
                f,
                "another consumer of the group {name:?} has another filter, and each would skip \
                 the other's messages; use another group, or stop that consumer and wait a minute"
            ),
            Error::Unreadable(what) => {
                write!(f, "{what} is damaged, or was written by a newer version; upgrade this node")
            }
            Error::Failed(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Error {}

impl From<db::Error> for Error {
    fn from(error: db::Error) -> Error {
        Error::Failed(error)
    }
}

impl From<Interrupt> for Error {
    fn from(why: Interrupt) -> Error {
        Error::Failed(db::Error::NotDone(why.to_string()))
    }
}

impl From<BatchError> for Error {
    fn from(error: BatchError) -> Error {
        match error {
            BatchError::Interrupted(why) => why.into(),
            error => Error::Batch(error),
        }
    }
}

impl From<LogError> for Error {
    fn from(error: LogError) -> Error {
        match error {
            LogError::Rejected(rejection) => Error::Rejected(rejection),
            LogError::Failed(error) => Error::Failed(error),
        }
    }
}
