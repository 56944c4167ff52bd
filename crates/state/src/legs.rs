//! One shard's part in a transaction over several.
//!
//! The node that works for a client reads rows of all shards that it needs, carries the request out on
//! them, and then has every shard make its part of the changes, or none (two-phase commit):
//!
//! ```text
//! step      at                       what it comes to
//! Hold      every shard              the rows; until the transaction is over nobody else writes these keys
//! Guard     where a range lies       the same for all keys with a prefix, and whether one has changed
//! Check     where nothing changes    it holds them still
//! Prepare   all others but one       a pledge: the changes, ready to be made whatever happens
//! Commit    that one, the home       its changes, and the decision: from here on it has happened
//! Settle    where pledges are        the changes of the pledge, or none if there was no decision
//! Forget    the home                 nobody will ask about the decision any more
//! ```
//!
//! What is held is in the memory of a shard's leader and nowhere else. A new leader knows of no hold, so
//! it refuses the next step, and the transaction begins anew. A pledge and a decision are rows. A pledge
//! names what the transaction has read, too: between that and the decision no new leader may let others
//! write it. If the node
//! that works for the client dies, whoever has a pledge asks the home ([`Step::Ask`]): if there is no
//! decision there will never be one, since the home lets go of what it held.

use crate::computed::{self, RowChange};
use crate::kv::Bucket;
use crate::kv::guarded::Guarded;
use crate::kv::scan::Cursor;
use crate::kv::sharded::{is_ordered, is_sharded};
use crate::pack::{decode_range, encode_range};
use crate::row;
use crate::vote::Vote;
use crate::{Change, Changes, Reply, RowKey, Rows, Space};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Key, KeyRange, ShardId, Stamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The space of pledges and decisions.
pub const SPACE: Space = Space((1 << 24) + 1);

const FORMAT: u8 = 1;
const TAG_PLEDGE: u8 = 1;
const TAG_DECISION: u8 = 2;
const TAG_BOUNDS: u8 = 3;

/// A transaction: the life of the process that works for its client, and a number there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(pub u64, pub u64);

/// What a shard is to do for a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Answers the shard's time and these rows, and keeps others from writing their keys.
    Hold {
        /// The transaction.
        name: Name,
        /// When it began. Of two that want the same, the younger one gives way.
        since: u64,
        /// Whether others may not even hold them to read.
        alone: bool,
        /// The rows. One with an empty key stands for its whole space.
        rows: Vec<RowKey>,
    },
    /// Keeps others from writing, making or deleting keys with a prefix. The answer is
    /// [`Vote::Guarded`]. Apply level 8.
    Guard {
        /// The transaction.
        name: Name,
        /// When it began.
        since: u64,
        /// The keys.
        prefix: Prefix,
        /// Changes after this count.
        after: Stamp,
    },
    /// Keeps others from writing any key of a range, since it is to go to another shard.
    HoldRange {
        /// The transaction.
        name: Name,
        /// The bucket.
        bucket: Bucket,
        /// The keys.
        range: KeyRange,
    },
    /// Writes parts of large values, which nobody sees before their keys are there.
    Fill {
        /// The transaction.
        name: Name,
        /// The rows.
        changes: Vec<RowChange>,
    },
    /// Votes yes if it still holds what it held.
    Check {
        /// The transaction.
        name: Name,
        /// The keys that it has read here.
        reads: Vec<RowKey>,
    },
    /// Pledges changes. Votes no if it no longer holds the keys.
    Prepare {
        /// The transaction.
        name: Name,
        /// Where it is decided.
        home: ShardId,
        /// Keys that it has read here, and that nobody else may write until it is decided.
        reads: Vec<RowKey>,
        /// What is to change here: whole rows.
        changes: Vec<RowChange>,
        /// Keys that are this shard's from then on.
        takes: Option<KeyRange>,
    },
    /// Makes changes and decides. Votes no if it no longer holds the keys.
    Commit {
        /// The transaction.
        name: Name,
        /// Keys that it has read here.
        reads: Vec<RowKey>,
        /// What changes here.
        changes: Vec<RowChange>,
        /// Shards that have pledged changes.
        others: Vec<ShardId>,
        /// Keys that are not this shard's any more.
        gives: Option<KeyRange>,
    },
    /// Makes the changes that were pledged, or lets them be.
    Settle {
        /// The transaction.
        name: Name,
        /// Whether it was decided.
        done: bool,
    },
    /// Votes yes if it was decided, and no if it will never be.
    Ask {
        /// The transaction.
        name: Name,
    },
    /// The decision may be forgotten.
    Forget {
        /// The transaction.
        name: Name,
    },
    /// It holds nothing here any more.
    Release {
        /// The transaction.
        name: Name,
    },
}

