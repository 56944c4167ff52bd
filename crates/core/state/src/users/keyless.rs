//! Commands that name no key and need no rule about one.
//!
//! A command without keys may still read or change all of them, as FLUSHDB does. So one that is neither
//! listed here nor known to `check` is for those alone who have `~*` in all buckets.

/// Whether it is enough that a user may run the command.
#[rustfmt::skip] // A list reads as a list.
pub(super) fn needs_no_key(name: &str) -> bool {
    let (family, child) = name.split_once('|').unwrap_or((name, ""));
    child == "help" || matches!(
        family,
        // The connection.
        "asking" | "client" | "command" | "echo" | "ping" | "readonly" | "readwrite" | "select"
        | "time" | "wait" | "waitaof" | "underpin.consistency" | "underpin.quorum"
        | "underpin.session" | "underpin.token" | "underpin.trace"
        // What these hold is checked by itself.
        | "discard" | "exec" | "multi" | "unwatch" | "underpin.once" | "function" | "script"
        // Channels.
        | "pubsub" | "punsubscribe" | "unsubscribe"
        // The server and the cluster.
        | "acl" | "bgrewriteaof" | "bgsave" | "cluster" | "config" | "debug" | "failover" | "info"
        | "lastsave" | "latency" | "lolwut" | "memory" | "module" | "replicaof" | "role" | "save"
        | "sentinel" | "shutdown" | "slaveof" | "slowlog" | "underpin.node" | "underpin.recover"
        | "underpin.replace" | "underpin.status" | "underpin.transfer" | "underpin.users"
    )
}
