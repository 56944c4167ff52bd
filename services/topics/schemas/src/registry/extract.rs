//! `underpin restore --only schema:SUBJECT`.
//!
//! The saved versions are registered in their order. A schema that the registry has ever had keeps
//! its id, so the records that name it stay readable. Meanwhile the subject has the level `NONE`. So
//! one with that level and the first of the saved versions is what an interrupted restore has left.
//! A subject that is replaced keeps such first versions too, since others may refer to them.

use super::rows::{BUCKET, Reference, SUBJECTS, Stored, Subject, decode, schema_key};
use base::Bytes;
use kit::cli::report::{Exit, Failed, say};
use kit::cli::{Response, escape};
use kit::extract::{Kind, Method, Reader, Request};
use kit::restore::UNFINISHED;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub const EXTRACT: Kind =
    Kind { name: "schema", forms: "SUBJECT", buckets: &[BUCKET], block_kind: None, begin };

struct Extraction {
    request: Request,
    /// Those of all schemas, and those of the subject.
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Whether the same command was interrupted before.
    is_continued: bool,
}

fn begin(request: Request) -> Result<Method, Failed> {
    let extraction = Extraction { request, rows: BTreeMap::new(), is_continued: false };
    if !extraction.request.overwrites && extraction.exists()? && !extraction.is_unchecked()? {
        return Err(extraction.request.taken("subject"));
    }
    Ok(Method::Read(Box::new(extraction)))
}

