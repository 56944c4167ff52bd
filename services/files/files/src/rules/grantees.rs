//! Binds the grants of a bucket's policy to users, and not to their names.
//!
//! The bucket keeps the number of each grantee's [creation](kit::Users::creation), so a later user
//! of that name gets nothing. A name without a user is bound to the first one that has it: at that
//! user's first request to the bucket, or at the next run of the lifecycle rules. The same binds the
//! policies that earlier versions have stored. A `Deny` is not bound, and holds for every successor.

use super::policy::{Policy, names_of};
use crate::error::Result;
use crate::namespace::{Bucket, Namespace};
use kit::Context;
use serde_json::Value;
use std::collections::BTreeMap;

/// Begins the principal that is shown for a deleted user. No user has a name with a space.
const DELETED: &str = "deleted user ";

/// The users that a policy's grants belong to now.
pub fn current(context: &Context, policy: &Policy) -> BTreeMap<String, u64> {
    let bind = |name: &str| Some((name.to_owned(), context.users().creation(name.as_bytes())?));
    policy.grantees().filter_map(bind).collect()
}

/// Binds the names in a bucket's policy that have a user and are not bound yet.
pub async fn bind_new(context: &Context, namespace: &Namespace, bucket: &Bucket) -> Result<()> {
    let Some(json) = &bucket.policy else { return Ok(()) };
    let found = current(context, &Policy::parse(json, Some(&bucket.name))?);
    if found.keys().all(|name| bucket.options.grantees.contains_key(name)) {
        return Ok(());
    }
    let bind = |now: &mut Bucket| {
        for (name, creation) in found.iter().filter(|_| now.policy == bucket.policy) {
            now.options.grantees.entry(name.clone()).or_insert(*creation);
        }
    };
    namespace.change_bucket(&bucket.name, &bind).await
}

/// Whether the policy's grants to this name belong to a user who has been deleted.
pub fn is_deleted(context: &Context, bucket: &Bucket, name: &str) -> bool {
    let bound = bucket.options.grantees.get(name);
    bound.is_some_and(|bound| context.users().creation(name.as_bytes()) != Some(*bound))
}

/// A bucket's policy as it is shown. Deleted users are marked, so that whoever edits the policy
/// does not pass their grants on by accident, and so that Terraform sees the difference.
pub fn shown(context: &Context, bucket: &Bucket) -> Option<String> {
    let (json, is_deleted) =
        (bucket.policy.as_ref()?, |name: &str| is_deleted(context, bucket, name));
    if !bucket.options.grantees.keys().any(|name| is_deleted(name)) {
        return Some(json.clone());
    }
    let mut document: Value = serde_json::from_str(json).ok()?;
    for statement in document.get_mut("Statement").into_iter().flat_map(one_or_many) {
        let field = if statement["Effect"] == "Allow" { "Principal" } else { "NotPrincipal" };
        let Some(principal) = statement.get_mut(field) else { continue };
        let names = if principal.is_object() { &mut principal["AWS"] } else { principal };
        for name in one_or_many(names) {
            let user =
                name.as_str().and_then(|it| names_of(it).into_iter().find(|it| is_deleted(it)));
            if let Some(user) = user {
                *name = format!("{DELETED}{user}").into();
            }
        }
    }
    Some(document.to_string())
}

fn one_or_many(value: &mut Value) -> &mut [Value] {
    match value {
        Value::Array(items) => items,
        one => std::slice::from_mut(one),
    }
}
