//! The part of Consul's HTTP API that service discovery uses: registration, health and the catalog,
//! with blocking queries. There is one node, this balancer, in one datacenter.
//!
//! A field or a parameter that would change the result is either served or refused with 400.

mod entries;
mod fields;
mod filter;
mod register;

use super::{Body, Call, Refused, as_json, unknown};
use crate::config::Span;
use crate::registry::{Registry, Service, Status};
use entries::Entry;
use fields::Fields;
use filter::Filter;
use hyper::header::HeaderValue;
use hyper::{Response, StatusCode};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Consul's default and greatest time for a blocking query.
const WAIT: Duration = Duration::from_secs(300);
const WAIT_MAX: Duration = Duration::from_secs(600);
const LEADER: &str = "127.0.0.1:8300";

pub(super) async fn answer(
    registry: &Arc<Registry>,
    call: &Call,
    path: &[&str],
) -> Result<Response<Body>, Refused> {
    for name in ["ns", "partition", "peer", "sameness-group"] {
        if call.query(name).is_some_and(|value| !["", "default"].contains(&value)) {
            return Err(bad(format!("the parameter {name} is not supported; remove it")));
        }
    }
    check_datacenter(registry, call, path)?;
    let (index, value) = match call.method.as_str() {
        "GET" => {
            let query = Query::new(registry, call)?;
            (wait(registry, call).await?, query.read(path)?)
        }
        "PUT" => (0, write(registry, call, path).map(|()| Value::Null)?),
        _ => return Err(unknown(call)),
    };
    let mut response = as_json(&value);
    let headers = response.headers_mut();
    headers.insert("x-consul-index", HeaderValue::from(index));
    headers.insert("x-consul-knownleader", HeaderValue::from_static("true"));
    headers.insert("x-consul-lastcontact", HeaderValue::from(0));
    Ok(response)
}

/// Consul forwards a query to the datacenter that `dc` names, unless the agent answers it itself.
fn check_datacenter(registry: &Registry, call: &Call, path: &[&str]) -> Result<(), Refused> {
    let (own, is_local) =
        (registry.datacenter(), matches!(path, ["agent", ..] | ["catalog", "datacenters"]));
    match call.query("dc").filter(|name| !name.is_empty() && !name.eq_ignore_ascii_case(&own)) {
        Some(other) if !is_local => Err((
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("No path to datacenter \"{other}\"; the setting datacenter is \"{own}\"\n"),
        )),
        _ => Ok(()),
    }
}

/// With `index`, waits until something has changed since, or for as long as the client wants.
async fn wait(registry: &Registry, call: &Call) -> Result<u64, Refused> {
    let mut version = registry.version();
    if let Some(seen) = call.query("index").and_then(|index| index.parse::<u64>().ok()) {
        let time = match call.query("wait").filter(|text| !text.is_empty()) {
            None => WAIT,
            Some(text) => {
                let wrong = || bad(format!("wait is \"{text}\"; write a duration such as 30s"));
                Span::read(text).ok_or_else(wrong)?.0
            }
        };
        // If time runs out, the answer is what it was. An index from before our start is old.
        let changed = version.wait_for(|version| *version != seen);
        let _ = tokio::time::timeout(time.min(WAIT_MAX), changed).await.is_ok();
    }
    Ok(*version.borrow_and_update())
}

/// A GET with its parameters.
struct Query<'a> {
    registry: &'a Registry,
    call: &'a Call,
    filter: Option<Filter>,
}

