//! Logs: replicated sequences of batches, each in a shard of its own. A topic has one for each of
//! its partitions.
//!
//! Any node reaches any log. An append is acknowledged when it is on the disks of a majority, and
//! every read is linearizable. Appends that run at the same time have no order, so a caller that
//! needs one awaits each append before it sends the next, or gives them a [`Producer`]'s numbers.

use super::{Database, Error};
use crate::world::{Later, Pending};
use std::fmt;
use std::time::Duration;
pub use topic_log::{
    Aborted, Answer, Append, Appended, BODY_BYTES_MAX, Batch, Bounds, Config, Content,
    LENT_PRODUCERS, LogId, Marker, PARTITIONS_MAX, Producer, Query, READ_BYTES_MAX, Read, Records,
    Rejection, Span, Write,
};

/// The requests about logs that a [`Backend`](super::Backend) answers. Each is tried once.
pub trait LogBackend: Send + Sync {
    /// Makes sure that a set has at least this many logs.
    fn create(&self, set: u128, count: u32, timeout: Duration) -> Later<Result<(), Error>>;

    /// Sets how many replicas the logs of a set have, or with `None` restores the cluster's default.
    fn set_replicas(
        &self,
        set: u128,
        count: Option<u8>,
        timeout: Duration,
    ) -> Later<Result<(), Error>>;

    /// Deletes the logs of a set, if it has any.
    fn delete(&self, set: u128, timeout: Duration) -> Later<Result<(), Error>>;

    /// Deletes the logs of a set, or returns its generation if that is later than `seen`.
    fn compare_and_delete(
        &self,
        set: u128,
        seen: Generation,
        timeout: Duration,
    ) -> Later<Result<Option<Generation>, Error>>;

    /// Where the logs of one set or of all sets are.
    fn list(&self, set: Option<u128>, timeout: Duration) -> Later<Result<Vec<Placement>, Error>>;

    /// Changes a log.
    fn write(&self, log: LogId, write: Write, timeout: Duration) -> Later<Result<Answer, Error>>;

    /// Reads a log. The timeout begins after a read's waiting time.
    fn query(&self, log: LogId, query: Query, timeout: Duration) -> Later<Result<Answer, Error>>;
}

/// A number that grows whenever a set gains a log, also after all its logs were deleted. The default
/// is earlier than that of any set with logs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation(pub u64);

/// Where a log is, as far as this node knows. It may be slightly out of date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    /// The log.
    pub log: LogId,
    /// The node that leads it. Requests from there save a hop.
    pub leader: Option<u64>,
    /// The nodes that have its replicas.
    pub nodes: Vec<u64>,
}

/// Why a request to a log did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogError {
    /// The log has rejected it, and nothing was changed.
    Rejected(Rejection),
    /// The cluster gave no answer.
    Failed(Error),
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogError::Rejected(rejection) => rejection.fmt(f),
            LogError::Failed(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for LogError {}

impl From<Error> for LogError {
    fn from(error: Error) -> LogError {
        LogError::Failed(error)
    }
}

impl Database {
    /// Makes sure that a set has at least `count` logs. A new log keeps everything until it is
    /// [configured](Log::configure).
    pub fn create_logs(&self, set: u128, count: u32) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            self.repeat(|time_left| self.backend.logs().create(set, count, time_left)).await
        })
    }

    /// Gives the present and future logs of a set 1, 3 or 5 replicas, or with `None` the cluster's
    /// default. Replicas are added and removed in the background.
    pub fn set_log_replicas(&self, set: u128, count: Option<u8>) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            self.repeat(|time_left| self.backend.logs().set_replicas(set, count, time_left)).await
        })
    }

    /// Deletes the logs of a set with all their batches.
    pub fn delete_logs(&self, set: u128) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move {
            self.repeat(|time_left| self.backend.logs().delete(set, time_left)).await
        })
    }

    /// Like [`Database::delete_logs`], unless the set has a later generation than `seen`. In that case
    /// it deletes nothing and returns that generation.
    ///
    /// Use it for a set that may be created again. Begin with the default generation, go on with each
    /// that is returned, and check before every call that the set is still unwanted. However late a
    /// request arrives, it then spares the logs that were created after its check.
    pub fn compare_and_delete_logs(
        &self,
        set: u128,
        seen: Generation,
    ) -> Pending<'_, Result<Option<Generation>, Error>> {
        Box::pin(async move {
            let logs = self.backend.logs();
            self.repeat(|time_left| logs.compare_and_delete(set, seen, time_left)).await
        })
    }

    /// The logs of one set or of all sets, in order. This node answers from its own map, so a log
    /// that was just created may be missing.
    pub fn list_logs(&self, set: Option<u128>) -> Pending<'_, Result<Vec<Placement>, Error>> {
        Box::pin(
            async move { self.read(|time_left| self.backend.logs().list(set, time_left)).await },
        )
    }

    /// A handle on a log. It costs nothing, and does not check that the log exists.
    pub fn log(&self, id: LogId) -> Log {
        Log { db: self.clone(), id }
    }

    /// Sends an idempotent write until it is answered.
    async fn repeat<T>(
        &self,
        send: impl Fn(Duration) -> Later<Result<T, Error>>,
    ) -> Result<T, Error> {
        self.read(send).await.map_err(|error| match error {
            Error::NotDone(why) => Error::Unknown(why),
            error => error,
        })
    }
}

