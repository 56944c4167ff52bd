//! Buckets and their configuration.

use super::access::{self, Credentials, LIST, MANAGE, QUOTA, READ, WRITE, who};
use super::{Answer, Api, acls, answer, attributes, tags, time};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::acl::Acl;
use crate::namespace::lock::BucketLock;
use crate::namespace::quota::OnDeletion;
use crate::namespace::rows::Attributes;
use crate::namespace::{Bucket, Versioning};
use crate::rules::facts::Details;
use crate::rules::policy::Policy;
use crate::rules::{cors, from_xml, grantees, lifecycle, to_xml};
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
    answer(CreateBucketOutput { location: Some(format!("/{name}")), bucket_arn: None })
}

pub async fn delete_bucket(
    api: &Api,
    request: S3Request<DeleteBucketInput>,
) -> Answer<DeleteBucketOutput> {
    let visit = api.visit(&who(&request), &request.input.bucket).await?;
    let bucket = visit.admit((MANAGE, "s3:DeleteBucket"), "")?;
    let may_remove = visit.caller.as_ref().is_some_and(|it| api.context.may(it, &QUOTA, "*"));
    let quota = if may_remove { OnDeletion::Forget } else { OnDeletion::Keep };
    api.namespace.delete_bucket(&bucket.name, quota).await?;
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
        ..Default::default()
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
    let bucket = manage(api, &who(&request), "s3:GetBucketPolicy").await?;
    if !bucket.options.grantees.is_empty() {
        api.context.users().catch_up().await;
    }
    let policy = grantees::shown(&api.context, &bucket);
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
    if policy.grantees().next().is_some() {
        // A grantee may just have been created through another node.
        api.context.users().catch_up().await;
    }
    let bound = grantees::current(&api.context, &policy);
    let set =
        |it: &mut Bucket| (it.policy, it.options.grantees) = (Some(json.clone()), bound.clone());
    api.namespace.change_bucket(&bucket.name, &set).await?;
    answer(Default::default())
}

pub async fn delete_bucket_policy(
    api: &Api,
    request: S3Request<DeleteBucketPolicyInput>,
) -> Answer<DeleteBucketPolicyOutput> {
    let bucket = manage(api, &who(&request), "s3:DeleteBucketPolicy").await?;
    let clear = |it: &mut Bucket| (it.policy, it.options.grantees) = Default::default();
    api.namespace.change_bucket(&bucket.name, &clear).await?;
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
    let BucketLifecycleConfiguration { mut rules } = from_xml(&xml)?;
    rules.iter_mut().for_each(lifecycle::as_shown);
    answer(GetBucketLifecycleConfigurationOutput {
        rules: Some(rules),
        transition_default_minimum_object_size: Some(minimum_size(
            bucket.options.transition_size_varies,
        )),
    })
}

pub async fn put_bucket_lifecycle_configuration(
    api: &Api,
    request: S3Request<PutBucketLifecycleConfigurationInput>,
) -> Answer<PutBucketLifecycleConfigurationOutput> {
    let bucket = manage(api, &who(&request), "s3:PutLifecycleConfiguration").await?;
    let varies = match request.input.transition_default_minimum_object_size {
        Some(size) if size == minimum_size(true) => true,
        Some(size) if size != minimum_size(false) => {
            let why = "The minimum size is all_storage_classes_128K or varies_by_storage_class.";
            return Err(Error::new(Code::InvalidArgument, why));
        }
        _ => false,
    };
    let mut configuration = request.input.lifecycle_configuration.unwrap_or_default();
    for rule in &mut configuration.rules {
        lifecycle::check_new(rule)?;
        lifecycle::as_stored(rule);
    }
    let xml = to_xml(&configuration)?;
    lifecycle::parse(configuration)?;
    let set = |it: &mut Bucket| {
        (it.lifecycle, it.options.transition_size_varies) = (Some(xml.clone()), varies)
    };
    api.namespace.change_bucket(&bucket.name, &set).await?;
    let transition_default_minimum_object_size = Some(minimum_size(varies));
    answer(PutBucketLifecycleConfigurationOutput { transition_default_minimum_object_size })
}

/// There are no transitions, but Terraform waits until it reads back what it has set.
fn minimum_size(varies: bool) -> TransitionDefaultMinimumObjectSize {
    TransitionDefaultMinimumObjectSize::from_static(match varies {
        true => TransitionDefaultMinimumObjectSize::VARIES_BY_STORAGE_CLASS,
        false => TransitionDefaultMinimumObjectSize::ALL_STORAGE_CLASSES_128K,
    })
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
