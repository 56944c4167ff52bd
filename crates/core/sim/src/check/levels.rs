//! How many reads of a history a level excludes.
//!
//! Every write has a version, later ones have higher ones, and a read tells which one it saw. So most
//! levels are a rule for the lowest version of each key that a client may still see, its *floor*:
//!
//! ```text
//! client 1: writes x at 10, reads x at 8                               not in its session
//! client 1: reads x at 10, then x at 8                                 not monotonic
//! client 1: writes x at 10, y at 11; client 2: reads y at 11, x at 8   not causal, and its writes out of order
//! ```

use std::collections::{BTreeMap, BTreeSet};

/// What a client did with a key, and which version it saw or made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// What it did.
    pub what: What,
    /// The key.
    pub key: u64,
    /// The version; 0 if there is no such key.
    pub version: u64,
    /// In ns since the start of everything.
    pub began: u64,
    /// When it had its answer.
    pub ended: u64,
}

/// What an event is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// It saw this version.
    Read,
    /// It made this version.
    Wrote,
    /// Another client told it of this write, outside of the database.
    Told,
    /// From here on another node answers, or another life of the same one.
    Moved,
}

/// What one client did, in its order.
pub type Story = Vec<Event>;

/// A level, by what it promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// A read sees all that anybody was told before it began, but for the last so many ns.
    Fresh(u64),
    /// There is one order of everything in which each client's doings keep theirs.
    Sequential,
    /// Whoever has seen something sees all that led to it.
    Causal,
    /// A client sees what it has written and read before.
    Session,
    /// A client sees what it has read before.
    MonotonicReads,
    /// A node that shows a write shows those that its writer made before.
    MonotonicWrites,
}

/// What a client takes along when it goes to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// No token.
    Nothing,
    /// A token of what it has read.
    Reads,
    /// A token of all that it has read and written.
    All,
    /// The same, and the tokens of others who tell it of a write.
    Tokens,
}

const BOUND_NS: u64 = 100_000_000;

/// A level, what its clients take from node to node, and what it promises.
pub type Level = (&'static [&'static str], Takes, Option<Promise>);

/// All levels, the strongest first.
pub const LEVELS: [Level; 8] = [
    (&["strong"], Takes::Nothing, Some(Promise::Fresh(0))),
    (&["bounded", "100"], Takes::Nothing, Some(Promise::Fresh(BOUND_NS))),
    (&["sequential"], Takes::All, Some(Promise::Sequential)),
    (&["causal"], Takes::Tokens, Some(Promise::Causal)),
    (&["session"], Takes::All, Some(Promise::Session)),
    (&["monotonic-reads"], Takes::Reads, Some(Promise::MonotonicReads)),
    (&["monotonic-writes"], Takes::Nothing, Some(Promise::MonotonicWrites)),
    (&["eventual"], Takes::Nothing, None),
];
/// In the place of a level: a bucket without a leader in which one copy is enough.
pub const NO_LEADER: usize = LEVELS.len();

/// For each promise the strongest level that may break it. One log has all writes in one order, so
/// `causal` and `session` are sequential too, and `eventual` keeps the order of writes: that is broken only
/// where there is no leader.
pub const WEAKER: [usize; 7] = [1, 2, 5, 4, 5, 6, NO_LEADER];

/// How many reads each level excludes, where nodes' clocks may be slow by so many millionths.
pub fn excluded(stories: &[Story], drift_ppm: u64) -> [usize; WEAKER.len()] {
    std::array::from_fn(|level| match LEVELS[level].2 {
        Some(Promise::Fresh(late)) => {
            broken(stories, Promise::Fresh(late * 1_000_000 / (1_000_000 - drift_ppm)))
        }
        promise => promise.map_or(0, |promise| broken(stories, promise)),
    })
}

/// How many reads a promise excludes.
fn broken(stories: &[Story], promise: Promise) -> usize {
    match promise {
        Promise::Fresh(late) => too_old(stories, late),
        Promise::Sequential => out_of_order(stories),
        _ => below_floor(stories, promise),
    }
}

/// The lowest version of each key that may still be seen.
type Floor = BTreeMap<u64, u64>;

fn raise(floor: &mut Floor, key: u64, version: u64) {
    let lowest = floor.entry(key).or_insert(0);
    *lowest = (*lowest).max(version);
}

impl Promise {
    /// Raises a client's floor by what it has just done; `behind` knows what led to each write.
    fn lift(self, floor: &mut Floor, event: &Event, behind: &BTreeMap<(u64, u64), Floor>) {
        let Event { what, key, version, .. } = *event;
        let counts = match (self, what) {
            (_, What::Moved) => false,
            (Promise::Causal, _) | (Promise::Session, What::Read | What::Wrote) => true,
            (Promise::MonotonicReads, What::Read) => true,
            _ => false,
        };
        if counts {
            raise(floor, key, version);
        }
        match (self, what) {
            // Only a node as such promises it.
            (Promise::MonotonicWrites, What::Moved) => floor.clear(),
            (Promise::Causal | Promise::MonotonicWrites, What::Read)
            | (Promise::Causal, What::Told) => {
                let due = behind.get(&(key, version)).into_iter().flatten();
                due.for_each(|(key, version)| raise(floor, *key, *version));
            }
            _ => {}
        }
    }
}

fn below_floor(stories: &[Story], promise: Promise) -> usize {
    let behind = what_led_to(stories, promise);
    let mut broken = 0;
    for story in stories {
        let mut floor = Floor::new();
        for event in story {
            let due = floor.get(&event.key).copied().unwrap_or(0);
            broken += usize::from(event.what == What::Read && event.version < due);
            promise.lift(&mut floor, event, &behind);
        }
    }
    broken
}

