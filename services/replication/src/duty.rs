//! Background work that one elected node does while there is any.
//!
//! A node looks for work when it starts, and after that only when it is woken. So a cluster that
//! does not replicate sends no requests. The elected node keeps waking the others, so that all of
//! them are candidates when it dies.

use futures_util::future::{join_all, select};
use handle::db::election::Election;
use handle::db::{Database, Error};
use handle::peers::Peers;
use kit::resources::tasks::supervise;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How often a candidate looks at the work and at the election.
const POLL: Duration = Duration::from_secs(1);
const ANNOUNCE_EVERY: Duration = Duration::from_secs(5);

pub struct Duty {
    name: &'static str,
    db: Database,
    peers: Peers,
    woken: Arc<Notify>,
}

impl Duty {
    pub fn new(name: &'static str, context: &kit::Context) -> Duty {
        let (peers, woken) = (context.peers().named(name), Arc::new(Notify::new()));
        let to_wake = Arc::clone(&woken);
        peers.serve(move |_, _| {
            to_wake.notify_one();
            async { bytes::Bytes::new() }
        });
        Duty { name, db: context.database().clone(), peers, woken }
    }

    /// Lets this node look for work.
    pub fn wake(&self) {
        self.woken.notify_one();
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
        // A panic drops the election too, so that its lease runs out.
        supervise(self.name, || self.campaign(&has_work, &work)).await;
    }

    async fn campaign<H, W>(&self, has_work: &impl Fn() -> H, work: &impl Fn() -> W)
    where
        H: Future<Output = Result<bool, Error>>,
        W: Future<Output = ()>,
    {
        let (db, election) = (&self.db, Election::new(&self.db, self.name, self.peers.node()));
        loop {
            match has_work().await {
                Ok(false) => {
                    self.woken.notified().await;
                    continue;
                }
                // An error means that the cluster is unavailable, which only makes the wait longer.
                Ok(true) => drop(election.leader().await),
                Err(_) => {}
            }
            if let Some(lease) = election.lease() {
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
                select(pin!(work()), select(pin!(until_over), pin!(announcing))).await;
                let _ = election.resign().await;
            }
            db.within(POLL, self.woken.notified()).await;
        }
    }
}
