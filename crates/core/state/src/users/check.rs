//! The one place where it is decided whether a user may do something.

use super::keyless::needs_no_key;
use super::rule::{EVERYTHING, IDS, LOCKS, READ, Rules, TREE, VIEW, WRITE};
use super::{Category, User};
use crate::keyspace::glob::{self, literal};
use crate::keyspace::spec;
use crate::keyspace::spec::{Spec, is};
use base::Bytes;
use base::key::prefix_end;

/// What a user may not do. Of several reasons the greatest is told, as in Redis.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Denied {
    /// Run this command.
    Command(&'static str),
    /// Do this with this key, lock, namespace or path.
    Key(Bytes),
    /// Hear this channel, or say something on it.
    Channel(Bytes),
    /// See keys that an option of SORT may name.
    Sort(&'static str),
}

impl Denied {
    /// What kind of thing is refused, and its name, as `ACL LOG` has them.
    pub fn reason_and_object(&self) -> (&'static str, &[u8]) {
        match self {
            Denied::Command(name) => ("command", name.as_bytes()),
            Denied::Key(key) => ("key", key),
            Denied::Channel(channel) => ("channel", channel),
            Denied::Sort(option) => ("key", option.as_bytes()),
        }
    }
}

/// What is done with a path of the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathAccess {
    /// Its node is read, with the names of its children.
    Read,
    /// All below it is read too.
    Below,
    /// Its node is made, changed or deleted.
    Write,
    /// A node is made whose path is this one and a number.
    Numbered,
}

/// The command that stands in rules for all requests of the tree.
const TREE_COMMAND: &str = "underpin.tree";

impl User {
    /// Whether the user may run a command with these arguments in the bucket of this name.
    pub fn may<R>(&self, spec: &Spec<R>, args: &[Bytes], bucket: &[u8]) -> Result<(), Denied> {
        if self.is_free() || spec.has(spec::NO_AUTH) {
            return Ok(());
        }
        match (spec.name, args) {
            (TREE_COMMAND, [_, path]) => self.may_in_tree(PathAccess::Read, path),
            (TREE_COMMAND, [_, path, ..]) => self.may_in_tree(PathAccess::Write, path),
            _ => self.by_any(|rules| rules.may(spec, args, bucket)),
        }
    }

    /// Whether the user may do this in the tree.
    pub fn may_in_tree(&self, reach: PathAccess, path: &[u8]) -> Result<(), Denied> {
        self.by_any(|rules| rules.may_in_tree(reach, path))
    }

    /// It is enough that one set of rules allows all of it.
    fn by_any(&self, may: impl Fn(&Rules) -> Result<(), Denied>) -> Result<(), Denied> {
        let Err(mut denied) = may(&self.root) else { return Ok(()) };
        for selector in &self.selectors {
            let Err(other) = may(selector) else { return Ok(()) };
            denied = denied.max(other);
        }
        Err(denied)
    }
}

/// Refuses a key, or what is named like one, unless it is allowed.
fn key(allowed: bool, name: &[u8]) -> Result<(), Denied> {
    if allowed { Ok(()) } else { Err(Denied::Key(Bytes::copy_from_slice(name))) }
}

