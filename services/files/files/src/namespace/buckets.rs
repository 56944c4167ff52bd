//! Creates, changes and deletes buckets.
//!
//! A write's commit [checks its bucket](super::lookup) only if that adds no shard to it, because
//! one shard would otherwise take part in all writes. So a write can commit after its bucket was
//! deleted. The writer looks afterwards, and undoes it. In case it fails before that, the deletion
//! leaves a tombstone, by which a background task and the next creation of the bucket find such
//! objects.

use super::lookup::{Intent, Prefetched};
use super::quota::{self, OnDeletion, Tally};
use super::rows::Row;
use super::{Bucket, FILES, Namespace, Versioning, Versions, bucket_key, head_key, tombstone_key};
use crate::error::{Code, Error, Result, ensure};
use handle::db::{Range, Transaction};
use std::sync::Arc;

/// How long a tombstone stays at least, which is far longer than a transaction may take.
const TOMBSTONE_MS: u64 = 3_600_000;

/// A bucket, and what was read beside it.
pub struct Lookup {
    pub bucket: Option<Bucket>,
    pub prefetched: Option<Arc<Prefetched>>,
}

impl Namespace {
    /// A bucket, with every change that was acknowledged before this call.
    pub async fn bucket(&self, name: &str) -> Result<Option<Bucket>> {
        Ok(self.reader.bucket(&self.db, name).await?.map(Bucket::decode).transpose()?)
    }

    /// The same, and it reads the head of a key in the same round trip.
    pub async fn look_up(&self, name: &str, key: &str, intent: Intent) -> Result<Lookup> {
        let (row, prefetched) = self.reader.bucket_and_head(&self.db, name, key, intent).await?;
        let bucket = row.map(Bucket::decode).transpose()?;
        Ok(Lookup { bucket, prefetched: Some(Arc::new(prefetched)) })
    }

    /// All buckets, by name.
    pub async fn buckets(&self) -> Result<Vec<Bucket>> {
        let rows = self.db.range(&FILES, &Range::prefix(bucket_key(""))).await?;
        rows.into_iter().map(|(_, value)| Ok(Bucket::decode(value)?)).collect()
    }

    pub async fn create_bucket(&self, bucket: Bucket) -> Result<()> {
        self.clear_deleted_bucket(&bucket.name).await?;
        let bucket = &Bucket { created_ms: self.now_ms().await?, ..bucket };
        let create = |txn: Transaction| async move {
            if txn.get(&FILES, bucket_key(&bucket.name)).await?.is_some() {
                return Err(Bucket::exists());
            }
            let quota = quota::inherit(&txn, &bucket.name).await?.or(bucket.quota);
            txn.set(&FILES, bucket_key(&bucket.name), Bucket { quota, ..bucket.clone() }.encode());
            Ok(())
        };
        self.db.transact(create).await
    }

    pub async fn change_bucket(
        &self,
        name: &str,
        change: &(dyn Fn(&mut Bucket) + Sync),
    ) -> Result<()> {
        let change = |bucket: &mut Bucket| {
            change(bucket);
            Ok(())
        };
        self.try_change_bucket(name, &change).await
    }

    /// The same for a change that depends on the bucket's other settings.
    pub async fn try_change_bucket(
        &self,
        name: &str,
        change: &(dyn Fn(&mut Bucket) -> Result<()> + Sync),
    ) -> Result<()> {
        let update = |txn: Transaction| async move {
            let mut bucket = read(&txn, name).await?;
            change(&mut bucket)?;
            let is_valid =
                bucket.options.lock.is_none() || bucket.versioning == Versioning::Enabled;
            let why = "A bucket with Object Lock must have versioning enabled.";
            ensure(is_valid, Code::InvalidBucketState, why)?;
            txn.set(&FILES, bucket_key(name), bucket.encode());
            Ok(())
        };
        self.db.transact(update).await
    }

    /// Deletes a bucket that has no versions and no delete markers, and aborts its uploads.
    pub async fn delete_bucket(&self, name: &str, on_deletion: OnDeletion) -> Result<()> {
        let delete = |txn: Transaction| async move {
            let bucket = read(&txn, name).await?;
            let objects = txn.range(&FILES, &Range::prefix(head_key(name, "")).limit(1)).await?;
            let why = "The bucket is not empty. Delete all objects and their versions first.";
            ensure(objects.is_empty(), Code::BucketNotEmpty, why)?;
            let uploads = Range::prefix(format!("u{name}\0")).limit(1);
            let Some((key, value)) = txn.range(&FILES, &uploads).await?.pop() else {
                txn.delete(&FILES, bucket_key(name));
                txn.set(&FILES, tombstone_key(name), self.now_ms().await?.to_string());
                quota::end(&txn, &bucket, on_deletion);
                return Ok::<_, Error>(true);
            };
            self.discard_upload(&txn, &Tally::default(), key, &Row::decode(value)?).await?;
            Ok(false)
        };
        while !self.db.essential().transact(delete).await? {}
        Ok(())
    }

