//! What each operation does, once, for writes and for reads.
//!
//! A [`Turn`] runs a batch at a stamp over the rows that the batch declared. It never changes them:
//! it pushes [`Change`]s and remembers, in an overlay, what they did, so that a later operation of
//! the batch sees what an earlier one wrote.
//!
//! A batch with a command that replicas can't run ([`Batch::computed`]) is run at the leader alone.
//! It may write the same rows again and again, so its changes are what the overlay holds at the end.
//!
//! An operation decides everything before it changes anything, so one that is refused changed
//! nothing. Bounds that depend on rows are constants, not configuration: every replica must come to
//! the same answer.

use super::check::fits;
use super::lcs::lcs;
use super::listing::{ListRequest, Listed};
use super::number::{add_decimal, parse_integer};
use super::{
    Answer, BUCKETS, Batch, Bucket, Condition, Expiry, ExpiryWhen, LcsWant, Op, Outcome, Wait, When,
};
use crate::events::Events;
use crate::lock::{self, Lock};
use crate::redis::Call;
use crate::redis::collection::{Large, Shelf};
use crate::redis::hash::trailer::Trailer;
use crate::redis::table::Group;
use crate::row::{self, Kind, Row};
use crate::{Change, Changes, RowKey, Rows, Space, channel, events, redis};
use base::key::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use base::{Bytes, Key, Refusal, Stamp};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Most bytes of values that one batch may copy, grow or answer by operations that are much shorter
/// than what they do.
pub const APPLY_BYTES_MAX: usize = 64 << 20;
/// Most bytes of values that one batch of reads may answer. They are not copied for that.
pub const READ_BYTES_MAX: usize = 128 << 20;
/// Most bytes of a key's place: tables hold 65,535, and its end is filed under a few more.
const PLACE_BYTES_MAX: usize = 65_000;
/// Most cells of longest-common-subsequence tables in one batch: two values of 4 KiB.
pub const LCS_CELLS_MAX: u64 = 1 << 24;

/// What a command answers that panicked.
const BROKEN: Answer = Answer::Error(Bytes::from_static(
    b"ERR this command failed because of a bug, and nothing changed; see the node's log for \
      details",
));

impl Answer {
    /// Whether a bug ended the command.
    pub fn is_broken(&self) -> bool {
        *self == BROKEN
    }
}

/// What a batch of reads comes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    /// The answers.
    Done(Outcome),
    /// A key that it read ended by now, though no applied entry says so: commit a stamp, then read
    /// again.
    Due,
}

/// Applies a batch under its entry's stamp: pushes what changes, and says what to answer. A
/// [computed](Batch::computed) one is run by the leader, with the stamp that the entry of changed rows
/// will have, and answers [`Outcome::Wait`] if there is nothing for it to take yet.
pub fn apply(stamp: Stamp, batch: &Batch, rows: &dyn Rows, changes: &mut Changes) -> Outcome {
    if !batch.computed() || rows.events().any() {
        return Turn::new(stamp, stamp, batch, rows, changes).run(batch);
    }
    let before = changes.len();
    let mut turn = Turn::new(stamp, stamp, batch, rows, changes);
    turn.shelf = Shelf::new(true);
    let outcome = turn.run(batch);
    if !turn.shelf.has_lost() || rows.lacks_rows() {
        return outcome;
    }
    changes.truncate(before);
    Turn::new(stamp, stamp, batch, rows, changes).run(batch)
}

/// Answers a batch of reads over rows as of the stamp `applied`, at the shard's time `now`.
pub fn read(batch: &Batch, applied: Stamp, now: Stamp, rows: &dyn Rows) -> ReadOutcome {
    assert!(!batch.writes(), "a batch that writes was taken for one that reads");
    let mut nothing = Changes::new();
    let mut turn = Turn::new(applied, now.max(applied), batch, rows, &mut nothing);
    let outcome = turn.run_within(batch, &mut Budget::of_reads());
    if turn.due { ReadOutcome::Due } else { ReadOutcome::Done(outcome) }
}

/// What a batch may still copy, answer and compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    bytes: usize,
    bytes_max: usize,
    cells: u64,
}

