//! What the conditions of a policy can ask about a request.
//!
//! A key has a value only for the actions that obey it. Otherwise a client could meet a condition
//! on `s3:prefix` by adding that parameter to a download.

use super::wildcard_matches;
use crate::namespace::Object;
use crate::namespace::acl::Acl;
use crate::namespace::lock::{DAY_MS, hold_name};
use crate::namespace::rows::{Attributes, Pairs};
use crate::s3::{header, time};
use axum::http::HeaderMap;
use std::net::IpAddr;

/// What a client has sent. The fields of a form count as its headers.
#[derive(Debug, Default)]
pub struct Sent {
    pub headers: HeaderMap,
    pub query: Pairs,
}

/// A request, as one check of a permission sees it.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    /// Such as `s3:GetObject`.
    pub action: &'a str,
    /// `None` without a login.
    pub user: Option<&'a str>,
    /// `None` behind a proxy that has not named the client, or that is not trusted.
    pub address: Option<IpAddr>,
    pub is_secure: bool,
    pub now_ms: u64,
    pub sent: &'a Sent,
    pub details: Details<'a>,
}

/// What only the operation knows.
#[derive(Clone, Copy, Default)]
pub struct Details<'a> {
    pub version: Option<&'a str>,
    /// The version that the request reads or changes.
    pub existing: Option<&'a Object>,
    /// The tags, the ACL and the lock that it sets.
    pub requested: Option<&'a Attributes>,
    /// `None` unless it belongs to a multipart upload.
    pub stage: Option<Stage>,
}

/// The requests of a multipart upload. They share the action `s3:PutObject`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Creation,
    Part,
    Completion,
}

