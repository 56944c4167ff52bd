//! A value with elements, as a command holds it.
//!
//! All elements lie in [trees](super::tree). While they are few and short, the whole of a tree stands
//! in the key's row. A value that outgrows this gets pages in rows of their own and never comes back.
//!
//! ```text
//! value of a key's row, small   form u8 | [streams: state blob, second tree blob] | first tree
//!                       large   form u8 | look again at ms u64 | home slot u64 | id u64
//!                               | next page varint | count varint | second count varint | state blob
//! ```
//!
//! A hash with fields that expire is stored as a stream is, and ends with a [`Trailer`].
//!
//! The first tree's root is page 0. A sorted set's second tree, from member to score, is only kept
//! once it is large; its root is page 1. Names in the trees of large hashes, large sets and of that
//! second tree begin with a hash of the element, so that SCAN's cursors are places in their order.
//! Small ones lie as they came, or as Redis would show them.

use super::hash::trailer::{HAS_TRAILER, Trailer};
use super::page::{self, Entry, Form};
use super::tree::{self, Pages, Tree};
use super::{Call, Wrong};
use crate::kv::Bucket;
use crate::kv::exec::Turn;
use crate::kv::scan::slot;
use crate::row::{self, Home, Kind, Row};
use base::Bytes;
use base::checksum::hash64;
use base::codec::{DecodeError, Reader, Writer};

/// Elements and bytes that a value may have in its key's row.
const SMALL_COUNT_MAX: u64 = 512;
const SMALL_BYTES_MAX: usize = 4096;

/// How long after it became large a value is looked at, and how often from then on.
pub(crate) const LOOK_MS: u64 = 6 * 60 * 60 * 1000;

const LARGE: u8 = 1;
/// Redis would have left its compact encoding.
const WIDE: u8 = 1 << 1;

/// Bytes of the hash in front of a name: 53 bits of it.
const HASH_BYTES: usize = 7;

/// The elements of one key.
pub(super) struct Collection {
    pub(super) kind: Kind,
    /// Redis would have left its compact encoding.
    pub(super) wide: bool,
    /// What a stream knows beside its entries.
    pub(super) state: Bytes,
    state_before: Bytes,
    /// When the fields of a hash expire, if some do.
    pub(super) trailer: Option<Trailer>,
    end: Option<u64>,
    large: Option<Large>,
    first: Tree,
    second: Tree,
    /// The key's slot.
    slot: u64,
}

/// Where a large value's pages are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Large {
    /// When to look whether the key still has this value.
    pub(crate) look_ms: u64,
    pub(crate) home: Home,
    next: u32,
}

/// Which of a value's trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    First,
    Second,
}

/// A large value's pages, as its trees see them.
struct Kept<'a, 't> {
    turn: &'a mut Turn<'t>,
    bucket: Bucket,
    large: &'a mut Option<Large>,
}

impl Pages for Kept<'_, '_> {
    fn page(&mut self, number: u32) -> Option<Bytes> {
        let large = self.large.as_ref()?;
        self.turn.page(&row::page(self.bucket, large.home, number))
    }

    fn ask(&mut self, numbers: &[u32]) {
        let Some(large) = &self.large else { return };
        let place = |number: &u32| row::page(self.bucket, large.home, *number);
        self.turn.ask(&numbers.iter().map(place).collect::<Vec<_>>());
    }

    fn fresh(&mut self) -> u32 {
        let Some(large) = &mut self.large else { return 0 };
        large.next += 1;
        large.next - 1
    }
}

fn forms(kind: Kind) -> (Form, Form) {
    match kind {
        Kind::List | Kind::String => (Form::Values, Form::Both),
        Kind::Set | Kind::SortedSet => (Form::Names, Form::Both),
        Kind::Hash | Kind::Stream => (Form::Both, Form::Both),
    }
}

