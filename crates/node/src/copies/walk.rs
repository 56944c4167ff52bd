//! Walks over the keys of a bucket without a leader: SCAN, KEYS, DBSIZE, RANDOMKEY.
//!
//! No node has all keys, and a copy may lack some. So a page is asked of as many copies of a part of the
//! bucket as answer a read, and a key is there if what they hold together is something. A position means what
//! it means everywhere: keys lie in the order of one hash on all nodes.
//!
//! Copies that agree are asked as a read asks them: while they move, most of the old ones and most of the new
//! ones, for the new ones may have nothing yet.

use super::registers::GONE;
use super::{CONN, Heard, LEG, Purpose, STARTING};
use crate::core::Origin;
use crate::node::Node;
use api::{Call, Reply};
use base::{Bytes, Failure, Key, Mono, NodeId, NotDone, ShardId, Stamp};
use protocols::versions::Versions;
use state::copies::sums::{self, LEAVES, PARTS};
use state::copies::{Held, Holds, acceptor, agrees};
use state::kv::scan::{Cursor, Found, Walk, WalkReply, WalkRequest, slot};
use state::kv::{self, Bucket, glob};
use state::meta::BucketRecord;
use state::row::Row;
use std::collections::{BTreeMap, BTreeSet};

/// Keys of one page of a copy.
const PAGE_KEYS: u64 = 1_000;

