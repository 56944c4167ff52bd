//! Appends the messages of a queue to its partition, each exactly once and in order.
//!
//! The queue is a [sender](topics::sender) whose sequence number is the count of its messages. Since a
//! queue only grows at its end, a number always means the same message, whoever sends it and in
//! whatever batch. So nothing needs to be stored before an append: a log that has got further
//! refuses the batch and names the number that it expects, and the worker skips that many messages.
//! The cursor is stored a moment later, and only then are the messages removed.
//!
//! ```text
//!      removed        in the log, still queued        not sent yet
//! ───────────────┼───────────────────────────────┼───────────────────────┼──▶ positions
//!          stored cursor                the log's expected number     published
//! ```
//!
//! A log may have forgotten the producer, and then takes any number. A restored log knows no
//! producers at all, and needs a new one. So a worker that finds messages which may have been sent
//! first reads from the [stamps](topics::commits) of the log's batches how far it has got.

use super::stored::{Cursor, decode_message};
use super::worker::{Message, STEP_BYTES, Worker, overtaken, take_step};
use futures_util::future::select;
use handle::db::log::{LogId, Rejection};
use handle::db::{self, Database, Transaction};
use handle::locked;
use sql_store::Position;
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Mutex;
use std::task::Poll;
use std::time::Duration;
use tokio::sync::Notify;
use topics::commits::{self, Deleted, Stamp};
use topics::sender::{Admission, Sender};
use topics::{Error, Partition, Result};

/// How long the cursor waits for further messages before it is stored, unless a reader needs it.
const LINGER: Duration = Duration::from_millis(250);
/// No append begins later than this after the worker has last seen that it is not overtaken. A
/// successor may have sent the same messages since, and the log may have forgotten that.
const CHECK_LASTS: Duration = Duration::from_secs(3);
/// How many messages are read at once only to count them.
const SKIP_MESSAGES: u32 = 32;

struct Release<'a> {
    worker: &'a Worker<'a>,
    log: LogId,
    /// How far the log is known to have got.
    reached: Mutex<Cursor>,
    moved: Notify,
}

pub async fn run(worker: &Worker<'_>, log: LogId) -> Result<Infallible> {
    let release = Release { worker, log, reached: Mutex::default(), moved: Notify::new() };
    let cursor = release.resume().await?;
    release.note(cursor);
    select(pin!(release.append_all(cursor)), pin!(release.store_cursors())).await.factor_first().0
}

