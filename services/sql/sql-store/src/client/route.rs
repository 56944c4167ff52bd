//! The way to the manager: on this node if it is elected here, and otherwise by a call.

use crate::layout::{self, Field, TENURE, Tenure};
use crate::manager::{self, Manager, Metrics};
use crate::message::{Reply, Request};
use crate::signal::Stop;
use crate::{Error, Options, Result, locked};
use bytes::Bytes;
use handle::db::Database;
use handle::peers::{CallError, Peers};
use handle::{Later, Pending};
use kit::Role;
use kit::resources::tasks::contain;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, Weak};
use tokio::sync::Notify;

const ROLE: &str = "sql";

pub struct Route {
    db: Database,
    options: Options,
    metrics: Metrics,
    /// `None` in a store that is alone with its database.
    peers: Option<Peers>,
    /// Dropped when the store stops, so that its lease runs out.
    role: Mutex<Option<Role>>,
    state: Mutex<State>,
    state_changed: Notify,
    /// The commits that this node's manager has yet to answer.
    commits: AtomicUsize,
    pub stop: Stop,
}

enum State {
    /// With the reason why the last start failed.
    Idle(Option<Error>),
    Starting(Stop),
    Managing(Arc<Manager>),
}

/// The manager as the work of an elected role.
struct Managing(Weak<Route>);

/// Counts a commit until it is dropped.
struct Committing<'a>(&'a AtomicUsize);

impl Route {
    pub fn new(
        db: Database,
        peers: Option<Peers>,
        options: Options,
        metrics: Metrics,
    ) -> Arc<Route> {
        Arc::new_cyclic(|route| {
            let period = options.client_timeout * 4 / 10;
            let role = |peers| Role::new(ROLE, &db, peers, period, Managing(route.clone()));
            let role = Mutex::new(peers.as_ref().map(role));
            let state = Mutex::new(State::Idle(None));
            let (state_changed, commits, stop) = Default::default();
            Route { db, options, metrics, peers, role, state, state_changed, commits, stop }
        })
    }

