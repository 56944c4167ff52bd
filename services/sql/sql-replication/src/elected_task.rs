//! Background work that one elected node does while there is any.
//!
//! A node looks for work when it starts, and after that only when it is woken. So a cluster that
//! does not replicate sends no requests. The elected node keeps waking the others, so that all of
//! them are candidates when it dies.

use futures_util::future::{join_all, select};
use handle::Later;
use handle::db::{Database, Error};
use handle::peers::Peers;
use kit::Role;
use kit::resources::tasks::supervise;
use kit::standby::Gate;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, Notify};

/// How often a candidate looks at the work and at the election.
const POLL: Duration = Duration::from_secs(1);
const ANNOUNCE_EVERY: Duration = Duration::from_secs(5);

/// One node's part in such work.
pub struct ElectedTask {
    name: &'static str,
    db: Database,
    peers: Peers,
    role: Role,
    gate: Gate,
    signals: Arc<Signals>,
}

/// What the role and the task that runs the work tell each other.
#[derive(Default)]
struct Signals {
    woken: Notify,
    /// Asks the task to drop the work.
    finish: Notify,
    /// Held while the work runs.
    running: Mutex<()>,
}

struct Work {
    db: Database,
    signals: Arc<Signals>,
}

impl kit::role::Work for Work {
    fn begin(&self) {
        self.signals.woken.notify_one();
    }

    /// All such tasks read or write the rows of SQL.
    fn check(&self) -> Later<bool> {
        let db = self.db.clone();
        Box::pin(async move { db.reach(&sql_store::restore::BUCKET).await.is_ok() })
    }

    fn finish(&self) -> Later<()> {
        let signals = Arc::clone(&self.signals);
        Box::pin(async move {
            signals.finish.notify_waiters();
            drop(signals.running.lock().await);
        })
    }
}

impl ElectedTask {
    /// `name` is that of the role.
    pub fn new(name: &'static str, context: &kit::Context) -> ElectedTask {
        let (peers, signals) = (context.peers().named(name), Arc::new(Signals::default()));
        let to_wake = Arc::clone(&signals);
        peers.serve(move |_, _| {
            to_wake.woken.notify_one();
            async { bytes::Bytes::new() }
        });
        let db = context.database().clone();
        let work = Work { db: db.clone(), signals: Arc::clone(&signals) };
        let role = Role::new(name, &db, &peers, kit::role::PERIOD, work);
        context.add_role(&role);
        ElectedTask { name, db, peers, role, gate: context.gate().clone(), signals }
    }

    /// Lets this node look for work.
    pub fn wake(&self) {
        self.signals.woken.notify_one();
    }

    /// Whether no other node can run the task now. The work goes on for a moment after that ends.
    pub fn is_certain(&self) -> bool {
        self.role.lease().is_some_and(|lease| lease.is_valid())
    }

    /// Lets all nodes look for work. It waits only briefly for those that do not answer.
    pub async fn announce(&self) {
        self.wake();
        let nodes = self.peers.nodes().await;
        let others = nodes.iter().filter(|node| node.alive && node.id != self.peers.node());
        join_all(others.map(|node| self.peers.call(node.id, vec![crate::FORMAT], POLL))).await;
    }

    /// Runs `work` whenever this node is elected and `has_work` is true, and drops it afterwards.
    pub async fn run<H, W>(&self, has_work: impl Fn() -> H, work: impl Fn() -> W)
    where
        H: Future<Output = Result<bool, Error>>,
        W: Future<Output = ()>,
    {
        supervise(self.name, || self.campaign(&has_work, &work)).await;
    }

    async fn campaign<H, W>(&self, has_work: &impl Fn() -> H, work: &impl Fn() -> W)
    where
        H: Future<Output = Result<bool, Error>>,
        W: Future<Output = ()>,
    {
        let (db, role, signals) = (&self.db, &self.role, &*self.signals);
        loop {
            self.gate.until_open().await;
            match has_work().await {
                Ok(false) => {
                    let _ = role.resign().await;
                    // A standby gets its work from the archive, which wakes nobody.
                    select(pin!(signals.woken.notified()), pin!(self.gate.until_closed())).await;
                    continue;
                }
                // An error means that the cluster is unavailable, which only makes the wait longer.
                Ok(true) => drop(role.holder().await),
                Err(_) => {}
            }
            let (running, finish) = (signals.running.lock().await, signals.finish.notified());
            if let Some(lease) = role.lease() {
                let until_over = async {
                    while !lease.has_ended() && has_work().await != Ok(false) {
                        db.sleep(POLL).await;
                    }
                };
                let announcing = async {
                    loop {
                        self.announce().await;
                        db.sleep(ANNOUNCE_EVERY).await;
                    }
                };
                let (until_over, finish) = (pin!(until_over), pin!(finish));
                select(select(finish, until_over), select(pin!(work()), pin!(announcing))).await;
            }
            drop(running);
            db.within(POLL, signals.woken.notified()).await;
        }
    }
}
