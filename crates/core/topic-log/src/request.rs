//! What can be asked of a log, and the answers.

use base::Bytes;
use std::fmt;

/// The largest body of a batch: a message of 16 MiB with its envelope.
pub const BODY_BYTES_MAX: usize = (16 << 20) + (128 << 10);
/// A read returns about this many bytes at most, or one batch if that is larger.
pub const READ_BYTES_MAX: usize = 2 << 20;
/// The most logs that one set can have.
pub const PARTITIONS_MAX: u32 = 4_096;
/// The producer ids that nodes lend to clients without one. Such a producer never resumes after a
/// pause, so forgetting it does not let unknown producers begin with any sequence number.
pub const LENT_PRODUCERS: std::ops::Range<u64> = 5 << 61..6 << 61;

/// The name of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    /// The logs of one set are created and deleted together. A topic uses its random id.
    pub set: u128,
    /// The log's number in its set, from 0.
    pub partition: u32,
}

impl LogId {
    /// The key under which the cluster's map lists the log. Keys sort like names.
    pub fn key(self) -> Bytes {
        [&self.set.to_be_bytes()[..], &self.partition.to_be_bytes()].concat().into()
    }

    /// The inverse of [`LogId::key`].
    pub fn of_key(key: &[u8]) -> Option<LogId> {
        let (set, partition) = key.split_first_chunk()?;
        let partition = u32::from_be_bytes(partition.try_into().ok()?);
        Some(LogId { set: u128::from_be_bytes(*set), partition })
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}-{}", self.set, self.partition)
    }
}

/// A command that changes a log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Write {
    /// Adds a batch at the end.
    Append(Append),
    /// Ends a producer's transaction.
    EndTransaction(Marker),
    /// Like [`Write::ConfigureAt`] with the version 0.
    Configure(Config),
    /// Deletes the records before an offset, which must not lie beyond the end.
    DeleteBefore(u64),
    /// Moves the end forward to an offset, so that a restore can keep the offsets of its batches.
    SkipTo(u64),
    /// Replaces old batches with what compaction has left of them.
    Rewrite(Span),
    /// Deletes what the retention no longer keeps. Every other write does that too.
    Expire,
    /// Replaces the log's settings with this version of them, unless it has a higher one.
    ConfigureAt(u64, Config),
    /// Adds a batch, if the log ends at this offset.
    AppendAt(u64, Append),
}

/// A batch to append.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Append {
    /// The batch, of at most [`BODY_BYTES_MAX`] bytes.
    pub body: Bytes,
    /// How many offsets it takes: at least one.
    pub count: u32,
    /// Its largest timestamp in milliseconds. `None` stands for the cluster's time.
    pub time: Option<i64>,
    /// With a producer, the append is idempotent.
    pub producer: Option<Producer>,
}

/// Who appends a batch, and its place in that producer's sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Producer {
    /// The producer's id.
    pub id: u64,
    /// A higher epoch fences the lower ones, and begins again with the sequence number 0.
    pub epoch: u16,
    /// The sequence number of the first record. As in Kafka, 0 follows `i32::MAX`.
    pub sequence: u32,
    /// The number of the transaction that the batch belongs to. See [`Marker::transaction`].
    pub transaction: Option<u64>,
}

/// The end of a transaction. It takes an offset only if the transaction has batches in this log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Marker {
    /// The producer's id.
    pub producer: u64,
    /// Batches with a lower epoch are refused from now on.
    pub epoch: u16,
    /// The coordinator numbers a producer's transactions upwards from 1, across epochs. A log
    /// ignores a repeated or late marker by this number, and refuses the late batches of a
    /// transaction that has ended. So no transaction can hang or end the next one.
    pub transaction: u64,
    /// Whether it commits or aborts.
    pub commit: bool,
}

