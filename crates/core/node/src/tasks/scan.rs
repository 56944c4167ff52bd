//! Scans of a sharded bucket: SCAN, KEYS, RANDOMKEY, and UNDERPIN.RANGE if it is ordered.
//!
//! The shard that has the first key is asked for what it has from there on, then the one that has the next. Keys
//! may move meanwhile; a shard says how far it has them, and nothing is passed over. A reverse
//! range read goes the other way, from the shard that has the last key.
//!
//! A client's cursor is a number. In a hashed bucket so is a position, which means the same everywhere. In an
//! ordered one it is a key, so this node remembers the keys that it told numbers for. Whoever asks another node,
//! or after thousands of other walks, has to begin again.

use super::{Context, Purpose, gone, late};
use crate::core::Origin;
use crate::router::heir_before;
use api::{Call, Reply};
use base::{Bytes, Failure, Key, KeyRange, Mono, NotDone, Refusal, ShardId, Stamp};
use state::keyspace::cursor::{Cursor, slot};
use state::keyspace::glob;
use state::keyspace::sharded::{is_ordered, is_system, of_prefix};
use state::kv::scan::{Found, Walk, WalkReply, WalkRequest};
use state::kv::{Bucket, PAGE_BYTES_MAX, Walker};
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
    /// Bytes of keys and values in `found`.
    bytes: usize,
    /// A reverse scan has heard that its next keys have left the shard that the map names.
    asks_heir: bool,
    /// It began somewhere in the middle, and has not been at the beginning.
    may_wrap: bool,
    again_at: Option<Mono>,
}

impl Scan {
    /// What the next shard is asked for.
    fn next_page(&self) -> Walk {
        if self.is_reverse() {
            return Walk::Reverse { range: self.left.clone(), count: self.count, goes_on: false };
        }
        let (matching, values, kind) = match &self.walk {
            Walk::Range { matching, values, kind, .. }
            | Walk::Page { matching, values, kind, .. } => (matching.clone(), *values, *kind),
            Walk::Keys { matching } => (Some(matching.clone()), false, None),
            _ => (None, false, None),
        };
        let count = match self.walk {
            // Every key that the shard looks at is wanted, and the shard bounds its own pages.
            Walk::Range { matching: None, .. } => self.count,
            _ => self.count.min(PAGE_KEYS),
        };
        if !is_ordered(self.bucket) {
            let cursor = Cursor::of_position(&self.left.start);
            return Walk::Page { cursor, matching, count, values, kind };
        }
        Walk::Range { range: self.left.clone(), count, values, matching, goes_on: false, kind }
    }

    fn is_reverse(&self) -> bool {
        matches!(self.walk, Walk::Reverse { .. })
    }

    /// Whether it asks for no more keys. A service follows short pages, so its pages are bounded in
    /// bytes too.
    fn is_full(&self) -> bool {
        let is_bounded = self.is_reverse() || is_system(self.bucket);
        let is_range = matches!(self.walk, Walk::Range { .. } | Walk::Reverse { .. });
        self.count == 0 || is_range && is_bounded && self.bytes >= PAGE_BYTES_MAX
    }

    /// The shard to ask next. If that is [`GAP`], the position is the one to look up.
    fn next_shard(&self, cx: &Context) -> Result<(ShardId, Key), Failure> {
        let (map, end) = (&cx.cluster.map, self.left.end.as_ref());
        if !self.is_reverse() {
            let shard = cx.router.routes.shard_at(map, self.bucket, &self.left.start);
            return Ok((shard.map_err(Failure::Refused)?, self.left.start.clone()));
        }
        Ok(match map.shard_up_to(self.bucket, end).ok_or_else(gone)? {
            // If yet another shard begins after this position, the next lookup begins with that one.
            (start, GAP) => (GAP, shortly_before(end).max(start.clone())),
            (start, shard) => {
                let heir = heir_before(map, shard, end).filter(|_| self.asks_heir);
                (heir.unwrap_or(shard), start.clone())
            }
        })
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
            Walk::Range { range, count: wanted, .. }
            | Walk::Reverse { range, count: wanted, .. } => {
                (left, count) = (range.clone(), *wanted);
            }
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
            bytes: 0,
            asks_heir: false,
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
        let walk = scan.next_page();
        let (shard, position) = match scan.next_shard(cx) {
            Ok(next) => next,
            Err(failure) => return self.end(cx, id, Err(failure)),
        };
        let (scan, now) = (self.open.get_mut(&id).expect("just seen"), cx.core.now.mono);
        if shard == GAP && now < until {
            scan.again_at = Some(now + LOOKUP);
            return cx.cluster.want_position(bucket, &position, now);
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
            // The keys are with the shard that the map names or with its heir, and only their owner
            // answers. If neither does, the map is stale.
            Err(Failure::NotDone(NotDone::Moved)) if now < scan.until && scan.is_reverse() => {
                scan.asks_heir = !scan.asks_heir;
                if scan.asks_heir {
                    return self.ask_for_more(cx, id);
                }
                scan.again_at = Some(now + AGAIN);
                return;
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
        match next {
            Some(end) if scan.is_reverse() => (scan.left.end, scan.asks_heir) = (Some(end), false),
            Some(start) => scan.left.start = start,
            None => {}
        }
        if matches!(scan.walk, Walk::Keys { .. }) && !over {
            let page = WalkReply::Page { next: Cursor(0), found };
            let origin = scan.origin;
            cx.core.replies.push((origin, true, Ok(Reply::Walk(page))));
            return self.ask_for_more(cx, id);
        }
        let bytes = |found: &Found| found.key.len() + found.value.as_ref().map_or(0, Bytes::len);
        scan.bytes += found.iter().map(bytes).sum::<usize>();
        match scan.found.is_empty() {
            true => scan.found = found,
            false => scan.found.append(&mut found),
        }
        if over && scan.found.is_empty() && std::mem::take(&mut scan.may_wrap) {
            scan.left = KeyRange::all();
            return self.ask_for_more(cx, id);
        }
        // SCAN may answer fewer keys than were asked for, and does so where a shard ends.
        if !over && !scan.is_full() && !matches!(scan.walk, Walk::Page { .. }) {
            return self.ask_for_more(cx, id);
        }
        let (found, next) = (std::mem::take(&mut scan.found), scan.left.start.clone());
        let reply = match &scan.walk {
            Walk::Range { .. } => WalkReply::Range { next: (!over).then_some(next), found },
            Walk::Reverse { .. } => {
                WalkReply::Range { next: scan.left.end.clone().filter(|_| !over), found }
            }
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

/// A key before `end` that hardly any other follows. There is no last one, since keys have any length.
fn shortly_before(end: Option<&Key>) -> Key {
    const HIGH: [u8; 32] = [0xff; 32];
    match end.and_then(|end| end.split_last()) {
        Some((0, head)) => Key::copy_from_slice(head),
        Some((last, head)) => [head, &[last - 1], &HIGH].concat().into(),
        None => Key::from_static(&HIGH),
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
