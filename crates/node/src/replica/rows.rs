//! A shard's rows, as commands and reads see them, and what becomes of those that are not in memory.
//!
//! Rows that a command declares are fetched before its entry is applied; only this shard waits for
//! them. The engine holds what a fetch brought, and what was written since, until the fetch is ended
//! here.

use super::Replica;
use super::kv::history::History;
use super::kv::listings;
use super::write::Halt;
use crate::core::descriptor::{Descriptor, write_engine_key};
use crate::core::effect::Fetch;
use crate::core::{Core, FetchPurpose, Origin};
use crate::machine::Proposal;
use crate::machine::kv::blocked::BlockedCommands;
use crate::machine::kv::locks::KeyLocks;
use crate::machine::kv::row_map::RowMap;
use crate::machine::kv::speculation::Speculation;
use base::{Bytes, Stamp};
use state::keyspace::computed::RowChange;
use state::keyspace::events::Events;
use state::keyspace::listing::{ListRequest, Listed};
use state::keyspace::row;
use state::kv::{self, Batch};
use state::two_phase::{Bounds, position};
use state::{Change, Changes, Command, RowKey, Rows, Space};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use storage::engine::{Engine, FetchId as RowFetch, Lookup};

/// Keys whose rows the processor is asked to bring at a time: more would drive out the first ones
/// again.
const WARM_KEYS: usize = 1_024;
/// Keys of waiting commands that are looked for when the queue halts.
const KEYS_BEHIND: usize = 128;
/// Answered fetches whose rows are held while anybody waits; the rows of older ones are in the row
/// cache, or are asked for again.
const FETCHES_HELD: usize = 32;

/// What a shard has asked of the tables.
#[derive(Debug, Default)]
pub(super) struct Fetches {
    /// Keys asked for and not answered, so that nobody asks twice.
    asked: BTreeSet<Bytes>,
    /// Answered fetches whose rows are still needed.
    held: Vec<RowFetch>,
    /// The first write and the first read that wait, and how many fetches came since each is the first. These
    /// are all held: a command that finds its rows one by one, more than the cache takes, would never end.
    first: [(Option<Origin>, usize); 2],
    /// The next entry to apply waits for rows.
    pub blocked: bool,
    /// The keys that the next entry waits for, and those that the first command in the queue does.
    for_entry: Vec<Bytes>,
    for_queue: Vec<Bytes>,
}

impl Fetches {
    /// Drops keys that have come from the end of `awaited`, and returns one that has not.
    pub fn next_awaited(&self, awaited: &mut Vec<Bytes>) -> Option<Bytes> {
        next_awaited(&self.asked, awaited)
    }
}

fn next_awaited(asked: &BTreeSet<Bytes>, awaited: &mut Vec<Bytes>) -> Option<Bytes> {
    while awaited.pop_if(|key| !asked.contains(key)).is_some() {}
    awaited.last().cloned()
}