impl Rules {
    fn may<R>(&self, spec: &Spec<R>, args: &[Bytes], bucket: &[u8]) -> Result<(), Denied> {
        if !self.allows(spec.name, Category::of(spec.name), args) {
            return Err(Denied::Command(spec.name));
        }
        let arg = |at: usize| args.get(at).map_or(&b""[..], |arg| arg);
        let (here, everywhere) = (self.holds_in(bucket), self.buckets.is_empty());
        let begun = |prefix: &[u8]| key(here && self.covers_prefix(READ, prefix), prefix);
        match spec.name {
            "lock.scan" => key(self.covers(LOCKS, &searched(args)), &searched(args)),
            name if name.starts_with("lock.") => key(self.has(LOCKS, arg(1)), arg(1)),
            "id.names" | "id.epoch" => key(self.covers(IDS, b""), b"*"),
            name if name.starts_with("id.") => {
                let name = args.get(1).map_or(&b"default"[..], |name| name);
                key(self.has(IDS, name), name)
            }
            "keys" => key(here && self.covers(READ, arg(1)), arg(1)),
            "scan" => key(here && self.covers(READ, &searched(args)), &searched(args)),
            "dbsize" | "randomkey" | "underpin.copy" => key(here && self.covers(READ, b""), b"*"),
            // They show keys of all buckets: in requests, or as the bounds of shards.
            "monitor" | "slowlog|get" | "underpin.moment" | "underpin.shard" => {
                key(everywhere && self.covers(READ, b""), b"*")
            }
            "flushdb" => key(here && self.covers(WRITE, b""), b"*"),
            "flushall" => key(everywhere && self.covers(WRITE, b""), b"*"),
            "underpin.bucket" if is(arg(1), "list") || is(arg(1), "limits") => Ok(()),
            "underpin.bucket" if is(arg(1), "held") => begun(b""),
            "underpin.bucket" if is(arg(1), "create") => key(self.holds_in(arg(2)), arg(2)),
            // A limit evicts keys, which a user who makes backups with this command must not do.
            "underpin.bucket"
                if is(arg(1), "limit") && !self.allows("del", Category::of("del"), &[]) =>
            {
                Err(Denied::Command("del"))
            }
            "underpin.bucket" => {
                // A number may be any bucket's.
                let named = everywhere || arg(2).first().is_some_and(u8::is_ascii_alphabetic);
                key(named && self.holds_in(arg(2)) && self.covers(WRITE, b""), arg(2))
            }
            "underpin.range" => key(here && self.covers_range(arg(1), arg(2)), arg(1)),
            "underpin.guard" => args[1..].iter().try_for_each(|prefix| begun(prefix)),
            "underpin.watch" if is(arg(1), "prefix") => begun(arg(2)),
            "underpin.watch" => key(here && self.has(READ, arg(2)), arg(2)),
            "client|tracking" if args.iter().any(|word| is(word, "bcast")) => {
                // It tells of keys in every database.
                let mut prefixes = behind(args, "prefix").peekable();
                key(everywhere && (prefixes.peek().is_some() || self.covers(READ, b"")), b"*")?;
                prefixes.try_for_each(|prefix| begun(prefix))
            }
            "publish" | "spublish" => self.may_hear(&args[1..args.len().min(2)], glob::matches),
            "subscribe" | "ssubscribe" => self.may_hear(&args[1..], glob::matches),
            // A pattern must be one of the user's own, since it could match more.
            "psubscribe" => self.may_hear(&args[1..], |own, asked| own == b"*" || own == asked),
            "sunsubscribe" => Ok(()),
            name if spec.keys == (0, 0, 0) && !spec.has(spec::MOVABLE) => {
                key(needs_no_key(name) || everywhere && self.covers(EVERYTHING, b""), b"*")
            }
            name => {
                self.may_by_options(name, args)?;
                let mut keys = spec.keys_of(args).enumerate();
                keys.try_for_each(|(at, name)| {
                    key(here && self.has(access(spec, at, args), name), name)
                })
            }
        }
    }

    /// Some commands have options that lead to other keys or to another database.
    fn may_by_options(&self, name: &str, args: &[Bytes]) -> Result<(), Denied> {
        let from = |at: usize| args.get(at..).unwrap_or_default();
        let database = |number: &Bytes| key(self.holds_in(number), &args[1]);
        match name {
            "move" => from(2).iter().try_for_each(database),
            "copy" => behind(from(3), "db").try_for_each(database),
            "sort" | "sort_ro" if !self.covers(READ, b"") => {
                if behind(from(2), "by").any(|pattern| pattern.contains(&b'*')) {
                    return Err(Denied::Sort("BY"));
                }
                behind(from(2), "get").next().map_or(Ok(()), |_| Err(Denied::Sort("GET")))
            }
            _ => Ok(()),
        }
    }

    fn may_hear(&self, names: &[Bytes], fits: fn(&[u8], &[u8]) -> bool) -> Result<(), Denied> {
        let foreign = names.iter().find(|name| !self.channels.iter().any(|own| fits(own, name)));
        foreign.map_or(Ok(()), |name| Err(Denied::Channel(name.clone())))
    }