impl Step {
    /// The transaction.
    pub fn name(&self) -> Name {
        match self {
            Step::Hold { name, .. }
            | Step::Guard { name, .. }
            | Step::HoldRange { name, .. }
            | Step::Fill { name, .. }
            | Step::Check { name, .. }
            | Step::Prepare { name, .. }
            | Step::Commit { name, .. }
            | Step::Settle { name, .. }
            | Step::Ask { name }
            | Step::Forget { name }
            | Step::Release { name } => *name,
        }
    }

    /// Whether it may take space.
    pub fn grows(&self) -> bool {
        match self {
            Step::Prepare { changes, .. }
            | Step::Commit { changes, .. }
            | Step::Fill { changes, .. } => {
                changes.iter().any(|change| matches!(change, RowChange::Put(..)))
            }
            _ => false,
        }
    }

    /// Whether something may have changed once it was sent.
    pub fn writes(&self) -> bool {
        let looks = matches!(self, Step::Hold { .. } | Step::Check { .. } | Step::Ask { .. });
        !looks && !matches!(self, Step::HoldRange { .. } | Step::Guard { .. })
    }

    /// About how many bytes it takes.
    pub fn bytes(&self) -> usize {
        let keys = |rows: &[RowKey]| rows.iter().map(|row| 8 + row.key.len()).sum::<usize>();
        32 + match self {
            Step::Prepare { changes, reads, .. } | Step::Commit { changes, reads, .. } => {
                computed::bytes(changes) + keys(reads)
            }
            Step::Fill { changes, .. } => computed::bytes(changes),
            Step::Hold { rows, .. } | Step::Check { reads: rows, .. } => keys(rows),
            _ => 0,
        }
    }
}

