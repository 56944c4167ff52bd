//! Who may come in: the users as a gateway knows them, and the proof of a password. All protocols ask here.

use crate::book::{Book, Done, Task};
use crate::throttle::Throttle;
use api::Call;
use api::watch::{Watch, Watched};
use base::{Bytes, ConnId};
use state::users::{DEFAULT, User};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wire::visitor::AnonymousAccess;

/// How long a client waits for the book before it is looked at again.
const LOOK_MS: u64 = 5;

/// The rule that SQL's `ACCOUNT LOCK` gives a user.
const LOCKED: &[u8] = b"mysql:account:locked";

/// Whether a user is locked. It cannot log in on any protocol then. Unlike a user that is off, it
/// keeps its rights, which the views and stored programs that it has defined still use.
pub fn is_locked(user: &User) -> bool {
    user.service_patterns().any(|pattern| pattern == LOCKED)
}

/// Whether a user may log in, given the right proof.
pub fn may_log_in(user: &User) -> bool {
    user.on && !is_locked(user)
}

/// The users and limits that all protocols of a node share.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    /// The users. Default: none but `default`, who may do everything.
    pub book: Option<Arc<Book>>,
    /// Whether the book is told who does what. Default: no.
    pub audit: bool,
    /// Whether the audit log leaves out allowed writes of keys and of the tree. Default: no.
    pub audit_skips_key_writes: bool,
    /// What slows down the guessing of passwords. Default: nothing.
    pub throttle: Option<Arc<Throttle>>,
    /// Whether every client needs a password or a certificate. Default: no.
    pub required: bool,
    /// Set while the cluster serves no clients, because it is a standby or was replaced by one.
    pub closed: Arc<AtomicBool>,
}

impl Policy {
    #[inline]
    pub(crate) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }
}

/// The users as they were when the book was last looked at.
#[derive(Debug)]
pub(crate) struct Guard {
    policy: Policy,
    /// That of `default` in the configuration.
    password: Option<Bytes>,
    /// Whether a client that names no user is let in without it.
    waives_password: bool,
    /// Of the book; 0: they are not known yet.
    generation: u64,
    /// Whether somebody has made or changed a user.
    ruled: bool,
    /// `default` is always among them.
    users: BTreeMap<Bytes, Arc<User>>,
}

impl Guard {
    pub(crate) fn new(policy: Policy, password: Option<Bytes>) -> Guard {
        let users = only_default();
        Guard { policy, password, waives_password: false, generation: 0, ruled: false, users }
    }

    /// The same, with the choice whether clients that name no user need the configured password.
    pub(crate) fn waiving_password(self, waives_password: bool) -> Guard {
        Guard { waives_password, ..self }
    }

    /// Whether the configuration keeps out a client that has not logged in.
    pub(crate) fn demands_login(&self) -> bool {
        self.policy.required || self.password.is_some() && !self.waives_password
    }

    /// Takes over what has changed about the users; whether anything has.
    #[inline]
    pub(crate) fn look_up(&mut self) -> bool {
        let Some(book) = &self.policy.book else { return false };
        let generation = book.generation();
        if generation == self.generation {
            return false;
        }
        let stored = book.users();
        (self.generation, self.ruled, self.users) =
            (generation, !stored.is_empty(), only_default());
        self.users.extend(stored.iter().map(|(name, user)| (name.clone(), Arc::new(user.clone()))));
        true
    }

    /// Whether [`Guard::look_up`] would find nothing new.
    #[inline]
    pub(crate) fn is_current(&self) -> bool {
        self.policy.book.as_ref().is_none_or(|book| book.generation() == self.generation)
    }

    /// The users as they are now.
    pub(crate) fn snapshot(&self) -> BTreeMap<Bytes, Arc<User>> {
        self.users.clone()
    }

    /// Whether the users have been read since the node started.
    pub(crate) fn knows(&self) -> bool {
        self.generation > 0 || self.policy.book.is_none()
    }

    /// Whether there are any rules: without them whoever is inside may do everything.
    pub(crate) fn is_ruled(&self) -> bool {
        self.ruled
    }

    pub(crate) fn user(&self, name: &[u8]) -> Option<&Arc<User>> {
        self.users.get(name)
    }

    /// The user of a login, unless it has been deleted since.
    pub(crate) fn living(&self, name: &[u8], incarnation: u64) -> Option<&Arc<User>> {
        self.user(name).filter(|user| user.incarnation == incarnation)
    }

    /// The incarnation that a login under this name is bound to.
    pub(crate) fn incarnation(&self, name: &[u8]) -> u64 {
        self.user(name).map_or(u64::MAX, |user| user.incarnation)
    }

