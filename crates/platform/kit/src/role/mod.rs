//! Work that one elected node does for the whole cluster.
//!
//! A [`Role`] is an [`Election`] together with calls between its candidates. The election's lease
//! takes seconds to run out, so that a busy machine does not lose it. The calls move the role
//! sooner wherever that is known to be right:
//!
//! | event | what happens |
//! | --- | --- |
//! | a planned stop or a drain | the holder finishes its [`Work`], resigns, and calls a successor |
//! | the holder restarts | its new process takes over at once |
//! | the holder is dead, frozen or isolated | it is replaced once it answers neither calls nor heartbeats, and other nodes confirm that |
//! | the holder makes no progress | it stops renewing its lease, and a node that can do the work replaces it |
//!
//! A replaced holder may still be running. Every takeover therefore begins a new epoch, and the
//! work must be fenced: by [`Lease::fence`] in its transactions, or by an epoch in its own rows
//! that a new holder raises before anything else. Safety never rests on a lease's time.
//!
//! The stored rows alone say who holds a role. A node whose calls get no answer still agrees with
//! the others, and merely waits for the lease.
//!
//! Nothing is sent before the first call of [`Role::holder`]. A node that has stopped calling it
//! soon stops watching the holder.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `calls` | what candidates ask each other |
//! | `watch` | the task that checks the own progress, or watches the holder |

mod calls;
mod watch;

use calls::Question;
use futures_util::future::{Either, join_all, select};
use handle::db::election::{Election, Leader, Lease};
use handle::db::{Bucket, Database, Error};
use handle::peers::Peers;
use handle::{Later, Pending};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;

/// The system bucket of all roles. A role's rows begin with `election/NAME/`.
pub const BUCKET: Bucket = Bucket::system("_elections");
/// The usual lease. All other times of a role are fractions of its lease.
pub const PERIOD: Duration = Duration::from_secs(4);

/// What the holder of a role does.
pub trait Work: Send + Sync + 'static {
    /// This node has been elected. It must not wait.
    fn begin(&self);
    /// Whether this node can do the work now. The holder asks four times in a period, and renews
    /// its lease only while the answer is yes. Others ask before they replace a holder that cannot.
    fn check(&self) -> Later<bool>;
    /// Ends the work, because the role is being handed over or was lost.
    fn finish(&self) -> Later<()>;
}

/// One node's part in a role. Clones are the same part. When the last is dropped, its lease runs out.
#[derive(Clone)]
pub struct Role(Arc<Shared>);

struct Shared {
    name: &'static str,
    db: Database,
    peers: Peers,
    election: Election,
    period: Duration,
    work: Box<dyn Work>,
    state: Mutex<State>,
    /// Notified when `known` changes, and while this node is cut off.
    changed: Notify,
    /// Held during a handover.
    handing_over: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// The last holder that this node has seen.
    known: Option<Leader>,
    /// The lease under which the work was begun on this node, until it is finished.
    tenure: Option<Lease>,
    is_stalled: bool,
    /// Until then this node does not take the role.
    abstains_until: Duration,
    /// Whether it is known that no earlier process of this node holds the role.
    has_no_predecessor: bool,
    used_at: Duration,
    is_watching: bool,
}

impl Role {
    /// This node's part in the role `name`. Give it to [`Context::add_role`](crate::Context::add_role).
    /// All nodes must use the same `period`, normally [`PERIOD`].
    pub fn new(
        name: &'static str,
        db: &Database,
        peers: &Peers,
        period: Duration,
        work: impl Work,
    ) -> Role {
        let role = Role(Arc::new(Shared {
            name,
            db: db.clone(),
            peers: peers.named(calls::handler_name(name)),
            election: Election::with(db, BUCKET, name, peers.node(), period),
            period,
            work: Box::new(work),
            state: Mutex::default(),
            changed: Notify::new(),
            handing_over: tokio::sync::Mutex::default(),
        }));
        calls::serve(&role);
        role
    }

