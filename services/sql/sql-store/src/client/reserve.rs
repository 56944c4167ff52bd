//! Limits what deletes write on full disks.
//!
//! They may use the disks' reserve, but their events hold the deleted rows, so they free nothing
//! until the feed is trimmed. Without a limit they would use up the reserve, which the trim needs too.

use crate::{Error, Result};
use handle::db::Database;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The bytes of events that one node commits until the disks have room again.
const EVENT_BYTES_MAX: usize = 2 << 20;

/// How many bytes of events this node has committed since the disks are full.
#[derive(Default)]
pub struct ReserveUse(AtomicUsize);

impl ReserveUse {
    /// Counts the events of a commit, or refuses them.
    pub fn add(&self, db: &Database, bytes: usize) -> Result<()> {
        if db.check_room().is_ok() {
            self.0.store(0, Relaxed);
        } else if bytes > 0 && self.0.fetch_add(bytes, Relaxed) >= EVENT_BYTES_MAX {
            return Err(Error::DiskFull);
        }
        Ok(())
    }
}
