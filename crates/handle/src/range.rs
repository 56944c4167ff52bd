//! Which keys are read together.

use crate::command::Word;
use base::KeyRange;
use bytes::Bytes;

/// Keys that lie next to each other in the order of their bytes.
///
/// In an ordered bucket reading them costs what is read. In any other it is a walk over all keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub(crate) keys: KeyRange,
    /// What all of them begin with: a transaction depends on every key that does.
    pub(crate) prefix: Bytes,
    pub(crate) limit: usize,
}

impl Range {
    /// All keys that begin so.
    pub fn prefix(prefix: impl Word) -> Range {
        let prefix = prefix.into_bytes();
        Range { keys: KeyRange::of_prefix(&prefix), prefix, limit: usize::MAX }
    }

    /// The keys from `start` on that come before `end`.
    pub fn between(start: impl Word, end: impl Word) -> Range {
        let (start, end) = (start.into_bytes(), end.into_bytes());
        let shared = start.iter().zip(&end).take_while(|(one, other)| one == other).count();
        let prefix = start.slice(..shared);
        Range { keys: KeyRange { start, end: Some(end) }, prefix, limit: usize::MAX }
    }

    /// Only those behind `key`: the next page.
    #[must_use]
    pub fn after(mut self, key: impl Word) -> Range {
        let next = Bytes::from([&key.into_bytes()[..], &[0]].concat());
        self.keys.start = next.max(self.keys.start);
        self
    }

    /// Only the first so many.
    #[must_use]
    pub fn limit(self, limit: usize) -> Range {
        Range { limit, ..self }
    }
}
