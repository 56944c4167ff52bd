//! The state that a registry shares with the other balancers of a cluster.
//!
//! A registered server is a *record*. Whether it is drained is a separate *mark*, so that the
//! server's next renewal at another balancer cannot undo the drain.

use super::{CheckSpec, HttpRequest, Instance, Lease, Probe, Question};
use super::{Registration, Registry, Schedule, Service, Status};
use crate::config::{self, Check};
use algorithms::balance::Micros;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::time::Duration;

/// Something that is shared: of which service and server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Topic {
    /// What is known of a server that registered.
    Record(String, String),
    /// Whether it is drained, registered or not.
    Mark(String, String),
}

/// A server that registered. It names no command, or whoever can write here could run programs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Record {
    server: config::Server,
    /// How long it is heard of at least, in milliseconds.
    pub lease: Option<u64>,
    /// Whether it is forgotten after that, or ill.
    pub forget: bool,
    /// What somebody told of its health, and why.
    told: Option<(bool, String)>,
    /// Whether a good report was a warning.
    #[serde(default)]
    warns: bool,
    /// One check in the form that balancers without `instance` read and write.
    check: Option<SimpleCheck>,
    #[serde(default)]
    instance: Option<Instance>,
}

/// A path to ask, or none for a connection; how often and how long, in milliseconds.
type SimpleCheck = (Option<String>, u64, u64);

/// The first check of `instance` that has a simple form.
fn to_simple(instance: &Instance) -> Option<SimpleCheck> {
    let schedules = instance.checks.iter().filter_map(|check| check.schedule.as_ref());
    schedules.filter(|it| it.probe.port.is_none()).find_map(|schedule| {
        let path = match &schedule.probe.question {
            Question::Tcp => None,
            Question::Http(request) => Some(request.path.clone()),
            Question::Grpc(_) => return None,
        };
        Some((path, schedule.every.as_millis() as u64, schedule.timeout.as_millis() as u64))
    })
}

fn from_simple(id: &str, (path, every, timeout): &SimpleCheck) -> Instance {
    let question = path.as_deref().map_or(Question::Tcp, |it| Question::Http(HttpRequest::get(it)));
    let [every, timeout] = [*every, *timeout].map(Duration::from_millis);
    let Check { rise, fall, .. } = Check::default();
    let check = CheckSpec {
        id: format!("service:{id}:1"),
        name: format!("service:{id}"),
        notes: String::new(),
        initial: Status::Passing,
        deregister_after: None,
        is_inherited: false,
        schedule: Some(Schedule { probe: Probe::new(question), every, timeout, rise, fall }),
    };
    Instance { checks: vec![check], ..Instance::default() }
}

impl Registry {
    /// From now on notes what others should know, or no longer.
    pub(crate) fn share(&self, shares: bool) {
        *self.touched() = shares.then(BTreeSet::new);
    }

    /// What changed here since this was last asked.
    pub(crate) fn news(&self) -> BTreeSet<Topic> {
        self.touched().as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// What there is to tell about a topic; `None` if it is no more.
    pub(crate) fn tell_of(&self, topic: &Topic) -> Option<Option<Record>> {
        match topic {
            Topic::Record(service, id) => self.service(service)?.record(id).map(Some),
            Topic::Mark(service, id) => self.service(service)?.is_marked(id).then_some(None),
        }
    }

    /// Another balancer was told of a server. `is_new` unless it was taken over before.
    pub(crate) fn adopt(&self, service: &str, record: &Record, is_new: bool) {
        let Record { server, lease, forget, told, warns, check, instance } = record;
        let id = &server.id;
        let known = self.service(service).is_some_and(|it| it.has(id));
        if !is_new && known {
            return;
        }
        let instance = instance.clone().or_else(|| Some(from_simple(id, check.as_ref()?)));
        let registration =
            Registration { server: server.clone(), lease: None, ttl: None, instance };
        self.enter(service, registration);
        let Some(service) = self.service(service) else { return };
        service.change(id, |member, now| {
            // Its time is up when whoever follows the cluster says so.
            member.lease =
                lease.map(|ms| Lease { time: ms * 1_000, until: Micros::MAX, forget: *forget });
            if let Some((good, remark)) = told {
                member.report(
                    now,
                    if *warns { Status::Warning } else { Status::of(*good) },
                    remark,
                );
            }
        });
    }

    /// A topic is no more, or as it would be without anybody's word.
    pub(crate) fn disown(&self, topic: &Topic) {
        match topic {
            Topic::Record(service, id) => {
                if let Some(service) = self.service(service).filter(|it| it.record(id).is_some()) {
                    service.forget(id);
                }
            }
            Topic::Mark(service, id) => self.mark(service, id, false),
        }
    }

    /// Another balancer was told whether a server is drained.
    pub(crate) fn mark(&self, service: &str, id: &str, drained: bool) {
        if let Some(service) = self.service(service).filter(|it| it.is_marked(id) != drained) {
            service.change(id, |member, _| member.drained = drained);
        }
    }

    /// Nobody has heard of a server in time that should say how it is.
    pub(crate) fn miss(&self, service: &str, id: &str) {
        if let Some(service) = self.service(service) {
            service.change(id, |member, now| member.miss(now));
        }
    }

    fn touched(&self) -> std::sync::MutexGuard<'_, Option<BTreeSet<Topic>>> {
        self.shared.touched.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Service {
    /// Notes that others should know.
    pub(super) fn touch(&self, topic: fn(String, String) -> Topic, id: &str) {
        let mut touched = self.shared.touched.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(touched) = &mut *touched {
            touched.insert(topic(self.name.clone(), id.to_owned()));
        }
    }

    fn has(&self, id: &str) -> bool {
        self.lock().members.iter().any(|member| member.server.about.id == id)
    }

    fn is_marked(&self, id: &str) -> bool {
        self.lock().members.iter().any(|it| it.server.about.id == id && it.drained)
    }

    fn record(&self, id: &str) -> Option<Record> {
        let state = self.lock();
        let member = state.members.iter().find(|member| member.server.about.id == id)?;
        let told = member.reported();
        member.registered.then(|| Record {
            server: member.server.about.clone(),
            lease: member.lease.map(|lease| lease.time / 1_000),
            forget: member.lease.is_some_and(|lease| lease.forget),
            told: told.map(|status| (status != Status::Critical, member.remark.clone())),
            warns: told == Some(Status::Warning),
            check: member.instance.as_deref().and_then(to_simple),
            instance: member.instance.as_deref().cloned(),
        })
    }
}
