//! The brokers of one run, and the faults that strike them.

use super::GROUP;
use super::history::History;
use super::host::{BrokerHost, Suspicions};
use crate::brokers::rank;
use handle::World;
use handle::db::Database;
use kit::{Context, StreamHandler};
use sim::process::{Fault, Process};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::DuplexStream;

pub const BROKERS: u64 = 3;

/// Makes the handle of a process on a node.
pub type Connect = Box<dyn Fn(u64, Arc<dyn World>) -> Database + Send + Sync>;

pub struct Cluster {
    pub world: Arc<dyn World>,
    /// A handle whose tasks no fault strikes.
    pub db: Database,
    /// Every member's session timeout.
    pub session: Duration,
    /// When the faults end.
    pub calm_at: Duration,
    pub history: History,
    connect: Connect,
    suspicions: Suspicions,
    brokers: Mutex<BTreeMap<u64, (Process, StreamHandler)>>,
}

impl Cluster {
    pub fn new(
        world: Arc<dyn World>,
        connect: Connect,
        session: Duration,
        calm_at: Duration,
        history: History,
    ) -> Arc<Cluster> {
        let (db, (suspicions, brokers)) = (connect(1, world.clone()), Default::default());
        Arc::new(Cluster { world, db, session, calm_at, history, connect, suspicions, brokers })
    }

    /// Starts a broker in place of the one that its node had.
    pub fn restart(&self, node: u64) {
        let process = Process::new(self.world.clone());
        let world: Arc<dyn World> = Arc::new(process.clone());
        let db = (self.connect)(node, world.clone());
        let (session_ms, delay_ms) = (self.session.as_millis(), self.draw(2) * 200);
        let values = [
            ("session_timeout_ms", &*session_ms.to_string()),
            ("initial_rebalance_delay_ms", &*delay_ms.to_string()),
        ];
        let settings = kit::testing::settings_with(&crate::SERVICE, &values);
        let host = Arc::new(BrokerHost::new(node, self.suspicions.clone(), db, world));
        let mut started = crate::start(&Context::new(host, &crate::SERVICE, settings)).unwrap();
        let broker = (process, started.streams.remove(0).1);
        if let Some((old, _)) = self.brokers.lock().unwrap().insert(node, broker) {
            old.kill();
        }
    }

    /// Opens a connection, unless the broker is dead.
    pub fn dial(&self, node: u64) -> Option<DuplexStream> {
        let (process, serve) = self.brokers.lock().unwrap()[&node].clone();
        let (stream, server) = tokio::io::duplex(1 << 16);
        process.spawn(serve(Box::new(server), kit::testing::connection()));
        (!process.is_dead()).then_some(stream)
    }

    /// Most faults strike the group's coordinator, and most others the node that steps in for it.
    pub async fn strike_until_calm(self: Arc<Self>) {
        let mut nodes = Vec::from_iter(1..=BROKERS);
        nodes.sort_by_key(|node| std::cmp::Reverse(rank(GROUP, *node)));
        loop {
            self.pause(3_000).await;
            if self.is_calm() {
                return;
            }
            let node = nodes[[0, 0, 0, 0, 1, 1, 2][self.draw(7) as usize]];
            let process = self.brokers.lock().unwrap()[&node].0.clone();
            // Both shorter and longer than the timeouts.
            let time = Duration::from_millis(self.draw(2_500));
            let fault =
                [None, None, Some(Fault::Death), Some(Fault::Pause(time))][self.draw(4) as usize];
            if let Some(fault) = fault {
                process.strike(fault).await;
            }
            // A node that still runs may be taken for dead by only one of the others.
            for other in (1..=BROKERS).filter(|other| *other != node) {
                if fault.is_some() || self.draw(3) > 0 {
                    self.db.spawn(self.clone().suspect(other, node, time));
                }
            }
            self.db.sleep(time).await;
            if process.is_dead() {
                self.restart(node);
            }
        }
    }

    pub fn is_calm(&self) -> bool {
        self.db.now() >= self.calm_at
    }

    /// Whether something goes wrong that does so once in so many times.
    pub fn fails(&self, once_in: u64) -> bool {
        !self.is_calm() && self.draw(once_in) == 0
    }

    pub fn draw(&self, below: u64) -> u64 {
        self.db.random() % below
    }

    pub async fn pause(&self, ms_max: u64) {
        self.db.sleep(Duration::from_millis(1 + self.draw(ms_max))).await;
    }

    /// An application's work, which now and then takes longer than its session.
    pub async fn dawdle(&self, once_in: u64) {
        if self.fails(once_in) {
            self.pause(3 * self.session.as_millis() as u64).await;
        }
    }

    /// Each node notices a failure and a recovery in its own time.
    async fn suspect(self: Arc<Self>, by: u64, node: u64, time: Duration) {
        self.pause(300).await;
        self.suspicions.lock().unwrap().push((by, node));
        self.db.sleep(time).await;
        let mut suspicions = self.suspicions.lock().unwrap();
        let place = suspicions.iter().position(|pair| *pair == (by, node)).unwrap();
        suspicions.remove(place);
    }
}
