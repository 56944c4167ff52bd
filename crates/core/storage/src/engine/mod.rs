//! The rows of a node as its thread sees them: memtables, read views and a row cache.
//!
//! # The problem
//!
//! The node thread must never wait for a disk, yet most rows are on one. So the engine answers from
//! memory, and returns [`Lookup::Unknown`] if the tables must be read. The node then sends a fetch
//! to a helper thread and goes on with other shards.
//!
//! # Versions
//!
//! Each [`Engine::write`] gets the next sequence number, its *seq*, and goes into the active
//! memtable. When that is full, [`Engine::freeze`] hands it to the flush thread.
//! [`Engine::flushed`] reports that it has become a sorted run in the tables. Each such run starts
//! the next *generation* of the tables.
//!
//! ```text
//!   writes -> active | frozen 3 | frozen 2 (being flushed) || tables of generation 1
//! ```
//!
//! A read view is a pair (seq, generation). It sees the tables as of its generation, and on top of
//! them the memtables that this generation does not include, up to its seq. A frozen memtable is
//! therefore kept until its flush is published *and* no older view needs it. A long-lived view,
//! such as a backup's, keeps only the one or two memtables that were unflushed when it was opened.
//! An overwritten version is dropped at once if no view can see it.
//!
//! # Fetches
//!
//! A row that was read from the tables is the latest version unless its key was written after the
//! fetch began. The engine therefore tracks the keys of every running fetch, and a write to one of
//! them takes precedence over the fetch's result. Fetched rows are kept until
//! [`Engine::fetch_ended`], however small the cache is, so that the request that waited for them
//! finds them.
//!
//! Rows handed to [`Engine::write`] should own their bytes: a slice of a large buffer keeps all of
//! it in memory.

mod cache;
mod index;
mod memtable;
mod order;
mod pinned;
#[cfg(test)]
mod tests;
mod tombstone_gaps;

use crate::tables::Direction;
use base::{Key, KeyRange};
use bytes::Bytes;
use cache::Cache;
pub use index::Hash;
use memtable::Memtable;
pub use pinned::{Passed, Pinned};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
pub use tombstone_gaps::Gap;
use tombstone_gaps::Gaps;

/// The most bytes of flushed memtables that are kept for reads. A lookup that misses the cache
/// searches each of them.
const PUBLISHED_BYTES_MAX: usize = 256 << 20;

/// The engine's memory limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EngineOptions {
    /// The size at which the active memtable should be frozen; default 32 MiB, which a helper
    /// thread flushes in well under a second.
    pub memtable_bytes: usize,
    /// Bytes that the row cache may take; default 64 MiB. In addition, the newest flushed memtables
    /// are kept for reads, up to half of this size.
    pub cache_bytes: usize,
    /// Seed of the hashes of keys; drawn at random, so that clients can't make keys collide.
    pub cache_seed: u64,
}

impl Default for EngineOptions {
    fn default() -> EngineOptions {
        EngineOptions { memtable_bytes: 32 << 20, cache_bytes: 64 << 20, cache_seed: 0 }
    }
}

/// What is known of a row without reading the tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The row's content.
    Found(Bytes),
    /// There is no such row.
    Absent,
    /// The tables must be read.
    Unknown,
}

impl Lookup {
    fn known(value: &Option<Bytes>) -> Lookup {
        match value {
            Some(value) => Lookup::Found(value.clone()),
            None => Lookup::Absent,
        }
    }
}

/// Prepares a memtable's value to be kept elsewhere. A small value is copied, since it would keep a
/// whole chunk of the arena alive.
fn owned(value: Option<Bytes>) -> Option<Bytes> {
    value.map(|value| match value.len() {
        0..=memtable::COPY_BYTES_MAX => Bytes::copy_from_slice(&value),
        _ => value,
    })
}

/// An open read view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ViewId(pub u64);

/// A fetch under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FetchId(pub u64);

/// A frozen memtable to be written into the tables; jobs are published in order of their id.
#[derive(Clone, Debug)]
pub struct FlushJob {
    /// For [`Engine::flushed`].
    pub id: u64,
    /// What to write.
    pub rows: Arc<FrozenMemtable>,
}

