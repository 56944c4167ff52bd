//! What all connections of a node share.

use crate::brokers::Outages;
use crate::groups::{Coordinator, ShareRoster};
use crate::metrics::Metrics;
use crate::settings::Options;
use crate::stored::{self, KAFKA};
use crate::transactions::Transactions;
use handle::db::Database;
use kit::{Context, Live};
use std::sync::Arc;
use tokio::sync::{Notify, OnceCell};
use topics::Topics;
use topics::queue::Queues;

/// One node's part in the service.
pub struct Broker {
    /// Its permissions are those of the service `topics`.
    pub context: Context,
    pub db: Database,
    pub options: Live<Options>,
    pub topics: Topics,
    pub queues: Queues,
    pub groups: Coordinator,
    pub share_members: Arc<ShareRoster>,
    pub transactions: Transactions,
    pub outages: Outages,
    pub metrics: Metrics,
    /// Wakes the sweeper when a client connects.
    pub first_client: Notify,
    cluster_id: OnceCell<String>,
}

impl Broker {
    pub fn new(context: &Context) -> Broker {
        let (db, options) = (context.database().clone(), context.settings().live(Options::new));
        let session_timeout = context.settings().live(|it| Options::new(it).session_timeout);
        let (topics, metrics) = (Topics::new(&db), Metrics::new(context.metrics()));
        Broker {
            context: topics::permissions::context(context),
            queues: Queues::new(&topics),
            groups: Coordinator::new(topics.clone(), context.peers(), session_timeout),
            transactions: Transactions::new(topics.clone(), metrics.transactions.clone()),
            share_members: Arc::default(),
            outages: Outages::default(),
            first_client: Notify::new(),
            cluster_id: OnceCell::new(),
            db,
            options,
            topics,
            metrics,
        }
    }

    /// The cluster's id, which the first client's request chooses.
    pub async fn cluster_id(&self) -> topics::Result<String> {
        let choose = |txn: handle::db::Transaction| async move {
            if let Some(row) = txn.get(&KAFKA, "cluster_id").await? {
                return stored::decode(row);
            }
            let id = format!("underpin-{:013x}", self.db.random() >> 12);
            txn.set(&KAFKA, "cluster_id", stored::encode(id.clone()));
            Ok(id)
        };
        let db = self.db.essential();
        self.cluster_id.get_or_try_init(|| db.transact(choose)).await.cloned()
    }
}