    fn may_in_tree(&self, reach: PathAccess, path: &[u8]) -> Result<(), Denied> {
        let reads = || self.has(TREE, path) || self.has(VIEW, path);
        let (category, allowed) = match reach {
            PathAccess::Read => (Category::Read, reads()),
            PathAccess::Below => {
                let below = [path.strip_suffix(b"/").unwrap_or(path), b"/"].concat();
                let all = self.covers_prefix(TREE, &below) || self.covers_prefix(VIEW, &below);
                (Category::Read, all && reads())
            }
            PathAccess::Write => (Category::Write, self.has(TREE, path)),
            PathAccess::Numbered => {
                let ends = [b"0000000000", b"9999999999"];
                (Category::Write, ends.iter().all(|end| self.has(TREE, &[path, &end[..]].concat())))
            }
        };
        match self.allows(TREE_COMMAND, &[category, Category::Fast], &[]) {
            true => key(allowed, path),
            false => Err(Denied::Command(TREE_COMMAND)),
        }
    }

    /// Whether the rules about keys hold in the bucket of this name.
    pub(crate) fn holds_in(&self, bucket: &[u8]) -> bool {
        self.buckets.is_empty() || self.buckets.iter().any(|own| glob::matches(own, bucket))
    }

    /// Whether all these kinds of access are allowed by one of the patterns that match.
    fn has(&self, kinds: u8, name: &[u8]) -> bool {
        let allows = |key: &super::Permission| {
            // A rule about locks, ids or paths tells nothing of a key, not even whether it is there.
            (kinds != 0 || key.kinds & (READ | WRITE) != 0)
                && key.kinds & kinds == kinds
                && (key.pattern == "*" || glob::matches(&key.pattern, name))
        };
        self.keys.iter().any(allows)
    }

    /// Whether everything is allowed that such a pattern could match: one of the user's own has no more
    /// in it than a beginning, and the pattern begins so. An empty one stands for everything.
    fn covers(&self, kinds: u8, pattern: &[u8]) -> bool {
        self.covers_prefix(kinds, &literal(pattern))
    }

    fn covers_prefix(&self, kinds: u8, prefix: &[u8]) -> bool {
        self.prefixes(kinds).any(|own| prefix.starts_with(&own))
    }

    /// Whether all may be read between two bounds of UNDERPIN.RANGE. Its MATCH does not help: a page ends
    /// with the next key, whether that matches or not.
    fn covers_range(&self, start: &[u8], end: &[u8]) -> bool {
        self.prefixes(READ).any(|own| {
            let inside = |bound: &[u8]| bound.get(1..).unwrap_or_default().starts_with(&own);
            let just_behind =
                prefix_end(&own).is_some_and(|next| end.strip_prefix(b"(") == Some(&next[..]));
            inside(start) && (inside(end) || just_behind)
        })
    }

    /// The beginnings behind which everything is allowed.
    fn prefixes(&self, kinds: u8) -> impl Iterator<Item = Vec<u8>> {
        let escapes =
            |own: &[u8]| own.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 1;
        self.keys.iter().filter(move |key| key.kinds & kinds == kinds).filter_map(move |key| {
            let own = key.pattern.strip_suffix(b"*").filter(|own| !escapes(own))?;
            Some(literal(own)).filter(|begins| begins.len() == unescaped(own))
        })
    }
}

/// Every word that follows an option.
fn behind<'a>(args: &'a [Bytes], option: &'a str) -> impl Iterator<Item = &'a Bytes> {
    args.windows(2).filter(move |two| is(&two[0], option)).map(|two| &two[1])
}

/// How many bytes a pattern has if each stands for itself.
fn unescaped(pattern: &[u8]) -> usize {
    let (mut count, mut at) = (0, 0);
    while at < pattern.len() {
        at += if pattern[at] == b'\\' && at + 1 < pattern.len() { 2 } else { 1 };
        count += 1;
    }
    count
}

