//! A database in memory with shards that can split and fail, and that can hold a write back.

use bytes::Bytes;
use handle::Later;
use handle::db::log::LogBackend;
use handle::db::{
    Backend, Bucket, Changes, ClusterVersion, Commit, Error, Memory, Page, Position, Shard,
    Version, Versioned, Write,
};
use std::future::{pending, ready};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use underpin_sql_store::KeyRange;

pub struct Sharded {
    memory: Memory,
    state: Mutex<State>,
}

#[derive(Default)]
pub struct State {
    /// The first keys of the shards after the first, in ascending order.
    pub splits: Vec<Bytes>,
    /// Writes to these keys fail.
    pub down: Option<KeyRange>,
    /// The next conditional write of this key gets no answer, and waits in `held`.
    pub holds: Option<Bytes>,
    pub held: Option<Later<Result<Version, Error>>>,
    pub carry: Option<Carry>,
    /// The node that leads all shards, and the keys and nodes of the requests to change that.
    pub leader: Option<u64>,
    pub moves: Vec<(Bytes, u64)>,
    /// The cluster version, unless it is the latest.
    pub version: Option<ClusterVersion>,
}

/// Gets the key of each conditional write, and the write before it has begun. Returns what happens instead.
pub type Carry =
    Box<dyn FnMut(&[u8], Later<Result<Version, Error>>) -> Later<Result<Version, Error>> + Send>;

impl Sharded {
    pub fn new(memory: Memory) -> Sharded {
        Sharded { memory, state: Mutex::default() }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn is_down(&self, key: Option<&Bytes>, commit: &Commit) -> bool {
        let mut keys = commit.writes.iter().map(|(_, key, _)| key).chain(key);
        self.state().down.as_ref().is_some_and(|down| keys.any(|key| down.contains(key)))
    }
}

fn no_leader<T: Send + 'static>() -> Later<Result<T, Error>> {
    Box::pin(ready(Err(Error::NotDone("the shard has no leader".into()))))
}

impl Backend for Sharded {
    fn get(
        &self,
        bucket: Bucket,
        keys: Vec<Bytes>,
        time: Duration,
    ) -> Later<Result<Vec<Option<Versioned>>, Error>> {
        self.memory.get(bucket, keys, time)
    }

    fn scan(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        time: Duration,
    ) -> Later<Result<Page, Error>> {
        self.memory.scan(bucket, keys, limit, time)
    }

    fn scan_backward(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        time: Duration,
    ) -> Later<Result<Page, Error>> {
        self.memory.scan_backward(bucket, keys, limit, time)
    }

    fn shards(&self, _: Bucket, keys: KeyRange, _: Duration) -> Later<Result<Vec<Shard>, Error>> {
        let (splits, leader) = {
            let state = self.state();
            (state.splits.clone(), state.leader)
        };
        let starts = [Bytes::new()].into_iter().chain(splits.clone());
        let ends = splits.into_iter().map(Some).chain([None]);
        let parts = starts.zip(ends).map(|(start, end)| KeyRange { start, end }.and(&keys));
        let shards = parts.filter(|it| !it.is_empty()).map(|keys| Shard { keys, leader, bytes: 0 });
        Box::pin(ready(Ok(shards.collect())))
    }

    fn move_leader(
        &self,
        _: Bucket,
        key: Bytes,
        node: u64,
        _: Duration,
    ) -> Later<Result<(), Error>> {
        self.state().moves.push((key, node));
        Box::pin(ready(Ok(())))
    }

    fn cluster_version(&self) -> ClusterVersion {
        self.state().version.unwrap_or(ClusterVersion::LATEST)
    }

    fn position(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        time: Duration,
    ) -> Later<Result<Position, Error>> {
        self.memory.position(bucket, keys, time)
    }

    fn changes(
        &self,
        bucket: Bucket,
        prefix: Bytes,
        after: Position,
        wait: Duration,
        time: Duration,
    ) -> Later<Result<Changes, Error>> {
        self.memory.changes(bucket, prefix, after, wait, time)
    }

    fn commit(&self, commit: Commit, time: Duration) -> Later<Result<(), Error>> {
        if self.is_down(None, &commit) { no_leader() } else { self.memory.commit(commit, time) }
    }

    fn compare_and_set(
        &self,
        bucket: Bucket,
        key: Bytes,
        expected: Version,
        write: Write,
        rest: Commit,
        time: Duration,
    ) -> Later<Result<Version, Error>> {
        if self.is_down(Some(&key), &rest) {
            return no_leader();
        }
        let mut state = self.state();
        let is_held =
            state.holds.take_if(|held| rest.writes.iter().any(|it| it.1 == *held)).is_some();
        let mut request =
            self.memory.compare_and_set(bucket, key.clone(), expected, write, rest, time);
        if let Some(carry) = &mut state.carry {
            request = carry(&key, request);
        }
        if !is_held {
            return request;
        }
        state.held = Some(request);
        Box::pin(pending())
    }

    fn add(
        &self,
        bucket: Bucket,
        key: Bytes,
        amount: i64,
        time: Duration,
    ) -> Later<Result<i64, Error>> {
        self.memory.add(bucket, key, amount, time)
    }

    fn time(&self, time: Duration) -> Later<Result<Duration, Error>> {
        self.memory.time(time)
    }

    fn logs(&self) -> &dyn LogBackend {
        self.memory.logs()
    }
}
