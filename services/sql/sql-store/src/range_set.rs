//! A set of keys that is stored as ranges. Ranges that overlap or touch are merged.

use base::KeyRange;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

/// The end of each range by its start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RangeSet(BTreeMap<Bytes, Option<Bytes>>);

impl RangeSet {
    /// Adds a range that is not empty. Returns the range that now contains it, and those that were
    /// merged into that one.
    pub fn insert(&mut self, mut range: KeyRange) -> (KeyRange, Vec<KeyRange>) {
        assert!(!range.is_empty(), "an empty range is added to a set");
        let touches = |it: &KeyRange| {
            let reaches = |end: &Option<Bytes>, key| end.as_ref().is_none_or(|end| end >= key);
            reaches(&it.end, &range.start) && reaches(&range.end, &it.start)
        };
        let before = self.last_up_to(&range.start).filter(touches);
        let merged: Vec<_> =
            before.into_iter().chain(self.after(&range.start).take_while(touches)).collect();
        for old in &merged {
            self.0.remove(&old.start);
            range.start = range.start.min(old.start.clone());
            range.end = later_end(&range.end, &old.end).clone();
        }
        self.0.insert(range.start.clone(), range.end.clone());
        (range, merged)
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        let mut up_to = self.0.range::<[u8], _>((Unbounded, Included(key)));
        up_to.next_back().is_some_and(|(_, end)| ends_after(end, key))
    }

    pub fn covers(&self, range: &KeyRange) -> bool {
        self.gaps(range.clone()).next().is_none()
    }

    pub fn overlaps(&self, range: &KeyRange) -> bool {
        let next = self.after(&range.start).next();
        !range.is_empty()
            && (self.contains(&range.start) || next.is_some_and(|it| range.contains(&it.start)))
    }

    /// The parts of a range that are not in the set, in order.
    pub fn gaps(&self, range: KeyRange) -> impl Iterator<Item = KeyRange> {
        let mut start = match self.last_up_to(&range.start) {
            Some(before) => before.end.map(|end| end.max(range.start.clone())),
            None => Some(range.start.clone()),
        };
        let mut later = self.after(&range.start);
        std::iter::from_fn(move || {
            let (from, next) = (start.take()?, later.next());
            let gap = KeyRange { start: from, end: next.as_ref().map(|it| it.start.clone()) };
            start = next.and_then(|it| it.end);
            Some(gap.and(&range)).filter(|gap| !gap.is_empty())
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = KeyRange> {
        self.0.iter().map(to_range)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn pop_first(&mut self) -> Option<KeyRange> {
        self.0.pop_first().map(|(start, end)| KeyRange { start, end })
    }

    fn last_up_to(&self, key: &Bytes) -> Option<KeyRange> {
        self.0.range::<Bytes, _>(..=key).next_back().map(to_range)
    }

    fn after<'a>(&'a self, key: &Bytes) -> impl Iterator<Item = KeyRange> + use<'a> {
        self.0.range::<Bytes, _>((Excluded(key), Unbounded)).map(to_range)
    }
}

/// Whether a key lies before the end of a range.
pub fn ends_after(end: &Option<Bytes>, key: &[u8]) -> bool {
    end.as_ref().is_none_or(|end| key < &end[..])
}

pub fn later_end<'a>(one: &'a Option<Bytes>, other: &'a Option<Bytes>) -> &'a Option<Bytes> {
    if one.is_some() && other.is_some() { one.max(other) } else { &None }
}

fn to_range((start, end): (&Bytes, &Option<Bytes>)) -> KeyRange {
    KeyRange { start: start.clone(), end: end.clone() }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use base::Random;
    use std::collections::BTreeSet;

    const KEYS: u8 = 60;

    /// A range of one-byte keys, which is not empty.
    pub fn random_range(random: &mut Random) -> KeyRange {
        let start = random.below(50) as u8;
        let end = (!random.chance(1, 30)).then(|| start + 1 + random.below(6) as u8);
        KeyRange { start: vec![start].into(), end: end.map(|end| vec![end].into()) }
    }

    fn keys(range: &KeyRange) -> BTreeSet<u8> {
        (0..KEYS).filter(|key| range.contains(&[*key])).collect()
    }

    #[test]
    fn it_agrees_with_a_set_of_keys() {
        for seed in 0..100 {
            let (random, mut set) = (&mut Random::new(seed), RangeSet::default());
            let mut model = BTreeSet::new();
            for _ in 0..20 {
                let range = random_range(random);
                let missing: BTreeSet<u8> =
                    set.gaps(range.clone()).flat_map(|it| keys(&it)).collect();
                assert_eq!(missing, &keys(&range) - &model);
                assert_eq!(set.covers(&range), keys(&range).is_subset(&model));
                assert_eq!(set.overlaps(&range), !keys(&range).is_disjoint(&model));
                model.extend(keys(&range));
                set.insert(range);
                assert!((0..KEYS).all(|key| set.contains(&[key]) == model.contains(&key)));
            }
        }
    }
}