/// The pattern that a walk asks for; none: everything.
fn searched(args: &[Bytes]) -> Bytes {
    let options = args.get(2..).unwrap_or_default().chunks(2);
    let last = options.filter(|two| two.len() == 2 && is(&two[0], "match")).last();
    last.map(|two| two[1].clone()).unwrap_or_default()
}

/// What a command does with its key number `at`, as Redis' own table has it: 0 if it only tells whether
/// or how large it is, so that any rule about the key will do.
fn access<R>(spec: &Spec<R>, at: usize, args: &[Bytes]) -> u8 {
    let both = READ | WRITE;
    match spec.name {
        "exists" | "hexists" | "hlen" | "hstrlen" | "llen" | "memory|usage" | "object|encoding"
        | "object|freq" | "object|idletime" | "object|refcount" | "scard" | "sismember"
        | "strlen" | "touch" | "type" | "xlen" | "zcard" | "watch" => 0,
        "append"
        | "del"
        | "expire"
        | "expireat"
        | "geoadd"
        | "hdel"
        | "hexpire"
        | "hexpireat"
        | "hpersist"
        | "hpexpire"
        | "hpexpireat"
        | "hsetex"
        | "msetex"
        | "xackdel"
        | "xdelex"
        | "hmset"
        | "hset"
        | "hsetnx"
        | "linsert"
        | "lpush"
        | "lpushx"
        | "lrem"
        | "lset"
        | "ltrim"
        | "mset"
        | "msetnx"
        | "persist"
        | "pexpire"
        | "pexpireat"
        | "pfadd"
        | "psetex"
        | "restore"
        | "rpush"
        | "rpushx"
        | "sadd"
        | "setex"
        | "setnx"
        | "setrange"
        | "srem"
        | "unlink"
        | "xack"
        | "xadd"
        | "xautoclaim"
        | "xclaim"
        | "xdel"
        | "xgroup|create"
        | "xgroup|createconsumer"
        | "xgroup|delconsumer"
        | "xgroup|destroy"
        | "xgroup|setid"
        | "xsetid"
        | "xtrim"
        | "zadd"
        | "zrem"
        | "zremrangebylex"
        | "zremrangebyrank"
        | "zremrangebyscore" => WRITE,
        "xreadgroup" => READ,
        "copy" | "sort" | "georadius" | "georadiusbymember" => {
            // `keys_of` has the key that is stored first, if there is one, but for COPY.
            let stored = if spec.name == "copy" { 1 } else { 0 };
            let target = at == stored && spec.keys_of(args).count() > 1;
            if target { WRITE } else { READ }
        }
        "pfmerge" | "blmove" | "brpoplpush" | "lmove" | "rename" | "renamenx" | "rpoplpush"
        | "smove"
            if at > 0 =>
        {
            if spec.name == "pfmerge" {
                READ
            } else {
                WRITE
            }
        }
        "bitop" | "geosearchstore" | "sdiffstore" | "sinterstore" | "sunionstore"
        | "zdiffstore" | "zinterstore" | "zrangestore" | "zunionstore" => {
            if at == 0 {
                WRITE
            } else {
                READ
            }
        }
        _ if spec.has(spec::WRITE) => both,
        _ if spec.has(spec::READ) => READ,
        _ => both,
    }
}

#[cfg(test)]
mod tests {
    use super::super::words;
    use super::*;
    use crate::redis::table;

    fn may(rules: &str, command: &str) -> Result<(), Denied> {
        let mut user = User::new(b"x");
        words(rules.as_bytes()).into_iter().for_each(|word| user.take(word).expect("a rule"));
        let args: Vec<Bytes> =
            command.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        user.may(table::find(&args).expect("a command"), &args, b"0")
    }

    fn key(name: &'static str) -> Result<(), Denied> {
        Err(Denied::Key(Bytes::from_static(name.as_bytes())))
    }

    #[test]
    fn the_last_word_about_a_command_counts() {
        assert_eq!(may("~* +@read -get", "GET a"), Err(Denied::Command("get")));
        assert_eq!(may("~* -get +@read", "GET a"), Ok(()));
        assert_eq!(may("~* +@all -object +object|freq", "OBJECT FREQ a"), Ok(()));
        let refused = Err(Denied::Command("object|encoding"));
        assert_eq!(may("~* +@all -object +object|freq", "OBJECT ENCODING a"), refused);
    }

