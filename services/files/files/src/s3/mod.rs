//! S3's API. The library `s3s` routes requests, checks signatures and reads and writes XML.
//!
//! | module | what it does |
//! | --- | --- |
//! | `connection` | serves HTTP/1.1 on the listener |
//! | `front`, `screen` | what happens before and after the library: CORS, refusals, metrics |
//! | `xml`, `headers`, `links` | correct what the library would misread or refuse |
//! | `replay` | has the library check a signature first, and then serve the corrected request |
//! | `access`, `sessions` | who the client is; temporary credentials |
//! | `visit` | what it may do in a bucket |
//! | `body`, `attributes` | receive and verify what a client uploads |
//! | `buckets`, `acls`, `encryption`, `locks`, `notifications`, `tags`, `unset` | operations on settings |
//! | `reads`, `download`, `summary`, `lists` | operations that read objects |
//! | `writes`, `forms`, `uploads`, `rename` | operations that write them |
//!
//! An operation that is not listed below is answered with `NotImplemented`.

pub mod access;
mod acls;
mod appends;
mod attributes;
mod body;
mod buckets;
pub mod connection;
mod download;
mod encryption;
mod forms;
mod front;
pub mod headers;
mod links;
mod lists;
mod locks;
mod notifications;
mod reads;
mod rename;
mod replay;
mod screen;
mod sessions;
mod summary;
mod tags;
pub mod time;
#[cfg(test)]
mod trip_tests;
mod unset;
mod uploads;
mod visit;
mod writes;
mod xml;

pub use attributes::OWNER;
pub use buckets::REGION;
pub use download::stream;
pub use front::Front;

use crate::error::Result;
use crate::metrics::Metrics;
use crate::namespace::Namespace;
use axum::http::HeaderMap;
use s3s::dto::*;
use s3s::{S3Request, S3Response, S3Result};
use std::sync::Arc;

/// What every operation works with.
pub struct Api {
    pub context: kit::Context,
    pub namespace: Namespace,
    pub metrics: Metrics,
}

/// The library's view of the [`Api`].
#[derive(Clone)]
struct Operations(Arc<Api>);

type Answer<T> = Result<S3Response<T>>;

/// Implements each operation by the function of the same name in a module.
macro_rules! operations {
    ($($module:ident::$name:ident($input:ty) -> $output:ty;)*) => {
        #[async_trait::async_trait]
        impl s3s::S3 for Operations {
            $(async fn $name(&self, request: S3Request<$input>) -> S3Result<S3Response<$output>> {
                Ok($module::$name(&self.0, request).await?)
            })*
        }
    };
}

