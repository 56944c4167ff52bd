//! Uploads by a browser's form.
//!
//! The S3 library would hold the whole file in memory before anybody has logged in. So it gets only
//! the fields of the signature to verify, and the file streams into the chunk store like any upload.

mod policy;
mod reader;

use super::access::{self, Credentials};
use super::body::{self, INLINE_BYTES_MAX, Sink, Unsynced};
use super::front::Arrival;
use super::visit::Visit;
use super::{Api, attributes, header, reads, replay, screen, sessions, tags, writes};
use crate::checksum::{Algorithm, Checksum};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::Object;
use crate::namespace::events::Creation;
use crate::namespace::objects::Condition;
use crate::namespace::quota::Target;
use crate::namespace::rows::Attributes;
use crate::rules::facts::Sent;
use axum::http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, REFERER, USER_AGENT};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use percent_encoding::utf8_percent_encode;
use quick_xml::escape::minimal_escape;
use reader::{FIELDS_BYTES_MAX, Fields, Reader};
use s3s::service::S3Service;
use s3s::{Body, HttpResponse};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Stands for the name of the form's file.
const FILENAME: &str = "${filename}";

const SIGNATURE_FIELDS: [&str; 7] = [
    "awsaccesskeyid",
    "policy",
    "signature",
    "x-amz-algorithm",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-signature",
];

/// Stores a form's file. `verifier` must accept signatures of any age.
pub async fn serve(
    (api, verifier): (&Api, &S3Service),
    head: Parts,
    body: Body,
    mut arrival: Arrival,
) -> Result<HttpResponse> {
    let why = "A form is posted to the bucket's address, without a query.";
    let is_plain = arrival.key.is_empty() && head.uri.query().is_none_or(str::is_empty);
    ensure(is_plain && !arrival.bucket.is_empty(), Code::MethodNotAllowed, why)?;
    // No more than the fields before and after it can be missing from the file.
    let size_min =
        body::declared_length(&head.headers)?.saturating_sub(3 * FIELDS_BYTES_MAX as u64);
    body::ensure_size(size_min)?;
    let mut reader = Reader::new(header(&head.headers, "content-type").unwrap_or_default(), body)?;
    let (fields, filename) = reader.fields().await?;
    let uses: usize = fields.values().map(|value| value.matches(FILENAME).count()).sum();
    let why = "With the file's name in the place of ${filename}, the fields exceed 64 KiB.";
    ensure(uses * filename.len() <= FIELDS_BYTES_MAX, Code::InvalidArgument, why)?;
    let key = fields.get("key").map(|key| key.replace(FILENAME, &filename)).unwrap_or_default();
    ensure(!key.is_empty(), Code::InvalidArgument, "The form needs a key before its file.")?;
    arrival.sent =
        Arc::new(Sent { headers: as_headers(api, &fields, &head.headers)?, query: Vec::new() });
    access::note_token(header(&arrival.sent.headers, sessions::TOKEN_HEADER));
    let scheme = if arrival.connection.tls { "https" } else { "http" };
    let host = header(&head.headers, "host").unwrap_or_default();
    let (folder, name) =
        (head.uri.path().trim_end_matches('/'), utf8_percent_encode(&key, super::lists::ESCAPED));
    let location = format!("{scheme}://{host}{folder}/{name}");

    let (head, signature) = signature_only(head, &fields)?;
    let (verified, refusal) = replay::verify(verifier, head, signature).await;
    let Some(verified) = verified else { return Ok(refusal) };
    let who = Credentials::new(arrival, verified.signer);
    let visit = api.visit(&who, &who.arrival.bucket).await?;
    let sizes = policy::check(&fields, &who.arrival.bucket, &key, api.namespace.now_ms().await?)?;
    let attributes =
        writes::admit_upload(&visit, &key, attributes_of(&fields, &filename)?, None).await?;
    let bucket = visit.bucket()?;
    let redirect = redirect(&fields)?;
    ensure(size_min <= *sizes.end(), Code::EntityTooLarge, TOO_LARGE)?;
    api.namespace.check_quota(bucket, Target::Object(&key), size_min).await?;
    let body = receive(&visit, &mut reader, &fields, sizes).await?;
    let condition = Condition::default();
    let object = |content| Object { attributes, ..content };
    let stored = writes::store(&visit, &key, body, object, &condition, Creation::Post).await?;
    Ok(answer(&fields, redirect, [&location, &bucket.name, &key], &stored))
}

