//! Optimistic transactions.
//!
//! Reads go to the cluster at once and are remembered with their versions. Writes are buffered. The
//! commit sends both, and the store applies the writes only if every read still holds. A
//! read-modify-write of one key is therefore one read request and one commit.

use super::{Bucket, Commit, Database, Error, Range, RangeRead, Version, Versioned, Write};
use crate::backoff::Tries;
use crate::task::locked;
use crate::word::Word;
use crate::world::Pending;
use base::KeyRange;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// One run of a [transaction](Database::transact). Its reads see its own writes.
#[derive(Clone, Debug)]
pub struct Transaction {
    db: Database,
    state: Arc<Mutex<State>>,
    is_first_run: bool,
}

#[derive(Debug, Default)]
struct State {
    keys: BTreeMap<(Bucket, Bytes), Option<Versioned>>,
    ranges: Vec<RangeRead>,
    writes: BTreeMap<(Bucket, Bytes), Write>,
    /// How many requests read `keys`. What a single request read was true together.
    key_requests: usize,
    /// Whether some of `keys` were not read but [assumed](Transaction::assume).
    has_assumptions: bool,
}

impl Transaction {
    /// The value of a key.
    pub async fn get(&self, bucket: &Bucket, key: impl Word) -> Result<Option<Bytes>, Error> {
        Ok(self.get_many(bucket, vec![key.into_bytes()]).await?.pop().flatten())
    }

