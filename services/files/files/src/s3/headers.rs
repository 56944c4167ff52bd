//! Corrects headers that the S3 library refuses, and that Amazon and MinIO accept.

use super::front::Arrival;
use super::{header, time};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue};
use s3s::dto::Range;

/// The headers that are stored with an object. A signed request may override each with
/// `response-NAME` in its query.
pub const STORED: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];

const DATES: [&str; 5] = [
    "expires",
    "if-modified-since",
    "if-unmodified-since",
    "x-amz-copy-source-if-modified-since",
    "x-amz-copy-source-if-unmodified-since",
];

/// The request with corrected headers, if it needs any.
pub fn correct(head: &Parts) -> Option<Parts> {
    let mut headers = head.headers.clone();
    join_metadata(&mut headers);
    for name in DATES {
        if let Some(date) = header(&headers, name).and_then(usual_date) {
            headers.insert(name, date);
        }
    }
    let mut verbatim = Vec::new();
    if head.method.is_safe() {
        drop_malformed(&mut headers);
    } else {
        for name in STORED {
            if let Some(value) = header(&headers, name).filter(|value| !value.is_ascii()) {
                verbatim.push((name, value.to_owned()));
                headers.remove(name);
            }
        }
    }
    if headers == head.headers {
        return None;
    }
    let mut corrected = head.clone();
    corrected.headers = headers;
    corrected.extensions.get_mut::<Arrival>()?.verbatim = verbatim;
    Some(corrected)
}

/// HTTP gives a repeated header the meaning of one with commas between the values.
fn join_metadata(headers: &mut HeaderMap) {
    let names = headers.keys().filter(|name| name.as_str().starts_with("x-amz-meta-"));
    for name in Vec::from_iter(names.cloned()) {
        let values = Vec::from_iter(headers.get_all(&name).iter().map(HeaderValue::as_bytes));
        if let Ok(joined) = HeaderValue::from_bytes(&values.join(&b',')) {
            headers.insert(name, joined);
        }
    }
}

/// HTTP has a read ignore a range or a date that the server does not understand.
fn drop_malformed(headers: &mut HeaderMap) {
    if header(headers, "range").is_some_and(|range| Range::parse(range).is_err()) {
        headers.remove("range");
    }
    for name in ["if-modified-since", "if-unmodified-since"] {
        if header(headers, name).is_some_and(|date| time::parse_http_date(date).is_none()) {
            headers.remove(name);
        }
    }
}

/// Rewrites HTTP's two older formats, and the one-digit day that Java writes.
fn usual_date(text: &str) -> Option<HeaderValue> {
    let parsed = httpdate::parse_http_date(text);
    let parsed = parsed.or_else(|_| httpdate::parse_http_date(&text.replacen(", ", ", 0", 1)));
    httpdate::fmt_http_date(parsed.ok()?).try_into().ok()
}