/// Carries out a step for a transaction that holds what it needs.
pub(crate) fn apply(stamp: Stamp, step: &Step, rows: &dyn Rows, changes: &mut Changes) -> Reply {
    let mut vote = Vote::Yes;
    match step {
        Step::Hold { rows: wanted, .. } => {
            let live = |at: &RowKey| rows.get(at).filter(|row| !row::has_ended(at, row, stamp));
            vote = Vote::Locked { at: stamp, rows: wanted.iter().map(live).collect() };
        }
        Step::Guard { prefix, after, .. } => {
            let has_changed = rows.changed(row::space(prefix.bucket), &prefix.start, *after);
            vote = Vote::Guarded { at: stamp, has_changed, bounds: rows.get(&Bounds::at()) };
        }
        Step::Prepare { name, home, reads, changes: pledged, takes } => {
            let mut out = Writer::new();
            out.u8(FORMAT);
            out.u64(home.0);
            out.option(takes.as_ref(), |out, takes| encode_range(takes, out));
            encode_keys(reads, &mut out);
            computed::encode(pledged, &mut out);
            changes.push(Change::Put(place(TAG_PLEDGE, *name), out.finish()));
        }
        Step::Fill { changes: wanted, .. } => computed::apply(wanted, rows, changes),
        Step::Commit { name, changes: wanted, others, gives, .. } => {
            computed::apply(wanted, rows, changes);
            if let Some(gone) = gives {
                let mut bounds =
                    Bounds::read(rows).unwrap_or_else(|| Bounds(vec![KeyRange::all()]));
                bounds.give(gone);
                changes.push(bounds.put());
            }
            if !others.is_empty() {
                let mut out = Writer::new();
                out.u8(FORMAT);
                out.u32(others.len() as u32);
                others.iter().for_each(|shard| out.u64(shard.0));
                changes.push(Change::Put(place(TAG_DECISION, *name), out.finish()));
            }
        }
        Step::Settle { name, done } => {
            let at = place(TAG_PLEDGE, *name);
            if let Some(pledge) = row::read(rows, &at, Pledge::decode) {
                if *done {
                    computed::apply(&pledge.changes, rows, changes);
                }
                if let Some(new) = pledge.takes.filter(|_| *done) {
                    // One that was never told its bounds, and is given something, began with nothing.
                    let mut bounds = Bounds::read(rows).unwrap_or_default();
                    bounds.take(new);
                    changes.push(bounds.put());
                }
                changes.push(Change::Delete(at));
            }
        }
        Step::Ask { name } => {
            vote = rows.get(&place(TAG_DECISION, *name)).map_or(Vote::No, |_| Vote::Yes);
        }
        Step::Forget { name } => {
            let at = place(TAG_DECISION, *name);
            if rows.get(&at).is_some() {
                changes.push(Change::Delete(at));
            }
        }
        Step::HoldRange { .. } | Step::Check { .. } | Step::Release { .. } => {}
    }
    Reply::Kv(vote.into())
}

fn place(tag: u8, Name(life, number): Name) -> RowKey {
    let mut out = Writer::with_capacity(17);
    out.u8(tag);
    out.raw(&life.to_be_bytes());
    out.raw(&number.to_be_bytes());
    RowKey { space: SPACE, key: out.finish() }
}

fn of_place(key: &Bytes) -> Result<(u8, Name), DecodeError> {
    let mut reader = Reader::new(key.clone());
    let tag = reader.u8()?;
    Ok((tag, Name(row::big_endian(&mut reader)?, row::big_endian(&mut reader)?)))
}

/// The positions that a shard has, once some have come or gone; in order, and apart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bounds(Vec<KeyRange>);

impl Bounds {
    /// Where a shard has them, if some keys have come or gone.
    pub fn at() -> RowKey {
        RowKey { space: SPACE, key: Bytes::from_static(&[TAG_BOUNDS]) }
    }

    fn read(rows: &dyn Rows) -> Option<Bounds> {
        row::read(rows, &Bounds::at(), Bounds::decode)
    }

    fn put(&self) -> Change {
        let mut out = Writer::new();
        out.u8(FORMAT);
        out.u32(self.0.len() as u32);
        self.0.iter().for_each(|range| encode_range(range, &mut out));
        Change::Put(Bounds::at(), out.finish())
    }

