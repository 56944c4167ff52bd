//! The login: the server's greeting, and the check of the client's proof.
//!
//! The cluster stores a verifier for both of MySQL's password methods. So `caching_sha2_password`
//! takes its fast path, and no password is sent. An account that has only a hash from MySQL must use that
//! hash's method, and may need a [full login](super::full_login).

use super::handshake::{self, CACHING_SHA2, Capabilities, Login, NATIVE, Nonce};
use super::packet::Packets;
use super::{full_login, reply};
use crate::engine::Engine;
use crate::session::Session;
use crate::users::{Account, LOCKED};
use bytes::Bytes;
use kit::quota::{Exceeded, Limit};
use kit::{Caller, Connection, Credentials, Denied, KeptPassword, UserChange, Verifier, Verifiers};
use ring::rand::{SecureRandom, SystemRandom};
use sql_types::{Charset, Collation, Error, Result};
use std::sync::Arc;
use std::time::Duration;

/// MySQL's `connect_timeout`, and some time for a node that has just started.
pub const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The same for one of the few connections that a full listener keeps for administrators.
pub const OVER_LIMIT_LOGIN_TIMEOUT: Duration = Duration::from_secs(2);
/// The most that a client may send in one packet before it has logged in.
pub const LOGIN_PACKET_MAX: usize = 128 << 10;
const LOGIN: kit::LoginKind = kit::LoginKind::Session("mysql");

/// What the server has told a client in its greeting.
#[derive(Clone, Copy)]
pub struct Greeting {
    pub id: u32,
    nonce: Nonce,
}

/// Why a login has failed.
enum Refusal {
    Denied(Denied),
    /// The proof was right, so the client may hear that its account is locked.
    Locked(Error),
}

impl From<Denied> for Refusal {
    fn from(denied: Denied) -> Refusal {
        Refusal::Denied(denied)
    }
}

/// Checks a client's proof, and opens its session.
pub async fn open_session(
    engine: &Arc<Engine>,
    packets: &mut Packets,
    (peer, greeting, agreed): (&Connection, Greeting, Capabilities),
    mut login: Login,
) -> Result<Session> {
    // A client that prefers another method than the greeting's may send no proof until it is asked.
    let found = find_user(engine, peer, &login).await.ok();
    let hashes = found.as_ref().map_or(&[][..], |(_, verifiers)| &verifiers.mysql_hashes);
    let is_native = hashes.last().map_or(login.plugin == NATIVE, |hash| hash.is_native());
    let plugin = if is_native { NATIVE } else { CACHING_SHA2 };
    let must_ask = login.plugin != plugin || (plugin == NATIVE && login.proof.is_empty());
    if agreed.has(Capabilities::PLUGIN_AUTH) && must_ask {
        packets.output.write(|out| handshake::put_auth_switch(out, plugin, &greeting.nonce));
        packets.output.flush().await.map_err(|_| bad_handshake())?;
        let proof = tokio::time::timeout(LOGIN_TIMEOUT, packets.read(LOGIN_PACKET_MAX)).await;
        login.proof = proof.ok().and_then(Result::ok).ok_or_else(bad_handshake)?;
        login.plugin = plugin.into();
    }
    // Some clients send a single NUL for an empty password.
    let has_proof = login.proof.len() > 1;
    let user = String::from_utf8_lossy(&login.user).into_owned();
    let needs_password = has_proof
        && login.plugin == CACHING_SHA2
        && !hashes.is_empty()
        && peer.certified_user.as_ref() != Some(&login.user)
        && found.as_ref().is_some_and(|it| !it.1.check_mysql_sha2(&greeting.nonce, &login.proof));
    let mut password = None;
    if needs_password {
        let asked = Box::pin(full_login::ask_password(packets, &greeting.nonce, peer.tls));
        password = tokio::time::timeout(LOGIN_TIMEOUT, asked).await.ok().flatten();
    }
    let proven = authenticate(engine, peer, &greeting.nonce, &login, password).await;
    let caller = proven.map_err(|refusal| {
        engine.statistics.refused_logins.add(1);
        match refusal {
            Refusal::Denied(denied) => denial(&denied, &user, peer, has_proof),
            Refusal::Locked(error) => error,
        }
    })?;
    if let Some(account) = engine.users.recent(&caller).of(&caller) {
        account.admit(peer).inspect_err(|_| engine.statistics.refused_logins.add(1))?;
    }
    packets.usage.connect(engine.context.users(), &caller).map_err(|it| over_quota(&user, it))?;
    let mut session =
        Session::open(Arc::clone(engine), greeting.id, Some(caller), user, peer.client.clone())
            .await?;
    if peer.client.is_over_limit() && !session.access().may_on_server(&crate::access::CONNECTIONS) {
        return Err(Error::new(1040, "Too many connections"));
    }
    peer.client.keep_over_limit();
    session.variables.settings.found_rows = agreed.has(Capabilities::FOUND_ROWS);
    session.keep_templates();
    session.binlog.client_program =
        login.attributes.program().unwrap_or_default().to_owned().into();
    session.process().set_attributes(login.attributes.clone());
    session.variables.set_names(client_collation(login.collation_id)?);
    if !login.database.is_empty() {
        session.use_database(&session.variables.decode_name(&login.database)).await?;
    }
    if has_proof && login.plugin == CACHING_SHA2 && !needs_password {
        // "More data: the fast path has succeeded."
        packets.output.write(|out| out.extend([1, 3]));
    }
    Ok(session)
}

