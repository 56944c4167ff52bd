//! Decides when tombstones are merged with the rows that they delete, while the disk has room.
//!
//! Leveled compaction moves data down only when a level is too large. Tombstones are small, so they
//! could rest above their rows for good. A *purge* takes everything to the last level, where both
//! go. It reads all rows, so it waits until something has paid for that: tombstones that are an
//! eighth of the rows, reads that have passed as many tombstones as there are rows, or a request.

/// Fewer tombstones than this are never worth a purge that nobody asked for.
const TOMBSTONES_MIN: u64 = 64;
/// A purge begins with one tombstone in so many rows.
const DENSE: u64 = 8;

/// The tables in the numbers that decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Census {
    /// Rows, versions and tombstones, counted each.
    pub rows: u64,
    pub tombstones: u64,
    /// The oldest and the newest generation that may be read.
    pub generations: (u64, u64),
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Purge {
    /// Tombstones that reads have passed since the last purge.
    passed: u64,
    /// A purge is wanted once there is a newer generation than this.
    requested_after: Option<u64>,
    /// While one is under way, it goes on until no more than so many tombstones are left.
    goal: Option<u64>,
    /// The generations at the end of the last one. Until they change, another would free nothing.
    ended_at: Option<(u64, u64)>,
}

impl Purge {
    pub fn add_passed(&mut self, tombstones: u64) {
        self.passed += tombstones;
    }

    pub fn request(&mut self, newest: u64) {
        self.requested_after = Some(newest);
    }

    /// Whether to do a piece now.
    pub fn is_due(&mut self, census: Census) -> bool {
        let Census { rows, tombstones, generations } = census;
        if self.goal.is_none() && self.ended_at != Some(generations) {
            let is_requested = self.requested_after.take_if(|it| *it < generations.1).is_some();
            let is_paid = tombstones * DENSE > rows || self.passed > rows;
            if is_requested || is_paid && tombstones >= TOMBSTONES_MIN {
                (self.goal, self.passed) = (Some(tombstones / DENSE), 0);
            }
        }
        self.goal = self.goal.filter(|goal| tombstones > *goal);
        self.goal.is_some()
    }

    /// The purge can do no more.
    pub fn end(&mut self, census: Census) {
        (self.goal, self.ended_at) = (None, Some(census.generations));
    }
}
