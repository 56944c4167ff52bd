//! The one place that knows services, their servers and how these are. The proxy, redirects, DNS,
//! PAC files and packets all ask here, so that draining a server drains it everywhere.
//!
//! A [`Service`] keeps its balancer, its servers and their health under one lock, which is held for a
//! choice or a note and never while anything is awaited. [`Service::pick`] hands out a [`Ticket`]:
//! while it lives, its request counts as under way; what it learned is noted when it is dropped.

mod checks;
mod counts;
mod health;
mod instance;
mod member;
mod probe;
mod redirect;
mod retry;
mod sharing;
mod ticket;

pub use checks::keep_checking;
pub use counts::{Counts, LATENCY_BOUNDS_MS, ServerCounts};
pub use health::micros;
pub use instance::{CheckSpec, CheckState, Instance, Schedule, Status};
pub use member::Server;
pub use probe::{HttpRequest, Probe, Question};
pub use redirect::Redirects;
pub(crate) use redirect::is_same_host;
pub(crate) use sharing::{Record, Topic};
pub use ticket::{Preference, Ticket};

use crate::config;
use crate::net::dial::{Dialer, Dialers};
use algorithms::balance::{self, Balancer, Micros, Outcome};
use health::{Health, openings};
use member::{Lease, Member};
use retry::Budget;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// All services.
#[derive(Debug)]
pub struct Registry {
    services: RwLock<BTreeMap<String, Arc<Service>>>,
    /// The configured name of the datacenter.
    datacenter: RwLock<Option<String>>,
    shared: Arc<Shared>,
}

/// What services share: the clock, and the bell that rings when something changed.
#[derive(Debug)]
struct Shared {
    started: Instant,
    version: watch::Sender<u64>,
    /// What balancers beside us should hear of; `None` if there are none.
    touched: Mutex<Option<BTreeSet<Topic>>>,
}

impl Shared {
    fn now(&self) -> Micros {
        micros(self.started.elapsed())
    }

    fn changed(&self) {
        self.version.send_modify(|version| *version += 1);
    }
}

/// Servers that do the same.
#[derive(Debug)]
pub struct Service {
    /// Its name.
    pub name: String,
    /// What was counted of it.
    pub counts: Counts,
    shared: Arc<Shared>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    rules: Arc<config::Service>,
    dialer: Option<Arc<Dialer>>,
    members: Vec<Member>,
    balancer: Balancer,
    /// What the balancer was told last.
    known: Vec<balance::Server>,
    /// Whether each member was drained and well then, and its revision. The balancer need not care,
    /// but those who watch the registry do.
    seen: Vec<(bool, bool, u64)>,
    budget: Budget,
}

/// How a server looks from outside.
#[derive(Clone, Debug)]
pub struct View {
    /// The server.
    pub server: Arc<Server>,
    /// How much of its share it gets, in percent.
    pub open: u8,
    /// Whether its checks and requests speak for it.
    pub well: bool,
    /// Whether it is left out because requests failed.
    pub ejected: bool,
    /// Whether it gets nothing new.
    pub drained: bool,
    /// Requests under way.
    pub in_flight: u32,
    /// What the last check said.
    pub remark: String,
    /// What it registered through Consul's API.
    pub instance: Option<Arc<Instance>>,
    /// Its own checks.
    pub checks: Arc<Vec<CheckState>>,
    /// The time within which it must report or register again.
    pub lease: Option<Duration>,
}

impl View {
    /// Its health in Consul's terms.
    pub fn status(&self) -> Status {
        self.checks.iter().map(|check| check.status).fold(Status::of(self.well), Status::max)
    }
}

/// A server that registers itself.
#[derive(Clone, Debug)]
pub struct Registration {
    /// The server.
    pub server: config::Server,
    /// When it is forgotten unless it registers again.
    pub lease: Option<Duration>,
    /// When it counts as ill unless somebody says that it is well.
    pub ttl: Option<Duration>,
    /// Its metadata and its own checks, if it registers through Consul's API.
    pub instance: Option<Instance>,
}

impl Default for Registry {
    fn default() -> Registry {
        let (started, version) = (Instant::now(), watch::Sender::new(1));
        let shared = Shared { started, version, touched: Mutex::default() };
        let (services, datacenter) = Default::default();
        Registry { services, datacenter, shared: Arc::new(shared) }
    }
}

impl Registry {
    /// The service of that name.
    pub fn service(&self, name: &str) -> Option<Arc<Service>> {
        self.read().get(name).cloned()
    }

    /// All services by name.
    pub fn services(&self) -> Vec<Arc<Service>> {
        self.read().values().cloned().collect()
    }

