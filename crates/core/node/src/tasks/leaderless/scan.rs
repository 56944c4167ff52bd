//! Scans of the keys of a bucket without a leader: SCAN, KEYS, DBSIZE, RANDOMKEY.
//!
//! No node has all keys, and a replica may lack some. So a page is asked of as many replicas of a part of the
//! bucket as answer a read, and a key is there if what they hold together is something. A position means what
//! it means everywhere: keys lie in the order of one hash on all nodes.
//!
//! Replicas that agree are asked as a read asks them: while they move, most of the old ones and most of the new
//! ones, for the new ones may have nothing yet.

use super::{Context, Heard, NodePurpose, STARTING, TIMEOUT};
use crate::cluster::GONE;
use crate::core::Origin;
use algorithms::versions::Versions;
use api::{Call, Reply};
use base::{Bytes, Failure, Key, Mono, NodeId, NotDone, ShardId, Stamp};
use state::keyspace::cursor::{Cursor, slot};
use state::keyspace::glob;
use state::keyspace::row::Row;
use state::kv::scan::{Found, Walk, WalkReply, WalkRequest};
use state::kv::{self, Bucket};
use state::leaderless::merkle::{self, LEAVES, PARTS};
use state::leaderless::{Holds, StoredReplica, acceptor, agrees};
use state::meta::BucketRecord;
use std::collections::{BTreeMap, BTreeSet};

/// Keys of one page of a replica.
const PAGE_KEYS: u64 = 1_000;

/// The scans in progress.
#[derive(Debug, Default)]
pub(super) struct Scans {
    open: BTreeMap<u64, Scan>,
}

/// A scan in progress.
#[derive(Debug)]
struct Scan {
    origin: Origin,
    walk: Walk,
    record: BucketRecord,
    /// Where it is, and whether it began again at the beginning (RANDOMKEY).
    at: Cursor,
    wrapped: bool,
    found: Vec<Found>,
    count: u64,
    /// Pages of the present position.
    pages: BTreeMap<NodeId, (Cursor, Vec<Found>)>,
    /// Of each of these places, so many are to tell theirs.
    wanted: Vec<(Vec<NodeId>, usize)>,
    /// Nodes that were asked for it and may still answer, and those that were not asked yet.
    asked: BTreeSet<NodeId>,
    left: Vec<NodeId>,
    /// How often pages were asked for; answers to earlier rounds are late.
    round: u32,
    /// Since when no page came, and whether it waits for another round.
    stalled: Option<Mono>,
    rests: bool,
    until: Mono,
}

impl Scan {
    /// A place that lacks answers of these nodes.
    fn lacks(&self, has: impl Fn(&NodeId) -> bool) -> Option<&[NodeId]> {
        let lacks = |(place, count): &&(Vec<NodeId>, usize)| {
            place.iter().filter(|node| has(node)).count() < *count
        };
        self.wanted.iter().find(lacks).map(|(place, _)| &place[..])
    }
}

impl Scans {
    pub(super) fn begin(
        &mut self,
        cx: &mut Context,
        (origin, until): (Origin, Mono),
        record: &BucketRecord,
        walk: Walk,
    ) {
        let at = match &walk {
            Walk::Page { cursor, .. } | Walk::Copy { cursor, .. } => *cursor,
            Walk::Any { from } => Cursor::at(*from),
            _ => Cursor(0),
        };
        let scan = Scan {
            origin,
            walk,
            record: record.clone(),
            at,
            wrapped: false,
            found: Vec::new(),
            count: 0,
            pages: BTreeMap::new(),
            wanted: Vec::new(),
            asked: BTreeSet::new(),
            left: Vec::new(),
            round: 0,
            stalled: None,
            rests: false,
            until,
        };
        let id = cx.next_node_request_id();
        self.open.insert(id, scan);
        self.next_page(cx, id);
    }

    /// Asks enough replicas for what comes next.
    fn next_page(&mut self, cx: &mut Context, id: u64) {
        let Some(scan) = self.open.get_mut(&id) else { return };
        // Replicas that agree may have moved since the last page.
        let known = cx.cluster.map.buckets.get(&scan.record.number);
        if let Some(record) = known.filter(|record| !record.name.is_empty()) {
            scan.record = record.clone();
        }
        let (part, record) = (merkle::part_at(scan.at), scan.record.clone());
        let copies_keys = matches!(scan.walk, Walk::Copy { .. });
        let copies = usize::from(record.copies);
        let wanted: Vec<(Vec<NodeId>, usize)> = match record.agrees {
            true => {
                let places = cx.cluster.acceptors_of(&record, part).into_iter();
                places.map(|place| (place.clone(), place.len() / 2 + 1)).collect()
            }
            false => {
                let read = usize::from(record.read).min(copies);
                let place = cx.cluster.candidates(cx.core, part, copies);
                // A backup wants the newest versions, so it asks every reachable owner.
                let count = if copies_keys { copies.min(place.len()).max(read) } else { read };
                let former = cx.cluster.former_owners(cx.core, Bucket(record.number), part..);
                let (all, count) =
                    (former.len(), count.min(cx.cluster.map.active().count().max(1)));
                vec![(former, all), (place, count)]
            }
        };
        let mut left: Vec<NodeId> = wanted.iter().flat_map(|(place, _)| place).copied().collect();
        left.retain(|node| *node != GONE);
        left.sort_by_key(|node| !cx.core.is_reachable(*node));
        let Some(scan) = self.open.get_mut(&id) else { return };
        (scan.wanted, scan.left, scan.rests) = (wanted, left, false);
        scan.round += 1;
        scan.pages.clear();
        scan.asked.clear();
        self.ask_for_pages(cx, id);
    }