impl Replica {
    /// Nobody needs any more what was fetched.
    pub(super) fn end_fetches(&mut self, core: &mut Core) {
        for fetch in self.fetches.held.drain(..) {
            core.engine.fetch_ended(fetch);
        }
        self.history.listings.clear();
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
        for (bucket, op) in batches.flat_map(|batch| &batch.ops).take(WARM_KEYS) {
            let Some(data) = self.descriptor.spaces.get(&row::space(*bucket)) else { continue };
            op.keys().take(WARM_KEYS - hashes.len()).for_each(|key| {
                full.clear();
                full.extend_from_slice(&data.to_be_bytes());
                row::write_place(*bucket, key, &mut full);
                hashes.push(engine.hash(&full));
            });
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

    /// The queue halts for these rows. The keys that commands behind it name come with them: each would halt it
    /// again.
    pub(super) fn ask_for_queue(&mut self, core: &mut Core, mut missing: Vec<Bytes>) {
        let batches =
            self.writes.queue.iter().take(KEYS_BEHIND).filter_map(|next| match &next.command {
                Command::Kv(batch) if batch.computed() => Some(batch),
                _ => None,
            });
        for at in batches.flat_map(kv::rows).take(KEYS_BEHIND) {
            if self.descriptor.look_up(&mut core.engine, &at) == Lookup::Unknown {
                missing.extend(self.descriptor.engine_key(&at));
            }
        }
        self.fetches.for_queue.clone_from(&missing);
        self.ask(core, missing);
    }

    /// The next entry to apply waits for these rows.
    pub(super) fn ask_for_entry(&mut self, core: &mut Core, missing: Vec<Bytes>) {
        self.fetches.blocked = true;
        self.fetches.for_entry.clone_from(&missing);
        self.ask(core, missing);
    }

    pub(super) fn ask(&mut self, core: &mut Core, mut keys: Vec<Bytes>) {
        keys.retain(|key| {
            self.fetches.asked.insert(key.clone()) && !self.ask_for_listing(core, key)
        });
        if !keys.is_empty() {
            let (rows, generation) = core.engine.fetch_started(keys.clone());
            let asked = FetchPurpose::Rows { shard: self.id, rows, keys: keys.clone() };
            core.fetch(asked, Fetch::Keys { generation, keys });
        }
    }

    /// Rows arrived from the tables.
    pub fn fetched(
        &mut self,
        core: &mut Core,
        fetch: RowFetch,
        keys: Vec<Bytes>,
        rows: Vec<Option<Bytes>>,
    ) {
        core.engine.fetched(fetch, rows);
        self.fetches.held.push(fetch);
        let waiting =
            [self.writes.queue.front().map(|next| next.origin), self.first_to_miss_rows()];
        let mut needed = FETCHES_HELD;
        for ((first, since), origin) in self.fetches.first.iter_mut().zip(waiting) {
            *since = if origin.is_some() && *first == origin { *since + 1 } else { 1 };
            *first = origin;
            needed = needed.max(*since);
        }
        if !self.fetches.blocked {
            let excess = self.fetches.held.len().saturating_sub(needed);
            self.fetches.held.drain(..excess).for_each(|fetch| core.engine.fetch_ended(fetch));
        }
        self.arrived(core, &keys);
    }

    /// Lets those go on who waited for these keys. Nothing runs again before all of its rows are here.
    pub(super) fn arrived(&mut self, core: &mut Core, keys: &[Bytes]) {
        for key in keys {
            self.fetches.asked.remove(key);
        }
        let Fetches { asked, for_entry, for_queue, blocked, .. } = &mut self.fetches;
        *blocked &= next_awaited(asked, for_entry).is_some();
        if self.writes.halt == Some(Halt::Rows) && next_awaited(asked, for_queue).is_none() {
            self.writes.halt = None;
        }
        self.resume_deferred();
        self.read_again(core, keys);
    }
}

/// Rows that commands declared, as they are before the first of them.
#[derive(Default)]
pub(super) struct Loaded {
    rows: RowMap<Option<Bytes>>,
    /// Which keyspace notifications to publish.
    pub events: Events,
}

impl Loaded {
    /// A command changed rows that later commands of the same entry may have declared.
    pub fn note(&mut self, changes: &Changes) {
        if self.rows.is_empty() {
            return;
        }
        for change in changes {
            match change {
                Change::Put(key, row) => self.set(key, Some(row)),
                Change::Delete(key) => self.set(key, None),
                Change::Reset(space) => self.rows.retain(|key, row| {
                    row.take_if(|_| key.space == *space);
                    true
                }),
            }
        }
    }

    fn set(&mut self, key: &RowKey, row: Option<&Bytes>) {
        if let Some(known) = self.rows.get_mut(key) {
            *known = row.cloned();
        }
    }
}

impl Rows for Loaded {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        match self.rows.get(key) {
            Some(row) => row.clone(),
            None => panic!("a service asked for a row that it did not declare: {key:?}"),
        }
    }

    fn events(&self) -> Events {
        self.events
    }
}

/// What a leader knows besides its rows.
pub(super) struct Lead<'a> {
    /// What the log will have done.
    pub speculation: &'a Speculation,
    pub blocked: &'a BlockedCommands,
    /// Among these are sleepers that were woken, and wait no less for that.
    pub queue: &'a VecDeque<Proposal>,
    /// Keys that are not for everybody, if that matters to who looks.
    pub locks: Option<&'a KeyLocks>,
    /// Which keys the shard has, if some have come or gone.
    pub bounds: Option<Arc<Bounds>>,
    /// Since when it leads.
    pub since: Stamp,
    /// See [`Rows::first_run`].
    pub first_run: Option<Stamp>,
    /// See [`Rows::has_waited`].
    pub has_waited: bool,
    /// See [`Rows::apply_level`].
    pub apply_level: u32,
    /// Which keyspace notifications to publish.
    pub events: Events,
}

/// Rows as they are in memory, looked up as somebody asks for them: nothing was declared, so nothing is
/// missing until it shows. What comes of rows that were missing is not to be used.
pub(super) struct View<'a> {
    descriptor: &'a Descriptor,
    history: &'a History,
    engine: RefCell<&'a mut Engine>,
    /// What only the leader knows, if it runs a command.
    lead: Option<Lead<'a>>,
    /// See [`Rows::first_run`].
    pub first_run: Option<Stamp>,
    missing: RefCell<Vec<Bytes>>,
    looked: Cell<usize>,
    /// Keys count as ended from here on.
    now: Stamp,
    /// One was looked at that has.
    met_ended: Cell<bool>,
    /// One was looked at that a transaction is about to write.
    met_held: Cell<bool>,
    /// One was looked at that another shard has.
    met_foreign: Cell<bool>,
}

