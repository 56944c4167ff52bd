//! Walking over many rows, a slice per turn.
//!
//! Everything that must see a shard's rows one after the other is a scan: a client's walk or its read of
//! many keys, a state hash, a sweep for what is due, a snapshot, a machine's memory at start. A scan reads one view of
//! the engine from beginning to end. A slice asks the tables for the next rows (if there are tables
//! at all) and merges them with the memtables; between slices other work goes on. A client's
//! range read leaves that merge to the fetch threads too (`range`).
//!
//! A *copy* is a walk in pages that all see the same view. It stays open between them, under a name that the
//! client gives back (`views`). Only the node that opened it has it. A *moment* is a view that many shards have
//! opened under one name; how it is one, `tasks/snapshot_read.rs` says.
//!
//! Clients may ask for more walks than a node can do in the time that they wait. So only some go on
//! at once ([`Options::walks_max`](crate::Options)); the rest hold no view, wait at their shard, and
//! are forgotten once nobody waits for them any more. A running count, scan or range read ends at
//! its deadline. Reads of named keys and pages of copies are bounded, and run to their end.

mod prefetch;
mod range;
mod readers;
mod sizes;
mod value;
mod views;

use super::eviction::Slice;
use super::sweeper::{Search, SearchKind};
use crate::core::descriptor::{Descriptor, engine_key};
use crate::core::effect::Fetch;
use crate::core::key_counts::Count;
use crate::core::range_read::Walked;
use crate::core::{Core, FetchPurpose, Origin};
use api::Reply;
use api::watch::{Seen, Version};
use base::codec::DecodeError;
use base::key::prefix_end;
use base::{Bytes, Index, KeyRange, Mono, ReplicaId, ShardId, Stamp};
use prefetch::Prefetch;
use range::Ranging;
use sizes::Sizing;
use state::hash::StateHash;
use state::keyspace::cursor::Cursor;
use state::keyspace::listing::Listing;
use state::keyspace::row;
use state::kv::scan::{SnapshotStep, Walk, WalkReply, WalkRequest};
use state::kv::{Batch, Bucket, Outcome, Pieces, Progress, Walker, read_piece};
use state::{Loader, Machine, RowKey, Space};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use storage::engine::{Limit, Lookup, Passed, ViewId};
use storage::tables::{DATA_ID_BYTES, Direction, RangeSlice};
use value::Value;
use views::Views;
pub(crate) use views::new_name;

/// Rows that one question to the tables asks for.
const SLICE_ROWS: usize = 1_000;
/// Bytes after which the tables stop a slice.
pub(super) const SLICE_BYTES: usize = 1 << 20;

/// All scans of a node.
#[derive(Debug, Default)]
pub(crate) struct Scans {
    next: u64,
    scans: BTreeMap<u64, Scan>,
    /// Scans that can go on, next first.
    ready: VecDeque<u64>,
    /// Views of scans that nobody wants any more and whose question to the tables is under way: the
    /// tables have to keep what it reads until it is answered.
    asked: BTreeMap<u64, ViewId>,
    /// Clients' walks among the scans.
    walks: usize,
    /// The scans that look for expired keys, of which there are at most as many.
    postponed: usize,
    views: Views,
    /// A client has given up keys. It has no page under way now, which would keep them.
    pub has_given_up: bool,
}

#[derive(Debug)]
struct Scan {
    view: ViewId,
    /// What is left to visit: the space, its data id, the range of keys within it.
    left: VecDeque<(Space, u64, KeyRange)>,
    /// How many rows its next slice takes. It grows with each slice, up to [`SLICE_ROWS`].
    slice_rows: usize,
    /// A question to the tables is under way.
    waits: bool,
    /// What they answered, not merged yet.
    arrived: Option<RangeSlice>,
    /// The engine's keys for which they were asked.
    asked: KeyRange,
    /// When its client stops waiting.
    deadline: Option<Mono>,
    purpose: Purpose,
}

/// A client's read of many keys: piece by piece, all of one view.
#[derive(Debug)]
struct Reading {
    origin: Origin,
    pieces: Pieces,
    /// Nothing that ended before this is there any more.
    applied: Stamp,
    /// The piece that waits for rows, with the engine's keys that were asked for.
    next: Option<(Batch, Vec<Bytes>)>,
    /// All rows that were fetched for that piece. It needs further fetches if a flush, a write or an
    /// eviction takes some of its other rows out of the cache meanwhile.
    rows: BTreeMap<Bytes, Option<Bytes>>,
}

