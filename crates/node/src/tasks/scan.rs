//! Scans of a sharded bucket: SCAN, KEYS, RANDOMKEY, and UNDERPIN.RANGE if it is ordered.
//!
//! The shard that has the first key is asked for what it has from there on, then the one that has the next. Keys
//! may move meanwhile; a shard says how far it has them, and nothing is passed over.
//!
//! A client's cursor is a number. In a hashed bucket so is a position, which means the same everywhere. In an
//! ordered one it is a key, so this node remembers the keys that it told numbers for. Whoever asks another node,
//! or after thousands of other walks, has to begin again.

use super::{Context, Purpose, gone, late};
use crate::core::Origin;
use crate::core::levels::RANGES_LEVEL;
use api::{Call, Reply};
use base::{Bytes, Failure, Key, KeyRange, Mono, NotDone, Refusal, Stamp};
use state::keyspace::cursor::{Cursor, slot};
use state::keyspace::glob;
use state::keyspace::sharded::{is_ordered, of_prefix};
use state::kv::scan::{Found, Walk, WalkReply, WalkRequest};
use state::kv::{Bucket, Walker};
use state::meta::GAP;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Keys that one shard is asked for at a time.
const PAGE_KEYS: u64 = 1_000;
/// A shard that has just given its keys away is asked again after so long, if nobody knows to whom.
const AGAIN: Duration = Duration::from_millis(20);
/// How often a scan checks whether the entry of its next shard has been looked up.
const LOOKUP: Duration = Duration::from_millis(2);
/// Positions that are remembered.
const CURSORS_MAX: usize = 10_000;

/// The scans in progress.
#[derive(Debug, Default)]
pub(crate) struct Scans {
    open: BTreeMap<u64, Scan>,
    cursors: Cursors,
}

/// A scan in progress.
#[derive(Debug)]
struct Scan {
    origin: Origin,
    until: Mono,
    bucket: Bucket,
    walk: Walk,
    /// What is left of it.
    left: KeyRange,
    /// Where the shard ends that is being asked, as was known then.
    shard_end: Option<Key>,
    /// So many keys are still wanted.
    count: u64,
    found: Vec<Found>,
    /// It began somewhere in the middle, and has not been at the beginning.
    may_wrap: bool,
    again_at: Option<Mono>,
}

impl Scan {
    /// What the next shard is asked for.
    fn next_page(&self, apply_level: u32) -> Walk {
        let (matching, values, kind) = match &self.walk {
            Walk::Range { matching, values, kind, .. }
            | Walk::Page { matching, values, kind, .. } => (matching.clone(), *values, *kind),
            Walk::Keys { matching } => (Some(matching.clone()), false, None),
            _ => (None, false, None),
        };
        let count = self.count.min(PAGE_KEYS);
        if !is_ordered(self.bucket) {
            let cursor = Cursor::of_position(&self.left.start);
            return Walk::Page { cursor, matching, count, values, kind };
        }
        let kind = kind.filter(|_| apply_level >= RANGES_LEVEL);
        Walk::Range { range: self.left.clone(), count, values, matching, goes_on: false, kind }
    }
}

/// Keys that clients know as numbers.
#[derive(Debug, Default)]
struct Cursors {
    keys: BTreeMap<u64, Key>,
    order: VecDeque<u64>,
}

impl Cursors {
    fn remember(&mut self, number: u64, key: Key) -> Cursor {
        // As clients are told it, see `Cursor::number`.
        let cursor = Cursor((number >> 13).max(1) << 11);
        self.keys.insert(cursor.0, key);
        self.order.push_back(cursor.0);
        if self.order.len() > CURSORS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.keys.remove(&oldest);
        }
        cursor
    }
}

impl Scans {
    /// When the next one is retried.
    pub fn deadline(&self) -> Option<Mono> {
        self.open.values().filter_map(|it| it.again_at).min()
    }

