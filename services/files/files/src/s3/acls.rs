//! Canned ACLs, and the settings that limit public access to a bucket.

use super::access::{MANAGE, PUBLISH, READ, WRITE, who};
use super::attributes::{OWNER, owner};
use super::buckets::{inspect, inspect_setting, manage};
use super::unset::missing;
use super::{Answer, Api, answer, header, reads};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::Bucket;
use crate::namespace::acl::{Acl, ENFORCED, PublicBlock};
use crate::namespace::events::Creation;
use crate::namespace::lock::Bypass;
use crate::namespace::objects::Amendment;
use crate::namespace::rows::Attributes;
use crate::rules::facts::Details;
use crate::rules::policy::Policy;
use axum::http::{HeaderMap, StatusCode};
use s3s::S3Request;
use s3s::dto::*;
use std::collections::BTreeSet;

const ALL_USERS: &str = "http://acs.amazonaws.com/groups/global/AllUsers";
const AUTHENTICATED_USERS: &str = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers";

pub async fn get_bucket_acl(
    api: &Api,
    request: S3Request<GetBucketAclInput>,
) -> Answer<GetBucketAclOutput> {
    let bucket = inspect(api, &who(&request), "s3:GetBucketAcl").await?;
    let acl = effective(&bucket, bucket.options.acl);
    answer(GetBucketAclOutput { grants: Some(grants(acl)), owner: Some(owner()) })
}

pub async fn put_bucket_acl(
    api: &Api,
    request: S3Request<PutBucketAclInput>,
) -> Answer<PutBucketAclOutput> {
    let visit = api.visit(&who(&request), &request.input.bucket).await?;
    let acl = of_request(&request.headers, request.input.access_control_policy.as_ref())?;
    let requested = Some(&Attributes { acl, ..Attributes::default() });
    visit.check_with(
        (MANAGE, "s3:PutBucketAcl"),
        "",
        Details { requested, ..Details::default() },
    )?;
    check_allowed(visit.bucket()?, acl)?;
    api.namespace.change_bucket(&request.input.bucket, &|it| it.options.acl = acl).await?;
    answer(Default::default())
}

pub async fn get_object_acl(
    api: &Api,
    request: S3Request<GetObjectAclInput>,
) -> Answer<GetObjectAclOutput> {
    let GetObjectAclInput { bucket, key, version_id, .. } = &request.input;
    let (visit, version) = (api.visit(&who(&request), bucket).await?, version_id.as_deref());
    let names = ((READ, "s3:GetObjectAcl"), version.map(|_| "s3:GetObjectVersionAcl"));
    let object = visit.find(names, key, Details { version, ..Details::default() }).await?;
    let acl = effective(visit.bucket()?, object.attributes.acl);
    let (grants, owner) = (Some(grants(acl)), Some(owner()));
    answer(GetObjectAclOutput { grants, owner, ..Default::default() })
}

pub async fn put_object_acl(
    api: &Api,
    request: S3Request<PutObjectAclInput>,
) -> Answer<PutObjectAclOutput> {
    let PutObjectAclInput { bucket, key, version_id, access_control_policy, .. } = &request.input;
    let (visit, version) = (api.visit(&who(&request), bucket).await?, version_id.as_deref());
    let acl = of_request(&request.headers, access_control_policy.as_ref())?;
    let action = if acl == Acl::Private { WRITE } else { PUBLISH };
    let names = ((action, "s3:PutObjectAcl"), version.map(|_| "s3:PutObjectVersionAcl"));
    let requested = Some(&Attributes { acl, ..Attributes::default() });
    let found =
        visit.find(names, key, Details { version, requested, ..Details::default() }).await?;
    check_allowed(visit.bucket()?, acl)?;
    if found.attributes.acl != acl {
        let change = &|attributes: &mut Attributes| attributes.acl = acl;
        let how = Amendment { change, event: Some("ObjectAcl:Put"), bypass: Bypass::Nothing };
        let target = visit.source(key, version)?;
        reads::existing(visit.namespace(Creation::Put).amend(target, &how).await?, target)?;
    }
    answer(Default::default())
}

pub async fn get_public_access_block(
    api: &Api,
    request: S3Request<GetPublicAccessBlockInput>,
) -> Answer<GetPublicAccessBlockOutput> {
    let is_set = |bucket: &Bucket| bucket.options.public_block.is_some();
    let bucket =
        inspect_setting(api, &who(&request), "s3:GetBucketPublicAccessBlock", is_set).await?;
    let block = bucket.options.public_block;
    let block = block.ok_or_else(|| missing("NoSuchPublicAccessBlockConfiguration"))?;
    let public_access_block_configuration = Some(PublicAccessBlockConfiguration {
        block_public_acls: Some(block.refuses_acls),
        ignore_public_acls: Some(block.ignores_acls),
        block_public_policy: Some(block.refuses_policies),
        restrict_public_buckets: Some(block.restricts_policies),
    });
    answer(GetPublicAccessBlockOutput { public_access_block_configuration })
}

