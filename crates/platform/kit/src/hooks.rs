//! What the services of a node have registered: probes, objections, roles, meters and work before a stop.

use crate::role::Role;
use crate::standby::Gate;
use crate::usage::{Meter, OwnFiles};
use futures_util::future::join_all;
use handle::Later;
use handle::db::Database;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long a planned stop waits for the services' hooks, and then again for the handovers. What is
/// not done by then is recovered as after a crash.
const STOP_STEP_MAX: Duration = Duration::from_secs(1);

type Hook<T> = Arc<dyn Fn() -> Later<T> + Send + Sync>;
type StopCheck = Arc<dyn Fn(u64) -> Later<Option<String>> + Send + Sync>;
type Problems = Arc<dyn Fn() -> Vec<Problem> + Send + Sync>;
type Reopening = Arc<dyn Fn(u64) -> Later<Result<(), String>> + Send + Sync>;

/// Finds out whether a service works on this node now.
pub type Probe = Arc<dyn Fn() -> Later<Probed> + Send + Sync>;

/// What a [`Probe`] has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Probed {
    /// The service has never stored anything.
    Unused,
    /// It serves requests.
    Working,
    /// It does not, for this reason.
    Failing(String),
}

/// A service's reason against stopping a node, or against its readiness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Objection {
    /// The service's name.
    pub service: &'static str,
    /// What is wrong, and what an operator can do.
    pub reason: String,
}

/// Something that needs an operator's care, although the service's requests succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// What is wrong.
    pub what: String,
    /// What the operator can do.
    pub help: String,
}

/// One node's registry. Services use it through their [`Context`](crate::Context).
#[derive(Default)]
pub struct Hooks {
    lists: Mutex<Lists>,
    is_stopping: AtomicBool,
    gate: Gate,
}

#[derive(Default)]
struct Lists {
    stops: Vec<Hook<()>>,
    stop_checks: Vec<(&'static str, StopCheck)>,
    readiness: Vec<(&'static str, Hook<Option<String>>)>,
    probes: Vec<(&'static str, Probe)>,
    roles: Vec<(&'static str, Role)>,
    problems: Vec<Problems>,
    meters: Vec<Meter>,
    own_files: Vec<Hook<OwnFiles>>,
    reopenings: Vec<(&'static str, Reopening)>,
}

impl Probed {
    /// The finding of a request that returns whether the service is in use.
    pub fn of(is_used: Result<bool, impl fmt::Display>) -> Probed {
        match is_used {
            Ok(true) => Probed::Working,
            Ok(false) => Probed::Unused,
            Err(error) => Probed::Failing(error.to_string()),
        }
    }
}

impl Hooks {
    /// Runs the services' hooks for a planned stop, and then hands all roles over.
    pub async fn prepare_stop(&self, db: &Database) {
        self.is_stopping.store(true, SeqCst);
        let stops = self.lists().stops.clone();
        // In tasks of their own, so that a panic in one does not end the stop.
        let run = |work: Later<()>| db.spawn(resources::tasks::contain("a planned stop", work));
        db.within(STOP_STEP_MAX, join_all(stops.iter().map(|hook| run(hook())))).await;
        let leave = |(_, role): (_, Role)| run(Box::pin(async move { role.leave().await }));
        db.within(STOP_STEP_MAX, join_all(self.roles().into_iter().map(leave))).await;
    }

    /// Forgets everything. Hooks hold their services, which hold the node, so a node that ends must
    /// call this.
    pub fn clear(&self) {
        let lists = std::mem::take(&mut *self.lists());
        drop(lists);
    }

    /// Whether the cluster serves clients.
    pub fn gate(&self) -> &Gate {
        &self.gate
    }

    /// The services that have a part in a restore or a promotion.
    pub fn reopening_services(&self) -> Vec<&'static str> {
        self.lists().reopenings.iter().map(|(service, _)| *service).collect()
    }

    /// Runs those parts for some services. The error names the first that has failed.
    pub async fn reopen(
        &self,
        margin: u64,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<(), String> {
        let mut reopenings = self.lists().reopenings.clone();
        reopenings.retain(|(service, _)| is_wanted(service));
        for (service, hook) in reopenings {
            hook(margin).await.map_err(|why| format!("{service}: {why}"))?;
        }
        Ok(())
    }

    pub(crate) fn add_reopening(&self, service: &'static str, hook: Reopening) {
        self.lists().reopenings.push((service, hook));
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(SeqCst)
    }

    pub(crate) fn add_stop(&self, hook: Hook<()>) {
        self.lists().stops.push(hook);
    }

    pub(crate) fn add_stop_check(&self, service: &'static str, hook: StopCheck) {
        self.lists().stop_checks.push((service, hook));
    }

    pub(crate) fn add_readiness(&self, service: &'static str, hook: Hook<Option<String>>) {
        self.lists().readiness.push((service, hook));
    }

    pub(crate) fn add_probe(&self, service: &'static str, probe: Probe) {
        self.lists().probes.push((service, probe));
    }

    pub(crate) fn add_role(&self, service: &'static str, role: &Role) {
        self.lists().roles.push((service, role.clone()));
    }

    pub(crate) fn add_problems(&self, hook: Problems) {
        self.lists().problems.push(hook);
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let hooks = self.lists().problems.clone();
        hooks.iter().flat_map(|hook| hook()).collect()
    }

    pub(crate) fn add_meter(&self, meter: Meter) {
        self.lists().meters.push(meter);
    }

    pub(crate) fn meters(&self) -> Vec<Meter> {
        self.lists().meters.clone()
    }

    pub(crate) fn add_own_files(&self, hook: Hook<OwnFiles>) {
        self.lists().own_files.push(hook);
    }

    pub(crate) fn own_files(&self) -> Later<Vec<OwnFiles>> {
        let hooks = self.lists().own_files.clone();
        Box::pin(join_all(Vec::from_iter(hooks.iter().map(|hook| hook()))))
    }

    pub(crate) fn objections_to_stopping(&self, node: u64) -> Later<Vec<Objection>> {
        let hooks = self.lists().stop_checks.clone();
        objections(hooks.iter().map(|(service, hook)| (*service, hook(node))).collect())
    }

    pub(crate) fn objections_to_readiness(&self) -> Later<Vec<Objection>> {
        let hooks = self.lists().readiness.clone();
        objections(hooks.iter().map(|(service, hook)| (*service, hook())).collect())
    }

    pub(crate) fn probes(&self) -> Vec<(&'static str, Probe)> {
        self.lists().probes.clone()
    }

    pub(crate) fn roles(&self) -> Vec<(&'static str, Role)> {
        self.lists().roles.clone()
    }

    fn lists(&self) -> MutexGuard<'_, Lists> {
        self.lists.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn objections(asked: Vec<(&'static str, Later<Option<String>>)>) -> Later<Vec<Objection>> {
    Box::pin(async move {
        let (services, answers): (Vec<_>, Vec<_>) = asked.into_iter().unzip();
        let answers = services.into_iter().zip(join_all(answers).await);
        answers.filter_map(|(service, it)| Some(Objection { service, reason: it? })).collect()
    })
}

impl fmt::Display for Objection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.service, self.reason)
    }
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Hooks").field("is_stopping", &self.is_stopping).finish_non_exhaustive()
    }
}
