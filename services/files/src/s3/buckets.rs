//! Buckets and their configuration.

use super::access::{self, Credentials, LIST, MANAGE, READ, WRITE, who};
use super::{Answer, Api, acls, answer, attributes, tags, time};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::acl::Acl;
use crate::namespace::lock::BucketLock;
use crate::namespace::rows::Attributes;
use crate::namespace::{Bucket, Versioning};
use crate::rules::facts::Details;
use crate::rules::policy::Policy;
use crate::rules::{cors, from_xml, lifecycle, to_xml};
use s3s::S3Request;
use s3s::dto::{self, *};

/// Clients may sign for any region. This is the one that answers name.
pub const REGION: &str = "us-east-1";

pub async fn create_bucket(
    api: &Api,
    request: S3Request<CreateBucketInput>,
) -> Answer<CreateBucketOutput> {
    let name = &request.input.bucket;
    let visit = api.visit(&who(&request), name).await?;
    // rclone creates its bucket before each upload, also with a key that may only write objects.
    if visit.admit_any("s3:ListBucket").is_ok() {
        return Err(Bucket::exists());
    }
    let acl = acls::of_headers(&request.headers)?;
    let requested = Some(&Attributes { acl, ..Attributes::default() });
    let details = Details { requested, ..Details::default() };
    visit.check_with((MANAGE, "s3:CreateBucket"), "", details)?;
    let tags = who(&request).arrival.bucket_tags;
    if !tags.is_empty() {
        visit.check((MANAGE, "s3:PutBucketTagging"), "")?;
    }
    let redundancy = tags::redundancy(api, &tags).await?;
    let mut bucket = Bucket { name: name.clone(), tags, redundancy, ..Bucket::default() };
    if acl != Acl::Private {
        visit.check_with((MANAGE, "s3:PutBucketAcl"), "", details)?;
        bucket.options.acl = acl;
    }
    if let Some(ownership) = &request.input.object_ownership {
        acls::set_ownership(&mut bucket, ownership.as_str())?;
    }
    if request.input.object_lock_enabled_for_bucket == Some(true) {
        visit.check((MANAGE, "s3:PutBucketObjectLockConfiguration"), "")?;
        (bucket.options.lock, bucket.versioning) =
            (Some(BucketLock::default()), Versioning::Enabled);
    }
    api.namespace.create_bucket(bucket).await?;
    answer(CreateBucketOutput { location: Some(format!("/{name}")) })
}

pub async fn delete_bucket(
    api: &Api,
    request: S3Request<DeleteBucketInput>,
) -> Answer<DeleteBucketOutput> {
    let bucket = manage(api, &who(&request), "s3:DeleteBucket").await?;
    api.namespace.delete_bucket(&bucket.name).await?;
    answer(Default::default())
}

pub async fn head_bucket(
    api: &Api,
    request: S3Request<HeadBucketInput>,
) -> Answer<HeadBucketOutput> {
    inspect(api, &who(&request), "s3:ListBucket").await?;
    answer(HeadBucketOutput { bucket_region: Some(REGION.into()), ..Default::default() })
}

pub async fn list_buckets(
    api: &Api,
    request: S3Request<ListBucketsInput>,
) -> Answer<ListBucketsOutput> {
    let visit = api.visit(&who(&request), "").await?;
    let caller = visit.caller.as_ref().ok_or_else(access::unsigned)?;
    let ListBucketsInput { prefix, continuation_token, max_buckets, .. } = request.input;
    let mut buckets = api.namespace.buckets().await?;
    buckets.retain(|Bucket { name, .. }| {
        let may = |action| api.context.may(caller, action, &format!("{name}/"));
        name.starts_with(prefix.as_deref().unwrap_or_default())
            && Some(name) > continuation_token.as_ref()
            && [LIST, READ, WRITE, MANAGE].iter().any(may)
            && (visit.session_allows("s3:ListAllMyBuckets", "*")
                || visit.session_allows("s3:ListBucket", name))
    });
    let limit = max_buckets.map_or(usize::MAX, |limit| limit.max(1) as usize);
    let continuation_token = (buckets.len() > limit).then(|| buckets[limit - 1].name.clone());
    let show = |bucket: Bucket| dto::Bucket {
        name: Some(bucket.name),
        creation_date: Some(time::timestamp(bucket.created_ms)),
        bucket_region: None,
    };
    let buckets = Some(buckets.into_iter().take(limit).map(show).collect());
    let owner = Some(attributes::owner());
    answer(ListBucketsOutput { buckets, continuation_token, owner, prefix })
}

