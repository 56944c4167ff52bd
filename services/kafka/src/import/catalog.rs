//! The topics of an import.
//!
//! A topic's `import.source` names its origin, and keeps producers out. At the end, `import.ended.at`
//! lets them in. It holds the sum of the end offsets, so a later import can tell whether any has come.

use super::Job;
use super::source::check;
use crate::wire::*;
use kit::cli::escape;
use kit::cli::report::{Exit, Failed};
use regex::Regex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use topics::{Config, IMPORT_ENDED, IMPORT_SOURCE};

const TOPIC: i8 = 2;
/// A value of this origin is the default of the source's software.
const DEFAULT: i8 = 5;
/// Even the defaults of these keys are copied, since they decide which records a topic has.
const DECISIVE: [&str; 4] =
    ["retention.", "cleanup.policy", "message.timestamp.", "delete.retention.ms"];
/// How many topics' settings one request asks for.
const SETTINGS_AT_ONCE: usize = 100;

type Settings = BTreeMap<String, String>;

pub struct Catalog {
    filter: Option<Regex>,
    copies: BTreeMap<String, TopicCopy>,
}

/// A topic of this cluster.
pub struct TopicCopy {
    /// Its id, in hexadecimal.
    pub id: String,
    /// The ends of its partitions.
    pub positions: Vec<AtomicU64>,
    /// What it was opened with, including its origin.
    settings: Settings,
}

impl Catalog {
    pub fn new(filter: Option<&str>) -> Result<Catalog, Failed> {
        let filter = filter.map(|filter| Regex::new(&format!("^(?:{filter})$"))).transpose();
        let wrong =
            |why| Failed::new(Exit::Usage, format!("--topics is no regular expression: {why}"));
        Ok(Catalog { filter: filter.map_err(wrong)?, copies: BTreeMap::new() })
    }

    pub fn len(&self) -> usize {
        self.copies.len()
    }

    pub fn get(&self, name: &str) -> Option<&TopicCopy> {
        self.copies.get(name)
    }

    /// Follows the source's new topics and partitions, and if `is_thorough` also its settings.
    pub fn update(
        &mut self,
        job: &Job,
        metadata: &MetadataResponse,
        is_thorough: bool,
    ) -> Result<(), Failed> {
        let named =
            metadata.topics.iter().filter_map(|topic| Some((topic.name.as_deref()?, topic)));
        let mut wanted = BTreeMap::from_iter(named);
        wanted.retain(|name, topic| {
            !topic.internal && self.filter.as_ref().is_none_or(|it| it.is_match(name))
        });
        for name in self.copies.keys().filter(|name| !wanted.contains_key(name.as_str())) {
            job.note(format!("the source no longer lists the topic {name:?}; its copy stays"));
        }
        let origin = |topic: &TopicMetadata| format!("{}/{:032x}", metadata.cluster_id, topic.id);
        let mut due = Vec::new();
        for (name, topic) in wanted {
            check(topic.error, || format!("the topic {name:?}"))?;
            let is_current = |copy: &TopicCopy| {
                copy.positions.len() == topic.partitions.len()
                    && copy.settings[IMPORT_SOURCE] == origin(topic)
            };
            due.extend(
                (is_thorough || !self.get(name).is_some_and(is_current)).then_some((name, topic)),
            );
        }
        for some in due.chunks(SETTINGS_AT_ONCE) {
            let mut all = settings(job, some.iter().map(|(name, _)| *name))?;
            let mut changed = Vec::new();
            for (name, topic) in some {
                let unknown = || {
                    Failed::new(Exit::Unavailable, format!("the source has not described {name:?}"))
                };
                let (mut settings, count) =
                    (all.remove(*name).ok_or_else(unknown)?, topic.partitions.len());
                settings.insert(IMPORT_SOURCE.into(), origin(topic));
                if self
                    .get(name)
                    .is_none_or(|it| it.settings != settings || it.positions.len() != count)
                {
                    changed.push((*name, count, settings));
                }
            }
            let open = |(name, count, settings): (&str, _, _)| {
                Ok((name.to_owned(), open(job, name, count, settings)?))
            };
            self.copies.extend(job.in_parallel(changed, open)?);
        }
        Ok(())
    }

