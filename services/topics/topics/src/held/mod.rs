//! Messages that are stored now and enter their partition later.
//!
//! A *delayed* message waits for its time, and can be recalled until then. A *half* message waits
//! for its producer to commit or roll it back. If no decision comes, the cluster asks for one
//! (*check-back*), and after the last check it *parks* the message for an operator.
//!
//! ```text
//! delayed ───────────────────────▶ released
//!    └─▶ dropped (recalled)           ▲
//! half ◀─▶ parked ── commit ──────────┘
//!    └───────┴────── roll back ──▶ dropped
//! ```
//!
//! Every step is one transaction that reads the message's row, so the first decision wins. A
//! decision is remembered for a day, so that repeating it succeeds and contradicting it fails.
//! Waiting messages are on disk; memory holds only a bounded cache of recent half messages.
//!
//! | module | its job |
//! | --- | --- |
//! | `rows` | the layout of the bucket `_held` |
//! | `recent` | the half messages that this node has just stored |
//! | `timers` | finds what is due |
//! | `release` | appends due messages to their partition, exactly once |
//! | `checks` | check-back and parking |
//! | `order` | keeps the messages of SQL in the order of their commits |
//! | `purge` | deletes the rows of a deleted topic |
//! | `snapshot` | keeps a backup from having a message both held and released |

mod checks;
pub(crate) mod order;
pub(crate) mod purge;
mod recent;
mod release;
pub(crate) mod rows;
mod snapshot;
#[cfg(test)]
mod tests;
mod timers;

pub(crate) use checks::CHECK_BACKS;
pub use checks::{CheckPolicy, Checker};
pub(crate) use rows::BUCKET;
pub(crate) use snapshot::Snapshot;

use crate::quota::{self, Stored};
use crate::records::{Batch, BatchError, Compression, Record};
use crate::{Error, Partition, Result, Topic, Topics};
use handle::Pending;
use handle::db::{self, Database, Range, Transaction, Version};
use recent::Recent;
use rows::{Clock, Timer};
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_128;

/// A header that delays a record by this many milliseconds.
pub const DELAY_HEADER: &str = "underpin-delay-ms";
/// A header that delays a record until this time, in milliseconds since the Unix epoch.
pub const DELIVER_AT_HEADER: &str = "underpin-deliver-at-ms";
/// The longest delay.
pub const DELAY_MS_MAX: u64 = 365 * 24 * 3_600_000;
/// How many messages of a batch are stored with one transaction.
const MESSAGES_PER_COMMIT: usize = 256;
/// How long a caller waits for a message that is due to be released.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(8);

/// The held messages of a cluster. It checks no permissions, and it is cheap to clone.
#[derive(Clone, Debug)]
pub struct Held {
    topics: Topics,
    recent: Recent,
}

/// What a message waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Its time.
    Delayed,
    /// Its producer's decision.
    Half,
    /// An operator, because no check brought a decision. Its producer can still decide.
    Parked,
}

/// What becomes of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// It enters its partition.
    Commit,
    /// It is dropped.
    Rollback,
}

/// The result of a request about one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is done, now or by an earlier request.
    Done,
    /// It contradicts this earlier decision. Nothing was changed.
    Decided(Decision),
    /// There is no such message, or it was decided too long ago.
    NotFound,
}

/// A message that waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    /// Its id within its topic.
    pub id: u128,
    /// What it waits for.
    pub state: State,
    /// The partition that it will enter.
    pub partition: u32,
    /// When it was stored, by the cluster's clock.
    pub stored_ms: u64,
    /// Its delivery or its next check. For a parked message, when it was parked.
    pub due_ms: u64,
    /// How many checks have reached a producer.
    pub checks: u32,
    /// Where it is checked back. If this is empty, a connected producer is asked.
    pub check_url: String,
    /// The size of its stored record.
    pub bytes: u32,
}

impl Held {
    /// The held messages of these topics. Nothing is released until some node [runs](Held::run)
    /// them.
    pub fn new(topics: &Topics) -> Held {
        Held { topics: topics.clone(), recent: Recent::default() }
    }

