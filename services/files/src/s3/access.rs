//! Who a client is, and what it may do.
//!
//! A request is allowed if the user's rules or the bucket's policy allow it, unless the policy
//! denies it. The resource of a rule is `BUCKET/KEY`, `BUCKET/PREFIX` for a listing, and `BUCKET/`
//! for the bucket itself, so that `%S~files:*:photos/*` covers all of one bucket.

use super::front::Arrival;
use super::{Api, Operations};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::Bucket;
use crate::rules::policy::{Effect, Policy};
use axum::http::StatusCode;
use bytes::Bytes;
use kit::{AccessKey, Action, AuditEntry, Caller, Connection, LoginKind};
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::{HttpResponse, S3Request, S3Result};
use std::cell::RefCell;
use std::net::SocketAddr;
use std::pin::Pin;

pub const READ: Action = action("read", "Download objects (BUCKET/KEY)", false);
pub const WRITE: Action = action("write", "Upload and tag objects (BUCKET/KEY)", false);
pub const DELETE: Action = action("delete", "Delete objects and versions (BUCKET/KEY)", false);
pub const LIST: Action = action("list", "List the keys with a prefix (BUCKET/PREFIX)", false);
pub const MANAGE: Action =
    action("manage", "Create, configure and delete a bucket (BUCKET/)", true);
/// Its resource is always `*`, so no rule for a tenant's own buckets grants it.
pub const QUOTA: Action = action("quota", "Set and remove the quotas of buckets (*)", true);
pub const STATUS: Action = action("status", "See capacity and repair (cluster)", false);
pub const BACKUP: Action = action("backup", "Save and restore all files' bytes (cluster)", true);
pub const ACTIONS: &[Action] = &[READ, WRITE, DELETE, LIST, MANAGE, QUOTA, STATUS, BACKUP];

const LOGIN: LoginKind = LoginKind::Request("s3");

/// An action of the cluster's rules, with the operation's name in bucket policies.
pub type Permission = (Action, &'static str);

/// A client with the bucket that it addresses.
pub struct Visit<'a> {
    api: &'a Api,
    /// `None` without a login.
    caller: Option<Caller>,
    address: SocketAddr,
    name: String,
    bucket: Option<Bucket>,
    policy: Option<Policy>,
}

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
        is_form: bool,
        answer: Pin<&mut impl Future<Output = Result<HttpResponse>>>,
    ) -> Result<HttpResponse> {
        let with_claim = async { (answer.await, CLAIM.with(RefCell::take)) };
        let (response, claim) = CLAIM.scope(RefCell::default(), with_claim).await;
        let response = response?;
        if let Some(user) = claim.user
            && let Some(is_valid) =
                claim.is_verified.then_some(true).or_else(|| verdict(&response, is_form))
        {
            drop(self.context.finish_login(LOGIN, connection, &user, is_valid).await);
        }
        Ok(response)
    }

    /// Checks a permission, and returns the bucket.
    pub(super) async fn admit(
        &self,
        who: &Credentials,
        permission: Permission,
        bucket: &str,
        key: &str,
    ) -> Result<Bucket> {
        self.visit(who, bucket).await?.admit(permission, key).cloned()
    }

    /// The same for a request that a policy can also deny under another name.
    pub(super) async fn admit_unless_denied(
        &self,
        who: &Credentials,
        (permission, other): (Permission, Option<&'static str>),
        bucket: &str,
        key: &str,
    ) -> Result<Bucket> {
        let visit = self.visit(who, bucket).await?;
        visit.check(permission, key)?;
        other.map_or(Ok(()), |other| visit.check_not_denied((permission.0, other), key))?;
        visit.bucket().cloned()
    }

    /// Identifies the client and reads a bucket, for several checks.
    pub(super) async fn visit(&self, who: &Credentials, name: &str) -> Result<Visit<'_>> {
        self.visit_as(self.caller(who).await?, who.arrival.connection.address, name).await
    }

    /// Checks that a user may read or write an object, as whoever opens a file to lock it must.
    pub async fn check_may_open(
        &self,
        (caller, address): (Caller, SocketAddr),
        bucket: &str,
        key: &str,
    ) -> Result<()> {
        let visit = self.visit_as(Some(caller), address, bucket).await?;
        visit
            .check((READ, "s3:GetObject"), key)
            .or_else(|_| visit.check((WRITE, "s3:PutObject"), key))
    }

    pub async fn visit_as(
        &self,
        caller: Option<Caller>,
        address: SocketAddr,
        name: &str,
    ) -> Result<Visit<'_>> {
        let bucket = self.namespace.bucket(name).await?;
        let policy = bucket.as_ref().and_then(|bucket| bucket.policy.as_ref());
        let policy = policy.map(|json| Policy::parse(json, name)).transpose()?;
        Ok(Visit { api: self, caller, address, name: name.to_owned(), bucket, policy })
    }

    pub(super) async fn caller(&self, who: &Credentials) -> Result<Option<Caller>> {
        let Some(id) = &who.access_key else { return Ok(who.arrival.caller.clone()) };
        let AccessKey { user, incarnation, .. } = self.access_key(id).await?;
        drop(CLAIM.try_with(RefCell::take));
        let caller = self.context.finish_login(LOGIN, &who.arrival.connection, &user, true).await?;
        let caller = caller.of_incarnation(incarnation)?;
        who.arrival.usage.begin_request(self.context.users(), &caller)?;
        Ok(Some(caller))
    }

    async fn access_key(&self, id: &str) -> Result<AccessKey> {
        self.context.users().access_key(id).await?.ok_or_else(unknown_key)
    }
}