    /// Sends a request until a manager has answered it. A commit is sent again only if it has not
    /// arrived, so an error means that it has not happened.
    pub fn call(self: &Arc<Self>, request: Request) -> Pending<'_, Result<Reply>> {
        Box::pin(async move {
            if let Request::Snapshot(_) = request
                && let Some(manager) = self.manager()
                && let reply @ Reply::Updated { .. } = manager.handle(request.clone()).await
            {
                return Ok(reply);
            }
            Box::pin(self.call_with_retries(request)).await
        })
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
        *locked(&self.role) = None;
        self.step_down().iter().for_each(|manager| manager.stop.set());
    }

    pub fn role(&self) -> Option<Role> {
        locked(&self.role).clone()
    }

    pub fn manager(&self) -> Option<Arc<Manager>> {
        match &*locked(&self.state) {
            State::Managing(manager) if !manager.stop.is_set() => Some(Arc::clone(manager)),
            _ => None,
        }
    }

    /// This node's manager, once it has one.
    pub async fn next_manager(&self) -> Arc<Manager> {
        loop {
            let changed = self.state_changed.notified();
            if let Some(manager) = self.manager() {
                return manager;
            }
            changed.await;
        }
    }

    async fn call_with_retries(self: &Arc<Self>, request: Request) -> Result<Reply> {
        let (deadline, tick) = (self.db.now() + self.options.call_timeout, self.options.tick());
        let mut backoff = base::Backoff::new(tick / 200, tick / 20);
        loop {
            let error = match self.attempt(&request).await {
                Ok(Reply::Interrupted) if request.is_commit() => {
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
                || self.db.is_cut_off()
                || matches!(error, Error::Internal(_))
            {
                return Err(error);
            }
            self.db.sleep(backoff.advance()).await;
        }
    }

    /// An error means that the request has reached no manager.
    async fn attempt(self: &Arc<Self>, request: &Request) -> Result<Reply> {
        if self.db.is_cut_off() {
            return Err(Error::Unavailable(
                "this node cannot reach a majority of the nodes".into(),
            ));
        }
        let role = self.role().filter(|_| self.manager().is_none());
        let (Some(peers), Some(role)) = (&self.peers, role) else {
            return self.ask_here(request.clone()).await;
        };
        let holder = role.holder().await?;
        let node = holder.node;
        if node == peers.node() {
            return self.ask_here(request.clone()).await;
        }
        let call = peers.call(node, request.encode(), self.options.tick() * 4);
        let reply = match role.unless_replaced(holder, call).await {
            Some(Ok(reply)) => Ok(Reply::decode(reply).unwrap_or(Reply::Interrupted)),
            Some(Err(CallError::Unknown(_))) | None => Ok(Reply::Interrupted),
            Some(Err(CallError::NotDone(why))) => Err(Error::Unavailable(format!(
                "node {node}, the transaction manager, cannot be reached: {why}"
            ))),
        };
        if matches!(reply, Err(_) | Ok(Reply::NotManager | Reply::Interrupted)) {
            role.forget_holder();
        }
        reply
    }

    async fn ask_here(self: &Arc<Self>, request: Request) -> Result<Reply> {
        if self.manager().is_none() {
            let changed = self.state_changed.notified();
            if self.start_if_elected() {
                self.db.within(self.options.tick(), changed).await;
            }
        }
        let _counted = request.is_commit().then(|| Committing::new(&self.commits));
        if let Some(manager) = self.manager() {
            return Ok(manager.handle(request).await);
        }
        match &*locked(&self.state) {
            State::Idle(Some(error)) => Err(error.clone()),
            _ => Ok(Reply::NotManager),
        }
    }

    /// Returns whether a manager is starting on this node.
    fn start_if_elected(self: &Arc<Self>) -> bool {
        let mut state = locked(&self.state);
        match &*state {
            State::Starting(_) => return true,
            State::Managing(manager) if !manager.stop.is_set() => return false,
            _ if self.role().is_some_and(|role| role.lease().is_none()) => return false,
            _ if self.stop.is_set() => return false,
            _ => {}
        }
        let (route, stop) = (Arc::clone(self), Stop::default());
        *state = State::Starting(stop.clone());
        drop(state);
        // A task of its own, so that it continues when the caller gives up.
        self.db.spawn(async move {
            let Route { db, peers, options, metrics, .. } = &*route;
            let start = manager::start(
                db.clone(),
                peers.clone(),
                options.clone(),
                metrics.clone(),
                stop.clone(),
            );
            let Some(started) = stop.or(contain("sql-manager", pin!(start))).await else { return };
            let failed = || Error::Unavailable("the transaction manager failed to start".into());
            let started = started.unwrap_or_else(|| Err(failed()));
            let mut state = locked(&route.state);
            if matches!(&*state, State::Starting(current) if current.is(&stop)) {
                *state = started.map_or_else(|it| State::Idle(Some(it)), State::Managing);
            }
            route.state_changed.notify_waiters();
        });
        true
    }

    /// Sends no more requests to this node's manager, and returns it if it has started.
    fn step_down(&self) -> Option<Arc<Manager>> {
        let state = std::mem::replace(&mut *locked(&self.state), State::Idle(None));
        self.state_changed.notify_waiters();
        match state {
            State::Idle(_) => None,
            State::Starting(stop) => {
                stop.set();
                None
            }
            State::Managing(manager) => Some(manager),
        }
    }

    /// Lets the commits under way end, and spares the successor its wait for this manager.
    async fn retire(&self) {
        let Some(manager) = self.step_down() else { return };
        let (tick, began) = (self.options.tick(), self.db.now());
        while self.commits.load(SeqCst) > 0 && self.db.now() < began + tick / 5 {
            self.db.sleep(tick / 500).await;
        }
        manager::retire(&manager).await;
    }
}

impl kit::role::Work for Managing {
    fn begin(&self) {
        if let Some(route) = self.0.upgrade() {
            route.start_if_elected();
        }
    }

    fn check(&self) -> Later<bool> {
        let db = self.0.upgrade().map(|route| route.db.clone());
        Box::pin(async move {
            let Some(db) = db else { return false };
            layout::read::<Tenure>(&db, TENURE).await.is_ok()
        })
    }

    fn finish(&self) -> Later<()> {
        let route = self.0.upgrade();
        Box::pin(async move {
            if let Some(route) = route {
                route.retire().await;
            }
        })
    }
}

impl Committing<'_> {
    fn new(count: &AtomicUsize) -> Committing<'_> {
        count.fetch_add(1, SeqCst);
        Committing(count)
    }
}

impl Drop for Committing<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}
