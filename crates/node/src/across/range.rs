//! Walks over a bucket with shards of its own: SCAN, KEYS, RANDOMKEY, and UNDERPIN.RANGE if it is ordered.
//!
//! The shard that has the first key is asked for what it has from there on, then the one that has the next. Keys
//! may move meanwhile; a shard says how far it has them, and nothing is passed over.
//!
//! A client's cursor is a number. In a hashed bucket so is a position, which means the same everywhere. In an
//! ordered one it is a key, so this node remembers the keys that it told numbers for. Whoever asks another node,
//! or after thousands of other walks, has to begin again.

use super::{Purpose, gone, late};
use crate::control::RANGES_LEVEL;
use crate::core::Origin;
use crate::node::Node;
use api::{Call, Reply};
use base::{Bytes, Failure, Key, KeyRange, Mono, NotDone, Refusal, Stamp};
use state::kv::scan::{Cursor, Found, Walk, WalkReply, WalkRequest};
use state::kv::sharded::{is_ordered, of_prefix};
use state::kv::{Bucket, Walker, glob};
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
    /// Where the shard ends that is being asked, as was known then.
    shard_end: Option<Key>,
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
            Walk::Page { cursor, count: wanted, .. } if !is_ordered(bucket) => {
                (left.start, count) = (cursor.position(), *wanted);
            }
            Walk::Any { from } if !is_ordered(bucket) => {
                (left.start, count, may_wrap) = (Cursor::at(*from).position(), 1, true);
            }
            Walk::Page { cursor, count: wanted, .. } => {
                let Some(start) = self.across.cursors.keys.get(&cursor.0).cloned() else {
                    let why = "cursor: it has expired or belongs to another node; start again \
                 with 0";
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
        if let Walk::Keys { matching } | Walk::Page { matching: Some(matching), .. } = &walk {
            // No other key can match, and none may decide where a page ends: it may be hidden.
            left = left.and(&of_prefix(bucket, &glob::literal(matching)));
        }
        if left.is_empty() {
            let nothing = Walker::new(WalkRequest { bucket, walk }, Stamp(0)).of_nothing();
            return self.end_across(origin, Ok(Reply::Walk(nothing)));
        }
        let id = self.across.number();
        let (found, again_at) = (Vec::new(), None);
        let stretch = Stretch {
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
        self.across.ranges.insert(id, stretch);
        self.ask_for_more(id);
    }

    fn ask_for_more(&mut self, id: u64) {
        let Some(stretch) = self.across.ranges.get(&id) else { return };
        let (bucket, until) = (stretch.bucket, stretch.until);
        let walk = stretch.next_page(self.map.apply_level);
        let shard = match self.shard_at(bucket, &stretch.left.start) {
            Ok(shard) => shard,
            Err(refusal) => return self.end_stretch(id, Err(Failure::Refused(refusal))),
        };
        let stretch = self.across.ranges.get_mut(&id).expect("just seen");
        (stretch.again_at, stretch.shard_end) = (None, self.map.end_of(shard));
        self.send_leg_to(
            shard,
            until,
            Call::Walk(WalkRequest { bucket, walk }),
            Purpose::Range(id),
        );
    }

    /// A shard answers.
    pub(super) fn stretched(&mut self, id: u64, result: Result<Reply, Failure>) {
        let now = self.core.now.mono;
        let Some(stretch) = self.across.ranges.get_mut(&id) else { return };
        let (next, mut found) = match result {
            Ok(Reply::Walk(WalkReply::Range { next, found })) => (next, found),
            // One that began with a part of the slots does not know where it ends.
            Ok(Reply::Walk(WalkReply::Page { next: Cursor(0), found })) => {
                (stretch.shard_end.take(), found)
            }
            Ok(Reply::Walk(WalkReply::Page { next, found })) => (Some(next.position()), found),
            Err(Failure::NotDone(NotDone::Moved)) if now < stretch.until => {
                stretch.again_at = Some(now + AGAIN);
                let (bucket, start) = (stretch.bucket, stretch.left.start.clone());
                return self.learn_moved_at(bucket, &start);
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
            Walk::Page { .. } if !over && !is_ordered(stretch.bucket) => {
                WalkReply::Page { next: Cursor::of_position(&next), found }
            }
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
