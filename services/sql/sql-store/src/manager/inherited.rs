//! The stored locks of large transactions that have committed and are not published.
//!
//! Their node may be gone by the next takeover, so nobody could report them. With this record, the
//! successor serves other transactions while such a one is written. Without it, it finishes that
//! transaction first, which is always safe. So no failure to store or delete a record is an error.
//!
//! A [restore](crate::restore) needs them finished first, and leaves out the keys below `local/`.

use super::locks::StoredLocks;
use super::tenure::ELECTIONS;
use crate::Result;
use crate::layout::{Field, Head, HolderId};
use handle::db::{Database, Range};
use std::collections::BTreeMap;

const PREFIX: &str = "local/sql/large/";

/// Call this before the write that commits the transaction.
pub async fn store(db: &Database, record: &StoredLocks) {
    let _ = db.set(&ELECTIONS, key(record.claim.holder), record.encode()).await;
}

/// Deletes a record in the background.
pub fn discard(db: &Database, holder: HolderId) {
    let own = db.clone();
    db.spawn(async move { _ = own.delete(&ELECTIONS, key(holder)).await });
}

/// Returns the records of the head's reserved transactions, and deletes the others.
pub async fn load(db: &Database, head: &Head) -> Result<BTreeMap<HolderId, StoredLocks>> {
    let mut found = BTreeMap::new();
    // Before the slots are open, the next commit may have to be applied alone.
    if head.issued.is_none() {
        return Ok(found);
    }
    for (key, record) in db.range(&ELECTIONS, &Range::prefix(PREFIX)).await? {
        let is_reserved = |record: &StoredLocks| {
            head.reserved.iter().any(|reserved| reserved.holder == record.claim.holder)
        };
        match StoredLocks::decode(record).ok().filter(is_reserved) {
            Some(record) => _ = found.insert(record.claim.holder, record),
            None => _ = db.delete(&ELECTIONS, key).await,
        }
    }
    Ok(found)
}

fn key(HolderId { client, number }: HolderId) -> String {
    format!("{PREFIX}{client}/{number}")
}
