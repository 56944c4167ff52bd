//! Reads, writes, copies, renames and deletes objects.

use super::acl::Acl;
use super::events::Change;
use super::lock::Bypass;
use super::lookup::Prefetched;
use super::quota::Tally;
use super::rows::{Attributes, Head, Pairs, Row};
use super::{Bucket, Content, FILES, Namespace, Object, VersionId, Versions, head_key};
use crate::error::{Code, Error, Result, ensure};
use bytes::Bytes;
use chunks::Written;
use handle::db::Transaction;
use std::collections::BTreeSet;
use std::ops::Range;

pub const METADATA_BYTES_MAX: usize = 2 << 10;
/// The metadata in which rclone, s3fs and s3cmd record the time and the hash of an object's bytes.
/// If it outlived those bytes, they would skip a changed object or take it for a corrupt one.
const CONTENT_METADATA: [&str; 3] = ["md5chksum", "mtime", "s3cmd-attrs"];
/// The content types that SDKs and curl send when their user has named none.
const DEFAULT_TYPES: [&str; 5] = [
    "application/octet-stream",
    "application/x-www-form-urlencoded",
    "binary/octet-stream",
    "text/plain",
    "text/plain; charset=utf-8",
];

/// Decides, as a write takes effect, whether a key may get attributes that come from a stored object
/// and not from the request.
pub type Judge<'a> = &'a (dyn Fn(&str, &Attributes) -> Result<()> + Sync);

/// What must be true of the current object at the moment at which a write takes effect.
#[derive(Clone, Debug, Default)]
pub struct Condition {
    /// It exists, and this `If-Match` header matches it.
    pub matches: Option<String>,
    /// It does not exist.
    pub absent: bool,
    /// It is the version with this sequence.
    pub sequence: Option<u64>,
    /// It has these tags and this ACL, which a permission was checked for.
    pub access: Option<(Pairs, Acl)>,
    /// If it exists, an upload takes over its headers, tags, ACL and most of its metadata, except
    /// for those that the upload sets itself.
    pub keeps_attributes: bool,
    /// Whether the request names an ACL, which may be the default one.
    pub sets_acl: bool,
    /// Whether an upload deletes the version that it replaces, unless that is locked.
    pub drops_version: bool,
}

/// A version of a key, or its latest one.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    pub bucket: &'a Bucket,
    pub key: &'a str,
    pub version: Option<VersionId>,
}

/// A key or a version to delete.
#[derive(Clone, Copy, Debug)]
pub struct Deletion<'a> {
    pub target: Source<'a>,
    /// An `If-Match` header that the version must match.
    pub etag: Option<&'a str>,
    pub bypass: Bypass,
}

/// A change of a version's attributes.
pub struct Amendment<'a> {
    pub change: &'a (dyn Fn(&mut Attributes) + Sync),
    /// The name of its event, if it has one.
    pub event: Option<&'static str>,
    pub bypass: Bypass,
}

/// A range of an object's bytes.
pub enum Download {
    Inline(Option<Bytes>),
    Blobs(chunks::Reader),
}

impl Condition {
    pub fn check(&self, current: Option<&Object>) -> Result<()> {
        let access = || current.map(|it| (it.attributes.tags.clone(), it.attributes.acl));
        if self.sequence.is_some() && self.sequence != current.map(|it| it.sequence)
            || self.access.is_some() && self.access != access()
        {
            return Err(Error::precondition_failed());
        }
        match (current, &self.matches) {
            (Some(_), _) if self.absent => Err(Error::precondition_failed()),
            (Some(object), Some(list)) if !object.matches(list) => {
                Err(Error::precondition_failed())
            }
            (None, Some(_)) => Err(Error::no_such_key()),
            _ => Ok(()),
        }
    }

