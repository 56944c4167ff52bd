//! PutObject, CopyObject and deletes.

use super::access::{Credentials, DELETE, PUBLISH, Permission, READ, WRITE, who};
use super::appends::Append;
use super::attributes::{self, attributes_of};
use super::body::{self, Expected, INLINE_BYTES_MAX, Received, Sink, Unsynced};
use super::reads::{self, shown_version};
use super::visit::Visit;
use super::{Answer, Api, acls, answer, header, locks, time};
use crate::checksum::{Algorithm, Checksum, checksum_fields};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::acl::Acl;
use crate::namespace::events::Creation;
use crate::namespace::lock::Bypass;
use crate::namespace::lookup::Intent;
use crate::namespace::objects::{Condition, Deletion, Source};
use crate::namespace::quota::Target;
use crate::namespace::rows::Attributes;
use crate::namespace::{Bucket, Content, Lookup, Namespace, Object};
use crate::rules::facts::{Details, Stage};
use axum::http::HeaderMap;
use futures_util::future::join;
use s3s::S3Request;
use s3s::dto::{self, CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopySource, ETag};
use s3s::dto::{DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput, DeleteObjectsOutput};
use s3s::dto::{PutObjectInput, PutObjectOutput};
use std::time::Duration;

pub const PUT: Permission = (WRITE, "s3:PutObject");
pub const PUT_TAGS: Permission = (WRITE, "s3:PutObjectTagging");
pub const PUT_ACL: Permission = (PUBLISH, "s3:PutObjectAcl");
/// How many keys of DeleteObjects share a transaction. Delete markers move rows of up to 16 KiB.
const DELETES_AT_ONCE: usize = 100;
/// How old the bucket's settings may be when an upload's bytes have become durable.
const LOOKUP_LASTS: Duration = Duration::from_millis(50);

/// The object that a copy reads.
pub struct Original<'a> {
    pub visit: Visit<'a>,
    key: &'a str,
    version: Option<&'a str>,
}

pub async fn put_object(
    api: &Api,
    mut request: S3Request<PutObjectInput>,
) -> Answer<PutObjectOutput> {
    let (who, mut input) = (who(&request), std::mem::take(&mut request.input));
    // The key of a larger body is looked up once that body has arrived.
    let is_small = body::declared_length(&request.headers).is_ok_and(|it| it <= INLINE_BYTES_MAX);
    let intent = is_small.then_some(Intent::Write);
    let visit = api.visit_key(&who, &input.bucket, &input.key, intent).await?;
    let attributes = admit_upload(&visit, &input.key, attributes_of!(input, who)?, None).await?;
    let expected =
        Expected::from_request(&request, input.content_md5.as_deref(), checksum_fields!(input))?;
    let (bucket, mut condition) = (visit.bucket()?, attributes::condition(&request.headers)?);
    condition.drops_version = drops_version(&visit, &who, &input.key, &condition);
    let target = Source { bucket, key: &input.key, version: None };
    let span = (input.write_offset_bytes, expected.length);
    let append = Append::begin(api, target, span, &mut condition).await?;
    if let Some(base) = append.base() {
        admit_changes(&visit, &input.key, base, &attributes, &mut condition)?;
    }
    let (redundancy, is_inline) =
        (api.namespace.redundancy_of(bucket), append.is_inline(expected.length));
    if !is_inline {
        api.namespace.check_quota(bucket, Target::Object(&input.key), expected.length).await?;
    }
    let mut sink = Sink::new(api, redundancy, is_inline, expected.algorithm).await?;
    append.rewrite(api, &mut sink).await?;
    let body = expected.receive(api, input.body, sink).await?;
    let object = |content| Object { attributes, ..append.finish(content) };
    let stored = store(&visit, &input.key, body, object, &condition, Creation::Put).await?;
    let size = input.write_offset_bytes.map(|_| stored.size() as i64);
    let mut output = PutObjectOutput {
        size,
        version_id: (!stored.is_null).then(|| stored.version().to_string()),
        checksum_type: stored.checksum.as_ref().map(|it| it.kind().to_owned().into()),
        e_tag: Some(ETag::Strong(stored.etag)),
        ..Default::default()
    };
    Checksum::fill(stored.checksum.as_ref(), checksum_fields!(output));
    answer(output)
}

/// Whether a write may delete the version that it replaces, if it asks for that. No signature covers
/// the header, so it counts only with the cluster's login, which mounts use.
fn drops_version(visit: &Visit, who: &Credentials, key: &str, condition: &Condition) -> bool {
    header(&visit.sent.headers, attributes::SUPERSEDE) == Some("true")
        && who.arrival.caller.is_some()
        && condition.matches.is_some()
        // The consumer of an event may still want to read that version.
        && visit.bucket().is_ok_and(|it| it.options.subscriptions.is_empty())
        && visit.allows((DELETE, "s3:DeleteObjectVersion"), key, Details::default())
}

