//! Reads a range of bytes from a series of blobs.

use crate::blob::{BlobId, Extent, FragmentId};
use crate::catalog::{self, Row};
use crate::store::{Pin, Store};
use crate::{Error, erasure, transfer};
use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use handle::Task;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// How many fragments are fetched beyond the one that the caller gets, unless it wants fewer.
pub const READ_AHEAD: usize = 2;
/// After this time without an answer, one more node is asked.
const HEDGE_AFTER: Duration = Duration::from_secs(1);

/// An open range. Its blobs are not collected while it exists, even if they lose their references.
pub struct Reader {
    store: Store,
    /// What is yet to be requested: a range of each blob.
    spans: VecDeque<(BlobId, Arc<Row>, Range<u64>)>,
    in_flight: VecDeque<Task<Result<Bytes, Error>>>,
    _pin: Pin,
}

impl Reader {
    pub(crate) async fn open(
        store: &Store,
        extents: &[Extent],
        range: Range<u64>,
        must_be_referenced: bool,
    ) -> Result<Option<Reader>, Error> {
        let wanted = spans(extents, range);
        let blobs: Vec<BlobId> = wanted.iter().map(|(extent, _)| extent.blob).collect();
        let _pin = store.pin(blobs.clone());
        let rows = catalog::rows(&store.0.db, &blobs).await?;
        let span = |((extent, span), row): ((Extent, Range<u64>), Option<Row>)| {
            let row = row.filter(|row| row.size == extent.size && row.is_placed())?;
            (row.references > 0 || !must_be_referenced).then(|| (extent.blob, Arc::new(row), span))
        };
        let spans: Option<_> = wanted.into_iter().zip(rows).map(span).collect();
        let store = store.clone();
        Ok(spans.map(|spans| Reader { store, spans, in_flight: VecDeque::new(), _pin }))
    }

    /// The next bytes, at most 1 MiB, or `None` at the end. They have passed their checksum.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        self.next_with(READ_AHEAD).await
    }

    /// The same, and it fetches up to `ahead` further fragments meanwhile.
    pub async fn next_with(&mut self, ahead: usize) -> Result<Option<Bytes>, Error> {
        while self.in_flight.len() <= ahead && self.request_next() {}
        match self.in_flight.pop_front() {
            Some(task) => task.await.map(Some),
            None => Ok(None),
        }
    }

    /// How many fragments it holds, or is fetching, beyond those that it has returned.
    pub fn ahead(&self) -> usize {
        self.in_flight.len()
    }

    /// How many bytes it has not begun to fetch.
    pub fn unrequested_bytes(&self) -> u64 {
        self.spans.iter().map(|(_, _, span)| span.end - span.start).sum()
    }

    /// Requests the next fragment, and returns whether there was one.
    fn request_next(&mut self) -> bool {
        let Some((blob, row, span)) = self.spans.pop_front() else { return false };
        let full_chunk = row.redundancy.chunk_bytes() as u64;
        let (chunk, in_chunk) = (span.start / full_chunk, span.start % full_chunk);
        let chunk_bytes = full_chunk.min(row.size - chunk * full_chunk);
        let fragment_bytes = row.redundancy.fragment_bytes(chunk_bytes as usize) as u64;
        let (slot, from) = (in_chunk / fragment_bytes, in_chunk % fragment_bytes);
        let length = (fragment_bytes - from).min(span.end - span.start);
        if span.start + length < span.end {
            self.spans.push_front((blob, Arc::clone(&row), span.start + length..span.end));
        }
        let store = self.store.clone();
        let id = FragmentId { blob, slot: slot as u8, chunk: chunk as u32 };
        self.in_flight.push_back(self.store.0.db.spawn(async move {
            let bytes = match fetch(&store, &row, id).await {
                Ok(bytes) => bytes,
                // Repair may have moved the slots since the row was read.
                Err(error) => match catalog::rows(&store.0.db, &[blob]).await?.pop().flatten() {
                    Some(row) => fetch(&store, &row, id).await?,
                    None => return Err(error),
                },
            };
            Ok(bytes.slice(from as usize..(from + length) as usize))
        }));
        true
    }
}

/// The blobs that a range of `extents` touches, each with its own part of the range.
pub(crate) fn spans(extents: &[Extent], range: Range<u64>) -> Vec<(Extent, Range<u64>)> {
    let (mut spans, mut start) = (Vec::new(), 0);
    for extent in extents {
        let within = |offset: u64| offset.saturating_sub(start).min(extent.size);
        let span = within(range.start)..within(range.end);
        spans.extend((!span.is_empty()).then_some((*extent, span)));
        start += extent.size;
    }
    spans
}

/// Reads a fragment from its node, or recovers it from the other fragments of its chunk.
pub(crate) async fn fetch(store: &Store, row: &Row, id: FragmentId) -> Result<Bytes, Error> {
    let (redundancy, wanted) = (row.redundancy, usize::from(id.slot));
    let (members, own) = (store.members().await, store.0.cluster.node());
    let sources = row.nodes.iter().enumerate().filter_map(|(slot, node)| Some((slot, (*node)?)));
    let mut sources: Vec<(usize, u64)> = sources.collect();
    sources.sort_by_key(|(slot, node)| {
        let is_alive = members.iter().any(|member| member.id == *node && member.alive);
        (!is_alive, redundancy.is_erasure_code() && *slot != wanted, *node != own)
    });
    let mut needed = if sources.first().is_some_and(|(slot, _)| *slot == wanted) {
        1
    } else {
        redundancy.data()
    };
    let (mut sources, mut calls) = (sources.into_iter(), FuturesUnordered::new());
    let mut found = BTreeMap::new();
    while found.len() < redundancy.data() {
        for (slot, node) in sources.by_ref().take(needed.saturating_sub(found.len() + calls.len()))
        {
            let id = FragmentId { slot: slot as u8, ..id };
            calls.push(transfer::get(store, node, id));
        }
        match store.0.db.within(HEDGE_AFTER, calls.next()).await {
            Some(Some(Some(fragment))) => {
                if fragment.id == id {
                    return Ok(fragment.bytes);
                }
                found.insert(usize::from(fragment.id.slot), fragment.bytes);
            }
            Some(Some(None)) => needed = needed.max(redundancy.data()),
            None => needed = needed.max(redundancy.data()) + 1,
            Some(None) => {
                return Err(Error::Unavailable(format!(
                    "chunk {} of blob {} needs {} intact fragments, and {} can be reached",
                    id.chunk,
                    id.blob,
                    redundancy.data(),
                    found.len()
                )));
            }
        }
    }
    erasure::recover(redundancy, found, wanted)
}
