//! Presigned links whose signature covers the hash of the body.
//!
//! The library assumes that every link was signed for `UNSIGNED-PAYLOAD`. Such a link is signed
//! exactly like a request with an `Authorization` header, so the library verifies it in that form.

use super::front::SKEW_SECONDS_MAX;
use super::{header, replay, time};
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use s3s::dto::{Timestamp, TimestampFormat};

pub const HASH: &str = "x-amz-content-sha256";
pub const DATE: &str = "x-amz-date";

/// A link that may be of this kind.
pub struct HashedLink {
    /// The request with its signature and the hash in headers.
    pub head: Parts,
    signed_ms: u64,
    lasts_s: u64,
}

impl HashedLink {
    pub fn of(link: &Parts) -> Option<HashedLink> {
        let query = link.uri.query()?.as_bytes();
        let parameter = |name: &str| {
            let mut pairs = form_urlencoded::parse(query);
            pairs.find(|(it, _)| it.eq_ignore_ascii_case(name)).map(|(_, it)| it.into_owned())
        };
        let signature = parameter("X-Amz-Signature")?;
        let hash = parameter(HASH).or_else(|| Some(header(&link.headers, HASH)?.to_owned()));
        let (hash, date) = (hash.filter(|hash| hash.len() == 64)?, parameter("X-Amz-Date")?);
        let authorization = format!(
            "{} Credential={}, SignedHeaders={}, Signature={signature}",
            parameter("X-Amz-Algorithm").filter(|it| it == "AWS4-HMAC-SHA256")?,
            parameter("X-Amz-Credential")?,
            parameter("X-Amz-SignedHeaders")?,
        );
        let mut head = link.clone();
        head.uri = replay::without(&link.uri, |name| name == "X-Amz-Signature");
        head.headers.insert(AUTHORIZATION, authorization.try_into().ok()?);
        head.headers.insert(HASH, hash.try_into().ok()?);
        head.headers.insert(DATE, date.as_str().try_into().ok()?);
        let lasts_s = parameter("X-Amz-Expires")?.parse().ok()?;
        Some(HashedLink { head, signed_ms: unix_ms(&date)?, lasts_s })
    }

    /// The library does not check this for a signature in a header.
    pub fn is_valid_at(&self, now_ms: u64) -> bool {
        self.signed_ms <= now_ms + u64::from(SKEW_SECONDS_MAX) * 1_000
            && now_ms.saturating_sub(self.signed_ms) / 1_000 < self.lasts_s
    }
}

/// Reads a time such as `20300131T235959Z`.
fn unix_ms(date: &str) -> Option<u64> {
    let parts = [
        date.get(..4)?,
        "-",
        date.get(4..6)?,
        "-",
        date.get(6..11)?,
        ":",
        date.get(11..13)?,
        ":",
        date.get(13..)?,
    ];
    Some(time::unix_ms(&Timestamp::parse(TimestampFormat::DateTime, &parts.concat()).ok()?))
}