/// Checks that the client may create an object, and adds the ACL and the lock that it asks for.
pub async fn admit_upload(
    visit: &Visit<'_>,
    key: &str,
    mut attributes: Attributes,
    stage: Option<Stage>,
) -> Result<Attributes> {
    attributes.acl = acls::of_headers(&visit.sent.headers)?;
    attributes.set_storage_class(attributes::storage_class_of(&visit.sent.headers)?);
    attributes.lock = locks::of_headers(visit.api, &visit.sent.headers).await?;
    let details = Details { requested: Some(&attributes), stage, ..Details::default() };
    visit.check_with(PUT, key, details)?;
    let (bucket, lock) = (visit.bucket()?, attributes.lock);
    if !attributes.tags.is_empty() {
        visit.check_not_denied(PUT_TAGS, key, details)?;
    }
    if attributes.acl != Acl::Private {
        visit.check_with(PUT_ACL, key, details)?;
        acls::check_allowed(bucket, attributes.acl)?;
    }
    let retention = lock.retention.map(|_| locks::PUT_RETENTION);
    for permission in retention.into_iter().chain(lock.legal_hold.map(|_| locks::PUT_LEGAL_HOLD)) {
        visit.check_with(permission, key, details)?;
        locks::check_enabled(bucket)?;
    }
    Ok(attributes)
}

/// An append keeps the old bytes, so it needs the permissions for changing their tags or ACL.
fn admit_changes(
    visit: &Visit,
    key: &str,
    base: &Object,
    given: &Attributes,
    condition: &mut Condition,
) -> Result<()> {
    let sets_acl = condition.sets_acl || given.acl != Acl::Private;
    if sets_acl || !given.tags.is_empty() {
        condition.access = Some((base.attributes.tags.clone(), base.attributes.acl));
    }
    let details = Details { existing: Some(base), requested: Some(given), ..Details::default() };
    if !given.tags.is_empty() && given.tags != base.attributes.tags {
        visit.confirm(PUT_TAGS, key, details)?;
    }
    if sets_acl && given.acl != base.attributes.acl {
        let permission = if given.acl == Acl::Private { (WRITE, PUT_ACL.1) } else { PUT_ACL };
        visit.confirm(permission, key, details)?;
    }
    Ok(())
}

/// Checks a write again with the attributes that it stores, of which some come from another object.
pub fn admit_stored(
    visit: &Visit,
    key: &str,
    stored: &Attributes,
    stage: Option<Stage>,
) -> Result<()> {
    visit.confirm(PUT, key, Details { requested: Some(stored), stage, ..Details::default() })
}

/// Stores the object that `complete` makes of one with only the body, and returns it as stored.
pub async fn store(
    visit: &Visit<'_>,
    key: &str,
    body: Unsynced,
    complete: impl FnOnce(Object) -> Object,
    condition: &Condition,
    creation: Creation,
) -> Result<Object> {
    let current;
    let (mut namespace, mut bucket) = (visit.namespace(creation), visit.bucket()?);
    let received = if body.is_inline() {
        body.finish().await?
    } else {
        // The body may have taken long. If versioning was enabled meanwhile, the old object stays.
        let (received, lookup) =
            Box::pin(finish_and_look_up(&namespace, bucket, key, body)).await?;
        current = lookup.bucket.ok_or_else(Bucket::missing)?;
        // The client's permission was checked in the bucket that the request began with.
        bucket.ensure_same(&current)?;
        (bucket, namespace.prefetched) = (&current, lookup.prefetched);
        received
    };
    let object = Object { modified_ms: namespace.now_ms().await?, ..complete(received.object()) };
    let judge = |key: &str, stored: &Attributes| admit_stored(visit, key, stored, None);
    namespace.put(bucket, key, &object, received.blob.as_ref(), condition, &judge).await
}

/// Looks up an upload's key while its last bytes are synced, and again if that has taken long.
async fn finish_and_look_up(
    namespace: &Namespace,
    bucket: &Bucket,
    key: &str,
    body: Unsynced,
) -> Result<(Received, Lookup)> {
    let look_up = || namespace.look_up(&bucket.name, key, Intent::Write);
    let timed = async { (look_up().await, namespace.db.now()) };
    let (received, (lookup, answered_at)) = join(body.finish(), timed).await;
    let (received, lookup) = (received?, lookup?);
    let is_recent = namespace.db.now() < answered_at + LOOKUP_LASTS;
    Ok((received, if is_recent { lookup } else { look_up().await? }))
}