/// One log.
#[derive(Clone, Debug)]
pub struct Log {
    db: Database,
    id: LogId,
}

impl Log {
    /// Appends a batch. If the outcome is unknown and the batch has a producer, send it again.
    pub fn append(&self, append: Append) -> Pending<'_, Result<Appended, LogError>> {
        self.send_batch(Write::Append(append))
    }

    /// Like [`Log::append`], but it tries only once.
    pub fn append_once(&self, append: Append) -> Pending<'_, Result<Appended, LogError>> {
        Box::pin(async move {
            let write = Write::Append(append);
            write.check().map_err(LogError::Rejected)?;
            appended(self.db.backend.logs().write(self.id, write, self.db.timeout).await?)
        })
    }

    /// Appends a batch if the log ends at `offset`, and else fails with [`Rejection::OutOfRange`].
    pub fn append_at(
        &self,
        offset: u64,
        append: Append,
    ) -> Pending<'_, Result<Appended, LogError>> {
        self.send_batch(Write::AppendAt(offset, append))
    }

    fn send_batch(&self, write: Write) -> Pending<'_, Result<Appended, LogError>> {
        Box::pin(async move {
            write.check().map_err(LogError::Rejected)?;
            let send = |time_left| self.db.backend.logs().write(self.id, write.clone(), time_left);
            appended(self.db.write(send).await?)
        })
    }

    /// Ends a transaction. Repeating this is harmless.
    pub async fn end_transaction(&self, marker: Marker) -> Result<Bounds, LogError> {
        self.change(Write::EndTransaction(marker)).await
    }

    /// Replaces the settings, unless they [have a version](Log::configure_at).
    pub async fn configure(&self, config: Config) -> Result<Bounds, LogError> {
        self.change(Write::Configure(config)).await
    }

    /// Replaces the settings with a version of them, or fails with [`Rejection::Superseded`].
    pub async fn configure_at(&self, version: u64, config: Config) -> Result<Bounds, LogError> {
        self.change(Write::ConfigureAt(version, config)).await
    }

    /// Deletes the records before an offset.
    pub async fn delete_before(&self, offset: u64) -> Result<Bounds, LogError> {
        self.change(Write::DeleteBefore(offset)).await
    }

    /// Moves the end forward to an offset, so that a restore can keep the offsets of its batches.
    pub async fn skip_to(&self, offset: u64) -> Result<Bounds, LogError> {
        self.change(Write::SkipTo(offset)).await
    }

    /// Replaces a [span](Log::span) with what compaction has left of it. After
    /// [`Rejection::Stale`], read the span again: an earlier try may have replaced it.
    pub async fn rewrite(&self, span: Span) -> Result<Bounds, LogError> {
        self.change(Write::Rewrite(span)).await
    }

    /// The offsets and the size.
    pub async fn bounds(&self) -> Result<Bounds, LogError> {
        match self.query(Query::Bounds).await? {
            Answer::Bounds(bounds) => Ok(bounds),
            other => Err(error_of(other)),
        }
    }

    /// Reads batches. A read that waits stays at the leader for its whole time, even if its future
    /// is dropped, so keep an unanswered one and do not start another in its place.
    pub async fn read(&self, read: Read) -> Result<Records, LogError> {
        self.records(Query::Read(read)).await
    }

    /// The first batch of records whose largest timestamp is at least `time`.
    pub async fn at_time(&self, time: i64) -> Result<Option<Batch>, LogError> {
        Ok(self.records(Query::AtTime(time)).await?.batches.pop())
    }

    /// The first batch of records that has the largest timestamp of the log.
    pub async fn at_largest_time(&self) -> Result<Option<Batch>, LogError> {
        Ok(self.records(Query::LargestTime).await?.batches.pop())
    }

    /// The span that holds an offset or else the next one, with its aborted transactions.
    pub async fn span(&self, offset: u64) -> Result<(Span, Vec<Aborted>), LogError> {
        match self.query(Query::Span(offset)).await? {
            Answer::Span(span, aborted) => Ok((span, aborted)),
            other => Err(error_of(other)),
        }
    }

    fn change(&self, write: Write) -> Pending<'_, Result<Bounds, LogError>> {
        Box::pin(async move {
            write.check().map_err(LogError::Rejected)?;
            let send = |time_left| self.db.backend.logs().write(self.id, write.clone(), time_left);
            match self.db.repeat(send).await? {
                Answer::Bounds(bounds) => Ok(bounds),
                other => Err(error_of(other)),
            }
        })
    }

    async fn records(&self, query: Query) -> Result<Records, LogError> {
        match self.query(query).await? {
            Answer::Records(records) => Ok(records),
            other => Err(error_of(other)),
        }
    }

    fn query(&self, query: Query) -> Pending<'_, Result<Answer, Error>> {
        Box::pin(async move {
            self.db.read(|time_left| self.db.backend.logs().query(self.id, query, time_left)).await
        })
    }
}

fn appended(answer: Answer) -> Result<Appended, LogError> {
    match answer {
        Answer::Appended(appended) => Ok(appended),
        other => Err(error_of(other)),
    }
}

fn error_of(answer: Answer) -> LogError {
    match answer {
        Answer::Rejected(rejection) => LogError::Rejected(rejection),
        _ => Error::Unknown("the log gave an answer of another kind".into()).into(),
    }
}
