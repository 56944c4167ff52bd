//! Rules: which commands, on which keys and channels.

use super::{Category, service};
use base::Bytes;

/// Reading keys.
pub const READ: u8 = 1;
/// Writing keys.
pub const WRITE: u8 = 1 << 1;
/// Names of locks.
pub const LOCKS: u8 = 1 << 2;
/// Namespaces of ids.
pub const IDS: u8 = 1 << 3;
/// Paths of the coordination tree.
pub const TREE: u8 = 1 << 4;
/// All of them.
pub const EVERYTHING: u8 = READ | WRITE | LOCKS | IDS | TREE;

/// Paths of the tree that may only be read; [`TREE`] allows that too.
pub const VIEW: u8 = 1 << 5;

const LETTERS: [(u8, u8); 6] =
    [(READ, b'R'), (WRITE, b'W'), (LOCKS, b'L'), (IDS, b'I'), (TREE, b'T'), (VIEW, b'V')];

/// What may be done with what a pattern matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    /// Bits of this module.
    pub kinds: u8,
    /// As Redis matches keys.
    pub pattern: Bytes,
}

/// Why a word is no rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleError {
    /// It is none.
    Syntax,
    /// All keys are allowed already.
    KeyAfterAll,
    /// All channels are allowed already.
    ChannelAfterAll,
    /// There is no such password to be removed.
    NoSuchPassword,
    /// There is no such command or category.
    Unknown,
    /// The ID or the secret of an access key is malformed.
    AccessKey,
}

impl RuleError {
    /// The same in Redis' words.
    pub fn text(self) -> &'static str {
        match self {
            RuleError::Syntax => "Syntax error",
            RuleError::KeyAfterAll => {
                "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does \
                 not have any effect. Try 'resetkeys' to start with an empty list of patterns"
            }
            RuleError::ChannelAfterAll => {
                "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and \
                 does not have any effect. Try 'resetchannels' to start with an empty list of channels"
            }
            RuleError::NoSuchPassword => {
                "The password you are trying to remove from the user does not exist"
            }
            RuleError::AccessKey => {
                "An access key is accesskey:ID:SECRET, with an ID of 3 to 128 letters, digits, \
                 '-', '_' or '.', and a secret of 8 to 128 printable characters"
            }
            RuleError::Unknown => "Unknown command or category name in ACL",
        }
    }
}

/// What is allowed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// Whether commands are allowed that no word of `commands` is about.
    every: bool,
    /// Commands and categories (`@read`) in lower case: the last that is about a command counts.
    commands: Vec<(bool, String)>,
    /// Keys and the like.
    pub keys: Vec<Permission>,
    /// The buckets in which the rules about keys hold; none stands for all.
    pub buckets: Vec<Bytes>,
    /// Channels.
    pub channels: Vec<Bytes>,
    /// Permissions in services, as patterns over `SERVICE:ACTION:RESOURCE`.
    pub services: Vec<Bytes>,
}

impl Rules {
    /// Everything is allowed.
    pub fn all() -> Rules {
        let keys = vec![Permission { kinds: EVERYTHING, pattern: Bytes::from_static(b"*") }];
        let channels = vec![Bytes::from_static(b"*")];
        Rules { every: true, keys, channels, ..Rules::default() }
    }

    /// Whether nothing is forbidden.
    pub fn is_free(&self) -> bool {
        self.has_all_commands_and_keys() && self.has_all_channels()
    }

    pub(super) fn has_all_commands_and_keys(&self) -> bool {
        self.every && self.commands.is_empty() && self.has_all_keys() && self.buckets.is_empty()
    }

    /// Whether an action in a service is allowed: by a `%S~` rule, or by `+@all ~*`.
    pub(super) fn allows_in_service(&self, permission: &str) -> bool {
        self.has_all_commands_and_keys()
            || self.services.iter().any(|pattern| service::allows(pattern, permission))
    }

    fn has_all_keys(&self) -> bool {
        self.keys.iter().any(|key| key.kinds == EVERYTHING && key.pattern == "*")
    }

    fn has_all_channels(&self) -> bool {
        self.channels.iter().any(|channel| channel == "*")
    }

    /// Whether every pattern that `earlier` had for reading keys is still there, in all its
    /// buckets.
    pub(super) fn reads_all_that(&self, earlier: &Rules) -> bool {
        let reads = |key: &&Permission| key.kinds & READ != 0;
        let stays = |old: &Permission| {
            self.keys
                .iter()
                .filter(reads)
                .any(|new| new.pattern == old.pattern || new.pattern == "*")
        };
        let same_buckets = self.buckets.is_empty()
            || !earlier.buckets.is_empty()
                && earlier.buckets.iter().all(|bucket| self.buckets.contains(bucket));
        earlier.keys.iter().filter(reads).all(|old| same_buckets && stays(old))
    }

    /// The commands and categories that are named.
    pub fn named(&self) -> impl Iterator<Item = &str> {
        self.commands.iter().map(|(_, name)| name.as_str())
    }