    fn decode(row: Bytes) -> Result<Bounds, DecodeError> {
        let mut reader = Reader::new(row);
        match reader.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("format of a shard's bounds", seen)),
        }
        let count = reader.count(2)?;
        let ranges = (0..count).map(|_| decode_range(&mut reader)).collect::<Result<_, _>>()?;
        reader.end()?;
        Ok(Bounds(ranges))
    }

    /// Whether nothing is left.
    pub fn are_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether nothing is missing.
    pub fn are_all(&self) -> bool {
        self.0 == [KeyRange::all()]
    }

    /// Adds what a shard has within `span`, by its row; one without a row has all of that.
    pub fn add(&mut self, row: Option<Bytes>, span: &KeyRange) -> Result<(), DecodeError> {
        let bounds = row.map_or_else(|| Ok(Bounds(vec![KeyRange::all()])), Bounds::decode)?;
        let within = bounds.0.iter().map(|range| range.and(span));
        within.filter(|range| !range.is_empty()).for_each(|range| self.take(range));
        Ok(())
    }

    /// Whether nothing of a range is missing.
    pub fn cover(&self, range: &KeyRange) -> bool {
        self.around(&range.start).is_some_and(|around| around.and(range) == *range)
    }

    /// Whether something of a range is there.
    pub fn meet(&self, range: &KeyRange) -> bool {
        self.0.iter().any(|own| !own.and(range).is_empty())
    }

    /// The range that a key lies in.
    pub fn around(&self, key: &[u8]) -> Option<&KeyRange> {
        self.0.iter().find(|range| range.contains(key))
    }

    /// The first key from `key` on that it may have.
    pub fn next(&self, key: &Key) -> Option<Key> {
        let left = KeyRange { start: key.clone(), end: None };
        let mut parts = self.0.iter().map(|range| range.and(&left));
        parts.find(|part| !part.is_empty()).map(|part| part.start)
    }

    fn give(&mut self, gone: &KeyRange) {
        let before = KeyRange { start: Bytes::new(), end: Some(gone.start.clone()) };
        let behind = gone.end.clone().map(|start| KeyRange { start, end: None });
        let parts = self.0.iter().flat_map(|range| {
            let behind = behind.as_ref().map(|behind| range.and(behind));
            [Some(range.and(&before)), behind].into_iter().flatten()
        });
        self.0 = parts.filter(|part| !part.is_empty()).collect();
    }

    fn take(&mut self, new: KeyRange) {
        self.0.push(new);
        self.0.sort_by(|one, other| one.start.cmp(&other.start));
        let mut joined: Vec<KeyRange> = Vec::new();
        for range in self.0.drain(..) {
            match joined.last_mut() {
                Some(last) if last.end.as_ref().is_none_or(|end| range.start <= *end) => {
                    let ends = last.end.clone().zip(range.end);
                    last.end = ends.map(|(one, other)| one.max(other));
                }
                _ => joined.push(range),
            }
        }
        self.0 = joined;
    }
}

struct Pledge {
    home: ShardId,
    takes: Option<KeyRange>,
    reads: Vec<RowKey>,
    changes: Vec<RowChange>,
}

impl Pledge {
    fn decode(row: Bytes) -> Result<Pledge, DecodeError> {
        let mut reader = Reader::new(row);
        match reader.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("pledge format", seen)),
        }
        let (home, takes) = (ShardId(reader.u64()?), reader.option(decode_range)?);
        let (reads, changes) = (decode_keys(&mut reader)?, computed::decode(&mut reader)?);
        let pledge = Pledge { home, takes, reads, changes };
        reader.end()?;
        Ok(pledge)
    }
}

/// What a pledge is about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pledged {
    /// Where it is decided.
    pub home: ShardId,
    /// The keys that change, if it is.
    pub changes: Vec<RowKey>,
    /// Keys that nobody may write before it is.
    pub reads: Vec<RowKey>,
}

/// The pledges, decisions and bounds of a shard, as its applied rows have them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    /// Which keys it has; none: all that it is asked for.
    bounds: Option<Arc<Bounds>>,
    /// Keys that it is about to be given.
    coming: BTreeMap<Name, KeyRange>,
    pledges: BTreeMap<Name, Pledged>,
    /// The keys that they change; one that is empty stands for its space.
    keys: BTreeMap<RowKey, Name>,
    decisions: BTreeMap<Name, Vec<ShardId>>,
}

impl Ledger {
    /// Whether nothing is pledged.
    pub fn has_no_pledges(&self) -> bool {
        self.pledges.is_empty()
    }

    /// Whether there is neither a prepare record nor a commit record.
    pub fn is_idle(&self) -> bool {
        self.pledges.is_empty() && self.decisions.is_empty()
    }