#[derive(Debug)]
enum Purpose {
    Walk {
        origin: Origin,
        walker: Walker,
    },
    /// A page of the copy of this name.
    Page {
        origin: Origin,
        walker: Walker,
        name: u64,
        shard: ShardId,
    },
    Count(Origin, Box<Count>),
    Range(Box<Ranging>),
    Sizes(Box<Sizing>),
    Read(Box<Reading>),
    Value(Box<Value>),
    Hash {
        shard: ShardId,
        index: Index,
        hash: StateHash,
    },
    Load {
        shard: ShardId,
        loader: Result<Loader, DecodeError>,
    },
    Sweep {
        shard: ShardId,
        kind: SearchKind,
        rows_max: usize,
        found: Vec<Bytes>,
    },
    Prefetch(Box<Prefetch>),
    Snapshot {
        shard: ShardId,
        to: ReplicaId,
    },
    List(ShardId, Box<Listing>),
    CacheSlice(ShardId, Box<Slice>),
    /// Looks for keys that have expired since the last applied entry; set if there is one.
    Expired(Box<Postponed>, bool),
}

/// A client's scan that waits until it is known whether keys have expired.
#[derive(Debug)]
pub(crate) struct Postponed {
    pub shard: ShardId,
    pub origin: Origin,
    pub request: WalkRequest,
    pub until: Mono,
}

/// What a client wants to have scanned.
#[derive(Debug)]
pub(crate) enum Wanted {
    Walk(WalkRequest),
    /// The values of many keys.
    Read(Batch),
    /// A page that ends here at the latest, where another shard's keys begin.
    Page(WalkRequest, Cursor),
    /// No rows, only the version that a walk would see.
    Version,
}

/// Something that a scan has to say to the node.
#[derive(Debug)]
pub(crate) enum Found {
    /// Part of a client's answer.
    Walk { origin: Origin, more: bool, reply: WalkReply },
    /// The answer to a client's read.
    Read { origin: Origin, outcome: Outcome },
    /// A state hash.
    Hash { shard: ShardId, index: Index, hash: u64 },
    /// A machine as it was read back from its rows.
    Load { shard: ShardId, scan: u64, machine: Box<Result<Machine, DecodeError>> },
    /// Keys that a script waits for.
    List(ShardId, Box<Listing>),
    /// A postponed scan, and whether a key has expired since the last applied entry.
    Expired(Box<Postponed>, bool),
    /// The keys that a sweeper has searched for, and whether the rows that they name were fetched.
    Sweep { shard: ShardId, kind: SearchKind, found: Vec<Bytes>, is_fetched: bool },
    /// The rows that the hand of a cache has passed.
    CacheSlice(ShardId, Box<Slice>),
    /// Rows of a snapshot; the scan pauses until [`Scans::resume`]. The last has `last` set.
    Snapshot {
        shard: ShardId,
        to: ReplicaId,
        scan: u64,
        rows: Vec<(Space, Bytes, Bytes)>,
        last: bool,
    },
}

impl Scans {
    /// Whether a client's walk may begin.
    pub fn takes_walks(&self, core: &Core) -> bool {
        self.walks < core.options.walks_max
    }

    /// Whether a scan could go on at once.
    pub fn busy(&self) -> bool {
        !self.ready.is_empty()
    }

    fn start(&mut self, view: ViewId, left: Vec<(Space, u64, KeyRange)>, purpose: Purpose) -> u64 {
        self.next += 1;
        let (left, slice_rows) = (left.into(), SLICE_ROWS);
        let scan = Scan {
            view,
            left,
            slice_rows,
            waits: false,
            arrived: None,
            asked: KeyRange::all(),
            deadline: None,
            purpose,
        };
        self.scans.insert(self.next, scan);
        self.ready.push_back(self.next);
        self.next
    }