pub async fn get_bucket_location(
    api: &Api,
    request: S3Request<GetBucketLocationInput>,
) -> Answer<GetBucketLocationOutput> {
    inspect(api, &who(&request), "s3:GetBucketLocation").await?;
    answer(Default::default())
}

pub async fn get_bucket_versioning(
    api: &Api,
    request: S3Request<GetBucketVersioningInput>,
) -> Answer<GetBucketVersioningOutput> {
    let status = match inspect(api, &who(&request), "s3:GetBucketVersioning").await?.versioning {
        Versioning::NeverEnabled => None,
        Versioning::Enabled => Some("Enabled".to_owned().into()),
        Versioning::Suspended => Some("Suspended".to_owned().into()),
    };
    answer(GetBucketVersioningOutput { status, mfa_delete: None })
}

pub async fn put_bucket_versioning(
    api: &Api,
    request: S3Request<PutBucketVersioningInput>,
) -> Answer<PutBucketVersioningOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketVersioning").await?;
    let VersioningConfiguration { status, mfa_delete } = request.input.versioning_configuration;
    if mfa_delete.is_some_and(|asked| asked.as_str() == "Enabled") {
        return Err(Error::not_implemented("MFA delete"));
    }
    let versioning = match status.as_ref().map(|status| status.as_str()) {
        Some("Enabled") => Versioning::Enabled,
        Some("Suspended") => Versioning::Suspended,
        _ => return Err(Error::new(Code::MalformedXML, "Status must be Enabled or Suspended.")),
    };
    api.namespace.change_bucket(&bucket.name, &|it| it.versioning = versioning).await?;
    answer(Default::default())
}

pub async fn get_bucket_policy(
    api: &Api,
    request: S3Request<GetBucketPolicyInput>,
) -> Answer<GetBucketPolicyOutput> {
    let policy = manage(api, &who(&request), "s3:GetBucketPolicy").await?.policy;
    ensure(policy.is_some(), Code::NoSuchBucketPolicy, "The bucket has no policy.")?;
    answer(GetBucketPolicyOutput { policy })
}

pub async fn put_bucket_policy(
    api: &Api,
    request: S3Request<PutBucketPolicyInput>,
) -> Answer<PutBucketPolicyOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketPolicy").await?;
    let json = request.input.policy;
    let policy = Policy::check_new(&json, Some(&bucket.name))?;
    let is_blocked = bucket.options.public_block.is_some_and(|block| block.refuses_policies);
    let why = "The bucket's public access block refuses public policies (BlockPublicPolicy).";
    ensure(!is_blocked || !policy.is_public(), Code::AccessDenied, why)?;
    api.namespace.change_bucket(&bucket.name, &|it| it.policy = Some(json.clone())).await?;
    answer(Default::default())
}

pub async fn delete_bucket_policy(
    api: &Api,
    request: S3Request<DeleteBucketPolicyInput>,
) -> Answer<DeleteBucketPolicyOutput> {
    let bucket = manage(api, &who(&request), "s3:DeleteBucketPolicy").await?;
    api.namespace.change_bucket(&bucket.name, &|it| it.policy = None).await?;
    answer(Default::default())
}

pub async fn get_bucket_cors(
    api: &Api,
    request: S3Request<GetBucketCorsInput>,
) -> Answer<GetBucketCorsOutput> {
    let missing = || Error::new(Code::NoSuchCORSConfiguration, "The bucket has no CORS rules.");
    let xml = manage(api, &who(&request), "s3:GetBucketCORS").await?.cors.ok_or_else(missing)?;
    let CORSConfiguration { cors_rules } = from_xml(&xml)?;
    answer(GetBucketCorsOutput { cors_rules: Some(cors_rules) })
}

