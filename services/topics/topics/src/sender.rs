//! Exactly-once delivery from rows into partitions: held messages, changefeeds and SQL's queues.
//!
//! Rows and logs share no transaction, so a [`Sender`] is an idempotent producer whose state its user
//! stores beside its own progress. A partition ignores a batch that it has already. So after a
//! failure or a takeover, any node loads that state and sends the same messages again. The user
//! must only make sure that a sequence number always means the same message:
//!
//! - Held messages and changefeeds store which messages the next *round* has before they
//!   [send](Sender::send) it. If a log has forgotten the producer, they store a
//!   [renewed](Sender::renew) sender with the same round.
//! - A queue of SQL grows only at its end, so it numbers its messages by their place and
//!   [appends](Sender::append) them without storing anything first.
//!
//! A restored log knows no producers. The sender [finds](Sender::find_restored) the batches of its
//! [round](crate::rounds) that such a log has, and a queue reads its [stamps](crate::commits).

use crate::commits::Stamp;
use crate::records::{Batch, Compression, Producer};
use crate::rounds::Round;
use crate::{Error, Partition, Record, Result};
use futures_util::future::join_all;
use handle::Pending;
use handle::db::Database;
use handle::db::log::{self, Appended, LogId, Rejection};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// An idempotent producer of the cluster itself, before its next batches to one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sender {
    producer: u64,
    /// Only a sender that is never stored has another than 0.
    #[serde(skip)]
    epoch: u16,
    /// The next sequence number for each partition, unless it is 0.
    #[serde(deserialize_with = "by_partition")]
    sequences: BTreeMap<u32, u32>,
    /// The partitions that have got their batch of the next round from a restore.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    restored: BTreeSet<u32>,
}

/// When records are checked against their topic's configuration and quota.
#[derive(Clone, Copy, Debug)]
pub enum Admission {
    /// When they are appended, which may refuse them.
    Now,
    /// When they were stored. They are appended whatever the configuration has become.
    Earlier,
    /// Like `Earlier`, and the batch has this stamp in place of its producer.
    Stamped(Stamp),
}

impl Sender {
    /// Half of the sequence numbers. A user that compares them renews its sender from here on.
    pub const SEQUENCE_MAX: u32 = 1 << 30;

    /// One that no log knows.
    pub fn new(db: &Database) -> Sender {
        Sender::of_series(db.random(), 0)
    }

    /// One of a series with a random id. A partition that has its batch refuses the earlier ones.
    pub fn of_series(id: u64, number: u64) -> Sender {
        // Kafka's producers count their ids from 0, so this lies in the upper half of the positive ones.
        let producer = (1 << 62 | id >> 2) ^ number >> 15;
        Sender { producer, epoch: number as u16 & i16::MAX as u16, ..Sender::default() }
    }

    /// One that sends to a single partition, from its stored numbers.
    pub fn resume(producer: u64, partition: u32, sequence: u32) -> Sender {
        Sender { producer, sequences: [(partition, sequence)].into(), ..Sender::default() }
    }

    /// Its producer id.
    pub fn producer(&self) -> u64 {
        self.producer
    }

    /// Tells a backup where it resumes.
    pub fn resumption(self) -> kit::backup::Producer {
        kit::backup::Producer::Resuming { id: self.producer, sequences: self.sequences }
    }

    /// Goes on with the same round as a producer that no log knows.
    pub fn renew(&mut self, db: &Database) {
        *self = Sender { restored: std::mem::take(&mut self.restored), ..Sender::new(db) };
    }

    /// Finds the partitions to which a restore has given their batch of the round, and leaves them
    /// out of it. It must be renewed afterwards.
    pub async fn find_restored(&mut self, db: &Database, logs: &[LogId]) -> Result<()> {
        for log in logs {
            let is_restored = self.round(log.partition).is_restored(db, *log).await?;
            self.restored.extend(is_restored.then_some(log.partition));
        }
        Ok(())
    }

    /// Whether a restore has delivered some of the round.
    pub fn has_restored(&self) -> bool {
        !self.restored.is_empty()
    }

    /// Appends a round, which has at most one batch for each partition. Returns the sender of the next
    /// round, or `None` if a log has forgotten the producer or another node is some rounds ahead.
    /// Storing a renewed sender must fail in the second case.
    pub async fn send(
        &self,
        round: &[(Partition, Vec<Record>)],
        admission: Admission,
    ) -> Result<Option<Sender>> {
        let mut next = Sender { restored: BTreeSet::new(), ..self.clone() };
        let missing = round.iter().filter(|(to, _)| !self.restored.contains(&to.index()));
        let appends = missing.map(|(to, records)| {
            let sequence = next.sequences.entry(to.index()).or_default();
            // Kafka's sequence numbers wrap around after this one.
            *sequence = (*sequence + records.len() as u32) & i32::MAX as u32;
            self.append(to, records, admission)
        });
        match join_all(Vec::from_iter(appends)).await.into_iter().find_map(Result::err) {
            None => Ok(Some(next)),
            Some(Error::Rejected(Rejection::OutOfSequence { .. })) => Ok(None),
            Some(error) => Err(error),
        }
    }

    /// Appends its next batch to one partition. A log that expects another sequence number names it.
    pub fn append<'a>(
        &self,
        to: &'a Partition,
        records: &[Record],
        admission: Admission,
    ) -> Pending<'a, Result<Appended>> {
        let (Round { producer: id, sequence }, epoch) = (self.round(to.index()), self.epoch);
        let header = match admission {
            Admission::Stamped(stamp) => stamp.header(),
            _ => Producer { id: id as i64, epoch: epoch as i16, sequence: sequence as i32 },
        };
        let batch = Batch::encode(records, Compression::None).produced_by(header, false);
        match admission {
            Admission::Now => to.append(batch, None),
            Admission::Earlier => Box::pin(to.append_checked(batch, None)),
            Admission::Stamped(_) => Box::pin(async move {
                let by = log::Producer { id, epoch, sequence, transaction: None };
                to.send(&to.request(batch, Some(by)).await?).await
            }),
        }
    }

    /// Names its next batch to a partition.
    pub(crate) fn round(&self, partition: u32) -> Round {
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        Round { producer: self.producer, sequence }
    }
}

/// JSON's keys are strings, and serde does not read them as numbers in a flattened struct.
fn by_partition<'de, D: Deserializer<'de>>(
    from: D,
) -> std::result::Result<BTreeMap<u32, u32>, D::Error> {
    let parse = |(key, value): (String, u32)| key.parse().map(|key| (key, value));
    let entries = BTreeMap::deserialize(from)?.into_iter().map(parse);
    entries.map(|entry| entry.map_err(serde::de::Error::custom)).collect()
}
