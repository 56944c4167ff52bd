//! Refuses requests that the S3 library would misread, or let through without their effect.
//!
//! The library takes `PUT /bucket/key?unknown` for an upload and `DELETE /bucket?versioning` for
//! the deletion of the bucket. Headers that the signature does not cover are refused here too,
//! before a link's parameters are copied among them.

use super::attributes::OWNER;
use super::front::Arrival;
use super::{Api, acls, attributes, encryption, header, locks};
use crate::checksum::Algorithm;
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::rows::Pairs;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method};

/// How long a presigned link may last.
const LINK_SECONDS_MAX: u64 = 7 * 86_400;

/// The query parameters that carry a signature, in lower case.
const SIGNATURE_PARAMETERS: &[&str] = &[
    "awsaccesskeyid",
    "expires",
    "signature",
    "x-amz-algorithm",
    "x-amz-content-sha256",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-expires",
    "x-amz-signature",
    "x-amz-signedheaders",
];

/// Beginnings of headers that ask for features that we lack.
const UNSUPPORTED_HEADERS: &[&str] = &[
    "x-amz-copy-source-server-side-encryption",
    "x-amz-grant-",
    "x-amz-if-match-",
    "x-amz-mfa",
    "x-amz-object-lock-",
    "x-amz-rename-source-if-",
    "x-amz-website-redirect-location",
];

/// What a request's body is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Payload {
    Object,
    Xml,
    /// The XML of CreateBucket, or nothing.
    NewBucket,
    /// JSON, or nothing.
    Other,
}

/// Checks a request, and turns the headers that a link carries in its query into real ones.
/// Returns the query too.
pub fn check(api: &Api, head: &mut Parts, arrival: &Arrival) -> Result<(Payload, Pairs)> {
    let why = "A bucket's name has 3 to 63 lowercase letters, digits, dots and hyphens, begins and \
               ends with a letter or a digit, and is no IP address.";
    let is_valid = arrival.bucket.is_empty() || s3s::path::check_bucket_name(&arrival.bucket);
    ensure(is_valid, Code::InvalidBucketName, why)?;
    let query = head.uri.query().unwrap_or_default().as_bytes();
    let query: Vec<(String, String)> = form_urlencoded::parse(query).into_owned().collect();
    check_signature_form(head, &query)?;
    let mut resources = Vec::new();
    for (name, value) in &query {
        let lower = name.to_ascii_lowercase();
        if is_signature(name) || name == "x-id" || is_ignored(&lower, value) {
            continue;
        }
        if !(lower.starts_with("x-amz-") || lower == "content-type" || lower == "content-md5") {
            resources.push(name.as_str());
        } else if let (Ok(name), Ok(value)) =
            (HeaderName::try_from(lower), HeaderValue::from_bytes(value.as_bytes()))
        {
            head.headers.entry(name).or_insert(value);
        }
    }
    resources.sort_unstable();
    // The library leaves a repeated parameter out of a signature of version 2, but obeys it.
    let are_distinct = resources.is_sorted_by(|one, next| one < next);
    ensure(are_distinct, Code::InvalidArgument, "A query parameter is repeated.")?;
    check_resources(&head.method, arrival.key.is_empty(), &resources)?;
    check_headers(api, &head.headers, super::appends::is_put_object(head))?;
    check_write(head, arrival.key.is_empty(), &resources)?;
    let payload = match (head.method.as_str(), arrival.key.is_empty(), &resources[..]) {
        ("PUT", false, [] | ["partNumber", "uploadId"]) => Payload::Object,
        (_, _, ["policy" | "renameObject" | "renameObjects" | "uploads"]) => Payload::Other,
        ("PUT", true, []) => Payload::NewBucket,
        ("PUT", ..) | ("POST", _, [_]) => Payload::Xml,
        _ => Payload::Other,
    };
    Ok((payload, query))
}

