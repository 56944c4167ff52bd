//! The checks after the faults have ended. Each can be repeated after a failure.

use super::client::index_of;
use super::model::{self, KEYS, NONCURRENT_KEPT, Request};
use super::shared::{Shared, TAG, bucket_name, expect, settings_of, version_of};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::listing::Query;
use crate::namespace::lock::{Bypass, DAY_MS};
use crate::namespace::objects::{Deletion, Download, Source};
use crate::namespace::quota::OnDeletion;
use crate::namespace::{Bucket, FILES, Namespace, Object, Part, Upload};
use crate::rules::lifecycle;
use chunks::{BlobId, Extent};
use handle::db::Range;
use std::collections::BTreeMap;
use std::time::Duration;

/// More than any bucket holds.
const ALL: usize = 1_000;

pub struct Audit<'a> {
    pub namespace: &'a Namespace,
    pub shared: &'a Shared,
}

/// What a bucket holds.
struct Contents {
    versions: Vec<(String, Object)>,
    uploads: Vec<(Upload, Vec<Part>)>,
}

impl Audit<'_> {
    /// Checks a round's lifecycle rules and quota, and ends its history with what has remained.
    pub async fn finish_round(&self, round: usize) -> Result<()> {
        let bucket = self.namespace.bucket(&bucket_name(round)).await?;
        let bucket = bucket.ok_or_else(Bucket::missing)?;
        let settings = settings_of(&bucket);
        // An object gets a delete marker, then older versions go, and then the marker may.
        for _ in (0..3).filter(|_| settings.has_rules) {
            apply_rules(self.namespace, &bucket).await?;
        }
        let contents = self.contents(&bucket).await?;
        self.check_quota(&bucket, &contents).await?;
        let mut requests = Vec::new();
        for key in 0..KEYS.len() {
            let of_key = contents.versions.iter().rev().filter(|it| index_of(&it.0) == key);
            let versions = Vec::from_iter(of_key.map(|it| version_of(&it.1)));
            let is_due = versions.len() > 1 + NONCURRENT_KEPT
                || versions.last().is_some_and(|latest| {
                    latest.content.map_or(versions.len() == 1, |content| content.expires)
                });
            expect(!(settings.has_rules && is_due), || format!("the rules left {versions:?}"))?;
            requests.push(Request::Remaining(key, versions));
        }
        let uploads = contents.uploads.iter().map(|(upload, parts)| {
            let parts = parts.iter().map(|part| (part.number, part.extent.size)).collect();
            let expires = !upload.attributes.tags.is_empty();
            (upload.id.parse().unwrap(), model::Upload { expires, parts })
        });
        requests.push(Request::RemainingUploads(uploads.collect()));
        let history = &mut self.shared.records().rounds[round].history;
        for request in requests {
            let began = history.now();
            history.add(request, settings, began, Ok(None));
        }
        Ok(())
    }

    /// The blobs that are left must be those that rows name, with all their bytes.
    pub async fn check_blobs(&self) -> Result<()> {
        self.namespace.clear_deleted_buckets().await?;
        let mut bodies = Vec::new();
        for bucket in self.namespace.buckets().await? {
            let Contents { versions, uploads } = self.contents(&bucket).await?;
            bodies.extend(versions.iter().map(|(_, object)| object.extents().to_vec()));
            bodies.extend(uploads.iter().flat_map(|it| &it.1).map(|part| vec![part.extent]));
        }
        bodies.retain(|extents: &Vec<Extent>| !extents.is_empty());
        let mut named = BTreeMap::new();
        bodies.iter().flatten().for_each(|extent| *named.entry(extent.blob).or_default() += 1);
        self.check_references(named).await?;
        for extents in &bodies {
            let size = extents.iter().map(|extent| extent.size).sum();
            let reader = self.namespace.chunks.reader(extents, 0..size).await?;
            let lost = || Error::new(Code::InternalError, format!("{extents:?} are lost"));
            self.shared.verify(Download::Blobs(reader.ok_or_else(lost)?), size).await?;
        }
        Ok(())
    }

    /// Deletes all that a client can find. Only the buckets' tombstones may be left then.
    pub async fn delete_everything(&self) -> Result<()> {
        for bucket in &self.namespace.buckets().await? {
            let Contents { versions, .. } = self.contents(bucket).await?;
            let mut deletions = Vec::new();
            for (key, object) in &versions {
                let target = Source { bucket, key, version: Some(object.version()) };
                deletions.push(Deletion { target, etag: None, bypass: Bypass::Nothing });
            }
            self.namespace.delete(bucket, &deletions).await?;
            self.namespace.delete_bucket(&bucket.name, OnDeletion::Forget).await?;
        }
        let rows = self.namespace.db.range(&FILES, &Range::prefix("")).await?;
        let keys = Vec::from_iter(rows.into_iter().map(|it| it.0).filter(|key| key[0] != b'd'));
        expect(keys.is_empty(), || format!("rows are left: {keys:?}"))?;
        self.check_references(BTreeMap::new()).await
    }

    /// Without faults the counter is always right. After faults, a recount must correct it.
    async fn check_quota(&self, bucket: &Bucket, contents: &Contents) -> Result<()> {
        let Some(quota) = bucket.quota else { return Ok(()) };
        let parts = contents.uploads.iter().flat_map(|it| &it.1).map(|part| part.extent.size);
        let stored: u64 = contents.versions.iter().map(|it| it.1.size()).chain(parts).sum();
        let used = match self.shared.is_calm {
            true => self.namespace.usage(&bucket.name).await?.bytes,
            false => recount(self.namespace, &bucket.name, quota).await?,
        };
        let is_right = used == stored && (stored <= quota || !self.shared.is_calm);
        expect(is_right, || format!("{stored} bytes count as {used}, with a quota of {quota}"))
    }

    async fn check_references(&self, named: BTreeMap<BlobId, u64>) -> Result<()> {
        for _ in 0..300 {
            if let Some(counted) = chunks::testing::references(&self.namespace.db).await? {
                let mut blobs = named.keys().chain(counted.keys());
                let wrong = blobs.find(|blob| named.get(blob) != counted.get(blob));
                let wrong = wrong.map(|blob| (named.get(blob), counted.get(blob)));
                return expect(wrong.is_none(), || {
                    format!("(rows, references) of a blob: {wrong:?}")
                });
            }
            self.namespace.db.sleep(Duration::from_millis(100)).await;
        }
        expect(false, || "the collector does not finish".into())
    }

    async fn contents(&self, bucket: &Bucket) -> Result<Contents> {
        let query = Query { bucket: &bucket.name, limit: ALL, ..Query::default() };
        let versions = self.namespace.list_versions(query, None).await?.entries;
        let versions = versions.into_iter().map(|(key, (object, _))| (key, object)).collect();
        let mut uploads = Vec::new();
        for (_, upload) in self.namespace.list_uploads(query, None).await?.entries {
            let parts = self.namespace.parts(&upload, 0, ALL).await?;
            uploads.push((upload, parts));
        }
        Ok(Contents { versions, uploads })
    }
}

