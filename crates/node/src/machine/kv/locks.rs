//! Keys that transactions over several shards hold at this leader, and commands that wait for them.
//!
//! Holds are in the leader's memory only. A leader that begins knows the pledges, which are rows, and takes
//! their keys; of everything else it knows nothing, so a transaction that held keys at the leader before it
//! is told so and begins anew.
//!
//! Who finds a key held is put *aside* until something is let go of, then goes on in its old order. That
//! can't end in a circle: plain commands hold nothing, a transaction that has pledged asks for nothing more,
//! and of two others the younger one never waits for the older.

use crate::core::Origin;
use crate::machine::Proposal;
use base::{Bytes, ConnId, KeyRange, Mono, NodeId, Stamp};
use state::kv::{self, Bucket};
use state::legs::{Ledger, Name, Prefix, Step, position};
use state::{Command, RowKey, row};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// What one transaction holds.
#[derive(Debug)]
struct Hold {
    /// When it began.
    since: u64,
    /// When it last held something more here, or pledged.
    at: Mono,
    /// The node that works for it; `None`: this one, or nobody knows.
    from: Option<NodeId>,
    /// The keys, and whether nobody else may hold them.
    keys: BTreeMap<RowKey, bool>,
    /// When the first of them ends.
    ends_ms: u64,
    pledged: bool,
}

/// All that is held here.
#[derive(Debug, Default)]
pub(crate) struct KeyLocks {
    by_name: BTreeMap<Name, Hold>,
    by_key: BTreeMap<RowKey, BTreeSet<Name>>,
    /// Keys that are on their way to another shard, or from one. They are held until the
    /// shard's bounds have changed.
    ranges: BTreeMap<Name, KeyRange>,
    /// Those of them that an entry gives away which is not applied yet.
    given: BTreeSet<Name>,
    /// Moments for which nobody may write here (`tasks/snapshot_read.rs`), each until then at most.
    moments: BTreeMap<u64, Mono>,
    aside: VecDeque<Proposal>,
    /// Something was let go of since those who are aside last looked.
    freed: bool,
}

/// What becomes of who wants to hold keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// They are free.
    Free,
    /// They will be.
    Wait,
    /// The transaction gives way to one that is older.
    GiveWay,
}

impl KeyLocks {
    /// Whether nothing is held, and nobody waits.
    pub fn are_none(&self) -> bool {
        self.hold_nothing() && self.moments.is_empty() && self.aside.is_empty()
    }

    /// Nobody writes until then, or until the moment is [over](Holds::end_moment).
    pub fn begin_moment(&mut self, name: u64, until: Mono) {
        self.moments.insert(name, until);
    }

    /// Whether nobody may write now.
    pub fn are_in_moment(&self) -> bool {
        !self.moments.is_empty()
    }

    /// Others may write again. Whether nobody has since the moment began.
    pub fn end_moment(&mut self, name: u64) -> bool {
        let held = self.moments.remove(&name).is_some();
        self.freed |= held;
        held
    }

    /// Those moments end whose time is up.
    pub fn end_late_moments(&mut self, now: Mono) {
        let before = self.moments.len();
        self.moments.retain(|_, until| now < *until);
        self.freed |= self.moments.len() < before;
    }

    /// When the next one's is.
    pub fn moment_ends_at(&self) -> Option<Mono> {
        self.moments.values().min().copied()
    }

    /// Who holds a key, a part of it, or something that it is a part of.
    fn holders(&self, key: &RowKey) -> impl Iterator<Item = (Name, bool)> {
        let bucket = row::bucket_of(key.space);
        // Whoever wants many keys is in the way of all that is held among them.
        let all = bucket.filter(|_| key.key.is_empty());
        let many = Prefix::of(key).or(all.map(|bucket| Prefix { bucket, start: Bytes::new() }));
        let mut met: Vec<_> = match &many {
            Some(many) => self.within(many.bucket).filter(|(at, _)| many.meets(at)).collect(),
            None => {
                let whole = RowKey { space: key.space, key: Bytes::new() };
                [&whole, key].iter().filter_map(|at| self.by_key.get_key_value(at)).collect()
            }
        };
        let guards = bucket.into_iter().flat_map(|bucket| self.within(bucket.range()));
        met.extend(guards.filter(|(at, _)| Prefix::of(at).is_some_and(|it| it.meets(key))));
        let keys = met
            .into_iter()
            .flat_map(|(at, names)| names.iter().map(|name| (*name, self.by_name[name].keys[at])));
        let moving = self.ranges.iter().filter(move |(_, range)| lies_in(key, range));
        keys.chain(moving.map(|(name, _)| (*name, true)))
    }

