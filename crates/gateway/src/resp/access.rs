//! Who a connection is, and whether it may do what it asks for.
//!
//! The rules are `state::users`'; this module applies them to everything that comes in, in one place:
//! [`may`]. It is asked for each request, queued or not, for the command inside of UNDERPIN.ONCE and
//! LOCK.FENCED, and once more when a transaction is executed. Scripts take the rules along ([`command`]).
//!
//! Some requests need what takes a while: a password that was not seen before, or users that were changed
//! a moment ago. [`ready`] lets them wait.

use super::Resp;
use super::conn::{Conn, State};
use super::errors::Wrong;
use super::table::{self, Spec};
use crate::book::{Done, Task};
use base::Bytes;
use state::redis::args::is;
use state::redis::table::{ADMIN, Group, LOADING, MOVABLE, NO_SCRIPT, PUBSUB};
use state::redis::users::unfit;
use state::users::{Category, DEFAULT, Denied, Unfit, User, words};
use std::sync::Arc;

/// Whether a request can be looked at now.
pub(super) enum Ready {
    Now,
    /// As this one.
    As(Vec<Bytes>),
    /// In a moment.
    Later,
}

impl Resp {
    /// Takes over what has changed about the users.
    pub(super) fn look_up(&mut self) {
        if self.guard.is_current() {
            return;
        }
        let (first, before) = (!self.guard.knows(), self.guard.snapshot());
        self.guard.look_up();
        let mut gone = Vec::new();
        for conn in self.conns.values_mut().filter_map(|conn| conn.as_deref_mut()) {
            if first {
                // It came before anybody knew.
                conn.state.known = match conn.state.proven {
                    true => self.guard.is_on(&conn.state.user),
                    false => self.guard.is_open(DEFAULT, conn.arrival.anonymous),
                };
            }
            match (before.get(&conn.state.user), self.guard.user(&conn.state.user)) {
                (_, None) => gone.push(conn.id),
                (Some(before), Some(user)) if before != user => {
                    self.unreviewed.entry(conn.id).or_insert_with(|| Arc::clone(before));
                }
                _ => {}
            }
        }
        // A connection that is being worked on is not in its place, so its user is not known here.
        // It is reviewed as if its user could have done anything before.
        for (id, _) in self.conns.iter().filter(|(_, conn)| conn.is_none()) {
            self.unreviewed.entry(*id).or_insert_with(|| Arc::new(User::anybody()));
        }
        gone.into_iter().for_each(|conn| self.kill(conn));
    }

    /// A connection's user, unless everybody may do everything.
    pub(super) fn user(&self, state: &State) -> Option<&Arc<User>> {
        if self.guard.is_ruled() { self.guard.user(&state.user) } else { None }
    }

    /// All users; at least `default`.
    pub(super) fn all_users(&self) -> Vec<Arc<User>> {
        self.guard.users().cloned().collect()
    }

    /// A user by its name.
    pub(super) fn user_named(&self, name: &[u8]) -> Option<Arc<User>> {
        self.guard.user(name).cloned()
    }

    /// Somebody changed the users from here: who asks for them next must see that.
    pub(super) fn users_changed(&mut self) {
        if let Some(book) = &self.options.policy.book {
            self.users_ticket = book.read_again();
        }
    }
}

/// Whether a connection may do this. Everything that clients ask for comes by here.
pub(super) fn may(conn: &Conn, resp: &Resp, spec: &Spec, args: &[Bytes]) -> Result<(), Denied> {
    if !resp.guard.is_ruled() {
        return Ok(());
    }
    // Over HTTP these are headers, which every user has.
    let header =
        conn.arrival.http && matches!(spec.name, "underpin.consistency" | "underpin.token");
    match resp.user(&conn.state) {
        Some(_) if header => Ok(()),
        Some(user)
            if super::system_buckets::are_reached(conn.state.db, spec, args)
                && !user.is_administrator() =>
        {
            Err(Denied::Command(spec.name))
        }
        Some(user) => user.may(spec, args, conn.state.bucket()),
        None => Err(Denied::Command(spec.name)), // Deleted a moment ago.
    }
}

/// Whether the user that a connection has logged in as is gone. That is seen only by a connection
/// that was being worked on when the users changed; the others are closed at once.
pub(super) fn is_deleted(conn: &Conn, resp: &Resp) -> bool {
    let State { user, known, .. } = &conn.state;
    user != DEFAULT && *known && resp.guard.knows() && resp.guard.user(user).is_none()
}

/// Whether this is UNDERPIN.USERS from a user who must not see verifiers and access keys. Whoever
/// may run ACL SETUSER could give itself any of them anyway.
pub(super) fn hides_secrets(conn: &Conn, resp: &Resp, spec: &Spec) -> bool {
    let manages_users = || {
        let args = ["ACL", "SETUSER", "default"].map(Bytes::from);
        table::find(&args).is_ok_and(|set| may(conn, resp, set, &args).is_ok())
    };
    spec.name == "underpin.users" && !manages_users()
}

/// The answer to such a request.
pub(super) fn users_without_secrets(resp: &Resp) -> Bytes {
    let stored = resp.options.policy.book.as_ref().map(|book| book.users()).unwrap_or_default();
    let shown = stored.iter().map(|(name, user)| (name.clone(), user.without_secrets()));
    state::users::encode(&shown.collect())
}