impl Greeting {
    pub fn new(engine: &Engine) -> Greeting {
        engine.statistics.connections.add(1);
        let mut nonce = Nonce::default();
        SystemRandom::new().fill(&mut nonce).expect("the system has random numbers");
        // Clients treat the nonce as text, so it must be ASCII without NUL.
        Greeting { id: engine.processes.new_id(), nonce: nonce.map(|byte| b'0' + byte % 64) }
    }

    pub fn put(&self, out: &mut Vec<u8>, offered: u32) {
        handshake::put_greeting(
            out,
            self.id,
            &self.nonce,
            Capabilities(offered),
            reply::AUTOCOMMIT,
        );
    }
}

/// The user whose account a client gets, and its verifiers.
async fn find_user(
    engine: &Engine,
    peer: &Connection,
    login: &Login,
) -> Result<(Bytes, Verifiers), Denied> {
    let (context, users) = (&engine.context, engine.context.users());
    let name = String::from_utf8_lossy(&login.user);
    // The call waits until the node knows the users, so it comes before the list is read.
    let (mut user, mut verifiers) = (&login.user[..], users.verifiers(peer, &login.user).await?);
    let directory = engine.users.recent_for(&name);
    if let Some(account) = directory.for_login(&name, peer.client_ip()) {
        user = account.user.name.as_bytes();
    } else if user.is_empty()
        || (user == b"root" && context.is_dev() && directory.get("root").is_none())
    {
        user = b"default";
    }
    if user != &login.user[..] {
        verifiers = users.verifiers(peer, user).await?;
    }
    Ok((Bytes::copy_from_slice(user), verifiers))
}

/// Checks the password of a full login. Returns whether it is right, and whether it is that of the
/// newest hash of a user who has nothing but hashes.
async fn check_password(verifiers: &Verifiers, password: Bytes) -> (bool, bool) {
    let Verifiers { mysql_hashes, passwords, credentials, salt, .. } = verifiers.clone();
    let check = move || match mysql_hashes.iter().rev().position(|hash| hash.is_of(&password)) {
        Some(age) => (true, age == 0 && passwords.is_empty() && credentials.is_empty()),
        // Another login may just have replaced the hash.
        None => (passwords.contains(&Verifier::new(&password, salt)), false),
    };
    tokio::task::spawn_blocking(check).await.unwrap_or_default()
}

/// Stores a password in the place of its hash, unless the user's passwords have changed since they
/// were `checked`. After a failure, the next login tries again.
async fn replace_hash(
    engine: &Engine,
    peer: &Connection,
    caller: &Caller,
    checked: &Verifiers,
    password: Bytes,
) {
    let users = engine.context.users();
    if users.verifiers(peer, &caller.user).await.is_ok_and(|now| now == *checked) {
        let (kept_password, password) = (Some(KeptPassword::Previous), Some(password));
        let change = UserChange { kept_password, password, ..UserChange::default() };
        let _ = users.change(caller, &String::from_utf8_lossy(&caller.user), change).await;
    }
}