/// A memtable that takes no more writes. Dropping the last handle of a large one takes a while:
/// let a helper thread do it.
#[derive(Debug)]
pub struct FrozenMemtable {
    table: Memtable,
    id: u64,
}

/// A frozen memtable never changes, so comparing ids is enough.
impl PartialEq for FrozenMemtable {
    fn eq(&self, other: &FrozenMemtable) -> bool {
        self.id == other.id
    }
}

impl Eq for FrozenMemtable {}

impl FrozenMemtable {
    /// The latest version of every row, in order; `None` deletes the row.
    pub fn rows(&self) -> impl ExactSizeIterator<Item = (&Key, Option<&Bytes>)> {
        self.table.latest().map(|(key, value)| (key, value.as_ref()))
    }

    /// Bytes of memory that it takes.
    pub fn bytes(&self) -> usize {
        self.table.bytes
    }

    /// The seq of its last write.
    pub fn last_seq(&self) -> u64 {
        self.table.last_seq
    }
}

/// A frozen memtable and the generation in which the tables have it.
#[derive(Debug)]
struct Frozen {
    memtable: Arc<FrozenMemtable>,
    published: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct View {
    seq: u64,
    generation: u64,
}

/// A key that a fetch is under way for, or whose fetched row is held.
#[derive(Debug)]
struct Watched {
    fetches: usize,
    /// The latest value, once a fetch or a write has supplied it.
    value: Option<Option<Bytes>>,
}

#[derive(Debug)]
struct Fetching {
    keys: Vec<Key>,
    generation: u64,
}

/// How much of a range one slice may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// Rows in the answer.
    pub rows: usize,
    /// Bytes of keys and values in the answer; one row may exceed it.
    pub bytes: usize,
    /// The most rows to visit, including deleted ones. It bounds the work.
    pub visits: usize,
}

impl Limit {
    /// `rows` and `bytes`, and eight times as many visits as rows.
    pub fn new(rows: usize, bytes: usize) -> Limit {
        Limit { rows, bytes, visits: rows.saturating_mul(8).max(64) }
    }
}

/// A part of a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slice {
    /// Its rows, in order.
    pub rows: Vec<(Key, Bytes)>,
    /// Where the next slice begins; `None` if the range has no more rows.
    pub next: Option<Key>,
    /// The tombstones of memtables that were passed.
    pub tombstones: u64,
}

/// The engine's statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineStats {
    /// Bytes of the memtable that takes writes.
    pub active_bytes: usize,
    /// Rows in it.
    pub active_rows: usize,
    /// Memtables waiting for their flush.
    pub unflushed: usize,
    /// Bytes of frozen memtables, those kept for views among them.
    pub frozen_bytes: usize,
    /// Bytes of the row cache.
    pub cache_bytes: usize,
    /// Rows in it.
    pub cache_rows: usize,
    /// Views that are open.
    pub views: usize,
    /// Fetches whose rows are awaited or held.
    pub fetches: usize,
    /// Lookups of the latest version so far that the row cache answered.
    pub cache_hits: u64,
    /// Lookups of the latest version so far that missed the row cache.
    pub cache_misses: u64,
    /// Rows that range reads have visited so far, deleted ones too.
    pub rows_visited: u64,
    /// Deletions that were written into the memtable that takes writes.
    pub active_deletions: usize,
}

/// Memtables, views and row cache of one node. See the [module](self).
#[derive(Debug)]
pub struct Engine {
    options: EngineOptions,
    seq: u64,
    generation: u64,
    active: Memtable,
    /// Oldest first.
    frozen: VecDeque<Frozen>,
    /// Older flushed memtables, which are kept only for views that were opened before their flush.
    kept: VecDeque<Frozen>,
    jobs: u64,
    views: BTreeMap<ViewId, View>,
    /// How many views are open at each seq.
    view_seqs: BTreeMap<u64, usize>,
    view_ids: u64,
    cache: Cache,
    watched: BTreeMap<Key, Watched>,
    fetches: BTreeMap<FetchId, Fetching>,
    fetch_ids: u64,
    garbage: Vec<Arc<FrozenMemtable>>,
    cache_hits: u64,
    cache_misses: u64,
    gaps: Gaps,
    rows_visited: u64,
}

