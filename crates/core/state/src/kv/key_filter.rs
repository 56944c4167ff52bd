//! Tells cheaply whether the keys of a few operations are distinct.

use base::checksum::hash64;

const WORDS: usize = 64;

/// A Bloom filter for up to about a hundred keys.
#[derive(Clone, Debug)]
pub struct KeyFilter([u64; WORDS]);

impl Default for KeyFilter {
    fn default() -> KeyFilter {
        KeyFilter([0; WORDS])
    }
}

impl KeyFilter {
    /// Adds a key, and returns whether it is certainly new.
    pub fn insert(&mut self, key: &[u8]) -> bool {
        let hash = hash64(key, 0);
        let word = &mut self.0[hash as usize % WORDS];
        let bits = 1 << (hash >> 58) | 1 << (hash >> 52 & 63);
        let is_new = *word & bits != bits;
        *word |= bits;
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_key_is_never_new_and_nearly_all_others_are() {
        let (mut filter, keys) = (KeyFilter::default(), (0..100).map(|it| format!("key:{it}")));
        assert!(keys.clone().filter(|key| filter.insert(key.as_bytes())).count() >= 98);
        assert!(keys.into_iter().all(|key| !filter.insert(key.as_bytes())));
    }
}