    /// Its name.
    pub fn name(&self) -> &'static str {
        self.0.name
    }

    /// Who holds the role. If nobody does, this node takes it. The answer is cached, so call this
    /// for each request. It is a hint: the holder may have died a moment ago.
    pub fn holder(&self) -> Pending<'_, Result<Leader, Error>> {
        Box::pin(async move {
            self.state().used_at = self.0.db.now();
            watch::start(self);
            if self.abstains() {
                let holder = self.look().await?.filter(|it| it.node != self.node());
                return holder.ok_or_else(|| {
                    Error::NotDone(format!("the role {} is being handed over", self.name()))
                });
            }
            self.replace_earlier_process().await?;
            let holder = self.0.election.leader().await?;
            self.note(Some(holder));
            Ok(holder)
        })
    }

    /// Who holds the role according to the stored rows. It takes no part in the election.
    pub async fn stored_holder(&self) -> Result<Option<Leader>, Error> {
        self.0.election.observe().await
    }

    /// This node's lease, if it holds the role and is not handing it over. It sends no request.
    pub fn lease(&self) -> Option<Lease> {
        self.0.election.lease().filter(|_| !self.abstains())
    }

    /// Drops the cached holder. Call it when that node says that it does not hold the role.
    pub fn forget_holder(&self) {
        self.0.election.forget_leader();
    }

    /// The result of a call to `holder`, unless that is replaced or this node is cut off first. A
    /// frozen holder would otherwise keep its callers until their timeouts.
    pub async fn unless_replaced<T>(
        &self,
        holder: Leader,
        call: impl Future<Output = T>,
    ) -> Option<T> {
        let replaced = async {
            loop {
                let changed = self.0.changed.notified();
                let is_replaced = self.state().known.is_some_and(|it| it.epoch > holder.epoch);
                if is_replaced || self.0.db.is_cut_off() {
                    return;
                }
                changed.await;
            }
        };
        match select(pin!(call), pin!(replaced)).await {
            Either::Left((result, _)) => Some(result),
            Either::Right(_) => None,
        }
    }

    /// Gives the role up without a successor, because there is nothing to do.
    pub async fn resign(&self) -> Result<(), Error> {
        self.state().tenure = None;
        self.0.election.resign().await
    }

    /// Hands the role over if this node holds it, and never takes it again.
    pub(crate) async fn leave(&self) {
        self.hand_over(Duration::MAX, self.successors().await).await;
    }

    /// Hands the role over if another node is willing to take it.
    async fn step_aside(&self) {
        let others = self.successors().await;
        let answers = join_all(others.iter().map(|node| self.ask(*node, Question::Willing))).await;
        let willing = others.into_iter().zip(answers).filter(|(_, it)| *it == Some(true));
        let willing = Vec::from_iter(willing.map(|(node, _)| node));
        if !willing.is_empty() {
            self.hand_over(self.0.db.now() + self.0.period / 2, willing).await;
        }
    }

    async fn hand_over(&self, abstain_until: Duration, successors: Vec<u64>) {
        let _turn = self.0.handing_over.lock().await;
        let tenure = {
            let mut state = self.state();
            state.abstains_until = state.abstains_until.max(abstain_until);
            state.tenure.take()
        };
        if tenure.is_none() {
            return;
        }
        self.0.work.finish().await;
        // After an error the others take over as they do after a crash.
        if self.0.db.is_cut_off() || self.0.election.resign().await.is_err() {
            return;
        }
        for node in successors {
            if self.ask(node, Question::Take).await == Some(true) {
                return tracing::info!(role = self.name(), to = node, "handed a role over");
            }
        }
    }

    /// The other nodes that could hold the role, the draining ones last.
    async fn successors(&self) -> Vec<u64> {
        if self.state().tenure.is_none() {
            return Vec::new();
        }
        let nodes = self.0.peers.nodes().await;
        let mut others = Vec::from_iter(nodes.iter().filter(|it| it.is_up()));
        others.sort_by_key(|node| node.draining);
        others.iter().map(|node| node.id).filter(|node| *node != self.node()).collect()
    }

    /// Takes the role from `holder` without waiting for its lease.
    async fn replace(&self, holder: Leader) -> Result<(), Error> {
        self.0.election.replace(holder).await?;
        self.note(Some(self.0.election.leader().await?));
        Ok(())
    }

    /// Only one process runs on a node's data, so an earlier one is certainly dead.
    async fn replace_earlier_process(&self) -> Result<(), Error> {
        if self.state().has_no_predecessor {
            return Ok(());
        }
        if let Some(holder) = self.stored_holder().await?.filter(|it| it.node == self.node()) {
            self.replace(holder).await?;
        }
        self.state().has_no_predecessor = true;
        Ok(())
    }

    /// Reads who holds the role.
    async fn look(&self) -> Result<Option<Leader>, Error> {
        let holder = self.stored_holder().await?;
        self.note(holder);
        Ok(holder)
    }

    /// Remembers the holder, and begins the work if this node has newly been elected.
    fn note(&self, holder: Option<Leader>) {
        let (lease, mut state) = (self.lease(), self.state());
        let has_changed = std::mem::replace(&mut state.known, holder) != holder;
        let begun = state.tenure.as_ref().map(Lease::epoch);
        let elected = lease.filter(|lease| Some(lease.epoch()) > begun);
        if elected.is_some() {
            (state.tenure, state.is_stalled) = (elected.clone(), false);
        }
        drop(state);
        if has_changed {
            self.0.changed.notify_waiters();
        }
        if let Some(lease) = elected {
            tracing::info!(role = self.name(), epoch = lease.epoch(), "took a role");
            watch::start(self);
            self.0.work.begin();
        }
    }

    fn abstains(&self) -> bool {
        self.0.db.now() < self.state().abstains_until
    }

    async fn is_draining(&self) -> bool {
        self.0.peers.nodes().await.iter().any(|node| node.id == self.node() && node.draining)
    }

    /// The time between two calls to the holder.
    fn tick(&self) -> Duration {
        self.0.period / 16
    }

    fn node(&self) -> u64 {
        self.0.peers.node()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl std::fmt::Debug for Role {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Role({} on node {})", self.name(), self.node())
    }
}
