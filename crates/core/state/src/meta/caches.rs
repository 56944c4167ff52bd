//! The size limits of the databases and buckets that are caches.

use super::pack::encoded;
use super::{Answer, ClusterMap, TAG_CACHE, place};
use crate::changes::{Change, Changes};
use crate::keyspace::cache::CacheLimit;
use crate::keyspace::cursor::Cursor;
use crate::keyspace::{Bucket, BucketKind};
use base::ShardId;

/// The smallest limit. A smaller number is most likely one whose unit was forgotten.
pub const CACHE_BYTES_MIN: u64 = 64 << 10;

impl ClusterMap {
    /// The limits of the databases.
    pub fn database_limits(&self) -> impl Iterator<Item = (Bucket, CacheLimit)> {
        self.caches
            .iter()
            .map(|(number, limit)| (Bucket(*number), *limit))
            .filter(|it| it.0.is_database())
    }

    /// A shard's part of its bucket's limit, which is its part of the hashes. It has none during a
    /// merge, when it may hold keys that the map does not give it yet.
    pub fn shard_limit(&self, shard: ShardId) -> Option<(Bucket, CacheLimit)> {
        let span = self.spans.get(&shard)?;
        let limit = self.caches.get(&span.bucket)?;
        if self.merges.iter().any(|(from, into)| [*from, *into].contains(&shard)) {
            return None;
        }
        let end = self.end_of(shard).map_or(Cursor::END, |end| Cursor::of_position(&end));
        let hashes = end.0.saturating_sub(Cursor::of_position(&span.start).0);
        let bytes = u128::from(limit.bytes) * u128::from(hashes) / u128::from(Cursor::END.0);
        Some((Bucket(span.bucket), CacheLimit { bytes: (bytes as u64).max(1), ..*limit }))
    }

    /// Sets or lifts the limit of the database or hashed bucket with this number or name.
    pub(super) fn set_cache(
        &mut self,
        name: &str,
        limit: Option<CacheLimit>,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        let database = name.parse().ok().map(Bucket).filter(|bucket| bucket.is_database());
        let sharded = || self.sharded_bucket(name.as_bytes()).map(|it| Bucket(it.number));
        let leaderless = || self.bucket(name.as_bytes()).map(|it| Bucket(it.number));
        let bucket = database.or_else(sharded).or_else(leaderless).ok_or(Answer::UnknownBucket)?;
        if !matches!(bucket.kind(), BucketKind::Database | BucketKind::Hashed) {
            return Err(Answer::Invalid(
                "bucket: only a database or a hashed bucket can have a size limit",
            ));
        }
        self.put_cache(bucket.0, limit, changes);
        Ok(())
    }

    pub(super) fn put_cache(
        &mut self,
        number: u16,
        limit: Option<CacheLimit>,
        changes: &mut Changes,
    ) {
        let at = place(TAG_CACHE, &[number.into()]);
        if let Some(limit) = limit {
            self.caches.insert(number, limit);
            changes.push(Change::Put(at, encoded(|out| limit.encode(out))));
        } else if self.caches.remove(&number).is_some() {
            changes.push(Change::Delete(at));
        }
    }
}
