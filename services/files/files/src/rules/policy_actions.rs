//! The actions that Amazon accepts in a bucket policy, by the kind of their resource.
//!
//! The lists include operations that are not implemented, also two of MinIO's, since those are
//! denied to everyone.

use super::wildcard_matches;

const ON_OBJECTS: &str = "\
    AbortMultipartUpload BypassGovernanceRetention DeleteObject DeleteObjectTagging \
    DeleteObjectVersion DeleteObjectVersionTagging GetObject GetObjectAcl GetObjectAttributes \
    GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectTorrent GetObjectVersion \
    GetObjectVersionAcl GetObjectVersionAttributes GetObjectVersionForReplication \
    GetObjectVersionTagging GetObjectVersionTorrent InitiateReplication ListMultipartUploadParts \
    ObjectOwnerOverrideToBucketOwner PutObject PutObjectAcl PutObjectLegalHold \
    PutObjectRetention PutObjectTagging PutObjectVersionAcl PutObjectVersionTagging \
    ReplicateDelete ReplicateObject ReplicateTags RestoreObject";

const ON_BUCKETS: &str = "\
    CreateBucket DeleteBucket DeleteBucketWebsite GetAccelerateConfiguration \
    GetAnalyticsConfiguration GetBucketAcl GetBucketCORS GetBucketLocation GetBucketLogging \
    GetBucketNotification GetBucketObjectLockConfiguration GetBucketOwnershipControls \
    GetBucketPolicyStatus GetBucketPublicAccessBlock GetBucketRequestPayment GetBucketTagging \
    GetBucketVersioning GetBucketWebsite GetEncryptionConfiguration \
    GetIntelligentTieringConfiguration GetInventoryConfiguration GetLifecycleConfiguration \
    GetMetricsConfiguration GetReplicationConfiguration ListBucket ListBucketMultipartUploads \
    ListBucketVersions PutAccelerateConfiguration PutAnalyticsConfiguration PutBucketAcl \
    PutBucketCORS PutBucketLogging PutBucketNotification PutBucketObjectLockConfiguration \
    PutBucketOwnershipControls PutBucketPublicAccessBlock PutBucketRequestPayment \
    PutBucketTagging PutBucketVersioning PutBucketWebsite PutEncryptionConfiguration \
    PutIntelligentTieringConfiguration PutInventoryConfiguration PutLifecycleConfiguration \
    PutMetricsConfiguration PutReplicationConfiguration ForceDeleteBucket ListenBucketNotification";

/// No policy can deny these.
const ON_POLICIES: &str = "DeleteBucketPolicy GetBucketPolicy PutBucketPolicy";

/// The known actions that a pattern in lower case covers, without `s3:`.
pub fn covered_by(pattern: &str) -> impl Iterator<Item = &'static str> {
    let all = [ON_OBJECTS, ON_BUCKETS, ON_POLICIES, "ListAllMyBuckets"];
    let all = all.into_iter().flat_map(|names| names.split(' '));
    all.filter(|name| wildcard_matches(pattern, &format!("s3:{name}").to_ascii_lowercase()))
}

/// Why denying an action, which is a pattern in lower case, on these resources would have no effect.
pub fn why_ineffective(action: &str, resources: &[String], bucket: &str) -> Option<&'static str> {
    let is_among = |names: &str| {
        let is_meant = |name| wildcard_matches(action, &format!("s3:{name}").to_ascii_lowercase());
        names.split(' ').any(is_meant)
    };
    let has_objects =
        resources.iter().any(|it| it.contains(['/', '*']) && it.strip_suffix('/') != Some(bucket));
    let has_bucket = resources.iter().any(|it| wildcard_matches(it, bucket));
    match (is_among(ON_OBJECTS), is_among(ON_BUCKETS)) {
        (true, _) if has_objects => None,
        (_, true) if has_bucket => None,
        (true, _) => Some("it applies to objects, so add a Resource such as arn:aws:s3:::BUCKET/*"),
        (_, true) => Some("it applies to the bucket, so add the Resource arn:aws:s3:::BUCKET"),
        _ if is_among(ON_POLICIES) => {
            Some("access to a policy cannot be denied, so take files:manage from the user")
        }
        _ => Some("there is no such action, so check its spelling"),
    }
}
