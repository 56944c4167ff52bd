//! The permissions on topics and groups. They are the same in every protocol.

use kit::{Action, Caller, Context};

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
/// Using a group.
pub const GROUP: Action = Action {
    name: "group",
    about: "Join, inspect and delete a consumer group, and commit its offsets",
    audited: false,
};
/// Using a transactional id.
pub const TRANSACT: Action =
    Action { name: "transact", about: "Use a transactional id of Kafka", audited: false };

pub(crate) const ALL: &[Action] = &[READ, WRITE, MANAGE, GROUP, TRANSACT];

/// A context whose `may` and `authorize` check the rules `%S~topics:…`, for any service's context.
pub fn context(of_service: &Context) -> Context {
    of_service.with_permissions_of(&crate::SERVICE)
}

/// Whether a user may know that a topic exists: any permission on it is enough.
pub fn may_see(context: &Context, caller: &Caller, topic: &str) -> bool {
    [READ, WRITE, MANAGE].iter().any(|action| context.may(caller, action, topic))
}
