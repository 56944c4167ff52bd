//! What all sessions of a node share: the store, the cached catalog, the list of sessions, and the
//! state of background work.

mod events;
mod replication;
pub mod write_counts;

use self::replication::Replication;
use crate::Administration;
use crate::catalog::{Cache, Catalog};
use crate::digests::Digests;
use crate::incidents::Incidents;
use crate::index_use::IndexUse;
use crate::process::Processes;
use crate::scratch::Scratch;
use crate::settings::MYSQL;
use crate::statistics::Statistics;
use crate::users::{Users, spread};
use crate::util::now_micros;
use kit::Context;
use sql_query::store_error;
use sql_store::{Isolation, Store};
use sql_topics::delivery::Delivery;
use sql_topics::tables::Tables;
use sql_types::Result;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::OnceCell;
use write_counts::WriteCounts;

/// The top bits of a Snowflake id count milliseconds from this instant, 2026-01-01.
const SNOWFLAKE_EPOCH_MS: u64 = 1_767_225_600_000;
const SNOWFLAKE_SHIFT: u32 = 22;
/// A node takes this many ids at a time, and uses them for at most a second.
const SNOWFLAKE_BLOCK: u64 = 4096;
/// The name of the counter from which the blocks come.
pub const SNOWFLAKE_COUNTER: &[u8] = b"catalog: snowflake ids";

/// The room for templates is this part of the budget for requests.
const TEMPLATE_PARTS: usize = 8;

/// The SQL engine of one node. It sends no request before its first session.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Engine {
    pub context: Context,
    pub store: Store,
    pub users: Arc<Users>,
    pub replication: Replication,
    pub events: events::Events,
    pub catalog: Cache,
    pub topic_tables: Arc<Tables>,
    pub write_counts: WriteCounts,
    pub scratch: Scratch,
    pub processes: Arc<Processes>,
    pub statistics: Statistics,
    pub incidents: Arc<Incidents>,
    pub digests: Arc<Digests>,
    pub index_use: Arc<IndexUse>,
    /// The memory that the sessions may still take for the statements that they were sent as text.
    pub template_room: AtomicUsize,
    /// The named locks of the schema changes and repairs that this node is ready to take over.
    pub watched: Mutex<BTreeSet<Vec<u8>>>,
    /// The port that the node tells its clients, once a session has been opened.
    pub port: OnceCell<u16>,
    pub(crate) administration: &'static dyn Administration,
    /// The newest version of the catalog whose work has been resumed.
    seen_version: AtomicU64,
    snowflakes: tokio::sync::Mutex<Range<u64>>,
}

impl Engine {
    /// Starts the parts that answer other nodes.
    pub fn start(
        context: &Context,
        store: Store,
        administration: &'static dyn Administration,
    ) -> Arc<Engine> {
        let processes = Processes::start(context.peers());
        let delivery = Delivery::start(&store, &context.peers(), context.metrics());
        let users = Users::new(context);
        spread::serve(&users);
        crate::purge::serve(context);
        Arc::new(Engine {
            incidents: Incidents::start(&context.peers(), &store, &processes),
            topic_tables: Tables::new(delivery),
            context: context.clone(),
            users,
            replication: Replication::new(context, &store),
            events: events::Events::new(context),
            scratch: Scratch::new(store.clone(), context.node()),
            store,
            catalog: Cache::default(),
            write_counts: WriteCounts::default(),
            processes,
            statistics: Statistics::new(context.metrics()),
            digests: Digests::start(&context.peers()),
            index_use: IndexUse::start(&context.peers()),
            template_room: (context.resources().usage().budget_bytes / TEMPLATE_PARTS).into(),
            watched: Mutex::default(),
            port: OnceCell::new(),
            administration,
            seen_version: AtomicU64::new(0),
            snowflakes: tokio::sync::Mutex::default(),
        })
    }

    pub(crate) async fn learn_port(&self) {
        let find = || async {
            let nodes = self.context.nodes().await;
            let own = nodes.iter().find(|node| node.id == self.context.node());
            let name = MYSQL.name;
            let address = own.and_then(|it| it.listeners.get(name).or(it.tls_listeners.get(name)));
            address.map_or(0, |address| address.port)
        };
        self.port.get_or_init(find).await;
    }

    /// The catalog with every edit that has committed.
    pub async fn newest_catalog(self: &Arc<Self>) -> Result<Arc<Catalog>> {
        self.catalog_at(self.store.newest().await.map_err(store_error)?.catalog_version).await
    }

    /// The catalog at `version` or later. Work that a crash has left undone is taken up here.
    pub(crate) async fn catalog_at(self: &Arc<Self>, version: u64) -> Result<Arc<Catalog>> {
        let catalog = self.catalog.at_least(&self.store, version).await?;
        let seen_version = self.seen_version.fetch_max(catalog.version, Ordering::Relaxed);
        if seen_version < catalog.version {
            self.administration.resume(self, &catalog);
        }
        if seen_version == 0 && catalog.version > 0 {
            self.replication.wake();
            self.events.task.wake();
            let engine = Arc::clone(self);
            // If this fails, it is tried again before new scratch data is written.
            self.store.database().spawn(async move { engine.scratch.sweep_once().await });
        }
        Ok(catalog)
    }

    /// An id that is unique in the cluster, and rises on each node. A counter makes it unique, so
    /// the nodes' clocks affect only the order.
    pub(crate) async fn snowflake_id(&self) -> Result<u64> {
        let first_at = |ms: u64| ms.saturating_sub(SNOWFLAKE_EPOCH_MS) << SNOWFLAKE_SHIFT;
        let mut block = self.snowflakes.lock().await;
        let now_ms = now_micros() as u64 / 1000;
        if let Some(id) = block.next().filter(|id| *id >= first_at(now_ms - 1000)) {
            return Ok(id);
        }
        // A cluster uses one block of each millisecond's ids, which its server id chooses. So
        // another cluster, such as this one's source, uses other ids.
        let server_id = u64::from(self.identity().await?.server_id);
        let start = self.reserve_snowflakes(first_at(now_ms)).await.map_err(store_error)?;
        let distance = (server_id * SNOWFLAKE_BLOCK).wrapping_sub(start) % (1 << SNOWFLAKE_SHIFT);
        let first = start + distance;
        *block = first + 1..first + SNOWFLAKE_BLOCK;
        Ok(first)
    }

    /// Returns the start of a new range above `floor`, which has a whole block for each server id.
    /// The counter is committed, because the next manager would otherwise give the range out again.
    async fn reserve_snowflakes(&self, floor: u64) -> std::result::Result<u64, sql_store::Error> {
        let txn = self.store.begin(Isolation::ReadCommitted);
        txn.raise_counter(SNOWFLAKE_COUNTER, floor).await?;
        let first =
            txn.next_ids(SNOWFLAKE_COUNTER, (1 << SNOWFLAKE_SHIFT) + SNOWFLAKE_BLOCK).await?;
        match txn.commit().await {
            // The block stays unused, so the client's statement has had no effect.
            Err(sql_store::Error::Unknown(why)) => Err(sql_store::Error::Unavailable(why)),
            result => result.map(|_| first),
        }
    }
}
