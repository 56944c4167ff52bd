//! Commands that carry their user's ACL rules.
//!
//! The gateway checks a client's own command. Only the leader that runs a script knows what the script
//! calls, and that may be another node. The rules therefore travel in front of the command:
//!
//! ```text
//! "\0under" "user alice on ~app:* -@all +@read +eval"    EVAL "return redis.call('GET', ARGV[1])" 0 x
//! ```
//!
//! A client cannot send this prefix, because the gateway finds it in no table.

use super::args::is;
use crate::keyspace::spec::{CONNECTION, FAST, Group, READ, Spec};
use crate::keyspace::{BUCKETS, Bucket};
use crate::users::{Denied, User, database_name};
use base::Bytes;

const UNDER: &[u8] = b"\0under";

/// What these rules call the bucket that a script begins in, unless that is a database: a leader knows no
/// names of buckets, and a script can select only databases.
const BEGUN_IN: &[u8] = b".";
/// What no bucket is called.
const NOWHERE: &[u8] = b"-";

/// The name under which the rules that came with a script know a bucket.
pub(super) fn name(bucket: Bucket) -> &'static [u8] {
    database_name(bucket).unwrap_or(BEGUN_IN)
}

/// The command with the rules of whoever asks for it in the bucket of this name.
pub fn as_user(user: &User, bucket: &[u8], args: &[Bytes]) -> Vec<Bytes> {
    let mut bare = User { seals: Vec::new(), ..user.clone() };
    let sets = std::iter::once(&mut bare.root).chain(&mut bare.selectors);
    for rules in sets.filter(|rules| !rules.buckets.is_empty()) {
        let databases = (0..BUCKETS).map(Bucket).map(name).filter(|name| rules.holds_in(name));
        let first = if rules.holds_in(bucket) { BEGUN_IN } else { NOWHERE };
        rules.buckets = databases.chain([first]).map(Bytes::from_static).collect();
    }
    let mut all = vec![Bytes::from_static(UNDER), bare.line().into()];
    all.extend_from_slice(args);
    all
}

/// Whether a command carries its user's rules.
pub fn has_rules(args: &[Bytes]) -> bool {
    split(args).0.is_some()
}

/// The rules, if there are some, and the command.
pub(super) fn split(args: &[Bytes]) -> (Option<&Bytes>, &[Bytes]) {
    match args {
        [mark, rules, rest @ ..] if mark == UNDER => (Some(rules), rest),
        _ => (None, args),
    }
}

/// Whom the rules are about. Rules that make no sense here allow nothing.
pub(super) fn user(rules: &Bytes) -> User {
    User::of_line(rules).unwrap_or_default()
}

/// Commands that scripts have besides those of the table, as rules see them.
pub(super) fn about_no_key(args: &[Bytes]) -> Option<Spec<()>> {
    let known = ["echo", "keys", "ping", "scan", "select", "time"].into_iter();
    let name = known.into_iter().find(|name| args.first().is_some_and(|arg| is(arg, name)))?;
    let flags = match name {
        "keys" | "scan" => READ,
        "time" => FAST,
        _ => CONNECTION | FAST,
    };
    let (keys, group) = ((0, 0, 0), Group::Connection);
    Some(Spec { name, arity: -1, flags, keys, group, since: "", summary: "", run: () })
}

/// What a script is told that may not do something, in Redis' words.
pub(super) fn denied(denied: &Denied) -> &'static str {
    match denied {
        Denied::Command(_) => {
            "ERR The user executing the script can't run this command or subcommand"
        }
        Denied::Key(_) => {
            "ERR The user executing the script can't access at least one of the keys mentioned in the \
             command arguments"
        }
        Denied::Channel(_) => {
            "ERR The user executing the script can't publish to the channel mentioned in the command"
        }
        Denied::Sort("BY") => "ERR BY option of SORT denied due to insufficient ACL permissions.",
        Denied::Sort(_) => "ERR GET option of SORT denied due to insufficient ACL permissions.",
    }
}