const TOO_LARGE: &str = "The file is larger than the form's policy allows.";

/// The fields that stand for headers. The request's own headers are not covered by the policy, so
/// only those that describe the browser are kept.
fn as_headers(api: &Api, fields: &Fields, own: &HeaderMap) -> Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for name in [REFERER, USER_AGENT] {
        headers.extend(own.get(&name).cloned().map(|value| (name, value)));
    }
    for (name, value) in fields {
        let name = if name == "acl" { "x-amz-acl" } else { name };
        if name.starts_with("if-") || name.starts_with("x-amz-copy-source") {
            return Err(Error::not_implemented(&format!("the field {name} in forms")));
        } else if name.starts_with("x-amz-") && !name.starts_with("x-amz-meta-") {
            let pair =
                HeaderName::try_from(name).ok().zip(HeaderValue::from_bytes(value.as_bytes()).ok());
            let why = "A field is not valid as an HTTP header.";
            let (name, value) = pair.ok_or_else(|| Error::new(Code::InvalidArgument, why))?;
            headers.insert(name, value);
        }
    }
    screen::check_headers(api, &headers, false).map(|()| headers)
}

/// A request with the fields of the signature and an empty file.
fn signature_only(mut head: Parts, fields: &Fields) -> Result<(Parts, Body)> {
    let given =
        Vec::from_iter(fields.iter().filter(|it| SIGNATURE_FIELDS.contains(&it.0.as_str())));
    let is_signed = given.iter().any(|(name, _)| name.ends_with("signature"));
    let names_key =
        fields.contains_key("awsaccesskeyid") || fields.contains_key("x-amz-credential");
    let why = "The form names an access key, and has no signature.";
    ensure(is_signed || !names_key, Code::InvalidArgument, why)?;
    let mut form = String::new();
    for (name, value) in given {
        let is_plain = !value.starts_with('-') && !value.contains(['\r', '\n']);
        ensure(is_plain, Code::InvalidArgument, "A field of the form's signature is malformed.")?;
        form +=
            &format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n");
    }
    form += "--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n\r\n--b--\r\n";
    head.headers.remove(AUTHORIZATION);
    head.headers.insert(CONTENT_TYPE, HeaderValue::from_static("multipart/form-data; boundary=b"));
    head.headers.insert(CONTENT_LENGTH, form.len().into());
    Ok((head, form.into()))
}

fn attributes_of(fields: &Fields, filename: &str) -> Result<Attributes> {
    // A name with a comma could add a content type that the policy has not seen.
    let expand = |name: &str, value: &String| match name {
        "content-type" => value.clone(),
        _ => value.replace(FILENAME, filename),
    };
    let headers =
        super::headers::STORED.map(|name| (name, fields.get(name).map(|it| expand(name, it))));
    let metadata = fields.iter().filter_map(|(name, value)| {
        Some((name.strip_prefix("x-amz-meta-")?.to_owned(), expand(name, value)))
    });
    let tagging = fields.get("x-amz-tagging").map(String::as_str);
    let mut attributes = attributes::build(headers, &[], Some(metadata.collect()), tagging)?;
    if let Some(document) = fields.get("tagging") {
        let why = "A form may have tagging or x-amz-tagging, not both.";
        ensure(tagging.is_none(), Code::InvalidArgument, why)?;
        attributes.tags = tags::of_document(document)?;
    }
    Ok(attributes)
}