    /// Asks as many as will do if all of them answer.
    fn ask_for_pages(&mut self, cx: &mut Context, id: u64) {
        let now = cx.core.now.mono;
        while let Some(scan) = self.open.get_mut(&id) {
            let heard = |node: &NodeId| scan.pages.contains_key(node) || scan.asked.contains(node);
            let Some(place) = scan.lacks(heard) else { return };
            let next = scan.left.iter().position(|node| place.contains(node) && !heard(node));
            let Some(next) = next.filter(|_| scan.until > now) else {
                let since = *scan.stalled.get_or_insert(now);
                scan.rests = true;
                // While replicas move, nodes may disagree for a moment on where they are.
                if !scan.record.agrees || now >= since + STARTING || scan.until <= now {
                    self.end(cx, id, Err(Failure::NotDone(NotDone::NoQuorum)));
                }
                return;
            };
            let to = scan.left.remove(next);
            scan.asked.insert(to);
            self.ask_for_page(cx, id, to);
        }
    }

    fn ask_for_page(&mut self, cx: &mut Context, id: u64, to: NodeId) {
        let Some(scan) = self.open.get(&id) else { return };
        let (epoch, round) = (scan.record.epoch, scan.round);
        let count = match &scan.walk {
            Walk::Page { count, .. } => (*count).clamp(1, PAGE_KEYS),
            Walk::Any { .. } => 4,
            _ => PAGE_KEYS,
        };
        let walk = Walk::Page { cursor: scan.at, matching: None, count, values: true, kind: None };
        let bucket = Bucket(scan.record.number);
        let until = scan.until.min(cx.core.now.mono + TIMEOUT);
        let call = Call::Walk(WalkRequest { bucket, walk });
        cx.send_to_node_in(epoch, to, until, call, NodePurpose::Page(id, round));
    }

