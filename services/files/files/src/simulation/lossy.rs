//! A database in memory that leaves the outcome of some writes unknown.

use base::KeyRange;
use bytes::Bytes;
use handle::db::log::LogBackend;
use handle::db::{Backend, Bucket, Changes, Commit, Error, Memory, Page, Position};
use handle::db::{Shard, Version, Versioned, Write};
use handle::{Later, World};
use std::sync::Arc;
use std::time::Duration;

type Reply<T> = Later<Result<T, Error>>;

pub struct Lossy {
    pub memory: Memory,
    pub world: Arc<dyn World>,
    /// Writes are reliable from this time on.
    pub until: Duration,
}

impl Lossy {
    /// A write without an answer is lost, or takes effect at once, or does so a little later.
    fn send<T: Send + 'static>(&self, write: Reply<T>) -> Reply<T> {
        let (world, draw) = (&self.world, self.world.random() % 100);
        if draw >= 3 || world.now() >= self.until {
            return write;
        }
        let delay = world.sleep(Duration::from_millis((draw / 2) * (world.random() % 300)));
        if draw > 0 {
            world.spawn(Box::pin(async move {
                delay.await;
                drop(write.await);
            }));
        }
        let timeout = world.sleep(Duration::from_millis(10));
        Box::pin(async move {
            timeout.await;
            Err(Error::Unknown("no answer came".into()))
        })
    }
}

impl Backend for Lossy {
    fn get(
        &self,
        bucket: Bucket,
        keys: Vec<Bytes>,
        time: Duration,
    ) -> Reply<Vec<Option<Versioned>>> {
        self.memory.get(bucket, keys, time)
    }

    fn scan(&self, bucket: Bucket, keys: KeyRange, limit: usize, time: Duration) -> Reply<Page> {
        self.memory.scan(bucket, keys, limit, time)
    }

    fn scan_backward(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        time: Duration,
    ) -> Reply<Page> {
        self.memory.scan_backward(bucket, keys, limit, time)
    }

    /// A node's map may be outdated, so any answer must be harmless.
    fn shards(&self, _: Bucket, keys: KeyRange, _: Duration) -> Reply<Vec<Shard>> {
        let end = Some(Bytes::from(["o", "p", "w", "w"][self.world.random() as usize % 4]));
        let keys = keys.and(&KeyRange { start: Bytes::new(), end });
        Box::pin(std::future::ready(Ok(vec![Shard { keys, leader: Some(1), bytes: 0 }])))
    }

    fn position(&self, bucket: Bucket, keys: KeyRange, time: Duration) -> Reply<Position> {
        self.memory.position(bucket, keys, time)
    }

    fn changes(
        &self,
        bucket: Bucket,
        prefix: Bytes,
        after: Position,
        wait: Duration,
        time: Duration,
    ) -> Reply<Changes> {
        self.memory.changes(bucket, prefix, after, wait, time)
    }

    fn commit(&self, commit: Commit, time: Duration) -> Reply<()> {
        self.send(self.memory.commit(commit, time))
    }

    fn compare_and_set(
        &self,
        bucket: Bucket,
        key: Bytes,
        expected: Version,
        write: Write,
        rest: Commit,
        time: Duration,
    ) -> Reply<Version> {
        self.send(self.memory.compare_and_set(bucket, key, expected, write, rest, time))
    }

    fn add(&self, bucket: Bucket, key: Bytes, amount: i64, time: Duration) -> Reply<i64> {
        self.send(self.memory.add(bucket, key, amount, time))
    }

    fn time(&self, time: Duration) -> Reply<Duration> {
        self.memory.time(time)
    }

    fn logs(&self) -> &dyn LogBackend {
        self.memory.logs()
    }
}
