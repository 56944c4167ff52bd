//! The settings of the parts of a node that are no services, and how their values reach those parts.
//! The binary declares the remaining keys of these sections, which only a node's start reads.

use gateway::resp::{ClusterMode, Discovery};
use gateway::settings::Values;
use kit::Settings;
use kit::settings::{Alias, Origin, Scope, Section, Setting};
use state::keyspace::events::Events;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

/// The full name of the setting for keyspace notifications.
pub const EVENTS: &str = "redis.notify_keyspace_events";
const EVENTS_KEY: &str = "notify_keyspace_events";

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

/// All of them.
pub const SECTIONS: &[Section] = &[
    ("auth", AUTH),
    ("audit", AUDIT),
    ("traces", TRACES),
    ("pubsub", PUBSUB),
    ("redis", REDIS),
    ("zookeeper", ZOOKEEPER),
    ("limits", LIMITS),
    ("storage", STORAGE),
    ("upgrade", UPGRADE),
    ("logging", LOGGING),
];

const AUTH: &[Setting] = &[
    Setting::choice("metrics", &["open", "login"], "login").scope(Scope::Protective).about(&[
        "With `login`, /metrics needs a user with the rule %S~monitor:metrics:*. With `open`,",
        "anyone who reaches the port reads them, and they name tables, topics, buckets and users.",
    ]),
    Setting::choice("ids", &["open", "login"], "login").scope(Scope::Protective).about(&[
        "With `open`, anyone who reaches the HTTP port can take IDs, and so use them up, without",
        "`password`. It is for Leaf's clients, and has no effect if `login` is `required`.",
    ]),
    Setting::number("session_s", 1, 30 * 24 * 3_600, "43200")
        .scope(Scope::Protective)
        .about(&["How many seconds a login to the web page lasts."]),
];

const AUDIT: &[Setting] = &[
    Setting::choice("key_writes", &["off", "on"], "on")
        .scope(Scope::Protective)
        .about(&["Whether the audit log records each write of keys or of the tree."]),
    Setting::choice("service_writes", &["off", "on"], "off").scope(Scope::Protective).about(&[
        "Whether the audit log also records the services' writes of data: SQL statements that",
        "change rows, uploads and deletions of objects, and requests that produce records.",
    ]),
];

const TRACES: &[Setting] =
    &[Setting::number("one_in", 0, 1_000_000_000, "0").may_differ().about(&[
        "Trace one in this many requests. With 0, only requests that ask for it are traced,",
        "by the HTTP header `traceparent` or by UNDERPIN.TRACE.",
    ])];

const PUBSUB: &[Setting] =
    &[Setting::list("multicast_channels", |_| Ok(()), "").may_differ().about(&[
        "Patterns, as for PSUBSCRIBE, of the channels whose messages this node publishes over a",
        "multicast tree. Other messages are sent to every node directly.",
    ])];

const REDIS: &[Setting] = &[
    Setting::list("sentinel_masters", check_master_name, "").about(&[
        "The master names that clients in Sentinel mode ask for. Each stands for the whole",
        "cluster. Without this setting, the only name is `mymaster`.",
    ]),
    Setting::choice("replicas_shown_to", &["sentinel-clients", "all"], "sentinel-clients").about(
        &[
            "To which clients all nodes but one call themselves replicas. A standalone client that",
            "is given several addresses, such as valkey-glide, needs `all`.",
        ],
    ),
    Setting::choice("cluster_mode", &["off", "on", "announced"], "off").about(&[
        "With `on`, clients in Cluster mode can connect. With `announced`, INFO also shows",
        "cluster_enabled:1 to every client, which some older ones in that mode need.",
    ]),
    Setting::choice("client_list", &["node", "cluster"], "node")
        .about(&["Whose clients CLIENT LIST shows. BullMQ needs `cluster` to count its workers."]),
    Setting::text(EVENTS_KEY, normalize_events, "")
        .aliases(&[Alias::redis("notify-keyspace-events")])
        .about(&[
            "The keyspace notifications that are published, in the letters of Redis, such as Ex.",
        ]),
];