/// A condition key.
#[derive(Debug, PartialEq, Eq)]
pub enum Key {
    SourceIp,
    SecureTransport,
    CurrentTime,
    EpochTime,
    User,
    /// A header of any request.
    Header(&'static str),
    /// A header of an upload, with the request of a multipart upload that carries it.
    UploadHeader(&'static str, Stage),
    /// A parameter of a listing.
    Parameter(&'static str),
    VersionId,
    Acl,
    ExistingTag(String),
    RequestTag(String),
    RequestTagKeys,
    LockMode,
    RetainUntil,
    RemainingDays,
    LegalHold,
}

/// The type of a key's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Text,
    Number,
    Date,
    Bool,
    Address,
}

impl Key {
    pub fn parse(name: &str) -> Option<Key> {
        let (name, tag) = name.split_once('/').map_or((name, None), |it| (it.0, Some(it.1.into())));
        let upload = |name| Key::UploadHeader(name, Stage::Creation);
        Some(match (name.to_ascii_lowercase().as_str(), tag) {
            ("s3:existingobjecttag", Some(tag)) => Key::ExistingTag(tag),
            ("s3:requestobjecttag", Some(tag)) => Key::RequestTag(tag),
            (_, Some(_)) => return None,
            (name, None) => match name {
                "aws:sourceip" => Key::SourceIp,
                "aws:securetransport" => Key::SecureTransport,
                "aws:currenttime" => Key::CurrentTime,
                "aws:epochtime" => Key::EpochTime,
                "aws:username" | "aws:userid" => Key::User,
                "aws:referer" => Key::Header("referer"),
                "aws:useragent" => Key::Header("user-agent"),
                "s3:x-amz-content-sha256" => Key::Header("x-amz-content-sha256"),
                "s3:prefix" => Key::Parameter("prefix"),
                "s3:delimiter" => Key::Parameter("delimiter"),
                "s3:max-keys" => Key::Parameter("max-keys"),
                "s3:versionid" => Key::VersionId,
                "s3:x-amz-acl" => Key::Acl,
                "s3:x-amz-copy-source" => Key::UploadHeader("x-amz-copy-source", Stage::Part),
                "s3:x-amz-metadata-directive" => upload("x-amz-metadata-directive"),
                "s3:x-amz-storage-class" => upload("x-amz-storage-class"),
                "s3:x-amz-server-side-encryption" => upload("x-amz-server-side-encryption"),
                "s3:if-match" => Key::UploadHeader("if-match", Stage::Completion),
                "s3:if-none-match" => Key::UploadHeader("if-none-match", Stage::Completion),
                "s3:requestobjecttagkeys" => Key::RequestTagKeys,
                "s3:object-lock-mode" => Key::LockMode,
                "s3:object-lock-retain-until-date" => Key::RetainUntil,
                "s3:object-lock-remaining-retention-days" => Key::RemainingDays,
                "s3:object-lock-legal-hold" => Key::LegalHold,
                _ => return None,
            },
        })
    }

    pub fn kind(&self) -> Kind {
        match self {
            Key::SourceIp => Kind::Address,
            Key::SecureTransport => Kind::Bool,
            Key::CurrentTime | Key::RetainUntil => Kind::Date,
            Key::EpochTime | Key::RemainingDays | Key::Parameter("max-keys") => Kind::Number,
            _ => Kind::Text,
        }
    }

    /// Whether it can have a value for an action.
    pub fn applies_to(&self, action: &str) -> bool {
        let patterns: &[&str] = match self {
            Key::SourceIp | Key::SecureTransport | Key::CurrentTime | Key::EpochTime => &["*"],
            Key::User | Key::Header(_) => &["*"],
            Key::UploadHeader(..) => &["PutObject"],
            Key::Parameter(_) => &["ListBucket*"],
            Key::VersionId => &["*ObjectVersion*"],
            Key::Acl => &["PutObject", "Put*Acl", "CreateBucket"],
            Key::ExistingTag(_) => {
                &["GetObject*", "*Object*Tagging", "PutObject*Acl", "*Retention", "*LegalHold"]
            }
            Key::RequestTag(_) | Key::RequestTagKeys => &["PutObject", "PutObject*Tagging"],
            Key::LockMode | Key::RetainUntil | Key::RemainingDays => {
                &["PutObject", "PutObjectRetention"]
            }
            Key::LegalHold => &["PutObject", "PutObjectLegalHold"],
        };
        let action = action.trim_start_matches("s3:");
        let is_bypass = action == "BypassGovernanceRetention" && patterns != ["*"];
        !is_bypass && patterns.iter().any(|pattern| wildcard_matches(pattern, action))
    }

    /// Whether the request has a value for it that the node does not know.
    pub fn is_unknown(&self, facts: &Facts) -> bool {
        *self == Key::SourceIp && facts.address.is_none()
    }

    /// Whether another request of the same multipart upload is checked for it.
    pub fn is_checked_elsewhere(&self, facts: &Facts) -> bool {
        self.stage().zip(facts.details.stage).is_some_and(|(own, stage)| own != stage)
    }

    /// The only request of a multipart upload that has it, unless all do.
    pub fn stage(&self) -> Option<Stage> {
        Some(match self {
            Key::UploadHeader(_, stage) => *stage,
            Key::Acl | Key::RequestTag(_) | Key::RequestTagKeys => Stage::Creation,
            Key::LockMode | Key::RetainUntil | Key::RemainingDays | Key::LegalHold => {
                Stage::Creation
            }
            _ => return None,
        })
    }

    /// Its values in a request. Most keys have one or none.
    pub fn values(&self, facts: &Facts) -> Vec<String> {
        if !self.applies_to(facts.action) {
            return Vec::new();
        }
        let Details { version, existing, requested, .. } = facts.details;
        let sent = |name| header(&facts.sent.headers, name);
        let find =
            |pairs: &Pairs, name: &str| Some(pairs.iter().find(|it| it.0 == name)?.1.clone());
        let lock = requested.map(|it| it.lock).unwrap_or_default();
        Vec::from_iter(match self {
            Key::SourceIp => facts.address.map(|it| it.to_canonical().to_string()),
            Key::SecureTransport => Some(facts.is_secure.to_string()),
            Key::CurrentTime => Some(time::iso_date(facts.now_ms)),
            Key::EpochTime => Some((facts.now_ms / 1_000).to_string()),
            Key::User => facts.user.map(str::to_owned),
            // The source of a copy has several spellings.
            Key::UploadHeader("x-amz-copy-source", _) => sent("x-amz-copy-source").map(|source| {
                let source = percent_encoding::percent_decode_str(source).decode_utf8_lossy();
                source.trim_start_matches('/').to_owned()
            }),
            Key::Header(name) | Key::UploadHeader(name, _) => sent(name).map(str::to_owned),
            Key::Parameter(name) => find(&facts.sent.query, name),
            Key::VersionId => version.map(str::to_owned),
            Key::Acl => requested.and_then(|it| match it.acl {
                Acl::Private => sent("x-amz-acl").map(str::to_owned),
                public => Some(public.name().to_owned()),
            }),
            Key::ExistingTag(name) => existing.and_then(|it| find(&it.attributes.tags, name)),
            Key::RequestTag(name) => requested.and_then(|it| find(&it.tags, name)),
            Key::RequestTagKeys => {
                return requested.iter().flat_map(|it| &it.tags).map(|it| it.0.clone()).collect();
            }
            Key::LockMode => lock.retention.map(|it| it.mode.name().to_owned()),
            Key::RetainUntil => lock.retention.map(|it| time::iso_date(it.until_ms)),
            Key::RemainingDays => lock
                .retention
                .map(|it| it.until_ms.saturating_sub(facts.now_ms).div_ceil(DAY_MS).to_string()),
            Key::LegalHold => lock.legal_hold.map(|is_on| hold_name(is_on).to_owned()),
        })
    }
}