impl Release<'_> {
    async fn resume(&self) -> Result<Cursor> {
        let to = self.worker.partition(self.log).await?;
        // While the partition is unavailable, no messages are read into memory.
        let end = to.bounds().await?.end;
        let cursor = match self.worker.queue.cursor().await? {
            Some(stored) => Cursor::decode(stored)?,
            None => self.create_cursor(end).await?,
        };
        let cursor = self.skip_deleted(cursor).await?;
        let Some(first) = self.first_inherited(&cursor).await? else { return Ok(cursor) };
        let from = match cursor.sequence() {
            // A restored log would take this number without a word, so nothing may be missed.
            0 => cursor.offset,
            _ => cursor.offset.max(earliest_offset(&to, &first).await?),
        };
        self.follow_stamps(&to, cursor, first.0, from).await
    }

    /// Moves a restored cursor past the messages that were deleted before the backup copied them.
    async fn skip_deleted(&self, cursor: Cursor) -> Result<Cursor> {
        let deleted = Deleted::behind(self.worker.delivery.db(), self.log, &cursor).await?;
        let Some(Deleted { released, timestamp, .. }) = deleted else { return Ok(cursor) };
        let count = (released - cursor.released).min(Sender::SEQUENCE_MAX.into()) as u32;
        self.skip(cursor, count, timestamp.min(self.worker.sent_until())).await
    }

    async fn create_cursor(&self, end: u64) -> Result<Cursor> {
        // A backup may have missed the cursor, but not the first batches.
        let has_inherited = self.first_inherited(&Cursor::default()).await?.is_some();
        let offset = if has_inherited { 0 } else { end };
        let new = Cursor { offset, producer: self.new_producer(), ..Cursor::default() };
        let queue = &self.worker.queue;
        let create = |txn: Transaction| async move {
            if let Some(stored) = queue.cursor_in(&txn).await? {
                return Cursor::decode(stored);
            }
            queue.set_cursor_in(&txn, new.encode());
            Ok(new)
        };
        self.worker.delivery.db().transact(create).await
    }

    async fn append_all(&self, mut cursor: Cursor) -> Result<Infallible> {
        let mut pages = self.worker.pages();
        loop {
            let page = pages.next(cursor.last).await?;
            let deadline = self.worker.delivery.db().now() + CHECK_LASTS;
            self.check_not_overtaken(&cursor).await?;
            let (to, mut rest) = (self.worker.partition(self.log).await?, &page[..]);
            let bytes_max = to.topic().config.batch_bytes_max().min(STEP_BYTES);
            while !rest.is_empty() {
                // Nobody appends from here on, so a new producer can take over at any such cursor.
                if cursor.sequence() >= Sender::SEQUENCE_MAX {
                    cursor = self.store(cursor, Some(self.new_producer())).await?;
                }
                if self.worker.delivery.db().now() > deadline {
                    pages = self.worker.pages();
                    break;
                }
                match self.append(&to, cursor, take_step(&mut rest, bytes_max)).await {
                    Ok(next) => cursor = next,
                    Err(Error::Rejected(Rejection::OutOfSequence { expected })) => {
                        cursor = self.catch_up(&to, cursor, expected).await?;
                        (pages, rest) = (self.worker.pages(), &[]);
                    }
                    Err(error) => return Err(error),
                }
                self.note(cursor);
            }
        }
    }

    async fn append(&self, to: &Partition, at: Cursor, messages: &[Message]) -> Result<Cursor> {
        let mut records = Vec::with_capacity(messages.len());
        for (_, message) in messages {
            for record in decode_message(message.clone())?.batch.records(0)? {
                records.push(record?);
            }
        }
        let next = at.after(messages);
        let stamp = Stamp { timestamp: next.last.timestamp, sequence: at.released as u32 };
        let sender = Sender::resume(at.producer, to.index(), at.sequence());
        let append = sender.append(to, &records, Admission::Stamped(stamp));
        let appended = in_time(self.worker.delivery.db(), append).await?;
        Ok(Cursor { offset: appended.offset + records.len() as u64, ..next })
    }

    /// The cursor from which a log takes messages that has refused those at `cursor`.
    async fn catch_up(&self, to: &Partition, cursor: Cursor, expected: u32) -> Result<Cursor> {
        if expected == 0 {
            let cursor = match self.first_inherited(&cursor).await? {
                Some((first, _)) => self.follow_stamps(to, cursor, first, cursor.offset).await?,
                None => cursor,
            };
            return self.store(cursor, Some(self.new_producer())).await;
        }
        let ahead = expected.checked_sub(cursor.sequence()).ok_or_else(overtaken)?;
        let next = self.skip(cursor, ahead, self.worker.watch.published()).await?;
        // Otherwise a later manager has released commits of its own.
        if next.sequence() == expected { Ok(next) } else { Err(overtaken()) }
    }

    /// Moves a cursor past the messages whose stamps the log has from an offset on. `first` is the
    /// place of the message behind the cursor.
    async fn follow_stamps(
        &self,
        to: &Partition,
        cursor: Cursor,
        first: Position,
        from: u64,
    ) -> Result<Cursor> {
        let (inherited, mut furthest) = (first.timestamp..=self.worker.sent_until(), (0, 0));
        let visit = &mut |stamp: Stamp, count: u32| {
            let end = stamp.sequence.wrapping_add(count);
            let distance = end.wrapping_sub(cursor.released as u32) % (2 * Sender::SEQUENCE_MAX);
            if inherited.contains(&stamp.timestamp) && distance < Sender::SEQUENCE_MAX {
                furthest = furthest.max((distance, stamp.timestamp));
            }
        };
        commits::visit_stamps(to, from, visit).await?;
        // DeleteRecords keeps a stamp before it removes the batch, so none is missed in this order.
        let deleted = commits::deleted_stamp(self.worker.delivery.db(), self.log, cursor.offset);
        deleted.await?.into_iter().for_each(|(stamp, count)| visit(stamp, count));
        let (ahead, timestamp) = furthest;
        let next = self.skip(cursor, ahead, timestamp).await?;
        // A topic that was restored alone has the stamps of another cluster's messages.
        let is_own =
            next.released == cursor.released + u64::from(ahead) && next.last.timestamp == timestamp;
        Ok(if is_own { next } else { cursor })
    }

    /// The message behind a cursor, if it may have been sent before this attempt.
    async fn first_inherited(&self, cursor: &Cursor) -> Result<Option<Message>> {
        Ok(self.worker.queue.read(cursor.last, self.worker.sent_until(), 1).await?.pop())
    }

    /// Moves a cursor past so many messages, or past all up to a timestamp.
    async fn skip(&self, from: Cursor, mut count: u32, until: u64) -> Result<Cursor> {
        let mut cursor = from;
        while count > 0 {
            let limit = count.min(SKIP_MESSAGES) as usize;
            let page = self.worker.queue.read(cursor.last, until, limit).await?;
            count = if page.len() < limit { 0 } else { count - limit as u32 };
            cursor = cursor.after(&page);
        }
        self.check_not_overtaken(&from).await.map(|()| cursor)
    }

    /// Call this after reading from a cursor on. If another worker has removed some of those
    /// messages, the others would get their numbers.
    async fn check_not_overtaken(&self, cursor: &Cursor) -> Result<()> {
        let stored = Cursor::decode(self.worker.queue.cursor().await?.ok_or_else(overtaken)?)?;
        let is_current = stored.released <= cursor.released && stored.producer == cursor.producer;
        if is_current { Ok(()) } else { Err(overtaken()) }
    }

    fn note(&self, reached: Cursor) {
        if std::mem::replace(&mut *locked(&self.reached), reached).released < reached.released {
            self.moved.notify_one();
        }
    }

    async fn store_cursors(&self) -> Result<Infallible> {
        let mut removed = Position::default();
        loop {
            self.moved.notified().await;
            self.worker.delivery.linger(self.log, LINGER).await;
            let reached = *locked(&self.reached);
            self.store(reached, None).await?;
            self.worker.queue.remove(removed, reached.last).await?;
            if std::mem::replace(&mut removed, reached.last) != Position::default() {
                self.worker.note_progress();
            }
        }
    }

    /// Moves the stored cursor forward, and perhaps lets a new producer begin there.
    async fn store(&self, reached: Cursor, successor: Option<u64>) -> Result<Cursor> {
        let queue = &self.worker.queue;
        let store = |txn: Transaction| async move {
            let Some(stored) = queue.cursor_in(&txn).await? else { return Ok(None) };
            let stored = Cursor::decode(stored)?;
            let is_behind = stored.released > reached.released;
            let next = match successor {
                Some(_) if is_behind || stored.producer != reached.producer => return Ok(None),
                Some(producer) => Cursor { producer, began: reached.released, ..reached },
                None if stored.released >= reached.released => return Ok(Some((stored, 0))),
                None => Cursor { producer: stored.producer, began: stored.began, ..reached },
            };
            queue.set_cursor_in(&txn, next.encode());
            Ok::<_, Error>(Some((next, next.released - stored.released)))
        };
        let (next, released) =
            self.worker.delivery.db().transact(store).await?.ok_or_else(overtaken)?;
        self.worker.delivery.released.add(released);
        Ok(next)
    }

    fn new_producer(&self) -> u64 {
        Sender::new(self.worker.delivery.db()).producer()
    }
}

/// Gives an append up once it has taken [`CHECK_LASTS`], so that a node which was frozen does not go
/// on sending it. Unlike a timeout, this looks at the time before each step.
async fn in_time<T>(db: &Database, append: impl Future<Output = Result<T>>) -> Result<T> {
    let (deadline, mut append) = (db.now() + CHECK_LASTS, pin!(append));
    let given_up =
        || Err(db::Error::Unknown("the partition has not answered in time".into()).into());
    poll_fn(
        |cx| if db.now() > deadline { Poll::Ready(given_up()) } else { append.as_mut().poll(cx) },
    )
    .await
}

/// An offset before which a partition does not have a message. Other producers may have written
/// much since the queue's last batch, and this saves reading it.
async fn earliest_offset(of: &Partition, (_, message): &Message) -> Result<u64> {
    let config = &of.topic().config;
    if config.is_compacted() || config.uses_append_time() {
        return Ok(0);
    }
    let time_ms = decode_message(message.clone())?.batch.max_timestamp_ms();
    Ok(of.at_time(time_ms).await?.map_or(u64::MAX, |record| record.offset))
}
