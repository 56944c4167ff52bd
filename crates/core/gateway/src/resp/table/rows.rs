//! The rows of the commands that the gateway implements.
//!
//! # Adding a command
//!
//! A command that reads or writes keys belongs in `state::redis::table`. The gateway takes over all
//! rows of that table, and needs no change. Any other command is added here:
//!
//! 1. Add a row below, with its group, name, arity, flags, key positions, first version, handler and
//!    summary. A subcommand is named `family|subcommand`. The order of the rows does not matter.
//! 2. Name the handler in `table/handler.rs`. It is `Local` if the gateway replies by itself, `Call`
//!    if it asks the node, and `Flow` if it changes how the connection continues.
//! 3. Write its function in its family's module in `commands`, and pass it the parts that it needs in
//!    `dispatch/handlers.rs` (a `Flow` in `dispatch/execute.rs`). The compiler reports a missing arm.
//! 4. If the node's answer needs a new encoding, add a format to `reply/format.rs`.
//! 5. Give the command its ACL categories in `state::users::Category`; a test checks this. If Redis
//!    does not have it, describe it in `commands.md`.

use super::handler::{CallCommand as C, FlowCommand as F, LocalCommand as L, Run, Spec};
use state::keyspace::spec::Group::{
    Connection, Generic, PubSub, Scripting, Server, Streams, Transactions, Underpin,
};
use state::keyspace::spec::{
    ADMIN, ALLOW_BUSY, CONNECTION, DENY_OOM, FAST, Group, LOADING, NO_AUTH, NO_SCRIPT, PUBSUB,
    READ, SKIP_SLOWLOG, STALE, WRITE,
};

use Run::{Call, Flow, Local};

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

/// Stands for a request that is not a command. It is never run.
pub const NONE: Spec = row(Connection, "", 1, 0, NO_KEYS, "", Local(L::Ping), "");

