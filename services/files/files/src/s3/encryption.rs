//! Server-side encryption, for a cluster whose operator has declared its disks encrypted.
//!
//! Nothing is encrypted here. All objects lie on those disks, so every bucket and object reports
//! `AES256`, as they do at Amazon by default. Keys that clients name or bring are refused.

use super::access::who;
use super::buckets::{inspect, manage};
use super::{Answer, Api, answer, unset};
use crate::error::{Code, Error, Result, ensure};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use s3s::S3Request;
use s3s::dto::*;

/// The header that asks for encryption, and that reports it.
pub const HEADER: &str = "x-amz-server-side-encryption";
const AES256: &str = ServerSideEncryption::AES256;

/// Checks a header whose name begins with [`HEADER`].
pub fn check_header(api: &Api, name: &str, value: &str) -> Result<()> {
    match name.strip_prefix(HEADER) {
        Some("") => check_algorithm(api, value),
        // It concerns only keys from KMS.
        Some("-bucket-key-enabled") => check_algorithm(api, AES256),
        _ => Err(Error::not_implemented(&format!("the header {name}"))),
    }
}

/// Adds the header to an answer about an object.
pub fn report(api: &Api, headers: &mut HeaderMap) {
    if is_declared(api) {
        headers.insert(HEADER, HeaderValue::from_static(AES256));
    }
}

pub async fn get_bucket_encryption(
    api: &Api,
    request: S3Request<GetBucketEncryptionInput>,
) -> Answer<GetBucketEncryptionOutput> {
    let bucket = inspect(api, &who(&request), "s3:GetEncryptionConfiguration").await?;
    if !is_declared(api) {
        return Err(unset::missing("ServerSideEncryptionConfigurationNotFoundError"));
    }
    let rule = ServerSideEncryptionRule {
        apply_server_side_encryption_by_default: Some(ServerSideEncryptionByDefault {
            kms_master_key_id: None,
            sse_algorithm: ServerSideEncryption::from_static(AES256),
        }),
        bucket_key_enabled: Some(bucket.options.has_bucket_key),
        blocked_encryption_types: None,
    };
    let configuration = ServerSideEncryptionConfiguration { rules: vec![rule] };
    answer(GetBucketEncryptionOutput { server_side_encryption_configuration: Some(configuration) })
}

pub async fn put_bucket_encryption(
    api: &Api,
    request: S3Request<PutBucketEncryptionInput>,
) -> Answer<PutBucketEncryptionOutput> {
    let bucket = manage(api, &who(&request), "s3:PutEncryptionConfiguration").await?;
    let rules = request.input.server_side_encryption_configuration.rules;
    ensure(rules.len() == 1, Code::MalformedXML, "The configuration must have one Rule.")?;
    let default = rules[0].apply_server_side_encryption_by_default.as_ref();
    check_algorithm(api, default.map_or(AES256, |it| it.sse_algorithm.as_str()))?;
    let has_key =
        default.is_some_and(|it| it.kms_master_key_id.as_ref().is_some_and(|id| !id.is_empty()));
    ensure(!has_key, Code::InvalidArgument, "AES256 takes no KMSMasterKeyID.")?;
    let is_set = rules[0].bucket_key_enabled == Some(true);
    api.namespace.change_bucket(&bucket.name, &|it| it.options.has_bucket_key = is_set).await?;
    answer(Default::default())
}

pub async fn delete_bucket_encryption(
    api: &Api,
    request: S3Request<DeleteBucketEncryptionInput>,
) -> Answer<DeleteBucketEncryptionOutput> {
    let bucket = manage(api, &who(&request), "s3:PutEncryptionConfiguration").await?;
    api.namespace.change_bucket(&bucket.name, &|it| it.options.has_bucket_key = false).await?;
    answer(Default::default())
}

fn is_declared(api: &Api) -> bool {
    api.context.settings().is("disk_encryption", "aes256")
}

fn check_algorithm(api: &Api, algorithm: &str) -> Result<()> {
    if algorithm != AES256 {
        return Err(Error::not_implemented(&format!("the encryption {algorithm}")));
    } else if is_declared(api) {
        return Ok(());
    }
    let why = "Underpin leaves encryption to the disks. If all of them are encrypted, the operator \
               can set files.disk_encryption = \"aes256\" to have AES256 accepted.";
    Err(Error::custom(StatusCode::NOT_IMPLEMENTED, "NotImplemented", why))
}