/// A command for the leader to run, with the rules for what it calls.
pub(super) fn command(state: &State, resp: &Resp, spec: &Spec, args: &[Bytes]) -> Vec<Bytes> {
    match resp.user(state) {
        Some(user) if spec.group == Group::Scripting && spec.has(MOVABLE) && !user.is_free() => {
            state::redis::under(user, state.bucket(), args)
        }
        _ => args.to_vec(),
    }
}

/// What a client is told that may not do something, in Redis' words.
pub(super) fn refusal(denied: &Denied) -> Wrong {
    match denied {
        Denied::Command(name) => {
            format!("NOPERM this user has no permissions to run the '{name}' command").into()
        }
        Denied::Key(_) => Wrong::of(
            "NOPERM this user has no permissions to access one of the keys used as arguments",
        ),
        Denied::Channel(_) => Wrong::of(
            "NOPERM this user has no permissions to access one of the channels used as arguments",
        ),
        Denied::Sort(option) => {
            format!("ERR {option} option of SORT denied due to insufficient ACL permissions.")
                .into()
        }
    }
}

/// Whether a request can be looked at now.
pub(super) fn ready(
    conn: &mut Conn,
    resp: &mut Resp,
    spec: &'static Spec,
    args: &[Bytes],
) -> Result<Ready, Wrong> {
    let Some(book) = &resp.options.policy.book else { return Ok(Ready::Now) };
    let needs_rules = || {
        let tells = spec.has(PUBSUB)
            || matches!(
                spec.name,
                "client|tracking" | "select" | "slowlog|get" | "watch" | "underpin.guard"
            );
        tells || !spec.has(LOADING) || spec.has(ADMIN) && spec.has(NO_SCRIPT)
    };
    if !resp.guard.knows() && needs_rules() {
        return Ok(Ready::Later); // Nobody knows yet who may do what.
    }
    let about_users = spec.name.starts_with("acl|");
    if !about_users && !matches!(spec.name, "auth" | "hello") {
        return Ok(Ready::Now);
    }
    if resp.users_ticket > 0 && !book.has_read(resp.users_ticket) {
        return Ok(Ready::Later);
    }
    resp.look_up();
    if spec.name == "acl|setuser" {
        return seal(conn, resp, args);
    }
    if !about_users
        && let Some((user, password)) = said(args)
        && !resp.guard.is_judged(conn.id, (&user, &password), conn.arrival.anonymous)
    {
        return Ok(Ready::Later);
    }
    Ok(Ready::Now)
}

/// Name and password in AUTH or HELLO.
pub(super) fn said(args: &[Bytes]) -> Option<(Bytes, Bytes)> {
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

/// ACL SETUSER name [rule ...], with its passwords sealed.
fn seal(conn: &mut Conn, resp: &Resp, args: &[Bytes]) -> Result<Ready, Wrong> {
    let rules = gather(&args[3..])?;
    rules.iter().try_for_each(|word| check(word).map_err(|why| unfit(word, why)))?;
    let user = resp.user_named(&args[2]);
    let is_secret = |word: &Bytes| matches!(word.first(), Some(b'>' | b'<' | b'#' | b'!'));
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
                    return Err(Wrong::quoting(before, word, text));
                }
            }
            let seals = user.map(|user| user.seals.clone()).unwrap_or_default();
            let Some(book) = &resp.options.policy.book else { return Ok(Ready::Now) };
            match book.ask(conn.id, Task::Seal { words: rules, seals }) {
                Some(Done::Sealed(words)) => words,
                Some(Done::Proven(_)) | None => return Ok(Ready::Later),
            }
        }
    };
    Ok(Ready::As([&args[..3], &rules[..]].concat()))
}

/// How a sealed password begins.
const SEALED: &[u8] = b"pbkdf2:";

/// Rules of which those in brackets, which clients send as several words, are one.
fn gather(args: &[Bytes]) -> Result<Vec<Bytes>, Wrong> {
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
        Some(word) => Err(Wrong::quoting(
            "ERR Unmatched parenthesis in acl selector starting at '",
            word,
            "'.",
        )),
    }
}

/// Whether the commands and categories of a rule exist.
fn check(word: &[u8]) -> Result<(), Unfit> {
    match word {
        [b'(', inside @ .., b')'] => words(inside).into_iter().try_for_each(check),
        [b'+' | b'-', b'@', name @ ..] => {
            let known = is(name, "all") || Category::named(name).is_some();
            if known { Ok(()) } else { Err(Unfit::Unknown) }
        }
        [sign @ (b'+' | b'-'), name @ ..] => {
            let bar = name.iter().position(|byte| *byte == b'|');
            let family =
                table::command(&name[..bar.unwrap_or(name.len())]).ok_or(Unfit::Unknown)?;
            let Some(bar) = bar else { return Ok(()) };
            let has = table::children(family).is_empty();
            // A command without subcommands may be allowed with a first argument.
            let fits =
                if has { *sign == b'+' } else { table::child(family, &name[bar + 1..]).is_some() };
            if fits { Ok(()) } else { Err(Unfit::Unknown) }
        }
        _ => Ok(()),
    }
}

/// The user that a proven connection is now.
pub(super) fn enter(state: &mut State, name: &[u8]) {
    state.user = Bytes::copy_from_slice(name);
    (state.known, state.proven) = (true, true);
}
