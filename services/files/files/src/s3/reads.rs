//! GetObject and HeadObject, and how any operation finds the object that it reads.

use super::access::{Credentials, READ, who};
use super::download::stream;
use super::visit::Visit;
use super::{Answer, Api, header, locks, time};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::lookup::Intent;
use crate::namespace::objects::Source;
use crate::namespace::{Bucket, Object, VersionId, Versioning};
use crate::rules::facts::Details;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use s3s::dto;
use s3s::dto::{GetObjectInput, GetObjectOutput, HeadObjectInput, HeadObjectOutput};
use s3s::{S3Request, S3Response};
use std::ops::Range;

/// A HeadObject with this header gets it back as `NODE=BYTES,...` for the range that it names.
const NODES: &str = "x-underpin-nodes";

pub async fn get_object(api: &Api, request: S3Request<GetObjectInput>) -> Answer<GetObjectOutput> {
    let GetObjectInput { bucket, key, version_id, range, part_number, .. } = &request.input;
    let (who, version) = (who(&request), version_id.as_deref());
    let mut visit = api.visit_key(&who, bucket, key, intent(version)).await?;
    loop {
        let (object, source) = (find(&visit, key, version).await?, visit.source(key, version)?);
        let (range, mut headers) =
            describe(source.bucket, &object, &request.headers, range, part_number)?;
        locks::describe(&visit, key, &object, &mut headers);
        override_headers(&mut headers, &who, request.uri.query())?;
        let Some(download) = api.namespace.open(source, &object, range).await? else {
            visit.forget_head();
            continue;
        };
        let body = Some(stream(download, api.metrics.sent.clone()).await?);
        let metadata = Some(object.attributes.metadata.into_iter().collect());
        let output = GetObjectOutput { body, metadata, ..Default::default() };
        return Ok(S3Response::with_headers(output, headers));
    }
}

pub async fn head_object(
    api: &Api,
    request: S3Request<HeadObjectInput>,
) -> Answer<HeadObjectOutput> {
    let HeadObjectInput { bucket, key, version_id, range, part_number, .. } = &request.input;
    let (who, version) = (who(&request), version_id.as_deref());
    let visit = api.visit_key(&who, bucket, key, intent(version)).await?;
    let object = find(&visit, key, version).await?;
    let (range, mut headers) =
        describe(visit.bucket()?, &object, &request.headers, range, part_number)?;
    locks::describe(&visit, key, &object, &mut headers);
    override_headers(&mut headers, &who, request.uri.query())?;
    if request.headers.contains_key(NODES) && !who.is_anonymous() {
        let stored = chunks::bytes_by_node(&api.namespace.chunks, object.extents(), range).await?;
        let pairs = Vec::from_iter(stored.iter().map(|(node, bytes)| format!("{node}={bytes}")));
        set(&mut headers, NODES, pairs.join(","));
    }
    let metadata = Some(object.attributes.metadata.into_iter().collect());
    Ok(S3Response::with_headers(HeadObjectOutput { metadata, ..Default::default() }, headers))
}

/// Finds a version that is not a delete marker, if the client may read its bytes.
pub async fn find(visit: &Visit<'_>, key: &str, version: Option<&str>) -> Result<Object> {
    let operation = if version.is_some() { "s3:GetObjectVersion" } else { "s3:GetObject" };
    let details = Details { version, ..Details::default() };
    let names = ((READ, operation), visit.is_plain(details).then_some("s3:GetObject"));
    visit.find(names, key, details).await
}

pub fn parse_version(text: Option<&str>) -> Result<Option<VersionId>> {
    let invalid = || Error::new(Code::InvalidArgument, "The version ID is invalid.");
    text.map(|text| VersionId::parse(text).ok_or_else(invalid)).transpose()
}

/// The ID that an answer shows. A bucket that never had versioning shows none.
pub fn shown_version(bucket: &Bucket, object: &Object) -> Option<String> {
    (bucket.versioning != Versioning::NeverEnabled).then(|| object.version().to_string())
}

/// Turns a missing version or a delete marker into S3's error for it.
pub fn existing(found: Option<Object>, source: Source) -> Result<Object> {
    let (marker, mut error) = match (found, source.version) {
        (Some(object), _) if !object.is_delete_marker() => return Ok(object),
        (None, None) => return Err(Error::no_such_key()),
        (None, Some(_)) => {
            return Err(Error::new(Code::NoSuchVersion, "The version does not exist."));
        }
        (Some(marker), None) => (marker, Error::no_such_key()),
        (Some(marker), Some(_)) => {
            (marker, Error::new(Code::MethodNotAllowed, "The version is a delete marker."))
        }
    };
    let mut headers = HeaderMap::new();
    set(&mut headers, "x-amz-delete-marker", true);
    set(&mut headers, "x-amz-version-id", marker.version());
    error.0.set_headers(headers);
    Err(error)
}

