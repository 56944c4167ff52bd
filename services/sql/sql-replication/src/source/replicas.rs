//! Remembers how far each replica and change-capture tool has read, also after it has disconnected.
//!
//! A client is known by its server id. Its record has what was sent to it, which can be a little more
//! than it has stored. The records are plain rows beside the feed, and need no transaction.

use crate::database_error;
use handle::db::{ClusterVersion, Database, Range};
use serde::{Deserialize, Serialize};
use sql_store::FEED_READERS;
use sql_store::restore::BUCKET;
use sql_types::Result;
use std::time::Duration;
use tokio::sync::watch;

/// The least and the most time between two writes of a connected client's record.
const PAUSE: Duration = Duration::from_secs(5);
const REFRESH: Duration = Duration::from_secs(600);
/// The most records that are read.
const LISTED_MAX: usize = 1_000;

/// A client that follows the binlog, or once did.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    /// Its `server_id`.
    pub server_id: u32,
    /// Where it has connected from.
    pub host: String,
    /// The sequence number of the first transaction that it has not got whole.
    pub next: u64,
    /// When it was last known to be connected, since the Unix epoch.
    pub seen: Duration,
    /// The `server_id` of this cluster at that time, which a restore changes.
    pub source_id: u32,
}

/// All records.
pub async fn list(db: &Database) -> Result<Vec<Record>> {
    let all = Range::prefix(vec![FEED_READERS]).limit(LISTED_MAX);
    let rows = db.range(&BUCKET, &all).await.map_err(database_error)?;
    rows.iter().map(|(_, row)| crate::decode(row)).collect()
}

/// Deletes a record.
pub async fn forget(db: &Database, server_id: u32) -> Result<()> {
    db.delete(&BUCKET, key(server_id)).await.map_err(database_error)
}

/// Keeps a record current with the positions that it is sent, until the sender is dropped.
pub(super) fn track(db: &Database, mut record: Record) -> watch::Sender<u64> {
    let ((sender, mut positions), own) = (watch::channel(record.next), db.clone());
    db.spawn(async move {
        loop {
            record.next = *positions.borrow_and_update();
            let is_stored = store(&own, &mut record).await;
            own.sleep(PAUSE).await;
            let wait = if is_stored { REFRESH } else { PAUSE };
            if let Some(Err(_)) = own.within(wait, positions.changed()).await {
                return;
            }
        }
    });
    sender
}

/// A cluster that has only been read must stay empty for a restore, so the first position is left out.
async fn store(db: &Database, record: &mut Record) -> bool {
    if record.next <= 1 || db.cluster_version() < ClusterVersion::V0_5 {
        return false;
    }
    let Ok(now) = db.time().await else { return false };
    record.seen = now;
    db.set(&BUCKET, key(record.server_id), crate::encode(record)).await.is_ok()
}

fn key(server_id: u32) -> Vec<u8> {
    [&[FEED_READERS][..], &server_id.to_be_bytes()].concat()
}
