//! A transaction: its snapshot, its locks and its buffered writes.

use crate::client::buffer::Buffer;
use crate::client::events::EventEncoder;
use crate::client::holder::Holder;
use crate::client::node::{Client, Pin};
use crate::client::owner::Owner;
use crate::client::points::{self, Caching};
use crate::client::timeouts::{self, WhileHeld};
use crate::client::{commit, snapshots, unlocked};
use crate::layout::feed::gaps::{self, Gap};
use crate::layout::{self, BUCKET, HolderId, KeyWrite, fits, queue, size};
use crate::lock::{LockSet, Target};
use crate::message::{BranchStep, CommitRequest, CounterChange, Reply, Submission};
use crate::staging::Stager;
use crate::{Committed, Direction, Error, Isolation, KEY_BYTES_MAX, Locked, Mode, Multimap};
use crate::{NamedLock, Result, Savepoint, Scan, Snapshot, View, Wait, locked};
use base::KeyRange;
use bytes::Bytes;
use futures_util::future::try_join;
use handle::Pending;
use handle::db::Database;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

/// MySQL's default of `innodb_lock_wait_timeout`.
const LOCK_TIMEOUT: Duration = Duration::from_secs(50);
/// A read of the newest state that has more keys belongs to a large transaction, and is not cached.
const KEYS_KEPT_MAX: usize = 64;
/// The most locks that a transaction leaves to its commit.
const LAST_LOCKS_MAX: usize = 64;
/// A commit locks and stages its writes in parts of this many times `step_bytes`.
const STEPS_LOCKED: usize = 4;

/// Clones are the same transaction. Dropping the last one rolls it back.
#[derive(Clone)]
pub struct Transaction(Arc<Shared>);

struct Shared {
    session: Owner,
    isolation: Isolation,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// What calls answer once it has ended.
    ended: Option<Error>,
    lock_timeout: Option<Duration>,
    while_held: Option<Arc<WhileHeld>>,
    pin: Option<Arc<Pin>>,
    catalog_version: u64,
    /// The greatest timestamp of a version that a read of the newest state has returned.
    newest_read: u64,
    holder: Option<Arc<Holder>>,
    /// Whether a statement has begun and not ended.
    is_in_statement: bool,
    /// Whether the manager has confirmed its locks during this statement.
    is_confirmed: bool,
    /// Whether this statement has asked for the [writers](crate::Writers) of what it reads.
    knows_writers: bool,
    /// See [`Transaction::defer_locks`].
    is_optimistic: bool,
    writes_through: bool,
    /// See [`Transaction::fill_unread`].
    unread: Vec<KeyRange>,
    /// The version of the catalog when the manager last confirmed its locks.
    confirmed_catalog_version: u64,
    /// The locks of the session that the commit needs, unless they are released before it.
    requires: BTreeMap<HolderId, Weak<Holder>>,
    buffer: Buffer,
    encoder: Option<EventEncoder>,
    changes_catalog: bool,
    changes_counter: bool,
    uses_reserve: bool,
    branch: Option<BranchStep>,
    /// The newest values of keys that were read ahead under a lock.
    prefetched: BTreeMap<Bytes, Option<Bytes>>,
    prefetched_bytes: usize,
    /// How far it has raised counters.
    raised: BTreeMap<Vec<u8>, u64>,
    /// See [`Transaction::note_gap`].
    gaps: BTreeSet<Bytes>,
}

impl Transaction {
    pub(crate) fn new(session: Owner, isolation: Isolation) -> Transaction {
        let (mut state, client) = (State::default(), &session.client);
        state.buffer.overflow =
            client.directory.clone().map(|it| (it, client.options.buffer_bytes));
        Transaction(Arc::new(Shared { session, isolation, state: Mutex::new(state) }))
    }

    /// A transaction that reads a snapshot which another node has pinned.
    pub(crate) fn at_foreign_snapshot(client: Arc<Client>, snapshot: Snapshot) -> Transaction {
        let pin = Arc::new(client.pin_foreign(snapshot));
        let txn = Transaction::new(Owner::new(client), Isolation::RepeatableRead);
        txn.state().pin = Some(pin);
        txn
    }

    /// Its isolation level.
    pub fn isolation(&self) -> Isolation {
        self.0.isolation
    }

    /// Sets how long serializable reads and the commit wait for a lock. The default is 50 s.
    pub fn set_lock_timeout(&self, timeout: Duration) {
        self.state().lock_timeout = Some(timeout);
    }

    /// Makes its requests for keys and ranges wait for `timeout`, in place of their own, while a
    /// session holds one of these names, or one that an earlier call has given.
    pub fn set_timeout_while_held(
        &self,
        names: impl IntoIterator<Item = Bytes>,
        timeout: Duration,
    ) {
        let mut state = self.state();
        let while_held = Arc::make_mut(state.while_held.get_or_insert_default());
        while_held.names.extend(names);
        while_held.timeout = timeout;
    }