impl<'a> View<'a> {
    pub fn new(
        descriptor: &'a Descriptor,
        history: &'a History,
        engine: &'a mut Engine,
        lead: Option<Lead<'a>>,
    ) -> View<'a> {
        let (engine, missing, looked) = (RefCell::new(engine), RefCell::default(), Cell::new(0));
        let (now, met_ended, met_held) = (Stamp(0), Cell::new(false), Cell::new(false));
        let met_foreign = Cell::new(false);
        View {
            descriptor,
            history,
            engine,
            first_run: lead.as_ref().and_then(|lead| lead.first_run),
            lead,
            missing,
            looked,
            now,
            met_ended,
            met_held,
            met_foreign,
        }
    }

    /// The same for a command that is carried out at `now`.
    pub fn at(self, now: Stamp) -> View<'a> {
        View { now, ..self }
    }

    /// Whether a key was looked at that has ended.
    pub fn met_ended(&self) -> bool {
        self.met_ended.get()
    }

    /// Whether a key was looked at that a transaction over several shards is about to write.
    pub fn met_held(&self) -> bool {
        self.met_held.get()
    }

    /// Whether a key was looked at that another shard has.
    pub fn met_foreign(&self) -> bool {
        self.met_foreign.get()
    }

    fn look(&self, key: &RowKey, row: &Bytes) {
        if self.now > Stamp(0) && row::has_ended(key, row, self.now) {
            self.met_ended.set(true);
        }
    }

    /// The row, if it is in memory; if not, nobody fetches it.
    pub fn known(&self, key: &RowKey) -> Option<Bytes> {
        if let Some(known) = self.lead.as_ref().and_then(|lead| lead.speculation.get(key)) {
            return known;
        }
        match self.descriptor.look_up(&mut self.engine.borrow_mut(), key) {
            Lookup::Found(row) => Some(row),
            Lookup::Absent | Lookup::Unknown => None,
        }
    }

    /// The engine's keys of rows that only the tables have.
    pub fn missing(self) -> Vec<Bytes> {
        self.missing.into_inner()
    }

    /// How many rows were looked at.
    pub fn looked(&self) -> usize {
        self.looked.get()
    }
}

impl Rows for View<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        self.looked.set(self.looked.get() + 1);
        let locks = self.lead.as_ref().and_then(|lead| lead.locks);
        if locks.is_some_and(|locks| !locks.are_none() && locks.is_locked_exclusively(key)) {
            self.met_held.set(true);
        }
        if let Some(bounds) = self.lead.as_ref().and_then(|lead| lead.bounds.as_ref())
            && position(key).is_some_and(|key| bounds.around(&key).is_none())
        {
            self.met_foreign.set(true);
        }
        if let Some(known) = self.lead.as_ref().and_then(|lead| lead.speculation.get(key)) {
            known.iter().for_each(|row| self.look(key, row));
            return known;
        }
        match self.descriptor.look_up(&mut self.engine.borrow_mut(), key) {
            Lookup::Found(row) => {
                self.look(key, &row);
                Some(row)
            }
            Lookup::Absent => None,
            Lookup::Unknown => {
                self.missing.borrow_mut().extend(self.descriptor.engine_key(key));
                None
            }
        }
    }

    fn ask(&self, keys: &[RowKey]) {
        keys.iter().for_each(|key| drop(self.get(key)));
    }

    fn list(&self, request: &ListRequest) -> Listed {
        let Some(mut listing) = self.history.listings.get(request).cloned() else {
            self.missing.borrow_mut().push(listings::key_of(request));
            return Listed::Pending;
        };
        if let Some(lead) = &self.lead {
            lead.speculation.rows_of(row::space(request.bucket)).for_each(|at| listing.written(at));
            // A transaction over several shards may be about to create a key.
            let all = row::place(request.bucket.range(), b"");
            self.met_held.set(
                self.met_held() || lead.locks.is_some_and(|it| it.is_locked_exclusively(&all)),
            );
        }
        Listed::Ready(listing)
    }

    fn lacks_rows(&self) -> bool {
        !self.missing.borrow().is_empty()
    }

    fn first_run(&self) -> Option<Stamp> {
        self.first_run
    }

    fn has_waited(&self) -> bool {
        self.lead.as_ref().is_some_and(|lead| lead.has_waited)
    }

    fn led_since(&self) -> Stamp {
        self.lead.as_ref().map_or(Stamp(0), |lead| lead.since)
    }

    fn events(&self) -> Events {
        self.lead.as_ref().map(|lead| lead.events).unwrap_or_default()
    }

    /// A read stores nothing, so no level restricts it.
    fn apply_level(&self) -> u32 {
        self.lead.as_ref().map_or(u32::MAX, |lead| lead.apply_level)
    }

    fn changed(&self, space: Space, prefix: &[u8], since: Stamp) -> bool {
        if let Some(locks) = self.lead.as_ref().and_then(|lead| lead.locks)
            && let Some(bucket) = row::bucket_of(space)
            && locks.is_locked_exclusively(&row::place(bucket.range(), prefix))
        {
            self.met_held.set(true);
        }
        let will = |lead: &Lead| lead.speculation.changes(space, prefix);
        self.history.changed(space, prefix, since) || self.lead.as_ref().is_some_and(will)
    }

    fn is_awaited(&self, key: &RowKey) -> bool {
        self.lead.as_ref().is_none_or(|lead| {
            let mut woken = lead.queue.iter().filter_map(|next| next.waited.as_ref());
            lead.blocked.awaits(key) || woken.any(|waited| waited.rows.contains(key))
        })
    }
}
