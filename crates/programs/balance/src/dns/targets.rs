//! Which servers a DNS answer names, and at which addresses.
//!
//! Stub resolvers do not follow a CNAME into another zone. So the host names of servers are
//! resolved here, in the background, and answers carry their addresses.

use crate::registry::{Preference, Registry, Server, Service, Status, View};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long the addresses of a host name are used before it is resolved again.
const RESOLVE_EVERY: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// A server in an answer.
pub struct Target {
    pub server: Arc<Server>,
    pub weight: u32,
    /// One of its addresses; `None` if its host name is not resolved.
    pub address: Option<IpAddr>,
}

/// Which servers a question selects.
#[derive(Clone, Copy)]
pub struct Selection<'a> {
    pub tag: Option<&'a str>,
    /// Whether the name is in Consul's domain.
    pub is_consul: bool,
    pub max: usize,
}

/// The addresses of a server that is listed by host name.
#[derive(Debug, Default)]
pub struct Resolved(Mutex<Lookup>);

#[derive(Debug, Default)]
struct Lookup {
    addresses: Vec<IpAddr>,
    is_running: bool,
    ended: Option<Instant>,
}

impl Selection<'_> {
    /// Whether an answer may name this server. In panic mode a service also uses its unhealthy
    /// servers, but Consul's clients rely on never being sent to a critical instance.
    pub fn admits(&self, view: &View) -> bool {
        let has_tag = |tag| view.server.about.tags.iter().any(|it| it.eq_ignore_ascii_case(tag));
        let may_panic = !self.is_consul && view.instance.is_none();
        view.open > 0 && (view.well || may_panic) && self.tag.is_none_or(has_tag)
    }

    /// The targets whose address `fits`. Many clients take the first, so the service's algorithm
    /// chooses that one.
    pub fn choose(
        &self,
        service: &Arc<Service>,
        fits: impl Fn(Option<IpAddr>) -> bool,
    ) -> Vec<Target> {
        let (mut found, mut others) = (Vec::new(), Vec::new());
        for view in service.view() {
            let before = found.len();
            if self.admits(&view) {
                let warning = view.instance.as_ref().and_then(|it| it.warning_weight);
                let weight = warning.filter(|_| view.status() == Status::Warning);
                let weight = weight.unwrap_or(view.server.about.weight);
                for_each_address(&view.server, |address| {
                    if fits(address) {
                        found.push(Target { server: Arc::clone(&view.server), weight, address });
                    }
                });
            }
            if found.len() == before {
                others.push(view.server.key);
            }
        }
        if let Some(first) = service.pick(Preference { tried: &others, ..Preference::default() }) {
            let first = found.iter().position(|target| target.server.key == first.server.key);
            found.rotate_left(first.unwrap_or_default());
        }
        found.truncate(self.max);
        found
    }
}

fn for_each_address(server: &Server, mut visit: impl FnMut(Option<IpAddr>)) {
    if let Ok(address) = server.about.host_and_port().0.parse() {
        return visit(Some(address));
    }
    let lookup = server.resolved.lock();
    if lookup.addresses.is_empty() {
        visit(None);
    }
    lookup.addresses.iter().for_each(|address| visit(Some(*address)));
}

/// Resolves the host names of all servers, for as long as it is polled.
pub async fn keep_resolving(registry: &Registry) {
    let mut version = registry.version();
    loop {
        for view in registry.services().iter().flat_map(|service| service.view()) {
            let is_named = view.server.about.host_and_port().0.parse::<IpAddr>().is_err();
            if is_named && view.server.resolved.begin_if_due() {
                tokio::spawn(resolve(view.server));
            }
        }
        // A new server is resolved at once.
        let _ = tokio::time::timeout(LOOK_EVERY, version.changed()).await;
    }
}

async fn resolve(server: Arc<Server>) {
    let found = tokio::net::lookup_host(&server.about.address).await;
    let mut lookup = server.resolved.lock();
    (lookup.is_running, lookup.ended) = (false, Some(Instant::now()));
    match found {
        Ok(found) => lookup.addresses = found.map(|address| address.ip()).collect(),
        // The last known addresses are better than none while the resolver is down.
        Err(error) => tracing::debug!(server = %server.about.id, %error, "cannot resolve it"),
    }
}

impl Resolved {
    fn begin_if_due(&self) -> bool {
        let mut lookup = self.lock();
        let is_due =
            !lookup.is_running && lookup.ended.is_none_or(|it| it.elapsed() > RESOLVE_EVERY);
        lookup.is_running |= is_due;
        is_due
    }

    fn lock(&self) -> MutexGuard<'_, Lookup> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
