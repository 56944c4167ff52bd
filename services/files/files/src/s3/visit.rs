//! What a client may do in a bucket.
//!
//! A request is allowed if the user's rules, the bucket's policy or an ACL allow it, unless the
//! policy denies it. With temporary credentials, their session's policy must allow it too. The
//! resource of a rule is `BUCKET/KEY`, `BUCKET/PREFIX` for a listing, and `BUCKET/` for the bucket
//! itself, so that `%S~files:*:photos/*` covers all of one bucket.

use super::access::{self, BYPASS, Credentials, DELETE, LIST, MANAGE, Permission, READ, WRITE};
use super::{Api, reads};
use crate::error::{Code, Error, Result, ensure};
use crate::namespace::acl::Acl;
use crate::namespace::events::{Creation, Origin};
use crate::namespace::lookup::{Intent, Prefetched};
use crate::namespace::objects::{self, Source};
use crate::namespace::{Bucket, Lookup, Namespace, Object, Versioning};
use crate::rules::facts::{Details, Facts, Sent};
use crate::rules::grantees;
use crate::rules::policy::{Effect, Policy};
use kit::{AuditEntry, AuditKind, Caller, Connection};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// A permission, and another name under which a policy can deny the same request.
pub type Names = (Permission, Option<&'static str>);

/// A client with the bucket that it addresses.
pub struct Visit<'a> {
    pub api: &'a Api,
    /// `None` without a login.
    pub caller: Option<Caller>,
    pub sent: Arc<Sent>,
    user: Option<String>,
    session: Option<Policy>,
    address: SocketAddr,
    client_ip: Option<IpAddr>,
    is_secure: bool,
    request_id: u64,
    now_ms: u64,
    name: String,
    bucket: Option<Bucket>,
    prefetched: Option<Arc<Prefetched>>,
    policy: Option<Policy>,
}

enum Verdict {
    /// By the policy of this.
    Denied(&'static str),
    Granted,
    /// The user's rules decide.
    Open,
}

impl Api {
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

    /// Identifies the client and reads a bucket, for several checks.
    pub(super) async fn visit(&self, who: &Credentials, name: &str) -> Result<Visit<'_>> {
        self.visit_key(who, name, "", None).await
    }

    /// The same, and with an `intent` it reads the head of a key in the same round trip.
    pub(super) async fn visit_key(
        &self,
        who: &Credentials,
        name: &str,
        key: &str,
        intent: Option<Intent>,
    ) -> Result<Visit<'_>> {
        let (caller, session) = self.identify(who).await?;
        let lookup = match intent.filter(|_| check_key(key).is_ok()) {
            Some(intent) => Box::pin(self.namespace.look_up(name, key, intent)).await?,
            None => self.look_up_bucket(name).await?,
        };
        let visit = self.begin_visit(caller, &who.arrival.connection, name, lookup).await?;
        let (sent, request_id) = (who.arrival.sent.clone(), who.arrival.request_id);
        Ok(Visit { session, sent, request_id, ..visit })
    }

    /// Checks that a user may read or write an object, as whoever opens a file to lock it must.
    pub async fn check_may_open(
        &self,
        (caller, connection): (Caller, &Connection),
        bucket: &str,
        key: &str,
    ) -> Result<()> {
        let visit = self.visit_as(Some(caller), connection, bucket).await?;
        visit
            .check((READ, "s3:GetObject"), key)
            .or_else(|_| visit.check((WRITE, "s3:PutObject"), key))
    }

    /// The same for a client that has logged in on the HTTP port.
    pub async fn visit_as(
        &self,
        caller: Option<Caller>,
        connection: &Connection,
        name: &str,
    ) -> Result<Visit<'_>> {
        self.begin_visit(caller, connection, name, self.look_up_bucket(name).await?).await
    }

    async fn look_up_bucket(&self, name: &str) -> Result<Lookup> {
        Ok(Lookup { bucket: self.namespace.bucket(name).await?, prefetched: None })
    }

    async fn begin_visit(
        &self,
        caller: Option<Caller>,
        connection: &Connection,
        name: &str,
        Lookup { bucket, prefetched }: Lookup,
    ) -> Result<Visit<'_>> {
        let policy = bucket.as_ref().and_then(|bucket| bucket.policy.as_ref());
        let mut policy = policy.map(|json| Policy::parse(json, Some(name))).transpose()?;
        let user = caller.as_ref().map(|caller| String::from_utf8_lossy(&caller.user).into_owned());
        if let (Some(bucket), Some(policy), Some(user)) = (&bucket, &mut policy, &user) {
            if grantees::is_deleted(&self.context, bucket, user) {
                policy.remove_grantee(user);
            } else if !bucket.options.grantees.contains_key(user)
                && policy.grantees().any(|name| name == user)
            {
                // A read must succeed although the disks are full. A later request tries again.
                drop(Box::pin(grantees::bind_new(&self.context, &self.namespace, bucket)).await);
            }
        }
        Ok(Visit {
            api: self,
            user,
            caller,
            sent: Arc::default(),
            session: None,
            address: connection.address,
            client_ip: connection.client_ip(),
            is_secure: connection.tls,
            request_id: 0,
            now_ms: self.namespace.now_ms().await?,
            name: name.to_owned(),
            policy,
            bucket,
            prefetched,
        })
    }
}

