//! Commands about the connection itself, which the gateway answers without the node: PING, ECHO,
//! TIME, SELECT, AUTH and HELLO.

use crate::guard::Guard;
use crate::resp::conn::settings::State;
use crate::resp::reply::answer::write_status;
use crate::resp::reply::errors::{self, CommandError, NO_PASSWORD, SYNTAX, WRONG_PASS};
use crate::resp::reply::role::Role;
use crate::resp::server::access;
use base::time::{MILLISECOND, SECOND};
use base::{Bytes, ConnId, Time};
use bytes::BytesMut;
use state::redis::args::{database, is};
use state::users::DEFAULT;
use wire::resp::Out;
use wire::visitor::AnonymousAccess;

/// The Redis version whose behaviour this is.
pub const REDIS_VERSION: &str = "7.4.0";

/// An attempt to log in, which the caller records.
pub struct Login {
    pub user: Bytes,
    pub accepted: bool,
}

/// PING [text]. A RESP2 subscriber gets the reply in the form of a message.
pub fn ping(is_only_subscriber: bool, args: &[Bytes], out: &mut Out) {
    match &args[1..] {
        [] | [_] if is_only_subscriber => {
            out.array(2);
            out.bulk(b"pong");
            out.bulk(args.get(1).map(|text| &text[..]).unwrap_or_default());
        }
        [] => out.simple("PONG"),
        [text] => out.bulk(text),
        _ => write_status(out, Err(errors::arity("ping"))),
    }
}

pub fn echo(args: &[Bytes], out: &mut Out) {
    out.bulk(&args[1]);
}

/// TIME: seconds and microseconds of this node's clock.
pub fn time(now: Time, out: &mut Out) {
    out.array(2);
    out.bulk_integer((now.wall.0 / SECOND) as i64);
    out.bulk_integer((now.wall.0 % SECOND / (MILLISECOND / 1000)) as i64);
}

pub fn select(state: &mut State, args: &[Bytes], out: &mut Out) {
    let result = database(&args[1]).map(|db| {
        state.db = db;
        "OK"
    });
    write_status(out, result);
}

/// AUTH [username] password
pub fn auth(
    state: &mut State,
    anonymous: AnonymousAccess,
    guard: &Guard,
    args: &[Bytes],
    out: &mut Out,
) -> Option<Login> {
    let result = match &args[1..] {
        [_] if guard.is_open(DEFAULT, anonymous) => Err(NO_PASSWORD),
        [password] => prove(anonymous, guard, DEFAULT, password),
        [user, password] => prove(anonymous, guard, user, password),
        _ => Err(SYNTAX),
    };
    let user = if args.len() == 3 { args[1].clone() } else { Bytes::from_static(DEFAULT) };
    if result.is_ok() {
        state.log_in(&user, guard.incarnation(&user));
    }
    let login = attempt(user, &result);
    write_status(out, result.map(|()| "OK"));
    login
}

/// HELLO [version [AUTH username password] [SETNAME name]]. The reply is in the new version.
pub fn hello(
    state: &mut State,
    (id, role): (ConnId, &Role),
    anonymous: AnonymousAccess,
    guard: &Guard,
    args: &[Bytes],
    buffer: &mut BytesMut,
) -> Option<Login> {
    let greeted = greet(state, anonymous, guard, args);
    let login = access::credentials(args).and_then(|(user, _)| attempt(user, &greeted));
    let mut out = Out::new(buffer, state.resp3);
    match greeted {
        Ok(()) => write_hello(id, role, &mut out),
        Err(wrong) => out.error(wrong.as_bytes()),
    }
    login
}

/// The attempt, unless the command failed for another reason than its password.
fn attempt(user: Bytes, result: &Result<(), CommandError>) -> Option<Login> {
    (result.is_ok() || *result == Err(WRONG_PASS))
        .then_some(Login { user, accepted: result.is_ok() })
}

/// Whether a client knows what it must know. A password that was new has been hashed while it waited.
fn prove(
    anonymous: AnonymousAccess,
    guard: &Guard,
    user: &[u8],
    password: &[u8],
) -> Result<(), CommandError> {
    if guard.is_right(user, password, anonymous) { Ok(()) } else { Err(WRONG_PASS) }
}

/// Changes the connection's state as HELLO asks. If that fails, the version stays as it was; a name
/// that was given is kept, as in Redis.
fn greet(
    state: &mut State,
    anonymous: AnonymousAccess,
    guard: &Guard,
    args: &[Bytes],
) -> Result<(), CommandError> {
    let mut resp3 = state.resp3;
    if let Some(version) = args.get(1) {
        let version = wire::resp::integer(version)
            .ok_or("ERR Protocol version is not an integer or out of range")?;
        if !(2..=3).contains(&version) {
            return Err("NOPROTO unsupported protocol version".into());
        }
        resp3 = version == 3;
    }
    let mut proof: Option<(&Bytes, &Bytes)> = None;
    let mut rest = args.get(2..).unwrap_or_default();
    loop {
        rest = match rest {
            [] => break,
            [word, user, password, after @ ..] if is(word, "auth") => {
                proof = Some((user, password));
                after
            }
            [word, name, after @ ..] if is(word, "setname") => {
                state.name = valid_name(name)?;
                after
            }
            [word, ..] => {
                return Err(CommandError::quoting("ERR Syntax error in HELLO option '", word, "'"));
            }
        };
    }
    if let Some((user, password)) = proof {
        prove(anonymous, guard, user, password)?;
        state.log_in(user, guard.incarnation(user));
    }
    if !state.admitted {
        return Err(
            "NOAUTH HELLO must be called with the client already authenticated, otherwise \
                    the HELLO AUTH <user> <pass> option can be used to authenticate the \
                    client and select the RESP protocol version at the same time"
                .into(),
        );
    }
    state.resp3 = resp3;
    Ok(())
}

fn write_hello(id: ConnId, role: &Role, out: &mut Out) {
    let role_name: Option<&[u8]> = match role {
        Role::Master => Some(b"master"),
        Role::Replica { .. } => Some(b"replica"),
        Role::Sentinel { .. } => None,
    };
    out.map(6 + usize::from(role_name.is_some()));
    out.bulk(b"server");
    out.bulk(b"redis");
    out.bulk(b"version");
    out.bulk(REDIS_VERSION.as_bytes());
    out.bulk(b"proto");
    out.integer(if out.three() { 3 } else { 2 });
    out.bulk(b"id");
    out.integer(id.0 as i64);
    out.bulk(b"mode");
    out.bulk(role.mode().as_bytes());
    if let Some(name) = role_name {
        out.bulk(b"role");
        out.bulk(name);
    }
    out.bulk(b"modules");
    out.array(0);
}

/// A client's name for itself: printable, without spaces.
pub fn valid_name(name: &Bytes) -> Result<Bytes, CommandError> {
    if name.iter().all(|byte| (b'!'..=b'~').contains(byte)) {
        return Ok(Bytes::copy_from_slice(name));
    }
    Err("ERR Client names cannot contain spaces, newlines or special characters.".into())
}
