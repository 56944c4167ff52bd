//! Finds and awaits the uncommitted writes of other sessions, without keeping a lock.
//!
//! An uncommitted write lies in the memory of its node, so no read finds it. But its key is locked
//! exclusively, and the manager can tell where in a range the first such lock is.

use crate::client::snapshots;
use crate::lock::Target;
use crate::message::{Reply, Request};
use crate::{Direction, Error, Mode, Result, Transaction, Wait, layout};
use base::KeyRange;

/// What the manager knew about some ranges at one instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Writers {
    /// The position of a range, and the first keys in it that may have an uncommitted write. No key
    /// before them had one, in this range or in an earlier one.
    pub first: Option<(usize, KeyRange)>,
    /// The timestamp of the last commit.
    pub timestamp: u64,
}

impl Writers {
    /// Searches ranges in the given order, and each of them in `direction`.
    pub async fn find(
        txn: &Transaction,
        ranges: &[KeyRange],
        direction: Direction,
    ) -> Result<Writers> {
        let (session, backward) = (txn.session(), direction == Direction::Backward);
        let (session_id, stored) = (session.id(), ranges.iter().map(layout::data_range).collect());
        let request = Request::FindWriter { session: session_id, ranges: stored, backward };
        txn.take_deferred_locks().await?;
        match snapshots::call(&session.client, (request, None)).await? {
            Reply::Writer { timestamp, first } => {
                txn.note_writers();
                let first = first.map(|(at, range)| (at as usize, layout::plain_range(&range)));
                Ok(Writers { first, timestamp })
            }
            other => Err(other.into_error()),
        }
    }

    /// Waits until the sessions that have locked keys of these ranges exclusively have released
    /// them. Returns the timestamp of the last commit by then.
    pub async fn wait(txn: &Transaction, ranges: &[KeyRange], wait: Wait) -> Result<u64> {
        let holder = txn.session().new_holder();
        let targets: Vec<Target> = ranges.iter().map(Target::range).collect();
        let granted = holder.lock(&targets, Mode::Shared, wait.without_skip()).await;
        holder.abandon().await;
        if granted.as_ref().is_err_and(Error::ends_transaction) {
            txn.rollback().await;
        }
        Ok(granted?.applied.timestamp)
    }
}
