//! Messages that the snapshot has in a queue of SQL, and whose batches were deleted before the copy.
//!
//! No saved stamp says how many of them the partition had in the snapshot. But the running cluster
//! shows how many it has deleted by now: all before its first remaining stamp, or, if it has none and
//! has delivered all messages of the snapshot, all of those. A restored cluster skips that many, but
//! no more than fit the deleted offsets of the snapshot. So no message is sent twice, and only
//! messages that the original has deleted are missing. If SQL is the partition's only producer, these
//! are exactly the ones that it had in the snapshot.

use super::cut::{Cut, items};
use super::export::read;
use super::{Page, malformed, send, sql_messages_path};
use crate::Topic;
use crate::commits::{Deleted, STAMPS};
use handle::db::log::LogId;
use kit::cli::Session;
use kit::cli::report::Failed;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// How long the messages of the snapshot may take to reach their partition.
const ARRIVAL_WAIT: Duration = Duration::from_secs(30);
/// The sequence numbers of stamps wrap around at this.
const SEQUENCES: u64 = 1 << 31;

/// What a restored cluster must skip if the saved partition begins at `start`. It is unknown if
/// compaction may have removed stamps too, or if the node or the delivery does not tell.
pub fn find(
    session: &dyn Session,
    cut: &Cut,
    (topic, log): (&Topic, LogId),
    start: u64,
) -> Result<Option<Deleted>, Failed> {
    let (cursor, timestamp) = (cut.queued[&log], cut.last_commit());
    if topic.config.is_compacted() {
        return Ok(None);
    }
    let target = format!("{}?timestamp={timestamp}", sql_messages_path(&topic.name, log.partition));
    let fitting = start.min(cut.partitions[&log].bounds.end).saturating_sub(cursor.offset);
    let (began, mut offset) = (Instant::now(), start);
    let count = loop {
        // This is asked first, so that no batch of theirs can follow the ones that are read.
        let Some(answer) = send(session, "GET", &target, None)? else { return Ok(None) };
        if let Some(sequence) = next_stamp(session, (topic, log), &mut offset)? {
            break sequence.wrapping_sub(cursor.released) % SEQUENCES;
        } else if answer["arrived"] == true {
            break fitting;
        } else if began.elapsed() > ARRIVAL_WAIT {
            return Ok(None);
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    let released = cursor.released + count.min(fitting);
    Ok(Some(Deleted { producer: cursor.producer, timestamp, released }))
}

/// Passes it to the cluster, unless the page's topic is not there.
pub fn restore(session: &dyn Session, page: &Page, deleted: &Deleted) -> Result<(), Failed> {
    let body = json!({"id": page.id, "deleted": serde_json::to_value(deleted).map_err(malformed)?});
    let target = sql_messages_path(&page.topic, page.partition);
    send(session, "POST", &target, Some(&body)).map(drop)
}

/// Reads on to the partition's next stamp and returns its sequence number, or to its present end.
fn next_stamp(
    session: &dyn Session,
    (topic, log): (&Topic, LogId),
    offset: &mut u64,
) -> Result<Option<u64>, Failed> {
    let mut end = None;
    while end.is_none_or(|end| *offset < end) {
        let (page, answer) = read(session, topic, log, *offset, true)?;
        let is_stamp = |it: &&Value| it[1].as_u64().is_some_and(|id| STAMPS.contains(&id));
        if let Some(stamped) = items(&answer["producers"]).find(is_stamp) {
            return Ok(Some(stamped[3].as_u64().unwrap_or(0)));
        }
        end = end.or(Some(answer["end"].as_u64().unwrap_or(0)));
        *offset = page.next.max(*offset);
    }
    Ok(None)
}
