//! Users in memory.

use super::locked;
use crate::{
    AccessKey, Caller, Connection, Credentials, Denied, User, UserChange, UserError, Users,
    Verifier, Verifiers,
};
use base::Bytes;
use handle::Later;
use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex};

const DEFAULT: &str = "default";
const SALT: [u8; 16] = *b"a salt for tests";

/// The users of a test. `default` is an administrator without a password; give it one to make
/// logins required. Patterns know `*`, `?` and `\`.
#[derive(Clone, Debug)]
pub struct TestUsers(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    /// Each with its password. An empty one means that it needs none.
    users: BTreeMap<String, (User, Option<Bytes>)>,
    keys: BTreeMap<String, AccessKey>,
    last_incarnation: u64,
}

impl Default for TestUsers {
    fn default() -> TestUsers {
        let user =
            User { name: DEFAULT.into(), enabled: true, administrator: true, ..User::default() };
        let users = [(DEFAULT.into(), (user, Some(Bytes::new())))].into();
        TestUsers(Arc::new(Mutex::new(State { users, keys: BTreeMap::new(), last_incarnation: 0 })))
    }
}

impl TestUsers {
    /// Adds or changes a user. `grants` are patterns such as `files:read:*`.
    pub fn add(&self, name: &str, password: &str, grants: &[&str]) {
        let password = Some(Bytes::copy_from_slice(password.as_bytes()));
        let grant = grants.iter().map(|grant| (*grant).to_owned()).collect();
        self.apply(name, UserChange { enabled: Some(true), password, grant, ..Default::default() });
    }

    /// Gives a user an access key.
    pub fn add_access_key(&self, user: &str, id: &str, secret: &str) {
        let user = Bytes::copy_from_slice(user.as_bytes());
        let incarnation = self.incarnation(&user).unwrap_or_default();
        let key = AccessKey { id: id.to_owned(), secret: secret.to_owned(), user, incarnation };
        locked(&self.0).keys.insert(id.to_owned(), key);
    }

    pub(super) fn login(&self, from: &Connection, with: Credentials) -> Result<Caller, Denied> {
        let default = Bytes::from_static(DEFAULT.as_bytes());
        let state = locked(&self.0);
        let unchanged = state.users.len() == 1 && state.users[DEFAULT].1 == Some(Bytes::new());
        drop(state);
        let (user, password) = match with {
            _ if unchanged => (default, Bytes::new()),
            Credentials::None => (default, Bytes::new()),
            Credentials::Password { user, password } if user.is_empty() => (default, password),
            Credentials::Password { user, password } => (user, password),
            Credentials::Token(token) => match Credentials::of_pair(&token) {
                Some(pair) => return self.login(from, pair),
                None => (default, token),
            },
        };
        let valid = self.password(&user).is_some_and(|own| own.is_empty() || own == password);
        self.finish_login(from, &user, valid)
    }

    pub(super) fn may(&self, caller: &Caller, permission: &str) -> bool {
        self.enabled(&caller.user).is_some_and(|(user, _)| {
            let allows = |grant: &String| {
                let mut parts = grant.splitn(3, ':').zip(permission.splitn(3, ':'));
                parts.all(|(pattern, part)| matches(pattern.as_bytes(), part.as_bytes()))
                    && (grant.ends_with('*') || grant.matches(':').count() >= 2)
            };
            user.incarnation == caller.incarnation
                && (user.administrator || user.grants.iter().any(allows))
        })
    }

    fn enabled(&self, name: &[u8]) -> Option<(User, Option<Bytes>)> {
        let found = locked(&self.0).users.get(str::from_utf8(name).ok()?).cloned();
        found.filter(|(user, _)| user.enabled)
    }

    fn password(&self, name: &[u8]) -> Option<Bytes> {
        self.enabled(name)?.1
    }

