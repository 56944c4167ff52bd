//! The lock table: shared and exclusive locks on points and ranges, with one queue.
//!
//! A request takes its targets one after the other and waits at the first conflict. It conflicts
//! with the locks of other sessions, and with their earlier requests, so that a stream of shared
//! locks cannot starve an exclusive one. It passes an earlier request for something that its
//! session holds. Whenever a request begins to wait, the table looks for a cycle, and fails the
//! request that closed it. That holder keeps its locks until its node releases them, so a node
//! never believes in a lock that is gone.

use super::granted::{Granted, Owner};
use crate::layout::HolderId;
use crate::lock::Target;
use crate::message::{LockOutcome, OnConflict, SessionId};
use crate::{Direction, Mode};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A search passes at most this many of the locks and requests that a request waits for.
const BLOCKERS_PASSED_MAX: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LockTable {
    pub granted: Granted,
    /// In order of arrival at their current target. A holder has at most one.
    queue: Vec<Waiter>,
    /// How queued requests have ended since the last [`LockTable::take_ended`].
    ended: Vec<(HolderId, LockOutcome)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiter {
    owner: Owner,
    number: u64,
    mode: Mode,
    /// It waits for the first one. Never empty while it is queued.
    targets: VecDeque<Target>,
}

impl LockTable {
    /// Takes a request. If it is the holder's queued request, that keeps its place.
    pub fn acquire(
        &mut self,
        owner: Owner,
        number: u64,
        targets: Vec<Target>,
        mode: Mode,
        on_conflict: OnConflict,
    ) -> LockOutcome {
        if let Some(queued) = self.queue.iter().find(|it| it.owner == owner).map(|it| it.number) {
            if queued >= number {
                return if queued == number { LockOutcome::Waiting } else { LockOutcome::Refused };
            }
            self.cancel(owner.holder, queued);
        }
        if let OnConflict::Queue { .. } = on_conflict {
            return self.advance(Waiter { owner, number, mode, targets: targets.into() });
        }
        let mut skipped = Vec::new();
        for (index, target) in targets.into_iter().enumerate() {
            if !self.is_blocked(owner, &target, mode, self.queue.len()) {
                self.granted.add(owner, target, mode);
            } else if let OnConflict::Skip = on_conflict {
                skipped.push(index as u64);
            } else {
                return LockOutcome::Refused;
            }
        }
        LockOutcome::Granted { skipped }
    }

    /// Grants targets up to the first that would have to wait, and returns whether that is all.
    pub fn try_acquire(&mut self, owner: Owner, targets: &[Target], mode: Mode) -> bool {
        targets.iter().all(|target| {
            let is_free = !self.is_blocked(owner, target, mode, self.queue.len());
            is_free.then(|| self.granted.add(owner, target.clone(), mode)).is_some()
        })
    }

    /// Takes a request out of the queue, and returns whether it was there.
    pub fn cancel(&mut self, holder: HolderId, number: u64) -> bool {
        let before = self.queue.len();
        self.queue.retain(|waiter| (waiter.owner.holder, waiter.number) != (holder, number));
        let found = self.queue.len() < before;
        if found {
            self.serve_queue();
        }
        found
    }

    /// Takes the holder's request out of the queue, whichever it is.
    pub fn cancel_any(&mut self, holder: HolderId) {
        if let Some(waiter) = self.queue.iter().find(|waiter| waiter.owner.holder == holder) {
            self.cancel(holder, waiter.number);
        }
    }

    /// Drops all locks of a holder, and its request.
    pub fn release(&mut self, holder: HolderId) {
        self.granted.release(holder);
        self.queue.retain(|waiter| waiter.owner.holder != holder);
        self.serve_queue();
    }

    /// Forgets the locks that a holder has on single keys, except one for each target of a queued
    /// request that conflicts with any.
    pub fn spill(&mut self, owner: Owner) {
        let Some(held) = self.granted.of(owner.holder) else { return };
        let mut awaited = Vec::new();
        for Waiter { targets, mode, .. } in &self.queue {
            awaited.extend(
                targets
                    .iter()
                    .filter_map(|it| held.conflicting_point(it, *mode, Direction::Forward)),
            );
        }
        self.granted.release_keys(owner.holder);
        for (point, mode) in awaited {
            self.granted.add(owner, Target::Point(point), mode);
        }
    }

    /// Whether no other session holds any part of a target, and no queued request will come to one.
    pub fn is_uncontended(&self, owner: Owner, target: &Target) -> bool {
        let mut awaited = self.queue.iter().flat_map(|waiter| &waiter.targets);
        self.granted.blockers(owner, target, Mode::Exclusive).next().is_none()
            && !awaited.any(|other| other.overlaps(target))
    }

    /// Whether a queued request waits for something that a holder has locked.
    pub fn is_awaited(&self, holder: HolderId) -> bool {
        let wants =
            |it: &Waiter| self.granted.of(holder).is_some_and(|held| held.overlaps(&it.targets[0]));
        self.queue.iter().any(wants)
    }

    /// Some of the holders whose locks a holder's queued request waits for.
    pub fn holders_before(&self, holder: HolderId) -> impl Iterator<Item = HolderId> {
        let waiter = self.queue.iter().rfind(|waiter| waiter.owner.holder == holder).into_iter();
        let owners = waiter.flat_map(|it| self.granted.blockers(it.owner, &it.targets[0], it.mode));
        owners.take(BLOCKERS_PASSED_MAX).map(|owner| owner.holder)
    }

    pub fn has_waiter(&self, session: SessionId) -> bool {
        self.queue.iter().any(|waiter| waiter.owner.session_id() == session)
    }

    /// Gives `heir` each lock but `except` of a holder that is about to be released.
    pub fn share_with(&mut self, holder: HolderId, heir: Owner, except: &Target) {
        let locks: Vec<_> = self.granted.of(holder).into_iter().flat_map(|it| it.iter()).collect();
        for (target, mode) in locks.into_iter().filter(|(target, _)| target != except) {
            self.granted.add(heir, target, mode);
        }
    }

    pub fn take_ended(&mut self) -> Vec<(HolderId, LockOutcome)> {
        std::mem::take(&mut self.ended)
    }

    /// The number of requests that wait.
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }

    /// What each queued request waits for, and some of the holders that are in its way.
    pub fn waits(&self) -> BTreeMap<HolderId, (Target, Mode, BTreeSet<HolderId>)> {
        let wait = |(place, Waiter { owner, mode, targets, .. }): (usize, &Waiter)| {
            let blockers = self.blockers(*owner, &targets[0], *mode, place);
            let blockers = blockers.take(BLOCKERS_PASSED_MAX).map(|it| it.holder).collect();
            (owner.holder, (targets[0].clone(), *mode, blockers))
        };
        self.queue.iter().enumerate().map(wait).collect()
    }

    fn serve_queue(&mut self) {
        let mut place = 0;
        while let Some(waiter) = self.queue.get(place) {
            if self.is_blocked(waiter.owner, &waiter.targets[0], waiter.mode, place) {
                place += 1;
                continue;
            }
            let mut waiter = self.queue.remove(place);
            let (owner, target) = (waiter.owner, waiter.targets.pop_front().expect("it waited"));
            self.granted.add(owner, target, waiter.mode);
            let outcome = self.advance(waiter);
            if outcome != LockOutcome::Waiting {
                self.ended.push((owner.holder, outcome));
            }
        }
    }

    /// Grants targets until one conflicts, and then queues the request.
    fn advance(&mut self, mut waiter: Waiter) -> LockOutcome {
        while let Some(target) = waiter.targets.pop_front() {
            if self.is_blocked(waiter.owner, &target, waiter.mode, self.queue.len()) {
                waiter.targets.push_front(target);
                self.queue.push(waiter);
                if self.last_closes_cycle() {
                    self.queue.pop();
                    return LockOutcome::Deadlock;
                }
                return LockOutcome::Waiting;
            }
            self.granted.add(waiter.owner, target, waiter.mode);
        }
        LockOutcome::Granted { skipped: Vec::new() }
    }

    fn is_blocked(&self, owner: Owner, target: &Target, mode: Mode, place: usize) -> bool {
        self.blockers(owner, target, mode, place).next().is_some()
    }

    /// The owners that a request at this place of the queue waits for.
    fn blockers(
        &self,
        owner: Owner,
        target: &Target,
        mode: Mode,
        place: usize,
    ) -> impl Iterator<Item = Owner> {
        let session = owner.session_id();
        let earlier = self.queue[..place].iter().filter(move |waiter| {
            waiter.mode.max(mode) == Mode::Exclusive
                && waiter.owner.session_id() != session
                && waiter.targets[0].overlaps(target)
                && !self.wants_lock_of(waiter, session)
        });
        self.granted.blockers(owner, target, mode).chain(earlier.map(|waiter| waiter.owner))
    }

    fn wants_lock_of(&self, waiter: &Waiter, session: SessionId) -> bool {
        self.granted.session_overlaps(session, &waiter.targets[0])
    }

    fn last_closes_cycle(&self) -> bool {
        let (last, earlier) = self.queue.split_last().expect("a request was just queued");
        let session = last.owner.session_id();
        // Usually nobody waits for this session. Then a long queue for one row is not searched.
        if !earlier.iter().any(|waiter| self.wants_lock_of(waiter, session)) {
            return false;
        }
        let (mut seen, mut places) = (BTreeSet::new(), vec![earlier.len()]);
        while let Some(place) = places.pop() {
            let waiter = &self.queue[place];
            for blocker in self.blockers(waiter.owner, &waiter.targets[0], waiter.mode, place) {
                let blocker = blocker.session_id();
                if blocker == session {
                    return true;
                }
                if seen.insert(blocker) {
                    let waits = |place: &usize| self.queue[*place].owner.session_id() == blocker;
                    places.extend((0..self.queue.len()).filter(waits));
                }
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use LockOutcome::{Deadlock, Waiting};
    use Mode::{Exclusive, Shared};
    use base::KeyRange;
    use bytes::Bytes;

    const GRANTED: LockOutcome = LockOutcome::Granted { skipped: Vec::new() };

    fn id(number: u64) -> HolderId {
        HolderId { client: 1, number }
    }

    /// `keys` is a list such as `a b c..f`.
    fn ask(table: &mut LockTable, session: u64, keys: &str, mode: Mode) -> LockOutcome {
        let bytes = |text: &str| Bytes::from(text.to_owned());
        let target = |key: &str| match key.split_once("..") {
            Some((start, end)) => {
                Target::Range(KeyRange { start: bytes(start), end: Some(bytes(end)) })
            }
            None => Target::Point(bytes(key)),
        };
        let (owner, targets) =
            (Owner { holder: id(session), session }, keys.split(' ').map(target));
        table.acquire(owner, 1, targets.collect(), mode, OnConflict::Queue { left_ms: 1 })
    }

    #[test]
    fn shared_locks_do_not_overtake_a_waiting_exclusive_one() {
        let table = &mut LockTable::default();
        assert_eq!(ask(table, 1, "a", Shared), GRANTED);
        assert_eq!(ask(table, 2, "a", Exclusive), Waiting);
        assert_eq!(ask(table, 3, "a", Shared), Waiting);
        assert_eq!(ask(table, 1, "a", Exclusive), GRANTED, "an upgrade passes the queue");
        table.release(id(1));
        assert_eq!(table.take_ended(), [(id(2), GRANTED)]);
        table.release(id(2));
        assert_eq!(table.take_ended(), [(id(3), GRANTED)]);
        table.release(id(3));
        assert_eq!(table.granted.holder_of("a".into()), None);
    }

    #[test]
    fn a_search_finds_the_first_exclusive_lock_of_another_session() {
        let table = &mut LockTable::default();
        ask(table, 1, "a", Exclusive);
        ask(table, 2, "b", Shared);
        ask(table, 2, "c e..x", Exclusive);
        let range = |start: &'static str, end: &'static str| KeyRange {
            start: start.into(),
            end: Some(end.into()),
        };
        let find = |range, backward| table.granted.find_writer((1, 1), &range, backward);
        assert_eq!(find(range("a", "g"), false), Some(range("c", "c\0")));
        assert_eq!(find(range("a", "g"), true), Some(range("e", "g")));
        assert_eq!(find(range("a", "c"), false), None);
    }

    #[test]
    fn a_cancelled_request_lets_those_behind_it_pass() {
        let table = &mut LockTable::default();
        ask(table, 1, "a", Shared);
        ask(table, 2, "a", Exclusive);
        ask(table, 3, "a", Shared);
        assert!(table.cancel(id(2), 1));
        assert_eq!(table.take_ended(), [(id(3), GRANTED)]);
    }

    #[test]
    fn a_cycle_through_a_range_and_the_queue_is_a_deadlock() {
        let table = &mut LockTable::default();
        assert_eq!(ask(table, 1, "a..c", Shared), GRANTED);
        assert_eq!(ask(table, 3, "c", Exclusive), GRANTED);
        assert_eq!(ask(table, 2, "b", Exclusive), Waiting);
        assert_eq!(ask(table, 3, "b", Shared), Waiting);
        assert_eq!(ask(table, 1, "c", Shared), Deadlock);
        table.release(id(1));
        assert_eq!(table.take_ended(), [(id(2), GRANTED)]);
    }

    #[test]
    fn a_batch_can_deadlock_at_a_later_key() {
        let table = &mut LockTable::default();
        ask(table, 1, "b", Exclusive);
        ask(table, 3, "c", Exclusive);
        assert_eq!(ask(table, 2, "a b c", Exclusive), Waiting);
        assert_eq!(ask(table, 3, "a", Exclusive), Waiting);
        table.release(id(1));
        assert_eq!(table.take_ended(), [(id(2), Deadlock)]);
        table.release(id(2));
        assert_eq!(table.take_ended(), [(id(3), GRANTED)]);
    }
}
