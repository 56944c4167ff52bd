//! Who a client is, and the actions that a user's rules can allow.

use super::front::Arrival;
use super::sessions::{self, Session};
use super::{Api, Operations, header};
use crate::error::{Code, Error, Result};
use crate::rules::policy::Policy;
use axum::http::StatusCode;
use bytes::Bytes;
use kit::{AccessKey, Action, Caller, Connection, LoginKind};
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{HttpResponse, S3Request, S3Result};
use std::cell::RefCell;
use std::pin::Pin;

pub const READ: Action = action("read", "Download objects (BUCKET/KEY)", false);
pub const WRITE: Action = action("write", "Upload and tag objects (BUCKET/KEY)", false);
pub const DELETE: Action = action("delete", "Delete objects and versions (BUCKET/KEY)", false);
pub const LIST: Action = action("list", "List the keys with a prefix (BUCKET/PREFIX)", false);
pub const MANAGE: Action =
    action("manage", "Create, configure and delete a bucket (BUCKET/)", true);
pub const PUBLISH: Action = action("publish", "Give objects a public ACL (BUCKET/KEY)", true);
pub const LOCK: Action = action("lock", "Set retentions and legal holds (BUCKET/KEY)", true);
pub const BYPASS: Action =
    action("bypass", "Override a retention in governance mode (BUCKET/KEY)", true);
/// Its resource is always `*`, so no rule for a tenant's own buckets grants it.
pub const QUOTA: Action = action("quota", "Set and remove the quotas of buckets (*)", true);
pub const STATUS: Action = action("status", "See capacity and repair (cluster)", false);
pub const BACKUP: Action = action("backup", "Save and restore all files' bytes (cluster)", true);
pub const ACTIONS: &[Action] =
    &[READ, WRITE, DELETE, LIST, MANAGE, PUBLISH, LOCK, BYPASS, QUOTA, STATUS, BACKUP];

const LOGIN: LoginKind = LoginKind::Request("s3");

