//! Walks over keys that lie in their order: UNDERPIN.RANGE, and SCAN, KEYS and RANDOMKEY over such a bucket.
//!
//! The shard that has the first key is asked for what it has from there on, then the one that has the next. Keys
//! may move meanwhile; a shard says how far it has them, and nothing is passed over.
//!
//! A client's cursor is a number, and a position here is a key. So this node remembers the keys that it told
//! numbers for. Whoever asks another node, or after thousands of other walks, has to begin again.

use super::{Purpose, gone, late};
use crate::api::{Call, Reply};
use crate::core::Origin;
use crate::node::Node;
use base::{Bytes, Failure, Key, KeyRange, Mono, NotDone, Refusal};
use service::kv::Bucket;
use service::kv::scan::{Cursor, Found, Walk, WalkReply, WalkRequest};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Keys that one shard is asked for at a time.
const PAGE_KEYS: u64 = 1_000;
/// A shard that has just given its keys away is asked again after so long, if nobody knows to whom.
const AGAIN: Duration = Duration::from_millis(20);
/// Positions that are remembered.
const CURSORS_MAX: usize = 10_000;

/// A walk under way.
#[derive(Debug)]
pub(super) struct Stretch {
    origin: Origin,
    until: Mono,
    bucket: Bucket,
    walk: Walk,
    /// What is left of it.
    left: KeyRange,
    /// So many keys are still wanted.
    count: u64,
    found: Vec<Found>,
    /// It began somewhere in the middle, and has not been at the beginning.
    may_wrap: bool,
    again_at: Option<Mono>,
}

impl Stretch {
    pub fn again_at(&self) -> Option<Mono> {
        self.again_at
    }
}

/// Keys that clients know as numbers.
#[derive(Debug, Default)]
pub(super) struct Cursors {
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

impl Node {
    pub(super) fn stretch(&mut self, (origin, until): (Origin, Mono), request: WalkRequest) {
        let WalkRequest { bucket, walk } = request;
        let (mut left, mut count, mut may_wrap) = (KeyRange::all(), u64::MAX, false);
        match &walk {
            Walk::Range { range, count: wanted, .. } => (left, count) = (range.clone(), *wanted),
            Walk::Page { cursor: Cursor(0), count: wanted, .. } => count = *wanted,
            Walk::Page { cursor, count: wanted, .. } => {
                let Some(start) = self.across.cursors.keys.get(&cursor.0).cloned() else {
                    let why = "cursor: this node does not know it (any more); begin again with 0";
                    return self.end_across(origin, Err(Failure::Refused(Refusal::Invalid(why))));
                };
                (left.start, count) = (start, *wanted);
            }
            Walk::Any { from } => {
                let starts: Vec<&Bytes> =
                    self.map.spans_of(bucket.0).map(|span| &span.start).collect();
                let Some(start) = starts.get(*from as usize % starts.len().max(1)) else {
                    return self.end_across(origin, Err(gone()));
                };
                (left.start, count, may_wrap) = ((*start).clone(), 1, true);
            }
            _ => {}
        }
        if let Walk::Page { matching: Some(pattern), .. } = &walk {
            // No other key can match, and none may decide where a page ends: it may be hidden.
            let prefix = Bytes::from(service::kv::glob::literal(pattern));
            left.end = base::key::prefix_end(&prefix);
            left.start = left.start.max(prefix);
            if left.end.as_ref().is_some_and(|end| left.start >= end) {
                let page = WalkReply::Page { next: Cursor(0), found: Vec::new() };
                return self.end_across(origin, Ok(Reply::Walk(page)));
            }
        }
        let id = self.across.number();
        let (found, again_at) = (Vec::new(), None);
        let stretch =
            Stretch { origin, until, bucket, walk, left, count, found, may_wrap, again_at };
        self.across.ranges.insert(id, stretch);
        self.ask_for_more(id);
    }