    /// An id that is equal for equal parts, so that a producer's retry stores no second message.
    pub fn id_of(parts: &[&[u8]]) -> u128 {
        xxh3_128(&parts.iter().flat_map(|part| xxh3_128(part).to_be_bytes()).collect::<Vec<_>>())
    }

    /// An id for a message whose producer does not retry.
    pub fn random_id(&self) -> u128 {
        let time = self.db().now().as_nanos() as u64;
        u128::from(self.db().random()) << 64 | u128::from(self.db().random() ^ time)
    }

    /// Stores a message until `due_ms`, unless its id is known.
    pub fn delay<'a>(
        &'a self,
        to: &'a Partition,
        id: u128,
        record: &'a Record,
        due_ms: u64,
    ) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            let stored_ms = self.topics.now_ms().await?;
            let waiting = waiting(to, id, State::Delayed, stored_ms, due_ms.max(stored_ms));
            self.charge(to, || Ok(stored_size(record))).await?;
            self.store(to, vec![(waiting, record)]).await.map(drop)
        })
    }

    /// Stores a message unless its id is known, and waits until its place in the partition is fixed.
    /// A message that is stored afterwards therefore follows it, whatever the clocks say.
    pub async fn deliver_once(&self, to: &Partition, id: u128, record: &Record) -> Result<()> {
        self.delay(to, id, record, 0).await?;
        let key = &rows::key(State::Delayed.tag(), to.topic().id, id);
        let (deadline, mut pause_ms) = (self.db().now() + RELEASE_TIMEOUT, 1);
        while self.db().now() < deadline {
            self.db().sleep(Duration::from_millis(pause_ms)).await;
            if self.db().get(&BUCKET, key).await?.is_none() {
                return Ok(());
            }
            pause_ms += 1 + pause_ms / 4;
        }
        Err(Error::Failed(db::Error::Unknown("the message is stored, but not released yet".into())))
    }

    /// Stores a Kafka batch for a topic of the type `delay`. Each record waits as long as its
    /// header says. The records of an idempotent producer's repeated batch are stored once.
    pub fn delay_batch<'a>(
        &'a self,
        to: &'a Partition,
        batch: &'a Batch,
    ) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            if batch.is_transactional() {
                let why = "a topic of the type delay takes no transactions";
                return Err(BatchError::Invalid(why.into()).into());
            }
            to.admit(batch).await?;
            let now_ms = self.topics.now_ms().await?;
            let origin = match batch.producer() {
                Some(by) => format!("{} {} {} {}", to.index(), by.id, by.epoch, by.sequence),
                None => self.random_id().to_string(),
            };
            // With the index in their low bits, records that are due together keep their order.
            let first_id = Held::id_of(&[origin.as_bytes()]) << 32;
            for record in batch.records(0)? {
                due_ms(&record?, now_ms)?;
            }
            self.charge(to, || batch.records(0)?.map(|record| Ok(stored_size(&record?))).sum())
                .await?;
            let mut records = batch.records(0)?;
            loop {
                let some = records.by_ref().take(MESSAGES_PER_COMMIT);
                let some: Vec<Record> = some.collect::<std::result::Result<_, _>>()?;
                let mut messages = Vec::new();
                for record in &some {
                    let (id, due_ms) =
                        (first_id | u128::from(record.offset), due_ms(record, now_ms)?);
                    messages.push((waiting(to, id, State::Delayed, now_ms, due_ms), record));
                }
                if messages.is_empty() {
                    return Ok(());
                }
                self.store(to, messages).await?;
            }
        })
    }

    /// Stores a half message, unless its id is known. Its first check comes after `wait_ms`. If the
    /// id was rolled back, the outcome says so, and the producer must not commit its own
    /// transaction.
    pub fn prepare<'a>(
        &'a self,
        to: &'a Partition,
        id: u128,
        record: &'a Record,
        wait_ms: u64,
        check_url: &'a str,
    ) -> Pending<'a, Result<Outcome>> {
        Box::pin(async move {
            let now_ms = self.topics.now_ms().await?;
            let half = waiting(to, id, State::Half, now_ms, now_ms.saturating_add(wait_ms));
            self.charge(to, || Ok(stored_size(record))).await?;
            self.store(to, vec![(Waiting { check_url: check_url.into(), ..half }, record)]).await
        })
    }

    /// Decides a message. For a delayed one, a rollback recalls it and a commit releases it now.
    pub fn decide<'a>(
        &'a self,
        topic: &'a Topic,
        id: u128,
        decision: Decision,
    ) -> Pending<'a, Result<Outcome>> {
        Box::pin(async move {
            let now_ms = self.topics.now_ms().await?;
            let apply = &|txn: &Transaction, waiting: &Waiting| {
                rows::remove(txn, topic.id, waiting);
                rows::remember(txn, topic.id, waiting, decision);
                // A delayed message that is due already keeps its place.
                let is_due = waiting.state == State::Delayed && waiting.due_ms < now_ms;
                let due_ms = if is_due { waiting.due_ms } else { now_ms };
                let timer = Timer { due_ms, ..Timer::of(topic.id, waiting) };
                match decision {
                    Decision::Commit => timer.set(txn, Clock::Release),
                    Decision::Rollback => timer.delete_body(txn),
                }
            };
            if let Some((half, version)) = self.recent.take(topic.id, id) {
                let unchanged = [(rows::key(half.state.tag(), topic.id, id), version)];
                match self.db().commit_if(&BUCKET, &unchanged, |txn| apply(txn, &half)).await {
                    Err(db::Error::Conflict) => {}
                    result => return Ok(result.map(|_| Outcome::Done)?),
                }
            }
            let decide = |txn: Transaction| async move {
                match rows::find(&txn, topic.id, id).await? {
                    Ok(waiting) => apply(&txn, &waiting),
                    Err(Outcome::Decided(earlier)) if earlier == decision => {}
                    Err(outcome) => return Ok(outcome),
                }
                Ok(Outcome::Done)
            };
            self.db().transact(decide).await
        })
    }

    /// Starts the checks of a half or parked message again, with the first one now.
    pub fn check_again<'a>(&'a self, topic: &'a Topic, id: u128) -> Pending<'a, Result<Outcome>> {
        Box::pin(async move {
            let due_ms = self.topics.now_ms().await?;
            let resume = |txn: Transaction| async move {
                match rows::find(&txn, topic.id, id).await? {
                    Ok(Waiting { state: State::Delayed, .. }) => Ok(Outcome::NotFound),
                    Ok(waiting) => {
                        rows::remove(&txn, topic.id, &waiting);
                        let half = Waiting { state: State::Half, checks: 0, due_ms, ..waiting };
                        rows::insert(&txn, topic.id, &half);
                        Ok(Outcome::Done)
                    }
                    Err(outcome) => Ok(outcome),
                }
            };
            self.db().transact(resume).await
        })
    }

    /// Up to `limit` messages in a state, in the order of their ids.
    pub fn list<'a>(
        &'a self,
        topic: &'a Topic,
        state: State,
        after: Option<u128>,
        limit: usize,
    ) -> Pending<'a, Result<Vec<Waiting>>> {
        Box::pin(async move {
            let mut range = Range::prefix(rows::prefix(state.tag(), topic.id)).limit(limit);
            if let Some(id) = after {
                range = range.after(rows::key(state.tag(), topic.id, id));
            }
            let found = self.db().range(&BUCKET, &range).await?;
            found.into_iter().map(|(_, row)| Waiting::decode(state, row)).collect()
        })
    }

    /// The record of a message, unless it has just been released or dropped.
    pub async fn record(&self, topic: &Topic, waiting: &Waiting) -> Result<Option<Record>> {
        let records = rows::records(self.db(), &[Timer::of(topic.id, waiting)]).await?;
        Ok(records.and_then(|mut records| records.pop()))
    }

    /// The bytes of all records that wait in a topic.
    pub(crate) async fn stored_bytes(&self, topic: u128) -> Result<u64> {
        const PAGE_ROWS: usize = 1_000;
        let mut bytes = 0;
        for state in rows::STATES {
            let mut range = Range::prefix(rows::prefix(state.tag(), topic)).limit(PAGE_ROWS);
            loop {
                let page = self.db().range(&BUCKET, &range).await?;
                for (_, row) in &page {
                    bytes += u64::from(Waiting::decode(state, row.clone())?.bytes);
                }
                let Some((last, _)) = page.get(PAGE_ROWS - 1) else { break };
                range = range.after(last);
            }
        }
        Ok(bytes)
    }

    /// Counts messages towards their topic's quota. `bytes` runs only if it has one.
    async fn charge(&self, to: &Partition, bytes: impl FnOnce() -> Result<u64>) -> Result<()> {
        if to.topic().config.quota_bytes().is_none() {
            return Ok(());
        }
        Box::pin(quota::charge(&self.topics, to, Stored::Held, bytes()?)).await
    }

    async fn store(&self, to: &Partition, messages: Vec<(Waiting, &Record)>) -> Result<Outcome> {
        let mut encoded = Vec::new();
        for (waiting, record) in messages {
            let batch = Batch::encode(std::slice::from_ref(record), Compression::None);
            // What the partition would refuse must be refused now, while the producer listens.
            to.admit(&batch).await?;
            encoded.push((Waiting { bytes: batch.bytes().len() as u32, ..waiting }, batch));
        }
        let (topic, encoded) = (to.topic().id, &encoded);
        let write = &|txn: &Transaction, waiting: &Waiting, batch: &Batch| {
            rows::insert(txn, topic, waiting);
            Timer::of(topic, waiting).set_body(txn, batch);
        };
        // Ids are new unless the producer is repeating its request, so the first try reads nothing.
        let keys = || encoded.iter().flat_map(|(it, _)| rows::keys_of(topic, it.id));
        let first = &encoded[0].0;
        let mut absent: Vec<_> = keys().map(|key| (key, Version::ABSENT)).collect();
        absent.swap(0, first.state.index());
        let write_all = |txn: &Transaction| encoded.iter().for_each(|it| write(txn, &it.0, &it.1));
        match self.db().commit_if(&BUCKET, &absent, write_all).await {
            Ok(version) => {
                if first.state == State::Half {
                    self.recent.insert(topic, first.clone(), version);
                }
                return Ok(Outcome::Done);
            }
            Err(db::Error::Conflict) => {}
            Err(error) => return Err(error.into()),
        }
        let store = |txn: Transaction| async move {
            txn.get_many(&BUCKET, keys().collect()).await?;
            let mut outcome = Outcome::Done;
            for (waiting, batch) in encoded {
                match rows::find(&txn, topic, waiting.id).await? {
                    Err(Outcome::NotFound) => write(&txn, waiting, batch),
                    Err(dropped @ Outcome::Decided(Decision::Rollback)) => outcome = dropped,
                    Ok(_) | Err(_) => {}
                }
            }
            Ok(outcome)
        };
        self.db().transact(store).await
    }

    fn db(&self) -> &Database {
        self.topics.database()
    }
}

fn stored_size(record: &Record) -> u64 {
    Batch::encode(std::slice::from_ref(record), Compression::None).bytes().len() as u64
}

fn waiting(to: &Partition, id: u128, state: State, stored_ms: u64, due_ms: u64) -> Waiting {
    let (partition, check_url) = (to.index(), String::new());
    Waiting { id, state, partition, stored_ms, due_ms, checks: 0, check_url, bytes: 0 }
}

/// When a record is due by its headers. Without one, it is due now.
pub(crate) fn due_ms(record: &Record, now_ms: u64) -> Result<u64> {
    let (name, start_ms) = match record.header(DELAY_HEADER) {
        Some(_) => (DELAY_HEADER, now_ms),
        None => (DELIVER_AT_HEADER, 0),
    };
    let Some(text) = record.header(name) else { return Ok(now_ms) };
    let due_ms = str::from_utf8(text).ok().and_then(|it| start_ms.checked_add(it.parse().ok()?));
    let why = || format!("the header {name} must be decimal milliseconds, at most a year ahead");
    let valid = due_ms.filter(|due_ms| *due_ms <= now_ms + DELAY_MS_MAX);
    Ok(valid.ok_or_else(|| BatchError::Record(record.offset, why()))?.max(now_ms))
}
