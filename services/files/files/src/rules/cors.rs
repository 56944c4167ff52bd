//! Which web pages may use a bucket from a browser.

use super::{from_xml, wildcard_matches};
use crate::error::{Code, Result, ensure};
use crate::namespace::Bucket;
use axum::http::{HeaderMap, HeaderValue, header};
use s3s::dto::{CORSConfiguration, CORSRule};

const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];

pub fn check(configuration: &CORSConfiguration) -> Result<()> {
    let rules = &configuration.cors_rules;
    ensure((1..=100).contains(&rules.len()), Code::MalformedXML, "CORS needs 1 to 100 rules.")?;
    let mut methods = rules.iter().flat_map(|rule| &rule.allowed_methods);
    let why = "An AllowedMethod must be GET, HEAD, PUT, POST or DELETE.";
    ensure(methods.all(|method| METHODS.contains(&method.as_str())), Code::InvalidRequest, why)
}

/// The headers that allow a request from `origin`, if a rule does. `asked` lists the headers that a
/// preflight request announces.
pub fn allow(bucket: &Bucket, origin: &str, method: &str, asked: &str) -> Option<HeaderMap> {
    let configuration: CORSConfiguration = from_xml(bucket.cors.as_ref()?).ok()?;
    let asked = asked.to_ascii_lowercase();
    let applies = |rule: &CORSRule| {
        let allows = |name: &str| {
            let mut patterns = rule.allowed_headers.iter().flatten();
            name.is_empty() || patterns.any(|it| wildcard_matches(&it.to_ascii_lowercase(), name))
        };
        rule.allowed_origins.iter().any(|pattern| wildcard_matches(pattern, origin))
            && rule.allowed_methods.iter().any(|allowed| allowed == method)
            && asked.split(',').map(str::trim).all(allows)
    };
    let rule = configuration.cors_rules.into_iter().find(applies)?;
    let is_public = rule.allowed_origins.iter().any(|pattern| pattern == "*");
    let max_age = rule.max_age_seconds.map(|seconds| seconds.to_string());
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, if is_public { "*" } else { origin }),
        (header::ACCESS_CONTROL_ALLOW_CREDENTIALS, if is_public { "" } else { "true" }),
        (header::ACCESS_CONTROL_ALLOW_METHODS, &rule.allowed_methods.join(", ")),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, &asked),
        (
            header::ACCESS_CONTROL_EXPOSE_HEADERS,
            &rule.expose_headers.unwrap_or_default().join(", "),
        ),
        (header::ACCESS_CONTROL_MAX_AGE, &max_age.unwrap_or_default()),
    ];
    let given = headers.into_iter().filter(|(_, value)| !value.is_empty());
    given
        .map(|(name, value)| Some((name, HeaderValue::from_bytes(value.as_bytes()).ok()?)))
        .collect()
}
