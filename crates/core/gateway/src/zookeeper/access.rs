//! Which of the cluster's users a client of the tree is, and whether it may do what it asks for.
//!
//! A client becomes a user by `digest` with that user's name and password, by SASL under its name, or by a
//! certificate. Until then it is `default`, if that user needs no password. The one in the configuration
//! counts, unless the port is open to anyone. A digest with a name that no user has is an id for access
//! lists and no more. Those lists hold besides the user's rules.

use super::Shared;
use super::request::Request;
use super::sasl;
use crate::audit::{Entry, NAMES_MAX};
use crate::audit_backlog::Kind;
use crate::guard::{Guard, is_locked, may_log_in};
use api::tree::Facts;
use base::{Bytes, ConnId};
use state::tree::Op;
use state::tree::query::Query;
use state::users::{DEFAULT, PathAccess, User};
use std::sync::Arc;
use wire::visitor::{AnonymousAccess, Visitor};

/// Who is at the other end of a connection.
pub(super) struct Identity {
    pub(super) address: String,
    /// The user that it has proven to be.
    name: Option<Bytes>,
    /// Which of the users that have had this name it is.
    incarnation: u64,
    /// Whom its introduction names, until the users are known.
    vouched: Option<Bytes>,
    /// It knows the password of `super`, for whom no rule holds.
    pub(super) above: bool,
    /// It has asked to read past all access lists, and so may change nothing.
    pub(super) only_reads: bool,
    /// Users without a password are not for it.
    barred: bool,
    pub(super) http: bool,
}

impl Identity {
    pub(super) fn at(address: String) -> Identity {
        Identity {
            address,
            name: None,
            incarnation: 0,
            vouched: None,
            above: false,
            only_reads: false,
            barred: false,
            http: false,
        }
    }

    pub(super) fn of(visitor: Visitor) -> Identity {
        let (barred, http) = (visitor.anonymous == AnonymousAccess::Barred, visitor.http);
        Identity {
            vouched: visitor.user,
            barred,
            http,
            ..Identity::at(visitor.address.to_string())
        }
    }

    /// Whether all is known that it takes to allow or refuse a request.
    /// `nonce` is that of the SASL challenge which the client has to answer.
    pub(super) fn is_ready(
        &mut self,
        shared: &Shared,
        conn: ConnId,
        asked: &Request,
        nonce: Option<&str>,
    ) -> bool {
        if !shared.guard.knows() || shared.settings.holds_requests() {
            return matches!(asked, Request::Ping | Request::Close);
        }
        self.take_certificate(shared);
        let (guard, client) = (&shared.guard, &*self.address);
        match (asked, nonce) {
            (Request::Auth { scheme, proof }, _) if scheme == "digest" => {
                match (super_login(shared, proof), login(shared, proof)) {
                    (Some((name, right)), user) if right || user.is_none() => {
                        guard.may_answer(conn, (client, name), || Some(right))
                    }
                    (_, Some((name, password))) => guard.may_answer(conn, (client, &name), || {
                        guard.verdict((conn, client), (&name, &password), self.anonymous())
                    }),
                    (_, None) => true,
                }
            }
            (Request::Sasl(token), Some(nonce)) => {
                let verdict =
                    || Some(sasl::verify(nonce, token, &shared.options.passwords).is_some());
                guard.may_answer(conn, (client, sasl::claimed_name(token).as_bytes()), verdict)
            }
            _ => true,
        }
    }

    /// Records a digest that names ZooKeeper's superuser, unless it counts as a user's login.
    pub(super) fn audit_super(&self, shared: &Shared, proof: &Bytes) {
        if let Some((name, right)) = super_login(shared, proof)
            && (right || login(shared, proof).is_none())
        {
            self.audit_login(shared, name, right);
        }
    }

    /// Takes `name:password`; false if that names a user and is wrong.
    pub(super) fn digest(&mut self, shared: &Shared, proof: &Bytes) -> bool {
        let Some((name, password)) = login(shared, proof) else { return true };
        self.enter(shared, &name, shared.guard.is_right(&name, &password, self.anonymous()))
    }

