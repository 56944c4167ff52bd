//! `underpin restore --only topic:NAME`.
//!
//! It creates a topic of another name with the saved partitions and settings, imports the records
//! at their offsets, and then renames it. So an existing topic stays until its replacement is
//! complete, and no producer gets in between. The staged name says which backup it is from, so a
//! repeated restore continues it. The new topic has another id, and so no groups' offsets and no held
//! messages.

use super::cut::items;
use super::{BACKUP, Import, Page, list, malformed, send};
use crate::catalog::TOPICS;
use crate::{IMPORT_KEYS, Topic};
use base::Bytes;
use base::checksum::hash64;
use kit::backup::Restorer;
use kit::cli::escape;
use kit::cli::report::{Exit, Failed, say};
use kit::extract::{Kind, Method, Reader, Request};
use kit::restore::UNFINISHED;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a topic's logs may take to be created or deleted.
const PATIENCE: Duration = Duration::from_secs(60);

pub const EXTRACT: Kind = Kind {
    name: "topic",
    forms: "NAME",
    buckets: &[TOPICS],
    block_kind: Some(BACKUP.block_kind),
    begin,
};

struct Extraction {
    request: Request,
    /// The name of the backup.
    backup: Bytes,
    saved: Option<Topic>,
    staged: Option<Staged>,
    import: Import,
    bytes: u64,
}

/// The topic that is being filled.
struct Staged {
    name: String,
    id: String,
    /// By partition, how far an interrupted restore has come.
    ends: BTreeMap<u64, u64>,
}

fn begin(request: Request) -> Result<Method, Failed> {
    if request.new_name.starts_with(Topic::STAGED) {
        let what = format!("names that begin with {} are for unfinished restores", Topic::STAGED);
        return Err(Failed::new(Exit::Usage, what).help("choose another name with --as"));
    }
    Topic::check_name(&request.new_name)
        .map_err(|why| Failed::new(Exit::Usage, why.to_string()))?;
    if !request.overwrites && show(&request, &request.new_name)?.is_some() {
        return Err(request.taken("topic"));
    }
    let (backup, saved, staged, import, bytes) = Default::default();
    Ok(Method::Read(Box::new(Extraction { request, backup, saved, staged, import, bytes })))
}

fn target(topic: &str) -> String {
    format!("/v1/topics/{}", escape(topic))
}

fn show(request: &Request, topic: &str) -> Result<Option<Value>, Failed> {
    send(&*request.cluster, "GET", &target(topic), None)
}

impl Reader for Extraction {
    fn row(&mut self, key: &[u8], value: Bytes) -> Result<(), Failed> {
        if key == UNFINISHED.as_bytes() && !value.is_empty() {
            self.backup = value;
        } else if key.strip_prefix(b"name/") == Some(self.request.name.as_bytes()) {
            self.saved = Some(Topic::decode(value).map_err(malformed)?);
        }
        Ok(())
    }

    fn wants(&self, series: &[u8]) -> bool {
        self.saved.as_ref().is_some_and(|topic| series.starts_with(&topic.id.to_be_bytes()))
    }

    fn block(&mut self, block: Bytes) -> Result<(), Failed> {
        let page = Page::decode(block).map_err(malformed)?;
        // No sender resumes in a topic that is restored alone.
        if page.round.is_some()
            || self.saved.as_ref().is_none_or(|topic| page.id != format!("{:032x}", topic.id))
        {
            return Ok(());
        }
        self.bytes += page.batches.iter().map(|(_, batch)| batch.len() as u64).sum::<u64>();
        let Staged { name, id, ends } = self.stage()?;
        if ends.get(&page.partition.into()).is_some_and(|end| page.next < *end) {
            return Ok(());
        }
        let page = Page { topic: name.clone(), id: id.clone(), ..page };
        self.import.store(&*self.request.cluster, page.encode())
    }

    fn finish(mut self: Box<Self>) -> Result<String, Failed> {
        if self.staged.is_none() && self.saved.is_some() && self.request.overwrites {
            let what = "the backup has no records of this topic, so it would only be emptied";
            return Err(Failed::new(Exit::Conflict, what).help(
                "to get the empty topic, delete the one that exists and leave --overwrite out",
            ));
        }
        let (name, id) = self.stage().map(|it| (it.name.clone(), it.id.clone()))?;
        let request = &self.request;
        let is_named =
            |name: &str| Ok::<_, Failed>(show(request, name)?.is_some_and(|it| it["id"] == id));
        // An import skips the pages of a topic that is gone.
        if !is_named(&name)? {
            return Err(Failed::new(Exit::Conflict, "the topic was deleted during its restore"));
        }
        let body = json!({"name": request.new_name, "replace": request.overwrites});
        let answer =
            request.cluster.json("POST", &(target(&name) + "/name"), Some(&body), PATIENCE);
        // Only the answer may have been lost.
        if let Err(failed) = answer.and_then(|answer| answer.json())
            && !is_named(&request.new_name).unwrap_or(false)
        {
            let what = format!("the restored topic cannot get its name: {}", failed.what);
            return Err(Failed { what, ..failed }
                .line("note", format!("its records are in the topic {name}"))
                .help("a repeated restore continues from there"));
        }
        let size = kit::cli::units::size(self.bytes);
        Ok(format!("restored the topic {} with {size} of records", request.new_name))
    }
}

impl Extraction {
    /// Finds or creates the staged topic, unless that is done.
    fn stage(&mut self) -> Result<&Staged, Failed> {
        if self.staged.is_none() {
            let saved = self.saved.as_ref().ok_or_else(|| self.request.missing("topic"))?;
            let new_name = hash64(self.request.new_name.as_bytes(), 0);
            let prefix = format!("{}{new_name:016x}_", Topic::STAGED);
            let name = format!("{prefix}{:016x}", hash64(&self.backup, saved.id as u64));
            let topic = match show(&self.request, &name)? {
                Some(topic) => {
                    say(&format!("continuing with the records in {name}"));
                    topic
                }
                None => self.create(saved, &prefix, &name)?,
            };
            let end = |log: &Value| log["partition"].as_u64().zip(log["end"].as_u64());
            let id = topic["id"].as_str().unwrap_or_default().to_owned();
            let ends = items(&topic["logs"]).filter_map(end).collect();
            self.staged = Some(Staged { name, id, ends });
        }
        Ok(self.staged.as_ref().expect("it was just set"))
    }

    /// It takes the place of those that restores from other backups have left.
    fn create(&self, saved: &Topic, prefix: &str, name: &str) -> Result<Value, Failed> {
        let cluster = &*self.request.cluster;
        for left in list(cluster)?.iter().filter_map(|topic| topic["name"].as_str()) {
            if left.starts_with(prefix) {
                send(cluster, "DELETE", &target(left), None)?;
            }
        }
        // This cluster's defaults could delete records that those of the backup have kept.
        let mut config = saved.config.inherited.clone();
        config.extend(saved.config.entries().clone());
        config.retain(|key, _| !IMPORT_KEYS.contains(&key.as_str()));
        let body = json!({"name": name, "partitions": saved.partitions, "config": config});
        cluster.json("POST", "/v1/topics", Some(&body), PATIENCE)?.json()
    }
}