pub async fn put_public_access_block(
    api: &Api,
    request: S3Request<PutPublicAccessBlockInput>,
) -> Answer<PutPublicAccessBlockOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketPublicAccessBlock").await?;
    let given = &request.input.public_access_block_configuration;
    let block = Some(PublicBlock {
        refuses_acls: given.block_public_acls == Some(true),
        ignores_acls: given.ignore_public_acls == Some(true),
        refuses_policies: given.block_public_policy == Some(true),
        restricts_policies: given.restrict_public_buckets == Some(true),
    });
    api.namespace.change_bucket(&bucket.name, &|it| it.options.public_block = block).await?;
    answer(Default::default())
}

pub async fn delete_public_access_block(
    api: &Api,
    request: S3Request<DeletePublicAccessBlockInput>,
) -> Answer<DeletePublicAccessBlockOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketPublicAccessBlock").await?;
    api.namespace.change_bucket(&bucket.name, &|it| it.options.public_block = None).await?;
    answer(Default::default())
}

pub async fn get_bucket_policy_status(
    api: &Api,
    request: S3Request<GetBucketPolicyStatusInput>,
) -> Answer<GetBucketPolicyStatusOutput> {
    let bucket = manage(api, &who(&request), "s3:GetBucketPolicyStatus").await?;
    let policy = bucket.policy.map(|json| Policy::parse(&json, Some(&bucket.name))).transpose()?;
    let is_public = policy.is_some_and(|it| it.is_public()) || bucket.options.acl != Acl::Private;
    let policy_status = Some(PolicyStatus { is_public: Some(is_public) });
    answer(GetBucketPolicyStatusOutput { policy_status })
}

pub async fn get_bucket_ownership_controls(
    api: &Api,
    request: S3Request<GetBucketOwnershipControlsInput>,
) -> Answer<GetBucketOwnershipControlsOutput> {
    let is_set = |bucket: &Bucket| bucket.options.ownership.is_some();
    let bucket =
        inspect_setting(api, &who(&request), "s3:GetBucketOwnershipControls", is_set).await?;
    let name = bucket.options.ownership.ok_or_else(|| missing("OwnershipControlsNotFoundError"))?;
    let rules = vec![OwnershipControlsRule { object_ownership: name.into() }];
    answer(GetBucketOwnershipControlsOutput {
        ownership_controls: Some(OwnershipControls { rules }),
    })
}

pub async fn put_bucket_ownership_controls(
    api: &Api,
    request: S3Request<PutBucketOwnershipControlsInput>,
) -> Answer<PutBucketOwnershipControlsOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketOwnershipControls").await?;
    let [rule] = &request.input.ownership_controls.rules[..] else {
        return Err(Error::new(Code::MalformedXML, "OwnershipControls needs exactly one Rule."));
    };
    let change = |bucket: &mut Bucket| set_ownership(bucket, rule.object_ownership.as_str());
    api.namespace.try_change_bucket(&bucket.name, &change).await?;
    answer(Default::default())
}

pub async fn delete_bucket_ownership_controls(
    api: &Api,
    request: S3Request<DeleteBucketOwnershipControlsInput>,
) -> Answer<DeleteBucketOwnershipControlsOutput> {
    let bucket = manage(api, &who(&request), "s3:PutBucketOwnershipControls").await?;
    api.namespace.change_bucket(&bucket.name, &|it| it.options.ownership = None).await?;
    answer(Default::default())
}

/// There is one owner, so the setting only decides whether ACLs are disabled.
pub fn set_ownership(bucket: &mut Bucket, name: &str) -> Result<()> {
    let why = "ObjectOwnership must be BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter.";
    let is_known = [ENFORCED, "BucketOwnerPreferred", "ObjectWriter"].contains(&name);
    ensure(is_known, Code::InvalidArgument, why)?;
    if name == ENFORCED && bucket.options.acl != Acl::Private {
        let why = "BucketOwnerEnforced disables ACLs, so the bucket's own must be private.";
        let code = "InvalidBucketAclWithObjectOwnership";
        return Err(Error::custom(StatusCode::BAD_REQUEST, code, why));
    }
    bucket.options.ownership = Some(name.into());
    Ok(())
}

