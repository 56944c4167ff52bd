//! Reads the first rows of the scans that a join has started for a batch of its outer rows.
//!
//! A request costs far more than a key. So all lookups by key share one request, and so do the rows
//! of all index entries. Ranges share one if they lie close together.

use bytes::Bytes;
use futures_util::future::try_join_all;
use sql_store::{Transaction, View};
use sql_types::Result;

use super::ScanCursor;
use crate::errors::store_error;
use crate::exec::found::Found;
use crate::exec::reads::found_points;
use crate::exec::span::SHORT_PAGE_ROWS;

/// Half of the first page of a scan that is wanted only until some rows pass its filter.
const FILTERED_STEP: usize = 8;

/// The scans must be of one table, and read without locks.
pub(in crate::exec) async fn prefetch(
    scans: &mut [ScanCursor<'_>],
    transaction: &Transaction,
) -> Result<()> {
    assert!(
        scans.iter().all(|scan| scan.reader.locking.is_none()),
        "a locking read is never batched"
    );
    let readers = scans.iter().map(|scan| &scan.reader).filter(|reader| reader.reads_ahead);
    let spans = readers.filter_map(|reader| reader.spans.front()).filter(|span| !span.point);
    let ranges = Vec::from_iter(spans.map(|span| &span.range));
    transaction.read_ahead(&ranges).await.map_err(store_error)?;
    let pages = first_pages(scans, transaction).await?;
    let lacking =
        scans.iter().zip(&pages).filter(|(scan, (rows, points))| scan.lacks_rows(rows, *points));
    let keys = lacking.flat_map(|(_, (rows, _))| rows).map(|row| row.key.clone());
    let keys: Vec<Bytes> = keys.collect();
    let mut stored = get_many(&keys, transaction).await?;
    for (scan, (rows, points)) in scans.iter_mut().zip(pages) {
        let lacks_rows = scan.lacks_rows(&rows, points);
        let stored = lacks_rows.then(|| stored.by_ref().take(rows.len()).collect());
        scan.queue((rows, points), stored)?;
    }
    Ok(())
}

/// Returns what `Reader::read` gives for each of the scans.
async fn first_pages(
    scans: &mut [ScanCursor<'_>],
    transaction: &Transaction,
) -> Result<Vec<(Vec<Found>, bool)>> {
    let (mut points, mut keys, mut ranges) = (Vec::new(), Vec::new(), Vec::new());
    for scan in &mut *scans {
        scan.reader.step = match (scan.reader.wanted, &scan.scan.filter) {
            (None, _) => SHORT_PAGE_ROWS,
            (Some(_), Some(_)) => FILTERED_STEP,
            (Some(_), None) => 0,
        };
        if scan.reader.has_points_next() {
            let (index, own) = scan.reader.take_points();
            keys.extend_from_slice(&own);
            points.push(Some((index, own)));
        } else {
            points.push(None);
            ranges.push(scan.reader.read(transaction));
        }
    }
    let mut values = get_many(&keys, transaction).await?;
    let mut ranges = try_join_all(ranges).await?.into_iter();
    let pages = scans.iter().zip(points).map(|(scan, points)| match points {
        Some((index, keys)) => {
            Ok((scan.reader.rows_of(index, found_points(keys, &mut values))?, true))
        }
        None => Ok(ranges.next().unwrap_or_default()),
    });
    pages.collect()
}

async fn get_many(
    keys: &[Bytes],
    transaction: &Transaction,
) -> Result<std::vec::IntoIter<Option<Bytes>>> {
    if keys.is_empty() {
        return Ok(Vec::new().into_iter());
    }
    Ok(transaction.get_many(keys, View::Snapshot).await.map_err(store_error)?.into_iter())
}
