//! What a key holds where any node may write it: every write that no other write has seen.
//!
//! A wall clock can't say which of two writes came after the other, and one that trusts it loses writes
//! silently. So each write is a *dot*: its node and a time of that node's which never comes again. With its
//! values a key keeps a *clock*: of each node the newest dot that was ever seen here, its values or what
//! became of them.
//!
//! ```text
//! n1  SET cart milk              {n1:1}        milk@n1:1
//! n2  ... merged                 {n1:1}        milk@n1:1
//!     -- the network is cut --
//! n1  SET cart bread             {n1:2}        bread@n1:2
//! n2  SET cart eggs              {n1:1, n2:5}  eggs@n2:5
//!     -- and whole again --
//! both                           {n1:2, n2:5}  bread@n1:2, eggs@n2:5    neither has seen the other
//! ```
//!
//! Where two copies meet, a value stays if both have it, or if the copy without it has not seen its dot: if
//! it has, the value was replaced or deleted there. These are dotted version vectors (Preguiça, Baquero and
//! others, 2010), with times in place of counters, so a key that was forgotten may begin again.

use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use std::collections::{BTreeMap, BTreeSet};

/// One write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// When, by its node: later than all that this node wrote before.
    pub at: u64,
    /// Which life of which node.
    pub actor: u64,
}

/// What was seen: of each node everything up to a time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Clock(BTreeMap<u64, u64>);

impl Clock {
    /// Whether a write was seen.
    pub fn has_seen(&self, dot: Dot) -> bool {
        self.0.get(&dot.actor).is_some_and(|at| *at >= dot.at)
    }

    /// Whether everything was seen that the other one has seen.
    pub fn covers(&self, other: &Clock) -> bool {
        other.0.iter().all(|(actor, at)| self.has_seen(Dot { at: *at, actor: *actor }))
    }

    /// Sees a write.
    pub fn see(&mut self, dot: Dot) {
        let at = self.0.entry(dot.actor).or_default();
        *at = dot.at.max(*at);
    }

    /// Sees what the other one has seen.
    pub fn join(&mut self, other: &Clock) {
        other.0.iter().for_each(|(actor, at)| self.see(Dot { at: *at, actor: *actor }));
    }

    /// Each node's life, and up to when it was seen.
    pub fn iter(&self) -> impl Iterator<Item = Dot> {
        self.0.iter().map(|(actor, at)| Dot { at: *at, actor: *actor })
    }

    /// Appends the clock to `out`.
    pub fn encode(&self, out: &mut Writer) {
        out.varint(self.0.len() as u64);
        for (actor, at) in &self.0 {
            out.u64(*actor);
            out.u64(*at);
        }
    }

    /// The inverse of [`Clock::encode`].
    pub fn decode(r: &mut Reader) -> Result<Clock, DecodeError> {
        let count = r.varint()?;
        if count > r.left() as u64 / 16 {
            return Err(DecodeError::Invalid("clock: longer than its bytes"));
        }
        Ok(Clock((0..count).map(|_| Ok((r.u64()?, r.u64()?))).collect::<Result<_, DecodeError>>()?))
    }
}

/// A key's values, and what was seen of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Versions {
    clock: Clock,
    /// In order: two copies that hold the same are the same bytes. One write may bring several.
    values: BTreeSet<(Dot, Bytes)>,
}

impl Versions {
    /// The values, oldest first by their nodes' times.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = (Dot, &Bytes)> {
        self.values.iter().map(|(dot, value)| (*dot, value))
    }

    /// What was seen.
    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Whether nothing is left but the memory of what was deleted.
    pub fn is_deleted(&self) -> bool {
        self.values.is_empty()
    }

    /// Writes a value in place of those that `replaces` says.
    pub fn write(&mut self, dot: Dot, value: Bytes, replaces: impl Fn(Dot, &Bytes) -> bool) {
        self.remove(replaces);
        self.clock.see(dot);
        self.values.insert((dot, value));
    }

    /// Deletes the values that `which` says. How many there were.
    pub fn remove(&mut self, which: impl Fn(Dot, &Bytes) -> bool) -> usize {
        let before = self.values.len();
        self.values.retain(|(dot, value)| !which(*dot, value));
        before - self.values.len()
    }

    /// Somebody knows as much as this clock, and what it decided rests on that.
    pub fn has_seen(&mut self, clock: &Clock) {
        self.values.retain(|(dot, _)| !clock.has_seen(*dot));
        self.clock.join(clock);
    }

    /// Takes in another copy of the same key.
    pub fn merge(&mut self, other: &Versions) {
        let stays =
            |value: &(Dot, Bytes)| other.values.contains(value) || !other.clock.has_seen(value.0);
        self.values.retain(stays);
        let new = other.values.iter().filter(|(dot, _)| !self.clock.has_seen(*dot));
        self.values.extend(new.cloned());
        self.clock.join(&other.clock);
    }

    /// Their bytes: the same for two copies that hold the same.
    pub fn encode(&self) -> Bytes {
        let bytes: usize = self.values.iter().map(|(_, value)| 20 + value.len()).sum();
        let mut out = Writer::with_capacity(8 + 16 * self.clock.0.len() + bytes);
        out.u8(FORMAT);
        self.clock.encode(&mut out);
        out.varint(self.values.len() as u64);
        for (dot, value) in &self.values {
            out.u64(dot.at);
            out.u64(dot.actor);
            out.blob(value);
        }
        out.finish()
    }

    /// The inverse of [`Versions::encode`]; values share the memory of `bytes`.
    pub fn decode(bytes: Bytes) -> Result<Versions, DecodeError> {
        let mut r = Reader::new(bytes);
        match r.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("format of versions", seen)),
        }
        let clock = Clock::decode(&mut r)?;
        let mut values = BTreeSet::new();
        for _ in 0..r.varint()? {
            let dot = Dot { at: r.u64()?, actor: r.u64()? };
            values.insert((dot, r.blob()?));
        }
        r.end()?;
        Ok(Versions { clock, values })
    }
}

