//! The policy that the signer of a form has attached to it.

use super::reader::Fields;
use crate::error::{Code, Error, Result, ensure};
use crate::s3::time;
use base::base64;
use s3s::post_policy::{PostPolicy, PostPolicyCondition, PostPolicyError};
use serde_json::Value;
use std::ops::RangeInclusive;

/// The fields that need no condition.
const EXEMPT: [&str; 5] = ["awsaccesskeyid", "policy", "signature", "submit", "x-amz-signature"];

/// Checks a form's fields, and returns the sizes that its file may have. `key` has the file's name
/// in the place of `${filename}`.
pub fn check(fields: &Fields, bucket: &str, key: &str, now_ms: u64) -> Result<RangeInclusive<u64>> {
    let why = "The field bucket names another bucket than the form's address.";
    ensure(fields.get("bucket").is_none_or(|it| it == bucket), Code::AccessDenied, why)?;
    let Some(policy) = fields.get("policy") else { return Ok(0..=u64::MAX) };
    let policy = parse(policy).map_err(|why| {
        Error::new(Code::InvalidPolicyDocument, format!("The form's policy is invalid: {why}."))
    })?;
    let is_current = now_ms < time::exact_unix_ms(&policy.expiration);
    ensure(is_current, Code::AccessDenied, "The form's policy has expired.")?;
    let (mut sizes, mut covered) = (0..=u64::MAX, Vec::new());
    for condition in &policy.conditions {
        let (name, expected, is_prefix) = match condition {
            PostPolicyCondition::Eq { field, value } => (field, value, false),
            PostPolicyCondition::StartsWith { field, prefix } => (field, prefix, true),
            PostPolicyCondition::ContentLengthRange { min, max } => {
                sizes = *min.max(sizes.start())..=*max.min(sizes.end());
                continue;
            }
        };
        let meets =
            |value: &str| if is_prefix { value.starts_with(expected) } else { value == expected };
        let given = fields.get(name).map_or("", String::as_str);
        let holds = match name.as_str() {
            "bucket" => meets(bucket),
            "key" => meets(key) || meets(given),
            // A browser obeys the last type of a list.
            "content-type" if is_prefix => given.split(',').map(str::trim).all(meets),
            _ => meets(given),
        };
        if !holds {
            let relation = if is_prefix { "begin with" } else { "be" };
            let why =
                format!("By the form's policy, the field {name} must {relation} {expected:?}.");
            return Err(Error::new(Code::AccessDenied, why));
        }
        covered.push(name);
    }
    let why = "The form's policy has no condition for the bucket.";
    ensure(covered.iter().any(|name| *name == "bucket"), Code::AccessDenied, why)?;
    let is_exempt = |name: &str| EXEMPT.contains(&name) || name.starts_with("x-ignore-");
    match fields.keys().find(|name| !is_exempt(name) && !covered.contains(name)) {
        Some(name) => {
            let why = format!("The form's policy has no condition for the field {name}.");
            Err(Error::new(Code::AccessDenied, why))
        }
        None => Ok(sizes),
    }
}

/// The library takes the bounds of a size only as numbers, and some signers write them as strings.
fn parse(encoded: &str) -> std::result::Result<PostPolicy, PostPolicyError> {
    let json = base64::decode(encoded).and_then(|it| serde_json::from_slice::<Value>(&it).ok());
    let Some(mut json) = json else { return PostPolicy::from_base64(encoded) };
    let conditions = json.get_mut("conditions").and_then(Value::as_array_mut);
    for condition in conditions.into_iter().flatten().filter_map(Value::as_array_mut) {
        let [operator, bounds @ ..] = &mut condition[..] else { continue };
        if operator.as_str().is_some_and(|it| it.eq_ignore_ascii_case("content-length-range")) {
            for bound in bounds {
                if let Some(number) = bound.as_str().and_then(|it| it.parse::<u64>().ok()) {
                    *bound = number.into();
                }
            }
        }
    }
    PostPolicy::from_json(&json.to_string())
}
