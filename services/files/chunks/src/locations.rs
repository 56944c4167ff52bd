//! Which nodes store a range of bytes.

use crate::blob::Extent;
use crate::store::Store;
use crate::{Error, catalog, reader};
use std::collections::BTreeMap;
use std::ops::Range;

/// How many bytes in a range of `extents` each node can read from its own disk. With an erasure
/// code, that is about an equal share for each node with data fragments.
pub async fn bytes_by_node(
    store: &Store,
    extents: &[Extent],
    range: Range<u64>,
) -> Result<BTreeMap<u64, u64>, Error> {
    let spans = reader::spans(extents, range);
    let blobs = Vec::from_iter(spans.iter().map(|(extent, _)| extent.blob));
    let mut stored = BTreeMap::new();
    for ((_, span), row) in spans.iter().zip(catalog::rows(&store.0.db, &blobs).await?) {
        let Some(row) = row else { continue };
        let data = row.redundancy.data();
        let readable = if row.redundancy.is_erasure_code() { data } else { row.nodes.len() };
        for node in row.nodes.iter().take(readable).flatten() {
            *stored.entry(*node).or_default() += (span.end - span.start) / data as u64;
        }
    }
    Ok(stored)
}