impl Budget {
    /// Of a whole batch that goes into the log.
    pub fn of_writes() -> Budget {
        Budget::of(APPLY_BYTES_MAX)
    }

    /// Of a whole batch of reads.
    pub fn of_reads() -> Budget {
        Budget::of(READ_BYTES_MAX)
    }

    fn of(bytes: usize) -> Budget {
        Budget { bytes, bytes_max: bytes, cells: LCS_CELLS_MAX }
    }
}

/// Applies a piece of a batch (see [`Pieces`](super::Pieces)), as [`apply`] does a whole one.
pub fn apply_piece(
    stamp: Stamp,
    piece: &Batch,
    rows: &dyn Rows,
    changes: &mut Changes,
    budget: &mut Budget,
) -> Outcome {
    Turn::new(stamp, stamp, piece, rows, changes).run_within(piece, budget)
}

/// Answers a piece of a batch of reads, over rows of which nothing ended since `applied`.
pub fn read_piece(piece: &Batch, applied: Stamp, rows: &dyn Rows, budget: &mut Budget) -> Outcome {
    Turn::new(applied, applied, piece, rows, &mut Changes::new()).run_within(piece, budget)
}

/// A key's value as DUMP has it, but only so many elements from a place on, and when the key ends. `None` if there
/// is no such key, or if that is more than a command may read.
pub fn dump(
    (bucket, key): (Bucket, &Key),
    slice: (u64, u64),
    applied: Stamp,
    rows: &dyn Rows,
) -> Option<(Bytes, Option<u64>)> {
    let mut changes = Changes::new();
    let mut turn = Turn::new(applied, applied, &Batch::default(), rows, &mut changes);
    let end = turn.find(bucket, key)?.key_expiry();
    match crate::redis::Call::dump(&mut turn, bucket, key, slice) {
        Ok(Answer::Bytes(value)) => Some((value, end)),
        _ => None,
    }
}

/// What earlier operations of the batch did.
#[derive(Default)]
struct Overlay {
    rows: BTreeMap<RowKey, Option<Row>>,
    /// Rows that are not keys'.
    others: BTreeMap<RowKey, Option<Bytes>>,
    emptied: BTreeSet<Space>,
}

pub(crate) struct Turn<'a> {
    /// Expiry is compared with this; writes carry it.
    stamp: Stamp,
    /// What remains until an expiry is counted from here.
    now: Stamp,
    rows: &'a dyn Rows,
    /// `None` where no operation can meet what another one did.
    overlay: Option<Overlay>,
    changes: &'a mut Changes,
    /// The changes are what the overlay holds at the end.
    computed: bool,
    /// A command may wait.
    pub(crate) patient: bool,
    /// It waited for long enough.
    pub(crate) late: bool,
    /// A command ended where it should not have, so the batch changes nothing.
    broken: bool,
    /// What a command waits for.
    pub(crate) waits: Option<Wait>,
    /// What commands have left open.
    pub(crate) shelf: Shelf,
    /// Seeds that were given out.
    seeds: u64,
    /// See [`Batch::add_salt`].
    salt: u64,
    /// Which events are said of keys.
    events: Events,
    /// Keys that were written or deleted, if events are said, and whether they are there now.
    touched: Vec<(Bucket, Key, bool)>,
    /// See [`Turn::name_events`].
    event_names: Option<&'static [&'static str]>,
    /// A row was read that is live at `stamp` and not at `now`.
    due: bool,
    bytes_left: usize,
    /// Bytes of pages that the command may still read.
    page_bytes_left: usize,
    /// What that was at first.
    bytes_max: usize,
    cells_left: u64,
}

