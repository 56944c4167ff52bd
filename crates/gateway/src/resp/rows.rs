//! More rows of the table of commands: channels, and what programs ask of a server.

use super::table::{Run, Spec};
use super::{acl, channels, config, local, monitor, multi, pause, server, status, traces};
use super::{latency, slowlog, tracking, walk};
use Group::{Connection, Generic, PubSub, Server, Underpin};
use Run::{Call, Flow, Local};
use state::redis::table::{
    ADMIN, CONNECTION, FAST, Group, LOADING, NO_SCRIPT, PUBSUB, READ, STALE, WRITE,
};

const NO_KEYS: (i8, i8, i8) = (0, 0, 0);
const ALL_KEYS: (i8, i8, i8) = (1, -1, 1);
const ANYTIME: u32 = LOADING | STALE;
const QUIET: u32 = NO_SCRIPT | ANYTIME;
const HEARS: u32 = PUBSUB | QUIET;
const OPERATES: u32 = ADMIN | NO_SCRIPT;

#[allow(clippy::too_many_arguments)]
const fn row(
    group: Group,
    name: &'static str,
    arity: i8,
    flags: u32,
    keys: (i8, i8, i8),
    since: &'static str,
    run: Run,
    summary: &'static str,
) -> Spec {
    Spec { name, arity, flags, keys, group, since, summary, run }
}

