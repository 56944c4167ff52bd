//! How commands read and change the elements of a collection.
//!
//! A command opens a key's [`Collection`], works on it by position or by name, and closes it. Pages of a
//! large value are read on demand, and a value that outgrows its row moves to pages here.

use super::call::changes_elements;
use super::{Call, CommandResult};
use crate::executor::btree::{self, Pages, Tree};
use crate::executor::cache::Decoded;
use crate::executor::collection::Collection;
use crate::executor::journal::EditJournal;
use crate::executor::page::{self, Entry, Form};
use crate::executor::pages;
use crate::executor::{CommandError, Executor};
use crate::keyspace::cursor::slot;
use crate::keyspace::row::{self, Kind, LargeValue, ORPHAN_CHECK_MS, Row, ValueId};
use crate::keyspace::{Answer, Bucket};
use base::Bytes;
use base::checksum::hash64;
use base::codec::{Reader, Writer};

/// Elements and bytes that a value may have in its key's row.
const SMALL_COUNT_MAX: u64 = 512;
const SMALL_BYTES_MAX: usize = 4096;

/// Bytes of the hash in front of a name: 53 bits of it.
const HASH_BYTES: usize = 7;

/// Which of a value's trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    First,
    Second,
}

/// A large value's pages, as its trees see them.
struct Stored<'a, 't> {
    executor: &'a mut Executor<'t>,
    bucket: Bucket,
    kind: Kind,
    large: &'a mut Option<LargeValue>,
    journal: Option<&'a EditJournal>,
}

impl Pages for Stored<'_, '_> {
    fn page(&mut self, number: u32, form: Form) -> Option<Decoded> {
        let (bucket, id) = (self.bucket, self.large.as_ref()?.value_id);
        let page = match pages::is_scattered(self.kind) {
            true => self.executor.cached_page((bucket, id), self.journal, number, form)?,
            false => {
                pages::decode(number, form, self.executor.other(&row::page(bucket, id, number))?)
            }
        };
        self.executor.may_read(page.bytes).then_some(page)
    }

    fn release(&mut self, number: u32) {
        if let Some(large) = &self.large {
            self.executor.cache().release_page(large.value_id, number);
        }
    }

    fn ask(&mut self, numbers: &[u32]) {
        let Some(large) = &self.large else { return };
        let place = |number: &u32| row::page(self.bucket, large.value_id, *number);
        self.executor.ask(&numbers.iter().map(place).collect::<Vec<_>>());
    }

    fn fresh(&mut self) -> u32 {
        let Some(large) = &mut self.large else { return 0 };
        large.next += 1;
        large.next - 1
    }
}

/// An element's name behind its hash, as it stands in large values.
fn hashed(name: &[u8]) -> Bytes {
    let hash = (hash64(name, 0) >> 11).max(1);
    [&hash.to_be_bytes()[8 - HASH_BYTES..], name].concat().into()
}

