//! The key locks of transactions across shards, and the commands that wait for them.
//!
//! Locks exist only in the leader's memory. A new leader locks the keys of the prepare records, which
//! are rows, and knows of no other lock. A transaction that had locks at the previous leader is
//! therefore refused and retried.
//!
//! A command that meets a lock is put *aside* until one is released, and then goes on in its old order.
//! There is no deadlock: plain commands lock nothing, a prepared transaction asks for no further
//! lock, and of two other transactions the newer never waits for the older (wait-die).

use crate::core::Origin;
use crate::machine::Proposal;
use base::{Bytes, ConnId, KeyRange, Mono, NodeId, Stamp};
use state::keyspace::row;
use state::kv::{self, Bucket};
use state::two_phase::{Ledger, Prefix, Step, TransactionId, position};
use state::{Command, RowKey};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// One transaction's locks.
#[derive(Debug)]
struct Locks {
    /// When it began.
    since: u64,
    /// When it last took a lock here, or prepared.
    at: Mono,
    /// The node that runs it; `None` if it is this one, or unknown.
    from: Option<NodeId>,
    /// The keys, and whether each is locked exclusively.
    keys: BTreeMap<RowKey, bool>,
    /// When the first of them expires.
    ends_ms: u64,
    prepared: bool,
}

/// All locks of a shard.
#[derive(Debug, Default)]
pub(crate) struct KeyLocks {
    by_name: BTreeMap<TransactionId, Locks>,
    by_key: BTreeMap<RowKey, BTreeSet<TransactionId>>,
    /// Ranges that are moving to or from another shard. They are locked until the shard's bounds
    /// have changed.
    ranges: BTreeMap<TransactionId, KeyRange>,
    /// Those of them that an entry gives away which is not applied yet.
    given: BTreeSet<TransactionId>,
    /// The snapshots for which writes are paused (`tasks/snapshot_read.rs`), each with its
    /// deadline.
    pauses: BTreeMap<u64, Mono>,
    aside: VecDeque<Proposal>,
    /// A lock has been released since the commands that are aside last ran.
    freed: bool,
}

