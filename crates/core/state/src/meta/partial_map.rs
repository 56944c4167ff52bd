//! A map that lacks some entries of the index, as Root and every node's cache do.
//!
//! A gap is listed among the starts of shards, with [`GAP`] as its shard. So the next start is always
//! where a known shard ends, and neighboring gaps are one.

use super::index::{Boundary, Entry};
use super::{ClusterMap, SpanRecord};
use crate::keyspace::Bucket;
use base::{Bytes, KeyRange, ShardId};
use std::ops::Bound;

/// What a map returns as the shard of a position whose entry it lacks.
pub const GAP: ShardId = ShardId(0);

impl ClusterMap {
    /// Whether any entry is missing.
    pub fn has_gaps(&self) -> bool {
        !self.index.gaps.is_empty()
    }

    /// The first of these positions whose entry is missing.
    pub fn first_gap(&self, bucket: Bucket, range: &KeyRange) -> Option<Bytes> {
        if !self.has_gaps() {
            return None;
        }
        if self.shard_at(bucket, &range.start) == Some(GAP) {
            return Some(range.start.clone());
        }
        let (of, start) = self.index.gaps.range((bucket.0, range.start.clone())..).next()?;
        (*of == bucket.0 && range.contains(start)).then(|| start.clone())
    }

    /// A shard's entry.
    pub fn entry(&self, shard: ShardId) -> Option<Entry> {
        let span = self.spans.get(&shard).filter(|span| span.belongs_in_meta())?;
        Some(Entry { span: span.clone(), end: self.end_of(shard) })
    }

    /// Adds an entry if it lies entirely in a gap, and returns whether it does. Otherwise this map
    /// has the entry already, or a newer one.
    pub fn fill_gap(&mut self, Entry { span, end }: &Entry) -> bool {
        let (start, next_bucket) = ((span.bucket, span.start.clone()), span.bucket.wrapping_add(1));
        if self.shard_at(Bucket(span.bucket), &span.start) != Some(GAP)
            || span.from.is_some()
            || self.spans.contains_key(&span.shard)
        {
            return false;
        }
        let behind = (Bound::Excluded(start.clone()), Bound::Excluded((next_bucket, Bytes::new())));
        let gap_end = self.starts.range(behind).next().map(|((_, start), _)| start.clone());
        let fits = match (end, &gap_end) {
            (Some(end), gap_end) => span.start < end && gap_end.as_ref().is_none_or(|it| end <= it),
            (None, gap_end) => gap_end.is_none(),
        };
        if !fits {
            return false;
        }
        if let Some(end) = end.clone().filter(|_| *end != gap_end) {
            self.begin_gap((span.bucket, end));
        }
        self.index.gaps.remove(&start);
        self.learn_span(span.clone());
        true
    }

    /// Forgets the entry of a shard that is neither being split nor merged.
    pub fn leave_gap(&mut self, shard: ShardId) {
        let Some(Entry { span, end }) = self.entry(shard) else { return };
        if let Some(end) = end.map(|end| (span.bucket, end))
            && self.index.gaps.remove(&end)
        {
            self.starts.remove(&end);
        }
        match self.shard_before(&span) {
            Some(GAP) => _ = self.starts.remove(&(span.bucket, span.start)),
            _ => self.begin_gap((span.bucket, span.start)),
        }
        self.spans.remove(&shard);
    }

    /// The shard that ends where this one begins.
    pub(super) fn shard_before(&self, span: &SpanRecord) -> Option<ShardId> {
        let ((bucket, _), shard) =
            self.starts.range(..(span.bucket, span.start.clone())).next_back()?;
        (*bucket == span.bucket).then_some(*shard)
    }

    pub(super) fn begin_gap(&mut self, start: Boundary) {
        self.starts.insert(start.clone(), GAP);
        self.index.gaps.insert(start);
    }
}