impl<'a> Turn<'a> {
    fn new(
        stamp: Stamp,
        now: Stamp,
        batch: &Batch,
        rows: &'a dyn Rows,
        changes: &'a mut Changes,
    ) -> Turn<'a> {
        let alone = match &batch.ops[..] {
            [(_, Op::Delete(keys))] => keys.len() < 2,
            ops => ops.len() < 2,
        };
        let computed = batch.computed();
        Turn {
            stamp,
            now,
            rows,
            overlay: (computed || !alone && batch.writes()).then(Overlay::default),
            changes,
            computed,
            patient: batch.patient(),
            late: batch.hurried(),
            broken: false,
            waits: None,
            shelf: Shelf::default(),
            seeds: 0,
            salt: batch.salt(),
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

    fn run_within(&mut self, batch: &Batch, budget: &mut Budget) -> Outcome {
        (self.bytes_left, self.bytes_max) = (budget.bytes, budget.bytes_max);
        self.cells_left = budget.cells;
        let outcome = self.run(batch);
        (budget.bytes, budget.cells) = (self.bytes_left, self.cells_left);
        outcome
    }

    fn run(&mut self, batch: &Batch) -> Outcome {
        for Condition { bucket, key, version } in &batch.conditions {
            let holds = match *bucket {
                lock::BUCKET => self.fenced(key, *version),
                bucket => match bucket.of_range() {
                    Some(of) => !self.rows.changed(row::space(of), key, Stamp(*version)),
                    None => self.version(bucket, key) == *version,
                },
            };
            if !holds {
                return Outcome::Aborted;
            }
        }
        let mut answers = Vec::with_capacity(batch.ops.len());
        for (bucket, op) in &batch.ops {
            answers.push(self.op(*bucket, op).unwrap_or_else(Answer::Refused));
        }
        if self.broken {
            return Outcome::Answers(vec![BROKEN; answers.len()]); // Nothing of the batch took place.
        }
        if self.computed {
            // Scripts, locks and functions make keys that nobody has looked at before.
            let written = self.overlay.iter().flat_map(|overlay| overlay.rows.keys());
            if let Some(seen) = written.map(|at| at.key.len()).find(|it| *it > PLACE_BYTES_MAX) {
                let (seen, allowed) = (seen as u64, KEY_BYTES_MAX as u64);
                let refusal = Refusal::TooLarge { what: "key", seen, allowed };
                return Outcome::Answers(vec![Answer::Refused(refusal); answers.len()]);
            }
            self.conclude();
        }
        match self.waits.take() {
            Some(wait) => Outcome::Wait(Box::new(wait)),
            None => Outcome::Answers(answers),
        }
    }

    pub(crate) fn op(&mut self, bucket: Bucket, op: &Op) -> Result<Answer, Refusal> {
        crate::progress::note();
        if !matches!(op, Op::Command(_)) {
            self.put_away();
        }
        let result = self.carry_out(bucket, op);
        if !self.touched.is_empty() {
            self.tell_of_op(op);
        }
        result
    }

    fn carry_out(&mut self, bucket: Bucket, op: &Op) -> Result<Answer, Refusal> {
        match op {
            Op::Get(key) => self.get(bucket, key),
            Op::GetMany(keys) => self.get_many(bucket, keys),
            Op::GetVersioned(key) => self.get_versioned(bucket, key),
            Op::Set { key, value, expiry, when, old } => {
                self.set(bucket, key, value, *expiry, *when, *old)
            }
            Op::CompareAndSet { key, version, value, expiry } => {
                self.compare_and_set(bucket, key, *version, value.as_ref(), *expiry)
            }
            Op::SetMany { pairs, absent } => self.set_many(bucket, pairs, *absent),
            Op::GetDelete(key) => self.get_delete(bucket, key),
            Op::GetExpire(key, expiry) => self.get_expire(bucket, key, *expiry),
            Op::Append(key, part) => self.append(bucket, key, part),
            Op::Length(key) => {
                Ok(integer(self.string(bucket, key)?.map_or(0, |row| row.value.len())))
            }
            Op::GetRange { key, start, end } => self.get_range(bucket, key, *start, *end),
            Op::SetRange { key, offset, value } => self.set_range(bucket, key, *offset, value),
            Op::Add(key, by) => self.add(bucket, key, *by),
            Op::AddDecimal(key, by) => self.add_decimal(bucket, key, by),
            Op::Lcs { a, b, want } => self.lcs(bucket, a, b, want),
            Op::Delete(keys) => self.delete_many(bucket, keys),
            Op::Exists(keys) => {
                let exist = keys.iter().filter(|key| self.find(bucket, key).is_some()).count();
                Ok(integer(exist))
            }
            Op::Type(key) => Ok(Answer::Text(match self.find(bucket, key) {
                Some(row) => row.kind.name(),
                None => "none",
            })),
            Op::TimeToLive(key) => {
                let now = self.now_ms_of(bucket, key);
                Ok(self.ends(bucket, key, |end| end.saturating_sub(now)))
            }
            Op::ExpiresAt(key) => Ok(self.ends(bucket, key, |end| end)),
            Op::Expire(key, expiry, when) => self.expire(bucket, key, *expiry, *when),
            Op::Rename { from, to, absent } => self.rename(bucket, from, to, *absent),
            Op::Copy { from, bucket: other, to, replace } => {
                self.copy((bucket, from), (*other, to), *replace)
            }
            Op::Versions(keys) => {
                let version = |key: &Key| Answer::Integer(self.version(bucket, key) as i64);
                Ok(Answer::List(keys.iter().map(version).collect()))
            }
            Op::IdleTime(key) => Ok(match self.find(bucket, key) {
                Some(row) => Answer::Integer(
                    self.now_ms_of(bucket, key).saturating_sub(row.stamp.millis()) as i64,
                ),
                None => Answer::Nil,
            }),
            Op::Encoding(key) => Ok(match self.find(bucket, key) {
                Some(row) if row.kind == Kind::String => Answer::Text(encoding(&row.value)),
                Some(row) => Answer::Text(redis::encoding(&row)),
                None => Answer::Nil,
            }),
            Op::Flush => {
                self.reset(row::space(bucket));
                Ok(Answer::Done)
            }
            Op::FlushAll => {
                (0..BUCKETS).for_each(|bucket| self.reset(row::space(Bucket(bucket))));
                Ok(Answer::Done)
            }
            Op::Say(answer) => Ok((**answer).clone()),
            Op::Command(args) => Ok(self.command(bucket, args)),
        }
    }
}

/// Rows in, changes out.
impl Turn<'_> {
    /// Runs a command. One that panics is a bug of ours, which ends its batch and not the node: only
    /// this leader runs it, and nothing of it has been written.
    fn command(&mut self, bucket: Bucket, args: &[Bytes]) -> Answer {
        let answer = catch_unwind(AssertUnwindSafe(|| Call::run(self, bucket, args)));
        answer.unwrap_or_else(|_| {
            self.broken = true;
            BROKEN
        })
    }