/// The rows, by group.
#[rustfmt::skip] // A table reads as a table.
pub const ROWS: &[Spec] = &[
    row(Connection, "auth", -2, QUIET | FAST | NO_AUTH | ALLOW_BUSY | CONNECTION, NO_KEYS, "1.0.0", Local(L::Auth), "Authenticates the connection."),
    row(Connection, "client", -2, 0, NO_KEYS, "2.4.0", Local(L::Help), "Manages this node's connections."),
    row(Connection, "client|caching", 3, QUIET | CONNECTION, NO_KEYS, "6.0.0", Call(C::TrackingCaching), "Sets whether the keys of the next request are tracked."),
    row(Connection, "client|getname", 2, QUIET | CONNECTION, NO_KEYS, "2.6.9", Local(L::ClientGetname), "This connection's name."),
    row(Connection, "client|getredir", 2, QUIET | CONNECTION, NO_KEYS, "6.0.0", Local(L::TrackingGetredir), "Returns the client that receives this connection's invalidations."),
    row(Connection, "client|help", 2, ANYTIME | CONNECTION, NO_KEYS, "5.0.0", Local(L::Help), "Shows this."),
    row(Connection, "client|id", 2, QUIET | CONNECTION, NO_KEYS, "5.0.0", Local(L::ClientId), "This connection's number on this node."),
    row(Connection, "client|info", 2, QUIET | CONNECTION, NO_KEYS, "6.2.0", Local(L::ClientInfo), "Describes this connection."),
    row(Connection, "client|kill", -3, ADMIN | QUIET | CONNECTION, NO_KEYS, "2.4.0", Local(L::ClientKill), "Closes connections of this node."),
    row(Connection, "client|list", -2, ADMIN | QUIET | CONNECTION, NO_KEYS, "2.4.0", Local(L::ClientList), "Lists the connections of this node."),
    row(Connection, "client|no-evict", 3, ADMIN | QUIET | CONNECTION, NO_KEYS, "7.0.0", Local(L::ClientNoEvict), "Accepted; no connection is closed to save memory."),
    row(Connection, "client|no-touch", 3, QUIET | CONNECTION, NO_KEYS, "7.2.0", Local(L::AcceptSwitch), "Accepted; reads in a cache still count as uses."),
    row(Connection, "client|pause", -3, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "3.0.0", Local(L::Pause), "Pauses this node's clients."),
    row(Connection, "client|reply", 3, QUIET | CONNECTION, NO_KEYS, "3.2.0", Local(L::ClientReply), "Which requests get a reply."),
    row(Connection, "client|setinfo", 4, QUIET | CONNECTION, NO_KEYS, "7.2.0", Local(L::ClientSetinfo), "Names the client's library."),
    row(Connection, "client|setname", 3, QUIET | CONNECTION, NO_KEYS, "2.6.9", Local(L::ClientSetname), "Names this connection."),
    row(Connection, "client|tracking", -3, QUIET | CONNECTION, NO_KEYS, "6.0.0", Call(C::Tracking), "Turns invalidation messages for client-side caching on or off."),
    row(Connection, "client|trackinginfo", 2, QUIET | CONNECTION, NO_KEYS, "6.2.0", Local(L::TrackingInfo), "Returns this connection's tracking settings."),
    row(Connection, "client|unblock", -3, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "5.0.0", Flow(F::Unblock), "Unblocks a blocked client of this node."),
    row(Connection, "client|unpause", 2, OPERATES | ANYTIME | CONNECTION, NO_KEYS, "6.2.0", Local(L::Unpause), "Resumes this node's paused clients."),
    row(Connection, "echo", 2, ANYTIME | FAST | CONNECTION, NO_KEYS, "1.0.0", Local(L::Echo), "Returns its argument."),
    row(Connection, "hello", -1, QUIET | FAST | NO_AUTH | ALLOW_BUSY | CONNECTION, NO_KEYS, "6.0.0", Local(L::Hello), "Negotiates the protocol version."),
    row(Connection, "ping", -1, FAST | CONNECTION, NO_KEYS, "1.0.0", Local(L::Ping), "Returns PONG, or its argument."),
    row(Connection, "quit", -1, QUIET | FAST | NO_AUTH | ALLOW_BUSY | CONNECTION, NO_KEYS, "1.0.0", Flow(F::Quit), "Closes the connection."),
    row(Connection, "reset", 1, QUIET | FAST | NO_AUTH | ALLOW_BUSY | CONNECTION, NO_KEYS, "6.2.0", Flow(F::Reset), "Resets the connection."),
    row(Connection, "select", 2, ANYTIME | FAST | CONNECTION, NO_KEYS, "1.0.0", Local(L::Select), "Selects a database or bucket."),

    row(Server, "acl", -2, 0, NO_KEYS, "6.0.0", Local(L::Help), "Manages users and their permissions."),
    row(Server, "acl|cat", -2, QUIET, NO_KEYS, "6.0.0", Local(L::AclCat), "Lists the categories, or the commands of one."),
    row(Server, "acl|dryrun", -4, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(L::AclDryrun), "Checks whether a user may run a command."),
    row(Server, "acl|genpass", -2, QUIET, NO_KEYS, "6.0.0", Local(L::AclGenpass), "Generates a random password."),
    row(Server, "acl|getuser", 3, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(L::AclGetuser), "Returns a user's rules."),
    row(Server, "acl|help", 2, ANYTIME, NO_KEYS, "6.0.0", Local(L::Help), "Shows this."),
    row(Server, "acl|list", 2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(L::AclList), "Lists the users with their rules."),
    row(Server, "acl|log", -2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(L::AclLog), "Lists the requests that this node has denied."),
    row(Server, "acl|users", 2, OPERATES | ANYTIME, NO_KEYS, "6.0.0", Local(L::AclUsers), "The users' names."),
    row(Server, "acl|whoami", 2, QUIET, NO_KEYS, "6.0.0", Local(L::AclWhoami), "The user of this connection."),
    row(Server, "bgrewriteaof", 1, OPERATES, NO_KEYS, "1.0.0", Local(L::Rewrite), "Accepted; there is nothing to rewrite."),
    row(Server, "bgsave", -1, OPERATES, NO_KEYS, "1.0.0", Local(L::Bgsave), "Accepted; every acknowledged write is already on disk."),
    row(Server, "command", -1, ANYTIME | CONNECTION, NO_KEYS, "2.8.13", Local(L::CommandAll), "Describes the commands."),
    row(Server, "command|count", 2, ANYTIME | CONNECTION, NO_KEYS, "2.8.13", Local(L::CommandCount), "How many commands there are."),
    row(Server, "command|docs", -2, ANYTIME | CONNECTION, NO_KEYS, "7.0.0", Local(L::CommandDocs), "Returns the documentation of commands."),
    row(Server, "command|getkeys", -4, ANYTIME | CONNECTION, NO_KEYS, "2.8.13", Local(L::CommandGetkeys), "The keys in a request."),
    row(Server, "command|help", 2, ANYTIME | CONNECTION, NO_KEYS, "5.0.0", Local(L::Help), "Shows this."),
    row(Server, "command|info", -2, ANYTIME | CONNECTION, NO_KEYS, "2.8.13", Local(L::CommandInfo), "Arity, flags and keys of commands."),
    row(Server, "command|list", -2, ANYTIME | CONNECTION, NO_KEYS, "7.0.0", Local(L::CommandList), "The commands' names."),
    row(Server, "config", -2, 0, NO_KEYS, "2.0.0", Local(L::Help), "Reads and changes settings."),
    row(Server, "config|get", -3, ADMIN | QUIET, NO_KEYS, "2.0.0", Local(L::ConfigGet), "Settings that match patterns."),
    row(Server, "config|help", 2, ANYTIME, NO_KEYS, "5.0.0", Local(L::Help), "Shows this."),
    row(Server, "config|resetstat", 2, OPERATES | ANYTIME, NO_KEYS, "2.0.0", Local(L::ConfigResetstat), "Resets the statistics."),
    row(Server, "config|rewrite", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.0", Local(L::ConfigRewrite), "Refused: the node never writes its configuration file."),
    row(Server, "config|set", -4, OPERATES | ANYTIME, NO_KEYS, "2.0.0", Call(C::ConfigSet), "Changes settings of the cluster or of this node."),
    row(Server, "dbsize", 1, READ | FAST, NO_KEYS, "1.0.0", Call(C::Dbsize), "Counts the keys."),
    row(Server, "debug", -2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(L::Help), "Commands for test suites."),
    row(Server, "debug|error", 3, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(L::DebugError), "Returns this error."),
    row(Server, "debug|help", 2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(L::Help), "Shows this."),
    row(Server, "debug|jmap", 2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(L::Accept), "Accepted; does nothing."),
    row(Server, "debug|quicklist-packed-threshold", 3, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(L::Accept), "Accepted; does nothing."),
    row(Server, "debug|reload", -2, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(L::Accept), "Accepted; every acknowledged write is already durable."),
    row(Server, "debug|set-active-expire", 3, OPERATES | ANYTIME, NO_KEYS, "3.0.0", Local(L::Accept), "Accepted; keys expire on time in any case."),
    row(Server, "debug|sleep", 3, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Flow(F::DebugSleep), "Delays this connection."),
    row(Server, "failover", -1, OPERATES | STALE, NO_KEYS, "6.2.0", Local(L::Failover), "Refused: there is no single master."),
    row(Server, "info", -1, ANYTIME, NO_KEYS, "1.0.0", Call(C::Info), "Returns this node's state and statistics."),
    row(Server, "lastsave", 1, LOADING | STALE | FAST, NO_KEYS, "1.0.0", Local(L::Lastsave), "Returns the current time, since every acknowledged write is on disk."),
    row(Server, "latency", -2, 0, NO_KEYS, "2.8.13", Local(L::Help), "Inspects latency events."),
    row(Server, "latency|doctor", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(L::LatencyDoctor), "Describes the latency events."),
    row(Server, "latency|graph", 3, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(L::LatencyGraph), "Draws an event's samples as bars."),
    row(Server, "latency|help", 2, ANYTIME, NO_KEYS, "2.8.13", Local(L::Help), "Shows this."),
    row(Server, "latency|histogram", -2, OPERATES | ANYTIME, NO_KEYS, "7.0.0", Local(L::LatencyHistogram), "How long commands took."),
    row(Server, "latency|history", 3, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(L::LatencyHistory), "An event's samples."),
    row(Server, "latency|latest", 2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(L::LatencyLatest), "The last sample of each event."),
    row(Server, "latency|reset", -2, OPERATES | ANYTIME, NO_KEYS, "2.8.13", Local(L::LatencyReset), "Forgets events."),
    row(Server, "lolwut", -1, FAST, NO_KEYS, "5.0.0", Local(L::Lolwut), "The version."),
    row(Server, "memory", -2, 0, NO_KEYS, "4.0.0", Local(L::Help), "Inspects memory use."),
    row(Server, "memory|doctor", 2, 0, NO_KEYS, "4.0.0", Local(L::Doctor), "Points to the metrics."),
    row(Server, "memory|help", 2, ANYTIME, NO_KEYS, "4.0.0", Local(L::Help), "Shows this."),
    row(Server, "memory|malloc-stats", 2, 0, NO_KEYS, "4.0.0", Local(L::Doctor), "Points to the metrics."),
    row(Server, "memory|purge", 2, 0, NO_KEYS, "4.0.0", Local(L::Accept), "Accepted; memory is released automatically."),
    row(Server, "memory|stats", 2, 0, NO_KEYS, "4.0.0", Call(C::StatusMemory), "Returns the memory used by memtables and the row cache."),
    row(Server, "module", -2, 0, NO_KEYS, "4.0.0", Local(L::Help), "About modules."),
    row(Server, "module|help", 2, ANYTIME, NO_KEYS, "5.0.0", Local(L::Help), "Shows this."),
    row(Server, "module|list", 2, OPERATES, NO_KEYS, "4.0.0", Local(L::EmptyList), "Returns an empty list: modules are not supported."),
    row(Server, "module|load", -3, OPERATES, NO_KEYS, "4.0.0", Local(L::NoModules), "Refused: modules are not supported."),
    row(Server, "monitor", 1, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Flow(F::Monitor), "Shows every request of this node's clients."),
    row(Server, "replicaof", 3, OPERATES | STALE, NO_KEYS, "5.0.0", Local(L::Replicaof), "Accepted if it is NO ONE."),
    row(Server, "role", 1, QUIET | FAST, NO_KEYS, "2.8.12", Local(L::Role), "Returns the role of the node, which accepts writes in any role."),
    row(Server, "save", 1, OPERATES, NO_KEYS, "1.0.0", Local(L::Accept), "Accepted; every acknowledged write is already on disk."),
    row(Server, "sentinel", -2, QUIET, NO_KEYS, "2.8.4", Local(L::Sentinel), "Names a live node as the master, and the others as its replicas."),
    row(Server, "shutdown", -1, OPERATES | ANYTIME, NO_KEYS, "1.0.0", Local(L::Shutdown), "Refused: stop a node with a signal."),
    row(Server, "slaveof", 3, OPERATES | STALE, NO_KEYS, "1.0.0", Local(L::Replicaof), "Accepted if it is NO ONE."),
    row(Server, "slowlog", -2, 0, NO_KEYS, "2.2.12", Local(L::Help), "Inspects the slow log."),
    row(Server, "slowlog|get", -2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(L::SlowlogGet), "The latest slow requests of this node's clients."),
    row(Server, "slowlog|help", 2, ANYTIME, NO_KEYS, "6.2.0", Local(L::Help), "Shows this."),
    row(Server, "slowlog|len", 2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(L::SlowlogLen), "Returns the length of the slow log."),
    row(Server, "slowlog|reset", 2, ADMIN | ANYTIME, NO_KEYS, "2.2.12", Local(L::SlowlogReset), "Forgets them."),
    row(Server, "swapdb", 3, WRITE | FAST, NO_KEYS, "4.0.0", Call(C::Swapdb), "Refused: keys are stored under their database's number."),
    row(Server, "time", 1, ANYTIME | FAST, NO_KEYS, "2.6.0", Local(L::Time), "This node's clock."),

    row(Generic, "asking", 1, FAST | CONNECTION, NO_KEYS, "3.0.0", Local(L::ClusterAccept), "Accepted if cluster mode is on; every node serves every key."),
    row(Generic, "cluster", -2, STALE, NO_KEYS, "3.0.0", Local(L::Cluster), "Describes the live nodes as one shard, if cluster mode is on."),
    row(Generic, "keys", 2, READ, NO_KEYS, "1.0.0", Call(C::Keys), "All keys that match a pattern."),
    row(Generic, "object", -2, 0, NO_KEYS, "2.2.3", Local(L::Help), "Inspects how a value is stored."),
    row(Generic, "object|help", 2, ANYTIME, NO_KEYS, "6.2.0", Local(L::Help), "Shows this."),
    row(Generic, "randomkey", 1, READ, NO_KEYS, "1.0.0", Call(C::Randomkey), "Some key."),
    row(Generic, "readonly", 1, FAST | LOADING | STALE | CONNECTION, NO_KEYS, "3.0.0", Local(L::ClusterAccept), "Accepted if cluster mode is on; every node serves every key."),
    row(Generic, "readwrite", 1, FAST | LOADING | STALE | CONNECTION, NO_KEYS, "3.0.0", Local(L::ClusterAccept), "Accepted if cluster mode is on; every node serves every key."),
    row(Generic, "scan", -2, READ, NO_KEYS, "2.8.0", Call(C::Scan), "Iterates over the keys."),
    row(Generic, "wait", 3, NO_SCRIPT | CONNECTION, NO_KEYS, "3.0.0", Call(C::Wait), "How many other replicas have every acknowledged write."),
    row(Generic, "waitaof", 4, NO_SCRIPT | CONNECTION, NO_KEYS, "7.2.0", Call(C::Waitaof), "How many replicas have every acknowledged write on disk."),

    row(Transactions, "discard", 1, QUIET | FAST | ALLOW_BUSY, NO_KEYS, "2.0.0", Flow(F::Discard), "Discards a transaction."),
    row(Transactions, "exec", 1, QUIET | SKIP_SLOWLOG, NO_KEYS, "1.2.0", Flow(F::Exec), "Executes a transaction."),
    row(Transactions, "multi", 1, QUIET | FAST | ALLOW_BUSY, NO_KEYS, "1.2.0", Flow(F::Multi), "Begins a transaction."),
    row(Transactions, "unwatch", 1, QUIET | FAST | ALLOW_BUSY, NO_KEYS, "2.2.0", Local(L::Unwatch), "Forgets the watched keys."),
    row(Transactions, "watch", -2, QUIET | FAST | ALLOW_BUSY, ALL_KEYS, "2.2.0", Flow(F::Watch), "Makes a transaction conditional on keys."),

    row(PubSub, "psubscribe", -2, HEARS, NO_KEYS, "2.0.0", Call(C::Subscribe), "Subscribes to the channels that match patterns."),
    row(PubSub, "pubsub", -2, 0, NO_KEYS, "2.8.0", Local(L::Help), "Inspects subscriptions."),
    row(PubSub, "pubsub|channels", -2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(C::PubsubNames), "Lists the channels that have subscribers."),
    row(PubSub, "pubsub|help", 2, ANYTIME, NO_KEYS, "6.2.0", Local(L::Help), "Shows this."),
    row(PubSub, "pubsub|numpat", 2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(C::PubsubPatterns), "Counts the patterns that have subscribers."),
    row(PubSub, "pubsub|numsub", -2, PUBSUB | ANYTIME, NO_KEYS, "2.8.0", Call(C::PubsubCounts), "Counts the subscribers of channels."),
    row(PubSub, "pubsub|shardchannels", -2, PUBSUB | ANYTIME, NO_KEYS, "7.0.0", Call(C::PubsubNames), "Lists the sharded channels that have subscribers."),
    row(PubSub, "pubsub|shardnumsub", -2, PUBSUB | ANYTIME, NO_KEYS, "7.0.0", Call(C::PubsubCounts), "Counts the subscribers of sharded channels."),
    row(PubSub, "punsubscribe", -1, HEARS, NO_KEYS, "2.0.0", Call(C::Unsubscribe), "Unsubscribes from patterns."),
    row(PubSub, "ssubscribe", -2, HEARS, ALL_KEYS, "7.0.0", Call(C::Subscribe), "Subscribes to sharded channels."),
    row(PubSub, "subscribe", -2, HEARS, NO_KEYS, "2.0.0", Call(C::Subscribe), "Hears channels."),
    row(PubSub, "sunsubscribe", -1, HEARS, ALL_KEYS, "7.0.0", Call(C::Unsubscribe), "Unsubscribes from sharded channels."),
    row(PubSub, "unsubscribe", -1, HEARS, NO_KEYS, "2.0.0", Call(C::Unsubscribe), "Unsubscribes from channels."),

    row(Scripting, "function", -2, 0, NO_KEYS, "7.0.0", Local(L::Help), "Manages libraries of functions."),
    row(Scripting, "function|help", 2, ANYTIME, NO_KEYS, "7.0.0", Local(L::Help), "Shows this."),
    row(Scripting, "script", -2, 0, NO_KEYS, "2.6.0", Local(L::Help), "About scripts."),
    row(Scripting, "script|help", 2, ANYTIME, NO_KEYS, "5.0.0", Local(L::Help), "Shows this."),

    row(Streams, "xgroup", -2, 0, NO_KEYS, "5.0.0", Local(L::Help), "Manages consumer groups."),
    row(Streams, "xgroup|help", 2, ANYTIME, NO_KEYS, "5.0.0", Local(L::Help), "Shows this."),
    row(Streams, "xinfo", -2, 0, NO_KEYS, "5.0.0", Local(L::Help), "About streams."),
    row(Streams, "xinfo|help", 2, ANYTIME, NO_KEYS, "5.0.0", Local(L::Help), "Shows this."),

    row(Underpin, "id.create", -3, WRITE | DENY_OOM | FAST, NO_KEYS, "0.1.0", Call(C::IdsCreate), "Creates a namespace of ids."),
    row(Underpin, "id.epoch", 2, WRITE | ADMIN, NO_KEYS, "0.1.0", Call(C::IdsEpoch), "Raises the epoch in all Snowflake ids, after a restore."),
    row(Underpin, "id.explain", 3, READ | FAST, NO_KEYS, "0.1.0", Call(C::IdsExplain), "An id's time, worker and sequence number."),
    row(Underpin, "id.info", 2, READ | FAST, NO_KEYS, "0.1.0", Call(C::IdsInfo), "Describes a namespace of ids."),
    row(Underpin, "id.names", 1, READ | FAST, NO_KEYS, "0.1.0", Call(C::IdsNames), "The namespaces of ids."),
    row(Underpin, "id.next", -1, WRITE | FAST, NO_KEYS, "0.1.0", Call(C::IdsNext), "New ids."),
    row(Underpin, "id.range", 3, WRITE | DENY_OOM | FAST, NO_KEYS, "0.1.0", Call(C::IdsRange), "Reserves a range of numbers."),
    row(Underpin, "id.skip", 3, WRITE | ADMIN, NO_KEYS, "0.1.0", Call(C::IdsSkip), "Makes later ranges begin at a higher number."),
    row(Underpin, "id.supply", -3, WRITE | DENY_OOM | FAST, NO_KEYS, "0.1.0", Call(C::IdsSupply), "Leases a worker number, so that a program can generate ids itself."),
    row(Underpin, "lock.fenced", -4, WRITE, NO_KEYS, "0.2.0", Flow(F::Fenced), "Executes a command while a lock is held under this fence."),
    row(Underpin, "lock.scan", -2, READ, NO_KEYS, "0.2.0", Call(C::LockScan), "Iterates over the names of locks."),
    row(Underpin, "underpin.bucket", -2, ADMIN, NO_KEYS, "0.2.0", Call(C::Bucket), "Creates, drops and lists buckets."),
    row(Underpin, "underpin.consistency", -2, ANYTIME | FAST | CONNECTION, NO_KEYS, "0.1.0", Local(L::Consistency), "Sets the consistency level of this connection's reads."),
    row(Underpin, "underpin.copy", 3, READ, NO_KEYS, "0.1.0", Call(C::SnapshotOneBucket), "Returns a page of a snapshot of one database."),
    row(Underpin, "underpin.guard", -2, QUIET | FAST, NO_KEYS, "0.2.0", Flow(F::Guard), "Makes a transaction conditional on all keys with a prefix."),
    row(Underpin, "underpin.moment", -2, ADMIN, NO_KEYS, "0.2.0", Call(C::SnapshotAllBuckets), "Reads a consistent snapshot of all databases and sharded buckets."),
    row(Underpin, "underpin.node", -2, ADMIN, NO_KEYS, "0.2.0", Call(C::MembersNode), "Adds, drains or removes a node, or finalizes an upgrade."),
    row(Underpin, "underpin.once", -4, WRITE, NO_KEYS, "0.1.0", Flow(F::Once), "Executes a command once per session and number."),
    row(Underpin, "underpin.quorum", 3, ANYTIME | FAST | CONNECTION, NO_KEYS, "0.2.0", Local(L::Quorum), "Sets this connection's read and write quorums in leaderless buckets."),
    row(Underpin, "underpin.range", -3, READ, NO_KEYS, "0.3.0", Call(C::Range), "Returns a range of keys of an ordered bucket."),
    row(Underpin, "underpin.recover", -2, ADMIN, NO_KEYS, "0.3.0", Call(C::Recover), "Recovers shards that have lost most of their replicas permanently."),
    row(Underpin, "underpin.replace", 3, ADMIN, NO_KEYS, "0.1.0", Call(C::MembersReplace), "Accepts a node's new data directory in place of its old one."),
    row(Underpin, "underpin.session", 3, WRITE | CONNECTION, NO_KEYS, "0.1.0", Call(C::Session), "Opens or closes a session."),
    row(Underpin, "underpin.shard", -2, ADMIN, NO_KEYS, "0.3.0", Call(C::Shard), "Lists, locates, splits, merges and moves the shards of sharded buckets."),
    row(Underpin, "underpin.status", -1, ANYTIME | ADMIN, NO_KEYS, "0.1.0", Call(C::Status), "Returns the state of this node and its shards."),
    row(Underpin, "underpin.token", -1, READ | FAST, NO_KEYS, "0.2.0", Call(C::Token), "Exports or imports a session token."),
    row(Underpin, "underpin.trace", -2, 0, NO_KEYS, "0.3.0", Local(L::Help), "Traces requests."),
    row(Underpin, "underpin.trace|get", 3, READ, NO_KEYS, "0.3.0", Call(C::TraceGet), "The steps of a trace, on all nodes."),
    row(Underpin, "underpin.trace|help", 2, ANYTIME, NO_KEYS, "0.3.0", Local(L::Help), "Shows this."),
    row(Underpin, "underpin.trace|next", -2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(L::TraceStart), "Traces the next request of this connection."),
    row(Underpin, "underpin.trace|off", 2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(L::TraceOff), "Stops tracing this connection."),
    row(Underpin, "underpin.trace|on", -2, QUIET | CONNECTION, NO_KEYS, "0.3.0", Local(L::TraceStart), "Traces all requests of this connection."),
    row(Underpin, "underpin.transfer", -2, ADMIN, NO_KEYS, "0.1.0", Call(C::Transfer), "Transfers a shard's leadership."),
    row(Underpin, "underpin.tree", -2, READ | FAST | STALE, NO_KEYS, "0.2.0", Local(L::AclTree), "Whether this user may read the tree at a path, or WRITE there: OK if so."),
    row(Underpin, "underpin.watch", -3, READ, NO_KEYS, "0.2.0", Call(C::WatchKeys), "Waits for changes of keys and returns them."),
];
