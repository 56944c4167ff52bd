//! Multipart uploads. Each part is one blob, and completing an upload copies no bytes.

use super::objects::{Condition, Judge};
use super::quota::Tally;
use super::rows::Row;
use super::{Bucket, Content, FILES, Namespace, Object, Part, Upload, Versions, buckets};
use super::{part_key, parts_prefix, upload_key};
use crate::checksum::Checksum;
use crate::error::{Code, Error, Result, ensure};
use bytes::Bytes;
use chunks::{Extent, Written};
use handle::db::{Range, Transaction};
use kit::hex;
use md5::{Digest, Md5};

/// The least size of every part but the last.
const PART_BYTES_MIN: u64 = 5 << 20;

/// How a request names an upload.
#[derive(Clone, Copy, Debug)]
pub struct UploadName<'a> {
    pub bucket: &'a Bucket,
    pub key: &'a str,
    pub id: &'a str,
}

/// What a client says when it completes an upload.
#[derive(Debug)]
pub struct Completion {
    /// The number, ETag and checksum of each part.
    pub parts: Vec<(i32, String, Option<Checksum>)>,
    pub checksum: Option<Checksum>,
    /// Whether it expects a checksum of the whole object, if it says so.
    pub full_object: Option<bool>,
    pub size: Option<i64>,
    pub condition: Condition,
}

impl UploadName<'_> {
    fn row(&self) -> Bytes {
        upload_key(&self.bucket.name, self.key, self.id)
    }
}

impl Namespace {
    pub async fn create_upload(&self, bucket: &Bucket, key: &str, upload: &Upload) -> Result<()> {
        let create = |txn: Transaction| async move {
            buckets::read(&txn, &bucket.name).await?;
            txn.set(&FILES, upload_key(&bucket.name, key, &upload.id), upload.encode());
            Ok(())
        };
        self.db.transact(create).await
    }

    pub async fn upload(&self, name: UploadName<'_>) -> Result<Upload> {
        let found = self.db.get(&FILES, name.row()).await?.ok_or_else(no_such_upload)?;
        Ok(Upload::decode(found.value)?)
    }

    /// Adds a part, or replaces the one with its number.
    pub async fn put_part(&self, name: UploadName<'_>, part: &Part, blob: &Written) -> Result<()> {
        assert_eq!(
            part.extent,
            blob.extent(),
            "a part must name the blob that is published for it"
        );
        let put = |txn: Transaction, tally: Tally| async move {
            let key = part_key(name.id, part.number);
            let mut found = txn.get_many(&FILES, vec![name.row(), key.clone()]).await?;
            let replaced = found.pop().flatten();
            found.pop().flatten().ok_or_else(no_such_upload)?;
            if let Some(replaced) = replaced {
                let extent = Part::decode(replaced)?.extent;
                self.chunks.release(&txn, &[extent]).await?;
                tally.replace(extent.size, 0);
            }
            tally.replace(0, part.extent.size);
            blob.publish(&txn).await?;
            txn.set(&FILES, key, part.encode());
            Ok(())
        };
        self.transact_in(name.bucket, put).await
    }

    /// The first `limit` parts whose numbers are greater than `after`.
    pub async fn parts(&self, upload: &Upload, after: u16, limit: usize) -> Result<Vec<Part>> {
        let range = Range::prefix(parts_prefix(&upload.id)).after(part_key(&upload.id, after));
        let rows = self.db.range(&FILES, &range.limit(limit)).await?;
        rows.into_iter().map(|(_, value)| Ok(Part::decode(value)?)).collect()
    }

    pub async fn abort_upload(&self, name: UploadName<'_>) -> Result<()> {
        let abort = |txn: Transaction, tally: Tally| async move {
            let upload = txn.get(&FILES, name.row()).await?.ok_or_else(no_such_upload)?;
            self.discard_upload(&txn, &tally, name.row(), &Upload::decode(upload)?).await
        };
        self.essential().transact_in(name.bucket, abort).await
    }

    /// Turns an upload into an object. Repeating that succeeds while the object is current.
    pub async fn complete_upload(
        &self,
        name: UploadName<'_>,
        asked: &Completion,
        judge: Judge<'_>,
    ) -> Result<Object> {
        let complete = |txn: Transaction, tally: Tally| async move {
            let mut versions =
                Versions::load(self, &txn, name.bucket, name.key).await?.counted_by(&tally);
            let Some(upload) = txn.get(&FILES, name.row()).await? else {
                let done = versions.current().filter(|it| it.upload.as_deref() == Some(name.id));
                return done.cloned().ok_or_else(no_such_upload);
            };
            let upload = Upload::decode(upload)?;
            let (used, unused) = select(take_parts(&txn, &tally, &upload).await?, asked)?;
            let object = assemble(upload, &used, asked, self.now_ms().await?)?;
            let object = asked.condition.admit(versions.current(), name.key, object, judge)?;
            txn.delete(&FILES, name.row());
            self.chunks.release(&txn, &extents(&unused)).await?;
            versions.push(object).await
        };
        self.transact_in(name.bucket, complete).await
    }