    /// Begins a statement, and returns the savepoint that undoes it. Under READ COMMITTED the next
    /// read takes a new snapshot. Any answer that the statement has had from the manager can be that.
    pub fn begin_statement(&self) -> Savepoint {
        let mut state = self.state();
        if self.0.isolation != Isolation::RepeatableRead {
            state.pin = None;
        }
        (state.is_in_statement, state.is_confirmed, state.knows_writers) = (true, false, false);
        state.buffer.savepoint()
    }

    /// Call this at the end of a statement. It fails if the transaction has been rolled back, or
    /// has lost a lock that it relies on. It sends no request if the statement has locked anything.
    pub fn check_locks(&self) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            let holder = {
                let mut state = self.open()?;
                state.is_in_statement = false;
                state.unconfirmed_holder(self.0.isolation)
            };
            if let Some(holder) = holder {
                self.confirm(&holder).await?;
            }
            Ok(())
        })
    }

    /// The current state of its writes and events.
    pub fn savepoint(&self) -> Savepoint {
        self.state().buffer.savepoint()
    }

    /// Undoes the writes and events since a savepoint. Locks stay, as in InnoDB.
    pub fn rollback_to(&self, savepoint: Savepoint) {
        let mut state = self.state();
        state.is_in_statement = false;
        state.buffer.rollback_to(savepoint);
    }

    /// Its snapshot, which is taken now if there is none.
    pub async fn snapshot(&self) -> Result<Snapshot> {
        Ok(self.pin().await?.snapshot)
    }

    /// Takes a snapshot that the node already has, if one is younger than `age`. It has all that
    /// the session has committed, locked or read, and at least this version of the catalog.
    pub fn reuse_snapshot(&self, age: Duration, catalog_version: u64) {
        let Owner { client, seen, .. } = &self.0.session;
        if let Some(pin) = client.reuse_snapshot(age, seen.load(Relaxed).max(catalog_version)) {
            // A transaction that has ended reports that at its next read.
            let _ = self.adopt(pin);
        }
    }

    /// Its snapshot, if it has taken one.
    pub fn snapshot_taken(&self) -> Option<Snapshot> {
        self.state().pin.as_ref().map(|pin| pin.snapshot)
    }

    /// Whether a read of the newest state has returned anything that its snapshot does not have.
    pub fn has_read_past_snapshot(&self) -> bool {
        self.snapshot_taken().is_some_and(|snapshot| self.has_read_past(snapshot.timestamp))
    }

    /// Whether a read of the newest state has met a write that was committed after a timestamp.
    pub fn has_read_past(&self, timestamp: u64) -> bool {
        timestamp < self.state().newest_read
    }

    /// A timestamp that all later reads of the newest state include.
    pub fn known_timestamp(&self) -> u64 {
        self.0.session.client.pin_newest().map_or(0, |pin| pin.snapshot.timestamp)
    }

    /// Whether a commit after a timestamp may have written to a range that it has locked.
    pub fn may_have_changed(&self, range: &KeyRange, since: u64) -> bool {
        locked(&self.0.session.client.tail).may_have_changed(range, since)
    }

    /// The newest version of the catalog that a snapshot or a lock of this transaction has shown.
    pub fn catalog_version(&self) -> u64 {
        self.state().catalog_version
    }

    /// The value of a key.
    pub async fn get(&self, key: &[u8], view: View) -> Result<Option<Bytes>> {
        Ok(self.get_many(&[Bytes::copy_from_slice(key)], view).await?.pop().flatten())
    }

    /// The values of several keys.
    pub fn get_many<'a>(
        &'a self,
        keys: &'a [Bytes],
        view: View,
    ) -> Pending<'a, Result<Vec<Option<Bytes>>>> {
        Box::pin(async move {
            if (view, self.0.isolation) == (View::Snapshot, Isolation::Serializable) {
                self.lock(keys, Mode::Shared, self.lock_wait()).await?;
            }
            let snapshot = self.source(view).await?;
            let mut known: Vec<_> = {
                let State { buffer, prefetched, .. } = &mut *self.open()?;
                let fetched = |key| prefetched.get(key).filter(|_| view == View::Newest).cloned();
                let known = keys.iter().map(|key| Ok(buffer.get(key)?.or_else(|| fetched(key))));
                known.collect::<Result<_>>()?
            };
            if known.iter().any(Option::is_none) {
                self.note(self.fetch(keys, &mut known, snapshot).await)?;
            }
            Ok(known.into_iter().map(Option::flatten).collect())
        })
    }

    /// Locks keys exclusively and keeps their newest values, so that reading them costs no request.
    /// It drops those of earlier calls if they have grown large.
    pub fn prefetch(&self, mut keys: Vec<Bytes>) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            keys.sort_unstable();
            keys.dedup();
            self.lock(&keys, Mode::Exclusive, self.lock_wait()).await?;
            let client = &self.0.session.client;
            {
                let mut state = self.open()?;
                if state.prefetched_bytes > client.options.buffer_bytes {
                    (state.prefetched, state.prefetched_bytes) = Default::default();
                }
            }
            keys.retain(|key| !self.state().prefetched.contains_key(key));
            let mut values = vec![None; keys.len()];
            self.note(self.fetch(&keys, &mut values, None).await)?;
            let values = values.into_iter().map(Option::flatten);
            let mut state = self.open()?;
            keys.into_iter().zip(values).for_each(|found| state.keep_prefetched(found));
            Ok(())
        })
    }

    /// Opens a scan. It reads nothing until it is asked.
    pub fn scan(&self, range: KeyRange, direction: Direction, view: View) -> Scan {
        Scan::new(self.clone(), range, direction, view)
    }

    /// Announces scans of the snapshot. Those that lie close together then share their requests.
    pub fn read_ahead<'a>(&'a self, ranges: &'a [&KeyRange]) -> Pending<'a, Result<()>> {
        Box::pin(async move { crate::client::read_ahead::read_ahead(self, ranges).await })
    }

    /// Locks keys in the given order, whether or not they exist. Returns for each whether it is
    /// locked, which is false only with [`Wait::Skip`].
    pub async fn lock(&self, keys: &[Bytes], mode: Mode, wait: Wait) -> Result<Vec<bool>> {
        let targets = keys.iter().map(|key| Target::key(key)).collect();
        self.lock_targets(targets, mode, wait).await
    }

    /// Locks keys exclusively that it is about to write, whatever they hold. A transaction that
    /// [defers locks](Transaction::defer_locks) leaves that to its commit, if they are few and its
    /// first.
    pub async fn lock_for_write(&self, keys: &[Bytes], wait: Wait) -> Result<()> {
        let is_first = {
            let state = self.open()?;
            state.is_optimistic && state.buffer.is_empty()
        };
        if !is_first || keys.len() > LAST_LOCKS_MAX {
            self.lock(keys, Mode::Exclusive, wait).await?;
        }
        Ok(())
    }

    /// Locks keys and reads their newest values.
    pub async fn lock_and_get(
        &self,
        keys: &[Bytes],
        mode: Mode,
        wait: Wait,
    ) -> Result<Vec<Locked>> {
        let are_locked = match wait {
            Wait::Skip => self.lock(keys, mode, wait).await?,
            _ => self.read_beside(keys, self.lock(keys, mode, wait)).await?,
        };
        let locked = keys.iter().zip(&are_locked).filter(|(_, is_locked)| **is_locked);
        let locked = Vec::from_iter(locked.map(|(key, _)| key.clone()));
        let mut values = self.get_many(&locked, View::Newest).await?.into_iter();
        let result = |is_locked| match is_locked {
            true => Locked::Value(values.next().flatten()),
            false => Locked::Skipped,
        };
        Ok(are_locked.into_iter().map(result).collect())
    }

    /// What a key is likely to hold once it is locked. No result may depend on that. It is `None` if
    /// the key does not seem to exist, if the transaction has locked it, or if the node cannot make a
    /// good guess.
    pub async fn guess(&self, key: &Bytes) -> Option<Bytes> {
        let (Owner { client, seen, .. }, keys) = (&self.0.session, std::slice::from_ref(key));
        if !unlocked::pays(client, keys)
            || self.has_locked_key(key)
            || self.has_written(key).ok()?
        {
            return None;
        }
        // An idle node has not heard of recent commits, and would often be wrong.
        let pin = client.reuse_snapshot(client.options.tick() / 10, seen.load(Relaxed))?;
        // The caller could not decode a row of a newer definition.
        let holder = self.state().holder.clone();
        let expected = holder.and_then(|it| it.deferred_catalog_version());
        if expected.is_some_and(|it| it < pin.snapshot.catalog_version) {
            return None;
        }
        unlocked::read(client, keys, &pin, self.ranges_until(View::Newest)).await?.pop()?
    }

    /// Locks all keys of a range, also those that do not exist.
    pub async fn lock_range(&self, range: KeyRange, mode: Mode, wait: Wait) -> Result<()> {
        self.lock_ranges(&[range], mode, wait).await
    }

    /// Locks several ranges with one request.
    pub async fn lock_ranges(&self, ranges: &[KeyRange], mode: Mode, wait: Wait) -> Result<()> {
        let targets = ranges.iter().filter(|it| !it.is_empty()).map(Target::range).collect();
        self.lock_targets(targets, mode, wait.without_skip()).await.map(drop)
    }

    /// Whether it has locked all of a range exclusively.
    pub fn has_locked(&self, range: &KeyRange) -> bool {
        let holder = self.state().holder.clone();
        holder.is_some_and(|it| it.has_locked(range))
    }

    /// Whether it has locked a key exclusively, and keeps that lock in memory.
    pub fn has_locked_key(&self, key: &[u8]) -> bool {
        let holder = self.state().holder.clone();
        holder.is_some_and(|it| it.with_locks(|it| it.covers(&Target::key(key), Mode::Exclusive)))
    }

    /// Announces that it will insert keys at the end of a range, from its start on. If the node finds
    /// nothing stored there, this transaction and later ones need no request to read such keys.
    pub async fn expect_appends(&self, keys: KeyRange) -> Result<()> {
        let Client { db, tail, .. } = &*self.0.session.client;
        let Some(mark) = locked(tail).lacks_end(&keys) else { return Ok(()) };
        if Box::pin(db.range(&BUCKET, &layout::stored_range(&keys).limit(1))).await?.is_empty() {
            locked(tail).keep_end(keys, mark);
        }
        Ok(())
    }

    /// Announces that it will lock many keys with this prefix. While nobody else locks any of them,
    /// that takes no requests.
    pub fn expect_locks(&self, prefix: &[u8]) -> Result<()> {
        self.holder().map(|holder| holder.expect_locks(prefix))
    }

    /// Declares that no snapshot reads a range yet, and that other locks protect the keys that it writes
    /// there. The commit then does not lock them, and need not keep the versions that they replace.
    pub fn fill_unread(&self, range: KeyRange) {
        self.state().unread.push(range);
    }

    /// Locks a name until the transaction ends or unlocks it: a metadata lock.
    pub async fn lock_name(&self, name: &[u8], mode: Mode, wait: Wait) -> Result<()> {
        self.lock_names(&[name], mode, wait).await
    }

    /// Locks several names with one request.
    pub async fn lock_names(&self, names: &[&[u8]], mode: Mode, wait: Wait) -> Result<()> {
        let targets = names.iter().map(|name| Target::name(name)).collect();
        self.lock_targets(targets, mode, wait.without_skip()).await.map(drop)
    }

    /// Releases shared locks on names, unless it has written, locked a key or changed a counter. Any of
    /// those may rest on such a lock. After a failure it has all the locks that it had before.
    ///
    /// A new holder takes the other names, and then the old one ends. So no holder ever loses a part
    /// of its locks, and neither a late message nor a new manager can take one away that is needed.
    pub fn unlock_names<'a>(&'a self, names: &'a [&[u8]]) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            let old = {
                let state = self.open()?;
                state.holder.clone().filter(|_| state.buffer.is_empty())
            };
            let Some((mut kept, old)) = old.and_then(|it| Some((it.replaceable_names()?, it)))
            else {
                return Ok(());
            };
            let (count, released) = (kept.len(), names.iter().map(|name| Target::name(name)));
            let released = Vec::from_iter(released);
            kept.retain(|name| !released.contains(name));
            if kept.len() == count {
                return Ok(());
            }
            let new = self.0.session.new_holder();
            if !kept.is_empty() {
                // The session holds them, so this passes the requests that wait.
                new.lock(&kept, Mode::Shared, Wait::No).await?;
                // They must not have been free in between.
                Box::pin(old.check()).await?;
            }
            self.open()?.holder = Some(new.into());
            Box::pin(old.abandon()).await;
            Ok(())
        })
    }

    /// Saves requests in a transaction that can be run again at little cost. Call it first of all.
    ///
    /// Shared locks on these names travel with its first request, and the locks of
    /// [`Transaction::lock_for_write`] with its commit. It fails with [`Error::Aborted`] if one of
    /// them would have to wait, or if the catalog is newer than this version by then.
    pub fn defer_locks(&self, names: &[&[u8]], catalog_version: u64) -> Result<()> {
        let targets = names.iter().map(|it| Target::name(it)).collect();
        self.holder()?.defer(targets, catalog_version, Reply::Conflict.into_error());
        self.state().is_optimistic = true;
        Ok(())
    }

    /// The same for a statement that can be run again within its transaction. Only the names travel.
    /// If they are refused, all its requests fail with [`Error::WouldWait`], until
    /// [`Transaction::withdraw_deferred_locks`] ends that.
    pub fn defer_names(&self, names: &[&[u8]], catalog_version: u64) -> Result<()> {
        let targets = names.iter().map(|it| Target::name(it)).collect();
        self.holder().map(|holder| holder.defer(targets, catalog_version, Error::WouldWait))
    }

    /// Gives up the locks on those names, unless a request has taken them.
    pub fn withdraw_deferred_locks(&self) {
        let holder = self.state().holder.clone();
        holder.iter().for_each(|holder| holder.withdraw_deferred());
    }

    /// Takes the locks on those names now, unless a request has.
    pub async fn take_deferred_locks(&self) -> Result<()> {
        let holder = self.state().holder.clone();
        match holder.filter(|holder| holder.deferred_catalog_version().is_some()) {
            Some(holder) => self.confirm(&holder).await,
            None => Ok(()),
        }
    }

    /// Lets the commit fail if a lock of a session has been lost, and not released, by then.
    pub fn require(&self, lock: &NamedLock) {
        self.state().requires.insert(lock.holder.id, Arc::downgrade(&lock.holder));
    }

    /// Sets a key. Lock it first if the value depends on what it held. Otherwise the commit does.
    pub fn put(&self, key: Bytes, value: Bytes) -> Result<()> {
        crate::layout::fits("value", value.len(), crate::VALUE_BYTES_MAX)?;
        self.open()?.buffer.write(key, Some(value))
    }

    /// Deletes a key.
    pub fn delete(&self, key: Bytes) -> Result<()> {
        self.open()?.buffer.write(key, None)
    }

    /// Adds bytes to the transaction's entry in the change feed.
    pub fn append_event(&self, event: Bytes) -> Result<()> {
        self.open()?.buffer.append_event(event)
    }

    /// Says that the transaction has changed something without an event. Its commit then stores a
    /// [`Gap`] with this subject, also if the change has been rolled back to a savepoint.
    pub fn note_gap(&self, subject: Bytes) -> Result<()> {
        self.open()?.gaps.insert(subject);
        Ok(())
    }

    /// Adds a message to a [queue](crate::Queue) if the transaction commits. Queues must be
    /// [enabled](crate::Queue::enable).
    pub fn enqueue(&self, queue: &[u8], message: Bytes) -> Result<()> {
        self.open()?.buffer.enqueue(queue, message)
    }

    /// Has the commit store what `encode` makes of the events that are left by then.
    pub fn encode_events_with(&self, encode: EventEncoder) {
        self.state().encoder = Some(encode);
    }

    /// Makes the commit's timestamp the version of the catalog.
    pub fn change_catalog(&self) {
        self.state().changes_catalog = true;
    }

    /// Makes the commit wait until the shards have its rows, for the sake of those who read them from
    /// a backup. That takes several writes, and voids the caches.
    pub fn write_through(&self) {
        self.state().writes_through = true;
    }

    /// Has a range deleted in the background, once the snapshots before the commit have ended.
    /// The range must never be used again.
    pub fn destroy_range(&self, range: KeyRange) {
        self.state().buffer.destroys.push(range);
    }

    /// Lets a small commit that removes something succeed on full disks, although it also writes.
    pub fn use_reserve(&self) {
        self.state().uses_reserve = true;
    }

    /// Whether it has anything to commit.
    pub fn has_writes(&self) -> bool {
        !self.state().buffer.is_empty()
    }

    /// The size of the writes and events that it keeps in memory. The rest is in temporary files.
    pub fn kept_bytes(&self) -> usize {
        self.state().buffer.kept_bytes()
    }

    /// An empty map for the caller's own use, which spills as the transaction's writes do.
    pub fn new_multimap(&self) -> Multimap {
        let Client { directory, options, .. } = &*self.0.session.client;
        Multimap::new(directory.clone().map(|it| (it, options.buffer_bytes / 2)))
    }

    /// Whether it has set or deleted a key.
    pub fn has_written(&self, key: &[u8]) -> Result<bool> {
        Ok(self.state().buffer.get(key)?.is_some())
    }

    /// Takes `count` consecutive ids and returns the first. A counter begins at 1 and stays at
    /// `u64::MAX`. No change of a counter is undone by a rollback.
    pub async fn next_ids(&self, counter: &[u8], count: u64) -> Result<u64> {
        Ok(self.change_counter(counter, CounterChange::Add(count)).await?.saturating_add(1))
    }

    /// Takes one id for a row whose key is a prefix and that integer. The same request locks the key,
    /// unless that would have to wait.
    pub fn next_key_id<'a>(
        &'a self,
        counter: &'a [u8],
        prefix: &'a [u8],
    ) -> Pending<'a, Result<u64>> {
        Box::pin(async move {
            fits("key", counter.len(), KEY_BYTES_MAX)?;
            let holder = self.holder()?;
            let (id, applied) = self.note(holder.draw_key(counter, prefix).await)?;
            if let Some(applied) = applied {
                self.note_answer(applied)?.confirm(applied);
            }
            Ok(id)
        })
    }

    /// Makes all later ids of a counter greater than `last`.
    pub async fn raise_counter(&self, counter: &[u8], last: u64) -> Result<()> {
        if self.open()?.raised.get(counter).is_none_or(|raised| *raised < last) {
            self.state().changes_counter = true;
            self.change_counter(counter, CounterChange::Raise(last)).await?;
            self.state().raised.insert(counter.to_vec(), last);
        }
        Ok(())
    }

    /// Makes a counter continue after `last`. Setting it to 0 removes it.
    pub async fn set_counter(&self, counter: &[u8], last: u64) -> Result<()> {
        self.state().changes_counter = true;
        self.state().raised.remove(counter);
        self.change_counter(counter, CounterChange::Set(last)).await.map(drop)
    }

    /// Commits. After any error but [`Error::Unknown`], the transaction has been rolled back.
    pub fn commit(&self) -> Pending<'_, Result<Committed>> {
        Box::pin(async move {
            let wait = self.lock_wait();
            let state = self.end(has_ended());
            if let Some(error) = state.ended {
                return Err(error);
            }
            if !state.buffer.is_empty() || state.changes_catalog || state.changes_counter {
                let holder =
                    state.holder.clone().unwrap_or_else(|| self.0.session.new_holder().into());
                let result = Box::pin(self.commit_writes(state, &holder, wait)).await;
                match result {
                    Ok(_) => holder.mark_ended(),
                    Err(_) => Box::pin(holder.abandon()).await,
                }
                return result;
            }
            // What it has read under its locks, and a write that changed nothing, are right only if it
            // has kept them.
            match &state.holder {
                Some(holder) if state.relies_on_locks(self.0.isolation) => {
                    Box::pin(holder.release()).await?;
                }
                Some(holder) => Box::pin(holder.abandon()).await,
                None => {}
            }
            if let Some(oldest) = state.requires.values().find_map(Weak::upgrade) {
                Box::pin(oldest.check()).await?;
            }
            Ok(Committed::default())
        })
    }

    /// Rolls back, and waits until its locks are released.
    pub fn rollback(&self) -> Pending<'_, ()> {
        Box::pin(async move {
            let holder = self.end(has_ended()).holder;
            if let Some(holder) = holder {
                Box::pin(holder.abandon()).await;
            }
        })
    }

    /// Commits a step of a prepared branch, whose keys need no further locks.
    pub(crate) fn commit_as(&self, step: BranchStep) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            self.state().branch = Some(step);
            self.commit().await.map(drop)
        })
    }

    /// Makes it spill nothing.
    pub(crate) fn keep_in_memory(&self) -> Result<()> {
        let (holder, buffer) = (self.holder()?, &mut self.open()?.buffer);
        if buffer.has_spilled() || !holder.keep_locks_in_memory() {
            return Err(Error::Internal("a large transaction cannot become a branch".into()));
        }
        buffer.overflow = None;
        Ok(())
    }

    /// Takes its writes and events away, as the commit would store them.
    pub(crate) fn take_contents(&self) -> Result<(Vec<KeyWrite>, Vec<Bytes>)> {
        let mut state = self.open()?;
        self.mark_gaps(&mut state)?;
        let (writes, events) =
            std::mem::take(&mut state.buffer).into_contents(state.encoder.take())?;
        Ok((writes.collect::<Result<_>>()?, events.collect::<Result<_>>()?))
    }

    pub(crate) fn locks(&self) -> crate::lock::Locks {
        let holder = self.state().holder.clone();
        holder.map(|it| it.with_locks(|held| held.iter().collect())).unwrap_or_default()
    }

    pub(crate) fn session(&self) -> &Owner {
        &self.0.session
    }

    pub(crate) fn database(&self) -> &Database {
        &self.0.session.client.db
    }

    pub(crate) fn lock_wait(&self) -> Wait {
        Wait::For(self.state().lock_timeout.unwrap_or(LOCK_TIMEOUT))
    }

    pub(crate) fn with_buffer<T>(&self, read: impl FnOnce(&mut Buffer) -> Result<T>) -> Result<T> {
        read(&mut self.open()?.buffer)
    }

    /// The snapshot that a read uses, or `None` for the newest state.
    pub(crate) async fn source(&self, view: View) -> Result<Option<Arc<Pin>>> {
        if view == View::Newest || self.0.isolation == Isolation::Serializable {
            return Ok(None);
        }
        self.pin().await.map(Some)
    }

    /// A snapshot in which some targets are in their newest state. The answer that granted their locks
    /// has brought one.
    pub(crate) async fn pin_newest(&self, mut read: impl Iterator<Item = Target>) -> Result<Pin> {
        self.take_deferred_locks().await?;
        let (client, is_known) = (&self.0.session.client, {
            let state = self.open()?;
            let are_locked = |held: &LockSet| read.all(|target| held.covers(&target, Mode::Shared));
            state.knows_writers || state.holder.as_ref().is_some_and(|it| it.with_locks(are_locked))
        });
        match is_known.then(|| client.pin_newest()).flatten() {
            Some(pin) => Ok(pin),
            None => Box::pin(snapshots::take(client)).await,
        }
    }

    /// The statement's further reads of the newest state may be as of the manager's last answer.
    pub(crate) fn note_writers(&self) {
        self.state().knows_writers = true;
    }

    /// A read of the newest state has met a version with this timestamp.
    pub(crate) fn note_read(&self, timestamp: u64) {
        let mut state = self.state();
        state.newest_read = state.newest_read.max(timestamp);
    }

    /// The timestamp up to which a read by key may use cached ranges. Their rows seem to be as new as
    /// the range's read, and must not make [`Transaction::has_read_past`] true for a timestamp that
    /// the transaction asks about. Under READ COMMITTED, that can be any.
    fn ranges_until(&self, view: View) -> Option<u64> {
        match (view, self.0.isolation) {
            (View::Snapshot, _) => Some(u64::MAX),
            (View::Newest, Isolation::ReadCommitted) => None,
            (View::Newest, _) => Some(self.snapshot_taken().map_or(u64::MAX, |it| it.timestamp)),
        }
    }

    /// Reads keys into the cache while a request for their locks is under way.
    async fn read_beside<T>(
        &self,
        keys: &[Bytes],
        locking: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let client = &self.0.session.client;
        let pays = unlocked::pays(client, keys) && keys.iter().any(|key| !self.has_locked_key(key));
        let Some(pin) = pays.then(|| client.pin_newest()).flatten() else { return locking.await };
        let reading = unlocked::read(client, keys, &pin, self.ranges_until(View::Newest));
        Ok(Box::pin(try_join(locking, async { Ok(reading.await) })).await?.0)
    }

    /// Ends the transaction if the result says so.
    pub(crate) fn note<T>(&self, result: Result<T>) -> Result<T> {
        if let Err(error) = &result
            && error.ends_transaction()
        {
            self.end(error.clone());
        }
        result
    }

    /// Finds the values that are missing, at a snapshot or in the newest state.
    async fn fetch(
        &self,
        keys: &[Bytes],
        values: &mut [Option<Option<Bytes>>],
        snapshot: Option<Arc<Pin>>,
    ) -> Result<()> {
        let (pin, view) = match snapshot {
            Some(pin) => (pin, View::Snapshot),
            None => {
                let read = keys.iter().map(|it| Target::key(it));
                (Box::pin(self.pin_newest(read)).await?.into(), View::Newest)
            }
        };
        let keeps = view == View::Snapshot || keys.len() <= KEYS_KEPT_MAX;
        let caching = Caching { ranges_until: self.ranges_until(view), keeps };
        let newest = points::read(&self.0.session.client, keys, values, &pin, caching).await?;
        if view == View::Newest {
            self.note_read(newest);
        }
        Ok(())
    }

    async fn confirm(&self, holder: &Holder) -> Result<()> {
        let applied = self.note(Box::pin(holder.check()).await)?;
        self.open()?.confirm(applied);
        Ok(())
    }

    fn mark_gaps(&self, state: &mut State) -> Result<()> {
        let session = &self.0.session;
        for subject in std::mem::take(&mut state.gaps) {
            let gap = Gap { subject, after: session.client.feed_sequence() };
            state.buffer.write(gap.key(session.id()), Some(Bytes::new()))?;
        }
        Ok(())
    }

    async fn commit_writes(
        &self,
        mut state: State,
        holder: &Holder,
        wait: Wait,
    ) -> Result<Committed> {
        let client = &self.0.session.client;
        self.mark_gaps(&mut state)?;
        let destroys = std::mem::take(&mut state.buffer.destroys);
        let needs_room = destroys.is_empty() && !state.uses_reserve;
        let State {
            buffer, encoder, while_held, requires, changes_catalog, branch, unread, ..
        } = state;
        let (mut writes, events) = buffer.into_contents(encoder)?;
        let mut stager = Stager::new(&client.db, &client.options, holder.id);
        let mut locks = Vec::new();
        loop {
            let (mut some, mut bytes) = (Vec::new(), 0);
            while bytes < STEPS_LOCKED * client.options.step_bytes
                && let Some(write) = writes.next().transpose()?
            {
                bytes += size(&write);
                some.push(write);
            }
            // Deleting rows without events is the way out of a full disk, so a mark needs no room.
            let grows = |(key, value): &KeyWrite| value.is_some() && !gaps::is_mark(key);
            if needs_room && some.iter().any(grows) {
                client.db.check_room()?;
            }
            let needs_lock = |key: &&Bytes| {
                branch.is_none()
                    && !queue::is_message(key)
                    && !unread.iter().any(|it| it.contains(key))
            };
            let keys = Vec::from_iter(some.iter().map(|(key, _)| key).filter(needs_lock));
            let targets = holder.without_exclusive(&keys)?;
            let exists = holder.claim().ticket.is_some();
            if state.is_optimistic && exists && locks.len() + targets.len() <= LAST_LOCKS_MAX {
                locks.extend(targets);
            } else if !targets.is_empty() || !exists {
                let (session, request) = (&self.0.session, (&targets[..], Mode::Exclusive));
                timeouts::lock((session, holder), request, wait, while_held.as_deref()).await?;
            }
            if some.is_empty() {
                break;
            }
            stager.add_writes(some).await?;
        }
        drop(writes);
        let mut event_bytes = 0;
        for event in events {
            let event = event?;
            event_bytes += event.len();
            stager.add_event(&event).await?;
        }
        client.reserve_use.add(&client.db, if needs_room { event_bytes } else { 0 })?;
        let (keys, body) = (stager.keys(), stager.into_body().await?);
        let requires = requires.values().filter_map(Weak::upgrade).map(|it| it.claim()).collect();
        let claim = holder.claim();
        let commit = CommitRequest { claim, requires, body, changes_catalog, destroys, branch };
        let request =
            Submission { commit, locks, keys, writes_through: state.writes_through, unread };
        let committed = commit::send(client, holder, request).await?;
        self.0.session.seen.fetch_max(committed.timestamp, Relaxed);
        if changes_catalog {
            client.note_catalog_change(committed.timestamp);
        }
        Ok(committed)
    }

    async fn pin(&self) -> Result<Arc<Pin>> {
        if let Some(pin) = &self.open()?.pin {
            return Ok(Arc::clone(pin));
        }
        self.take_deferred_locks().await?;
        if let Some(pin) = self.pin_with_locks().await? {
            return self.adopt(pin);
        }
        self.adopt(snapshots::take(&self.0.session.client).await?)
    }

    /// The snapshot that has come with the answer about this statement's locks. The statement has asked
    /// for that itself, so it has every commit that was acknowledged before the statement began.
    async fn pin_with_locks(&self) -> Result<Option<Pin>> {
        let holder = {
            let state = self.open()?;
            if !state.is_in_statement {
                return Ok(None);
            }
            // Under REPEATABLE READ, the snapshot may show that the locks are needed no more.
            let isolation = self.0.isolation;
            state.unconfirmed_holder(isolation).filter(|_| isolation != Isolation::RepeatableRead)
        };
        // The end of the statement would ask this anyway.
        if let Some(holder) = holder {
            self.confirm(&holder).await?;
        }
        let Owner { client, seen, .. } = &self.0.session;
        let is_confirmed = self.open()?.is_confirmed;
        let pin = is_confirmed.then(|| client.pin_newest()).flatten();
        Ok(pin.filter(|pin| pin.snapshot.timestamp >= seen.load(Relaxed)))
    }

    fn adopt(&self, pin: Pin) -> Result<Arc<Pin>> {
        let mut state = self.open()?;
        state.catalog_version = state.catalog_version.max(pin.snapshot.catalog_version);
        Ok(Arc::clone(state.pin.get_or_insert(Arc::new(pin))))
    }

    /// Returns for each target whether it is locked.
    fn lock_targets(
        &self,
        all: Vec<Target>,
        mode: Mode,
        wait: Wait,
    ) -> Pending<'_, Result<Vec<bool>>> {
        Box::pin(async move {
            let mut grants = vec![true; all.len()];
            self.open().map(drop)?;
            if all.is_empty() {
                return Ok(grants);
            }
            let holder = self.holder()?;
            let (places, targets): (Vec<usize>, Vec<Target>) = holder.with_locks(|held| {
                all.into_iter().enumerate().filter(|(_, target)| !held.covers(target, mode)).unzip()
            });
            if targets.is_empty() {
                return Ok(grants);
            }
            for target in &targets {
                if let Target::Point(point) = target {
                    fits("key", point.len() - 1, KEY_BYTES_MAX)?;
                }
            }
            let (request, other) = ((&targets[..], mode), self.state().while_held.clone());
            let locking =
                timeouts::lock((&self.0.session, &holder), request, wait, other.as_deref());
            let reply = self.note(Box::pin(locking).await)?;
            reply.skipped.iter().for_each(|index| grants[places[*index]] = false);
            let mut state = self.note_answer(reply.applied)?;
            if !reply.is_leased {
                state.confirm(reply.applied);
            }
            Ok(grants)
        })
    }

    /// The manager has answered a request for locks when it had applied this.
    fn note_answer(&self, applied: Snapshot) -> Result<MutexGuard<'_, State>> {
        self.0.session.seen.fetch_max(applied.timestamp, Relaxed);
        let mut state = self.open()?;
        state.catalog_version = state.catalog_version.max(applied.catalog_version);
        Ok(state)
    }

    fn change_counter<'a>(
        &'a self,
        name: &'a [u8],
        change: CounterChange,
    ) -> Pending<'a, Result<u64>> {
        Box::pin(async move {
            fits("key", name.len(), KEY_BYTES_MAX)?;
            let holder = self.holder()?;
            self.note(holder.change_counter(name, change).await)
        })
    }

    fn holder(&self) -> Result<Arc<Holder>> {
        let mut state = self.open()?;
        Ok(Arc::clone(state.holder.get_or_insert_with(|| self.0.session.new_holder().into())))
    }

    /// Ends the transaction, and returns the state that it had.
    fn end(&self, reason: Error) -> State {
        let mut state = self.state();
        let ended = state.ended.clone().or(Some(reason));
        std::mem::replace(&mut state, State { ended, ..State::default() })
    }

    fn open(&self) -> Result<MutexGuard<'_, State>> {
        let state = self.state();
        state.ended.clone().map_or(Ok(state), Err)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.0.state)
    }
}