    /// What is pledged.
    pub fn pledges(&self) -> impl Iterator<Item = (Name, &Pledged)> {
        self.pledges.iter().map(|(name, pledged)| (*name, pledged))
    }

    /// The transactions that have pledges here.
    pub fn pledged(&self) -> BTreeSet<Name> {
        self.pledges.keys().copied().collect()
    }

    /// Decisions that were not forgotten yet, with the shards that have pledges.
    pub fn decisions(&self) -> impl Iterator<Item = (Name, &[ShardId])> {
        self.decisions.iter().map(|(name, shards)| (*name, &shards[..]))
    }

    /// Whether a key changes if some transaction was decided, which nobody here knows.
    pub fn is_open(&self, key: &RowKey) -> bool {
        if let Some(prefix) = Prefix::of(key) {
            return self.keys.keys().any(|key| prefix.meets(key));
        }
        let whole = RowKey { space: key.space, key: Bytes::new() };
        let changes = self.keys.contains_key(key) || self.keys.contains_key(&whole);
        changes || self.is_coming(key)
    }

    fn is_coming(&self, at: &RowKey) -> bool {
        let comes = |key: &Bytes| self.coming.values().any(|range| range.contains(key));
        !self.coming.is_empty() && position(at).is_some_and(|key| comes(&key))
    }

    /// Keys that a transaction is about to bring.
    pub fn coming(&self) -> impl Iterator<Item = (Name, &KeyRange)> {
        self.coming.iter().map(|(name, range)| (*name, range))
    }

    /// Which keys the shard has, if some have come or gone.
    pub fn bounds(&self) -> Option<&Arc<Bounds>> {
        self.bounds.as_ref()
    }

    /// Learns what was applied.
    pub fn note(&mut self, changes: &Changes) {
        for change in changes {
            match change {
                Change::Put(at, row) if at.space == SPACE => {
                    let noted = self.put(&at.key, row.clone());
                    noted.unwrap_or_else(|error| panic!("pledge {:?}: {error}", at.key));
                }
                Change::Delete(at) if at.space == SPACE => self.delete(&at.key),
                _ => {}
            }
        }
    }

    /// Adds a row of [`SPACE`].
    pub(crate) fn put(&mut self, key: &Bytes, row: Bytes) -> Result<(), DecodeError> {
        if key.first() == Some(&TAG_BOUNDS) {
            self.bounds = Some(Arc::new(Bounds::decode(row)?));
            return Ok(());
        }
        match of_place(key)? {
            (TAG_PLEDGE, name) => {
                let pledge = Pledge::decode(row)?;
                self.coming.extend(pledge.takes.map(|range| (name, range)));
                let changes = pledge.changes.iter().filter_map(changed_key).collect::<Vec<_>>();
                self.keys.extend(changes.iter().map(|key| (key.clone(), name)));
                let pledged = Pledged { home: pledge.home, changes, reads: pledge.reads };
                self.pledges.insert(name, pledged);
            }
            (TAG_DECISION, name) => {
                let mut reader = Reader::new(row);
                reader.u8()?;
                let count = reader.count(8)?;
                let shards = (0..count).map(|_| Ok(ShardId(reader.u64()?)));
                self.decisions.insert(name, shards.collect::<Result<_, DecodeError>>()?);
            }
            (seen, _) => return Err(DecodeError::unknown("row of a transaction", seen)),
        }
        Ok(())
    }

    fn delete(&mut self, key: &Bytes) {
        match of_place(key) {
            Ok((TAG_PLEDGE, name)) => {
                self.coming.remove(&name);
                let pledged = self.pledges.remove(&name).unwrap_or_default();
                for key in &pledged.changes {
                    self.keys.remove(key);
                }
            }
            Ok((_, name)) => drop(self.decisions.remove(&name)),
            Err(_) => {}
        }
    }
}

/// Whether a row says which keys its shard has.
pub fn is_bounds(at: &RowKey) -> bool {
    at.space == SPACE && at.key.first() == Some(&TAG_BOUNDS)
}