    fn apply(&self, name: &str, change: UserChange) {
        let mut state = locked(&self.0);
        state.last_incarnation += 1;
        let new = (User { incarnation: state.last_incarnation, ..User::default() }, None);
        let (user, password) = state.users.entry(name.to_owned()).or_insert(new);
        name.clone_into(&mut user.name);
        user.enabled = change.enabled.unwrap_or(user.enabled);
        user.administrator = change.administrator.unwrap_or(user.administrator);
        *password = change.password.or(password.take());
        user.grants.retain(|it| !change.revoke.contains(it) && !change.grant.contains(it));
        user.grants.extend(change.grant);
    }

    fn check_administrator(&self, caller: &Caller) -> Result<(), UserError> {
        let found = self
            .enabled(&caller.user)
            .filter(|(user, _)| user.administrator && user.incarnation == caller.incarnation);
        found.map(drop).ok_or(UserError::Denied)
    }
}

impl Users for TestUsers {
    fn login_required(&self, connection: &Connection) -> Later<Result<bool, Denied>> {
        Box::pin(ready(Ok(self.login(connection, Credentials::None).is_err())))
    }

    fn verifiers(&self, _: &Connection, user: &[u8]) -> Later<Result<Verifiers, Denied>> {
        let password = self.password(user);
        let open = password.as_ref().is_some_and(Bytes::is_empty);
        let passwords = password.iter().filter(|_| !open).map(|it| Verifier::new(it, SALT));
        let passwords = passwords.collect();
        let incarnation = self.incarnation(user).unwrap_or_default();
        Box::pin(ready(Ok(Verifiers {
            salt: SALT,
            passwords,
            credentials: Vec::new(),
            mysql_hashes: Vec::new(),
            open,
            incomplete: false,
            incarnation,
        })))
    }

    fn access_key(&self, id: &str) -> Later<Result<Option<AccessKey>, Denied>> {
        let open = id == "underpin" && self.password(DEFAULT.as_bytes()) == Some(Bytes::new());
        let (secret, user) = ("underpin-secret".into(), DEFAULT.into());
        let of_dev = open.then(|| AccessKey { id: id.into(), secret, user, incarnation: 0 });
        Box::pin(ready(Ok(locked(&self.0).keys.get(id).cloned().or(of_dev))))
    }

    fn finish_login(&self, from: &Connection, user: &[u8], valid: bool) -> Result<Caller, Denied> {
        let incarnation = self.enabled(user).filter(|_| valid).ok_or(Denied::Login)?.0.incarnation;
        Ok(Caller { user: Bytes::copy_from_slice(user), incarnation, address: from.address })
    }

    fn incarnation(&self, user: &[u8]) -> Option<u64> {
        locked(&self.0).users.get(str::from_utf8(user).ok()?).map(|(user, _)| user.incarnation)
    }

    fn list(&self) -> Vec<User> {
        locked(&self.0).users.values().map(|(user, _)| user.clone()).collect()
    }

    fn change(&self, by: &Caller, user: &str, change: UserChange) -> Later<Result<(), UserError>> {
        Box::pin(ready(self.check_administrator(by).map(|()| self.apply(user, change))))
    }

    fn delete(&self, by: &Caller, user: &str) -> Later<Result<bool, UserError>> {
        Box::pin(ready(self.check_administrator(by).and_then(|()| {
            if user == DEFAULT {
                return Err(UserError::Refused("The 'default' user cannot be removed".into()));
            }
            let mut state = locked(&self.0);
            state.keys.retain(|_, key| key.user != user);
            Ok(state.users.remove(user).is_some())
        })))
    }
}

fn matches(pattern: &[u8], text: &[u8]) -> bool {
    match (pattern, text) {
        ([], _) => text.is_empty(),
        ([b'*', rest @ ..], _) => (0..=text.len()).any(|skip| matches(rest, &text[skip..])),
        (_, []) => false,
        ([b'?', rest @ ..], [_, text @ ..]) => matches(rest, text),
        ([b'\\', wanted, rest @ ..] | [wanted, rest @ ..], [found, text @ ..]) => {
            wanted == found && matches(rest, text)
        }
    }
}
