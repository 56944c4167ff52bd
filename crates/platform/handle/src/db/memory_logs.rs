//! The logs of [`Memory`](super::Memory): the real state machine, with its files in memory.

use super::Error;
use super::log::{
    Answer, Generation, LogBackend, LogId, PARTITIONS_MAX, Placement, Query, Rejection, Write,
};
use super::memory::{EPOCH, POLL};
use crate::task::locked;
use crate::world::{Later, World};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use topic_log::MemoryLog;

type Logs = BTreeMap<LogId, MemoryLog>;

const MISSING: Answer = Answer::Rejected(Rejection::NoSuchLog);

#[derive(Clone)]
pub(super) struct MemoryLogs {
    world: Arc<dyn World>,
    logs: Arc<Mutex<Logs>>,
    /// Of each set that has ever had a log.
    generations: Arc<Mutex<BTreeMap<u128, Generation>>>,
}

impl MemoryLogs {
    pub fn new(world: Arc<dyn World>) -> MemoryLogs {
        MemoryLogs { world, logs: Arc::default(), generations: Arc::default() }
    }

    fn request<T>(
        &self,
        work: impl FnOnce(&mut Logs, u64) -> Result<T, Error> + Send + 'static,
    ) -> Later<Result<T, Error>> {
        let MemoryLogs { world, logs, .. } = self.clone();
        Box::pin(async move {
            world.sleep(Duration::ZERO).await;
            work(&mut locked(&logs), (EPOCH + world.now()).as_millis() as u64)
        })
    }
}

impl LogBackend for MemoryLogs {
    fn create(&self, set: u128, count: u32, _: Duration) -> Later<Result<(), Error>> {
        let generations = self.generations.clone();
        self.request(move |logs, _| {
            if !(1..=PARTITIONS_MAX).contains(&count) {
                return Err(Error::Refused(format!("a set has 1 to {PARTITIONS_MAX} logs")));
            }
            if !logs.contains_key(&LogId { set, partition: count - 1 }) {
                locked(&generations).entry(set).or_default().0 += 1;
            }
            for partition in 0..count {
                logs.entry(LogId { set, partition }).or_default();
            }
            Ok(())
        })
    }

    /// There is one copy in memory, whatever is asked for.
    fn set_replicas(&self, _: u128, _: Option<u8>, _: Duration) -> Later<Result<(), Error>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn delete(&self, set: u128, _: Duration) -> Later<Result<(), Error>> {
        self.request(move |logs, _| {
            logs.retain(|log, _| log.set != set);
            Ok(())
        })
    }

    fn compare_and_delete(
        &self,
        set: u128,
        seen: Generation,
        _: Duration,
    ) -> Later<Result<Option<Generation>, Error>> {
        let generations = self.generations.clone();
        self.request(move |logs, _| {
            let current = locked(&generations).get(&set).copied();
            if current > Some(seen) && logs.contains_key(&LogId { set, partition: 0 }) {
                return Ok(current);
            }
            logs.retain(|log, _| log.set != set);
            Ok(None)
        })
    }

    fn list(&self, set: Option<u128>, _: Duration) -> Later<Result<Vec<Placement>, Error>> {
        self.request(move |logs, _| {
            let wanted = logs.keys().filter(|log| set.is_none_or(|set| log.set == set));
            Ok(wanted.map(|log| Placement { log: *log, leader: Some(1), nodes: vec![1] }).collect())
        })
    }

    fn write(&self, log: LogId, write: Write, _: Duration) -> Later<Result<Answer, Error>> {
        self.request(move |logs, now_ms| {
            Ok(logs.get_mut(&log).map_or(MISSING, |log| log.write(now_ms, &write)))
        })
    }

    fn query(&self, log: LogId, query: Query, _: Duration) -> Later<Result<Answer, Error>> {
        let MemoryLogs { world, logs, .. } = self.clone();
        Box::pin(async move {
            world.sleep(Duration::ZERO).await;
            if let Query::Read(read) = query {
                let until = world.now() + Duration::from_millis(read.wait_ms.into());
                let waits = |log: &MemoryLog| log.partition.must_wait(&read);
                while world.now() < until && locked(&logs).get(&log).is_some_and(waits) {
                    world.sleep(POLL).await;
                }
            }
            Ok(locked(&logs).get(&log).map_or(MISSING, |log| log.query(&query)))
        })
    }
}
