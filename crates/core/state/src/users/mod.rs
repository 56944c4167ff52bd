//! Users, and what each may do: one set for all protocols.
//!
//! A user is a line of rules, in the syntax of Redis' ACL:
//!
//! ```text
//! user alice on #pbkdf2:... ~app:* %R~shared:* &news:* -@all +@read +set
//! ```
//!
//! All lines are one row of the `kv` shard ([`BUCKET`]), so they change together and every node reads the
//! same. Passwords stand there sealed: who reads the row learns none. Sealing takes long on purpose and is
//! the gateways' matter; here seals are texts that are equal or not.
//!
//! **Keys, locks, ids, tree.** `~pattern` is about keys, `%R~` about reading them and `%W~` about writing.
//! `%L~` is about names of locks, `%I~` about namespaces of ids and `%T~` about paths of the coordination
//! tree, which Redis does not have. `~*` is all of these. `%V~` is about paths that may only be viewed.
//!
//! **Buckets.** With `%B~pattern` the rules about keys hold only in buckets whose names match; a database's
//! name is its number. `allbuckets` takes that back. Selectors in brackets have buckets of their own.
//!
//! **Services.** `%S~pattern` allows the actions whose `SERVICE:ACTION:RESOURCE` matches part by
//! part, and `resetservices` takes these rules back; `%S!pattern` removes one of them. Without such
//! a rule only `+@all ~*` opens a service.
//!
//! What a rule forbids is decided by [`User::may`] alone: on the command with its arguments, before it is
//! carried out, whoever asks for it and by whatever way.

mod category;
mod check;
mod credentials;
mod incarnations;
mod keyless;
mod quota;
mod rule;
mod service;

pub use category::Category;
pub use check::{Denied, PathAccess};
pub use credentials::split_verifiers;
pub use incarnations::{INCARNATIONS_KEY, Incarnations};
pub use quota::Quota;
pub use rule::{Permission, RuleError, Rules};

use crate::keyspace::{BUCKETS, Bucket, lock};
use base::Bytes;
use std::collections::BTreeMap;

/// Where the users' row lies: beside the buckets.
pub const BUCKET: Bucket = Bucket(lock::BUCKET.0 - 5);
/// The row's key.
pub const KEY: &[u8] = b"users";
/// Who everybody is that has not said another name.
pub const DEFAULT: &[u8] = b"default";

/// What rules call one of the sixteen databases.
pub fn database_name(bucket: Bucket) -> Option<&'static [u8]> {
    const NAMES: [&str; BUCKETS as usize] =
        ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15"];
    NAMES.get(usize::from(bucket.0)).map(|name| name.as_bytes())
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// The name.
    pub name: Bytes,
    /// Whether it may come in.
    pub on: bool,
    /// Whether it needs no password.
    pub open: bool,
    /// Sealed passwords, each of which will do.
    pub seals: Vec<Bytes>,
    /// The secrets of its access keys, by ID.
    pub access_keys: BTreeMap<String, String>,
    /// What it may do.
    pub root: Rules,
    /// What it may do besides.
    pub selectors: Vec<Rules>,
    /// How much it may use.
    pub quota: Quota,
    /// Tells it from all other users that this node has known, also those of the same name. It is
    /// not stored: the node sets it when it reads the users. That of `default` is 0.
    pub incarnation: u64,
}

/// All users by name.
pub type Users = BTreeMap<Bytes, User>;

impl User {
    /// One that may do nothing yet.
    pub fn new(name: &[u8]) -> User {
        User { name: Bytes::copy_from_slice(name), ..User::default() }
    }

    /// One that may do everything without a password: `default`, as long as nobody changes it.
    pub fn anybody() -> User {
        let mut user = User::new(DEFAULT);
        (user.on, user.open, user.root) = (true, true, Rules::all());
        user
    }

    /// Whether nothing is forbidden to it.
    pub fn is_free(&self) -> bool {
        self.root.is_free()
    }

    /// Whether this user can read every key that it could read when its rules were `earlier`. A
    /// change that is hard to judge counts as a loss.
    pub fn reads_all_that(&self, earlier: &User) -> bool {
        let keeps = |old: &Rules| {
            std::iter::once(&self.root).chain(&self.selectors).any(|new| new.reads_all_that(old))
        };
        std::iter::once(&earlier.root).chain(&earlier.selectors).all(keeps)
    }

