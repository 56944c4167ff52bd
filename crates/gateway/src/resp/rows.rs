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
    row(PubSub, "psubscribe", -2, HEARS, NO_KEYS, "2.0.0", Call(channels::subscribe), "Hears all channels that match patterns."),
    row(PubSub, "pubsub", -2, 0, NO_KEYS, "2.8.0", Local(local::help), "About who hears what."),
    row(PubSub, "pubsub|channels", -2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(channels::names), "Channels that somebody hears."),
    row(PubSub, "pubsub|help", 2, ANYTIME, NO_KEYS, "6.2.0", Local(local::help), "Shows this."),
    row(PubSub, "pubsub|numpat", 2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(channels::patterns), "How many patterns are subscribed to."),
    row(PubSub, "pubsub|numsub", -2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(channels::counts), "How many hear some channels."),
    row(PubSub, "pubsub|shardchannels", -2, PUBSUB | ANYTIME, NO_KEYS, "7.0.0", Call(channels::names), "Sharded channels that somebody hears."),
    row(PubSub, "pubsub|shardnumsub", -2, PUBSUB | ANYTIME, NO_KEYS, "7.0.0", Call(channels::counts), "How many hear some sharded channels."),
    row(PubSub, "punsubscribe", -1, HEARS, NO_KEYS, "2.0.0", Call(channels::unsubscribe), "Hears what matches patterns no more."),
    row(PubSub, "ssubscribe", -2, HEARS, ALL_KEYS, "7.0.0", Call(channels::subscribe), "Hears sharded channels."),
    row(PubSub, "subscribe", -2, HEARS, NO_KEYS, "2.0.0", Call(channels::subscribe), "Hears channels."),
    row(PubSub, "sunsubscribe", -1, HEARS, ALL_KEYS, "7.0.0", Call(channels::unsubscribe), "Hears sharded channels no more."),
    row(PubSub, "unsubscribe", -1, HEARS, NO_KEYS, "2.0.0", Call(channels::unsubscribe), "Hears channels no more."),
    // Connections
    row(Connection, "client|caching", 3, QUIET | CONNECTION, NO_KEYS, "6.0.0", Call(tracking::caching), "Whether what the next request reads is kept by the client."),
    row(Connection, "client|getredir", 2, QUIET | CONNECTION, NO_KEYS, "6.0.0", Local(tracking::getredir), "Who is told of changed keys instead."),
    row(Connection, "client|no-touch", 3, QUIET | CONNECTION, NO_KEYS, "7.2.0", Local(server::switch), "Accepted; reads are not remembered."),
    row(Connection, "client|pause", -3, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "3.0.0", Local(pause::pause), "Lets this node's clients wait."),
    row(Connection, "client|tracking", -3, QUIET | CONNECTION, NO_KEYS, "6.0.0", Call(tracking::tracking), "Tells the client which of its keys have changed."),
    row(Connection, "client|trackinginfo", 2, QUIET | CONNECTION, NO_KEYS, "6.2.0", Local(tracking::info), "How this client is told of changed keys."),
    row(Connection, "client|unblock", -3, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "5.0.0", Flow(pause::unblock), "Ends the waiting of a client of this node."),
    row(Connection, "client|unpause", 2, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "6.2.0", Local(pause::unpause), "Lets this node's clients go on."),
    // The server
    row(Server, "acl", -2, 0, NO_KEYS, "6.0.0", Local(local::help), "About users and what they may do."),
    row(Server, "acl|cat", -2, QUIET, NO_KEYS, "6.0.0", Local(acl::cat), "The categories, or what is in one."),
    row(Server, "acl|dryrun", -4, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(acl::dryrun), "Whether a user may do something."),
    row(Server, "acl|genpass", -2, QUIET, NO_KEYS, "6.0.0", Local(acl::genpass), "A password that nobody can guess."),
    row(Server, "acl|getuser", 3, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(acl::getuser), "What a user may do."),
    row(Server, "acl|help", 2, ANYTIME, NO_KEYS, "6.0.0", Local(local::help), "Shows this."),
    row(Server, "acl|list", 2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(acl::list), "The users with their rules."),
    row(Server, "acl|log", -2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(acl::log), "What was refused on this node."),
    row(Server, "acl|users", 2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(acl::users), "The users' names."),
    row(Server, "acl|whoami", 2, QUIET, NO_KEYS, "6.0.0", Local(acl::whoami), "The user of this connection."),
    row(Server, "bgrewriteaof", 1, OPERATES, NO_KEYS, "1.0.0", Local(server::rewrite), "Accepted; there is nothing to rewrite."),
    row(Server, "bgsave", -1, OPERATES, NO_KEYS, "1.0.0", Local(server::bgsave), "Accepted; what was answered is saved."),
    row(Server, "config|resetstat", 2, OPERATES | ANYTIME, NO_KEYS, "2.0.0", Local(config::resetstat), "Counts from zero again."),
    row(Server, "config|rewrite", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.0", Local(config::rewrite), "Refused: settings that are changed last as long as the node runs."),
    row(Server, "config|set", -4, OPERATES | ANYTIME, NO_KEYS, "2.0.0", Call(config::set), "Changes settings of this node."),
    row(Server, "debug", -2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(local::help), "What test suites need."),
    row(Server, "debug|error", 3, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(server::debug_error), "Answers this error."),
    row(Server, "debug|help", 2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(local::help), "Shows this."),
    row(Server, "debug|jmap", 2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(server::done), "Accepted; does nothing."),
    row(Server, "debug|quicklist-packed-threshold", 3, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(server::done), "Accepted; does nothing."),
    row(Server, "debug|reload", -2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(server::done), "Accepted; what was answered is on the disks."),
    row(Server, "debug|set-active-expire", 3, OPERATES | ANYTIME, NO_KEYS, "3.0.0", Local(server::done), "Accepted; keys end at their time in any case."),
    row(Server, "debug|sleep", 3, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Flow(pause::debug_sleep), "Lets this connection wait."),
    row(Server, "failover", -1, OPERATES | STALE, NO_KEYS, "6.2.0", Local(server::failover), "Refused: there is no single master."),
    row(Server, "lastsave", 1, LOADING | STALE | FAST, NO_KEYS, "1.0.0", Local(server::lastsave), "Now: what was answered is saved."),
    row(Server, "latency", -2, 0, NO_KEYS, "2.8.13", Local(local::help), "About slow events."),
    row(Server, "latency|doctor", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::doctor), "The events in words."),
    row(Server, "latency|graph", 3, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::graph), "An event's samples as bars."),
    row(Server, "latency|help", 2, ANYTIME, NO_KEYS, "2.8.13", Local(local::help), "Shows this."),
    row(Server, "latency|histogram", -2, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(latency::histogram), "How long commands took."),
    row(Server, "latency|history", 3, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::history), "An event's samples."),
    row(Server, "latency|latest", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::latest), "The last sample of each event."),
    row(Server, "latency|reset", -2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(latency::reset), "Forgets events."),
    row(Server, "lolwut", -1, FAST, NO_KEYS, "5.0.0", Local(server::lolwut), "The version."),
    row(Server, "memory|doctor", 2, 0, NO_KEYS, "4.0.0", Local(server::doctor), "Where to look instead."),
    row(Server, "memory|malloc-stats", 2, 0, NO_KEYS, "4.0.0", Local(server::doctor), "Where to look instead."),
    row(Server, "memory|purge", 2, 0, NO_KEYS, "4.0.0", Local(server::done), "Accepted; memory is given back by itself."),
    row(Server, "memory|stats", 2, 0, NO_KEYS, "4.0.0", Call(status::memory), "What is in memory of the rows."),
    row(Server, "module", -2, 0, NO_KEYS, "4.0.0", Local(local::help), "About modules."),
    row(Server, "module|help", 2, ANYTIME, NO_KEYS, "5.0.0", Local(local::help), "Shows this."),
    row(Server, "module|list", 2, OPERATES, NO_KEYS, "4.0.0", Local(server::none), "Empty: there are none."),
    row(Server, "module|load", -3, OPERATES, NO_KEYS, "4.0.0", Local(server::no_modules), "Refused: there are none."),
    row(Server, "monitor", 1, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Flow(monitor::monitor), "Shows every request of this node's clients."),
    row(Server, "replicaof", 3, OPERATES | STALE, NO_KEYS, "5.0.0", Local(server::replicaof), "Accepted if it is NO ONE."),
    row(Server, "role", 1, QUIET | FAST, NO_KEYS, "2.8.12", Local(server::role), "A master: every node takes writes."),
    row(Server, "save", 1, OPERATES, NO_KEYS, "1.0.0", Local(server::done), "Accepted; what was answered is saved."),
    row(Server, "shutdown", -1, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(server::shutdown), "Refused: whoever runs a node stops it."),
    row(Server, "slaveof", 3, OPERATES | STALE, NO_KEYS, "1.0.0", Local(server::replicaof), "Accepted if it is NO ONE."),
    row(Server, "slowlog", -2, 0, NO_KEYS, "2.2.12", Local(local::help), "About slow requests."),
    row(Server, "slowlog|get", -2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(slowlog::get), "The latest slow requests of this node's clients."),
    row(Server, "slowlog|help", 2, ANYTIME, NO_KEYS, "6.2.0", Local(local::help), "Shows this."),
    row(Server, "slowlog|len", 2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(slowlog::len), "How many are kept."),
    row(Server, "slowlog|reset", 2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(slowlog::reset), "Forgets them."),
    row(Server, "swapdb", 3, WRITE | FAST, NO_KEYS, "4.0.0", Call(server::swapdb), "Refused: keys are stored under their database's number."),
    row(Generic, "waitaof", 4, NO_SCRIPT | CONNECTION, NO_KEYS, "7.2.0", Call(status::waitaof), "How many replicas have every acknowledged write on disk."),
    // Locks
    row(Underpin, "lock.scan", -2, READ, NO_KEYS, "0.2.0", Call(walk::locks), "Walks over the names of locks."),
    // Transactions
    row(Underpin, "underpin.guard", -2, QUIET | FAST, NO_KEYS, "0.2.0", Flow(multi::guard), "Lets a transaction depend on all keys that begin with something."),
    // Traces
    row(Underpin, "underpin.trace", -2, 0, NO_KEYS, "0.3.0", Local(local::help), "About the steps that requests go through."),
    row(Underpin, "underpin.trace|get", 3, READ, NO_KEYS, "0.3.0", Call(traces::get), "The steps of a trace, on all nodes."),
    row(Underpin, "underpin.trace|help", 2, ANYTIME, NO_KEYS, "0.3.0", Local(local::help), "Shows this."),
    row(Underpin, "underpin.trace|next", -2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(traces::wish), "Traces the next request of this connection."),
    row(Underpin, "underpin.trace|off", 2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(traces::off), "Traces no more."),
    row(Underpin, "underpin.trace|on", -2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(traces::wish), "Traces all requests of this connection."),
    // The coordination tree
    row(Underpin, "underpin.tree", -2, READ | FAST | STALE, NO_KEYS, "0.2.0", Local(acl::tree), "Whether this user may read the tree at a path, or WRITE there: OK if so."),
    // Redis' own cluster
    row(Generic, "asking", 1, FAST | CONNECTION, NO_KEYS, "3.0.0", Local(server::no_cluster), "Refused: any node takes any key."),
    row(Generic, "cluster", -2, STALE, NO_KEYS, "3.0.0", Local(server::no_cluster), "Refused: any node takes any key."),
    row(Generic, "readonly", 1, FAST | LOADING | STALE | CONNECTION, NO_KEYS, "3.0.0", Local(server::no_cluster), "Refused: any node takes any key."),
    row(Generic, "readwrite", 1, FAST | LOADING | STALE | CONNECTION, NO_KEYS, "3.0.0", Local(server::no_cluster), "Refused: any node takes any key."),
];
