//! Keeps the name of a file that was created with `O_EXCL` until its object exists.
//!
//! The object appears only when the file is closed. An empty object could hold its place, but S3
//! clients and event notifications would take that for the file, and `cp` and `tar` create every
//! file with `O_EXCL`. So the mount takes a lease on the name. If it loses that lease, the upload
//! still replaces nothing, because it is conditional.

use super::{Result, Tree, errno};
use crate::client::lease::{Mode, Outcome};
use fuser::Errno;

impl Tree<'_> {
    /// Returns the number of the lease, or `EEXIST` if the name is reserved or has an object.
    pub(super) fn reserve_for_file(&mut self, key: &str) -> Result<u64> {
        let lease = self.reserve(key, Mode::Exclusive)?;
        // The last holder may have stored its file since the kernel looked the name up.
        let found = self.head(key);
        let reserved = found.and_then(|found| found.map_or(Ok(lease), |_| Err(Errno::EEXIST)));
        reserved.inspect_err(|_| self.end_lease(lease))
    }

    /// Runs a request that itself fails if the name has an object. Such requests need not exclude
    /// each other.
    pub(super) fn unless_reserved<T>(
        &mut self,
        key: &str,
        create: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let lease = self.reserve(key, Mode::Shared)?;
        let created = create(self);
        self.end_lease(lease);
        created
    }

    /// Ends the reservation of an inode, if it has one.
    pub(super) fn end_reservation(&mut self, number: u64) {
        if let Some(lease) = self.all.get_mut(&number).and_then(|it| it.reservation.take()) {
            self.end_lease(lease);
        }
    }

    /// The same for the inode that has a key.
    pub(super) fn end_reservation_of(&mut self, key: &str) {
        if let Some(&number) = self.names.get(key) {
            self.end_reservation(number);
        }
    }

    fn reserve(&mut self, key: &str, mode: Mode) -> Result<u64> {
        let (lease, url, leases) = (self.next_number(), self.url(key), &self.shared.reservations);
        match self.remote(|_| leases.set(lease, &url, mode)).map_err(errno)? {
            Outcome::Done => Ok(lease),
            Outcome::Busy(_) => Err(Errno::EEXIST),
            Outcome::Lost => Err(Errno::EIO),
        }
    }

    fn end_lease(&mut self, lease: u64) {
        let leases = &self.shared.reservations;
        self.remote(|_| leases.release(lease));
    }
}
