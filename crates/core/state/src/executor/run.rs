//! One run of a batch: it reads rows, and records what must change.
//!
//! The rows themselves never change. Writes go to the list of [`Change`]s and to an overlay, so that a
//! later operation of the batch sees what an earlier one wrote. A batch that only the leader runs may
//! write the same row many times, so its changes are taken from the overlay at the end.

use super::cache::CollectionCache;
use super::collection::OpenCollections;
use super::fold::FOLDS_MAX;
use crate::changes::{Change, Changes, RowKey, Space};
use crate::keyspace::denials::Denials;
use crate::keyspace::events::{self, Events};
use crate::keyspace::limits::{APPLY_BYTES_MAX, LCS_CELLS_MAX, SEARCH_BYTES_MAX};
use crate::keyspace::listing::{ListRequest, Listed};
use crate::keyspace::lock::{self, Lock};
use crate::keyspace::row::trailer::Trailer;
use crate::keyspace::row::{self, Kind, LargeValue, Owner, Row, ValueId};
use crate::keyspace::spec::Group;
use crate::keyspace::undeclared::Undeclared;
use crate::keyspace::{Answer, Batch, Bucket, Expiry, Op, Rows, Wait, channel};
use base::{Bytes, Key, Refusal, Stamp};
use std::collections::{BTreeMap, BTreeSet};

/// How the writes of a batch are recorded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    /// As changes alone, since no operation can read what another one wrote.
    Direct,
    /// As changes, and in the overlay.
    ReadsOwnWrites,
    /// In the overlay alone. Only the leader runs the batch, and the log gets the changed rows.
    Computed,
}

/// Runs the Redis command of an [`Op::Command`].
pub(crate) type RunCommand = fn(&mut Executor, Bucket, &[Bytes]) -> Answer;

/// What earlier operations of the batch did.
#[derive(Default)]
struct Overlay {
    rows: BTreeMap<RowKey, Option<Row>>,
    /// Rows that are not keys'.
    others: BTreeMap<RowKey, Option<Bytes>>,
    emptied: BTreeSet<Space>,
    /// The large values that the batch has made as copies.
    copies: BTreeSet<ValueId>,
}

impl Overlay {
    /// Whether a row would belong to such a copy, so that no table can have it.
    fn is_of_copy(&self, at: &RowKey) -> bool {
        !self.copies.is_empty()
            && matches!(row::owner(at), Owner::Value(_, id) if self.copies.contains(&id))
    }
}

/// The state of one run of a batch.
pub(crate) struct Executor<'a> {
    /// Expiry is compared with this; writes carry it.
    pub(super) stamp: Stamp,
    /// What remains until an expiry is counted from here.
    pub(super) now: Stamp,
    pub(super) rows: &'a dyn Rows,
    /// `None` where no operation can meet what another one did.
    overlay: Option<Overlay>,
    changes: &'a mut Changes,
    /// The changes are what the overlay holds at the end.
    pub(super) computed: bool,
    pub(super) run_command: RunCommand,
    /// A command may wait.
    pub(crate) patient: bool,
    /// It waited for long enough.
    pub(crate) late: bool,
    /// A command ended where it should not have, so the batch changes nothing. Every operation
    /// gets this answer.
    pub(super) aborted: Option<Answer>,
    /// A command was refused because the batch has copied or answered all that it may.
    pub(crate) is_exhausted: bool,
    /// What a command waits for.
    pub(crate) waits: Option<Wait>,
    /// What commands have left open.
    pub(crate) open: OpenCollections,
    /// See [`Executor::cache`].
    pub(super) own_cache: CollectionCache,
    /// How much of idle journals the batch may still fold.
    pub(super) folds_left: usize,
    /// Elements that the pops of this run have asked for.
    pub(crate) popped: u64,
    /// Seeds that were given out.
    seeds: u64,
    /// See [`Batch::add_salt`].
    salt: u64,
    /// What scripts have read without declaring it, if the batch asks for that.
    pub(crate) undeclared: Option<Undeclared>,
    /// What scripts were not allowed to call.
    pub(crate) denials: Denials,
    /// Which keyspace notifications to publish.
    events: Events,
    /// Keys that were written or deleted, if events are said, and whether they are there now.
    pub(super) touched: Vec<(Bucket, Key, bool)>,
    /// See [`Executor::name_events`].
    event_names: Option<&'static [&'static str]>,
    /// A row was read that is live at `stamp` and not at `now`.
    pub(crate) due: bool,
    pub(super) bytes_left: usize,
    /// Bytes of pages that the command may still read.
    page_bytes_left: usize,
    /// What that was at first.
    pub(super) bytes_max: usize,
    pub(super) cells_left: u64,
}