/// Whether the ACLs of a bucket and its objects grant nothing.
pub fn are_ignored(bucket: &Bucket) -> bool {
    are_disabled(bucket) || bucket.options.public_block.is_some_and(|block| block.ignores_acls)
}

/// Answers show the grants that are in force.
fn effective(bucket: &Bucket, acl: Acl) -> Acl {
    if are_ignored(bucket) { Acl::Private } else { acl }
}

fn are_disabled(bucket: &Bucket) -> bool {
    bucket.options.ownership.as_deref() == Some(ENFORCED)
}

/// Reads `x-amz-acl`. The bucket's owner owns every object, so grants to it change nothing.
pub fn of_headers(headers: &HeaderMap) -> Result<Acl> {
    match header(headers, "x-amz-acl") {
        None | Some("" | "bucket-owner-read" | "bucket-owner-full-control") => Ok(Acl::Private),
        Some(name @ ("aws-exec-read" | "log-delivery-write")) => {
            Err(Error::not_implemented(&format!("the ACL {name}")))
        }
        Some(name) => Acl::ALL.into_iter().find(|acl| acl.name() == name).ok_or_else(|| {
            let why = format!("{name} is no canned ACL, such as private or public-read.");
            Error::new(Code::InvalidArgument, why)
        }),
    }
}

/// Checks that a bucket or one of its objects may get an ACL.
pub fn check_allowed(bucket: &Bucket, acl: Acl) -> Result<()> {
    if acl == Acl::Private {
        return Ok(());
    }
    if are_disabled(bucket) {
        let why = "The bucket's object ownership is BucketOwnerEnforced, which disables ACLs.";
        return Err(Error::custom(StatusCode::BAD_REQUEST, "AccessControlListNotSupported", why));
    }
    let is_blocked = bucket.options.public_block.is_some_and(|block| block.refuses_acls);
    let why = "The bucket's public access block refuses public ACLs (BlockPublicAcls).";
    ensure(!is_blocked, Code::AccessDenied, why)
}

/// The canned ACL that a request names, or that has the same grants as its document.
fn of_request(headers: &HeaderMap, document: Option<&AccessControlPolicy>) -> Result<Acl> {
    let Some(listed) = document.and_then(|it| it.grants.as_ref()).filter(|it| !it.is_empty())
    else {
        let why = "Give x-amz-acl or a list of grants.";
        let is_given = document.is_some() || headers.contains_key("x-amz-acl");
        ensure(is_given, Code::MissingSecurityHeader, why)?;
        return of_headers(headers);
    };
    let why = "Give either x-amz-acl or a list of grants.";
    ensure(!headers.contains_key("x-amz-acl"), Code::UnexpectedContent, why)?;
    let unsupported =
        || Error::not_implemented("grants that are not those of a canned ACL; use a bucket policy");
    let mut public = BTreeSet::new();
    for Grant { grantee, permission } in listed {
        let (grantee, permission) =
            grantee.as_ref().zip(permission.as_ref()).ok_or_else(unsupported)?;
        match (grantee.id.as_deref(), grantee.uri.as_deref(), permission.as_str()) {
            (Some(OWNER), None, Permission::FULL_CONTROL) => {}
            (None | Some(""), Some(group), permission) => drop(public.insert((group, permission))),
            _ => return Err(unsupported()),
        }
    }
    let is_same = |acl: &Acl| public.iter().eq(public_grants(*acl));
    Acl::ALL.into_iter().find(is_same).ok_or_else(unsupported)
}

/// The groups with their permissions, in ascending order.
fn public_grants(acl: Acl) -> &'static [(&'static str, &'static str)] {
    match acl {
        Acl::Private => &[],
        Acl::PublicRead => &[(ALL_USERS, Permission::READ)],
        Acl::PublicReadWrite => &[(ALL_USERS, Permission::READ), (ALL_USERS, Permission::WRITE)],
        Acl::AuthenticatedRead => &[(AUTHENTICATED_USERS, Permission::READ)],
    }
}

fn grants(acl: Acl) -> Vec<Grant> {
    let grant = |kind, Owner { display_name, id }, uri, permission| {
        let type_ = Type::from_static(kind);
        let grantee = Grantee { display_name, id, type_, email_address: None, uri };
        Grant { grantee: Some(grantee), permission: Some(Permission::from_static(permission)) }
    };
    let own = grant(Type::CANONICAL_USER, owner(), None, Permission::FULL_CONTROL);
    let public = public_grants(acl).iter().map(|&(group, permission)| {
        grant(Type::GROUP, Owner::default(), Some(group.to_owned()), permission)
    });
    [own].into_iter().chain(public).collect()
}