    /// What a client wants, of what is applied now.
    pub fn begin(
        &mut self,
        core: &mut Core,
        descriptor: &Descriptor,
        client @ (origin, _): (Origin, Mono),
        wanted: Wanted,
    ) {
        let applied = descriptor.applied.stamp;
        match wanted {
            Wanted::Walk(request @ WalkRequest { walk: Walk::Copy { view, .. }, .. }) => {
                self.copy(core, descriptor, origin, request, view);
            }
            Wanted::Walk(WalkRequest { bucket, walk: Walk::Count }) => {
                self.count(core, descriptor, client, bucket);
            }
            Wanted::Walk(WalkRequest { bucket, walk: Walk::Sizes(ranges) }) => {
                self.sizes(core, descriptor, client, bucket, &ranges);
            }
            Wanted::Walk(request) => {
                let count = range_count(&request.walk);
                self.walk(core, descriptor, client, Walker::new(request, applied), count);
            }
            Wanted::Page(request, end) => {
                self.walk(core, descriptor, client, Walker::new(request, applied).until(end), None);
            }
            Wanted::Read(batch) => self.read(core, descriptor, origin, batch),
            Wanted::Version => {
                let seen = Seen::nothing(Version::One(applied.0));
                core.reply(origin, Ok(Reply::Watch(Box::new(seen))));
            }
        }
    }

    fn walk(
        &mut self,
        core: &mut Core,
        descriptor: &Descriptor,
        (origin, deadline): (Origin, Mono),
        walker: Walker,
        range_count: Option<u64>,
    ) {
        let Some(data) = descriptor.spaces.get(&walker.space()) else {
            return core.reply(origin, Ok(Reply::Walk(walker.of_nothing())));
        };
        let left = vec![(walker.space(), *data, walker.range())];
        self.walks += 1;
        let purpose = match range_count {
            Some(count) => Purpose::Range(Box::new(Ranging::new(origin, *data, walker, count))),
            None => Purpose::Walk { origin, walker },
        };
        let id = self.start(core.engine.open_view(), left, purpose);
        self.scans.get_mut(&id).expect("just started").deadline = Some(deadline);
    }

    fn count(
        &mut self,
        core: &mut Core,
        descriptor: &Descriptor,
        (origin, deadline): (Origin, Mono),
        bucket: Bucket,
    ) {
        let (space, now_ms) = (row::space(bucket), descriptor.applied.stamp.millis());
        let Some(&data) = descriptor.spaces.get(&space) else {
            return core.reply(origin, Ok(Reply::Walk(WalkReply::Count(0))));
        };
        core.key_counts.forget(core.ids.dead());
        let all = row::places(bucket, &KeyRange::all());
        let (count, ranges) = core.key_counts.begin(data, &all, now_ms);
        let left = ranges.into_iter().map(|range| (space, data, range)).collect();
        self.walks += 1;
        let id = self.start(core.engine.open_view(), left, Purpose::Count(origin, Box::new(count)));
        self.scans.get_mut(&id).expect("just started").deadline = Some(deadline);
    }

    fn sizes(
        &mut self,
        core: &mut Core,
        descriptor: &Descriptor,
        (origin, deadline): (Origin, Mono),
        bucket: Bucket,
        ranges: &[KeyRange],
    ) {
        let space = row::space(bucket);
        let Some(&data) = descriptor.spaces.get(&space) else {
            return core.reply(origin, Ok(Reply::Walk(WalkReply::Sizes(vec![0; ranges.len()]))));
        };
        let purpose = Purpose::Sizes(Box::new(Sizing::new(origin, (bucket, data), ranges)));
        self.walks += 1;
        let id = self.start(core.engine.open_view(), vec![(space, data, KeyRange::all())], purpose);
        self.scans.get_mut(&id).expect("just started").deadline = Some(deadline);
    }

    fn read(&mut self, core: &mut Core, descriptor: &Descriptor, origin: Origin, batch: Batch) {
        let (applied, pieces) = (descriptor.applied.stamp, Pieces::of(batch));
        let rows = BTreeMap::new();
        let reading = Box::new(Reading { origin, pieces, applied, next: None, rows });
        self.walks += 1;
        self.start(core.engine.open_view(), all(descriptor), Purpose::Read(reading));
    }

    /// A page of a copy, as of the moment called `name`, or of now if that is 0.
    fn copy(
        &mut self,
        core: &mut Core,
        descriptor: &Descriptor,
        origin: Origin,
        request: WalkRequest,
        name: u64,
    ) {
        let shard = descriptor.shard;
        let name = match name {
            0 => {
                self.next += 1;
                let name = new_name(core, self.next);
                self.views.open(core, descriptor, name);
                name
            }
            name => name,
        };
        let page = |view| WalkReply::Copy { view, shard, next: Cursor(0), found: Vec::new() };
        let Some(view) = self
            .views
            .find(core.now.mono, name, shard)
            .filter(|it| it.has_from(row::space(request.bucket), &[]))
        else {
            return core.reply(origin, Ok(Reply::Walk(page(0))));
        };
        let walker = Walker::new(request, view.descriptor.applied.stamp);
        let Some(data) = view.descriptor.spaces.get(&walker.space()) else {
            return core.reply(origin, Ok(Reply::Walk(page(name))));
        };
        let left = vec![(walker.space(), *data, walker.range())];
        let view = core.engine.share_view(view.id);
        self.walks += 1;
        self.start(view, left, Purpose::Page { origin, walker, name, shard });
    }

