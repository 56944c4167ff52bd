//! The table of all settings.

use super::proxies;
use super::value::Value;
use std::sync::LazyLock;

/// What a setting takes.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// A whole number from the first to the second.
    Number(u64, u64),
    /// A number of bytes from the first to the second; `"4 MiB"` is understood too.
    Bytes(u64, u64),
    /// `host:port`.
    Address,
    /// A path; in a file, relative to that file.
    Path,
    /// Any text that isn't empty, never shown.
    Secret,
    /// A cluster's id: 32 hexadecimal digits.
    Cluster,
    /// Nodes and their peer addresses.
    Peers,
    /// Where a collector of traces listens.
    Collector,
    /// The name of an HTTP header.
    Header,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A list of texts. The function checks one of them.
    List(fn(&str) -> Result<(), String>),
}

/// One setting.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// `section.key`.
    pub full_name: &'static str,
    /// Its section in the file.
    pub section: &'static str,
    /// Its key there.
    pub key: &'static str,
    /// What it takes.
    pub kind: Kind,
    /// Its default, as a file would have it; empty if it has none.
    pub default: &'static str,
    /// What it is for and why the default is what it is; one line per entry.
    pub about: &'static [&'static str],
}

impl Setting {
    /// Its environment variable.
    pub fn variable(&self) -> String {
        format!("UNDERPIN_{}__{}", self.section.to_uppercase(), self.key.to_uppercase())
    }

    /// Its default, if it has one.
    pub fn default_value(&self) -> Option<Value> {
        if self.default.is_empty() {
            return None;
        }
        let value = Value::from_text(self.kind, self.default);
        Some(value.unwrap_or_else(|why| panic!("default of {}: {why}", self.full_name)))
    }
}

/// The setting of this name.
pub fn find(section: &str, key: &str) -> Option<&'static Setting> {
    SETTINGS.iter().find(|setting| setting.section == section && setting.key == key)
}

/// The sections, in the table's order.
pub fn sections() -> Vec<&'static str> {
    let mut sections: Vec<&str> = SETTINGS.iter().map(|setting| setting.section).collect();
    sections.dedup();
    sections
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;

/// Half a segment holds the longest entry whatever the settings of the node that wrote it: a value
/// of 4 MiB, its key and its frame.
const LOG_SEGMENT_BYTES_MIN: u64 = 10 * MIB;

/// All settings, by section.
pub static SETTINGS: LazyLock<Vec<Setting>> = LazyLock::new(|| {
    let mut all = BUILT_IN.to_vec();
    for setting in super::services::settings() {
        let section_end = all.iter().rposition(|known| known.section == setting.section);
        all.insert(section_end.map_or(all.len(), |last| last + 1), setting);
    }
    all
});

