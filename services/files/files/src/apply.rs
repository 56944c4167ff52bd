//! The section `[s3_buckets.NAME]` of `underpin apply`.
//!
//! It sends S3's own requests to the HTTP port, and checks documents with the code that serves them.

use crate::error::Error;
use crate::rules::policy::Policy;
use crate::rules::{cors, from_xml, lifecycle, to_xml};
use axum::http::{Request, header};
use kit::apply::{self, Change, Items, KeyKind, Section, Settings, expected};
use kit::cli::report::Failed;
use kit::cli::{Remote, Response};
use s3s::dto::{
    BucketLifecycleConfiguration, CORSConfiguration, CORSRule, LifecycleRule, ListBucketsOutput,
    VersioningConfiguration,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Debug)]
pub struct Buckets;

impl Section for Buckets {
    fn name(&self) -> &'static str {
        "s3_buckets"
    }

    fn keys(&self) -> Vec<(&'static str, KeyKind)> {
        let others = ["quota", "policy", "lifecycle", "cors"].map(|key| (key, KeyKind::Prunable));
        // Without versioning, a write would replace an object for good.
        [("versioning", KeyKind::Kept)].into_iter().chain(others).collect()
    }

    fn check_name(&self, name: &str) -> Result<(), String> {
        let why = "a bucket's name has 3 to 63 lower-case letters, digits, dots and hyphens";
        if s3s::path::check_bucket_name(name) { Ok(()) } else { Err(why.into()) }
    }

    fn normalize(&self, name: &str, key: &str, value: &Value) -> Result<Value, String> {
        match (key, value) {
            ("versioning", _) => Ok(apply::boolean(value)?.then_some(true).into()),
            ("quota", _) => apply::bytes(value).map(apply::size),
            ("policy", _) => {
                let json = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                Policy::check_new(&json, Some(name)).map_err(message)?;
                json.parse().map_err(|why: serde_json::Error| why.to_string())
            }
            (_, Value::Array(rules)) if rules.is_empty() => Ok(Value::Null),
            ("lifecycle", _) => {
                let mut rules = lifecycle_rules(value)?;
                for rule in &mut rules {
                    lifecycle::check_new(rule).map_err(message)?;
                    lifecycle::as_stored(rule);
                }
                let configuration = BucketLifecycleConfiguration { rules: rules.clone() };
                lifecycle::parse(configuration).map_err(message)?;
                rules.iter_mut().for_each(lifecycle::as_shown);
                Ok(shown(&rules))
            }
            _ => {
                let configuration = CORSConfiguration { cors_rules: parse::<CORSRule>(value)? };
                cors::check(&configuration).map_err(message)?;
                Ok(shown(&configuration.cors_rules))
            }
        }
    }

    fn read(&self, remote: &dyn Remote, wanted: Option<&Items>) -> Result<Items, Failed> {
        let list = xml::<ListBucketsOutput>(remote, "")?.and_then(|it| it.buckets);
        let item = |name: String| {
            let is_wanted = wanted.is_none_or(|wanted| wanted.contains_key(&name));
            let settings = if is_wanted { read(remote, &name)? } else { Settings::new() };
            Ok((name, settings))
        };
        list.into_iter().flatten().filter_map(|bucket| bucket.name).map(item).collect()
    }

    fn write(&self, remote: &dyn Remote, change: &Change) -> Result<(), Failed> {
        let name = &change.name;
        if change.before.is_none() {
            send(remote, "PUT", name, String::new())?;
        }
        if let Some(is_on) = change.changed("versioning") {
            let status =
                Some(if is_on.is_null() { "Suspended" } else { "Enabled" }.to_owned().into());
            let body =
                to_xml(&VersioningConfiguration { status, mfa_delete: None }).map_err(message);
            send(remote, "PUT", &format!("{name}?versioning"), body.map_err(unreadable)?)?;
        }
        if let Some(size) = change.changed("quota") {
            let body = json!({"bytes": apply::bytes(size).ok()});
            remote.http("PUT", &quota_path(name), Some(&body))?.json()?;
        }
        for key in ["policy", "lifecycle", "cors"] {
            let (method, body) = match change.changed(key) {
                None => continue,
                Some(Value::Null) => ("DELETE", String::new()),
                Some(value) => ("PUT", document(key, value).map_err(unreadable)?),
            };
            send(remote, method, &format!("{name}?{key}"), body)?;
        }
        Ok(())
    }
}