    /// A shard's part of a moment is what is applied now.
    pub fn open_snapshot_view(&mut self, core: &mut Core, descriptor: &Descriptor, name: u64) {
        self.views.open(core, descriptor, name);
    }

    /// What a client wants of a moment whose views this node has. Answers 0 if it is no longer known.
    pub fn snapshot_step(&mut self, core: &mut Core, origin: Origin, request: WalkRequest) {
        let Walk::Snapshot { view: name, step } = &request.walk else { return };
        let (name, now) = (*name, core.now.mono);
        let said = |count: usize| Ok(Reply::Walk(WalkReply::Count(count as u64)));
        let space = row::space(request.bucket);
        let (shard, place) = match step {
            SnapshotStep::Page { shard, from } => (*shard, from.clone()),
            SnapshotStep::Value { shard, key, .. } => (*shard, row::place(request.bucket, key).key),
            SnapshotStep::Done { shard, until } => {
                self.views
                    .find(now, name, *shard)
                    .into_iter()
                    .for_each(|it| it.give_up(space, until));
                self.has_given_up = true;
                return core.reply(origin, said(0));
            }
            SnapshotStep::Keep => return core.reply(origin, said(self.views.keep(now, name))),
            SnapshotStep::End => {
                self.views.close(core, name);
                return core.reply(origin, said(0));
            }
            SnapshotStep::Open { .. } | SnapshotStep::Resume => return core.reply(origin, said(0)),
        };
        let Some(view) = self.views.find(now, name, shard).filter(|it| it.has_from(space, &place))
        else {
            return core.reply(origin, said(0));
        };
        let (id, applied) = (core.engine.share_view(view.id), view.descriptor.applied.stamp);
        let (left, purpose) = match step {
            SnapshotStep::Value { key, slice, .. } => {
                let slice = slice.unwrap_or((0, u64::MAX));
                let value = Value::new(origin, request.bucket, key.clone(), slice, applied);
                (all(&view.descriptor), Purpose::Value(Box::new(value)))
            }
            _ => {
                let walker = Walker::new(request, applied);
                let span = vec![(walker.space(), walker.range())];
                (placed(&view.descriptor, span), Purpose::Walk { origin, walker })
            }
        };
        if left.is_empty() {
            core.engine.close_view(id);
            let nothing = WalkReply::Part { next: None, found: Vec::new() };
            return core.reply(origin, Ok(Reply::Walk(nothing)));
        }
        self.walks += 1;
        self.start(id, left, purpose);
    }

    /// The client that has last used a snapshot or a copy is gone.
    pub fn abandon_view(&mut self, core: &Core, name: u64) {
        self.views.abandon(core.now.mono, name);
    }

    /// Hashes all rows of a replica as `view` shows them.
    pub fn hash(&mut self, descriptor: &Descriptor, index: Index, view: ViewId) {
        let hash = StateHash::new();
        self.start(view, all(descriptor), Purpose::Hash { shard: descriptor.shard, index, hash });
    }

    /// Reads back what a machine keeps in memory.
    pub fn load(&mut self, core: &mut Core, descriptor: &Descriptor, machine: &Machine) -> u64 {
        let left = placed(descriptor, machine.memory_spans());
        let purpose = Purpose::Load { shard: descriptor.shard, loader: Ok(machine.loader()) };
        self.start(core.engine.open_view(), left, purpose)
    }

    /// Fills a listing of keys for a script.
    pub fn list(&mut self, core: &mut Core, descriptor: &Descriptor, listing: Box<Listing>) {
        let left = placed(descriptor, vec![listing.rows()]);
        self.start(core.engine.open_view(), left, Purpose::List(descriptor.shard, listing));
    }

