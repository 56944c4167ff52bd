//! The plain values of the interface.

use bytes::Bytes;
use kit::restore::UNFINISHED_MESSAGE;
use std::fmt;
use std::time::Duration;

/// The longest key.
pub const KEY_BYTES_MAX: usize = 15 << 10;
/// The longest value. A row can hold 16 MiB in one column, and MySQL's 64 KiB in the others.
pub const VALUE_BYTES_MAX: usize = (16 << 20) + (64 << 10);
/// The longest message for a queue.
pub const MESSAGE_BYTES_MAX: usize = (4 << 20) - (32 << 10);
/// The most that one transaction may write: keys, values and events together.
pub const TRANSACTION_BYTES_MAX: usize = 16 << 30;
/// The most of that in events, so that a position in a binlog file fits 32 bits.
pub const EVENT_BYTES_MAX: usize = (3 << 30) - (1 << 20);
/// The most that a transaction may write if it must stay in memory, as a branch must.
pub const KEPT_BYTES_MAX: usize = 1 << 30;

/// What the plain reads of a transaction see.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Each statement takes a new snapshot at its first read.
    ReadCommitted,
    /// The transaction takes one snapshot at its first read.
    #[default]
    RepeatableRead,
    /// Plain reads take shared locks on their keys and ranges, and read the newest state.
    Serializable,
}

/// Which state a read sees. The transaction's own writes always lie on top of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// A plain read, as the [`Isolation`] level defines it.
    Snapshot,
    /// The newest committed version of each key. Only keys that are locked stay as they were read.
    Newest,
}

/// The order of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Ascending keys.
    Forward,
    /// Descending keys.
    Backward,
}

/// How a lock is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mode {
    /// Together with other shared locks.
    Shared,
    /// By one session alone.
    Exclusive,
}

/// What a request does about a lock that another session holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// It queues for at most this long, and then fails with [`Error::LockTimeout`].
    For(Duration),
    /// It fails at once with [`Error::WouldWait`].
    No,
    /// It leaves that key out (`SKIP LOCKED`). For a range or a name, this is the same as `No`.
    Skip,
}

/// The result of a locking read of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Locked {
    /// The key is locked. This is its newest value, if it exists.
    Value(Option<Bytes>),
    /// Another session has it, and the request said [`Wait::Skip`].
    Skipped,
}

/// A committed state of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// It includes exactly the commits up to this timestamp.
    pub timestamp: u64,
    /// The timestamp of the last of those commits that changed the catalog, or 0.
    pub catalog_version: u64,
    /// The sequence number of the last of their feed entries, or 0.
    pub feed_sequence: u64,
    /// The length of all events of all feed entries up to that one.
    pub feed_bytes: u64,
}

/// What a commit was given.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Committed {
    /// Its timestamp, or 0 if it wrote nothing. Commits of one batch share a timestamp.
    pub timestamp: u64,
    /// The sequence number of its feed entry, if it had events.
    pub feed_sequence: Option<u64>,
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// A lock was not granted in time. The transaction can go on (MySQL's error 1205).
    LockTimeout,
    /// A lock is taken and the request said not to wait. The transaction can go on (3572).
    WouldWait,
    /// Waiting would have closed a cycle. The transaction has been rolled back (1213).
    Deadlock,
    /// The transaction lost its locks or its snapshot, for example because its node was cut off. It
    /// has been rolled back, and running it again is safe (1213).
    Aborted(String),
    /// The cluster did not answer in time. The call had no effect.
    Unavailable(String),
    /// The disks are full. The call had no effect (1114).
    DiskFull,
    /// A restore has not finished, so no transaction can begin. The call had no effect.
    Restoring,
    /// The cluster stayed unavailable for so long that the outcome of a commit is not known.
    Unknown(String),
    /// A key, a value or the transaction exceeds its limit. The call had no effect.
    TooLarge {
        /// `"key"`, `"value"`, or words for a transaction or a part of it.
        what: &'static str,
        /// Its size.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// A temporary file of a large transaction cannot be written or read. The call had no effect.
    TemporaryFile(String),
    /// The feed no longer has the entry that was asked for.
    Trimmed {
        /// The oldest entry that it has.
        first: u64,
    },
    /// Stored data or a message cannot be decoded, or the cluster refused a request.
    Internal(String),
}

impl Error {
    /// Whether the whole transaction has been rolled back.
    pub fn ends_transaction(&self) -> bool {
        matches!(self, Error::Deadlock | Error::Aborted(_))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::LockTimeout => f.write_str("a lock was not granted in time"),
            Error::WouldWait => f.write_str("another session holds the lock"),
            Error::Deadlock => f.write_str("a deadlock was found; run the transaction again"),
            Error::Aborted(why) => write!(f, "{why}; run the transaction again"),
            Error::Unavailable(why) => write!(f, "the cluster is unavailable: {why}"),
            Error::DiskFull => f.write_str("the disk is full"),
            Error::Restoring => write!(f, "the cluster is unavailable: {UNFINISHED_MESSAGE}"),
            Error::Unknown(why) => write!(f, "the outcome of the commit is unknown: {why}"),
            Error::TooLarge { what, bytes, bytes_max } => {
                write!(f, "a {what} has {bytes} bytes, and the limit is {bytes_max}")
            }
            Error::TemporaryFile(why) => write!(f, "a temporary file has failed: {why}"),
            Error::Trimmed { first } => write!(f, "the change feed now begins at entry {first}"),
            Error::Internal(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for Error {}

impl From<handle::db::Error> for Error {
    fn from(error: handle::db::Error) -> Error {
        match error {
            handle::db::Error::Refused(why) => Error::Internal(why),
            other if other.is_disk_full() => Error::DiskFull,
            other => Error::Unavailable(other.to_string()),
        }
    }
}

impl From<base::codec::DecodeError> for Error {
    fn from(error: base::codec::DecodeError) -> Error {
        Error::Internal(format!("a record of the SQL store cannot be decoded: {error}"))
    }
}

impl Wait {
    pub(crate) fn without_skip(self) -> Wait {
        if self == Wait::Skip { Wait::No } else { self }
    }
}

/// The result of a call to the store.
pub type Result<T> = std::result::Result<T, Error>;