impl Engine {
    /// An engine over tables of `generation`; zero says that there are none.
    pub fn new(options: EngineOptions, generation: u64) -> Engine {
        Engine {
            cache: Cache::new(options.cache_bytes, options.cache_seed),
            active: Memtable::new(),
            options,
            seq: 0,
            generation,
            frozen: VecDeque::new(),
            kept: VecDeque::new(),
            jobs: 0,
            views: BTreeMap::new(),
            view_seqs: BTreeMap::new(),
            view_ids: 0,
            watched: BTreeMap::new(),
            fetches: BTreeMap::new(),
            fetch_ids: 0,
            garbage: Vec::new(),
            cache_hits: 0,
            cache_misses: 0,
            gaps: Gaps::default(),
            rows_visited: 0,
        }
    }

    /// Writes rows atomically: every view sees all of them or none. Of several rows with one key
    /// the last one counts. Returns the seq of the write.
    pub fn write(&mut self, rows: impl IntoIterator<Item = (Key, Option<Bytes>)>) -> u64 {
        self.begin_write();
        rows.into_iter().for_each(|(key, value)| self.put(&key, value));
        self.seq
    }

    /// Begins a write whose rows are added with [`Engine::put`]. No view may be opened until the
    /// last one has been added.
    pub fn begin_write(&mut self) {
        self.seq += 1;
    }

    /// Adds a row to the write that was begun.
    pub fn put(&mut self, key: &[u8], value: Option<Bytes>) {
        let (hash, view_seqs) = (self.hash(key), &self.view_seqs);
        match value {
            Some(_) => self.gaps.fill(key),
            None => self.active.deletions += 1,
        }
        let is_cached = self.cache.update(hash, key, &value);
        if !self.watched.is_empty()
            && let Some(watched) = self.watched.get_mut(key)
        {
            watched.value = Some(value.clone());
        }
        self.active.write(self.seq, hash, key, (value, is_cached), |from, to| {
            from < to && view_seqs.range(from..to).next().is_some()
        });
    }

    /// The hash by which the cache and the memtables find a key.
    pub fn hash(&self, key: &[u8]) -> Hash {
        Hash::of(key, self.options.cache_seed)
    }

    /// Prefetches many rows into the processor's cache, before their latest versions are read or
    /// written.
    pub fn warm(&self, hashes: &[Hash], to_write: bool) {
        self.cache.warm(hashes);
        if to_write {
            self.active.warm(hashes);
        }
    }

    /// The latest version of a row.
    pub fn get(&mut self, key: &[u8]) -> Lookup {
        let hash = self.hash(key);
        if let Some(value) = self.cache.get(hash, key) {
            self.cache_hits += 1;
            return Lookup::known(value);
        }
        self.cache_misses += 1;
        let frozen = self.frozen.iter().rev().map(|frozen| &frozen.memtable.table);
        let tables = [&self.active].into_iter().chain(frozen);
        let in_memory = tables.into_iter().find_map(|table| table.get(hash, key, u64::MAX));
        let known = in_memory.or_else(|| self.watched.get(key)?.value.as_ref()).cloned();
        match known.map(owned) {
            Some(value) => {
                let lookup = Lookup::known(&value);
                self.cache.insert(hash, key, value);
                lookup
            }
            None if self.generation == 0 => Lookup::Absent,
            None => Lookup::Unknown,
        }
    }

    /// A row as `view` sees it.
    pub fn get_at(&mut self, view: ViewId, key: &Key) -> Lookup {
        let hash = self.hash(key);
        let view = self.view(view);
        let mut written_since = false;
        for table in self.tables_of(view) {
            if let Some(value) = table.get(hash, key, view.seq) {
                return Lookup::known(value);
            }
            written_since |= table.contains(hash, key);
        }
        if view.generation == 0 {
            return Lookup::Absent;
        }
        // Since the view was opened, nothing was flushed and this key was not written. So the view
        // sees the latest version.
        if view.generation == self.generation && !written_since {
            if let Some(value) = self.cache.get(hash, key) {
                return Lookup::known(value);
            }
            if let Some(value) = self.watched.get(key).and_then(|watched| watched.value.as_ref()) {
                return Lookup::known(value);
            }
        }
        Lookup::Unknown
    }

