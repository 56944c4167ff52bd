//! The cluster as a transactional database: what a service keeps its state in.
//!
//! A [`Database`] speaks typed requests to a [`Backend`], and takes time, tasks and randomness from
//! a [`World`]. A service that uses nothing else therefore runs unchanged in three places:
//!
//! | where | who makes the `Database` |
//! | --- | --- |
//! | in a node's process | `kit::Context::database` |
//! | in a unit test, on [`Memory`] | `kit::testing::database` |
//! | in the simulator, under a seed and its faults | `sim::run_service` |
//!
//! ```
//! use underpin_handle::db::{Bucket, Database, Error, Range};
//!
//! const SEATS: Bucket = Bucket::system("_seats");
//!
//! /// Takes one of ten seats, if one is free.
//! async fn sit(db: &Database, guest: &str) -> Result<bool, Error> {
//!     db.transact(|txn| async move {
//!         let free = txn.range(&SEATS, &Range::prefix("seat/")).await?.len() < 10;
//!         if free {
//!             txn.set(&SEATS, format!("seat/{guest}"), "taken");
//!         }
//!         Ok(free)
//!     })
//!     .await
//! }
//! ```
//!
//! Every read is linearizable. A request that was not done is retried until the timeout, so callers
//! need no retry loop of their own. On a node that is [cut off](Database::is_cut_off) it fails at
//! once, and so does a write that full disks refuse. A write whose outcome is [unknown](Error::Unknown) is never retried: read it back. Dropping
//! a future that writes leaves its outcome unknown too.
//!
//! The database checks no permissions. A service asks the kit before it acts for a user.

mod backend;
pub mod election;
pub mod log;
mod memory;
mod memory_logs;
mod transaction;
mod watch;

pub use crate::range::Range;
pub use backend::{Backend, Changes, Commit, Page, Position, RangeRead, Shard, Write};
pub use base::ClusterVersion;
pub use memory::Memory;
pub use transaction::Transaction;
pub use watch::{Change, Watch};

use crate::backoff::Tries;
use crate::task::{Task, locked};
use crate::word::Word;
use crate::world::{Later, Pending, World, until};
use base::{KeyRange, NotDone};
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long a call may take with all its retries: several elections.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How long a reading of the cluster's clock is continued on the local monotonic clock.
const CLOCK_READING_LASTS: Duration = Duration::from_secs(5);
/// The most entries that one request of a range read asks for. A node also ends a page after a few
/// megabytes.
const PAGE_ENTRIES: usize = 4_096;
/// How many ranges one request for sizes names.
const SIZE_RANGES: usize = 1_000;
/// How many keys one transaction of a range delete removes.
const DELETE_ENTRIES: usize = 500;
/// The key that probes ask for. It never exists.
const PROBE_KEY: &str = "underpin:probe";
/// How long probes only read after one has written, so that an idle cluster seldom syncs.
const PROBE_LASTS: Duration = Duration::from_secs(10);

/// A bucket, by its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bucket(Cow<'static, str>);

impl Bucket {
    /// A system bucket. Its name begins with `_`. It is ordered and sharded, created by the first
    /// write, hidden from clients, untouched by `FLUSHALL` and part of backups.
    pub const fn system(name: &'static str) -> Bucket {
        assert!(matches!(name.as_bytes(), [b'_', _, ..]), "a system bucket is named `_name`");
        Bucket(Cow::Borrowed(name))
    }

    /// A bucket of the users that has a leader: a database (`"0"` to `"15"`) or a sharded bucket.
    /// Returns `None` for the name of a system bucket, so the name may come from a client.
    pub fn named(name: &str) -> Option<Bucket> {
        (!name.starts_with('_')).then(|| Bucket(Cow::Owned(name.to_owned())))
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.0
    }

    /// Whether it is a system bucket.
    pub fn is_system(&self) -> bool {
        self.0.starts_with('_')
    }
}

/// The version of a key. Every write gives the key a greater one, so it can serve as a fence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

impl Version {
    /// The version of a key that does not exist.
    pub const ABSENT: Version = Version(0);
}

