//! Temporary credentials, which STS's AssumeRole gives out on the S3 port.
//!
//! Nothing is stored. The session token names the access key that asked for it, the time at which
//! it ends, and its policy. The temporary secret is an HMAC of the token under that key's secret.
//! So a changed token fits no secret that the client has, and all sessions of a key end with it.

use super::access::Credentials;
use super::{Api, time};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::rows::Pairs;
use crate::rules::policy::Policy;
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, HeaderValue};
use base::base64;
use hmac::{Hmac, KeyInit, Mac};
use kit::hex;
use quick_xml::escape::escape;
use s3s::HttpResponse;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

pub const TOKEN_HEADER: &str = "x-amz-security-token";
const XML_NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";
const SECONDS: RangeInclusive<u64> = 900..=7 * 86_400;
const SECONDS_DEFAULT: u64 = 3_600;
const POLICY_BYTES_MAX: usize = 2_048;
/// There are no roles, so the parameters that name one have no effect.
const PARAMETERS: [&str; 7] =
    ["Action", "DurationSeconds", "ExternalId", "Policy", "RoleArn", "RoleSessionName", "Version"];

/// What a session token says.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Session {
    /// The ID of the temporary access key.
    id: String,
    /// The ID of the permanent one.
    pub parent: String,
    expires_ms: u64,
    pub policy: Option<String>,
}

impl Session {
    /// The session of a temporary access key. Only a signature with its secret proves it.
    pub fn of(id: &str, token: &str) -> Option<Session> {
        let session: Session = serde_json::from_slice(&base64::decode(token)?).ok()?;
        (session.id == id).then_some(session)
    }

    pub fn check_time(&self, now_ms: u64) -> Result<()> {
        let why = "The temporary credentials have expired. Call AssumeRole again.";
        ensure(now_ms < self.expires_ms, Code::ExpiredToken, why)
    }

    fn token(&self) -> String {
        base64::encode(&serde_json::to_vec(self).expect("it has no map"))
    }
}

/// The secret that belongs to a token.
pub fn secret(parent_secret: &str, token: &str) -> String {
    let mac = Hmac::<sha2::Sha256>::new_from_slice(parent_secret.as_bytes());
    let mac = mac.expect("a key has any length").chain_update("session\n").chain_update(token);
    hex(&mac.finalize().into_bytes()[..20])
}

/// Answers a request of STS, whose signature has been verified.
pub async fn serve(api: &Api, who: &Credentials, parameters: Pairs) -> Result<HttpResponse> {
    let why = "AssumeRole must be signed with a permanent access key.";
    let denied = || Error::new(Code::AccessDenied, why);
    let user = api.identify(who).await?.0.ok_or_else(denied)?.user;
    let key = api.context.users().access_key(who.access_key().ok_or_else(denied)?).await?;
    let key = key.ok_or_else(denied)?;
    let count = parameters.len();
    let mut parameters = BTreeMap::from_iter(parameters);
    if parameters.get("Action").is_none_or(|action| action != "AssumeRole") {
        let why = "The only action of STS is AssumeRole.";
        return Err(Error::custom(StatusCode::BAD_REQUEST, "InvalidAction", why));
    }
    if let Some(other) = parameters.keys().find(|name| !PARAMETERS.contains(&name.as_str())) {
        return Err(invalid(format!("AssumeRole does not support the parameter {other}.")));
    } else if parameters.len() < count {
        return Err(invalid("A parameter is repeated.".into()));
    }
    let seconds = parameters.get("DurationSeconds").map_or(Ok(SECONDS_DEFAULT), |it| it.parse());
    let seconds = seconds.ok().filter(|seconds| SECONDS.contains(seconds));
    let seconds =
        seconds.ok_or_else(|| invalid("DurationSeconds must be from 900 to 604800.".into()))?;
    let policy = parameters.remove("Policy").map(check_policy).transpose()?;
    let id = format!("ASIA{:016X}", api.namespace.db.random());
    let expires_ms = (api.namespace.now_ms().await? / 1_000 + seconds) * 1_000;
    let session = Session { id, parent: key.id, expires_ms, policy };
    let (id, token, expiration) = (&session.id, session.token(), time::iso_date(expires_ms));
    let (secret, request_id) = (secret(&key.secret, &token), who.arrival.request_id);
    let name = escape(parameters.get("RoleSessionName").map_or("session", String::as_str));
    let user = escape(String::from_utf8_lossy(&user));
    let document = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?><AssumeRoleResponse xmlns=\"{XML_NAMESPACE}\">\
         <AssumeRoleResult><AssumedRoleUser><Arn>arn:aws:sts:::assumed-role/{user}/{name}</Arn>\
         <AssumedRoleId>{user}:{name}</AssumedRoleId></AssumedRoleUser><Credentials>\
         <AccessKeyId>{id}</AccessKeyId><SecretAccessKey>{secret}</SecretAccessKey>\
         <SessionToken>{token}</SessionToken><Expiration>{expiration}</Expiration></Credentials>\
         </AssumeRoleResult><ResponseMetadata><RequestId>{request_id}</RequestId>\
         </ResponseMetadata></AssumeRoleResponse>"
    );
    let mut response = HttpResponse::new(document.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/xml"));
    Ok(response)
}

/// Puts S3's document of an error into the envelope in which STS's clients look for it.
pub fn wrap_error(response: &mut HttpResponse) {
    let body = response.body().bytes().unwrap_or_default();
    if let Some((_, error)) = String::from_utf8_lossy(&body).split_once("<Error>") {
        *response.body_mut() =
            format!("<ErrorResponse xmlns=\"{XML_NAMESPACE}\"><Error>{error}</ErrorResponse>")
                .into();
    }
}

fn check_policy(json: String) -> Result<String> {
    if json.len() > POLICY_BYTES_MAX {
        return Err(invalid(format!("The policy has {} bytes, and may have 2,048.", json.len())));
    }
    Policy::check_new(&json, None).map_err(|Error(error)| {
        let why = error.message().unwrap_or_default().to_owned();
        Error::custom(StatusCode::BAD_REQUEST, "MalformedPolicyDocument", why)
    })?;
    Ok(json)
}

fn invalid(why: String) -> Error {
    Error::custom(StatusCode::BAD_REQUEST, "ValidationError", why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_belongs_to_one_key_and_ends_at_its_time() {
        let given = Session { id: "a".into(), parent: "p".into(), expires_ms: 9, policy: None };
        assert!(Session::of("b", &given.token()).is_none());
        let session = Session::of("a", &given.token()).unwrap();
        assert!(session.check_time(8).is_ok());
        assert_eq!(*session.check_time(9).unwrap_err().0.code(), Code::ExpiredToken);
    }
}
