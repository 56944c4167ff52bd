//! The table of all settings.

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
        about: &["This node's number in the cluster, from 1; a key of [cluster] peers."],
    },
    Setting {
        full_name: "node.data",
        section: "node",
        key: "data",
        kind: Kind::Path,
        default: "data",
        about: &["Where it keeps everything. Made by `underpin format`, never by `server`."],
    },
    Setting {
        full_name: "listen.resp",
        section: "listen",
        key: "resp",
        kind: Kind::Address,
        default: "127.0.0.1:6379",
        about: &["Redis clients connect here. Off loopback it needs [auth] password or login."],
    },
    Setting {
        full_name: "listen.resp_advertised",
        section: "listen",
        key: "resp_advertised",
        kind: Kind::Address,
        default: "",
        about: &[
            "Where clients reach this node, as status tells them; `resp` if not set. Needed if that",
            "is every interface (0.0.0.0), or behind a port mapping.",
        ],
    },
    Setting {
        full_name: "listen.zookeeper",
        section: "listen",
        key: "zookeeper",
        kind: Kind::Address,
        default: "127.0.0.1:2181",
        about: &["ZooKeeper's clients connect here. Off loopback it needs `zookeeper_open_to`."],
    },
    Setting {
        full_name: "listen.zookeeper_open_to",
        section: "listen",
        key: "zookeeper_open_to",
        kind: Kind::Choice(&["loopback", "anyone"]),
        default: "loopback",
        about: &[
            "ZooKeeper's clients say no password: whoever reaches the port may do what the access lists",
            "of its nodes allow, once this says so.",
        ],
    },
    Setting {
        full_name: "listen.peer",
        section: "listen",
        key: "peer",
        kind: Kind::Address,
        default: "127.0.0.1:7400",
        about: &["The other nodes connect here; each proves that it knows the cluster's secret."],
    },
    Setting {
        full_name: "listen.http",
        section: "listen",
        key: "http",
        kind: Kind::Address,
        default: "127.0.0.1:7480",
        about: &["The web page, health and metrics. Off loopback it needs `http_open_to`."],
    },
    Setting {
        full_name: "listen.http_open_to",
        section: "listen",
        key: "http_open_to",
        kind: Kind::Choice(&["loopback", "anyone"]),
        default: "loopback",
        about: &[
            "HTTP shows numbers and states without a password, and data only after a login. Whoever",
            "reaches it may see the former once this says so, and only then may `http` be off loopback.",
        ],
    },
    Setting {
        full_name: "cluster.id",
        section: "cluster",
        key: "id",
        kind: Kind::Cluster,
        default: "",
        about: &["Drawn by `underpin init`; the same on every node of the cluster."],
    },
    Setting {
        full_name: "cluster.peers",
        section: "cluster",
        key: "peers",
        kind: Kind::Peers,
        default: "",
        about: &["Every node and where the others reach it, this one included."],
    },
    Setting {
        full_name: "cluster.secret_file",
        section: "cluster",
        key: "secret_file",
        kind: Kind::Path,
        default: "underpin.secret",
        about: &[
            "What the nodes prove to each other; the same on every node, readable by none else.",
        ],
    },
    Setting {
        full_name: "auth.password",
        section: "auth",
        key: "password",
        kind: Kind::Secret,
        default: "",
        about: &["What clients must say (AUTH) to be the user `default`."],
    },
    Setting {
        full_name: "auth.password_file",
        section: "auth",
        key: "password_file",
        kind: Kind::Path,
        default: "",
        about: &["The same from a file, so that this one holds no secret."],
    },
    Setting {
        full_name: "auth.login",
        section: "auth",
        key: "login",
        kind: Kind::Choice(&["optional", "required"]),
        default: "optional",
        about: &[
            "If required, every client needs a password or a certificate, also for the tree and for ids,",
            "and the ports of Redis and ZooKeeper may be off loopback. Make users first.",
        ],
    },
    Setting {
        full_name: "auth.zookeeper_super",
        section: "auth",
        key: "zookeeper_super",
        kind: Kind::Secret,
        default: "",
        about: &[
            "Which of ZooKeeper's clients may do everything: `super:` and the hash of `super:PASSWORD`,",
            "as in its superDigest.",
        ],
    },
    Setting {
        full_name: "auth.zookeeper_users_file",
        section: "auth",
        key: "zookeeper_users_file",
        kind: Kind::Path,
        default: "",
        about: &[
            "Who may say by SASL (DIGEST-MD5) who they are: a file with a line NAME:PASSWORD for each.",
        ],
    },
    Setting {
        full_name: "tls.certificate",
        section: "tls",
        key: "certificate",
        kind: Kind::Path,
        default: "",
        about: &["A PEM file: this node's certificate, from `underpin cert create` or elsewhere."],
    },
    Setting {
        full_name: "tls.key",
        section: "tls",
        key: "key",
        kind: Kind::Path,
        default: "",
        about: &["Its key. Both are read again when they change."],
    },
    Setting {
        full_name: "tls.client_ca",
        section: "tls",
        key: "client_ca",
        kind: Kind::Path,
        default: "",
        about: &["Who vouches for clients: with it, those that come by TLS need a certificate."],
    },
    Setting {
        full_name: "tls.client_user",
        section: "tls",
        key: "client_user",
        kind: Kind::Choice(&["none", "common-name"]),
        default: "none",
        about: &[
            "With common-name, a client is the user that its certificate names, and needs no password.",
        ],
    },
    Setting {
        full_name: "tls.resp",
        section: "tls",
        key: "resp",
        kind: Kind::Address,
        default: "",
        about: &[
            "Redis clients connect here by TLS (rediss://). Off loopback it needs a password.",
        ],
    },
    Setting {
        full_name: "tls.zookeeper",
        section: "tls",
        key: "zookeeper",
        kind: Kind::Address,
        default: "",
        about: &["ZooKeeper's clients connect here by TLS. Off loopback it needs `client_ca`."],
    },
    Setting {
        full_name: "tls.http",
        section: "tls",
        key: "http",
        kind: Kind::Address,
        default: "",
        about: &["HTTPS. Off loopback it needs `http_open_to`, as HTTP does."],
    },
    Setting {
        full_name: "peer_tls.mode",
        section: "peer_tls",
        key: "mode",
        kind: Kind::Choice(&["off", "prefer", "require"]),
        default: "off",
        about: &[
            "TLS between nodes. prefer: with all that have it, and without with the others, for as long as",
            "a cluster changes over. require: links without it are refused.",
        ],
    },
    Setting {
        full_name: "peer_tls.certificate",
        section: "peer_tls",
        key: "certificate",
        kind: Kind::Path,
        default: "",
        about: &["A PEM file: what this node shows the others. It may be the one in [tls]."],
    },
    Setting {
        full_name: "peer_tls.key",
        section: "peer_tls",
        key: "key",
        kind: Kind::Path,
        default: "",
        about: &["Its key. Both are read again when they change."],
    },
    Setting {
        full_name: "peer_tls.ca",
        section: "peer_tls",
        key: "ca",
        kind: Kind::Path,
        default: "",
        about: &[
            "Who vouches for nodes: the others' certificates must be of an authority in this file.",
        ],
    },
    Setting {
        full_name: "audit.file",
        section: "audit",
        key: "file",
        kind: Kind::Path,
        default: "",
        about: &[
            "Who did what on any door, refused or done: a line of JSON for each login,",
            "write, administration and refusal. Rename it to begin a new one, and restart the node.",
        ],
    },
    Setting {
        full_name: "traces.endpoint",
        section: "traces",
        key: "endpoint",
        kind: Kind::Collector,
        default: "",
        about: &[
            "Where the steps of traced requests go: a collector that takes OpenTelemetry's protocol over",
            "HTTP, such as http://127.0.0.1:4318. They name commands and nodes, no keys and no values.",
        ],
    },
    Setting {
        full_name: "traces.one_in",
        section: "traces",
        key: "one_in",
        kind: Kind::Number(0, 1_000_000_000),
        default: "0",
        about: &[
            "One request in so many is traced; 0: only those that ask for it, by `traceparent` over HTTP or",
            "UNDERPIN.TRACE.",
        ],
    },
    Setting {
        full_name: "zookeeper.tick_ms",
        section: "zookeeper",
        key: "tick_ms",
        kind: Kind::Number(50, 60_000),
        default: "2000",
        about: &["Sessions may be silent for 2 to 20 times this (ZooKeeper's tickTime)."],
    },
    Setting {
        full_name: "zookeeper.reads",
        section: "zookeeper",
        key: "reads",
        kind: Kind::Choice(&["local", "linearizable"]),
        default: "local",
        about: &[
            "local: reads see what the connected node has, as ZooKeeper's do. linearizable: they see all",
            "that was acknowledged to anybody before, for a word with the leader each time.",
        ],
    },
    Setting {
        full_name: "zookeeper.words",
        section: "zookeeper",
        key: "words",
        kind: Kind::Choice(&["local", "few", "all"]),
        default: "local",
        about: &[
            "Which four letter words are answered (ZooKeeper's 4lw.commands.whitelist): `srvr` and `isro`,",
            "which clients ask for (few), or all, as monitoring wants them. local: all if only this machine",
            "can connect, else few. Where all are, /commands over HTTP names clients and paths too.",
        ],
    },
    Setting {
        full_name: "zookeeper.quotas",
        section: "zookeeper",
        key: "quotas",
        kind: Kind::Choice(&["counted", "enforced"]),
        default: "counted",
        about: &[
            "Whether hard quotas refuse what exceeds them, or are counted only, which is ZooKeeper's",
            "default (its enforceQuota). The same on every node.",
        ],
    },
    Setting {
        full_name: "zookeeper.frame_bytes_max",
        section: "zookeeper",
        key: "frame_bytes_max",
        kind: Kind::Bytes(64 * KIB, 4 * MIB),
        default: "1 MiB",
        about: &[
            "The longest request, which bounds a node's data; a longer one ends its connection. Clients",
            "have a bound of their own for answers (jute.maxbuffer in both).",
        ],
    },
    Setting {
        full_name: "limits.value_bytes_max",
        section: "limits",
        key: "value_bytes_max",
        kind: Kind::Bytes(1, 4 * MIB),
        default: "4 MiB",
        about: &["The largest value. Larger ones are refused before they reach the log."],
    },
    Setting {
        full_name: "limits.connections_max",
        section: "limits",
        key: "connections_max",
        kind: Kind::Number(1, 1_000_000),
        default: "10000",
        about: &["Client connections. Further ones are told so and closed."],
    },
    Setting {
        full_name: "limits.client_bytes_max",
        section: "limits",
        key: "client_bytes_max",
        kind: Kind::Bytes(32 * MIB, 1 << 40),
        default: "1 GiB",
        about: &[
            "What all clients together may hold, and one of them half of it: requests that are not whole",
            "or not answered, and answers that are not read. Beyond it those that hold most are told",
            "TRYAGAIN.",
        ],
    },
    Setting {
        full_name: "limits.timeout_s",
        section: "limits",
        key: "timeout_s",
        kind: Kind::Number(0, 1 << 31),
        default: "0",
        about: &[
            "Redis clients that are silent for so many seconds are closed; 0 leaves them open (Redis'",
            "timeout).",
        ],
    },
    Setting {
        full_name: "limits.keepalive_s",
        section: "limits",
        key: "keepalive_s",
        kind: Kind::Number(0, 32_767),
        default: "300",
        about: &[
            "After so many silent seconds a client's machine is asked whether it is still there; who",
            "does not answer for as long again is closed (Redis' tcp-keepalive). 0 never asks.",
        ],
    },
    Setting {
        full_name: "limits.requests_max",
        section: "limits",
        key: "requests_max",
        kind: Kind::Number(1, 10_000_000),
        default: "65536",
        about: &["Requests waiting in this node; beyond it clients are told to try again."],
    },
    Setting {
        full_name: "log.segment_bytes",
        section: "log",
        key: "segment_bytes",
        kind: Kind::Bytes(LOG_SEGMENT_BYTES_MIN, 1 << 30),
        default: "16 MiB",
        about: &[
            "One file of the log; one is kept in reserve for a full disk. Not below 10 MiB, since",
            "half of one must hold the longest value.",
        ],
    },
    Setting {
        full_name: "log.retention_bytes",
        section: "log",
        key: "retention_bytes",
        kind: Kind::Bytes(0, 1 << 34),
        default: "16 MiB",
        about: &[
            "Entries kept per shard, in memory too, for a replica that was away; one that missed",
            "more gets all rows sent instead, which is cheaper from about here on.",
        ],
    },
    Setting {
        full_name: "storage.memtable_bytes",
        section: "storage",
        key: "memtable_bytes",
        kind: Kind::Bytes(256 * KIB, 1 << 32),
        default: "32 MiB",
        about: &[
            "New rows gather in memory until there are so many; then they become a table. While a",
            "slow disk leaves four times as many in memory, writes are refused as busy.",
        ],
    },
    Setting {
        full_name: "storage.flush_log_bytes",
        section: "storage",
        key: "flush_log_bytes",
        kind: Kind::Bytes(64 * KIB, 1 << 34),
        default: "32 MiB",
        about: &[
            "They also do when a shard's log holds so many bytes: a node that starts again has to",
            "apply about as much before it serves.",
        ],
    },
    Setting {
        full_name: "storage.row_cache_bytes",
        section: "storage",
        key: "row_cache_bytes",
        kind: Kind::Bytes(0, 1 << 40),
        default: "64 MiB",
        about: &["Rows kept in memory since they were read or written lately."],
    },
    Setting {
        full_name: "storage.block_cache_bytes",
        section: "storage",
        key: "block_cache_bytes",
        kind: Kind::Bytes(0, 1 << 40),
        default: "32 MiB",
        about: &["Blocks of tables kept in memory; hot rows are in the row cache."],
    },
    Setting {
        full_name: "raft.support_ms",
        section: "raft",
        key: "support_ms",
        kind: Kind::Number(300, 60_000),
        default: "500",
        about: &[
            "How long a silent node counts as alive: its leaderships move after this and an election.",
            "Before you lower it, stop the node for longer than the old value: it keeps its promises.",
        ],
    },
    Setting {
        full_name: "raft.election_ms",
        section: "raft",
        key: "election_ms",
        kind: Kind::Number(10, 60_000),
        default: "100",
        about: &[
            "A replica without a leader waits from so long to 2.5 times that, then campaigns.",
        ],
    },
    Setting {
        full_name: "raft.reads",
        section: "raft",
        key: "reads",
        kind: Kind::Choice(&["lease", "quorum"]),
        default: "lease",
        about: &[
            "Whether a leader answers strong reads by itself while its lease holds, or asks a majority each",
            "time. `quorum` is for virtual machines that are stopped together with their clocks: one that",
            "goes on may read for support_ms what was true before.",
        ],
    },
    Setting {
        full_name: "logging.level",
        section: "logging",
        key: "level",
        kind: Kind::Choice(&["error", "warn", "info", "debug", "trace"]),
        default: "info",
        about: &["How much is written to stderr."],
    },
];