/// A walk under way.
#[derive(Debug)]
pub(super) struct Stroll {
    origin: Origin,
    walk: Walk,
    record: BucketRecord,
    /// Where it is, and whether it began anew at the beginning (RANDOMKEY).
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

impl Stroll {
    /// A place that lacks answers of these nodes.
    fn lacks(&self, has: impl Fn(&NodeId) -> bool) -> Option<&[NodeId]> {
        let lacks = |(place, count): &&(Vec<NodeId>, usize)| {
            place.iter().filter(|node| has(node)).count() < *count
        };
        self.wanted.iter().find(lacks).map(|(place, _)| &place[..])
    }
}

impl Node {
    pub(super) fn begin_walk(
        &mut self,
        (origin, until): (Origin, Mono),
        record: &BucketRecord,
        walk: Walk,
    ) {
        let at = match &walk {
            Walk::Page { cursor, .. } | Walk::Copy { cursor, .. } => *cursor,
            Walk::Any { from } => Cursor::at(*from),
            _ => Cursor(0),
        };
        let stroll = Stroll {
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
        let id = self.copies.number();
        self.copies.walks.insert(id, stroll);
        self.next_page(id);
    }

    /// Asks enough copies for what comes next.
    fn next_page(&mut self, id: u64) {
        let Some(stroll) = self.copies.walks.get_mut(&id) else { return };
        // Copies that agree may have moved since the last page.
        let known = self.map.buckets.get(&stroll.record.number);
        if let Some(record) = known.filter(|record| !record.name.is_empty()) {
            stroll.record = record.clone();
        }
        let (part, record) = (sums::part_at(stroll.at), stroll.record.clone());
        let copies_keys = matches!(stroll.walk, Walk::Copy { .. });
        let copies = usize::from(record.copies);
        let wanted: Vec<(Vec<NodeId>, usize)> = match record.agrees {
            true => {
                let places = self.voices_of(&record, part).into_iter();
                places.map(|place| (place.clone(), place.len() / 2 + 1)).collect()
            }
            false => {
                let read = usize::from(record.read).min(copies);
                let place = self.candidates(part, copies);
                // Whoever copies a key wants the newest, whatever others make do with.
                let count = if copies_keys { copies.min(place.len()).max(read) } else { read };
                let former = self.former_holders(Bucket(record.number), part..);
                let (all, count) = (former.len(), count.min(self.map.active().count().max(1)));
                vec![(former, all), (place, count)]
            }
        };
        let mut left: Vec<NodeId> = wanted.iter().flat_map(|(place, _)| place).copied().collect();
        left.retain(|node| *node != GONE);
        left.sort_by_key(|node| !self.is_reachable(*node));
        let Some(stroll) = self.copies.walks.get_mut(&id) else { return };
        (stroll.wanted, stroll.left, stroll.rests) = (wanted, left, false);
        stroll.round += 1;
        stroll.pages.clear();
        stroll.asked.clear();
        self.ask_for_pages(id);
    }

    /// Asks as many as will do if all of them answer.
    fn ask_for_pages(&mut self, id: u64) {
        let now = self.core.now.mono;
        while let Some(stroll) = self.copies.walks.get_mut(&id) {
            let heard =
                |node: &NodeId| stroll.pages.contains_key(node) || stroll.asked.contains(node);
            let Some(place) = stroll.lacks(heard) else { return };
            let next = stroll.left.iter().position(|node| place.contains(node) && !heard(node));
            let Some(next) = next.filter(|_| stroll.until > now) else {
                let since = *stroll.stalled.get_or_insert(now);
                stroll.rests = true;
                // While copies move, nodes may disagree for a moment on where they are.
                if !stroll.record.agrees || now >= since + STARTING || stroll.until <= now {
                    self.end_walk(id, Err(Failure::NotDone(NotDone::NoQuorum)));
                }
                return;
            };
            let to = stroll.left.remove(next);
            stroll.asked.insert(to);
            self.ask_for_page(id, to);
        }
    }

    fn ask_for_page(&mut self, id: u64, to: NodeId) {
        let Some(stroll) = self.copies.walks.get(&id) else { return };
        let (epoch, round) = (stroll.record.epoch, stroll.round);
        let count = match &stroll.walk {
            Walk::Page { count, .. } => (*count).clamp(1, PAGE_KEYS),
            Walk::Any { .. } => 4,
            _ => PAGE_KEYS,
        };
        let walk =
            Walk::Page { cursor: stroll.at, matching: None, count, values: true, kind: None };
        let bucket = Bucket(stroll.record.number);
        let until = stroll.until.min(self.core.now.mono + LEG);
        let call = Call::Walk(WalkRequest { bucket, walk });
        self.send_leg_in(epoch, to, until, call, Purpose::Page(id, round));
    }

    /// Those for whom there was nobody left to ask look again.
    pub(super) fn walk_again(&mut self) {
        let rests = self.copies.walks.iter().filter(|(_, stroll)| stroll.rests);
        rests.map(|(id, _)| *id).collect::<Vec<_>>().into_iter().for_each(|id| self.next_page(id));
    }

    pub(super) fn page_answered(
        &mut self,
        (id, round): (u64, u32),
        from: NodeId,
        result: Result<Heard, Failure>,
    ) {
        let stroll = self.copies.walks.get_mut(&id).filter(|stroll| stroll.round == round);
        let Some(stroll) = stroll else { return };
        stroll.asked.remove(&from);
        if let Ok(Heard::Walk(WalkReply::Page { next, found })) = result {
            stroll.pages.insert(from, (next, found));
        } else if let (false, [(former, all), _]) = (stroll.record.agrees, &mut stroll.wanted[..]) {
            // Nobody stands in for a former holder.
            former.retain(|node| *node != from);
            *all = former.len();
        }
        if stroll.lacks(|node| stroll.pages.contains_key(node)).is_none() {
            stroll.stalled = None;
            self.join_pages(id);
        } else {
            self.ask_for_pages(id);
        }
    }

    /// All pages of a position are here.
    fn join_pages(&mut self, id: u64) {
        let now_ms = self.core.now.wall.0 / base::time::MILLISECOND;
        let nodes = self.map.active().count();
        let Some(stroll) = self.copies.walks.get_mut(&id) else { return };
        // Then all parts are on the same nodes.
        let all_have_all = nodes <= usize::from(stroll.record.copies) && !stroll.record.agrees;
        let pages = std::mem::take(&mut stroll.pages);
        let part_ends = match sums::part_at(stroll.at) + 1 {
            _ if all_have_all => Cursor(u64::MAX),
            PARTS => Cursor(u64::MAX),
            next => sums::begin(next * LEAVES),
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
        let bucket = Bucket(stroll.record.number);
        for ((_, key), copies) in keys {
            if let Walk::Copy { .. } = stroll.walk {
                stroll.found.extend(copied(bucket, key, copies, now_ms));
                continue;
            }
            let (kind, value) = match holds(stroll.record.agrees, copies, now_ms) {
                Some(held) => held,
                None => continue,
            };
            let wanted = match &stroll.walk {
                Walk::Page { matching, kind: wanted, .. } => {
                    matching.as_ref().is_none_or(|it| glob::matches(it, &key))
                        && wanted.is_none_or(|wanted| wanted.name() == kind)
                }
                Walk::Keys { matching } => glob::matches(matching, &key),
                _ => true,
            };
            stroll.count += 1;
            if wanted {
                stroll.found.push(Found { key, value, expires_at_ms: None, dumped: false });
            }
        }
        stroll.at = if next == Cursor(u64::MAX) { Cursor(0) } else { next };
        self.go_on_walking(id);
    }

    fn go_on_walking(&mut self, id: u64) {
        let Some(stroll) = self.copies.walks.get_mut(&id) else { return };
        let over = stroll.at == Cursor(0);
        let next = stroll.at;
        let done = match &stroll.walk {
            Walk::Page { count, .. } => over || stroll.count >= *count,
            Walk::Any { .. } => !stroll.found.is_empty() || over && stroll.wrapped,
            Walk::Copy { .. } => !stroll.found.is_empty() || over,
            _ => over,
        };
        stroll.wrapped |= over;
        if !done {
            return self.next_page(id);
        }
        let mut found = std::mem::take(&mut stroll.found);
        let reply = match &stroll.walk {
            Walk::Count => WalkReply::Count(stroll.count),
            Walk::Any { .. } => {
                found.truncate(1);
                WalkReply::Page { next: Cursor(0), found }
            }
            Walk::Copy { .. } => WalkReply::Copy { view: 1, shard: ShardId(0), next, found },
            _ => WalkReply::Page { next, found },
        };
        self.end_walk(id, Ok(Reply::Walk(reply)));
    }

    fn end_walk(&mut self, id: u64, result: Result<Reply, Failure>) {
        if let Some(stroll) = self.copies.walks.remove(&id) {
            debug_assert_ne!(stroll.origin.stream(self.core.me), Some((self.core.me, CONN)));
            self.core.reply(stroll.origin, result);
        }
    }
}

/// What copies that agree hold of a key.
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
        let versions = Held::read(copy).and_then(|held| Versions::decode(held.versions));
        all.merge(&versions.ok()?);
    }
    Some(all)
}

/// A key as backups have it: with all its versions where copies don't agree.
fn copied(bucket: Bucket, key: Key, copies: Vec<Bytes>, now_ms: u64) -> Option<Found> {
    if agrees(bucket) {
        let now = Stamp(now_ms * base::time::MILLISECOND);
        return agreed(copies, now_ms).map(|row| kv::copied(bucket, key, row, now));
    }
    let all = merged(copies).filter(|all| Holds::of(all, now_ms) != Holds::Nothing)?;
    Some(Found { key, value: Some(all.encode()), expires_at_ms: None, dumped: true })
}

/// What copies hold of a key together: its type's name, and its value if that is a string.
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
