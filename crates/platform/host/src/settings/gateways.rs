//! The gateways' side of the settings: their values, and `CONFIG SET`.

use super::declared;
use super::keeper::Keeper;
use base::ConnId;
use gateway::settings::{ClusterSettings, Outcome, Parameter, Progress, Values};
use handle::locked;
use kit::Settings;
use kit::cluster_settings::{self, Change, Error};
use kit::settings::Protocol;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use tokio::runtime::Handle;

/// The gateways start before the keeper, and their clients wait for it.
#[derive(Debug)]
pub struct ForGateways {
    settings: Settings,
    keeper: OnceLock<(Weak<Keeper>, Handle)>,
    has_events: AtomicBool,
    changes: Mutex<BTreeMap<ConnId, Pending>>,
}

/// A connection's `CONFIG SET`.
#[derive(Debug)]
struct Pending {
    parameters: Vec<Parameter>,
    outcome: Arc<OnceLock<Outcome>>,
}

impl ForGateways {
    /// The side of a node with these settings.
    pub fn new(settings: Settings) -> ForGateways {
        let (keeper, has_events, changes) = Default::default();
        ForGateways { settings, keeper, has_events, changes }
    }

    /// Call it inside the services' runtime.
    pub(crate) fn connect(&self, keeper: &Arc<Keeper>) {
        self.keeper.get_or_init(|| (Arc::downgrade(keeper), Handle::current()));
    }

    fn begin(&self, parameters: &[Parameter]) -> Result<Arc<OnceLock<Outcome>>, Outcome> {
        let check = |Parameter { name, value }: &Parameter| {
            let found = self.settings.aliased(Protocol::Redis, name);
            let (entry, alias) = found.expect("the gateway has asked for this parameter");
            Change::of_alias(&entry, alias, Some(value)).map_err(|error| failed(name, &error))
        };
        let changes = parameters.iter().map(check).collect::<Result<Vec<_>, _>>()?;
        let first = parameters[0].name.clone();
        let running =
            self.keeper.get().and_then(|(weak, runtime)| Some((weak.upgrade()?, runtime)));
        let (keeper, runtime) = running.ok_or_else(|| failed(&first, &"the node is stopping"))?;
        let outcome = Arc::new(OnceLock::new());
        let slot = Arc::clone(&outcome);
        runtime.spawn(async move {
            // The gateway has checked the permission, and told the audit log.
            let stored = match cluster_settings::change(&keeper.context, None, &changes).await {
                Ok(_) => Outcome::Stored,
                Err(Error::NotFinalized) => Outcome::NotFinalized,
                Err(error) => failed(&first, &error),
            };
            slot.get_or_init(|| stored);
        });
        Ok(outcome)
    }
}

impl ClusterSettings for ForGateways {
    fn progress(&self) -> Progress {
        let Some((keeper, _)) = self.keeper.get() else { return Progress::Reading };
        keeper.upgrade().map_or(Progress::Done, |keeper| keeper.first_reading.progress())
    }

    fn generation(&self) -> u64 {
        self.settings.generation()
    }

    fn values(&self) -> Values {
        declared::of_gateways(&self.settings, &self.has_events)
    }

    fn has_parameter(&self, name: &str) -> bool {
        self.settings.aliased(Protocol::Redis, name).is_some()
    }

    fn store(&self, conn: ConnId, parameters: &[Parameter]) -> Option<Outcome> {
        let mut changes = locked(&self.changes);
        let pending = match changes.remove(&conn).filter(|it| it.parameters == parameters) {
            Some(pending) => pending,
            None => match self.begin(parameters) {
                Ok(outcome) => Pending { parameters: parameters.to_vec(), outcome },
                Err(refusal) => return Some(refusal),
            },
        };
        let outcome = pending.outcome.get().cloned();
        changes.extend(outcome.is_none().then_some((conn, pending)));
        outcome
    }

    fn forget(&self, conn: ConnId) {
        locked(&self.changes).remove(&conn);
    }
}

fn failed(name: &str, why: &dyn std::fmt::Display) -> Outcome {
    Outcome::Failed { name: name.to_owned(), why: why.to_string() }
}