async fn receive(
    visit: &Visit<'_>,
    reader: &mut Reader,
    fields: &Fields,
    sizes: RangeInclusive<u64>,
) -> Result<Unsynced> {
    let mut given = Algorithm::ALL.map(|algorithm| fields.get(&algorithm.header()).cloned());
    let checksum = Checksum::take(given.each_mut())?;
    let checksum = checksum.map(|it| Checksum::parse(it.algorithm, &it.value)).transpose()?;
    let named =
        fields.get("x-amz-checksum-algorithm").map(|it| Algorithm::parse(it)).transpose()?;
    let algorithm = checksum.as_ref().map(|checksum| checksum.algorithm).or(named);
    let md5 = fields.get("content-md5").map(|text| body::parse_md5(text)).transpose()?;

    // The size is unknown, so the first bytes wait until it is clear where they belong.
    let mut start = Vec::new();
    while start.len() as u64 <= INLINE_BYTES_MAX
        && let Some(bytes) = reader.next().await?
    {
        start.extend_from_slice(&bytes);
    }
    let (api, is_inline) = (visit.api, start.len() as u64 <= INLINE_BYTES_MAX);
    let redundancy = api.namespace.redundancy_of(visit.bucket()?);
    let mut sink = Sink::new(api, redundancy, is_inline, algorithm).await?;
    let (mut next, mut size) = (Some(start.into()), 0);
    while let Some(bytes) = next {
        size += bytes::Bytes::len(&bytes) as u64;
        ensure(size <= *sizes.end(), Code::EntityTooLarge, TOO_LARGE)?;
        body::ensure_size(size)?;
        api.metrics.received.add(bytes.len() as u64);
        sink.write(&bytes).await?;
        next = reader.next().await?;
    }
    let why = "The file is smaller than the form's policy allows.";
    ensure(size >= *sizes.start(), Code::EntityTooSmall, why)?;
    Ok(Unsynced { sink, md5, checksum })
}

/// Where the browser is to go afterwards.
fn redirect(fields: &Fields) -> Result<Option<&str>> {
    let given = fields.get("success_action_redirect").or(fields.get("redirect"));
    let Some(url) = given.filter(|url| !url.is_empty()) else { return Ok(None) };
    let why =
        "success_action_redirect must be an absolute URL, or a path that begins with a slash.";
    let is_valid = (url.contains("://") || url.starts_with('/'))
        && HeaderValue::from_bytes(url.as_bytes()).is_ok();
    ensure(is_valid, Code::InvalidArgument, why).map(|()| Some(url.as_str()))
}

fn answer(
    fields: &Fields,
    redirect: Option<&str>,
    [location, bucket, key]: [&str; 3],
    stored: &Object,
) -> HttpResponse {
    let (mut response, etag) = (HttpResponse::default(), format!("\"{}\"", stored.etag));
    let headers = response.headers_mut();
    reads::set(headers, "etag", &etag);
    reads::set(headers, "location", location);
    if !stored.is_null {
        reads::set(headers, "x-amz-version-id", stored.version());
    }
    if let Some(checksum) = &stored.checksum {
        reads::set(headers, &checksum.algorithm.header(), &checksum.value);
    }
    *response.status_mut() =
        match (redirect, fields.get("success_action_status").map(String::as_str)) {
            (Some(url), _) => {
                let (url, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
                let pairs = [("bucket", bucket), ("key", key), ("etag", &etag)];
                let query =
                    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
                let separator = if url.contains('?') { '&' } else { '?' };
                reads::set(headers, "location", format!("{url}{separator}{query}{fragment}"));
                StatusCode::SEE_OTHER
            }
            (None, Some("201")) => {
                reads::set(headers, "content-type", "application/xml");
                let [location, key] = [location, key].map(minimal_escape);
                *response.body_mut() = format!(
                    "<?xml version=\"1.0\" encoding=\"UTF-8\"?><PostResponse><Location>{location}\
                 </Location><Bucket>{bucket}</Bucket><Key>{key}</Key><ETag>{etag}</ETag>\
                 </PostResponse>"
                )
                .into();
                StatusCode::CREATED
            }
            (None, Some("200")) => StatusCode::OK,
            (None, _) => StatusCode::NO_CONTENT,
        };
    response
}
