//! The locks that have been granted, by holder and by key.
//!
//! Shared and exclusive locks lie in separate indexes, so a request never passes locks of others
//! that it is compatible with. A holder with many locks is released at once, but its entries leave
//! the indexes in small steps, so that its end stops nobody.

use super::intervals::Intervals;
use crate::Mode;
use crate::layout::HolderId;
use crate::lock::{LockSet, Target};
use crate::message::SessionId;
use base::KeyRange;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// A search for a writer passes at most this many locks in a range, so that it is short.
const LOCKS_PASSED_MAX: usize = 2_000;
/// How many entries leave the indexes in one step.
const LOCKS_IN_SWEEP: usize = 2_000;

/// A holder with its session. Locks of one session never conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner {
    pub holder: HolderId,
    pub session: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Granted {
    /// By mode.
    indexes: [Index; 2],
    holders: BTreeMap<HolderId, (Owner, LockSet)>,
    sessions: BTreeSet<(SessionId, u64)>,
    /// Locks that are released, and are still in the indexes.
    released: BTreeMap<HolderId, (Owner, LockSet)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Index {
    points: BTreeSet<(Bytes, Owner)>,
    ranges: Intervals<Owner>,
}

impl Granted {
    /// Adds a lock without looking for conflicts.
    pub fn add(&mut self, owner: Owner, target: Target, mode: Mode) {
        while self.released.contains_key(&owner.holder) {
            self.sweep();
        }
        let (owner, held) = self.holders.entry(owner.holder).or_insert_with(|| {
            self.sessions.insert((owner.session_id(), owner.holder.number));
            (owner, LockSet::default())
        });
        let Some((target, replaced)) = held.add(target, mode) else { return };
        for (target, mode) in replaced {
            self.indexes[mode as usize].remove(target, *owner);
        }
        self.indexes[mode as usize].insert(target, *owner);
    }

    pub fn release(&mut self, holder: HolderId) {
        let Some((owner, mut held)) = self.holders.remove(&holder) else { return };
        self.sessions.remove(&(owner.session_id(), holder.number));
        if !remove_some(&mut self.indexes, owner, &mut held) {
            self.released.insert(holder, (owner, held));
        }
    }

    /// Drops all locks that a holder has on single keys.
    pub fn release_keys(&mut self, holder: HolderId) {
        let Some((owner, held)) = self.holders.get_mut(&holder) else { return };
        for (point, mode) in held.take_keys() {
            self.indexes[mode as usize].remove(Target::Point(point), *owner);
        }
    }

    pub fn release_key(&mut self, holder: HolderId, point: Bytes) {
        if let Some((owner, held)) = self.holders.get_mut(&holder)
            && let Some(mode) = held.take_key(&point)
        {
            self.indexes[mode as usize].remove(Target::Point(point), *owner);
        }
    }

    /// Takes some released locks out of the indexes, and returns whether any are left.
    pub fn sweep(&mut self) -> bool {
        if let Some(mut first) = self.released.first_entry() {
            let (owner, held) = first.get_mut();
            if remove_some(&mut self.indexes, *owner, held) {
                first.remove();
            }
        }
        !self.released.is_empty()
    }

    pub fn of(&self, holder: HolderId) -> Option<&LockSet> {
        self.holders.get(&holder).map(|(_, held)| held)
    }

    /// Whether a session has locked any part of a target.
    pub fn session_overlaps(&self, session: SessionId, target: &Target) -> bool {
        self.of_session(session).filter_map(|id| self.of(id)).any(|held| held.overlaps(target))
    }

    pub fn of_session(&self, session: SessionId) -> impl Iterator<Item = HolderId> {
        let numbers = self.sessions.range((session, 0)..=(session, u64::MAX));
        numbers.map(move |(_, number)| HolderId { client: session.0, number: *number })
    }

    pub fn holder_of(&self, point: Bytes) -> Option<HolderId> {
        Some(self.conflicting(Target::Point(point), Mode::Exclusive).next()?.holder)
    }

    /// The owners in other sessions whose locks conflict with a request, once for each lock. The
    /// parts of a range that the holder has locked already are not searched again.
    pub fn blockers(
        &self,
        owner: Owner,
        target: &Target,
        mode: Mode,
    ) -> impl Iterator<Item = Owner> {
        let (gaps, whole) = match (target, self.of(owner.holder)) {
            (Target::Range(range), Some(held)) => {
                (Some(held.ranges(mode).gaps(range.clone()).map(Target::Range)), None)
            }
            _ => (None, Some(target.clone()).filter(|it| !it.is_empty())),
        };
        let parts = gaps.into_iter().flatten().chain(whole);
        let owners = parts.flat_map(move |part| self.conflicting(part, mode));
        owners.filter(move |other| other.session_id() != owner.session_id())
    }

    /// The first part of a range that another session has locked exclusively, or else the key at
    /// which the search has given up.
    pub fn find_writer(
        &self,
        session: SessionId,
        range: &KeyRange,
        backward: bool,
    ) -> Option<KeyRange> {
        let index = &self.indexes[Mode::Exclusive as usize];
        let writes = |owner: &Owner| owner.session_id() != session && self.is_live(owner);
        let mut points = index.points_in(&Target::Range(range.clone()));
        let points =
            std::iter::from_fn(|| if backward { points.next_back() } else { points.next() });
        let point =
            points.enumerate().find(|(passed, (_, it))| *passed == LOCKS_PASSED_MAX || writes(it));
        let mut first = point.map(|(_, (key, _))| KeyRange {
            start: key.clone(),
            end: Some([&key[..], &[0]].concat().into()),
        });
        // Each round looks for a locked range that begins before the one found so far, in the
        // direction of the search.
        loop {
            let mut before = range.clone();
            match (&first, backward) {
                (None, _) => {}
                (Some(found), false) => before.end = Some(found.start.clone()),
                (Some(KeyRange { end: Some(end), .. }), true) => before.start = end.clone(),
                (Some(_), true) => return first,
            }
            if before.is_empty() {
                return first;
            }
            let mut ranges = index.ranges.overlapping(Target::Range(before), backward);
            let Some((locked, _)) = ranges.find(|(_, owner)| writes(owner)) else { return first };
            first = Some(locked.and(range));
        }
    }

    fn conflicting(&self, target: Target, mode: Mode) -> impl Iterator<Item = Owner> {
        let shared = (mode == Mode::Exclusive).then_some(&self.indexes[Mode::Shared as usize]);
        let indexes = [&self.indexes[Mode::Exclusive as usize]].into_iter().chain(shared);
        let owners = indexes.flat_map(move |index| {
            let ranges = index.ranges.overlapping(target.clone(), false).map(|(_, owner)| owner);
            index.points_in(&target).map(|(_, owner)| *owner).chain(ranges)
        });
        owners.filter(|owner| self.is_live(owner))
    }

    fn is_live(&self, owner: &Owner) -> bool {
        !self.released.contains_key(&owner.holder)
    }
}

impl Index {
    fn insert(&mut self, target: Target, owner: Owner) {
        match target {
            Target::Point(point) => assert!(self.points.insert((point, owner)), "granted twice"),
            Target::Range(range) => self.ranges.insert(range, owner),
        }
    }

    fn remove(&mut self, target: Target, owner: Owner) {
        match target {
            Target::Point(point) => assert!(self.points.remove(&(point, owner)), "not granted"),
            Target::Range(range) => self.ranges.remove(&range, owner),
        }
    }

    fn points_in<'a>(
        &'a self,
        target: &Target,
    ) -> std::collections::btree_set::Range<'a, (Bytes, Owner)> {
        let with = |key: &Bytes, all: u64| {
            (key.clone(), Owner { holder: HolderId { client: all, number: all }, session: all })
        };
        let end = match target {
            Target::Point(point) => Bound::Included(with(point, u64::MAX)),
            Target::Range(KeyRange { start, end: Some(end) }) => {
                Bound::Excluded(with(end.max(start), 0))
            }
            Target::Range(_) => Bound::Unbounded,
        };
        self.points.range((Bound::Included(with(target.start(), 0)), end))
    }
}