    /// The key's row, if the key exists.
    pub(crate) fn find(&mut self, bucket: Bucket, key: &[u8]) -> Option<Row> {
        let at = row::place(bucket, key);
        let row = self.look(&at)?;
        let own = row.expires_at_ms.and_then(|_| self.rows.time_of(&at));
        if !row.live(own.unwrap_or(self.stamp)) {
            return None;
        }
        self.due |= !row.live(own.unwrap_or(self.now));
        Some(row)
    }

    /// The same, if it is a string.
    fn string(&mut self, bucket: Bucket, key: &[u8]) -> Result<Option<Row>, Refusal> {
        match self.find(bucket, key) {
            Some(row) if row.kind != Kind::String => Err(Refusal::WrongType),
            row => Ok(row),
        }
    }

    fn look(&self, at: &RowKey) -> Option<Row> {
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

    fn version(&mut self, bucket: Bucket, key: &[u8]) -> u64 {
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
        let stamp = self.rows.time_of(&at).unwrap_or(self.stamp);
        let row = Row { stamp, expires_at_ms: end, kind, value };
        let live = row.live(stamp);
        if self.computed {
            self.bury(bucket, &at, live.then_some(&row)); // Others need not have read the row.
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
        if !self.computed {
            self.changes.push(Change::Put(at.clone(), row.encode()));
        }
        if let Some(overlay) = &mut self.overlay {
            overlay.rows.insert(at, Some(row));
        }
        stamp.0
    }

    /// The key is gone, and with it its value's pages. It was looked at before.
    pub(crate) fn delete(&mut self, bucket: Bucket, key: &[u8]) {
        self.bury(bucket, &row::place(bucket, key), None);
        self.erase(bucket, key);
    }

    /// The pages of a value that is about to go are to go too, unless `next` is the same value.
    fn bury(&mut self, bucket: Bucket, at: &RowKey, next: Option<&Row>) {
        let Some(gone) = self.look(at).and_then(|row| Large::of(&row)) else { return };
        if next.and_then(Large::of).is_some_and(|next| next.home == gone.home) {
            return;
        }
        for root in [0, 1] {
            self.put_other(row::grave(bucket, gone.home, root), Some(Bytes::new()));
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

    /// A command begins: it may read as much as any other.
    pub(crate) fn renew(&mut self) {
        self.page_bytes_left = APPLY_BYTES_MAX;
    }

    /// The page of a large value; `None` if it is not there or more than the command may read.
    pub(crate) fn page(&mut self, at: &RowKey) -> Option<Bytes> {
        let page = self.other(at)?;
        match self.page_bytes_left.checked_sub(page.len()) {
            Some(left) => self.page_bytes_left = left,
            None => {
                self.page_bytes_left = 0;
                return None;
            }
        }
        Some(page)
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
            if overlay.emptied.contains(&at.space) {
                return None;
            }
        }
        self.rows.get(at)
    }

    /// These rows are about to be looked at.
    pub(crate) fn ask(&self, rows: &[RowKey]) {
        // Not for pages that the batch has made: each run names them differently, so it would never end.
        let is_own =
            |at: &RowKey| self.overlay.as_ref().is_some_and(|it| it.others.contains_key(at));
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

    /// Says something on a channel, once what this comes to is applied.
    pub(crate) fn say(&mut self, sharded: bool, channel: &[u8], text: Bytes) {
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
            None => self.touched.push((bucket, Bytes::copy_from_slice(key), there)),
        }
    }

    fn tell_of_op(&mut self, op: &Op) {
        for (bucket, key, there) in std::mem::take(&mut self.touched) {
            let (letter, name) = match op {
                _ if there => events::of_op(op),
                Op::Rename { .. } => (b'g', "rename_from"),
                _ => (b'g', "del"),
            };
            self.tell(letter, name, bucket, &key);
            if there && events::sets_expiry(op) {
                self.tell(b'g', "expire", bucket, &key);
            }
        }
    }

    /// Says what a command did to keys.
    pub(crate) fn tell_of_command(&mut self, group: Group, name: &'static str, args: &[Bytes]) {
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
                    self.tell(letter, name, bucket, &key);
                }
            }
            if !there && name != "move_from" {
                self.tell(b'g', "del", bucket, &key);
            }
        }
    }