    #[test]
    fn reading_and_writing_keys_is_no_right_to_administer() {
        for (command, name) in [
            ("ACL SETUSER x +@all", "acl|setuser"),
            ("ACL DELUSER y", "acl|deluser"),
            ("UNDERPIN.USERS", "underpin.users"),
        ] {
            for rules in ["~* +@read +@write", "~* +@all -@admin", "~* +@all -@dangerous"] {
                assert_eq!(may(rules, command), Err(Denied::Command(name)), "{rules}");
            }
            assert_eq!(may("+@admin", command), Ok(()));
        }
    }

    #[test]
    fn every_key_counts_and_reading_is_not_writing() {
        assert_eq!(may("~a* +@all", "MGET a ab b"), key("b"));
        assert_eq!(may("%R~a +@all", "GET a"), Ok(()));
        assert_eq!(may("%R~a +@all", "SET a 1"), key("a"));
        assert_eq!(may("%W~a +@all", "SET a 1"), key("a"), "SET may answer the old value");
        assert_eq!(may("%W~a +@all", "DEL a"), Ok(()));
        assert_eq!(may("%R~a %W~b +@all", "SINTERSTORE b a"), Ok(()));
        assert_eq!(may("%R~a %W~b +@all", "SINTERSTORE a b"), key("a"));
        assert_eq!(may("%R~a %W~b +@all", "SORT a STORE b"), Ok(()));
        assert_eq!(may("%R~a +@all (%W~a +set)", "DEL a"), key("a"));
    }

    #[test]
    fn options_that_name_other_keys_need_all() {
        assert_eq!(may("~a +@all", "SORT a BY w_*"), Err(Denied::Sort("BY")));
        assert_eq!(may("~a +@all", "SORT a GET #"), Err(Denied::Sort("GET")));
        assert_eq!(may("~a +@all", "SORT a BY nosort"), Ok(()));
        assert_eq!(may("%R~* ~a +@all", "SORT_RO a BY w_* GET #"), Ok(()));
        assert_eq!(may("~a* +@all", "FLUSHALL"), key("*"));
    }

    #[test]
    fn a_new_command_without_keys_needs_all_of_them() {
        let new = Spec { name: "new", ..*table::command(b"flushdb").expect("a command") };
        for (rules, allowed) in [("~a*", false), ("%R~*", false), ("~* %B~0", false), ("~*", true)]
        {
            let user = User::of_line(format!("user x {rules} +@all").as_bytes()).expect("a user");
            assert_eq!(user.may(&new, &[Bytes::new()], b"0").is_ok(), allowed, "{rules}");
        }
    }

    #[test]
    fn locks_have_names_of_their_own() {
        assert_eq!(may("~jobs +@all", "LOCK.SHOW jobs"), key("jobs"));
        assert_eq!(may("%L~jobs +@all", "LOCK.SHOW jobs"), Ok(()));
        assert_eq!(may("~* +@all", "LOCK.SHOW jobs"), Ok(()));
        assert_eq!(may("%L~jobs +@all", "GET jobs"), key("jobs"));
    }

    #[test]
    fn a_walk_must_stay_within_what_is_allowed() {
        let covers = |own: &str, pattern: &str| {
            let mut rules = Rules::default();
            rules.take(format!("~{own}").as_bytes()).expect("a rule");
            rules.covers(READ, pattern.as_bytes())
        };
        assert!(covers("app:*", "app:*") && covers("app:*", "app:x[12]") && covers("*", ""));
        assert!(!covers("app:*", "") && !covers("app:*", "ap*") && !covers("app:*", "[a]pp:*"));
        assert!(!covers("app:", "app:") && !covers("a?p:*", "app:*") && !covers("a[b]*", "a[b]c"));
        assert!(!covers("a\\*", "a\\\\x*"), "that star is no star");
        assert!(covers("a\\**", "a\\*b*") && !covers("a\\**", "a*b"));
    }
}