    /// What is held of a bucket.
    fn within(&self, bucket: Bucket) -> impl Iterator<Item = (&RowKey, &BTreeSet<Name>)> {
        let space = row::space(bucket);
        let first = RowKey { space, key: Bytes::new() };
        self.by_key.range(first..).take_while(move |(at, _)| at.space == space)
    }

    /// Whether a command that no transaction is behind may not write this key.
    pub fn keep(&self, key: &RowKey) -> bool {
        !self.hold_nothing() && self.holders(key).next().is_some()
    }

    /// Whether a transaction is about to write this key.
    pub fn keep_alone(&self, key: &RowKey) -> bool {
        !self.hold_nothing() && self.holders(key).any(|(_, alone)| alone)
    }

    fn hold_nothing(&self) -> bool {
        self.by_name.is_empty() && self.ranges.is_empty()
    }

    /// Whether a range of keys may be held: nothing in it is.
    pub fn admit_range(&self, name: Name, range: &KeyRange) -> Admission {
        let held = self
            .by_key
            .iter()
            .any(|(key, names)| names.iter().any(|other| *other != name) && lies_in(key, range));
        let other =
            |(other, taken): (&Name, &KeyRange)| *other != name && !taken.and(range).is_empty();
        // It does not wait: whoever asks may have given up by the time that they are free.
        let taken = self.ranges.iter().any(other);
        if held || taken { Admission::GiveWay } else { Admission::Free }
    }

    /// These keys are on their way.
    pub fn take_range(&mut self, name: Name, range: KeyRange) {
        self.ranges.insert(name, range);
    }

    /// Whether a transaction still holds a range.
    pub fn has_range(&self, name: Name, range: &KeyRange) -> bool {
        self.ranges.get(&name) == Some(range)
    }

    /// The range that it holds.
    pub fn range_of(&self, name: Name) -> Option<&KeyRange> {
        self.ranges.get(&name)
    }

    /// Somebody still works for it.
    pub fn keep_on(&mut self, name: Name, now: Mono) {
        if let Some(hold) = self.by_name.get_mut(&name) {
            hold.at = now;
        }
    }

    /// The keys of a range stay where they are.
    pub fn drop_range(&mut self, name: Name) {
        self.freed |= self.ranges.remove(&name).is_some();
    }

    /// The log says that they go.
    pub fn give_range(&mut self, name: Name) {
        self.release(name);
        self.given.insert(name);
    }

    /// The shard's bounds have changed: only what is still to come, or sure to go, is on its way.
    pub fn bounds_changed(&mut self, ledger: &Ledger) {
        let coming: BTreeSet<Name> = ledger.coming().map(|(name, _)| name).collect();
        let is_here = |range: &KeyRange| ledger.bounds().is_some_and(|bounds| bounds.meet(range));
        self.given.retain(|name| self.ranges.get(name).is_some_and(is_here));
        self.ranges.retain(|name, range| {
            let is_awaited = self.by_name.contains_key(name) && !is_here(range);
            coming.contains(name) || is_awaited || self.given.contains(name)
        });
        self.freed = true;
    }

    /// Whether a transaction that began at `since` may hold these keys.
    pub fn admit(&self, name: Name, since: u64, alone: bool, keys: &[RowKey]) -> Admission {
        let mut admission = Admission::Free;
        for key in keys {
            for (other, other_alone) in self.holders(key) {
                if other == name {
                    continue;
                }
                if !alone && !other_alone {
                    // Readers whose locks overlap would otherwise keep a writer waiting forever.
                    if self.has_waiting_writer(key) {
                        return Admission::GiveWay;
                    }
                    continue;
                }
                // One that brings or takes a range asks for nothing more.
                let holder = self.by_name.get(&other).filter(|_| !self.ranges.contains_key(&other));
                let Some(holder) = holder else {
                    admission = Admission::Wait;
                    continue;
                };
                let is_older = (holder.since, other) < (since, name);
                if is_older && !holder.pledged {
                    return Admission::GiveWay;
                }
                admission = Admission::Wait;
            }
        }
        admission
    }

