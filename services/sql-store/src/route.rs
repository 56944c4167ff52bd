//! The way to the manager: on this node if it is elected here, and otherwise by a call.

use crate::layout::Field;
use crate::manager::{Manager, Metrics};
use crate::message::{Reply, Request};
use crate::signal::Stop;
use crate::{Error, Options, Result, locked};
use bytes::Bytes;
use handle::db::Database;
use handle::db::election::Election;
use handle::peers::{CallError, Peers};
use kit::resources::tasks::contain;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

const ELECTION: &str = "sql";

pub struct Route {
    db: Database,
    options: Options,
    metrics: Metrics,
    /// `None` in a store that is alone with its database.
    peers: Option<Peers>,
    /// Dropped when the store stops, so that its lease runs out.
    election: Mutex<Option<Election>>,
    role: Mutex<Role>,
    role_changed: Notify,
    pub stop: Stop,
}

enum Role {
    /// With the reason why the last start failed.
    Idle(Option<Error>),
    Starting(Stop),
    Managing(Arc<Manager>),
}

impl Route {
    pub fn new(db: Database, peers: Option<Peers>, options: Options, metrics: Metrics) -> Route {
        let period = options.client_timeout * 4 / 10;
        let election = peers.as_ref().map(|peers| {
            Election::with(&db, crate::layout::ELECTION_BUCKET, ELECTION, peers.node(), period)
        });
        let (election, role) = (Mutex::new(election), Mutex::new(Role::Idle(None)));
        let (role_changed, stop) = Default::default();
        Route { db, options, metrics, peers, election, role, role_changed, stop }
    }

    /// Sends a request until a manager has answered it. A commit is sent again only if it has not
    /// arrived, so an error means that it has not happened.
    pub async fn call(self: &Arc<Self>, request: Request) -> Result<Reply> {
        if let Request::Snapshot { .. } = request
            && let Some(manager) = self.manager()
            && let reply @ Reply::Changes { .. } = manager.handle(request.clone()).await
        {
            return Ok(reply);
        }
        Box::pin(self.call_with_retries(request)).await
    }

    /// Answers a call from another node.
    pub async fn answer(self: &Arc<Self>, request: Bytes) -> Bytes {
        let reply = match Request::decode(request) {
            Ok(request) => match self.ask_here(request).await {
                // No other node could manage either, and the caller's client must learn why.
                Err(Error::Restoring) => Reply::restoring(),
                result => result.unwrap_or(Reply::NotManager),
            },
            Err(error) => Reply::failed(format!("the manager cannot decode the call: {error}")),
        };
        reply.encode()
    }

    pub fn shut_down(&self) {
        self.stop.set();
        *locked(&self.election) = None;
        match std::mem::replace(&mut *locked(&self.role), Role::Idle(None)) {
            Role::Idle(_) => {}
            Role::Starting(stop) => stop.set(),
            Role::Managing(manager) => manager.stop.set(),
        }
    }

    pub fn manager(&self) -> Option<Arc<Manager>> {
        match &*locked(&self.role) {
            Role::Managing(manager) if !manager.stop.is_set() => Some(Arc::clone(manager)),
            _ => None,
        }
    }

    async fn call_with_retries(self: &Arc<Self>, request: Request) -> Result<Reply> {
        let (deadline, tick) = (self.db.now() + self.options.call_timeout, self.options.tick());
        let mut pause = tick / 200;
        loop {
            let error = match self.attempt(&request).await {
                Ok(Reply::Interrupted) if matches!(request, Request::Commit(_)) => {
                    return Ok(Reply::Interrupted);
                }
                Ok(Reply::NotManager | Reply::Interrupted) => {
                    Error::Unavailable("no transaction manager has answered".into())
                }
                Ok(reply) if reply.is_restoring() => Error::Restoring,
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            if self.db.now() >= deadline
                || self.stop.is_set()
                || matches!(error, Error::Internal(_))
            {
                return Err(error);
            }
            self.db.sleep(pause).await;
            pause = (pause * 2).min(tick / 4);
        }
    }

    /// An error means that the request has reached no manager.
    async fn attempt(self: &Arc<Self>, request: &Request) -> Result<Reply> {
        let election = locked(&self.election).clone().filter(|_| self.manager().is_none());
        let (Some(peers), Some(election)) = (&self.peers, election) else {
            return self.ask_here(request.clone()).await;
        };
        let node = election.leader().await?.node;
        if node == peers.node() {
            return self.ask_here(request.clone()).await;
        }
        let reply = match peers.call(node, request.encode(), self.options.tick() * 4).await {
            Ok(reply) => Ok(Reply::decode(reply).unwrap_or(Reply::Interrupted)),
            Err(CallError::Unknown(_)) => Ok(Reply::Interrupted),
            Err(CallError::NotDone(why)) => Err(Error::Unavailable(format!(
                "node {node}, the transaction manager, cannot be reached: {why}"
            ))),
        };
        if matches!(reply, Err(_) | Ok(Reply::NotManager | Reply::Interrupted)) {
            election.forget_leader();
        }
        reply
    }

    async fn ask_here(self: &Arc<Self>, request: Request) -> Result<Reply> {
        if self.manager().is_none() {
            let changed = self.role_changed.notified();
            if self.start_if_elected() {
                self.db.within(self.options.tick(), changed).await;
            }
        }
        if let Some(manager) = self.manager() {
            return Ok(manager.handle(request).await);
        }
        match &*locked(&self.role) {
            Role::Idle(Some(error)) => Err(error.clone()),
            _ => Ok(Reply::NotManager),
        }
    }

    /// Returns whether a manager is starting on this node.
    fn start_if_elected(self: &Arc<Self>) -> bool {
        let is_elected = locked(&self.election).as_ref().is_none_or(|it| it.lease().is_some());
        let mut role = locked(&self.role);
        match &*role {
            Role::Starting(_) => return true,
            Role::Managing(manager) if !manager.stop.is_set() => return false,
            _ if !is_elected || self.stop.is_set() => return false,
            _ => {}
        }
        let (route, stop) = (Arc::clone(self), Stop::default());
        *role = Role::Starting(stop.clone());
        drop(role);
        // A task of its own, so that it continues when the caller gives up.
        self.db.spawn(async move {
            let Route { db, peers, options, metrics, .. } = &*route;
            let start = Manager::start(
                db.clone(),
                peers.clone(),
                options.clone(),
                metrics.clone(),
                stop.clone(),
            );
            let Some(started) = stop.or(contain("sql-manager", pin!(start))).await else { return };
            let failed = || Error::Unavailable("the transaction manager failed to start".into());
            let started = started.unwrap_or_else(|| Err(failed()));
            *locked(&route.role) = started.map_or_else(|it| Role::Idle(Some(it)), Role::Managing);
            route.role_changed.notify_waiters();
        });
        true
    }
}
