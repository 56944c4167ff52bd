//! Permission checks for Redis commands.
//!
//! The rules are defined in `state::users`, and [`may`] applies them. It is called for every
//! request, queued or not, for the command inside UNDERPIN.ONCE and LOCK.FENCED, and again when a
//! transaction is executed. A script carries its user's rules to the leader ([`command`]).
//!
//! Some requests depend on slow work: a password that has not been hashed yet, or users that have
//! just been changed. [`ready`] makes them wait.

use super::sentinel_access::needs_no_rule;
use super::shared::Server;
use crate::book::{Done, Task};
use crate::resp::conn::Conn;
use crate::resp::conn::settings::State;
use crate::resp::reply::errors::CommandError;
use crate::resp::table::{self, Context, Spec};
use base::Bytes;
use state::keyspace::sharded::{is_ordered, is_system};
use state::keyspace::spec::{ADMIN, Group, LOADING, MOVABLE, NO_SCRIPT, PUBSUB};
use state::kv::Bucket;
use state::redis::args::{is, natural};
use state::redis::users::rule_error;
use state::users::{Category, DEFAULT, Denied, RuleError, User, words};

/// Whether a request can be looked at now.
pub enum Ready {
    Now,
    /// Now, with these arguments.
    As(Vec<Bytes>),
    /// After a short delay.
    Later,
}

/// Whether a connection may do this. Everything that clients ask for comes by here.
pub fn may(conn: &Conn, server: &Server, spec: &Spec, args: &[Bytes]) -> Result<(), Denied> {
    if !server.guard.is_ruled() {
        return Ok(());
    }
    // Over HTTP these are headers, which every user has.
    let header = conn.origin.http && matches!(spec.name, "underpin.consistency" | "underpin.token");
    match server.user(&conn.state) {
        Some(_) if header => Ok(()),
        Some(user)
            if reaches_system_bucket(conn.state.db, spec, args) && !user.is_administrator() =>
        {
            Err(Denied::Command(spec.name))
        }
        Some(user) => match user.may(spec, args, conn.state.bucket()) {
            Err(_) if needs_no_rule(conn, spec, args) => Ok(()),
            verdict => verdict,
        },
        None => Err(Denied::Command(spec.name)), // The user has just been deleted.
    }
}

/// Whether the user's own rules allow a request, even if it needs none.
pub fn has_rule(conn: &Conn, server: &Server, spec: &Spec, args: &[Bytes]) -> bool {
    !server.guard.is_ruled()
        || server
            .user(&conn.state)
            .is_some_and(|it| it.may(spec, args, conn.state.bucket()).is_ok())
}

/// Whether the user that a connection has logged in as is gone. That is seen only by a connection
/// that was being worked on when the users changed; the others are closed at once.
pub fn is_deleted(conn: &Conn, server: &Server) -> bool {
    let State { user, incarnation, admitted, .. } = &conn.state;
    user != DEFAULT
        && *admitted
        && server.guard.knows()
        && server.guard.living(user, *incarnation).is_none()
}

/// Whether this is UNDERPIN.USERS from a user who must not see verifiers and access keys. Whoever
/// may run ACL SETUSER could give itself any of them anyway.
pub fn hides_secrets(conn: &Conn, server: &Server, spec: &Spec) -> bool {
    spec.name == "underpin.users" && !manages_users(conn, server)
}

pub fn manages_users(conn: &Conn, server: &Server) -> bool {
    let args = ["ACL", "SETUSER", "default"].map(Bytes::from);
    table::find(&args).is_ok_and(|set| may(conn, server, set, &args).is_ok())
}

/// The answer to such a request.
pub fn users_without_secrets(server: &Server) -> Bytes {
    let stored = server.options.policy.book.as_ref().map(|book| book.users()).unwrap_or_default();
    let shown = stored.iter().map(|(name, user)| (name.clone(), user.without_secrets()));
    state::users::encode(&shown.collect())
}

/// A command for the leader to run, with the rules for what it calls.
pub fn command(state: &State, server: &Server, spec: &Spec, args: &[Bytes]) -> Vec<Bytes> {
    match server.user(state) {
        Some(user) if spec.group == Group::Scripting && spec.has(MOVABLE) && !user.is_free() => {
            state::redis::as_user(user, state.bucket(), args)
        }
        _ => args.to_vec(),
    }
}