/// The place of a hashed name in the order of hashes.
fn hash_of(name: &[u8]) -> u64 {
    name[..HASH_BYTES].iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

impl Collection {
    /// Copies the pages of a row's value for another key. `None`: it has none.
    pub(super) fn copied(
        on: &mut Call,
        row: &Row,
        bucket: Bucket,
        key: &[u8],
    ) -> Result<Option<Bytes>, CommandError> {
        let Some(from) = LargeValue::of(row) else { return Ok(None) };
        let now_ms = on.now_ms() as u64;
        let value_id = ValueId { slot: slot(key), id: hash64(&on.seed().to_le_bytes(), 0) };
        let to = LargeValue { check_ms: now_ms + ORPHAN_CHECK_MS, value_id, next: from.next };
        on.executor
            .put_other(row::orphan_check(to.check_ms, bucket, value_id, key), Some(Bytes::new()));
        let (mut pages, mut is_whole) = (vec![0, 1], true);
        while let Some(number) = pages.pop() {
            let page = on.executor.other(&row::page(on.bucket, from.value_id, number));
            // A run that misses a page goes on, so that it asks for a whole level of the tree.
            let Some(page) = page else {
                is_whole = false;
                continue;
            };
            if let Some((below, _)) = page::below(page.clone()) {
                let places: Vec<_> =
                    below.iter().map(|page| row::page(on.bucket, from.value_id, *page)).collect();
                on.executor.ask(&places);
                pages.extend(below);
            }
            on.executor.put_other(row::page(bucket, value_id, number), Some(page));
        }
        if !is_whole {
            return Err(btree::MISSING);
        }
        if row.may_have_journal() {
            on.executor.copy_journal((on.bucket, from.value_id), (bucket, value_id), key)?;
        }
        let mut out = Writer::with_capacity(row.value.len());
        out.u8(row.value[0]);
        to.write(&mut out);
        let mut reader = Reader::new(row.value.slice(1..));
        let rest = LargeValue::read(&mut reader).map(|_| reader.rest()).unwrap_or_default();
        out.raw(&rest);
        Ok(Some(out.finish()))
    }

    fn with<T>(
        &mut self,
        on: &mut Call,
        side: Side,
        work: impl FnOnce(&mut Tree, &mut dyn Pages) -> T,
    ) -> T {
        let tree = match side {
            Side::First => &mut self.first,
            Side::Second => &mut self.second,
        };
        let (kind, large, journal) = (self.kind, &mut self.large, self.journal.as_ref());
        work(tree, &mut Stored { executor: on.executor, bucket: on.bucket, kind, large, journal })
    }

    pub(super) fn get(
        &mut self,
        on: &mut Call,
        side: Side,
        at: u64,
    ) -> Result<Entry, CommandError> {
        self.with(on, side, |tree, pages| tree.get(pages, at))
    }

    pub(super) fn find(
        &mut self,
        on: &mut Call,
        side: Side,
        name: &[u8],
    ) -> Result<(u64, Option<Bytes>), CommandError> {
        self.with(on, side, |tree, pages| tree.find(pages, name))
    }

    pub(super) fn range(
        &mut self,
        on: &mut Call,
        side: Side,
        from: u64,
        count: u64,
    ) -> Result<Vec<Entry>, CommandError> {
        self.with(on, side, |tree, pages| tree.range(pages, from, count))
    }

    pub(super) fn replace(
        &mut self,
        on: &mut Call,
        side: Side,
        at: u64,
        entry: Entry,
    ) -> Result<(), CommandError> {
        self.with(on, side, |tree, pages| tree.replace(pages, at, entry))?;
        self.grow_if_needed(on)
    }

    pub(super) fn insert(
        &mut self,
        on: &mut Call,
        side: Side,
        at: u64,
        entry: Entry,
    ) -> Result<(), CommandError> {
        self.with(on, side, |tree, pages| tree.insert(pages, at, entry))?;
        self.grow_if_needed(on)
    }

    pub(super) fn remove(
        &mut self,
        on: &mut Call,
        side: Side,
        at: u64,
    ) -> Result<Entry, CommandError> {
        self.with(on, side, |tree, pages| tree.remove(pages, at))
    }

    pub(super) fn remove_range(
        &mut self,
        on: &mut Call,
        side: Side,
        from: u64,
        count: u64,
    ) -> Result<(), CommandError> {
        self.with(on, side, |tree, pages| tree.remove_range(pages, from, count))
    }

    /// Moves the elements to pages once they are too many for the key's row.
    fn grow_if_needed(&mut self, on: &mut Call) -> Result<(), CommandError> {
        let bytes = self.first.bytes() + self.second.bytes();
        let count = self.first.len() + self.second.len();
        if self.large.is_some() || bytes <= SMALL_BYTES_MAX && count <= SMALL_COUNT_MAX {
            return Ok(());
        }
        let (mut first, mut second) = (self.first.entries(), Vec::new());
        match self.kind {
            Kind::Hash | Kind::Set => {
                first.iter_mut().for_each(|(name, _)| *name = hashed(name));
                first.sort_unstable();
                second = self.second.entries();
            }
            Kind::SortedSet => {
                let member = |(name, _): &Entry| (hashed(&name[8..]), name.slice(..8));
                second = first.iter().map(member).collect();
                second.sort_unstable();
            }
            Kind::Stream => second = self.second.entries(),
            Kind::List | Kind::String => {}
        }
        // Unique in its slot: the batch's stamp and a count go into it.
        let value_id = ValueId { slot: self.slot, id: hash64(&on.seed().to_le_bytes(), 0) };
        self.large =
            Some(LargeValue { check_ms: on.now_ms() as u64 + ORPHAN_CHECK_MS, value_id, next: 2 });
        for (side, entries) in [(Side::First, first), (Side::Second, second)] {
            self.with(on, side, |tree, pages| {
                tree.spread();
                let all = entries.into_iter().enumerate();
                all.into_iter().try_for_each(|(at, entry)| tree.insert(pages, at as u64, entry))
            })?;
        }
        Ok(())
    }
}

/// Elements that are found by their names: those of hashes and sets, and the members of sorted sets.
impl Collection {
    /// The place of an element, and what is kept under its name.
    pub(super) fn locate(
        &mut self,
        on: &mut Call,
        side: Side,
        name: &[u8],
    ) -> Result<(u64, Option<Bytes>), CommandError> {
        if self.is_small() {
            let at = self.names().position(|other| other == name);
            let found = at.and_then(|at| self.first.entry(at)).map(|(_, value)| value);
            return Ok((at.map_or(self.len(), |at| at as u64), found));
        }
        self.find(on, side, &hashed(name))
    }

    /// Keeps a value under a name. Says what was there before.
    pub(super) fn keep(
        &mut self,
        on: &mut Call,
        side: Side,
        name: &Bytes,
        value: Bytes,
    ) -> Result<Option<Bytes>, CommandError> {
        let ((at, before), name) = if self.is_small() {
            (self.locate(on, side, name)?, name.clone())
        } else {
            let name = hashed(name);
            (self.find(on, side, &name)?, name)
        };
        let entry = (name, value);
        match before {
            Some(_) => self.replace(on, side, at, entry)?,
            None => self.insert(on, side, at, entry)?,
        }
        Ok(before)
    }

    /// Forgets a name. Says what was there.
    pub(super) fn forget(
        &mut self,
        on: &mut Call,
        side: Side,
        name: &[u8],
    ) -> Result<Option<Bytes>, CommandError> {
        let (at, before) = self.locate(on, side, name)?;
        if before.is_some() {
            self.remove(on, side, at)?;
        }
        Ok(before)
    }

    /// Up to `count` names with their values, from a place on.
    pub(super) fn named(
        &mut self,
        on: &mut Call,
        side: Side,
        from: u64,
        count: u64,
    ) -> Result<Vec<Entry>, CommandError> {
        let entries = self.range(on, side, from, count)?;
        Ok(entries.into_iter().map(|entry| self.bare(side, entry)).collect())
    }

    /// An element as it was named, with its value; a member of a sorted set has its score there.
    fn bare(&self, side: Side, (name, value): Entry) -> Entry {
        match (self.kind, side) {
            (Kind::SortedSet, Side::First) => (name.slice(8..), name.slice(..8)),
            (Kind::Hash | Kind::Set, Side::First) | (Kind::SortedSet, Side::Second)
                if !self.is_small() =>
            {
                (name.slice(HASH_BYTES..), value)
            }
            _ => (name, value),
        }
    }

    /// A page of a walk: what comes at or behind a cursor, about `count` of it, and the next cursor.
    pub(super) fn walk(
        &mut self,
        on: &mut Call,
        side: Side,
        cursor: u64,
        count: u64,
    ) -> Result<(u64, Vec<Entry>), CommandError> {
        if self.is_small() {
            let all = self.entries().into_iter().map(|entry| self.bare(side, entry));
            return Ok((0, all.collect()));
        }
        let cursor = cursor.min((1 << 53) - 1);
        let from = self.find(on, side, &cursor.to_be_bytes()[8 - HASH_BYTES..])?.0;
        let mut found = self.range(on, side, from, count.saturating_add(1))?;
        let mut next = 0;
        while found.len() as u64 > count {
            next = found.last().map_or(0, |(name, _)| hash_of(name));
            // Names of one hash stay together.
            let before = found.iter().take_while(|(name, _)| hash_of(name) < next).count();
            if before > 0 {
                found.truncate(before);
                break;
            }
            let more = self.range(on, side, from + found.len() as u64, 1)?;
            if more.is_empty() {
                next = 0;
                break;
            }
            found.extend(more);
        }
        Ok((next, found.into_iter().map(|entry| self.bare(side, entry)).collect()))
    }
}

/// So many are left open at most.
const OPEN_MAX: usize = 16;

impl Call<'_, '_> {
    /// The elements of a key; none if it does not exist.
    pub(super) fn open(&mut self, key: &[u8], kind: Kind) -> Result<Collection, CommandError> {
        if let Some(of) = self.executor.open.take(self.bucket, key) {
            if of.kind == kind {
                self.executor.open.taken = true;
                return Ok(of);
            }
            self.executor.store(self.bucket, key, of);
        }
        let of = match self.find(key, kind)? {
            None => Collection::new(kind, None),
            Some(row) => {
                let (written, decoded) = (row.stamp, Collection::decode(row));
                let mut of = decoded.unwrap_or_else(|error| panic!("value of {key:?}: {error}"));
                self.executor.prepare(self.bucket, &mut of, written)?;
                of
            }
        };
        Ok(Collection { slot: slot(key), ..of })
    }

    /// The same for a key that a blocking command waits for. Once the command is blocked, a value
    /// of another type counts as empty, and it keeps waiting.
    pub(super) fn awaited(&mut self, key: &[u8], kind: Kind) -> Result<Collection, CommandError> {
        match self.waits_despite(key, kind) {
            true => Ok(Collection::new(kind, None)),
            false => self.open(key, kind),
        }
    }

    /// Whether the command has been blocked, and the key now has another type than it waits for.
    pub(super) fn waits_despite(&mut self, key: &[u8], kind: Kind) -> bool {
        self.executor.has_waited() && self.find(key, kind).is_err()
    }

    /// Keeps what changed of a key's elements. Without any the key is gone, if it is no stream.
    pub(super) fn close(&mut self, key: &[u8], of: Collection) {
        let open = &mut self.executor.open;
        open.taken = false;
        if !open.used || of.is_empty() || !changes_elements(self.name) {
            return self.executor.store(self.bucket, key, of);
        }
        open.values.push((self.bucket, Bytes::copy_from_slice(key), of));
        if open.values.len() > OPEN_MAX {
            self.executor.store_collections();
        }
    }
}

/// The name of the internal command with which the leader folds a journal.
pub(crate) const FOLD: &str = "\0fold";

/// The internal command [`FOLD`], whose argument is a row of the index of journals.
pub(super) fn fold(on: &mut Call) -> CommandResult {
    on.executor.fold(&on.args[1]).map(|()| Answer::Done)
}

/// The score that begins `bytes`.
pub(super) fn score_of(bytes: &[u8]) -> f64 {
    let bits = bytes[..8].iter().fold(0, |bits, byte| bits << 8 | u64::from(*byte));
    f64::from_bits(if bits >> 63 != 0 { bits & !(1 << 63) } else { !bits })
}