    fn has_waiting_writer(&self, key: &RowKey) -> bool {
        self.aside.iter().any(|waiting| match &waiting.command {
            Command::Kv(batch) | Command::Once { batch, .. } => {
                kv::rows(batch).any(|it| it == *key)
            }
            Command::Leg(step) => {
                matches!(&**step, Step::Hold { alone: true, rows, .. } if rows.contains(key))
            }
            _ => false,
        })
    }

    /// It holds them from now on.
    pub fn take(
        &mut self,
        (name, since, alone): (Name, u64, bool),
        origin: Origin,
        now: Mono,
        keys: impl Iterator<Item = RowKey>,
        ends_ms: u64,
    ) {
        let from = if let Origin::Peer(node, ..) = origin { Some(node) } else { None };
        let fresh =
            || Hold { since, at: now, from, keys: BTreeMap::new(), ends_ms, pledged: false };
        let hold = self.by_name.entry(name).or_insert_with(fresh);
        hold.at = now;
        hold.ends_ms = hold.ends_ms.min(ends_ms);
        for key in keys {
            *hold.keys.entry(key.clone()).or_insert(alone) |= alone;
            self.by_key.entry(key).or_default().insert(name);
        }
    }

    /// Whether it still holds what it held and has read, and nothing of that has ended by now.
    pub fn has(&self, name: Name, stamp: Stamp, reads: &[RowKey]) -> bool {
        let held = |hold: &Hold| reads.iter().all(|key| hold.keys.contains_key(key));
        self.by_name.get(&name).is_some_and(|hold| stamp.millis() < hold.ends_ms && held(hold))
    }

    /// Whether it has these to itself.
    pub fn has_alone(&self, name: Name, mut keys: impl Iterator<Item = RowKey>) -> bool {
        let Some(hold) = self.by_name.get(&name) else { return false };
        keys.all(|key| {
            let whole = RowKey { space: key.space, key: Bytes::new() };
            hold.keys.get(&key) == Some(&true) || hold.keys.get(&whole) == Some(&true)
        })
    }

    /// Its changes will take place, or not, whatever happens to who works for it.
    pub fn pledge(&mut self, name: Name, now: Mono) {
        if let Some(hold) = self.by_name.get_mut(&name) {
            (hold.pledged, hold.at) = (true, now);
        }
    }

    /// It holds nothing any more, unless it has pledged something.
    pub fn let_go(&mut self, name: Name) {
        if self.by_name.get(&name).is_some_and(|hold| !hold.pledged) {
            self.release(name);
        }
    }

    /// It will never happen: neither keys nor a range are its own, so it can't be committed here.
    pub fn abandon(&mut self, name: Name) {
        self.release(name);
        self.drop_range(name);
    }

    /// It holds no keys any more. A range stays on its way until the bounds have changed.
    pub fn release(&mut self, name: Name) {
        let Some(hold) = self.by_name.remove(&name) else { return };
        for key in hold.keys.keys() {
            if let Some(names) = self.by_key.get_mut(key) {
                names.remove(&name);
                if names.is_empty() {
                    self.by_key.remove(key);
                }
            }
        }
        self.freed = true;
    }

    /// This replica leads from now on: what was pledged is held, and nothing else.
    pub fn begin(&mut self, ledger: &Ledger, now: Mono) {
        (self.by_name, self.by_key) = (BTreeMap::new(), BTreeMap::new());
        self.ranges = ledger.coming().map(|(name, range)| (name, range.clone())).collect();
        for (name, pledged) in ledger.pledges() {
            for (keys, alone) in [(&pledged.changes, true), (&pledged.reads, false)] {
                self.take((name, 0, alone), Origin::Own, now, keys.iter().cloned(), u64::MAX);
            }
            self.pledge(name, now);
        }
        self.freed = true;
    }

