//! Writes Redis commands to the [audit log](crate::audit). A transaction's commands are logged when
//! they are queued. Of the commands that a script calls, only the refused ones are logged.

use super::access;
use super::acl_log::Refused;
use super::sentinel_access::needs_no_rule;
use super::shared::Server;
use crate::audit::{Entry, NAMES_MAX};
use crate::audit_backlog::Kind;
use crate::resp::conn::Conn;
use crate::resp::table::{self, Spec, WRITE};
use base::{Bytes, Time};
use state::keyspace::denials::Denial;
use state::keyspace::spec::NO_AUTH;
use state::redis::args::is;
use state::users::{Category, database_name};

/// Notes a request and the one inside of it, if they are to be noted.
pub fn record(conn: &Conn, server: &Server, now: Time, args: &[Bytes]) {
    let Ok(spec) = table::find(args) else { return };
    if command(conn, server, now, spec, args)
        && let ("underpin.once" | "lock.fenced", [_, _, _, inner @ ..]) = (spec.name, args)
        && let Ok(spec) = table::find(inner)
    {
        command(conn, server, now, spec, inner);
    }
}

/// Notes one command, if it is to be noted; whether the rules let it pass.
pub fn command(conn: &Conn, server: &Server, now: Time, spec: &Spec, args: &[Bytes]) -> bool {
    if spec.has(NO_AUTH) || !spec.takes(args.len()) {
        return false; // Logins are noted once it is known how they went.
    }
    let allowed = conn.state.admitted && access::may(conn, server, spec, args).is_ok();
    let is_skipped = server.options.policy.audit_skips_key_writes;
    let kind = if is_change(spec, args) { Kind::Change } else { Kind::Routine };
    if !allowed
        || kind == Kind::Change
        || spec.has(WRITE) && !is_skipped
        || Category::of(spec.name).contains(&Category::Dangerous)
            && !needs_no_rule(conn, spec, args)
    {
        let about = about(spec, args);
        Entry { about, kind, ..entry(conn, now, spec.name, allowed) }.note(&server.options.policy);
    }
    allowed
}

/// Records a command that a script was not allowed to call, here and in ACL LOG.
pub fn denied_in_script(conn: &Conn, server: &mut Server, now: Time, denial: &Denial) {
    let Denial { command, bucket, reason, object } = denial;
    let words = Vec::from_iter(command.split(|it| *it == b'|').map(Bytes::copy_from_slice));
    let Ok(spec) = table::find(&words) else { return };
    let reason = ["key", "channel"].into_iter().find(|it| it == reason);
    let about = Vec::from_iter(reason.map(|_| &object[..]));
    let bucket = database_name(*bucket).or(Some(conn.state.bucket()));
    Entry { about, bucket, ..entry(conn, now, spec.name, false) }.note(&server.options.policy);
    let (reason, user) = (reason.unwrap_or("command"), &conn.state.user);
    server.note_refusal(conn, now, Refused { reason, context: "lua", user, object });
}

/// Records an attempt to log in as this user.
pub fn login(conn: &Conn, server: &Server, now: Time, user: &[u8], right: bool) {
    Entry { user, ..entry(conn, now, "auth", right) }.note(&server.options.policy);
}

/// Whether a request is an administrative change. Monitoring, backups and the web page send other
/// commands of `@admin` every few seconds, so that category does not tell.
fn is_change(spec: &Spec, args: &[Bytes]) -> bool {
    let is_one_of = |at: usize, words: &[&str]| {
        args.get(at).is_some_and(|given| words.iter().any(|word| is(given, word)))
    };
    match spec.name {
        "acl|deluser" | "acl|setuser" | "client|kill" | "client|pause" | "client|unpause"
        | "config|set" | "flushall" | "flushdb" | "function|delete" | "function|flush"
        | "function|load" | "function|restore" | "id.create" | "id.epoch" | "id.skip"
        | "underpin.replace" | "underpin.transfer" => true,
        "acl|log" => is_one_of(2, &["reset"]),
        "underpin.bucket" if is_one_of(1, &["system"]) => !is_one_of(2, &["list", "select"]),
        "underpin.bucket" => !is_one_of(1, &["held", "limits", "list"]),
        "underpin.node" => !is_one_of(1, &["risks"]),
        "underpin.recover" | "underpin.shard" => !is_one_of(1, &["list", "locate", "plan"]),
        _ => false,
    }
}

/// What a request is about: keys, or the name of a user, a bucket, a lock, a namespace, a path or a
/// parameter.
fn about<'a>(spec: &Spec, args: &'a [Bytes]) -> Vec<&'a [u8]> {
    if spec.name == "config|set" {
        return args[2..].iter().step_by(2).take(NAMES_MAX).map(|name| &name[..]).collect();
    }
    let named = match spec.name {
        "acl|setuser" | "acl|deluser" | "underpin.bucket" | "underpin.watch" => args.get(2),
        "underpin.tree" => args.get(1),
        name if name.starts_with("lock.") || name.starts_with("id.") => args.get(1),
        _ => None,
    };
    named.into_iter().chain(spec.keys_of(args)).take(NAMES_MAX).map(|name| &name[..]).collect()
}

fn entry<'a>(conn: &'a Conn, now: Time, command: &'static str, allowed: bool) -> Entry<'a> {
    Entry {
        at: now.wall,
        user: &conn.state.user,
        login: None,
        client: &conn.address,
        protocol: if conn.origin.http { "http" } else { "resp" },
        command,
        bucket: Some(conn.state.bucket()),
        about: Vec::new(),
        allowed,
        kind: Kind::Routine,
    }
}