/// Whether a request can be looked at now.
pub fn ready(
    conn: &Conn,
    server: &mut Server,
    spec: &'static Spec,
    args: &[Bytes],
) -> Result<Ready, CommandError> {
    let Some(book) = &server.options.policy.book else { return Ok(Ready::Now) };
    let needs_rules = || {
        let tells = spec.has(PUBSUB)
            || matches!(
                spec.name,
                "client|tracking" | "select" | "slowlog|get" | "watch" | "underpin.guard"
            );
        tells || !spec.has(LOADING) || spec.has(ADMIN) && spec.has(NO_SCRIPT)
    };
    if (!server.guard.knows() || server.cluster_settings.holds_requests()) && needs_rules() {
        return Ok(Ready::Later); // Nobody knows yet who may do what, or with which settings.
    }
    let about_users = spec.name.starts_with("acl|");
    if !about_users && !matches!(spec.name, "auth" | "hello") {
        return Ok(Ready::Now);
    }
    if !book.has_read(book.own_change()) {
        return Ok(Ready::Later);
    }
    server.look_up();
    if spec.name == "acl|setuser" {
        return seal(conn, server, args);
    }
    if !about_users
        && let Some((user, password)) = credentials(args)
        && !server.guard.may_answer(conn.id, (&conn.address, &user), || {
            server.guard.verdict(
                (conn.id, &conn.address),
                (&user, &password),
                conn.origin.anonymous,
            )
        })
    {
        return Ok(Ready::Later);
    }
    Ok(Ready::Now)
}

/// Name and password in AUTH or HELLO.
pub fn credentials(args: &[Bytes]) -> Option<(Bytes, Bytes)> {
    if is(&args[0], "auth") {
        return match &args[1..] {
            [password] => Some((Bytes::from_static(DEFAULT), password.clone())),
            [user, password] => Some((user.clone(), password.clone())),
            _ => None,
        };
    }
    // As HELLO reads its options: the last one counts.
    let (mut found, mut rest) = (None, args.get(2..)?);
    loop {
        rest = match rest {
            [word, user, password, after @ ..] if is(word, "auth") => {
                found = Some((user.clone(), password.clone()));
                after
            }
            [_setname, _, after @ ..] => after,
            _ => return found,
        };
    }
}

/// ACL SETUSER name [rule ...], with its passwords and access keys sealed.
fn seal(conn: &Conn, server: &Server, args: &[Bytes]) -> Result<Ready, CommandError> {
    let rules = gather(&args[3..])?;
    rules.iter().try_for_each(|word| check(word).map_err(|why| rule_error(word, why)))?;
    check_new(conn, server, &args[2], &rules)?;
    let user = server.guard.user(&args[2]);
    let is_secret = |word: &Bytes| {
        matches!(word.first(), Some(b'>' | b'<' | b'#' | b'!')) || word.starts_with(b"accesskey:")
    };
    let rules = match rules.iter().any(is_secret) {
        false => rules,
        true => {
            for word in &rules {
                let hash = &word[1.min(word.len())..];
                let hex = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
                let fits = hash.len() == 64 && hash.iter().all(hex) || hash.starts_with(SEALED);
                if matches!(word.first(), Some(b'#' | b'!')) && !fits {
                    let text = "': The password hash must be exactly 64 characters and contain only \
                                lowercase hexadecimal characters";
                    let before = "ERR Error in ACL SETUSER modifier '";
                    return Err(CommandError::quoting(before, word, text));
                }
            }
            let seals = user.map(|user| user.seals.clone()).unwrap_or_default();
            let Some(book) = &server.options.policy.book else { return Ok(Ready::Now) };
            match book.ask((conn.id, &conn.address), Task::Seal { words: rules, seals }) {
                Some(Done::Sealed(words)) => words,
                Some(Done::Refused(why)) => return Err(format!("ERR {why}").into()),
                Some(Done::Proven(_)) | None => return Ok(Ready::Later),
            }
        }
    };
    Ok(Ready::As([&args[..3], &rules[..]].concat()))
}