    /// Transactions that should have come to an end: they hold keys and pledged nothing since `before`, or
    /// who works for them is gone.
    pub fn overdue(&self, before: Mono, gone: impl Fn(NodeId) -> bool) -> Vec<Name> {
        let over =
            |hold: &Hold| !hold.pledged && (hold.at <= before || hold.from.is_some_and(&gone));
        self.by_name.iter().filter(|(_, hold)| over(hold)).map(|(name, _)| *name).collect()
    }

    /// Transactions that pledged before `before` and are still waited for.
    pub fn unsettled(&self, before: Mono) -> Vec<Name> {
        let old = |hold: &Hold| hold.pledged && hold.at <= before;
        self.by_name.iter().filter(|(_, hold)| old(hold)).map(|(name, _)| *name).collect()
    }

    // ---- those who wait ----------------------------------------------------------------------

    /// Whether a command must follow others of its stream that are aside.
    pub fn follows(&self, me: NodeId, origin: Origin) -> bool {
        let stream = origin.stream(me);
        stream.is_some() && self.aside.iter().any(|waits| waits.origin.stream(me) == stream)
    }

    /// Waits until something is let go of.
    pub fn put_aside(&mut self, proposal: Proposal) {
        self.aside.push_back(proposal);
    }

    /// Streams that have a command aside.
    pub fn streams(&self, me: NodeId) -> impl Iterator<Item = (NodeId, ConnId)> {
        self.aside.iter().filter_map(move |waits| waits.origin.stream(me))
    }

    /// Whether some of those who wait may go on.
    pub fn freed(&self) -> bool {
        self.freed && !self.aside.is_empty()
    }

    /// Those who wait, if some of them may go on.
    pub fn take_aside(&mut self) -> VecDeque<Proposal> {
        match std::mem::take(&mut self.freed) {
            true => std::mem::take(&mut self.aside),
            false => VecDeque::new(),
        }
    }

    /// Some of those who wait.
    pub fn take_aside_if(&mut self, which: impl Fn(&Proposal) -> bool) -> VecDeque<Proposal> {
        let (taken, left) = self.aside.drain(..).partition(which);
        self.aside = left;
        taken
    }

    /// Everybody who waits: this replica leads no more.
    pub fn leave(&mut self) -> VecDeque<Proposal> {
        std::mem::take(self).aside
    }
}