    fn ask_for_more(&mut self, id: u64) {
        let Some(stretch) = self.across.ranges.get_mut(&id) else { return };
        stretch.again_at = None;
        let (matching, values) = match &stretch.walk {
            Walk::Range { matching, values, .. } => (matching.clone(), *values),
            Walk::Page { matching, values, .. } => (matching.clone(), *values),
            Walk::Keys { matching } => (Some(matching.clone()), false),
            _ => (None, false),
        };
        let (range, count) = (stretch.left.clone(), stretch.count.min(PAGE_KEYS));
        let walk = Walk::Range { range, count, values, matching, goes_on: false };
        let (bucket, until) = (stretch.bucket, stretch.until);
        let start = stretch.left.start.clone();
        match self.shard_of_key(bucket, &start) {
            Ok(shard) => {
                let call = Call::Walk(WalkRequest { bucket, walk });
                self.send_leg_to(shard, until, call, Purpose::Range(id));
            }
            Err(refusal) => self.end_stretch(id, Err(Failure::Refused(refusal))),
        }
    }

    /// A shard answers.
    pub(super) fn stretched(&mut self, id: u64, result: Result<Reply, Failure>) {
        let now = self.core.now.mono;
        let Some(stretch) = self.across.ranges.get_mut(&id) else { return };
        let (next, mut found) = match result {
            Ok(Reply::Walk(WalkReply::Range { next, found })) => (next, found),
            Err(Failure::NotDone(NotDone::Moved)) if now < stretch.until => {
                stretch.again_at = Some(now + AGAIN);
                let (bucket, start) = (stretch.bucket, stretch.left.start.clone());
                return self.learn_moved([(bucket, &start)].into_iter());
            }
            Err(Failure::NotDone(NotDone::Moved)) => return self.end_stretch(id, Err(late())),
            Err(failure) => return self.end_stretch(id, Err(failure)),
            Ok(_) => return self.end_stretch(id, Err(Failure::Unknown)),
        };
        stretch.count = stretch.count.saturating_sub(found.len() as u64);
        let over = next.is_none();
        if let Some(next) = next {
            stretch.left.start = next;
        }
        if matches!(stretch.walk, Walk::Keys { .. }) && !over {
            let page = WalkReply::Page { next: Cursor(0), found };
            let origin = stretch.origin;
            self.core.replies.push((origin, true, Ok(Reply::Walk(page))));
            return self.ask_for_more(id);
        }
        stretch.found.append(&mut found);
        if over && stretch.found.is_empty() && std::mem::take(&mut stretch.may_wrap) {
            stretch.left = KeyRange::all();
            return self.ask_for_more(id);
        }
        // SCAN may answer fewer keys than were asked for, and does so where a shard ends.
        if !over && stretch.count > 0 && !matches!(stretch.walk, Walk::Page { .. }) {
            return self.ask_for_more(id);
        }
        let (found, next) = (std::mem::take(&mut stretch.found), stretch.left.start.clone());
        let reply = match &stretch.walk {
            Walk::Range { .. } => WalkReply::Range { next: (!over).then_some(next), found },
            Walk::Page { .. } if !over => {
                let number = self.random.u64();
                WalkReply::Page { next: self.across.cursors.remember(number, next), found }
            }
            _ => WalkReply::Page { next: Cursor(0), found },
        };
        self.end_stretch(id, Ok(Reply::Walk(reply)));
    }

    pub(super) fn try_ranges_again(&mut self) {
        let now = self.core.now.mono;
        let due = |stretch: &Stretch| stretch.again_at.is_some_and(|at| at <= now);
        let due = self.across.ranges.iter().filter(|(_, it)| due(it)).map(|(id, _)| *id);
        for id in due.collect::<Vec<_>>() {
            self.ask_for_more(id);
        }
    }

    fn end_stretch(&mut self, id: u64, result: Result<Reply, Failure>) {
        if let Some(stretch) = self.across.ranges.remove(&id) {
            self.end_across(stretch.origin, result);
        }
    }
}
