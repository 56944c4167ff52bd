//! Compares two ways to drop a part of a shard: deleting its keys, or moving the keys behind it to a
//! new shard and emptying the old one.

use base::KeyRange;
use handle::db::{Error, Page};

pub const PAGE_KEYS: usize = 4_096;
// Costs are counted in deletions of a key.
const SPLIT_COST: usize = 20_000;
const MOVED_KEY_COST: usize = 4;
const MOVED_BYTES_FOR_COST: usize = 256;

/// Reads a `page` of both ranges by turns, so that it stops at the end of the cheaper one.
pub async fn is_moving_cheaper<F: Future<Output = Result<Page, Error>>>(
    mut dropped: KeyRange,
    behind: KeyRange,
    page: impl Fn(KeyRange) -> F,
) -> Result<bool, Error> {
    let (mut deleting, mut moving, mut behind) = (0, SPLIT_COST, Some(behind));
    loop {
        if deleting <= moving {
            let page = page(dropped.clone()).await?;
            let Some(next) = page.next else { return Ok(false) };
            (dropped.start, deleting) = (next, deleting + page.entries.len());
        } else if let Some(keys) = behind {
            let page = page(keys.clone()).await?;
            let bytes: usize = page.entries.iter().map(|(_, value)| value.len()).sum();
            moving += page.entries.len() * MOVED_KEY_COST + bytes / MOVED_BYTES_FOR_COST;
            behind = page.next.map(|start| KeyRange { start, ..keys });
        } else {
            return Ok(true);
        }
    }
}