/// The headers of Amazon's that [`check`] may have copied from a query.
pub fn copied_headers(query: &Pairs) -> Vec<String> {
    let names = query.iter().map(|(name, _)| name.to_ascii_lowercase());
    names.filter(|name| name.starts_with("x-amz-") && !is_signature(name)).collect()
}

/// Whether a query parameter is part of a signature.
pub fn is_signature(parameter: &str) -> bool {
    SIGNATURE_PARAMETERS.iter().any(|known| known.eq_ignore_ascii_case(parameter))
}

/// JavaScript's SDK puts the checksum of an empty body into every upload link.
fn is_ignored(parameter: &str, value: &str) -> bool {
    match parameter.strip_prefix("x-amz-checksum-") {
        Some("algorithm" | "mode" | "type") => true,
        Some(name) => Algorithm::parse(name).is_ok_and(|it| it.hasher().finish().value == value),
        None => parameter == "x-amz-sdk-checksum-algorithm",
    }
}

fn check_signature_form(head: &Parts, query: &[(String, String)]) -> Result<()> {
    let parameter = |name| query.iter().find(|(it, _)| it == name).map(|(_, value)| &value[..]);
    let authorization = header(&head.headers, "authorization").unwrap_or_default();
    let why = "Signature version 2 is accepted only in links and forms. Use AWS4-HMAC-SHA256.";
    ensure(!authorization.starts_with("AWS "), Code::InvalidRequest, why)?;
    let lasts = parameter("X-Amz-Expires").and_then(|seconds| seconds.parse::<u64>().ok());
    let why = "X-Amz-Expires must be at most 604800 seconds, which is a week.";
    ensure(lasts <= Some(LINK_SECONDS_MAX), Code::AuthorizationQueryParametersError, why)?;
    let why =
        "A link of signature version 2 cannot sign x-underpin-keep-attributes. Use version 4.";
    let keeps = head.headers.contains_key(attributes::KEEP);
    ensure(!keeps || parameter("Signature").is_none(), Code::AccessDenied, why)?;
    let in_header =
        authorization.split_once("SignedHeaders=").and_then(|it| it.1.split(',').next());
    for signed in [in_header, parameter("X-Amz-SignedHeaders")].into_iter().flatten() {
        let is_covered = |name: &str| {
            !(name.starts_with("x-amz-") || name == attributes::KEEP)
                || name == "x-amz-content-sha256"
                || signed.split(';').any(|signed| signed == name)
        };
        if let Some(name) = head.headers.keys().find(|name| !is_covered(name.as_str())) {
            return Err(Error::new(
                Code::AccessDenied,
                format!("The header {name} is not signed."),
            ));
        }
    }
    Ok(())
}

fn check_resources(method: &Method, is_bucket: bool, resources: &[&str]) -> Result<()> {
    let is_known = match (method.as_str(), is_bucket, resources) {
        // The library knows all older subresources, and reads of objects ignore other parameters.
        ("GET", true, ["abac" | "metadataConfiguration"]) => false,
        ("GET" | "HEAD", ..) | (_, _, []) => true,
        ("PUT" | "DELETE", true, ["cors" | "lifecycle" | "policy" | "tagging"]) => true,
        ("PUT" | "DELETE", true, ["encryption" | "ownershipControls" | "publicAccessBlock"]) => {
            true
        }
        ("PUT", true, ["acl" | "notification" | "object-lock" | "versioning"]) => true,
        (
            "PUT",
            false,
            ["legal-hold" | "retention"] | ["legal-hold" | "retention", "versionId"],
        ) => true,
        ("POST", true, ["delete" | "renameObjects"]) => true,
        ("PUT" | "DELETE", false, ["tagging"] | ["tagging", "versionId"]) => true,
        ("PUT", false, ["acl" | "renameObject"] | ["acl", "versionId"]) => true,
        ("PUT", false, ["partNumber", "uploadId"]) => true,
        ("DELETE", false, ["uploadId" | "versionId"]) => true,
        ("POST", false, ["uploadId" | "uploads"]) => true,
        _ => false,
    };
    if is_known {
        return Ok(());
    }
    Err(Error::not_implemented(&format!("{method} with ?{}", resources.join("&"))))
}