/// Evaluates the four conditions of a read, whose headers begin with `prefix`. Returns whether the
/// object is modified, as `If-None-Match` or `If-Modified-Since` understand it.
pub fn check_conditions(object: &Object, headers: &HeaderMap, prefix: &str) -> Result<bool> {
    let text = |name| header(headers, &format!("{prefix}if-{name}"));
    let modified = time::timestamp(object.modified_ms);
    let is_newer = |name| Some(modified > time::parse_http_date(text(name)?)?);
    let differs = text("match").map(|list| !object.matches(list));
    if differs.or_else(|| is_newer("unmodified-since")) == Some(true) {
        return Err(Error::precondition_failed());
    }
    let differs = text("none-match").map(|list| !object.matches(&list.replace("W/", "")));
    Ok(differs.or_else(|| is_newer("modified-since")).unwrap_or(true))
}

/// A head has only the latest version, so a read of another does not prefetch it.
fn intent(version: Option<&str>) -> Option<Intent> {
    version.is_none().then_some(Intent::Read)
}

/// The bytes that a read asks for, and the headers of its answer.
fn describe(
    bucket: &Bucket,
    object: &Object,
    asked: &HeaderMap,
    range: &Option<dto::Range>,
    part: &Option<i32>,
) -> Result<(Range<u64>, HeaderMap)> {
    let (size, mut answer) = (object.size(), HeaderMap::new());
    let (etag, modified) = (format!("\"{}\"", object.etag), time::timestamp(object.modified_ms));
    let modified = time::http_date(&modified);
    set(&mut answer, "etag", &etag);
    set(&mut answer, "last-modified", &modified);
    set(&mut answer, "content-type", "binary/octet-stream");
    object.attributes.headers.iter().for_each(|(name, value)| set(&mut answer, name, value));
    if !check_conditions(object, asked, "")? {
        let mut error = Error::new(Code::NotModified, "The object has not been modified.");
        error.0.set_headers(answer);
        return Err(error);
    }
    let is_same = header(asked, "if-range").is_none_or(|known| known == etag || known == modified);
    let selected = select(object, range.as_ref().filter(|_| is_same), *part)?;
    let headers = &mut answer;
    if let Some(Range { start, end }) = selected {
        set(headers, "content-range", format!("bytes {start}-{}/{size}", end - 1));
    }
    let checksum = match (part, &object.upload) {
        (Some(number), Some(_)) => object.part_checksum(*number as usize - 1),
        _ => object.checksum.clone().filter(|_| selected.is_none() || part.is_some()),
    };
    if let Some((checksum, whole)) = checksum.zip(object.checksum.as_ref())
        && header(asked, "x-amz-checksum-mode") == Some("ENABLED")
    {
        set(headers, &checksum.algorithm.header(), &checksum.value);
        set(headers, "x-amz-checksum-type", whole.kind());
    }
    if part.is_some() && object.upload.is_some() {
        set(headers, "x-amz-mp-parts-count", object.extents().len());
    }
    if let tags @ 1.. = object.attributes.tags.len() {
        set(headers, "x-amz-tagging-count", tags);
    }
    if let Some(version) = shown_version(bucket, object) {
        set(headers, "x-amz-version-id", version);
    }
    let range = selected.unwrap_or(0..size);
    set(headers, "accept-ranges", "bytes");
    set(headers, "content-length", range.end - range.start);
    Ok((range, answer))
}

/// The range that `Range` or `partNumber` asks for. It is not empty.
fn select(
    object: &Object,
    range: Option<&dto::Range>,
    part: Option<i32>,
) -> Result<Option<Range<u64>>> {
    let size = object.size();
    let Some(part) = part else {
        let outside = |_| {
            let why = format!("The range begins after the end of the object's {size} bytes.");
            let (mut error, mut headers) = (Error::new(Code::InvalidRange, why), HeaderMap::new());
            set(&mut headers, "content-range", format!("bytes */{size}"));
            error.0.set_headers(headers);
            error
        };
        let range = range.map(|range| range.check(size).map_err(outside)).transpose()?;
        return Ok(range.filter(|range| !range.is_empty()));
    };
    ensure(range.is_none(), Code::InvalidRequest, "Give either Range or partNumber.")?;
    ensure(part >= 1, Code::InvalidArgument, "A part's number is from 1 to 10,000.")?;
    let sizes = match object.upload {
        Some(_) => object.extents().iter().map(|extent| extent.size).collect(),
        None => vec![size],
    };
    let start = sizes.iter().take(part as usize - 1).sum();
    match sizes.get(part as usize - 1) {
        Some(_) if size == 0 => Ok(None),
        Some(length @ 1..) => Ok(Some(start..start + length)),
        _ => {
            let why = "The object has no bytes in a part with this number.";
            Err(Error::custom(StatusCode::RANGE_NOT_SATISFIABLE, "InvalidPartNumber", why))
        }
    }
}

fn override_headers(headers: &mut HeaderMap, who: &Credentials, query: Option<&str>) -> Result<()> {
    for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        if let Some(name) =
            name.strip_prefix("response-").filter(|it| super::headers::STORED.contains(it))
        {
            let why = "Only a signed request may override the answer's headers.";
            ensure(!who.is_anonymous(), Code::InvalidRequest, why)?;
            set(headers, name, value);
        }
    }
    Ok(())
}

/// Sets a header of an answer, unless HTTP does not allow it.
pub fn set(headers: &mut HeaderMap, name: &str, value: impl ToString) {
    let value = HeaderValue::try_from(value.to_string().into_bytes());
    if let (Ok(name), Ok(value)) = (HeaderName::try_from(name), value) {
        headers.insert(name, value);
    }
}