/// A value with its version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versioned {
    /// The value.
    pub value: Bytes,
    /// The version that its last write gave it.
    pub version: Version,
}

/// Why a call did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// Nothing happened before the timeout. Trying again is safe.
    NotDone(String),
    /// The write may have happened, or may still happen.
    Unknown(String),
    /// The request cannot succeed as it is. Nothing happened.
    Refused(String),
    /// A key had another version than expected, or a transaction met conflicts until its timeout.
    /// Nothing happened.
    Conflict,
}

impl Error {
    /// Whether nothing happened because the cluster's disks are full. Deletes still work then.
    pub fn is_disk_full(&self) -> bool {
        // The variants hold strings in the SDK's public interface, so the cause is read back here.
        matches!(self, Error::NotDone(why) if why.contains(&NotDone::DiskFull.to_string()))
    }
}

impl From<NotDone> for Error {
    fn from(cause: NotDone) -> Error {
        Error::NotDone(cause.to_string())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::NotDone(why) => write!(f, "the request was not done: {why}"),
            Error::Unknown(why) => write!(f, "the outcome of the request is unknown: {why}"),
            Error::Refused(why) => write!(f, "the request was refused: {why}"),
            Error::Conflict => f.write_str("another writer changed the same keys"),
        }
    }
}

impl std::error::Error for Error {}

/// A handle on all buckets of a cluster. It is cheap to clone, and any number of tasks may use it.
#[derive(Clone)]
pub struct Database {
    world: Arc<dyn World>,
    backend: Arc<dyn Backend>,
    timeout: Duration,
    /// The last reading of the cluster's clock, and the monotonic time at which it was taken.
    clock: Arc<Mutex<Option<(Duration, Duration)>>>,
    /// When a probe's write last succeeded.
    probed: Arc<Mutex<BTreeMap<Bucket, Duration>>>,
}

impl Database {
    /// A handle that sends its requests to `backend`.
    pub fn new(world: Arc<dyn World>, backend: Arc<dyn Backend>) -> Database {
        Database { world, backend, timeout: TIMEOUT, clock: Arc::default(), probed: Arc::default() }
    }

