//! The section `[topics.NAME]` of `underpin apply`. Its keys are `partitions` and Kafka's.

use super::items;
use super::topic::path;
use crate::{CONFIG_KEYS, Config, IMPORT_KEYS, REPLICATION_FACTOR, Topic};
use kit::apply::{self, Change, Items, KeyKind, Section, Sections, expected};
use kit::cli::report::Failed;
use kit::cli::{Remote, units};
use serde_json::{Map, Value, json};

const PARTITIONS: &str = "partitions";
/// The keys whose defaults could delete or endanger records that a topic keeps now.
const KEPT: [&str; 7] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "delete.retention.ms",
    "min.compaction.lag.ms",
    "message.type",
    REPLICATION_FACTOR,
];

#[derive(Debug)]
pub struct Topics;

impl Section for Topics {
    fn name(&self) -> &'static str {
        "topics"
    }

    fn keys(&self) -> Vec<(&'static str, KeyKind)> {
        let kind = |key| if KEPT.contains(&key) { KeyKind::Kept } else { KeyKind::Prunable };
        let config = config_keys().map(|key| (key, kind(key)));
        [(PARTITIONS, KeyKind::Kept)].into_iter().chain(config).collect()
    }

    fn check_name(&self, name: &str) -> Result<(), String> {
        Topic::check_name(name).map_err(|why| why.to_string())
    }

    fn normalize(&self, _: &str, key: &str, value: &Value) -> Result<Value, String> {
        if key == PARTITIONS {
            let count = value.as_i64().ok_or_else(|| expected(value, "a whole number"))?;
            return Topic::check_partitions(count).map(Value::from).map_err(|why| why.to_string());
        }
        let text = text(value);
        let number = match text.ends_with(char::is_alphabetic) {
            true if key.ends_with(".ms") => Some(units::parse_duration(&text)?.as_millis() as u64),
            true if key.ends_with(".bytes") => Some(apply::bytes(value)?),
            _ => None,
        };
        let (text, mut config) = (number.map_or(text, |it| it.to_string()), Config::default());
        config.set(key, Some(&text)).map_err(|why| why.to_string())?;
        Ok(typed(config.get(key)))
    }

    fn read(&self, remote: &dyn Remote, _: Option<&Items>) -> Result<Items, Failed> {
        let answer = remote.http("GET", "/v1/topics", None)?.json()?;
        let item = |topic: &Value| {
            let value = |key| topic["config"][key].as_str().map_or(Value::Null, typed);
            let config = config_keys().map(|key| (key, value(key)));
            let settings = config.chain([(PARTITIONS, topic[PARTITIONS].clone())]);
            (text(&topic["name"]), apply::settings(settings))
        };
        Ok(items(&answer["topics"]).iter().map(item).collect())
    }

    fn check(&self, change: &Change, _: &Sections) -> Result<(), String> {
        let (old, new) = (change.old(PARTITIONS), change.value(PARTITIONS));
        if new.as_u64() < old.as_u64() {
            return Err(format!("it has {old} partitions, and cannot go back to {new}"));
        }
        let config = |settings: &Option<apply::Settings>| {
            let own = settings.iter().flatten().map(|(key, it)| (key.clone(), text(it)));
            Config { own: own.collect(), ..Config::default() }
        };
        config(&change.after).check(&config(&change.before)).map_err(|why| why.to_string())
    }

    fn write(&self, remote: &dyn Remote, change: &Change) -> Result<(), Failed> {
        let entry = |key: &str| {
            let value = change.changed(key)?;
            Some((key.to_owned(), (!value.is_null()).then(|| text(value)).into()))
        };
        let config = Map::from_iter(config_keys().filter_map(entry));
        let partitions = change.changed(PARTITIONS);
        let body = json!({"name": change.name, "partitions": partitions, "config": config});
        let answer = match change.before {
            None => remote.http("POST", "/v1/topics", Some(&body)),
            Some(_) => remote.http("PATCH", &path(&change.name), Some(&body)),
        };
        answer?.json().map(drop)
    }
}

fn config_keys() -> impl Iterator<Item = &'static str> {
    CONFIG_KEYS.iter().map(|key| key.name).filter(|key| !IMPORT_KEYS.contains(key))
}

/// A value as Kafka writes it.
fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(list) => Vec::from_iter(list.iter().map(text)).join(","),
        other => other.to_string(),
    }
}

/// Such a text as a number or a boolean, if it is one.
fn typed(text: &str) -> Value {
    let plain = text.parse::<Value>().ok().filter(|it| it.is_number() || it.is_boolean());
    plain.unwrap_or_else(|| text.into())
}