    /// Whether it has a permission of the form `SERVICE:ACTION:RESOURCE`.
    pub fn may_in_service(&self, permission: &str) -> bool {
        let mut rules = std::iter::once(&self.root).chain(&self.selectors);
        rules.any(|rules| rules.allows_in_service(permission))
    }

    /// The patterns of its `%S~` rules.
    pub fn service_patterns(&self) -> impl Iterator<Item = &Bytes> {
        std::iter::once(&self.root).chain(&self.selectors).flat_map(|rules| &rules.services)
    }

    /// Whether it has `+@all ~*`, in all buckets.
    pub fn is_administrator(&self) -> bool {
        self.root.has_all_commands_and_keys()
    }

    /// Takes one rule. It is as it was if that is none.
    pub fn take(&mut self, word: &[u8]) -> Result<(), RuleError> {
        let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        if word.iter().any(|byte| *byte == 0 || byte.is_ascii_whitespace()) && word[0] != b'(' {
            return Err(RuleError::Syntax);
        }
        if let Some(taken) = self.quota.take(word) {
            return taken;
        }
        match word {
            [] => return Err(RuleError::Syntax),
            _ if is("on") => self.on = true,
            _ if is("off") => self.on = false,
            _ if is("nopass") => (self.open, self.seals) = (true, Vec::new()),
            _ if is("resetpass") => (self.open, self.seals) = (false, Vec::new()),
            _ if is("reset") => *self = User::new(&self.name),
            _ if is("clearselectors") => self.selectors.clear(),
            _ if is("skip-sanitize-payload") || is("sanitize-payload") => {}
            _ if let Some(key) = word.strip_prefix(b"accesskey:") => self.add_access_key(key)?,
            _ if let Some(id) = word.strip_prefix(b"noaccesskey:") => {
                self.access_keys.retain(|known, _| known.as_bytes() != id);
            }
            [b'%', b'S' | b's', b'!', pattern @ ..] => {
                let all = std::iter::once(&mut self.root).chain(&mut self.selectors);
                all.for_each(|rules| rules.services.retain(|known| known != pattern));
            }
            [b'#', seal @ ..] => {
                self.open = false;
                if !self.seals.iter().any(|known| known == seal) {
                    self.seals.push(Bytes::copy_from_slice(seal));
                }
            }
            [b'!', seal @ ..] => {
                let before = self.seals.len();
                self.seals.retain(|known| known != seal);
                if self.seals.len() == before {
                    return Err(RuleError::NoSuchPassword);
                }
            }
            [b'(', inside @ .., b')'] => {
                let mut rules = Rules::default();
                let words = inside.split(|byte| *byte == b' ').filter(|word| !word.is_empty());
                words.into_iter().try_for_each(|word| rules.take(word))?;
                self.selectors.push(rules);
            }
            _ => self.root.take(word)?,
        }
        Ok(())
    }

    /// The line that makes such a user.
    pub fn line(&self) -> Vec<u8> {
        let mut line = b"user ".to_vec();
        line.extend_from_slice(&self.name);
        line.extend_from_slice(if self.on { b" on" } else { b" off" });
        if self.open {
            line.extend_from_slice(b" nopass");
        }
        for seal in &self.seals {
            line.extend_from_slice(b" #");
            line.extend_from_slice(seal);
        }
        for (id, secret) in &self.access_keys {
            line.extend_from_slice(format!(" accesskey:{id}:{secret}").as_bytes());
        }
        for (name, value) in self.quota.rules() {
            line.extend_from_slice(format!(" {name}:{value}").as_bytes());
        }
        self.root.write(&mut line);
        for selector in &self.selectors {
            let mut inside = Vec::new();
            selector.write(&mut inside);
            line.extend_from_slice(b" (");
            line.extend_from_slice(&inside[1..]);
            line.push(b')');
        }
        line
    }

    /// The user that a line makes.
    pub fn of_line(line: &[u8]) -> Option<User> {
        let mut words = words(line).into_iter();
        if words.next()? != b"user" {
            return None;
        }
        let mut user = User::new(words.next()?);
        words.try_for_each(|word| user.take(word)).ok()?;
        Some(user)
    }
}

/// The words of a line; what stands in brackets is one.
pub fn words(line: &[u8]) -> Vec<&[u8]> {
    let (mut words, mut start, mut inside) = (Vec::new(), 0, false);
    for at in 0..=line.len() {
        let ends = at == line.len() || line[at] == b' ' && !inside;
        if ends {
            if start < at {
                words.push(&line[start..at]);
            }
            start = at + 1;
        } else if line[at] == b'(' && at == start {
            inside = true;
        } else if line[at] == b')' && line.get(at + 1).is_none_or(|next| *next == b' ') {
            inside = false;
        }
    }
    words
}