impl Reader for Extraction {
    fn row(&mut self, key: &[u8], value: Bytes) -> Result<(), Failed> {
        self.is_continued |= key == UNFINISHED.as_bytes() && value.is_empty();
        if key.starts_with(b"i/") || key.get(2..) == Some(self.request.name.as_bytes()) {
            self.rows.insert(key.to_vec(), value.to_vec());
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<String, Failed> {
        let Request { name, new_name, .. } = &self.request;
        let subject: Subject = self.saved(&format!("{SUBJECTS}{name}"))?.unwrap_or_default();
        if subject.visible(false).next().is_none() {
            return Err(self.request.missing("subject"));
        }
        // Nothing is changed unless the other subjects have all that it refers to.
        for version in subject.visible(false) {
            for (reference, id) in self.stored(&schema_key(version.id))?.references {
                if reference.subject != *new_name {
                    self.resolve(&reference, id)?;
                }
            }
        }
        if self.exists()? {
            let others = self.other_versions(&subject)?;
            let is_begun = self.is_continued && others.is_empty() && self.is_unchecked()?;
            if !is_begun && !self.request.overwrites {
                return Err(self.request.taken("subject"));
            }
            self.delete(&others)?;
        }
        // The versions may have been registered under other levels than today's.
        self.send("PUT", "config", "", Some(json!({"compatibility": "NONE"})))?.json()?;
        let registered = self.register(&subject);
        match self.saved::<Value>(&format!("c/{name}"))? {
            Some(level) => self.send("PUT", "config", "", Some(json!({"compatibility": level})))?,
            None => self.send("DELETE", "config", "", None)?,
        }
        .json()?;
        registered?;
        let count = subject.visible(false).count();
        Ok(format!("restored the subject {new_name} with {count} versions"))
    }
}

impl Extraction {
    fn register(&self, subject: &Subject) -> Result<(), Failed> {
        for version in subject.visible(false) {
            let body = self.schema(schema_key(version.id))?;
            let answer = self.send("POST", "subjects", "/versions", Some(body))?.json()?;
            if answer["id"] != version.id {
                say(&format!("warning: the schema {} now has the id {}", version.id, answer["id"]));
            }
        }
        Ok(())
    }

    /// The body that registers the saved schema with this key, or looks it up.
    fn schema(&self, key: String) -> Result<Value, Failed> {
        let stored = self.stored(&key)?;
        let references = stored.references.iter().map(|(it, id)| self.resolve(it, *id));
        let references = references.collect::<Result<Vec<_>, _>>()?;
        Ok(json!({"schemaType": stored.format, "schema": stored.text, "references": references}))
    }

    fn stored(&self, key: &str) -> Result<Stored, Failed> {
        self.saved(key)?.ok_or_else(|| self.request.missing("schema of the subject"))
    }

    /// A reference to the version that has the saved schema with this id today. A subject that was
    /// restored or created again has other numbers.
    fn resolve(&self, reference: &Reference, id: u32) -> Result<Reference, Failed> {
        let subject = &reference.subject;
        let all = self.versions(subject, "")?;
        let others = all.as_array().into_iter().flatten().filter_map(Value::as_i64);
        for version in [reference.version].into_iter().chain(others.map(|it| it as i32)) {
            let candidate = Reference { version, ..reference.clone() };
            if self.leads_to(&candidate, id)? {
                return Ok(candidate);
            }
        }
        let what = format!(
            "the subject {subject} lacks the schema that was its version {}",
            reference.version
        );
        Err(Failed::new(Exit::Conflict, what).help("restore that subject first"))
    }

    /// Whether a reference leads to the saved schema with this id, and so do the references of that
    /// schema. Neither a text nor a GUID says what these mean today.
    fn leads_to(&self, reference: &Reference, id: u32) -> Result<bool, Failed> {
        let first = (reference.subject.clone(), i64::from(reference.version), id);
        let (mut left, mut seen) = (vec![first], BTreeSet::new());
        while let Some(next) = left.pop() {
            if !seen.insert(next.clone()) {
                continue;
            }
            let (subject, version, id) = next;
            let meant = self.stored(&schema_key(id))?;
            let found = self.versions(&subject, &format!("/{version}"))?;
            let has_text = !meant.references.is_empty() && found["schema"] == json!(meant.text);
            let own = found["references"].as_array().map_or(&[][..], Vec::as_slice);
            if found["guid"] != meant.guid && !has_text || own.len() != meant.references.len() {
                return Ok(false);
            }
            for (saved, id) in meant.references {
                let Some(own) = own.iter().find(|it| it["name"] == saved.name) else {
                    return Ok(false);
                };
                let subject = own["subject"].as_str().unwrap_or_default().to_owned();
                left.push((subject, own["version"].as_i64().unwrap_or(0), id));
            }
        }
        Ok(true)
    }

    /// The list of a subject's versions in the cluster, or one of them. It is null if there is none.
    fn versions(&self, subject: &str, rest: &str) -> Result<Value, Failed> {
        let target = format!("/subjects/{}/versions{rest}", escape(subject));
        let answer = self.request.cluster.json("GET", &target, None, Duration::ZERO)?;
        if answer.status == 404 { Ok(Value::Null) } else { answer.json() }
    }

    /// Whether the cluster's subject has the level `NONE` of its own.
    fn is_unchecked(&self) -> Result<bool, Failed> {
        let level = self.send("GET", "config", "", None)?.json();
        Ok(level.is_ok_and(|level| level["compatibilityLevel"] == "NONE"))
    }

    /// The numbers of the cluster's versions, from the first one on that is not the saved one.
    fn other_versions(&self, subject: &Subject) -> Result<Vec<Value>, Failed> {
        let own = self.send("GET", "subjects", "/versions", None)?.json()?;
        let (mut own, mut same) = (own.as_array().cloned().unwrap_or_default(), 0);
        for (number, version) in own.iter().zip(subject.visible(false)) {
            let body = match self.schema(schema_key(version.id)) {
                Err(failed) if failed.exit == Exit::Conflict => break,
                body => body?,
            };
            let found = self.send("POST", "subjects", "", Some(body))?;
            if (400..500).contains(&found.status) || found.json()?["version"] != *number {
                break;
            }
            same += 1;
        }
        Ok(own.split_off(same))
    }

    /// Deletes these versions, or none if another subject refers to one.
    fn delete(&self, numbers: &[Value]) -> Result<(), Failed> {
        for number in numbers {
            let name = &self.request.new_name;
            let users = self.versions(name, &format!("/{number}/referencedby"))?;
            for id in users.as_array().into_iter().flatten() {
                let target = format!("/schemas/ids/{id}/subjects");
                let subjects = self.request.cluster.json("GET", &target, None, Duration::ZERO)?;
                if subjects.json()? != json!([name]) {
                    let what = format!("the schema {id} refers to version {number} of {name}");
                    return Err(Failed::new(Exit::Conflict, what)
                        .help("delete it first, or choose another name with --as"));
                }
            }
        }
        for number in numbers.iter().rev() {
            self.send("DELETE", "subjects", &format!("/versions/{number}"), None)?.json()?;
        }
        Ok(())
    }

    fn saved<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, Failed> {
        let unreadable = |_| Failed::new(Exit::No, format!("the saved row {key} cannot be read"));
        self.rows.get(key.as_bytes()).map(|row| decode(row).map_err(unreadable)).transpose()
    }

    fn exists(&self) -> Result<bool, Failed> {
        let answer = self.send("GET", "subjects", "/versions", None)?;
        if answer.status == 404 { Ok(false) } else { answer.json().map(|_| true) }
    }

    /// Sends a request about the new subject.
    fn send(
        &self,
        method: &str,
        root: &str,
        rest: &str,
        body: Option<Value>,
    ) -> Result<Response, Failed> {
        let target = format!("/{root}/{}{rest}", escape(&self.request.new_name));
        self.request.cluster.json(method, &target, body.as_ref(), Duration::ZERO)
    }
}