    /// Opens a view of the store as it is now; it keeps memory until it is closed.
    pub fn open_view(&mut self) -> ViewId {
        self.view_ids += 1;
        let id = ViewId(self.view_ids);
        self.views.insert(id, View { seq: self.seq, generation: self.generation });
        *self.view_seqs.entry(self.seq).or_default() += 1;
        id
    }

    /// Opens another view of the same state.
    pub fn share_view(&mut self, id: ViewId) -> ViewId {
        let view = self.view(id);
        self.view_ids += 1;
        let id = ViewId(self.view_ids);
        self.views.insert(id, view);
        *self.view_seqs.entry(view.seq).or_default() += 1;
        id
    }

    /// Closes a view.
    pub fn close_view(&mut self, id: ViewId) {
        let view = self.view(id);
        self.views.remove(&id);
        let open = self.view_seqs.get_mut(&view.seq).expect("an open view is counted");
        *open -= 1;
        if *open == 0 {
            self.view_seqs.remove(&view.seq);
        }
        self.drop_published();
    }

    /// The generation of the tables that `view` reads; zero says that it needs none.
    pub fn view_generation(&self, view: ViewId) -> u64 {
        self.view(view).generation
    }

    /// The generation that reads of the latest rows go to; zero says that there are no tables.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The oldest generation that some view or fetch may still read: the tables must keep it.
    pub fn oldest_generation(&self) -> u64 {
        let views = self.views.values().map(|view| view.generation);
        let fetches = self.fetches.values().map(|fetch| fetch.generation);
        views.chain(fetches).min().unwrap_or(self.generation).min(self.generation)
    }

    /// The generations before the newest that are still read, each with its view unless a fetch reads it.
    pub fn older_readers(&self) -> impl Iterator<Item = (u64, Option<ViewId>)> {
        let views = self.views.iter().map(|(id, view)| (view.generation, Some(*id)));
        let fetches = self.fetches.values().map(|fetch| (fetch.generation, None));
        views.chain(fetches).filter(|(generation, _)| *generation < self.generation)
    }

    /// Begins a fetch of the latest rows of `keys`, to be read from the returned generation.
    pub fn fetch_started(&mut self, keys: Vec<Key>) -> (FetchId, u64) {
        self.fetch_ids += 1;
        let id = FetchId(self.fetch_ids);
        for key in &keys {
            if let Some(watched) = self.watched.get_mut(key) {
                watched.fetches += 1;
                continue;
            }
            let unflushed = self.frozen.iter().rev().filter(|frozen| frozen.published.is_none());
            let tables =
                [&self.active].into_iter().chain(unflushed.map(|frozen| &frozen.memtable.table));
            // The cache may have dropped a row that a memtable still has.
            let hash = Hash::of(key, self.options.cache_seed);
            let known = tables.into_iter().find_map(|table| table.get(hash, key, u64::MAX));
            let value = known.cloned().map(owned);
            self.watched.insert(key.clone(), Watched { fetches: 1, value });
        }
        self.fetches.insert(id, Fetching { keys, generation: self.generation });
        (id, self.generation)
    }

    /// Supplies the result of a fetch, one row for each of its keys. Rows that were written since
    /// the fetch began take precedence.
    pub fn fetched(&mut self, id: FetchId, rows: Vec<Option<Bytes>>) {
        let fetch = self.fetches.get(&id).unwrap_or_else(|| panic!("{id:?} is not under way"));
        assert_eq!(fetch.keys.len(), rows.len(), "a fetch brings one row for each key");
        for (key, row) in fetch.keys.iter().zip(rows) {
            let watched = self.watched.get_mut(key).expect("the keys of a fetch are watched");
            let value = watched.value.get_or_insert(row);
            self.cache.insert(Hash::of(key, self.options.cache_seed), key, value.clone());
        }
    }

    /// Ends a fetch, whether it was answered or not, and releases its rows.
    pub fn fetch_ended(&mut self, id: FetchId) {
        let fetch = self.fetches.remove(&id).unwrap_or_else(|| panic!("{id:?} is not under way"));
        for key in fetch.keys {
            let watched = self.watched.get_mut(&key).expect("the keys of a fetch are watched");
            watched.fetches -= 1;
            if watched.fetches == 0 {
                self.watched.remove(&key);
            }
        }
    }