    /// The datacenter that all services are in. Its name is in lower case, as Consul's are.
    pub(crate) fn datacenter(&self) -> String {
        let name = self.datacenter.read().unwrap_or_else(PoisonError::into_inner);
        name.as_deref().unwrap_or("dc1").to_ascii_lowercase()
    }

    pub(crate) fn set_datacenter(&self, name: Option<String>) {
        *self.datacenter.write().unwrap_or_else(PoisonError::into_inner) = name;
    }

    /// A number that grows with each change, to be waited for.
    pub fn version(&self) -> watch::Receiver<u64> {
        self.shared.version.subscribe()
    }

    /// These are the services that the configuration has, all reached without TLS.
    pub fn define(&self, wanted: &BTreeMap<String, config::Service>) {
        self.define_with(wanted, &Dialers::new());
    }

    /// These are the services that the configuration has. Servers that registered themselves stay, and
    /// so do services of which nobody but they ever spoke.
    pub(crate) fn define_with(
        &self,
        wanted: &BTreeMap<String, config::Service>,
        dialers: &Dialers,
    ) {
        let mut services = self.services.write().unwrap_or_else(PoisonError::into_inner);
        services.retain(|name, service| {
            wanted.contains_key(name) || service.lock().members.iter().any(|m| m.registered)
        });
        for (name, rules) in wanted {
            let dialer = dialers.get(name).cloned();
            match services.get(name) {
                Some(service) => service.define(rules, dialer),
                None => {
                    services.insert(name.clone(), Service::new(name, rules, dialer, &self.shared));
                }
            }
        }
        drop(services);
        self.shared.changed();
    }

    /// A server says that it is there, for a service that may be new.
    pub fn register(&self, name: &str, registration: Registration) {
        let id = registration.server.id.clone();
        self.enter(name, registration).touch(Topic::Record, &id);
    }

    fn enter(&self, name: &str, registration: Registration) -> Arc<Service> {
        let known = self.service(name);
        let service = known.unwrap_or_else(|| {
            let mut services = self.services.write().unwrap_or_else(PoisonError::into_inner);
            let new = || Service::new(name, &config::Service::default(), None, &self.shared);
            services.entry(name.to_owned()).or_insert_with(new).clone()
        });
        service.register(registration);
        service
    }

    /// What time alone changes: leases, warming up, the end of being left out.
    pub fn tick(&self) {
        self.services().iter().for_each(|service| service.tick());
    }