impl<'a> Executor<'a> {
    pub(crate) fn new(
        (stamp, now): (Stamp, Stamp),
        batch: &Batch,
        mode: Mode,
        run_command: RunCommand,
        rows: &'a dyn Rows,
        changes: &'a mut Changes,
    ) -> Executor<'a> {
        Executor {
            stamp,
            now,
            rows,
            overlay: (mode != Mode::Direct).then(Overlay::default),
            changes,
            computed: mode == Mode::Computed,
            run_command,
            patient: batch.patient(),
            late: batch.hurried(),
            aborted: None,
            is_exhausted: false,
            waits: None,
            open: OpenCollections::default(),
            own_cache: CollectionCache::default(),
            folds_left: FOLDS_MAX,
            popped: 0,
            seeds: 0,
            salt: batch.salt(),
            undeclared: Undeclared::of(batch),
            denials: Denials::default(),
            events: rows.events(),
            touched: Vec::new(),
            event_names: None,
            due: false,
            bytes_left: APPLY_BYTES_MAX,
            page_bytes_left: APPLY_BYTES_MAX,
            bytes_max: APPLY_BYTES_MAX,
            cells_left: LCS_CELLS_MAX,
        }
    }

    /// The longest string that an operation may make. A batch that every replica applies keeps the
    /// limit of older versions, since a replica cannot tell under which version it was logged.
    pub(crate) fn string_bytes_max(&self, bucket: Bucket) -> usize {
        match self.computed {
            true => crate::keyspace::sharded::string_bytes_max(bucket),
            false => base::key::VALUE_BYTES_MAX,
        }
    }

    /// The key's row, if the key exists.
    pub(crate) fn find(&mut self, bucket: Bucket, key: &[u8]) -> Option<Row> {
        let at = row::place(bucket, key);
        let row = self.look(&at)?;
        let own = row.expires_at_ms.and_then(|_| self.rows.time_of(bucket, key));
        if !row.live(own.unwrap_or(self.stamp)) {
            return None;
        }
        self.due |= !row.live(own.unwrap_or(self.now));
        Some(row)
    }

    /// The same, if it is a string.
    pub(super) fn string(&mut self, bucket: Bucket, key: &[u8]) -> Result<Option<Row>, Refusal> {
        match self.find(bucket, key) {
            Some(row) if row.kind != Kind::String => Err(Refusal::WrongType),
            row => Ok(row),
        }
    }

    pub(crate) fn look(&self, at: &RowKey) -> Option<Row> {
        crate::progress::note();
        if let Some(overlay) = &self.overlay {
            if let Some(row) = overlay.rows.get(at) {
                return row.clone();
            }
            if overlay.emptied.contains(&at.space) {
                return None;
            }
        }
        self.rows.get(at).map(|bytes| Row::of_table(at, bytes))
    }

    pub(super) fn version(&mut self, bucket: Bucket, key: &[u8]) -> u64 {
        if bucket.of_range().is_some() {
            return self.stamp.0; // Whatever changed did so until now.
        }
        self.find(bucket, key).map_or(0, |row| row.stamp.0)
    }

    /// The key is this string now; one that has ended already is deleted instead. Returns its
    /// version.
    pub(crate) fn put(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        value: Bytes,
        end: Option<u64>,
    ) -> u64 {
        self.put_value(bucket, key, (Kind::String, value), end)
    }

    /// The same with a value of any type.
    pub(crate) fn put_value(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        (kind, value): (Kind, Bytes),
        end: Option<u64>,
    ) -> u64 {
        let at = row::place(bucket, key);
        let stamp = self.rows.time_of(bucket, key).unwrap_or(self.stamp);
        let row = Row { stamp, expires_at_ms: end, kind, value };
        let live = row.live(stamp);
        if self.computed {
            self.release_pages(bucket, &at, live.then_some(&row)); // Others need not have read the row.
        }
        if !live {
            self.erase(bucket, key);
            return 0;
        }
        self.touch(bucket, key, true);
        if let Some(end) = end {
            self.put_other(row::expiry_index(end, bucket, key), Some(Bytes::new()));
        }
        if let Some(Trailer { first_ms, .. }) = Trailer::of(kind, &row.value) {
            self.put_other(row::field_expiry_index(first_ms, bucket, key), Some(Bytes::new()));
        }
        let Some(overlay) = &mut self.overlay else {
            self.changes.push(Change::Put(at, row.encode()));
            return stamp.0;
        };
        if !self.computed {
            self.changes.push(Change::Put(at.clone(), row.encode()));
        }
        overlay.rows.insert(at, Some(row));
        stamp.0
    }

    /// The key is gone, and with it its value's pages. It was looked at before.
    pub(crate) fn delete(&mut self, bucket: Bucket, key: &[u8]) {
        self.release_pages(bucket, &row::place(bucket, key), None);
        self.erase(bucket, key);
    }

    /// The same to make room in a cache, which has a notification of its own.
    pub(crate) fn evict(&mut self, bucket: Bucket, key: &Key) {
        self.delete(bucket, key);
        if self.touched.pop().is_some() {
            self.notify(b'e', "evicted", bucket, key);
        }
    }

    /// See [`Rows::is_full`].
    pub(crate) fn is_full(&self, bucket: Bucket) -> bool {
        self.rows.is_full(bucket)
    }

    /// See [`Rows::is_disk_full`].
    pub(crate) fn is_disk_full(&self, bucket: Bucket) -> bool {
        self.rows.is_disk_full(bucket)
    }

    /// The pages of a value that is about to go are to go too, unless `next` is the same value.
    pub(super) fn release_pages(&mut self, bucket: Bucket, at: &RowKey, next: Option<&Row>) {
        let Some(gone) = self.look(at).and_then(|row| LargeValue::of(&row)) else { return };
        if next.and_then(LargeValue::of).is_some_and(|next| next.value_id == gone.value_id) {
            return;
        }
        for root in [0, 1] {
            self.put_other(row::page_tombstone(bucket, gone.value_id, root), Some(Bytes::new()));
        }
    }

    /// A row that is no key's is this now, or gone.
    pub(crate) fn put_other(&mut self, at: RowKey, row: Option<Bytes>) {
        crate::progress::note();
        match &mut self.overlay {
            Some(overlay) if self.computed => drop(overlay.others.insert(at, row)),
            _ => self.changes.push(match row {
                Some(row) => Change::Put(at, row),
                None => Change::Delete(at),
            }),
        }
    }

    /// Notes that the batch makes this value as a copy. It may name rows that were not copied: the
    /// head of a journal that has been folded, or a page that was removed after its last edit.
    pub(crate) fn note_copy(&mut self, id: ValueId) {
        if let Some(overlay) = &mut self.overlay {
            overlay.copies.insert(id);
        }
    }

    /// A command begins: it may read as much as any other.
    pub(crate) fn renew(&mut self) {
        self.page_bytes_left = APPLY_BYTES_MAX;
    }

    /// The command searches a list, for which it may read more.
    pub(crate) fn allow_search(&mut self) {
        self.page_bytes_left = SEARCH_BYTES_MAX;
    }

    /// Whether the command may read a page of so many bytes, which then count.
    pub(crate) fn may_read(&mut self, bytes: usize) -> bool {
        let left = self.page_bytes_left.checked_sub(bytes);
        self.page_bytes_left = left.unwrap_or(0);
        left.is_some()
    }

    /// Whether the command was stopped since it read too much.
    pub(crate) fn read_too_much(&self) -> bool {
        self.page_bytes_left == 0
    }

    /// A row that is no key's.
    pub(crate) fn other(&self, at: &RowKey) -> Option<Bytes> {
        if let Some(overlay) = &self.overlay {
            if let Some(row) = overlay.others.get(at) {
                return row.clone();
            }
            if overlay.emptied.contains(&at.space) || overlay.is_of_copy(at) {
                return None;
            }
        }
        self.rows.get(at)
    }

    /// These rows are about to be looked at.
    pub(crate) fn ask(&self, rows: &[RowKey]) {
        // Not for pages that the batch has made: each run names them differently, so it would never end.
        let is_own = |at: &RowKey| {
            self.overlay.as_ref().is_some_and(|it| it.others.contains_key(at) || it.is_of_copy(at))
        };
        rows.split(is_own).for_each(|rows| self.rows.ask(rows));
    }

    /// See [`Rows::list`]. The keys that the batch itself has written are candidates too.
    pub(crate) fn list(&self, request: &ListRequest) -> Listed {
        let mut listed = self.rows.list(request);
        if let (Listed::Ready(listing), Some(overlay)) = (&mut listed, &self.overlay) {
            overlay.rows.keys().for_each(|at| listing.written(at));
        }
        listed
    }

    /// Publishes a message once the batch is applied.
    pub(crate) fn publish(&mut self, sharded: bool, channel: &[u8], text: Bytes) {
        self.seeds += 1; // Counts what is left to chance, and serves as well to keep an order.
        let place = channel::place(self.stamp, self.seeds, sharded, channel);
        self.put_other(place, Some(text));
    }

    /// Remembers that something happened to a key, if that is to be told.
    fn touch(&mut self, bucket: Bucket, key: &[u8], there: bool) {
        if !self.events.any() || !bucket.is_database() {
            return;
        }
        match self.touched.iter_mut().find(|(of, known, _)| *of == bucket && known == key) {
            Some(known) => known.2 = there,
            None => {
                let key = Bytes::copy_from_slice(key);
                self.notify_expiry(bucket, &key);
                self.touched.push((bucket, key, there));
            }
        }
    }

    /// Tells of an expired key that is about to be replaced, since no sweep will find it then.
    fn notify_expiry(&mut self, bucket: Bucket, key: &Key) {
        let stamp = self.stamp_of((bucket, key));
        let expired = self.look(&row::place(bucket, key)).filter(|row| !row.live(stamp));
        for (letter, name) in expired.as_ref().map_or(&[][..], events::of_expiry) {
            self.notify(*letter, name, bucket, key);
        }
    }

    pub(super) fn notify_op(&mut self, op: &Op) {
        for (bucket, key, there) in std::mem::take(&mut self.touched) {
            let (letter, name) = match op {
                _ if there => events::of_op(op),
                Op::Rename { .. } => (b'g', "rename_from"),
                _ => (b'g', "del"),
            };
            self.notify(letter, name, bucket, &key);
            if there && events::sets_expiry(op) {
                self.notify(b'g', "expire", bucket, &key);
            }
        }
    }

    /// Publishes the notifications of a command.
    pub(crate) fn notify_command(&mut self, group: Group, name: &'static str, args: &[Bytes]) {
        let event_names = self.event_names.take();
        for (bucket, key, there) in std::mem::take(&mut self.touched) {
            let name = match name {
                "move" => {
                    if there {
                        "move_to"
                    } else {
                        "move_from"
                    }
                }
                name => name,
            };
            let only_gone = !there && (name.ends_with("store") || name == "sort");
            if let Some((letter, name)) = events::of_command(group, name, args, &key)
                && !only_gone
            {
                for name in event_names.unwrap_or(&[name]) {
                    self.notify(letter, name, bucket, &key);
                }
            }
            if !there && name != "move_from" {
                self.notify(b'g', "del", bucket, &key);
            }
        }
    }

    fn notify(&mut self, letter: u8, name: &str, bucket: Bucket, key: &Key) {
        for (channel, text) in self.events.messages(letter, name, (bucket, key)) {
            self.publish(false, &channel, text);
        }
    }

    pub(super) fn erase(&mut self, bucket: Bucket, key: &[u8]) {
        self.touch(bucket, key, false);
        let at = row::place(bucket, key);
        if !self.computed {
            self.changes.push(Change::Delete(at.clone()));
        }
        if let Some(overlay) = &mut self.overlay {
            overlay.rows.insert(at, None);
        }
    }

    pub(crate) fn reset(&mut self, space: Space) {
        if !self.computed {
            self.changes.push(Change::Reset(space));
        }
        if let Some(overlay) = &mut self.overlay {
            overlay.rows.retain(|at, _| at.space != space);
            overlay.others.retain(|at, _| at.space != space);
            overlay.emptied.insert(space);
        }
    }

    /// Pushes what a computed batch came to.
    pub(super) fn conclude(&mut self) {
        self.store_collections();
        let Some(overlay) = self.overlay.take() else { return };
        self.changes.extend(overlay.emptied.into_iter().map(Change::Reset));
        let rows = overlay.rows.into_iter().map(|(at, row)| (at, row.map(|row| row.encode())));
        self.changes.extend(rows.chain(overlay.others).map(|(at, row)| match row {
            Some(row) => Change::Put(at, row),
            None => Change::Delete(at),
        }));
    }

    /// Drops all changes of a computed batch, and answers each of its operations with this error.
    pub(crate) fn abort(&mut self, error: Answer) {
        self.aborted.get_or_insert(error);
    }

    /// Whether all this will be thrown away, since a row is still to come.
    pub(crate) fn lacks_rows(&self) -> bool {
        self.rows.lacks_rows()
    }

    /// Whether it was blocked and has been woken.
    pub(crate) fn has_waited(&self) -> bool {
        self.rows.has_waited()
    }

    /// Whether it has run before, and lacked rows.
    pub(crate) fn runs_again(&self) -> bool {
        self.rows.first_run().is_some()
    }

    /// The time in microseconds since the Unix epoch, as commands tell it.
    pub(crate) fn now_us(&self) -> u64 {
        self.rows.first_run().unwrap_or(self.now).0 / 1_000
    }

    /// When the leader that runs this began to lead, by the shard's time.
    pub(crate) fn leads_since(&self) -> Stamp {
        self.rows.led_since()
    }

    /// Whether somebody waits until the row is written.
    pub(crate) fn is_awaited(&self, row: &RowKey) -> bool {
        self.rows.is_awaited(row)
    }

    /// Whether the lock `name` is still held under this fence.
    pub(super) fn fenced(&mut self, name: &[u8], fence: u64) -> bool {
        let lock = self.find(lock::BUCKET, name).map(|row| Lock::decode(row.value));
        let lock = lock.map(|lock| lock.unwrap_or_else(|error| panic!("lock {name:?}: {error}")));
        lock.is_some_and(|lock| {
            lock.fenced(fence, self.stamp_of((lock::BUCKET, name)).millis()).is_some()
        })
    }

    /// Something has expired by now, though no applied entry says so: see [`ReadOutcome::Due`].
    pub(crate) fn needs_stamp(&mut self) {
        self.due = true;
    }

    /// Whether the leader alone runs the batch and logs the rows that change.
    pub(crate) fn is_computed(&self) -> bool {
        self.computed
    }

    /// See [`Rows::subscribers`].
    pub(crate) fn subscribers(&self, sharded: bool, channel: &Bytes) -> u64 {
        self.rows.subscribers(sharded, channel)
    }

    /// The command at hand is announced by these keyspace events, and not by its name.
    pub(crate) fn name_events(&mut self, names: &'static [&'static str]) {
        self.event_names = Some(names);
    }

    /// The stamp that writes carry.
    pub(crate) fn stamp(&self) -> Stamp {
        self.stamp
    }

    /// The time in milliseconds since the Unix epoch.
    pub(crate) fn now_ms(&self) -> u64 {
        self.now.millis()
    }

    /// The same where a key is.
    pub(crate) fn now_ms_of(&self, bucket: Bucket, key: &[u8]) -> u64 {
        self.rows.time_of(bucket, key).unwrap_or(self.now).millis()
    }

    /// What a key's expiry is compared with.
    pub(crate) fn stamp_of(&self, (bucket, key): (Bucket, &[u8])) -> Stamp {
        self.rows.time_of(bucket, key).unwrap_or(self.stamp)
    }

    /// A number that is another one each time, and the same whenever the batch runs at this stamp.
    pub(crate) fn seed(&mut self) -> u64 {
        self.seeds += 1;
        self.now.0 ^ self.seeds.rotate_right(16)
    }

    /// The same whenever it runs again for want of rows, so that it picks those that were fetched.
    pub(crate) fn lot(&mut self) -> u64 {
        self.seeds += 1;
        self.rows.first_run().unwrap_or(self.now).0 ^ self.seeds.rotate_right(16) ^ self.salt
    }

    /// Takes `bytes` from what the batch may still copy or answer.
    pub(super) fn spend(&mut self, bytes: usize) -> Result<(), Refusal> {
        match self.bytes_left.checked_sub(bytes) {
            Some(left) => {
                self.bytes_left = left;
                Ok(())
            }
            None => {
                self.is_exhausted = true;
                Err(Refusal::TooCostly {
                    seen: (self.bytes_max - self.bytes_left + bytes) as u64,
                    allowed: self.bytes_max as u64,
                })
            }
        }
    }

    /// When a key ends whose expiry is set to `expiry` now and was `kept` before.
    pub(super) fn end(
        &self,
        key: (Bucket, &[u8]),
        expiry: Expiry,
        kept: Option<u64>,
    ) -> Result<Option<u64>, Refusal> {
        let at = match expiry {
            Expiry::Never => return Ok(None),
            Expiry::Keep => return Ok(kept),
            Expiry::AtMs(at) => at,
            Expiry::InMs(ms) => {
                let now = i64::try_from(self.stamp_of(key).millis())
                    .map_err(|_| Refusal::InvalidExpiry)?;
                now.checked_add(ms).ok_or(Refusal::InvalidExpiry)?
            }
        };
        Ok(Some(u64::try_from(at).unwrap_or(0)))
    }

    /// The same for a command that stores or answers a value: zero and less is no time for it.
    pub(super) fn end_of_value(
        &self,
        key: (Bucket, &[u8]),
        expiry: Expiry,
        kept: Option<u64>,
    ) -> Result<Option<u64>, Refusal> {
        match expiry {
            Expiry::InMs(ms) | Expiry::AtMs(ms) if ms <= 0 => Err(Refusal::InvalidExpiry),
            _ => self.end(key, expiry, kept),
        }
    }

    /// The length of a written key's place, if one is longer than `allowed`.
    pub(super) fn place_longer_than(&self, allowed: usize) -> Option<usize> {
        let written = self.overlay.iter().flat_map(|overlay| overlay.rows.keys());
        written.map(|at| at.key.len()).find(|it| *it > allowed)
    }
}