/// The settings that no service declares.
const BUILT_IN: &[Setting] = &[
    Setting {
        full_name: "node.id",
        section: "node",
        key: "id",
        kind: Kind::Number(1, 65_535),
        default: "",
        about: &[
            "This node's number in the cluster, starting at 1. It must be a key of [cluster]",
            "peers.",
        ],
    },
    Setting {
        full_name: "node.data",
        section: "node",
        key: "data",
        kind: Kind::Path,
        default: "data",
        about: &["The data directory. `underpin format` creates it; `underpin server` never does."],
    },
    Setting {
        full_name: "listen.resp",
        section: "listen",
        key: "resp",
        kind: Kind::Address,
        default: "127.0.0.1:6379",
        about: &[
            "The address for Redis clients. Outside loopback it needs [auth] password or login.",
        ],
    },
    Setting {
        full_name: "listen.resp_advertised",
        section: "listen",
        key: "resp_advertised",
        kind: Kind::Address,
        default: "",
        about: &[
            "The address that `underpin status`, SENTINEL and CLUSTER report, if it differs from",
            "`resp`. Set it if `resp` is 0.0.0.0 or is behind a port mapping.",
        ],
    },
    Setting {
        full_name: "listen.sentinel",
        section: "listen",
        key: "sentinel",
        kind: Kind::Address,
        default: "",
        about: &[
            "An address that is only a Redis Sentinel, usually with port 26379. StackExchange.Redis",
            "needs it. Outside loopback it needs [auth] password or login.",
        ],
    },
    Setting {
        full_name: "listen.sentinel_advertised",
        section: "listen",
        key: "sentinel_advertised",
        kind: Kind::Address,
        default: "",
        about: &[
            "The address that SENTINEL SENTINELS reports for `sentinel`, if that is behind a port",
            "mapping.",
        ],
    },
    Setting {
        full_name: "listen.zookeeper",
        section: "listen",
        key: "zookeeper",
        kind: Kind::Address,
        default: "127.0.0.1:2181",
        about: &[
            "The address for ZooKeeper clients. Outside loopback it needs [auth] password or login,",
            "or `zookeeper_open_to`.",
        ],
    },
    Setting {
        full_name: "listen.zookeeper_open_to",
        section: "listen",
        key: "zookeeper_open_to",
        kind: Kind::Choice(&["loopback", "anyone"]),
        default: "loopback",
        about: &[
            "With `anyone`, ZooKeeper clients do not need [auth] password, also outside loopback.",
            "Anyone who reaches the port can then do whatever the ACLs of the znodes allow.",
        ],
    },
    Setting {
        full_name: "listen.peer",
        section: "listen",
        key: "peer",
        kind: Kind::Address,
        default: "127.0.0.1:7400",
        about: &["The address for the other nodes, which authenticate with the cluster's secret."],
    },
    Setting {
        full_name: "listen.http",
        section: "listen",
        key: "http",
        kind: Kind::Address,
        default: "127.0.0.1:7480",
        about: &[
            "The address for the web page, the HTTP API, health checks and metrics. Outside",
            "loopback it needs `http_open_to`.",
        ],
    },
    Setting {
        full_name: "listen.http_open_to",
        section: "listen",
        key: "http_open_to",
        kind: Kind::Choice(&["loopback", "anyone"]),
        default: "loopback",
        about: &[
            "With `anyone`, `http` may be outside loopback. Anyone who reaches the port can then",
            "read health checks. Data and metrics need a login.",
        ],
    },
    Setting {
        full_name: "cluster.id",
        section: "cluster",
        key: "id",
        kind: Kind::Cluster,
        default: "",
        about: &[
            "The cluster's ID, which `underpin init` generates. It is the same on every node.",
        ],
    },
    Setting {
        full_name: "cluster.peers",
        section: "cluster",
        key: "peers",
        kind: Kind::Peers,
        default: "",
        about: &["The number and peer address of every node, including this one."],
    },
    Setting {
        full_name: "cluster.secret_file",
        section: "cluster",
        key: "secret_file",
        kind: Kind::Path,
        default: "underpin.secret",
        about: &[
            "The file with the secret that nodes authenticate each other with. It is the same on",
            "every node, and nobody else should be able to read it.",
        ],
    },
    Setting {
        full_name: "auth.password",
        section: "auth",
        key: "password",
        kind: Kind::Secret,
        default: "",
        about: &["The password of the user `default` on all protocols, like requirepass in Redis."],
    },
    Setting {
        full_name: "auth.password_file",
        section: "auth",
        key: "password_file",
        kind: Kind::Path,
        default: "",
        about: &["A file with that password, so that the configuration holds no secret."],
    },
    Setting {
        full_name: "auth.login",
        section: "auth",
        key: "login",
        kind: Kind::Choice(&["optional", "required"]),
        default: "optional",
        about: &[
            "With `required`, every client needs a password or a certificate, even as a user who has",
            "no password. The Redis and ZooKeeper ports may then be outside loopback. Create users",
            "or set a password first.",
        ],
    },
    Setting {
        full_name: "auth.metrics",
        section: "auth",
        key: "metrics",
        kind: Kind::Choice(&["open", "login"]),
        default: "login",
        about: &[
            "With `login`, /metrics needs a user with the rule %S~monitor:metrics:*. With `open`,",
            "anyone who reaches the port reads them, and they name tables, topics, buckets and users.",
        ],
    },
    Setting {
        full_name: "auth.ids",
        section: "auth",
        key: "ids",
        kind: Kind::Choice(&["open", "login"]),
        default: "login",
        about: &[
            "With `open`, anyone who reaches the HTTP port can take IDs, and so use them up, without",
            "`password`. It is for Leaf's clients, and has no effect if `login` is `required`.",
        ],
    },
    Setting {
        full_name: "auth.session_s",
        section: "auth",
        key: "session_s",
        kind: Kind::Number(1, 30 * 24 * 3_600),
        default: "43200",
        about: &["How many seconds a login to the web page lasts."],
    },
    Setting {
        full_name: "auth.zookeeper_super",
        section: "auth",
        key: "zookeeper_super",
        kind: Kind::Secret,
        default: "",
        about: &[
            "The ZooKeeper superuser, who bypasses all ACLs: `super:` and the hash of",
            "`super:PASSWORD`, as in ZooKeeper's superDigest.",
        ],
    },
    Setting {
        full_name: "auth.zookeeper_users_file",
        section: "auth",
        key: "zookeeper_users_file",
        kind: Kind::Path,
        default: "",
        about: &[
            "A file of users for ZooKeeper's SASL (DIGEST-MD5), with one NAME:PASSWORD on each",
            "line.",
        ],
    },
    Setting {
        full_name: "secrets.key_file",
        section: "secrets",
        key: "key_file",
        kind: Kind::Path,
        default: "",
        about: &[
            "The file with the keys that seal the secrets of access keys and the passwords of",
            "replication sources, one on each line. It is the same on every node. Keep a copy",
            "apart from the backups, which need it. Without it, secrets are stored in clear text.",
        ],
    },
    Setting {
        full_name: "proxies.trusted",
        section: "proxies",
        key: "trusted",
        kind: Kind::List(proxies::check_network),
        default: "",
        about: &[
            "The addresses or networks of the load balancers and proxies that may name a client's",
            "address, such as 10.0.0.0/24. Behind any other HTTP proxy, that address is unknown.",
        ],
    },
    Setting {
        full_name: "proxies.proxy_protocol",
        section: "proxies",
        key: "proxy_protocol",
        kind: Kind::List(proxies::check_listener),
        default: "",
        about: &[
            "The listeners, such as tls.mysql or listen.s3, on which a trusted proxy must begin each",
            "connection with a header of the PROXY protocol, version 1 or 2.",
        ],
    },
    Setting {
        full_name: "proxies.forwarded_headers",
        section: "proxies",
        key: "forwarded_headers",
        kind: Kind::List(proxies::check_http_listener),
        default: "",
        about: &[
            "The listeners for http, s3 and grpc, such as listen.s3, on which a trusted proxy sets",
            "X-Forwarded-For and X-Forwarded-Proto. Name none behind a proxy that only passes TCP.",
        ],
    },
    Setting {
        full_name: "proxies.user_header",
        section: "proxies",
        key: "user_header",
        kind: Kind::Header,
        default: "",
        about: &[
            "For single sign-on: the header, such as X-Forwarded-User, in which a proxy names the",
            "user of a request to the HTTP port. That port must be among `forwarded_headers`.",
        ],
    },
    Setting {
        full_name: "proxies.user_header_from",
        section: "proxies",
        key: "user_header_from",
        kind: Kind::List(proxies::check_network),
        default: "",
        about: &[
            "Those of the trusted proxies that log users in and set `user_header`. Any program at",
            "these addresses can act as any user.",
        ],
    },
    Setting {
        full_name: "tls.certificate",
        section: "tls",
        key: "certificate",
        kind: Kind::Path,
        default: "",
        about: &[
            "This node's certificate for clients, as a PEM file. `underpin cert create` makes",
            "one.",
        ],
    },
    Setting {
        full_name: "tls.key",
        section: "tls",
        key: "key",
        kind: Kind::Path,
        default: "",
        about: &["The certificate's private key. Both files are reloaded when they change."],
    },
    Setting {
        full_name: "tls.client_ca",
        section: "tls",
        key: "client_ca",
        kind: Kind::Path,
        default: "",
        about: &[
            "If set, TLS clients must present a certificate from a CA in this file (mutual TLS).",
        ],
    },
    Setting {
        full_name: "tls.client_user",
        section: "tls",
        key: "client_user",
        kind: Kind::Choice(&["none", "common-name"]),
        default: "none",
        about: &[
            "With `common-name`, a client is logged in as the user that its certificate names.",
        ],
    },
    Setting {
        full_name: "tls.resp",
        section: "tls",
        key: "resp",
        kind: Kind::Address,
        default: "",
        about: &[
            "The address for Redis clients with TLS (rediss://). Outside loopback it needs a",
            "password, [auth] login or `client_ca`.",
        ],
    },
    Setting {
        full_name: "tls.resp_advertised",
        section: "tls",
        key: "resp_advertised",
        kind: Kind::Address,
        default: "",
        about: &[
            "The address that SENTINEL and CLUSTER report to clients with TLS. By default it is the",
            "host of [listen] resp_advertised with the port of `resp`.",
        ],
    },
    Setting {
        full_name: "tls.sentinel",
        section: "tls",
        key: "sentinel",
        kind: Kind::Address,
        default: "",
        about: &[
            "The same as [listen] sentinel with TLS. It names the addresses of [tls] resp, and needs",
            "the same protection.",
        ],
    },
    Setting {
        full_name: "tls.sentinel_advertised",
        section: "tls",
        key: "sentinel_advertised",
        kind: Kind::Address,
        default: "",
        about: &["The same as [listen] sentinel_advertised with TLS."],
    },
    Setting {
        full_name: "tls.zookeeper",
        section: "tls",
        key: "zookeeper",
        kind: Kind::Address,
        default: "",
        about: &[
            "The address for ZooKeeper clients with TLS. Outside loopback it needs a password,",
            "[auth] login, `client_ca` or [listen] zookeeper_open_to.",
        ],
    },
    Setting {
        full_name: "tls.http",
        section: "tls",
        key: "http",
        kind: Kind::Address,
        default: "",
        about: &["The address for HTTPS. Outside loopback it needs [listen] http_open_to."],
    },
    Setting {
        full_name: "peer_tls.mode",
        section: "peer_tls",
        key: "mode",
        kind: Kind::Choice(&["off", "prefer", "require"]),
        default: "off",
        about: &[
            "TLS between nodes. `prefer` uses it with the nodes that support it, for switching a",
            "running cluster over. `require` refuses connections without it.",
        ],
    },
    Setting {
        full_name: "peer_tls.certificate",
        section: "peer_tls",
        key: "certificate",
        kind: Kind::Path,
        default: "",
        about: &[
            "This node's certificate for its peers, as a PEM file. It may be the one in [tls].",
        ],
    },
    Setting {
        full_name: "peer_tls.key",
        section: "peer_tls",
        key: "key",
        kind: Kind::Path,
        default: "",
        about: &["The certificate's private key. Both files are reloaded when they change."],
    },
    Setting {
        full_name: "peer_tls.ca",
        section: "peer_tls",
        key: "ca",
        kind: Kind::Path,
        default: "",
        about: &["The other nodes' certificates must come from a CA in this file."],
    },
    Setting {
        full_name: "audit.file",
        section: "audit",
        key: "file",
        kind: Kind::Path,
        default: "",
        about: &[
            "The audit log: one line of JSON for each login, administrative change and refusal on",
            "any protocol. If the file is renamed or deleted, the node begins a new one.",
        ],
    },
    Setting {
        full_name: "audit.rotate_bytes",
        section: "audit",
        key: "rotate_bytes",
        kind: Kind::Bytes(4 << 10, 1 << 40),
        default: "",
        about: &[
            "At this size, the node renames the file to NAME.1, in place of the one before. It then",
            "also keeps administrative changes in NAME.changes, which rotates in the same way.",
        ],
    },
    Setting {
        full_name: "audit.key_writes",
        section: "audit",
        key: "key_writes",
        kind: Kind::Choice(&["off", "on"]),
        default: "on",
        about: &["Whether the audit log records each write of keys or of the tree."],
    },
    Setting {
        full_name: "audit.service_writes",
        section: "audit",
        key: "service_writes",
        kind: Kind::Choice(&["off", "on"]),
        default: "off",
        about: &[
            "Whether the audit log also records the services' writes of data: SQL statements that",
            "change rows, uploads and deletions of objects, and requests that produce records.",
        ],
    },
    Setting {
        full_name: "traces.endpoint",
        section: "traces",
        key: "endpoint",
        kind: Kind::Collector,
        default: "",
        about: &[
            "An OpenTelemetry collector that accepts OTLP over HTTP, such as",
            "http://127.0.0.1:4318. Traces contain the names of commands and nodes, but no keys",
            "or values.",
        ],
    },
    Setting {
        full_name: "traces.one_in",
        section: "traces",
        key: "one_in",
        kind: Kind::Number(0, 1_000_000_000),
        default: "0",
        about: &[
            "Trace one in this many requests. With 0, only requests that ask for it are traced,",
            "by the HTTP header `traceparent` or by UNDERPIN.TRACE.",
        ],
    },
    Setting {
        full_name: "pubsub.multicast_channels",
        section: "pubsub",
        key: "multicast_channels",
        kind: Kind::List(|_| Ok(())),
        default: "",
        about: &[
            "Patterns, as for PSUBSCRIBE, of the channels whose messages this node publishes over a",
            "multicast tree. Other messages are sent to every node directly.",
        ],
    },
    Setting {
        full_name: "redis.sentinel_masters",
        section: "redis",
        key: "sentinel_masters",
        kind: Kind::List(|name| match name.contains(char::is_whitespace) {
            true => Err(format!("`{name}` has a space, which the name of a master cannot have")),
            false => Ok(()),
        }),
        default: "",
        about: &[
            "The master names that clients in Sentinel mode ask for. Each stands for the whole",
            "cluster. Without this setting, the only name is `mymaster`.",
        ],
    },
    Setting {
        full_name: "redis.replicas_shown_to",
        section: "redis",
        key: "replicas_shown_to",
        kind: Kind::Choice(&["sentinel-clients", "all"]),
        default: "sentinel-clients",
        about: &[
            "To which clients all nodes but one call themselves replicas. A standalone client that",
            "is given several addresses, such as valkey-glide, needs `all`.",
        ],
    },
    Setting {
        full_name: "redis.cluster_mode",
        section: "redis",
        key: "cluster_mode",
        kind: Kind::Choice(&["off", "on", "announced"]),
        default: "off",
        about: &[
            "With `on`, clients in Cluster mode can connect. With `announced`, INFO also shows",
            "cluster_enabled:1 to every client, which some older ones in that mode need.",
        ],
    },
    Setting {
        full_name: "redis.client_list",
        section: "redis",
        key: "client_list",
        kind: Kind::Choice(&["node", "cluster"]),
        default: "node",
        about: &["Whose clients CLIENT LIST shows. BullMQ needs `cluster` to count its workers."],
    },
    Setting {
        full_name: "zookeeper.tick_ms",
        section: "zookeeper",
        key: "tick_ms",
        kind: Kind::Number(50, 60_000),
        default: "2000",
        about: &["A session's timeout may be 2 to 20 times this (ZooKeeper's tickTime)."],
    },
    Setting {
        full_name: "zookeeper.reads",
        section: "zookeeper",
        key: "reads",
        kind: Kind::Choice(&["local", "linearizable"]),
        default: "local",
        about: &[
            "With `local`, a read returns what the connected node has, as in ZooKeeper. With",
            "`linearizable`, it sees every acknowledged write, at the cost of a round trip to the",
            "leader.",
        ],
    },
    Setting {
        full_name: "zookeeper.words",
        section: "zookeeper",
        key: "words",
        kind: Kind::Choice(&["local", "few", "all"]),
        default: "local",
        about: &[
            "Which four-letter words are answered (ZooKeeper's 4lw.commands.whitelist). `few`",
            "means `srvr` and `isro`. `local` means `all` on loopback and `few` otherwise. With",
            "`all`, /commands over HTTP also names clients and paths.",
        ],
    },
    Setting {
        full_name: "zookeeper.quotas",
        section: "zookeeper",
        key: "quotas",
        kind: Kind::Choice(&["counted", "enforced"]),
        default: "counted",
        about: &[
            "Whether hard quotas are enforced, or only counted as by default in ZooKeeper",
            "(enforceQuota). Use the same value on every node.",
        ],
    },
    Setting {
        full_name: "zookeeper.frame_bytes_max",
        section: "zookeeper",
        key: "frame_bytes_max",
        kind: Kind::Bytes(64 * KIB, 4 * MIB),
        default: "1 MiB",
        about: &[
            "The largest request, which also limits a znode's data (jute.maxbuffer). A larger",
            "request closes its connection. Clients have their own limit for replies.",
        ],
    },
    Setting {
        full_name: "limits.value_bytes_max",
        section: "limits",
        key: "value_bytes_max",
        kind: Kind::Bytes(1, 16 * MIB),
        default: "16 MiB",
        about: &[
            "The largest value. A larger one is refused before it reaches the log. An element",
            "of a collection has at most 4 MiB.",
        ],
    },
    Setting {
        full_name: "limits.connections_max",
        section: "limits",
        key: "connections_max",
        kind: Kind::Number(1, 1_000_000),
        default: "10000",
        about: &[
            "The maximum number of client connections of each protocol. Further ones get an error",
            "and are closed.",
        ],
    },
    Setting {
        full_name: "limits.client_bytes_max",
        section: "limits",
        key: "client_bytes_max",
        kind: Kind::Bytes(32 * MIB, 1 << 40),
        default: "1 GiB",
        about: &[
            "The memory that all clients together may occupy with incomplete or unanswered",
            "requests and unread replies. One client may use half of it. Beyond that, the clients",
            "that use the most get TRYAGAIN.",
        ],
    },
    Setting {
        full_name: "limits.request_memory_bytes",
        section: "limits",
        key: "request_memory_bytes",
        kind: Kind::Bytes(32 * MIB, 1 << 40),
        default: "",
        about: &[
            "The memory that the requests of SQL, Kafka, S3, HTTP, gRPC and Thrift clients may hold",
            "together. If unset, it is 1/3 of `storage.memory_bytes`, and at least 256 MiB.",
        ],
    },
    Setting {
        full_name: "limits.timeout_s",
        section: "limits",
        key: "timeout_s",
        kind: Kind::Number(0, 1 << 31),
        default: "0",
        about: &[
            "Close a Redis client that is idle for this many seconds; 0 never does (timeout in",
            "Redis).",
        ],
    },
    Setting {
        full_name: "limits.keepalive_s",
        section: "limits",
        key: "keepalive_s",
        kind: Kind::Number(0, 32_767),
        default: "300",
        about: &[
            "Send TCP keepalives after this many idle seconds, and close the connection if there",
            "is no answer for as long again; 0 turns it off (tcp-keepalive in Redis).",
        ],
    },
    Setting {
        full_name: "limits.drain_s",
        section: "limits",
        key: "drain_s",
        kind: Kind::Number(0, 3_600),
        default: "2",
        about: &[
            "On SIGTERM, wait up to this many seconds for clients to finish their requests and",
            "transactions. The service manager must allow that time, and ten seconds more.",
        ],
    },
    Setting {
        full_name: "limits.requests_max",
        section: "limits",
        key: "requests_max",
        kind: Kind::Number(1, 10_000_000),
        default: "65536",
        about: &["How many requests may wait in this node. Further ones get TRYAGAIN."],
    },
    Setting {
        full_name: "limits.io_threads",
        section: "limits",
        key: "io_threads",
        kind: Kind::Number(0, 64),
        default: "",
        about: &[
            "Threads that read and write the sockets of Redis and ZooKeeper clients; 0 leaves that",
            "to the node's main thread. If unset, it is 0 with fewer than 4 cores for each node on",
            "the machine, and otherwise half of the node's cores, at most 4.",
        ],
    },
    Setting {
        full_name: "log.segment_bytes",
        section: "log",
        key: "segment_bytes",
        kind: Kind::Bytes(LOG_SEGMENT_BYTES_MIN, 1 << 30),
        default: "16 MiB",
        about: &[
            "The size of one file of the write-ahead log. One spare file is reserved for a full",
            "disk. Half a segment must hold the largest entry, so the minimum is 10 MiB.",
        ],
    },
    Setting {
        full_name: "log.retention_bytes",
        section: "log",
        key: "retention_bytes",
        kind: Kind::Bytes(0, 1 << 34),
        default: "16 MiB",
        about: &[
            "How much of each shard's log is kept, on disk and in memory, for a replica that is",
            "behind. A replica that has missed more gets a snapshot instead.",
        ],
    },
    Setting {
        full_name: "log.catch_up_bytes",
        section: "log",
        key: "catch_up_bytes",
        kind: Kind::Bytes(0, 1 << 40),
        default: "256 MiB",
        about: &[
            "How much more log a node keeps, on disk and in memory, for replicas that are getting a",
            "snapshot. It must hold what is written while a snapshot is sent.",
        ],
    },
    Setting {
        full_name: "storage.memory_bytes",
        section: "storage",
        key: "memory_bytes",
        kind: Kind::Bytes(64 * KIB * KIB, 1 << 50),
        default: "",
        about: &[
            "The memory from which the sizes of the caches and the memtable are derived. It is not",
            "a limit. If unset, it is this node's share of the machine's memory, or of the container's",
            "limit if lower. Nodes share a machine if they have the same host in [cluster] peers.",
        ],
    },
    Setting {
        full_name: "storage.memtable_bytes",
        section: "storage",
        key: "memtable_bytes",
        kind: Kind::Bytes(256 * KIB, 1 << 32),
        default: "",
        about: &[
            "Recent writes are flushed from memory to a table when they reach this size. If a",
            "slow disk lets twice as much build up, writers are slowed down. If unset, it is",
            "1/128 of `memory_bytes`, but between 32 and 128 MiB.",
        ],
    },
    Setting {
        full_name: "storage.flush_log_bytes",
        section: "storage",
        key: "flush_log_bytes",
        kind: Kind::Bytes(64 * KIB, 1 << 34),
        default: "32 MiB",
        about: &[
            "They are also flushed when a shard's log reaches this size. A restarted node must",
            "replay about this much before it serves requests.",
        ],
    },
    Setting {
        full_name: "storage.scrub_interval_ms",
        section: "storage",
        key: "scrub_interval_ms",
        kind: Kind::Number(1_000, 1 << 40),
        default: "86400000",
        about: &[
            "A node checks each table file for damage once in this time. It reads at most 16 MiB a",
            "second for that, so very large tables take longer.",
        ],
    },
    Setting {
        full_name: "storage.row_cache_bytes",
        section: "storage",
        key: "row_cache_bytes",
        kind: Kind::Bytes(0, 1 << 40),
        default: "",
        about: &[
            "The size of the cache of recently read and written rows. If unset, it is 1/8 of",
            "`memory_bytes`.",
        ],
    },
    Setting {
        full_name: "storage.block_cache_bytes",
        section: "storage",
        key: "block_cache_bytes",
        kind: Kind::Bytes(0, 1 << 40),
        default: "",
        about: &[
            "The size of the cache of table blocks. Frequently used rows are in the row cache. If",
            "unset, it is 1/16 of `memory_bytes`, but at most 512 MiB.",
        ],
    },
    Setting {
        full_name: "storage.capacity_bytes",
        section: "storage",
        key: "capacity_bytes",
        kind: Kind::Bytes(64 * KIB * KIB, 1 << 50),
        default: "",
        about: &[
            "Nodes hold shards in proportion to this. If unset, it is the size of the data",
            "directory's file system. Set it if the node shares its disk.",
        ],
    },
    Setting {
        full_name: "storage.merge_after_s",
        section: "storage",
        key: "merge_after_s",
        kind: Kind::Number(0, 365 * 24 * 3_600),
        default: "3600",
        about: &[
            "Small neighboring shards are merged after they have had few requests for this many",
            "seconds. 0 turns automatic merges off. Give all nodes the same value.",
        ],
    },
    Setting {
        full_name: "storage.move_bytes_per_s",
        section: "storage",
        key: "move_bytes_per_s",
        kind: Kind::Bytes(KIB * KIB, 1 << 40),
        default: "32 MiB",
        about: &[
            "How fast this node copies the shards of buckets to new replicas. A lower rate disturbs",
            "clients less, but moves and repairs take longer.",
        ],
    },
    Setting {
        full_name: "storage.root_shards",
        section: "storage",
        key: "root_shards",
        kind: Kind::Number(0, 16_384),
        default: "1024",
        about: &[
            "Every node keeps the whole index of shards until the buckets have more shards than",
            "this. Then the index moves to Meta shards for good. Give all nodes the same value.",
        ],
    },
    Setting {
        full_name: "storage.compression",
        section: "storage",
        key: "compression",
        kind: Kind::Choice(&["none", "lz4"]),
        default: "none",
        about: &[
            "With `lz4`, tables take less disk space and more processor time. A change applies to",
            "the tables that are written from then on.",
        ],
    },
    Setting {
        full_name: "raft.support_ms",
        section: "raft",
        key: "support_ms",
        kind: Kind::Number(300, 60_000),
        default: "500",
        about: &[
            "How long a silent node counts as alive, and the length of a leader's lease. Failover",
            "takes this long plus an election. Before you lower it, stop the node for longer than",
            "the old value, so that its earlier leases have expired.",
        ],
    },
    Setting {
        full_name: "raft.election_ms",
        section: "raft",
        key: "election_ms",
        kind: Kind::Number(10, 60_000),
        default: "100",
        about: &[
            "A replica without a leader waits 1 to 2.5 times this long before it starts an",
            "election.",
        ],
    },
    Setting {
        full_name: "raft.reads",
        section: "raft",
        key: "reads",
        kind: Kind::Choice(&["lease", "quorum"]),
        default: "lease",
        about: &[
            "With `lease`, a leader answers strong reads alone while its lease is valid. With",
            "`quorum`, it asks a majority each time. Use `quorum` if virtual machines may be",
            "paused together with their clocks: a resumed leader could otherwise serve stale",
            "reads for up to support_ms.",
        ],
    },
    Setting {
        full_name: "upgrade.finalize",
        section: "upgrade",
        key: "finalize",
        kind: Kind::Choice(&["automatic", "manual"]),
        default: "automatic",
        about: &[
            "Nodes can go back to the previous release until an upgrade is finalized. That happens",
            "when each node has run the new one for a day. With `manual` on any node, it waits for",
            "`underpin upgrade finalize`.",
        ],
    },
    Setting {
        full_name: "logging.level",
        section: "logging",
        key: "level",
        kind: Kind::Choice(&["error", "warn", "info", "debug", "trace"]),
        default: "info",
        about: &["The least severe level that is logged to stderr."],
    },
];