fn read(remote: &dyn Remote, name: &str) -> Result<Settings, Failed> {
    let versioning = xml::<VersioningConfiguration>(remote, &format!("{name}?versioning"))?;
    let is_versioned = versioning.and_then(|it| it.status).filter(|it| it.as_str() == "Enabled");
    let quota = remote.http("GET", &quota_path(name), None)?.json()?;
    let policy = send(remote, "GET", &format!("{name}?policy"), String::new())?;
    let lifecycle = xml::<BucketLifecycleConfiguration>(remote, &format!("{name}?lifecycle"))?;
    let cors = xml::<CORSConfiguration>(remote, &format!("{name}?cors"))?;
    Ok(apply::settings([
        ("versioning", is_versioned.map(|_| true).into()),
        ("quota", quota["bytes"].as_u64().map(apply::size).into()),
        ("policy", policy.map(|it| it.parse::<Value>()).transpose().map_err(unreadable)?.into()),
        ("lifecycle", lifecycle.map(|it| shown(&it.rules)).into()),
        ("cors", cors.map(|it| shown(&it.cors_rules)).into()),
    ]))
}

/// A value as the body of S3's request.
fn document(key: &str, value: &Value) -> Result<String, String> {
    match key {
        "lifecycle" => to_xml(&BucketLifecycleConfiguration { rules: lifecycle_rules(value)? }),
        "cors" => to_xml(&CORSConfiguration { cors_rules: parse(value)? }),
        _ => Ok(value.to_string()),
    }
    .map_err(message)
}

/// A rule is enabled unless it has a status.
fn lifecycle_rules(value: &Value) -> Result<Vec<LifecycleRule>, String> {
    let mut rules = value.clone();
    for rule in rules.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
        rule.entry("status").or_insert("Enabled".into());
    }
    parse(&rules)
}

/// Reads a list of rules, whose fields are S3's in snake case.
fn parse<T: Serialize + DeserializeOwned>(value: &Value) -> Result<Vec<T>, String> {
    if !value.is_array() {
        return Err(expected(value, "a list of rules, each in double brackets"));
    }
    let rules: Vec<T> = serde_json::from_value(value.clone()).map_err(|why| why.to_string())?;
    check_fields(value, &json!(rules)).map(|()| rules)
}

/// Refuses a field that was not understood. A misspelled filter would let a rule delete everything.
fn check_fields(given: &Value, understood: &Value) -> Result<(), String> {
    match (given, understood) {
        (Value::Array(given), Value::Array(understood)) => {
            given.iter().zip(understood).try_for_each(|(one, other)| check_fields(one, other))
        }
        (Value::Object(given), Value::Object(known)) => {
            given.iter().try_for_each(|(key, value)| {
                let names = Vec::from_iter(known.keys().map(String::as_str));
                let unknown =
                    || format!("unknown key `{key}`; {}", kit::cli::spelling::advice(key, &names));
                check_fields(value, known.get(key).ok_or_else(unknown)?)
            })
        }
        _ => Ok(()),
    }
}

/// Rules without the fields that they lack.
fn shown(rules: &impl Serialize) -> Value {
    fn tidy(value: Value) -> Value {
        match value {
            Value::Array(items) => items.into_iter().map(tidy).collect(),
            Value::Object(fields) => {
                let is_set =
                    |it: &Value| !it.is_null() && it.as_array().is_none_or(|it| !it.is_empty());
                fields
                    .into_iter()
                    .filter(|it| is_set(&it.1))
                    .map(|(key, it)| (key, tidy(it)))
                    .collect()
            }
            plain => plain,
        }
    }
    tidy(json!(rules))
}

fn xml<T: for<'xml> s3s::xml::Deserialize<'xml>>(
    remote: &dyn Remote,
    target: &str,
) -> Result<Option<T>, Failed> {
    let body = send(remote, "GET", target, String::new())?;
    body.map(|xml| from_xml(&xml).map_err(message).map_err(unreadable)).transpose()
}

/// Sends a request of S3, and returns the answer. A GET of what is not set has none.
fn send(
    remote: &dyn Remote,
    method: &str,
    target: &str,
    body: String,
) -> Result<Option<String>, Failed> {
    let request = Request::builder().method(method).uri(format!("/v1/files/s3/{target}"));
    let request = request.header(header::CONTENT_LENGTH, body.len()).body(body.into());
    let answer = remote.session()?.send(request.map_err(unreadable)?, Duration::ZERO)?;
    let (status, text) = (answer.status().as_u16(), String::from_utf8_lossy(answer.body()));
    match status {
        200..300 => Ok(Some(text.into_owned())),
        404 if method == "GET" => Ok(None),
        _ => {
            let inner = text.split_once("<Message>").and_then(|it| it.1.split_once("</Message>"));
            let said = inner.and_then(|it| quick_xml::escape::unescape(it.0).ok());
            let body = said.as_deref().unwrap_or(&text).into();
            Response { status, body }.json().map(|_| None)
        }
    }
}

fn quota_path(name: &str) -> String {
    format!("/v1/files/quotas/{name}")
}

fn message(Error(error): Error) -> String {
    error.message().unwrap_or(error.code().as_str()).to_owned()
}

fn unreadable(why: impl ToString) -> Failed {
    Failed::new(kit::cli::report::Exit::Usage, why.to_string())
}