const ZOOKEEPER: &[Setting] = &[
    Setting::number("tick_ms", 50, 60_000, "2000")
        .about(&["A session's timeout may be 2 to 20 times this (ZooKeeper's tickTime)."]),
    Setting::choice("reads", &["local", "linearizable"], "local").about(&[
        "With `local`, a read returns what the connected node has, as in ZooKeeper. With",
        "`linearizable`, it sees every acknowledged write, at the cost of a round trip to the",
        "leader.",
    ]),
    Setting::choice("quotas", &["counted", "enforced"], "counted").about(&[
        "Whether hard quotas are enforced, or only counted as by default in ZooKeeper",
        "(enforceQuota).",
    ]),
    Setting::bytes("frame_bytes_max", 64 * KIB, 4 * MIB, "1 MiB").about(&[
        "The largest request, which also limits a znode's data (jute.maxbuffer). A larger",
        "request closes its connection. Clients have their own limit for replies.",
    ]),
];

const LIMITS: &[Setting] = &[
    Setting::bytes("value_bytes_max", 1, 16 * MIB, "16 MiB")
        .aliases(&[Alias::redis("proto-max-bulk-len")])
        .about(&[
            "The largest value. A larger one is refused before it reaches the log. An element",
            "of a collection has at most 4 MiB.",
        ]),
    Setting::number("connections_max", 1, 1_000_000, "10000")
        .of_machine()
        .aliases(&[Alias::redis("maxclients"), Alias::mysql("max_connections")])
        .about(&[
            "The maximum number of client connections of each protocol. Further ones get an error",
            "and are closed.",
        ]),
    Setting::number("timeout_s", 0, 1 << 31, "0").aliases(&[Alias::redis("timeout")]).about(&[
        "Close a Redis client that is idle for this many seconds; 0 never does (timeout in",
        "Redis).",
    ]),
    Setting::number("keepalive_s", 0, 32_767, "300")
        .scope(Scope::Node)
        .may_differ()
        .aliases(&[Alias::redis("tcp-keepalive")])
        .about(&[
            "Send TCP keepalives after this many idle seconds, and close the connection if there",
            "is no answer for as long again; 0 turns it off (tcp-keepalive in Redis).",
        ]),
    Setting::number("drain_s", 0, 3_600, "2").dev("0").may_differ().about(&[
        "On SIGTERM, wait up to this many seconds for clients to finish their requests and",
        "transactions. The service manager must allow that time, and ten seconds more.",
    ]),
    Setting::number("requests_max", 1, 10_000_000, "65536")
        .may_differ()
        .about(&["How many requests may wait in this node. Further ones get TRYAGAIN."]),
];

const STORAGE: &[Setting] = &[
    Setting::bytes("flush_log_bytes", 64 * KIB, 1 << 34, "32 MiB").may_differ().about(&[
        "Recent writes are flushed to a table when a shard's log reaches this size. A restarted",
        "node must replay about this much before it serves requests.",
    ]),
    Setting::number("merge_after_s", 0, 365 * 24 * 3_600, "3600").about(&[
        "Small neighboring shards are merged after they have had few requests for this many",
        "seconds. 0 turns automatic merges off.",
    ]),
    Setting::bytes("move_bytes_per_s", KIB * KIB, 1 << 40, "32 MiB").may_differ().about(&[
        "How fast this node copies the shards of buckets to new replicas. A lower rate disturbs",
        "clients less, but moves and repairs take longer.",
    ]),
    Setting::number("root_shards", 0, 16_384, "1024").about(&[
        "Every node keeps the whole index of shards until the buckets have more shards than",
        "this. Then the index moves to Meta shards for good.",
    ]),
];

const UPGRADE: &[Setting] =
    &[Setting::choice("finalize", &["automatic", "manual"], "automatic").may_differ().about(&[
        "Nodes can go back to the previous release until an upgrade is finalized. That happens",
        "when each node has run the new one for a day. With `manual` on any node, it waits for",
        "`underpin upgrade finalize`.",
    ])];

const LOGGING: &[Setting] =
    &[Setting::choice("level", &["error", "warn", "info", "debug", "trace"], "info")
        .may_differ()
        .about(&["The least severe level that is logged to stderr."])];