    /// Finds out whether a key has expired between the last applied entry and `now`. Returns the scan
    /// if it does not wait for that, and whether a key may have.
    pub fn postpone(
        &mut self,
        core: &mut Core,
        descriptor: &Descriptor,
        now: Stamp,
        scan: Postponed,
    ) -> Option<(Postponed, bool)> {
        let applied = descriptor.applied.stamp;
        if !descriptor.spaces.contains_key(&Space::SHARD) || now.millis() <= applied.millis() {
            return Some((scan, false));
        }
        if self.postponed >= core.options.walks_max {
            return Some((scan, true));
        }
        self.postponed += 1;
        let left = placed(descriptor, vec![row::expiring_between(applied, now)]);
        let id = self.start(core.engine.open_view(), left, Purpose::Expired(Box::new(scan), false));
        self.scans.get_mut(&id).expect("just started").slice_rows = 1;
        None
    }

    /// Looks for rows that are due or stale.
    pub fn sweep(&mut self, core: &mut Core, descriptor: &Descriptor, search: Search) {
        let Search { kind, spans, rows_max } = search;
        let purpose = Purpose::Sweep { shard: descriptor.shard, kind, rows_max, found: Vec::new() };
        self.start(core.engine.open_view(), placed(descriptor, spans), purpose);
    }

    /// Fetches the rows with these keys of the engine, and then tells the node `then`.
    pub fn prefetch(&mut self, core: &mut Core, keys: Vec<Bytes>, then: Found) {
        let purpose = Purpose::Prefetch(Box::new(Prefetch::new(keys, then)));
        self.start(core.engine.open_view(), Vec::new(), purpose);
    }

    /// Reads the next slice of a cache, which begins where `rows` do.
    pub fn slice_cache(
        &mut self,
        core: &mut Core,
        descriptor: &Descriptor,
        slice: Slice,
        rows: KeyRange,
    ) {
        let left = placed(descriptor, vec![(row::space(slice.bucket), rows)]);
        let purpose = Purpose::CacheSlice(descriptor.shard, Box::new(slice));
        self.start(core.engine.open_view(), left, purpose);
    }

    /// Reads a replica's rows for a snapshot, as of what is applied now. It begins paused.
    pub fn snapshot(&mut self, core: &mut Core, descriptor: &Descriptor, to: ReplicaId) -> u64 {
        let purpose = Purpose::Snapshot { shard: descriptor.shard, to };
        let scan = self.start(core.engine.open_view(), all(descriptor), purpose);
        self.ready.pop_back();
        scan
    }

    /// A paused snapshot goes on.
    pub fn resume(&mut self, scan: u64) {
        if self.scans.contains_key(&scan) && !self.ready.contains(&scan) {
            self.ready.push_back(scan);
        }
    }

    /// Where the rows are that scans have yet to visit.
    pub fn data_ids(&self) -> BTreeSet<u64> {
        let left = self.scans.values().flat_map(|scan| &scan.left).map(|(_, data, _)| *data);
        left.chain(self.views.data_ids()).collect()
    }

    /// Nobody wants the scan any more.
    pub fn cancel(&mut self, core: &mut Core, id: u64) {
        if let Some(scan) = self.scans.remove(&id) {
            self.ready.retain(|ready| *ready != id);
            match scan.waits {
                true => drop(self.asked.insert(id, scan.view)),
                false => core.engine.close_view(scan.view),
            }
        }
    }

    /// Ends the walk of a request, as its deadline would.
    pub fn end_walk(&mut self, request: Origin) {
        for scan in self.scans.values_mut() {
            if matches!(scan.purpose, Purpose::Walk { origin, .. } if origin == request) {
                scan.deadline = Some(Mono(0));
            }
        }
    }

    /// The tables answered a scan's question.
    pub fn sliced(&mut self, core: &mut Core, id: u64, slice: RangeSlice) {
        if let Some(view) = self.asked.remove(&id) {
            core.engine.close_view(view);
        }
        if let Some(scan) = self.scans.get_mut(&id) {
            scan.waits = false;
            scan.arrived = Some(slice);
            self.ready.push_back(id);
        }
    }

    /// The tables answered a question for some rows.
    pub fn found(&mut self, core: &mut Core, id: u64, rows: Vec<Option<Bytes>>) {
        match self.scans.get_mut(&id).map(|scan| &mut scan.purpose) {
            Some(Purpose::Read(reading)) => {
                let asked = reading.next.iter().flat_map(|(_, asked)| asked.iter().cloned());
                reading.rows.extend(asked.zip(rows));
            }
            Some(Purpose::Value(value)) => value.learn(rows),
            Some(Purpose::Prefetch(prefetch)) => prefetch.learn(core, rows),
            _ => {}
        }
        self.sliced(core, id, RangeSlice::default());
    }