    pub fn begin(
        &mut self,
        cx: &mut Context,
        (origin, until): (Origin, Mono),
        request: WalkRequest,
    ) {
        let WalkRequest { bucket, walk } = request;
        let (mut left, mut count, mut may_wrap) = (KeyRange::all(), u64::MAX, false);
        match &walk {
            Walk::Range { range, count: wanted, .. } => (left, count) = (range.clone(), *wanted),
            Walk::Page { cursor: Cursor(0), count: wanted, .. } => count = *wanted,
            Walk::Page { cursor, count: wanted, .. } if !is_ordered(bucket) => {
                (left.start, count) = (cursor.position(), *wanted);
            }
            Walk::Any { from } if !is_ordered(bucket) => {
                (left.start, count, may_wrap) = (Cursor::at(*from).position(), 1, true);
            }
            Walk::Page { cursor, count: wanted, .. } => {
                let Some(start) = self.cursors.keys.get(&cursor.0).cloned() else {
                    let why = "cursor: it has expired or belongs to another node; start again \
                 with 0";
                    return cx.finish(origin, Err(Failure::Refused(Refusal::Invalid(why))));
                };
                (left.start, count) = (start, *wanted);
            }
            Walk::Any { from } => {
                let starts = (bucket.0, Bytes::new())..(bucket.0 + 1, Bytes::new());
                let starts: Vec<&Bytes> =
                    cx.cluster.map.starts.range(starts).map(|((_, start), _)| start).collect();
                let Some(start) = starts.get(*from as usize % starts.len().max(1)) else {
                    return cx.finish(origin, Err(gone()));
                };
                (left.start, count, may_wrap) = ((*start).clone(), 1, true);
            }
            _ => {}
        }
        if let Walk::Keys { matching } | Walk::Page { matching: Some(matching), .. } = &walk {
            // No other key can match, and none may decide where a page ends: it may be hidden.
            left = left.and(&of_prefix(bucket, &glob::literal(matching)));
        }
        if left.is_empty() {
            let nothing = Walker::new(WalkRequest { bucket, walk }, Stamp(0)).of_nothing();
            return cx.finish(origin, Ok(Reply::Walk(nothing)));
        }
        let id = cx.next_id();
        let (found, again_at) = (Vec::new(), None);
        let scan = Scan {
            origin,
            until,
            bucket,
            walk,
            left,
            count,
            found,
            may_wrap,
            again_at,
            shard_end: None,
        };
        self.open.insert(id, scan);
        self.ask_for_more(cx, id);
    }

    fn ask_for_more(&mut self, cx: &mut Context, id: u64) {
        let Some(scan) = self.open.get(&id) else { return };
        let (bucket, until) = (scan.bucket, scan.until);
        let walk = scan.next_page(cx.cluster.map.apply_level);
        let shard = match cx.router.routes.shard_at(&cx.cluster.map, bucket, &scan.left.start) {
            Ok(shard) => shard,
            Err(refusal) => return self.end(cx, id, Err(Failure::Refused(refusal))),
        };
        let (scan, now) = (self.open.get_mut(&id).expect("just seen"), cx.core.now.mono);
        if shard == GAP && now < until {
            scan.again_at = Some(now + LOOKUP);
            return cx.cluster.want_position(bucket, &scan.left.start, now);
        } else if shard == GAP {
            return self.end(cx, id, Err(late()));
        }
        let map = &cx.cluster.map;
        scan.again_at = None;
        scan.shard_end = map.spans.get(&shard).and_then(|span| map.positions_of(span).end);
        cx.send(shard, until, Call::Walk(WalkRequest { bucket, walk }), Purpose::Scan(id));
    }

