//! Deletes the rows of a deleted topic.

use super::rows::{self, BUCKET, Clock, Timer};
use super::{MESSAGES_PER_COMMIT, State, Waiting};
use crate::Result;
use crate::catalog::tombstone::{Tombstone, is_gone};
use handle::db::{self, Database, Range, Transaction};
use std::collections::BTreeMap;

/// How many timers are read at once.
const PAGE_ROWS: usize = 1_000;

/// Nobody may still be sending to the topic, or a timer could outlive its record.
///
/// The timers of committed messages stay. They are due, and go when they fire.
pub async fn messages(tombstone: &Tombstone) -> Result<()> {
    let topic = tombstone.topic;
    for state in [State::Delayed, State::Half] {
        let mut range = Range::prefix(rows::prefix(state.tag(), topic)).limit(MESSAGES_PER_COMMIT);
        loop {
            let page = tombstone.db.range(&BUCKET, &range).await?;
            let Some((last, _)) = page.last() else { break };
            let remove = |txn: &Transaction| {
                for (_, row) in &page {
                    rows::remove(txn, topic, &Waiting::decode(state, row.clone())?);
                }
                Ok(())
            };
            tombstone.commit(&remove).await?;
            range = range.after(last);
        }
    }
    for tag in rows::TAGS_BY_TOPIC {
        tombstone.delete_rows(&BUCKET, &rows::prefix(tag, topic)).await?;
    }
    tombstone.delete_rows(&BUCKET, &rows::restore_mark(topic)).await
}

/// Reads the timers of all topics, and so also finds those to which no row leads.
pub async fn timers(db: &Database, deleted: &[Tombstone]) -> Result<()> {
    let by_id = BTreeMap::from_iter(deleted.iter().map(|it| (it.topic.to_be_bytes(), it)));
    for clock in [Clock::Release, Clock::Check] {
        let mut range = Range::prefix(vec![clock as u8]).limit(PAGE_ROWS);
        loop {
            let page = db.range(&BUCKET, &range).await?;
            let Some((last, _)) = page.last() else { break };
            range = range.after(last);
            let mut keys: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for (key, _) in page {
                if let Some(id) = key.last_chunk::<16>().filter(|id| by_id.contains_key(*id)) {
                    keys.entry(*id).or_default().push(key);
                }
            }
            for (id, keys) in keys {
                by_id[&id].delete_keys(&BUCKET, keys).await?;
            }
        }
    }
    Ok(())
}

/// Deletes due timers of one partition with their messages. Fails if the topic is back.
pub(super) async fn discard(db: &Database, clock: Clock, due: &[Timer]) -> Result<()> {
    for some in due.chunks(MESSAGES_PER_COMMIT) {
        let discard = |txn: Transaction| async move {
            let Timer { topic, partition, .. } = some[0];
            if !is_gone(&txn, topic).await? {
                return Err(db::Error::Conflict.into());
            }
            for timer in some {
                txn.delete(&BUCKET, timer.key(clock));
                rows::keys_of(topic, timer.id).for_each(|key| txn.delete(&BUCKET, key));
                timer.delete_body(&txn);
            }
            txn.delete(&BUCKET, rows::key(rows::NEXT_IDS, topic, partition.into()));
            Result::Ok(())
        };
        db.transact(discard).await?;
    }
    Ok(())
}
