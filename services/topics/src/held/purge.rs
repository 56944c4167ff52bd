//! Deletes the rows of a deleted topic.
//!
//! A merge that brings the topic back would take any row that is left for newer state, and skip the
//! messages of its backup.

use super::rows::{self, BUCKET};
use super::{MESSAGES_PER_COMMIT, State, Waiting};
use crate::Result;
use handle::db::{Database, Range, Transaction};

/// Nobody may still be sending to the topic, or a timer could outlive its record.
///
/// The timers of committed messages stay. They are due, and go when they fire.
pub async fn all(db: &Database, topic: u128) -> Result<()> {
    for state in [State::Delayed, State::Half] {
        let mut range = Range::prefix(rows::prefix(state.tag(), topic)).limit(MESSAGES_PER_COMMIT);
        loop {
            let page = &db.range(&BUCKET, &range).await?;
            let Some((last, _)) = page.last() else { break };
            let remove = |txn: Transaction| async move {
                for (_, row) in page {
                    rows::remove(&txn, topic, &Waiting::decode(state, row.clone())?);
                }
                Result::Ok(())
            };
            db.transact(remove).await?;
            range = range.after(last);
        }
    }
    for tag in rows::TAGS_BY_TOPIC {
        db.delete_range(&BUCKET, &Range::prefix(rows::prefix(tag, topic))).await?;
    }
    // Writing would create the bucket in a cluster that has never held a message.
    if db.get(&BUCKET, rows::restore_mark(topic)).await?.is_some() {
        db.delete(&BUCKET, rows::restore_mark(topic)).await?;
    }
    Ok(())
}
