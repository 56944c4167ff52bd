//! What topics offer to SQL, whose transactions commit messages that enter their partition later.
//!
//! A message is [admitted](admit) while its statement can still fail. After the commit it is
//! [appended](crate::sender) whatever the topic's configuration has become, or [held](hold_in) until it is
//! due.
//!
//! Each such batch carries a [`Stamp`] where other batches name their producer. The log does not
//! look at it, and deduplicates by a producer that is sent beside the batch. Unlike a producer, a
//! stamp is kept by backups. A backup leaves out the batches whose commits its snapshot lacks, and a
//! restored cluster reads from the stamps which of its queued messages the partition already has.
//! So compaction keeps the last stamp of a partition, even if none of its records remain.
//! Retention and DeleteRecords do not, so a row may have to stand in for it.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `queue` | the name of a partition's queue, and its cursor |
//! | `deleted` | what stands in for the stamps of deleted batches |

pub(crate) mod deleted;
mod queue;

pub use deleted::{Deleted, deleted_stamp};
pub use queue::{Cursor, cursor_before, log_of_queue, queue_name, queued};

use crate::held;
use crate::quota::{self, Stored};
use crate::records::{Batch, Compression, Producer};
use crate::{Error, Partition, Record, Result, TopicType, Topics};
use deleted::Stamped;
use handle::Pending;
use handle::db::Transaction;
use handle::db::log::{Content, Read, Rejection};
use std::ops::Range;

/// The producer ids that are stamps. Kafka's ids count from 0, and those of other services lie above.
pub(crate) const STAMPS: Range<u64> = 1 << 61..1 << 62;

/// Which messages of SQL a batch has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The timestamp of the commit of its last message.
    pub timestamp: u64,
    /// How many messages SQL has put into the partition before it, modulo 2³¹.
    pub sequence: u32,
}

/// A message that its topic takes.
#[derive(Clone, Debug)]
pub struct Admitted {
    /// The record, as a batch of one.
    pub batch: Batch,
    /// When it is due, if the topic is of the type `delay`. Zero means at once, by any clock.
    pub due_ms: Option<u64>,
}

impl Stamp {
    /// What a batch with this stamp has in place of its producer.
    pub(crate) fn header(self) -> Producer {
        let id = (STAMPS.start + self.timestamp).cast_signed();
        Producer { id, epoch: 0, sequence: self.sequence.cast_signed() & i32::MAX }
    }

    /// The stamp of a batch, if it has one.
    pub(crate) fn of(batch: &Batch) -> Option<Stamp> {
        let by = batch.producer().filter(|by| STAMPS.contains(&by.id.cast_unsigned()))?;
        let timestamp = by.id.cast_unsigned() - STAMPS.start;
        Some(Stamp { timestamp, sequence: by.sequence.cast_unsigned() })
    }
}

/// Checks a record as a producer's would be, and counts it towards the topic's quota.
pub fn admit<'a>(
    topics: &'a Topics,
    to: &'a Partition,
    record: &'a Record,
) -> Pending<'a, Result<Admitted>> {
    Box::pin(async move {
        let (batch, config) =
            (Batch::encode(std::slice::from_ref(record), Compression::None), &to.topic().config);
        to.admit(&batch).await?;
        let (what, due_ms) = if config.topic_type() == TopicType::Delay {
            let now_ms = topics.now_ms().await?;
            let due_ms = held::due_ms(record, now_ms)?;
            (Stored::Held, Some(if due_ms > now_ms { due_ms } else { 0 }))
        } else if config.is_compacted() && record.value.is_none() {
            (Stored::Tombstones, None)
        } else {
            (Stored::Records, None)
        };
        Box::pin(quota::charge(topics, to, what, batch.bytes().len() as u64)).await?;
        Ok(Admitted { batch, due_ms })
    })
}

/// Shows each stamp from an offset on, with the number of messages that its batch has had.
pub async fn visit_stamps(
    of: &Partition,
    from: u64,
    visit: &mut (dyn FnMut(Stamp, u32) + Send),
) -> Result<()> {
    visit_stamped(of, from..u64::MAX, &mut |batch| visit(batch.stamp, batch.count)).await
}

/// Stores admitted messages as delayed ones, as part of a transaction. Those that are due already
/// enter their partition in the order in which they were stored, whatever `now_ms` each call names.
pub async fn hold_in(
    topics: &Topics,
    txn: &Transaction,
    to: &Partition,
    messages: &[Admitted],
    now_ms: u64,
) -> Result<()> {
    let messages = Vec::from_iter(messages.iter().map(|it| (it.due_ms.unwrap_or(0), &it.batch)));
    held::order::store_in(txn, to, &messages, (now_ms, topics.database().random())).await
}

/// Tells a backup that its snapshot has the commits up to a timestamp. SQL resumes with the stamp
/// that follows.
pub fn resumption(timestamp: u64) -> kit::backup::Producer {
    let id = STAMPS.start + timestamp + 1;
    kit::backup::Producer::Resuming { id, sequences: Default::default() }
}

/// Shows each batch with a stamp that has some of these offsets.
async fn visit_stamped(
    of: &Partition,
    offsets: Range<u64>,
    visit: &mut (dyn FnMut(Stamped) + Send),
) -> Result<()> {
    let bounds = of.bounds().await?;
    let (mut offset, end) = (offsets.start.max(bounds.start), offsets.end.min(bounds.end));
    while offset < end {
        let read = Read { offset, bytes_max: 1 << 20, ..Read::default() };
        let found = match of.read_with_emptied(read).await {
            Err(Error::Rejected(Rejection::OutOfRange(now))) if offset < now.start => {
                offset = now.start;
                continue;
            }
            found => found?,
        };
        for stored in found.batches.into_iter().filter(|stored| stored.offset < offsets.end) {
            if let Content::Records(body) = stored.content
                && let Some(stamp) = Stamp::of(&Batch::parse(body)?)
            {
                visit(Stamped { offset: stored.offset, stamp, count: stored.count });
            }
        }
        offset = found.next.max(offset + 1);
    }
    Ok(())
}
