//! Logins and permissions for services, by the same users and policy as the gateways'.

use crate::guard::{Guard, Policy};
use base::{Bytes, ConnId};
use state::users::{DEFAULT, User};
use std::collections::BTreeMap;
use std::sync::Arc;
use wire::visitor::AnonymousAccess;

/// The users of a node, for code that is not a gateway.
#[derive(Debug)]
pub struct Accounts {
    guard: Guard,
    policy: Policy,
    /// The user of each access key, by its ID.
    key_owners: BTreeMap<String, Arc<User>>,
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
    /// The client is that user, which has this [incarnation](User::incarnation).
    Accepted(u64),
    /// It is not.
    Refused,
    /// The users are still being read, or the password is being hashed. Ask again in a moment.
    Pending,
}

impl Accounts {
    /// `password` is the one that the configuration gives the user `default`.
    pub fn new(policy: Policy, password: Option<Bytes>) -> Accounts {
        Accounts {
            guard: Guard::new(policy.clone(), password),
            policy,
            key_owners: BTreeMap::new(),
        }
    }

    /// Checks a login. `attempt` has the client's address, and a number that names the login until
    /// it is [forgotten](Accounts::forget). No connection of a gateway may have that number.
    pub fn login(
        &mut self,
        attempt: (ConnId, &str),
        user: &[u8],
        proof: &Proof,
        anonymous: AnonymousAccess,
    ) -> Login {
        let guard = self.current();
        let accepted = match proof {
            _ if !guard.knows() => return Login::Pending,
            Proof::None => user == DEFAULT && guard.is_open(user, anonymous),
            Proof::Certificate => guard.is_on(user),
            Proof::Password(password) if guard.is_judged(attempt, (user, password), anonymous) => {
                guard.is_right(user, password, anonymous)
            }
            Proof::Password(_) => return Login::Pending,
        };
        if accepted { Login::Accepted(guard.incarnation(user)) } else { Login::Refused }
    }

    /// The incarnation of a user who has a quota, if the proof is known to be right.
    /// It hashes nothing.
    pub fn recognize(
        &mut self,
        user: &[u8],
        proof: &Proof,
        anonymous: AnonymousAccess,
    ) -> Option<u64> {
        let guard = self.current();
        let incarnation = guard.user(user).filter(|user| user.quota.is_set())?.incarnation;
        let is_right = match proof {
            Proof::None => guard.is_open(user, anonymous),
            Proof::Certificate => guard.is_on(user),
            Proof::Password(password) => guard.is_right(user, password, anonymous),
        };
        is_right.then_some(incarnation)
    }

    /// Drops what is left of a login that was pending.
    pub fn forget(&self, attempt: ConnId) {
        self.policy.book.iter().for_each(|book| book.forget(attempt));
    }

    /// Whether a user has a permission of the form `SERVICE:ACTION:RESOURCE`.
    pub fn may(&mut self, user: &[u8], incarnation: u64, permission: &str) -> bool {
        self.current()
            .living(user, incarnation)
            .is_some_and(|user| user.on && user.may_in_service(permission))
    }

    /// Whether the users have been read since the node started.
    pub fn knows_users(&mut self) -> bool {
        self.current().knows()
    }

    /// A user by its name.
    pub fn user(&mut self, name: &[u8]) -> Option<Arc<User>> {
        self.current().user(name).cloned()
    }

    /// All users.
    pub fn users(&mut self) -> Vec<Arc<User>> {
        self.current().users().cloned().collect()
    }

    /// Whether a client is taken for this user without any proof.
    pub fn is_open(&mut self, name: &[u8], anonymous: AnonymousAccess) -> bool {
        self.current().is_open(name, anonymous)
    }

    /// The same, whether or not the user is locked.
    pub fn needs_no_proof(&mut self, name: &[u8], anonymous: AnonymousAccess) -> bool {
        self.current().needs_no_proof(name, anonymous)
    }

    /// The user and the secret of an access key.
    pub fn access_key(&mut self, id: &str) -> Option<(Arc<User>, String)> {
        self.current();
        let owner = self.key_owners.get(id)?;
        Some((Arc::clone(owner), owner.access_keys.get(id)?.clone()))
    }

    fn current(&mut self) -> &Guard {
        if self.guard.look_up() {
            self.key_owners.clear();
            for user in self.guard.users() {
                let ids = user.access_keys.keys();
                self.key_owners.extend(ids.map(|id| (id.clone(), Arc::clone(user))));
            }
        }
        &self.guard
    }
}