impl State {
    /// A transaction that only reads one snapshot does not. Its metadata locks keep the catalog
    /// from changing, and have done their work once the snapshot is known to have that catalog.
    fn relies_on_locks(&self, isolation: Isolation) -> bool {
        let is_covered =
            |pin: &Arc<Pin>| pin.snapshot.catalog_version <= self.confirmed_catalog_version;
        let only_reads_snapshot = isolation == Isolation::RepeatableRead
            && !self.holder.as_ref().is_some_and(|it| it.with_locks(|held| held.guards_data))
            && self.pin.as_ref().is_some_and(is_covered);
        !only_reads_snapshot && self.holder.as_ref().is_some_and(|it| it.claim().ticket.is_some())
    }

    /// Its holder, if it relies on locks that the manager has not confirmed during this statement.
    fn unconfirmed_holder(&self, isolation: Isolation) -> Option<Arc<Holder>> {
        self.holder.clone().filter(|_| !self.is_confirmed && self.relies_on_locks(isolation))
    }

    fn keep_prefetched(&mut self, found: KeyWrite) {
        self.prefetched_bytes += size(&found);
        self.prefetched.insert(found.0, found.1);
    }

    fn confirm(&mut self, applied: Snapshot) {
        (self.is_confirmed, self.confirmed_catalog_version) = (true, applied.catalog_version);
    }
}

fn has_ended() -> Error {
    Error::Aborted("the transaction has ended".into())
}