/// For every write what its writer had on its floor: in the order of versions, so that what led to what it had
/// read is known already.
fn what_led_to(stories: &[Story], promise: Promise) -> BTreeMap<(u64, u64), Floor> {
    let mut behind = BTreeMap::new();
    let wrote = |(client, story): (usize, &Story)| {
        let writes = story.iter().enumerate().filter(|(_, event)| event.what == What::Wrote);
        writes.map(|(at, event)| (event.version, client, at)).collect::<Vec<_>>()
    };
    let mut writes: Vec<_> = stories.iter().enumerate().flat_map(wrote).collect();
    writes.sort_unstable();
    let mut clients = vec![(0, Floor::new()); stories.len()];
    for (_, client, at) in writes {
        let (reached, floor) = &mut clients[client];
        for event in &stories[client][(*reached).min(at)..at] {
            match promise {
                Promise::MonotonicWrites if event.what == What::Wrote => {
                    raise(floor, event.key, event.version);
                }
                Promise::MonotonicWrites => {}
                _ => promise.lift(floor, event, &behind),
            }
        }
        *reached = at;
        let Event { key, version, .. } = stories[client][at];
        behind.insert((key, version), floor.clone());
    }
    behind
}

/// Reads of versions that were no longer the newest `late` before they began, as somebody had been told.
fn too_old(stories: &[Story], late: u64) -> usize {
    let mut told: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
    let known = |event: &&Event| matches!(event.what, What::Read | What::Wrote);
    for event in stories.iter().flatten().filter(known) {
        told.entry(event.key).or_default().push((event.ended, event.version));
    }
    for of_key in told.values_mut() {
        of_key.sort_unstable();
        let mut newest = 0;
        for (_, version) in of_key {
            newest = newest.max(*version);
            *version = newest;
        }
    }
    let is_old = |event: &&Event| {
        let of_key = &told[&event.key];
        let before = of_key.partition_point(|(ended, _)| ended + late < event.began);
        before > 0 && event.version < of_key[before - 1].1
    };
    let reads = stories.iter().flatten().filter(|event| event.what == What::Read);
    reads.filter(is_old).count()
}

/// A read belongs between the write that it saw and the next one of its key, and no client goes back.
fn out_of_order(stories: &[Story]) -> usize {
    let mut versions: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    let done = |event: &&Event| matches!(event.what, What::Read | What::Wrote);
    for event in stories.iter().flatten().filter(done) {
        versions.entry(event.key).or_default().insert(event.version);
    }
    let mut broken = 0;
    for story in stories {
        let mut place = 0;
        for event in story.iter().filter(done) {
            let next = versions[&event.key].range(event.version + 1..).next();
            let is_over = next.is_some_and(|next| place >= *next);
            broken += usize::from(event.what == What::Read && is_over);
            place = place.max(event.version);
        }
    }
    broken
}

#[cfg(test)]
mod tests {
    use super::*;

    const X: u64 = 1;
    const Y: u64 = 2;

    fn event(what: What, key: u64, version: u64, began: u64) -> Event {
        Event { what, key, version, began, ended: began + 1 }
    }

    /// Counts of all promises but the first, which is about time.
    fn counts(stories: &[Story]) -> [usize; 5] {
        [
            Promise::Sequential,
            Promise::Causal,
            Promise::Session,
            Promise::MonotonicReads,
            Promise::MonotonicWrites,
        ]
        .map(|promise| broken(stories, promise))
    }

    #[test]
    fn each_promise_is_broken_by_what_it_excludes() {
        let wrote = |key, version| event(What::Wrote, key, version, version);
        let read = |key, version| event(What::Read, key, version, 50);
        let writer = vec![wrote(X, 8), wrote(X, 10), wrote(Y, 11)];
        let and = |reads: Vec<Event>| counts(&[writer.clone(), reads]);
        assert_eq!(and(vec![read(X, 8), read(X, 10), read(Y, 11)]), [0; 5]);
        assert_eq!(and(vec![read(X, 10), read(X, 8)]), [1, 1, 1, 1, 0]);
        assert_eq!(and(vec![read(Y, 11), read(X, 8)]), [1, 1, 0, 0, 1]);
        let elsewhere = event(What::Moved, 0, 0, 50);
        assert_eq!(and(vec![read(Y, 11), elsewhere, read(X, 8)]), [1, 1, 0, 0, 0]);
        // What it was told of counts only where messages do.
        assert_eq!(and(vec![event(What::Told, Y, 11, 50), read(X, 8)]), [0, 1, 0, 0, 0]);
        assert_eq!(counts(&[vec![wrote(X, 8), wrote(X, 10), read(X, 8)]]), [1, 1, 1, 0, 0]);
    }

    #[test]
    fn what_led_to_a_write_counts_over_several_clients() {
        let question = vec![event(What::Wrote, X, 10, 1)];
        let answer = vec![event(What::Read, X, 10, 3), event(What::Wrote, Y, 11, 5)];
        let reader = vec![event(What::Read, Y, 11, 7), event(What::Read, X, 0, 9)];
        let stories = [question, answer, reader];
        assert_eq!(counts(&stories), [1, 1, 0, 0, 0]);
    }

    #[test]
    fn a_read_is_old_from_the_moment_when_somebody_knew() {
        let stories = |began| {
            let writer = vec![event(What::Wrote, X, 8, 10), event(What::Wrote, X, 9, 100)];
            [writer, vec![event(What::Read, X, 8, began)]]
        };
        let old = |began, late| broken(&stories(began), Promise::Fresh(late));
        assert_eq!([old(100, 0), old(101, 0), old(102, 0)], [0, 0, 1]);
        assert_eq!([old(151, 50), old(152, 50)], [0, 1]);
    }
}
