//! PutObject, forms, CopyObject and deletes.

use super::access::{Credentials, DELETE, Permission, READ, WRITE, who};
use super::appends::Append;
use super::attributes::{self, attributes_of};
use super::body::{INLINE_BYTES_MAX, Promise, Sink};
use super::reads::{self, parse_version, shown_version};
use super::{Answer, Api, answer, header, time};
use crate::checksum::{Algorithm, Checksum, checksum_fields};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::objects::Source;
use crate::namespace::quota::Target;
use crate::namespace::{Bucket, Content, Object, VersionId};
use axum::http::{HeaderMap, Method};
use s3s::S3Request;
use s3s::dto::{self, CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopySource, ETag};
use s3s::dto::{DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput, DeleteObjectsOutput};
use s3s::dto::{PutObjectAclInput, PutObjectAclOutput, PutObjectInput, PutObjectOutput};

pub const PUT: Permission = (WRITE, "s3:PutObject");
const PUT_TAGS: &str = "s3:PutObjectTagging";
/// How many keys of DeleteObjects share a transaction. Delete markers move rows of up to 16 KiB.
const DELETES_AT_ONCE: usize = 100;

/// The names that a policy has for an upload with this value of `x-amz-tagging`.
pub fn names_of_put(tagging: Option<&str>) -> (Permission, Option<&'static str>) {
    (PUT, tagging.filter(|tags| !tags.is_empty()).map(|_| PUT_TAGS))
}

pub async fn put_object(
    api: &Api,
    mut request: S3Request<PutObjectInput>,
) -> Answer<PutObjectOutput> {
    let (who, mut input) = (who(&request), std::mem::take(&mut request.input));
    if request.method == Method::POST {
        prepare_form(&mut input, &mut request.headers, &who)?;
    }
    let names = names_of_put(input.tagging.as_deref());
    let mut bucket = api.admit_unless_denied(&who, names, &input.bucket, &input.key).await?;
    let promise = Promise::of(&request, input.content_md5.as_deref(), checksum_fields!(input))?;
    let (attributes, mut condition) =
        (attributes_of!(input, who)?, attributes::condition(&request.headers)?);
    let (found, span) = (bucket.clone(), (input.write_offset_bytes, promise.length));
    let target = Source { bucket: &found, key: &input.key, version: None };
    let append = Append::begin(api, target, span, &mut condition).await?;
    let (redundancy, is_inline) =
        (api.namespace.redundancy_of(&bucket), append.is_inline(promise.length));
    if !is_inline {
        api.namespace.check_quota(&bucket, Target::Object(&input.key), promise.length).await?;
    }
    let mut sink = Sink::new(api, redundancy, is_inline, promise.algorithm).await?;
    append.rewrite(api, &mut sink).await?;
    let received = promise.receive(api, input.body, sink).await?;
    if !is_inline {
        // The body may have taken long. If versioning was enabled meanwhile, the old object stays.
        bucket = api.namespace.bucket(&bucket.name).await?.ok_or_else(Bucket::missing)?;
    }
    let modified_ms = api.namespace.now_ms().await?;
    let object = Object { modified_ms, attributes, ..append.finish(received.object()) };
    let blob = received.blob.as_ref();
    let stored = api.namespace.put(&bucket, &input.key, &object, blob, &condition).await?;
    let mut output = PutObjectOutput {
        version_id: shown_version(&bucket, &stored).filter(|_| !stored.is_null),
        checksum_type: stored.checksum.as_ref().map(|it| it.kind().to_owned().into()),
        e_tag: Some(ETag::Strong(stored.etag)),
        ..Default::default()
    };
    Checksum::fill(stored.checksum.as_ref(), checksum_fields!(output));
    answer(output)
}

pub async fn put_object_acl(
    api: &Api,
    request: S3Request<PutObjectAclInput>,
) -> Answer<PutObjectAclOutput> {
    let PutObjectAclInput { bucket, key, version_id, access_control_policy, .. } = &request.input;
    let names = ((WRITE, "s3:PutObjectAcl"), version_id.as_ref().map(|_| "s3:PutObjectVersionAcl"));
    let bucket = api.admit_unless_denied(&who(&request), names, bucket, key).await?;
    let version = parse_version(version_id.as_deref())?;
    reads::find(api, Source { bucket: &bucket, key, version }).await?;
    attributes::check_grants(access_control_policy.as_ref())?;
    answer(Default::default())
}

