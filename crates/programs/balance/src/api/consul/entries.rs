//! Servers as Consul's API describes them.

use crate::config;
use crate::registry::{Registration, Registry, Service, Status, View};
use serde_json::{Map, Value, json};
use std::sync::Arc;

const NODE: &str = "underpin";
const NODE_ADDRESS: &str = "127.0.0.1";

/// A server with its service.
#[derive(Clone)]
pub struct Entry {
    pub owner: Arc<Service>,
    pub view: View,
    datacenter: Arc<str>,
}

impl Entry {
    /// The servers of the service `name`, or of all services.
    pub fn all(registry: &Registry, name: Option<&str>) -> Vec<Entry> {
        let services = match name {
            Some(name) => registry.service(name).into_iter().collect(),
            None => registry.services(),
        };
        let datacenter = &Arc::<str>::from(registry.datacenter());
        let entries = services.iter().flat_map(|owner| {
            let entry =
                |view| Entry { owner: Arc::clone(owner), view, datacenter: Arc::clone(datacenter) };
            owner.view().into_iter().map(entry)
        });
        entries.collect()
    }

    /// An entry without tags or metadata, which shows a filter what fields there are.
    pub fn example() -> Entry {
        let (registry, server) = (Registry::default(), config::Server::at("example:1"));
        registry
            .register("example", Registration { server, lease: None, ttl: None, instance: None });
        Entry::all(&registry, None).remove(0)
    }

    pub fn id(&self) -> &str {
        &self.view.server.about.id
    }

    pub fn service_name(&self) -> &str {
        &self.owner.name
    }

    pub fn tags(&self) -> &[String] {
        &self.view.server.about.tags
    }

    /// Whether all of its checks pass.
    pub fn is_passing(&self) -> bool {
        self.view.status() == Status::Passing && !self.view.drained
    }

    /// An element of `/v1/health/service/NAME`.
    pub fn health(&self) -> Value {
        let node = node(&self.datacenter);
        json!({ "Node": node, "Service": self.service(), "Checks": self.checks() })
    }

    /// An element of `/v1/agent/services`.
    pub fn service(&self) -> Value {
        let about = &self.view.server.about;
        let (host, port) = about.host_and_port();
        let instance = self.view.instance.clone().unwrap_or_default();
        let mut meta = instance.meta.clone();
        meta.extend(about.zone.clone().map(|zone| ("zone".to_owned(), zone)));
        let tagged = instance.tagged_addresses.iter();
        let tagged: Map<String, Value> = tagged
            .map(|(tag, (host, port))| (tag.clone(), json!({ "Address": host, "Port": port })))
            .collect();
        let warning = instance.warning_weight.unwrap_or(about.weight);
        json!({
            "ID": about.id, "Service": self.service_name(), "Kind": "", "Tags": about.tags,
            "Address": host, "Port": port, "TaggedAddresses": tagged, "Meta": meta,
            "Weights": { "Passing": about.weight, "Warning": warning },
            "EnableTagOverride": instance.enable_tag_override, "Datacenter": *self.datacenter,
        })
    }

    /// An element of `/v1/catalog/service/NAME`, which has the same fields under other names.
    pub fn catalog(&self) -> Value {
        let mut entry = json!({
            "Node": NODE, "Address": NODE_ADDRESS, "Datacenter": *self.datacenter,
            "TaggedAddresses": {}, "NodeMeta": {},
        });
        for (key, value) in self.service().as_object().into_iter().flatten() {
            match key.as_str() {
                "Datacenter" => {}
                "Service" => entry["ServiceName"] = value.clone(),
                _ => entry[format!("Service{key}")] = value.clone(),
            }
        }
        entry
    }

    /// Its own checks, and one for each other reason why it gets no requests.
    pub fn checks(&self) -> Vec<Value> {
        let (id, view) = (self.id(), &self.view);
        let check = |check_id: &str, name: &str, status: Status, notes: &str, output: &str| {
            json!({
                "Node": NODE, "CheckID": check_id, "Name": name, "Status": status.name(),
                "Notes": notes, "Output": output,
                "ServiceID": id, "ServiceName": self.service_name(), "ServiceTags": self.tags(),
            })
        };
        let own = view.checks.iter();
        let mut checks: Vec<Value> = own
            .map(|it| check(&it.spec.id, &it.spec.name, it.status, &it.spec.notes, &it.output))
            .collect();
        if view.checks.iter().all(|it| it.status != view.status()) {
            let prefix = if checks.is_empty() { "service" } else { "_balancer" };
            let check_id = format!("{prefix}:{id}");
            let output = if view.ejected { "ejected: requests failed" } else { &view.remark };
            checks.push(check(&check_id, &check_id, view.status(), "", output));
        }
        if view.drained {
            let check_id = format!("_service_maintenance:{id}");
            checks.push(check(&check_id, &check_id, Status::Critical, "", "drained"));
        }
        checks
    }
}

pub fn node(datacenter: &str) -> Value {
    json!({
        "Node": NODE, "Address": NODE_ADDRESS, "Datacenter": datacenter,
        "TaggedAddresses": {}, "Meta": {},
    })
}

/// `/v1/agent/self`, where clients look up the datacenter and the node's name.
pub fn agent(datacenter: &str) -> Value {
    json!({
        "Config": {
            "Datacenter": datacenter, "PrimaryDatacenter": datacenter, "NodeName": NODE,
            "Server": true,
        },
        "Member": { "Name": NODE, "Addr": NODE_ADDRESS, "Status": 1, "Tags": { "dc": datacenter } },
        "Meta": {},
    })
}