/// Refuses a misspelled rule about a service. Rules that are stored already stay valid: the user's own,
/// those of a backup, and those that a service copies.
fn check_new(
    conn: &Conn,
    server: &Server,
    name: &[u8],
    rules: &[Bytes],
) -> Result<(), CommandError> {
    let Some(node) = &server.options.rule_check else { return Ok(()) };
    let refuse = |word: &[u8], why: &str| {
        CommandError::quoting("ERR Error in ACL SETUSER modifier '", word, &format!("': {why}"))
    };
    let mut added = User::default();
    for word in rules {
        // Malformed words are reported by the leader, which knows the user's other rules.
        let _ = added.take(word);
    }
    let is_of_service = conn.origin.incarnation.is_some() && !conn.origin.http;
    if is_of_service || rules.iter().any(|word| word.starts_with(b"incarnation:")) {
        return Ok(());
    }
    let user = server.guard.user(name);
    let has = |new: &Bytes| user.iter().flat_map(|it| it.service_patterns()).any(|old| old == new);
    added.service_patterns().filter(|pattern| !has(pattern)).try_for_each(|pattern| {
        let word = [b"%S~", &pattern[..]].concat();
        node.check_service_pattern(pattern).map_err(|why| refuse(&word, &why))
    })
}

/// How a sealed password begins.
const SEALED: &[u8] = b"pbkdf2:";

/// Rules of which those in brackets, which clients send as several words, are one.
fn gather(args: &[Bytes]) -> Result<Vec<Bytes>, CommandError> {
    let (mut rules, mut open): (Vec<Bytes>, Vec<&[u8]>) = (Vec::new(), Vec::new());
    for word in args {
        if open.is_empty() && !word.starts_with(b"(") {
            rules.push(word.clone());
            continue;
        }
        open.push(word);
        if word.ends_with(b")") {
            rules.push(open.join(&b' ').into());
            open.clear();
        }
    }
    match open.first() {
        None => Ok(rules),
        Some(word) => Err(CommandError::quoting(
            "ERR Unmatched parenthesis in acl selector starting at '",
            word,
            "'.",
        )),
    }
}

/// Whether the commands and categories of a rule exist.
pub fn check(word: &[u8]) -> Result<(), RuleError> {
    match word {
        [b'(', inside @ .., b')'] => words(inside).into_iter().try_for_each(check),
        [b'+' | b'-', b'@', name @ ..] => {
            let known = is(name, "all") || Category::named(name).is_some();
            if known { Ok(()) } else { Err(RuleError::Unknown) }
        }
        [sign @ (b'+' | b'-'), name @ ..] => {
            let bar = name.iter().position(|byte| *byte == b'|');
            let family =
                table::command(&name[..bar.unwrap_or(name.len())]).ok_or(RuleError::Unknown)?;
            let Some(bar) = bar else { return Ok(()) };
            let has = table::children(family).is_empty();
            // A command without subcommands may be allowed with a first argument.
            let fits =
                if has { *sign == b'+' } else { table::child(family, &name[bar + 1..]).is_some() };
            if fits { Ok(()) } else { Err(RuleError::Unknown) }
        }
        _ => Ok(()),
    }
}

/// Whether a command is `UNDERPIN.BUCKET SYSTEM …`.
pub fn is_system_command(spec: &Spec, args: &[Bytes]) -> bool {
    spec.name == "underpin.bucket" && args.get(1).is_some_and(|word| is(word, "system"))
}

/// Whether a command, sent with `selected` selected, reaches a system bucket.
pub fn reaches_system_bucket(selected: Bucket, spec: &Spec, args: &[Bytes]) -> bool {
    let of_snapshot = || natural(args.get(5)?).ok().and_then(|it| u16::try_from(it).ok());
    is_system(selected)
        || is_system_command(spec, args)
        || spec.name == "underpin.moment" && of_snapshot().is_some_and(|it| is_system(Bucket(it)))
}

/// Whether this is a scan that would pass keys which the user may not see.
pub fn hides_keys(conn: &Conn, server: &Server, context: &Context, args: &[Bytes]) -> bool {
    let by_hash = match context.spec.name {
        "scan" => !is_ordered(context.db),
        name => name == "lock.scan",
    };
    // Could it walk without a pattern?
    by_hash && may(conn, server, context.spec, &args[..2]).is_err()
}