operations! {
    buckets::create_bucket(CreateBucketInput) -> CreateBucketOutput;
    buckets::delete_bucket(DeleteBucketInput) -> DeleteBucketOutput;
    buckets::head_bucket(HeadBucketInput) -> HeadBucketOutput;
    buckets::list_buckets(ListBucketsInput) -> ListBucketsOutput;
    buckets::get_bucket_location(GetBucketLocationInput) -> GetBucketLocationOutput;
    buckets::get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput;
    buckets::put_bucket_versioning(PutBucketVersioningInput) -> PutBucketVersioningOutput;
    buckets::get_bucket_policy(GetBucketPolicyInput) -> GetBucketPolicyOutput;
    buckets::put_bucket_policy(PutBucketPolicyInput) -> PutBucketPolicyOutput;
    buckets::delete_bucket_policy(DeleteBucketPolicyInput) -> DeleteBucketPolicyOutput;
    buckets::get_bucket_cors(GetBucketCorsInput) -> GetBucketCorsOutput;
    buckets::put_bucket_cors(PutBucketCorsInput) -> PutBucketCorsOutput;
    buckets::delete_bucket_cors(DeleteBucketCorsInput) -> DeleteBucketCorsOutput;
    buckets::get_bucket_lifecycle_configuration(GetBucketLifecycleConfigurationInput)
        -> GetBucketLifecycleConfigurationOutput;
    buckets::put_bucket_lifecycle_configuration(PutBucketLifecycleConfigurationInput)
        -> PutBucketLifecycleConfigurationOutput;
    buckets::delete_bucket_lifecycle(DeleteBucketLifecycleInput) -> DeleteBucketLifecycleOutput;
    reads::get_object(GetObjectInput) -> GetObjectOutput;
    reads::head_object(HeadObjectInput) -> HeadObjectOutput;
    writes::put_object(PutObjectInput) -> PutObjectOutput;
    writes::copy_object(CopyObjectInput) -> CopyObjectOutput;
    writes::delete_object(DeleteObjectInput) -> DeleteObjectOutput;
    writes::delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput;
    uploads::create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput;
    uploads::upload_part(UploadPartInput) -> UploadPartOutput;
    uploads::upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput;
    uploads::complete_multipart_upload(CompleteMultipartUploadInput)
        -> CompleteMultipartUploadOutput;
    uploads::abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput;
    uploads::list_parts(ListPartsInput) -> ListPartsOutput;
    lists::list_objects(ListObjectsInput) -> ListObjectsOutput;
    lists::list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output;
    lists::list_object_versions(ListObjectVersionsInput) -> ListObjectVersionsOutput;
    lists::list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput;
    tags::get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput;
    tags::put_object_tagging(PutObjectTaggingInput) -> PutObjectTaggingOutput;
    tags::delete_object_tagging(DeleteObjectTaggingInput) -> DeleteObjectTaggingOutput;
    tags::get_bucket_tagging(GetBucketTaggingInput) -> GetBucketTaggingOutput;
    tags::put_bucket_tagging(PutBucketTaggingInput) -> PutBucketTaggingOutput;
    tags::delete_bucket_tagging(DeleteBucketTaggingInput) -> DeleteBucketTaggingOutput;
    summary::get_object_attributes(GetObjectAttributesInput) -> GetObjectAttributesOutput;
    acls::get_bucket_acl(GetBucketAclInput) -> GetBucketAclOutput;
    acls::put_bucket_acl(PutBucketAclInput) -> PutBucketAclOutput;
    acls::get_object_acl(GetObjectAclInput) -> GetObjectAclOutput;
    acls::put_object_acl(PutObjectAclInput) -> PutObjectAclOutput;
    acls::get_public_access_block(GetPublicAccessBlockInput) -> GetPublicAccessBlockOutput;
    acls::put_public_access_block(PutPublicAccessBlockInput) -> PutPublicAccessBlockOutput;
    acls::delete_public_access_block(DeletePublicAccessBlockInput) -> DeletePublicAccessBlockOutput;
    acls::get_bucket_policy_status(GetBucketPolicyStatusInput) -> GetBucketPolicyStatusOutput;
    acls::get_bucket_ownership_controls(GetBucketOwnershipControlsInput)
        -> GetBucketOwnershipControlsOutput;
    acls::put_bucket_ownership_controls(PutBucketOwnershipControlsInput)
        -> PutBucketOwnershipControlsOutput;
    acls::delete_bucket_ownership_controls(DeleteBucketOwnershipControlsInput)
        -> DeleteBucketOwnershipControlsOutput;
    locks::get_object_lock_configuration(GetObjectLockConfigurationInput)
        -> GetObjectLockConfigurationOutput;
    locks::put_object_lock_configuration(PutObjectLockConfigurationInput)
        -> PutObjectLockConfigurationOutput;
    locks::get_object_retention(GetObjectRetentionInput) -> GetObjectRetentionOutput;
    locks::put_object_retention(PutObjectRetentionInput) -> PutObjectRetentionOutput;
    locks::get_object_legal_hold(GetObjectLegalHoldInput) -> GetObjectLegalHoldOutput;
    locks::put_object_legal_hold(PutObjectLegalHoldInput) -> PutObjectLegalHoldOutput;
    notifications::get_bucket_notification_configuration(GetBucketNotificationConfigurationInput)
        -> GetBucketNotificationConfigurationOutput;
    notifications::put_bucket_notification_configuration(PutBucketNotificationConfigurationInput)
        -> PutBucketNotificationConfigurationOutput;
    unset::get_bucket_accelerate_configuration(GetBucketAccelerateConfigurationInput)
        -> GetBucketAccelerateConfigurationOutput;
    unset::get_bucket_logging(GetBucketLoggingInput) -> GetBucketLoggingOutput;
    unset::get_bucket_request_payment(GetBucketRequestPaymentInput)
        -> GetBucketRequestPaymentOutput;
    encryption::get_bucket_encryption(GetBucketEncryptionInput) -> GetBucketEncryptionOutput;
    encryption::put_bucket_encryption(PutBucketEncryptionInput) -> PutBucketEncryptionOutput;
    encryption::delete_bucket_encryption(DeleteBucketEncryptionInput) -> DeleteBucketEncryptionOutput;
    unset::get_bucket_replication(GetBucketReplicationInput) -> GetBucketReplicationOutput;
    unset::get_bucket_website(GetBucketWebsiteInput) -> GetBucketWebsiteOutput;
}

fn answer<T>(output: T) -> Answer<T> {
    Ok(S3Response::new(output))
}

/// A header's value, if it is text.
pub fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    str::from_utf8(headers.get(name)?.as_bytes()).ok()
}