    /// Whether the active memtable is large enough to be frozen.
    pub fn should_freeze(&self) -> bool {
        self.active.bytes >= self.options.memtable_bytes
    }

    /// Freezes the active memtable and returns the job that flushes it; `None` if it is empty.
    pub fn freeze(&mut self) -> Option<FlushJob> {
        if self.active.is_empty() {
            return None;
        }
        self.jobs += 1;
        let empty = Memtable::new();
        let table = std::mem::replace(&mut self.active, empty);
        let memtable = Arc::new(FrozenMemtable { table, id: self.jobs });
        self.frozen.push_back(Frozen { memtable: memtable.clone(), published: None });
        Some(FlushJob { id: self.jobs, rows: memtable })
    }

    /// Records that the tables contain the rows of flush `id` from `generation` on.
    pub fn flushed(&mut self, id: u64, generation: u64) {
        assert!(
            generation > self.generation,
            "generation {generation} does not follow {}",
            self.generation
        );
        let next = self.frozen.iter_mut().find(|frozen| frozen.published.is_none());
        let next = next.unwrap_or_else(|| panic!("flush {id} was published, none is under way"));
        assert_eq!(next.memtable.id, id, "flushes are published in order");
        next.published = Some(generation);
        self.generation = generation;
        self.drop_published();
    }

    /// Memtables that nobody needs any more, to be dropped by a helper thread.
    pub fn take_garbage(&mut self) -> Vec<Arc<FrozenMemtable>> {
        std::mem::take(&mut self.garbage)
    }

    /// Returns the next part of `range` as `view` sees it, by merging rows from the tables with the
    /// newer rows of the memtables.
    ///
    /// `table_rows` are all rows from `range.start` up to `covered_until` (or the range's end) in
    /// the tables of the view's generation; a view of generation zero needs none. The work is
    /// bounded by `limit`; where it stops early, the next slice begins at [`Slice::next`].
    pub fn merge(
        &self,
        view: ViewId,
        range: &KeyRange,
        table_rows: Vec<(Key, Bytes)>,
        covered_until: Option<Key>,
        limit: Limit,
    ) -> Slice {
        let view = self.view(view);
        let mut covered = range.clone();
        if let Some(until) = &covered_until
            && covered.end.as_ref().is_none_or(|end| until < end)
        {
            covered.end = Some(until.clone());
        }
        let mut sources: Vec<_> =
            self.tables_of(view).map(|table| table.range(&covered, view.seq).peekable()).collect();
        let mut table_rows =
            table_rows.into_iter().filter(|(key, _)| covered.contains(key)).peekable();
        let mut slice = Slice::default();
        let (mut visits, mut bytes) = (0, 0);
        loop {
            let heads = sources.iter_mut().filter_map(|source| source.peek().map(|row| row.0));
            let Some(key) = heads.chain(table_rows.peek().map(|row| &row.0)).min().cloned() else {
                break;
            };
            if slice.rows.len() >= limit.rows || bytes >= limit.bytes || visits >= limit.visits {
                slice.next = Some(key);
                return slice;
            }
            visits += 1;
            let mut value: Option<Option<Bytes>> = None;
            for source in &mut sources {
                if let Some((_, version)) = source.next_if(|row| *row.0 == key)
                    && value.is_none()
                {
                    value = version.cloned();
                }
            }
            if let Some((_, below)) = table_rows.next_if(|row| row.0 == key)
                && value.is_none()
            {
                value = Some(Some(below));
            }
            if let Some(Some(value)) = value {
                bytes += key.len() + value.len();
                slice.rows.push((key, value));
            } else {
                slice.tombstones += 1;
            }
        }
        slice.next = covered_until.filter(|until| range.end.as_ref().is_none_or(|end| until < end));
        slice
    }

    /// Moves the beginning of a read past the tombstones that earlier reads have found there.
    pub fn skip_gap(&self, view: ViewId, range: &mut KeyRange, direction: Direction) {
        self.gaps.skip(range, direction, self.view(view).seq);
    }

