//! Where the files of a [`Store`](super::Store) are kept: in a folder, or in memory.

use super::TablesError;
use super::file::{File, Row};
use super::version::Version;

/// See the [module](self).
pub(super) trait Medium: Send + Sync {
    /// Begins a file.
    fn create(&self, id: u64) -> Result<Box<dyn FileWriter + '_>, TablesError>;

    /// Deletes a file, which may be unfinished or missing. If that fails, the next start deletes
    /// it.
    fn remove(&self, id: u64);

    /// Makes a version the one that the next start opens, durably.
    fn publish(&self, version: &Version) -> Result<(), PublishError>;

    /// The size of the published manifest.
    fn manifest_bytes(&self) -> u64;

    /// The free space of the disk.
    fn free_bytes(&self) -> u64;

    /// The size of the reserve.
    fn reserve_bytes(&self) -> u64;

    /// Resizes the reserve. On a full disk, it may grow only partly.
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
    /// The next start opens the previous version.
    NotPublished(TablesError),
    /// The next start may open the previous version or the new one.
    OutcomeUnknown(TablesError),
}