    /// Those for whom there was nobody left to ask look again.
    pub(super) fn restart_stalled(&mut self, cx: &mut Context) {
        let rests = self.open.iter().filter(|(_, scan)| scan.rests);
        rests
            .map(|(id, _)| *id)
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|id| self.next_page(cx, id));
    }

    pub(super) fn answered(
        &mut self,
        cx: &mut Context,
        (id, round): (u64, u32),
        from: NodeId,
        result: Result<Heard, Failure>,
    ) {
        let scan = self.open.get_mut(&id).filter(|scan| scan.round == round);
        let Some(scan) = scan else { return };
        scan.asked.remove(&from);
        if let Ok(Heard::Walk(WalkReply::Page { next, found })) = result {
            scan.pages.insert(from, (next, found));
        } else if let (false, [(former, all), _]) = (scan.record.agrees, &mut scan.wanted[..]) {
            // Nobody stands in for a former owner.
            former.retain(|node| *node != from);
            *all = former.len();
        }
        if scan.lacks(|node| scan.pages.contains_key(node)).is_none() {
            scan.stalled = None;
            self.join_pages(cx, id);
        } else {
            self.ask_for_pages(cx, id);
        }
    }

    /// All pages of a position are here.
    fn join_pages(&mut self, cx: &mut Context, id: u64) {
        let now_ms = cx.core.now.wall.0 / base::time::MILLISECOND;
        let nodes = cx.cluster.map.active().count();
        let Some(scan) = self.open.get_mut(&id) else { return };
        // Then all parts are on the same nodes.
        let all_have_all = nodes <= usize::from(scan.record.copies) && !scan.record.agrees;
        let pages = std::mem::take(&mut scan.pages);
        let part_ends = match merkle::part_at(scan.at) + 1 {
            _ if all_have_all => Cursor(u64::MAX),
            PARTS => Cursor(u64::MAX),
            next => merkle::begin(next * LEAVES),
        };
        let end = |next: Cursor| if next == Cursor(0) { Cursor(u64::MAX) } else { next };
        let next = pages.values().map(|(next, _)| end(*next)).min().unwrap_or(part_ends);
        let next = next.min(part_ends);
        let mut keys: BTreeMap<(u64, Key), Vec<Bytes>> = BTreeMap::new();
        for found in pages.into_values().flat_map(|(_, found)| found) {
            let place = slot(&found.key);
            if place < next.0 {
                let values = found.value.into_iter();
                keys.entry((place, found.key)).or_default().extend(values);
            }
        }
        let bucket = Bucket(scan.record.number);
        for ((_, key), copies) in keys {
            if let Walk::Copy { .. } = scan.walk {
                scan.found.extend(copied(bucket, key, copies, now_ms));
                continue;
            }
            let (kind, value) = match holds(scan.record.agrees, copies, now_ms) {
                Some(held) => held,
                None => continue,
            };
            let wanted = match &scan.walk {
                Walk::Page { matching, kind: wanted, .. } => {
                    matching.as_ref().is_none_or(|it| glob::matches(it, &key))
                        && wanted.is_none_or(|wanted| wanted.name() == kind)
                }
                Walk::Keys { matching } => glob::matches(matching, &key),
                _ => true,
            };
            scan.count += 1;
            if wanted {
                scan.found.push(Found { key, value, expires_at_ms: None, dumped: false });
            }
        }
        scan.at = if next == Cursor(u64::MAX) { Cursor(0) } else { next };
        self.advance(cx, id);
    }

    fn advance(&mut self, cx: &mut Context, id: u64) {
        let Some(scan) = self.open.get_mut(&id) else { return };
        let over = scan.at == Cursor(0);
        let next = scan.at;
        let done = match &scan.walk {
            Walk::Page { count, .. } => over || scan.count >= *count,
            Walk::Any { .. } => !scan.found.is_empty() || over && scan.wrapped,
            Walk::Copy { .. } => !scan.found.is_empty() || over,
            _ => over,
        };
        scan.wrapped |= over;
        if !done {
            return self.next_page(cx, id);
        }
        let mut found = std::mem::take(&mut scan.found);
        let reply = match &scan.walk {
            Walk::Count => WalkReply::Count(scan.count),
            Walk::Any { .. } => {
                found.truncate(1);
                WalkReply::Page { next: Cursor(0), found }
            }
            Walk::Copy { .. } => WalkReply::Copy { view: 1, shard: ShardId(0), next, found },
            _ => WalkReply::Page { next, found },
        };
        self.end(cx, id, Ok(Reply::Walk(reply)));
    }

    fn end(&mut self, cx: &mut Context, id: u64, result: Result<Reply, Failure>) {
        if let Some(scan) = self.open.remove(&id) {
            cx.core.reply(scan.origin, result);
        }
    }
}

/// What replicas that agree hold of a key.
fn agreed(copies: Vec<Bytes>, now_ms: u64) -> Option<Row> {
    let held = copies.into_iter().filter_map(|copy| acceptor(copy).ok());
    let newest = held.max_by_key(|held| held.accepted)?;
    let row = Row::decode(newest.register.value).ok()?;
    row.expires_at_ms.is_none_or(|end| end > now_ms).then_some(row)
}

/// What others hold together.
fn merged(copies: Vec<Bytes>) -> Option<Versions> {
    let mut all = Versions::default();
    for copy in copies {
        let versions = StoredReplica::read(copy).and_then(|held| Versions::decode(held.versions));
        all.merge(&versions.ok()?);
    }
    Some(all)
}

/// A key as backups have it: with all its versions where replicas don't agree.
fn copied(bucket: Bucket, key: Key, copies: Vec<Bytes>, now_ms: u64) -> Option<Found> {
    if agrees(bucket) {
        let now = Stamp(now_ms * base::time::MILLISECOND);
        return agreed(copies, now_ms).map(|row| kv::copied(bucket, key, row, now));
    }
    let all = merged(copies).filter(|all| Holds::of(all, now_ms) != Holds::Nothing)?;
    Some(Found { key, value: Some(all.encode()), expires_at_ms: None, dumped: true })
}

/// What replicas hold of a key together: its type's name, and its value if that is a string.
fn holds(agrees: bool, copies: Vec<Bytes>, now_ms: u64) -> Option<(&'static str, Option<Bytes>)> {
    if agrees {
        return agreed(copies, now_ms).map(|row| (row.kind.name(), Some(row.value)));
    }
    let all = merged(copies)?;
    let holds = Holds::of(&all, now_ms);
    let value = match &holds {
        Holds::Nothing => return None,
        Holds::Texts(all) => all.last().map(|(value, _)| value.clone()),
        Holds::Number(number, _) => Some(number.to_string().into()),
        Holds::Set(_) | Holds::Hash(_) => None,
    };
    Some((holds.name(), value))
}