/// What identifies a request's client.
pub struct Credentials {
    pub arrival: Arrival,
    /// The key whose signature the library has verified.
    access_key: Option<String>,
}

impl Credentials {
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

impl Visit<'_> {
    /// Checks a permission, and then that the bucket exists.
    pub fn admit(&self, permission: Permission, key: &str) -> Result<&Bucket> {
        self.check(permission, key)?;
        self.bucket()
    }

    /// The bucket, without a check.
    pub fn bucket(&self) -> Result<&Bucket> {
        self.bucket.as_ref().ok_or_else(Bucket::missing)
    }

    /// Checks a permission.
    pub fn check(&self, (action, operation): Permission, key: &str) -> Result<()> {
        ensure(key.len() <= 1_024, Code::KeyTooLongError, "A key may have 1,024 bytes.")?;
        ensure(!key.contains('\0'), Code::InvalidArgument, "A key may not contain a zero byte.")?;
        let resource = format!("{}/{key}", self.name);
        let user = self.caller.as_ref().map(|caller| &caller.user[..]);
        let effect = self.effect((action, operation), key);
        let audit = |allowed| {
            let (user, resources) = (user.unwrap_or_default(), &[&*resource]);
            let (address, action) = (self.address, action.name);
            self.api.context.audit(AuditEntry { user, address, action, resources, allowed });
        };
        // A policy cannot lock out those who could repair it.
        match (effect.filter(|_| action != MANAGE || !operation.ends_with("Policy")), &self.caller)
        {
            (Some(Effect::Deny), _) => {
                let why = format!("The bucket's policy denies {operation}.");
                audit(false);
                return Err(Error::new(Code::AccessDenied, why));
            }
            (Some(Effect::Allow), _) if action != MANAGE => {}
            (_, Some(caller)) => self.api.context.authorize(caller, &action, &resource)?,
            (_, None) => {
                audit(false);
                return Err(unsigned());
            }
        }
        let writes = || matches!(action, WRITE | DELETE) && !operation.starts_with("s3:List");
        if self.api.context.audits_writes() && writes() {
            audit(true);
        }
        Ok(())
    }

    /// Checks only that the policy does not deny an operation.
    pub fn check_not_denied(&self, permission: Permission, key: &str) -> Result<()> {
        match self.effect(permission, key) {
            Some(Effect::Deny) => self.check(permission, key),
            _ => Ok(()),
        }
    }

    fn effect(&self, (action, operation): Permission, key: &str) -> Option<Effect> {
        let (policy, name) = (self.policy.as_ref()?, &self.name);
        let resource =
            if key.is_empty() || action == LIST { name.clone() } else { format!("{name}/{key}") };
        policy.effect(self.caller.as_ref().map(|caller| &caller.user[..]), operation, &resource)
    }

    /// Checks that the client may know of the bucket. Clients ask about it before they use it, so
    /// a user who is confined to a prefix must get an answer too.
    pub fn admit_any(&self, operation: &'static str) -> Result<&Bucket> {
        match self.caller {
            Some(_) => self.bucket(),
            None => self.admit((LIST, operation), ""),
        }
    }
}

/// What a refusal by the library says about the request's signature, if anything.
fn verdict(response: &HttpResponse, is_form: bool) -> Option<bool> {
    let body = response.body().bytes().unwrap_or_default();
    let body = String::from_utf8_lossy(&body);
    match response.status() {
        _ if body.contains("<Code>SignatureDoesNotMatch<") => Some(false),
        _ if body.contains("<Code>InvalidAccessKeyId<") => Some(false),
        // It refuses a scope for another service before it looks at the signature.
        StatusCode::NOT_IMPLEMENTED if body.contains("<Message>unknown service") => None,
        // It looks for the operation only after it has accepted the signature.
        StatusCode::NOT_IMPLEMENTED | StatusCode::METHOD_NOT_ALLOWED => Some(true),
        // It checks the signature of a form as soon as it has the secret, and then the policy.
        _ => is_form.then_some(true),
    }
}

fn unknown_key() -> Error {
    let why = "The access key does not exist. An administrator can create one for a user.";
    Error::new(Code::InvalidAccessKeyId, why)
}

/// The error for a request that needs a login and has none.
pub fn unsigned() -> Error {
    Error::new(Code::AccessDenied, "The request is not signed with an access key.")
}

#[async_trait::async_trait]
impl S3Auth for Operations {
    async fn get_secret_key(&self, id: &str) -> S3Result<SecretKey> {
        let key = self.0.context.users().access_key(id).await.map_err(Error::from)?;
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