/// `password` is that of a full login.
async fn authenticate(
    engine: &Engine,
    peer: &Connection,
    nonce: &Nonce,
    login: &Login,
    password: Option<Bytes>,
) -> Result<Caller, Refusal> {
    let context = &engine.context;
    let name = String::from_utf8_lossy(&login.user);
    let refusal = |proven: Option<&Account>, denied| match proven.filter(|it| it.has(LOCKED)) {
        Some(account) => Refusal::Locked(account.locked(peer)),
        None => Refusal::Denied(denied),
    };
    if peer.certified_user.as_ref() == Some(&login.user) {
        let result = context.login_as(LOGIN, peer, Credentials::None).await;
        return result.map_err(|denied| refusal(engine.users.recent_for(&name).get(&name), denied));
    }
    let (user, verifiers) = find_user(engine, peer, login).await?;
    let (user, directory) = (&user[..], engine.users.recent_for(&name));
    let (valid, replaces_hash) = match &password {
        Some(password) => check_password(&verifiers, password.clone()).await,
        None if login.plugin == CACHING_SHA2 => {
            (verifiers.check_mysql_sha2(nonce, &login.proof), false)
        }
        None => (verifiers.check_mysql_native(nonce, &login.proof), false),
    };
    // A client from the wrong place does not learn whether its password is right.
    let account = directory.get(&String::from_utf8_lossy(user));
    // The user `NAME@HOST` behind an account is no way around the choice among its name's accounts.
    let is_named = |it: &Account| it.name == name || user != &login.user[..];
    let is_in_place = account.is_none_or(|it| is_named(it) && it.objection(peer).is_none());
    let result = context.finish_login(LOGIN, peer, user, valid && is_in_place).await;
    let lacks_verifier = verifiers.incomplete && verifiers.mysql_hashes.is_empty();
    let denial = |denied| if lacks_verifier { Denied::NoVerifier } else { denied };
    let proven = account.filter(|_| valid && is_in_place);
    let caller = result.map_err(|denied| refusal(proven, denial(denied)))?;
    let caller = caller.of_incarnation(verifiers.incarnation)?;
    // An empty password would open the account to everybody.
    if let Some(password) = password.filter(|it| replaces_hash && !it.is_empty()) {
        Box::pin(replace_hash(engine, peer, &caller, &verifiers, password)).await;
    }
    Ok(caller)
}

fn denial(denied: &Denied, user: &str, peer: &Connection, has_proof: bool) -> Error {
    let (host, used) = (peer.address.ip(), if has_proof { "YES" } else { "NO" });
    let message = format!("Access denied for user '{user}'@'{host}' (using password: {used})");
    match denied {
        Denied::Unavailable => Error::new(1297, format!("Got temporary error: {denied}")),
        Denied::NoVerifier => Error::new(1045, format!("{message}: {denied}")),
        Denied::Login | Denied::Permission { .. } => Error::new(1045, message),
    }
}

pub fn over_quota(user: &str, Exceeded { limit, value, .. }: Exceeded) -> Error {
    let resource = match limit {
        Limit::Connections => "max_user_connections",
        Limit::Requests => "max_requests_per_second",
        Limit::Bytes => "max_bytes_per_second",
    };
    let message =
        format!("User '{user}' has exceeded the '{resource}' resource (current value: {value})");
    Error::new(1226, message)
}

pub fn bad_handshake() -> Error {
    Error::new(1043, "Bad handshake")
}

/// The collation that a handshake asks for, or else the default of its character set. As in MySQL, a
/// number that names none gives the server's default.
fn client_collation(id: u16) -> Result<Collation> {
    let charset = match id {
        _ if let Some(collation) = Collation::from_id(id) => return Ok(collation),
        2 | 21 | 27 => Charset::Latin2,
        14 | 23 | 52 => Charset::Cp1251,
        29 => Charset::Cp1257,
        34 | 44 | 99 => Charset::Cp1250,
        1..=16 | 18..=99 | 101..=124 | 128..=151 | 159..=183 => {
            let advice = "connect with --default-character-set=utf8mb4";
            return Err(Error::new(1115, format!("Unknown character set: '#{id}'; {advice}")));
        }
        _ => Charset::Utf8mb4,
    };
    Ok(charset.default_collation())
}

#[cfg(test)]
#[test]
fn only_a_missing_character_set_is_refused() {
    let (utf16, cp1251_ukrainian_ci) = (54, 23);
    assert_eq!(client_collation(utf16).unwrap_err().code, 1115);
    assert_eq!(client_collation(cp1251_ukrainian_ci), Ok(Collation::Cp1251GeneralCi));
    assert_eq!(client_collation(0), Ok(Collation::DEFAULT));
}
