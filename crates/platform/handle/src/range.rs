//! Which keys are read together.

use crate::word::Word;
use base::KeyRange;
use bytes::Bytes;

/// Keys that lie next to each other in the order of their bytes.
///
/// In an ordered bucket reading them costs what is read. In any other it is a walk over all keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub(crate) keys: KeyRange,
    /// What all of them begin with: a transaction depends on every key that does.
    prefix: Bytes,
    pub(crate) limit: usize,
    pub(crate) reverse: bool,
}

impl Range {
    /// All keys that begin so.
    pub fn prefix(prefix: impl Word) -> Range {
        let prefix = prefix.into_bytes();
        Range { keys: KeyRange::of_prefix(&prefix), prefix, limit: usize::MAX, reverse: false }
    }

    /// The keys from `start` on that come before `end`.
    pub fn between(start: impl Word, end: impl Word) -> Range {
        let (start, end) = (start.into_bytes(), end.into_bytes());
        let shared = start.iter().zip(&end).take_while(|(one, other)| one == other).count();
        let prefix = start.slice(..shared);
        Range {
            keys: KeyRange { start, end: Some(end) },
            prefix,
            limit: usize::MAX,
            reverse: false,
        }
    }

    /// Only those behind `key`: the next page.
    #[must_use]
    pub fn after(mut self, key: impl Word) -> Range {
        let next = Bytes::from([&key.into_bytes()[..], &[0]].concat());
        self.keys.start = next.max(self.keys.start);
        self
    }

    /// Only those before `key`: the next page of a reverse read.
    #[must_use]
    pub fn before(mut self, key: impl Word) -> Range {
        self.keys = self.keys.and(&KeyRange { start: Bytes::new(), end: Some(key.into_bytes()) });
        self
    }

    /// The same keys in descending order, so that a limit keeps the greatest. A
    /// [`Database`](crate::db::Database) reads about as many entries as it returns, but the SDK's
    /// `Cluster` reads all of the range.
    #[must_use]
    pub fn reverse(self) -> Range {
        Range { reverse: true, ..self }
    }

    /// Only the first so many.
    #[must_use]
    pub fn limit(self, limit: usize) -> Range {
        Range { limit, ..self }
    }

    /// The bounds of its keys.
    pub fn keys(&self) -> &KeyRange {
        &self.keys
    }

    /// The prefix that all its keys share.
    pub fn common_prefix(&self) -> &Bytes {
        &self.prefix
    }

    /// Its [limit](Range::limit), or `usize::MAX` if it has none.
    pub fn entries_max(&self) -> usize {
        self.limit
    }

    /// Whether it is read in descending order.
    pub fn is_reverse(&self) -> bool {
        self.reverse
    }

    /// Applies the direction and the limit to entries in ascending order.
    pub fn select<T>(&self, ascending: impl DoubleEndedIterator<Item = T>) -> Vec<T> {
        match self.reverse {
            true => ascending.rev().take(self.limit).collect(),
            false => ascending.take(self.limit).collect(),
        }
    }
}
