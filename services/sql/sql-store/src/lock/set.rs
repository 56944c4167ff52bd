//! The locks of one holder. Its node keeps them so that it need not ask again, and the manager so
//! that it can release them.

use crate::lock::{Target, name_point};
use crate::range_set::RangeSet;
use crate::{Direction, Mode};
use bytes::Bytes;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LockSet {
    points: BTreeMap<Bytes, Mode>,
    shared: RangeSet,
    exclusive: RangeSet,
    /// Whether any is more than a shared lock on a name.
    pub guards_data: bool,
    /// The size of the locks on single keys.
    pub key_bytes: usize,
}

impl LockSet {
    /// Adds a lock, unless it is covered. Returns the lock as it is now listed, and the locks that
    /// this one replaces.
    pub fn add(&mut self, target: Target, mode: Mode) -> Option<(Target, Vec<(Target, Mode)>)> {
        if self.covers(&target, mode) {
            return None;
        }
        self.guards_data |= mode == Mode::Exclusive || !target.is_name();
        Some(match target {
            Target::Point(ref point) => {
                let weaker = self.points.insert(point.clone(), mode);
                self.key_bytes +=
                    if weaker.is_some() || target.is_name() { 0 } else { target.size() };
                let replaced = Vec::from_iter(weaker.map(|weaker| (target.clone(), weaker)));
                (target, replaced)
            }
            Target::Range(range) => {
                let set = if mode == Mode::Shared { &mut self.shared } else { &mut self.exclusive };
                let (whole, merged) = set.insert(range);
                let replaced = merged.into_iter().map(|it| (Target::Range(it), mode));
                (Target::Range(whole), replaced.collect())
            }
        })
    }

    pub fn covers(&self, target: &Target, mode: Mode) -> bool {
        let covered_by = |set: &RangeSet| match target {
            Target::Point(point) => set.contains(point),
            Target::Range(range) => set.covers(range),
        };
        target.point().and_then(|it| self.points.get(it)).is_some_and(|held| *held >= mode)
            || covered_by(&self.exclusive)
            || (mode == Mode::Shared && covered_by(&self.shared))
    }

    /// Whether any part of a target is locked, in any mode.
    pub fn overlaps(&self, target: &Target) -> bool {
        let Target::Range(range) = target else { return self.covers(target, Mode::Shared) };
        let first = self.points.range::<Bytes, _>(&range.start..).next();
        first.is_some_and(|(point, _)| range.contains(point))
            || self.shared.overlaps(range)
            || self.exclusive.overlaps(range)
    }

    /// Whether it has locked single keys.
    pub fn has_keys(&self) -> bool {
        self.keys().next().is_some()
    }

    /// Its locks on single keys, in order.
    pub fn keys(&self) -> impl Iterator<Item = (Bytes, Mode)> {
        self.points.range(..name_point(b"")).map(|(point, mode)| (point.clone(), *mode))
    }

    /// Removes those, and returns them.
    pub fn take_keys(&mut self) -> BTreeMap<Bytes, Mode> {
        let names = self.points.split_off(&name_point(b""));
        self.key_bytes = 0;
        std::mem::replace(&mut self.points, names)
    }

    /// Removes the lock on one key.
    pub fn take_key(&mut self, point: &Bytes) -> Option<Mode> {
        let mode = self.points.remove(point)?;
        self.key_bytes -= Target::Point(point.clone()).size();
        Some(mode)
    }

    /// The first lock on a single key or name that conflicts with a request.
    pub fn conflicting_point(
        &self,
        target: &Target,
        wanted: Mode,
        direction: Direction,
    ) -> Option<(Bytes, Mode)> {
        let points = self.points.range::<Bytes, _>(target.start()..);
        let within = points.take_while(|(point, _)| target.reaches(point));
        let mut conflicts = within.filter(|(_, mode)| wanted.max(**mode) == Mode::Exclusive);
        let first =
            if direction == Direction::Forward { conflicts.next() } else { conflicts.last() };
        first.map(|(point, mode)| (point.clone(), *mode))
    }

    pub fn ranges(&self, mode: Mode) -> &RangeSet {
        if mode == Mode::Shared { &self.shared } else { &self.exclusive }
    }

    /// Names come first, then ranges, and then keys.
    pub fn iter(&self) -> impl Iterator<Item = (Target, Mode)> {
        let point = |(point, mode): (&Bytes, &Mode)| (Target::Point(point.clone()), *mode);
        let ranges = |mode| self.ranges(mode).iter().map(move |it| (Target::Range(it), mode));
        let first_name = name_point(b"");
        let names = self.points.range(first_name.clone()..).map(point);
        let keys = self.points.range(..first_name).map(point);
        names.chain(ranges(Mode::Exclusive)).chain(ranges(Mode::Shared)).chain(keys)
    }

    pub fn len(&self) -> usize {
        self.points.len() + self.shared.len() + self.exclusive.len()
    }

    /// Removes any one lock.
    pub fn pop(&mut self) -> Option<(Target, Mode)> {
        let point = self.points.pop_first().map(|(point, mode)| (Target::Point(point), mode));
        point
            .or_else(|| Some((Target::Range(self.exclusive.pop_first()?), Mode::Exclusive)))
            .or_else(|| Some((Target::Range(self.shared.pop_first()?), Mode::Shared)))
    }
}
