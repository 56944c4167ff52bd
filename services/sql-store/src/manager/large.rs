//! The manager's part in a large transaction: it chooses the timestamp, and sees to it that all
//! [steps](super::steps) are written.

use super::writer::Replaced;
use super::{Manager, steps};
use crate::layout::{Head, Reserved, Staged};
use crate::message::CommitRequest;
use crate::{Error, KeyRange, Options};

/// Reserved timestamps are multiples of this, which keeps those of the smallest transactions apart.
const RESERVED_STRIDE: u64 = 64;

/// A transaction that has a reserved timestamp.
pub struct Large {
    pub request: CommitRequest,
    pub is_written: bool,
}

/// Timestamps are published in order. The distance grows with the square of the size, so the stream
/// of smaller transactions that finish meanwhile does not use it up.
pub fn choose_timestamp(head: &Head, last: u64, staged: Staged, options: &Options) -> u64 {
    let chunks = (staged.write_chunks + staged.event_chunks).min(1 << 14);
    let wanted = last + 1 + chunks * chunks * options.timestamps_ahead;
    let mut timestamp = wanted.next_multiple_of(RESERVED_STRIDE);
    // One of about the same size must leave as many timestamps for the time after its publication.
    let distance = (wanted - last).next_multiple_of(RESERVED_STRIDE);
    while head.reserved.iter().any(|other| other.timestamp.abs_diff(timestamp) < distance / 2) {
        timestamp += distance;
    }
    timestamp
}

/// Writes what is left of a transaction. It has committed, so there is no giving up.
pub async fn write_all(
    manager: &Manager,
    reserved: Reserved,
    mut unread: Vec<KeyRange>,
) -> Result<(), Replaced> {
    let Manager { db, options, .. } = manager;
    while let Err(error) = steps::write(manager, reserved, &std::mem::take(&mut unread)).await {
        let is_current = manager.confirm().await.is_ok();
        if manager.stop.is_set() {
            return Err(Replaced);
        }
        let mut pause = options.tick() / 10;
        if let (Error::Internal(why), true) = (error, is_current) {
            tracing::error!("a committed SQL transaction cannot be applied yet: {why}");
            pause = options.client_timeout;
        }
        db.sleep(pause).await;
    }
    Ok(())
}
