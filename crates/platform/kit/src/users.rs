//! The cluster's users, for services that check proofs themselves or manage accounts.

use crate::quota::{Exceeded, Seat};
use crate::{Caller, Connection, Denied, MysqlHash, Scram, ScramCredential, Verifiers};
use base::Bytes;
use handle::Later;
use std::fmt;

/// What [`Context::users`](crate::Context::users) returns.
///
/// A protocol with a challenge logs a client in with three steps: get the user's
/// [`verifiers`](Users::verifiers) or [`access_key`](Users::access_key), check the client's proof,
/// and report the result to [`Context::finish_login`](crate::Context::finish_login).
pub trait Users: Send + Sync + 'static {
    /// Whether a client on this connection must present credentials. If not,
    /// [`Credentials::None`](crate::Credentials) logs it in.
    fn login_required(&self, connection: &Connection) -> Later<Result<bool, Denied>>;

    /// The verifiers of a user's passwords.
    fn verifiers(&self, connection: &Connection, user: &[u8]) -> Later<Result<Verifiers, Denied>>;

    /// The access key with this ID, if there is one. It needs no request, so call it each time.
    /// In `underpin dev` without a password, `underpin` with `underpin-secret` is a key of `default`.
    fn access_key(&self, id: &str) -> Later<Result<Option<AccessKey>, Denied>>;

    /// Ends a login whose proof the service has checked. It fails unless the proof was `valid` and
    /// the user is enabled and not locked. Services call it through their context, which audits and
    /// throttles it.
    fn finish_login(
        &self,
        connection: &Connection,
        user: &[u8],
        valid: bool,
    ) -> Result<Caller, Denied>;

    /// The [incarnation](Caller::incarnation) of the user who has this name now.
    fn incarnation(&self, user: &[u8]) -> Option<u64>;

    /// Tells the user who has this name now from earlier and later ones. Unlike an incarnation, it is
    /// the same on all nodes and after a restore, so store it with whatever is granted to a name.
    fn creation(&self, user: &[u8]) -> Option<u64> {
        self.incarnation(user)
    }

    /// Returns when this node knows all changes of users that have been made on any node so far.
    fn catch_up(&self) -> Later<()> {
        Box::pin(std::future::ready(()))
    }

    /// Whether the caller's user has been deleted.
    fn is_deleted(&self, caller: &Caller) -> bool {
        self.incarnation(&caller.user) != Some(caller.incarnation)
    }

    /// Whether the caller's user has been deleted or locked. Close its connection then.
    fn is_shut_out(&self, caller: &Caller) -> bool {
        self.is_deleted(caller)
    }

    /// Whether any user has a quota.
    fn has_quotas(&self) -> bool {
        false
    }

    /// How long the caller's quota lets one statement run.
    fn statement_time_max(&self, _caller: &Caller) -> Option<std::time::Duration> {
        None
    }

    /// Counts a connection of the caller. Services use [`Usage`](crate::quota::Usage) for that.
    fn connect(&self, _caller: &Caller) -> Result<Option<Box<dyn Seat>>, Exceeded> {
        Ok(None)
    }

    /// All users. This checks no permission: show others' entries only to administrators.
    fn list(&self) -> Vec<User>;

    /// Changes a user, or creates it, if the caller may run `ACL SETUSER`. This node knows the
    /// change when the call returns, and the others a moment later.
    fn change(&self, by: &Caller, user: &str, change: UserChange) -> Later<Result<(), UserError>>;

    /// Deletes a user if the caller may run `ACL DELUSER`, and returns whether it existed.
    fn delete(&self, by: &Caller, user: &str) -> Later<Result<bool, UserError>>;
}

/// The credentials of S3 and RocketMQ clients.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKey {
    /// What the client sends.
    pub id: String,
    /// What the client signs with.
    pub secret: String,
    /// The user whose permissions apply.
    pub user: Bytes,
    /// Its incarnation, for [`Caller::of_incarnation`].
    pub incarnation: u64,
}

/// A user, without its credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// Its name.
    pub name: String,
    /// See [`Caller::incarnation`].
    pub incarnation: u64,
    /// Whether it may log in.
    pub enabled: bool,
    /// Whether it has `+@all ~*`, which allows everything in every service.
    pub administrator: bool,
    /// The patterns of its `%S~` rules, such as `sql:select:shop.*`.
    pub grants: Vec<String>,
    /// Whether it has a password or a SCRAM credential, or needs none.
    pub has_login: bool,
    /// The SCRAM mechanisms with which it can log in, each with its iteration count.
    pub scram: Vec<(Scram, u32)>,
    /// Its quota of bytes a second on each node. 0 means no limit.
    pub max_bytes_per_s: u64,
}

/// A change of how a user logs in with one SCRAM mechanism.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScramChange {
    /// This credential replaces all others, except one that was set so for the other mechanism.
    Set(ScramCredential),
    /// Removes every password and credential that serves this mechanism.
    Remove(Scram),
}

/// Which of a user's passwords stays in a change of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeptPassword {
    /// The one that was set last.
    Newest,
    /// The one before that, if there is one.
    Previous,
}

/// A change of a user. All of it takes effect at once, in the order of the fields.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct UserChange {
    /// Enables or disables it. A new user is disabled.
    pub enabled: Option<bool>,
    /// Removes all its passwords but this one, which `password` and `mysql_hash` do not replace.
    pub kept_password: Option<KeptPassword>,
    /// Replaces all its passwords. An empty one means that it needs none.
    pub password: Option<Bytes>,
    /// The same with a password of which only this hash is known. From cluster version 0.4 on.
    pub mysql_hash: Option<MysqlHash>,
    /// Sets or removes a SCRAM credential.
    pub scram: Option<ScramChange>,
    /// Gives it `+@all ~*`, or takes away all its commands and keys.
    pub administrator: Option<bool>,
    /// Its quota of connections on each node. 0 means no limit.
    pub max_connections: Option<u64>,
    /// Its quota of bytes a second on each node. 0 means no limit.
    pub max_bytes_per_s: Option<u64>,
    /// Patterns of `%S~` rules to remove.
    pub revoke: Vec<String>,
    /// Patterns of `%S~` rules to add. They are globs for the parts of `SERVICE:ACTION:RESOURCE`,
    /// without white space, in which `\` escapes the next character.
    pub grant: Vec<String>,
}

/// Why a user was not changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserError {
    /// The caller may not manage users.
    Denied,
    /// The change is invalid.
    Refused(String),
    /// The cluster did not answer. The change may have happened, and it is safe to repeat.
    Unavailable(String),
}

impl fmt::Display for UserError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            UserError::Denied => f.write_str("only an administrator may manage users"),
            UserError::Refused(why) | UserError::Unavailable(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for UserError {}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKey").field("id", &self.id).finish_non_exhaustive()
    }
}

impl fmt::Debug for UserChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UserChange(..)")
    }
}