    /// The values of several keys, fetched with one request.
    pub fn get_many<'a>(
        &'a self,
        bucket: &'a Bucket,
        keys: Vec<Bytes>,
    ) -> Pending<'a, Result<Vec<Option<Bytes>>, Error>> {
        Box::pin(async move {
            let unread: Vec<Bytes> = {
                let state = locked(&self.state);
                keys.iter().filter(|key| state.value(bucket, key).is_none()).cloned().collect()
            };
            if !unread.is_empty() {
                let found = self.db.get_many(bucket, unread.clone()).await?;
                let mut state = locked(&self.state);
                state.key_requests += 1;
                for (key, found) in unread.into_iter().zip(found) {
                    state.keys.entry((bucket.clone(), key)).or_insert(found);
                }
            }
            let state = locked(&self.state);
            Ok(keys.iter().map(|key| state.value(bucket, key).flatten()).collect())
        })
    }

    /// The keys and values in a range of an ordered bucket, in order. The transaction also depends
    /// on no other key appearing among them.
    pub fn range<'a>(
        &'a self,
        bucket: &'a Bucket,
        range: &'a Range,
    ) -> Pending<'a, Result<Vec<(Bytes, Bytes)>, Error>> {
        Box::pin(async move {
            if range.limit == 0 || range.keys.is_empty() {
                return Ok(Vec::new());
            }
            let own = locked(&self.state).writes_in(bucket, range);
            // Each of its own deletes may hide one stored entry.
            let wider = range.clone().limit(range.limit.saturating_add(own.len()));
            let ask =
                |time_left| self.db.backend.position(bucket.clone(), range.keys.clone(), time_left);
            let before = self.db.read(ask).await?;
            let stored = self.db.range(bucket, &wider).await?;

            let mut entries = BTreeMap::from_iter(stored);
            for (key, value) in own {
                match value {
                    Some(value) => entries.insert(key, value),
                    None => entries.remove(&key),
                };
            }
            let entries = range.select(entries.into_iter());

            // What lies beyond the last entry of a full result has no influence on it.
            let mut keys = range.keys.clone();
            match entries.last().filter(|_| entries.len() == range.limit) {
                Some((last, _)) if range.reverse => keys.start = last.clone(),
                Some((last, _)) => keys.end = Some([&last[..], &[0]].concat().into()),
                None => {}
            }
            locked(&self.state).ranges.push(RangeRead { bucket: bucket.clone(), keys, before });
            Ok(entries)
        })
    }

    /// Sets a key at the commit.
    pub fn set(&self, bucket: &Bucket, key: impl Word, value: impl Word) {
        self.write(bucket, key, Write::set(value));
    }

    /// Deletes a key at the commit.
    pub fn delete(&self, bucket: &Bucket, key: impl Word) {
        self.write(bucket, key, Write::Delete);
    }

    /// Applies any write at the commit, such as one with a TTL.
    pub fn write(&self, bucket: &Bucket, key: impl Word, write: Write) {
        locked(&self.state).writes.insert((bucket.clone(), key.into_bytes()), write);
    }

    /// Deletes the keys of a range at the commit, and returns how many there are. It reads them, so
    /// delete a large range in several transactions, each with a limit.
    pub async fn delete_range(&self, bucket: &Bucket, range: &Range) -> Result<usize, Error> {
        let entries = self.range(bucket, range).await?;
        entries.iter().for_each(|(key, _)| self.delete(bucket, key));
        Ok(entries.len())
    }

    /// Makes the transaction depend on a key having this version, as a fence. It involves no shard
    /// but the key's own.
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`] if the key has another version.
    pub async fn require(
        &self,
        bucket: &Bucket,
        key: impl Word,
        version: Version,
    ) -> Result<(), Error> {
        let place = (bucket.clone(), key.into_bytes());
        let found = self.db.get(bucket, &place.1).await?;
        let mut state = locked(&self.state);
        state.key_requests += 1;
        let found = state.keys.entry(place).or_insert(found);
        if version_of(found.as_ref()) == version { Ok(()) } else { Err(Error::Conflict) }
    }

    /// Takes a key to be as an earlier read has `found` it, which saves a request. The transaction
    /// depends on that as on any read. A repeated run assumes nothing, since the key may be what
    /// has changed. Returns whether the transaction now depends on this version of the key.
    pub fn assume(&self, bucket: &Bucket, key: impl Word, found: Option<Versioned>) -> bool {
        if !self.is_first_run {
            return false;
        }
        let (version, mut state) = (version_of(found.as_ref()), locked(&self.state));
        state.has_assumptions = true;
        let known = state.keys.entry((bucket.clone(), key.into_bytes())).or_insert(found);
        version_of(known.as_ref()) == version
    }

    /// Whether it has read no range, and all keys that it has read or written are among `keys`.
    /// If those are the keys of one shard, its commit is one log entry and takes no locks.
    pub fn lies_within(&self, bucket: &Bucket, keys: &KeyRange) -> bool {
        let state = locked(&self.state);
        let mut places = state.keys.keys().chain(state.writes.keys());
        state.ranges.is_empty() && places.all(|(of, key)| of == bucket && keys.contains(key))
    }
}

impl State {
    /// What a key holds for this transaction, or `None` if that is not known yet.
    fn value(&self, bucket: &Bucket, key: &Bytes) -> Option<Option<Bytes>> {
        let place = (bucket.clone(), key.clone());
        let read = |found: &Option<Versioned>| found.as_ref().map(|found| found.value.clone());
        self.writes.get(&place).map(Write::value).or_else(|| self.keys.get(&place).map(read))
    }

    fn writes_in(&self, bucket: &Bucket, range: &Range) -> Vec<(Bytes, Option<Bytes>)> {
        let from = self.writes.range((bucket.clone(), range.keys.start.clone())..);
        let inside = from.take_while(|((of, key), _)| of == bucket && range.keys.contains(key));
        inside.map(|((_, key), write)| (key.clone(), write.value())).collect()
    }

    /// The request that ends the transaction, unless there is nothing to write or to check.
    fn into_commit(self) -> Option<Commit> {
        let is_one_read = self.ranges.is_empty() && self.key_requests <= 1 && !self.has_assumptions;
        if self.writes.is_empty() && is_one_read {
            return None;
        }
        let keys = self.keys.into_iter();
        let keys = keys.map(|((bucket, key), found)| (bucket, key, version_of(found.as_ref())));
        let writes = self.writes.into_iter().map(|((bucket, key), write)| (bucket, key, write));
        Some(Commit { keys: keys.collect(), ranges: self.ranges, writes: writes.collect() })
    }
}

fn version_of(found: Option<&Versioned>) -> Version {
    found.map_or(Version::ABSENT, |found| found.version)
}

/// The writes that `fill` makes. It cannot wait, so it reads nothing.
pub(super) fn writes_of(
    db: &Database,
    fill: impl FnOnce(&Transaction),
) -> BTreeMap<(Bucket, Bytes), Write> {
    let txn = Transaction { db: db.clone(), state: Arc::default(), is_first_run: true };
    fill(&txn);
    std::mem::take(&mut locked(&txn.state).writes)
}

/// Runs `work` until it commits, fails, or the time is over.
pub(super) async fn run<T, E, F>(
    db: &Database,
    mut work: impl FnMut(Transaction) -> F,
) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
    E: From<Error>,
{
    let (mut tries, mut is_first_run) = (Tries::new(&*db.world, db.timeout), true);
    loop {
        let within_time = db.with_timeout(tries.time_left());
        let txn = Transaction { db: within_time, state: Arc::default(), is_first_run };
        let result = work(txn.clone()).await;
        if finish(db, txn, result.is_ok(), &mut tries).await? {
            return result;
        }
        is_first_run = false;
    }
}

/// Commits one run. Returns `false` after a conflict, once it is time for the next run.
fn finish<'a>(
    db: &'a Database,
    txn: Transaction,
    has_succeeded: bool,
    tries: &'a mut Tries<'_>,
) -> Pending<'a, Result<bool, Error>> {
    Box::pin(async move {
        let mut state = std::mem::take(&mut *locked(&txn.state));
        // An error may rest on reads that were never true together, so its reads are checked too.
        if !has_succeeded {
            state.writes.clear();
        }
        let Some(commit) = state.into_commit() else { return Ok(true) };
        // The commit gets a whole timeout: cut short, its outcome would be unknown.
        match db.commit(&commit).await {
            Err(Error::Conflict) if tries.again().await => Ok(false),
            result => result.map(|()| true),
        }
    })
}