    /// Takes the name of a SASL login; false if it is not proven, or a user who may not come in.
    pub(super) fn sasl(&mut self, shared: &Shared, name: &[u8], proven: bool) -> bool {
        match shared.guard.user(name) {
            Some(user) => self.enter(shared, name, proven && may_log_in(user)),
            None => {
                self.audit_login(shared, name, proven);
                proven
            }
        }
    }

    fn enter(&mut self, shared: &Shared, user: &[u8], right: bool) -> bool {
        if right {
            self.incarnation = shared.guard.incarnation(user);
            self.name = Some(Bytes::copy_from_slice(user));
        }
        self.audit_login(shared, user, right);
        right
    }

    fn audit_login(&self, shared: &Shared, user: &[u8], right: bool) {
        // HTTP's logins were noted where they were judged.
        if !self.http {
            Entry { user, ..self.entry(shared, "auth", right) }.note(&shared.options.policy);
        }
    }

    fn anonymous(&self) -> AnonymousAccess {
        if self.barred { AnonymousAccess::Barred } else { AnonymousAccess::Usual }
    }

    /// Whether its user has been deleted or locked.
    pub(super) fn is_gone(&self, guard: &Guard) -> bool {
        let is_gone = |name| guard.living(name, self.incarnation).is_none_or(|it| is_locked(it));
        self.name.as_deref().is_some_and(is_gone)
    }

    /// The incarnation of the user whose quota it uses, if that is known.
    pub(super) fn counted_incarnation(&self, guard: &Guard) -> Option<u64> {
        // HTTP has counted its own requests.
        let is_counted = !self.above && !self.http && self.vouched.is_none();
        self.user(guard).filter(|_| is_counted).map(|user| user.incarnation)
    }

    pub(super) fn user<'a>(&self, guard: &'a Guard) -> Option<&'a Arc<User>> {
        match &self.name {
            Some(name) => guard.living(name, self.incarnation),
            None if self.barred || guard.demands_login() => None,
            None => {
                guard.user(DEFAULT).filter(|_| guard.is_open(DEFAULT, AnonymousAccess::Welcome))
            }
        }
    }

    /// Whether it may ask to pass all access lists, as a backup does. Clients of ZooKeeper's own port
    /// may not, because `default` is often an administrator without a password there. Nobody may while
    /// anybody can be an administrator, because the lists are then all that keeps a node private.
    pub(super) fn is_administrator_over_http(&self, guard: &Guard) -> bool {
        let is_open = |user: &Arc<User>| {
            user.is_administrator() && guard.is_open(&user.name, AnonymousAccess::Usual)
        };
        self.http
            && self.user(guard).is_some_and(|user| user.is_administrator())
            && !guard.users().any(is_open)
    }

    /// Whether it may raise the tree's zxid, as a restore and a promotion do.
    pub(super) fn may_raise_zxid(&self, guard: &Guard) -> bool {
        self.http && self.user(guard).is_some_and(|user| user.is_administrator())
    }

    /// Whether it is some user, if only `default` without a login.
    pub(super) fn is_admitted(&self, guard: &Guard) -> bool {
        guard.knows() && self.user(guard).is_some()
    }

    /// Removes the paths that it may not read.
    pub(super) fn hide_paths(&self, guard: &Guard, facts: &mut Facts) {
        let is_shown = |path: &str| guard.knows() && self.may_see(guard, path);
        facts.ephemerals.retain(|(_, path)| is_shown(path));
        facts.watches.retain(|(_, path)| is_shown(path));
    }

    /// Takes the user that its certificate names, once the users are known.
    pub(super) fn take_certificate(&mut self, shared: &Shared) {
        if let Some(name) = self.vouched.take_if(|_| shared.guard.knows()) {
            self.enter(shared, &name, shared.guard.is_on(&name));
        }
    }

    /// Whether it may be told of what happens at a path.
    pub(super) fn may_see(&self, guard: &Guard, path: &str) -> bool {
        let reads = |user: &Arc<User>| user.may_in_tree(PathAccess::Read, path.as_bytes()).is_ok();
        self.above || self.user(guard).is_some_and(reads)
    }

    /// Whether it may do all that a request asks for. Writes and refusals are noted.
    pub(super) fn may(&self, shared: &Shared, command: &'static str, asked: &Request) -> bool {
        let policy = &shared.options.policy;
        let is_held = self.only_reads && matches!(asked, Request::One(_) | Request::Multi(_));
        if !(counts_logins(&shared.guard) || policy.audit || self.barred || is_held) {
            return true;
        }
        let mut needs = Vec::new();
        match asked {
            Request::One(op) => needs.push(change(op)),
            Request::Multi(ops) => needs.extend(ops.iter().map(change)),
            Request::Ask(query) => question(query, &mut needs),
            Request::Sync(_) | Request::RaiseZxid(_) | Request::Reconfig => {}
            Request::Ping
            | Request::Auth { .. }
            | Request::Sasl(_)
            | Request::WhoAmI
            | Request::Close => return true,
        }
        let all = |user: &Arc<User>| {
            needs.iter().all(|(reach, path)| user.may_in_tree(*reach, path.as_bytes()).is_ok())
        };
        let allowed = !is_held && (self.above || self.user(&shared.guard).is_some_and(all));
        let writes = matches!(asked, Request::One(_) | Request::Multi(_));
        if policy.audit && (!allowed || writes && !policy.audit_skips_key_writes) {
            let about = needs.iter().take(NAMES_MAX).map(|(_, path)| path.as_bytes()).collect();
            Entry { about, ..self.entry(shared, command, allowed) }.note(policy);
        }
        allowed
    }

    fn entry(&self, shared: &Shared, command: &'static str, allowed: bool) -> Entry<'_> {
        Entry {
            at: shared.wall,
            user: if self.above { b"super" } else { self.name.as_deref().unwrap_or(DEFAULT) },
            login: None,
            client: &self.address,
            protocol: if self.http { "http" } else { "zookeeper" },
            command,
            bucket: None,
            about: Vec::new(),
            allowed,
            kind: Kind::Routine,
        }
    }
}