/// The encoding that Redis would name for a collection.
pub(crate) fn encoding(row: &Row) -> &'static str {
    /// Elements, and bytes of one, up to which Redis keeps a set or a list in one listpack.
    const PACKED_MAX: (u64, usize) = (128, 64);
    let of = Collection::decode(row.clone()).unwrap_or_else(|error| panic!("a value: {error}"));
    let is_short = of.is_small() && of.len() <= PACKED_MAX.0;
    match (of.kind, of.wide) {
        (Kind::String, _) => "raw",
        (Kind::Stream, _) => "stream",
        (Kind::List, _) if is_short => "listpack",
        (Kind::List, _) => "quicklist",
        (Kind::Set, false) => "intset",
        (Kind::Set, true) if is_short && of.names().all(|it| it.len() <= PACKED_MAX.1) => {
            "listpack"
        }
        (Kind::Hash, false) if of.trailer.is_some() => "listpackex",
        (Kind::Hash | Kind::SortedSet, false) => "listpack",
        (Kind::SortedSet, true) => "skiplist",
        (Kind::Hash | Kind::Set, true) => "hashtable",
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
    fn new(kind: Kind, end: Option<u64>) -> Collection {
        let (first, second) = forms(kind);
        let (first, second) = (Tree::new(first, 0), Tree::new(second, 1));
        let (state, state_before) = (Bytes::new(), Bytes::new());
        Collection {
            kind,
            wide: false,
            state,
            state_before,
            trailer: None,
            end,
            large: None,
            first,
            second,
            slot: 0,
        }
    }

    fn decode(row: Row) -> Result<Collection, DecodeError> {
        let mut of = Collection::new(row.kind, row.key_expiry());
        of.trailer = Trailer::of(row.kind, &row.value);
        let body_bytes = row.value.len() - of.trailer.map_or(0, |_| Trailer::BYTES);
        let mut value = row.value;
        value.truncate(body_bytes);
        let mut reader = Reader::new(value);
        let form = reader.u8()?;
        of.wide = form & WIDE != 0;
        let (first, second) = forms(of.kind);
        if form & LARGE == 0 {
            if of.kind == Kind::Stream || of.trailer.is_some() {
                of.state = reader.blob()?;
                of.second = Tree::read_whole(second, 1, reader.blob()?)?;
            }
            of.first = Tree::read_whole(first, 0, reader.rest())?;
        } else {
            of.large = Some(Large::read(&mut reader)?);
            of.first = Tree::kept(first, 0, reader.varint()?);
            of.second = Tree::kept(second, 1, reader.varint()?);
            of.state = reader.blob()?;
        }
        of.state_before = of.state.clone();
        Ok(of)
    }

    /// Copies the pages of a row's value for another key. `None`: it has none.
    pub(super) fn copied(
        on: &mut Call,
        row: &Row,
        bucket: Bucket,
        key: &[u8],
    ) -> Result<Option<Bytes>, Wrong> {
        let Some(from) = Large::of(row) else { return Ok(None) };
        let now_ms = on.now_ms() as u64;
        let home = Home { slot: slot(key), id: hash64(&on.seed().to_le_bytes(), 0) };
        let to = Large { look_ms: now_ms + LOOK_MS, home, next: from.next };
        on.turn.put_other(row::look(to.look_ms, bucket, home, key), Some(Bytes::new()));
        let (mut pages, mut is_whole) = (vec![0, 1], true);
        while let Some(number) = pages.pop() {
            let page = on.turn.other(&row::page(on.bucket, from.home, number));
            // A run that misses a page goes on, so that it asks for a whole level of the tree.
            let Some(page) = page else {
                is_whole = false;
                continue;
            };
            if let Some((below, _)) = page::below(page.clone()) {
                let places: Vec<_> =
                    below.iter().map(|page| row::page(on.bucket, from.home, *page)).collect();
                on.turn.ask(&places);
                pages.extend(below);
            }
            on.turn.put_other(row::page(bucket, home, number), Some(page));
        }
        if !is_whole {
            return Err(tree::MISSING);
        }
        let mut out = Writer::with_capacity(row.value.len());
        out.u8(row.value[0]);
        to.write(&mut out);
        let mut reader = Reader::new(row.value.slice(1..));
        let rest = Large::read(&mut reader).map(|_| reader.rest()).unwrap_or_default();
        out.raw(&rest);
        Ok(Some(out.finish()))
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(64 + self.first.bytes());
        let wide = if self.wide { WIDE } else { 0 };
        let form = wide | self.trailer.map_or(0, |_| HAS_TRAILER);
        if let Some(large) = &self.large {
            out.u8(form | LARGE);
            large.write(&mut out);
            out.varint(self.first.len());
            out.varint(self.second.len());
            out.blob(&self.state);
        } else {
            out.u8(form);
            if self.kind == Kind::Stream || self.trailer.is_some() {
                out.blob(&self.state);
                let mut second = Writer::new();
                self.second.write_whole(&mut second);
                out.blob(&second.finish());
            }
            self.first.write_whole(&mut out);
        }
        if let Some(trailer) = self.trailer {
            out.raw(&trailer.encode());
        }
        out.finish()
    }

    /// The expiry that was set for the key.
    pub(super) fn key_expiry(&self) -> Option<u64> {
        self.end
    }

    /// How many entries the second tree has.
    pub(super) fn second_len(&self) -> u64 {
        self.second.len()
    }

    pub(super) fn len(&self) -> u64 {
        self.first.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.len() == 0
    }

    pub(super) fn is_small(&self) -> bool {
        self.large.is_none()
    }

    /// All elements of a small value.
    pub(super) fn entries(&self) -> Vec<Entry> {
        self.first.entries()
    }

    /// The names of a small value's elements.
    pub(super) fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.first.names()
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
        work(tree, &mut Kept { turn: on.turn, bucket: on.bucket, large: &mut self.large })
    }

    pub(super) fn get(&mut self, on: &mut Call, side: Side, at: u64) -> Result<Entry, Wrong> {
        self.with(on, side, |tree, pages| tree.get(pages, at))
    }

    pub(super) fn find(
        &mut self,
        on: &mut Call,
        side: Side,
        name: &[u8],
    ) -> Result<(u64, Option<Entry>), Wrong> {
        self.with(on, side, |tree, pages| tree.find(pages, name))
    }

    pub(super) fn range(
        &mut self,
        on: &mut Call,
        side: Side,
        from: u64,
        count: u64,
    ) -> Result<Vec<Entry>, Wrong> {
        self.with(on, side, |tree, pages| tree.range(pages, from, count))
    }

    pub(super) fn replace(
        &mut self,
        on: &mut Call,
        side: Side,
        at: u64,
        entry: Entry,
    ) -> Result<(), Wrong> {
        self.with(on, side, |tree, pages| tree.replace(pages, at, entry))?;
        self.grow_if_needed(on)
    }

    pub(super) fn insert(
        &mut self,
        on: &mut Call,
        side: Side,
        at: u64,
        entry: Entry,
    ) -> Result<(), Wrong> {
        self.with(on, side, |tree, pages| tree.insert(pages, at, entry))?;
        self.grow_if_needed(on)
    }

    pub(super) fn remove(&mut self, on: &mut Call, side: Side, at: u64) -> Result<Entry, Wrong> {
        self.with(on, side, |tree, pages| tree.remove(pages, at))
    }

    pub(super) fn remove_range(
        &mut self,
        on: &mut Call,
        side: Side,
        from: u64,
        count: u64,
    ) -> Result<(), Wrong> {
        self.with(on, side, |tree, pages| tree.remove_range(pages, from, count))
    }

    /// Moves the elements to pages once they are too many for the key's row.
    fn grow_if_needed(&mut self, on: &mut Call) -> Result<(), Wrong> {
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
        let home = Home { slot: self.slot, id: hash64(&on.seed().to_le_bytes(), 0) };
        self.large = Some(Large { look_ms: on.now_ms() as u64 + LOOK_MS, home, next: 2 });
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

impl Large {
    fn read(reader: &mut Reader) -> Result<Large, DecodeError> {
        let look_ms = reader.u64()?;
        let home = Home { slot: reader.u64()?, id: reader.u64()? };
        let next = u32::try_from(reader.varint()?).map_err(|_| DecodeError::Invalid("page"))?;
        Ok(Large { look_ms, home, next })
    }

    /// Whether a command made it that is carried out at this time.
    fn is_new(&self, now_ms: u64) -> bool {
        self.look_ms == now_ms + LOOK_MS
    }

    fn write(&self, out: &mut Writer) {
        out.u64(self.look_ms);
        out.u64(self.home.slot);
        out.u64(self.home.id);
        out.varint(u64::from(self.next));
    }

    /// About how many bytes its pages take.
    pub(super) fn bytes_about(&self) -> usize {
        self.next as usize * 1500
    }

    /// Where the pages of a row's value are, if it has some.
    pub(crate) fn of(row: &Row) -> Option<Large> {
        if row.kind == Kind::String || row.value.first()? & LARGE == 0 {
            return None;
        }
        Large::read(&mut Reader::new(row.value.slice(1..))).ok()
    }

    /// The same value with its pages at another home.
    pub(crate) fn moved_to(row: &Row, home: Home) -> Row {
        let mut value = row.value.to_vec();
        value[9..17].copy_from_slice(&home.slot.to_le_bytes());
        value[17..25].copy_from_slice(&home.id.to_le_bytes());
        Row { value: value.into(), ..row.clone() }
    }

    /// The same value, to be looked at again at this time.
    pub(crate) fn look_at(row: &Row, look_ms: u64) -> Row {
        let mut value = row.value.to_vec();
        value[1..9].copy_from_slice(&look_ms.to_le_bytes());
        Row { value: value.into(), ..row.clone() }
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
    ) -> Result<(u64, Option<Bytes>), Wrong> {
        if self.is_small() {
            let at = self.names().position(|other| other == name);
            let found = at.and_then(|at| self.first.entry(at)).map(|(_, value)| value);
            return Ok((at.map_or(self.len(), |at| at as u64), found));
        }
        let (at, found) = self.find(on, side, &hashed(name))?;
        Ok((at, found.map(|(_, value)| value)))
    }

    /// Keeps a value under a name. Says what was there before.
    pub(super) fn keep(
        &mut self,
        on: &mut Call,
        side: Side,
        name: &Bytes,
        value: Bytes,
    ) -> Result<Option<Bytes>, Wrong> {
        let (at, before) = self.locate(on, side, name)?;
        let entry = (if self.is_small() { name.clone() } else { hashed(name) }, value);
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
    ) -> Result<Option<Bytes>, Wrong> {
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
    ) -> Result<Vec<Entry>, Wrong> {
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
    ) -> Result<(u64, Vec<Entry>), Wrong> {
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

/// Values that commands of a batch have left open. The next one on the same key need not read it again, and
/// what many of them change is written once.
#[derive(Default)]
pub(crate) struct Shelf {
    used: bool,
    values: Vec<(Bucket, Bytes, Collection)>,
    /// A command has one in its hands that others have changed.
    taken: bool,
    /// One was taken and never came back.
    lost: bool,
}

/// So many are left open at most.
const OPEN_MAX: usize = 16;

/// Whether a command looks at nothing but the elements of its one key, and changes them.
pub(super) fn changes_elements(name: &str) -> bool {
    matches!(name, "hdel" | "hincrby" | "hincrbyfloat" | "hmset" | "hset" | "hsetnx")
        || matches!(name, "lpop" | "lpush" | "lpushx" | "rpop" | "rpush" | "rpushx")
        || matches!(name, "sadd" | "spop" | "srem" | "xadd")
        || matches!(name, "zadd" | "zincrby" | "zpopmax" | "zpopmin" | "zrem")
}

impl Shelf {
    /// For a batch whose events nobody wants to hear: those would be told of each command.
    pub(crate) fn new(used: bool) -> Shelf {
        Shelf { used, ..Shelf::default() }
    }

    fn take(&mut self, bucket: Bucket, key: &[u8]) -> Option<Collection> {
        let is_it = |(of, known, _): &(Bucket, Bytes, Collection)| *of == bucket && known == key;
        let at = self.values.iter().position(is_it)?;
        Some(self.values.swap_remove(at).2)
    }

    /// A command has ended. One that met an error has dropped what it had taken.
    pub(super) fn end_command(&mut self) {
        self.lost |= std::mem::take(&mut self.taken);
    }

    /// Whether the batch has to begin anew without this.
    pub(crate) fn has_lost(&self) -> bool {
        self.lost
    }
}

impl Turn<'_> {
    /// Writes what commands have left open, since somebody is about to look at rows.
    pub(crate) fn put_away(&mut self) {
        for (bucket, key, of) in std::mem::take(&mut self.shelf.values) {
            self.store(bucket, &key, of);
        }
    }

    fn store(&mut self, bucket: Bucket, key: &[u8], of: Collection) {
        let changed = of.first.changed() || of.second.changed() || of.state != of.state_before;
        if !changed {
            return;
        }
        if of.is_empty() && of.kind != Kind::Stream {
            return self.delete(bucket, key);
        }
        let end = of.trailer.map_or(of.end, Trailer::row_expiry);
        self.put_value(bucket, key, (of.kind, of.encode()), end);
        let Some(large) = &of.large else { return };
        if large.is_new(self.now_ms()) {
            let look = row::look(large.look_ms, bucket, large.home, key);
            self.put_other(look, Some(Bytes::new()));
        }
        let place = |number| row::page(bucket, large.home, number);
        for tree in [of.first, of.second] {
            let (kept, gone, buried) = tree.save();
            for (number, page) in kept {
                self.put_other(place(number), Some(page));
            }
            for number in gone {
                self.put_other(place(number), None);
            }
            for number in buried {
                self.put_other(row::grave(bucket, large.home, number), Some(Bytes::new()));
            }
        }
    }
}

impl Call<'_, '_> {
    /// The elements of a key; none if it does not exist.
    pub(super) fn open(&mut self, key: &[u8], kind: Kind) -> Result<Collection, Wrong> {
        if let Some(of) = self.turn.shelf.take(self.bucket, key) {
            if of.kind == kind {
                self.turn.shelf.taken = true;
                return Ok(of);
            }
            self.turn.store(self.bucket, key, of);
        }
        let of = match self.find(key, kind)? {
            None => Collection::new(kind, None),
            Some(row) => match Collection::decode(row) {
                Ok(collection) => collection,
                Err(error) => panic!("value of {key:?}: {error}"),
            },
        };
        Ok(Collection { slot: slot(key), ..of })
    }

    /// The same for a key that a blocking command waits for. Once the command is blocked, a value
    /// of another type counts as empty, and it keeps waiting.
    pub(super) fn awaited(&mut self, key: &[u8], kind: Kind) -> Result<Collection, Wrong> {
        match self.waits_despite(key, kind) {
            true => Ok(Collection::new(kind, None)),
            false => self.open(key, kind),
        }
    }

    /// Whether the command has been blocked, and the key now has another type than it waits for.
    pub(super) fn waits_despite(&mut self, key: &[u8], kind: Kind) -> bool {
        self.turn.has_waited() && self.find(key, kind).is_err()
    }

    /// Keeps what changed of a key's elements. Without any the key is gone, if it is no stream.
    pub(super) fn close(&mut self, key: &[u8], of: Collection) {
        let shelf = &mut self.turn.shelf;
        shelf.taken = false;
        if !shelf.used || of.is_empty() || !changes_elements(self.name) {
            return self.turn.store(self.bucket, key, of);
        }
        shelf.values.push((self.bucket, Bytes::copy_from_slice(key), of));
        if shelf.values.len() > OPEN_MAX {
            self.turn.put_away();
        }
    }
}
