//! Keeps a topic's records and held messages within its `quota.bytes`.
//!
//! A node that is asked to store something in such a topic measures it at most once a second, and
//! adds what it has admitted since. It does not know what other nodes have admitted in that second,
//! so a topic can exceed its quota by that much. A topic without a quota is never measured.
//!
//! Logs know their sizes. Held messages must be listed, so that happens in the background, and the
//! less often the longer it takes.

use crate::catalog::FAN_OUT;
use crate::held::Held;
use crate::{Error, Partition, Result, Topic, Topics};
use futures_util::{StreamExt, stream};
use handle::locked;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// For how long a measurement is used, and how long it waits for an answer.
const PERIOD: Duration = Duration::from_secs(1);
/// The pause after held messages were listed is this many times as long as that took.
const LISTING_PAUSE_FACTOR: u32 = 50;
/// A node forgets a topic that it has not measured for so long.
const IDLE_MAX: Duration = Duration::from_secs(600);
/// What a log stores with each batch.
const FRAME_BYTES: u64 = 29;

/// What a node knows of the sizes of the topics that have a quota, by their ids.
#[derive(Clone, Debug, Default)]
pub struct Meters(Arc<Mutex<BTreeMap<u128, Arc<tokio::sync::Mutex<Meter>>>>>);

/// What is to be stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stored {
    /// A batch in the partition.
    Records,
    /// A batch that only deletes keys of a compacted topic. It makes room in the end, and it is never
    /// larger than what it deletes, so it may fill the quota a second time.
    Tombstones,
    /// Delayed or half messages.
    Held,
}

#[derive(Debug, Default)]
struct Meter {
    /// When the sizes must be measured again.
    due: Duration,
    /// By partition. One that does not answer keeps its last size.
    log_bytes: Vec<u64>,
    held_bytes: u64,
    /// The sum of those.
    bytes: u64,
    listing_due: Duration,
    listing: Option<Listing>,
}

/// A listing of held messages that is under way.
#[derive(Debug)]
struct Listing {
    /// The meter's held bytes when it began.
    bytes_before: u64,
    /// The bytes that it has found, and when the next listing is due.
    result: oneshot::Receiver<(u64, Duration)>,
}

/// Counts bytes towards the quota of a partition's topic, or refuses them.
pub async fn charge(topics: &Topics, to: &Partition, what: Stored, bytes: u64) -> Result<()> {
    let topic = to.topic();
    let Some(quota) = topic.config.quota_bytes() else { return Ok(()) };
    let (meter, bytes) = (topics.0.meters.of(topics, topic), bytes + FRAME_BYTES);
    let mut meter = meter.lock().await;
    meter.refresh(topics, topic).await;
    let limit = if what == Stored::Tombstones { quota.saturating_mul(2) } else { quota };
    if meter.bytes + bytes > limit {
        return Err(Error::QuotaExceeded { topic: topic.name.clone(), used: meter.bytes, quota });
    }
    match what {
        Stored::Held => meter.held_bytes += bytes,
        Stored::Records | Stored::Tombstones => meter.log_bytes[to.index() as usize] += bytes,
    }
    meter.bytes += bytes;
    Ok(())
}

/// The bytes that count towards a topic's quota, if it has one.
pub async fn used_bytes(topics: &Topics, topic: &Arc<Topic>) -> Option<u64> {
    topic.config.quota_bytes()?;
    let meter = topics.0.meters.of(topics, topic);
    let mut meter = meter.lock().await;
    meter.refresh(topics, topic).await;
    Some(meter.bytes)
}

impl Meters {
    fn of(&self, topics: &Topics, topic: &Topic) -> Arc<tokio::sync::Mutex<Meter>> {
        let mut all = locked(&self.0);
        if !all.contains_key(&topic.id) {
            let now = topics.database().now();
            let is_idle = |meter: &Meter| meter.due + IDLE_MAX < now;
            all.retain(|_, it| {
                Arc::strong_count(it) > 1 || !it.try_lock().is_ok_and(|it| is_idle(&it))
            });
        }
        all.entry(topic.id).or_default().clone()
    }
}

