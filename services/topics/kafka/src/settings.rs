//! The `[kafka]` section of the configuration.

use kit::{Setting, SettingKind, Settings};
use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;

/// The declarations.
pub const SETTINGS: &[Setting] = &[
    Setting {
        key: "auto_create_topics",
        kind: SettingKind::Choice(&["yes", "no"]),
        default: "yes",
        dev: None,
        about: &["Whether a topic is created when a Kafka client first asks for it."],
    },
    Setting {
        key: "partitions",
        kind: SettingKind::Number(1, handle::db::log::PARTITIONS_MAX as u64),
        default: "1",
        dev: Some("4"),
        about: &["How many partitions a topic gets if its creator does not say."],
    },
    Setting {
        key: "initial_rebalance_delay_ms",
        kind: SettingKind::Number(0, HOUR_MS),
        default: "3000",
        dev: Some("0"),
        about: &["How long an empty group of the classic protocol waits for further members."],
    },
    Setting {
        key: "heartbeat_interval_ms",
        kind: SettingKind::Number(100, HOUR_MS),
        default: "5000",
        dev: Some("1000"),
        about: &["How often the members of a group of the consumer protocol send a heartbeat."],
    },
    Setting {
        key: "session_timeout_ms",
        kind: SettingKind::Number(1000, HOUR_MS),
        default: "45000",
        dev: None,
        about: &[
            "How long such a member may stay silent. Classic members choose their own timeout.",
        ],
    },
    Setting {
        key: "offsets_retention_ms",
        kind: SettingKind::Number(60_000, 100 * 365 * 24 * HOUR_MS),
        default: "604800000",
        dev: None,
        about: &[
            "A group is deleted with its offsets after this long without members and commits.",
        ],
    },
    Setting {
        key: "share_auto_offset_reset",
        kind: SettingKind::Choice(&["earliest", "latest"]),
        default: "earliest",
        dev: None,
        about: &["Where a share group begins in a topic, unless the group has its own setting."],
    },
    Setting {
        key: "open_to_anyone_as",
        kind: SettingKind::List(|item| match item.split_once('=') {
            Some(("plain" | "tls", user)) if !user.is_empty() => Ok(()),
            _ => Err("expected plain=USER or tls=USER".into()),
        }),
        default: "",
        dev: None,
        about: &[
            "With \"plain=USER\", anyone who reaches `listen.kafka` acts as that user without a login,",
            "whatever [auth] says. \"tls=USER\" does the same for `tls.kafka`.",
        ],
    },
];

/// The user as whom anyone may act on the listener with or without TLS.
pub fn anonymous_user(settings: &Settings, tls: bool) -> Option<&str> {
    let prefix = if tls { "tls=" } else { "plain=" };
    settings.list("open_to_anyone_as").iter().find_map(|item| item.strip_prefix(prefix))
}

/// The values of the [settings](SETTINGS).
#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub auto_create_topics: bool,
    pub partitions: u32,
    pub initial_rebalance_delay: Duration,
    pub heartbeat_interval: Duration,
    pub session_timeout: Duration,
    pub offsets_retention_ms: u64,
    pub shares_begin_at_end: bool,
}

impl Options {
    pub fn new(settings: &Settings) -> Options {
        let time = |key| Duration::from_millis(settings.number(key));
        Options {
            auto_create_topics: settings.choice("auto_create_topics") == "yes",
            partitions: settings.number("partitions") as u32,
            initial_rebalance_delay: time("initial_rebalance_delay_ms"),
            heartbeat_interval: time("heartbeat_interval_ms"),
            session_timeout: time("session_timeout_ms"),
            offsets_retention_ms: settings.number("offsets_retention_ms"),
            shares_begin_at_end: settings.choice("share_auto_offset_reset") == "latest",
        }
    }
}
