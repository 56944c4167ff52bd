//! Atomic renames that copy no bytes.
//!
//! `PUT /BUCKET/KEY?renameObject` is Amazon's RenameObject. `POST /BUCKET?renameObjects` is our
//! own: it renames many objects in one transaction, which publishes a job's output all at once.

use super::access::{READ, who};
use super::visit::Visit;
use super::writes::{PUT, PUT_ACL, PUT_TAGS, admit_stored, permission_to_delete};
use super::{Answer, Api, Operations, acls, answer, attributes, header, locks, reads, replay};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::acl::Acl;
use crate::namespace::events::Creation;
use crate::namespace::objects::Condition;
use crate::namespace::rows::Attributes;
use crate::rules::facts::Details;
use axum::http::{Extensions, HeaderMap, Method, Uri};
use kit::hex;
use percent_encoding::percent_decode_str;
use s3s::route::S3Route;
use s3s::{Body, S3Request, S3Response, S3Result};
use serde::Deserialize;
use sha2::{Digest, Sha256};

const RENAMES_MAX: usize = 1_000;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    renames: Vec<Rename>,
    overwrite: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Rename {
    from: String,
    to: String,
}

/// The library takes one route of our own, so this one also serves [`replay`].
#[async_trait::async_trait]
impl S3Route for Operations {
    fn is_match(&self, method: &Method, uri: &Uri, _: &HeaderMap, marks: &mut Extensions) -> bool {
        let mut query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        replay::is_verification(marks)
            || !method.is_safe() && query.any(|(name, _)| name.starts_with("renameObject"))
    }

    async fn check_access(&self, _: &mut S3Request<Body>) -> S3Result<()> {
        super::access::note_verified();
        Ok(())
    }

    async fn call(&self, request: S3Request<Body>) -> S3Result<S3Response<Body>> {
        if replay::is_verification(&request.extensions) {
            return Ok(replay::verified(request));
        }
        Ok(rename(&self.0, request).await?)
    }
}

async fn rename(api: &Api, mut request: S3Request<Body>) -> Answer<Body> {
    // A signature of version 2, which has no region, does not cover this request's query.
    let who = who(&request);
    let is_covered = !who.is_signed() || request.region.is_some();
    ensure(is_covered, Code::AccessDenied, "A rename needs signature version 4.")?;
    let (bucket, key) = (&who.arrival.bucket, &who.arrival.key);
    let (renames, condition) = if request.method == Method::PUT {
        let from = source(header(&request.headers, "x-amz-rename-source"), bucket)?;
        (vec![(from, key.clone())], attributes::condition(&request.headers)?)
    } else {
        let json = request.input.store_all_limited(usize::MAX).await.unwrap_or_default();
        let Batch { renames, overwrite } = serde_json::from_slice(&json).map_err(|error| {
            Error::new(Code::InvalidRequest, format!("The list of renames is invalid: {error}."))
        })?;
        let renames = renames.into_iter().map(|Rename { from, to }| (from, to)).collect();
        (renames, Condition { absent: overwrite == Some(false), ..Condition::default() })
    };
    let why = "A request may have 1 to 1,000 renames.";
    ensure((1..=RENAMES_MAX).contains(&renames.len()), Code::InvalidRequest, why)?;
    let asks_lock = locks::of_headers(api, &request.headers).await? != Default::default();
    if asks_lock || acls::of_headers(&request.headers)? != Default::default() {
        return Err(Error::not_implemented("a lock or an ACL for the target of a rename"));
    }
    let visit = api.visit(&who, bucket).await?;
    let token = match (header(&request.headers, "x-amz-client-token"), &renames[..]) {
        (None | Some(""), _) => None,
        (Some(token), [(from, _)]) => Some(hex(&Sha256::digest(format!("{token}\0{from}"))[..16])),
        _ => return Err(Error::not_implemented("x-amz-client-token for several renames")),
    };
    for (from, to) in &renames {
        ensure(!from.is_empty() && !to.is_empty(), Code::InvalidArgument, "A key is empty.")?;
        visit.check(permission_to_delete(&None), from)?;
        visit.check(PUT, to)?;
        if !visit.reads_tags() {
            visit.check((READ, "s3:GetObject"), from)?;
            continue;
        }
        // The source of a repeated rename is gone, and its tags with it.
        if token.is_some()
            && api
                .namespace
                .find(visit.source(to, None)?)
                .await?
                .is_some_and(|it| it.rename_token == token)
        {
            return answer(Body::empty());
        }
        reads::find(&visit, from, None).await?;
    }
    let judge = |to: &str, moved: &Attributes| admit_moved(&visit, to, moved);
    let namespace = visit.namespace(Creation::Copy);
    namespace.rename(visit.bucket()?, &renames, &condition, token.as_deref(), &judge).await?;
    answer(Body::empty())
}

/// The tags and the ACL that an object brings along need the same permissions as an upload's.
fn admit_moved(visit: &Visit, to: &str, moved: &Attributes) -> Result<()> {
    admit_stored(visit, to, moved, None)?;
    let details = Details { requested: Some(moved), ..Details::default() };
    if !moved.tags.is_empty() {
        visit.check_not_denied(PUT_TAGS, to, details)?;
    }
    if moved.acl != Acl::Private {
        visit.check_with(PUT_ACL, to, details)?;
    }
    Ok(())
}

/// The key in `x-amz-rename-source`.
fn source(header: Option<&str>, bucket: &str) -> Result<String> {
    let path = percent_decode_str(header.unwrap_or_default()).decode_utf8().unwrap_or_default();
    let key = path.strip_prefix('/').unwrap_or(&path).strip_prefix(&format!("{bucket}/"));
    let why = "x-amz-rename-source must be BUCKET/KEY, in the bucket of the request.";
    key.map(str::to_owned).ok_or_else(|| Error::new(Code::InvalidArgument, why))
}
