//! Where the files of a [`Store`](super::Store) are kept: in a folder, or in memory.

use super::TablesError;
use super::file::{File, Row};
use super::version::Version;

/// See the [module](self).
pub(super) trait Medium: Send + Sync {
    /// Begins a file.
    fn create(&self, id: u64) -> Result<Box<dyn FileWriter + '_>, TablesError>;

    /// Deletes a file, which may be unfinished or missing. What stays goes with the next start.
    fn remove(&self, id: u64);

    /// Makes a version the one that the next start opens, durably.
    fn publish(&self, version: &Version) -> Result<(), PublishError>;

    /// The size of the published manifest.
    fn manifest_bytes(&self) -> u64;

    /// The free space of the disk.
    fn free_bytes(&self) -> u64;

    /// The size of the reserve.
    fn reserve_bytes(&self) -> u64;

    /// Changes that size. On a full disk the reserve may grow by a part of the difference.
    fn resize_reserve(&self, bytes: u64) -> Result<(), TablesError>;
}

/// Writes one file.
pub(super) trait FileWriter {
    /// Rows come in strictly ascending order.
    fn write(&mut self, row: Row) -> Result<(), TablesError>;

    /// Makes the file durable, after at least one row. Its summary is a guess.
    fn finish(self: Box<Self>) -> Result<File, TablesError>;
}

/// Why a version was not published.
pub(super) enum PublishError {
    /// The next start opens the version before.
    NotPublished(TablesError),
    /// It may open either of the two.
    OutcomeUnknown(TablesError),
}
