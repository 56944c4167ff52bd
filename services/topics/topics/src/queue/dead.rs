//! Dead letters: messages that a group has given up on.
//!
//! Each is copied to the topic `%DLQ%GROUP`, as in RocketMQ, where any client can read it. A row
//! remembers it, so that it can be listed and replayed to this group alone.

use super::rows::{self, BUCKET, Entry};
use super::{Position, Queue, Receipt};
use crate::catalog::{decode_row, encode_row};
use crate::{Config, Error, Record, Result, Topic};
use base::codec::Writer;
use bytes::Bytes;
use handle::Pending;
use handle::db::log::Rejection;
use handle::db::{Range, Transaction, Write};
use std::sync::Arc;
use std::time::Duration;

/// The header that names the topic from which a dead letter came.
pub const ORIGIN_HEADER: &str = "underpin-origin-topic";

/// A message that a group has given up on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeadLetter {
    /// Where it lies in its own topic.
    pub position: Position,
    /// How often it was delivered.
    pub attempts: u32,
    /// When it was given up.
    pub died_ms: u64,
    /// Its offset in the dead letters' topic, unless it was too large to be copied.
    copy: Option<u64>,
}

impl Queue {
    /// Up to `limit` dead letters, in the order of their positions.
    pub fn dead_letters(
        &self,
        after: Option<Position>,
        limit: usize,
    ) -> Pending<'_, Result<Vec<DeadLetter>>> {
        Box::pin(async move {
            let mut range = Range::prefix(self.keys.prefix(rows::DEAD)).limit(limit);
            if let Some(position) = after {
                range = range.after(self.keys.dead(position));
            }
            self.db()
                .range(&BUCKET, &range)
                .await?
                .into_iter()
                .map(|(_, row)| decode(row))
                .collect()
        })
    }

    /// A dead letter's record, unless retention has deleted both it and its copy.
    pub async fn dead_record(&self, letter: &DeadLetter) -> Result<Option<Record>> {
        self.record(letter.position, letter.copy).await
    }

    /// Takes dead letters off the list. With `replay`, the group receives them again, outside the
    /// order of their keys. Returns how many of them there were.
    pub fn resolve<'a>(
        &'a self,
        positions: &'a [Position],
        replay: bool,
    ) -> Pending<'a, Result<usize>> {
        Box::pin(async move {
            let visible_ms = Some(self.queues.topics.now_ms().await?);
            let resolve = |txn: Transaction| async move {
                let keys = positions.iter().map(|position| self.keys.dead(*position));
                let rows: Vec<Bytes> =
                    txn.get_many(&BUCKET, keys.collect()).await?.into_iter().flatten().collect();
                for row in &rows {
                    let DeadLetter { position, copy, .. } = decode(row.clone())?;
                    txn.delete(&BUCKET, self.keys.dead(position));
                    if replay {
                        self.keys.write(
                            &txn,
                            None,
                            &Entry { visible_ms, copy, ..Entry::new(position) },
                        );
                    }
                }
                Result::Ok(rows.len())
            };
            let count = self.db().transact(resolve).await?;
            self.wake();
            Ok(count)
        })
    }

    pub(super) async fn reject(&self, receipts: &[Receipt], now_ms: u64) -> Result<Vec<bool>> {
        let mut valid = Vec::new();
        for receipt in receipts {
            let row = self.db().get(&BUCKET, self.keys.entry(receipt.position)).await?;
            valid.push(match row.map(|row| Entry::decode(row.value)).transpose()? {
                Some(entry) => entry.is_held_by(receipt) && self.bury(&entry, now_ms).await?,
                None => true,
            });
        }
        self.wake();
        Ok(valid)
    }

    /// Makes a dead letter of a message, unless it has been acknowledged or delivered again. The
    /// copy comes first, so a crash can leave a second copy but never lose the message.
    pub(super) async fn bury(&self, entry: &Entry, now_ms: u64) -> Result<bool> {
        let topics = &self.queues.topics;
        let mut config = Config::default();
        if self.topic.config.batch_bytes_max() > config.batch_bytes_max() {
            config.set("max.message.bytes", Some(self.topic.config.get("max.message.bytes")))?;
        }
        let topic = topics.catalog().get_or_create(&self.dead_topic(), 1, config).await?;
        let mut copy = None;
        if let Some(mut record) = self.record(entry.position, entry.copy).await? {
            record.headers.retain(|(name, _)| name != ORIGIN_HEADER);
            record.headers.push((ORIGIN_HEADER.into(), Some(self.topic.name.clone().into())));
            copy = match topics.partition(&topic, 0)?.produce_beyond_quota(record).await {
                Ok(appended) => Some(appended.offset),
                Err(Error::TooLarge(..) | Error::Batch(_)) => None,
                Err(error) => return Err(error),
            };
        }
        let ttl = topic.config.number("retention.ms").map(|ms| Duration::from_millis(ms.max(1)));
        let value = &encode_row(|row| {
            entry.position.write(row);
            row.u32(entry.attempts);
            row.u64(now_ms);
            row.option(copy, Writer::u64);
        });
        let bury = |txn: Transaction| async move {
            let current = self.keys.read(&txn, entry.position).await?;
            let Some(current) = current.filter(|it| it.token == entry.token) else {
                return Ok(false);
            };
            self.keys.remove(&txn, &current, now_ms).await?;
            txn.write(
                &BUCKET,
                self.keys.dead(entry.position),
                Write::Set { value: value.clone(), ttl },
            );
            Ok(true)
        };
        self.db().transact(bury).await
    }

    /// A record from its topic, or else from its copy.
    pub(super) async fn record(&self, at: Position, copy: Option<u64>) -> Result<Option<Record>> {
        let original = self.record_in(&self.topic, at).await?;
        let (None, Some(offset)) = (&original, copy) else { return Ok(original) };
        let copy = match self.queues.topics.catalog().cached(&self.dead_topic()).await {
            Err(Error::NoSuchTopic(_)) => return Ok(None),
            topic => self.record_in(&topic?, Position { partition: 0, offset }).await?,
        };
        Ok(copy.map(|copy| Record { offset: at.offset, ..copy }))
    }

    async fn record_in(&self, topic: &Arc<Topic>, at: Position) -> Result<Option<Record>> {
        let partition = self.queues.topics.partition(topic, at.partition)?;
        match partition.fetch_some(at.offset, 1, 1).await {
            Err(Error::Rejected(Rejection::OutOfRange(_))) => Ok(None),
            found => Ok(found?.records.pop().filter(|record| record.offset == at.offset)),
        }
    }

    fn dead_topic(&self) -> String {
        format!("%DLQ%{}", self.group)
    }
}

fn decode(row: Bytes) -> Result<DeadLetter> {
    decode_row("a dead letter", row, |row| {
        let (position, attempts, died_ms) = (Position::read(row)?, row.u32()?, row.u64()?);
        Ok(DeadLetter { position, attempts, died_ms, copy: row.option(|row| row.u64())? })
    })
}
