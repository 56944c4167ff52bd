//! When this node last saw each of the others able to coordinate a group.

use handle::db::Database;
use kit::Peers;
use kit::resources::tasks::supervise;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The pause between two looks at this node's map of the cluster.
const PAUSE: Duration = Duration::from_secs(2);

/// It is cheap to clone.
#[derive(Clone)]
pub struct Presence {
    db: Database,
    peers: Peers,
    seen_at: Arc<Mutex<BTreeMap<u64, Duration>>>,
}

impl Presence {
    /// Starts to watch the nodes.
    pub fn start(db: &Database, peers: Peers) -> Presence {
        let presence = Presence { db: db.clone(), peers, seen_at: Arc::default() };
        let own = presence.clone();
        db.spawn(supervise("kafka-presence", move || own.clone().watch()));
        presence
    }

    async fn watch(self) {
        loop {
            self.look().await;
            self.db.sleep(PAUSE).await;
        }
    }

    /// For how long a node has been dead or draining, at most. `None` if it is neither.
    pub async fn absent_for(&self, node: u64) -> Option<Duration> {
        let is_absent = !self.look().await.contains(&node);
        let seen_at = self.seen_at.lock().unwrap_or_else(PoisonError::into_inner);
        let since = |at: &Duration| self.db.now().saturating_sub(*at);
        is_absent.then(|| seen_at.get(&node).map_or(Duration::MAX, since))
    }

    /// Notes the nodes that are present, and returns them.
    async fn look(&self) -> Vec<u64> {
        let (now, nodes) = (self.db.now(), self.peers.nodes().await);
        let present = nodes.iter().filter(|node| node.is_up() && !node.draining);
        let present = Vec::from_iter(present.map(|node| node.id));
        let mut seen_at = self.seen_at.lock().unwrap_or_else(PoisonError::into_inner);
        seen_at.extend(present.iter().map(|node| (*node, now)));
        present
    }
}
