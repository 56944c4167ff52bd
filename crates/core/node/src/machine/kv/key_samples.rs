//! A sample of the keys that a shard is asked for, from which a busy shard's split point is chosen.

use base::Key;

/// The number of requests, and some of their keys.
#[derive(Debug, Default)]
pub(crate) struct KeySamples {
    count: u64,
    some: Vec<Key>,
}

impl KeySamples {
    /// One request in `EACH` is sampled, and the newest `KEPT` samples are kept.
    const EACH: u64 = 16;
    const KEPT: usize = 64;

    /// Counts a request for this key.
    pub fn note(&mut self, key: &Key) {
        self.count += 1;
        if !self.count.is_multiple_of(KeySamples::EACH) {
            return;
        }
        // A clone would keep the whole request in memory, for as long as the shard then rests.
        let key = Key::copy_from_slice(key);
        match self.some.len() < KeySamples::KEPT {
            true => self.some.push(key),
            false => {
                let at = (self.count / KeySamples::EACH) as usize % KeySamples::KEPT;
                self.some[at] = key;
            }
        }
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// The median of the samples, unless they are too few different keys for a split to help.
    pub fn middle(&self) -> Option<Key> {
        let mut some = self.some.clone();
        some.sort_unstable();
        some.dedup();
        (some.len() > KeySamples::KEPT / 4).then(|| some.swap_remove(some.len() / 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_does_not_keep_its_request() {
        let (mut samples, request) = (KeySamples::default(), Key::from_iter(0..=255));
        (0..2_000).for_each(|n| samples.note(&request.slice(n % 255..)));
        assert!(samples.middle().is_some() && request.is_unique());
    }
}
