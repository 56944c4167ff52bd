//! The applied state of a replica: its rows, its state machine and its key bounds.

use super::eviction::Caches;
use super::fetches::Fetches;
use super::history::{self, History};
use super::rows::{LeaderState, Loaded, View};
use super::sweeper::Sweeper;
use crate::core::Core;
use crate::core::descriptor::{Descriptor, write_engine_key};
use base::log::LogStart;
use base::{Bytes, Index, Stamp};
use bytes::Buf;
use state::keyspace::computed::RowChange;
use state::keyspace::row::{self, Row};
use state::keyspace::sharded::is_sharded;
use state::kv::{self, Batch, Bucket, Op};
use state::two_phase::{Bounds, Ledger, Step, position};
use state::{Change, Changes, Command, Machine, RowKey, ShardKind};
use std::sync::Arc;
use storage::engine::{Engine, Lookup};
use storage::segments::Owner;
use topic_log::{Extent, Partition};

/// Keys whose rows the processor is asked to bring at a time: more would drive out the first ones
/// again.
const WARM_KEYS: usize = 1_024;

#[derive(Debug)]
pub(crate) struct Data {
    pub descriptor: Descriptor,
    pub machine: Machine,
    /// A snapshot's rows are in place, but not durably; Raft does not know yet.
    pub installing: Option<LogStart>,
    /// The machine's memory is being rebuilt by this scan; nothing is applied meanwhile.
    pub loading: Option<u64>,
    /// Whether the shard was created for keys that another one has yet to give it. Only the
    /// cluster's map says so, and a starting node may not know that part of it yet.
    pub begins_empty: Option<bool>,
    pub(super) fetches: Fetches,
    pub(super) history: History,
    pub sweeper: Sweeper,
    pub caches: Caches,
    /// Whether the shard had no room for more data when its newest request arrived.
    pub is_disk_full: bool,
}

impl Data {
    pub fn new(descriptor: Descriptor, machine: Machine) -> Data {
        let history = History::from(descriptor.applied.stamp);
        let fetches = Fetches::default();
        Data {
            descriptor,
            machine,
            installing: None,
            loading: None,
            begins_empty: Some(false),
            fetches,
            history,
            sweeper: Sweeper::default(),
            caches: Caches::default(),
            is_disk_full: false,
        }
    }

    /// The applied index.
    pub fn applied(&self) -> Index {
        self.descriptor.applied.index
    }