    /// A fetch thread has read a slice of a range.
    pub fn walked(&mut self, core: &mut Core, id: u64, walked: Walked) {
        if let Some(Scan { purpose: Purpose::Range(ranging), .. }) = self.scans.get_mut(&id) {
            ranging.learn(walked);
        }
        self.sliced(core, id, RangeSlice::default());
    }

    /// A fetch thread has found the sizes of some slices.
    pub fn sized(&mut self, core: &mut Core, id: u64, sizes: &[u64]) {
        if let Some(Scan { purpose: Purpose::Sizes(sizing), .. }) = self.scans.get_mut(&id) {
            sizing.learn(sizes);
        }
        self.sliced(core, id, RangeSlice::default());
    }

    /// Lets the scans go on, one slice each in turn, for about `budget` rows.
    pub fn run(&mut self, core: &mut Core, mut budget: usize, out: &mut Vec<Found>) {
        if !self.views.are_none() {
            self.views.tend(core);
        }
        while budget > 0 {
            let Some(id) = self.ready.pop_front() else { return };
            let scan = self.scans.get_mut(&id).expect("a ready scan exists");
            let (visited, next) = scan.go_on(core, id, out);
            budget = budget.saturating_sub(visited.max(1));
            core.work.rows += visited;
            match next {
                Next::Again => self.ready.push_back(id),
                Next::Wait => {}
                Next::Over => {
                    let scan = self.scans.remove(&id).expect("just run");
                    core.engine.close_view(scan.view);
                    let of_client = matches!(
                        scan.purpose,
                        Purpose::Walk { .. }
                            | Purpose::Page { .. }
                            | Purpose::Count(..)
                            | Purpose::Range(_)
                            | Purpose::Sizes(_)
                            | Purpose::Read(_)
                            | Purpose::Value(_)
                    );
                    self.walks -= usize::from(of_client);
                    self.postponed -= usize::from(matches!(scan.purpose, Purpose::Expired(..)));
                    scan.purpose.finish(core, id, out);
                }
            }
        }
    }
}

enum Next {
    Again,
    Wait,
    Over,
}

/// How many keys a walk wants, if it reads a range.
fn range_count(walk: &Walk) -> Option<u64> {
    match walk {
        Walk::Range { count, .. } | Walk::Reverse { count, .. } => Some(*count),
        _ => None,
    }
}

/// Every row of a replica.
fn all(descriptor: &Descriptor) -> Vec<(Space, u64, KeyRange)> {
    descriptor.spaces.iter().map(|(space, data)| (*space, *data, KeyRange::all())).collect()
}

fn placed(descriptor: &Descriptor, spans: Vec<(Space, KeyRange)>) -> Vec<(Space, u64, KeyRange)> {
    let spans = spans.into_iter();
    spans
        .filter_map(|(space, range)| Some((space, *descriptor.spaces.get(&space)?, range)))
        .collect()
}

/// A range of keys of a space as a range of the engine's.
fn engine_range(data: u64, range: &KeyRange) -> KeyRange {
    let end = match &range.end {
        Some(end) => Some(engine_key(data, end)),
        None => prefix_end(&data.to_be_bytes()),
    };
    KeyRange { start: engine_key(data, &range.start), end }
}

