//! A topic as a work queue: each message is acknowledged by itself.
//!
//! A consumer group has a *cursor* in each partition. Receiving moves the cursor and writes one row
//! for each message that it hands out. The message is then invisible for a while. An
//! acknowledgement deletes the row; otherwise the message is delivered again when its time is over,
//! and after its last attempt it becomes a *dead letter*. Rows name messages by their offsets and
//! hold no bodies.
//!
//! In a FIFO topic, the unacknowledged messages with the same key form a linked list, and only its
//! head is ever delivered. Other keys are not held up.
//!
//! Every step is a transaction, so consumers of one group may use different nodes. Delivery is at
//! least once: if an answer is lost, its messages come again after their invisibility.
//!
//! | module | its job |
//! | --- | --- |
//! | `rows` | the layout of the bucket `_queues` |
//! | `start` | where a group begins |
//! | `standing` | how far a group is in a partition, and moving it |
//! | `receive` | hands out messages that are due again, and new ones |
//! | `tail` | follows the ends of a topic's partitions, to wake waiting consumers |
//! | `filter` | keeps a group's consumers to one filter |
//! | `dead` | dead letters |

mod dead;
mod filter;
mod receive;
mod rows;
mod standing;
mod start;
mod tail;
#[cfg(test)]
mod tests;

pub use dead::{DeadLetter, ORIGIN_HEADER};
pub use receive::{Delivery, Request};
pub use standing::Standing;

use crate::catalog::decode_row;
use crate::{Error, Result, Topic, Topics, lag};
use base::codec::Reader;
use handle::Pending;
use handle::db::{Database, Range, Transaction};
use handle::locked;
pub(crate) use rows::BUCKET;
use rows::{Entry, Keys};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use tail::Tail;

/// The longest name of a group. Its dead letters' topic is named after it.
const GROUP_BYTES_MAX: usize = 244;

/// The queues on one node. It checks no permissions, and it is cheap to clone.
#[derive(Clone, Debug)]
pub struct Queues {
    topics: Topics,
    /// Consumers go on receiving on a full disk.
    db: Database,
    tails: Arc<Mutex<BTreeMap<u128, Weak<Tail>>>>,
}

/// One group's queue on one topic.
#[derive(Clone, Debug)]
pub struct Queue {
    queues: Queues,
    topic: Arc<Topic>,
    group: String,
    keys: Keys,
    /// The partitions that it receives from, if not all.
    partitions: Option<Arc<BTreeSet<u32>>>,
    /// Where it begins if its group has no start.
    default_start: start::Start,
}

/// Where a message lies in its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Its partition.
    pub partition: u32,
    /// Its offset.
    pub offset: u64,
}

/// Names one delivery of a message. It is valid until the message is delivered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Receipt {
    /// The message.
    pub position: Position,
    /// Random for each delivery.
    pub token: u64,
}

/// What a consumer does with a message that it has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settlement {
    /// It is done. Repeating this succeeds.
    Acknowledge,
    /// It comes again after this many milliseconds from now, unless it is acknowledged by then.
    Hide(u64),
    /// Like `Hide`, but only if the consumer has not used `Hide` itself. It serves a server that
    /// renews on behalf of its client.
    Renew(u64),
    /// It becomes a dead letter.
    Reject,
}

/// How far a group is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The group's name.
    pub group: String,
    /// How many offsets it has not reached yet.
    pub backlog: u64,
    /// How many messages it has reached and not acknowledged, counted up to
    /// [`Progress::COUNT_MAX`].
    pub unacknowledged: usize,
    /// How many dead letters it has, counted likewise.
    pub dead: usize,
}

impl Progress {
    /// Where counting stops.
    pub const COUNT_MAX: usize = 1_000;
}

impl Queues {
    /// The queues on these topics. Keep one for each node.
    pub fn new(topics: &Topics) -> Queues {
        Queues { topics: topics.clone(), db: topics.database().essential(), tails: Arc::default() }
    }

    /// A group's queue. A new group begins with the oldest message, unless it has a start.
    pub fn queue(&self, topic: &Arc<Topic>, group: &str) -> Result<Queue> {
        check_group(group)?;
        let keys = Keys::new(topic.id, group);
        Ok(Queue {
            queues: self.clone(),
            topic: topic.clone(),
            group: group.into(),
            keys,
            partitions: None,
            default_start: start::Start::Earliest,
        })
    }

    /// The groups that have received from a topic.
    pub fn progress<'a>(&'a self, topic: &'a Arc<Topic>) -> Pending<'a, Result<Vec<Progress>>> {
        Box::pin(async move {
            let db = self.topics.database();
            let mut bounds = Vec::new();
            for partition in self.topics.partitions(topic) {
                bounds.push(partition.bounds().await?);
            }
            let mut list = Vec::new();
            for group in rows::groups(db, topic.id).await? {
                let queue = self.queue(topic, &group)?;
                let cursors =
                    queue.cursors().await?.into_iter().map(|at| at.unwrap_or(0)).zip(&bounds);
                let backlog =
                    cursors.map(|(at, it)| it.stable.saturating_sub(at.max(it.start))).sum();
                let count = async |tag| {
                    let range = Range::prefix(queue.keys.prefix(tag)).limit(Progress::COUNT_MAX);
                    db.range(&BUCKET, &range).await.map(|rows| rows.len())
                };
                let (unacknowledged, dead) = (count(rows::ENTRY).await?, count(rows::DEAD).await?);
                list.push(Progress { group, backlog, unacknowledged, dead });
            }
            Ok(list)
        })
    }