/// What happens to a request for locks.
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
    /// Whether nothing is locked and nothing waits.
    pub fn are_none(&self) -> bool {
        self.locks_nothing() && self.pauses.is_empty() && self.aside.is_empty()
    }

    /// Pauses writes for a snapshot, at most until `until`.
    pub fn pause_writes(&mut self, name: u64, until: Mono) {
        self.pauses.insert(name, until);
    }

    /// Whether writes are paused.
    pub fn are_writes_paused(&self) -> bool {
        !self.pauses.is_empty()
    }

    /// Resumes writes. Returns whether they were paused all the time.
    pub fn resume_writes(&mut self, name: u64) -> bool {
        let held = self.pauses.remove(&name).is_some();
        self.freed |= held;
        held
    }

    /// Ends the pauses whose deadline has passed.
    pub fn end_late_pauses(&mut self, now: Mono) {
        let before = self.pauses.len();
        self.pauses.retain(|_, until| now < *until);
        self.freed |= self.pauses.len() < before;
    }

    /// The next such deadline.
    pub fn pause_ends_at(&self) -> Option<Mono> {
        self.pauses.values().min().copied()
    }

    /// The transactions whose locks overlap a key, and whether each lock is exclusive.
    fn holders(&self, key: &RowKey) -> impl Iterator<Item = (TransactionId, bool)> {
        let bucket = row::bucket_of(key.space);
        // A lock on many keys overlaps every lock among them.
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

    /// The locks in a bucket.
    fn within(&self, bucket: Bucket) -> impl Iterator<Item = (&RowKey, &BTreeSet<TransactionId>)> {
        let space = row::space(bucket);
        let first = RowKey { space, key: Bytes::new() };
        self.by_key.range(first..).take_while(move |(at, _)| at.space == space)
    }

    /// Whether a lock keeps a plain command from writing this key.
    pub fn blocks_write(&self, key: &RowKey) -> bool {
        !self.locks_nothing() && self.holders(key).next().is_some()
    }

    /// Whether a transaction is about to write this key.
    pub fn is_locked_exclusively(&self, key: &RowKey) -> bool {
        !self.locks_nothing() && self.holders(key).any(|(_, exclusive)| exclusive)
    }

    fn locks_nothing(&self) -> bool {
        self.by_name.is_empty() && self.ranges.is_empty()
    }

    /// A range can be locked only if nothing in it is.
    pub fn admit_range(&self, name: TransactionId, range: &KeyRange) -> Admission {
        let held = self
            .by_key
            .iter()
            .any(|(key, names)| names.iter().any(|other| *other != name) && lies_in(key, range));
        let other = |(other, taken): (&TransactionId, &KeyRange)| {
            *other != name && !taken.and(range).is_empty()
        };
        // It does not wait: whoever asks may have given up by the time that they are free.
        let taken = self.ranges.iter().any(other);
        if held || taken { Admission::GiveWay } else { Admission::Free }
    }

    /// These keys are on their way.
    pub fn take_range(&mut self, name: TransactionId, range: KeyRange) {
        self.ranges.insert(name, range);
    }

    /// Whether a transaction still has its lock on a range.
    pub fn has_range(&self, name: TransactionId, range: &KeyRange) -> bool {
        self.ranges.get(&name) == Some(range)
    }

    /// The range that a transaction has locked.
    pub fn range_of(&self, name: TransactionId) -> Option<&KeyRange> {
        self.ranges.get(&name)
    }

    /// Notes that a transaction is still alive.
    pub fn touch(&mut self, name: TransactionId, now: Mono) {
        if let Some(locks) = self.by_name.get_mut(&name) {
            locks.at = now;
        }
    }

    /// The keys of a range stay where they are.
    pub fn drop_range(&mut self, name: TransactionId) {
        self.freed |= self.ranges.remove(&name).is_some();
    }

    /// The log says that they go.
    pub fn give_range(&mut self, name: TransactionId) {
        self.release(name);
        self.given.insert(name);
    }

    /// The shard's bounds have changed: only what is still to come, or sure to go, is on its way.
    pub fn bounds_changed(&mut self, ledger: &Ledger) {
        let coming: BTreeSet<TransactionId> = ledger.coming().map(|(name, _)| name).collect();
        let is_here = |range: &KeyRange| ledger.bounds().is_some_and(|bounds| bounds.meet(range));
        self.given.retain(|name| self.ranges.get(name).is_some_and(is_here));
        self.ranges.retain(|name, range| {
            let is_awaited = self.by_name.contains_key(name) && !is_here(range);
            coming.contains(name) || is_awaited || self.given.contains(name)
        });
        self.freed = true;
    }

    /// Whether a transaction that began at `since` may lock these keys.
    pub fn admit(
        &self,
        name: TransactionId,
        since: u64,
        exclusive: bool,
        keys: &[RowKey],
    ) -> Admission {
        let mut admission = Admission::Free;
        for key in keys {
            for (other, is_exclusive) in self.holders(key) {
                if other == name {
                    continue;
                }
                if !exclusive && !is_exclusive {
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
                if is_older && !holder.prepared {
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
            Command::TwoPhase(step) => {
                matches!(&**step, Step::Lock { exclusive: true, rows, .. } if rows.contains(key))
            }
            _ => false,
        })
    }

    /// Locks the keys.
    pub fn take(
        &mut self,
        (name, since, exclusive): (TransactionId, u64, bool),
        origin: Origin,
        now: Mono,
        keys: impl Iterator<Item = RowKey>,
        ends_ms: u64,
    ) {
        let from = if let Origin::Peer(node, ..) = origin { Some(node) } else { None };
        let fresh =
            || Locks { since, at: now, from, keys: BTreeMap::new(), ends_ms, prepared: false };
        let locks = self.by_name.entry(name).or_insert_with(fresh);
        locks.at = now;
        locks.ends_ms = locks.ends_ms.min(ends_ms);
        for key in keys {
            *locks.keys.entry(key.clone()).or_insert(exclusive) |= exclusive;
            self.by_key.entry(key).or_default().insert(name);
        }
    }

    /// Whether a transaction still has its locks on what it has read, and none of those keys has
    /// expired.
    pub fn has(&self, name: TransactionId, stamp: Stamp, reads: &[RowKey]) -> bool {
        let held = |locks: &Locks| reads.iter().all(|key| locks.keys.contains_key(key));
        self.by_name.get(&name).is_some_and(|locks| stamp.millis() < locks.ends_ms && held(locks))
    }

    /// How many keys it has locked.
    pub fn count_of(&self, name: TransactionId) -> usize {
        self.by_name.get(&name).map_or(0, |locks| locks.keys.len())
    }

    /// Whether it has locked these keys exclusively.
    pub fn has_exclusive(
        &self,
        name: TransactionId,
        mut keys: impl Iterator<Item = RowKey>,
    ) -> bool {
        let Some(locks) = self.by_name.get(&name) else { return false };
        keys.all(|key| {
            let whole = RowKey { space: key.space, key: Bytes::new() };
            locks.keys.get(&key) == Some(&true) || locks.keys.get(&whole) == Some(&true)
        })
    }

    /// Notes that it has prepared. Its locks now outlive the node that runs it.
    pub fn prepare(&mut self, name: TransactionId, now: Mono) {
        if let Some(locks) = self.by_name.get_mut(&name) {
            (locks.prepared, locks.at) = (true, now);
        }
    }

    /// Releases its locks, unless it has prepared.
    pub fn release_unprepared(&mut self, name: TransactionId) {
        if self.by_name.get(&name).is_some_and(|locks| !locks.prepared) {
            self.release(name);
        }
    }

    /// Releases all its locks, so that it can never commit here.
    pub fn abandon(&mut self, name: TransactionId) {
        self.release(name);
        self.drop_range(name);
    }

    /// Releases its keys. A range stays locked until the bounds have changed.
    pub fn release(&mut self, name: TransactionId) {
        let Some(locks) = self.by_name.remove(&name) else { return };
        for key in locks.keys.keys() {
            if let Some(names) = self.by_key.get_mut(key) {
                names.remove(&name);
                if names.is_empty() {
                    self.by_key.remove(key);
                }
            }
        }
        self.freed = true;
    }

    /// This replica has become the leader. Exactly the keys of the prepare records are locked.
    pub fn begin(&mut self, ledger: &Ledger, now: Mono) {
        (self.by_name, self.by_key) = (BTreeMap::new(), BTreeMap::new());
        self.ranges = ledger.coming().map(|(name, range)| (name, range.clone())).collect();
        for (name, prepared) in ledger.prepare_records() {
            for (keys, exclusive) in [(&prepared.changes, true), (&prepared.reads, false)] {
                self.take((name, 0, exclusive), Origin::Own, now, keys.iter().cloned(), u64::MAX);
            }
            self.prepare(name, now);
        }
        self.freed = true;
    }

    /// The transactions that have not prepared, and have been silent since `before` or have lost
    /// their node.
    pub fn overdue(&self, before: Mono, gone: impl Fn(NodeId) -> bool) -> Vec<TransactionId> {
        let over = |locks: &Locks| {
            !locks.prepared && (locks.at <= before || locks.from.is_some_and(&gone))
        };
        self.by_name.iter().filter(|(_, locks)| over(locks)).map(|(name, _)| *name).collect()
    }

    /// The transactions that prepared before `before` and are not settled.
    pub fn unsettled(&self, before: Mono) -> Vec<TransactionId> {
        let old = |locks: &Locks| locks.prepared && locks.at <= before;
        self.by_name.iter().filter(|(_, locks)| old(locks)).map(|(name, _)| *name).collect()
    }

    // ---- waiting commands

    /// Whether a command must follow others of its stream that are aside.
    pub fn follows(&self, me: NodeId, origin: Origin) -> bool {
        let stream = origin.stream(me);
        stream.is_some() && self.aside.iter().any(|waits| waits.origin.stream(me) == stream)
    }

    /// Lets a command wait until a lock is released.
    pub fn put_aside(&mut self, proposal: Proposal) {
        self.aside.push_back(proposal);
    }

    /// Streams that have a command aside.
    pub fn streams(&self, me: NodeId) -> impl Iterator<Item = (NodeId, ConnId)> {
        self.aside.iter().filter_map(move |waits| waits.origin.stream(me))
    }

    /// Whether a waiting command may be able to go on.
    pub fn freed(&self) -> bool {
        self.freed && !self.aside.is_empty()
    }

    /// Takes the waiting commands, if a lock has been released.
    pub fn take_aside(&mut self) -> VecDeque<Proposal> {
        match std::mem::take(&mut self.freed) {
            true => std::mem::take(&mut self.aside),
            false => VecDeque::new(),
        }
    }

    /// Takes some of the waiting commands.
    pub fn take_aside_if(&mut self, which: impl Fn(&Proposal) -> bool) -> VecDeque<Proposal> {
        if !self.aside.iter().any(&which) {
            return VecDeque::new();
        }
        let (taken, left) = self.aside.drain(..).partition(which);
        self.aside = left;
        taken
    }

    /// Takes all waiting commands, because this replica no longer leads.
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

    fn lock(locks: &mut KeyLocks, name: u64, exclusive: bool, keys: &[RowKey]) {
        let keys = keys.iter().cloned();
        locks.take((TransactionId(0, name), name, exclusive), Origin::Own, NOW, keys, u64::MAX);
    }

    #[test]
    fn the_younger_gives_way_and_the_older_waits() {
        let mut locks = KeyLocks::default();
        lock(&mut locks, 5, true, &[key("a")]);
        let admit = |locks: &KeyLocks, name, exclusive, key| {
            locks.admit(TransactionId(0, name), name, exclusive, std::slice::from_ref(&key))
        };
        assert_eq!(admit(&locks, 9, true, key("b")), Admission::Free);
        assert_eq!(admit(&locks, 9, true, key("a")), Admission::GiveWay);
        assert_eq!(admit(&locks, 3, false, key("a")), Admission::Wait);
        assert_eq!(admit(&locks, 5, true, key("a")), Admission::Free, "it has it");
        locks.prepare(TransactionId(0, 5), NOW);
        assert_eq!(admit(&locks, 9, true, key("a")), Admission::Wait, "that one asks for no more");
        locks.release(TransactionId(0, 5));
        assert!(locks.are_none() && !locks.blocks_write(&key("a")));
    }

    #[test]
    fn readers_share_and_a_space_is_all_of_its_keys() {
        let mut locks = KeyLocks::default();
        lock(&mut locks, 1, false, &[key("a")]);
        let admit = |locks: &KeyLocks, exclusive, key| {
            locks.admit(TransactionId(0, 2), 2, exclusive, std::slice::from_ref(&key))
        };
        assert_eq!(admit(&locks, false, key("a")), Admission::Free);
        assert_eq!(admit(&locks, true, key("a")), Admission::GiveWay);
        assert_eq!(admit(&locks, true, whole()), Admission::GiveWay);
        assert!(locks.blocks_write(&key("a")) && !locks.is_locked_exclusively(&key("a")));
        locks.release(TransactionId(0, 1));
        lock(&mut locks, 1, true, &[whole()]);
        assert!(locks.is_locked_exclusively(&key("anything")));
        assert!(locks.has_exclusive(TransactionId(0, 1), [key("b")].into_iter()));
    }

    #[test]
    fn a_new_reader_does_not_overtake_a_waiting_writer() {
        let mut locks = KeyLocks::default();
        lock(&mut locks, 1, false, &[key("a"), key("b")]);
        let write = kv::Batch::one(Bucket(0), kv::Op::Add("a".into(), 1));
        locks.put_aside(Proposal::new(Origin::Own, Command::Kv(write)));
        assert_eq!(locks.admit(TransactionId(0, 2), 2, false, &[key("a")]), Admission::GiveWay);
        assert_eq!(locks.admit(TransactionId(0, 2), 2, false, &[key("b")]), Admission::Free);
    }

    #[test]
    fn a_prefix_is_all_keys_that_begin_with_it() {
        let mut locks = KeyLocks::default();
        let prefix =
            |start: &'static str| Prefix { bucket: Bucket(0), start: start.into() }.place();
        lock(&mut locks, 1, false, &[prefix("job:")]);
        assert!(
            locks.blocks_write(&key("job:7"))
                && locks.blocks_write(&whole())
                && !locks.blocks_write(&key("jo"))
        );
        assert_eq!(locks.admit(TransactionId(0, 2), 2, false, &[prefix("j")]), Admission::Free);
        assert_eq!(locks.admit(TransactionId(0, 2), 2, true, &[key("job:7")]), Admission::GiveWay);
        lock(&mut locks, 1, true, &[key("job:7")]);
        assert_eq!(locks.admit(TransactionId(0, 2), 2, false, &[prefix("j")]), Admission::GiveWay);
        assert_eq!(locks.admit(TransactionId(0, 2), 2, false, &[prefix("job:8")]), Admission::Free);
    }

    #[test]
    fn a_prepared_transaction_keeps_its_locks_until_it_is_settled() {
        let mut locks = KeyLocks::default();
        lock(&mut locks, 1, true, &[key("a")]);
        locks.prepare(TransactionId(0, 1), NOW);
        locks.release_unprepared(TransactionId(0, 1));
        assert!(locks.is_locked_exclusively(&key("a")));
    }

    #[test]
    fn a_range_that_was_abandoned_cannot_be_given_away() {
        let (mut locks, name, range) = (KeyLocks::default(), TransactionId(0, 1), KeyRange::all());
        lock(&mut locks, 1, true, &[]);
        locks.take_range(name, range.clone());
        locks.abandon(name);
        assert!(!locks.has_range(name, &range) && locks.are_none());
    }

    #[test]
    fn who_waits_goes_on_in_order_once_something_is_free() {
        let mut locks = KeyLocks::default();
        lock(&mut locks, 1, true, &[key("a")]);
        for seq in 1..3 {
            let origin = Origin::Client(ConnId(4), seq);
            locks.put_aside(Proposal::new(origin, Command::Stamp));
        }
        assert!(locks.follows(NodeId(1), Origin::Client(ConnId(4), 9)));
        assert!(!locks.follows(NodeId(1), Origin::Client(ConnId(5), 9)));
        assert!(locks.take_aside().is_empty());
        locks.release(TransactionId(0, 1));
        let origins: Vec<Origin> = locks.take_aside().iter().map(|it| it.origin).collect();
        assert_eq!(origins, [Origin::Client(ConnId(4), 1), Origin::Client(ConnId(4), 2)]);
    }
}