/// The lifecycle rules that the model knows.
pub fn rules() -> String {
    let tagged = format!("<Filter><Tag><Key>{TAG}</Key><Value>{TAG}</Value></Tag></Filter>");
    format!(
        "<LifecycleConfiguration><Rule><Status>Enabled</Status>{tagged}\
         <Expiration><Days>1</Days></Expiration><AbortIncompleteMultipartUpload>\
         <DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule>\
         <Rule><Status>Enabled</Status>\
         <Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>\
         <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>\
         <NewerNoncurrentVersions>{NONCURRENT_KEPT}</NewerNoncurrentVersions>\
         </NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"
    )
}

/// Applies a bucket's rules as of a day on which all their periods have passed.
pub async fn apply_rules(namespace: &Namespace, bucket: &Bucket) -> Result<()> {
    lifecycle::apply(namespace, bucket, namespace.now_ms().await? + 9 * DAY_MS, u64::MAX).await
}

/// Sets a quota, and returns the used bytes once they have been counted.
pub async fn recount(namespace: &Namespace, name: &str, quota: u64) -> Result<u64> {
    namespace.set_quota(name, Some(quota)).await?;
    let mut usage = namespace.usage(name).await?;
    for _ in 0..40 {
        if usage.is_counting {
            namespace.db.sleep(Duration::from_millis(50)).await;
            usage = namespace.usage(name).await?;
        }
    }
    ensure(!usage.is_counting, Code::SlowDown, "The recount was interrupted.")?;
    Ok(usage.bytes)
}
