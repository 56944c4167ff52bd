//! Hands out messages: first those whose invisibility is over, then new ones.

use super::rows::{BUCKET, Entry};
use super::tail::{Tail, Turn};
use super::{Position, Queue, Receipt, decode_cursor};
use crate::catalog::encode_row;
use crate::{Error, Record, Result, TopicType};
use handle::Pending;
use handle::db::log::Rejection;
use handle::db::{Range, Transaction};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_128;

/// How often a waiting consumer looks for messages whose invisibility is over.
const POLL: Duration = Duration::from_millis(500);
/// The longest wait of one receive.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How many new records one transaction looks at, if the filter or their keys hold most back.
const SCAN_RECORDS: usize = 256;
const SCAN_BYTES: u32 = 64 << 10;
/// A receive takes no further message once it has this many bytes.
const BYTES_MAX: usize = 4 << 20;
/// The store must step over deleted timers, so most scans begin shortly before the previous one
/// ended. A timer that was committed later than that is found by the next complete scan.
const OVERLAP_MS: u64 = 2_000;
const RESCAN_MS: u64 = 10_000;

/// What a consumer asks for.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// The most messages, at least one.
    pub count: usize,
    /// How long they stay invisible.
    pub invisible_ms: u64,
    /// How long to wait if there is none, up to 30 seconds.
    pub wait: Duration,
    /// A message that has been delivered this often becomes a dead letter.
    pub attempts_max: u32,
    /// The whole group skips the new records that this refuses.
    pub filter: &'a (dyn Fn(&Record) -> bool + Sync),
}

/// A message that a consumer has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The message.
    pub record: Record,
    /// What settles it.
    pub receipt: Receipt,
    /// The number of this delivery, from 1.
    pub attempt: u32,
}

/// What one look has found.
#[derive(Default)]
struct Found {
    deliveries: Vec<Delivery>,
    /// Whether there may be more at once.
    has_moved: bool,
}

impl Queue {
    /// Receives messages. It returns as soon as there is at least one.
    pub fn receive<'a>(&'a self, request: Request<'a>) -> Pending<'a, Result<Vec<Delivery>>> {
        Box::pin(async move {
            let (db, tail) = (self.db(), self.queues.tail(&self.topic));
            let (deadline, turn) = (db.now() + request.wait.min(WAIT_MAX), tail.turn(self));
            let mut changed = tail.subscribe();
            loop {
                // Only the consumer whose turn it is waits for messages, and the others wait for it.
                let left = || deadline.saturating_sub(db.now());
                let Some(mut turn) = db.within(left() + POLL, turn.lock()).await else {
                    return Ok(Vec::new());
                };
                changed.mark_unchanged();
                let mut found = Found::default();
                let result = self.look(&tail, &mut turn, request, &mut found).await;
                if !found.deliveries.is_empty() {
                    return Ok(found.deliveries);
                }
                result?;
                if left().is_zero() {
                    return Ok(Vec::new());
                }
                if !found.has_moved {
                    db.within(left().min(POLL), changed.changed()).await;
                }
            }
        })
    }

    async fn look(
        &self,
        tail: &Tail,
        turn: &mut Turn,
        request: Request<'_>,
        found: &mut Found,
    ) -> Result<()> {
        self.take_due(turn, request, found).await?;
        let (mut cursors, count) = (self.cursors().await?, self.topic.partitions);
        if cursors.iter().all(Option::is_none) {
            Box::pin(self.begin()).await?;
            cursors = self.cursors().await?;
        }
        // Once there is something to hand out, its invisibility is running.
        let began = self.db().now();
        for _ in 0..count {
            let is_late = !found.deliveries.is_empty() && self.db().now() > began + POLL / 10;
            if found.is_full(request) || is_late {
                break;
            }
            turn.partition = (turn.partition + 1) % count;
            let (partition, index) = (turn.partition, turn.partition as usize);
            let offset = cursors[index].unwrap_or(0);
            if self.receives_from(partition) && offset != tail.ends[index].load(Relaxed) {
                self.take_new(Position { partition, offset }, request, found).await?;
            }
        }
        Ok(())
    }