    pub(crate) fn users(&self) -> impl Iterator<Item = &Arc<User>> {
        self.users.values()
    }

    /// Whether there is such a user, and it may come in.
    pub(crate) fn is_on(&self, name: &[u8]) -> bool {
        self.user(name).is_some_and(|user| may_log_in(user))
    }

    /// Whether a client is taken for this user without any proof.
    pub(crate) fn is_open(&self, name: &[u8], anonymous: AnonymousAccess) -> bool {
        self.needs_no_proof(name, anonymous) && self.is_on(name)
    }

    /// The same, whether or not the user is locked.
    pub(crate) fn needs_no_proof(&self, name: &[u8], anonymous: AnonymousAccess) -> bool {
        let allowed = match anonymous {
            AnonymousAccess::Usual => self.password.is_none() || name != DEFAULT,
            AnonymousAccess::Welcome => true,
            AnonymousAccess::Barred => false,
        };
        allowed && !self.policy.required && self.user(name).is_some_and(|it| it.on && it.open)
    }

    /// Whether this is known to be the user's password. One that [`Guard::is_judged`] and is not, is wrong.
    pub(crate) fn is_right(
        &self,
        name: &[u8],
        password: &[u8],
        anonymous: AnonymousAccess,
    ) -> bool {
        let Some(user) = self.user(name).filter(|user| may_log_in(user)) else { return false };
        let seen = |book: &Arc<Book>| user.seals.iter().any(|seal| book.is_proven(seal, password));
        name == DEFAULT && self.password.as_ref().is_some_and(|own| same(own, password))
            || self.knows() && self.is_open(name, anonymous)
            || self.policy.book.as_ref().is_some_and(seen)
    }

    /// Whether a password has been judged; has it hashed, if that is what is missing.
    pub(crate) fn is_judged(
        &self,
        client: (ConnId, &str),
        (name, password): (&[u8], &Bytes),
        anonymous: AnonymousAccess,
    ) -> bool {
        if self.is_right(name, password, anonymous) {
            return true;
        }
        let Some(book) = self.policy.book.as_ref().filter(|_| self.ruled) else {
            return self.knows();
        };
        // Who is not there, or may not come in, takes as long as a wrong password.
        let user = self.user(name).filter(|user| may_log_in(user));
        let seals = user.map(|user| user.seals.clone()).unwrap_or_default();
        let task = Task::Prove { password: password.clone(), seals };
        matches!(book.ask(client, task), Some(Done::Proven(_)))
    }

    /// Whether a password is right, once it has been judged.
    pub(crate) fn verdict(
        &self,
        client: (ConnId, &str),
        (name, password): (&[u8], &Bytes),
        anonymous: AnonymousAccess,
    ) -> Option<bool> {
        let is_judged = self.is_judged(client, (name, password), anonymous);
        is_judged.then(|| self.is_right(name, password, anonymous))
    }

    /// Whether a login has its verdict, and the throttle lets the client hear it.
    pub(crate) fn may_answer(
        &self,
        conn: ConnId,
        (client, user): (&str, &[u8]),
        verdict: impl FnOnce() -> Option<bool>,
    ) -> bool {
        match self.policy.throttle.as_ref().filter(|_| self.knows()).zip(client.parse().ok()) {
            Some((it, client)) => it.is_due(conn, it.claimant(client, user), verdict),
            None => verdict().is_some(),
        }
    }

    /// The call that ends when a waiting connection should be looked at again.
    pub(crate) fn pause(&self, conn: ConnId) -> Call {
        let remaining = self.policy.throttle.as_ref().map(|throttle| throttle.remaining(conn));
        sleep(remaining.map_or(0, |time| time.as_millis() as u64).clamp(LOOK_MS, 500))
    }
}

/// A call that is answered after so many milliseconds. Gateways have no timers, so it asks what becomes of
/// a key where none can be.
pub(crate) fn sleep(ms: u64) -> Call {
    let (bucket, keys) = (state::keyspace::channel::BUCKET, Watched::Key(Bytes::new()));
    Call::Watch(Box::new(Watch { bucket, keys, after: None, wait_ms: ms, is_brief: false }))
}

fn only_default() -> BTreeMap<Bytes, Arc<User>> {
    [(Bytes::from_static(DEFAULT), Arc::new(User::anybody()))].into()
}

/// Whether two secrets are the same, in a time that depends on the length of `given` alone.
fn same(expected: &[u8], given: &[u8]) -> bool {
    let mut different = usize::from(expected.len() != given.len());
    for (at, byte) in given.iter().enumerate() {
        let other = expected.get(at % expected.len().max(1)).copied().unwrap_or(0);
        different |= usize::from(byte ^ other);
    }
    std::hint::black_box(different) == 0
}
