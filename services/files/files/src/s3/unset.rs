//! Reads of the bucket settings that cannot be made here. Clients ask for them before ordinary
//! work, and expect the answer for a bucket in which they were never made.

use super::access::who;
use super::buckets::inspect;
use super::{Answer, Api};
use crate::error::Error;
use axum::http::StatusCode;
use s3s::dto::*;
use s3s::{S3Request, S3Response};

/// Defines each operation by its name in policies and its constant result.
macro_rules! unset {
    ($($name:ident($input:ty) -> $output:ty, $action:literal, $result:expr;)*) => {
        $(pub async fn $name(api: &Api, request: S3Request<$input>) -> Answer<$output> {
            inspect(api, &who(&request), $action).await?;
            $result.map(S3Response::new)
        })*
    };
}

unset! {
    get_bucket_accelerate_configuration(GetBucketAccelerateConfigurationInput)
        -> GetBucketAccelerateConfigurationOutput, "s3:GetAccelerateConfiguration",
        Ok(Default::default());
    get_bucket_logging(GetBucketLoggingInput)
        -> GetBucketLoggingOutput, "s3:GetBucketLogging",
        Ok(Default::default());
    get_bucket_request_payment(GetBucketRequestPaymentInput)
        -> GetBucketRequestPaymentOutput, "s3:GetBucketRequestPayment",
        Ok(GetBucketRequestPaymentOutput { payer: Some(Payer::from_static(Payer::BUCKET_OWNER)) });
    get_bucket_replication(GetBucketReplicationInput)
        -> GetBucketReplicationOutput, "s3:GetReplicationConfiguration",
        Err(missing("ReplicationConfigurationNotFoundError"));
    get_bucket_website(GetBucketWebsiteInput)
        -> GetBucketWebsiteOutput, "s3:GetBucketWebsite",
        Err(missing("NoSuchWebsiteConfiguration"));
}

pub fn missing(code: &str) -> Error {
    Error::custom(StatusCode::NOT_FOUND, code, "The bucket does not have this setting.")
}
