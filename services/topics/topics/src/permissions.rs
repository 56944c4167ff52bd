//! The permissions on topics and groups. They are the same in every protocol.

use crate::{Config, Error, Result, Topic};
use kit::{Action, Caller, Context};
use std::sync::OnceLock;

/// Reading a topic.
pub const READ: Action = Action { name: "read", about: "Consume from a topic", audited: false };
/// Writing to a topic.
pub const WRITE: Action = Action { name: "write", about: "Produce to a topic", audited: false };
/// Administering a topic.
pub const MANAGE: Action = Action {
    name: "manage",
    about: "Create, configure and delete a topic, and delete its records",
    audited: true,
};
/// Changing quotas. Its resource is always `*`, so no rule for a tenant's own topics grants it.
pub const QUOTA: Action =
    Action { name: "quota", about: "Set and remove the quotas of topics (*)", audited: true };
/// Using a group.
pub const GROUP: Action = Action {
    name: "group",
    about: "Join, inspect and delete a consumer group, and commit its offsets",
    audited: false,
};
/// Using a transactional id.
pub const TRANSACT: Action =
    Action { name: "transact", about: "Use a transactional id of Kafka", audited: false };

pub(crate) const ALL: &[Action] = &[READ, WRITE, MANAGE, QUOTA, GROUP, TRANSACT];

/// A context whose `may` and `authorize` check the rules `%S~topics:…`, for any service's context.
pub fn context(of_service: &Context) -> Context {
    of_service.with_permissions_of(&crate::SERVICE)
}

/// Whether a user may know that a topic exists: any permission on it is enough.
pub fn may_see(context: &Context, caller: &Caller, topic: &str) -> bool {
    [READ, WRITE, MANAGE].iter().any(|action| context.may(caller, action, topic))
}

/// Checks that a user may create a topic with this configuration's quota.
pub fn check_new_quota(context: &Context, caller: &Caller, config: &Config) -> Result<()> {
    match config.quota_bytes() {
        Some(_) => context.authorize(caller, &QUOTA, "*").map_err(Error::Denied),
        None => Ok(()),
    }
}

/// The same change of a topic, which fails if it alters the quota and the user may not do that.
pub fn guard_quota(
    context: &Context,
    caller: &Caller,
    change: impl Fn(&mut Topic) -> Result<()> + Sync,
) -> impl Fn(&mut Topic) -> Result<()> + Sync {
    // A change runs several times, and the audit log is told once.
    let allowed = OnceLock::new();
    move |topic| {
        let before = topic.config.quota_bytes();
        change(topic)?;
        if topic.config.quota_bytes() == before {
            return Ok(());
        }
        allowed
            .get_or_init(|| context.authorize(caller, &QUOTA, "*"))
            .clone()
            .map_err(Error::Denied)
    }
}