impl Owner {
    pub fn session_id(self) -> SessionId {
        (self.holder.client, self.session)
    }
}

/// Returns whether all are gone.
fn remove_some(indexes: &mut [Index; 2], owner: Owner, held: &mut LockSet) -> bool {
    for (target, mode) in std::iter::from_fn(|| held.pop()).take(LOCKS_IN_SWEEP) {
        indexes[mode as usize].remove(target, owner);
    }
    held.len() == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::range_set::tests::random_range;

    fn owner(number: u64) -> Owner {
        Owner { holder: HolderId { client: 1, number }, session: number / 2 }
    }

    #[test]
    fn conflicts_and_writers_are_those_that_a_search_of_a_list_finds() {
        let (random, mut granted) = (&mut base::Random::new(1), Granted::default());
        let mut list: Vec<(Owner, Target, Mode)> = Vec::new();
        for _ in 0..5_000 {
            let (me, range) = (owner(random.below(8)), random_range(random));
            if random.chance(1, 6) {
                granted.release(me.holder);
                list.retain(|(it, ..)| *it != me);
            }
            let others = || list.iter().filter(|(it, ..)| it.session != me.session);
            let is_written = |key: &u8| {
                let key = Target::Point(vec![*key].into());
                others().any(|(_, it, mode)| *mode == Mode::Exclusive && it.overlaps(&key))
            };
            let written: Vec<u8> =
                (0..60).filter(|key| range.contains(&[*key])).filter(is_written).collect();
            for (backward, expected) in [(false, written.first()), (true, written.last())] {
                let found = granted.find_writer(me.session_id(), &range, backward);
                let mut keys = (0..60).filter(|key| found.iter().any(|it| it.contains(&[*key])));
                assert_eq!(
                    if backward { keys.next_back() } else { keys.next() }.as_ref(),
                    expected
                );
            }

            let mode = [Mode::Shared, Mode::Exclusive][random.below(2) as usize];
            let is_point = random.chance(1, 2);
            let target = if is_point { Target::Point(range.start) } else { Target::Range(range) };
            let conflicts = others()
                .filter(|(_, it, held)| it.overlaps(&target) && mode.max(*held) == Mode::Exclusive);
            let expected: BTreeSet<Owner> = conflicts.map(|(it, ..)| *it).collect();
            assert_eq!(BTreeSet::from_iter(granted.blockers(me, &target, mode)), expected);
            let is_own =
                list.iter().any(|(it, at, _)| it.session == me.session && at.overlaps(&target));
            assert_eq!(granted.session_overlaps(me.session_id(), &target), is_own);
            if expected.is_empty() {
                granted.add(me, target.clone(), mode);
                list.push((me, target, mode));
            }
        }
    }

    #[test]
    fn a_large_holder_blocks_nobody_while_its_entries_are_removed() {
        let mut granted = Granted::default();
        for key in 0..3 * LOCKS_IN_SWEEP {
            granted.add(owner(0), Target::Point(key.to_string().into()), Mode::Exclusive);
        }
        granted.release(owner(0).holder);
        let all = Target::Range(KeyRange::all());
        assert_eq!(granted.blockers(owner(2), &all, Mode::Exclusive).next(), None);
        assert!(granted.sweep() && !granted.sweep());
        assert!(granted.indexes.iter().all(|index| index.points.is_empty()));
    }
}