pub async fn put_bucket_cors(
    api: &Api,
    request: S3Request<PutBucketCorsInput>,
) -> Answer<PutBucketCorsOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketCORS").await?;
    cors::check(&request.input.cors_configuration)?;
    let xml = to_xml(&request.input.cors_configuration)?;
    api.namespace.change_bucket(&bucket.name, &|it| it.cors = Some(xml.clone())).await?;
    answer(Default::default())
}

pub async fn delete_bucket_cors(
    api: &Api,
    request: S3Request<DeleteBucketCorsInput>,
) -> Answer<DeleteBucketCorsOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketCORS").await?;
    api.namespace.change_bucket(&bucket.name, &|it| it.cors = None).await?;
    answer(Default::default())
}

pub async fn get_bucket_lifecycle_configuration(
    api: &Api,
    request: S3Request<GetBucketLifecycleConfigurationInput>,
) -> Answer<GetBucketLifecycleConfigurationOutput> {
    let bucket = manage(api, &who(&request), "s3:GetLifecycleConfiguration").await?;
    let why = "The bucket has no lifecycle rules.";
    let xml =
        bucket.lifecycle.ok_or_else(|| Error::new(Code::NoSuchLifecycleConfiguration, why))?;
    let BucketLifecycleConfiguration { rules } = from_xml(&xml)?;
    answer(GetBucketLifecycleConfigurationOutput { rules: Some(rules), ..Default::default() })
}

pub async fn put_bucket_lifecycle_configuration(
    api: &Api,
    request: S3Request<PutBucketLifecycleConfigurationInput>,
) -> Answer<PutBucketLifecycleConfigurationOutput> {
    let bucket = manage(api, &who(&request), "s3:PutLifecycleConfiguration").await?;
    let configuration = request.input.lifecycle_configuration.unwrap_or_default();
    let xml = to_xml(&configuration)?;
    configuration.rules.iter().try_for_each(lifecycle::check_new)?;
    lifecycle::parse(configuration)?;
    api.namespace.change_bucket(&bucket.name, &|it| it.lifecycle = Some(xml.clone())).await?;
    answer(Default::default())
}

pub async fn delete_bucket_lifecycle(
    api: &Api,
    request: S3Request<DeleteBucketLifecycleInput>,
) -> Answer<DeleteBucketLifecycleOutput> {
    let bucket = manage(api, &who(&request), "s3:PutLifecycleConfiguration").await?;
    api.namespace.change_bucket(&bucket.name, &|it| it.lifecycle = None).await?;
    answer(Default::default())
}

/// The request's bucket, if the client may configure it.
pub async fn manage(api: &Api, who: &Credentials, operation: &'static str) -> Result<Bucket> {
    api.admit(who, (MANAGE, operation), &who.arrival.bucket, "").await
}

/// The request's bucket, for a setting that only its managers may read. Every user may know that it
/// is not set.
pub async fn inspect_setting(
    api: &Api,
    who: &Credentials,
    operation: &'static str,
    is_set: fn(&Bucket) -> bool,
) -> Result<Bucket> {
    let bucket = inspect(api, who, operation).await?;
    if is_set(&bucket) { manage(api, who, operation).await } else { Ok(bucket) }
}

/// The request's bucket, for the facts that every user may know unless its policy denies them.
pub async fn inspect(api: &Api, who: &Credentials, operation: &'static str) -> Result<Bucket> {
    let visit = api.visit(who, &who.arrival.bucket).await?;
    visit.check_not_denied((LIST, operation), "", Details::default())?;
    // Clients ask for the location before any other request, and it is the same for all buckets.
    if operation != "s3:GetBucketLocation" && !visit.session_allows(operation, &who.arrival.bucket)
    {
        visit.check((LIST, operation), "")?;
    }
    visit.admit_any(operation).cloned()
}
