//! The table of all settings.

use super::proxies;
use super::value::Value;
use kit::settings::Kind::{Bytes, Choice, List, Number};
use std::sync::LazyLock;

/// What a setting takes.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// A number, a size, a choice, a list or a text.
    Plain(kit::settings::Kind),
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
    /// Its declaration, if a service or the host reads it. Otherwise it belongs to each node.
    pub declared: Option<&'static kit::Setting>,
}

impl Setting {
    /// Its environment variable.
    pub fn variable(&self) -> String {
        format!("UNDERPIN_{}__{}", self.section.to_uppercase(), self.key.to_uppercase())
    }

    /// Its default, if it has one.
    pub fn default_value(&self) -> Option<Value> {
        let is_text = matches!(self.kind, Kind::Plain(kit::settings::Kind::Text(_)));
        if self.default.is_empty() && !is_text {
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

/// A setting that only the binary reads.
pub(super) const fn row(
    full_name: &'static str,
    kind: Kind,
    default: &'static str,
    about: &'static [&'static str],
) -> Setting {
    let mut dot = 0;
    while full_name.as_bytes()[dot] != b'.' {
        dot += 1;
    }
    let (section, rest) = full_name.split_at(dot);
    Setting { full_name, section, key: rest.split_at(1).1, kind, default, about, declared: None }
}

/// The settings that only a node's start reads.
const BUILT_IN: &[Setting] = &[
    row(
        "node.id",
        Kind::Plain(Number(1, 65_535)),
        "",
        &[
            "This node's number in the cluster, starting at 1. It must be a key of [cluster]",
            "peers.",
        ],
    ),
    row(
        "node.data",
        Kind::Path,
        "data",
        &["The data directory. `underpin format` creates it; `underpin server` never does."],
    ),
    row(
        "listen.resp",
        Kind::Address,
        "127.0.0.1:6379",
        &["The address for Redis clients. Outside loopback it needs [auth] password or login."],
    ),
    row(
        "listen.resp_advertised",
        Kind::Address,
        "",
        &[
            "The address that `underpin status`, SENTINEL and CLUSTER report, if it differs from",
            "`resp`. Set it if `resp` is 0.0.0.0 or is behind a port mapping.",
        ],
    ),
    row(
        "listen.sentinel",
        Kind::Address,
        "",
        &[
            "An address that is only a Redis Sentinel, usually with port 26379. StackExchange.Redis",
            "needs it. Outside loopback it needs [auth] password or login.",
        ],
    ),
    row(
        "listen.sentinel_advertised",
        Kind::Address,
        "",
        &[
            "The address that SENTINEL SENTINELS reports for `sentinel`, if that is behind a port",
            "mapping.",
        ],
    ),
    row(
        "listen.zookeeper",
        Kind::Address,
        "127.0.0.1:2181",
        &[
            "The address for ZooKeeper clients. Outside loopback it needs [auth] password or login,",
            "or `zookeeper_open_to`.",
        ],
    ),
    row(
        "listen.zookeeper_open_to",
        Kind::Plain(Choice(&["loopback", "anyone"])),
        "loopback",
        &[
            "With `anyone`, ZooKeeper clients do not need [auth] password, also outside loopback.",
            "Anyone who reaches the port can then do whatever the ACLs of the znodes allow.",
        ],
    ),
    row(
        "listen.peer",
        Kind::Address,
        "127.0.0.1:7400",
        &["The address for the other nodes, which authenticate with the cluster's secret."],
    ),
    row(
        "listen.http",
        Kind::Address,
        "127.0.0.1:7480",
        &[
            "The address for the web page, the HTTP API, health checks and metrics. Outside",
            "loopback it needs `http_open_to`.",
        ],
    ),
    row(
        "listen.http_open_to",
        Kind::Plain(Choice(&["loopback", "anyone"])),
        "loopback",
        &[
            "With `anyone`, `http` may be outside loopback. Anyone who reaches the port can then",
            "read health checks. Data and metrics need a login.",
        ],
    ),
    row(
        "cluster.id",
        Kind::Cluster,
        "",
        &["The cluster's ID, which `underpin init` generates. It is the same on every node."],
    ),
    row(
        "cluster.peers",
        Kind::Peers,
        "",
        &["The number and peer address of every node, including this one."],
    ),
    row(
        "cluster.secret_file",
        Kind::Path,
        "underpin.secret",
        &[
            "The file with the secret that nodes authenticate each other with. It is the same on",
            "every node, and nobody else should be able to read it.",
        ],
    ),
    row(
        "auth.password",
        Kind::Secret,
        "",
        &["The password of the user `default` on all protocols, like requirepass in Redis."],
    ),
    row(
        "auth.password_file",
        Kind::Path,
        "",
        &["A file with that password, so that the configuration holds no secret."],
    ),
    row(
        "auth.login",
        Kind::Plain(Choice(&["optional", "required"])),
        "optional",
        &[
            "With `required`, every client needs a password or a certificate, even as a user who has",
            "no password. The Redis and ZooKeeper ports may then be outside loopback. Create users",
            "or set a password first.",
        ],
    ),
    row(
        "auth.zookeeper_super",
        Kind::Secret,
        "",
        &[
            "The ZooKeeper superuser, who bypasses all ACLs: `super:` and the hash of",
            "`super:PASSWORD`, as in ZooKeeper's superDigest.",
        ],
    ),
    row(
        "auth.zookeeper_users_file",
        Kind::Path,
        "",
        &[
            "A file of users for ZooKeeper's SASL (DIGEST-MD5), with one NAME:PASSWORD on each",
            "line.",
        ],
    ),
    row(
        "secrets.key_file",
        Kind::Path,
        "",
        &[
            "The file with the keys that seal the secrets of access keys and the passwords of",
            "replication sources, one on each line. It is the same on every node. Keep a copy",
            "apart from the backups, which need it. Without it, secrets are stored in clear text.",
        ],
    ),
    row(
        "proxies.trusted",
        Kind::Plain(List(proxies::check_network)),
        "",
        &[
            "The addresses or networks of the load balancers and proxies that may name a client's",
            "address, such as 10.0.0.0/24. Behind any other HTTP proxy, that address is unknown.",
        ],
    ),
    row(
        "proxies.proxy_protocol",
        Kind::Plain(List(proxies::check_listener)),
        "",
        &[
            "The listeners, such as tls.mysql or listen.s3, on which a trusted proxy must begin each",
            "connection with a header of the PROXY protocol, version 1 or 2.",
        ],
    ),
    row(
        "proxies.forwarded_headers",
        Kind::Plain(List(proxies::check_http_listener)),
        "",
        &[
            "The listeners for http, s3 and grpc, such as listen.s3, on which a trusted proxy sets",
            "X-Forwarded-For and X-Forwarded-Proto. Name none behind a proxy that only passes TCP.",
        ],
    ),
    row(
        "proxies.user_header",
        Kind::Header,
        "",
        &[
            "For single sign-on: the header, such as X-Forwarded-User, in which a proxy names the",
            "user of a request to the HTTP port. That port must be among `forwarded_headers`.",
        ],
    ),
    row(
        "proxies.user_header_from",
        Kind::Plain(List(proxies::check_network)),
        "",
        &[
            "Those of the trusted proxies that log users in and set `user_header`. Any program at",
            "these addresses can act as any user.",
        ],
    ),
    row(
        "tls.certificate",
        Kind::Path,
        "",
        &[
            "This node's certificate for clients, as a PEM file. `underpin cert create` makes",
            "one.",
        ],
    ),
    row(
        "tls.key",
        Kind::Path,
        "",
        &["The certificate's private key. Both files are reloaded when they change."],
    ),
    row(
        "tls.client_ca",
        Kind::Path,
        "",
        &["If set, TLS clients must present a certificate from a CA in this file (mutual TLS)."],
    ),
    row(
        "tls.client_user",
        Kind::Plain(Choice(&["none", "common-name"])),
        "none",
        &["With `common-name`, a client is logged in as the user that its certificate names."],
    ),
    row(
        "tls.resp",
        Kind::Address,
        "",
        &[
            "The address for Redis clients with TLS (rediss://). Outside loopback it needs a",
            "password, [auth] login or `client_ca`.",
        ],
    ),
    row(
        "tls.resp_advertised",
        Kind::Address,
        "",
        &[
            "The address that SENTINEL and CLUSTER report to clients with TLS. By default it is the",
            "host of [listen] resp_advertised with the port of `resp`.",
        ],
    ),
    row(
        "tls.sentinel",
        Kind::Address,
        "",
        &[
            "The same as [listen] sentinel with TLS. It names the addresses of [tls] resp, and needs",
            "the same protection.",
        ],
    ),
    row(
        "tls.sentinel_advertised",
        Kind::Address,
        "",
        &["The same as [listen] sentinel_advertised with TLS."],
    ),
    row(
        "tls.zookeeper",
        Kind::Address,
        "",
        &[
            "The address for ZooKeeper clients with TLS. Outside loopback it needs a password,",
            "[auth] login, `client_ca` or [listen] zookeeper_open_to.",
        ],
    ),
    row(
        "tls.http",
        Kind::Address,
        "",
        &["The address for HTTPS. Outside loopback it needs [listen] http_open_to."],
    ),
    row(
        "peer_tls.mode",
        Kind::Plain(Choice(&["off", "prefer", "require"])),
        "off",
        &[
            "TLS between nodes. `prefer` uses it with the nodes that support it, for switching a",
            "running cluster over. `require` refuses connections without it.",
        ],
    ),
    row(
        "peer_tls.certificate",
        Kind::Path,
        "",
        &["This node's certificate for its peers, as a PEM file. It may be the one in [tls]."],
    ),
    row(
        "peer_tls.key",
        Kind::Path,
        "",
        &["The certificate's private key. Both files are reloaded when they change."],
    ),
    row(
        "peer_tls.ca",
        Kind::Path,
        "",
        &["The other nodes' certificates must come from a CA in this file."],
    ),
    row(
        "audit.file",
        Kind::Path,
        "",
        &[
            "The audit log: one line of JSON for each login, administrative change and refusal on",
            "any protocol. If the file is renamed or deleted, the node begins a new one.",
        ],
    ),
    row(
        "audit.rotate_bytes",
        Kind::Plain(Bytes(4 << 10, 1 << 40)),
        "",
        &[
            "At this size, the node renames the file to NAME.1, in place of the one before. It then",
            "also keeps administrative changes in NAME.changes, which rotates in the same way.",
        ],
    ),
    row(
        "traces.endpoint",
        Kind::Collector,
        "",
        &[
            "An OpenTelemetry collector that accepts OTLP over HTTP, such as",
            "http://127.0.0.1:4318. Traces contain the names of commands and nodes, but no keys",
            "or values.",
        ],
    ),
    row(
        "zookeeper.words",
        Kind::Plain(Choice(&["local", "few", "all"])),
        "local",
        &[
            "Which four-letter words are answered (ZooKeeper's 4lw.commands.whitelist). `few`",
            "means `srvr` and `isro`. `local` means `all` on loopback and `few` otherwise. With",
            "`all`, /commands over HTTP also names clients and paths.",
        ],
    ),
    row(
        "limits.client_bytes_max",
        Kind::Plain(Bytes(32 * MIB, 1 << 40)),
        "1 GiB",
        &[
            "The memory that all clients together may occupy with incomplete or unanswered",
            "requests and unread replies. One client may use half of it. Beyond that, the clients",
            "that use the most get TRYAGAIN.",
        ],
    ),
    row(
        "limits.request_memory_bytes",
        Kind::Plain(Bytes(32 * MIB, 1 << 40)),
        "",
        &[
            "The memory that the requests of SQL, Kafka, S3, HTTP, gRPC and Thrift clients may hold",
            "together. If unset, it is 1/3 of `storage.memory_bytes`, and at least 256 MiB.",
        ],
    ),
    row(
        "limits.io_threads",
        Kind::Plain(Number(0, 64)),
        "",
        &[
            "Threads that read and write the sockets of Redis and ZooKeeper clients; 0 leaves that",
            "to the node's main thread. If unset, it is 0 with fewer than 4 cores for each node on",
            "the machine, and otherwise half of the node's cores, at most 4.",
        ],
    ),
    row(
        "log.segment_bytes",
        Kind::Plain(Bytes(LOG_SEGMENT_BYTES_MIN, 1 << 30)),
        "16 MiB",
        &[
            "The size of one file of the write-ahead log. One spare file is reserved for a full",
            "disk. Half a segment must hold the largest entry, so the minimum is 10 MiB.",
        ],
    ),
    row(
        "log.retention_bytes",
        Kind::Plain(Bytes(0, 1 << 34)),
        "16 MiB",
        &[
            "How much of each shard's log is kept, on disk and in memory, for a replica that is",
            "behind. A replica that has missed more gets a snapshot instead.",
        ],
    ),
    row(
        "log.catch_up_bytes",
        Kind::Plain(Bytes(0, 1 << 40)),
        "256 MiB",
        &[
            "How much more log a node keeps, on disk and in memory, for replicas that are getting a",
            "snapshot. It must hold what is written while a snapshot is sent.",
        ],
    ),
    row(
        "storage.memory_bytes",
        Kind::Plain(Bytes(64 * KIB * KIB, 1 << 50)),
        "",
        &[
            "The memory from which the sizes of the caches and the memtable are derived. It is not",
            "a limit. If unset, it is this node's share of the machine's memory, or of the container's",
            "limit if lower. Nodes share a machine if they have the same host in [cluster] peers.",
        ],
    ),
    row(
        "storage.memtable_bytes",
        Kind::Plain(Bytes(256 * KIB, 1 << 32)),
        "",
        &[
            "Recent writes are flushed from memory to a table when they reach this size. If a",
            "slow disk lets twice as much build up, writers are slowed down. If unset, it is",
            "1/128 of `memory_bytes`, but between 32 and 128 MiB.",
        ],
    ),
    row(
        "storage.scrub_interval_ms",
        Kind::Plain(Number(1_000, 1 << 40)),
        "86400000",
        &[
            "A node checks each table file for damage once in this time. It reads at most 16 MiB a",
            "second for that, so very large tables take longer.",
        ],
    ),
    row(
        "storage.row_cache_bytes",
        Kind::Plain(Bytes(0, 1 << 40)),
        "",
        &[
            "The size of the cache of recently read and written rows. If unset, it is 1/8 of",
            "`memory_bytes`.",
        ],
    ),
    row(
        "storage.block_cache_bytes",
        Kind::Plain(Bytes(0, 1 << 40)),
        "",
        &[
            "The size of the cache of table blocks. Frequently used rows are in the row cache. If",
            "unset, it is 1/16 of `memory_bytes`, but at most 512 MiB.",
        ],
    ),
    row(
        "storage.capacity_bytes",
        Kind::Plain(Bytes(64 * KIB * KIB, 1 << 50)),
        "",
        &[
            "Nodes hold shards in proportion to this. If unset, it is the size of the data",
            "directory's file system. Set it if the node shares its disk.",
        ],
    ),
    row(
        "storage.compression",
        Kind::Plain(Choice(&["none", "lz4"])),
        "none",
        &[
            "With `lz4`, tables take less disk space and more processor time. A change applies to",
            "the tables that are written from then on.",
        ],
    ),
    row(
        "raft.support_ms",
        Kind::Plain(Number(300, 60_000)),
        "500",
        &[
            "How long a silent node counts as alive, and the length of a leader's lease. Failover",
            "takes this long plus an election. Before you lower it, stop the node for longer than",
            "the old value, so that its earlier leases have expired.",
        ],
    ),
    row(
        "raft.election_ms",
        Kind::Plain(Number(10, 60_000)),
        "100",
        &[
            "A replica without a leader waits 1 to 2.5 times this long before it starts an",
            "election.",
        ],
    ),
    row(
        "raft.reads",
        Kind::Plain(Choice(&["lease", "quorum"])),
        "lease",
        &[
            "With `lease`, a leader answers strong reads alone while its lease is valid. With",
            "`quorum`, it asks a majority each time. Use `quorum` if virtual machines may be",
            "paused together with their clocks: a resumed leader could otherwise serve stale",
            "reads for up to support_ms.",
        ],
    ),
];