    /// Checks the condition, and returns an upload as it is to be stored.
    pub fn admit(
        &self,
        current: Option<&Object>,
        key: &str,
        mut upload: Object,
        judge: Judge,
    ) -> Result<Object> {
        self.check(current)?;
        if let Some(current) = current.filter(|_| self.keeps_attributes) {
            let own = std::mem::replace(&mut upload.attributes, current.attributes.clone());
            let kept = &mut upload.attributes;
            kept.metadata.retain(|(name, _)| !CONTENT_METADATA.contains(&&**name));
            kept.add_metadata(&own.metadata)?;
            kept.add_headers(own.headers);
            kept.lock = own.lock;
            if self.sets_acl || own.acl != Acl::Private {
                kept.acl = own.acl;
            }
            if !own.tags.is_empty() {
                kept.tags.clone_from(&own.tags);
            }
            if kept.acl != own.acl || kept.tags != own.tags {
                judge(key, kept)?;
            }
        }
        Ok(upload)
    }
}

impl Object {
    /// Whether a list of ETags, with or without quotes, names this object.
    pub fn matches(&self, list: &str) -> bool {
        let mut etags = list.split(',').map(str::trim);
        etags.any(|etag| etag == "*" || etag.trim_matches('"') == self.etag)
    }
}

impl Attributes {
    /// Sets these headers, except for a default content type, and keeps the others.
    pub fn add_headers(&mut self, mut added: Pairs) {
        added.retain(|(name, value)| {
            name != "content-type" || !DEFAULT_TYPES.contains(&&*value.to_ascii_lowercase())
        });
        self.headers.retain(|(name, _)| added.iter().all(|(other, _)| other != name));
        self.headers.append(&mut added);
    }

    /// Sets these names of the metadata, and keeps the others.
    pub fn add_metadata(&mut self, added: &Pairs) -> Result<()> {
        self.metadata.retain(|(name, _)| added.iter().all(|(other, _)| other != name));
        self.metadata.extend_from_slice(added);
        self.metadata.sort();
        let bytes: usize = self.metadata.iter().map(|it| it.0.len() + it.1.len()).sum();
        let why = "An object may have 2 KiB of metadata.";
        ensure(bytes <= METADATA_BYTES_MAX, Code::MetadataTooLarge, why)
    }
}

impl Download {
    /// The next bytes, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, chunks::Error> {
        match self {
            Download::Inline(bytes) => Ok(bytes.take()),
            Download::Blobs(reader) => reader.next().await,
        }
    }
}

impl Namespace {
    /// Finds a version, which may be a delete marker.
    pub async fn find(&self, source: Source<'_>) -> Result<Option<Object>> {
        let find = |txn: Transaction| async move {
            Versions::load(self, &txn, source.bucket, source.key).await?.get(source.version).await
        };
        self.db.transact(find).await
    }

    /// Opens a range of an object that was found in `source`. Returns `None` if it has been
    /// replaced or deleted since, and its bytes may be gone.
    pub async fn open(
        &self,
        source: Source<'_>,
        object: &Object,
        range: Range<u64>,
    ) -> Result<Option<Download>> {
        if let Content::Inline(bytes) = &object.content {
            let bytes = bytes.slice(range.start as usize..range.end as usize);
            return Ok(Some(Download::Inline(Some(bytes))));
        }
        if let Some(reader) = self.chunks.reader(object.extents(), range).await? {
            return Ok(Some(Download::Blobs(reader)));
        }
        if self.find(source).await?.is_some_and(|now| now.sequence == object.sequence) {
            let why = "The object's bytes are missing. If a restore was interrupted, repeat it.";
            return Err(Error::new(Code::InternalError, why));
        }
        Ok(None)
    }