/// A copy shares its source's blobs, unless it needs another redundancy or checksum.
pub async fn copy_object(
    api: &Api,
    request: S3Request<CopyObjectInput>,
) -> Answer<CopyObjectOutput> {
    let (who, S3Request { mut input, headers, .. }) = (who(&request), request);
    let target = api.visit(&who, &input.bucket).await?;
    let bucket = target.admit(PUT, &input.key)?.clone();
    let (from_bucket, from_key, version) = admit_source(api, &who, &input.copy_source).await?;
    let source = Source { bucket: &from_bucket, key: &from_key, version };
    let (given, condition) = (attributes_of!(input, who)?, attributes::condition(&headers)?);
    let replaces_metadata = replaces(&headers, "x-amz-metadata-directive")?;
    let replaces_tags = replaces(&headers, "x-amz-tagging-directive")?;
    let algorithm = input.checksum_algorithm.map(|it| Algorithm::parse(it.as_str())).transpose()?;
    let is_same = from_bucket.name == bucket.name && from_key == input.key && version.is_none();
    let adds_metadata = is_same && condition.keeps_attributes && !replaces_metadata;
    let changes =
        replaces_metadata || adds_metadata || algorithm.is_some() || input.storage_class.is_some();
    let why = "A copy onto itself must change something. Set the metadata directive to REPLACE.";
    ensure(!is_same || changes, Code::InvalidRequest, why)?;
    let (namespace, redundancy) = (&api.namespace, api.namespace.redundancy_of(&bucket));
    let (original, stored) = loop {
        let original = find_source(api, source, &headers).await?;
        let mut attributes = if replaces_metadata { &given } else { &original.attributes }.clone();
        attributes.tags.clone_from(&if replaces_tags { &given } else { &original.attributes }.tags);
        if !attributes.tags.is_empty() {
            target.check_not_denied((WRITE, PUT_TAGS), &input.key)?;
            if !replaces_tags {
                let origin = api.visit(&who, &from_bucket.name).await?;
                origin.check_not_denied((READ, "s3:GetObjectTagging"), &from_key)?;
            }
        }
        if adds_metadata {
            attributes.add_metadata(&given.metadata)?;
        }
        let (modified_ms, size) = (namespace.now_ms().await?, original.size());
        let had = original.checksum.as_ref().map(|checksum| checksum.algorithm);
        let algorithm = algorithm.or(had);
        let moves = matches!(original.content, Content::Blobs(from, _) if from != redundancy);
        if algorithm == had && !moves {
            namespace.chunks.ensure_room().await?;
            let copy = Object { modified_ms, attributes, ..original.clone() };
            match namespace.copy(source, &bucket, &input.key, &copy, &condition).await? {
                Some(stored) => break (original, stored),
                None => continue,
            }
        }
        namespace.check_quota(&bucket, Target::Object(&input.key), size).await?;
        let Some(download) = namespace.open(source, &original, 0..size).await? else { continue };
        let sink = Sink::new(api, redundancy, size <= INLINE_BYTES_MAX, algorithm).await?;
        let received = sink.copy(download).await?;
        let (copy, blob) = (Object { modified_ms, attributes, ..received.object() }, received.blob);
        break (
            original,
            namespace.put(&bucket, &input.key, &copy, blob.as_ref(), &condition).await?,
        );
    };
    let mut result = CopyObjectResult {
        e_tag: Some(ETag::Strong(stored.etag.clone())),
        last_modified: Some(time::timestamp(stored.modified_ms)),
        ..Default::default()
    };
    Checksum::fill(stored.checksum.as_ref(), checksum_fields!(result));
    answer(CopyObjectOutput {
        copy_object_result: Some(result),
        copy_source_version_id: shown_version(&from_bucket, &original),
        version_id: shown_version(&bucket, &stored).filter(|_| !stored.is_null),
        ..Default::default()
    })
}

