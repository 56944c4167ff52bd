//! What a Sentinel client may send: the commands of the Sentinel port, and those that need no rule.

use crate::resp::conn::Conn;
use crate::resp::table::Spec;
use base::Bytes;
use state::keyspace::channel::is_event_channel;
use state::redis::args::is;

/// Whether the Sentinel port has a command.
pub fn is_on_port(spec: &Spec) -> bool {
    let family = spec.name.split('|').next().unwrap_or_default();
    is_open_on_port(spec)
        || matches!(family, "auth" | "command" | "hello" | "quit")
        || matches!(spec.name, "acl|whoami" | "client|info" | "client|kill" | "client|list")
}

/// Whether a request only finds the nodes or hears of them, which every user may.
///
/// StackExchange.Redis takes a server that answers SENTINEL for a Sentinel, unless `INFO server` then
/// names another mode. Without a rule, that section has only the version and the mode.
pub fn is_discovery(spec: &Spec, args: &[Bytes]) -> bool {
    let are_events = |names: &[Bytes]| names.iter().all(|name| is_event_channel(name));
    match (spec.name, args) {
        ("sentinel" | "role", _) => true,
        ("info", [_, section]) => is(section, "replication") || is(section, "server"),
        ("subscribe" | "unsubscribe", [_, names @ ..]) => are_events(names),
        _ => false,
    }
}

/// Whether a request needs no rule. The Sentinel port delivers no message of an application, so any
/// subscription is harmless there.
pub fn needs_no_rule(conn: &Conn, spec: &Spec, args: &[Bytes]) -> bool {
    is_discovery(spec, args) || conn.is_of_sentinel && is_open_on_port(spec)
}

fn is_open_on_port(spec: &Spec) -> bool {
    matches!(spec.name, "info" | "ping" | "role" | "sentinel")
        || matches!(spec.name, "psubscribe" | "punsubscribe" | "subscribe" | "unsubscribe")
        || matches!(spec.name, "client|getname" | "client|id" | "client|setinfo" | "client|setname")
}
