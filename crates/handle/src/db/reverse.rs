//! Reading a range from its end during an upgrade, while some node can only scan forwards.
//!
//! A reverse read then searches for a start key from which the rest of the range fits in one page,
//! takes that page, and continues before it. A range that fits in one page costs one request.
//! Otherwise the search for the end grows with the logarithm of the range's size, and each further
//! page takes about ten requests.

use super::Page;
use base::KeyRange;
use bytes::Bytes;

/// The state of one reverse read.
#[derive(Debug)]
pub(super) struct Search {
    /// Everything from this key on has been returned.
    end: Option<Bytes>,
    /// Ascending start keys. If more than a page lies behind one, it comes with the key at which
    /// that page ended.
    starts: Vec<(Bytes, Option<Bytes>)>,
    /// How many probes in a row found nothing.
    misses: u32,
}

impl Search {
    pub fn new(keys: KeyRange) -> Search {
        Search { end: keys.end, starts: vec![(keys.start, None)], misses: 0 }
    }

    /// What to scan next, unless the whole range has been returned.
    pub fn next_probe(&mut self) -> Option<KeyRange> {
        loop {
            let (start, crowded_until) = self.starts.last()?.clone();
            let keys = KeyRange { start, end: self.end.clone() };
            match crowded_until.filter(|key| keys.contains(key)) {
                _ if keys.is_empty() => drop(self.starts.pop()),
                None => return Some(keys),
                Some(key) => {
                    // Keys often share a long prefix, so each miss doubles the step towards `key`.
                    let halvings = 1 << self.misses.min(20);
                    self.starts.push((between(&key, self.end.as_deref(), halvings), None));
                }
            }
        }
    }

    /// Takes the answer to the last probe, and returns the entries that are next, last one first.
    pub fn take(&mut self, page: Page) -> Vec<(Bytes, Bytes)> {
        let (start, _) = self.starts.pop().expect("a probe was made");
        if page.next.is_some() {
            self.starts.push((start, page.next));
            self.misses = 0;
            return Vec::new();
        }
        self.misses = if page.entries.is_empty() { self.misses + 1 } else { 0 };
        self.end = Some(start);
        page.entries.into_iter().rev().collect()
    }
}

/// `low + (high - low) / 2^halvings`, with keys taken as fractions. It is at least `low` and less
/// than `high`.
fn between(low: &Bytes, high: Option<&[u8]>, halvings: usize) -> Bytes {
    let length = low.len().max(high.map_or(0, <[u8]>::len)) + 1;
    let digit = |key: &[u8], at: usize| i32::from(key.get(at).copied().unwrap_or(0));
    let (mut distance, mut borrow) = (vec![0; length], 0);
    for at in (0..length).rev() {
        let difference = high.map_or(0xff, |high| digit(high, at)) - digit(low, at) - borrow;
        (distance[at], borrow) = (difference as u8, i32::from(difference < 0));
    }
    let shifted = |at: usize| {
        let byte = |back: usize| at.checked_sub(halvings / 8 + back).map_or(0, |at| distance[at]);
        i32::from((u16::from_be_bytes([byte(1), byte(0)]) >> (halvings % 8)) as u8)
    };
    let (mut key, mut carry) = (vec![0; length], 0);
    for at in (0..length).rev() {
        let sum = digit(low, at) + shifted(at) + carry;
        (key[at], carry) = (sum as u8, sum >> 8);
    }
    while key.last() == Some(&0) {
        key.pop();
    }
    low.clone().max(key.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;
    use std::collections::BTreeSet;

    /// The last `wanted` keys, and how many requests they took.
    fn last(keys: &BTreeSet<Bytes>, of: KeyRange, wanted: usize, page: usize) -> (Vec<Bytes>, u32) {
        let (mut search, mut found, mut requests) = (Search::new(of), Vec::new(), 0);
        while found.len() < wanted
            && let Some(probe) = search.next_probe()
        {
            requests += 1;
            let mut inside = keys.range(probe.start.clone()..).take_while(|it| probe.contains(it));
            let entries = inside.by_ref().take(page).map(|it| (it.clone(), Bytes::new())).collect();
            let entries = search.take(Page { entries, next: inside.next().cloned() });
            found.extend(entries.into_iter().map(|(key, _)| key));
        }
        found.truncate(wanted);
        (found, requests)
    }

    #[test]
    fn any_range_comes_in_descending_order() {
        let mut random = Random::new(1);
        let mut key = || -> Bytes {
            let length = random.u64() % 6;
            (0..length).map(|_| [0, 0, 1, 0x80, 0xff][random.u64() as usize % 5]).collect()
        };
        for round in 0..500 {
            let keys: BTreeSet<Bytes> = (0..round % 90).map(|_| key()).collect();
            let range = KeyRange { start: key(), end: (round % 3 > 0).then(&mut key) };
            let inside = keys.iter().rev().filter(|key| range.contains(key));
            let expected: Vec<Bytes> = inside.cloned().collect();
            assert_eq!(last(&keys, range, usize::MAX, 1 + round % 4).0, expected);
        }
    }

    #[test]
    fn a_large_range_with_a_long_prefix_takes_few_requests() {
        let key = |n: u64| Bytes::from([&b"table/17/index/2/"[..], &n.to_be_bytes()].concat());
        let keys: BTreeSet<Bytes> = (0..100_000).map(key).collect();
        let (found, requests) = last(&keys, KeyRange::of_prefix(b"table/"), 1, 64);
        assert!(found == [key(99_999)] && requests <= 60, "{found:?} in {requests} requests");
        let (found, requests) = last(&keys, KeyRange::all(), usize::MAX, 1_000);
        assert!(found.len() == 100_000 && requests <= 15 * 100, "{requests} requests");
    }
}
