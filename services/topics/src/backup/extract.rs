//! `underpin restore --only topic:NAME`.
//!
//! It creates a topic with the saved partitions and settings, and imports the records at their
//! offsets. The new topic has another id, so it has no groups' offsets and no held messages.

use super::{BACKUP, Import, Page, malformed, send};
use crate::catalog::TOPICS;
use crate::{IMPORT_KEYS, Topic};
use base::Bytes;
use kit::backup::Restorer;
use kit::cli::escape;
use kit::cli::report::{Exit, Failed};
use kit::extract::{Kind, Method, Reader, Request};
use serde_json::json;
use std::time::Duration;

pub const EXTRACT: Kind = Kind {
    name: "topic",
    forms: "NAME",
    buckets: &[TOPICS],
    block_kind: Some(BACKUP.block_kind),
    begin,
};

struct Extraction {
    request: Request,
    saved: Option<Topic>,
    /// That of the new topic, once it is created.
    id: Option<String>,
    import: Import,
    bytes: u64,
}

fn begin(request: Request) -> Result<Method, Failed> {
    Topic::check_name(&request.new_name)
        .map_err(|why| Failed::new(Exit::Usage, why.to_string()))?;
    let exists = send(&*request.cluster, "GET", &target(&request), None)?.is_some();
    if exists && !request.overwrites {
        return Err(request.taken("topic"));
    }
    let (saved, id, import, bytes) = Default::default();
    Ok(Method::Read(Box::new(Extraction { request, saved, id, import, bytes })))
}

fn target(request: &Request) -> String {
    format!("/v1/topics/{}", escape(&request.new_name))
}

impl Reader for Extraction {
    fn row(&mut self, key: &[u8], value: Bytes) -> Result<(), Failed> {
        if key.strip_prefix(b"name/") == Some(self.request.name.as_bytes()) {
            self.saved = Some(Topic::decode(value).map_err(malformed)?);
        }
        Ok(())
    }

    fn wants(&self, series: &[u8]) -> bool {
        self.saved.as_ref().is_some_and(|topic| series.starts_with(&topic.id.to_be_bytes()))
    }

    fn block(&mut self, block: Bytes) -> Result<(), Failed> {
        let page = Page::decode(block).map_err(malformed)?;
        if self.saved.as_ref().is_none_or(|topic| page.id != format!("{:032x}", topic.id)) {
            return Ok(());
        }
        self.bytes += page.batches.iter().map(|(_, batch)| batch.len() as u64).sum::<u64>();
        let page = Page { topic: self.request.new_name.clone(), id: self.create()?, ..page };
        self.import.store(&*self.request.cluster, page.encode())
    }

    fn finish(mut self: Box<Self>) -> Result<String, Failed> {
        if self.id.is_none() && self.saved.is_some() && self.request.overwrites {
            let what = "the backup has no records of this topic, so it would only be emptied";
            return Err(Failed::new(Exit::Conflict, what).help(
                "to get the empty topic, delete the one that exists and leave --overwrite out",
            ));
        }
        let id = self.create()?;
        // An import skips the pages of a topic that is gone.
        let found = send(&*self.request.cluster, "GET", &target(&self.request), None)?;
        if found.is_none_or(|topic| topic["id"] != id) {
            return Err(Failed::new(Exit::Conflict, "the topic was deleted during its restore"));
        }
        let size = kit::cli::units::size(self.bytes);
        Ok(format!("restored the topic {} with {size} of records", self.request.new_name))
    }
}

impl Extraction {
    /// Creates the topic unless that is done, and returns its id.
    fn create(&mut self) -> Result<String, Failed> {
        if let Some(id) = &self.id {
            return Ok(id.clone());
        }
        let (request, cluster) = (&self.request, &*self.request.cluster);
        let saved = self.saved.as_ref().ok_or_else(|| request.missing("topic"))?;
        if request.overwrites {
            send(cluster, "DELETE", &target(request), None)?;
        }
        let mut config = saved.config.entries().clone();
        config.retain(|key, _| !IMPORT_KEYS.contains(&key.as_str()));
        let body =
            json!({"name": request.new_name, "partitions": saved.partitions, "config": config});
        let created = cluster.json("POST", "/v1/topics", Some(&body), Duration::ZERO)?.json()?;
        Ok(self.id.insert(created["id"].as_str().unwrap_or_default().to_owned()).clone())
    }
}