/// A copy shares its source's blobs, unless it needs another redundancy or checksum.
pub async fn copy_object(
    api: &Api,
    request: S3Request<CopyObjectInput>,
) -> Answer<CopyObjectOutput> {
    let (who, S3Request { mut input, headers, .. }) = (who(&request), request);
    let target = api.visit(&who, &input.bucket).await?;
    let given = admit_upload(&target, &input.key, attributes_of!(input, who)?, None).await?;
    let (bucket, condition) = (target.bucket()?, attributes::condition(&headers)?);
    let from = Original::of(api, &who, &input.copy_source).await?;
    let replaces_metadata = replaces(&headers, "x-amz-metadata-directive")?;
    let replaces_tags = replaces(&headers, "x-amz-tagging-directive")?;
    let algorithm = input.checksum_algorithm.map(|it| Algorithm::parse(it.as_str())).transpose()?;
    let is_same = from.visit.bucket().is_ok_and(|it| it.name == bucket.name)
        && from.key == input.key
        && from.version.is_none();
    let adds_metadata = is_same && condition.keeps_attributes && !replaces_metadata;
    let changes =
        replaces_metadata || adds_metadata || algorithm.is_some() || input.storage_class.is_some();
    let why = "A copy onto itself must change something. Set the metadata directive to REPLACE.";
    ensure(!is_same || changes, Code::InvalidRequest, why)?;
    let (namespace, redundancy) =
        (target.namespace(Creation::Copy), api.namespace.redundancy_of(bucket));
    let judge = |key: &str, stored: &Attributes| admit_stored(&target, key, stored, None);
    let (original, stored) = loop {
        let (original, source) = from.find(&headers).await?;
        let mut attributes = if replaces_metadata { &given } else { &original.attributes }.clone();
        attributes.tags.clone_from(&if replaces_tags { &given } else { &original.attributes }.tags);
        // Neither a lock nor an ACL is copied, unless only metadata is added to the object.
        attributes.lock = given.lock;
        if !adds_metadata || condition.sets_acl {
            attributes.acl = given.acl;
        }
        if !adds_metadata || input.storage_class.is_some() {
            attributes.set_storage_class(attributes::storage_class_of(&headers)?);
        }
        judge(&input.key, &attributes)?;
        if !attributes.tags.is_empty() && !replaces_tags {
            let details = Details { requested: Some(&attributes), ..Details::default() };
            target.check_not_denied(PUT_TAGS, &input.key, details)?;
            let details = Details { existing: Some(&original), ..Details::default() };
            from.visit.check_not_denied((READ, "s3:GetObjectTagging"), from.key, details)?;
        }
        if adds_metadata {
            attributes.add_metadata(&given.metadata)?;
        }
        let (modified_ms, size) = (namespace.now_ms().await?, original.size());
        let had = original.checksum.as_ref().map(|checksum| checksum.algorithm);
        let algorithm = algorithm.or(had);
        let moves = !adds_metadata
            && matches!(original.content, Content::Blobs(from, _) if from != redundancy);
        if algorithm == had && !moves {
            namespace.chunks.ensure_room().await?;
            let copy = Object { modified_ms, attributes, rename_token: None, ..original.clone() };
            match namespace.copy(source, bucket, &input.key, &copy, &condition).await? {
                Some(stored) => break (original, stored),
                None => continue,
            }
        }
        namespace.check_quota(bucket, Target::Object(&input.key), size).await?;
        let Some(download) = namespace.open(source, &original, 0..size).await? else { continue };
        let sink = Sink::new(api, redundancy, size <= INLINE_BYTES_MAX, algorithm).await?;
        let received = sink.copy(download).await?;
        let (copy, blob) = (Object { modified_ms, attributes, ..received.object() }, received.blob);
        break (
            original,
            namespace.put(bucket, &input.key, &copy, blob.as_ref(), &condition, &judge).await?,
        );
    };
    let mut result = CopyObjectResult {
        e_tag: Some(ETag::Strong(stored.etag.clone())),
        checksum_type: stored.checksum.as_ref().map(|it| it.kind().to_owned().into()),
        last_modified: Some(time::timestamp(stored.modified_ms)),
        ..Default::default()
    };
    Checksum::fill(stored.checksum.as_ref(), checksum_fields!(result));
    answer(CopyObjectOutput {
        copy_object_result: Some(result),
        copy_source_version_id: shown_version(from.visit.bucket()?, &original),
        version_id: shown_version(bucket, &stored).filter(|_| !stored.is_null),
        ..Default::default()
    })
}

