//! A database in memory whose answers take a round trip, and that notes what it is asked.

use crate::namespace::FILES;
use base::KeyRange;
use bytes::Bytes;
use handle::db::log::LogBackend;
use handle::db::{Backend, Bucket, Changes, Commit, Error, Memory, Page, Position, Shard};
use handle::db::{Version, Versioned, Write};
use handle::{Later, locked};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// It is longer than a call between the nodes of a `MemoryCluster`.
pub const TRIP: Duration = Duration::from_millis(100);

type Reply<T> = Later<Result<T, Error>>;

pub struct Distant {
    pub memory: Memory,
    /// Where a second shard of the files begins, if there is one.
    pub border: Option<&'static str>,
    /// The reads and commits of the files, each with the kinds of rows that it reads or checks.
    pub requests: Arc<Mutex<Vec<String>>>,
}

impl Distant {
    fn note<'a>(&self, verb: &str, keys: impl Iterator<Item = (&'a Bucket, &'a Bytes)>) {
        let kinds = keys.filter(|(bucket, _)| **bucket == FILES).map(|(_, key)| char::from(key[0]));
        let kinds = String::from_iter(kinds);
        if !kinds.is_empty() {
            locked(&self.requests).push(format!("{verb} {kinds}"));
        }
    }
}

/// The request takes effect at once, so a read is as old as it can be when it is answered.
fn delayed<T: Send + 'static>(reply: Reply<T>) -> Reply<T> {
    Box::pin(async {
        let result = reply.await;
        tokio::time::sleep(TRIP).await;
        result
    })
}

impl Backend for Distant {
    fn get(
        &self,
        bucket: Bucket,
        keys: Vec<Bytes>,
        time: Duration,
    ) -> Reply<Vec<Option<Versioned>>> {
        self.note("read", keys.iter().map(|key| (&bucket, key)));
        delayed(self.memory.get(bucket, keys, time))
    }

    fn scan(&self, bucket: Bucket, keys: KeyRange, limit: usize, time: Duration) -> Reply<Page> {
        delayed(self.memory.scan(bucket, keys, limit, time))
    }

    fn scan_backward(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        time: Duration,
    ) -> Reply<Page> {
        delayed(self.memory.scan_backward(bucket, keys, limit, time))
    }

    fn shards(&self, _: Bucket, keys: KeyRange, _: Duration) -> Reply<Vec<Shard>> {
        let border = Bytes::from(self.border.unwrap_or("z"));
        let first = KeyRange { start: Bytes::new(), end: Some(border.clone()) };
        let parts = [first, KeyRange { start: border, end: None }].map(|all| keys.and(&all));
        let parts = parts.into_iter().filter(|keys| !keys.is_empty());
        let shards = parts.map(|keys| Shard { keys, leader: Some(1), bytes: 0 }).collect();
        Box::pin(std::future::ready(Ok(shards)))
    }

    fn position(&self, bucket: Bucket, keys: KeyRange, time: Duration) -> Reply<Position> {
        delayed(self.memory.position(bucket, keys, time))
    }

    fn changes(
        &self,
        bucket: Bucket,
        prefix: Bytes,
        after: Position,
        wait: Duration,
        time: Duration,
    ) -> Reply<Changes> {
        delayed(self.memory.changes(bucket, prefix, after, wait, time))
    }

    fn commit(&self, commit: Commit, time: Duration) -> Reply<()> {
        self.note("commit", commit.keys.iter().map(|(bucket, key, _)| (bucket, key)));
        delayed(self.memory.commit(commit, time))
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
        delayed(self.memory.compare_and_set(bucket, key, expected, write, rest, time))
    }

    fn add(&self, bucket: Bucket, key: Bytes, amount: i64, time: Duration) -> Reply<i64> {
        delayed(self.memory.add(bucket, key, amount, time))
    }

    fn time(&self, time: Duration) -> Reply<Duration> {
        self.memory.time(time)
    }

    fn logs(&self) -> &dyn LogBackend {
        self.memory.logs()
    }
}