/// Where a row lies among those of its bucket, if it is a key's of a bucket with shards of its own.
pub fn position(at: &RowKey) -> Option<Key> {
    let bucket = row::bucket_of(at.space).filter(|bucket| is_sharded(*bucket))?;
    let (slot, key) = row::key_of_place(&at.key).ok()?;
    Some(if is_ordered(bucket) { key } else { Cursor(slot).position() })
}

/// All keys of a bucket that begin with something, those to come included. Among what a transaction holds
/// it stands as a key of [`Bucket::range`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Prefix {
    /// The bucket.
    pub bucket: Bucket,
    /// What they begin with, or their exact bounds: see [`Guarded`].
    pub start: Bytes,
}

impl Prefix {
    /// The one that a key stands for, if it does.
    pub fn of(at: &RowKey) -> Option<Prefix> {
        let bucket = row::bucket_of(at.space)?.of_range()?;
        Some(Prefix { bucket, start: row::key_of_place(&at.key).ok()?.1 })
    }

    /// The key that stands for it.
    pub fn place(&self) -> RowKey {
        row::place(self.bucket.range(), &self.start)
    }

    /// Whether a key is one of them; one that is empty stands for its space.
    pub fn meets(&self, at: &RowKey) -> bool {
        let keys = Guarded::decode(&self.start);
        let begins = || row::key_in(&at.key).is_some_and(|key| keys.contains(key));
        at.space == row::space(self.bucket) && (at.key.is_empty() || begins())
    }

    /// The positions that they may have.
    pub fn positions(&self) -> KeyRange {
        if is_ordered(self.bucket) { Guarded::decode(&self.start).keys() } else { KeyRange::all() }
    }
}

/// The client's key that a change is about, if it is about one; an empty one stands for the whole space.
pub fn changed_key(change: &RowChange) -> Option<RowKey> {
    match change {
        RowChange::Put(at, _) | RowChange::Delete(at) | RowChange::Edit(at, _) => {
            row::is_key(at).then(|| at.clone())
        }
        RowChange::Reset(space) => Some(RowKey { space: *space, key: Bytes::new() }),
    }
}

fn encode_keys(keys: &[RowKey], out: &mut Writer) {
    out.u32(keys.len() as u32);
    for key in keys {
        out.u32(key.space.0);
        out.blob(&key.key);
    }
}

fn decode_keys(reader: &mut Reader) -> Result<Vec<RowKey>, DecodeError> {
    let count = reader.count(5)?;
    (0..count).map(|_| Ok(RowKey { space: Space(reader.u32()?), key: reader.blob()? })).collect()
}

fn encode_name(Name(life, number): Name, out: &mut Writer) {
    out.u64(life);
    out.u64(number);
}

fn decode_name(reader: &mut Reader) -> Result<Name, DecodeError> {
    Ok(Name(reader.u64()?, reader.u64()?))
}

impl Step {
    /// Appends the step to `out`.
    pub fn encode(&self, out: &mut Writer) {
        let head = |tag: u8, out: &mut Writer| {
            out.u8(tag);
            encode_name(self.name(), out);
        };
        match self {
            Step::Hold { since, alone, rows, .. } => {
                head(0, out);
                out.u64(*since);
                out.bool(*alone);
                encode_keys(rows, out);
            }
            Step::HoldRange { bucket, range, .. } => {
                head(8, out);
                out.u16(bucket.0);
                encode_range(range, out);
            }
            Step::Guard { since, prefix, after, .. } => {
                head(10, out);
                out.u64(*since);
                out.u16(prefix.bucket.0);
                out.blob(&prefix.start);
                out.u64(after.0);
            }
            Step::Fill { changes, .. } => {
                head(9, out);
                computed::encode(changes, out);
            }
            Step::Check { reads, .. } => {
                head(1, out);
                encode_keys(reads, out);
            }
            Step::Prepare { home, reads, changes, takes, .. } => {
                head(2, out);
                out.u64(home.0);
                out.option(takes.as_ref(), |out, takes| encode_range(takes, out));
                encode_keys(reads, out);
                computed::encode(changes, out);
            }
            Step::Commit { reads, changes, others, gives, .. } => {
                head(3, out);
                out.option(gives.as_ref(), |out, gives| encode_range(gives, out));
                encode_keys(reads, out);
                computed::encode(changes, out);
                out.u32(others.len() as u32);
                others.iter().for_each(|shard| out.u64(shard.0));
            }
            Step::Settle { done, .. } => {
                head(4, out);
                out.bool(*done);
            }
            Step::Ask { .. } => head(5, out),
            Step::Forget { .. } => head(6, out),
            Step::Release { .. } => head(7, out),
        }
    }

