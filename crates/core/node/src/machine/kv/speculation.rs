//! What a leader's log will have done once all of it is applied.
//!
//! A command that the leader carries out by itself must see what those before it in the log do, though
//! they are not applied yet, perhaps not even durable. So their outcome is worked out beforehand, and
//! only when such a command comes: a shard that has none never looks here.
//!
//! ```text
//! applied to 17 | 18: SET a 1 | 19: INCR a | 20, being put together: [DEL b, a script]
//!                 \______________________________________________/
//!                  the script sees a = 2 and no b
//! ```
//!
//! Nothing here is ever written anywhere. If the log loses its end, all of it is forgotten and worked
//! out again.

use super::row_map::RowMap;
use base::{Bytes, Index};
use state::keyspace::guarded::Guarded;
use state::keyspace::row;
use state::{Change, Changes, RowKey, Space};
use std::collections::{BTreeMap, VecDeque};

/// Rows as they will be, where the log changes them.
#[derive(Debug, Default)]
pub(crate) struct Speculation {
    /// Each with the entry that changes it last; `None`: it will be gone.
    rows: RowMap<(Index, Option<Bytes>)>,
    /// Spaces that will be emptied, and by which entry last.
    emptied: BTreeMap<Space, Index>,
    /// What each entry changes, oldest first.
    by_entry: VecDeque<(Index, Vec<RowKey>)>,
    /// The next command to look at: its entry and its place there. All before it were.
    next: (Index, usize),
}

impl Speculation {
    /// Forgets everything: the log is another one now.
    pub fn clear(&mut self) {
        *self = Speculation::default();
    }

    /// Where to go on looking, if everything up to `applied` is in the rows.
    pub fn next(&mut self, applied: Index) -> (Index, usize) {
        self.next = self.next.max((applied.next(), 0));
        self.next
    }

    /// The row as it will be; `None` if the log does not change it.
    pub fn get(&self, key: &RowKey) -> Option<Option<Bytes>> {
        if self.rows.is_empty() && self.emptied.is_empty() {
            return None;
        }
        match self.rows.get(key) {
            Some((_, row)) => Some(row.clone()),
            None => self.emptied.contains_key(&key.space).then_some(None),
        }
    }

    /// Whether a key of this space that begins with `prefix` changes.
    pub fn changes(&self, space: Space, prefix: &[u8]) -> bool {
        let mut keys = self.rows_of(space).filter_map(|place| row::key_of_place(&place.key).ok());
        let guarded = Guarded::decode(prefix);
        self.emptied.contains_key(&space) || keys.any(|(_, key)| guarded.contains(&key))
    }

    /// The rows of a space that the log changes.
    pub fn rows_of(&self, space: Space) -> impl Iterator<Item = &RowKey> {
        self.rows.keys().filter(move |place| place.space == space)
    }

    /// The command at `place` of `entry` changes these rows.
    pub fn add(&mut self, (entry, place): (Index, usize), changes: &Changes) {
        self.next = (entry, place + 1);
        if changes.is_empty() {
            return;
        }
        if self.by_entry.back().is_none_or(|(last, _)| *last != entry) {
            self.by_entry.push_back((entry, Vec::new()));
        }
        let (_, keys) = self.by_entry.back_mut().expect("just made");
        for change in changes {
            state::progress::note();
            let (key, row) = match change {
                Change::Put(key, row) => (key, Some(row.clone())),
                Change::Delete(key) => (key, None),
                Change::Reset(space) => {
                    self.rows.retain(|key, _| key.space != *space);
                    self.emptied.insert(*space, entry);
                    continue;
                }
            };
            keys.push(key.clone());
            self.rows.insert(key.clone(), (entry, row));
        }
    }

    /// The rows have what this entry changes.
    pub fn applied(&mut self, entry: Index) {
        if self.rows.is_empty() && self.emptied.is_empty() {
            return;
        }
        while let Some((_, keys)) = self.by_entry.pop_front_if(|(index, _)| *index <= entry) {
            for key in keys {
                self.rows.remove_if(&key, |(last, _)| *last <= entry);
            }
        }
        self.emptied.retain(|_, last| *last > entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use state::kv::Bucket;

    fn key(space: u32, key: &'static str) -> RowKey {
        RowKey { space: Space(space), key: Bytes::from_static(key.as_bytes()) }
    }
    fn put(at: &RowKey, row: &'static str) -> Change {
        Change::Put(at.clone(), Bytes::from_static(row.as_bytes()))
    }
    fn row(row: &'static str) -> Option<Option<Bytes>> {
        Some(Some(Bytes::from_static(row.as_bytes())))
    }

    #[test]
    fn the_last_entry_to_change_a_row_counts_until_it_is_applied() {
        let (mut speculation, a, b) = (Speculation::default(), key(1, "a"), key(1, "b"));
        assert_eq!(speculation.next(Index(4)), (Index(5), 0));
        speculation.add((Index(5), 0), &vec![put(&a, "1"), put(&b, "1")]);
        speculation.add((Index(5), 1), &vec![put(&a, "2")]);
        speculation.add((Index(6), 0), &vec![put(&a, "3"), Change::Delete(b.clone())]);
        assert_eq!((speculation.get(&a), speculation.get(&b)), (row("3"), Some(None)));
        speculation.applied(Index(5));
        assert_eq!((speculation.get(&a), speculation.get(&b)), (row("3"), Some(None)));
        speculation.applied(Index(6));
        assert_eq!((speculation.get(&a), speculation.get(&b)), (None, None));
        assert_eq!(speculation.next(Index(6)), (Index(7), 0));
    }

    #[test]
    fn a_range_changes_with_any_key_in_it_until_that_is_applied() {
        let (mut speculation, bucket) = (Speculation::default(), Bucket(3));
        let space = row::space(bucket);
        speculation.add((Index(5), 0), &vec![put(&row::place(bucket, b"job:1"), "1")]);
        assert!(speculation.changes(space, b"job:") && speculation.changes(space, b""));
        assert!(
            !speculation.changes(space, b"job:2")
                && !speculation.changes(row::space(Bucket(4)), b"job:")
        );
        speculation.applied(Index(5));
        assert!(!speculation.changes(space, b"job:"));
        speculation.add((Index(6), 0), &vec![Change::Reset(space)]);
        assert!(speculation.changes(space, b"job:"));
    }

    #[test]
    fn an_emptied_space_has_only_what_comes_later() {
        let (mut speculation, a, b) = (Speculation::default(), key(1, "a"), key(1, "b"));
        speculation.add((Index(5), 0), &vec![put(&a, "1"), Change::Reset(Space(1)), put(&b, "2")]);
        assert_eq!((speculation.get(&a), speculation.get(&b)), (Some(None), row("2")));
        assert_eq!(speculation.get(&key(2, "a")), None);
        speculation.applied(Index(5));
        assert_eq!((speculation.get(&a), speculation.get(&b)), (None, None));
    }
}
