//! What the consumers of one topic share on one node. None of it is needed for correctness.

use super::{Queue, Queues};
use crate::{Partition, Topic};
use handle::db::log::Read;
use handle::locked;
use kit::resources::tasks::supervise;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::watch;

const WAIT_MS: u32 = 10_000;
/// The partitions are followed for this long after the last receive began.
const LINGER: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct Tail {
    /// The last stable offset of each partition, or the largest number while it is unknown.
    pub ends: Vec<AtomicU64>,
    changed: watch::Sender<()>,
    used: Mutex<Duration>,
    groups: Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<Turn>>>>,
}

/// A group's consumers on one node take turns, since their transactions would conflict.
#[derive(Debug, Default)]
pub struct Turn {
    /// The partition that is read first next time.
    pub partition: u32,
    /// All timers before this time have been handled.
    pub drained_ms: u64,
    /// When the timers were last read from their very beginning.
    pub rescanned_ms: u64,
}

impl Tail {
    pub fn wake(&self) {
        self.changed.send_replace(());
    }

    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    pub fn turn(&self, queue: &Queue) -> Arc<tokio::sync::Mutex<Turn>> {
        let mut groups = locked(&self.groups);
        if groups.len() >= 1_000 && !groups.contains_key(&queue.group) {
            groups.retain(|_, turn| Arc::strong_count(turn) > 1);
        }
        groups.entry(queue.group.clone()).or_default().clone()
    }
}

impl Queues {
    pub(super) fn tail(&self, topic: &Arc<Topic>) -> Arc<Tail> {
        let (db, mut tails) = (self.topics.database(), locked(&self.tails));
        let known = tails.get(&topic.id).and_then(Weak::upgrade);
        if let Some(tail) = known.filter(|tail| tail.ends.len() >= topic.partitions as usize) {
            let mut used = locked(&tail.used);
            // After that time, some of its tasks may have ended.
            if db.now() < *used + LINGER {
                *used = db.now();
                return tail.clone();
            }
        }
        let tail = Arc::new(Tail {
            ends: (0..topic.partitions).map(|_| AtomicU64::new(u64::MAX)).collect(),
            changed: watch::Sender::new(()),
            used: Mutex::new(db.now()),
            groups: Mutex::default(),
        });
        tails.retain(|_, tail| tail.strong_count() > 0);
        tails.insert(topic.id, Arc::downgrade(&tail));
        for partition in self.topics.partitions(topic) {
            let (this, tail) = (self.clone(), tail.clone());
            let follow = move || this.clone().follow(tail.clone(), partition.clone());
            db.spawn(supervise("topics-tail", follow));
        }
        tail
    }

    async fn follow(self, tail: Arc<Tail>, partition: Partition) {
        let (db, end) = (self.topics.database(), &tail.ends[partition.index() as usize]);
        while db.now() < *locked(&tail.used) + LINGER {
            let bounds = match end.load(Relaxed) {
                u64::MAX => partition.bounds().await,
                offset => {
                    let wait = Read { offset, bytes_max: 0, committed: true, wait_ms: WAIT_MS };
                    partition.read(wait).await.map(|found| found.bounds)
                }
            };
            let stable = bounds.as_ref().map_or(u64::MAX, |bounds| bounds.stable);
            if end.swap(stable, Relaxed) != stable {
                tail.wake();
            }
            if bounds.is_err() {
                db.sleep(Duration::from_secs(1)).await;
            }
        }
    }
}