/// Gives the node's options the values of the settings.
pub fn tune(settings: &Settings, options: &mut node::Options) {
    let (limits, storage) = (settings.section("limits"), settings.section("storage"));
    options.limits.value_bytes_max = size(&limits, "value_bytes_max");
    options.requests_max = size(&limits, "requests_max");
    options.flush_log_bytes = storage.number("flush_log_bytes");
    let merge_after = Duration::from_secs(storage.number("merge_after_s"));
    options.merge_after = Some(merge_after).filter(|it| !it.is_zero());
    options.move_bytes_per_second = storage.number("move_bytes_per_s");
    options.root_ranges_max = size(&storage, "root_shards");
    let channels = settings.section("pubsub").list("multicast_channels");
    options.multicast_channels = channels.into_iter().map(Into::into).collect();
    options.finalizes = settings.section("upgrade").is("finalize", "automatic");
}

/// What the gateways obey. See [`keyspace_events`] for `has_events`.
pub fn of_gateways(settings: &Settings, has_events: &AtomicBool) -> Values {
    let (limits, tree) = (settings.section("limits"), settings.section("zookeeper"));
    Values {
        value_bytes_max: size(&limits, "value_bytes_max"),
        timeout: Duration::from_secs(limits.number("timeout_s")),
        discovery: discovery(&settings.section("redis")),
        keyspace_events: keyspace_events(settings, has_events),
        traced_one_in: settings.section("traces").number("one_in"),
        audit_skips_key_writes: settings.section("audit").is("key_writes", "off"),
        tick_ms: u32::try_from(tree.number("tick_ms")).unwrap_or(u32::MAX),
        linearizable: tree.is("reads", "linearizable"),
        quotas_bind: tree.is("quotas", "enforced"),
        frame_bytes_max: size(&tree, "frame_bytes_max"),
    }
}

/// The keyspace notifications, from the time at which somebody first sets them. `has_events` records
/// that. Until then, a value from before an [upgrade](super::upgrade) stays in force.
pub fn keyspace_events(settings: &Settings, has_events: &AtomicBool) -> Option<Events> {
    let redis = settings.section("redis");
    has_events.fetch_or(redis.is_set(EVENTS_KEY), SeqCst);
    Events::of(redis.text(EVENTS_KEY).as_bytes()).filter(|_| has_events.load(SeqCst))
}

/// The level of the log, if it is the cluster's. The process begins with its own.
pub fn stored_log_level(settings: &Settings) -> Option<String> {
    let is_stored =
        |it: &kit::settings::Entry| it.name == "logging.level" && it.origin == Origin::Cluster;
    settings.all().iter().any(is_stored).then(|| settings.section("logging").text("level"))
}

fn discovery(redis: &Settings) -> Discovery {
    let masters = Some(redis.list("sentinel_masters")).filter(|names| !names.is_empty());
    Discovery {
        sentinel_masters: masters.unwrap_or_else(|| Discovery::default().sentinel_masters),
        cluster_mode: match &*redis.text("cluster_mode") {
            "on" => ClusterMode::On,
            "announced" => ClusterMode::Announced,
            _ => ClusterMode::Off,
        },
        shows_replicas_to_all: redis.is("replicas_shown_to", "all"),
        lists_all_clients: redis.is("client_list", "cluster"),
    }
}

fn size(section: &Settings, key: &str) -> usize {
    usize::try_from(section.number(key)).unwrap_or(usize::MAX)
}

fn check_master_name(name: &str) -> Result<(), String> {
    match name.contains(char::is_whitespace) {
        true => Err(format!("`{name}` has a space, which the name of a master cannot have")),
        false => Ok(()),
    }
}

fn normalize_events(letters: &str) -> Result<String, String> {
    let wrong = || format!("`{letters}` has other letters than those of Ag$lshzxeKEtmdn");
    Events::of(letters.as_bytes()).map(Events::letters).ok_or_else(wrong)
}

#[cfg(test)]
#[test]
fn the_defaults_are_those_of_the_node() {
    let settings = Settings::new(SECTIONS.iter().copied(), <_>::default(), false);
    let mut options = node::Options::default();
    tune(&settings, &mut options);
    assert_eq!(format!("{options:#?}"), format!("{:#?}", node::Options::default()));
}
