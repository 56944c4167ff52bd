//! Keeps rows that earlier versions cannot read out of a cluster that still has such nodes.
//!
//! Locks, ACLs, notifications and the checksums of parts are [extensions](crate::namespace::rows)
//! of rows, and conditions extend policies. An earlier version refuses what it cannot read, so it
//! never ignores a lock or a condition, but it would stop serving that bucket or object.

use crate::error::{Code, Result, ensure};
use crate::namespace::{FILES, Namespace};
use bytes::Bytes;
use futures_util::future::join_all;
use handle::db::Database;
use kit::{Context, Peers};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// The key of [`FILES`] that exists once all nodes have answered, so that a node may be down later.
pub const MARK: &str = "f";
/// The newest format of rows that this version reads.
const FORMAT: u8 = 2;
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// It is cheap to clone.
#[derive(Clone)]
pub struct Upgrade {
    db: Database,
    peers: Peers,
    is_known: Arc<AtomicBool>,
    /// Whether all nodes have answered this one, although the mark may not exist yet.
    have_answered: Arc<AtomicBool>,
}

impl Upgrade {
    /// Answers the other nodes from now on, and asks them until all have answered.
    pub fn start(context: &Context, namespace: &Namespace) -> Upgrade {
        let peers = context.peers().named("files-format");
        peers.serve(|_, _| async { Bytes::from_static(&[FORMAT]) });
        let (db, is_known, have_answered) = (namespace.db.clone(), Arc::default(), Arc::default());
        let upgrade = Upgrade { db, peers, is_known, have_answered };
        upgrade.db.spawn(upgrade.clone().watch(namespace.clone()));
        upgrade
    }

    /// Nothing is written to a cluster that has no buckets. Its first one sets the mark.
    async fn watch(self, namespace: Namespace) {
        while !self.is_known.load(Relaxed) {
            self.db.sleep(WATCH_INTERVAL).await;
            if !self.have_answered.load(Relaxed) && !self.all_nodes_answer().await {
                continue;
            }
            self.have_answered.store(true, Relaxed);
            let Ok(buckets) = namespace.buckets().await else { continue };
            if buckets.is_empty() {
                return;
            }
            drop(self.is_done().await);
        }
    }

    /// Fails unless all nodes can read extended rows.
    pub async fn require(&self) -> Result<()> {
        let why = "The cluster needs a newer version for this feature. Upgrade all nodes, and have \
                   them all running when you first use it.";
        ensure(self.is_done().await?, Code::ServiceUnavailable, why)
    }

    pub async fn is_done(&self) -> Result<bool> {
        if self.is_known.load(Relaxed) {
            return Ok(true);
        }
        if self.db.get(&FILES, MARK).await?.is_none() {
            if !self.have_answered.load(Relaxed) && !self.all_nodes_answer().await {
                return Ok(false);
            }
            self.db.set(&FILES, MARK, FORMAT.to_string()).await?;
        }
        self.is_known.store(true, Relaxed);
        Ok(true)
    }

    /// Finds it out in the background, before anybody needs it.
    pub fn probe(&self) {
        let upgrade = self.clone();
        self.db.spawn(async move { drop(upgrade.is_done().await) });
    }

    async fn all_nodes_answer(&self) -> bool {
        let nodes = self.peers.nodes().await;
        // A node that has not read the cluster's map yet lists only itself, without listeners.
        let has_map = nodes.iter().any(|node| {
            node.id == self.peers.node()
                && (nodes.len() > 1 || node.listeners.len() + node.tls_listeners.len() > 0)
        });
        if !has_map || nodes.iter().any(|node| !node.alive) {
            return false;
        }
        let calls = nodes.iter().map(|node| self.peers.call(node.id, vec![FORMAT], CALL_TIMEOUT));
        let is_current = |answer: Bytes| answer.first() >= Some(&FORMAT);
        join_all(calls).await.into_iter().all(|answer| answer.is_ok_and(is_current))
    }
}
