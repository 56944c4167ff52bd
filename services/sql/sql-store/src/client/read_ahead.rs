//! Brings many short ranges into the cache by one scan that skips.
//!
//! Where the ranges lie close together, reading the rows between them costs less than a request for
//! each. The scan begins each page at the next range that it has not reached, and gives up as soon as
//! a page has not paid.

use crate::client::scan::Amount;
use crate::{Direction, Result, Transaction, View, locked};
use base::KeyRange;

/// With fewer ranges, a page that does not pay would be a large part of their cost.
const RANGES_MIN: usize = 8;
/// A request costs more than reading this much.
const REQUEST: Amount = Amount { keys: 64, bytes: 32 << 10 };

pub async fn read_ahead(txn: &Transaction, ranges: &[&KeyRange]) -> Result<()> {
    if ranges.len() < RANGES_MIN {
        return Ok(());
    }
    let Some(pin) = txn.source(View::Snapshot).await? else { return Ok(()) };
    let (tail, timestamp) = (&txn.session().client.tail, pin.snapshot.timestamp);
    let is_cached = |range: &KeyRange| locked(tail).ranges().has_start(range, timestamp);
    let mut missing = ranges.to_vec();
    missing.retain(|it| !it.is_empty() && !is_cached(it));
    missing.sort_unstable_by(|one, other| one.start.cmp(&other.start));
    let (mut rest, mut page_rows) = (&missing[..], REQUEST.keys);
    while rest.len() >= RANGES_MIN && locked(tail).keeps_ranges(timestamp) {
        let keys = KeyRange { start: rest[0].start.clone(), end: rest[rest.len() - 1].end.clone() };
        let scan = txn.scan(keys, Direction::Forward, View::Snapshot).expecting(page_rows);
        let read = Box::pin(scan.cache_page()).await?;
        let reached = rest.iter().take_while(|range| is_cached(range)).count();
        if reached < 2 || read.keys > reached * REQUEST.keys || read.bytes > reached * REQUEST.bytes
        {
            break;
        }
        rest = &rest[reached..];
        // At worst, the next page is wasted. It may cost a few times what this one has saved.
        page_rows = (4 * page_rows).min(rest.len() * REQUEST.keys);
        page_rows = page_rows.min(crate::client::scan::rows_that_fit(read));
    }
    Ok(())
}