/// Whether a key, or one of those that it stands for, may have one of these positions.
fn lies_in(key: &RowKey, range: &KeyRange) -> bool {
    match Prefix::of(key) {
        Some(prefix) => !prefix.positions().and(range).is_empty(),
        None => key.key.is_empty() || position(key).is_some_and(|at| range.contains(&at)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Mono = Mono(1);

    fn key(name: &str) -> RowKey {
        row::place(Bucket(0), name.as_bytes())
    }

    fn whole() -> RowKey {
        RowKey { space: row::space(Bucket(0)), key: Bytes::new() }
    }

    fn hold(holds: &mut KeyLocks, name: u64, alone: bool, keys: &[RowKey]) {
        let keys = keys.iter().cloned();
        holds.take((Name(0, name), name, alone), Origin::Own, NOW, keys, u64::MAX);
    }

    #[test]
    fn the_younger_gives_way_and_the_older_waits() {
        let mut holds = KeyLocks::default();
        hold(&mut holds, 5, true, &[key("a")]);
        let admit = |holds: &KeyLocks, name, alone, key| {
            holds.admit(Name(0, name), name, alone, std::slice::from_ref(&key))
        };
        assert_eq!(admit(&holds, 9, true, key("b")), Admission::Free);
        assert_eq!(admit(&holds, 9, true, key("a")), Admission::GiveWay);
        assert_eq!(admit(&holds, 3, false, key("a")), Admission::Wait);
        assert_eq!(admit(&holds, 5, true, key("a")), Admission::Free, "it has it");
        holds.pledge(Name(0, 5), NOW);
        assert_eq!(admit(&holds, 9, true, key("a")), Admission::Wait, "that one asks for no more");
        holds.release(Name(0, 5));
        assert!(holds.are_none() && !holds.keep(&key("a")));
    }

    #[test]
    fn readers_share_and_a_space_is_all_of_its_keys() {
        let mut holds = KeyLocks::default();
        hold(&mut holds, 1, false, &[key("a")]);
        let admit = |holds: &KeyLocks, alone, key| {
            holds.admit(Name(0, 2), 2, alone, std::slice::from_ref(&key))
        };
        assert_eq!(admit(&holds, false, key("a")), Admission::Free);
        assert_eq!(admit(&holds, true, key("a")), Admission::GiveWay);
        assert_eq!(admit(&holds, true, whole()), Admission::GiveWay);
        assert!(holds.keep(&key("a")) && !holds.keep_alone(&key("a")));
        holds.release(Name(0, 1));
        hold(&mut holds, 1, true, &[whole()]);
        assert!(holds.keep_alone(&key("anything")));
        assert!(holds.has_alone(Name(0, 1), [key("b")].into_iter()));
    }

    #[test]
    fn a_new_reader_does_not_overtake_a_waiting_writer() {
        let mut holds = KeyLocks::default();
        hold(&mut holds, 1, false, &[key("a"), key("b")]);
        let write = kv::Batch::one(Bucket(0), kv::Op::Add("a".into(), 1));
        holds.put_aside(Proposal::new(Origin::Own, Command::Kv(write)));
        assert_eq!(holds.admit(Name(0, 2), 2, false, &[key("a")]), Admission::GiveWay);
        assert_eq!(holds.admit(Name(0, 2), 2, false, &[key("b")]), Admission::Free);
    }

    #[test]
    fn a_prefix_is_all_keys_that_begin_with_it() {
        let mut holds = KeyLocks::default();
        let prefix =
            |start: &'static str| Prefix { bucket: Bucket(0), start: start.into() }.place();
        hold(&mut holds, 1, false, &[prefix("job:")]);
        assert!(holds.keep(&key("job:7")) && holds.keep(&whole()) && !holds.keep(&key("jo")));
        assert_eq!(holds.admit(Name(0, 2), 2, false, &[prefix("j")]), Admission::Free);
        assert_eq!(holds.admit(Name(0, 2), 2, true, &[key("job:7")]), Admission::GiveWay);
        hold(&mut holds, 1, true, &[key("job:7")]);
        assert_eq!(holds.admit(Name(0, 2), 2, false, &[prefix("j")]), Admission::GiveWay);
        assert_eq!(holds.admit(Name(0, 2), 2, false, &[prefix("job:8")]), Admission::Free);
    }

    #[test]
    fn a_pledge_is_held_until_it_is_settled() {
        let mut holds = KeyLocks::default();
        hold(&mut holds, 1, true, &[key("a")]);
        holds.pledge(Name(0, 1), NOW);
        holds.let_go(Name(0, 1));
        assert!(holds.keep_alone(&key("a")));
    }

    #[test]
    fn a_range_that_was_abandoned_cannot_be_given_away() {
        let (mut holds, name, range) = (KeyLocks::default(), Name(0, 1), KeyRange::all());
        hold(&mut holds, 1, true, &[]);
        holds.take_range(name, range.clone());
        holds.abandon(name);
        assert!(!holds.has_range(name, &range) && holds.are_none());
    }

    #[test]
    fn who_waits_goes_on_in_order_once_something_is_free() {
        let mut holds = KeyLocks::default();
        hold(&mut holds, 1, true, &[key("a")]);
        for seq in 1..3 {
            let origin = Origin::Client(ConnId(4), seq);
            holds.put_aside(Proposal::new(origin, Command::Stamp));
        }
        assert!(holds.follows(NodeId(1), Origin::Client(ConnId(4), 9)));
        assert!(!holds.follows(NodeId(1), Origin::Client(ConnId(5), 9)));
        assert!(holds.take_aside().is_empty());
        holds.release(Name(0, 1));
        let origins: Vec<Origin> = holds.take_aside().iter().map(|it| it.origin).collect();
        assert_eq!(origins, [Origin::Client(ConnId(4), 1), Origin::Client(ConnId(4), 2)]);
    }
}
