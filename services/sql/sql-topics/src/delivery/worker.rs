//! What the workers of all queues share: reading in pages, trying again, and deleted topics.

use super::stored::{Cursor, Destination};
use super::{Delivery, TICK, release, transfer};
use bytes::Bytes;
use handle::db::log::LogId;
use handle::locked;
use sql_store::{Position, Queue, QueueWatch};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Notify;
use topics::{Error, Partition, Result};

/// A batch or a transaction takes messages up to this size, and at least one.
pub const STEP_BYTES: usize = 512 << 10;
const FIRST_PAGE_MESSAGES: usize = 8;
const PAGE_MESSAGES_MAX: usize = 512;
/// A queue counts as stuck when it has failed for so long, and is logged after the second time.
const STUCK_AFTER: Duration = Duration::from_secs(5);
const LOGGED_AFTER: Duration = Duration::from_secs(60);

pub type Message = (Position, Bytes);

pub struct Worker<'a> {
    pub delivery: &'a Delivery,
    pub watch: &'a QueueWatch,
    pub queue: Queue,
    /// Notified after each commit that adds to the queue.
    pub woken: &'a Notify,
    destination: Destination,
    /// The timestamp that was published when it last failed.
    failed_at: AtomicU64,
    trouble: Mutex<Option<Trouble>>,
}

/// The failures since the last progress.
struct Trouble {
    since: Duration,
    is_counted: bool,
    is_logged: bool,
}

/// Reads a queue in pages of about [`STEP_BYTES`], and waits when it has reached the end.
pub struct Pages<'a> {
    worker: &'a Worker<'a>,
    limit: usize,
    is_at_end: bool,
}

impl<'a> Worker<'a> {
    pub fn new(
        delivery: &'a Delivery,
        watch: &'a QueueWatch,
        destination: Destination,
        woken: &'a Notify,
    ) -> Worker<'a> {
        let queue = Queue::new(delivery.db(), destination.name());
        let (failed_at, trouble) = Default::default();
        Worker { delivery, watch, queue, woken, destination, failed_at, trouble }
    }

    /// Empties the queue whenever it has messages. Returns only if its topic has been deleted.
    pub async fn run(&self) {
        loop {
            let (Err(error), log) = match self.destination {
                Destination::Partition(log) => (Box::pin(release::run(self, log)).await, Some(log)),
                Destination::Delayed(log) => (Box::pin(transfer::hold(self, log)).await, Some(log)),
                Destination::Offsets => (Box::pin(transfer::copy_offsets(self)).await, None),
            };
            if let (Error::NoSuchTopic(_), Some(log)) = (&error, log)
                && self.discard(log).await == Ok(true)
            {
                return;
            }
            self.failed_at.store(self.watch.published(), SeqCst);
            let failing_for = self.note_failure(&error);
            self.delivery.db().sleep((failing_for / 4).clamp(TICK / 200, TICK)).await;
        }
    }

    /// No earlier manager, and no earlier attempt of this worker, has sent a later commit's message.
    pub fn sent_until(&self) -> u64 {
        self.watch.began_at().max(self.failed_at.load(SeqCst))
    }

    pub fn pages(&'a self) -> Pages<'a> {
        Pages { worker: self, limit: FIRST_PAGE_MESSAGES, is_at_end: false }
    }

    pub async fn partition(&self, log: LogId) -> Result<Partition> {
        let topics = &self.delivery.topics;
        topics.partition(&topics.catalog().by_id(log.set).await?, log.partition)
    }

    pub fn note_progress(&self) {
        if locked(&self.trouble).take().is_some_and(|it| it.is_counted) {
            self.delivery.stuck.set(self.delivery.stuck_count.fetch_sub(1, SeqCst) - 1);
        }
    }

    /// Returns for how long it has been failing.
    fn note_failure(&self, error: &Error) -> Duration {
        let (now, mut trouble) = (self.delivery.db().now(), locked(&self.trouble));
        let trouble =
            trouble.get_or_insert(Trouble { since: now, is_counted: false, is_logged: false });
        let (failing_for, queue) = (now.saturating_sub(trouble.since), self.destination);
        if failing_for >= STUCK_AFTER && !std::mem::replace(&mut trouble.is_counted, true) {
            self.delivery.stuck.set(self.delivery.stuck_count.fetch_add(1, SeqCst) + 1);
        }
        if failing_for >= LOGGED_AFTER && !std::mem::replace(&mut trouble.is_logged, true) {
            tracing::warn!(?queue, %error, "what SQL has committed cannot be delivered yet");
        }
        failing_for
    }

    /// Drops the messages of a deleted topic. Returns false if it exists after all.
    async fn discard(&self, log: LogId) -> Result<bool> {
        if !self.delivery.is_deleted(log).await? {
            return Ok(false);
        }
        let cursor = self.queue.cursor().await?.map(Cursor::decode).transpose()?;
        let released = cursor.unwrap_or_default().last;
        let end = Position { timestamp: self.watch.published(), commit: u64::MAX, index: u64::MAX };
        self.queue.remove(Position::default(), released).await?;
        self.delivery.dropped.add(self.queue.remove(released, end).await? as u64);
        self.queue.delete_cursor().await?;
        Ok(true)
    }
}

impl Drop for Worker<'_> {
    fn drop(&mut self) {
        self.note_progress();
    }
}

impl Pages<'_> {
    /// The next messages after a position, at least one.
    pub async fn next(&mut self, after: Position) -> Result<Vec<Message>> {
        let Worker { queue, watch, woken, .. } = self.worker;
        loop {
            if self.is_at_end {
                self.worker.note_progress();
                woken.notified().await;
            }
            let page = queue.read(after, watch.published(), self.limit).await?;
            self.is_at_end = page.len() < self.limit;
            if !page.is_empty() {
                let bytes: usize = page.iter().map(|(_, message)| message.len()).sum();
                let fitting = STEP_BYTES * page.len() / bytes.max(1);
                self.limit = fitting
                    .clamp(2, (4 * page.len()).clamp(FIRST_PAGE_MESSAGES, PAGE_MESSAGES_MAX));
                return Ok(page);
            }
        }
    }
}

/// Takes the first messages that fit a size, and at least one.
pub fn take_step<'m>(messages: &mut &'m [Message], bytes_max: usize) -> &'m [Message] {
    let mut bytes = 0;
    let fitting = messages.iter().take_while(|(_, message)| {
        bytes += message.len();
        bytes <= bytes_max
    });
    let (step, rest) = messages.split_at(fitting.count().max(1));
    *messages = rest;
    step
}

/// Another worker has moved the queue on, so this one must read again where it stands.
pub fn overtaken() -> Error {
    Error::Failed(handle::db::Error::Conflict)
}