    /// The rows that are in memory, with what a leader knows besides.
    pub(super) fn view<'a>(
        &'a self,
        memory: (&'a mut Engine, &'a kv::CollectionCache),
        lead: Option<LeaderState<'a>>,
    ) -> View<'a> {
        View::new(&self.descriptor, (&self.history, &self.fetches.listings), memory, lead)
    }

    /// The value of a key, if it is in memory and is a string that never expires.
    pub(super) fn lasting_string(&self, core: &mut Core, of: Bucket, key: &[u8]) -> Option<Bytes> {
        write_engine_place(
            *self.descriptor.spaces.get(&row::space(of))?,
            of,
            key,
            &mut core.engine_key,
        );
        let Lookup::Found(mut row) = core.engine.get(&core.engine_key) else { return None };
        row.advance(row.len() - Row::lasting_string(&row)?.len());
        Some(row)
    }

    /// Looks the rows up in memory; the engine's keys of those that must be fetched otherwise.
    pub(super) fn resolve(&self, core: &mut Core, keys: Vec<RowKey>) -> Result<Loaded, Vec<Bytes>> {
        let (mut loaded, mut missing) = (Loaded::default(), Vec::new());
        for key in keys {
            match self.descriptor.look_up(&mut core.engine, &key) {
                Lookup::Found(row) => loaded.rows.insert(key, Some(row)),
                Lookup::Absent => loaded.rows.insert(key, None),
                Lookup::Unknown => missing.extend(self.descriptor.engine_key(&key)),
            }
        }
        if missing.is_empty() { Ok(loaded) } else { Err(missing) }
    }

    /// Has the rows that are read or written next brought from memory together.
    pub(super) fn warm<'a>(
        &self,
        engine: &Engine,
        batches: impl Iterator<Item = &'a Batch>,
        to_write: bool,
    ) {
        let (mut full, mut hashes) = (Vec::new(), Vec::new());
        for batch in batches {
            let ops = &batch.ops[..batch.ops.len().min(WARM_KEYS - hashes.len())];
            hashes.reserve(ops.len());
            for (bucket, op) in ops {
                let Some(data) = self.descriptor.spaces.get(&row::space(*bucket)) else { continue };
                let room = WARM_KEYS - hashes.len();
                let mut add = |key: &Bytes| {
                    write_engine_place(*data, *bucket, key, &mut full);
                    hashes.push(engine.hash(&full));
                };
                match op.only_key() {
                    Some(key) if room > 0 => add(key),
                    _ => op.keys().take(room).for_each(add),
                }
            }
        }
        if hashes.len() > 1 {
            engine.warm(&hashes, to_write);
        }
    }

    /// The same for the rows that a leader has computed, which are written next.
    pub(super) fn warm_computed(&self, core: &mut Core, commands: &[Command]) {
        let mut hashes = Vec::new();
        for command in commands {
            let Command::Rows(rows) = command else { continue };
            for row in rows.iter().take(WARM_KEYS - hashes.len()) {
                if let RowChange::Put(at, _) | RowChange::Edit(at, _) = row
                    && let Some(data) = self.descriptor.spaces.get(&at.space)
                {
                    write_engine_key(*data, &at.key, &mut core.engine_key);
                    hashes.push(core.engine.hash(&core.engine_key));
                }
            }
        }
        if hashes.len() > 1 {
            core.engine.warm(&hashes, true);
        }
    }

    /// The rows that an entry's commands declare, or the engine's keys of those that must be
    /// fetched first.
    pub(super) fn all_in_memory(
        &self,
        core: &mut Core,
        commands: &[Command],
    ) -> Result<Loaded, Vec<Bytes>> {
        let mut reads = Vec::new();
        for command in commands {
            reads.append(&mut self.machine.reads(command));
            if let Command::Kv(batch) | Command::Once { batch, .. } = command
                && core.events.any()
            {
                reads.extend(state::kv::rows(batch));
            }
        }
        self.resolve(core, reads)
    }

    /// Lets the listings, the sweeper, the caches and the ledger follow applied changes.
    pub(super) fn note(&mut self, core: &mut Core, stamp: Stamp, changes: &Changes) {
        self.fetches.listings.note(changes);
        self.sweeper.note(stamp, changes);
        if !self.caches.is_empty() {
            let look_up = |at: &RowKey| self.descriptor.look_up(&mut core.engine, at);
            self.caches.note(changes, look_up, &mut core.evicted_keys);
        }
        self.machine.note(changes);
    }

    pub(super) fn trim_history(&mut self, core: &mut Core) {
        let share = history::share(self.descriptor.shard, core.shards_here);
        self.history.trim(share, Stamp(core.now.wall.0), &mut core.history_borrowers);
    }

    /// Forgets the history, since rows have changed that it has not seen.
    pub(super) fn forget_history(&mut self, until: Stamp) {
        self.history.forget(until);
        self.fetches.listings.clear();
    }

    /// Moves the changes that are applied at `stamp` to the memtable and the history.
    pub(super) fn write(&mut self, core: &mut Core, stamp: Stamp, changes: &mut Changes) {
        if changes.is_empty() {
            return;
        }
        let has_history = self.descriptor.kind == ShardKind::Kv;
        core.engine.begin_write();
        for change in changes.drain(..) {
            let (data, key, row) = match change {
                Change::Put(key, row) => (Some(self.data_id(core, key.space)), key, Some(row)),
                Change::Delete(key) => (self.descriptor.spaces.get(&key.space).copied(), key, None),
                Change::Reset(space) => {
                    if let Some(old) = self.descriptor.spaces.remove(&space) {
                        core.ids.release(old);
                    }
                    if has_history {
                        self.history.note_reset(stamp, space);
                    }
                    continue;
                }
            };
            let is_key = row::is_key(&key);
            if has_history && is_key && History::follows(key.space) {
                self.history.note(stamp, &key, row.as_ref());
            }
            if let Some(data) = data {
                if is_key {
                    core.key_counts.note(data, &key.key);
                }
                write_engine_key(data, &key.key, &mut core.engine_key);
                core.engine.put(&core.engine_key, row);
            }
        }
        if has_history {
            self.trim_history(core);
        }
    }

    fn data_id(&mut self, core: &mut Core, space: state::Space) -> u64 {
        let known = self.descriptor.spaces.get(&space).copied();
        known.unwrap_or_else(|| *self.descriptor.spaces.entry(space).or_insert(core.ids.fresh()))
    }

    /// Which keys the shard has, unless it has all that it can be asked for.
    pub(super) fn bounds(&self) -> Option<Arc<Bounds>> {
        let bounds = self.machine.ledger().and_then(|ledger| ledger.bounds().cloned());
        bounds.or_else(|| self.begins_empty.unwrap_or(true).then(Arc::default))
    }

    /// Whether a merge has taken all its keys. It then joins no further transaction, so that it can be
    /// removed once its present ones are over.
    fn is_retired(&self) -> bool {
        self.machine.ledger().and_then(Ledger::bounds).is_some_and(|bounds| bounds.are_empty())
    }

    /// Whether a batch is about a key that the shard has given to another one, or not been given yet; or about
    /// all keys, of which it has some.
    pub fn is_foreign(&self, batch: &Batch) -> bool {
        let empties = |(bucket, op): &(Bucket, Op)| is_sharded(*bucket) && matches!(op, Op::Flush);
        self.bounds().is_some_and(|bounds| {
            kv::rows(batch)
                .filter_map(|row| position(&row))
                .any(|key| bounds.around(&key).is_none())
                || !bounds.are_all() && batch.ops.iter().any(empties)
        })
    }

    /// The same of a step's rows.
    pub(super) fn is_foreign_step(&self, step: &Step) -> bool {
        let joins = matches!(
            step,
            Step::Lock { .. } | Step::Guard { .. } | Step::LockRange { .. } | Step::Prepare { .. }
        );
        if joins && self.is_retired() {
            return true;
        }
        let (Some(bounds), Step::Lock { rows, .. }) = (self.bounds(), step) else {
            return false;
        };
        rows.iter().filter_map(position).any(|key| bounds.around(&key).is_none())
    }

    /// The state of a log, unless this is another kind of shard or its rows are being loaded.
    pub fn partition(&self) -> Option<&Partition> {
        match &self.machine {
            Machine::Log(partition) if self.loading.is_none() => Some(partition),
            _ => None,
        }
    }

    /// See [`Partition::open_segment`].
    pub fn open_segment(&self) -> Option<u64> {
        self.partition()?.open_segment()
    }

    /// The name under which this replica keeps its segment files.
    pub fn owner(&self) -> Owner {
        (self.descriptor.shard, self.descriptor.replica)
    }

    /// Whether this replica needs an extent, and should have it.
    pub fn holds(&self, extent: Extent) -> bool {
        self.partition().is_some_and(|partition| partition.holds(extent))
    }
}

/// Puts the engine's key of a key's row in place of what `out` holds.
fn write_engine_place(data: u64, bucket: Bucket, key: &[u8], out: &mut Vec<u8>) {
    out.clear();
    out.extend_from_slice(&data.to_be_bytes());
    row::write_place(bucket, key, out);
}