/// The settings of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Config {
    /// Batches are deleted this long after they were appended, by the cluster's clock.
    pub retention_ms: Option<u64>,
    /// The oldest batches are deleted as long as at least this many bytes remain.
    pub retention_bytes: Option<u64>,
    /// A segment file takes no more batches once it has this size.
    pub segment_bytes: u64,
}

impl Default for Config {
    /// Keeps everything.
    fn default() -> Config {
        Config { retention_ms: None, retention_bytes: None, segment_bytes: 64 << 20 }
    }
}

/// A question to a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Query {
    /// The bounds.
    Bounds,
    /// Batches from an offset on.
    Read(Read),
    /// The first batch of records whose largest timestamp is at least this one.
    AtTime(i64),
    /// The first batch of records that has the largest timestamp of the log.
    LargestTime,
    /// The [`Span`] that holds an offset, or else the next one.
    Span(u64),
}

/// A read of batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Read {
    /// The first batch is the one that holds this offset, or else the next one.
    pub offset: u64,
    /// The first batch is returned even if it is larger. With 0 no batch is returned, so the read
    /// only waits.
    pub bytes_max: u32,
    /// Whether the read ends at the last stable offset and lists the aborted transactions.
    pub committed: bool,
    /// How long to wait if there is nothing to read at the offset yet.
    pub wait_ms: u32,
}

/// The offsets and the size of a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bounds {
    /// The first offset that was not deleted.
    pub start: u64,
    /// The last stable offset: no transaction before it is open.
    pub stable: u64,
    /// The offset of the next record.
    pub end: u64,
    /// The bytes that one replica stores.
    pub bytes: u64,
}

/// A batch as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Batch {
    /// Its first offset.
    pub offset: u64,
    /// How many offsets it takes.
    pub count: u32,
    /// Its largest timestamp in milliseconds.
    pub time: i64,
    /// What it holds.
    pub content: Content,
}

/// What a batch holds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Content {
    /// The body that was appended.
    Records(Bytes),
    /// The end of a transaction.
    Marker(Marker),
}

impl Batch {
    /// The offset behind its last one.
    pub fn end(&self) -> u64 {
        self.offset.saturating_add(u64::from(self.count))
    }
}

/// A transaction that was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted {
    /// The producer's id.
    pub producer: u64,
    /// The offset of its first record.
    pub first: u64,
    /// The offset of its marker.
    pub marker: u64,
}

/// The answer to a read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Records {
    /// The bounds at the time of the read.
    pub bounds: Bounds,
    /// The batches in order. The first may begin before the offset that was asked for.
    pub batches: Vec<Batch>,
    /// The aborted transactions that may have records in them.
    pub aborted: Vec<Aborted>,
    /// Where the next read continues. It skips offsets that compaction has emptied.
    pub next: u64,
}

/// All batches between two offsets, which is the unit of compaction.
///
/// To compact, read a span, remove batches or make their bodies smaller, and send it back as a
/// [`Write::Rewrite`]. Remove the marker of an aborted transaction only after its records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Span {
    /// The first offset.
    pub from: u64,
    /// The offset behind the last one. It equals `from` if nothing stable is left to read.
    pub until: u64,
    /// How often the log had been rewritten when the span was read.
    pub generation: u64,
    /// The batches in order.
    pub batches: Vec<Batch>,
}

/// Where a batch was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Its first offset. A repeated batch gets the offset of the original.
    pub offset: u64,
    /// Its timestamp.
    pub time: i64,
    /// The start of the log.
    pub start: u64,
}

/// The answer to a write or a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// To an append.
    Appended(Appended),
    /// To all other writes, and to [`Query::Bounds`].
    Bounds(Bounds),
    /// To a read or a lookup by time.
    Records(Records),
    /// To [`Query::Span`], with the aborted transactions that may have records in it.
    Span(Span, Vec<Aborted>),
    /// Nothing was changed.
    Rejected(Rejection),
}

