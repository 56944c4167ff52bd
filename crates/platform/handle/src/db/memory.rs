//! A [`Backend`] without a cluster, for the unit tests of services.

use super::log::LogBackend;
use super::memory_logs::MemoryLogs;
use super::{
    Backend, Bucket, Change, Changes, Commit, Error, Page, Position, Version, Versioned, Write,
};
use crate::task::locked;
use crate::world::{Later, World};
use base::KeyRange;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The cluster's time when the world's clock shows zero.
pub(super) const EPOCH: Duration = Duration::from_secs(1_800_000_000);
/// How often a watch looks for changes.
pub(super) const POLL: Duration = Duration::from_millis(5);
/// The number of its only shard.
const SHARD: u64 = 0;

/// All buckets in one map. It never fails, and it remembers every change. Each request lets other
/// tasks run first, so concurrent transactions conflict as they do on a cluster.
#[derive(Clone)]
pub struct Memory {
    world: Arc<dyn World>,
    store: Arc<Mutex<Store>>,
    logs: MemoryLogs,
}

#[derive(Default)]
struct Store {
    now: Duration,
    /// Each with the time at which it expires.
    rows: BTreeMap<(Bucket, Bytes), (Versioned, Option<Duration>)>,
    /// The change at index `i` has the version `i + 1`.
    log: Vec<(Bucket, Change)>,
}

impl Memory {
    /// An empty store that takes its time from `world`.
    pub fn new(world: Arc<dyn World>) -> Memory {
        Memory { logs: MemoryLogs::new(Arc::clone(&world)), world, store: Arc::default() }
    }

    /// The same store for another node, whose requests wait in `world`. The clocks must agree.
    #[must_use]
    pub fn on(&self, world: Arc<dyn World>) -> Memory {
        Memory { world, ..self.clone() }
    }

    fn request<T>(
        &self,
        work: impl FnOnce(&mut Store) -> Result<T, Error> + Send + 'static,
    ) -> Later<Result<T, Error>> {
        let memory = self.clone();
        Box::pin(async move {
            memory.world.sleep(Duration::ZERO).await;
            let mut store = locked(&memory.store);
            store.now = memory.world.now();
            work(&mut store)
        })
    }
}

impl Store {
    fn live<'a>(&self, (row, expires): &'a (Versioned, Option<Duration>)) -> Option<&'a Versioned> {
        expires.is_none_or(|at| self.now < at).then_some(row)
    }

    fn get(&self, bucket: &Bucket, key: &Bytes) -> Option<Versioned> {
        self.live(self.rows.get(&(bucket.clone(), key.clone()))?).cloned()
    }

    fn version(&self, bucket: &Bucket, key: &Bytes) -> Version {
        self.get(bucket, key).map_or(Version::ABSENT, |row| row.version)
    }

    fn write(&mut self, bucket: Bucket, key: Bytes, write: Write) -> Version {
        let version = Version(self.log.len() as u64 + 1);
        self.log.push((bucket.clone(), Change { key: key.clone(), version, value: write.value() }));
        match write {
            Write::Set { value, ttl } => {
                let expires = ttl.map(|ttl| self.now + ttl);
                self.rows.insert((bucket, key), (Versioned { value, version }, expires));
                version
            }
            Write::Delete => {
                self.rows.remove(&(bucket, key));
                Version::ABSENT
            }
        }
    }

    fn commit(&mut self, Commit { keys, ranges, writes }: Commit) -> Result<(), Error> {
        let holds = keys.iter().all(|(bucket, key, read)| self.version(bucket, key) == *read)
            && ranges.iter().all(|it| self.changes(&it.bucket, &it.keys, &it.before).is_empty());
        if !holds {
            return Err(Error::Conflict);
        }
        for (bucket, key, write) in writes {
            self.write(bucket, key, write);
        }
        Ok(())
    }

    fn position(&self) -> Position {
        Position([(SHARD, self.log.len() as u64)].into())
    }

    fn changes(&self, bucket: &Bucket, keys: &KeyRange, after: &Position) -> Vec<Change> {
        let newer = self.log.iter().skip(after.0.get(&SHARD).map_or(0, |at| *at as usize));
        let inside = newer.filter(|(of, change)| of == bucket && keys.contains(&change.key));
        inside.map(|(_, change)| change.clone()).collect()
    }
}

