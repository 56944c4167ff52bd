//! Finds out from the records of batches whether a transaction has committed.

use crate::layout::{self, BATCHES, BUCKET, BatchRecord, Field, HolderId};
use crate::{Committed, Result};
use handle::db::Database;
use std::collections::BTreeMap;

/// The commits of some holders, after the timestamp `since` and up to `until`. Those up to the
/// horizon may be missing.
pub async fn find(
    db: &Database,
    since: u64,
    until: u64,
    is_wanted: impl Fn(HolderId) -> bool,
) -> Result<BTreeMap<HolderId, Committed>> {
    let mut range = layout::numbered_range(BATCHES, since + 1, until + 1).limit(256);
    let mut found = BTreeMap::new();
    loop {
        let page = db.range(&BUCKET, &range).await?;
        let Some((last, _)) = page.last() else { return Ok(found) };
        range = range.after(last.clone());
        for (_, record) in page {
            let outcomes = BatchRecord::decode(record)?.outcomes;
            found.extend(outcomes.into_iter().filter(|(holder, _)| is_wanted(*holder)));
        }
    }
}