/// An action of the cluster's rules, with the operation's name in bucket policies.
pub type Permission = (Action, &'static str);

/// A login that the library has begun, and that no operation has finished.
#[derive(Default)]
struct Claim {
    /// The owner of the access key that the request names, or nobody for an unknown key. The library
    /// does not say whose signature it has refused, but it asks for that key's secret first.
    user: Option<Bytes>,
    is_verified: bool,
}

tokio::task_local! {
    static CLAIM: RefCell<Claim>;
    /// The request's session token. The library asks for a secret by the key's ID alone.
    static TOKEN: RefCell<Option<String>>;
}

/// Notes a request's session token, before the library sees the request.
pub(super) fn note_token(token: Option<&str>) {
    TOKEN.with(|known| known.replace(token.map(str::to_owned)));
}

/// Notes that the library has accepted the request's signature.
pub(super) fn note_verified() {
    CLAIM.with(|claim| claim.borrow_mut().is_verified = true);
}

impl Api {
    /// Lets the library answer a request, and finishes its login if no operation has. Otherwise a
    /// guesser could tell a right secret by a quick refusal.
    pub(super) async fn audit_login(
        &self,
        connection: &Connection,
        answer: Pin<&mut impl Future<Output = Result<HttpResponse>>>,
    ) -> Result<HttpResponse> {
        let with_claim = async { (answer.await, CLAIM.with(RefCell::take)) };
        let with_token = TOKEN.scope(RefCell::default(), with_claim);
        let (response, claim) = CLAIM.scope(RefCell::default(), with_token).await;
        let response = response?;
        if let Some(user) = claim.user
            && let Some(is_valid) = claim.is_verified.then_some(true).or_else(|| verdict(&response))
        {
            drop(self.context.finish_login(LOGIN, connection, &user, is_valid).await);
        }
        Ok(response)
    }

    /// The client's user unless it has no login, and the policy of its session if that has one.
    pub(super) async fn identify(
        &self,
        who: &Credentials,
    ) -> Result<(Option<Caller>, Option<Policy>)> {
        let Some(id) = &who.access_key else { return Ok((who.arrival.caller.clone(), None)) };
        let token = header(&who.arrival.sent.headers, sessions::TOKEN_HEADER);
        let (key, session) = self.access_key(id, token).await?.ok_or_else(unknown_key)?;
        drop(CLAIM.try_with(RefCell::take));
        let caller = self.context.finish_login(LOGIN, &who.arrival.connection, &key.user, true);
        let caller = caller.await?.of_incarnation(key.incarnation)?;
        who.arrival.usage.begin_request(self.context.users(), &caller)?;
        let Some(session) = session else { return Ok((Some(caller), None)) };
        session.check_time(self.namespace.now_ms().await?)?;
        Ok((Some(caller), session.policy.map(|json| Policy::parse(&json, None)).transpose()?))
    }

    /// A permanent key, or a temporary one with its session.
    async fn access_key(
        &self,
        id: &str,
        token: Option<&str>,
    ) -> Result<Option<(AccessKey, Option<Session>)>> {
        let users = self.context.users();
        if let Some(key) = users.access_key(id).await? {
            return Ok(Some((key, None)));
        }
        let Some((token, session)) = token.and_then(|it| Some((it, Session::of(id, it)?))) else {
            return Ok(None);
        };
        Ok(users.access_key(&session.parent).await?.map(|parent| {
            let secret = sessions::secret(&parent.secret, token);
            (AccessKey { id: id.into(), secret, ..parent }, Some(session))
        }))
    }
}

/// What identifies a request's client.
pub struct Credentials {
    pub arrival: Arrival,
    /// The key whose signature the library has verified.
    access_key: Option<String>,
}

impl Credentials {
    /// For a request whose signature was verified by [`replay`](super::replay).
    pub fn new(arrival: Arrival, access_key: Option<String>) -> Credentials {
        Credentials { arrival, access_key }
    }

    pub fn access_key(&self) -> Option<&str> {
        self.access_key.as_deref()
    }

    pub fn is_signed(&self) -> bool {
        self.access_key.is_some()
    }

    pub fn is_anonymous(&self) -> bool {
        self.access_key.is_none() && self.arrival.caller.is_none()
    }
}

/// Extracts the credentials of a request.
pub fn who<T>(request: &S3Request<T>) -> Credentials {
    let arrival = request.extensions.get::<Arrival>().expect("the front adds it").clone();
    let signer = request.credentials.as_ref().map(|it| it.access_key.clone());
    let earlier = arrival.verified.as_ref().and_then(|it| it.signer.clone());
    Credentials { access_key: signer.or(earlier), arrival }
}

/// What a refusal by the library says about the request's signature, if anything.
fn verdict(response: &HttpResponse) -> Option<bool> {
    let body = response.body().bytes().unwrap_or_default();
    let body = String::from_utf8_lossy(&body);
    match response.status() {
        _ if body.contains("<Code>SignatureDoesNotMatch<") => Some(false),
        _ if body.contains("<Code>InvalidAccessKeyId<") => Some(false),
        // It refuses a scope for another service before it looks at the signature.
        StatusCode::NOT_IMPLEMENTED if body.contains("<Message>unknown service") => None,
        // It looks for the operation only after it has accepted the signature.
        StatusCode::NOT_IMPLEMENTED | StatusCode::METHOD_NOT_ALLOWED => Some(true),
        _ => None,
    }
}

fn unknown_key() -> Error {
    let why = "The access key does not exist, or it is temporary and lacks its session token. An \
               administrator can create one for a user.";
    Error::new(Code::InvalidAccessKeyId, why)
}

/// The error for a request that needs a login and has none.
pub fn unsigned() -> Error {
    Error::new(Code::AccessDenied, "The request is not signed with an access key.")
}

#[async_trait::async_trait]
impl S3Auth for Operations {
    async fn get_secret_key(&self, id: &str) -> S3Result<SecretKey> {
        let token = TOKEN.with(|token| token.borrow().clone());
        let key = self.0.access_key(id, token.as_deref()).await?.map(|(key, _)| key);
        let user = key.as_ref().map_or_else(Bytes::new, |key| key.user.clone());
        CLAIM.with(|claim| claim.replace(Claim { user: Some(user), is_verified: false }));
        Ok(key.ok_or_else(unknown_key)?.secret.into())
    }
}

/// The library's default refuses anonymous requests. Here each operation decides.
#[async_trait::async_trait]
impl S3Access for Operations {
    async fn check(&self, _: &mut S3AccessContext<'_>) -> S3Result<()> {
        note_verified();
        Ok(())
    }
}

const fn action(name: &'static str, about: &'static str, audited: bool) -> Action {
    Action { name, about, audited }
}