    /// Stores an object whose bytes are inline or in `blob`, and returns it as stored.
    pub async fn put(
        &self,
        bucket: &Bucket,
        key: &str,
        object: &Object,
        blob: Option<&Written>,
        condition: &Condition,
        judge: Judge<'_>,
    ) -> Result<Object> {
        let (last, written) = (object.extents().last().copied(), blob.map(Written::extent));
        assert_eq!(last, written, "an object must end with the blob that is published for it");
        let put = |txn: Transaction, tally: Tally| async move {
            self.assume_head(&txn);
            let mut versions = Versions::load(self, &txn, bucket, key).await?.counted_by(&tally);
            let object = condition.admit(versions.current(), key, object.clone(), judge)?;
            if let Some(blob) = blob {
                blob.publish(&txn).await?;
                // After an append, the earlier blobs are those of the version before, whose
                // sequence is in the condition.
                self.chunks.share(&txn, &object.extents()[..object.extents().len() - 1]).await?;
            }
            let dropped = versions.current().filter(|_| condition.drops_version).cloned();
            let stored = versions.push(object).await?;
            // Without versioning, the new object has taken its place already.
            if let Some(dropped) = dropped.filter(|it| it.version() != stored.version())
                && !versions.is_locked(&dropped).await?
            {
                versions.remove(dropped.version(), Bypass::Nothing).await?;
            }
            Ok((stored, self.fence(&txn, bucket)))
        };
        let (stored, is_fenced) = self.transact_in(bucket, put).await?;
        if !is_fenced {
            self.confirm_bucket(bucket, key).await?;
        }
        Ok(stored)
    }

    /// Stores `copy`, which names the blobs of the object that was found in `source` and has its
    /// sequence. Returns `None` if that object has been replaced or deleted since.
    pub async fn copy(
        &self,
        source: Source<'_>,
        bucket: &Bucket,
        key: &str,
        copy: &Object,
        condition: &Condition,
    ) -> Result<Option<Object>> {
        let put = |txn: Transaction, tally: Tally| async move {
            let sources = Versions::load(self, &txn, source.bucket, source.key).await?;
            if sources.get(source.version).await?.is_none_or(|now| now.sequence != copy.sequence) {
                return Ok(None);
            }
            let mut versions = Versions::load(self, &txn, bucket, key).await?.counted_by(&tally);
            condition.check(versions.current())?;
            self.chunks.share(&txn, copy.extents()).await?;
            versions.push(copy.clone()).await.map(Some)
        };
        let stored = self.transact_in(bucket, put).await?;
        self.confirm_bucket(bucket, key).await.map(|()| stored)
    }

    /// Renames objects in one transaction, in the order of the list. Each target must meet
    /// `condition`, and must not hold an object that the list moves too. Nothing happens if a
    /// target is the result of a rename with the same `token`.
    pub async fn rename(
        &self,
        bucket: &Bucket,
        renames: &[(String, String)],
        condition: &Condition,
        token: Option<&str>,
        judge: Judge<'_>,
    ) -> Result<()> {
        let rename = |txn: Transaction, tally: Tally| async move {
            let keys = renames.iter().flat_map(|(from, to)| [from, to]);
            txn.get_many(&FILES, keys.map(|key| head_key(&bucket.name, key)).collect()).await?;
            for (_, to) in renames.iter().filter(|_| token.is_some()) {
                let target = Versions::load(self, &txn, bucket, to).await?;
                if target.current().is_some_and(|it| it.rename_token.as_deref() == token) {
                    return Ok(());
                }
            }
            let involved = renames.iter().map(|(from, _)| from);
            let mut involved: BTreeSet<&String> = involved.collect();
            for (from, to) in renames {
                let object = Versions::load(self, &txn, bucket, from)
                    .await?
                    .counted_by(&tally)
                    .take()
                    .await?;
                let missing = || Error::new(Code::NoSuchKey, format!("{from:?} does not exist."));
                let object = object.ok_or_else(missing)?;
                let mut target = Versions::load(self, &txn, bucket, to).await?.counted_by(&tally);
                condition.check(if from == to { Some(&object) } else { target.current() })?;
                if !involved.insert(to) && target.current().is_some() {
                    return Err(overwrites_moved(from, to));
                }
                judge(to, &object.attributes)?;
                target.push(Object { rename_token: token.map(str::to_owned), ..object }).await?;
            }
            Ok(())
        };
        self.transact_in(bucket, rename).await
    }

