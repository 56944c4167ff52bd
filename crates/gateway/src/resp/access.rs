//! Who a connection is, and whether it may do what it asks for.
//!
//! The rules are `service::users`'; this module applies them to everything that comes in, in one place:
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
use base::{Bytes, ConnId};
use service::redis::args::is;
use service::redis::table::{ADMIN, Group, LOADING, MOVABLE, NO_SCRIPT};
use service::redis::users::unfit;
use service::users::{CATEGORIES, DEFAULT, Denied, Unfit, User, words};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long a client waits before it is looked again.
pub(super) const LOOK_MS: u64 = 5;

/// The users as this gateway knows them.
#[derive(Debug, Default)]
pub(super) struct Access {
    /// Of the book; 0: they are not known yet.
    generation: u64,
    /// Empty as long as nobody has changed anything: everybody is `default` then and may do everything.
    users: BTreeMap<Bytes, Arc<User>>,
    /// What was written from here must be read before anybody looks.
    pub(super) ticket: u64,
}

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
        let Some(book) = &self.options.book else { return };
        let generation = book.generation();
        if generation == self.access.generation {
            return;
        }
        let first = std::mem::replace(&mut self.access.generation, generation) == 0;
        let mut users: BTreeMap<Bytes, Arc<User>> = book
            .users()
            .iter()
            .map(|(name, user)| (name.clone(), Arc::new(user.clone())))
            .collect();
        if !users.is_empty() && !users.contains_key(DEFAULT) {
            users.insert(Bytes::from_static(DEFAULT), Arc::new(User::anybody()));
        }
        self.access.users = users;
        let open = self.lets_all_in();
        let mut gone = Vec::new();
        for conn in self.conns.values_mut().filter_map(|conn| conn.as_deref_mut()) {
            if first && !conn.state.proven {
                conn.state.known = open; // It came before anybody knew.
            }
            if conn.state.user != DEFAULT && !self.access.users.contains_key(&conn.state.user) {
                gone.push(conn.id);
            }
        }
        gone.into_iter().for_each(|conn| self.kill(conn));
    }

    /// Whether clients need say nothing.
    pub(super) fn lets_all_in(&self) -> bool {
        let default = self.access.users.get(DEFAULT);
        self.options.password.is_none() && default.is_none_or(|user| user.on && user.open)
    }

    /// A connection's user, unless everybody may do everything.
    pub(super) fn user(&self, state: &State) -> Option<&Arc<User>> {
        self.access.users.get(&state.user)
    }

    /// All users; at least `default`.
    pub(super) fn all_users(&self) -> Vec<Arc<User>> {
        match self.access.users.is_empty() {
            true => vec![Arc::new(User::anybody())],
            false => self.access.users.values().cloned().collect(),
        }
    }

    /// A user by its name.
    pub(super) fn user_named(&self, name: &[u8]) -> Option<Arc<User>> {
        self.all_users().into_iter().find(|user| user.name == name)
    }

    /// Somebody changed the users from here: who asks for them next must see that.
    pub(super) fn users_changed(&mut self) {
        if let Some(book) = &self.options.book {
            self.access.ticket = book.read_again();
        }
    }

    /// Whether this is the user's password, if that can be told at once.
    pub(super) fn prove(&self, name: &[u8], password: &[u8]) -> Option<bool> {
        let own = self.options.password.as_ref().filter(|_| name == DEFAULT);
        if self.access.users.is_empty() {
            return Some(name == DEFAULT && own.is_none_or(|own| same(own, password)));
        }
        let user = self.access.users.get(name).filter(|user| user.on)?;
        let right = match own {
            Some(own) => same(own, password),
            None => user.open,
        };
        let book = self.options.book.as_ref()?;
        let seen = || user.seals.iter().any(|seal| book.is_proven(seal, password));
        (right || seen()).then_some(true)
    }

    /// The same, with the time that it takes; `None`: not yet.
    fn prove_slowly(&self, conn: ConnId, name: &[u8], password: &Bytes) -> Option<bool> {
        let at_once = self.prove(name, password);
        if at_once.is_some() {
            return at_once;
        }
        let book = self.options.book.as_ref()?;
        // Who is not there, or may not come in, takes as long as a wrong password.
        let user = self.access.users.get(name).filter(|user| user.on);
        let seals = || user.map(|user| user.seals.clone()).unwrap_or_default();
        match book.ask(conn, Task::Prove { password: password.clone(), seals: seals() })? {
            Done::Proven(seal) => Some(seal.is_some_and(|seal| seals().contains(&seal))),
            Done::Sealed(_) => Some(false),
        }
    }
}

/// Whether a connection may do this. Everything that clients ask for comes by here.
pub(super) fn may(state: &State, resp: &Resp, spec: &Spec, args: &[Bytes]) -> Result<(), Denied> {
    match resp.user(state) {
        Some(user) => user.may(spec, args),
        None if resp.access.users.is_empty() => Ok(()),
        None => Err(Denied::Command(spec.name)), // Deleted a moment ago.
    }
}

/// A command for the leader to run, with the rules for what it calls.
pub(super) fn command(state: &State, resp: &Resp, spec: &Spec, args: &[Bytes]) -> Vec<Bytes> {
    match resp.user(state) {
        Some(user) if spec.group == Group::Scripting && spec.has(MOVABLE) && !user.is_free() => {
            service::redis::under(user, args)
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

/// Whether a request can be looked at now. What it had to wait for is left in `conn.proof`.
pub(super) fn ready(
    conn: &mut Conn,
    resp: &mut Resp,
    spec: &'static Spec,
    args: &[Bytes],
) -> Result<Ready, Wrong> {
    let Some(book) = resp.options.book.clone() else { return Ok(Ready::Now) };
    if resp.access.generation == 0 && (!spec.has(LOADING) || spec.has(ADMIN) && spec.has(NO_SCRIPT))
    {
        return Ok(Ready::Later); // Nobody knows yet who may do what.
    }
    let about_users = spec.name.starts_with("acl|");
    if !about_users && !matches!(spec.name, "auth" | "hello") {
        return Ok(Ready::Now);
    }
    if resp.access.ticket > 0 && !book.has_read(resp.access.ticket) {
        return Ok(Ready::Later);
    }
    resp.look_up();
    if spec.name == "acl|setuser" {
        return seal(conn, resp, args);
    }
    if !about_users && let Some((user, password)) = said(args) {
        match resp.prove_slowly(conn.id, &user, &password) {
            None => return Ok(Ready::Later),
            proof => conn.proof = proof,
        }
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
    let found = args.windows(3).skip(1).find(|three| is(&three[0], "auth"));
    found.map(|three| (three[1].clone(), three[2].clone()))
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
            let Some(book) = &resp.options.book else { return Ok(Ready::Now) };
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
            let known = is(name, "all") || CATEGORIES.iter().any(|category| is(name, category));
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

/// Whether two secrets are the same, in a time that depends on the length of `given` alone.
fn same(expected: &[u8], given: &[u8]) -> bool {
    let mut different = usize::from(expected.len() != given.len());
    for (at, byte) in given.iter().enumerate() {
        let other = expected.get(at % expected.len().max(1)).copied().unwrap_or(0);
        different |= usize::from(byte ^ other);
    }
    std::hint::black_box(different) == 0
}