impl Meter {
    async fn refresh(&mut self, topics: &Topics, topic: &Arc<Topic>) {
        let (db, count) = (topics.database(), topic.partitions as usize);
        if db.now() < self.due && count <= self.log_bytes.len() {
            return;
        }
        // A message that is released in between is counted twice, and not missed.
        self.refresh_held(topics, topic.id).await;
        self.log_bytes.resize(count.max(self.log_bytes.len()), 0);
        let measure = |one: Partition| async move { db.within(PERIOD, one.log().bounds()).await };
        let measured = stream::iter(topics.partitions(topic)).map(measure).buffered(FAN_OUT);
        for (index, bounds) in measured.collect::<Vec<_>>().await.into_iter().enumerate() {
            if let Some(Ok(bounds)) = bounds {
                self.log_bytes[index] = bounds.bytes;
            }
        }
        self.bytes = self.held_bytes + self.log_bytes.iter().sum::<u64>();
        self.due = db.now() + PERIOD;
    }

    async fn refresh_held(&mut self, topics: &Topics, topic: u128) {
        let db = topics.database();
        if let Some(listing) = &mut self.listing {
            match listing.result.try_recv() {
                Err(TryRecvError::Empty) => return,
                result => self.end_listing(result.ok()),
            }
        }
        if db.now() < self.listing_due {
            return;
        }
        let ((sender, result), topics) = (oneshot::channel(), topics.clone());
        db.spawn(async move {
            let (db, began) = (topics.database(), topics.database().now());
            if let Ok(bytes) = Held::new(&topics).stored_bytes(topic).await {
                let pause = db.now().saturating_sub(began) * LISTING_PAUSE_FACTOR;
                sender.send((bytes, db.now() + pause)).ok();
            }
        });
        let listing = self.listing.insert(Listing { bytes_before: self.held_bytes, result });
        if let Some(result) = db.within(PERIOD / 4, &mut listing.result).await {
            self.end_listing(result.ok());
        }
    }

    fn end_listing(&mut self, result: Option<(u64, Duration)>) {
        if let Some((listing, (bytes, due))) = self.listing.take().zip(result) {
            self.held_bytes = bytes + (self.held_bytes - listing.bytes_before);
            self.listing_due = due;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::held::Decision;
    use crate::tests::{partition, record};

    fn is_refused<T>(result: Result<T>) -> bool {
        matches!(result, Err(Error::QuotaExceeded { .. }))
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_topic_takes_records_again_once_some_are_deleted() {
        let (topics, partition) = partition(&[("quota.bytes", "500000")]).await;
        let large = [record("k", &"x".repeat(200_000), 0)];
        partition.produce(&large).await.unwrap();
        partition.produce(&large).await.unwrap();
        assert!(is_refused(partition.produce(&large).await));
        let elsewhere = Topics::new(topics.database()).partition(partition.topic(), 0).unwrap();
        assert!(is_refused(elsewhere.produce(&large).await));
        let stored = partition.bounds().await.unwrap().bytes;
        assert_eq!(used_bytes(&topics, partition.topic()).await, Some(stored));

        partition.delete_before(1).await.unwrap();
        tokio::time::sleep(2 * PERIOD).await;
        assert_eq!(partition.produce(&large).await.unwrap().offset, 2);
    }

    #[tokio::test(start_paused = true)]
    async fn held_messages_count_until_they_are_dropped() {
        let (topics, partition) = partition(&[("quota.bytes", "1500")]).await;
        let (held, message) = (Held::new(&topics), record("k", &"x".repeat(1_000), 0));
        held.prepare(&partition, 1, &message, 3_600_000, "").await.unwrap();
        for _ in 0..2 {
            assert!(is_refused(held.delay(&partition, 2, &message, u64::MAX >> 1).await));
            tokio::time::sleep(2 * PERIOD).await;
        }
        held.decide(partition.topic(), 1, Decision::Rollback).await.unwrap();
        tokio::time::sleep(2 * PERIOD).await;
        held.delay(&partition, 2, &message, u64::MAX >> 1).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn the_keys_of_a_full_compacted_topic_can_be_deleted() {
        let (_, partition) =
            partition(&[("quota.bytes", "150"), ("cleanup.policy", "compact")]).await;
        partition.produce(&[record("a", "1", 0)]).await.unwrap();
        assert!(is_refused(partition.produce(&[record("a", "", 0), record("b", "2", 0)]).await));
        partition.produce(&[record("a", "", 0)]).await.unwrap();
    }

    #[tokio::test]
    async fn a_topic_without_a_quota_is_not_measured() {
        let (topics, partition) = partition(&[]).await;
        partition.produce(&[record("a", "1", 0)]).await.unwrap();
        assert!(topics.0.meters.0.lock().unwrap().is_empty());
    }
}