impl Backend for Memory {
    fn get(
        &self,
        bucket: Bucket,
        keys: Vec<Bytes>,
        _: Duration,
    ) -> Later<Result<Vec<Option<Versioned>>, Error>> {
        self.request(move |store| Ok(keys.iter().map(|key| store.get(&bucket, key)).collect()))
    }

    fn scan(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        _: Duration,
    ) -> Later<Result<Page, Error>> {
        self.request(move |store| {
            let from = store.rows.range((bucket.clone(), keys.start.clone())..);
            let inside = from.take_while(|((of, key), _)| *of == bucket && keys.contains(key));
            let mut live = inside
                .filter_map(|((_, key), row)| Some((key.clone(), store.live(row)?.value.clone())));
            let entries = live.by_ref().take(limit).collect();
            Ok(Page { entries, next: live.next().map(|(key, _)| key) })
        })
    }

    fn scan_backward(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        _: Duration,
    ) -> Later<Result<Page, Error>> {
        self.request(move |store| {
            let end = match &keys.end {
                Some(end) => (bucket.clone(), end.clone()),
                // No bucket sorts between this one and its name with a zero appended.
                None => (Bucket(format!("{}\0", bucket.name()).into()), Bytes::new()),
            };
            let until = store.rows.range(..end).rev();
            let inside = until.take_while(|((of, key), _)| *of == bucket && keys.contains(key));
            let mut live = inside
                .filter_map(|((_, key), row)| Some((key.clone(), store.live(row)?.value.clone())));
            let entries = live.by_ref().take(limit).collect();
            let next = live.next().map(|(key, _)| [&key[..], &[0]].concat().into());
            Ok(Page { entries, next })
        })
    }

    fn position(&self, _: Bucket, _: KeyRange, _: Duration) -> Later<Result<Position, Error>> {
        self.request(|store| Ok(store.position()))
    }

    fn changes(
        &self,
        bucket: Bucket,
        prefix: Bytes,
        after: Position,
        _: Duration,
        _: Duration,
    ) -> Later<Result<Changes, Error>> {
        let memory = self.clone();
        Box::pin(async move {
            memory.world.sleep(POLL).await;
            let store = locked(&memory.store);
            let changes = store.changes(&bucket, &KeyRange::of_prefix(&prefix), &after);
            Ok(Changes { changes, missed: false, position: store.position() })
        })
    }

    fn commit(&self, commit: Commit, _: Duration) -> Later<Result<(), Error>> {
        self.request(move |store| store.commit(commit))
    }

    fn compare_and_set(
        &self,
        bucket: Bucket,
        key: Bytes,
        expected: Version,
        write: Write,
        rest: Commit,
        _: Duration,
    ) -> Later<Result<Version, Error>> {
        self.request(move |store| match store.version(&bucket, &key) == expected {
            true => store.commit(rest).map(|()| store.write(bucket, key, write)),
            false => Err(Error::Conflict),
        })
    }

    fn add(
        &self,
        bucket: Bucket,
        key: Bytes,
        amount: i64,
        _: Duration,
    ) -> Later<Result<i64, Error>> {
        self.request(move |store| {
            let number = |row: Versioned| str::from_utf8(&row.value).ok()?.parse::<i64>().ok();
            let sum = store.get(&bucket, &key).map_or(Some(0), number);
            let sum = sum.and_then(|old| old.checked_add(amount));
            let sum =
                sum.ok_or_else(|| Error::Refused("the result is no 64-bit integer".into()))?;
            store.write(bucket, key, Write::set(sum.to_string()));
            Ok(sum)
        })
    }

    fn time(&self, _: Duration) -> Later<Result<Duration, Error>> {
        self.request(|store| Ok(EPOCH + store.now))
    }

    fn logs(&self) -> &dyn LogBackend {
        &self.logs
    }
}