    /// A shard answers.
    pub fn answered(&mut self, cx: &mut Context, id: u64, result: Result<Reply, Failure>) {
        let now = cx.core.now.mono;
        let Some(scan) = self.open.get_mut(&id) else { return };
        let (next, mut found) = match result {
            Ok(Reply::Walk(WalkReply::Range { next, found })) => (next, found),
            Ok(Reply::Walk(WalkReply::Page { next, found })) => {
                cut_page(next, found, scan.shard_end.take())
            }
            Err(Failure::NotDone(NotDone::Moved)) if now < scan.until => {
                scan.again_at = Some(now + AGAIN);
                let (bucket, start) = (scan.bucket, scan.left.start.clone());
                return cx.learn_moved_at(bucket, &start);
            }
            Err(Failure::NotDone(NotDone::Moved)) => return self.end(cx, id, Err(late())),
            Err(failure) => return self.end(cx, id, Err(failure)),
            Ok(_) => return self.end(cx, id, Err(Failure::Unknown)),
        };
        scan.count = scan.count.saturating_sub(found.len() as u64);
        let over = next.is_none();
        if let Some(next) = next {
            scan.left.start = next;
        }
        if matches!(scan.walk, Walk::Keys { .. }) && !over {
            let page = WalkReply::Page { next: Cursor(0), found };
            let origin = scan.origin;
            cx.core.replies.push((origin, true, Ok(Reply::Walk(page))));
            return self.ask_for_more(cx, id);
        }
        scan.found.append(&mut found);
        if over && scan.found.is_empty() && std::mem::take(&mut scan.may_wrap) {
            scan.left = KeyRange::all();
            return self.ask_for_more(cx, id);
        }
        // SCAN may answer fewer keys than were asked for, and does so where a shard ends.
        if !over && scan.count > 0 && !matches!(scan.walk, Walk::Page { .. }) {
            return self.ask_for_more(cx, id);
        }
        let (found, next) = (std::mem::take(&mut scan.found), scan.left.start.clone());
        let reply = match &scan.walk {
            Walk::Range { .. } => WalkReply::Range { next: (!over).then_some(next), found },
            Walk::Page { .. } if !over && !is_ordered(scan.bucket) => {
                WalkReply::Page { next: Cursor::of_position(&next), found }
            }
            Walk::Page { .. } if !over => {
                let number = cx.core.random.u64();
                WalkReply::Page { next: self.cursors.remember(number, next), found }
            }
            _ => WalkReply::Page { next: Cursor(0), found },
        };
        self.end(cx, id, Ok(Reply::Walk(reply)));
    }

    pub fn retry_due(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let due = |scan: &Scan| scan.again_at.is_some_and(|at| at <= now);
        let due = self.open.iter().filter(|(_, it)| due(it)).map(|(id, _)| *id);
        for id in due.collect::<Vec<_>>() {
            self.ask_for_more(cx, id);
        }
    }

    fn end(&mut self, cx: &mut Context, id: u64, result: Result<Reply, Failure>) {
        if let Some(scan) = self.open.remove(&id) {
            cx.finish(scan.origin, result);
        }
    }
}

/// Ends a page of a hashed bucket where the map says that its shard ends. A shard that the bucket was
/// created with does not know its end, and a merge may have given it keys beyond the end known here.
fn cut_page(next: Cursor, mut found: Vec<Found>, end: Option<Key>) -> (Option<Key>, Vec<Found>) {
    let next = (next != Cursor(0)).then(|| next.position());
    let Some(end) = end else { return (next, found) };
    found.retain(|found| slot(&found.key) < Cursor::of_position(&end).0);
    (Some(next.filter(|next| *next < end).unwrap_or(end)), found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_ends_where_the_map_says_although_its_shard_has_more_by_now() {
        let mut keys = ["a", "b", "c"].map(|key| Key::from_static(key.as_bytes()));
        keys.sort_by_key(|key| slot(key));
        let found =
            keys.clone().map(|key| Found { key, value: None, expires_at_ms: None, dumped: false });
        let end = Cursor(slot(&keys[1])).position();
        let (next, page) = cut_page(Cursor(0), found.to_vec(), Some(end.clone()));
        assert_eq!((next, &page[..]), (Some(end), &found[..1]));
    }
}
