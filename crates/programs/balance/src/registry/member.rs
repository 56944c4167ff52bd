//! A server of a service, and what a registry keeps of it.

use super::{CheckState, Health, Instance, ServerCounts, Status};
use crate::config;
use crate::dns::Resolved;
use crate::http::Pool;
use crate::net::dial::Dialer;
use algorithms::balance::{Micros, hash};
use std::sync::Arc;

/// A server of a service.
#[derive(Debug)]
pub struct Server {
    /// What was written about it.
    pub about: config::Server,
    /// Its id's hash.
    pub key: u64,
    /// What was counted of it.
    pub counts: ServerCounts,
    /// Connections to it that wait for requests.
    pub pool: Arc<Pool>,
    /// The addresses of its host name, for DNS answers.
    pub(crate) resolved: Resolved,
    /// Ends the TCP connections that are passed on to it.
    pub(crate) disconnect: tokio::sync::Notify,
    /// How it is reached by TLS, if it is.
    pub(crate) dialer: Option<Arc<Dialer>>,
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) server: Arc<Server>,
    pub(super) health: Health,
    /// Whether somebody drains it, besides what the configuration says.
    pub(super) drained: bool,
    /// Whether it came over the API and not from the configuration.
    pub(super) registered: bool,
    pub(super) lease: Option<Lease>,
    /// What it registered through Consul's API.
    pub(super) instance: Option<Arc<Instance>>,
    /// The checks of `instance`. If one of them probes, the service's check does not run.
    pub(super) checks: Arc<Vec<CheckState>>,
    /// Grows when its description or the status of a check changes, which ends blocking queries.
    pub(super) revision: u64,
    /// When the service's check is due.
    pub(super) check_at: Micros,
    /// What the last check said.
    pub(super) remark: String,
}

/// A promise to call again.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    pub(super) time: Micros,
    pub(super) until: Micros,
    /// Whether the server is forgotten at the end, or ill.
    pub(super) forget: bool,
}

impl Server {
    pub(super) fn new(about: &config::Server, dialer: &Option<Arc<Dialer>>) -> Arc<Server> {
        Arc::new(Server {
            about: about.clone(),
            key: hash::of(about.id.as_bytes()),
            counts: ServerCounts::default(),
            pool: Arc::default(),
            resolved: Resolved::default(),
            disconnect: tokio::sync::Notify::new(),
            dialer: dialer.clone(),
        })
    }

    /// The same server if nothing about it changed, so that it keeps its connections and counts.
    pub(super) fn renewed(
        self: &Arc<Self>,
        about: &config::Server,
        dialer: &Option<Arc<Dialer>>,
    ) -> Arc<Server> {
        let same = self.about == *about && self.dialer == *dialer;
        if same { Arc::clone(self) } else { Server::new(about, dialer) }
    }
}

impl Member {
    pub(super) fn new(
        about: &config::Server,
        dialer: &Option<Arc<Dialer>>,
        health: Health,
        now: Micros,
    ) -> Member {
        Member {
            server: Server::new(about, dialer),
            health,
            drained: false,
            registered: false,
            lease: None,
            instance: None,
            checks: Arc::default(),
            revision: 0,
            check_at: now,
            remark: String::new(),
        }
    }

    /// Takes over the description that it registered with.
    pub(super) fn describe(
        &mut self,
        server: Arc<Server>,
        instance: Option<Instance>,
        now: Micros,
    ) {
        if !Arc::ptr_eq(&self.server, &server) || self.instance.as_deref() != instance.as_ref() {
            self.revision += 1;
        }
        let specs = instance.iter().flat_map(|instance| &instance.checks);
        self.checks = Arc::new(specs.map(|it| CheckState::new(it, &self.checks, now)).collect());
        (self.server, self.instance) = (server, instance.map(Arc::new));
        self.conclude(now);
    }

    /// Takes in a result of its own check at `index`.
    pub(super) fn record(&mut self, index: usize, now: Micros, status: Status, output: &str) {
        if Arc::make_mut(&mut self.checks)[index].record(now, status, output) {
            self.revision += 1;
            self.conclude(now);
        }
        output.clone_into(&mut self.remark);
    }

    /// Takes in what somebody reports of its health, as the result of its TTL check if it has one.
    pub(super) fn report(&mut self, now: Micros, status: Status, output: &str) {
        if let Some(index) = self.checks.iter().position(CheckState::is_ttl) {
            return self.record(index, now, status, output);
        }
        self.health.tell(now, status != Status::Critical);
        output.clone_into(&mut self.remark);
    }

    /// What was last reported of it, if it must report.
    pub(super) fn reported(&self) -> Option<Status> {
        self.lease.filter(|lease| !lease.forget)?;
        let ttl = self.checks.iter().find(|check| check.is_ttl());
        ttl.map(|check| check.status).or_else(|| self.health.checked().map(Status::of))
    }

    /// Nobody has reported in time.
    pub(super) fn miss(&mut self, now: Micros) {
        if self.reported() != Some(Status::Critical) {
            self.report(now, Status::Critical, "it did not report its health in time");
        }
    }

    fn conclude(&mut self, now: Micros) {
        let is_critical = self.checks.iter().any(|check| check.status == Status::Critical);
        self.health.set_critical(now, is_critical);
    }

    pub(super) fn is_drained(&self) -> bool {
        self.drained || self.server.about.drain
    }
}