    /// Removes the objects that failed writes have left in deleted buckets, and old tombstones.
    pub async fn clear_deleted_buckets(&self) -> Result<()> {
        for (key, value) in self.db.range(&FILES, &Range::prefix(tombstone_key(""))).await? {
            let deleted_ms = str::from_utf8(&value).ok().and_then(|text| text.parse().ok());
            let age_ms = self.now_ms().await?.saturating_sub(deleted_ms.unwrap_or(0));
            self.clear_deleted_bucket(&String::from_utf8_lossy(&key[1..])).await?;
            let (key, value) = (&key, &value);
            let expire = |txn: Transaction| async move {
                if txn.get(&FILES, key).await?.as_ref() == Some(value) {
                    txn.delete(&FILES, key);
                }
                Ok::<_, Error>(())
            };
            if age_ms >= TOMBSTONE_MS {
                self.db.essential().transact(expire).await?;
            }
        }
        Ok(())
    }

    /// Does nothing unless the bucket has a tombstone and does not exist.
    async fn clear_deleted_bucket(&self, name: &str) -> Result<()> {
        let bucket = &Bucket { name: name.to_owned(), ..Bucket::default() };
        let heads = &head_key(name, "");
        let undo_one = |txn: Transaction| async move {
            let rows = txn.get_many(&FILES, vec![bucket_key(name), tombstone_key(name)]).await?;
            let [None, Some(_)] = rows[..] else { return Ok(false) };
            let first = txn.range(&FILES, &Range::prefix(heads).limit(1)).await?.pop();
            let Some((row, _)) = first else { return Ok(false) };
            let Ok(key) = str::from_utf8(&row[heads.len()..]) else { return Ok(false) };
            Versions::load(self, &txn, bucket, key).await?.undo().await.map(|()| true)
        };
        while self.db.essential().transact(undo_one).await? {}
        Ok(())
    }

    /// Call this last in a transaction. Returns whether its commit proves that `bucket` exists.
    pub(super) fn fence(&self, txn: &Transaction, bucket: &Bucket) -> bool {
        self.prefetched.as_ref().is_some_and(|it| it.fence(txn, &bucket.name, self.db.now()))
    }

    /// Call this after a write without a fence that may have created `key`. It undoes the write if
    /// the bucket was deleted meanwhile. Either the deletion sees the key, or this sees the deletion.
    pub(super) async fn confirm_bucket(&self, bucket: &Bucket, key: &str) -> Result<()> {
        if let Some(now) = self.bucket(&bucket.name).await? {
            // The write is in the new bucket, unless it was undone before that was created.
            return bucket.ensure_same(&now);
        }
        let undo = |txn: Transaction| async move {
            if txn.get(&FILES, bucket_key(&bucket.name)).await?.is_none() {
                Versions::load(self, &txn, bucket, key).await?.undo().await?;
            }
            Ok::<_, Error>(())
        };
        self.db.essential().transact(undo).await?;
        Err(Bucket::missing())
    }
}

impl Bucket {
    /// Fails if the bucket that has this one's name `now` is a later one.
    pub fn ensure_same(&self, now: &Bucket) -> Result<()> {
        let why = "The bucket was deleted and created again during the request. Repeat it.";
        ensure(now.created_ms == self.created_ms, Code::ServiceUnavailable, why)
    }

    /// The error for creating a bucket that exists.
    pub fn exists() -> Error {
        Error::new(Code::BucketAlreadyOwnedByYou, "The bucket exists already.")
    }

    /// The error for a bucket that does not exist.
    pub fn missing() -> Error {
        Error::new(Code::NoSuchBucket, "The bucket does not exist.")
    }
}

pub async fn read(txn: &Transaction, name: &str) -> Result<Bucket> {
    Ok(Bucket::decode(txn.get(&FILES, bucket_key(name)).await?.ok_or_else(Bucket::missing)?)?)
}
