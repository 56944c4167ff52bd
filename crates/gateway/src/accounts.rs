//! Logins and permissions for services, by the same users and policy as the gateways'.

use crate::audit::Entry;
use crate::guard::{Guard, Policy};
use base::{Bytes, ConnId, Wall};
use state::users::DEFAULT;
use wire::visitor::Strangers;

/// The users of a node, for code that is not a gateway.
#[derive(Debug)]
pub struct Accounts {
    guard: Guard,
    policy: Policy,
}

/// What a client presents.
#[derive(Clone, Debug)]
pub enum Proof {
    /// Nothing.
    None,
    /// A TLS certificate that names the user.
    Certificate,
    /// A password.
    Password(Bytes),
}

/// The state of a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    /// The client is that user.
    Accepted,
    /// It is not.
    Refused,
    /// The users are still being read, or the password is being hashed. Ask again in a moment.
    Pending,
}

/// What the audit log records about a request to a service.
#[derive(Clone, Copy, Debug)]
pub struct Audited<'a> {
    /// The user.
    pub user: &'a [u8],
    /// The client's address.
    pub client: &'a str,
    /// The service.
    pub service: &'static str,
    /// The action.
    pub action: &'static str,
    /// The resource.
    pub resource: &'a str,
    /// Whether the user's rules allow it.
    pub allowed: bool,
}

impl Accounts {
    /// `password` is the one that the configuration gives the user `default`.
    pub fn new(policy: Policy, password: Option<Bytes>) -> Accounts {
        Accounts { guard: Guard::new(policy.clone(), password), policy }
    }

    /// Checks a login. `attempt` names it until it is [forgotten](Accounts::forget), and must not be
    /// the number of a gateway's connection.
    pub fn login(
        &mut self,
        attempt: ConnId,
        user: &[u8],
        proof: &Proof,
        strangers: Strangers,
    ) -> Login {
        let guard = &mut self.guard;
        guard.look_up();
        let accepted = match proof {
            _ if !guard.knows() => return Login::Pending,
            Proof::None => user == DEFAULT && guard.is_open(user, strangers),
            Proof::Certificate => guard.is_on(user),
            Proof::Password(password) if guard.is_judged(attempt, (user, password), strangers) => {
                guard.is_right(user, password, strangers)
            }
            Proof::Password(_) => return Login::Pending,
        };
        if accepted { Login::Accepted } else { Login::Refused }
    }

    /// Drops what is left of a login that was pending.
    pub fn forget(&self, attempt: ConnId) {
        self.policy.book.iter().for_each(|book| book.forget(attempt));
    }

    /// Whether a user has a permission of the form `SERVICE:ACTION:RESOURCE`.
    pub fn may(&mut self, user: &[u8], permission: &str) -> bool {
        self.guard.look_up();
        self.guard.user(user).is_some_and(|user| user.on && user.may_in_service(permission))
    }

    /// Writes a line to the audit log, if there is one.
    pub fn audit(&self, at: Wall, request: Audited) {
        let Audited { user, client, service, action, resource, allowed } = request;
        let about = vec![resource.as_bytes()];
        Entry { at, user, client, door: service, command: action, bucket: None, about, allowed }
            .note(&self.policy);
    }
}
