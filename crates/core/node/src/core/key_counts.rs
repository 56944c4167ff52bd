//! Remembers how many keys each stretch of a bucket has, so that `DBSIZE` reads only the stretches that
//! were written since its last call.
//!
//! A `SET` does not read what it replaces, so no write can say whether it has added a key. It only
//! marks its stretch. The next count reads the marked stretches, and cuts them anew.

use base::{Bytes, KeyRange};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A stretch has about so many keys when it is cut.
const STRETCH_KEYS: u64 = 128;
/// After so many writes for each stretch, hardly any is unmarked, and the counts are dropped.
const WRITES_FOR_STRETCH: usize = 8;
/// While a count runs, so many writes are remembered in any case.
const WRITES_DURING_COUNT: usize = 1 << 18;

/// The counts of a node, by data id. A bucket that is emptied or replaced has another id.
#[derive(Debug, Default)]
pub(crate) struct KeyCounts {
    tallies: BTreeMap<u64, Tally>,
    last_count: u64,
}

#[derive(Debug)]
struct Tally {
    /// In ascending order, without gaps. The last one ends where the keys do.
    stretches: Vec<Stretch>,
    /// Since the last count.
    writes: usize,
    /// The count that will replace stretches, and the places that were written since it began.
    renewal: Option<(u64, Vec<Box<[u8]>>)>,
}

#[derive(Debug)]
struct Stretch {
    start: Box<[u8]>,
    keys: u64,
    /// When its first key expires, or 0 if it is marked.
    valid_until_ms: u64,
}

/// A count in progress. It is fed the rows of the ranges that [`KeyCounts::begin`] has returned.
#[derive(Debug)]
pub(crate) struct Count {
    number: u64,
    data: u64,
    now_ms: u64,
    keys: u64,
    /// For each range: the positions of its stretches, and those that it has been cut into so far.
    ranges: Vec<(Range<usize>, Vec<Stretch>)>,
    /// How many of the ranges have been read.
    done: usize,
    previous: Bytes,
}

impl KeyCounts {
    /// Notes that a key's row was written or deleted.
    #[inline]
    pub fn note(&mut self, data: u64, place: &[u8]) {
        let Some(tally) = self.tallies.get_mut(&data) else { return };
        tally.mark(place);
        tally.writes += 1;
        let mut most = WRITES_FOR_STRETCH * tally.stretches.len();
        if let Some((_, written)) = &mut tally.renewal {
            written.push(place.into());
            most = most.max(WRITES_DURING_COUNT);
        }
        if tally.writes > most {
            self.tallies.remove(&data);
        }
    }

    /// Forgets the counts of rows that are gone.
    pub fn forget(&mut self, dead: &BTreeSet<u64>) {
        self.tallies.retain(|data, _| !dead.contains(data));
    }

    /// Begins to count the keys that lie in `all` and have not expired by `now_ms`. Returns the ranges
    /// that must be read as of now.
    pub fn begin(&mut self, data: u64, all: &KeyRange, now_ms: u64) -> (Count, Vec<KeyRange>) {
        let unknown = || {
            let stretch = Stretch { valid_until_ms: 0, ..Stretch::from(&all.start) };
            Tally { stretches: vec![stretch], writes: 0, renewal: None }
        };
        let tally = self.tallies.entry(data).or_insert_with(unknown);
        self.last_count += 1;
        if tally.renewal.is_none() {
            (tally.renewal, tally.writes) = (Some((self.last_count, Vec::new())), 0);
        }
        let (mut keys, mut stale) = (0, Vec::<Range<usize>>::new());
        for (at, stretch) in tally.stretches.iter().enumerate() {
            match stale.last_mut() {
                _ if now_ms < stretch.valid_until_ms => keys += stretch.keys,
                Some(last) if last.end == at => last.end += 1,
                _ => stale.push(at..at + 1),
            }
        }
        let start = |at: usize| tally.stretches.get(at).map(|it| Bytes::copy_from_slice(&it.start));
        let places = |positions: &Range<usize>| KeyRange {
            start: start(positions.start).expect("it has a stretch"),
            end: start(positions.end).or_else(|| all.end.clone()),
        };
        let wanted = Vec::from_iter(stale.iter().map(places));
        let first = wanted.iter().map(|range| vec![Stretch::from(&range.start)]);
        let (ranges, previous) = (stale.into_iter().zip(first).collect(), Bytes::new());
        (Count { number: self.last_count, data, now_ms, keys, ranges, done: 0, previous }, wanted)
    }

    /// Returns the number of keys if the count is complete. What it has read is kept either way, so
    /// that a call which has run out of time helps the next.
    pub fn finish(&mut self, count: Count) -> Option<u64> {
        let Count { number, data, keys, mut ranges, done, .. } = count;
        let keys = (done == ranges.len()).then_some(keys);
        let Some(tally) = self.tallies.get_mut(&data) else { return keys };
        let Some((_, written)) = tally.renewal.take_if(|(by, _)| *by == number) else {
            return keys;
        };
        ranges.truncate(done + 1);
        if let Some(unfinished) = ranges.get_mut(done).and_then(|(_, cut)| cut.last_mut()) {
            unfinished.valid_until_ms = 0;
        }
        let (mut old, mut next) = (std::mem::take(&mut tally.stretches).into_iter(), 0);
        for (positions, cut) in ranges {
            tally.stretches.extend(old.by_ref().take(positions.start - next).chain(cut));
            old.nth(positions.len() - 1);
            next = positions.end;
        }
        tally.stretches.extend(old);
        written.iter().for_each(|place| tally.mark(place));
        keys
    }
}