    /// Checks that no message still waits for a group. New partitions move keys, so a key's next
    /// message could overtake such a one. Those that a group has reached keep their order.
    pub(crate) async fn check_drained(&self, topic: &Arc<Topic>) -> Result<()> {
        let mut backlog = self.progress(topic).await?.iter().map(|group| group.backlog).max();
        if backlog.is_none() {
            backlog = Some(lag::largest_backlog(&self.topics, topic).await?);
        }
        match backlog.filter(|backlog| *backlog > 0) {
            None => Ok(()),
            Some(backlog) => Err(Error::InvalidPartitions(format!(
                "the FIFO topic {:?} has a backlog of {backlog}, which messages in new partitions \
                 would overtake; stop its producers and let every group catch up first",
                topic.name
            ))),
        }
    }
}

impl Queue {
    /// The same queue, receiving from these partitions only.
    #[must_use]
    pub fn only(&self, partitions: BTreeSet<u32>) -> Queue {
        Queue { partitions: Some(Arc::new(partitions)), ..self.clone() }
    }

    /// Settles deliveries with one transaction. Returns for each whether its receipt was valid.
    pub fn settle<'a>(
        &'a self,
        receipts: &'a [Receipt],
        how: Settlement,
    ) -> Pending<'a, Result<Vec<bool>>> {
        Box::pin(async move {
            let now_ms = self.queues.topics.now_ms().await?;
            if how == Settlement::Reject {
                return self.reject(receipts, now_ms).await;
            }
            let settle = |txn: Transaction| async move {
                let keys = receipts.iter().map(|receipt| self.keys.entry(receipt.position));
                txn.get_many(&BUCKET, keys.collect()).await?;
                let (mut valid, mut is_due) = (Vec::new(), false);
                for receipt in receipts {
                    let Some(entry) = self.keys.read(&txn, receipt.position).await? else {
                        valid.push(how == Settlement::Acknowledge);
                        continue;
                    };
                    let is_renewal = matches!(how, Settlement::Renew(_));
                    let is_valid = entry.is_held_by(receipt) && (entry.renewable || !is_renewal);
                    valid.push(is_valid);
                    match how {
                        _ if !is_valid => {}
                        Settlement::Hide(wait_ms) | Settlement::Renew(wait_ms) => {
                            let visible_ms = Some(now_ms.saturating_add(wait_ms));
                            let hidden = Entry { visible_ms, renewable: is_renewal, ..entry };
                            self.keys.write(&txn, Some(&entry), &hidden);
                            is_due |= wait_ms == 0;
                        }
                        _ => is_due |= self.keys.remove(&txn, &entry, now_ms).await?,
                    }
                }
                Result::Ok((valid, is_due))
            };
            let (valid, is_due) = self.db().transact(settle).await?;
            if is_due {
                self.wake();
            }
            Ok(valid)
        })
    }

    /// Forgets the group's progress and its dead letters, so that it begins again with the oldest
    /// message. Its consumers must be stopped.
    pub async fn reset(&self) -> Result<()> {
        self.forget().await?;
        self.begin_with_oldest().await
    }

    fn receives_from(&self, partition: u32) -> bool {
        self.partitions.as_ref().is_none_or(|only| only.contains(&partition))
    }

    async fn cursors(&self) -> Result<Vec<Option<u64>>> {
        let keys = (0..self.topic.partitions).map(|partition| self.keys.cursor(partition));
        let rows = self.db().get_many(&BUCKET, keys).await?;
        rows.into_iter()
            .map(|row| row.map(|row| decode_cursor(Some(row.value))).transpose())
            .collect()
    }

    /// Tells the consumers that wait on this node. Those on other nodes find out by polling.
    fn wake(&self) {
        if let Some(tail) = locked(&self.queues.tails).get(&self.topic.id).and_then(Weak::upgrade) {
            tail.wake();
        }
    }

    fn db(&self) -> &Database {
        &self.queues.db
    }
}

/// Checks that a queue's group could have this name.
pub fn check_group(group: &str) -> Result<()> {
    if group.len() > GROUP_BYTES_MAX || Topic::check_name(group).is_err() {
        return Err(Error::InvalidName(format!(
            "{group:?} is not a group's name: use 1 to {GROUP_BYTES_MAX} letters, digits and \
             . _ - %"
        )));
    }
    Ok(())
}

fn decode_cursor(row: Option<bytes::Bytes>) -> Result<u64> {
    row.map_or(Ok(0), |row| decode_row("a cursor", row, Reader::u64))
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}", self.partition, self.offset)
    }
}

impl std::fmt::Display for Receipt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{:x}", self.position, self.token)
    }
}

impl Position {
    /// The inverse of its display.
    pub fn parse(text: &str) -> Option<Position> {
        let (partition, offset) = text.split_once('-')?;
        Some(Position { partition: partition.parse().ok()?, offset: offset.parse().ok()? })
    }
}

impl Receipt {
    /// The inverse of its display.
    pub fn parse(text: &str) -> Option<Receipt> {
        let (position, token) = text.rsplit_once('-')?;
        let token = u64::from_str_radix(token, 16).ok()?;
        Some(Receipt { position: Position::parse(position)?, token })
    }
}