    fn read(&self) -> std::sync::RwLockReadGuard<'_, BTreeMap<String, Arc<Service>>> {
        self.services.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Service {
    fn new(
        name: &str,
        rules: &config::Service,
        dialer: Option<Arc<Dialer>>,
        shared: &Arc<Shared>,
    ) -> Arc<Service> {
        let now = shared.now();
        let members = rules
            .servers
            .iter()
            .map(|server| Member::new(server, &dialer, Health::default(), now))
            .collect();
        let mut state = State {
            rules: Arc::new(rules.clone()),
            dialer,
            members,
            balancer: Balancer::new(rules.algorithm, seed()),
            known: Vec::new(),
            seen: Vec::new(),
            budget: Budget::default(),
        };
        state.refresh(now);
        Arc::new(Service {
            name: name.to_owned(),
            counts: Counts::default(),
            shared: Arc::clone(shared),
            state: Mutex::new(state),
        })
    }

    /// What the configuration says of it.
    pub fn rules(&self) -> Arc<config::Service> {
        Arc::clone(&self.lock().rules)
    }

    /// The server for a request, or `None` if nobody is left.
    pub fn pick(self: &Arc<Self>, preference: Preference<'_>) -> Option<Ticket> {
        let now = self.shared.now();
        let mut state = self.lock();
        let server = state.pick(now, preference)?;
        drop(state);
        Some(Ticket { service: Arc::clone(self), server, began: now, outcome: Outcome::Unseen })
    }

    /// Counts a request, which a part of a second try comes with.
    pub fn deposit(&self) {
        let mut state = self.lock();
        let percent = state.rules.retry.budget_percent;
        state.budget.deposit(percent);
    }

    /// Whether a second try is within the budget; if so it is paid for.
    pub fn may_retry(&self) -> bool {
        let now = self.shared.now();
        self.lock().budget.withdraw(now)
    }

    /// All its servers.
    pub fn view(&self) -> Vec<View> {
        let now = self.shared.now();
        let state = self.lock();
        let views = state.members.iter().zip(&state.known).map(|(member, known)| View {
            server: Arc::clone(&member.server),
            open: known.open,
            well: member.health.is_well(now),
            ejected: member.health.is_ejected(now),
            drained: member.is_drained(),
            in_flight: state.balancer.in_flight(known.key),
            remark: member.remark.clone(),
            instance: member.instance.clone(),
            checks: Arc::clone(&member.checks),
            lease: member.lease.map(|lease| Duration::from_micros(lease.time)),
        });
        views.collect()
    }

    /// Drains a server, or takes that back. Returns whether there is such a server.
    pub fn drain(&self, id: &str, drained: bool) -> bool {
        let found = self.change(id, |member, _| member.drained = drained);
        self.touch(Topic::Mark, id);
        found
    }

    /// Somebody knows how the server is: `remark` says why.
    pub fn tell(&self, id: &str, good: bool, remark: &str) -> bool {
        self.report(id, Status::of(good), remark)
    }

    /// The same with one of Consul's three statuses. Returns whether there is such a server.
    pub fn report(&self, id: &str, status: Status, remark: &str) -> bool {
        let found = self.change(id, |member, now| {
            member.report(now, status, remark);
            if let Some(lease) = &mut member.lease {
                lease.until = now + lease.time;
            }
        });
        self.touch(Topic::Record, id);
        found
    }

    /// Forgets a server. What it has under way goes on.
    pub fn remove(&self, id: &str) -> bool {
        let found = self.forget(id);
        self.touch(Topic::Record, id);
        self.touch(Topic::Mark, id);
        found
    }

    fn forget(&self, id: &str) -> bool {
        let mut state = self.lock();
        let before = state.members.len();
        state.members.retain(|member| member.server.about.id != id);
        let found = state.members.len() < before;
        state.refresh(self.shared.now());
        drop(state);
        if found {
            self.shared.changed();
        }
        found
    }

    fn register(&self, registration: Registration) {
        let now = self.shared.now();
        let mut state = self.lock();
        let Registration { server, lease, ttl, instance } = registration;
        let lease = match (lease, ttl) {
            (Some(time), _) => Some((micros(time), true)),
            (None, Some(time)) => Some((micros(time), false)),
            (None, None) => None,
        };
        let lease = lease.map(|(time, forget)| Lease { time, until: now + time, forget });
        let dialer = state.dialer.clone();
        let known = state.members.iter_mut().find(|member| member.server.about.id == server.id);
        match known {
            Some(member) => {
                member.describe(member.server.renewed(&server, &dialer), instance, now);
                let is_kept = member.checks.iter().any(|it| it.is_ttl() && it.spec.is_inherited);
                if !is_kept || member.lease.is_none() {
                    member.lease = lease;
                }
            }
            None => {
                let health =
                    if state.members.is_empty() { Health::default() } else { Health::joined(now) };
                let mut member = Member::new(&server, &dialer, health, now);
                member.describe(Arc::clone(&member.server), instance, now);
                state.members.push(Member { registered: true, lease, ..member });
            }
        }
        let changed = state.refresh(now);
        drop(state);
        if changed {
            self.shared.changed();
        }
    }

    /// The configuration changed.
    fn define(&self, rules: &config::Service, dialer: Option<Arc<Dialer>>) {
        let now = self.shared.now();
        let mut state = self.lock();
        let mut before = std::mem::take(&mut state.members);
        let was_empty = before.is_empty();
        for server in &rules.servers {
            let known = before.iter().position(|member| member.server.about.id == server.id);
            let member = match known.map(|at| before.remove(at)) {
                Some(member) => {
                    let server = member.server.renewed(server, &dialer);
                    Member { server, registered: false, ..member }
                }
                None if was_empty => Member::new(server, &dialer, Health::default(), now),
                None => Member::new(server, &dialer, Health::joined(now), now),
            };
            state.members.push(member);
        }
        let registered = before.into_iter().filter(|member| member.registered);
        state.members.extend(registered.map(|member| {
            let server = member.server.renewed(&member.server.about, &dialer);
            Member { server, ..member }
        }));
        state.dialer = dialer;
        if state.rules.algorithm != rules.algorithm {
            // Requests that are under way still count.
            state.balancer.choose_by(rules.algorithm);
            state.known.clear();
        }
        state.rules = Arc::new(rules.clone());
        state.refresh(now);
    }

    fn tick(&self) {
        let now = self.shared.now();
        let mut state = self.lock();
        let late = |member: &Member| member.lease.is_some_and(|lease| lease.until < now);
        state.members.retain(|member| !(late(member) && member.lease.is_some_and(|l| l.forget)));
        state.members.iter_mut().filter(|member| late(member)).for_each(|member| member.miss(now));
        let is_expired = |member: &&Member| member.checks.iter().any(|it| it.is_expired(now));
        let expired = state.members.iter().filter(is_expired);
        let expired: Vec<String> = expired.map(|member| member.server.about.id.clone()).collect();
        let changed = state.refresh(now);
        drop(state);
        for id in expired {
            tracing::info!(service = %self.name, server = %id, "deregistered while critical");
            self.remove(&id);
        }
        if changed {
            self.shared.changed();
        }
    }

    fn change(&self, id: &str, change: impl FnOnce(&mut Member, Micros)) -> bool {
        let now = self.shared.now();
        let mut state = self.lock();
        let member = state.members.iter_mut().find(|member| member.server.about.id == id);
        let found = member.map(|member| change(member, now)).is_some();
        let changed = state.refresh(now);
        drop(state);
        if changed {
            self.shared.changed();
        }
        found
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn ended(&self, server: &Server, outcome: Outcome) {
        let now = self.shared.now();
        let mut state = self.lock();
        state.balancer.ended(now, server.key, outcome);
        let changed = match outcome {
            Outcome::Answered(_) => state.record_health(now, server.key, true),
            Outcome::Failed => state.record_health(now, server.key, false),
            Outcome::Unseen => false,
        };
        drop(state);
        if changed {
            self.shared.changed();
        }
    }
}

impl State {
    fn pick(&mut self, now: Micros, preference: Preference<'_>) -> Option<Arc<Server>> {
        let place = |key: &u64| self.members.iter().position(|member| member.server.key == *key);
        // A drained server keeps the browsers that it has, an ill one does not.
        let preferred = preference
            .server
            .filter(|key| !preference.tried.contains(key))
            .as_ref()
            .and_then(place);
        if let Some(at) = preferred
            && self.members[at].health.is_well(now)
        {
            let server = Arc::clone(&self.members[at].server);
            self.balancer.began(now, server.key);
            return Some(server);
        }
        let tried: Vec<usize> = preference.tried.iter().filter_map(place).collect();
        let at = self.balancer.pick(now, preference.client, &tried)?;
        Some(Arc::clone(&self.members[at].server))
    }

    /// Notes how a request to a server went. Returns whether anything changed for the others.
    fn record_health(&mut self, now: Micros, key: u64, good: bool) -> bool {
        let rules = &self.rules.eject;
        let Some(at) = self.members.iter().position(|member| member.server.key == key) else {
            return false;
        };
        if !self.members[at].health.request(good, rules) {
            return false;
        }
        let out = self.members.iter().filter(|member| member.health.is_ejected(now)).count() + 1;
        if out * 100 > self.members.len() * usize::from(rules.max_percent) {
            return false;
        }
        let member = &mut self.members[at];
        member.health.eject(now, rules);
        let server = &member.server.about.id;
        tracing::warn!(%server, "ejected for a while, because consecutive requests failed");
        self.refresh(now)
    }

    /// Tells the balancer how things are. Returns whether that was news.
    fn refresh(&mut self, now: Micros) -> bool {
        let slow_start = self.rules.slow_start.0;
        let seen: Vec<_> = self
            .members
            .iter()
            .map(|member| {
                let health = &member.health;
                (member.is_drained(), health.is_well(now), health.warmth(now, slow_start))
            })
            .collect();
        let open = openings(&seen, self.rules.panic_percent);
        if self.rules.check.as_ref().is_some_and(|check| check.disconnect) {
            let ill = self
                .members
                .iter()
                .zip(&open)
                .filter(|(member, open)| **open == 0 && member.health.checked() == Some(false));
            ill.for_each(|(member, _)| member.server.disconnect.notify_waiters());
        }
        let servers: Vec<balance::Server> = (self.members.iter().zip(open))
            .map(|(member, open)| {
                let Server { key, about, .. } = &*member.server;
                balance::Server { key: *key, weight: about.weight, open }
            })
            .collect();
        let seen = (seen.iter().zip(&self.members))
            .map(|(&(drained, well, _), member)| (drained, well, member.revision))
            .collect();
        let news = servers != self.known || seen != self.seen;
        self.seen = seen;
        if servers != self.known {
            self.balancer.set(now, &servers);
            self.known = servers;
        }
        news
    }
}

/// Balancers that start together should not choose alike.
fn seed() -> u64 {
    use std::hash::{BuildHasher, Hasher, RandomState};
    RandomState::new().build_hasher().finish()
}

#[cfg(test)]
mod tests;
