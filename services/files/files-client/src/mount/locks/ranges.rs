//! The locks that the programs of one mount have on one file.

use crate::client::lease::Mode;

/// The last byte of a lock that reaches to the end of the file.
pub const END: u64 = i64::MAX as u64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lock {
    /// The kernel's name for a process, or for the open file of a `flock`.
    pub owner: u64,
    /// The open file through which it was taken.
    pub handle: u64,
    pub process: u32,
    pub first: u64,
    pub last: u64,
    /// `None` in a request to unlock.
    pub mode: Option<Mode>,
}

/// The locks of one owner never overlap.
#[derive(Debug, Default)]
pub struct Ranges(Vec<Lock>);

impl Ranges {
    /// The locks of other owners that are in the way of this one.
    pub fn conflicts(&self, new: Lock) -> impl Iterator<Item = &Lock> {
        self.0.iter().filter(move |old| {
            let is_exclusive = old.mode.max(new.mode) == Some(Mode::Exclusive);
            old.owner != new.owner && old.first <= new.last && new.first <= old.last && is_exclusive
        })
    }

    /// Replaces what the owner has in this range.
    pub fn set(&mut self, mut new: Lock) {
        let touches = |old: &mut Lock| {
            old.owner == new.owner
                && old.first <= new.last.saturating_add(1)
                && new.first <= old.last.saturating_add(1)
        };
        for old in Vec::from_iter(self.0.extract_if(.., touches)) {
            if old.mode == new.mode {
                (new.first, new.last) = (new.first.min(old.first), new.last.max(old.last));
                continue;
            }
            if old.first < new.first {
                self.0.push(Lock { last: new.first - 1, ..old });
            }
            if old.last > new.last {
                self.0.push(Lock { first: new.last + 1, ..old });
            }
        }
        self.0.extend(new.mode.map(|_| new));
    }

    pub fn remove(&mut self, selects: impl Fn(&Lock) -> bool) {
        self.0.retain(|lock| !selects(lock));
    }

    /// The mode of the strongest lock.
    pub fn mode(&self) -> Option<Mode> {
        self.0.iter().filter_map(|lock| lock.mode).max()
    }
}