/// Why a log rejects a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// The log was deleted, or was never created.
    NoSuchLog,
    /// The offset lies outside these bounds.
    OutOfRange(Bounds),
    /// The body has more than [`BODY_BYTES_MAX`] bytes.
    TooLarge,
    /// The batch has no records, or the batches of a span are out of order.
    Malformed,
    /// The log has seen a higher epoch of this producer.
    Fenced,
    /// The batch is neither the producer's next one nor one of its last five.
    OutOfSequence {
        /// The sequence number that must come next.
        expected: u32,
    },
    /// The batch belongs to a transaction that has ended.
    TransactionEnded,
    /// The producer has another transaction open.
    TransactionOpen,
    /// The span has changed since it was read.
    Stale,
    /// The log has newer settings.
    Superseded {
        /// Their version.
        version: u64,
    },
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rejection::NoSuchLog => f.write_str("the log does not exist"),
            Rejection::OutOfRange(Bounds { start, end, .. }) => {
                write!(f, "the offset is not between {start} and {end}")
            }
            Rejection::TooLarge => write!(f, "the batch has more than {BODY_BYTES_MAX} bytes"),
            Rejection::Malformed => f.write_str("a batch is empty or out of order"),
            Rejection::Fenced => f.write_str("the producer has a newer epoch"),
            Rejection::OutOfSequence { expected } => {
                write!(f, "the producer's next sequence number is {expected}")
            }
            Rejection::TransactionEnded => f.write_str("the transaction has ended"),
            Rejection::TransactionOpen => f.write_str("another transaction is open"),
            Rejection::Stale => f.write_str("the span has changed since it was read"),
            Rejection::Superseded { version } => {
                write!(f, "the log has the newer version {version} of its settings")
            }
        }
    }
}

impl Write {
    /// About how many bytes it takes.
    pub fn bytes(&self) -> usize {
        64 + match self {
            Write::Append(append) | Write::AppendAt(_, append) => append.body.len(),
            Write::Rewrite(span) => crate::frame::length_of(&span.batches) as usize,
            _ => 0,
        }
    }

    /// The body of the batch that it appends.
    pub fn body(&self) -> Option<&Bytes> {
        match self {
            Write::Append(append) | Write::AppendAt(_, append) => Some(&append.body),
            _ => None,
        }
    }

    /// Whether it needs disk space.
    pub fn grows(&self) -> bool {
        matches!(self, Write::Append(_) | Write::AppendAt(..) | Write::Rewrite(_))
    }

    /// Rejects a write that no log would take, before it is replicated.
    pub fn check(&self) -> Result<(), Rejection> {
        match self {
            Write::Append(append) | Write::AppendAt(_, append) => match append {
                Append { count: 0, .. } => Err(Rejection::Malformed),
                Append { body, .. } if body.len() > BODY_BYTES_MAX => Err(Rejection::TooLarge),
                _ => Ok(()),
            },
            Write::Rewrite(_) if self.bytes() > BODY_BYTES_MAX + (1 << 20) => {
                Err(Rejection::TooLarge)
            }
            Write::Rewrite(span) => {
                let ordered = span.batches.iter().try_fold(span.from, |at, batch| {
                    (at <= batch.offset && batch.count > 0).then_some(batch.end())
                });
                ordered.filter(|end| *end <= span.until).map(drop).ok_or(Rejection::Malformed)
            }
            Write::SkipTo(offset) if *offset > i64::MAX as u64 => Err(Rejection::Malformed),
            _ => Ok(()),
        }
    }
}

impl Answer {
    /// About how many bytes it takes.
    pub fn bytes(&self) -> usize {
        match self {
            Answer::Records(Records { batches, aborted, .. })
            | Answer::Span(Span { batches, .. }, aborted) => {
                crate::frame::length_of(batches) as usize + size_of_val(&aborted[..])
            }
            Answer::Appended(_) | Answer::Bounds(_) | Answer::Rejected(_) => 0,
        }
    }
}