/// Whether it makes a difference which user a client is.
fn counts_logins(guard: &Guard) -> bool {
    guard.is_ruled() || guard.demands_login()
}

/// Name and password in a digest's proof, if the name is a user's.
fn login(shared: &Shared, proof: &Bytes) -> Option<(Bytes, Bytes)> {
    let colon = proof.iter().position(|byte| *byte == b':')?;
    shared.guard.user(&proof[..colon]).filter(|_| counts_logins(&shared.guard))?;
    Some((proof.slice(..colon), proof.slice(colon + 1..)))
}

/// If a digest's proof names ZooKeeper's superuser: that name, and whether the password is right.
fn super_login<'a>(shared: &'a Shared, proof: &[u8]) -> Option<(&'a [u8], bool)> {
    let expected = shared.options.super_digest.as_deref()?;
    let name = expected.split(':').next()?.as_bytes();
    let is_named = proof.split(|byte| *byte == b':').next() == Some(name);
    is_named.then(|| (name, super::digest(proof) == expected))
}

fn change(op: &Op) -> (PathAccess, &str) {
    match op {
        // ZooKeeper's modes of sequential nodes.
        Op::Create { path, mode: 2 | 3 | 6, .. } => (PathAccess::Numbered, path),
        Op::Create { path, .. }
        | Op::Delete { path, .. }
        | Op::SetData { path, .. }
        | Op::SetAcl { path, .. }
        | Op::Number { path, .. } => (PathAccess::Write, path),
        Op::Check { path, .. } => (PathAccess::Read, path),
    }
}

fn question<'a>(query: &'a Query, needs: &mut Vec<(PathAccess, &'a str)>) {
    match query {
        Query::Exists { path, .. }
        | Query::Data { path, .. }
        | Query::Acls { path }
        | Query::Owner { path }
        | Query::Children { path, .. }
        | Query::Watch { path, .. } => needs.push((PathAccess::Read, path)),
        Query::Below { path } => needs.push((PathAccess::Below, path)),
        Query::Multi(queries) => queries.iter().for_each(|query| question(query, needs)),
        // They are about the session's own. What a watch tells is checked when it does.
        Query::Ephemerals { .. }
        | Query::HasWatch { .. }
        | Query::Unwatch { .. }
        | Query::Rewatch(_) => {}
    }
}