pub async fn delete_object(
    api: &Api,
    request: S3Request<DeleteObjectInput>,
) -> Answer<DeleteObjectOutput> {
    let DeleteObjectInput { bucket, key, version_id, .. } = &request.input;
    let visit = api.visit_key(&who(&request), bucket, key, Some(Intent::Write)).await?;
    let deletion = admit_deletion(&visit, key, version_id, header(&request.headers, "if-match"))?;
    let namespace = visit.namespace(Creation::Put);
    let affected = namespace.delete(visit.bucket()?, &[deletion]).await?.swap_remove(0)?;
    let marker = affected.filter(Object::is_delete_marker);
    answer(DeleteObjectOutput {
        delete_marker: marker.is_some().then_some(true),
        version_id: marker.map(|marker| marker.version().to_string()).or(version_id.clone()),
        ..Default::default()
    })
}

pub async fn delete_objects(
    api: &Api,
    request: S3Request<DeleteObjectsInput>,
) -> Answer<DeleteObjectsOutput> {
    let visit = api.visit(&who(&request), &request.input.bucket).await?;
    let dto::Delete { objects, quiet } = &request.input.delete;
    ensure((1..=1_000).contains(&objects.len()), Code::MalformedXML, "List 1 to 1,000 objects.")?;
    let (bucket, namespace) = (visit.bucket()?, visit.namespace(Creation::Put));
    let (mut results, mut allowed, mut targets) = (Vec::new(), Vec::new(), Vec::new());
    for listed in objects {
        if listed.size.is_some() || listed.last_modified_time.is_some() {
            return Err(Error::not_implemented("conditions on the size or time of an object"));
        }
        let etag = listed.e_tag.as_ref().map(ETag::value);
        match admit_deletion(&visit, &listed.key, &listed.version_id, etag) {
            Ok(deletion) => {
                targets.push(deletion);
                allowed.push(listed);
            }
            Err(refusal) => results.push((listed, Err(refusal))),
        }
    }
    for (targets, listed) in targets.chunks(DELETES_AT_ONCE).zip(allowed.chunks(DELETES_AT_ONCE)) {
        results.extend(listed.iter().copied().zip(namespace.delete(bucket, targets).await?));
    }
    let (mut deleted, mut errors) = (Vec::new(), Vec::new());
    for (listed, result) in results {
        let (key, version_id) = (Some(listed.key.clone()), listed.version_id.clone());
        match result.map(|affected| affected.filter(Object::is_delete_marker)) {
            Ok(marker) => deleted.push(dto::DeletedObject {
                delete_marker: marker.is_some().then_some(true),
                delete_marker_version_id: marker.map(|marker| marker.version().to_string()),
                key,
                version_id,
            }),
            Err(Error(error)) => {
                let (code, message) = (error.code().as_str(), error.message().map(str::to_owned));
                errors.push(dto::Error { code: Some(code.into()), message, key, version_id });
            }
        }
    }
    let deleted = (*quiet != Some(true)).then_some(deleted);
    answer(DeleteObjectsOutput { deleted, errors: Some(errors), ..Default::default() })
}

impl<'a> Original<'a> {
    pub async fn of(
        api: &'a Api,
        who: &Credentials,
        source: &'a CopySource,
    ) -> Result<Original<'a>> {
        let CopySource::Bucket { bucket, key, version_id } = source else {
            return Err(Error::not_implemented("access points"));
        };
        Ok(Original { visit: api.visit(who, bucket).await?, key, version: version_id.as_deref() })
    }

    /// Finds it, and checks the client's permission and the request's conditions on it.
    pub async fn find(&self, headers: &HeaderMap) -> Result<(Object, Source<'_>)> {
        let object = reads::find(&self.visit, self.key, self.version).await?;
        match reads::check_conditions(&object, headers, "x-amz-copy-source-")? {
            true => Ok((object, self.visit.source(self.key, self.version)?)),
            false => Err(Error::precondition_failed()),
        }
    }
}

fn admit_deletion<'a>(
    visit: &'a Visit,
    key: &'a str,
    version: &Option<String>,
    etag: Option<&'a str>,
) -> Result<Deletion<'a>> {
    let details = Details { version: version.as_deref(), ..Details::default() };
    let names =
        (permission_to_delete(version), visit.is_plain(details).then_some("s3:DeleteObject"));
    visit.check_names(names, key, details)?;
    ensure(!key.is_empty(), Code::InvalidArgument, "No key.")?;
    let target = visit.source(key, details.version)?;
    let bypass = if version.is_some() { locks::bypass(visit, key) } else { Bypass::Nothing };
    Ok(Deletion { target, etag, bypass })
}

fn replaces(headers: &HeaderMap, directive: &str) -> Result<bool> {
    match header(headers, directive) {
        None | Some("COPY") => Ok(false),
        Some("REPLACE") => Ok(true),
        Some(_) => {
            Err(Error::new(Code::InvalidArgument, format!("{directive} must be COPY or REPLACE.")))
        }
    }
}

pub fn permission_to_delete(version: &Option<String>) -> Permission {
    (DELETE, if version.is_some() { "s3:DeleteObjectVersion" } else { "s3:DeleteObject" })
}