    /// The inverse of [`Step::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Step, DecodeError> {
        let tag = reader.u8()?;
        let name = decode_name(reader)?;
        Ok(match tag {
            0 => {
                let (since, alone) = (reader.u64()?, reader.bool()?);
                Step::Hold { name, since, alone, rows: decode_keys(reader)? }
            }
            1 => Step::Check { name, reads: decode_keys(reader)? },
            2 => Step::Prepare {
                name,
                home: ShardId(reader.u64()?),
                takes: reader.option(decode_range)?,
                reads: decode_keys(reader)?,
                changes: computed::decode(reader)?,
            },
            8 => Step::HoldRange {
                name,
                bucket: Bucket(reader.u16()?),
                range: decode_range(reader)?,
            },
            10 => Step::Guard {
                name,
                since: reader.u64()?,
                prefix: Prefix { bucket: Bucket(reader.u16()?), start: reader.blob()? },
                after: Stamp(reader.u64()?),
            },
            9 => Step::Fill { name, changes: computed::decode(reader)? },
            3 => {
                let gives = reader.option(decode_range)?;
                let (reads, changes) = (decode_keys(reader)?, computed::decode(reader)?);
                let count = reader.count(8)?;
                let others = (0..count).map(|_| Ok(ShardId(reader.u64()?)));
                let others = others.collect::<Result<_, DecodeError>>()?;
                Step::Commit { name, reads, changes, others, gives }
            }
            4 => Step::Settle { name, done: reader.bool()? },
            5 => Step::Ask { name },
            6 => Step::Forget { name },
            7 => Step::Release { name },
            seen => return Err(DecodeError::unknown("step of a transaction", seen)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(start: &'static str, end: &'static str) -> KeyRange {
        let end = (!end.is_empty()).then_some(Bytes::from_static(end.as_bytes()));
        KeyRange { start: Bytes::from_static(start.as_bytes()), end }
    }

    #[test]
    fn what_one_shard_gives_bit_by_bit_another_has_whole() {
        let (mut gives, mut takes) = (Bounds(vec![KeyRange::all()]), Bounds::default());
        for part in [range("g", "k"), range("k", "p"), range("p", "")] {
            gives.give(&part);
            takes.take(part);
            let both = [b"a", b"g", b"k", b"p", b"z"]
                .map(|key| (gives.around(key).is_some(), takes.around(key).is_some()));
            assert!(both.iter().all(|(one, other)| one != other), "{both:?}");
            let rows = [&gives, &takes].map(|bounds| match bounds.put() {
                Change::Put(_, row) => Some(row),
                _ => None,
            });
            let mut together = Bounds::default();
            rows.into_iter().for_each(|row| together.add(row, &KeyRange::all()).unwrap());
            assert!(together.are_all());
        }
        assert_eq!(gives, Bounds(vec![range("", "g")]));
        assert_eq!(takes, Bounds(vec![range("g", "")]));
        assert_eq!(gives.next(&Bytes::from_static(b"g")), None);
    }
}