impl Tally {
    fn mark(&mut self, place: &[u8]) {
        let behind = self.stretches.partition_point(|stretch| *stretch.start <= *place);
        self.stretches[behind.saturating_sub(1)].valid_until_ms = 0;
    }
}

impl Stretch {
    fn from(start: &[u8]) -> Stretch {
        Stretch { start: start.into(), keys: 0, valid_until_ms: u64::MAX }
    }

    fn add(&mut self, keys: u64, valid_until_ms: u64) {
        self.keys += keys;
        self.valid_until_ms = self.valid_until_ms.min(valid_until_ms);
    }
}

impl Count {
    /// Takes the next key of the present range, with its expiry.
    pub fn feed(&mut self, place: Bytes, ends_ms: Option<u64>) {
        let ends_ms = ends_ms.unwrap_or(u64::MAX);
        if ends_ms <= self.now_ms {
            return;
        }
        let cut = &mut self.ranges[self.done].1;
        if cut.last().is_some_and(|stretch| stretch.keys >= STRETCH_KEYS) {
            let shared = place.iter().zip(&self.previous).take_while(|(one, other)| one == other);
            cut.push(Stretch::from(&place[..=shared.count()]));
        }
        cut.last_mut().expect("a range begins with one").add(1, ends_ms);
        (self.keys, self.previous) = (self.keys + 1, place);
    }

    /// The present range has no more keys.
    pub fn end_range(&mut self) {
        let cut = &mut self.ranges[self.done].1;
        if let [.., before, last] = &mut cut[..]
            && last.keys < STRETCH_KEYS / 2
        {
            before.add(last.keys, last.valid_until_ms);
            cut.pop();
        }
        self.done += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;

    type Keys = BTreeMap<Bytes, Option<u64>>;

    /// A count with the keys as they were when it began, and how many of them it may read.
    struct Reader(Count, Vec<KeyRange>, Keys);

    impl Reader {
        fn begin(counts: &mut KeyCounts, keys: &Keys, now_ms: u64) -> Reader {
            let (count, ranges) = counts.begin(1, &KeyRange::all(), now_ms);
            Reader(count, ranges, keys.clone())
        }

        /// Returns the answer, and how many keys were read for it.
        fn finish(self, counts: &mut KeyCounts, reads_max: usize) -> (Option<u64>, usize) {
            let (Reader(mut count, ranges, keys), mut reads) = (self, 0);
            let live = keys.values().filter(|end| end.is_none_or(|end| end > count.now_ms)).count();
            'ranges: for range in ranges {
                let rest = keys.range(range.start.clone()..);
                for (place, end) in rest.take_while(|(place, _)| range.contains(place)) {
                    if reads == reads_max {
                        break 'ranges;
                    }
                    reads += 1;
                    count.feed(place.clone(), *end);
                }
                count.end_range();
            }
            let counted = counts.finish(count);
            assert!(counted.is_none_or(|counted| counted == live as u64), "{counted:?} of {live}");
            (counted, reads)
        }
    }

    #[test]
    fn counts_are_exact_beside_writes_expiry_deadlines_and_other_counts() {
        let (mut counts, mut keys, mut random) =
            (KeyCounts::default(), Keys::new(), Random::new(1));
        let (mut readers, mut answers) = (Vec::new(), 0);
        for now_ms in 1..1_000 {
            for _ in 0..if now_ms == 1 { 3_000 } else { random.below(8) } {
                let place = Bytes::from(random.below(4_000).to_string());
                counts.note(1, &place);
                match random.below(20) {
                    0..4 => keys.remove(&place),
                    4 => keys.insert(place, Some(now_ms + random.below(2_000))),
                    _ => keys.insert(place, None),
                };
            }
            if readers.len() < 3 && random.chance(1, 2) {
                readers.push(Reader::begin(&mut counts, &keys, now_ms));
            } else if !readers.is_empty() {
                let reader = readers.swap_remove(random.below(readers.len() as u64) as usize);
                let (counted, _) = reader.finish(&mut counts, random.below(6_000) as usize);
                answers += u64::from(counted.is_some());
            }
        }
        assert!(answers > 200, "{answers}");
    }

    #[test]
    fn a_count_reads_only_around_what_has_changed_and_goes_on_where_the_last_one_ended() {
        let keys = Keys::from_iter((0..20_000).map(|n| (format!("{n:05}").into(), None)));
        let mut counts = KeyCounts::default();
        let count = |counts: &mut _, most| Reader::begin(counts, &keys, 1).finish(counts, most);
        assert_eq!(count(&mut counts, 12_801), (None, 12_801));
        assert_eq!(count(&mut counts, usize::MAX), (Some(20_000), 7_200));
        assert_eq!(count(&mut counts, usize::MAX), (Some(20_000), 0));
        [b"00007", b"12345"].into_iter().for_each(|place| counts.note(1, place));
        assert_eq!(count(&mut counts, usize::MAX), (Some(20_000), 256));
    }
}