    fn tell(&mut self, letter: u8, name: &str, bucket: Bucket, key: &Key) {
        for (channel, text) in self.events.told(letter, name, (bucket, key)) {
            self.say(false, &channel, text);
        }
    }

    fn erase(&mut self, bucket: Bucket, key: &[u8]) {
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
    fn conclude(&mut self) {
        self.put_away();
        let Some(overlay) = self.overlay.take() else { return };
        self.changes.extend(overlay.emptied.into_iter().map(Change::Reset));
        let rows = overlay.rows.into_iter().map(|(at, row)| (at, row.map(|row| row.encode())));
        self.changes.extend(rows.chain(overlay.others).map(|(at, row)| match row {
            Some(row) => Change::Put(at, row),
            None => Change::Delete(at),
        }));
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
    fn fenced(&mut self, name: &[u8], fence: u64) -> bool {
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

    /// See [`Rows::apply_level`].
    pub(crate) fn apply_level(&self) -> u32 {
        self.rows.apply_level()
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
        self.rows.time_of(&row::place(bucket, key)).unwrap_or(self.now).millis()
    }

    /// What a key's expiry is compared with.
    pub(crate) fn stamp_of(&self, (bucket, key): (Bucket, &[u8])) -> Stamp {
        self.rows.time_of(&row::place(bucket, key)).unwrap_or(self.stamp)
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
    fn spend(&mut self, bytes: usize) -> Result<(), Refusal> {
        match self.bytes_left.checked_sub(bytes) {
            Some(left) => {
                self.bytes_left = left;
                Ok(())
            }
            None => Err(Refusal::TooCostly {
                seen: (self.bytes_max - self.bytes_left + bytes) as u64,
                allowed: self.bytes_max as u64,
            }),
        }
    }

    /// When a key ends whose expiry is set to `expiry` now and was `kept` before.
    fn end(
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
    fn end_of_value(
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
}

/// The operations.
impl Turn<'_> {
    fn get(&mut self, bucket: Bucket, key: &[u8]) -> Result<Answer, Refusal> {
        match self.string(bucket, key)? {
            Some(row) => {
                self.spend(row.value.len())?;
                Ok(Answer::Bytes(row.value))
            }
            None => Ok(Answer::Nil),
        }
    }

    fn get_many(&mut self, bucket: Bucket, keys: &[Key]) -> Result<Answer, Refusal> {
        let answers = keys.iter().map(|key| match self.get(bucket, key) {
            Err(Refusal::WrongType) => Ok(Answer::Nil),
            answer => answer,
        });
        Ok(Answer::List(answers.collect::<Result<_, _>>()?))
    }

    fn get_versioned(&mut self, bucket: Bucket, key: &[u8]) -> Result<Answer, Refusal> {
        let Some(row) = self.string(bucket, key)? else { return Ok(Answer::Nil) };
        self.spend(row.value.len())?;
        Ok(Answer::List(vec![
            Answer::Integer(row.stamp.0 as i64),
            Answer::Integer(row.expires_at_ms.map_or(-1, |end| end as i64)),
            Answer::Bytes(row.value),
        ]))
    }

    fn set(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        value: &Bytes,
        expiry: Expiry,
        when: When,
        old: bool,
    ) -> Result<Answer, Refusal> {
        let blind = when == When::Always && expiry != Expiry::Keep && !old;
        let before = if blind { None } else { self.find(bucket, key) };
        if old && before.as_ref().is_some_and(|row| row.kind != Kind::String) {
            return Err(Refusal::WrongType);
        }
        let end =
            self.end_of_value((bucket, key), expiry, before.as_ref().and_then(Row::key_expiry))?;
        let holds = match when {
            When::Always => true,
            When::Absent => before.is_none(),
            When::Present => before.is_some(),
            When::Version(version) => before.as_ref().map_or(0, |row| row.stamp.0) == version,
        };
        if old {
            self.spend(before.as_ref().map_or(0, |row| row.value.len()))?;
        }
        if holds {
            self.put(bucket, key, value.clone(), end);
        }
        Ok(match (old, before) {
            (true, Some(row)) => Answer::Bytes(row.value),
            (true, None) => Answer::Nil,
            (false, _) => done_or(holds, Answer::Nil),
        })
    }

    fn compare_and_set(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        version: u64,
        value: Option<&Bytes>,
        expiry: Expiry,
    ) -> Result<Answer, Refusal> {
        let before = self.find(bucket, key);
        let end =
            self.end_of_value((bucket, key), expiry, before.as_ref().and_then(Row::key_expiry))?;
        let seen = before.map_or(0, |row| row.stamp.0);
        if seen != version {
            return Ok(Answer::Conflict(seen));
        }
        Ok(Answer::Integer(match value {
            Some(value) => self.put(bucket, key, value.clone(), end) as i64,
            None => {
                if seen != 0 {
                    self.delete(bucket, key);
                }
                0
            }
        }))
    }

    fn set_many(
        &mut self,
        bucket: Bucket,
        pairs: &[(Key, Bytes)],
        absent: bool,
    ) -> Result<Answer, Refusal> {
        if absent && pairs.iter().any(|(key, _)| self.find(bucket, key).is_some()) {
            return Ok(Answer::Integer(0));
        }
        for (key, value) in pairs {
            self.put(bucket, key, value.clone(), None);
        }
        Ok(if absent { Answer::Integer(1) } else { Answer::Done })
    }

    fn get_delete(&mut self, bucket: Bucket, key: &[u8]) -> Result<Answer, Refusal> {
        let answer = self.get(bucket, key)?;
        if answer != Answer::Nil {
            self.delete(bucket, key);
        }
        Ok(answer)
    }

    fn get_expire(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        expiry: Expiry,
    ) -> Result<Answer, Refusal> {
        let Some(row) = self.string(bucket, key)? else { return Ok(Answer::Nil) };
        let end = self.end_of_value((bucket, key), expiry, row.expires_at_ms)?;
        self.spend(row.value.len())?;
        if end != row.expires_at_ms {
            self.put(bucket, key, row.value.clone(), end);
        }
        Ok(Answer::Bytes(row.value))
    }

    fn append(&mut self, bucket: Bucket, key: &[u8], part: &[u8]) -> Result<Answer, Refusal> {
        let (before, end) = self.string(bucket, key)?.map_or_else(Default::default, value_and_end);
        let bytes = before.len() + part.len();
        fits("value", bytes, VALUE_BYTES_MAX)?;
        self.spend(bytes)?;
        self.put(bucket, key, [&before[..], part].concat().into(), end);
        Ok(integer(bytes))
    }

    fn get_range(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        start: i64,
        end: i64,
    ) -> Result<Answer, Refusal> {
        let Some(row) = self.string(bucket, key)? else { return Ok(Answer::Bytes(Bytes::new())) };
        let part = range_of(row.value.len(), start, end);
        self.spend(part.len())?;
        Ok(Answer::Bytes(row.value.slice(part)))
    }

    fn set_range(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        offset: i64,
        part: &[u8],
    ) -> Result<Answer, Refusal> {
        let offset = usize::try_from(offset).map_err(|_| Refusal::OutOfRange("offset"))?;
        let (before, end) = self.string(bucket, key)?.map_or_else(Default::default, value_and_end);
        if part.is_empty() {
            return Ok(integer(before.len()));
        }
        let part_end = offset.saturating_add(part.len());
        fits("value", part_end, VALUE_BYTES_MAX)?;
        let bytes = before.len().max(part_end);
        self.spend(bytes)?;
        let mut value = before.to_vec();
        value.resize(bytes, 0);
        value[offset..part_end].copy_from_slice(part);
        self.put(bucket, key, value.into(), end);
        Ok(integer(bytes))
    }

    fn add(&mut self, bucket: Bucket, key: &[u8], by: i64) -> Result<Answer, Refusal> {
        let (value, end) = match self.string(bucket, key)? {
            Some(row) => {
                (parse_integer(&row.value).ok_or(Refusal::NotAnInteger)?, row.expires_at_ms)
            }
            None => (0, None),
        };
        let value = value.checked_add(by).ok_or(Refusal::Overflow)?;
        self.put(bucket, key, value.to_string().into(), end);
        Ok(Answer::Integer(value))
    }

    fn add_decimal(&mut self, bucket: Bucket, key: &[u8], by: &[u8]) -> Result<Answer, Refusal> {
        let (value, end) = match self.string(bucket, key)? {
            Some(row) => value_and_end(row),
            None => (Bytes::from_static(b"0"), None),
        };
        let value = Bytes::from(add_decimal(&value, by)?);
        self.put(bucket, key, value.clone(), end);
        Ok(Answer::Bytes(value))
    }

    fn lcs(
        &mut self,
        bucket: Bucket,
        a: &[u8],
        b: &[u8],
        want: &LcsWant,
    ) -> Result<Answer, Refusal> {
        let mut value =
            |key| Ok(self.string(bucket, key)?.map_or_else(Bytes::new, |row| row.value));
        let (a, b) = (value(a)?, value(b)?);
        let cells = a.len() as u64 * b.len() as u64;
        self.cells_left = self.cells_left.checked_sub(cells).ok_or(Refusal::TooCostly {
            seen: LCS_CELLS_MAX - self.cells_left + cells,
            allowed: LCS_CELLS_MAX,
        })?;
        Ok(lcs(&a, &b, want))
    }

    fn delete_many(&mut self, bucket: Bucket, keys: &[Key]) -> Result<Answer, Refusal> {
        let mut gone = 0;
        for key in keys {
            if self.find(bucket, key).is_some() {
                self.delete(bucket, key);
                gone += 1;
            }
        }
        Ok(Answer::Integer(gone))
    }

    fn ends(&mut self, bucket: Bucket, key: &[u8], say: impl FnOnce(u64) -> u64) -> Answer {
        Answer::Integer(match self.find(bucket, key).map(|row| row.key_expiry()) {
            None => -2,
            Some(None) => -1,
            Some(Some(end)) => i64::try_from(say(end)).unwrap_or(i64::MAX),
        })
    }

    fn expire(
        &mut self,
        bucket: Bucket,
        key: &[u8],
        expiry: Expiry,
        when: ExpiryWhen,
    ) -> Result<Answer, Refusal> {
        let new = self.end((bucket, key), expiry, None)?;
        let Some(row) = self.find(bucket, key) else { return Ok(Answer::Integer(0)) };
        let old = row.key_expiry();
        let changes = match expiry {
            Expiry::Keep => false,
            Expiry::Never => old.is_some(),
            Expiry::InMs(_) | Expiry::AtMs(_) => expiry_holds(when, old, new.unwrap_or(u64::MAX)),
        };
        if changes {
            self.spend(row.value.len())?;
            match new {
                Some(end) if end <= self.stamp_of((bucket, key)).millis() => {
                    self.delete(bucket, key)
                }
                _ => {
                    let (value, end) = row.with_key_expiry(new);
                    self.put_value(bucket, key, value, end);
                }
            }
        }
        Ok(Answer::Integer(i64::from(changes)))
    }

    fn rename(
        &mut self,
        bucket: Bucket,
        from: &Key,
        to: &Key,
        absent: bool,
    ) -> Result<Answer, Refusal> {
        let Some(row) = self.find(bucket, from) else { return Err(Refusal::NoSuchKey) };
        if absent && self.find(bucket, to).is_some() {
            return Ok(Answer::Integer(0));
        }
        if from != to {
            self.spend(row.value.len())?;
            self.bury(bucket, &row::place(bucket, to), None);
            if let Some(Large { look_ms, home, .. }) = Large::of(&row) {
                self.put_other(row::look(look_ms, bucket, home, from), None);
                self.put_other(row::look(look_ms, bucket, home, to), Some(Bytes::new()));
            }
            self.erase(bucket, from);
            self.put_value(bucket, to, (row.kind, row.value), row.expires_at_ms);
        }
        Ok(if absent { Answer::Integer(1) } else { Answer::Done })
    }

    fn copy(
        &mut self,
        from: (Bucket, &Key),
        to: (Bucket, &Key),
        replace: bool,
    ) -> Result<Answer, Refusal> {
        if from == to {
            return Err(Refusal::Invalid("a copy onto itself"));
        }
        let Some(row) = self.find(from.0, from.1) else { return Ok(Answer::Integer(0)) };
        if !replace && self.find(to.0, to.1).is_some() {
            return Ok(Answer::Integer(0));
        }
        self.spend(row.value.len())?;
        self.put_value(to.0, to.1, (row.kind, row.value), row.expires_at_ms);
        Ok(Answer::Integer(1))
    }
}

fn integer(value: usize) -> Answer {
    Answer::Integer(value as i64)
}

fn done_or(done: bool, otherwise: Answer) -> Answer {
    if done { Answer::Done } else { otherwise }
}

fn value_and_end(row: Row) -> (Bytes, Option<u64>) {
    (row.value, row.expires_at_ms)
}

/// Whether an expiry may change from `old` to `new`.
fn expiry_holds(when: ExpiryWhen, old: Option<u64>, new: u64) -> bool {
    (!when.none || old.is_none())
        && (!when.some || old.is_some())
        && (!when.later || old.is_some_and(|old| new > old))
        && (!when.earlier || old.is_none_or(|old| new < old))
}

/// The bytes from `start` to `end` of a value of `length` bytes. An end before the first byte is
/// the first byte: Redis answers `h` to `GETRANGE hello 0 -100`.
fn range_of(length: usize, start: i64, end: i64) -> std::ops::Range<usize> {
    if length == 0 || (start < 0 && end < 0 && start > end) {
        return 0..0;
    }
    let length = length as i64;
    let from_end = |at: i64| if at < 0 { (length + at).max(0) } else { at };
    let (start, end) = (from_end(start), from_end(end).min(length - 1));
    if start > end { 0..0 } else { start as usize..end as usize + 1 }
}

fn encoding(value: &[u8]) -> &'static str {
    match value.len() {
        _ if parse_integer(value).is_some() => "int",
        0..=44 => "embstr",
        _ => "raw",
    }
}
