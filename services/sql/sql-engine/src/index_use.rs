//! Notes which secondary indexes statements have read, for `sys.schema_unused_indexes`.
//!
//! Each node keeps its own set in memory. A query of the view asks all nodes, and joins their sets.

use crate::catalog::Catalog;
use bytes::Bytes;
use futures_util::future::join_all;
use handle::peers::Peers;
use sql_query::schema::{IndexId, TableId};
use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

/// The name of the view in `sys`.
pub const VIEW: &str = "schema_unused_indexes";

/// The indexes of dropped tables are forgotten when the set has doubled and grown by this many.
const SPARE_INDEXES: usize = 1024;
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// One index of one table.
pub type IndexKey = (TableId, IndexId);

/// The indexes that one node has read since it started.
pub struct IndexUse {
    peers: Peers,
    own: RwLock<Own>,
}

#[derive(Default)]
struct Own {
    used: BTreeSet<IndexKey>,
    /// How many of them were left when the dropped ones were last forgotten.
    left_count: usize,
}

/// What the nodes have answered.
pub struct Gathered {
    /// The indexes that any of them has read.
    pub used: BTreeSet<IndexKey>,
    /// The nodes that have not answered.
    pub missing: Vec<u64>,
}

impl IndexUse {
    /// An empty set that answers the other nodes.
    pub fn start(peers: &Peers) -> Arc<IndexUse> {
        let this =
            Arc::new(IndexUse { peers: peers.named("sql-index-use"), own: RwLock::default() });
        let weak = Arc::downgrade(&this);
        this.peers.serve(move |_, _| {
            let used = weak.upgrade().map(|it| it.own().used.clone());
            std::future::ready(serde_json::to_vec(&used).unwrap_or_default().into())
        });
        this
    }

    /// Notes that a statement reads an index. `catalog` gives the newest one that the node knows.
    pub fn note(&self, index: IndexKey, catalog: impl FnOnce() -> Arc<Catalog>) {
        if self.own().used.contains(&index) {
            return;
        }
        let mut own = self.own.write().unwrap_or_else(PoisonError::into_inner);
        if own.used.len() > 2 * own.left_count + SPARE_INDEXES {
            let tables = BTreeSet::from_iter(catalog().tables().map(|stored| stored.table.id));
            own.used.retain(|(table, _)| tables.contains(table));
            own.left_count = own.used.len();
        }
        own.used.insert(index);
    }

    /// Asks all nodes.
    pub async fn gather(&self) -> Gathered {
        let ask = |node: u64, is_alive: bool| async move {
            let call = is_alive.then(|| self.peers.call(node, Bytes::new(), CALL_TIMEOUT))?;
            serde_json::from_slice::<Vec<IndexKey>>(&call.await.ok()?).ok()
        };
        let nodes = self.peers.nodes().await;
        let others = Vec::from_iter(nodes.iter().filter(|node| node.id != self.peers.node()));
        let answers = join_all(Vec::from_iter(others.iter().map(|it| ask(it.id, it.alive)))).await;
        let mut all = Gathered { used: self.own().used.clone(), missing: Vec::new() };
        for (node, answer) in others.iter().zip(answers) {
            match answer {
                Some(used) => all.used.extend(used),
                None => all.missing.push(node.id),
            }
        }
        all
    }

    fn own(&self) -> RwLockReadGuard<'_, Own> {
        self.own.read().unwrap_or_else(PoisonError::into_inner)
    }
}