    /// Takes one rule.
    pub fn take(&mut self, word: &[u8]) -> Result<(), RuleError> {
        let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        match word {
            _ if is("allcommands") => self.command(true, b"@all")?,
            _ if is("nocommands") => self.command(false, b"@all")?,
            _ if is("allkeys") => self.keys = Rules::all().keys,
            _ if is("resetkeys") => self.keys.clear(),
            _ if is("allchannels") => self.channels = Rules::all().channels,
            _ if is("resetchannels") => self.channels.clear(),
            _ if is("allbuckets") || is("%B~*") => self.buckets.clear(),
            [b'%', b'B' | b'b', b'~', pattern @ ..] => {
                if !self.buckets.iter().any(|known| known == pattern) {
                    self.buckets.push(Bytes::copy_from_slice(pattern));
                }
            }
            _ if is("resetservices") => self.services.clear(),
            [b'%', b'S' | b's', b'~', pattern @ ..] => {
                if !self.services.iter().any(|known| known == pattern) {
                    self.services.push(Bytes::copy_from_slice(pattern));
                }
            }
            [b'+', name @ ..] => self.command(true, name)?,
            [b'-', name @ ..] => self.command(false, name)?,
            b"~*" => self.keys = Rules::all().keys,
            [b'~', pattern @ ..] => self.key(READ | WRITE, pattern)?,
            [b'%', rest @ ..] => {
                let tilde = rest.iter().position(|byte| *byte == b'~').ok_or(RuleError::Syntax)?;
                let mut kinds = 0;
                for letter in &rest[..tilde] {
                    let letter = letter.to_ascii_uppercase();
                    let known = LETTERS.into_iter().find(|(_, known)| *known == letter);
                    kinds |= known.ok_or(RuleError::Syntax)?.0;
                }
                if kinds == 0 {
                    return Err(RuleError::Syntax);
                }
                self.key(kinds, &rest[tilde + 1..])?;
            }
            b"&*" => self.channels = Rules::all().channels,
            [b'&', pattern @ ..] => {
                if self.has_all_channels() {
                    return Err(RuleError::ChannelAfterAll);
                }
                if !self.channels.iter().any(|known| known == pattern) {
                    self.channels.push(Bytes::copy_from_slice(pattern));
                }
            }
            _ => return Err(RuleError::Syntax),
        }
        Ok(())
    }

    fn key(&mut self, kinds: u8, pattern: &[u8]) -> Result<(), RuleError> {
        if self.has_all_keys() {
            return Err(RuleError::KeyAfterAll);
        }
        match self.keys.iter_mut().find(|known| known.pattern == pattern) {
            Some(known) => known.kinds |= kinds,
            None => self.keys.push(Permission { kinds, pattern: Bytes::copy_from_slice(pattern) }),
        }
        Ok(())
    }

    fn command(&mut self, allowed: bool, name: &[u8]) -> Result<(), RuleError> {
        let name = String::from_utf8(name.to_ascii_lowercase()).map_err(|_| RuleError::Unknown)?;
        if name.is_empty() {
            return Err(RuleError::Unknown);
        }
        if name == "@all" {
            (self.every, self.commands) = (allowed, Vec::new());
            return Ok(());
        }
        // A command's own word takes the place of those about its subcommands.
        let within = format!("{name}|");
        self.commands.retain(|(_, known)| *known != name && !known.starts_with(&within));
        self.commands.push((allowed, name));
        Ok(())
    }

    /// Whether a command that belongs to these categories may be run at all.
    pub(super) fn allows(&self, command: &str, categories: &[Category], args: &[Bytes]) -> bool {
        let about = |allowed: bool, name: &str| match name.strip_prefix('@') {
            Some(category) => categories.iter().any(|of| of.name() == category),
            None => match name.split_once('|') {
                _ if name == command => true,
                None => command.strip_prefix(name).is_some_and(|rest| rest.starts_with('|')),
                // Of commands without subcommands: allowed with this first argument.
                Some((name, first)) => {
                    allowed
                        && name == command
                        && args.get(1).is_some_and(|arg| arg.eq_ignore_ascii_case(first.as_bytes()))
                }
            },
        };
        let last = self.commands.iter().rev().find(|(allowed, name)| about(*allowed, name));
        last.map_or(self.every, |(allowed, _)| *allowed)
    }

    /// Writes the rules, each behind a space.
    pub(super) fn write(&self, line: &mut Vec<u8>) {
        let keys = self.key_text();
        if !keys.is_empty() {
            line.push(b' ');
            line.extend_from_slice(&keys);
        }
        if !self.has_all_channels() {
            line.extend_from_slice(b" resetchannels");
        }
        for channel in &self.channels {
            line.extend_from_slice(b" &");
            line.extend_from_slice(channel);
        }
        line.push(b' ');
        line.extend_from_slice(self.command_text().as_bytes());
    }

    /// The rules about commands.
    pub fn command_text(&self) -> String {
        let mut text = if self.every { "+@all" } else { "-@all" }.to_owned();
        for (allowed, name) in &self.commands {
            text.push_str(if *allowed { " +" } else { " -" });
            text.push_str(name);
        }
        text
    }

    /// The rules about keys.
    pub fn key_text(&self) -> Vec<u8> {
        let mut text = Vec::new();
        for key in &self.keys {
            if !text.is_empty() {
                text.push(b' ');
            }
            write_key(key, &mut text);
        }
        for bucket in &self.buckets {
            text.extend_from_slice(if text.is_empty() { b"%B~" } else { b" %B~" });
            text.extend_from_slice(bucket);
        }
        for permission in &self.services {
            text.extend_from_slice(if text.is_empty() { b"%S~" } else { b" %S~" });
            text.extend_from_slice(permission);
        }
        text
    }

    /// The rules about channels.
    pub fn channel_text(&self) -> Vec<u8> {
        let channels: Vec<Vec<u8>> =
            self.channels.iter().map(|channel| [&b"&"[..], channel].concat()).collect();
        channels.join(&b' ')
    }
}

fn write_key(key: &Permission, line: &mut Vec<u8>) {
    let plain = key.kinds == EVERYTHING && key.pattern == "*"
        || key.kinds == READ | WRITE && key.pattern != "*";
    if !plain {
        line.push(b'%');
        let letters = LETTERS.iter().filter(|(kind, _)| key.kinds & kind != 0);
        line.extend(letters.map(|(_, letter)| letter));
    }
    line.push(b'~');
    line.extend_from_slice(&key.pattern);
}
