//! Copying a schema registry with its ids and versions, by Confluent's HTTP API on both sides.
//!
//! Deleted versions are copied too, and deleted again, since old records still name their ids. A
//! subject is in import mode only while one of its versions is registered.

use super::Job;
use base::base64;
use kit::cli::escape;
use kit::cli::report::{Exit, Failed};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use ureq::Agent;
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

const ANSWERING: Duration = Duration::from_secs(30);
const ANSWER_BYTES_MAX: u64 = 64 << 20;

/// A subject, and the number of one of its versions.
type Version = (String, i64);

pub struct Registry {
    agent: Agent,
    /// Without its login.
    url: String,
    authorization: Option<String>,
    /// The versions that this cluster has, each with whether it has been deleted here.
    copied: BTreeMap<Version, bool>,
    /// The compatibility levels that were copied, by path.
    levels: BTreeMap<String, Value>,
    is_complete: bool,
}

impl Registry {
    pub fn new(url: &str, ca_file: Option<&Path>) -> Result<Registry, Failed> {
        let Some((scheme @ ("http" | "https"), rest)) = url.split_once("://") else {
            return Err(Failed::new(
                Exit::Usage,
                "--source-registry must begin with http:// or https://",
            ));
        };
        let (login, place) =
            rest.rsplit_once('@').map_or((None, rest), |(login, place)| (Some(login), place));
        let read = |file| std::fs::read(file).map_err(|error| Failed::file("read", file, &error));
        let pem = ca_file.filter(|_| scheme == "https").map(read).transpose()?.unwrap_or_default();
        let authorities = parse_pem(&pem).filter_map(|item| match item {
            Ok(PemItem::Certificate(certificate)) => Some(certificate),
            _ => None,
        });
        #[expect(
            deprecated,
            reason = "ring has no post-quantum key exchange, which rustls warns of"
        )]
        let tls = TlsConfig::builder()
            .root_certs(RootCerts::new_with_certs(&Vec::from_iter(authorities)))
            .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let config =
            Agent::config_builder().tls_config(tls.build()).timeout_global(Some(ANSWERING));
        let basic =
            |login| format!("Basic {}", base64::encode(&Vec::from_iter(percent_decode_str(login))));
        Ok(Registry {
            agent: config.max_redirects(0).http_status_as_error(false).build().into(),
            url: format!("{scheme}://{}", place.trim_end_matches('/')),
            authorization: login.map(basic),
            copied: BTreeMap::new(),
            levels: BTreeMap::new(),
            is_complete: true,
        })
    }

    /// Checks that the source is a registry.
    pub fn check(&self) -> Result<(), Failed> {
        match self.get("/subjects")? {
            Value::Array(_) => Ok(()),
            _ => Err(Failed::new(Exit::No, format!("{} is not a schema registry", self.url))),
        }
    }

    /// Whether this cluster has taken all schemas.
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Makes the next copy compare all versions, since the source may have replaced some.
    pub fn recheck(&mut self) {
        self.copied.clear();
    }

    /// Copies what is new.
    pub fn copy(&mut self, job: &Job) -> Result<(), Failed> {
        let listed = self.get("/subjects?deleted=true")?;
        let subjects =
            Vec::from_iter(listed.as_array().into_iter().flatten().filter_map(Value::as_str));
        let versions = job.in_parallel(subjects.clone(), |subject| self.versions(subject))?;
        let versions = BTreeMap::from_iter(versions.into_iter().flatten());
        let new = versions.keys().filter(|version| !self.copied.contains_key(*version));
        let read = |version: &Version| {
            Ok((version.clone(), self.get(&format!("{}?deleted=true", path(version)))?))
        };
        let mut new = job.in_parallel(new.collect(), read)?;
        new.retain(|(_, schema)| !schema.is_null());
        // A schema comes after those that it refers to. Where ids were chosen by hand, it takes passes.
        new.sort_by_key(|(version, schema)| (schema["id"].as_u64(), version.clone()));
        let refusals = loop {
            let (count, mut refusals) = (new.len(), Vec::new());
            for (version, schema) in std::mem::take(&mut new) {
                job.check_interrupt()?;
                match refusal(register(job, &version, &schema))? {
                    None => drop(self.copied.insert(version, false)),
                    Some(why) => {
                        refusals.push(format!(
                            "version {} of the subject {:?} is not copied: {why}",
                            version.1, version.0
                        ));
                        new.push((version, schema));
                    }
                }
            }
            if new.len() == count {
                break refusals;
            }
        };
        self.is_complete = refusals.is_empty();
        refusals.into_iter().for_each(|text| job.note(text));
        for (version, is_deleted) in &mut self.copied {
            // A version cannot go before those that refer to it, and is tried again next time.
            if !*is_deleted && versions.get(version) == Some(&true) {
                *is_deleted = refusal(job.target.find("DELETE", &path(version), None))?.is_none();
            }
        }
        self.copy_levels(job, &subjects)
    }

    /// Names the modes that are left out. The source's user need not be allowed to see them.
    pub fn note_modes(&self, job: &Job) -> Result<(), Failed> {
        let subjects = BTreeSet::from_iter(self.copied.keys().map(|(subject, _)| subject));
        let paths = subjects.iter().map(|it| format!("/mode/{}", escape(it)));
        let note = |path: String| {
            let answer = self.get(&path).unwrap_or_default();
            if let Some(mode) = answer["mode"].as_str().filter(|mode| *mode != "READWRITE") {
                job.note(format!("the mode {mode} at {path} is not copied"));
            }
            Ok(())
        };
        job.in_parallel(paths.chain(["/mode".into()]).collect(), note).map(drop)
    }

    /// A subject's versions, each with whether it is deleted.
    fn versions(&self, subject: &str) -> Result<Vec<(Version, bool)>, Failed> {
        let numbers = |query: &str| {
            let listed = self.get(&format!("/subjects/{}/versions{query}", escape(subject)))?;
            Ok(BTreeSet::from_iter(
                listed.as_array().into_iter().flatten().filter_map(Value::as_i64),
            ))
        };
        // In this order, a version that is added meanwhile does not seem to be deleted.
        let (all, live): (Result<_, Failed>, Result<_, Failed>) =
            (numbers("?deleted=true"), numbers(""));
        let live = live?;
        Ok(all?
            .into_iter()
            .map(|number| ((subject.into(), number), !live.contains(&number)))
            .collect())
    }

    fn copy_levels(&mut self, job: &Job, subjects: &[&str]) -> Result<(), Failed> {
        let paths =
            subjects.iter().map(|it| format!("/config/{}", escape(it))).chain(["/config".into()]);
        let read = |path: String| Ok((self.get(&path)?["compatibilityLevel"].clone(), path));
        for (level, path) in job.in_parallel(paths.collect(), read)? {
            if level.is_string() && self.levels.get(&path) != Some(&level) {
                let put = job.target.call("PUT", &path, Some(&json!({"compatibility": level})));
                if let Some(why) = refusal(put)? {
                    job.note(format!("the compatibility level at {path} is not copied: {why}"));
                }
                self.levels.insert(path, level);
            }
        }
        Ok(())
    }

    /// The source's answer. It is null if there is no such thing.
    fn get(&self, path: &str) -> Result<Value, Failed> {
        let failed =
            |exit, why: String| Failed::new(exit, format!("cannot read {}{path}: {why}", self.url));
        let mut request = self.agent.get(format!("{}{path}", self.url));
        if let Some(authorization) = &self.authorization {
            request = request.header("authorization", authorization);
        }
        let mut answer =
            request.call().map_err(|why| failed(Exit::Unavailable, why.to_string()))?;
        let body = answer.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec();
        let body = body.map_err(|why| failed(Exit::Unavailable, why.to_string()))?;
        match answer.status().as_u16() {
            200 => serde_json::from_slice(&body).map_err(|why| failed(Exit::No, why.to_string())),
            404 => Ok(Value::Null),
            401 | 403 => {
                Err(failed(Exit::Denied, "it is refused".into())
                    .help("add user:password@ to the URL"))
            }
            status @ (408 | 429 | 500..) => {
                Err(failed(Exit::Unavailable, format!("status {status}")))
            }
            status => Err(failed(Exit::No, format!("status {status}"))),
        }
    }
}

