//! A map by row key for the hot path.
//!
//! Row keys share long prefixes, so an ordered map spends its time comparing them. This one is
//! ordered by a hash instead. Keys whose hashes collide go to an ordinary map, so that chosen keys
//! cannot make it slow.

use base::checksum::hash64;
use state::RowKey;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// `MASK` selects the bits of the hash that are used, so that a test can cause collisions.
#[derive(Debug)]
pub(crate) struct RowMap<V, const MASK: u64 = { u64::MAX }> {
    by_hash: BTreeMap<u64, (RowKey, V)>,
    collided: BTreeMap<RowKey, V>,
}

impl<V, const MASK: u64> Default for RowMap<V, MASK> {
    fn default() -> Self {
        RowMap { by_hash: BTreeMap::new(), collided: BTreeMap::new() }
    }
}

impl<V, const MASK: u64> RowMap<V, MASK> {
    fn hash(key: &RowKey) -> u64 {
        (hash64(&key.key, 0) ^ u64::from(key.space.0)) & MASK
    }

    pub fn is_empty(&self) -> bool {
        self.by_hash.is_empty() && self.collided.is_empty()
    }

    pub fn get(&self, key: &RowKey) -> Option<&V> {
        match self.by_hash.get(&Self::hash(key)) {
            Some((known, value)) if known == key => Some(value),
            _ => self.collided.get(key),
        }
    }

    pub fn get_mut(&mut self, key: &RowKey) -> Option<&mut V> {
        match self.by_hash.get_mut(&Self::hash(key)) {
            Some((known, value)) if known == key => Some(value),
            _ => self.collided.get_mut(key),
        }
    }

    pub fn insert(&mut self, key: RowKey, value: V) {
        match self.by_hash.entry(Self::hash(&key)) {
            Entry::Vacant(place) if !self.collided.contains_key(&key) => {
                place.insert((key, value));
            }
            Entry::Occupied(mut place) if place.get().0 == key => place.get_mut().1 = value,
            _ => drop(self.collided.insert(key, value)),
        }
    }

    pub fn remove_if(&mut self, key: &RowKey, is_gone: impl FnOnce(&V) -> bool) {
        match self.by_hash.entry(Self::hash(key)) {
            Entry::Occupied(place) if place.get().0 == *key => {
                if is_gone(&place.get().1) {
                    place.remove();
                }
            }
            _ => {
                if self.collided.get(key).is_some_and(is_gone) {
                    self.collided.remove(key);
                }
            }
        }
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&RowKey, &mut V) -> bool) {
        self.by_hash.retain(|_, (key, value)| keep(key, value));
        self.collided.retain(keep);
    }

    /// The keys, in an order that is the same in every run but means nothing.
    pub fn keys(&self) -> impl Iterator<Item = &RowKey> {
        self.by_hash.values().map(|(key, _)| key).chain(self.collided.keys())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;
    use state::Space;

    #[test]
    fn it_holds_what_an_ordered_map_holds_although_hashes_collide() {
        let (mut random, mut map, mut model) =
            (Random::new(1), RowMap::<u64, 3>::default(), BTreeMap::new());
        for step in 0..5_000_u64 {
            let space = Space(random.below(2) as u32);
            let key = RowKey { space, key: vec![random.below(6) as u8].into() };
            if random.chance(1, 2) {
                map.insert(key.clone(), step);
                model.insert(key.clone(), step);
            } else {
                map.remove_if(&key, |value| value % 3 > 0);
                model.retain(|known, value| *known != key || *value % 3 == 0);
            }
            assert_eq!(map.keys().count(), model.len());
            assert!(model.iter().all(|(key, value)| map.get(key) == Some(value)));
        }
    }
}