impl Scan {
    fn go_on(&mut self, core: &mut Core, id: u64, out: &mut Vec<Found>) -> (usize, Next) {
        if self.deadline.is_some_and(|it| it <= core.now.mono) {
            return (0, Next::Over);
        }
        let read = match &mut self.purpose {
            Purpose::Range(ranging) => Some(ranging.go_on(core, id, self.view, out)),
            Purpose::Sizes(sizing) => Some(sizing.go_on(core, id, self.view, out)),
            Purpose::Read(reading) => Some(reading.go_on(core, id, self.view, &self.left, out)),
            Purpose::Value(value) => Some(value.go_on(core, id, self.view, &self.left, out)),
            Purpose::Prefetch(prefetch) => Some(prefetch.go_on(core, id)),
            _ => None,
        };
        if let Some((visited, next)) = read {
            self.arrived = None;
            self.waits = matches!(next, Next::Wait);
            return (visited, next);
        }
        let Some((space, data, range)) = self.left.front().cloned() else { return (0, Next::Over) };
        if self.arrived.is_none() {
            self.asked = engine_range(data, &range);
            core.engine.skip_gap(self.view, &mut self.asked, Direction::Forward);
        }
        let full = self.asked.clone();
        let below = match self.arrived.take() {
            Some(arrived) => arrived,
            None if core.engine.view_generation(self.view) == 0 || full.is_empty() => {
                RangeSlice::default()
            }
            None => {
                let fetch = Fetch::Range {
                    generation: core.engine.view_generation(self.view),
                    range: full,
                    rows_max: self.slice_rows,
                    bytes_max: SLICE_BYTES,
                };
                core.fetch(FetchPurpose::Slice { scan: id }, fetch);
                self.waits = true;
                return (0, Next::Wait);
            }
        };
        let limit = Limit::new(self.slice_rows, SLICE_BYTES);
        self.slice_rows = (self.slice_rows * 4).min(SLICE_ROWS);
        let slice = core.engine.merge(self.view, &full, below.rows, below.covered_until, limit);
        let visited = slice.rows.len() + slice.tombstones as usize;
        let first =
            slice.rows.first().map(|(key, _)| key).or(slice.next.as_ref()).or(full.end.as_ref());
        let tombstones = below.tombstones + slice.tombstones;
        let passed = Passed::leading(tombstones, &full.start, first.map(|key| &key[..]));
        core.engine.note_passed(self.view, Passed { rows: slice.rows.len() as u64, ..passed });
        let strip = |key: Bytes| key.slice(DATA_ID_BYTES..);
        let until = slice.next.map(strip);
        let rows = slice.rows.into_iter().map(|(key, row)| (strip(key), row));
        (visited, self.take(id, space, rows, until, out))
    }

    /// Takes a slice: all rows before `until`, or all that were left in this range.
    fn take(
        &mut self,
        id: u64,
        space: Space,
        rows: impl Iterator<Item = (Bytes, Bytes)>,
        until: Option<Bytes>,
        out: &mut Vec<Found>,
    ) -> Next {
        if let Purpose::Walk { origin, walker } | Purpose::Page { origin, walker, .. } =
            &mut self.purpose
        {
            let (more, reply) = match walker.feed(rows, until) {
                Progress::More => (true, None),
                Progress::Chunk(reply) => (true, Some(reply)),
                Progress::Finished(reply) => (false, Some(reply)),
            };
            let (origin, left) = (*origin, walker.range());
            let reply = reply.map(|reply| self.purpose.named(reply));
            out.extend(reply.map(|reply| Found::Walk { origin, more, reply }));
            match more {
                true => self.left[0].2 = left,
                false => self.left.clear(),
            }
            return if more { Next::Again } else { Next::Over };
        }
        let is_range_over = until.is_none();
        match until {
            Some(key) => self.left[0].2.start = key,
            None => drop(self.left.pop_front()),
        }
        match &mut self.purpose {
            Purpose::Walk { .. }
            | Purpose::Page { .. }
            | Purpose::Range(_)
            | Purpose::Sizes(_)
            | Purpose::Read(_)
            | Purpose::Value(_)
            | Purpose::Prefetch(_) => {
                unreachable!("dealt with above")
            }
            Purpose::Count(_, count) => {
                for (key, row) in rows {
                    let at = RowKey { space, key };
                    let ends_ms = row::ends_ms(&at, &row);
                    count.feed(at.key, ends_ms);
                }
                if is_range_over {
                    count.end_range();
                }
            }
            Purpose::Hash { hash, .. } => rows.for_each(|(key, row)| hash.add(space, &key, &row)),
            Purpose::Load { loader, .. } => {
                if let Ok(so_far) = loader
                    && let Err(error) = so_far.feed(rows)
                {
                    *loader = Err(error);
                }
            }
            Purpose::List(_, listing) => {
                if !rows.into_iter().all(|(place, _)| listing.walk(&place)) {
                    self.left.clear();
                }
            }
            Purpose::CacheSlice(_, slice) => {
                if slice.feed(rows, self.left.front().map(|(.., rest)| &rest.start)) {
                    self.left.clear();
                }
            }
            Purpose::Expired(_, has_expired) => {
                if rows.into_iter().next().is_some() {
                    *has_expired = true;
                    self.left.clear();
                }
            }
            Purpose::Sweep { found, rows_max, .. } => {
                found.extend(rows.map(|(key, _)| key));
                if found.len() >= *rows_max {
                    self.left.clear();
                }
            }
            Purpose::Snapshot { shard, to } => {
                let rows: Vec<_> = rows.map(|(key, row)| (space, key, row)).collect();
                if !rows.is_empty() {
                    let (shard, to) = (*shard, *to);
                    out.push(Found::Snapshot { shard, to, scan: id, rows, last: false });
                    return Next::Wait;
                }
            }
        }
        if self.left.is_empty() { Next::Over } else { Next::Again }
    }
}