const FORMAT: u8 = 1;

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;

    fn all(versions: &Versions) -> Vec<&str> {
        versions.values().map(|(_, value)| std::str::from_utf8(value).unwrap()).collect()
    }

    fn put(versions: &mut Versions, actor: u64, at: u64, value: &'static str) {
        versions.write(Dot { at, actor }, value.into(), |_, _| true);
    }

    #[test]
    fn the_example_of_this_page() {
        let mut n1 = Versions::default();
        put(&mut n1, 1, 1, "milk");
        let mut n2 = n1.clone();
        put(&mut n1, 1, 2, "bread");
        put(&mut n2, 2, 5, "eggs");
        let former = n1.clone();
        n1.merge(&n2);
        n2.merge(&former);
        assert_eq!((all(&n1), &n1), (vec!["bread", "eggs"], &n2));
        // Whoever has seen both replaces both.
        let seen = n1.clock().clone();
        n1.has_seen(&seen);
        put(&mut n1, 1, 9, "bread and eggs");
        n2.merge(&n1);
        assert_eq!(all(&n2), ["bread and eggs"]);
    }

    #[test]
    fn what_was_deleted_does_not_come_back_from_an_old_copy() {
        let mut n1 = Versions::default();
        put(&mut n1, 1, 1, "x");
        let old = n1.clone();
        assert_eq!(n1.remove(|_, _| true), 1);
        n1.merge(&old);
        assert!(n1.is_deleted());
        let mut n2 = old;
        n2.merge(&n1);
        assert_eq!(n2, n1);
    }

    /// Two clients that write through one node, each having seen only its own past: no value is lost and
    /// none stays for ever (what vectors without dots get wrong).
    #[test]
    fn writes_through_one_node_that_did_not_see_each_other_are_both_kept() {
        let mut node = Versions::default();
        let nothing = Clock::default();
        let mut write = |seen: &Clock, at, value: &'static str| {
            node.has_seen(seen);
            node.write(Dot { at, actor: 1 }, value.into(), |_, _| false);
            node.clone()
        };
        write(&nothing, 1, "ann");
        let both = write(&nothing, 2, "bob");
        assert_eq!(all(&both), ["ann", "bob"]);
        assert_eq!(all(&write(both.clock(), 3, "both")), ["both"]);
    }

    /// Copies that meet in any order, however often, end up the same; and a value is gone only if some
    /// write or deletion had seen it.
    #[test]
    fn copies_agree_whatever_the_order_in_which_they_meet() {
        for seed in 0..2_000 {
            let mut random = Random::new(seed);
            let mut copies = vec![Versions::default(); 3];
            let (mut time, mut replaced) = (0, Vec::new());
            let mut written = Vec::new();
            for _ in 0..12 {
                let at = random.below(3) as usize;
                time += 1;
                match random.below(4) {
                    0 => {
                        let other = copies[random.below(3) as usize].clone();
                        copies[at].merge(&other);
                    }
                    1 => {
                        replaced.extend(copies[at].values().map(|(dot, _)| dot));
                        copies[at].remove(|_, _| true);
                    }
                    _ => {
                        replaced.extend(copies[at].values().map(|(dot, _)| dot));
                        let dot = Dot { at: time, actor: at as u64 };
                        written.push(dot);
                        copies[at].write(dot, Bytes::new(), |_, _| true);
                    }
                }
                let read = Versions::decode(copies[at].encode()).unwrap();
                assert_eq!(read, copies[at]);
            }
            let mut whole = copies[0].clone();
            whole.merge(&copies[1]);
            whole.merge(&copies[2]);
            let mut other = copies[2].clone();
            other.merge(&copies[1]);
            other.merge(&copies[0]);
            other.merge(&whole);
            assert_eq!(whole, other, "seed {seed}");
            let left: Vec<Dot> = whole.values().map(|(dot, _)| dot).collect();
            written.retain(|dot| !replaced.contains(dot));
            written.sort();
            assert_eq!(left, written, "seed {seed}");
        }
    }

    #[test]
    fn bytes_of_others_are_refused() {
        for wrong in [&b""[..], b"\x02", b"\x01\xff\xff\xff\xff\x0f", b"\x01\0\x01", b"\x01\0\0\0"]
        {
            assert!(Versions::decode(Bytes::copy_from_slice(wrong)).is_err());
        }
    }
}