/// Gives this cluster a version, unless it has it.
fn register(job: &Job, version: &Version, schema: &Value) -> Result<(), Failed> {
    let (target, subject) = (&job.target, escape(&version.0));
    let mode = format!("/mode/{subject}");
    let registered = match target.find("GET", &format!("{}?deleted=true", path(version)), None)? {
        // A version that is not deleted is registered again, which shows whether its schema is the same.
        Some(own) if own["id"] == schema["id"] && own["deleted"] == true => Ok(()),
        Some(own) if own["id"] != schema["id"] => {
            return Err(Failed::new(Exit::Conflict, format!("here it has the id {}", own["id"])));
        }
        _ => {
            target.call("PUT", &format!("{mode}?force=true"), Some(&json!({"mode": "IMPORT"})))?;
            target.call("POST", &format!("/subjects/{subject}/versions"), Some(schema)).map(drop)
        }
    };
    target.find("DELETE", &mode, None).and(registered)
}

/// Why this cluster has refused a request, if it has. Other failures end the round.
fn refusal<T>(result: Result<T, Failed>) -> Result<Option<String>, Failed> {
    match result {
        Ok(_) => Ok(None),
        Err(Failed { exit: Exit::Usage | Exit::Conflict, what, .. }) => Ok(Some(what)),
        Err(failed) => Err(failed),
    }
}

fn path((subject, number): &Version) -> String {
    format!("/subjects/{}/versions/{number}", escape(subject))
}
