//! A topic's configuration, under Kafka's keys.

use crate::records::Compression;
use crate::{Error, Result};
use std::collections::BTreeMap;

/// The keys that were set for a topic. All of them are known, and their values are valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    pub(crate) own: BTreeMap<String, String>,
    /// The cluster's [defaults](crate::defaults) for the other keys.
    pub(crate) inherited: BTreeMap<String, String>,
}

/// A key of the configuration.
#[derive(Debug)]
pub struct ConfigKey {
    /// Its name, such as `retention.ms`.
    pub name: &'static str,
    /// What it takes.
    pub kind: ConfigKind,
    /// Its value if it is not set.
    pub default: &'static str,
    /// What it means.
    pub about: &'static str,
}

/// What a key takes.
#[derive(Clone, Copy, Debug)]
pub enum ConfigKind {
    /// A whole number that is at least this one.
    Number(i64),
    /// A number from 0 to 1.
    Ratio,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// Some of these words, separated by commas.
    List(&'static [&'static str]),
    /// Any text.
    Text,
}

/// The kind of messages that RocketMQ's clients may send to a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicType {
    /// Plain messages.
    Normal,
    /// Messages that are ordered within their message group.
    Fifo,
    /// Messages with a delivery time.
    Delay,
    /// Half messages.
    Transaction,
}

use ConfigKind::{Choice, List, Number, Ratio, Text};

const BOOLEAN: ConfigKind = Choice(&["true", "false"]);
const FOREVER: &str = "9223372036854775807";
/// After the first, these are in the order of [`Compression::ALL`].
const CODECS: &[&str] = &["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];
const CODEC: &str = "compression.type";
const REMOTE_STORAGE: &str = "remote.storage.enable";
const QUOTA: &str = "quota.bytes";
const BATCH_BYTES: &str = "max.message.bytes";
/// The topic from which this one was imported.
pub const IMPORT_SOURCE: &str = "import.source";
/// The sum of the partitions' end offsets when the import ended.
pub const IMPORT_ENDED: &str = "import.ended.at";
/// When the import last had all records of its source, in milliseconds since the Unix epoch.
pub const IMPORT_CAUGHT_UP: &str = "import.caught.up.ms";
/// From when on the source may drop tombstones that the import lacks, in the same unit.
pub const IMPORT_DEADLINE: &str = "import.deadline.ms";
/// The keys in which an import keeps its state.
pub const IMPORT_KEYS: [&str; 4] = [IMPORT_SOURCE, IMPORT_ENDED, IMPORT_CAUGHT_UP, IMPORT_DEADLINE];
const MIN_INSYNC: &str = "min.insync.replicas";
/// The key with a topic's own number of replicas.
pub const REPLICATION_FACTOR: &str = "replication.factor";
/// How many replicas a partition has by default, in a cluster of at least as many nodes.
pub const REPLICAS: u64 = 3;
/// How many of them a batch waits for.
const MAJORITY: u64 = REPLICAS / 2 + 1;

/// All keys.
pub const CONFIG_KEYS: &[ConfigKey] = &[
    key("cleanup.policy", List(&["delete", "compact"]), "delete", "How old records are removed."),
    key("retention.ms", Number(-1), "604800000", "How long records are kept. -1 is for ever."),
    key("retention.bytes", Number(i64::MIN), "-1", "How many bytes a partition keeps. -1 is all."),
    key(QUOTA, Number(-1), "-1", "The size at which the topic refuses records. -1 is no limit."),
    key("segment.bytes", Number(14), "67108864", "The size of segment files, from 1 MiB to 1 GiB."),
    key("segment.ms", Number(1), "604800000", "How long compaction may spare the newest records."),
    key("delete.retention.ms", Number(0), "86400000", "How long compaction keeps a tombstone."),
    key("min.compaction.lag.ms", Number(0), "0", "How long compaction leaves a record alone."),
    key("min.cleanable.dirty.ratio", Ratio, "0.5", "The new part at which a log is compacted."),
    key(
        "max.compaction.lag.ms",
        Number(1),
        FOREVER,
        "How long new records may wait for compaction.",
    ),
    key(BATCH_BYTES, Number(0), "4325376", "The largest batch. No batch may exceed 16 MiB."),
    key(
        "message.timestamp.type",
        Choice(&["CreateTime", "LogAppendTime"]),
        "CreateTime",
        "Whether records have the producer's time or the cluster's.",
    ),
    key(
        "message.timestamp.after.max.ms",
        Number(0),
        FOREVER,
        "How far a timestamp may lie in the future.",
    ),
    key(
        "message.timestamp.before.max.ms",
        Number(0),
        FOREVER,
        "How far a timestamp may lie in the past.",
    ),
    key(
        "message.timestamp.difference.max.ms",
        Number(0),
        FOREVER,
        "The default of the limits for the future and the past.",
    ),
    key(MIN_INSYNC, Number(1), "1", "How many replicas must have a batch for acks=all: 1 or 2."),
    key(
        REPLICATION_FACTOR,
        Choice(&["-1", "1", "3", "5"]),
        "-1",
        "How many replicas each partition has. -1 is the cluster's default.",
    ),
    key(
        "message.type",
        Choice(&["normal", "fifo", "delay", "transaction"]),
        "normal",
        "The kind of messages that RocketMQ's clients may send.",
    ),
    key(
        "confluent.key.schema.validation",
        BOOLEAN,
        "false",
        "Whether keys need a schema of TOPIC-key.",
    ),
    key(
        "confluent.value.schema.validation",
        BOOLEAN,
        "false",
        "Whether values need a schema of TOPIC-value.",
    ),
    key(CODEC, Choice(CODECS), "producer", "The codec of stored batches, or the producer's own."),
    key(REMOTE_STORAGE, BOOLEAN, "false", "It must be false, since there is no tiered storage."),
    key(IMPORT_SOURCE, Text, "", "The origin of an import. Producers are refused until that ends."),
    key(IMPORT_ENDED, Number(-1), "-1", "The sum of the end offsets when the import ended."),
    key(IMPORT_CAUGHT_UP, Number(0), "0", "When the import last had all records of its source."),
    key(
        IMPORT_DEADLINE,
        Number(0),
        "0",
        "When the source may drop tombstones that the copy lacks.",
    ),
    ignored("compression.gzip.level", Number(-1), "-1"),
    ignored("compression.lz4.level", Number(1), "9"),
    ignored("compression.zstd.level", Number(-131_072), "3"),
    ignored("file.delete.delay.ms", Number(0), "60000"),
    ignored("flush.messages", Number(1), "1"),
    ignored("flush.ms", Number(0), "0"),
    ignored("follower.replication.throttled.replicas", Text, ""),
    ignored("index.interval.bytes", Number(0), "4096"),
    ignored("leader.replication.throttled.replicas", Text, ""),
    ignored("local.retention.bytes", Number(-2), "-2"),
    ignored("local.retention.ms", Number(-2), "-2"),
    ignored("message.downconversion.enable", BOOLEAN, "false"),
    ignored("message.format.version", Text, "3.0-IV1"),
    ignored("preallocate", BOOLEAN, "false"),
    ignored("remote.log.copy.disable", BOOLEAN, "false"),
    ignored("remote.log.delete.on.disable", BOOLEAN, "false"),
    ignored("segment.index.bytes", Number(4), "10485760"),
    ignored("segment.jitter.ms", Number(0), "0"),
    ignored("unclean.leader.election.enable", BOOLEAN, "false"),
];

const fn key(
    name: &'static str,
    kind: ConfigKind,
    default: &'static str,
    about: &'static str,
) -> ConfigKey {
    ConfigKey { name, kind, default, about }
}

const fn ignored(name: &'static str, kind: ConfigKind, default: &'static str) -> ConfigKey {
    key(name, kind, default, "Accepted for Kafka's clients. It has no effect.")
}

/// The built-in default of a key.
pub(crate) const fn default_of(name: &str) -> &'static str {
    let mut at = 0;
    while !CONFIG_KEYS[at].name.eq_ignore_ascii_case(name) {
        at += 1;
    }
    CONFIG_KEYS[at].default
}