/// The row with these users.
pub fn encode(users: &Users) -> Bytes {
    let lines: Vec<Vec<u8>> = users.values().map(User::line).collect();
    lines.join(&b'\n').into()
}

/// The users of a row. A line that makes no sense to this version is a user who may not come in.
pub fn decode(row: &[u8]) -> Users {
    let lines = row.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let user = |line: &[u8]| {
        User::of_line(line)
            .or_else(|| words(line).get(1).map(|name| User::new(name)))
            .map(|user| (user.name.clone(), user))
    };
    lines.filter_map(user).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_says_what_was_taken_and_makes_the_same_user() {
        for (rules, line) in [
            ("", "user x off resetchannels -@all"),
            (
                "on #seal ~app:* &ch:* +@read +set -get",
                "user x on #seal ~app:* resetchannels &ch:* -@all +@read +set -get",
            ),
            ("nopass allkeys allchannels allcommands", "user x off nopass ~* &* +@all"),
            ("%RW~a %R~b %LI~c", "user x off ~a %R~b %LI~c resetchannels -@all"),
            ("~a resetkeys %rw~*", "user x off %RW~* resetchannels -@all"),
            ("%B~a* %V~/x %b~3", "user x off %V~/x %B~a* %B~3 resetchannels -@all"),
            (
                "maxbytes:9 MAXREQUESTS:5 maxconnections:2 maxconnections:0",
                "user x off maxrequests:5 maxbytes:9 resetchannels -@all",
            ),
            ("+@all -get +get", "user x off resetchannels +@all +get"),
            (
                "(+get ~q*) (%R~z +@all)",
                "user x off resetchannels -@all (~q* resetchannels -@all +get) (%R~z resetchannels +@all)",
            ),
        ] {
            let mut user = User::new(b"x");
            for word in words(rules.as_bytes()) {
                user.take(word).unwrap_or_else(|why| panic!("{rules}: {why:?}"));
            }
            assert_eq!(String::from_utf8_lossy(&user.line()), line);
            assert_eq!(User::of_line(line.as_bytes()), Some(user));
        }
    }

    #[test]
    fn services_are_open_only_by_a_rule_of_their_own_or_to_administrators() {
        for (rules, allowed) in [
            ("+@all ~*", true),
            ("%S~schemas:*", true),
            ("(%S~schemas:write:orders-*)", true),
            ("%S~schemas:read:*", false),
            ("%S~* resetservices", false),
            ("%S~* (%S~*) %S!*", false),
            ("%S~schemas:* %S~sql:* %S!sql:*", true),
            ("+@all -@admin ~*", false),
            ("+@read +@write ~*", false),
            ("+@all %RW~*", false),
            ("+@all ~* %B~3", false),
        ] {
            let user = User::of_line(format!("user x {rules}").as_bytes()).unwrap();
            assert_eq!(user.may_in_service("schemas:write:orders-value"), allowed, "{rules}");
            assert_eq!(User::of_line(&user.line()), Some(user));
        }
    }

    #[test]
    fn a_row_keeps_everybody() {
        let mut users = Users::new();
        for name in [&b"a"[..], b"b"] {
            users.insert(Bytes::copy_from_slice(name), User::new(name));
        }
        assert_eq!(decode(&encode(&users)), users);
        assert_eq!(decode(b""), Users::new());
        let odd = decode(b"user later on nopass ~* +@all ?new");
        assert!(!odd[&b"later"[..]].on, "rules that nobody here knows let nobody in");
    }

    #[test]
    fn what_is_no_rule_is_refused() {
        let mut user = User::anybody();
        for (word, why) in [
            ("foo", RuleError::Syntax),
            ("%X~a", RuleError::Syntax),
            ("%R", RuleError::Syntax),
            ("maxbytes:-1", RuleError::Syntax),
            ("!seal", RuleError::NoSuchPassword),
            ("~a", RuleError::KeyAfterAll),
            ("&a", RuleError::ChannelAfterAll),
            ("", RuleError::Syntax),
            ("~a b", RuleError::Syntax),
        ] {
            assert_eq!(user.take(word.as_bytes()), Err(why), "{word}");
        }
        assert_eq!(user, User::anybody());
    }
}