impl Visit<'_> {
    /// Checks a permission, and then that the bucket exists.
    pub fn admit(&self, permission: Permission, key: &str) -> Result<&Bucket> {
        self.check(permission, key)?;
        self.bucket()
    }

    /// Checks that the client may know of the bucket. Clients ask about it before they use it, so
    /// a user who is confined to a prefix must get an answer too.
    pub fn admit_any(&self, operation: &'static str) -> Result<&Bucket> {
        match self.caller {
            Some(_) => self.bucket(),
            None => self.admit((LIST, operation), ""),
        }
    }

    /// The bucket, without a check.
    pub fn bucket(&self) -> Result<&Bucket> {
        self.bucket.as_ref().ok_or_else(Bucket::missing)
    }

    /// A version in the bucket, without a check.
    pub fn source<'a>(&'a self, key: &'a str, version: Option<&str>) -> Result<Source<'a>> {
        Ok(Source { bucket: self.bucket()?, key, version: reads::parse_version(version)? })
    }

    /// Finds a version that is not a delete marker, and checks a permission on it. Its ACL and its
    /// tags can decide that.
    pub async fn find(&self, names: Names, key: &str, details: Details<'_>) -> Result<Object> {
        check_key(key)?;
        let source = self.source(key, details.version);
        let found = match (&source, &self.prefetched) {
            (Ok(Source { version: None, .. }), Some(it)) if it.is_of(&self.name, key) => {
                objects::latest(it)?
            }
            (Ok(source), _) => self.api.namespace.find(*source).await?,
            (Err(_), _) => None,
        };
        let details = Details { existing: found.as_ref(), ..details };
        self.check_names(names, key, details)?;
        reads::existing(found, source?)
    }

    /// Makes [`Visit::find`] read the key again, because its object has been replaced.
    pub fn forget_head(&mut self) {
        self.prefetched = None;
    }

    /// Whether a request names a version in a bucket that has never had any, and so means the object.
    pub fn is_plain(&self, details: Details) -> bool {
        let has_none = |bucket: &Bucket| bucket.versioning == Versioning::NeverEnabled;
        details.version.is_some() && self.bucket.as_ref().is_some_and(has_none)
    }

    /// The namespace, whose events name this request, and whose writes rely on what it has read.
    pub fn namespace(&self, creation: Creation) -> Namespace {
        let mut namespace = self.api.namespace.clone();
        namespace.prefetched.clone_from(&self.prefetched);
        namespace.events.origin = Some(Arc::new(Origin {
            user: self.user.clone().unwrap_or_else(|| "Anonymous".into()),
            address: self.address.ip().to_canonical(),
            request_id: self.request_id,
            creation,
        }));
        namespace
    }

    /// Checks a permission.
    pub fn check(&self, permission: Permission, key: &str) -> Result<()> {
        self.check_with(permission, key, Details::default())
    }

    pub fn check_names(&self, names: Names, key: &str, details: Details) -> Result<()> {
        let (permission, other) = names;
        self.check_with(permission, key, details)?;
        other.map_or(Ok(()), |other| self.check_not_denied((permission.0, other), key, details))
    }

    pub fn check_with(&self, permission: Permission, key: &str, details: Details) -> Result<()> {
        check_key(key)?;
        let ((action, operation), resource) = (permission, format!("{}/{key}", self.name));
        // Uploads need the permissions for ACLs and retentions, and tools poll a bucket's settings.
        let is_change = matches!(action, MANAGE | BYPASS) && !operation.starts_with("s3:Get");
        let kind = if is_change { AuditKind::Change } else { AuditKind::Routine };
        let audit = |allowed| {
            let user = self.caller.as_ref().map_or(&[][..], |caller| &caller.user[..]);
            let (address, action, resources) = (self.address, action.name, &[&*resource]);
            let entry = AuditEntry { user, login: None, address, action, resources, allowed, kind };
            self.api.context.audit(entry);
        };
        match (self.verdict(permission, key, details), &self.caller) {
            (Verdict::Denied(by), _) => {
                audit(false);
                let why = format!("The {by}'s policy denies {operation}.");
                return Err(Error::new(Code::AccessDenied, why));
            }
            (Verdict::Granted, _) if action.audited => audit(true),
            (Verdict::Granted, _) => {}
            (Verdict::Open, Some(caller)) => {
                self.api.context.authorize_as(kind, caller, &action, &resource)?;
            }
            (Verdict::Open, None) => {
                audit(false);
                return Err(access::unsigned());
            }
        }
        let writes = || matches!(action, WRITE | DELETE) && !operation.starts_with("s3:List");
        if self.api.context.audits_writes() && writes() {
            audit(true);
        }
        Ok(())
    }

    /// Checks a permission again with other details. Only a refusal is audited.
    pub fn confirm(&self, permission: Permission, key: &str, details: Details) -> Result<()> {
        match self.allows(permission, key, details) {
            true => Ok(()),
            false => self.check_with(permission, key, details),
        }
    }

    /// Checks only that no policy denies an operation by name.
    pub fn check_not_denied(
        &self,
        permission: Permission,
        key: &str,
        details: Details,
    ) -> Result<()> {
        let denies =
            |policy: &Policy| self.effect(policy, permission, key, details) == Some(Effect::Deny);
        match self.policy.iter().chain(&self.session).any(denies) {
            true => self.check_with(permission, key, details),
            false => Ok(()),
        }
    }

    /// Whether the client has a permission. It tells the audit log nothing.
    pub fn allows(&self, permission: Permission, key: &str, details: Details) -> bool {
        match (self.verdict(permission, key, details), &self.caller) {
            (Verdict::Granted, _) => true,
            (Verdict::Open, Some(caller)) => {
                self.api.context.may(caller, &permission.0, &format!("{}/{key}", self.name))
            }
            (Verdict::Denied(_), _) | (Verdict::Open, None) => false,
        }
    }

    /// Whether the session's policy, if there is one, allows an operation on any bucket.
    pub fn session_allows(&self, operation: &str, bucket: &str) -> bool {
        let facts = self.facts(operation, Details::default());
        self.session.as_ref().is_none_or(|it| it.effect(&facts, bucket) == Some(Effect::Allow))
    }

    /// Whether a check can depend on an object's tags.
    pub fn reads_tags(&self) -> bool {
        self.policy.iter().chain(&self.session).any(Policy::reads_tags)
    }

    fn verdict(&self, permission: Permission, key: &str, details: Details) -> Verdict {
        let effect = |policy| self.effect(policy, permission, key, details);
        if self.session.as_ref().is_some_and(|session| effect(session) != Some(Effect::Allow)) {
            return Verdict::Denied("session");
        }
        let Some(bucket) = &self.bucket else { return Verdict::Open };
        let (block, (action, operation)) =
            (bucket.options.public_block.unwrap_or_default(), permission);
        let is_restricted = || {
            block.restricts_policies
                && self.caller.is_none()
                && self.policy.as_ref().is_some_and(Policy::is_public)
        };
        match self.policy.as_ref().and_then(effect) {
            // A policy cannot lock out those who could repair it.
            _ if action == MANAGE && operation.ends_with("Policy") => Verdict::Open,
            Some(Effect::Deny) => Verdict::Denied("bucket"),
            _ if action == MANAGE => Verdict::Open,
            Some(Effect::Allow) if !is_restricted() => Verdict::Granted,
            _ if self.acl_grants(bucket, permission, details.existing) => Verdict::Granted,
            _ => Verdict::Open,
        }
    }

    fn acl_grants(&self, bucket: &Bucket, permission: Permission, object: Option<&Object>) -> bool {
        let (options, has_login) = (&bucket.options, self.caller.is_some());
        if super::acls::are_ignored(bucket) {
            return false;
        }
        match permission {
            (_, "s3:GetObject" | "s3:GetObjectVersion") => {
                object.is_some_and(|object| object.attributes.acl.lets_read(has_login))
            }
            (_, "s3:ListBucket" | "s3:ListBucketVersions" | "s3:ListBucketMultipartUploads") => {
                options.acl.lets_read(has_login)
            }
            (_, "s3:PutObject" | "s3:DeleteObject" | "s3:AbortMultipartUpload") => {
                options.acl == Acl::PublicReadWrite
            }
            _ => false,
        }
    }

    fn effect(
        &self,
        policy: &Policy,
        (action, operation): Permission,
        key: &str,
        details: Details,
    ) -> Option<Effect> {
        let name = &self.name;
        let resource =
            if key.is_empty() || action == LIST { name.clone() } else { format!("{name}/{key}") };
        policy.effect(&self.facts(operation, details), &resource)
    }

    fn facts<'a>(&'a self, action: &'a str, details: Details<'a>) -> Facts<'a> {
        let Visit { is_secure, now_ms, .. } = *self;
        let (user, address) = (self.user.as_deref(), self.client_ip);
        Facts { action, user, address, is_secure, now_ms, sent: &self.sent, details }
    }
}

fn check_key(key: &str) -> Result<()> {
    ensure(key.len() <= 1_024, Code::KeyTooLongError, "A key may have 1,024 bytes.")?;
    ensure(!key.contains('\0'), Code::InvalidArgument, "A key may not contain a zero byte.")
}