impl Config {
    /// Sets a key, or with `None` returns it to its default.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let key = ConfigKey::named(name)?;
        match value {
            Some(value) => self.own.insert(name.into(), key.normalize(value)?),
            None => self.own.remove(name),
        };
        Ok(())
    }

    /// The value of a key, if it was set.
    pub fn explicit(&self, name: &str) -> Option<&str> {
        self.own.get(name).map(String::as_str)
    }

    /// The value of a key or its default. It is empty for a key that does not exist.
    pub fn get(&self, name: &str) -> &str {
        let default = || ConfigKey::named(name).map_or("", |key| key.default);
        self.explicit(name).or_else(|| self.inherited(name)).unwrap_or_else(default)
    }

    /// The cluster's default for a key, if one was set.
    pub fn inherited(&self, name: &str) -> Option<&str> {
        self.inherited.get(name).map(String::as_str)
    }

    /// The keys that were set, with their values.
    pub fn entries(&self) -> &BTreeMap<String, String> {
        &self.own
    }

    /// The value of a numeric key, unless it is negative.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.get(name).parse().ok()
    }

    /// The value of `message.type`.
    pub fn topic_type(&self) -> TopicType {
        match self.get("message.type") {
            "fifo" => TopicType::Fifo,
            "delay" => TopicType::Delay,
            "transaction" => TopicType::Transaction,
            _ => TopicType::Normal,
        }
    }

    /// The value of `quota.bytes`, if there is a limit.
    pub fn quota_bytes(&self) -> Option<u64> {
        self.explicit(QUOTA)?.parse().ok()
    }

    /// The value of `replication.factor`, unless it is the cluster's default.
    pub fn replicas(&self) -> Option<u8> {
        self.explicit(REPLICATION_FACTOR)?.parse().ok()
    }

    /// The value of `min.insync.replicas`.
    pub fn replicas_min(&self) -> u64 {
        self.explicit(MIN_INSYNC).and_then(|it| it.parse().ok()).unwrap_or(1)
    }

    /// Checks the keys that depend on each other, unless they are as they were `before`.
    pub fn check(&self, before: &Config) -> Result<()> {
        let lags =
            |of: &Config| ["min", "max"].map(|it| of.number(&format!("{it}.compaction.lag.ms")));
        match lags(self) {
            [Some(min), Some(max)] if min > max && lags(self) != lags(before) => {
                Err(Error::InvalidConfig(format!(
                    "min.compaction.lag.ms is {min}, expected at most max.compaction.lag.ms, {max}"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Whether an import is filling the topic, which needs all its offsets.
    pub fn is_being_imported(&self) -> bool {
        self.explicit(IMPORT_SOURCE).is_some() && self.explicit(IMPORT_ENDED).is_none()
    }

    /// Lowers the values that an earlier version has accepted to what is guaranteed.
    pub(crate) fn cap(&mut self) {
        if self.replicas_min() > MAJORITY {
            self.own.insert(MIN_INSYNC.into(), MAJORITY.to_string());
        }
        if self.explicit(REMOTE_STORAGE) == Some("true") {
            self.own.remove(REMOTE_STORAGE);
        }
    }

    /// Whether only the last record of each key is kept.
    pub fn is_compacted(&self) -> bool {
        self.get("cleanup.policy").contains("compact")
    }

    /// Whether old records are deleted, by retention or on request.
    pub fn deletes(&self) -> bool {
        self.get("cleanup.policy").contains("delete")
    }

    /// Whether records get the cluster's time instead of the producer's.
    pub fn uses_append_time(&self) -> bool {
        self.get("message.timestamp.type") == "LogAppendTime"
    }

    /// The codec of `compression.type`, unless batches keep that of their producer.
    pub fn compression(&self) -> Option<Compression> {
        let name = self.explicit(CODEC).or_else(|| self.inherited(CODEC))?;
        Some(Compression::ALL[CODECS[1..].iter().position(|codec| *codec == name)?])
    }

    /// The largest batch.
    pub fn batch_bytes_max(&self) -> usize {
        self.number(BATCH_BYTES).unwrap_or(0) as usize
    }
}

impl ConfigKey {
    /// The key with this name.
    pub fn named(name: &str) -> Result<&'static ConfigKey> {
        let unknown = || Error::InvalidConfig(format!("{name:?} is not a configuration of topics"));
        CONFIG_KEYS.iter().find(|key| key.name == name).ok_or_else(unknown)
    }

    pub(crate) fn normalize(&self, value: &str) -> Result<String> {
        let word = |words: &[&'static str], text: &str| {
            words.iter().copied().find(|word| word.eq_ignore_ascii_case(text.trim()))
        };
        let (valid, expected) = match self.kind {
            Number(_) if self.name == MIN_INSYNC => {
                let number = value.trim().parse().ok().filter(|it| (1..=MAJORITY).contains(it));
                let why = format!("a batch waits for {MAJORITY} of {REPLICAS} replicas");
                (number.map(|number| number.to_string()), format!("1 or 2, because {why}"))
            }
            Choice(_) if self.name == REMOTE_STORAGE => {
                let why = "tiered storage is disabled in the broker";
                (word(&["false"], value).map(Into::into), format!("false, because {why}"))
            }
            Number(i64::MIN) => {
                (value.trim().parse().ok().map(|it: i64| it.to_string()), "a whole number".into())
            }
            Text => (Some(value.trim().into()), String::new()),
            List(_) if value.trim().is_empty() => (Some(String::new()), String::new()),
            Number(least) => {
                let number = value.trim().parse::<i64>().ok().filter(|number| *number >= least);
                (number.map(|number| number.to_string()), format!("a whole number from {least}"))
            }
            Ratio => {
                let ratio = value.trim().parse::<f64>().ok().filter(|n| (0.0..=1.0).contains(n));
                (ratio.map(|ratio| ratio.to_string()), "a number from 0 to 1".into())
            }
            Choice(words) => (word(words, value).map(Into::into), words.join(" or ")),
            List(words) => {
                let items: Option<Vec<_>> = value.split(',').map(|one| word(words, one)).collect();
                let items = items.filter(|items| items.len() <= words.len());
                (items.map(|items| items.join(",")), format!("some of {}", words.join(",")))
            }
        };
        let name = self.name;
        valid.ok_or_else(|| {
            Error::InvalidConfig(format!("{name} is {value:?}, expected {expected}"))
        })
    }
}