/// Refuses a write with a header that limits it, unless its operation obeys that header.
fn check_write(head: &Parts, is_bucket: bool, resources: &[&str]) -> Result<()> {
    const LIMITS: [&str; 5] = [
        "content-range",
        "if-match",
        "if-none-match",
        "if-unmodified-since",
        "x-amz-copy-source-range",
    ];
    let obeyed: &[&str] = match (head.method.as_str(), is_bucket, resources) {
        ("GET" | "HEAD", ..) => return Ok(()),
        ("PUT", false, ["renameObject"]) if head.headers.contains_key("if-modified-since") => {
            return Err(Error::not_implemented("if-modified-since for this operation"));
        }
        ("PUT", false, [] | ["renameObject"]) | (_, false, ["uploadId" | "uploads"]) => {
            &["if-match", "if-none-match"]
        }
        // A part changes no object. Its upload's conditions are those of the completion.
        ("PUT", false, ["partNumber", "uploadId"]) => return Ok(()),
        ("DELETE", false, [] | ["versionId"]) => &["if-match"],
        // An existing bucket is never created again.
        ("PUT", true, []) => &["if-none-match"],
        _ => &[],
    };
    let is_ignored = |name: &&str| {
        let is_obeyed = obeyed.contains(name) && header(&head.headers, name).is_some();
        head.headers.contains_key(*name) && !is_obeyed
    };
    match LIMITS.into_iter().find(is_ignored) {
        Some(name) => Err(Error::not_implemented(&format!("{name} for this operation"))),
        None => Ok(()),
    }
}

/// Refuses headers that ask for features that we lack.
pub fn check_headers(api: &Api, headers: &HeaderMap, may_append: bool) -> Result<()> {
    for (name, value) in headers {
        let (name, value) = (name.as_str(), value.to_str().unwrap_or_default());
        if UNSUPPORTED_HEADERS.iter().any(|start| name.starts_with(start))
            && ![locks::MODE, locks::RETAIN_UNTIL, locks::LEGAL_HOLD].contains(&name)
            || name == "x-amz-write-offset-bytes" && !may_append
        {
            return Err(Error::not_implemented(&format!("the header {name}")));
        }
        match name.strip_prefix("x-amz-").unwrap_or_default() {
            _ if name.starts_with(encryption::HEADER) => {
                encryption::check_header(api, name, value)?
            }
            "acl" => drop(acls::of_headers(headers)?),
            "expected-bucket-owner" | "source-expected-bucket-owner" => {
                let why = "The bucket has another owner than expected. GetBucketAcl shows its ID.";
                // The cluster is a single account, which has whatever number a client knows it by.
                let is_account = value.len() == 12 && value.bytes().all(|it| it.is_ascii_digit());
                ensure(value == OWNER || is_account, Code::AccessDenied, why)?;
            }
            "storage-class" => drop(attributes::storage_class_of(headers)?),
            "content-sha256" => {
                let is_hash = value.len() == 64 && value.bytes().all(|it| it.is_ascii_hexdigit());
                let is_valid =
                    is_hash || value == "UNSIGNED-PAYLOAD" || value.starts_with("STREAMING-");
                let why =
                    "x-amz-content-sha256 must be a SHA-256, UNSIGNED-PAYLOAD or STREAMING-….";
                ensure(is_valid, Code::InvalidArgument, why)?;
            }
            "bucket-namespace" if value != "global" => {
                return Err(Error::not_implemented(&format!("the bucket namespace {value}")));
            }
            "checksum-algorithm" if !value.is_empty() => drop(Algorithm::parse(value)?),
            "checksum-algorithm" | "checksum-mode" | "checksum-type" => {}
            other => drop(other.strip_prefix("checksum-").map(Algorithm::parse).transpose()?),
        }
    }
    Ok(())
}
