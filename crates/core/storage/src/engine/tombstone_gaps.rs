//! Ranges in which reads have found only tombstones, so that later reads skip them.
//!
//! A queue is read from its oldest end, where everything has been deleted. Each read would pass all
//! those tombstones until a compaction removes them, and compactions cannot run after every few
//! deletions. So the engine remembers such a *gap*, and the next read begins after it:
//!
//! ```text
//! x x x x x x x x x x 7 8 9      the first read passes ten tombstones
//! [-------- gap -----) x 8 9     the next one passes one
//! ```
//!
//! A gap contains no row in any view whose seq is at least the gap's `since`. Writing a row into a
//! gap shortens it. Gaps exist only in memory, and forgetting one costs one slow read.

use crate::tables::{DATA_ID_BYTES, Direction};
use base::{Key, KeyRange};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

/// The fewest tombstones at the start of a read that are remembered as a gap.
pub(super) const LEADING_MIN: u64 = 32;
/// The fewest between two rows. Skipping such a gap ends a slice, which costs about as much as
/// passing this many.
pub(super) const INNER_MIN: u64 = 512;
/// With more gaps than this, the older half is forgotten.
const GAPS_MAX: usize = 4_096;

/// A range in which a read has seen no row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Its first key.
    pub start: Key,
    /// Its end, which is exclusive.
    pub end: Key,
    /// The tombstones that were passed in it.
    pub tombstones: u64,
    /// The direction of that read.
    pub direction: Direction,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// The gaps, which do not overlap, each with the first seq at which it is valid.
    by_start: BTreeMap<Key, (Gap, u64)>,
    /// A bit for each data id that may have a gap, so that most writes need no search.
    filter: u64,
}

fn filter_of(key: &[u8]) -> u64 {
    key.get(DATA_ID_BYTES - 1).map_or(u64::MAX, |low| 1 << (low % 64))
}

impl Gap {
    fn filter(&self) -> u64 {
        let id = self.start.get(..DATA_ID_BYTES);
        let next = id.and_then(base::key::prefix_end);
        let has_one_id = next.is_some_and(|next| self.end <= next);
        if has_one_id { filter_of(&self.start) } else { u64::MAX }
    }

    /// Keeps the part that its reader meets before `key`, which lies in it.
    pub(super) fn cut_at(&mut self, key: &[u8]) {
        match self.direction {
            Direction::Forward => self.end = self.direction.boundary_before(key),
            Direction::Backward => self.start = self.direction.boundary_before(key),
        }
    }
}

impl Gaps {
    /// Shortens the gap that contains a newly written key, if there is one.
    #[inline]
    pub fn fill(&mut self, key: &[u8]) {
        if self.filter & filter_of(key) == 0 {
            return;
        }
        let Some(start) = self.around(key).map(|(gap, _)| gap.start.clone()) else { return };
        let (mut gap, since) = self.by_start.remove(&start).expect("just found");
        gap.cut_at(key);
        if gap.start < gap.end {
            self.by_start.insert(gap.start.clone(), (gap, since));
        }
    }

    /// Adds a gap that is valid from `since` on, and merges it with the gaps that it touches.
    pub fn add(&mut self, mut gap: Gap, mut since: u64) {
        if gap.start >= gap.end {
            return;
        }
        let before = self.by_start.range::<Key, _>(..=&gap.end).rev();
        let touched = before.take_while(|(_, (other, _))| other.end >= gap.start);
        for start in Vec::from_iter(touched.map(|(start, _)| start.clone())) {
            let (other, other_since) = self.by_start.remove(&start).expect("just found");
            (gap.start, gap.end) = (gap.start.min(other.start), gap.end.max(other.end));
            (gap.tombstones, since) = (gap.tombstones + other.tombstones, since.max(other_since));
        }
        self.filter |= gap.filter();
        self.by_start.insert(gap.start.clone(), (gap, since));
        if self.by_start.len() > GAPS_MAX {
            self.forget_older_half();
        }
    }

    /// Removes a gap from the beginning of `range`, for a view at `seq`.
    pub fn skip(&self, range: &mut KeyRange, direction: Direction, seq: u64) {
        let holds = |(_, since): &&(Gap, u64)| *since <= seq;
        match (direction, &range.end) {
            (Direction::Forward, _) => {
                if let Some((gap, _)) = self.around(&range.start).filter(holds) {
                    range.start = range.end.iter().chain([&gap.end]).min().expect("one").clone();
                }
            }
            (Direction::Backward, Some(end)) => {
                let last = self.by_start.range::<Key, _>(..end).next_back().map(|(_, it)| it);
                if let Some((gap, _)) = last.filter(holds).filter(|(gap, _)| gap.end >= *end) {
                    range.end = Some(gap.start.clone().max(range.start.clone()));
                }
            }
            (Direction::Backward, None) => {}
        }
    }

    /// Where a read of `range` reaches the first gap that is large enough to end a slice for.
    pub fn next(&self, range: &KeyRange, direction: Direction, seq: u64) -> Option<Key> {
        if range.is_empty() {
            return None;
        }
        let end = range.end.as_ref().map_or(Unbounded, Excluded);
        let inside = self.by_start.range::<Key, _>((Excluded(&range.start), end)).map(|(_, it)| it);
        let is_worth = |(gap, since): &&(Gap, u64)| *since <= seq && gap.tombstones >= INNER_MIN;
        match direction {
            Direction::Forward => inside.filter(is_worth).map(|(gap, _)| &gap.start).next(),
            Direction::Backward => {
                let gaps = inside.rev().chain(self.around(&range.start)).filter(is_worth);
                gaps.map(|(gap, _)| &gap.end).find(|end| range.contains(end))
            }
        }
        .cloned()
    }

    fn around(&self, key: &[u8]) -> Option<&(Gap, u64)> {
        let (_, last) = self.by_start.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (*key < *last.0.end).then_some(last)
    }

    fn forget_older_half(&mut self) {
        let mut gaps = Vec::from_iter(std::mem::take(&mut self.by_start));
        gaps.sort_by_key(|(_, (_, since))| *since);
        self.by_start.extend(gaps.drain(GAPS_MAX / 2..));
        self.filter = self.by_start.values().fold(0, |filter, (gap, _)| filter | gap.filter());
    }
}