/// The rows; a family's subcommands stand anywhere.
#[rustfmt::skip] // A table reads as a table.
pub(super) const MORE: &[Spec] = &[
    // Publish and subscribe
    row(PubSub, "psubscribe", -2, HEARS, NO_KEYS, "2.0.0", Call(channels::subscribe), "Subscribes to the channels that match patterns."),
    row(PubSub, "pubsub", -2, 0, NO_KEYS, "2.8.0", Local(local::help), "Inspects subscriptions."),
    row(PubSub, "pubsub|channels", -2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(channels::names), "Lists the channels that have subscribers."),
    row(PubSub, "pubsub|help", 2, ANYTIME, NO_KEYS, "6.2.0", Local(local::help), "Shows this."),
    row(PubSub, "pubsub|numpat", 2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(channels::patterns), "Counts the patterns that have subscribers."),
    row(PubSub, "pubsub|numsub", -2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(channels::counts), "Counts the subscribers of channels."),
    row(PubSub, "pubsub|shardchannels", -2, PUBSUB | ANYTIME, NO_KEYS, "7.0.0", Call(channels::names), "Lists the sharded channels that have subscribers."),
    row(PubSub, "pubsub|shardnumsub", -2, PUBSUB | ANYTIME, NO_KEYS, "7.0.0", Call(channels::counts), "Counts the subscribers of sharded channels."),
    row(PubSub, "punsubscribe", -1, HEARS, NO_KEYS, "2.0.0", Call(channels::unsubscribe), "Unsubscribes from patterns."),
    row(PubSub, "ssubscribe", -2, HEARS, ALL_KEYS, "7.0.0", Call(channels::subscribe), "Subscribes to sharded channels."),
    row(PubSub, "subscribe", -2, HEARS, NO_KEYS, "2.0.0", Call(channels::subscribe), "Hears channels."),
    row(PubSub, "sunsubscribe", -1, HEARS, ALL_KEYS, "7.0.0", Call(channels::unsubscribe), "Unsubscribes from sharded channels."),
    row(PubSub, "unsubscribe", -1, HEARS, NO_KEYS, "2.0.0", Call(channels::unsubscribe), "Unsubscribes from channels."),
    // Connections
    row(Connection, "client|caching", 3, QUIET | CONNECTION, NO_KEYS, "6.0.0", Call(tracking::caching), "Sets whether the keys of the next request are tracked."),
    row(Connection, "client|getredir", 2, QUIET | CONNECTION, NO_KEYS, "6.0.0", Local(tracking::getredir), "Returns the client that receives this connection's invalidations."),
    row(Connection, "client|no-touch", 3, QUIET | CONNECTION, NO_KEYS, "7.2.0", Local(server::switch), "Accepted; access times are not recorded."),
    row(Connection, "client|pause", -3, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "3.0.0", Local(pause::pause), "Pauses this node's clients."),
    row(Connection, "client|tracking", -3, QUIET | CONNECTION, NO_KEYS, "6.0.0", Call(tracking::tracking), "Turns invalidation messages for client-side caching on or off."),
    row(Connection, "client|trackinginfo", 2, QUIET | CONNECTION, NO_KEYS, "6.2.0", Local(tracking::info), "Returns this connection's tracking settings."),
    row(Connection, "client|unblock", -3, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "5.0.0", Flow(pause::unblock), "Unblocks a blocked client of this node."),
    row(Connection, "client|unpause", 2, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "6.2.0", Local(pause::unpause), "Resumes this node's paused clients."),
    // The server
    row(Server, "acl", -2, 0, NO_KEYS, "6.0.0", Local(local::help), "Manages users and their permissions."),
    row(Server, "acl|cat", -2, QUIET, NO_KEYS, "6.0.0", Local(acl::cat), "Lists the categories, or the commands of one."),
    row(Server, "acl|dryrun", -4, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(acl::dryrun), "Checks whether a user may run a command."),
    row(Server, "acl|genpass", -2, QUIET, NO_KEYS, "6.0.0", Local(acl::genpass), "Generates a random password."),
    row(Server, "acl|getuser", 3, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(acl::getuser), "Returns a user's rules."),
    row(Server, "acl|help", 2, ANYTIME, NO_KEYS, "6.0.0", Local(local::help), "Shows this."),
    row(Server, "acl|list", 2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(acl::list), "Lists the users with their rules."),
    row(Server, "acl|log", -2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(acl::log), "Lists the requests that this node has denied."),
    row(Server, "acl|users", 2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(acl::users), "The users' names."),
    row(Server, "acl|whoami", 2, QUIET, NO_KEYS, "6.0.0", Local(acl::whoami), "The user of this connection."),
    row(Server, "bgrewriteaof", 1, OPERATES, NO_KEYS, "1.0.0", Local(server::rewrite), "Accepted; there is nothing to rewrite."),
    row(Server, "bgsave", -1, OPERATES, NO_KEYS, "1.0.0", Local(server::bgsave), "Accepted; every acknowledged write is already on disk."),
    row(Server, "config|resetstat", 2, OPERATES | ANYTIME, NO_KEYS, "2.0.0", Local(config::resetstat), "Resets the statistics."),
    row(Server, "config|rewrite", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.0", Local(config::rewrite), "Refused: changed settings last only until the node stops."),
    row(Server, "config|set", -4, OPERATES | ANYTIME, NO_KEYS, "2.0.0", Call(config::set), "Changes settings of this node."),
    row(Server, "debug", -2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(local::help), "Commands for test suites."),
    row(Server, "debug|error", 3, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(server::debug_error), "Returns this error."),
    row(Server, "debug|help", 2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(local::help), "Shows this."),
    row(Server, "debug|jmap", 2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(server::done), "Accepted; does nothing."),
    row(Server, "debug|quicklist-packed-threshold", 3, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(server::done), "Accepted; does nothing."),
    row(Server, "debug|reload", -2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(server::done), "Accepted; every acknowledged write is already durable."),
    row(Server, "debug|set-active-expire", 3, OPERATES | ANYTIME, NO_KEYS, "3.0.0", Local(server::done), "Accepted; keys expire on time in any case."),
    row(Server, "debug|sleep", 3, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Flow(pause::debug_sleep), "Delays this connection."),
    row(Server, "failover", -1, OPERATES | STALE, NO_KEYS, "6.2.0", Local(server::failover), "Refused: there is no single master."),
    row(Server, "lastsave", 1, LOADING | STALE | FAST, NO_KEYS, "1.0.0", Local(server::lastsave), "Returns the current time, since every acknowledged write is on disk."),
    row(Server, "latency", -2, 0, NO_KEYS, "2.8.13", Local(local::help), "Inspects latency events."),
    row(Server, "latency|doctor", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::doctor), "Describes the latency events."),
    row(Server, "latency|graph", 3, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::graph), "Draws an event's samples as bars."),
    row(Server, "latency|help", 2, ANYTIME, NO_KEYS, "2.8.13", Local(local::help), "Shows this."),
    row(Server, "latency|histogram", -2, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(latency::histogram), "How long commands took."),
    row(Server, "latency|history", 3, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::history), "An event's samples."),
    row(Server, "latency|latest", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::latest), "The last sample of each event."),
    row(Server, "latency|reset", -2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::reset), "Forgets events."),
    row(Server, "lolwut", -1, FAST, NO_KEYS, "5.0.0", Local(server::lolwut), "The version."),
    row(Server, "memory|doctor", 2, 0, NO_KEYS, "4.0.0", Local(server::doctor), "Points to the metrics."),
    row(Server, "memory|malloc-stats", 2, 0, NO_KEYS, "4.0.0", Local(server::doctor), "Points to the metrics."),
    row(Server, "memory|purge", 2, 0, NO_KEYS, "4.0.0", Local(server::done), "Accepted; memory is released automatically."),
    row(Server, "memory|stats", 2, 0, NO_KEYS, "4.0.0", Call(status::memory), "Returns the memory used by memtables and the row cache."),
    row(Server, "module", -2, 0, NO_KEYS, "4.0.0", Local(local::help), "About modules."),
    row(Server, "module|help", 2, ANYTIME, NO_KEYS, "5.0.0", Local(local::help), "Shows this."),
    row(Server, "module|list", 2, OPERATES, NO_KEYS, "4.0.0", Local(server::none), "Returns an empty list: modules are not supported."),
    row(Server, "module|load", -3, OPERATES, NO_KEYS, "4.0.0", Local(server::no_modules), "Refused: modules are not supported."),
    row(Server, "monitor", 1, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Flow(monitor::monitor), "Shows every request of this node's clients."),
    row(Server, "replicaof", 3, OPERATES | STALE, NO_KEYS, "5.0.0", Local(server::replicaof), "Accepted if it is NO ONE."),
    row(Server, "role", 1, QUIET | FAST, NO_KEYS, "2.8.12", Local(server::role), "Returns master: every node accepts writes."),
    row(Server, "save", 1, OPERATES, NO_KEYS, "1.0.0", Local(server::done), "Accepted; every acknowledged write is already on disk."),
    row(Server, "shutdown", -1, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(server::shutdown), "Refused: stop a node with a signal."),
    row(Server, "slaveof", 3, OPERATES | STALE, NO_KEYS, "1.0.0", Local(server::replicaof), "Accepted if it is NO ONE."),
    row(Server, "slowlog", -2, 0, NO_KEYS, "2.2.12", Local(local::help), "Inspects the slow log."),
    row(Server, "slowlog|get", -2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(slowlog::get), "The latest slow requests of this node's clients."),
    row(Server, "slowlog|help", 2, ANYTIME, NO_KEYS, "6.2.0", Local(local::help), "Shows this."),
    row(Server, "slowlog|len", 2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(slowlog::len), "Returns the length of the slow log."),
    row(Server, "slowlog|reset", 2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(slowlog::reset), "Forgets them."),
    row(Server, "swapdb", 3, WRITE | FAST, NO_KEYS, "4.0.0", Call(server::swapdb), "Refused: keys are stored under their database's number."),
    row(Generic, "waitaof", 4, NO_SCRIPT | CONNECTION, NO_KEYS, "7.2.0", Call(status::waitaof), "How many replicas have every acknowledged write on disk."),
    // Locks
    row(Underpin, "lock.scan", -2, READ, NO_KEYS, "0.2.0", Call(walk::locks), "Iterates over the names of locks."),
    // Transactions
    row(Underpin, "underpin.guard", -2, QUIET | FAST, NO_KEYS, "0.2.0", Flow(multi::guard), "Makes a transaction conditional on all keys with a prefix."),
    // Traces
    row(Underpin, "underpin.trace", -2, 0, NO_KEYS, "0.3.0", Local(local::help), "Traces requests."),
    row(Underpin, "underpin.trace|get", 3, READ, NO_KEYS, "0.3.0", Call(traces::get), "The steps of a trace, on all nodes."),
    row(Underpin, "underpin.trace|help", 2, ANYTIME, NO_KEYS, "0.3.0", Local(local::help), "Shows this."),
    row(Underpin, "underpin.trace|next", -2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(traces::wish), "Traces the next request of this connection."),
    row(Underpin, "underpin.trace|off", 2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(traces::off), "Stops tracing this connection."),
    row(Underpin, "underpin.trace|on", -2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(traces::wish), "Traces all requests of this connection."),
    // The coordination tree
    row(Underpin, "underpin.tree", -2, READ | FAST | STALE, NO_KEYS, "0.2.0", Local(acl::tree), "Whether this user may read the tree at a path, or WRITE there: OK if so."),
    // Redis' own cluster
    row(Generic, "asking", 1, FAST | CONNECTION, NO_KEYS, "3.0.0", Local(server::no_cluster), "Refused: every node serves every key."),
    row(Generic, "cluster", -2, STALE, NO_KEYS, "3.0.0", Local(server::no_cluster), "Refused: every node serves every key."),
    row(Generic, "readonly", 1, FAST | LOADING | STALE | CONNECTION, NO_KEYS, "3.0.0", Local(server::no_cluster), "Refused: every node serves every key."),
    row(Generic, "readwrite", 1, FAST | LOADING | STALE | CONNECTION, NO_KEYS, "3.0.0", Local(server::no_cluster), "Refused: every node serves every key."),
];