    /// The same handle with another timeout for each call. The default is ten seconds.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Database {
        Database { timeout, ..self.clone() }
    }

    /// The same handle for writes to system buckets that a full disk must not refuse: those without
    /// which a service could neither read nor delete, such as leases. They use the disks' reserve,
    /// so they must be small, or replace what is there.
    #[must_use]
    pub fn essential(&self) -> Database {
        let backend = self.backend.essential().unwrap_or_else(|| Arc::clone(&self.backend));
        Database { backend, ..self.clone() }
    }

    /// Fails while full disks make some shard of a system bucket refuse writes. Call it before work
    /// that takes space and goes on through an [essential](Self::essential) handle.
    pub fn check_room(&self) -> Result<(), Error> {
        if self.backend.lacks_room() { Err(NotDone::DiskFull.into()) } else { Ok(()) }
    }

    /// The value of a key, if it exists.
    pub async fn get(&self, bucket: &Bucket, key: impl Word) -> Result<Option<Versioned>, Error> {
        Ok(self.get_many(bucket, [key.into_bytes()]).await?.pop().flatten())
    }

    /// The values of several keys, all as of one instant.
    pub fn get_many<K: Word>(
        &self,
        bucket: &Bucket,
        keys: impl IntoIterator<Item = K>,
    ) -> Later<Result<Vec<Option<Versioned>>, Error>> {
        let keys: Vec<Bytes> = keys.into_iter().map(Word::into_bytes).collect();
        let (db, bucket) = (self.clone(), bucket.clone());
        Box::pin(async move {
            db.read(|time_left| db.backend.get(bucket.clone(), keys.clone(), time_left)).await
        })
    }

    /// The keys and values in a range of an ordered bucket, in order. Each is as it was at some
    /// instant of the call; [`Transaction::range`] reads them all as of one instant.
    pub fn range<'a>(
        &'a self,
        bucket: &'a Bucket,
        range: &'a Range,
    ) -> Pending<'a, Result<Vec<(Bytes, Bytes)>, Error>> {
        Box::pin(async move {
            if range.reverse && range.limit < usize::MAX {
                return self.range_from_end(bucket, range).await;
            }
            let (mut entries, mut keys) = (Vec::new(), range.keys.clone());
            while entries.len() < range.limit && !keys.is_empty() {
                let limit = (range.limit - entries.len()).min(PAGE_ENTRIES);
                let scan =
                    |time_left| self.backend.scan(bucket.clone(), keys.clone(), limit, time_left);
                let page = self.read(scan).await?;
                entries.extend(page.entries);
                let Some(next) = page.next else { break };
                keys.start = next;
            }
            Ok(range.select(entries.into_iter()))
        })
    }

    /// The shards that hold a range of an ordered bucket, in ascending order. Their keys are exactly
    /// those of the range, whose limit and direction are ignored. The answer comes from this node's
    /// own map and may be stale, so use it to decide where work runs, never what it reads. Shards
    /// that the node has not looked up yet appear as one without a leader.
    pub fn shards<'a>(
        &'a self,
        bucket: &'a Bucket,
        range: &'a Range,
    ) -> Pending<'a, Result<Vec<Shard>, Error>> {
        Box::pin(async move {
            if range.keys.is_empty() {
                return Ok(Vec::new());
            }
            self.read(|time_left| {
                self.backend.shards(bucket.clone(), range.keys.clone(), time_left)
            })
            .await
        })
    }

    /// Asks once that a [node](crate::peers::Node::id) lead the shard with a key of an ordered bucket.
    /// That node needs a voting replica that is up to date. The shard's writes pause for about two
    /// commits, and [`Database::shards`] shows the result.
    ///
    /// The controller may move the leader away once, to even out the load. If it is then brought back,
    /// the controller leaves it there for half an hour.
    pub async fn move_leader(
        &self,
        bucket: &Bucket,
        key: impl Word,
        node: u64,
    ) -> Result<(), Error> {
        self.backend.move_leader(bucket.clone(), key.into_bytes(), node, self.timeout).await
    }

    /// The bytes that one replica stores for each of these ranges, before compression: keys, values and
    /// 35 bytes for each key. A size of up to 64 KiB is exact. Larger ones are estimates from the
    /// metadata of the tables' files, so the cost does not grow with the data.
    ///
    /// The bucket may be of any kind, also a leaderless one. Unless it is ordered, the only range is
    /// [`KeyRange::all`].
    pub fn sizes<'a>(
        &'a self,
        bucket: &'a Bucket,
        ranges: &'a [KeyRange],
    ) -> Pending<'a, Result<Vec<u64>, Error>> {
        Box::pin(async move {
            let mut sizes = Vec::with_capacity(ranges.len());
            for some in ranges.chunks(SIZE_RANGES) {
                let ask = |time_left| self.backend.sizes(bucket.clone(), some.to_vec(), time_left);
                sizes.extend(self.read(ask).await?);
            }
            Ok(sizes)
        })
    }

    /// Sets a key, whatever it holds.
    pub async fn set(
        &self,
        bucket: &Bucket,
        key: impl Word,
        value: impl Word,
    ) -> Result<(), Error> {
        self.write_one(bucket, key.into_bytes(), Write::set(value)).await
    }

    /// Deletes a key, if it exists.
    pub async fn delete(&self, bucket: &Bucket, key: impl Word) -> Result<(), Error> {
        self.write_one(bucket, key.into_bytes(), Write::Delete).await
    }

    /// Deletes the keys of a range, and returns how many there were. A large range takes several
    /// transactions, so after an error a part may be gone; call it again then.
    /// [`Transaction::delete_range`] deletes a range atomically.
    pub fn delete_range<'a>(
        &'a self,
        bucket: &'a Bucket,
        range: &'a Range,
    ) -> Pending<'a, Result<usize, Error>> {
        Box::pin(async move {
            let (mut deleted, mut left) = (0, range.clone());
            loop {
                left.limit = (range.limit - deleted).min(DELETE_ENTRIES);
                let entries = self.range(bucket, &left).await?;
                let Some((last, _)) = entries.last() else { return Ok(deleted) };
                left = if range.reverse { left.before(last) } else { left.after(last) };
                deleted += entries.len();
                let writes =
                    entries.into_iter().map(|(key, _)| (bucket.clone(), key, Write::Delete));
                self.commit(&Commit { writes: writes.collect(), ..Commit::default() }).await?;
            }
        })
    }

    /// One step in deleting a range of any size. Returns the rest, unless no key is left. A shard that
    /// lies wholly inside the range goes in one step, and its watchers are told to read again. Other
    /// shards lose `page_keys` keys in a step.
    pub fn drop_part<'a>(
        &'a self,
        bucket: &'a Bucket,
        keys: KeyRange,
        page_keys: usize,
    ) -> Pending<'a, Result<Option<KeyRange>, Error>> {
        Box::pin(async move {
            if keys.is_empty() {
                return Ok(None);
            }
            // A page that reached into the next shard would leave that one partly outside the rest.
            let shards = |time_left| self.backend.shards(bucket.clone(), keys.clone(), time_left);
            let first = self.read(shards).await?.swap_remove(0).keys;
            let scan =
                |time_left| self.backend.scan(bucket.clone(), first.clone(), page_keys, time_left);
            let page = self.read(scan).await?;
            let empty =
                |time_left| self.backend.empty_shard(bucket.clone(), keys.clone(), time_left);
            if page.next.is_some() && self.write(empty).await? {
                // The shard may have been split meanwhile, so only a scan can say what is left.
                return Ok(Some(keys));
            }
            let writes =
                page.entries.into_iter().map(|(key, _)| (bucket.clone(), key, Write::Delete));
            self.commit(&Commit { writes: writes.collect(), ..Commit::default() }).await?;
            let rest = page.next.or(first.end).map(|start| KeyRange { start, end: keys.end });
            Ok(rest.filter(|rest| !rest.is_empty()))
        })
    }

    /// Writes a key if it has the `expected` version, and returns its new version. This is one
    /// request and one log entry.
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`] if the key has another version.
    pub async fn compare_and_set(
        &self,
        bucket: &Bucket,
        key: impl Word,
        expected: Version,
        write: Write,
    ) -> Result<Version, Error> {
        self.swap(bucket, &key.into_bytes(), expected, &write, &Commit::default()).await
    }

    /// Commits the writes that `fill` makes, if all keys in `expected` have these versions. `fill`
    /// must write the first of those keys, whose new version is returned. This is one request, so a
    /// caller that already knows the versions saves the read of a [transaction](Self::transact).
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`] if a key has another version.
    pub async fn commit_if(
        &self,
        bucket: &Bucket,
        expected: &[(Bytes, Version)],
        fill: impl FnOnce(&Transaction),
    ) -> Result<Version, Error> {
        let ((key, version), others) = expected.split_first().expect("a key is expected");
        let mut writes = transaction::writes_of(self, fill);
        let write = writes.remove(&(bucket.clone(), key.clone())).expect("the key is written");
        let rest = Commit {
            keys: others.iter().map(|(key, it)| (bucket.clone(), key.clone(), *it)).collect(),
            ranges: Vec::new(),
            writes: writes.into_iter().map(|((bucket, key), it)| (bucket, key, it)).collect(),
        };
        self.swap(bucket, key, *version, &write, &rest).await
    }

    /// The same at less cost for many different keys that are set. The first has the expected version.
    pub async fn set_all_if(
        &self,
        bucket: &Bucket,
        expected: Version,
        mut pairs: impl Iterator<Item = (Bytes, Bytes)>,
    ) -> Result<Version, Error> {
        let (key, value) = pairs.next().expect("a key is expected");
        let writes = pairs.map(|(key, value)| (bucket.clone(), key, Write::set(value))).collect();
        self.swap(
            bucket,
            &key,
            expected,
            &Write::set(value),
            &Commit { writes, ..Commit::default() },
        )
        .await
    }

    /// Adds to a counter without conflicting with other additions, and returns its new value. A
    /// counter is a decimal number as text, and a missing one counts as 0.
    pub async fn add(&self, bucket: &Bucket, key: impl Word, amount: i64) -> Result<i64, Error> {
        self.add_to(bucket, key.into_bytes(), amount).await
    }

    /// Runs `work` as a serializable transaction over any buckets. Its writes take effect together,
    /// and only if nothing that it read has changed. Otherwise `work` runs again, so it must have
    /// no other effects. A run that will be repeated may see values that were never true together,
    /// but the result that is returned, an error too, rests on values that were.
    pub async fn transact<T, E, F>(&self, work: impl FnMut(Transaction) -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
        E: From<Error>,
    {
        transaction::run(self, work).await
    }

    /// Watches the keys with a prefix. No change after this returns is left out without notice, so
    /// watch first and then read what is there.
    pub async fn watch(&self, bucket: &Bucket, prefix: impl Word) -> Result<Watch, Error> {
        Watch::begin(self, bucket, prefix.into_bytes()).await
    }

    /// The time since the Unix epoch by the median of the nodes' clocks, so that one wrong clock
    /// does not matter. It can step back a little: use it for deadlines and ages, never for safety.
    pub fn time(&self) -> Pending<'_, Result<Duration, Error>> {
        Box::pin(async move {
            let last = *locked(&self.clock);
            if let Some((time, read_at)) = last {
                let passed = self.now().saturating_sub(read_at);
                if passed < CLOCK_READING_LASTS {
                    return Ok(time + passed);
                }
            }
            let time = self.read(|time_left| self.backend.time(time_left)).await?;
            *locked(&self.clock) = Some((time, self.now()));
            Ok(time)
        })
    }

    /// Whether this node has reached no majority of the cluster for a while. Its clients are better
    /// served by another node then, so nothing should be retried for them.
    pub fn is_cut_off(&self) -> bool {
        self.backend.is_cut_off()
    }

    /// The release whose formats may be stored and sent. It never goes back, but a node that has
    /// just started reports the previous release until it has read the cluster's map.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.backend.cluster_version()
    }

    /// Reads one key of a system bucket, to see that it serves. Returns whether the bucket exists.
    pub fn reach<'a>(&'a self, bucket: &'a Bucket) -> Pending<'a, Result<bool, Error>> {
        Box::pin(async move {
            let (key, keys) = (PROBE_KEY, Range::prefix(PROBE_KEY).keys);
            let ask = |time_left| self.backend.position(bucket.clone(), keys.clone(), time_left);
            Ok(!self.read(ask).await?.0.is_empty() && self.get(bucket, key).await.map(|_| true)?)
        })
    }

    /// The same, and it also sends a write that changes nothing, unless one has just succeeded.
    pub fn probe<'a>(&'a self, bucket: &'a Bucket) -> Pending<'a, Result<bool, Error>> {
        Box::pin(async move {
            if !self.reach(bucket).await? {
                return Ok(false);
            }
            self.check_room()?;
            if locked(&self.probed).get(bucket).is_none_or(|at| *at + PROBE_LASTS <= self.now()) {
                // No key has this version.
                let (never, write) = (Version(u64::MAX >> 1), Write::set(""));
                match self.compare_and_set(bucket, PROBE_KEY, never, write).await {
                    Ok(_) | Err(Error::Conflict) => {}
                    Err(error) => return Err(error),
                }
                locked(&self.probed).insert(bucket.clone(), self.now());
            }
            Ok(true)
        })
    }

    /// Monotonic time. It never goes back, and it means nothing in another process.
    pub fn now(&self) -> Duration {
        self.world.now()
    }

    /// Waits for `time`.
    pub async fn sleep(&self, time: Duration) {
        self.world.sleep(time).await;
    }

    /// Waits for a time that may change meanwhile. It notices that within a second.
    pub async fn sleep_live(&self, time: &crate::Live<Duration>) {
        let began = self.now();
        while let Some(left) = time.get().checked_sub(self.now() - began).filter(|it| !it.is_zero())
        {
            self.sleep(left.min(Duration::from_secs(1))).await;
        }
    }

    /// The result of `work` if it ends within `time`. Otherwise `work` is dropped.
    pub async fn within<T>(&self, time: Duration, work: impl Future<Output = T>) -> Option<T> {
        until(&*self.world, self.now().saturating_add(time), work).await
    }

    /// Runs `work` as a task of its own. It ends at the latest when the node stops.
    pub fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Task<T> {
        Task::spawn(&*self.world, work)
    }

    /// A random number. It is not fit for secrets.
    pub fn random(&self) -> u64 {
        self.world.random()
    }

    async fn range_from_end(
        &self,
        bucket: &Bucket,
        range: &Range,
    ) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let (mut entries, mut keys) = (Vec::new(), range.keys.clone());
        while entries.len() < range.limit && !keys.is_empty() {
            let limit = (range.limit - entries.len()).min(PAGE_ENTRIES);
            let scan = |time_left| {
                self.backend.scan_backward(bucket.clone(), keys.clone(), limit, time_left)
            };
            let page = self.read(scan).await?;
            entries.extend(page.entries);
            let Some(next) = page.next else { break };
            keys.end = Some(next);
        }
        entries.truncate(range.limit);
        Ok(entries)
    }

    fn swap<'a>(
        &'a self,
        bucket: &'a Bucket,
        key: &'a Bytes,
        expected: Version,
        write: &'a Write,
        rest: &'a Commit,
    ) -> Pending<'a, Result<Version, Error>> {
        Box::pin(async move {
            self.write(|time_left| {
                let (bucket, key, write) = (bucket.clone(), key.clone(), write.clone());
                self.backend.compare_and_set(bucket, key, expected, write, rest.clone(), time_left)
            })
            .await
        })
    }

    fn add_to<'a>(
        &'a self,
        bucket: &'a Bucket,
        key: Bytes,
        amount: i64,
    ) -> Pending<'a, Result<i64, Error>> {
        Box::pin(async move {
            self.write(|time_left| self.backend.add(bucket.clone(), key.clone(), amount, time_left))
                .await
        })
    }

    fn write_one<'a>(
        &'a self,
        bucket: &'a Bucket,
        key: Bytes,
        write: Write,
    ) -> Pending<'a, Result<(), Error>> {
        Box::pin(async move {
            let commit = Commit { writes: vec![(bucket.clone(), key, write)], ..Commit::default() };
            self.commit(&commit).await
        })
    }

    fn commit<'a>(&'a self, commit: &'a Commit) -> Pending<'a, Result<(), Error>> {
        Box::pin(async move {
            let send = |time_left| self.backend.commit(commit.clone(), time_left);
            if commit.writes.is_empty() { self.read(send).await } else { self.write(send).await }
        })
    }

    /// Sends a request that changes nothing, so an unknown outcome is as good as "not done".
    async fn read<T>(
        &self,
        send: impl Fn(Duration) -> Later<Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut tries = Tries::new(&*self.world, self.timeout);
        loop {
            let why = match send(tries.time_left()).await {
                Err(Error::NotDone(why) | Error::Unknown(why)) => why,
                result => return result,
            };
            if self.is_cut_off() || !tries.again().await {
                return Err(Error::NotDone(why));
            }
        }
    }

    /// Sends a write, and sends it again for as long as it is known not to have happened.
    async fn write<T>(
        &self,
        send: impl Fn(Duration) -> Later<Result<T, Error>>,
    ) -> Result<T, Error> {
        let mut tries = Tries::new(&*self.world, self.timeout);
        loop {
            let why = match send(tries.time_left()).await {
                // If only the leader's disk is full, another node is about to lead.
                Err(error) if error.is_disk_full() && self.backend.lacks_room() => {
                    return Err(error);
                }
                Err(Error::NotDone(why)) => why,
                result => return result,
            };
            if self.is_cut_off() || !tries.again().await {
                return Err(Error::NotDone(why));
            }
        }
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}