    /// Records the counts and the gaps that a read of `view` has reported.
    pub fn note_passed(&mut self, view: ViewId, passed: Passed) {
        self.rows_visited += passed.rows + passed.tombstones;
        let seq = self.view(view).seq;
        // The gaps can be checked only if all writes since the view was opened are in the active
        // memtable.
        if seq < self.seq && (self.active.is_empty() || self.active.first_seq > seq + 1) {
            return;
        }
        for mut gap in passed.gaps {
            if seq < self.seq {
                let range = KeyRange { start: gap.start.clone(), end: Some(gap.end.clone()) };
                if let Some(key) = self.active.first_written(&range, gap.direction, seq) {
                    gap.cut_at(key);
                }
            }
            self.gaps.add(gap, seq);
        }
    }

    /// Bytes of memtables that are not in the tables yet, the active one among them.
    pub fn unflushed_bytes(&self) -> usize {
        let unflushed = self.frozen.iter().rev().take_while(|frozen| frozen.published.is_none());
        self.active.bytes + unflushed.map(|frozen| frozen.memtable.bytes()).sum::<usize>()
    }

    /// The bytes of memory that the memtables and the row cache take.
    pub fn memory_bytes(&self) -> usize {
        let stats = self.stats();
        stats.active_bytes + stats.frozen_bytes + stats.cache_bytes
    }

    /// The engine's statistics.
    pub fn stats(&self) -> EngineStats {
        EngineStats {
            active_bytes: self.active.bytes,
            active_rows: self.active.len(),
            unflushed: self.frozen.iter().filter(|frozen| frozen.published.is_none()).count(),
            frozen_bytes: {
                let frozen = self.frozen.iter().chain(&self.kept);
                frozen.map(|frozen| frozen.memtable.bytes()).sum()
            },
            cache_bytes: self.cache.bytes(),
            cache_rows: self.cache.len(),
            views: self.views.len(),
            fetches: self.fetches.len(),
            cache_hits: self.cache_hits,
            cache_misses: self.cache_misses,
            rows_visited: self.rows_visited,
            active_deletions: self.active.deletions,
        }
    }

    fn view(&self, id: ViewId) -> View {
        *self.views.get(&id).unwrap_or_else(|| panic!("{id:?} is not open"))
    }

    /// The memtables that are not in the tables of the view's generation, newest first.
    fn tables_of(&self, view: View) -> impl Iterator<Item = &Memtable> {
        [&self.active].into_iter().chain(self.frozen_of(view).map(|frozen| &frozen.table))
    }

    /// The frozen ones among them.
    fn frozen_of(&self, view: View) -> impl Iterator<Item = &Arc<FrozenMemtable>> {
        let above = move |frozen: &&Frozen| frozen.published.is_none_or(|g| g > view.generation);
        let frozen = self.frozen.iter().rev().filter(above);
        let kept = self.kept.iter().rev().filter(move |frozen| frozen.is_seen_by(view));
        frozen.chain(kept).map(|frozen| &frozen.memtable)
    }

    /// Drops flushed memtables, except those that open views need and the newest few, since
    /// recently written rows are often read next.
    fn drop_published(&mut self) {
        let published = self.frozen.iter().filter(|frozen| frozen.published.is_some());
        let mut bytes: usize = published.map(|frozen| frozen.memtable.bytes()).sum();
        while self.frozen.front().is_some_and(|first| first.published.is_some())
            && bytes > PUBLISHED_BYTES_MAX.min(self.options.cache_bytes / 2)
        {
            let gone = self.frozen.pop_front().expect("it is the first");
            bytes -= gone.memtable.bytes();
            self.kept.push_back(gone);
        }
        for frozen in std::mem::take(&mut self.kept) {
            match self.views.values().any(|view| frozen.is_seen_by(*view)) {
                true => self.kept.push_back(frozen),
                false => self.garbage.push(frozen.memtable),
            }
        }
    }
}

impl Frozen {
    /// Whether the view sees something of it that the tables of its generation don't have.
    fn is_seen_by(&self, view: View) -> bool {
        let above = self.published.is_none_or(|published| published > view.generation);
        above && self.memtable.table.first_seq <= view.seq
    }
}