    /// Deletes keys or versions in one transaction. For each it returns the removed version or the
    /// new delete marker, or its refusal.
    pub async fn delete(
        &self,
        bucket: &Bucket,
        targets: &[Deletion<'_>],
    ) -> Result<Vec<Result<Option<Object>>>> {
        let now_ms = self.now_ms().await?;
        let delete = |txn: Transaction, tally: Tally| async move {
            self.assume_head(&txn);
            let keys = targets.iter().map(|it| head_key(&bucket.name, it.target.key));
            txn.get_many(&FILES, Vec::from_iter(keys)).await?;
            let mut results = Vec::new();
            for Deletion { target, etag, bypass } in targets {
                let mut versions =
                    Versions::load(self, &txn, bucket, target.key).await?.counted_by(&tally);
                let found = versions.get(target.version).await?.filter(|it| !it.is_delete_marker());
                let condition =
                    Condition { matches: etag.map(str::to_owned), ..Condition::default() };
                // A refusal by `remove` would fail the other deletions too.
                let lock = found.as_ref().filter(|_| target.version.is_some());
                let lock = lock.map(|it| it.attributes.lock).unwrap_or_default();
                let allowed =
                    condition.check(found.as_ref()).and(lock.check_removal(now_ms, *bypass));
                results.push(match (allowed, target.version) {
                    (Err(refusal), _) => Err(refusal),
                    (Ok(()), Some(version)) => Ok(versions.remove(version, *bypass).await?),
                    (Ok(()), None) => Ok(versions.delete().await?),
                });
            }
            let marked =
                targets.iter().zip(&results).filter_map(|(Deletion { target, .. }, it)| {
                    (target.version.is_none() && matches!(it, Ok(Some(_)))).then_some(target.key)
                });
            let mut unconfirmed = Vec::from_iter(marked);
            if !unconfirmed.is_empty() && self.fence(&txn, bucket) {
                unconfirmed.clear();
            }
            Ok::<_, Error>((results, unconfirmed))
        };
        let (results, unconfirmed) = self.essential().transact_in(bucket, delete).await?;
        for key in unconfirmed {
            self.confirm_bucket(bucket, key).await?;
        }
        Ok(results)
    }

    /// Changes the attributes of a version, unless it is a delete marker. Returns the version.
    pub async fn amend(&self, target: Source<'_>, how: &Amendment<'_>) -> Result<Option<Object>> {
        let amend = |txn: Transaction, tally: Tally| async move {
            let mut versions =
                Versions::load(self, &txn, target.bucket, target.key).await?.counted_by(&tally);
            let mut found = versions.get(target.version).await?;
            if let Some(object) = found.as_mut().filter(|object| !object.is_delete_marker()) {
                (how.change)(&mut object.attributes);
                versions.replace(object.clone(), how.bypass).await?;
                if let Some(name) = how.event {
                    versions.announce(Change::Amended(name), object).await?;
                }
            }
            Ok(found)
        };
        self.transact_in(target.bucket, amend).await
    }

    fn assume_head(&self, txn: &Transaction) {
        if let Some(prefetched) = &self.prefetched {
            prefetched.assume_head(txn);
        }
    }
}

/// The latest version of a key that was looked up. It may be a delete marker.
pub fn latest(prefetched: &Prefetched) -> Result<Option<Object>> {
    Ok(prefetched.head().map(Head::decode).transpose()?.map(|head| head.latest))
}

fn overwrites_moved(from: &str, to: &str) -> Error {
    let why = format!(
        "Renaming {from:?} to {to:?} would destroy an object that this request moves too. Give \
         each object its own target, and list the rename that frees a key first."
    );
    Error::new(Code::InvalidRequest, why)
}
