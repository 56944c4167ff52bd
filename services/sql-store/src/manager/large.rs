//! The manager's part in a large transaction: it chooses the timestamp, and sees to it that all
//! [steps](crate::steps) are written.

use super::Manager;
use super::writer::Replaced;
use crate::layout::{self, Head, Progress, RESERVED_STRIDE, Reserved, Staged};
use crate::message::{CommitRequest, Reply};
use crate::{Error, Options};
use std::sync::Arc;
use tokio::sync::Notify;

/// A transaction that has a reserved timestamp.
pub struct Large {
    pub request: CommitRequest,
    pub is_written: bool,
    /// Notified when its node has ended its steps.
    pub node_is_done: Arc<Notify>,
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

/// Returns when a transaction's node has ended its steps, or has made none for a tick.
pub async fn await_node(manager: &Manager, reserved: Reserved, is_done: &Notify) {
    let mut seen = Some(Progress::default());
    while manager.db.within(manager.options.tick(), is_done.notified()).await.is_none() {
        let progress = layout::read(&manager.db, layout::progress_key(reserved.holder)).await;
        match progress {
            Ok(progress) if progress == seen => return,
            Ok(progress) => seen = progress,
            Err(_) => {}
        }
    }
}

/// Takes the rest of a transaction's steps over from its node, and waits for its publication.
pub async fn publish(manager: &Manager, timestamp: u64) -> Reply {
    let answer = {
        let mut state = manager.state();
        // If it is gone, its outcome is in the records.
        let Some(large) = state.large.get(&timestamp) else { return Reply::Lost };
        large.node_is_done.notify_one();
        let holder = large.request.claim.holder;
        state.await_answer(holder)
    };
    let answer = manager.db.within(manager.options.tick(), answer).await;
    answer.and_then(Result::ok).unwrap_or(Reply::Waiting)
}

/// Writes what is left of a transaction. It has committed, so there is no giving up.
pub async fn write_all(manager: &Manager, reserved: Reserved) -> Result<(), Replaced> {
    let Manager { db, options, steps, .. } = manager;
    while let Err(error) = steps.write(db, options, reserved).await {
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
