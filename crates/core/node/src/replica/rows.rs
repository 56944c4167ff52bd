//! The rows that a command or a read sees.
//!
//! A committed command declares its rows, which are [`Loaded`] before its entry is applied. A read, or a
//! command that the leader executes, looks its rows up in a [`View`] as it goes, and runs again if one was
//! not in memory.

use super::eviction::Caches;
use super::history::History;
use super::listings;
use super::listings::Listings;
use crate::core::descriptor::Descriptor;
use crate::core::subscribers::Subscribers;
use crate::machine::Proposal;
use crate::machine::kv::blocked::BlockedCommands;
use crate::machine::kv::locks::KeyLocks;
use crate::machine::kv::row_map::RowMap;
use crate::machine::kv::speculation::Speculation;
use base::{Bytes, Stamp};
use state::keyspace::events::Events;
use state::keyspace::listing::{ListRequest, Listed};
use state::keyspace::row;
use state::kv::{Bucket, CollectionCache};
use state::two_phase::{Bounds, position};
use state::{Change, Changes, RowKey, Rows, Space};
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;
use storage::engine::{Engine, Lookup};

/// Rows that commands declared, as they are before the first of them.
#[derive(Default)]
pub(super) struct Loaded {
    pub rows: RowMap<Option<Bytes>>,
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
pub(super) struct LeaderState<'a> {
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
    /// See [`Rows::subscribers`].
    pub subscribers: &'a Subscribers,
    /// Which keyspace notifications to publish.
    pub events: Events,
}

/// Rows as they are in memory, looked up as somebody asks for them: nothing was declared, so nothing is
/// missing until it shows. What comes of rows that were missing is not to be used.
pub(super) struct View<'a> {
    descriptor: &'a Descriptor,
    history: &'a History,
    listings: &'a Listings,
    engine: RefCell<&'a mut Engine>,
    collections: &'a CollectionCache,
    /// What only the leader knows, if it runs a command.
    lead: Option<LeaderState<'a>>,
    /// See [`Rows::first_run`].
    pub first_run: Option<Stamp>,
    /// See [`Rows::is_full`].
    pub caches: Option<&'a Caches>,
    /// See [`Rows::is_disk_full`].
    pub is_disk_full: bool,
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
        (history, listings): (&'a History, &'a Listings),
        (engine, collections): (&'a mut Engine, &'a CollectionCache),
        lead: Option<LeaderState<'a>>,
    ) -> View<'a> {
        let (engine, missing, looked) = (RefCell::new(engine), RefCell::default(), Cell::new(0));
        let (now, met_ended, met_held) = (Stamp(0), Cell::new(false), Cell::new(false));
        let met_foreign = Cell::new(false);
        View {
            descriptor,
            history,
            listings,
            engine,
            collections,
            first_run: lead.as_ref().and_then(|lead| lead.first_run),
            lead,
            caches: None,
            is_disk_full: false,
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
        let Some(mut listing) = self.listings.get(request).cloned() else {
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

    fn collection_cache(&self) -> Option<&dyn Any> {
        Some(self.collections)
    }

    fn subscribers(&self, sharded: bool, channel: &Bytes) -> u64 {
        self.lead.as_ref().map_or(0, |lead| lead.subscribers.count(sharded, channel))
    }

    fn changed(&self, space: Space, prefix: &[u8], since: Stamp) -> bool {
        if let Some(locks) = self.lead.as_ref().and_then(|lead| lead.locks)
            && let Some(bucket) = row::bucket_of(space)
            && locks.is_locked_exclusively(&row::place(bucket.range(), prefix))
        {
            self.met_held.set(true);
        }
        let will = |lead: &LeaderState| lead.speculation.changes(space, prefix);
        self.history.changed(space, prefix, since) || self.lead.as_ref().is_some_and(will)
    }

    fn is_full(&self, bucket: Bucket) -> bool {
        self.caches.is_some_and(|caches| caches.is_full(bucket))
    }

    fn is_disk_full(&self, _: Bucket) -> bool {
        self.is_disk_full
    }

    fn is_awaited(&self, key: &RowKey) -> bool {
        self.lead.as_ref().is_none_or(|lead| {
            let mut woken = lead.queue.iter().filter_map(|next| next.waited.as_ref());
            lead.blocked.awaits(key) || woken.any(|waited| waited.rows.contains(key))
        })
    }
}