pub async fn delete_object(
    api: &Api,
    request: S3Request<DeleteObjectInput>,
) -> Answer<DeleteObjectOutput> {
    let DeleteObjectInput { bucket, key, version_id, .. } = &request.input;
    let bucket = api.admit(&who(&request), permission_to_delete(version_id), bucket, key).await?;
    let target = Source { bucket: &bucket, key, version: parse_version(version_id.as_deref())? };
    let targets = [(target, header(&request.headers, "if-match"))];
    let affected = api.namespace.delete(&bucket, &targets).await?.swap_remove(0)?;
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
    let bucket = visit.bucket()?;
    let (mut results, mut allowed, mut targets) = (Vec::new(), Vec::new(), Vec::new());
    for listed in objects {
        if listed.size.is_some() || listed.last_modified_time.is_some() {
            return Err(Error::not_implemented("conditions on the size or time of an object"));
        }
        let check = visit.check(permission_to_delete(&listed.version_id), &listed.key);
        let check = check.and(ensure(!listed.key.is_empty(), Code::InvalidArgument, "No key."));
        match check.and_then(|()| parse_version(listed.version_id.as_deref())) {
            Ok(version) => {
                let etag = listed.e_tag.as_ref().map(ETag::value);
                targets.push((Source { bucket, key: &listed.key, version }, etag));
                allowed.push(listed);
            }
            Err(refusal) => results.push((listed, Err(refusal))),
        }
    }
    for (targets, listed) in targets.chunks(DELETES_AT_ONCE).zip(allowed.chunks(DELETES_AT_ONCE)) {
        results.extend(listed.iter().copied().zip(api.namespace.delete(bucket, targets).await?));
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
    let deleted = Some(deleted).filter(|_| *quiet != Some(true));
    answer(DeleteObjectsOutput { deleted, errors: Some(errors), ..Default::default() })
}

/// Checks that the client may read the source of a copy.
pub async fn admit_source(
    api: &Api,
    who: &Credentials,
    source: &CopySource,
) -> Result<(Bucket, String, Option<VersionId>)> {
    let CopySource::Bucket { bucket, key, version_id } = source else {
        return Err(Error::not_implemented("access points"));
    };
    let version_id = version_id.as_deref().map(str::to_owned);
    let (bucket, version) = reads::admit_read(api, who, bucket, key, &version_id).await?;
    Ok((bucket, key.to_string(), version))
}

/// Finds the source of a copy, and checks the request's conditions on it.
pub async fn find_source(api: &Api, source: Source<'_>, headers: &HeaderMap) -> Result<Object> {
    let object = reads::find(api, source).await?;
    let is_modified = reads::check_conditions(&object, headers, "x-amz-copy-source-")?;
    if is_modified { Ok(object) } else { Err(Error::precondition_failed()) }
}

/// Makes a form look like a PUT. Its fields stand in for headers, which its policy does not cover.
fn prepare_form(
    input: &mut PutObjectInput,
    headers: &mut HeaderMap,
    who: &Credentials,
) -> Result<()> {
    let filename = who.arrival.filename.as_deref().unwrap_or_default();
    input.key = input.key.replace("${filename}", filename);
    ensure(!input.key.is_empty(), Code::InvalidArgument, "The form's key is empty.")?;
    attributes::check_acl(input.acl.as_ref().map(|acl| acl.as_str()))?;
    attributes::check_storage_class(input.storage_class.as_ref().map(|class| class.as_str()))?;
    if input.server_side_encryption.is_some()
        || input.sse_customer_algorithm.is_some()
        || input.object_lock_mode.is_some()
        || input.object_lock_legal_hold_status.is_some()
        || input.object_lock_retain_until_date.is_some()
        || input.write_offset_bytes.is_some()
        || input.website_redirect_location.is_some()
        || input.if_match.is_some()
        || input.if_none_match.is_some()
    {
        return Err(Error::not_implemented(
            "encryption, locks, redirects, appends or conditions in forms",
        ));
    }
    headers.clear();
    headers.insert("content-length", input.content_length.unwrap_or(0).into());
    Ok(())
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