impl Reading {
    fn go_on(
        &mut self,
        core: &mut Core,
        id: u64,
        view: ViewId,
        spaces: &VecDeque<(Space, u64, KeyRange)>,
        out: &mut Vec<Found>,
    ) -> (usize, Next) {
        let asked = self.next.take().map(|(piece, _)| piece);
        let Some(piece) = asked.or_else(|| self.pieces.next()) else {
            out.push(Found::Read { origin: self.origin, outcome: self.pieces.finish() });
            return (0, Next::Over);
        };
        let (mut rows, mut missing) = (Rows::default(), Vec::new());
        for key in state::kv::reads(&piece) {
            let data = spaces.iter().find(|(space, ..)| *space == key.space);
            let Some(full) = data.map(|(_, data, _)| engine_key(*data, &key.key)) else { continue };
            let row = match core.engine.get_at(view, &full) {
                Lookup::Found(row) => Some(row),
                Lookup::Absent => None,
                Lookup::Unknown => match self.rows.get(&full) {
                    Some(row) => row.clone(),
                    None => {
                        missing.push(full);
                        continue;
                    }
                },
            };
            rows.0.insert(key, row);
        }
        if !missing.is_empty() {
            let generation = core.engine.view_generation(view);
            let keys = missing.clone();
            core.fetch(FetchPurpose::Slice { scan: id }, Fetch::Keys { generation, keys });
            self.next = Some((piece, missing));
            return (0, Next::Wait);
        }
        self.rows.clear();
        let outcome = read_piece(&piece, self.applied, &rows, self.pieces.budget());
        self.pieces.take(outcome);
        (piece.cost() as usize, Next::Again)
    }
}

/// The rows of a piece; those of a space without any are absent.
#[derive(Default)]
struct Rows(BTreeMap<RowKey, Option<Bytes>>);

impl state::Rows for Rows {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        self.0.get(key).cloned().flatten()
    }
}

impl Purpose {
    /// A walk's reply; a copy's page says which copy's it is.
    fn named(&self, reply: WalkReply) -> WalkReply {
        match (self, reply) {
            (Purpose::Page { name, shard, .. }, WalkReply::Page { next, found }) => {
                WalkReply::Copy { view: *name, shard: *shard, next, found }
            }
            (_, reply) => reply,
        }
    }

    fn finish(self, core: &mut Core, id: u64, out: &mut Vec<Found>) {
        match self {
            Purpose::Walk { .. }
            | Purpose::Page { .. }
            | Purpose::Range(_)
            | Purpose::Sizes(_)
            | Purpose::Read(_)
            | Purpose::Value(_) => {}
            Purpose::Count(origin, count) => {
                let reply = core.key_counts.finish(*count).map(WalkReply::Count);
                out.extend(reply.map(|reply| Found::Walk { origin, more: false, reply }));
            }
            Purpose::Hash { shard, index, hash } => {
                out.push(Found::Hash { shard, index, hash: hash.finish() });
            }
            Purpose::Load { shard, loader } => {
                let machine = loader.and_then(Loader::finish);
                out.push(Found::Load { shard, scan: id, machine: Box::new(machine) });
            }
            Purpose::List(shard, listing) => out.push(Found::List(shard, listing)),
            Purpose::CacheSlice(shard, slice) => out.push(Found::CacheSlice(shard, slice)),
            Purpose::Expired(scan, has_expired) => out.push(Found::Expired(scan, has_expired)),
            Purpose::Sweep { shard, kind, found, .. } => {
                out.push(Found::Sweep { shard, kind, found, is_fetched: false })
            }
            Purpose::Prefetch(prefetch) => out.push(prefetch.then),
            Purpose::Snapshot { shard, to } => {
                let rows = Vec::new();
                out.push(Found::Snapshot { shard, to, scan: id, rows, last: true });
            }
        }
    }
}