impl<'a> Query<'a> {
    fn new(registry: &'a Registry, call: &'a Call) -> Result<Query<'a>, Refused> {
        let texts = call.queries("filter").filter(|text| !text.trim().is_empty());
        let all: Vec<String> = texts.map(|text| format!("({text})")).collect();
        let filter = (!all.is_empty()).then(|| Filter::parse(&all.join(" and ")));
        Ok(Query { registry, call, filter: filter.transpose().map_err(bad)? })
    }

    fn read(&self, path: &[&str]) -> Result<Value, Refused> {
        let list = |found: Vec<(Entry, Value)>| found.into_iter().map(|(_, it)| it).collect();
        let by = |key: &str, all: Vec<Value>| {
            let pairs = all.into_iter().map(|it| (it[key].as_str().unwrap_or("").to_owned(), it));
            Value::Object(pairs.collect::<Map<_, _>>())
        };
        Ok(match path {
            ["health", "service", name] => {
                let passing = self.call.query("passing");
                let only_passing = passing.is_some_and(|value| !["false", "0"].contains(&value));
                let mut found = self.select(Some(name), |entry| vec![entry.health()])?;
                found.retain(|(entry, _)| !only_passing || entry.is_passing());
                list(found)
            }
            ["health", "checks", name] => list(self.select(Some(name), Entry::checks)?),
            ["health", "state", state] if *state == "any" || Status::named(state).is_some() => {
                let mut found = self.select(None, Entry::checks)?;
                found.retain(|(_, check)| *state == "any" || check["Status"] == *state);
                list(found)
            }
            ["catalog", "services"] => self.service_tags()?,
            ["catalog", "service", name] => list(self.select(Some(name), |it| vec![it.catalog()])?),
            ["catalog", "datacenters"] => json!([self.registry.datacenter()]),
            ["catalog", "nodes"] => {
                let node = entries::node(&self.registry.datacenter());
                self.check_filter(&node)?;
                Some(node).into_iter().filter(|it| self.has_node() && self.passes(it)).collect()
            }
            ["agent", "self"] => entries::agent(&self.registry.datacenter()),
            ["agent", "services"] => {
                let found = self.select(None, |entry| vec![entry.service()])?;
                by("ID", found.into_iter().map(|(_, service)| service).collect())
            }
            ["agent", "checks"] => {
                let found = self.select(None, Entry::checks)?;
                by("CheckID", found.into_iter().map(|(_, check)| check).collect())
            }
            ["agent", "service", id] => {
                let found = Entry::all(self.registry, None).into_iter().find(|it| it.id() == *id);
                found.ok_or_else(|| unknown_id(id))?.service()
            }
            ["status", "leader"] => json!(LEADER),
            ["status", "peers"] => json!([LEADER]),
            _ => return Err(unknown(self.call)),
        })
    }

    /// The descriptions of the instances, of one service or of all, that the parameters select.
    fn select(
        &self,
        service: Option<&str>,
        describe: impl Fn(&Entry) -> Vec<Value>,
    ) -> Result<Vec<(Entry, Value)>, Refused> {
        if self.filter.is_some() {
            describe(&Entry::example()).iter().try_for_each(|it| self.check_filter(it))?;
        }
        let has_tags = |entry: &Entry| {
            let has = |tag: &str| entry.tags().iter().any(|it| it.eq_ignore_ascii_case(tag));
            self.call.queries("tag").filter(|tag| !tag.is_empty()).all(has)
        };
        let mut found = Vec::new();
        for entry in Entry::all(self.registry, service) {
            if self.has_node() && has_tags(&entry) {
                let described = describe(&entry).into_iter().filter(|it| self.passes(it));
                found.extend(described.map(|value| (entry.clone(), value)));
            }
        }
        Ok(found)
    }

    /// The names of the services, each with the tags of its instances.
    fn service_tags(&self) -> Result<Value, Refused> {
        let mut tags = BTreeMap::<String, BTreeSet<String>>::new();
        if self.filter.is_none() && self.has_node() {
            tags.extend(self.registry.services().iter().map(|it| (it.name.clone(), [].into())));
        }
        for (entry, _) in self.select(None, |entry| vec![entry.catalog()])? {
            tags.entry(entry.service_name().to_owned()).or_default().extend(entry.tags().to_vec());
        }
        Ok(json!(tags))
    }

    /// Whether `node-meta` selects our node, which has no metadata.
    fn has_node(&self) -> bool {
        self.call.queries("node-meta").all(str::is_empty)
    }

    fn check_filter(&self, example: &Value) -> Result<(), Refused> {
        self.filter.iter().try_for_each(|filter| filter.check(example)).map_err(bad)
    }

    fn passes(&self, value: &Value) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.matches(value))
    }
}

fn write(registry: &Registry, call: &Call, path: &[&str]) -> Result<(), Refused> {
    match path {
        ["agent", "service", "register"] => {
            let (name, mut registration) = register::parse(&call.body).map_err(bad)?;
            let replaces =
                matches!(call.query("replace-existing-checks"), Some("" | "true" | "True"));
            // An ID names one instance of the agent, so an instance that changes its name moves.
            for entry in Entry::all(registry, None) {
                let is_it = entry.id() == registration.server.id && entry.view.instance.is_some();
                if is_it && !replaces {
                    register::inherit_checks(&mut registration, &entry.view).map_err(bad)?;
                }
                if is_it && entry.service_name() != name {
                    entry.owner.remove(entry.id());
                }
            }
            registry.register(&name, registration);
            Ok(())
        }
        ["agent", "service", "deregister", id] => each(registry, id, |service| service.remove(id)),
        ["agent", "service", "maintenance", id] => {
            let enable = match call.query("enable").map(str::to_ascii_lowercase).as_deref() {
                Some("true" | "1") => true,
                Some("false" | "0") => false,
                _ => return Err(bad("add ?enable=true or ?enable=false".to_owned())),
            };
            each(registry, id, |service| service.drain(id, enable))
        }
        ["agent", "check", verb @ ("pass" | "warn" | "fail"), check] => {
            let status = match *verb {
                "pass" => Status::Passing,
                "warn" => Status::Warning,
                _ => Status::Critical,
            };
            report(registry, check, status, call.query("note").unwrap_or_default())
        }
        ["agent", "check", "update", check] => {
            let parse = || {
                let mut fields = Fields::parse(&call.body)?;
                let status = fields.status()?.ok_or("Status is missing")?;
                Ok::<_, String>((status, fields.take::<String>("Output")?.unwrap_or_default()))
            };
            let (status, output) = parse().map_err(bad)?;
            report(registry, check, status, &output)
        }
        _ => Err(unknown(call)),
    }
}

/// A service reports the status of its TTL check.
fn report(registry: &Registry, check: &str, status: Status, output: &str) -> Result<(), Refused> {
    for entry in Entry::all(registry, None) {
        match entry.view.checks.iter().find(|it| it.spec.id == check) {
            Some(found) if found.is_ttl() => {
                entry.owner.report(entry.id(), status, output);
                return Ok(());
            }
            Some(_) => return Err(bad(format!("the check \"{check}\" is not a TTL check"))),
            None => {}
        }
    }
    // A server without checks of its own is listed with the check `service:ID`.
    let id = check.strip_prefix("service:").unwrap_or(check);
    each(registry, id, |service| service.report(id, status, output))
}

/// Consul's IDs belong to an agent, not to a service, so all services are searched.
fn each(registry: &Registry, id: &str, change: impl Fn(&Service) -> bool) -> Result<(), Refused> {
    match registry.services().iter().filter(|service| change(service)).count() {
        0 => Err(unknown_id(id)),
        _ => Ok(()),
    }
}

fn unknown_id(id: &str) -> Refused {
    (StatusCode::NOT_FOUND, format!("Unknown service ID \"{id}\"\n"))
}

fn bad(why: String) -> Refused {
    (StatusCode::BAD_REQUEST, why + "\n")
}