    /// Lets producers into the topics.
    pub fn end(&self, job: &Job) -> Result<(), Failed> {
        let end = |(name, copy): (&String, &TopicCopy)| {
            let sum: u64 = copy.positions.iter().map(|position| position.load(Relaxed)).sum();
            job.target.call(
                "PATCH",
                &path(name),
                Some(&json!({"config": {IMPORT_ENDED: sum.to_string()}})),
            )
        };
        job.in_parallel(self.copies.iter().collect(), end).map(drop)
    }
}

/// The settings to give the copies of some topics.
fn settings<'a>(
    job: &Job,
    names: impl Iterator<Item = &'a str>,
) -> Result<BTreeMap<String, Settings>, Failed> {
    let resources = names.map(|name| ConfigQuery { kind: TOPIC, name: name.into(), keys: None });
    let request = DescribeConfigsRequest { resources: resources.collect(), ..default() };
    let answer: DescribeConfigsResponse =
        job.source.call_any(Api::DescribeConfigs, 1..=4, request)?;
    let mut all = BTreeMap::new();
    for DescribedResource { error, name: topic, configs, .. } in answer.resources {
        check(error, || format!("the settings of the topic {topic:?}"))?;
        let mut config = Config::default();
        for DescribedConfig { name, value, source, sensitive, .. } in configs {
            let is_decisive =
                DECISIVE.iter().any(|key| name.starts_with(key)) && value != config.get(&name);
            if (source != DEFAULT || is_decisive)
                && !sensitive
                && ![IMPORT_SOURCE, IMPORT_ENDED].contains(&name.as_str())
                && let Err(why) = config.set(&name, Some(&value))
            {
                job.note(format!("a setting is not copied: {why}"));
            }
        }
        all.insert(topic, config.entries().clone());
    }
    Ok(all)
}

/// Creates or changes a topic, and keeps producers out of it.
fn open(job: &Job, name: &str, partitions: usize, settings: Settings) -> Result<TopicCopy, Failed> {
    let (target, path) = (&job.target, &path(name));
    let Some(before) = target.find("GET", path, None)? else {
        let body = json!({"name": name, "partitions": partitions, "config": settings});
        let created = target.call("POST", "/v1/topics", Some(&body))?;
        return Ok(TopicCopy::new(&created, vec![0; partitions], settings));
    };
    let (config, sum) = (&before["config"], ends(&before).iter().sum::<u64>());
    let is_ours = config[IMPORT_SOURCE] == settings[IMPORT_SOURCE];
    let is_guarded = is_ours && config[IMPORT_ENDED].is_null();
    let ended_at = config[IMPORT_ENDED].as_str().and_then(|sum| sum.parse().ok());
    let is_untouched = sum == 0 || is_ours && ended_at == Some(sum);
    if !(is_guarded || is_untouched) || ends(&before).len() > partitions {
        return Err(in_use(name));
    }
    let own = config.as_object().into_iter().flat_map(|all| all.keys());
    // A quota is this cluster's own matter.
    let mut changes =
        BTreeMap::from_iter(own.filter(|key| *key != "quota.bytes").map(|key| (key, None)));
    changes.extend(settings.iter().map(|(key, value)| (key, Some(value))));
    target.call("PATCH", path, Some(&json!({"partitions": partitions, "config": changes})))?;
    let after = target.call("GET", path, None)?;
    if !is_guarded && ends(&after).iter().sum::<u64>() != sum {
        target.call("PATCH", path, Some(&json!({"config": {IMPORT_SOURCE: null}})))?;
        return Err(in_use(name));
    }
    Ok(TopicCopy::new(&after, ends(&after), settings))
}

impl TopicCopy {
    fn new(topic: &Value, ends: Vec<u64>, settings: Settings) -> TopicCopy {
        let id = topic["id"].as_str().unwrap_or_default().into();
        TopicCopy { id, positions: ends.into_iter().map(AtomicU64::new).collect(), settings }
    }
}

fn ends(topic: &Value) -> Vec<u64> {
    topic["logs"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|log| log["end"].as_u64().unwrap_or(0))
        .collect()
}

pub fn path(topic: &str) -> String {
    format!("/v1/topics/{}", escape(topic))
}

pub fn in_use(topic: &str) -> Failed {
    let what = format!(
        "this cluster has a topic {topic:?} with records or partitions that the source's lacks"
    );
    Failed::new(Exit::Conflict, what).help("the source may have lost records, or created the topic again; delete it here, or leave it out with --topics")
}