    async fn take_due(
        &self,
        turn: &mut Turn,
        request: Request<'_>,
        found: &mut Found,
    ) -> Result<()> {
        let (db, now_ms) = (self.db(), self.queues.topics.now_ms().await?);
        if now_ms.abs_diff(turn.rescanned_ms) >= RESCAN_MS {
            (turn.drained_ms, turn.rescanned_ms) = (0, now_ms);
        }
        // The timers of other partitions may stand in front of ours until their consumers take
        // them.
        let others = if self.partitions.is_some() { SCAN_RECORDS } else { 0 };
        let from = self.keys.timers_at(turn.drained_ms.saturating_sub(OVERLAP_MS));
        let range =
            Range::between(from, self.keys.timers_at(now_ms + 1)).limit(request.count + others);
        let mut timers = db.range(&BUCKET, &range).await?;
        if timers.is_empty() {
            turn.drained_ms = now_ms;
        }
        timers.retain(|(_, row)| {
            Position::decode(row.clone()).ok().is_none_or(|at| self.receives_from(at.partition))
        });
        timers.truncate(request.count);
        if timers.is_empty() {
            return Ok(());
        }
        found.has_moved = true;
        let positions = timers.iter().map(|(_, row)| Position::decode(row.clone()));
        let keys = positions.map(|it| Ok(self.keys.entry(it?))).collect::<Result<Vec<_>>>()?;
        let (mut due, mut bytes) = (Vec::new(), 0);
        for (row, (timer, _)) in db.get_many(&BUCKET, keys).await?.into_iter().zip(timers) {
            let Some(row) = row else {
                // It was acknowledged just now, or a reset has removed only the entry so far.
                db.delete(&BUCKET, timer).await?;
                continue;
            };
            let entry = Entry::decode(row.value)?;
            if bytes >= BYTES_MAX || entry.visible_ms.is_none_or(|at_ms| at_ms > now_ms) {
                continue;
            } else if entry.attempts >= request.attempts_max {
                self.bury(&entry, now_ms).await?;
                continue;
            }
            let record = self.record(entry.position, entry.copy).await?;
            bytes += record.as_ref().map_or(0, Record::memory_bytes);
            due.push((entry, record));
        }
        let (due, now_ms) = (&due, self.queues.topics.now_ms().await?);
        let take = |txn: Transaction| async move {
            let keys = due.iter().map(|(entry, _)| self.keys.entry(entry.position));
            txn.get_many(&BUCKET, keys.collect()).await?;
            let mut deliveries = Vec::new();
            for (entry, record) in due {
                match record {
                    _ if self.keys.read(&txn, entry.position).await? != Some(*entry) => {}
                    Some(record) => {
                        let (delivered, delivery) = self.deliver(entry, record, request, now_ms);
                        self.keys.write(&txn, Some(entry), &delivered);
                        deliveries.push(delivery);
                    }
                    // Retention has deleted it.
                    None => drop(self.keys.remove(&txn, entry, now_ms).await?),
                }
            }
            Result::Ok(deliveries)
        };
        found.deliveries.extend(db.transact(take).await?);
        Ok(())
    }

    async fn take_new(
        &self,
        cursor: Position,
        request: Request<'_>,
        found: &mut Found,
    ) -> Result<()> {
        let Position { partition, offset } = cursor;
        let source = self.queues.topics.partition(&self.topic, partition)?;
        let fetched = &match source.fetch_some(offset, SCAN_RECORDS, SCAN_BYTES).await {
            // The log was restored to an earlier state than the cursor, so nothing in it is known.
            Err(Error::Rejected(Rejection::OutOfRange(_))) => {
                source.fetch_some(0, SCAN_RECORDS, SCAN_BYTES).await?
            }
            fetched => fetched?,
        };
        if fetched.next == offset {
            return Ok(());
        }
        found.has_moved = true;
        let is_fifo = self.topic.config.topic_type() == TopicType::Fifo;
        let order = |record: &Record| record.key.as_deref().filter(|_| is_fifo).map(xxh3_128);
        let wanted: &Vec<&Record> =
            &fetched.records.iter().filter(|it| (request.filter)(it)).collect();
        let (room, now_ms) =
            (request.count - found.deliveries.len(), self.queues.topics.now_ms().await?);
        let take = |txn: Transaction| async move {
            let cursor = self.keys.cursor(partition);
            let lists = wanted.iter().filter_map(|it| order(it)).map(|it| self.keys.last_with(it));
            txn.get_many(&BUCKET, lists.take(room).chain([cursor.clone()]).collect()).await?;
            if decode_cursor(txn.get(&BUCKET, &cursor).await?)? != offset {
                return Ok(Vec::new());
            }
            let (mut deliveries, mut next) = (Vec::new(), fetched.next);
            for record in wanted {
                if deliveries.len() == room {
                    next = record.offset;
                    break;
                }
                let position = Position { partition, offset: record.offset };
                let mut entry = Entry { order: order(record), ..Entry::new(position) };
                if !self.keys.link(&txn, &entry).await? {
                    let delivery;
                    (entry, delivery) = self.deliver(&entry, record, request, now_ms);
                    deliveries.push(delivery);
                }
                self.keys.write(&txn, None, &entry);
            }
            txn.set(&BUCKET, cursor, encode_row(|row| row.u64(next)));
            Result::Ok(deliveries)
        };
        found.deliveries.extend(self.db().transact(take).await?);
        Ok(())
    }

    fn deliver(
        &self,
        entry: &Entry,
        record: &Record,
        request: Request,
        now_ms: u64,
    ) -> (Entry, Delivery) {
        let (attempts, token) = (entry.attempts + 1, self.db().random());
        let visible_ms = Some(now_ms.saturating_add(request.invisible_ms));
        let receipt = Receipt { position: entry.position, token };
        (
            Entry { attempts, token, visible_ms, renewable: true, ..*entry },
            Delivery { record: record.clone(), receipt, attempt: attempts },
        )
    }
}

impl Found {
    fn is_full(&self, request: Request) -> bool {
        let bytes: usize = self.deliveries.iter().map(|it| it.record.memory_bytes()).sum();
        self.deliveries.len() >= request.count || bytes >= BYTES_MAX
    }
}