    pub(super) async fn discard_upload(
        &self,
        txn: &Transaction,
        tally: &Tally,
        row: Bytes,
        upload: &Upload,
    ) -> Result<()> {
        txn.delete(&FILES, row);
        Ok(self.chunks.release(txn, &extents(&take_parts(txn, tally, upload).await?)).await?)
    }
}

/// Deletes the rows of all parts, and gives their references to the caller.
async fn take_parts(txn: &Transaction, tally: &Tally, upload: &Upload) -> Result<Vec<Part>> {
    let rows = txn.range(&FILES, &Range::prefix(parts_prefix(&upload.id))).await?;
    rows.iter().for_each(|(key, _)| txn.delete(&FILES, key));
    let parts = rows.into_iter().map(|(_, value)| Part::decode(value));
    let parts: Vec<Part> = parts.collect::<Result<_, _>>()?;
    tally.replace(parts.iter().map(|part| part.extent.size).sum(), 0);
    Ok(parts)
}

/// Divides the stored parts into those that the client listed and the others.
fn select(stored: Vec<Part>, asked: &Completion) -> Result<(Vec<Part>, Vec<Part>)> {
    ensure(!asked.parts.is_empty(), Code::MalformedXML, "The request must list a part.")?;
    let ascends = asked.parts.is_sorted_by(|one, next| one.0 < next.0);
    ensure(ascends, Code::InvalidPartOrder, "The parts must be listed in ascending order.")?;
    let (used, unused): (Vec<Part>, _) = stored.into_iter().partition(|part| {
        asked.parts.binary_search_by_key(&part.number.into(), |listed| listed.0).is_ok()
    });
    for (at, (number, etag, checksum)) in asked.parts.iter().enumerate() {
        let is_listed = |part: &Part| {
            i32::from(part.number) == *number
                && hex(&part.md5) == *etag
                && (checksum.is_none() || *checksum == part.checksum)
        };
        if !used.get(at).is_some_and(is_listed) {
            let why = format!("Part {number} is missing, or has another ETag or checksum.");
            return Err(Error::new(Code::InvalidPart, why));
        }
    }
    if let Some(small) = used.iter().rev().skip(1).find(|part| part.extent.size < PART_BYTES_MIN) {
        let (number, size) = (small.number, small.extent.size);
        let why = format!("Part {number} has {size} bytes. All parts but the last need 5 MiB.");
        return Err(Error::new(Code::EntityTooSmall, why));
    }
    Ok((used, unused))
}

fn assemble(upload: Upload, parts: &[Part], asked: &Completion, now_ms: u64) -> Result<Object> {
    let md5s: Vec<u8> = parts.iter().flat_map(|part| part.md5).collect();
    let checksums = parts.iter().map(|it| Some((&it.checksum.as_ref()?.value[..], it.extent.size)));
    let checksum = upload.algorithm.zip(checksums.collect::<Option<Vec<_>>>());
    let has_type =
        checksum.is_none() || asked.full_object.is_none_or(|it| it == upload.full_object);
    ensure(has_type, Code::BadDigest, "The upload was created with another checksum type.")?;
    let kept = checksum.iter().flat_map(|it| &it.1);
    let object = Object {
        part_checksums: kept.map(|(value, _)| (*value).to_owned()).collect(),
        modified_ms: now_ms,
        etag: format!("{}-{}", hex(&Md5::digest(md5s)), parts.len()),
        checksum: checksum.map(|(it, parts)| Checksum::of_parts(it, upload.full_object, &parts)),
        upload: Some(upload.id),
        attributes: upload.attributes,
        content: Content::Blobs(upload.redundancy, extents(parts)),
        ..Object::default()
    };
    let has_size = asked.size.is_none_or(|size| u64::try_from(size) == Ok(object.size()));
    ensure(has_size, Code::InvalidRequest, "The parts do not add up to x-amz-mp-object-size.")?;
    if let Some(expected) = &asked.checksum {
        let actual = object.checksum.as_ref().filter(|it| it.algorithm == expected.algorithm);
        let why = "The upload was not created with the algorithm of this checksum.";
        let actual = actual.ok_or_else(|| Error::new(Code::InvalidRequest, why))?;
        let is_equal = actual.value.split('-').next() == expected.value.split('-').next();
        ensure(is_equal, Code::BadDigest, "The checksum does not match that of the parts.")?;
    }
    Ok(object)
}

fn extents(parts: &[Part]) -> Vec<Extent> {
    parts.iter().map(|part| part.extent).collect()
}

fn no_such_upload() -> Error {
    let why = "The upload does not exist. It may have been completed or aborted.";
    Error::new(Code::NoSuchUpload, why)
}
